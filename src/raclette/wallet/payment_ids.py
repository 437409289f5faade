"""The ids of payments and tables, and the search for them in an account's transactions.

A transaction with an id is signed with the id's *mark* (`store.unique_signer`). That adds no byte to it, and only the
key can recognise it, by signing it again. Marks are in chains, so the texts and digests here never change, and must
equal those of the page's `wallet/table/ids.js`.

All rows of a table carry the table's id. A table for which the user has given none takes it from a digest of its rows
and the number of its *round*, which counts how often it has been paid. Release 0.27 gave each row an id of its own: the
table's name, followed by the payee and an ordinal, or on a UTXO ledger by the position of the transaction's first row.
"""

import re
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from hashlib import sha256
from itertools import count

from raclette.chain.transaction import sign_transaction
from raclette.ledgers.coins.limits import OUTPUTS_MAX
from raclette.ledgers.coins.transaction import Spend, sign_spend
from raclette.primitives.errors import Misuse
from raclette.primitives.keys import AccountKey
from raclette.store.unique_signer import UniqueSigner
from raclette.wallet.account_transactions import Earlier

ROWS_PER_SPEND = OUTPUTS_MAX - 1  # one output is the change
_TABLE = "table id "
_OLD_ROW = re.compile(r"(.*) (?:[0-9a-f]{40}|part) [0-9]+", re.DOTALL)
# Release 0.27 sent a payee's rows in the order 1, 10, 11, 2, so an interruption leaves gaps among the ordinals.
_OLD_GAPS_MAX = 100


def command_id(name: str, step: int = 0) -> str:
    """Return the id of a command's step, or of a row with an id of its own. The name must be normalised."""
    return f"payment id {step} {name}"


def table_id(name: str) -> str:
    """Return the id that all rows of a table carry. The name must be normalised."""
    return _TABLE + name


def name_in(payment_id: str) -> str:
    """Return the name that the user has given an id."""
    return payment_id.removeprefix(_TABLE) if payment_id.startswith(_TABLE) else payment_id.split(" ", 3)[3]


def table_of_old_row(name: str) -> str | None:
    """Return the name of the table for whose row release 0.27 may have made this id."""
    return (match := _OLD_ROW.fullmatch(name)) and match[1]


def mark_of(payment_id: str) -> bytes:
    """Return the extra entropy of the signatures under an id."""
    return sha256(f"raclette {payment_id}".encode()).digest()


class Rounds:
    """The names of the rounds of a table without ids. Each row is (address, wei, message), in any order."""

    def __init__(self, rows: Iterable[tuple[bytes, int, str]]) -> None:
        ordered = sorted(rows)
        lines = (f"{address.hex()} {wei} {message.encode().hex()}\n" for address, wei, message in ordered)
        self._prefix = f"table {sha256(''.join(lines).encode()).hexdigest()} round "
        self._old_prefix = f"table {sha256(repr(ordered).encode()).hexdigest()} round "  # of release 0.27

    def name(self, number: int) -> str:
        """Return the name of a round, counted from 1."""
        return f"{self._prefix}{number}"

    def old_name(self, number: int) -> str:
        """Return the name that release 0.27 gave that round."""
        return f"{self._old_prefix}{number}"

    def number_in(self, name: str) -> int:
        """Return the number of the round with this new or old name; 0 for any other name."""
        prefix, _, number = name.rpartition(" ")
        return int(number) if f"{prefix} " in (self._prefix, self._old_prefix) and number.isdecimal() else 0


def is_round(name: str) -> bool:
    """Return whether a table's name was made from its rows."""
    return bool(re.fullmatch(r"table [0-9a-f]{64} round [0-9]+", name))


class MarkSearch:
    """Recognises the marks in transactions of one key. Each test costs a signature. Results are ids by hash."""

    def __init__(self, key: AccountKey, chain_id: int) -> None:
        self._key, self._chain_id = key, chain_id

    def of_rows(self, ids: Mapping[bytes, Sequence[str]], sent_to: Mapping[bytes, Sequence[Earlier]]) -> dict[str, str]:
        """Search the transactions to each person for the ids of that person's rows, in the order of their sending."""
        found = {}
        for person, candidates in sent_to.items():
            remaining = deque(candidates)
            for payment_id in ids[person]:
                if earlier := self._take(remaining, payment_id):
                    found[earlier.sent["hash"]] = payment_id
        return found

    def of_table(self, name: str, old_name: str, candidates: Sequence[Earlier]) -> dict[str, str]:
        """Search transactions, the oldest first, for a table's id, and for the ids that release 0.27 gave its rows."""
        signer = UniqueSigner(self._key, mark_of(table_id(name)))
        carriers = [one for one in candidates if self._has_signed(signer, one)]
        by_stem = defaultdict[str, list[Earlier]](list)
        for one in candidates:
            by_stem[_old_stem(old_name, one)].append(one)
        for stem, group in by_stem.items():
            carriers += self._old_rows(stem, group)
        return {one.sent["hash"]: table_id(name) for one in carriers}

    def begins(self, earlier: Earlier, name: str, old_name: str) -> bool:
        """Return whether a transaction may be the first of this table."""
        first = 0 if isinstance(earlier.fields, Spend) else 1
        ids = table_id(name), command_id(f"{_old_stem(old_name, earlier)} {first}")
        return any(self._has_signed(UniqueSigner(self._key, mark_of(one)), earlier) for one in ids)

    def _old_rows(self, stem: str, group: Sequence[Earlier]) -> Iterator[Earlier]:
        remaining, gaps_left = deque(group), 0
        for ordinal in count(0, ROWS_PER_SPEND) if isinstance(group[0].fields, Spend) else count(1):
            if earlier := self._take(remaining, command_id(f"{stem} {ordinal}")):
                if len(remaining) == len(group) - 1:  # the first row, before which nothing was sent
                    remaining, gaps_left = deque(one for one in remaining if one.age >= earlier.age), _OLD_GAPS_MAX
                yield earlier
            elif (gaps_left := gaps_left - 1) < 0 or not remaining:
                return

    def _take(self, candidates: deque[Earlier], payment_id: str) -> Earlier | None:
        """Remove and return the transaction with an id. The next search begins behind it, where the next row is."""
        signer = UniqueSigner(self._key, mark_of(payment_id))
        for _ in range(len(candidates)):
            if self._has_signed(signer, candidates[0]):
                return candidates.popleft()
            candidates.rotate(-1)
        return None

    def _has_signed(self, signer: AccountKey, earlier: Earlier) -> bool:
        if (fields := earlier.fields) is None:
            return False
        if isinstance(fields, Spend):
            raw = sign_spend(self._chain_id, fields.coins, fields.outputs, [[signer]] * len(fields.coins))
            return raw == earlier.sent.raw
        try:
            raw = sign_transaction(
                signer,
                chain_id=fields.chain_id,
                nonce=fields.nonce,
                to=fields.to,
                value=fields.value,
                data=fields.data,
                gas=fields.gas,
                max_fee=fields.max_fee,
                max_priority_fee=fields.max_priority_fee,
            )
        except Misuse:  # a kind of transaction that no command signs
            return False
        return raw == earlier.sent.raw


def _old_stem(old_name: str, earlier: Earlier) -> str:
    """Return what precedes the ordinal in the id that release 0.27 would have given this transaction of a table."""
    return f"{old_name} {'part' if isinstance(earlier.fields, Spend) else earlier.purposes[0].payee.hex()}"
