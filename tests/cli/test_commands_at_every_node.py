"""Test that every command gives a full node's answer at a node with less, or names what that node lacks."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from cli.kinds_of_nodes import ACTING, PARTIAL, PRUNED, PUBLIC, KindsOfNodes, kinds_of_nodes
from cli.shell import Outcome, Shell
from raclette.cli import commands

# These must print what they print at the full node.
READS = (
    "wallet history erin",
    "wallet history {payee}",
    "balance erin {payee}",
    "balance erin --verify",
    "inbox --from erin",
    "console <<< balance erin",
    "contract call {token} 'balanceOf(address)(uint256)' erin",
    "contract call {token} 'balanceOf(address)(uint256)' erin --verify",
    "contract trace {mint}",
    "election list",
    "election tally tea --verify",
    "election tally board",
    "election turnout board",
    "election verify board",
    "election export board --out board.bel",
    "file get {shared} --from erin --out copy.txt --force",
    "file verify note.txt",
    "file verify note.txt --verify",
    "file stamp note.txt --out proof.json",
    "ledger query whois erin",
    "ledger entries --verify",
    "chain block 1",
    "chain block {block}",
    "chain tx {payment}",
    "chain tx {forwarded}",
    "chain receipt {payment} --out rent.json",
    "chain committees",
    "chain leader",
    "chain votes",
    "permissions",
    "permissions --of erin",
    "send erin 50 --id rent",
    "db alloc {data} --full",
)
# These describe the node or change the chain, and must succeed.
ACTIONS = (
    "status",
    "status --all",
    "chain peers",
    "db stats",
    "db snapshot {data} {own}.snapshot",
    "validators",
    "validators --config {signer} --rpc {url}",
    "send erin 1 --message {own}",
    "wallet new {own}",
    "send {own} 5",
    "register {own} --from {own}",
    "contract deploy Token {own} OWN",
    "contract call {token} 'mint(address,uint256)' {own} 5 --send",
    "permissions grant {own} deploy",
    "permissions revoke {own} deploy",
    "ledger add {own}",
    "file share other.txt --for erin,{own}",
    "file stamp other.txt --from {own} --out {own}.json",
    "election add-voters tea -v {own}",
    "election vote tea green --from {own}",
    "election vote {voters[1]} Bo",
    "election replace {own} Cy",
    "election add-voters {own} -v Di",
    "election remove {own} Di",
    "election extend {own} --lasting 9days",
    "election close {own}",
    "election decrypt {own} --secret {own}.secret",
    "election open new-{own} 'Who?' -c Ann -c Bo --voters members.csv --lasting 1h --page https://x.org --trustee Tea",
    "election restart new-{own}",
    "election ceremony {trustees[1]} --secret new-{own}.secret",
    "election cancel new-{own}",
    "election open sealed-{own} 'Which?' -c green -c black -v {own} --lasting 1h --revealing 1h",
    "election vote sealed-{own} green --from {own}",
    *(
        f"validators {words} --config {{signer}} --rpc {{url}} --yes"
        for words in ("add {stranger}", "replace {leaver} {stranger}", "change --set pipeline=2", "remove {leaver}")
    ),
    "validators approve --config {signer} --rpc {url} --yes",
)
# These read the folder of a stopped node. They must succeed, and name the blocks that it lacks.
ON_FOLDERS = (
    "db check {data}",
    "db index {data} --again",
    "db backup {data} {own}.backup",
    "db restore {own}.backup {own}-restored --genesis cheese/genesis.json",
)
# These change the folder of a stopped node. They need no old block, and must succeed.
ON_RECORDS = ("db mark-lost {data} --yes",)
# The other commands, by the reason. A group stands for all its commands.
OMITTED = {
    "runs a chain of its own, or none": "demo, up, dev, new, sim, scenarios, sweep, protocols, lab, hunt, exam",
    "asks no node": "docs, help, ledger list, wallet import, wallet export, wallet list, wallet use, wallet pin",
    "the fixture makes and starts its nodes as these do": "join, node",
    "reads only the voting record and the current term": "db sign-again",
    "needs a currency, and reads as `wallet history` does": "treasury",
    "needs a currency, and reads only the state": ", ".join(one.name for one in commands.below(("treasury",)).values()),
    "needs a server's folder, and reads as `db backup` and `db restore` do": "node backup, node restore",
    "has no chain": "node tracker",
    "changes the machine's Caddy; `tests/operations` and `make server` run it": "node publish",
    "needs another protocol or ledger, and reads only the state": "chain mine, node enroll, ledger send",
    "needs a deadline to pass, and reads only the state": "election reveal",
    "needs a mail server, and reads only the state": "election mail",
    "finds its record as `file get` does": "file unshare",
    "reads as `validators approve` does": "validators withdraw, validators renew",
    "reads only the last final block": "validators reset",
}
# What a node's refusal or notice must say.
CAUSES = {
    PRUNED: r"pruned.* \d|\d( are|: the node has) pruned",
    PUBLIC: r"the group (admin|trace) is not in this node's rpc\.methods",
    PARTIAL: r"pruned.* \d|\d( are|: the node has) pruned",
}
# The only commands that the public node may refuse, as docs/operate/public-rpc.md lists them.
NOT_PUBLIC = re.compile(r"contract trace|contract call .*--verify|chain peers|db stats|validators \w")


def test_lists_cover_the_table_of_commands() -> None:
    run = {commands.find(line.split())[0] for line in (*READS, *ACTIONS, *ON_FOLDERS, *ON_RECORDS)}
    omitted = {tuple(name.split()) for names in OMITTED.values() for name in names.split(", ")}
    groups = {path for path in omitted if path in commands.ENTRIES and not commands.ENTRIES[path].function}
    runnable = {path for path, entry in commands.ENTRIES.items() if entry.function and path[:1] not in groups}
    assert run.isdisjoint(omitted)
    assert runnable == run | omitted - groups, "add each new command to one of the lists"


def described(line: str, index: int, outcome: Outcome) -> str:
    return f"node {index}, {line}: exit code {outcome.code}\n{outcome.out}{outcome.err}"


def unexplained(line: str, index: int, outcome: Outcome) -> Iterator[str]:
    """Yield a description of the outcome, unless it names the node's cause."""
    may_differ = index != PUBLIC or NOT_PUBLIC.match(line)
    if not (may_differ and re.search(CAUSES[index], outcome.out + outcome.err)):
        yield described(line, index, outcome)


