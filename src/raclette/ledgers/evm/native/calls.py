"""Entry to and exit from call frames in the compiled EVM: calls, contract creation and SELFDESTRUCT.

Calls do not recurse. Frames lie in an array, and the interpreter runs whichever `machine.frame` points to.
`execute_call_opcode` pushes a child frame and returns; `finish_frame` later pops it and gives the caller its result.

These functions are compiled to machine code (`raclette.primitives.kernel`), so read them like C:

- A record such as `Account` is a pointer: `Account(n)` casts, and `not u64(account)` tests for null. A raw pointer is a
  u64, and `address_of(field)` gives one. An Ethereum address is a u256.
- Stack items have 32 bytes; the top one is at `frame.top - 32`, the next at `frame.top - 64`.
- Loads and stores are little-endian; `swap_bytes` converts to and from Ethereum's big-endian order.
- A buffer such as `machine.logs` or `machine.returned` (the return data) is filled up to `…_next` and ends at `…_end`.

Most functions return a status: CONTINUE, an *ending* (how the frame ended, such as OUT_OF_GAS), or a request (ASK_*) to
the *host*, the Python side, to load state or make *room* in a buffer. After a request the instruction starts over, so
it must not yet have changed the frame, the logs or an account, not even by warming it. The exceptions are the requests
of `begin_call` and `finish_frame`, after which execution resumes in `finish_frame`.

Imported helpers:

- `account_at` returns null for an account that is not loaded, and notes its address for ASK_ACCOUNT.
- `access_account` warms an account, and returns the extra gas if it was cold (EIP-2929).
- `touch` makes an account exist; from EIP-161 on it is deleted again if it is empty after the transaction.
- `journalled_store…` writes a field and logs the old value, which `undo` restores on a revert.
- `expand_memory` zeroes unused memory and returns (new size, gas left or NO_GAS). It may precede a request.
"""

from __future__ import annotations

from raclette.chain.receipt import CREATE, CREATE2, SELF_DESTRUCT, TRANSFER
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native.layout import (
    ADDRESS_TAKEN,
    ASK_ACCOUNT,
    ASK_PRECOMPILE,
    CODE_TOO_LARGE,
    CONTINUE,
    CREATION_NOT_PERMITTED,
    INITCODE_TOO_LARGE,
    INVALID_CODE,
    MOVE,
    NO_GAS,
    OUT_OF_GAS,
    RETURNED,
    REVERTED,
    STEP_BYTES,
    STOPPED,
    WRITE_PROTECTED,
    Account,
    Code,
    Frame,
    LogHead,
    Machine,
)
from raclette.ledgers.evm.native.memory import expand_memory, range_end, words_of
from raclette.ledgers.evm.native.precompiles import run_precompile
from raclette.ledgers.evm.native.state import (
    access_account,
    account_at,
    ask_code,
    ask_room,
    has_code,
    is_absent_or_empty,
    is_nearly_full,
    is_precompile,
    journalled_store64,
    journalled_store256,
    set_balance,
    touch,
    transfer,
    undo,
)
from raclette.ledgers.evm.opcodes import Op
from raclette.ledgers.evm.schedule import (
    DEPTH_MAX,
    GAS_CALL_VALUE,
    GAS_CODE_BYTE,
    GAS_COLD_ACCOUNT,
    GAS_NEW_ACCOUNT,
    STACK_MAX,
    STIPEND,
)
from raclette.primitives.kernel import (
    address_of,
    copy,
    exported,
    fill,
    inline,
    load8,
    load64,
    load256,
    scratch,
    store8,
    store256,
    swap_bytes,
    u64,
    u256,
)
from raclette.primitives.kernel.keccak import keccak

STACK_BYTES = 32 * (STACK_MAX + 8)  # of each frame, with a margin of eight items
ADDRESS_MASK = 2**160 - 1
CODE_BYTES_MAX = 24_576  # EIP-170
INIT_BYTES_MAX = 49_152  # EIP-3860
NONCE_END = 2**64 - 1  # EIP-2681: an account with this nonce cannot raise it further
# Zero bytes that follow all bytecode. A truncated last PUSH reads its operand from them, and the next zero is a STOP.
CODE_PADDING_BYTES = 64


