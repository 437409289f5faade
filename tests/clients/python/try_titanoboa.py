"""titanoboa's quick start: on the chain itself, then on its own fork of it."""

from pathlib import Path

import boa
from checks import KEY, URL, check, failure
from eth_account import Account

COUNTER = Path(__file__).with_name("Counter.vy")

boa.set_network_env(URL)
boa.env.add_account(Account.from_key(KEY))
counter = boa.load(COUNTER)


@check
def transaction() -> None:
    counter.add(5)
    assert counter.count() == 5


@check
def revert_reason() -> None:
    assert "nothing to add" in failure(lambda: counter.add(0))


@check
def fork() -> None:
    with boa.fork(URL, block_identifier="latest", allow_dirty=True):
        copy = boa.load_partial(COUNTER).at(counter.address)
        copy.add(1)
        assert copy.count() == 6
