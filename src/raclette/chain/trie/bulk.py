"""Bulk computation of a state's trie nodes (geth's stack trie), for a genesis with millions of accounts.

Hashed keys have equal length. In sorted order a branch is complete as soon as a key leaves it, so only one path is held
at a time and no node objects are created.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import chain, pairwise, starmap, tee
from operator import xor

from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT
from raclette.chain.storage_keys import is_code, is_slot, lacks_root, with_root
from raclette.chain.trie.nodes import EMBED_BELOW, EMPTY_REF, WIDTH, Extension, path_of, ref_of
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import STRING_PREFIXES, encode_bytes, list_prefix

KEY_BYTES = 32
KEY_BITS = 8 * KEY_BYTES
# Before a leaf's rest of the path: an even number of nibbles has a byte of its own, an odd one shares it.
_EVEN, _ODD = b"\x20", 0x30
_NO_REFS = [EMPTY_REF] * WIDTH
# What the last key has in common with the next: not even the root.
_LAST = (KEY_BITS + 4,)


def nodes_of_state(state: Mapping[bytes, bytes]) -> list[tuple[bytes, bytes]]:
    """Return (path, encoding) of all stored nodes, sorted, root first, then those of the storage tries.

    Empty values are left out; an empty state has no nodes.
    """
    # A million rows do not fit a processor's cache: sorted as one list, they take twice as long.
    parts: list[list[bytes]] = [[] for _ in range(256)]
    slots: dict[bytes, list[bytes]] = {}
    rootless: dict[bytes, bytes] = {}
    for key, value in state.items():
        if not value or (len(key) != ADDRESS_BYTES and is_code(key)):
            continue
        if len(key) == ADDRESS_BYTES and lacks_root(value):
            rootless[key] = value
        elif len(key) != ADDRESS_BYTES and is_slot(key):
            slot = keccak256(key[1 + ADDRESS_BYTES :])
            slots.setdefault(key[1 : 1 + ADDRESS_BYTES], []).append(slot + encode_bytes(value))
        else:
            hashed = keccak256(key)
            parts[hashed[0]].append(hashed + encode_bytes(value))
    below: list[tuple[bytes, bytes]] = []
    for address, record in sorted(rootless.items()):
        hashed = keccak256(address)
        nodes = nodes_of_rows(sorted(slots.get(address, ())))
        below += [(path_of(hashed) + path, encoded) for path, encoded in nodes]
        parts[hashed[0]].append(hashed + encode_bytes(with_root(record, root_of_nodes(nodes))))
    return nodes_of_rows(chain.from_iterable(map(sorted, parts))) + below


def root_of_state(state: Mapping[bytes, bytes]) -> bytes:
    """Return the state root."""
    return root_of_nodes(nodes_of_state(state))


def root_of_nodes(nodes: Sequence[tuple[bytes, bytes]]) -> bytes:
    """Return the root hash of the output of `nodes_of_state`."""
    return keccak256(nodes[0][1]) if nodes else EMPTY_ROOT


def nodes_of_rows(rows: Iterable[bytes]) -> list[tuple[bytes, bytes]]:
    """Return the trie nodes for sorted rows, each a hashed key followed by the RLP of its value."""
    # Branches that are not complete, outermost first: how many nibbles lead to each, which, its refs, the nodes below.
    branches: list[tuple[int, bytes, list[bytes], list[tuple[bytes, bytes]]]] = []
    nodes: list[tuple[bytes, bytes]] = []
    rows, ahead = tee(rows)
    numbers = (int.from_bytes(row[:KEY_BYTES]) for row in ahead)
    differing = map(int.bit_length, starmap(xor, pairwise(numbers)))
    before = -1
    for row, bits in zip(rows, chain(differing, _LAST), strict=False):
        after = (KEY_BITS - bits) >> 2  # nibbles that this key shares with the next; -1 after the last
        if after > before:
            branches.append((after, path_of(row[: (after + 1) >> 1])[:after], _NO_REFS.copy(), []))
        if not branches:
            return [(b"", _only_leaf(row))]
        depth, path, refs, nodes = branches[-1]
        fork = depth >> 1
        slot, step, head = _leaf_head(depth, row[fork], len(row))
        encoded = head + row[fork + 1 :]
        if len(encoded) >= EMBED_BELOW:
            refs[slot] = b"\xa0" + keccak256(encoded)
            nodes.append((path + step, encoded))
        else:
            refs[slot] = encoded
        while branches and branches[-1][0] > after:
            depth, path, refs, nodes = branches.pop()
            if after >= 0 and (not branches or branches[-1][0] < after):
                branches.append((after, path[:after], _NO_REFS.copy(), []))
            above = branches[-1][0] + 1 if branches else 0
            payload = b"".join(refs)
            encoded = list_prefix(len(payload)) + payload
            ref = ref_of(encoded)
            if len(ref) == 33 or not depth:
                nodes.insert(0, (path, encoded))
            if depth > above:
                extension = Extension(path[above:], None, ref)
                ref = extension.ref
                if len(ref) == 33 or not above:
                    nodes.insert(0, (path[:above], extension.encode()))
            if above:
                branches[-1][2][path[above - 1]] = ref
                branches[-1][3].extend(nodes)
        before = after
    return nodes


def _only_leaf(row: bytes) -> bytes:
    payload = encode_bytes(_EVEN + row[:KEY_BYTES]) + row[KEY_BYTES:]
    return list_prefix(len(payload)) + payload


@lru_cache(maxsize=1 << 14)
def _leaf_head(depth: int, byte: int, size: int) -> tuple[int, bytes, bytes]:
    """Return a leaf's slot, that slot as a path, and the bytes of its RLP that precede the rest of its row.

    `depth` is the branch's depth in nibbles, `byte` the key byte with the next nibble, `size` the row's length.
    """
    high, low = byte >> 4, byte & 0x0F
    slot, mark = (low, _EVEN) if depth & 1 else (high, bytes((_ODD | low,)))
    rest = KEY_BYTES - (depth >> 1)  # bytes of the hex-prefixed rest of the key
    prefix = STRING_PREFIXES[rest] if rest > 1 else b""
    return slot, bytes((slot,)), list_prefix(len(prefix) + rest + size - KEY_BYTES) + prefix + mark
