"""Checks a node's RPC answers for consistency with the request.

A node may lie, for example with its own public key in place of a recipient's. Some lies show without any knowledge of
the chain: a public key must hash to its address, and a transaction must match its hash and sender. `RpcClient` calls
`verify` on every answer; methods that are not in `_CHECKS` pass. SECURITY.md lists what a client cannot check.

A transaction's JSON has one of two forms:

- Ethereum's, recognised by the field `input`. It is encoded again, to compute the hash and recover the signer.
- A ledger's own, such as a UTXO spend, with its bytes in `raw`. Only the hash is checked.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from raclette.chain.impersonation import read_stamped
from raclette.chain.transaction import (
    BLOB,
    DYNAMIC_FEE,
    LEGACY,
    ORDINARY,
    SET_CODE,
    EthereumTransaction,
    decode_authored,
    encode_transaction,
)
from raclette.chain.transaction_lists import SignedAuthorization
from raclette.primitives.errors import DecodeError, RacletteError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import address_of, checksum_address, parse_address
from raclette.wallet.rpc_errors import FalseAnswer, refusing_malformed

_Json = Mapping[str, Any]
# A legacy transaction's `v` is 27 + parity or, with EIP-155, 35 + 2 * chain id + parity.
_PROTECTED_V = 35


def verify(method: str, parameters: Sequence[Any], result: Any) -> None:
    """Raise FalseAnswer if `result` cannot be the answer to this call. Null passes: absence has no proof."""
    check = _CHECKS.get(method)
    if check is None or result is None:
        return
    try:
        with refusing_malformed(method, RacletteError):  # missing fields and failed parsing become FalseAnswer too
            check(parameters, result)
    except _Mismatch as mismatch:
        raise FalseAnswer(method, str(mismatch)) from None


def read_bytes(text: str) -> bytes:
    """Parse 0x text. Raises ValueError."""
    return bytes.fromhex(text[2:])


def is_impersonated(transaction: _Json) -> bool:
    """Return whether a verified transaction is an unsigned one of a development chain: nothing proves its sender."""
    return "input" in transaction and read_stamped(encode_transaction(parse_signed_fields(transaction))) is not None


class _Mismatch(Exception):
    """A contradiction within an answer, or with the request. `verify` adds the method's name."""


def _check_key(address: str, key: str | None) -> None:
    """Check that `key` belongs to `address`. None, for an unknown key, passes."""
    expected = parse_address(address)
    if key is not None and (owner := address_of(read_bytes(key))) != expected:
        raise _Mismatch(f"the public key for {checksum_address(expected)} is that of {checksum_address(owner)}")


def _check_query(parameters: Sequence[Any], result: Any) -> None:
    """Check the public key in an answer from the chain's name registry. `parameters` is (query, arguments, ...).

    A custom ledger may use the same query names for other values, so anything that is not a public key passes.
    """
    path = parameters[0]
    key = result.get("public_key") if isinstance(result, dict) else result
    if path not in ("public_key", "account", "whois") or not is_public_key(key):
        return
    # `whois` takes a name, so the address comes from the answer, and nothing proves that it owns the name. The other
    # two queries take the address as their first argument.
    _check_key(result["address"] if path == "whois" else parameters[1][0], key)


def is_public_key(value: Any) -> bool:
    """Return whether `value` is a public key as 0x text."""
    try:
        address_of(read_bytes(value))
    except DecodeError, LookupError, TypeError, ValueError:
        return False
    return True


def _check_hash(expected_hex: str, actual: bytes) -> None:
    if read_bytes(expected_hex) != actual:
        raise _Mismatch(f"the transaction for 0x{read_bytes(expected_hex).hex()} has the hash 0x{actual.hex()}")


def _check_transaction(expected_hash: str, transaction: _Json) -> None:
    """Check a transaction's hash and, for Ethereum's format, its sender. Only the ledger can decode other formats."""
    _check_hash(expected_hash, read_bytes(transaction["hash"]))
    if "raw" in transaction:
        _check_hash(expected_hash, keccak256(read_bytes(transaction["raw"])))
        if "input" not in transaction:
            # The hash does not vouch for these JSON fields, yet a caller might believe them.
            if "value" in transaction or "to" in transaction:
                raise _Mismatch("the transaction has a recipient or a value, but not the fields that prove them")
            return
    fields = parse_signed_fields(transaction)  # also beside `raw`: both forms must then match the hash
    raw = encode_transaction(fields)
    _check_hash(expected_hash, keccak256(raw))
    if (named := parse_address(transaction["from"])) != (signer := _sender(raw, fields.chain_id or 0)):
        raise _Mismatch(f"{checksum_address(signer)} has signed the transaction, not {checksum_address(named)}")


def _check_receipt(parameters: Sequence[Any], receipt: _Json) -> None:
    """Check the hash and the form of the status. Ethereum's receipts from before Byzantium have `root` instead."""
    _check_hash(parameters[0], read_bytes(receipt["transactionHash"]))
    if (status := receipt.get("status")) not in ("0x0", "0x1") and not receipt.get("root"):
        raise _Mismatch(f"the receipt's status is {status!r:.40}, not 0x0 or 0x1")


