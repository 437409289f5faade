"""Memory records and return codes that the compiled EVM shares with its Python side.

The EVM's functions are compiled to machine code (*kernels*), which can neither read the database nor allocate memory.
The *host* (`machine.py`), the Python code that calls them, does both for them. A block runs like this:

1. The host sets up one `Machine`, and passes each transaction to `message.transact` as an `Order`.
2. The kernels run it with one `Frame` per call, and cache the state as `Account`, `Slot` and `Code` records.
3. If they lack something, they return a request. An uncached SLOAD returns ASK_SLOT; the host writes the value to
   `Machine.answer`, sets `answered` to ASK_SLOT and calls again, and the instruction is retried.
4. The host reads logs as `LogHead`, and the block's changes as `WrittenAccount` and `WrittenSlot` records.

A `Record` is like a C struct, and a subclass appends fields to those of its base. A field whose type is a record is a
pointer (0 is null); raw pointers and flags are u64. Fields are little-endian unless noted. The host packs runs of
adjacent fields by position (`machine.py`, `orders.py`), so a new or moved field may need a change there too. A *region*
is a block of memory that the host allocates (`memory_pool`).
"""

from __future__ import annotations

from raclette.primitives.kernel import Record, u64, u256

# What the kernels return to the host: DONE, or a request whose arguments are in `Machine.wanted` and `Machine.about`.
DONE = 0
ASK_ACCOUNT = 1  # `wanted` is an address
ASK_CODE = 2  # `wanted` is the code hash of the account `about`
ASK_SLOT = 3  # `wanted` is a key in the storage of `about`
ASK_BLOCK_HASH = 4  # `wanted` is a block's number
ASK_PRECOMPILE = 5  # `wanted` is its address; the call_… fields hold the input, then the result
ASK_ROOM = 6  # one of the regions is nearly full; `wanted` bytes are needed beyond the usual reserve
# Codes that only pass between kernels.
CONTINUE = 7  # no request is needed; execution goes on
ENTER = 8  # the interpreter (`loop.py`) has reached a call, creation or SELFDESTRUCT, which `calls.py` executes

# *Endings*: how a call frame ends. The kernels recognise one by `code >= STOPPED`, so the codes above must stay
# smaller. The host turns failures into error strings.
STOPPED = 16
RETURNED = 17
REVERTED = 18
OUT_OF_GAS = 19
INVALID_OPCODE = 20
STACK_UNDERFLOW = 21
STACK_OVERFLOW = 22
INVALID_JUMP = 23
WRITE_PROTECTED = 24
OUT_OF_BOUNDS = 25  # RETURNDATACOPY read past the end of the return data
ADDRESS_TAKEN = 26
CODE_TOO_LARGE = 27
INVALID_CODE = 28  # a new contract's code begins with 0xef (EIP-3541)
PRECOMPILE_FAILED = 29
INITCODE_TOO_LARGE = 30
CREATION_NOT_PERMITTED = 31

# Returned to the host instead of DONE if a transaction is invalid in the current state. It has then changed nothing.
NONCE_TOO_LOW = 64
NONCE_TOO_HIGH = 65
INSUFFICIENT_FUNDS = 66
SENDER_HAS_CODE = 67

NO_GAS = 2**64 - 1  # returned in place of the remaining gas if the gas did not suffice
# Free bytes that an instruction requires in a region before it appends to it. Its fixed-size writes need less than a
# quarter of this.
STEP_BYTES = 4_096


class Entry(Record):
    """Key of a cached account or storage slot in the hash table `Machine.index`.

    `key` is the address or the slot's number. `group` is 0 for an account, and for a slot the `Account.storage` of its
    owner, which keeps apart the equally numbered slots of different accounts.
    """

    key: u256
    group: u64


