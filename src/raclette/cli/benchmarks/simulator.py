"""Benchmark of the simulator against a bare event loop measured in the same run.

The real clock is read only here, around a run, never within one. Compilation is timed separately.

`raclette lab bench sim` calls `measure`, which simulates proof-of-work miners that relay blocks. The *kernel* is the
simulator's event loop: "reference" is plain Python, and "fast" is compiled. The *fidelity* is "engine" if each node
runs the real consensus state machine, or "model" for a compiled model of it. The *bare loop* is a minimal `heapq` loop
that serves as the baseline.
"""

from collections.abc import Callable
from heapq import heappop, heappush
from time import process_time
from typing import Any

from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import mix64
from raclette.sim.fast import choose_kernel
from raclette.sim.kernel import Kernel, Kind, place
from raclette.sim.miners import draw_power, make_miners
from raclette.sim.pow import BLOCK_BYTES, PowRun, engine_run, make_wiring, run_model, run_pow
from raclette.sim.relay_network import NODE_MASK
from raclette.system.usage import peak_memory

# The workload of SimBlock's paper: full blocks of 2019, every ten minutes.
INTERVAL_MS = 600_000
# Pending events of the bare loop, as in a world of 10,000 nodes.
PENDING_EVENTS = 40_000
# Events over which the bare loop, and the reference kernel beside it, are timed.
LOOP_EVENTS = 200_000
# The project's goals by fidelity: the speed-up over the bare loop, and the most CPU seconds for the (nodes, blocks) of
# TARGET_WORLD. SimBlock, a simulator in Java, takes 50 to 71 seconds.
RATIO_TARGETS = {"engine": 8, "model": 30}
CPU_TARGETS_S = {"engine": 8, "model": 2}
TARGET_WORLD = (10_000, 100)
# The nodes that fit into 4 GB, by fidelity: an engine with its chain takes 35 kB, and a node of the model 1 kB.
NODES_MAX = {"engine": 100_000, "model": NODE_MASK}
# The reference kernel (`sim.kernel`) may take this many times as long as the bare loop over the same events.
REFERENCE_TARGET = 1.5


def warm_up(fidelity: str = "engine") -> float:
    """Load or compile the code for this fidelity; return the CPU seconds used."""
    start = process_time()
    run_pow(nodes=12, blocks=2, kernel="fast", fidelity=fidelity)
    return process_time() - start


def heapq_seconds_per_event(events: int = LOOP_EVENTS) -> float:
    """Return CPU seconds per event of a bare loop (push, pop, one draw, one call) over 40,000 pending events."""
    heap: list[tuple[int, int, Callable[[int], int]]] = []

    def handle(number: int) -> int:
        return number

    for number in range(PENDING_EVENTS):
        # `mix64` hashes to 64 bits, so the shift gives a pseudo-random delay below 2**30.
        heappush(heap, (mix64(number) >> 34, number, handle))
    start = process_time()
    for number in range(PENDING_EVENTS, PENDING_EVENTS + events):
        time, which, action = heappop(heap)
        action(which)
        heappush(heap, (time + (mix64(number) >> 34), number, action))
    return (process_time() - start) / events


