"""Messages that a Byzantine PBFT replica signs, for both its adversary and its forger."""

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.messages import Committed, PrePrepare


def proposal_of(core: Core, me: int, view: int, block: Block) -> PrePrepare:
    """Return a PRE-PREPARE for `block` that replica `me` signs, whether or not it is the primary of `view`."""
    return PrePrepare.of(core.own_prepare(view, block.number, block.hash, me), block.header, block)


def final_by_one(core: Core, me: int, header: Header, block: Block | None) -> Committed:
    """Return an announcement that a block is final, whose certificate has only the COMMIT of replica `me`."""
    commit = core.own_commit(core.view, header.number, header.hash, me)
    return Committed(header, core.codec.encode_finality(commit.statement, (commit.signed,), ()), (commit.claim,), block)
