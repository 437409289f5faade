"""A space-time diagram of a short run as SVG: time runs to the right, every node is a line, every message an arrow.

In the manner of Lamport (1978). An arrow's colour is its kind of message; a cross is a lost message; a hatched stretch
is a node that is down or paused, and each side of a partition has a tint. A disc is a new head with its height, a
ring around it says that it is final, and a square is a mined block. Blocks of one height differ in colour. Byzantine
nodes are named at their lines, and a red ring marks a violation. A flag marks the start of a term.
Idle periods are shortened. Plain SVG 1.1 without scripts or fonts of its own, on white, so that it is
readable on any page.

The input is the simulator's event log. `select`, `around` and `before_fork` choose an excerpt, and `Diagram` draws it.
An `Entry` has a `time` (virtual ns), a `node`, a type `what`, and a dict `detail`:

- "receive" (at the receiver) and "lost" (at the sender) have the message's "kind", the time "sent", and "from" or "to".
- "found" (mined), "head" and "final" have the "block" and its "height". A new head also says how many blocks it
  "added" to the node's chain and "removed" from it.
- "crash", "partition" and "pause" begin a `_Span` of one node; "restart", "heal" and "resume" end it.
- "term-started" has the number of the new "term": the period of one validator set.

A *liar* is a Byzantine node, and a *wait* a shortened idle period. Bare numbers in the drawing code are pixels.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from html import escape
from itertools import cycle
from statistics import median_low
from typing import NamedTuple

from raclette.primitives.errors import Misuse
from raclette.primitives.spelling import accepted_are
from raclette.primitives.units import MICROSECOND, MILLISECOND, SECOND
from raclette.sim.log import Entry, node_name
from raclette.sim.timescale import TimeScale

# Most arrows in a readable diagram; it is cut there and says so.
ARROWS_MAX = 700
# Arrows in the excerpt around one moment.
ARROWS_READABLE = 120
NODES_MAX = 40
# About the width of a page's text, so that a page need not shrink the labels.
WIDTH = 880
# Three margins, and the distance between two nodes' lines. `_LEFT` leaves room for the nodes' names; the heading and
# the legend need none, and use `_RIGHT` as their left margin too.
_LEFT, _RIGHT, _TOP, _ROW_HEIGHT = 96, 16, 96, 56
_LEGEND_GAP, _LEGEND_ROW_HEIGHT = 52, 22  # the gap is below the last node's line
_ALERT, _LIAR = "#c0392b", "#a3307f"
_INK, _FAINT, _PAPER = "#22252b", "#626977", "#ffffff"
# Colours of the blocks of one height, the one that stays on the chain first.
_BLOCK_COLOURS = (_INK, "#c2570c", "#5b3fb5", "#0b7a57")
# Tints of the sides of partitions.
_PARTITION_TINTS = ("#fff3d6", "#e3eefb", "#e6f4e4", "#f3e7f7")
_FONT = "font-family='Inter, Helvetica, Arial, DejaVu Sans, sans-serif'"

# Minimum pixels between two ticks of the axis, and minimum width of a wait that is labelled with its duration.
_TICK_DISTANCE, _WAIT_LABEL_WIDTH = 72, 50
_MESSAGES = frozenset({"receive", "lost"})
# Log entries that are drawn besides messages.
_MARKED = frozenset({"found", "head", "final"})
_DRAWN = _MARKED | frozenset({"crash", "restart", "partition", "heal", "pause", "resume", "term-started"})
# Kinds of messages that are drawn only on request: gossip of transactions, and the upkeep of links.
BACKGROUND = frozenset({"transactions", "status", "ihave", "graft", "prune", "standing", "standpoint"})
ALL_KINDS = "all"

# Common kinds have fixed colours, so that diagrams are comparable; others take the spare ones.
COLOURS = {
    **dict.fromkeys(("pre-prepare", "proposal", "candidate", "vertex"), "#d1495b"),
    **dict.fromkeys(("prepare", "vote", "block"), "#2e86ab"),
    **dict.fromkeys(("commit", "finalize", "confirm", "seal"), "#3a9d5d"),
    "checkpoint": "#9b6fb0",
    **dict.fromkeys(("view-change", "timeout", "dummy", "give-up"), "#e08e1b"),
    **dict.fromkeys(("new-view", "again"), "#7a3b12"),
    "transactions": "#a4abb8",
    "status": "#cfd4dc",
}
_SPARE_COLOURS = ("#c06c9b", "#6c757d", "#5566cc", "#7a8b2f", "#1f8a8a", "#a65c32", "#3d5a80", "#8f2d56")


class _Arrow(NamedTuple):
    kind: str
    sender: int
    receiver: int
    sent: int
    arrived: int  # for a lost message, when the loss was logged
    lost: bool


class _Span(NamedTuple):
    """A period in which a node is impaired; `what` is "down", "paused" or "partition"."""

    what: str
    node: int
    start: int
    end: int
    label: str = ""  # names the node's side of a partition, which selects its tint; otherwise equal to `what`


class _Mark(NamedTuple):
    """A block's symbol on a node's line; `what` is one of `_MARKED`."""

    node: int
    x: int
    height: int  # in the chain, not in pixels
    block: str
    what: str
    colour: str


class Broken(NamedTuple):
    """A property that broke: at `time` (ns), and at `node` unless it is -1."""

    what: str
    time: int
    node: int = -1


def select(entries: Sequence[Entry], kinds: Collection[str] = ()) -> list[Entry]:
    """Keep only the messages of `kinds`: by default all but the BACKGROUND. Raises Misuse for a kind that is absent."""
    seen = {arrow.kind for arrow in _arrows(entries)}
    for kind in kinds:
        if kind not in seen | {ALL_KINDS}:
            raise Misuse(f"the run has no message of kind {kind!r}; {accepted_are(kind, [ALL_KINDS, *sorted(seen)])}")
    selected = seen if ALL_KINDS in kinds else (set(kinds) or seen - BACKGROUND)
    return [entry for entry in entries if entry.what not in _MESSAGES or entry.detail["kind"] in selected]


def around(entries: Sequence[Entry], moment: int, *, led_to: float = 0.75) -> tuple[int, int]:
    """Return the time span (ns) around `moment` that fits one diagram.

    Up to the fraction `led_to` of its arrows arrive by `moment`, and the rest afterwards.
    """
    arrows = _arrows(entries)
    before_max = round(ARROWS_READABLE * led_to)
    before = [arrow.sent for arrow in arrows if arrow.arrived <= moment][-before_max:]
    after = [arrow.arrived for arrow in arrows if arrow.arrived > moment][: ARROWS_READABLE - len(before)]
    return min(before, default=moment), max(after, default=moment)


def before_fork(entries: Sequence[Entry]) -> list[Entry] | None:
    """Return the events up to the first two conflicting final blocks, with only the last messages before each.

    Retransmissions between the two decisions would otherwise push the first out of the diagram. None without a fork.
    """
    first_final: dict[int, Entry] = {}  # by height
    for later in (entry for entry in entries if entry.what == "final"):
        earlier = first_final.setdefault(later.detail["height"], later)
        if earlier.detail["block"] == later.detail["block"]:
            continue
        past = [entry for entry in select(entries) if entry.time <= later.time]
        messages = [index for index, entry in enumerate(past) if entry.what in _MESSAGES]
        per_decision = ARROWS_READABLE // 3
        before_earlier = [index for index in messages if past[index].time <= earlier.time]
        shown = {*before_earlier[-per_decision:], *messages[-per_decision:]}
        return [entry for index, entry in enumerate(past) if index in shown or entry.what not in _MESSAGES]
    return None


class Diagram:
    """Diagram of `entries` (in order of time) between the virtual times `start` and `end` (ns)."""

    def __init__(
        self,
        entries: Sequence[Entry],
        nodes: int,
        *,
        start: int = 0,
        end: int | None = None,
        title: str = "A run",
        liars: Mapping[int, str] | None = None,
        broken: Broken | None = None,
        name_of: Callable[[int], str] = node_name,
    ) -> None:
        """Lay out the diagram; `liars` labels nodes. Raises Misuse without entries or with too many nodes."""
        if not entries or not 1 <= nodes <= NODES_MAX:
            raise Misuse(
                f"a diagram needs events and 1 to {NODES_MAX} nodes, but got {len(entries)} events and {nodes} nodes"
            )
        self._nodes = nodes
        self._name_of = name_of
        self._title = title
        self._liars = liars or {}
        self._broken = broken
        stop = entries[-1].time if end is None else end
        arrows = [arrow for arrow in _arrows(entries) if arrow.sent >= start and arrow.arrived <= stop]
        self._is_truncated = len(arrows) > ARROWS_MAX
        if self._is_truncated:
            arrows = arrows[:ARROWS_MAX]
            stop = arrows[-1].arrived
        self._arrows = arrows
        self._entries = [entry for entry in entries if start <= entry.time <= stop]
        self._scale = self._make_scale(start, max(stop, start + MICROSECOND))
        # The axis spans only what is drawn, and spans come from all entries, since one may begin before the excerpt.
        self._start, self._end = self._scale.start, self._scale.end
        spans = _spans(entries, self._end, name_of)
        self._spans = [span for span in spans if span.start <= self._end and span.end >= self._start]
        sides = dict.fromkeys(span.label for span in self._spans if span.what == "partition")
        self._tint_by_side = dict(zip(sides, cycle(_PARTITION_TINTS)))
        self._colours = _choose_colours(arrows)
        self._marks = self._place_marks(_rank_blocks(entries))

    def svg(self) -> str:
        """Return the SVG text."""
        legend = self._legend()
        # `_legend` emits an empty group for each of its rows, so that they can be counted here.
        legend_rows = legend.count("<g class='legend-row'")
        height = self._y(self._nodes - 1) + _LEGEND_GAP + _LEGEND_ROW_HEIGHT * legend_rows
        parts = [
            f"<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {height}' "
            f"width='{WIDTH}' height='{height}' {_FONT}>",
            f"<rect width='{WIDTH}' height='{height}' rx='8' fill='{_PAPER}'/>",
            self._defs(),
            self._heading(),
            self._axis(),
            *(self._shade(span) for span in self._spans),
            self._lines(),
            # Reversed, so that the first kinds of the legend are drawn on top.
            *reversed([self._draw_arrows(kind, shift=index % 4) for index, kind in enumerate(self._colours)]),
            self._draw_violation(),
            *(self._flag(entry) for entry in self._entries if entry.what == "term-started"),
            *(_draw_mark(mark, self._y(mark.node)) for mark in self._marks),
            legend,
            "</svg>",
        ]
        return "\n".join(part for part in parts if part) + "\n"

    # Coordinates

    def _make_scale(self, start: int, stop: int) -> TimeScale:
        """Map times to x. Gaps between drawn moments that are long compared with the median latency become waits."""
        moments = {time for arrow in self._arrows for time in (arrow.sent, arrow.arrived)}
        moments |= {entry.time for entry in self._entries if entry.what in _DRAWN}
        if self._broken is not None and start <= self._broken.time <= stop:
            moments.add(self._broken.time)
        if len(moments) < 2:
            moments |= {start, stop}
        latencies = [arrow.arrived - arrow.sent for arrow in self._arrows if not arrow.lost]
        return TimeScale(moments, median_low(latencies) if latencies else stop - start, _LEFT + 14, WIDTH - _RIGHT - 14)

    def _x(self, time: int) -> float:
        return self._scale.x(time)

    def _y(self, node: int) -> int:
        return _TOP + 24 + node * _ROW_HEIGHT

    # Parts

    def _defs(self) -> str:
        """Define an arrowhead for each colour, and the hatching."""
        heads = "".join(
            f"<marker id='head-{colour[1:]}' viewBox='0 0 8 8' refX='7.4' refY='4' markerWidth='7' markerHeight='7' "
            f"markerUnits='userSpaceOnUse' orient='auto'><path d='M0 .8 8 4 0 7.2z' fill='{colour}'/></marker>"
            for colour in sorted(set(self._colours.values()))
        )
        hatch = (
            "<pattern id='hatch' width='7' height='7' patternUnits='userSpaceOnUse' patternTransform='rotate(45)'>"
            "<rect width='7' height='7' fill='#fbe4e2'/><rect width='2' height='7' fill='#e9aaa4'/></pattern>"
        )
        return f"<defs>{heads}{hatch}</defs>"

    def _heading(self) -> str:
        length = _format_duration(self._end - self._start)
        cut = f", the first {ARROWS_MAX} messages" if self._is_truncated else f", {len(self._arrows)} messages"
        return (
            f"<text x='{_RIGHT}' y='28' font-size='17' font-weight='600' fill='{_INK}'>{escape(self._title)}</text>"
            f"<text x='{_RIGHT}' y='48' font-size='12' fill='{_FAINT}'>"
            f"{self._nodes} nodes, {length} of virtual time from {self._start / SECOND:.3f} s{cut}</text>"
        )

    def _axis(self) -> str:
        top, bottom = _TOP - 4, self._y(self._nodes - 1) + 28
        parts = []
        for time, label in self._ticks():
            x = self._x(time)
            parts.append(f"<path d='M{x} {top}V{bottom}' stroke='#eceef2'/>")
            parts.append(
                f"<text x='{x}' y='{top - 6}' font-size='11' fill='{_FAINT}' text-anchor='middle'>{label}</text>"
            )
        for wait in self._scale.waits:
            width = round(wait.right - wait.left, 1)
            parts.append(f"<rect x='{wait.left}' y='{top}' width='{width}' height='{bottom - top}' fill='#f4f5f8'/>")
            if width >= _WAIT_LABEL_WIDTH:
                label = f"+ {_format_duration(wait.end - wait.start, digits=3)}"
                parts.append(
                    f"<text x='{round((wait.left + wait.right) / 2, 1)}' y='{bottom - 3}' font-size='10' "
                    f"fill='{_FAINT}' text-anchor='middle'>{label}</text>"
                )
        return "".join(parts)

    def _ticks(self) -> list[tuple[int, str]]:
        """Return round times as ticks, or the ends of the waits if any are shortened."""
        if not self._scale.waits:
            step, unit, name = _tick_spacing(self._end - self._start)
            first = -(-self._start // step) * step  # rounded up to a multiple of `step`
            return [(time, f"{time / unit:g} {name}") for time in range(first, self._end + 1, step)]
        ticks: list[tuple[int, str]] = []
        for time in (self._start, *(wait.end for wait in self._scale.waits)):
            if not ticks or self._x(time) - self._x(ticks[-1][0]) >= _TICK_DISTANCE:
                ticks.append((time, f"{time / SECOND:.3f} s"))
        return ticks

    def _lines(self) -> str:
        parts = []
        for node in range(self._nodes):
            y = self._y(node)
            colour = _LIAR if node in self._liars else _INK
            parts.append(f"<path d='M{_LEFT} {y}H{WIDTH - _RIGHT}' stroke='{colour}' stroke-width='1.3'/>")
            parts.append(
                f"<text x='{_LEFT - 10}' y='{y + 5}' font-size='14' font-weight='600' text-anchor='end' "
                f"fill='{colour}'>{self._name_of(node)}</text>"
            )
            if node in self._liars:
                parts.append(
                    f"<text x='{_LEFT - 10}' y='{y + 19}' font-size='10.5' text-anchor='end' fill='{_LIAR}'>"
                    f"{escape(self._liars[node])}</text>"
                )
        return "".join(parts)

    def _draw_violation(self) -> str:
        """Draw the marker of a violated property."""
        if self._broken is None or not self._start <= self._broken.time <= self._end:
            return ""
        x, node = self._x(self._broken.time), self._broken.node
        where = f" at {self._name_of(node)}" if node >= 0 else ""
        ring = f"<circle cx='{x}' cy='{self._y(node)}' r='17' fill='none' stroke-width='3'/>" if node >= 0 else ""
        anchor = "end" if x > WIDTH / 2 else "start"
        return (
            f"<g stroke='{_ALERT}'><path d='M{x} {_TOP - 26}V{self._y(self._nodes - 1) + 28}' stroke-dasharray='5 4'/>"
            f"{ring}</g><text x='{x}' y='{_TOP - 29}' font-size='13' font-weight='600' fill='{_ALERT}' "
            f"text-anchor='{anchor}'>{escape(self._broken.what)} violated{where}</text>"
        )

    def _shade(self, span: _Span) -> str:
        x, y = self._x(span.start), self._y(span.node)
        width = max(2.0, round(self._x(span.end) - x, 1))
        fill = self._tint_by_side.get(span.label, "url(#hatch)")
        body = f"<rect x='{x}' y='{y - 24}' width='{width}' height='48' rx='4' fill='{fill}'/>"
        # A line marks the span's start, because a short span is easily overlooked.
        began = f"<path d='M{x} {y - 24}v48' stroke='{_ALERT}' stroke-width='2'/>" if span.start >= self._start else ""
        return body + began

    def _draw_arrows(self, kind: str, shift: int) -> str:
        """Draw the messages of one kind, `shift` pixels to the right, so that kinds sent together stay visible."""
        colour, parts = self._colours[kind], []
        for arrow in (arrow for arrow in self._arrows if arrow.kind == kind):
            x1, y1, y2 = round(self._x(arrow.sent)), self._y(arrow.sender), self._y(arrow.receiver)
            name = f"<title>{escape(kind)} {self._name_of(arrow.sender)} to {self._name_of(arrow.receiver)}</title>"
            if arrow.lost:
                line = f"M{x1} {y1}l12 {round((y2 - y1) * 0.3)}m-3-3l6 6m0-6l-6 6"  # a short stub that ends in a cross
                parts.append(f"<g marker-end='none'>{name}<path d='{line}'/></g>")
            else:
                parts.append(f"<path d='M{x1} {y1}L{round(self._x(arrow.arrived))} {y2}'>{name}</path>")
        style = f"fill='none' stroke='{colour}' stroke-width='1.2' marker-end='url(#head-{colour[1:]})'"
        return f"<g {style} transform='translate({shift})'>{''.join(parts)}</g>"

    def _flag(self, entry: Entry) -> str:
        """Draw the start of a term at one node."""
        x, y = round(self._x(entry.time)), self._y(entry.node)
        return (
            f"<path d='M{x} {y}v-26' stroke='{_INK}'/><rect x='{x - 46}' y='{y - 29}' width='46' height='15' rx='3' "
            f"fill='{_INK}'/><text x='{x - 23}' y='{y - 18}' font-size='10' fill='{_PAPER}' text-anchor='middle'>"
            f"term {entry.detail['term']}</text>"
        )

    def _place_marks(self, ranked_blocks: Mapping[int, Sequence[str]]) -> list[_Mark]:
        """Return the marks of blocks, one per position: that of the greatest height, and of these the latest."""
        marks: dict[tuple[int, int], _Mark] = {}
        for entry in self._entries:
            height = entry.detail.get("height")
            if entry.what not in _MARKED or not isinstance(height, int):
                continue
            block, x = str(entry.detail["block"]), round(self._x(entry.time))
            colour = _BLOCK_COLOURS[ranked_blocks[height].index(block) % len(_BLOCK_COLOURS)]
            mark = _Mark(entry.node, x, height, block, entry.what, colour)
            # Positions are buckets of 3 pixels on a node's line.
            position = (entry.node, x // 3)
            occupant = marks.get(position, mark)
            # A miner's own block keeps its square when it becomes the head.
            keeps_square = occupant.what == "found" and occupant.block == block and mark.what == "head"
            if height >= occupant.height and not keeps_square:
                marks[position] = mark
        return list(marks.values())

    def _legend(self) -> str:
        """Draw an item (label, colour, shape) for each symbol in use, in as many rows as they need."""
        counts = Counter(arrow.kind for arrow in self._arrows)
        items = [(f"{kind} ({counts[kind]})", self._colours[kind], "arrow") for kind in self._colours]
        if any(arrow.lost for arrow in self._arrows):
            items.append(("lost", _FAINT, "cross"))
        items += [(label, tint, "box") for label, tint in self._tint_by_side.items()]
        items += [(what, "url(#hatch)", "box") for what in sorted({span.what for span in self._spans} - {"partition"})]
        marked = {mark.what for mark in self._marks}
        names = {"found": "mined block", "head": "new head", "final": "final"}
        items += [(name, _INK, what) for what, name in names.items() if what in marked]
        if any(mark.colour != _INK for mark in self._marks):
            items.append(("other block of that height", _BLOCK_COLOURS[1], "head"))
        parts = ["<g class='legend-row'/>"]
        x, y = _RIGHT, self._y(self._nodes - 1) + _LEGEND_GAP
        for label, colour, shape in items:
            width = 44 + round(6.6 * len(label))  # the symbol, and an estimate of the text's width
            if x + width > WIDTH - _RIGHT:
                x, y = _RIGHT, y + _LEGEND_ROW_HEIGHT
                parts.append("<g class='legend-row'/>")
            parts.append(_legend_symbol(shape, colour, x, y))
            parts.append(f"<text x='{x + 32}' y='{y + 4}' font-size='12' fill='{_INK}'>{escape(label)}</text>")
            x += width
        return "".join(parts)


def _draw_mark(mark: _Mark, y: int) -> str:
    return (
        f"<g><title>{mark.what} {mark.height} {mark.block}</title>{_shape(mark.what, mark.colour, mark.x, y, 9)}"
        f"<text x='{mark.x}' y='{y + 4}' font-size='11' font-weight='600' fill='#fff' text-anchor='middle'>"
        f"{mark.height}</text></g>"
    )


def _shape(what: str, colour: str, x: int, y: int, radius: int) -> str:
    """Draw a square for a mined block, a disc for a head, and a disc in a ring for a final block."""
    if what == "found":
        return f"<rect x='{x - radius}' y='{y - radius}' width='{2 * radius}' height='{2 * radius}' fill='{colour}'/>"
    ring = f"<circle cx='{x}' cy='{y}' r='{radius + 3}' fill='{_PAPER}' stroke='{colour}' stroke-width='1.4'/>"
    return f"{ring if what == 'final' else ''}<circle cx='{x}' cy='{y}' r='{radius}' fill='{colour}'/>"


def _legend_symbol(shape: str, colour: str, x: int, y: int) -> str:
    if shape == "arrow":
        return f"<path d='M{x} {y}H{x + 25}' stroke='{colour}' stroke-width='2' marker-end='url(#head-{colour[1:]})'/>"
    if shape == "cross":
        return f"<path d='M{x + 9} {y - 4}l8 8m0-8l-8 8' stroke='{colour}' stroke-width='2'/>"
    if shape == "box":
        return f"<rect x='{x}' y='{y - 7}' width='25' height='14' rx='3' fill='{colour}' stroke='#e3d9c5'/>"
    return _shape(shape, colour, x + 13, y, 6)


def _arrows(entries: Sequence[Entry]) -> list[_Arrow]:
    arrows = []
    for entry in entries:
        detail = entry.detail
        if entry.what == "receive":
            arrows.append(_Arrow(detail["kind"], detail["from"], entry.node, detail["sent"], entry.time, lost=False))
        elif entry.what == "lost":
            arrows.append(_Arrow(detail["kind"], entry.node, detail["to"], detail["sent"], entry.time, lost=True))
    return arrows


def _rank_blocks(entries: Sequence[Entry]) -> dict[int, list[str]]:
    """Return the blocks of each height: those that stayed adopted, then those never adopted, then reverted ones."""
    adopted, unadopted, reverted = range(3)
    ranks: dict[int, dict[str, int]] = defaultdict(dict)  # height -> block -> rank
    chains: dict[int, dict[int, str]] = defaultdict(dict)  # node -> height -> block
    for entry in entries:
        height = entry.detail.get("height")
        if entry.what not in _MARKED or not isinstance(height, int):
            continue
        block, chain = str(entry.detail["block"]), chains[entry.node]
        if entry.what == "found":
            ranks[height].setdefault(block, unadopted)
            continue
        if entry.detail.get("removed"):  # a reorganisation reverts the node's blocks above the common ancestor
            for old_height in [known for known in chain if known > height - entry.detail["added"]]:
                old_block = chain.pop(old_height)
                ranks[old_height][old_block] = reverted
        chain[height] = block
        ranks[height][block] = adopted
    return {height: sorted(blocks, key=blocks.__getitem__) for height, blocks in ranks.items()}


def _spans(entries: Sequence[Entry], end: int, name_of: Callable[[int], str]) -> list[_Span]:
    """Return the spans of crashes, partitions and pauses. One that the log leaves open lasts until `end`."""
    start_event_of = {"restart": "crash", "heal": "partition", "resume": "pause"}
    names = {"crash": "down", "partition": "partition", "pause": "paused"}
    open_since: dict[tuple[str, int], Entry] = {}
    spans = []

    def close(what: str, node: int, until: int) -> None:
        began = open_since.pop((what, node), None)
        if began is not None:
            side = began.detail.get("with", ())  # the nodes on this side of a partition
            members = " ".join(map(name_of, side)) if len(side) <= 8 else f"{name_of(min(side))} and others"
            label = f"{'one-way ' if began.detail.get('one_way') else ''}partition: {members}" if side else names[what]
            spans.append(_Span(names[what], node, began.time, until, label))

    for entry in entries:
        if entry.what in names:
            open_since.setdefault((entry.what, entry.node), entry)
        elif entry.what in start_event_of:
            close(start_event_of[entry.what], entry.node, entry.time)
    for what, node in list(open_since):
        close(what, node, end)
    # Partitions come first, so that their tints do not cover the hatching.
    return sorted(spans, key=lambda span: (span.what != "partition", span.start, span.node))


def _choose_colours(arrows: Sequence[_Arrow]) -> dict[str, str]:
    """Colour the kinds in the legend's order: as in COLOURS, then by name. Spare colours replace taken ones."""
    seen = {arrow.kind for arrow in arrows}
    spare = cycle(_SPARE_COLOURS)
    chosen: dict[str, str] = {}
    for kind in (*(kind for kind in COLOURS if kind in seen), *sorted(seen - COLOURS.keys())):
        is_free = kind in COLOURS and COLOURS[kind] not in chosen.values()
        chosen[kind] = COLOURS[kind] if is_free else next(spare)
    return chosen


def _tick_spacing(span: int) -> tuple[int, int, str]:
    """Return (tick distance in ns, ns per displayed unit, unit name) for at most 10 whole steps in `span` ns.

    The distance is 1, 2 or 5 times a power of ten.
    """
    if span >= 2 * SECOND:
        unit, name = SECOND, "s"
    elif span >= 20 * MICROSECOND:
        unit, name = MILLISECOND, "ms"
    else:
        unit, name = MICROSECOND, "us"
    step = 1
    while span // step > 10:
        sufficient_factors = [factor for factor in (2, 5) if span // (step * factor) <= 10]
        step *= min(sufficient_factors, default=10)
    return step, unit, name


def _format_duration(time: int, digits: int = 4) -> str:
    """Format ns to `digits` significant digits. The early switch to seconds and the second `g` both avoid "1e+03"."""
    if time >= SECOND - MILLISECOND // 2:
        return f"{float(f'{time / SECOND:.{digits}g}'):g} s"
    return f"{time / MILLISECOND:.{digits}g} ms"
