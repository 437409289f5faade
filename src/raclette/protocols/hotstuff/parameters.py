"""Genesis parameters of HotStuff-2, with units, defaults and ranges.

*Delta* is the assumed bound on a message's delay. It doubles, up to a cap, while views fail on a slow network. HS-n are
rules of spec/hotstuff.md.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, ClassVar

from pydantic import Field, model_validator

from raclette.protocols import kit

# A view's timeout in Deltas. One each is for learning the highest certificate, the proposal, the votes, and the next
# leader's message.
VIEW_DELTAS = 4


class Parameters(kit.Parameters):
    """HS-60: `config.protocol` of a HotStuff chain. Times in milliseconds."""

    # The parameters that are leader timeouts, which the base class checks for its warnings.
    timeout_names = ("delta_ms",)

    # Written into a new genesis in place of the field's default. A crashed leader delays a block by up to six Deltas:
    # four for its view, one until the last certificate is relayed (HS-22), and one that the next leader waits (HS-20).
    deployed: ClassVar[Mapping[str, Any]] = MappingProxyType({"delta_ms": 300})

    # Well above the latency of a full block.
    delta_ms: int = Field(
        500, ge=5, le=200_000, description="Delta, the longest a message should take, in milliseconds."
    )
    # Bounds the recovery time after a long outage.
    delta_cap_ms: int = Field(
        8_000, ge=5, le=1_000_000, description="Upper limit of the doubled Delta, in milliseconds."
    )

    @model_validator(mode="after")
    def _consistent(self) -> Parameters:
        if self.delta_cap_ms < self.delta_ms:
            raise ValueError(f"delta_cap_ms {self.delta_cap_ms} is less than delta_ms {self.delta_ms}")
        return self
