"""Invariants of simulated `senate` engines, and a reference implementation (`true_*`) of seeds, seats and leaders.

The checkers compute who may vote and lead from spec/senate.md (rules SENATE-n), so that a bug in the engine's own
draws cannot hide itself. One height of `senate` goes as follows:

1. The parent block fixes a random *seed*, from which N voting *seats* are drawn by stake. A quorum is N - f seats.
2. Stakeholders each draw a *lot*, a verifiable random output, as their *ticket*, and announce it in an *entry* during
   the *entry window*. The winner, the *director*, writes the block (`Candidate`), with a second lot for the next seed.
3. In each round a *leader*, a separate role, proposes a block. The seats' owners vote PREPARE, then COMMIT. A quorum's
   PREPAREs are a *lock*, whose *rank* is its round plus 1; rank 0 means no lock.
4. If the round fails, each sends a TIMEOUT, whose `excuse` states its highest lock. A quorum's excuses are the next
   round's *justification*.

The simulator calls a checker's `said` for each message that an honest replica sends, `after` for each event of any
replica, and `finalized` for final blocks. A `Violation` takes the broken invariant's name first. A replica's `place` is
its index in the simulated network (`world`), and its `number` the index of its key; they differ only where two replicas
share a key. `engine.core.work` is the engine's state at its current height.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence, Set
from functools import lru_cache
from hashlib import shake_256
from heapq import merge
from itertools import islice
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Effect, Send, SetTimer
from raclette.engine.events import Event, Received, Started, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message
from raclette.primitives import rlp
from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import LOT_BYTES, Lot, digest_of
from raclette.protocols.senate.messages import Candidate, Justification, Prepare, Proposal, Timeout, Vote
from raclette.protocols.senate.statements import Extra
from raclette.protocols.senate.timers import WINDOW
from raclette.sim.harness import invariants
from raclette.sim.harness.adversary import below
from raclette.sim.harness.quorum_rules import require_weight
from raclette.sim.harness.seats import faults_of, weigh
from raclette.sim.harness.world import Checker, Replica, Violation

# SENATE-60: the values of parameters that genesis omits.
_DEFAULTS: Mapping[str, Any] = {"seats": 100, "seat_draw": "multinomial", "leader_order": "draw", "stake_age": 8}


def _extra_of(header: Header) -> Extra:
    """Decode a header's extra data: its director, seed, ticket, lot for the next seed, and senate hash (SENATE-18)."""
    return Extra(*map(rlp.as_bytes, rlp.decode_list(header.extra_data, 5)))


def true_seed(chain: LightChain, parent: Header) -> bytes:
    """Return the seed of the height above `parent`."""
    if parent.number == 0:
        return digest_of("raclette/senate/first-seed", chain.chain_id, chain.genesis.hash)
    return sha256(Lot(b"", b"", _extra_of(parent).next_lot).output)  # the output depends on no other field of a `Lot`


# All replicas of a world need the same few draws.
@lru_cache(maxsize=16)
def true_seats(members: tuple[Member, ...], seed: bytes, seats: int, draw: str = "multinomial") -> tuple[bytes, ...]:
    """Return the owner of each seat, in the order of the draw."""
    stakes = {member.node_id: member.stake for member in members}
    return _residual(stakes, seed, seats) if draw == "residual" else _multinomial(stakes, seed, seats)