class Code(Record):
    """Analysed code: `length` bytes at `text`, then at least 64 zeros.

    `jumps` points to one byte per code byte, 1 at a jump destination. The flag `delegates` marks code that only
    redirects calls to the code at the address `target` (EIP-7702).
    """

    hash: u256
    target: u256
    length: u64
    text: u64
    jumps: u64
    delegates: u64


class Account(Entry):
    """A loaded account; `key` is its address.

    `warm` (EIP-2929), `touched` (EIP-161), `created` and `destroyed` hold the number of the transaction in which that
    last happened (`Machine.transaction`), so they need no reset between transactions.
    """

    balance: u256
    code_hash: u256
    nonce: u64
    code: Code  # 0 until the code is loaded
    exists: u64  # flag: it is in the state; absent accounts are cached too
    storage: u64  # the `Entry.group` of its slots; assigning a new number discards them all
    blank: u64  # flag: slots that are not cached are known to be zero
    wiped: u64  # flag: it was deleted in this block, with its storage
    changed: u64  # flag: it may differ from its state before the block
    warm: u64
    touched: u64
    created: u64
    destroyed: u64


class Slot(Entry):
    """A storage slot. `original` is its value before transaction `since`; `initial` is its value before the block."""

    value: u256
    original: u256
    initial: u256
    since: u64  # number of the last transaction that read or wrote it
    warm: u64  # number of the transaction that last warmed it (EIP-2929)
    known: u64  # flag: `value` and `initial` are loaded


class WrittenAccount(Record):
    """The fields of a changed `Account` that the host reads. Address and hash are big-endian."""

    address: u256
    balance: u256
    code_hash: u256
    nonce: u64
    code: u64
    exists: u64
    storage: u64
    wiped: u64


class WrittenSlot(Record):
    """A changed slot as the host reads it."""

    storage: u64  # its owner's `Account.storage`
    key: u256
    value: u256


class Frame(Record):
    """A running call or contract creation. `stack`, `memory`, `data` (call data) and `output` are pointers."""

    address: u256
    caller: u256
    value: u256
    account: Account
    code: Code
    pc: u64
    gas: u64
    top: u64  # pointer just past the top stack item
    stack: u64
    memory: u64
    memory_size: u64
    data: u64
    data_length: u64
    output: u64
    output_length: u64
    result: u64  # offset in the caller's memory to which the output is copied
    result_length: u64
    static: u64  # flag: state changes are forbidden (STATICCALL)
    creates: u64  # flag: it runs init code
    depth: u64  # 0 for the transaction's outermost frame
    # Checkpoint for a revert: bytes of journal, gas refund and bytes of logs when the frame began.
    journal_mark: u64
    refund_mark: u64
    log_mark: u64


class LogHead(Record):
    """Header before a log's topics and data (padded to 8 bytes). Address and topics are big-endian."""

    address: u256
    topics: u64  # their count
    length: u64  # bytes of data


# The log buffer also records internal transfers and creations (`chain.receipt.Move`). For these, `LogHead.topics` is
# MOVE plus the move's kind, `address` is the sender, and receiver and value follow the header.
# A log has at most 4 topics, so the two cannot be confused.
MOVE = 8


class Access(Record):
    """One address or slot of an access list."""

    address: u256
    slot: u256
    is_slot: u64  # flag: the entry names `slot` of `address`; otherwise only the address


class Delegation(Record):
    """One authorization (EIP-7702) with a valid signature: `authority` delegates to the code at `address`."""

    chain_id: u256
    authority: u256
    address: u256
    nonce: u64


class Order(Record):
    """A transaction, packed once by the host; `most` is its maximum cost in wei.

    Four arrays follow it in memory, with the lengths in its last four fields: `Access` records, `Delegation` records,
    blob hashes of 32 bytes (EIP-4844), and the bytes of call data or init code.
    """

    sender: u256
    to: u256
    value: u256
    max_fee: u256
    max_priority_fee: u256
    most: u256
    nonce: u64
    gas: u64
    intrinsic: u64  # gas charged before execution
    floor: u64  # minimum gas charged (EIP-7623)
    creates: u64  # flag: it creates a contract, whose address is `to`
    free: u64  # flag: no fee, and no check of the sender's nonce, code or funds
    unlocked: u64  # flag: the sender may be a contract (for development)
    may_create: u64  # flag: CREATE and CREATE2 are permitted
    blob_gas: u64
    access_count: u64
    delegation_count: u64
    blob_count: u64
    data_length: u64


