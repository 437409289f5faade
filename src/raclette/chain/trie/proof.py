"""Verification of Merkle proofs of inclusion and absence.

Source: EIP-1186 (eth_getProof). Proofs are untrusted: sizes are bounded, every node must match the hash in its parent,
and unused nodes are rejected. Absence is proven by a path that ends at an empty slot or departs from the key.

A proof lists the encoded nodes of a Merkle-Patricia trie from the root towards the key. A *ref* stands for a node in
its parent: 0xa0 and the node's hash, or, for a short node, its RLP list itself (first byte 0xc0 or more). Such an
embedded node has no entry of its own in the proof.
"""

from collections.abc import Callable, Mapping, Sequence

from raclette.chain.header import EMPTY_ROOT
from raclette.chain.trie.nodes import EMPTY_REF, Extension, Leaf, decode_node, path_of
from raclette.primitives.errors import DecodeError, PeerFault
from raclette.primitives.hashing import keccak256

# One node for each nibble of a 32-byte key, and one for the value: no honest proof is longer.
PROOF_NODES_MAX = 65
# A full branch has 532 bytes; the rest is room for a leaf with a large value.
PROOF_NODE_BYTES_MAX = 64 * 1024


class InvalidProof(PeerFault):
    """A proof that does not lead from the root to the key."""


def verify_proof(
    root: bytes, key: bytes, proof: Sequence[bytes], node_bytes_max: int = PROOF_NODE_BYTES_MAX
) -> bytes | None:
    """Return the value of `key`, or None if it is proven absent. Raises InvalidProof.

    `root` must be trusted. For a trie that hashes its keys, such as the state, the caller passes the hashed key.
    """
    if len(proof) > PROOF_NODES_MAX or any(len(part) > node_bytes_max for part in proof):
        raise InvalidProof("proof-too-large", f"{len(proof)} nodes")
    if not proof:
        if root != EMPTY_ROOT:
            raise InvalidProof("proof-incomplete", "no nodes for a trie that is not empty")
        return None
    used = 0

    def next_node(node_hash: bytes) -> bytes:
        nonlocal used
        if used == len(proof):
            raise InvalidProof("proof-incomplete", f"ends after {used} nodes")
        if keccak256(proof[used]) != node_hash:
            raise InvalidProof("proof-hash", f"node {used} is not the one its parent names")
        used += 1
        return proof[used - 1]

    value = _follow(root, path_of(key), next_node)  # `path_of` splits the key into nibbles
    if used != len(proof):
        raise InvalidProof("proof-trailing", f"{len(proof) - used} spare nodes")
    return value


def value_among(root: bytes, key: bytes, nodes: Mapping[bytes, bytes]) -> bytes | None:
    """Return what `verify_proof` does, from nodes that the caller has indexed by their hashes. Raises InvalidProof.

    The caller must compute those hashes itself and bound the sizes: neither is checked here. Spare nodes are allowed.
    """

    def node_of(node_hash: bytes) -> bytes:
        if node_hash not in nodes:
            raise InvalidProof("proof-incomplete", f"it lacks the trie node 0x{node_hash.hex()}")
        return nodes[node_hash]

    return None if root == EMPTY_ROOT else _follow(root, path_of(key), node_of)


def _follow(root: bytes, path: bytes, node_of: Callable[[bytes], bytes]) -> bytes | None:
    """Return the value at the nibble `path`, or None if it is absent. `node_of` maps a hash to the encoded node."""
    ref, depth = b"\xa0" + root, 0
    while ref != EMPTY_REF:
        try:
            node = decode_node(ref if ref[0] >= 0xC0 else node_of(ref[1:]))
        except DecodeError as error:
            raise InvalidProof("proof-node", str(error)) from error
        if isinstance(node, Leaf):
            return node.value if path[depth:] == node.path else None
        if isinstance(node, Extension):
            if not path.startswith(node.path, depth):
                return None
            depth += len(node.path)
            ref = node.child_ref
            continue
        # The node is a branch. The index is in range, since `path` ends with the terminator 16: no extension contains
        # that, and a branch ends the walk at it. Every step consumes a nibble or more, so the loop ends too.
        slot = path[depth]
        depth += 1
        # Slot 16 holds the branch's own value, the only child that decoding puts into `children`. Without a value, its
        # ref is empty. The other children are reached through `refs`.
        child = node.children[slot]
        if isinstance(child, Leaf):  # the branch's own value
            return child.value
        ref = node.refs[slot]
    return None
