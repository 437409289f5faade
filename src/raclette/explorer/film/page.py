"""Rendering of a film, the interactive replay of a simulated run, as one self-contained HTML file.

Without JavaScript the page shows the outcome, the turning points and a diagram of the key moment. Every "<" in the
embedded data is escaped, so user input cannot become markup.

`Scenes` is the recorded run, and each `Step` is a sentence of its narration. Steps of at least `Weight.TURN` are
*turning points*. A message goes from its `teller` to the receivers in `heard`; `passed_on` marks a relayed one.
`Scenes.said` has the messages, and `Scenes.news` the log entries on faults. An *actor* is a node or a group of nodes.
"""

from base64 import b64encode
from bisect import bisect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from typing import Any

import orjson

from raclette.explorer.film.contents import Contents
from raclette.explorer.film.narration import Step, Weight
from raclette.explorer.film.scenes import Broken, ChainPosition, Scenes, SentMessage
from raclette.explorer.film.texts import BLOCK, PAYMENT, PROOF, ROLES, kind_of, moment
from raclette.explorer.rendering import make_environment, text_of
from raclette.primitives.errors import Misuse
from raclette.primitives.units import MICROSECOND
from raclette.sim import diagram
from raclette.sim.log import Entry

# Most messages in a film, counted per receiver (about 10 bytes each). The least informative are dropped first.
HEARD_MAX = 80_000
_DROP_ORDER: tuple[Callable[[SentMessage], bool], ...] = (
    lambda said: kind_of(said.kind).role is PAYMENT,
    lambda said: kind_of(said.kind).role is PROOF,
    lambda said: said.passed_on,
)
# Turning points that the page lists; the film has all.
LISTED_MAX = 40


@dataclass(frozen=True)
class Film:
    """The content of a film page.

    `intro` says what to look at, `outcome` how the run ended, and `command` reproduces the film. `quorum` is the number
    of votes that decide, where each validator has one. `broken` lists the violated properties, and `contents`
    summarises the transactions of blocks.
    """

    title: str
    scenes: Scenes
    steps: Sequence[Step]
    broken: Sequence[Broken] = ()
    intro: str = ""
    outcome: Sequence[str] = ()
    command: str = ""
    facts: Mapping[str, str] = field(default_factory=dict)
    contents: Mapping[int, Contents] = field(default_factory=dict)
    quorum: int = 0


# Script files in dependency order.
SCRIPT_PARTS = ("run", "map", "lines", "chain", "time", "input")


def draw_film(film: Film) -> str:
    """Render the film as HTML."""
    turns = [step for step in film.steps if step.weight >= Weight.TURN]
    data = _script_data(film)
    style, icon = text_of("film.css"), text_of("icon.svg")
    script = "\n".join(text_of(f"film-{part}.js") for part in SCRIPT_PARTS)
    # The page's Content Security Policy allows only the script with this hash.
    script_hash = b64encode(sha256(script.encode()).digest()).decode()
    return (
        make_environment()
        .get_template("film.html")
        .render(
            film=film,
            turns=turns[:LISTED_MAX],
            more=max(0, len(turns) - LISTED_MAX),
            weight=Weight,
            moment=moment,
            picture=_draw_still(film),
            missed=data["missed"],
            data=orjson.dumps(data).decode().replace("<", "\\u003c"),
            script=script,
            style=text_of("style.css") + style,
            icon=b64encode(icon.encode()).decode(),
            policy=script_hash,
        )
    )


# Data for the script: times are in microseconds, delta-encoded.


