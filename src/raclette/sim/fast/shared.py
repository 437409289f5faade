"""Memoisation of engine calls across simulated miners, with the same events and digest as `sim.relay.Relay`.

An *engine* is a node's consensus state machine: it answers an event with effects. Its *likeness* is a fingerprint of
its state. The compiled loop in `reactions` replays known answers, and defines the encoding of events, effects and the
log; this module calls engines for the rest. A block's *slot* is its serial number. A *search* is the mining of a block.

Most nodes receive the same blocks in the same order, and deterministic engines in one state (`Comparable` and
equal chain contents) return the same effects. Engines without a likeness, and those that find or publish a block, are
always called. Results must not depend on the time of the call; an engine that waits for a time has no likeness.

Before an engine is called, the events that it skipped are replayed to it in order, with their original times. If its
results differ from the memoised ones, `InvariantBroken` is raised; `catch_up` checks all engines. After a long replay
the engine is copied, and this *spare* is called in place of other engines in its state, which halves the calls.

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
from raclette.sim.fast import reactions as r
from raclette.sim.fast.block_relay import RESERVE, SIZE
from raclette.sim.fast.heap import grown
from raclette.sim.fast.pending import (
    FINISHED,
    FIRED,
    FIRST_END,
    FIRST_NODE,
    HEAD,
    SEALED,
    TIMERS,
    WANTED,
    Fired,
    make_room,
)
from raclette.sim.fast.relay import FastRelay
from raclette.sim.hash_rates import Rate, packed_search
from raclette.sim.light import BlockRegistry, LightChain
from raclette.sim.relay import Relayed, gc_disabled, reject_unsupported, search_work
from raclette.sim.relay_network import NODE_MASK

_EVENT_MASK = (1 << r.EVENT_BITS) - 1
# Events after which an engine is worth a copy. A copy takes as long as twenty events, and one more for each block of
# the engine's tree.
COPIED_AFTER = 20
# An encoded effect: (kind, operand, delay).
Row = tuple[int, int, int]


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
    """Relay that memoises engine calls. It runs once."""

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
        self._rows = wires.rows
        self._arrays = r.make_engines(seed, wires.nodes, 0)
        self._trace = Fired()
        self._full_logs: list[npt.NDArray[np.int64]] = []
        # The engine classes that are `Comparable`, cached because that test is slow.
        self._comparable: frozenset[type] = frozenset()
        self._states: dict[Hashable, int] = {}  # (engine class, chain contents, likeness) -> state
        self._move_count = self._effect_count = 0  # rows in use of the arrays `moves` and `effects`
        self._list_numbers: dict[tuple[Row, ...], int] = {}
        # The copy of an engine with its chain, the state that it is in, and how often it was asked.
        self._spare: tuple[Engine, LightChain] | None = None
        self._spare_state = r.ALONE
        self.spare_calls = 0
        # The value of `calls` from which the next copy may be made: copying takes no longer than the calls do.
        self._next_copy = 0
        self._timers: list[str] = []
        self._targets: dict[int, int] = {}  # proof-of-work target -> row of the array `means`

    def run(self, blocks: int) -> None:
        self._arrays.meta[WANTED] = blocks
        with gc_disabled():
            kinds = {type(engine) for engine in self._engines}
            self._comparable = frozenset(kind for kind in kinds if issubclass(kind, Comparable))
            for node, (engine, chain) in enumerate(zip(self._engines, self._chains, strict=True)):
                self._arrays.nodes[r.STATE, node] = self._state_of(engine, chain)
            while (reason := r.drive(self._rows.wires, self._arrays)) != FINISHED:
                if reason == r.ASK:
                    self._ask(int(self._arrays.meta[r.ASKED]))
                elif reason == r.FOUND:
                    self._finish_search()
                elif reason == r.LOG_FULL:
                    self._new_log()
                else:
                    self._arrays = make_room(reason, self._rows, self._arrays, self._trace)
            self._trace.fold(self._arrays)
        self.now = int(self._arrays.meta[r.CLOCK])
        self._fired = int(self._arrays.meta[FIRED])

    def fired(self) -> str:
        return self._trace.hexdigest()

    @property
    def happened(self) -> int:
        meta = self._arrays.meta
        return int(meta[r.LOGGED_BEFORE] + meta[r.LOGGED] + meta[SEALED])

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

    def _ask(self, node: int) -> None:
        """Call an engine for an event that has no memoised result in its state."""
        state = int(self._arrays.nodes[r.STATE, node])
        if self._spare is not None and state == self._spare_state != r.ALONE:
            event, effects = self._ask_spare(node, *self._spare)
            list_number = self._queue_effects(effects)
            next_state = self._spare_state = self._state_of(*self._spare)
        else:
            calls_before = self.calls
            event, effects = self._replay_missed(node)
            list_number = self._queue_effects(effects)
            next_state = self._state_of(self._engines[node], self._chains[node])
            if self.calls - calls_before > COPIED_AFTER and self.calls >= self._next_copy:
                self._copy(node, next_state)
        self._arrays.nodes[r.STATE, node] = next_state
        # Results that publish a block are not shared.
        if state != r.ALONE and next_state != r.ALONE and not any(kind == r.PUBLISH for kind, _, _ in effects):
            self._remember(state, event, list_number, next_state)

    def _ask_spare(self, node: int, engine: Engine, chain: LightChain) -> tuple[int, tuple[Row, ...]]:
        """Return the node's latest event and the spare's effects for it."""
        log, index = self._logged(int(self._arrays.nodes[r.LATEST, node]))
        time, word, _ = log[index].tolist()
        event = (word >> r.EVENT_SHIFT & _EVENT_MASK) - r.TIMERS_MAX
        self.spare_calls += 1
        answer = self._call_engine(node, self._decode_event(time, event, word & NODE_MASK), engine, chain)
        log[index, r.WORD] = self._list_number(answer) << r.LIST_SHIFT | word
        return event, answer

    def _copy(self, node: int, state: int) -> None:
        """Make a copy of the node's engine the spare, unless it is nested too deeply for `deepcopy`."""
        self._spare = None  # the chain's new twin takes the place of the last one
        self._next_copy = self.calls + min(len(self.register.blocks), 2 * WINDOW)
        chain = self._chains[node].twin()
        memo = {id(self._chains[node]): chain, id(self._seal): self._seal}
        with suppress(RecursionError):
            self._spare, self._spare_state = (deepcopy(self._engines[node], memo), chain), state

    def _logged(self, row: int) -> tuple[npt.NDArray[np.int64], int]:
        """Return the array and index of a log row."""
        chunk, index = divmod(row - 1, r.LOG_ROWS)
        return self._full_logs[chunk] if chunk < len(self._full_logs) else self._arrays.log, index

    def _finish_search(self) -> None:
        """Handle the search that ends first."""
        arrays, rows = self._arrays, self._rows
        time, node = int(arrays.meta[FIRST_END]), int(arrays.meta[FIRST_NODE])
        self._replay_missed(node)
        header, slot = self._make_block(time, node)
        if slot != rows.open():
            raise Misuse("the block registry and the relay kernel number blocks differently")
        r.seal(rows.wires, arrays, slot)
        rows.close()
        self._queue_effects(
            self._call_engine(node, Sealed(self._epoch + time, header), self._engines[node], self._chains[node])
        )
        arrays.nodes[r.STATE, node] = self._state_of(self._engines[node], self._chains[node])

    def _replay_missed(self, node: int) -> tuple[int, tuple[Row, ...]]:
        """Replay an engine's skipped events; return the last event and its effects.

        The effects are checked against the log, except for the last event, which may have no memoised result.
        """
        missed: list[tuple[int, int]] = []
        row = int(self._arrays.nodes[r.LATEST, node])
        self._arrays.nodes[r.LATEST, node] = 0
        while row:
            log, index = self._logged(row)
            time, word, row = log[index].tolist()
            missed.append((time, word))
        event = r.START
        answer: tuple[Row, ...] = ()
        for index, (time, word) in enumerate(reversed(missed), 1):
            event = (word >> r.EVENT_SHIFT & _EVENT_MASK) - r.TIMERS_MAX
            decoded = self._decode_event(time, event, word & NODE_MASK)
            answer = self._call_engine(node, decoded, self._engines[node], self._chains[node])
            if index < len(missed) and self._list_numbers.get(answer) != word >> r.LIST_SHIFT:
                raise InvariantBroken(f"node {node} answers differently from engines with the same likeness")
        return event, answer

    def _decode_event(self, time: int, event: int, peer: int) -> Event:
        now = self._epoch + time
        if event == r.START:
            return Started(now)
        if event < 0:
            return TimerFired(now, self._timers[-1 - event])
        return BlockReceived(now, self._ids[peer], self.register.blocks[event], b"")

    def _call_engine(self, node: int, event: Event, engine: Engine, chain: LightChain) -> tuple[Row, ...]:
        """Call the engine, update its head and candidate, and return the encoded effects."""
        self.calls += 1
        encoded = [self._encode_effect(node, chain, effect) for effect in engine.handle(event)]
        return tuple([row for row in encoded if row is not None])

    def _encode_effect(self, node: int, chain: LightChain, effect: Effect) -> Row | None:
        """Encode an effect; return None if it needs no action."""
        if isinstance(effect, Adopt):
            slot = self.register.slots[effect.block_hash]
            chain.head = self.register.blocks[slot].header
            return r.ADOPT, slot, 0
        if isinstance(effect, SetTimer):
            return r.SET, self._timer(effect.name), effect.delay
        if isinstance(effect, CancelTimer):
            return r.CANCEL, self._timer(effect.name), 0
        if isinstance(effect, Seal):
            self._candidates[node] = effect.header
            return r.SEAL, self._target(effect.target), 0
        if isinstance(effect, StopSealing):
            return r.STOP, 0, 0
        if isinstance(effect, Publish):
            message = effect.message
            return (r.PUBLISH, self.register.slots[message.header.hash], 0) if carries_block(message) else None
        reject_unsupported(effect)
        return None

    def _timer(self, name: str) -> int:
        """Return a timer's number, in order of first use as in `sim.timers`. Raises Misuse for too many."""
        if name not in self._timers:
            if len(self._timers) == r.TIMERS_MAX:
                raise Misuse(f"at most {r.TIMERS_MAX} timers at engine fidelity on the fast kernel, and {name} besides")
            self._timers.append(name)
            self._arrays.meta[TIMERS] = len(self._timers)
        return self._timers.index(name)

    def _target(self, target: int) -> int:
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

    def _queue_effects(self, effects: tuple[Row, ...]) -> int:
        """Queue effects for the current node; return the number of their list."""
        rows = self._rows
        published = sum(kind == r.PUBLISH for kind, _, _ in effects)
        while rows.wires.meta[SIZE] + (1 + published) * rows.wires.const[RESERVE] > len(rows.wires.heap):
            rows.grow()
        number = self._list_number(effects)
        self._arrays.meta[r.ANSWER] = number
        return number

    def _list_number(self, effects: tuple[Row, ...]) -> int:
        """Return the number of this list of effects; store the list if it is new. Raises Misuse for too many."""
        number = self._list_numbers.get(effects)
        if number is None:
            number = self._list_numbers[effects] = len(self._list_numbers)
            if number == r.LIST_MAX:
                raise Misuse(
                    f"engines gave over {r.LIST_MAX:,} different answers in {len(self.register.blocks):,} blocks, the "
                    "limit of the fast kernel; use fewer blocks or the reference kernel"
                )
            arrays, first, last = self._arrays, self._effect_count, self._effect_count + len(effects)
            while last > len(arrays.effects):
                arrays = arrays._replace(effects=grown(arrays.effects, 2 * len(arrays.effects)))
            if number == len(arrays.spans):
                arrays = arrays._replace(spans=grown(arrays.spans, 2 * number))
            arrays.effects[first:last] = np.array(effects, dtype=np.int64).reshape(len(effects), 3)
            arrays.spans[number] = first, last
            self._arrays, self._effect_count = arrays, last
        return number

    def _state_of(self, engine: Engine, chain: LightChain) -> int:
        """Return the number that all equivalent engines share, or ALONE for an engine without a likeness."""
        kind = type(engine)
        likeness = cast(Comparable, engine).likeness() if kind in self._comparable else None
        if likeness is None:
            return r.ALONE
        number = self._states.setdefault((kind, chain.contents, likeness), len(self._states))
        if number == len(self._arrays.first):
            first = grown(self._arrays.first, 2 * number)
            first[number:] = 0
            self._arrays = self._arrays._replace(first=first)
        return number

    def _remember(self, state: int, event: int, list_number: int, next_state: int) -> None:
        """Memoise the effects and next state for a state and event."""
        self._move_count += 1
        if self._move_count == len(self._arrays.moves):
            self._arrays = self._arrays._replace(moves=grown(self._arrays.moves, 2 * self._move_count))
        self._arrays.moves[self._move_count] = event, list_number, next_state, self._arrays.first[state]
        self._arrays.first[state] = self._move_count

    def _new_log(self) -> None:
        meta = self._arrays.meta
        self._full_logs.append(self._arrays.log)
        meta[r.LOGGED_BEFORE] += meta[r.LOGGED]
        meta[r.LOGGED] = 0
        self._arrays = self._arrays._replace(log=np.empty_like(self._arrays.log))
