"""Tests of the errors for a new user's likely mistakes."""

import pytest

from cli.shell import Shell
from raclette.deploy.temporary import TemporaryNetwork
from raclette.wallet.rpc_errors import Unreachable

ADDRESS = "0x" + "1a" * 20


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("1 bob", "bob 1"),
        ("2.5 to bob", "bob 2.5"),
        ("30 gwei bob", "bob 30 gwei"),
        (f"1 {ADDRESS}", f"{ADDRESS} 1"),
        (f"{ADDRESS} much", ""),
        ("bob much", ""),
    ],
)
def test_send_shows_the_order_of_swapped_arguments(
    typed: str, meant: str, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    def no_node(*_: object) -> None:
        raise Unreachable("no node")

    monkeypatch.setattr("raclette.cli.accounts.payments.at_node", no_node)
    said = shell.refusal(2, "send", *typed.split())
    assert said.partition("the recipient comes first: `raclette send ")[2].removesuffix("`") == meant


@pytest.mark.parametrize("command", ["wallet new erin", "inbox"])
def test_wallet_of_an_ended_network_is_not_created_again(command: str, shell: Shell) -> None:
    with TemporaryNetwork(()) as ended:
        wallet = str(ended.folder / "wallet")
    assert "unset RACLETTE_WALLET" in shell.refusal(2, *command.split(), RACLETTE_WALLET=wallet)
    assert not ended.folder.exists()