def _script_data(film: Film) -> dict[str, Any]:
    """Return the data that `static/film-run.js` decodes. Rows are positional, so change both files together."""
    scenes = film.scenes
    messages = _select_messages(scenes.said, [step.time for step in film.steps if step.weight >= Weight.TURN] or [0])
    return {
        "end": scenes.end // MICROSECOND,
        "unit": scenes.unit / MICROSECOND,
        "quorum": film.quorum,
        "terms": [[term.start // MICROSECOND, term.above, term.quorum, term.validators] for term in scenes.terms],
        "roles": [role._asdict() for role in ROLES],
        "actors": [actor._asdict() for actor in scenes.actors],
        "blocks": [
            [block.height, block.parent, block.maker, block.born // MICROSECOND, block.hash.hex()[:8]]
            for block in scenes.blocks
        ],
        "heads": _encode_positions(scenes.heads),
        "finals": _encode_positions(scenes.finals),
        "said": _encode_messages(messages),
        "missed": scenes.missed + _count_deliveries(scenes.said) - _count_deliveries(messages),
        "states": _outages(scenes),
        "sides": _partitions(scenes),
        "steps": _encode_steps(film.steps),
        # The page opens at the first step with the highest rank for showing an attack.
        "opening": max(range(len(film.steps)), key=lambda number: film.steps[number].attack),
        "contents": {str(number): [each.size, each.told] for number, each in film.contents.items()},
    }


def _encode_positions(positions: Sequence[ChainPosition]) -> list[list[Any]]:
    """Encode heads or final blocks as [time delta, actor, block]. A group of nodes adds [block, node count, …]."""
    previous_time, rows = 0, []
    for position in positions:
        time = position.time // MICROSECOND
        counts = [number for pair in position.counts for number in pair]
        rows.append([time - previous_time, position.actor, position.block, *([counts] if counts else [])])
        previous_time = time
    return rows


def _encode_messages(messages: Sequence[SentMessage]) -> list[list[Any]]:
    """Encode messages as [time delta, sender, role, block, [receiver, delay, …], [lost receivers], relayed]."""
    previous_time, rows = 0, []
    for message in messages:
        sent = message.sent // MICROSECOND
        deliveries = [number for to, time in message.heard for number in (to, time // MICROSECOND - sent)]
        role = ROLES.index(kind_of(message.kind).role)
        lost = [to for to, _ in message.lost]
        rows.append(
            [sent - previous_time, message.teller, role, message.block, deliveries, lost, int(message.passed_on)]
        )
        previous_time = sent
    return rows


def _encode_steps(steps: Sequence[Step]) -> list[list[Any]]:
    previous_time, rows = 0, []
    for step in steps:
        time = step.time // MICROSECOND
        rows.append([time - previous_time, step.text, int(step.weight), step.actor, step.block])
        previous_time = time
    return rows


def _count_deliveries(messages: Sequence[SentMessage]) -> int:
    return sum(len(message.heard) + len(message.lost) for message in messages)


def _select_messages(messages: Sequence[SentMessage], turns: Sequence[int]) -> Sequence[SentMessage]:
    """Select the messages that fit into a film. `turns` are the times of turning points (ascending, not empty).

    Payments are dropped first, then proofs, then relayed messages. Of the rest, new blocks and messages near a turning
    point are kept.
    """
    for is_droppable in _DROP_ORDER:
        if _count_deliveries(messages) > HEARD_MAX:
            messages = [message for message in messages if not is_droppable(message)]
    if _count_deliveries(messages) <= HEARD_MAX:
        return messages

    # Lower sorts first: blocks before other messages, then by the distance to the nearest turning point.
    def priority(message: SentMessage) -> tuple[bool, int]:
        index = bisect(turns, message.sent)
        near = turns[max(0, index - 1) : index + 1]
        return kind_of(message.kind).role is not BLOCK, min(abs(message.sent - turn) for turn in near)

    capacity, kept = HEARD_MAX, []
    for message in sorted(messages, key=priority):
        capacity -= len(message.heard) + len(message.lost)
        if capacity < 0:
            break
        kept.append(message)
    return sorted(kept, key=lambda message: message.sent)


# The log entries that begin and end an outage, with the node's state during it. "still" means paused.
_OUTAGE_BEGINS = {"crash": "down", "failed": "down", "pause": "still"}
_OUTAGE_ENDS = {"restart": "down", "resume": "still"}


def _outages(scenes: Scenes) -> list[list[Any]]:
    """Return outages as [from, to, node, "down" or "still"]."""
    since: dict[tuple[int, str], int] = {}
    states: list[list[Any]] = []
    for entry in scenes.news:
        if entry.what in _OUTAGE_BEGINS:
            since.setdefault((entry.node, _OUTAGE_BEGINS[entry.what]), entry.time)
        elif entry.what in _OUTAGE_ENDS:
            began = since.pop((entry.node, _OUTAGE_ENDS[entry.what]), None)
            if began is not None:
                states.append([began // MICROSECOND, entry.time // MICROSECOND, entry.node, _OUTAGE_ENDS[entry.what]])
    states += [[began // MICROSECOND, scenes.end // MICROSECOND, *key] for key, began in since.items()]
    return states


def _partitions(scenes: Scenes) -> list[list[Any]]:
    """Return partitions as [start, groups of connected nodes]; no groups means fully connected."""
    sides: dict[int, list[list[int]]] = {}
    for entry in scenes.news:
        time = entry.time // MICROSECOND
        if entry.what == "partition" and (side := list(entry.detail["with"])) not in sides.setdefault(time, []):
            sides[time].append(side)
        elif entry.what == "heal":
            sides[time] = []
    return [[time, groups] for time, groups in sides.items()]


# Fallback without JavaScript


def _draw_still(film: Film) -> str:
    """Draw the space-time diagram of the first violation or turning point; "" if there are too many nodes."""
    scenes = film.scenes
    entries = sorted(_entries(scenes), key=lambda entry: entry.time)
    turns = [step.time for step in film.steps if step.weight >= Weight.TURN]
    located = [each for each in film.broken if each.node >= 0 and each.time >= 0]  # negative means unknown
    violation = min(located, key=lambda each: each.time, default=None)
    moment = violation.time if violation is not None else min(turns, default=scenes.end // 2)
    start, end = diagram.around(entries, moment, led_to=0.5)  # half of the messages come before the moment
    labels = {number: "Byzantine" for number, actor in enumerate(scenes.actors) if actor.lie}
    marker = None if violation is None else diagram.Broken(violation.checker, violation.time, violation.node)
    try:
        return diagram.Diagram(
            entries, len(scenes.actors), start=start, end=end, title=film.title, liars=labels, broken=marker
        ).svg()
    except Misuse:
        return ""


def _entries(scenes: Scenes) -> list[Entry]:
    """Convert the scenes to event log entries for the diagram."""
    entries = list(scenes.news)
    for message in scenes.said:
        if kind_of(message.kind).role is PAYMENT:
            continue
        detail = {"kind": message.kind, "sent": message.sent}
        entries += [Entry(time, to, "receive", {**detail, "from": message.teller}) for to, time in message.heard]
        entries += [Entry(time, message.teller, "lost", {**detail, "to": to}) for to, time in message.lost]
    for what, positions in (("head", scenes.heads), ("final", scenes.finals)):
        for position in positions:
            block = scenes.blocks[position.block]
            detail = {"height": block.height, "block": block.hash.hex()[:12]}
            entries.append(Entry(position.time, position.actor, what, detail))
    return entries
