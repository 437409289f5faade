"""Tests that the library leaves the process-wide state of its program alone, and is safe beside its threads."""

import gc
import logging
import os
import pickle
import signal
import sys
import threading
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import structlog
from waiting import PATIENCE_S

from raclette import Blockchain, Peer, Record
from raclette.ledgers.steps import CALLS_CHECKED, CALLS_PROPOSED, CALLS_SHALLOW, RECURSION_LIMIT_RAISED, Steps
from raclette.ledgers.user_code import TooLarge, call_user_code
from raclette.library.values import History
from raclette.live.logs import Logger
from raclette.primitives.errors import StoreRefused


def nest(levels: int) -> int:
    return levels and nest(levels - 1)


def process_state() -> dict[str, Any]:
    return {
        "recursion": sys.getrecursionlimit(),
        "collector": (gc.isenabled(), gc.get_threshold()),
        "switches": sys.getswitchinterval(),
        "structlog": structlog.is_configured(),
        "logging": (logging.lastResort, list(logging.root.handlers), logging.root.level, warnings.showwarning),
        "hooks": (sys.excepthook, sys.unraisablehook, threading.excepthook, sys.gettrace()),
        "signals": [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)],
        "folder": Path.cwd(),
    }


@pytest.fixture(params=[1_000, 1_100, 20_000])
def limit(request: pytest.FixtureRequest) -> Iterator[int]:
    before = sys.getrecursionlimit()
    sys.setrecursionlimit(request.param)
    yield request.param
    sys.setrecursionlimit(before)


@pytest.mark.slow
@pytest.mark.parametrize("make", [lambda rule: Peer("ann", valid=rule), lambda rule: Blockchain(valid=rule)])
def test_library_leaves_process_state_alone_while_a_rule_runs(make: Callable[[Any], Any], limit: int) -> None:
    entered, proceed = threading.Event(), threading.Event()

    def rule(record: Record, past: History) -> bool:
        entered.set()
        return proceed.wait(PATIENCE_S)

    before, callbacks = process_state(), list(gc.callbacks)
    chain = make(rule)
    with ThreadPoolExecutor(1) as thread:
        adding = thread.submit(chain.add_data, 1)
        try:
            assert entered.wait(PATIENCE_S)
            assert process_state() == before
            assert nest(limit - 150) == 0
        finally:
            proceed.set()
        assert adding.result()
    if isinstance(chain, Peer):
        chain.close()
    assert (process_state(), gc.callbacks) == (before, callbacks)


def nest_in_list(levels: int) -> int:
    return levels and max([nest_in_list(levels - 1) for _ in "x"])


def fits(function: Callable[[int], int], levels: int, steps: Steps, callers: int) -> bool:
    """Return whether the function may nest so deep, if it is called from below `callers` further frames."""
    if callers:
        return fits(function, levels, steps, callers - 1)
    try:
        return call_user_code(function, levels - 1, steps=steps) == 0
    except TooLarge:
        return False


@pytest.mark.slow
@pytest.mark.parametrize("function", [nest, nest_in_list])
@pytest.mark.parametrize("steps_max", [None, 10**6])
@pytest.mark.parametrize("calls", [CALLS_PROPOSED, CALLS_CHECKED])
def test_rule_has_the_same_depth_under_any_limit_and_caller(
    limit: int, calls: int, steps_max: int | None, function: Callable[[int], int]
) -> None:
    for callers in (0, limit - 150):
        for levels in (calls, calls + 1):
            sys.setrecursionlimit(limit)
            assert fits(function, levels, Steps(steps_max, calls), callers) == (levels == calls)


def test_recursion_limit_rises_only_for_a_deep_rule_and_never_falls(limit: int) -> None:
    with ThreadPoolExecutor(1) as thread:  # its stack is as shallow as a peer's
        assert thread.submit(fits, nest, CALLS_SHALLOW, Steps(10**6), 0).result()
        assert sys.getrecursionlimit() == limit
        assert thread.submit(fits, nest, CALLS_SHALLOW + 1, Steps(10**6), 0).result()
    assert sys.getrecursionlimit() == max(limit, RECURSION_LIMIT_RAISED)


