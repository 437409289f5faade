"""Resolution of a scenario's random choices (hash power, stake, liars, faults), for simulator and testbed alike.

A scenario may say only that "20%" of the nodes are Byzantine. `resolve` picks the actual nodes from a seed, so that the
simulator and the *testbed* (real processes) run the same case. It first divides the voting power, since such shares
refer to it. It then picks liars and faults, and notes whether the liars exceed the protocol's fault bound.

- *Liars* are Byzantine nodes. Each `[[liars]]` table is a *group* with one behaviour.
- *Voters* are the nodes that vote or mine; the observers have the highest node numbers.
- *Voting power* is stake where that weighs votes, else hash power if the protocol `seals` (mines), else *seats*: the
  integer weights of validators.
- Each of `scenario.changes` starts a *term* with a new validator set.
- A `path` is the scenario key to name in an error, such as "liars[0].nodes".
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.lab.scenario.faults import FaultPlan, plan_faults
from raclette.lab.scenario.model import Liars, Portion, Scenario
from raclette.lab.scenario.nodes import STREAM_LIARS, STREAM_POWER, choose, divide, set_shares
from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.stake import divide_stake, in_wei
from raclette.lab.scenario.values import parse_duration, parse_share
from raclette.lab.tolerance import too_many, too_many_in_terms
from raclette.ledgers import unknown_ledger
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol, unknown_protocol
from raclette.sim.config import SimConfig, Workload, planned_terms
from raclette.sim.faults import Crash, Restore
from raclette.sim.liars import LiarSpec, find_liar
from raclette.sim.voting_power import VotingPower, voting_power

# Nanoseconds for each suffix of a liar's parameter. A file may write `delay = "300ms"` in place of `delay_ms = 300`.
_UNITS: Mapping[str, int] = {"_ms": MILLISECOND, "_s": SECOND, "_ns": 1}


@dataclass(frozen=True)
class Resolved:
    """A scenario under one seed.

    `power` is each node's relative hash power (equal without mining), `stake` each sample account's relative wealth.
    `beyond` says how the liars exceed the protocol's bound, or is empty. `votes` is the voting power at genesis, to
    which shares and the bound refer. `empty_shares` has the shares (ppm) that select no node, by their keys.
    """

    scenario: Scenario
    seed: int
    power: tuple[int, ...]
    stake: tuple[int, ...]
    liars: Mapping[int, LiarSpec]
    faults: tuple[FaultPlan, ...]
    beyond: str
    votes: VotingPower = field(default_factory=VotingPower)
    empty_shares: Mapping[str, int] = field(default_factory=dict)


def resolve(scenario: Scenario, seed: int) -> Resolved:
    """Make all random choices. Raises ScenarioError, but not for `beyond`: see `refuse_excess_liars`."""
    if problem := unknown_protocol(scenario.protocol.name):
        raise ScenarioError("protocol.name", problem)
    if scenario.fidelity == "instant":
        return _resolve_race(scenario, seed)
    power, stake = _divide_hash_power(scenario, seed), divide_stake(scenario, seed)
    votes = _voting_power(scenario, seed, power, stake)
    liar_groups = _choose_liars(scenario, seed, votes.amounts)
    # A group of liars may set its own share of the hash power, which changes everyone's voting power.
    power_shares = [(liar_groups[i], group.power) for i, group in enumerate(scenario.liars) if group.power is not None]
    if power_shares:
        power = set_shares(power, power_shares, "liars")
        votes = _voting_power(scenario, seed, power, stake)
    liars = {
        node: _liar_spec(group, scenario.protocol.name, f"liars[{i}]")
        for i, group in enumerate(scenario.liars)
        for node in liar_groups[i]
    }
    faults = tuple(plan_faults(scenario.faults, scenario.nodes, votes.amounts, scenario.groups, seed))
    return Resolved(
        scenario=scenario,
        seed=seed,
        power=power,
        stake=stake,
        liars={node: liars[node] for node in sorted(liars)},
        faults=faults,
        beyond=_describe_excess(scenario, sorted(liars), votes) or _excess_by_wipes(scenario, liars, faults, votes),
        votes=votes,
        empty_shares=_empty_shares(scenario, liar_groups, faults),
    )


def is_code_found(scenario: Scenario) -> bool:
    """Return whether protocol and ledger can be loaded.

    Custom ones may be gone when a notebook displays an earlier result after changing its working directory.
    """
    return not (unknown_protocol(scenario.protocol.name) or unknown_ledger(scenario.ledger))


def resolve_finished(scenario: Scenario, seeds: Iterable[int]) -> list[Resolved]:
    """Repeat the choice of liars and faults for the seeds of finished runs.

    Return [] if the scenario has neither liars nor faults, or if its protocol or ledger cannot be loaded.
    """
    if not (scenario.liars or scenario.faults) or not is_code_found(scenario):
        return []
    return [resolve(scenario, seed) for seed in seeds]


def excess_in_run(resolved: Resolved, end_ms: int | None) -> str:
    """Return `resolved.beyond` without the wiped validators that had not returned when the run ended at `end_ms`.

    `end_ms` is None for an aborted run, in which every planned wipe counts.
    """
    if end_ms is None or not (resolved.beyond and resolved.faults):
        return resolved.beyond
    scenario, liars, votes = resolved.scenario, sorted(resolved.liars), resolved.votes
    ended = [plan for plan in resolved.faults if (plan.at + plan.lasting) // MILLISECOND <= end_ms]
    return _describe_excess(scenario, liars, votes) or _excess_by_wipes(scenario, liars, ended, votes)


def _divide_hash_power(scenario: Scenario, seed: int) -> tuple[int, ...]:
    """Return each node's relative hash power by `[hash-power]`; without mining, 1 for each voter."""
    if not find_protocol(scenario.protocol.name).seals and "hash_power" in scenario.model_fields_set:
        raise ScenarioError("hash-power", f"does not apply to {scenario.protocol.name!r}, which has no mining")
    voters = scenario.nodes - scenario.observers
    power = divide(scenario.hash_power, voters, scenario.groups, Random(seed, STREAM_POWER), "hash-power")
    return power + (0,) * scenario.observers


