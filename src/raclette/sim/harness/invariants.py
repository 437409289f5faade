"""Protocol-independent invariants around an engine. They apply to honest replicas only.

An *engine* is a replica's consensus state machine, which turns events into effects. Each protocol selects the checkers
that apply to it. The simulation (`replica.world`) calls their hooks, which raise `Violation(invariant, detail, node)`:

- `finalized` and `said`, when an honest replica finalises a block or sends a message.
- `after`, for each event of any replica. This hook must therefore skip Byzantine ones itself.

A replica's `place` is its index in the simulation, and its `number` that of its key in `world.ids`. They differ only
if two replicas share a key in order to equivocate. `world.liars` are the numbers of the Byzantine replicas.
A *claim* is an unverified (author, digest, signature). A *seat* is a unit of voting weight.
"""

from collections.abc import Callable, Iterable, Mapping, Set
from types import MappingProxyType
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member, read_roll
from raclette.engine.contract import ChainView
from raclette.engine.effects import Accuse, Adopt, Effect
from raclette.engine.events import Event
from raclette.engine.message import Message, block_of
from raclette.node.peers import peer_penalties
from raclette.node.peers.scores import Scores
from raclette.primitives.errors import DecodeError, InvalidCertificate
from raclette.primitives.signing import SIGNATURE_BYTES
from raclette.primitives.spelling import quoted
from raclette.sim.harness.quorum_rules import require_signers, signers_of
from raclette.sim.harness.world import Checker, Replica, Violation
from raclette.sim.log import short_hash
from raclette.store.memory import MemoryStore

# Function that returns an engine's collections as (name, size, bound).
Sizes = Callable[[Any], Iterable[tuple[str, int, int]]]


def adopted(effects: tuple[Effect, ...]) -> bytes:
    """Return the hash of the block that is the head after these effects; empty if they adopt none."""
    head = b""
    for effect in effects:
        if type(effect) is Adopt:
            head = effect.block_hash
    return head


def members_after(chain: ChainView, block_hash: bytes) -> tuple[Member, ...] | None:
    """Return the validators and their stakes after a block, bypassing a node's cache; None if the state is pruned."""
    if not isinstance(chain, Chain):  # only a whole node's chain has a ledger state to read
        return chain.members(block_hash)
    state = chain.state_or_none(block_hash)
    if state is None:
        return None
    # The roll is the registry of validators in the state.
    return tuple(Member(node, account, chain.ledger.stake(account, state)) for node, account in read_roll(state))


class Agreement(Checker):
    """Invariant: honest replicas finalise the same block at each height, and it extends the final one below."""

    def __init__(self) -> None:
        self.decided: dict[int, bytes] = {}  # height -> hash of the first block finalised there
        self._first_names: dict[int, str] = {}  # height -> the replica that finalised it

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        first_hash = self.decided.setdefault(block.number, block.hash)
        first_name = self._first_names.setdefault(block.number, replica.name)
        if first_hash != block.hash:
            here, there = short_hash(block.hash), short_hash(first_hash)
            detail = f"height {block.number}: {replica.name} finalised {here}, and {first_name} {there}"
            raise Violation("agreement", detail, replica.number)
        genesis = replica.chain.genesis
        parent_is_above_genesis = block.number > genesis.number + 1
        final_parent = self.decided.get(block.number - 1) if parent_is_above_genesis else genesis.hash
        if final_parent != block.parent_hash:
            detail = f"{replica.name} finalised block {block.number}, which does not stand on the final block below"
            raise Violation("agreement", detail, replica.number)


class FinalityKept(Checker):
    """Invariant: a finalised block stays on the replica's canonical chain, also across a crash."""

    def __init__(self) -> None:
        # Replica's place -> (height, hash) of its highest final block.
        self.last: dict[int, tuple[int, bytes]] = {}

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        height, _ = self.last.get(replica.place, (0, b""))
        if block.number > height:
            self.last[replica.place] = (block.number, block.hash)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not effects or not replica.honest:
            return
        height, block_hash = self.last.get(replica.place, (0, b""))
        if not height or replica.chain.head.number < height:
            return  # a crash may have lost final blocks that were not yet on disk
        header = replica.chain.canonical(height)
        if header is not None and header.hash != block_hash:
            detail = f"height {height} was final at {replica.name} and is another block now"
            raise Violation("finality-kept", detail, replica.number)


