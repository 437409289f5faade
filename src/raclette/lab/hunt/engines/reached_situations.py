"""Protocol-independent coverage of risky situations, inferred from the messages of honest replicas.

A replica that sends COMMIT holds a certificate. So honest COMMITs for two blocks mean two locks at one height, and a
lone COMMIT followed by one of a later round means a certificate that one replica alone holds.

The hunt's coverage report lists the situations that no run has reached. A situation's name is a message kind and one of
`PATTERNS`. A *vote* here is any message that names a block.
"""

from collections.abc import Iterable
from typing import NamedTuple

from raclette.engine.message import Message, block_of
from raclette.lab.hunt.engines.steps import height_of
from raclette.sim.harness.world import Checker, Replica

TWO_BLOCKS = "for two blocks at one height"
TWO_BLOCKS_IN_ROUND = "for two blocks in one round"
ALONE = "by one replica alone, and others go on in a later round"
ALONE_THEN_OTHER_BLOCK = "by one replica alone, and others go on with another block"
CHANGED = "for another block than before, by the same replica"
REPEATED_AFTER_RESTART = "once more, after a restart"
CHANGED_AFTER_RESTART = "for another block than before, after a restart"
PATTERNS = (
    TWO_BLOCKS,
    TWO_BLOCKS_IN_ROUND,
    ALONE,
    ALONE_THEN_OTHER_BLOCK,
    CHANGED,
    REPEATED_AFTER_RESTART,
    CHANGED_AFTER_RESTART,
)
# What protocols call a round.
_ROUND_FIELDS = ("round", "view", "iteration")


def situations_of(kinds: Iterable[str]) -> list[str]:
    """Return the names of all situations for these message kinds, as in `ReachedSituations.seen`."""
    return [f"{kind}: {pattern}" for kind in kinds for pattern in PATTERNS]


class _Vote(NamedTuple):
    round: int
    block_hash: bytes


class ReachedSituations(Checker):
    """Observer whose `seen` names the situations reached, such as "commit: for two blocks at one height"."""

    def __init__(self) -> None:
        self.seen: set[str] = set()
        # (kind, height) -> vote -> sender -> its boot count at that time.
        self._votes: dict[tuple[str, int], dict[_Vote, dict[int, int]]] = {}

    def said(self, replica: Replica, message: Message) -> None:
        """Record a message that an honest replica sends, unless it has sent the same vote since its last start."""
        block_hash = block_of(message)
        if not block_hash:
            return
        height = height_of(message)
        if height is None:
            header = replica.chain.header(block_hash)
            height = header.number if header is not None else -1  # all unknown blocks count as one height
        round_number = next((getattr(message, name) for name in _ROUND_FIELDS if hasattr(message, name)), 0)
        vote = _Vote(round_number, block_hash)
        earlier = self._votes.setdefault((message.kind, height), {})
        senders = earlier.get(vote, {})
        if senders.get(replica.number) == replica.boots:
            return
        self.seen.update(f"{message.kind}: {pattern}" for pattern in _patterns(replica, vote, earlier))
        earlier[vote] = senders | {replica.number: replica.boots}


def _patterns(replica: Replica, vote: _Vote, earlier: dict[_Vote, dict[int, int]]) -> Iterable[str]:
    """Yield the situations that a new vote forms with the `earlier` ones (vote -> sender -> boot count)."""
    number, boots = replica.number, replica.boots
    for other, senders in earlier.items():
        if other == vote:
            if number in senders:
                yield REPEATED_AFTER_RESTART
            continue
        is_other_block = other.block_hash != vote.block_hash
        if is_other_block:
            yield TWO_BLOCKS if other.round != vote.round else TWO_BLOCKS_IN_ROUND
            if number in senders:
                yield CHANGED if senders[number] == boots else CHANGED_AFTER_RESTART
        if other.round < vote.round and len(senders) == 1 and number not in senders:
            yield ALONE_THEN_OTHER_BLOCK if is_other_block else ALONE
