"""Tests of compact block reassembly: missing transactions come from gossip, the sender, then other announcers."""

from dataclasses import dataclass
from typing import ClassVar

import pytest

from raclette.chain.block import Block
from raclette.chain.compact import Reassembly, encode_short_ids
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.roots import ordered_root
from raclette.node.consensus.block_reassembly import (
    ASSEMBLIES_MAX,
    ASSEMBLIES_PER_PEER_MAX,
    ATTEMPTS_MAX,
    MOVING_MAX,
    UNHEARD_MAX,
    WAITING_PER_BLOCK_MAX,
    WAITING_PER_PEER_MAX,
    Ask,
    Assemblies,
    Ready,
    Wait,
    Waiting,
)
from raclette.primitives.errors import InvalidBlock
from raclette.primitives.hashing import keccak256
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND

ALICE, BOB = b"a" * 32, b"b" * 32


@dataclass(frozen=True)
class Proposal:
    kind: ClassVar[str] = "proposal"
    header: Header
    block: Block | None = None
    sender: bytes = b"unlinked author"

    def claims(self) -> tuple[Claim, ...]:
        return (Claim(self.sender, b"", b""),)

    def with_block(self, block: Block) -> Proposal:
        return Proposal(self.header, block)


def transaction(number: int) -> Transaction:
    raw = b"transaction %d" % number
    return Transaction(raw, keccak256(raw), b"s" * 20, number, 0, 21_000)


def block_of(*numbers: int, height: int = 1) -> Block:
    raws = tuple(transaction(number).raw for number in numbers)
    return Block(Header(bytes(32), height, 0, transactions_root=ordered_root(raws)), raws)


def begin(assemblies: Assemblies, block: Block, pool: list[int], peer: bytes = ALICE) -> Ask | Wait | Ready | None:
    known = {transaction(number).hash[:8]: transaction(number) for number in pool}
    ids = encode_short_ids([keccak256(raw) for raw in block.transactions])
    return assemblies.add(Waiting(peer, Proposal(block.header), False), Reassembly(block.header, ids, known.get))


def items(*pairs: tuple[int, int]) -> tuple[tuple[int, Transaction], ...]:
    return tuple((index, transaction(number)) for index, number in pairs)


def test_a_block_whose_transactions_are_all_pooled_is_ready_at_once() -> None:
    assemblies, block = Assemblies(), block_of(1, 2, 3)
    step = begin(assemblies, block, [1, 2, 3])
    assert isinstance(step, Ready)
    assert step.block == block
    assert len(assemblies) == 0


def test_missing_transactions_may_still_come_by_gossip() -> None:
    assemblies, block = Assemblies(), block_of(1, 2, 3)
    assert isinstance(begin(assemblies, block, [1]), Wait)
    assert assemblies.gossiped([transaction(7), transaction(3)]) == []
    (ready,) = assemblies.gossiped([transaction(2)])
    assert ready.block == block
    assert assemblies.timed_out(block.hash) is None


def test_after_a_moment_the_sender_is_asked_for_exactly_what_is_missing() -> None:
    assemblies, block = Assemblies(), block_of(1, 2, 3)
    begin(assemblies, block, [2])
    ask = assemblies.timed_out(block.hash)
    assert isinstance(ask, Ask)
    assert (ask.peer, ask.request.indexes) == (ALICE, (0, 2))
    assert assemblies.answered(BOB, block.hash, items((0, 1), (2, 3))) is None, "nobody asked Bob"
    step = assemblies.answered(ALICE, block.hash, items((0, 1), (2, 3)))
    assert isinstance(step, Ready)
    assert step.block == block


def test_a_silent_sender_is_passed_over_for_another_that_knows_the_block() -> None:
    assemblies, block = Assemblies(), block_of(1, 2)
    begin(assemblies, block, [1])
    assert begin(assemblies, block, [1], BOB) is None
    assemblies.timed_out(block.hash)
    ask = assemblies.timed_out(block.hash)
    assert isinstance(ask, Ask)
    assert (ask.peer, ask.request.indexes) == (BOB, (1,))
    step = assemblies.answered(BOB, block.hash, items((0, 1), (1, 2)))
    assert isinstance(step, Ready)
    assert [waiting.peer for waiting in step.waiting] == [ALICE, BOB]


