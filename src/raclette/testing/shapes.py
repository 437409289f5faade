"""Conversion between JSON-RPC objects and eth-tester's format: snake_case names, integers and bytes.

eth-tester is the test chain library of web3.py. `tester.RacletteBackend`, our backend for it, answers it
from a development chain's RPC handlers, and converts in both directions:

- Answers, to eth-tester: `block_of`, `transaction_of` and `receipt_of`. {"gasUsed": "0x10"} becomes {"gas_used": 16}.
- Transactions, from eth-tester: `fields_of`, `accesses_of`, `authorizations_of` and `kind_of`. Their results go
  straight to handlers or to signing, so values stay integers and bytes.

A contract creation has no recipient: "to" is null in JSON-RPC, and b"" in eth-tester.
"""

from collections.abc import Callable, Mapping
from typing import Any

from raclette.chain.transaction import ACCESS_LIST, DYNAMIC_FEE, LEGACY, SET_CODE, SignedAuthorization

Json = Mapping[str, Any]
Read = Callable[[Any], Any]  # parses one JSON-RPC value into eth-tester's form


def _number(text: str) -> int:
    return int(text, 16)


def _data(text: str) -> bytes:
    return bytes.fromhex(text[2:])


def _padded(size: int) -> Read:
    """Return a parser that left-pads with zeros to `size` bytes. Null, as in the pending block, becomes all zeros."""
    return lambda text: bytes(size) if text is None else _data(text).rjust(size, b"\0")


# Each table maps eth-tester's field name to (JSON-RPC's field name, the parser of its value). Nested fields,
# and those that need special handling, are added by the function that uses the table.
_BLOCK: dict[str, tuple[str, Read]] = {
    "number": ("number", _number),
    "hash": ("hash", _padded(32)),
    "parent_hash": ("parentHash", _data),
    "nonce": ("nonce", _padded(8)),
    "sha3_uncles": ("sha3Uncles", _data),
    "logs_bloom": ("logsBloom", _number),
    "transactions_root": ("transactionsRoot", _data),
    "receipts_root": ("receiptsRoot", _data),
    "state_root": ("stateRoot", _data),
    "coinbase": ("miner", _padded(20)),
    "difficulty": ("difficulty", _number),
    "total_difficulty": ("difficulty", _number),  # not summed over the ancestors
    "mix_hash": ("mixHash", _data),
    "size": ("size", _number),
    "extra_data": ("extraData", _padded(32)),
    "gas_limit": ("gasLimit", _number),
    "gas_used": ("gasUsed", _number),
    "timestamp": ("timestamp", _number),
    "base_fee_per_gas": ("baseFeePerGas", _number),
    "withdrawals_root": ("withdrawalsRoot", _data),
    "parent_beacon_block_root": ("parentBeaconBlockRoot", _data),
    "blob_gas_used": ("blobGasUsed", _number),
    "excess_blob_gas": ("excessBlobGas", _number),
    "requests_hash": ("requestsHash", _data),
}
# Where a transaction is in the chain; its receipt and logs have these fields too.
_POSITION: dict[str, tuple[str, Read]] = {
    "block_hash": ("blockHash", _data),
    "block_number": ("blockNumber", _number),
    "transaction_index": ("transactionIndex", _number),
}
_TRANSACTION: dict[str, tuple[str, Read]] = {
    "type": ("type", _number),
    "hash": ("hash", _data),
    "nonce": ("nonce", _number),
    "from": ("from", _data),
    "value": ("value", _number),
    "gas": ("gas", _number),
    "data": ("input", _data),
    "gas_price": ("gasPrice", _number),
    "max_fee_per_gas": ("maxFeePerGas", _number),
    "max_priority_fee_per_gas": ("maxPriorityFeePerGas", _number),
    "v": ("v", _number),
    "r": ("r", _number),
    "s": ("s", _number),
    "y_parity": ("yParity", _number),
}
_RECEIPT: dict[str, tuple[str, Read]] = {
    "transaction_hash": ("transactionHash", _data),
    "cumulative_gas_used": ("cumulativeGasUsed", _number),
    "effective_gas_price": ("effectiveGasPrice", _number),
    "from": ("from", _data),
    "gas_used": ("gasUsed", _number),
    # Since EIP-658, receipts have a status in place of a state root. eth-tester's old field gets it as one byte.
    "state_root": ("status", lambda text: bytes([int(text, 16)])),
    "status": ("status", _number),
    "type": ("type", _number),
}
_LOG: dict[str, tuple[str, Read]] = {
    "log_index": ("logIndex", _number),
    "transaction_hash": ("transactionHash", _data),
    "address": ("address", _data),
    "data": ("data", _data),
}


