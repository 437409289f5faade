"""Check that a restarted node has seen the snail chain grow, and so knows the one that miners extend now.

The *snail chain* is the proof-of-work chain that elects hybrid committees. If a node's clock stopped while it was off,
an outdated chain looks current, and the node could sign for a committee whose term is over. So it signs only after this
check has passed (HYB-18 in spec/hybrid.md).
"""

from collections.abc import Callable

from raclette.chain.header import Header
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.parameters import Parameters


class GrowthCheck:
    """HYB-18: whether a newly mined block has joined the head's branch since the node started.

    Only gossiped and own blocks count; synced ones prove nothing, since all peers may have been down. Once passed, the
    check stays passed. Otherwise any peer could stop this node from signing by replaying a block of another branch.
    """

    def __init__(self, on_branch: Callable[[bytes], Header | None], parameters: Parameters, *, is_new: bool) -> None:
        """Begin the check. It has passed from the start if the node `is_new`, since such a node has never signed.

        `on_branch` returns the header of a hash if it is on the head's branch.
        """
        self._on_branch = on_branch
        self._is_proved = is_new
        # Greatest age in seconds of a block that counts as newly mined: half of a committee's grace period for handing
        # over (`patience` blocks), plus the tolerated clock skew.
        self._age_max_s = parameters.patience * parameters.block_interval_s // 2 + parameters.future_limit_s
        # Hash of the last newly mined block, which joins the chain once its ancestors are here.
        self._new_block_hash = b""

    def note(self, header: Header, clock: int) -> None:
        """Remember an own or gossiped block, unless it is too old at `clock` (ns) to be newly mined."""
        if not self.is_proved() and header.timestamp + self._age_max_s >= clock // SECOND:
            self._new_block_hash = header.hash

    def is_proved(self) -> bool:
        """Return whether a newly mined block has joined the head's branch."""
        self._is_proved = self._is_proved or self._on_branch(self._new_block_hash) is not None
        return self._is_proved
