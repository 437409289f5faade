"""Base classes for the state that the parts of a consensus engine share: signing, records, effects, block fetching.

`EngineCore` serves every engine, `FinalisingCore` those that finalise block by block, `CommitteeCore` those whose
validators are a fixed list. Engines do not import each other. Votes, timers, certificates and the event loop are
deliberately not shared, so that each protocol can be read in its own folder.

An *engine* is a protocol's state machine, and does no I/O. For each event it sets `now`, lets its parts queue *effects*
on their shared core, and returns `take_effects()`, which the node carries out in order. To vote, for example, a part
calls `persist` and then `broadcast`, so that the vote is on disk before anyone sees it.

*Records* are the keys and values that an engine persists, and gets back after a restart. An *enclosing* engine may run
this one inside itself (`engine.nesting`), for example to start a new instance for each validator set.
"""

from collections.abc import Callable, Container

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup, time_of_day
from raclette.engine.effects import Accuse, Broadcast, Effect, Fetch, Persist
from raclette.engine.message import Message
from raclette.primitives.errors import NotYet
from raclette.primitives.signing import Claim
from raclette.protocols.committee import Committee
from raclette.protocols.records import BODY

# The most block requests that may be open at once. An engine typically lacks two blocks: the parent of the next
# proposal, and a block that a quorum has decided. The limit leaves one spare request for each.
WANTED_MAX = 4


class EngineCore:
    """Base state of an engine. `now` is the current event's time in ns; effects accumulate until `take_effects`."""

    # Attributes that a replay leaves out of the replica's state. Each subclass may list further ones.
    not_shown: tuple[str, ...] = ("now", "_effects", "_forgotten", "beneficiary", "chain", "signer", "frame")

    def __init__(self, setup: EngineSetup) -> None:
        self.chain = setup.chain  # reads, builds and checks blocks; its head and finality change through effects
        self.signer = setup.signer
        self.now = 0
        self._effects: list[Effect] = []

    @property
    def clock(self) -> int:
        """Wall-clock time in ns, for block timestamps. Unlike `now`, it follows a clock that is set back."""
        return time_of_day(self.chain, self.now)

    @property
    def node_id(self) -> bytes:
        """This node's id."""
        return self.signer.public_key

    def emit(self, *effects: Effect) -> None:
        """Append effects to the result of the current event."""
        self._effects += effects

    def take_effects(self) -> tuple[Effect, ...]:
        """Return and clear the accumulated effects."""
        effects, self._effects = tuple(self._effects), []
        return effects

    def sign(self, digest: bytes) -> Claim:
        """Sign `digest` and return the signature together with its author and digest."""
        return Claim(self.node_id, digest, self.signer.sign(digest))


class FinalisingCore(EngineCore):
    """Core that tracks the last final block, fetches missing blocks, and stores unfinalised ones (*bodies*).

    The protocol's own code must advance `final`, and remove a block from `wanted` once it has arrived.
    """

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup)
        # The account that is paid for the blocks that this node proposes.
        self.beneficiary = setup.beneficiary
        # The last header that this engine knows to be final. The chain follows when the effects are carried out.
        self.final = setup.chain.finalized
        # Open block requests, oldest first: block hash -> the peer that was asked last.
        self.wanted: dict[bytes, bytes] = {}
        # Block hash -> a round; the request is dropped once that round is final (`want_until`). A request without an
        # entry does not expire. An entry may outlive its request, so only `wanted` says which are open.
        self._wanted_until: dict[bytes, int] = {}
        # hash -> position (height or round) of each unfinalised block whose body is in the records.
        self.bodies: dict[bytes, int] = {}
        # Keys of the records that the next `persist` deletes.
        self._forgotten: list[bytes] = []

    def broadcast(self, message: Message) -> None:
        """Send a message to all consensus participants."""
        self._effects.append(Broadcast(message))

    def persist(self, key: bytes, value: bytes) -> None:
        """Write a record, after deleting those that were passed to `forget`.

        Call this before sending a message that depends on the record: the node makes the write durable first.
        """
        for old in self._forgotten:
            self._effects.append(Persist(old, None))
        self._forgotten.clear()
        self._effects.append(Persist(key, value))

    def forget(self, key: bytes) -> None:
        """Delete a record with the next `persist`. After a crash before that, the engine sees the record again."""
        self._forgotten.append(key)

    def persist_body(self, block: Block, place: int) -> None:
        """Store a block body unless it is stored already. `place` is its height or round, for `forget_bodies`.

        The chain guarantees to keep only final blocks, so the engine stores those that it needs after a crash.
        """
        block_hash = block.header.hash
        if block_hash not in self.bodies:
            self.bodies[block_hash] = place
            self.persist(BODY + block_hash, block.encoded)

    def forget_body(self, block_hash: bytes) -> None:
        """Delete a stored body that is final or no longer needed."""
        if self.bodies.pop(block_hash, None) is not None:
            self.forget(BODY + block_hash)

    def forget_bodies(self, last: int) -> None:
        """Delete the stored bodies whose `place` (see `persist_body`) is at most `last`."""
        for block_hash in [stored for stored, position in self.bodies.items() if position <= last]:
            self.forget_body(block_hash)

    def want(self, block_hash: bytes, peer: bytes) -> None:
        """Request a block from `peer` unless it is already requested; either way, the request no longer expires.

        At `WANTED_MAX` open requests, the oldest is dropped. No request is opened if `peer` is this node. Nothing is
        retried unless the engine does so, as with `CommitteeCore.ask_again`.
        """
        self._wanted_until.pop(block_hash, None)
        if block_hash in self.wanted or peer == self.node_id:
            return
        while len(self.wanted) >= WANTED_MAX:
            self.wanted.pop(next(iter(self.wanted)))
        self.wanted[block_hash] = peer
        self.emit(Fetch(peer, block_hash))

    def want_until(self, block_hash: bytes, peer: bytes, round: int) -> None:
        """Request a block that a message of `round` refers to; `end_requests` drops the request after that round.

        The block cannot be from a later round. Once `round` is final, the block is therefore either final too or on an
        abandoned branch, which peers may no longer have.
        """
        # Work on a copy without the closed requests, since `want` below removes this block's expiry.
        expiries = {block: expiry_round for block, expiry_round in self._wanted_until.items() if block in self.wanted}
        # A new request gets this expiry, and an expiring one the later of the two. An open request without an expiry
        # gets none, since its block is needed whatever the round.
        if block_hash in expiries or block_hash not in self.wanted:
            expiries[block_hash] = max(round, expiries.get(block_hash, 0))
        self.want(block_hash, peer)
        self._wanted_until = expiries

    def end_requests(self, final_round: int, decided: Container[bytes] = ()) -> None:
        """Drop the requests that expire by `final_round`, since their blocks are final or abandoned.

        `decided` holds the hashes of blocks that a quorum has decided but that this node still lacks. Their requests
        stay open, and no longer expire.
        """
        for block_hash in [block for block, expiry_round in self._wanted_until.items() if expiry_round <= final_round]:
            del self._wanted_until[block_hash]
            if block_hash not in decided:
                self.wanted.pop(block_hash, None)


