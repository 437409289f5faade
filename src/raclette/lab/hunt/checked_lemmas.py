"""The lemmas that an exam, a hunt or a replay checks."""

from collections.abc import Collection

from raclette.protocols.kit.lab.lemmas import LEMMAS, lemmas_of, recording_lemmas

__all__ = ["lemmas_in", "recording_lemmas"]


def lemmas_in(protocol: str, without: Collection[str]) -> list[str]:
    """Return the names of the protocol's lemmas that `without` does not leave out."""
    return [] if LEMMAS in without else [one.name for one in lemmas_of(protocol) if one.name not in without]
