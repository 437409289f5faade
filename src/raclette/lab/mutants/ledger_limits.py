"""Deliberate bugs that remove limits of ledgers, damage the database, or make its check miss damage.

Each `mutant(id, where it is tested, title, ...)` monkey-patches the real code with its `swaps`. One of the checkers in
`invariants` must then fire in the *hunt*, Raclette's randomised fault testing. Simulated networks are too small to
reach these limits, so the hunt also tests ledgers without a network, and damages databases.

`ON_COMMITTEE` selects a protocol with fixed validators, and `ON_STAKE` one with a validator registry. `source` says
where the bug has really occurred.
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

_unspent_init = Unspent.__init__
_archive_init = Archive.__init__


def _call_crashing_on_limit(function: Callable[..., Any], *arguments: object, **limits: Any) -> Any:
    """Turn a user's rule that exceeds its stack or memory limit into a MemoryError, which stops the node."""
    try:
        return call_user_code(function, *arguments, **limits)
    except TooLarge as error:
        raise MemoryError(str(error)) from None


def _index_by_page(self: Unspent, state: StateWriter, *, by_size: bool = False) -> None:
    """Ignore `by_size`: always index an owner's unspent outputs in pages, which a payment must rewrite whole."""
    _unspent_init(self, state, by_size=False)


def _count_all_elections(organiser: bytes, height: int, state: StateReader) -> int:
    """Count all elections of the chain, also closed ones and those of other organisers."""
    return len(read_names(state))


def _skip_undo_check(*_: Any) -> Iterator[str]:
    """Skip the check of the undo records, from which the states of earlier blocks are restored."""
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
