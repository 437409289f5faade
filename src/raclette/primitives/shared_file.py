"""Shared files: the on-chain record, and the encryption of the off-chain content.

A user shares a file by storing it outside the chain, and publishing a *record* with its hash in a transaction.
The record is JSON, so that every node, explorer and program treats it as ordinary data:

    {"sharedFile": 1, "sha256": 64 hex digits, "size": bytes}      of the file as it is stored
    "link": http or https address of the stored bytes               optional
    "name": text                                                    optional, only of files that are not encrypted
    "keys": [0x-text, ...], "keyHash": 64 hex digits                only of encrypted files

To restrict who can read a file, the author encrypts it with a fresh 32-byte *file key*, and *seals* that key for each
reader: encrypts it to the public key of the reader's account. The caller combines these steps:

- Sharing: pass `name_header(name)` and the content through a `PieceCipher`, and store the output. Then publish
  `SharedFile(its hash, its size).with_key(...).encode()`.
- Reading: `SharedFile.decode`, `open_key`, a decrypting `PieceCipher`, and `split_name`. Fetching the stored bytes and
  comparing them with `sha256` is left to the caller.

The record does not name the readers: each tries every sealed key. `keyHash`, the file key's SHA-256, ensures that all
readers get the same key. Without it, an author could show them different contents, since a ciphertext of
ChaCha20-Poly1305 can be crafted to be valid under several keys.

The plaintext is the file's name (one length byte, then UTF-8) and its content. Each piece of 64 KiB is encrypted with
ChaCha20-Poly1305 under the nonce: piece number (11 bytes), 1 for the last piece or else 0 (1 byte). This is the STREAM
construction (Hoang, Reyhanitabar, Rogaway and Vizár, CRYPTO 2015): pieces cannot be removed, repeated or moved.
"""

import re
from collections.abc import Iterable
from hashlib import sha256
from typing import Any, NamedTuple

import orjson
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from raclette.primitives.errors import DecodeError
from raclette.primitives.keys import AccountKey
from raclette.primitives.sealed_memos import open_sealed, seal
from raclette.primitives.units import KIBIBYTE

FORMAT = 1  # the record's version, in its field "sharedFile"
KEY_BYTES = 32
PIECE_BYTES = 64 * KIBIBYTE
# Maximum characters of a link, and maximum UTF-8 bytes of a name, which is the usual limit of file systems.
LINK_MAX = 2_048
NAME_BYTES_MAX = 255
# Maximum number of sealed (encrypted) copies of the file key, including the author's. With the longest link and name,
# the record then still fits into one entry of the ledger `data`, the application that stores users' data.
KEYS_MAX = 50
# Longer data is not parsed: neither a record within the above limits nor an entry of that ledger exceeds this.
RECORD_BYTES_MAX = 16 * KIBIBYTE
# The largest file size in a record. JSON parsers that use doubles still read it exactly.
SIZE_MAX = 2**53 - 1
# `seal` also encrypts the messages (memos) in payments, and binds each to its transaction's nonce, the sender's
# counter. No transaction has this nonce (EIP-2681), so a sealed key cannot pass for a memo. Unrelated to piece nonces.
_KEY_SEALING_NONCE = 2**64 - 1
_TAG_BYTES = 16  # the authentication tag that encryption appends to each piece
_SHA256 = re.compile("[0-9a-f]{64}")
_HEX = re.compile("0x(?:[0-9a-f]{2})+")


