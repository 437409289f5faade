"""What each host does with the keys of a scenario. Refusals, notes and the reference's table all come from here.

A key has its documented effect on a host unless that host lists it, or its table. A fault's keys are written
`faults.KIND.KEY`. `tests/lab/test_scenario_support.py` tries every key on every host against these declarations.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from raclette.lab.scenario.faults import fault_kinds
from raclette.lab.scenario.model import Network, Scenario
from raclette.lab.scenario.section import ScenarioError, Section
from raclette.ledgers import traits_of
from raclette.protocols import declaration_of


@dataclass(frozen=True)
class Refused:
    """A file that sets the key does not run. With `unless_empty`, 0 or an empty list is accepted."""

    advice: str = 'remove it, or set fidelity = "full"'
    unless_empty: bool = False


@dataclass(frozen=True)
class Ignored:
    """The key has no effect, and the run gets a note. `when` limits this to some scenarios."""

    why: str
    when: Callable[[Scenario], bool] | None = None


@dataclass(frozen=True)
class Limited:
    """The host takes only some values. It refuses the others itself, or on processes lists them as not done."""

    how: str


Use = Refused | Ignored | Limited


@dataclass(frozen=True)
class Host:
    """A runner of scenarios. `where` completes "does not apply", and `uses` has its exceptions by key."""

    name: str
    where: str
    uses: Mapping[str, Use]

    def use_of(self, key: str) -> Use | None:
        """Return the exception for this key, or else for the nearest table that has it; None if there is none."""
        return self.uses.get(key) or (self.use_of(key.rpartition(".")[0]) if "." in key else None)


def has_random_delays(network: Network) -> bool:
    """Return whether the network's model draws its delays."""
    if network.model == "constant":
        return network.jitter > 0
    if network.model == "regions":
        return network.spread == "pareto"
    return network.model != "lan"


def _is_meshed_anyway(scenario: Scenario) -> bool:
    all_vote = not (scenario.observers or declaration_of(scenario.protocol.name).final_by_work)
    all_vote &= "validators" not in scenario.protocol.parameters and scenario.stake.kind not in ("list", "shares")
    return all_vote or scenario.nodes <= 2 * scenario.topology.fan_out


def _has_no_amounts(scenario: Scenario) -> bool:
    traits = traits_of(scenario.ledger)
    return traits.contracts or traits.model in ("votes", "entries") or bool(scenario.workload.calls)


def _each(use: Use, keys: str) -> dict[str, Use]:
    return dict.fromkeys(keys.split(), use)


def _only(table: str, keys: str) -> dict[str, Use]:
    """Refuse all other keys of this table."""
    accepted, section = keys.split(), type(Scenario.model_fields[table].default)
    refusal = Refused(f"accepted are {', '.join(accepted)}")
    return {f"{table}.{key}": refusal for key in section.model_fields if key not in accepted}


def _only_faults(kinds: str) -> dict[str, Use]:
    refusal = Refused(f'use {", ".join(kinds.split())}, or set fidelity = "full"')
    return {f"faults.{kind}": refusal for kind in fault_kinds() if kind not in kinds.split()}


_WITH_NETWORK: dict[str, Use] = {
    "attacker": Refused('set fidelity = "instant", or remove [attacker]'),
    "network.delays": Ignored("the network's delays are not random", lambda each: not has_random_delays(each.network)),
    "topology.fan_out": Ignored("all nodes vote, or so few form a full mesh", _is_meshed_anyway),
}
_RELAY = {"network.relay": Ignored("it applies only to miners at engine fidelity")}
_WITH_CLIENTS: dict[str, Use] = {
    **_WITH_NETWORK,
    **_RELAY,
    "kernel": Ignored("whole nodes have only one kernel"),
    "workload.block_bytes": Refused('remove it, or set fidelity = "engine"'),
    **_each(Ignored("the workload has no plain payments", _has_no_amounts), "workload.values workload.value_max"),
    "stop.limit": Ignored("no height is required", lambda each: not (each.stop.blocks or each.stop.final_blocks)),
}
_ENGINES: dict[str, Use] = {
    **_WITH_NETWORK,
    **_each(Refused(), "ledger machine stake"),
    **_each(Refused(unless_empty=True), "changes settings"),
    "liars": Limited("none"),
    "checkers": Limited("`agreement`, `liveness`"),
}
_NOT_DONE, _EMULATED = Limited("not done"), Limited("with `--wires namespaces`")

