"""Tests of the testbed's networking: the packet emulator, network namespaces, inventories and SSH hosts."""

import asyncio
import re
import socket
import struct
import subprocess
import time
from collections import Counter
from dataclasses import asdict
from pathlib import Path

import pytest
from waiting import PATIENCE_S

from raclette.cli.laboratory.testbed import _open
from raclette.deploy import remote_hosts as remote
from raclette.deploy.inventory import Host, Inventory, place_nodes, read_inventory, remote_path, remote_program
from raclette.deploy.links import Loopback
from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.deploy.remote_hosts import Hosts, claim_remotely
from raclette.lab.scenario import open_scenario, read_scenario
from raclette.lab.testbed.emulator import CONTROL, Emulator
from raclette.lab.testbed.namespaces import Namespaces, network_from_json, open_namespaces, why_not
from raclette.live.config import NodeConfigFile, load_config
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND
from raclette.sim.config import SimConfig
from raclette.sim.models import NetworkSpec, internet_2019, make_model

NODES = 3


class Bench:
    """An emulator whose devices are socket pairs; the test holds the other ends."""

    def __init__(self, latency: int = 0, bits_per_s: int = 0) -> None:
        self.ends: dict[int, socket.socket] = {}
        devices: dict[int, int] = {}
        self._kept = []
        for node in (CONTROL, *range(NODES)):
            inner, outer = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
            for end in (inner, outer):  # macOS's defaults hold two packets
                end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 18)
                end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 18)
            inner.setblocking(False)
            outer.setblocking(False)
            devices[node], self.ends[node] = inner.fileno(), outer
            self._kept.append(inner)
        model = make_model(NetworkSpec("constant", latency, 0, bits_per_s), NODES, 1)
        self.emulator = Emulator(devices, {address(node): node for node in devices}, model, seed=1)

    def send(self, sender: int, receiver: int, content: bytes = b"") -> None:
        self.ends[sender].send(packet(sender, receiver, content))

    async def receive(self, node: int) -> bytes:
        return await asyncio.wait_for(asyncio.get_running_loop().sock_recv(self.ends[node], 65_535), PATIENCE_S)

    def heard(self, node: int) -> bool:
        try:
            return bool(self.ends[node].recv(65_535))
        except BlockingIOError:
            return False


def address(node: int) -> bytes:
    return bytes((10, 64, 0, node + 1 if node >= 0 else 254))


def packet(sender: int, receiver: int, content: bytes) -> bytes:
    head = struct.pack(">BBHHHBBH", 0x45, 0, 20 + len(content), 0, 0, 64, 6, 0)
    return head + address(sender) + address(receiver) + content


def test_a_packet_arrives_after_the_latency_of_the_model_and_in_order() -> None:
    async def run() -> None:
        bench = Bench(latency=30 * MILLISECOND)
        bench.emulator.listen()
        start = time.monotonic()
        for number in range(5):
            bench.send(0, 1, bytes([number]))
        found = [await bench.receive(1) for _ in range(5)]
        assert time.monotonic() - start >= 0.03
        assert [each[20] for each in found] == [0, 1, 2, 3, 4]
        assert not bench.heard(2)
        assert bench.emulator.command({"do": "count"}) == {"bytes": 105, "packets": 5}

    asyncio.run(run())


def test_a_slow_uplink_sends_one_packet_after_another() -> None:
    async def run() -> None:
        bench = Bench(bits_per_s=80_000)  # 10 bytes a millisecond
        bench.emulator.listen()
        start = time.monotonic()
        bench.send(0, 1, bytes(180))
        bench.send(0, 2, bytes(180))
        await bench.receive(2)
        assert time.monotonic() - start >= 0.04

    asyncio.run(run())


def test_partition_blocks_one_direction_until_undone_and_spares_control() -> None:
    async def run() -> None:
        bench = Bench()
        bench.emulator.listen()
        words = {"do": "shut", "pairs": [[0, 1]]}
        bench.emulator.command(words)
        bench.emulator.command({"do": "impair", "loss_ppm": 1_000_000, "duplicate_ppm": 0, "reorder_ppm": 0,
                                "late_ns": 1, "nodes": [2], "link": []})  # fmt: skip
        bench.send(0, 1, b"shut")
        bench.send(0, 2, b"lost")
        bench.send(1, 0, b"through")
        bench.send(CONTROL, 2, b"ask")
        assert (await bench.receive(0))[20:] == b"through"
        assert (await bench.receive(2))[20:] == b"ask"
        assert not bench.heard(1)
        bench.emulator.command(words | {"undo": True})
        bench.send(0, 1, b"open")
        assert (await bench.receive(1))[20:] == b"open"
        assert bench.emulator.counts["lost"] == 2

    asyncio.run(run())


