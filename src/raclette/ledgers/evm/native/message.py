"""One whole transaction in the compiled EVM: checks, payment, the outermost call and the settlement.

These functions are compiled to machine code (`raclette.primitives.kernel`). Records are pointers, so `not u64(account)`
tests for null. An `Order` is a packed transaction. A *free* one is a call without a fee, for which the sender's nonce,
code and funds are not checked.

When state is not loaded or a buffer lacks room, a function returns a request (ASK_*) to the *host*, the Python side.
The host answers and calls `transact` again, which re-enters the current phase, until it returns DONE or a *refusal*: a
code for why the transaction is invalid. Source: Yellow Paper, section 6; EIP-1559, 3529, 3651, 7623, 7702.

`account_at` returns null for an account that is not loaded, and notes its address for the request. A *warm* account or
slot is cheaper to access (EIP-2929). A `Delegation` is an authorization of EIP-7702, by which its signer, the
*authority*, makes its account run another account's code.
"""

from __future__ import annotations

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native.calls import (
    begin,
    begin_creation,
    code_of,
    finish,
    make_code,
    mark,
    runs,
    step,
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
    add,
    ask_code,
    ask_room,
    find,
    has_code,
    is_dead,
    is_tight,
    lacks,
    set_balance,
    take_answer,
    touch,
    transfer,
    warm_up,
)
from raclette.primitives.kernel import copy, exported, fill, inline, load64, scratch, store8, u64, u256

# Values of `machine.phase`. `transact` matches them by number.
ARRIVAL = 0
CHECKS = 1
FIRST_FRAME = 2
FRAMES = 3
SETTLEMENT = 4
# Bytes reserved per access list item or authorization, for its cache entry, delegation code and undo records.
NAMED_BYTES = 1_024
GAS_PER_AUTHORITY_KNOWN = 12_500  # EIP-7702: refund for an authorization whose account exists already


@exported
def transact(machine: Machine, order: Order) -> u64:
    """Run a transaction until it ends or needs the host. `order` must not move in the meantime."""
    take_answer(machine)  # stores the host's answer to the previous request, if there was one
    while True:
        status = CONTINUE
        match machine.phase:
            case 0:  # ARRIVAL
                _accept(machine, order)
            case 1:  # CHECKS
                status = _check(machine)
            case 2:  # FIRST_FRAME
                status = _call_first(machine)
            case 3:  # FRAMES
                status = _run(machine)
            case _:  # SETTLEMENT
                _pay(machine)
                _clear(machine)
                machine.phase = ARRIVAL
                return DONE
        if status != CONTINUE:
            return status


@exported
def credit(machine: Machine, order: Order) -> u64:
    """Mint `value` to the account `to`, as a transaction without a call."""
    take_answer(machine)
    if is_tight(machine):  # a buffer is nearly full
        return ask_room(machine, 0)
    account = account_at(machine, order.to)
    if not u64(account):
        return ASK_ACCOUNT
    _begin(machine)
    set_balance(machine, account, account.balance + order.value)
    _clear(machine)
    return DONE


def _begin(machine: Machine) -> None:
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


def _accept(machine: Machine, order: Order) -> None:
    """Copy the transaction into the machine and compute its prices in this block."""
    copy(u64(machine), u64(order), Order.size)  # a `Machine` begins with the fields of an `Order`
    machine.accesses = u64(order) + Order.size
    machine.delegations = machine.accesses + order.access_count * Access.size
    machine.blobs = machine.delegations + order.delegation_count * Delegation.size
    machine.data = machine.blobs + order.blob_count * 32
    # EIP-1559: the tip is limited to the fee cap minus the base fee.
    max_tip = order.max_fee - machine.base_fee if order.max_fee > machine.base_fee else 0
    machine.price = machine.base_fee + order.max_priority_fee if order.max_priority_fee < max_tip else order.max_fee
    machine.blob_fee = u256(order.blob_gas) * machine.blob_base_fee
    machine.phase = CHECKS


