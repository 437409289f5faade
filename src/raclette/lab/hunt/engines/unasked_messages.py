"""Unsolicited Byzantine messages for any protocol: replays, and own messages that are altered and signed again.

`signed_mutants` alters a number (also far out of range), a block hash or the kind of a message. `lies.Liars` sends the
result at the step's time `at` (virtual ms). A *place* is the index of a replica in the simulated network, the *world*.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from raclette.engine.message import Message, carries_block
from raclette.engine.message_mutation import signed_mutants
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.randomness import Random

if TYPE_CHECKING:
    from raclette.sim.harness.world import EngineWorld

_STREAM = 1 << 51
# Number of recent messages per replica, and of recent heights, to choose from.
RECENT_COUNT = 12
AGAIN, OTHERWISE = TRICKS = ("again", "otherwise")


@dataclass(frozen=True, slots=True)
class Unsolicited:
    """Step that sends a replayed ("again") or altered ("otherwise") message from `place` to `to`, `times` times."""

    at: int
    place: int
    trick: str
    to: tuple[int, ...]
    times: int = 1


def unsolicited_messages(world: EngineWorld, step: Unsolicited) -> Sequence[Message]:
    """Return the step's message; empty if there is none to replay or alter."""
    # The random sequence depends on the step's time and place, and not on the other steps.
    random = Random(world.seed, _STREAM + 64 * step.at + step.place)
    liar = world[step.place]
    if step.trick == AGAIN:
        recent = [message for replica in world.instances for message in replica.sent[-RECENT_COUNT:]]
        return random.sample(recent, 1) if recent else ()
    signed = [message for message in liar.sent if message.claims() and not carries_block(message)][-RECENT_COUNT:]
    if not signed:
        return ()
    chain = liar.chain
    headers = (
        chain.canonical(height) for height in range(max(0, chain.head.number - RECENT_COUNT), chain.head.number + 1)
    )
    # The candidates for an altered block hash include that of a block that does not exist.
    hashes = [random.bytes(HASH_BYTES), *(header.hash for header in headers if header is not None)]
    hashes = random.sample(hashes, len(hashes))
    forgeries = signed_mutants(liar.engine, world.signatures, liar.node_id, random.choice(signed), hashes, far=True)
    return random.sample(forgeries, 1) if forgeries else ()
