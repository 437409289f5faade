"""Tests of the JSON-RPC fields of each type of Ethereum transaction (execution-apis, `TransactionInfo`)."""

import pytest

from raclette.chain.transaction import ACCESS_LIST, DYNAMIC_FEE, LEGACY, SET_CODE, decode_authored, sign_transaction
from raclette.primitives.keys import AccountKey
from raclette.rpc.render import transaction_json

ALWAYS = {
    *("blockHash", "blockNumber", "blockTimestamp", "transactionIndex", "hash", "from", "to", "nonce", "value"),
    *("input", "gas", "gasPrice", "type", "v", "r", "s", "chainId"),
}
TYPED = {*ALWAYS, "yParity", "accessList"}
PRICED = {*TYPED, "maxFeePerGas", "maxPriorityFeePerGas"}


@pytest.mark.parametrize(
    ("kind", "fields"),
    [(LEGACY, ALWAYS), (ACCESS_LIST, TYPED), (DYNAMIC_FEE, PRICED), (SET_CODE, {*PRICED, "authorizationList"})],
)
def test_transaction_json_has_exactly_the_fields_of_its_type(kind: int, fields: set[str]) -> None:
    raw = sign_transaction(AccountKey(b"k" * 32), chain_id=1, nonce=0, to=bytes(20), kind=kind)
    shown = transaction_json(decode_authored(raw, 1, types=(kind,)))
    assert set(shown) == fields
    assert shown["type"] == hex(kind)
