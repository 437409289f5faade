"""The line with which a passed exam, hunt or replay of a kit protocol says what its pass is worth."""

from collections.abc import Collection

from raclette.cli.output import remark
from raclette.protocols import find_protocol


def show_lemmas(protocol: str, without: Collection[str]) -> None:
    """Name the checked lemmas, or say that a custom protocol on the kit needs some."""
    from raclette.lab.hunt.checked_lemmas import lemmas_in

    found = find_protocol(protocol)
    if names := lemmas_in(protocol, without):
        remark("lemmas checked:", ", ".join(names), "green")
    elif found.own is not None and found.is_of_kit:
        remark(
            "no lemma checked:",
            "most bugs can survive this pass, since a run must reach a whole fork. State each step of your proof as a "
            "function with `@lemma` in the protocol's file: see `raclette docs lemmas`.",
            "yellow",
        )
