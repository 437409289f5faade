"""Interfaces of a consensus engine and of the chain that it runs on.

An engine is a deterministic state machine: the same events give the same effects everywhere. It uses no clock (events
carry the time), socket, thread or float, takes randomness only from its seed or signatures, and iterates in a defined
order. It queries the block tree synchronously through `ChainView`, which also executes transactions (`build`, `check`).

The *host*, a node or a simulator, passes each event to `Engine.handle` and carries out the effects that it returns. For
example, a BFT leader gets the event `Pending` (transactions wait), calls `chain.build`, and returns effects that send
the block. Once a quorum has voted, it returns `Adopt` to make the block the head, and `Finalize` to make it final.

- A *certificate* proves that a block is final, usually by a quorum's signatures.
- An *outer* engine runs a *nested* one for each validator set, and marks its blocks through a `Frame` (`nesting`).
- The *tree* holds the checked blocks from the last final one upwards, on all branches.
- *Records* are the keys and values that an engine persists. Its *archive* is those that are read only on demand.
- A `Claim` is a signature to verify: author, digest and signature. A *seal* is a proof of work.
- A *seat* is a unit of voting weight, and a *term* the period of one validator set.

FORK-n, TERM-n and REP-n are rules of forks.md, terms.md and repetition.md in spec/.
"""

from collections.abc import Callable, Container, Mapping
from itertools import repeat
from typing import Any, NamedTuple, Protocol, runtime_checkable

from raclette.chain.block import Block
from raclette.chain.header import ZERO_ADDRESS, ZERO_NONCE, Header
from raclette.chain.ledger import StateReader
from raclette.chain.rewards import Reward
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.engine.message import Message
from raclette.engine.nesting import ALONE, Frame
from raclette.engine.promises import PromiseReader
from raclette.engine.vote_counting import VoteInfo
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.signing import Claim, Signer
from raclette.primitives.units import SECOND

# Finds a header by its block hash.
Lookup = Callable[[bytes], Header | None]


class Draft(NamedTuple):
    """The engine's choices for a new block; the chain fills in transactions, roots and gas."""

    # Four fields of the header. The timestamp is in seconds since 1970, and the beneficiary gets the block's reward.
    timestamp: int
    beneficiary: bytes = ZERO_ADDRESS
    difficulty: int = 1
    extra_data: bytes = b""
    # The protocol's limit on the block's transactions. With 0, only the chain's limits apply.
    transactions_max: int = 0
    # The chain chooses among only this many pending transactions, drawn at random with `sample_seed`. 0: among all.
    sample: int = 0
    sample_seed: int = 0
    # Header fields of 32 and 8 bytes, which carry an outer engine's mark. Mining overwrites the nonce.
    mix_hash: bytes = ZERO_HASH
    nonce: bytes = ZERO_NONCE
    # Raw transactions that the protocol has already ordered; the chain skips any that cannot be executed. With None,
    # the chain takes transactions from the mempool instead.
    transactions: tuple[bytes, ...] | None = None
    # `proposers[i]` is the number of the validator that proposed `transactions[i]`. If not all transactions fit, each
    # proposer gets an equal share of the block. Empty: all have the same proposer.
    proposers: tuple[int, ...] = ()


