"""A node's horizon: the range of blocks that its answers to clients cover, and whether later blocks may exist.

`health/lag_watch.py` computes it. Commands, exports and web pages use it to warn that their data may be out of date.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple


class Horizon(NamedTuple):
    """The node has the blocks from `first` to `head`, and knows that the chain has reached `highest`.

    `highest` is above `head` only if the node is known to be behind: blocks in transit do not count (`lag_watch`).
    `doubt` says why the node cannot tell whether later blocks exist, or cannot get them. `evidence_age_ms` is the time
    since the node was last known to be current; None if it has no such evidence, as on a mined chain.
    """

    first: int
    head: int
    highest: int
    doubt: str = ""
    evidence_age_ms: int | None = None

    @property
    def is_behind(self) -> bool:
        """Whether the node's state is known to be old."""
        return self.highest > self.head

    @property
    def note(self) -> str:
        """A warning for users that the node is or may be behind; empty if it is current."""
        why = f" ({self.doubt})" if self.doubt else ""
        if self.is_behind:
            position = f"at block {self.head:,} of {self.highest:,}"
            return f"This node is behind, {position}{why}. Its answers lack the later blocks."
        return f"This node may be behind{why}. Its answers end at block {self.head:,}." if why else ""

    def to_json(self) -> dict[str, Any]:
        """Return the JSON form, in which an empty text is null."""
        heights = {"first": self.first, "head": self.head, "highest": self.highest}
        verdict = {"behind": self.is_behind, "doubt": self.doubt or None, "note": self.note or None}
        return heights | verdict | {"evidence_age_ms": self.evidence_age_ms}

    @classmethod
    def from_json(cls, found: Mapping[str, Any]) -> Horizon:
        """Read the result of `to_json`."""
        heights = int(found["first"]), int(found["head"]), int(found["highest"])
        age_ms = found["evidence_age_ms"]
        return cls(*heights, str(found["doubt"] or ""), None if age_ms is None else int(age_ms))
