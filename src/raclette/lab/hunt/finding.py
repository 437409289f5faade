"""Files written for a failing seed: a replay file, a transcript and a space-time diagram.

The replay file holds all inputs of the run (protocol, mutant, tactic, schedule, omitted invariants) and the checkers
that fired. `raclette hunt PROTOCOL --replay FILE` runs it again.

A *schedule* is the data that determines a run, its *tactic* is the code that generates and runs it, and a *mutant* is a
planted bug. A *breach* is a violation of an invariant, reported by a *checker*.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from raclette.lab.hunt.checking import check_schedule
from raclette.lab.hunt.invariant_names import check_invariants, invariant_names
from raclette.lab.hunt.outcome import Outcome
from raclette.lab.hunt.tactic import Schedule, Tactic
from raclette.lab.hunt.tactics import find_tactic
from raclette.lab.hunt.trial import run_schedule
from raclette.primitives.errors import ConfigError, Misuse
from raclette.sim.diagram import NODES_MAX, Broken, Diagram, around, before_fork
from raclette.sim.inspection.explanation import Explanation, explain
from raclette.sim.inspection.inspector import Inspector, Step
from raclette.sim.inspection.reading import Reading
from raclette.sim.log import Entry
from raclette.store.text_files import read_json

FORMAT = 1
REPLAY, TRANSCRIPT, DIAGRAM = "replay.json", "transcript.txt", "diagram.svg"
LAST_STATES = "Last state and timers of each replica"
# Log entries in a transcript; longer runs keep their end, where the property broke.
LINES_MAX = 20_000


@dataclass(frozen=True)
class Replay:
    """The content of a replay file. `without` are the invariants left out, `tactics` those chosen for the hunt."""

    tactic: Tactic
    schedule: Schedule
    mutant: str = ""
    checkers: tuple[str, ...] = ()
    without: tuple[str, ...] = ()
    tactics: tuple[str, ...] = ()

    def to_json(self) -> dict[str, Any]:
        out: dict[str, Any] = {"format": FORMAT, "protocol": self.schedule.protocol, "tactic": self.tactic.name}
        if self.mutant:
            out["mutant"] = self.mutant
        if self.tactics:
            out["tactics"] = list(self.tactics)
        if self.without:
            out["without"] = list(self.without)
        return out | {"checkers": list(self.checkers), "schedule": self.schedule.to_json()}

    def to_text(self) -> str:
        """Return the text of the replay file: indented JSON."""
        return _format_json(self.to_json()) + "\n"


def read_replay(path: Path, protocol: str) -> Replay:
    """Read a replay file of this protocol. Raises ConfigError for any other file."""
    values = read_json(path)
    if not isinstance(values, dict) or values.get("format") != FORMAT:
        raise ConfigError(f"{path}: not a replay file of format {FORMAT}; use a {REPLAY} that a hunt has written")
    if values.get("tactic") == "forks" and isinstance(values.get("schedule"), dict):
        # A schedule of the tactic `forks` names only message kinds, so it fits every protocol that has those kinds.
        # Its seed matters little, and may be omitted.
        values["schedule"] = {"seed": 0, **values["schedule"], "protocol": protocol}
    elif values.get("protocol") != protocol:
        raise ConfigError(f"{path}: protocol: this is a run of {values.get('protocol')!r}, not of {protocol!r}")
    tactic = find_tactic(values.get("tactic"), f"{path}: tactic")
    schedule = tactic.read(protocol, values.get("schedule", {}), f"{path}: schedule")
    schedule = check_schedule(schedule, f"{path}: schedule")
    mutant, checkers = values.get("mutant", ""), values.get("checkers", [])
    if not isinstance(mutant, str) or not isinstance(checkers, list):
        raise ConfigError(f"{path}: 'mutant' must be a string, and 'checkers' must be a list")
    without, tactics = _read_names(values, "without", path), _read_names(values, "tactics", path)
    check_invariants(without, invariant_names(protocol), f"{path}: without")
    return Replay(tactic, schedule, mutant, tuple(str(name) for name in checkers), without, tactics)


def _read_names(values: dict[str, Any], key: str, path: Path) -> tuple[str, ...]:
    names = values.get(key, [])
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise ConfigError(f"{path}: {key}: {names!r} is not a list of names")
    return tuple(names)


def write_finding(folder: Path, replay: Replay, heading: Sequence[str]) -> Outcome:
    """Run the replay with logging and write the three files. Raises OSError."""
    entries: list[Entry] = []
    inspector = Inspector(entries.append)
    outcome = run_schedule(replay.tactic, replay.schedule, replay.mutant, inspector, without=replay.without)
    outcome = with_explanation(outcome, replay.schedule, inspector)
    keep_finding(folder, replay, outcome, entries, heading, inspector=inspector)
    return outcome


def explain_outcome(outcome: Outcome, run: Reading) -> Explanation | None:
    """Explain the earliest violation; None without one, or without recorded steps."""
    if not outcome.breaches or not run.steps:
        return None
    first = min(outcome.breaches, key=lambda breach: (breach.time < 0, breach.time))
    detail = first.detail + (f" ({first.where})" if first.where else "")
    return explain(run, first.checker, detail, first.time, first.node, first.witnesses)


def with_explanation(outcome: Outcome, schedule: Schedule, inspector: Inspector) -> Outcome:
    """Add a failed run's explanation, and a letter for each of its blocks."""
    run = Reading(inspector, schedule.lies, outcome.letters)
    if (explanation := explain_outcome(outcome, run)) is None:
        return outcome
    outcome = replace(outcome, letters=run.letters)
    return replace(outcome, explanation=tuple(map(outcome.only_letters, explanation.lines())))


