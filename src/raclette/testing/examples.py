"""Isolation of Hypothesis examples: a chain is restored when an example that used it ends.

The chain asks Hypothesis for the running example, so this also covers state machines and tests within tests, which
pytest does not see. Hypothesis is never imported here.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from raclette.primitives.errors import Misuse

if TYPE_CHECKING:
    from raclette.testing.chain import Return


class ExampleIsolation:
    """Undoes each example's changes to one chain, except those of the example that created the chain.

    The chain calls `before_use` before anything that can change it. `remember` saves the chain's state, and returns a
    function that restores it.
    """

    def __init__(self, remember: Callable[[], Return]) -> None:
        self._remember = remember
        self._seen: WeakSet[Any] = WeakSet()
        self._is_restoring = False
        if (example := _running_example()) is not None:
            self._seen.add(example)

    def before_use(self) -> None:
        """Set a restore point if the running example has not used the chain yet."""
        example = _running_example()
        if example is not None and example not in self._seen and not self._is_restoring:
            self._seen.add(example)
            go_back = self._remember()
            sys.modules["hypothesis.control"].cleanup(lambda: self._restore(go_back))

    def _restore(self, go_back: Return) -> None:
        self._is_restoring = True  # an enclosing example must not remember the state that is undone here
        try:
            with suppress(Misuse):  # the example has reset the chain itself
                go_back()
        finally:
            self._is_restoring = False


def _running_example() -> object | None:
    """Return Hypothesis's context of the running example; None also if its version lacks one of the functions."""
    control: Any = sys.modules.get("hypothesis.control")
    if not all(hasattr(control, name) for name in ("currently_in_test_context", "current_build_context", "cleanup")):
        return None
    return control.current_build_context() if control.currently_in_test_context() else None
