"""Mysticeti consensus engine: all replicas propose in every round, and the resulting DAG determines the order.

Source: Kushal Babel et al., "Mysticeti: Reaching the Limits of Latency with Uncertified DAGs", 2024 (Mysticeti-C). Each
replica signs one *vertex* per round, with transactions and references to the previous round. References act as votes,
and a leader's vertex is committed after three hops. Its history is ordered, executed and becomes a block.

A vertex passes through these stages:

1. It waits in `arrivals` until its parents are present, and then enters `graph` (`_admit`).
2. A round has several leaders, each with a *slot* (round, rank). `committer` commits or skips each slot, and `order`
   makes a block of a committed vertex and its unordered ancestors. That block is at once `final`.
3. Nodes without the graph need a proof, so replicas sign a SEAL of the block. A quorum of SEALs is its *certificate*.
   `proven`, the last certified block, thus trails `final`. If `results_may_differ`, only the certificate makes a block
   final on the node, and a replica that is *outvoted* takes `final` back (MYS-45).
4. A vertex that is `parameters.depth` rounds below the last decided slot can no longer be ordered (`expired_round`).
   As far below `proven` lies the *horizon*: no vertex up to it is needed, since a replica can start from `proven`.

*Seats* are voting weights. A *term* is the period of one validator set, above block number `start`. Its last block has
a *mark* in its header, recognised by a non-zero `nonce`.

The base class `Replica`, of the protocol *kit*, calls `on_<message>` and then `advance`. It provides:

- `say(word)` to sign, store and broadcast a *word* (a signed message), and `said(kind)`, our last word of a kind;
- `heard(kind, round)`, each author's first word, and `tell(message, replica)` to send to one replica;
- `me`, our replica number (None for an observer), and `teller`, the node id of the current message's sender;
- `over(name, key, ms)`, which returns whether `ms` have passed since its first call with this key. While such a timer
  runs, the kit retransmits and calls `ask_again`, so some callers start one and ignore the result.

MYS-n are rules of spec/mysticeti.md, which also justifies the deviations. TERM-n are in spec/terms.md.
"""

from collections import Counter
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE, Header
from raclette.chain.roots import ordered_root
from raclette.engine.contract import EngineSetup, HealthReport, Lookup
from raclette.engine.effects import Adopt, Certify, Finalize, Publish
from raclette.engine.message import Message
from raclette.engine.promises import PromiseReader
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidHeader
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.rlp import as_bytes
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.blocks import import_decided
from raclette.protocols.certified import Decided, check_follows
from raclette.protocols.kit import Quorum, Replica, Word, parse_parameters
from raclette.protocols.kit.finalisation import Settled, extra_data
from raclette.protocols.kit.finality import DecodedCertificate
from raclette.protocols.kit.messaging import WINDOW
from raclette.protocols.mysticeti import contents
from raclette.protocols.mysticeti.arrivals import Arrivals
from raclette.protocols.mysticeti.availability import Availability
from raclette.protocols.mysticeti.committer import Committer
from raclette.protocols.mysticeti.dates import Dates
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref, Seal, Vertex, Want
from raclette.protocols.mysticeti.order import Order, encode_slot, slot_of
from raclette.protocols.mysticeti.pace import Pace
from raclette.protocols.mysticeti.parameters import Parameters
from raclette.protocols.mysticeti.promise_reader import with_seals
from raclette.protocols.mysticeti.sealed_branch import SEALED, SealedBranch, ancestor_at, descends
from raclette.protocols.mysticeti.vertex_requests import VertexRequests
from raclette.protocols.parameters import repeat_interval

