"""The compiled EVM's cache of the accounts and storage slots that a block uses, and its journal for reverts.

These functions are compiled to machine code (`raclette.primitives.kernel`). The *host*, the Python side, calls the
`exported` ones. `Machine` (all state of one block's execution), `Account` and `Slot` are pointers to structs, whose
fields `layout` describes. `Account(x)` and `u64(account)` are casts, 0 is null, and `Account.size` is C's sizeof.

Compiled code can neither read the database nor allocate memory, so it returns a request (ASK_*) to the host. For SLOAD:

1. `slot_at` lacks the value. It puts the key in `machine.wanted` and the address in `machine.about`, and returns null.
2. Its caller returns ASK_SLOT. The host fills in `machine.answer` and `machine.answered`, and resumes the execution.
3. `store_host_answer` caches the value, and the instruction is tried again.

The host allocates these *regions* of memory. Nothing here checks bounds, so callers first test `is_nearly_full`.

- The *arena* holds the cached accounts and slots (*entries*), one after another.
- The *index* is a hash table with linear probing, from (key, group) to an entry. An account has (address, 0). A slot
  has (slot number, `storage` of its account), where `storage` is a serial number from 1 that tells the owners apart.
- The *journal* lists overwritten values, which `undo` restores when a call reverts.

A slot has three values: `initial` (before the block), `original` (before the transaction numbered `since`) and `value`
(now). `warm` and `touched` also hold a transaction's number: they expire when `machine.transaction` counts up.
"""

from __future__ import annotations

from raclette.ledgers.evm.contract import EMPTY_CODE_HASH
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native.layout import (
    ASK_CODE,
    ASK_ROOM,
    NO_GAS,
    STEP_BYTES,
    Account,
    Code,
    Entry,
    Machine,
    Slot,
    WrittenAccount,
    WrittenSlot,
)
from raclette.ledgers.evm.schedule import GAS_COLD_SLOT, GAS_WARM, GAS_WRITE, GAS_WRITE_NEW
from raclette.primitives.kernel import (
    address_of,
    exported,
    fill,
    inline,
    load64,
    load256,
    rotate_left,
    store64,
    store256,
    swap_bytes,
    u64,
    u128,
    u256,
)

# This bit is set in the group of a transient slot (EIP-1153), to keep it apart from the stored slot of that number.
TRANSIENT_BIT = 2**63
ALWAYS_WARM = 2**64 - 1  # `Account.warm` of a precompile: above every transaction's number, so never cold
# Address of the one account whose `touch` a revert does not undo. Ethereum keeps this exception because mainnet once
# deleted that precompile's empty account after a call to it ran out of gas (EIP-161, addendum).
RIPEMD160 = 3
P256VERIFY = 0x100  # EIP-7951: the only precompile outside the consecutive addresses 1 to `machine.precompiles`
# Gas for overwriting a non-zero slot since EIP-2929, which charges the cold access separately.
GAS_WRITE_WARM = GAS_WRITE - GAS_COLD_SLOT
# One journalled write: the memory address at offset 0, the width at 8 (0: 64 bits, 1: 256), and the old value at 16.
_JOURNAL_ENTRY_BYTES = 48


@inline
def _home_bucket(machine: Machine, key: u256, group: u64) -> u64:
    """Return the bucket at which probing starts. The hash is keyed by a secret, against chosen collisions."""
    secret = machine.secret
    low = _folded_product(u64(key) ^ secret, u64(key >> 64) ^ group ^ rotate_left(secret, 16))
    high = _folded_product(u64(key >> 128) ^ rotate_left(secret, 32), u64(key >> 192) ^ rotate_left(secret, 48))
    return (low ^ high) & machine.mask  # the number of buckets, a power of two, minus one


@inline
def _folded_product(a: u64, b: u64) -> u64:
    """Return the xor of both halves of the product."""
    product = u128(a) * u128(b)
    return u64(product) ^ u64(product >> 64)


def find_entry(machine: Machine, key: u256, group: u64) -> u64:
    """Return a pointer to the entry, or 0. The probing ends, since `lacks_room` keeps half of the buckets empty."""
    bucket = _home_bucket(machine, key, group)
    while True:
        entry = Entry(load64(machine.index + 8 * bucket))  # a bucket is an 8-byte pointer, or 0 if empty
        if u64(entry) == 0 or (entry.group == group and entry.key == key):
            return u64(entry)
        bucket = (bucket + 1) & machine.mask


