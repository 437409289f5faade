"""Generator of random EVM test cases: mostly valid contracts, and transactions that call them.

`differential_fuzzing` runs each case on two EVM interpreters and compares their results. Random bytes would mostly fail
at once, so this generator precedes each opcode with plausible arguments: mostly small, and sometimes near a limit.

A program is a sequence of *pieces*, such as `PUSH1 5 PUSH1 0 SSTORE`. Apart from rare raw bytes, each leaves the stack
unchanged and jumps only within itself, relative to PC. A failing case can thus be shrunk by removing pieces.

Odds, repeated entries in a `choice` and the numbers of `case` labels only tune how often each form occurs.
"""

from collections.abc import Callable
from typing import NamedTuple

from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.admission import floor_gas, intrinsic_gas
from raclette.ledgers.evm.contract import Authorization, Environment, Message
from raclette.ledgers.evm.forks import NEWEST, Fork
from raclette.ledgers.evm.opcodes import Op
from raclette.ledgers.evm.schedule import Opcode, opcodes_of
from raclette.primitives.randomness import Random

# Accounts without code, which send the transactions.
SENDERS = tuple(bytes([0xA0 + index]) * 20 for index in range(4))
CONTRACTS = tuple((0xC0DE00 + index).to_bytes(20) for index in range(4))
MINER = bytes([0xC0]) * 20
_BASE_FEE = 7
# What the arguments of an opcode are, the top one first: o(ffset), s(ize), k(ey), a(ddress), w(ei), g(as), b(lock),
# i(ndex), r(eturned bytes), and v for any value. All arguments of an unlisted opcode are v.
_ARGUMENT_KINDS = {
    "KECCAK256": "os",
    "MLOAD": "o",
    "MSTORE": "ov",
    "MSTORE8": "ov",
    "MCOPY": "oos",
    "CALLDATALOAD": "o",
    "CALLDATACOPY": "oos",
    "CODECOPY": "oos",
    "RETURNDATACOPY": "oir",
    "SLOAD": "k",
    "SSTORE": "kv",
    "TLOAD": "k",
    "TSTORE": "kv",
    "BLOCKHASH": "b",
    "BLOBHASH": "i",
    "BYTE": "iv",
    "SIGNEXTEND": "iv",
    "BALANCE": "a",
    "EXTCODESIZE": "a",
    "EXTCODEHASH": "a",
    "EXTCODECOPY": "aoos",
    "SELFDESTRUCT": "a",
    "CREATE": "wos",
    "CREATE2": "wosk",
    "CALL": "gawosos",
    "CALLCODE": "gawosos",
    "DELEGATECALL": "gaosos",
    "STATICCALL": "gaosos",
    "RETURN": "os",
    "REVERT": "os",
    **{f"LOG{topics}": "os" + topics * "v" for topics in range(5)},
}
_HALTING = ("STOP", "RETURN", "REVERT", "SELFDESTRUCT")
_JUMPS = ("JUMP", "JUMPI")
_EDGE_VALUES = (
    2**32 - 32,
    2**32 - 1,
    2**32,
    2**63,
    2**64 - 32,
    2**64 - 1,
    2**64,
    2**160,
    2**255,
    2**256 - 32,
    2**256 - 1,
)
# The size limits of deployed code (EIP-170) and of init code (EIP-3860), and one byte more.
_CODE_SIZE_EDGES = (24_576, 24_577, 49_152, 49_153)
# Code deployed by creations: self-destructing, two that store, a reserved prefix, an EIP-7702 delegation.
_DEPLOYED_CODES = (b"\x33\xff", b"\x34\x60\x01\x55", b"\x58\x80\x55", b"\xef\x01", b"\xef\x01\x00" + CONTRACTS[0])


class InitialAccount(NamedTuple):
    """An account before the first block. Its code is the concatenation of `pieces`."""

    address: bytes
    balance: int
    nonce: int = 0
    pieces: tuple[bytes, ...] = ()
    storage: tuple[int, ...] = ()  # values of the slots 0, 1, 2, ...


class RandomTransaction(NamedTuple):
    """A transaction (`message`), and its data once more, split into `pieces` for shrinking."""

    message: Message
    pieces: tuple[bytes, ...]


class RandomCase(NamedTuple):
    """A test case: the input of both interpreters."""

    fork: Fork
    environment: Environment
    owners: tuple[InitialAccount, ...]  # all initial accounts
    blocks: tuple[tuple[RandomTransaction, ...], ...]

    def start(self) -> MemoryState:
        """Return the state before the first block. Block N's hash is N."""
        state = MemoryState(block_hash=lambda number: number.to_bytes(32))
        for account in self.owners:
            code, storage = b"".join(account.pieces), dict(enumerate(account.storage))
            state.put(account.address, nonce=account.nonce, balance=account.balance, code=code, storage=storage)
        return state