def reference_seconds_per_event(events: int = LOOP_EVENTS) -> float:
    """Return CPU seconds per event of the same workload on the reference kernel, which also keeps a digest."""
    kernel = Kernel()
    where = place(Kind.ARRIVAL, 1)  # orders events that have the same time
    number = PENDING_EVENTS

    def handle(_: int) -> None:
        nonlocal number
        number += 1
        kernel.schedule(kernel.now + (mix64(number) >> 34), where, number, 0, handle, number)

    # `schedule` takes the time, two tie-breakers, a value for the digest, the handler and its argument.
    for pending in range(PENDING_EVENTS):
        kernel.schedule(mix64(pending) >> 34, where, pending, 0, handle, pending)
    start = process_time()
    kernel.run_until((events << 29) // PENDING_EVENTS)  # the mean delay is 2**29, so about `events` events run
    return (process_time() - start) / kernel.events


def reference_over_heapq(events: int = LOOP_EVENTS, rounds: int = 3) -> float:
    """Return the reference kernel's time divided by the bare loop's, measured alternately."""
    reference = bare = 0.0
    for _ in range(rounds):
        bare += heapq_seconds_per_event(events // rounds)
        reference += reference_seconds_per_event(events // rounds)
    return reference / bare


def measure(
    nodes: int,
    blocks: int,
    seed: int = 1,
    *,
    kernel: str = "auto",
    fidelity: str = "engine",
    share: bool = True,
    loop_events: int = LOOP_EVENTS,
    heard: Callable[[int], object] | None = None,
) -> dict[str, Any]:
    """Run the workload; return virtual results (fixed by the seed) and CPU figures of this machine.

    `engine_events` counts the events of engines and `engine_calls` their invocations; with `share` the fast kernel
    reuses the output of engines in the same state (`fast.shared`). The bare loop runs `loop_events` before and after,
    and the mean counts. `heard` receives progress, see `model.Model.run`. Raises ConfigError.
    """
    if fidelity not in RATIO_TARGETS:
        raise ConfigError(f"fidelity: {fidelity!r} is unknown; accepted are {', '.join(RATIO_TARGETS)}")
    kernel_name = choose_kernel(kernel)
    if fidelity == "model" and kernel_name != "fast":
        raise ConfigError(
            f"fidelity: 'model' runs on the fast kernel only, but this run uses the {kernel_name} kernel; choose "
            "another kernel or fidelity"
        )
    if nodes > NODES_MAX[fidelity]:
        hint = "" if fidelity == "model" else f"; up to {NODES_MAX['model']:,} with fidelity model"
        raise ConfigError(
            f"nodes: {nodes:,}; accepted are up to {NODES_MAX[fidelity]:,} with fidelity {fidelity}{hint}"
        )
    compile_s = 0.0
    if kernel_name == "fast":
        compile_s = warm_up(fidelity)
    bare_s_per_event = heapq_seconds_per_event(loop_events)
    run, cpu_s, engine_counts = _timed_run(nodes, blocks, seed, kernel_name, fidelity, share=share, heard=heard)
    rss_mb = peak_memory() >> 20
    bare_s_per_event = (bare_s_per_event + heapq_seconds_per_event(loop_events)) / 2
    p10, p50, p90 = (round(figure) for figure in run.quantiles_ms(10, 50, 90))
    result = {
        "kernel": kernel_name,
        "fidelity": fidelity,
        "protocol": "nakamoto",
        "nodes": nodes,
        "blocks": blocks,
        "seed": seed,
        "height": run.heights[run.head],
        "stale_percent": round(run.stale_percent, 2),
        "p10_ms": p10,
        "p50_ms": p50,
        "p90_ms": p90,
        "events": run.events,
        "pruned": run.skipped,  # redundant announcements, which count as events but were never queued
        **engine_counts,
        "digest": run.digest,
        "cpu_s": round(cpu_s, 3),
        "compile_s": round(compile_s, 3),
        "events_per_s": round(run.events / cpu_s),
        "rss_mb": rss_mb,
        "heapq_s_per_event": bare_s_per_event,
        "ratio": round(run.events * bare_s_per_event / cpu_s, 3),
        "reference_over_heapq": round(reference_over_heapq(loop_events), 3),
        "reference_over_heapq_target": REFERENCE_TARGET,
    }
    if kernel_name == "fast":
        result["ratio_target"] = RATIO_TARGETS[fidelity]
        if (nodes, blocks) == TARGET_WORLD:
            result["cpu_target_s"] = CPU_TARGETS_S[fidelity]
    return result


def _timed_run(
    nodes: int,
    blocks: int,
    seed: int,
    kernel: str,
    fidelity: str,
    *,
    share: bool,
    heard: Callable[[int], object] | None,
) -> tuple[PowRun, float, dict[str, int]]:
    """Return the run, its CPU seconds and engine call counts; generating the network is not timed."""
    wiring = make_wiring(nodes, seed=seed, block_bytes=BLOCK_BYTES)  # the network's topology and delays
    power = draw_power(nodes, seed)  # each node's hash power
    if fidelity == "model":
        start = process_time()
        run = run_model(wiring, power, INTERVAL_MS, blocks, heard)
        return run, process_time() - start, {}
    relay = make_miners(wiring, power, INTERVAL_MS, kernel=kernel, share=share)
    start = process_time()
    relay.run(blocks)
    cpu = process_time() - start
    return engine_run(relay, wiring), cpu, {"engine_events": relay.happened, "engine_calls": relay.calls}
