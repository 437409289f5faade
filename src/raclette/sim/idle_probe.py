"""Finds out whether a user's protocol makes blocks when it has nothing to order, for the judge of liveness.

No parameter says so, and the protocol need not declare it. So a short run shows it: one payment, no fault, a fast
network, and then nothing.
"""

from collections.abc import Iterator
from contextlib import redirect_stdout
from io import StringIO
from typing import TYPE_CHECKING

from raclette.node.consensus.engine_effects import OWNER as ENGINE
from raclette.primitives.units import HOUR, MILLISECOND, SECOND
from raclette.protocols.kit.replica import REPEAT
from raclette.sim.config import SimConfig, Workload

if TYPE_CHECKING:
    from raclette.sim.simulate import Simulation

# Blocks before this time may serve the payment, such as empty ones that make it final.
_QUIET_FROM = 10 * SECOND
# No payment needs so many blocks, so a chain that reaches this height goes on by itself.
_STEADY_HEIGHT = 16
# A protocol that makes fewer than two blocks in this further time has no usual gap.
_WATCHED = 60 * SECOND
_RESOLUTION = SECOND // 10
# The first step of the run. Steps double up to `_RESOLUTION`, since a block may take only a millisecond.
_FIRST_STEP = 4 * MILLISECOND


def idle_block_gap(config: SimConfig) -> int | None:
    """Return the time (ns) between two blocks of the config's protocol while idle; None if it makes few or none."""
    times: list[int] = []
    with redirect_stdout(StringIO()):  # the protocol's prints belong to the user's own run
        for now, height in _new_heights(_idle_run(config), _QUIET_FROM + _WATCHED):
            if height >= _STEADY_HEIGHT:
                return max(_RESOLUTION, now // height)
            times += [now] if now > _QUIET_FROM else []
            if len(times) == 2:
                return times[1] - times[0]
    return None


def makes_blocks_only_on_demand(config: SimConfig) -> bool:
    """Return whether the idle run proves that the protocol waits for transactions, and has neither halted nor slowed.

    It must make no block in twice `config.settle`, then await no timer, and still make a block for a second payment.
    """
    with redirect_stdout(StringIO()):
        run = _idle_run(config)
        world, end = run.world, _QUIET_FROM + max(_WATCHED, 2 * config.settle)
        if any(now > _QUIET_FROM or height >= _STEADY_HEIGHT for now, height in _new_heights(run, end)):
            return False
        timers = {name for host in world.hosts for name in host.timer_names if name.startswith(f"{ENGINE}/")}
        if timers - {f"{ENGINE}/{REPEAT}"}:  # the kit's retransmission never stops
            return False
        world.submit(0, run.clients.transactions[1])
        return any(_new_heights(run, end + _WATCHED))


def _idle_run(config: SimConfig) -> Simulation:
    """Return a run whose clients send one payment at its start, and have signed a second one."""
    from raclette.sim.simulate import Simulation  # which imports the judge

    idle = SimConfig(
        protocol=config.protocol,
        nodes=config.nodes,
        observers=config.observers,
        seed=config.seed,
        parameters=config.parameters,
        accounts=config.accounts,
        workload=Workload(count=2, interval=HOUR + 2 * config.settle),
    )
    return Simulation(idle)


def _new_heights(run: Simulation, end: int) -> Iterator[tuple[int, int]]:
    """Run until the time `end`, and yield (time, height) whenever the first node's chain has grown."""
    from raclette.sim.simulate import view_of

    world, step = run.world, _FIRST_STEP
    height = view_of(world.hosts[0]).head.number
    while world.kernel.now < end:
        world.run_until(world.kernel.now + step)
        step = min(2 * step, _RESOLUTION)
        if (head := view_of(world.hosts[0]).head.number) > height:
            height, step = head, _FIRST_STEP
            yield world.kernel.now, height
