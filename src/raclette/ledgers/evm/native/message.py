"""One whole transaction in the compiled EVM: checks, payment, the outermost call and the settlement.

These functions are compiled to machine code (`raclette.primitives.kernel`), and cannot read the database or grow their
buffers. For that they return a request to the *host*, the Python side, which answers and calls `transact` again. The
current phase's function is then called anew, so its work before a request must be safe to repeat. A *status* is:

- CONTINUE: the step is complete. The host never sees this.
- ASK_*: a request, whose argument is in `machine.wanted`.
- DONE: the transaction has run, even if it reverted. `machine.ending` and `machine.gas_used` have the result.
- A *refusal*, such as NONCE_TOO_LOW: the transaction is invalid, and has changed nothing.

Records (layout.py) are pointers: `Frame(address)` is a cast, and `not u64(account)` tests for null. An `Order` is a
packed transaction, a `Frame` one level of the call stack, and the `Machine` all state of the interpreter. A *free*
transaction is a call without a fee, for which the sender's nonce, code and funds are not checked.
Source: Yellow Paper, section 6; EIP-1559, 3529, 3651, 7623, 7702.

`account_at` returns null for an account that is not loaded, and then sets `machine.wanted`. The phase CHECKS loads all
accounts that the transaction names, so later phases do not test those for null.

A *warm* account or storage slot is cheaper to access (EIP-2929). A `Delegation` is an authorization of EIP-7702, by
which its signer, the *authority*, makes its account run the code at `delegation.address`. The authority's
`code.delegates` is then set, and `code.target` is that address.
"""

from __future__ import annotations

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native.calls import (
    begin_call,
    begin_creation,
    code_to_run,
    execute_call_opcode,
    finish_frame,
    require_code,
    store_code,
    take_checkpoint,
)
from raclette.ledgers.evm.native.layout import (
    ASK_ACCOUNT,
    CONTINUE,
    DONE,
    ENTER,
    INSUFFICIENT_FUNDS,
    NONCE_TOO_HIGH,
    NONCE_TOO_LOW,
    SENDER_HAS_CODE,
    STEP_BYTES,
    STOPPED,
    Access,
    Account,
    Code,
    Delegation,
    Frame,
    Machine,
    Order,
    Slot,
)
from raclette.ledgers.evm.native.loop import execute
from raclette.ledgers.evm.native.state import (
    EMPTY_HASH,
    account_at,
    add_entry,
    ask_code,
    ask_room,
    find_entry,
    has_code,
    is_absent_or_empty,
    is_nearly_full,
    lacks_room,
    set_balance,
    store_host_answer,
    touch,
    transfer,
    warm_up,
)
from raclette.primitives.kernel import copy, exported, fill, inline, load64, scratch, store8, u64, u256

# Values of `machine.phase`, in order; each phase's function sets the next. `transact` repeats the numbers, since a bare
# name after `case` would capture instead of compare.
ARRIVAL = 0
CHECKS = 1
FIRST_FRAME = 2
FRAMES = 3
SETTLEMENT = 4
# Bytes reserved per access list item or authorization, for its cache entry, delegation code and undo records.
BYTES_PER_LIST_ITEM = 1_024
REFUND_PER_EXISTING_AUTHORITY = 12_500  # EIP-7702: refund for an authorization whose account exists already


@exported
def transact(machine: Machine, order: Order) -> u64:
    """Run a transaction until it ends or needs the host. `order` must keep its address until the end."""
    store_host_answer(machine)  # takes in the answer to the last request, if any
    while True:
        status = CONTINUE
        match machine.phase:
            case 0:  # ARRIVAL
                _load_transaction(machine, order)
            case 1:  # CHECKS
                status = _validate_and_charge(machine)
            case 2:  # FIRST_FRAME
                status = _start_outermost_frame(machine)
            case 3:  # FRAMES
                status = _run_frames(machine)
            case _:  # SETTLEMENT
                _settle_fee(machine)
                _delete_dead_accounts(machine)
                machine.phase = ARRIVAL
                return DONE
        if status != CONTINUE:
            return status


