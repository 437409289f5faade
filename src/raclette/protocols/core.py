"""Base classes for the state that the parts of a consensus engine share: signing, records, effects, block fetching.

`EngineCore` serves every engine, `FinalisingCore` those that finalise block by block, `CommitteeCore` those whose
validators are a fixed list. Engines do not import each other. Votes, timers, certificates and the event loop are
deliberately not shared, so that each protocol can be read in its own folder.

An *engine* is a protocol's state machine. It answers each event with *effects*, such as `Persist` and `Fetch`, which
the node carries out in order. *Records* are the keys and values that it persists. An *enclosing* engine may run it
(`engine.nesting`), for example for one *term*, the period of one validator set. A *seat* is a unit of voting weight.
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

# Outstanding block requests: the block to build on, the decided block, and one spare for each.
WANTED_MAX = 4


class EngineCore:
    """Base state of an engine. `now` is the current event's time in ns; effects accumulate until `take_effects`."""

    def __init__(self, setup: EngineSetup) -> None:
        self.chain = setup.chain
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
    """Core that tracks the last final block (`final`) and stores the bodies of unfinalised blocks."""

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup)
        self.beneficiary = setup.beneficiary
        self.final = setup.chain.finalized
        # Open block requests, oldest first: block hash -> the peer that was asked last.
        self.wanted: dict[bytes, bytes] = {}
        # Block hash -> the latest round that a requested block can have. A request without an entry does not expire.
        self._wanted_until: dict[bytes, int] = {}
        # hash -> position (height or round) of each unfinalised block whose body is in the records.
        self.bodies: dict[bytes, int] = {}
        # Keys of the records that the next `persist` deletes.
        self._forgotten: list[bytes] = []

    def broadcast(self, message: Message) -> None:
        """Send a message to all consensus participants."""
        self._effects.append(Broadcast(message))

    def persist(self, key: bytes, value: bytes) -> None:
        """Write a record and flush pending deletions. Call before sending the message that depends on it."""
        for old in self._forgotten:
            self._effects.append(Persist(old, None))
        self._forgotten.clear()
        self._effects.append(Persist(key, value))

    def forget(self, key: bytes) -> None:
        """Delete a record with the next `persist`."""
        self._forgotten.append(key)

    def persist_body(self, block: Block, place: int) -> None:
        """Store a block body unless it is stored already. `place` is its height or round, for `forget_bodies`."""
        block_hash = block.header.hash
        if block_hash not in self.bodies:
            self.bodies[block_hash] = place
            self.persist(BODY + block_hash, block.encoded)

    def forget_body(self, block_hash: bytes) -> None:
        """Delete a stored body that is final or no longer needed."""
        if self.bodies.pop(block_hash, None) is not None:
            self.forget(BODY + block_hash)

    def forget_bodies(self, last: int) -> None:
        """Delete the stored bodies up to position `last`."""
        for block_hash in [stored for stored, position in self.bodies.items() if position <= last]:
            self.forget_body(block_hash)

    def want(self, block_hash: bytes, peer: bytes) -> None:
        """Request a block from `peer` unless it is already requested; either way, the request no longer expires.

        At `WANTED_MAX` open requests, the oldest is dropped. Retries go to other peers (`ask_again`).
        """
        self._wanted_until.pop(block_hash, None)
        if block_hash in self.wanted or peer == self.node_id:
            return
        while len(self.wanted) >= WANTED_MAX:
            self.wanted.pop(next(iter(self.wanted)))
        self.wanted[block_hash] = peer
        self.emit(Fetch(peer, block_hash))

    def want_until(self, block_hash: bytes, peer: bytes, round: int) -> None:
        """Request a block that a message of `round` names. The request ends when that round is final."""
        expiries = {block: last for block, last in self._wanted_until.items() if block in self.wanted}
        # An open request without an expiry must not get one.
        if block_hash in expiries or block_hash not in self.wanted:
            expiries[block_hash] = max(round, expiries.get(block_hash, 0))
        self.want(block_hash, peer)
        self._wanted_until = expiries

    def end_requests(self, final_round: int, decided: Container[bytes] = ()) -> None:
        """Drop the requests that expire by `final_round`, since their blocks are final or abandoned.

        Requests for the hashes in `decided` stay open, and no longer expire.
        """
        for block_hash in [block for block, last in self._wanted_until.items() if last <= final_round]:
            del self._wanted_until[block_hash]
            if block_hash not in decided:
                self.wanted.pop(block_hash, None)


class CommitteeCore(FinalisingCore):
    """Core of an engine whose committee is fixed: by genesis, or by the record of its term.

    `me` is this replica's number, or None for an observer, which only follows certificates. Voting begins above block
    number `start`. `frame` is the enclosing engine.
    """

    def __init__(self, setup: EngineSetup, committee: Committee) -> None:
        super().__init__(setup)
        self.committee = committee
        number = committee.numbers.get(self.node_id)
        self.me: int | None = number if setup.active else None
        self.start = setup.chain.genesis.number
        self.frame = setup.frame
        self.descendants_max = setup.descendants_max
        # The round-robin counter of `next_asked`.
        self._asked = 0

    def is_worth(self, block: Block) -> bool:
        """Return whether this block, empty or not, may be proposed now."""
        try:
            return self.frame.worth(block)
        except NotYet:
            return False

    def accuse(self, sender: int, reason: str, evidence: bytes = b"") -> None:
        """Report misbehaviour of the replica with number `sender`."""
        self.emit(Accuse(self.committee.ids[sender], reason, evidence))

    def next_asked(self) -> int:
        """Return the next other replica to query, in round-robin order."""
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
        """Return the chain's last final block if the enclosing engine finalised it, else None.

        It lies above `final`, or on another branch if more than f seats are Byzantine; the chain then drops the branch
        of `final`.
        """
        final = self.chain.finalized
        if final.hash == self.final.hash:
            return None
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

        A vote also covers the ancestors: after all replicas crash, any single voter must be able to supply the branch.
        """
        for ancestor in self.path_from_final(top) or ():
            block = None if ancestor.hash in self.bodies else self.chain.block(ancestor.hash)
            if block is not None:
                self.persist_body(block, place(ancestor))
