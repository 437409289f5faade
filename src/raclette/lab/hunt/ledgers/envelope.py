"""Independent encoder and signer of Ethereum transactions, including malformed ones.

The ledgers' reference models use it to make test input without the encoder under test. An *order* is a transaction
before encoding, and its *envelope* is its EIP-2718 type. A *grant* is an EIP-7702 authorisation. *Sample accounts* have
well-known test keys, and are identified by number.

Source: Ethereum Yellow Paper, 4.2 and appendix B; EIP-2, EIP-155, EIP-2718, EIP-2930, EIP-1559, EIP-7702.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

from raclette.chain.presets import sample_key
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import CURVE_ORDER

LEGACY, ACCESS_LIST, DYNAMIC_FEE, BLOB, SET_CODE = range(5)
SIZE_MAX = 128 * 1024  # bytes of an encoded transaction
NONCE_MAX = 2**64 - 2

type Plain = int | bytes | Sequence[Any]

# Malformations of the encoding; a ledger must reject each.
TWISTS = ("high-s", "leading-zero", "trailing", "no-signature", "parity")


def rlp(item: Plain) -> bytes:
    """Encode numbers, bytes and lists of them as RLP."""
    if isinstance(item, int):
        item = item.to_bytes((item.bit_length() + 7) // 8)
    if isinstance(item, bytes):
        return item if len(item) == 1 and item[0] < 0x80 else _length_prefix(len(item), 0x80) + item
    body = b"".join(map(rlp, item))
    return _length_prefix(len(body), 0xC0) + body


def _length_prefix(length: int, offset: int) -> bytes:
    if length < 56:
        return bytes([offset + length])
    size = length.to_bytes((length.bit_length() + 7) // 8)
    return bytes([offset + 55 + len(size)]) + size


@dataclass(frozen=True)
class Order:
    """An unencoded transaction of the sample account `signer`; bytes are given in hex."""

    signer: int = 0
    envelope: int = DYNAMIC_FEE
    # The chain id; 0 means none, as before EIP-155.
    chain: int = 1
    nonce: int = 0
    # The maximum priority fee and maximum fee, in wei per gas. Envelopes before EIP-1559 use `cap` as gas price.
    tip: int = 0
    cap: int = 0
    gas: int = 21_000
    to: str = ""
    value: int = 0
    # The payload is `data`, followed by `zeros` bytes 0x00 and `ones` bytes 0x01.
    data: str = ""
    zeros: int = 0
    ones: int = 0
    # If not empty, its RLP is the payload instead. It may nest text, numbers and 0x-prefixed bytes.
    action: tuple[Any, ...] = ()
    # The access list: (address, *storage slots) each.
    access: tuple[Any, ...] = ()
    # (signer, chain id, address, nonce) each.
    grants: tuple[Any, ...] = ()
    # One of `TWISTS`, or empty for a correct encoding.
    twist: str = ""

    @property
    def sender(self) -> bytes:
        """The signer's address."""
        return sample_key(self.signer).address

    @property
    def payload(self) -> bytes:
        """The transaction's data field."""
        if self.action:
            return rlp(_to_rlp_item(self.action))
        return bytes.fromhex(self.data) + bytes(self.zeros) + b"\x01" * self.ones

    @property
    def bid(self) -> int:
        """Maximum tip per gas, ignoring the base fee."""
        return self.tip if self.envelope >= DYNAMIC_FEE else self.cap

    @property
    def lent(self) -> tuple[Any, ...]:
        """The authorisations that are encoded: `grants` in a set-code transaction, and otherwise none."""
        return self.grants if self.envelope == SET_CODE else ()

    def encode(self) -> bytes:
        """Return the signed transaction's bytes."""
        nonce: Plain = b"\x00" + rlp(self.nonce)[-1:] if self.twist == "leading-zero" else self.nonce
        fees = [self.tip, self.cap] if self.envelope >= DYNAMIC_FEE else [self.cap]
        body: list[Plain] = [nonce, *fees, self.gas, bytes.fromhex(self.to), self.value, self.payload]
        if self.envelope != LEGACY:
            access_list = [
                [bytes.fromhex(address), [slot.to_bytes(32) for slot in slots]] for address, *slots in self.access
            ]
            body = [self.chain, *body, access_list]
        if self.envelope == SET_CODE:
            body.append([_sign_grant(*grant) for grant in self.lent])
        type_prefix = bytes([self.envelope]) if self.envelope else b""
        unsigned = [*body, self.chain, 0, 0] if self.envelope == LEGACY and self.chain else body  # EIP-155
        v, r, s = self._sign(keccak256(type_prefix + rlp(unsigned)))
        return type_prefix + rlp([*body, v, r, s]) + b"\x00" * (self.twist == "trailing")

    def _sign(self, digest: bytes) -> tuple[int, int, int]:
        """Return (v, r, s), malformed if `twist` concerns the signature."""
        parity, r, s = sign(self.signer, digest)
        match self.twist:
            case "high-s":
                parity, s = 1 - parity, CURVE_ORDER - s
            case "no-signature":
                r = 0
            case "parity":
                return (2 if self.envelope else 29), r, s  # one above the valid 0 and 1, or 27 and 28
        if self.envelope != LEGACY:
            return parity, r, s
        return parity + (35 + 2 * self.chain if self.chain else 27), r, s  # EIP-155

    def is_readable(self, raw: bytes, chain: int, kinds: Collection[int], *, unprotected: bool = False) -> bool:
        """Return whether this order, encoded as `raw`, is well-formed for that chain and has an envelope in `kinds`.

        With `unprotected`, a legacy transaction may lack a chain id.
        """
        if self.chain != chain and not (unprotected and self.chain == 0 and self.envelope == LEGACY):
            return False
        numbers_fit = self.nonce <= NONCE_MAX and self.gas < 2**64 and max(self.tip, self.cap, self.value) < 2**256
        has_valid_to = len(self.to) in (0, 40)  # no receiver, or an address in hex digits
        return numbers_fit and self.envelope in kinds and not self.twist and len(raw) <= SIZE_MAX and has_valid_to


def sign(signer: int, digest: bytes) -> tuple[int, int, int]:
    """Return (parity, r, s) of a sample account's signature."""
    signature = sample_key(signer).sign_compact(digest)
    return signature[64], int.from_bytes(signature[:32]), int.from_bytes(signature[32:64])


def _sign_grant(signer: int, chain: int, address: str, nonce: int) -> list[Plain]:
    fields: list[Plain] = [chain, bytes.fromhex(address), nonce]
    return [*fields, *sign(signer, keccak256(b"\x05" + rlp(fields)))]  # 0x05 is EIP-7702's signing prefix


def _to_rlp_item(item: Any) -> Plain:
    if isinstance(item, str):
        return bytes.fromhex(item[2:]) if item.startswith("0x") else item.encode("utf-8", "surrogateescape")
    return item if isinstance(item, int) else [_to_rlp_item(part) for part in item]
