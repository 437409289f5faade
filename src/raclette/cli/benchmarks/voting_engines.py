"""Benchmark of all-to-all voting in the simulator, against a bare event loop in the same run.

`raclette lab bench votes` calls `measure`. An *engine* is one replica's consensus state machine, and the *kernel* is
the simulator's event loop, in plain Python ("reference") or compiled ("fast"). With the policy "every", the kernel
delivers each vote; with "quorum", it counts the votes itself and delivers one event per quorum.
"""

from time import process_time
from typing import Any

from raclette.cli.benchmarks.simulator import heapq_seconds_per_event
from raclette.protocols import DEFAULT_PROTOCOL, find_protocol
from raclette.sim.engines.run import EnginesReport, EnginesRun, run_engines
from raclette.system.usage import peak_memory

PARAMETERS = find_protocol(DEFAULT_PROTOCOL).declared.no_timeouts
# The goal in messages per CPU second, for the fast kernel with the policy "quorum" and a hundred replicas.
TARGET_PER_S = 1_000_000


def measure(nodes: int, blocks: int, seed: int = 1, policy: str = "quorum", kernel: str = "auto") -> dict[str, Any]:
    """Run the default protocol's normal case on a LAN; return virtual results (fixed by the seed) and CPU figures.

    `compile_s` is the time of a first small run, short with a warm cache. Each vote counts once per receiving replica.
    Raises ConfigError.
    """
    start = process_time()
    run_engines(nodes=4, blocks=1, policy=policy, kernel=kernel)
    compiled_at = process_time()
    run = EnginesRun.make(nodes=nodes, blocks=blocks, seed=seed, policy=policy, kernel=kernel, parameters=PARAMETERS)
    set_up_at = process_time()
    bare_s_per_event = heapq_seconds_per_event()
    began = process_time()
    report = run.run()
    cpu_s = process_time() - began
    bare_s_per_event = (bare_s_per_event + heapq_seconds_per_event()) / 2
    return _simulated_results(report) | {
        "compile_s": round(compiled_at - start, 3),
        "setup_s": round(set_up_at - compiled_at, 3),
        "cpu_s": round(cpu_s, 3),
        "messages_per_s": round(report.messages / cpu_s),
        "target": TARGET_PER_S,
        "rss_mb": peak_memory() >> 20,
        "heapq_s_per_event": bare_s_per_event,
        "ratio": round(report.messages * bare_s_per_event / cpu_s, 3),
    }


def _simulated_results(report: EnginesReport) -> dict[str, Any]:
    """Return the results that do not depend on this machine's speed."""
    latencies = sorted(decision.latency for decision in report.decisions)
    return {
        "protocol": report.protocol,
        "fidelity": "engine",
        "kernel": report.kernel,
        "policy": report.policy,
        "nodes": report.nodes,
        "blocks": len(report.decisions),
        "seed": report.seed,
        "complete": report.complete,
        "messages": report.messages,
        "bytes": sum(report.bytes.values()),
        "engine_events": sum(report.told.values()),
        # The median, converted from ns to ms with three decimals.
        "latency_ms": latencies[len(latencies) // 2] // 1000 / 1000 if latencies else 0.0,
        "digest": report.digest,
    }
