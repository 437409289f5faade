"""Simulation check that a `ballot` replica follows the heaviest branch (spec/ballot.md, BAL-27 to BAL-29).

In `ballot`, weighted voters *elect* a block among the *candidates* for a height. The votes form its *certificate*, and
the block weighs as much as the voters for it; late votes add to that. The head must be on the branch whose blocks weigh
most together. A replica may drop some messages, so the checker cannot know its exact weights, and uses two bounds:

- The lower bound is what the replica must have counted, such as a certificate that it has stored itself.
- The upper bound is the most that any received votes or certificate, valid or not, could give the block.

The check fails if, above their fork, another branch at its lower bounds beats the head's at its upper bounds.

The *quorum* (`quorum_of`) is a fraction of the voters or of their stake. Below 1/2, voting has only round 0, and the
heaviest candidate is elected once the *turnout*, the votes for all candidates, exceeds the quorum. Late votes can then
elect a sibling too. Only for such quorums does the checker also derive lower bounds from received messages.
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
    """What one replica must and may know of block weights. It is reset when the replica restarts."""

    highest: int = 0  # the greatest height that its head has had
    # Block hash -> lower bound of the weight, for elected blocks.
    least: dict[bytes, int] = field(default_factory=dict)
    # The tips of branches: the blocks in `least` without an elected child.
    leaves: dict[bytes, Header] = field(default_factory=dict)
    # Block hash -> the greatest weight that a received certificate claims, unverified. It enters the upper bound.
    claimed: Counter[bytes] = field(default_factory=Counter)
    # Parent's hash -> voter's id -> the candidate for which its vote must have been counted.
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
    """Invariant: the head is on the heaviest known branch, and the engine reports at least the head's lower bound.

    The simulation calls `after` for each event that a replica has handled, with the effects that its engine returned.
    """

    def __init__(self, received: ReceivedVotes) -> None:
        self._received = received  # logs the votes of each replica; it runs first, so it has the current event's too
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
        if _elects_by_turnout(replica):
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
            reported = replica.engine.status()["head"]["weight"]
            least = bounds.least.get(chain.head.hash, 0)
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
                pass  # the announcement of an election; the pattern binds all three names
            case _:
                return
        certificate = _decode_or_empty(replica.chain.chain_id, number, data)
        bounds.claimed[block_hash] = max(bounds.claimed[block_hash], certificate.weight)
        is_elected_message = isinstance(event, Received) and isinstance(event.message, Elected)
        if not (is_elected_message and _elects_by_turnout(replica)):
            return
        header = replica.chain.header(block_hash)
        if header is None or header.number != number or number == 0 or certificate.round != 0:
            return
        # Recount the votes, to see whether the claimed weight is true.
        votes: dict[bytes, set[bytes]] = {}
        for vote in certificate.votes:
            votes.setdefault(vote.block_hash, set()).add(vote.voter)
        all_voters = {vote.voter for vote in certificate.votes}
        supporters = votes.get(block_hash, set())
        if _elected_weight(replica, header, supporters, all_voters, voters_by_hash=votes) == certificate.weight:
            _raise_lower_bound(bounds, header, certificate.weight)

    def _count_vote(self, replica: Replica, bounds: _WeightBounds, vote: Vote) -> None:
        """Raise lower bounds by a vote that the replica must count.

        That is a registered voter's only vote of round 0, for a known candidate within the last `RECENT_HEIGHTS`. If a
        voter has equivocated, the vote that was counted before stays, and no other is added.
        """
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
        has_equivocated = sum(vote.voter in voters for voters in received.values()) > 1
        if vote.voter in counted or has_equivocated:
            return
        if vote.voter not in (voter_weights(replica, header.parent_hash) or ()):
            return
        counted[vote.voter] = header
        # The vote raises the turnout, so it may also elect a sibling of the block that it names.
        candidates = {choice.hash: choice for choice in counted.values()}
        for child in candidates.values():
            supporters = {voter for voter, choice in counted.items() if choice.hash == child.hash}
            _raise_lower_bound(bounds, child, _elected_weight(replica, child, supporters, counted.keys(), received))

    def _upper_bound(self, replica: Replica, bounds: _WeightBounds, header: Header) -> int | None:
        """Return a block's upper bound; None if its parent's state, which has the voters' weights, is pruned."""
        chain, weights = replica.chain, voter_weights(replica, header.parent_hash)
        if weights is None:
            return None
        # Votes of different rounds do not add up. `weigh` sums the weights of the given voters.
        rounds = self._received.at_height(replica, header.number).values()
        stored = _decode_or_empty(chain.chain_id, header.number, chain.certificate(header.hash)).weight
        return max(
            stored, bounds.claimed[header.hash], *(weigh(weights, votes.get(header.hash, ())) for votes in rounds)
        )

    def _compare_branches(self, replica: Replica, bounds: _WeightBounds) -> None:
        """Raise Violation if a known branch must outweigh the head's. Forget branches that fork too far down."""
        chain = replica.chain
        for leaf in list(bounds.leaves.values()):
            # Walk down from the tip to the head's branch, and add up the lower bounds. The walk ends early at a block
            # that is not known to be elected. Then `fork` is not canonical, and the branch does not count yet (BAL-28).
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


def _elects_by_turnout(replica: Replica) -> bool:
    """Return whether the quorum is below 1/2."""
    return 2 * quorum_of(replica.world) < 1


def _elected_weight(
    replica: Replica,
    header: Header,
    supporters: Set[bytes],
    all_voters: Set[bytes],
    voters_by_hash: Mapping[bytes, Set[bytes]],
) -> int:
    """Return the weight of `supporters` if they elect the block at a quorum below 1/2 without a tie; else 0.

    `all_voters` are the turnout. The supporters must outweigh the voters of each other candidate in `voters_by_hash`,
    which may also have votes that are not part of the turnout.
    """
    weights = voter_weights(replica, header.parent_hash)
    if weights is None or not all_voters <= weights.keys():
        return 0
    if weighs_by_stake(replica.world):
        turnout, electorate = weigh(weights, all_voters), sum(weights.values())
    else:  # the turnout counts heads, although candidates are still compared by weight
        turnout, electorate = len(all_voters), len(weights)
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
    bounds.least[header.hash] = weight
    bounds.has_changed = True
