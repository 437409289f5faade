"""Forensics for protocols built on the kit: finds authors of two messages that the protocol calls contradictory."""

from collections.abc import Iterator
from itertools import combinations, pairwise
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.engine.lightchain import LightChain
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import IdealSignatures
from raclette.protocols import find_protocol
from raclette.protocols.kit import Replica, Word
from raclette.protocols.kit.evidence import check_evidence
from raclette.protocols.kit.words import words_in
from raclette.sim.checkers.fork import Fork, Reading
from raclette.sim.harness.seats import too_few


class KitForensics:
    """Implementation of `Forensics`. `engine` only supplies the rules; it does not run."""

    def __init__(self, engine: Replica) -> None:
        self._engine = engine
        # Author -> (kind, round) -> digest -> what it said.
        self._said: dict[bytes, dict[tuple[str, int], dict[bytes, Word]]] = {}

    def hear(self, content: Any) -> None:
        """Record signed messages by author, including those inside quorums."""
        if isinstance(content, ConsensusMessage):
            self._note(content.message)

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record the signed messages in a certificate."""
        try:
            self._note(self._engine.codec.finality.decode(header, certificate).proof)
        except InvalidCertificate:
            return  # another checker reports invalid certificates

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Verify evidence by the protocol's rules."""
        return (check_evidence(self._engine, evidence),)

    def culprits(self) -> dict[bytes, str]:
        """Return the authors of contradictory messages, in one round or in successive ones."""
        guilty: dict[bytes, str] = {}
        for author in sorted(self._said):
            for first, second in _beside(self._said[author]):
                if self._engine.contradicts(first, second):
                    crime = f"{first.kind} of round {first.round} and {second.kind} of round {second.round}"
                    guilty.setdefault(author, crime)
        return guilty

    def lacking(self, fork: Fork) -> str:
        """Describe the shortfall if the culprits own fewer than f+1 seats."""
        return too_few(self._engine.committee, self.culprits())

    def _note(self, message: Any) -> None:
        for word in words_in(message):
            said = self._said.setdefault(word.sender, {}).setdefault((word.kind, word.round), {})
            if said.get(word.claim.digest) is message:
                return  # recorded for another receiver, which shares the decoded message
            said.setdefault(word.claim.digest, word)


def _beside(said: dict[tuple[str, int], dict[bytes, Word]]) -> Iterator[tuple[Word, Word]]:
    """Yield all pairs within a round, and consecutive pairs of each kind in round order."""
    words = sorted((word for place in said.values() for word in place.values()), key=lambda word: word.round)
    rounds: dict[int, list[Word]] = {}
    kinds: dict[str, list[Word]] = {}
    for word in words:
        rounds.setdefault(word.round, []).append(word)
        kinds.setdefault(word.kind, []).append(word)
    for together in rounds.values():
        yield from combinations(together, 2)
    for line in kinds.values():
        yield from pairwise(line)


def make_judge(genesis: Genesis) -> KitForensics | None:
    """Return the forensics of a protocol built on the kit, otherwise None. Raises ConfigError."""
    node_id = bytes(32)
    setup = EngineSetup(
        genesis.protocol_parameters,
        LightChain(genesis.chain_id),
        IdealSignatures(b"nobody").signer(node_id),
        node_id[:20],
        {},
        active=False,
    )
    engine = find_protocol(genesis.protocol).make(setup)
    return KitForensics(engine) if isinstance(engine, Replica) else None
