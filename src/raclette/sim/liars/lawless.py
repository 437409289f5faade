"""The Byzantine node `lawless`: proposes blocks with forbidden transactions, or slightly above the size limits.

The checkers `permissions` and `block-limits` report an honest node that adopts such a block.
"""

from dataclasses import replace
from typing import Any

from raclette.ledgers import ledger_of
from raclette.ledgers.permissions import permissions_of
from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import make_honest_node

NAME = "lawless"
# By how much its blocks may exceed the limit: about one transfer.
_EXCESS_BYTES = 120


def _make(context: LiarContext) -> HostedNode:
    """Rebuild the honest node with a ledger that permits everything, and with larger limits."""
    honest = make_honest_node(context)
    ledger, limits = ledger_of(honest.config.genesis), honest.config.limits
    rules: Any = permissions_of(ledger)
    if rules is not None:
        rules.allows = lambda name, subject, state: True
    limits = replace(limits, transactions_max=limits.transactions_max + 1, bytes_max=limits.bytes_max + _EXCESS_BYTES)
    return Liar(Node(replace(honest.config, ledger=ledger, limits=limits), honest.store))


# `drawn=False`: the hunt (randomised testing) never picks this kind at random.
KIND = LiarKind(
    NAME, "proposes blocks with forbidden transactions, or with one transaction too many", _make, drawn=False
)
