"""Checker `market`: the sample market's token supplies are conserved, and nodes at one head agree on all balances.

The sample market (`ledgers.evm.market`) consists of two token contracts and an exchange. For each token, the ledger's
query returns the declared `supply`, the sum of all balances (`held`) and a `digest` of the balances.
"""

from raclette.ledgers import ledger_of
from raclette.ledgers.evm.market import minted
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.world import World


class Market(Base):
    """Query of the token contracts at every honest node."""

    name = "market"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._ledger = ledger_of(subject.genesis)
        # Each token's supply at genesis; the parameter "market" is the number of traders.
        self._minted = minted(subject.genesis.ledger_parameters["market"])

    def finish(self, world: World) -> None:
        digests_by_head: dict[bytes, list[str]] = {}
        for host in world.hosts:
            if not (host.honest and host.alive):
                continue
            view = self.view_of(host)
            state = view.state(view.head.hash)
            tokens = [] if state is None else self._ledger.query("market", [], state)
            for token in tokens:
                totals = {int(token["supply"]), int(token["held"])}
                if totals != {self._minted}:
                    description = f"{token['supply']} of {token['token']}, {token['held']} in all balances"
                    self.report(world, host.index, f"{description}; genesis minted {self._minted}")
            digests = [token["digest"] for token in tokens]
            if digests != digests_by_head.setdefault(view.head.hash, digests):
                self.report(world, host.index, f"balances differ from a node with the same head {view.head.hash.hex()}")
