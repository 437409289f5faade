"""Tests of commands that find a running `raclette up`, of its first screen, and of its warnings about ports."""

import os
import re
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager

import pytest
from eth_account import Account
from waiting import eventually

from cli.meeting import START_S
from cli.shell import up_here
from raclette.cli import prompts, sample_network
from raclette.deploy.moved_ports import MovedPort, port_warnings
from raclette.deploy.ports import free_port
from raclette.deploy.running_networks import RunningNetwork, announced, running_networks
from raclette.system.files import default_cache
from raclette.wallet.pins import Pins

pytestmark = pytest.mark.slow
VARIABLES = ("RACLETTE_RPC", "RACLETTE_WALLET", "RACLETTE_PASSPHRASE")
OTHER = RunningNetwork("/other network", ["http://127.0.0.1:9"], "127.0.0.1:9", [9])


@pytest.fixture
def home(tmp_path, monkeypatch, shell):
    monkeypatch.setenv("XDG_CACHE_HOME", str((default_cache() or tmp_path / "cache").parent))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(sample_network, "DEFAULT_RPC", OTHER.urls[0])
    for name in VARIABLES:
        monkeypatch.delenv(name, raising=False)
    shell.env |= dict.fromkeys(VARIABLES)
    return tmp_path


@pytest.fixture
def url(home, shell):
    """The node of a running network, which no variable names."""
    with up_here("bank", home / "net", shell):
        url = shell.env["RACLETTE_RPC"]
        shell.env |= dict.fromkeys(VARIABLES)
        with announced(RunningNetwork(str(home / "net"), [url], "", [])):
            yield url


def test_commands_use_the_running_network_and_say_so(url, shell, home):
    paid = shell("send", "bob", "2.5", "--json")
    assert (paid.code, paid.err) == (0, f"note: using `raclette up` at {url} and its sample accounts\n")
    assert "public passphrase" in shell("wallet", "new", "erin").err
    assert "102.5" in shell("console", typed="send erin 1\nbalance bob\n").out
    assert shell("send", "bob", "0.5", "--from", "erin").code == 0
    assert not (home / ".raclette" / "wallet").exists()


def test_variables_options_and_an_own_wallet_win(url, shell, home):
    for done in (shell("status", "--rpc", OTHER.urls[0]), shell("status", RACLETTE_RPC=OTHER.urls[0])):
        assert done.err.startswith(f"error: no JSON-RPC answer from {OTHER.urls[0]}")
    assert shell("wallet", "list", "--json", RACLETTE_WALLET=str(home / "empty")).json == []
    assert shell("wallet", "new", "mine", RACLETTE_PASSPHRASE="private").err == ""
    assert [one["name"] for one in shell("wallet", "list", "--json").json] == ["mine"]


def test_imported_key_never_gets_the_public_passphrase(url, shell, home):
    (home / "key").write_text("11" * 32)
    assert shell("wallet", "import", "mine", str(home / "key"), typed="private\nprivate\n").code == 0
    assert (home / ".raclette" / "wallet" / "mine.json").exists()


@pytest.mark.parametrize("line", ["wallet import mine {home}/key", "new mine --wallet {home}/.raclette/wallet"])
def test_console_gives_an_own_key_neither_the_sample_wallet_nor_its_passphrase(url, shell, home, line):
    (home / "key").write_text("11" * 32)
    done = shell("console", typed=f"{line.format(home=home)}\nsend bob 1\n", RACLETTE_PASSPHRASE="private")
    assert done.code == 0  # the sample accounts still pay
    assert Account.decrypt((home / ".raclette" / "wallet" / "mine.json").read_text(), "private")


def test_console_keeps_its_network_and_warns_of_a_test_account(url, shell):
    with announced(OTHER):
        done = shell("console", "--rpc", url, typed="new erin\nsend erin 1\n")
    assert (done.code, done.err.count("using `raclette up`"), done.err.count("public passphrase")) == (0, 1, 1)


def test_two_networks_are_named_and_one_must_be_chosen(url, shell):
    with announced(OTHER):
        refusal = shell.refusal(2, "send", "bob", "1")
        assert (f"--rpc {url}" in refusal, f"--rpc {OTHER.urls[0]}" in refusal) == (True, True)
        assert shell("send", "bob", "1", "--rpc", url).code == 0
        assert shell("file", "unshare", "--list").code == 0
    assert shell("send", "bob", "2").code == 0


def test_other_network_at_the_default_address_is_a_second_candidate(node, url, shell, home, monkeypatch):
    monkeypatch.setattr(sample_network, "DEFAULT_RPC", node.url)
    refusal = shell.refusal(2, "send", "bob", "1")
    assert (f"--rpc {url} " in refusal, f"--rpc {node.url} " in refusal) == (True, True)
    assert shell("send", "bob", "1", "--rpc", url.replace("http://127.0.0.1", "localhost")).code == 0
    assert "101" in shell("balance", "bob", "--wallet", str(home / "net" / "wallet")).out


