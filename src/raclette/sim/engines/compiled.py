"""Compiled loops that simulate voting protocols: arrival times of a broadcast, and sorted lists of votes in flight.

The first half, called by `fast_links`, mirrors `links.LinkModel`. A *frame* is one message on a *link* (one direction),
and its *fate* is its arrival time or loss. A node's *calendar* holds the spans of time in which its receiving port is
booked, as *edges*: each span's begin and end.

The second half, called by `rows` and `fast_delivery`, holds votes back until their count at a node reaches a
*threshold*, such as a quorum; a *wake* then hands them to the node's consensus engine. A *row* holds the votes for one
value in one phase, view and height. Inserting into these nearly sorted lists is cheaper than one heap of all pending
votes.

All functions use only integers and the caller's buffers. Times are in ns.
"""

from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.sim.engines.fault_plan import MILLION, NEVER
from raclette.sim.fast.arithmetic import draw, mix, product3
from raclette.sim.models import PHASE_SHIFT
from raclette.sim.ports import BURST_NS, PAUSE_SHIFT

Words = npt.NDArray[Any]

U64 = np.uint64
# The encoding of a vote, which `Book` describes.
KEY_SHIFT = 40
ALONE, OWN = 1 << 20, 1 << 21
WHEN, KEY, WHO = 0, 1, 2
AUTHOR_MASK = ALONE - 1
# Delay laws: a constant plus uniform jitter, a table of quantiles, or a call of the network model in Python.
CONSTANT, QUANTILES, ASKED = 0, 1, 2
# Why `launch` returned early.
DELAY_WANTED, CALENDAR_FULL = 0, 1
# Columns of `LinkArrays.ports`: two rates in bits per second (0: no such port), and the calendar's edges in use.
UPLOAD, DOWNLOAD, EDGES = 0, 1, 2
# Columns of `LinkArrays.state`: the next frame's number, the last in-order arrival, the bits per second, and how long
# the link has occupied the receiving port without a pause.
NEXT_NUMBER, LAST_ARRIVAL, RATE, BURST = range(4)
# Indices of `LinkArrays.figures`: the delay law, its constant part, its jitter, whether the first quantile (the tail)
# is computed exactly, the longest extra delay of a reordered or duplicated frame, the shift from a draw to its
# quantile, and how long a link keeps one draw of its delay (0: for one frame).
LAW, BASE_DELAY, JITTER, HAS_TAIL, LATE_LIMIT, QUANTILE_SHIFT, DELAY_PERIOD = range(7)
# Columns of `LinkArrays.noise`, in the order of `fault_plan.LinkNoise`. `LinkArrays.spans` has the first two.
BEGIN, END, LOSS_PPM, DUPLICATE_PPM, REORDER_PPM = range(5)
# Columns of `LinkArrays.down`.
DOWN_NODE, DOWN_BEGIN, DOWN_END = range(3)
# Rows of `LinkArrays.fates`, in the order of `links.Fate`.
FATE_ARRIVAL, FATE_DUPLICATE, FATE_NUMBER = range(3)
# Columns of `Book.limits` and `Book.again`.
USELESS_FROM, SPENT_FROM = range(2)
AGAIN_NODE, AGAIN_TIME, AGAIN_NUMBER, AGAIN_OVERTAKEN = range(4)
_PHASE_SHIFT = U64(PHASE_SHIFT)
_MASK63 = np.int64((1 << 63) - 1)
# Negative arrival times, as in `links`: random loss, a blocked link, or a crash.
_LOST, _SHUT, _DOWN = -1, -2, -3


def _chance(key: Number, counter: Number, ppm: Number) -> bool:
    """Return True for `ppm` of a million draws."""
    return bool(ppm > 0 and product3(draw(key, U64(counter)), MILLION, 1, 64) < ppm)


def _noise_at(noise: Words, time: Number) -> Number:
    """Return the row of `noise` that applies at `time`, or -1."""
    for index in range(len(noise) - 1, -1, -1):
        if noise[index, BEGIN] <= time < noise[index, END]:
            return index
    return -1