def faults_of_read(net: KindsOfNodes, line: str) -> Iterator[str]:
    as_json = re.sub("( <<<|$)", r" --json\1", line, count=1)
    whole = net.type(as_json)
    assert whole.code == 0, (line, whole.err)
    for index in CAUSES:
        outcome = net.type(as_json, index)
        if (outcome.code, outcome.out) != (0, whole.out):
            yield from unexplained(as_json, index, outcome)
            yield from unexplained(line, index, net.type(line, index))


def faults_of_action(net: KindsOfNodes, line: str) -> Iterator[str]:
    for index in ACTING:
        if (outcome := net.type(line, index)).code:
            yield from unexplained(line, index, outcome)
        net.level()


def faults_on_folder(net: KindsOfNodes, line: str) -> Iterator[str]:
    for index in (PRUNED, PARTIAL):
        outcome = net.type(line, index)
        if outcome.code:
            yield described(line, index, outcome)
        else:
            yield from unexplained(line, index, outcome)


@pytest.mark.slow
def test_every_command_answers_in_full_or_names_the_cause(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with kinds_of_nodes(shell, monkeypatch) as net:
        faults = [fault for line in READS for fault in faults_of_read(net, line)]
        faults += [fault for line in ACTIONS for fault in faults_of_action(net, line)]
        for leaver, is_warned in (("{keeper}", True), ("{leaver}", False)):
            asked = net.type(f"validators remove {leaver} --config {{signer}} --rpc {{url}} --yes")
            assert ("is known to have block 1" in asked.out) == is_warned, asked
        net.stop(*net.running)
        faults += [fault for line in ON_FOLDERS for fault in faults_on_folder(net, line)]
        for line in ON_RECORDS:
            for index in (PRUNED, PARTIAL):
                net.do(line, index)
    assert not faults, "\n".join(faults)