def test_commands_pass_over_nodes_that_are_down_or_on_another_chain(node, home, shell):
    with up_here("bank", home / "net", shell):
        urls, pins = [OTHER.urls[0], node.url, shell.env["RACLETTE_RPC"]], Pins(home / "net" / "wallet")
        assert shell("send", "bob", "1").code == 0
        pins.add(pins.chain_at(urls[2]), urls=urls)
        shell.env |= dict.fromkeys(VARIABLES)
        with announced(RunningNetwork(str(home / "net"), urls, "", [])):
            paid, chosen = shell("send", "bob", "2"), shell("status", "--rpc", urls[0])
    assert (paid.code, urls[2] in paid.err) == (0, True)
    assert (chosen.code, f"add --rpc {urls[2]}" in chosen.err) == (4, True)


def test_error_of_an_own_wallet_names_that_of_the_samples(url, shell, home):
    shell.env["RACLETTE_PASSPHRASE"] = "private"
    shell("wallet", "new", "mine")
    assert f"add --wallet {home / 'net' / 'wallet'}" in shell("send", "bob", "1", "--rpc", url).err


def test_printed_variables_have_no_passphrase_and_need_none(home, shell):
    with up_here("bank", home / "net", shell) as said:
        assert "RACLETTE_PASSPHRASE" not in said
        assert shell("send", "bob", "1", RACLETTE_PASSPHRASE=None).code == 0
        assert shell("wallet", "export", "bob", "--yes", RACLETTE_PASSPHRASE="private").code == 0


@pytest.mark.parametrize("is_terminal", [False, True])
def test_lasting_key_never_gets_the_public_passphrase_unannounced(url, shell, home, monkeypatch, is_terminal):
    monkeypatch.chdir(home)
    monkeypatch.setattr(prompts, "is_terminal", lambda: is_terminal)
    shell.env |= dict(zip(VARIABLES, (url, "net/wallet", "raclette"), strict=True))
    (home / "key").write_text("11" * 32)
    for line, file in {
        "new network club --hosts 127.0.0.1": "club/wallet/owner.json",
        "wallet new mine --wallet own": "own/mine.json",
        "wallet import plain key": "net/wallet/plain.json",
        "wallet import copy net/wallet/bob.json --wallet own": "own/copy.json",
    }.items():
        assert re.search("warning: .* public passphrase", shell(*line.split(), typed="private\nprivate\n").err)
        assert Account.decrypt((home / file).read_text(), "private" if is_terminal else "raclette")


def test_file_of_a_killed_network_does_not_count(home):
    with announced(OTHER):
        (file,) = (home / ".raclette" / "running").iterdir()
        text = file.read_text()
        assert running_networks() == [OTHER]
    file.write_text(text)
    assert (running_networks(), file.exists()) == ([], False)


def test_warning_says_whether_raclette_has_the_port(url):
    node = int(url.rpartition(":")[2])
    with announced(OTHER):
        moves = [MovedPort("RPC", node, 1), MovedPort("RPC", 9, 2), MovedPort("peer", 3, 4), MovedPort("peer", 5, 5)]
        assert port_warnings(moves) == [
            f"RPC ports {node}, 9 are taken by another Raclette network; using 1, 2",
            "peer port 3 is taken; using 4",
        ]


@contextmanager
def first_screen(home, *options):
    """Run `raclette up` as in a terminal of 80 by 24; yield its output up to the second drawing of its table."""
    log, size = home / "screen", {"COLUMNS": "80", "LINES": "24", "TTY_COMPATIBLE": "1", "TERM": "xterm"}
    command = [sys.executable, "-m", "raclette", "up", *options]
    with ExitStack() as ending:
        file = ending.enter_context(log.open("w"))
        process = ending.enter_context(subprocess.Popen(command, env=os.environ | size, stdout=file, stderr=file))
        ending.callback(process.terminate)
        eventually(lambda: b"\x1b[2K" in log.read_bytes().partition(b"height")[2], "the table", seconds=START_S)
        yield re.sub(r"\x1b\[[\d;?]*[a-zA-Z]", "", re.match(r"(?s).*?height.*?\x1b\[2K", log.read_text())[0])


@pytest.mark.live
def test_first_screen_fits_80_by_24_and_its_commands_work_as_printed(home, shell, monkeypatch):
    monkeypatch.chdir(home)
    port = min(free_port() for _ in range(4))  # reserves those of all nodes
    with socket.create_server(("127.0.0.1", port)), first_screen(home, "--rpc-port", str(port)) as text:
        # Health states depend on the machine's load.
        lines = [line for line in text.splitlines() if line and not re.match(r"node-\d reports", line)]
        assert sum(-(-len(line) // 80) for line in lines) < 24
        assert f"warning: RPC port {port} is taken; using " in text.partition("raclette join")[2]
        assert "export" not in text
        assert shell("send", "bob", "2.5").code == 0
        assert shell(*re.search(r"join \S+", text)[0].split(), "--no-start").code == 0
        assert "102.5" in shell("balance", "bob").out
    assert running_networks() == []
