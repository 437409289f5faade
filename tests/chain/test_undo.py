"""Tests that an abandoned branch leaves no trace: regression scenarios, and faults that `check_undo` must detect."""

from collections.abc import Callable, Iterable
from functools import partial

import pytest
from chain_kit import EACH, NAMES, TinyLedger, pay

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Execution, Transaction
from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import Mempool, MempoolLimits
from raclette.chain.trie.bulk import root_of_state
from raclette.exams.ledger.branches import Adopt, Look, Make, Restart, ScenarioRunner, Send, Step
from raclette.exams.ledger.equivalence import Mismatch
from raclette.exams.ledger.undo import ChainSetup, MinimalSubject, check_undo

ALICE, BOB, CAROL = NAMES[:3]
ALLOC = {name.hex(): EACH for name in NAMES}
RAWS = [pay(ALICE, BOB, 10, 0), pay(BOB, CAROL, 5, 0), pay(ALICE, CAROL, 7, 0), pay(ALICE, BOB, 1, 1)]
CONTEXT = BlockContext(1, 1, bytes(20), 0, 30_000_000, reward=3)


def play(
    steps: Iterable[Step],
    limits: ChainLimits | None = None,
    pool: MempoolLimits | None = None,
    make: Callable[[], TinyLedger] = TinyLedger,
    raws: Iterable[bytes] = RAWS,
) -> dict[str, int]:
    ledger = make()
    state = ledger.genesis(ALLOC)
    first = Block(Header(bytes(32), 0, 0, state_root=root_of_state(state)))
    ground = ChainSetup(make, first, state, 3, ledger.decode, limits or ChainLimits(), pool or MempoolLimits())
    story = ScenarioRunner(partial(MinimalSubject, ground), ground.builder(), [ledger.decode(raw) for raw in raws])
    story.run(steps)
    return story.happened


def test_a_block_built_before_the_flat_state_moved_away_still_has_a_state() -> None:
    """Regression: the block's trie referred to nodes that had been overwritten."""
    tight = ChainLimits(layers_kept=1, flush_blocks=1)
    steps = [Make(1, 0, own=True), Make(2, 0), Make(3, 2, (0,)), Make(4, 3, (1,)), Adopt(4), Make(5, 1, (2,)), Adopt(5)]
    assert play(steps, tight)["reorganised"] == 1


def test_readopted_branch_keeps_the_state_of_its_tip() -> None:
    """The flat state had passed that block, was rolled back, and then advanced only part of the way."""
    branch = [Make(1, 0, (0,)), Make(2, 1, (1,)), Make(3, 2, (3,)), Make(4, 3), Make(5, 4), Adopt(5)]
    steps = [*branch, Make(6, 0), Adopt(6), Adopt(2), Look(), Make(7, 5, (2,)), Adopt(7)]
    assert play(steps, ChainLimits(layers_kept=1, flush_blocks=1))["reorganised"] == 2


class Blinks(TinyLedger):
    """Ledger in which each transaction toggles a state entry of its sender."""

    def genesis(self, alloc):  # type: ignore[no-untyped-def]
        return super().genesis(alloc) | {b"light" + name: b"on" * 20 for name in NAMES}

    def execute(self, context, transactions, state, *, strict):  # type: ignore[no-untyped-def]
        result = super().execute(context, transactions, state, strict=strict)
        for transaction in result.included:
            light = b"light" + transaction.sender
            state.set(light, None if state.get(light) else b"on" * 20)
        return result


def test_value_changed_and_restored_by_the_next_block_stays_on_disk() -> None:
    """The reorganisation goes below the flat state, which then advances along the new branch block by block."""
    raws = [pay(name, NAMES[-1], 1, nonce) for nonce in (0, 1) for name in NAMES[:6]]
    old, new = [Make(1, 0), Make(2, 1), Make(3, 2), Adopt(3)], [Make(4, 0, range(6)), Make(5, 4, range(6, 12))]
    steps = [*old, *new, Adopt(0), Make(6, 5), Make(7, 6), Adopt(7)]
    assert play(steps, ChainLimits(layers_kept=2, flush_blocks=1), make=Blinks, raws=raws)["reorganised"] == 1


def test_returned_transaction_uses_mempool_room_freed_by_the_new_branch() -> None:
    """Regression: a full mempool refused the transaction just before the new branch freed room."""
    steps = [Make(1, 0, (1,)), Adopt(1), Send((0, 3)), Make(2, 0, (0, 3)), Make(3, 2), Adopt(3)]
    assert play(steps, pool=MempoolLimits(count_max=2))["reorganised"] == 1


def test_a_restart_in_the_middle_of_a_reorganisation_ends_on_one_branch() -> None:
    steps = [Make(1, 0, (0,)), Adopt(1), Make(2, 0, (2,)), Make(3, 2, (3,)), Adopt(3)]
    for lost in range(4):
        assert play([*steps, Restart(lost), Adopt(3)], ChainLimits(layers_kept=1, flush_blocks=1))["restarted"] == 1


class Remembers(TinyLedger):
    """Faulty ledger that caches execution results by block number."""

    def __init__(self) -> None:
        self.known: dict[int, Execution] = {}

    def execute(self, context, transactions, state, *, strict):  # type: ignore[no-untyped-def]
        result = super().execute(context, transactions, state, strict=strict)
        return self.known.setdefault(context.number, result) if not strict else result


def forgets(self: Mempool, transactions: Iterable[Transaction], *rest: object) -> list[Transaction]:
    return []


def keeps_the_index(write: Callable[..., None]) -> Callable[..., None]:
    return lambda self, header, moved: write(self, header, moved._replace(removed=()))


@pytest.mark.slow
def test_undo_exam_detects_a_ledger_that_caches_by_block_number() -> None:
    check_undo(TinyLedger, ALLOC, CONTEXT, RAWS)
    with pytest.raises(Exception, match=r"reorganisation|header"):
        check_undo(Remembers, ALLOC, CONTEXT, RAWS)


def test_undo_exam_detects_a_mempool_that_drops_returned_transactions(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Mempool, "returned", forgets)
    with pytest.raises(Mismatch, match="left the mempool"):
        check_undo(TinyLedger, ALLOC, CONTEXT, RAWS)


def test_undo_exam_detects_stale_index_entries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Chain, "_write_head", keeps_the_index(Chain._write_head))
    with pytest.raises(Mismatch, match="after a reorganisation"):
        check_undo(TinyLedger, ALLOC, CONTEXT, RAWS)
