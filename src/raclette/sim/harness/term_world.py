"""A simulated network of engines (`EngineWorld`) whose validators change.

A *term* is the period of one validator set, and its last block is its *border*. Each replica runs the *outer* engine,
`TermsEngine`, which creates one engine of the underlying protocol, a *bare* engine, per term. *Approvals* are
validators' signatures for the next set. TERM-n are rules of spec/terms.md.

With changing validators, an engine needs two services of a real node, which this world adds:

- Decoding at the receiver, whose term selects the codec. The base class decodes and verifies a message once, at the
  sender (`gate`). Here `arrival` does so for each receiver.
- Catching up. Broadcasts reach only validators, so each replica polls its peers for approvals and final blocks:
  `_poll` picks a peer, `transfer` picks the blocks, and `offer` checks and delivers each of them.

A message's or certificate's *claims* are its signatures, each with its author.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine, EngineSetup
from raclette.engine.effects import Certify, Effect
from raclette.engine.events import AncestorReceived, BlockReceived, Event
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, carries_block
from raclette.primitives.errors import NotYet, PeerFault
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND
from raclette.protocols import Protocol
from raclette.protocols.terms import TermsEngine
from raclette.protocols.terms.record import BORDER
from raclette.sim.harness.checker import Violation
from raclette.sim.harness.replica import Replica, blocks_between
from raclette.sim.harness.world import NON_VALIDATOR, SYNC, EngineWorld

# Interval at which a replica polls its next peer.
POLL_MS = 150


@dataclass
class Running:
    """One term's bare engine. `handled` holds its events and effects within the outer engine's current event."""

    setup: EngineSetup
    engine: Engine
    handled: list[tuple[Event, tuple[Effect, ...]]] = field(default_factory=list)
    # Names of the timers that it has set. The checker in `protocols.terms.lab.invariants` fills and reads this.
    timers: set[str] = field(default_factory=set)


class TermReplica(Replica):
    """A replica whose `engine` is the outer engine, and which calls the world's hooks around events and effects.

    `running` is its latest bare engine, set by `_RecordingProtocol.make`. It inherits `place` (its index in the world),
    `up` (not crashed), `boots` (starts so far) and `height` (that of its last final block).
    """

    world: TermWorld
    running: Running

    def boot(self, chain: LightChain, records: Mapping[bytes, bytes]) -> None:
        """Restore the certificates from the disk to the chain, then create the engine."""
        for block_hash, certificate in self.disk.certificates.items():
            if chain.header(block_hash) is not None and not chain.certificate(block_hash):
                chain.keep_certificate(block_hash, certificate)
        super().boot(chain, records)

    def handle(self, event: Event) -> tuple[Effect, ...]:
        if self.up:
            self.running.handled.clear()
            self.world.before_event(self, event)
        return super().handle(event)

    def carry_out(self, effect: Effect) -> None:
        super().carry_out(effect)
        if isinstance(effect, Certify):  # the base class stores these only in a world that keeps all blocks
            self.disk.certificates[effect.block_hash] = effect.certificate
        self.world.after_effect(self, effect)


class _RecordingProtocol:
    """Proxy of a replica's protocol, whose bare engines record their events and effects for checkers."""

    def __init__(self, protocol: Protocol, replica: TermReplica) -> None:
        self._protocol, self._replica = protocol, replica

    def __getattr__(self, name: str) -> Any:
        return getattr(self._protocol, name)

    def make(self, setup: EngineSetup) -> Engine:
        """Create a term's bare engine; an active one becomes the replica's `running`."""
        replica, world = self._replica, self._replica.world
        if not setup.active:  # an engine that only decodes and verifies, and gets no events
            return world.factory(setup)
        engine = world.factory(setup if replica.honest else world.corrupt(replica, setup))
        running = Running(setup, engine)
        original_handle = engine.handle

        def record(event: Event) -> tuple[Effect, ...]:
            effects = original_handle(event)
            running.handled.append((event, effects))
            return effects

        replica.running = running
        engine.handle = record  # type: ignore[method-assign]
        return engine


