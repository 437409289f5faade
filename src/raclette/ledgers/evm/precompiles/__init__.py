"""Precompiled contracts by fork and address: gas price and implementation, shared by both interpreters.

They use a library where a sound one exists. All nodes must agree on edge cases (a point outside the subgroup, a second
encoding of infinity), so a function rejects such input itself where its library accepts more than Ethereum.
"""

from collections.abc import Mapping
from functools import cache

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.precompiles import blake2f, bls12_381, bn254, hashes, modexp, signatures
from raclette.ledgers.evm.precompiles.contract import Precompile, fixed_gas
from raclette.ledgers.evm.precompiles.kzg import verify_point

# Precompiles by address, under the hard fork that introduced or changed them. Later entries override earlier ones.
# Each is (gas function, implementation). `per_word` and `pairing_gas` take a base price,
# and a price per 32 bytes or per pair of points.
_TABLE: dict[Fork, dict[int, Precompile]] = {
    Fork.FRONTIER: {
        0x01: Precompile(fixed_gas(3_000), signatures.recover),
        0x02: Precompile(hashes.per_word(60, 12), hashes.sha256),
        0x03: Precompile(hashes.per_word(600, 120), hashes.ripemd160),
        0x04: Precompile(hashes.per_word(15, 3), hashes.identity),
    },
    Fork.BYZANTIUM: {
        0x05: Precompile(modexp.gas_byzantium, modexp.power),  # EIP-198
        0x06: Precompile(fixed_gas(500), bn254.add),  # EIP-196
        0x07: Precompile(fixed_gas(40_000), bn254.multiply),
        0x08: Precompile(bn254.pairing_gas(100_000, 80_000), bn254.check_pairing),  # EIP-197
    },
    Fork.ISTANBUL: {
        0x06: Precompile(fixed_gas(150), bn254.add),  # EIP-1108
        0x07: Precompile(fixed_gas(6_000), bn254.multiply),
        0x08: Precompile(bn254.pairing_gas(45_000, 34_000), bn254.check_pairing),
        0x09: Precompile(blake2f.price, blake2f.compress),  # EIP-152
    },
    Fork.BERLIN: {0x05: Precompile(modexp.gas_berlin, modexp.power)},  # EIP-2565
    Fork.CANCUN: {0x0A: Precompile(fixed_gas(50_000), verify_point)},  # EIP-4844
    Fork.PRAGUE: bls12_381.PRECOMPILES,  # EIP-2537
    Fork.OSAKA: {
        0x05: Precompile(modexp.gas_osaka, modexp.power_osaka),  # EIP-7823, EIP-7883
        0x100: Precompile(fixed_gas(6_900), signatures.verify_p256),  # EIP-7951
    },
}


@cache
def precompiles_of(fork: Fork) -> Mapping[bytes, Precompile]:
    """Return the fork's precompiles by address."""
    by_number: dict[int, Precompile] = {}
    for since, precompiles in _TABLE.items():
        if fork >= since:
            by_number |= precompiles
    return {number.to_bytes(20): precompile for number, precompile in by_number.items()}


__all__ = ["Precompile", "precompiles_of"]
