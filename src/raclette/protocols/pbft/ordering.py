"""PBFT normal case: pre-prepare, prepare, commit (Castro & Liskov 1999, 4.2), on a chain of blocks.

The primary pipelines: it builds block h+1 on its uncommitted block h. A replica accepts a proposal only on top of the
last block that it accepted in the view, so its PREPARE for h covers the chain up to h.

The `on_…` methods only record messages. The engine then calls `advance`, which takes each height through three steps:
`_accept_next` sends PREPARE for a valid proposal, `_check_prepared` sends COMMIT on a quorum of PREPAREs, and
`_check_committed` passes a quorum of COMMITs to `Finality`. The state is in `core`, which all parts of PBFT share:

- `me`: this replica's number, or None without a vote. Methods take it as a parameter once it is known not to be None.
- `active`: False during a view change.
- `tip`: the last header accepted in this view. It starts at the *base*, the block carried over by the view change.
- `final`: the last final header.
- `slots`: height -> its buffered proposal and each replica's latest votes, within the watermarks (the *window*).
- `voted`: height -> the hash that we have prepared in this view. It survives a restart.
- `touched`: the heights whose new votes have not been checked for a quorum yet.
- `frame`: the hooks of an enclosing engine, which may demand (`wanted`) or allow (`worth`) an empty block.

A vote's *statement* is its view, height and block hash. PBFT-n are rules of spec/pbft.md.
"""

from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.primitives.errors import NotYet, PeerFault
from raclette.protocols.blocks import build_block
from raclette.protocols.pbft import records
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.evidence import encode_evidence
from raclette.protocols.pbft.finality import Finality
from raclette.protocols.pbft.log import Filing, distinct_votes, file_vote, signatures_for
from raclette.protocols.pbft.messages import Commit, Prepare, PrePrepare, Vote
from raclette.protocols.pbft.quorum import Certificate

# A primary has at most `parameters.pipeline` blocks in flight, but we may lag behind it. So proposals are buffered for
# three times as many heights above our last final block: once for those in flight, once for those that overtake their
# NEW-VIEW or base, and once in case COMMITs reach us late. Higher ones are dropped, and their blocks fetched later.
BUFFERED_PIPELINES = 3
# How many accusations are remembered to avoid duplicates. Forgetting one is harmless: it may just be made again.
ACCUSED_MAX = 1_024
_HEIGHT = attrgetter("number")


