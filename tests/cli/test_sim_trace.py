"""Tests of `raclette sim --trace`. They judge a run by its trace alone."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from cli.shell import Shell
from raclette.protocols import MINING_RULES, PROTOCOLS, find_protocol
from raclette.sim.trace import Line

pytestmark = pytest.mark.slow

Lines = list[dict[str, Any]]
PAGE = Path(__file__).parents[2] / "docs/reference/traces.md"
SHORT = ("--seconds", "2", "--transactions", "4")
# The kinds of each protocol's proposals and votes in a run without faults.
ROLES = {
    "pbft": ({"pre-prepare"}, {"prepare", "commit"}),
    "simplex": ({"proposal"}, {"vote", "finalize"}),
    "hotstuff": ({"proposal", "again"}, {"vote"}),
    "mysticeti": ({"vertex"}, {"seal"}),
    "ballot": ({"candidate"}, {"vote"}),
    "senate": ({"candidate", "proposal"}, {"prepare", "commit"}),
    "hybrid": ({"pre-prepare"}, {"prepare", "commit"}),
    "agora": ({"proposal"}, {"vote", "confirm"}),
    **{name: ({"block"}, set()) for name in ("nakamoto", *MINING_RULES)},
}


def trace(shell: Shell, file: Path, *words: str) -> Lines:
    """Return the trace of a run, after checking its form and that the run has the same digest without it."""
    traced = shell("sim", *words, "--trace", str(file), "--json").json
    lines = [json.loads(line) for line in file.read_text().splitlines()]
    assert {tuple(line) for line in lines} == {Line._fields}
    assert [line["time"] for line in lines] == sorted(line["time"] for line in lines)
    assert (lines[0]["detail"]["version"], lines[-1]["kind"]) == (1, "end")
    assert lines[-1]["detail"]["digest"] == traced["digest"] == shell("sim", *words, "--json").json["digest"]
    return lines


def events(lines: Lines, *kinds: str) -> Lines:
    return [line for line in lines if line["kind"] in kinds and line["direction"] is None]


def heads(lines: Lines) -> dict[int, str]:
    """Rebuild each honest node's chain, checking every link; return its last block."""
    chains: dict[int, list[str]] = {}
    for line in events(lines, "head", "revert"):
        if line["node"] not in lines[0]["detail"]["liars"]:
            chain = chains.setdefault(line["node"], [lines[0]["block"]])
            if line["kind"] == "revert":
                assert chain.pop() == line["block"]
            else:
                assert (line["height"], line["detail"]["parent"]) == (len(chain), chain[-1])
                chain.append(line["block"])
    return {node: chain[-1] for node, chain in chains.items()}


def agrees(lines: Lines) -> bool:
    final = {
        (line["height"], line["block"])
        for line in events(lines, "final")
        if line["node"] not in lines[0]["detail"]["liars"]
    }
    assert final
    return len(final) == len(dict(final))


@pytest.mark.parametrize("protocol", dict.fromkeys([*PROTOCOLS, *MINING_RULES, "agora"]))
def test_trace_has_proposals_votes_and_agreement_of_every_protocol(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, protocol: str
) -> None:
    monkeypatch.chdir(tmp_path)
    if protocol == "agora":
        assert shell("new", "protocol", protocol).code == 0
    lines = trace(shell, tmp_path / "run.jsonl", "--protocol", protocol, *SHORT)
    for role, kinds in zip(("proposal", "vote"), ROLES[protocol], strict=True):
        assert {line["kind"] for line in lines if line["role"] == role} == kinds
        for line in (line for line in lines if line["kind"] in kinds):
            assert line["height"] >= 1
            assert re.fullmatch("0x[0-9a-f]{64}", line["block"])
            assert (line["view"] is None) == (line["kind"] in ("block", "candidate"))
            assert role == "proposal" or line["author"] is not None
    sent = {(m["node"], m["peer"], m["time"], m["kind"], m["block"]) for m in lines if m["direction"] == "send"}
    received = [m for m in lines if m["direction"] == "receive"]
    assert received
    assert all((m["peer"], m["node"], m["detail"]["sent"], m["kind"], m["block"]) in sent for m in received)
    last = heads(lines)
    assert (len(last), len(set(last.values()))) == (4, 1)
    if not find_protocol(protocol).seals or protocol == "hybrid":
        assert agrees(lines)
        voted = {(line["height"], line["block"]) for line in lines if line["role"] == "vote"}
        assert {(line["height"], line["block"]) for line in events(lines, "final")} <= voted


