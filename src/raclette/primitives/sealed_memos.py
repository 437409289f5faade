"""Sealed memos: encrypted text in a transaction that only its sender and receiver can read.

ECIES (SEC 1 v2.0, section 5.1, with modern primitives): Diffie-Hellman between a one-time key e and the receiver's
account key masks a content key, with which ChaCha20-Poly1305 (RFC 8439) encrypts the text. The associated data binds
the memo to chain, sender, receiver and nonce, so a copy in another transaction does not decrypt.

No randomness is used: e is a pseudorandom function of the sender's secret, that data and the text. Different memos
therefore never share a key, even at the same nonce, and the same memo always gives the same bytes. The content key is
derived from the sender's secret and the public e·G, so senders can decrypt without storing anything.

    magic "memo" | version 1 | e·G (33) | content key xor mask (32) | ciphertext | tag (16)

The memo's existence, length and parties are public. There is no forward secrecy: an account's secret decrypts all memos
that it has sent or received.
"""

from hmac import digest as hmac_digest
from typing import NamedTuple

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.keys import CURVE_ORDER, AccountKey, address_of, compress_public_key

MEMO_MAGIC = b"memo"
MEMO_VERSION = 1
# A page of text. Each byte costs 16 gas and stays in the chain for ever.
MEMO_TEXT_BYTES_MAX = 4096
_PREFIX = MEMO_MAGIC + bytes((MEMO_VERSION,))
# Offsets in a memo: the end of the one-time public key e·G (the *point*), and the end of the masked content key.
_POINT_END = len(_PREFIX) + 33
_MASKED_KEY_END = _POINT_END + 32
_TAG_BYTES = 16
# Bytes that encryption adds to the text.
MEMO_OVERHEAD_BYTES = _MASKED_KEY_END + _TAG_BYTES
# Each content key seals exactly one text, so the cipher's nonce may be constant.
_CIPHER_NONCE = bytes(12)


class Envelope(NamedTuple):
    """The transaction to which a memo is bound. Addresses have 20 bytes; `nonce` is the sender's transaction count."""

    chain_id: int
    sender: bytes
    receiver: bytes
    nonce: int

    def encoded(self) -> bytes:
        """Return the canonical associated data (85 bytes)."""
        return _PREFIX + self.chain_id.to_bytes(32) + self.sender + self.receiver + self.nonce.to_bytes(8)


def is_sealed(data: bytes) -> bool:
    """Return whether transaction data has the form of a memo of a supported version."""
    return data.startswith(_PREFIX) and MEMO_OVERHEAD_BYTES <= len(data) <= MEMO_OVERHEAD_BYTES + MEMO_TEXT_BYTES_MAX


def seal(text: bytes, *, key: AccountKey, receiver_key: bytes, chain_id: int, nonce: int) -> bytes:
    """Encrypt `text` for `receiver_key` (33 or 65 bytes), for the transaction of `key` with `nonce`.

    Raises Misuse if the text is too long, DecodeError if the receiver's key is invalid.
    """
    if len(text) > MEMO_TEXT_BYTES_MAX:
        raise Misuse(f"a memo is at most {MEMO_TEXT_BYTES_MAX} bytes, not {len(text)}")
    receiver_key = compress_public_key(receiver_key)
    envelope = Envelope(chain_id, key.address, address_of(receiver_key), nonce).encoded()
    seed = hmac_digest(key.secret, b"raclette memo ephemeral" + envelope + text, "sha256")
    # The key e: the seed, mapped into the range of valid secrets.
    one_time = AccountKey((int.from_bytes(seed) % (CURVE_ORDER - 1) + 1).to_bytes(32))
    content_key = _content_key(key, one_time.public_key, envelope)
    mask = _mask(one_time.shared_secret(receiver_key), one_time.public_key, envelope)
    ciphertext = ChaCha20Poly1305(content_key).encrypt(_CIPHER_NONCE, text, envelope + one_time.public_key)
    return _PREFIX + one_time.public_key + _xor(content_key, mask) + ciphertext


def open_sealed(data: bytes, *, key: AccountKey, chain_id: int, sender: bytes, receiver: bytes, nonce: int) -> bytes:
    """Decrypt the memo of a transaction with the `key` of its sender or receiver.

    Raises DecodeError: "memo-form" if it is not a memo, "memo-unreadable" if damaged, copied or not for `key`.
    """
    if not is_sealed(data):
        raise DecodeError("memo-form", "not a sealed memo of a known version")
    envelope = Envelope(chain_id, sender, receiver, nonce).encoded()
    point = data[len(_PREFIX) : _POINT_END]
    # The content keys to try. The receiver unmasks the key, and the sender derives it again; `key` may be both.
    candidates: list[bytes] = []
    if key.address == receiver:
        mask = _mask(key.shared_secret(point), point, envelope)
        candidates.append(_xor(data[_POINT_END:_MASKED_KEY_END], mask))
    if key.address == sender:
        candidates.append(_content_key(key, point, envelope))
    for content_key in candidates:
        try:
            return ChaCha20Poly1305(content_key).decrypt(_CIPHER_NONCE, data[_MASKED_KEY_END:], envelope + point)
        except InvalidTag:
            continue
    raise DecodeError("memo-unreadable", "not for this key, or not in the transaction it was sealed for")


def _content_key(sender: AccountKey, point: bytes, envelope: bytes) -> bytes:
    return hmac_digest(sender.secret, b"raclette memo content" + envelope + point, "sha256")


def _mask(shared: bytes, point: bytes, envelope: bytes) -> bytes:
    return hmac_digest(shared, b"raclette memo mask" + envelope + point, "sha256")


def _xor(left: bytes, right: bytes) -> bytes:
    return (int.from_bytes(left) ^ int.from_bytes(right)).to_bytes(len(left))
