"""Invariants of protocols built on the *kit* (the base classes for protocols): honest replicas use valid quorums.

A `Word` is a signed message, and a `BlockWord` one that proposes a block. A `Claim` is (author, digest, signature), and
a `Quorum` is one word with the claims of its voters. Quorums are located and counted independently of the engine.

The simulator calls a checker's `said` for each message that an honest replica sends, and `after` for each event of any
replica. A `Violation` takes the name of the broken invariant first.
"""

from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import fields, is_dataclass, replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Certify, Effect
from raclette.engine.events import Event
from raclette.engine.message import Message
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import Claim
from raclette.protocols.kit.words import UNSIGNED, BlockWord, Quorum, Word
from raclette.sim.harness.invariants import Evidence
from raclette.sim.harness.quorum_rules import require_signers, signers_of, weights_of
from raclette.sim.harness.seats import quorum_under
from raclette.sim.harness.world import Checker, Replica, Violation

# Types that cannot contain a quorum, at which the search stops.
_LEAF_TYPES = (bytes, int, str, type(None), Claim, Header, Block)


def shown_quorums(thing: object) -> Iterator[Quorum[Any]]:
    """Yield all quorums in a message or proof, by walking the actual values of its fields.

    The engine finds the signatures to verify by the fields' declared types, so it could miss a quorum that this finds.
    """
    if isinstance(thing, _LEAF_TYPES):
        return
    if isinstance(thing, Quorum):
        yield thing
    if isinstance(thing, Mapping):
        thing = tuple(thing.items())
    if isinstance(thing, Sequence | Set):
        for item in thing:
            yield from shown_quorums(item)
    elif is_dataclass(thing):
        for field in fields(thing):
            yield from shown_quorums(getattr(thing, field.name))


class Quorums(Checker):
    """Check that each quorum that an honest replica sends or finalises by has enough valid, matching signatures."""

    def __init__(self) -> None:
        # Quorums already checked; the reference prevents reuse of their `id()`.
        self._checked: dict[int, object] = {}
        # Digest -> the vote that an honest replica sent with it, without its signature.
        self._signed: dict[bytes, Word] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, Word) and not isinstance(message, BlockWord) and message.sender == replica.node_id:
            self._signed[message.claim.digest] = replace(message, claim=UNSIGNED)
        for quorum in shown_quorums(message):
            self._check_quorum(replica, quorum, f"a quorum in a {message.kind}")

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        self._check_certificate(replica, block.header, certificate)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check the certificates that a replica stores separately from finalising their blocks (`Certify`)."""
        if not replica.honest:
            return
        for effect in effects:
            header = replica.chain.header(effect.block_hash) if isinstance(effect, Certify) else None
            if isinstance(effect, Certify) and header is not None:
                self._check_certificate(replica, header, effect.certificate)

    def _check_certificate(self, replica: Replica, header: Header, certificate: bytes) -> None:
        """Check a finality certificate. An empty one passes, since a descendant's certificate covers the block."""
        if not certificate:
            return
        try:
            proof = replica.engine.codec.finality.decode(header, certificate).proof
        except InvalidCertificate as fault:
            raise Violation("certificates", f"block {header.number}: {fault}", replica.number) from fault
        self.proves(replica, header, proof)
        for quorum in shown_quorums(proof):
            self._check_quorum(replica, quorum, f"a quorum under block {header.number}")

    def proves(self, replica: Replica, header: Header, proof: object) -> None:
        """Do nothing; a subclass checks its protocol's conditions for a proof here, and raises Violation."""

    def _check_quorum(self, replica: Replica, quorum: Quorum[Word], where: str) -> None:
        """Raise Violation unless enough validators have validly signed the quorum's word; `where` names the quorum."""
        if self._checked.get(id(quorum)) is quorum:
            return
        self._checked[id(quorum)] = quorum
        digests = {claim.digest for claim in quorum.votes}
        # The signatures must be over the quorum's word. If an honest replica has sent a vote with this digest, compare
        # the word with that vote. Only otherwise rely on the engine's codec to compute the word's digest.
        sent = next((self._signed[digest] for digest in digests if digest in self._signed), None)
        word = replace(quorum.word, claim=UNSIGNED)
        is_for_word = sent == word if sent is not None else replica.engine.codec.digest(word) in digests
        if len(digests) > 1 or (digests and not is_for_word):
            raise Violation("certificates", f"{where}: signatures of another message", replica.number)
        # The class of the parameters determines the size of a quorum, from the validators' total weight.
        needed = quorum_under(type(replica.engine.parameters), sum(weights_of(replica.world)))
        verified_signers = signers_of(replica, quorum.votes, where)
        require_signers(replica, verified_signers, where, quorum=needed)


__all__ = ["Evidence", "Quorums"]
