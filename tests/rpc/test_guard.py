"""Tests of the `Origin` values that the server takes for a program's."""

import pytest

from raclette.rpc.http.guard import Guard


@pytest.mark.parametrize("origin", ["Titanoboa", "my-indexer/1.2", "Some Tool (v3)", "nullable"])
def test_guard_allows_program_name_as_origin(origin: str) -> None:
    assert Guard(origins=(), vhosts=()).allows_origin(origin, "localhost:8545")


@pytest.mark.parametrize(
    "origin",
    ["null", "NULL", "null ", "null null", "tool,null", "file://", "https://page.example", "tool,https://page.example"],
)
def test_guard_refuses_origin_that_a_browser_may_send(origin: str) -> None:
    assert not Guard(origins=(), vhosts=()).allows_origin(origin, "localhost:8545")