def execute_call_opcode(machine: Machine, frame: Frame) -> u64:
    """Execute a call, creation or SELFDESTRUCT; return CONTINUE, the frame's ending or a request to the host."""
    # An instruction needs STEP_BYTES free in each buffer that it appends to.
    if is_nearly_full(machine) or machine.logs_next + STEP_BYTES > machine.logs_end:
        return ask_room(machine, 0)  # no bytes are needed beyond that reserve
    operation = load8(frame.code.text + frame.pc)  # `text` points to the bytecode
    match operation:
        case Op.CREATE | Op.CREATE2:
            return _create(machine, frame, operation)
        case Op.SELFDESTRUCT:
            return _self_destruct(machine, frame)
        case _:
            return _call(machine, frame, operation)


# Calls


def require_code(machine: Machine, account: Account) -> u64:
    """Return CONTINUE if the code for a call of this account is loaded, else the request to the host."""
    if not has_code(account):
        return CONTINUE
    if not u64(account.code):
        return ask_code(machine, account)
    # If the code `delegates` (EIP-7702), the code of the account at `target` runs instead and must be loaded too.
    if machine.fork < Fork.PRAGUE or not account.code.delegates:
        return CONTINUE
    delegate = account_at(machine, account.code.target)
    if not u64(delegate):
        return ASK_ACCOUNT
    if has_code(delegate) and not u64(delegate.code):
        return ask_code(machine, delegate)
    return CONTINUE


def code_to_run(machine: Machine, account: Account) -> Code:
    """Return the code that a call of this account runs, or 0. Follows at most one delegation (EIP-7702).

    `require_code` must have returned CONTINUE for the account.
    """
    if not has_code(account):
        return Code(0)
    if machine.fork < Fork.PRAGUE or not account.code.delegates:
        return account.code
    if is_precompile(machine, account.code.target):
        return Code(0)
    delegate = account_at(machine, account.code.target)
    return delegate.code if has_code(delegate) else Code(0)


def _call(machine: Machine, frame: Frame, operation: u64) -> u64:
    """Execute CALL, CALLCODE, DELEGATECALL or STATICCALL up to the start of the child frame.

    Operands, with their distance in bytes:

        below `top`:         gas (32), address (64), and only for CALL and CALLCODE the value (96)
        below `ranges_top`:  input offset (32) and length (64), output offset (96) and length (128)
    """
    top = frame.top
    target = load256(top - 64) & ADDRESS_MASK
    account = account_at(machine, target)
    if not u64(account):
        return ASK_ACCOUNT
    status = require_code(machine, account)
    if status != CONTINUE:
        return status
    with_value = operation in (Op.CALL, Op.CALLCODE)
    value = load256(top - 96) if with_value else 0
    if operation == Op.CALL and frame.static and value != 0:
        return WRITE_PROTECTED
    ranges_top = top - 96 if with_value else top - 64
    gas = frame.gas - (load_rule(machine, operation) & 0xFFFFFFFF)  # deduct the opcode's fixed gas
    # Grow the memory over the input, then the output. The frame gets the new size and gas only further down.
    memory_size, gas = expand_memory(
        machine, frame.memory, frame.memory_size, range_end(load256(ranges_top - 32), load256(ranges_top - 64)), gas
    )
    if gas != NO_GAS:
        memory_size, gas = expand_memory(
            machine, frame.memory, memory_size, range_end(load256(ranges_top - 96), load256(ranges_top - 128)), gas
        )
    if gas == NO_GAS:
        return OUT_OF_GAS
    # Charge for the account access, the value transfer and a new account. From here on the instruction has effects.
    gas_cost = access_account(machine, account) + _access_delegate(machine, account)
    if value != 0:
        gas_cost += GAS_CALL_VALUE
    if operation == Op.CALL and _creates_account(machine, account, value):
        gas_cost += GAS_NEW_ACCOUNT
    if gas < gas_cost:
        return OUT_OF_GAS
    gas -= gas_cost
    # Forward the requested gas, but at most 63/64 of what is left (EIP-150).
    child_gas = gas - gas // 64
    if load256(top - 32) < u256(child_gas):
        child_gas = u64(load256(top - 32))
    # Before EIP-150 the requested gas is not capped, and asking for too much fails.
    elif machine.fork < Fork.TANGERINE:
        if load256(top - 32) > u256(gas):
            return OUT_OF_GAS
        child_gas = u64(load256(top - 32))
    frame.gas = gas - child_gas
    frame.memory_size = memory_size
    frame.top = ranges_top - 128  # pops all operands; they stay readable until the result is pushed
    frame.pc += 1
    if value != 0:
        child_gas += STIPEND  # extra gas that is not deducted from the caller's
    child = _push_frame(machine, frame, child_gas)
    child.data = frame.memory + u64(load256(ranges_top - 32))
    child.data_length = u64(load256(ranges_top - 64))
    child.result = u64(load256(ranges_top - 96))  # where in the caller's memory the output goes
    child.result_length = u64(load256(ranges_top - 128))
    child.static = 1 if operation == Op.STATICCALL else frame.static
    child.code = code_to_run(machine, account)
    child.address = target
    child.account = account
    child.caller = frame.address
    child.value = value
    if operation in (Op.CALLCODE, Op.DELEGATECALL):  # these run the target's code on the caller's account
        child.address = frame.address
        child.account = frame.account
    if operation == Op.DELEGATECALL:
        child.caller = frame.caller
        child.value = frame.value
    if child.depth > DEPTH_MAX or (value != 0 and frame.account.balance < value):
        return _resume_caller(machine, frame, child, 0)  # 0: the call fails, but the caller goes on
    if operation == Op.CALL and value != 0:
        _record_move(machine, TRANSFER, frame.address, target, value)
        transfer(machine, frame.account, account, value)
    elif operation in (Op.CALL, Op.STATICCALL):
        touch(machine, account)
    return begin_call(machine, target)