def _consensus_config(scenario: Scenario) -> SimConfig:
    """Return the settings that decide which nodes vote, except those that depend on the seed."""
    changes = tuple(entry.change for entry in scenario.changes)
    return SimConfig(
        protocol=scenario.protocol.name,
        nodes=scenario.nodes,
        observers=scenario.observers,
        parameters=scenario.protocol.parameters,
        # Node i's stake is the balance of genesis account i. `mischief` (malicious clients) appends funded accounts,
        # which may thus give voters stake. Accounts past the last node cannot, hence the cap.
        workload=Workload(mischief=min(scenario.workload.mischief, scenario.nodes)),
        real_keys=scenario.machine.real_keys,
        changes=changes,
        # A renewal needs a restore, but the faults' nodes are chosen later. The run checks the real ones.
        faults=tuple(Restore(change.at, node, lasting=1) for change in changes for node in change.renew),
    )


def _voting_power(scenario: Scenario, seed: int, power: tuple[int, ...], stake: tuple[int, ...]) -> VotingPower:
    """Return the voting power under this hash power and stake."""
    # Prefer the exact relative amounts, since rounding to wei can push an exact tenth above "10%". Wei are needed only
    # if some voters' accounts are outside `stake`, so that all balances have the same unit.
    balances = stake if len(stake) >= scenario.nodes - scenario.observers else in_wei(stake)
    config = replace(_consensus_config(scenario), seed=seed, hash_shares=power, accounts=len(stake), balances=balances)
    try:
        return voting_power(config)
    except ConfigError:  # invalid parameters: go on with a stand-in, as `check_parameters` reports them by key
        return VotingPower(amounts=power)


