"""The state of a node in the proof-of-stake protocol `senate`, with helpers to sign, send and persist.

Blocks are decided one height at a time, by a *senate*: a committee whose *seats* (units of voting weight) are drawn by
stake for that height. A *senator* owns one or more seats, and a quorum is more than two thirds of all seats.

1. Each stakeholder draws a lottery *ticket*, and announces a good one in an *entry* message. After a waiting time, the
   *window*, the holders of the best tickets (*directors*) build *candidate* blocks.
2. The round's leader, a senator, proposes a candidate. Senators vote PREPARE and then COMMIT, as in PBFT. A quorum of
   PREPAREs is a *lock*, and a quorum of COMMITs makes the block final.
3. If the round fails, senators send TIMEOUTs with their locks. A quorum of them is the next round's *justification*.

The modules `directing`, `voting`, `rounds` and `finality` implement this on one shared `Core`. Their handlers update
it, and after each event the engine takes the steps that the new state allows. SENATE-n are rules of spec/senate.md.
"""

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.engine.effects import Accuse, Send
from raclette.protocols.core import FinalisingCore
from raclette.protocols.senate import records
from raclette.protocols.senate.codec import Codec
from raclette.protocols.senate.lottery import Ticket
from raclette.protocols.senate.messages import (
    Candidate,
    Commit,
    Justification,
    Lock,
    Prepare,
    Proposal,
    SenateMessage,
    Timeout,
    Vote,
    Votes,
)
from raclette.protocols.senate.parameters import Parameters
from raclette.protocols.senate.records import VotingRecord
from raclette.protocols.senate.seats import Senate
from raclette.protocols.senate.statements import Statements
from raclette.protocols.senate.tally import Tally

# This many accusations are remembered, so that each is made once. Forgetting one is harmless: it may just be repeated.
ACCUSED_MAX = 1_024


class HeightState:
    """State of the height above `parent`, with each senator's vote and timeout of its highest round.

    An honest senator's round only grows; a Byzantine one that names an absurd round displaces only its own vote.
    """

    def __init__(self, parent: Header, seed: bytes, senate: Senate) -> None:
        self.parent = parent
        self.height = parent.number + 1
        # The random value, fixed by the parent's director, from which this height's seats and tickets are drawn.
        self.seed = seed
        self.senate = senate
        # This node's own round, votes and lock, which survive a restart.
        self.record = VotingRecord(self.height)
        # Whether a block is needed; timers run only then.
        self.is_open = False
        # Whether the round's window for entries has passed.
        self.window_over = False
        # This node's ticket, and the proof (`lot`) of the verifiable random function from which peers recompute it.
        # They are None and empty until drawn, and stay so without stake.
        self.ticket: Ticket | None = None
        self.lot = b""
        self.is_ticket_announced = False
        # Node id -> its announced ticket.
        self.entries: dict[bytes, Ticket] = {}
        # director -> its first block.
        self.candidates: dict[bytes, Candidate] = {}
        # The same for directors whose first block was invalid, without the body. A second block proves equivocation.
        self.refused: dict[bytes, Candidate] = {}
        # The current round's justification and proposal, and whether this node has refused that proposal.
        self.justification: Justification | None = None
        self.proposal: Proposal | None = None
        self.is_proposal_refused = False
        # When this node last sent a new PREPARE, in ns; None before the first. `timers` measures latency from it.
        self.prepared_at: int | None = None
        # A `Tally` holds one vote per senator, and sums their seats by round and block.
        self.prepares = Tally[Prepare](senate.weights)
        self.commits = Tally[Commit](senate.weights)
        self.timeouts: dict[bytes, Timeout] = {}  # by the senator's node id

    @property
    def round(self) -> int:
        """The current round."""
        return self.record.round

    def count_better_tickets(self, ticket: Ticket) -> int:
        """Return how many known tickets beat this one."""
        return sum(other.beats(ticket) for other in self.entries.values())


