"""Account keys, addresses and recoverable signatures on secp256k1, as in Ethereum.

An account's private key is a 32-byte secret, and its public key a *point* (x, y) of the curve. Its address is the last
20 bytes of keccak256(x, y), written below as `keccak256(point[1:])[12:]`. Transactions name no sender: the public key
is *recovered* from the signed digest and the ECDSA signature (r, s), whose extra bit `y_parity` selects one of two
possible keys. A *compact* signature is these three values in 65 bytes.

ECDSA's one-time number (nonce) is derived by RFC 6979, so signing needs no randomness. Both s and CURVE_ORDER - s would
be valid; signing gives the lower (EIP-2), but recovery accepts either, so callers must check `LOW_S_MAX`.

The last part of the file prints and parses addresses. Their checksum (EIP-55) is the case of the hex letters.

Source: SEC 1 v2.0, section 4.1; Ethereum Yellow Paper, appendix F; EIP-2; EIP-55. libsecp256k1 does the arithmetic and
releases the GIL.
"""

import re
from string import hexdigits
from typing import Any, NamedTuple

from btclib_secp256k1 import ecdh, ffi, lib, recovery
from btclib_secp256k1 import keys as points
from btclib_secp256k1.context import ctx

from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.hashing import keccak256
from raclette.primitives.spelling import bare

ADDRESS_BYTES = 20
SECRET_BYTES = 32
# SEC 1 forms of a point: 0x02 or 0x03 and x; or 0x04, x and y.
COMPRESSED_KEY_BYTES = 33
UNCOMPRESSED_KEY_BYTES = 65
# r (32), s (32), y_parity (1).
SIGNATURE_BYTES = 65
# Number of points of secp256k1 (SEC 2 v2.0, section 2.4.1): secrets, r and s are in [1, CURVE_ORDER).
CURVE_ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
# Largest s that EIP-2 accepts.
LOW_S_MAX = CURVE_ORDER // 2
# A recovery id holds the parity of y, and whether x is r or r + CURVE_ORDER (SEC 1 v2.0, section 4.1.6).
# It is the last byte of a compact signature. The ids 0 and 1 are `y_parity`; signing practically never gives 2 or 3.
_RECOVERY_ID_MAX = 3
# `SECP256K1_EC_UNCOMPRESSED` and the C types of secp256k1.h.
_UNCOMPRESSED = 2
_SIGNATURE = ffi.typeof("secp256k1_ecdsa_recoverable_signature *")
_PUBLIC_KEY = ffi.typeof("secp256k1_pubkey *")
_POINT = ffi.typeof(f"unsigned char[{UNCOMPRESSED_KEY_BYTES}]")
_SIZE = ffi.typeof("size_t *")
# A pool of C buffers that `_signer` reuses, since allocating them would add 5 % to each recovery. It grows to at most
# one set per thread.
_spare_buffers: list[tuple[Any, ...]] = []


class Signature(NamedTuple):
    """A recoverable ECDSA signature: 0 < r < CURVE_ORDER, 0 < s <= LOW_S_MAX, y_parity 0 or 1."""

    r: int
    s: int
    y_parity: int


