"""Gas schedule and opcode table of each fork, from which both interpreters are built.

A fork is a revision of Ethereum's rules; later forks compare greater. An opcode costs *fixed* gas, listed here, plus
*dynamic* gas, which the interpreter computes from its operands and the state. Each change is listed once, by its fork:

- A new opcode is a row of `_OPCODES`, and a later change of its fixed gas is in `_FIXED_GAS`. `opcodes_of` merges both.
- Any other value that changes is a field of `Prices`, with its changes in `_PRICES`. `prices_of` merges both.
- The constants are the same in all forks that use them; the code that uses them tests the fork.

The EVM interpreters are `plain` (Python) and `native` (compiled). To report the same error, both check in this order:
the opcode exists, stack limits, fixed gas, write permission, dynamic gas, then everything else. A word has 32 bytes.

Source: Ethereum Yellow Paper, appendices G and H, and the EIPs named with each change.
"""

from functools import cache
from typing import NamedTuple

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.opcodes import DUPS, LOGS, NAMES, PUSHES, SWAPS, Op

STACK_MAX = 1024  # items on the stack of one call
# Maximum call depth; the outermost call has depth 0.
DEPTH_MAX = 1024
# Number of earlier blocks whose hashes BLOCKHASH returns.
HASHES_KEPT = 256

GAS_TRANSACTION = 21_000  # the base cost of every transaction
GAS_ZERO_BYTE = 4  # per zero byte of a transaction's data
GAS_ACCESS_ADDRESS = 2_400  # EIP-2930: per address in a transaction's access list
GAS_ACCESS_SLOT = 1_900  # per storage slot in that list
GAS_AUTHORIZATION = 25_000  # EIP-7702: per authorization, by which an account delegates to a contract's code
REFUND_AUTHORIZATION = 12_500  # if that account already exists
# EIP-7623: a transaction pays at least GAS_TRANSACTION plus this much per token of its data. A zero byte is one token.
GAS_TOKEN_FLOOR = 10
TOKENS_NONZERO_BYTE = 4
GAS_BLOB = 2**17  # EIP-4844: per blob of attached data, in blob gas, which has a price of its own

# EIP-2929: a transaction's first access to an account or storage slot is cold; later ones cost GAS_WARM.
GAS_WARM = 100
GAS_COLD_ACCOUNT = 2_600
GAS_COLD_SLOT = 2_100

GAS_MEMORY_WORD = 3  # the linear part of the cost of memory; the interpreters add words**2 // 512
GAS_COPY_WORD = 3
GAS_KECCAK_WORD = 6
GAS_LOG_BYTE = 8
GAS_WRITE_NEW = 20_000  # SSTORE that makes a zero slot non-zero
GAS_WRITE = 5_000  # SSTORE to a slot that is already non-zero
GAS_CALL_VALUE = 9_000  # extra for a call that transfers value
GAS_NEW_ACCOUNT = 25_000  # extra for a CALL or SELFDESTRUCT that creates the receiving account
GAS_CODE_BYTE = 200  # per byte of code that a creation stores
# Free gas for a callee that receives value: enough for a log, too little for a write.
STIPEND = 2_300


class Opcode(NamedTuple):
    """An opcode that pops `takes` items and pushes `leaves`. `gas` is its fixed cost."""

    number: int
    name: str
    takes: int
    leaves: int
    gas: int


class Prices(NamedTuple):
    """Gas prices and limits that differ between forks. The defaults are those of Frontier, the first fork.

    Sizes are in bytes, and None means no limit.
    """

    data_byte: int = 68  # per non-zero byte of a transaction's data
    creation: int = 0  # extra for a transaction that creates a contract
    exp_byte: int = 10  # per byte of EXP's exponent
    initcode_word: int = 0  # per word of init code, the code that creates a contract
    code_max: int | None = None  # of a deployed contract
    initcode_max: int | None = None
    refund_clearing: int = 15_000  # for setting a storage slot to zero
    refund_selfdestruct: int = 24_000
    # Refunds are at most the gas used divided by this.
    refund_divisor: int = 2
    gas_per_transaction: int | None = None  # cap on a transaction's gas limit
    blobs_per_transaction: int = 0  # the most allowed; 0 in forks without blobs