# MYS-34: of several blocks that become final together, only the last is sealed, and any whose number is a multiple of
# this.
MILESTONE = 8
# MYS-16: the most rounds that may be decided above the last certified block. A replica that is further ahead stops
# proposing until a quorum has sealed its blocks.
LAG_MAX = 256
# MYS-15: the most vertices sent to one replica within `repeat_ms`. That usually covers all that it missed in an outage.
HANDED_MAX = 2_048
# MYS-15: longest back-off before a vertex is resent to a replica, in units of `repeat_ms`: 8 s by default.
REPEATS_MAX = 32
# Key prefix of the stored vertices.
VERTEX = b"vertex/"
# The size limit of a cache of decoded vertices by (chain id, validators, stored bytes). The replicas of a simulation
# share the cache, since they restore the same graph.
READ_MAX = 4_096
_decoded_vertices: dict[tuple[int, tuple[bytes, ...], bytes], Vertex] = {}


class MysticetiEngine(Replica):
    """One replica, or an observer that follows certificates. The kit counts and signs (MYS-1, MYS-2, MYS-3)."""

    name = "mysticeti"
    messages = (Vertex, Seal, Want)
    proof = Quorum[Seal]
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        self.graph = Graph()
        # The vertices that wait for missing parents. A `Ref` names a vertex by round, author and digest.
        self.arrivals = Arrivals(self.graph)
        # The vertices to which no other refers yet, as an ordered set: candidates for our next vertex's parents.
        self.unreferenced: dict[Ref, None] = {}
        # The vertices with transactions that are not ordered yet, and still can be.
        self.pending_vertices: dict[Ref, Vertex] = {}
        # Filled by `restore`, which the base class's constructor calls.
        self._stored: list[Vertex] = []
        # A cache of `leaders`, by the round modulo the number of seats; the rotation repeats after that many rounds.
        self._leaders: dict[int, list[int]] = {}
        # Whether `_decide` must search again: set when a round with a quorum gains a vertex, or the order is rebuilt.
        self._has_grown = True
        # The highest round with vertices of a quorum, and the highest with a vertex of ours.
        self.quorum_round = self.highest_own_round = 0
        self.results_may_differ = setup.results_may_differ
        self._sealed = SealedBranch()  # used only if results may differ
        # An outvoted replica follows certificates up to this block number, before it executes the graph again.
        self._follows_until = 0
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        certified = self._last_certified()
        # Continue the sealed branch, which this Python might not compute again. A marked block is made anew (MYS-37).
        if (tip := self._sealed.open_tip(self.chain, self.final)) is not None and self.me is not None:
            self.final = tip if tip.nonce == ZERO_NONCE else self.chain.header(tip.parent_hash) or self.final
        # `committer` decides the slots, and `order` turns them into blocks. `pace` says when to propose, `dates`
        # whether our vertex may hold transactions, and `availability` to which vertices it may refer.
        # `vertex_requests` requests missing vertices.
        self.committer = Committer(self.graph, self.committee, self.leaders)
        self.order = Order(self, self.graph, self.committer, self.parameters.depth, certified)
        self.pace = Pace(self)
        self.dates = Dates(self)
        self.availability = Availability(self)
        self.vertex_requests = VertexRequests(self)
        # The quorum of SEALs for the highest block that this replica has not reached.
        self._unreached_quorum: Quorum[Seal] | None = None
        # Peer -> vertex sent to it -> (earliest time of a resend, next back-off), in nanoseconds.
        self._resend_state: dict[int, dict[Ref, tuple[int, int]]] = {}
        # Peer -> number of vertices sent to it since `_recent_since`.
        self._recent_sends: Counter[int] = Counter()
        self._recent_since = 0
        self.graph.forget(self.order.horizon)
        for vertex in sorted(self._stored, key=lambda vertex: vertex.round):
            self._admit(vertex, is_stored=True)
        # `say` stores a vertex's header and body separately, and a crash may have come before `_admit` stored it whole.
        # So rejoin our last vertex with its body. The kit has read such bodies into `restored`, and later deletes from
        # disk those that are listed in `bodies`.
        last = self.said(Vertex)
        for block in self.restored:
            self.bodies[block.hash] = block.number
            if last is not None and block.hash == last.header.hash:
                self._admit(last.with_block(block))
        self.restored.clear()

    # --- rounds ---------------------------------------------------------------------------------------------------

    @property
    def promise_reader(self) -> PromiseReader:
        """The reader by which the node checks that this replica never signs conflicting words or SEALs."""
        return with_seals(super().promise_reader)

    @property
    def round(self) -> int:
        """MYS-10: the round after the last one with vertices from a quorum."""
        # `order.last` is the last decided slot. It is ahead of the graph after a block was adopted from a peer.
        return 1 + max(self.quorum_round, self.order.last.round)

    def leaders(self, round: int) -> list[int]:
        """Return a round's distinct leaders, in rotation by seats (MYS-11)."""
        seats = self.committee.seats
        first = round % seats
        known = self._leaders.get(first)
        if known is None:
            # `turns` has a replica number for each seat, so a replica with several seats repeats.
            in_turn = dict.fromkeys(self.committee.turns[(first + seat) % seats] for seat in range(seats))
            known = self._leaders[first] = list(in_turn)[: self.parameters.leaders]
        return known

    def awaited_leaders(self) -> tuple[bytes, ...]:
        """Return nobody: a leader that lacks a transaction still makes its vertex in time."""
        return ()

    def leader(self, round: int) -> int:
        """Return a round's first leader."""
        return self.leaders(round)[0]

    def may_propose(self, replica: int, round: int) -> bool:
        """Return True: every replica proposes in every round."""
        return True

    def round_of(self, header: Header) -> int:
        """Return the round of the leader vertex that produced this block."""
        return slot_of(header, self.start).round

    def is_current(self, round: int) -> bool:
        """Return whether `round` is above the horizon and at most `WINDOW` rounds ahead of ours (MYS-32)."""
        return self.order.horizon < round <= self.round + WINDOW

    # --- receiving ------------------------------------------------------------------------------------------------

    def on_vertex(self, vertex: Vertex) -> None:
        """Validate a vertex and add it to the graph once its parents are present (MYS-13)."""
        ref = self._ref(vertex)
        self.availability.received(ref, self.teller)
        first = self.heard(Vertex, vertex.round).get(ref.author, vertex)
        equivocates = first.claim.digest != vertex.claim.digest
        # An author's second vertex of a round is accepted only if other vertices or final blocks depend on it.
        if vertex.block is None or (equivocates and not self.vertex_requests.accepts_equivocation(ref)):
            return
        fault = self._malformation(vertex)
        if fault:
            self.accuse(ref.author, f"vertex-{fault}")
            return
        # Report the author, unless this is a repeat of a waiting vertex, but admit the vertex all the same.
        if self._names_unknown_replica(vertex) and ref not in self.arrivals:
            self.accuse(ref.author, "vertex-parents")
        self._admit(vertex)
        if ref in self.arrivals:
            # The vertex waits for missing ancestors, which the peer that sent it must have.
            self.vertex_requests.ask_sender(ref)

    def _malformation(self, vertex: Vertex) -> str:
        """Return why a vertex is malformed (MYS-14); empty if it is not."""
        header, positions = vertex.header, {(ref.round, ref.author) for ref in vertex.parents}
        if header.extra_data != extra_data(vertex.sender, vertex.round) or header.number != vertex.round:
            return "header"
        if len(positions) < len(vertex.parents) or any(ref.round >= vertex.round for ref in vertex.parents):
            return "parents"
        previous_authors = [author for round, author in positions if round == vertex.round - 1]
        if vertex.round > 1 and (
            any(author >= self.committee.size for author in previous_authors)
            or self.committee.weigh(previous_authors) < self.committee.quorum
        ):
            return "quorum"
        return ""

    def _names_unknown_replica(self, vertex: Vertex) -> bool:
        """Return whether the vertex refers to a non-existent replica (MYS-14).

        Such a vertex is not rejected. Other releases accept it once the false reference's round is below the horizon,
        and their own vertices may then depend on it.
        """
        return any(ref.author >= self.committee.size for ref in vertex.parents)

    def _ref(self, vertex: Vertex) -> Ref:
        return Ref(vertex.round, self.committee.numbers[vertex.sender], vertex.claim.digest)

    def _admit(self, vertex: Vertex, *, is_stored: bool = False) -> None:
        """Add a vertex to the graph, with those that waited for it, or buffer it until its parents arrive."""
        ref = self._ref(vertex)
        if ref in self.graph or ref in self.arrivals:
            return
        for new_ref, new_vertex in self.arrivals.add(ref, vertex):
            self.graph.add(new_ref, new_vertex)
            self.vertex_requests.arrived(new_ref)
            if new_ref.author == self.me:
                self.highest_own_round = max(self.highest_own_round, new_ref.round)
            if not is_stored:
                # MYS-41: persist a vertex before referring to it.
                body = b"" if new_vertex.block is None else new_vertex.block.encoded
                self.persist(VERTEX + new_ref.digest, rlp.encode([self.codec.encode(new_vertex), body]))
            if new_ref.round <= self.graph.horizon:
                continue
            self.availability.added(new_ref, new_vertex)
            self.unreferenced[new_ref] = None
            for parent in new_vertex.parents:
                self.unreferenced.pop(parent, None)
            if (
                new_vertex.block is not None
                and new_vertex.block.transactions
                and new_ref.round > self.order.expired_round
            ):
                self.pending_vertices[new_ref] = new_vertex
            if self.committee.weigh(self.graph.authors(new_ref.round)) >= self.committee.quorum:
                self.quorum_round = max(self.quorum_round, new_ref.round)
                # A round without vertices of a quorum decides nothing.
                self._has_grown = True

    def on_want(self, want: Want) -> None:
        """Send the requested vertices (MYS-15), with bounded exponential back-off for repeated requests.

        A slow peer asks again while the answer is still queued, but the answer may also have been lost.
        """
        peer = self.committee.numbers.get(self.teller)
        if peer is None:
            return
        repeat_ns = repeat_interval(self.parameters.repeat_ms)
        if self.now - self._recent_since >= repeat_ns:
            self._recent_sends, self._recent_since = Counter(), self.now
        sent = self._resend_state.setdefault(peer, {})
        max_backoff = REPEATS_MAX * repeat_ns
        # A WANT asks for `refs` and their ancestors from round `since` on. Vertices that may still be on their way are
        # left out as ancestors; they are resent only if the peer names them and their back-off is over.
        in_flight = {ref for ref, (resend_at, _) in sent.items() if self.now < resend_at + max_backoff}
        for wanted in want.refs:
            # Stop before the search: each requested vertex may have the whole graph as its ancestors.
            if self._recent_sends[peer] >= HANDED_MAX:
                break
            resend_at, backoff = sent.get(wanted, (self.now, repeat_ns))
            if self.now < resend_at or not self.availability.may_answer(want, wanted):
                continue
            in_flight.discard(wanted)
            # Passing `peer` also adds the ancestors from before `since` that the peer seems to lack.
            lowest_round = min(want.since, wanted.round)
            for ref in self.graph.history(wanted, lowest_round, in_flight, peer):
                if self._recent_sends[peer] < HANDED_MAX:
                    self._recent_sends[peer] += 1
                    delay = backoff if ref == wanted else repeat_ns
                    sent[ref] = self.now + delay, min(2 * delay, max_backoff)
                    in_flight.add(ref)
                    self.tell(self.graph.vertices[ref.digest], peer)

    def helps(self, round: int) -> list[Vertex]:
        """Return vertices from which a lagging replica can request the rest.

        `round` is that replica's round. MYS-43: it gets one vertex, preferably ours, of the latest round that it would
        accept; a whole round from every peer would saturate a slow link. MYS-44: it also gets its own last vertex if
        that is above `round`, since it may have lost its records.
        """
        by_author = self.graph.authors(min(self.quorum_round, round + WINDOW))
        # Each author has a list, with several vertices only if it equivocates. -1 is a number that no replica has.
        sample = by_author.get(self.me if self.me is not None else -1) or next(iter(by_author.values()), ())
        peer = self.committee.numbers.get(self.teller, -1)
        of_peer = (
            self.graph.authors(recent).get(peer)
            for recent in (self.quorum_round + 1, self.quorum_round)
            if recent > round
        )
        peers_latest = next(filter(None, of_peer), [])
        return [self.graph.vertices[ref.digest] for ref in (*sample[:1], *peers_latest[:1])]

    def ask_again(self) -> None:
        """Repeat requests and SEALs that may have been lost."""
        super().ask_again()
        self.vertex_requests.ask_next()
        # MYS-16: crashes may have lost our SEALs, and without a quorum of them no replica proposes again. Seal the next
        # milestone, or each uncertified block if no milestone is among them.
        if self._awaits_seals():
            milestone = self.proven.number // MILESTONE * MILESTONE + MILESTONE
            last = self.final.number
            numbers = (milestone,) if milestone <= last else range(self.proven.number + 1, last + 1)
            for number in numbers:
                if (header := ancestor_at(self.chain, self.final, number)) is not None:
                    self._seal(header)

    def _awaits_seals(self) -> bool:
        """Return whether this replica is too far ahead of the last certificate and has blocks to seal (MYS-16)."""
        return self.order.lag > LAG_MAX and self.final.number > self.proven.number

    def _seal(self, header: Header) -> None:
        if self.results_may_differ:
            if (sealed := self._sealed.with_seal(self.chain, self._firm, header)) is None:
                return
            self._sealed = sealed
            self.persist(SEALED, sealed.encode())
        self.say(Seal(self.round_of(header), header.number, header.hash))

    # --- proposing ------------------------------------------------------------------------------------------------

    def advance(self) -> None:
        """Commit, seal and propose, as far as the state allows."""
        # After a start or a block from a peer, we must first work out which vertices the final blocks have ordered.
        if self.order.ordered is None:
            self.order.rebuild_ordered()
            self._has_grown = True
            self._drop_old_vertices()
        blocks = self._decide()
        if blocks:
            # Tell the kit of the new final block, so that it drops the state of earlier rounds.
            self._moved(blocks[-1].header)
        for block in blocks:
            # MYS-34: a seal also proves the block's ancestors. MYS-45: only a block's own shows where results differ.
            if block is blocks[-1] or block.number % MILESTONE == 0 or self.results_may_differ:
                self._seal(block.header)
        lacking = self.vertex_requests.lacking()
        self.vertex_requests.ask_first(lacking)
        if lacking:
            # A running timer makes the kit repeat the request.
            self.over("vertices", lacking[0], self.parameters.patience_ms)
        self._catch_up()
        self._propose()

    def _decide(self) -> list[Block]:
        """Execute the newly decided slots, if the graph has grown, and return their blocks."""
        if not self._has_grown or self.final.number < self._follows_until:
            return []
        self._has_grown = False
        before = self.order.last
        blocks = self.order.execute_decided(max(self.graph.rounds, default=0))
        if self.order.last != before:
            self._drop_old_vertices()
        return blocks

    def _propose(self) -> None:
        """Propose one vertex per round, on a quorum of the previous round, if there is work (MYS-12, MYS-16)."""
        last_proposed, quorum_round = self.last_proposed_round(), self.quorum_round
        if not self.pace.is_busy():  # no work waits, and no SEALs are overdue
            return
        # Wait until a quorum has proposed in the round of our last vertex, and in that of the last decided slot. The
        # latter matters to a replica that has synced blocks and still lacks the graph.
        if quorum_round < max(last_proposed, self.order.last.round) or self._awaits_seals():
            # A running timer makes the kit retransmit what others may have missed.
            self.over("others", quorum_round, self.parameters.patience_ms)
            return
        # MYS-44: if no vertex of ours is stored, the records may have been lost, and a missing vertex may be our own.
        # Wait for it for one timeout, so as not to sign a second vertex for its round.
        may_lack_own = self.said(Vertex) is None and bool(self.vertex_requests.lacking())
        if may_lack_own and not self.over("records", 0, self.parameters.patience_ms):
            return
        round = self.pace.next_round(last_proposed)
        if not self.pace.allows(round):
            return
        may_carry_work = self.dates.admit_work(round)
        transactions = contents.transactions(self, round) if may_carry_work else ()
        # MYS-36: `frame`, the enclosing engine, returns a non-zero mark if it wants the term to end.
        mark = self.frame.mark(self.final, self.now)
        # A vertex carries its transactions in a `Block` that never joins the chain, and whose number is the round.
        header = Header(
            parent_hash=ZERO_HASH,
            number=round,
            timestamp=self.clock // SECOND,
            beneficiary=self.beneficiary,
            transactions_root=ordered_root(transactions),
            extra_data=extra_data(self.node_id, round),
            mix_hash=mark.mix_hash,
            nonce=mark.nonce,
        )
        self.pace.proposal_times.append(self.now)
        # `due` asks for a block although there are no transactions.
        due = may_carry_work and not transactions and not self.pending_vertices and contents.is_due(self)
        self.say(Vertex(round, header, contents.parents(self, round - 1), due, block=Block(header, transactions)))

    def last_proposed_round(self) -> int:
        """Return the round of this replica's last vertex, from its records or from peers (MYS-44)."""
        last = self.said(Vertex)
        return max(self.highest_own_round, last.round if last is not None else 0)

    def _drop_old_vertices(self) -> None:
        """Drop vertices that are too old to be ordered (MYS-32)."""
        horizon, expired_round, ordered = self.order.horizon, self.order.expired_round, self.order.ordered or ()
        self.pending_vertices = {
            ref: vertex
            for ref, vertex in self.pending_vertices.items()
            if ref.round > expired_round and ref not in ordered
        }
        if horizon == self.graph.horizon:
            return
        for ref in self.graph.forget(horizon):
            self.forget(VERTEX + ref.digest)  # deletes the stored record
            for sent in self._resend_state.values():
                sent.pop(ref, None)
        unblocked = self.arrivals.forget(horizon)
        self.committer.forget()
        self.unreferenced = {ref: None for ref in self.unreferenced if ref.round > horizon}
        self.vertex_requests.forget(horizon)
        self.availability.forget(horizon)
        for vertex in unblocked:
            self._admit(vertex)

    # --- finality -------------------------------------------------------------------------------------------------

    def on_quorum(self, quorum: Quorum[Seal]) -> None:
        """Store the certificates that a quorum of SEALs provides (MYS-35)."""
        seal = quorum.word
        header = self.chain.header(seal.block_hash)
        if header is None or header.number > self.final.number or self._differs(seal.number, seal.block_hash):
            if self._unreached_quorum is None or seal.number > self._unreached_quorum.word.number:
                self._unreached_quorum = quorum
            return
        # The blocks that still lack a certificate, newest first: `path[0]` is the sealed block.
        path: list[Header] = []
        while header is not None and header.number > self.proven.number:
            path.append(header)
            header = self.chain.header(header.parent_hash)
        if not path:
            return
        # The certificate of `path[depth]` is the quorum plus the `depth` headers above it. Store the lowest first, so
        # that a crash skips no block: after a restart, only blocks above the last certified one are certified.
        # An ancestor that would need more than `descendants_max` headers gets no certificate of its own.
        for depth, block in reversed(list(enumerate(path))):
            certificate = b""
            if depth <= self.descendants_max:
                certificate = self.codec.finality.encode(DecodedCertificate(quorum, tuple(reversed(path[:depth]))))
            if self.results_may_differ and block.number > self.chain.finalized.number:
                self.emit(Adopt(block.hash), Finalize(block.hash, certificate))
            elif certificate:
                self.emit(Certify(block.hash, certificate))
        self.order.certify(path[0])
        # Apply the new horizon at once: a waiting vertex may refer to an old one that its holders have discarded.
        self._drop_old_vertices()
        # Only the leader whose vertex produced the block announces it to the whole network.
        if self.announces(path[0], quorum):
            certificate = self.codec.finality.encode(DecodedCertificate(quorum, ()))
            self.emit(Publish(Settled(path[0], certificate, quorum.votes, self.chain.block(path[0].hash))))

    @property
    def _firm(self) -> Header:
        """The last block that is final on the node, if results may differ. Before 0.28, that needed no certificate."""
        return max(self.proven, self.chain.finalized, key=lambda header: header.number)

    def _differs(self, number: int, block_hash: bytes) -> bool:
        """Return whether this replica has computed another block of this number, which is not final on the node."""
        if not self.results_may_differ or not self._firm.number < number <= self.final.number:
            return False
        return not descends(self.chain, self.final, number, block_hash)

    def _settle(self, header: Header, decoded: DecodedCertificate) -> None:
        """Finalise a certified block from a peer, in place of this replica's own that are not final (MYS-45)."""
        if self.results_may_differ and header.number > (firm := self._firm).number:
            if header.number <= self.final.number and not self._differs(header.number, header.hash):
                self.on_quorum(decoded.proof)
                return
            if self.final.hash != firm.hash and descends(self.chain, header, firm.number, firm.hash):
                self.final = firm
                self._follows_until = 0 if self._unreached_quorum is None else self._unreached_quorum.word.number
        super()._settle(header, decoded)

    def shows_unknown_vote(self, message: Message, node_id: bytes) -> bool:
        """Return whether the message has a vote of our key `node_id` that proves a loss of our records (TERM-58).

        This extends the kit's check to SEALs. A block is on disk before its SEAL is sent, as final or as `_sealed`, so
        this database cannot have sealed a higher one.
        """
        if isinstance(message, Decided) and message.header.number > max(self.final.number, self._sealed.number):
            seals = self.check_certificate(message.header, message.certificate)
            return any(seal.author == node_id for seal in seals)
        return super().shows_unknown_vote(message, node_id)

    def _last_certified(self) -> Header:
        """Return the last certified block. A crash may have come between a block and its certificate."""
        header = self.final
        while header.number > self.start and not self.chain.certificate(header.hash):
            header = self.chain.header(header.parent_hash) or self.chain.genesis
        return header

    def on_settled(self, peer: bytes, told: Settled) -> None:
        """Process an announced final block. Validators use only its certificate and execute the graph (MYS-42)."""
        if self.me is None:
            super().on_settled(peer, told)
        elif told.header.number > self.proven.number:
            self.on_quorum(self.codec.finality.decode(told.header, told.certificate).proof)

    def on_block(self, block: Block, certificate: bytes) -> None:
        """Process a block from sync.

        If it is the term's marked last block and is already final here, use its certificate to certify it and the
        blocks below it (MYS-37).
        """
        if certificate and block.header.nonce != ZERO_NONCE and block.hash == self.final.hash:
            self.on_quorum(self.codec.finality.decode(block.header, certificate).proof)
        # The kit ignores a block that is not above `final`.
        if certificate and self._differs(block.number, block.hash) and import_decided(self.chain, block, self.emit):
            self._settle(block.header, self.codec.finality.decode(block.header, certificate))
        super().on_block(block, certificate)

    @property
    def proven(self) -> Header:
        """The last certified block (MYS-35)."""
        return self.order.certified

    def _catch_up(self) -> None:
        """Fetch a certified block that this replica has failed to reach for too long (MYS-42)."""
        ahead = self._unreached_quorum
        if ahead is None:
            return
        is_outvoted = self._differs(ahead.word.number, ahead.word.block_hash) or self.final.number < self._follows_until
        if ahead.word.number <= self.final.number and not is_outvoted:
            self._unreached_quorum = None
            self.on_quorum(ahead)
        elif is_outvoted or self.over("behind", self.final.number, 2 * self.parameters.patience_ms):
            self.finalize(ahead.word.block_hash, ahead)  # the kit fetches the block, and then calls `on_final`

    def on_final(self, proof: Quorum[Seal]) -> None:
        """Resume ordering from a final block that came from a peer."""
        if self.results_may_differ:
            self.order.certify(self.final)  # or `on_quorum` would finalise these blocks again
        self.on_quorum(proof)
        self.order.resume()
        self._drop_old_vertices()

    def overtaken(self) -> None:
        """Resume ordering if the node's block sync has finalised blocks without this engine (TERM-36)."""
        before = self.final
        super().overtaken()
        if self.final is not before:
            self.order.certify(self.final)
            self.order.resume()
            self._drop_old_vertices()

    def proves(self, proof: Quorum[Seal]) -> bytes:
        """Return the hash of the sealed block (MYS-35)."""
        return proof.word.block_hash

    def contradicts(self, first: Word, second: Word) -> bool:
        """Extend equivocation to sealing two blocks with the same number (MYS-50)."""
        same_height = isinstance(first, Seal) and isinstance(second, Seal) and first.number == second.number
        return (same_height and first.claim.digest != second.claim.digest) or super().contradicts(first, second)

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check that the header names a slot after its parent's and its leader (MYS-31). Raises InvalidHeader."""
        check_follows(header, parent)
        slot, parent_slot = self.order.slot_of(header), self.order.slot_of(parent)
        if slot <= parent_slot:
            raise InvalidHeader("header-round", f"{slot} after {parent_slot}")
        leaders = self.leaders(slot.round)
        author = self.committee.ids[leaders[slot.rank]] if slot.rank < len(leaders) else b""
        if header.extra_data != extra_data(author, encode_slot(slot)):
            raise InvalidHeader("header-proposer", "extra data does not name the leader of its slot")
        if header.nonce != ZERO_NONCE:
            self.frame.check(header, parent, now)

    # --- bodies and records ---------------------------------------------------------------------------------------

    def carried(self, block_hash: bytes) -> Block | None:
        """Return a vertex's body, which the chain does not store."""
        vertex = self.graph.by_block_hash.get(block_hash)
        return None if vertex is None else vertex.block

    def restore(self, key: bytes, value: bytes) -> bool:
        """Decode `_sealed`, or a vertex into `_stored` (MYS-41). Return False if the key is unknown."""
        if key == SEALED:
            self._sealed = SealedBranch.decode(value)
            return True
        if not key.startswith(VERTEX):
            return False
        record = self.committee.chain_id, self.committee.ids, value
        if record not in _decoded_vertices:
            if len(_decoded_vertices) >= READ_MAX:
                _decoded_vertices.clear()
            _decoded_vertices[record] = self._read_vertex(value)
        self._stored.append(_decoded_vertices[record])
        return True

    def _read_vertex(self, value: bytes) -> Vertex:
        payload, body = (as_bytes(item) for item in rlp.decode_list(value, 2))
        vertex = self.codec.decode(payload)
        if not isinstance(vertex, Vertex):
            raise DecodeError("record-vertex", "another message")
        return vertex.with_block(Block.decode(body))

    def health_report(self) -> HealthReport:
        """Return the inputs to the health checks. A block takes up to eight paced rounds."""
        # `pace_ms` is the minimum time for four rounds. `patience` is the extra time that the checks allow a block.
        patience = 2 * self.parameters.pace_ms * MILLISECOND
        return self.committee.health_report(self.turns_lost)._replace(patience=patience, disputed=self._disputed())

    def _disputed(self) -> Header | None:
        """Return our lowest block at whose number another was sealed, if more than f seats have sealed other ones."""
        if not self.results_may_differ:
            return None
        seals = (seal for round in self._heard for seal in self.heard(Seal, round).values())
        others = [seal for seal in seals if self._differs(seal.number, seal.block_hash)]
        if self.seats_of(others) <= self.committee.faults:
            return None
        return ancestor_at(self.chain, self.final, min(seal.number for seal in others))

    def status(self) -> dict[str, Any]:
        """Return the state for status output, without a leader, since all replicas propose."""
        sizes = {
            "vertices": len(self.graph.vertices),
            "waiting": len(self.arrivals.wanted()),
            "cargo": len(self.pending_vertices),
        }
        common = {name: value for name, value in super().status().items() if name != "leader"}
        return {**common, **sizes, "decided": self.order.last.round, "certified": self.proven.number}
