"""Check of `ballot`'s fork choice against weights recounted from the messages that a replica got (BAL-27 to BAL-29).

A replica may drop messages, so each block has two bounds: the weight that the replica must have counted, and the most
that it can know. The check fails if the lower bounds of another branch exceed the upper bounds of the head's.

A block is *elected* by a quorum of votes, and weighs as much as the voters for it. BAL-n are rules of spec/ballot.md.
"""

from collections import Counter
from collections.abc import Mapping, Set
from dataclasses import dataclass, field
from functools import lru_cache

from raclette.chain.header import Header
from raclette.engine.effects import Certify, Effect
from raclette.engine.events import BlockReceived, Event, Received, Started, TimerFired
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.ballot.certificate import Certificate, decode_certificate
from raclette.protocols.ballot.lab.received import DEPTH, ReceivedVotes, own_votes, votes_in
from raclette.protocols.ballot.lab.reference import RECENT, quorum_of, weighs_by_stake, weights_above
from raclette.protocols.ballot.messages import Candidate, Elected, Vote
from raclette.protocols.ballot.voter import WINDOW
from raclette.sim.harness import invariants
from raclette.sim.harness.seats import weigh
from raclette.sim.harness.world import Checker, Replica, Violation


@dataclass
class _Known:
    """What one replica must know since its start."""

    highest: int = 0  # the greatest height that its head has had
    # Block hash -> lower bound of the weight, for elected blocks.
    least: dict[bytes, int] = field(default_factory=dict)
    # The tips of branches: the blocks in `least` without an elected child.
    leaves: dict[bytes, Header] = field(default_factory=dict)
    # The greatest weight that a received certificate claims for a block.
    claimed: Counter[bytes] = field(default_factory=Counter)
    # parent -> voter -> the child for which its vote must have been counted.
    counted: dict[bytes, dict[bytes, Header]] = field(default_factory=dict)
    # Whether the head or a lower bound has changed since the branches were last compared.
    has_changed: bool = False


@lru_cache(maxsize=256)
def _decoded(chain_id: int, height: int, data: bytes) -> Certificate:
    """Decode a certificate; a malformed one has no weight and no votes."""
    try:
        return decode_certificate(chain_id, height, data)
    except InvalidCertificate:
        return Certificate(weight=0, round=0, votes=())


