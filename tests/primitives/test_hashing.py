"""Tests that Keccak-256 is the same with and without safe-pysha3, which only Linux gets."""

import sys

import pytest

from raclette.chain.compiled_functions import load_compiled_functions
from raclette.primitives import hashing

# The code hash of an account without code (EIP-1052).
OF_NOTHING = "c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"
on_linux = pytest.mark.skipif(sys.platform != "linux", reason="safe-pysha3 is installed only on Linux")


@pytest.mark.parametrize("missing", ["sha3", pytest.param("Crypto.Hash", marks=on_linux)])
def test_keccak_of_each_library_equals_the_compiled_one(missing, monkeypatch):
    monkeypatch.setitem(sys.modules, missing, None)
    keccak, compiled = hashing._library_keccak(), load_compiled_functions()[0]
    assert keccak(b"").hex() == OF_NOTHING
    for size in range(300):
        data = (bytes(range(256)) * 2)[:size]
        assert keccak(data) == keccak(bytearray(data)) == keccak(memoryview(data)) == compiled(data)
