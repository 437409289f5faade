"""Invariants of `senate` engines, recomputed from headers and stakes.

Seats and quorums follow spec/senate.md (SENATE-11 to SENATE-13) and do not use the engine under test.
"""

from collections import Counter
from collections.abc import Set
from functools import lru_cache
from hashlib import shake_256

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message
from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import LOT_BYTES, Lot, digest_of
from raclette.protocols.senate.messages import Candidate, Prepare, Proposal, Timeout, Vote
from raclette.protocols.senate.parameters import Parameters
from raclette.protocols.senate.statements import Extra, read_extra
from raclette.sim.harness import invariants
from raclette.sim.harness.adversary import below
from raclette.sim.harness.quorum_rules import require_weight
from raclette.sim.harness.seats import faults_of, weigh
from raclette.sim.harness.world import Checker, Replica, Violation


def true_seed(chain: LightChain, parent: Header) -> bytes:
    """Return the seed of the height above `parent`."""
    if parent.number == 0:
        return digest_of("raclette/senate/first-seed", chain.chain_id, chain.genesis.hash)
    return sha256(Lot(b"", b"", read_extra(parent).next_lot).output)


# The replicas of a world are judged by the same few senates.
@lru_cache(maxsize=16)
def true_seats(members: tuple[Member, ...], seed: bytes, seats: int, draw: str = "multinomial") -> tuple[bytes, ...]:
    """Return the owner of each seat, in the order of the draw."""
    stakes = {member.node_id: member.stake for member in members}
    return _residual(stakes, seed, seats) if draw == "residual" else _multinomial(stakes, seed, seats)


