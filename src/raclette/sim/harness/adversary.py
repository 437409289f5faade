"""Base classes and lookup of adversaries, which make the false messages of one Byzantine replica.

Random bytes fail at a node's *gate*, which decodes and verifies messages. Bugs behind it need messages that are
well-formed, validly signed and slightly wrong. So a Byzantine replica runs an unmodified engine, and its adversary
derives false messages from the real ones, with only that replica's key. The caller decides when to send them, and to
whom, so one class serves simulations of engines alone and of whole nodes.

- A *lie* replaces an outgoing message: `lies("both-blocks", vote)` returns the vote, and votes for competing blocks.
- A *retort* is an extra message in answer to a received one; a *forgery* is an extra message made on request.
- A *rival* is a valid block or message that conflicts with the replica's real one.
- A *memory* is a bounded dictionary of what the adversary has seen, such as the hashes of those competing blocks.

Messages are the protocol's dataclasses. They are typed `Any` where this file assumes conventional fields: `header` and
`block` (None without the body) in a proposal, and `height` and `block_hash` in a vote. Otherwise, override the method.

A protocol exports its class as `ADVERSARY` in `lab.adversary`. Otherwise it gets `KitAdversary` if it is built on
`protocols.kit`, or `Adversary` itself.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView, Draft
from raclette.engine.message import Message, author_of, block_of
from raclette.engine.message_mutation import signed_mutants
from raclette.primitives.errors import Misuse, PeerFault
from raclette.primitives.hashing import ZERO_HASH, sha256
from raclette.primitives.randomness import Random
from raclette.protocols import Protocol
from raclette.protocols.core import CommitteeCore
from raclette.sim.harness.mutation import mutate_field

if TYPE_CHECKING:
    from raclette.sim.harness.replica import Replica

# The capacity of each memory in a simulation of engines alone, and in one of whole nodes.
REMEMBERED_MAX, NODE_REMEMBERED_MAX = 32, 64
# For subclasses' lies: a view, round or height that no honest replica reaches.
FAR = 1 << 40


@dataclass
class BareReplica:
    """Stand-in for a `Replica`, for an engine that has none: one in a whole node, or nested in another engine."""

    engine: Any  # the protocol's `Engine`
    chain: Any  # that engine's `ChainView`
    node_id: bytes
    world: Any  # the simulated network, which has the signature scheme
    number: int = 0  # the node's index in the simulation, which may differ from its number in a committee
    clock: int = 0  # the replica's local time, in ns


class Position(NamedTuple):
    """The place of a message in the protocol, which is the same for all its copies."""

    kind: str
    view: int
    height: int


class Adversary[C]:
    """Adversary of a replica whose engine keeps its protocol state in a *core* of type `C`.

    As it stands, it offers two lies that suit any protocol: "withhold", and "relabel", which changes a value in the
    message and signs it again. `lies` and `false_header` implement more. To use those, a subclass lists them in `LIES`,
    sets `PROPOSALS`, implements `signed`, and calls `note_block` from `overhear`.

    Randomised and conformance tests call `lies` and `retorts`. On a whole node the caller is a *liar*, a named
    Byzantine behaviour from `sim.liars`. The liar "adversary" calls the same two methods. The following use the
    adversary only if `ACCEPTED` is not empty: "mutate" calls `mutate`, "equivocate" calls `rival`, "forge" calls
    `forge` and `with_other_proof`, and "spam" calls `junk`.
    """

    # Names for `lies`, each with the kinds of messages that it replaces. An empty sequence stands for all kinds that
    # belong to a round (`Adapter.phases`).
    LIES: ClassVar[Mapping[str, Sequence[str]]] = {"relabel": (), "withhold": ()}
    # Names for `retorts`.
    RETORTS: ClassVar[Sequence[str]] = ()
    # Lies and retorts that fake a proof of work. They work only in a simulation of engines without nodes.
    SEALING: ClassVar[Sequence[str]] = ()
    # Names for `forge`: messages that fail the checks of format and signatures, and those that reach the engine.
    REFUSED: ClassVar[Sequence[str]] = ()
    ACCEPTED: ClassVar[Sequence[str]] = ()
    # Types of messages that propose a block, and of those that travel by gossip and may be altered.
    PROPOSALS: ClassVar[tuple[type, ...]] = ()
    GOSSIPED: ClassVar[tuple[type, ...]] = ()
    # Hash of the false vote where no second block is known.
    UNKNOWN_HASH: ClassVar[bytes] = ZERO_HASH
    # The next two are for `sim.liars.withhold_votes`. Kinds of votes, in the order in which the protocol casts them.
    votes: Sequence[str] = ()
    # Kinds of messages that carry mined blocks, beside the proposals.
    mined: Sequence[str] = ()

    def __init__(self, replica: Replica | BareReplica, random: Random, capacity: int = REMEMBERED_MAX) -> None:
        """Control `replica`; each memory keeps `capacity` entries."""
        self.replica = replica
        self.random = random
        self.capacity = capacity
        self._heights: dict[bytes, int] = {}  # block hash -> height
        self.prepare()

    def prepare(self) -> None:
        """Create the subclass's own memories."""

    @property
    def core(self) -> C:
        """Core of the running engine, which a restart replaces."""
        core: C = self.replica.engine.core
        return core

    @property
    def has_vote(self) -> bool:
        """Whether the replica can sign the protocol's messages."""
        return True

    # --- memory -------------------------------------------------------------------------------------------------------

    def overhear(self, message: Message) -> None:
        """Override this to record a received message for later lies. A proposal may lack its block."""

    def intercept(self, message: Message) -> bool:
        """Return whether a liar may replace this outgoing message of a whole node. An override may also record it."""
        return True

    def remember[K, V](self, memory: dict[K, V], key: K, value: V) -> None:
        """Store an entry, evicting the oldest beyond `capacity`."""
        keep(memory, key, value, self.capacity)

    def note_hash(self, height: int, block_hash: bytes) -> None:
        """Record a block's hash under the height of its `Position`."""
        self.remember(self._heights, block_hash, height)

    def note_block(self, message: Message) -> None:
        """Record the hash of the block that a proposal or vote names."""
        self.note_hash(self.position_of(message).height, block_of(message))

    def hashes(self, height: int | None = None) -> list[bytes]:
        """Return the recorded hashes of one height, or of all; the oldest first."""
        return [block_hash for block_hash, its_height in self._heights.items() if height in (None, its_height)]

    def other_hashes(self, vote: Message) -> list[bytes]:
        """Return the recorded hashes at the vote's height, without the vote's own."""
        return [known for known in self.hashes(self.position_of(vote).height) if known != block_of(vote)]

    def position_of(self, message: Any) -> Position:
        """Return the message's kind, view or round, and height; 0 for what it lacks."""
        height = message.header.number if self.is_proposal(message) else getattr(message, "height", 0)
        return Position(message.kind, getattr(message, "view", getattr(message, "round", 0)), height)

    def is_proposal(self, message: Message) -> bool:
        """Return whether the message has one of the types `PROPOSALS`."""
        return isinstance(message, self.PROPOSALS)

    def is_own(self, message: Message) -> bool:
        """Return whether this replica is the message's author, and does not merely relay it."""
        return author_of(message) == self.replica.node_id

    # --- signing ------------------------------------------------------------------------------------------------------

    def signed(self, message: Message) -> Message:
        """Override this to sign or mine the message again as this replica; return an unsigned kind as it is."""
        return message

    def changed(self, message: Any, **fields: Any) -> Message:
        """Return the message with other values in `fields`, signed."""
        return self.signed(replace(message, **fields))

    def with_block(self, proposal: Any, block: Block) -> Message:
        """Return the proposal with another block, signed, and record that block's hash."""
        lie = self.changed(proposal, header=block.header, block=block)
        self.note_block(lie)
        return lie

    def with_header(self, proposal: Any, header: Header) -> Message:
        """Return the proposal with another header over the same transactions, signed."""
        return self.with_block(proposal, Block(header, proposal.block.transactions))

    # --- replacements of own messages ---------------------------------------------------------------------------------

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        """Return the replacements for `message` under the lie `name`; the message itself if the lie does not apply."""
        replica, random = self.replica, self.random
        match name:
            case "withhold" | "withheld":  # protocols' `LIES` use both names
                return []
            case "repeat":
                return [message] * 3
            case "relabel":
                # Where the message names one of the first three blocks, a variant may name another of them instead.
                hashes = [header.hash for height in range(3) if (header := replica.chain.canonical(height)) is not None]
                signatures = replica.world.signatures
                variants = signed_mutants(replica.engine, signatures, replica.node_id, message, hashes, replica.chain)
                return [random.choice(variants) if variants else message]
            case _ if self.is_proposal(message):  # the cases after this one apply to votes
                if message.block is None:
                    return [message]
                lie = self.with_header(message, self.false_header(name, message.header))
                return [message, lie] if name == "both-blocks" else [lie]
            case "other-block":
                others = self.other_hashes(message) or [self.UNKNOWN_HASH]
                return [self.changed(message, block_hash=random.choice(others))]
            case "both-blocks":
                return [message, *(self.changed(message, block_hash=other) for other in self.other_hashes(message))]
            case "other-height":
                return [self.changed(message, height=max(1, message.height + random.choice((-1, 1))))]
        return [message]

    def false_header(self, name: str, header: Header) -> Header:
        """Return a proposal's header under the lie `name`; "other-block" and "both-blocks" keep the block valid."""
        match name:
            case "other-block" | "both-blocks":
                return replace(header, timestamp=header.timestamp + 1)
            case "false-root":
                return replace(header, state_root=ZERO_HASH)
            case "wrong-time":
                return replace(header, timestamp=header.timestamp + self.random.choice((-1_000, 1_000)))
        return header

    def mutate(self, message: Any) -> Message | None:
        """Return an own or unsigned message with one field changed by a small step; None if no field can change."""
        if author_of(message) is not None and not self.is_own(message):
            return None
        has_block = self.is_proposal(message) and message.block is not None
        # A proposal gets its header changed in two of three cases, or if none of its own fields can change.
        prefers_header = has_block and self.random.chance(2, 3)
        if not prefers_header:
            mutant = mutate_field(message, self.steps(message), self.random)
            if mutant != message:
                return self.signed(mutant)
        if has_block:
            return self.with_header(message, mutate_field(message.header, self.header_steps(), self.random))
        return None

    def steps(self, message: Message) -> Mapping[str, Sequence[Any]]:
        """Return the fields that `mutate` may change, each with its alternative values; absent fields are ignored."""
        # An integer field has `(distance,)` instead, by which it moves up or down; `()` means 1.
        return {"view": (), "round": (), "height": (), "block_hash": self.hashes()}

    def header_steps(self) -> Mapping[str, Sequence[Any]]:
        """Return the fields of a proposed header that `mutate` may change, in the format of `steps`."""
        hashes = self.hashes()
        return {"timestamp": (), "number": (), "gas_used": (), "parent_hash": hashes, "state_root": hashes}

    def rival(self, message: Any, rivals: dict[bytes, Any]) -> Message | None:
        """Return a valid message that conflicts with an own one, or None.

        `rivals` maps a block's hash to its rival's header. Byzantine replicas share it, to vote for the same rivals.
        """
        if not self.is_own(message):
            return None
        if self.is_proposal(message):
            block = self.rival_block(message.header, rivals)
            return None if block is None else self.with_block(message, block)
        # A vote switches to the rivals of its blocks. A message that names no block gets other certificates.
        hashes = {name: rival_hash(rivals, getattr(message, name)) for name in self.hash_fields(message)}
        return self.changed(message, **hashes) if hashes else self.with_other_proof(message)

    def rival_block(self, header: Header, rivals: dict[bytes, Any]) -> Block | None:
        """Return the block of a second proposal, or None."""
        return rival_block(self.replica.chain, header, rivals)  # the module's function

    def hash_fields(self, message: Message) -> Sequence[str]:
        """Return the fields in which a vote names blocks."""
        return ("block_hash",) if hasattr(message, "block_hash") else ()

    def with_other_proof(self, message: Message) -> Message | None:
        """Return a valid variant of an own message with older or fewer certificates; None if it has none."""
        return None

    # --- additional messages ------------------------------------------------------------------------------------------

    def retorts(self, name: str, message: Message) -> Sequence[Message]:
        """Return the unsolicited messages that the retort `name` sends on receiving `message`."""
        return []

    def forgeries(self, *, refused: bool) -> Sequence[str]:
        """Return the names that `forge` takes now, of messages that a gate refuses or of those that it accepts."""
        if not self.has_vote:
            return ()
        return self.REFUSED if refused else self.ACCEPTED

    def forge(self, name: str) -> Message | None:
        """Make the forgery `name`; None if the material for it has not been received yet."""
        return None

    def junk(self) -> Message | None:
        """Return a valid but useless message for a near or distant position; None if the protocol has none."""
        return None


