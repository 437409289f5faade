"""Test fixture: one `community` chain with every kind of record, on nodes that keep or serve different parts of it."""

import csv
import json
import shlex
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from short_windows import shorten

from cli.consortium import Consortium
from cli.shell import Outcome, Shell
from raclette.live.config import NodeConfigFile

# The nodes by index. The first two are the validators; the last begins at a snapshot.
FULL, PRUNED, PUBLIC, PARTIAL = range(4)
_SETTINGS = {
    PRUNED: {"node": {"keep_blocks": 4, "history": 1}},
    PUBLIC: {"rpc": {"methods": ("read", "send")}},
}
# The nodes at which commands change the chain.
ACTING = (PRUNED, PUBLIC, PARTIAL)
PAYEE = "0x" + "11" * 20
# Creates a contract that passes the coins of each call on to `PAYEE`.
FORWARDER = f"0x601d8060095f395ff35f5f5f5f3473{PAYEE[2:]}5af100"
SECRET = "'Who?' -c Ann -c Bo --voters members.csv --minimum 2 --lasting 1h --page https://x.org --trustee Tea"


class KindsOfNodes(Consortium):
    """The network, in the current folder. `values` has what the lines of commands may name, such as `{payment}`."""

    def __init__(self, shell: Shell) -> None:
        # Without empty blocks, all nodes answer for the same head.
        parameters = {"ledger.contracts": True, "idle_interval_ms": 0, "ledger.idleSeconds": 3600}
        super().__init__(Path.cwd(), shell, 2, ledger="community", parameters=parameters, restricted=["deploy"])
        shell.env |= {"RACLETTE_WALLET": "cheese/wallet", "COLUMNS": "400"}
        self.values = {"payee": PAYEE, "signer": str(self.configs[FULL]), "leaver": self.id(PRUNED)}
        self.values |= {"stranger": "0x" + "a1" * 32, "keeper": self.id(FULL)}

    def settings(self, index: int) -> NodeConfigFile:
        """Return a node's settings, unchecked: the file accepts no history as short as that of `PRUNED`."""
        found, changes = super().settings(index), _SETTINGS.get(index, {})
        sections = {name: getattr(found, name).model_copy(update=values) for name, values in changes.items()}
        return found.model_copy(update=sections)

    def type(self, line: str, index: int = FULL) -> Outcome:
        """Run a command at a node; the text after `<<<` is its input.

        `{url}` and `{data}` are the node's, and `{own}` is the name of its account and election. `{voters}` are the
        links of that election, and `{trustees}` those of the election `new-{own}`.
        """
        name = f"own{index}"
        own = {"own": name, "url": self.url(index), "data": self.configs[index].with_name("data")}
        own |= {"voters": links_of(name, "voters"), "trustees": links_of(f"new-{name}", "trustees")}
        command, _, typed = line.format_map(self.values | own).partition(" <<< ")
        return self.shell(*shlex.split(command), typed=typed + "\n", RACLETTE_RPC=self.url(index))

    def do(self, line: str, index: int = FULL) -> dict:
        outcome = self.type(f"{line} --json", index)
        assert outcome.code == 0, (line, outcome.err)
        return outcome.json

    def fill(self) -> None:
        """Add every kind of record. Each acting node gets a secret election, which its commands continue."""
        do, values = self.do, self.values
        for name in ("note.txt", "other.txt"):
            Path(name).write_text(name)
        Path("members.csv").write_text("Name\nAda\nBen\nCy\n")
        Path("forwarder.json").write_text(json.dumps({"abi": [], "bytecode": FORWARDER}))
        do("wallet new erin")
        values["payment"] = do("send erin 50 --id rent")["hash"]
        do("register erin --from erin")
        do("send erin 1 --message hello")
        values["block"] = do("chain block 1")["hash"]
        values["token"] = do("contract deploy Token Brie BRI")["address"]
        values["mint"] = do("contract call {token} 'mint(address,uint256)' erin 500 --send")["hash"]
        values["forwarder"] = do("contract deploy forwarder.json")["address"]
        values["forwarded"] = do("contract call {forwarder} 'pass()' --send --value 3")["hash"]
        do("permissions grant erin deploy")
        do("ledger add cheese")
        values["shared"] = do("file share note.txt --for erin")["hash"]
        do("file stamp note.txt --out proof.json")
        do("election open tea 'Which?' -c green -c black -v erin -v owner")
        do("election vote tea black --from erin")
        for election in ("board", *(f"own{index}" for index in ACTING)):
            do(f"election open {election} {SECRET}")
            do(f"election ceremony {links_of(election, 'trustees')[0]} --secret {election}.secret")
            do(f"election vote {links_of(election, 'voters')[0]} Ann")
        do(f"election vote {links_of('board', 'voters')[1]} Bo")
        do("election close board")
        do("election decrypt board --secret board.secret")

    def outgrow(self) -> None:
        """Add blocks until all earlier ones are pruned on `PRUNED`, and are too old for a snapshot."""
        last = self.running[FULL].node.chain.head.number
        chain = self.running[PRUNED].node.chain
        while chain.kept.header <= last:
            self.do(f"send 0x{'22' * 20} 1 --again")
        self.level()


def links_of(election: str, kind: str) -> list[str]:
    """Return the links of an election's voters or trustees, from all files of its organiser, oldest first."""
    files = sorted(Path(f"{election}-links").glob(f"{kind}-*.csv"))
    return [row["link"] for file in files for row in csv.DictReader(file.read_text("utf-8-sig").splitlines())]


@contextmanager
def kinds_of_nodes(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> Iterator[KindsOfNodes]:
    """Yield the idle network, with all records below the first block of `PRUNED` and `PARTIAL`."""
    shorten(monkeypatch, keep_min=1, round_blocks=1, headers_below=2, snapshot_blocks=2)
    with closing(KindsOfNodes(shell)) as net:
        net.start(FULL, PRUNED)
        net.start(net.join("--full-history"))
        net.fill()
        net.outgrow()
        shorten(monkeypatch, snapshot_headers=4)
        net.do("db snapshot {data} chain.snapshot")
        net.start(net.join("--snapshot", "chain.snapshot"))
        net.level()
        yield net
