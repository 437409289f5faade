"""One Simplex iteration: propose, vote, time out, notarize, advance (Chan & Pass 2023, section 2).

An *iteration* is one leader's turn. A replica may cast three kinds of `Vote` in it. A quorum of equal votes, weighed by
their senders' *seats*, is a `Certificate`. Both carry a `Phase`, which is named after the certificate:

- `NOTARIZED`: for the leader's first proposal, if it extends a notarized chain. A quorum *notarizes* the block.
- `DUMMY`: on timeout, even after a vote for the block. A quorum notarizes the *dummy block*, which skips the iteration.
- `FINALIZED` (the message FINALIZE): on seeing the block notarized. A quorum makes the block final.

Either notarization ends the iteration, and both may exist. But no honest replica sends both DUMMY and FINALIZE, so no
later proposal can skip a final block. SIM-n are rules of spec/simplex.md.

The engine passes each input to `on_proposal`, `on_vote`, `learn` or `time_out`, with verified signatures. At the end of
the event it calls `advance`, which forms certificates and votes, and then `propose`.
"""

from collections.abc import Callable, Sequence

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.errors import NotYet, PeerFault
from raclette.protocols.blocks import build_block
from raclette.protocols.committee import Votes
from raclette.protocols.simplex.codec import PROOFS_MAX
from raclette.protocols.simplex.core import Core, Slot
from raclette.protocols.simplex.evidence import contradicts, encode_evidence
from raclette.protocols.simplex.finality import Finality
from raclette.protocols.simplex.messages import Proposal, Vote
from raclette.protocols.simplex.records import Promises
from raclette.protocols.simplex.statements import DUMMY_HASH, Certificate, Phase, extra_data

# How many accusations are remembered to avoid duplicates. Forgetting one is harmless: it may just be made again.
ACCUSED_MAX = 1_024


def signatures_for(votes: dict[int, Vote], block_hash: bytes) -> Votes:
    """Return (replica number, signature) of the votes for exactly this block, ascending."""
    # SIM-6: votes for different blocks are never added together. `votes` are all of one iteration and phase.
    return tuple(
        sorted((number, vote.claim.signature) for number, vote in votes.items() if vote.block_hash == block_hash)
    )


