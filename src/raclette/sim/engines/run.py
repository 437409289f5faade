"""Simulation of consensus state machines (*engines*) without the rest of a node, to measure large networks.

`run_engines` builds an `EnginesRun`, runs it until a synthetic load (the *work*) of transactions (*items*) is decided,
and returns an `EnginesReport` of latencies and message counts. A run has three parts:

- The `world` is the event loop, which drives the engines in virtual time.
- Its `registry` holds the work and all blocks. Each node's `WorkChain` is a view of it.
- The `delivery` carries messages. Its implementation is the *kernel*: "reference" (Python) or "fast" (machine code).
  Its *policy* gives an engine "every" copy of a message, only the "first", or votes only as a whole "quorum".
"""

import gc
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from hashlib import sha256
from statistics import median
from typing import Any

from raclette.chain.genesis import CHAIN_ID_DEFAULT
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Engine, EngineSetup
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.function_signatures import signature_of
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.sim.config import EPOCH_S, MINING_DIFFICULTY, MINING_INTERVAL_S, SimConfig
from raclette.sim.engines.chain import BlockRegistry, Work, WorkChain
from raclette.sim.engines.delivery import Delivery, ReferenceDelivery
from raclette.sim.engines.fault_plan import FaultPlan, make_plan
from raclette.sim.engines.links import LinkModel
from raclette.sim.engines.messages import Policy
from raclette.sim.engines.world import EngineLoop
from raclette.sim.fast import choose_kernel
from raclette.sim.faults import Fault
from raclette.sim.hash_rates import Rate, split_power
from raclette.sim.liveness import Failure, Heights, LivenessJudge
from raclette.sim.models import NetworkModel, make_model
from raclette.sim.topology import random_regular
from raclette.sim.world import make_seal, make_signatures, node_ids

# A link's state is kept for every pair of nodes; beyond this it passes 100 MB. `sim.relay` runs more miners.
NODES_MAX = 1_000
# When work begins to arrive: after engines have greeted each other, so that greetings do not mix with decisions.
WORK_START = SECOND

# Takes a node's index and engine, and returns the engine to run in its place.
Wrap = Callable[[int, Engine], Engine]


@dataclass(frozen=True, slots=True)
class Decision:
    """One block of the common chain; times are virtual ns.

    `settled` has the sorted times at which nodes finalised it, or adopted it in protocols without finality.
    """

    number: int
    hash: bytes
    items: int
    made: int  # when the block was proposed or built
    settled: tuple[int, ...]

    @property
    def latency(self) -> int:
        """The median time from creation to settlement."""
        return int(median(self.settled)) - self.made if self.settled else 0


@dataclass(frozen=True)
class EnginesReport:
    """Result of a run; apart from `kernel`, it is the same on every kernel.

    `complete`: liveness has held (`sim.liveness`), so the work is decided. `sent`, `bytes` (with 90 bytes of overhead
    each) and `delivered` count messages by kind, and `lost` by reason.
    """

    protocol: str
    nodes: int
    seed: int
    policy: str  # "mixed" if it was given by kind of message
    kernel: str
    complete: bool
    virtual_ns: int
    decisions: tuple[Decision, ...]
    sent: dict[str, int]
    bytes: dict[str, int]
    delivered: dict[str, int]
    lost: dict[str, int]
    told: dict[str, int]  # the events that the engines received, by name
    accusations: dict[str, int]  # engines' reports of misbehaving peers, by reason
    views: tuple[int, ...]  # each node's last view; 0 in a protocol without views
    digest: str  # a hash of all events

    @property
    def messages(self) -> int:
        """The total number of delivered messages."""
        return sum(self.delivered.values())

    def to_json(self) -> dict[str, Any]:
        """Return a JSON object, with the decisions' latencies (ns) instead of their times."""
        result = asdict(self)
        result["decisions"] = [
            {"number": d.number, "hash": "0x" + d.hash.hex(), "items": d.items, "made": d.made, "latency_ns": d.latency}
            for d in self.decisions
        ]
        return result


