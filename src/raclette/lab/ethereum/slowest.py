"""Worst-case benchmark of the native EVM: loops each opcode and precompile on slow operands until gas runs out.

Gas limits a block's execution time only if no operation is much slower than its price suggests. So each `Job` becomes a
contract that repeats one operation forever, and the *native* EVM (Raclette's compiled interpreter) is timed on it.

Jobs are source text for `assemble`. A number is pushed, so an opcode's first operand stands last: "1 0 SSTORE" stores 1
in slot 0. Two idioms recur:

- A setup such as "0 32000 MSTORE" expands the memory once, before the loop.
- "1 ADD" in a body advances a counter that the setup has pushed, so each pass touches a new slot or address.
"""

import time
from typing import NamedTuple

from py_arkworks_bls12381 import G1Point, G2Point, Scalar

from raclette.lab.ethereum.assembly import assemble
from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.contract import Environment, Message, Result
from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.evm.machines import machine_called
from raclette.ledgers.evm.schedule import GAS_COLD_ACCOUNT
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.hashing import sha256
from raclette.primitives.keys import AccountKey

# The throughput that every job should reach, in millions of gas per second. It is printed, and not enforced here.
FLOOR = 20
_REPEATS = 3  # runs of each job; the fastest counts
# The transaction's sender, the looping contract, and a contract that stops at once (also the block's beneficiary).
_CALLER, _CONTRACT, _OTHER = (number.to_bytes(20) for number in (0x1000, 0x2000, 0x3000))
# The jobs "of new contracts" count up from this address. Each address has different code of the maximum size.
_LARGE_CONTRACTS_START, _LARGE_CODE_BYTES = 0x10000, 24_576
# A job's body is repeated up to this size, so that the loop's jump hardly counts.
_BODY_BYTES_MAX = 4_000


class Job(NamedTuple):
    """A benchmark loop: the setup `first` runs once, `body` must keep the stack's height, and `data` is calldata."""

    body: str
    first: str = ""
    data: bytes = b""


# Operands of arithmetic, as source text.
_LARGEST = f"0x{'ff' * 32}"
_FULL_WORD = f"0x{'ab' * 32}"
_DIVISOR = f"0x{'f1' * 16}"
_LARGEST_SIGNED = f"0x7f{'ff' * 31}"


def _encode_words(*numbers: int) -> bytes:
    return b"".join(number.to_bytes(32) for number in numbers)


def _opcode_jobs() -> dict[str, Job]:
    """Return the opcode jobs by name, omitting opcodes that are as cheap as a listed one."""
    operands = {
        **dict.fromkeys(("DIV", "MOD"), f"{_DIVISOR} {_LARGEST}"),
        **dict.fromkeys(("SDIV", "SMOD"), f"{_DIVISOR} {_LARGEST_SIGNED}"),
        **dict.fromkeys(("ADDMOD", "MULMOD"), f"{_DIVISOR} {_LARGEST} {_FULL_WORD}"),
        **dict.fromkeys(("ADD", "MUL", "EXP", "LT"), f"{_LARGEST} {_FULL_WORD}"),
        **dict.fromkeys(("SIGNEXTEND", "BYTE", "SHL", "SAR"), f"{_LARGEST} 7"),
        **dict.fromkeys(("PUSH0", "CALLER", "GAS", "SELFBALANCE", "BLOBBASEFEE", "MSIZE"), ""),
    }
    jobs = {name: Job(f"{numbers} {name} POP") for name, numbers in operands.items()}
    for name in ("BALANCE", "EXTCODESIZE", "EXTCODEHASH"):
        jobs[f"{name} of itself"] = Job(f"ADDRESS {name} POP")
        jobs[f"{name} of new contracts"] = Job(f"1 ADD DUP1 {name} POP", f"{_LARGE_CONTRACTS_START}")
    return jobs | {
        "LOG0": Job("0 0 LOG0"),
        "LOG4": Job("0 0 0 0 0 0 LOG4"),
        "BLOBHASH": Job("0 BLOBHASH POP"),
        "BLOCKHASH": Job("999 BLOCKHASH POP"),  # the parent of the block in `measure_job`
        "CLZ": Job("1 CLZ POP"),
        "JUMPDEST": Job("JUMPDEST"),
        "DUP16": Job("DUP16 POP", "0 " * 16),
        "SWAP16": Job("SWAP16", "0 " * 17),
        "MLOAD": Job("0 MLOAD POP"),
        "MSTORE": Job("0 0 MSTORE"),
        "MSTORE8": Job("0 0 MSTORE8"),
        "MCOPY": Job("16000 1 0 MCOPY", "0 32000 MSTORE"),
        "CODECOPY": Job("24000 0 0 CODECOPY", "0 32000 MSTORE"),
        "CALLDATALOAD": Job("255 CALLDATALOAD POP"),
        "KECCAK256 of nothing": Job("0 0 KECCAK256 POP"),
        "KECCAK256 of a word": Job("32 0 KECCAK256 POP", "0 0 MSTORE"),
        "KECCAK256 of 136 bytes": Job("136 0 KECCAK256 POP", "0 160 MSTORE"),  # the least that needs two permutations
        "KECCAK256 of 32,000 bytes": Job("32000 0 KECCAK256 POP", "0 32000 MSTORE"),
        "SLOAD": Job("0 SLOAD POP"),
        "SLOAD of new slots": Job("1 ADD DUP1 SLOAD POP", "1000"),
        "SSTORE": Job("1 0 SSTORE"),
        "SSTORE to and fro": Job("1 0 SSTORE 0 0 SSTORE"),
        "SSTORE of new slots": Job("1 ADD DUP1 DUP1 SSTORE", "1000"),
        "TLOAD": Job("0 TLOAD POP"),
        "TSTORE": Job("1 0 TSTORE"),
        "TSTORE of new slots": Job("1 ADD DUP1 DUP1 TSTORE", "1000"),
        "EXTCODECOPY": Job("0 0 0 ADDRESS EXTCODECOPY"),
        # Pushed for CALL: output size and offset, input size and offset, value, address, gas. STATICCALL has no value.
        "CALL": Job(f"0 0 0 0 0 {int.from_bytes(_OTHER)} GAS CALL POP"),
        "CALL with money": Job(f"0 0 0 0 1 {int.from_bytes(_OTHER)} GAS CALL POP"),
        "CALL of new contracts": Job("1 ADD 0 0 0 0 0 DUP6 GAS CALL POP", f"{_LARGE_CONTRACTS_START}"),
        # Calls the precompile at address 1 with a large input and no gas.
        "CALL that cannot pay": Job("0 0 32000 0 1 0 STATICCALL POP", "0 32000 MSTORE"),
        "CREATE": Job("0 0 0 CREATE POP"),
        # 49,152 bytes is the limit of initcode (EIP-3860).
        "CREATE with much code": Job("49152 0 0 CREATE POP", "0 49120 MSTORE"),
        "CREATE2 with much code": Job("GAS 49152 0 0 CREATE2 POP", "0 49120 MSTORE"),
    }


