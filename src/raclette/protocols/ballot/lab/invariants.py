"""Simulation checks of `ballot` engines: agreement, certificates, honest voting, rounds and stored candidates.

In `ballot` (spec/ballot.md, rules BAL-n), miners make *candidate* blocks, and weighted voters *elect* one per height,
in as many rounds as it takes. The deciding round's votes are the block's *certificate*. Two fractions govern this:

- `quorum`: the share that a round's *turnout*, all its votes together, must exceed. From 2/3 on, an elected block is
  also *final*; with less, no block ever is.
- `faults`: the tolerated share of Byzantine voters (*liars*).

A voter's weight is its share of the stake, or in voting version 1 follows from its rank by stake, counted in tenths.
With the former and a quorum of at least 1/2, voting has *two phases*: even rounds *choose* a candidate, and odd rounds
*confirm* it. A voter with nothing to confirm votes *blank*, for the candidates' parent.

No check trusts the engine's state: weights come from `reference`, and what a replica knows from `ReceivedVotes`, a log
of the votes that it got or cast. The simulator calls `after` for each handled event. A replica's `place` is its index
in the simulation, and its `number` that of its key. The module `fork_choice` has one more check.
"""

from collections import Counter
from collections.abc import Mapping, Set
from fractions import Fraction

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Certify, Effect
from raclette.engine.events import BlockReceived, Event, Received, Sealed, Started
from raclette.engine.message import Message
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.ballot.certificate import decode_certificate
from raclette.protocols.ballot.lab.received import ReceivedVotes, RoundVotes, own_votes, votes_in
from raclette.protocols.ballot.lab.reference import (
    LEADER_PERIOD,
    RECENT_HEIGHTS,
    byzantine_share,
    faults_of,
    has_two_phases,
    quorum_of,
    voter_weights,
    weighs_by_stake,
)
from raclette.protocols.ballot.messages import Candidate, Vote
from raclette.sim.harness import invariants
from raclette.sim.harness.quorum_rules import require_weight, signers_of
from raclette.sim.harness.seats import weigh
from raclette.sim.harness.world import Checker, Replica, Violation
from raclette.sim.log import short_hash

# BAL-58: votes can make a node store extra candidates. Each costs its voters 1 / `VOTED_CANDIDATES_PER_HEIGHT` of the
# total weight, and a voter can pay its weight once at each height.
VOTED_CANDIDATES_PER_HEIGHT = 64


class Agreement(invariants.Agreement):
    """Agreement, checked only while the Byzantine weight is at most `faults`."""

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if byzantine_share(replica.world) <= faults_of(replica.world):
            super().finalized(replica, block, certificate)
        else:
            # `excuse` records that a check was skipped, and why.
            replica.world.excuse("agreement: a liar weighs more than the value of faults")


class Certificates(invariants.Certificates):
    """Invariant: a stored certificate elects its block, with enough distinct voters and the right weight.

    The voters of a final block outweigh both the quorum and two thirds (BAL-24, BAL-30). The base class calls `weigh`
    for final blocks. `after` covers elected ones, whose certificates the effect `Certify` stores.
    """

    def __init__(self) -> None:
        super().__init__()
        self._checked_elections: set[tuple[bytes, bytes]] = set()  # (block hash, certificate) of those already checked

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        for effect in effects:
            if isinstance(effect, Certify) and (effect.block_hash, effect.certificate) not in self._checked_elections:
                header = replica.chain.header(effect.block_hash)
                if header is None:
                    raise Violation("certificates", f"{replica.name} certifies a block that it lacks", replica.number)
                self._recount(replica, header, effect.certificate, signers=None)
                self._checked_elections.add((effect.block_hash, effect.certificate))

    def weigh(self, replica: Replica, header: Header, certificate: bytes, signers: Set[bytes]) -> bool:
        """Check a final block's certificate, whose signatures the base class has verified."""
        return self._recount(replica, header, certificate, signers)

    def _recount(self, replica: Replica, header: Header, data: bytes, signers: Set[bytes] | None) -> bool:
        """Recount a certificate's votes; return False if the state with their weights is pruned.

        `signers` are the verified voters of a final block, and None for a block that is only elected.
        """
        is_final = signers is not None
        world = replica.world
        label = f"final block {header.number}" if is_final else f"block {header.number}"
        try:
            certificate = decode_certificate(replica.chain.chain_id, header.number, data)
        except InvalidCertificate as fault:
            raise Violation("certificates", f"{label}: {fault}", replica.number) from fault
        if has_two_phases(world) and certificate.round % 2 == 0:
            raise Violation("certificates", f"{label} is elected in a round that only chooses", replica.number)
        if signers is None:
            signers = signers_of(replica, [vote.claim for vote in certificate.votes], label)
        if sorted(vote.voter for vote in certificate.votes) != sorted(signers):
            detail = f"{label} has {len(certificate.votes)} votes and {len(signers)} distinct verified signers"
            raise Violation("certificates", detail, replica.number)
        weights = voter_weights(replica, header.parent_hash)
        quorum, by_stake = quorum_of(world), weighs_by_stake(world)
        if weights is None:
            return False
        support: Counter[bytes] = Counter()  # weight by block hash: a certificate also has the votes for rivals
        for vote in certificate.votes:
            if vote.voter not in weights:
                raise Violation("certificates", f"{label} has a signer without weight", replica.number)
            support[vote.block_hash] += weights[vote.voter]
        block_weight, total = support[header.hash], sum(weights.values())
        # From a quorum of one half on, the block's own weight must exceed the quorum. Below that, a plurality elects.
        if is_final or 2 * quorum >= 1:
            share_to_exceed = max(quorum, Fraction(2, 3)) if is_final else quorum
            needed = int(share_to_exceed * total) + 1
            unit = "shares of the stake" if by_stake else "tenths of weight"
            require_weight(replica, label, block_weight, total, needed, unit)
        # In any case the turnout must exceed the quorum, no rival may outweigh the block, and the certificate must
        # state the block's true weight. Turnout is counted by stake, or else as the number of voters.
        turnout, electorate = (support.total(), total) if by_stake else (len(certificate.votes), len(weights))
        if turnout <= quorum * electorate or block_weight < max(support.values()) or certificate.weight != block_weight:
            summary = f"{len(certificate.votes)} votes, {block_weight} of {total} for it, says {certificate.weight}"
            raise Violation("certificates", f"{label} is elected by {summary}", replica.number)
        return True


