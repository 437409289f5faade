"""Selection of the block producer (director): a stake-weighted lottery among the holders.

Tickets are announced during a period called the *window*. A better ticket is announced sooner, and a holder that has
seen a better one stays silent, so only a few are sent per block. When the window closes, the best ticket's holder
builds the block. Rounds count from 0, and a timeout starts the next. In round r the best r+1 tickets qualify, so a
silent winner costs a round, not the height.

A *holder* is a node with stake. Its *ticket* comes from a *lot*: the output and proof of its verifiable random function
(`signer.draw`). That function's input, `alpha`, includes the height's *seed*, a random value fixed by the parent block.
An `Entry` announces a ticket, and a `Candidate` carries a director's block to the *senate*, the committee that votes on
it. The round's *leader*, a member of the senate, proposes one of the candidates.

`core.me` is this node's id, and `core.statements` builds the bytes to sign or draw on. `core.work` is the state of the
current height: `entries` (tickets) and `candidates` by node id, and `record`, this node's persistent voting record.
`work.senate` also has the `stakes` of all holders, and their `total`. SENATE-n are rules of spec/senate.md.
"""

from collections.abc import Callable
from dataclasses import replace

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft, judged_at
from raclette.primitives.errors import NotYet, PeerFault
from raclette.primitives.signing import Lot
from raclette.primitives.units import SECOND
from raclette.protocols.senate.core import Core
from raclette.protocols.senate.evidence import two_candidates
from raclette.protocols.senate.lottery import Ticket, make_ticket
from raclette.protocols.senate.messages import Candidate, Entry
from raclette.protocols.senate.statements import Extra, read_extra

# An entrant who expects x better tickets waits for x sixteenths of the window, at most for half of it.
ENTRY_PARTS = 16
ENTRY_PARTS_MAX = 8
# The most candidates kept for one height, by best ticket. A leader needs only one; the rest serve later rounds.
CANDIDATES_MAX = 8