class AccountKey:
    """An account's secret key, with its `address` (20 bytes) and compressed `public_key` (33 bytes)."""

    __slots__ = ("address", "public_key", "secret")

    def __init__(self, secret: bytes) -> None:
        """Load a 32-byte secret in [1, CURVE_ORDER). Raises Misuse."""
        if len(secret) != SECRET_BYTES:
            raise Misuse(f"an account secret is {SECRET_BYTES} bytes, not {len(secret)}")
        try:
            point = points.pubkey_from_prvkey(secret, compressed=False)
        except ValueError:
            raise Misuse("this private key is 0 or too large: it must be below the secp256k1 curve's order") from None
        # The private key. Never log it or send it.
        self.secret = bytes(secret)
        self.public_key = _compressed(point)
        # Hash x and y without the prefix 0x04, and keep the last 20 bytes.
        self.address = keccak256(point[1:])[12:]

    @classmethod
    def from_entropy(cls, entropy: bytes) -> AccountKey:
        """Derive a new key from at least 32 random bytes. Raises Misuse if there are fewer."""
        if len(entropy) < SECRET_BYTES:
            raise Misuse(f"a new key needs {SECRET_BYTES} bytes of entropy, not {len(entropy)}")
        # The prefix separates this hash from other uses of the entropy. The result lies in [1, CURVE_ORDER).
        number = int.from_bytes(keccak256(b"raclette new key" + entropy)) % (CURVE_ORDER - 1) + 1
        return cls(number.to_bytes(SECRET_BYTES))

    def sign_recoverable(self, digest: bytes) -> Signature:
        """Sign 32 bytes; the same digest gives the same signature. Raises Misuse if `digest` is not 32 bytes."""
        raw = self.sign_compact(digest)
        return Signature(int.from_bytes(raw[:32]), int.from_bytes(raw[32:64]), raw[64])

    def sign_compact(self, digest: bytes) -> bytes:
        """Sign 32 bytes and return r (32), s (32) and y_parity (1). Raises Misuse."""
        if len(digest) != 32:
            raise Misuse(f"a digest is 32 bytes, not {len(digest)}")
        # `verify=False` skips the library's check of the signature that it has just made.
        signature, y_parity = recovery.sign(digest, self.secret, self._extra_entropy(), verify=False)
        return signature + bytes((y_parity,))

    def _extra_entropy(self) -> bytes | None:
        """Return extra input for the ECDSA nonce (RFC 6979, section 3.6); None keeps signatures deterministic.

        `store.unique_signer` overrides this, so that two equal payments become different transactions.
        """
        return None

    def shared_secret(self, public_key: bytes) -> bytes:
        """Return the ECDH secret: SHA-256 of the compressed shared point. Raises DecodeError."""
        try:
            return ecdh.shared_secret(public_key, self.secret)
        except ValueError:
            raise DecodeError("public-key", "not a point of secp256k1") from None

    def __repr__(self) -> str:
        return f"AccountKey({checksum_address(self.address)})"


def recover_compact(digest: bytes, signature: bytes) -> bytes:
    """Return the address that signed `digest` (32 bytes) with `signature` (r, s, y_parity in 65 bytes).

    The hot path of every node: about 50 us. Raises DecodeError ("bad-signature"). A high s and the recovery ids 2 and 3
    are accepted here; callers reject them where their format does.
    """
    return keccak256(_signer(digest, signature)[1:])[12:]


def recover_address(digest: bytes, r: int, s: int, y_parity: int) -> bytes:
    """Return the signer's address from a signature given as integers. Raises DecodeError."""
    return recover_compact(digest, _compact(r, s, y_parity))


def _signer(digest: bytes, signature: bytes) -> bytes:
    """Recover the 65-byte public key that signed `digest`; every recovery goes through here. Raises DecodeError.

    Calls the C functions without the binding's wrappers. They read fixed sizes and require a recovery id in range, so
    both are checked first. Thread-safe: the context is only read, and each call has its own buffers.
    """
    if len(signature) != SIGNATURE_BYTES:
        raise DecodeError("bad-signature", f"{len(signature)} bytes, not {SIGNATURE_BYTES}")
    if len(digest) != 32:
        raise DecodeError("bad-signature", f"a digest of {len(digest)} bytes, not 32")
    recovery_id = signature[-1]
    if recovery_id > _RECOVERY_ID_MAX:
        raise DecodeError("bad-signature", f"recovery id {recovery_id}; expected 0 to {_RECOVERY_ID_MAX}")
    try:
        buffers = _spare_buffers.pop()
    except IndexError:
        point = ffi.new(_POINT)
        buffers = ffi.new(_SIGNATURE), ffi.new(_PUBLIC_KEY), point, ffi.new(_SIZE, len(point)), ffi.buffer(point)
    # The library's internal forms of signature and key, the output array, its length, and a Python view of that array.
    # After an error they are garbage-collected instead of returning to the pool.
    parsed, key, point, size, point_bytes = buffers
    if not lib.secp256k1_ecdsa_recoverable_signature_parse_compact(ctx, parsed, bytes(signature), recovery_id):
        raise DecodeError("bad-signature", "r or s is not below the curve's order")
    if not lib.secp256k1_ecdsa_recover(ctx, key, parsed, bytes(digest)):
        raise DecodeError("bad-signature", "public key recovery failed")
    lib.secp256k1_ec_pubkey_serialize(ctx, point, size, key, _UNCOMPRESSED)  # sets `size` to 65 again
    signer: bytes = point_bytes[:]  # copy before another call can reuse the buffer
    _spare_buffers.append(buffers)
    return signer


