"""`eth_simulateV1`: a preview of what a sequence of unsigned transactions (*calls*) would do in future blocks.

A wallet can thus try an approval and the swap that depends on it. The request may *override* accounts (balance, code,
storage) and block fields. No state root is computed, so the returned blocks have zero there. Source: Ethereum's
execution-apis; error messages and codes are geth's.

`read_plan` parses a request into a `Plan`, with one `Step` for each block. `Simulation.run` executes the steps on a
writable overlay of the state, so each call sees the effects of earlier ones and the chain is unchanged.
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
from raclette.ledgers.evm.overrides import AccountOverride, SimulatedContext, overlay_with_overrides
from raclette.ledgers.evm.records import read_account
from raclette.ledgers.evm.schedule import GAS_BLOB
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import ZERO_HASH, keccak256
from raclette.primitives.keys import checksum_address
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import INTERNAL_ERROR, INVALID_PARAMETERS, TOO_MANY, RpcError, invalid_parameters
from raclette.rpc.lookup import ContractLedger
from raclette.rpc.overrides import overridden_precompiles, read_accounts, read_block_fields
from raclette.rpc.parameter_types import Kind, read_boolean, read_call, read_list, read_object
from raclette.rpc.pending import draft
from raclette.rpc.read_only_calls import failure_of, unsigned_transaction
from raclette.rpc.render import block_json, hex_data, log_json, transaction_json
from raclette.rpc.state_snapshots import StateSnapshot
from raclette.rpc.traces.budget import Budget
from raclette.rpc.traces.transfers import Transfers

# Most blocks in one simulation (as in geth), including the empty ones that fill gaps between requested numbers.
BLOCKS_MAX = 256
# Most calls in one block.
CALLS_MAX = 1_000
# Blocks accepted by the parser; it is above BLOCKS_MAX so that `in_order` can return geth's "too many blocks".
STEPS_MAX = 10_000
# Default seconds between two simulated blocks.
INTERVAL_S = 12
# JSON-RPC error codes.
NUMBERS_NOT_IN_ORDER, TIMES_NOT_IN_ORDER = -38020, -38021
EXECUTION_FAILED, BLOCK_GAS_EXCEEDED = -32015, -38015
# The JSON-RPC error code for each reason for which the ledger refuses a call.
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

    accounts: Mapping[bytes, AccountOverride] = {}  # by address; applied before the calls
    block: Mapping[str, Any] = {}  # keyed by field names of `SimulatedContext`
    calls: Sequence[Mapping[str, Any]] = ()  # keyed by JSON-RPC's names, such as "from", with parsed values


class Plan(NamedTuple):
    """A simulation request.

    `strict` checks fees and nonces. `full` returns whole transactions instead of hashes. `transfers` adds a log for
    each transfer of coins.
    """

    steps: Sequence[Step]
    strict: bool = False
    full: bool = False
    transfers: bool = False

    @property
    def is_watched(self) -> bool:
        """Whether calls get a watcher (a tracer), which selects the Python EVM instead of the compiled one.

        Only that EVM traces transfers and lets overrides move or remove precompiles. NEWEST is the latest hard fork.
        """
        return self.transfers or any(overridden_precompiles(NEWEST, step.accounts) is not None for step in self.steps)


class _CallOutcome(NamedTuple):
    """An executed call: its transaction, result and reported logs."""

    transaction: Transaction
    result: Result
    logs: Sequence[Log]  # `result.logs`, plus those of `Plan.transfers`, which stay out of the receipt


class Simulation:
    """A single-use simulation, run in a worker thread. It builds on the block `head`, whose state is `snapshot`."""

    def __init__(
        self, ledger: ContractLedger, chain_id: int, snapshot: StateSnapshot, head: Header, limits: RpcLimits
    ) -> None:
        self._ledger, self._chain_id, self._snapshot = ledger, chain_id, snapshot
        self._state: StateWriter = overlay_with_overrides(snapshot.state, {})
        self._parent = head
        self._gas_left = limits.call_gas_max  # all calls of all blocks share the gas limit of one `eth_call`
        self._budget = Budget(limits)  # the watchers' shared limits on tracing
        self._hashes: dict[int, bytes] = {}  # of the simulated blocks by number, for the opcode BLOCKHASH
        # The latest override of the block gas limit, which also applies to later blocks; 0 means the ledger's limit.
        self._gas_limit = 0

    def run(self, plan: Plan) -> list[dict[str, Any]]:
        """Return the blocks as JSON, each with its `calls`. Raises RpcError."""
        return [self._simulate_block(step, plan) for step in in_order(plan.steps, self._parent)]

    def _simulate_block(self, step: Step, plan: Plan) -> dict[str, Any]:
        """Apply the step's overrides, execute its calls and return the block as JSON. It becomes the next parent."""
        context = self._context(step, plan)
        if step.accounts:
            moved = overridden_precompiles(self._ledger.fork_of(context, self._state), step.accounts)
            context = replace(context, precompiles=moved)  # for this block only; None means the standard ones
            self._state = overlay_with_overrides(self._state, step.accounts)
        self._ledger.advance((), context, self._state)  # begins the block, without any transaction
        outcomes: list[_CallOutcome] = []
        receipts: list[Receipt] = []
        gas_used = 0
        for call in step.calls:
            outcome = self._call(call, context, context.gas_limit - gas_used, plan)
            gas_used += outcome.result.gas_used
            outcomes.append(outcome)
            receipts.append(
                Receipt(outcome.result.succeeded, gas_used, outcome.transaction.detail.type, outcome.result.logs)
            )
        raws = [outcome.transaction.raw for outcome in outcomes]
        # `draft` only assembles the header and body; it executes nothing.
        block = draft(self._ledger, context, raws, receipts, difficulty=0, mix_hash=context.random)
        self._parent = header = block.header
        self._hashes[header.number] = header.hash
        transactions = [
            transaction_json(outcome.transaction, header, index) if plan.full else hex_data(outcome.transaction.hash)
            for index, outcome in enumerate(outcomes)
        ]
        rendered = {**block_json(block, transactions), "calls": _calls_json(block, outcomes)}
        if "blobGasUsed" in rendered:  # only under hard forks that have blobs (EIP-4844)
            rendered["blobGasUsed"] = hex(sum(blob_gas(outcome.transaction.prepared) for outcome in outcomes))
        return rendered

    def _context(self, step: Step, plan: Plan) -> SimulatedContext:
        """Return the block's context: defaults from its parent, with the step's overrides applied.

        The parent's number and timestamp are only placeholders, since `in_order` has put both into every step.
        """
        parent = self._parent
        fee_terms = terms_after(self._ledger, parent)  # the next block's base fee and gas limit
        self._gas_limit = step.block.get("gas_limit", self._gas_limit)
        defaults = SimulatedContext(
            parent.number,
            parent.timestamp,
            parent.beneficiary,
            fee_terms.base_fee if plan.strict else 0,  # 0 admits calls that offer no fee
            self._gas_limit or fee_terms.gas_limit,
            parent_hash=parent.hash,
            block_hash=lambda number: self._hashes.get(number) or self._snapshot.block_hash(number),
            chosen=ZERO_HASH,  # the default of `context.random`, which the opcode PREVRANDAO reads
        )
        return replace(defaults, **step.block)

    def _call(
        self, fields: Mapping[str, Any], context: SimulatedContext, block_gas_left: int, plan: Plan
    ) -> _CallOutcome:
        """Execute one call and write its changes to the overlay.

        A call that reverts or runs out of gas has an ordinary outcome. One that no block could include, such as for
        lack of funds, raises RpcError and so fails the whole request.
        """
        sender = fields.get("from", ZERO_ADDRESS)
        account = read_account(self._state, sender)
        nonce, gas = fields.get("nonce", account.nonce), fields.get("gas", block_gas_left)
        if gas > block_gas_left:
            raise RpcError(BLOCK_GAS_EXCEEDED, f"block gas limit reached: remaining: {block_gas_left}, required: {gas}")
        # The call takes three forms: `detail` has the fields of an Ethereum transaction, `message` is the EVM's input,
        # and `transaction` wraps both in the chain's ledger-independent type, for rendering.
        detail = unsigned_transaction(fields, nonce, min(gas, self._gas_left), self._chain_id)
        watcher = Transfers(self._budget) if plan.is_watched else None
        try:
            message = self._ledger.message(sender, detail)
            result = self._ledger.simulate_transaction(
                message, context, self._state, strict=plan.strict, watcher=watcher
            )
        except Refused as refused:
            problem = refusal_message(refused, sender, detail, account, context.base_fee)
            text = f"err: {problem} (supplied gas {detail.gas})"
            raise RpcError(_CODES.get(refused.reason, INTERNAL_ERROR), text) from None
        self._gas_left -= result.gas_used
        raw = encode_transaction(detail)
        transaction = Transaction(
            raw,
            keccak256(raw),
            sender,
            nonce,
            detail.max_fee,
            detail.gas,
            conflicts=(),
            detail=detail,
            prepared=message,
        )
        return _CallOutcome(
            transaction, result, watcher.merged_with(result.logs) if watcher and plan.transfers else result.logs
        )


