"""Differential test of ledgers: run a schedule, and compare every result with the ledger's reference model.

A *ledger* is the application that executes transactions, and its *model* a simple, independent implementation of the
same rules. Each keeps its own state, and both get the same input. A *schedule* has three independent lists of tests:

- `stories` are the *cases*: a genesis (`setting`) and blocks (`pages`) of *orders*, which are unencoded transactions
  of a class that depends on the ledger. `_CaseRunner` compares decoding, mempool admission, execution and state.
- `probes` send costly input to find missing limits.
- `trials` are random tests of single components.

A block's *terms* are its base fee and gas limit. A `Breach` is a violation, reported under a *checker's* name; in its
message, "the rules" are the model. In breaches and logs, block n has the time n seconds.
"""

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

# Argument lists of the wrong length, type or range, for `_check_odd_queries`.
_ODD_ARGUMENTS: tuple[tuple[Any, ...], ...] = (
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
    """A difference between the ledger and its model in block `number`. It ends the case."""

    def __init__(self, checker: str, detail: str, number: int) -> None:
        super().__init__(detail)
        self.breach = Breach(checker, detail, time=number * SECOND, node=0)


def play(schedule: LedgerSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule; `tactic` labels the outcome. A Disagreement becomes a breach; other exceptions propagate."""
    happened: Counter[str] = Counter()
    breaches: list[Breach] = []
    digest = b""
    for case in schedule.stories:
        for version in MODELS[case.ledger].versions():
            runner = _CaseRunner(case, version, happened, sink)
            try:
                runner.run()
            except Disagreement as disagreement:
                breaches.append(disagreement.breach)
            digest = keccak256(digest + runner.digest)
    for probe in schedule.probes:
        happened["ledger-probed"] += 1
        if finding := run_probe(probe):
            breaches.append(Breach("ledger-input", finding, time=0, node=0))
    for trial in schedule.trials:
        happened[f"trial:{trial.name}"] += 1
        if (breach := run_trial(trial)) is not None:
            breaches.append(breach)
    return Outcome(schedule.seed, tactic, tuple(breaches), dict(sorted(happened.items())), digest[:8].hex())


class _CaseRunner:
    """Runner of one case, on the ledger's variant with the constructor arguments `version`.

    `happened` counts events for coverage, `sink` receives the log, and `digest` hashes all transactions so far.
    Two fields exist only once `run` has created the ledger: `_state`, the ledger's key-value state, which each block
    changes in place, and `_pool`, the comparison of mempools, or None. The model holds its state itself.
    """

    def __init__(self, case: LedgerCase, version: Mapping[str, Any], happened: Counter[str], sink: Sink | None) -> None:
        self._case, self._version, self._happened, self._sink = case, version, happened, sink
        self._model: Model = case.model()
        # The context of the current block, without transactions; at first that of genesis.
        self._block = Block(number=0, timestamp=0, beneficiary=bytes(20), reward=0)
        self.digest = b""

    def run(self) -> None:
        """Run the case. Raises Disagreement."""
        ledger = self._create_ledger()
        if ledger is None:
            return
        self._check_state(ledger)
        self._check_odd_queries(ledger)
        setting = self._case.setting
        header = Header(bytes(32), number=0, timestamp=0, gas_limit=setting.gas_limit, base_fee=setting.base_fee)
        # If the case has mempool limits, a real mempool is compared with a model of it too.
        limits = setting.pool
        self._pool = PoolComparison(ledger, self._model, limits, header, self._require) if limits else None
        for number, page in enumerate(self._case.pages, 1):
            self._block = page.block(number)
            terms = terms_after(ledger, header)
            self._require(
                terms == (self._model.base_fee, self._model.gas_limit),
                "ledger-terms",
                f"a block asks for {tuple(terms)}, by the rules for {(self._model.base_fee, self._model.gas_limit)}",
            )
            self._model.begin(self._block)
            context = BlockContext(number, page.timestamp, self._block.beneficiary, *terms, page.reward, header.hash)
            included = self._run_block(ledger, context, page.orders)
            header = Header(
                parent_hash=header.hash,
                number=number,
                timestamp=page.timestamp,
                beneficiary=self._block.beneficiary,
                gas_limit=terms.gas_limit,
                gas_used=self._model.used,
                base_fee=terms.base_fee,
            )
            self._check_next_terms(ledger, header)
            self._model.finish()  # pays the block's reward
            self._check_state(ledger)
            if self._pool is not None:
                self._pool.follow(header, included, self._state)  # applies the block to both mempools
        self._happened.update(self._model.happened)

    def _check_next_terms(self, ledger: Ledger, header: Header) -> None:
        """Compare the next block's terms for several amounts of gas used."""
        gas_target = header.gas_limit // 2  # EIP-1559: the base fee rises above this use, and falls below it
        for used in (0, gas_target - 1, gas_target, gas_target + 1, header.gas_limit):
            terms, expected = terms_after(ledger, replace(header, gas_used=used)), self._model.terms(used)
            after = f"after {used} of {header.gas_limit} gas at {header.base_fee}"
            self._require(terms == expected, "ledger-terms", f"{tuple(terms)} {after}, by the rules {expected}")

    def _require(self, holds: bool, checker: str, detail: str) -> None:
        """Raise Disagreement unless `holds`. A `return` after `_require(False, ...)` is never reached."""
        if not holds:
            raise Disagreement(
                checker, f"{self._case.ledger}, block {self._block.number}: {detail}", self._block.number
            )

    def _log(self, what: str, **detail: Any) -> None:
        self._happened[f"ledger-{what}"] += 1
        if self._sink is not None:
            self._sink(Entry(self._block.number * SECOND, 0, what, {"ledger": self._case.ledger, **detail}))

    def _create_ledger(self) -> Ledger | None:
        """Create the ledger and its `_state`; return None if both ledger and model refuse the genesis."""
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
        except ConfigError as error:
            self._require(self._model.refuses, "ledger-genesis", f"it is refused ({error}); the rules accept it")
            return None
        self._require(not self._model.refuses, "ledger-genesis", "it is accepted; the rules refuse it")
        self._state = DictState(entries)
        return ledger

    def _run_block(self, ledger: Ledger, context: BlockContext, orders: tuple[Any, ...]) -> list[Transaction]:
        """Decode, admit, propose and verify one block's orders; return the included transactions."""
        decoded: list[tuple[Sent, Transaction]] = []  # each well-formed order, as the model and the ledger read it
        for order in orders:
            pair = self._check_decoding(ledger, order)
            if pair is not None:
                decoded.append(pair)
        for sent, transaction in decoded:
            self._check_admission(ledger, sent, transaction)
        if self._pool is not None:
            self._pool.expire(self._state, context.timestamp * SECOND)
            self._pool.arrive(decoded, self._state, context.timestamp * SECOND)
            self._pool.pool_model.record_nonces()  # `follow` needs the nonces from before the block
        entries_before = dict(self._state.entries)
        transactions = [transaction for _, transaction in decoded]
        # A proposer (not strict) skips invalid transactions; a verifier (strict) rejects the block.
        proposed = ledger.execute(context, transactions, self._state, strict=False)  # changes `_state`
        self._check_execution(decoded, proposed)
        verifier_state = DictState(entries_before)
        try:
            verified = ledger.execute(context, proposed.included, verifier_state, strict=True)
        except InvalidBlock as invalid:
            self._require(False, "ledger-execution", f"what was proposed does not pass the check: {invalid}")
            return []
        same = verified.receipts == proposed.receipts and verified.gas_used == proposed.gas_used
        self._require(same, "ledger-execution", "verifying the block gives other receipts than proposing it")
        self._require(
            verifier_state.entries == self._state.entries,
            "ledger-execution",
            "a transaction that the proposer left out changed the state",
        )
        if proposed.refused:
            self._check_refusal(ledger, context, proposed, transactions, entries_before)
        return proposed.included

    def _check_refusal(
        self,
        ledger: Ledger,
        context: BlockContext,
        proposed: Execution,
        transactions: list[Transaction],
        entries_before: Mapping[bytes, bytes],
    ) -> None:
        """Check that a block with the first refused transaction in its position is invalid."""
        first_refused, reason = proposed.refused[0]
        index = next(index for index, transaction in enumerate(transactions) if transaction is first_refused)
        try:
            ledger.execute(context, transactions[: index + 1], DictState(entries_before), strict=True)
        except InvalidBlock:
            return
        self._require(False, "ledger-execution", f"a block may contain what its proposer had to refuse ({reason})")

    def _check_decoding(self, ledger: Ledger, order: Any) -> tuple[Sent, Transaction] | None:
        """Decode an order with model and ledger, and return both results; None if both refuse it."""
        raw = order.encode()
        self.digest = keccak256(self.digest + raw)
        reading = self._model.read(order, raw)  # a named tuple like `actual` below; None for a malformed order
        try:
            decoded = ledger.decode(raw)
        except Refused as refused:
            self._require(reading is None, "ledger-form", f"refused ({refused}), valid by the rules: {order}")
            self._log("unreadable", reason=refused.reason)
            return None
        if reading is None:
            self._require(False, "ledger-form", f"accepted, against the rules: {order}")
            return None
        actual = (decoded.sender, decoded.nonce, decoded.fee, decoded.gas, decoded.conflicts)
        self._require(
            actual == reading,
            "ledger-form",
            f"read as {_format_value(actual)}, by the rules {_format_value(reading)}: {order}",
        )
        self._require(decoded.raw == raw and decoded.hash == keccak256(raw), "ledger-form", f"another hash: {order}")
        return Sent(order, raw, reading), decoded

    def _check_admission(self, ledger: Ledger, sent: Sent, transaction: Transaction) -> None:
        """Compare mempool admission. The ledger may refuse a futile transaction: one that is valid, but would fail."""
        expected = self._model.admit(sent)  # a named tuple like `actual` below; None for a refusal
        try:
            standing = ledger.admit(transaction, self._state)
        except Refused as refused:
            self._require(
                expected is None or expected.futile,
                "ledger-admission",
                f"refused ({refused}), admissible by the rules: {sent.order}",
            )
            return
        if expected is None:
            self._require(False, "ledger-admission", f"admitted, against the rules: {sent.order}")
            return
        actual = (standing.next_nonce, standing.funds, standing.cost, standing.futile is not None)
        self._require(actual == expected, "ledger-admission", f"{actual}, by the rules {tuple(expected)}: {sent.order}")

    def _check_execution(self, decoded: list[tuple[Sent, Transaction]], proposed: Execution) -> None:
        """Execute the block in the model, and compare the included transactions, their results and the refusals."""
        # The keys are identities, so that equal transactions in one block stay apart.
        receipts = {
            id(transaction): receipt for transaction, receipt in zip(proposed.included, proposed.receipts, strict=True)
        }
        refused = {id(transaction): reason for transaction, reason in proposed.refused}
        not_fitting = cumulative_gas = 0
        results: list[tuple[Sent, Done, Receipt]] = []
        for sent, transaction in decoded:
            # `take` executes an order, and returns `Done`, REFUSED (invalid) or FULL (the block lacks the gas). A
            # proposer gives up after `patience` transactions that did not fit.
            predicted = self._model.take(sent) if not_fitting < self._model.patience else FULL
            if predicted == FULL:
                not_fitting += 1
            receipt, reason = receipts.get(id(transaction)), refused.get(id(transaction))
            if receipt is not None:
                outcome = "included"
            elif reason is not None:
                outcome = REFUSED
            else:  # the ledger does not list what did not fit
                outcome = FULL
            expected_outcome = "included" if isinstance(predicted, Done) else predicted
            reason_text = f" ({reason})" if reason else ""
            self._require(
                outcome == expected_outcome,
                "ledger-execution",
                f"{outcome}{reason_text}, by the rules {expected_outcome}: {sent.order}",
            )
            self._log(outcome, hash=transaction.hash.hex()[:12], **({"reason": reason} if reason else {}))
            if isinstance(predicted, Done) and receipt is not None:
                results.append((sent, predicted, receipt))
        failed = self._model.settle()  # indexes of the included orders that fail only at the block's end
        for index, (sent, done, receipt) in enumerate(results):
            cumulative_gas += done.gas
            actual = (receipt.succeeded, receipt.cumulative_gas)
            expected = (done.succeeded and index not in failed, cumulative_gas)
            # EIP-2718: a first byte below 0x80 is the transaction's type. Legacy transactions have type 0.
            envelope_type = sent.raw[0] if sent.raw[0] < 0x80 else 0
            self._require(
                receipt.type == envelope_type, "ledger-execution", f"a receipt of type {receipt.type}: {sent.order}"
            )
            self._require(
                actual == expected,
                "ledger-execution",
                f"success and gas {actual}, by the rules {expected}: {sent.order}",
            )
        self._require(
            proposed.gas_used == cumulative_gas,
            "ledger-execution",
            f"{proposed.gas_used} gas, by the rules {cumulative_gas}",
        )

    def _check_odd_queries(self, ledger: Ledger) -> None:
        """Check that queries with unexpected arguments return a result or raise Misuse."""
        # A `path` is the name of a query, such as "balance".
        for path in dict.fromkeys(answer.path for answer in self._model.answers()):
            for arguments in _ODD_ARGUMENTS:
                try:
                    ledger.query(path, arguments, self._state)
                except Misuse:
                    continue
                except Exception as error:
                    self._require(False, "ledger-state", f"{path}{arguments!r:.80} raises {error!r}")

    def _check_state(self, ledger: Ledger) -> None:
        """Compare the state with the model, through queries and documented records."""
        supply = ledger.supply(self._state.entries.items())
        self._require(
            supply == self._model.supply, "ledger-state", f"{supply} of money, by the rules {self._model.supply}"
        )
        for path, arguments, expected in self._model.answers():
            actual = ledger.query(path, arguments, self._state)
            if path == "balance":  # the stake of the account, `arguments[0]`, must equal its balance
                stake = ledger.stake(arguments[0], self._state)
                self._require(stake == expected, "ledger-state", f"a stake of {stake}, by the rules {expected}")
            if actual != expected:
                shown = ", ".join(map(_format_value, arguments))
                self._require(False, "ledger-state", f"{path}({shown}) is {actual}, by the rules {expected}")
        # Records are raw state entries whose format is documented. None means that the key must be absent.
        for key, record in self._model.records().items():
            stored = self._state.get(key)
            self._require(
                stored == record,
                "ledger-state",
                f"{key.hex()}: {_format_value(stored)}, by the rules {_format_value(record)}",
            )


def _format_value(value: Any) -> str:
    if isinstance(value, tuple):
        return "(" + ", ".join(map(_format_value, value)) + ")"
    return "0x" + value.hex() if isinstance(value, bytes) else str(value)