@exported
def credit(machine: Machine, order: Order) -> u64:
    """Mint `order.value` wei to `order.to`, without running its code. Return DONE or a request."""
    store_host_answer(machine)
    if is_nearly_full(machine):
        return ask_room(machine, 0)  # 0: no bytes are needed beyond the usual reserve
    account = account_at(machine, order.to)
    if not u64(account):
        return ASK_ACCOUNT
    _begin_transaction(machine)
    set_balance(machine, account, account.balance + order.value)
    _delete_dead_accounts(machine)
    return DONE


def _begin_transaction(machine: Machine) -> None:
    """Reset the per-transaction state."""
    # Marks such as `warm`, `touched` and `destroyed` hold a transaction's number, so a new number expires them all.
    machine.transaction += 1
    machine.refund = 0
    # Empty the undo log, the touched accounts, the logs and the return data; `…_next` is a buffer's write position.
    machine.journal_next = machine.journal
    machine.touched_next = machine.touched
    machine.logs_next = machine.logs
    machine.returned_next = machine.returned


# Checks and payment


def _load_transaction(machine: Machine, order: Order) -> None:
    """Copy the transaction into the machine and compute its prices in this block."""
    copy(u64(machine), u64(order), Order.size)  # a `Machine` begins with the fields of an `Order`
    # The order is followed in memory by its access list, authorizations, 32-byte blob hashes and data.
    machine.accesses = u64(order) + Order.size
    machine.delegations = machine.accesses + order.access_count * Access.size
    machine.blobs = machine.delegations + order.delegation_count * Delegation.size
    machine.data = machine.blobs + order.blob_count * 32
    # EIP-1559: the price per gas is min(base_fee + max_priority_fee, max_fee), computed so that nothing wraps around.
    max_tip = order.max_fee - machine.base_fee if order.max_fee > machine.base_fee else 0
    machine.price = machine.base_fee + order.max_priority_fee if order.max_priority_fee < max_tip else order.max_fee
    machine.blob_fee = u256(order.blob_gas) * machine.blob_base_fee
    machine.phase = CHECKS


def _validate_and_charge(machine: Machine) -> u64:
    """Load the accounts that the transaction names, validate it, and charge for its whole gas limit and its blobs."""
    # STEP_BYTES is the free space that a buffer must have before any instruction appends to it.
    needed_bytes = STEP_BYTES + BYTES_PER_LIST_ITEM * (machine.access_count + machine.delegation_count)
    if lacks_room(machine, needed_bytes):
        return ask_room(machine, needed_bytes)
    sender, to = account_at(machine, machine.sender), account_at(machine, machine.to)
    if not u64(sender):
        machine.wanted = machine.sender  # the address to request, which the lookup of `to` may have overwritten
        return ASK_ACCOUNT
    if not u64(to):
        return ASK_ACCOUNT
    if not u64(account_at(machine, machine.beneficiary)):
        return ASK_ACCOUNT
    if has_code(sender) and not u64(sender.code):  # it has a code hash, but the code is not loaded
        return ask_code(machine, sender)
    status = _load_listed_accounts(machine)
    if status != CONTINUE:
        return status
    if not machine.free:
        refusal = _check_sender(machine, sender)
        if refusal:
            machine.phase = ARRIVAL
            return refusal
    # All requests of this phase are made, so the changes below happen only once.
    _begin_transaction(machine)
    if not machine.free:
        set_balance(machine, sender, sender.balance - u256(machine.gas) * machine.price - machine.blob_fee)
        sender.nonce += 1
    else:  # as in the Python interpreter (`evm.plain`), a free call's sender is given the value if it lacks it
        if sender.balance < machine.value:
            set_balance(machine, sender, machine.value)
        # The sender's own authorizations are checked against its incremented nonce.
        if machine.delegation_count:
            set_balance(machine, sender, sender.balance)  # only marks the account as changed
            sender.nonce += 1
    _warm_initial_state(machine, sender)
    _apply_authorizations(machine)
    machine.phase = FIRST_FRAME
    return CONTINUE


