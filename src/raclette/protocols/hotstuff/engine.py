"""HotStuff-2 consensus engine, built on the protocol kit.

Source: Dahlia Malkhi and Kartik Nayak, "HotStuff-2: Optimal Two-Phase Responsive BFT", IACR ePrint 2023/397. n replicas
agree on a chain while at most f = floor((n-1)/3) are Byzantine. Votes go only to leaders, so a block costs O(n)
messages, and two rounds of votes finalise it. A leader that holds the previous view's certificate proposes at once;
otherwise it waits one Delta to learn the highest certificate of every honest replica.

*Delta* is the assumed bound on a message's delay. HS-n are rules of spec/hotstuff.md, which justifies the deviations.

A view has one leader, and ends with a quorum of `Vote`s (a *certificate*) or of `Timeout`s. For example:

1. View 5 certifies block B. A certificate's *rank* is its view, here 5.
2. The leader of view 6 sends a `Proposal` of a child of B or, with nothing to order, proposes B `Again`. Either
   carries B's certificate in its field `below` (the paper's justification).
3. A replica votes with `below=5`, only the rank. That is now its *lock*: it refuses proposals on lower certificates.
4. If view 6 is certified too, the two certificates form a `Decision`, and B is final. If it times out, each replica
   sends the next leader its `Standpoint`: its highest certificate and its highest quorum of timeouts.
"""

from typing import Any

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup, HealthReport
from raclette.engine.promises import PromiseReader
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.hotstuff.messages import Again, Decision, Proposal, Standpoint, Timeout, Vote
from raclette.protocols.hotstuff.parameters import VIEW_DELTAS, Parameters
from raclette.protocols.hotstuff.promise_reader import with_lock
from raclette.protocols.kit import Hash, Quorum, Replica, Word, parse_parameters
from raclette.protocols.kit.messaging import WINDOW


