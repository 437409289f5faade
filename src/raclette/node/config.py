"""Settings of a node, and the one function that makes them for every host.

A *host* runs the node: a real process or the simulator. Both call `node_config`, so that simulations test the settings
of real nodes. `Node` reads the result and hands each value to the component concerned. The *engine* is the node's
consensus protocol, and the *store* its database. REP-n and TERM-n are rules of spec/repetition.md and spec/terms.md.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.ledger import Ledger, Transaction
from raclette.chain.limits import HISTORY_DEFAULT, ChainLimits
from raclette.chain.mempool import MempoolLimits
from raclette.engine.contract import SealCheck
from raclette.node.consensus.block_batching import BatchingLimits
from raclette.node.sync.limits import SyncLimits
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.signing import Signer, Verifier
from raclette.primitives.units import MILLISECOND, SECOND, Nanoseconds

# The longest time that a proposer under load waits to gather more transactions. Users hardly notice it.
GATHER = 200 * MILLISECOND
# How long a starting miner waits for a peer to report its head: time for a few attempts to connect. It then mines
# anyway, since it may be the first node of its network.
LISTEN_FIRST = 10 * SECOND
# With at most this many connected validators, itself included, a node uses no ring (REP-11). Among so few, a ring saves
# little, and the extra copies make up for a broken link at once.
FLOOD_MAX = 15


@dataclass(frozen=True)
class NodeConfig:
    """Settings of one node. Hosts use `node_config`, which turns on `gather`, `listen_first` and `restarts_engine`.

    Identity and role:

    - `genesis` defines the chain, `signer` holds the node's key, and the address `beneficiary` gets its block rewards.
    - `active`: if False, the node follows the chain without proposing, mining or voting.
    - `joined`: the node was set up to join a running chain, so the health checks accept that it is no validator.
    - `trusted`: a block that the chain must contain, as a defence against a forged history. Until that block is final
      here, the node only syncs. None requires no such block.

    Storage and resources:

    - `history`: how many blocks back states can be queried. This value replaces `limits.history_depth`.
    - `keep_blocks`: how many final blocks are kept when older ones are deleted; 0 keeps all. Any other value must be at
      least `history` and `limits.retention.keep_min`.
    - `limits` bounds blocks and the chain's caches, `mempool` the waiting transactions, and `sync` block downloads.

    Consensus and gossip:

    - `gather`: the most nanoseconds that a proposer under load waits for more transactions; 0 for no wait. More gives
      fewer, larger blocks, but adds latency. `batching` has the transaction counts that start and end the wait.
    - `verifier`: the host's checker of signatures, for the approvals that clients submit. None verifies Ed25519.
    - `listen_first`: the most nanoseconds that a starting miner waits to hear a peer's head, since its own may be old.
    - `mines_on_request`: the node mines only after a call of `Node.request_block`, and until its head changes.
    - `restarts_engine`: if a peer's message makes the engine raise, the node rebuilds the engine instead of ending.
    - `seeks_unknown_votes`: the node stops signing if it sees a vote by its own key that its store lacks (TERM-58). The
      store is then outdated or the key is in use elsewhere, so a new vote could contradict an earlier one.
    - `flood_max`: among up to this many connected validators, itself included, a validator sends its status and
      the others' gossiped votes to all peers. Among more, it normally sends them only to a few.

    Substitutes, mainly for simulations. With None, the node makes its own:

    - `seal_check` replaces the verification of proof of work, and `ledger` the ledger that `genesis` names.
    - `results_may_differ` treats even a built-in ledger as users' code.
    - `decode` replaces `ledger.decode`, so that the nodes of one process can share a decoder.
    - `first_block` is a ready-made block 0, so `genesis` need not list the initial accounts. An empty store then also
      needs `first_state`, the state of that block. Without `first_block`, `first_state` is ignored.

    `byzantine` marks the simulator's faulty nodes. It turns off the checks that stop a node from contradicting itself.
    """

    genesis: Genesis
    signer: Signer
    beneficiary: bytes
    active: bool = True
    mempool: MempoolLimits = field(default_factory=MempoolLimits)
    seal_check: SealCheck | None = None
    ledger: Ledger | None = None
    first_block: Block | None = None
    first_state: Mapping[bytes, bytes] = field(default_factory=dict)
    decode: Callable[[bytes], Transaction] | None = None
    history: int = HISTORY_DEFAULT
    limits: ChainLimits = field(default_factory=ChainLimits)
    gather: Nanoseconds = 0
    verifier: Verifier | None = None
    listen_first: Nanoseconds = 0
    restarts_engine: bool = False
    mines_on_request: bool = False
    trusted: TrustedBlock | None = None
    joined: bool = False
    keep_blocks: int = 0
    byzantine: bool = False
    batching: BatchingLimits = field(default_factory=BatchingLimits)
    sync: SyncLimits = field(default_factory=SyncLimits)
    seeks_unknown_votes: bool = True
    flood_max: int = FLOOD_MAX
    results_may_differ: bool = False


def node_config(
    genesis: Genesis, signer: Signer, beneficiary: bytes, verifier: Verifier, *, has_peers: bool, **own: Any
) -> NodeConfig:
    """Return a node's settings with the defaults for real use. `own` are `NodeConfig` fields that override those.

    With `has_peers`, a starting miner waits up to `LISTEN_FIRST` for a peer. Without it, the miner starts at once.
    """
    defaults: dict[str, Any] = {
        "gather": GATHER,
        "listen_first": LISTEN_FIRST if has_peers else 0,
        "restarts_engine": True,
    }
    return NodeConfig(genesis, signer, beneficiary, verifier=verifier, **(defaults | own))