def _record_move(machine: Machine, kind: u64, sender: u256, receiver: u256, value: u256) -> None:
    """Record a value transfer or creation for the receipt. It is kept among the logs, so a revert drops it too."""
    head = LogHead(machine.logs_next)
    head.address = swap_bytes(sender)
    head.topics = MOVE + kind  # more topics than any log has, which tells this entry from a log
    head.length = 0  # no log data; readers know that receiver and value follow
    body_at = machine.logs_next + LogHead.size
    store256(body_at, swap_bytes(receiver))
    store256(body_at + 32, swap_bytes(value))
    machine.logs_next = body_at + 64


@inline
def load_rule(machine: Machine, operation: u64) -> u64:
    """Return an opcode's packed rule in this fork: its fixed gas in the low 32 bits, and stack limits above."""
    return load64(machine.rules + 8 * operation)


def _access_delegate(machine: Machine, account: Account) -> u64:
    """Warm the account's delegate (EIP-7702) and return the gas for that access; 0 if there is no delegate."""
    if machine.fork < Fork.PRAGUE or not has_code(account) or not account.code.delegates:
        return 0
    return 100 + access_account(machine, account_at(machine, account.code.target))  # 100 is the gas of a warm access


@inline
def _creates_account(machine: Machine, account: Account, value: u256) -> bool:
    """Return whether the call creates an account; since EIP-161 that needs a value."""
    if machine.fork >= Fork.SPURIOUS:
        return value != 0 and is_absent_or_empty(account)
    return not account.exists


def _push_frame(machine: Machine, frame: Frame, gas: u64) -> Frame:
    """Push a child frame, whose memory follows the caller's."""
    child = Frame(u64(frame) + Frame.size)
    fill(u64(child), 0, Frame.size)
    child.depth = frame.depth + 1
    child.gas = gas
    child.stack = frame.stack + STACK_BYTES
    child.top = child.stack
    child.memory = frame.memory + frame.memory_size
    take_checkpoint(machine, child)
    machine.frame = child
    machine.returned_next = machine.returned  # clears the return data
    return child


def take_checkpoint(machine: Machine, frame: Frame) -> None:
    """Record the checkpoint to which the frame reverts."""
    frame.journal_mark = machine.journal_next - machine.journal
    frame.refund_mark = machine.refund
    frame.log_mark = machine.logs_next - machine.logs


def begin_call(machine: Machine, target: u256) -> u64:
    """Start the new frame, which calls the address `target`. A frame without code ends at once."""
    frame = machine.frame
    if is_precompile(machine, target):
        ending = run_precompile(machine, frame, u64(target))
        if ending:  # 0 means that the precompile has not run
            return finish_frame(machine, ending)
        # This precompile has no compiled version, so pass its address, gas and input to the host.
        machine.wanted = target
        machine.call_gas = frame.gas
        machine.call_data = frame.data
        machine.call_length = frame.data_length
        return ASK_PRECOMPILE
    if not u64(frame.code):
        return finish_frame(machine, STOPPED)
    return CONTINUE


# Leaving a frame


