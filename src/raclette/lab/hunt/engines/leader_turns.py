"""Base adapter for BFT protocols whose leaders take turns under a timeout with exponential back-off.

An *adapter* describes a protocol to the hunt. The hunt calls `finish` once the faults of a simulated network (*world*)
have ended and it has caught up. *Liars* are Byzantine replicas, and `world.excuse` records why a check is skipped.
"""

from raclette.lab.hunt.engines.latency import Conditions, latency_of_turns
from raclette.protocols.timeouts import SLOW_MAX
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.world import EngineWorld, Replica, Violation

# Fault-free blocks after which the timeout must be back at its base: each final block halves it.
CALM_BLOCKS = 10
# Time between the transactions that cause those blocks.
CALM_STEP_MS = 120


class LeaderTurns(Adapter):
    """An adapter that bounds the latency of payments, and checks that the timeout returns to its base."""

    # The parameter that holds the base timeout; the engine's status has the current timeout under the same key.
    timeout: str

    def latency_max_ms(self, conditions: Conditions) -> int:
        """Return the longest latency that a payment may have under these conditions."""
        return latency_of_turns(self.unit_ms(conditions.parameters), conditions)

    def is_backed_off(self, replica: Replica) -> bool:
        """Return whether the replica's timeout is still raised."""
        return bool(replica.engine.status()[self.timeout] != replica.world.parameters[self.timeout])

    def finish(self, world: EngineWorld) -> None:
        """Run some blocks without faults; raise Violation if they stall or a timeout stays raised."""
        if world.liars:
            world.excuse("pace: the timeout's return to its base is not asked beside liars")
            return
        if len(world.voters) < len(world.ids):
            world.excuse("pace: the timeout's return to its base is not asked while members are absent")
            return
        self._run_blocks(world, range(CALM_BLOCKS))
        if extra_blocks := self._extra_blocks_needed(world):
            self._run_blocks(world, range(CALM_BLOCKS, CALM_BLOCKS + extra_blocks))
        for replica in world.alive:
            status, base = replica.engine.status(), world.parameters[self.timeout]
            if self.is_backed_off(replica) and status["final"] > CALM_BLOCKS:
                detail = f"{self.timeout} of {replica.name} is still {status[self.timeout]}; expected the base, {base}"
                raise Violation("bounded-views", detail, replica.number)

    def _extra_blocks_needed(self, world: EngineWorld) -> int:
        """Return how many more blocks the raised timeouts need to return to their base.

        Extra blocks are allowed only if every replica with a raised timeout is ahead of the lowest view. A replica that
        left a view alone has no timer running, so each block counts as slow, and `SLOW_MAX` of them undo one doubling.
        """
        lowest_view = min((replica.engine.status()["view"] for replica in world.alive), default=0)
        backed_off_statuses = [replica.engine.status() for replica in world.alive if self.is_backed_off(replica)]
        if not backed_off_statuses or any(status["view"] == lowest_view for status in backed_off_statuses):
            return 0
        ratio: int = max(status[self.timeout] for status in backed_off_statuses) // world.parameters[self.timeout]
        return SLOW_MAX * ratio.bit_length()

    def _run_blocks(self, world: EngineWorld, numbers: range) -> None:
        """Submit a transaction for each number, and raise Violation unless all are executed in time."""
        for number in numbers:
            world.submit(b"calm %d" % number)
            world.run_for(CALM_STEP_MS)
        # `unsettled` describes what the replicas have not finished yet, and is empty when they are done.
        if not world.run_until(lambda: not self.unsettled(world), self.patience_ms(world)):
            raise Violation("liveness", f"without faults: {self.unsettled(world)}")