def _residual(stakes: dict[bytes, int], seed: bytes, seats: int) -> tuple[bytes, ...]:
    """Allot whole shares, draw the remainders at random, then order the seats by random keys (SENATE-62)."""
    total = sum(stakes.values())
    if not total:
        return ()
    owners = [node for node in sorted(stakes) for _ in range(seats * stakes[node] // total)]
    remainders = {node: seats * stakes[node] % total for node in sorted(stakes)}
    open_seats = seats - len(owners)
    stream = shake_256(b"rest" + seed).digest(64 * open_seats)  # 64 random bytes for each seat
    for index in range(open_seats):
        point = int.from_bytes(stream[64 * index : 64 * index + 64], "big") % sum(remainders.values())
        owners.append(_owner_of_point(remainders, point))
    keys = shake_256(b"order" + seed).digest(32 * seats)
    order = sorted(range(seats), key=lambda index: keys[32 * index : 32 * index + 32])
    return tuple(owners[index] for index in order)


def _owner_of_point(lengths: dict[bytes, int], point: int) -> bytes:
    """Return the node whose interval contains `point`; intervals of `lengths[node]` follow in id order."""
    for node in sorted(lengths):
        point -= lengths[node]
        if point < 0:
            return node
    raise Misuse("cannot pick a node: the number drawn is not below the sum of all nodes' weights")


def _multinomial(stakes: dict[bytes, int], seed: bytes, seats: int) -> tuple[bytes, ...]:
    """Draw each seat independently by stake (SENATE-11, SENATE-12)."""
    total = sum(stakes.values())
    owners = list[bytes]()
    digest = seed
    while total and len(owners) < seats:
        digest = sha256(digest)
        number = int.from_bytes(digest, "big")
        if number >= (1 << 256) // total * total:  # avoid modulo bias
            continue
        owners.append(_owner_of_point(stakes, number % total))
    return tuple(owners)


def true_weights(members: tuple[Member, ...], seed: bytes, seats: int, draw: str = "multinomial") -> Counter[bytes]:
    """Return each owner's number of seats."""
    return Counter(true_seats(members, seed, seats, draw))


def true_leader(seats: Sequence[bytes], seed: bytes, round_number: int, draw: str, order: str) -> bytes:
    """Return the leader of a round (SENATE-20, SENATE-63, SENATE-64).

    `seats` lists each seat's owner; `draw` and `order` are the parameters `seat_draw` and `leader_order`. In the order
    "draw", leaders follow `seats`, after a "residual" draw with one turn per owner. Otherwise they follow `true_turns`.
    """
    if order == "draw":
        leaders = list(dict.fromkeys(seats)) if draw == "residual" else seats
        return leaders[round_number % len(leaders)]
    return next(islice(true_turns(seats, seed), round_number % len(seats), None))


def true_turns(seats: Sequence[bytes], seed: bytes) -> Iterator[bytes]:
    """Return the order of leaders by stake: each owner has one turn per seat, spread evenly (SENATE-64)."""

    def turns(node: bytes, count: int) -> Iterator[tuple[int, bytes]]:
        """Yield (position, node) of the owner's turns, ascending and evenly spaced over the range 0 to 2**64."""
        offset = int.from_bytes(sha256(b"turn" + seed + node)[:8], "big")
        return (((turn * 2**64 + offset) // count, node) for turn in range(count))

    return (node for _, node in merge(*(turns(node, count) for node, count in Counter(seats).items())))


def _parameters_of(replica: Replica) -> Mapping[str, Any]:
    """Return the protocol's parameters, completed by the defaults."""
    return {**_DEFAULTS, **replica.world.parameters}


def _seats_above(replica: Replica, parent: Header) -> tuple[bytes, ...] | None:
    """Return the owner of each seat above `parent`, by the stakes of `stake_age` blocks before it (SENATE-8).

    Return None if that state is pruned.
    """
    parameters, chain = _parameters_of(replica), replica.chain
    members = invariants.members_after(chain, below(chain, parent, parameters["stake_age"]).hash)
    if members is None:
        return None
    return true_seats(members, true_seed(chain, parent), parameters["seats"], parameters["seat_draw"])


class Certificates(invariants.Certificates):
    """Invariant: a final block has valid COMMITs of N - f seats (SENATE-1), and its director's valid lots.

    The inherited `check` verifies the signatures and passes their authors to the method `weigh`. That raises Violation
    for a bad block; its result only says whether the check was complete, and so need not be repeated.
    """

    def __init__(self) -> None:
        super().__init__()
        # A cache, since a block may have several certificates: the hash of the last block whose lots were
        # checked, and its seats by owner (None at first, or if the stakes were pruned).
        self._block = b""
        self._weights: Counter[bytes] | None = None

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        # Unlike the base class, require a certificate for every block.
        self.check(replica, block.header, certificate)

    def weigh(self, replica: Replica, header: Header, certificate: bytes, signers: Set[bytes]) -> bool:
        """Check the seed, the lots and the signers' seats. Return False if the state with the stakes is pruned."""
        if header.hash != self._block or self._weights is None:
            parent = replica.chain.header(header.parent_hash)
            if parent is None:
                raise Violation("certificates", f"block {header.number} is final without its parent", replica.number)
            seed, extra = true_seed(replica.chain, parent), _extra_of(header)
            if extra.seed != seed:
                raise Violation("seed", f"block {header.number} is on a seed that its parent's director did not draw")
            self._check_lots(replica, header, extra)
            seat_owners = _seats_above(replica, parent)
            self._block = header.hash
            self._weights = None if seat_owners is None else Counter(seat_owners)
        if self._weights is None:
            return False
        # `faults_of` is f, the most seats that may be Byzantine.
        seats = _parameters_of(replica)["seats"]
        signed_seats = weigh(self._weights, signers)  # the imported function, which sums the signers' seats
        require_weight(replica, f"final block {header.number}", signed_seats, seats, seats - faults_of(seats))
        return True

    def _check_lots(self, replica: Replica, header: Header, extra: Extra) -> None:
        """Check that the director drew both lots of the header for this height and seed."""
        chain_id = replica.chain.chain_id
        inputs = (
            (extra.ticket, digest_of("raclette/senate/ticket", chain_id, header.number, extra.seed)),
            (extra.next_lot, digest_of("raclette/senate/seed", chain_id, header.number, extra.seed)),
        )
        for lot, lot_input in inputs:
            if len(lot) != LOT_BYTES or not replica.world.signatures.holds(Lot(extra.director, lot_input, lot)):
                raise Violation("lots", f"block {header.number}: a lot was not drawn by its director", replica.number)


class Honesty(Checker):
    """Invariant on what an honest node signs, even across a crash.

    It never equivocates, casts no new vote in a round that it has timed out, and its TIMEOUTs never show a lower lock
    than an earlier TIMEOUT or COMMIT.
    """

    def __init__(self) -> None:
        # (kind, height, round, node number) -> the first hash that it signed. Candidates use round 0.
        self.signed_hashes: dict[tuple[str, int, int, int], bytes] = {}
        # (node number, height) -> (highest round that it timed out or -1, highest lock rank of a TIMEOUT or COMMIT).
        self.timeout_and_lock: dict[tuple[int, int], tuple[int, int]] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, Vote):
            self._check_vote(replica, message)
        elif isinstance(message, Proposal) and message.sender == replica.node_id:
            self._record_signature(replica, message.kind, message.header.number, message.round, message.header.hash)
        elif isinstance(message, Candidate):
            self._record_signature(replica, message.kind, message.header.number, 0, message.header.hash)
        elif isinstance(message, Timeout):
            key = (replica.number, message.height)
            timed_out, rank = self.timeout_and_lock.get(key, (-1, 0))
            if message.excuse.lock_rank < rank:
                raise Violation("equivocation", f"{replica.name} forgot its lock of round {rank - 1}")
            self.timeout_and_lock[key] = (max(timed_out, message.round), message.excuse.lock_rank)

    def _check_vote(self, replica: Replica, vote: Vote) -> None:
        key = (replica.number, vote.height)
        timed_out, rank = self.timeout_and_lock.get(key, (-1, 0))
        # A node repeats its COMMIT while that lock is its highest, even after a TIMEOUT; that is no new vote.
        is_new = (
            vote.kind == "prepare" or (vote.kind, vote.height, vote.round, replica.number) not in self.signed_hashes
        )
        if is_new and vote.round <= timed_out:
            raise Violation("equivocation", f"{replica.name} voted in round {vote.round} after its end")
        self._record_signature(replica, vote.kind, vote.height, vote.round, vote.block_hash)
        if vote.kind == "commit":
            self.timeout_and_lock[key] = (timed_out, max(rank, vote.round + 1))

    def _record_signature(self, replica: Replica, kind: str, height: int, round_number: int, block_hash: bytes) -> None:
        """Record a signed block hash, and raise Violation if it is an equivocation."""
        first = self.signed_hashes.setdefault((kind, height, round_number, replica.number), block_hash)
        if first != block_hash:
            detail = f"{replica.name} signed two {kind}s for height {height}, round {round_number}"
            raise Violation("equivocation", detail, replica.number)


class Rounds(Checker):
    """Invariant: a round begins by TIMEOUTs of a quorum of seats, and only its leader proposes.

    Its PREPAREs go to that leader's proposal, and to the highest lock of those TIMEOUTs. Without a lock they wait
    until the window for entries is over (SENATE-38).
    """

    def __init__(self) -> None:
        # The last justification checked for each place, and the last proposal sent.
        self.checked_justifications: dict[int, Justification] = {}
        self._last_sent: Proposal | None = None
        # By (place, height, round, block hash): the proposals that a replica has made or received, valid or not. They
        # are judged when it first sends a PREPARE for that block, and the key then moves to `_prepared`.
        self._proposals: dict[tuple[int, int, int, bytes], list[Proposal]] = {}
        self._prepared: set[tuple[int, int, int, bytes]] = set()
        # Places whose window for entries is running.
        self._in_entry_window: set[int] = set()

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Track the entry window and the proposals; check each new justification and each new PREPARE."""
        if not replica.honest:
            return
        if isinstance(event, TimerFired) and event.name == WINDOW:
            self._in_entry_window.discard(replica.place)
        if isinstance(event, Received) and isinstance(event.message, Proposal):
            self._record_proposal(replica, event.message)
        if not effects:
            return
        work = replica.engine.core.work
        if work.justification is not None and self.checked_justifications.get(replica.place) is not work.justification:
            self.checked_justifications[replica.place] = work.justification
            if violation := self._quorum_violation(replica, work.parent, work.justification):
                raise violation
        for effect in effects:
            if isinstance(effect, SetTimer) and effect.name == WINDOW:
                self._in_entry_window.add(replica.place)
            elif isinstance(effect, Send) and isinstance(vote := effect.message, Prepare):
                key = replica.place, vote.height, vote.round, vote.block_hash
                # Skip votes that a restart repeats: the crash may have hidden their proposal from this checker.
                if key not in self._prepared and not isinstance(event, Started):
                    proposals = self._proposals.pop(key, [])
                    self._require_one_valid(replica, proposals)
                    self._check_window(replica, proposals)
                self._prepared.add(key)

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, Proposal) and message is not self._last_sent:  # check a repeated message once
            self._last_sent = message
            self._record_proposal(replica, message)
            self._require_one_valid(replica, [message])

    def _record_proposal(self, replica: Replica, proposal: Proposal) -> None:
        key = replica.place, proposal.header.number, proposal.round, proposal.header.hash
        if key not in self._prepared:
            self._proposals.setdefault(key, []).append(proposal)

    def _require_one_valid(self, replica: Replica, proposals: Sequence[Proposal]) -> None:
        """Raise the first violation if there are proposals and none is valid.

        A PREPARE names only the block, so it may answer any of several proposals of that block.
        """
        violations = [self._violation_of(replica, proposal) for proposal in proposals]
        if violations and all(violations) and (first := violations[0]):
            raise first

    def _check_window(self, replica: Replica, proposals: Sequence[Proposal]) -> None:
        """Raise Violation if a replica prepares a block without a lock while its entry window is open."""
        is_locked = any(proposal.justification and proposal.justification.lock for proposal in proposals)
        if proposals and not is_locked and replica.place in self._in_entry_window:
            raise Violation("rules", f"{replica.name} prepared a new block during its entry window", replica.number)

    def _violation_of(self, replica: Replica, proposal: Proposal) -> Violation | None:
        """Return the violation in supporting this proposal; None if it is valid or its seats are unknown."""
        header, justification, parameters = proposal.header, proposal.justification, _parameters_of(replica)
        parent = replica.chain.header(header.parent_hash)
        seat_owners = _seats_above(replica, parent) if parent is not None else None
        if parent is None or not seat_owners:
            return None
        what = f"{replica.name} supports a proposal of height {header.number}, round {proposal.round}"
        seed = true_seed(replica.chain, parent)
        leader = true_leader(seat_owners, seed, proposal.round, parameters["seat_draw"], parameters["leader_order"])
        if proposal.sender != leader:
            return Violation("leaders", f"{what} that is not the leader's", replica.number)
        if not proposal.round:  # round 0 needs no justification
            return None
        if justification is None or justification.round != proposal.round:
            return Violation("view-quorum", f"{what} without a justification", replica.number)
        highest = max(justification.excuses, key=lambda excuse: excuse.lock_rank)
        if highest.lock_rank and highest.lock_hash != header.hash:
            return Violation("view-base", f"{what} against a lock of round {highest.lock_rank - 1}", replica.number)
        return self._quorum_violation(replica, parent, justification)

    def _quorum_violation(self, replica: Replica, parent: Header, justification: Justification) -> Violation | None:
        """Return a violation if the justification has too few seats. It passes if the stakes are pruned."""
        seat_owners, seats = _seats_above(replica, parent), _parameters_of(replica)["seats"]
        if seat_owners is None:
            return None
        weight = weigh(Counter(seat_owners), (excuse.sender for excuse in justification.excuses))
        if weight >= seats - faults_of(seats):
            return None
        detail = f"{replica.name} entered round {justification.round} by {weight} of {seats} seats"
        return Violation("view-quorum", detail, replica.number)


class Memory(Checker):
    """Invariant: a node keeps one message of each kind per stakeholder, and stores at most four blocks for each."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        work = replica.engine.core.work
        # The validator registry (`roll`) may list more holders than the world has replicas.
        holder_count = max(len(replica.world.ids), len(getattr(replica.chain, "roll", ())))
        tables = (work.prepares, work.commits, work.timeouts, work.entries, work.candidates)
        if any(len(table) > holder_count for table in tables) or len(replica.engine.core.bodies) > 4 * holder_count:
            raise Violation("memory", f"{replica.name} keeps too many messages or blocks per stakeholder")


# The checks that simulations of whole nodes, and not only of engines, apply by default.
ON_NODES = invariants.OnNodes(certificates=Certificates)
