"""Strict decoding and signing of Ethereum transactions: legacy (with EIP-155), EIP-2930 and EIP-1559.

EIP-4844 and EIP-7702 transactions are decoded only if the ledger asks for them.

A raw transaction is a type byte (none for legacy) and an RLP list that ends with the signature: v, r and s. The sender
is not a field, but is recovered from the signature. That is slow, so `decode_authored` keeps the rest cheap. It has two
paths, which must give equal results:

- In general, `_split_fields` cuts the list into fields in one pass, and `_interpret` converts and checks them. The
  signed payload is sliced from the input, not re-encoded.
- The *kernel* (`transfer_kernel`, compiled to machine code) reads only *transfers*: short EIP-1559 transactions with a
  receiver and no access list, with or without data. `_interpret_transfer` checks its output. The kernel returns b""
  for anything else, which then takes the general path.

Strict means one byte string per transaction: integers are canonical, `s` is in the lower half (EIP-2), nothing follows
the list, and the chain id matches. Only the signer can therefore change a transaction's hash.

Source: Ethereum Yellow Paper, section 4.2 and appendix F; EIP-2, EIP-155, EIP-2028, EIP-2681, EIP-2718, EIP-2930,
EIP-1559, EIP-4844, EIP-7702. Error messages are geth's, since wallets display them.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import lru_cache
from struct import Struct
from typing import Any, NamedTuple

from raclette.chain.ledger import Transaction
from raclette.chain.transaction_lists import (
    AccessList,
    SignedAuthorization,
    read_access_list,
    read_authorizations,
    read_hashes,
)
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Misuse, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import ADDRESS_BYTES, CURVE_ORDER, LOW_S_MAX, AccountKey, recover_compact
from raclette.primitives.rlp import header_at, int_to_bytes

LEGACY = 0
ACCESS_LIST = 1
DYNAMIC_FEE = 2
BLOB = 3
SET_CODE = 4
# The types that are decoded by default. A ledger needs no smart contracts to support them.
ORDINARY = (LEGACY, ACCESS_LIST, DYNAMIC_FEE)

# Largest transaction on the wire, as geth's pool: sixteen of them fill a block of BLOCK_BYTES_MAX.
TRANSACTION_BYTES_MAX = 128 * 1024
# EIP-2681: a nonce fits 64 bits and can still be incremented.
NONCE_MAX = 2**64 - 2
# Chain ids must leave room for EIP-155's v = 35 + 2 * chain id + parity in JavaScript's exact integers.
CHAIN_ID_MAX = (2**53 - 37) // 2

GAS_PER_TRANSACTION = 21_000
GAS_PER_CREATION = 32_000
GAS_PER_ZERO_BYTE = 4
GAS_PER_NONZERO_BYTE = 16  # EIP-2028
GAS_FLOOR_PER_TOKEN = 10  # EIP-7623: a zero byte is one token, any other byte four
GAS_PER_ACCESS_ADDRESS = 2_400  # EIP-2930
GAS_PER_ACCESS_SLOT = 1_900


class EthereumTransaction(NamedTuple):
    """The fields of a signed transaction; `Transaction.detail` of ledgers with Ethereum accounts.

    Amounts are in wei, fees in wei per gas. Before EIP-1559 there is one gas price, which stands in both
    `max_priority_fee` and `max_fee`. `to` is 20 bytes, or None to create a contract. `chain_id` is None for legacy
    transactions without EIP-155. `access_list` holds (address, (slot of 32 bytes, ...)). Only `SET_CODE` has
    `authorizations`, and only `BLOB` has `blobs` (their hashes) and `max_blob_fee`.
    """

    type: int
    chain_id: int | None
    nonce: int
    max_priority_fee: int
    max_fee: int
    gas: int
    to: bytes | None
    value: int
    data: bytes
    access_list: AccessList
    y_parity: int
    r: int
    s: int
    authorizations: tuple[SignedAuthorization, ...] = ()
    blobs: tuple[bytes, ...] = ()
    max_blob_fee: int = 0

    @property
    def v(self) -> int:
        """The signature's v as JSON-RPC shows it: EIP-155's for legacy, else the parity."""
        if self.type != LEGACY:
            return self.y_parity
        return self.y_parity + (27 if self.chain_id is None else 35 + 2 * self.chain_id)

    def price(self, base_fee: int) -> int:
        """Return the effective gas price (EIP-1559) in wei at `base_fee`."""
        return min(self.max_fee, base_fee + self.max_priority_fee)


class Authored(NamedTuple):
    """A decoded transaction and the account that signed it."""

    hash: bytes
    sender: bytes
    detail: EthereumTransaction


# By transaction type: the number of fields, and the reader of each field that is a list, by its index. A reader takes
# the raw transaction and the start and end offsets of that list's payload.
_SHAPES: dict[int, tuple[int, dict[int, Callable[[bytes, int, int], Any]]]] = {
    LEGACY: (9, {}),
    ACCESS_LIST: (11, {7: read_access_list}),
    DYNAMIC_FEE: (12, {8: read_access_list}),
    BLOB: (14, {8: read_access_list, 10: read_hashes}),
    SET_CODE: (13, {8: read_access_list, 9: read_authorizations}),
}
# Bounds of r and s, as 32 big-endian bytes: such strings compare like the numbers that they encode.
_LOW_S_MAX_BYTES = LOW_S_MAX.to_bytes(32)
_CURVE_ORDER_BYTES = CURVE_ORDER.to_bytes(32)
_S_MAX_BYTES = (CURVE_ORDER - 1).to_bytes(32)
_ZERO_SCALAR = bytes(32)
_PARITY_BYTES = (b"\x00", b"\x01")


# Shortcuts for the hot path of transfers. `_new` creates a named tuple in a third of its constructor's time.
_new, _to_int = tuple.__new__, int.from_bytes
# The kernel's output, whose fields `_interpret_transfer` names. It begins with the arguments of `recover_compact`:
# [:32] is the signed digest, and [32:97] the signature (r, s, parity).
_TRANSFER = Struct(">32s32s32sB32sQQQ32s32s32s20sHH")


def _read_no_transfer(raw: bytes) -> bytes:
    """Decline every transaction, as the kernel does by an empty result. Used until the kernel is installed."""
    return b""


_read_transfer: Callable[[bytes], bytes] = _read_no_transfer


def read_transfers_by(function: Callable[[bytes], bytes]) -> None:
    """Install the compiled decoder of `transfer_kernel` for this process."""
    global _read_transfer
    _read_transfer = function


# Results of `recover_ahead` that `decode_authored` has not taken yet: raw -> (output of the kernel, sender). Each
# access is one dictionary operation, atomic in CPython.
_ahead: dict[bytes, tuple[bytes, bytes]] = {}
# Above this many leftover results, the next batch first drops them all. A dropped result is simply computed again.
AHEAD_MAX = 1_024


def recover_ahead(raws: Iterable[bytes]) -> None:
    """Recover and cache the senders of the transfers in a batch that is about to be decoded. Never raises.

    Each signature recovery evicts the interpreter's code and data from the processor's caches. Doing all recoveries in
    a row is therefore faster than alternating between recovering and decoding.
    """
    if len(_ahead) > AHEAD_MAX:
        _ahead.clear()
    for raw, transfer in [(raw, _read_transfer(raw)) for raw in raws]:
        try:
            if transfer:
                _ahead[raw] = transfer, recover_compact(transfer[:32], transfer[32:97])
        except DecodeError:
            continue  # nothing is cached, so `decode_authored` will find and report the fault


def decode_transaction(raw: bytes, chain_id: int, *, base_fee: int = 0, allow_unprotected: bool = False) -> Transaction:
    """Decode into the ledger-independent `Transaction`, whose `fee` is the effective gas price at `base_fee`.

    Raises DecodeError (bytes that are no transaction) or Refused (one that we do not take); never anything else.
    """
    hash_, sender, detail = decode_authored(raw, chain_id, allow_unprotected=allow_unprotected)
    return Transaction(raw, hash_, sender, detail.nonce, detail.price(base_fee), detail.gas, (), detail)


def decode_authored(
    raw: bytes,
    chain_id: int,
    *,
    allow_unprotected: bool = False,
    allow_high_s: bool = False,
    types: Collection[int] = ORDINARY,
) -> Authored:
    """Decode a transaction of one of `types` and recover its sender. Raises DecodeError, Refused.

    `allow_unprotected` accepts legacy transactions without EIP-155, which can be replayed on every chain.
    `allow_high_s` accepts malleable signatures, as before EIP-2.
    """
    s_max = _S_MAX_BYTES if allow_high_s else _LOW_S_MAX_BYTES
    # Take the result of `recover_ahead` if there is one; otherwise try the kernel, which recovers no sender.
    # So `sender` is None unless it was recovered ahead, and `transfer` is empty if the kernel has declined.
    transfer, sender = (_ahead.pop(raw, None) if _ahead else None) or (_read_transfer(raw), None)
    if transfer and DYNAMIC_FEE in types:
        return _interpret_transfer(raw, transfer, sender, chain_id, s_max)
    size = len(raw)
    if size > TRANSACTION_BYTES_MAX:
        raise Refused("oversized", f"oversized data: transaction size {size}, limit {TRANSACTION_BYTES_MAX}")
    first = raw[0] if size else 0
    # EIP-2718: a legacy transaction begins with an RLP list prefix (0xC0 or more), any other with its type. LEGACY is
    # never written as a type byte, so a leading 0 is refused, and with it an empty input.
    kind = LEGACY if first >= 0xC0 else first
    if (kind == LEGACY and first == 0) or kind not in types:
        raise Refused("type-not-supported", "transaction type not supported")
    start = 0 if kind == LEGACY else 1  # skips the type byte
    # `header_at` reads an RLP prefix; `body` and `end` are the offsets of the item's payload.
    is_list, body, end = header_at(raw, start, size)
    if not is_list or end != size:
        raise DecodeError("rlp-trailing", f"{size - end} spare bytes" if is_list else "a string, not a list")
    fields, unsigned_end = _split_fields(raw, body, end, kind)
    detail, signature, suffix = _interpret(fields, kind, chain_id, allow_unprotected, s_max)
    # Rebuild what the sender signed: the list without its signature, plus EIP-155's suffix if there is one.
    unsigned = rlp.list_prefix(unsigned_end - body + len(suffix)) + raw[body:unsigned_end] + suffix
    digest = keccak256(unsigned if kind == LEGACY else raw[:1] + unsigned)
    return Authored(keccak256(raw), recover_compact(digest, signature), detail)


def _interpret_transfer(raw: bytes, transfer: bytes, sender: bytes | None, chain_id: int, s_max: bytes) -> Authored:
    """Validate the output of `transfer_kernel` as `_interpret` does, and recover the sender if it is None."""
    # `digest` is what the sender signed, and raw[start:end] is the transaction's data.
    digest, r, s, parity, hash_, chain, nonce, gas, tip, fee, value, to, start, end = _TRANSFER.unpack(transfer)
    _require_chain(chain, chain_id)
    _check_signature(r, s, parity, s_max)
    _check_nonce(nonce)
    # In the order of `EthereumTransaction`. A transfer has no access list, authorizations, blobs or blob fee.
    fields = (
        DYNAMIC_FEE, chain_id, nonce, _to_int(tip), _to_int(fee), gas, to, _to_int(value), raw[start:end], (),
        parity, _to_int(r), _to_int(s), (), (), 0,
    )  # fmt: skip
    sender = sender or recover_compact(digest, transfer[32:97])
    return _new(Authored, (hash_, sender, _new(EthereumTransaction, fields)))


def _check_signature(r: bytes, s: bytes, parity: int, s_max: bytes) -> None:
    if parity > 1 or not (_ZERO_SCALAR < r < _CURVE_ORDER_BYTES and _ZERO_SCALAR < s <= s_max):
        raise Refused("bad-signature", "invalid transaction v, r, s values")


def _check_nonce(nonce: int) -> None:
    if nonce > NONCE_MAX:
        raise Refused("nonce-max", "nonce has max value")


def _split_fields(raw: bytes, position: int, end: int, kind: int) -> tuple[list[Any], int]:
    """Split raw[position:end]; return the fields (bytes, or a list reader's result) and the signature's offset."""
    count, list_readers = _SHAPES[kind]
    fields: list[Any] = []
    unsigned_end = position
    while position < end:
        index = len(fields)
        if index == count - 3:  # the last three fields are v, r and s
            unsigned_end = position
        prefix = raw[position]
        # Fast path for short RLP strings. A byte below 0x80 encodes itself, and must not have the prefix 0x81. Other
        # strings of up to 55 bytes have the prefix 0x80 + length.
        if index not in list_readers:
            if prefix < 0x80:
                fields.append(raw[position : position + 1])
                position += 1
                continue
            stop = position + prefix - 0x7F  # past the prefix byte and `prefix - 0x80` bytes
            if prefix < 0xB8 and stop <= end and (prefix != 0x81 or raw[position + 1] >= 0x80):
                fields.append(raw[position + 1 : stop])
                position = stop
                continue
        # Lists, long strings and malformed items remain; `header_at` raises for the last.
        is_list, body, position = header_at(raw, position, end)
        if is_list != (index in list_readers):
            raise DecodeError("rlp-type", f"field {index} is a {'list' if is_list else 'string'}")
        fields.append(list_readers[index](raw, body, position) if is_list else raw[body:position])
    if len(fields) != count:
        raise DecodeError("rlp-count", f"{len(fields)} fields, expected {count}")
    return fields, unsigned_end


def _interpret(
    fields: list[Any], kind: int, chain_id: int, allow_unprotected: bool, s_max: bytes
) -> tuple[EthereumTransaction, bytes, bytes]:
    """Return the transaction, its 65-byte signature and the EIP-155 suffix of the signed fields."""
    signed_for: int | None = chain_id  # becomes None for a legacy transaction without EIP-155
    suffix, access_list = b"", ()
    extra_fields = _take_extra_fields(fields, kind) if kind > DYNAMIC_FEE else None
    if kind == LEGACY:
        nonce, gas_price, gas, to, value, data, v, r, s = fields
        signed_for, parity = _read_v(_decode_integer(v, 8), chain_id, allow_unprotected)
        suffix = b"" if signed_for is None else _chain_suffix(chain_id)
        priority_fee = fee_cap = _decode_integer(gas_price, 32)
    elif kind == ACCESS_LIST:
        chain, nonce, gas_price, gas, to, value, data, access_list, v, r, s = fields
        priority_fee = fee_cap = _decode_integer(gas_price, 32)
    else:
        chain, nonce, tip, max_fee, gas, to, value, data, access_list, v, r, s = fields
        priority_fee, fee_cap = _decode_integer(tip, 32), _decode_integer(max_fee, 32)
    if kind != LEGACY:
        _require_chain(_decode_integer(chain, 32), chain_id)
        parity = _decode_integer(v, 1)
    if len(to) not in (0, ADDRESS_BYTES):
        raise DecodeError("rlp-size", f"a receiver of {len(to)} bytes; expected 20 (or 0 to create a contract)")
    r_value, s_value = _decode_integer(r, 32), _decode_integer(s, 32)
    r, s = r.rjust(32, b"\x00"), s.rjust(32, b"\x00")
    _check_signature(r, s, parity, s_max)
    detail = EthereumTransaction(
        kind,
        signed_for,
        _decode_integer(nonce, 8),
        priority_fee,
        fee_cap,
        _decode_integer(gas, 8),
        to or None,
        _decode_integer(value, 32),
        data,
        access_list,
        parity,
        r_value,
        s_value,
    )
    _check_nonce(detail.nonce)
    if extra_fields is not None:
        detail = detail._replace(**extra_fields)
    return detail, r + s + _PARITY_BYTES[parity], suffix


def _take_extra_fields(fields: list[Any], kind: int) -> dict[str, Any]:
    """Reduce `BLOB` or `SET_CODE` fields in place to those of `DYNAMIC_FEE`; return the removed ones by name."""
    others = fields[9:-3]  # between the access list and the signature
    del fields[9:-3]
    if kind == SET_CODE:
        return {"authorizations": others[0]}
    return {"max_blob_fee": _decode_integer(others[0], 32), "blobs": others[1]}


def _read_v(v: int, chain_id: int, allow_unprotected: bool) -> tuple[int | None, int]:
    """Return the chain id or None, and the parity, from a legacy transaction's v (EIP-155)."""
    if v in (27, 28):
        if not allow_unprotected:
            raise Refused("unprotected", "only replay-protected (EIP-155) transactions allowed over RPC")
        return None, v - 27
    if v < 35:
        raise Refused("bad-signature", "invalid transaction v, r, s values")
    _require_chain((v - 35) // 2, chain_id)
    return chain_id, (v - 35) % 2


def _require_chain(have: int, want: int) -> None:
    if have != want:
        raise Refused("wrong-chain", f"invalid chain id for signer: have {have} want {want}")


@lru_cache(maxsize=64)
def _chain_suffix(chain_id: int) -> bytes:
    """Return the RLP of the EIP-155 fields that replace the signature for signing: chain id, 0 and 0."""
    return rlp.encode_bytes(int_to_bytes(chain_id)) + b"\x80\x80"


def _decode_integer(data: bytes, size_max: int) -> int:
    """Decode a big-endian integer of at most `size_max` bytes, without leading zeros. Raises DecodeError."""
    if len(data) > size_max:
        raise DecodeError("rlp-integer", f"{len(data)} bytes, at most {size_max}")
    if data and data[0] == 0:
        raise DecodeError("rlp-integer", "leading zero")
    return int.from_bytes(data)


def intrinsic_gas(data: bytes, access_list: AccessList = (), *, is_creation: bool = False) -> int:
    """Return the gas that a transaction costs before execution (EIP-2028, EIP-2930)."""
    gas = GAS_PER_TRANSACTION + (GAS_PER_CREATION if is_creation else 0)
    if data:
        zeros = data.count(0)
        gas += zeros * GAS_PER_ZERO_BYTE + (len(data) - zeros) * GAS_PER_NONZERO_BYTE
    for _, slots in access_list:
        gas += GAS_PER_ACCESS_ADDRESS + len(slots) * GAS_PER_ACCESS_SLOT
    return gas


def enough_gas(data: bytes, access_list: AccessList = (), *, is_creation: bool = False) -> int:
    """Return a gas limit that suffices on any ledger if no contract runs, including the EIP-7623 floor."""
    gas = intrinsic_gas(data, access_list, is_creation=is_creation)
    zeros = data.count(0)
    # The floor counts four tokens for each byte, but only one for a zero byte.
    return max(gas, GAS_PER_TRANSACTION + GAS_FLOOR_PER_TOKEN * (4 * len(data) - 3 * zeros)) if data else gas


def sign_transaction(
    key: AccountKey,
    *,
    chain_id: int | None,
    nonce: int,
    to: bytes | None,
    value: int = 0,
    data: bytes = b"",
    gas: int | None = None,
    max_fee: int = 0,
    max_priority_fee: int | None = None,
    access_list: AccessList = (),
    authorizations: Sequence[SignedAuthorization] = (),
    kind: int = DYNAMIC_FEE,
) -> bytes:
    """Return a raw signed transaction of any type but `BLOB`. Raises Misuse if the type lacks a given field.

    `gas` defaults to `enough_gas`, `max_priority_fee` to `max_fee` (the gas price of the older types). `chain_id` None
    gives a legacy transaction without EIP-155.
    """
    tip = max_fee if max_priority_fee is None else max_priority_fee
    is_dynamic = kind in (DYNAMIC_FEE, SET_CODE)
    if kind not in (*ORDINARY, SET_CODE) or (not is_dynamic and tip != max_fee) or (kind == LEGACY and access_list):
        raise Misuse(f"cannot sign a transaction of type {kind} with these fees and this access list; use kind=2")
    if authorizations and kind != SET_CODE:
        raise Misuse(f"a transaction of type {kind} cannot carry authorizations; use kind={SET_CODE}")
    if chain_id is None and kind != LEGACY:
        raise Misuse("chain_id is None, which only a legacy transaction allows; give a chain id")
    if gas is None:
        gas = enough_gas(data, access_list, is_creation=to is None)
    fees = (tip, max_fee) if is_dynamic else (max_fee,)
    # Only a legacy transaction can lack a chain id here, so `or 0` merely narrows the type.
    head = (nonce, *fees, gas) if kind == LEGACY else (chain_id or 0, nonce, *fees, gas)
    body = b"".join(map(_encode_integer, head))
    body += rlp.encode_bytes(to or b"") + _encode_integer(value) + rlp.encode_bytes(data)
    if kind != LEGACY:
        body += rlp.encode([[address, list(slots)] for address, slots in access_list]) if access_list else b"\xc0"
    if kind == SET_CODE:
        body += rlp.encode([authorization.items() for authorization in authorizations])
    return _sign_and_wrap(key, kind, chain_id, body)


def sign_transfer(
    key: AccountKey, *, chain_id: int, nonce: int, to: bytes, value: int, data: bytes = b"", fee: int = 0
) -> bytes:
    """Return a raw EIP-1559 transfer of `value` wei at `fee` wei per gas. Raises Misuse if `to` is no address."""
    if len(to) != ADDRESS_BYTES:
        raise Misuse(f"the receiver's address must have {ADDRESS_BYTES} bytes, not {len(to)}")
    body = b"".join(
        (
            _encode_integer(chain_id),
            _encode_integer(nonce),
            _encode_integer(fee) * 2,  # the priority fee and the maximum fee
            _encode_integer(enough_gas(data)),
            b"\x94",  # the RLP prefix of 20 bytes
            to,
            _encode_integer(value),
            rlp.encode_bytes(data),
            b"\xc0",  # an empty access list
        )
    )
    return _sign_and_wrap(key, DYNAMIC_FEE, chain_id, body)


def _encode_integer(value: int) -> bytes:
    if value < 0x80:
        # The empty string for zero; else the byte is its own encoding. `to_bytes` raises for a negative value.
        return b"\x80" if value == 0 else value.to_bytes(1)
    size = (value.bit_length() + 7) >> 3
    return bytes((0x80 + size,)) + value.to_bytes(size)


def _sign_and_wrap(key: AccountKey, kind: int, chain_id: int | None, body: bytes) -> bytes:
    """Sign the encoded fields `body` and wrap them in the type's envelope."""
    prefix = b"" if kind == LEGACY else bytes((kind,))
    suffix = _chain_suffix(chain_id) if kind == LEGACY and chain_id is not None else b""
    length = rlp.encode_length(len(body) + len(suffix), 0xC0)
    signature = key.sign_compact(keccak256(prefix + length + body + suffix))
    v = signature[64]  # the parity, which follows r and s
    if kind == LEGACY:
        v += 27 if chain_id is None else 35 + 2 * chain_id
    r, s = signature[:32].lstrip(b"\x00"), signature[32:64].lstrip(b"\x00")
    signed = body + _encode_integer(v) + rlp.encode_bytes(r) + rlp.encode_bytes(s)
    return prefix + rlp.encode_length(len(signed), 0xC0) + signed


def encode_transaction(fields: EthereumTransaction) -> bytes:
    """Encode decoded fields back into the raw transaction."""
    kind = fields.type
    chain = [int_to_bytes(fields.chain_id or 0)] if kind != LEGACY else []
    fees = [fields.max_priority_fee, fields.max_fee] if kind >= DYNAMIC_FEE else [fields.max_fee]
    items: list[rlp.Encodable] = [*chain, *map(int_to_bytes, (fields.nonce, *fees, fields.gas))]
    items += [fields.to or b"", int_to_bytes(fields.value), fields.data]
    if kind != LEGACY:
        items.append([[address, list(slots)] for address, slots in fields.access_list])
    if kind == BLOB:
        items += [int_to_bytes(fields.max_blob_fee), fields.blobs]
    elif kind == SET_CODE:
        items.append([authorization.items() for authorization in fields.authorizations])
    items += map(int_to_bytes, (fields.v, fields.r, fields.s))
    return (b"" if kind == LEGACY else bytes((kind,))) + rlp.encode(items)


__all__: Sequence[str] = [
    "ACCESS_LIST",
    "BLOB",
    "CHAIN_ID_MAX",
    "DYNAMIC_FEE",
    "LEGACY",
    "NONCE_MAX",
    "ORDINARY",
    "SET_CODE",
    "TRANSACTION_BYTES_MAX",
    "AccessList",
    "Authored",
    "EthereumTransaction",
    "SignedAuthorization",
    "decode_authored",
    "decode_transaction",
    "encode_transaction",
    "intrinsic_gas",
    "sign_transaction",
    "sign_transfer",
]