def run_engines(
    *,
    protocol: str = DEFAULT_PROTOCOL,
    nodes: int = 4,
    observers: int = 0,
    parameters: Mapping[str, Any] | None = None,
    network: str | NetworkModel = "lan",
    degree: int = 0,
    blocks: int = 10,
    items: int = 1,
    item_bytes: int = 250,
    block_items: int = 0,
    pace: int = 0,
    seed: int = 1,
    policy: str | Mapping[str, str] = "every",
    kernel: str = "auto",
    faults: Sequence[Fault] = (),
    loss_ppm: int = 0,
    duplicate_ppm: int = 0,
    deadline: int = 600 * SECOND,
    wrap: Wrap | None = None,
) -> EnginesReport:
    """Run `nodes` engines until all have decided the whole workload, or until virtual time `deadline` (ns).

    - `parameters`: the protocol's genesis parameters. All nodes but the last `observers` are filled in as validators.
    - The workload is `blocks` batches of `items` transactions, each of `item_bytes`. A block holds `block_items`
      transactions (0: one batch). The first batch arrives after one second, the others every `pace` ns (0: with it).
    - `network`: a model, or a name for `models.make_model`.
    - `degree`: each node's number of random links, over which gossip and votes are relayed. 0 links all nodes directly.
    - `policy`: "every" or "quorum", or a mapping from kinds of messages to "every", "first" or "quorum".
    - `kernel`: "reference", "fast", or "auto", which is "fast" where that is available.
    - `loss_ppm`, `duplicate_ppm`: the chance, in parts per million, that a message is lost or duplicated.
    - `wrap`: replaces a node's engine, for example by a Byzantine one.

    To count the default protocol's messages per decision, turn off pipelining and checkpoints with the parameters
    {"pipeline": 1, "batch_delay_ms": 0, "checkpoint_interval": 4096, "window": 8192}. Also make "view_timeout_ms"
    (600,000 at most) much longer than the run, because idle replicas send a "status" message every two timeouts.
    Messages of the kind "committed" announce blocks to nodes without a vote.

    Raises ConfigError naming the argument and what is accepted.
    """
    return EnginesRun(**locals()).run()  # `locals()` must hold exactly the arguments


_DEFAULTS = {name: parameter.default for name, parameter in signature_of(run_engines).parameters.items()}


