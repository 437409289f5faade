"""Base of the simulator's checkers that verify whether honest nodes rightly accept or refuse clients' transactions."""

from collections.abc import Callable

from raclette.chain.ledger import Transaction
from raclette.node.host import HostEffect
from raclette.node.node import Node
from raclette.primitives.errors import Refused
from raclette.sim.checkers.contract import Base
from raclette.sim.host import Host
from raclette.sim.world import World

# Check of one answer. It takes the reason of the refusal ("" if the node accepted), and returns a description of the
# violation ("" if the answer is right).
AnswerCheck = Callable[[str], str]


class SubmissionChecker(Base):
    """Checker that wraps `Node.submit`. A subclass implements `expect`."""

    def expect(self, host: Host, node: Node, transaction: Transaction) -> AnswerCheck:
        """Return the function that will check the node's answer. Called before the node sees the transaction."""
        raise NotImplementedError

    def booted(self, world: World, host: Host) -> None:
        """Watch the submissions to an honest node that starts."""
        node = host.node
        if not (host.honest and isinstance(node, Node)):
            return
        submit = node.submit

        def checked_submit(now: int, transaction: Transaction) -> tuple[HostEffect, ...]:
            check_answer = self.expect(host, node, transaction)
            try:
                effects = submit(now, transaction)
            except Refused as refusal:
                self._report_answer(world, host, transaction, check_answer(refusal.reason))
                raise
            self._report_answer(world, host, transaction, check_answer(""))
            return effects

        node.submit = checked_submit  # type: ignore[method-assign]

    def _report_answer(self, world: World, host: Host, transaction: Transaction, problem: str) -> None:
        if problem:
            self.report(world, host.index, f"transaction {transaction.hash.hex()[:12]}: {problem}")