def test_an_impaired_link_repeats_packets_and_a_slowed_one_is_late() -> None:
    async def run() -> None:
        bench = Bench()
        bench.emulator.listen()
        twice = {"do": "impair", "loss_ppm": 0, "duplicate_ppm": 1_000_000, "reorder_ppm": 0, "late_ns": 1_000}
        bench.emulator.command(twice | {"nodes": [], "link": [0, 1]})
        bench.emulator.command({"do": "slow", "a": 0, "b": 2, "extra": 20 * MILLISECOND})
        bench.send(0, 1, b"again")
        assert [(await bench.receive(1))[20:] for _ in range(2)] == [b"again", b"again"]
        start = time.monotonic()
        bench.send(0, 2, b"late")
        await bench.receive(2)
        assert time.monotonic() - start >= 0.02

    asyncio.run(run())


def test_emulator_drops_malformed_packets() -> None:
    async def run() -> None:
        bench = Bench()
        bench.emulator.listen()
        for junk in (b"", b"\x45", bytes(40), packet(0, 99, b"")):
            bench.ends[0].send(junk)
        bench.send(0, 1, b"fine")
        assert (await bench.receive(1))[20:] == b"fine"
        assert bench.emulator.counts["packets"] == 1
        with pytest.raises(KeyError):
            bench.emulator.command({"do": "nothing"})

    asyncio.run(run())


def test_network_spec_round_trips_through_json() -> None:
    for spec in (NetworkSpec("wan"), NetworkSpec("regions", table=internet_2019(), counts=(1, 2, 0, 0, 0, 0))):
        assert network_from_json(asdict(spec)) == spec


def test_addresses_are_different_for_every_node() -> None:
    wires = Namespaces(1_000)
    found = {wires.address(node) for node in (CONTROL, *range(1_000))}
    assert len(found) == 1_001
    with pytest.raises(ConfigError, match="1 to 1000"):
        Namespaces(1_001)


