"""Python side of the compiled EVM: packs transactions, answers the kernels' requests and unpacks results.

The *kernels* are the functions of this package that LLVM compiles to machine code. They share a `layout.Machine` record
with Python. When a kernel needs state, a precompile or more memory, it returns an ASK_* code with the arguments in that
record. `NativeMachine` writes the answer there and calls the kernel again, which resumes where it stopped. Writes to
the state stay in the kernels' memory; `NativeMachine.changes` collects them for the whole block.

- A `Region` is memory at a fixed address. It is freed with its Python object, even if a kernel still points to it.
- A *word* has 32 bytes, little-endian unless noted. So addresses and hashes are reversed (`[::-1]`) on the way.
- An *ending* is the code for how a call ended. A transaction that ends in failure is still part of the block.
- A *refusal* is the reason why a transaction cannot be in the block.
"""

import ctypes
from collections import OrderedDict
from collections.abc import Callable
from functools import cache

from raclette.compiler.kernels.translate import identity, translate
from raclette.compiler.machine_code import MachineCode, is_cached
from raclette.ledgers.evm import forks, opcodes
from raclette.ledgers.evm.contract import (
    EMPTY_CODE_HASH,
    INTERRUPTED,
    AccountChange,
    AccountRecord,
    Changes,
    Environment,
    Log,
    Message,
    Move,
    Reader,
    Refusal,
    Result,
)
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native import (
    blake2b,
    bn254_curve,
    bn254_field,
    bn254_pairing,
    calls,
    layout,
    loop,
    memory,
    message,
    precompiles,
    state,
    words,
)
from raclette.ledgers.evm.native.layout import Code, Machine, WrittenAccount, WrittenSlot
from raclette.ledgers.evm.native.memory_pool import MachineMemory
from raclette.ledgers.evm.native.orders import check_and_pack, pack
from raclette.ledgers.evm.native.regions import Region, decode_word, encode_word, field_layout
from raclette.ledgers.evm.precompiles import precompiles_of
from raclette.ledgers.evm.schedule import GAS_COLD_ACCOUNT, GAS_COLD_SLOT, GAS_WARM, STACK_MAX, opcodes_of
from raclette.primitives.errors import CodeUnavailable, Misuse
from raclette.primitives.kernel import keccak

_BN254_MODULES = (bn254_field, bn254_curve, bn254_pairing)
_KERNEL_MODULES = (words, keccak, memory, state, blake2b, *_BN254_MODULES, precompiles, loop, calls, message)
# The `Result.error` for each ending; None means success.
_ERROR_BY_ENDING = {
    layout.STOPPED: None,
    layout.RETURNED: None,
    layout.REVERTED: "revert",
    layout.OUT_OF_GAS: "out-of-gas",
    layout.INVALID_OPCODE: "invalid-opcode",
    layout.STACK_UNDERFLOW: "stack-underflow",
    layout.STACK_OVERFLOW: "stack-overflow",
    layout.INVALID_JUMP: "bad-jump",
    layout.WRITE_PROTECTED: "write-protection",
    layout.OUT_OF_BOUNDS: "return-data",
    layout.ADDRESS_TAKEN: "address-taken",
    layout.CODE_TOO_LARGE: "code-size",
    layout.INITCODE_TOO_LARGE: "initcode-size",
    layout.INVALID_CODE: "reserved-code",
    layout.PRECOMPILE_FAILED: "bad-input",
    layout.CREATION_NOT_PERMITTED: "creation-not-permitted",
}
_REFUSALS = {
    layout.NONCE_TOO_LOW: "nonce-too-low",
    layout.NONCE_TOO_HIGH: "nonce-too-high",
    layout.SENDER_HAS_CODE: "sender-has-code",
    layout.INSUFFICIENT_FUNDS: "insufficient-funds",
}
# Sender and gas of system calls (EIP-4788, EIP-2935).
SYSTEM_ADDRESS = bytes.fromhex("fffffffffffffffffffffffffffffffffffffffe")
SYSTEM_GAS = 30_000_000
# Analysed codes cached across blocks.
CODES_KEPT_MAX = 1_024
_EMPTY_HASH = EMPTY_CODE_HASH[::-1]  # as a little-endian word
# A precompile either reads little data or charges more than one gas per DATA_BYTES_PER_GAS bytes. So it is enough to
# copy what the call's gas could pay for: a longer input runs out of gas on that prefix already.
DATA_BYTES_MIN, DATA_BYTES_PER_GAS = 1_024, 32

