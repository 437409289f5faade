"""The compiled event loop of `fast.shared`, which replays memoised results of consensus engines.

Engines that would react alike share a numbered *state* (`shared.Comparable`). An *event* is a number: an arriving
block's *slot* (its serial number), -1 - t for timer t, or START. A *move* maps a state and an event to a numbered list
of effects and the next state. If no move matches, or the engine is in the state ALONE, the loop returns to Python,
which calls the engine. All events are logged, so that those which an engine skipped can be replayed to it later.

A *search* is a node's mining of one block. `w` holds the network's arrays (`block_relay`) and `m` the engines'.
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

# Indices of `Engines.meta` after those of `pending`. META is the array's length.
# - STARTED: the nodes started. LOGGED, LOGGED_BEFORE: the rows in the current log, and in earlier ones.
# - CLOCK: the time (ns) of the last event. ASKED: the node whose engine Python must call.
# - ANSWER: the list of effects that this call returned, until it is carried out; otherwise NONE.
STARTED, LOGGED, LOGGED_BEFORE, CLOCK, ASKED, ANSWER, META = range(SHARED, SHARED + 7)
NONE = -1
# Further rows of `Engines.nodes`: the node's state, and its last row in the log (counted from 1; 0: none).
STATE, LATEST, NODE_ROWS = range(SHARED_ROWS, SHARED_ROWS + 3)
# Columns of `Engines.moves`: event, list of effects, state after it, next move of the same state.
EVENT, EFFECTS, NEXT, FOLLOWING = range(4)
# Columns of `Engines.log`: the time, a packed word, and the same node's previous row (counted as for LATEST).
TIME, WORD, BEFORE = range(3)
# The word packs, from high to low bits: the list of effects, the event plus TIMERS_MAX (so never negative), the peer.
TIMERS_MAX = 8
EVENT_SHIFT = NODE_BITS
EVENT_BITS = 21
LIST_SHIFT = EVENT_SHIFT + EVENT_BITS
LIST_MAX = 1 << 63 - LIST_SHIFT
# Columns of `Engines.spans` and `Engines.effects`.
SPAN_BEGIN, SPAN_END = range(2)
EFFECT_KIND, EFFECT_OPERAND, EFFECT_DELAY = range(3)
# Kinds of effect, with their operands: ADOPT slot; SET timer, delay; CANCEL timer; STOP the search; SEAL target, which
# starts a search; PUBLISH slot.
ADOPT, SET, CANCEL, STOP, SEAL, PUBLISH = range(6)
START = 0
ALONE = -1  # the state of an engine that cannot be compared with others
LOG_ROWS = 1 << 18
# Why `drive` returned, besides the reasons of `pending`: an engine must be called, a search ends, or the log is full.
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
    engines = Engines(
        **idle(seed, nodes, NODE_ROWS, TIMERS_MAX, blocks, META),
        means=np.zeros((4, nodes), dtype=np.int64),
        effects=np.zeros((64, 3), dtype=np.int64),
        spans=np.zeros((64, 2), dtype=np.int64),
        first=np.zeros(64, dtype=np.int64),
        moves=np.zeros((64, 4), dtype=np.int64),
        log=np.zeros((LOG_ROWS, 3), dtype=np.int64),
    )
    engines.nodes[STATE] = ALONE
    engines.meta[ANSWER] = NONE
    engines.meta[TIMERS] = 0
    return engines


def _carry_out(w: RelayArrays, m: Engines, time: Number, node: Number, list_number: Number) -> None:
    for index in range(m.spans[list_number, SPAN_BEGIN], m.spans[list_number, SPAN_END]):
        kind = m.effects[index, EFFECT_KIND]
        operand = m.effects[index, EFFECT_OPERAND]
        if kind == ADOPT:
            m.nodes[HEAD, node] = operand
        elif kind == SET:
            set_timer(m, operand, node, min(time + m.effects[index, EFFECT_DELAY], NEVER))
        elif kind == CANCEL:
            m.timers[operand, DUE_AT, node] = 0
        elif kind == STOP:
            stop_search(w, m, node)
        elif kind == SEAL:
            m.nodes[MEAN, node] = m.means[operand, node]
            start_search(w, m, time, node)
        else:
            announce(w, time, operand, node)


def _react(w: RelayArrays, m: Engines, time: Number, node: Number, event: Number, peer: Number) -> Number:
    """Log an event and carry out its memoised move. Return False if there is none, so the engine must be called."""
    meta = m.meta
    log_row = meta[LOGGED]
    meta[LOGGED] = log_row + 1
    meta[CLOCK] = time
    m.log[log_row, TIME] = time
    m.log[log_row, BEFORE] = m.nodes[LATEST, node]
    m.nodes[LATEST, node] = meta[LOGGED_BEFORE] + log_row + 1
    word = (event + TIMERS_MAX) << EVENT_SHIFT | peer
    state = m.nodes[STATE, node]
    if state >= 0:
        move = m.first[state]
        while move != 0:
            if m.moves[move, EVENT] == event:
                m.log[log_row, WORD] = m.moves[move, EFFECTS] << LIST_SHIFT | word
                m.nodes[STATE, node] = m.moves[move, NEXT]
                _carry_out(w, m, time, node, m.moves[move, EFFECTS])
                return True
            move = m.moves[move, FOLLOWING]
    m.log[log_row, WORD] = word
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
        reason = lacking(w, m)
        if reason != FINISHED:
            return reason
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
        kind, timer, due = coming(w, m)
        if kind == MESSAGE:
            if deliver(w, m) and not _react(
                w, m, w.out[0, OUT_TIME], w.out[0, OUT_NODE], w.out[0, OUT_SLOT], w.out[0, OUT_PEER]
            ):
                return ASK
        elif kind == NOTHING:
            return FINISHED
        elif kind == SEARCH_ENDS:
            return FOUND
        else:
            node = take_timer(m, timer)
            if node >= 0 and not _react(w, m, due, node, -1 - timer, 0):
                return ASK