def _describe_excess(scenario: Scenario, liars: Collection[int], votes: VotingPower, *, lenient: bool = False) -> str:
    """Describe how the liars exceed the protocol's bound, or return "". `lenient` selects that of `--beyond`."""
    protocol, voters = scenario.protocol, scenario.nodes - scenario.observers
    claimed_under = None if lenient else protocol.parameters
    if scenario.changes:
        return too_many_in_terms(protocol.name, liars, _seats_by_term(scenario), claimed_under)
    if votes.unit == "seats":
        if max(votes.amounts) > 1:  # weighted validators: count seats, as for a single term
            return too_many_in_terms(protocol.name, liars, [dict(enumerate(votes.amounts))], claimed_under)
        voters = sum(votes.amounts)  # only nodes with a seat vote
    try:
        return too_many(protocol.name, liars, voters, votes.amounts, protocol.parameters, lenient=lenient)
    except ConfigError:  # invalid parameters, which `check_parameters` reports by key
        return ""


def _excess_by_wipes(
    scenario: Scenario, liars: Collection[int], faults: Iterable[FaultPlan], votes: VotingPower
) -> str:
    """Describe the excess if wiped validators count as Byzantine, since they have forgotten their votes."""
    wiped = {fault.node for plan in faults if isinstance(fault := plan.fault, Crash) and fault.wipe and fault.lasting}
    if not wiped or votes.unit == "hash power":
        return ""
    excess = _describe_excess(scenario, sorted({*liars, *wiped}), votes)
    return f"counting wiped validators, {excess}" if excess else ""


def _empty_shares(
    scenario: Scenario, liar_groups: list[tuple[int, ...]], faults: tuple[FaultPlan, ...]
) -> dict[str, int]:
    """Return the shares of liars and faults that select no node, by their keys."""
    planned = {plan.path for plan in faults}  # a fault that selects no node has no plan
    empty = {f"liars[{i}]": group.nodes for i, group in enumerate(scenario.liars) if not liar_groups[i]}
    for index, fault in enumerate(scenario.faults):
        if (path := f"faults[{index}]") not in planned:
            empty[path] = fault.nodes
    # A `Portion` selects nodes by a share of the voting power, and not by count or name.
    return {f"{path}.nodes": int(choice) for path, choice in empty.items() if isinstance(choice, Portion)}


def _seats_by_term(scenario: Scenario) -> list[Mapping[int, int]]:
    """Return each term's seats by node. Raises ScenarioError for an invalid change."""
    try:
        return [term.seats for term in planned_terms(_consensus_config(scenario))]
    except ConfigError as error:
        path, _, message = str(error).partition(": ")
        raise (
            ScenarioError(path, message) if path.startswith("changes") else ScenarioError("protocol", str(error))
        ) from None


def _resolve_race(scenario: Scenario, seed: int) -> Resolved:
    """Resolve `fidelity = "instant"`: a mining race of one attacking pool, node 0. Nothing is drawn."""
    attacker = scenario.attacker
    pool, *honest_groups = attacker.powers
    power = (pool, *(each for each in honest_groups if each))
    beyond = too_many(scenario.protocol.name, liars=(0,), voters=len(power), power=power)
    votes = VotingPower("hash power", power)
    return Resolved(scenario, seed, power, stake=(), liars={0: attacker.lie}, faults=(), beyond=beyond, votes=votes)


def refuse_excess_liars(resolved: Resolved) -> None:
    """Raise ScenarioError if the liars exceed the protocol's bound and the flag `scenario.beyond` is not set.

    If they exceed it only because stakes or seats are unequal, by wipes, or within the protocol's `lenient_check`, the
    run goes ahead and its report says so. This keeps the scenarios of earlier releases valid.
    """
    if resolved.beyond and not resolved.scenario.beyond and not _runs_without_flag(resolved):
        seed = f" under seed {resolved.seed}" if len(resolved.scenario.seeds) > 1 else ""
        path = "attacker.share" if resolved.scenario.fidelity == "instant" else "liars"
        raise ScenarioError(path, f"{resolved.beyond}{seed}; to run it anyway, use --beyond (or beyond = true)")


