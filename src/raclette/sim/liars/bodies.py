"""The Byzantine node ("liar") `bodies`: sends valid headers with altered transaction lists.

It repeats a list's tail, drops its last item or swaps the last two, in announcements and answers. This probes the
Merkle root: Bitcoin's was the same for a list with a repeated tail (CVE-2012-2459), and a node that cached such a block
as invalid then rejected the valid one.
"""

from collections.abc import Callable, MutableSequence, Sequence
from typing import Any

from raclette.chain.block import Block
from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.node.host import HostedNode, HostEffect, Transmit
from raclette.node.wire import parse
from raclette.primitives import rlp
from raclette.primitives.randomness import Random
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.liar import Liar

# Most items that `_repeat_tail` appends.
TAIL_MAX = 4
# The fields of a protobuf frame that can hold a list of transactions. The first two are consensus messages.
FIELDS_WITH_TRANSACTIONS = frozenset({"engine", "public_message", "bodies", "block_transactions"})


class Bodies(Liar):
    """Liar that alters `percent` % of its outgoing lists; of several receivers, at least one gets the true list.

    Half of these liars use only `_repeat_tail_undetectably`. Even a node with Bitcoin's flawed tree would detect the
    other alterations, and could ban the liar before it exposes that flaw.
    """

    def __init__(self, inner: HostedNode, random: Random, percent: int) -> None:
        super().__init__(inner)  # the honest node whose output is altered
        self._random = random
        self._percent = percent
        random_subset = random.sample(WAYS, random.between(1, len(WAYS)))
        self.ways = [_repeat_tail_undetectably] if random.chance(1, 2) else random_subset

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        out: list[HostEffect] = []
        for effect in effects:
            out += self._lie(effect) if isinstance(effect, Transmit) else [effect]
        return tuple(out)

    def _lie(self, effect: Transmit) -> list[HostEffect]:
        frame = parse(effect.frame)
        name = frame.WhichOneof("content")
        if name not in FIELDS_WITH_TRANSACTIONS or not self._random.chance(self._percent, 100):
            return [effect]
        deceived = self._random.sample(effect.peers, 1 + self._random.below(max(1, len(effect.peers) - 1)))
        others = tuple(peer for peer in effect.peers if peer not in deceived)
        content = getattr(frame, name)
        if name == "bodies":
            self._alter_bodies(content)
        elif name == "block_transactions":
            self._alter_list(content.raw)  # the encoded transactions
        elif content.HasField("body"):  # a compact block, which lists short transaction ids
            ids = content.body.short_ids
            items = [ids[offset : offset + SHORT_ID_BYTES] for offset in range(0, len(ids), SHORT_ID_BYTES)]
            self._alter_list(items)
            content.body.short_ids = b"".join(items)
        truthful: list[HostEffect] = [effect._replace(peers=others)] if others else []
        return [*truthful, effect._replace(peers=tuple(deceived), frame=frame.SerializeToString())]

    def _alter_bodies(self, content: Any) -> None:
        for index, body in enumerate(content.bodies):
            items = list(Block.decode_body(body))
            self._alter_list(items)
            content.bodies[index] = rlp.encode(items)

    def _alter_list(self, items: MutableSequence[bytes]) -> None:
        """Alter a list in place, unless it has fewer than two items."""
        if len(items) > 1:
            self._random.choice(self.ways)(items, self._random)


def _drop_last(items: MutableSequence[bytes], random: Random) -> None:
    items.pop()


def _swap_last_two(items: MutableSequence[bytes], random: Random) -> None:
    items[-1], items[-2] = items[-2], items[-1]


def _repeat_tail(items: MutableSequence[bytes], random: Random) -> None:
    items.extend(items[-1 - random.below(min(TAIL_MAX, len(items))) :])


def _repeat_tail_undetectably(items: MutableSequence[bytes], random: Random) -> None:
    """Repeat the tail only if a Merkle tree like Bitcoin's would not detect it."""
    tail = blind_tail(len(items))
    if tail < len(items):
        items.extend(items[-tail:])


# Alterations of a list with at least two items.
WAYS: Sequence[Callable[[MutableSequence[bytes], Random], None]] = (
    _drop_last,
    _swap_last_two,
    _repeat_tail,
    _repeat_tail_undetectably,
)


def blind_tail(count: int) -> int:
    """Return the length of the tail that can be repeated without changing the root of Bitcoin's Merkle tree.

    That tree duplicates the last node of a level of odd length. The first such node covers as many items as the lowest
    set bit of `count`. If the result equals `count`, the tree is full and has no such tail.
    """
    return count & -count


def _make(context: LiarContext) -> HostedNode:
    # "": the honest node uses its host's disk.
    return Bodies(context.make(""), context.random, context.parameters["percent"])


KIND = LiarKind(
    "bodies",
    "sends blocks with transactions repeated, dropped or swapped",
    _make,
    parameters={"percent": Parameter(60, 1, 100, "percentage of lists that are altered")},
)
