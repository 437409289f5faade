"""A room of hosts for tests: network namespaces that are linked only with each other.

Each host has its own name, home, wallet and host table, in which its own name is 127.0.1.1, as on Debian. A namespace
lasts as long as its processes, so the machine's own network never changes. The testbed's namespaces do not fit: they
share the machine's files and hang on its emulator, which knows neither NAT nor a change of address.

RACLETTE_ROOM_BIN names the folder with the hosts' `raclette` and `python`, such as that of an installed wheel.
"""

import json
import os
import shlex
import signal
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from threading import Thread

from waiting import eventually

BIN = Path(os.environ.get("RACLETTE_ROOM_BIN") or Path(sys.executable).parent)
# Several processes start on a busy machine. The model of tests/live/test_tracker_invariants.py checks the deadlines.
PATIENCE_S = 120
POLL_S = 0.2


class Terminal:
    """A running command line. Its output goes to a file, which stays for a look after a failure."""

    def __init__(self, words: list[str], file: Path, environment: dict[str, str]) -> None:
        self._file = file
        # Programs show a person other words on standard error than a log file.
        screen, errors = os.openpty()
        with file.open("ab") as output:
            self.process = subprocess.Popen(
                words, stdin=subprocess.PIPE, stdout=output, stderr=errors, env=environment, start_new_session=True
            )
        os.close(errors)
        self._copier = Thread(target=self._copy, args=(screen,), daemon=True)
        self._copier.start()

    def _copy(self, screen: int) -> None:
        with self._file.open("ab", buffering=0) as output, suppress(OSError):  # EIO: the program has ended
            while shown := os.read(screen, 65_536):
                output.write(shown)
        os.close(screen)

    @property
    def text(self) -> str:
        if self.process.poll() is not None:
            self._copier.join(PATIENCE_S)
        return self._file.read_text(errors="replace")

    def shows(self, words: str) -> Terminal:
        """Wait until the output has these words; fail at once if the command has ended without them."""
        with suppress(AssertionError):
            eventually(lambda: words in self.text or self.process.poll() is not None, words, seconds=PATIENCE_S)
        assert words in self.text, f"{self._file} lacks {words!r}:\n{self.text}"
        return self

    def enter(self, *lines: str) -> Terminal:
        self.process.stdin.write("".join(f"{line}\n" for line in lines).encode())
        self.process.stdin.flush()
        return self

    def signal(self, number: int) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, number)

    def interrupt(self) -> int:
        """Press Ctrl-C, and return the exit code."""
        self.signal(signal.SIGINT)
        return self.process.wait(PATIENCE_S)

    def close(self) -> None:
        self.signal(signal.SIGKILL)
        self.process.communicate()


