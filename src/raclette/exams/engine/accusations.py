"""Engine exam (conformance test): detection of equivocation does not depend on message order.

A node equivocates when it signs two conflicting messages. The exam does not know which messages conflict in a given
protocol, so it tries many pairs. If an engine produces evidence for a pair in one order, it must in the other too, and
the evidence must verify. A pair that causes no evidence in either order passes.

The pairs come from a recorded simulation (*world*), in which `world[1]` serves as author and `world[3]` as receiver:

1. Pick some genuine messages of the author as *templates*.
2. Make *forgeries*: change one field of a template, and sign it with the author's key. The new value is made up, or
   copied from another of the author's messages, the *donor*. For example, a vote gets the round of a later timeout.
3. Deliver each forgery before and after its *partners*: the templates of the kind that it was made from, and its
   donors. Each order gets a new engine of the receiver.

A message's `claims()` are its signatures, each with its author.
"""

from collections.abc import Iterator, Sequence

from raclette.engine.contract import Engine, VerifiesEvidence
from raclette.engine.effects import Accuse, Finalize
from raclette.engine.events import Event, Received, Started
from raclette.engine.message import Message, author_of, carries_block, is_closed
from raclette.engine.message_mutation import exchange, items_of, signed_as, signed_mutants
from raclette.exams.engine.crashes import snapshot_before
from raclette.exams.engine.world import FAULTS_START, ExamWorld, fail_requirement
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, PeerFault

# The receiver is given the blocks up to this many heights above its head, since an engine may defer votes for blocks
# that it does not know.
KNOWN_HEIGHTS = 2
UNKNOWN_BLOCK = bytes(range(32))  # a hash that no block has


def check_accusations(*worlds: ExamWorld) -> None:
    """Run the check on worlds whose faults began at the virtual time FAULTS_START. Raises InvariantBroken."""
    for world in worlds:
        _ForgeryReplay(world).check()


