"""Reads, writes and verifies receipt files, each of which proves one final transaction without a node.

The file is the result of the RPC method `raclette_proveTransaction`. It includes the transaction's execution result,
which is the class `Receipt`. A *term* is the period of one validator set, and a *border* proves the change to the next
set. A *pin* is the wallet's record of a trusted chain, found by its *fingerprint*, the hash of block 0.
A *reset* is a change of validators without their vote. The chain's *rules* are its genesis without the accounts.
"""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.proofs import proven_item
from raclette.chain.receipt import Receipt
from raclette.primitives.errors import ConfigError, DecodeError, PeerFault, RacletteError
from raclette.primitives.hashing import keccak256
from raclette.primitives.text import TextError, decode, parse_json, repeated_key
from raclette.primitives.units import MEBIBYTE
from raclette.protocols.terms import Border
from raclette.rpc.methods.proofs import RECEIPT_FORMAT, RECEIPT_KIND
from raclette.store.files import write_file
from raclette.store.text_files import read_bytes
from raclette.wallet.pins import Pin
from raclette.wallet.trusted_chain import TrustedChain, check_density, read_hex, verified_rules

RECEIPT_BYTES_MAX = 64 * MEBIBYTE
_FIELDS = frozenset(
    {"kind", "format", "transactionHash", "index", "genesisHeader", "genesis", "borders", "headers", "certificate"}
    | {"transactionProof", "receiptProof"}
)


class FalseReceipt(RacletteError):
    """A receipt that proves nothing."""

    def __init__(self, cause: str) -> None:
        super().__init__(f"the receipt is not valid: {cause}")


class ProvenTransaction(NamedTuple):
    """What a receipt proves: `raw` is transaction `position` of the final block `header`, with this result."""

    fingerprint: bytes
    rules: Genesis
    term: int
    header: Header
    position: int
    raw: bytes
    receipt: Receipt


def read_receipt(file: Path) -> Any:
    """Read a receipt's JSON. Raises FalseReceipt, OSError."""
    try:
        data = read_bytes(file, size_max=RECEIPT_BYTES_MAX)
    except TextError as error:
        raise FalseReceipt(f"{file} {error.said}") from None
    try:
        check_density(data)  # rejects JSON that would take too much memory when parsed
        return parse_json(decode(data), _without_duplicates)
    except TextError as error:
        raise FalseReceipt(f"{file} is truncated or is not a receipt: {error.said}") from None
    except DecodeError as error:
        raise FalseReceipt(f"{file} has {error.detail}") from None


def format_receipt(document: Any) -> str:
    """Return a receipt's text."""
    return json.dumps(document, indent=1) + "\n"


def write_receipt(file: Path, document: Any) -> None:
    """Write a receipt atomically. Raises OSError."""
    write_file(file, format_receipt(document))


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    if len(found := dict(pairs)) < len(pairs):
        raise FalseReceipt(f"it has the field {repeated_key(pairs)!r:.40} twice")
    return found


def check_receipt(document: Any, expect: Callable[[bytes], Pin]) -> ProvenTransaction:
    """Verify a receipt. `expect` returns the pin of a fingerprint or raises, as `Pins.expect` does.

    Raises FalseReceipt; Refused or ConfigError if this machine lacks a reset, the protocol or the genesis file.

    Each part is verified by the one before: block 0, the genesis file, the borders, the validators' certificate of the
    last header, its ancestors down to the transaction's block, and the Merkle proofs in that block.
    """
    _check_form(document)
    with _blaming_fields("genesisHeader"):
        genesis_header = Header.decode(read_hex(document["genesisHeader"]))
    pin = expect(genesis_header.hash)
    with _blaming_fields("genesis"):
        text = document["genesis"]
        rules = pin.rules if text is None else verified_rules(genesis_header, text.encode(errors="replace"))
    if rules is None:
        raise ConfigError(
            "neither the receipt nor the wallet has the genesis file, which is needed to check the receipt; get it "
            "from the chain's operator, and run `raclette wallet pin --genesis FILE`"
        )
    chain = TrustedChain(pin, genesis_header, rules)
    with _blaming_fields("borders"):
        borders = [Border.decode(read_hex(one)) for one in document["borders"]]
        if any(border.record.number != number for number, border in enumerate(borders, 1)):
            raise DecodeError("border-order", "the terms are not numbered from 1 on")
        chain.follow(borders)  # verifies each border
    with _blaming_fields("headers"):
        if not document["headers"]:
            raise DecodeError("count", "expected at least 1")
        headers = [Header.decode(read_hex(one)) for one in document["headers"]]
        if any((child.parent_hash, child.number) != (one.hash, one.number + 1) for one, child in pairwise(headers)):
            raise DecodeError("parent", "each must be the parent of the next")
    with _blaming_fields("certificate", "headers"):
        chain.verify(headers[-1], read_hex(document["certificate"]))
        chain.check_within_term(headers[0])  # limits what former validators can forge with their old keys
    header, index = headers[0], document["index"]
    with _blaming_fields("transactionProof", "index"):
        raw = proven_item(header.transactions_root, index, list(map(read_hex, document["transactionProof"])))
    with _blaming_fields("transactionHash"):
        if read_hex(document["transactionHash"]) != keccak256(raw):
            raise DecodeError("hash", f"the proof is of transaction 0x{keccak256(raw).hex()}")
    with _blaming_fields("receiptProof"):
        result = Receipt.decode(proven_item(header.receipts_root, index, list(map(read_hex, document["receiptProof"]))))
    return ProvenTransaction(
        genesis_header.hash, rules, chain.terms.at(header.number).number, header, index, raw, result
    )


def _check_form(document: Any) -> None:
    if not isinstance(document, dict) or document.get("kind") != RECEIPT_KIND:
        raise FalseReceipt(f'it is not a file from `raclette chain receipt`: its "kind" must be "{RECEIPT_KIND}"')
    if type(version := document.get("format")) is not int or version != RECEIPT_FORMAT:
        raise FalseReceipt(f"it has format {version!r:.20}, and this release reads format {RECEIPT_FORMAT}")
    if wrong_keys := _FIELDS ^ document.keys():
        raise FalseReceipt(
            f"the field {min(wrong_keys)!r:.40} is {'missing' if min(wrong_keys) in _FIELDS else 'unknown'}"
        )
    for name in ("borders", "headers", "transactionProof", "receiptProof"):
        if not isinstance(document[name], list):
            raise FalseReceipt(f"{name} is not a list")
    if not isinstance(document["genesis"], str | None):
        raise FalseReceipt("genesis is neither text nor null")
    if type(index := document["index"]) is not int or not 0 <= index < 1 << 32:
        raise FalseReceipt("index is not a position in a block")


@contextmanager
def _blaming_fields(*names: str) -> Iterator[None]:
    """Turn a decoding or verification error (PeerFault) into a FalseReceipt that names these fields."""
    try:
        yield
    except PeerFault as fault:
        raise FalseReceipt(f"wrong {' or '.join(names)} ({fault})") from None
