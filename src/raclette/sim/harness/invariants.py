"""Protocol-independent invariants of engines with finality. They apply to honest replicas only."""

from abc import ABC, abstractmethod
from collections.abc import Sequence

from raclette.chain.block import Block
from raclette.engine.effects import Accuse, Effect
from raclette.engine.events import Event
from raclette.engine.message import Message, block_of
from raclette.node import peer_penalties as conduct
from raclette.node.scores import Scores
from raclette.primitives.errors import DecodeError
from raclette.primitives.signing import Claim
from raclette.primitives.spelling import quoted
from raclette.sim.harness.world import Checker, Replica, Violation
from raclette.store.memory import MemoryStore


class Agreement(Checker):
    """Invariant: honest replicas finalise the same block at each height, and it extends the final one below."""

    def __init__(self) -> None:
        self.decided: dict[int, bytes] = {}

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        first = self.decided.setdefault(block.number, block.hash)
        if first != block.hash:
            here, there = block.hash.hex()[:12], first.hex()[:12]
            detail = f"height {block.number}: {replica.name} finalised {here}, another replica {there}"
            raise Violation("agreement", detail, replica.number)
        first_of_all = replica.chain.genesis
        above = block.number > first_of_all.number + 1
        below = self.decided.get(block.number - 1) if above else first_of_all.hash
        if below != block.parent_hash:
            detail = f"{replica.name} finalised block {block.number}, which does not stand on the final block below"
            raise Violation("agreement", detail, replica.number)


class FinalityKept(Checker):
    """Invariant: a finalised block stays on the replica's canonical chain, also across a crash."""

    def __init__(self) -> None:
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
            return  # a restarted replica first learns again what it had not yet synced
        header = replica.chain.canonical(height)
        if header is not None and header.hash != block_hash:
            detail = f"height {height} was final at {replica.name} and is another block now"
            raise Violation("finality-kept", detail, replica.number)


class Validity(Checker):
    """A final block holds only transactions that a client sent, and none for the second time."""

    def __init__(self) -> None:
        self.executed: dict[bytes, int] = {}

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        for transaction in block.transactions:
            if transaction not in replica.world.submitted:
                raise Violation("validity", f"{quoted(transaction)} was never submitted", replica.number)
            if self.executed.setdefault(transaction, block.number) != block.number:
                raise Violation("exactly-once", f"{quoted(transaction)} is final in two blocks", replica.number)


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
            return  # far below its proof: the certificates of its descendants prove it
        voted = [self._signed.get(one.digest) for one in replica.engine.check_certificate(block.header, certificate)]
        if not all(_is_above(replica, other, block) for other in voted if other):
            raise Violation("certificates", f"block {block.number} is final by votes for another block", replica.number)


def _is_above(replica: Replica, block_hash: bytes, block: Block) -> bool:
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
        if not replica.honest:
            return
        for effect in effects:
            if isinstance(effect, Accuse) and any(other.node_id == effect.peer for other in replica.world.replicas):
                detail = f"{replica.name} accuses an honest replica: {effect.reason}"
                raise Violation("no-false-accusation", detail, replica.number)


class Evidence(Checker, ABC):
    """Invariant: evidence decodes, has valid signatures, convicts no honest replica, and leads to a ban."""

    @abstractmethod
    def claims(self, replica: Replica, evidence: bytes) -> Sequence[Claim]:
        """Return the culprit's signed claims. Raises DecodeError."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        for effect in effects:
            if isinstance(effect, Accuse) and effect.evidence and replica.honest:
                self._check(replica, effect)

    def _check(self, replica: Replica, effect: Accuse) -> None:
        world = replica.world
        try:
            claims = self.claims(replica, effect.evidence)
        except DecodeError as fault:
            raise Violation("evidence", f"{effect.reason}: {fault}", replica.number) from fault
        if not all(world.signatures.holds(claim) for claim in claims):
            raise Violation("evidence", f"{effect.reason}: a signature is false", replica.number)
        culprit = world.ids.index(claims[0].author)
        if culprit not in world.liars:
            raise Violation("evidence", f"honest replica {culprit} is convicted of {effect.reason}", replica.number)
        proven = conduct.convicts(replica.engine, effect.peer, effect.evidence)
        if not Scores(MemoryStore()).penalise(0, effect.peer, effect.reason, proven=proven).ban:
            raise Violation("unpunished", f"{effect.reason} is proven, and no node bans its author", replica.number)
