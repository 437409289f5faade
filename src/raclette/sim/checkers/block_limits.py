"""Checker `block-limits`: no honest node adopts a block with too many transactions or bytes, or too much gas.

A Byzantine proposer seldom leads while a block is full, so once per run the checker also passes bodies at and just
above the limits to a node's validation.
"""

from collections.abc import Iterator

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.node.host import NewHead, Notice
from raclette.node.node import Node
from raclette.primitives.errors import InvalidBlock
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.host import Host
from raclette.sim.world import World

# Most transactions, or bytes, of a test body. Larger bodies are too costly to hash.
_TRIED_MAX = 1_000


def _check_limit_validation(node: Node, header: Header, parent: Header) -> Iterator[str]:
    """Validate made-up bodies under a valid header, and describe each result that is not the expected refusal.

    A body exactly at a limit must pass that limit, and fail only because it does not match the header's root.
    """
    count, size = node.config.limits.transactions_max, node.config.limits.bytes_max
    for body, expected_reason in (
        ((b"\x01",) * count, "transactions-root"),
        ((b"\x01",) * (count + 1), "transactions-count"),
        ((bytes(size),), "transactions-root"),
        ((bytes(size + 1),), "block-size"),
    ):
        if max(len(body), len(body[0])) > _TRIED_MAX:
            continue
        reason = "valid"
        try:
            node.chain._executor.check_form(Block(header, body), parent)
        except InvalidBlock as refusal:
            reason = refusal.reason
        if reason != expected_reason:
            yield f"a body of {len(body)} times {len(body[0])} bytes is {reason}; expected {expected_reason}"


class BlockLimits(Base):
    """Comparison of each adopted block with the node's settings and genesis."""

    name = "block-limits"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._archive, self._gas_limit = subject.archive, subject.genesis.gas_limit
        self._has_tested_bodies = False

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if not (isinstance(notice, NewHead) and host.honest and isinstance(host.node, Node)):
            return
        limits = host.node.config.limits
        if (
            notice.added
            and not self._has_tested_bodies
            and (parent := self._archive.header(notice.added[0].parent_hash))
        ):
            self._has_tested_bodies = True
            for problem in _check_limit_validation(host.node, notice.added[0], parent):
                self.report(world, host.index, problem)
        for block in filter(None, (self._archive.blocks.get(header.hash) for header in notice.added)):
            for resource, used, limit in (
                ("transactions", len(block.transactions), limits.transactions_max),
                ("bytes", sum(map(len, block.transactions)), limits.bytes_max),
                ("gas", block.header.gas_used, self._gas_limit),
            ):
                if used > limit:
                    self.report(world, host.index, f"block {block.number} has {used} {resource}; the limit is {limit}")
