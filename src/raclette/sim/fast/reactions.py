"""Compiled loop of `shared`, which replays memoised engine results.

A *state* numbers equivalent engines (`shared.Comparable`). An *event* is an arriving block (its slot), a timer
(negative) or the start (0). A *move* maps a state and an event to a list of effects and the next state. Without a move,
or for an engine without a likeness (state -1), the loop returns to Python, which calls the engine. Memoised events are
logged, so that they can be replayed to the engine later.
"""

from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.sim.fast.block_relay import OUT_NODE, OUT_PEER, OUT_SLOT, OUT_TIME, ROW, RelayArrays, announce, hold
from raclette.sim.fast.pending import (
    DUE_AT,
    FINISHED,
    FIRST_END,
    HEAD,
    MEAN,
    MESSAGE,
    NOTHING,
    SEARCH_ENDS,
    SHARED,
    SHARED_REASONS,
    SHARED_ROWS,
    TIMERS,
    coming,
    deliver,
    end_search,
    idle,
    lacking,
    set_timer,
    start_search,
    stop_search,
    take_timer,
)
from raclette.sim.relay_network import KEPT, NEVER, NODE_BITS

Ints = npt.NDArray[Any]

# Indices of `Engines.meta` beyond those of `pending`: nodes started, rows in the current log and in earlier ones, time
# and node of the last event, and the list of effects to carry out for it (or NONE).
STARTED, LOGGED, LOGGED_BEFORE, CLOCK, ASKED, ANSWER, META = range(SHARED, SHARED + 7)
NONE = -1
# Rows of `Engines.nodes` likewise: the node's state, and its last row in the log (counted from 1; 0: none).
STATE, LATEST, NODE_ROWS = range(SHARED_ROWS, SHARED_ROWS + 3)
# Columns of `Engines.moves`: event, list of effects, state after it, next move of the same state.
EVENT, EFFECTS, NEXT, FOLLOWING = range(4)
# Columns of `Engines.log`: when, what and how it was answered, row before it of the same node.
TIME, WORD, BEFORE = range(3)
# A word of the log: list of effects, event (from the lowest timer on), peer.
TIMERS_MAX = 8
EVENT_SHIFT = NODE_BITS
EVENT_BITS = 21
LIST_SHIFT = EVENT_SHIFT + EVENT_BITS
LIST_MAX = 1 << 63 - LIST_SHIFT
# Columns of `Engines.spans` and `Engines.effects`.
SPAN_BEGIN, SPAN_END = range(2)
EFFECT_KIND, EFFECT_OPERAND, EFFECT_DELAY = range(3)
# Effects: kind, and up to two numbers. ADOPT slot; SET timer, delay; CANCEL timer; STOP; SEAL target; PUBLISH slot.
ADOPT, SET, CANCEL, STOP, SEAL, PUBLISH = range(6)
START = 0
ALONE = -1
LOG_ROWS = 1 << 18
# Why `drive` came back, beyond the reasons of `pending`.
ASK, FOUND, LOG_FULL = range(SHARED_REASONS, SHARED_REASONS + 3)


class Engines(NamedTuple):
    """Per-engine arrays; `pending` describes the shared ones.

    `means[t, node]` is a node's mean search for target t (`hash_rates.packed_search`); `spans[l]` is the range of list
    l in `effects`; `first[s]` is the first move of state s in `moves` (0: none).
    """

    meta: Ints
    seed: Ints
    nodes: Ints
    timers: Ints
    queues: Ints
    sizes: Ints
    trace: Ints
    means: Ints
    effects: Ints
    spans: Ints
    first: Ints
    moves: Ints
    log: Ints


def make_engines(seed: int, nodes: int, blocks: int) -> Engines:
    """Allocate `nodes` unstarted engines that are to mine `blocks`."""
    made = Engines(
        **idle(seed, nodes, NODE_ROWS, TIMERS_MAX, blocks, META),
        means=np.zeros((4, nodes), dtype=np.int64),
        effects=np.zeros((64, 3), dtype=np.int64),
        spans=np.zeros((64, 2), dtype=np.int64),
        first=np.zeros(64, dtype=np.int64),
        moves=np.zeros((64, 4), dtype=np.int64),
        log=np.zeros((LOG_ROWS, 3), dtype=np.int64),
    )
    made.nodes[STATE] = ALONE
    made.meta[ANSWER] = NONE
    made.meta[TIMERS] = 0
    return made


