"""Size, retention and cache limits of the chain.

A node cannot keep a full state for every block. It stores the state of one block, the *base*, and derives the others:

    oldest ... [ per-key history ][ undo records ] base [ layers ] head

- A *layer* holds one block's changes in memory. *Side* blocks, those off the head's branch, can have layers too.
- An *undo record* holds the values that a block overwrote, and so leads back to the parent's state.
- The *per-key history* (module `chain.history`) has one row per overwritten value, and reads any age with one seek.

`ChainLimits` sizes these ranges. `Retention` concerns the blocks themselves: a node whose operator sets `keep_blocks`
keeps that many *final* (irreversible) blocks and *prunes* (deletes) older ones. A *whole* block still has its body.
A new node can start from a *snapshot*: a recent state with the last blocks. An *engine* is a consensus protocol.
"""

from dataclasses import dataclass

from raclette.chain.block import BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX
from raclette.primitives.units import MEBIBYTE

# Default number of old states that stay readable. Protocols may ask for states that many blocks below the head.
HISTORY_DEFAULT = 256
# The `history_depth` that keeps every state: more blocks than any chain has.
HISTORY_ALL = 1 << 62


@dataclass(frozen=True)
class Retention:
    """Windows and step sizes of pruning and snapshots. Only simulations lower them, so that short chains prune."""

    # The lowest value of the node's setting `keep_blocks`: engines may look up this many ancestors of a final block
    # (`Engine.check_header`).
    keep_min: int = 2048
    # How many headers are kept below the first whole block. The EVM's BLOCKHASH instruction can read the hashes of this
    # many ancestors of any block that is executed or traced.
    headers_below: int = 256
    # Pruning works in *steps* of one atomic write each. Once nothing is left to do, it waits for this many new blocks.
    round_blocks: int = 16
    # A step ends as soon as it has deleted this many blocks, transactions or bytes of transactions, but never within a
    # block. Larger steps keep the node from other events for longer.
    step_blocks: int = 64
    step_transactions: int = 1024
    step_bytes: int = MEBIBYTE
    # Rows of the index of transactions by address that one step scans, to delete those of pruned blocks.
    step_rows: int = 2048
    # Only final blocks are pruned, so if the engine never finalises any, the node finalises those `keep_blocks` deep.
    # It stops `keep_blocks + final_ahead` above its oldest whole block until pruning catches up. The undo records of
    # newly final blocks are deleted in one write, which would otherwise be huge on a long chain.
    final_ahead: int = 4096
    # How many headers of ancestors come with a snapshot, for engines and BLOCKHASH. The command `raclette join` asks
    # for a snapshot only if the chain is longer than this.
    snapshot_headers: int = 2048
    # Most whole blocks in a snapshot, and the total size after which no further block is added.
    snapshot_blocks: int = 256
    snapshot_bytes: int = 16 * MEBIBYTE


RETENTION = Retention()


@dataclass(frozen=True, slots=True)
class ChainLimits:
    """Limits of a chain. The first two are consensus rules, equal on all nodes; the others are local settings."""

    # Most transactions, and most bytes of transactions, in a block. Gas is limited by the genesis header.
    transactions_max: int = BLOCK_TRANSACTIONS_MAX
    bytes_max: int = BLOCK_BYTES_MAX
    # The base's target is this many blocks below the head, or the last final block if that is higher. More layers cost
    # memory; with fewer, more reorganisations must first move the base down through undo records.
    layers_kept: int = 128
    # The base moves to its target once it lags by `flush_blocks` blocks, or those blocks changed `flush_keys` keys. An
    # often changed account is thus written once for many blocks, yet no write takes much more than 20 ms.
    flush_blocks: int = 16
    flush_keys: int = 2048
    # How many blocks below the base have a readable state. A node overwrites this field with `NodeConfig.history`.
    history_depth: int = HISTORY_DEFAULT
    # The newest `undo_depth` of those states are rebuilt from undo records, at about 0.25 ms per full block. The
    # per-key history serves the rest, and is written only if `history_depth` is larger. Blocks that are not final keep
    # their undo records at any depth, since a reorganisation may revert them.
    undo_depth: int = HISTORY_DEFAULT
    # A Merkle proof of a state older than `undo_depth` scans the whole per-key history, so it is refused once that has
    # this many rows (some 0.2 s). Plain reads go on. With EIP-2935, even an empty block adds two rows.
    proof_rows_max: int = 100_000
    # Most side blocks, at about 2 KiB each in memory. Beyond this limit or the next, side blocks are deleted. Proposals
    # that await votes are side blocks too, so both limits must leave room for all that are in flight.
    side_blocks_max: int = 2048
    # Most bytes of the side blocks' bodies on disk: 128 full blocks.
    side_bytes_max: int = 256 * MEBIBYTE
    # The newest side blocks keep their layers, up to this many. Others are executed again when they get a child.
    side_layers_max: int = 64
    # The size, in blocks, of each of two caches of decoded transactions: one ends at the head, the other at the base.
    bodies_kept: int = 32
    # Locally built blocks whose results are cached, so that they need no second execution once mined or proposed.
    built_max: int = 16
    # Hashes of invalid blocks that are remembered, so that a repeated one is not executed again.
    invalid_max: int = 1024
    # Nodes of the base's Merkle trie that stay in memory after the base moves, at about 300 bytes each.
    trie_nodes_max: int = 300_000
    # A side block's layer rests on the base, so it must copy the values that a move of the base overwrites, at about
    # 100 bytes each. If all copies together exceed this number, the oldest side blocks lose their layers.
    side_keys_max: int = 100_000
    retention: Retention = RETENTION
