"""Bugs by which progress depends on a message that is sent once (`spec/repetition.md`).

Each bug is planted on purpose by `Swap`s (monkey-patches), and randomised testing must find it. REP-n are rules of that
file, TERM-n of `spec/terms.md`.

A *term* is the period of one validator set, its last block is the *border*, and the *handover* proves that block to
peers. A *link report* names a node's neighbours. A *thin relay* forwards to a few peers instead of all.
"""

from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, Swap, do_nothing, mutant
from raclette.node import wire
from raclette.node.consensus import thin_relay
from raclette.node.consensus.bridge_routes import BridgeRoutes
from raclette.node.consensus.consensus_gossip import ConsensusGossip
from raclette.node.host import Lane
from raclette.node.pool.transactions import TransactionHandler
from raclette.node.sync_handler import SyncHandler
from raclette.protocols.terms import TermsEngine

_clear_doubts = TransactionHandler._clear_doubts


def _repeat_to_validators(self: SyncHandler) -> None:
    """Repeat the node's status only to validators, instead of to all peers."""
    status = self.own_status()._replace(neighbours=self._routes.repeated_report())
    validators = self._links.among(self._port.engine.validators())
    self._out.transmit(validators, Lane.CONSENSUS, wire.encode_status(status), "status")


def _drop_promises_too(self: TransactionHandler) -> None:
    """Give up for good each transaction that is invalid at the head, even if that head is not final.

    `_clear_doubts` rechecks the skipped (*doubtful*) transactions. A *promise* is the node's duty to retry a
    transaction that it has acknowledged, and `settle` ends it.
    """
    pooled = [tx_hash for tx_hash in self._doubtful if tx_hash in self._mempool]
    _clear_doubts(self)
    self.promises.settle(tx_hash for tx_hash in pooled if tx_hash not in self._mempool)


def _bug(id: str, protocol: str, rule: str, title: str, *swaps: Swap, checker: str = "") -> Mutant:
    """Build a mutant that breaks `rule`; `checker` or one of the progress checkers must report it."""
    source = f"raclette docs {'terms' if rule.startswith('TERM') else 'repetition'}, {rule}"
    return mutant(
        id, protocol, title, source=source, invariants=(checker, *PROGRESS) if checker else PROGRESS, swaps=swaps
    )


_NO_REPEATED_HANDOVER = Swap(TermsEngine, "_hand_over_again", do_nothing)

# fmt: off
MUTANTS: tuple[Mutant, ...] = (
    _bug("R90", "pbft", "REP-2", "status and handover are sent once: frames lost at a border halt the chain",
         Swap(SyncHandler, "_repeat", do_nothing), _NO_REPEATED_HANDOVER),
    _bug("R91", "pbft", "REP-2", "only validators get the repeated status: a follower misses the last block",
         Swap(SyncHandler, "_repeat", _repeat_to_validators)),
    _bug("R92", "pbft", "REP-3", "a link report is sent once",
         Swap(BridgeRoutes, "repeated_report", do_nothing), checker="link-reports"),
    _bug("R93", "ballot", "REP-4", "a vote crosses a node without a vote only once",
         Swap(ConsensusGossip, "repeat", do_nothing)),
    _bug("R94", "nakamoto", "REP-5", "an accepted transaction is dropped while a reorganisation has undone its funding",
         Swap(TransactionHandler, "_clear_doubts", _drop_promises_too), checker="ledger-pool"),
    _bug("R95", "pbft", "TERM-29", "a message of an earlier term is not answered with the handover",
         _NO_REPEATED_HANDOVER, checker="borders-of-terms"),
    _bug("R96", "pbft", "REP-21", "a thin relay omits the primary, so liars can make a backup give it up",
         Swap(thin_relay, "awaited_leaders", lambda engine: ()), checker="thin-relay"),
)
# fmt: on
