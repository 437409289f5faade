"""Boundary-value tests of `ballot`: voters and weights, elections, candidate times and timeouts.

In `ballot`, miners propose *candidate* blocks, each with a *claimed* time, and stakeholders elect one. The hunt
(randomised testing) calls `ask` with a `Case`: the parameters and stakes of one chain. Each `_check_*` function drives
a single engine and compares it with the rules BAL-n of spec/ballot.md, by `expect(description, actual, expected)`.

A voter collects candidates for a time (the *window*), votes in round 0, and goes on to further rounds until one is
elected. The `quorum` is the fraction of the voters that an election must exceed. There are two versions of voting:

- Version 1 weighs voters by their rank in stake, and counts turnout by heads. Any round can elect.
- Version 2 (`by_stake`) uses stake for both. From a quorum of 1/2 on it has *two phases*: votes of even rounds *choose*
  a candidate, and votes of odd rounds *confirm* and thereby elect it.

Elections are checked after each single vote, and at two heights, because the voters come from the parent block's *roll*
(validator registry), which a block may change.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from fractions import Fraction
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Draft
from raclette.engine.effects import Fetch, Publish, SetTimer
from raclette.engine.events import Event, Received, Started, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.lab.hunt.boundary_values.case import (
    CHAIN_ID,
    EARLY,
    GENESIS,
    REFUSED,
    SEAL,
    SIGNATURES,
    TAKEN,
    Case,
    expect,
    verdict,
)
from raclette.primitives.errors import PeerFault
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND
from raclette.protocols.ballot.certificate import encode_certificate, make_certificate
from raclette.protocols.ballot.lab.reference import rank_weights, stake_weights
from raclette.protocols.ballot.messages import Vote
from raclette.protocols.ballot.rules import extra_data
from raclette.sim.harness.replica import feed

_STREAM = 123  # selects this module's sequence of random numbers
PEER = b"\x0c" * 32  # the node id from which all messages arrive, whoever signed them
HEIGHTS, CANDIDATES = 2, 3  # elections in a row, and candidates in each
TRANSACTIONS_MAX = 12  # only limits of transactions below this are tested
# For `_check_later_choice`: the number of equal voters, and pairs of (quorum, tolerated Byzantine share).
VOTERS, QUORUMS = 10, (("2/3", "1/10"), ("4/5", "1/5"))
# BAL-59: rounds that are multiples of `LEADER_PERIOD` have a leader, which votes when its round timer fires for the
# third time. A voter that lacks the leader's vote chooses for itself at the sixth time.
LEADER_PERIOD, LEADER_TIMER, FOLLOWER_TIMER = 8, 3, 6


class EngineDriver:
    """One engine under test, by default an observer, and the candidates delivered to it.

    An observer has no vote. Nothing happens by itself: a test advances `now_ms`, fires timers, and signs all other
    voters' votes. Header timestamps are in seconds, claimed times in ms, and the times of events in ns.
    """

    def __init__(self, case: Case, number: int | None = None) -> None:
        self.case = case
        self.parameters = case.read  # the parsed genesis parameters
        # `number` is the node's index; the one after the last gives an observer.
        self.engine, self.chain = case.engine(case.nodes if number is None else number)
        self.builder = LightChain(CHAIN_ID, GENESIS)  # a second chain, on which the test builds its blocks
        self.now_ms = GENESIS.timestamp * 1_000
        self.by_stake = self.parameters.voting_version == 2
        # The first round whose votes elect. With two phases, round 0 only chooses and round 1 confirms (BAL-47).
        self.electing_round = 1 if self.by_stake and 2 * Fraction(self.parameters.quorum) >= 1 else 0
        self._candidates: dict[bytes, Any] = {}  # candidate messages by block hash, to answer a `Fetch`
        self.handle(Started(self.now_ms * MILLISECOND))

    def handle(self, event: Event) -> list[Any]:
        """Pass an event to the engine, apply its effects to the chain, and return them."""
        return list(feed(self.engine, self.chain, event))

    def deliver(self, message: Any) -> list[Any]:
        """Deliver a peer's message, and the candidates that the engine asks for then."""
        effects = self.handle(Received(self.now_ms * MILLISECOND, PEER, message))
        for wanted in [effect.block_hash for effect in effects if isinstance(effect, Fetch)]:
            if wanted in self._candidates:
                effects += self.handle(Received(self.now_ms * MILLISECOND, PEER, self._candidates[wanted]))
        return effects

    def weights(self, roll: Sequence[Member]) -> dict[bytes, Fraction]:
        """Return each voter's weight by the rules of this chain."""
        return stake_weights(roll) if self.by_stake else rank_weights(roll)

    def deliver_candidate(self, parent: Header, miner: int, transactions: int = 0, age_ms: int = 0) -> Block:
        """Build, seal and deliver a block on `parent` that claims to be `age_ms` old.

        `miner` is a small number that makes siblings differ. It also advances the clock by so many ms, so that they
        arrive at different times. The block has `transactions` dummy transactions.
        """
        # The parent's timestamp is its claimed time rounded down. Put the clock and the new claim safely after that.
        self.now_ms = max(self.now_ms, parent.timestamp * 1_000 + 2_000) + miner
        claimed = max(self.now_ms - age_ms, parent.timestamp * 1_000 + 1_001)
        for number in range(transactions):
            self.builder.submit(b"border %d" % number)
        draft = Draft(
            timestamp=claimed // 1_000,
            beneficiary=bytes(20),
            difficulty=max(1, self.parameters.initial_difficulty // self.parameters.candidates),
            extra_data=extra_data(bytes((miner,)) * 32, claimed),
            transactions_max=transactions,
        )
        unsealed = self.builder.build(parent, draft)
        block = Block(SEAL.seal(unsealed.header), unsealed.transactions)
        self.builder.check(block)  # stores it as a possible parent
        # The empty bytes stand for the parent's certificate, which is left out.
        self._candidates[block.hash] = self.engine.core.codec.make_candidate(block.header, b"").with_block(block)
        self.deliver(self._candidates[block.hash])
        return block

    def vote(self, voter: bytes, block: Header) -> Vote:
        """Sign a vote of the electing round."""
        return self.vote_in(block.number, self.electing_round, voter, block.hash)

    def vote_in(self, height: int, round_number: int, voter: bytes, block_hash: bytes) -> Vote:
        """Sign a vote of any round."""
        unsigned: Vote = self.engine.core.codec.make_vote(height, round_number, block_hash, voter, b"")
        signature = SIGNATURES.signer(voter).sign(unsigned.claim.digest)
        signed: Vote = self.engine.core.codec.make_vote(height, round_number, block_hash, voter, signature)
        return signed

    def fire_timer(self, timer: str, after_ms: int) -> list[Vote]:
        """Fire a timer, and return the votes that the engine publishes."""
        self.now_ms += after_ms
        effects = self.handle(TimerFired(self.now_ms * MILLISECOND, timer))
        return [one.message for one in effects if isinstance(one, Publish) and isinstance(one.message, Vote)]


def draw_parameters(random: Random, nodes: int) -> dict[str, Any]:
    """Draw the quorum: fractions that numbers or weights of voters can meet exactly, and some that they cannot."""
    return {"quorum": random.choice(("0/1", "1/5", "1/3", "1/2", "1/2", "3/5", "2/3", "2/3", "5/7", "4/5", "99/100"))}


def ask(case: Case) -> None:
    """Test all rules on one case. Raises Violation."""
    random, driver = Random(case.seed, _STREAM), EngineDriver(case)
    _check_voters_and_rewards(driver)
    _check_headers(driver, random)
    if driver.parameters.transactions_max < TRANSACTIONS_MAX:
        _check_transaction_limit(EngineDriver(case))
    _check_round_timeouts(EngineDriver(case))
    _check_first_choice(case, random)
    _check_later_choice(case, random)
    # A split vote may elect nothing, which leaves no parent for the next height.
    parent = GENESIS
    for height in range(1, HEIGHTS + 1):
        block = _check_election(driver, parent, case.roll(height - 1), random)
        if block is None:
            return
        parent = block


def _check_voters_and_rewards(driver: EngineDriver) -> None:
    """Check the list of voters, the block rewards, and that sync compares branches by length (BAL-39)."""
    voters = sorted(node_id for node_id, weight in driver.weights(driver.case.roll()).items() if weight)
    expect("validators", list(driver.engine.validators()), voters)
    rewards = [driver.engine.reward(number) for number in (0, 1, 1 << 40)]
    expect("rewards", rewards, [0, driver.parameters.reward, driver.parameters.reward])
    expect("what a block weighs for sync", driver.engine.weight(GENESIS), 1)


def _check_headers(driver: EngineDriver, random: Random) -> None:
    """Check header validation (BAL-4 to BAL-8)."""
    parameters, limit = driver.parameters, driver.parameters.future_limit_ms
    parent_ms = GENESIS.timestamp * 1_000
    # A claim may be `limit` ms ahead of the clock. Setting the clock back moves that boundary near the parent's time.
    now_ms = parent_ms + random.choice((0, 1, 5_000)) - random.choice((0, limit, limit + 2))
    difficulty = max(1, parameters.initial_difficulty // parameters.candidates)

    def verdict_on(claimed: int, difficulty: int, offset_s: int = 0) -> str:
        """Return TAKEN, EARLY or REFUSED for a header whose timestamp is `offset_s` off its claimed time."""
        extra = extra_data(bytes(32), claimed)
        header = Header(GENESIS.hash, 1, claimed // 1_000 + offset_s, difficulty=difficulty, extra_data=extra)
        return verdict(driver.engine, SEAL.seal(header), GENESIS, lambda block_hash: None, now_ms * MILLISECOND)

    for claimed in {parent_ms - 1, parent_ms, parent_ms + 1, parent_ms + 2, now_ms + limit, now_ms + limit + 1}:
        if claimed <= parent_ms:
            wanted = REFUSED
        elif claimed == parent_ms + 1 or claimed <= now_ms + limit:  # the earliest valid time is never too early
            wanted = TAKEN
        else:
            wanted = EARLY
        description = f"a candidate {claimed - parent_ms} ms after its parent, {claimed - now_ms} ms from now"
        expect(description, verdict_on(claimed, difficulty), wanted)
    expect("a candidate that is easier", verdict_on(parent_ms + 1, difficulty - 1), REFUSED)
    doubled = TAKEN if driver.by_stake else REFUSED  # version 2 allows any number of doublings (BAL-53)
    expect("a candidate that is twice as hard", verdict_on(parent_ms + 1, 2 * difficulty), doubled)
    expect("a candidate that is three times as hard", verdict_on(parent_ms + 1, 3 * difficulty), REFUSED)
    expect("a candidate whose two times differ", verdict_on(parent_ms + 1, difficulty, offset_s=1), REFUSED)


def _check_transaction_limit(driver: EngineDriver) -> None:
    """Check the transaction limit (BAL-9)."""
    limit = driver.parameters.transactions_max
    for miner, (count, is_accepted) in enumerate(((limit, True), (limit + 1, False)), 1):
        block = driver.deliver_candidate(GENESIS, miner, count)
        expect(f"a candidate of {count} transactions", driver.chain.header(block.hash) is not None, is_accepted)


def _check_round_timeouts(driver: EngineDriver) -> None:
    """Check that round timeouts double up to their cap and reset at the next head (BAL-13, BAL-31)."""
    parameters, parent = driver.parameters, GENESIS
    wanted = [min(parameters.round_cap_ms, parameters.round_ms * 2**number) for number in range(6)]
    for height in (0, 1):
        block, voters = driver.deliver_candidate(parent, miner=1).header, driver.weights(driver.case.roll(height))
        driver.now_ms += parameters.window_ms
        # End the window for candidates, then each round in turn, and collect the round timers that the engine sets.
        name, timeouts_ms = "ballot/window", list[int]()
        for _ in wanted:
            effects = driver.handle(TimerFired(driver.now_ms * MILLISECOND, name))
            name = "ballot/round"
            timers = [effect for effect in effects if isinstance(effect, SetTimer) and effect.name == name]
            timeouts_ms += [timer.delay // MILLISECOND for timer in timers]
            driver.now_ms += timeouts_ms[-1] if timeouts_ms else 0
        # No timer is shorter than 20 ms (REP-9 in spec/repetition.md).
        expect(f"how long each round at height {height + 1} lasts", timeouts_ms, [max(20, ms) for ms in wanted])
        for voter in voters:
            driver.deliver(driver.vote(voter, block))
        is_elected = driver.chain.head.hash == block.hash
        has_two_phases = driver.electing_round > 0
        # There is no reset to test without a new head, or with two phases, where the timeout is not reset (BAL-55).
        if not is_elected or has_two_phases:
            return
        parent = block


def _check_first_choice(case: Case, random: Random) -> None:
    """Check that the vote goes to the earliest candidate (BAL-14, BAL-15), or the lowest hash (BAL-53).

    Version 1 takes the earliest, but against backdating, a claim counts as at most `claim_bound_ms` before the arrival.
    Version 2 takes the hardest; these candidates are equally hard, so the hash decides.
    """
    # An account with less than a trillionth of the stake has no vote (BAL-45).
    voters = [number for number, stake in enumerate(case.stakes) if 10**12 * stake >= sum(case.stakes) > 0]
    if not voters:
        return
    driver = EngineDriver(case, random.choice(voters))
    ranks: list[tuple[int, bytes]] = []  # each candidate's (time that counts, hash); the least wins
    bound = driver.parameters.claim_bound_ms
    for miner in range(1, CANDIDATES + 1):
        block = driver.deliver_candidate(
            GENESIS, miner, age_ms=random.choice((0, bound - 1, bound, bound + 1, 2 * bound))
        )
        claimed = int.from_bytes(block.header.extra_data[8:], "big")  # It follows the miner's tag of 8 bytes.
        ranks.append((0 if driver.by_stake else max(claimed, driver.now_ms - bound), block.hash))
    chosen = [
        vote.block_hash for vote in driver.fire_timer("ballot/window", driver.parameters.window_ms) if vote.round == 0
    ]
    _, best_hash = min(ranks)
    expect(f"who is voted for, with a bound of {bound} ms", chosen, [best_hash])


def _check_later_choice(case: Case, random: Random) -> None:
    """Check which candidate a voter chooses after a round without an election, and when (BAL-50, BAL-59).

    The other voters' votes of the two preceding rounds make the engine skip to the tested round. Each of three
    candidates stands for one reason to choose: it had most votes, some voters confirmed it, or the leader chose it.
    """
    quorum, faults = random.choice(QUORUMS)
    parameters = {"voting_version": 2, "quorum": quorum, "faults": faults}
    # Equal stakes, which no block changes (`moved`).
    case = replace(case, nodes=VOTERS, parameters=parameters, stakes=(1,) * VOTERS, moved=())
    # The round under test, without or with a leader.
    tested_round = random.choice((LEADER_PERIOD // 2, LEADER_PERIOD, 2 * LEADER_PERIOD))
    # Draw the leader by BAL-59: the voter at a pseudo-random point of the total weight.
    total = int(sum(stake_weights(case.roll()).values()))
    point = int.from_bytes(sha256(GENESIS.hash + tested_round.to_bytes(8))) % total
    has_leader = tested_round % LEADER_PERIOD == 0
    leader = case.ids[point * VOTERS // total] if has_leader else None  # the ids are sorted, and weigh the same
    tested_voter = leader if leader and random.chance(1, 4) else random.choice(case.ids)
    driver = EngineDriver(case, case.ids.index(tested_voter))
    others = [voter for voter in case.ids if voter != tested_voter]
    blocks = [driver.deliver_candidate(GENESIS, miner).hash for miner in range(1, CANDIDATES + 1)]
    popular, confirmed, leaders_choice = blocks  # a failure names them candidates 0, 1 and 2
    driver.fire_timer("ballot/window", driver.parameters.window_ms)
    confirmations = random.below(VOTERS // 2)
    faulty_voters = Fraction(faults) * VOTERS
    # Two rounds earlier, most weight goes to `popular`. In the round before, a minority confirms `confirmed`, and the
    # others vote blank, which is a vote for the parent.
    for index, voter in enumerate(others):
        earlier_choice = (popular, confirmed, popular, leaders_choice)[index % 4]
        driver.deliver(driver.vote_in(1, tested_round - 2, voter, earlier_choice))
        driver.deliver(driver.vote_in(1, tested_round - 1, voter, confirmed if index < confirmations else GENESIS.hash))
    # The engine must vote for `choice` when its round timer has fired `due_timer` times.
    if leader is None:
        due_timer = 1
    elif leader == tested_voter:
        due_timer = LEADER_TIMER
    else:
        due_timer = FOLLOWER_TIMER
    # Confirmations decide if they exceed the tolerated faults; to overrule a leader, twice that number.
    choice = confirmed if confirmations > faulty_voters else popular
    if leader is not None and leader != tested_voter and random.chance(2, 3):
        driver.deliver(driver.vote_in(1, tested_round, leader, leaders_choice))
        due_timer = 1  # with the leader's vote, there is nothing to wait for
        choice = confirmed if confirmations > 2 * faulty_voters else leaders_choice
    cast: list[tuple[int, int]] = []  # the engine's votes in the tested round, as (timers fired, candidate)
    for timer in range(1, due_timer + 1):
        votes = driver.fire_timer("ballot/round", driver.parameters.round_ms)
        cast += [(timer, blocks.index(vote.block_hash)) for vote in votes if vote.round == tested_round]
    what = (
        f"timer and candidate of the choice in round {tested_round}, after {confirmations} confirmations of candidate 1"
    )
    expect(what, cast, [(due_timer, blocks.index(choice))])


def elected_by(
    votes: Mapping[bytes, bytes], weights: Mapping[bytes, Fraction], quorum: Fraction, *, by_stake: bool = False
) -> bytes | None:
    """Return the block that registered voters' `votes` elect, if any (BAL-22 to BAL-24, BAL-46).

    The turnout must exceed the quorum, by stake or else by heads. The heaviest block wins, and in a tie the lowest
    hash. From a quorum of 1/2 on, the winner's own weight must exceed the quorum too.
    """
    one_each = {voter: Fraction(1) for voter in weights}
    counted = weights if by_stake else one_each
    if sum(counted[voter] for voter in votes) <= quorum * sum(counted.values()):
        return None
    support: dict[bytes, Fraction] = {}
    for voter, block in votes.items():
        support[block] = support.get(block, Fraction(0)) + weights[voter]
    best = min(support, key=lambda block: (-support[block], block))
    return best if 2 * quorum < 1 or support[best] > quorum * sum(weights.values()) else None


def _check_election(driver: EngineDriver, parent: Header, roll: Sequence[Member], random: Random) -> Header | None:
    """Deliver votes one by one, some from non-voters, checking the head; return the elected header or None."""
    weights, quorum = driver.weights(roll), Fraction(driver.parameters.quorum)
    weights = {voter: weight for voter, weight in weights.items() if weight}
    unit = 1 if driver.by_stake else 10  # certificates of voting version 1 count tenths
    blocks = [driver.deliver_candidate(parent, miner).header for miner in range(1, CANDIDATES + 1)]
    favourite = random.choice(blocks)
    votes: dict[bytes, bytes] = {}  # voter -> block hash
    certified_weight: dict[bytes, Fraction] = {}  # of each block that has been elected
    cast: list[Vote] = []
    head = parent  # the head that the rules demand; it stays `parent` until the first election
    signers = [*(member.node_id for member in roll), b"\x0d" * 32]  # the last one is not on the roll
    for voter in random.sample(signers, len(signers)):
        block = favourite if random.chance(3, 4) else random.choice(blocks)
        driver.deliver(driver.vote(voter, block))
        if voter in weights:
            votes[voter] = block.hash
            cast.append(driver.vote(voter, block))
        elected = elected_by(votes, weights, quorum, by_stake=driver.by_stake)
        # From a quorum of 2/3 on, the first election is final (BAL-30). Below, a heavier certificate moves the head.
        if elected is not None and (3 * quorum < 2 or head is parent):
            certified_weight[elected] = sum((weights[one] for one in votes if votes[one] == elected), Fraction(0))
            best = min(certified_weight, key=lambda block_hash: (-certified_weight[block_hash], block_hash))
            if head is parent:
                _check_certificate(driver, parent, blocks, cast, elected, int(unit * certified_weight[elected]))
            head = next(one for one in blocks if one.hash == best)
        description = f"the head after {len(votes)} of {len(weights)} votes with a quorum of {quorum}"
        expect(description, driver.chain.head.hash.hex()[:8], head.hash.hex()[:8])
    return None if head is parent else head


def _check_certificate(
    driver: EngineDriver, parent: Header, blocks: Sequence[Header], cast: Sequence[Vote], elected: bytes, weight: int
) -> None:
    """Check that a newcomer accepts the electing votes, but not one less or a wrong weight (BAL-26).

    The newcomer is a new engine that sees the votes only in a certificate. The last vote in `cast` has completed the
    election, and `weight` is the winner's support in the certificate's unit.
    """
    if parent is not GENESIS:
        return  # a newcomer has only genesis
    offers = (  # (description, votes, the weight that the certificate states, whether it is valid)
        ("all", cast, weight, True),
        ("all but the last", cast[:-1], weight, False),
        ("all", cast, weight + 1, False),
    )
    for what, votes, claimed_weight, is_accepted in offers:
        newcomer = EngineDriver(driver.case)
        for miner in range(1, CANDIDATES + 1):  # the same calls build the same candidates as `driver` has
            newcomer.deliver_candidate(parent, miner)
        try:
            data = encode_certificate(make_certificate(claimed_weight, driver.electing_round, votes))
            newcomer.deliver(newcomer.engine.core.codec.make_elected(1, elected, data))
        except PeerFault:
            pass  # The codec already refuses it, for example because it has no votes.
        detail = f"a certificate with {what} of {len(cast)} votes that says {claimed_weight}"
        expect(detail, newcomer.chain.head.hash == elected, is_accepted)
