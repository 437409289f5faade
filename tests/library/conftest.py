"""Fixtures of the library tests."""

import pytest


@pytest.fixture(autouse=True)
def _quick_discovery(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let peers exchange addresses at once, so that no test passes only because it ends before they do."""
    monkeypatch.setattr("raclette.live.peer_exchange.LOOK_SECONDS", 0.02)
