"""Execution of a case on a ledger, comparing every result with the reference model."""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from raclette.chain.dict_state import DictState
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Execution, Ledger, Transaction
from raclette.chain.next_block_fees import terms_after
from raclette.chain.receipt import Receipt
from raclette.lab.hunt.ledgers.model import FULL, REFUSED, Block, Done, Model, Sent
from raclette.lab.hunt.ledgers.probes import run_probe
from raclette.lab.hunt.ledgers.run_pool_schedule import PoolComparison
from raclette.lab.hunt.ledgers.schedule import MODELS, LedgerCase, LedgerSchedule
from raclette.lab.hunt.ledgers.trials import run_trial
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.tactic import Sink
from raclette.ledgers import LEDGERS
from raclette.primitives.errors import ConfigError, InvalidBlock, Misuse, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import SECOND
from raclette.sim.log import Entry

# Unexpected query arguments.
_ODD: tuple[tuple[Any, ...], ...] = (
    (),
    (None,),
    ("",),
    ("0x",),
    ("é\ud800",),
    (b"",),
    (bytes(20),),
    (bytes(36),),
    (-1,),
    (2**300,),
    (1.5,),
    ([],),
    (0, 2**70),
    (2**70, 1),
    ("a", None),
    (bytes(20), bytes(36)),
    (1, 2, 3),
)


class Disagreement(Exception):
    """A difference between the ledger and its model."""

    def __init__(self, checker: str, detail: str, number: int) -> None:
        super().__init__(detail)
        self.breach = Breach(checker, detail, number * SECOND, 0)


