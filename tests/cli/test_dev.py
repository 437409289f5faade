"""Tests of the `raclette dev` command: its output, saved state and usage errors."""

import json
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from rich.console import Console
from system_features import needs_proc

from cli.shell import Shell
from raclette.cli.ethereum.dev_screen import Screen
from raclette.dev.accounts import derive_keys
from raclette.dev.chain import Mined

START = ("dev", "--port", "0", "--seconds", "0")


def test_the_first_screen_fits_and_warns(shell: Shell) -> None:
    said = shell(*START).out
    assert "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80" in said
    assert "Real funds sent to these accounts will be lost" in said
    assert max(map(len, said.splitlines())) <= 80


@pytest.mark.parametrize(("height", "accounts"), [(24, 6), (40, 10)])
def test_dev_keeps_its_url_on_the_screen(
    height: int, accounts: int, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    terminal = Console(force_terminal=True, width=80, height=height)
    monkeypatch.setattr("raclette.cli.ethereum.dev_screen.console", terminal)
    said = shell(*START).out
    assert len(said.splitlines()) < height
    assert said.count(" ETH") == accounts
    assert ("and 4 more" in said) == (accounts == 6)


def test_dev_derives_accounts_from_a_mnemonic_and_rejects_a_typo(shell: Shell) -> None:
    """BIP-39's own example, whose first account is known."""
    phrase = "abandon " * 11 + "about"
    ready = shell(*START, "--json", "--mnemonic", phrase.upper(), "--accounts", "1").json
    assert [account["address"] for account in ready["accounts"]] == ["0x9858EfFD232B4033E47d90003D41EC34EcaEda94"]
    assert derive_keys(phrase, 1)[0].secret.hex() == ready["accounts"][0]["key"][2:]
    assert "a word is wrong" in shell.refusal(2, *START, "--mnemonic", phrase.replace("about", "above"))


def test_secrets_come_from_variables(shell: Shell) -> None:
    phrase = "abandon " * 11 + "about"
    ready = shell(*START, "--json", "--accounts", "1", RACLETTE_MNEMONIC=phrase).json
    assert [account["address"] for account in ready["accounts"]] == ["0x9858EfFD232B4033E47d90003D41EC34EcaEda94"]
    assert "invalid fork URL" in shell.refusal(2, *START, RACLETTE_FORK="ftp://127.0.0.1/KEY")


@pytest.mark.slow
@needs_proc
def test_dev_hides_a_secret_argument_from_the_process_list() -> None:
    code = (
        "from raclette.cli.ethereum.dev import hide_argument; hide_argument('a b'); hide_argument('none'); "
        "print(open('/proc/self/cmdline').read().split(chr(0))[3:])"
    )
    shown = subprocess.run([sys.executable, "-c", code, "--fork=a b", "c", "a b"], capture_output=True, check=True)
    assert shown.stdout.decode().strip() == "['--fork=***', 'c', '***', '']"


def test_a_taken_port_is_named(shell: Shell) -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        port = str(other.getsockname()[1])
        said = shell.refusal(2, "dev", "--port", port)
    assert port in said
    assert "choose another port with --port" in said


def run_for_blocks(shell: Shell, count: int, *words: str) -> tuple[list[str], int]:
    """Run `raclette dev` until block `count` and stop it with SIGTERM; return its lines and its last block's number."""
    show, numbers = Screen.block, []

    def show_and_stop(screen: Screen, mined: Mined) -> None:
        show(screen, mined)
        numbers.append(mined.executed.header.number)
        if len(numbers) == count:
            os.kill(os.getpid(), signal.SIGTERM)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Screen, "block", show_and_stop)
        lines = shell("dev", "--port", "0", "--seconds", "60", *words).out.splitlines()
    assert len(numbers) >= count
    return lines, numbers[-1]


def test_dev_mines_on_an_interval_or_on_request(shell: Shell) -> None:
    lines, _ = run_for_blocks(shell, 1, "--json", "--block-time", "0.02")
    assert [json.loads(line)["event"] for line in lines[:2]] == ["ready", "block"]
    assert "blocks when asked for" in shell(*START, "--no-mining").out
    assert "exclude each other" in shell.refusal(2, *START, "--no-mining", "--block-time", "1")


@pytest.mark.slow
def test_dev_prints_every_block_up_to_the_last(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    """Blocks are printed in batches, a few times a second."""
    for print_s in (0.05, 3_600):  # the second leaves all blocks to the last batch
        monkeypatch.setattr("raclette.cli.ethereum.dev_screen.PRINT_S", print_s)
        lines, last = run_for_blocks(shell, 5, "--block-time", "0.02")
        numbers = [int(line.split()[1]) for line in lines if line.startswith("block ")]
        assert numbers == list(range(1, last + 1))
        assert lines[-1] == "stopped"


def test_dev_rejects_invalid_fork_options(shell: Shell) -> None:
    assert "--fork-block needs --fork URL" in shell.refusal(2, *START, "--fork-block", "5")
    assert "cannot be used with --fork" in shell.refusal(2, *START, "--fork", "127.0.0.1:1", "--timestamp", "5")
    assert "invalid fork URL" in shell.refusal(2, *START, "--fork", "ftp://127.0.0.1/KEY")


@pytest.mark.slow
def test_dev_folder_resumes_only_its_own_chain(shell: Shell, tmp_path: Path) -> None:
    mine = (*START, "--json", "--folder", str(tmp_path / "mine"))
    first = shell(*mine, "--accounts", "2").json
    assert shell(*mine).json["accounts"] == first["accounts"]
    assert shell(*mine, "--accounts", "2").code == 0
    assert "has another chain" in shell.refusal(2, *mine, "--accounts", "3")


def test_dev_saves_state_on_exit_and_loads_it_on_start(shell: Shell, tmp_path: Path) -> None:
    """Includes a state that began as Anvil's, which has lower-case addresses."""
    file, rich = tmp_path / "state.json", "0x" + "5b" * 20
    account = {"nonce": 1, "balance": "0x7", "code": "0x00", "storage": {"0x0": "0x" + "00" * 31 + "2a"}}
    anvil = tmp_path / "anvil.json"
    anvil.write_text(json.dumps({"block": {"timestamp": "0x1"}, "accounts": {rich: account}, "blocks": []}))
    for first in (["--init", str(anvil)], []):
        assert shell(*START, *first, "--state", str(file)).code == 0
        (kept,) = (
            entry for address, entry in json.loads(file.read_text())["accounts"].items() if address.lower() == rich
        )
        assert (kept["balance"], kept["nonce"], list(kept["storage"].values())) == ("0x7", 1, [f"0x{42:064x}"])
    genesis = json.dumps({"config": {"chainId": 77, "londonBlock": 0}, "alloc": {rich: {"balance": "0x9"}}})
    (tmp_path / "genesis.json").write_text(genesis)
    other = tmp_path / "other.json"
    assert (
        shell(*START, "--json", "--init", str(tmp_path / "genesis.json"), "--state", str(other)).json["chain_id"] == 77
    )
    assert '"0x9"' in other.read_text()
    assert (tmp_path / "genesis.json").read_text() == genesis
    file.write_text('{"format": 9, "accounts": {}}')
    assert shell.refusal(2, *START, "--state", str(file)).startswith(
        f"{file}: this state file has format 9; this program"
    )


def test_dev_names_the_option_of_an_unknown_hardfork(shell: Shell) -> None:
    assert "--hardfork is 'amsterdam'" in shell.refusal(2, *START, "--hardfork", "amsterdam")