class _ForgeryReplay:
    """Replay of one node's messages, genuine and forged, to another node."""

    def __init__(self, world: ExamWorld) -> None:
        self.world = world
        self.author = world[1].node_id
        self.engine = world[1].engine  # serves only to encode and decode, and gets no events
        # The receiver's stored state when the faults began. Each replay starts on a copy of its chain.
        self.receiver = snapshot_before(world[3], FAULTS_START)
        proposed = {message.header.hash: message.block for _, message in world.sent if carries_block(message)}
        # Every block that any node sent in the run, once. A message's `block` is None if it has only the header.
        self.blocks = [block for block in proposed.values() if block is not None]

    def check(self) -> None:
        """Test each forgery with messages of its kind and with its donor message. Raises InvariantBroken."""
        # (time, message) of everything that the author sent during the run.
        sent = snapshot_before(self.world[1], self.world.now + 1).sent
        # A dict keeps the last value of a key, so `reversed` selects the first message of each kind.
        first_by_kind = {message.kind: message for _, message in reversed(sent) if self._is_by_author(message)}
        templates = self._samples(sent)
        for template in templates:
            same_kind = [other for other in templates if other.kind == template.kind]
            # Encoding -> (forgery, its partners), so that a forgery that arises in several ways is tested once.
            forgeries = {
                self.engine.encode(forgery): (forgery, list(same_kind)) for forgery in self._forgeries(template)
            }
            # A message with other nodes' signatures gets no donors: the exam in `signatures.py` alters such messages.
            has_one_signer = {claim.author for claim in template.claims()} == {self.author}
            donors = (*templates, *first_by_kind.values()) if has_one_signer else ()
            for donor in donors:
                for forgery in self._forgeries_from_donor(template, donor):
                    _, partners = forgeries.setdefault(self.engine.encode(forgery), (forgery, list(same_kind)))
                    if not any(donor is partner for partner in partners):
                        partners.append(donor)
            for forgery, partners in forgeries.values():
                self._compare_orders(forgery, partners)

    def _samples(self, sent: Sequence[tuple[int, Message]]) -> list[Message]:
        """Return the author's last message of each kind before FAULTS_START and its first from then on, as sent."""
        own = [(index, time, message.kind) for index, (time, message) in enumerate(sent) if self._is_by_author(message)]
        last_before = {kind: index for index, time, kind in own if time < FAULTS_START}
        first_after = {kind: index for index, time, kind in reversed(own) if time >= FAULTS_START}
        picked = {*last_before.values(), *first_after.values()}
        return [message for index, (_, message) in enumerate(sent) if index in picked]

    def _is_by_author(self, message: Message) -> bool:
        """Return whether the author has signed the message, and not merely relayed it.

        A *closed* message does not count: it is for a nested engine that is not running, and so stays undecoded.
        """
        authors = {claim.author for claim in message.claims()}
        # `author_of` is None for a certificate, which counts only if no other node has signed it.
        return not is_closed(message) and (author_of(message) == self.author or authors == {self.author})

    def _forgeries(self, template: Message) -> Iterator[Message]:
        """Yield forgeries with another kind or number (view, height), or that name a rival block or an unknown one."""
        payload = self.engine.encode(template)
        # The blocks that the message names, as hash -> height. A rival is another block at one of these heights.
        named = {block.hash: block.number for block in self.blocks if block.hash in payload}
        heights = set(named.values())
        rivals = [block.hash for block in self.blocks if block.hash not in named and block.number in heights]
        for other in (*rivals[:1], UNKNOWN_BLOCK):
            # `signed_mutants` changes one field at a time and signs again. It replaces a named block's hash by `other`.
            yield from signed_mutants(self.engine, self.world.signatures, self.author, template, [other, *named])

    def _forgeries_from_donor(self, template: Message, donor: Message) -> Iterator[Message]:
        """Yield forgeries with one field, such as the round, emptied or taken from the same position in `donor`."""
        payload = self.engine.encode(template)
        kind_byte, items = payload[:1], items_of(payload)  # the items are the message's RLP fields
        # `exchange` changes one of the items in place for each iteration.
        for _ in exchange(items, [items_of(self.engine.encode(donor))]):
            forgery = signed_as(self.engine, self.world.signatures, self.author, kind_byte + rlp.encode(items))
            # None means that it does not decode, or needs another signer. A block would lack its body after decoding.
            if forgery is not None and not carries_block(forgery):
                yield forgery

    def _compare_orders(self, forgery: Message, partners: Sequence[Message]) -> None:
        """Fail if the forgery causes evidence only before, or only after, one of its partners.

        Several partners are first tried together. If that causes evidence, each is tried alone, since evidence
        for one could hide that it is missing for another.
        """
        # None means that this order is inconclusive.
        detected_after = self._produces_evidence(*partners, forgery)
        detected_before = self._produces_evidence(forgery, *partners)
        if len(partners) > 1:
            if detected_after or detected_before:
                for partner in partners:
                    self._compare_orders(forgery, [partner])
        elif detected_after != detected_before and None not in (detected_after, detected_before):
            fail_requirement(
                f"equivocation is detected in either message order: here only if a forged {forgery.kind} comes "
                f"{'after' if detected_after else 'before'} a {partners[0].kind}"
            )

    def _produces_evidence(self, *messages: Message) -> bool | None:
        """Return whether a node that receives these messages in order produces evidence against their author.

        Return None if it finalised a block instead, since later messages about that block are ignored.
        """
        chain = self.receiver.chain()
        for block in self.blocks:
            if 0 < block.number - chain.head.number <= KNOWN_HEIGHTS:
                try:
                    chain.check(block)  # validates and stores the block, without adopting it
                except PeerFault:  # the receiver does without a block that its chain refuses
                    continue
        engine = self.world.new_engine(self.world[3].node_id, chain, records={})  # without its stored votes
        has_finalised = False
        events: list[Event] = [
            Started(FAULTS_START),
            *(Received(FAULTS_START, self.author, message) for message in messages),
        ]
        for event in events:
            for effect in engine.handle(event):
                if isinstance(effect, Accuse) and effect.evidence and effect.peer == self.author:
                    self._check_evidence(engine, effect)
                    return True
                has_finalised = has_finalised or isinstance(effect, Finalize)
        return None if has_finalised else False

    def _check_evidence(self, engine: Engine, accusation: Accuse) -> None:
        """Fail unless the evidence decodes to valid signatures of the author alone, if the engine can decode it."""
        if not isinstance(engine, VerifiesEvidence):
            return
        try:
            claims = engine.check_evidence(accusation.evidence)
        except DecodeError as fault:
            fail_requirement(f"evidence is valid in either message order: {accusation.reason}: {fault}")
        if {claim.author for claim in claims} != {self.author} or not all(map(self.world.signatures.holds, claims)):
            fail_requirement(f"evidence contains valid signatures of the accused only: {accusation.reason}")


__all__ = ["check_accusations"]
