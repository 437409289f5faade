"""Checker `outcomes`: the calls of `Workload.calls` succeed or revert as planned; `liveness` reports missing ones."""

from raclette.ledgers.evm.planned_calls import Call, sign_calls
from raclette.primitives.hashing import keccak256
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.world import World


def surprise(place: int, call: Call, succeeded: bool) -> str:
    """Describe a call's unexpected outcome; return an empty string if it was as planned."""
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
        for place, (call, name) in enumerate(zip(self._calls, self._hashes, strict=True)):
            found = view.locate(name)
            receipts = view.receipts(found.header.hash) if found is not None else None
            if found is None or receipts is None:
                continue
            said = surprise(place, call, receipts[found.index].succeeded)
            if said:
                self.report(world, -1, said)