def _check(machine: Machine) -> u64:
    """Load the accounts that the transaction names, validate it and charge the fee."""
    needed = STEP_BYTES + NAMED_BYTES * (machine.access_count + machine.delegation_count)
    if lacks(machine, needed):  # a buffer has fewer free bytes than that
        return ask_room(machine, needed)
    sender, to = account_at(machine, machine.sender), account_at(machine, machine.to)
    if not u64(sender):
        machine.wanted = machine.sender  # `account_at` notes a missing address here, and `to` may have replaced it
        return ASK_ACCOUNT
    if not u64(to):
        return ASK_ACCOUNT
    if not u64(account_at(machine, machine.beneficiary)):
        return ASK_ACCOUNT
    if has_code(sender) and not u64(sender.code):
        return ask_code(machine, sender)
    status = _find_named(machine)
    if status != CONTINUE:
        return status
    if not machine.free:
        refusal = _obstacle(machine, sender)
        if refusal:
            machine.phase = ARRIVAL
            return refusal
    # All requests of this phase are made, so the changes below happen only once.
    _begin(machine)
    if not machine.free:
        set_balance(machine, sender, sender.balance - u256(machine.gas) * machine.price - machine.blob_fee)
        sender.nonce += 1
    else:  # as in the Python interpreter (`evm.plain`), a free call's sender is given the value if it lacks it
        if sender.balance < machine.value:
            set_balance(machine, sender, machine.value)
        # The sender's own authorizations are checked against its incremented nonce.
        if machine.delegation_count:
            set_balance(machine, sender, sender.balance)  # notes that the account changes
            sender.nonce += 1
    _warm_up(machine, sender)
    _delegate(machine)
    machine.phase = FIRST_FRAME
    return CONTINUE


def _obstacle(machine: Machine, sender: Account) -> u64:
    """Return the refusal code for the sender's nonce, code or funds, or 0."""
    if machine.nonce != sender.nonce:
        return NONCE_TOO_LOW if machine.nonce < sender.nonce else NONCE_TOO_HIGH
    is_contract = has_code(sender) and (machine.fork < Fork.PRAGUE or not sender.code.delegates)
    if is_contract and not machine.unlocked:  # EIP-3607, which `unlocked` waives for development
        return SENDER_HAS_CODE
    return INSUFFICIENT_FUNDS if machine.most > sender.balance else 0  # `most` is the maximum cost in wei


def _find_named(machine: Machine) -> u64:
    """Load the accounts of the access list and the authorizations."""
    for index in range(machine.access_count):
        access = Access(machine.accesses + index * Access.size)
        if not u64(account_at(machine, access.address)):
            return ASK_ACCOUNT
    for index in range(machine.delegation_count):
        delegation = Delegation(machine.delegations + index * Delegation.size)
        if not _is_for_here(machine, delegation):
            continue
        authority = account_at(machine, delegation.authority)
        if not u64(authority):
            return ASK_ACCOUNT
        if has_code(authority) and not u64(authority.code):
            return ask_code(machine, authority)
    return CONTINUE


@inline
def _is_for_here(machine: Machine, delegation: Delegation) -> bool:
    """Return whether an authorization is for this chain or for all chains."""
    return delegation.chain_id == 0 or delegation.chain_id == machine.chain_id


def _warm_up(machine: Machine, sender: Account) -> None:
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
            # Find or add the slot's cache entry. Its value is loaded only when an instruction needs it.
            slot = Slot(find(machine, access.slot, account.storage))
            if not u64(slot):
                slot = Slot(add(machine, access.slot, account.storage, Slot.size))
            slot.warm = machine.transaction


def _delegate(machine: Machine) -> None:
    """Apply the valid authorizations and skip the others (EIP-7702)."""
    for index in range(machine.delegation_count):
        delegation = Delegation(machine.delegations + index * Delegation.size)
        if not _is_for_here(machine, delegation):
            continue
        authority = account_at(machine, delegation.authority)
        warm_up(machine, authority)
        if has_code(authority) and not authority.code.delegates:
            continue
        if authority.nonce != delegation.nonce:
            continue
        if authority.exists:
            machine.refund += GAS_PER_AUTHORITY_KNOWN
        touch(machine, authority)  # creates the account if necessary, and marks it as changed
        authority.nonce += 1
        if delegation.address == 0:  # the zero address revokes a delegation
            authority.code_hash = EMPTY_HASH
            authority.code = Code(0)
        else:
            # The account's code becomes 0xef0100 followed by the delegate's address.
            designator = scratch(32)
            store8(designator, 0xEF)
            store8(designator + 1, 1)
            store8(designator + 2, 0)
            for byte in range(20):
                store8(designator + 3 + byte, u64(delegation.address >> u256(152 - 8 * byte)))
            code = make_code(machine, designator, 23)
            authority.code = code
            authority.code_hash = code.hash


