"""Size, retention and cache limits of the chain.

The *base* is the block whose state is on disk; states of newer blocks are in-memory *layers* over it. An *undo record*
holds the state values that a block overwrote. *Side* blocks are those off the head's branch. A *whole* block still has
its body. Pruning deletes old blocks in *steps* of one atomic write each. A *snapshot* is a recent state from which a
new node starts. An *engine* is a node's consensus protocol.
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
    # Pruning starts a new series of steps each time the head has advanced by this many blocks.
    round_blocks: int = 16
    # A step ends after this many blocks, or with the block in which it reaches this many transactions or bytes.
    step_blocks: int = 64
    step_transactions: int = 1024
    step_bytes: int = MEBIBYTE
    # Rows of the address index that one step looks at.
    step_rows: int = 2048
    # If the protocol never finalises blocks, a pruning node finalises deep ones itself, but at most `keep_blocks` plus
    # this many above its first whole block. A final block loses its undo record, and can never be reverted.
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
    # How far the base stays below the head while no newer block is final. A deeper reorganisation must first move the
    # base down through undo records. That is rare: proof-of-work chains seldom revert even three blocks.
    layers_kept: int = 128
    # The base advances once it can move this many blocks, or sooner if they changed this many keys. An often changed
    # account is then written once for many blocks, yet no single write takes much more than 20 ms.
    flush_blocks: int = 16
    flush_keys: int = 2048
    # Blocks below the base whose state can be asked for.
    history_depth: int = HISTORY_DEFAULT
    # How many of those states are rebuilt from undo records, at about 0.25 ms per full block. Older undo records of
    # final blocks are deleted. If `history_depth` is larger, a per-key history serves the other states (`history`).
    undo_depth: int = HISTORY_DEFAULT
    # Once the per-key history has this many rows, Merkle proofs of its states are refused. A proof reads all rows,
    # which takes some 0.2 s at this limit. With EIP-2935 (block hashes in the state), even an empty block adds two
    # rows.
    proof_rows_max: int = 100_000
    # Most side blocks, at about 2 KiB each in memory.
    side_blocks_max: int = 2048
    # Most bytes of the side blocks' bodies on disk: 128 full blocks.
    side_bytes_max: int = 256 * MEBIBYTE
    # Side blocks that keep their state in memory; the others are re-executed when they get a child.
    side_layers_max: int = 64
    # Blocks below the head whose decoded transactions stay in memory; at most as many again below the base.
    bodies_kept: int = 32
    # Locally built blocks whose results are cached, so that they need no second execution once mined or proposed.
    built_max: int = 16
    # Hashes of invalid blocks that are remembered, so that a repeated one is not executed again.
    invalid_max: int = 1024
    # Trie nodes of the base kept loaded, at about 300 bytes each.
    trie_nodes_max: int = 300_000
    # When the base moves, each side block's state keeps the values that the move overwrote, at about 100 bytes each.
    # This limits their total; otherwise an old side block would hold everything that has changed since.
    side_keys_max: int = 100_000
    retention: Retention = RETENTION
