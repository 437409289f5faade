"""Test that every command names the lag of a node that lacks the present, and that none signs there.

`test_commands_at_every_node.py` puts the same questions to nodes that lack the past.
"""

import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from short_windows import shorten
from waiting import eventually

from cli.kinds_of_nodes import FULL, PRUNED, KindsOfNodes, links_of
from cli.shell import Outcome
from cli.test_commands_at_every_node import ACTIONS, READS, described
from raclette.cli import commands
from raclette.cli.output import REFUSED
from raclette.node.sync import Sync
from raclette.protocols.terms.renewals import Code
from raclette.wallet import horizons

LATE = 3
SIGNER = "--config {signer} --rpc {url} --yes"
# Those of the shared lines that ask no node, and those that ask one without signing.
OFFLINE = ("db alloc", "db snapshot", "wallet new")
DESCRIBING = ("status", "chain peers", "db stats", "validators")
SIGNING_READS = ("send", "file stamp")
# These need the effect of an earlier line.
CONTINUING = ("election remove", "election restart", "election ceremony")


def is_describing(line: str) -> bool:
    return line.startswith(DESCRIBING) and not re.match(r"validators \w", line)


# These must warn. They need not succeed, since the chain has no treasury and no miner.
ASKING = (
    *(line for line in READS if not line.startswith((*OFFLINE, *SIGNING_READS))),
    *filter(is_describing, ACTIONS),
    "inbox --from owner",
    "file verify other.txt",
    "file unshare {shared}",
    "election tally later",
    "chain mine",
    "treasury",
    "treasury members",
    "treasury books",
    "treasury invitations",
)
# These must wait, and then refuse, before they decide anything from the node's state.
SIGNING = (
    *(line for line in READS if line.startswith(SIGNING_READS)),
    *(line for line in ACTIONS if not (line.startswith((*OFFLINE, *CONTINUING)) or is_describing(line))),
    "election remove {own} Cy",
    "election restart {own}",
    "send latecomer 1",
    "election reveal later",
    "election ceremony {trustee} --secret again.secret",
    "ledger send write hello",
    "node enroll {data}/node.key",
    "treasury issue 5",
    "treasury withdraw 5",
    "treasury invite 1 --page https://x.org",
    "treasury uninvite --all",
    f"treasury join https://x.org/#/join/{'ab' * 32} finn --rpc {{url}}",
    "treasury recover erin {payee}",
    "treasury refuse",
    "treasury cancel erin",
    "treasury claim",
    f"validators renew {{code}} {SIGNER}",
    f"validators withdraw {SIGNER}",
)
# Each exported file must carry the note.
EXPORTS = (
    "wallet history erin --csv out.csv",
    "election tally tea --csv out.csv",
    "election tally board --csv out.csv",
    "election turnout board --csv out.csv",
)
# The other commands, by the reason. A group stands for all its commands.
OMITTED = {
    "runs a chain of its own, or none": "demo, up, dev, new, sim, scenarios, sweep, protocols, lab, hunt, exam",
    "asks no node": "docs, help, ledger list, wallet new, wallet export, wallet list, wallet use, wallet pin",
    "asks a node only with --rpc, as `balance` does": "wallet import",
    "runs a node, which fetches the chain": "join, node, node tracker, node publish, node restore",
    "reads a folder": "node backup, validators reset, "
    + ", ".join(one.name for one in commands.below(("db",)).values() if one.name != "db stats"),
    "needs a mail server, and reads as `election turnout` does": "election mail",
}
# Users choose the keys of these answers, so they carry the horizon only if they are known to be old.
MAPS = re.compile(r"(console <<< )?balance (?!.*--verify)|ledger query")
BEHIND = r"This node is behind, at block \d+ of \d+"
NOTES = {
    "syncing": BEHIND + r"\.",
    "stuck": BEHIND + r" \(its peers have pruned block \d+\)",
    "restarted": r"This node may be behind \((no peer has reported|its health state is isolated)",
}


