"""Execution of the consensus engine's effects: persists records, sends messages, adopts and finalises blocks."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from raclette.engine import effects
from raclette.engine.effects import Accuse, Effect
from raclette.engine.events import Event, Received
from raclette.engine.message import Message, counts_as_vote
from raclette.node import peer_penalties
from raclette.node.engine_restart import CAUSED_BY_INPUT, can_recover, can_take_over, recover
from raclette.node.host import Lane, NewFinal, NewHead
from raclette.node.relayed_votes import RelayStatus
from raclette.store.contract import Batch, Table

if TYPE_CHECKING:
    from raclette.node.node import Node

OWNER = "engine"
# Timer after which a miner starts even without a peer's status.
SEALING = "sealing"


class EngineDriver:
    """Executor of the engine's effects, strictly in order."""

    def __init__(self, node: "Node") -> None:
        self._node = node
        self._out = node.out
        # A miner defers its nonce search until the first peer status.
        self._unheard = node.config.listen_first > 0
        self._sought: effects.Seal | None = None
        # Whether a nonce search runs. If mining is on request, only from a request to the next head.
        self.mines = not node.config.mines_on_request
        # Names of timers that the engine has set.
        self.timers: set[str] = set()
        self._carriers: dict[type, Callable[[Any], None]] = {
            effects.Persist: self._persist,
            effects.Broadcast: self._broadcast,
            effects.Send: self._send,
            effects.Publish: self._publish,
            effects.SetTimer: self._set_timer,
            effects.CancelTimer: self._cancel_timer,
            effects.Seal: self._seal,
            effects.StopSealing: self._stop_sealing,
            effects.Adopt: self._adopt,
            effects.Finalize: self._finalize,
            effects.Certify: self._certify,
            effects.Fetch: self._fetch,
            effects.Accuse: self._accuse,
        }

    def start(self) -> None:
        """Set the timer that ends a miner's wait for peers."""
        if self._unheard:
            self._out.set_timer(SEALING, "begin", self._node.config.listen_first)

    def begin_sealing(self, _: str = "") -> None:
        """Allow nonce searches, after the first peer status or the timeout."""
        self._unheard = False
        if self._sought is not None:
            self._out.emit(self._sought)
            self._sought = None

    def ask(self, event: Event, *, kept: bool = False) -> tuple[Effect, ...]:
        """Return the engine's effects for an event.

        If configured, an error caused by a peer's message or a stored (`kept`) block restarts the engine.
        """
        try:
            return self._node.engine.handle(event)
        except CAUSED_BY_INPUT as error:
            can = kept or can_recover(event, error)
            if not (can and self._node.config.restarts_engine and can_take_over(self._node.engine)):
                raise
            return recover(self._node, event, error)

    def cancel_timers(self) -> None:
        """Cancel the engine's timers and its nonce search."""
        for name in sorted(self.timers):
            self._out.cancel_timer(OWNER, name)
        self.timers.clear()
        self._stop_sealing(effects.StopSealing())

    def hear(self, event: Received) -> None:
        """Give a peer's direct message to the engine, and relay it to validators without a link to its author."""
        bridge, votes, (_, peer, message) = self._node.vote_relay, self._node.votes, event
        if votes is not None and bridge.is_idle:  # as nearly always
            self.carry(self.ask(votes.join(event)))
            return
        heard = bridge.hear(peer, message)
        if heard is RelayStatus.ECHO:
            return
        asked = self.ask(event if votes is None else votes.join(event))
        blames = any(isinstance(effect, Accuse) for effect in asked)
        if heard is RelayStatus.NEWS and not blames:
            # Before our own answer: that may have to wait for the disk.
            bridge.pass_on(peer, message)
        if blames and bridge.excuses(peer, message):
            asked = tuple(effect for effect in asked if not _blames_only(effect, peer))
        self.carry(asked)

    def carry(self, asked: tuple[Effect, ...]) -> None:
        """Carry out what the engine asked for."""
        for effect in asked:
            self._carriers[type(effect)](effect)

    def _persist(self, effect: effects.Persist) -> None:
        batch = Batch()
        if effect.value is None:
            batch.delete(Table.CONSENSUS, effect.key)
        else:
            batch.put(Table.CONSENSUS, effect.key, effect.value)
        self._node.store.write(batch)
        self._out.promise()

    def _broadcast(self, effect: effects.Broadcast) -> None:
        validators = self._node.engine.validators()
        linked = self._node.links.among(validators)
        if len(linked) < len(validators) - 1:
            self._node.vote_relay.look()
        self._transmit(linked, effect.message)

    def _send(self, effect: effects.Send) -> None:
        if effect.peer in self._node.links:
            self._transmit((effect.peer,), effect.message)
        else:
            self._node.vote_relay.hand_out(effect.message)

    def _transmit(self, peers: tuple[bytes, ...], message: Message) -> None:
        self._node.votes_cast += counts_as_vote(message)
        frame = b""
        if peers:
            # A proposal is a consensus message: votes wait for it.
            frame = self._node.blocks.frame(message, public=False)
            self._out.transmit(peers, Lane.CONSENSUS, frame, message.kind)
        if self._node.votes is not None:
            self._node.votes.said(message, frame)

    def _publish(self, effect: effects.Publish) -> None:
        self._node.blocks.publish(effect.message)

    def _set_timer(self, effect: effects.SetTimer) -> None:
        self.timers.add(effect.name)
        self._out.set_timer(OWNER, effect.name, effect.delay)

    def _cancel_timer(self, effect: effects.CancelTimer) -> None:
        self.timers.discard(effect.name)
        self._out.cancel_timer(OWNER, effect.name)

    def _seal(self, effect: effects.Seal) -> None:
        if not self.mines:
            return
        if self._unheard:
            self._sought = effect
        else:
            self._out.emit(effect)

    def _stop_sealing(self, effect: effects.StopSealing) -> None:
        self._sought = None
        self._out.emit(effect)

    def _adopt(self, effect: effects.Adopt) -> None:
        node = self._node
        moved = node.chain.adopt(effect.block_hash)
        if not moved.added and not moved.removed:
            return
        self.mines = not node.config.mines_on_request
        node.transactions.head_moved(moved.returned, moved.included)
        node.head_moved()
        removed = tuple(block.header for block in moved.removed)
        added = tuple(block.header for block in moved.added)
        node.sync.head_moved(removed, added)
        self._out.emit(NewHead(removed, added))

    def _finalize(self, effect: effects.Finalize) -> None:
        node = self._node
        if node.chain.finalize(effect.block_hash, effect.certificate):
            self._out.emit(NewFinal(node.chain.finalized))

    def _certify(self, effect: effects.Certify) -> None:
        self._node.chain.keep_certificate(effect.block_hash, effect.certificate)

    def _fetch(self, effect: effects.Fetch) -> None:
        self._node.sync.want(effect.peer, effect.block_hash)

    def _accuse(self, effect: effects.Accuse) -> None:
        proven = peer_penalties.convicts(self._node.engine, effect.peer, effect.evidence)
        self._node.penalties.accused(effect.peer, effect.reason, effect.evidence, proven=proven)


def _blames_only(effect: Effect, peer: bytes) -> bool:
    """Return whether the effect accuses `peer` without evidence."""
    return isinstance(effect, Accuse) and effect.peer == peer and not effect.evidence
