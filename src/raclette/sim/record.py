"""Record of a run for reports and live views: the block tree, arrival times and traffic.

`Recorder` watches a simulation and fills a `RunRecord`: plain data that can be saved as JSON, and from which
`measures.py` computes metrics. Recording costs memory per event and a few percent of time, but does not change the run.

Times are virtual ns. A record refers to a block by its index in `RunRecord.blocks`; `Header.number` is a height. A node
*adopts* a block when that becomes part of the branch of its head. A block enters the record when any node adopts it, so
withheld blocks are included; blocks never adopted are added at the end.

Other runners fill records too, and `RunRecord.fidelity` says what ran: whole simulated nodes ("full"), only their
consensus engines, or real "processes" (the testbed). An *order* is a client's transaction, a *liar* a Byzantine node,
and a *frame* an encoded message. A *term* is the period of one validator set, and *seats* are voting weight.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, field, fields
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import optional_members
from raclette.engine.message import carries_block, is_closed
from raclette.node.host import NewFinal, NewHead, Notice
from raclette.node.node import Node
from raclette.node.view import NodeView
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import Misuse, PeerFault
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.units import SECOND
from raclette.protocols import declaration_of
from raclette.sim.committee_record import CommitteeRecorder, DayRecord, HolderRecord
from raclette.sim.faults import Fault
from raclette.sim.faults.spans import Span, cut_at, timeline_of
from raclette.sim.host import Host
from raclette.sim.network import FRAME_OVERHEAD_BYTES, Frame
from raclette.sim.validator_changes import latest_terms
from raclette.sim.world import World
from raclette.store.contract import Table

# Version of the JSON form. A reader refuses others.
RECORD_VERSION = 1
# Placeholders for a time, and for the number of a block or node.
NEVER = -1
UNKNOWN = -1


@dataclass(slots=True)
class BlockRecord:
    """A block of the tree. Genesis has index 0."""

    hash: str
    parent: int  # its index; UNKNOWN for genesis, or if the parent was not found
    height: int
    miner: int  # the node that made it, or UNKNOWN
    born: int  # when it was first sent or adopted; failing both, its timestamp
    bytes: int  # size of header and body; of the header alone if no honest node has the body
    transactions: int
    work: int  # its difficulty
    canonical: bool = False  # whether it is on the main chain at the end
    final: bool = False  # whether an honest node has finalised it
    timed: bool = True  # False if its proposal was not seen, so that `born` is not the time of proposing
    orders: list[int] = field(default_factory=list)  # indexes into `RunRecord.orders`; only at fidelity "full"


class HeadChange(NamedTuple):
    """At `time` (ns) the head of `node` became `block`, after `removed` blocks of its branch were given up."""

    time: int
    node: int
    block: int
    removed: int


class Finality(NamedTuple):
    """At `time` (ns) `node` called `block` and all its ancestors final."""

    time: int
    node: int
    block: int


class FaultPeriod(NamedTuple):
    """A fault's name and details, from `start` to `end` (ns; -1: it never ended)."""

    start: int
    end: int
    what: str
    detail: str


def fault_periods(faults: Sequence[Fault], run_end: int) -> list[FaultPeriod]:
    """Return the faults as they happened in a run that ended at `run_end`."""
    return [_period_of(span) for span in cut_at(timeline_of(faults), run_end)]


def stretch_of(fault: Fault) -> FaultPeriod:
    """Return a fault's planned period, for the record of a run that is still going."""
    return _period_of(*timeline_of([fault]))


def _period_of(span: Span) -> FaultPeriod:
    """Name the period after the fault's class: `CutLink` becomes "cut-link"."""
    fault = span.fault
    name = "".join("-" + c.lower() if c.isupper() else c for c in type(fault).__name__).lstrip("-")
    shown = [f.name for f in fields(fault) if f.name not in ("at", "lasting")]  # type: ignore[arg-type]
    detail = " ".join(f"{key}={getattr(fault, key)}" for key in shown)
    return FaultPeriod(span.begin, NEVER if span.end is None else span.end, name, detail)


class TermPeriod(NamedTuple):
    """A term that begins after height `above`. That height was first final at an honest node at `start` (ns).

    `validators` are node numbers, with their `weights`; `quorum` counts seats.
    """

    start: int
    above: int
    validators: list[int]
    weights: list[int]
    quorum: int


