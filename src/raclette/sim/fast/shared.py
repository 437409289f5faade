"""Memoisation of engine calls across simulated miners, with the same events and digest as `sim.relay.Relay`.

Each miner has an *engine*, a consensus state machine in Python that answers an event with a list of effects. Calling
thousands of them is slow, and mostly redundant: most nodes get the same blocks in the same order. So engines with the
same class, chain contents and *likeness* (a fingerprint; see `Comparable`) share a *state* number, and a table of
*moves* memoises (state, event) -> (effects, next state).

1. The compiled loop `reactions.drive` logs each event. If it finds a move, it applies that without calling the engine,
   so the node's engine object falls behind.
2. Otherwise it returns to Python. `_replay_missed` gives the engine its logged events, with their original times, and
   the answer to the last one becomes a new move. An earlier answer that differs from the log raises InvariantBroken.
3. After a long replay, the engine is copied. This one *spare* answers the next miss of any node in its state, which
   saves that node's replay, and thereby advances to the next state. That halves the calls.

Nothing is memoised for an engine without a likeness (state UNSHARED), nor for finding or publishing a block.
A block's *slot* is its serial number, and a *search* is the mining of one block. An event is encoded as an integer:
0 for the start, the slot for an arriving block, and -1 - t for timer number t.

The log takes 24 bytes an event. If most nodes see blocks in different orders, a run is up to 1.7 times slower.
"""

from collections.abc import Hashable, Sequence
from contextlib import suppress
from copy import deepcopy
from typing import Protocol, cast, runtime_checkable

import numpy as np
import numpy.typing as npt

from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.effects import Adopt, CancelTimer, Effect, Publish, Seal, SetTimer, StopSealing
from raclette.engine.events import BlockReceived, Event, Sealed, Started, TimerFired
from raclette.engine.message import carries_block
from raclette.primitives.errors import InvariantBroken, Misuse
from raclette.protocols.nakamoto.forkchoice import WINDOW
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim.fast import reactions
from raclette.sim.fast.block_relay import HEAP_RESERVE, HEAP_SIZE
from raclette.sim.fast.heap import grown
from raclette.sim.fast.pending import (
    BLOCKS_MINED,
    BLOCKS_WANTED,
    FINISHED,
    FIRED,
    FIRST_END,
    FIRST_NODE,
    HEAD,
    TIMER_COUNT,
    FiredDigest,
    make_room,
)
from raclette.sim.fast.relay import FastRelay
from raclette.sim.hash_rates import Rate, packed_search
from raclette.sim.light import BlockRegistry, LightChain
from raclette.sim.relay import Relayed, gc_disabled, reject_unsupported, search_work
from raclette.sim.relay_network import NODE_MASK

_EVENT_MASK = (1 << reactions.EVENT_BITS) - 1
# An engine is copied as the spare only after a replay of more events than this. Copying costs as much as twenty events,
# plus one for each block in the engine's tree.
COPY_AFTER_EVENTS = 20
# (kind, operand, a timer's delay in ns). The operand is a slot, or the number of a timer or target. Unused parts are 0.
EncodedEffect = tuple[int, int, int]


@runtime_checkable
class Comparable(Protocol):
    """An engine with a state fingerprint. Other engines handle every event themselves."""

    def likeness(self) -> Hashable | None:
        """Return a value that covers all state on which the effects depend, or None to opt out for now.

        Two engines of one class with equal likeness, blocks and head must answer equal `Started`, `BlockReceived` and
        `TimerFired` events with equal effects and end with equal likeness. Only the peer of a `Fetch` and the author
        and time in a `Seal` may differ. This must also hold if the second engine's `now` is later, so an engine returns
        None while its answer depends on the time.
        """