class Machine(Order):
    """State of one block's execution. Its first fields are the current transaction."""

    # The rest of the transaction: its fees in this block, and pointers to the parts that follow its `Order`
    price: u256  # effective wei per gas
    blob_fee: u256  # wei in total
    accesses: u64
    delegations: u64
    blobs: u64
    data: u64
    # The block
    number: u256
    timestamp: u256
    beneficiary: u256
    gas_limit: u256
    base_fee: u256
    random: u256  # PREVRANDAO; before Paris, the difficulty
    chain_id: u256
    blob_base_fee: u256
    burns: u64  # flag: the base fee is burnt instead of paid to the beneficiary
    fork: u64  # a `forks.Fork`: the version of Ethereum's rules; later ones are greater
    # Pointer to the table of each opcode's gas and stack limits: see `machine._opcode_rules`.
    rules: u64
    cold_account: u64  # extra gas for the first access to an account (EIP-2929); 0 before Berlin
    cold_slot: u64  # the same for a storage slot
    precompiles: u64  # addresses from 1 to this are precompiles
    # Results. Here and below, three pointers `x`, `x_next` and `x_end` are a buffer's start, first free byte and end.
    gas_used: u64
    gas_most: u64  # gas used before refunds
    ending: u64  # how the outermost frame ended
    returned: u64  # return data of the latest call
    returned_next: u64
    returned_end: u64
    logs: u64
    logs_next: u64
    logs_end: u64
    # What the host is asked, and what it answers
    wanted: u256  # the request's argument, as listed beside the ASK_* codes
    about: u256  # address of the account whose code or slot is requested
    call_gas: u64  # gas available to a precompile; in the answer, the gas left
    call_data: u64  # pointer to its input; in the answer, to its output
    call_length: u64
    call_ending: u64  # in the answer: RETURNED, OUT_OF_GAS or PRECOMPILE_FAILED
    answered: u64  # the ASK_* code that the host has just answered, else 0
    answer: u256  # a balance, a pointer to a `Code`, a slot's value or a block hash
    answer_hash: u256  # for ASK_ACCOUNT, this field and the next three hold the rest of the account
    answer_nonce: u64
    answer_exists: u64
    answer_blank: u64
    # Progress
    phase: u64  # where `message.transact` resumes
    transaction: u64  # number of the current transaction, from 1
    frame: Frame  # the running frame, or 0
    # The ending of `frame` until `calls.finish_frame` has processed it, else 0.
    pending: u64
    refund: u64  # gas refund that the transaction has earned so far
    storages: u64  # the last number assigned to an `Account.storage`
    # Regions
    secret: u64  # key of the hash table's hash function
    index: u64  # the hash table: an array of pointers to entries
    mask: u64  # its number of buckets (a power of two) minus one
    count: u64  # its number of entries
    arena: u64  # where the next `Account` or `Slot` is allocated
    arena_end: u64
    journal: u64  # undo log of the current transaction
    journal_next: u64
    journal_end: u64
    # Pointers to the accounts touched in this transaction. At its end, they are checked for deletion (EIP-161).
    touched: u64
    touched_next: u64
    touched_end: u64
    codes: u64  # where the next `Code` created in this block is allocated
    codes_end: u64
    hashes: u64  # cache for BLOCKHASH: 256 entries of 64 bytes, indexed by block number modulo 256
    frames: u64  # array of call frames, indexed by depth
    stacks: u64  # array of their stacks
    memory: u64  # EVM memory of all frames
    memory_end: u64
