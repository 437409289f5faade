"""The simulated run of `raclette demo`: payments, a crash during them, a restart, and a node that joins late."""

from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash

# Least duration of the load, and least time between two of its transactions.
LOAD_MIN = 4 * SECOND
INTERVAL_MIN = 2 * MILLISECOND


def demo_config(
    protocol: str, ledger: str = "bank", *, seed: int = 1, transfers: int = 2_000, accounts: int = 1_000
) -> SimConfig:
    """Return a run of four validators and an observer around the world, with a load of at least four seconds.

    Node 3 loses power after half of the load and restarts at its end; node 4 joins with an empty disk after three
    quarters. With the Internet's latencies a block holds many transactions, which keeps the run cheap.
    """
    load_ns = max(LOAD_MIN, transfers * INTERVAL_MIN)
    load = Workload(count=transfers, interval=load_ns // max(1, transfers), start=SECOND, patience=5 * SECOND)
    faults = (
        # A late join is modelled as a crash at time 0. Mode "clean" keeps unsynced writes, and "lose" drops them.
        Crash(at=0, node=4, mode="clean", lasting=SECOND + load_ns * 3 // 4, wipe=True),
        Crash(at=SECOND + load_ns // 2, node=3, mode="lose", lasting=load_ns // 2),
    )
    return SimConfig(
        protocol=protocol,
        ledger=ledger,
        nodes=5,
        observers=1,
        seed=seed,
        network="internet-2019",
        accounts=accounts,
        workload=load,
        faults=faults,
        duration=load_ns + 4 * SECOND,
        settle=600 * SECOND,
    )