def test_reassembly_gives_up_after_the_maximum_of_attempts() -> None:
    assemblies, block = Assemblies(), block_of(1)
    begin(assemblies, block, [])
    asked = 0
    while isinstance(assemblies.timed_out(block.hash), Ask):
        asked += 1
    assert asked == ATTEMPTS_MAX
    assert len(assemblies) == 0


def test_each_validator_is_asked_although_liars_before_it_use_up_the_attempts() -> None:
    liars = [bytes([number]) * 32 for number in range(ATTEMPTS_MAX + 2)]
    assemblies, block = Assemblies(lambda peer: peer != BOB), block_of(1)
    for peer in (BOB, *liars, ALICE):
        begin(assemblies, block, [], peer)
    asked = []
    while isinstance(step := assemblies.timed_out(block.hash), Ask):
        asked.append(step.peer)
    assert asked == [*liars, ALICE]


def test_a_wrong_transaction_is_the_answerers_fault() -> None:
    assemblies, block = Assemblies(), block_of(1)
    begin(assemblies, block, [])
    assemblies.timed_out(block.hash)
    with pytest.raises(InvalidBlock, match="wrong-transaction"):
        assemblies.answered(ALICE, block.hash, items((0, 9)))


def test_a_body_that_does_not_match_its_header_is_dropped_with_its_block() -> None:
    raws = (transaction(1).raw,)
    lie = Block(Header(bytes(32), 1, 0, transactions_root=ordered_root((b"else",))), raws)
    assemblies = Assemblies()
    begin(assemblies, lie, [1])
    ask = assemblies.timed_out(lie.hash)
    assert ask is None or isinstance(ask, Ask)
    with pytest.raises(InvalidBlock, match="body-root"):
        assemblies.answered(ALICE, lie.hash, items((0, 1)))
    assert len(assemblies) == 0


def test_a_flood_of_blocks_pushes_out_the_oldest() -> None:
    assemblies = Assemblies()
    for height in range(ASSEMBLIES_MAX + 10):
        begin(assemblies, block_of(height, height=height), [], bytes((height,)) * 32)
    assert len(assemblies) == ASSEMBLIES_MAX
    assert assemblies.timed_out(block_of(0, height=0).hash) is None


def test_one_peers_flood_pushes_out_only_its_own() -> None:
    assemblies, honest = Assemblies(), block_of(1, height=1_000)
    begin(assemblies, honest, [], BOB)
    for height in range(ASSEMBLIES_MAX + 10):
        begin(assemblies, block_of(height, height=height), [])
    assert len(assemblies) == ASSEMBLIES_PER_PEER_MAX + 1
    assert isinstance(assemblies.timed_out(honest.hash), Ask)


def test_flood_does_not_evict_a_block_that_another_peer_announced() -> None:
    assemblies, honest = Assemblies(), block_of(1, height=1_000)
    begin(assemblies, honest, [])
    begin(assemblies, honest, [], BOB)
    for height in range(ASSEMBLIES_MAX + 10):
        begin(assemblies, block_of(height, height=height), [])
    assert len(assemblies) == ASSEMBLIES_PER_PEER_MAX + 1
    (ready,) = assemblies.gossiped([transaction(1)])
    assert (ready.block, [waiting.peer for waiting in ready.waiting]) == (honest, [BOB])


@pytest.mark.parametrize("strangers", [5, 2 * ASSEMBLIES_MAX])
def test_flood_of_many_strangers_does_not_evict_the_block_of_a_validator(strangers: int) -> None:
    assemblies, honest = Assemblies(lambda peer: peer == BOB), block_of(1, height=1_000)
    begin(assemblies, honest, [], BOB)
    for height in range(2 * ASSEMBLIES_MAX):
        begin(assemblies, block_of(height, height=height), [], b"stranger %d" % (height % strangers))
    assert len(assemblies) == ASSEMBLIES_MAX
    assert isinstance(assemblies.timed_out(honest.hash), Ask)


def false_list(assemblies: Assemblies, block: Block, *numbers: int) -> Ask | Wait | Ready | None:
    """Let ALICE send the correct header with the short ids of other transactions."""
    ids = encode_short_ids([transaction(number).hash for number in numbers])
    return assemblies.add(
        Waiting(ALICE, Proposal(block.header), False), Reassembly(block.header, ids, lambda short: None)
    )


