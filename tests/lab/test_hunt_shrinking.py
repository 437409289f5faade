"""Tests of shrinking failing schedules, and of writing and reading replay files."""

import json
import re
from pathlib import Path

import pytest
from findings import Finding, catches, drawn, run

from raclette.lab.hunt import HuntConfig, Replay, hunt, read_replay, run_schedule, tactic_of, write_finding
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Cut, KindLoss, LinkFaults, Submit
from raclette.lab.hunt.finding import DIAGRAM, REPLAY, TRANSCRIPT
from raclette.lab.hunt.shrink import Shrinker
from raclette.lab.hunt.tactic import Schedule
from raclette.lab.hunt.tactics import TACTICS
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.protocols import PROTOCOLS
from raclette.sim.harness.adapter import find_adapter

NOISE = (
    LinkFaults(0, 100, 5, 0, 1, 20),
    Cut(10, 50, (0, 1, 0, 1)),
    Crash(20, 30, 2),
    LinkFaults(200, 100, 20, 10, 1, 80),
    Crash(300, 50, 3),
    KindLoss(350, 20, ("commit", "prepare"), (1, 2)),
)


def forgetful() -> EngineSchedule:
    """Under P5 (a view change drops what was prepared): all commits are lost, and the view changes without them."""
    steps = (Submit(0, 0, (0, 1, 2, 3)), *NOISE, KindLoss(0, 900, ("commit", "checkpoint", "status"), (0, 1, 2, 3)))
    parameters = {"view_timeout_ms": 400, "view_timeout_cap_ms": 1_600, "checkpoint_interval": 4, "window": 12}
    return EngineSchedule("pbft", 7, 4, 1_000, parameters, steps=steps)


def fails_with(checker: str, mutant: str, schedule: Schedule) -> bool:
    return checker in run_schedule(TACTICS["engines"], schedule, mutant).checkers


@pytest.mark.slow
def test_a_known_failing_schedule_is_reduced_to_its_core() -> None:
    schedule = forgetful()
    assert fails_with("view-base", "P5", schedule)
    assert not fails_with("view-base", "", schedule)
    shrunk = Shrinker(lambda candidate: fails_with("view-base", "P5", candidate), lambda: True).shrink(schedule)
    assert shrunk.finished
    assert isinstance(shrunk.schedule, EngineSchedule)
    kinds = [type(step) for step in shrunk.schedule.steps]
    assert kinds.count(Submit) == 1
    assert KindLoss in kinds
    assert len(kinds) <= 3
    assert fails_with("view-base", "P5", shrunk.schedule)


@pytest.mark.slow
def test_shrinking_stops_when_its_time_is_over_with_the_best_so_far() -> None:
    left = iter(range(5))
    shrunk = Shrinker(
        lambda candidate: fails_with("view-base", "P5", candidate), lambda: next(left, None) is not None
    ).shrink(forgetful())
    assert not shrunk.finished
    assert shrunk.tries == 5
    assert len(shrunk.schedule.parts) < len(forgetful().parts)


def test_a_schedule_from_which_a_node_was_taken_can_be_read_again() -> None:
    """The removed place also disappears from all submissions, cuts and message losses."""
    steps = (Submit(0, 0, (0, 1, 2, 3, 4)), Cut(10, 50, (0, 1, 0, 1, 1)), KindLoss(0, 9, ("commit",), (3, 4)))
    smaller = [one for one in EngineSchedule("pbft", 7, 5, 100, steps=steps).simpler() if one.nodes == 4]
    assert [len(one.steps) for one in smaller] == [3]
    assert EngineSchedule.from_json("pbft", smaller[0].to_json(), "schedule") == smaller[0]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "nakamoto"])
def test_every_schedule_survives_being_written_down(protocol: str) -> None:
    for seed in range(40):
        tactic = tactic_of(protocol, seed)
        schedule = tactic.draw(protocol, seed)
        text = json.dumps(schedule.to_json())
        assert tactic.read(protocol, json.loads(text), "here") == schedule
        assert schedule.describe()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["nodes", "engines", "twins", "phases"])
def test_a_finding_leaves_a_replay_a_transcript_and_a_diagram(name: str, tmp_path: Path, finding: Finding) -> None:
    mutant = "P1"
    seeds = [seed for seed in range(40) if tactic_of("pbft", seed).name == name]
    found = finding(catches(mutant), drawn("pbft", seeds, [name]))
    first = run(found, mutant)
    assert first.failed
    write_finding(tmp_path / "a", Replay(found.tactic, found.schedule, mutant, first.checkers), ["seed"])
    replay = read_replay(tmp_path / "a" / REPLAY, "pbft")
    again = run_schedule(replay.tactic, replay.schedule, replay.mutant)
    assert again == first
    assert replay.checkers == first.checkers
    text = (tmp_path / "a" / TRANSCRIPT).read_text()
    assert first.breaches[0].detail in text
    assert "receive" in text
    assert (tmp_path / "a" / DIAGRAM).read_text().startswith("<svg")


@pytest.mark.slow
def test_a_hunt_shrinks_and_writes_what_it_finds(tmp_path: Path) -> None:
    config = HuntConfig("pbft", seeds=4, first=1, mutant="P1", jobs=1, out=tmp_path / "out", shrink_seconds=2)
    report = hunt(config)
    assert report.caught
    (finding, *_) = report.findings
    assert Path(finding.folder) == tmp_path / "out"
    assert finding.tries > 0
    assert finding.shrunk
    drawn = tactic_of("pbft", finding.seed).draw("pbft", finding.seed)
    small = read_replay(tmp_path / "out" / REPLAY, "pbft")
    assert len(small.schedule.parts) < len(drawn.parts)
    assert finding.breach.checker in run_schedule(small.tactic, small.schedule, small.mutant).checkers