def play(schedule: LedgerSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule. A Disagreement becomes a violation; other exceptions propagate."""
    happened: Counter[str] = Counter()
    breaches: list[Breach] = []
    digest = b""
    for case in schedule.stories:
        for version in MODELS[case.ledger].versions():
            runner = _CaseRunner(case, version, happened, sink)
            try:
                runner.tell()
            except Disagreement as found:
                breaches.append(found.breach)
            digest = keccak256(digest + runner.digest)
    for probe in schedule.probes:
        happened["ledger-probed"] += 1
        if found_out := run_probe(probe):
            breaches.append(Breach("ledger-input", found_out, 0, 0))
    for trial in schedule.trials:
        happened[f"trial:{trial.name}"] += 1
        if (breach := run_trial(trial)) is not None:
            breaches.append(breach)
    return Outcome(schedule.seed, tactic, tuple(breaches), dict(sorted(happened.items())), digest[:8].hex())


class _CaseRunner:
    """Runner of one case."""

    def __init__(self, case: LedgerCase, version: Mapping[str, Any], happened: Counter[str], sink: Sink | None) -> None:
        self._case, self._version, self._happened, self._sink = case, version, happened, sink
        self._model: Model = case.model()
        self._block = Block(0, 0, bytes(20), 0)
        self.digest = b""

    def tell(self) -> None:
        """Run the case. Raises Disagreement."""
        ledger = self._begin()
        if ledger is None:
            return
        self._compare(ledger)
        self._ask_oddly(ledger)
        header = Header(bytes(32), 0, 0, gas_limit=self._case.setting.gas_limit, base_fee=self._case.setting.base_fee)
        limits = self._case.setting.pool
        self._pool = PoolComparison(ledger, self._model, limits, header, self._claim) if limits else None
        for number, page in enumerate(self._case.pages, 1):
            self._block = page.block(number)
            terms = terms_after(ledger, header)
            self._claim(
                terms == (self._model.base_fee, self._model.gas_limit),
                "ledger-terms",
                f"a block asks for {tuple(terms)}, by the rules for {(self._model.base_fee, self._model.gas_limit)}",
            )
            self._model.begin(self._block)
            context = BlockContext(number, page.timestamp, self._block.beneficiary, *terms, page.reward, header.hash)
            included = self._page(ledger, context, page.orders)
            header = Header(
                header.hash,
                number,
                page.timestamp,
                self._block.beneficiary,
                gas_limit=terms.gas_limit,
                gas_used=self._model.used,
                base_fee=terms.base_fee,
            )
            self._price(ledger, header)
            self._model.finish()
            self._compare(ledger)
            if self._pool is not None:
                self._pool.follow(header, included, self._state)
        self._happened.update(self._model.happened)

    def _price(self, ledger: Ledger, header: Header) -> None:
        """Compare the next block's terms for several amounts of gas used."""
        aim = header.gas_limit // 2
        for used in (0, aim - 1, aim, aim + 1, header.gas_limit):
            terms, wanted = terms_after(ledger, replace(header, gas_used=used)), self._model.terms(used)
            after = f"after {used} of {header.gas_limit} gas at {header.base_fee}"
            self._claim(terms == wanted, "ledger-terms", f"{tuple(terms)} {after}, by the rules {wanted}")

    def _claim(self, holds: bool, checker: str, detail: str) -> None:
        if not holds:
            raise Disagreement(
                checker, f"{self._case.ledger}, block {self._block.number}: {detail}", self._block.number
            )

    def _note(self, what: str, **detail: Any) -> None:
        self._happened[f"ledger-{what}"] += 1
        if self._sink is not None:
            self._sink(Entry(self._block.number * SECOND, 0, what, {"ledger": self._case.ledger, **detail}))

    def _begin(self) -> Ledger | None:
        """Create the ledger; return None if both ledger and model refuse the genesis."""
        setting = self._case.setting
        try:
            make: Callable[..., Ledger] = LEDGERS[self._case.ledger]
            ledger = make(
                setting.chain,
                base_fee=setting.base_fee,
                gas_limit=setting.gas_limit,
                parameters=setting.parameters,
                **self._version,
            )
            entries = ledger.genesis(setting.alloc)
        except ConfigError as wrong:
            self._claim(self._model.refuses, "ledger-genesis", f"it is refused ({wrong}); the rules accept it")
            return None
        self._claim(not self._model.refuses, "ledger-genesis", "it is accepted; the rules refuse it")
        self._state = DictState(entries)
        return ledger

    def _page(self, ledger: Ledger, context: BlockContext, orders: tuple[Any, ...]) -> list[Transaction]:
        """Decode, admit, propose and verify one block's orders; return the included transactions."""
        known: list[tuple[Sent, Transaction]] = []
        for order in orders:
            read = self._read(ledger, order)
            if read is not None:
                known.append(read)
        for sent, transaction in known:
            self._admit(ledger, sent, transaction)
        if self._pool is not None:
            self._pool.expire(self._state, context.timestamp * SECOND)
            self._pool.arrive(known, self._state, context.timestamp * SECOND)
            self._pool.waiting.remember()
        before = dict(self._state.entries)
        transactions = [transaction for _, transaction in known]
        proposed = ledger.execute(context, transactions, self._state, strict=False)
        self._judge(known, proposed)
        checked = DictState(before)
        try:
            again = ledger.execute(context, proposed.included, checked, strict=True)
        except InvalidBlock as invalid:
            self._claim(False, "ledger-execution", f"what was proposed does not pass the check: {invalid}")
            return []
        same = again.receipts == proposed.receipts and again.gas_used == proposed.gas_used
        self._claim(same, "ledger-execution", "verifying the block gives other receipts than proposing it")
        self._claim(
            checked.entries == self._state.entries,
            "ledger-execution",
            "a transaction that the proposer left out changed the state",
        )
        if proposed.refused:
            self._refuse(ledger, context, proposed, transactions, before)
        return proposed.included

    def _refuse(
        self,
        ledger: Ledger,
        context: BlockContext,
        proposed: Execution,
        transactions: list[Transaction],
        before: Mapping[bytes, bytes],
    ) -> None:
        """Check that a block with the first refused transaction in its position is invalid."""
        bad, reason = proposed.refused[0]
        place = next(place for place, transaction in enumerate(transactions) if transaction is bad)
        try:
            ledger.execute(context, transactions[: place + 1], DictState(before), strict=True)
        except InvalidBlock:
            return
        self._claim(False, "ledger-execution", f"a block may contain what its proposer had to refuse ({reason})")

    def _read(self, ledger: Ledger, order: Any) -> tuple[Sent, Transaction] | None:
        raw = order.encode()
        self.digest = keccak256(self.digest + raw)
        reading = self._model.read(order, raw)
        try:
            found = ledger.decode(raw)
        except Refused as refused:
            self._claim(reading is None, "ledger-form", f"refused ({refused}), valid by the rules: {order}")
            self._note("unreadable", reason=refused.reason)
            return None
        if reading is None:
            self._claim(False, "ledger-form", f"accepted, against the rules: {order}")
            return None
        said = (found.sender, found.nonce, found.fee, found.gas, found.conflicts)
        self._claim(said == reading, "ledger-form", f"read as {_shown(said)}, by the rules {_shown(reading)}: {order}")
        self._claim(found.raw == raw and found.hash == keccak256(raw), "ledger-form", f"another hash: {order}")
        return Sent(order, raw, reading), found

    def _admit(self, ledger: Ledger, sent: Sent, transaction: Transaction) -> None:
        wanted = self._model.admit(sent)
        try:
            found = ledger.admit(transaction, self._state)
        except Refused as refused:
            self._claim(
                wanted is None or wanted.futile,
                "ledger-admission",
                f"refused ({refused}), admissible by the rules: {sent.order}",
            )
            return
        if wanted is None:
            self._claim(False, "ledger-admission", f"admitted, against the rules: {sent.order}")
            return
        said = (found.next_nonce, found.funds, found.cost, found.futile is not None)
        self._claim(said == wanted, "ledger-admission", f"{said}, by the rules {tuple(wanted)}: {sent.order}")

    def _judge(self, known: list[tuple[Sent, Transaction]], proposed: Execution) -> None:
        """Compare the included transactions, their results and the refusals with the model."""
        places = {
            id(transaction): receipt for transaction, receipt in zip(proposed.included, proposed.receipts, strict=True)
        }
        refused = {id(transaction): reason for transaction, reason in proposed.refused}
        full = gas = 0
        results: list[tuple[Sent, Done, Receipt]] = []
        for sent, transaction in known:
            taken = self._model.take(sent) if full < self._model.patience else FULL
            full += taken == FULL
            receipt, reason = places.get(id(transaction)), refused.get(id(transaction))
            found = "included" if receipt is not None else REFUSED if reason is not None else FULL
            wanted = "included" if isinstance(taken, Done) else taken
            why = f" ({reason})" if reason else ""
            self._claim(found == wanted, "ledger-execution", f"{found}{why}, by the rules {wanted}: {sent.order}")
            self._note(found, hash=transaction.hash.hex()[:12], **({"reason": reason} if reason else {}))
            if isinstance(taken, Done) and receipt is not None:
                results.append((sent, taken, receipt))
        failed = self._model.settle()
        for place, (sent, done, receipt) in enumerate(results):
            gas += done.gas
            said, due = (receipt.succeeded, receipt.cumulative_gas), (done.succeeded and place not in failed, gas)
            kind = sent.raw[0] if sent.raw[0] < 0x80 else 0  # EIP-2718
            self._claim(receipt.type == kind, "ledger-execution", f"a receipt of type {receipt.type}: {sent.order}")
            self._claim(said == due, "ledger-execution", f"success and gas {said}, by the rules {due}: {sent.order}")
        self._claim(proposed.gas_used == gas, "ledger-execution", f"{proposed.gas_used} gas, by the rules {gas}")

    def _ask_oddly(self, ledger: Ledger) -> None:
        """Check that queries with unexpected arguments return a result or raise Misuse."""
        for path in dict.fromkeys(answer.path for answer in self._model.answers()):
            for arguments in _ODD:
                try:
                    ledger.query(path, arguments, self._state)
                except Misuse:
                    continue
                except Exception as error:
                    self._claim(False, "ledger-state", f"{path}{arguments!r:.80} raises {error!r}")

    def _compare(self, ledger: Ledger) -> None:
        """Compare the state with the model, through queries and documented records."""
        supply = ledger.supply(self._state.entries.items())
        self._claim(
            supply == self._model.supply, "ledger-state", f"{supply} of money, by the rules {self._model.supply}"
        )
        for path, arguments, expected in self._model.answers():
            found = ledger.query(path, arguments, self._state)
            if path == "balance":
                stake = ledger.stake(arguments[0], self._state)
                self._claim(stake == expected, "ledger-state", f"a stake of {stake}, by the rules {expected}")
            if found != expected:
                shown = ", ".join(map(_shown, arguments))
                self._claim(False, "ledger-state", f"{path}({shown}) is {found}, by the rules {expected}")
        for key, record in self._model.records().items():
            have = self._state.get(key)
            self._claim(have == record, "ledger-state", f"{key.hex()}: {_shown(have)}, by the rules {_shown(record)}")


def _shown(value: Any) -> str:
    if isinstance(value, tuple):
        return "(" + ", ".join(map(_shown, value)) + ")"
    return "0x" + value.hex() if isinstance(value, bytes) else str(value)
