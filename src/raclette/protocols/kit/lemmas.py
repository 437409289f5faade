"""Lemmas: the steps of a protocol's safety proof, as functions that the exam and the hunt check. No node runs them.

The *exam* is a protocol's conformance test, and the *hunt* is randomised simulation with faults and Byzantine nodes. A
lemma is called with each *word* (signed message) of an honest replica, or with each block that one finalises, and with
the `History` of what honest replicas signed before. It returns False for a violation.
"""

import inspect
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from raclette.primitives.errors import Misuse
from raclette.primitives.function_signatures import signature_of
from raclette.protocols.kit.history import FinalBlock, History
from raclette.protocols.kit.words import Word

Check = Callable[[Any, History], bool]


@dataclass(frozen=True)
class Lemma:
    """A statement about each honest word of these `kinds`, or each final block; `holds` is the author's function."""

    kinds: tuple[type[Word | FinalBlock], ...]
    holds: Check

    @property
    def is_of_finality(self) -> bool:
        """Whether it judges final blocks instead of words."""
        return self.kinds == (FinalBlock,)

    @property
    def name(self) -> str:
        """The name under which violations are reported, and by which the option `--without` disables the check."""
        return "lemma-" + self.holds.__name__.strip("_").replace("_", "-")

    @property
    def sentence(self) -> str:
        """The first paragraph of the function's docstring, or else its name."""
        text = inspect.getdoc(self.holds) or self.holds.__name__.replace("_", " ")
        return " ".join(text.partition("\n\n")[0].split())


def lemma(*kinds: type[Word | FinalBlock]) -> Callable[[Check], Lemma]:
    """Declare a function `(word, history) -> bool` that holds whenever an honest replica signs a word of these kinds.

    `Word` stands for all kinds. With `FinalBlock` instead, the function gets each block that an honest replica
    finalises. It stands at the top level of the protocol's file, and its docstring states the lemma. Raises Misuse.
    """
    are_words = bool(kinds) and all(isinstance(kind, type) and issubclass(kind, Word) for kind in kinds)
    if not are_words and kinds != (FinalBlock,):
        given = ", ".join(getattr(kind, "__name__", repr(kind)) for kind in kinds) or "nothing"
        raise Misuse(
            f"@lemma got {given}; expected the classes of the signed messages to check, as in @lemma(Vote), or "
            "FinalBlock alone"
        )

    def declare(holds: Check) -> Lemma:
        parameters = signature_of(holds).parameters
        if not holds.__qualname__.isidentifier() or len(parameters) != 2:
            raise Misuse(
                f"lemma {holds.__qualname__}: expected a function of (word, history) at the file's top level; `word` "
                "is the signed message to check"
            )
        return Lemma(kinds, holds)

    return declare