class Host:
    """One machine. Its interface `eth0` is plugged into a switch or router."""

    def __init__(self, name: str, folder: Path, ending: ExitStack) -> None:
        self.name, self.home, self.address, self.programs = name, folder / name, "", BIN
        self._ending = ending
        self._terminals: list[Terminal] = []
        self._gateway = ""
        (self.home / "tmp").mkdir(parents=True)
        (self.home / "hosts").touch()
        self._enter = ["unshare", "--net", "--mount", "--uts"]
        own = f"hostname {name} && mount --bind hosts /etc/hosts && ip link set lo up && echo ready && exec cat"
        self.pid = self.start(f"sh -c '{own}'").shows("ready").process.pid
        self._enter = ["nsenter", f"--target={self.pid}", "--net", "--mount", "--uts"]

    def start(self, line: str) -> Terminal:
        """Type a command in a new terminal."""
        environment = {
            "PATH": f"{self.programs}:{os.environ['PATH']}:/usr/sbin",
            "HOME": str(self.home),
            "TMPDIR": str(self.home / "tmp"),
            # Compiled code is shared, since each host would take seconds to make its own.
            "XDG_CACHE_HOME": os.environ.get("XDG_CACHE_HOME", str(Path.home() / ".cache")),
            "RACLETTE_PASSPHRASE": f"the passphrase of {self.name}",
            "COLUMNS": "200",
            "TERM": "dumb",
            "LANG": "C.UTF-8",
        }
        # A test that runs in a shell's background ignores SIGINT, and its children would too.
        words = [*self._enter, "env", "--default-signal=INT", f"--chdir={self.home}", *shlex.split(line)]
        terminal = Terminal(words, self.home / f"terminal-{len(self._terminals)}.log", environment)
        self._terminals.append(terminal)
        self._ending.callback(terminal.close)
        return terminal

    def run(self, line: str, *, may_fail: bool = False) -> str:
        """Type a command, wait for its end, and return its output."""
        terminal = self.start(line)
        assert terminal.process.wait(PATIENCE_S) == 0 or may_fail, f"{self.name}: {line}:\n{terminal.text}"
        return terminal.text

    def ask(self, line: str):
        """Return the JSON of a command of Raclette."""
        return json.loads(self.run(f"sh -c {shlex.quote(f'{line} --json 2> /dev/null')}", may_fail=True))

    def listeners(self) -> set[str]:
        """Return the addresses, with ports, at which the host's programs listen."""
        return {row.split()[3] for row in self.run("ss --listening --tcp --numeric --no-header").splitlines()}

    def plug_into(self, switch: Host, address: str, gateway: str = "") -> None:
        switch.run(f"ip link add to-{self.name} type veth peer name eth0 netns {self.pid}")
        switch.run(f"ip link set to-{self.name} master ports up")
        self.run("ip link set eth0 up")
        self._gateway = gateway
        self.move_to(address)

    def move_to(self, address: str) -> None:
        """Replace the host's address, as a new lease does."""
        self.run("ip -4 address flush dev eth0")
        self.run(f"ip address add {address}/24 dev eth0")
        if self._gateway:
            self.run(f"ip route add default via {self._gateway}")
        self.address = address

    def add_rule(self, table: str, hook: str, rule: str) -> None:
        self.run(f"nft 'table ip {table} {{ chain rules {{ type {hook} priority 0; {rule}; }}; }}'")

    def drop_incoming(self) -> None:
        self.add_rule("firewall", "filter hook input", "iifname eth0 ct state new drop")

    def accept_incoming(self) -> None:
        self.run("nft delete table ip firewall")

    def sleep(self) -> None:
        """Stop the programs in its terminals, and answer no packet."""
        self.add_rule("sleep", "filter hook input", "drop")
        for terminal in self._terminals:
            terminal.signal(signal.SIGSTOP)

    def wake(self) -> None:
        self.run("nft delete table ip sleep")
        for terminal in self._terminals:
            terminal.signal(signal.SIGCONT)


class Room:
    """Hosts at 10.77.0.1, 10.77.0.2 and so on, in the order of their creation."""

    def __init__(self, folder: Path, ending: ExitStack) -> None:
        self._folder, self._ending = folder, ending
        self._hosts: list[Host] = []
        self.switch = self._new_switch("switch")

    def add(self, name: str) -> Host:
        host = Host(name, self._folder, self._ending)
        host.plug_into(self.switch, self._next_address())
        return self._list(host)

    def add_behind_nat(self, name: str, forwarded_port: int | str = 0) -> Host:
        """Add a host with a router of its own, which may forward a port or a range, as "7044-7048", to it."""
        router, host = self._new_switch(f"nat-{name}"), Host(name, self._folder, self._ending)
        router.plug_into(self.switch, self._next_address())
        router.run("ip address add 192.168.1.1/24 dev ports")
        router.run("sh -c 'echo 1 > /proc/sys/net/ipv4/ip_forward'")
        router.add_rule("outward", "nat hook postrouting", "oifname eth0 masquerade")
        host.plug_into(router, "192.168.1.2", gateway="192.168.1.1")
        if forwarded_port:
            forward = f"iifname eth0 tcp dport {forwarded_port} dnat to {host.address}"
            router.add_rule("inward", "nat hook prerouting", forward)
        return self._list(host)

    def _next_address(self) -> str:
        return f"10.77.0.{len(self._hosts) + 1}"

    def _new_switch(self, name: str) -> Host:
        switch = Host(name, self._folder, self._ending)
        switch.run("ip link add name ports up type bridge")
        return switch

    def _list(self, host: Host) -> Host:
        self._hosts.append(host)
        for reader in self._hosts:
            rows = [f"{'127.0.1.1' if one is reader else one.address} {one.name}" for one in self._hosts]
            (reader.home / "hosts").write_text("\n".join(["127.0.0.1 localhost", *rows, ""]))
        return host


def soon(condition, what: str) -> None:
    """Wait for a condition whose check runs a command."""
    eventually(condition, what, seconds=PATIENCE_S, every=POLL_S)