def in_order(steps: Sequence[Step], head: Header) -> list[Step]:
    """Assign a number and timestamp to each step and fill gaps with empty blocks. Raises RpcError."""
    numbered: list[Step] = []
    number, timestamp = head.number, head.timestamp
    for step in steps:
        next_number = step.block.get("number", number + 1)
        if next_number <= number:
            raise RpcError(NUMBERS_NOT_IN_ORDER, f"block numbers must be in order: {next_number} <= {number}")
        if next_number - head.number > BLOCKS_MAX:
            raise RpcError(TOO_MANY, "too many blocks")
        for between in range(number + 1, next_number):
            timestamp += INTERVAL_S
            numbered.append(Step(block={"number": between, "timestamp": timestamp}))
        next_timestamp = step.block.get("timestamp", timestamp + INTERVAL_S)
        if next_timestamp <= timestamp:
            raise RpcError(TIMES_NOT_IN_ORDER, f"block timestamps must be in order: {next_timestamp} <= {timestamp}")
        number, timestamp = next_number, next_timestamp
        numbered.append(step._replace(block={**step.block, "number": number, "timestamp": timestamp}))
    return numbered


def refusal_message(
    refused: Refused, sender: bytes, detail: EthereumTransaction, account: AccountRecord, base_fee: int
) -> str:
    """Return geth's error message for a refused call, including the account's values."""
    who, nonce = f"address {checksum_address(sender)}", detail.nonce
    # Without the gas of EIP-7702 authorizations.
    min_gas = intrinsic_gas(message_of(sender, detail._replace(authorizations=())), NEWEST)
    blob_fee = GAS_BLOB * len(detail.blobs) * detail.max_blob_fee
    want = detail.gas * detail.max_fee + blob_fee + detail.value
    messages = {
        "nonce-too-low": f"nonce too low: {who}, tx: {nonce} state: {account.nonce}",
        "nonce-too-high": f"nonce too high: {who}, tx: {nonce} state: {account.nonce}",
        "nonce-max": f"nonce has max value: {who}, nonce: {nonce}",
        "fee-below-base": f"max fee per gas less than block base fee: {who}, "
        f"maxFeePerGas: {detail.max_fee}, baseFee: {base_fee}",
        "intrinsic-gas": f"intrinsic gas too low: have {detail.gas}, want {min_gas}",
        "insufficient-funds": f"insufficient funds for gas * price + value: {who} have {account.balance} want {want}",
    }
    return messages.get(refused.reason, str(refused))


