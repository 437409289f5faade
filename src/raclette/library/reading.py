"""Reading blocks and records from a node's view, and the JSON export format of a whole chain.

The document has genesis and each block's header (hex RLP), transactions and optional certificate. It is untrusted:
`Blockchain.load_json` replays every block from genesis. A *record* is a signed value on the ledger `data`.
"""

import json
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from raclette.chain.block import BLOCK_TRANSACTIONS_MAX, Block
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.ledgers.data import Data
from raclette.ledgers.permissions import permissions_of
from raclette.library.values import Record, read_record
from raclette.node.view import NodeView
from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.text import TextError, decode, parse_json

FORMAT = "raclette/chain/1"
# Largest document read, in characters: about a million small records.
DOCUMENT_MAX = 1 << 30


class CertifiedBlock(NamedTuple):
    """A block and its finality certificate, which may be empty."""

    block: Block
    certificate: bytes


def blocks(view: NodeView, first: int = 0) -> list[Block]:
    """Return the canonical blocks from number `first` on."""
    return list(_each_block(view, first))


def _each_block(view: NodeView, first: int) -> Iterator[Block]:
    for number in range(first, view.head.number + 1):
        header = view.canonical(number)
        block = None if header is None else view.block(header.hash)
        if block is not None:
            yield block


def records(view: NodeView, number: int | None = None) -> list[Record]:
    """Return all records, oldest first, or one block's; non-JSON stays bytes. Raises Misuse for other ledgers."""
    if view.ledger.name != Data.name:
        raise Misuse(f"the ledger {view.ledger.name!r} keeps no data records; read its state with `query`")
    if number is None:
        chosen: Iterable[Block] = _each_block(view, 1)
    else:
        header = view.canonical(number)
        block = None if header is None else view.block(header.hash)
        if block is None:
            raise Misuse(f"there is no block {number}; accepted: 0 to {view.head.number}")
        chosen = [block]
    decode_transaction, permissions = view.ledger.decode, permissions_of(view.ledger)
    return [
        read_record(transaction.detail, block.number)
        for block in chosen
        for transaction in map(decode_transaction, block.transactions)
        if permissions is None or permissions.data_of(transaction) is None  # a change of permissions is no record
    ]


def write(view: NodeView, genesis: Genesis) -> str:
    """Return the document of the head's branch."""
    blocks_json: list[dict[str, Any]] = []
    for block in _each_block(view, 1):
        block_json: dict[str, Any] = {
            "header": block.header.encoded.hex(),
            "transactions": [raw.hex() for raw in block.transactions],
        }
        certificate = view.certificate(block.hash)
        if certificate:
            block_json["certificate"] = certificate.hex()
        blocks_json.append(block_json)
    head = view.head.hash.hex()
    return json.dumps({"format": FORMAT, "genesis": genesis.to_json(), "head": head, "blocks": blocks_json}, indent=1)


def read(source: str | bytes) -> tuple[Genesis, list[CertifiedBlock], bytes]:
    """Parse a document into genesis, blocks and head hash, all unverified. Raises DecodeError, ConfigError."""
    text = decode(source) if isinstance(source, bytes) else source.removeprefix("\ufeff")
    if len(text) > DOCUMENT_MAX:
        raise DecodeError("document", f"{len(text)} characters, at most {DOCUMENT_MAX}")
    try:
        document = parse_json(text)
        if document["format"] != FORMAT:
            raise DecodeError("document", f"format {str(document['format'])[:40]!r}; accepted: {FORMAT!r}")
        genesis = Genesis.from_json(document["genesis"])
        certified = [_parse_block(entry) for entry in document["blocks"]]
        return genesis, certified, bytes.fromhex(document["head"])
    except (KeyError, TypeError, AttributeError) as error:
        raise DecodeError("document", f"not a chain: {type(error).__name__} {error}") from None
    except TextError as error:
        raise DecodeError("document", str(error)) from None
    except ValueError as error:
        if isinstance(error, Misuse):  # includes the ConfigError of an invalid genesis
            raise
        raise DecodeError("document", f"not a chain: {error}") from None


def _parse_block(entry: dict[str, Any]) -> CertifiedBlock:
    raws = entry["transactions"]
    if len(raws) > BLOCK_TRANSACTIONS_MAX:
        raise DecodeError("transaction-count", f"{len(raws)}, at most {BLOCK_TRANSACTIONS_MAX}")
    header = Header.decode(bytes.fromhex(entry["header"]))
    block = Block(header, tuple(bytes.fromhex(raw) for raw in raws))
    return CertifiedBlock(block, bytes.fromhex(entry.get("certificate", "")))