def add_entry(machine: Machine, key: u256, group: u64, size: u64) -> u64:
    """Add a zeroed entry of `size` bytes and return its address. The caller has checked for room (`is_nearly_full`)."""
    entry = Entry(machine.arena)  # the arena's first free byte
    machine.arena += size
    fill(u64(entry), 0, size)
    entry.key = key
    entry.group = group
    _insert_into_index(machine, entry)
    machine.count += 1
    return u64(entry)


def _insert_into_index(machine: Machine, entry: Entry) -> None:
    bucket = _home_bucket(machine, entry.key, entry.group)
    while load64(machine.index + 8 * bucket) != 0:
        bucket = (bucket + 1) & machine.mask
    store64(machine.index + 8 * bucket, u64(entry))


@exported
def reindex(machine: Machine, old_index: u64, old_bucket_count: u64) -> None:
    """Insert all entries of the previous hash table into the new, empty one."""
    for bucket in range(old_bucket_count):
        entry = Entry(load64(old_index + 8 * bucket))
        if u64(entry) != 0:
            _insert_into_index(machine, entry)


@inline
def is_nearly_full(machine: Machine) -> bool:
    """Return whether a region lacks the room for one instruction, so that the host must enlarge it."""
    return lacks_room(machine, STEP_BYTES)


@inline
def lacks_room(machine: Machine, byte_count: u64) -> bool:
    """Return whether a region has less than `byte_count` bytes left, or the index could become half full.

    An entry takes more than 128 bytes, so `byte_count` bytes hold at most `byte_count >> 7` new entries.
    """
    # The regions hold the entries, the journal, the list of touched accounts, and the code created in this block.
    return (
        machine.arena + byte_count > machine.arena_end
        or machine.journal_next + byte_count > machine.journal_end
        or machine.touched_next + byte_count > machine.touched_end
        or machine.codes + byte_count > machine.codes_end
        or (machine.count + (byte_count >> 7)) * 2 > machine.mask
    )


def ask_room(machine: Machine, byte_count: u64) -> u64:
    """Prepare a request for `byte_count` free bytes beyond the usual reserve. The caller must return the result."""
    machine.wanted = u256(byte_count)
    return ASK_ROOM


@inline
def journalled_store64(machine: Machine, pointer: u64, value: u64) -> None:
    """Write 64 bits at the memory address `pointer`, and journal the old value for `undo`."""
    entry = machine.journal_next
    store64(entry, pointer)
    store64(entry + 8, 0)
    store64(entry + 16, load64(pointer))
    machine.journal_next = entry + _JOURNAL_ENTRY_BYTES
    store64(pointer, value)


@inline
def journalled_store256(machine: Machine, pointer: u64, value: u256) -> None:
    """Write 256 bits at the memory address `pointer`, and journal the old value for `undo`."""
    entry = machine.journal_next
    store64(entry, pointer)
    store64(entry + 8, 1)
    store256(entry + 16, load256(pointer))
    machine.journal_next = entry + _JOURNAL_ENTRY_BYTES
    store256(pointer, value)


def undo(machine: Machine, journal_offset: u64) -> None:
    """Revert the journalled writes, newest first, until the journal is `journal_offset` bytes long again."""
    checkpoint = machine.journal + journal_offset
    while machine.journal_next > checkpoint:
        entry = machine.journal_next - _JOURNAL_ENTRY_BYTES
        if load64(entry + 8) != 0:  # the flag for a 256-bit write
            store256(load64(entry), load256(entry + 16))
        else:
            store64(load64(entry), load64(entry + 16))
        machine.journal_next = entry


# Collecting the block's changes for the host


@exported
def gather_accounts(cursor: u64, end: u64, to: u64) -> u64:
    """Copy the changed accounts in the arena between `cursor` and `end` to the buffer `to`; return the output's end."""
    while cursor < end:
        account = Account(cursor)
        if account.group != 0:  # this entry is a slot
            cursor += Slot.size
            continue
        cursor += Account.size
        if account.changed:
            # The host expects address and code hash in big-endian order.
            output = WrittenAccount(to)
            output.address = swap_bytes(account.key)
            output.balance = account.balance
            output.code_hash = swap_bytes(account.code_hash)
            output.nonce = account.nonce
            output.code = u64(account.code)
            output.exists = account.exists
            output.storage = account.storage  # lets the host match it with the output of `gather_slots`
            output.wiped = account.wiped  # it was deleted in this block, with its storage
            to += WrittenAccount.size
    return to


@exported
def gather_slots(cursor: u64, end: u64, to: u64) -> u64:
    """Copy the changed slots in the arena between `cursor` and `end` to the buffer `to`; return the output's end."""
    while cursor < end:
        slot = Slot(cursor)
        if slot.group == 0:  # this entry is an account
            cursor += Account.size
            continue
        cursor += Slot.size
        if slot.value != slot.initial and slot.group < TRANSIENT_BIT:  # transient slots are never stored
            output = WrittenSlot(to)
            output.storage = slot.group
            output.key = slot.key
            output.value = slot.value
            to += WrittenSlot.size
    return to


