"""Effects of block synchronisation: actions that `Sync`, which does no input or output, asks the node to carry out.

The timer effects are the same as those of consensus engines.
"""

from typing import NamedTuple

from raclette.chain.block import Block
from raclette.engine.effects import CancelTimer, SetTimer
from raclette.node.sync.messages import GetBodies, GetHeaders


class Ask(NamedTuple):
    """Send `request` to `peer`."""

    peer: bytes
    request: GetHeaders | GetBodies


class Import(NamedTuple):
    """A block to import: header checked, body matching, parent in the chain or imported just before.

    `peer` supplied the header and is accountable for it. Answer with `Sync.imported` or `Sync.failed`.
    `certificate` is a quorum's proof of finality, or empty. A block that `is_proven` is decided even without one, for
    example as an ancestor of a certified block.
    """

    block: Block
    certificate: bytes
    peer: bytes
    is_proven: bool = False


class Penalise(NamedTuple):
    """A report that `peer` broke a rule of sync or stalled. `node.peers.scores` sets the penalty for each `reason`."""

    peer: bytes
    reason: str


type SyncEffect = Ask | Import | Penalise | SetTimer | CancelTimer
