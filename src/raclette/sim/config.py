"""Configuration of a simulated run, and the genesis derived from it.

A `SimConfig` describes the nodes, network, clients and faults. `simulate.Simulation` derives the keys, genesis and hash
rates from it with the functions here. Nodes are numbered from 0, and times are virtual ns unless a name gives a unit.

- The *protocol* is the consensus algorithm. One that `seals` uses proof of work; one that `enrolls` weighs by stake.
- The *ledger* is the application that executes transactions. *Sample accounts* are test accounts with fixed keys.
- "Genesis' `config.protocol`" and "`config.ledger`" are sections of the genesis file, not the fields of `SimConfig`.
- A *liar* is a Byzantine node. A *term* is the period of one validator set (TERM-n are rules of spec/terms.md).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from hashlib import sha256
from typing import Any

from raclette.chain.genesis import CHAIN_ID_DEFAULT, Genesis, even_alloc
from raclette.chain.presets import SAMPLE_ACCOUNTS, SAMPLE_BALANCE, sample_key
from raclette.chain.validator_registry import with_nodes
from raclette.engine.lightchain import LightChain
from raclette.ledgers import traits_of, unknown_ledger, written_out
from raclette.ledgers.evm.planned_calls import Call, deploy_to_alloc
from raclette.ledgers.samples import ONE_OUTPUT, Demand, check_outputs, sample_parameters
from raclette.ledgers.traits import CONTRACTS
from raclette.node.consensus.lost_record import salt_of
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.signing import NODE_ID_BYTES, Ed25519Signer, Signer
from raclette.primitives.units import HOUR, SECOND
from raclette.protocols import PROTOCOLS, find_protocol, unknown_protocol
from raclette.protocols.terms import Terms, has_terms
from raclette.protocols.terms.renewals import Code
from raclette.sim import fixed_point
from raclette.sim.bad_clients import accounts_of, prepare
from raclette.sim.faults import Crash, Fault, Join, Move, OldMachine, Restore
from raclette.sim.hash_rates import Rate, split_power
from raclette.sim.liars import LiarSpec, find_liar, front_run, planned
from raclette.sim.liars.private_chain import purses
from raclette.sim.models import NetworkSpec
from raclette.sim.settings import Setting, check_settings
from raclette.sim.usage.accounts import with_usage
from raclette.sim.usage.plan import NO_USAGE, Usage
from raclette.sim.validator_changes import PlannedTerm, ValidatorChange, plan_terms
from raclette.sim.world import make_signatures, node_ids

# Virtual time 0 on every clock: a date after which nothing in the formats changes (14 November 2023).
EPOCH_S = 1_700_000_000
# A whole node needs about 20 MB. Larger runs must simulate only the consensus engines ("engine fidelity").
NODES_MAX = 1_000
# What a simulated proof-of-work chain starts from: expected hashes of a block, and the seconds it should take.
MINING_DIFFICULTY = 1 << 24
MINING_INTERVAL_S = 5
# Numbers of the seed's independent random streams.
_STREAM_ARRIVALS, _STREAM_AMOUNTS = 9, 10
# Ratio of the largest to the smallest amount of a Pareto workload.
_PARETO_SPAN = 1_000
# The Pareto distribution's shape, 1.16, as numerator and denominator.
_PARETO_SHAPE = (116, 100)


@dataclass(frozen=True, slots=True)
class Workload:
    """Schedule of `count` transactions of the sample accounts (`ledgers.samples`), sent to the nodes in turn.

    Times are in virtual nanoseconds.
    """

    count: int = 100
    # One transaction is sent every `interval`, from `start` on.
    interval: int = SECOND // 20
    start: int = SECOND
    # A transaction that is not executed after this time is also sent to the next node.
    patience: int = 3 * SECOND
    # Whether the gaps are random and exponential, with `interval` as their mean.
    poisson: bool = False
    # The distribution of amounts from 1 to `value_max` wei: "uniform", "fixed" (the maximum) or "pareto" (80/20 law).
    values: str = "uniform"
    value_max: int = 1_000_000
    # The number of attacks by malicious clients (`sim.bad_clients`), which use accounts of their own.
    mischief: int = 0
    # The fewest and the most receivers of a payment, where the ledger allows several.
    outputs: tuple[int, int] = ONE_OUTPUT
    # If not empty, the transactions are these contract calls instead of payments.
    calls: tuple[Call, ...] = ()
    # Hasty clients send several transactions at once to different nodes, in reverse order, and some spend unconfirmed
    # funds (`sim.new_accounts`). They resend a transaction only if it was refused, to the first node with a new block.
    hasty: bool = False

    def times(self, seed: int) -> list[int]:
        """Return the virtual time of each first submission, ascending."""
        if not self.poisson:
            return [self.start + number * self.interval for number in range(self.count)]
        random = Random(seed, _STREAM_ARRIVALS)
        time = self.start
        times = []
        for _ in range(self.count):
            time += 1 + fixed_point.exponential(self.interval, random.next64())  # 1 ns keeps the times distinct
            times.append(time)
        return times

    def end(self, seed: int) -> int:
        """Return the virtual time at which the schedule ends."""
        times = self.times(seed)
        return times[-1] + self.interval if times else self.start

    def amounts(self, seed: int) -> list[int]:
        """Return each transfer's wei; empty for uniform amounts, which `ledgers.samples` draws itself."""
        random = Random(seed, _STREAM_AMOUNTS)
        if self.values == "fixed":
            return [self.value_max] * self.count
        if self.values == "pareto":
            scale = max(1, self.value_max // _PARETO_SPAN)
            return [
                min(self.value_max, fixed_point.pareto(scale, *_PARETO_SHAPE, random.next64()))
                for _ in range(self.count)
            ]
        return []


@dataclass(frozen=True)
class SimConfig:
    """All inputs of a run: the same config gives the same trace within a release.

    A run has up to three stages, in virtual nanoseconds:

    1. It lasts for `duration`, or until the schedules of faults, clients and `changes` end, if that is later.
    2. If `blocks` (or `final_blocks`) is not 0, it continues until every honest head (or final block) has that height.
       In that case, stages 1 and 2 end at the time `limit` at the latest.
    3. It continues until the honest nodes share one head with the clients' transactions, for at most `settle` more.
    """

    protocol: str = DEFAULT_PROTOCOL
    ledger: str = "bank"
    nodes: int = 4
    # How many of the `nodes`, the last ones, do not vote.
    observers: int = 0
    seed: int = 1
    # Delays and bandwidth: "lan", "wan", "internet-2019" or a `NetworkSpec`.
    network: str | NetworkSpec = "lan"
    # Which nodes are linked: "full", "bitcoin", a file's path, or "fanout" or "regular" with `degree` neighbours.
    topology: str = "full"
    degree: int = 8
    # The protocol's parameters for the genesis file. `validators` may be a number, which selects the first nodes.
    parameters: Mapping[str, Any] = field(default_factory=dict)
    # How many sample accounts the workload uses, and the wei of each (empty: equal balances).
    accounts: int = 100
    balances: tuple[int, ...] = ()
    # The creation data of the contracts in genesis.
    contracts: tuple[bytes, ...] = ()
    workload: Workload = Workload()
    # Scheduled incidents, including operators' actions such as `Join` and `Move`.
    faults: tuple[Fault, ...] = ()
    # The behaviour of each Byzantine node, by node number.
    liars: Mapping[int, LiarSpec] = field(default_factory=dict)
    # Each node's relative hash power. Empty: equal, but none for observers.
    hash_shares: tuple[int, ...] = ()
    # The names of the invariant checkers to run. Empty: the default ones.
    checkers: tuple[str, ...] = ()
    duration: int = 10 * SECOND
    blocks: int = 0
    final_blocks: int = 0
    limit: int = HOUR
    settle: int = 120 * SECOND
    # Microseconds that one fsync takes, and that a node is busy with each event, whatever the event is.
    fsync_us: int = 200
    cpu_us: int = 0
    # Each node's factor on the measured CPU costs of its work (`sim.processor`). 0 or empty: those costs are ignored.
    slowness: tuple[int, ...] = ()
    # Whether nodes sign with Ed25519 instead of a cheap stand-in.
    real_keys: bool = False
    # It has no effect. Stored replay files name it, and would be refused without it.
    patient: bool = False
    # Tells checkers and the report that there are more liars than the protocol tolerates. Nodes behave the same.
    beyond: bool = False
    # Changes of the validator set, in order.
    changes: tuple[ValidatorChange, ...] = ()
    # Overrides of nodes' local settings, which otherwise are those of a deployed node.
    settings: tuple[Setting, ...] = ()
    # Whether a simulated operator gives a snapshot to a node that is too far behind to catch up.
    rejoins: bool = False
    # If not empty, only these nodes must finish stage 3, and clients resend nothing after `duration`, since a resent
    # transaction could hide a halt (`sim.core`).
    core: tuple[int, ...] = ()
    # Clients beside the workload, which test mempools, permissions and elections.
    usage: Usage = NO_USAGE
    # Whether honest nodes store their first signatures, as newly deployed ones do. A signature of theirs that is not
    # stored then reveals that they have lost an earlier database (TERM-53). Any `Restore` fault turns this on too.
    new_databases: bool = False
    # Honest nodes whose ledger gives other results for some blocks. All nodes then treat the ledger as users' code.
    odd_nodes: tuple[int, ...] = ()

    @property
    def honest(self) -> list[int]:
        """The nodes that do not lie."""
        return [node for node in range(self.nodes) if node not in self.liars]

    @property
    def time_limit(self) -> int | None:
        """The time at which stages 1 and 2 are cut short; None in a run without a required height."""
        return self.limit if self.blocks or self.final_blocks else None

    @property
    def joins(self) -> list[Join]:
        """The faults in which a node joins."""
        return [fault for fault in self.faults if isinstance(fault, Join)]

    @property
    def wiped(self) -> frozenset[int]:
        """The nodes that restart on an empty disk after a crash, and never learn that they have lost their votes."""
        return frozenset(fault.node for fault in self.faults if isinstance(fault, Crash) and fault.wipe)

    @property
    def restores(self) -> list[Restore]:
        """The faults in which a node loses its database and knows it, in the order of time."""
        return sorted((fault for fault in self.faults if isinstance(fault, Restore)), key=lambda fault: fault.at)

    @property
    def returns_without_loss(self) -> list[OldMachine]:
        """The invalid `OldMachine` faults: no earlier `Restore` or `Move` has left the machine that they name."""
        # Each `Restore` or `Move` gives a node a new machine and leaves the old one behind. Those are numbered from 0.
        # An `OldMachine` fault brings one of them back.
        losses = [fault for fault in self.faults if isinstance(fault, Restore | Move)]

        def old_machine_count(fault: OldMachine) -> int:
            return sum(1 for loss in losses if loss.node == fault.node and loss.at < fault.at)

        returns = [fault for fault in self.faults if isinstance(fault, OldMachine)]
        return [fault for fault in returns if not 0 <= fault.machine < old_machine_count(fault)]

    def validate(self) -> None:
        """Raise ConfigError for an invalid field, naming it and the accepted values."""
        if error := unknown_protocol(self.protocol):
            raise ConfigError(f"protocol: {error}")
        if error := unknown_ledger(self.ledger):
            raise ConfigError(f"ledger: {error}")
        if not 1 <= self.nodes <= NODES_MAX:
            raise ConfigError(f"nodes: {self.nodes}; accepted are 1 to {NODES_MAX}")
        if not 0 <= self.observers < self.nodes:
            raise ConfigError(f"observers: {self.observers}; accepted are 0 to {self.nodes - 1}")
        if not 1 <= self.accounts <= SAMPLE_ACCOUNTS:
            raise ConfigError(f"accounts: {self.accounts}; accepted are 1 to {SAMPLE_ACCOUNTS}")
        for node, behaviour in self.liars.items():
            if not 0 <= node < self.nodes:
                raise ConfigError(f"liars: there is no node {node}; accepted are 0 to {self.nodes - 1}")
            liar_kind = find_liar(behaviour.name, self.protocol, f"liars.{node}")
            liar_kind.read(dict(behaviour.parameters), f"liars.{node}")  # raises for invalid parameters
            planned.check_plan(behaviour, self.nodes, self.ledger, f"liars.{node}")
            if liar_kind.ledgers and self.ledger not in liar_kind.ledgers:
                problem = f"{liar_kind.name!r} does not work on the ledger {self.ledger}; use one of these ledgers:"
                raise ConfigError(f"liars.{node}: {problem} {', '.join(liar_kind.ledgers)}")
        if self.hash_shares and (len(self.hash_shares) != self.nodes or min(self.hash_shares) < 0):
            raise ConfigError(f"hash_shares: give one share, 0 or more, for each of the {self.nodes} nodes")
        if self.slowness and (len(self.slowness) != self.nodes or min(self.slowness) < 0):
            raise ConfigError(f"slowness: give one factor, 0 or more, for each of the {self.nodes} nodes")
        voters = self.parameters.get("validators")
        if isinstance(voters, int) and not 1 <= voters <= self.nodes - self.observers:
            raise ConfigError(f"parameters.validators: {voters}; accepted are 1 to {self.nodes - self.observers}")
        check_outputs(self.ledger, self.workload.outputs)
        # Each attack needs `accounts_of(1)` sample accounts that the workload does not use.
        attacks_max = (SAMPLE_ACCOUNTS - self.accounts) // accounts_of(1)
        if not 0 <= self.workload.mischief <= attacks_max:
            raise ConfigError(f"workload.mischief: {self.workload.mischief}; accepted are 0 to {attacks_max}")
        if self.balances and (len(self.balances) != self.accounts or min(self.balances) < 0):
            raise ConfigError(f"balances: give one balance, 0 or more, for each of the {self.accounts} accounts")
        for name, height in (("blocks", self.blocks), ("final_blocks", self.final_blocks)):
            if height < 0:
                raise ConfigError(f"{name}: {height}; accepted are 0 and more")
        if not all(0 <= node < self.nodes for node in self.core):
            raise ConfigError(f"core: {list(self.core)}; accepted are nodes from 0 to {self.nodes - 1}")
        self.usage.check(self.ledger)
        if (self.rejoins or self.joins) and not has_terms(find_protocol(self.protocol)):
            key = "rejoins" if self.rejoins else "faults"
            raise ConfigError(
                f"{key}: no node can join {self.protocol}; use a protocol with validator changes, such as pbft"
            )
        for restore in self.restores:
            if not 0 <= restore.source < self.nodes:
                raise ConfigError(
                    f"faults: a restore has source {restore.source}, which is not a node of this run; accepted are 0 "
                    f"to {self.nodes - 1}"
                )
        for fault in self.returns_without_loss:
            accepted = "machine 0 after its first `restore` or `move`, 1 after its second, and so on"
            raise ConfigError(
                f"faults: node {fault.node} has no old machine {fault.machine} that could come back (a machine is old "
                f"once it has been replaced); accepted are {accepted}"
            )
        check_settings(self.settings, self.nodes)
        planned_terms(self)  # raises for invalid `changes`


def protocol_parameters(config: SimConfig, ids: list[bytes]) -> dict[str, Any]:
    """Return genesis' `config.protocol` for these node ids; a number of `validators` selects the first nodes."""
    parameters = dict(config.parameters)
    defaults: dict[str, Any] = {}
    if "validators" in find_protocol(config.protocol).parameters.model_fields:
        validator_count = config.nodes - config.observers
        if isinstance(parameters.get("validators"), int):
            validator_count = parameters.pop("validators")
        defaults["validators"] = ["0x" + node_id.hex() for node_id in ids[:validator_count]]
    if find_protocol(config.protocol).seals:
        defaults["initial_difficulty"] = MINING_DIFFICULTY
        defaults["block_interval_s"] = MINING_INTERVAL_S
    # `written_out` adds the values that the protocol sets in every new genesis.
    return find_protocol(config.protocol).parameters.written_out(defaults | parameters)


def with_defaults(protocol: str, parameters: Mapping[str, Any]) -> dict[str, Any]:
    """Return a genesis' `config.protocol` with the default of each omitted key, and without the validators."""
    fields = find_protocol(protocol).parameters.model_fields
    defaults = {key: one.get_default(call_default_factory=True) for key, one in fields.items() if not one.is_required()}
    return {key: value for key, value in (defaults | dict(parameters)).items() if key != "validators"}


def make_signers(config: SimConfig) -> list[Signer]:
    """Return each node's signer: a cheap stand-in, or Ed25519 with a key derived from the seed."""
    if config.real_keys:
        seeds = [sha256(b"raclette world key %d %d" % (config.seed, i)).digest() for i in range(config.nodes)]
        return [Ed25519Signer(seed) for seed in seeds]
    stand_in = make_signatures(config.seed)
    return [stand_in.signer(node_id) for node_id in node_ids(config.nodes, config.seed)]


def _placeholder_ids(config: SimConfig) -> list[bytes]:
    """Return distinct dummy node ids, for checks that need no keys."""
    return [number.to_bytes(NODE_ID_BYTES, "big") for number in range(config.nodes)]


def planned_terms(config: SimConfig) -> list[PlannedTerm]:
    """Return term 0 and the terms that the run's changes ask for; nothing without changes. Raises ConfigError."""
    if not config.changes:
        return []
    protocol, ids = find_protocol(config.protocol), _placeholder_ids(config)
    if not has_terms(protocol):
        accepted = ", ".join(name for name in PROTOCOLS if has_terms(find_protocol(name)))
        problem = f"the validators of {protocol.name} cannot be changed by approvals"
        raise ConfigError(f"changes: {problem}; use {accepted} or a protocol built with the kit")
    # The plan names nodes by number, so dummy ids and an empty chain's genesis suffice for term 0.
    genesis_terms = Terms.first(
        protocol, protocol_parameters(config, ids), CHAIN_ID_DEFAULT, LightChain(CHAIN_ID_DEFAULT).genesis
    )
    changes = [_with_renewal_codes(change, config, f"changes[{index}]") for index, change in enumerate(config.changes)]
    return plan_terms(genesis_terms.current, ids, changes, config.nodes - config.observers)


def _with_renewal_codes(change: ValidatorChange, config: SimConfig, path: str) -> ValidatorChange:
    """Return the change with the parameter `renewal` for the nodes that it renews. Raises ConfigError.

    A validator that has lost its voting record in a `Restore` signs again only after a change that names its code.
    Otherwise it might contradict votes that it has forgotten. `path` names the change in error messages.
    """
    # A code is derived from the node's key and the random salt of its latest restore.
    salts = {restore.node: salt_of(restore.random) for restore in config.restores if restore.at <= change.at}
    for node in change.renew:
        if node not in salts:
            raise ConfigError(
                f"{path}.renew: node {node} has not lost its voting record; add an earlier `restore` fault for it"
            )
    renewal = ",".join(Code.of(salts[node], make_signers(config)[node].public_key).text for node in change.renew)
    return replace(change, parameters={**change.parameters, "renewal": renewal}) if renewal else change


def cautions(config: SimConfig) -> list[str]:
    """Return the protocol's warnings about this run's parameters. Raises ConfigError."""
    config.validate()
    return find_protocol(config.protocol).cautions(protocol_parameters(config, _placeholder_ids(config)))


def demand_of(config: SimConfig) -> Demand:
    """Return the description of the clients' transactions."""
    load, seed = config.workload, config.seed
    return Demand(load.count, seed, config.accounts, load.value_max, load.amounts(seed), load.outputs, load.calls)


def make_alloc(config: SimConfig) -> dict[str, Any]:
    """Return genesis' `alloc`: sample accounts, accounts of malicious clients and liars, and contracts."""
    alloc = even_alloc(config.accounts + accounts_of(config.workload.mischief), SAMPLE_BALANCE)
    for entry, balance in zip(alloc.values(), config.balances, strict=False):  # malicious clients keep the default
        entry["balance"] = str(balance)
    # `purses` funds one account for each pool of liars that mines a private chain, and `planned.purses` those of plans.
    return alloc | purses(config.liars) | planned.purses(config.liars) | deploy_to_alloc(config.contracts)


def workload_parameters(config: SimConfig, accounts: int) -> dict[str, Any]:
    """Return what the workload needs in `config.ledger`, if `accounts` accounts take part."""
    parameters = sample_parameters(config.ledger, accounts, config.workload.count)
    # A ledger with `optional_contracts` runs contracts only if its parameter `CONTRACTS` is set.
    needs_flag = (config.contracts or config.workload.calls) and traits_of(config.ledger).optional_contracts
    return {**parameters, CONTRACTS: True} if needs_flag else parameters


def make_ledger_parameters(config: SimConfig) -> dict[str, Any]:
    """Return genesis' `config.ledger` as the clients and front-running liars need it."""
    accounts = config.accounts
    if any(spec.name == front_run.NAME for spec in config.liars.values()):
        # Sample accounts are in this order: the workload's, the malicious clients', and one for the front-runners.
        accounts += accounts_of(config.workload.mischief) + 1
    # Add the ledger's recommended parameters, except those that simulations omit (`unsimulated`).
    parameters = written_out(config.ledger, workload_parameters(config, accounts))
    for name in traits_of(config.ledger).unsimulated:
        parameters.pop(name, None)
    # `prepare` adds the parameters that the malicious clients' attacks need.
    return prepare(config.ledger, parameters) if config.workload.mischief else parameters


def make_genesis(config: SimConfig, ids: list[bytes]) -> Genesis:
    """Return the run's genesis. With stake-weighted votes, account i belongs to node i."""
    voters = ids[: config.nodes - config.observers]
    genesis = Genesis(
        protocol=config.protocol,
        ledger=config.ledger,
        chain_id=CHAIN_ID_DEFAULT,
        protocol_parameters=protocol_parameters(config, ids),
        ledger_parameters=make_ledger_parameters(config),
        alloc=with_nodes(make_alloc(config), voters) if find_protocol(config.protocol).enrolls else make_alloc(config),
        timestamp=EPOCH_S,
    )
    # Hasty clients pay new accounts, which are the last sample accounts.
    # `with_usage` adds the accounts and rules of `config.usage`, and permits the new accounts to send.
    new_addresses = (
        sample_key(SAMPLE_ACCOUNTS - 1 - n).address for n in range(config.workload.count) if config.workload.hasty
    )
    return with_usage(genesis, config.usage, new_addresses)


def hash_power(config: SimConfig, genesis: Genesis) -> list[float]:
    """Return `hash_rates` for display: integers where they are whole, otherwise floats. No run depends on these."""
    return [int(rate) if rate.denominator == 1 else float(rate) for rate in hash_rates(config, genesis)]


def hash_rates(config: SimConfig, genesis: Genesis) -> list[Rate]:
    """Return each node's hashes a second: together a block every `block_interval_s` at the initial difficulty."""
    if not find_protocol(config.protocol).seals:
        return [0] * config.nodes
    parameters = genesis.protocol_parameters
    miners = config.nodes - config.observers
    shares = config.hash_shares or (1,) * miners + (0,) * config.observers
    return split_power(int(parameters["initial_difficulty"]), int(parameters["block_interval_s"]), shares)
