"""Tests of one-pass trie construction: its nodes and root equal those of a trie built the usual way."""

import pytest

from raclette.chain.trie.bulk import nodes_of_rows, nodes_of_state, root_of_nodes
from raclette.chain.trie.nodes import path_of
from raclette.chain.trie.persistent import Trie, build, root_of_mapping
from raclette.chain.trie.table import difference
from raclette.primitives.randomness import Random
from raclette.primitives.rlp import encode_bytes


@pytest.mark.slow
def test_any_set_of_hashed_keys_gives_the_nodes_of_its_trie() -> None:
    random = Random(1)
    for _ in range(500):
        keys: set[bytes] = set()
        for _ in range(random.below(12)):
            # Keys with long common prefixes: hashes never have them, but only they produce extensions and short nodes.
            key = bytearray(random.choice(sorted(keys)) if keys and random.chance(1, 3) else bytes(32))
            for _ in range(random.below(4)):
                key[random.choice((0, 1, 30, 31, random.below(32)))] = random.choice((0, 1, 16, 17, 255))
            keys.add(bytes(key))
        items = [(key, random.bytes(random.choice((1, 2, 30, 70)))) for key in sorted(keys)]
        paths = [(path_of(key), value) for key, value in items]
        trie = Trie(build(paths, 0, len(paths), 0) if paths else None)
        nodes = nodes_of_rows(key + encode_bytes(value) for key, value in items)
        assert nodes == sorted(difference(Trie(), trie))
        assert root_of_nodes(nodes) == trie.root_hash


def test_one_pass_state_root_matches_the_trie_root() -> None:
    for size in (0, 1, 2, 500):
        state = {number.to_bytes(20): b"value %d" % number for number in range(size)} | {b"nothing": b""}
        state |= {bytes((first,)) + bytes(length): b"of another ledger" for first in range(32) for length in (32, 52)}
        assert root_of_nodes(nodes_of_state(state)) == root_of_mapping(state)