NODES = Host("whole nodes", 'with fidelity = "full"', _WITH_CLIENTS)
VOTERS = Host(
    "voting engines",
    'with fidelity = "engine"',
    {
        **_ENGINES,
        **_RELAY,
        **_only("workload", "count rate"),
        **_only("stop", "blocks limit warm_up"),
        **_only_faults("crash partition cut-link impair"),
        "protocol.idle_interval_ms": Refused('engines make no idle blocks, so remove it, or use "full"'),
        "hash-power": Refused("the protocol has no mining"),
        "topology": Limited("`full`, `regular`; `fanout` is a full mesh"),
        "topology.fan_out": Ignored("voting engines form a full mesh"),
        "faults.crash.mode": Ignored("an engine's crash loses no write"),
        "faults.impair": Limited("on all links"),
    },
)
MINERS = Host(
    "mining engines",
    'with fidelity = "engine"',
    {
        **_ENGINES,
        **_only("workload", "block_bytes"),
        **_only("stop", "blocks warm_up"),
        **_only_faults("partition cut-link impair"),
        "observers": Refused("every mining engine mines, so set observers = 0", unless_empty=True),
        "protocol": Limited("`nakamoto` or a mining rule, without transactions, money or finality"),
        "network": Limited("`lan`, `constant` without jitter, Pareto delays"),
        "network.delays": Ignored("each message between miners draws its own delay"),
        "faults.partition": Limited("in both directions"),
        "faults.impair": Limited("one, from the start, on all links, without `reorder`"),
        "faults.impair.late": Ignored("a duplicate between miners is up to 67 ms late"),
    },
)
RACE = Host(
    "race",
    'with fidelity = "instant", where miners race without a network',
    {
        **_each(Refused(), "nodes observers ledger kernel groups network topology machine hash-power stake workload"),
        **_each(Refused(), "liars faults changes settings"),
        "stop": Refused("the number of blocks is attacker.blocks"),
        "protocol": MINERS.uses["protocol"],
        "checkers": Limited("its own"),
    },
)
PROCESSES = Host(
    "testbed",
    "on a testbed",
    {
        **_WITH_CLIENTS,
        **_each(_NOT_DONE, "liars settings hash-power machine checkers workload.mischief"),
        **{f"faults.{name}": _NOT_DONE for name, kind in fault_kinds().items() if kind.on_processes is False},
        **_each(_NOT_DONE, "faults.standstill.suspended faults.standstill.cut"),
        **_each(_EMULATED, "network faults.partition faults.cut-link faults.impair faults.slow-link"),
        "changes": Refused(
            "run it with `raclette sim`, or change a running network with `raclette validators`", unless_empty=True
        ),
        "topology": Limited("`full`, `fanout`"),
        "faults.crash.mode": Limited("`clean`"),
        "machine.real_keys": Ignored("processes always sign with Ed25519"),
        "stop.warm_up": Ignored("metrics of processes cover the whole run"),
    },
)
HOSTS = (NODES, VOTERS, MINERS, RACE, PROCESSES)


def simulator_of(scenario: Scenario) -> Host:
    """Return the host on which `raclette sim` runs the scenario."""
    if scenario.fidelity == "engine":
        return MINERS if declaration_of(scenario.protocol.name).seals else VOTERS
    return RACE if scenario.fidelity == "instant" else NODES


def refuse_unsupported(scenario: Scenario, host: Host) -> None:
    """Raise ScenarioError for the first key that the scenario sets and the host refuses."""
    for key, path, value in _set_keys(scenario):
        if isinstance(use := host.uses.get(key), Refused) and (value or not use.unless_empty):
            subject = f"the fault {value} " if key.startswith("faults.") else ""
            raise ScenarioError(path, f"{subject}does not apply {host.where}; {use.advice}")


def ignored_keys(scenario: Scenario, host: Host) -> Iterator[str]:
    """Yield a note for each key that the scenario sets, and that has no effect on this host."""
    for key, path, _ in _set_keys(scenario):
        if isinstance(use := host.uses.get(key), Ignored) and (use.when is None or use.when(scenario)):
            yield f"{path} had no effect: {use.why}."
    for index, fault in enumerate(scenario.faults):
        details = fault.details
        for key, is_idle, why in (
            ("every", fault.every and fault.repeat == 1, "the fault has no `repeat`"),
            ("wipe", details.get("wipe") and not fault.lasting, "without `for`, the node never restarts"),
            (
                "late",
                "late" in details and not details.keys() & {"reorder", "duplicate"},
                "it delays only frames that `reorder` or `duplicate` selects",
            ),
            ("nodes", fault.nodes is not None and "link" in details, "`link` takes precedence"),
        ):
            if is_idle:
                yield f"faults[{index}].{key} had no effect: {why}."


def _set_keys(scenario: Scenario) -> Iterator[tuple[str, str, Any]]:
    """Yield (name in a host's `uses`, path in the file, value) for each table and key that the scenario sets."""
    for name, field in Scenario.model_fields.items():
        if name in scenario.model_fields_set:
            table, value = field.alias or name, getattr(scenario, name)
            yield table, table, value
            if isinstance(value, Section):
                yield from (
                    (f"{table}.{key}", f"{table}.{key}", each) for key, each in value if key in value.model_fields_set
                )
    for index, fault in enumerate(scenario.faults):
        yield f"faults.{fault.kind}", f"faults[{index}]", fault.kind
        yield from (
            (f"faults.{fault.kind}.{key}", f"faults[{index}].{key}", each) for key, each in fault.details.items()
        )
