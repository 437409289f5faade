"""The node's implementation of `view.NodeView`: queries of chain, mempool, peers and engine.

RPC, the explorer and the health checks read the node through it, and so need not know its parts. Its terms:

- The *engine* runs the consensus protocol.
- A *certificate* holds the validators' signatures that prove a block. Proof of work has none.
- A *term* is the period of one validator set, and its *border* is its last block. Term 0 begins at genesis.
  `node.terms` handles the changes between terms, and is None if the protocol has none.
- A *pooled* transaction is one that waits in the mempool.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Ledger, StateReader, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.next_block_fees import expected_context
from raclette.chain.rewards import Reward, total_of
from raclette.chain.state_snapshots import FrozenState, PastState
from raclette.engine.contract import optional_members, time_of_day
from raclette.ledgers import cautions_of
from raclette.node.block_reads import BlockReads
from raclette.node.consensus.time_bounds import skippable_phase
from raclette.node.health.condition_rules import BEHIND_BLOCKS
from raclette.node.health.conditions import Facts
from raclette.node.health.health_facts import credible_height, evidence_of, facts_of
from raclette.node.pool.removed_transactions import Removal
from raclette.node.view import HeightEvidence, PeerInfo, SyncProgress
from raclette.primitives.errors import InvalidCertificate, NotYet
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import Proposal, Terms
from raclette.protocols.terms.history import read_border
from raclette.protocols.terms.record import BORDER
from raclette.store.contract import Table

if TYPE_CHECKING:
    from raclette.node.node import Node

# Where nothing is ever final, a block this deep counts as safe: Nakamoto's six confirmations.
SAFE_DEPTH = 6
# `issued` caches a running total of rewards every so many blocks. Adding up that many takes a tenth of a millisecond.
REWARDS_PER_SUM = 1_000
# Most evidence records shown at once.
EVIDENCE_SHOWN_MAX = 100


class NodeReads(BlockReads):
    """Read-only view of a node. Queries change nothing but caches.

    `BlockReads` supplies `_chain` and the block queries, such as `head`, `header(hash)`, and `canonical(number)`, which
    reads the head's branch and raises Pruned for a deleted block.
    """

    def __init__(self, node: Node) -> None:
        super().__init__(node.chain, node.decode)
        self._node = node
        self.node_id = node.node_id
        self.chain_id = node.chain.chain_id
        self.ledger: Ledger = node.ledger
        # Returns the time in ns, by default that of the node's last event. On an idle node that is seconds old, so a
        # real process replaces this by its own clock.
        self.clock: Callable[[], int] = lambda: node.out.now
        # `issued` uses one of two caches. With REWARDS_PER_SUM = 1000 and S(n) for the rewards of blocks 1 to n:
        # where rewards depend only on height, [0, S(1000), S(2000), ...];
        self._sums_by_height = [0]
        # where they depend on the branch, [(header 1000, S(1000)), (header 2000, S(2000)), ...].
        self._sums_on_branch: list[tuple[Header, int]] = []

    @property
    def finalized(self) -> Header:
        """The last final block."""
        return self._chain.finalized

    @property
    def safe(self) -> Header:
        """The highest block that is unlikely to be reverted.

        That is the last final block. In a protocol without certificates, it is the block SAFE_DEPTH below the head if
        that is higher.
        """
        if self._node.engine.needs_certificate:
            return self.finalized
        return self._chain.canonical(max(self.finalized.number, self.head.number - SAFE_DEPTH)) or self.finalized

    def certificate(self, block_hash: bytes) -> bytes:
        """Return the block's finality certificate, or empty bytes."""
        return self._chain.certificate(block_hash)

    def signers(self, block_hash: bytes) -> tuple[bytes, ...]:
        """Return the sorted node ids that signed the block's certificate; empty if they are unknown."""
        header, certificate = self.header(block_hash), self.certificate(block_hash)
        if header is None or not certificate:
            return ()
        try:
            # This lists the signatures (*claims*) without verifying them, which was done on arrival.
            claims = self._node.engine.check_certificate(header, certificate)
        except InvalidCertificate, NotYet:  # the engine no longer knows the committee that signed it
            return ()
        if self._node.terms is not None and header.nonce == BORDER:
            # A border is marked by this value in its header's nonce. Its claims end with the validators' approvals of
            # the next set. Cut those off, since they are not votes for the block.
            claims = claims[: -len(read_border(header, certificate).approvals.signed)]
        return tuple(sorted({claim.author for claim in claims}))

    def terms(self) -> Terms | None:
        """Return the validator sets from genesis to the last final block; None if the protocol has no terms."""
        handler = self._node.terms
        return None if handler is None else handler.engine.terms

    def proposals(self) -> Sequence[Proposal]:
        """Return the proposed changes of validators or parameters that are open for approval."""
        handler = self._node.terms
        return () if handler is None else handler.engine.proposals(self._node.out.now)

    def pooled(self, transaction_hash: bytes) -> Transaction | None:
        """Return a transaction from the mempool."""
        return self._node.mempool.get(transaction_hash)

    def removals(self) -> Mapping[bytes, Removal]:
        """Return the transactions that reorganisations have removed, by hash, in order of removal."""
        return self._node.removed.by_hash

    def state(self, block_hash: bytes) -> StateReader | None:
        """Return the state after a block, or None if it is no longer kept."""
        return self._chain.state_or_none(block_hash)

    def past(self, block_hash: bytes) -> PastState | None:
        """Return a handle with which another thread can reconstruct an old state; None if that state is at hand."""
        return self._chain.past(block_hash)

    def frozen(self, block_hash: bytes) -> FrozenState | None:
        """Return a snapshot of an available state, for use in another thread."""
        return self._chain.frozen(block_hash)

    def decode(self, raw: bytes) -> Transaction:
        """Decode a block's transaction, reading the node's cache of decoded ones but not filling it. Thread-safe."""
        return self._node.decode.known(raw) or self.ledger.decode(raw)

    def issued(self, number: int) -> int:
        """Return the rewards paid for blocks 1 to `number`, in the ledger's smallest unit."""
        # An engine with `payments` computes rewards from the branch. For the others, they depend only on the height.
        if optional_members(self._node.engine).payments is not None:
            return self._paid_up_to(number)
        sums, reward = self._sums_by_height, self._node.engine.reward
        # Extend the cached totals as far as `number` allows, then add the blocks after the nearest one.
        # Each pass adds the REWARDS_PER_SUM blocks after `start`, the last block that `sums` covers.
        for start in range((len(sums) - 1) * REWARDS_PER_SUM, number - REWARDS_PER_SUM + 1, REWARDS_PER_SUM):
            sums.append(sums[-1] + sum(map(reward, range(start + 1, start + 1 + REWARDS_PER_SUM))))
        nearest = number // REWARDS_PER_SUM
        return sums[nearest] + sum(map(reward, range(nearest * REWARDS_PER_SUM + 1, number + 1)))

    def reward(self, header: Header) -> Reward:
        """Return what a block pays: an amount for its beneficiary, or shares for several accounts. Genesis pays 0."""
        return self._chain.reward_of(header) if header.number else 0

    def _paid_up_to(self, number: int) -> int:
        """Return `issued(number)` where rewards depend on the branch, and bring `_sums_on_branch` up to date."""
        sums, chain = self._sums_on_branch, self._chain
        # Each of `sums` is (header, total up to it). Drop those that a reorganisation has taken off the branch.
        while sums and not chain.is_canonical(sums[-1][0]):
            sums.pop()
        # Start from the last cached total at or below `number`. It covers `sum_count * REWARDS_PER_SUM` blocks.
        sum_count = min(number // REWARDS_PER_SUM, len(sums))
        total = sums[sum_count - 1][1] if sum_count else 0
        for header in filter(None, map(self.canonical, range(sum_count * REWARDS_PER_SUM + 1, number + 1))):
            total += total_of(chain.reward_of(header))
            if header.number == (len(sums) + 1) * REWARDS_PER_SUM:  # the next block that the cache lacks
                sums.append((header, total))
        return total

    def entries(self) -> Iterator[tuple[bytes, bytes]]:
        """Iterate over the (key, value) pairs of a snapshot of the head's state."""
        return self._chain.entries()

    def next_nonce(self, sender: bytes) -> int:
        """Return the first nonce after the sender's mined and pooled transactions."""
        return self._node.mempool.next_nonce(sender, self._chain.state(self.head.hash))

    @property
    def pool(self) -> Mempool:
        """The mempool."""
        return self._node.mempool

    @property
    def version(self) -> object:
        """An opaque value that changes whenever the head or the mempool does."""
        return self.head.hash, self._node.mempool.version

    def next_context(self) -> BlockContext:
        """Return what transactions would see of a block that this node made now, such as its number and time."""
        now_s = time_of_day(self._chain, self.clock()) // SECOND  # wall-clock time, which can go back
        return expected_context(self.ledger, self.head, now_s, self._node.config.beneficiary)

    def mempool(self) -> dict[str, Any]:
        """Return the mempool's counts and bytes."""
        return self._node.mempool.stats()

    def pooled_transactions(self, limit: int) -> Sequence[Transaction]:
        """Return pooled transactions, best first."""
        return self._node.mempool.best(limit)

    def peers(self) -> Sequence[PeerInfo]:
        """Return the linked peers, sorted by id."""
        links, penalties = self._node.links, self._node.penalties
        validators = set(self._node.engine.validators())
        infos = []
        for peer in links:
            status = links.status(peer)  # the peer's last announcement of its chain; None before the first
            height, lowest_unpruned = (status.height, status.first) if status else (0, 0)
            infos.append(PeerInfo(peer, height, penalties.score(peer), peer in validators, lowest_unpruned))
        return infos

    def consensus(self) -> dict[str, Any]:
        """Return the engine's status, with the protocol's name, validators and head."""
        engine, status = self._node.engine, self._node.engine.status()
        if self._node.config.mines_on_request and "mining" in status:
            # Such a node runs the engine's nonce search only from a client's request until the head moves (`mines`).
            status |= {"mining": status["mining"] and self._node.mines, "mines_on_request": True}
        return {
            "protocol": self._node.config.genesis.protocol,
            "validators": ["0x" + node_id.hex() for node_id in engine.validators()],
            "head": "0x" + self.head.hash.hex(),
            "height": self.head.number,
            "skippable": self._skippable(),
            **status,
        }

    def cautions(self) -> Sequence[str]:
        """Return the risks of the protocol and ledger parameters in force, one line each."""
        genesis = self._node.config.genesis
        protocol = find_protocol(genesis.protocol)
        # A protocol that `enrolls` weights its votes by the stake in the ledger.
        of_ledger = cautions_of(genesis.ledger, genesis.ledger_parameters, enrolls=protocol.enrolls)
        return [*protocol.cautions(self._protocol_parameters()), *of_ledger]

    def _protocol_parameters(self) -> Mapping[str, Any]:
        """Return the parameters of the current term, or of genesis if there is none that this release can follow."""
        terms = self.terms()
        if terms is not None and terms.current.number and not terms.current.problem:
            return terms.current.record.parameters
        return self._node.config.genesis.protocol_parameters

    def _skippable(self) -> dict[str, int | None]:
        """Return the longest phase that Byzantine leaders can skip, by unit."""
        node = self._node
        return skippable_phase(
            node.config.genesis.protocol, self._protocol_parameters(), node.engine, node.chain.ledger
        )._asdict()

    def syncing(self) -> SyncProgress | None:
        """Return the (starting, current, highest) block numbers of catching up; None unless known to be behind."""
        # `credible_height` is the greatest height that the node has evidence for, discounting peers that may lie.
        progress, current, highest = self._node.sync.progress(), self.head.number, credible_height(self._node)
        # Even without a download, the node is behind if peers are far ahead, or if it lacks `awaited`, the block that
        # its operator has named as trusted.
        if progress is None and self._node.awaited is not None:
            return SyncProgress(current, current, highest)
        if progress is None and highest - current >= BEHIND_BLOCKS:
            return SyncProgress(current, current, highest)
        return progress

    def height_evidence(self) -> HeightEvidence:
        """Return the chain's proven and claimed heights, from which the health checks decide whether the node lags."""
        return evidence_of(self._node, self.clock())

    def facts(self) -> Facts:
        """Return the node's inputs to the health checks."""
        return facts_of(self._node)

    def evidence(self) -> Sequence[dict[str, Any]]:
        """Return the stored evidence of misbehaviour, such as double votes: at most EVIDENCE_SHOWN_MAX records."""
        records = []
        # A key begins with the accused node's id (32 bytes). A value is the reason, a zero byte, and the proof.
        for key, value in self._node.store.scan(Table.EVIDENCE):
            reason, _, proof = value.partition(b"\0")
            records.append({"accused": "0x" + key[:32].hex(), "reason": reason.decode(), "proof": "0x" + proof.hex()})
            if len(records) == EVIDENCE_SHOWN_MAX:
                break
        return records