def _check_sender(machine: Machine, sender: Account) -> u64:
    """Return the refusal code for the sender's nonce, code or funds; 0 (not CONTINUE) if all are in order."""
    if machine.nonce != sender.nonce:
        return NONCE_TOO_LOW if machine.nonce < sender.nonce else NONCE_TOO_HIGH
    # From Prague on, an account whose code is only a delegation may still send transactions.
    is_contract = has_code(sender) and (machine.fork < Fork.PRAGUE or not sender.code.delegates)
    if is_contract and not machine.unlocked:  # EIP-3607, which `unlocked` waives for development
        return SENDER_HAS_CODE
    return INSUFFICIENT_FUNDS if machine.most > sender.balance else 0  # `most` is the maximum cost in wei


def _load_listed_accounts(machine: Machine) -> u64:
    """Load the accounts of the access list and the authorizations."""
    for index in range(machine.access_count):
        access = Access(machine.accesses + index * Access.size)
        if not u64(account_at(machine, access.address)):
            return ASK_ACCOUNT
    for index in range(machine.delegation_count):
        delegation = Delegation(machine.delegations + index * Delegation.size)
        if not _is_for_this_chain(machine, delegation):
            continue
        authority = account_at(machine, delegation.authority)
        if not u64(authority):
            return ASK_ACCOUNT
        if has_code(authority) and not u64(authority.code):
            return ask_code(machine, authority)
    return CONTINUE


@inline
def _is_for_this_chain(machine: Machine, delegation: Delegation) -> bool:
    """Return whether an authorization is for this chain or for all chains."""
    return delegation.chain_id == 0 or delegation.chain_id == machine.chain_id


def _warm_initial_state(machine: Machine, sender: Account) -> None:
    """Warm the sender, receiver, beneficiary (EIP-3651) and access list. Precompiles are always warm."""
    warm_up(machine, sender)
    warm_up(machine, account_at(machine, machine.to))
    if machine.fork >= Fork.SHANGHAI:
        warm_up(machine, account_at(machine, machine.beneficiary))
    for index in range(machine.access_count):
        access = Access(machine.accesses + index * Access.size)
        account = account_at(machine, access.address)
        warm_up(machine, account)
        if access.is_slot:
            # Find or add the slot's cache entry; `account.storage` is the number under which the account's slots are
            # cached. The value is loaded only when an instruction needs it.
            slot = Slot(find_entry(machine, access.slot, account.storage))
            if not u64(slot):
                slot = Slot(add_entry(machine, access.slot, account.storage, Slot.size))
            slot.warm = machine.transaction


def _apply_authorizations(machine: Machine) -> None:
    """Apply the valid authorizations and skip the others (EIP-7702)."""
    for index in range(machine.delegation_count):
        delegation = Delegation(machine.delegations + index * Delegation.size)
        if not _is_for_this_chain(machine, delegation):
            continue
        authority = account_at(machine, delegation.authority)
        warm_up(machine, authority)
        # An authorization may replace an earlier delegation, but never a contract's code.
        if has_code(authority) and not authority.code.delegates:
            continue
        if authority.nonce != delegation.nonce:
            continue
        if authority.exists:
            machine.refund += REFUND_PER_EXISTING_AUTHORITY
        touch(machine, authority)  # creates the account if necessary, and marks it as changed
        authority.nonce += 1
        if delegation.address == 0:  # the zero address revokes a delegation
            authority.code_hash = EMPTY_HASH
            authority.code = Code(0)
        else:
            # The account's code becomes 0xef0100 followed by the delegate's address.
            designator = scratch(32)  # the address of 32 temporary bytes
            store8(designator, 0xEF)
            store8(designator + 1, 1)
            store8(designator + 2, 0)
            for byte in range(20):  # big-endian: the first of the 20 bytes is at bit 152
                store8(designator + 3 + byte, u64(delegation.address >> u256(152 - 8 * byte)))
            code = store_code(machine, designator, 23)  # 3 bytes of prefix and 20 of address
            authority.code = code
            authority.code_hash = code.hash


# The first frame


