"""Tests of how a hybrid node downloads a snail branch that forks far below its head."""

from dataclasses import replace

import pytest
from test_hybrid_strangers import IDS, STRANGER, Lone, accused, answer, sent

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Effect
from raclette.lab.mutants import find_mutant
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid import deep_branches
from raclette.protocols.hybrid.deep_branches import ANCESTORS_KEPT, BRANCH_BYTES_MAX, BRANCHES_MAX, Branch, Branches
from raclette.protocols.hybrid.messages import SnailBlock, SnailBlocks, SnailQuestion


def test_hybrid_keeps_bounded_memory_of_the_branches_that_it_learns() -> None:
    """HYB-9: of one peer's, and of how many peers."""
    draft = Header(bytes(32), 1, 1)
    branches, branch = Branches(), Branch(Header(bytes(32), 0, 0), 0)
    step = Block(draft, (bytes(64 * 1024),))
    for number in range(2, 200):
        branches.add(IDS[0], step, branch)
        assert branch.bytes <= BRANCH_BYTES_MAX
        assert len(branch.headers) <= ANCESTORS_KEPT + BRANCH_BYTES_MAX // (64 * 1024)
        step = Block(replace(draft, number=number, parent_hash=step.hash), step.transactions)
    assert branch.work == 198
    assert len(branch.dropped_span_ends) > 10
    for number in range(BRANCHES_MAX + 1):
        branches.add(bytes((number + 100,)) * 32, Block(draft), Branch(draft, work=1_000 if number else 1))
    assert len(branches) == BRANCHES_MAX
    assert branches.get(IDS[0]) is None
    assert branches.get(bytes((100,)) * 32) is None


def teach(here: Lone, there: Lone, blocks: int = 1) -> list[Effect]:
    """`there` finds further blocks and shows `here` the last of them."""
    newest = there.mine(blocks)[-1]
    here.now = there.now = max(here.now, there.now)
    return answer(there, here, here.hear(IDS[1], SnailBlock(newest, ())))


@pytest.fixture
def short(monkeypatch: pytest.MonkeyPatch) -> None:
    """A branch of more than a dozen blocks takes two passes."""
    monkeypatch.setattr(deep_branches, "BRANCH_BYTES_MAX", 8 * 1024)


@pytest.mark.slow
@pytest.mark.usefixtures("short")
def test_hybrid_node_leaves_a_false_snail_branch_for_a_heavier_one_however_long() -> None:
    """HYB-9: what was too long to be kept was forgotten, and the next question began at the fork again."""
    here, there = Lone(IDS[0]), Lone(IDS[1])
    here.mine(100)
    asked = teach(here, there, 130)
    assert here.engine.snail.chain.head == there.engine.snail.chain.head
    assert len(here.engine.snail._branches) == 0
    assert len(sent(asked, SnailQuestion)) < 5, "two pages, twice"
    assert accused(asked) == []


@pytest.mark.usefixtures("short")
def test_hybrid_node_keeps_nothing_of_a_long_snail_branch_that_is_lighter() -> None:
    here, there = Lone(IDS[0]), Lone(IDS[1])
    here.mine(100)
    teach(here, there, 99)
    assert len(here.engine.snail.chain) == 101
    assert len(here.engine.snail._branches) == 0


@pytest.mark.slow
@pytest.mark.usefixtures("short")
def test_hybrid_node_takes_no_branch_in_the_second_pass_that_it_has_not_weighed() -> None:
    here, there, other = Lone(IDS[0]), Lone(IDS[1]), Lone(IDS[2])
    here.mine(100)
    newest = there.mine(130)[-1]
    other.mine(95)
    here.now = there.now = other.now = there.now
    effects = here.hear(IDS[1], SnailBlock(newest, ()))
    while (branch := here.engine.snail._branches.get(IDS[1])) is None or not branch.expected_span_ends:
        (question,) = sent(effects, SnailQuestion)
        there.now = here.now = here.now + SECOND
        effects = here.hear(IDS[1], sent(there.hear(STRANGER, question), SnailBlocks)[0])
    answer(other, here, effects)
    assert len(here.engine.snail.chain) == 101
    assert here.engine.snail.chain.head.number == 100


@pytest.mark.slow
@pytest.mark.usefixtures("short")
@pytest.mark.parametrize("trip", [3, 20])
def test_hybrid_node_learns_a_branch_over_links_slower_than_its_patience(trip: int) -> None:
    """HYB-7: blocks that arrive meanwhile repeat the question, and the second answer undid the first."""
    here, there = Lone(IDS[0]), Lone(IDS[1])
    here.mine(100)
    there.mine(130)
    here.now = there.now = max(here.now, there.now)
    due: list[tuple[int, object]] = []
    questions = 0
    for second in range(30 * trip):
        newest = there.mine(1)[-1]
        here.now = there.now
        effects = here.hear(IDS[1], SnailBlock(newest, ()))
        for reply in [reply for at, reply in due if at == second]:
            effects += here.hear(IDS[1], reply)
        for question in sent(effects, SnailQuestion):
            questions += 1
            due += [(second + trip, reply) for reply in sent(there.hear(STRANGER, question), SnailBlocks)]
        if here.engine.snail.chain.head.hash == newest.hash:
            break
    assert here.engine.snail.chain.head.hash == newest.hash
    assert questions < 20


@pytest.mark.usefixtures("short")
def test_planted_bug_n24_of_hybrid_fails_its_unit_test() -> None:
    with find_mutant("hybrid", "N24").plant(), pytest.raises(AssertionError):
        test_hybrid_node_leaves_a_false_snail_branch_for_a_heavier_one_however_long()
