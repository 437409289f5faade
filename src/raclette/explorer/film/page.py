"""Rendering of a film, the interactive replay of a simulated run, as one self-contained HTML file.

Without JavaScript the page shows the outcome, the turning points and a diagram of the key moment. Every "<" in the
embedded data is escaped, so user input cannot become markup.

- `Scenes` is the recorded run, with times in nanoseconds. Blocks and *actors* (nodes or groups of nodes) are given by
  their indexes in its lists, or -1 for none. `said` has the messages, and `news` the log entries on faults.
- A message has a sender (`teller`), and its *deliveries* as (receiver, time) in `heard` and `lost`. `passed_on` marks
  a relayed one. Its *role* is a category that all protocols share, such as BLOCK or PAYMENT.
- A `Step` is a sentence of the narration. Those with an importance of at least `Weight.TURN` are *turning points*.
"""

import re
from base64 import b64encode
from bisect import bisect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from hashlib import sha256
from itertools import groupby
from typing import Any

import orjson

from raclette.explorer.film.contents import Contents
from raclette.explorer.film.narration import Step, Weight
from raclette.explorer.film.partitions import sides_by_time
from raclette.explorer.film.scenes import NO_ACTOR, Broken, ChainPosition, Scenes, SentMessage
from raclette.explorer.film.texts import BLOCK, PAYMENT, PROOF, ROLES, kind_of, moment
from raclette.explorer.rendering import make_environment, text_of
from raclette.primitives.errors import Misuse
from raclette.primitives.units import MICROSECOND
from raclette.sim import diagram
from raclette.sim.log import Entry, short_hash

# Most deliveries in a film, lost ones included (about 10 bytes each). The least informative messages are dropped first.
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
    """The content of a film page."""

    title: str
    scenes: Scenes
    steps: Sequence[Step]  # in order of time; must not be empty
    broken: Sequence[Broken] = ()  # the violated properties
    intro: str = ""  # what to look at
    outcome: Sequence[str] = ()  # how the run ended
    command: str = ""  # reproduces the film
    facts: Mapping[str, str] = field(default_factory=dict)  # labels and values that the page lists about the run
    contents: Mapping[int, Contents] = field(default_factory=dict)  # the transactions, by block index
    quorum: int = 0  # the votes that decide, where each validator has one; otherwise 0
    inspection: Mapping[str, Any] = field(default_factory=dict)  # from `inspector_data`
    story: Sequence[str] = ()  # the run round by round
    tables: Sequence[Any] = ()  # each with a `title`, a `head`, `rows` and a `note`
    share: str = ""  # what the actors' `power` is a share of, if it differs among them
    elected: Mapping[int, int] = field(default_factory=dict)  # by height of the mined chain: the day that it elects


# Script files in dependency order.
SCRIPT_PARTS = ("run", "map", "lines", "chain", "time", "input")


def draw_film(film: Film) -> str:
    """Render the film as HTML."""
    turns = [step for step in film.steps if step.weight >= Weight.TURN]
    has_screen = bool(film.inspection.get("screen"))
    data: dict[str, Any] = {"missed": 0, "leaders": []} if has_screen else _script_data(film)
    style, icon = text_of("film.css") + text_of("film-steps.css"), text_of("icon.svg")
    script = "\n".join(text_of(f"film-{part}.js") for part in (("screen",) if has_screen else SCRIPT_PARTS))
    inspector_script, offices_script = text_of("film-inspector.js"), text_of("film-offices.js")
    # The page's Content Security Policy allows only the scripts with these hashes.
    hashes = [b64encode(sha256(each.encode()).digest()).decode() for each in (script, inspector_script, offices_script)]
    return (
        make_environment()
        .get_template("film-finding.html" if has_screen else "film.html")
        .render(
            film=film,
            turns=turns[:LISTED_MAX],
            more=max(0, len(turns) - LISTED_MAX),
            weight=Weight,
            with_letters=partial(_with_letters, film.inspection),
            moment=moment,
            picture=_draw_static_diagram(film),
            missed=data["missed"],
            has_leaders=any(leader != NO_ACTOR for _, leader in data["leaders"]),
            data=_embedded(data),
            inspection=_embedded(film.inspection),
            inspector_script=inspector_script,
            offices_script=offices_script,
            script=script,
            style=text_of("style.css") + style,
            icon=b64encode(icon.encode()).decode(),
            policy=" ".join(f"'sha256-{each}'" for each in hashes),
        )
    )


def _with_letters(inspection: Mapping[str, Any], text: str) -> list[tuple[str, str, int]]:
    """Split a text into pieces, each with a letter and a branch if it is a block's hash."""
    branches = {card["block"]: card.get("branch") for card in inspection["screen"]["cards"]}
    pieces = re.split(r"\b([0-9a-f]{12})\b", text)
    return [(piece, inspection["letters"].get(piece, ""), branches.get(piece) or 0) for piece in pieces]


def _embedded(data: Mapping[str, Any]) -> str:
    return orjson.dumps(data).decode().replace("<", "\\u003c")


# Data for the script: times are in microseconds. A "time delta" counts from the previous row, a "delay" from sending.


