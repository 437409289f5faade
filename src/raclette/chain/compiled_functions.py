"""Installation of compiled Keccak, trie and transfer-decoding functions, for processes with a high load.

A *kernel* is a module in a subset of Python that `raclette.compiler` translates to machine code. Its functions replace
Python ones with equal results. Compiled Keccak hashes a short input in a third of the hashing library's time, since the
library creates an object per hash.
"""

from raclette.chain import transaction, transfer_kernel
from raclette.chain.trie import subtree_kernel
from raclette.chain.trie import subtrees as subtrees
from raclette.compiler.bytes_code import BytesFunction, Export, bytes_functions
from raclette.primitives import hashing
from raclette.primitives.errors import CodeUnavailable
from raclette.primitives.kernel import keccak

# The kernel functions to compile: name, number of arguments, and the result's largest size in bytes if that is fixed.
_WANTED = (
    Export("keccak256", 1, most=32),
    Export("read_transfer", 1, most=transfer_kernel.ANSWER_BYTES),
    # Operations on encoded subtrees of the state trie, in the order of the fields of `SubtreeOperations`.
    Export("first_of", 1),
    Export("kind_of", 1, most=1),
    Export("ref_of", 1, most=33),
    Export("encode_leaf", 2),
    Export("kid_at", 2),
    Export("put_value", 4),
    Export("settle", 1),
    Export("differing", 2, most=16),
    Export("renewed", 2),
    Export("ref_at", 2),
    Export("put_ref", 3),
)


def load_compiled_functions() -> list[BytesFunction]:
    """Return Keccak, the transfer decoder and the subtree operations, not yet installed. Raises CodeUnavailable."""
    # "hashes" names this bundle of compiled code. The functions come back in the order of `_WANTED`.
    return bytes_functions("hashes", (keccak, transfer_kernel, subtree_kernel), _WANTED)


def enable_compiled_functions() -> bool:
    """Enable the compiled functions in this process (0.5 s to compile, once). Return False if unavailable."""
    try:
        keccak256, read_transfer, *operations = load_compiled_functions()
    except CodeUnavailable:
        return False
    # Each call replaces the implementation that its module uses.
    hashing.install_keccak256(keccak256)
    transaction.read_transfers_by(read_transfer)
    subtrees.install_operations(subtrees.SubtreeOperations(subtrees.SUBTREE_BYTES_MAX, *operations))
    return True


__all__ = ["enable_compiled_functions"]