@pytest.mark.parametrize(
    ("change", "names"),
    [
        ({"format": 9}, "format"),
        ({"protocol": "nakamoto"}, "protocol"),
        ({"tactic": "luck"}, "nodes, .*engines, .*twins, phases"),
        ({"schedule": []}, "JSON object"),
        ({"schedule": {"protocol": "pbft"}}, "missing"),
        ({"schedule": {"protocol": "pbft", "seed": 1, "nodes": 4, "duration": 5, "wind": 3}}, "schedule.wind"),
        ({"schedule": {"protocol": "pbft", "seed": 1, "nodes": 0, "duration": 5}}, "nodes"),
        ({"schedule": {"protocol": "pbft", "seed": "x", "nodes": 4, "duration": 5}}, "schedule.seed"),
        ({"steps": [{"kind": "meteor"}]}, "steps.0.kind"),
        ({"steps": [{"kind": "crash", "at": 1, "lasting": 1, "place": 77}]}, "use numbers from 0 to 3"),
        ({"steps": [{"kind": "cut", "at": 1, "lasting": 1, "groups": [0]}]}, "groups"),
        ({"parameters": {"view_timeout": 130}}, "parameters.view_timeout_ms: missing"),
        ({"parameters": {"view_timeout_ms": 130, "windw": 3}}, 'parameters.windw: unknown; did you mean "window"'),
        ({"parameters": {"view_timeout_ms": "soon"}}, "view_timeout_ms"),
        (
            {"tactic": "nodes", "schedule": {"protocol": "pbft", "seed": 1, "nodes": 4, "parameters": {"w": 3}}},
            "w: unkn",
        ),
        ({"steps": [{"kind": "hush", "at": 1, "lasting": 1, "kinds": ["comit"], "deaf": [0]}]}, '"commit"'),
        ({"steps": [{"kind": "lie", "at": 1, "lasting": 1, "place": 0, "lie": "x", "fooled": [1]}]}, "0.lie: 'x' is"),
    ],
)
def test_invalid_replay_file_is_refused_with_the_key(change: dict[str, object], names: str, tmp_path: Path) -> None:
    schedule: dict[str, object] = {"protocol": "pbft", "seed": 1, "nodes": 4, "duration": 5}
    if "steps" in change:
        schedule |= {"steps": change.pop("steps"), "parameters": {"view_timeout_ms": 130}}
    if "parameters" in change:
        schedule["parameters"] = change.pop("parameters")
    values = {"format": 1, "protocol": "pbft", "tactic": "engines", "schedule": schedule} | change
    path = tmp_path / "replay.json"
    path.write_text(json.dumps(values))
    with pytest.raises(ConfigError, match=names):
        read_replay(path, "pbft")


@pytest.mark.slow
@pytest.mark.parametrize("protocol", list(PROTOCOLS))
def test_replay_without_parameters_uses_defaults_or_names_the_key(protocol: str, tmp_path: Path) -> None:
    """The file starts without parameters, and gets each one that an error asks for."""
    path, drawn = tmp_path / "replay.json", find_adapter(protocol).draw_parameters(Random(1))
    for tactic in ("engines", "explored"):
        given: dict[str, object] = {}
        schedule = {"seed": 1, "nodes": 4, "parameters": given} | ({"duration": 300} if tactic == "engines" else {})
        while True:
            path.write_text(json.dumps({"format": 1, "protocol": protocol, "tactic": tactic, "schedule": schedule}))
            try:
                replay = read_replay(path, protocol)
                break
            except ConfigError as error:
                (key,) = set(re.findall(r"\w+", str(error))) & (set(drawn) - set(given))
                given[key] = drawn[key]
        assert run_schedule(replay.tactic, replay.schedule, "").breaches == ()
        assert replay.to_json()["schedule"]["parameters"] == given


@pytest.mark.slow
def test_heading_of_a_transcript_names_the_breach_of_the_shrunk_run(tmp_path: Path) -> None:
    config = HuntConfig("pbft", seeds=4, first=1, mutant="P1", jobs=1, out=tmp_path, shrink_seconds=10)
    finding = hunt(config).findings[0]
    replay = read_replay(Path(finding.folder) / REPLAY, "pbft")
    shown = [str(breach) for breach in run_schedule(replay.tactic, replay.schedule, replay.mutant).breaches]
    assert str(finding.breach) not in shown, "choose a seed whose breach changes when it is shrunk"
    heading = (Path(finding.folder) / TRANSCRIPT).read_text().splitlines()[0]
    assert heading.partition(f"seed {finding.seed}: ")[2] in shown


@pytest.mark.parametrize("fifth_instance", [{"observers": 1}, {"liars": (0,), "twins": (0,)}])
def test_shrinker_keeps_an_instance_that_a_remaining_step_names(fifth_instance) -> None:
    """Otherwise the replay file of the finding could not be read."""
    schedule = EngineSchedule("pbft", 7, 4, 100, steps=(Crash(20, 30, 4),), **fifth_instance)
    shrunk = Shrinker(lambda candidate: bool(candidate.steps), lambda: True).shrink(schedule).schedule
    assert EngineSchedule.from_json("pbft", shrunk.to_json(), "schedule") == shrunk