def _padded(point: G1Point | G2Point) -> bytes:
    """Encode a point as in EIP-2537, with 16 zero bytes before each field element."""
    data = point.to_xy_bytes_be()
    return b"".join(bytes(16) + data[at : at + 48] for at in range(0, len(data), 48))


def precompile_inputs() -> dict[str, tuple[int, bytes]]:
    """Return (address, input) of successful precompile calls, by name."""
    r, s, parity = AccountKey(b"\1" * 32).sign_recoverable(b"\5" * 32)
    prime = 2**256 - 2**32 - 977  # the prime of secp256k1
    # The generators of BN254's two groups.
    bn_g1 = (1, 2)
    bn_g2 = (
        11559732032986387107991004021392285783925812861821192530917403151452391805634,
        10857046999023057135944570762232829481370756359578518086990519993285655852781,
        4082367875863433681332203403145435568316851327593401208105741076214120093531,
        8495653923123431417604973247489272438418190587263600148770280649306958101930,
    )
    bls1, bls2 = G1Point() * Scalar(2**200 + 7), G2Point() * Scalar(2**200 + 7)
    scalar = b"\x73" + b"\xa5" * 31  # 255 bits, a little below the order of BLS12-381's groups
    # A KZG opening of the constant polynomial 5 at the point 77. Its proof is the point at infinity.
    commitment, proof = (G1Point() * Scalar(5)).to_compressed_bytes(), G1Point.identity().to_compressed_bytes()
    # The input begins with the commitment's versioned hash (EIP-4844).
    kzg_input = b"\1" + sha256(commitment)[1:] + _encode_words(77, 5) + commitment + proof
    # A valid P-256 signature: hash, r, s and the public key's x and y.
    p256_input = bytes.fromhex(
        "4cee90eb86eaa050036147a12d49004b6b9c72bd725d39d4785011fe190f0b4da73bd4903f0ce3b639bbbf6e8e80d16931ff4bcf5993d58468e8"
        "fb19086e8cac36dbcd03009df8c59286b162af3bd7fcc0450c9aa81be5d10d312af6c66b1d604aebd3099c618202fcfe16ae7770b0c49ab5eadf"
        "74b754204a3bb6060e44eff37618b065f9832de4ca6ca971a7a1adc826d0f7c00181a5fb2ddf79ae00b4e10e"
    )
    return {
        "ecrecover": (1, b"\5" * 32 + _encode_words(27 + parity, r, s)),
        "sha256 of nothing": (2, b""),
        "sha256 of 8,000 bytes": (2, bytes(8_000)),
        "ripemd160": (3, bytes(8_000)),
        "identity": (4, b""),
        # The input is the lengths of base, exponent and modulus, followed by these three numbers.
        "modexp, small": (5, _encode_words(1, 1, 1) + b"\3\3\7"),
        "modexp, 256 bits": (5, _encode_words(32, 32, 32) + _encode_words(prime - 2, prime - 2, prime)),
        "modexp, 264 bits": (5, _encode_words(33, 32, 33) + b"\x7f" * 33 + b"\xff" * 32 + b"\xef" * 33),
        "modexp, 8,192 bits": (5, _encode_words(1024, 1, 1024) + b"\x7f" * 1024 + b"\xff" + b"\xef" * 1024),
        "bn254 sum": (6, _encode_words(*bn_g1, *bn_g1)),
        "bn254 product": (7, _encode_words(*bn_g1, 2**253 - 1)),
        "bn254 pairing of nothing": (8, b""),
        "bn254 pairings": (8, _encode_words(*bn_g1, *bn_g2) * 5),
        # The number of rounds, then zeros for state, message, offsets and final flag (EIP-152).
        "blake2f, one round": (9, (1).to_bytes(4) + bytes(209)),
        "blake2f, 1,000 rounds": (9, (1_000).to_bytes(4) + bytes(209)),
        "kzg": (10, kzg_input),
        "bls12-381 sum": (11, _padded(bls1) * 2),
        "bls12-381 product": (12, _padded(bls1) + scalar),
        "bls12-381 products": (12, (_padded(bls1) + scalar) * 16),
        "bls12-381 sum, second group": (13, _padded(bls2) * 2),
        "bls12-381 product, second group": (14, _padded(bls2) + scalar),
        "bls12-381 products, second group": (14, (_padded(bls2) + scalar) * 16),
        "bls12-381 pairing": (15, _padded(bls1) + _padded(bls2)),
        "bls12-381 pairings": (15, (_padded(bls1) + _padded(bls2)) * 5),
        "bls12-381 from a number": (16, bytes(63) + b"\5"),
        "bls12-381 from a pair": (17, (bytes(63) + b"\5") * 2),
        "p256verify": (256, p256_input),
    }


