"""Tests that `raclette.testing` takes whole numbers of any type, and refuses other values without any change."""

import inspect
import math
from decimal import Decimal
from fractions import Fraction
from typing import get_args

import pytest

from raclette.primitives.errors import ConfigError, Misuse
from raclette.testing import ETHER, Account, Chain, RacletteBackend
from raclette.testing.contract import Function, Receipt

pytestmark = pytest.mark.slow

WRONG = (0.5, -1, 2**256, math.nan, math.inf, -math.inf, Decimal("NaN"), Fraction(1, 3), 1.1 * ETHER, "", " ", True)


def parameters_of(function):
    return inspect.signature(function, eval_str=True, locals={"Chain": Chain, "Receipt": Receipt}).parameters.values()


def takes_integer(parameter):
    return int in (parameter.annotation, *get_args(parameter.annotation))


def integer_parameters(target, kind):
    """Yield a function that passes one value, for each integer parameter of each public method and setter."""
    for name, member in vars(kind).items():
        function = member.fset if isinstance(member, property) else member
        if inspect.isfunction(function) and (name == "__call__" or not name.startswith("_")):
            _, *parameters = parameters_of(function)
            needed = [each for each in parameters if each.default is each.empty and each.kind != each.VAR_POSITIONAL]
            usual = {each.name: 1 if takes_integer(each) else "0x" + "5b" * 20 for each in needed}
            for parameter in filter(takes_integer, parameters):
                yield function, target, usual, parameter.name


def state(chain):
    return chain.silent.version, chain.height, chain.silent.dev.clock.fixed


def test_every_integer_parameter_refuses_other_values_and_changes_nothing(chain):
    abi = [{"type": "function", "name": "poke", "inputs": [], "outputs": [], "stateMutability": "payable"}]
    targets = ((chain, Chain), (chain.accounts[0], Account), (chain.at(chain.accounts[1], abi).poke, Function))
    places = [place for target in targets for place in integer_parameters(*target)]
    assert len(places) >= 15
    before = state(chain)
    for function, target, usual, name in places:
        for value in WRONG:
            with pytest.raises(Misuse, match="accepted: a whole number from"):
                function(target, **usual | {name: value})
            assert state(chain) == before, (function, name, value)
    chain.mine()
    assert chain.height == before[1] + 1


def test_every_number_of_a_new_chain_is_checked():
    for parameter in filter(takes_integer, parameters_of(Chain)):
        for value in WRONG:
            with pytest.raises(ConfigError, match=f"^{parameter.name} is"):
                Chain(**{parameter.name: value})
    with Chain(accounts=2.0, ether=1e3) as chain:
        assert [account.balance for account in chain.accounts] == [1_000 * ETHER] * 2


@pytest.mark.parametrize(
    ("value", "meant"), [(0.5 * ETHER, ETHER // 2), (1e21, 10**21), (Decimal("1.1") * ETHER, 11 * 10**17), (0.0, 0)]
)
def test_whole_number_of_any_type_is_taken_as_written(chain, value, meant):
    alice, bob, carol = chain.accounts[:3]
    bob.balance = 0
    alice.pay(bob, value)
    carol.balance = value
    token = chain.deploy("Token", "Cheese", "CHS")
    token.mint(bob, value)
    assert (bob.balance, carol.balance, token.balanceOf(bob)) == (meant,) * 3


def test_large_float_means_its_decimal_digits_and_time_takes_floats(chain):
    start = chain.time
    chain.accounts[1].balance = 1e23
    chain.time += 3600.0
    assert (chain.accounts[1].balance, chain.time) == (10**23, start + 3600)


def test_wrong_addresses_data_and_edits_change_nothing(chain):
    alice, before = chain.accounts[0], state(chain)
    for attempt in (
        lambda: alice.pay(b"", 1),
        lambda: alice.pay("", 1),
        lambda: chain.send(alice, sender=b"\1"),
        lambda: chain.send(alice, 5),
        lambda: chain.edit(alice, balance=1, nonce=2**64),
        lambda: chain.edit(alice, balance=1, storage={1: -1}),
        lambda: chain.edit(alice, balanse=1),
        lambda: setattr(alice, "balance", None),
        lambda: setattr(alice, "code", "0x1"),
        lambda: chain.deploy(""),
        lambda: chain.deploy("Token", "Cheese", "CHS", value=0.5),
        lambda: chain.request("evm_mine", math.nan),
    ):
        with pytest.raises(Misuse):
            attempt()
        assert state(chain) == before


def test_eth_tester_backend_checks_numbers():
    with pytest.raises(Misuse, match="balance is -1"):
        RacletteBackend(genesis_state=RacletteBackend.generate_genesis_state({"balance": -1}))
    backend = RacletteBackend(genesis_state=RacletteBackend.generate_genesis_state({"balance": 1e18}, 1.0))
    assert [*map(backend.get_balance, backend.get_accounts())] == [ETHER]
    for value in WRONG:
        for method in (backend.mine_blocks, backend.time_travel):
            with pytest.raises(Misuse, match="accepted: a whole number"):
                method(value)
    assert len(backend.mine_blocks(2.0)) == backend.chain.height == 2