def test_a_false_list_that_comes_first_does_not_hide_the_block() -> None:
    assemblies, block = Assemblies(), block_of(1, 2, 3)
    false_list(assemblies, block, 8, 9)
    step = begin(assemblies, block, [1, 2, 3], BOB)
    assert isinstance(step, Ready)
    assert step.block == block


def test_each_peer_is_asked_for_what_its_own_list_lacks_and_only_the_liar_is_blamed() -> None:
    assemblies, block = Assemblies(), block_of(1, 2, 3)
    false_list(assemblies, block, 6, 7, 8, 9)
    assert begin(assemblies, block, [2], BOB) is None
    ask = assemblies.timed_out(block.hash)
    assert isinstance(ask, Ask)
    assert (ask.peer, ask.request.indexes) == (ALICE, (0, 1, 2, 3))
    with pytest.raises(InvalidBlock, match="wrong-transaction"):
        assemblies.answered(ALICE, block.hash, items((0, 1)))
    ask = assemblies.ask(block.hash)
    assert isinstance(ask, Ask)
    assert (ask.peer, ask.request.indexes) == (BOB, (0, 2))
    step = assemblies.answered(BOB, block.hash, items((0, 1), (2, 3)))
    assert isinstance(step, Ready)
    assert [waiting.peer for waiting in step.waiting] == [BOB]


def test_one_peer_cannot_take_every_place_in_the_queue_for_a_block() -> None:
    assemblies, block = Assemblies(), block_of(1)
    for _ in range(10):
        begin(assemblies, block, [])
    begin(assemblies, block, [], BOB)
    (ready,) = assemblies.gossiped([transaction(1)])
    assert [waiting.peer for waiting in ready.waiting] == [ALICE] * WAITING_PER_PEER_MAX + [BOB]


def test_reassembly_keeps_the_first_message_of_each_peer_when_the_queue_is_full() -> None:
    assemblies, block = Assemblies(), block_of(1)
    for liar in range(5):
        for _ in range(10):
            begin(assemblies, block, [], bytes((liar,)) * 32)
    begin(assemblies, block, [], BOB)
    (ready,) = assemblies.gossiped([transaction(1)])
    assert ready.waiting[-1].peer == BOB
    assert len(ready.waiting) == WAITING_PER_BLOCK_MAX + 2


def test_reassembly_does_not_blame_honest_peer_for_a_short_id_collision(monkeypatch: pytest.MonkeyPatch) -> None:
    """A real collision of short ids takes 2**32 hashes; here an id has one byte."""
    monkeypatch.setattr("raclette.chain.compact.SHORT_ID_BYTES", 1)
    assemblies, block = Assemblies(), block_of(1, 2)
    twin = next(n for n in range(3, 9_999) if transaction(n).hash[0] == transaction(1).hash[0])
    for peer in (ALICE, BOB):
        begin(assemblies, block, [], peer)
    step = assemblies.timed_out(block.hash)
    while isinstance(step, Ask):
        true = [(index, 1 + index) for index in step.request.indexes]
        step = assemblies.answered(step.peer, block.hash, items(*true if step.peer == BOB else [(0, twin)]))
    assert isinstance(step, Ready)
    assert step.block == block