class Honesty(Checker):
    """Invariant: an honest voter never signs two different votes at one (height, round), even after a crash."""

    def __init__(self) -> None:
        # (replica's number, height, round) -> the hash in the first vote that it sent there.
        self.first_hashes: dict[tuple[int, int, int], bytes] = {}

    def said(self, replica: Replica, message: Message) -> None:
        """Check a message that the replica has sent."""
        if not isinstance(message, Vote) or message.voter != replica.node_id:
            return
        first = self.first_hashes.setdefault((replica.number, message.height, message.round), message.block_hash)
        if first != message.block_hash:
            detail = f"{replica.name} voted twice at height {message.height}, round {message.round}"
            raise Violation("equivocation", detail, replica.number)


class _RoundShares:
    """Shares of the total weight among the votes of one round. An equivocator counts for each of its choices."""

    def __init__(self, votes: RoundVotes, weights: Mapping[bytes, int]) -> None:
        self._votes, self._weights = votes, weights  # `votes` has the voters by block hash
        self.turnout = self._share_of(set[bytes]().union(*votes.values()))

    def _share_of(self, voters: Set[bytes]) -> Fraction:
        return Fraction(weigh(self._weights, voters), sum(self._weights.values()))

    def support(self, block_hash: bytes) -> Fraction:
        """Return the share that voted for this hash."""
        return self._share_of(self._votes.get(block_hash, set()))

    def least_opposition(self, *skipped: bytes) -> Fraction:
        """Return the smallest opposition to any voted hash that is not `skipped`; 1 if there is no such hash.

        A hash's *opposition* is the share that voted for any other, even a skipped one. With 50 % for A and 20 % for B,
        the result is 20 %, or 50 % if A is skipped.
        """
        against = (
            set[bytes]().union(*(voters for other, voters in self._votes.items() if other != block_hash))
            for block_hash in self._votes
            if block_hash not in skipped
        )
        return min(map(self._share_of, against), default=Fraction(1))