def _compact(r: int, s: int, y_parity: int) -> bytes:
    if not (0 < r < CURVE_ORDER and 0 < s < CURVE_ORDER and 0 <= y_parity <= 1):
        raise DecodeError("bad-signature", "r, s or y_parity out of range")
    return r.to_bytes(32) + s.to_bytes(32) + bytes((y_parity,))


def compress_public_key(public_key: bytes) -> bytes:
    """Return the 33-byte form of a 33- or 65-byte public key. Raises DecodeError."""
    return _point(public_key, compressed=True)


def address_of(public_key: bytes) -> bytes:
    """Return the 20-byte address of a 33- or 65-byte public key. Raises DecodeError."""
    return keccak256(_point(public_key, compressed=False)[1:])[12:]


def key_and_address(public_key: bytes) -> tuple[bytes, bytes]:
    """Return a public key's 33-byte form and address, parsing the point once. Raises DecodeError."""
    point = _point(public_key, compressed=False)
    return _compressed(point), keccak256(point[1:])[12:]


def _compressed(point: bytes) -> bytes:
    """Shorten a 65-byte public key to 33 bytes."""
    # The prefix is 2 for an even y and 3 for an odd one; x follows.
    return bytes((2 | point[-1] & 1,)) + point[1:COMPRESSED_KEY_BYTES]


def _point(public_key: bytes, *, compressed: bool) -> bytes:
    """Validate a public key, and return its 33-byte or 65-byte form. Raises DecodeError."""
    if len(public_key) not in (COMPRESSED_KEY_BYTES, UNCOMPRESSED_KEY_BYTES):
        raise DecodeError("public-key", f"{len(public_key)} bytes; expected 33 (compressed) or 65")
    # libsecp256k1 would also take the hybrid forms 0x06 and 0x07: a second way to write a key.
    if public_key[0] not in ((2, 3) if len(public_key) == COMPRESSED_KEY_BYTES else (4,)):
        raise DecodeError("public-key", f"first byte {public_key[0]:#04x}")
    try:
        return points.reserialize(public_key, compressed)
    except ValueError:
        raise DecodeError("public-key", "not a point of secp256k1") from None


# Tables for `bytes.translate` that map a hex digit to ASCII's case bit (0x20) or to 0. The first selects the letters,
# and the second the digits of value 8 or more.
_LETTERS = bytes(0x20 if chr(code) in "abcdef" else 0 for code in range(256))
_FROM_8 = bytes(0x20 if chr(code) in "89abcdef" else 0 for code in range(256))


def checksum_address(address: bytes) -> str:
    """Return the address in EIP-55 checksummed hex."""
    text = address.hex().encode()
    return "0x" + _with_capitals(text, keccak256(text)[:ADDRESS_BYTES])  # one nibble of the hash per hex digit


def _with_capitals(text: bytes, digest: bytes) -> str:
    """Capitalise each letter of hex `text` whose nibble in `digest` is 8 or more."""
    # Big integers handle all characters at once: the AND leaves 0x20 where both tests hold, and XOR flips that case.
    capitals = int.from_bytes(text.translate(_LETTERS)) & int.from_bytes(digest.hex().encode().translate(_FROM_8))
    return (int.from_bytes(text) ^ capitals).to_bytes(len(text)).decode()


