"""Tests of reorganisations on random block trees, at any depth and with restarts: the chain must equal a replay."""

import random

import pytest
from chain_kit import EACH, LEDGER, MINER, NAMES, Maker, account, open_chain, pay
from further_seeds import further

from raclette.chain.block import Block
from raclette.chain.chain import Chain, Reorganisation
from raclette.chain.header import Header
from raclette.chain.limits import ChainLimits
from raclette.chain.state import FlatState, MergeMemo, StateJournal, StateLayer
from raclette.chain.trie.persistent import root_of_mapping
from raclette.chain.trie.proof import verify_proof
from raclette.primitives.hashing import keccak256
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

REWARD = 3
# Small enough that the base moves, undo records are needed and side layers are dropped within a few dozen blocks.
TIGHT = ChainLimits(
    layers_kept=4,
    flush_blocks=3,
    flush_keys=20,
    bodies_kept=2,
    side_layers_max=3,
    side_keys_max=20,
    built_max=2,
    trie_nodes_max=8,
)


class World:
    """The chain under test, and a block builder that knows every block."""

    def __init__(self, seed: int) -> None:
        self.draw = random.Random(seed)
        self.maker = Maker(MemoryStore(), reward=REWARD)
        self.blocks: dict[bytes, Block] = {}
        self.store = MemoryStore()
        self.chain = open_chain(self.store, reward=REWARD, limits=TIGHT)
        self.deepest = 0

    def grow(self, parent: Header) -> Block:
        """A block of random transfers on `parent`, some of which empty an account."""
        state = self.maker.chain.state(parent.hash)
        raws, nonces = [], dict[bytes, int]()
        for _ in range(self.draw.randrange(4)):
            sender = self.draw.choice(NAMES)
            nonce, balance = account(state.get(sender))
            if sender in nonces:
                nonce, amount = nonces[sender], 0
            else:
                amount = balance if self.draw.random() < 0.1 else self.draw.randrange(balance + 1)
            raws.append(pay(sender, self.draw.choice(NAMES), amount, nonce))
            nonces[sender] = nonce + 1
        block = self.maker.block(parent, raws, tag=self.draw.randbytes(4))
        self.blocks[block.hash] = block
        return block

    def branch(self, header: Header) -> list[Block]:
        """Blocks from 1 up to `header`."""
        found = []
        while header.number:
            found.append(self.blocks[header.hash])
            header = self.maker.chain.header(header.parent_hash) or header
        return found[::-1]

    def offer(self, block: Block) -> None:
        """Give the chain a block, and its ancestors if it does not have them."""
        for each in self.branch(block.header):
            if self.chain.header(each.hash) is None:
                self.chain.check(each)

    def adopt(self, block: Block) -> Reorganisation:
        moved = self.chain.adopt(block.hash)
        self.deepest = max(self.deepest, len(moved.removed))
        return moved

    def restart(self) -> None:
        reward = 0
        self.chain = open_chain(self.store, limits=TIGHT, block_reward=lambda number: reward)
        # The reward that a block paid is kept with it: opening again does not need the engine.
        self.claim_all()
        reward = REWARD

    def replay(self, header: Header) -> dict[bytes, bytes]:
        """Return the state after `header`, replayed from genesis."""
        fresh = open_chain(MemoryStore(), reward=REWARD)
        for block in self.branch(header):
            fresh.check(block)
            fresh.adopt(block.hash)
        return state_of(fresh, header)

    def claim_all(self) -> None:
        """Assert that state, root, proofs, numbers, index and supply equal a replay of the head's branch."""
        chain, head = self.chain, self.chain.head
        state = self.replay(head)
        assert state_of(chain, head) == state
        assert root_of_mapping(state) == head.state_root
        assert LEDGER.supply(state.items()) == EACH * len(NAMES) + REWARD * head.number
        for name in (NAMES[0], MINER, b"nobody"):
            proof = chain.prove(head.hash, name)
            assert proof is not None
            assert verify_proof(head.state_root, keccak256(name), proof) == state.get(name)
        indexed = {}
        for block in self.branch(head):
            assert chain.canonical(block.number) == block.header
            assert chain.block(block.hash) == block
            assert chain.receipts(block.hash) is not None
            for index, raw in enumerate(block.transactions):
                indexed[keccak256(raw)] = block.hash + index.to_bytes(4, "big")
        assert dict(self.store.scan(Table.INDEX)) == indexed
        assert chain.canonical(head.number + 1) is None
        assert list(chain.verify()) == []


def state_of(chain: Chain, header: Header) -> dict[bytes, bytes]:
    layer = chain.state(header.hash)
    found = {name: layer.get(name) for name in (*NAMES, MINER)}
    return {name: value for name, value in found.items() if value is not None}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_whatever_branch_is_adopted_the_chain_equals_a_replay_of_it(seed: int) -> None:
    world = World(seed)
    tips = [world.maker.chain.genesis]
    reorganised = restarted = 0
    for step in range(50):
        far_back = step % 15 == 14
        parent = tips[0] if far_back else world.draw.choice(tips[-3:] if world.draw.random() < 0.9 else tips)
        block = world.grow(parent)
        tips.append(block.header)
        world.offer(block)
        if far_back or world.draw.random() < 0.7:
            before = world.chain.head
            moved = world.adopt(block)
            reorganised += bool(moved.removed)
            claim_moved(world, before, moved)
        if world.draw.random() < 0.1:
            world.restart()
            restarted += 1
        if step % 10 == 9:
            world.claim_all()
    assert reorganised
    assert restarted
    assert world.deepest >= TIGHT.layers_kept + TIGHT.flush_blocks, "some reorganisation must go below the base"