class SharedFile(NamedTuple):
    """A record. `sha256` (hexadecimal) and `size` are of the stored bytes, which are encrypted if there are `keys`."""

    sha256: str
    size: int
    link: str = ""
    name: str = ""
    keys: tuple[bytes, ...] = ()
    key_hash: str = ""

    @property
    def summary(self) -> str:
        """Name and size, for display. The name is untrusted and not escaped: it may hold control characters."""
        return f"{self.name or ('encrypted file' if self.keys else 'file')}, {self.size:,} bytes"

    def encode(self) -> bytes:
        """Return the on-chain form: JSON with sorted fields, omitting empty ones. Only `decode` checks the limits."""
        record = {"sharedFile": FORMAT, "sha256": self.sha256, "size": self.size}
        keys = ["0x" + key.hex() for key in self.keys]
        extras = {"link": self.link, "name": self.name, "keys": keys, "keyHash": self.key_hash}
        return orjson.dumps(
            record | {key: value for key, value in extras.items() if value}, option=orjson.OPT_SORT_KEYS
        )

    @classmethod
    def decode(cls, data: bytes) -> SharedFile:
        """Parse an untrusted record. Only types and sizes are checked, so `link` and `name` may be any text.

        Raises DecodeError: "no-shared-file" (other data), "shared-file-format" (newer), "bad-shared-file" (bad value).
        """
        try:
            record = orjson.loads(data) if len(data) <= RECORD_BYTES_MAX else None
        except orjson.JSONDecodeError:
            record = None
        if not isinstance(record, dict) or "sharedFile" not in record:
            raise DecodeError("no-shared-file", "this is other data, not the record of a shared file")
        version = record["sharedFile"]
        if version != FORMAT:
            # Only an integer is shown: formatting deeply nested lists could exceed the recursion limit.
            shown = version if isinstance(version, int) else "without a number"
            message = f"format {shown}; this version of Raclette reads format {FORMAT}"
            raise DecodeError("shared-file-format", message)
        link, name, keys = record.get("link", ""), record.get("name", ""), record.get("keys", [])
        digest, size, key_hash = record.get("sha256"), record.get("size", -1), record.get("keyHash", "")
        _check(_is_hash(digest), "sha256", "64 hexadecimal digits")
        _check(_is_hash(key_hash) if keys else not key_hash, "keyHash", "64 hexadecimal digits if the record has keys")
        _check(type(size) is int and 0 <= size <= SIZE_MAX, "size", "a number of bytes")
        _check(isinstance(link, str) and len(link) <= LINK_MAX, "link", f"text of at most {LINK_MAX} characters")
        _check(isinstance(name, str) and len(name.encode()) <= NAME_BYTES_MAX, "name", f"up to {NAME_BYTES_MAX} bytes")
        _check(_are_keys(keys), "keys", f"at most {KEYS_MAX} hexadecimal strings that begin with 0x")
        return cls(str(digest), size, link, name, tuple(bytes.fromhex(key[2:]) for key in keys), key_hash)

    def with_key(self, file_key: bytes, *, author: AccountKey, readers: Iterable[bytes], chain_id: int) -> SharedFile:
        """Return a copy with the file key sealed for the author and `readers` (33-byte public keys).

        The sealed keys are sorted, so their order does not reveal whose they are. Raises DecodeError for an invalid
        public key.
        """
        recipients = {author.public_key, *readers}
        keys = [
            seal(file_key, key=author, receiver_key=reader, chain_id=chain_id, nonce=_KEY_SEALING_NONCE)
            for reader in recipients
        ]
        return self._replace(keys=tuple(sorted(keys)), key_hash=sha256(file_key).hexdigest())

    def open_key(self, reader: AccountKey, *, chain_id: int, author: bytes) -> bytes:
        """Return the file key. Raises DecodeError if none that matches `key_hash` is sealed for `reader`.

        `author` is the address of the account that published the record.
        """
        for sealed in self.keys:
            try:
                key = open_sealed(
                    sealed,
                    key=reader,
                    chain_id=chain_id,
                    sender=author,
                    receiver=reader.address,
                    nonce=_KEY_SEALING_NONCE,
                )
            except DecodeError:  # sealed for another reader, or damaged
                continue
            if len(key) == KEY_BYTES and sha256(key).hexdigest() == self.key_hash:
                return key
        raise DecodeError("no-reader", "this file is encrypted, and not for this account")


class PieceCipher:
    """A streaming encryptor or decryptor: call `feed` with chunks of any size, then `finish` once.

    Encrypt only one file with each key, since the nonces of every file count from 0.
    """

    def __init__(self, key: bytes, *, decrypts: bool = False) -> None:
        cipher = ChaCha20Poly1305(key)
        self._encrypt_or_decrypt = cipher.decrypt if decrypts else cipher.encrypt
        self._piece_bytes = PIECE_BYTES + (_TAG_BYTES if decrypts else 0)
        self._buffer = bytearray()
        self._piece_number = 0

    def feed(self, data: bytes) -> bytes:
        """Take the next bytes, and return the output of the pieces that are complete.

        Raises DecodeError ("wrong-key") if a piece does not decrypt.
        """
        self._buffer += data
        output = []
        start = 0
        while len(self._buffer) - start > self._piece_bytes:  # the last piece, also a full one, waits for `finish`
            output.append(self._process_piece(bytes(self._buffer[start : start + self._piece_bytes]), is_last=False))
            start += self._piece_bytes
        del self._buffer[:start]
        return b"".join(output)

    def finish(self) -> bytes:
        """Return the output of the last piece. Raises DecodeError as `feed` does, also for a truncated stream."""
        return self._process_piece(bytes(self._buffer), is_last=True)

    def _process_piece(self, data: bytes, *, is_last: bool) -> bytes:
        nonce = self._piece_number.to_bytes(11) + bytes((is_last,))
        self._piece_number += 1
        try:
            return self._encrypt_or_decrypt(nonce, data, None)  # no associated data
        except InvalidTag:
            raise DecodeError("wrong-key", "the file does not decrypt with the key that its record has") from None


def name_header(name: str) -> bytes:
    """Return the name header of an encrypted file, truncating a long name."""
    encoded = name.encode()[:NAME_BYTES_MAX].decode(errors="ignore").encode()  # drops a character that was cut in two
    return bytes((len(encoded),)) + encoded


def split_name(data: bytes) -> tuple[str, bytes]:
    """Split decrypted data, which must include the whole name, into name and content. Raises DecodeError."""
    end = 1 + data[0] if data else 1  # past the length byte and the name; empty data fails the next check
    if len(data) < end:
        raise DecodeError("bad-shared-file", "the encrypted file has no name")
    return data[1:end].decode(errors="replace"), data[end:]


def _is_hash(value: Any) -> bool:
    return isinstance(value, str) and _SHA256.fullmatch(value) is not None


def _are_keys(keys: Any) -> bool:
    if not isinstance(keys, list) or len(keys) > KEYS_MAX:
        return False
    return all(isinstance(key, str) and _HEX.fullmatch(key) for key in keys)


def _check(is_valid: object, field: str, accepted: str) -> None:
    if not is_valid:
        raise DecodeError("bad-shared-file", f"{field} of this record is wrong; accepted: {accepted}")