# `field_layout` describes a run of adjacent record fields, given its first and last field. It returns the run's byte
# offset (`_AT`) and its `struct.Struct`; `[1]` takes only the latter. Values are packed in the order of `layout`.
_BLOCK_AT, _BLOCK = field_layout(Machine, "number", "precompiles")
_RESULT_AT, _RESULT = field_layout(Machine, "gas_used", "logs_next")
_REQUEST_AT, _REQUEST = field_layout(Machine, "wanted", "about")
_CALL_AT, _CALL = field_layout(Machine, "call_gas", "answered")
_ANSWER_AT, _WORD_ANSWER = field_layout(Machine, "answered", "answer")
_ACCOUNT_ANSWER = field_layout(Machine, "answered", "answer_blank")[1]  # also at _ANSWER_AT
_ACCOUNT = field_layout(WrittenAccount, "address", "wiped")[1]
_SLOT = field_layout(WrittenSlot, "storage", "value")[1]
_CODE = field_layout(Code, "hash", "delegates")[1]
_LOG = field_layout(layout.LogHead, "address", "length")[1]


class Kernels:
    """The kernels that Python calls. Each is documented at the function of the same name in `_KERNEL_MODULES`."""

    def __init__(self) -> None:
        """Load the kernels from the cache, or compile them in about three seconds. Raises CodeUnavailable."""
        code = MachineCode("evm", _cache_key(), lambda: translate(_KERNEL_MODULES))
        pointer, integer = ctypes.c_void_p, ctypes.c_uint64
        # The arguments are the kernel's name, its result type and its parameter types.
        self.credit = code.function("credit", integer, pointer, ctypes.c_char_p)
        self.transact = code.function("transact", integer, pointer, ctypes.c_char_p)
        self.reindex = code.function("reindex", None, pointer, pointer, integer)
        self.gather_accounts = code.function("gather_accounts", integer, integer, integer, integer)
        self.gather_slots = code.function("gather_slots", integer, integer, integer, integer)
        self.analyse = code.function("analyse", None, pointer)


def _cache_key() -> str:
    """Return the key under which the machine code is cached on disk. It changes with these modules' sources."""
    return identity(_KERNEL_MODULES, layout, forks, opcodes)


def is_compiled() -> bool:
    """Return whether the kernels are cached on this computer, so that they load in milliseconds."""
    try:
        return is_cached("evm", _cache_key())
    except CodeUnavailable:
        return False


@cache
def kernels() -> Kernels:
    """Return the process's kernels. Raises CodeUnavailable."""
    return Kernels()


@cache
def _opcode_rules(fork: Fork) -> Region:
    """Build the table with one 64-bit rule for each opcode.

    Bits 0-31 hold its fixed gas. Bits 32-47 and 48-63 hold the minimum and maximum stack size before it, in bytes.
    """
    region = Region(8 * 256)
    for index, opcode in enumerate(opcodes_of(fork)):
        rule = 0xFFFF << 32  # this impossible minimum marks an opcode that the fork lacks
        if opcode is not None:
            max_items = STACK_MAX - max(0, opcode.leaves - opcode.takes)  # items pushed minus items popped
            rule = opcode.gas | ((32 * opcode.takes) << 32) | ((32 * max_items) << 48)
        region.write(region.address + 8 * index, rule.to_bytes(8, "little"))
    return region


@cache
def _fork_constants(fork: Fork) -> tuple[int, ...]:
    """Return the fork's surcharges for a cold account and a cold slot, and its last consecutive precompile."""
    has_cold_access = fork >= Fork.BERLIN
    precompile_addresses = map(int.from_bytes, precompiles_of(fork))
    return (
        GAS_COLD_ACCOUNT - GAS_WARM if has_cold_access else 0,
        GAS_COLD_SLOT - GAS_WARM if has_cold_access else 0,
        # CODE_PADDING_BYTES (64) serves only as a bound that excludes P256VERIFY at 0x100, which the kernels test
        # separately.
        max(address for address in precompile_addresses if address < calls.CODE_PADDING_BYTES),
    )


# Code hash -> the result of `_analyse_code`, oldest first.
_ANALYSED_CODES: OrderedDict[bytes, Region] = OrderedDict()