def claim_moved(world: World, before: Header, moved: Reorganisation) -> None:
    """Assert that `moved` leads from the old head via the fork to the new head, with the right transactions."""
    cursor = before
    for executed in moved.removed:
        assert executed.header == cursor
        cursor = world.maker.chain.header(cursor.parent_hash) or cursor
    for executed in moved.added:
        assert executed.header.parent_hash == cursor.hash
        cursor = executed.header
    assert cursor == world.chain.head
    for executed in (*moved.removed, *moved.added):
        assert tuple(each.raw for each in executed.transactions) == world.blocks[executed.header.hash].transactions
        assert len(executed.receipts) == len(executed.transactions)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1, *further(2, 3)])
def test_every_state_within_reach_can_be_read_and_proven(seed: int) -> None:
    """Above the base from layers, below it from undo records, beside the head's branch by executing again."""
    world = World(100 + seed)
    trunk = [world.maker.chain.genesis]
    side: list[Header] = []
    for _ in range(25):
        block = world.grow(trunk[-1])
        trunk.append(block.header)
        world.offer(block)
        world.adopt(block)
    fork = trunk[8]
    for _ in range(10):
        block = world.grow(side[-1] if side else fork)
        side.append(block.header)
        world.offer(block)
        on_top = world.grow(trunk[-1])
        trunk.append(on_top.header)
        world.offer(on_top)
        world.adopt(on_top)
    for header in (*trunk, *side):
        expected = world.replay(header)
        assert state_of(world.chain, header) == expected
        for name in NAMES[:3]:
            proof = world.chain.prove(header.hash, name)
            assert proof is not None
            assert verify_proof(header.state_root, keccak256(name), proof) == expected.get(name)
    world.claim_all()


@pytest.mark.slow
def test_deep_reorganisation_is_undone_in_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raclette.chain.chain.RETREAT_BLOCKS_MAX", 16)
    world = World(7)
    old = new = world.maker.chain.genesis
    for _ in range(60):
        block = world.grow(old)
        old = block.header
        world.offer(block)
        world.adopt(block)
    for _ in range(61):
        block = world.grow(new)
        new = block.header
        world.offer(block)
    moved = world.adopt(block)
    assert (len(moved.removed), len(moved.added)) == (60, 61)
    world.claim_all()
    world.restart()
    moved = world.adopt(world.blocks[old.hash])
    assert (len(moved.removed), len(moved.added)) == (61, 60)
    world.claim_all()


def test_side_branches_are_bounded_and_the_growing_one_survives() -> None:
    limits = ChainLimits(side_blocks_max=10, side_layers_max=2, layers_kept=4, flush_blocks=2)
    world = World(9)
    world.chain = open_chain(world.store, reward=REWARD, limits=limits)
    trunk = world.maker.chain.genesis
    for _ in range(20):
        block = world.grow(trunk)
        trunk = block.header
        world.offer(block)
        world.adopt(block)
    stale = []
    for _ in range(15):
        block = world.grow(world.maker.chain.genesis)
        stale.append(block)
        world.offer(block)
    growing = world.maker.chain.genesis
    for _ in range(22):
        block = world.grow(growing)
        growing = block.header
        world.chain.check(block)
    assert all(world.chain.header(block.hash) is None for block in stale)
    assert len(list(world.chain.beside())) == 22
    world.adopt(block)
    world.claim_all()


