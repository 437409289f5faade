"""Mysticeti commit rule: decides from the graph alone which leader vertices are committed or skipped.

In each round every replica signs one *vertex*, which refers to earlier vertices. A round has a few leaders, each with
one *slot*. A leader's vertex of round r, the *proposal*, is *supported* by each vertex of r+1 that refers to it, and
*certified* by each of r+2 (a *witness*) that refers to a supporting quorum. If these two rounds leave a slot open, a
later committed leader vertex, the *anchor*, decides it. Quorums count *seats*, the replicas' voting weights.

A slot is *committed* (`Verdict(ref)`), *skipped* (`Verdict(None)`) or still *open* (None in place of a verdict). A
`Ref` names a vertex by round, author (a replica's number) and digest.

An equivocator may count on both sides of a vote. That is safe, since any two quorums share an honest replica, which
supports at most one proposal per slot. So at most one is ever certified, and none if a quorum omits the leader.

MYS-n are rules of spec/mysticeti.md. Source: Babel et al., "Mysticeti: Reaching the Limits of Latency with Uncertified
DAGs", 2024, section 3.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from raclette.protocols.committee import Committee
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref

# MYS-20: the distance in rounds from a proposal to its witnesses, and to its earliest possible anchor.
WAVE = 2
ANCHOR = 3


class Slot(NamedTuple):
    """Leader slot; `rank` is 0 for a round's first leader."""

    round: int
    rank: int


class Verdict(NamedTuple):
    """Decision on a slot: the committed vertex, or None if the slot is skipped."""

    chosen: Ref | None


class Committer:
    """Decider of leader slots. `leaders(round)` returns a round's leaders in order."""

    def __init__(self, graph: Graph, committee: Committee, leaders: Callable[[int], Sequence[int]]) -> None:
        self._graph = graph
        self._committee = committee
        self._leaders = leaders
        # Cache of `_certifies` by (witness's digest, proposal's digest). Vertices never change, so it stays valid.
        self._certified: dict[tuple[bytes, bytes], bool] = {}

    def decide(self, after: Slot, top: int) -> list[tuple[Slot, Verdict]]:
        """Return the consecutive decided slots after `after` (MYS-24). `top` is the graph's highest round."""
        # Slots above round `top - WAVE` have no witnesses yet, and are left for a later call.
        slots = [
            Slot(round, rank)
            for round in range(after.round, top - WAVE + 1)
            for rank in range(len(self._leaders(round)))
            if Slot(round, rank) > after
        ]
        verdicts: dict[Slot, Verdict | None] = {}
        # Go backwards, since an open slot needs the verdicts of later slots to find its anchor.
        for slot in reversed(slots):
            # `Verdict(None)` is a non-empty tuple and thus true: only an open slot falls through the `or`.
            verdicts[slot] = self._decide_directly(slot) or self._decide_indirectly(slot, slots, verdicts)
        decided: list[tuple[Slot, Verdict]] = []
        for slot in slots:
            verdict = verdicts[slot]
            if verdict is None:
                break
            decided.append((slot, verdict))
        return decided

    def awaits_votes(self, round: int) -> bool:
        """Return whether a proposal of `round` lacks a quorum of *votes* (supporters) but can still get one."""
        # `graph.authors(round)` maps each author to its vertices of that round; only an equivocator has several.
        committee, voters = self._committee, self._graph.authors(round + 1)
        proposals = self._graph.authors(round)
        for author in self._leaders(round):
            for proposal in proposals.get(author, ()):
                votes = [voter for voter, refs in voters.items() if self._is_supported(proposal, refs)]
                # `weigh` sums the seats of replicas. A replica whose vertex omits the proposal has voted against it.
                seats_against = committee.weigh(voters) - committee.weigh(votes)
                if not self._is_quorum(votes) and seats_against <= committee.seats - committee.quorum:
                    return True
        return False

    def _is_supported(self, proposal: Ref, voter_vertices: Sequence[Ref]) -> bool:
        # `graph.link(ref, round, author)` is the vertex of that round and author to which `ref` refers, or None.
        return any(self._graph.link(ref, proposal.round, proposal.author) == proposal for ref in voter_vertices)

    def _decide_directly(self, slot: Slot) -> Verdict | None:
        """Commit if a quorum certifies the vertex (MYS-21); skip if a quorum omits the leader (MYS-22).

        Returns None if neither holds yet, which leaves the slot open.
        """
        graph, author = self._graph, self._leaders(slot.round)[slot.rank]
        if not self._is_quorum(graph.authors(slot.round + 1)):
            return None
        omitters = [
            voter
            for voter, refs in graph.authors(slot.round + 1).items()
            if any(graph.link(ref, slot.round, author) is None for ref in refs)
        ]
        if self._is_quorum(omitters):
            return Verdict(None)
        if not self._is_quorum(graph.authors(slot.round + WAVE)):
            return None
        for proposal in graph.authors(slot.round).get(author, ()):
            certifiers = [
                voter
                for voter, refs in graph.authors(slot.round + WAVE).items()
                if any(self._certifies(ref, proposal) for ref in refs)
            ]
            if self._is_quorum(certifiers):
                return Verdict(proposal)
        return None

    def _decide_indirectly(
        self, slot: Slot, slots: Sequence[Slot], verdicts: dict[Slot, Verdict | None]
    ) -> Verdict | None:
        """Decide a slot from its anchor: the first slot, ANCHOR or more rounds later, that is not skipped (MYS-23)."""
        for later in slots:
            if later.round < slot.round + ANCHOR:
                continue
            verdict = verdicts[later]
            if verdict is None:
                return None  # it may yet become the anchor, and all replicas must use the same one
            if verdict.chosen is not None:
                return self._verdict_from_anchor(verdict.chosen, slot)
        return None

    def _verdict_from_anchor(self, anchor: Ref, slot: Slot) -> Verdict:
        """Commit the slot's proposal if an ancestor of `anchor` certifies it; otherwise skip the slot."""
        author = self._leaders(slot.round)[slot.rank]
        # Skipping is safe: if any replica has committed directly, a quorum of witnesses certifies the proposal, and the
        # anchor's history includes one of them.
        ancestors = self._graph.history(anchor, lowest=slot.round + WAVE)
        witnesses = [ref for ref in ancestors if ref.round == slot.round + WAVE]
        for proposal in self._graph.authors(slot.round).get(author, ()):
            if any(self._certifies(ref, proposal) for ref in witnesses):
                return Verdict(proposal)
        return Verdict(None)

    def forget(self) -> None:
        """Drop cached results for proposals that have left the graph. Call it after `Graph.forget`."""
        known = self._graph.vertices
        self._certified = {
            (witness, proposal): holds for (witness, proposal), holds in self._certified.items() if proposal in known
        }

    def _certifies(self, witness: Ref, proposal: Ref) -> bool:
        """Return whether `witness` refers to a quorum that supports `proposal`."""
        pair = witness.digest, proposal.digest
        if pair not in self._certified:
            graph = self._graph
            # `graph.links` has each vertex's references by (round, author). A target can be absent only if it is too
            # old to be ordered; `graph.link` would raise for it.
            supporters = [
                author
                for (round, author), ref in graph.links[witness.digest].items()
                if round == proposal.round + 1
                and ref.digest in graph.vertices
                and graph.link(ref, proposal.round, proposal.author) == proposal
            ]
            self._certified[pair] = self._is_quorum(supporters)
        return self._certified[pair]

    def _is_quorum(self, authors: Iterable[int]) -> bool:
        return self._committee.weigh(dict.fromkeys(authors)) >= self._committee.quorum
