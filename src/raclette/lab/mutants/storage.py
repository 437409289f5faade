"""Bugs of pruning, snapshots, trusted blocks and durability.

Each bug is planted on purpose by a `Swap` (a monkey-patch), and randomised testing must find it.

A *term* is the period of one validator set. A *trusted block* is one that the operator names; before a node imports
blocks, it follows the headers' hashes up to that block (the *proof of the past*).
"""

from collections.abc import Container

from raclette.chain.chain import Chain
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import Swap, do_nothing, mutant
from raclette.node import block_reads, snapshot_verification, trusted_block
from raclette.node.outbound import Outbound
from raclette.node.pruning_handler import PruningHandler
from raclette.node.trusted_block import PastProof

_prune, _sweep = Chain.prune, PruningHandler._sweep


def _sweep_once(self: PruningHandler) -> bool:
    """Report no work after the last step of a pass over the address index, although another pass may be due."""
    return _sweep(self) and self._cursor is not None


def _prune_anchors(self: Chain, below: int, anchors: Container[int] = ()) -> bool:
    """Prune without sparing the `anchors`, the heights whose headers must stay."""
    return _prune(self, below)


def _bug(id: str, checker: str, title: str, swap: Swap) -> Mutant:
    """Build a mutant that is tested under PBFT, and that the invariant checker `checker` must report."""
    source = "raclette docs join-and-tracker" if checker in ("snapshots", "trust") else "raclette docs storage"
    return mutant(id, "pbft", title, source=source, invariants=(checker,), swaps=(swap,))


# fmt: off
MUTANTS: tuple[Mutant, ...] = (
    _bug("R120", "storage", "the address index keeps the rows of blocks that were pruned during its sweep",
         Swap(PruningHandler, "_sweep", _sweep_once)),
    _bug("R121", "storage", "pruning deletes the last header of each term",
         Swap(Chain, "prune", _prune_anchors)),
    _bug("R122", "storage", "a read of a pruned block looks like absence",
         Swap(block_reads, "require_kept", lambda first, low, high: None)),
    _bug("R123", "snapshots", "a snapshot is not compared with the node's own blocks, terms and trusted block",
         Swap(snapshot_verification, "_check_past", lambda terms, headers, known: None)),
    _bug("R124", "trust", "sync imports certified blocks that the proof of the past has not seen",
         Swap(PastProof, "allows", lambda proof, header: True)),
    _bug("R125", "trust", "consensus messages bring blocks to a node that awaits its trusted block",
         Swap(trusted_block, "bypasses_sync", lambda content: False)),
    # `keep_promise` flushes pending writes to disk without waiting for the next outgoing message.
    _bug("R150", "agreement", "a validator without peers reports a final block that a power cut can still undo",
         Swap(Outbound, "keep_promise", do_nothing)),
)
# fmt: on
