"""The compiled event loop of `fast.shared`, which replays memoised results of consensus engines.

Engines that would react alike share a numbered *state* (`shared.Comparable`). An *event* is a number: an arriving
block's *slot* (its serial number), -1 - t for timer t, or START. A *move* maps a state and an event to a numbered list
of effects and the next state. If no move matches, or the engine's state is UNSHARED, the loop returns to Python,
which calls the engine. All events are logged, so that those which an engine skipped can be replayed to it later.

A *search* is a node's mining of one block.
"""

from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.sim.fast.block_relay import OUT_NODE, OUT_PEER, OUT_SLOT, OUT_TIME, ROW, RelayArrays, announce, mark_held
from raclette.sim.fast.pending import (
    DUE_AT,
    FINISHED,
    FIRST_END,
    HEAD,
    MEAN_SEARCH,
    MESSAGE,
    NOTHING,
    SEARCH_ENDS,
    SHARED_META,
    SHARED_REASONS,
    SHARED_ROWS,
    TIMER_COUNT,
    allocate_shared,
    end_search,
    handle_message,
    peek_next_event,
    room_needed,
    set_timer,
    start_search,
    stop_search,
    take_timer,
)
from raclette.sim.relay_network import KEPT, NEVER, NODE_BITS

Ints = npt.NDArray[Any]

# Indices of `Engines.meta`, the array of scalar variables, after those of `pending`. META_LENGTH is its length.
# - STARTED: the nodes started. LOGGED, LOGGED_BEFORE: the rows in the current log, and in earlier ones.
# - CLOCK: the time (ns) of the last event. CURRENT_NODE: the node whose engine Python must call.
# - PENDING_EFFECTS: the list of effects that this call returned, until it is carried out; otherwise NONE.
STARTED, LOGGED, LOGGED_BEFORE, CLOCK, CURRENT_NODE, PENDING_EFFECTS, META_LENGTH = range(SHARED_META, SHARED_META + 7)
NONE = -1
# Further rows of `Engines.nodes`: the node's state, and its last row in the log (counted from 1; 0: none).
STATE, LAST_LOG_ROW, NODE_ROWS = range(SHARED_ROWS, SHARED_ROWS + 3)
# Columns of `Engines.moves`: event, list of effects, state after it, next move of the same state.
EVENT, EFFECTS, NEXT_STATE, NEXT_MOVE = range(4)
# Columns of `Engines.log`: the time, a packed word, and the same node's previous row (counted as for LAST_LOG_ROW).
TIME, PACKED, PREVIOUS_ROW = range(3)
# The word packs, from high to low bits: the list of effects, the event plus TIMERS_MAX (so never negative), the peer.
TIMERS_MAX = 8
EVENT_SHIFT = NODE_BITS
EVENT_BITS = 21
LIST_SHIFT = EVENT_SHIFT + EVENT_BITS
LIST_MAX = 1 << (63 - LIST_SHIFT)  # list numbers below this fit into a signed 64-bit word
# Columns of `Engines.spans` and `Engines.effects`.
SPAN_BEGIN, SPAN_END = range(2)
EFFECT_KIND, EFFECT_OPERAND, EFFECT_DELAY = range(3)
# Kinds of effect. The operand is a block's slot for ADOPT and PUBLISH, a timer's number for SET_TIMER and
# CANCEL_TIMER, and the number of a proof-of-work target for START_SEARCH.
ADOPT, SET_TIMER, CANCEL_TIMER, STOP_SEARCH, START_SEARCH, PUBLISH = range(6)
START = 0  # the event that starts an engine; the slots of mined blocks begin at 1
UNSHARED = -1  # the state of an engine that cannot be compared with others
LOG_ROWS = 1 << 18
# Why `drive` returned, besides the reasons of `pending`: an engine must be called, a search ends, or the log is full.
MEMO_MISS, BLOCK_FOUND, LOG_FULL = range(SHARED_REASONS, SHARED_REASONS + 3)