def _convert_fields(rpc_object: Json, shape: Mapping[str, tuple[str, Read]]) -> dict[str, Any]:
    """Convert the fields in the table `shape`. Absent ones are skipped: they vary by hard fork and transaction type."""
    return {name: read(rpc_object[rpc_name]) for name, (rpc_name, read) in shape.items() if rpc_name in rpc_object}


def _convert_position(rpc_object: Json) -> dict[str, Any]:
    """Convert the block position; None values for a pending transaction."""
    return {
        name: None if rpc_object[rpc_name] is None else read(rpc_object[rpc_name])
        for name, (rpc_name, read) in _POSITION.items()
    }


def block_of(rpc_object: Json) -> dict[str, Any]:
    """Convert a block with hashes or whole transactions."""
    transactions = [
        _data(each) if isinstance(each, str) else transaction_of(each) for each in rpc_object["transactions"]
    ]
    # The lists of uncles and withdrawals are always empty. The latter exists only from the hard fork Shanghai on.
    withdrawals: dict[str, Any] = {"withdrawals": []} if "withdrawalsRoot" in rpc_object else {}
    return {**_convert_fields(rpc_object, _BLOCK), "transactions": transactions, "uncles": [], **withdrawals}


def transaction_of(rpc_object: Json) -> dict[str, Any]:
    """Convert a mined or pending transaction."""
    converted = {
        **_convert_fields(rpc_object, _TRANSACTION),
        **_convert_position(rpc_object),
        "to": _data(rpc_object["to"] or "0x"),
    }
    if converted["type"]:  # all types but LEGACY (0) have a chain id and an access list
        converted["chain_id"] = _number(rpc_object["chainId"])
        converted["access_list"] = tuple(
            (_data(entry["address"]), tuple(map(_number, entry["storageKeys"]))) for entry in rpc_object["accessList"]
        )
    if "authorizationList" in rpc_object:
        converted["authorization_list"] = [
            {
                "chain_id": _number(signed["chainId"]),
                "address": _data(signed["address"]),
                "nonce": _number(signed["nonce"]),
                "y_parity": _number(signed["yParity"]),
                "r": _number(signed["r"]),
                "s": _number(signed["s"]),
            }
            for signed in rpc_object["authorizationList"]
        ]
    return converted


def receipt_of(rpc_object: Json, *, is_pending: bool = False) -> dict[str, Any]:
    """Convert a receipt with its logs. If it is from the pending block (`is_pending`), all positions are None."""
    position: Json = dict.fromkeys(_POSITION) if is_pending else _convert_position(rpc_object)
    kind = "pending" if is_pending else "mined"
    created = rpc_object["contractAddress"]
    logs = [
        {**_convert_fields(log, _LOG), **position, "type": kind, "topics": list(map(_data, log["topics"]))}
        for log in rpc_object["logs"]
    ]
    return {
        **_convert_fields(rpc_object, _RECEIPT),
        **position,
        "to": _data(rpc_object["to"] or "0x"),
        "contract_address": None if created is None else _data(created),
        "logs": logs,
    }


def fields_of(transaction: Mapping[str, Any]) -> dict[str, Any]:
    """Convert eth-tester's transaction to the parsed argument of `eth_call` or `eth_estimateGas`; drop other keys."""
    names = {
        "from": "from",
        "gas": "gas",
        "value": "value",
        "nonce": "nonce",
        "data": "input",
        "chain_id": "chainId",
        "gas_price": "gasPrice",
        "max_fee_per_gas": "maxFeePerGas",
        "max_priority_fee_per_gas": "maxPriorityFeePerGas",
    }
    fields = {names[name]: value for name, value in transaction.items() if name in names}
    if transaction.get("to"):
        fields["to"] = transaction["to"]
    if transaction.get("access_list"):
        fields["accessList"] = accesses_of(transaction)
    if transaction.get("authorization_list"):
        fields["authorizationList"] = authorizations_of(transaction)
    return fields


def accesses_of(transaction: Mapping[str, Any]) -> tuple[tuple[bytes, tuple[bytes, ...]], ...]:
    """Return the access list (EIP-2930) as (address, storage keys), with eth-tester's integer keys as 32 bytes."""
    entries = transaction.get("access_list") or ()
    return tuple((address, tuple(slot.to_bytes(32) for slot in slots)) for address, slots in entries)


def authorizations_of(transaction: Mapping[str, Any]) -> tuple[SignedAuthorization, ...]:
    """Convert the authorizations (EIP-7702), whose keys in eth-tester are the field names of `SignedAuthorization`."""
    return tuple(SignedAuthorization(**signed) for signed in transaction.get("authorization_list") or ())


def kind_of(transaction: Mapping[str, Any]) -> int:
    """Return the transaction type (EIP-2718) that the fields imply; an explicit "type" is ignored."""
    if "gas_price" in transaction:
        return ACCESS_LIST if "access_list" in transaction else LEGACY
    return SET_CODE if transaction.get("authorization_list") else DYNAMIC_FEE
