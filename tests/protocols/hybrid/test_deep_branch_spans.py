"""Tests of the spans in which a deep branch of the snail chain is fetched twice."""

from types import SimpleNamespace

from raclette.protocols.hybrid import deep_branches


def test_branch_goes_on_after_a_winning_block_that_also_fills_its_span(monkeypatch):
    fork, winner, later = (
        SimpleNamespace(hash=name, header=SimpleNamespace(hash=name, difficulty=1)) for name in (b"0", b"1", b"2")
    )
    monkeypatch.setattr(
        deep_branches, "block_bytes", lambda block: 1 + deep_branches.BRANCH_BYTES_MAX * (block is winner)
    )
    branch, taken = deep_branches.Branch(fork.header, work=0), []
    for block in (winner, winner, later):
        branch.add(block)
        taken.append(branch.take(work=0))
    assert taken == [None, [winner], [later]]
