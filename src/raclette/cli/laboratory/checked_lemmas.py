"""The line with which a passed exam, hunt or replay of a kit protocol says what its pass is worth."""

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

    found, names = find_protocol(protocol), lemmas_in(protocol, without)
    if checked := [name for name in names if name in ran]:
        remark("lemmas checked:", ", ".join(checked), "green")
    if skipped := [name for name in names if name not in ran]:
        remark("lemmas that never ran:", f"{', '.join(skipped)}; no run checked their words or blocks", "yellow")
    if not names and found.own is not None and found.is_of_kit:
        remark(
            "no lemma checked:",
            "most bugs can survive this pass, since a run must reach a whole fork. State each step of your proof as a "
            "function with `@lemma` in the protocol's file: see `raclette docs lemmas`.",
            "yellow",
        )