class Voting:
    """Votes, certificates and proposals of one replica. `finality` acts on quorums of FINALIZE.

    The state is in `core`, whose methods for sending, storing and fetching queue effects for the node:

    - `me` is this replica's number, like a message's `sender`, or None on an observer.
    - `promises` is our persistent voting record. Replacing it also changes `core.iteration`, the current iteration.
    - `slots` has the received votes (by phase, then sender) and the proposal of each iteration near the current one.
    - `notarized` and `dummies` have the two kinds of notarization, by iteration, above `final_iteration`.
    - `final` is the last final header, and `final_proof` its quorum of FINALIZE, if known.
    """

    def __init__(self, core: Core, finality: Finality, check_header: Callable[[Header, Header, int], None]) -> None:
        self.core = core
        self.finality = finality
        # Takes (header, parent, time in ns) and raises InvalidHeader, or NotYet if the header may become valid later.
        self.check_header = check_header
        # (iteration, sender) of equivocations already reported, oldest first.
        self.accused: dict[tuple[int, int], None] = {}

    # --- receiving ------------------------------------------------------------------------------------------------

    def on_proposal(self, message: Proposal) -> None:
        """Record a proposal's certificates, count it as the leader's vote, and keep it until it can be voted on."""
        core = self.core
        for certificate in message.certificates:
            self.learn(certificate)
        # Votes and proposals are kept only for a window of iterations around the current one.
        if message.sender == core.me or not core.in_window(message.iteration):
            return
        self.on_vote(message.vote)
        # The body travels apart from the header, so `block` is None unless the node has attached it.
        if message.block is None or message.iteration < core.iteration:
            return
        slot = core.slot(message.iteration)
        # SIM-10: keep only the leader's first proposal, which is the one that matches its recorded vote.
        if slot.proposal is None and slot.votes[Phase.NOTARIZED][message.sender].block_hash == message.header.hash:
            slot.proposal = message

    def on_vote(self, vote: Vote) -> None:
        """Record a replica's first vote per phase, and report equivocation (SIM-6, SIM-51)."""
        core = self.core
        if vote.sender == core.me or not core.in_window(vote.iteration):
            return
        slot = core.slot(vote.iteration)
        for phase, phase_votes in slot.votes.items():
            earlier = phase_votes.get(vote.sender)
            # Two votes contradict if they name different blocks in one phase, or are DUMMY and FINALIZE.
            if earlier is not None and contradicts(phase, earlier.block_hash, vote.phase, vote.block_hash):
                self._accuse(earlier, vote)
                return
        votes = slot.votes[vote.phase]
        if vote.sender not in votes:
            votes[vote.sender] = vote
            # `advance` checks the keys of `touched`, a dictionary used as a set, for a quorum.
            core.touched[vote.iteration, vote.phase] = None

    def _accuse(self, earlier: Vote, later: Vote) -> None:
        key = (later.iteration, later.sender)
        if key in self.accused:
            return
        self.accused[key] = None
        if len(self.accused) > ACCUSED_MAX:
            del self.accused[next(iter(self.accused))]
        # SIM-50: the evidence consists of both signed votes.
        reason = "equivocation" if earlier.phase is later.phase else "dummy-and-finalize"
        self.core.accuse(later.sender, f"{reason}-{later.kind}", encode_evidence(earlier, later))

    # --- certificates ---------------------------------------------------------------------------------------------

    def learn(self, certificate: Certificate) -> None:
        """Record a certificate for any iteration above the last final one, and act on it (SIM-20)."""
        core = self.core
        phase, iteration = certificate.phase, certificate.iteration
        if phase is Phase.FINALIZED:
            self.finality.on_quorum(certificate)
            return
        by_iteration = core.dummies if phase is Phase.DUMMY else core.notarized
        if iteration <= core.final_iteration or iteration in by_iteration:
            return
        by_iteration[iteration] = certificate
        # SIM-41: store the notarization, since it could not be rebuilt after a crash of all replicas.
        core.persist_certificate(certificate)
        if iteration >= core.iteration and core.me is not None:
            self._leave_iteration(certificate, core.me)

    def catch_up(self, me: int) -> None:
        """Apply a stored notarization after a crash that came before the iteration was advanced (SIM-43)."""
        core = self.core
        ahead = [
            certificate
            for by_iteration in (core.dummies, core.notarized)
            for iteration, certificate in by_iteration.items()
            if iteration >= core.iteration
        ]
        if ahead:
            self._leave_iteration(max(ahead, key=lambda certificate: certificate.iteration), me)

    def _leave_iteration(self, certificate: Certificate, me: int) -> None:
        """Enter the iteration after the certificate's, relay it, and send FINALIZE if allowed (SIM-21)."""
        core = self.core
        previous = core.promises
        finalizes = self.may_finalize(certificate)
        if finalizes and core.missed is None:
            # This is the first FINALIZE since start-up. By our record, we sent none in the iterations `missed`. If a
            # peer later shows one with our key there, we were started from an outdated record, such as a backup.
            core.missed = range(previous.finalized_iteration + 1, certificate.iteration)
        # In the new iteration we have voted for neither a block nor the dummy. The record keeps our latest FINALIZE.
        core.promises = Promises(
            certificate.iteration + 1,
            voted=b"",
            dummied=False,
            finalized_iteration=certificate.iteration if finalizes else previous.finalized_iteration,
            finalized_hash=certificate.block_hash if finalizes else previous.finalized_hash,
        )
        core.forget_old()  # drops what lies below the window or the last final block
        # SIM-42: persist the new iteration before sending anything.
        core.persist_promises()
        core.broadcast(core.codec.make_notarized(certificate))  # this message carries a dummy's notarization too
        if finalizes:
            vote = core.own_vote(Phase.FINALIZED, certificate.iteration, certificate.block_hash, me)
            # A broadcast does not reach its sender, so count the vote here.
            core.count_own_vote(vote)
            core.broadcast(vote)

    def may_finalize(self, certificate: Certificate) -> bool:
        """Return whether a block is notarized in an iteration in which we sent no DUMMY (SIM-22).

        The certificate must be of the current iteration or a later one, in which we cannot have voted yet.
        """
        core = self.core
        is_block = certificate.phase is Phase.NOTARIZED
        return is_block and not (certificate.iteration == core.iteration and core.promises.dummied)

    # --- acting ---------------------------------------------------------------------------------------------------

    def advance(self) -> None:
        """Take every step that the recorded votes and proposals allow."""
        core = self.core
        if core.me is None:
            return
        # Our own vote may complete a quorum and so begin the next iteration. Repeat until no vote can be cast.
        while True:
            while core.touched:
                iteration, phase = min(core.touched)
                del core.touched[iteration, phase]
                self._check_quorum(iteration, phase)
            self._fetch_highest_notarized()
            if not self._try_vote(core.me):
                return

    def _check_quorum(self, iteration: int, phase: Phase) -> None:
        """Form a certificate if a quorum has cast equal votes (SIM-4)."""
        committee = self.core.committee
        slot = self.core.slots.get(iteration)
        votes = slot.votes[phase] if slot is not None else {}
        if committee.weigh(votes) < committee.quorum:  # a shortcut: the seats of all senders, whatever their block
            return
        if phase is not Phase.FINALIZED and self._has_notarization(iteration, phase):
            return
        for block_hash in dict.fromkeys(vote.block_hash for vote in votes.values()):
            signatures = signatures_for(votes, block_hash)
            if committee.weigh_votes(signatures) >= committee.quorum:
                minimal_quorum = committee.fewest_votes(signatures)
                self.learn(Certificate(phase, iteration, block_hash, minimal_quorum))
                return

    def _has_notarization(self, iteration: int, phase: Phase) -> bool:
        return iteration in (self.core.dummies if phase is Phase.DUMMY else self.core.notarized)

    def _fetch_highest_notarized(self) -> None:
        """Fetch the highest notarized block from a voter if it is missing (SIM-46)."""
        core = self.core
        if not core.notarized:
            return
        highest = core.notarized[max(core.notarized)]
        if core.chain.header(highest.block_hash) is None:
            core.want_from(highest)  # asks one of the certificate's signers

    def _try_vote(self, me: int) -> bool:
        """Vote for the current iteration's proposal if the rules allow it, and return whether a vote was sent."""
        core = self.core
        slot = core.slots.get(core.iteration)
        # SIM-11: never vote for two blocks in one iteration, even across a restart.
        # `voted` is the hash that we voted for, or empty. `refused` means that the leader proposed an invalid block.
        if slot is None or slot.proposal is None or slot.refused or core.promises.voted:
            return False
        header, block = slot.proposal.header, slot.proposal.block
        parent = core.chain.header(header.parent_hash)
        if parent is None:
            self._fetch_parent(header, slot.proposal.sender)
        if block is None or parent is None or not self.extends_notarized(parent, core.iteration):
            return False
        sender = slot.proposal.sender
        try:
            reason = self._rejection_reason(parent, header, block)
        except NotYet:
            # SIM-18, SIM-71: the proposal may become valid, so keep it and check it again at the next event.
            return False
        slot.proposal = None  # valid or not, it is now dealt with
        if reason:
            slot.refused = True
            core.accuse(sender, reason)
            return False
        core.broadcast(self._record_block_vote(me, block))
        return True

    def _fetch_parent(self, header: Header, leader: int) -> None:
        """Fetch the notarized parent of the proposed `header`, which need not be the highest notarized block."""
        core = self.core
        if any(known.block_hash == header.parent_hash for known in core.notarized.values()):
            # Ask the leader. The request is dropped once the previous iteration is final.
            core.want_until(header.parent_hash, core.committee.ids[leader], core.iteration - 1)

    def extends_notarized(self, parent: Header, iteration: int) -> bool:
        """Return whether `parent` is notarized or final and only dummies follow it before `iteration` (SIM-12)."""
        core = self.core
        parent_iteration = core.iteration_of(parent)
        if parent.hash != core.final.hash:
            notarization = core.notarized.get(parent_iteration)
            # `path_from_final` is None unless known headers link `parent` to the last final block.
            if notarization is None or notarization.block_hash != parent.hash or core.path_from_final(parent) is None:
                return False
        return all(between in core.dummies for between in range(parent_iteration + 1, iteration))

    def _rejection_reason(self, parent: Header, header: Header, block: Block) -> str:
        """Return why the block is invalid (header, execution, roots: SIM-13); empty if valid. Raises NotYet."""
        try:
            self.check_header(header, parent, self.core.clock)
            self.core.chain.check(block)
        except NotYet:
            raise
        except PeerFault as fault:
            return f"proposal-{fault.reason}"
        return ""

    def _record_block_vote(self, me: int, block: Block) -> Vote:
        """Record our vote, on disk first; the caller then sends it."""
        core = self.core
        # SIM-14: persist the block and its ancestors, then the vote; only then send.
        # `iteration_of` labels each stored block, so that it can be deleted once its iteration is final.
        core.persist_branch(block.header, core.iteration_of)
        core.promises.voted = block.hash
        core.persist_promises()
        vote = core.own_vote(Phase.NOTARIZED, core.iteration, block.hash, me)
        core.count_own_vote(vote)
        return vote

    def time_out(self) -> None:
        """Vote once for the dummy block after the iteration has timed out (SIM-30)."""
        core = self.core
        if core.me is None or core.promises.dummied:
            return
        core.promises.dummied = True
        core.persist_promises()
        vote = core.own_vote(Phase.DUMMY, core.iteration, DUMMY_HASH, core.me)
        core.count_own_vote(vote)
        core.broadcast(vote)

    # --- proposing ------------------------------------------------------------------------------------------------

    def _choose_parent(self) -> Header | None:
        """Return the latest notarized or final block that only dummies follow; None if data is missing (SIM-15)."""
        core = self.core
        for iteration in range(core.iteration - 1, core.final_iteration, -1):
            notarization = core.notarized.get(iteration)
            header = core.chain.header(notarization.block_hash) if notarization is not None else None
            if header is not None and core.path_from_final(header) is not None:
                return header
            if iteration not in core.dummies:
                return None
        return core.final

    def propose(self, *, fill: bool) -> None:
        """Propose a block if this replica leads and a block is needed (SIM-16).

        That is so if transactions wait, or if `core.frame` asks for a block. The frame stands for what runs Simplex:
        the node, or an *enclosing engine* such as the one that changes validators.

        `fill` says that the leader's wait for transactions is over. If the parent is notarized but not final, an empty
        block is then proposed, since finalising it finalises the parent too.
        """
        core = self.core
        if not core.is_leader or core.me is None or core.promises.voted:
            return
        parent = self._choose_parent()
        if parent is None:
            return
        needs_filler = fill and parent.number > core.final.number
        if not (core.chain.has_pending(parent) or needs_filler or core.frame.wanted(parent)):
            return
        # SIM-18, SIM-72: `build_block` sets the timestamp and the header fields of an enclosing engine.
        block = build_block(core, parent, extra_data(core.node_id, core.iteration))
        # On a final parent, an empty block finalises nothing; `is_worth` rejects it unless `core.frame` allows it.
        if parent.number == core.final.number and not core.is_worth(block):
            return
        core.chain.check(block)  # also adds the block to the block tree
        vote = self._record_block_vote(core.me, block)
        self.announce(block, parent, vote)
        self.advance()

    def announce(self, block: Block, parent: Header, vote: Vote) -> None:
        """Broadcast a proposal with the certificates since its parent (SIM-17).

        Only the last `PROOFS_MAX` fit into the message, so any earlier ones are sent before it.
        """
        core = self.core
        certificates = self._certificates_since(parent, vote.iteration)
        for certificate in certificates[:-PROOFS_MAX]:
            core.broadcast(core.codec.make_notarized(certificate))
        attached = tuple(certificates[-PROOFS_MAX:])
        message = core.codec.make_proposal(block.header, vote.claim.signature, attached)
        core.broadcast(message.with_block(block))

    def own_proposal(self, vote: Vote) -> Proposal | None:
        """Rebuild our proposal for retransmission; None if the block or its parent is gone."""
        core = self.core
        block = core.chain.block(vote.block_hash)
        parent = core.chain.header(block.parent_hash) if block is not None else None
        if block is None or parent is None:
            return None
        attached = tuple(self._certificates_since(parent, vote.iteration)[-PROOFS_MAX:])
        return core.codec.make_proposal(block.header, vote.claim.signature, attached).with_block(block)

    def _certificates_since(self, parent: Header, iteration: int) -> list[Certificate]:
        """Return the known certificates of `parent` and of the dummy blocks between it and `iteration`."""
        core = self.core
        certificates: list[Certificate] = []
        parent_iteration = core.iteration_of(parent)
        proof = core.final_proof if parent.hash == core.final.hash else core.notarized.get(parent_iteration)
        if proof is not None:
            certificates.append(proof)
        between = range(parent_iteration + 1, iteration)
        certificates += [core.dummies[skipped] for skipped in between if skipped in core.dummies]
        return certificates

    def has_proposal(self) -> bool:
        """Return whether the current iteration has a waiting proposal, or we have voted for its block."""
        slot: Slot | None = self.core.slots.get(self.core.iteration)
        return bool(self.core.promises.voted) or (slot is not None and slot.proposal is not None)

    def dummy_vote_weight(self) -> int:
        """Return the seats that have voted DUMMY in the current iteration."""
        slot = self.core.slots.get(self.core.iteration)
        return 0 if slot is None else self.core.committee.weigh(slot.votes[Phase.DUMMY])


def own_votes(slots: dict[int, Slot], me: int, iterations: Sequence[int]) -> list[Vote]:
    """Return the votes of replica `me` that `slots` still holds for these iterations, by iteration and then phase."""
    return [
        slots[iteration].votes[phase][me]
        for iteration in iterations
        if iteration in slots
        for phase in Phase
        if me in slots[iteration].votes[phase]
    ]