class CommitteeAdversary[N: CommitteeCore](Adversary[N]):
    """Adversary whose `core.committee` numbers the voting replicas from 0.

    Its memory of blocks replaces the base class's, and holds `capacity` heights of `capacity` hashes each. A subclass
    that overrides `prepare` must call this one.
    """

    def prepare(self) -> None:
        # Height -> the block hashes seen there, as an ordered set.
        self._by_height: dict[int, dict[bytes, None]] = {}

    @property
    def has_vote(self) -> bool:
        return self.replica.node_id in self.core.committee.numbers

    @property
    def me(self) -> int:
        """The replica's number. Raises KeyError unless it `has_vote`."""
        return self.core.committee.numbers[self.replica.node_id]

    def note_hash(self, height: int, block_hash: bytes) -> None:
        hashes = self._by_height.get(height, {})
        self.remember(hashes, block_hash, None)
        self.remember(self._by_height, height, hashes)

    def hashes(self, height: int | None = None) -> list[bytes]:
        heights = self._by_height if height is None else (height,)
        return [block_hash for its_height in heights for block_hash in self._by_height.get(its_height, ())]

    def draw_other_member(self) -> int:
        """Draw the number of another replica."""
        size = self.core.committee.size
        return (self.me + 1 + self.random.below(max(1, size - 1))) % size  # itself in a committee of one

    def smallest_quorum(self) -> list[int]:
        """Return the numbers of the fewest replicas that are a quorum. `Committee.quorum` is a weight instead."""
        committee = self.core.committee
        return committee.fewest(range(committee.size))

    def false_votes(self, name: str, signature: bytes) -> tuple[tuple[int, bytes], ...]:
        """Return the (signer's number, signature) pairs of the forged certificate `name`; all have this `signature`.

        A repeated signer cannot be forged, since signers are a bit field on the wire.
        """
        committee = self.core.committee
        signers = self.smallest_quorum()  # any other name keeps this quorum, whose signatures are false
        if name == "own-signature-alone":
            signers = [self.me]
        elif name == "too-few-signers":
            signers.pop()
        elif name == "foreign-signer":
            signers[-1] = committee.size + self.random.below(3)  # a number outside the committee
        return tuple((number, signature) for number in signers)


