"""Voting in the ballot protocol: when a node votes, for which candidate, and what it does if none is elected.

Miners produce competing children of the head, the *candidates*, and voters elect one. The head's *register* lists the
voters and their weights. After each new head, a voter collects candidates for a *window* (timer `WINDOW`), and votes
for the best in round 0. Until the head moves, the timer `ROUND` makes it retransmit votes and try further rounds.

Genesis sets the quorum (a fraction) and the *voting version*; version 2 weighs votes by stake. That gives three modes:

- Quorum below 1/2 (not `core.is_decisive`): the heaviest candidate wins, so round 0 is the only round.
- Otherwise, in version 1: the winner itself must exceed the quorum. If none does, `_vote_after_split` votes again.
- Otherwise, in version 2 (`core.two_phase`): even rounds choose, and odd rounds confirm; only confirmations elect.
  If round 0 splits between A and B, voters cast a *blank* vote in round 1, which names the head instead of a candidate.
  In round 2 they choose the heavier of the two, and in round 3 they confirm it.

A round has a *turnout* once more than the quorum has voted in it. It is *open* once the votes held justify voting in
it, usually by a turnout in the round before. `core.fault_bound` is the fraction of the weight that may be Byzantine.
BAL-n are rules of spec/ballot.md.
"""

from collections import Counter

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Broadcast, CancelTimer, Persist, Publish, Send, SetTimer
from raclette.primitives.units import MILLISECOND
from raclette.protocols.ballot import records
from raclette.protocols.ballot.admission import RankedCandidate
from raclette.protocols.ballot.codec import BALLOTS_MAX
from raclette.protocols.ballot.core import Core
from raclette.protocols.ballot.election import Votes, is_split, possibly_elected, support
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.ballot.messages import Ballots, Vote
from raclette.protocols.ballot.phases import (
    FOLLOWER_TIMERS,
    LEADER_TIMERS,
    agreed_candidate,
    is_confirmation,
    leader_of,
    locked_candidate,
    vote_to_copy,
)
from raclette.protocols.ballot.polls import Polls
from raclette.protocols.ballot.records import Restored
from raclette.protocols.ballot.vote_store import HEIGHTS_KEPT, ROUNDS_BEHIND
from raclette.protocols.ballot.weights import Register
from raclette.protocols.parameters import repeat_interval

WINDOW = "ballot/window"
ROUND = "ballot/round"
# BAL-31: up to this many votes are retransmitted to all voters at once; more go to `RECIPIENTS_PER_TURN` voters at a
# time.
REPEATED_MAX = 256
RECIPIENTS_PER_TURN = 8


