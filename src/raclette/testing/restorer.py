"""Hooks for pytest that restore chains when a scope ends. `plugin` registers them with the first chain of a run.

Tests share chains, but must not see each other's changes. If a module's fixture deploys a contract and a test calls it,
the call is undone after the test, and the deployment after the module.

- A *node* belongs to pytest's tree: a test (`pytest.Item`), class, module, package or session. It is *narrower* than
  its ancestors. A fixture's `request.node` is the node of the fixture's scope.
- A *restore point* (`Return`) comes from `chain.remember()`. Calling it puts the chain back into the saved state.
- An *open scope* is a node that has a restore point, and has not ended.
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
    The outer fixture's point then covers both.
    """

    fixture: object  # pytest's FixtureDef, compared by identity
    undo: Return | None
    is_set_up: bool = False  # the fixture's setup has finished
    is_over: bool = False  # the fixture has been torn down


class ChainRestorer:
    """Restores each open chain when a test, class, module, package or session ends.

    `_stacks` has each chain's open scopes as (node, restore point), widest first. A node's point is saved before its
    first fixture runs. Finalizers run in reverse order, so it is restored after the node's last fixture has ended.

    Two kinds of fixture do not fit this nesting:

    - One that starts late, such as a session fixture first used in the middle of a module. The module's point would
      undo it too soon, so `_keep_until_end_of` replaces that point.
    - One that ends early, such as a module fixture that moves to its next parameter. No scope ends then, so `_changes`
      has a separate point for it, which `pytest_fixture_post_finalizer` restores.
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
        in_narrower_scope = []  # the chains for which this fixture starts late
        for chain in chains:
            if not self._open_scope(chain, node):
                in_narrower_scope.append(chain)
        if isinstance(node, pytest.Item):  # a function-scoped fixture is undone with its test
            return (yield)  # pytest runs the fixture's setup at the `yield`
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
                if change.fixture is fixturedef:
                    change.is_over = True
            # Pop the ended fixtures from the top. The oldest restore point among them undoes them all.
            undo = None
            while changes and changes[-1].is_over:
                undo = changes.pop().undo or undo
            stack = self._stacks.get(chain, [])
            is_test_running = any(isinstance(scope, pytest.Item) for scope, _ in stack)
            if undo is None or is_test_running:
                continue  # a running test keeps its state; the popped changes are left to the scopes' points
            with suppress(ValueError):  # a reset of the chain voids its points; the scope's finalizer reports that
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
                del stack[-len(ended) :]  # the stack is widest first, so these are its top
                restore_widest = ended[0]
                restore_widest()

        return end

    def _keep_until_end_of(self, chain: Chain, node: Any) -> None:
        """Keep the chain's present state until `node` ends, by moving the narrower scopes' points to the present."""
        stack = self._stacks[chain]
        narrower = [(scope, point) for scope, point in stack if _is_within(scope, node)]
        del stack[-len(narrower) :]  # not empty: this is called only if a narrower scope is open
        if not stack or stack[-1][0] is not node:
            # `node` has no point yet. It takes over the earliest one, which is from before the fixture's changes.
            _, oldest_point = narrower[0]
            stack.append((node, oldest_point))
            node.addfinalizer(self._finalizer_for(chain, node))
        # The narrower scopes need no new finalizers: theirs look up the point in the stack when they run.
        now = chain.remember()
        stack += [(scope, now) for scope, _ in narrower]


def _is_within(node: Any, wider: Any) -> bool:
    """Return whether `node` lies below `wider` in pytest's tree."""
    return node is not wider and wider in node.listchain()
