"""Base adapter for BFT protocols whose leaders take turns under a timeout with exponential back-off."""

from raclette.lab.hunt.engines.latency import Conditions, latency_of_turns
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.world import EngineWorld, Replica, Violation

# Fault-free blocks after which the timeout must be back at its base: each final block halves it.
CALM_BLOCKS = 10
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
        for step in range(CALM_BLOCKS):
            world.submit(b"calm %d" % step)
            world.run_for(CALM_STEP_MS)
        if not world.run_until(lambda: not self.unsettled(world), self.patience_ms(world)):
            raise Violation("liveness", f"without faults: {self.unsettled(world)}")
        for replica in world.alive:
            status, base = replica.engine.status(), world.parameters[self.timeout]
            if self.is_backed_off(replica) and status["final"] > CALM_BLOCKS:
                detail = f"{self.timeout} of {replica.name} is still {status[self.timeout]}; expected the base, {base}"
                raise Violation("bounded-views", detail, replica.number)