def find_adversary(protocol: Protocol, default: type[Adversary[Any]] | None = None) -> type[Adversary[Any]]:
    """Return the protocol's own adversary class; without one, `default` or a generic one."""
    # Imported here because it is a subclass of `Adversary`.
    from raclette.protocols.kit.lab.adversary import KitAdversary

    generic = KitAdversary if protocol.is_of_kit else Adversary
    return getattr(protocol.lab("adversary"), "ADVERSARY", default or generic)


def keep[K, V](memory: dict[K, V], key: K, value: V, most: int = NODE_REMEMBERED_MAX) -> None:
    """Store a value, evicting the oldest beyond `most`."""
    memory[key] = value
    while len(memory) > most:
        del memory[next(iter(memory))]


def below(chain: ChainView, header: Header, steps: int) -> Header:
    """Return the ancestor `steps` blocks below, or the lowest known one."""
    for _ in range(steps):
        parent = chain.header(header.parent_hash) if header.number else None
        header = parent or header
    return header


def rival_block(
    chain: ChainView, header: Header, rivals: dict[bytes, Any], *, branch: bool = True, empty: bool = True
) -> Block | None:
    """Build a valid rival of `header` with another beneficiary, and store its header in `rivals`.

    With `branch` it extends the parent's rival if there is one, so that successive rivals form a second chain. Returns
    None if no rival can be built, or if it has no transactions and `empty` is False.
    """
    rival = rivals.get(header.hash)
    if rival is not None:
        return chain.block(rival.hash)
    parents_rival = rivals.get(header.parent_hash) if branch else None
    parent = parents_rival or chain.header(header.parent_hash)
    if parent is None or chain.header(parent.hash) is None:
        return None
    draft = Draft(
        max(header.timestamp, parent.timestamp),
        beneficiary=sha256(header.hash)[:20],
        extra_data=header.extra_data,
        mix_hash=header.mix_hash,
        nonce=header.nonce,
    )
    try:
        block = chain.build(parent, draft)
        chain.check(block)  # also stores the block in the chain's tree
    except Misuse, PeerFault:
        return None  # a branch that is no longer kept
    if block.hash == header.hash or not (block.transactions or empty):
        return None
    keep(rivals, header.hash, block.header)
    return block


def rival_hash(rivals: Mapping[bytes, Header], block_hash: bytes) -> bytes:
    """Return the hash of the block's rival, or else that of a nonexistent block."""
    rival = rivals.get(block_hash)
    return rival.hash if rival is not None else sha256(b"rival of " + block_hash)
