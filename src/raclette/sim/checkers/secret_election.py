"""Checker `secret-election`: every honest node publishes the weighted sum of each voter's last ballot.

Simulated clients hold an election with encrypted ballots from a *script*, which has the transactions of each step and
the true counts. Its last step is a single transaction that publishes the result.
"""

from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.usage.election import NAME, script_of
from raclette.sim.world import World


class SecretElection(Base):
    """Comparison of the published result with the true counts. `liveness` reports a missing publication."""

    name = "secret-election"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._archive = subject.archive
        self._script = script_of(subject.config.usage.election, subject.genesis.chain_id)

    def finish(self, world: World) -> None:
        (publication,), expected = self._script.steps[-1], [list(self._script.counts)]
        for host in (host for host in world.hosts if host.honest and host.alive):
            view = self.view_of(host)
            state = view.state(view.head.hash)
            if state is not None and any(
                publication in block.transactions for block in self._archive.branch(view.head)
            ):
                result = view.ledger.query("secret_election", [NAME], state)["result"]
                if result != expected:
                    self.report(world, host.index, f"the result is {result}; the voters chose {expected}")