def _is_shut(spans: Words, pairs: Words, sender: Number, receiver: Number, finish: Number, arrival: Number) -> bool:
    for index in range(len(spans)):
        begin, end = spans[index, BEGIN], spans[index, END]
        if (begin <= finish < end or begin <= arrival < end) and pairs[index, sender, receiver]:
            return True
    return False


def _is_down(down: Words, node: Number, time: Number) -> bool:
    is_down = False
    for index in range(len(down)):
        is_down |= down[index, DOWN_NODE] == node and down[index, DOWN_BEGIN] <= time < down[index, DOWN_END]
    return is_down


def _crashes(down: Words, node: Number, after: Number, until: Number) -> bool:
    crashes = False
    for index in range(len(down)):
        crashes |= down[index, DOWN_NODE] == node and after < down[index, DOWN_BEGIN] <= until
    return crashes


def _summary(fates: Words, count: Number) -> tuple[Number, Number, Number, Number, Number, Number]:
    """Return (arrivals, lost to noise, to blocked links, to crashes, last arrival time, duplicates)."""
    arriving, lost, shut, down, latest, duplicates = 0, 0, 0, 0, 0, 0
    for index in range(count):
        arrival, duplicate_at = fates[FATE_ARRIVAL, index], fates[FATE_DUPLICATE, index]
        arriving += arrival > 0
        lost += arrival == _LOST
        shut += arrival == _SHUT
        down += arrival == _DOWN
        latest = max(latest, arrival, duplicate_at)
        duplicates += duplicate_at > 0
    return arriving + duplicates, lost, shut, down, latest, duplicates


class LinkArrays(NamedTuple):
    """The arrays of `launch`. A link's index is sender * nodes + receiver."""

    state: Words  # by link
    keys: Words  # by link: its random key
    free: Words  # by node: when its uplink is idle
    figures: Words  # the parameters of delays
    quantiles: Words  # delays by the sender's region, the receiver's region and quantile
    places: Words  # by node: its region
    noise: Words  # the periods of random loss, duplication and reordering
    spans: Words  # the periods in which links are blocked
    pairs: Words  # by such a period, sender and receiver: whether the link is blocked
    down: Words  # the periods in which a node is down
    fates: Words  # the output, with a column for each receiver
    ports: Words  # by node
    edges: Words  # by node: its calendar, ascending


def _book(w: LinkArrays, node: Number, begin: Number, length: Number) -> Number:
    """Book `length` of free port time from `begin` on, and return its end, as `ports.Calendar.book` does.

    One merged span (low, high) replaces `edges[first:after]`. There must be room for one more span.
    """
    edges, count = w.edges[node], w.ports[node, EDGES]
    first = count
    while first > 0 and edges[first - 1] >= begin:
        first -= 1
    after, low, time = first, begin, begin
    if first & 1:  # `begin` lies within a booked span
        low, time = edges[first - 1], edges[first]
        first, after = first - 1, first + 1
    while after < count and edges[after] - time < length:
        length -= edges[after] - time
        time = edges[after + 1]
        after += 2
    end = time + length
    high = end
    if after < count and edges[after] == end:
        high = edges[after + 1]
        after += 2
    shift = first + 2 - after
    if shift > 0:
        for at in range(count - 1, after - 1, -1):
            edges[at + 2] = edges[at]
    elif shift < 0:
        for at in range(after, count):
            edges[at + shift] = edges[at]
    edges[first], edges[first + 1] = low, high
    w.ports[node, EDGES] = count + shift
    return end


def _make_room(w: LinkArrays, node: Number, now: Number) -> bool:
    """Remove the past spans of a calendar; return whether half of it is free then."""
    edges, count = w.edges[node], w.ports[node, EDGES]
    past = 0
    while past < count and edges[past + 1] < now:
        past += 2
    for at in range(past, count):
        edges[at - past] = edges[at]
    w.ports[node, EDGES] = count - past
    return bool(2 * (count - past) <= len(edges))


def _in_turn(w: LinkArrays, link: Number, begin: Number, receiving: Number) -> Number:
    """Return when a frame may begin at the receiving port: after the link's last frame, and after its pause."""
    burst = 0
    if begin <= w.state[link, LAST_ARRIVAL]:
        begin, burst = w.state[link, LAST_ARRIVAL], w.state[link, BURST]
        if burst >= BURST_NS:
            begin, burst = begin + (burst >> PAUSE_SHIFT), 0
    w.state[link, BURST] = burst + receiving
    return begin


