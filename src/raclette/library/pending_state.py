"""Computes the state after the head and all pending transactions, against which `validation` checks a new one.

This serves ledgers other than `data`, whose `EntryPool` keeps such a state itself. A ledger may act once per block or
read the block's number, so each call executes the pending transactions again, as one block.
"""

from functools import partial
from itertools import islice

from raclette.chain.ledger import BlockContext
from raclette.chain.next_block_fees import terms_after
from raclette.chain.state import StateJournal
from raclette.node.node import Node

# Pending transactions that are executed: about a second's worth for a small program.
WAITING_TRIED_MAX = 1_000


def pending_state(node: Node) -> StateJournal:
    """Return the state that a new transaction would follow. Call it on the node's thread."""
    journal = StateJournal(node.chain.state(node.chain.head.hash))
    waiting = list(islice(node.mempool.candidates(), WAITING_TRIED_MAX))
    node.ledger.execute(_next_context(node), waiting, journal, strict=False)
    return journal


def _next_context(node: Node) -> BlockContext:
    head = node.chain.head
    return BlockContext(
        head.number + 1,
        head.timestamp,
        head.beneficiary,
        *terms_after(node.ledger, head),
        parent_hash=head.hash,
        block_hash=partial(node.chain.hash_before, head.hash),
        is_ordered=True,  # execute all transactions, even those that a proposer would leave for later blocks
    )
