"""Checker `market`: the sample market's token supplies are conserved, and nodes at one head agree on all balances."""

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
        self._minted = minted(subject.genesis.ledger_parameters["market"])

    def finish(self, world: World) -> None:
        digests: dict[bytes, list[str]] = {}
        for host in world.hosts:
            if not (host.honest and host.alive):
                continue
            view = self.view_of(host)
            state = view.state(view.head.hash)
            tokens = [] if state is None else self._ledger.query("market", [], state)
            for token in tokens:
                found = {int(token["supply"]), int(token["held"])}
                if found != {self._minted}:
                    said = f"{token['supply']} of {token['token']}, {token['held']} in all balances"
                    self.report(world, host.index, f"{said}; genesis minted {self._minted}")
            held = [token["digest"] for token in tokens]
            if held != digests.setdefault(view.head.hash, held):
                self.report(world, host.index, f"balances differ from a node with the same head {view.head.hash.hex()}")
