"""Byzantine behaviours of a miner under a mining rule: those of `nakamoto`, and invalid references.

A *mining rule* is a variant of proof of work whose blocks may *reference* stale blocks, like Ethereum's uncles. A
header's extra data then holds the miner's tag and the referenced headers. The *seal* (proof of work, free in this
simulation) covers the header's *sealed form*, which has their hash instead. A *lie* is a named way to falsify the
announcement of an own block.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE
from raclette.engine.message import Message
from raclette.protocols.mining.stale_headers import extra_data, sealed_form
from raclette.protocols.nakamoto.lab.adversary import NakamotoAdversary
from raclette.protocols.nakamoto.lab.backbone import miner_tag

# Lies that break MIN-7 or MIN-8 of spec/mining.md: a reference to an ancestor, one without work, and the same twice.
_FALSE_REFERENCES = ("own-parent", "unsealed-reference", "double-reference")


class RuleAdversary(NakamotoAdversary):
    """Adversary of a miner whose blocks may have references."""

    # Each lie with the kinds of messages that it can replace, and the lies that need a free seal.
    LIES = NakamotoAdversary.LIES | dict.fromkeys(_FALSE_REFERENCES, ("block",))
    SEALING = (*NakamotoAdversary.SEALING, *_FALSE_REFERENCES)

    def _sealed(self, block: Block) -> Block:
        nonce = self.replica.world.seal.nonce(sealed_form(block.header))
        return Block(block.header.sealed_with(nonce), block.transactions)

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        parent = self.replica.chain.header(message.header.parent_hash)
        if name not in _FALSE_REFERENCES or message.block is None:
            return super().lies(name, message)
        if parent is None:
            return [message]
        # A sibling of the parent serves as the stale block.
        rival = self._sealed(Block(replace(parent, extra_data=b"rival"))).header
        references = {
            "own-parent": [sealed_form(parent)],
            "unsealed-reference": [rival.sealed_with(ZERO_NONCE)],
            "double-reference": [rival, rival],
        }[name]
        header = replace(message.header, extra_data=extra_data(miner_tag(message.header), references))
        return [self.with_block(message, Block(header, message.block.transactions))]


ADVERSARY = RuleAdversary