def test_depth_and_steps_are_counted_again_after_a_caught_recursion_error(limit: int) -> None:
    def rule(levels: int) -> int:
        for _ in range(2):
            with suppress(RecursionError):
                nest(-1)
        return nest(levels - 1)

    assert fits(rule, CALLS_PROPOSED, Steps(10**6), 0)
    assert not fits(rule, CALLS_PROPOSED + 1, Steps(10**6), 0)
    assert not fits(rule, CALLS_PROPOSED, Steps(2 * CALLS_PROPOSED + 100), 0)


@pytest.mark.slow
def test_collection_at_the_deepest_call_does_not_end_the_step_limit() -> None:
    def allocate(levels: int) -> Any:
        if levels:
            return allocate(levels - 1)
        kept: list[Any] = []
        while len(kept) < 20_000:
            kept += [[]]
        return kept

    for levels in range(CALLS_PROPOSED - 10, CALLS_PROPOSED):
        with pytest.raises(TooLarge):
            call_user_code(allocate, levels, steps=Steps(30_000))
    assert gc.isenabled()


def test_logger_writes_only_warnings_without_a_configuration(capsys: pytest.CaptureFixture[str]) -> None:
    log = Logger("peer")
    log.info("quiet")
    log.warning("loud", why="test")
    out, error = capsys.readouterr()
    assert (out, error) == ("", "warning: loud (why: test)\n")
    assert not structlog.is_configured()


@pytest.mark.slow
def test_folder_has_one_peer_under_any_spelling(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with Peer("ann", folder="chain") as ann:
        Path("link").symlink_to("chain")
        for spelling in ("chain", tmp_path / "chain", "link", "chain/../chain"):
            with pytest.raises(StoreRefused, match="in use"):
                Peer("bob", folder=spelling)
        Path("other").mkdir()
        os.chdir("other")
        with Peer("bob", folder="chain") as bob:
            assert ann.add_data("kept", wait=True)
            assert bob.get_data() == []
    with Peer("ann", folder=tmp_path / "link") as ann:
        assert [record.value for record in ann.get_data()] == ["kept"]


class _Guarded:
    """A proxy that records each use without the lock."""

    def __init__(self, target: Any, lock: Any, unlocked: list[str]) -> None:
        self._target, self._lock, self._unlocked = target, lock, unlocked

    def __getattr__(self, name: str) -> Any:
        if name != "decode" and not self._lock._is_owned():  # decoding has no state
            self._unlocked.append(name)
        return getattr(self._target, name)


@pytest.mark.slow
def test_every_member_of_blockchain_uses_the_node_under_the_lock() -> None:
    local, unlocked = Blockchain(), []
    block = local.mine_block("first")
    arguments = {
        "add_block": (block,),
        "verify_block": (block,),
        "add_data": (1,),
        "submit": (b"",),
        "query": ("count",),
    }
    local._node = _Guarded(local._node, local._lock, unlocked)
    for name in sorted({name for name in vars(Blockchain) if name[0] != "_"} - {"view", "load_json"}):
        member = getattr(local, name)
        if callable(member):
            member(*arguments.get(name, ()))
        assert not unlocked, name


def accepts_all(record: Record, past: History) -> bool:
    return True


def test_blocks_of_a_chain_with_a_rule_can_be_pickled() -> None:
    local = Blockchain(valid=accepts_all)
    local.add_data("kept")
    local.mine_block()
    copies = pickle.loads(pickle.dumps(local.blocks))
    assert (copies, copies[1].data) == (local.blocks, "kept")


@pytest.mark.slow
def test_wait_until_resumes_mining_only_for_pending_values() -> None:
    with Peer("ann") as ann:
        ann.disconnect()
        assert not ann.wait_until(lambda: False, timeout=0)
        assert ann._live._is_stopped
        ann._live._config = replace(ann._live._config, active=False)
        assert ann.add_data("pending")
        ann.disconnect()
        ann._live._config = replace(ann._live._config, active=True)
        assert ann.get_data() == []
        assert ann.wait_until(lambda: bool(ann.get_data()), timeout=PATIENCE_S)
