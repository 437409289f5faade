"""Proof of work for `Blockchain.mine_block`: builds a block with one transaction, and searches for its nonce.

A *draft* is a block without its nonce; *sealing* finds the nonce. The *kernel* is the hashing loop. A protocol's
declaration has a `draft` function, which plans the next header, only if a nonce is all that its blocks need.
"""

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
HASHES_PER_CALL = 1 << 20
_kernel = cache(make_kernel)


def difficulty_after(node: Node, genesis: Genesis, parent: Header) -> int:
    """Return the expected hashes of the block after `parent`; the parent's if the protocol declares no `draft`."""
    plan_block = declaration_of(genesis.protocol).draft
    now_s = 0  # a placeholder, since only the difficulty is used
    planned = plan_block(genesis.protocol_parameters, node.chain, parent, node.node_id, now_s) if plan_block else parent
    return planned.difficulty


def draft(node: Node, genesis: Genesis, parent_hash: bytes, raw: bytes, now: int) -> Block:
    """Return a block on `parent_hash` with this one transaction, without its nonce. Raises Refused, Misuse."""
    plan_block = declaration_of(genesis.protocol).draft
    if plan_block is None:
        raise Misuse(
            f"{genesis.protocol} blocks need more than a nonce, so mine_block(data) cannot make one by itself; "
            "call add_data(value), then mine_block()"
        )
    parent = node.chain.header(parent_hash)
    if parent is None:
        raise Misuse(f"there is no block {parent_hash.hex()} here")
    now_s = now // SECOND
    planned = plan_block(genesis.protocol_parameters, node.chain, parent, node.node_id, now_s)
    block = node.chain.build(parent, planned._replace(transactions=(raw,)))
    if not block.transactions:  # `build` leaves out an invalid transaction
        if (state := node.chain.state(parent_hash)) is not None:
            node.ledger.admit(node.decode(raw), state)  # raises with the ledger's reason
        raise Refused("rule", "the rule of this chain does not allow it")
    return block


def would_lead(node: Node, genesis: Genesis, header: Header) -> bool:
    """Return whether a new, valid block is sure to become the head.

    For a block on a side branch, this can be predicted only if the fork choice is by most work. That excludes GHOST
    and *mining rules*, the variants of Bitcoin's protocol that may have their own fork choice.
    """
    if header.parent_hash == node.chain.head.hash:
        return True
    if has_mining_rule(genesis.protocol) or genesis.protocol_parameters.get("fork_choice") == "ghost":
        return False
    old: Header | None = node.chain.head
    new: Header | None = header
    # Walk both branches back to their common ancestor, summing the new branch's work minus the old one's.
    lead = 0
    while old is not None and new is not None:
        if old.hash == new.hash:
            return lead > 0 and old.number >= node.chain.finalized.number  # a final block is never reverted
        if new.number >= old.number:
            lead, new = lead + node.engine.weight(new), node.chain.header(new.parent_hash)
        else:
            lead, old = lead - node.engine.weight(old), node.chain.header(old.parent_hash)
    return False


def seal(block: Block) -> Block:
    """Return the block with a nonce that meets its difficulty, searching upwards from its present nonce."""
    return Block(search(block.header, target_of(block.header.difficulty)), block.transactions)


def search(header: Header, target: int) -> Header:
    """Return the header with a higher nonce that gives it a hash up to `target`. Raises Misuse if there is none."""
    kernel: Kernel = _kernel()
    # With nonce 0 the block would be its own draft, which the chain knows already, so `add_block` would skip it.
    for start in range(int.from_bytes(header.nonce) + 1, NONCE_SPAN, HASHES_PER_CALL):
        nonce = kernel.search(header.prehash, target, start, HASHES_PER_CALL)
        if nonce is not None:
            return header.sealed_with(nonce.to_bytes(NONCE_BYTES, "big"))
    raise Misuse("mining failed: no nonce gives this block a hash that meets the difficulty; lower the difficulty")
