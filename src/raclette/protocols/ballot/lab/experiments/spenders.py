"""Simulation for the experiment `ballot-quorum`: a `ballot` network with periodic partitions and double spenders.

In `ballot`, miners propose blocks and stakeholders elect one with a `quorum` of their weight. A low quorum lets both
sides of a partition go on, and one side's blocks are later reverted. `Spenders(config_of(...), ...).measure()` counts
how often that cheats a merchant.

Byzantine nodes (*liars*) vote twice. Each also signs pairs of payments with one nonce, of which a chain can hold only
one, and sends them to different sides. Such a double spend succeeds if an honest node had either payment with the
required confirmations, and the surviving chain has the other. A `raw` is an encoded, signed transaction.
"""

from dataclasses import dataclass, field
from fractions import Fraction

from raclette.chain.header import Header
from raclette.chain.presets import SAMPLE_BALANCE, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.ledgers import ledger_of
from raclette.node.host import NewHead, Notice
from raclette.primitives.errors import Refused
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Fault, Partition
from raclette.sim.host import Host
from raclette.sim.kernel import Kind
from raclette.sim.liars import LiarSpec
from raclette.sim.simulate import Simulation, view_of
from raclette.sim.world import World

# From `FIRST_PARTITION_NS` on, the network is split in two for the time `PARTITION_NS` in every `PERIOD_NS`.
PERIOD_NS, PARTITION_NS, FIRST_PARTITION_NS = 60 * SECOND, 30 * SECOND, 20 * SECOND
# How often each liar pays twice, and each honest node once.
DOUBLE_SPEND_EVERY_NS, PAY_EVERY_NS = 10 * SECOND, 15 * SECOND
# Seconds of virtual time for which there are partitions and payments, for each block that is asked for.
SECONDS_PER_BLOCK = 8
# Prefixes of the names of checkers whose violations count as `stalled`; all others count as `broken`.
LIVENESS_CHECKERS = ("liveness", "progress")
# Ids of two independent sequences of random numbers, for the partitions and the payments.
_STREAM_PARTS, _STREAM_PAYMENTS = 901, 902


@dataclass
class DoubleSpend:
    """Two transactions with one nonce. `seen[n]` holds each one that had n confirmations at some honest node."""

    raws: tuple[bytes, bytes]
    seen: dict[int, set[bytes]] = field(default_factory=dict)


@dataclass(frozen=True)
class RunResult:
    """Results of a run.

    `blocks` are on the surviving chain; `stale` ones were adopted and reverted. `succeeded[n]` counts double spends
    after n confirmations. `broken` lists safety violations, `stalled` liveness violations.

    `deepest` is the most blocks that one reorganisation removed. `attempted` counts the double spends with a
    transaction on the surviving chain. `convicted` is the most proofs of misbehaviour that one node holds. `minutes` is
    the run's virtual time.
    """

    blocks: int
    stale: int
    deepest: int
    attempted: int
    succeeded: dict[int, int]
    convicted: int
    broken: tuple[str, ...]
    stalled: tuple[str, ...]
    minutes: float


def config_of(
    quorum: Fraction, *, nodes: int, liars: int, apart: int, blocks: int, seed: int, faults: Fraction | None = None
) -> SimConfig:
    """Configure a run that cuts off `apart` random nodes in each period.

    If `faults`, the assumed Byzantine share of the weight, is given, the chain uses the older voting rules (version 1
    in spec/ballot.md). Otherwise it uses those of a new genesis file.
    """
    version_1 = {} if faults is None else {"faults": f"{faults.numerator}/{faults.denominator}", "voting_version": 1}
    random = Random(seed, _STREAM_PARTS)
    duration_ns = blocks * SECONDS_PER_BLOCK * SECOND
    cuts: list[Fault] = []
    for start in range(FIRST_PARTITION_NS, duration_ns, PERIOD_NS):
        small = tuple(sorted(random.sample(range(nodes), apart)))
        rest = tuple(node for node in range(nodes) if node not in small)
        cuts.append(Partition(at=start, groups=(small, rest), lasting=PARTITION_NS))
    # Stakes (`balances`) rise with the node's number, so liars from the middle are neither negligible nor decisive.
    first_liar = (nodes - liars) // 2
    return SimConfig(
        protocol="ballot",
        nodes=nodes,
        seed=seed,
        network="wan",
        parameters={"quorum": f"{quorum.numerator}/{quorum.denominator}", **version_1},
        accounts=nodes,
        balances=tuple(SAMPLE_BALANCE * (1 + index) for index in range(nodes)),
        workload=Workload(count=0),  # `Spenders` submits all transactions itself
        faults=tuple(cuts),
        liars={node: LiarSpec.of("equivocate") for node in range(first_liar, first_liar + liars)},
        duration=duration_ns,
        blocks=blocks,  # the run goes on after `duration` until it has this height, or reaches `limit`
        limit=4 * HOUR,
        beyond=True,  # declares that the liars may exceed what the protocol tolerates
    )


