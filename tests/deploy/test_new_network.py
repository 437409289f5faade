"""Tests of `raclette new network`, and of the commands in create-a-network.md on four simulated machines."""

import asyncio
import os
import re
import shlex
import subprocess
from itertools import cycle, product
from pathlib import Path
from typing import Any

import pytest
from cli.machines import install, stand_ins
from cli.pages import typed, unmarked
from cli.shell import Shell
from system_features import needs_gnu_tar

from raclette.cli.nodes.new import _machines
from raclette.deploy.network_folders import PEER_PORT, Machine, Plan, create_network, listen_host, listen_host_like
from raclette.deploy.ports import free_port
from raclette.ledgers import LEDGERS
from raclette.live.addresses import host_and_port
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.keyfile import load_key
from raclette.live.open_database import load_genesis
from raclette.node.health.conditions import JOINING
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import ETHER
from raclette.protocols import PROTOCOLS
from raclette.wallet.client import RpcClient, wait_until_ready

PAGE = Path(__file__).parents[2] / "docs" / "operate" / "create-a-network.md"
MACHINES = 4
START_S = 60


def commands(page: str) -> list[str]:
    """Return the commands that the page shows."""
    return [line[2:] for line in page.splitlines() if line.startswith("$ ")]


def test_the_page_shows_the_genesis_file_that_is_written(tmp_path: Path, shell: Shell) -> None:
    """The page shows the whole file, so that users can write one by hand; values that vary per run are masked."""
    shown = re.findall(r"```json\n(.*?)```", PAGE.read_text(), re.DOTALL)
    (tmp_path / "shown.json").write_text(shown[0])
    load_genesis(tmp_path / "shown.json")
    create_network(tmp_path / "cheese", Plan([Machine(f"10.0.0.{n}", 7045) for n in range(1, 5)]), lambda: "fondue")
    written = (tmp_path / "cheese" / "genesis.json").read_text()
    varying = r'0x[0-9a-fA-F]{40,}|"chainId": \d+|"timestamp": "0x[0-9a-f]+"'
    assert re.sub(varying, "", written) == re.sub(varying, "", shown[0])


@pytest.mark.parametrize(
    ("hosts", "listens", "newcomer"),
    [
        (("10.0.0.1",), ["0.0.0.0"], "0.0.0.0"),
        (("a.example",), ["::"], "::"),
        (("10.0.0.1", "fd00::2"), ["0.0.0.0", "::"], "::"),
        (("127.0.0.1",), ["127.0.0.1"], "0.0.0.0"),
        (("::1",), ["::1"], "::"),
    ],
)
def test_nodes_listen_on_every_family_that_their_names_may_lead_to(
    hosts: tuple[str, ...], listens: list[str], newcomer: str
) -> None:
    assert [listen_host(host) for host in hosts] == listens
    assert listen_host_like([f"{'ab' * 32}@{host_and_port(host, PEER_PORT)}" for host in hosts]) == newcomer


@pytest.mark.slow
def test_each_protocol_and_ledger_gets_a_genesis_in_which_every_machine_counts(tmp_path: Path, shell: Shell) -> None:
    for protocol, ledger in {*zip(PROTOCOLS, cycle(LEDGERS), strict=False), *product(["senate"], LEDGERS)}:
        folder = tmp_path / f"{protocol}-{ledger}"
        shell(
            "new", "network", str(folder), "--hosts", "10.0.0.1, 10.0.0.2", "--protocol", protocol, "--ledger", ledger
        )
        genesis = load_genesis(folder / "genesis.json")
        assert (genesis.protocol, genesis.ledger) == (protocol, ledger)
        ids = [
            "0x" + Ed25519Signer(load_key(folder / f"{folder.name}-{n}" / "data" / "node.key")).public_key.hex()
            for n in (1, 2)
        ]
        people = {address: entry for address, entry in genesis.alloc.items() if "code" not in entry}
        if PROTOCOLS[protocol].enrolls:
            assert [entry["node"] for entry in people.values()] == ids
        elif "validators" in PROTOCOLS[protocol].parameters.model_fields:
            assert genesis.protocol_parameters["validators"] == ids
        accounts = shell("wallet", "list", "--wallet", str(folder / "wallet"), "--json").json
        assert [account["address"] for account in accounts] == list(people)