def generate_case(seed: int) -> RandomCase:
    """Generate the test case of a seed, deterministically."""
    random = Random(seed)
    fork = random.choice((NEWEST, NEWEST, *Fork))
    generator = _Generator(random, fork)
    environment = Environment(
        number=random.choice((1, 1_000)),
        timestamp=1_700_000_000,
        beneficiary=random.choice((MINER, MINER, SENDERS[0], CONTRACTS[0])),
        gas_limit=300_000 if random.chance(1, 20) else 30_000_000,
        base_fee=_BASE_FEE,
        random=random.bytes(32),
        difficulty=131_072,
        burns=random.chance(1, 2),  # whether the base fee is burnt or goes to the beneficiary
    )
    senders = [InitialAccount(address, 10**6 if random.chance(1, 20) else 10**18) for address in SENDERS]
    contracts = [
        InitialAccount(
            address,
            balance=random.below(3),
            nonce=random.below(3),
            pieces=generator.program(12),
            storage=(0, random.below(3), 2**256 - 1),
        )
        for address in CONTRACTS
    ]
    blocks = tuple(
        tuple(generator.transaction() for _ in range(random.between(1, 4))) for _ in range(random.between(1, 2))
    )
    return RandomCase(fork, environment, (*senders, *contracts), blocks)


