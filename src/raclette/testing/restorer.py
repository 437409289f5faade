"""Hooks for pytest that restore chains when a scope ends. `plugin` registers them with the first chain of a run.

A *node* is a node of pytest's collection tree: a test (`pytest.Item`), class, module, package or session. A *restore
point* is the result of `chain.remember()`, of type `Return`: calling it puts the chain back into the saved state.
A *scope* is a node that has a restore point; it is *narrower* than its ancestors in the tree.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from weakref import WeakKeyDictionary

import pytest

from raclette.testing.chain import Chain, Return, open_chains


@dataclass(slots=True, eq=False)
class _Change:
    """The changes to a chain by a fixture whose scope is wider than one test.

    `undo` restores the state before the fixture. It is None if the fixture was set up during another one's setup.
    """

    fixture: object
    undo: Return | None
    is_set_up: bool = False  # the fixture's setup has finished
    is_over: bool = False  # the fixture has been torn down


class ChainRestorer:
    """Restores each open chain when a test, class, module, package or session ends.

    Each chain has a stack of (node, restore point), with the widest scope first. A node's point is saved before its
    first fixture runs, and is restored after its last fixture has ended. A fixture can also end before its scope, so
    the changes of each fixture that is wider than a test are tracked separately.
    """

    def __init__(self) -> None:
        self._stacks: WeakKeyDictionary[Chain, list[tuple[pytest.Item | pytest.Collector, Return]]] = (
            WeakKeyDictionary()
        )
        # The fixtures' changes that have not been undone yet, oldest first.
        self._changes: WeakKeyDictionary[Chain, list[_Change]] = WeakKeyDictionary()

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_fixture_setup(self, fixturedef: Any, request: pytest.FixtureRequest) -> Iterator[None]:
        """Save restore points before a fixture runs, and record afterwards which chains it has changed."""
        node, chains = request.node, tuple(open_chains)
        # `_open_scope` saves the node's restore point on each chain, unless a narrower scope is open there.
        in_narrower_scope = [chain for chain in chains if not self._open_scope(chain, node)]
        if isinstance(node, pytest.Item):  # a function-scoped fixture is undone with its test
            return (yield)
        # `chain.silent` is the underlying `InProcessChain`. Its `version` changes with anything that can be restored.
        tracked = [(chain, chain.silent.version, self._track_fixture(chain, fixturedef)) for chain in chains]
        try:
            return (yield)
        finally:
            for chain, version_before, change in tracked:
                change.is_set_up = True
                if chain.silent.is_closed or chain.silent.version == version_before:  # nothing to undo
                    self._changes[chain].remove(change)
                elif chain in in_narrower_scope:
                    # A fixture that was set up within a narrower scope, such as a test, must outlast that scope.
                    self._keep_until_end_of(chain, node)

    def _track_fixture(self, chain: Chain, fixture: object) -> _Change:
        """Record that the fixture's setup begins, with a restore point unless another setup is under way."""
        changes = self._changes.setdefault(chain, [])
        is_nested_setup = any(not change.is_set_up for change in changes)
        changes.append(_Change(fixture, None if is_nested_setup else chain.remember()))
        return changes[-1]

    def pytest_fixture_post_finalizer(self, fixturedef: Any, request: pytest.FixtureRequest) -> None:
        """Undo a fixture that ends before its scope, such as a parametrised one.

        Changes that a later fixture has built on stay until that one ends.
        """
        for chain, changes in tuple(self._changes.items()):
            for change in changes:
                change.is_over |= change.fixture is fixturedef
            # Pop the ended fixtures from the top. The oldest restore point among them undoes them all.
            undo = None
            while changes and changes[-1].is_over:
                undo = changes.pop().undo or undo
            stack = self._stacks.get(chain, [])
            if undo is None or any(isinstance(scope, pytest.Item) for scope, _ in stack):
                continue  # nothing to undo, or a test is still running on this state
            with suppress(ValueError):  # the chain was reset; the scope's finalizer will report that error
                undo()
                now = chain.remember()
                # The points of narrower scopes may include the undone changes, so they move to the present.
                stack[:] = [(scope, now if _is_within(scope, request.node) else point) for scope, point in stack]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Save restore points for a test without fixtures of its own."""
        for chain in tuple(open_chains):
            self._open_scope(chain, item)

    def _open_scope(self, chain: Chain, node: Any) -> bool:
        """Make sure that `node` has a restore point. Return False, and save none, if a narrower scope is open."""
        stack = self._stacks.setdefault(chain, [])
        if any(_is_within(scope, node) for scope, _ in stack):
            return False
        if not stack or stack[-1][0] is not node:  # the innermost open scope is not yet `node`
            stack.append((node, chain.remember()))
            node.addfinalizer(self._finalizer_for(chain, node))
        return True

    def _finalizer_for(self, chain: Chain, node: Any) -> Callable[[], None]:
        """Return the finalizer that restores the chain to the point of `node`, and closes the scopes within it."""

        def end() -> None:
            stack = self._stacks.get(chain, [])
            ended = [point for scope, point in stack if scope is node or _is_within(scope, node)]
            if ended:
                del stack[-len(ended) :]
                restore_widest = ended[0]
                restore_widest()

        return end

    def _keep_until_end_of(self, chain: Chain, node: Any) -> None:
        """Keep the chain's present state until `node` ends, by moving the narrower scopes' points to the present."""
        stack = self._stacks[chain]
        narrower = [(scope, point) for scope, point in stack if _is_within(scope, node)]
        del stack[-len(narrower) :]
        if not stack or stack[-1][0] is not node:
            # `node` has no point yet. It takes over the earliest one, which is from before the fixture's changes.
            _, oldest_point = narrower[0]
            stack.append((node, oldest_point))
            node.addfinalizer(self._finalizer_for(chain, node))
        # The narrower scopes keep their existing finalizers, which run after those of their fixtures.
        now = chain.remember()
        stack += [(scope, now) for scope, _ in narrower]


def _is_within(node: Any, wider: Any) -> bool:
    """Return whether `node` lies below `wider` in pytest's tree."""
    return node is not wider and wider in node.listchain()
