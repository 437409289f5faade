"""Selection of the block producer (director): a stake-weighted lottery among the holders.

At each height, every *holder* (a node with stake) takes these steps, which the engine calls:

1. `draw_ticket`: evaluate its verifiable random function (VRF) on an input, `alpha`, made of the height and its *seed*,
   a random value fixed by the parent block. Proof and output are the *lot*; output and stake give the `Ticket`.
2. `announce_ticket`, after `entry_delay`: broadcast the lot in an `Entry`. Better tickets go sooner, and holders that
   see themselves beaten stay silent, so only a few are sent. The time allowed for this is the *window*.
3. `build_candidate`, after the window: if its ticket qualifies, build a block and broadcast it in a `Candidate`.

The *senate* is the committee that then votes, in rounds from 0, on the `best_candidate` that the round's leader
proposes. In round r a ticket *qualifies* if at most r known tickets beat it. So if the winner is silent, round 0 times
out and the runner-up builds in round 1. SENATE-n are rules of spec/senate.md.

A lot is plain bytes in `work.lot` and in a header. `Lot(author, alpha, bytes)` adds what is needed to verify it. The
fields `Entry.ticket` and `Extra.ticket` hold lots, from which each receiver computes the `Ticket`.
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

# The window is cut into `ENTRY_PARTS` parts. A holder waits one for each better ticket that it expects, up to the MAX.
ENTRY_PARTS = 16
ENTRY_PARTS_MAX = 8
# The most candidates kept for one height, by best ticket. A leader needs only one; the rest serve later rounds.
CANDIDATES_MAX = 8


class Directing:
    """Participant in the lottery: announces its ticket, collects the others and builds blocks.

    `core.me` is this node's id, and `core.statements` builds the bytes to sign or draw on. All state is in `core.work`,
    which is replaced at each height:

    - `ticket`: ours; None before the draw, or without stake.
    - `entries` and `candidates`: the known tickets and blocks by node id. Every candidate has an entry.
    - `record`: what this node has signed, which `core.persist_votes` stores for a restart.
    - `senate`: the committee, and also the `stakes` of all holders and their `total`.
    """

    def __init__(self, core: Core, check_header: Callable[[Header, Header, int], None]) -> None:
        self.core = core
        # Takes (header, parent, time in ns) and raises InvalidHeader or NotYet, which are both kinds of PeerFault.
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
        """Return how long to wait before announcing the ticket, in a window of this length; both in ns (SENATE-16)."""
        work = self.core.work
        if work.ticket is None:
            return window
        # `expected_better` returns `scale` times the expected number of better tickets, which avoids fractions.
        delay = work.ticket.expected_better(work.senate.total, scale=window) // ENTRY_PARTS
        longest_delay = window * ENTRY_PARTS_MAX // ENTRY_PARTS
        return min(delay, longest_delay)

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
        if block is None:  # the earlier block is no longer stored
            return
        work.record.wrote = block.hash
        core.persist_body(block, block.number)
        core.persist_votes()
        signature = core.sign(core.statements.candidate_digest(work.height, block.hash))
        # `lots` reads the header's two lots, for the ticket and for the next seed.
        candidate = Candidate(block.header, core.me, signature, core.statements.lots(block.header), block)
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
        """Record another director's block for this height if its header is valid. The block is not executed here."""
        core, work = self.core, self.core.work
        if candidate.header.parent_hash != work.parent.hash or candidate.block is None or candidate.sender == core.me:
            return
        # A second, different block of one director is equivocation, even if the first was invalid (`refused`).
        accepted = work.candidates.get(candidate.sender)
        first = accepted or work.refused.get(candidate.sender)
        if first is not None and first.header.hash != candidate.header.hash:
            core.accuse(candidate.sender, "two-candidates", two_candidates(first, candidate))
        if accepted is not None:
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
            raise  # an early block must not be accused below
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