def push(number: int) -> bytes:
    """Return the shortest push of `number` that every fork supports."""
    size = max((number.bit_length() + 7) // 8, 1)
    return bytes([Op.PUSH0 + size]) + number.to_bytes(size)


class _Generator:
    """Generator of code and transactions for one fork.

    A `depth` limits how much further the generated code may nest. `random.chance(a, b)` is true in a of b draws.
    """

    def __init__(self, random: Random, fork: Fork) -> None:
        self._random, self._fork = random, fork
        # PUSH0 to 0x9F are the PUSH, DUP and SWAP opcodes. `opcodes_of` has None for undefined ones.
        ordinary = [
            opcode
            for opcode in opcodes_of(fork)
            if opcode and opcode.name not in (*_HALTING, *_JUMPS, "JUMPDEST") and not Op.PUSH0 <= opcode.number <= 0x9F
        ]
        # An opcode pops `takes` words and pushes `leaves` words. Expressions have a result; statements have none.
        self._expressions = [opcode for opcode in ordinary if opcode.leaves]
        self._statements = [opcode for opcode in ordinary if not opcode.leaves]
        self._halting = [opcode for opcode in opcodes_of(fork) if opcode and opcode.name in _HALTING]
        # The expressions from CREATE on are calls and creations. They get extra weight, since bugs in them are costly.
        self._calls = [opcode for opcode in self._expressions if opcode.number >= Op.CREATE]
        # By letter of `_ARGUMENT_KINDS`: a function from the depth to code that pushes such an argument.
        self._arguments: dict[str, Callable[[int], bytes]] = {
            "o": self._offset,
            "s": self._size,
            "k": lambda _: push(random.below(4)),
            "a": self._address,
            "w": lambda _: push(random.choice((0, 0, 0, 1, 2, 10**30))),
            "g": lambda _: bytes([Op.GAS]) if random.chance(7, 8) else push(random.choice((0, 700, 2_300, 30_000))),
            # In block 1,000, BLOCKHASH knows the blocks 744 to 999.
            "b": lambda _: push(random.choice((0, 1, 743, 744, 999, 1_000, 1_001, 2**256 - 1))),
            "i": lambda _: push(random.choice((0, 0, 0, 1, 2, 30, 31, 32, 2**64))),
            "r": self._return_data_size,
            "v": self.value,
        }
        # Each account's next nonce, assuming that all transactions and authorizations generated so far are valid.
        self._nonces = dict.fromkeys(SENDERS, 0)

    # Code

    def program(self, length: int) -> tuple[bytes, ...]:
        """Generate at most `length` pieces, usually followed by a halting opcode."""
        pieces = [self._piece(depth=2) for _ in range(self._random.below(length + 1))]
        if self._random.chance(2, 3):
            pieces.append(self._with_arguments(self._random.choice(self._halting), depth=1))
        return tuple(pieces)

    def _piece(self, depth: int) -> bytes:
        """Generate one piece: a single statement if `depth` is 0 or the draw matches no `case`."""
        match self._random.below(24) if depth else 23:  # 23 matches no case
            case 0 | 1:
                return self._branch(self._piece(depth - 1))
            case 2 | 3:
                return self._loop(self._piece(depth - 1))
            case 4 | 5 | 6:
                return self._create() + self._save_top()
            case 7 | 8 | 9 | 10:
                return self._with_arguments(self._random.choice(self._calls), depth=1) + self._save_top()
            case 11:
                return self._shuffle_stack()
            case 18:
                return self._jump_over(self._random.bytes(self._random.below(9)))
            case 12 if self._random.chance(1, 3):  # raw bytes, which may break the rules for pieces
                return self._random.bytes(self._random.between(1, 5))
            case 13 if self._random.chance(1, 2):
                return self._with_arguments(self._random.choice(self._halting), depth=1)
            case 14 | 15 | 16 | 17:
                return self.value(depth=3) + self._save_top()
        return self._with_arguments(self._random.choice(self._statements), depth)

    def _save_top(self) -> bytes:
        """Generate code that saves the top word, usually to memory since storage is expensive."""
        if self._random.chance(1, 5):
            return push(self._random.below(4)) + bytes([Op.SSTORE])
        return push(32 * self._random.below(4)) + bytes([Op.MSTORE])

    def _with_arguments(self, opcode: Opcode, depth: int) -> bytes:
        """Generate code that pushes suitable arguments and executes the opcode."""
        kinds = _ARGUMENT_KINDS.get(opcode.name, opcode.takes * "v")
        return b"".join(self._arguments[kind](depth - 1) for kind in reversed(kinds)) + bytes([opcode.number])

    def value(self, depth: int) -> bytes:
        """Generate code that pushes one word."""
        random = self._random
        if depth > 0 and random.chance(3, 4):
            return self._with_arguments(random.choice(self._expressions), depth)
        match random.below(8):
            case 0:
                return push((random.choice(_EDGE_VALUES) + random.below(2)) & (2**256 - 1))
            case 1:
                return push(int.from_bytes(random.bytes(32)) >> random.below(256))
            case 2:
                return push(2**256 - 1 - random.below(40))
        return push(random.below(70))

    def _branch(self, body: bytes) -> bytes:
        """Generate code that skips `body` if a random value is not 0."""
        # condition PUSH2 distance PC ADD JUMPI body JUMPDEST; the distance spans PC, ADD, JUMPI and the body.
        return self.value(depth=1) + b"\x61" + (len(body) + 3).to_bytes(2) + b"\x58\x01\x57" + body + b"\x5b"

    def _jump_over(self, data: bytes) -> bytes:
        """Generate a jump over arbitrary bytes, which may turn the following code into PUSH data."""
        # distance PC ADD JUMP data JUMPDEST
        return push(len(data) + 3) + b"\x58\x01\x56" + data + b"\x5b"

    def _loop(self, body: bytes) -> bytes:
        """Generate a short loop whose counter lies below the body's stack items."""
        back = (len(body) + 9).to_bytes(2)
        # PUSH1 1 SWAP1 SUB DUP1 PUSH2 back PC SUB JUMPI POP; `back` is the distance from PC to the JUMPDEST (0x5B).
        count_down = b"\x60\x01\x90\x03\x80\x61" + back + b"\x58\x03\x57\x50"
        return push(self._random.between(1, 9)) + b"\x5b" + body + count_down

    def _shuffle_stack(self) -> bytes:
        """Generate code that pushes up to 17 words, applies DUPs and SWAPs, and then sums and pops them all."""
        height = self._random.between(2, 17)
        moves = [self._random.choice((Op.DUP1, Op.SWAP1)) + self._random.below(height - 1) for _ in range(4)]
        final_height = height + sum(move < Op.SWAP1 for move in moves)  # each DUP adds a word
        return b"".join(map(push, range(height))) + bytes(moves) + bytes([Op.ADD] * (final_height - 1) + [Op.POP])

    def _create(self) -> bytes:
        """Generate a contract creation that pushes the new address, or 0."""
        code = self._random.choice(_DEPLOYED_CODES)
        size = len(code)
        # `init` writes `code` to memory (0x52, MSTORE), where it ends the first word, and returns it (0xF3, RETURN).
        # `store` pushes `init` (0x7F, PUSH32) and writes it to the creator's memory at offset 0.
        # `arguments` are those of CREATE: the size of `init`, its offset and the wei to send.
        init = bytes([Op.PUSH0 + size]) + code + push(0) + b"\x52" + push(size) + push(32 - size) + b"\xf3"
        store = b"\x7f" + init.ljust(32, b"\0") + push(0) + b"\x52"
        arguments = push(len(init)) + push(0) + push(self._random.below(2))
        if self._fork >= Fork.CONSTANTINOPLE and self._random.chance(1, 2):
            salt = push(self._random.below(2))
            return store + salt + arguments + bytes([Op.CREATE2])
        return store + arguments + bytes([Op.CREATE])

    def _offset(self, _: int) -> bytes:
        return self._offset_or_size(usual=200, rare=5_000)

    def _size(self, _: int) -> bytes:
        return self._offset_or_size(usual=100, rare=3_000)

    def _offset_or_size(self, usual: int, rare: int) -> bytes:
        """Generate code that pushes an offset or size: mostly below `usual`, seldom up to `rare` or at a limit."""
        random = self._random
        match random.below(300):
            case 0:
                return push(random.choice(_EDGE_VALUES))
            case 1:
                return push(random.choice(_CODE_SIZE_EDGES))
            case 2:
                return bytes([Op.MSIZE])
            case number if number < 10:
                return push(random.below(rare))
            case number if number < 20:
                return bytes([random.choice((Op.CALLDATASIZE, Op.CODESIZE))])
            case number if number < 150:
                return push(32 * random.below(4))
        return push(random.below(usual))

    def _return_data_size(self, _: int) -> bytes:
        return bytes([Op.RETURNDATASIZE]) if self._random.chance(3, 4) else push(self._random.below(40))

    def _address(self, _: int) -> bytes:
        random = self._random
        match random.below(12):
            case 0 | 1:  # the precompiles and their neighbours
                return push(random.choice((*range(20), 0x100)))
            case 2 | 3 | 4:  # here and in case 8: a word of `_save_top`, perhaps a created contract's address
                return push(random.below(4)) + bytes([Op.SLOAD])
            case 8:
                return push(32 * random.below(4)) + bytes([Op.MLOAD])
            case 5:
                return bytes([random.choice((Op.ADDRESS, Op.CALLER, Op.ORIGIN, Op.COINBASE))])
            case 6 | 7:
                return push(int.from_bytes(random.choice(SENDERS)))
        return push(int.from_bytes(random.choice(CONTRACTS)))

    # Transactions

    def transaction(self) -> RandomTransaction:
        """Generate a transaction, usually a valid one."""
        random, fork = self._random, self._fork
        sender = random.choice(SENDERS)
        # The low addresses are precompiles, or zero. None creates a contract, with the data as its init code.
        to = random.choice((*CONTRACTS, *CONTRACTS, random.choice(SENDERS), random.below(18).to_bytes(20), None))
        pieces = self.program(8) if to is None else (random.bytes(random.choice((0, 4, 36, 100, 1_000))),)
        message = Message(
            sender=sender,
            nonce=self._nonces[sender] + (random.below(3) if random.chance(1, 20) else 0),
            to=to,
            value=random.choice((0, 0, 1, 2, 10**15)),
            data=b"".join(pieces),
            gas=0,  # set below, since the required gas depends on the finished message
            max_fee=random.choice((_BASE_FEE, _BASE_FEE + 1, 20, 10, 10, 10)) - random.chance(1, 50),
            max_priority_fee=random.below(3),
            access_list=self._access_list() if fork >= Fork.BERLIN and random.chance(1, 4) else (),
            free=random.chance(1, 10),  # a read-only call, which pays nothing and uses no nonce
        )
        self._nonces[sender] += not message.free
        if to is not None and fork >= Fork.PRAGUE and random.chance(1, 4):
            message = message._replace(authorizations=tuple(self._authorization() for _ in range(random.between(1, 3))))
        elif to is not None and fork >= Fork.CANCUN and random.chance(1, 8):
            message = message._replace(blobs=(b"\x01" + random.bytes(31),) * random.between(1, 3), max_blob_fee=1)
        required_gas = max(intrinsic_gas(message, fork), floor_gas(message, fork))  # the floor is that of EIP-7623
        spare_gas = random.choice((0, 2_300, 40_000, 300_000, 1_000_000, 1_000_000)) + random.below(2)
        # Subtracting the Boolean sometimes leaves the gas, like the fee above, one below what is required.
        return RandomTransaction(message._replace(gas=required_gas + spare_gas - random.chance(1, 50)), pieces)

    def _access_list(self) -> tuple[tuple[bytes, tuple[bytes, ...]], ...]:
        random = self._random
        addresses = (*CONTRACTS, SENDERS[0], bytes(19) + b"\x01")
        return tuple(
            (random.choice(addresses), tuple(random.below(4).to_bytes(32) for _ in range(random.below(3))))
            for _ in range(random.between(1, 3))
        )

    def _authorization(self) -> Authorization:
        """Generate an EIP-7702 delegation. Some have a foreign chain id (2) or an invalid signature (no authority)."""
        random = self._random
        authority = random.choice((*SENDERS, CONTRACTS[0], bytes([0xEE]) * 20))
        address = random.choice((*CONTRACTS, authority, bytes(20), bytes(19) + b"\x02"))
        nonce = self._nonces.get(authority, 0)
        self._nonces[authority] = nonce + 1
        return Authorization(random.choice((0, 1, 1, 2)), address, nonce, authority if random.chance(9, 10) else None)