def test_trace_shows_a_fork(shell: Shell, tmp_path: Path) -> None:
    assert not agrees(trace(shell, tmp_path / "run.jsonl", "pbft-fork", "--seed", "1"))


def test_trace_shows_crash_and_view_change_and_repeats(shell: Shell, tmp_path: Path) -> None:
    lines = trace(shell, tmp_path / "run.jsonl", "pbft-crash", "--seed", "1")
    (crash, *_), start = events(lines, "crash"), events(lines, "fault-start")[0]
    assert (start["time"], start["detail"]["kind"]) == (crash["time"], "crash")
    changed = next(line for line in events(lines, "view") if line["view"] == 1)
    announced = next(line for line in lines if line["kind"] == "view-change")
    assert crash["time"] < changed["time"] <= announced["time"]
    assert announced["view"] == 1
    shell("sim", "pbft-crash", "--seed", "1", "--trace", str(tmp_path / "again"), "--log", str(tmp_path / "log"))
    assert (tmp_path / "again").read_bytes() == (tmp_path / "run.jsonl").read_bytes()
    assert " crash " in (tmp_path / "log").read_text()


def test_trace_follows_validator_changes(shell: Shell, tmp_path: Path) -> None:
    lines = trace(shell, tmp_path / "run.jsonl", "replace-founders", "--seed", "1")
    votes = [line for line in lines if line["kind"] in ("prepare", "commit")]
    assert all(None not in (vote["view"], vote["height"], vote["block"]) for vote in votes)
    terms = {line["detail"]["term"] for line in events(lines, "term-started")}
    assert terms
    assert {vote["term"] for vote in votes} == {line["term"] for line in events(lines, "view")} == {0, *terms}
    assert agrees(lines)


def test_trace_of_miners_without_whole_nodes(shell: Shell, tmp_path: Path) -> None:
    race = trace(shell, tmp_path / "race", "selfish-race", "--seed", "1", "--set", "attacker.blocks=200")
    assert len(events(race, "found")) == 200
    assert events(race, "revert")
    assert set(heads(race)) == {1, 2}
    small = ("--set", "nodes=12", "--set", "stop.blocks=5", "--set", "stop.warm_up=0s", "--kernel", "reference")
    relay = trace(shell, tmp_path / "relay", "nakamoto-internet", "--seed", "1", *small)
    assert len(events(relay, "arrived")) == 11 * len(events(relay, "found")) > 0


def test_trace_refusals_leave_the_file_intact(shell: Shell, tmp_path: Path) -> None:
    file = tmp_path / "run.jsonl"
    file.write_text("earlier")
    to = ("--trace", str(file))
    assert "choose one with --seed" in shell.refusal(2, "sim", "selfish-race", *to)
    assert "--set fidelity=full" in shell.refusal(2, "sim", "pbft-hundred", "--seed", "1", *to)
    assert "choose a different file" in shell.refusal(2, "sim", *to, "--log", str(file))
    assert "No such file" in shell.refusal(2, "sim", "--trace", str(tmp_path / "absent" / "run"))
    assert file.read_text() == "earlier"


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs /dev/full")
@pytest.mark.parametrize("words", [SHORT, ("pbft-crash", "--seed", "1"), ("selfish-race", "--seed", "1")])
def test_trace_on_a_full_disk_stops_the_run(shell: Shell, words: tuple[str, ...]) -> None:
    assert "No space left on device; the trace is incomplete" in shell.refusal(2, "sim", *words, "--trace", "/dev/full")


def test_trace_page_names_every_key_and_its_program_runs(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    text = PAGE.read_text()
    assert tuple(re.findall(r"^\| `(\w+)`", text.split("## Keys")[1].split("##")[0], re.MULTILINE)) == Line._fields
    monkeypatch.chdir(tmp_path)
    shell("sim", *SHORT, "--trace", "run.jsonl")
    names: dict[str, Any] = {}
    exec(text.split("```python")[1].split("```")[0], names)
    assert names["final"]