def _start_outermost_frame(machine: Machine) -> u64:
    """Set up and start the outermost frame; return CONTINUE or a request to the host."""
    to = account_at(machine, machine.to)  # for a creation, the new contract's account
    if not machine.creates:
        status = require_code(machine, to)  # requests the code, or its delegate's, unless it is loaded
        if status != CONTINUE:
            return status
    frame = Frame(machine.frames)  # the first record of the frame stack
    fill(u64(frame), 0, Frame.size)
    frame.gas = machine.gas - machine.intrinsic  # `intrinsic` is the gas charged before execution
    frame.stack = machine.stacks
    frame.top = machine.stacks  # the operand stack starts empty
    frame.memory = machine.memory
    frame.address = machine.to
    frame.account = to
    frame.caller = machine.sender
    frame.value = machine.value
    take_checkpoint(machine, frame)  # the point to which a failure reverts
    machine.frame = frame
    # From here on, a request resumes in `_run_frames`, so the value is not transferred twice.
    machine.phase = FRAMES
    sender = account_at(machine, machine.sender)
    if machine.creates:
        return begin_creation(machine, sender, machine.data, machine.data_length)
    frame.data = machine.data
    frame.data_length = machine.data_length
    frame.code = code_to_run(machine, to)  # the account's code, or that of its delegate; null if there is none
    if u64(frame.code) and to.code.delegates and machine.fork >= Fork.PRAGUE:
        warm_up(machine, account_at(machine, to.code.target))
    transfer(machine, sender, to, machine.value)
    # This handles a precompile or an account without code. Bytecode runs in the next phase.
    return begin_call(machine, machine.to)


def _run_frames(machine: Machine) -> u64:
    """Run frames until the outermost one ends or the host is needed."""
    while u64(machine.frame):  # the running frame; null once the outermost has finished
        status = machine.pending  # how the frame ended, if `finish_frame` has yet to process that; else 0
        if not status:
            status = execute(machine, machine.frame)
            if status == ENTER:  # a call, creation or SELFDESTRUCT
                status = execute_call_opcode(machine, machine.frame)
        if status >= STOPPED:  # codes from STOPPED on say how the frame ended
            status = finish_frame(machine, status)  # keeps or reverts the frame's changes, and returns to its caller
        if status != CONTINUE:
            return status
    machine.phase = SETTLEMENT
    return CONTINUE


# The settlement


def _settle_fee(machine: Machine) -> None:
    """Refund unused gas and pay the block's beneficiary. A free call only reports its gas."""
    frame = Frame(machine.frames)  # the outermost frame, whose `gas` is what is left
    gas_used = machine.gas - frame.gas
    max_refund = gas_used // (5 if machine.fork >= Fork.LONDON else 2)  # EIP-3529
    machine.gas_most = machine.floor if gas_used < machine.floor else gas_used  # reported: the charge without refunds
    # `machine.refund` is the gas earned back, as by clearing storage slots.
    gas_used -= max_refund if machine.refund > max_refund else machine.refund
    if gas_used < machine.floor:  # the minimum charge for the transaction's data (EIP-7623)
        gas_used = machine.floor
    machine.gas_used = gas_used
    if not machine.free:
        sender = account_at(machine, machine.sender)
        set_balance(machine, sender, sender.balance + u256(machine.gas - gas_used) * machine.price)
        beneficiary = account_at(machine, machine.beneficiary)
        # On a chain that does not burn the base fee, the beneficiary receives it too.
        tip = machine.price - (machine.base_fee if machine.burns else 0)
        set_balance(machine, beneficiary, beneficiary.balance + u256(gas_used) * tip)


def _delete_dead_accounts(machine: Machine) -> None:
    """Delete the accounts that this transaction has self-destructed, or has touched (written to) and left empty."""
    cursor = machine.touched
    while cursor < machine.touched_next:
        account = Account(load64(cursor))
        cursor += 8  # the list holds pointers
        # EIP-161. A reverted touch leaves the account in the list, but resets its `touched`.
        remove_if_empty = account.touched == machine.transaction and machine.fork >= Fork.SPURIOUS
        if account.destroyed == machine.transaction or (remove_if_empty and is_absent_or_empty(account)):
            _delete_account(account)
            machine.storages += 1
            account.storage = machine.storages  # cached slots are keyed by this number, so a new one drops them


def _delete_account(account: Account) -> None:
    """Delete an account, including its storage."""
    account.exists = 0
    account.nonce = 0
    account.balance = 0
    account.code_hash = EMPTY_HASH
    account.wiped = 1  # tells the host to delete the stored slots
    account.blank = 1  # slots now read as zero without a request to the host
