"""Checker `outcomes`: the calls of `Workload.calls` succeed or revert as planned; `liveness` reports missing ones.

These are the contract calls that a simulated client sends, each with its expected outcome.
"""

from raclette.ledgers.evm.planned_calls import Call, sign_calls
from raclette.primitives.hashing import keccak256
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.world import World


def surprise(place: int, call: Call, succeeded: bool) -> str:
    """Describe the unexpected outcome of the call with index `place`; return "" if it was as planned."""
    outcome = "succeeds" if succeeded else "reverts"
    return "" if call.outcome in ("any", outcome) else f"call {place}, {call.name} by sample-{call.account}, {outcome}"


class Outcomes(Base):
    """Check of one honest node's receipts; `agreement` covers the others."""

    name = "outcomes"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._calls = subject.config.workload.calls
        self._hashes = [keccak256(raw) for raw in sign_calls(self._calls, subject.genesis.chain_id)]

    def finish(self, world: World) -> None:
        view = next((self.view_of(host) for host in world.hosts if host.honest and host.alive), None)
        if view is None:
            return
        for index, (call, transaction_hash) in enumerate(zip(self._calls, self._hashes, strict=True)):
            location = view.locate(transaction_hash)
            receipts = view.receipts(location.header.hash) if location is not None else None
            if location is None or receipts is None:
                continue
            problem = surprise(index, call, receipts[location.index].succeeded)
            if problem:
                self.report(world, -1, problem)
