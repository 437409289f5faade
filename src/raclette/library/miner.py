"""Proof of work for a program's chain: blocks with a given value on a given block, and the search for their nonces."""

from functools import cache

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.header import NONCE_BYTES, Header
from raclette.live.miner.kernel import NONCE_SPAN, Kernel, make_kernel
from raclette.node.node import Node
from raclette.primitives.errors import Misuse, Refused
from raclette.primitives.units import SECOND
from raclette.protocols import declaration_of, has_mining_rule
from raclette.protocols.nakamoto.seal import target_of

# Hashes per kernel call: it must return regularly so that Ctrl-C is handled.
CHUNK = 1 << 20
_kernel = cache(make_kernel)


def difficulty_after(node: Node, genesis: Genesis, parent: Header) -> int:
    """Return the expected hashes of the block after `parent`; the parent's if the protocol declares no `draft`."""
    plan = declaration_of(genesis.protocol).draft
    return (plan(genesis.protocol_parameters, node.chain, parent, node.node_id, 0) if plan else parent).difficulty


def draft(node: Node, genesis: Genesis, parent_hash: bytes, raw: bytes, now: int) -> Block:
    """Return a block on `parent_hash` with this one transaction, without its nonce. Raises Refused, Misuse."""
    plan = declaration_of(genesis.protocol).draft
    if plan is None:
        raise Misuse(f"{genesis.protocol} blocks need more than a nonce; accepted: mine_block()")
    parent = node.chain.header(parent_hash)
    if parent is None:
        raise Misuse(f"there is no block {parent_hash.hex()} here")
    planned = plan(genesis.protocol_parameters, node.chain, parent, node.node_id, now // SECOND)
    block = node.chain.build(parent, planned._replace(transactions=(raw,)))
    if not block.transactions:
        if (state := node.chain.state(parent_hash)) is not None:
            node.ledger.admit(node.decode(raw), state)  # raises with the ledger's reason
        raise Refused("rule", "the rule of this chain does not allow it")
    return block


def would_lead(node: Node, genesis: Genesis, header: Header) -> bool:
    """Return whether a new, valid block is sure to become the head. Only the rule of most work is foreseen."""
    if header.parent_hash == node.chain.head.hash:
        return True
    if has_mining_rule(genesis.protocol) or genesis.protocol_parameters.get("fork_choice") == "ghost":
        return False
    old: Header | None = node.chain.head
    new: Header | None = header
    lead = 0
    while old is not None and new is not None:
        if old.hash == new.hash:
            return lead > 0 and old.number >= node.chain.finalized.number
        if new.number >= old.number:
            lead, new = lead + node.engine.weight(new), node.chain.header(new.parent_hash)
        else:
            lead, old = lead - node.engine.weight(old), node.chain.header(old.parent_hash)
    return False


def seal(block: Block) -> Block:
    """Return the block with a higher nonce that its difficulty asks for."""
    return Block(search(block.header, target_of(block.header.difficulty)), block.transactions)


def search(header: Header, target: int) -> Header:
    """Return the header with a higher nonce that gives it a hash up to `target`. Raises Misuse if there is none."""
    kernel: Kernel = _kernel()
    # With nonce 0 the block would be its own draft, which the chain knows already, so `add_block` would skip it.
    for start in range(int.from_bytes(header.nonce) + 1, NONCE_SPAN, CHUNK):
        nonce = kernel.search(header.prehash, target, start, CHUNK)
        if nonce is not None:
            return header.sealed_with(nonce.to_bytes(NONCE_BYTES, "big"))
    raise Misuse("no nonce seals this block")
