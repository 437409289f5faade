"""Shared files over RPC and HTTP, as `raclette file share` and `raclette file get` need them.

The chain stores only a file's *record* (`SharedFile`), with its hash, its size and an optional link. The bytes come
from a local folder, a node or that link. The record is the data of an Ethereum transaction, or an *entry*: a numbered
piece of signed data, on ledgers that support those. (A *ledger* is the chain's application, and its *capabilities* are
the features that it offers.)

Sharing uses `hash_of`, `stored_bytes` and `publish`; getting uses `find`, `sources` and `fetch`. A file for chosen
*readers* is encrypted with a symmetric `file_key`, which the record carries encrypted to each `reader_key`. A `digest`
parameter is the hash of the plain file, while `record.sha256` is that of the stored, possibly encrypted, bytes.
"""

import hmac
import os
import re
from collections.abc import Iterable, Iterator
from hashlib import sha256
from pathlib import Path
from typing import Any, NamedTuple

from raclette.chain.transaction import sign_transaction
from raclette.ledgers import ledgers_with
from raclette.ledgers.data.entry import decode_entry, sign_entry
from raclette.ledgers.traits import ENTRIES, MESSAGES, has_own_entries
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError, DecodeError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey, parse_address
from raclette.primitives.shared_file import PieceCipher, SharedFile, name_header
from raclette.primitives.spelling import bare
from raclette.primitives.text import sendable
from raclette.primitives.units import MEBIBYTE
from raclette.store.paths import parse_path
from raclette.store.shared_folder import SharedFolder
from raclette.wallet import operations
from raclette.wallet.client import RpcClient, as_url
from raclette.wallet.download import Absent, Downloader, NotFetched, parse_link
from raclette.wallet.members import current_members
from raclette.wallet.names import Names
from raclette.wallet.pruned_nodes import first_block, pruning_note
from raclette.wallet.received_files import Destination, Incoming
from raclette.wallet.sending import StepRecorder
from raclette.wallet.verification import is_impersonated

# Capabilities with which a transaction carries arbitrary data.
_DATA_CAPABILITIES = frozenset({MESSAGES, ENTRIES})
# Bytes of a file in memory at a time.
READ_BYTES = MEBIBYTE
_HASH = re.compile("(?:0x)?([0-9a-f]{64})")
_PUBLIC_KEY = re.compile("(?:0x)?(0[23][0-9a-f]{64})")  # a compressed secp256k1 point
# Digits of an entry's number: more than any chain has entries.
_NUMBER = re.compile("[0-9]{1,15}")

_NODE_SOURCE_NAME = "node"  # the `Source.name` of the node at --rpc


class SignedRecord(NamedTuple):
    """A record on the chain, and its author. `is_verified`: `RpcClient` has checked the signature."""

    author: bytes
    chain_id: int
    file: SharedFile
    is_verified: bool = True


async def require_ledger(client: RpcClient) -> tuple[str, ...]:
    """Return the chain's capabilities. Raises Refused if its transactions cannot carry a record."""
    capabilities = await operations.capabilities_of(client)
    if _DATA_CAPABILITIES.isdisjoint(capabilities):
        suitable = ledgers_with(lambda traits: not _DATA_CAPABILITIES.isdisjoint(traits.capabilities))
        message = (
            f"the ledger of this chain is {await operations.ledger_of(client)}; "
            f"files are shared on the ledgers {suitable}"
        )
        raise Refused("other-ledger", message)
    return capabilities


async def reader_key(client: RpcClient, names: Names, name: str) -> bytes:
    """Return the public key (33 bytes) for a name, address or hex key. Raises ConfigError, Refused."""
    if key := _PUBLIC_KEY.fullmatch(bare(name).lower()):
        return bytes.fromhex(key[1])
    reader = await names.resolve(name)
    if reader.public_key is None:
        await current_members(client, [reader.address])  # a recovery also moves the published key
        message = f"{name} has published no public key; ask them for it (`raclette wallet list --json` shows it)"
        raise Refused("no-public-key", message)
    return reader.public_key


async def publish(
    client: RpcClient, key: AccountKey, record: SharedFile, fee: int, keep: StepRecorder
) -> dict[str, Any]:
    """Put a record on the chain in a transaction from `key`'s account to itself. Returns {"hash", "nonce"}.

    The ledger `data` accepts an author's identical record only once; then the earlier hash is returned.
    `keep` stores the signed transaction, so that a repeated command does not send a second one.
    """
    data, chain_id = record.encode(), await operations.chain_id(client)
    if has_own_entries(await require_ledger(client)):  # the ledger `data`: its own format, without nonce or fee
        raw = sign_entry(key, chain_id=chain_id, data=data)
        earlier = "0x" + keccak256(raw).hex()  # signing is deterministic, so an earlier copy has this hash
        if await client.call("eth_getTransactionByHash", earlier) is not None:
            return {"hash": earlier, "nonce": None}
        return await operations.hand_over(client, raw, nonce=None, keep=keep)
    return await operations.send_next(  # signs with the account's next nonce, and submits
        client,
        key.address,
        lambda nonce: sign_transaction(key, chain_id=chain_id, nonce=nonce, to=key.address, data=data, max_fee=fee),
        keep=keep,
    )