def test_reassembly_doubles_timeouts_and_accepts_late_answers() -> None:
    assemblies, block = Assemblies(), block_of(1, 2)
    begin(assemblies, block, [], ALICE)
    begin(assemblies, block, [], BOB)
    asked = [assemblies.timed_out(block.hash) for _ in range(5)]
    assert [(ask.peer, ask.timeout // MILLISECOND) for ask in asked if isinstance(ask, Ask)] == [
        (ALICE, 500), (BOB, 500), (ALICE, 1_000), (BOB, 1_000), (ALICE, 2_000)
    ]  # fmt: skip
    assert assemblies.answered(BOB, block.hash, items((0, 1))) is None  # Alice is asked already
    ready = assemblies.answered(ALICE, block.hash, items((0, 1), (1, 2)))
    assert isinstance(ready, Ready)


def test_reassembly_asks_no_other_peer_while_the_answer_may_be_queued_locally() -> None:
    assemblies, block = Assemblies(), block_of(1, 2)
    begin(assemblies, block, [], ALICE)
    begin(assemblies, block, [], BOB)
    assert isinstance(assemblies.timed_out(block.hash), Ask)
    for _ in range(UNHEARD_MAX):
        assert isinstance(assemblies.timed_out(block.hash, {ALICE}), Wait)
    ask = assemblies.timed_out(block.hash, {ALICE})
    assert isinstance(ask, Ask)
    assert ask.peer == BOB


def waits_before_a_request(assemblies: Assemblies, block: Block, moving: set[bytes]) -> int:
    waits = 0
    while isinstance(assemblies.timed_out(block.hash, (), moving), Wait):
        waits += 1
    return waits


@pytest.mark.parametrize(("holders", "waits"), [([ALICE], MOVING_MAX), ([ALICE, BOB], UNHEARD_MAX)])
def test_answer_over_a_busy_link_is_awaited_for_a_bounded_time(holders: list[bytes], waits: int) -> None:
    assemblies, block = Assemblies(), block_of(1, 2)
    for peer in holders:
        begin(assemblies, block, [], peer)
    assert waits_before_a_request(assemblies, block, {ALICE}) == 0
    assert waits_before_a_request(assemblies, block, {ALICE}) == waits


def test_busy_forwarder_delays_a_validators_offer_by_one_timeout() -> None:
    assemblies, block = Assemblies(lambda peer: True), block_of(1, 2)
    for peer in (ALICE, BOB):
        begin(assemblies, block, [], peer)
    assert [assemblies.timed_out(block.hash, {ALICE}, {ALICE}).peer for _ in range(2)] == [ALICE, BOB]


@pytest.mark.parametrize("is_late", [False, True])
def test_author_is_asked_without_waiting_for_a_forwarder(is_late: bool) -> None:
    assemblies, block = Assemblies(lambda peer: True), block_of(1)
    begin(assemblies, block, [], ALICE)
    if is_late:
        assert assemblies.timed_out(block.hash).peer == ALICE
    reassembly = Reassembly(block.header, encode_short_ids(block.transaction_hashes), {}.get)
    step = assemblies.add(Waiting(BOB, Proposal(block.header, sender=BOB), False), reassembly)
    assert (step if is_late else assemblies.timed_out(block.hash)).peer == BOB


def test_forwarder_cannot_lengthen_the_timeout_for_a_later_validator() -> None:
    assemblies, block = Assemblies(lambda peer: True), block_of(1)
    begin(assemblies, block, [], ALICE)
    assemblies.timed_out(block.hash)
    assert assemblies.answered(ALICE, block.hash, ()).timeout == 1_000 * MILLISECOND
    assert begin(assemblies, block, [], BOB).peer == BOB


def test_announced_transactions_of_a_disputed_list_are_not_awaited() -> None:
    assemblies, block = Assemblies(hurry=lambda short_ids: [transaction(9).hash]), block_of(1)
    false_list(assemblies, block, 9)
    begin(assemblies, block, [], BOB)
    assert waits_before_a_request(assemblies, block, {ALICE, BOB}) == 0


def test_collision_that_one_answer_has_shown_is_not_repeated_with_each_sender() -> None:
    assemblies, block = Assemblies(lambda peer: True), block_of(1, 2)
    ids, twin = encode_short_ids(block.transaction_hashes), {transaction(1).hash[:8]: transaction(7)}
    for peer in (ALICE, BOB):
        assemblies.add(Waiting(peer, Proposal(block.header), False), Reassembly(block.header, ids, twin.get))
    assert assemblies.timed_out(block.hash).request.indexes == (1,)
    ask = assemblies.answered(ALICE, block.hash, items((1, 2)))
    assert (ask.peer, ask.request.indexes) == (BOB, (0, 1))


@pytest.mark.parametrize(("moving", "waits"), [({ALICE}, MOVING_MAX), ({BOB}, 1)])
def test_offered_transactions_are_awaited_only_briefly_beside_an_idle_proposer(moving: set[bytes], waits: int) -> None:
    assemblies, block = (
        Assemblies(hurry=lambda short_ids: [transaction(2).hash] * (transaction(2).hash[:8] in short_ids)),
        block_of(1, 2),
    )
    begin(assemblies, block, [1])
    assert waits_before_a_request(assemblies, block, moving) == waits
