"""Bulk computation of a state's trie nodes (geth's stack trie), for a genesis with millions of accounts.

Inserting so many keys into a Merkle-Patricia trie one by one is slow. In sorted order, however, a branch node is
complete as soon as a key lies outside it, so one pass can encode and hash each node once. Take the keys a1.., a2.. and
b0..: the first opens a branch at the path "a", and the second completes it. It becomes a child of the root, which the
third key completes. Keys are hashes of equal length, so none is a prefix of another, and only leaves hold values.

- A *row* is a hashed key followed by the RLP of its value.
- A *path* is the nibbles that lead from the root to a node, one per byte. Its length is the node's *depth*.
- A *ref* stands for a node in its parent: its encoding if under 32 bytes, else the RLP of its hash (0xa0 and the hash,
  33 bytes in all).
- The *stored* nodes, which form the result, are the root and the hashed ones. The rest are embedded in their parents.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import chain, pairwise, starmap, tee
from operator import xor

from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT
from raclette.chain.storage_keys import has_stub_root, is_code, is_slot, with_root
from raclette.chain.trie.nodes import EMBED_BELOW, EMPTY_REF, WIDTH, Extension, path_of, ref_of
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import STRING_PREFIXES, encode_bytes, list_prefix

KEY_BYTES = 32
KEY_BITS = 8 * KEY_BYTES
# Hex-prefix flags of a leaf's path. With an even number of nibbles the flag fills a byte; with an odd number it shares
# its byte with the first nibble.
_EVEN, _ODD = b"\x20", 0x30
# The items of a new branch: 16 absent children, and a value that stays empty.
_NO_REFS = [EMPTY_REF] * WIDTH
# Stands for the differing bits between the last key and its missing successor. It gives -1 shared nibbles, which closes
# every open branch.
_FINAL_BITS = (KEY_BITS + 4,)


def nodes_of_state(state: Mapping[bytes, bytes]) -> list[tuple[bytes, bytes]]:
    """Return (path, encoding) of the stored nodes: the state trie's, sorted by path, then each storage trie's.

    `state` is the flat table of `chain.storage_keys`. Code and empty values go into no trie, a contract's slots into
    its own storage trie, and all else into the state trie. The record of an account with storage has a placeholder
    ("stub") for its storage root; slots without such a record are ignored. An empty state has no nodes.
    """
    # Rows by their first byte. A million rows do not fit a processor's cache: sorted as one list, they take twice as
    # long.
    buckets: list[list[bytes]] = [[] for _ in range(256)]
    # By address: the rows of the account's storage trie, and the records whose storage root is still a placeholder.
    slot_rows: dict[bytes, list[bytes]] = {}
    awaiting_root: dict[bytes, bytes] = {}
    for key, value in state.items():
        # The length tests only save calls for the commonest keys, addresses, which are never code or slots.
        if not value or (len(key) != ADDRESS_BYTES and is_code(key)):
            continue
        if len(key) == ADDRESS_BYTES and has_stub_root(value):
            awaiting_root[key] = value
        elif len(key) != ADDRESS_BYTES and is_slot(key):
            # A slot's key is one prefix byte, the account's address and the slot's number.
            hashed_slot = keccak256(key[1 + ADDRESS_BYTES :])
            slot_rows.setdefault(key[1 : 1 + ADDRESS_BYTES], []).append(hashed_slot + encode_bytes(value))
        else:
            hashed = keccak256(key)
            buckets[hashed[0]].append(hashed + encode_bytes(value))
    # Build the storage tries first, since the account records need their roots. The paths of a storage trie get the
    # path of the account's hashed address as a prefix, which keeps the tries apart.
    storage_nodes: list[tuple[bytes, bytes]] = []
    for address, record in sorted(awaiting_root.items()):
        hashed = keccak256(address)
        nodes = nodes_of_rows(sorted(slot_rows.get(address, ())))
        storage_nodes += [(path_of(hashed) + path, encoded) for path, encoded in nodes]
        buckets[hashed[0]].append(hashed + encode_bytes(with_root(record, root_of_nodes(nodes))))
    return nodes_of_rows(chain.from_iterable(map(sorted, buckets))) + storage_nodes


def root_of_state(state: Mapping[bytes, bytes]) -> bytes:
    """Return the state root."""
    return root_of_nodes(nodes_of_state(state))


def root_of_nodes(nodes: Sequence[tuple[bytes, bytes]]) -> bytes:
    """Return the hash of the root's encoding, which comes first in the output of `nodes_of_state`."""
    return keccak256(nodes[0][1]) if nodes else EMPTY_ROOT


