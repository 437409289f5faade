"""Conversion of a replayed run of the hunt to a *film*, the narrated animation that the explorer shows.

The run's schedule supplies the nodes: `places` is their number, and `lies` names the behaviour of each Byzantine one.
The outcome's *breaches* are the violated invariants.
"""

from typing import Any

from raclette.explorer.film import Film, FilmRecorder
from raclette.explorer.film.inspection import inspector_data
from raclette.explorer.film.narration import narrate
from raclette.explorer.film.run import quorum_of, summarise_violations
from raclette.explorer.film.scenes import Actor, Broken
from raclette.explorer.film.texts import what_broke
from raclette.lab.hunt.finding import Replay, explain_outcome
from raclette.lab.hunt.outcome import Outcome
from raclette.lab.hunt.tactic import Schedule
from raclette.lab.mutants import find_mutant
from raclette.sim.inspection.reading import Reading
from raclette.sim.liars import LIARS


def film_finding(replay: Replay, outcome: Outcome, recorder: FilmRecorder, command: str) -> Film:
    """Build the film of a replay. Raises Misuse if nothing happened in the run.

    `recorder` has received the run's log, and `command` is the command line that the film shows.
    """
    schedule = replay.schedule
    lies = {node: _describe_behaviour(lie) for node, lie in schedule.lies.items()}
    actors = [Actor(f"node {node}", lie=lies.get(node, "")) for node in range(schedule.places)]
    broken = [
        Broken(each.checker, outcome.with_letters(each.detail), each.time, each.node) for each in outcome.breaches
    ]
    # A quorum can be given as a number of nodes only if all have equal votes.
    quorum = quorum_of(schedule.protocol, schedule.places) if _has_equal_votes(schedule) else 0
    scenes = recorder.scenes(actors, max(recorder.now, *(breach.time for breach in outcome.breaches), 1))
    headline = what_broke(broken[0].checker) if broken else "Nothing broke"
    mutant = replay.mutant and find_mutant(schedule.protocol, replay.mutant)
    planted = f", with the planted bug {replay.mutant}: {mutant.title}" if mutant else ""
    run = Reading(recorder.inspector, schedule.lies, outcome.letters)
    return Film(
        title=f"{schedule.protocol}, seed {schedule.seed}: {headline[0].lower()}{headline[1:]}",
        scenes=scenes,
        steps=narrate(scenes, schedule.protocol, broken, quorum),
        broken=broken,
        intro=f"{schedule.protocol}, seed {schedule.seed} of the hunt{planted}.",
        outcome=[*summarise_violations(broken)] or ["Nothing broke."],
        command=command,
        facts={f"What was tried, {number}": line for number, line in enumerate(schedule.describe(), 1)},
        quorum=quorum,
        inspection=inspector_data(run, explain_outcome(outcome, run)),
        story=outcome.story,
    )


def _describe_behaviour(lie: str) -> str:
    """Describe a Byzantine behaviour as a phrase that follows "it"."""
    if lie in LIARS:
        return LIARS[lie].summary
    return "runs twice with one key" if lie.startswith("twin") else "sends randomly forged messages"


def _has_equal_votes(schedule: Schedule) -> bool:
    """Return whether all nodes have one vote each."""
    settings: Any = getattr(schedule, "config", schedule)
    weights = getattr(settings, "parameters", {}).get("weights")
    return not (getattr(settings, "observers", ()) or weights or getattr(settings, "twins", ()))
