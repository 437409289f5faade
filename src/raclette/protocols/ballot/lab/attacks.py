"""Attacks of a Byzantine `ballot` voter (the *liar*) in simulations, and its cheap messages about old blocks.

A *plan* is a stateful attack that the hunt (randomised testing) selects by its name in `PLANS`. Its method `say` maps
receivers to replacements for a message of the liar's own engine. The plans here also send messages periodically.

The liar sees all messages and timers, and has its own links without delay. It signs for its node and its *pseudonyms*:
registered voters without a node. A *candidate* is a mined block that stands for election (spec/ballot.md). If voting
has *two phases*, even rounds choose a candidate and odd ones confirm it.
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
# Times in ns at which a timed vote may arrive, relative to a voter's round timer; 1 is drawn twice as often.
TIMER_OFFSETS_NS = (-5 * MILLISECOND, -1, 1, 1)
# A *stock* is a batch of candidates on one parent. These are its possible sizes, the possible depths of the parent
# below the head, and the number of stocks that a liar makes.
STOCK_SIZES, STOCK_DEPTHS, STOCK_COUNT = (4, 12, 24), (0, 1, 2, 5, 9, 12), 5


def signed_vote(codec: Codec, signer: Signer, height: int, round_number: int, block_hash: bytes) -> Vote:
    """Sign a vote."""
    fields = (height, round_number, block_hash, signer.public_key)
    # A vote with an empty signature gives the digest to sign.
    return codec.make_vote(*fields, signer.sign(codec.make_vote(*fields, b"").claim.digest))


def cheap_candidate(chain: ChainView, parent: Header, difficulty: int, seal: IdealSeal, serial: int) -> Candidate:
    """Return a valid, empty candidate on `parent`; each `serial` gives another one."""
    claimed = claimed_ms(parent) + 1  # the creation time that the miner states, in ms
    # The serial number is the beneficiary's address, and the miner's tag in the extra data is zero.
    draft = Draft(
        claimed // MS_PER_S, serial.to_bytes(20, "big"), difficulty, extra_data(bytes(8), claimed), transactions=()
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
    rival, height = candidate.header.hash, old.number + 1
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
        self._replica, self._random, self._world = replica, random, replica.world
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
        super().__init__(replica, random, period_ms=replica.world.parameters["round_ms"] // 4 + 1)
        # Once honest voters are past `_last_round`, the liar votes in `_far_round_count` much higher rounds. Nodes keep
        # only a voter's four highest rounds (BAL-52), so that can remove the votes on which earlier rounds were opened.
        self._last_round, self._far_round_count = random.between(1, 9), random.between(0, 6)
        self._voted: set[tuple[int, int]] = set()  # (height, round)

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        return dict.fromkeys(receivers, ())

    def act(self) -> None:
        """Find the honest voters' highest round and favourite candidate in their last messages, and vote there."""
        voters = self._world.voters
        head = max((voter.chain.head for voter in voters), key=lambda header: header.number)
        height = head.number + 1
        recent = [(voter, sent) for voter in voters for sent in voter.sent[-64:] if isinstance(sent, Vote)]
        votes = [vote for voter, vote in recent if vote.voter == voter.node_id and vote.height == height]
        # A vote for the head, which is the candidates' parent, is a blank vote.
        vote_counts = Counter(vote.block_hash for vote in votes if vote.block_hash != head.hash)
        if not vote_counts:
            return
        top_round, favourite = max(vote.round for vote in votes), vote_counts.most_common(1)[0][0]
        if top_round > self._last_round:
            for offset in range(self._far_round_count):
                far_round = self._last_round + 20 + offset  # well beyond the honest voters' rounds
                self._vote(delay_ns=0, height=height, round_number=far_round, block_hash=favourite)
            return
        timer_deadlines = [voter.timers[ROUND] for voter in voters if ROUND in voter.timers]
        delay_ns = (
            self._random.choice(timer_deadlines) + self._random.choice(TIMER_OFFSETS_NS) - self._world.now
            if timer_deadlines
            else 0
        )
        if top_round % 2 and has_two_phases(self._world):
            # This round confirms a choice (BAL-47). A blank vote adds to its turnout without helping to elect.
            self._vote(delay_ns=0, height=height, round_number=top_round + 1, block_hash=favourite)
            self._vote(max(0, delay_ns), height, top_round, head.hash)
        else:
            self._vote(max(0, delay_ns), height, top_round, favourite)

    def _vote(self, delay_ns: int, height: int, round_number: int, block_hash: bytes) -> None:
        if (height, round_number) not in self._voted:
            self._voted.add((height, round_number))
            votes = [signed_vote(self._codec, signer, height, round_number, block_hash) for signer in self._signers]
            self._send(delay_ns, self._world.voters, votes)


class Stockpile(_Attack):
    """Plan that mines stocks of cheap candidates on the head or below it, and replays them with or without votes.

    It tests the limits on stored candidates (BAL-57, BAL-58). The liar's identities take turns to sign. To avoid
    equivocation, a vote names a new far height, or with two phases a new round of its candidate's height.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        super().__init__(replica, random, period_ms=3 * replica.world.parameters["window_ms"])
        self._stocks: list[list[Candidate]] = []
        self._serial = 0  # counts sent candidates; selects each vote's signer, and its round or height

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        return {}  # the engine's own messages go out unchanged

    def act(self) -> None:
        chain, random, world = self._replica.chain, self._random, self._world
        if len(self._stocks) < STOCK_COUNT:
            parent = below(chain, chain.head, random.choice(STOCK_DEPTHS))
            # Each stock has its own range of 256 serial numbers.
            difficulty, first = Parameters.model_validate(world.parameters).difficulty, 256 * len(self._stocks)
            serials = range(first, first + random.choice(STOCK_SIZES))
            self._stocks.append([cheap_candidate(chain, parent, difficulty, world.seal, serial) for serial in serials])
        vote_mode, messages = random.choice(("none", "own height", "far height")), list[Message]()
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
