"""Hunt adapter for protocols built on the kit; lies and invariants are derived from the message declarations."""

from raclette.protocols.kit.lab.adversary import KitAdversary
from raclette.protocols.kit.lab.invariants import Evidence, Quorums
from raclette.protocols.kit.lab.lemmas import lemma_checkers
from raclette.sim.harness.fallback_adapter import OneWord, Plain
from raclette.sim.harness.invariants import Agreement, FinalityKept, Validity
from raclette.sim.harness.slots import IDLE_UNITS as CLOCKED_IDLE_UNITS
from raclette.sim.harness.slots import SignedRounds, Slots, slots_of
from raclette.sim.harness.world import Checker, EngineWorld, Violation

# Length of the idle period in time units, and rounds already under way that may still complete in it.
IDLE_UNITS, IDLE_ROUNDS = 8, 8


class Kit(Plain):
    """The hunt's adapter for a protocol built on the kit. `quorums` is the invariant that checks certificates."""

    adversary = KitAdversary
    quorums: type[Quorums] = Quorums
    # The cap of `Replica.adapt` doubles for each f+1 rounds that live leaders lose, whatever the cause. A round may
    # then last for 1/(f+1) of the outage, and recovery takes the round under way and those of f absent leaders.
    recovery_outages = 2

    def checkers(self) -> list[Checker]:
        general = [Agreement(), FinalityKept(), Validity(), OneWord(), self.quorums(), Evidence()]
        return [*general, *lemma_checkers(self.protocol)]

    def finish(self, world: EngineWorld) -> None:
        """Check for a livelock: replicas keep signing messages in new rounds though no transaction waits."""
        lying = any(replica.up and not replica.honest for replica in world.instances)
        if lying:
            world.excuse("livelock: rounds without payments are not counted beside liars")
        if lying or world.parameters.get("idle_interval_ms"):
            return
        signed = SignedRounds(self.round_of)
        world.checkers.append(signed)
        slots = slots_of(self.protocol)
        if slots is not None:
            _check_idle_slots(world, slots, signed)
            return
        before = _round_of(world)
        world.run_for(IDLE_UNITS * self.unit_ms(world.parameters))
        passed = _round_of(world) - before
        if passed > IDLE_ROUNDS and max(signed.first, default=before) > before:
            raise Violation("livelock", f"{passed} rounds pass though all transactions are final and none waits")


def _check_idle_slots(world: EngineWorld, slots: Slots, signed: SignedRounds) -> None:
    """Compare an idle clocked protocol with its run without faults: it becomes quiet, or it keeps finalising blocks."""
    ms, height = CLOCKED_IDLE_UNITS * slots.unit_ms, _height_of(world)
    if slots.finalizes_idle:
        if not world.run_until(lambda: _height_of(world) > height, ms):
            detail = f"no block becomes final in {ms:,} idle ms; without faults the protocol finalises empty blocks"
            raise Violation("livelock", detail)
    elif slots.signs_idle:
        world.excuse("livelock: the protocol signs messages in idle slots without faults too")
    else:
        world.run_for(ms)
        if slots.keeps_signing(len(signed.first)):
            detail = f"replicas sign messages in {len(signed.first)} slots though every transaction is final"
            raise Violation("livelock", f"{detail}; without faults they become quiet")


def _height_of(world: EngineWorld) -> int:
    return max(replica.height for replica in world.alive)


def _round_of(world: EngineWorld) -> int:
    return max(int(replica.engine.round) for replica in world.alive)


__all__ = ["Kit"]