def _carry_out(w: RelayArrays, m: Engines, time: Number, node: Number, effects: Number) -> None:
    for place in range(m.spans[effects, SPAN_BEGIN], m.spans[effects, SPAN_END]):
        kind = m.effects[place, EFFECT_KIND]
        which = m.effects[place, EFFECT_OPERAND]
        if kind == ADOPT:
            m.nodes[HEAD, node] = which
        elif kind == SET:
            set_timer(m, which, node, min(time + m.effects[place, EFFECT_DELAY], NEVER))
        elif kind == CANCEL:
            m.timers[which, DUE_AT, node] = 0
        elif kind == STOP:
            stop_search(w, m, node)
        elif kind == SEAL:
            m.nodes[MEAN, node] = m.means[which, node]
            start_search(w, m, time, node)
        else:
            announce(w, time, which, node)


def _react(w: RelayArrays, m: Engines, time: Number, node: Number, event: Number, peer: Number) -> Number:
    """Log an event; carry out its memoised effects and return True if there are any."""
    meta = m.meta
    place = meta[LOGGED]
    meta[LOGGED] = place + 1
    meta[CLOCK] = time
    m.log[place, TIME] = time
    m.log[place, BEFORE] = m.nodes[LATEST, node]
    m.nodes[LATEST, node] = meta[LOGGED_BEFORE] + place + 1
    word = (event + TIMERS_MAX) << EVENT_SHIFT | peer
    state = m.nodes[STATE, node]
    if state >= 0:
        move = m.first[state]
        while move != 0:
            if m.moves[move, EVENT] == event:
                m.log[place, WORD] = m.moves[move, EFFECTS] << LIST_SHIFT | word
                m.nodes[STATE, node] = m.moves[move, NEXT]
                _carry_out(w, m, time, node, m.moves[move, EFFECTS])
                return True
            move = m.moves[move, FOLLOWING]
    m.log[place, WORD] = word
    meta[ASKED] = node
    return False


@compiled
def seal(w: RelayArrays, m: Engines, slot: Number) -> None:
    """End the first search and give its node the new block, unannounced."""
    time = m.meta[FIRST_END]
    m.meta[CLOCK] = time
    m.meta[ASKED] = end_search(w, m)
    hold(w, time, slot, w.slots[slot, ROW], m.meta[ASKED], KEPT)


@compiled
def drive(w: RelayArrays, m: Engines) -> Number:
    """Carry out any pending answer, then run until Python is needed or the run ends; return the reason."""
    nodes = m.nodes.shape[1]
    while True:
        lacks = lacking(w, m)
        if lacks != FINISHED:
            return lacks
        if m.meta[LOGGED] == len(m.log):
            return LOG_FULL
        if m.meta[ANSWER] != NONE:
            _carry_out(w, m, m.meta[CLOCK], m.meta[ASKED], m.meta[ANSWER])
            m.meta[ANSWER] = NONE
            continue
        if m.meta[STARTED] < nodes:
            node = m.meta[STARTED]
            m.meta[STARTED] = node + 1
            if not _react(w, m, 0, node, START, 0):
                return ASK
            continue
        what, timer, due = coming(w, m)
        if what == MESSAGE:
            if deliver(w, m) and not _react(
                w, m, w.out[0, OUT_TIME], w.out[0, OUT_NODE], w.out[0, OUT_SLOT], w.out[0, OUT_PEER]
            ):
                return ASK
        elif what == NOTHING:
            return FINISHED
        elif what == SEARCH_ENDS:
            return FOUND
        else:
            node = take_timer(m, timer)
            if node >= 0 and not _react(w, m, due, node, -1 - timer, 0):
                return ASK