def _sender(raw: bytes, chain_id: int) -> bytes:
    """Return the sender of an encoded transaction. `chain_id` is its own, or 0: the chain is not checked here."""
    # A development chain can send as any account. Such a transaction states its sender in place of a signature.
    if stamped := read_stamped(raw):
        return stamped[0]
    # Accept every type, and signatures from before EIP-155 and EIP-2: the question is who signed, not what is valid.
    types = (*ORDINARY, BLOB, SET_CODE)
    return decode_authored(raw, chain_id, allow_unprotected=True, allow_high_s=True, types=types).sender


def parse_signed_fields(answer: _Json) -> EthereumTransaction:
    """Convert a transaction's JSON to the fields that its hash covers.

    A development chain that forks Ethereum forwards other clients' answers, whose optional fields are absent or null.
    """

    def number(name: str, source: _Json = answer) -> int:
        return int(source[name], 16)

    kind = number("type") if answer.get("type") else LEGACY
    tip_key, fee_key = ("maxPriorityFeePerGas", "maxFeePerGas") if kind >= DYNAMIC_FEE else ("gasPrice", "gasPrice")
    chain_id = (number("chainId") or None) if answer.get("chainId") else None  # "0x0" also means none
    v = number("v" if kind == LEGACY or not answer.get("yParity") else "yParity")
    if kind == LEGACY and chain_id is None and v >= _PROTECTED_V:
        chain_id = (v - _PROTECTED_V) // 2
    return EthereumTransaction(
        type=kind,
        chain_id=chain_id,
        nonce=number("nonce"),
        max_priority_fee=number(tip_key),
        max_fee=number(fee_key),
        gas=number("gas"),
        to=None if answer["to"] is None else parse_address(answer["to"]),
        value=number("value"),
        data=read_bytes(answer["input"]),
        access_list=tuple(
            (read_bytes(one["address"]), tuple(map(read_bytes, one["storageKeys"])))
            for one in answer.get("accessList") or ()
        ),
        y_parity=(v + 1) % 2 if kind == LEGACY else v,  # a legacy `v` is the parity plus an odd number
        r=number("r"),
        s=number("s"),
        authorizations=tuple(
            SignedAuthorization(
                number("chainId", one),
                read_bytes(one["address"]),
                *(number(name, one) for name in ("nonce", "yParity", "r", "s")),
            )
            for one in answer.get("authorizationList") or ()
        ),
        blobs=tuple(map(read_bytes, answer.get("blobVersionedHashes") or ())),
        max_blob_fee=number("maxFeePerBlobGas") if kind == BLOB else 0,
    )


def _check_pending(sender: str, transactions: _Json) -> None:
    """Check one sender's mempool transactions, given as {nonce: transaction}."""
    for transaction in transactions.values():
        _check_transaction(transaction["hash"], transaction)
        if parse_address(transaction["from"]) != parse_address(sender):
            raise _Mismatch(f"a transaction of {checksum_address(parse_address(sender))} has another sender")


def _check_pool_of(parameters: Sequence[Any], pool: _Json) -> None:
    for transactions in pool.values():
        _check_pending(parameters[0], transactions)


def _check_pool(_: Sequence[Any], pool: _Json) -> None:
    """Check a whole mempool, given as {"pending" or "queued": {sender: {nonce: transaction}}}."""
    for senders in pool.values():
        for sender, transactions in senders.items():
            _check_pending(sender, transactions)


def _check_claims(_: Sequence[Any], answer: Mapping[str, Any]) -> None:
    """Check the public key of a name's holder, and those of other peers that claim the name (`namesakes`)."""
    for claim in (answer, *answer.get("namesakes", ())):
        _check_key(claim["address"], claim["publicKey"])


def _check_removals(_: Sequence[Any], answer: _Json) -> None:
    """Check a list of transactions that reorganisations have removed from the chain."""
    for removal in answer["removals"]:
        _check_transaction(removal["transaction"]["hash"], removal["transaction"])


# The check for each method, called with its parameters and a non-null result. The raw transaction "0x" counts as null.
_CHECKS: Mapping[str, Callable[[Sequence[Any], Any], None]] = {
    "eth_getRawTransactionByHash": lambda params, raw: (
        None if raw == "0x" else _check_hash(params[0], keccak256(read_bytes(raw)))
    ),
    "eth_getTransactionByHash": lambda params, found: _check_transaction(params[0], found),
    "eth_getTransactionReceipt": _check_receipt,
    "raclette_query": _check_query,
    "raclette_removal": lambda params, found: _check_transaction(params[0], found["transaction"]),
    "raclette_removalsOf": _check_removals,
    "raclette_resolve": _check_claims,
    "txpool_content": _check_pool,
    "txpool_contentFrom": _check_pool_of,
}