def test_chain_bounds_the_bytes_of_side_branches() -> None:
    world = World(10)
    genesis = world.maker.chain.genesis
    world.offer(best := pay_many(world, genesis))
    world.adopt(best)
    sides = [pay_many(world, genesis) for _ in range(6)]
    size = max(sum(map(len, block.transactions)) for block in sides)
    for side in sides[:3]:
        world.chain.check(side)
    # The sizes of what is in the store already count after a restart, too.
    world.chain = open_chain(world.store, reward=REWARD, limits=ChainLimits(side_bytes_max=3 * size + size // 2))
    for side in sides[3:]:
        world.chain.check(side)
    assert [world.chain.header(side.hash) is not None for side in sides] == [False] * 3 + [True] * 3


def test_chain_keeps_a_side_branch_that_is_being_fetched() -> None:
    world = World(12)
    fetched: set[bytes] = set()
    limits = ChainLimits(side_blocks_max=5)
    world.chain = open_chain(world.store, reward=REWARD, limits=limits, is_fetching_child=fetched.__contains__)
    genesis = world.maker.chain.genesis
    world.offer(best := pay_many(world, genesis))
    world.adopt(best)
    growing = genesis
    for _ in range(12):
        growing = world.grow(growing).header
    world.offer(world.blocks[growing.hash])
    fetched.add(growing.hash)
    for _ in range(8):
        world.offer(world.grow(genesis))
    assert all(world.chain.header(block.hash) is not None for block in world.branch(growing))


def pay_many(world: World, parent: Header) -> Block:
    """A block of ten payments on `parent`, which the chain has not seen."""
    nonce, _balance = account(world.maker.chain.state(parent.hash).get(NAMES[0]))
    raws = [pay(NAMES[0], NAMES[1], 1, nonce + index) for index in range(10)]
    block = world.maker.block(parent, raws, tag=world.draw.randbytes(4))
    world.blocks[block.hash] = block
    return block


def pay_newcomers(world: World, parent: Header, count: int) -> Header:
    """Adopt `count` blocks on `parent`, each of which pays a new account."""
    for _ in range(count):
        nonce, _balance = account(world.maker.chain.state(parent.hash).get(NAMES[0]))
        block = world.maker.block(parent, [pay(NAMES[0], keccak256(parent.hash)[:20], 1, nonce)])
        world.chain.check(block)
        world.adopt(block)
        parent = block.header
    return parent


def test_head_layer_stays_small_after_a_deep_reorganisation() -> None:
    world = World(3)
    pay_newcomers(world, world.maker.chain.genesis, 12)
    new = world.maker.chain.genesis
    for _ in range(13):
        block = world.grow(new)
        new = block.header
        world.chain.check(block)
    assert len(world.adopt(block).removed) == 12
    head = pay_newcomers(world, new, 30)
    layer = world.chain.state(head.hash)
    assert isinstance(layer, StateLayer)
    assert len(layer.difference()) <= 3 * (TIGHT.layers_kept + TIGHT.flush_blocks)


def test_old_side_block_drops_its_state_layer() -> None:
    world = World(4)
    loser = world.grow(world.maker.chain.genesis)
    world.chain.check(loser)
    head = pay_newcomers(world, world.maker.chain.genesis, 30)
    (beside,) = (node for node in world.chain._tree if node.header == loser.header)
    assert beside.layer is None
    assert state_of(world.chain, loser.header) == world.replay(loser.header)
    assert world.chain.head == head


def test_long_abandoned_branch_is_pruned_in_one_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(11)
    world.chain = open_chain(world.store, reward=REWARD, limits=ChainLimits(side_blocks_max=10))
    tips = []
    for length in (60, 62):
        tip = world.maker.chain.genesis
        for _ in range(length):
            tip = world.grow(tip).header
        tips.append(tip)
    for tip in tips:
        for block in world.branch(tip)[:61]:
            world.chain.check(block)
        world.adopt(block)
    looks = []
    is_evictable = Chain._is_evictable
    monkeypatch.setattr(Chain, "_is_evictable", lambda *given: looks.append(given) or is_evictable(*given))
    world.chain.check(world.blocks[tips[1].hash])
    assert len(list(world.chain.beside())) == 10
    assert len(looks) < 300


def test_layers_of_a_branch_share_one_copy_of_old_base_values() -> None:
    base = FlatState(MemoryStore())
    layers = [StateLayer(base).child(number, {b"own": b"%d" % number}) for number in range(3)]
    for piece in (b"3", b"2", b"1"):
        merged: MergeMemo = {}
        before = {b"all": piece, piece: piece}
        for layer in layers:
            layer.preserve_base_values(before, merged)
    assert [layer.get(b"own") for layer in layers] == [b"0", b"1", b"2"]
    assert {layer.get(b"all") for layer in layers} == {b"3"}
    assert len({id(layer._preserved) for layer in layers}) == 1


def test_a_journal_goes_back_to_its_checkpoint() -> None:
    journal = StateJournal(StateLayer(_flat({b"a": b"1", b"b": b"2"})))
    journal.set(b"a", b"10")
    mark = journal.checkpoint()
    journal.set(b"a", None)
    journal.set(b"b", b"")
    journal.set(b"c", b"3")
    assert [journal.get(key) for key in (b"a", b"b", b"c")] == [None, None, b"3"]
    journal.revert(mark)
    assert [journal.get(key) for key in (b"a", b"b", b"c")] == [b"10", b"2", None]
    assert journal.changes() == {b"a": b"10"}
    journal.revert(0)
    assert journal.changes() == {}


def _flat(values: dict[bytes, bytes]) -> FlatState:
    store, batch = MemoryStore(), Batch()
    for key, value in values.items():
        batch.put(Table.STATE, key, value)
    store.write(batch)
    return FlatState(store)


def test_a_layer_over_hundreds_of_blocks_reads_through_few_dictionaries() -> None:
    layer = StateLayer(_flat({}))
    for number in range(1, 301):
        layer = layer.child(number, {b"k%d" % number: b"v", b"hot": b"%d" % number})
    assert len(layer._maps) <= 9
    assert layer.get(b"hot") == b"300"
    assert layer.get(b"k1") == b"v"
    assert layer.get(b"k301") is None
    assert len(layer.difference()) == 301
