"""The compiled event loop of `fast.shared`, which replays memoised results of consensus engines.

In a large mining network, most nodes do the same thing: on the same head, they get the same block and adopt it. Calling
a Python engine for each is slow. So `fast.shared` calls one, and stores its reaction in a table for the others.

- A *state* is a number shared by engines that would react alike (`shared.Comparable`).
- An *event* is a number: an arriving block's *slot* (its serial number), -1 - t for timer t, or START.
- An *effect* is something that an engine asks for, such as a timer or a *search* (the mining of one block).
- A *move* is an entry of the table: (state, event) -> (number of a list of effects, next state).

`drive` runs events until one has no move, and returns MEMO_MISS. Python then calls the engine of CURRENT_NODE, adds a
move if it can, sets PENDING_EFFECTS, and calls `drive` again. An engine object misses the events that the table has
answered, so all events are logged, and can be replayed to it before it is called.

`@compiled` translates a function and its callees to machine code, which cannot allocate. So all data is in integer
arrays, indexed by the constants below: `engines` for the nodes, and `net` for the network (`block_relay`). The imported
SHARED_* count the indices that the module `pending` has taken; they have nothing to do with shared states.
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
NONE = -1  # no list of effects
# Further rows of `Engines.nodes`, which has a column for each node: its state, and the log row of its latest event
# (counted from 1 across all logs; 0: none). NODE_ROWS is the number of rows.
STATE, LAST_LOG_ROW, NODE_ROWS = range(SHARED_ROWS, SHARED_ROWS + 3)
# Columns of `Engines.moves`: event, list of effects, state after it, next move of the same state (0: none).
EVENT, EFFECTS, NEXT_STATE, NEXT_MOVE = range(4)
# Columns of `Engines.log`: the time, a packed word, and the same node's previous row (counted as for LAST_LOG_ROW).
TIME, PACKED, PREVIOUS_ROW = range(3)
# The word packs, from high to low bits: the list of effects, the event plus TIMERS_MAX (so never negative), the peer.
TIMERS_MAX = 8  # the most timers that an engine may use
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
LOG_ROWS = 1 << 18  # events in one log; when it is full, Python must provide an empty one
# Why `drive` returned, besides the reasons of `pending`: an engine must be called, a search ends, or the log is full.
MEMO_MISS, BLOCK_FOUND, LOG_FULL = range(SHARED_REASONS, SHARED_REASONS + 3)


class Engines(NamedTuple):
    """The engines' state and the memo table. The module `pending` describes the fields from `meta` to `trace`."""

    meta: Ints
    seed: Ints
    nodes: Ints
    timers: Ints
    queues: Ints
    sizes: Ints
    trace: Ints
    means: Ints  # [target's number, node]: the mean duration of a search, encoded by `hash_rates.packed_search`
    effects: Ints  # a row for each effect, list after list; only SET_TIMER uses EFFECT_DELAY (ns)
    spans: Ints  # by list number: the list's rows in `effects`, with an exclusive end
    first: Ints  # by state: the row in `moves` at which its linked list of moves begins (0: none)
    moves: Ints  # a row for each move; row 0 is unused
    log: Ints  # a row for each event of any node


def make_engines(seed: int, nodes: int, blocks: int) -> Engines:
    """Allocate `nodes` unstarted engines that are to mine `blocks` in all. `fast.shared` grows tables that fill up."""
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
    engines.log[log_row, PACKED] = packed  # Python adds the list of effects once the engine has answered
    meta[CURRENT_NODE] = node
    return False


@compiled
def seal(net: RelayArrays, engines: Engines, slot: Number) -> None:
    """After BLOCK_FOUND, end the earliest search, and give its miner (then CURRENT_NODE) the new block `slot`."""
    time = engines.meta[FIRST_END]  # when the earliest search ends
    engines.meta[CLOCK] = time
    engines.meta[CURRENT_NODE] = end_search(net, engines)
    # ROW is the block's row in the network's per-node tables. KEPT means unannounced, until a PUBLISH effect.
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
        kind, timer, due = peek_next_event(net, engines)  # `timer` and `due` are used only for a timer's event
        if kind == MESSAGE:
            # Engines see only whole blocks. `handle_message` is true if one has arrived, and describes it in `out[0]`.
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
