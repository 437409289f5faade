"""Hashes, nodes of tries and transfers by machine code of one's own, for processes that see many: a node's every
transaction, account and block.

The hash of a short text takes a third of the time that the library takes, which makes an object for each.
"""

from raclette.chain import transaction, transfer_kernel
from raclette.chain import trie_subtree_kernel as twig_kernel
from raclette.chain import trie_subtrees as twigs
from raclette.compiler.bytes_code import Wanted, bytes_functions
from raclette.primitives import hashing
from raclette.primitives.errors import CodeUnavailable
from raclette.primitives.kernel import keccak

_WANTED = (
    Wanted("keccak256", 1, most=32),
    Wanted("read_transfer", 1, most=transfer_kernel.ANSWER_BYTES),
    Wanted("first_of", 1),
    Wanted("kind_of", 1, most=1),
    Wanted("ref_of", 1, most=33),
    Wanted("encode_leaf", 2),
    Wanted("kid_at", 2),
    Wanted("put_value", 4),
    Wanted("settle", 1),
    Wanted("differing", 2, most=16),
    Wanted("renewed", 2),
    Wanted("ref_at", 2),
    Wanted("put_ref", 3),
)


def hash_quickly() -> bool:
    """From now on in this process; compiled in half a second, once. False where that cannot be had: nothing changes
    then."""
    try:
        keccak256, read_transfer, *others = bytes_functions("hashes", (keccak, transfer_kernel, twig_kernel), _WANTED)
    except CodeUnavailable:
        return False
    hashing.keccak256_by(keccak256)
    transaction.read_transfers_by(read_transfer)
    twigs.work_by(twigs.Work(twigs.TWIG_BYTES_MAX, *others))
    return True


__all__ = ["hash_quickly"]
