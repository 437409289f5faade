"""Opcode loop of the compiled EVM, for one call frame. Source: Ethereum Yellow Paper, section 9.4 and appendix H.

For speed, these functions are compiled to machine code (`raclette.primitives.kernel`), so read them as C:

- Integers are unsigned and wrap around. `loadN` and `storeN` access N bits at a raw address.
- A `Frame` (one call), the `Machine` (what all calls share), an account and a storage slot are pointers to the structs
  of `layout`. `not u64(account)` tests for null.
- Stack items are little-endian and EVM memory is big-endian, hence `swap_bytes` between the two.

Machine code can neither read the database nor enlarge its buffers, so it returns a *request* (ASK_*) to the *host*, the
Python side. For example, SLOAD finds its slot not loaded, saves the frame as it was before the instruction, and returns
ASK_SLOT. The host loads the slot, and `execute` starts again at the same SLOAD. So an instruction must make all its
requests before it has any effect.

Touching an account or slot can append to the machine's buffers. Such an instruction therefore first tests
`is_nearly_full`: whether a buffer lacks the *reserve* of STEP_BYTES that suffices for one instruction.
"""

from __future__ import annotations

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native.layout import (
    ASK_ACCOUNT,
    ASK_BLOCK_HASH,
    ASK_SLOT,
    ENTER,
    INVALID_JUMP,
    INVALID_OPCODE,
    NO_GAS,
    OUT_OF_BOUNDS,
    OUT_OF_GAS,
    RETURNED,
    REVERTED,
    STACK_OVERFLOW,
    STACK_UNDERFLOW,
    STEP_BYTES,
    STOPPED,
    WRITE_PROTECTED,
    Frame,
    LogHead,
    Machine,
)
from raclette.ledgers.evm.native.memory import copy_padded, expand_memory, range_end, word_at, words_of
from raclette.ledgers.evm.native.state import (
    access_account,
    access_slot,
    account_at,
    ask_code,
    ask_room,
    has_code,
    is_absent_or_empty,
    is_nearly_full,
    journalled_store256,
    slot_at,
    transient_at,
    write_slot,
)
from raclette.ledgers.evm.native.words import (
    power,
    product_modulo,
    quotient,
    quotient_signed,
    remainder,
    remainder_signed,
    sum_modulo,
)
from raclette.ledgers.evm.opcodes import DUPS, LOGS, PUSHES, SWAPS, Op
from raclette.ledgers.evm.schedule import GAS_COPY_WORD, GAS_KECCAK_WORD, GAS_LOG_BYTE, HASHES_KEPT, STIPEND
from raclette.primitives.kernel import (
    address_of,
    copy,
    inline,
    leading_zeros,
    less_signed,
    load8,
    load64,
    load256,
    scratch,
    shift_signed,
    store8,
    store256,
    swap_bytes,
    u64,
    u256,
)
from raclette.primitives.kernel.keccak import keccak

WORD_BYTES = 32
ADDRESS_MASK = 2**160 - 1


@inline
def _save_registers(frame: Frame, pc: u64, gas: u64, top: u64, memory_size: u64) -> None:
    """Write the loop's *registers*, its local copies of these fields, back to the frame."""
    frame.pc = pc
    frame.gas = gas
    frame.top = top
    frame.memory_size = memory_size


def _opcode_error(rule: u64, stack_bytes: u64) -> u64:
    """Return the error for an opcode that failed the stack check in `execute`, which explains the bits of `rule`."""
    if (rule >> 32) & 0xFFFF == 0xFFFF:
        return INVALID_OPCODE
    return STACK_UNDERFLOW if stack_bytes < (rule >> 32) & 0xFFFF else STACK_OVERFLOW