class Validity(Checker):
    """A final block holds only transactions that a client sent, and none for the second time."""

    def __init__(self) -> None:
        self.executed: dict[bytes, int] = {}  # transaction -> height of its block

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        for transaction in block.transactions:
            if transaction not in replica.world.submitted:
                raise Violation("validity", f"{quoted(transaction)} was never submitted", replica.number)
            if self.executed.setdefault(transaction, block.number) != block.number:
                raise Violation("exactly-once", f"{quoted(transaction)} is final in two blocks", replica.number)


class Certificates(Checker):
    """Invariant: a final block has valid signatures of a quorum, by default of the genesis committee's seats.

    The engine only decodes the certificate; signatures are verified and weighed here.
    """

    shared = True  # all nodes of a run use one instance of this checker

    def __init__(self, *, lies: bool = True) -> None:
        """Require a Byzantine quorum; if `lies` is False, the protocol tolerates only crashes and needs a majority."""
        self._lies = lies
        # (block hash, certificate) of the checks that passed.
        self.right: set[tuple[bytes, bytes]] = set()

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if certificate:  # otherwise a descendant's certificate covers the block
            self.check(replica, block.header, certificate)

    def check(self, replica: Replica, header: Header, certificate: bytes) -> None:
        """Raise Violation unless the certificate makes this block final."""
        if (header.hash, certificate) in self.right:
            return
        what = f"final block {header.number}"
        try:
            claims = replica.engine.check_certificate(header, certificate)
        except InvalidCertificate as fault:
            raise Violation("certificates", f"{what} has no valid certificate: {fault}", replica.number) from fault
        # Claims of another length are lottery (VRF) proofs, not votes. `signers_of` raises for an invalid signature.
        signers = signers_of(replica, [claim for claim in claims if len(claim.signature) == SIGNATURE_BYTES], what)
        if self.weigh(replica, header, certificate, signers):
            self.right.add((header.hash, certificate))

    def weigh(self, replica: Replica, header: Header, certificate: bytes, signers: Set[bytes]) -> bool:
        """Raise Violation unless the signers suffice. Return whether they could be weighed.

        An override that reads weights from the state returns False if that is pruned: the check passes, uncached.
        """
        require_signers(replica, signers, f"final block {header.number}", lies=self._lies)
        return True


class SignedBlock(Checker):
    """Invariant: a block is final by votes for itself or a descendant.

    What honest replicas signed is read from the votes that they send, not from the engine under test.
    """

    def __init__(self, kind: str) -> None:
        """Watch votes of this `kind`, which make a block final."""
        self._kind = kind
        # Digest that an honest replica signed -> the block that its vote names.
        self._signed: dict[bytes, bytes] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if message.kind == self._kind:
            self._signed.update((claim.digest, block_of(message)) for claim in message.claims())

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if not certificate:
            return  # a descendant's certificate covers the block
        # The block that each signature is for. Skipped below: None (no honest vote had this digest) and b"" (no block).
        voted = [
            self._signed.get(claim.digest) for claim in replica.engine.check_certificate(block.header, certificate)
        ]
        if not all(_is_or_extends(replica, block_hash, block) for block_hash in voted if block_hash):
            raise Violation("certificates", f"block {block.number} is final by votes for another block", replica.number)


def _is_or_extends(replica: Replica, block_hash: bytes, block: Block) -> bool:
    """Return whether the hash names `block` or one of its descendants."""
    while block_hash != block.hash:
        header = replica.world.find_header(replica, block_hash)
        if header is None or header.number <= block.number:
            return False
        block_hash = header.parent_hash
    return True


