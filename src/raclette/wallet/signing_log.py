"""What a wallet has signed for one account, and what it knows of those transactions and their tables.

The log is the file `waiting/signed/KEY`. Each line is a JSON object with `format` 2 and some of these keys:

| keys | meaning |
|---|---|
| `hash`, `nonce`, `raw`, `id` | a signed transaction, with its `payment_ids` id. A large one lacks `raw` |
| `is_row` | it pays rows of a table, and has no other record |
| `abandoned` | the hash of one that was refused at once, has a final rival, or that the user has given up |
| `final` | [hash, block, succeeded] for transactions in final blocks |
| `unconfirmed_from` | a node has contradicted `final`, which no longer holds from this block on |
| `begun`, `height` | the ids of a table that is being paid, and the chain's height before it |
| `adopted`, `dismissed` | [payment, id] for other payments that count for that table, and for those that do not |
| `skipped` | [payment, id, wei] for the rows that the user has skipped for an unconfirmed or unequal payment |
| `skipped_lines` | with `begun`: the lines that were skipped, which tells equal rows apart |
| `finished`, `at` | the ids of a table that was reported as paid, or was dropped, and the time of its last payment |
| `listed` | [[payment, id, wei], lines] for the rows that were shown as doubtful or skipped |
| `suspects` | with `listed`: the further payments that were shown for those rows |
| `passed` | with `listed`: [payment, id, wei] for the rows that were shown as unpaid, despite a past table's payment |
| `withdrawn` | the id of a next round whose last listing `--again` alone no longer answers |
| `warned` | after a refusal: `ID` for hidden transactions, `behind ID` for the node's lag, or `displaced HASH ID` |
| `checked` | the user has confirmed that no hidden transaction below this nonce was made under an id |

Release 0.27 wrote format 1 to `signed/KEY`: `hash` and `nonce`, `checked`, and `reported` for a finished round.
"""

import json
from collections import Counter, defaultdict
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Any

from raclette.store.files import make_folder, private
from raclette.system.files import sync_file, sync_folder
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.reconciliation import Question, as_resaved

FORMAT = 2
# This holds any payment with a message. The node is asked for larger transactions.
RAW_BYTES_MAX = 8_192


