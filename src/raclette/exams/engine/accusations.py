"""Engine exam: detection of equivocation does not depend on message order.

A node's messages are altered (see `relabelling`) and signed again. Another node, which has the first blocks, receives
each forgery before or after genuine messages of that author. If it produces evidence in one order, it must in the other
too, and any node must be able to verify the evidence.
"""

from collections.abc import Iterator, Sequence

from raclette.engine.contract import Engine, VerifiesEvidence
from raclette.engine.effects import Accuse, Finalize
from raclette.engine.events import Event, Received, Started
from raclette.engine.message import Message, author_of, carries_block, is_closed
from raclette.engine.message_mutation import exchange, items_of, relabelled, signed_as
from raclette.exams.engine.crashes import snapshot_before
from raclette.exams.engine.world import FAULTS_START, ExamWorld, fail
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, PeerFault

# Blocks above its head that the receiver knows: votes for unknown blocks may be deferred.
KNOWN = 2
UNKNOWN_BLOCK = bytes(range(32))


def check_accusations(*worlds: ExamWorld) -> None:
    """Run the check on worlds whose faults began at FAULTS_START. Raises InvariantBroken."""
    for world in worlds:
        _ForgeryReplay(world).check()


class _ForgeryReplay:
    """Replay of one node's messages, genuine and forged, to another node."""

    def __init__(self, world: ExamWorld) -> None:
        self.world = world
        self.author, self.engine = world[1].node_id, world[1].engine
        self.receiver = snapshot_before(world[3], FAULTS_START)
        shown = {message.header.hash: message.block for _, message in world.sent if carries_block(message)}
        self.blocks = [block for block in shown.values() if block is not None]

    def check(self) -> None:
        """Test each forgery with messages of its kind and with its donor message. Raises InvariantBroken."""
        said = snapshot_before(self.world[1], self.world.now + 1).said
        first = {message.kind: message for _, message in reversed(said) if self._is_own(message)}
        genuine = self._samples(said)
        for origin in genuine:
            alike = [original for original in genuine if original.kind == origin.kind]
            forgeries = {self.engine.encode(forgery): (forgery, list(alike)) for forgery in self._forgeries(origin)}
            # For messages that contain proofs, `signatures` exchanges whole proofs.
            is_short = {claim.author for claim in origin.claims()} == {self.author}
            for donor in (*genuine, *first.values()) if is_short else ():
                for forgery in self._mixtures(origin, donor):
                    _, beside = forgeries.setdefault(self.engine.encode(forgery), (forgery, list(alike)))
                    if not any(donor is one for one in beside):
                        beside.append(donor)
            for forgery, beside in forgeries.values():
                self._compare(forgery, beside)

    def _samples(self, said: Sequence[tuple[int, Message]]) -> list[Message]:
        """Return the last message of each kind before FAULTS_START and the first after it, in order."""
        own = [place for place, (_, message) in enumerate(said) if self._is_own(message)]
        before = {said[place][1].kind: place for place in own if said[place][0] < FAULTS_START}
        after = {said[place][1].kind: place for place in reversed(own) if said[place][0] >= FAULTS_START}
        return [said[place][1] for place in sorted({*before.values(), *after.values()})]

    def _is_own(self, message: Message) -> bool:
        authors = {claim.author for claim in message.claims()}
        return not is_closed(message) and (author_of(message) == self.author or authors == {self.author})

    def _forgeries(self, original: Message) -> Iterator[Message]:
        """Yield forgeries that name another position, another block, a rival block or an unknown one."""
        payload = self.engine.encode(original)
        named = {block.hash: block.number for block in self.blocks if block.hash in payload}
        heights = set(named.values())
        rivals = [block.hash for block in self.blocks if block.hash not in named and block.number in heights]
        for other in (*rivals[:1], UNKNOWN_BLOCK):
            yield from relabelled(self.engine, self.world.signatures, self.author, original, [other, *named])

    def _mixtures(self, original: Message, donor: Message) -> Iterator[Message]:
        """Yield forgeries with one field, such as the round, taken from `donor`."""
        payload = self.engine.encode(original)
        whole = items_of(payload)
        for _ in exchange(whole, [items_of(self.engine.encode(donor))]):
            forgery = signed_as(self.engine, self.world.signatures, self.author, payload[:1] + rlp.encode(whole))
            if forgery is not None and not carries_block(forgery):
                yield forgery

    def _compare(self, forgery: Message, genuine: Sequence[Message]) -> None:
        """Compare both orders for all messages; on evidence, repeat for each alone, as one may mask another."""
        after, before = self._convicts(*genuine, forgery), self._convicts(forgery, *genuine)
        if len(genuine) > 1:
            for original in genuine if after or before else ():
                self._compare(forgery, [original])
        elif after != before and None not in (after, before):
            fail(
                f"equivocation is detected in either message order: here only if a forged {forgery.kind} comes "
                f"{'after' if after else 'before'} a {genuine[0].kind}"
            )

    def _convicts(self, *messages: Message) -> bool | None:
        """Return whether a node that receives these messages in order produces evidence against their author.

        Return None if it finalised a block instead, since later messages about that block are ignored.
        """
        chain = self.receiver.chain()
        for block in self.blocks:
            if 0 < block.number - chain.head.number <= KNOWN:
                try:
                    chain.check(block)
                except PeerFault:
                    continue
        engine = self.world.new_engine(self.world[3].node_id, chain, {})
        is_over = False
        events: list[Event] = [
            Started(FAULTS_START),
            *(Received(FAULTS_START, self.author, message) for message in messages),
        ]
        for event in events:
            for effect in engine.handle(event):
                if isinstance(effect, Accuse) and effect.evidence and effect.peer == self.author:
                    self._check_evidence(engine, effect)
                    return True
                is_over = is_over or isinstance(effect, Finalize)
        return None if is_over else False

    def _check_evidence(self, engine: Engine, accusation: Accuse) -> None:
        if not isinstance(engine, VerifiesEvidence):
            return
        try:
            claims = engine.check_evidence(accusation.evidence)
        except DecodeError as fault:
            fail(f"evidence is valid in either message order: {accusation.reason}: {fault}")
        if {claim.author for claim in claims} != {self.author} or not all(map(self.world.signatures.holds, claims)):
            fail(f"evidence contains valid signatures of the accused only: {accusation.reason}")


__all__ = ["check_accusations"]