class Core(FinalisingCore):
    """The state that outlasts a height, and in `work` that of the height in progress.

    The base class supplies `chain`, `node_id`, `final` (the last final header), `sign`, and `emit`, `persist` and
    `want`. These three only queue effects, which the node performs in order after the event; a write is durable before
    a later message leaves.
    """

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        super().__init__(setup)
        self.parameters = parameters
        self.me = self.node_id
        # An inactive node only observes, whatever its stake.
        self.active = setup.active
        # Computes the seeds and the digests to sign, which are bound to this chain.
        self.statements = Statements(setup.chain.chain_id, setup.chain.genesis.hash)
        self.codec = Codec(self.statements, parameters.seats)
        # The peer that delivered the current message, not necessarily its signer; else empty. The engine sets it.
        self.peer = b""
        # The engine replaces this whenever `final` advances.
        self.work = self.begin(self.final)
        # The accusations made, as an ordered set, oldest first.
        self._accused: dict[tuple[object, ...], None] = {}

    def begin(self, parent: Header) -> HeightState:
        """Return the initial state of the height above the final block `parent`."""
        seed = self.statements.seed_after(parent)
        # The registered nodes with their stakes.
        members = self.chain.members(self._stake_block(parent).hash)
        config = self.parameters
        return HeightState(parent, seed, Senate(members, seed, config.seats, config.seat_draw, config.leader_order))

    def _stake_block(self, parent: Header) -> Header:
        """Return the block whose state gives the stakes: `stake_age` below `parent`, or genesis (SENATE-8).

        A director learns the next seed first. With current stakes, it could move its own to where the seats will fall.
        """
        header = parent
        for _ in range(self.parameters.stake_age):
            below = self.chain.header(header.parent_hash) if header.number else None
            if below is None:  # genesis, or the oldest header that the chain has
                break
            header = below
        return header

    # --- effects --------------------------------------------------------------------------------------------------

    def send_to_senate(self, message: SenateMessage) -> None:
        """Send a message only to the owners of this height's seats (SENATE-21)."""
        for node, _seats in self.work.senate.owners:
            if node != self.me:
                self.emit(Send(node, message))

    def fetch_from_voter(self, votes: Votes, block_hash: bytes) -> None:
        """Request a block from another voter (SENATE-56). If there is none, the round times out."""
        voters = dict(votes)  # keyed by node id
        # `turns_without` lists the other senators, each as often as it has seats.
        other = next((node for node in self.work.senate.turns_without(self.me) if node in voters), None)
        if other is not None:
            self.want(block_hash, other)  # emits a fetch, unless one is open

    def persist_votes(self) -> None:
        """Persist own votes. Call before sending the message that depends on them (SENATE-30)."""
        self.persist(records.VOTES_KEY, records.encode_voting_record(self.work.record))

    def persist_justification(self) -> None:
        """Persist the round's justification before sending anything in that round (SENATE-34)."""
        if self.work.justification is not None:
            # It is stored in the encoding of the message that carries a justification to peers.
            message = self.codec.make_round_change(self.work.height, self.work.justification)
            self.persist(records.ROUND_KEY, self.codec.encode(message))

    def accuse(self, node: bytes, reason: str, evidence: bytes = b"") -> None:
        """Report misbehaviour once per node, reason, height and round.

        SENATE-55: if the signer has no stake, the delivering peer is accused instead. Anyone can create such a key, and
        honest peers do not relay these messages.
        """
        if self.peer and node not in self.work.senate.stakes:
            node = self.peer
        key = (node, reason, self.work.height, self.work.round)
        if key in self._accused or node == self.me:
            return
        self._accused[key] = None
        if len(self._accused) > ACCUSED_MAX:
            del self._accused[next(iter(self._accused))]
        self.emit(Accuse(node, reason, evidence))

    # --- seats and stake ------------------------------------------------------------------------------------------

    @property
    def seats(self) -> int:
        """This node's seats at the current height."""
        return self.work.senate.weights.get(self.me, 0) if self.active else 0

    @property
    def stake(self) -> int:
        """This node's stake for the current height."""
        return self.work.senate.stakes.get(self.me, 0) if self.active else 0

    # --- signed by us ---------------------------------------------------------------------------------------------

    def own_vote[V: Vote](self, vote_class: type[V], height: int, round_number: int, block_hash: bytes) -> V:
        """Sign a PREPARE or COMMIT. Signatures are deterministic, so repeating the call gives the same bytes."""
        digest = self.statements.vote_digest(vote_class.kind, height, round_number, block_hash)
        return vote_class(height, round_number, block_hash, self.me, self.sign(digest))

    def own_timeout(self, height: int, round_number: int, lock: Lock | None) -> Timeout:
        """Sign a TIMEOUT that shows the lock (SENATE-32)."""
        # The signature names the lock by its round plus 1 and its block; rank 0 means no lock.
        rank, lock_hash = (lock.round + 1, lock.block_hash) if lock is not None else (0, b"")
        claim = self.sign(self.statements.timeout_digest(height, round_number, rank, lock_hash))
        return self.codec.make_timeout(height, round_number, lock, self.me, claim.signature)
