"""Tests that every RPC method is described, and that the server accepts the examples of the reference."""

import httpx
import pytest
from rpc_world import World

from raclette.rpc.methods import method_table
from raclette.rpc.reference import example

# Examples that need more than a fresh server: a signature, a subscription, a filter or a faucet.
NEED_MORE = {
    *("eth_sendRawTransaction", "eth_sendRawTransactionSync", "raclette_sendRawTransactions"),
    *("raclette_terms", "raclette_borders", "raclette_approve", "raclette_withdraw"),  # tests/cli/test_validators.py
    *("raclette_genesis", "raclette_proveTransaction", "raclette_proveCall"),  # tests/wallet/test_verify.py
    "raclette_books",  # tests/cli/test_treasury_books.py
    *("eth_subscribe", "eth_unsubscribe"),
    *("raclette_faucet", "eth_getFilterChanges", "eth_getFilterLogs"),
    *("eth_simulateV1", "debug_traceCall", "debug_traceTransaction"),  # contracts
    *("ots_getBlockDetailsByHash", "erigon_getHeaderByHash"),  # an existing hash
    *("ots_getInternalOperations", "ots_traceTransaction", "ots_getTransactionError"),
    *("debug_traceBlockByNumber", "debug_traceBlockByHash", "eth_config"),
    *("debug_storageRangeAt", "trace_call", "trace_filter"),
}


def test_every_method_explains_itself() -> None:
    for method in method_table().methods.values():
        assert method.about.endswith("."), method.name
        assert method.returns, method.name


@pytest.mark.slow
def test_every_example_of_the_page_is_taken_by_the_server(world: World) -> None:
    for method in method_table().methods.values():
        answer = httpx.post(world.url, json=example(method), verify=False).json()
        if method.name not in NEED_MORE:
            assert "result" in answer, (method.name, answer)
