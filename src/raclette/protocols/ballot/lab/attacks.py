"""Attacks of a Byzantine `ballot` voter (the *liar*) in simulations, and its cheap messages about old blocks.

In `ballot` (spec/ballot.md), miners make *candidate* blocks, and registered voters elect one per height, in rounds. If
voting has *two phases*, even rounds choose a candidate and odd ones confirm it. `TimedVotes` attacks the progress of an
election, `Stockpile` a node's memory, and `old_block_messages` its processing time.

The two classes are *plans*: stateful attacks that randomised tests select from `PLANS`. The liar's node still runs an
honest engine. For each of its messages, the plan's `say` returns replacements by receiver's index: an empty sequence
withholds the message, and a receiver without an entry gets the original. `act` sends the plan's own messages.

The liar sees all messages and timers, and has its own links without delay. It signs for its node and its *pseudonyms*:
registered voters without a node.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView, Draft
from raclette.engine.message import Message
from raclette.lab.hunt.engines.plans import MakePlan, PlannedMessage
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Signer
from raclette.primitives.units import MILLISECOND
from raclette.protocols.ballot.certificate import encode_certificate, make_certificate
from raclette.protocols.ballot.codec import Codec
from raclette.protocols.ballot.lab.reference import has_two_phases, pseudonyms_of
from raclette.protocols.ballot.messages import Candidate, Vote
from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.ballot.rules import MS_PER_S, claimed_ms, extra_data
from raclette.protocols.ballot.voter import ROUND
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim.harness.adversary import FAR, below
from raclette.sim.harness.replica import Replica

TIMED_VOTES, STOCKPILE = "timed-votes", "stockpile"
# When a timed vote arrives, in ns after a voter's round timer. The repeated 1 makes early and late equally likely.
TIMER_OFFSETS_NS = (-5 * MILLISECOND, -1, 1, 1)
# A *stock* is a batch of candidates on one parent. Its size, and its parent's depth below the head, are drawn from:
STOCK_SIZES = (4, 12, 24)
STOCK_DEPTHS = (0, 1, 2, 5, 9, 12)
STOCK_COUNT = 5  # the stocks that a liar makes in all


def signed_vote(codec: Codec, signer: Signer, height: int, round_number: int, block_hash: bytes) -> Vote:
    """Sign a vote."""
    fields = (height, round_number, block_hash, signer.public_key)
    # A vote with an empty signature gives the digest to sign.
    return codec.make_vote(*fields, signer.sign(codec.make_vote(*fields, b"").claim.digest))


def cheap_candidate(chain: ChainView, parent: Header, difficulty: int, seal: IdealSeal, serial: int) -> Candidate:
    """Return a valid, empty candidate on `parent`; each `serial` gives another one.

    It is cheap because `seal` supplies the proof of work at once, without simulated mining time.
    """
    claimed = claimed_ms(parent) + 1  # the creation time that the miner states, in ms
    draft = Draft(
        timestamp=claimed // MS_PER_S,
        beneficiary=serial.to_bytes(20, "big"),
        difficulty=difficulty,
        extra_data=extra_data(bytes(8), claimed),  # the miner's tag is zero
        transactions=(),
    )
    block = Block(seal.seal(chain.build(parent, draft).header))
    return Candidate(block.header, certificate=b"", proof=(), block=block)


def old_block_messages(
    chain: ChainView, parameters: Mapping[str, object], signer: Signer, seal: IdealSeal, old: Header
) -> Iterator[Message]:
    """Yield a voter's cheap messages about the old block `old`: a candidate, votes and certificates.

    They test that no message makes a node do work in proportion to its chain's length (BAL-57). The candidate is
    repeated after votes and certificates for it, since those may make the node admit it. All votes are of round 0.
    """
    codec, head = Codec(chain.chain_id), chain.head
    candidate = cheap_candidate(chain, old, Parameters.model_validate(parameters).difficulty, seal, head.number)
    rival, height = candidate.header.hash, old.number + 1  # it competes with the elected child of `old`
    yield candidate
    for vote_height in (height, head.number + 1):
        yield signed_vote(codec, signer, vote_height, 0, rival)
        yield candidate
    yield signed_vote(codec, signer, head.number + 1, 0, old.hash)
    # Announce the old block as elected with its true certificate, then the rival with a certificate of one vote.
    yield codec.make_elected(old.number, old.hash, chain.certificate(old.hash))
    one_vote_certificate = make_certificate(
        weight=1, round_number=0, votes=[signed_vote(codec, signer, height, 0, rival)]
    )
    yield codec.make_elected(height, rival, encode_certificate(one_vote_certificate))
    yield candidate


class _Attack(ABC):
    """Plan that acts every `period_ms` while its replica is up, from the replica's first message on."""

    def __init__(self, replica: Replica, random: Random, period_ms: int) -> None:
        self._replica, self._random = replica, random
        self._world = replica.world  # the simulated network and clock, with the protocol's `parameters`
        self._codec = Codec(replica.chain.chain_id)
        voter_ids = (replica.node_id, *pseudonyms_of(replica.chain.roll))  # `roll` is the registry of voters
        self._signers = [self._world.signatures.signer(voter_id) for voter_id in voter_ids]
        self._period_ns = period_ms * MILLISECOND
        self._world.at(0, self._tick)  # `at` takes a delay in ns

    def _tick(self) -> None:
        if self._replica.up and self._world.voters:  # `voters` are the honest voters that are up
            self.act()
        self._world.at(self._period_ns, self._tick)

    @abstractmethod
    def act(self) -> None:
        """Send what is due."""

    def _send(self, delay_ns: int, receivers: Sequence[Replica], messages: Sequence[Message]) -> None:
        """Deliver the messages in order, `delay_ns` from now."""
        for receiver in receivers:
            for message in messages:
                self._world.at(delay_ns, self._world.arrival(self._replica, receiver, message))