def with_last_states(outcome: Outcome, inspector: Inspector) -> Outcome:
    """Add the replicas' last states to the outcome of a stall, which no single step explains."""
    if "liveness" not in outcome.checkers:
        return outcome
    inspector.finish()
    return replace(outcome, last_states=tuple(map(outcome.with_letters, inspector.last_states())))


def keep_finding(
    folder: Path,
    replay: Replay,
    outcome: Outcome,
    entries: Sequence[Entry],
    heading: Sequence[str],
    *,
    inspector: Inspector | None = None,
) -> None:
    """Write or overwrite the three files of a logged run; `heading` opens the transcript. Raises OSError."""
    if replay.without:
        heading = [*heading, f"invariants left out: {', '.join(replay.without)}"]
    folder.mkdir(parents=True, exist_ok=True)
    (folder / REPLAY).write_text(replay.to_text(), encoding="utf-8", newline="\n")
    (folder / TRANSCRIPT).write_text(
        transcript(replay.schedule, outcome, entries, heading, inspector), encoding="utf-8", newline="\n"
    )
    picture = diagram(replay.schedule, outcome, entries)
    if picture:
        (folder / DIAGRAM).write_text(picture, encoding="utf-8", newline="\n")
    else:
        (folder / DIAGRAM).unlink(missing_ok=True)


def _format_json(value: Any, indent: str = "") -> str:
    """Format JSON with a line for each key, and one for each object in a list, such as a step."""
    inner = indent + " "
    if isinstance(value, dict) and value:
        lines = (f"{inner}{json.dumps(str(key))}: {_format_json(item, inner)}" for key, item in value.items())
        return "{\n" + ",\n".join(lines) + f"\n{indent}}}"
    if isinstance(value, list) and value and isinstance(value[0], dict):
        return "[\n" + ",\n".join(inner + json.dumps(item) for item in value) + f"\n{indent}]"
    return json.dumps(value)


def transcript(
    schedule: Schedule,
    outcome: Outcome,
    entries: Sequence[Entry],
    heading: Sequence[str],
    inspector: Inspector | None = None,
) -> str:
    """Format the schedule, the violations and the event log as text, with the steps that `inspector` has recorded."""
    inspector = inspector or Inspector()
    inspector.finish()
    lines = [*heading, "", "What runs", *(f"  {line}" for line in schedule.describe()), "", "What broke"]
    lines += [f"  {outcome.with_letters(str(breach))}" for breach in outcome.breaches] or ["  nothing"]
    for breach in outcome.breaches:
        lines += [f"    {line}" for line in breach.traceback.splitlines()]
    if outcome.explanation[1:]:
        lines += ["", "Key events", *(f"  {line.strip()}" for line in outcome.explanation[1:])]
    if outcome.story:
        lines += ["", "Round by round", *(f"  {line}" for line in outcome.story)]
    lines += ["", "What happened"]
    if len(entries) > LINES_MAX:
        lines.append(f"  ({len(entries) - LINES_MAX:,} lines before this are left out)")
    if inspector.notice:
        lines.append(f"  ({inspector.notice})")
    lines += [f"  {outcome.with_letters(line)}" for line in _log_lines(schedule, entries, inspector.steps)]
    if inspector.steps:
        lines += ["", LAST_STATES, *(f"  {outcome.with_letters(line)}" for line in inspector.last_states())]
    return "\n".join(lines) + "\n"


def _log_lines(schedule: Schedule, entries: Sequence[Entry], steps: Sequence[Step]) -> Iterator[str]:
    """Yield the log's last entries, and each step where it happened between them."""
    steps_at: dict[int, list[Step]] = defaultdict(list)
    for step in steps:
        steps_at[step.entries_before].append(step)
    for position in range(max(0, len(entries) - LINES_MAX), len(entries) + 1):
        for step in steps_at.get(position, ()):
            yield f"{Entry(step.time, step.node, 'step', {}).line(schedule.name_of)}{'':9}{step.event}"
            yield from (f"{'':25}{line}" for line in step.lines())
        if position < len(entries):
            yield entries[position].line(schedule.name_of)


def diagram(schedule: Schedule, outcome: Outcome, entries: Sequence[Entry]) -> str:
    """Return an SVG of the events before the first violation; empty if there is nothing to draw."""
    if not entries or schedule.places > NODES_MAX:  # `places` counts the nodes, each of which gets a line
        return ""
    timed = [breach for breach in outcome.breaches if breach.time >= 0]  # -1 means that it has no time
    # The diagram shows the time around the earliest violation, or else the end of the run.
    first = min(timed, key=lambda breach: breach.time, default=None)
    start, end = around(entries, entries[-1].time if first is None else first.time)
    headline = outcome.checkers[0] if outcome.breaches else "nothing broke"
    title = f"{schedule.protocol}, seed {schedule.seed}: {headline}"
    if first is not None and first.checker == "agreement" and (fork := before_fork(entries)):
        entries, title = fork, f"{title}; the messages before each of the two decisions"
        start = min((entry.detail["sent"] for entry in fork if entry.what == "receive"), default=0)
    broken = None if first is None else Broken(first.checker, first.time, first.node)
    try:
        return Diagram(
            entries,
            schedule.places,
            start=start,
            end=end,
            title=title,
            liars=schedule.lies,
            broken=broken,
            name_of=schedule.name_of,
        ).svg()
    except Misuse:
        return ""
