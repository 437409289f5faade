"""Collection of ballot candidates and votes, and the forming of certificates.

In this protocol miners propose *candidate* blocks, and stakeholders elect one at each height, in one or more rounds.
The electing votes are the block's *certificate*. Its weight is that of the votes for the block, so late votes can make
it heavier (BAL-27), and the branch with the heaviest certificates is the chain. BAL-n are rules of spec/ballot.md.

The engine passes what it receives to `Polls.add_block`, `add_vote` and `add_certificate`, with verified signatures.
`peer` is the node that delivered the item, or None if there is none to blame. A vote or certificate that arrives before
its block *waits* while the block is fetched. Each new vote causes a recount of its round.

Who may vote on a candidate, and with what weight, is read from the state after its parent: the parent's *register*. So
a round is counted separately for each parent. Genesis selects one of two kinds of voting:

- One phase: any round can elect.
- Two phases (`core.two_phase`): an even round only chooses a candidate, and an odd round confirms and elects it.
"""

from collections.abc import Callable
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Accuse, Fetch, FetchResults, Publish
from raclette.primitives.errors import (
    FalseBody,
    InvalidBlock,
    InvalidCertificate,
    InvalidHeader,
    NotYet,
    Unjudged,
    UnknownParent,
)
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.ballot.admission import DISPUTED_MAX, Admission, Budget, RankedCandidate
from raclette.protocols.ballot.certificate import Certificate, check_certificate, make_certificate
from raclette.protocols.ballot.core import Core
from raclette.protocols.ballot.election import Votes, tally
from raclette.protocols.ballot.evidence import encode_evidence
from raclette.protocols.ballot.messages import Vote
from raclette.protocols.ballot.phases import agreed_candidate, is_confirmation
from raclette.protocols.ballot.rules import CandidateRules, claimed_ms
from raclette.protocols.ballot.tree import WINDOW, BallotTree
from raclette.protocols.ballot.vote_store import HEIGHTS_KEPT, ROUNDS_KEPT, ROUNDS_MAX, VoteStore
from raclette.protocols.ballot.weights import Register

# How long a vote waits for its candidate, which is asked for meanwhile.
VOTE_WAIT_NS = 10 * SECOND
# Hashes remembered of invalid blocks, and of blocks that conflict with the final one, so that a second copy is not
# executed or requested again.
INVALID_MAX = 1_024
# Most certificates that wait for their blocks; the oldest is evicted first.
UNPLACED_MAX = 16


class _WaitingVote(NamedTuple):
    """A vote whose candidate is unknown, with the peer that delivered it and its arrival time (ns)."""

    vote: Vote
    peer: bytes | None
    since: int