class Engines(NamedTuple):
    """The engines' state and the memo table. The module `pending` describes the fields from `meta` to `trace`.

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
        **allocate_shared(seed, nodes, NODE_ROWS, TIMERS_MAX, blocks, META_LENGTH),
        means=np.zeros((4, nodes), dtype=np.int64),
        effects=np.zeros((64, 3), dtype=np.int64),
        spans=np.zeros((64, 2), dtype=np.int64),
        first=np.zeros(64, dtype=np.int64),
        moves=np.zeros((64, 4), dtype=np.int64),
        log=np.zeros((LOG_ROWS, 3), dtype=np.int64),
    )
    engines.nodes[STATE] = UNSHARED
    engines.meta[PENDING_EFFECTS] = NONE
    engines.meta[TIMER_COUNT] = 0
    return engines


def _apply_effects(net: RelayArrays, engines: Engines, time: Number, node: Number, list_number: Number) -> None:
    """Carry out the list of effects with this number at `node`."""
    for index in range(engines.spans[list_number, SPAN_BEGIN], engines.spans[list_number, SPAN_END]):
        kind = engines.effects[index, EFFECT_KIND]
        operand = engines.effects[index, EFFECT_OPERAND]
        if kind == ADOPT:
            engines.nodes[HEAD, node] = operand
        elif kind == SET_TIMER:
            set_timer(engines, operand, node, min(time + engines.effects[index, EFFECT_DELAY], NEVER))
        elif kind == CANCEL_TIMER:
            engines.timers[operand, DUE_AT, node] = 0  # 0: the timer is not set
        elif kind == STOP_SEARCH:
            stop_search(net, engines, node)
        elif kind == START_SEARCH:
            engines.nodes[MEAN_SEARCH, node] = engines.means[operand, node]
            start_search(net, engines, time, node)
        else:  # PUBLISH
            announce(net, time, operand, node)


def _apply_memoised_move(
    net: RelayArrays, engines: Engines, time: Number, node: Number, event: Number, peer: Number
) -> Number:
    """Log an event and carry out its memoised move. Return False if there is none, so the engine must be called."""
    meta = engines.meta
    log_row = meta[LOGGED]
    meta[LOGGED] = log_row + 1
    meta[CLOCK] = time
    engines.log[log_row, TIME] = time
    engines.log[log_row, PREVIOUS_ROW] = engines.nodes[LAST_LOG_ROW, node]
    engines.nodes[LAST_LOG_ROW, node] = meta[LOGGED_BEFORE] + log_row + 1
    packed = (event + TIMERS_MAX) << EVENT_SHIFT | peer
    state = engines.nodes[STATE, node]
    if state >= 0:  # not UNSHARED: search the state's linked list of moves for this event
        move = engines.first[state]
        while move != 0:
            if engines.moves[move, EVENT] == event:
                engines.log[log_row, PACKED] = engines.moves[move, EFFECTS] << LIST_SHIFT | packed
                engines.nodes[STATE, node] = engines.moves[move, NEXT_STATE]
                _apply_effects(net, engines, time, node, engines.moves[move, EFFECTS])
                return True
            move = engines.moves[move, NEXT_MOVE]
    engines.log[log_row, PACKED] = packed
    meta[CURRENT_NODE] = node
    return False


@compiled
def seal(net: RelayArrays, engines: Engines, slot: Number) -> None:
    """End the search that is due first, and record that its node has the new block but has not announced it."""
    time = engines.meta[FIRST_END]  # when the earliest search ends
    engines.meta[CLOCK] = time
    engines.meta[CURRENT_NODE] = end_search(net, engines)
    mark_held(net, time, slot, net.slots[slot, ROW], engines.meta[CURRENT_NODE], KEPT)


@compiled
def drive(net: RelayArrays, engines: Engines) -> Number:
    """Carry out any PENDING_EFFECTS, then run until Python is needed or the run ends; return the reason."""
    nodes = engines.nodes.shape[1]
    while True:
        reason = room_needed(net, engines)
        if reason != FINISHED:  # here FINISHED only means that all arrays have room
            return reason
        if engines.meta[LOGGED] == len(engines.log):
            return LOG_FULL
        if engines.meta[PENDING_EFFECTS] != NONE:
            _apply_effects(net, engines, engines.meta[CLOCK], engines.meta[CURRENT_NODE], engines.meta[PENDING_EFFECTS])
            engines.meta[PENDING_EFFECTS] = NONE
            continue
        # Before any other event, start each engine at time 0. An event without a sender logs peer 0.
        if engines.meta[STARTED] < nodes:
            node = engines.meta[STARTED]
            engines.meta[STARTED] = node + 1
            if not _apply_memoised_move(net, engines, 0, node, START, 0):
                return MEMO_MISS
            continue
        kind, timer, due = peek_next_event(net, engines)
        if kind == MESSAGE:
            # If the message completes a block's arrival, `out[0]` describes that arrival.
            if handle_message(net, engines) and not _apply_memoised_move(
                net, engines, net.out[0, OUT_TIME], net.out[0, OUT_NODE], net.out[0, OUT_SLOT], net.out[0, OUT_PEER]
            ):
                return MEMO_MISS
        elif kind == NOTHING:
            return FINISHED
        elif kind == SEARCH_ENDS:
            return BLOCK_FOUND
        else:  # a timer is due; the node is -1 if its queue entry was outdated
            node = take_timer(engines, timer)
            if node >= 0 and not _apply_memoised_move(net, engines, due, node, -1 - timer, 0):
                return MEMO_MISS
