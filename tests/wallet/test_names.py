"""Tests of name resolution: the wallet first, then the chain's directory, then the tracker's peers."""

import pytest
from cli.shell import BALANCE, Shell, World

from raclette.chain.presets import sample_key
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER
from raclette.wallet.folder import Wallet

pytestmark = pytest.mark.slow

PRINTER = sample_key(40)


def peer(index: int, *, account: bool = True) -> dict[str, object]:
    """Return a peer record in the form that the tracker client reports."""
    key = sample_key(index)
    shown = {"account": checksum_address(key.address), "account_key": "0x" + key.public_key.hex()}
    return {"name": "x", "node_id": "ab" * 32, "host": "127.0.0.1", "port": 1} | (
        shown if account else dict.fromkeys(shown)
    )


def test_a_peer_is_paid_and_written_to_by_its_name(shell: Shell, people: Wallet, node: World) -> None:
    node.backend.known_peers["Printer"] = peer(40)
    assert shell("send", "Printer", "2", "-m", "two copies").code == 0
    assert shell("balance", "Printer", "--json").json == {"Printer": str(2 * ETHER)}
    people.keep("printer", PRINTER, "fondue")
    (letter,) = shell("inbox", "--from", "printer", "--json").json
    assert letter["text"] == "two copies"


def test_the_directory_comes_before_the_tracker_and_the_wallet_before_both(
    shell: Shell, people: Wallet, node: World
) -> None:
    node.backend.known_peers |= {"sample-3": peer(40), "bob": peer(40)}
    for name in ("sample-3", "bob"):
        assert shell("send", name, "1").code == 0
        assert shell("balance", name, "--json").json == {name: str(BALANCE + ETHER)}


def test_unresolvable_name_is_a_one_line_error(shell: Shell, people: Wallet, node: World) -> None:
    node.backend.known_peers["mute"] = peer(40, account=False)
    for name in ("mute", "nobody-at-all", "?!"):
        assert "directory; the names of peers need a tracker" in shell.refusal(2, "send", name, "1")


def test_inbox_shows_names_from_the_directory(shell: Shell, people: Wallet, node: World) -> None:
    assert shell("send", "sample-3", "1", "-m", "hello").code == 0
    assert "alice to sample-3, 1" in shell("inbox").out