class CommitteeCore(FinalisingCore):
    """Core of an engine whose committee stays the same for as long as the engine runs.

    A *replica* is a member of the committee, and its number is its index in `committee.ids`, the list of node ids. `me`
    is this replica's number, or None on an observer, which does not vote and only imports blocks that a quorum has
    signed. A member is an observer too if `setup.active` is False. `start` is the number of the block on which this
    committee builds: the genesis, or the block that an enclosing engine presents as `chain.genesis`.
    """

    def __init__(self, setup: EngineSetup, committee: Committee) -> None:
        super().__init__(setup)
        self.committee = committee
        number = committee.numbers.get(self.node_id)
        self.me: int | None = number if setup.active else None
        self.start = setup.chain.genesis.number
        # The enclosing engine's rules for blocks, or default rules if no engine encloses this one.
        self.frame = setup.frame
        # If a block becomes final through votes for a descendant, its proof includes the headers up to that descendant.
        # A block that would need more headers than this gets no proof of its own.
        self.descendants_max = setup.descendants_max
        # The round-robin counter of `next_asked`.
        self._asked = 0

    def is_worth(self, block: Block) -> bool:
        """Return whether this block, empty or not, may be proposed now.

        By default, `frame.worth` allows only blocks with transactions. An enclosing engine may also allow empty ones,
        and raises `NotYet` if it is too early for the block.
        """
        try:
            return self.frame.worth(block)
        except NotYet:
            return False

    def accuse(self, sender: int, reason: str, evidence: bytes = b"") -> None:
        """Report misbehaviour of the replica with number `sender`. `evidence` is an encoded proof, or empty."""
        self.emit(Accuse(self.committee.ids[sender], reason, evidence))

    def next_asked(self) -> int:
        """Advance the round robin and return the number of the replica to ask: never this one, unless it is alone."""
        ids = self.committee.ids
        self._asked += 1
        if ids[self._asked % len(ids)] == self.node_id:
            self._asked += 1
        return self._asked % len(ids)

    def ask_again(self) -> None:
        """Repeat each outstanding block request, to the next replica in turn."""
        for block_hash in list(self.wanted):
            peer = self.wanted[block_hash] = self.committee.ids[self.next_asked()]
            self.emit(Fetch(peer, block_hash))

    def overtaken_by(self) -> Header | None:
        """Return the chain's last final block if the enclosing engine finalised it without this one, else None.

        The caller must then continue from that block. It normally lies above `self.final`. With more Byzantine voters
        than the protocol tolerates, it may be on another branch, and the chain has then dropped `self.final`.
        """
        final = self.chain.finalized
        if final.hash == self.final.hash:
            return None
        # The chain may also merely lag behind `self.final`, until the node has carried out this engine's effects.
        is_overtaken = final.number >= self.final.number or self.chain.header(self.final.hash) is None
        return final if is_overtaken else None

    def path_from_final(self, header: Header) -> list[Header] | None:
        """Return the headers after `final` up to `header`, oldest first; None if no known path links them."""
        path: list[Header] = []
        ancestor: Header | None = header
        while ancestor is not None and ancestor.number > self.final.number:
            path.append(ancestor)
            ancestor = self.chain.header(ancestor.parent_hash)
        if ancestor is None or ancestor.hash != self.final.hash:
            return None
        path.reverse()
        return path

    def persist_branch(self, top: Header, place: Callable[[Header], int]) -> None:
        """Store all unfinalised blocks up to `top`, including fetched ones. `place` gives a block's height or round.

        Call this before voting for `top`. A vote also supports the block's ancestors, so if all replicas crash, any
        single voter must be able to supply the whole branch from its disk. Nothing is stored if no known path leads
        from `final` to `top`, and blocks whose bodies the chain lacks are skipped.
        """
        for ancestor in self.path_from_final(top) or ():
            block = None if ancestor.hash in self.bodies else self.chain.block(ancestor.hash)
            if block is not None:
                self.persist_body(block, place(ancestor))
