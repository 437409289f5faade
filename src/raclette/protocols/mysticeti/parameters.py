"""Genesis parameters of Mysticeti, with units, defaults and ranges.

Every replica proposes one *vertex* per round. The leaders' vertices are decided in order, one per *slot*, at best after
three *hops* (message delays). MYS-n are rules of spec/mysticeti.md.
"""

from pydantic import Field

from raclette.protocols import kit
from raclette.protocols.committee import VALIDATORS_MAX


class Parameters(kit.Parameters):
    """MYS-60: `config.protocol` of a Mysticeti chain. Times in milliseconds."""

    # The parameters that are leader timeouts, which the base class checks for its warnings.
    timeout_names = ("patience_ms",)

    # With more leaders, more transactions are final after three hops, but each crashed one may delay later slots.
    leaders: int = Field(
        2, ge=1, le=VALIDATORS_MAX, description="Leaders per round; limited to the number of validators."
    )
    # Without this limit, rounds advance at network speed, which on one machine is needlessly fast.
    pace_ms: int = Field(40, ge=0, le=60_000, description="Minimum time for four rounds, in milliseconds.")
    # Well above one hop, yet tolerable for users: a crashed leader costs this each time it leads.
    patience_ms: int = Field(
        250, ge=5, le=600_000, description="How long a replica waits for a leader's vertex, in milliseconds."
    )
    # A vertex that is not referenced within this many rounds is dropped, and its transactions are proposed again.
    depth: int = Field(32, ge=8, le=512, description="Rounds below the last decided one that are kept.")
