"""Output that tells which lemmas a passed exam, hunt (randomised test) or replay has checked.

A *lemma* is a step of a protocol's safety proof, written as a run-time check of signed messages ("words") or final
blocks. The *kit* is the set of base classes for writing protocols. Below, `without` holds the checks that the user has
disabled, and `ran` the names of the lemmas that ran at least once.
"""

from collections.abc import Collection

from raclette.cli.output import remark
from raclette.protocols import find_protocol


def lemmas_to_json(protocol: str, without: Collection[str], ran: Collection[str]) -> dict[str, list[str]]:
    """Return the lemmas that were not left out, and those of them that never ran."""
    from raclette.lab.hunt.checked_lemmas import lemmas_in

    names = lemmas_in(protocol, without)
    return {"lemmas": names, "lemmas_never_run": [name for name in names if name not in ran]}


def show_lemmas(protocol: str, without: Collection[str], ran: Collection[str]) -> None:
    """Name the lemmas that ran and those that did not, or say that a custom protocol on the kit needs some."""
    from raclette.lab.hunt.checked_lemmas import lemmas_in

    definition, names = find_protocol(protocol), lemmas_in(protocol, without)
    if checked := [name for name in names if name in ran]:
        remark("lemmas checked:", ", ".join(checked), "green")
    if skipped := [name for name in names if name not in ran]:
        remark(
            "lemmas that never ran:",
            f"{', '.join(skipped)}; no run checked the messages or blocks they cover",
            "yellow",
        )
    # `own` is set only for a user's own protocol.
    if not names and definition.own is not None and definition.is_of_kit:
        remark(
            "no lemma checked:",
            "most bugs can survive this pass, since a run must reach a whole fork. State each step of your proof as a "
            "function with `@lemma` in the protocol's file: see `raclette docs lemmas`.",
            "yellow",
        )
