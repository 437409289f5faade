"""The RPC method `testing_buildBlockV1`, which builds a block without adding it to the chain.

It serves tests of other Ethereum clients. Source: ethereum/execution-apis.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.ledger import Transaction
from raclette.dev.backend import DevBackend
from raclette.engine.contract import Draft
from raclette.ledgers.evm.records import read_account
from raclette.primitives.errors import Refused
from raclette.rpc.errors import refusal, server_error
from raclette.rpc.parameter_types import (
    DATA,
    HASH,
    UINT64_MAX,
    Kind,
    read_address,
    read_data,
    read_hash,
    read_list,
    read_object,
    read_quantity,
)
from raclette.rpc.render import header_json, hex_data
from raclette.rpc.simulation import refusal_message
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# Maximum transactions in one request.
TRANSACTIONS_MAX = 5_000
# What the engine API calls a header's fields, where it has other names.
_ENGINE_API_NAMES = {"miner": "feeRecipient", "mixHash": "prevRandao", "number": "blockNumber", "hash": "blockHash"}
_PAYLOAD_FIELDS = (
    *("parentHash", "miner", "stateRoot", "receiptsRoot", "logsBloom", "mixHash", "number", "gasLimit", "gasUsed"),
    *("timestamp", "extraData", "baseFeePerGas", "hash", "blobGasUsed", "excessBlobGas"),
)


class Attributes(NamedTuple):
    """The engine API's payload attributes."""

    timestamp: int
    beneficiary: bytes
    random: bytes


class BlockBuilding:
    """Handler of `testing_buildBlockV1`."""

    def __init__(self, backend: DevBackend) -> None:
        self._backend = backend

    async def build(
        self, _: Context, parent: bytes, wanted: Attributes, raws: list[bytes] | None, extra: bytes
    ) -> dict[str, Any]:
        """Return the next block as an engine API payload, with these or (null) the pending transactions."""
        dev, head = self._backend.dev, self._backend.dev.head
        if parent != head.hash:
            raise server_error("the parent must be the newest block")
        if wanted.timestamp <= head.timestamp:
            raise server_error(f"timestamp {wanted.timestamp} is not after the parent's {head.timestamp}")
        draft = Draft(wanted.timestamp, wanted.beneficiary, extra_data=extra, mix_hash=wanted.random)
        try:
            chosen = None if raws is None else list(map(dev.ledger.decode_signed, raws))
            # On a fork of a remote chain, this fetches missing state and retries.
            block, tips = await self._backend.run_fetching(lambda: self._build_with_tips(draft, chosen))
        except Refused as refused:
            raise refusal(refused) from None
        header_fields = header_json(block.header)
        payload = {_ENGINE_API_NAMES.get(name, name): header_fields.get(name, "0x0") for name in _PAYLOAD_FIELDS}
        return {
            "executionPayload": {**payload, "transactions": list(map(hex_data, block.transactions)), "withdrawals": []},
            "blockValue": hex(tips),
            "blobsBundle": {"commitments": [], "proofs": [], "blobs": []},
            "executionRequests": [],
            "shouldOverrideBuilder": False,
        }

    def _build_with_tips(self, draft: Draft, chosen: Sequence[Transaction] | None) -> tuple[Block, int]:
        """Return the block and its total tips. Raises RpcError if a chosen transaction cannot be included."""
        dev = self._backend.dev
        block, results, refused = dev.preview_block(draft, chosen)
        base_fee, tips = block.header.base_fee, 0
        included = list(map(dev.ledger.decode, block.transactions))
        if chosen is not None and refused:
            rejected, reason = refused[0]
            account = read_account(dev.state, rejected.sender)
            # The error reports the nonce that the sender has after its transactions in this block.
            earlier = sum(each.sender == rejected.sender for each in included)
            account = account._replace(nonce=account.nonce + earlier)
            raise server_error(refusal_message(Refused(reason), rejected.sender, rejected.detail, account, base_fee))
        if chosen is not None and len(included) < len(chosen):
            raise server_error(f"only {len(included)} of the {len(chosen)} transactions fit into the block")
        for each, result in zip(included, results, strict=True):
            tips += result.gas_used * (each.detail.price(base_fee) - base_fee)
        return block, tips

    def register(self, table: MethodTable) -> None:
        """Add this method."""
        table.add(
            "testing_buildBlockV1",
            Reads.NODE,
            Parameter("parent", HASH),
            Parameter("attributes", ATTRIBUTES),
            Parameter("transactions", RAW_TRANSACTIONS, None),
            Parameter("extraData", DATA, b""),
            returns="object",
        )(self.build)


def _read_attributes(value: Any) -> Attributes:
    value = read_object(value, ("withdrawals", "timestamp", "suggestedFeeRecipient", "prevRandao"))
    if value.get("withdrawals"):
        raise ValueError("withdrawals: this chain does not support them; pass an empty array")
    return Attributes(
        read_quantity(value.get("timestamp"), UINT64_MAX),
        read_address(value.get("suggestedFeeRecipient")),
        read_hash(value.get("prevRandao")),
    )


ATTRIBUTES = Kind("attributes", "`timestamp`, `suggestedFeeRecipient` and `prevRandao`.", _read_attributes, {})
RAW_TRANSACTIONS = Kind(
    "raw transactions", "An array of signed transactions.", read_list(read_data, TRANSACTIONS_MAX), []
)