class SharedRelay(Relayed):
    """Network of miners that memoises engine calls. It runs once.

    From `Relayed` come the lists by node `_engines`, `_chains`, `_ids` (all filled by `join`), `_hash_power` and
    `_candidates` (the header being mined). So do `register` (all blocks by slot), `_seal` (simulated proof of work),
    `_epoch` (the engines' clock at virtual time 0, in ns) and `calls` (the number of real engine calls).

    `wires` carries the blocks between nodes, and `_storage` owns its arrays. `_arrays` is the state of the compiled
    loop: `meta` has its scalars, and `nodes[field, node]` the values of each node. Growing an array replaces `_arrays`.
    """

    def __init__(
        self,
        wires: FastRelay,
        register: BlockRegistry,
        seal: IdealSeal,
        *,
        seed: int,
        hash_power: Sequence[Rate],
        epoch: int,
    ) -> None:
        super().__init__(wires, register, seal, hash_power=hash_power, epoch=epoch)
        self._storage = wires.rows
        self._arrays = reactions.make_engines(seed, wires.nodes, blocks=0)  # `run` sets the number of blocks
        self._trace = FiredDigest()  # hashes the fired timers and finished searches
        self._full_logs: list[npt.NDArray[np.int64]] = []  # earlier chunks of the log; `_arrays.log` is the current one
        # The engine classes that are `Comparable`, cached because that test is slow.
        self._comparable: frozenset[type] = frozenset()
        self._states: dict[Hashable, int] = {}  # (engine class, chain contents, likeness) -> state
        self._move_count = self._effect_count = 0  # rows in use of the arrays `moves` and `effects`
        # Each distinct list of effects has a number, by which the log and the memoised results refer to it.
        self._list_numbers: dict[tuple[EncodedEffect, ...], int] = {}
        # The copy of an engine with its chain, the state that it is in, and how often it was asked.
        self._spare: tuple[Engine, LightChain] | None = None
        self._spare_state = reactions.UNSHARED
        self.spare_calls = 0
        # No copy is made until `calls` (engine calls so far) reaches this, so copies never cost more than the calls.
        self._next_copy = 0
        self._timers: list[str] = []  # names by timer number
        self._targets: dict[int, int] = {}  # proof-of-work target -> row of the array `means`

    def run(self, blocks: int) -> None:
        """Start all engines, and run until this many blocks are mined and have spread."""
        self._arrays.meta[BLOCKS_WANTED] = blocks
        with gc_disabled():
            kinds = {type(engine) for engine in self._engines}
            self._comparable = frozenset(kind for kind in kinds if issubclass(kind, Comparable))
            for node, (engine, chain) in enumerate(zip(self._engines, self._chains, strict=True)):
                self._arrays.nodes[reactions.STATE, node] = self._state_of(engine, chain)
            # `drive` runs the compiled loop until it needs Python, and returns the reason.
            while (reason := reactions.drive(self._storage.net, self._arrays)) != FINISHED:
                if reason == reactions.MEMO_MISS:
                    self._handle_memo_miss(int(self._arrays.meta[reactions.CURRENT_NODE]))
                elif reason == reactions.BLOCK_FOUND:
                    self._finish_search()
                elif reason == reactions.LOG_FULL:
                    self._new_log()
                else:  # another array is full
                    self._arrays = make_room(reason, self._storage, self._arrays, self._trace)
            self._trace.flush_trace(self._arrays)
        self.now = int(self._arrays.meta[reactions.CLOCK])
        self._fired = int(self._arrays.meta[FIRED])

    def fired(self) -> str:
        return self._trace.hexdigest()

    @property
    def happened(self) -> int:
        """The number of events at engines, memoised or not. All but the finding of a block are in the log."""
        meta = self._arrays.meta
        return int(meta[reactions.LOGGED_BEFORE] + meta[reactions.LOGGED] + meta[BLOCKS_MINED])

    def heads(self) -> list[Header]:
        blocks = self.register.blocks
        return [blocks[slot].header for slot in self._arrays.nodes[HEAD].tolist()]

    def catch_up(self) -> None:
        """Replay all skipped events. Raises InvariantBroken if an engine's effects or head differ."""
        heads = self.heads()
        for node, chain in enumerate(self._chains):
            self._replay_missed(node)
            if chain.head != heads[node]:
                raise InvariantBroken(f"node {node} follows block {chain.head.number}, not {heads[node].number}")

    # Engines

    def _handle_memo_miss(self, node: int) -> None:
        """Call an engine for an event that has no memoised result in its state."""
        state = int(self._arrays.nodes[reactions.STATE, node])
        if self._spare is not None and state == self._spare_state and state != reactions.UNSHARED:
            event, effects = self._call_spare(node, *self._spare)
            list_number = self._queue_effects(effects)
            next_state = self._spare_state = self._state_of(*self._spare)
        else:
            calls_before = self.calls
            event, effects = self._replay_missed(node)
            list_number = self._queue_effects(effects)
            next_state = self._state_of(self._engines[node], self._chains[node])
            if self.calls - calls_before > COPY_AFTER_EVENTS and self.calls >= self._next_copy:
                self._make_spare(node, next_state)
        self._arrays.nodes[reactions.STATE, node] = next_state
        # Results that publish a block are not shared.
        if (
            state != reactions.UNSHARED
            and next_state != reactions.UNSHARED
            and not any(kind == reactions.PUBLISH for kind, _, _ in effects)
        ):
            self._memoise(state, event, list_number, next_state)

    def _call_spare(self, node: int, engine: Engine, chain: LightChain) -> tuple[int, tuple[EncodedEffect, ...]]:
        """Give the spare the node's latest event; return it and the effects. The node's own engine stays behind."""
        log, index = self._locate_log_row(int(self._arrays.nodes[reactions.LAST_LOG_ROW, node]))
        time, packed, _ = log[index].tolist()
        event = (packed >> reactions.EVENT_SHIFT & _EVENT_MASK) - reactions.TIMERS_MAX
        self.spare_calls += 1
        answer = self._call_engine(node, self._decode_event(time, event, packed & NODE_MASK), engine, chain)
        # Log the spare's answer, so that a later replay can check the node's own engine against it.
        # After a miss, the bits for the list's number are still 0.
        log[index, reactions.PACKED] = self._intern_effects(answer) << reactions.LIST_SHIFT | packed
        return event, answer

    def _make_spare(self, node: int, state: int) -> None:
        """Make a copy of the node's engine the spare, unless it is nested too deeply for `deepcopy`."""
        self._spare = None  # `twin` copies the chain, and invalidates the previous copy
        # A copy costs about one call for each block that the engine has in memory. It keeps `WINDOW` blocks below its
        # head, and twice that serves as the estimate for a long chain.
        self._next_copy = self.calls + min(len(self.register.blocks), 2 * WINDOW)
        chain = self._chains[node].twin()
        # Make `deepcopy` give the new engine the copied chain, and share the seal.
        memo = {id(self._chains[node]): chain, id(self._seal): self._seal}
        with suppress(RecursionError):
            self._spare, self._spare_state = (deepcopy(self._engines[node], memo), chain), state

    def _locate_log_row(self, row: int) -> tuple[npt.NDArray[np.int64], int]:
        """Return the array that holds log row `row` (counted from 1), and the row's index in it."""
        chunk, index = divmod(row - 1, reactions.LOG_ROWS)
        return self._full_logs[chunk] if chunk < len(self._full_logs) else self._arrays.log, index

    def _finish_search(self) -> None:
        """Make the block of the search that ends first, and give it to its miner's engine."""
        arrays, storage = self._arrays, self._storage
        time, node = int(arrays.meta[FIRST_END]), int(arrays.meta[FIRST_NODE])
        self._replay_missed(node)
        header, slot = self._make_block(time, node)
        if slot != storage.allocate_slot():  # the registry and the network each number the blocks
            raise Misuse(
                "two parts of the simulator gave one block different numbers; please report this bug in Raclette"
            )
        reactions.seal(storage.net, arrays, slot)  # the miner now has the block, but has not announced it
        storage.free_finished_row()  # frees the relay's row for a block that has reached all nodes, if any
        self._queue_effects(
            self._call_engine(node, Sealed(self._epoch + time, header), self._engines[node], self._chains[node])
        )
        arrays.nodes[reactions.STATE, node] = self._state_of(self._engines[node], self._chains[node])

    def _replay_missed(self, node: int) -> tuple[int, tuple[EncodedEffect, ...]]:
        """Replay an engine's skipped events; return the last event and its effects.

        The effects are checked against the log, except for the last event, which may have no memoised result.
        The node's list of skipped events is then empty. If it was already, the result is (START, ()).
        """
        missed: list[tuple[int, int]] = []
        row = int(self._arrays.nodes[reactions.LAST_LOG_ROW, node])
        self._arrays.nodes[reactions.LAST_LOG_ROW, node] = 0
        # A node's log rows form a linked list, newest first. `packed` has the effects' number, the event and the peer.
        # The event is stored plus `TIMERS_MAX`, since timers are negative.
        while row:
            log, index = self._locate_log_row(row)
            time, packed, row = log[index].tolist()
            missed.append((time, packed))
        event = reactions.START
        answer: tuple[EncodedEffect, ...] = ()
        for index, (time, packed) in enumerate(reversed(missed), 1):
            event = (packed >> reactions.EVENT_SHIFT & _EVENT_MASK) - reactions.TIMERS_MAX
            decoded = self._decode_event(time, event, packed & NODE_MASK)
            answer = self._call_engine(node, decoded, self._engines[node], self._chains[node])
            logged_list_number = packed >> reactions.LIST_SHIFT
            if index < len(missed) and self._list_numbers.get(answer) != logged_list_number:
                raise InvariantBroken(f"node {node} answers differently from engines with the same likeness")
        return event, answer

    def _decode_event(self, time: int, event: int, peer: int) -> Event:
        now = self._epoch + time
        if event == reactions.START:
            return Started(now)
        if event < 0:  # timer t is encoded as -1 - t; a positive event is a block's slot
            return TimerFired(now, self._timers[-1 - event])
        return BlockReceived(now, self._ids[peer], self.register.blocks[event], b"")  # mined blocks have no certificate

    def _call_engine(self, node: int, event: Event, engine: Engine, chain: LightChain) -> tuple[EncodedEffect, ...]:
        """Call the engine, update its head and candidate, and return the encoded effects."""
        self.calls += 1
        encoded = [self._encode_effect(node, chain, effect) for effect in engine.handle(event)]
        return tuple([row for row in encoded if row is not None])

    def _encode_effect(self, node: int, chain: LightChain, effect: Effect) -> EncodedEffect | None:
        """Encode an effect, or return None if the loop can ignore it. Also set `chain.head` or the node's candidate."""
        if isinstance(effect, Adopt):
            slot = self.register.slots[effect.block_hash]
            chain.head = self.register.blocks[slot].header
            return reactions.ADOPT, slot, 0
        if isinstance(effect, SetTimer):
            return reactions.SET_TIMER, self._timer_number(effect.name), effect.delay
        if isinstance(effect, CancelTimer):
            return reactions.CANCEL_TIMER, self._timer_number(effect.name), 0
        if isinstance(effect, Seal):
            self._candidates[node] = effect.header
            return reactions.START_SEARCH, self._target_number(effect.target), 0
        if isinstance(effect, StopSealing):
            return reactions.STOP_SEARCH, 0, 0
        if isinstance(effect, Publish):
            message = effect.message
            return (reactions.PUBLISH, self.register.slots[message.header.hash], 0) if carries_block(message) else None
        reject_unsupported(effect)
        return None

    def _timer_number(self, name: str) -> int:
        """Return a timer's number, in order of first use as in `sim.timers`. Raises Misuse for too many."""
        if name not in self._timers:
            if len(self._timers) == reactions.TIMERS_MAX:
                raise Misuse(
                    f"the fast kernel supports at most {reactions.TIMERS_MAX} timers, and {name!r} would be one more; "
                    "use fewer timer names or the reference kernel"
                )
            self._timers.append(name)
            self._arrays.meta[TIMER_COUNT] = len(self._timers)
        return self._timers.index(name)

    def _target_number(self, target: int) -> int:
        """Return a target's number; compute the nodes' mean search times if it is new."""
        number = self._targets.get(target)
        if number is None:
            number = self._targets[target] = len(self._targets)
            if number == len(self._arrays.means):
                self._arrays = self._arrays._replace(means=grown(self._arrays.means, 2 * number))
            work = search_work(target)
            self._arrays.means[number] = [packed_search(work, power) for power in self._hash_power]
        return number

    # Arrays

    def _queue_effects(self, effects: tuple[EncodedEffect, ...]) -> int:
        """Leave effects for the next `drive` to apply at `CURRENT_NODE`; return the number of their list."""
        storage = self._storage
        published = sum(kind == reactions.PUBLISH for kind, _, _ in effects)
        # Each published block may add up to `HEAP_RESERVE` entries to the heap of network events. Compiled code cannot
        # grow the heap, so make room now, with one reserve left over for the next event.
        while storage.net.meta[HEAP_SIZE] + (1 + published) * storage.net.const[HEAP_RESERVE] > len(storage.net.heap):
            storage.grow_heap()
        number = self._intern_effects(effects)
        self._arrays.meta[reactions.PENDING_EFFECTS] = number
        return number

    def _intern_effects(self, effects: tuple[EncodedEffect, ...]) -> int:
        """Return the number of this list of effects; store the list if it is new. Raises Misuse for too many."""
        number = self._list_numbers.get(effects)
        if number is None:
            number = self._list_numbers[effects] = len(self._list_numbers)
            if number == reactions.LIST_MAX:
                raise Misuse(
                    f"engines gave over {reactions.LIST_MAX:,} different answers in {len(self.register.blocks):,} "
                    "blocks, the limit of the fast kernel; use fewer blocks or the reference kernel"
                )
            arrays = self._arrays
            first, last = self._effect_count, self._effect_count + len(effects)  # `last` is exclusive
            while last > len(arrays.effects):
                arrays = arrays._replace(effects=grown(arrays.effects, 2 * len(arrays.effects)))
            if number == len(arrays.spans):
                arrays = arrays._replace(spans=grown(arrays.spans, 2 * number))
            arrays.effects[first:last] = np.array(effects, dtype=np.int64).reshape(len(effects), 3)
            arrays.spans[number] = first, last  # the list's range of rows in `effects`
            self._arrays, self._effect_count = arrays, last
        return number

    def _state_of(self, engine: Engine, chain: LightChain) -> int:
        """Return the number that all equivalent engines share, or UNSHARED for an engine without a likeness."""
        kind = type(engine)
        likeness = cast(Comparable, engine).likeness() if kind in self._comparable else None
        if likeness is None:
            return reactions.UNSHARED
        number = self._states.setdefault((kind, chain.contents, likeness), len(self._states))
        # `first[state]` is the row of `moves` at which the state's memoised results begin; 0 if it has none.
        if number == len(self._arrays.first):
            first = grown(self._arrays.first, 2 * number)
            first[number:] = 0
            self._arrays = self._arrays._replace(first=first)
        return number

    def _memoise(self, state: int, event: int, list_number: int, next_state: int) -> None:
        """Memoise the effects and next state for a state and event."""
        self._move_count += 1
        if self._move_count == len(self._arrays.moves):
            self._arrays = self._arrays._replace(moves=grown(self._arrays.moves, 2 * self._move_count))
        # Prepend the result to the state's linked list. Row 0 of `moves` is unused, since 0 ends a list.
        self._arrays.moves[self._move_count] = event, list_number, next_state, self._arrays.first[state]
        self._arrays.first[state] = self._move_count

    def _new_log(self) -> None:
        meta = self._arrays.meta
        self._full_logs.append(self._arrays.log)
        meta[reactions.LOGGED_BEFORE] += meta[reactions.LOGGED]
        meta[reactions.LOGGED] = 0
        self._arrays = self._arrays._replace(log=np.empty_like(self._arrays.log))
