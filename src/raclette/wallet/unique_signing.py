"""Signatures that differ at each signing, so that two equal payments are never one transaction."""

import secrets

from raclette.ledgers.coins.transaction import decode_spend
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import AccountKey
from raclette.wallet.pending_transactions import Sent

_ENTROPY_BYTES = 32
# EIP-2718: a first byte up to this is a type, and the RLP list follows.
_TYPE_MAX = 0x7F
_SIGNATURE_FIELDS = 3


class UniqueSigner(AccountKey):
    """An account's key that adds fresh entropy to each signature (RFC 6979, section 3.6). Use it for all that pays."""

    __slots__ = ()

    def __init__(self, key: AccountKey) -> None:
        super().__init__(key.secret)

    def _extra_entropy(self) -> bytes:
        return secrets.token_bytes(_ENTROPY_BYTES)


def without_signature(sent: Sent, chain_id: int) -> bytes:
    """Return bytes that are equal for all signings of one transaction."""
    try:
        if sent["nonce"] is None:
            spend = decode_spend(sent.raw, chain_id, names=True)
            outputs = [[rlp.int_to_bytes(output.amount), output.lock] for output in spend.outputs]
            return rlp.encode([[coin.outpoint for coin in spend.coins], outputs])
        fields = rlp.as_list(rlp.decode(sent.raw[1:] if sent.raw[0] <= _TYPE_MAX else sent.raw))
    except (DecodeError, Refused):  # an entry, whose signature is deterministic
        return sent.raw
    return rlp.encode(fields[:-_SIGNATURE_FIELDS])