@pytest.mark.parametrize(
    ("lacks", "said"),
    [
        ("", ""),
        ("linux", "need Linux"),
        ("ip", "`ip` .* is not installed"),
        ("root", "needs root"),
        ("tun", "/dev/net/tun"),
    ],
)
def test_namespaces_name_the_missing_prerequisite(lacks: str, said: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """`why_not` also decides whether the next test runs."""
    monkeypatch.setattr("sys.platform", "darwin" if lacks == "linux" else "linux")
    monkeypatch.setattr("shutil.which", lambda name: None if lacks == "ip" else f"/sbin/{name}")
    monkeypatch.setattr("os.geteuid", lambda: 1_000 if lacks == "root" else 0)
    monkeypatch.setattr("os.access", lambda path, mode: lacks != "tun")
    assert re.search(said, why_not()) if lacks else why_not() == ""
    if lacks:
        with pytest.raises(ConfigError, match=f"--wires namespaces: .*{said}"):
            asyncio.run(_open(SimConfig(), "namespaces", None, print))
        assert isinstance(asyncio.run(_open(SimConfig(), "auto", None, print)), Loopback)


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.skipif(bool(why_not()), reason=f"no namespaces here: {why_not()}")
def test_processes_in_namespaces_hear_each_other_only_through_the_emulator() -> None:
    program = (
        "import socket, sys, time\n"
        "s = socket.create_server((sys.argv[1], 9000)); print('up', flush=True)\n"
        "c, _ = s.accept(); c.sendall(c.recv(9))\n"
    )
    client = (
        "import socket, sys, time\n"
        "t = time.monotonic(); c = socket.create_connection((sys.argv[1], 9000), 20); c.sendall(b'x'); c.recv(9)\n"
        "print(time.monotonic() - t)\n"
    )

    async def start(wires: Namespaces, node: int, text: str, argument: str) -> asyncio.subprocess.Process:
        import sys

        words = [*wires.prefix(node), sys.executable, "-c", text, argument]
        return await asyncio.create_subprocess_exec(*words, stdout=asyncio.subprocess.PIPE)

    async def run() -> None:
        wires = await open_namespaces(2, NetworkSpec("constant", 20 * MILLISECOND, 0, 0), 1)
        try:
            server = await start(wires, 1, program, wires.address(1))
            assert server.stdout is not None
            await server.stdout.readline()
            caller = await start(wires, 0, client, wires.address(1))
            said, _ = await asyncio.wait_for(caller.communicate(), 20)
            await asyncio.wait_for(server.wait(), 10)
            # A handshake and a question: two round trips of 40 ms.
            assert float(said) >= 0.08
            assert (await wires.command({"do": "count"}))["packets"] >= 5
        finally:
            await wires.close()
        assert not list(Path("/run/netns").glob(f"{wires._tag}-*"))

    asyncio.run(run())


INVENTORY = """
control = "10.0.0.1"
[[hosts]]
ssh = "alice@10.0.0.2"
address = "10.0.0.2"
slots = 2
[[hosts]]
ssh = "bob@10.0.0.3"
address = "10.0.0.3"
"""


def test_nodes_are_placed_round_robin_within_the_hosts_slots(tmp_path: Path) -> None:
    path = tmp_path / "inventory.toml"
    path.write_text(INVENTORY)
    hosts = read_inventory(path).hosts
    places = [(host.address, port) for host, port in place_nodes(hosts, 3)]
    assert places == [("10.0.0.2", 17_100), ("10.0.0.3", 17_100), ("10.0.0.2", 17_103)]
    with pytest.raises(ConfigError, match="3 slots for 4 nodes"):
        place_nodes(hosts, 4)


def test_an_inventory_may_have_one_table_spaces_and_a_home_folder_as_shells_write_it(tmp_path: Path) -> None:
    path = tmp_path / "inventory.toml"
    path.write_text('control = " 10.0.0.1 "\n[hosts]\nssh = "bob@10.0.0.3 "\nfolder = "$HOME/bed"\n')
    (host,) = read_inventory(path).hosts
    assert (host.ssh_words, host.address, host.folder) == (("bob@10.0.0.3",), "10.0.0.3", "~/bed")
    path.write_text(path.read_text().replace("HOME", "SCRATCH"))
    with pytest.raises(ConfigError, match=r"folder: '\$SCRATCH/bed' cannot be used"):
        read_inventory(path)


def test_the_inventory_of_the_page_has_room_for_the_scenario_beside_it(tmp_path: Path) -> None:
    page = (Path(__file__).parents[2] / "docs" / "study" / "testbed.md").read_text()
    (shown,) = re.findall(r"```toml\n(.*?)```", page, re.DOTALL)
    (tmp_path / "inventory.toml").write_text(shown)
    (scenario,) = re.findall(r"raclette lab testbed (\S+) --hosts", page)
    nodes = read_scenario(open_scenario(scenario)).nodes
    assert len(place_nodes(read_inventory(tmp_path / "inventory.toml").hosts, nodes)) == nodes


def test_inventory_errors_are_reported_together(tmp_path: Path) -> None:
    path = tmp_path / "inventory.toml"
    path.write_text(
        'controll = "10.0.0.1"\n'
        '[[hosts]]\nssh = "-oProxyCommand=x"\n'
        '[[hosts]]\nssh = "alice@10.0.0.2"\naddress = "10.0.0.2:7045"\nslots = 0\nfolder = "~bob/bed"\n'
        '[[hosts]]\naddress = "10.0.0.3"\n'
    )
    with pytest.raises(ConfigError) as caught:
        read_inventory(path)
    told = sorted(line.removeprefix(f"--hosts {path}: ") for line in str(caught.value).splitlines())
    for said, expected in zip(
        told,
        [
            "control: missing; add the address under which the hosts reach this machine",
            'controll: unknown key; did you mean "control"?',
            "hosts.0.ssh: '-oProxyCommand=x' cannot be used; accepted: user@host",
            "hosts.1.address: '10.0.0.2:7045' cannot be used; accepted: a host name or IP address, without a port",
            "hosts.1.folder: '~bob/bed' cannot be used; accepted: an absolute path",
            "hosts.1.slots: 0 cannot be used; accepted is 1 and more",
            "hosts.2.ssh: missing; add user@host",
        ],
        strict=True,
    ):
        assert said.startswith(expected)
    for text, said in (("control = ", "line 1"), ("", "control: missing")):
        path.write_text(text)
        with pytest.raises(ConfigError, match=f"inventory.toml: {said}"):
            read_inventory(path)
    with pytest.raises(ConfigError, match="No such file"):
        read_inventory(tmp_path / "none.toml")


@pytest.mark.parametrize(
    ("ssh", "words", "address"),
    [
        ("alice@10.0.0.2", ("alice@10.0.0.2",), "10.0.0.2"),
        ("cheese-box", ("cheese-box",), "cheese-box"),
        ("alice@node.example:2222", ("-p", "2222", "alice@node.example"), "node.example"),
        ("ssh://alice@[fd00::2]:22", ("-p", "22", "alice@fd00::2"), "fd00::2"),
        ("alice@fd00::2", ("alice@fd00::2",), "fd00::2"),
    ],
)
def test_a_host_is_written_as_for_ssh(ssh: str, words: tuple[str, ...], address: str) -> None:
    host = Host(ssh=ssh)
    assert (host.ssh_words, host.address) == (words, address)
    assert Host(ssh=ssh, address="[fd00::3]").address == "fd00::3"


def test_hosts_find_each_other_where_the_tracker_is_behind_a_firewall(tmp_path: Path) -> None:
    """Each node gets the others' addresses, unless the plan specifies a topology."""
    inventory = Inventory.model_validate({"control": "10.0.0.1", "hosts": ["a@10.0.0.2", "fd00::3"]})

    async def peers(neighbours: str) -> list[tuple[str, ...]]:
        plan = NetworkPlan(tmp_path, nodes=2, accounts=1, wires=Hosts(inventory, 2), neighbours=neighbours)
        files = [node.folder / "node.toml" for node in LocalNetwork(plan).nodes]
        return [load_config(NodeConfigFile, file).network.peers for file in files]

    told = [peer.partition("@")[2] for one in asyncio.run(peers("all")) for peer in one]
    assert told == ["[fd00::3]:17100", "10.0.0.2:17100"]
    assert asyncio.run(peers("fanout:1")) == [(), ()]


def test_paths_of_a_host_begin_at_its_home_directory() -> None:
    found = [remote_path(path) for path in ("~/my bed", "bed", "/srv/bed", "~")]
    assert found == ["\"$HOME\"/'my bed'", '"$HOME"/bed', "/srv/bed", "\"$HOME\"/''"]
    assert remote_program("raclette") == "raclette"
    assert remote_program("raclette/.venv/bin/raclette") == '"$HOME"/raclette/.venv/bin/raclette'


def test_two_nodes_never_get_the_same_ports() -> None:
    assert Host(ssh="me@h", address="h").first_port + 3 * 1_000 < 65_536
    with pytest.raises(ConfigError, match="two nodes would listen on h:17100; give one host another first_port"):
        place_nodes([Host(ssh="me@h"), Host(ssh="you@h")], 2)


@pytest.mark.parametrize(("mode", "is_link", "is_safe"), [(0o700, 0, 1), (0o1777, 0, 1), (0o777, 0, 0), (0o777, 1, 0)])
def test_host_folder_that_other_users_can_change_gets_no_keys(
    tmp_path: Path, mode: int, is_link: bool, is_safe: bool
) -> None:
    folder = tmp_path / "a bed"
    folder.mkdir()
    folder.chmod(mode)
    if is_link:
        (tmp_path / "link").symlink_to(folder)
        folder = tmp_path / "link"
    done = subprocess.run(["sh", "-c", f"{claim_remotely(str(folder))} && echo yes"], capture_output=True, text=True)
    assert (done.stdout == "yes\n") is bool(is_safe), done
    assert is_safe or "other users can change it" in done.stdout
    assert subprocess.run(["sh", "-c", claim_remotely(str(tmp_path / "new"))], umask=0o002).returncode == 0


def test_few_connections_log_in_to_a_host_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """The limit respects sshd's MaxStartups and applies per host."""
    now, most = Counter[str](), Counter[str]()

    async def connect(host: Host, command: str, content: bytes) -> None:
        now[host.ssh] += 1
        most[host.ssh] = max(most[host.ssh], now[host.ssh])
        await asyncio.sleep(0)
        now[host.ssh] -= 1

    monkeypatch.setattr(remote, "_run_ssh", connect)

    async def story() -> None:
        hosts = [Host(ssh=f"me@10.0.0.{number % 2}") for number in range(60)]
        await asyncio.gather(*(remote.run_remotely(host, "true") for host in hosts))

    asyncio.run(story())
    assert most == {"me@10.0.0.0": remote.LOGINS_AT_ONCE, "me@10.0.0.1": remote.LOGINS_AT_ONCE}
