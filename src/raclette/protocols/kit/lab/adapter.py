"""What randomised fault testing (the *hunt*) checks in any protocol built on the *kit*, our protocol base classes.

The hunt runs a *world*, a simulated network of replicas, and asks the protocol's *adapter* how to judge it:

1. While it injects faults and Byzantine replicas (*liars*), the `checkers` watch safety.
2. It ends the faults, and waits until all transactions are executed.
3. It calls `finish`, which watches the idle network for a livelock.

Most protocols should stop starting rounds when idle. In a *clocked* protocol, rounds are fixed time *slots* that pass
in any case, so it is compared with its own behaviour in a run without faults.
"""

from raclette.protocols.kit.lab.adversary import KitAdversary
from raclette.protocols.kit.lab.invariants import Evidence, Quorums
from raclette.protocols.kit.lab.lemmas import lemma_checkers
from raclette.sim.harness.fallback_adapter import OneWord, Plain
from raclette.sim.harness.invariants import Agreement, FinalityKept, Validity
from raclette.sim.harness.slots import IDLE_UNITS as CLOCKED_IDLE_UNITS
from raclette.sim.harness.slots import SignedRounds, Slots, slots_of
from raclette.sim.harness.world import Checker, EngineWorld, Violation

# How long an idle protocol is watched, in multiples of `Kit.unit_ms`. Clocked ones use `CLOCKED_IDLE_UNITS` instead.
IDLE_UNITS = 8
# The rounds that may pass in that time, as slack for work that was already under way.
IDLE_ROUNDS = 8


class Kit(Plain):
    """The hunt's adapter for a protocol built on the kit.

    It inherits `protocol` (the name), `round_of` (a message's round, or None) and `unit_ms` (the protocol's time scale:
    its longest timeout in a fault-free run).
    """

    adversary = KitAdversary  # forges the liars' messages
    quorums: type[Quorums] = Quorums  # the checker of certificates, which a subclass may replace
    # After messages were lost for a time T, the hunt allows this many T more for recovery. The kit's timeout grows
    # during the outage, until a round may last T/(f+1), where f is the number of tolerated faults. Recovery may take
    # f+1 such rounds: the one under way, and those of f absent leaders. That makes about one T; the rest is slack.
    recovery_outages = 2

    def checkers(self) -> list[Checker]:
        # `OneWord` forbids equivocation, and `Evidence` false accusations. Lemmas are checks that the protocol's author
        # derives from its safety proof.
        general = [Agreement(), FinalityKept(), Validity(), OneWord(), self.quorums(), Evidence()]
        return [*general, *lemma_checkers(self.protocol)]

    def finish(self, world: EngineWorld) -> None:
        """Run the world on without transactions, and raise Violation if the honest replicas are in a livelock."""
        has_running_liar = any(replica.up and not replica.honest for replica in world.instances)
        if has_running_liar:
            # `excuse` records for the hunt's report why a check is skipped.
            world.excuse("livelock: rounds without payments are not counted beside liars")
        # With an idle interval, replicas are meant to make blocks without transactions.
        if has_running_liar or world.parameters.get("idle_interval_ms"):
            return
        # `signed` only records: its dict `first` gets a key for each round in which an honest replica signs from now.
        signed = SignedRounds(self.round_of)
        world.checkers.append(signed)
        slots = slots_of(self.protocol)  # None unless the protocol is clocked
        if slots is not None:
            _check_idle_slots(world, slots, signed)
            return
        start_round = _highest_round(world)
        world.run_for(IDLE_UNITS * self.unit_ms(world.parameters))
        rounds_passed = _highest_round(world) - start_round
        # A round counter that advances in silence is no livelock.
        has_signed_in_new_round = max(signed.first, default=start_round) > start_round
        if rounds_passed > IDLE_ROUNDS and has_signed_in_new_round:
            raise Violation("livelock", f"{rounds_passed} rounds pass though all transactions are final and none waits")


def _check_idle_slots(world: EngineWorld, slots: Slots, signed: SignedRounds) -> None:
    """Require an idle clocked protocol to behave as it did without faults, which `slots` has measured.

    If it finalised empty blocks (`finalizes_idle`), it must finalise another. If it only kept signing (`signs_idle`),
    a livelock looks like its normal behaviour, and nothing is checked. Otherwise it must become quiet.
    """
    idle_ms = CLOCKED_IDLE_UNITS * slots.unit_ms  # this unit is at least one slot
    start_height = _highest_final_height(world)
    if slots.finalizes_idle:
        if not world.run_until(lambda: _highest_final_height(world) > start_height, idle_ms):
            detail = (
                f"no block becomes final in {idle_ms:,} idle ms; without faults the protocol finalises empty blocks"
            )
            raise Violation("livelock", detail)
    elif slots.signs_idle:
        world.excuse("livelock: the protocol signs messages in idle slots without faults too")
    else:
        world.run_for(idle_ms)
        if slots.keeps_signing(len(signed.first)):  # in more than half of the idle slots
            detail = f"replicas sign messages in {len(signed.first)} slots though every transaction is final"
            raise Violation("livelock", f"{detail}; without faults they become quiet")


def _highest_final_height(world: EngineWorld) -> int:
    """Return the height of the last final block among the honest replicas that are up (`alive`)."""
    return max(replica.height for replica in world.alive)


def _highest_round(world: EngineWorld) -> int:
    return max(int(replica.engine.round) for replica in world.alive)


__all__ = ["Kit"]