class ChainView(Protocol):
    """The chain as an engine sees it."""

    @property
    def chain_id(self) -> int:
        """The chain id from genesis; part of everything signed."""

    @property
    def genesis(self) -> Header:
        """The engine's first block, which is never voted on: block 0, or the one that an outer engine chose."""

    @property
    def head(self) -> Header:
        """The newest block of the branch that the engine has chosen with `Adopt`."""

    @property
    def finalized(self) -> Header:
        """The last final block (genesis at first)."""

    def header(self, block_hash: bytes) -> Header | None:
        """Return the header of a checked block in the tree or the final chain."""

    def block(self, block_hash: bytes) -> Block | None:
        """Return a checked block with its body."""

    def canonical(self, number: int) -> Header | None:
        """Return the header at `number` on the head's branch."""

    def certificate(self, block_hash: bytes) -> bytes:
        """Return the certificate stored with the block, or empty bytes."""

    def state(self, block_hash: bytes) -> StateReader:
        """Return the state after a block of the tree, for stakes and weights."""

    def members(self, block_hash: bytes) -> tuple[Member, ...]:
        """Return the registered nodes and their stakes after a block of the tree, sorted by node id."""

    def has_pending(self, parent: Header) -> bool:
        """Return whether a block on `parent` would contain a transaction, or the node wants an empty block now."""

    def waiting(self, without: Container[bytes], of: Callable[[bytes], bool]) -> tuple[bytes, ...]:
        """Return the mempool's first choices for a block, except the hashes in `without`. Nothing is executed.

        The transactions are raw bytes, at most one block's worth. `of` gets a sender's address and returns whether to
        include that sender's transactions.
        """

    def pending_from(self, account: bytes) -> bool:
        """Return whether `account` has a pending transaction that is executable on the head."""

    def sends(self, block_hash: bytes, account: bytes) -> bool:
        """Return whether `account` sent a transaction of this block of the tree."""

    def build(self, parent: Header, draft: Draft) -> Block:
        """Build a valid, unsealed block on `parent` from the mempool, and add it to the tree."""

    def check(self, block: Block) -> None:
        """Execute a block, verify number, roots, gas and transactions, and add it to the tree.

        Idempotent. Raises UnknownParent, InvalidBlock, Unjudged.
        """


def time_of_day(chain: ChainView, now: int) -> int:
    """Return the wall clock (ns) at event time `now`; it is less than `now` after the clock was set back.

    Block timestamps use the wall clock. Durations use event time, which never goes back.
    """
    # A node's chain has `ahead`: the nanoseconds by which event time leads the wall clock. `ChainView` does not require
    # that attribute; without it, the two times are equal.
    return now - getattr(chain, "ahead", 0)


def judged_at(header: Header, now: int, *, before: bool) -> int:
    """Return the time (ns) to check a header at: `now`, but no less than its timestamp if it was accepted `before`.

    This keeps a wrong local clock from rejecting a header that a quorum or this node has accepted.
    """
    return max(now, header.timestamp * SECOND) if before else now


