"""Animation (film) of a replayed hunt run."""

from typing import Any

from raclette.explorer.film import Film, FilmRecorder
from raclette.explorer.film.narration import tell
from raclette.explorer.film.run import quorum_of, sum_up_broken
from raclette.explorer.film.scenes import Actor, Broken
from raclette.explorer.film.texts import what_broke
from raclette.lab.hunt.finding import Replay
from raclette.lab.hunt.outcome import Outcome
from raclette.lab.hunt.tactic import Schedule
from raclette.sim.liars import LIARS


def film_finding(replay: Replay, outcome: Outcome, recorder: FilmRecorder, command: str) -> Film:
    """Build the film of a replay. Raises Misuse if nothing happened in the run."""
    schedule = replay.schedule
    lies = {place: _how(lie) for place, lie in schedule.lies.items()}
    actors = [Actor(f"node {place}", lie=lies.get(place, "")) for place in range(schedule.places)]
    broken = [Broken(breach.checker, breach.detail, breach.time, breach.node) for breach in outcome.breaches]
    quorum = quorum_of(schedule.protocol, schedule.places) if _is_even(schedule) else 0
    scenes = recorder.scenes(actors, max(recorder.now, *(breach.time for breach in outcome.breaches), 1))
    first = what_broke(broken[0].checker) if broken else "Nothing broke"
    planted = f" with the bug {replay.mutant} planted in it" if replay.mutant else ""
    return Film(
        title=f"{schedule.protocol}, seed {schedule.seed}: {first[0].lower()}{first[1:]}",
        scenes=scenes,
        steps=tell(scenes, broken, quorum),
        broken=broken,
        intro=f"A random run of the hunt: {schedule.protocol}{planted}.",
        outcome=[*sum_up_broken(broken)] or ["Nothing broke."],
        command=command,
        facts={f"What was tried, {number}": line for number, line in enumerate(schedule.describe(), 1)},
        quorum=quorum,
    )


def _how(lie: str) -> str:
    """Describe a Byzantine behaviour as a phrase that follows "it"."""
    if lie in LIARS:
        return LIARS[lie].summary
    return "runs twice with one key" if lie.startswith("twin") else "sends randomly forged messages"


def _is_even(schedule: Schedule) -> bool:
    """Return whether all nodes have one vote each."""
    run: Any = getattr(schedule, "config", schedule)
    weights = getattr(run, "parameters", {}).get("weights")
    return not (getattr(run, "observers", ()) or weights or getattr(run, "twins", ()))