class HotStuffEngine(Replica):
    """One replica, or an observer.

    The kit implements quorums, leaders and signatures (HS-1, HS-2, HS-3), signing once per view (HS-13), block checks
    (HS-23), retransmission (HS-31), block fetching (HS-43) and the `WINDOW` of views whose messages are kept (HS-51).

    The kit, our base class, calls a view a *round* and a signed message a *word*; `quorum.word` is what a `Quorum` has
    signed. It passes verified input to the `on_*` methods, which only record it, and then calls `advance`. It provides:

    - `say` to sign, store and send a word, and `tell` to send a message as it is; both to all, unless given receivers;
    - `said(kind)`, our last word of a kind, and `heard(kind, view)`, everyone's words by replica number;
    - `keep` and `kept` to store and load an unsigned message;
    - `over(name, key, ms)`: whether `ms` have passed since the first such call. It reruns `advance` at that time;
    - `final`, the last final header, and `round_of(header)`, the view in which a block was proposed;
    - `owes(tip)`: whether a block up to `tip` still needs finality.
    """

    name = "hotstuff"
    messages = (Proposal, Again, Vote, Timeout, Standpoint)
    proof = Decision
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        # HS-10: view -> its vote certificate. Views before that of the last final block are dropped.
        self.certificates: dict[int, Quorum[Vote]] = {}
        # The timeout certificate of the highest view.
        self.timeouts: Quorum[Timeout] | None = None
        # The last views that `_relay_certificate` and `_explain_refusal` have handled, so that each acts once per view.
        self._relayed_view = self._explained_view = 0
        # The view of the first certificate in the latest `Decision`. After an `Again` it can exceed `round_of(final)`.
        self._decided_view = 0
        # The view whose leader was last sent our STANDPOINT, and our lock at that time.
        self._reported = (0, 0)
        # An adaptive timeout: it doubles when views fail on a slow network, and halves after fast final blocks.
        self.delta = self.adapt(self.parameters.delta_ms, self.parameters.delta_cap_ms)
        # After a restart, recover our highest certificates, and with them the current view.
        self.on_standpoint(self.kept(Standpoint) or Standpoint(high=None, timeouts=None))
        # HS-12: a crash may have come after a block became final and before our STANDPOINT was stored, so also read
        # that block's certificates. The starting block, number `start`, was not certified by this committee.
        certificate = self.chain.certificate(self.final.hash)
        if certificate and self.final.number > self.start:
            self.on_final(self.codec.finality.decode(self.final, certificate).proof)

    # --- state ----------------------------------------------------------------------------------------------------

    @property
    def promise_reader(self) -> PromiseReader:
        """The decoder with which the node checks that our own messages never conflict or break the lock."""
        return with_lock(super().promise_reader)

    @property
    def high(self) -> Quorum[Vote] | None:
        """The highest certificate."""
        return self.certificates[max(self.certificates)] if self.certificates else None

    @property
    def lock(self) -> int:
        """The view of the certificate that our last vote built on, or the final block's if that is later (HS-21)."""
        voted = self.said(Vote)
        return max(0 if voted is None else voted.below, self._decided_view, self.round_of(self.final))

    @property
    def round(self) -> int:
        """HS-11: the view after the last that ended, with a certificate or without."""
        timed_out_view = 0 if self.timeouts is None else self.timeouts.word.round
        return 1 + max(self.round_of(self.final), timed_out_view, *self.certificates, 0)

    @property
    def failures(self) -> int:
        """Views in a row that have ended without a certificate."""
        return self.round - 1 - max(self.round_of(self.final), *self.certificates, 0)

    @property
    def delta_ms(self) -> int:
        """Delta in milliseconds (HS-33).

        It is doubled once more for each full rotation of leaders (`seats` views) that has failed in a row. Crashed
        leaders alone cannot cause that, so the network must be slow.
        """
        return self.delta.after(self.failures // self.committee.seats)

    def tip(self) -> Header | None:
        """Return the block of the highest certificate; None while it is being fetched."""
        high = self.high
        return self.final if high is None else self.header_of(high.word.block_hash, high)

    # --- receiving ------------------------------------------------------------------------------------------------

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        """Record the vote or timeout certificate that ends a view."""
        view = quorum.word.round
        if isinstance(quorum.word, Vote):
            if view >= self.round_of(self.final):
                self.certificates.setdefault(view, quorum)
            while len(self.certificates) > WINDOW:
                del self.certificates[min(self.certificates)]
        # The type test is needed: if one leader has a quorum's weight, the kit reports even its proposal as a quorum.
        elif isinstance(quorum.word, Timeout) and (self.timeouts is None or view > self.timeouts.word.round):
            self.timeouts = quorum
            # Report the failed view to the kit, which may lengthen Delta.
            self.lose_turn(quorum)

    def on_proposal(self, proposal: Proposal) -> None:
        """Record the certificate that a proposal carries."""
        if proposal.below is not None:
            self.on_quorum(proposal.below)

    def on_again(self, again: Again) -> None:
        """Record the certificate that a repeated proposal carries."""
        self.on_quorum(again.below)

    def on_standpoint(self, standpoint: Standpoint) -> None:
        """Record a peer's highest certificates (HS-8)."""
        for quorum in (standpoint.high, standpoint.timeouts):
            if quorum is not None:
                self.on_quorum(quorum)

    def on_final(self, proof: Decision) -> None:
        """Record the proof's certificates and drop those below the final block."""
        self._decided_view = proof.first.word.round
        self.on_quorum(proof.first)
        self.on_quorum(proof.second)
        self.certificates = {
            view: quorum for view, quorum in self.certificates.items() if view >= self.round_of(self.final)
        }

    def shows(self) -> list[Standpoint]:
        """Return our STANDPOINT, which the kit sends to lagging peers and repeats during a stall (HS-8)."""
        return [Standpoint(self.high, self.timeouts)]

    # --- acting ---------------------------------------------------------------------------------------------------

    def advance(self) -> None:
        """Finalise, propose, vote or time out, as far as the state allows."""
        self._decide()
        # HS-12: persist the highest certificate before sending a message that depends on it.
        self.keep(self.shows()[0])  # `shows()[0]` is our current STANDPOINT
        view = self.round
        # If the previous view timed out, the new leader needs our highest certificate before it proposes.
        if self.timeouts is not None and self.timeouts.word.round == view - 1 and not self._has_proposal(view):
            self._report_to_leader(view)
        self._vote_if_safe(view)
        self._explain_refusal(view)
        tip = self.tip()
        if tip is None:
            return
        if self.leads(view):
            self._propose(view, tip, self.high)
        self._relay_certificate(view, tip)
        self._time_out(view, tip)

    def _vote_if_safe(self, view: int) -> None:
        """Vote for the leader's proposal if it is valid and safe (HS-21)."""
        # The kit admits a block only from the view's leader. `Again` has no block, so its sender is checked below.
        for proposal in self.heard(Proposal, view).values():
            certified_hash = self.final.hash if proposal.below is None else proposal.below.word.block_hash
            extends_certified = proposal.header.parent_hash == certified_hash
            # `accepts` validates, executes and stores the block.
            if extends_certified and self.is_safe(proposal.below) and self.accepts(proposal):
                self._vote(view, proposal.header.hash, rank(proposal.below))
        again = self.heard(Again, view).get(self.leader(view))
        if again is not None and self.is_safe(again.below):
            header = self.header_of(again.below.word.block_hash, again.below)  # fetches a missing block
            if header is not None:
                self._vote_again(view, again, header)

    def is_safe(self, below: Quorum[Vote] | None) -> bool:
        """Return whether `below` ranks at least as high as the lock (HS-21)."""
        return rank(below) >= self.lock

    def excuses(self, round: int) -> bool:
        """Return whether a known certificate of an earlier view outranks this view's proposal (HS-24, HS-33).

        The kit asks this about a failed view. Locked replicas may refuse such a proposal even on a fast network, so the
        failure is no reason to lengthen Delta.
        """
        leader = self.leader(round)
        proposal = self.heard(Proposal, round).get(leader) or self.heard(Again, round).get(leader)
        return proposal is not None and any(rank(proposal.below) < known < round for known in self.certificates)

    def _explain_refusal(self, view: int) -> None:
        """Broadcast the certificate that prevents our vote, once per view (HS-24).

        The others then know why the view fails, and do not lengthen Delta.
        """
        if view > self._explained_view and self.excuses(view):
            self._explained_view = view
            voted = self.said(Vote)
            if voted is None or voted.round < view:
                self.tell(self.shows()[0])

    def _report_to_leader(self, view: int) -> None:
        """Send the highest certificate to the view's leader, and again if a late vote has raised the lock (HS-20)."""
        if self._reported < (view, self.lock):  # a later view, or the same view with a higher lock
            self._reported = view, self.lock
            self.tell(self.shows()[0], self.leader(view))

    def _relay_certificate(self, view: int, tip: Header) -> None:
        """As the previous view's leader, broadcast its certificate once `view` has lasted for one Delta (HS-22).

        The current leader may have shown its proposal to only a few replicas, leaving the rest in the previous view.
        """
        certificate = self.certificates.get(view - 1)
        if certificate is None or not self.leads(view - 1):
            return
        if (
            view > self._relayed_view
            and self.has_work(tip)
            and self.over("next leader", view, self.parameters.delta_ms)
        ):
            self._relayed_view = view
            self.tell(self.shows()[0])

    def _propose(self, view: int, tip: Header, high: Quorum[Vote] | None) -> None:
        """Propose at once after a certificate, or one Delta after a failed view (HS-20)."""
        if self._has_proposal(view):
            return
        if self.failures and not self.over("standpoints", view, self.delta_ms):
            return
        # Without `fill`, the kit builds no empty block just to finalise `tip`; `Again` does that instead.
        block = self.draft(tip, view, fill=False)
        if block is not None:
            self.say(Proposal(view, block.header, high, block=block))
        elif high is not None and self.owes(tip):
            self.say(Again(view, high))

    def _has_proposal(self, view: int) -> bool:
        """Return whether the view's leader has proposed."""
        leader = self.leader(view)
        return leader in self.heard(Proposal, view) or leader in self.heard(Again, view)

    def _vote(self, view: int, block_hash: Hash, below: int) -> None:
        """Send a vote to this leader and the next, also after our TIMEOUT for the view (HS-21)."""
        # `say` sends nothing if we have already voted in this view.
        self.say(Vote(view, block_hash, below), self.leader(view), self.leader(view + 1))

    def _vote_again(self, view: int, again: Again, header: Header) -> None:
        """Persist a re-proposed block, which may only have been fetched, then vote for it (HS-43)."""
        self.persist_branch(header, self.round_of)  # a voter must still have the block after a crash
        self._vote(view, again.below.word.block_hash, rank(again.below))

    def _time_out(self, view: int, tip: Header) -> None:
        """Send TIMEOUT when the view expires while work waits or f+1 others timed out (HS-30, HS-32)."""
        others_timed_out = self.committee.weigh(self.heard(Timeout, view)) > self.committee.faults
        timeout_ms = VIEW_DELTAS * self.delta_ms
        # `has_work` holds if a block is needed or awaits finality, so an idle chain stays in its view.
        if (self.has_work(tip) or others_timed_out) and self.over("view", view, timeout_ms):
            last_timeout = self.said(Timeout)
            if last_timeout is None or last_timeout.round < view:
                self.say(Timeout(view))
                self._report_to_leader(view + 1)

    # --- finality -------------------------------------------------------------------------------------------------

    def _decide(self) -> None:
        """Apply the commit rule (HS-40).

        A block that is certified in view v is final if view v+1 certifies the same block or its child, and the votes of
        view v+1 were cast on the certificate of view v.
        """
        for view in sorted(self.certificates, reverse=True):
            first, second = self.certificates.get(view - 1), self.certificates[view]
            if first is None or second.word.below != view - 1:
                continue
            first_block, second_block = (self.chain.header(votes.word.block_hash) for votes in (first, second))
            if first_block is None or second_block is None or first_block.number <= self.final.number:
                continue
            if second_block.hash == first_block.hash or second_block.parent_hash == first_block.hash:
                # The proof includes the child's header, if there is a child, to link the two certificates.
                child = None if second_block.hash == first_block.hash else second_block
                self.finalize(first_block.hash, Decision(first, second, child))
                return

    def announces(self, top: Header, proof: Decision) -> bool:
        """Return whether we announce the final block `top`: the leader of the view of its last votes does (HS-42)."""
        return self.me == self.leader(proof.second.word.round)

    def awaited_leaders(self) -> tuple[bytes, ...]:
        """Return the leaders of this view and the next, since a pending transaction starts the view timer."""
        return self.committee.ids[self.leader(self.round)], self.committee.ids[self.leader(self.round + 1)]

    def contradicts(self, first: Word, second: Word) -> bool:
        """Extend equivocation to voting on a lower certificate than before (HS-50).

        After a fork this convicts more than f replicas (Sheng et al., CCS 2021, HotStuff-view).
        """
        # The kit orders the pair: `first` is not of a later view than `second`.
        lock_fell = isinstance(first, Vote) and isinstance(second, Vote) and first.below > second.below
        return lock_fell or super().contradicts(first, second)

    def proves(self, proof: Decision) -> bytes:
        """Return the hash of the block that two consecutive certificates finalise (HS-41)."""
        first, second, child = proof.first.word, proof.second.word, proof.child
        if child is None:
            blocks_match = second.block_hash == first.block_hash
        else:
            blocks_match = child.parent_hash == first.block_hash and child.hash == second.block_hash
        views_match = second.round == first.round + 1 and second.below == first.round
        if not blocks_match or not views_match:
            raise InvalidCertificate("certificate-views", "not two views in a row for one block")
        return first.block_hash

    def health_report(self) -> HealthReport:
        """Return the inputs to the health checks."""
        return self.committee.health_report(self.turns_lost)


def rank(quorum: Quorum[Vote] | None) -> int:
    """Return a certificate's view, which is its rank (HS-10); 0 for None."""
    return 0 if quorum is None else quorum.word.round
