"""Forensics for protocols built on the kit: finds authors of two messages that the protocol calls contradictory.

The simulator's checker `accountability` passes a run's messages to `hear` and its finality certificates to `certified`.
After a fork it asks whether the culprits own enough *seats* (units of voting weight). The *kit* is the set of base
classes for writing protocols, and `Replica` is its engine. A *word* is a signed message.
"""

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
        # Author -> (kind, round) -> signed digest -> word.
        self._words_by_author: dict[bytes, dict[tuple[str, int], dict[bytes, Word]]] = {}

    def hear(self, content: Any) -> None:
        """Record signed messages by author, including those inside quorums."""
        if isinstance(content, ConsensusMessage):
            self._record_words(content.message)

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record the signed messages in a certificate."""
        try:
            self._record_words(self._engine.codec.finality.decode(header, certificate).proof)
        except InvalidCertificate:
            return  # another checker reports invalid certificates

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Return the evidence's one `Reading`: the signatures that convict their author if all are valid."""
        return (check_evidence(self._engine, evidence),)

    def culprits(self) -> dict[bytes, str]:
        """Describe, by node id, the offence of each author whose words contradict in one round or successive ones."""
        guilty: dict[bytes, str] = {}
        for author in sorted(self._words_by_author):
            for first, second in _pairs_to_compare(self._words_by_author[author]):
                if self._engine.contradicts(first, second):
                    crime = f"{first.kind} of round {first.round} and {second.kind} of round {second.round}"
                    guilty.setdefault(author, crime)
        return guilty

    def lacking(self, fork: Fork) -> str:
        """Describe the shortfall if the culprits own fewer than f+1 seats."""
        return too_few(self._engine.committee, self.culprits())

    def _record_words(self, message: Any) -> None:
        for word in words_in(message):
            by_digest = self._words_by_author.setdefault(word.sender, {}).setdefault((word.kind, word.round), {})
            if by_digest.get(word.claim.digest) is message:
                return  # all receivers get the same message object, and it has been recorded already
            by_digest.setdefault(word.claim.digest, word)


def _pairs_to_compare(signed: dict[tuple[str, int], dict[bytes, Word]]) -> Iterator[tuple[Word, Word]]:
    """Yield the pairs of one author's words to compare: all within a round, and consecutive ones of each kind."""
    words = sorted((word for group in signed.values() for word in group.values()), key=lambda word: word.round)
    rounds: dict[int, list[Word]] = {}
    kinds: dict[str, list[Word]] = {}
    for word in words:
        rounds.setdefault(word.round, []).append(word)
        kinds.setdefault(word.kind, []).append(word)
    for same_round in rounds.values():
        yield from combinations(same_round, 2)
    for same_kind in kinds.values():
        yield from pairwise(same_kind)


def make_judge(genesis: Genesis) -> KitForensics | None:
    """Return the forensics of a protocol built on the kit, otherwise None. Raises ConfigError."""
    # The engine never runs, so an empty chain and a dummy key suffice.
    node_id = bytes(32)
    setup = EngineSetup(
        genesis.protocol_parameters,
        LightChain(genesis.chain_id),
        IdealSignatures(b"nobody").signer(node_id),
        beneficiary=node_id[:20],
        records={},
        active=False,
    )
    engine = find_protocol(genesis.protocol).make(setup)
    return KitForensics(engine) if isinstance(engine, Replica) else None