class EnginesRun:
    """A run whose `world` and `delivery` can be inspected. See `run_engines` for arguments, and `make` for defaults."""

    def __init__(
        self,
        *,
        protocol: str,
        nodes: int,
        observers: int,
        parameters: Mapping[str, Any] | None,
        network: str | NetworkModel,
        degree: int,
        blocks: int,
        items: int,
        item_bytes: int,
        block_items: int,
        pace: int,
        seed: int,
        policy: str | Mapping[str, str],
        kernel: str,
        faults: Sequence[Fault],
        loss_ppm: int,
        duplicate_ppm: int,
        deadline: int,
        wrap: Wrap | None,
    ) -> None:
        sizes = {"item_bytes": item_bytes, "block_items": block_items, "pace": pace}
        _check_counts(nodes, observers, positive={"blocks": blocks, "items": items}, non_negative=sizes)
        self._protocol = find_protocol(protocol)
        self._nodes = nodes
        self._observers = observers
        self._seed = seed
        self._policy = policy
        self._deadline = deadline
        self._wrap = wrap
        self._signatures = make_signatures(seed)
        self._seal = make_seal(seed)  # proof of work; like the signatures, it is simulated
        self._ids = node_ids(nodes, seed)
        # `protocol.parameters` is a pydantic class. Its `written_out` adds the values set in every new genesis.
        self._parameters = self._protocol.parameters.written_out(self._default_parameters() | dict(parameters or {}))
        model = make_model(network, nodes, seed) if isinstance(network, str) else network
        plan = make_plan(faults, nodes, loss_ppm, duplicate_ppm)
        genesis = Header(
            parent_hash=bytes(32),
            number=0,
            timestamp=EPOCH_S,
            difficulty=int(self._parameters.get("initial_difficulty", 1)),
        )
        registry = BlockRegistry(genesis, Work(blocks, items, item_bytes, pace, WORK_START, block_items))
        if self._protocol.enrolls:
            # The protocol weighs votes by stake. Each voter gets a 20-byte account address and the same stake.
            voters = sorted(self._ids[: nodes - observers])
            registry.validators = tuple(Member(node_id, sha256(node_id).digest()[:20], stake=1) for node_id in voters)
        self.world = EngineLoop(
            self._ids,
            registry,
            self._make_engine,
            chain_id=CHAIN_ID_DEFAULT,
            seed=seed,
            plan=plan,
            seal=self._seal,
            hash_power=self._hash_power(),
        )
        neighbours = random_regular(nodes, degree, seed) if degree else None
        self.delivery = self._make_delivery(choose_kernel(kernel), model, plan, neighbours)
        self.world.delivery = self.delivery  # set afterwards, since each needs the other
        judged = SimConfig(
            protocol=protocol,
            nodes=nodes,
            observers=observers,
            seed=seed,
            topology="regular" if degree else "full",
            degree=degree,
            parameters=parameters or {},
            accounts=nodes,
            faults=tuple(faults),
        )
        self._judge = LivenessJudge(judged, limit=deadline)
        # After `run`: which nodes had to decide the work, and why liveness has failed, if it has.
        self.roster = self._judge.roster(0)
        self.failure: Failure | None = None

    @classmethod
    def make(cls, **arguments: Any) -> EnginesRun:
        """Create a run with the defaults of `run_engines`."""
        return cls(**(_DEFAULTS | arguments))

    @property
    def liveness_failure(self) -> str:
        """The text of `failure`; empty if there is none."""
        return "" if self.failure is None else self.failure.detail

    def run(self) -> EnginesReport:
        """Run until the work is decided and messages in flight have arrived.

        Garbage collection is disabled meanwhile: a run makes no reference cycles, and it would cost 1/8 of the time.
        """
        world = self.world
        was_enabled = gc.isenabled()
        gc.disable()
        try:
            world.start()
            self._run_until_decided()
            running = {node.index: Heights() for node in world.nodes if node.alive}  # engines have no goal of heights
            self.roster = self._judge.roster(world.now)
            self.failure = self._judge.failure(world.now, running, self._undecided)
            if self.failure is None:
                world.drain()
        finally:
            if was_enabled:
                gc.enable()
        return self._report(complete=self.failure is None)

    def _run_until_decided(self) -> None:
        """Run until the required nodes are done, or until the deadline. A fault excuses a node once it has begun."""
        world = self.world
        for begin in sorted({span.begin for span in self._judge.unawaited if span.begin <= self._deadline}):
            if world.run_until(begin):
                return
            world.wait_for(self._judge.roster(begin).required)
        world.run_until(self._deadline)

    def _undecided(self, nodes: Sequence[int]) -> str:
        behind = sum(1 for node in nodes if not self.world.nodes[node].is_done)
        return f"{behind} of {len(nodes)} nodes have not decided all transactions" if behind else ""

    def first_conflict(self) -> tuple[int, int] | None:
        """Return the time and height at which a second block first became final at one height; None if none did."""
        blocks, final_hashes = self.world.registry.blocks, dict[int, bytes]()
        for block_hash, time in self.world.first_finalised.items():
            # Finalising a block also finalises its ancestors.
            header = blocks[block_hash].header
            while header.number and final_hashes.get(header.number) != header.hash:
                if final_hashes.setdefault(header.number, header.hash) != header.hash:
                    return time, header.number
                header = blocks[header.parent_hash].header
        return None

    # --- making ---------------------------------------------------------------------------------------------------

    def _make_delivery(
        self, kernel: str, model: NetworkModel, plan: FaultPlan, neighbours: Sequence[Sequence[int]] | None
    ) -> Delivery:
        default, policies = read_policy(self._policy)
        if kernel == "fast":
            from raclette.sim.engines.fast_delivery import FastDelivery
            from raclette.sim.engines.fast_links import FastLinkModel

            fast = FastLinkModel(model, self._nodes, self._seed, plan)
            return FastDelivery(self.world, fast, policies, default, neighbours, voters=self._nodes - self._observers)
        link_model = LinkModel(model, self._nodes, self._seed, plan)
        return ReferenceDelivery(self.world, link_model, policies, default, neighbours)

    def _default_parameters(self) -> dict[str, Any]:
        defaults: dict[str, Any] = {}
        if self._protocol.seals:  # proof of work
            defaults |= {"initial_difficulty": MINING_DIFFICULTY, "block_interval_s": MINING_INTERVAL_S}
        if "validators" in self._protocol.parameters.model_fields:
            defaults["validators"] = ["0x" + node_id.hex() for node_id in self._ids[: self._nodes - self._observers]]
        if "tenure_ms" in self._protocol.parameters.model_fields:
            defaults["tenure_ms"] = 0  # as in the paper, a primary leads until it fails
        return defaults

    def _hash_power(self) -> list[Rate]:
        """Return each node's hashes per second, so that equal miners meet the block interval; [] without mining."""
        if not self._protocol.seals:
            return []
        shares = [1] * (self._nodes - self._observers) + [0] * self._observers
        return split_power(
            int(self._parameters["initial_difficulty"]), int(self._parameters["block_interval_s"]), shares
        )

    def _make_engine(self, index: int, chain: WorkChain, records: dict[bytes, bytes]) -> Engine:
        """Create a node's engine for the world. `records` is the state that the engine has persisted."""
        node_id = self._ids[index]
        active = index < self._nodes - self._observers  # observers neither vote nor mine
        beneficiary = sha256(node_id).digest()[:20]  # the address for its block rewards
        signer = self._signatures.signer(node_id)
        setup = EngineSetup(self._parameters, chain, signer, beneficiary, records, active)
        engine = self._protocol.make(setup, self._seal)
        return engine if self._wrap is None else self._wrap(index, engine)

    # --- reporting ------------------------------------------------------------------------------------------------

    def _report(self, complete: bool) -> EnginesReport:
        world, delivery = self.world, self.delivery
        accusations: dict[str, int] = {}
        for accusation in world.accusations:
            accusations[accusation.reason] = accusations.get(accusation.reason, 0) + 1
        return EnginesReport(
            protocol=self._protocol.name,
            nodes=self._nodes,
            seed=self._seed,
            policy=self._policy if isinstance(self._policy, str) else "mixed",
            kernel=delivery.kernel,
            complete=complete,
            virtual_ns=world.now,
            decisions=tuple(self._decisions()),
            sent=dict(sorted(delivery.sent.items())),
            bytes=dict(sorted(delivery.bytes.items())),
            delivered=dict(sorted(delivery.delivered().items())),
            lost=dict(sorted(delivery.lost.items())),
            told=dict(sorted(world.event_counts.items())),
            accusations=dict(sorted(accusations.items())),
            views=tuple(int(node.engine.status().get("view", 0)) for node in world.nodes),
            digest=world.trace.hexdigest(),
        )

    def _decisions(self) -> list[Decision]:
        """Return the common prefix of the chains of the required nodes that run; without any, the longest chain."""
        world = self.world
        alive = [node for node in world.nodes if node.alive and node.index not in self.roster.excused]
        alive = alive or [max(world.nodes, key=lambda node: node.chain.finalized.number)]
        decisions: list[Decision] = []
        # With BFT finality (`needs_certificate`) only final blocks count as decided; otherwise all up to the head do.
        tips = [node.chain.finalized if node.engine.needs_certificate else node.chain.head for node in alive]
        for number in range(1, min((tip.number for tip in tips), default=0) + 1):
            header, *others = [node.chain.canonical(number) for node in alive]
            if header is None or others.count(header) < len(others):
                break
            block = world.registry.blocks[header.hash]
            # `items_included` counts from genesis. In `settled`, a node that has not settled the block has the time -1.
            items = world.registry.items_included[header.hash] - world.registry.items_included[header.parent_hash]
            settled = sorted(time for time in world.settled.get(header.hash, ()) if time >= 0)
            decisions.append(Decision(number, block.hash, items, world.registry.created_at[block.hash], tuple(settled)))
        return decisions


