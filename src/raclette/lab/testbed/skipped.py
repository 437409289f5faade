"""The division of a scenario into what real processes reproduce and what they skip."""

from collections.abc import Iterator
from dataclasses import replace

from raclette.lab.testbed.faults import Skipped, split_faults
from raclette.lab.testbed.verdicts import CHECKERS
from raclette.sim.config import SimConfig
from raclette.sim.models import NetworkSpec

_PLAIN = SimConfig()


def applied(config: SimConfig, *, emulates: bool) -> SimConfig:
    """Return only what reaches the processes; `emulates` is that of their wires. Equal results are equal runs."""
    return SimConfig(
        protocol=config.protocol,
        ledger=config.ledger,
        nodes=config.nodes,
        observers=config.observers,
        seed=config.seed,
        network=config.network if emulates else _PLAIN.network,
        parameters=config.parameters,
        accounts=config.accounts,
        balances=config.balances,
        contracts=config.contracts,
        workload=replace(config.workload, mischief=0),
        faults=tuple(split_faults(config.faults, emulates=emulates)[0]),
        duration=config.duration,
        blocks=config.blocks,
        final_blocks=config.final_blocks,
        limit=config.limit,
        settle=config.settle,
    )


def not_done(config: SimConfig, neighbours: str = "all", *, emulates: bool = True) -> list[Skipped]:
    """List what `applied` leaves out, given the tracker's `neighbours` policy."""
    return [
        *_of_nodes(config),
        *_of_links(config, neighbours, emulates=emulates),
        *split_faults(config.faults, emulates=emulates)[1],
    ]


def _of_nodes(config: SimConfig) -> Iterator[Skipped]:
    for node, spec in config.liars.items():
        yield Skipped(f"liar n{node:02d}: {spec}", "a real node runs honest code")
    for setting in config.settings:
        yield Skipped(f"setting {setting}", "a testbed runs the deployed settings")
    if len(set(config.hash_shares[: config.nodes - config.observers])) > 1:
        yield Skipped("hash-power", "every miner has one thread of this machine")
    for key, field in (("fsync", "fsync_us"), ("cpu", "cpu_us"), ("slowness", "slowness")):
        if getattr(config, field) != getattr(_PLAIN, field):
            yield Skipped(f"machine.{key}", "a process has the speed of its real machine")
    if config.workload.mischief:
        yield Skipped("workload.mischief", "a testbed has only honest clients")
    if config.checkers and set(config.checkers) != set(CHECKERS):
        yield Skipped("checkers", f"a testbed always checks {', '.join(CHECKERS)}")


def _of_links(config: SimConfig, neighbours: str, *, emulates: bool) -> Iterator[Skipped]:
    if config.topology != "full":
        yield Skipped(f"topology {config.topology}", f"the tracker links newcomers with others: {neighbours}")
    if not emulates and config.network not in (_PLAIN.network, NetworkSpec()):
        yield Skipped(f"network {config.network}", "only --wires namespaces emulates latency and bandwidth")
