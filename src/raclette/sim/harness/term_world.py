"""A simulated network of engines (`EngineWorld`) whose validators change.

A *term* is the period of one validator set, and its last block is its *border*. Each replica runs the *outer* engine,
`TermsEngine`, which creates one *instance* of the protocol's own (*bare*) engine per term. *Approvals* are validators'
signatures for the next set. TERM-n are rules of spec/terms.md.

This world emulates what a node adds to the outer engine. The receiver decodes and verifies each message (a node's
*gate*), since its term selects the codec. Replicas poll each other in turn, to pass on approvals and final blocks.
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
    # Names of the timers that it has set.
    timers: set[str] = field(default_factory=set)


class TermReplica(Replica):
    """A replica with an outer engine; `running` is its latest instance."""

    world: "TermWorld"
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
        if isinstance(effect, Certify):
            self.disk.certificates[effect.block_hash] = effect.certificate
        self.world.after_effect(self, effect)


class _RecordingProtocol:
    """Proxy of a replica's protocol, whose instances record their events and effects."""

    def __init__(self, protocol: Protocol, replica: TermReplica) -> None:
        self._protocol, self._replica = protocol, replica

    def __getattr__(self, name: str) -> Any:
        return getattr(self._protocol, name)

    def make(self, setup: EngineSetup) -> Engine:
        """Create a term's bare engine; an active one becomes the replica's `running` instance."""
        replica, world = self._replica, self._replica.world
        if not setup.active:  # an engine that only decodes and verifies, and gets no events
            return world.factory(setup)
        engine = world.factory(setup if replica.honest else world.corrupt(replica, setup))
        running, handle = Running(setup, engine), engine.handle

        def record(event: Event) -> tuple[Effect, ...]:
            effects = handle(event)
            running.handled.append((event, effects))
            return effects

        replica.running, engine.handle = running, record  # type: ignore[method-assign]
        return engine


class TermWorld(EngineWorld):
    """World in which `ids` are all nodes, and `parameters` name the first validators.

    Set `protocol` and the hooks below before the start.
    """

    replica_type = TermReplica
    protocol: Protocol
    before_event: Callable[[TermReplica, Event], None]
    after_effect: Callable[[TermReplica, Effect], None]
    # Called when a replica has accepted a block's certificate, with its signers.
    on_verified: Callable[[Replica, Header, Collection[bytes]], None]
    # Changes the setup of a Byzantine replica's instance.
    corrupt: Callable[[TermReplica, EngineSetup], EngineSetup]
    # A cache for broadcasts: the last message sent, its encoding, and its decoded forms by the receiver's term.
    _frame: tuple[Message, bytes, dict[bytes, Message | None]] | None = None

    def start(self) -> None:
        super().start()
        for replica in self.instances:
            self._poll(replica, turn=replica.place)  # `instances` are the replicas, and `place` is the index

    def new_engine(self, node_id: bytes, chain: LightChain, records: Mapping[bytes, bytes], place: int = -1) -> Engine:
        beneficiary = node_id[:20]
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
        """Deliver a Byzantine message like any other."""
        self.deliver(sender, receiver, message)

    def arrival(
        self, sender: Replica, receiver: Replica, message: Message, peer: bytes | None = None
    ) -> Callable[[], None]:
        """Return the action that delivers the message, as the receiver decodes it.

        About half of the messages are decoded when they are sent, so that a border can fall between decoding and
        handling.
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
                decoded_by_term[term_id] = self.decode(
                    sender, receiver, payload, message.block if carries_block(message) else None
                )
            return decoded_by_term[term_id]

        # The parity serves as a deterministic coin.
        predecoded = decode_for_receiver() if receiver.up and (self.events + receiver.place) % 2 else None

        def arrive() -> None:
            # A receiver that has restarted since must decode the message again.
            received = predecoded
            if received is None or receiver.boots != boots_at_send:
                received = decode_for_receiver() if receiver.up else None
            if received is not None:
                self.receive(sender, receiver, received, peer or sender.node_id, sent_at)

        return arrive

    def decode(self, sender: Replica | None, receiver: Replica, payload: bytes, block: Block | None) -> Message | None:
        """Decode and verify a frame of `sender` (None: a Byzantine non-validator); return None if it is refused."""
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
        self.at(POLL_MS * MILLISECOND + replica.place, lambda: self._poll(replica, turn + 1))
        peer = self[turn % len(self.instances)]
        if peer is replica or not (peer.up and replica.up) or self.drops(peer, replica, SYNC):
            return
        if peer.height > replica.height:
            self.transfer(peer, replica, peer.chain.finalized.hash)
        for approvals in peer.engine.offers(peer.clock) if peer.honest else ():
            self.deliver(peer, replica, approvals)

    def transfer(self, source: Replica, replica: Replica, block_hash: bytes) -> None:
        """Deliver the source's final blocks that the replica lacks (TERM-35), and then the rest of the branch."""
        blocks = blocks_between(source.chain, replica.height, source.height + 1) if replica.up else []
        last_border = max((block.number for block in blocks if block.header.nonce == BORDER), default=0)
        for block in blocks:
            certificate = source.chain.certificate(block.hash)
            # A block without its own certificate is sent here only as an ancestor of a border.
            if not certificate and block.number > last_border:
                break
            if not self.offer(source, replica, block, certificate, BlockReceived if certificate else AncestorReceived):
                return
        if replica.up:
            super().transfer(source, replica, block_hash)

    def give_block(self, replica: Replica, peer: bytes, block: Block, certificate: bytes) -> bool:
        return self.offer(next(other for other in self.instances if other.node_id == peer), replica, block, certificate)

    def offer(
        self,
        source: Replica | None,
        replica: Replica,
        block: Block,
        certificate: bytes,
        event: type[BlockReceived] = BlockReceived,
    ) -> bool:
        """Check a block as sync does and pass it to the engine; return whether the replica holds it then."""
        chain = replica.chain
        parent = chain.header(block.parent_hash)
        if not replica.up or parent is None:
            return False
        try:
            if certificate:
                self._verify(claims := replica.engine.check_certificate(block.header, certificate))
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