class Directing:
    """Participant in the lottery: announces its ticket, collects the others and builds blocks."""

    def __init__(self, core: Core, check_header: Callable[[Header, Header, int], None]) -> None:
        self.core = core
        # Takes (header, parent, time in ns) and raises InvalidHeader.
        self.check_header = check_header

    # --- our own ticket -------------------------------------------------------------------------------------------

    def draw_ticket(self) -> None:
        """Draw this node's ticket for the height, once."""
        core, work = self.core, self.core.work
        if work.ticket is None and core.stake:
            work.lot = core.signer.draw(core.statements.ticket_alpha(work.height, work.seed))
            # Reading a lot's output needs neither its author nor its input.
            work.ticket = make_ticket(core.me, core.stake, Lot(b"", b"", work.lot).output)

    def entry_delay(self, window: int) -> int:
        """Return the nanoseconds to wait before announcing the ticket (SENATE-16).

        `window` is the window's length in ns. `expected_better` multiplies it by the expected number of better tickets.
        """
        work = self.core.work
        if work.ticket is None:
            return window
        return min(
            work.ticket.expected_better(work.senate.total, window) // ENTRY_PARTS,
            window * ENTRY_PARTS_MAX // ENTRY_PARTS,
        )

    def announce_ticket(self) -> None:
        """Announce the ticket, unless so many better ones are known that it does not qualify in this round."""
        core, work = self.core, self.core.work
        if work.ticket is None or work.is_ticket_announced or work.count_better_tickets(work.ticket) > work.round:
            return
        work.is_ticket_announced = True
        work.entries[core.me] = work.ticket
        core.broadcast(self.own_entry())

    def own_entry(self) -> Entry:
        """Return this node's entry message."""
        core, work = self.core, self.core.work
        alpha = core.statements.ticket_alpha(work.height, work.seed)
        return Entry(work.height, work.seed, core.me, Lot(core.me, alpha, work.lot))

    def build_candidate(self) -> None:
        """Build and broadcast a block if the window is over and the ticket qualifies (SENATE-17)."""
        core, work = self.core, self.core.work
        # The height is open once a block is needed.
        if not (work.is_open and work.window_over) or work.ticket is None or core.me in work.candidates:
            return
        # `is_over` says that this node has timed out in the current round.
        if work.count_better_tickets(work.ticket) > work.round or work.record.is_over:
            return
        work.is_ticket_announced = True  # the candidate's header carries the ticket
        work.entries[core.me] = work.ticket
        # `wrote` is the hash of a block built before a restart. Reuse it, since a second block would be equivocation.
        block = core.chain.block(work.record.wrote) if work.record.wrote else self._build()
        if block is None:
            return
        work.record.wrote = block.hash
        core.persist_body(block, block.number)
        core.persist_votes()
        claim = core.sign(core.statements.candidate_digest(work.height, block.hash))
        # `lots` reads the header's two lots, for the ticket and for the next seed.
        candidate = Candidate(block.header, core.me, claim, core.statements.lots(block.header), block)
        work.candidates[core.me] = candidate
        core.broadcast(candidate)

    def _build(self) -> Block:
        """Build a block whose header has our ticket, our lot for the next height's seed, and the senate's hash."""
        core, work = self.core, self.core.work
        next_lot = core.signer.draw(core.statements.seed_alpha(work.height, work.seed))
        root = core.statements.senate_root(work.senate.owners)  # `owners` are (node id, seats) pairs
        draft = Draft(
            # SENATE-19: a block may not be dated before its parent.
            timestamp=max(work.parent.timestamp, core.clock // SECOND),
            beneficiary=core.beneficiary,
            extra_data=Extra(core.me, work.seed, work.lot, next_lot, root).encode(),
        )
        return core.chain.build(work.parent, draft)

    # --- tickets of other nodes -----------------------------------------------------------------------------------

    def on_entry(self, entry: Entry) -> None:
        """Record a holder's ticket, whose proof the node has already verified."""
        work = self.core.work
        if entry.seed != work.seed or entry.sender in work.entries:
            return
        ticket = self.ticket_of(entry.sender, entry.ticket)  # `entry.ticket` is the lot
        if ticket is None:
            # SENATE-6: the stake is spent or never existed.
            self.core.accuse(entry.sender, "no-holding")
            return
        work.entries[entry.sender] = ticket

    def ticket_of(self, director: bytes, lot: Lot) -> Ticket | None:
        """Return a director's ticket; None if it has no registered stake at this height."""
        stake = self.core.work.senate.stakes.get(director, 0)
        return make_ticket(director, stake, lot.output) if stake else None

    def on_candidate(self, candidate: Candidate) -> None:
        """Validate and record a director's block."""
        core, work = self.core, self.core.work
        if candidate.header.parent_hash != work.parent.hash or candidate.block is None or candidate.sender == core.me:
            return
        # A second, different block of one director is equivocation, even if the first was invalid (`refused`).
        known = work.candidates.get(candidate.sender)
        first = known or work.refused.get(candidate.sender)
        if first is not None and first.header.hash != candidate.header.hash:
            core.accuse(candidate.sender, "two-candidates", two_candidates(first, candidate))
        if known is not None:
            return
        try:
            ticket = self.validate_header(candidate.header, candidate.sender)
        except NotYet:
            # SENATE-19: the block is dated ahead of our clock. Drop it, since its director will retransmit it.
            return
        if ticket is None:
            # Keep the invalid block's signed header as evidence, in case its director signs another.
            if candidate.sender in work.senate.stakes and len(work.refused) < CANDIDATES_MAX:
                work.refused.setdefault(candidate.sender, replace(candidate, block=None))
            return
        work.entries[candidate.sender] = ticket
        work.candidates[candidate.sender] = candidate
        if len(work.candidates) > CANDIDATES_MAX:
            others = [director for director in work.candidates if director != core.me]
            worst = max(others, key=lambda director: work.count_better_tickets(work.entries[director]))
            del work.candidates[worst]

    def validate_header(self, header: Header, blamed: bytes, *, decided: bool = False) -> Ticket | None:
        """Check a header of this height and return its ticket; on failure accuse `blamed` and return None.

        Raises NotYet for a block dated ahead of our clock, unless `decided` says that a quorum has prepared or
        committed it (SENATE-19).
        """
        core, work = self.core, self.core.work
        try:
            # `judged_at` returns our clock, but for a decided block no less than its timestamp.
            self.check_header(header, work.parent, judged_at(header, core.clock, before=decided))
            extra = read_extra(header)
        except NotYet:
            raise
        except PeerFault as fault:
            core.accuse(blamed, fault.reason)
            return None
        # Only the lot's output is read here, so its input is left empty.
        ticket = self.ticket_of(extra.director, Lot(extra.director, b"", extra.ticket))
        if ticket is None:
            core.accuse(blamed, "no-holding")
            return None
        # SENATE-12: the senate is computed locally, never taken from the header.
        if extra.senate_root != core.statements.senate_root(work.senate.owners):
            core.accuse(blamed, "false-senate")
            return None
        return ticket

    def best_candidate(self) -> Candidate | None:
        """Return the candidate with the best ticket, if it qualifies in this round."""
        work = self.core.work
        ranked = sorted((work.count_better_tickets(work.entries[director]), director) for director in work.candidates)
        if not ranked:
            return None
        better_tickets, best_director = ranked[0]
        return work.candidates[best_director] if better_tickets <= work.round else None
