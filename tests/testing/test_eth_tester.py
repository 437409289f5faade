"""Tests of `RacletteBackend` with eth-tester's own test suite for backends."""

import pytest
from eth_tester import EthereumTester
from eth_tester.utils.backend_testing import BaseTestBackendDirect
from web3 import EthereumTesterProvider, Web3
from web3._utils.contract_sources.contract_data.panic_errors_contract import PANIC_ERRORS_CONTRACT_DATA
from web3.exceptions import ContractPanicError

from raclette.primitives.errors import Misuse
from raclette.testing import RacletteBackend


@pytest.fixture(scope="module")
def backend():
    backend = RacletteBackend()
    yield backend
    backend.chain.close()


@pytest.fixture
def eth_tester(backend):
    backend.reset_to_genesis()
    return EthereumTester(backend)


def test_accounts_and_limits_are_chosen_as_for_pyevm():
    state = RacletteBackend.generate_genesis_state({"balance": 5}, 2)
    backend = RacletteBackend(RacletteBackend.generate_genesis_params({"gas_limit": 4_500_000}), state)
    assert [backend.get_balance(account) for account in backend.get_accounts()] == [5, 5]
    assert backend.get_block_by_number("latest")["gas_limit"] == 4_500_000
    known = RacletteBackend.from_mnemonic("test " * 11 + "junk", num_accounts=1)
    assert known.get_accounts()[0].hex() == "1e59ce931b4cfea3fe4b875411e280e173cb7a9c"
    with pytest.raises(Misuse, match="accepted: gas_limit, timestamp"):
        RacletteBackend({"difficulty": 1})


def test_web3_understands_why_a_contract_refuses(eth_tester):
    web3 = Web3(EthereumTesterProvider(eth_tester))
    created = web3.eth.contract(**PANIC_ERRORS_CONTRACT_DATA).constructor().transact()
    address = web3.eth.get_transaction_receipt(created)["contractAddress"]
    with pytest.raises(ContractPanicError, match="underflow or overflow"):
        web3.eth.contract(address, abi=PANIC_ERRORS_CONTRACT_DATA["abi"]).functions.errorCode11().call()


class TestBackend(BaseTestBackendDirect):
    """eth-tester's suite, without the tests specific to py-evm: its own errors, and its reversed fee history."""

    test_get_fee_history = test_get_fee_history_fails = None
    test_send_raw_transaction_invalid_rlp_transaction = test_send_raw_transaction_invalid_raw_transaction = None