class Engine(Protocol):
    """A consensus protocol as a deterministic state machine.

    It may also have the `OptionalMembers`, and `check_evidence` (`VerifiesEvidence`).
    """

    name: str
    # True if the node imports a peer's block only with a certificate (BFT). False if headers suffice (proof of work).
    needs_certificate: bool

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """React to `event`; an event that breaks the protocol changes nothing but may `Accuse`."""

    def encode(self, message: Message) -> bytes:
        """Encode a message for the wire, without a block's body."""

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Pure, thread-safe, bounded in time and memory. Raises DecodeError."""

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check that the header may follow `parent`. Raises InvalidHeader.

        `lookup` finds at least the last 2,048 ancestors by hash, also during sync before they are in the tree.
        """

    def check_certificate(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Check for a quorum of distinct entitled signers; return the signatures to verify.

        If they hold, `header` is final. Pure and thread-safe. Raises InvalidCertificate.
        """

    def weight(self, header: Header) -> int:
        """Return the block's own weight in fork choice: its work under proof of work, else 1."""

    def reward(self, number: int) -> int:
        """Return the reward of block `number`, in the ledger's smallest unit."""

    def validators(self) -> tuple[bytes, ...]:
        """Return the node ids that may vote now; empty if the protocol is permissionless."""

    def status(self) -> dict[str, Any]:
        """Return view, leader, votes, timers and so on as JSON data for display; see also `health_report`."""


class HealthReport(NamedTuple):
    """An engine's inputs to the node's health checks. No consensus rule depends on them."""

    # The number of seats whose votes a block needs, and each validator's seats by node id (None: one seat each).
    quorum: int = 0
    seats: Mapping[bytes, int] | None = None
    # Whether committees are drawn at random, so that a working validator may cast no vote for many blocks.
    draws: bool = False
    # The number of leader changes for lack of progress (such as view changes), and the block height at which the engine
    # last restarted that count. None means that it counts from the start of the term, or of the node.
    leaders_given_up: int = 0
    counted_from: int | None = None
    # Whether this node has abandoned a leader, and does not vote until the others do so too.
    stands_aside: bool = False
    # For `hybrid`, whose committees are elected on a second, mined chain: whether that chain grows too slowly to tell
    # which committee is in charge, and whether that chain contradicts a block that this node has finalised.
    mines_slowly: bool = False
    is_forked: bool = False
    # Since when the engine itself has expected a block, for example by its own idle timer, in ns of the wall clock. 0:
    # a block is due whatever the clock says. None: a block is due only if the node has asked for one.
    due_since: int | None = None
    # Nanoseconds that the health checks add to their own time limit before they call a due block late. None: no limit.
    patience: int | None = 0
    # This node's version of a block that is not final, and for which an honest validator has signed other results.
    disputed: Header | None = None


class OptionalMembers(NamedTuple):
    """Attributes and methods that an engine may omit, with the values that hosts then assume.

    An engine does not build this tuple. It defines members of these names, which `optional_members` collects.
    """

    # Returns the vote in a message, or None, so that the host can count votes (`vote_counting.CountsVotes`).
    ballot: Callable[[Message], VoteInfo | None] | None = None
    # Finds by hash a block that only the engine holds, not the chain. A node relays a proposal only if it finds
    # its block in the chain or here, since a peer may ask for the body.
    carried: Callable[[bytes], Block | None] | None = None
    # Checks the proof of work of a header whose parent is unknown. Raises InvalidHeader.
    check_orphan: Callable[[Header], None] | None = None
    # Whether the node should wait briefly to gather transactions into larger blocks (`node.consensus.block_batching`).
    gathers: bool = False
    # For fork choice by `weight`: a branch that forks more than this many blocks below the head is fetched only if its
    # headers outweigh ours. None: every announced block is fetched.
    light_fork_max: int | None = None
    # Whether one node can make a block alone when a client asks for it (`Node.request_block`).
    mines_on_request: bool = False
    # Reads and checks the engine's archive, for `raclette db check`. Raises StoreDamaged.
    check_archive: Callable[[], None] | None = None
    # Returns whether a block is the last of its term. Sync must import such a block before it can check later
    # certificates, since those are signed by the next validator set.
    ends_term: Callable[[Header], bool] | None = None
    # False if the engine never emits `Finalize`; a node that prunes then finalises deep blocks itself.
    finalises: bool = True
    # Returns the number of the lowest block that pruning must keep, if the last 2,048 final ones may not be enough.
    oldest_needed: Callable[[], int] | None = None
    # Returns what a block pays, if that is not simply `reward` to its beneficiary. The header's parent is in the chain;
    # its roots and nonce may still be missing.
    payments: Callable[[Header], Reward] | None = None
    # Extracts votes and locks from the engine's records and signed messages, so that the node can stop it from
    # contradicting itself. None: the node checks only the blocks that the engine adopts and finalises.
    promise_reader: PromiseReader | None = None
    # `certifies_rival(rival, certificate, ours)` decides whether a peer's block proves a fork (FORK-4). `ours` is a
    # local final block; `rival` is its sibling, or descends from one; the signatures of `certificate` are verified. It
    # returns whether those signers were in charge at the height of `ours`, since removed validators prove nothing. An
    # engine needs this method only if its `check_certificate` cannot tell who may sign.
    certifies_rival: Callable[[Header, bytes, Header], bool] | None = None
    # The stake or seats of each of `validators`, if they differ and the protocol has no terms (FORK-8).
    voting_power: Callable[[], Mapping[bytes, int]] | None = None
    # Whether sync also fetches a branch that is only as heavy as ours, so that the engine can end a tie while idle.
    breaks_ties: bool = False
    # Called about once a second; changes nothing. None: the health checks read the usual keys of `status`.
    health_report: Callable[[], HealthReport] | None = None
    # `shows_unknown_vote(message, own_id)` returns whether the message has a vote by this node that the engine's
    # records lack. Records were then lost, and the node might vote twice (TERM-58). The node calls it before `handle`,
    # for verified messages with a block. A block that sync has downloaded comes as `protocols.certified.Synced`.
    shows_unknown_vote: Callable[[Message, bytes], bool] | None = None
    # Returns the node ids of the next leaders. The node tells them of overdue transactions, or it would time out on a
    # leader that has merely not heard of one (REP-21). (): no leader can be given up for that. None: the node tells all
    # validators, and uses no ring (REP-11).
    awaited_leaders: Callable[[], tuple[bytes, ...]] | None = None


def optional_members(engine: Engine) -> OptionalMembers:
    """Return the engine's optional members as they are now: a restart or a wrapper may replace them."""
    defaults = OptionalMembers._field_defaults
    # For each field: getattr(engine, name, default).
    return OptionalMembers._make(map(getattr, repeat(engine), defaults, defaults.values()))


def shows_unknown_vote(engine: Engine, message: Message, node_id: bytes) -> bool:
    """Call the engine's `shows_unknown_vote`; False if it has none. Faster than `optional_members`, for each block."""
    shows = getattr(engine, "shows_unknown_vote", None)
    return shows is not None and bool(shows(message, node_id))


def awaited_leaders(engine: Engine) -> tuple[bytes, ...] | None:
    """Call the engine's `awaited_leaders`; None if it has none. Faster than `optional_members`, for gossip."""
    leaders = getattr(engine, "awaited_leaders", None)
    return None if leaders is None else tuple(leaders())


def carried_block(engine: Engine, block_hash: bytes) -> Block | None:
    """Call the engine's `carried`; None if it has none. Faster than `optional_members`, for each proposal."""
    carried = getattr(engine, "carried", None)
    return None if carried is None else carried(block_hash)


def payments_of(engine: Engine) -> Callable[[Header], Reward] | None:
    """Return `optional_members(engine).payments` without looking up the other members: each block needs it."""
    return getattr(engine, "payments", None)


@runtime_checkable
class VerifiesEvidence(Protocol):
    """An engine whose evidence of misbehaviour any node of the same chain can verify."""

    def check_evidence(self, evidence: bytes) -> tuple[Claim, ...]:
        """Return the signatures that, if valid, prove misbehaviour. Raises DecodeError if it is not evidence."""


class SealCheck(Protocol):
    """Proof-of-work verifier: real hashing on live nodes, a record of issued nonces in the simulator.

    The host passes it to the engine's factory, so no block or genesis file can select the simulator's verifier.
    """

    def holds(self, header: Header, target: int) -> bool:
        """Return whether the header's hash is at most `target`. Pure and thread-safe."""


# A block may become final through votes for a descendant. Its certificate then includes the headers up to that
# descendant. Peers refuse a certificate with more headers than this.
DESCENDANTS_MAX = 256


class EngineSetup(NamedTuple):
    """Arguments of an engine factory. `records` is what the engine persisted before.

    `parameters` is genesis' `config.protocol` without the name; the protocol validates it and raises ConfigError.
    """

    parameters: Mapping[str, Any]
    chain: ChainView
    signer: Signer
    beneficiary: bytes
    records: Mapping[bytes, bytes]
    # True if this node should propose, mine or vote; an observer only follows.
    active: bool = True
    # The hook through which an outer engine marks and judges this engine's blocks. The node also uses it, to say when a
    # block may be empty. `ALONE` is for an engine with nothing around it.
    frame: Frame = ALONE
    # Reads an archived record, whose key begins with `effects.ARCHIVE`. It sees the writes of all earlier events. If
    # this is None, the archived records are in `records` instead. `protocols.records.Archive` handles both cases.
    archive: Callable[[bytes], bytes | None] | None = None
    # The most headers that the engine puts into a certificate (see DESCENDANTS_MAX). A block that would need more is
    # finalised without a certificate of its own. Simulations lower the value to reach that case.
    descendants_max: int = DESCENDANTS_MAX
    # Whether the ledger runs users' code. Honest replicas may then compute different blocks from the same transactions.
    results_may_differ: bool = False


EngineFactory = Callable[[EngineSetup], Engine]
