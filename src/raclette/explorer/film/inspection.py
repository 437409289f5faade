"""The data of a film's inspector, in which a reader steps through one replica's events."""

from collections.abc import Callable, Sequence
from typing import Any

from raclette.explorer.film.scenes import Actor, Broken
from raclette.primitives.units import MICROSECOND, MILLISECOND
from raclette.sim.inspection.inspector import Change, Inspector, Step


def inspector_data(
    inspector: Inspector, actors: Sequence[Actor], broken: Sequence[Broken], rename: Callable[[str], str] = str
) -> dict[str, Any]:
    """Return what `static/film-inspector.js` reads; only a notice if there are no steps. `rename` edits each text."""
    inspector.finish()
    if not inspector.steps:
        return {"notice": inspector.notice}
    numbers: dict[str, int] = {}  # most texts recur, so steps refer to them by number

    def number_of(text: str | None) -> int:
        return -1 if text is None else numbers.setdefault(text, len(numbers))

    def pairs(changes: Sequence[Change]) -> list[list[int]]:
        return [[number_of(change.path), number_of(change.after)] for change in changes]

    def row(step: Step) -> list[Any]:
        effects = [number_of(effect) for effect in step.effects]
        changes = None if step.changes is None else pairs(step.changes)
        time, remark = step.time // MICROSECOND, number_of(step.remark)
        return [time, number_of(step.event), effects, changes, pairs(step.timers), remark]

    liars = {node for node, actor in enumerate(actors) if actor.lie}
    shown = {node: replica for node, replica in inspector.replicas.items() if replica.steps}
    replicas = [
        {"name": replica.name, "lies": node in liars, "steps": [row(step) for step in replica.steps]}
        for node, replica in shown.items()
    ]
    honest_steps = [step for step in inspector.steps if step.node not in liars] or inspector.steps
    culprit = _breaking_step(inspector.steps, broken[0]) if broken else None
    # A stall ends with retransmissions; what matters is the last change before them.
    changing = [step for step in honest_steps if step.changes] or honest_steps
    opening = culprit or changing[-1 if broken else 0]
    position = next(number for number, step in enumerate(shown[opening.node].steps) if step is opening)
    return {
        "notice": inspector.notice,
        "texts": [rename(text) for text in numbers],
        "replicas": replicas,
        "opening": [list(shown).index(opening.node), position],
        "broke": broken[0].checker if culprit else "",
    }


def _breaking_step(steps: Sequence[Step], violation: Broken) -> Step | None:
    """Return the step at which the violation was found; None if there is none, as in a stall."""
    if violation.checker == "exception":
        return next((step for step in reversed(steps) if step.has_raised), None)
    if violation.checker == "liveness" or violation.time < 0:
        return None
    # Runs of whole nodes round the time down to a millisecond.
    moment = range(violation.time, violation.time + MILLISECOND)
    near = [step for step in steps if step.node == violation.node and step.time in moment]
    if near and near[-1] is steps[-1]:  # the violation ended the run
        return near[-1]
    return max(near, key=lambda step: len(step.effects), default=None)