def _analyse_code(code_hash: bytes, code: bytes) -> Region:
    """Return a region with the `Code` record, the bytecode and its jump destinations, from the cache if possible."""
    region = _ANALYSED_CODES.get(code_hash)
    if region is None:
        length = len(code)
        region = Region(Code.size + 2 * length + calls.CODE_PADDING_BYTES)
        bytecode_at = region.address + Code.size
        jump_map_at = bytecode_at + length + calls.CODE_PADDING_BYTES
        # `analyse` fills in the jump map, which has one byte for each byte of code, and any delegation (EIP-7702).
        head = _CODE.pack(
            encode_word(int.from_bytes(code_hash)),
            bytes(32),  # the delegation's target
            length,
            bytecode_at,
            jump_map_at,
            0,  # whether the code is a delegation
        )
        region.write(region.address, head + code)
        kernels().analyse(region.address)
        _ANALYSED_CODES[code_hash] = region
        if len(_ANALYSED_CODES) > CODES_KEPT_MAX:
            _ANALYSED_CODES.popitem(last=False)
    return region


class NativeMachine:
    """Compiled EVM interpreter for one block. Implements `raclette.ledgers.evm.contract.Machine`."""

    is_quick = True  # tells callers that this interpreter is compiled

    @staticmethod
    def flaw(message: Message, fork: Fork) -> Refusal | None:
        """Return why the transaction is invalid in any state, or None. Caches the packed transaction."""
        return check_and_pack(message, fork).flaw

    def __init__(self, fork: Fork, environment: Environment, reader: Reader) -> None:
        """Load the kernels and set up the block. `reader` gives the state before it. Raises CodeUnavailable."""
        if fork < Fork.LONDON:
            environment = environment._replace(base_fee=0)
        self._kernels = kernels()
        self._fork = fork
        # The kernels hold only the table's address, so this reference keeps it alive. The cache does not suffice: if
        # two threads build the table at once, it keeps only one copy.
        self._rules = _opcode_rules(fork)
        self._environment = environment
        self._reader = reader
        self._precompiles = precompiles_of(fork)
        self._gas_left = environment.gas_limit
        # Each account that the kernels have requested, as it was before the block; None if it did not exist.
        self._accounts_before: dict[bytes, AccountRecord | None] = {}
        # Keeps alive the codes that the kernels point to, even if the cache evicts them.
        self._codes: list[Region] = []
        self._is_interrupted = False
        # The kernels' working memory, borrowed from a pool. Its region `control` begins with the shared record.
        self._memory = MachineMemory.take()
        self._memory.write(_BLOCK_AT, self._pack_block())

    def __del__(self) -> None:
        machine_memory = getattr(self, "_memory", None)  # absent if `__init__` raised
        if machine_memory is not None:
            machine_memory.give_back()

    def _pack_block(self) -> bytes:
        """Return the shared record's fields from `number` to `precompiles`, which are fixed for the block."""
        block, fork = self._environment, self._fork
        randao_or_difficulty = int.from_bytes(block.random) if fork >= Fork.PARIS else block.difficulty
        return _BLOCK.pack(
            encode_word(block.number),
            encode_word(block.timestamp),
            block.beneficiary[::-1],
            encode_word(block.gas_limit),
            encode_word(block.base_fee),
            encode_word(randao_or_difficulty),
            encode_word(block.chain_id),
            encode_word(block.blob_base_fee),
            block.burns,  # whether the base fee is burnt instead of paid to the beneficiary
            fork,
            self._rules.address,
            *_fork_constants(fork),
        )

    # Transactions

    def transact(self, message: Message) -> Result | Refusal:
        """Execute one transaction after those before it, its fee included."""
        order = check_and_pack(message, self._fork)
        # A `free` message is a call without a fee, which takes none of the block's gas.
        refusal = order.flaw or (None if message.free else self._check_against_block(message))
        if refusal is not None:
            return refusal
        status = self._run(self._kernels.transact, order.packed)
        if status != layout.DONE:
            return _REFUSALS[status]
        # `gross_gas` is the gas before refunds. Output and logs are ranges of addresses in the kernels' memory.
        # The skipped field is the end of the output buffer's capacity.
        gas_used, gross_gas, ending, output_start, output_end, _, logs_start, logs_end = _RESULT.unpack_from(
            self._memory.control.bytes, _RESULT_AT
        )
        if not message.free:
            self._gas_left -= gas_used
        error = _ERROR_BY_ENDING[ending]
        output = ctypes.string_at(output_start, output_end - output_start) if output_start != output_end else b""
        logs, moves = (
            _read_logs(ctypes.string_at(logs_start, logs_end - logs_start)) if logs_start != logs_end else ((), ())
        )
        return Result(
            succeeded=error is None,
            gas_used=gas_used,
            output=output,
            logs=logs,
            created=order.created if error is None else None,
            error=error,
            moves=moves,
            gas_most=gross_gas,
        )

    def _check_against_block(self, message: Message) -> Refusal | None:
        """Check the message against the block; the kernel checks it against the state."""
        if message.gas > self._gas_left:
            return "gas-limit"
        if message.max_fee < self._environment.base_fee:
            return "fee-below-base"
        if message.blobs is not None and message.max_blob_fee < self._environment.blob_base_fee:
            return "blob-fee-below-base"
        return None

    def system_call(self, to: bytes, data: bytes) -> None:
        """Make a fee-free system call at the start of a block (EIP-2935, EIP-4788)."""
        account = self._reader.account(to)
        if account is not None and account.code_hash != EMPTY_CODE_HASH:
            self._run(
                self._kernels.transact,
                pack(Message(SYSTEM_ADDRESS, nonce=0, to=to, value=0, data=data, gas=SYSTEM_GAS, free=True)),
            )

    def credit(self, address: bytes, amount: int) -> None:
        """Mint money to an account, for a block reward or withdrawal."""
        self._run(
            self._kernels.credit,
            pack(Message(SYSTEM_ADDRESS, nonce=0, to=address, value=amount, data=b"", gas=0, free=True)),
        )

    # Requests of the kernels

    def _run(self, kernel: Callable[[int, bytes], int], packed: bytes) -> int:
        """Run the kernel to its end; return DONE or a refusal code. Raises Misuse if an earlier run was interrupted."""
        if self._is_interrupted:
            raise Misuse(INTERRUPTED)
        self._is_interrupted = True  # stays set if the reader raises in the middle of the transaction
        status = self._serve_requests(kernel, packed)
        self._is_interrupted = False
        return status

    def _serve_requests(self, kernel: Callable[[int, bytes], int], packed: bytes) -> int:
        """Call the kernel and answer its requests until it returns DONE or a refusal code.

        An answer includes the request's ASK_* code, from which the resumed kernel learns what has been answered.
        """
        shared = self._memory
        while True:
            status = kernel(shared.address, packed)
            if status == layout.DONE or status in _REFUSALS:
                return status
            # `wanted` is the request's argument; `about` is the account that owns a requested slot or code.
            wanted, about = _REQUEST.unpack_from(shared.control.bytes, _REQUEST_AT)
            if status == layout.ASK_ROOM:
                # `wanted` bytes are needed beyond the usual reserve. `reindex` refills the kernels' hash table of
                # accounts and slots if that grows.
                shared.make_room(decode_word(wanted), self._kernels.reindex)
            elif status == layout.ASK_PRECOMPILE:
                self._call_precompile(_decode_address(wanted))
            elif status == layout.ASK_ACCOUNT:
                _ACCOUNT_ANSWER.pack_into(
                    shared.control.bytes, _ANSWER_AT, status, *self._account_answer(_decode_address(wanted))
                )
            else:
                _WORD_ANSWER.pack_into(
                    shared.control.bytes, _ANSWER_AT, status, self._word_answer(status, wanted, about)
                )

    def _word_answer(self, request: int, wanted: bytes, about: bytes) -> bytes:
        """Return the answer to a request for a slot's value, a block hash, or a pointer to analysed code."""
        if request == layout.ASK_SLOT:
            return encode_word(self._reader.slot(_decode_address(about), decode_word(wanted)))
        if request == layout.ASK_BLOCK_HASH:
            return self._reader.block_hash(decode_word(wanted))[::-1]
        code_hash = wanted[::-1]  # the only request left is ASK_CODE
        region = _ANALYSED_CODES.get(code_hash) or _analyse_code(code_hash, self._reader.code(code_hash))
        self._codes.append(region)
        return encode_word(region.address)

    def _account_answer(self, address: bytes) -> tuple[bytes, bytes, int, int, int]:
        """Load and remember an account. Return (balance, code hash, nonce, exists, storage is known to be empty)."""
        account = self._accounts_before[address] = self._reader.account(address)
        if account is None:
            return bytes(32), _EMPTY_HASH, 0, 0, 1
        # Existing storage prevents a contract creation (EIP-7610). Look for it only if no nonce or code does so anyway.
        is_creatable = not account.nonce and account.code_hash == EMPTY_CODE_HASH
        has_empty_storage = is_creatable and not self._reader.has_storage(address)
        return encode_word(account.balance), account.code_hash[::-1], account.nonce, 1, int(has_empty_storage)

    def _call_precompile(self, address: bytes) -> None:
        """Run a precompile in Python, and answer with the gas left, the output's address and length, and the ending."""
        control, precompile = self._memory.control.bytes, self._precompiles[address]
        gas, data_at, length, _, _ = _CALL.unpack_from(control, _CALL_AT)  # the last two fields are for the answer
        data = ctypes.string_at(data_at, min(length, DATA_BYTES_MIN + DATA_BYTES_PER_GAS * gas))
        gas -= precompile.gas(data)
        output = precompile.run(data) if gas >= 0 else None
        if output is not None:
            outcome = gas, self._memory.store_precompile_output(output), len(output), layout.RETURNED
        else:
            ending = layout.OUT_OF_GAS if gas < 0 else layout.PRECOMPILE_FAILED
            outcome = 0, 0, 0, ending
        _CALL.pack_into(control, _CALL_AT, *outcome, layout.ASK_PRECOMPILE)  # the last field names the request

    # The block's changes

    def changes(self) -> Changes:
        """Return all differences from the parent's state, sorted by address."""
        # `gather` runs a kernel that lists the changed slots or accounts as packed records. The slots are grouped by
        # the storage number (`Account.storage`) that links them to their account.
        storages: dict[int, dict[int, int]] = {}
        for storage, slot, value in _SLOT.iter_unpack(self._memory.gather(self._kernels.gather_slots)):
            storages.setdefault(storage, {})[decode_word(slot)] = decode_word(value)
        changed: dict[bytes, AccountChange] = {}
        codes: dict[bytes, bytes] = {}
        accounts = _ACCOUNT.iter_unpack(self._memory.gather(self._kernels.gather_accounts))
        # In these records, address and code hash are big-endian.
        for key, balance, code_hash, nonce, code_at, exists, storage, wiped in sorted(accounts):
            address = key[12:]  # the last 20 bytes of a big-endian word
            before, slots = self._accounts_before[address], storages.get(storage, {})
            after = AccountRecord(nonce, decode_word(balance), code_hash) if exists else None
            is_wiped = bool(wiped) and before is not None  # deleted in this block, so its stored slots must go
            if after != before or slots or is_wiped:
                changed[address] = AccountChange(after, slots, is_wiped)
            # Collect new code. `code_at` points to a `Code` record even after the code's removal, so test the hash too.
            if not code_at or after is None or code_hash == EMPTY_CODE_HASH:
                continue
            if before is None or before.code_hash != code_hash:
                codes[code_hash] = _bytecode_at(code_at)
        return Changes(changed, codes)


