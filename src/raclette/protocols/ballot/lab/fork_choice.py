"""Check of `ballot`'s fork choice against weights recounted from the messages that a replica got (BAL-27 to BAL-29).

A replica may drop messages, so each block has two bounds: the weight that the replica must have counted, and the most
that it can know. The check fails if the lower bounds of another branch exceed the upper bounds of the head's.

A block is *elected* by a quorum of votes, and weighs as much as the voters for it. The quorum (`quorum_of`) is a
fraction of all voters or of their stake. BAL-n are rules of spec/ballot.md.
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
from raclette.protocols.ballot.lab.received import RECORDED_HEIGHTS, ReceivedVotes, own_votes, votes_in
from raclette.protocols.ballot.lab.reference import RECENT_HEIGHTS, quorum_of, voter_weights, weighs_by_stake
from raclette.protocols.ballot.messages import Candidate, Elected, Vote
from raclette.protocols.ballot.voter import WINDOW
from raclette.sim.harness import invariants
from raclette.sim.harness.seats import weigh
from raclette.sim.harness.world import Checker, Replica, Violation


@dataclass
class _WeightBounds:
    """Bounds on the block weights that one replica knows, from the messages that it got since its start."""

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
def _decode_or_empty(chain_id: int, height: int, data: bytes) -> Certificate:
    """Decode a certificate; a malformed one has no weight and no votes."""
    try:
        return decode_certificate(chain_id, height, data)
    except InvalidCertificate:
        return Certificate(weight=0, round=0, votes=())


class ForkChoice(Checker):
    """Invariant: the head is on the known branch whose certificates weigh most, and has the weight of its votes."""

    def __init__(self, received: ReceivedVotes) -> None:
        self._received = received  # the log of the votes that each replica got
        self._bounds: dict[int, _WeightBounds] = {}  # by `replica.place`, its index in the simulation

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Update the bounds with the event's votes and certificates, then check the replica's head against them."""
        if not replica.honest:
            return
        if isinstance(event, Started) or replica.place not in self._bounds:
            self._bounds[replica.place] = _WeightBounds()
        bounds, chain = self._bounds[replica.place], replica.chain
        bounds.highest = max(bounds.highest, chain.head.number)
        self._note_certificate(replica, bounds, event)
        # Below a quorum of 1/2 there is only round 0, and several children of one parent can be elected.
        if 2 * quorum_of(replica.world) < 1:
            for vote in (*votes_in(event), *own_votes(replica, effects)):
                self._count_vote(replica, bounds, vote)
        for effect in effects:
            if type(effect) is Certify and (header := chain.header(effect.block_hash)) is not None:
                # The replica stores this certificate. The checker `Certificates` verifies the weight in it.
                weight = _decode_or_empty(chain.chain_id, header.number, effect.certificate).weight
                _raise_lower_bound(bounds, header, weight)
        if invariants.adopted(effects):  # the engine has chosen a head
            # Compare at a later event: in a simulation of full nodes, the head moves only after this call.
            bounds.has_changed = True
        elif bounds.has_changed:
            bounds.has_changed = False
            self._compare_branches(replica, bounds)
        elif isinstance(event, TimerFired) and event.name == WINDOW:
            # The timer for the next vote has fired; take this occasion to check the weight in the engine's status.
            reported, least = replica.engine.status()["head"]["weight"], bounds.least.get(chain.head.hash, 0)
            if reported < least:
                detail = f"{replica.name} reports weight {reported} for its head, and has got votes of {least} for it"
                raise Violation("fork-choice", detail, replica.number)

    def _note_certificate(self, replica: Replica, bounds: _WeightBounds, event: Event) -> None:
        """Raise a block's upper bound by a delivered certificate.

        At a quorum below 1/2, the replica must count a valid certificate for a known block if it comes in an `Elected`
        message. That raises the lower bound too.
        """
        match event:
            case Received(message=Candidate(header=child, certificate=data)):
                # A candidate block carries its parent's certificate.
                number, block_hash = child.number - 1, child.parent_hash
            case BlockReceived(block=block, certificate=data):
                number, block_hash = block.number, block.hash
            case Received(message=Elected(number, block_hash, data)):
                pass
            case _:
                return
        certificate = _decode_or_empty(replica.chain.chain_id, number, data)
        bounds.claimed[block_hash] = max(bounds.claimed[block_hash], certificate.weight)
        is_elected_message = isinstance(event, Received) and isinstance(event.message, Elected)
        header = replica.chain.header(block_hash) if is_elected_message and 2 * quorum_of(replica.world) < 1 else None
        # Go on only for a certificate of round 0, with the right height, for a block other than genesis.
        if header is None or header.number != number or not number or certificate.round:
            return
        # Recount the votes, to see whether the claimed weight is true.
        votes: dict[bytes, set[bytes]] = {}
        for vote in certificate.votes:
            votes.setdefault(vote.block_hash, set()).add(vote.voter)
        all_voters = {vote.voter for vote in certificate.votes}
        if _elected_weight(replica, header, votes.get(block_hash, set()), all_voters, votes) == certificate.weight:
            _raise_lower_bound(bounds, header, certificate.weight)

    def _count_vote(self, replica: Replica, bounds: _WeightBounds, vote: Vote) -> None:
        """Count a recent vote for a known candidate, unless the replica got a different vote from that voter."""
        header = replica.chain.header(vote.block_hash)
        if (
            header is None
            or header.number != vote.height
            or vote.round != 0
            or vote.height <= max(0, bounds.highest - RECENT_HEIGHTS)
        ):
            return
        counted = bounds.counted.setdefault(header.parent_hash, {})
        received = self._received.in_round(replica, vote.height, 0)  # block hash -> voters, in round 0
        if vote.voter in counted or sum(vote.voter in voters for voters in received.values()) > 1:
            return
        if vote.voter not in (voter_weights(replica, header.parent_hash) or ()):
            return
        counted[vote.voter] = header
        # The vote raises the turnout, so it may also elect a sibling of the block that it names.
        for child in {choice.hash: choice for choice in counted.values()}.values():
            supporters = {voter for voter, choice in counted.items() if choice.hash == child.hash}
            _raise_lower_bound(bounds, child, _elected_weight(replica, child, supporters, counted.keys(), received))

    def _upper_bound(self, replica: Replica, bounds: _WeightBounds, header: Header) -> int | None:
        """Return the greatest weight that the replica can know for a block; None if its voters are pruned."""
        chain, weights = replica.chain, voter_weights(replica, header.parent_hash)
        if weights is None:
            return None
        rounds = self._received.at_height(replica, header.number).values()
        stored = _decode_or_empty(chain.chain_id, header.number, chain.certificate(header.hash)).weight
        return max(
            stored, bounds.claimed[header.hash], *(weigh(weights, votes.get(header.hash, ())) for votes in rounds)
        )

    def _compare_branches(self, replica: Replica, bounds: _WeightBounds) -> None:
        """Raise Violation if a known branch must outweigh the head's. Forget branches that fork too far down."""
        chain = replica.chain
        for leaf in list(bounds.leaves.values()):
            # Walk down from the tip to the head's branch, and add up the lower bounds.
            rival_weight, fork = 0, leaf
            while chain.canonical(fork.number) != fork and fork.hash in bounds.least:
                rival_weight += bounds.least[fork.hash]
                fork = chain.header(fork.parent_hash) or chain.genesis
            # Forget a branch that forks below the final block, or below the heights whose votes are still logged.
            if fork.number < max(chain.finalized.number, bounds.highest - RECORDED_HEIGHTS):
                del bounds.leaves[leaf.hash]
            elif (
                rival_weight
                and chain.canonical(fork.number) == fork
                and self._is_outweighed(replica, bounds, fork, rival_weight, leaf)
            ):
                detail = f"{replica.name} follows block {chain.head.number}, but block {leaf.number} on another branch"
                raise Violation("fork-choice", f"{detail} ranks higher above block {fork.number}", replica.number)

    def _is_outweighed(
        self, replica: Replica, bounds: _WeightBounds, fork: Header, rival_weight: int, leaf: Header
    ) -> bool:
        """Return whether the head's branch must lose to that of `leaf`, which has `rival_weight` above `fork`."""
        head = cursor = replica.chain.head
        # Subtract the most that each block of the head's branch can weigh; what remains is the rival's certain lead.
        while cursor.number > fork.number:
            upper_bound = self._upper_bound(replica, bounds, cursor)
            if upper_bound is None or upper_bound > rival_weight:
                return False
            rival_weight -= upper_bound
            cursor = replica.chain.header(cursor.parent_hash) or fork
        return rival_weight > 0 or leaf.hash < head.hash  # a tie goes to the lower hash