class TransactionTimes(NamedTuple):
    """A transaction's first submission and first execution by an honest node (ns; -1: never)."""

    submitted: int
    executed: int


class WarmUp(NamedTuple):
    """The beginning of a run that is not measured: its first `time` ns, or the chain's first `blocks`."""

    time: int = 0
    blocks: int = 0

    def end(self, record: RunRecord) -> int:
        """Return the time (ns) from which `record` is measured; after its end if the chain is too short."""
        if not self.blocks:
            return self.time
        later = (block.born for block in record.blocks if block.canonical and block.height > self.blocks)
        return min(later, default=record.end + 1)


NO_WARM_UP = WarmUp()


@dataclass
class Conditions:
    """A run's inputs, for the captions of reports. A value is empty or 0 where it does not apply.

    `parameters` are the protocol's, with all defaults and without the validators. The load has `transactions`, one
    every `interval` ns. The run would have been cut off at `limit` ns. `caveats` say why its figures may mislead.
    """

    parameters: dict[str, Any] = field(default_factory=dict)
    network: str = ""
    transactions: int = 0
    interval: int = 0
    limit: int = 0
    caveats: list[str] = field(default_factory=list)


@dataclass
class RunRecord:
    """Data of one run. Per-node lists are in node order; times are virtual ns."""

    protocol: str
    seed: int
    nodes: int
    fidelity: str = "full"
    version: int = RECORD_VERSION
    end: int = 0  # when the run ended
    by_node: bool = True  # if False, each row of `reached` is sorted and identifies no node
    regions: list[str] = field(default_factory=list)
    honest: list[bool] = field(default_factory=list)
    power: list[int] = field(default_factory=list)  # relative hash power if nodes mine; else initial stake or seats
    liars: dict[str, str] = field(default_factory=dict)  # the name of the behaviour, by node number as text
    faults: list[FaultPeriod] = field(default_factory=list)
    blocks: list[BlockRecord] = field(default_factory=list)
    # `reached[block][node]`: when the node first had the block on its branch, or -1.
    reached: list[list[int]] = field(default_factory=list)
    heads: list[HeadChange] = field(default_factory=list)  # in order of time
    finals: list[Finality] = field(default_factory=list)  # in order of time
    orders: list[TransactionTimes] = field(default_factory=list)
    # For each order, the node to which it was first sent, or UNKNOWN; only at fidelity "full".
    first_nodes: list[int] = field(default_factory=list)
    # `[kind][node]`: the frames sent, and their bytes including `FRAME_OVERHEAD_BYTES`.
    sent: dict[str, list[int]] = field(default_factory=dict)
    sent_bytes: dict[str, list[int]] = field(default_factory=dict)
    down: list[int] = field(default_factory=list)  # the nodes that do not run at the end, or are cut off for good
    warm_up: int = 0  # metrics exclude the time before this
    # [messages, bytes] sent from `warm_up` until the last node had adopted or finalised the chain's last block; empty
    # if unknown.
    traffic: list[int] = field(default_factory=list)
    repeated: int = 0  # how many of those messages were an engine's, and equal to one that their sender had sent before
    terms: list[TermPeriod] = field(default_factory=list)  # from term 0; empty if the validators never changed
    # The committees, also during the warm-up: `holders` (by node) if stake draws them, `days` if mining elects them.
    holders: list[HolderRecord] = field(default_factory=list)
    days: list[DayRecord] = field(default_factory=list)
    rates_until: int = NEVER  # if set, throughput and `traffic` are measured up to this time, not to the last block
    conditions: Conditions = field(default_factory=Conditions)

    @property
    def has_all_blocks(self) -> bool:
        """Whether the record includes the proposals that did not reach the chain.

        Engine-only runs of voting protocols (`by_node` is False) keep none of these. A testbed sees only the nodes'
        heads, which is enough only under proof of work, where each block is first its miner's head.
        """
        return self.by_node and (self.fidelity != "processes" or declaration_of(self.protocol).final_by_work)

    @property
    def hash_power(self) -> list[int]:
        """Each node's relative hash power; zeros without mining."""
        return self.power if declaration_of(self.protocol).seals else [0] * self.nodes

    def to_json(self) -> dict[str, Any]:
        """Return the record as a JSON object."""
        return asdict(self)

    @classmethod
    def from_json(cls, data: dict[str, Any]) -> RunRecord:
        """Parse the output of `to_json`. Raises Misuse for another version or shape."""
        if data.get("version") != RECORD_VERSION:
            raise Misuse(
                f"the run was saved with record version {data.get('version')!r}, but this release reads only version "
                f"{RECORD_VERSION}; run the simulation again"
            )
        try:
            rows: dict[str, Any] = {
                "blocks": [BlockRecord(**row) for row in data["blocks"]],
                "heads": [HeadChange(*row) for row in data["heads"]],
                "finals": [Finality(*row) for row in data["finals"]],
                "faults": [FaultPeriod(*row) for row in data["faults"]],
                "orders": [TransactionTimes(*row) for row in data["orders"]],
                "terms": [TermPeriod(*row) for row in data.get("terms", ())],
                "holders": [HolderRecord(**row) for row in data.get("holders", ())],
                "days": [DayRecord(*row) for row in data.get("days", ())],
                "conditions": Conditions(**data.get("conditions", {})),
            }
            return cls(**(data | rows))
        except (KeyError, TypeError) as error:
            raise Misuse(f"invalid run record: {error}") from error

    # Derived figures

    def stale(self) -> list[int]:
        """Return the blocks that are not on the canonical branch, also undecided ones: see `measures.stale_blocks`."""
        return [number for number, block in enumerate(self.blocks) if not block.canonical]

    def delays(self, block: int) -> list[int]:
        """Return the sorted ns from the block's creation to each honest node that had it, including its maker."""
        born = self.blocks[block].born
        times = self.reached[block]
        counted = range(len(times)) if not self.by_node else [n for n in range(len(times)) if self.honest[n]]
        return sorted(times[node] - born for node in counted if times[node] != NEVER)

    def delays_by_region(self, block: int) -> dict[str, list[int]]:
        """Return `delays` by region name; empty unless `by_node`."""
        if not self.by_node:
            return {}
        born = self.blocks[block].born
        by_region: dict[str, list[int]] = {region: [] for region in sorted(set(self.regions))}
        for node, time in enumerate(self.reached[block]):
            if time != NEVER and self.honest[node]:
                by_region[self.regions[node]].append(time - born)
        return {region: sorted(delays) for region, delays in by_region.items()}

    def finalisations(self) -> Iterator[tuple[int, int, BlockRecord]]:
        """Yield (time, node, block) for each block that becomes final at a node, also through a descendant."""
        final_heights = [0] * self.nodes
        for time, node, index in self.finals:
            previous = final_heights[node]
            final_heights[node] = max(previous, self.blocks[index].height)
            while index > 0 and self.blocks[index].height > previous:
                yield time, node, self.blocks[index]
                index = self.blocks[index].parent

    def heights(self, points: int = 200) -> list[tuple[int, int, int, int]]:
        """Sample (time, lowest honest head, highest honest head, highest final) at equal intervals.

        Without head changes in the record (engine fidelity), a node's head is the highest block that it has had.
        Liars then count too, and the final height is given as 0.
        """
        sample_times = [self.end * i // max(1, points) for i in range(points + 1)]
        if not self.heads:
            return [(sample_time, *self._heights_at(sample_time), 0) for sample_time in sample_times]
        head_heights, final_height, curve = [0] * self.nodes, 0, []
        heads, finals = iter([*self.heads, None]), iter([*self.finals, None])
        change, finality = next(heads), next(finals)
        for sample_time in sample_times:
            while change is not None and change.time <= sample_time:
                head_heights[change.node] = self.blocks[change.block].height
                change = next(heads)
            while finality is not None and finality.time <= sample_time:
                if self.honest[finality.node]:
                    final_height = max(final_height, self.blocks[finality.block].height)
                finality = next(finals)
            honest_heads = [height for node, height in enumerate(head_heights) if self.honest[node]] or [0]
            curve.append((sample_time, min(honest_heads), max(honest_heads), final_height))
        return curve

    def _heights_at(self, sample_time: int) -> tuple[int, int]:
        """Return the lowest and the highest head at that time, from `reached`."""
        head_heights = [0] * self.nodes
        for block, times in zip(self.blocks, self.reached, strict=True):
            if block.born <= sample_time:
                for node, time in enumerate(times):
                    if time <= sample_time and time != NEVER and block.height > head_heights[node]:
                        head_heights[node] = block.height
        return min(head_heights, default=0), max(head_heights, default=0)


class Recorder:
    """Observer that fills a `RunRecord` from a `World`, the simulation in which each `Host` runs one node.

    The world calls `observe` with each notice of a node, and its network calls `_on_sent` with each frame. The owner
    calls `finish` once, after the run.
    """

    def __init__(
        self,
        world: World,
        record: RunRecord,
        view_of: Callable[[Host], NodeView],
        miners: Sequence[bytes],
        warm_up: WarmUp = NO_WARM_UP,
    ) -> None:
        """Start recording. `view_of` reads a host's chain; `miners` has the reward address in each node's blocks."""
        self._warm_up = warm_up
        # Running totals of (messages, bytes, repeated messages): now, and when an honest node last adopted or finalised
        # a block.
        self._traffic = self._traffic_at_progress = (0, 0, 0)
        # The kinds of frames that carry an engine's messages, and when each (sender, content) of them was first sent.
        self._engine_kinds: set[str] = set()
        self._said_at: dict[tuple[int, int], int] = {}
        # Time -> the totals just before it. A warm-up in blocks ends at the birth of a block that is known only after
        # the run, so there is an entry for every birth, besides those for `warm_up.time` and `rates_until`.
        self._traffic_before: dict[int, tuple[int, int, int]] = {}
        # When each proposal was first sent, by the digest that its author signed.
        self._proposed_at: dict[bytes, int] = {}
        self.record = record
        self._world = world
        self._view_of = view_of
        self._node_by_beneficiary = {miner: node for node, miner in enumerate(miners)}
        # By block hash: the index in `record.blocks` and in `_headers`.
        self._indexes: dict[bytes, int] = {}
        self._headers: list[Header] = []
        # By block hash: when a message first carried the block, and its header.
        self._first_sent: dict[bytes, tuple[int, Header]] = {}
        # Each mined header with its time. Some are never sent, and under `hybrid` none belongs to this chain.
        self._mined: list[tuple[int, Header]] = []
        # Kinds of frames that carry no block, and need not be decoded again.
        self._blockless_kinds: set[str] = set()
        self._committees = CommitteeRecorder(declaration_of(record.protocol), [host.node_id for host in world.hosts])
        genesis = self._any_view().genesis
        self._add_block(genesis, adopted_at=0)
        record.reached[0] = [0] * record.nodes
        world.observers.append(self)
        world.network.on_sent = self._on_sent
        world.on_mined = self._on_mined
        # Only a new mined block can end that state, so asking at each of them misses no period of it.
        self.slow_mining: list[int] = []

    def _on_mined(self, header: Header) -> None:
        self._mined.append((self._world.kernel.now, header))
        if declaration_of(self.record.protocol).rotation is None:
            return
        nodes = [host.node for host in self._world.hosts if host.honest and host.alive]
        reports = (optional_members(node.engine).health_report for node in nodes if isinstance(node, Node))
        if 2 * sum(report is not None and report().mines_slowly for report in reports) > len(nodes):
            self.slow_mining.append(self._world.kernel.now)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Record head changes and finality."""
        now = world.kernel.now
        if host.honest and isinstance(notice, (NewHead, NewFinal)):
            self._traffic_at_progress = self._traffic
        if isinstance(notice, NewHead) and notice.added:
            for header in notice.added:
                index = self._index_of(header, now)
                row = self.record.reached[index]
                if row[host.index] == NEVER:
                    row[host.index] = now
            # `added` ends with the new head, so `index` is now the head's.
            self.record.heads.append(HeadChange(now, host.index, index, len(notice.removed)))
        elif isinstance(notice, NewFinal):
            index = self._index_of(notice.header, now)
            self.record.finals.append(Finality(now, host.index, index))
            if host.honest and self._committees.wants(notice.header):
                self._committees.read(self._view_of(host))  # records the committees of the newly final blocks

    def finish(
        self, orders: Iterable[TransactionTimes] = (), raws: Sequence[bytes] = (), excused: Collection[int] = ()
    ) -> RunRecord:
        """Add unadopted blocks, sizes and the canonical branch; return the record. `raws` are the orders' bytes.

        The nodes that a lasting fault has `excused` from liveness count as down.
        """
        record, world = self.record, self._world
        record.end = world.kernel.now
        record.orders = list(orders)
        order_index = {raw: index for index, raw in enumerate(raws)}
        self._add_unadopted()
        for index, header in enumerate(self._headers):
            block = self._find_block(header.hash)
            if block is not None:
                record.blocks[index].bytes = len(header.encoded) + len(block.encoded_body)
                record.blocks[index].transactions = len(block.transactions)
                record.blocks[index].orders = [order_index[raw] for raw in block.transactions if raw in order_index]
        record.down = [host.index for host in world.hosts if not host.alive or host.index in excused]
        self._mark_canonical_and_final()
        record.terms = self._terms()
        for host in world.hosts:
            if host.honest and host.alive:
                self._committees.read(self._view_of(host))
        record.holders, record.days = self._committees.holders, list(self._committees.days.values())
        # Blocks stay `timed` with a single node, which sends nothing, and with miners, which adopt their own at once.
        if record.nodes > 1 and not any(record.hash_power):
            for header, entry in zip(self._headers[1:], record.blocks[1:], strict=True):
                entry.timed = header.hash in self._first_sent or header.mix_hash in self._proposed_at
        record.warm_up = self._warm_up.end(record)
        # A time has no entry if nothing was sent from then on, so the final totals stand in for it.
        before = self._traffic_before.get(record.warm_up, self._traffic)
        if record.rates_until == NEVER:
            after = self._traffic_at_progress
        else:
            after = self._traffic_before.get(record.rates_until, self._traffic)
        *record.traffic, record.repeated = [max(0, late - early) for late, early in zip(after, before, strict=True)]
        return record

    def _terms(self) -> list[TermPeriod]:
        """Return the period of each validator set; an empty list if the set never changed (there are no `borders`)."""
        record, terms, periods = self.record, latest_terms(self._world), []
        nodes = {host.node_id: host.index for host in self._world.hosts}
        finals = [(time, record.blocks[index].height) for time, node, index in record.finals if record.honest[node]]
        for term in terms.all if terms is not None and terms.borders else ():
            above, committee = term.base.number, term.committee
            start = next((time for time, height in finals if height >= above), record.end) if term.number else 0
            validators = [nodes[node_id] for node_id in committee.ids]
            periods.append(TermPeriod(start, above, validators, list(committee.weights), committee.quorum))
        return periods

    def _mark_canonical_and_final(self) -> None:
        """Mark the branch of the lowest running honest head as canonical, and what honest nodes finalised as final."""
        blocks = self.record.blocks
        heads = {host.index: self._view_of(host).head for host in self._world.hosts if host.honest}
        highest = max(heads.values(), key=lambda header: header.number, default=self._headers[0])
        running = (head for node, head in heads.items() if node not in self.record.down)
        lowest = min(running, key=lambda header: header.number, default=highest)
        cursor = self._indexes.get(lowest.hash, 0)
        while cursor != UNKNOWN:
            blocks[cursor].canonical = True
            cursor = blocks[cursor].parent
        blocks[0].final = True
        for _, node, index in self.record.finals:
            while self.record.honest[node] and not blocks[index].final:
                blocks[index].final = True
                index = blocks[index].parent

    def _index_of(self, header: Header, born: int) -> int:
        """Return a block's index. A new one is added after its new ancestors; `born` is for those not yet sent."""
        index = self._indexes.get(header.hash)
        if index is not None:
            return index
        missing = [header]
        while missing[-1].parent_hash not in self._indexes:
            parent = self._find_header(missing[-1].parent_hash)
            if parent is None:
                break
            missing.append(parent)
        for each in reversed(missing):
            self._add_block(each, born)
        return self._indexes[header.hash]

    def _add_block(self, header: Header, adopted_at: int) -> None:
        """Append a block. It is born when it or its proposal was first sent, or else at `adopted_at`."""
        # `_note_proposal` explains how `mix_hash` identifies a proposal.
        proposed_at = self._proposed_at.get(header.mix_hash, adopted_at)
        born, _ = self._first_sent.get(header.hash, (proposed_at, header))
        self._traffic_before.setdefault(born, self._traffic)
        self._indexes[header.hash] = len(self._headers)
        self._headers.append(header)
        self.record.blocks.append(
            BlockRecord(
                hash="0x" + header.hash.hex(),
                parent=self._indexes.get(header.parent_hash, UNKNOWN),
                height=header.number,
                miner=self._node_by_beneficiary.get(header.beneficiary, UNKNOWN),
                born=born,
                bytes=len(header.encoded),
                transactions=0,
                work=header.difficulty,
            )
        )
        self.record.reached.append([NEVER] * self.record.nodes)

    def _add_unadopted(self) -> None:
        """Add blocks that were sent, stored or mined but never adopted. Skip DAG vertices, which have no parent."""
        unadopted = {
            block_hash: header
            for block_hash, (_, header) in self._first_sent.items()
            if block_hash not in self._indexes and header.parent_hash != ZERO_HASH
        }
        for host in self._world.hosts:
            if host.honest:
                for block_hash, raw in host.store.scan(Table.HEADERS):
                    if block_hash not in self._indexes and block_hash not in unadopted:
                        unadopted[block_hash] = Header.decode(raw)
        for header in sorted(unadopted.values(), key=lambda each: (each.number, each.hash)):
            # Add the block. If no message carried it, it is born at its timestamp; `epoch` is the clock at time 0.
            self._index_of(header, max(0, header.timestamp * SECOND - self._world.epoch))
        for mined_at, header in self._mined:
            if header.parent_hash in self._indexes:
                self._index_of(header, mined_at)

    def _any_view(self) -> NodeView:
        return self._view_of(next(host for host in self._world.hosts if host.honest))

    def _find_header(self, block_hash: bytes) -> Header | None:
        for host in self._world.hosts:
            header = self._view_of(host).header(block_hash) if host.honest else None
            if header is not None:
                return header
        return None

    def _find_block(self, block_hash: bytes) -> Block | None:
        for host in self._world.hosts:
            block = self._view_of(host).block(block_hash) if host.honest else None
            if block is not None:
                return block
        return None

    def _on_sent(self, frame: Frame) -> None:
        """Count a frame's traffic, and note any block that it proposes."""
        record = self.record
        sender, _, payload, kind, sent, _, content, _ = frame
        counts = record.sent.get(kind)
        if counts is None:
            counts = record.sent[kind] = [0] * record.nodes
            record.sent_bytes[kind] = [0] * record.nodes
        counts[sender] += 1
        size = len(payload) + FRAME_OVERHEAD_BYTES
        record.sent_bytes[kind][sender] += size
        for window_edge in (self._warm_up.time, record.rates_until):
            if self._world.kernel.now >= window_edge:
                self._traffic_before.setdefault(window_edge, self._traffic)
        if kind not in self._blockless_kinds:
            self._note_proposal(frame)
        is_repeated = kind in self._engine_kinds and self._said_at.setdefault((sender, content), sent) != sent
        total_messages, total_bytes, total_repeated = self._traffic
        self._traffic = total_messages + 1, total_bytes + size, total_repeated + is_repeated

    def _note_proposal(self, frame: Frame) -> None:
        """Note when a block was proposed: with the first message that carries it.

        Where each node derives blocks from a graph of proposals, no message carries them. Such a block names the
        proposal that it follows from: its `mix_hash` is the digest under that message's first signature (claim).
        """
        opened = self._world.open_frame(self._world.hosts[frame.sender].node, frame.payload)
        if isinstance(opened, PeerFault):  # the frame is invalid, even to its own sender
            return
        message = opened.content.message if isinstance(opened.content, ConsensusMessage) else None
        if message is not None and is_closed(message):
            return  # the sender has begun a new term, and cannot decode its own message any more
        if message is not None:
            self._engine_kinds.add(frame.kind)
        if message is None or not carries_block(message):
            self._blockless_kinds.add(frame.kind)
        else:
            now = self._world.kernel.now
            self._first_sent.setdefault(message.header.hash, (now, message.header))
            self._traffic_before.setdefault(now, self._traffic)
            for claim in message.claims()[:1]:
                self._proposed_at.setdefault(claim.digest, now)
