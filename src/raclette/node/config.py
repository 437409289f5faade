"""Settings of a node, and the one function that makes them for every host.

A *host* runs the node: a real process or the simulator. The *engine* is the node's consensus protocol. Lowercase names
in parentheses are modules in `node` or `node/consensus`. REP-n and TERM-n are rules of spec/repetition.md and
spec/terms.md.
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
# With at most this many connected validators, itself included, a node floods: it relays everything to all (REP-10).
# Among so few, relaying to a subset saves little, and the extra copies make up for a broken link at once.
FLOOD_MAX = 15


@dataclass(frozen=True)
class NodeConfig:
    """Settings of one node. Hosts get them from `node_config`; the defaults here leave the optional parts off.

    - `beneficiary` (20 bytes) gets the block rewards. An inactive node follows without proposing or voting.
    - `seal_check` replaces real proof of work in the simulator; `ledger` replaces the ledger that genesis names.
    - `first_block` is block 0 of a store that has the chain; `genesis` then needs no accounts. With `first_state`, its
      state, the store may be empty. Nodes of one process can share these and `decode`, the ledger's decoder.
    - `history` is how many blocks back states can be queried; it overrides `limits`.
    - `keep_blocks`: how many final blocks pruning keeps (`pruning_handler`); 0 keeps all.
    - `gather`: most nanoseconds that a block waits for more transactions under load; `batching` says what load is.
    - `verifier`, the same as the host's, enables deferred verification of votes (`votes`).
    - `listen_first`: nanoseconds that a miner waits for a peer's status, so as not to mine on an old head.
    - `restarts_engine`: survive engine errors caused by peers (`engine_restart`).
    - `mines_on_request`: mine only from `Node.request_block` until the next head.
    - `trusted`: a block that the chain must have (`trusted_block`). Until it is final here, the node only syncs.
    - `lean_gossip` has no effect: all nodes omit gossip that blocks have made useless.
    - `joined`: the node was not made as a validator, so it is healthy without a vote until the validators add it.
    - `byzantine`: the simulator makes this node lie, so it runs without `self_checks`.
    - `seeks_unknown_votes`: stop signing at a vote of this key that the database has not cast (TERM-58).
    - `flood_max`: among more linked validators, a validator relays their news only to a few (`thin_relay`).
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
    # True for a node that was set up to join a running chain. The health checks then expect no vote of it.
    joined: bool = False
    keep_blocks: int = 0
    lean_gossip: bool = True
    # True only for the simulator's faulty nodes. It turns off the checks that stop a node from contradicting itself.
    byzantine: bool = False
    batching: BatchingLimits = field(default_factory=BatchingLimits)
    sync: SyncLimits = field(default_factory=SyncLimits)
    # A vote of this node's key that its database lacks means that stored votes were lost, so signing could equivocate.
    seeks_unknown_votes: bool = True
    flood_max: int = FLOOD_MAX


def node_config(
    genesis: Genesis, signer: Signer, beneficiary: bytes, verifier: Verifier, *, has_peers: bool, **own: Any
) -> NodeConfig:
    """Return the settings of a deployed node, with the fields that its host or operator has chosen (`own`)."""
    defaults: dict[str, Any] = {
        "gather": GATHER,
        "listen_first": LISTEN_FIRST if has_peers else 0,
        "restarts_engine": True,
    }
    return NodeConfig(genesis, signer, beneficiary, verifier=verifier, **(defaults | own))
