"""Detection of clocked protocols, whose rounds (slots, epochs) follow the clock and not the messages.

A protocol is clocked if, under load, its rounds advance as fast when every message is lost as when none is. Such a
protocol makes progress only while messages fit into a slot and clocks agree, so the randomised tests (the *hunt*)
require liveness only then. A *unit* is the time by which those tests scale their waits (`Slots.unit_ms`).
"""

from collections.abc import Callable
from functools import cache
from typing import NamedTuple

from raclette.engine.message import Message
from raclette.primitives.units import MILLISECOND
from raclette.protocols import Protocol, find_protocol
from raclette.sim.harness.adapter import Adapter, find_adapter
from raclette.sim.harness.world import Checker, EngineWorld, Replica
from raclette.sim.hidden_runs import silenced

NODES = 4
# Isolated replicas are watched until they have signed messages in this many rounds, or this virtual time is up.
ROUNDS_WATCHED, WATCH_MS_MAX = 10, 180_000
# Rounds by which the connected replicas may differ from the isolated ones at the end.
ROUND_TOLERANCE = 2
# Slots within which a transaction is executed if nothing goes wrong, at most.
LATENCY_SLOTS_MAX = 256
# Units of time within which a transaction is executed if nothing goes wrong.
UNITS_OF_LATENCY = 4
# Units for which an idle network is watched. A protocol that signs in more than half of them does not become quiet.
IDLE_UNITS = 24
# Liveness is required only while this many message delays fit into one slot.
HOPS_IN_SLOT = 6


class Slots(NamedTuple):
    """Timing of a clocked protocol with default parameters, in a network without faults.

    `unit_ms` is a slot, or a quarter of a transaction's latency if that is longer. `signs_idle` and `finalizes_idle`
    say whether replicas keep signing messages, and finalising blocks, while no transaction waits.
    """

    slot_ms: int
    unit_ms: int
    signs_idle: bool
    finalizes_idle: bool

    @property
    def hop_ms_max(self) -> int:
        """Return the longest message delay with which progress is required."""
        return max(1, self.slot_ms // HOPS_IN_SLOT)

    def keeps_signing(self, rounds: int) -> bool:
        """Return whether `rounds` signed rounds fill over half of `IDLE_UNITS`, so the protocol did not go quiet."""
        return 2 * rounds * self.slot_ms > IDLE_UNITS * self.unit_ms


class SignedRounds(Checker):
    """Recorder of the rounds in which honest replicas sign; `first` maps each to its first message's time (ns)."""

    def __init__(self, round_of: Callable[[Message], int | None]) -> None:
        self._round_of = round_of
        self.first: dict[int, int] = {}

    def said(self, replica: Replica, message: Message) -> None:
        number = self._round_of(message)
        # A claim is a signature. A message that only forwards others' signatures does not count.
        if number is not None and any(claim.author == replica.node_id for claim in message.claims()):
            self.first.setdefault(number, replica.world.now)


def slots_of(protocol: str) -> Slots | None:
    """Return the timing of a clocked protocol, measured once in a process; None for any other protocol."""
    return _measure_cached(find_protocol(protocol))


@cache
@silenced()
def _measure_cached(protocol: Protocol) -> Slots | None:
    adapter = find_adapter(protocol.name)
    try:
        # A protocol that `seals` uses proof of work.
        return _measure(adapter) if adapter.may_be_clocked and not protocol.seals else None
    except Exception:
        # The runs of the hunt report an engine that raises, with a seed and a traceback.
        return None


def _measure(adapter: Adapter) -> Slots | None:
    """Measure the slot among isolated replicas; return None unless connected ones advance at the same rate."""
    isolated, signed_isolated = _start(adapter)
    isolated.drops = lambda sender, receiver, message: True
    isolated.submit(b"load")
    isolated.run_until(lambda: len(signed_isolated.first) >= ROUNDS_WATCHED, WATCH_MS_MAX)
    # The first round may have begun before the replicas started.
    rounds = sorted(signed_isolated.first)[1:]
    if len(rounds) < 2:
        return None
    # The mean time per round, rounded to the nearest millisecond.
    divisor = (rounds[-1] - rounds[0]) * MILLISECOND
    slot_ms = (signed_isolated.first[rounds[-1]] - signed_isolated.first[rounds[0]] + divisor // 2) // divisor
    if slot_ms <= 0:
        return None
    connected, signed_connected = _start(adapter)
    while connected.now <= isolated.now:
        connected.submit(b"load %d" % len(connected.submitted))
        connected.run_for(max(1, slot_ms // 2))
    if abs(max(signed_connected.first, default=0) - rounds[-1]) > ROUND_TOLERANCE:
        return None
    return _measure_idle(connected, signed_connected, slot_ms)


def _measure_idle(world: EngineWorld, signed: SignedRounds, slot_ms: int) -> Slots:
    """Measure the latency of one more transaction, then watch the idle network."""
    sent_ms = world.elapsed_ms
    world.submit(b"last")
    executed = world.run_until(lambda: world.have_all(world.alive), LATENCY_SLOTS_MAX * slot_ms)
    unit_ms = max(slot_ms, (world.elapsed_ms - sent_ms) // UNITS_OF_LATENCY) if executed else slot_ms
    rounds_before = len(signed.first)
    # Only blocks that become final in the second half of the idle period count for `finalizes_idle`.
    world.run_for(IDLE_UNITS // 2 * unit_ms)
    height = world[0].height
    world.run_for(IDLE_UNITS // 2 * unit_ms)
    slots = Slots(slot_ms, unit_ms, signs_idle=False, finalizes_idle=world[0].height > height)
    return slots._replace(signs_idle=slots.finalizes_idle or slots.keeps_signing(len(signed.first) - rounds_before))


def _start(adapter: Adapter) -> tuple[EngineWorld, SignedRounds]:
    """Start a network with default parameters and delays of 1 ms; return it with its recorder."""
    ids = [bytes((0xA0, number)) * 16 for number in range(NODES)]
    parameters, signed = adapter.parameters({}, ids), SignedRounds(adapter.round_of)
    world = EngineWorld(adapter.factory(), parameters, ids, checkers=[signed])
    world.wire, world.delay = False, (1, 1)  # no encoding; (shortest, longest) delay
    world.start()
    return world, signed