class Voter:
    """One node's votes on the children of its head. The engine calls the `on_*` methods.

    `core` has the engine's shared state, and collects its effects. `polls` holds all candidates and votes, and decides
    the election. A node that is not registered, or not `core.active`, takes the same steps, but `_cast` does nothing.
    """

    def __init__(self, core: Core, polls: Polls, restored: Restored) -> None:
        self._core = core
        self._polls = polls
        # This node's votes: height -> round -> hash voted for. `restored` has what was persisted before a restart.
        self._own_votes = restored.votes
        # Candidates that we voted for, by the database key under which each is persisted.
        self._bodies = {records.body_key(block): block for block in restored.blocks}
        self._head: Header = core.chain.head
        # When the window of the current head ends.
        self._vote_at_ns = 0
        self._window_ended = False
        # If the window ends empty, the first candidate starts a second, short one. This is True while that runs.
        self._in_short_window = False
        # Whether a window on this head has ended with a candidate. It is also set on a node that has no vote.
        self.voting_started = False
        # The highest round that this node has reached at the height above its head.
        self.round = 0
        # How often the round timeout has been doubled.
        self._doublings = 0
        # Index, modulo their number, of the next voter to which `_retransmit_in_turn` sends.
        self._next_recipient = 0
        # For each round with a leader: the number of `ROUND` timeouts that we have waited in it (BAL-59).
        self._leader_timeouts: Counter[int] = Counter()
        polls.on_agreed = self._on_agreed  # called as votes are counted, so a confirmation needs no timeout

    # --- the window -----------------------------------------------------------------------------------------------

    def on_head(self, head: Header) -> None:
        """Open the candidate window for a new head (BAL-13)."""
        core = self._core
        self._head = head
        self._window_ended = self._in_short_window = self.voting_started = False
        self._leader_timeouts.clear()
        # BAL-55: with two phases, a new head undoes only one doubling, since the network may still be slow.
        self._doublings = max(0, self._doublings - 1) if core.two_phase else 0
        # After a restart or a reorganisation, we may already have voted at this height.
        self.round = max(self._own_votes.get(head.number + 1, {}), default=0)
        # While the round timeout is still doubled, the window lasts at least as long.
        window_ms = max(core.parameters.window_ms, self._round_timeout_ms() if self._doublings else 0)
        self._vote_at_ns = core.now + window_ms * MILLISECOND
        core.emit(CancelTimer(ROUND), SetTimer(WINDOW, self._vote_at_ns - core.now))

    def on_candidate(self, header: Header) -> None:
        """If the window ended without a candidate, wait briefly after the first one for its competitors (BAL-13)."""
        core = self._core
        awaits_first_candidate = self._window_ended and not self.voting_started and not self._in_short_window
        if not awaits_first_candidate or header.parent_hash != self._head.hash:
            return
        self._in_short_window = True
        # A miner can backdate a candidate by at most `claim_bound_ms`, so none that comes later can count as earlier.
        core.emit(SetTimer(WINDOW, core.parameters.claim_bound_ms * MILLISECOND))

    def on_window(self) -> None:
        """Vote at the end of the window, if there is a candidate."""
        core = self._core
        if core.now < self._vote_at_ns:
            # The timer fired too soon: it belongs to an earlier head, or the wall clock was set back, which freezes
            # `now`. Wait for the remainder only once, so that a frozen `now` cannot postpone the vote for ever.
            core.emit(SetTimer(WINDOW, self._vote_at_ns - core.now))
            self._vote_at_ns = core.now
            return
        self._window_ended, self._in_short_window = True, False
        candidates = self._polls.candidates(self._head.hash)
        if self.voting_started or not candidates:
            return
        self.voting_started = True
        # After a restart, the node may already be past round 0.
        if self.round == 0:
            self._cast(0, self._choose(candidates))
        self._start_round_timer()

    def _choose(self, candidates: list[RankedCandidate]) -> bytes:
        """Return the hash of the best candidate for round 0 (BAL-15).

        Version 1 prefers one with a transaction of this voter, unless the quorum is decisive: that would split votes.
        """
        core = self._core
        register = core.register(self._head)
        account = register.accounts.get(core.node_id) if register is not None else None
        prefers_own = not core.is_decisive and not core.by_stake  # `by_stake` means voting version 2.
        if prefers_own and account is not None and core.chain.pending_from(account):
            # `sends` tells whether the block contains a transaction from this account.
            with_own = [entry for entry in candidates if core.chain.sends(entry.block_hash, account)]
            candidates = with_own or candidates
        # Candidates sort best first: the earliest in version 1, the one with the highest difficulty in version 2.
        return min(candidates).block_hash

    def _cast(self, round_number: int, block_hash: bytes) -> None:
        """Persist and then send a vote, so that even after a crash there is only one per (height, round) (BAL-16).

        Does nothing if this node may not vote in that round, or lacks the candidate's body.
        """
        core, height = self._core, self._head.number + 1
        register = core.register(self._head)
        if not core.active or register is None or core.node_id not in register.weights:
            return
        # `may_vote` refuses a round that has an own vote, and a height or round that is too old.
        if not records.may_vote(self._own_votes, height, round_number):
            return
        is_blank = block_hash == self._head.hash  # BAL-49
        block = None if is_blank else core.chain.block(block_hash)
        if block is None and not is_blank:
            return
        records.remember(self._own_votes, height, round_number, block_hash)  # updates `_own_votes` in place
        if block is not None:
            self._persist_candidate(block)
        core.emit(Persist(records.vote_key(height), records.encode_votes(height, self._own_votes[height])))
        # `add_vote` counts the signed vote and publishes it. No peer delivered it, hence None.
        self._polls.add_vote(None, self._core.own_vote(height, round_number, block_hash))

    def _persist_candidate(self, block: Block) -> None:
        """Keep a candidate that we vote for, and forget those whose votes no longer count."""
        core, key = self._core, records.body_key(block)
        if key not in self._bodies:
            core.emit(Persist(key, block.encoded))
        self._bodies[key] = block
        expired = [body_key for body_key, body in self._bodies.items() if body.number <= block.number - HEIGHTS_KEPT]
        for old_key in expired:
            del self._bodies[old_key]
            core.emit(Persist(old_key, None))  # None deletes the record.

    def on_start(self) -> None:
        """Resend own votes after a restart, unchanged (BAL-38)."""
        height = self._head.number + 1
        for round_number, block_hash in list(self._own_votes.get(height, {}).items()):
            if self._core.active:
                vote = self._core.own_vote(height, round_number, block_hash)
                # Count the vote locally, and gossip it whether or not `add_vote` has done so.
                self._polls.add_vote(None, vote)
                self._core.emit(Publish(vote))

    # --- no candidate is elected ----------------------------------------------------------------------------------

    def _round_timeout_ms(self) -> int:
        parameters = self._core.parameters
        return min(parameters.round_ms << self._doublings, parameters.round_cap_ms)

    def _start_round_timer(self) -> None:
        # `repeat_interval` converts to nanoseconds and enforces a minimum.
        self._core.emit(SetTimer(ROUND, repeat_interval(self._round_timeout_ms())))

    def on_round(self) -> None:
        """Retransmit the held votes, and vote in the next round if it is open (BAL-31)."""
        core = self._core
        if self._round_timeout_ms() < core.parameters.round_cap_ms:
            self._doublings += 1
        self._retransmit()
        register = core.register(self._head)
        if register is not None and core.two_phase:
            self._vote_in_open_round(register)
        elif register is not None and core.is_decisive:
            self._vote_after_split(register)
        self._start_round_timer()

    def _retransmit(self) -> None:
        """Retransmit the votes of the latest rounds, and recover lost candidates (BAL-31, BAL-44)."""
        core, height = self._core, self._head.number + 1
        for block in [body for body in self._bodies.values() if body.header.parent_hash == self._head.hash]:
            if core.chain.header(block.hash) is None:  # BAL-44: the chain has forgotten what we voted for
                self._polls.add_block(None, block, from_store=True)  # exempt from the limits on candidates
        if not self._own_votes.get(height):
            self._retransmit_candidate()
        # Resend only our round and those that justify it, since a Byzantine voter can vote in any number of later ones.
        # Unlike `polls.round_votes`, `vote_store` leaves out the votes for candidates that we lack.
        first_round = self.round - (ROUNDS_BEHIND if core.two_phase else 1)
        votes = [
            vote
            for number in range(first_round, self.round + 1)
            for vote in self._polls.vote_store.votes(height, number).values()
        ]
        if len(votes) > REPEATED_MAX:
            self._retransmit_in_turn(votes)
        elif votes:
            core.emit(Broadcast(Ballots(tuple(votes))))

    def _retransmit_candidate(self) -> None:
        """Resend the best candidate when there is no own vote to resend (BAL-44).

        A peer that missed the candidate learns of it, and one that knows the height's result answers with that.
        """
        core, candidates = self._core, self._polls.candidates(self._head.hash)
        block = core.chain.block(min(candidates).block_hash) if candidates else None
        if block is not None:
            message = core.candidate_message(block, core.chain.certificate(self._head.hash))
            core.emit(Publish(message), Broadcast(message))  # by gossip, and directly to the voters

    def _retransmit_in_turn(self, votes: list[Vote]) -> None:
        """Resend own votes to all voters, and all votes to a rotating few (BAL-31)."""
        core = self._core
        own = tuple(vote for vote in votes if vote.voter == core.node_id)
        if own:
            core.emit(Broadcast(Ballots(own)))
        register = core.register(self._head)
        others = sorted(voter for voter in register.weights if voter != core.node_id) if register is not None else []
        recipient_count = min(RECIPIENTS_PER_TURN, len(others))
        recipients = [others[(self._next_recipient + i) % len(others)] for i in range(recipient_count)]
        for voter in recipients:
            # One `Ballots` message holds at most `BALLOTS_MAX` votes.
            for start in range(0, len(votes), BALLOTS_MAX):
                core.emit(Send(voter, Ballots(tuple(votes[start : start + BALLOTS_MAX]))))
        self._next_recipient += RECIPIENTS_PER_TURN

    def _vote_after_split(self, register: Register) -> None:
        """Vote in the next round after a split, in voting version 1 (BAL-32 to BAL-35).

        A round is split if more than the quorum voted but no candidate won. The voter continues from the latest split
        round in which at most one candidate may have been elected at another node, and must then vote for that one.
        """
        core, polls, height = self._core, self._polls, self._head.number + 1
        split_rounds = [
            number
            for number in polls.vote_store.rounds(height)
            if number >= self.round and is_split(polls.round_votes(height, number), register, core.quorum)
        ]
        for split_round in reversed(split_rounds):
            votes = polls.round_votes(height, split_round)
            possible = possibly_elected(votes, register, core.quorum, core.fault_bound)
            if len(possible) <= 1:
                break
        else:  # BAL-35: no split round leaves a safe choice, so wait for more votes
            return
        # If none can have been elected, any candidate with votes is eligible. `support` maps those to their weights.
        eligible = possible or sorted(support(votes, register))
        choice = self._most_supported(votes, register, eligible)
        if choice is not None:
            self.round = split_round + 1
            self._cast(self.round, choice)

    def _most_supported(self, votes: Votes, register: Register, eligible: list[bytes]) -> bytes | None:
        """Return the known eligible candidate with the most weight, ignoring equivocating voters (BAL-34).

        If the heaviest eligible candidate is unknown, it is requested.
        """
        polls = self._polls
        known_hashes = {entry.block_hash for entry in polls.candidates(self._head.hash)}
        unequivocal = {voter: vote for voter, vote in votes.items() if not polls.is_equivocation(vote)}
        weights = support(unequivocal, register)
        ranked = sorted(eligible, key=lambda block_hash: (-weights.get(block_hash, 0), block_hash))
        if ranked:
            polls.request_candidate(ranked[0])  # acts only if a vote waits for that candidate
        return next((block_hash for block_hash in ranked if block_hash in known_hashes), None)

    # --- two phases -----------------------------------------------------------------------------------------------

    def _on_agreed(self, header: Header, round_number: int) -> None:
        """Confirm at once a candidate that more than (1 + fault bound) / 2 of the weight chose in a round (BAL-48)."""
        # The confirmation belongs to the next round. Skip it if this node is already past that round.
        if header.parent_hash == self._head.hash and round_number >= self.round - 1:
            self.round = max(self.round, round_number + 1)
            self._cast(round_number + 1, header.hash)

    def _vote_in_open_round(self, register: Register) -> None:
        """Vote in the highest open round from `self.round` on; failing that, in the rounds skipped (BAL-51)."""
        polls, height = self._polls, self._head.number + 1
        rounds = polls.rounds(height)
        # A round after round 0 can be open only if votes are held for it or for the round before.
        for number in sorted({*rounds, *(last + 1 for last in rounds)}, reverse=True):
            if number < self.round:
                break
            if self._try_vote(register, number):
                return
        self._vote_in_skipped_rounds(register)

    def _vote_in_skipped_rounds(self, register: Register) -> None:
        """Vote in skipped rounds, at most `ROUNDS_BEHIND` back: other voters may need their turnout (BAL-51)."""
        for number in range(max(0, self.round - ROUNDS_BEHIND), self.round):
            self._try_vote(register, number)

    def _try_vote(self, register: Register, number: int) -> bool:
        """Vote in round `number` if it is open and has no own vote yet. Return whether `_cast` was called."""
        if not records.may_vote(self._own_votes, self._head.number + 1, number):
            return False
        choice = self._phase_choice(register, number)
        if choice is None:
            return False
        if self._core.chain.header(choice) is None:
            self._polls.request_candidate(choice)  # fetches the candidate, so that a later timeout can vote for it
            return False
        self.round = max(self.round, number)
        self._cast(number, choice)
        return True

    def _phase_choice(self, register: Register, number: int) -> bytes | None:
        """Return the hash to vote for in round `number`, or None to wait (BAL-48 to BAL-50, BAL-56, BAL-59).

        Call it at most once per round and timeout: the calls measure the wait for a leader. It may request candidates.
        """
        core, polls, height, head = self._core, self._polls, self._head.number + 1, self._head.hash
        previous_votes = polls.round_votes(height, number - 1)
        has_turnout = register.has_turnout(previous_votes, core.quorum)  # More than the quorum voted in that round.
        if is_confirmation(number):
            if agreed := agreed_candidate(previous_votes, register, core.fault_bound):
                return agreed
            if has_turnout:
                return head  # a blank vote
            # We lack the previous round's votes, so copy a vote that an honest voter must have cast in this one.
            return vote_to_copy(polls.round_votes(height, number), register, core.quorum, core.fault_bound)
        # An even round, other than round 0, is open only once a quorum has voted in the round before.
        if number and not has_turnout:
            return None
        # Every eighth round has a leader, whose choice the others follow to end a split vote.
        if (leader := leader_of(register, head, number)) is not None:
            self._leader_timeouts[number] += 1
            vote = polls.round_votes(height, number).get(leader)
            # Given one vote, `_most_supported` only tests whether we have its candidate, and requests it if not.
            if vote is not None and self._most_supported({leader: vote}, register, [vote.block_hash]):
                # Follow the leader, unless more than twice the Byzantine weight has confirmed another candidate.
                twice_fault_bound = Fraction(2 * core.fault_bound.part, core.fault_bound.whole)
                return locked_candidate(previous_votes, register, twice_fault_bound, blank=head) or vote.block_hash
            # The leader waits a few timeouts for the previous round's votes. The others wait longer, for its vote.
            timeouts_to_wait = LEADER_TIMERS if leader == core.node_id else FOLLOWER_TIMERS
            if self._leader_timeouts[number] < timeouts_to_wait:
                return None
        # Prefer the *locked* candidate, which more than the Byzantine weight confirmed: it may have been elected at
        # another node. Otherwise take the heaviest of the last even round, or else the best ranked.
        last_choices = polls.round_votes(height, number - 2)
        choice = locked_candidate(previous_votes, register, core.fault_bound, blank=head)
        choice = choice or self._most_supported(last_choices, register, sorted(support(last_choices, register)))
        candidates = polls.candidates(head)
        return choice or (min(candidates).block_hash if candidates else None)
