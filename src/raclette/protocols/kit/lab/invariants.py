"""What replicas of any protocol made with the kit owe each other: nobody honest shows, or decides by, a quorum that is
none, and evidence convicts liars alone. Which quorums a message holds, and how many replicas are one, is found here."""

from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import fields, is_dataclass
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Certify, Effect
from raclette.engine.events import Event
from raclette.engine.message import Message
from raclette.lab.hunt.engines import invariants
from raclette.lab.hunt.engines.quorum_rules import require_quorum
from raclette.lab.hunt.engines.world import Checker, Replica, Violation
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import Claim
from raclette.protocols.kit import Quorum
from raclette.protocols.kit.evidence import check_evidence

# What a message carries that holds no quorum.
_PLAIN = (bytes, int, str, type(None), Claim, Header, Block)


def shown_quorums(thing: object) -> Iterator[Quorum[Any]]:
    """Yield all quorums in a message or proof, whatever its fields are declared to hold. The search of the engines, by
    which their gate verifies signatures, goes by these declarations."""
    if isinstance(thing, _PLAIN):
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
    """Each in what an honest replica says, and in what makes a block final there, is the same word of enough replicas,
    truly signed."""

    def __init__(self) -> None:
        # Those looked at already, which are kept so that no other has the same id.
        self._seen: dict[int, object] = {}

    def said(self, replica: Replica, message: Message) -> None:
        for quorum in shown_quorums(message):
            self._require(replica, quorum, f"in a {message.kind}")

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        self._prove(replica, block.header, certificate)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        for effect in effects:
            header = replica.chain.header(effect.block_hash) if isinstance(effect, Certify) else None
            if isinstance(effect, Certify) and header is not None:
                self._prove(replica, header, effect.certificate)

    def _prove(self, replica: Replica, header: Header, certificate: bytes) -> None:
        """Nothing is said where nothing is kept: what stands above speaks for the block."""
        if not certificate:
            return
        try:
            proof = replica.engine.codec.finality.decode(header, certificate).proof
        except InvalidCertificate as fault:
            raise Violation("certificates", f"block {header.number}: {fault}", replica.number) from fault
        self.proves(replica, header, proof)
        for quorum in shown_quorums(proof):
            self._require(replica, quorum, f"under block {header.number}")

    def proves(self, replica: Replica, header: Header, proof: object) -> None:
        """What a protocol asks of its proofs beside that. Raises Violation."""

    def _require(self, replica: Replica, quorum: Quorum[object], where: str) -> None:  # type: ignore[type-var]
        if self._seen.get(id(quorum)) is quorum:
            return
        self._seen[id(quorum)] = quorum
        digest = replica.engine.codec.digest(quorum.word)
        if any(claim.digest != digest for claim in quorum.votes):
            raise Violation("certificates", f"{where}: signatures of another word", replica.number)
        require_quorum(replica, quorum.votes, where, lies=replica.engine.parameters.bears_liars)


class Evidence(invariants.Evidence):
    """Of two words."""

    def claims(self, replica: Replica, evidence: bytes) -> Sequence[Claim]:
        return check_evidence(replica.engine, evidence)


__all__ = ["Evidence", "Quorums"]
