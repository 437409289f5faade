"""What a liar of any protocol can say unasked: an old word, anybody's, once more; or one of its own with another
number (also one far out of range), block or kind in it (`relabelling`), signed anew, as it may sign anything."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from raclette.engine.message import Message, carries_block
from raclette.engine.relabelling import relabelled
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.randomness import Random

if TYPE_CHECKING:
    from raclette.lab.hunt.engines.world import EngineWorld

_STREAM = 1 << 51
# Words of each replica, and heights, that a liar thinks of: the last ones.
RECENT = 12
AGAIN, OTHERWISE = TRICKS = ("again", "otherwise")


@dataclass(frozen=True, slots=True)
class Babble:
    """The liar at `place` says something to each of `to`, `times` times: by `trick` an old word "again", or one of its
    own "otherwise"."""

    at: int
    place: int
    trick: str
    to: tuple[int, ...]
    times: int = 1


def babble(world: "EngineWorld", step: Babble) -> Sequence[Message]:
    """What it says, if it can think of anything."""
    random = Random(world.seed, _STREAM + 64 * step.at + step.place)
    liar = world[step.place]
    if step.trick == AGAIN:
        heard = [message for replica in world.instances for message in replica.sent[-RECENT:]]
        return random.sample(heard, 1) if heard else ()
    own = [message for message in liar.sent if message.claims() and not carries_block(message)][-RECENT:]
    if not own:
        return ()
    chain = liar.chain
    last = (chain.canonical(height) for height in range(max(0, chain.head.number - RECENT), chain.head.number + 1))
    # Also a block that does not exist.
    hashes = [random.bytes(HASH_BYTES), *(header.hash for header in last if header is not None)]
    hashes = random.sample(hashes, len(hashes))
    lies = relabelled(liar.engine, world.signatures, liar.node_id, random.choice(own), hashes, far=True)
    return random.sample(lies, 1) if lies else ()