class TermWorld(EngineWorld):
    """World in which `ids` are all nodes, and `parameters` name the first validators.

    Set `protocol` (the underlying one) and the four hooks below before the start; they have no defaults.

    It inherits `instances` (all replicas, also as `self[place]`), `factory` (creates a bare engine), `at` (schedules an
    action after a delay in ns) and `drops` (whether a fault loses a message). A message passes through the inherited
    `deliver`, which applies link faults and schedules the action from `arrival`; `receive` hands it to the engine.
    """

    replica_type = TermReplica
    protocol: Protocol
    before_event: Callable[[TermReplica, Event], None]
    after_effect: Callable[[TermReplica, Effect], None]
    # Called when a replica has accepted a block's certificate, with its signers.
    on_verified: Callable[[Replica, Header, Collection[bytes]], None]
    # Changes the setup of a Byzantine replica's bare engine.
    corrupt: Callable[[TermReplica, EngineSetup], EngineSetup]
    # A cache for broadcasts: the last message sent, its encoding, and its decoded forms by the receiver's term.
    # A decoded form of None means that receivers in that term refuse it.
    _frame: tuple[Message, bytes, dict[bytes, Message | None]] | None = None

    def start(self) -> None:
        super().start()
        for replica in self.instances:
            self._poll(replica, turn=replica.place)  # so that replicas poll different peers at any one time

    def new_engine(self, node_id: bytes, chain: LightChain, records: Mapping[bytes, bytes], place: int = -1) -> Engine:
        """Create the outer engine of the replica at `place`, from the key-value `records` on its disk."""
        beneficiary = node_id[:20]  # the node's account, which gets its block rewards
        setup = EngineSetup(self.parameters, chain, self.signatures.signer(node_id), beneficiary, dict(records))
        return TermsEngine(cast(Protocol, _RecordingProtocol(self.protocol, cast(TermReplica, self[place]))), setup)

    # --- the gate -----------------------------------------------------------------------------------------------------

    def audience(self, sender: Replica) -> Collection[bytes]:
        """Return the receivers of the sender's broadcasts."""
        return cast(TermsEngine, sender.engine).validators()

    def gate(self, sender: Replica, message: Message) -> Message:
        """Pass the message unchecked: `arrival` decodes and verifies it for each receiver."""
        return message

    def tell(self, sender: Replica, receiver: Replica, message: Message) -> None:
        """Deliver a forged message without the base class's check, since `arrival` checks every message."""
        self.deliver(sender, receiver, message)

    def arrival(
        self, sender: Replica, receiver: Replica, message: Message, peer: bytes | None = None
    ) -> Callable[[], None]:
        """Return the action that delivers the message, as the receiver decodes it.

        About half of the messages are decoded when they are sent, so that a border can fall between decoding and
        handling. `peer` is the node id from which the message seems to come; by default the sender's.
        """
        if message is SYNC:  # a placeholder without content, by which link faults apply to block transfers
            return lambda: None
        if self._frame is None or self._frame[0] is not message:
            self._frame = message, sender.engine.encode(message), {}
        _, payload, decoded_by_term = self._frame
        sent_at, boots_at_send = self.now, receiver.boots

        def decode_for_receiver() -> Message | None:
            term_id = receiver.engine.terms.current.id
            if term_id not in decoded_by_term:
                block = message.block if carries_block(message) else None
                decoded_by_term[term_id] = self.decode(sender, receiver, payload, block)
            return decoded_by_term[term_id]

        # The parity of the world's event count serves as a coin that needs no random draw.
        decodes_early = (self.events + receiver.place) % 2 == 1
        predecoded = decode_for_receiver() if receiver.up and decodes_early else None

        def arrive() -> None:
            # Decode now if that was not done early, if it failed then, or if the receiver has restarted since.
            received = predecoded
            if received is None or receiver.boots != boots_at_send:
                received = decode_for_receiver() if receiver.up else None
            if received is not None:
                self.receive(sender, receiver, received, peer or sender.node_id, sent_at)

        return arrive

    def decode(self, sender: Replica | None, receiver: Replica, payload: bytes, block: Block | None) -> Message | None:
        """Decode and verify a frame of `sender` (None: a Byzantine non-validator); return None if it is refused.

        The encoding omits a block's body, so `block` is attached to the decoded message.
        """
        try:
            message: Message = receiver.engine.decode(payload)
            self._verify(message.claims())
        except PeerFault as fault:
            self._refuse(sender, receiver, "a message", fault)
            return None
        return message.with_block(block) if block is not None and carries_block(message) else message

    def _verify(self, claims: tuple[Claim, ...]) -> None:
        if not all(map(self.signatures.holds, claims)):
            raise PeerFault("bad-signature")

    def _refuse(self, sender: Replica | None, receiver: Replica, what: str, fault: PeerFault) -> None:
        """Count a refusal, and report it as a violation if both replicas are honest."""
        self.refused += 1
        if sender is not None and sender.honest and receiver.honest:
            detail = f"{receiver.name} penalises {sender.name} for {what}: {fault}"
            Violation("no-honest-ban", detail, receiver.number).report()

    # --- sync and relay -----------------------------------------------------------------------------------------------

    def _poll(self, replica: Replica, turn: int) -> None:
        """Fetch missing final blocks and approvals from the peer whose turn it is; schedule the next poll."""
        # Adding `place` ns keeps the replicas' polls at distinct times.
        self.at(POLL_MS * MILLISECOND + replica.place, lambda: self._poll(replica, turn + 1))
        peer = self[turn % len(self.instances)]
        if peer is replica or not (peer.up and replica.up) or self.drops(peer, replica, SYNC):
            return
        if peer.height > replica.height:
            self.transfer(peer, replica, peer.chain.finalized.hash)
        if peer.honest:
            for approvals in peer.engine.offers(peer.clock):  # messages with the approvals that the peer holds
                self.deliver(peer, replica, approvals)

    def transfer(self, source: Replica, replica: Replica, block_hash: bytes) -> None:
        """Deliver the source's final blocks that the replica lacks (TERM-35), then the rest up to `block_hash`."""
        blocks = blocks_between(source.chain, replica.height, source.height + 1) if replica.up else []
        # A border is flagged in its header's `nonce` field. The height is 0 if there is none among these blocks.
        last_border = max((block.number for block in blocks if block.header.nonce == BORDER), default=0)
        for block in blocks:
            certificate = source.chain.certificate(block.hash)
            # A block without its own certificate is sent here only as an ancestor of a border.
            if not certificate and block.number > last_border:
                break
            event_type = BlockReceived if certificate else AncestorReceived
            if not self.offer(source, replica, block, certificate, event_type):
                return
        if replica.up:
            super().transfer(source, replica, block_hash)

    def give_block(self, replica: Replica, peer: bytes, block: Block, certificate: bytes) -> bool:
        """Pass each block of the base class's `transfer` through `offer`."""
        source = next(other for other in self.instances if other.node_id == peer)
        return self.offer(source, replica, block, certificate)

    def offer(
        self,
        source: Replica | None,
        replica: Replica,
        block: Block,
        certificate: bytes,
        event: type[BlockReceived] = BlockReceived,
    ) -> bool:
        """Check a block as sync does and pass it to the engine; return whether the replica holds it then.

        A `source` of None is a Byzantine non-validator, and an empty `certificate` means that the block has none.
        """
        chain = replica.chain
        parent = chain.header(block.parent_hash)
        if not replica.up or parent is None:
            return False
        try:
            if certificate:
                claims = replica.engine.check_certificate(block.header, certificate)
                self._verify(claims)
                self.on_verified(replica, block.header, [claim.author for claim in claims])
            replica.engine.check_header(block.header, parent, chain.header, replica.clock)
        except NotYet:  # the block is dated ahead of the replica's clock
            return False
        except PeerFault as fault:
            # An honest replica may hold a Byzantine proposal; it vouches only for what is certified.
            self._refuse(source if certificate else None, replica, f"block {block.number}", fault)
            return False
        replica.handle(event(replica.clock, NON_VALIDATOR if source is None else source.node_id, block, certificate))
        return chain.header(block.hash) is not None
