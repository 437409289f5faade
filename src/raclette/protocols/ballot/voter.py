"""Voting in the ballot protocol: when a node votes, for which candidate, and what it does if none is elected.

A voter votes once per (height, round) and persists the vote before sending it. Further rounds exist only if a candidate
needs more than half of the weight (BAL-24), and open only on the votes of the previous round. In voting version 2, even
rounds choose and odd ones confirm (`phases`).
"""

from collections import Counter

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Broadcast, CancelTimer, Persist, Publish, Send, SetTimer
from raclette.primitives.units import MILLISECOND
from raclette.protocols.ballot import records
from raclette.protocols.ballot.admission import Standing
from raclette.protocols.ballot.codec import BALLOTS_MAX
from raclette.protocols.ballot.core import Core
from raclette.protocols.ballot.election import Votes, is_split, still_possible, support
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.ballot.messages import Ballots, Vote
from raclette.protocols.ballot.phases import (
    FOLLOWER_TIMERS,
    LEADER_TIMERS,
    agreed,
    is_confirmation,
    joined,
    leader_of,
    locked,
)
from raclette.protocols.ballot.polls import Polls
from raclette.protocols.ballot.records import Restored
from raclette.protocols.ballot.vote_store import HEIGHTS_KEPT, ROUNDS_BEHIND
from raclette.protocols.ballot.weights import Register
from raclette.protocols.parameters import repeat_interval

WINDOW = "ballot/window"
ROUND = "ballot/round"
# BAL-31: so many votes are repeated to all voters at once; more go to `REPEATED_TO` voters at a time.
REPEATED_MAX = 256
REPEATED_TO = 8


