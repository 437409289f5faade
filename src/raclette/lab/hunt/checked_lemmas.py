"""Selection of the lemmas that a conformance test, a hunt or a replay checks.

A *lemma* is a step of a protocol's safety proof, written as a run-time check of what an honest replica signs or
finalises. The option `--without` omits single lemmas by name, or all of them by the name in `LEMMAS`.
"""

from collections.abc import Collection

from raclette.protocols.kit.lab.lemmas import LEMMAS, lemmas_of, recording_lemmas

__all__ = ["lemmas_in", "recording_lemmas"]


def lemmas_in(protocol: str, without: Collection[str]) -> list[str]:
    """Return the names of the protocol's lemmas that `without` does not leave out."""
    return [] if LEMMAS in without else [lemma.name for lemma in lemmas_of(protocol) if lemma.name not in without]