class Spenders(Simulation):
    """A simulation with double-spending clients. One run judges each number of `confirmations` separately.

    The base class provides `config`, `genesis`, `run` and `world`: the event queue, with a `Host` for each node.
    """

    def __init__(self, config: SimConfig, confirmations: tuple[int, ...]) -> None:
        self.confirmations = confirmations
        self.spends: list[DoubleSpend] = []
        self._signed_transactions: set[bytes] = set()
        self._spend_by_raw: dict[bytes, DoubleSpend] = {}
        self._adopted: dict[bytes, int] = {}  # hash -> height, of every block that an honest node adopted
        self._deepest = 0  # the most blocks that an honest node reverted at once
        super().__init__(config)
        self._decode_raw = ledger_of(self.genesis).decode
        self.world.observers.append(self)  # the world then calls `observe` with each notice of a node
        self._schedule_payments()

    def _sent(self, raw: bytes) -> bool:
        """Extend the base class's test for clients' transactions, so that checkers do not take ours for forgeries."""
        return raw in self._signed_transactions or super()._sent(raw)

    # --- payments -------------------------------------------------------------------------------------------------

    def _schedule_payments(self) -> None:
        """Schedule the whole run's payments. Node i pays from sample account i, starting at 1 + i / 4 seconds."""
        config, random = self.config, Random(self.config.seed, _STREAM_PAYMENTS)
        for node in range(config.nodes):
            is_liar = node in config.liars
            period = DOUBLE_SPEND_EVERY_NS if is_liar else PAY_EVERY_NS
            for nonce, time in enumerate(range(SECOND + node * SECOND // 4, config.duration, period)):
                others = [other for other in range(config.nodes) if other != node]
                merchant, friend = random.sample(others, 2)  # two payees; an honest node pays only the first
                raws = [self._payment(node, nonce, receiver) for receiver in (merchant, friend)]
                if is_liar:
                    self._schedule_double_spend(time, (merchant, friend), (raws[0], raws[1]), random)
                else:
                    self._submit_at(time, node, raws[0])

    def _payment(self, node: int, nonce: int, receiver: int) -> bytes:
        raw = sign_transfer(
            sample_key(node),
            chain_id=self.genesis.chain_id,
            nonce=nonce,
            to=sample_key(receiver).address,
            value=1 + nonce,
            fee=1,
        )
        self._signed_transactions.add(raw)
        return raw

    def _schedule_double_spend(
        self, time: int, entry_nodes: tuple[int, int], raws: tuple[bytes, bytes], random: Random
    ) -> None:
        """Schedule one payment at each of `entry_nodes`, or during a partition at a random node of each side."""
        partitions = [fault for fault in self.config.faults if isinstance(fault, Partition)]
        active = [fault for fault in partitions if fault.at <= time < fault.at + fault.lasting]
        if active:
            entry_nodes = (random.choice(active[0].groups[0]), random.choice(active[0].groups[1]))
        spend = DoubleSpend(raws)
        self.spends.append(spend)
        for node, raw in zip(entry_nodes, raws, strict=True):
            self._spend_by_raw[raw] = spend
            self._submit_at(time, node, raw)

    def _submit_at(self, time: int, node: int, raw: bytes) -> None:
        # This number stands for the event in the run's digest, the hash of all its events.
        fingerprint = int.from_bytes(raw[-8:], "big") >> 1
        self.world.plan(time, Kind.CLIENT, node, fingerprint, self._submit_payment, (node, raw))

    def _submit_payment(self, submission: tuple[int, bytes]) -> None:
        node, raw = submission
        try:
            self.world.submit(node, self._decode_raw(raw))
        except Refused:  # for example if the node has the rival payment already; there is no retry
            return

    # --- outcome of payments --------------------------------------------------------------------------------------

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Record the blocks that honest nodes adopt, and the payments that these confirm."""
        if not isinstance(notice, NewHead) or not host.honest:
            return
        view = view_of(host)
        self._deepest = max(self._deepest, len(notice.removed))
        for header in notice.added:
            self._adopted[header.hash] = header.number
        lowest = min((header.number for header in notice.added), default=0)
        for confirmations in self.confirmations:
            # Block h gets its n-th confirmation from block h + n - 1. Visit each h for which that block is new.
            for number in range(max(1, lowest - confirmations + 1), view.head.number - confirmations + 2):
                self._record_confirmed(view.canonical(number), confirmations, host)

    def _record_confirmed(self, header: Header | None, confirmations: int, host: Host) -> None:
        """Record that merchants accept the block's payments after that many confirmations."""
        block = view_of(host).block(header.hash) if header is not None else None
        for raw in block.transactions if block is not None else ():
            spend = self._spend_by_raw.get(raw)
            if spend is not None:
                spend.seen.setdefault(confirmations, set()).add(raw)

    def measure(self) -> RunResult:
        """Run the simulation and return its results. The first honest node's chain counts as the surviving one."""
        report = self.run()
        host = next(host for host in self.world.hosts if host.honest)
        view = view_of(host)
        surviving_hashes: set[bytes] = set()
        surviving_raws: set[bytes] = set()
        for number in range(1, view.head.number + 1):
            header = view.canonical(number)
            block = view.block(header.hash) if header is not None else None
            if block is not None:
                surviving_hashes.add(block.hash)
                surviving_raws.update(block.transactions)
        attempted = [spend for spend in self.spends if any(raw in surviving_raws for raw in spend.raws)]
        succeeded = {
            depth: sum(1 for spend in attempted if any(raw not in surviving_raws for raw in spend.seen.get(depth, ())))
            for depth in self.confirmations
        }
        violations = [f"{violation['checker']}: {violation['detail']}" for violation in report.violations]
        return RunResult(
            blocks=view.head.number,
            stale=sum(1 for block_hash in self._adopted if block_hash not in surviving_hashes),
            deepest=self._deepest,
            attempted=len(attempted),
            succeeded=succeeded,
            convicted=report.evidence,
            broken=tuple(text for text in violations if not text.startswith(LIVENESS_CHECKERS)),
            stalled=tuple(text for text in violations if text.startswith(LIVENESS_CHECKERS)),
            minutes=report.virtual_ms / 60_000,
        )