def _script_data(film: Film) -> dict[str, Any]:
    """Return the data that `static/film-run.js` decodes. Rows are positional, so change both files together."""
    scenes = film.scenes
    turn_times = [step.time for step in film.steps if step.weight >= Weight.TURN]
    messages = _select_messages(scenes.said, turn_times or [0])  # without turning points, prefer the run's start
    return {
        "end": scenes.end // MICROSECOND,
        "unit": scenes.unit / MICROSECOND,  # the film's time scale, derived from the typical network delay
        "quorum": film.quorum,
        # A term is the period of one validator set; it begins after the height `above`.
        "terms": [[term.start // MICROSECOND, term.above, term.quorum, term.validators] for term in scenes.terms],
        "offices": [office._replace(start=office.start // MICROSECOND)._asdict() for office in scenes.offices],
        "leaders": _leaders(scenes),
        "mined": [[each.born // MICROSECOND, *each[1:], film.elected.get(each.height, 0)] for each in scenes.mined],
        "marks": {str(block): word for block, word in scenes.marks.items()},
        "share": film.share,
        "roles": [role._asdict() for role in ROLES],
        "actors": [actor._asdict() for actor in scenes.actors],
        # `maker` is the actor that had the block first, at the time `born`.
        "blocks": [
            [block.height, block.parent, block.maker, block.born // MICROSECOND, short_hash(block.hash)]
            for block in scenes.blocks
        ],
        "heads": _encode_positions(scenes.heads),
        "finals": _encode_positions(scenes.finals),
        "said": _encode_messages(messages),
        # The deliveries that are not shown: those too many to record, and those dropped above.
        "missed": scenes.missed + _count_deliveries(scenes.said) - _count_deliveries(messages),
        "states": _outages(scenes),
        "sides": [[time // MICROSECOND, sides] for time, sides in sides_by_time(scenes.news).items()],
        "steps": _encode_steps(film.steps),
        # The step at which the page opens. `attack` scores how well a step shows an attack; the first best one wins.
        "opening": max(range(len(film.steps)), key=lambda number: film.steps[number].attack),
        # For each block: [number of transactions, summaries of the first few].
        "contents": {str(number): [each.size, each.told] for number, each in film.contents.items()},
    }


def _leaders(scenes: Scenes) -> list[list[int]]:
    """Return [time, actor] for each change of the leader: as an office names it, or else by the proposals."""
    led = [(office.start, office.leader) for office in scenes.offices if office.leader != NO_ACTOR]
    if not led:
        proposals = (each for each in scenes.said if kind_of(each.kind).tells.startswith("leads"))
        led = [(each.sent, each.teller) for each in proposals if not each.passed_on]
        led = sorted([*led, *((office.start, NO_ACTOR) for office in scenes.offices)])
    return [[next(run)[0] // MICROSECOND, leader] for leader, run in groupby(led, key=lambda each: each[1])]


def _encode_positions(positions: Sequence[ChainPosition]) -> list[list[Any]]:
    """Encode heads or final blocks as [time delta, actor, block]. A group of nodes adds [block, node count, …]."""
    previous_time, rows = 0, []
    for position in positions:
        time = position.time // MICROSECOND
        counts = [number for pair in position.counts for number in pair]
        row: list[Any] = [time - previous_time, position.actor, position.block]
        rows.append([*row, counts] if counts else row)
        previous_time = time
    return rows


def _encode_messages(messages: Sequence[SentMessage]) -> list[list[Any]]:
    """Encode messages as [time delta, sender, role, block, [receiver, delay, …], [lost], relayed, conflicts]."""
    previous_time, rows = 0, []
    for message in messages:
        sent = message.sent // MICROSECOND
        deliveries = [number for to, time in message.heard for number in (to, time // MICROSECOND - sent)]
        role = ROLES.index(kind_of(message.kind).role)
        lost = [to for to, _ in message.lost]
        flags = int(message.passed_on), int(message.rival is not None)
        rows.append([sent - previous_time, message.teller, role, message.block, deliveries, lost, *flags])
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
    since: dict[tuple[int, str], int] = {}  # the outages under way: (node, state) -> start
    states: list[list[Any]] = []
    for entry in scenes.news:
        if entry.what in _OUTAGE_BEGINS:
            since.setdefault((entry.node, _OUTAGE_BEGINS[entry.what]), entry.time)
        elif entry.what in _OUTAGE_ENDS:
            began = since.pop((entry.node, _OUTAGE_ENDS[entry.what]), None)
            if began is not None:
                states.append([began // MICROSECOND, entry.time // MICROSECOND, entry.node, _OUTAGE_ENDS[entry.what]])
    for (node, state), start in since.items():  # these last until the run ends
        states.append([start // MICROSECOND, scenes.end // MICROSECOND, node, state])
    return states


# Fallback without JavaScript


def _draw_static_diagram(film: Film) -> str:
    """Draw the space-time diagram of the first violation or turning point; "" if there are too many nodes."""
    scenes = film.scenes
    entries = sorted(_entries(scenes), key=lambda entry: entry.time)
    turns = [step.time for step in film.steps if step.weight >= Weight.TURN]
    located = [each for each in film.broken if each.node >= 0 and each.time >= 0]  # negative means unknown
    violation = min(located, key=lambda each: each.time, default=None)
    key_time = violation.time if violation is not None else min(turns, default=scenes.end // 2)
    start, end = diagram.around(entries, key_time, led_to=0.5)  # a window with half of its messages before that time
    labels = {number: "Byzantine" for number, actor in enumerate(scenes.actors) if actor.lie}
    marker = None if violation is None else diagram.Broken(violation.checker, violation.time, violation.node)
    try:
        return diagram.Diagram(
            entries, len(scenes.actors), start=start, end=end, title=film.title, liars=labels, broken=marker
        ).svg()
    except Misuse:  # too many nodes to draw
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
            detail = {"height": block.height, "block": short_hash(block.hash)}
            entries.append(Entry(position.time, position.actor, what, detail))
    return entries
