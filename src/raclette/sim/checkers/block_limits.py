"""Checker `block-limits`: no honest node adopts a block with too many transactions or bytes, or too much gas.

The simulator shows this checker each block that a node adopts. That alone would seldom expose a missing or off-by-one
check, since an oversized block needs a Byzantine proposer that leads while enough transactions wait. So once per run,
the checker also probes one node's validation with made-up *bodies* (lists of raw transactions) at and just above the
limits on count and bytes. Gas is not probed.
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

# A probe with more transactions or bytes than this is skipped as too costly to hash. So a limit is probed only in runs
# that set it far below its default.
_TRIED_MAX = 1_000


def _check_limit_validation(node: Node, header: Header, parent: Header) -> Iterator[str]:
    """Probe the node with made-up bodies under the valid `header`, and yield a message for each wrong outcome.

    Validation checks count and size first, and then whether the body hashes to the header's transactions root, which no
    made-up body does. So the refusal "transactions-root" shows that a body has passed both limits.
    """
    count_max = node.config.limits.transactions_max
    bytes_max = node.config.limits.bytes_max
    # Many transactions of one byte probe the count, and a single long one the size. Their content is never decoded.
    for body, expected_reason in (
        ((b"\x01",) * count_max, "transactions-root"),
        ((b"\x01",) * (count_max + 1), "transactions-count"),
        ((bytes(bytes_max),), "transactions-root"),
        ((bytes(bytes_max + 1),), "block-size"),
    ):
        if max(len(body), len(body[0])) > _TRIED_MAX:
            continue
        reason = "valid"
        try:
            # A checker must not affect the run. Unlike an import, this private step executes and stores nothing.
            node.chain._executor.check_form(Block(header, body), parent)
        except InvalidBlock as refusal:
            reason = refusal.reason
        if reason != expected_reason:
            yield f"a body of {len(body)} times {len(body[0])} bytes is {reason}; expected {expected_reason}"


class BlockLimits(Base):
    """Compares each adopted block with the node's limits on count and bytes, and with the gas limit of genesis.

    That assumes a constant gas limit. `subject` is the run under check, and the inherited `report` records a violation.
    """

    name = "block-limits"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._archive = subject.archive  # the simulator's copy of adopted blocks, by hash; nodes may prune their own
        self._gas_limit = subject.genesis.gas_limit
        self._has_tested_bodies = False  # whether any node has been probed in this run

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Check the blocks that joined a node's chain, whose headers are `NewHead.added`, oldest first."""
        # `host` is a simulated machine. It may run a stub instead of a real `Node`, with no limits to check.
        if not (isinstance(notice, NewHead) and host.honest and isinstance(host.node, Node)):
            return
        limits = host.node.config.limits
        # Probe at the first adopted block whose parent is archived, since validation needs both headers.
        if (
            notice.added
            and not self._has_tested_bodies
            and (parent := self._archive.header(notice.added[0].parent_hash))
        ):
            self._has_tested_bodies = True
            for problem in _check_limit_validation(host.node, notice.added[0], parent):
                self.report(world, host.index, problem)
        for header in notice.added:
            block = self._archive.blocks.get(header.hash)
            if not block:  # without an archived copy, there is no body to measure
                continue
            for resource, used, limit in (
                ("transactions", len(block.transactions), limits.transactions_max),
                ("bytes", sum(map(len, block.transactions)), limits.bytes_max),
                ("gas", block.header.gas_used, self._gas_limit),
            ):
                if used > limit:
                    self.report(world, host.index, f"block {block.number} has {used} {resource}; the limit is {limit}")
