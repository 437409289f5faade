"""The division of a scenario into what real processes reproduce and what they skip.

A scenario is written for the simulator (`SimConfig`), and the *testbed* runs it on real processes. `emulates` says
whether their network can delay and drop packets. They find peers through a *tracker*, whose policy can reproduce only
the full mesh and the topology `FANOUT`. *Liars* are Byzantine nodes, and *mischief* counts attacks by clients.
"""

from collections.abc import Iterator
from dataclasses import replace

from raclette.lab.testbed.faults import Skipped, split_faults
from raclette.lab.testbed.verdicts import CHECKERS
from raclette.sim.config import SimConfig
from raclette.sim.models import NetworkSpec
from raclette.sim.topology import FANOUT

_DEFAULTS = SimConfig()


def applied(config: SimConfig, *, emulates: bool) -> SimConfig:
    """Return the config with defaults in place of all that real processes cannot reproduce.

    Two configs with the same result therefore describe the same testbed run.
    """
    is_fanned_out = config.topology == FANOUT
    injected_faults, _ = split_faults(config.faults, emulates=emulates)
    return SimConfig(
        protocol=config.protocol,
        ledger=config.ledger,
        nodes=config.nodes,
        observers=config.observers,
        seed=config.seed,
        network=config.network if emulates else _DEFAULTS.network,
        topology=FANOUT if is_fanned_out else _DEFAULTS.topology,
        degree=config.degree if is_fanned_out else _DEFAULTS.degree,
        parameters=config.parameters,
        accounts=config.accounts,
        balances=config.balances,
        contracts=config.contracts,
        workload=replace(config.workload, mischief=0),
        faults=tuple(injected_faults),
        duration=config.duration,
        blocks=config.blocks,
        final_blocks=config.final_blocks,
        limit=config.limit,
        settle=config.settle,
    )


def tracker_policy(config: SimConfig, neighbours: str = "") -> str:
    """Return the `neighbours` policy that the user has chosen, or else the nearest to the scenario's topology."""
    return neighbours or (f"{FANOUT}:{config.degree}" if config.topology == FANOUT else "all")


def not_done(config: SimConfig, neighbours: str = "", *, emulates: bool = True) -> list[Skipped]:
    """List what `applied` leaves out, given the tracker's `neighbours` policy."""
    return [
        *_skipped_node_settings(config),
        *_skipped_link_settings(config, neighbours, emulates=emulates),
        *split_faults(config.faults, emulates=emulates)[1],  # the skipped faults
    ]


def _skipped_node_settings(config: SimConfig) -> Iterator[Skipped]:
    for node, spec in config.liars.items():
        yield Skipped(f"liar n{node:02d}: {spec}", "a real node runs honest code")
    for setting in config.settings:
        yield Skipped(f"setting {setting}", "a testbed uses the default settings of real nodes")
    # Observers are the last nodes, and do not mine.
    if len(set(config.hash_shares[: config.nodes - config.observers])) > 1:
        yield Skipped("hash-power", "every miner has one thread of this machine")
    for key, field in (("fsync", "fsync_us"), ("cpu", "cpu_us"), ("slowness", "slowness")):
        if getattr(config, field) != getattr(_DEFAULTS, field):
            yield Skipped(f"machine.{key}", "a process has the speed of its real machine")
    if config.workload.mischief:
        yield Skipped("workload.mischief", "a testbed has only honest clients")
    if config.checkers and set(config.checkers) != set(CHECKERS):
        yield Skipped("checkers", f"a testbed always checks {', '.join(CHECKERS)}")


def _skipped_link_settings(config: SimConfig, neighbours: str, *, emulates: bool) -> Iterator[Skipped]:
    policy = tracker_policy(config, neighbours)
    # A fan-out is reproduced unless the user has chosen another policy.
    if config.topology != "full" and not (config.topology == FANOUT and policy == tracker_policy(config)):
        yield Skipped(f"topology {config.topology}", f"the tracker assigns peers with the policy {policy}")
    if not emulates and config.network not in (_DEFAULTS.network, NetworkSpec()):
        yield Skipped(f"network {config.network}", "only --wires namespaces emulates latency and bandwidth")