async def find(client: RpcClient, entry: str) -> SignedRecord:
    """Return the record in a transaction, by hash or, on a ledger with entries, by entry number.

    Raises Refused if there is no such signed transaction, DecodeError if it holds something else.
    """
    capabilities, chain_id, text = await require_ledger(client), await operations.chain_id(client), bare(entry).lower()
    if ENTRIES in capabilities and _NUMBER.fullmatch(text):
        entries = await client.call("raclette_query", "entries", [int(text), 1])  # first number, count
        if not entries:
            raise Refused(
                "no-entry", f"there is no entry {text} on this chain; give the hash that `raclette file share` printed"
            )
        author, data = parse_address(entries[0]["author"]), bytes.fromhex(entries[0]["data"][2:])
        return SignedRecord(author, chain_id, SharedFile.decode(data), is_verified=False)  # the state has no signatures
    digits = _HASH.fullmatch(text)
    if digits is None:
        raise ConfigError(
            f"{entry!r} does not identify a shared file; give the hash (64 hex digits) that `raclette file share` "
            "printed"
        )
    transaction = await client.call("eth_getTransactionByHash", "0x" + digits[1])
    if transaction is None:
        # `first` is the node's oldest block if it has pruned earlier ones, which may have had the transaction.
        where = "here" + pruning_note(first) if (first := await first_block(client)) else "on this chain"
        raise Refused("no-entry", f"there is no transaction 0x{digits[1]} {where}")
    if is_impersonated(transaction):  # a development chain accepts unsigned transactions from any sender
        raise Refused(
            "unsigned",
            f"0x{digits[1]} has no signature (its sender was impersonated on a development chain), so its author "
            "cannot be checked; give the hash of a signed transaction",
        )
    if "input" not in transaction:  # only Ethereum transactions have this field
        author, data = decode_entry(bytes.fromhex(transaction["raw"][2:]), chain_id)
    else:
        author, data = parse_address(transaction["from"]), bytes.fromhex(transaction["input"][2:])
    return SignedRecord(author, chain_id, SharedFile.decode(data))


def read(file: Path) -> Iterator[bytes]:
    """Yield the bytes of a file in pieces."""
    with file.open("rb") as opened:
        while piece := opened.read(READ_BYTES):
            yield piece


def file_key(author: AccountKey, chain_id: int, readers: Iterable[bytes], file: Path, digest: str) -> bytes:
    """Derive the key of a file with the SHA-256 `digest` from the author's secret.

    The same file for the same readers gets the same key, so a repeated command stores no second copy.
    """
    keys = sorted({author.public_key, *readers})
    content = rlp.encode([rlp.int_to_bytes(chain_id), keys, name_header(sendable(file.name)), bytes.fromhex(digest)])
    return hmac.digest(author.secret, b"raclette shared file" + content, "sha256")


def stored_bytes(file: Path, digest: str, key: bytes | None) -> Iterator[bytes]:
    """Yield the bytes that a node serves: the file, encrypted together with its name if there is a key.

    Raises ConfigError at the end if the file no longer has the SHA-256 `digest`. The caller must then discard the
    bytes: a key may encrypt one content only.
    """
    cipher, hasher = None if key is None else PieceCipher(key), sha256()
    if cipher:
        yield cipher.feed(name_header(sendable(file.name)))
    for piece in read(file):
        hasher.update(piece)
        yield cipher.feed(piece) if cipher else piece
    if hasher.hexdigest() != digest:
        raise ConfigError(f"{file} has changed while it was read; share it when it is complete")
    if cipher:
        yield cipher.finish()


def hash_of(file: Path) -> tuple[str, int]:
    """Return the file's SHA-256 and size."""
    digest, size = sha256(), 0
    for piece in read(file):
        digest.update(piece)
        size += len(piece)
    return digest.hexdigest(), size


class Source(NamedTuple):
    """A possible location of a file: a `name` for messages, and a URL or local path.

    The record's link is not `is_trusted`, since a stranger wrote it: by default it may lead only to public addresses.
    """

    name: str
    place: str | Path
    is_trusted: bool = True


def sources(record: SharedFile, rpc: str, link: str) -> list[Source]:
    """Return the locations to try: only `link` if given, else the local folder, the node and the record's link.

    `link` is a URL or a file. Raises ConfigError if it is invalid.
    """
    import httpx

    if link:
        is_address = link.lower().startswith(("http://", "https://"))
        return [Source(link, str(parse_link(link)) if is_address else parse_path(link))]
    node = httpx.URL(as_url(rpc))
    address = node.copy_with(userinfo=b"", path=f"{node.path.rstrip('/')}/files/{record.sha256}")
    candidates = [Source(_NODE_SOURCE_NAME, str(address))]
    path = SharedFolder().find(record.sha256)
    if path is not None and os.access(path, os.R_OK):
        candidates.insert(0, Source(str(path), path))
    return [*candidates, Source(record.link, record.link, is_trusted=False)] if record.link else candidates


async def fetch(
    record: SharedFile, key: bytes | None, destination: Destination, places: list[Source], downloader: Downloader
) -> tuple[Path, str]:
    """Save the file from the first source that has it intact; return its path and that source's name.

    Raises NotFetched with the cause for each source, ConfigError if the destination exists.
    """
    causes = []
    for source in places:
        try:
            # `Incoming` writes a temporary file, decrypted if there is a `key`. `finish` checks size and hash against
            # the record, and moves the file into place.
            with Incoming(record, key, destination) as incoming:
                if isinstance(source.place, Path):
                    for piece in read(source.place):
                        incoming.write(piece)
                else:
                    await downloader.fetch(source.place, record.size, incoming.write, is_trusted=source.is_trusted)
                return incoming.finish(), source.name
        except (NotFetched, DecodeError) as error:
            if isinstance(error, Absent) and source.name == _NODE_SOURCE_NAME:
                causes.append(
                    "the node does not have this file" + ("" if record.link else ", and its record has no link")
                )
            else:
                causes.append(f"{source.name}: {error}")
    raise NotFetched(f"{'; '.join(causes)}; nothing was written")
