"""Recognises the same transaction under different signatures.

The wallet signs payments with random entropy (`store.unique_signer`), so signing one twice gives two hashes.
"""

from raclette.ledgers.coins.transaction import decode_spend
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Refused
from raclette.wallet.pending_transactions import Sent

# EIP-2718: a first byte up to this is a type, and the RLP list follows.
_TYPE_MAX = 0x7F
_SIGNATURE_FIELDS = 3  # v, r and s


def without_signature(sent: Sent, chain_id: int) -> bytes:
    """Return bytes that are equal for all signings of one transaction."""
    try:
        if sent["nonce"] is None:  # a UTXO payment or a data entry
            spend = decode_spend(sent.raw, chain_id, names=True)
            outputs = [[rlp.int_to_bytes(output.amount), output.lock] for output in spend.outputs]
            return rlp.encode([[coin.outpoint for coin in spend.coins], outputs])
        fields = rlp.as_list(rlp.decode(sent.raw[1:] if sent.raw[0] <= _TYPE_MAX else sent.raw))
    except DecodeError, Refused:  # an entry, whose signature is deterministic
        return sent.raw
    return rlp.encode(fields[:-_SIGNATURE_FIELDS])