class Ordering:
    """Proposer of blocks and voter on proposals."""

    def __init__(self, core: Core, finality: Finality, check_header: Callable[[Header, Header, int], None]) -> None:
        self.core = core
        self.finality = finality
        # Called with (header, parent, wall clock in ns). Raises InvalidHeader or NotYet.
        self.check_header = check_header
        # (phase, view, height, sender) of equivocations already reported: a set that keeps the oldest first.
        self.accused: dict[tuple[str, int, int, int], None] = {}

    # --- receiving ------------------------------------------------------------------------------------------------

    def on_pre_prepare(self, message: PrePrepare) -> None:
        """Keep the proposal until its turn; its signature is the primary's PREPARE."""
        core = self.core
        height = message.header.number
        if message.sender == core.me or not core.in_window(height):
            return
        if self.on_vote(message.vote) is Filing.CONFLICT:
            return
        # The PREPARE is recorded. The proposal itself is of use only in this view, with its body, and above the tip.
        if message.view != core.view or message.block is None or (core.tip is not None and height <= core.tip.number):
            return
        if not core.final.number < height <= core.final.number + BUFFERED_PIPELINES * core.parameters.pipeline:
            return
        slot = core.slot(height)  # creates the slot if necessary
        # PBFT-10: the first proposal of a view for a height is the only one.
        if slot.proposal is None or slot.proposal.view < message.view:
            slot.proposal = message

    def on_vote(self, vote: Vote) -> Filing:
        """Record a PREPARE or COMMIT; return whether it is new, is ignored (`OLD`), or contradicts an earlier one."""
        core = self.core
        if vote.sender == core.me or not core.in_window(vote.height):
            return Filing.OLD
        slot = core.slot(vote.height)
        # Replica number -> its vote of the same class as `vote`; the type checker cannot see that, hence `Any`.
        by_sender: dict[int, Any] = slot.prepares if isinstance(vote, Prepare) else slot.commits
        filing = file_vote(by_sender, vote)
        if filing is Filing.NEW:
            core.touched.add(vote.height)
        elif filing is Filing.CONFLICT:
            self._accuse(by_sender[vote.sender], vote)
        return filing

    def on_phase(self, votes: Sequence[Message]) -> bool:
        """Record a batch of votes at once, as a fast path of `on_vote`; return False if the caller must use that.

        They must be all PREPAREs or all COMMITs for one height in the window, from distinct replicas that have not
        voted there. That rules out conflicts. If the result is False, no vote has been recorded.
        """
        core = self.core
        first = votes[0] if votes else None
        if not isinstance(first, Vote) or not core.in_window(first.height):
            return False
        phase, height = type(first), first.height
        slot, is_prepare = core.slot(height), isinstance(first, Prepare)
        recorded: dict[int, Any] = slot.prepares if is_prepare else slot.commits
        merged = recorded.copy()
        for vote in votes:
            if type(vote) is not phase or vote.height != height:
                return False
            merged[vote.sender] = vote
        # `merged` is too short if a vote has overwritten another. The second test finds a new vote in our own name.
        if len(merged) < len(recorded) + len(votes) or (core.me in merged and core.me not in recorded):
            return False
        if is_prepare:
            slot.prepares = merged
        else:
            slot.commits = merged
        core.touched.add(height)
        return True

    def _accuse(self, earlier: Vote, later: Vote) -> None:
        """Report two conflicting votes of one replica, unless they have been reported already."""
        position = (later.kind, later.view, later.height, later.sender)
        if position in self.accused:
            return
        self.accused[position] = None
        if len(self.accused) > ACCUSED_MAX:
            del self.accused[next(iter(self.accused))]
        # PBFT-50: the evidence consists of both signed votes.
        self.core.accuse(later.sender, f"equivocation-{later.kind}", encode_evidence(earlier, later))

    # --- acting ---------------------------------------------------------------------------------------------------

    def advance(self) -> None:
        """Take every step that the recorded votes and proposals allow."""
        core = self.core
        if core.me is None:
            return
        # Each pass accepts all buffered proposals that continue the tip, and then checks the lowest height with new
        # votes for quorums. The tip is None while the view's base is missing.
        while True:
            if core.tip is None:
                self._find_base(core.me)
            while core.tip is not None and core.tip.number + 1 in core.slots and self._accept_next(core.me):
                pass  # `_accept_next` has moved the tip
            if not core.touched:
                return
            height = min(core.touched)
            core.touched.discard(height)
            self._check_prepared(height, core.me)
            self._check_committed(height)

    def _find_base(self, me: int) -> None:
        """Make the view's base the tip and vote for it; if we lack it, request it for a later call (PBFT-33).

        A replica that has no tip but has `voted` in this view has restarted. It is already past the base, possibly on
        another branch (PBFT-15), and must not return to it.
        """
        core = self.core
        if core.tip is not None or core.voted or not core.active:
            return
        # `chain.genesis` is the block on which this engine began, and `core.start` its number.
        base = core.chain.genesis if core.base_height == core.start else core.chain.header(core.base_hash)
        if base is None:
            # Fetch it from the primary.
            core.want(core.base_hash, core.committee.ids[core.committee.primary(core.view)])
            return
        core.tip = base
        # Without a NEW-VIEW the base is the starting block or is already committed, so it needs no vote (PBFT-37).
        if core.new_view is not None and core.in_window(base.number):
            core.broadcast(self._record_prepare(me, base))

    def _accept_next(self, me: int) -> bool:
        """Validate the buffered proposal that follows the tip and send PREPARE; return whether the tip advanced."""
        core = self.core
        if core.tip is None or not core.active:
            return False
        height = core.tip.number + 1
        slot = core.slots.get(height)
        if slot is None or slot.proposal is None or slot.proposal.view != core.view or slot.refused_view == core.view:
            return False
        header, block = slot.proposal.header, slot.proposal.block
        # PBFT-11: never prepare two different blocks for one (view, height), even across a restart.
        if block is None or core.voted.get(height, header.hash) != header.hash:
            slot.proposal = None
            return False
        try:
            reason = self._rejection_reason(core.tip, slot.proposal.sender, header, block)
        except NotYet:
            # PBFT-18, PBFT-58, PBFT-71: the proposal may become valid, so keep it and check it at the next event.
            return False
        slot.proposal = None
        if reason:
            slot.refused_view = core.view  # no other proposal for this height is considered in this view
            core.accuse(core.committee.primary(core.view), reason)
            return False
        prepare = self._record_prepare(me, header)
        core.tip = header
        core.broadcast(prepare)
        return True

    def _rejection_reason(self, tip: Header, sender: int, header: Header, block: Block) -> str:
        """Return why the block may not follow `tip` in this view; empty if it may. Raises NotYet."""
        core = self.core
        # PBFT-12: the parent is the block we accepted before it in this view.
        if header.parent_hash != tip.hash:
            return "proposal-parent"
        # PBFT-13: the header must name its proposer, this view's primary. `ids` maps replica numbers to node ids.
        if header.extra_data != core.committee.ids[sender]:
            return "proposal-author"
        if not core.frame.worth(block):
            return "proposal-empty"
        try:
            self.check_header(header, tip, core.clock)
            core.chain.check(block)  # executes the block, and keeps it if it is valid
        except NotYet:
            raise  # not a rejection: the caller keeps the proposal
        except PeerFault as fault:
            return f"proposal-{fault.reason}"
        return ""

    def _record_prepare(self, me: int, header: Header) -> Prepare:
        """Record our PREPARE, on disk first; the caller then sends it."""
        core = self.core
        height = header.number
        if height not in core.voted:
            # PBFT-49: the vote covers the block and its ancestors, so store them all; a peer may need them from us.
            core.persist_branch(header, _HEIGHT)  # `_HEIGHT` gives the position under which each block is stored
            key = records.vote_key(height, core.parameters.window)
            # PBFT-14: without this record, a restarted replica could vote for another block at the same height.
            core.persist(key, records.encode_vote(core.view, height, header.hash))
            core.voted[height] = header.hash
        prepare = core.own_prepare(core.view, height, header.hash, me)
        core.slot(height).prepares[me] = prepare
        core.touched.add(height)
        return prepare

    def _check_prepared(self, height: int, me: int) -> None:
        """Send COMMIT if a quorum has prepared the accepted block (PBFT-20)."""
        core = self.core
        committee = core.committee
        slot, block_hash = core.slots.get(height), core.voted.get(height)
        if slot is None or block_hash is None or not core.active or slot.committed_view == core.view:
            return
        # `weigh` sums voting weights. First count all PREPAREs, which is cheap; then only those for our block.
        if committee.weigh(slot.prepares) < committee.quorum:
            return
        statement = core.statement(core.view, height, block_hash)
        votes = signatures_for(slot.prepares, committee.prepare_digest(statement))  # (replica, signature) pairs
        if committee.weigh_votes(votes) < committee.quorum:
            return
        if core.prepared is None or (core.view, height) > core.prepared.rank:
            # PBFT-21: store our highest prepared certificate before the COMMIT, since any later VIEW-CHANGE must show
            # it. `fewest_votes` trims the votes to a minimal quorum.
            core.prepared = Certificate(statement, committee.fewest_votes(votes))
            core.persist(records.PREPARED, records.encode_certificate(core.codec, core.prepared))
        slot.committed_view = core.view  # our COMMIT is made only once per view
        commit = core.own_commit(core.view, height, block_hash, me)
        slot.commits[me] = commit
        core.broadcast(commit)

    def _check_committed(self, height: int) -> None:
        """Finalise a block with a quorum of COMMITs in one view, regardless of our own vote (PBFT-22)."""
        core = self.core
        committee = core.committee
        slot = core.slots.get(height)
        if slot is None or height <= core.final.number or committee.weigh(slot.commits) < committee.quorum:
            return
        # The COMMITs may differ in view or block. Try first the statement of the replica added last, whose vote
        # has most likely completed the quorum; failing that, try each statement.
        if not self._try_finalize(slot.commits, slot.commits[next(reversed(slot.commits))]):
            for commit in distinct_votes(slot.commits):
                if self._try_finalize(slot.commits, commit):
                    return

    def _try_finalize(self, commits: dict[int, Commit], commit: Commit) -> bool:
        """Finalise the block of `commit` if a quorum of `commits` has its statement; return whether one has."""
        committee = self.core.committee
        votes = signatures_for(commits, commit.claim.digest)
        if committee.weigh_votes(votes) < committee.quorum:
            return False
        self.finality.on_quorum(Certificate(commit.statement, committee.fewest_votes(votes)))
        return True

    # --- proposing ------------------------------------------------------------------------------------------------

    @property
    def in_flight(self) -> int:
        """Blocks accepted in this view and not final."""
        core = self.core
        return 0 if core.tip is None else max(0, core.tip.number - core.final.number)

    def propose(self, batch_due: bool) -> None:
        """Propose the next block, if this replica is the primary and one is due (PBFT-16).

        With no block in flight, it is due at once. Otherwise transactions collect until the timer of `batch_delay_ms`
        fires (`batch_due`), and fewer than `parameters.pipeline` blocks must be in flight.
        """
        core = self.core
        tip = core.tip
        if not core.is_primary or core.me is None or tip is None or tip.number < core.final.number:
            return
        if self.in_flight and not (batch_due and self.in_flight < core.parameters.pipeline):
            return
        height = tip.number + 1
        # PBFT-17: propose only between the watermarks, and only once for each height in a view.
        if not core.in_window(height) or height in core.voted:
            return
        # A block needs waiting transactions, unless an empty one is due.
        if not core.chain.has_pending(tip) and not core.frame.wanted(tip):
            return
        # This sets the timestamp (PBFT-18) and the header fields that `core.frame` supplies (PBFT-72).
        block = build_block(core, tip, core.node_id)
        if not core.is_worth(block):  # it came out empty after all, and backups would reject it
            return
        prepare = self._record_prepare(core.me, block.header)
        core.tip = block.header
        core.broadcast(PrePrepare.of(prepare, block.header, block))
        self.advance()