def _residual(stakes: dict[bytes, int], seed: bytes, seats: int) -> tuple[bytes, ...]:
    """Allot whole shares, draw the remainders by lot, then order the seats by random keys (SENATE-62)."""
    total = sum(stakes.values())
    if not total:
        return ()
    owners = [node for node in sorted(stakes) for _ in range(seats * stakes[node] // total)]
    rests = {node: seats * stakes[node] % total for node in sorted(stakes)}
    left = seats - len(owners)
    stream = shake_256(b"rest" + seed).digest(64 * left)
    for place in range(left):
        point = int.from_bytes(stream[64 * place : 64 * place + 64], "big") % sum(rests.values())
        owners.append(_standing(rests, point))
    keys = shake_256(b"order" + seed).digest(32 * seats)
    return tuple(owners[place] for _, place in sorted((keys[32 * i : 32 * i + 32], i) for i in range(seats)))


def _standing(lengths: dict[bytes, int], point: int) -> bytes:
    """Return the node whose interval contains `point`; intervals of `lengths[node]` follow in id order."""
    for node in sorted(lengths):
        point -= lengths[node]
        if point < 0:
            return node
    raise Misuse("the point is beyond the last node")


def _multinomial(stakes: dict[bytes, int], seed: bytes, seats: int) -> tuple[bytes, ...]:
    """Draw each seat independently by stake (SENATE-11, SENATE-12)."""
    total, owners, q = sum(stakes.values()), list[bytes](), seed
    while total and len(owners) < seats:
        q = sha256(q)
        number = int.from_bytes(q, "big")
        if number >= (1 << 256) // total * total:
            continue
        owners.append(_standing(stakes, number % total))
    return tuple(owners)


def true_weights(members: tuple[Member, ...], seed: bytes, seats: int, draw: str = "multinomial") -> Counter[bytes]:
    """Return each owner's number of seats."""
    return Counter(true_seats(members, seed, seats, draw))


def _weights_in(replica: Replica, parent: Header, seed: bytes) -> Counter[bytes] | None:
    """Return each owner's seats above `parent`, by the stakes of `stake_age` blocks before it (SENATE-8).

    Return None if that state is pruned.
    """
    parameters = replica.world.parameters
    age = parameters.get("stake_age", Parameters.model_fields["stake_age"].default)
    members = invariants.members_after(replica.chain, below(replica.chain, parent, age).hash)
    draw = parameters.get("seat_draw", "multinomial")
    return None if members is None else true_weights(members, seed, parameters["seats"], draw)


class Certificates(invariants.Certificates):
    """Invariant: a final block has valid COMMITs of N - f seats (SENATE-1), and its director's valid lots."""

    def __init__(self) -> None:
        super().__init__()
        # The last block whose lots were checked, and its seats; each replica may have another certificate for it.
        self._block = b""
        self._weights: Counter[bytes] | None = None

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        self.check(replica, block.header, certificate)

    def weigh(self, replica: Replica, header: Header, certificate: bytes, signers: Set[bytes]) -> bool:
        if header.hash != self._block or self._weights is None:
            parent = replica.chain.header(header.parent_hash)
            if parent is None:
                raise Violation("certificates", f"block {header.number} is final without its parent", replica.number)
            seed, extra = true_seed(replica.chain, parent), read_extra(header)
            if extra.seed != seed:
                raise Violation("seed", f"block {header.number} is on a seed that its parent's director did not draw")
            self._check_lots(replica, header, extra)
            self._block, self._weights = header.hash, _weights_in(replica, parent, seed)
        if self._weights is None:
            return False
        seats, held = replica.world.parameters["seats"], weigh(self._weights, signers)
        require_weight(replica, f"final block {header.number}", held, seats, seats - faults_of(seats))
        return True

    def _check_lots(self, replica: Replica, header: Header, extra: Extra) -> None:
        chain_id = replica.chain.chain_id
        inputs = (
            (extra.ticket, digest_of("raclette/senate/ticket", chain_id, header.number, extra.seed)),
            (extra.next_lot, digest_of("raclette/senate/seed", chain_id, header.number, extra.seed)),
        )
        for lot, alpha in inputs:
            if len(lot) != LOT_BYTES or not replica.world.signatures.holds(Lot(extra.director, alpha, lot)):
                raise Violation("lots", f"block {header.number}: a lot was not drawn by its director", replica.number)


class Honesty(Checker):
    """Invariant on what an honest node signs, even across a crash.

    It never equivocates, casts no new vote in a round that it has timed out, and its TIMEOUTs never show a lower lock
    than an earlier TIMEOUT or COMMIT.
    """

    def __init__(self) -> None:
        self.said_hash: dict[tuple[str, int, int, int], bytes] = {}
        # (node, height) -> (round, rank of the lock) of its last TIMEOUT.
        self.over: dict[tuple[int, int], tuple[int, int]] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, Vote):
            self._vote(replica, message)
        elif isinstance(message, Proposal) and message.sender == replica.node_id:
            self._say(replica, message.kind, message.header.number, message.round, message.header.hash)
        elif isinstance(message, Candidate):
            self._say(replica, message.kind, message.header.number, 0, message.header.hash)
        elif isinstance(message, Timeout):
            place = (replica.number, message.height)
            round_number, rank = self.over.get(place, (-1, 0))
            if message.excuse.lock_rank < rank:
                raise Violation("equivocation", f"{replica.name} forgot its lock of round {rank - 1}")
            self.over[place] = (max(round_number, message.round), message.excuse.lock_rank)

    def _vote(self, replica: Replica, vote: Vote) -> None:
        place = (replica.number, vote.height)
        last, rank = self.over.get(place, (-1, 0))
        # A COMMIT is repeated for as long as its lock is the highest.
        is_new = vote.kind == "prepare" or (vote.kind, vote.height, vote.round, replica.number) not in self.said_hash
        if is_new and vote.round <= last:
            raise Violation("equivocation", f"{replica.name} voted in round {vote.round} after its end")
        self._say(replica, vote.kind, vote.height, vote.round, vote.block_hash)
        if vote.kind == "commit":
            self.over[place] = (last, max(rank, vote.round + 1))

    def _say(self, replica: Replica, kind: str, height: int, round_number: int, block_hash: bytes) -> None:
        first = self.said_hash.setdefault((kind, height, round_number, replica.number), block_hash)
        if first != block_hash:
            detail = f"{replica.name} signed two {kind}s for height {height}, round {round_number}"
            raise Violation("equivocation", detail, replica.number)


class Rounds(Checker):
    """Invariant: a round begins by TIMEOUTs of a quorum of seats, and its votes go to their highest lock."""

    def __init__(self) -> None:
        self.seen: dict[int, object] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest or not effects:
            return
        work = replica.engine.core.work
        proof = work.justification
        if proof is not None and self.seen.get(replica.place) is not proof:
            self.seen[replica.place] = proof
            seats = replica.world.parameters["seats"]
            weights = _weights_in(replica, work.parent, true_seed(replica.chain, work.parent))
            weight = seats if weights is None else weigh(weights, (excuse.sender for excuse in proof.excuses))
            if weight < seats - faults_of(seats):
                detail = f"{replica.name} entered round {proof.round} by {weight} of {seats} seats"
                raise Violation("view-quorum", detail, replica.number)

    def said(self, replica: Replica, message: Message) -> None:
        if not isinstance(message, Prepare):
            return
        proposal = replica.engine.core.work.proposal
        proof = proposal.justification if proposal is not None else None
        if proof is None or proof.round != message.round:
            return
        highest = max(proof.excuses, key=lambda excuse: excuse.lock_rank)
        if highest.lock_rank and highest.lock_hash != message.block_hash:
            detail = f"{replica.name} voted in round {message.round} against a lock of round {highest.lock_rank - 1}"
            raise Violation("view-base", detail, replica.number)


class Memory(Checker):
    """Invariant: a node keeps one message of each kind per stakeholder, and a few blocks."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        work, size = replica.engine.core.work, len(replica.world.ids)
        kept = (work.prepares, work.commits, work.timeouts, work.entries, work.candidates)
        if any(len(book) > size for book in kept) or len(replica.engine.core.bodies) > 4 * size:
            raise Violation("memory", f"{replica.name} keeps too many messages or blocks per stakeholder")


ON_NODES = invariants.OnNodes(certificates=Certificates)
