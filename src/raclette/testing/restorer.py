"""Hooks for pytest that restore chains when a scope ends. `plugin` registers them with the first chain of a run."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from weakref import WeakKeyDictionary

import pytest

from raclette.testing.chain import Chain, Return, open_chains


@dataclass(slots=True, eq=False)
class _Change:
    """A wider-scoped fixture's change to a chain. `undo` is None if it was set up within another fixture."""

    fixture: object
    undo: Return | None
    is_set_up: bool = False
    is_over: bool = False


class ChainRestorer:
    """Restores each open chain when a test, class, module, package or session ends.

    A node of pytest's tree gets a mark on a chain before its first fixture runs, and goes back to it after its last
    fixture has ended. Marks of one chain are nested, widest first.
    """

    def __init__(self) -> None:
        self._marks: WeakKeyDictionary[Chain, list[tuple[pytest.Item | pytest.Collector, Return]]] = WeakKeyDictionary()
        # Of fixtures that have not been undone yet, oldest first.
        self._changes: WeakKeyDictionary[Chain, list[_Change]] = WeakKeyDictionary()

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_fixture_setup(self, fixturedef: Any, request: pytest.FixtureRequest) -> Iterator[None]:
        """Set marks for the fixture's node, before it changes anything."""
        node, chains = request.node, tuple(open_chains)
        late = [chain for chain in chains if not self._begin(chain, node)]
        if isinstance(node, pytest.Item):
            return (yield)
        begun = [(chain, chain.silent.version, self._expect(chain, fixturedef)) for chain in chains]
        try:
            return (yield)
        finally:
            for chain, version, change in begun:
                change.is_set_up = True
                if chain.silent.is_closed or chain.silent.version == version:
                    self._changes[chain].remove(change)
                elif chain in late:
                    # Within a test, a fixture of a wider scope has changed the chain. That has to outlast the test.
                    self._widen(chain, node)

    def _expect(self, chain: Chain, fixture: object) -> _Change:
        changes = self._changes.setdefault(chain, [])
        is_inner = any(not change.is_set_up for change in changes)
        changes.append(_Change(fixture, None if is_inner else chain.remember()))
        return changes[-1]

    def pytest_fixture_post_finalizer(self, fixturedef: Any, request: pytest.FixtureRequest) -> None:
        """Undo a fixture that ends before its scope, such as a parametrised one.

        Changes that a later fixture has built on stay until that one ends.
        """
        for chain, changes in tuple(self._changes.items()):
            for change in changes:
                change.is_over |= change.fixture is fixturedef
            undo = None
            while changes and changes[-1].is_over:
                undo = changes.pop().undo or undo
            marks = self._marks.get(chain, [])
            if undo is None or any(isinstance(marked, pytest.Item) for marked, _ in marks):
                continue
            with suppress(ValueError):  # the chain was reset: the end of the scope reports that
                undo()
                now = chain.remember()
                marks[:] = [(marked, now if _is_within(marked, request.node) else mark) for marked, mark in marks]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Set marks for a test without fixtures of its own."""
        for chain in tuple(open_chains):
            self._begin(chain, item)

    def _begin(self, chain: Chain, node: Any) -> bool:
        """Return False, and set no mark, if a narrower scope has one already."""
        marks = self._marks.setdefault(chain, [])
        if any(_is_within(marked, node) for marked, _ in marks):
            return False
        if not marks or marks[-1][0] is not node:
            marks.append((node, chain.remember()))
            node.addfinalizer(self._end(chain, node))
        return True

    def _end(self, chain: Chain, node: Any) -> Callable[[], None]:
        def end() -> None:
            marks = self._marks.get(chain, [])
            ended = [mark for mark in marks if mark[0] is node or _is_within(mark[0], node)]
            if ended:
                del marks[-len(ended) :]
                ended[0][1]()

        return end

    def _widen(self, chain: Chain, node: Any) -> None:
        """Give up the marks of narrower scopes: nothing before the newest change can be undone until `node` ends."""
        marks = self._marks[chain]
        narrower = [mark for mark in marks if _is_within(mark[0], node)]
        del marks[-len(narrower) :]
        if not marks or marks[-1][0] is not node:
            marks.append((node, narrower[0][1]))
            node.addfinalizer(self._end(chain, node))
        # Their finalizers are registered already, so that they run after those of the fixtures.
        now = chain.remember()
        marks += [(marked, now) for marked, _ in narrower]


def _is_within(node: Any, wider: Any) -> bool:
    """Return whether `node` lies below `wider` in pytest's tree."""
    return node is not wider and wider in node.listchain()