class SigningLog:
    """One account's log on one chain. `read` fills the attributes. Payments are named by `Paid.reference`."""

    def __init__(self, wallet: Path, genesis: str, account: bytes) -> None:
        name = sha256(genesis.encode() + account).hexdigest()
        self._path = wallet / "waiting" / "signed" / name
        self._bytes_read = {wallet / "signed" / name: 0, self._path: 0}
        self.nonces: dict[str, int | None] = {}  # of all that it has signed, by hash
        self.signed: dict[str, Sent] = {}  # those whose bytes are known, by hash
        self.ids: dict[str, str] = {}  # by hash
        self.rows: set[str] = set()
        self.abandoned: set[str] = set()
        self.final: dict[str, tuple[int, bool]] = {}
        self.adopted = defaultdict[str, list[str]](list)  # a payment's further ids, the latest last
        self.dismissed = defaultdict[str, set[str]](set)  # the ids for which a payment was not meant
        self.skipped = Counter[Question]()  # with the number of such rows
        self.listed = Counter[Question]()  # likewise
        self.listed_lines: dict[Question, list[int]] = {}  # those of each question's last listing
        self.shown_suspects: set[str] = set()
        self.passed: set[Question] = set()
        self.withdrawn: set[str] = set()
        self.skipped_lines: dict[str, set[int]] = {}  # by a table's least id
        self.warned: set[str] = set()
        self.unfinished: dict[str, int] = {}  # by id, the height at which its table was begun
        self.tables: dict[str, str] = {}  # by id, a name for the first table that has had it
        self.table_ids: dict[str, set[str]] = {}  # by that name, its ids `as_resaved`
        self.finished: dict[str, float] = {}  # by id, in seconds since 1970
        self.checked = 0
        self.reported: set[str] = set()  # the least id of each round that release 0.27 has shown as finished

    def read(self) -> None:
        """Load the lines that are new, also those of other commands. Raises OSError."""
        for path, start in self._bytes_read.items():
            with suppress(FileNotFoundError, NotADirectoryError), path.open("rb") as file:
                file.seek(start)
                text = file.read()
                whole = text.rfind(b"\n") + 1  # another command may be writing the rest
                self._bytes_read[path] += whole
                for line in (text[:whole] if path == self._path else text).splitlines():
                    with suppress(ValueError, TypeError, LookupError, AttributeError):  # a line that a crash has cut
                        self._take(json.loads(line))

    def append(self, **entry: object) -> None:
        """Add a line durably. The attributes have it after the next `read`. Raises OSError."""
        if is_new := not self._path.exists():
            make_folder(self._path.parent)
        with open(self._path, "ab", opener=private) as file:
            file.write(f"\n{json.dumps({'format': FORMAT, **entry})}\n".encode())  # also after a cut line
            file.flush()
            sync_file(file.fileno())
        if is_new:
            sync_folder(self._path.parent)

    def note_signed(self, sent: Sent, payment_id: str | None, *, is_row: bool = False) -> None:
        """Add a transaction before any node gets it. Raises OSError."""
        raw = {"raw": sent.raw.hex()} if is_row or len(sent.raw) <= RAW_BYTES_MAX else {}
        self.append(hash=sent["hash"], nonce=sent["nonce"], **raw, id=payment_id, is_row=is_row)

    def _take(self, entry: dict[str, Any]) -> None:
        if "hash" in entry:
            self._take_signed(entry["hash"], entry)
        if "abandoned" in entry:
            self.abandoned.add(entry["abandoned"])
        if "unconfirmed_from" in entry:
            self.final = {key: place for key, place in self.final.items() if place[0] < entry["unconfirmed_from"]}
        self.final.update({key: (block, succeeded) for key, block, succeeded in entry.get("final", ())})
        for payment_id in entry.get("begun", ()):
            self.unfinished.setdefault(payment_id, entry["height"])
        if new := [one for one in entry.get("begun", ()) if one not in self.tables]:
            self.tables |= dict.fromkeys(new, new[0])
            self.table_ids[new[0]] = set(map(as_resaved, entry["begun"]))
        if "skipped_lines" in entry:
            self.skipped_lines[entry["begun"][0]] = set(entry["skipped_lines"])
        for payment, payment_id in entry.get("adopted", ()):
            self.adopted[payment].append(payment_id)
        for payment, payment_id in entry.get("dismissed", ()):
            self.dismissed[payment].add(payment_id)
        self.skipped |= Counter(Question(*question) for question in entry.get("skipped", ()))
        for fields, lines in entry.get("listed", ()):
            question = Question(*fields)
            self.listed[question], self.listed_lines[question] = max(self.listed[question], len(lines)), lines
            self.withdrawn.discard(question.id)
        self.shown_suspects.update(entry.get("suspects", ()))
        self.passed.update(Question(*question) for question in entry.get("passed", ()))
        if "withdrawn" in entry:
            self.withdrawn.add(entry["withdrawn"])
        if "warned" in entry:
            self.warned.add(entry["warned"])
        for payment_id in entry.get("finished", ()):
            self.unfinished.pop(payment_id, None)
            self.finished[payment_id] = entry["at"]
        if "reported" in entry:
            self.reported.add(entry["reported"])
        if "checked" in entry:
            self.checked = max(self.checked, entry["checked"])
            self.warned.clear()

    def _take_signed(self, transaction_hash: str, entry: dict[str, Any]) -> None:
        self.nonces[transaction_hash] = entry["nonce"]
        self.abandoned.discard(transaction_hash)  # the same bytes are signed again
        if "raw" in entry:
            self.signed[transaction_hash] = Sent(bytes.fromhex(entry["raw"]), entry["nonce"])
        if entry.get("id"):
            self.ids[transaction_hash] = entry["id"]
        if entry.get("is_row"):
            self.rows.add(transaction_hash)
