"""Fixtures of the library tests."""

import pytest


@pytest.fixture(autouse=True)
def _quick_discovery(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let peers exchange addresses at once, so that no test passes only because it ends before they do."""
    monkeypatch.setattr("raclette.live.peer_exchange.CHECK_INTERVAL_S", 0.02)


@pytest.fixture(autouse=True)
def _no_wait_at_an_empty_tracker(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the first peer of a tracker start at once. A test of a tracker's restart sets its own wait."""
    monkeypatch.setattr("raclette.library.peer_links.REJOIN_SECONDS", 0)
