"""Bugs that undo a rule between wire and engine (`spec/relay.md`), and so let one faulty validator harm honest ones.

Each bug is planted on purpose by `Swap`s (monkey-patches), and randomised testing must find it.
"""

from raclette.engine.events import Received
from raclette.engine.message import carries_block
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import Swap, do_nothing, mutant
from raclette.node.consensus import bridge
from raclette.node.consensus.block_reassembly import Assemblies, Waiting
from raclette.node.consensus.body_fetcher import BodyFetcher
from raclette.node.consensus.byte_budgets import ByteBudgets
from raclette.node.consensus.consensus_intake import ConsensusIntake
from raclette.node.peers.peer_penalties import PeerPenalties
from raclette.node.peers.quotas import PeerQuotas
from raclette.node.peers.time_shares import TimeShares
from raclette.node.wire import ConsensusMessage
from raclette.protocols.mysticeti.availability import Availability
from raclette.protocols.pbft.tenure import Tenure

_received, _add = ConsensusIntake.received, Assemblies.add


def _deliver_bare_headers(self: ConsensusIntake, peer: bytes, parsed: ConsensusMessage) -> None:
    """Give the engine a proposal without its list of transactions, unless the node has the block."""
    message, short_ids, is_public = parsed
    if short_ids is not None or is_public or not carries_block(message):
        _received(self, peer, parsed)
    elif not self._bodies.deliver_if_known(Waiting(peer, message, public=False)):
        self._port.enqueue(Received(self._out.now, peer, message), straight=True)


def _trust_the_first_sender(self: Assemblies, waiting: Waiting, reassembly: object) -> object:
    """Drop other senders' copies of a block that waits for its transactions."""
    return None if waiting.message.header.hash in self else _add(self, waiting, reassembly)  # type: ignore[arg-type]


def _bug(id: str, protocol: str, rule: str, title: str, checker: str, *swaps: Swap) -> Mutant:
    return mutant(id, protocol, title, source=f"raclette docs relay, {rule}", invariants=(checker,), swaps=swaps)


# fmt: off
MUTANTS: tuple[Mutant, ...] = (
    _bug("R180", "pbft", "RELAY-1", "a validator is banned without evidence", "validator-bans",
         Swap(PeerPenalties, "_is_validator", lambda self, peer: False)),
    _bug("R181", "pbft", "RELAY-2", "an answer that fails at the gate uses up no request", "validator-bans",
         Swap(PeerQuotas, "charge_failed", do_nothing)),
    _bug("R182", "hotstuff", "RELAY-4", "a forwarder can strip a proposal of its block", "whole-proposals",
         Swap(ConsensusIntake, "received", _deliver_bare_headers)),
    _bug("R183", "pbft", "RELAY-3", "only the first sender of a block is asked for its transactions", "whole-proposals",
         Swap(Assemblies, "add", _trust_the_first_sender)),
    _bug("R184", "pbft", "RELAY-7", "a bridge relays proposals that its engine has not accepted", "relay-budget",
         Swap(bridge, "is_accepted", lambda engine, chain, block_hash: True)),
    _bug("R185", "pbft", "RELAY-9", "a bridge relays without a budget", "relay-budget",
         Swap(ByteBudgets, "charge", do_nothing)),
    _bug("R186", "mysticeti", "RELAY-11", "an author makes honest nodes send the same large payments in every round",
         "relay-budget", Swap(ByteBudgets, "charge", do_nothing), Swap(BodyFetcher, "keep_included", do_nothing),
         # MYS-25 would keep these payments from being relayed at all.
         Swap(Availability, "_is_all_light", lambda self: True)),
    _bug("R187", "pbft", "RELAY-12", "a peer's frames are not charged to its share of time", "time-shares",
         Swap(TimeShares, "charge", do_nothing)),
    _bug("R188", "pbft", "PBFT-80", "a primary that omits payments keeps the lead", "inclusion",
         Swap(Tenure, "is_over", lambda self: False)),
)
# fmt: on