def test_new_network_writes_parameters_into_the_genesis(tmp_path: Path, shell: Shell) -> None:
    """Doubling the block interval doubles the initial difficulty."""
    work = {}
    for seconds in (5, 10):
        folder = tmp_path / f"every-{seconds}"
        said = ("--protocol", "nakamoto", "--set", f"block_interval_s={seconds}", "--chain-id", "4711")
        assert shell("new", "network", str(folder), "--hosts", "10.0.0.1", *said).code == 0
        genesis = load_genesis(folder / "genesis.json")
        parameters = genesis.protocol_parameters
        assert (parameters["block_interval_s"], genesis.chain_id) == (seconds, 4711)
        work[seconds] = parameters["initial_difficulty"]
    assert work[10] == 2 * work[5]


def test_new_network_accepts_common_host_notations(tmp_path: Path, shell: Shell) -> None:
    """Hosts may have a login, a port or brackets; another operator gives only a node id and keeps the key."""
    friend = "ab" * 32
    hosts = f"alice@10.0.0.1, http://node.example:7000/ [fd00::3]:7001;fd00::4,{friend}@10.0.0.5"
    found = shell("new", "network", str(tmp_path / "cheese"), "--hosts", hosts, "--json").json
    assert [node["address"] for node in found["nodes"]] == [
        "10.0.0.1:7045", "node.example:7000", "[fd00::3]:7001", "[fd00::4]:7045", "10.0.0.5:7045"
    ]  # fmt: skip
    assert [(node["start"] or "no").split("'")[0].split()[-1] for node in found["nodes"]] == [
        "alice@10.0.0.1", "node.example", "fd00::3", "fd00::4", "no"
    ]  # fmt: skip
    assert not (tmp_path / "cheese" / "cheese-5" / "data").exists()
    for node in found["nodes"]:
        config = load_config(NodeConfigFile, Path(node["folder"]) / "node.toml")
        assert len(config.peers) == 4
        assert friend not in config.network.peers or node["address"] != "10.0.0.5:7045"
    assert "ab" * 32 in (tmp_path / "cheese" / "genesis.json").read_text()


@pytest.mark.parametrize(
    "hosts",
    [
        ",".join(f"{n:064x}@10.0.0.{n}" for n in range(1, 5)),
        " ".join(f"alice@validator-{n:02}.chain.university.example" for n in range(1, 8)),
        ",".join(f"10.0.{n}.1" for n in range(200)),
    ],
)
def test_new_network_takes_lists_longer_than_a_file_name(hosts: str) -> None:
    assert len(hosts) > 255
    assert len(_machines(hosts)) == len(re.split("[ ,]", hosts))


def test_an_inventory_names_machines_too(tmp_path: Path, shell: Shell) -> None:
    (tmp_path / "hosts.toml").write_text(
        'control = "10.0.0.9"\n[[hosts]]\nssh = "alice@10.0.0.1:2222"\nraclette = "~/venv/bin/raclette"\n'
    )
    found = shell("new", "network", str(tmp_path / "cheese"), "--hosts", str(tmp_path / "hosts.toml"), "--json").json
    assert "| ssh -p 2222 alice@10.0.0.1 '" in found["nodes"][0]["start"]
    assert found["nodes"][0]["address"] == "10.0.0.1:17100"
    unit = (tmp_path / "cheese" / "cheese-1" / "cheese-1.service").read_text()
    assert 'env "%h/venv/bin/raclette" node' in unit


def test_new_network_gives_a_second_chain_other_ports(tmp_path: Path, shell: Shell) -> None:
    ports = ("--port", "7046", "--rpc-port", "8546")
    shell("new", "network", str(tmp_path / "votes"), "--hosts", "10.0.0.1,10.0.0.2,10.0.0.2:7050", *ports)
    found = {
        (config.network.listen, config.rpc.listen)
        for name in ("votes-1", "votes-2", "votes-3", "votes-new")
        for config in [load_config(NodeConfigFile, tmp_path / "votes" / name / "node.toml")]
    }
    assert found == {
        ("0.0.0.0:7046", "127.0.0.1:8546"),
        ("0.0.0.0:7050", "127.0.0.1:8547"),
    }