def parse_addresses(texts: list[str]) -> list[bytes] | None:
    """Parse many addresses quickly; None unless all have 0x and are all lower case or all checksummed.

    All texts are decoded as one hex string, printed again, and compared with the input. None does not mean that one is
    invalid: the caller must then try `parse_address` on each.

    A second "0x" inside a lower-case address passes, and shifts all later ones. Existing chains may depend on that
    reading, so `live/genesis_review.py` refuses it only for new ones.
    """
    joined, width = "".join(texts), 2 * ADDRESS_BYTES
    digits = joined.replace("0x", "")
    try:
        addresses = bytes.fromhex(digits)
    except ValueError:
        return None
    expected = addresses.hex()
    if not joined.islower():
        text = expected.encode()
        digests = [keccak256(text[at : at + width])[:ADDRESS_BYTES] for at in range(0, len(text), width)]
        expected = _with_capitals(text, b"".join(digests))
    # `replace` has removed "0x" anywhere, so check that each text has the full length and its x in second position.
    if digits != expected or set(map(len, texts)) != {width + 2} or joined[1 :: width + 2] != "x" * len(texts):
        return None
    return [addresses[at : at + ADDRESS_BYTES] for at in range(0, len(addresses), ADDRESS_BYTES)]


# Two forms of an address in wallets' QR codes: an "ethereum:" link with an optional chain id (EIP-681), and ICAP, an
# IBAN (ISO 13616) that consists of "XE", two check digits and the address in base 36.
_PAYMENT_LINK = re.compile(r"ethereum:(?:pay-)?(\w+)(?:@\w+)?")
_ICAP = re.compile(r"XE[0-9]{2}[0-9A-Z]{30,31}")
# Characters of an invalid address that an error repeats: fewer than those of a private key pasted by mistake.
_SHOWN_MAX = 2 * ADDRESS_BYTES + 8


def parse_address(text: str) -> bytes:
    """Parse 40 hex digits with an optional 0x, an EIP-681 link or an ICAP account.

    Raises DecodeError, also if mixed case fails the EIP-55 checksum.
    """
    typed = bare(text)  # without surrounding white space and invisible characters
    link = _PAYMENT_LINK.fullmatch(typed)
    digits = link[1] if link else typed
    if _ICAP.fullmatch(digits):
        return _from_icap(digits)
    digits = digits[2:] if digits[:2] in ("0x", "0X") else digits
    shown = text if len(text) <= _SHOWN_MAX else text[:12] + "…"
    if non_hex := digits.lstrip(hexdigits)[:1]:  # the first character that is no hex digit
        raise DecodeError("address", f"{shown!r} is not hexadecimal: it has {non_hex!r}")
    if len(digits) != 2 * ADDRESS_BYTES:
        raise DecodeError("address", f"{shown!r} has {len(digits)} digits; expected {2 * ADDRESS_BYTES}")
    address = bytes.fromhex(digits)
    # An address in only one case, or without letters, carries no checksum.
    is_mixed_case = not digits.islower() and not digits.isupper() and not digits.isdecimal()
    if is_mixed_case and checksum_address(address) != "0x" + digits:
        raise DecodeError("address", f"{shown!r} fails its EIP-55 checksum; {checksum_address(address)} would pass")
    return address


def is_like_address(text: str) -> bool:
    """Return whether the text looks like an address, possibly mistyped, rather than a name."""
    typed = bare(text)
    non_hex_count = sum(character not in hexdigits for character in typed)
    # Without a prefix, allow for up to four of the 40 digits to be missing, and for two mistyped characters.
    return typed[:2] in ("0x", "0X") or typed.startswith("ethereum:") or (len(typed) >= 36 and non_hex_count <= 2)


def _from_icap(text: str) -> bytes:
    """Return the address in an ICAP account, after the IBAN check modulo 97. Raises DecodeError."""
    # The check moves the first four characters to the end, and writes the letters A to Z as 10 to 35.
    if int("".join(str(int(character, 36)) for character in text[4:] + text[:4])) % 97 != 1:
        raise DecodeError("address", f"{text!r} fails the check digits of ICAP")
    number = int(text[4:], 36)
    if number >> 8 * ADDRESS_BYTES:
        raise DecodeError("address", f"{text!r} is an ICAP account whose number is too large for an address")
    return number.to_bytes(ADDRESS_BYTES)
