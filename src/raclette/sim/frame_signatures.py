"""Protocol-independent access to the signatures in a frame, and corruption of one of them.

`checkers/true_signatures.py` uses this to test that nodes verify every signature. A *frame* is an encoded message
between peers. A *claim* is one signature to verify, with its author and the signed digest.
"""

from collections.abc import Sequence
from functools import partial
from typing import Any

from raclette.engine.contract import Engine
from raclette.node.fork_watch import FORK_REQUESTS
from raclette.node.rival_certificates import rival_claims
from raclette.node.sync import Headers
from raclette.node.wire import ConsensusMessage
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Claim


def claims_in(engine: Engine, content: Any) -> tuple[Claim, ...]:
    """Return the claims of a frame's content, including those in certificates. Raises InvalidCertificate."""
    if isinstance(content, ConsensusMessage):
        return tuple(content.message.claims())
    if isinstance(content, Headers):
        # The answer to a fork check may come from a rival chain, so its certificates may be of another validator set.
        check = partial(rival_claims, engine) if content.request in FORK_REQUESTS else engine.check_certificate
        claims_by_header = (check(header, certificate) for header, certificate in content.items if certificate)
        return tuple(claim for claims in claims_by_header for claim in claims)
    return ()


def with_false_signature(frame: bytes, claims: Sequence[Claim], random: Random) -> bytes | None:
    """Return `frame` with one bit flipped in one claim's signature; None if it contains none of them."""
    signatures = [claim.signature for claim in claims if claim.signature and claim.signature in frame]
    if not signatures:
        return None
    signature = random.choice(signatures)
    index = random.below(len(signature))
    corrupted = signature[:index] + bytes((signature[index] ^ 1 << random.below(8),)) + signature[index + 1 :]
    return frame.replace(signature, corrupted)