@pytest.mark.parametrize("fails", [False, True])
def test_start_reports_a_node_that_does_not_start(tmp_path: Path, shell: Shell, fails: bool) -> None:
    assert shell("new", "network", str(tmp_path / "cheese"), "--hosts", "10.0.0.1").code == 0
    tools = {"systemctl": f"exit {int(fails)}", "journalctl": "echo cannot listen", "loginctl": "exit 0"}
    for name, text in tools.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    path = f"{tmp_path}{os.pathsep}{os.environ['PATH']}"
    start = ["sh", str(tmp_path / "cheese" / "cheese-1" / "start")]
    done = subprocess.run(start, env={"PATH": path, "HOME": str(tmp_path / "cheese")}, capture_output=True, text=True)
    assert done.returncode == fails
    assert ("cannot listen" in done.stderr) == fails
    assert ("journalctl --user -u cheese-1" in done.stdout) != fails


def test_start_says_that_a_machine_has_no_systemd(tmp_path: Path, shell: Shell) -> None:
    assert shell("new", "network", str(tmp_path / "cheese"), "--hosts", "10.0.0.1").code == 0
    start = ["/bin/sh", str(tmp_path / "cheese" / "cheese-1" / "start")]
    done = subprocess.run(start, env={"PATH": str(tmp_path)}, capture_output=True, text=True)
    assert (done.returncode, done.stderr.count("\n")) == (1, 1)
    assert "no systemd" in done.stderr


def test_new_network_overwrites_nothing_and_leaves_nothing_on_error(tmp_path: Path, shell: Shell) -> None:
    words = ("new", "network", str(tmp_path / "cheese"), "--hosts")
    assert "named twice" in shell.refusal(2, *words, "10.0.0.1,10.0.0.1")
    errors = shell(*words, "10.0.0.1:x,a_b:99999,10.0.0.2,4").err
    assert (errors.count("accepted"), errors.count("give the address")) == (2, 1)
    assert "accepted are nakamoto" in shell.refusal(2, *words, "10.0.0.1", "--protocol", "pfbt")
    assert "accepted are bank" in shell.refusal(2, *words, "10.0.0.1", "--ledger", "bnak")
    for wrong in ("windw=3", "view_timeout_ms=soon", "ledger.rule=x"):
        assert wrong.partition("=")[0].removeprefix("ledger.") in shell.refusal(2, *words, "10.0.0.1", "--set", wrong)
    assert list(tmp_path.iterdir()) == []
    (tmp_path / "cheese").mkdir()
    assert "nothing is overwritten" in shell.refusal(2, *words, "10.0.0.1")


