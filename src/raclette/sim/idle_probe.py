"""Finds out whether a user's protocol makes blocks when it has nothing to order, for the judge of liveness.

No parameter says so, and the protocol need not declare it. So a short run shows it: one payment, no fault, a fast
network, and then nothing.
"""

from contextlib import redirect_stdout
from io import StringIO

from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload

# Blocks before this time may serve the payment, such as empty ones that make it final.
_QUIET_FROM = 10 * SECOND
# A protocol that makes fewer than two blocks in this further time counts as making them on demand.
_WATCHED = 60 * SECOND
_RESOLUTION = SECOND // 10


def idle_block_gap(config: SimConfig) -> int | None:
    """Return the time (ns) between two blocks of the config's protocol while idle; None if it makes none."""
    from raclette.sim.simulate import Simulation, view_of  # which imports the judge

    idle = SimConfig(
        protocol=config.protocol,
        nodes=config.nodes,
        observers=config.observers,
        seed=config.seed,
        parameters=config.parameters,
        accounts=config.accounts,
        workload=Workload(count=1),
    )
    times: list[int] = []
    with redirect_stdout(StringIO()):  # the protocol's prints belong to the user's own run
        world = Simulation(idle).world
        world.run_until(_QUIET_FROM)
        height = view_of(world.hosts[0]).head.number
        while len(times) < 2 and world.kernel.now < _QUIET_FROM + _WATCHED:
            world.run_until(world.kernel.now + _RESOLUTION)
            if (head := view_of(world.hosts[0]).head.number) > height:
                height = head
                times.append(world.kernel.now)
    return times[1] - times[0] if len(times) == 2 else None