def _precompile_jobs() -> dict[str, Job]:
    """Return jobs that copy their calldata to memory once, and then keep calling a precompile with it."""
    setup = "CALLDATASIZE 0 0 CALLDATACOPY"
    return {
        name: Job(f"0 0 CALLDATASIZE 0 {address} GAS STATICCALL POP", first=setup, data=data)
        for name, (address, data) in precompile_inputs().items()
    }


def _state(job: Job, gas: int) -> MemoryState:
    """Return a state in which `_CONTRACT` loops over the job, with as many large contracts as the job can access."""
    first = assemble(job.first)
    body = assemble(job.body)
    body *= max(1, _BODY_BYTES_MAX // len(body))
    state = MemoryState(block_hash=lambda number: number.to_bytes(32))
    state.put(_CALLER, balance=10**18)
    code = first + assemble("JUMPDEST") + body + assemble(f"{len(first)} JUMP")
    state.put(_CONTRACT, balance=10**9, code=code, nonce=1)
    state.put(_OTHER, code=b"\0", nonce=1)
    visits_large_contracts = str(_LARGE_CONTRACTS_START) in job.first  # the setup pushes that address as its counter
    if visits_large_contracts:
        # Each visit costs at least a cold access. A code begins with STOP (0), and the index makes it unique.
        for index in range(gas // GAS_COLD_ACCOUNT):
            state.put(
                (_LARGE_CONTRACTS_START + 1 + index).to_bytes(20),
                code=b"\0" * 4 + index.to_bytes(4) * (_LARGE_CODE_BYTES // 4 - 1),
            )
    return state


def measure_job(job: Job, gas: int) -> float:
    """Return millions of gas per CPU second. Raises InvariantBroken unless the job ends out of gas."""
    block = Environment(number=1_000, timestamp=1, beneficiary=_OTHER, gas_limit=gas)
    state = _state(job, gas)  # a machine only reads it, so all runs start alike
    best = 0.0
    for _ in range(_REPEATS):
        machine = machine_called("native")(NEWEST, block, state)
        start = time.process_time()
        result = machine.transact(Message(_CALLER, nonce=0, to=_CONTRACT, value=0, data=job.data, gas=gas))
        machine.changes()  # collecting the state changes is part of the cost
        best = max(best, gas / (time.process_time() - start) / 1e6)
        if not isinstance(result, Result) or result.error != "out-of-gas":
            raise InvariantBroken(f"{job.body} ends with {result}")
    return best


def measure_slowest(gas: int = 1_000_000) -> dict[str, float]:
    """Measure every job with `gas` per run; return the results, slowest first."""
    mgas_per_s = {name: measure_job(job, gas) for name, job in (_opcode_jobs() | _precompile_jobs()).items()}
    return dict(sorted(mgas_per_s.items(), key=lambda entry: entry[1]))
