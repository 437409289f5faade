"""Tests that no kernel falls back to Python on this processor. `make arm` runs them on an emulated one."""

import pytest

from raclette.chain.compiled_functions import enable_compiled_functions
from raclette.ledgers.evm.native.machine import kernels
from raclette.live.miner.kernel import HashlibKernel, VectorKernel, make_kernel

pytestmark = pytest.mark.slow


def test_hashes_and_the_evm_are_machine_code():
    assert enable_compiled_functions()
    assert kernels()


def test_nonce_search_is_machine_code_and_agrees_with_hashlib():
    kernel, question = make_kernel(), (bytes(range(32)), 1 << 246, 0, 20_000)
    assert isinstance(kernel, VectorKernel)
    assert kernel.search(*question) == HashlibKernel().search(*question) is not None