def test_lists_cover_the_table_of_commands() -> None:
    run = {commands.find(line.split())[0] for line in (*ASKING, *SIGNING)}
    omitted = {tuple(name.split()) for names in OMITTED.values() for name in names.split(", ")}
    groups = {path for path in omitted if path in commands.ENTRIES and not commands.ENTRIES[path].function}
    runnable = {path for path, entry in commands.ENTRIES.items() if entry.function and path[:1] not in groups}
    assert run.isdisjoint(omitted)
    assert runnable == run | omitted - groups, "add each new command to one of the lists"


def lag(net: KindsOfNodes, kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Fill the chain, and leave the node `LATE` without the last blocks."""
    net.start(FULL, PRUNED)
    net.join("--full-history")
    net.start(net.join("--full-history"))
    net.fill()
    net.level()
    net.stop(LATE)
    net.values |= {"trustee": links_of("board", "trustees")[0], "code": Code.of("r" + "00" * 16, bytes(32)).text}
    net.do("wallet new {own}", LATE)
    net.do("wallet new latecomer")
    net.do("send latecomer 5")
    net.do("register latecomer --from latecomer")
    net.do("send owner 1 --message late --from erin")
    net.do("file stamp other.txt --out later.json")
    net.do("election open later 'Which?' -c green -c black -v owner")
    if kind == "stuck":
        net.outgrow()
    if kind == "syncing":
        monkeypatch.setattr(Sync, "headers", lambda sync, now, peer, answer: ())  # as on a line that never ends
    else:
        net.stop(FULL, *([PRUNED] if kind == "restarted" else []))
    net.start(LATE)
    eventually(lambda: re.search(NOTES[kind], net.running[LATE].host.watch.horizon().note), f"a node that is {kind}")


def carries_horizon(line: str, kind: str, outcome: Outcome) -> bool:
    """Return whether the answer, or each object in its list, has the horizon. Other values have no place for it."""
    if MAPS.match(line) and kind == "restarted":
        return "horizon" not in outcome.out
    found = outcome.json
    objects = [one for one in (found if isinstance(found, list) else [found]) if isinstance(one, dict)]
    return all(re.search(NOTES[kind], one.get("horizon", {}).get("note") or "") for one in objects)


def faults_of_question(net: KindsOfNodes, line: str, kind: str) -> Iterator[str]:
    as_json = re.sub("( <<<|$)", r" --json\1", line, count=1)
    outcome = net.type(as_json, LATE)
    is_silent = outcome.out and not carries_horizon(line, kind, outcome)
    if is_silent or not re.search(f"warning: {NOTES[kind]}", outcome.err):
        yield described(as_json, LATE, outcome)


def faults_of_export(net: KindsOfNodes, line: str, kind: str) -> Iterator[str]:
    outcome = net.type(line, LATE)
    if outcome.code or len(re.findall(NOTES[kind], Path("out.csv").read_text("utf-8-sig"))) != 1:
        yield described(line, LATE, outcome)


def faults_of_signing(net: KindsOfNodes, line: str, kind: str) -> Iterator[str]:
    outcome = net.type(line, LATE)
    if outcome.code != REFUSED or not re.search(f"error: .*{NOTES[kind]}", outcome.err):
        yield described(line, LATE, outcome)


@pytest.mark.slow
@pytest.mark.parametrize("kind", NOTES)
def test_every_command_names_the_lag_and_none_signs(kind, shell, tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    shorten(monkeypatch, keep_min=1, round_blocks=1, headers_below=2)
    with closing(KindsOfNodes(shell)) as net:
        lag(net, kind, monkeypatch)
        monkeypatch.setattr(horizons, "CATCH_UP_S", 0)
        faults = [fault for line in ASKING for fault in faults_of_question(net, line, kind)]
        faults += [fault for line in EXPORTS for fault in faults_of_export(net, line, kind)]
        if kind != "restarted":
            faults += [fault for line in SIGNING for fault in faults_of_signing(net, line, kind)]
        node = net.running[LATE].node
        assert not faults, "\n".join(faults)
        assert (len(node.mempool), list(node.view.proposals())) == (0, [])
