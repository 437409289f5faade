"""Tests of state history: reading and proving old states, and changing how many of them are kept."""

import random
import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from chain_kit import NAMES, Maker, account, open_chain, pay

from raclette.chain.history import ROW, History
from raclette.chain.limits import HISTORY_ALL, ChainLimits
from raclette.chain.state import end_of
from raclette.chain.trie.proof import verify_proof
from raclette.primitives.hashing import keccak256
from raclette.store.contract import Table
from raclette.store.database import open_existing
from raclette.store.memory import MemoryStore

FEW = ChainLimits(layers_kept=3, flush_blocks=2, bodies_kept=1, history_depth=4, undo_depth=4)
ALL = replace(FEW, history_depth=HISTORY_ALL)
SOME = replace(FEW, history_depth=12)


class Life:
    """A chain on one store, with a record of each state at the time its block was adopted."""

    def __init__(self, seed=1, final=True):
        self.store, self.final = MemoryStore(), final
        self._draw, self._maker = random.Random(seed), Maker(MemoryStore(), reward=2)
        self._states = {}

    def grow(self, blocks, limits):
        """Open the chain with `limits` and add `blocks` blocks; without finality, some fork from older ones."""
        chain = self.chain = open_chain(self.store, reward=2, limits=limits)
        self._states[chain.head.hash] = self.read(chain.head)
        for step in range(blocks):
            back = 0 if self.final or self._draw.random() < 0.8 else self._draw.randrange(min(9, chain.head.number + 1))
            parent = chain.canonical(chain.head.number - back)
            sender = self._draw.choice(NAMES[1:])
            nonce, balance = account(self._maker.chain.state(parent.hash).get(sender))
            pays = [pay(sender, self._draw.choice(NAMES), balance // 2, nonce)]
            block = self._maker.block(parent, pays, tag=b"%d" % step)
            chain.check(block)
            chain.adopt(block.hash)
            self._states[block.hash] = self.read(block.header)
            if self.final:
                chain.finalize(block.hash)
        chain.flush()
        return chain

    def read(self, header):
        state = self.chain.state_or_none(header.hash)
        return None if state is None else {name: state.get(name) for name in (*NAMES, b"\xee" * 20)}

    def kept(self):
        """Return the oldest block with a state; assert that later states are right and earlier ones absent."""
        chain = self.chain
        for number in range(chain.head.number + 1):
            header = chain.canonical(number)
            expected = self._states[header.hash] if number >= chain.oldest_state else None
            assert self.read(header) == expected, number
            if expected is not None:
                assert chain.state(header.hash).keys(b"\x01") == [NAMES[0]]
                # The views that other threads use.
                for view in filter(None, (chain.past(header.hash), chain.frozen(header.hash))):
                    assert view.state().get(NAMES[1]) == expected[NAMES[1]]
                proof = chain.prove(header.hash, NAMES[1])
                assert (past := chain.past(header.hash)) is None or past.prove(NAMES[1]) == proof
                assert verify_proof(header.state_root, keccak256(NAMES[1]), proof) == expected[NAMES[1]]
        assert list(chain.verify()) == []
        return chain.oldest_state


@pytest.mark.parametrize(("seed", "final"), [(1, True), (2, False), (3, False)])
def test_every_state_since_genesis_is_read_and_proven(seed, final):
    life = Life(seed, final)
    life.grow(40, ALL)
    assert life.kept() == 0
    life.grow(10, ALL)
    assert life.kept() == 0


@pytest.mark.slow
def test_enabling_full_history_keeps_the_states_still_stored():
    life = Life()
    life.grow(30, FEW)
    assert life.kept() == 26
    life.grow(0, ALL)
    first = life.kept()
    assert 0 < first <= 26
    life.grow(20, ALL)
    assert life.kept() == first


def test_enabling_full_history_recovers_all_states_without_finality():
    life = Life(final=False)
    life.grow(30, FEW)
    assert life.kept() > 0
    life.grow(0, ALL)
    assert life.kept() == 0


def test_reducing_history_depth_deletes_old_rows(monkeypatch):
    monkeypatch.setattr("raclette.chain.history.ROWS_SWEPT_MIN", 10)
    life = Life()
    life.grow(40, ALL)
    many = len(list(life.store.scan(Table.UNDO, ROW, end_of(ROW))))
    life.grow(20, SOME)
    assert life.kept() == 60 - 12
    assert len(list(life.store.scan(Table.UNDO, ROW, end_of(ROW)))) < many / 2
    life.grow(4, ALL)
    assert life.kept() == 60 - 12
    life.grow(40, FEW)
    assert life.kept() == 100
    assert not list(life.store.scan(Table.UNDO, ROW, end_of(ROW)))


@pytest.mark.parametrize("final", [True, False])
def test_history_tolerates_blocks_added_by_an_earlier_version(final, monkeypatch):
    """The earlier version neither reads nor writes the history rows."""
    life = Life(final=final)
    life.grow(20, ALL)
    for blocks, is_whole in ((3, True), (15, not final)):
        with monkeypatch.context() as earlier:
            for name in ("begin", "add", "revert_block", "on_base_moved"):
                earlier.setattr(History, name, lambda *_: None)
            life.grow(blocks, FEW)
        life.grow(5, ALL)
        assert (life.kept() == 0) == is_whole


def test_a_history_too_long_for_one_proof_is_still_read():
    life = Life()
    chain = life.grow(30, replace(ALL, proof_rows_max=20))
    old = chain.canonical(3)
    assert life.read(old) is not None
    assert chain.prove(old.hash, NAMES[1]) is None
    assert chain.prove(chain.canonical(27).hash, NAMES[1]) is not None


def test_a_folder_of_an_earlier_version_is_read_and_goes_on(tmp_path):
    """Commit 9d743fe wrote the folder: 30 blocks with one payment each, and undo records of the last ones."""
    shutil.unpack_archive(Path(__file__).parent / "earlier.tar.xz", tmp_path)
    store, _ = open_existing(tmp_path / "earlier")
    assert list(open_chain(store).verify()) == []
    store.close()
    store, _ = open_existing(tmp_path / "earlier", read_only=False)
    maker = Maker(MemoryStore())
    chain = open_chain(store, limits=ALL)
    assert (chain.head.number, chain.oldest_state) == (30, 21)
    assert account(chain.state(chain.canonical(21).hash).get(NAMES[1])) == (0, 1_021)
    for nonce in range(40):
        block = maker.block(maker.chain.head, [pay(NAMES[0], NAMES[1], 1, nonce)])
        maker.chain.adopt(block.hash)
        if nonce >= 30:  # the first 30 are already stored
            chain.check(block)
            chain.adopt(block.hash)
            chain.finalize(block.hash)
    assert (chain.head.number, chain.oldest_state) == (40, 21)
    assert account(chain.state(chain.canonical(21).hash).get(NAMES[1])) == (0, 1_021)
    assert list(chain.verify()) == []
    store.close()