def _obstacle(w: LinkArrays, now: Number, sender: Number, receiver: Number, finish: Number, arrival: Number) -> Number:
    """Return _SHUT or _DOWN if the plan stops the frame, else 0."""
    if _is_shut(w.spans, w.pairs, sender, receiver, finish, arrival):
        return _SHUT
    if _crashes(w.down, sender, now, finish) or _is_down(w.down, receiver, arrival):
        return _DOWN
    return 0


def _interruption(
    w: LinkArrays, now: Number, sender: Number, receiver: Number, flight: Number, due: Number, arrival: Number
) -> Number:
    """Return _SHUT or _DOWN if a fault begins while a frame waits for the port from `due` to `arrival`, else 0."""
    for index in range(len(w.spans)):
        if due < w.spans[index, BEGIN] <= arrival and w.pairs[index, sender, receiver]:
            return _SHUT
    if _crashes(w.down, sender, now, arrival - flight) or _crashes(w.down, receiver, due, arrival):
        return _DOWN
    return 0


@compiled
def delay_draw(w: LinkArrays, link: Number, start: Number) -> Number:
    """Return the draw behind the delay of the link's next frame, whose first bit leaves at `start`."""
    number = w.state[link, NEXT_NUMBER]
    if w.figures[DELAY_PERIOD]:
        number = (start + np.int64(w.keys[link] >> _PHASE_SHIFT)) // w.figures[DELAY_PERIOD]
    return draw(w.keys[link], U64(8 * number + 1))


def _fate(
    w: LinkArrays,
    now: Number,
    sender: Number,
    receiver: Number,
    finish: Number,
    due: Number,
    flight: Number,
    receiving: Number,
) -> tuple[Number, Number]:
    """Return a frame's arrival (or why there is none), and that of its duplicate (0: none).

    Its last bit leaves at `finish`. On an idle path it arrives at `due`, `flight` ns after the end of its transfer. It
    occupies the receiving port for `receiving` ns.
    """
    link = sender * len(w.free) + receiver
    number = w.state[link, NEXT_NUMBER]
    base = 8 * number + 1  # each frame has eight draws; `links._draw` lists their purposes
    w.state[link, NEXT_NUMBER] = number + 1
    noise_row = _noise_at(w.noise, finish)
    if noise_row >= 0 and _chance(w.keys[link], base + 1, w.noise[noise_row, LOSS_PPM]):
        return _LOST, 0
    is_late = noise_row >= 0 and bool(_chance(w.keys[link], base + 2, w.noise[noise_row, REORDER_PPM]))
    if is_late:
        late = product3(draw(w.keys[link], U64(base + 3)), w.figures[LATE_LIMIT], 1, 64)
        due, flight = due + late, flight + late
    arrival = due
    if receiving:
        reason = _obstacle(w, now, sender, receiver, finish, due)
        if not reason:
            earliest = due if is_late else max(due, w.state[link, LAST_ARRIVAL] + receiving)
            reason = _interruption(w, now, sender, receiver, flight, due, earliest)
        if reason:
            return reason, 0
        begin = arrival - receiving
        if not is_late:
            begin = _in_turn(w, link, begin, receiving)
        arrival = _book(w, receiver, begin, receiving)
    if not is_late:
        arrival = max(arrival, w.state[link, LAST_ARRIVAL] + 1)
        w.state[link, LAST_ARRIVAL] = arrival
    reason = _interruption(w, now, sender, receiver, flight, due, arrival) if receiving else 0
    if not reason:
        reason = _obstacle(w, now, sender, receiver, finish, arrival)
    if reason:
        return reason, 0
    duplicate_at = 0
    if noise_row >= 0 and _chance(w.keys[link], base + 4, w.noise[noise_row, DUPLICATE_PPM]):
        w.state[link, NEXT_NUMBER] = number + 2
        duplicate_at = arrival + 1 + product3(draw(w.keys[link], U64(base + 5)), w.figures[LATE_LIMIT], 1, 64)
        if receiving:
            duplicate_at = _book(w, receiver, max(arrival, duplicate_at - receiving), receiving)
        if _is_down(w.down, receiver, duplicate_at):
            duplicate_at = 0
    return arrival, duplicate_at