def nodes_of_rows(rows: Iterable[bytes]) -> list[tuple[bytes, bytes]]:
    """Return the trie nodes for sorted rows, each a hashed key followed by the RLP of its value.

    Two neighbouring keys part at a branch whose depth is their number of shared nibbles. A branch is *open* while later
    keys may add children. Each row adds its leaf, and then closes the branches that the next key lies outside of.
    """
    # Stack of open branches, outermost first: (depth in nibbles, path, children's refs, stored nodes below it). So
    # `branches[-1][0]` is the depth of the innermost one.
    branches: list[tuple[int, bytes, list[bytes], list[tuple[bytes, bytes]]]] = []
    # In the loop, `refs` and `nodes` alias the two lists of the branch that is being filled or closed.
    nodes: list[tuple[bytes, bytes]] = []
    rows, lookahead = tee(rows)
    keys = (int.from_bytes(row[:KEY_BYTES]) for row in lookahead)
    # For each pair of neighbouring keys: the number of bits from their first difference to the end.
    differing_bits = map(int.bit_length, starmap(xor, pairwise(keys)))
    shared_prev = -1  # nibbles shared with the previous key, and so the innermost open branch's depth; -1 if none
    for row, bits in zip(rows, chain(differing_bits, _FINAL_BITS), strict=False):  # lengths differ only without rows
        shared_next = (KEY_BITS - bits) >> 2  # nibbles that this key shares with the next; -1 after the last
        # If the next key parts from this one below all open branches, open a new branch at that depth.
        if shared_next > shared_prev:
            branches.append((shared_next, path_of(row[: (shared_next + 1) >> 1])[:shared_next], _NO_REFS.copy(), []))
        if not branches:  # the first row is also the last
            return [(b"", _only_leaf(row))]
        # Attach this row's leaf to the innermost open branch.
        depth, path, refs, nodes = branches[-1]
        fork_byte = depth >> 1  # the index of the key's byte with the nibble that selects the child
        child, child_path, leaf_prefix = _leaf_prefix(depth, row[fork_byte], len(row))
        encoded = leaf_prefix + row[fork_byte + 1 :]
        if len(encoded) >= EMBED_BELOW:
            refs[child] = b"\xa0" + keccak256(encoded)
            nodes.append((path + child_path, encoded))
        else:
            refs[child] = encoded
        # Close the branches that the next key does not pass through, and attach each to its parent.
        while branches and branches[-1][0] > shared_next:
            depth, path, refs, nodes = branches.pop()
            # The parent may not exist yet, if the next key is the first to branch off at its depth.
            if shared_next >= 0 and (not branches or branches[-1][0] < shared_next):
                branches.append((shared_next, path[:shared_next], _NO_REFS.copy(), []))
            # A depth; 0 if there is no parent. An extension node covers any gap from there to this branch.
            below_parent = branches[-1][0] + 1 if branches else 0
            payload = b"".join(refs)
            encoded = list_prefix(len(payload)) + payload
            ref = ref_of(encoded)
            if len(ref) == 33 or not depth:  # hashed, or the root
                nodes.insert(0, (path, encoded))  # a node sorts before its descendants
            if depth > below_parent:
                extension = Extension(path[below_parent:], child=None, child_ref=ref)
                ref = extension.ref
                if len(ref) == 33 or not below_parent:  # hashed, or the root
                    nodes.insert(0, (path[:below_parent], extension.encode()))
            if below_parent:  # the branch has a parent
                _, _, parent_refs, parent_nodes = branches[-1]
                parent_refs[path[below_parent - 1]] = ref
                parent_nodes.extend(nodes)
        shared_prev = shared_next
    # The outermost branch was closed last, and its list has collected all stored nodes.
    return nodes


def _only_leaf(row: bytes) -> bytes:
    """Return the encoded root of a trie that has only this row."""
    payload = encode_bytes(_EVEN + row[:KEY_BYTES]) + row[KEY_BYTES:]
    return list_prefix(len(payload)) + payload


@lru_cache(maxsize=1 << 14)
def _leaf_prefix(depth: int, byte: int, size: int) -> tuple[int, bytes, bytes]:
    """Return a leaf's index in its branch, that index as a path, and its RLP up to the rest of its row.

    `depth` is the branch's depth in nibbles, `byte` the key byte with the next nibble, `size` the row's length.
    A leaf is the RLP list [hex-prefixed rest of the key, value], so it ends with all of the row after `byte`. What
    comes before that is the same for many leaves, hence the cache.
    """
    high, low = byte >> 4, byte & 0x0F
    # At an odd depth the branch consumes the low nibble, and whole bytes remain. Otherwise that nibble joins the flag.
    child, flag = (low, _EVEN) if depth & 1 else (high, bytes((_ODD | low,)))
    path_bytes = KEY_BYTES - (depth >> 1)  # the size of the hex-prefixed rest of the key
    prefix = STRING_PREFIXES[path_bytes] if path_bytes > 1 else b""  # a lone flag byte is its own RLP
    return child, bytes((child,)), list_prefix(len(prefix) + path_bytes + size - KEY_BYTES) + prefix + flag