def finish_frame(machine: Machine, ending: u64) -> u64:
    """End the running frame: keep or revert its changes and resume the caller.

    After the outermost frame, `machine.frame` is null. If the host must first enlarge a buffer, `machine.pending` keeps
    the ending, with which this function is then called again.
    """
    frame = machine.frame
    machine.pending = ending
    # The output replaces the previous return data, so it is compared with the whole buffer.
    if frame.output_length + STEP_BYTES > machine.returned_end - machine.returned:
        return ask_room(machine, frame.output_length)
    if frame.creates and (ending in (STOPPED, RETURNED)):
        # Check for room again: a thousand nested creations may end in a row, with no other check between them. Code
        # needs twice its length, because of its map of jump destinations.
        if is_nearly_full(machine) or machine.codes + 2 * frame.output_length + STEP_BYTES > machine.codes_end:
            return ask_room(machine, 2 * frame.output_length)
        ending = _deposit_code(machine, frame, 0 if ending == STOPPED else frame.output_length)
    machine.pending = 0  # no request can follow any more
    succeeded = ending in (STOPPED, RETURNED)
    if not succeeded:
        undo(machine, frame.journal_mark)
        machine.refund = frame.refund_mark
        machine.logs_next = machine.logs + frame.log_mark
        if ending != REVERTED:
            frame.gas = 0
    # Only the transaction's sender receives the code of a new contract as output; a creating frame does not.
    returns_output = ending == REVERTED or (ending == RETURNED and (not frame.creates or frame.depth == 0))
    length = frame.output_length if returns_output else 0
    copy(machine.returned, frame.output, length)
    machine.returned_next = machine.returned + length
    if frame.depth == 0:
        machine.ending = ending
        machine.frame = Frame(0)
        return CONTINUE
    return _resume_caller(machine, Frame(u64(frame) - Frame.size), frame, 1 if succeeded else 0)


def _resume_caller(machine: Machine, caller: Frame, child: Frame, succeeded: u64) -> u64:
    """Resume the caller: return the unused gas, push the result, and copy the output to its memory."""
    machine.frame = caller
    caller.gas += child.gas
    result = u256(succeeded)
    if child.creates and succeeded:
        result = child.address
    store256(caller.top, result)
    caller.top += 32
    available = machine.returned_next - machine.returned
    copy_length = child.result_length if child.result_length < available else available
    if copy_length:
        copy(caller.memory + child.result, machine.returned, copy_length)
    return CONTINUE


def _deposit_code(machine: Machine, frame: Frame, length: u64) -> u64:
    """Validate, charge and store a creation's output as the account's code; return the frame's ending."""
    fork = machine.fork
    gas_cost = GAS_CODE_BYTE * length
    if frame.gas < gas_cost:
        if fork >= Fork.HOMESTEAD:  # EIP-2
            return OUT_OF_GAS
        frame.output_length = 0  # before Homestead, the contract is created without code
        return RETURNED
    if length > CODE_BYTES_MAX and fork >= Fork.SPURIOUS:
        return CODE_TOO_LARGE
    if length and load8(frame.output) == 0xEF and fork >= Fork.LONDON:  # EIP-3541
        return INVALID_CODE
    frame.gas -= gas_cost
    if length:
        code = store_code(machine, frame.output, length)
        journalled_store64(machine, address_of(frame.account.code), u64(code))
        journalled_store256(machine, address_of(frame.account.code_hash), code.hash)
    return RETURNED


# Creation


