"""Voting in the ballot protocol: when a node votes, for which candidate, and what it does if none is elected.

A *candidate* is a mined child of the head, and the head's *register* lists the voters and their weights. After each new
head the voter collects candidates for a *window* (timer `WINDOW`), and then votes in round 0. Until a candidate is
elected, the timer `ROUND` makes it retransmit votes and try further rounds. It votes once per (height, round), and
persists the vote before sending it. `Polls` holds and counts all candidates and votes.

Further rounds exist only if the quorum (`core.needed`) is at least 1/2 (`core.is_decisive`, BAL-24). A round is *open*
once the votes held justify voting in it. In voting version 2 these rounds have two phases (`core.confirms`): even
rounds choose a candidate, and odd ones confirm it. A *blank* vote confirms none, and names the head instead.
`core.liars` is the fraction of the weight that may be Byzantine. BAL-n are rules of spec/ballot.md.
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
# BAL-31: up to this many votes are retransmitted to all voters at once; more go to `REPEATED_TO` voters at a time.
REPEATED_MAX = 256
REPEATED_TO = 8


class Voter:
    """One node's vote on the children of its head. A node that is not registered only retransmits others' votes."""

    def __init__(self, core: Core, polls: Polls, restored: Restored) -> None:
        self._core = core
        self._polls = polls
        # This node's votes: height -> round -> hash voted for.
        self._own = restored.votes
        # Candidates that we voted for, by the key of their record.
        self._bodies = {records.body_key(block): block for block in restored.blocks}
        self._head: Header = core.chain.head
        self._vote_at_ns = 0
        # Whether this head's window has ended, and whether the short window after a late first candidate runs.
        self._window_ended = self._in_short_window = False
        # Whether a window on this head has ended with a candidate. It is also set on a node that has no vote.
        self.has_voted = False
        # The highest round that this node has reached at the height above its head.
        self.round = 0
        # How often the round timeout has been doubled.
        self._doublings = 0
        # Index, modulo their number, of the next voter to which `_repeat_in_turn` sends.
        self._next_recipient = 0
        # Round with a leader -> number of round timeouts at which it was open (BAL-59).
        self._leader_timeouts: Counter[int] = Counter()
        polls.on_agreed = self._on_agreed

    # --- the window -----------------------------------------------------------------------------------------------

    def on_head(self, head: Header) -> None:
        """Open the candidate window for a new head (BAL-13)."""
        core = self._core
        self._head = head
        self._window_ended = self._in_short_window = self.has_voted = False
        self._leader_timeouts.clear()
        # BAL-55: with two phases, a new head undoes only one doubling, since the network may still be slow.
        self._doublings = max(0, self._doublings - 1) if core.confirms else 0
        self.round = max(self._own.get(head.number + 1, {}), default=0)
        window = max(core.parameters.window_ms, self._delay_ms() if self._doublings else 0)
        self._vote_at_ns = core.now + window * MILLISECOND
        core.emit(CancelTimer(ROUND), SetTimer(WINDOW, self._vote_at_ns - core.now))

    def on_candidate(self, header: Header) -> None:
        """If the window ended without a candidate, wait briefly after the first one for its competitors (BAL-13)."""
        core = self._core
        if self.has_voted or self._in_short_window or header.parent_hash != self._head.hash or not self._window_ended:
            return
        self._in_short_window = True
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
        if self.has_voted or not candidates:
            return
        self.has_voted = True
        if self.round == 0:
            self._cast(0, self._choose(candidates))
        self._await_election()

    def _choose(self, candidates: list[Standing]) -> bytes:
        """Return the best candidate (BAL-15). Version 1 with a quorum below 1/2 prefers one with an own transaction."""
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
        # `hear` counts the signed vote and publishes it. None stands for the peer, since no peer delivered it.
        self._polls.hear(None, self._core.own_vote(height, round_number, block_hash))

    def _keep_body(self, block: Block) -> None:
        """Keep a candidate that we vote for, and forget those whose votes no longer count."""
        core, key = self._core, records.body_key(block)
        if key not in self._bodies:
            core.emit(Persist(key, block.encoded))
        self._bodies[key] = block
        for old_key in [
            body_key for body_key, body in self._bodies.items() if body.number <= block.number - HEIGHTS_KEPT
        ]:
            del self._bodies[old_key]
            core.emit(Persist(old_key, None))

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
        return min(parameters.round_ms << self._doublings, parameters.round_cap_ms)

    def _await_election(self) -> None:
        self._core.emit(SetTimer(ROUND, repeat_interval(self._delay_ms())))

    def on_round(self) -> None:
        """Retransmit the held votes, and vote in the next round if it is open (BAL-31)."""
        core = self._core
        if self._delay_ms() < core.parameters.round_cap_ms:
            self._doublings += 1
        self._repeat()
        register = core.register(self._head)
        if register is not None and core.confirms:
            self._next_phase(register)
        elif register is not None and core.is_decisive:
            self._next_round(register)
        self._await_election()

    def _repeat(self) -> None:
        """Retransmit the votes of the latest rounds, and recover lost candidates (BAL-31, BAL-44)."""
        core, height = self._core, self._head.number + 1
        for block in [body for body in self._bodies.values() if body.header.parent_hash == self._head.hash]:
            if core.chain.header(block.hash) is None:  # BAL-44: the chain has forgotten what we voted for
                self._polls.take(None, block, kept=True)  # imports it again, exempt from the limits on candidates
        if not self._own.get(height):
            self._repeat_candidate()
        # Resend only our round and those that justify it, since a Byzantine voter can vote in any number of later ones.
        # `polls.book` has the votes for known candidates; `polls.held` adds those whose candidate is missing.
        first = self.round - (ROUNDS_BEHIND if core.confirms else 1)
        votes = [
            vote for number in range(first, self.round + 1) for vote in self._polls.book.votes(height, number).values()
        ]
        if len(votes) > REPEATED_MAX:
            self._repeat_in_turn(votes)
        elif votes:
            core.emit(Broadcast(Ballots(tuple(votes))))

    def _repeat_candidate(self) -> None:
        """Resend the best candidate when there is no own vote to resend (BAL-44).

        A peer that missed the candidate learns of it, and one that knows the height's result answers with that.
        """
        core, candidates = self._core, self._polls.candidates(self._head.hash)
        block = core.chain.block(min(candidates).block_hash) if candidates else None
        if block is not None:
            message = core.announcement(block, core.chain.certificate(self._head.hash))
            core.emit(Publish(message), Broadcast(message))  # by gossip, and directly to the voters

    def _repeat_in_turn(self, votes: list[Vote]) -> None:
        """Resend own votes to all voters, and all votes to a rotating few (BAL-31)."""
        core = self._core
        own = tuple(vote for vote in votes if vote.voter == core.node_id)
        if own:
            core.emit(Broadcast(Ballots(own)))
        register = core.register(self._head)
        others = sorted(voter for voter in register.weights if voter != core.node_id) if register is not None else []
        for voter in [others[(self._next_recipient + i) % len(others)] for i in range(min(REPEATED_TO, len(others)))]:
            for start in range(0, len(votes), BALLOTS_MAX):
                core.emit(Send(voter, Ballots(tuple(votes[start : start + BALLOTS_MAX]))))
        self._next_recipient += REPEATED_TO

    def _next_round(self, register: Register) -> None:
        """Vote in the next round after a split, in voting version 1 (BAL-32 to BAL-35).

        A round is split if more than the quorum voted but no candidate won. The voter continues from the latest split
        round in which at most one candidate may have been elected at another node, and must then vote for that one.
        """
        core, polls, height = self._core, self._polls, self._head.number + 1
        split_rounds = [
            number
            for number in polls.book.rounds(height)
            if number >= self.round and is_split(polls.held(height, number), register, core.needed)
        ]
        for split_round in reversed(split_rounds):
            votes = polls.held(height, split_round)
            possible = still_possible(votes, register, core.needed, core.liars)
            if len(possible) <= 1:
                break
        else:  # BAL-35: more votes must come first
            return
        # If none can have been elected, any candidate with votes is eligible. `support` maps those to their weights.
        choice = self._most_supported(votes, register, possible or sorted(support(votes, register)))
        if choice is not None:
            self.round = split_round + 1
            self._cast(self.round, choice)

    def _most_supported(self, votes: Votes, register: Register, eligible: list[bytes]) -> bytes | None:
        """Return the known eligible candidate with the most weight, ignoring equivocating voters (BAL-34).

        If the heaviest eligible candidate is unknown, it is requested.
        """
        polls = self._polls
        known_hashes = {entry.block_hash for entry in polls.candidates(self._head.hash)}
        honest = {voter: vote for voter, vote in votes.items() if not polls.is_convicted(vote)}
        weights = support(honest, register)
        ranked = sorted(eligible, key=lambda block_hash: (-weights.get(block_hash, 0), block_hash))
        if ranked:
            polls.require(ranked[0])
        return next((block_hash for block_hash in ranked if block_hash in known_hashes), None)

    # --- two phases -----------------------------------------------------------------------------------------------

    def _on_agreed(self, header: Header, round_number: int) -> None:
        """Confirm at once a candidate that more than (1 + `core.liars`) / 2 of the weight chose in a round (BAL-48)."""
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
            self._polls.require(choice)  # fetches the candidate, so that a later timeout can vote for it
            return False
        self.round = max(self.round, number)
        self._cast(number, choice)
        return True

    def _phase_choice(self, register: Register, number: int) -> bytes | None:
        """Return the vote for a round; None if it is not open, or not yet due (BAL-48 to BAL-50, BAL-56, BAL-59)."""
        core, polls, height, head = self._core, self._polls, self._head.number + 1, self._head.hash
        previous = polls.held(height, number - 1)
        has_turnout = register.has_turnout(previous, core.needed)  # More than the quorum voted in that round.
        if is_confirmation(number):
            # Confirm the candidate that the previous round agreed on, or vote blank if it had a turnout but no
            # agreement. Without that round's votes, copy a vote that an honest voter must have cast in this one
            # (`joined`).
            choice = agreed(previous, register, core.liars) or (head if has_turnout else None)
            return choice or joined(polls.held(height, number), register, core.needed, core.liars)
        if number and not has_turnout:
            return None
        # Every eighth round has a leader, whose choice the others follow to end a split vote.
        if (leader := leader_of(register, head, number)) is not None:
            self._leader_timeouts[number] += 1
            vote = polls.held(height, number).get(leader)
            # Follow the leader if its candidate is known, unless more than twice the Byzantine weight confirmed
            # another. `locked` returns the candidate that more than the given fraction confirmed, ignoring blank votes.
            if vote is not None and self._most_supported({leader: vote}, register, [vote.block_hash]):
                return (
                    locked(previous, register, Fraction(2 * core.liars.part, core.liars.whole), head) or vote.block_hash
                )
            # The leader waits a few timeouts for the previous round's votes. The others wait longer, for its vote.
            if self._leader_timeouts[number] < (LEADER_TIMERS if leader == core.node_id else FOLLOWER_TIMERS):
                return None
        # Prefer a candidate that an honest voter confirmed, then the heaviest of the last even round, then the best
        # ranked.
        last_choices = polls.held(height, number - 2)
        choice = locked(previous, register, core.liars, head)
        choice = choice or self._most_supported(last_choices, register, sorted(support(last_choices, register)))
        candidates = polls.candidates(head)
        return choice or (min(candidates).block_hash if candidates else None)
