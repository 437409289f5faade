"""Tests of `raclette permissions`, of the options that restrict a new chain, and of calls and estimates under them."""

import json
from pathlib import Path
from unittest.mock import patch

import httpx
import pytest

from cli.consortium import founded
from cli.shell import Shell, up_here
from raclette.chain.presets import sample_key
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, format_subject
from raclette.wallet.send_records import Record

pytestmark = pytest.mark.slow
ALICE, BOB = (format_subject(sample_key(index).address) for index in range(2))
NODE = "0x" + "5a" * 32


@pytest.mark.parametrize("ledger", ["bank", "evm", "poll", "data"])
def test_permissions_are_listed_granted_and_revoked(ledger: str, shell: Shell, tmp_path: Path) -> None:
    with up_here(ledger, tmp_path / "up", shell, "send,connect"):
        if ledger == "poll":
            revoked = shell("permissions", "revoke", "bob", "organise", "--json")
            assert revoked.json["permissions"] == {BOB: ["send"]}
        for verb, held in (("revoke", []), ("grant", ["send"]), ("revoke", [])):
            assert shell("permissions", verb, "bob", "send", "--json").json["permissions"] == {BOB: held}
        assert shell("permissions", "--of", "bob").out == "bob has no permission\n"
        assert f"{NODE} has connect" in shell("permissions", "grant", NODE, "connect").out
        assert NODE in shell("permissions", "--json").json["connect"]["holders"]
        listed = shell("permissions").out
        assert listed.startswith(f"admin: 1 account\n  {ALICE}  alice\n")
        assert "deploy: not restricted\n" in listed
        for words, said in {
            "grant bob send --from bob": f"raclette permissions grant {BOB} admin",
            "revoke alice admin": "cannot revoke its own admin",
            "grant bob deploy": "does not restrict deploy",
            "grant bob sned": 'did you mean "send"',
            "grant bob connect": "is not a node id",
            "grant bob send,connect": "change them separately",
        }.items():
            done = shell("permissions", *words.split())
            assert (done.code != 0, said in " ".join(done.err.split())) == (True, True), done.err


def test_permissions_of_a_subject_include_what_needs_no_grant(shell: Shell, tmp_path: Path) -> None:
    with founded(tmp_path, shell, 1, restricted=["connect"]) as net:
        shell.env |= {"RACLETTE_RPC": net.url(0), "RACLETTE_WALLET": str(tmp_path / "cheese" / "wallet")}
        validator = net.id(0)
        for words in (("revoke", validator, "connect"), ("--of", validator)):
            printed = shell("permissions", *words).out
            assert ("stays connected" in printed, "no permission" in printed) == (True, False)
        assert shell("permissions", "--of", NODE).out == f"{NODE} has no permission\n"
        assert shell("permissions", "--of", BOB).out == f"{BOB} has send (not restricted)\n"


def test_interrupted_change_is_a_repetition_only_while_it_is_in_effect(shell: Shell, tmp_path: Path) -> None:
    revoke = ("permissions", "revoke", "bob", "send", "--json")
    with up_here("bank", tmp_path / "up", shell, "send"):
        for is_undone in (False, True):
            with patch.object(Record, "succeed"):  # as if the command were killed before its end
                first = shell(*revoke).json
            if is_undone:
                assert shell("permissions", "grant", "bob", "send").code == 0
            again = shell(*revoke).json
            assert (again["permissions"], again["hash"] != first["hash"]) == ({BOB: []}, is_undone)


def test_permissions_of_an_open_chain_cannot_be_changed(shell: Shell, tmp_path: Path) -> None:
    with up_here("bank", tmp_path / "up", shell):
        assert shell("permissions", "--json").json == {}
        assert "has no permissions" in shell("permissions", "grant", "bob", "send").err


@pytest.mark.parametrize("ledger", ["bank", "evm"])
def test_estimates_refuse_what_blocks_refuse_and_reads_stay_open(ledger: str, shell: Shell, tmp_path: Path) -> None:
    def error(method: str, sender: str, **fields: str | None) -> str:
        call = {"from": sender, "to": ALICE, **fields}
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": [call]}
        return httpx.post(shell.env["RACLETTE_RPC"], json=request).json().get("error", {}).get("message", "")

    with up_here(ledger, tmp_path / "up", shell, "send,deploy" if ledger == "evm" else "send"):
        change = {"to": format_subject(PERMISSIONS_ADDRESS), "data": "0x" + f"grant send {BOB.lower()}".encode().hex()}
        for method in ("eth_call", "eth_estimateGas"):
            assert error(method, ALICE, **change) == error(method, BOB, value="0x1") == ""
            assert "permission admin" in error(method, BOB, **change)
            if ledger == "evm":
                assert "permission deploy" in error(method, BOB, to=None)
                assert error(method, ALICE, to=None) == ""
        assert shell("permissions", "revoke", "bob", "send").code == 0
        assert error("eth_call", BOB) == ""
        assert "permission send" in error("eth_estimateGas", BOB)
        assert "permission send" in error("eth_call", BOB, value="0x1")


def test_new_network_writes_permissions_or_says_why_not(shell: Shell, tmp_path: Path) -> None:
    new = ("new", "network", str(tmp_path / "cheese"), "--hosts", "10.0.0.1,10.0.0.2")
    for options, said in {
        "--permissions sned": 'did you mean "send"',
        "--permissions deploy": "needs a ledger with contracts",
        "--permissions send --ledger coins": "no senders",
        f"--admin {BOB}": "add --permissions",
        "--permissions send --admin bob": "--admin",
    }.items():
        done = shell(*new, *options.split())
        assert (done.code, said in " ".join(done.err.split())) == (2, True), done.err
    assert shell(*new, "--ledger", "evm", "--permissions", "connect,deploy,send").code == 0
    genesis = json.loads((tmp_path / "cheese" / "genesis.json").read_text())
    (owner,) = (address for address, entry in genesis["alloc"].items() if entry.get("name") == "owner")
    validators = genesis["config"]["protocol"]["validators"]
    expected = {"admin": [owner], "send": "alloc", "deploy": [], "connect": validators}
    assert genesis["config"]["ledger"]["permissions"] == expected
