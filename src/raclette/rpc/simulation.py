"""`eth_simulateV1`: execution of dependent calls in simulated blocks, whose state root is zero.

Source: execution-apis; error messages and codes are geth's.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import ZERO_ADDRESS, Header
from raclette.chain.ledger import StateWriter, Transaction
from raclette.chain.next_block_fees import terms_after
from raclette.chain.receipt import Log, Receipt
from raclette.chain.transaction import EthereumTransaction, encode_transaction
from raclette.ledgers.evm.admission import blob_gas, intrinsic_gas
from raclette.ledgers.evm.contract import AccountRecord, Result
from raclette.ledgers.evm.envelope import message_of
from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.evm.overrides import AccountOverride, SimulatedContext, suppose
from raclette.ledgers.evm.records import read_account
from raclette.ledgers.evm.schedule import GAS_BLOB
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import ZERO_HASH, keccak256
from raclette.primitives.keys import checksum_address
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import INTERNAL_ERROR, INVALID_PARAMETERS, TOO_MANY, RpcError, invalid_parameters
from raclette.rpc.lookup import ContractLedger
from raclette.rpc.overrides import read_accounts, read_block_fields, rearranged
from raclette.rpc.parameter_types import Kind, read_boolean, read_call, read_list, read_object
from raclette.rpc.pending import draft
from raclette.rpc.read_only_calls import failure_of, unsigned_transaction
from raclette.rpc.render import block_json, hex_data, log_json, transaction_json
from raclette.rpc.state_snapshots import StateSnapshot
from raclette.rpc.traces.budget import Budget
from raclette.rpc.traces.transfers import Transfers

# Blocks in one simulation, with those that fill the gaps between chosen numbers (geth's figure), and calls in each.
BLOCKS_MAX = 256
CALLS_MAX = 1_000
# Blocks accepted by the parser; it is above BLOCKS_MAX so that geth's error is returned.
STEPS_MAX = 10_000
# Default seconds between two simulated blocks.
INTERVAL_S = 12
NUMBERS_NOT_IN_ORDER, TIMES_NOT_IN_ORDER = -38020, -38021
EXECUTION_FAILED, NO_ROOM = -32015, -38015
_CODES = {
    "nonce-too-low": -38010,
    "nonce-too-high": -38011,
    "fee-below-base": -38012,
    "intrinsic-gas": -38013,
    "insufficient-funds": -38014,
    "initcode-size": -38025,
    "tip-above-cap": INVALID_PARAMETERS,
}


class Step(NamedTuple):
    """A simulated block: account overrides, block overrides and calls."""

    accounts: Mapping[bytes, AccountOverride] = {}
    block: Mapping[str, Any] = {}
    calls: Sequence[Mapping[str, Any]] = ()


class Plan(NamedTuple):
    """A simulation request. `strict`: check fees and nonces; `full`: whole transactions; `transfers`: log them."""

    steps: Sequence[Step]
    strict: bool = False
    full: bool = False
    transfers: bool = False

    @property
    def is_watched(self) -> bool:
        """Whether it needs the Python EVM, which alone traces transfers and can move precompiles."""
        return self.transfers or any(rearranged(NEWEST, step.accounts) is not None for step in self.steps)


class _Done(NamedTuple):
    """An executed call: its transaction, result and reported logs."""

    transaction: Transaction
    result: Result
    logs: Sequence[Log]


class Simulation:
    """One simulation, run in a worker thread. All its calls share the gas limit of one `eth_call`."""

    def __init__(
        self, ledger: ContractLedger, chain_id: int, snapshot: StateSnapshot, head: Header, limits: RpcLimits
    ) -> None:
        self._ledger, self._chain_id, self._snapshot = ledger, chain_id, snapshot
        self._state: StateWriter = suppose(snapshot.state, {})
        self._parent = head
        self._gas = limits.call_gas_max
        self._budget = Budget(limits)
        self._hashes: dict[int, bytes] = {}
        # An overridden gas limit also applies to later blocks.
        self._gas_limit = 0

    def run(self, plan: Plan) -> list[dict[str, Any]]:
        """Return the blocks as JSON, each with its `calls`. Raises RpcError."""
        return [self._make(step, plan) for step in in_order(plan.steps, self._parent)]

    def _make(self, step: Step, plan: Plan) -> dict[str, Any]:
        context = self._context(step, plan)
        if step.accounts:
            moved = rearranged(self._ledger.fork_of(context, self._state), step.accounts)
            context = replace(context, precompiles=moved)
            self._state = suppose(self._state, step.accounts)
        self._ledger.advance((), context, self._state)
        done: list[_Done] = []
        receipts: list[Receipt] = []
        used = 0
        for call in step.calls:
            made = self._call(call, context, context.gas_limit - used, plan)
            used += made.result.gas_used
            done.append(made)
            receipts.append(Receipt(made.result.succeeded, used, made.transaction.detail.type, made.result.logs))
        raws = [made.transaction.raw for made in done]
        block = draft(self._ledger, context, raws, receipts, difficulty=0, mix_hash=context.random)
        self._parent = header = block.header
        self._hashes[header.number] = header.hash
        listed = [
            transaction_json(made.transaction, header, index) if plan.full else hex_data(made.transaction.hash)
            for index, made in enumerate(done)
        ]
        shown = {**block_json(block, listed), "calls": _calls_json(block, done)}
        if "blobGasUsed" in shown:
            shown["blobGasUsed"] = hex(sum(blob_gas(made.transaction.prepared) for made in done))
        return shown

    def _context(self, step: Step, plan: Plan) -> SimulatedContext:
        parent = self._parent
        terms = terms_after(self._ledger, parent)
        self._gas_limit = step.block.get("gas_limit", self._gas_limit)
        usual = SimulatedContext(
            parent.number,
            parent.timestamp,
            parent.beneficiary,
            terms.base_fee if plan.strict else 0,
            self._gas_limit or terms.gas_limit,
            parent_hash=parent.hash,
            block_hash=lambda number: self._hashes.get(number) or self._snapshot.block_hash(number),
            chosen=ZERO_HASH,
        )
        return replace(usual, **step.block)

    def _call(self, fields: Mapping[str, Any], context: SimulatedContext, room: int, plan: Plan) -> _Done:
        sender = fields.get("from", ZERO_ADDRESS)
        account = read_account(self._state, sender)
        nonce, gas = fields.get("nonce", account.nonce), fields.get("gas", room)
        if gas > room:
            raise RpcError(NO_ROOM, f"block gas limit reached: remaining: {room}, required: {gas}")
        detail = unsigned_transaction(fields, nonce, min(gas, self._gas), self._chain_id)
        watcher = Transfers(self._budget) if plan.is_watched else None
        try:
            message = self._ledger.message(sender, detail)
            result = self._ledger.play(message, context, self._state, strict=plan.strict, watcher=watcher)
        except Refused as refused:
            said = f"err: {why_unfit(refused, sender, detail, account, context.base_fee)} (supplied gas {detail.gas})"
            raise RpcError(_CODES.get(refused.reason, INTERNAL_ERROR), said) from None
        self._gas -= result.gas_used
        raw = encode_transaction(detail)
        made = Transaction(raw, keccak256(raw), sender, nonce, detail.max_fee, detail.gas, (), detail, message)
        return _Done(made, result, watcher.among(result.logs) if watcher and plan.transfers else result.logs)


def in_order(steps: Sequence[Step], head: Header) -> list[Step]:
    """Assign a number and timestamp to each step and fill gaps with empty blocks. Raises RpcError."""
    found: list[Step] = []
    number, timestamp = head.number, head.timestamp
    for step in steps:
        wanted = step.block.get("number", number + 1)
        if wanted <= number:
            raise RpcError(NUMBERS_NOT_IN_ORDER, f"block numbers must be in order: {wanted} <= {number}")
        if wanted - head.number > BLOCKS_MAX:
            raise RpcError(TOO_MANY, "too many blocks")
        for between in range(number + 1, wanted):
            timestamp += INTERVAL_S
            found.append(Step(block={"number": between, "timestamp": timestamp}))
        chosen = step.block.get("timestamp", timestamp + INTERVAL_S)
        if chosen <= timestamp:
            raise RpcError(TIMES_NOT_IN_ORDER, f"block timestamps must be in order: {chosen} <= {timestamp}")
        number, timestamp = wanted, chosen
        found.append(step._replace(block={**step.block, "number": number, "timestamp": timestamp}))
    return found


def why_unfit(
    refused: Refused, sender: bytes, detail: EthereumTransaction, account: AccountRecord, base_fee: int
) -> str:
    """Return geth's error message for a refused call, including the account's values."""
    who, nonce = f"address {checksum_address(sender)}", detail.nonce
    least = intrinsic_gas(message_of(sender, detail._replace(authorizations=())), NEWEST)
    blobs = GAS_BLOB * len(detail.blobs) * detail.max_blob_fee
    want = detail.gas * detail.max_fee + blobs + detail.value
    words = {
        "nonce-too-low": f"nonce too low: {who}, tx: {nonce} state: {account.nonce}",
        "nonce-too-high": f"nonce too high: {who}, tx: {nonce} state: {account.nonce}",
        "nonce-max": f"nonce has max value: {who}, nonce: {nonce}",
        "fee-below-base": f"max fee per gas less than block base fee: {who}, "
        f"maxFeePerGas: {detail.max_fee}, baseFee: {base_fee}",
        "intrinsic-gas": f"intrinsic gas too low: have {detail.gas}, want {least}",
        "insufficient-funds": f"insufficient funds for gas * price + value: {who} have {account.balance} want {want}",
    }
    return words.get(refused.reason, str(refused))


def _calls_json(block: Block, done: Sequence[_Done]) -> list[dict[str, Any]]:
    shown: list[dict[str, Any]] = []
    place = 0
    for index, (_, result, logs) in enumerate(done):
        one: dict[str, Any] = {
            "returnData": hex_data(result.output if result.succeeded else b""),
            "logs": [log_json(log, at, block, index) for at, log in enumerate(logs, place)],
            "gasUsed": hex(result.gas_used),
            "maxUsedGas": hex(result.gas_most),
            "status": "0x1" if result.succeeded else "0x0",
        }
        if result.error is not None:
            failure = failure_of(result)
            if result.error != "revert":
                # geth omits this prefix, but its schema requires it.
                failure = RpcError(EXECUTION_FAILED, f"vm execution error: {failure.message}")
            one["error"] = failure.as_json()
        place += len(logs)
        shown.append(one)
    return shown


# Reading


def _read_step(value: Any) -> Step:
    if not isinstance(value, dict):
        raise ValueError("blockStateCalls: not an array of objects")
    value = read_object(value, ("stateOverrides", "blockOverrides", "calls"))
    return Step(
        read_accounts(value.get("stateOverrides") or {}),
        read_block_fields(value.get("blockOverrides") or {}),
        read_list(read_call, CALLS_MAX)(value.get("calls") or []),
    )


_SWITCHES = ("validation", "returnFullTransactions", "traceTransfers")


def read_plan(value: Any) -> Plan:
    """Parse a simulation request. Raises ValueError."""
    value = read_object(value, ("blockStateCalls", *_SWITCHES))
    steps = value.get("blockStateCalls")
    if not steps:
        raise invalid_parameters("empty input")
    switches = (read_boolean(value.get(name) or False) for name in _SWITCHES)
    return Plan(read_list(_read_step, STEPS_MAX)(steps), *switches)


PLAN = Kind(
    "plan",
    "An object with `blockStateCalls`, an array of blocks: each has `calls`, and `stateOverrides` and `blockOverrides` "
    "as `eth_call` takes them. With `validation` calls must pay and have the right nonces; with "
    "`returnFullTransactions` transactions are objects; with `traceTransfers` coin transfers are logged like a token "
    "at 0xeeee…ee.",
    read_plan,
    {"blockStateCalls": [{"calls": [{"to": "0x" + "11" * 20}]}]},
)
