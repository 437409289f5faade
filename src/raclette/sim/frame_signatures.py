"""Protocol-independent access to the signatures in a frame, and corruption of one of them."""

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
        check = partial(rival_claims, engine) if content.request in FORK_REQUESTS else engine.check_certificate
        proven = (check(header, proof) for header, proof in content.items if proof)
        return tuple(claim for claims in proven for claim in claims)
    return ()


def with_false_signature(frame: bytes, claims: Sequence[Claim], random: Random) -> bytes | None:
    """Return `frame` with one bit flipped in one claim's signature; None if it contains none of them."""
    written = [claim.signature for claim in claims if claim.signature and claim.signature in frame]
    if not written:
        return None
    signature = random.choice(written)
    place = random.below(len(signature))
    false = signature[:place] + bytes((signature[place] ^ 1 << random.below(8),)) + signature[place + 1 :]
    return frame.replace(signature, false)