def test_a_node_without_a_genesis_says_where_one_comes_from(
    tmp_path: Path, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert "`raclette new network` makes one" in shell.refusal(2, "node")
    (tmp_path / "node.toml").write_text("")
    assert "did you mean `--config node.toml`?" in shell.refusal(2, "node")
    assert list(tmp_path.iterdir()) == [tmp_path / "node.toml"]


class Follower:
    """Runner of the page's commands. Local ports stand in for addresses, and folders for machines."""

    def __init__(self, folder: Path, shell: Shell) -> None:
        self.folder, self.shell = folder, shell
        self.peers = [free_port() for _ in range(MACHINES + 1)]
        self.clients = [free_port() for _ in range(MACHINES + 1)]
        self.tunnel = free_port()
        shell.env["RACLETTE_RPC"] = f"http://127.0.0.1:{self.tunnel}"

    def type(self, line: str) -> str:
        """Run a command, which must succeed, and return its output."""
        if line.startswith("export "):
            name, _, value = line.removeprefix("export ").partition("=")
            self.shell.env[name] = value
            return ""
        if "pipx " in line:  # it would change the installation under test
            return ""
        if not line.startswith("raclette "):
            line = line.replace("8545:127.0.0.1:8545", f"{self.tunnel}:127.0.0.1:{self.clients[0]}")
            return subprocess.run(["sh", "-c", line], check=True, capture_output=True, text=True).stdout
        for number, port in enumerate(self.peers, start=1):
            line = re.sub(rf"@10.0.0.{number}(?=,|$)", f"@127.0.0.1:{port}", line)
            line = re.sub(rf"^raclette join 10.0.0.{number}$", f"raclette join 127.0.0.1:{port} --no-start", line)
        done = self.shell(*shlex.split(line)[1:])
        assert done.code == 0, (line, done.err)
        return done.out

    def move_ports(self) -> None:
        """Replace the ports in the written files, since the default ones may be taken."""
        for number, port in enumerate(self.clients, start=1):
            name = f"cheese-{number}" if number <= MACHINES else "cheese-new"
            file = self.folder / "cheese" / name / "node.toml"
            text = re.sub(r"(?<=\[rpc\]\nlisten = \"127.0.0.1:)\d+", str(port), file.read_text())
            file.write_text(text.replace(f"0.0.0.0:{PEER_PORT}", f"127.0.0.1:{self.peers[-1]}"))

    def wait_for(self, number: int, peers: int, height: int = 0) -> None:
        """Wait until node `number` has `peers` peers, has reached `height` and has finished joining."""

        def is_there(status: dict[str, Any]) -> bool:
            return status["peers"] >= peers and status["height"] >= height and status["condition"] != JOINING

        async def look() -> None:
            client = RpcClient(f"http://127.0.0.1:{self.clients[number - 1]}")
            try:
                await wait_until_ready(client, seconds=START_S)
                async with asyncio.timeout(START_S):
                    while not is_there(await client.call("raclette_status")):
                        await asyncio.sleep(0.05)
            finally:
                await client.close()

        asyncio.run(look())


@pytest.mark.slow
@pytest.mark.live
@needs_gnu_tar
def test_network_page_starts_a_chain_on_four_machines(
    tmp_path: Path, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    joining = next(typed(PAGE.with_name("join-and-tracker.md")))
    upgrade = PAGE.with_name("upgrade.md").read_text().split("\n## ")[1]
    lines = [*commands(PAGE.read_text()), joining.text, *commands(upgrade)]
    starts = [line for line in lines if line.startswith("tar ")]
    follower = Follower(tmp_path, shell)
    for number in range(1, MACHINES + 2):
        install(tmp_path / "machines" / f"10.0.0.{number}")
    with stand_ins(tmp_path / "machines", monkeypatch):
        for line in lines:
            said = follower.type(line)
            if line.startswith("raclette new network"):
                printed = [re.sub(r"@\S+", "", each.strip()) for each in said.splitlines() if "tar xf" in each]
                assert printed == [re.sub(r"@\S+", "", each) for each in starts[:MACHINES]]
                follower.move_ports()
            elif line == starts[MACHINES - 1]:
                follower.wait_for(1, peers=MACHINES - 1)
            elif line == starts[-1]:
                follower.wait_for(MACHINES + 1, peers=MACHINES, height=1)
            elif line == "raclette status":
                assert said.startswith("healthy  block 0, final 0, peers 3")
            elif line == "raclette balance bob":
                assert said.split()[-2:] == ["bob", "5"]
            elif line.startswith("raclette join"):
                assert re.search(r"^fingerprint: 0x[0-9a-f]{64}$", said, re.MULTILINE)
                assert joining.shows(said, varying=True), said
            elif "restart" in line:
                follower.wait_for(1, peers=MACHINES - 1)
            elif line.endswith("node --id"):
                assert said.strip() == Ed25519Signer(load_key(tmp_path / "data" / "node.key")).public_key.hex()
        late = f"http://127.0.0.1:{follower.clients[-1]}"
        assert shell("balance", "bob", "--json", "--rpc", late).json == {"bob": str(5 * ETHER)}
        # The steps that change the validators carry the balances over to a new chain.
        monkeypatch.chdir(tmp_path / "machines" / "10.0.0.2" / "cheese-2")
        export, create = unmarked(PAGE)
        Path(export.words[-1]).write_text(follower.type(export.text.partition(" > ")[0]))
        follower.type(create.text)
        assert 5 * ETHER in [int(entry["balance"]) for entry in load_genesis(Path("brie/genesis.json")).alloc.values()]
