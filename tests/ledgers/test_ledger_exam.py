"""Tests of the ledger conformance exam: the bank passes, and ledgers with one fault each fail."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any

import pytest
from bank_world import ALICE, BOB, CHAIN, MINER, World

from raclette.chain.execution import Executor
from raclette.chain.ledger import BlockContext, Execution, Standing, StateReader, StateWriter, Transaction
from raclette.exams.ledger.suite import LedgerSamples, check_ledger
from raclette.exams.ledgers import exam_of
from raclette.ledgers.bank import Bank
from raclette.ledgers.bank.account import decode_account, encode_account
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidBlock, InvariantBroken, Refused
from raclette.primitives.hashing import keccak256


def samples() -> LedgerSamples:
    return exam_of("bank").samples


def make_bank() -> Bank:
    return Bank(CHAIN)


@pytest.mark.slow
def test_the_bank_passes_where_the_beneficiary_is_a_sender() -> None:
    check_ledger(make_bank, replace(samples(), context=replace(samples().context, beneficiary=ALICE.address)))


class Wrong(Bank):
    """Base class of faulty banks; `touch` changes a balance directly."""

    def __init__(self) -> None:
        super().__init__(CHAIN)
        self.blocks = 0

    @staticmethod
    def touch(state: StateWriter, address: bytes, wei: int) -> None:
        nonce, balance = decode_account(state.get(address))
        state.set(address, encode_account(nonce, balance + wei))


class Mints(Wrong):
    """Pays the reward twice."""

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        execution = super().execute(context, transactions, state, strict=strict)
        self.touch(state, context.beneficiary, context.reward)
        return execution


class Remembers(Wrong):
    """Depends on how many blocks this very process has executed."""

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        self.blocks += 1
        execution = super().execute(context, transactions, state, strict=strict)
        state.set(b"blocks", self.blocks.to_bytes(8))
        return execution


class Lenient(Wrong):
    """Skips invalid transactions in a received block instead of refusing the block."""

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        return super().execute(context, transactions, state, strict=False)


class ChargesRefusals(Wrong):
    """A proposer's refusals leave a trace that a validator never sees."""

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        execution = super().execute(context, transactions, state, strict=strict)
        for transaction, _ in execution.refused:
            self.touch(state, transaction.sender, -1)
            self.touch(state, context.beneficiary, 1)
        return execution


class Replays(Wrong):
    """Forgets to count nonces up."""

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        transactions = list(transactions)
        before = {tx.sender: decode_account(state.get(tx.sender))[0] for tx in transactions}
        execution = super().execute(context, transactions, state, strict=strict)
        for sender, nonce in before.items():
            state.set(sender, encode_account(nonce, decode_account(state.get(sender))[1]))
        return execution


class IgnoresGas(Wrong):
    """Fills blocks without end."""

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        return super().execute(replace(context, gas_limit=10**12), transactions, state, strict=strict)


class RefusesWhatWaits(Wrong):
    """Reports what no longer fits as refused, so that the mempool drops it."""

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        transactions = list(transactions)
        execution = super().execute(context, transactions, state, strict=strict)
        handled = len(execution.included) + len(execution.refused)
        execution.refused += [(transaction, "gas-limit") for transaction in transactions[handled:]]
        return execution


class WritesOnAdmission(Wrong):
    """Writes to the state during admission."""

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        state.set(b"admitted", transaction.hash)  # type: ignore[attr-defined]
        return super().admit(transaction, state)


class Crashes(Wrong):
    """Raises an error other than Refused on malformed input."""

    def decode(self, raw: bytes) -> Transaction:
        if raw[0] == 0:
            raise InvalidBlock("oops")
        return super().decode(raw)


class Malleable(Wrong):
    """Ignores trailing bytes, so that a third party can change a transaction's hash."""

    def decode(self, raw: bytes) -> Transaction:
        decoded = super().decode(raw.rstrip(b"\x00"))
        return replace(decoded, raw=raw)


class OrderedGenesis(Wrong):
    """Numbers its accounts as the file lists them."""

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        state = super().genesis(alloc)
        return state | {b"first": next(iter(alloc)).encode()}


class AnswersAnything(Wrong):
    """Never raises on an invalid query."""

    def query(self, path: str, arguments: object, state: StateReader) -> Any:
        return None


class KeepsAPenny(Wrong):
    """Refuses to admit a transaction that spends the whole balance, although a block would execute it."""

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        standing = super().admit(transaction, state)
        if standing.cost == standing.funds:
            raise Refused("insufficient-funds")
        return standing


class NeverFills(Wrong):
    """Leaves a unit of gas in each block, proposed or checked."""

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        return super().execute(replace(context, gas_limit=context.gas_limit - 1), transactions, state, strict=strict)


class ReadsOneWay(Wrong):
    """Reads only the first byte of the nonce."""

    def decode(self, raw: bytes) -> Transaction:
        try:
            chain, nonce, *others = rlp.decode_list(raw[1:])
            short = raw[:1] + rlp.encode([chain, rlp.as_bytes(nonce)[:1], *others])
        except DecodeError, ValueError:
            short = raw
        return replace(super().decode(short), raw=raw, hash=keccak256(raw))


@pytest.mark.parametrize(
    ("wrong", "claim"),
    [
        (Mints, "supply grows by the reward and by nothing else"),
        (Remembers, "the same block gives the same state"),
        (Lenient, "a block with an invalid transaction raises InvalidBlock"),
        (ChargesRefusals, "what a proposer leaves out leaves no trace"),
        (Replays, "a transaction is executed once"),
        (IgnoresGas, "a proposer stays under the gas limit"),
        (RefusesWhatWaits, "what no longer fits is not refused"),
        (WritesOnAdmission, "admission writes nothing"),
        (Crashes, "decode raises Refused only"),
        (Malleable, "a tampered transaction does not keep its sender"),
        (OrderedGenesis, "genesis does not depend on the order"),
        (AnswersAnything, "an unknown query raises Misuse"),
        (KeepsAPenny, "a transaction that succeeds is also admitted"),
        (NeverFills, "what fits a block exactly is in it"),
        (ReadsOneWay, "a signature covers everything"),
    ],
)
def test_a_wrong_ledger_fails_by_the_claim_it_breaks(wrong: Callable[[], Wrong], claim: str) -> None:
    with pytest.raises(InvariantBroken, match=claim):
        check_ledger(wrong, samples())


@pytest.mark.parametrize(
    ("part", "claim"),
    [
        ("check_form", "a header with a wrong number is refused"),
        ("within_limits", "as many transactions, and bytes, as the chain allows"),
    ],
)
def test_exam_fails_if_executor_skips_block_checks(part: str, claim: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Executor, part, lambda self, found, more: found)
    with pytest.raises(InvariantBroken, match=claim):
        check_ledger(make_bank, samples())


def test_the_exam_needs_samples_of_both_kinds() -> None:
    with pytest.raises(InvariantBroken, match="two valid and an invalid"):
        check_ledger(make_bank, replace(samples(), invalid=[]))


def test_exam_samples_are_valid_and_invalid_as_declared() -> None:
    """An exam passes vacuously if its samples do: the invalid ones are refused, the valid ones move money."""
    world = World({ALICE: 10**6, BOB: 10**6})
    valid = [world.bank.decode(raw) for raw in samples().valid]
    invalid = [world.bank.decode(raw) for raw in samples().invalid]
    execution = world.block(*valid, *invalid, strict=False)
    assert execution.included == valid
    assert [reason for _, reason in execution.refused] == ["nonce-too-high", "nonce-too-low"]
    assert world.balance(MINER) == 3 * 21_000 + 3 * 21_000