# The first frame


def _call_first(machine: Machine) -> u64:
    """Set up and start the outermost frame; return CONTINUE or a request to the host."""
    to = account_at(machine, machine.to)
    if not machine.creates:
        status = code_of(machine, to)  # a request, unless the code to run is already loaded
        if status != CONTINUE:
            return status
    frame = Frame(machine.frames)
    fill(u64(frame), 0, Frame.size)
    frame.gas = machine.gas - machine.intrinsic
    frame.stack = machine.stacks
    frame.top = machine.stacks
    frame.memory = machine.memory
    frame.address = machine.to
    frame.account = to
    frame.caller = machine.sender
    frame.value = machine.value
    mark(machine, frame)  # the checkpoint for a revert
    machine.frame = frame
    machine.phase = FRAMES
    sender = account_at(machine, machine.sender)
    if machine.creates:
        return begin_creation(machine, sender, machine.data, machine.data_length)
    frame.data = machine.data
    frame.data_length = machine.data_length
    frame.code = runs(machine, to)  # the account's code, or that of its delegate; null if there is none
    if u64(frame.code) and to.code.delegates and machine.fork >= Fork.PRAGUE:
        warm_up(machine, account_at(machine, to.code.target))
    transfer(machine, sender, to, machine.value)
    return begin(machine, machine.to)  # deals with a precompile or an account without code; `_run` executes code


def _run(machine: Machine) -> u64:
    """Run frames until the outermost one ends or the host is needed."""
    while u64(machine.frame):
        status = machine.pending  # non-zero if the frame has ended, but had to wait for the host
        if not status:
            status = execute(machine, machine.frame)
            if status == ENTER:  # a call, creation or SELFDESTRUCT
                status = step(machine, machine.frame)
        if status >= STOPPED:  # codes from STOPPED on say how the frame ended
            status = finish(machine, status)  # keeps or reverts the frame's changes, and returns to its caller
        if status != CONTINUE:
            return status
    machine.phase = SETTLEMENT
    return CONTINUE


# The settlement


def _pay(machine: Machine) -> None:
    """Refund unused gas and pay the beneficiary. A free call only reports its gas."""
    frame = Frame(machine.frames)
    used = machine.gas - frame.gas
    max_refund = used // (5 if machine.fork >= Fork.LONDON else 2)  # EIP-3529
    machine.gas_most = machine.floor if used < machine.floor else used  # the gas before refunds
    used -= max_refund if machine.refund > max_refund else machine.refund
    if used < machine.floor:  # the minimum charge for the transaction's data (EIP-7623)
        used = machine.floor
    machine.gas_used = used
    if not machine.free:
        sender = account_at(machine, machine.sender)
        set_balance(machine, sender, sender.balance + u256(machine.gas - used) * machine.price)
        beneficiary = account_at(machine, machine.beneficiary)
        # On a chain that does not burn the base fee, the beneficiary receives it too.
        tip = machine.price - (machine.base_fee if machine.burns else 0)
        set_balance(machine, beneficiary, beneficiary.balance + u256(used) * tip)


def _clear(machine: Machine) -> None:
    """Remove self-destructed accounts, and empty touched ones."""
    cursor = machine.touched
    while cursor < machine.touched_next:
        account = Account(load64(cursor))
        cursor += 8
        # EIP-161. A reverted touch leaves the account in the list, but resets its `touched`.
        remove_if_empty = account.touched == machine.transaction and machine.fork >= Fork.SPURIOUS
        if account.destroyed == machine.transaction or (remove_if_empty and is_dead(account)):
            _remove(account)
            machine.storages += 1
            account.storage = machine.storages  # cached slots are keyed by this number, so a new one drops them


def _remove(account: Account) -> None:
    """Delete an account, including its storage."""
    account.exists = 0
    account.nonce = 0
    account.balance = 0
    account.code_hash = EMPTY_HASH
    account.wiped = 1  # tells the host to delete the stored slots
    account.blank = 1  # slots now read as zero without a request to the host
