"""Persistent records of a Simplex replica and their restoration after a restart.

The host writes a record before it sends the message that depends on it. Notarizations are stored because they cannot be
rebuilt after all replicas crash, and bodies because the chain only guarantees to keep final blocks.

An *iteration* is one leader's turn. A replica votes for the leader's block, and for a *dummy* block on timeout; a
*notarization* is a quorum of either vote. FINALIZE is the second vote, for a notarized block (spec/simplex.md). A
`Certificate` is a quorum of any of the three, as its `phase` says; a *proof* is the record of a notarization.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial

from raclette.chain.block import Block
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.protocols.records import BODY, read_records
from raclette.protocols.simplex.codec import Codec
from raclette.protocols.simplex.statements import Certificate, Phase
from raclette.protocols.wire import expect, u64

# The key of the voting record, and the key prefix of notarizations. A block's key is `BODY` plus its hash.
STATE = b"state"
PROOF = b"proof/"


@dataclass
class Promises:
    """The replica's voting record, which keeps it from contradicting itself after a restart.

    - `voted` is the hash of the block that it voted for in `iteration`, or empty.
    - `dummied` says whether it voted for the dummy there. It may do so after voting for the block, but then sends no
      FINALIZE for that iteration. Both fields are reset when `iteration` advances.
    - `finalized_iteration` and `finalized_hash` are its latest FINALIZE vote (0 and empty for none); that block need
      not be final. The vote is cast on leaving an iteration, so `finalized_iteration` < `iteration`.
    """

    iteration: int = 1
    voted: bytes = b""
    dummied: bool = False
    finalized_iteration: int = 0
    finalized_hash: bytes = b""


@dataclass
class Restored:
    """The persisted part of a replica's state. Without a STATE record it has cast no vote, so the defaults hold."""

    promises: Promises = field(default_factory=Promises)
    certificates: list[Certificate] = field(default_factory=list)
    blocks: list[Block] = field(default_factory=list)


def proof_key(certificate: Certificate) -> bytes:
    """Return a notarization's record key. It has the phase, since an iteration may notarize both block and dummy."""
    return PROOF + certificate.iteration.to_bytes(8, "big") + bytes((certificate.phase,))


def encode_promises(promises: Promises) -> bytes:
    """Return the RLP of the fields, in order."""
    return rlp.encode(
        [
            int_to_bytes(promises.iteration),
            promises.voted,
            int_to_bytes(int(promises.dummied)),
            int_to_bytes(promises.finalized_iteration),
            promises.finalized_hash,
        ]
    )


def restore(codec: Codec, records: Mapping[bytes, bytes]) -> Restored:
    """Decode all records, given by key.

    Raises StoreDamaged, which names the unreadable record. Skipping it could make the replica forget a vote.
    """
    state = Restored()
    read_records(records, partial(_read, codec, state))
    # Parents come before their children; the hash only breaks ties.
    state.blocks.sort(key=lambda block: (block.number, block.hash))
    state.certificates.sort(key=lambda certificate: certificate.iteration)
    return state


def _read(codec: Codec, state: Restored, key: bytes, value: bytes) -> None:
    if key == STATE:
        iteration, voted, dummied, finalized, finalized_hash = expect(rlp.decode_list(value), 5)
        state.promises = Promises(
            u64(iteration),
            as_bytes(voted),
            bool(bytes_to_int(dummied, size_max=1)),
            u64(finalized),
            as_bytes(finalized_hash),
        )
    elif key.startswith(PROOF):
        certificate = codec.decode_certificate(rlp.decode(value))
        # A quorum of FINALIZEs is stored with its block in the chain, never as a record.
        if certificate.phase is Phase.FINALIZED or key != proof_key(certificate):
            raise DecodeError("record-proof", "the stored notarization does not match its database key")
        state.certificates.append(certificate)
    elif key.startswith(BODY):
        state.blocks.append(Block.decode(value))
    else:
        raise DecodeError("record-key", "not a record of simplex")
