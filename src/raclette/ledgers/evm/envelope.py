"""Conversion of a signed transaction into a `Message` for the interpreter."""

from contextlib import suppress

from raclette.chain.transaction import (
    ACCESS_LIST,
    BLOB,
    DYNAMIC_FEE,
    LEGACY,
    SET_CODE,
    EthereumTransaction,
    SignedAuthorization,
)
from raclette.ledgers.evm.contract import Authorization, Message
from raclette.ledgers.evm.forks import Fork
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import LOW_S_MAX, recover_address

_FIRST_FORK_BY_TYPE = {
    LEGACY: Fork.FRONTIER,
    ACCESS_LIST: Fork.BERLIN,  # EIP-2930
    DYNAMIC_FEE: Fork.LONDON,  # EIP-1559
    BLOB: Fork.CANCUN,  # EIP-4844
    SET_CODE: Fork.PRAGUE,  # EIP-7702
}
# Signing prefix that separates authorizations from transactions (EIP-7702).
_MAGIC = b"\x05"


def types_of(fork: Fork) -> tuple[int, ...]:
    """Return the transaction types that the fork supports."""
    return tuple(kind for kind, since in _FIRST_FORK_BY_TYPE.items() if fork >= since)


def message_of(sender: bytes, transaction: EthereumTransaction, surcharge: int = 0) -> Message:
    """Build the message. Recovers the signer of each authorization, in about 50 us each.

    `surcharge` is extra intrinsic gas for a request to the ledger's name directory or validator registry.
    """
    kind = transaction.type
    return Message(
        sender,
        transaction.nonce,
        transaction.to,
        transaction.value,
        transaction.data,
        transaction.gas,
        transaction.max_fee,
        transaction.max_priority_fee,
        transaction.access_list,
        tuple(map(_recover_authorization, transaction.authorizations)) if kind == SET_CODE else None,
        transaction.blobs if kind == BLOB else None,
        transaction.max_blob_fee,
        surcharge,
    )


def _recover_authorization(signed: SignedAuthorization) -> Authorization:
    """Recover the signer (`authority`) of chain id, address and nonce; it is None if the signature is invalid."""
    chain_id, address, nonce, y_parity, r, s = signed
    authority = None
    if s <= LOW_S_MAX:  # EIP-2: a signature with s above half the curve's order is invalid
        # `items()` lists the fields for RLP. The first three are signed; the others are the signature.
        digest = keccak256(_MAGIC + rlp.encode(signed.items()[:3]))
        with suppress(DecodeError):
            authority = recover_address(digest, r, s, y_parity)
    return Authorization(chain_id, address, nonce, authority)