def _decode_address(key: bytes) -> bytes:
    """Convert a little-endian word to an address: its first 20 bytes, reversed."""
    return key[19::-1]


def _read_logs(data: bytes) -> tuple[tuple[Log, ...], tuple[Move, ...]]:
    """Parse the kernels' log buffer into logs and moves (internal transfers and creations); see `layout.LogHead`."""
    logs: list[Log] = []
    moves: list[Move] = []
    offset = 0
    while offset < len(data):
        # Addresses and topics are big-endian words here, so an address is a word without its first 12 bytes.
        address, topic_count, length = _LOG.unpack_from(data, offset)
        start = offset + _LOG.size
        # For a move, `topic_count` holds MOVE plus its kind, and two words follow: receiver and value.
        if topic_count >= layout.MOVE:
            offset = start + 64
            receiver, value = data[start + 12 : start + 32], int.from_bytes(data[start + 32 : offset])
            moves.append(Move(topic_count - layout.MOVE, address[12:], receiver, value))
            continue
        data_start = start + 32 * topic_count
        topic_values = tuple([data[topic : topic + 32] for topic in range(start, data_start, 32)])
        logs.append(Log(address[12:], topic_values, data[data_start : data_start + length]))
        offset = (data_start + length + 7) & ~7  # rounded up to a multiple of 8
    return tuple(logs), tuple(moves)


def _bytecode_at(record_address: int) -> bytes:
    _, _, length, bytecode_at, _, _ = _CODE.unpack(ctypes.string_at(record_address, _CODE.size))
    return ctypes.string_at(bytecode_at, length)