def _calls_json(block: Block, outcomes: Sequence[_CallOutcome]) -> list[dict[str, Any]]:
    rendered: list[dict[str, Any]] = []
    logs_before = 0  # log indexes count through the whole block
    for index, (_, result, logs) in enumerate(outcomes):
        call_json: dict[str, Any] = {
            "returnData": hex_data(result.output if result.succeeded else b""),
            "logs": [log_json(log, log_index, block, index) for log_index, log in enumerate(logs, logs_before)],
            "gasUsed": hex(result.gas_used),
            "maxUsedGas": hex(result.gas_most),
            "status": "0x1" if result.succeeded else "0x0",
        }
        if result.error is not None:
            failure = failure_of(result)
            if result.error != "revert":
                # geth omits this prefix, but its schema requires it.
                failure = RpcError(EXECUTION_FAILED, f"vm execution error: {failure.message}")
            call_json["error"] = failure.as_json()
        logs_before += len(logs)
        rendered.append(call_json)
    return rendered


# Parsing of requests


def _read_step(value: Any) -> Step:
    if not isinstance(value, dict):
        raise ValueError("blockStateCalls: not an array of objects")
    value = read_object(value, ("stateOverrides", "blockOverrides", "calls"))
    return Step(
        read_accounts(value.get("stateOverrides") or {}),
        read_block_fields(value.get("blockOverrides") or {}),
        read_list(read_call, CALLS_MAX)(value.get("calls") or []),
    )


# In the order of `Plan`'s fields `strict`, `full` and `transfers`.
_SWITCHES = ("validation", "returnFullTransactions", "traceTransfers")


def read_plan(value: Any) -> Plan:
    """Parse a simulation request. Raises ValueError or RpcError."""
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