def _create(machine: Machine, frame: Frame, operation: u64) -> u64:
    """Execute CREATE or CREATE2 up to the start of the child frame."""
    if frame.static:
        return WRITE_PROTECTED
    if not machine.may_create:
        return CREATION_NOT_PERMITTED
    fork = machine.fork
    value, offset, length_operand = load256(frame.top - 32), load256(frame.top - 64), load256(frame.top - 96)
    gas = frame.gas - (load_rule(machine, operation) & 0xFFFFFFFF)  # deduct the opcode's fixed gas
    memory_size, gas = expand_memory(machine, frame.memory, frame.memory_size, range_end(offset, length_operand), gas)
    length = u64(length_operand)
    # Gas per word of init code: 6 for hashing it (EIP-1014), and 2 by EIP-3860.
    gas_cost = (6 if operation == Op.CREATE2 else 0) + (2 if fork >= Fork.SHANGHAI else 0)
    gas_cost *= words_of(length)
    # `begin_creation` will copy the init code behind this frame's memory. If the region that all frames share is too
    # small for that, it counts as a lack of gas, as in `expand_memory`.
    if gas == NO_GAS or gas < gas_cost or frame.memory + memory_size + code_record_bytes(length) > machine.memory_end:
        return OUT_OF_GAS
    if fork >= Fork.SHANGHAI and length > INIT_BYTES_MAX:
        return INITCODE_TOO_LARGE
    gas -= gas_cost
    init_code = frame.memory + u64(offset)
    address = (
        address_by_salt(frame.address, load256(frame.top - 128), init_code, length)
        if operation == Op.CREATE2
        else address_by_nonce(frame.address, frame.account.nonce)
    )
    account = account_at(machine, address)
    if not u64(account):
        return ASK_ACCOUNT
    frame.memory_size = memory_size
    frame.pc += 1
    frame.top -= 128 if operation == Op.CREATE2 else 96  # pops value, offset, length, and CREATE2's salt
    machine.returned_next = machine.returned  # clears the return data
    # In these cases the creation pushes 0 and the creator goes on.
    if frame.depth >= DEPTH_MAX or frame.account.balance < value or frame.account.nonce == NONCE_END:
        frame.gas = gas
        store256(frame.top, 0)
        frame.top += 32
        return CONTINUE
    child_gas = gas - gas // 64 if fork >= Fork.TANGERINE else gas
    frame.gas = gas - child_gas
    touch(machine, frame.account)
    journalled_store64(machine, address_of(frame.account.nonce), frame.account.nonce + 1)
    access_account(machine, account)  # the new address becomes warm free of charge
    child = _push_frame(machine, frame, child_gas)
    child.address = address
    child.account = account
    child.caller = frame.address
    child.value = value
    _record_move(machine, CREATE2 if operation == Op.CREATE2 else CREATE, frame.address, address, value)
    return begin_creation(machine, frame.account, init_code, length)


def begin_creation(machine: Machine, creator: Account, source: u64, length: u64) -> u64:
    """Start the new frame as a creation with the init code at `source`, and transfer `frame.value`.

    The code is copied in front of the frame's memory, and so is freed with it.
    """
    frame = machine.frame
    frame.creates = 1
    frame.code = build_code_at(frame.memory, source, length)
    frame.memory += code_record_bytes(length)
    account = frame.account
    # An address with a nonce, code or storage is taken; `blank` means that the storage is known to be empty.
    if account.nonce or has_code(account) or (account.exists and not account.blank):  # EIP-684, EIP-7610
        return finish_frame(machine, ADDRESS_TAKEN)
    touch(machine, account)
    # `created`, like `destroyed`, holds the number of the transaction in which that happened.
    journalled_store64(machine, address_of(account.created), machine.transaction)
    if machine.fork >= Fork.SPURIOUS:
        journalled_store64(machine, address_of(account.nonce), 1)
    transfer(machine, creator, account, frame.value)
    return CONTINUE


def address_by_nonce(creator: u256, nonce: u64) -> u256:
    """Return the last 20 bytes of keccak256(rlp([creator, nonce]))."""
    buffer = scratch(64)  # 64 bytes on the stack
    nonce_bytes: u64 = 0
    while nonce_bytes < 8 and nonce >> (8 * nonce_bytes) != 0:
        nonce_bytes += 1
    is_one_byte = nonce < 0x80
    nonce_rlp_bytes = 1 if is_one_byte else nonce_bytes + 1
    store8(buffer, 0xC0 + 21 + nonce_rlp_bytes)  # RLP prefix of the list; the address takes 21 bytes with its prefix
    store8(buffer + 1, 0x94)  # RLP prefix of a 20-byte string
    store256(buffer + 2, swap_bytes(creator << 96))  # the shift puts the 20 address bytes first
    if is_one_byte:
        store8(buffer + 22, nonce if nonce else 0x80)  # RLP writes 0 as the empty string
    else:
        store8(buffer + 22, 0x80 + nonce_bytes)
        for index in range(nonce_bytes):
            store8(buffer + 23 + index, nonce >> (8 * (nonce_bytes - 1 - index)))
    keccak(buffer, 22 + nonce_rlp_bytes, buffer)  # (input, its length, output)
    return u256(swap_bytes(load256(buffer))) & ADDRESS_MASK