class TimedVotes(_Attack):
    """Plan that tries to make honest voters open round after round without electing a candidate.

    Its votes arrive just before or after a voter's round timer fires. It never votes twice in a round, and withholds
    all messages of its own engine.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        # Act about four times a round; the 1 keeps the period above zero.
        super().__init__(replica, random, period_ms=replica.world.parameters["round_ms"] // 4 + 1)
        # Once honest voters are past `_last_timed_round`, the liar votes in `_far_round_count` much higher rounds.
        # Nodes keep only a voter's four highest rounds (BAL-52), so that can remove the liar's earlier votes, which
        # helped to open later rounds.
        self._last_timed_round = random.between(1, 9)
        self._far_round_count = random.between(0, 6)
        self._voted: set[tuple[int, int]] = set()  # (height, round)

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        return dict.fromkeys(receivers, ())

    def act(self) -> None:
        """Find the honest voters' highest round and favourite candidate in their last messages, and vote there."""
        voters = self._world.voters
        head = max((voter.chain.head for voter in voters), key=lambda header: header.number)
        height = head.number + 1
        # `sent` is a voter's whole history, including relayed votes; 64 bounds how far back the liar looks.
        recent = [(voter, sent) for voter in voters for sent in voter.sent[-64:] if isinstance(sent, Vote)]
        votes = [vote for voter, vote in recent if vote.voter == voter.node_id and vote.height == height]
        # A vote for the head, which is the candidates' parent, is a blank vote.
        vote_counts = Counter(vote.block_hash for vote in votes if vote.block_hash != head.hash)
        if not vote_counts:
            return
        top_round = max(vote.round for vote in votes)
        favourite, _ = vote_counts.most_common(1)[0]
        if top_round > self._last_timed_round:
            for offset in range(self._far_round_count):
                far_round = self._last_timed_round + 20 + offset  # well beyond the honest voters' rounds
                self._vote(delay_ns=0, height=height, round_number=far_round, block_hash=favourite)
            return
        timer_deadlines = [voter.timers[ROUND] for voter in voters if ROUND in voter.timers]
        delay_ns = 0
        if timer_deadlines:  # aim at one voter's timer; all voters get the vote at that time
            arrival_ns = self._random.choice(timer_deadlines) + self._random.choice(TIMER_OFFSETS_NS)
            delay_ns = arrival_ns - self._world.now
        if top_round % 2 and has_two_phases(self._world):
            # This round confirms a choice (BAL-47). Vote ahead in the next round, and time a blank vote for this one:
            # it adds to the turnout that opens the next round (BAL-50), without helping to elect.
            self._vote(delay_ns=0, height=height, round_number=top_round + 1, block_hash=favourite)
            self._vote(max(0, delay_ns), height, top_round, head.hash)
        else:
            self._vote(max(0, delay_ns), height, top_round, favourite)

    def _vote(self, delay_ns: int, height: int, round_number: int, block_hash: bytes) -> None:
        """Send all honest voters this vote from each of the liar's identities, unless they have voted in the round."""
        if (height, round_number) not in self._voted:
            self._voted.add((height, round_number))
            votes = [signed_vote(self._codec, signer, height, round_number, block_hash) for signer in self._signers]
            self._send(delay_ns, self._world.voters, votes)


class Stockpile(_Attack):
    """Plan that mines stocks of cheap candidates on the head or below it, and replays them with or without votes.

    It tests the limits on stored candidates (BAL-57, BAL-58). The liar's identities take turns to sign. A vote
    names a new far height or its candidate's height. There, with two phases, it takes a new even round, which avoids
    equivocation. With one phase it always takes round 0, so an identity may sign conflicting votes.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        super().__init__(replica, random, period_ms=3 * replica.world.parameters["window_ms"])
        self._stocks: list[list[Candidate]] = []
        self._serial = 0  # counts sent candidates; selects each vote's signer, and its round or height

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        return {}  # the engine's own messages go out unchanged

    def act(self) -> None:
        """Mine a stock unless all are made, and send one of the two newest to at most two random honest voters."""
        chain, random, world = self._replica.chain, self._random, self._world
        if len(self._stocks) < STOCK_COUNT:
            parent = below(chain, chain.head, random.choice(STOCK_DEPTHS))
            difficulty = Parameters.model_validate(world.parameters).difficulty
            first = 256 * len(self._stocks)  # 256 exceeds all `STOCK_SIZES`, so stocks share no candidate
            serials = range(first, first + random.choice(STOCK_SIZES))
            self._stocks.append([cheap_candidate(chain, parent, difficulty, world.seal, serial) for serial in serials])
        vote_mode = random.choice(("none", "own height", "far height"))
        messages: list[Message] = []
        for candidate in random.choice(self._stocks[-2:]):
            self._serial += 1
            signer, header = self._signers[self._serial % len(self._signers)], candidate.header
            if vote_mode == "own height":
                round_number = 2 * self._serial if has_two_phases(world) else 0
                messages.append(signed_vote(self._codec, signer, header.number, round_number, header.hash))
            elif vote_mode == "far height":
                # `FAR` is beyond any honest height.
                messages.append(signed_vote(self._codec, signer, FAR + self._serial, 0, header.hash))
            messages.append(candidate)
        self._send(0, random.sample(world.voters, min(2, len(world.voters))), messages)


PLANS: Mapping[str, MakePlan] = {TIMED_VOTES: TimedVotes, STOCKPILE: Stockpile}
