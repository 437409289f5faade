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
from raclette.exams.engine.crashes import moment_before
from raclette.exams.engine.world import EXAM_START, HEARD, ExamWorld, fail
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, PeerFault

# Messages are sampled around this time, at which the faults begin.
MOMENT = EXAM_START + HEARD
# Blocks above its head that the receiver knows: votes for unknown blocks may be deferred.
KNOWN = 2
UNKNOWN_BLOCK = bytes(range(32))


def check_accusations(*worlds: ExamWorld) -> None:
    """Run the check on worlds whose faults began at MOMENT. Raises InvariantBroken."""
    for world in worlds:
        _Hearing(world).check()


class _Hearing:
    """Replay of one node's messages, genuine and forged, to another node."""

    def __init__(self, world: ExamWorld) -> None:
        self.world = world
        self.author, self.engine = world.subjects[1].node_id, world.subjects[1].engine
        self.hearer = moment_before(world.subjects[3], MOMENT)
        shown = {message.header.hash: message.block for _, message in world.messages if carries_block(message)}
        self.blocks = [block for block in shown.values() if block is not None]

    def check(self) -> None:
        """Test each forgery with messages of its kind and with its donor message. Raises InvariantBroken."""
        said = moment_before(self.world.subjects[1], self.world.now + 1).said
        first = {word.kind: word for _, word in reversed(said) if self._is_own(word)}
        truths = self._truths(said)
        for origin in truths:
            alike = [truth for truth in truths if truth.kind == origin.kind]
            lies = {self.engine.encode(lie): (lie, list(alike)) for lie in self._lies(origin)}
            # For messages that contain proofs, `signatures` exchanges whole proofs.
            is_short = {claim.author for claim in origin.claims()} == {self.author}
            for donor in (*truths, *first.values()) if is_short else ():
                for lie in self._mixtures(origin, donor):
                    _, beside = lies.setdefault(self.engine.encode(lie), (lie, list(alike)))
                    if not any(donor is one for one in beside):
                        beside.append(donor)
            for lie, beside in lies.values():
                self._compare(lie, beside)

    def _truths(self, said: Sequence[tuple[int, Message]]) -> list[Message]:
        """Return the last message of each kind before MOMENT and the first after it, in order."""
        words = [place for place, (_, word) in enumerate(said) if self._is_own(word)]
        before = {said[place][1].kind: place for place in words if said[place][0] < MOMENT}
        after = {said[place][1].kind: place for place in reversed(words) if said[place][0] >= MOMENT}
        return [said[place][1] for place in sorted({*before.values(), *after.values()})]

    def _is_own(self, word: Message) -> bool:
        authors = {claim.author for claim in word.claims()}
        return not is_closed(word) and (author_of(word) == self.author or authors == {self.author})

    def _lies(self, truth: Message) -> Iterator[Message]:
        """Yield forgeries that name another position, another block, a rival block or an unknown one."""
        payload = self.engine.encode(truth)
        named = {block.hash: block.number for block in self.blocks if block.hash in payload}
        heights = set(named.values())
        rivals = [block.hash for block in self.blocks if block.hash not in named and block.number in heights]
        for other in (*rivals[:1], UNKNOWN_BLOCK):
            yield from relabelled(self.engine, self.world.signatures, self.author, truth, [other, *named])

    def _mixtures(self, truth: Message, donor: Message) -> Iterator[Message]:
        """Yield forgeries with one field, such as the round, taken from `donor`."""
        payload = self.engine.encode(truth)
        whole = items_of(payload)
        for _ in exchange(whole, [items_of(self.engine.encode(donor))]):
            lie = signed_as(self.engine, self.world.signatures, self.author, payload[:1] + rlp.encode(whole))
            if lie is not None and not carries_block(lie):
                yield lie

    def _compare(self, lie: Message, truths: Sequence[Message]) -> None:
        """Compare both orders for all `truths`; on evidence, repeat for each alone, as one may mask another."""
        after, before = self._convicts(*truths, lie), self._convicts(lie, *truths)
        if len(truths) > 1:
            for truth in truths if after or before else ():
                self._compare(lie, [truth])
        elif after != before and None not in (after, before):
            fail(
                f"equivocation is detected in either message order: here only if a forged {lie.kind} comes "
                f"{'after' if after else 'before'} a {truths[0].kind}"
            )

    def _convicts(self, *words: Message) -> bool | None:
        """Return whether a node that receives these messages in order produces evidence against their author.

        Return None if it finalised a block instead, since later messages about that block are ignored.
        """
        chain = self.hearer.chain()
        for block in self.blocks:
            if 0 < block.number - chain.head.number <= KNOWN:
                try:
                    chain.check(block)
                except PeerFault:
                    continue
        engine = self.world.new_engine(self.world.subjects[3].node_id, chain, {})
        is_over = False
        events: list[Event] = [Started(MOMENT), *(Received(MOMENT, self.author, word) for word in words)]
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
