"""The record of the words that each replica holds, which answers the questions of lemmas about a final block.

A *lemma* is a step of a protocol's safety proof, written as a check for simulations. A *word* is a signed message, and
its `claim` is (author, digest, signature). A `Quorum` is one word with many claims, and a `Note` an unsigned message.
`inner_values` returns those fields of a message that may hold further words.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from raclette.chain.header import Header
from raclette.primitives.signing import Claim
from raclette.protocols.kit.history import FinalBlock
from raclette.protocols.kit.lab.history import RecordedHistory
from raclette.protocols.kit.words import Note, Quorum, Word, inner_values


class ReceivedWords:
    """All words that one replica has received or signed."""

    def __init__(self) -> None:
        # Round -> signature -> word. `copy` shares the inner dictionaries, so they must be replaced, never mutated.
        self._by_round: dict[int, dict[Claim, Word]] = {}

    def copy(self) -> ReceivedWords:
        """Return a record that continues independently."""
        other = ReceivedWords()
        other._by_round = self._by_round.copy()
        return other

    def add(self, value: object) -> None:
        """Record the words in a message, a proof or a tuple of these, at any depth."""
        if isinstance(value, Word):
            self._add_signed(value, (value.claim,))
        elif isinstance(value, Quorum):
            self._add_signed(value.word, value.votes)
        elif isinstance(value, Note):
            self.add(inner_values(value))
        elif isinstance(value, tuple):
            for item in value:
                self.add(item)

    def _add_signed(self, word: Word, claims: Iterable[Claim]) -> None:
        """Record one copy of the word for each new signature, and then the words nested in it."""
        known = self._by_round.get(word.round, {})
        new = {
            claim: word if claim == word.claim else replace(word, claim=claim) for claim in claims if claim not in known
        }
        if new:
            self._by_round[word.round] = known | new
            self.add(inner_values(word))

    def of_round(self, round: object) -> list[Any]:
        """Return the words of `round`. If it is not an int (usually None), return all words, ordered by round."""
        rounds = [round] if isinstance(round, int) else sorted(self._by_round)
        return [word for number in rounds for word in self._by_round.get(number, {}).values()]


class RecordedFinalBlock(FinalBlock):
    """The `FinalBlock` that a lemma gets when the replica with the node id `replica` finalises a block.

    While a failure is being explained, each query logs its result in `history.answers`.
    """

    def __init__(self, header: Header, replica: bytes, words: ReceivedWords, history: RecordedHistory) -> None:
        self.header, self.block_hash, self.round = header, header.hash, history.round_of(header)
        self.replica = replica
        self._words, self._history = words, history

    def received[WordT: Word](
        self, *kinds: type[WordT], where: Callable[[WordT], bool] | None = None, **fields: object
    ) -> list[WordT]:
        """Return the replica's words of these classes (default: all) that have these `fields` and satisfy `where`."""
        classes = self._history.declared(kinds)  # raises Misuse for a class that the protocol lacks
        candidates = [word for word in self._words.of_round(fields.get("round")) if type(word) in classes]
        return self._history.select("received", candidates, kinds, where, fields)

    def has_quorum(self, words: Iterable[Word], seats: int | None = None) -> bool:
        """Return whether the signers of one statement among the words have a quorum, or `seats`, of voting weight."""
        history = self._history
        signers_by_digest: dict[bytes, set[bytes]] = {}
        for word in words:
            signers_by_digest.setdefault(word.claim.digest, set()).add(word.sender)
        heaviest = max(map(history.weigh, signers_by_digest.values()), default=0)
        needed = history.committee.quorum if seats is None else seats
        if history.answers is not None:
            history.answers.append(f"has_quorum: equal words of {heaviest} seats, {needed} needed")
        return heaviest >= needed