class Innocence(Checker):
    """Invariant: no honest replica accuses another honest one, which a node would then ban."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        for effect in effects:
            if not isinstance(effect, Accuse) or not replica.honest:
                continue
            # `world.replicas` has only the honest ones.
            if any(other.node_id == effect.peer for other in replica.world.replicas):
                detail = f"{replica.name} accuses an honest replica: {effect.reason}"
                raise Violation("no-false-accusation", detail, replica.number)


class Evidence(Checker):
    """Invariant: evidence decodes, has valid signatures, convicts no honest replica, and leads to a ban."""

    # Set by subclasses: values of `Accuse.reason` that must come with evidence. Others are checked only if they do.
    proven_reasons: tuple[str, ...] = ()

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        for effect in effects:
            if (
                isinstance(effect, Accuse)
                and replica.honest
                and (effect.evidence or effect.reason in self.proven_reasons)
            ):
                self.check(replica, effect)

    def check(self, replica: Replica, effect: Accuse) -> None:
        """Raise Violation unless the evidence of this accusation is sound."""
        world = replica.world
        try:
            claims = replica.engine.check_evidence(effect.evidence)
        except DecodeError as fault:
            raise Violation("evidence", f"{effect.reason}: {fault}", replica.number) from fault
        if not all(world.signatures.holds(claim) for claim in claims):
            raise Violation("evidence", f"{effect.reason}: a signature is false", replica.number)
        # Evidence convicts the author of its first signature; None if that key belongs to no replica.
        culprit = world.ids.index(claims[0].author) if claims[0].author in world.ids else None
        if culprit is not None and culprit not in world.liars:
            detail = f"the honest r{culprit} is convicted of {effect.reason}"
            raise Violation("evidence", detail, replica.number, tuple(claims))
        # Whether a node would accept the evidence as proof against the accused.
        proven = peer_penalties.convicts(replica.engine, effect.peer, effect.evidence)
        # Apply a real node's penalty rules, at time 0, to a peer without earlier penalties.
        if not Scores(MemoryStore()).penalise(0, effect.peer, effect.reason, proven=proven).ban:
            raise Violation("unpunished", f"{effect.reason} is proven, and no node bans its author", replica.number)


class Memory(Checker):
    """Invariant: an engine's collections stay within the bounds that its protocol states."""

    def __init__(self, sizes: Sizes) -> None:
        self._sizes = sizes

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        for name, size, limit in self._sizes(replica.engine):
            if size > limit:
                raise Violation("memory", f"{replica.name} keeps {size} of {name}, at most {limit}", replica.number)


class VoteLog(NamedTuple):
    """Tells a checker how to read a protocol's votes, to test that a node keeps evidence of conflicting ones.

    `vote_in(engine, message)` returns the vote that the engine must log, or None; it has a `kind`, `view`, `height`,
    `sender` and `block_hash`. `place_of(engine, evidence)` returns the first four of these for stored evidence,
    which identify the double vote that it proves (unrelated to a replica's `place`).
    """

    vote_in: Callable[[Any, Message], Any]
    place_of: Callable[[Any, bytes], tuple[str, int, int, int]]


class OnNodes(NamedTuple):
    """The part of a protocol's invariants that runs of whole nodes, rather than bare engines, check by default.

    A protocol exports it as `ON_NODES` in its `lab.invariants`. The checkers named below are in `sim.checkers`.
    """

    # Invariants by the name under which they report. They may have only the hooks `after` and `sample`.
    watched: Mapping[str, Callable[[], Checker]] = MappingProxyType({})
    # The rule of the checker `certificates`; by default a quorum of the genesis committee.
    certificates: Callable[[], Certificates] | None = None
    sizes: Sizes | None = None  # for the checker `memory`
    # Returns the limit on views for the checker `bounded-views`. Its arguments are the protocol's parsed parameters,
    # the committee's number of seats, and the time (ns) that the network needs to recover.
    views_max: Callable[[Any, int, int], int] | None = None
    vote_log: VoteLog | None = None  # for the checker `evidence`
    batches: bool = False  # True if nodes delay blocks under load; for the checker `batching`