def _runs_without_flag(resolved: Resolved) -> bool:
    """Return whether the liars are within the lenient bound, or would be if all voters had the same stake or seats."""
    scenario, seed = resolved.scenario, resolved.seed
    if scenario.fidelity != "instant" and not _describe_excess(scenario, resolved.liars, resolved.votes, lenient=True):
        return True
    if resolved.votes.unit == "hash power":
        return False
    # Choose the liars again with equal weights, which is what `_divide_hash_power` returns without mining.
    groups = _choose_liars(scenario, seed, _divide_hash_power(scenario, seed))
    equal = (1,) * (scenario.nodes - scenario.observers) + (0,) * scenario.observers
    return not _describe_excess(
        scenario, [node for group in groups for node in group], VotingPower(amounts=equal), lenient=True
    )


def _choose_liars(scenario: Scenario, seed: int, power: tuple[int, ...]) -> list[tuple[int, ...]]:
    """Return the nodes of each group of liars, given each node's voting `power`; groups are disjoint."""
    voters = scenario.nodes - scenario.observers
    uses_mining = find_protocol(scenario.protocol.name).seals
    taken: set[int] = set()
    liar_groups = []
    for index, group in enumerate(scenario.liars):
        path = f"liars[{index}]"
        if group.power is not None and not uses_mining:
            raise ScenarioError(f"{path}.power", f"does not apply to {scenario.protocol.name!r}, which has no mining")
        is_explicit = isinstance(group.nodes, (tuple, str))  # node numbers or a name, as opposed to a count or share
        # A count or share is drawn from the voters that earlier groups left, and a share refers to their total power.
        eligible = range(scenario.nodes) if is_explicit else [node for node in range(voters) if node not in taken]
        random = Random(seed, STREAM_LIARS << 32 | index)  # a separate stream for each group
        nodes = choose(
            group.nodes, eligible=eligible, weights=power, groups=scenario.groups, random=random, path=f"{path}.nodes"
        )
        if taken.intersection(nodes):
            duplicate = min(taken.intersection(nodes))
            raise ScenarioError(f"{path}.nodes", f"node {duplicate} is in two [[liars]] tables; remove it from one")
        taken.update(nodes)
        liar_groups.append(nodes)
    if len(taken) >= scenario.nodes:
        raise ScenarioError("liars", "every node is Byzantine; leave at least one honest node")
    return liar_groups


def _liar_spec(group: Liars, protocol: str, path: str) -> LiarSpec:
    """Return the group's behaviour, with each parameter converted to the unit in its name (as in `delay_ms`)."""
    try:
        kind = find_liar(group.kind, protocol, path="")  # without a path, an error reads ": message"
    except ConfigError as error:
        raise ScenarioError(f"{path}.kind", str(error).removeprefix(": ")) from None
    values: dict[str, Any] = {}
    for key, value in group.parameters.items():
        try:
            name, number = _convert_parameter(kind.parameters, key, value)
        except ValueError as error:
            raise ScenarioError(f"{path}.{key}", str(error)) from None
        values[name] = number
    try:
        kind.read(values, path="")  # only validates; an error reads ".key: message"
    except ConfigError as error:
        key, _, message = str(error).removeprefix(".").partition(": ")
        raise ScenarioError(f"{path}.{key}", message) from None
    return LiarSpec.of(group.kind, **values)


def _convert_parameter(known: Mapping[str, Any], key: str, value: Any) -> tuple[str, Any]:
    """Convert delay = "300ms" to ("delay_ms", 300) if only the latter name is `known`. Raises ValueError."""
    if key not in known and f"{key}_ppm" in known:
        return f"{key}_ppm", parse_share(value)
    for suffix, unit in _UNITS.items():
        if key not in known and f"{key}{suffix}" in known:
            time = parse_duration(value)
            if time % unit:
                raise ValueError(f"{value!r}; accepted are whole multiples of 1{suffix.removeprefix('_')}")
            return f"{key}{suffix}", time // unit
    return key, value