def execute(machine: Machine, frame: Frame) -> u64:
    """Run the frame from its saved registers, and return the reason for stopping.

    - STOPPED, RETURNED or REVERTED: the frame has ended, and holds its output and remaining gas.
    - An error such as OUT_OF_GAS: the frame fails and forfeits its gas, so the registers are not saved.
    - A request, or ENTER for an opcode that the module `calls` executes: the opcode is not yet run or paid for.

    It is one function so that the registers stay in variables instead of passing through memory at each step.
    """
    bytecode = frame.code.text  # like `stack` and `memory`, the address of the first byte
    code_length = frame.code.length
    stack = frame.stack
    memory = frame.memory
    rules = machine.rules  # the address of this fork's table, with one 64-bit *rule* for each opcode
    pc = frame.pc
    gas = frame.gas
    top = frame.top  # points just past the top item; the stack grows upwards by 32 bytes per item
    memory_size = frame.memory_size
    while True:
        operation = load8(bytecode + pc)  # needs no bounds check: zeros (STOP) follow the code
        # Bits 0-31 of a rule are the opcode's fixed gas; bits 32-47 and 48-63 are the minimum and maximum stack size in
        # bytes. A minimum of 0xFFFF marks an opcode that the fork lacks.
        rule = load64(rules + 8 * operation)
        stack_bytes = top - stack
        if stack_bytes < (rule >> 32) & 0xFFFF or stack_bytes > rule >> 48:
            return _opcode_error(rule, stack_bytes)
        gas_before = gas  # saved with a request, so that the repeated instruction pays only once
        if gas < rule & 0xFFFFFFFF:
            return OUT_OF_GAS
        gas -= rule & 0xFFFFFFFF
        # Addresses of the two top items. So `top = first` pops one item, and `top = second` pops two.
        # The third and fourth are at `top - 96` and `top - 128`. A result overwrites the deepest operand.
        first = top - 32
        second = top - 64
        match operation:
            case Op.ADD:
                store256(second, load256(first) + load256(second))
                top = first
            case Op.MUL:
                store256(second, load256(first) * load256(second))
                top = first
            case Op.SUB:
                store256(second, load256(first) - load256(second))
                top = first
            case Op.DIV:
                store256(second, quotient(load256(first), load256(second)))
                top = first
            case Op.SDIV:
                store256(second, quotient_signed(load256(first), load256(second)))
                top = first
            case Op.MOD:
                store256(second, remainder(load256(first), load256(second)))
                top = first
            case Op.SMOD:
                store256(second, remainder_signed(load256(first), load256(second)))
                top = first
            case Op.ADDMOD:
                store256(top - 96, sum_modulo(load256(first), load256(second), load256(top - 96)))
                top = second
            case Op.MULMOD:
                store256(top - 96, product_modulo(load256(first), load256(second), load256(top - 96)))
                top = second
            case Op.EXP:
                exponent = load256(second)
                exponent_bytes = 32 - u64(leading_zeros(exponent) >> 3)
                gas_cost = exponent_bytes * (50 if machine.fork >= Fork.SPURIOUS else 10)  # EIP-160
                if gas < gas_cost:
                    return OUT_OF_GAS
                gas -= gas_cost
                store256(second, power(load256(first), exponent))
                top = first
            case Op.SIGNEXTEND:
                if load256(first) < 31:  # the index of the sign byte, from the least significant
                    # Shift the sign byte to the top of the word, and back again with sign extension.
                    high_bits = 248 - 8 * load256(first)
                    store256(second, shift_signed(load256(second) << high_bits, high_bits))
                top = first
            case Op.LT:
                store256(second, u256(load256(first) < load256(second)))
                top = first
            case Op.GT:
                store256(second, u256(load256(first) > load256(second)))
                top = first
            case Op.SLT:
                store256(second, u256(less_signed(load256(first), load256(second))))
                top = first
            case Op.SGT:
                store256(second, u256(less_signed(load256(second), load256(first))))
                top = first
            case Op.EQ:
                store256(second, u256(load256(first) == load256(second)))
                top = first
            case Op.ISZERO:
                store256(first, u256(load256(first) == 0))
            case Op.AND:
                store256(second, load256(first) & load256(second))
                top = first
            case Op.OR:
                store256(second, load256(first) | load256(second))
                top = first
            case Op.XOR:
                store256(second, load256(first) ^ load256(second))
                top = first
            case Op.NOT:
                store256(first, ~load256(first))
            case Op.BYTE:
                index = load256(first)  # 0 is the most significant byte
                store256(second, (load256(second) >> (248 - 8 * index)) & 0xFF if index < 32 else 0)
                top = first
            case Op.SHL:
                store256(second, load256(second) << load256(first))
                top = first
            case Op.SHR:
                store256(second, load256(second) >> load256(first))
                top = first
            case Op.SAR:
                store256(second, shift_signed(load256(second), load256(first)))
                top = first
            case Op.CLZ:
                store256(first, leading_zeros(load256(first)))
            case Op.KECCAK256:
                offset, count = load256(first), load256(second)
                # `expand_memory` grows the memory in place, and returns its size and the gas left. If the gas does not
                # suffice, it returns NO_GAS, the largest u64, which `gas < gas_cost` alone would miss.
                # A range beyond 32 bits always fails unless it is empty, so the casts to u64 below are safe.
                memory_size, gas = expand_memory(machine, memory, memory_size, range_end(offset, count), gas)
                gas_cost = GAS_KECCAK_WORD * words_of(u64(count))
                if gas == NO_GAS or gas < gas_cost:
                    return OUT_OF_GAS
                gas -= gas_cost
                digest = scratch(32)  # a temporary buffer of 32 bytes
                keccak(memory + u64(offset), u64(count), digest)
                store256(second, swap_bytes(load256(digest)))
                top = first
            case Op.ADDRESS:
                store256(top, frame.address)
                top += WORD_BYTES
            case Op.BALANCE | Op.EXTCODESIZE | Op.EXTCODEHASH:
                if is_nearly_full(machine):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_room(machine, 0)  # 0: no bytes are needed beyond the usual reserve
                # If the account is not loaded, this returns null and notes the address for the request. `slot_at` does
                # the same for a storage slot.
                account = account_at(machine, load256(first) & ADDRESS_MASK)
                if not u64(account):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ASK_ACCOUNT
                # Code is loaded separately: until then `account.code` is null, even if the account `has_code`.
                if operation == Op.EXTCODESIZE and has_code(account) and not u64(account.code):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_code(machine, account)
                # EIP-2929: like `access_slot`, this records the access, and returns the surcharge for a first one.
                gas_cost = access_account(machine, account)
                if gas < gas_cost:
                    return OUT_OF_GAS
                gas -= gas_cost
                if operation == Op.BALANCE:
                    store256(first, account.balance)
                elif operation == Op.EXTCODESIZE:
                    store256(first, u256(account.code.length) if has_code(account) else 0)
                else:
                    store256(first, 0 if is_absent_or_empty(account) else account.code_hash)
            case Op.ORIGIN:
                store256(top, machine.sender)
                top += WORD_BYTES
            case Op.CALLER:
                store256(top, frame.caller)
                top += WORD_BYTES
            case Op.CALLVALUE:
                store256(top, frame.value)
                top += WORD_BYTES
            case Op.CALLDATALOAD:
                store256(first, word_at(frame.data, frame.data_length, load256(first)))  # zeros beyond the end
            case Op.CALLDATASIZE:
                store256(top, u256(frame.data_length))
                top += WORD_BYTES
            case Op.CALLDATACOPY | Op.CODECOPY | Op.RETURNDATACOPY:
                # The operands from the top are memory offset, source offset and byte count.
                source, source_length = frame.data, frame.data_length
                if operation == Op.CODECOPY:
                    source, source_length = bytecode, code_length
                offset, count = load256(second), load256(top - 96)
                if operation == Op.RETURNDATACOPY:
                    # The latest nested call's output lies between these two pointers.
                    source, source_length = machine.returned, machine.returned_next - machine.returned
                memory_size, gas = expand_memory(machine, memory, memory_size, range_end(load256(first), count), gas)
                gas_cost = GAS_COPY_WORD * words_of(u64(count))
                if gas == NO_GAS or gas < gas_cost:
                    return OUT_OF_GAS
                gas -= gas_cost
                # The first test catches an offset so large that the sum could wrap around.
                if operation == Op.RETURNDATACOPY and (offset >> 64 != 0 or u256(source_length) < offset + count):
                    return OUT_OF_BOUNDS
                if count != 0:
                    copy_padded(memory + u64(load256(first)), source, source_length, offset, u64(count))
                top -= 96
            case Op.CODESIZE:
                store256(top, u256(code_length))
                top += WORD_BYTES
            case Op.GASPRICE:
                store256(top, machine.price)  # the effective price in wei per gas
                top += WORD_BYTES
            case Op.EXTCODECOPY:
                if is_nearly_full(machine):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_room(machine, 0)
                account = account_at(machine, load256(first) & ADDRESS_MASK)
                if not u64(account):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ASK_ACCOUNT
                if has_code(account) and not u64(account.code):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_code(machine, account)
                # The operands from the top are address, memory offset, code offset and byte count.
                count = load256(top - 128)
                memory_size, gas = expand_memory(machine, memory, memory_size, range_end(load256(second), count), gas)
                gas_cost = GAS_COPY_WORD * words_of(u64(count)) + access_account(machine, account)
                if gas == NO_GAS or gas < gas_cost:
                    return OUT_OF_GAS
                gas -= gas_cost
                if count != 0:
                    source, source_length = memory, 0  # without code, only zeros are copied and any pointer will do
                    if has_code(account):
                        source, source_length = account.code.text, account.code.length
                    copy_padded(memory + u64(load256(second)), source, source_length, load256(top - 96), u64(count))
                top -= 128
            case Op.RETURNDATASIZE:
                store256(top, u256(machine.returned_next - machine.returned))
                top += WORD_BYTES
            case Op.BLOCKHASH:
                number = load256(first)
                block_hash: u256 = 0
                if number < machine.number and number + HASHES_KEPT >= machine.number:
                    # The cache has 256 entries, indexed by the block number's lowest byte.
                    # An entry is two words: the block number plus one (0 if unused), and the hash.
                    cache_entry = machine.hashes + 64 * (u64(number) & 0xFF)
                    if load256(cache_entry) != number + 1:
                        machine.wanted = number  # the request's argument
                        _save_registers(frame, pc, gas_before, top, memory_size)
                        return ASK_BLOCK_HASH
                    block_hash = load256(cache_entry + 32)
                store256(first, block_hash)
            case Op.COINBASE:
                store256(top, machine.beneficiary)
                top += WORD_BYTES
            case Op.TIMESTAMP:
                store256(top, machine.timestamp)
                top += WORD_BYTES
            case Op.NUMBER:
                store256(top, machine.number)
                top += WORD_BYTES
            case Op.PREVRANDAO:
                store256(top, machine.random)
                top += WORD_BYTES
            case Op.GASLIMIT:
                store256(top, machine.gas_limit)
                top += WORD_BYTES
            case Op.CHAINID:
                store256(top, machine.chain_id)
                top += WORD_BYTES
            case Op.SELFBALANCE:
                store256(top, frame.account.balance)
                top += WORD_BYTES
            case Op.BASEFEE:
                store256(top, machine.base_fee)
                top += WORD_BYTES
            case Op.BLOBHASH:
                index = load256(first)
                # `blobs` points to the versioned hashes of the transaction's blobs (EIP-4844).
                in_range = index < u256(machine.blob_count)
                store256(first, load256(machine.blobs + 32 * u64(index)) if in_range else 0)
            case Op.BLOBBASEFEE:
                store256(top, machine.blob_base_fee)
                top += WORD_BYTES
            case Op.POP:
                top = first
            case Op.MLOAD:
                offset = load256(first)
                memory_size, gas = expand_memory(machine, memory, memory_size, range_end(offset, 32), gas)
                if gas == NO_GAS:
                    return OUT_OF_GAS
                store256(first, swap_bytes(load256(memory + u64(offset))))
            case Op.MSTORE:
                offset = load256(first)
                memory_size, gas = expand_memory(machine, memory, memory_size, range_end(offset, 32), gas)
                if gas == NO_GAS:
                    return OUT_OF_GAS
                store256(memory + u64(offset), swap_bytes(load256(second)))
                top = second
            case Op.MSTORE8:
                offset = load256(first)
                memory_size, gas = expand_memory(machine, memory, memory_size, range_end(offset, 1), gas)
                if gas == NO_GAS:
                    return OUT_OF_GAS
                store8(memory + u64(offset), load64(second))  # the item's lowest byte
                top = second
            case Op.SLOAD:
                if is_nearly_full(machine):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_room(machine, 0)
                slot = slot_at(machine, frame.account, load256(first))
                if not u64(slot):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ASK_SLOT
                gas_cost = access_slot(machine, slot)
                if gas < gas_cost:
                    return OUT_OF_GAS
                gas -= gas_cost
                store256(first, slot.value)
            case Op.SSTORE:
                if frame.static:
                    return WRITE_PROTECTED
                # EIP-2200: the stipend, the free gas that comes with a payment, must not suffice for a write.
                if machine.fork >= Fork.ISTANBUL and gas <= STIPEND:
                    return OUT_OF_GAS
                if is_nearly_full(machine):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_room(machine, 0)
                slot = slot_at(machine, frame.account, load256(first))
                if not u64(slot):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ASK_SLOT
                # `write_slot` also charges the gas and adjusts the refund.
                gas = write_slot(machine, frame.account, slot, load256(second), gas)
                if gas == NO_GAS:
                    return OUT_OF_GAS
                top = second
            case Op.JUMP:
                target = load256(first)
                # `jumps` has one byte for each byte of code, which is 1 at a valid JUMPDEST.
                if target >= u256(code_length) or not load8(frame.code.jumps + u64(target)):
                    return INVALID_JUMP
                pc = u64(target)
                top = first
                continue
            case Op.JUMPI:
                target = load256(first)
                top = second
                if load256(second) != 0:  # the condition; popping has not erased it
                    if target >= u256(code_length) or not load8(frame.code.jumps + u64(target)):
                        return INVALID_JUMP
                    pc = u64(target)
                    continue
            case Op.PC:
                store256(top, u256(pc))
                top += WORD_BYTES
            case Op.MSIZE:
                store256(top, u256(memory_size))
                top += WORD_BYTES
            case Op.GAS:
                store256(top, u256(gas))
                top += WORD_BYTES
            case Op.JUMPDEST:
                pass
            case Op.TLOAD:
                if is_nearly_full(machine):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_room(machine, 0)
                # `transient_at` creates a missing slot, so it never returns null.
                store256(first, transient_at(machine, frame.account, load256(first)).value)
            case Op.TSTORE:
                if frame.static:
                    return WRITE_PROTECTED
                if is_nearly_full(machine):
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_room(machine, 0)
                slot = transient_at(machine, frame.account, load256(first))
                journalled_store256(machine, address_of(slot.value), load256(second))  # a revert undoes this
                top = second
            case Op.MCOPY:
                to, offset, count = load256(first), load256(second), load256(top - 96)  # destination, source, bytes
                memory_size, gas = expand_memory(
                    machine, memory, memory_size, range_end(to if to > offset else offset, count), gas
                )
                gas_cost = GAS_COPY_WORD * words_of(u64(count))
                if gas == NO_GAS or gas < gas_cost:
                    return OUT_OF_GAS
                gas -= gas_cost
                if count != 0:
                    copy(memory + u64(to), memory + u64(offset), u64(count))
                top -= 96
            case Op.PUSH0:
                store256(top, 0)
                top += WORD_BYTES
            case Op.PUSH1:
                pc += 1
                store256(top, u256(load8(bytecode + pc)))
                top += WORD_BYTES
            case Op.PUSH2:
                store256(top, u256((load8(bytecode + pc + 1) << 8) | load8(bytecode + pc + 2)))
                pc += 2
                top += WORD_BYTES
            case _ if operation in PUSHES:  # PUSH3 to PUSH32; the cases above are shortcuts
                width = operation - Op.PUSH0
                # Read 32 bytes, which the code's padding allows, and keep the first `width` of them.
                store256(top, swap_bytes(load256(bytecode + pc + 1)) >> (256 - 8 * width))
                pc += width
                top += WORD_BYTES
            case _ if operation in DUPS:
                store256(top, load256(top - 32 * (operation - Op.DUP1 + 1)))
                top += WORD_BYTES
            case _ if operation in SWAPS:
                other = first - 32 * (operation - Op.SWAP1 + 1)
                top_value = load256(first)
                store256(first, load256(other))
                store256(other, top_value)
            case _ if operation in LOGS:
                if frame.static:
                    return WRITE_PROTECTED
                offset, count = load256(first), load256(second)
                # The request below may repeat this instruction. With `memory_size` raised, the growth would be free.
                new_size, gas_left = expand_memory(machine, memory, memory_size, range_end(offset, count), gas)
                gas_cost = GAS_LOG_BYTE * u64(count)  # the fixed gas has paid for the topics
                if gas_left == NO_GAS or gas_left < gas_cost:
                    return OUT_OF_GAS
                # The log buffer must have room for the data; the reserve STEP_BYTES covers header and topics.
                if machine.logs_next + u64(count) + STEP_BYTES > machine.logs_end:
                    _save_registers(frame, pc, gas_before, top, memory_size)
                    return ask_room(machine, u64(count))
                memory_size, gas = new_size, gas_left - gas_cost
                topic_count = operation - Op.LOG0
                _append_log(machine, frame.address, topic_count, second, memory + u64(offset), u64(count))
                top = second - 32 * topic_count
            case Op.STOP:
                frame.output_length = 0
                _save_registers(frame, pc, gas, top, memory_size)
                return STOPPED
            case Op.RETURN | Op.REVERT:
                offset, count = load256(first), load256(second)
                memory_size, gas = expand_memory(machine, memory, memory_size, range_end(offset, count), gas)
                if gas == NO_GAS:
                    return OUT_OF_GAS
                frame.output = memory + u64(offset)
                frame.output_length = u64(count)
                _save_registers(frame, pc, gas, top, memory_size)
                return RETURNED if operation == Op.RETURN else REVERTED
            case _:  # calls, creations and SELFDESTRUCT
                _save_registers(frame, pc, gas_before, top, memory_size)
                return ENTER
        pc += 1


def _append_log(machine: Machine, address: u256, topic_count: u64, topics_top: u64, source: u64, length: u64) -> None:
    """Append to the log buffer a `LogHead`, the topics (stack items below `topics_top`) and the data at `source`."""
    head = LogHead(machine.logs_next)  # a pointer cast of the buffer's first free address
    head.address = swap_bytes(address)
    head.topics = topic_count
    head.length = length
    cursor = machine.logs_next + LogHead.size
    for index in range(topic_count):
        store256(cursor, swap_bytes(load256(topics_top - 32 * index - 32)))
        cursor += 32
    copy(cursor, source, length)
    machine.logs_next = cursor + ((length + 7) & (0 - u64(8)))  # rounds up to a multiple of 8; the mask is ~7
