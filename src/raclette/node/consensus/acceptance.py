"""The definition of an *accepted* block, on which rule 3 of spec/relay.md rests: a node relays no other.

A block is accepted once the *engine*, the consensus protocol's state machine, has put it into the chain, or returns it
from its optional method `carried`. An engine carries a block that it keeps outside the chain, such as a vertex of
`mysticeti`.
"""

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.engine.contract import Engine, carried_block


def is_accepted(engine: Engine, chain: Chain, block_hash: bytes) -> bool:
    """Return whether the engine has accepted the block. It reads no body from the store."""
    return chain.header(block_hash) is not None or carried_block(engine, block_hash) is not None


def accepted_block(engine: Engine, chain: Chain, block_hash: bytes) -> Block | None:
    """Return an accepted block with its body; None if it is not accepted, or if its body is pruned."""
    return chain.block(block_hash) or carried_block(engine, block_hash)


def may_gossip(engine: Engine, chain: Chain, block_hash: bytes) -> bool:
    """Return whether the block is accepted and, where blocks need a certificate, at a final height too.

    Gossip needs finality there because it spreads the certificate. An engine accepts a proposal before that exists, so
    acceptance alone would neither vouch for a gossiped copy nor make further copies useless.
    """
    if not engine.needs_certificate:
        return is_accepted(engine, chain, block_hash)
    header = chain.header(block_hash)  # a final block is in the chain, and so accepted
    return header is not None and header.number <= chain.finalized.number
