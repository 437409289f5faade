"""Scenarios at engine fidelity: up to thousands of consensus engines without clients or ledgers.

A scenario's *fidelity* is how much of each node is simulated. Here it is only the *engine*, the protocol's state
machine. This module translates the keys that `support.py` admits for one of two simulators:

- Proof of work (the protocol `seals` its blocks): `_run_relay` spreads mined blocks over a graph, with `sim.relay`.
- Voting: `_run_votes` exchanges the protocol's messages, with `sim.engines`.

The input has three forms. `scenario` is what the user wrote. `resolved` adds the random choices of one seed, such as
faults, hash power and *liars* (Byzantine nodes). `config` is `resolved` translated into the simulators' settings.

A run returns a *report* of totals and violations, and a *record* with the timeline of its blocks. Both have the same
form as for whole nodes, but lack transaction latencies. Times are virtual nanoseconds. A scenario's `kernel` selects
the plain Python simulator or the compiled one.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.header import Header
from raclette.lab.scenario.instant import PARAMETERS as RACE_PARAMETERS
from raclette.lab.scenario.instant import PROTOCOL as NAKAMOTO
from raclette.lab.scenario.instant import check_difficulty_parameters
from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.resolve import Resolved
from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.translate import arrival_span_ns, to_config
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS, find_protocol, has_mining_rule
from raclette.protocols.mining import Rule
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.sim.config import SimConfig
from raclette.sim.engines import EnginesReport, EnginesRun
from raclette.sim.engines.run import NODES_MAX as VOTERS_MAX
from raclette.sim.faults.spans import Blocked, timeline_of
from raclette.sim.graph_of_run import graph_of
from raclette.sim.hash_rates import Rate, split_power
from raclette.sim.liveness import Heights, LivenessJudge
from raclette.sim.miners import blocks_max, make_miners
from raclette.sim.models import Lan, Regions, make_model
from raclette.sim.network import Impairment
from raclette.sim.record import NEVER, UNKNOWN, BlockRecord, Finality, HeadChange, RunRecord, fault_periods
from raclette.sim.relay import Relayed
from raclette.sim.relay_network import Cut, RelayNetwork, regional, uniform
from raclette.sim.simulate import SimReport
from raclette.sim.topology import Graph

# Defaults: Bitcoin's block interval and Bitcoin Cash's difficulty half-life.
INTERVAL_S, HALF_LIFE_S = 600, 172_800
# The rule by which a newly created chain adjusts its difficulty; `Parameters.fresh` has such a chain's defaults.
ADAPTIVE_RULE = Parameters.fresh["difficulty_rule"]
# Setting one of these parameters makes that rule the scenario's default.
_ADAPTIVE_KEYS = {"half_life_s", "minimum_difficulty"}
# The proof-of-work parameters that a scenario may set. The others concern transactions, money or finality.
PARAMETERS = (*RACE_PARAMETERS, "time_refresh_ms")
# Number of blocks in a run if the scenario does not set `stop.blocks`.
BLOCKS_DEFAULT = 100
# Size of a signed transfer with a short memo.
TRANSACTION_BYTES = 250
# Hash power of the whole network, hashes a second: large enough that a node with a millionth of it still mines.
TOTAL_HASHES_PER_S = 1 << 40
_LIVENESS, _AGREEMENT = "liveness", "agreement"
CHECKERS = (_AGREEMENT, _LIVENESS)


def check_engine_scenario(resolved: Resolved) -> None:
    """Raise ScenarioError if the scenario cannot run at engine fidelity."""
    scenario = resolved.scenario
    uses_mining = find_protocol(scenario.protocol.name).seals
    if resolved.liars:
        raise ScenarioError(
            "liars",
            'a run with fidelity = "engine" cannot simulate liars (Byzantine nodes); set fidelity = "full", or remove '
            "[[liars]]",
        )
    if not scenario.stop.blocks and scenario.warm_up.blocks >= BLOCKS_DEFAULT:
        message = f"{scenario.warm_up.blocks} blocks; it must be less than the run's {BLOCKS_DEFAULT} (stop.blocks)"
        raise ScenarioError("stop.warm_up", message)
    for index, name in enumerate(scenario.checkers):
        if name not in CHECKERS:
            raise ScenarioError(
                f"checkers[{index}]",
                f'{name!r} does not apply with fidelity = "engine"; {accepted_are(name, CHECKERS)}',
            )
    if uses_mining:
        _check_miners(resolved)
    if not uses_mining and scenario.nodes > VOTERS_MAX:
        raise ScenarioError("nodes", f"{scenario.nodes}; a voting protocol supports 1 to {VOTERS_MAX} nodes")
    if not uses_mining and scenario.topology.kind not in ("full", "fanout", "regular"):
        raise ScenarioError("topology.kind", f"{scenario.topology.kind!r}; accepted are 'full', 'fanout' and 'regular'")


def _check_miners(resolved: Resolved) -> None:
    """Raise ScenarioError for a proof-of-work protocol or parameter that the block relay does not support."""
    protocol = resolved.scenario.protocol
    # A mining rule is a variant of `nakamoto`, with another fork choice or other rewards, for example.
    if protocol.name != NAKAMOTO and not has_mining_rule(protocol.name):
        *others, last = (name for name in PROTOCOLS if name == NAKAMOTO or not find_protocol(name).seals)
        message = f'{protocol.name!r}; a run with fidelity = "engine" supports {", ".join(others)} and {last}'
        raise ScenarioError("protocol.name", message)
    for key in protocol.parameters:
        # Only the parameters of `nakamoto` are restricted, and not those that a mining rule adds.
        if key in Parameters.model_fields and key not in PARAMETERS:
            raise ScenarioError(
                f"protocol.{key}",
                'does not apply with fidelity = "engine", where blocks are empty; accepted: name, '
                f"{', '.join(PARAMETERS)}",
            )
    check_difficulty_parameters(protocol.parameters, default_difficulty_rule(protocol.parameters))


def default_difficulty_rule(parameters: Mapping[str, Any]) -> str:
    """Return the difficulty rule of a scenario that names none: "fixed", unless it sets an adaptive rule's parameter.

    An adaptive rule is not the default because it needs many half-lives to settle, and until then the stale rate
    depends on the length of the run.
    """
    return ADAPTIVE_RULE if _ADAPTIVE_KEYS & parameters.keys() else "fixed"


def run_engines(resolved: Resolved) -> tuple[SimReport, RunRecord]:
    """Run the scenario at engine fidelity. Raises ScenarioError."""
    config = to_config(resolved)
    run = _run_relay if find_protocol(config.protocol).seals else _run_votes
    report, record = run(resolved, config)
    record.faults = fault_periods(config.faults, record.end)
    record.warm_up = resolved.scenario.warm_up.end(record)  # the time at which the warm-up ends
    return report, record


def prepare_engines(resolved: Resolved) -> None:
    """Set up a run without starting it, only to raise any ScenarioError that the setup causes."""
    config = to_config(resolved)
    if find_protocol(config.protocol).seals:
        _hash_rates(resolved)
        _make_relay_network(resolved, config)
    else:
        _make_voters(resolved, config)


def _new_record(config: SimConfig, power: Sequence[int], *, by_node: bool) -> RunRecord:
    """Return a record without blocks. `power` is each node's hash power or voting weight.

    `by_node` says whether the recorded times belong to particular nodes; see `_votes_record` for the alternative.
    """
    model = make_model(config.network, config.nodes, config.seed)
    return RunRecord(
        protocol=config.protocol,
        seed=config.seed,
        nodes=config.nodes,
        fidelity="engine",
        by_node=by_node,
        regions=[model.region(node) for node in range(config.nodes)],
        honest=[True] * config.nodes,
        power=list(power),
    )


def _violation(checker: str, time: int, detail: str) -> dict[str, Any]:
    """Return a violation in the report's form. Node -1 means that it concerns no particular node."""
    return {"checker": checker, "time_ms": time // MILLISECOND, "node": -1, "detail": detail}


def _make_report(config: SimConfig, record: RunRecord, violations: list[dict[str, Any]], **fields: Any) -> SimReport:
    """Build the report, with the violations of the selected checkers. `fields` are further fields of `SimReport`."""
    # An empty `config.checkers` selects all.
    selected = [violation for violation in violations if not config.checkers or violation["checker"] in config.checkers]
    events = fields.pop("events")
    return SimReport(
        protocol=config.protocol,
        ledger="none",
        nodes=config.nodes,
        seed=config.seed,
        network=str(config.network),
        fidelity="engine",
        agreed=not selected,
        violations=selected,
        sometimes={},  # results of checkers that require an event to occur at least once; none run here
        state_root="",
        transactions=0,
        submitted=0,
        events=events,
        virtual_ms=record.end // MILLISECOND,
        events_per_virtual_s=events * SECOND // max(1, record.end),
        p50_ms=None,
        p99_ms=None,
        beyond=config.beyond,
        **fields,
    )


# Proof of work


def _make_relay_network(resolved: Resolved, config: SimConfig) -> RelayNetwork:
    """Build the relay network. Raises ScenarioError for unsupported models and faults."""
    scenario = resolved.scenario
    graph = graph_of(config)
    model = make_model(config.network, config.nodes, config.seed)
    block_bytes = scenario.workload.block_bytes
    network = scenario.network
    # These two settings imitate the simulator SimBlock: a transfer occupies only the sender's port, and blocks are
    # announced, then requested. Two more of its traits follow: a node sends a block only when its previous one has
    # arrived (`stop_and_wait`), and requests a block again while it is under way (`eager_retry`).
    is_simblock = network.ports == "sender" and network.relay == "announced"
    options = _fault_options(resolved, config, graph)
    options |= {"ports": network.ports, "relay": network.relay, "eager_retry": is_simblock}
    if isinstance(model, Regions) and not model.table.fixed:  # latencies are drawn at random
        return regional(graph, model, block_bytes, config.seed, stop_and_wait=is_simblock, **options)
    if isinstance(model, Lan) and not model.jitter:
        transmit_ns = block_bytes * 8 * SECOND // model.bits_per_s if model.bits_per_s else 0
        return uniform(graph, model.latency, config.seed, transmit=transmit_ns, **options)
    raise ScenarioError(
        "network",
        'a run with fidelity = "engine" cannot relay blocks over this network; use the model lan, internet-2019, '
        'constant without jitter, or regions with spread = "pareto"',
    )


def _fault_options(resolved: Resolved, config: SimConfig, graph: Graph) -> dict[str, Any]:
    """Translate the faults into options of the relay network."""
    cuts: list[Cut] = []
    options: dict[str, Any] = {}
    for plan, span in zip(resolved.faults, timeline_of(config.faults), strict=True):
        assert span.end is not None  # a scenario must give these kinds a duration
        match span.effect:
            case Blocked(pairs) if {(b, a) for a, b in pairs} == set(pairs):
                # One `Cut` covers both directions. Only neighbours have a link to cut.
                cuts += [Cut(a, b, span.begin, span.end) for a, b in pairs if a < b and b in graph[a]]
            case Impairment(rates, nodes, link) if not (span.begin or nodes or link or rates.reorder_ppm or options):
                options = {"loss_ppm": rates.loss_ppm, "duplicate_ppm": rates.duplicate_ppm, "noise_until": span.end}
            case _:
                raise ScenarioError(
                    plan.path,
                    f'a run with fidelity = "engine" cannot simulate this {plan.kind} fault; it supports two-way '
                    'partition and cut-link faults, and one impair fault that starts at "0s" and only loses or '
                    "duplicates messages, on all links",
                )
    return {"cuts": tuple(cuts), **options}


def _hash_rates(resolved: Resolved) -> list[Rate]:
    """Return each node's hashes per second; together they find one block of the initial difficulty per interval."""
    parameters = resolved.scenario.protocol.parameters
    interval_s = int(parameters.get("block_interval_s", INTERVAL_S))
    blocks = resolved.scenario.stop.blocks or BLOCKS_DEFAULT
    if blocks > (limit := blocks_max(interval_s)):
        raise ScenarioError(
            "stop.blocks",
            f'{blocks:,}; a run with fidelity = "engine" supports at most {limit:,} with a block every '
            f"{interval_s:,} s",
        )
    hashes_per_block = int(parameters.get("initial_difficulty", TOTAL_HASHES_PER_S * interval_s))
    rates = split_power(hashes_per_block, interval_s, resolved.power)
    if not min(rates):
        raise ScenarioError("hash-power", 'a node has no hash power; with fidelity = "engine", every node needs some')
    return rates


def _run_relay(resolved: Resolved, config: SimConfig) -> tuple[SimReport, RunRecord]:
    """Run a proof-of-work scenario."""
    parameters = {"difficulty_rule": default_difficulty_rule(config.parameters), **config.parameters}
    if "block_interval_s" not in parameters:  # HALF_LIFE_S is the default only together with the default interval
        parameters = {"block_interval_s": INTERVAL_S, "half_life_s": HALF_LIFE_S} | parameters
    parameters.pop("initial_difficulty", None)  # `_hash_rates` expresses it through the miners' rates
    rates = _hash_rates(resolved)
    network = _make_relay_network(resolved, config)
    kernel = resolved.scenario.kernel
    relay = make_miners(
        network,
        rates,
        int(parameters["block_interval_s"]) * 1_000,  # ms
        kernel=kernel,
        parameters=parameters,
        protocol=config.protocol,
    )
    blocks = config.blocks or BLOCKS_DEFAULT
    relay.run(blocks)
    record = _relay_record(relay, config, resolved)
    head = relay.common_head()  # the head that most nodes have
    report = _make_report(
        config,
        record,
        _relay_violations(relay, config, blocks, record.end),
        height=head.number,
        head="0x" + head.hash.hex(),
        digest=relay.digest(),
        events=relay.events,
        messages={},
        bytes={},
        lost={"wires": relay.wires.lost} if relay.wires.lost else {},
    )
    return report, record


def _relay_record(relay: Relayed, config: SimConfig, resolved: Resolved) -> RunRecord:
    """Build the record of a finished run. `relay.register` has all mined blocks, and `relay.wires` is the network.

    A block's *slot* is its index in the register, and also in the record. Slot 0 is genesis.
    """
    record = _new_record(config, resolved.power, by_node=True)
    record.end = max(relay.now, relay.wires.now)
    slots = relay.register.slots  # by block hash
    cursor: Header | None = relay.common_head()
    canonical = set()  # the hashes of that head and its ancestors
    while cursor is not None:
        canonical.add(cursor.hash)
        parent = slots.get(cursor.parent_hash)
        cursor = relay.register.blocks[parent].header if parent is not None else None
    for slot, block in enumerate(relay.register.blocks):
        header = block.header
        record.blocks.append(
            BlockRecord(
                hash="0x" + header.hash.hex(),
                parent=slots.get(header.parent_hash, UNKNOWN),
                height=header.number,
                miner=relay.miners[slot] if slot else UNKNOWN,
                born=relay.sealed_at[slot],
                bytes=resolved.scenario.workload.block_bytes if slot else 0,
                transactions=0,
                work=header.difficulty,
                canonical=header.hash in canonical,
                final=not slot,  # only genesis
            )
        )
        # `reached[slot][node]` is the time at which the block arrived at the node.
        record.reached.append([int(time) for time in relay.wires.arrivals(slot)] if slot else [0] * config.nodes)
    return record


def _follows_most_work(config: SimConfig) -> bool:
    """Return whether nodes compare branches by their work alone."""
    rule = find_protocol(config.protocol).mining_rule(config.parameters)
    if rule is None:  # plain `nakamoto`
        return bool(config.parameters.get("fork_choice", "heaviest") == "heaviest")
    # The base class `Rule` compares by work, so a rule does too unless it overrides one of these methods.
    return type(rule).compare is Rule.compare and type(rule).weight is Rule.weight


def _relay_violations(relay: Relayed, config: SimConfig, blocks: int, end: int) -> list[dict[str, Any]]:
    """Check that all blocks were mined and delivered, and that every node follows a heaviest branch."""
    violations = []
    mined = len(relay.sealed_at) - 1  # without genesis
    undelivered = relay.wires.incomplete

    def unfinished(_: Sequence[int]) -> str:
        if mined < blocks:
            return f"{mined} of {blocks} blocks were mined"
        return f"{undelivered} blocks did not reach all nodes" if undelivered else ""

    # Here `blocks` counts stale blocks too, so it is no goal of heights. The relay outwaits every partition.
    judge = LivenessJudge(replace(config, blocks=0), limit=None)
    if failure := judge.failure(end, dict.fromkeys(range(config.nodes), Heights()), unfinished):
        violations.append(_violation(_LIVENESS, end, failure.detail))
    weights = _cumulative_work(relay)
    head_weights = [weights[relay.register.slots[header.hash]] for header in relay.heads()]
    behind = len(head_weights) - head_weights.count(max(head_weights))
    # A lighter head is legitimate under another fork choice, or at a node that lacks blocks.
    if behind and _follows_most_work(config) and not undelivered:
        violations.append(_violation(_AGREEMENT, end, f"{behind} nodes follow a branch with less work than another's"))
    return violations


def _cumulative_work(relay: Relayed) -> list[int]:
    """Return the cumulative work up to each block, by slot."""
    slots, weights = relay.register.slots, [0]
    for block in relay.register.blocks[1:]:
        weights.append(weights[slots[block.header.parent_hash]] + block.header.difficulty)
    return weights


# Votes


def batches_of(scenario: Scenario) -> tuple[int, int]:
    """Return the number and the size of the equal batches in which voting engines get their transactions."""
    blocks = scenario.stop.blocks or BLOCKS_DEFAULT
    return blocks, max(1, scenario.workload.count // blocks)


def _make_voters(resolved: Resolved, config: SimConfig) -> EnginesRun:
    """Set up voting engines. The workload arrives in `blocks` batches of `batch_size` transactions, `pace` ns apart."""
    workload = resolved.scenario.workload
    blocks, batch_size = batches_of(resolved.scenario)
    try:
        return EnginesRun(
            protocol=config.protocol,
            nodes=config.nodes,
            observers=config.observers,
            parameters=config.parameters,
            network=make_model(config.network, config.nodes, config.seed),
            degree=config.degree if config.topology == "regular" else 0,  # 0 links all nodes directly
            blocks=blocks,
            items=batch_size,
            block_items=0,  # the default block size: one batch
            pace=arrival_span_ns(batch_size, workload),
            seed=config.seed,
            policy="quorum",  # votes are delivered together once their count reaches a threshold
            kernel=resolved.scenario.kernel,
            faults=config.faults,
            deadline=config.limit,
            item_bytes=TRANSACTION_BYTES,
            loss_ppm=0,
            duplicate_ppm=0,
            wrap=None,  # no engine is replaced by a Byzantine one
        )
    except ConfigError as error:
        # The error reads "setting: problem".
        path, _, message = str(error).partition(": ")
        raise ScenarioError(path, message) from None


def _run_votes(resolved: Resolved, config: SimConfig) -> tuple[SimReport, RunRecord]:
    run = _make_voters(resolved, config)
    result = run.run()
    record = _votes_record(result, config, resolved.votes.amounts)
    if not result.complete:
        _add_undecided_block(record, run)
    violations = _vote_violations(run, result)
    last = result.decisions[-1] if result.decisions else None
    report = _make_report(
        config,
        record,
        violations,
        height=last.number if last else 0,
        head="0x" + last.hash.hex() if last else "",
        digest=result.digest,
        events=result.messages,
        messages=result.sent,
        bytes=result.bytes,
        lost=result.lost,
        misbehaved=result.accusations,
        excused=run.roster.excused_by_reason(),
        stall="" if run.failure is None else run.failure.cause.value,
    )
    return report, record


def _add_undecided_block(record: RunRecord, run: EnginesRun) -> None:
    """Record the first proposal above the decided chain, so that the metrics count the wait for it."""
    registry, height = run.world.registry, len(record.blocks)
    if block := next((block for block in registry.blocks.values() if block.header.number == height), None):
        name, born = "0x" + block.hash.hex(), registry.created_at[block.hash]
        record.blocks.append(BlockRecord(name, height - 1, height, UNKNOWN, born, bytes=0, transactions=0, work=1))
        record.reached.append([NEVER] * record.nodes)


def _vote_violations(run: EnginesRun, result: EnginesReport) -> list[dict[str, Any]]:
    """Check that final blocks do not conflict and that all transactions are decided."""
    violations = []
    if conflict := run.first_conflict():
        time, height = conflict
        violations.append(_violation(_AGREEMENT, time, f"height {height} has two conflicting final blocks"))
    if run.liveness_failure:
        violations.append(_violation(_LIVENESS, result.virtual_ns, run.liveness_failure))
    return violations


def _votes_record(result: EnginesReport, config: SimConfig, power: Sequence[int]) -> RunRecord:
    """Build the record from the decided blocks.

    `decision.settled` has the sorted times at which nodes finalised a block, but not which node did so when. The record
    therefore uses a time's rank in place of a node number (`by_node=False`).
    """
    record = _new_record(config, power, by_node=False)
    record.end = result.virtual_ns
    zero_hash = "0x" + bytes(32).hex()
    genesis = BlockRecord(zero_hash, parent=UNKNOWN, height=0, miner=UNKNOWN, born=0, bytes=0, transactions=0, work=1)
    record.blocks.append(replace(genesis, canonical=True, final=True))
    record.reached.append([0] * config.nodes)
    for index, decision in enumerate(result.decisions, 1):
        block_hash = "0x" + decision.hash.hex()
        transactions = decision.items
        record.blocks.append(
            BlockRecord(
                hash=block_hash,
                parent=index - 1,
                height=decision.number,
                miner=UNKNOWN,
                born=decision.made,
                bytes=0,
                transactions=transactions,
                work=1,
                canonical=True,
                final=True,
            )
        )
        missing = config.nodes - len(decision.settled)
        record.reached.append([*decision.settled, *[NEVER] * missing])
        record.heads += [HeadChange(time, rank, index, removed=0) for rank, time in enumerate(decision.settled)]
        record.finals += [Finality(time, rank, index) for rank, time in enumerate(decision.settled)]
    # Every running node has settled on each decision, so the last ranks are those of crashed nodes.
    running = min((len(decision.settled) for decision in result.decisions), default=config.nodes)
    record.down = list(range(running, config.nodes))
    record.heads.sort()
    record.finals.sort()
    return record