def _elected_weight(
    replica: Replica,
    header: Header,
    supporters: Set[bytes],
    all_voters: Set[bytes],
    voters_by_hash: Mapping[bytes, Set[bytes]],
) -> int:
    """Return the weight of `supporters` if they elect the block at a quorum below 1/2 without a tie; else 0.

    `all_voters` count as turnout. `voters_by_hash` has the voters of each candidate of the round.
    """
    weights = voter_weights(replica, header.parent_hash)
    if weights is None or not all_voters <= weights.keys():
        return 0
    by_stake = weighs_by_stake(replica.world)
    turnout, electorate = (
        (weigh(weights, all_voters), sum(weights.values())) if by_stake else (len(all_voters), len(weights))
    )
    weight = weigh(weights, supporters)
    is_heaviest = all(
        weigh(weights, voters) < weight for other, voters in voters_by_hash.items() if other != header.hash
    )
    return weight if is_heaviest and turnout > quorum_of(replica.world) * electorate else 0


def _raise_lower_bound(bounds: _WeightBounds, header: Header, weight: int) -> None:
    """Raise the block's lower bound to `weight`, if that is more."""
    if weight <= bounds.least.get(header.hash, 0):
        return
    if header.hash not in bounds.least:
        bounds.leaves[header.hash] = header
        bounds.leaves.pop(header.parent_hash, None)
    bounds.least[header.hash], bounds.has_changed = weight, True
