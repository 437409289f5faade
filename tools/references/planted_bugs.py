"""The summary of the planted bugs. It has no result of a hunt, so a change of the hunt's draws leaves it current."""

from collections import Counter

from raclette.lab.mutants.catalogue import ID_LETTERS
from raclette.lab.mutants.page import not_covered
from raclette.lab.mutants.registry import built_in_mutants
from references.common import document, table

_METHOD = """
A [mutant](../concepts/glossary.md#the-lab) is the real system with one known bug planted in it; it tests the hunt.
`raclette hunt PROTOCOL --mutant ID` must catch the bug with the same schedules and invariants as a normal hunt.
The nodes then run without their [self-checks](../../spec/self-checks.md), which would stop some bugs before an
invariant sees them.

`raclette lab mutants` hunts the bugs and prints the list: each bug's id, its source, the invariant that caught it, and
the number of seeds that this took. `--page FILE` also writes the list as Markdown. Most bugs need seconds and a few
need minutes. All together take over an hour on two cores, so name a protocol, or a bug with `--only ID`.

Each bug also has a [stored replay](../project/testing.md#planted-bugs), which fails with the bug and passes without it.
The checks of every release run them all.

## Planted

A bug that was published for another protocol is planted as its counterpart here; see each protocol's `lab/bugs`.
Bugs of the node, of sync and of ledgers count under the protocols that they are hunted with.
"""


def page() -> str:
    """Return the page."""
    counts = Counter(mutant.protocol for mutant in built_in_mutants())
    rows = [(f"`{protocol}`", str(count)) for protocol, count in counts.items()]
    return document("Planted bugs", _METHOD, table(("protocol", "planted bugs"), rows), ID_LETTERS, not_covered())
