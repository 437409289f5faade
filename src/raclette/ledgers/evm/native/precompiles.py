"""Precompiles implemented as kernels, because Python, or even the call into it, is too slow for their gas price."""

from __future__ import annotations

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native.blake2b import compress
from raclette.ledgers.evm.native.bn254_curve import add_points, multiply_point
from raclette.ledgers.evm.native.bn254_pairing import check_pairing
from raclette.ledgers.evm.native.layout import OUT_OF_GAS, PRECOMPILE_FAILED, RETURNED, Frame, Machine
from raclette.ledgers.evm.native.memory import copy_padded, words_of
from raclette.ledgers.evm.precompiles import precompiles_of
from raclette.primitives.kernel import fill, load8, load32, scratch, store8, swap_bytes, u32, u64

_IDENTITY, _SUM, _PRODUCT, _PAIRING, _BLAKE2 = 4, 6, 7, 8, 9
_BLAKE2_BYTES = 213
_PAIR_BYTES = 192


def _prices(number: int, data: bytes = b"") -> tuple[int, ...]:
    """Return the gas of such a call in each fork."""
    found = [precompiles_of(fork).get(number.to_bytes(20)) for fork in Fork]
    return tuple(precompile.gas(data) if precompile else 0 for precompile in found)


_IDENTITY_CALL = _prices(_IDENTITY)
_IDENTITY_WORD = _prices(_IDENTITY, b"1")
_SUM_CALL = _prices(_SUM)
_PRODUCT_CALL = _prices(_PRODUCT)
_PAIRING_CALL = _prices(_PAIRING)
_PAIRING_ONE = _prices(_PAIRING, bytes(_PAIR_BYTES))
# Minimum gas by fork and precompile number.
_COUNT = 18
_LEAST = tuple(price for prices in zip(*map(_prices, range(_COUNT)), strict=True) for price in prices)


def _price(fork: u64, number: u64, data: u64, length: u64) -> u64:
    match number:
        case 4:
            return _IDENTITY_CALL[fork] + words_of(length) * (_IDENTITY_WORD[fork] - _IDENTITY_CALL[fork])
        case 6:
            return _SUM_CALL[fork]
        case 7:
            return _PRODUCT_CALL[fork]
        case 8:
            return _PAIRING_CALL[fork] + length // _PAIR_BYTES * (_PAIRING_ONE[fork] - _PAIRING_CALL[fork])
        case _:
            return _rounds(data) if length == _BLAKE2_BYTES else 0


def _rounds(data: u64) -> u64:
    return u64(swap_bytes(u32(load32(data))))


def run_precompile(machine: Machine, frame: Frame, number: u64) -> u64:
    """Run the frame's precompile; return its ending, or 0 if the host must run it."""
    if number not in (_IDENTITY, _SUM, _PRODUCT, _PAIRING, _BLAKE2):
        # A call that cannot pay the minimum fails without a request to the host.
        return OUT_OF_GAS if number < _COUNT and frame.gas < _LEAST[machine.fork * _COUNT + number] else 0
    data, length = frame.data, frame.data_length
    price = _price(machine.fork, number, data, length)
    if frame.gas < price:
        return OUT_OF_GAS
    frame.gas -= price
    # There is always room for so much: see `finish`.
    frame.output = machine.returned
    frame.output_length = 64
    words = scratch(128)
    copy_padded(words, data, length, 0, 128)
    is_right: bool = True
    match number:
        case 4:
            frame.output = data
            frame.output_length = length
        case 6:
            is_right = add_points(words, frame.output)
        case 7:
            is_right = multiply_point(words, frame.output)
        case 8:
            found = check_pairing(data, length)
            fill(frame.output, 0, 32)
            store8(frame.output + 31, found)
            frame.output_length = 32
            is_right = found != 2
        case _:
            is_right = length == _BLAKE2_BYTES and load8(data + _BLAKE2_BYTES - 1) <= 1
            if is_right:
                compress(_rounds(data), data + 4, frame.output)
    return RETURNED if is_right else PRECOMPILE_FAILED
