"""Resolution of a scenario's random choices (hash power, stake, liars, faults), for simulator and testbed alike."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from raclette.lab.scenario.faults import FaultPlan, plan_faults
from raclette.lab.scenario.model import Liars, Scenario
from raclette.lab.scenario.nodes import STREAM_LIARS, STREAM_POWER, STREAM_STAKE, choose, divide, set_shares
from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.values import parse_duration, parse_share
from raclette.lab.tolerance import too_many, too_many_in_terms
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol, unknown_protocol
from raclette.sim.config import SimConfig, planned_terms
from raclette.sim.liars import LiarSpec, find_liar

# A liar's parameter may be written without the unit in its name, and then with a unit of its own.
_UNITS: Mapping[str, int] = {"_ms": MILLISECOND, "_s": SECOND, "_ns": 1}


@dataclass(frozen=True)
class Resolved:
    """A scenario under one seed.

    `power` is each node's relative hash power (equal without mining), `stake` each sample account's relative wealth.
    `beyond` says how the liars exceed the protocol's bound, or is empty.
    """

    scenario: Scenario
    seed: int
    power: tuple[int, ...]
    stake: tuple[int, ...]
    liars: Mapping[int, LiarSpec]
    faults: tuple[FaultPlan, ...]
    beyond: str


def resolve(scenario: Scenario, seed: int) -> Resolved:
    """Make all random choices. Raises ScenarioError, but not for `beyond`: see `refuse_beyond`."""
    if wrong := unknown_protocol(scenario.protocol.name):
        raise ScenarioError("protocol.name", wrong)
    if scenario.fidelity == "instant":
        return _resolve_race(scenario, seed)
    voters = scenario.nodes - scenario.observers
    seals = find_protocol(scenario.protocol.name).seals
    if not seals and "hash_power" in scenario.model_fields_set:
        raise ScenarioError("hash-power", f"does not apply to {scenario.protocol.name!r}, which has no mining")
    power = divide(scenario.hash_power, voters, scenario.groups, Random(seed, STREAM_POWER), "hash-power")
    power += (0,) * scenario.observers
    members = _choose_liars(scenario, seed, power)
    wanted = [(members[i], group.power) for i, group in enumerate(scenario.liars) if group.power is not None]
    if wanted:
        power = set_shares(power, wanted, "liars")
    liars = {
        node: _spec(group, scenario.protocol.name, f"liars[{i}]")
        for i, group in enumerate(scenario.liars)
        for node in members[i]
    }
    accounts = scenario.workload.accounts
    return Resolved(
        scenario=scenario,
        seed=seed,
        power=power,
        stake=divide(scenario.stake, accounts, scenario.groups, Random(seed, STREAM_STAKE), "stake"),
        liars={node: liars[node] for node in sorted(liars)},
        faults=tuple(plan_faults(scenario.faults, scenario.nodes, power, scenario.groups, seed)),
        beyond=too_many_in_terms(scenario.protocol.name, liars, _seats_by_term(scenario))
        if scenario.changes
        else too_many(scenario.protocol.name, sorted(liars), voters, power, scenario.protocol.parameters),
    )


def _seats_by_term(scenario: Scenario) -> list[Mapping[int, int]]:
    """Return each term's seats by node. Raises ScenarioError for an invalid change."""
    config = SimConfig(
        protocol=scenario.protocol.name,
        nodes=scenario.nodes,
        observers=scenario.observers,
        parameters=scenario.protocol.parameters,
        changes=tuple(entry.change for entry in scenario.changes),
    )
    try:
        return [term.seats for term in planned_terms(config)]
    except ConfigError as error:
        path, _, said = str(error).partition(": ")
        raise (
            ScenarioError(path, said) if path.startswith("changes") else ScenarioError("protocol", str(error))
        ) from None


def _resolve_race(scenario: Scenario, seed: int) -> Resolved:
    """Resolve instant fidelity, which has one liar and no random choices."""
    attacker = scenario.attacker
    pool, *groups = attacker.powers
    power = (pool, *(each for each in groups if each))
    beyond = too_many(scenario.protocol.name, (0,), len(power), power)
    return Resolved(scenario, seed, power, (), {0: attacker.lie}, (), beyond)


def refuse_beyond(resolved: Resolved) -> None:
    """Raise ScenarioError if the liars exceed the protocol's bound and `beyond` is not set."""
    if resolved.beyond and not resolved.scenario.beyond:
        seed = f" under seed {resolved.seed}" if len(resolved.scenario.seeds) > 1 else ""
        path = "attacker.share" if resolved.scenario.fidelity == "instant" else "liars"
        raise ScenarioError(path, f"{resolved.beyond}{seed}; more are allowed with --beyond (or beyond = true)")


def _choose_liars(scenario: Scenario, seed: int, power: tuple[int, ...]) -> list[tuple[int, ...]]:
    """Return the nodes of each group of liars; groups are disjoint."""
    voters = scenario.nodes - scenario.observers
    seals = find_protocol(scenario.protocol.name).seals
    taken: set[int] = set()
    found = []
    for place, group in enumerate(scenario.liars):
        path = f"liars[{place}]"
        if group.power is not None and not seals:
            raise ScenarioError(f"{path}.power", f"does not apply to {scenario.protocol.name!r}, which has no mining")
        named = isinstance(group.nodes, (tuple, str))
        eligible = range(scenario.nodes) if named else [node for node in range(voters) if node not in taken]
        random = Random(seed, STREAM_LIARS << 32 | place)
        nodes = choose(
            group.nodes, eligible=eligible, weights=power, groups=scenario.groups, random=random, path=f"{path}.nodes"
        )
        if taken.intersection(nodes):
            both = min(taken.intersection(nodes))
            raise ScenarioError(f"{path}.nodes", f"node {both} lies already; accepted is one lie for each node")
        taken.update(nodes)
        found.append(nodes)
    if len(taken) >= scenario.nodes:
        raise ScenarioError("liars", "every node lies; accepted is at least one honest node")
    return found


def _spec(group: Liars, protocol: str, path: str) -> LiarSpec:
    """Return the lie with its parameters as integers in the units of their names."""
    try:
        kind = find_liar(group.kind, protocol, "")
    except ConfigError as error:
        raise ScenarioError(f"{path}.kind", str(error).removeprefix(": ")) from None
    values: dict[str, Any] = {}
    for key, value in group.parameters.items():
        try:
            name, number = _parameter(kind.parameters, key, value)
        except ValueError as error:
            raise ScenarioError(f"{path}.{key}", str(error)) from None
        values[name] = number
    try:
        kind.read(values, "")
    except ConfigError as error:
        key, _, said = str(error).removeprefix(".").partition(": ")
        raise ScenarioError(f"{path}.{key}", said) from None
    return LiarSpec.of(group.kind, **values)


def _parameter(known: Mapping[str, Any], key: str, value: Any) -> tuple[str, Any]:
    """Convert a value with a unit: delay = "300ms" gives ("delay_ms", 300). Raises ValueError."""
    if key not in known and f"{key}_ppm" in known:
        return f"{key}_ppm", parse_share(value)
    for suffix, unit in _UNITS.items():
        if key not in known and f"{key}{suffix}" in known:
            time = parse_duration(value)
            if time % unit:
                raise ValueError(f"{value!r}; accepted are whole multiples of 1{suffix.removeprefix('_')}")
            return f"{key}{suffix}", time // unit
    return key, value