def address_by_salt(creator: u256, salt: u256, source: u64, length: u64) -> u256:
    """Return the last 20 bytes of keccak256(0xff | creator | salt | keccak256(init code)) (EIP-1014)."""
    buffer = scratch(96)  # the four parts begin at 0, 1, 21 and 53, and end at 85
    store8(buffer, 0xFF)
    store256(buffer + 1, swap_bytes(creator << 96))
    store256(buffer + 21, swap_bytes(salt))
    keccak(source, length, buffer + 53)
    keccak(buffer, 85, buffer)
    return u256(swap_bytes(load256(buffer))) & ADDRESS_MASK


def store_code(machine: Machine, source: u64, length: u64) -> Code:
    """Copy and hash code that lasts until the end of the block. The caller has checked for room."""
    code = build_code_at(machine.codes, source, length)  # `codes` is the next free address for new code
    machine.codes += code_record_bytes(length)
    digest = scratch(32)
    keccak(source, length, digest)
    code.hash = swap_bytes(load256(digest))
    return code


@inline
def code_record_bytes(length: u64) -> u64:
    """Return the bytes for a `Code` record with its bytecode, padding and jump map, rounded up to 32."""
    return (Code.size + 2 * length + CODE_PADDING_BYTES + 31) & (0 - u64(32))  # the mask clears the low five bits


def build_code_at(record_at: u64, source: u64, length: u64) -> Code:
    """Build an analysed `Code` at the address `record_at` from the bytecode at `source`. Its hash is not set."""
    code = Code(record_at)
    code.length = length
    code.text = record_at + Code.size
    code.jumps = code.text + length + CODE_PADDING_BYTES
    copy(code.text, source, length)
    fill(code.text + length, 0, CODE_PADDING_BYTES)
    analyse(code)
    return code


@exported
def analyse(code: Code) -> None:
    """Mark the jump destinations and detect a delegation. `text` (the bytecode), `jumps` and `length` must be set."""
    fill(code.jumps, 0, code.length)
    pc: u64 = 0
    while pc < code.length:
        operation = load8(code.text + pc)
        if operation == Op.JUMPDEST:
            store8(code.jumps + pc, 1)
        if operation >= Op.PUSH1 and operation <= Op.PUSH32:
            pc += operation - Op.PUSH0  # skips the n operand bytes of PUSHn
        pc += 1
    code.delegates = 0
    if code.length == 23:  # EIP-7702: a delegation is 0xef0100 followed by an address
        head = swap_bytes(load256(code.text))
        if head >> 232 == 0xEF0100:  # the first 3 of the 32 bytes
            code.delegates = 1
            code.target = (head >> 72) & ADDRESS_MASK  # the next 20 bytes


# Destruction


def _self_destruct(machine: Machine, frame: Frame) -> u64:
    """Execute SELFDESTRUCT. Since EIP-6780 it deletes only an account created in this transaction."""
    if frame.static:
        return WRITE_PROTECTED
    account = frame.account
    beneficiary = account_at(machine, load256(frame.top - 32) & ADDRESS_MASK)
    if not u64(beneficiary):
        return ASK_ACCOUNT
    fork = machine.fork
    gas_cost = load_rule(machine, Op.SELFDESTRUCT) & 0xFFFFFFFF
    if fork >= Fork.BERLIN:
        # Unlike a call's, this fixed gas includes no warm access, so a cold one costs the full price, not the extra.
        gas_cost += GAS_COLD_ACCOUNT if access_account(machine, beneficiary) else 0
    if fork >= Fork.SPURIOUS:
        gas_cost += GAS_NEW_ACCOUNT if account.balance != 0 and is_absent_or_empty(beneficiary) else 0
    elif fork == Fork.TANGERINE:
        gas_cost += 0 if beneficiary.exists else GAS_NEW_ACCOUNT
    if frame.gas < gas_cost:
        return OUT_OF_GAS
    frame.gas -= gas_cost
    is_deleted = fork < Fork.CANCUN or account.created == machine.transaction
    amount = account.balance
    _record_move(machine, SELF_DESTRUCT, frame.address, beneficiary.key, amount)  # `key` is its address
    transfer(machine, account, beneficiary, amount)
    if is_deleted:
        set_balance(machine, account, 0)  # burns the balance if the account is its own beneficiary
        if account.destroyed != machine.transaction:
            journalled_store64(machine, address_of(account.destroyed), machine.transaction)
            if fork < Fork.LONDON:
                machine.refund += 24_000  # the gas refund for SELFDESTRUCT, which EIP-3529 removed
    frame.output_length = 0
    return finish_frame(machine, STOPPED)
