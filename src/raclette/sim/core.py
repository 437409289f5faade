"""The liveness mode, after TigerBeetle's: only a core of nodes is healed, clients stop, and the core must finish alone.

An ordinary run ends every fault and lets clients resend, so a reconnect or a new transaction can hide a halt. With
`SimConfig.core`, faults of the other nodes may last for ever, and the workload is not resent after `duration`. The
bound is `SimConfig.settle`, counted from the last scheduled event: see `spec/repetition.md`.

The *core* is a set of nodes that form a quorum. This file has only the mode's end condition, which `Simulation.missing`
calls: no core node may be left with a transaction that it could get executed.
"""

from collections.abc import Sequence

from raclette.chain.ledger import Ledger, StateReader, Transaction
from raclette.node.node import Node
from raclette.primitives.errors import Refused
from raclette.sim.host import Host


def unfinished_work(hosts: Sequence[Host], orders: Sequence[Transaction], ledger: Ledger, state: StateReader) -> str:
    """Describe the first of the unexecuted transactions `orders` that one of `hosts` owes; empty if they owe none.

    A node *owes* a transaction that is executable on `state` and that it holds (see `_holds`).
    """
    for order in orders:
        owing = [host.index for host in hosts if _holds(host, order)]
        if owing and _is_executable(order, ledger, state):
            return f"transaction 0x{order.hash.hex()[:12]} is executable, but nodes {owing} have not got it executed"
    return ""


def _holds(host: Host, transaction: Transaction) -> bool:
    """Return whether the transaction is in the node's mempool, or was accepted from a client since its last start."""
    is_pooled = isinstance(host.node, Node) and host.node.view.pooled(transaction.hash) is not None
    return is_pooled or transaction.hash in host.promised


def _is_executable(transaction: Transaction, ledger: Ledger, state: StateReader) -> bool:
    """Return whether the transaction has its sender's next nonce, is funded, and is not bound to fail (`futile`)."""
    try:
        admission = ledger.admit(transaction, state)
    except Refused:
        return False
    return admission.futile is None and admission.next_nonce == transaction.nonce and admission.cost <= admission.funds
