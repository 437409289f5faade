"""Each sentence and mark of a finding's screen is checked against the run's own texts, which are recorded apart."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from raclette.explorer.film.inspection import inspector_data
from raclette.lab.hunt import HuntConfig, hunt, read_replay, run_schedule, tactic_of
from raclette.lab.hunt.finding import explain_outcome
from raclette.sim.inspection.inspector import Inspector
from raclette.sim.inspection.reading import Reading

pytestmark = pytest.mark.slow
ROOT = Path(__file__).parents[2]


def planted_bugs():
    for path in sorted((ROOT / "tests/replays/test_mutants_caught").glob("*.json")):
        values = json.loads(path.read_text())
        is_quick = values["protocol"] in ("pbft", "simplex") and values["tactic"] in ("engines", "rivals")
        marks = () if is_quick else pytest.mark.long
        yield pytest.param(path, values["protocol"], id=path.stem.rpartition("bug-")[2], marks=marks)


def check_screen(replay):
    inspector = Inspector()
    outcome = run_schedule(replay.tactic, replay.schedule, replay.mutant, inspector, without=replay.without)
    run = Reading(inspector, replay.schedule.lies, outcome.letters)
    if (explanation := explain_outcome(outcome, run)) is None:
        assert not (outcome.failed and run.steps)
        return None
    screen = inspector_data(run, explanation)["screen"]
    assert len(set(run.letters.values())) == len(run.letters)
    assert [event.step for event in explanation.events] == sorted(event.step for event in explanation.events)
    for number, cause in enumerate(run.causes):
        if cause is not None:
            check_cause(run.steps[cause], run.steps[number])
            assert cause < number
    for event in explanation.events:
        check_sentence(run, event)
    for card in screen["cards"]:
        for place, step in card.get("final", ()):
            assert run.steps[step].node == place
            assert any(effect.startswith(f"finalises block {card['block']}") for effect in run.steps[step].effects)
        for row in card["rows"]:
            check_seats(run, card, row)
    red = {
        (row["kind"], row["round"], row["block"], at)
        for card in screen["cards"]
        for row in card["rows"]
        for at in row["red"]
    }
    marked = {(*mark.topic, place) for mark in explanation.conflict for place in mark.places}
    assert red == {each for each in marked if each[2] != run.genesis or not each[2]}
    check_conclusion(run, explanation)
    return explanation


def done(step):
    return "\n".join([step.event, *(each for each in step.effects if " before it " not in each)])


def check_cause(cause, step):
    if step.received is None:
        assert f"sets the timer {step.timer!r}" in done(cause)
        assert cause.node == step.node
    else:
        assert step.received in cause.sent.values()
        assert "sends " in done(cause)


def check_sentence(run, event):
    step, (name, verb) = run.steps[event.step], event.text.rstrip(".").replace(":", "").split()[:2]
    if verb == "finalises":
        assert name == run.names([step.node])
        assert "finalises block " in done(step)
    elif verb == "restarts":
        assert (name, step.event) == (run.names([step.node]), "starts")
        assert any(each.event.startswith("stops") for each in run.steps[: event.step] if each.node == step.node)
    elif verb == "proposes":
        block, parent = re.search(r"proposes (\w+) on (\w+)", event.text).groups()
        header = run.facts.headers[block]
        assert block in done(step)
        assert header.number == 1 if parent == "genesis" else header.parent_hash.hex().startswith(parent)
    if "sends nothing" in event.text:
        assert "sends " not in "\n".join(done(step).splitlines()[1:])
    for mark in event.marks:
        assert f"{run.names(mark.places)}" in event.text
        assert all(run.signers[mark.topic][place] <= event.step for place in mark.places)


def check_seats(run, card, row):
    assert set(row["red"]) | set(row["named"]) <= dict(row["seats"]).keys()
    for place, number in row["seats"]:
        step = run.steps[number]
        messages = [*filter(None, [step.received]), *step.sent.values()]
        claims = [said.own for said in messages] + [
            one for each in (*messages, *step.decided.values()) for one in each.carries
        ]
        topics = {
            run.facts.topics.get(each.digest) for each in claims if each and each.author == run.inspector.ids[place]
        }
        assert (row["kind"], row["round"], card["block"]) in topics


def check_conclusion(run, explanation):
    places = [mark.places for mark in explanation.conflict]
    if explanation.title == "Stall":
        assert not places
    elif explanation.title == "Fork":
        one, other = (run.facts.headers[block] for block in explanation.blocks)
        assert one != other
        assert explanation.headline.endswith(f"height {one.number}.")
        assert one.number == other.number
        assert ("share no replica" in explanation.conclusion) == bool(places and not places[0] & places[1])
    elif explanation.conclusion:
        assert len(set(places)) == 1 < len(places)


@pytest.mark.parametrize(("path", "protocol"), list(planted_bugs()))
def test_screen_of_a_planted_bug_says_only_what_the_record_shows(path, protocol):
    check_screen(read_replay(path, protocol))


def test_readme_example_is_a_fork_told_in_few_lines(tmp_path):
    command = re.search(r"^\$ raclette (hunt pbft --mutant .*)", (ROOT / "README.md").read_text("utf-8"), re.MULTILINE)[
        1
    ]
    words = [sys.executable, "-m", "raclette", *command.split()]
    lines = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=True).stdout.splitlines()
    assert len(lines) <= 15
    assert "Fork: r2 finalised A and r3 finalised B, both at height 1." in lines
    assert "The quorums {r2, r3} and {r0, r1} share no replica." in lines
    assert len(check_screen(read_replay(tmp_path / "fork/replay.json", "pbft")).events) == 5


def test_hunt_shrinks_a_finding_of_bare_engines_before_one_of_whole_nodes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("silent.py").write_text(
        "from raclette.protocols.kit.example import *\n\n"
        "class Silent(Example):\n    name = 'silent'\n\n    def accepts(self, proposal):\n        return False\n\n"
        "make_engine = Silent\n"
    )
    tactics = ("engines", "nodes")
    names = [tactic_of("silent", seed, tactics).name for seed in range(40)]
    first = next(seed for seed in range(39) if names[seed : seed + 2] == ["nodes", "engines"])
    report = hunt(HuntConfig("silent", first=first, seeds=2, jobs=1, tactics=tactics, shrink_seconds=0.5))
    assert report.findings[0].tactic == "nodes"
    (shrunk,) = (finding for finding in report.findings if finding.folder and finding.breach.checker == "liveness")
    assert shrunk.tactic == "engines"
    assert shrunk.explanation[0].startswith("Stall: ")
    assert any("sends nothing" in line for line in shrunk.explanation)