# Accounts


def store_host_answer(machine: Machine) -> None:
    """Store the host's answer, if any. `machine.answered` is the request's ASK_* code from `layout`, or 0."""
    request, machine.answered = machine.answered, 0
    match request:
        case 1:  # ASK_ACCOUNT
            account = Account(add_entry(machine, machine.wanted, 0, Account.size))
            account.exists = machine.answer_exists
            account.nonce = machine.answer_nonce
            account.balance = machine.answer
            account.code_hash = machine.answer_hash
            account.blank = machine.answer_blank  # its storage is known to be empty
            machine.storages += 1  # a new group for its slots
            account.storage = machine.storages
            if is_precompile(machine, machine.wanted):
                account.warm = ALWAYS_WARM
        case 2:  # ASK_CODE
            account_at(machine, machine.about).code = Code(u64(machine.answer))
        case 3:  # ASK_SLOT; `slot_at` has added the entry already
            slot = Slot(find_entry(machine, machine.wanted, account_at(machine, machine.about).storage))
            slot.value = machine.answer
            slot.initial = machine.answer
            slot.known = 1
        case 4:  # ASK_BLOCK_HASH
            # The cache has 256 entries of 64 bytes, indexed by the block number modulo 256.
            cache_entry = machine.hashes + 64 * (u64(machine.wanted) & 0xFF)
            store256(cache_entry, machine.wanted + 1)  # the block number plus one, since 0 marks an unused entry
            store256(cache_entry + 32, machine.answer)
        case 5:  # ASK_PRECOMPILE
            # The host has run the precompile, and left the remaining gas and the output in the `call_` fields.
            machine.frame.gas = machine.call_gas
            machine.frame.output = machine.call_data
            machine.frame.output_length = machine.call_length
            machine.pending = machine.call_ending  # how the frame ended, for `calls.finish_frame`


def ask_code(machine: Machine, account: Account) -> u64:
    """Prepare a request for an account's code. The caller must return the result to the host."""
    machine.wanted = account.code_hash
    machine.about = account.key
    return ASK_CODE


@inline
def is_precompile(machine: Machine, address: u256) -> bool:
    """Return whether the fork has a precompile at this address."""
    return address != 0 and (
        address <= u256(machine.precompiles) or (address == P256VERIFY and machine.fork >= Fork.OSAKA)
    )


def account_at(machine: Machine, address: u256) -> Account:
    """Return the cached account. If there is none, set `machine.wanted` for an ASK_ACCOUNT and return null."""
    entry = find_entry(machine, address, 0)
    if entry == 0:
        machine.wanted = address
    return Account(entry)


@inline
def access_account(machine: Machine, account: Account) -> u64:
    """Warm an account; return the additional gas if it was cold (EIP-2929)."""
    # Cold means not yet accessed in this transaction. Its extra gas, `cold_account`, is 0 before the Berlin fork.
    if machine.cold_account == 0 or account.warm >= machine.transaction:
        return 0
    journalled_store64(machine, address_of(account.warm), machine.transaction)
    return machine.cold_account


@inline
def warm_up(machine: Machine, account: Account) -> None:
    """Warm an account so that a revert does not make it cold again. Precompiles are always warm."""
    if account.warm < machine.transaction:
        account.warm = machine.transaction


@inline
def touch(machine: Machine, account: Account) -> None:
    """Make an account exist, and mark it for removal if it is empty at the end of the transaction (EIP-161)."""
    if account.touched != machine.transaction:
        if account.key == RIPEMD160:
            account.touched = machine.transaction  # set before it is journalled, so that a revert keeps it
        journalled_store64(machine, address_of(account.touched), machine.transaction)
        store64(machine.touched_next, u64(account))  # append it to the transaction's list of touched accounts
        machine.touched_next += 8
    if account.exists == 0:
        journalled_store64(machine, address_of(account.exists), 1)
    account.changed = 1  # for `gather_accounts`; it means "may differ", so a revert can leave it set


@inline
def is_absent_or_empty(account: Account) -> bool:
    """Return whether an account is absent or empty (EIP-161)."""
    return account.exists == 0 or (account.nonce == 0 and account.balance == 0 and not has_code(account))


@inline
def has_code(account: Account) -> bool:
    """Return whether an account has code. A code hash of 0 counts like the hash of empty code."""
    return account.code_hash != EMPTY_HASH and account.code_hash != 0


