"""Adapter that describes to the hunt any protocol built on the *kit*, the base classes for writing protocols.

The *hunt* is randomised testing with faults; `sim.harness.adapter` documents what it asks of an adapter. A *world* is a
simulated network of engines. It is *healed* when its faults end, and has *settled* when its replicas have executed all
transactions. A *liar* is a Byzantine replica. A protocol is *clocked* if its rounds are fixed time *slots*. The base
class `Plain` learns the protocol's messages and its unit of time (`unit_ms`) from a fault-free run.
"""

from raclette.protocols.kit.lab.adversary import KitAdversary
from raclette.protocols.kit.lab.invariants import Evidence, Quorums
from raclette.protocols.kit.lab.lemmas import lemma_checkers
from raclette.sim.harness.fallback_adapter import OneWord, Plain
from raclette.sim.harness.invariants import Agreement, FinalityKept, Validity
from raclette.sim.harness.slots import IDLE_UNITS as CLOCKED_IDLE_UNITS
from raclette.sim.harness.slots import SignedRounds, Slots, slots_of
from raclette.sim.harness.world import Checker, EngineWorld, Violation

# The livelock check leaves the world without transactions for `IDLE_UNITS` times `unit_ms`. Up to `IDLE_ROUNDS` rounds
# may pass in that time, since some were already under way.
IDLE_UNITS, IDLE_ROUNDS = 8, 8


class Kit(Plain):
    """The hunt's adapter for a protocol built on the kit. `quorums` is the invariant that checks certificates."""

    adversary = KitAdversary
    quorums: type[Quorums] = Quorums
    # Extra time for recovery after an outage, in multiples of the outage's length. The cap of the kit's adaptive
    # timeout doubles for each f+1 rounds that fail under live leaders, so after an outage one round may last 1/(f+1) of
    # it. Recovery takes f+1 such rounds: the one under way, and those of f absent leaders.
    recovery_outages = 2

    def checkers(self) -> list[Checker]:
        # `OneWord` forbids equivocation, and `Evidence` false accusations. Lemmas are checks that the protocol's author
        # derives from its safety proof.
        general = [Agreement(), FinalityKept(), Validity(), OneWord(), self.quorums(), Evidence()]
        return [*general, *lemma_checkers(self.protocol)]

    def finish(self, world: EngineWorld) -> None:
        """Check for a livelock: replicas keep signing messages in new rounds though no transaction waits."""
        has_running_liar = any(replica.up and not replica.honest for replica in world.instances)
        if has_running_liar:
            # `excuse` records for the hunt's report why a check is skipped.
            world.excuse("livelock: rounds without payments are not counted beside liars")
        # With an idle interval, replicas are meant to make blocks without transactions.
        if has_running_liar or world.parameters.get("idle_interval_ms"):
            return
        # From now on, `signed.first` gets a key for each round in which a replica signs a message.
        signed = SignedRounds(self.round_of)
        world.checkers.append(signed)
        slots = slots_of(self.protocol)  # None unless the protocol is clocked
        if slots is not None:
            _check_idle_slots(world, slots, signed)
            return
        start_round = _highest_round(world)
        world.run_for(IDLE_UNITS * self.unit_ms(world.parameters))
        rounds_passed = _highest_round(world) - start_round
        has_signed_in_new_round = max(signed.first, default=start_round) > start_round
        if rounds_passed > IDLE_ROUNDS and has_signed_in_new_round:
            raise Violation("livelock", f"{rounds_passed} rounds pass though all transactions are final and none waits")


def _check_idle_slots(world: EngineWorld, slots: Slots, signed: SignedRounds) -> None:
    """Compare an idle clocked protocol with its run without faults: it becomes quiet, or it keeps finalising blocks."""
    ms, height = CLOCKED_IDLE_UNITS * slots.unit_ms, _highest_final_height(world)
    if slots.finalizes_idle:
        if not world.run_until(lambda: _highest_final_height(world) > height, ms):
            detail = f"no block becomes final in {ms:,} idle ms; without faults the protocol finalises empty blocks"
            raise Violation("livelock", detail)
    elif slots.signs_idle:
        world.excuse("livelock: the protocol signs messages in idle slots without faults too")
    else:
        world.run_for(ms)
        if slots.keeps_signing(len(signed.first)):  # in more than half of the idle slots
            detail = f"replicas sign messages in {len(signed.first)} slots though every transaction is final"
            raise Violation("livelock", f"{detail}; without faults they become quiet")


def _highest_final_height(world: EngineWorld) -> int:
    return max(replica.height for replica in world.alive)


def _highest_round(world: EngineWorld) -> int:
    return max(int(replica.engine.round) for replica in world.alive)


__all__ = ["Kit"]