class Voter:
    """One node's vote on the children of its head. A node that is not registered only repeats what it heard."""

    def __init__(self, core: Core, polls: Polls, restored: Restored) -> None:
        self._core = core
        self._polls = polls
        self._own = restored.votes
        # Candidates that we voted for, by the key of their record.
        self._bodies = {records.body_key(block): block for block in restored.blocks}
        self._head: Header = core.chain.head
        self._vote_at = 0
        # Whether this head's window has ended, and whether the short window after a late first candidate runs.
        self._is_over = self._is_short = False
        self.has_voted = False
        self.round = 0
        self._patience = 0
        self._turn = 0
        # Round with a leader -> timers that have found it open.
        self._waited: Counter[int] = Counter()
        polls.on_agreed = self._on_agreed

    # --- the window -----------------------------------------------------------------------------------------------

    def on_head(self, head: Header) -> None:
        """Open the candidate window for a new head (BAL-13)."""
        core = self._core
        self._head = head
        self._is_over = self._is_short = self.has_voted = False
        self._waited.clear()
        # BAL-55: what was learnt about the network's delay is forgotten step by step.
        self._patience = max(0, self._patience - 1) if core.confirms else 0
        self.round = max(self._own.get(head.number + 1, {}), default=0)
        window = max(core.parameters.window_ms, self._delay_ms() if self._patience else 0)
        self._vote_at = core.now + window * MILLISECOND
        core.emit(CancelTimer(ROUND), SetTimer(WINDOW, self._vote_at - core.now))

    def on_candidate(self, header: Header) -> None:
        """Open a short window for competitors if the first candidate arrives after the regular one (BAL-13)."""
        core = self._core
        if self.has_voted or self._is_short or header.parent_hash != self._head.hash or not self._is_over:
            return
        self._is_short = True
        core.emit(SetTimer(WINDOW, core.parameters.claim_bound_ms * MILLISECOND))

    def on_window(self) -> None:
        """Vote at the end of the window, if there is a candidate."""
        core = self._core
        if core.now < self._vote_at:
            # Either a late timer of an earlier head, or the clock was set back and time is frozen. Wait once.
            core.emit(SetTimer(WINDOW, self._vote_at - core.now))
            self._vote_at = core.now
            return
        self._is_over, self._is_short = True, False
        standing = self._polls.candidates(self._head.hash)
        if self.has_voted or not standing:
            return
        self.has_voted = True
        if self.round == 0:
            self._cast(0, self._choose(standing))
        self._await_election()

    def _choose(self, standing: list[Standing]) -> bytes:
        """Return the best candidate (BAL-15). Version 1 with a quorum below 1/2 prefers one with an own transaction."""
        core = self._core
        register = core.register(self._head)
        account = register.accounts.get(core.node_id) if register is not None else None
        prefers_own = not core.is_decisive and not core.by_stake
        if prefers_own and account is not None and core.chain.pending_from(account):
            own = [one for one in standing if core.chain.sends(one.block_hash, account)]
            standing = own or standing
        return min(standing).block_hash

    def _cast(self, round_number: int, block_hash: bytes) -> None:
        """Persist and then send a vote, at most once per (height, round) (BAL-16)."""
        core, height = self._core, self._head.number + 1
        register = core.register(self._head)
        if not core.active or register is None or core.node_id not in register.weights:
            return
        if not records.may_vote(self._own, height, round_number):
            return
        is_blank = block_hash == self._head.hash  # BAL-49
        block = None if is_blank else core.chain.block(block_hash)
        if block is None and not is_blank:
            return
        records.remember(self._own, height, round_number, block_hash)
        if block is not None:
            self._keep_body(block)
        core.emit(Persist(records.vote_key(height), records.encode_votes(height, self._own[height])))
        self._polls.hear(None, self._core.own_vote(height, round_number, block_hash))

    def _keep_body(self, block: Block) -> None:
        """Keep a candidate that we vote for, and forget those whose votes no longer count."""
        core, key = self._core, records.body_key(block)
        if key not in self._bodies:
            core.emit(Persist(key, block.encoded))
        self._bodies[key] = block
        for old in [known for known, kept in self._bodies.items() if kept.number <= block.number - HEIGHTS_KEPT]:
            del self._bodies[old]
            core.emit(Persist(old, None))

    def on_start(self) -> None:
        """Resend own votes after a restart, unchanged (BAL-38)."""
        height = self._head.number + 1
        for round_number, block_hash in list(self._own.get(height, {}).items()):
            if self._core.active:
                vote = self._core.own_vote(height, round_number, block_hash)
                self._polls.hear(None, vote)
                self._core.emit(Publish(vote))

    # --- no candidate is elected ----------------------------------------------------------------------------------

    def _delay_ms(self) -> int:
        parameters = self._core.parameters
        return min(parameters.round_ms << self._patience, parameters.round_cap_ms)

    def _await_election(self) -> None:
        self._core.emit(SetTimer(ROUND, repeat_interval(self._delay_ms())))

    def on_round(self) -> None:
        """Retransmit the held votes, and vote in the next round if it is open (BAL-31)."""
        core = self._core
        if self._delay_ms() < core.parameters.round_cap_ms:
            self._patience += 1
        self._repeat()
        register = core.register(self._head)
        if register is not None and core.confirms:
            self._next_phase(register)
        elif register is not None and core.is_decisive:
            self._next_round(register)
        self._await_election()

    def _repeat(self) -> None:
        core, height = self._core, self._head.number + 1
        for block in [kept for kept in self._bodies.values() if kept.header.parent_hash == self._head.hash]:
            if core.chain.header(block.hash) is None:  # BAL-44: the chain has forgotten what we voted for
                self._polls.take(None, block, kept=True)
        if not self._own.get(height):
            self._repeat_candidate()
        # Our round and those that justify it; a Byzantine voter may have invented any number of later ones.
        first = self.round - (ROUNDS_BEHIND if core.confirms else 1)
        votes = [
            vote for number in range(first, self.round + 1) for vote in self._polls.book.votes(height, number).values()
        ]
        if len(votes) > REPEATED_MAX:
            self._repeat_in_turn(votes)
        elif votes:
            core.emit(Broadcast(Ballots(tuple(votes))))

    def _repeat_candidate(self) -> None:
        """Resend the best candidate when there is no own vote to resend, so peers learn it or answer (BAL-44)."""
        core, standing = self._core, self._polls.candidates(self._head.hash)
        block = core.chain.block(min(standing).block_hash) if standing else None
        if block is not None:
            message = core.announcement(block, core.chain.certificate(self._head.hash))
            core.emit(Publish(message), Broadcast(message))

    def _repeat_in_turn(self, votes: list[Vote]) -> None:
        """Resend own votes to all voters, and all votes to a rotating few (BAL-31)."""
        core = self._core
        own = tuple(vote for vote in votes if vote.voter == core.node_id)
        if own:
            core.emit(Broadcast(Ballots(own)))
        register = core.register(self._head)
        others = sorted(voter for voter in register.weights if voter != core.node_id) if register is not None else []
        for voter in [others[(self._turn + place) % len(others)] for place in range(min(REPEATED_TO, len(others)))]:
            for start in range(0, len(votes), BALLOTS_MAX):
                core.emit(Send(voter, Ballots(tuple(votes[start : start + BALLOTS_MAX]))))
        self._turn += REPEATED_TO

    def _next_round(self, register: Register) -> None:
        """Vote in the next round after a split, in voting version 1 (BAL-32 to BAL-35)."""
        core, polls, height = self._core, self._polls, self._head.number + 1
        split = [
            number
            for number in polls.book.rounds(height)
            if number >= self.round and is_split(polls.held(height, number), register, core.needed)
        ]
        for last in reversed(split):
            votes = polls.held(height, last)
            possible = still_possible(votes, register, core.needed, core.liars)
            if len(possible) <= 1:
                break
        else:  # BAL-35: more votes must come first
            return
        choice = self._most_supported(votes, register, possible or sorted(support(votes, register)))
        if choice is not None:
            self.round = last + 1
            self._cast(self.round, choice)

    def _most_supported(self, votes: Votes, register: Register, eligible: list[bytes]) -> bytes | None:
        """Return the known eligible candidate with the most weight, ignoring equivocating voters (BAL-34)."""
        polls = self._polls
        standing = {one.block_hash for one in polls.candidates(self._head.hash)}
        honest = {voter: vote for voter, vote in votes.items() if not polls.is_convicted(vote)}
        weights = support(honest, register)
        ranked = sorted(eligible, key=lambda block_hash: (-weights.get(block_hash, 0), block_hash))
        if ranked:
            polls.require(ranked[0])
        return next((block_hash for block_hash in ranked if block_hash in standing), None)

    # --- two phases -----------------------------------------------------------------------------------------------

    def _on_agreed(self, header: Header, round_number: int) -> None:
        """Confirm an agreed candidate at once (BAL-48)."""
        if header.parent_hash == self._head.hash and round_number >= self.round - 1:
            self.round = max(self.round, round_number + 1)
            self._cast(round_number + 1, header.hash)

    def _next_phase(self, register: Register) -> None:
        """Vote in the highest open round; if that is done, in the skipped rounds just below it (BAL-51)."""
        polls, height = self._polls, self._head.number + 1
        rounds = polls.rounds(height)
        for number in sorted({*rounds, *(last + 1 for last in rounds)}, reverse=True):
            if number < self.round:
                break
            if self._vote_in(register, number):
                return
        self._fill_in(register)

    def _fill_in(self, register: Register) -> None:
        """Vote in the skipped rounds below the highest one: other voters may need their turnout (BAL-51)."""
        for number in range(max(0, self.round - ROUNDS_BEHIND), self.round):
            self._vote_in(register, number)

    def _vote_in(self, register: Register, number: int) -> bool:
        """Vote in a round if it is open and has no own vote yet, and return whether the choice was made."""
        if not records.may_vote(self._own, self._head.number + 1, number):
            return False
        choice = self._phase_choice(register, number)
        if choice is None:
            return False
        if self._core.chain.header(choice) is None:
            self._polls.require(choice)
            return False
        self.round = max(self.round, number)
        self._cast(number, choice)
        return True

    def _phase_choice(self, register: Register, number: int) -> bytes | None:
        """Return the vote for a round; None if it is not open, or not yet due (BAL-48 to BAL-50, BAL-56, BAL-59)."""
        core, polls, height, head = self._core, self._polls, self._head.number + 1, self._head.hash
        last = polls.held(height, number - 1)
        has_turnout = register.has_turnout(last, core.needed)
        if is_confirmation(number):
            choice = agreed(last, register, core.liars) or (head if has_turnout else None)
            return choice or joined(polls.held(height, number), register, core.needed, core.liars)
        if number and not has_turnout:
            return None
        if (leader := leader_of(register, head, number)) is not None:
            self._waited[number] += 1
            vote = polls.held(height, number).get(leader)
            if vote is not None and self._most_supported({leader: vote}, register, [vote.block_hash]):
                return locked(last, register, Fraction(2 * core.liars.part, core.liars.whole), head) or vote.block_hash
            if self._waited[number] < (LEADER_TIMERS if leader == core.node_id else FOLLOWER_TIMERS):
                return None
        before = polls.held(height, number - 2)
        choice = locked(last, register, core.liars, head)
        choice = choice or self._most_supported(before, register, sorted(support(before, register)))
        standing = polls.candidates(head)
        return choice or (min(standing).block_hash if standing else None)
