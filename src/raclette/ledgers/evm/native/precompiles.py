"""EVM precompiles that run as machine code, because Python, or even the call into it, is too slow for their gas price.

They are identity, BN254 addition, multiplication and pairing, and BLAKE2 compression. The *host*, the Python side of
the compiled EVM, runs all others. A precompile's *number* is its address. `_gas_by_fork` runs as Python on import; the
other functions are compiled (`raclette.primitives.kernel`), and their `data` is a raw pointer.
"""

from __future__ import annotations

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native.blake2b import compress
from raclette.ledgers.evm.native.bn254_curve import add_points, multiply_point
from raclette.ledgers.evm.native.bn254_pairing import check_pairing
from raclette.ledgers.evm.native.layout import OUT_OF_GAS, PRECOMPILE_FAILED, RETURNED, Frame, Machine
from raclette.ledgers.evm.native.memory import copy_padded, words_of
from raclette.ledgers.evm.precompiles import precompiles_of
from raclette.primitives.kernel import fill, load8, load32, scratch, store8, swap_bytes, u32, u64

_IDENTITY, _EC_ADD, _EC_MUL, _PAIRING, _BLAKE2 = 4, 6, 7, 8, 9
_BLAKE2_BYTES = 213  # the only valid input length (EIP-152)
_PAIR_BYTES = 192  # one pair of points in the pairing's input (EIP-197)


def _gas_by_fork(number: int, data: bytes = b"") -> tuple[int, ...]:
    """Return the gas for calling a precompile with `data`, indexed by fork; 0 where the fork lacks it."""
    by_fork = [precompiles_of(fork).get(number.to_bytes(20)) for fork in Fork]
    return tuple(precompile.gas(data) if precompile else 0 for precompile in by_fork)


# Gas by fork for an empty input, and for one of a single word or pair. The difference is the gas per word or pair.
_IDENTITY_GAS = _gas_by_fork(_IDENTITY)
_ONE_WORD_GAS = _gas_by_fork(_IDENTITY, b"1")
_EC_ADD_GAS = _gas_by_fork(_EC_ADD)
_EC_MUL_GAS = _gas_by_fork(_EC_MUL)
_PAIRING_GAS = _gas_by_fork(_PAIRING)
_ONE_PAIR_GAS = _gas_by_fork(_PAIRING, bytes(_PAIR_BYTES))
# Minimum gas of the precompiles with numbers below _NUMBERS_END, at index fork * _NUMBERS_END + number.
_NUMBERS_END = 18  # the consecutively numbered precompiles end at 17
_MIN_GAS = tuple(price for prices in zip(*map(_gas_by_fork, range(_NUMBERS_END)), strict=True) for price in prices)


def _gas_cost(fork: u64, number: u64, data: u64, length: u64) -> u64:
    # The cases are literals because a bare name in a pattern would capture the value instead of comparing it.
    match number:
        case 4:  # _IDENTITY
            return _IDENTITY_GAS[fork] + words_of(length) * (_ONE_WORD_GAS[fork] - _IDENTITY_GAS[fork])
        case 6:  # _EC_ADD
            return _EC_ADD_GAS[fork]
        case 7:  # _EC_MUL
            return _EC_MUL_GAS[fork]
        case 8:  # _PAIRING
            return _PAIRING_GAS[fork] + length // _PAIR_BYTES * (_ONE_PAIR_GAS[fork] - _PAIRING_GAS[fork])
        case _:  # _BLAKE2 costs one gas per round
            return _rounds(data) if length == _BLAKE2_BYTES else 0


def _rounds(data: u64) -> u64:
    """Return the number of BLAKE2 rounds: the input's first four bytes, big-endian."""
    return u64(swap_bytes(u32(load32(data))))


def run_precompile(machine: Machine, frame: Frame, number: u64) -> u64:
    """Run the frame's precompile; return RETURNED, OUT_OF_GAS or PRECOMPILE_FAILED, or 0 if the host must run it."""
    if number not in (_IDENTITY, _EC_ADD, _EC_MUL, _PAIRING, _BLAKE2):
        # A call that cannot pay the minimum fails without a request to the host.
        return OUT_OF_GAS if number < _NUMBERS_END and frame.gas < _MIN_GAS[machine.fork * _NUMBERS_END + number] else 0
    data, length = frame.data, frame.data_length
    price = _gas_cost(machine.fork, number, data, length)
    if frame.gas < price:
        return OUT_OF_GAS
    frame.gas -= price
    # The output goes straight to the buffer for return data, which is always larger than 64 bytes.
    frame.output = machine.returned
    frame.output_length = 64  # the size of a curve point, and of BLAKE2's state
    # Addition and multiplication read up to 128 bytes. Copy these to a buffer on the stack, padded with zeros.
    padded_input = scratch(128)
    copy_padded(padded_input, data, length, 0, 128)  # 128 bytes from offset 0
    is_valid: bool = True
    match number:
        case 4:  # _IDENTITY
            frame.output = data
            frame.output_length = length
        case 6:  # _EC_ADD
            is_valid = add_points(padded_input, frame.output)
        case 7:  # _EC_MUL
            is_valid = multiply_point(padded_input, frame.output)
        case 8:  # _PAIRING
            verdict = check_pairing(data, length)  # 1 or 0 as the check's result, or 2 for invalid input
            fill(frame.output, 0, 32)
            store8(frame.output + 31, verdict)
            frame.output_length = 32
            is_valid = verdict != 2
        case _:  # _BLAKE2, whose last input byte is a flag
            is_valid = length == _BLAKE2_BYTES and load8(data + _BLAKE2_BYTES - 1) <= 1
            if is_valid:
                compress(_rounds(data), data + 4, frame.output)
    return RETURNED if is_valid else PRECOMPILE_FAILED
