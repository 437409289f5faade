"""Tests of hunt and explore on protocols whose rounds follow the clock: no false alarms, planted bugs are found."""

from collections.abc import Callable
from dataclasses import replace
from types import ModuleType

import pytest
from findings import Finding, drawn, run
from lab import metronome
from lab.metronome import Metronome, Vote

from raclette.engine.effects import Adopt, Finalize
from raclette.lab.explore import ExploreConfig, explore
from raclette.lab.hunt import Replay, run_seed
from raclette.lab.hunt.boundary_values import committees
from raclette.lab.hunt.boundary_values.case import Case
from raclette.lab.hunt.engines.run_schedule import play
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steady import conditions_of
from raclette.lab.hunt.engines.steps import Crash, Submit
from raclette.lab.hunt.tactics import TACTICS
from raclette.protocols import PROTOCOLS, Protocol
from raclette.protocols.kit import Replica, example
from raclette.sim.harness.slots import Slots, slots_of

Install = Callable[[type], str]
ALL = (0, 1, 2, 3)


class Quiet(Metronome):
    """Correct: short slots, and no block while no transaction waits."""

    slot_ms = 100
    owes = Replica.owes


class Restless(Quiet):
    """Livelock: after a restart it proposes empty blocks for ever."""

    def __init__(self, setup):
        super().__init__(setup)
        self.restarted = bool(setup.records)

    def owes(self, tip):
        return self.restarted or super().owes(tip)


class Stuck(Metronome):
    """Liveness bug: it never votes again after it has missed a slot."""

    def accepts(self, proposal):
        voted = self.said(Vote)
        return (voted is None or voted.round + 1 >= proposal.round) and super().accepts(proposal)


class Hasty(Metronome):
    """Safety bug: its own vote makes a block final."""

    def on_vote(self, vote):
        if vote.sender == self.node_id:
            self.finalize(vote.block_hash, None)

    def _settle_one(self, step, shown):
        self.emit(Adopt(step.hash), Finalize(step.hash, b""))


@pytest.fixture
def install(monkeypatch: pytest.MonkeyPatch) -> Install:
    def install(engine: type) -> str:
        name = engine.__name__.lower()
        module = ModuleType(name)
        vars(module).update(Parameters=metronome.Parameters, make_engine=engine, __file__=metronome.__file__)
        monkeypatch.setitem(PROTOCOLS, name, _KNOWN.setdefault(name, Protocol(name, own=module)))
        return name

    return install


# One entry for each engine, so that its timing is measured once.
_KNOWN: dict[str, Protocol] = {}


def schedule(protocol: str, *steps) -> EngineSchedule:
    return EngineSchedule(protocol=protocol, seed=1, nodes=4, duration=6_000, steps=(Submit(1, 0, ALL), *steps))


@pytest.mark.slow
def test_slots_are_measured_for_clocked_protocols_only(install: Install, monkeypatch: pytest.MonkeyPatch) -> None:
    assert slots_of(install(Metronome)) == Slots(1_000, 1_000, signs_idle=True, finalizes_idle=True)
    assert slots_of(install(Quiet)) == Slots(100, 100, signs_idle=False, finalizes_idle=False)
    monkeypatch.setitem(PROTOCOLS, "example", Protocol("example", own=example))
    assert slots_of("example") is None
    assert slots_of("hotstuff") is None


@pytest.mark.slow
@pytest.mark.parametrize("engine", [Metronome, Quiet])
def test_hunt_accepts_idle_slots_with_and_without_empty_blocks(install: Install, engine: type) -> None:
    outcome = play(schedule(install(engine), Crash(500, 500, 1)), "engines")
    assert (outcome.breaches, bool(outcome.happened["blocks"])) == ((), True)


@pytest.mark.slow
def test_hunt_finds_livelock_of_clocked_protocol(install: Install) -> None:
    restarts = [Crash(500 + 300 * place, 100, place) for place in ALL]
    assert play(schedule(install(Restless), *restarts), "engines").checkers == ("livelock",)


@pytest.mark.slow
def test_hunt_finds_liveness_bug_of_clocked_protocol(install: Install) -> None:
    assert play(schedule(install(Stuck), Crash(1_500, 3_000, 1), Crash(1_500, 3_000, 2)), "engines").checkers == (
        "liveness",
    )


@pytest.mark.slow
def test_hunt_finds_safety_bug_of_clocked_protocol(install: Install, finding: Finding) -> None:
    def check(replay: Replay) -> None:
        assert run(replay).checkers == ("agreement",)
        assert play(replace(replay.schedule, protocol=install(Metronome)), "engines").breaches == ()

    finding(check, drawn(install(Hasty), range(10), ["engines"]))


def test_steady_delays_fit_into_a_slot(install: Install) -> None:
    name = install(Quiet)
    hops = {conditions_of(TACTICS["steady"].draw(name, seed)).hop_ms for seed in range(30)}
    assert max(hops) == 100 // 6


def test_nodes_have_fast_network_and_small_skews_with_short_slots(install: Install) -> None:
    configs = [TACTICS["nodes"].draw(install(Quiet), seed).config for seed in range(60)]
    assert {config.network for config in configs} == {"lan"}
    skews = [abs(fault.skew) for config in configs for fault in config.faults if fault.kind == "skew-clock"]
    assert max(skews) == 6 * 10**9


def test_borders_require_decisions_only_within_tolerated_faults(install: Install) -> None:
    class Unanimous(Metronome):
        """It votes only after proposals in four slots in a row."""

        def accepts(self, proposal):
            turns = range(proposal.round - 3, proposal.round + 1)
            return all(self.seen.get(turn) for turn in turns) and super().accepts(proposal)

        def on_proposal(self, proposal):
            self.seen = {**self.seen, proposal.round: True}

        seen: dict = {}  # noqa: RUF012  # replaced, never changed

    # Three replicas tolerate no fault, though two are a quorum.
    committees._check_progress(Case(install(Unanimous), 1, 3), {}, [1, 1, 1], 1_000)
    with pytest.raises(AssertionError, match=r"do \(0, 1, 2\) of seats .* decide"):
        committees._check_progress(Case(install(Unanimous), 1, 4), {}, [1] * 4, 1_000)


@pytest.mark.parametrize("engine", [Metronome, Quiet])
def test_explore_runs_the_clock_in_the_calm_schedule(install: Install, engine: type) -> None:
    report = explore(ExploreConfig(install(engine), seconds=1e-9))
    assert (len(report.states), report.caught) == (1, False)


@pytest.mark.long
@pytest.mark.parametrize(("engine", "invariant"), [(Metronome, None), (Quiet, None), (Hasty, "agreement")])
def test_explore_judges_clocked_protocol(install: Install, engine: type, invariant: str | None) -> None:
    report = explore(ExploreConfig(install(engine), deviations=2 if invariant else 1, jobs=1, keep=False))
    assert (report.to_json()["invariant"], report.unconfirmed) == (invariant, [])


@pytest.mark.long
@pytest.mark.parametrize("engine", [Metronome, Quiet])
def test_hunt_has_no_false_alarm_for_clocked_protocol(install: Install, engine: type) -> None:
    name = install(engine)
    assert [(seed, *one.breaches) for seed in range(40) if (one := run_seed(name, seed)).failed] == []