class Polls:
    """Candidates and votes of the last heights. Calls `on_elected` for each valid certificate, even a repeated one.

    `rules` validates headers, and `tree` is the fork choice among elected blocks. `core` is the engine's shared state:

    - `final` is the last final height. `now` is the event's time, and `clock` the wall clock, both in ns.
    - `quorum` is the fraction that an election must exceed, and `fault_bound` the fraction that may be Byzantine.
    - `register(parent)` is None for an old side block or a pruned state; nothing is then counted on that parent.
    - `emit` queues an effect for the node. `refuse` counts a rejection and, unless `blame` is False, accuses the peer.
    """

    def __init__(
        self, core: Core, rules: CandidateRules, tree: BallotTree, on_elected: Callable[[Header, Certificate], None]
    ) -> None:
        self._core = core
        self._tree = tree
        self._rules = rules
        self._on_elected = on_elected
        # Budgets that limit how many unelected candidates peers can make this node execute and store.
        self._admission = Admission(core, tree)
        # The recorded votes: the first of each voter at each (height, round). Waiting votes are not in it.
        # With one phase, all rounds are kept. Two-phase voting has no last round, so only each voter's highest are.
        self.vote_store = VoteStore(rounds_kept=ROUNDS_KEPT if core.two_phase else ROUNDS_MAX + 1)
        # Set by the module `voter`. Called with a candidate and an even round in which voters agreed on it (BAL-48).
        self.on_agreed: Callable[[Header, int], None] = lambda header, round_number: None
        # By parent hash: its candidates in order of arrival, each as (rank, hash), and their height.
        self._candidates: dict[bytes, list[RankedCandidate]] = {}
        self._child_heights: dict[bytes, int] = {}
        # (voter, phase) -> its latest vote for a candidate that we do not know.
        self._waiting: dict[tuple[bytes, int], _WaitingVote] = {}
        # Certificates whose block has not arrived, by its hash. Their quorum is not checked yet.
        self._waiting_certificates: dict[bytes, Certificate] = {}
        # Two sets of block hashes, oldest first: invalid blocks, and those whose branch excludes the final block.
        self._invalid: dict[bytes, None] = {}
        self._conflicting: dict[bytes, None] = {}
        # (height, round, voter) of an equivocation -> whether the second vote was relayed.
        self._equivocations: dict[tuple[int, int, bytes], bool] = {}

    # --- candidates -----------------------------------------------------------------------------------------------

    def candidates(self, parent: bytes) -> list[RankedCandidate]:
        """Return the candidates on `parent` that the chain still has: it forgets the oldest side blocks."""
        lookup = self._core.chain.header
        return [entry for entry in self._candidates.get(parent, ()) if lookup(entry.block_hash) is not None]

    def add_block(self, peer: bytes | None, block: Block, *, from_store: bool = False) -> bool:
        """Validate a block, count the votes that waited for it, and return whether it is accepted as a candidate.

        The checks run in this order: its height and parent, the admission budget, the header, and the block's
        execution. A block from the local store needs no budget. Nor is it ever *early*, that is, dated too far ahead of
        our clock, which may have been set back (BAL-8).
        """
        core, header = self._core, block.header
        if header.number <= core.final:  # the height of the last final block
            return False
        if header.hash in self._invalid or header.parent_hash in self._invalid:
            core.refuse(peer, "known-invalid")
            return False
        parent = core.chain.header(header.parent_hash)
        if parent is None:
            if self._conflicts_with_final(header):
                core.refuse(peer, "beside-final", blame=False)
            elif peer is not None:
                core.emit(Fetch(peer, header.hash))  # also fetches the missing ancestors
            return False
        voters = self._voters_of(header)
        budget = Budget.FREE if from_store else self._choose_budget(header, parent, voters)
        has_disputed_many = self._admission.disputed[peer] >= DISPUTED_MAX
        if budget is None or (has_disputed_many and not self._is_elected(header, parent)):
            core.refuse(peer, "too-many-candidates", blame=False)
            return False
        try:
            self._rules.check(header, parent, self._validation_time(header, parent, from_store=from_store))
            if len(block.transactions) > core.parameters.transactions_max:  # BAL-9
                raise FalseBody("transactions-count", f"{len(block.transactions)} transactions")
            core.chain.check(block)  # executes the block, and keeps it if it is valid
        except (NotYet, UnknownParent) as fault:  # NotYet: the block is early, or `Unjudged`.
            if isinstance(fault, Unjudged):
                self._admission.disputed[peer] += 1
                if self._is_elected(header, parent):
                    core.emit(FetchResults(block))
            core.refuse(peer, fault.reason, blame=False)
            return False
        except FalseBody as fault:  # The header may be valid with another body, so its hash is not marked invalid.
            core.refuse(peer, fault.reason)
            return False
        except (InvalidHeader, InvalidBlock) as fault:
            self._invalid[header.hash] = None
            if len(self._invalid) > INVALID_MAX:
                del self._invalid[next(iter(self._invalid))]
            core.refuse(peer, fault.reason)
            return False
        # Only a valid block uses up its budget.
        self._admission.charge(budget, header.number, voters)
        self._add_candidate(header)
        self._process_waiting(header)
        return True

    def _voters_of(self, header: Header) -> list[bytes]:
        """Return the voters whose waiting votes name this block at its height."""
        votes = (waiting.vote for waiting in self._waiting.values())
        return [vote.voter for vote in votes if vote.block_hash == header.hash and vote.height == header.number]

    def _choose_budget(self, header: Header, parent: Header, voters: list[bytes]) -> Budget | None:
        """Return the budget that admits a block, or None. A known or elected block needs no budget (BAL-40).

        Candidates are cheap to make, so only a fixed number are admitted. Beyond that, a block needs `voters`: each has
        an allowance for the candidates that it votes for. `Budget.FREE` charges nothing.
        """
        if self._core.chain.header(header.hash) is not None or self._is_elected(header, parent):
            return Budget.FREE
        return self._admission.choose_budget(parent, self._rank(header), self._candidates.get(parent.hash, ()), voters)

    def request_candidate(self, block_hash: bytes) -> None:
        """Fetch an unknown candidate that this node would vote for, and exempt it from the budgets (BAL-58).

        Does nothing unless a waiting vote names the block, since that vote tells whom to ask.
        """
        waiting = next((entry for entry in self._waiting.values() if entry.vote.block_hash == block_hash), None)
        if waiting is not None and block_hash not in self._admission.required:
            self._admission.required.append(block_hash)
            self._fetch_candidate(waiting.peer, waiting.vote)

    def _is_elected(self, header: Header, parent: Header) -> bool:
        """Return whether a waiting certificate elects this block."""
        certificate = self._waiting_certificates.get(header.hash)
        register = self._core.register(parent) if certificate is not None else None
        if certificate is None or register is None:
            return False
        try:
            check_certificate(certificate, header, register, self._core.quorum, two_phase=self._core.two_phase)
        except InvalidCertificate:
            return False
        return True

    def _validation_time(self, header: Header, parent: Header, *, from_store: bool) -> int:
        """Return the time (ns) to check a candidate against; stored and elected ones are never early (BAL-8)."""
        clock = self._core.clock
        is_exempt = from_store or self._is_elected(header, parent)
        # `claimed_ms` is the creation time that the miner wrote into the header.
        return max(clock, claimed_ms(header) * MILLISECOND) if is_exempt else clock

    def _conflicts_with_final(self, header: Header) -> bool:
        """Return whether an orphan is on a branch that excludes the final block (BAL-42).

        An orphan is a block with an unknown parent. On such a branch its ancestors would all be refused, and fetching
        them would never end. Its hash is remembered, so that its descendants are recognised too.
        """
        # The parent is unknown, so a block just above the final height cannot be a child of the final block.
        if header.number != self._core.final + 1 and header.parent_hash not in self._conflicting:
            return False
        self._conflicting[header.hash] = None
        if len(self._conflicting) > INVALID_MAX:
            del self._conflicting[next(iter(self._conflicting))]
        return True

    def _add_candidate(self, header: Header) -> None:
        siblings = self._candidates.setdefault(header.parent_hash, [])
        self._child_heights[header.parent_hash] = header.number
        if all(entry.block_hash != header.hash for entry in siblings):
            siblings.append(self._rank(header))

    def _rank(self, header: Header) -> RankedCandidate:
        """Return a candidate's rank and hash; voters prefer the smallest.

        In voting version 2 (`by_stake`) the highest difficulty is best (BAL-53). In version 1 the earliest creation
        time is, but a miner's claim counts as at most `claim_bound_ms` before the block's arrival (BAL-14).
        """
        core = self._core
        if core.by_stake:
            return RankedCandidate(-header.difficulty, header.hash)
        return RankedCandidate(max(claimed_ms(header), core.now_ms - core.parameters.claim_bound_ms), header.hash)

    def _process_waiting(self, header: Header) -> None:
        """Process the certificate and votes that waited for this block."""
        certificate = self._waiting_certificates.pop(header.hash, None)
        if certificate is not None:
            self.add_certificate(None, header, certificate)
        for waiting in [entry for entry in self._waiting.values() if entry.vote.block_hash == header.hash]:
            self._waiting.pop(self._waiting_key(waiting.vote), None)
            self.add_vote(waiting.peer, waiting.vote)

    # --- votes ----------------------------------------------------------------------------------------------------

    def add_vote(self, peer: bytes | None, vote: Vote) -> None:
        """Record and count a vote.

        The voter must be registered, and a vote that contradicts an earlier one is reported. A vote for an unknown
        candidate waits for it; one for a known candidate is stored and relayed. At a final height, a vote is only
        stored, so that it can prove an equivocation.
        """
        core = self._core
        head = core.chain.head
        # Late votes count for `HEIGHTS_KEPT` heights, since a heavier certificate may still move the head.
        if vote.height <= head.number - HEIGHTS_KEPT or vote.round > core.rounds_max:
            return
        header = core.chain.header(vote.block_hash)
        wrong_height = header is not None and header.number != vote.height and not self._is_blank(vote, header)
        # BAL-57: use the head's register if the named block is unknown or of another height. Otherwise a vote could
        # name any old block, and make this node rebuild its state.
        parent = head if header is None or wrong_height else self._parent_of(vote, header)
        register = core.register(parent) if parent is not None else None
        if register is None or not self._may_vote(peer, vote, register, candidate_known=header is not None):
            return
        if wrong_height:
            core.refuse(vote.voter, "vote-height")  # the voter signed the wrong height, so blame it and not the peer
            return
        recorded = self.vote_store.get(vote.height, vote.round, vote.voter)
        earlier = recorded or self._waiting_vote_at(vote)
        contradicts = earlier is not None and earlier.block_hash != vote.block_hash
        if earlier is not None and contradicts:
            self._report_equivocation(earlier, vote, may_relay=recorded is not None and header is not None)
        if recorded is not None:  # only the first recorded vote counts; one that merely waits does not block this one
            return
        if vote.height <= core.final:
            self.vote_store.add(vote)
        elif header is None:
            if not contradicts:  # the first vote keeps its place in `_waiting`
                self._buffer_vote(peer, vote)
        elif self.vote_store.add(vote):
            core.emit(Publish(vote))  # BAL-21: relay it, unless the store dropped it for its low round.
            self._count_round(vote.height, vote.round)

    def _is_blank(self, vote: Vote, header: Header) -> bool:
        """Return whether the vote is blank: it confirms no candidate, and names their parent instead (BAL-49)."""
        return self._core.two_phase and is_confirmation(vote.round) and header.number + 1 == vote.height

    def _parent_of(self, vote: Vote, header: Header) -> Header | None:
        """Return the block whose register decides about a vote that names `header`."""
        return header if self._is_blank(vote, header) else self._core.chain.header(header.parent_hash)

    def rounds(self, height: int) -> list[int]:
        """Return the rounds of a height in which votes are held, ascending."""
        waiting = {entry.vote.round for entry in self._waiting.values() if entry.vote.height == height}
        return sorted(waiting.union(self.vote_store.rounds(height)))

    def round_votes(self, height: int, round_number: int) -> Votes:
        """Return all votes of a round, including those whose candidate is missing or early (BAL-32)."""
        waiting = {
            entry.vote.voter: entry.vote
            for entry in self._waiting.values()
            if (entry.vote.height, entry.vote.round) == (height, round_number)
        }
        return {**waiting, **self.vote_store.votes(height, round_number)}

    def _may_vote(self, peer: bytes | None, vote: Vote, register: Register, *, candidate_known: bool) -> bool:
        """Return whether the voter is in `register` (BAL-18). If not, blame the peer only for a known candidate."""
        if vote.voter in register.weights:
            return True
        # `unweighted` nodes are enrolled as validators, but have too little stake for a vote.
        reason = "unweighted-ballot" if vote.voter in register.unweighted else "stranger-ballot"
        self._core.refuse(peer, reason, blame=candidate_known)
        return False

    def _report_equivocation(self, first: Vote, second: Vote, *, may_relay: bool) -> None:
        """Report an equivocation, and relay the second vote once (BAL-19).

        `may_relay` says that the voter is known to be registered at the parent of the second vote's candidate. Without
        that the vote is not relayed, since peers might accuse this node.
        """
        key = (second.height, second.round, second.voter)
        self._core.refused["second-vote"] = self._core.refused.get("second-vote", 0) + 1
        was_relayed = self._equivocations.get(key)  # None: this equivocation is new
        if was_relayed is None:
            self._core.emit(Accuse(second.voter, "equivocation-vote", encode_evidence(first, second)))
        if may_relay and not was_relayed:
            self._core.emit(Publish(second))
        self._equivocations[key] = may_relay or bool(was_relayed)

    def _may_relay(self, vote: Vote) -> bool:
        """Return whether the vote's candidate is known and its voter is registered at that parent (BAL-18)."""
        chain = self._core.chain
        header = chain.header(vote.block_hash)
        parent = self._parent_of(vote, header) if header is not None else None
        register = self._core.register(parent) if parent is not None else None
        return register is not None and vote.voter in register.weights

    def is_equivocation(self, vote: Vote) -> bool:
        """Return whether the voter is known to have voted twice at this (height, round)."""
        return (vote.height, vote.round, vote.voter) in self._equivocations

    def _waiting_key(self, vote: Vote) -> tuple[bytes, int]:
        """Return a vote's key in `_waiting`. Each phase has its own, since their votes may arrive in any order."""
        phase = vote.round % 2 if self._core.two_phase else 0
        return vote.voter, phase

    def _waiting_vote_at(self, vote: Vote) -> Vote | None:
        """Return the voter's waiting vote at the same (height, round), if any."""
        waiting = self._waiting.get(self._waiting_key(vote))
        if waiting is not None and (waiting.vote.height, waiting.vote.round) == (vote.height, vote.round):
            return waiting.vote
        return None

    def _buffer_vote(self, peer: bytes | None, vote: Vote) -> None:
        """Buffer a vote and fetch its candidate. It replaces the voter's waiting vote of that phase (BAL-20)."""
        self._waiting[self._waiting_key(vote)] = _WaitingVote(vote, peer, self._core.now)
        self._fetch_candidate(peer, vote)
        self._count_round(vote.height, vote.round)

    def _fetch_candidate(self, peer: bytes | None, vote: Vote) -> None:
        if vote.block_hash not in self._invalid:
            self._core.emit(Fetch(peer if peer is not None else vote.voter, vote.block_hash))

    def _count_round(self, height: int, round_number: int) -> None:
        """Tally a round on each parent of a candidate that has votes in it.

        An election needs a turnout above the quorum. Votes on other branches and for unknown candidates add to that
        turnout, so any vote can complete an election on any parent.
        """
        chain = self._core.chain
        votes = self.round_votes(height, round_number)  # by voter
        voted_headers = [
            chain.header(block_hash) for block_hash in dict.fromkeys(vote.block_hash for vote in votes.values())
        ]
        # The test of the height leaves out the parents that blank votes name.
        candidates = [header for header in voted_headers if header is not None and header.number == height]
        is_choice_round = self._core.two_phase and not is_confirmation(round_number)
        for parent in dict.fromkeys(header.parent_hash for header in candidates):
            if is_choice_round:
                self._count_choices(parent, round_number, votes)
            else:
                self._elect_child_of(parent, round_number, votes)

    def _count_choices(self, parent_hash: bytes, round_number: int, votes: Votes) -> None:
        """Call `on_agreed` if more than (1 + fault bound) / 2 of the weight chose one child of the parent (BAL-48)."""
        core = self._core
        parent = core.chain.header(parent_hash)
        register = core.register(parent) if parent is not None else None
        chosen = agreed_candidate(votes, register, core.fault_bound) if register is not None else None
        header = core.chain.header(chosen) if chosen is not None else None
        if header is not None and header.parent_hash == parent_hash:
            self.on_agreed(header, round_number)

    def _elect_child_of(self, parent_hash: bytes, round_number: int, votes: Votes) -> None:
        """Report the candidate that `votes` elect on this parent, if any, with a certificate."""
        core = self._core
        parent = core.chain.header(parent_hash)
        register = core.register(parent) if parent is not None else None
        if register is None:
            return
        # `tally` returns the candidate with the most weight, or None if the votes fall short of the quorum.
        while (outcome := tally(votes, register, core.quorum)) is not None:
            elected = core.chain.header(outcome.block_hash)
            if elected is not None and elected.parent_hash == parent_hash:
                registered_votes = [vote for voter, vote in votes.items() if voter in register.weights]
                self._on_elected(elected, make_certificate(outcome.weight, round_number, registered_votes))
                return
            # BAL-23: the winner is unknown or has another parent. It must not prevent the election of a child of this
            # parent, so count again without its votes.
            votes = {voter: vote for voter, vote in votes.items() if vote.block_hash != outcome.block_hash}

    # --- certificates ---------------------------------------------------------------------------------------------

    def add_certificate(self, peer: bytes | None, header: Header, certificate: Certificate) -> None:
        """Check and record a known block's certificate, whose signatures are verified."""
        core = self._core
        if self._is_obsolete(header, certificate):
            return
        parent = core.chain.header(header.parent_hash)
        register = core.register(parent) if parent is not None else None
        if register is None:
            return
        try:
            check_certificate(certificate, header, register, core.quorum, two_phase=core.two_phase)
        except InvalidCertificate as fault:
            core.refuse(peer, fault.reason)
            return
        for vote in certificate.votes:
            first = self.vote_store.get(vote.height, vote.round, vote.voter)
            if first is not None and first.block_hash != vote.block_hash:
                self._report_equivocation(first, vote, may_relay=self._may_relay(vote))
        self._on_elected(header, certificate)

    def _is_obsolete(self, header: Header, certificate: Certificate) -> bool:
        """Return whether to ignore an old block's certificate without reading the state of its voters (BAL-57)."""
        depth = self._core.chain.head.number - header.number
        # The fork choice keeps `WINDOW` blocks below the head in memory.
        if depth > WINDOW and self._core.is_canonical(header):
            return True
        # For a block whose votes are no longer kept, only a certificate heavier than the known one matters.
        return depth >= HEIGHTS_KEPT and not self._tree.is_heavier(header, certificate.weight)

    def fetch_certified_block(self, peer: bytes, block_hash: bytes, certificate: Certificate) -> None:
        """Keep a certificate and fetch its missing block."""
        if block_hash not in self._invalid:
            self.buffer_certificate(block_hash, certificate)
            self._core.emit(Fetch(peer, block_hash))

    def buffer_certificate(self, block_hash: bytes, certificate: Certificate) -> None:
        """Keep a certificate until its block arrives."""
        self._waiting_certificates[block_hash] = certificate
        if len(self._waiting_certificates) > UNPLACED_MAX:
            del self._waiting_certificates[next(iter(self._waiting_certificates))]

    # --- pruning --------------------------------------------------------------------------------------------------

    def prune(self, head: Header) -> None:
        """Drop obsolete votes and candidates."""
        core = self._core
        lowest_kept = head.number - HEIGHTS_KEPT + 1
        self.vote_store.forget(lowest_kept)
        lowest_candidate = max(lowest_kept, core.final)
        for parent in [parent for parent, height in self._child_heights.items() if height < lowest_candidate]:
            del self._child_heights[parent], self._candidates[parent]
        self._admission.forget(lowest_kept)
        for key in [key for key, entry in self._waiting.items() if entry.since + VOTE_WAIT_NS <= core.now]:
            del self._waiting[key]
            core.refuse(None, "unknown-candidate")  # BAL-20
        self.prune_equivocations()

    def prune_equivocations(self) -> None:
        """Forget equivocations whose first vote is no longer held, so that a voter cannot fill memory with them."""
        waiting = {(entry.vote.height, entry.vote.round, entry.vote.voter) for entry in self._waiting.values()}
        for key in [key for key in self._equivocations if key not in waiting and self.vote_store.get(*key) is None]:
            del self._equivocations[key]

    def sizes(self) -> dict[str, int]:
        """Return the numbers of held votes, candidates and certificates for status output."""
        return {
            "votes": len(self.vote_store),
            "candidates": sum(map(len, self._candidates.values())),
            "votes_waiting": len(self._waiting),
            "equivocations": len(self._equivocations),
            "certificates_waiting": len(self._waiting_certificates),
        }