@compiled
def launch(
    w: LinkArrays, now: Number, sender: Number, first: Number, asked: Number, bits: Number, receivers: Words
) -> tuple[Number, Number, Number, Number, Number, Number, Number]:
    """Do `links.LinkModel.launch` from receiver `first` on, writing arrivals, duplicates and numbers to `fates`.

    Returns the position reached and `_summary`. On an early return the second result is CALENDAR_FULL (grow `edges`) or
    DELAY_WANTED (compute the next receiver's delay and pass it as `asked`; 0: none).

    `bits` is the frame's bits times 10**9, so that dividing it by a rate gives ns.
    """
    nodes = len(w.free)
    law, constant, jitter = w.figures[LAW], w.figures[BASE_DELAY], w.figures[JITTER]
    clock = max(now, w.free[sender])
    upload = w.ports[sender, UPLOAD]
    upload_ns = bits // upload if upload else 0
    for position in range(first, len(receivers)):
        receiver = receivers[position]
        link = sender * nodes + receiver
        w.free[sender] = clock
        # A frame and its second copy add at most four edges.
        if w.ports[receiver, EDGES] + 4 > w.edges.shape[1] and not _make_room(w, receiver, now):
            return position, CALENDAR_FULL, 0, 0, 0, 0, 0
        if law == CONSTANT:
            delay = constant
            if jitter:
                delay += product3(delay_draw(w, link, clock), jitter, 1, 64)
        elif asked:
            delay, asked = asked, 0
        elif law == QUANTILES:
            quantile = np.int64(delay_draw(w, link, clock) >> U64(w.figures[QUANTILE_SHIFT]))
            if quantile == 0 and w.figures[HAS_TAIL]:
                return position, DELAY_WANTED, 0, 0, 0, 0, 0
            delay = constant + w.quantiles[w.places[sender], w.places[receiver], quantile]
        else:
            return position, DELAY_WANTED, 0, 0, 0, 0, 0
        # `models.transfer_times`, without a division where rates are equal.
        rate, download = w.state[link, RATE], w.ports[receiver, DOWNLOAD]
        path, receiving = upload_ns, 0
        if rate != upload:
            path = bits // rate if rate else 0
        if download:
            receiving = max(1, path if download == rate else bits // download)
        sending = upload_ns if upload else path
        due = clock + max(path, max(sending, receiving)) + max(1, delay)
        clock += sending
        w.fates[FATE_NUMBER, position] = w.state[link, NEXT_NUMBER]
        arrival, duplicate_at = _fate(w, now, sender, receiver, clock, due, max(1, delay), receiving)
        w.fates[FATE_ARRIVAL, position], w.fates[FATE_DUPLICATE, position] = arrival, duplicate_at
    w.free[sender] = clock
    arriving, lost, shut, down, latest, duplicates = _summary(w.fates, len(receivers))
    return len(receivers), arriving, lost, shut, down, latest, duplicates


@compiled
def link_keys(seed_key: Number, nodes: Number, keys: Words) -> None:
    """Fill `keys` with `links.link_key` of every direction."""
    for sender in range(nodes):
        for receiver in range(nodes):
            keys[sender * nodes + receiver] = mix(seed_key ^ U64(sender << 24 | receiver))


# --- rows of votes ------------------------------------------------------------------------------------------------


class Book(NamedTuple):
    """Arrays of all rows. `votes[row, receiver]` holds arrived and in-flight votes in order of arrival.

    A vote is (WHEN, KEY, WHO). KEY, its *order*, breaks ties in time: sender << KEY_SHIFT | frame number. WHO, its
    *tag*, is the author, with ALONE set if it is delivered singly and OWN for the receiver's own vote. So a tag below
    ALONE marks a vote that is handed over from the row.
    """

    votes: Words
    filled: Words  # by row and node: the number of votes
    handed: Words  # by row and node: how many of the first votes the engine has received
    stage: Words  # by row and node: the index of the next threshold
    contents: Words  # by row and author: 63 bits of the vote's hash, for the run's trace
    spoke: Words  # by row and author: whether it has sent a vote
    limits: Words  # by row: the final heights that make its votes irrelevant (`VoteInfo`)
    listeners: Words  # by node: whether any vote was sent by it or to it
    again: Words  # the output of `file_votes`
    authors: Words  # the output of `take`


def _insert(b: Book, row: Number, node: Number, time: Number, order: Number, tag: Number) -> Number:
    """Insert a vote after its equals; return its index."""
    votes = b.votes[row, node]
    index = b.filled[row, node]
    while index > 0 and (
        votes[index - 1, WHEN] > time or (votes[index - 1, WHEN] == time and votes[index - 1, KEY] > order)
    ):
        before = index - 1
        votes[index, WHEN], votes[index, KEY], votes[index, WHO] = (
            votes[before, WHEN],
            votes[before, KEY],
            votes[before, WHO],
        )
        index -= 1
    votes[index, WHEN], votes[index, KEY], votes[index, WHO] = time, order, tag
    b.filled[row, node] += 1
    return index


@compiled
def find(b: Book, row: Number, node: Number, author: Number) -> Number:
    """Return the index of an author's vote, or -1."""
    votes = b.votes[row, node]
    for index in range(b.filled[row, node]):
        if votes[index, WHO] & AUTHOR_MASK == author:
            return index
    return -1


@compiled
def is_closed(b: Book, row: Number, node: Number, final: Number, thresholds: Words) -> Number:
    """Return whether the row's votes can no longer affect `node`, whose last final block is `final`."""
    return b.limits[row, USELESS_FROM] <= final or (
        b.limits[row, SPENT_FROM] <= final and b.stage[row, node] == len(thresholds)
    )


@compiled
def next_wake(b: Book, row: Number, thresholds: Words) -> tuple[Number, Number, Number]:
    """Return (time, node, key) of the first count that reaches its next threshold; time is NEVER if none does."""
    earliest, earliest_node, key = NEVER, 0, 0
    for node in range(b.filled.shape[1]):
        stage = b.stage[row, node]
        if stage == len(thresholds) or b.filled[row, node] < thresholds[stage]:
            continue
        index = thresholds[stage] - 1
        time = b.votes[row, node, index, WHEN]
        if time < earliest:
            earliest, earliest_node, key = time, node, b.votes[row, node, index, KEY]
    return earliest, earliest_node, key


@compiled
def file_votes(
    b: Book,
    row: Number,
    sender: Number,
    tag: Number,
    content: Number,
    final: Number,
    now: Number,
    own: Number,
    receivers: Words,
    fates: Words,
    thresholds: Words,
) -> tuple[Number, Number, Number, Number, Number]:
    """Insert a vote at its sender with the order `own` unless `is_closed`, and at every receiver that it reaches.

    Later copies go to `again` as (receiver, time, number, 1 if it is an overtaken earlier envelope). Returns the result
    of `insert_own`, the number of such copies, and the result of `next_wake`.
    """
    is_repeated = b.spoke[row, sender]
    b.spoke[row, sender], b.listeners[sender] = 1, 1
    if tag < ALONE:
        b.contents[row, sender] = content
    reached = 0
    if not is_closed(b, row, sender, final, thresholds):
        reached = insert_own(b, row, sender, now, own, sender | OWN, thresholds)
    repeats = 0
    for position in range(len(receivers)):
        arrival, duplicate_at, number = (
            fates[FATE_ARRIVAL, position],
            fates[FATE_DUPLICATE, position],
            fates[FATE_NUMBER, position],
        )
        node = receivers[position]
        b.listeners[node] = 1
        if arrival < 0:
            continue
        # A row keeps only the copy of an author's vote that arrives first.
        existing = find(b, row, node, sender) if is_repeated else -1
        if existing >= 0 and b.votes[row, node, existing, WHEN] < arrival:
            repeats = _repeat(b, repeats, node, arrival, number, 0)
        else:
            if existing >= 0:
                if b.votes[row, node, existing, WHO] < ALONE:
                    old_number = b.votes[row, node, existing, KEY] & ((1 << KEY_SHIFT) - 1)
                    repeats = _repeat(b, repeats, node, b.votes[row, node, existing, WHEN], old_number, 1)
                _remove(b, row, node, existing)
            _insert(b, row, node, arrival, sender << KEY_SHIFT | number, tag)
        if duplicate_at:
            repeats = _repeat(b, repeats, node, duplicate_at, number + 1, 0)
    time, node, key = next_wake(b, row, thresholds)
    return reached, repeats, time, node, key


def _repeat(b: Book, repeats: Number, node: Number, time: Number, number: Number, overtaken: Number) -> Number:
    """Append a copy to `again`, which has `repeats` rows so far; return the new number of rows."""
    again = b.again
    (
        again[repeats, AGAIN_NODE],
        again[repeats, AGAIN_TIME],
        again[repeats, AGAIN_NUMBER],
        again[repeats, AGAIN_OVERTAKEN],
    ) = node, time, number, overtaken
    return repeats + 1


def _remove(b: Book, row: Number, node: Number, index: Number) -> None:
    votes = b.votes[row, node]
    last = b.filled[row, node] - 1
    for at in range(index, last):
        votes[at, WHEN] = votes[at + 1, WHEN]
        votes[at, KEY] = votes[at + 1, KEY]
        votes[at, WHO] = votes[at + 1, WHO]
    b.filled[row, node] = last


@compiled
def arrived(b: Book, row: Number, node: Number, now: Number, limit: Number) -> Number:
    """Count the votes that have arrived by `now`, including those of that instant up to order `limit`."""
    votes = b.votes[row, node]
    count = b.filled[row, node]
    while count > 0 and (
        votes[count - 1, WHEN] > now or (votes[count - 1, WHEN] == now and votes[count - 1, KEY] > limit)
    ):
        count -= 1
    return count


@compiled
def take(b: Book, row: Number, node: Number, count: Number) -> tuple[Number, Number]:
    """Hand over the first `count` votes, except those already handed over, delivered singly or the node's own.

    Writes their authors to `authors`; returns their number and the sum of their contents.
    """
    taken = 0
    total = 0
    for index in range(b.handed[row, node], count):
        tag = b.votes[row, node, index, WHO]
        if tag < ALONE:
            b.authors[taken] = tag
            total = (total + b.contents[row, tag]) & _MASK63
            taken += 1
    b.handed[row, node] = max(b.handed[row, node], count)
    return taken, total


@compiled
def wake_up(
    b: Book, row: Number, node: Number, final: Number, thresholds: Words
) -> tuple[Number, Number, Number, Number, Number]:
    """Advance past a reached threshold; return the results of `take` ((0, 0) if `is_closed`) and `next_wake`."""
    reached = thresholds[b.stage[row, node]]
    taken, total = 0, 0
    if not is_closed(b, row, node, final, thresholds):
        taken, total = take(b, row, node, reached)
    b.stage[row, node] += 1
    time, next_node, key = next_wake(b, row, thresholds)
    return taken, total, time, next_node, key


@compiled
def insert_own(
    b: Book, row: Number, node: Number, now: Number, limit: Number, tag: Number, thresholds: Words
) -> Number:
    """Count a vote from now on, unless its author has one; return the count if it is the next threshold, else 0.

    `limit` is the vote's order, which puts it after the votes that have already arrived in this instant.
    """
    if find(b, row, node, tag & AUTHOR_MASK) >= 0:
        return 0
    index = _insert(b, row, node, now, limit, tag)
    stage = b.stage[row, node]
    if stage < len(thresholds) and index + 1 == thresholds[stage]:
        b.stage[row, node] = stage + 1
        return index + 1
    return 0


@compiled
def forget(b: Book, row: Number, node: Number, now: Number) -> None:
    """Drop the arrived votes and keep those in flight."""
    votes = b.votes[row, node]
    gone = 0
    while gone < b.filled[row, node] and votes[gone, WHEN] < now:
        gone += 1
    for at in range(gone, b.filled[row, node]):
        votes[at - gone, WHEN] = votes[at, WHEN]
        votes[at - gone, KEY] = votes[at, KEY]
        votes[at - gone, WHO] = votes[at, WHO]
    b.filled[row, node] -= gone
    b.handed[row, node] = 0
    b.stage[row, node] = 0