class ForkChoice(Checker):
    """Invariant: the head is on the known branch whose certificates weigh most, and has the weight of its votes."""

    def __init__(self, received: ReceivedVotes) -> None:
        self._received = received
        self._known: dict[int, _Known] = {}  # by `replica.place`, its index in the simulation

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        if isinstance(event, Started) or replica.place not in self._known:
            self._known[replica.place] = _Known()
        known, chain = self._known[replica.place], replica.chain
        known.highest = max(known.highest, chain.head.number)
        self._note_certificate(replica, known, event)
        # Below a quorum of 1/2 there is only round 0, and several children of one parent can be elected.
        if 2 * quorum_of(replica.world) < 1:
            for vote in (*votes_in(event), *own_votes(replica, effects)):
                self._count(replica, known, vote)
        for effect in effects:
            if type(effect) is Certify and (header := chain.header(effect.block_hash)) is not None:
                # The replica stores this certificate. The checker `Certificates` verifies the weight in it.
                weight = _decoded(chain.chain_id, header.number, effect.certificate).weight
                _raise_weight(known, header, weight)
        if invariants.adopted(effects):
            # Compare at a later event: in a simulation of full nodes, the head moves only after this call.
            known.has_changed = True
        elif known.has_changed:
            known.has_changed = False
            self._compare(replica, known)
        elif isinstance(event, TimerFired) and event.name == WINDOW:
            # The timer for the next vote has fired; take this occasion to check the weight in the engine's status.
            reported, least = replica.engine.status()["head"]["weight"], known.least.get(chain.head.hash, 0)
            if reported < least:
                detail = f"{replica.name} reports weight {reported} for its head, and has got votes of {least} for it"
                raise Violation("fork-choice", detail, replica.number)

    def _note_certificate(self, replica: Replica, known: _Known, event: Event) -> None:
        """Raise a block's upper bound by a delivered certificate.

        A valid one that comes in its own message, for a known block, must be counted: it raises the lower bound too.
        """
        match event:
            case Received(message=Candidate(header=child, certificate=data)):
                number, block_hash = child.number - 1, child.parent_hash
            case BlockReceived(block=block, certificate=data):
                number, block_hash = block.number, block.hash
            case Received(message=Elected(number, block_hash, data)):
                pass
            case _:
                return
        certificate = _decoded(replica.chain.chain_id, number, data)
        known.claimed[block_hash] = max(known.claimed[block_hash], certificate.weight)
        is_alone = isinstance(event, Received) and isinstance(event.message, Elected)
        header = replica.chain.header(block_hash) if is_alone and 2 * quorum_of(replica.world) < 1 else None
        if header is None or header.number != number or not number or certificate.round:
            return
        votes: dict[bytes, set[bytes]] = {}
        for vote in certificate.votes:
            votes.setdefault(vote.block_hash, set()).add(vote.voter)
        cast = {vote.voter for vote in certificate.votes}
        if _elected_weight(replica, header, votes.get(block_hash, set()), cast, votes) == certificate.weight:
            _raise_weight(known, header, certificate.weight)

    def _count(self, replica: Replica, known: _Known, vote: Vote) -> None:
        """Count a recent vote for a known candidate, unless its voter has shown another one."""
        header = replica.chain.header(vote.block_hash)
        if (
            header is None
            or header.number != vote.height
            or vote.round
            or vote.height <= max(0, known.highest - RECENT)
        ):
            return
        counted = known.counted.setdefault(header.parent_hash, {})
        received = self._received.of(replica, vote.height, 0)  # block hash -> voters, in round 0
        if vote.voter in counted or sum(vote.voter in voters for voters in received.values()) > 1:
            return
        if vote.voter not in (weights_above(replica, header.parent_hash) or ()):
            return
        counted[vote.voter] = header
        for child in {choice.hash: choice for choice in counted.values()}.values():
            supporters = {voter for voter, choice in counted.items() if choice.hash == child.hash}
            _raise_weight(known, child, _elected_weight(replica, child, supporters, counted.keys(), received))

    def _upper_bound(self, replica: Replica, known: _Known, header: Header) -> int | None:
        """Return the greatest weight that the replica can know for a block; None if its voters are pruned."""
        chain, weights = replica.chain, weights_above(replica, header.parent_hash)
        if weights is None:
            return None
        rounds = self._received.at(replica, header.number).values()
        stored = _decoded(chain.chain_id, header.number, chain.certificate(header.hash)).weight
        return max(
            stored, known.claimed[header.hash], *(weigh(weights, votes.get(header.hash, ())) for votes in rounds)
        )

    def _compare(self, replica: Replica, known: _Known) -> None:
        """Raise Violation if a known branch must outweigh the head's. Forget branches that fork too far down."""
        chain = replica.chain
        for leaf in list(known.leaves.values()):
            # Walk down from the tip to the head's branch, and add up the lower bounds.
            rival_weight, fork = 0, leaf
            while chain.canonical(fork.number) != fork and fork.hash in known.least:
                rival_weight += known.least[fork.hash]
                fork = chain.header(fork.parent_hash) or chain.genesis
            if fork.number < max(chain.finalized.number, known.highest - DEPTH):
                del known.leaves[leaf.hash]
            elif (
                rival_weight
                and chain.canonical(fork.number) == fork
                and self._is_outweighed(replica, known, fork, rival_weight, leaf)
            ):
                detail = f"{replica.name} follows block {chain.head.number}, but block {leaf.number} on another branch"
                raise Violation("fork-choice", f"{detail} ranks higher above block {fork.number}", replica.number)

    def _is_outweighed(self, replica: Replica, known: _Known, fork: Header, rival: int, leaf: Header) -> bool:
        """Return whether the head's branch above `fork` must rank below `leaf`, whose branch weighs `rival` there."""
        head = cursor = replica.chain.head
        while cursor.number > fork.number:
            upper_bound = self._upper_bound(replica, known, cursor)
            if upper_bound is None or upper_bound > rival:
                return False
            rival -= upper_bound
            cursor = replica.chain.header(cursor.parent_hash) or fork
        return rival > 0 or leaf.hash < head.hash  # a tie goes to the lower hash


def _elected_weight(
    replica: Replica, header: Header, own: Set[bytes], cast: Set[bytes], rivals: Mapping[bytes, Set[bytes]]
) -> int:
    """Return the weight of the block's `own` voters if they elect it at a quorum below 1/2 without a tie; else 0.

    `cast` are all voters that count as turnout. `rivals` maps each block hash of the round to its voters.
    """
    weights = weights_above(replica, header.parent_hash)
    if weights is None or not cast <= weights.keys():
        return 0
    by_stake = weighs_by_stake(replica.world)
    turnout, whole = (weigh(weights, cast), sum(weights.values())) if by_stake else (len(cast), len(weights))
    weight = weigh(weights, own)
    is_first = all(weigh(weights, voters) < weight for other, voters in rivals.items() if other != header.hash)
    return weight if is_first and turnout > quorum_of(replica.world) * whole else 0


def _raise_weight(known: _Known, header: Header, weight: int) -> None:
    """Raise the block's lower bound to `weight`, if that is more."""
    if weight <= known.least.get(header.hash, 0):
        return
    if header.hash not in known.least:
        known.leaves[header.hash] = header
        known.leaves.pop(header.parent_hash, None)
    known.least[header.hash], known.has_changed = weight, True