# Columns: the fork that introduced the opcode, the opcode, items popped, items pushed, and its original fixed gas.
_OPCODES = (
    (Fork.FRONTIER, Op.STOP, 0, 0, 0),
    (Fork.FRONTIER, Op.ADD, 2, 1, 3),
    (Fork.FRONTIER, Op.MUL, 2, 1, 5),
    (Fork.FRONTIER, Op.SUB, 2, 1, 3),
    (Fork.FRONTIER, Op.DIV, 2, 1, 5),
    (Fork.FRONTIER, Op.SDIV, 2, 1, 5),
    (Fork.FRONTIER, Op.MOD, 2, 1, 5),
    (Fork.FRONTIER, Op.SMOD, 2, 1, 5),
    (Fork.FRONTIER, Op.ADDMOD, 3, 1, 8),
    (Fork.FRONTIER, Op.MULMOD, 3, 1, 8),
    (Fork.FRONTIER, Op.EXP, 2, 1, 10),
    (Fork.FRONTIER, Op.SIGNEXTEND, 2, 1, 5),
    (Fork.FRONTIER, Op.LT, 2, 1, 3),
    (Fork.FRONTIER, Op.GT, 2, 1, 3),
    (Fork.FRONTIER, Op.SLT, 2, 1, 3),
    (Fork.FRONTIER, Op.SGT, 2, 1, 3),
    (Fork.FRONTIER, Op.EQ, 2, 1, 3),
    (Fork.FRONTIER, Op.ISZERO, 1, 1, 3),
    (Fork.FRONTIER, Op.AND, 2, 1, 3),
    (Fork.FRONTIER, Op.OR, 2, 1, 3),
    (Fork.FRONTIER, Op.XOR, 2, 1, 3),
    (Fork.FRONTIER, Op.NOT, 1, 1, 3),
    (Fork.FRONTIER, Op.BYTE, 2, 1, 3),
    (Fork.CONSTANTINOPLE, Op.SHL, 2, 1, 3),  # EIP-145
    (Fork.CONSTANTINOPLE, Op.SHR, 2, 1, 3),
    (Fork.CONSTANTINOPLE, Op.SAR, 2, 1, 3),
    (Fork.OSAKA, Op.CLZ, 1, 1, 5),  # EIP-7939
    (Fork.FRONTIER, Op.KECCAK256, 2, 1, 30),
    (Fork.FRONTIER, Op.ADDRESS, 0, 1, 2),
    (Fork.FRONTIER, Op.BALANCE, 1, 1, 20),
    (Fork.FRONTIER, Op.ORIGIN, 0, 1, 2),
    (Fork.FRONTIER, Op.CALLER, 0, 1, 2),
    (Fork.FRONTIER, Op.CALLVALUE, 0, 1, 2),
    (Fork.FRONTIER, Op.CALLDATALOAD, 1, 1, 3),
    (Fork.FRONTIER, Op.CALLDATASIZE, 0, 1, 2),
    (Fork.FRONTIER, Op.CALLDATACOPY, 3, 0, 3),
    (Fork.FRONTIER, Op.CODESIZE, 0, 1, 2),
    (Fork.FRONTIER, Op.CODECOPY, 3, 0, 3),
    (Fork.FRONTIER, Op.GASPRICE, 0, 1, 2),
    (Fork.FRONTIER, Op.EXTCODESIZE, 1, 1, 20),
    (Fork.FRONTIER, Op.EXTCODECOPY, 4, 0, 20),
    (Fork.BYZANTIUM, Op.RETURNDATASIZE, 0, 1, 2),  # EIP-211
    (Fork.BYZANTIUM, Op.RETURNDATACOPY, 3, 0, 3),
    (Fork.CONSTANTINOPLE, Op.EXTCODEHASH, 1, 1, 400),  # EIP-1052
    (Fork.FRONTIER, Op.BLOCKHASH, 1, 1, 20),
    (Fork.FRONTIER, Op.COINBASE, 0, 1, 2),
    (Fork.FRONTIER, Op.TIMESTAMP, 0, 1, 2),
    (Fork.FRONTIER, Op.NUMBER, 0, 1, 2),
    (Fork.FRONTIER, Op.PREVRANDAO, 0, 1, 2),  # DIFFICULTY before EIP-4399
    (Fork.FRONTIER, Op.GASLIMIT, 0, 1, 2),
    (Fork.ISTANBUL, Op.CHAINID, 0, 1, 2),  # EIP-1344
    (Fork.ISTANBUL, Op.SELFBALANCE, 0, 1, 5),  # EIP-1884
    (Fork.LONDON, Op.BASEFEE, 0, 1, 2),  # EIP-3198
    (Fork.CANCUN, Op.BLOBHASH, 1, 1, 3),  # EIP-4844
    (Fork.CANCUN, Op.BLOBBASEFEE, 0, 1, 2),  # EIP-7516
    (Fork.FRONTIER, Op.POP, 1, 0, 2),
    (Fork.FRONTIER, Op.MLOAD, 1, 1, 3),
    (Fork.FRONTIER, Op.MSTORE, 2, 0, 3),
    (Fork.FRONTIER, Op.MSTORE8, 2, 0, 3),
    (Fork.FRONTIER, Op.SLOAD, 1, 1, 50),
    (Fork.FRONTIER, Op.SSTORE, 2, 0, 0),  # all of its gas is dynamic
    (Fork.FRONTIER, Op.JUMP, 1, 0, 8),
    (Fork.FRONTIER, Op.JUMPI, 2, 0, 10),
    (Fork.FRONTIER, Op.PC, 0, 1, 2),
    (Fork.FRONTIER, Op.MSIZE, 0, 1, 2),
    (Fork.FRONTIER, Op.GAS, 0, 1, 2),
    (Fork.FRONTIER, Op.JUMPDEST, 0, 0, 1),
    (Fork.CANCUN, Op.TLOAD, 1, 1, 100),  # EIP-1153
    (Fork.CANCUN, Op.TSTORE, 2, 0, 100),
    (Fork.CANCUN, Op.MCOPY, 3, 0, 3),  # EIP-5656
    (Fork.SHANGHAI, Op.PUSH0, 0, 1, 2),  # EIP-3855
    *((Fork.FRONTIER, push, 0, 1, 3) for push in PUSHES),
    # DUPn and SWAPn count as popping all items that they reach, and pushing them back.
    *((Fork.FRONTIER, dup, depth, depth + 1, 3) for depth, dup in enumerate(DUPS, 1)),
    *((Fork.FRONTIER, swap, depth + 1, depth + 1, 3) for depth, swap in enumerate(SWAPS, 1)),
    *((Fork.FRONTIER, log, 2 + topics, 0, 375 + 375 * topics) for topics, log in enumerate(LOGS)),
    (Fork.FRONTIER, Op.CREATE, 3, 1, 32_000),
    (Fork.FRONTIER, Op.CALL, 7, 1, 40),
    (Fork.FRONTIER, Op.CALLCODE, 7, 1, 40),
    (Fork.FRONTIER, Op.RETURN, 2, 0, 0),
    (Fork.HOMESTEAD, Op.DELEGATECALL, 6, 1, 40),  # EIP-7
    (Fork.CONSTANTINOPLE, Op.CREATE2, 4, 1, 32_000),  # EIP-1014
    (Fork.BYZANTIUM, Op.STATICCALL, 6, 1, 700),  # EIP-214
    (Fork.BYZANTIUM, Op.REVERT, 2, 0, 0),  # EIP-140
    (Fork.FRONTIER, Op.SELFDESTRUCT, 1, 0, 0),
)

