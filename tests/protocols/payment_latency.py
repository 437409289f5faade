"""Helper that measures payment latency in a world of engines with constant delay and offline members."""

from raclette.lab.hunt.engines.latency import Conditions, Latency, PaymentRun
from raclette.sim.harness.adapter import find_adapter


def measure(protocol: str, conditions: Conditions, *, limit_ms: int = 0) -> Latency:
    """Latency of each payment. The oldest one may wait for `limit_ms` before the run ends."""
    adapter = find_adapter(protocol)
    run = PaymentRun(conditions.schedule(adapter, 1), adapter)
    run.run(limit_ms or adapter.patience_ms(run.world) + 100 * conditions.hop_ms)
    return run.waits.result()