class Rounds(Checker):
    """Invariant: the votes that a replica has received justify its vote (BAL-33 to BAL-35, BAL-48 to BAL-50, BAL-56).

    A replica may have dropped some of the votes that it received. So the checker tests only conditions that stay true
    when more votes are added. In place of "X has at most s of a quorum's votes", which a further vote for X could
    break, it tests what follows from that: "more than `quorum` - s voted against X".
    """

    def __init__(self, received: ReceivedVotes) -> None:
        self._received = received
        self._checked_votes: set[tuple[int, int, int]] = set()  # (replica's number, height, round)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        for vote in own_votes(replica, effects) if replica.honest else ():
            key = (replica.number, vote.height, vote.round)
            if vote.round and key not in self._checked_votes:  # round 0 needs no justification
                self._checked_votes.add(key)
                # Skip old votes: those restored at a start, and own ones that a peer has sent back.
                if (
                    not isinstance(event, Started)
                    and vote not in votes_in(event)
                    and (reason := self._why_unjustified(replica, vote))
                ):
                    where = f"{short_hash(vote.block_hash)} in round {vote.round} at height {vote.height}"
                    raise Violation("rounds", f"{replica.name} votes for {where}, but {reason}", replica.number)

    def _why_unjustified(self, replica: Replica, vote: Vote) -> str:
        """Return why the received votes do not justify this vote; "" if they do."""
        # Find the candidates' parent. A blank vote names it directly. The head stands in for an unknown block.
        voted_header = replica.chain.header(vote.block_hash) or replica.chain.head
        parent = voted_header.parent_hash if voted_header.number == vote.height else voted_header.hash
        weights, choice = voter_weights(replica, parent), vote.block_hash
        if weights is None:  # the parent's state is pruned, so the vote cannot be judged
            return ""
        quorum, faults = quorum_of(replica.world), faults_of(replica.world)
        previous = _RoundShares(self._received.in_round(replica, vote.height, vote.round - 1), weights)
        # The cases are a confirming round, a choosing round, and a round of the one-phase protocol. Each finds out
        # whether some quorum among the previous round's votes permits this vote.
        if has_two_phases(replica.world) and vote.round % 2:
            current = _RoundShares(self._received.in_round(replica, vote.height, vote.round), weights)
            own_share = Fraction(weights.get(vote.voter, 0), sum(weights.values()))
            # BAL-56: once enough others have voted in this round, the voter may copy a vote that has too much weight to
            # come from liars alone.
            if current.turnout - own_share > 2 * quorum - 1 and current.support(choice) - own_share > faults:
                return ""
            if choice != parent:  # BAL-48: a confirmation needs more than (1 + faults) / 2 of the choices
                return "" if 2 * previous.support(choice) > 1 + faults else "too few chose it, and too few confirmed it"
            # BAL-49: a blank vote needs a quorum in which no candidate has that many choices.
            is_permitted = previous.least_opposition() > quorum - (1 + faults) / 2
        elif has_two_phases(replica.world):
            # BAL-50: confirmations of more than `lock_threshold` force the choice. Every `LEADER_PERIOD`-th round has a
            # leader, whose choice yields only to twice as many confirmations.
            lock_threshold = faults if vote.round % LEADER_PERIOD else 2 * faults  # BAL-59
            # Either the choice itself was confirmed, or no rival was confirmed enough to force it. Blank is no rival.
            is_permitted = (
                previous.support(choice) > faults or previous.least_opposition(choice, parent) > quorum - lock_threshold
            )
        else:
            # BAL-33: each other candidate has so many votes against it that no node can have elected it.
            is_permitted = previous.least_opposition(choice) >= 1 - quorum + faults
        if previous.turnout <= quorum:
            return "too few have voted in the round before"
        return "" if is_permitted else "the round before binds it to another candidate"


class StoredCandidates(Checker):
    """Invariant: blocks without a certificate are not stored on old parents, nor beyond what votes pay for.

    Otherwise miners could fill a node's memory with candidates. The second bound is checked for siblings of canonical
    blocks: their parent has an elected child already, so only votes can admit them (BAL-40, BAL-57, BAL-58). For
    example, voters with a quarter of the weight pay for 16 of them at a height.
    """

    def __init__(self, received: ReceivedVotes) -> None:
        self._received = received
        self._stored: set[tuple[int, bytes]] = set()  # (place, block hash)
        # place -> height -> blocks that only votes can have admitted since the replica's start.
        self._admitted_by_votes: dict[int, dict[int, list[bytes]]] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        match event:
            case Received(message=Candidate(block=Block(header=header))) | BlockReceived(block=Block(header=header)):
                is_new = (replica.place, header.hash) not in self._stored
                if is_new and replica.honest and replica.chain.header(header.hash) is not None:
                    self._stored.add((replica.place, header.hash))
                    is_elected = any(type(effect) is Certify and effect.block_hash == header.hash for effect in effects)
                    # Exempt a block that has a certificate, or whose arrival has moved the head.
                    if not (is_elected or invariants.adopted(effects) or replica.chain.certificate(header.hash)):
                        self._check(replica, header)
            case Sealed(header=header):  # the replica mined this block itself
                self._stored.add((replica.place, header.hash))
            case Started():
                self._admitted_by_votes.pop(replica.place, None)

    def _check(self, replica: Replica, header: Header) -> None:
        """Check both bounds for a newly stored candidate, and count it if it is a canonical block's sibling."""
        depth = replica.chain.head.number - header.number
        canonical = replica.chain.canonical(header.number)
        if depth >= RECENT_HEIGHTS:
            detail = f"{replica.name} stores a candidate without a certificate {depth} blocks below its head"
            raise Violation("memory", detail, replica.number)
        weights = voter_weights(replica, replica.chain.head.hash)
        if canonical is None or canonical.parent_hash != header.parent_hash or weights is None:
            return
        blocks = self._admitted_by_votes.setdefault(replica.place, {}).setdefault(header.number, [])
        blocks.append(header.hash)
        rounds = self._received.at_height(replica, header.number).values()
        voters = {voter for votes in rounds for block_hash in blocks for voter in votes.get(block_hash, ())}
        # Allow one extra block, since stakes may have changed after the first of these blocks was admitted.
        limit = VOTED_CANDIDATES_PER_HEIGHT * weigh(weights, voters) // sum(weights.values()) + 1
        if len(blocks) > limit:
            detail = f"{replica.name} stores {len(blocks)} candidates beside block {header.number}"
            raise Violation("memory", f"{detail}; their votes pay for at most {limit}", replica.number)


# The checks that also apply in simulations of full nodes, and not only of bare engines.
ON_NODES = invariants.OnNodes(certificates=Certificates)