# New fixed gas by opcode name, oldest fork first, so that later entries override earlier ones.
_FIXED_GAS: dict[Fork, dict[str, int]] = {
    # EIP-150
    Fork.TANGERINE: {
        **dict.fromkeys(("EXTCODESIZE", "EXTCODECOPY", "CALL", "CALLCODE", "DELEGATECALL"), 700),
        "BALANCE": 400,
        "SLOAD": 200,
        "SELFDESTRUCT": 5_000,
    },
    # EIP-1884
    Fork.ISTANBUL: {"SLOAD": 800, "BALANCE": 700, "EXTCODEHASH": 700},
    # EIP-2929: the fixed gas is that of a warm access. The opcode charges the rest for a cold one.
    Fork.BERLIN: {
        **dict.fromkeys(("CALL", "CALLCODE", "DELEGATECALL", "STATICCALL"), GAS_WARM),
        **dict.fromkeys(("BALANCE", "SLOAD", "EXTCODESIZE", "EXTCODECOPY", "EXTCODEHASH"), GAS_WARM),
    },
}

# Changes of the fields of `Prices`, oldest fork first.
_PRICES: dict[Fork, dict[str, int]] = {
    Fork.HOMESTEAD: {"creation": 32_000},  # EIP-2
    Fork.SPURIOUS: {"exp_byte": 50, "code_max": 0x6000},  # EIP-160, EIP-170
    Fork.ISTANBUL: {"data_byte": 16},  # EIP-2028
    Fork.LONDON: {"refund_clearing": 4_800, "refund_selfdestruct": 0, "refund_divisor": 5},  # EIP-3529
    Fork.SHANGHAI: {"initcode_word": 2, "initcode_max": 0xC000},  # EIP-3860
    Fork.CANCUN: {"blobs_per_transaction": 6},  # EIP-4844: as many as a block may have
    Fork.PRAGUE: {"blobs_per_transaction": 9},  # EIP-7691
    Fork.OSAKA: {"gas_per_transaction": 2**24, "blobs_per_transaction": 6},  # EIP-7825, EIP-7594
}


@cache
def opcodes_of(fork: Fork) -> tuple[Opcode | None, ...]:
    """Return the fork's opcodes, indexed by byte; None for an undefined one."""
    table: list[Opcode | None] = [None] * 256
    gas: dict[str, int] = {}
    for since, prices in _FIXED_GAS.items():
        if fork >= since:
            gas |= prices
    for since, number, takes, leaves, original_gas in _OPCODES:
        name = NAMES[number]
        if fork >= since:
            table[number] = Opcode(int(number), name, takes, leaves, gas.get(name, original_gas))
    return tuple(table)


@cache
def prices_of(fork: Fork, code_max: int = 0) -> Prices:
    """Return the fork's prices and limits. `code_max`, unless 0, replaces its limit on a contract's size in bytes."""
    prices = Prices()
    for since, changed in _PRICES.items():
        if fork >= since:
            prices = prices._replace(**changed)
    # As in EIP-3860, init code may be twice as long as a contract.
    return prices._replace(code_max=code_max, initcode_max=2 * code_max) if code_max else prices
