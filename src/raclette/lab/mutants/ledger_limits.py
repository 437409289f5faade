"""Deliberate bugs that remove limits of ledgers, damage the database, or make its check miss damage.

This is mutation testing of the *hunt*, Raclette's randomised fault testing: with any one of these bugs planted, the
hunt must fail. The helpers here are therefore wrong on purpose. Each has the signature of the code that it replaces. A
*ledger* is an application on the chain, such as `coins` (UTXO payments) or `poll` (elections).

An entry of `MUTANTS` has:

- An id, which must be unique among the bugs that are hunted under one protocol.
- The kind of protocol to hunt under: `ON_COMMITTEE` has fixed validators, and `ON_STAKE` a validator registry.
- A title, and as `source` the incident in which the bug really occurred.
- `swaps`: each `Swap(class or module, name, replacement)` is a monkey patch that lasts while the bug is planted.
- `invariants`: the findings that count as catching the bug; any one suffices. "ledger-input" comes from
  `lab.hunt.ledgers`, which tests ledgers without a network, since simulated networks are too small to reach their
  limits. "undo-…" comes from `lab.hunt.reorganisations`, which tests a chain's database. "exception" is a crash.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, cast

from raclette.chain import verify
from raclette.chain.archive import Archive
from raclette.chain.ledger import StateReader, StateWriter
from raclette.chain.validator_registry import ValidatorRegistry
from raclette.lab.mutants.contract import ON_COMMITTEE, ON_STAKE, Mutant
from raclette.lab.mutants.planting import Swap, mutant
from raclette.ledgers import kit
from raclette.ledgers.coins.records import Unspent
from raclette.ledgers.data import ledger as data_ledger
from raclette.ledgers.poll import execution, poll
from raclette.ledgers.poll.records import read_names
from raclette.ledgers.user_code import TooLarge, call_user_code
from raclette.store.contract import Batch, Store

# The real constructors, saved before any swap so that their replacements can call them.
_unspent_init = Unspent.__init__
_archive_init = Archive.__init__


def _call_crashing_on_limit(function: Callable[..., Any], *arguments: object, **limits: Any) -> Any:
    """Call user code (a validation rule or a custom ledger's method), but turn TooLarge into MemoryError.

    Ledgers answer TooLarge, an exceeded limit, by rejecting the transaction. A MemoryError stops the node.
    """
    try:
        return call_user_code(function, *arguments, **limits)
    except TooLarge as error:
        raise MemoryError(str(error)) from None


def _index_by_page(self: Unspent, state: StateWriter, *, by_size: bool = False) -> None:
    """Turn off `by_size`, the index that makes a payment's cost independent of how many outputs its parties own."""
    _unspent_init(self, state, by_size=False)


def _count_all_elections(organiser: bytes, height: int, state: StateReader) -> int:
    """Count all elections ever opened, by their names. Only this organiser's unclosed ones should count."""
    return len(read_names(state))


def _skip_undo_check(*_: Any) -> Iterator[str]:
    """Report no problems, instead of checking that each block's undo record restores its parent's state."""
    return iter(())


class _NonAtomicStore:
    """A store that writes each batch in two."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def write(self, batch: Batch) -> None:
        """Write the first half, then the second."""
        middle = len(batch.operations) // 2
        for operations in (batch.operations[:middle], batch.operations[middle:]):
            half = Batch()
            half.operations = operations
            self._store.write(half)


def _init_non_atomic_archive(self: Archive, store: Store) -> None:
    """Open the chain's storage so that its writes are not atomic: a crash can leave half of a batch."""
    _archive_init(self, cast(Store, _NonAtomicStore(store)))


def _accept_choices(choices: Sequence[bytes]) -> None:
    """Skip the check that no two choices of an election look the same."""


def _refuse_entry(self: ValidatorRegistry, account: bytes) -> bool:
    """Refuse a new account when the validator registry (the *roll*) is full, instead of evicting the lowest stake."""
    return False


MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "R6",
        ON_COMMITTEE,
        "a rule that needs too much stack or memory for an entry crashes the node instead of rejecting the entry",
        source="Raclette: one signed entry stopped every peer of the library",
        invariants=("ledger-input",),
        swaps=(
            # Both modules import the function by name, so each needs its own swap.
            Swap(data_ledger, "call_user_code", _call_crashing_on_limit),
            Swap(kit, "call_user_code", _call_crashing_on_limit),
        ),
    ),
    mutant(
        "R7",
        ON_COMMITTEE,
        "the database check accepts every undo record that can be decoded",
        source="Raclette: one changed bit gave wrong old balances, and the check found nothing",
        invariants=("undo-check",),
        swaps=(Swap(verify, "_verify_past", _skip_undo_check),),
    ),
    mutant(
        "R9",
        ON_COMMITTEE,
        "an atomic update is written in two batches: a crash between them leaves partial state",
        source="Raclette: killed between two writes, the folder of a development chain never opened again",
        invariants=("undo-check", "undo-blocks", "undo-index", "undo-records", "undo-state", "exception"),
        swaps=(Swap(Archive, "__init__", _init_non_atomic_archive),),
    ),
    mutant(
        "E5",
        ON_COMMITTEE,
        "an election may have two choices that look the same",
        source="Raclette: an organiser could split votes between two choices that look the same",
        invariants=("ledger-input",),
        swaps=(Swap(poll, "check_choices", _accept_choices),),
    ),
    mutant(
        "R8",
        ON_STAKE,
        "a full roll rejects every new entry: accounts without stake lock out all others",
        source="Raclette: 2,048 accounts without money filled the roll in three blocks",
        invariants=("ledger-input",),
        swaps=(Swap(ValidatorRegistry, "_displace", _refuse_entry),),
    ),
    mutant(
        "C5",
        ON_COMMITTEE,
        "a payment rewrites the whole index of its receiver's outputs, at unbounded cost",
        source="Raclette: after eight blocks of tiny outputs, one payment wrote 1.5 MB",
        invariants=("ledger-input",),
        swaps=(Swap(Unspent, "__init__", _index_by_page),),
    ),
    mutant(
        "E4",
        ON_COMMITTEE,
        "the limit on elections counts closed ones, and those of all organisers",
        source="Raclette: one organiser used up all elections of a chain in three blocks",
        invariants=("ledger-input",),
        swaps=(Swap(execution, "count_unclosed", _count_all_elections),),
    ),
)
