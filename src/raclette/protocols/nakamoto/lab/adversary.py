"""Byzantine behaviours of a miner in simulations, where a *seal* (proof of work) costs nothing.

A *lie* replaces the announcement of an own block. Most make it invalid: by a timestamp before the median or too far
ahead, a difficulty too low ("cheap") or too high ("dear"), no seal, or a wrong state root. "edge-time" takes a
timestamp at the limits, as in time-warp attacks. A *retort* answers another miner's block with valid blocks that should
not win: a sibling, or a branch with no more work than the head's. The base class documents the hooks.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, ClassVar

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE, Header
from raclette.engine.contract import Draft
from raclette.engine.message import Message
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.sim.harness.adversary import Adversary, below

_FALSE_HEADERS = ("old-time", "future-time", "edge-time", "cheap", "dear")
# The greatest depth below the head at which a retort's branch starts.
DEPTH_MAX = 4


class NakamotoAdversary(Adversary[None]):
    """Adversary of a miner. Its type of memory is None, since the chain stores the blocks."""

    # Each lie's name, with the kinds of messages that it can replace. The base class has "false-root" and "withheld".
    LIES = dict.fromkeys((*_FALSE_HEADERS, "unsealed", "false-root", "withheld", "header-only", "twice"), ("block",))
    RETORTS = ("rival", "cheap-branch", "old-branch")
    # The lies and retorts that need a free seal. Simulations of whole nodes leave them out.
    SEALING: ClassVar[Sequence[str]] = (*_FALSE_HEADERS, "false-root", *RETORTS)
    PROPOSALS = (BlockAnnouncement,)

    @property
    def _future_limit_s(self) -> int:
        """Seconds by which a timestamp may be ahead of the clock."""
        limit: int = self.replica.engine._parameters.future_limit_s
        return limit

    def _sealed(self, block: Block) -> Block:
        return Block(self.replica.world.seal.seal(block.header), block.transactions)

    def with_block(self, proposal: Any, block: Block) -> Message:
        """Announce another block, sealed at no cost."""
        return _announcement(self._sealed(block))

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        match name:
            case _ if message.block is None:
                return [message]
            case "unsealed":
                return [_announcement(Block(replace(message.header, nonce=ZERO_NONCE), message.block.transactions))]
            case "header-only":
                return [BlockAnnouncement(message.header)]
            case "twice":
                return [message, message]
        return super().lies(name, message)

    def false_header(self, name: str, header: Header, scale: int = 1) -> Header:
        """Return the unsealed header under the lie `name`; `scale` multiplies its distance from a valid one."""
        latest, random = self.replica.clock // SECOND + self._future_limit_s, self.random
        match name:
            case "old-time":
                return replace(header, timestamp=max(1, header.timestamp - scale * random.between(1, 60)))
            case "future-time":
                return replace(header, timestamp=latest + scale * random.between(1, 9))
            case "edge-time":
                return replace(header, timestamp=random.choice((self._median_time(header) + 1, latest)))
            case "cheap":
                return replace(header, difficulty=max(1, header.difficulty // (3 * scale)))
            case "dear":
                return replace(header, difficulty=header.difficulty * 3 * scale)
        return super().false_header(name, header)

    def _median_time(self, header: Header) -> int:
        """Return the median timestamp of the header's last eleven ancestors."""
        chain = self.replica.chain
        times: list[int] = []
        ancestor = chain.header(header.parent_hash)
        while ancestor is not None and len(times) < 11:
            times.append(ancestor.timestamp)
            ancestor = chain.header(ancestor.parent_hash) if ancestor.number else None
        return sorted(times)[len(times) // 2] if times else 0

    def retorts(self, name: str, message: Message) -> Sequence[Message]:
        if not isinstance(message, BlockAnnouncement):
            return []
        if name == "rival":
            parent = self.replica.chain.header(message.header.parent_hash)
            return self._build_branch(parent, count=1, step_s=1) if parent is not None else []
        depth = self.random.between(1, DEPTH_MAX)
        start = below(self.replica.chain, self.replica.chain.head, depth)  # the head's ancestor at that depth
        if name == "old-branch":
            return self._build_branch(start, depth, step_s=1)
        # "cheap-branch": late timestamps can lower the difficulty, so the branch may be longer without more work.
        return self._build_branch(start, depth + 1, step_s=self._future_limit_s)

    def _build_branch(self, parent: Header, count: int, step_s: int) -> Sequence[Message]:
        """Build up to `count` valid blocks on `parent`, `step_s` apart within the future limit.

        They get no more work than the head's branch has above that height, so that free seals do not let a minority
        miner outrun the others.
        """
        chain, rule = self.replica.chain, self.replica.engine._rule
        latest = self.replica.clock // SECOND + self._future_limit_s
        spare_work = self._work_above(parent)
        announcements: list[Message] = []
        for _ in range(count):
            time = min(max(parent.timestamp + step_s, self._earliest_child_time(parent)), latest)
            difficulty = rule.after(parent, chain.header)  # what the difficulty rule requires of a child
            spare_work -= difficulty
            if spare_work < 0 or time < self._earliest_child_time(parent):
                break
            draft = Draft(time, beneficiary=self.replica.node_id[:20], difficulty=difficulty, extra_data=b"liar")
            block = self._sealed(chain.build(parent, draft))
            chain.check(block)  # also stores the block, so that the next one can build on it
            announcements.append(_announcement(block))
            parent = block.header
        return announcements

    def _earliest_child_time(self, parent: Header) -> int:
        """Return the earliest valid timestamp of a child."""
        # `_median_time` reads only `parent_hash`, so this copy stands for a child.
        return self._median_time(replace(parent, parent_hash=parent.hash)) + 1

    def _work_above(self, parent: Header) -> int:
        """Return the work of the head's branch above `parent`."""
        chain, work = self.replica.chain, 0
        header: Header | None = chain.head
        while header is not None and header.number > parent.number:
            work += header.difficulty
            header = chain.header(header.parent_hash)
        return work


def _announcement(block: Block) -> BlockAnnouncement:
    return BlockAnnouncement(block.header, block)


ADVERSARY = NakamotoAdversary