def read_policy(policy: str | Mapping[str, str]) -> tuple[Policy, dict[str, Policy]]:
    """Return the default policy and those of single kinds. Raises ConfigError."""
    if not isinstance(policy, str):
        return Policy.EVERY, {kind: _parse_policy(f"policy.{kind}", name) for kind, name in sorted(policy.items())}
    if policy not in (Policy.EVERY.value, Policy.QUORUM.value):
        raise ConfigError(
            f"policy: {policy!r} is unknown; accepted are every, quorum, or a mapping from message kinds to policies"
        )
    return Policy(policy), {}


def _parse_policy(key: str, name: str) -> Policy:
    try:
        return Policy(name)
    except ValueError:
        accepted = ", ".join(policy.value for policy in Policy)
        raise ConfigError(f"{key}: {name!r} is unknown; accepted are {accepted}") from None


def _check_counts(nodes: int, observers: int, *, positive: Mapping[str, int], non_negative: Mapping[str, int]) -> None:
    """Raise ConfigError for a count out of range. The two mappings hold further arguments by name."""
    if not 1 <= nodes <= NODES_MAX:
        raise ConfigError(f"nodes: {nodes}; accepted are 1 to {NODES_MAX}")
    if not 0 <= observers < nodes:
        raise ConfigError(f"observers: {observers}; accepted are 0 to {nodes - 1}")
    for minimum, values in ((1, positive), (0, non_negative)):
        for name, value in values.items():
            if value < minimum:
                raise ConfigError(f"{name}: {value}; accepted are {minimum} and more")


__all__ = ["NODES_MAX", "Decision", "EnginesReport", "EnginesRun", "run_engines"]
