"""Packing of transactions into the bytes that the compiled EVM's functions (*kernels*) read.

An *order* is a transaction (`Message`) in that form: a `layout.Order` record, then its access list, authorizations,
blob hashes and data. The kernels use little-endian 32-byte *words*, so addresses and hashes are reversed. A *flaw* is a
reason why a transaction is invalid in any state.
"""

from collections.abc import Iterator
from typing import NamedTuple

from raclette.ledgers.evm.addresses import created_address
from raclette.ledgers.evm.admission import blob_gas, flaw, floor_gas, intrinsic_gas, max_cost_wei
from raclette.ledgers.evm.contract import Message, Refusal
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native.calls import NONCE_END
from raclette.ledgers.evm.native.layout import Access, Delegation
from raclette.ledgers.evm.native.layout import Order as OrderRecord
from raclette.ledgers.evm.native.regions import encode_word, field_layout

# The `struct.Struct` of each record, from its first to its last field. It pads a 20-byte address to a word.
# `field_layout` returns (offset, struct).
_HEAD = field_layout(OrderRecord, "sender", "data_length")[1]
_ACCESS = field_layout(Access, "address", "is_slot")[1]
_DELEGATION = field_layout(Delegation, "chain_id", "nonce")[1]
# The order is cached in the message's `__dict__`, since proposal and validation of a block use the same objects.
_CACHE_KEY = "native order"


class Order(NamedTuple):
    """A packed message. `packed` is empty if there is a `flaw`; `created` is the new contract's address, if any."""

    fork: Fork
    flaw: Refusal | None
    packed: bytes
    created: bytes | None


def check_and_pack(message: Message, fork: Fork) -> Order:
    """Check and pack a message for this fork, or return the cached result."""
    order: Order | None = vars(message).get(_CACHE_KEY)
    if order is None or order.fork != fork:
        order = vars(message)[_CACHE_KEY] = _make_order(message, fork)
    return order


def _make_order(message: Message, fork: Fork) -> Order:
    refusal = flaw(message, fork)
    if refusal is not None:
        return Order(fork, flaw=refusal, packed=b"", created=None)
    created = None if message.to else created_address(message.sender, message.nonce)
    packed = pack(message, created, max_cost_wei(message), intrinsic_gas(message, fork), floor_gas(message, fork))
    return Order(fork, flaw=None, packed=packed, created=created)


def pack(
    message: Message, created: bytes | None = None, max_cost: int = 0, intrinsic: int = 0, floor: int = 0
) -> bytes:
    """Serialise a message in the kernels' layout.

    `created` is the address of the contract that it creates, and `max_cost` its maximum cost in wei. `intrinsic` is the
    gas charged before execution, and `floor` the minimum gas charged (EIP-7623).
    """
    accesses = b"".join(_pack_accesses(message)) if message.access_list else b""
    delegations = b"".join(_pack_delegations(message)) if message.authorizations else b""
    blobs = b"".join([blob[::-1] for blob in message.blobs or ()])
    head = _HEAD.pack(
        message.sender[::-1],
        (message.to or created or b"")[::-1],
        encode_word(message.value),
        encode_word(message.max_fee),
        encode_word(message.max_priority_fee),
        encode_word(max_cost),
        message.nonce,
        message.gas,
        intrinsic,
        floor,
        message.to is None,  # the transaction creates a contract
        message.free,  # no fee, and no check of the sender's nonce, code or funds
        message.unlocked,  # the sender may be a contract (for development)
        message.may_create,  # CREATE and CREATE2 are permitted
        blob_gas(message),
        len(accesses) // Access.size,
        len(delegations) // Delegation.size,
        len(blobs) // 32,
        len(message.data),
    )
    return b"".join((head, accesses, delegations, blobs, message.data))


def _pack_accesses(message: Message) -> Iterator[bytes]:
    """Yield a record (address, slot, is_slot) for each address and each slot of the access list."""
    for address, slots in message.access_list:
        owner = address[::-1]
        yield _ACCESS.pack(owner, bytes(32), 0)
        for slot in slots:
            yield _ACCESS.pack(owner, slot[::-1], 1)


def _pack_delegations(message: Message) -> Iterator[bytes]:
    """Yield the EIP-7702 authorizations, except those with a bad signature or a nonce or chain ID out of range."""
    for chain_id, address, nonce, authority in message.authorizations or ():
        # `authority` is the recovered signer. NONCE_END is 2**64 - 1, the nonce that cannot be raised.
        if authority is not None and nonce < NONCE_END and chain_id.bit_length() <= 256:
            yield _DELEGATION.pack(encode_word(chain_id), authority[::-1], address[::-1], nonce)