EMPTY_HASH = int.from_bytes(EMPTY_CODE_HASH)  # as a number, like `Account.code_hash`


def set_balance(machine: Machine, account: Account, balance: u256) -> None:
    """Set the balance and touch the account."""
    touch(machine, account)
    journalled_store256(machine, address_of(account.balance), balance)


def transfer(machine: Machine, sender: Account, receiver: Account, value: u256) -> None:
    """Move `value`; the caller has checked the balance. A zero transfer does not touch the sender."""
    if value != 0:
        set_balance(machine, sender, sender.balance - value)
    set_balance(machine, receiver, receiver.balance + value)


# Storage


def slot_at(machine: Machine, account: Account, key: u256) -> Slot:
    """Return the slot, or null after preparing an ASK_SLOT. A transaction's first access sets `original`."""
    slot = Slot(find_entry(machine, key, account.storage))
    if u64(slot) == 0:
        slot = Slot(add_entry(machine, key, account.storage, Slot.size))
    if slot.known == 0:  # its value is not loaded yet
        if account.blank == 0:  # the database may have a value; otherwise the new entry's zeros are right
            machine.wanted = key
            machine.about = account.key
            return Slot(0)
        slot.known = 1
    if slot.since != machine.transaction:
        slot.since = machine.transaction
        slot.original = slot.value  # the value at the start of the transaction, on which SSTORE's gas depends
    return slot


@inline
def access_slot(machine: Machine, slot: Slot) -> u64:
    """Warm a slot; return the additional gas if it was cold (EIP-2929)."""
    if machine.cold_slot == 0 or slot.warm == machine.transaction:
        return 0
    journalled_store64(machine, address_of(slot.warm), machine.transaction)
    return machine.cold_slot


def write_slot(machine: Machine, account: Account, slot: Slot, value: u256, gas: u64) -> u64:
    """Execute SSTORE; return the remaining gas, or NO_GAS if `gas` does not cover the cost.

    `machine.refund` needs no journal, since a frame that reverts restores the value with which it began.
    """
    cold_gas = access_slot(machine, slot)
    if cold_gas:
        # `access_slot` returns the cold price less the warm one, as SLOAD needs. SSTORE pays the whole cold price.
        cold_gas += GAS_WARM
    fork = machine.fork
    current, original = slot.value, slot.original
    # These forks charge for a transaction's net change of the slot. Petersburg, which lies between them, does not.
    if fork >= Fork.ISTANBUL or fork == Fork.CONSTANTINOPLE:
        cost = _meter_net_write(machine, current, original, value) + cold_gas
    else:
        cost = GAS_WRITE_NEW if current == 0 and value != 0 else GAS_WRITE
        if current != 0 and value == 0:
            machine.refund += 15_000  # for clearing a slot
    if gas < cost:
        return NO_GAS
    if current != value:
        journalled_store256(machine, address_of(slot.value), value)
        account.changed = 1
    return gas - cost


def _meter_net_write(machine: Machine, current: u256, original: u256, value: u256) -> u64:
    """Return the gas by net metering and adjust the refund (EIP-1283, 2200, 2929, 3529)."""
    fork = machine.fork
    read_gas = GAS_WARM if fork >= Fork.BERLIN else (800 if fork >= Fork.ISTANBUL else 200)  # the price of SLOAD
    reset_gas = GAS_WRITE_WARM if fork >= Fork.BERLIN else GAS_WRITE
    clear_refund = 4_800 if fork >= Fork.LONDON else 15_000
    if current == value:
        return read_gas
    if current == original:  # so far unchanged in this transaction, so this write pays in full
        if original == 0:
            return GAS_WRITE_NEW
        if value == 0:
            machine.refund += clear_refund
        return reset_gas
    # An earlier write of this transaction has paid for changing the slot, so only the refunds need correcting.
    if original != 0:
        if current == 0:
            machine.refund -= clear_refund  # take back what the earlier clearing earned
        if value == 0:
            machine.refund += clear_refund
    if value == original:  # no net change remains, so the earlier write should cost only a read
        machine.refund += (GAS_WRITE_NEW if original == 0 else reset_gas) - read_gas
    return read_gas


def transient_at(machine: Machine, account: Account, key: u256) -> Slot:
    """Return a transient slot, which is zero at the start of each transaction (EIP-1153)."""
    group = account.storage | TRANSIENT_BIT
    slot = Slot(find_entry(machine, key, group))
    if u64(slot) == 0:
        slot = Slot(add_entry(machine, key, group, Slot.size))
    if slot.since != machine.transaction:
        slot.since = machine.transaction
        slot.value = 0
    return slot
