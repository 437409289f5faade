"""Genesis parameters of HotStuff-2, with units, defaults and ranges."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, ClassVar

from pydantic import Field, model_validator

from raclette.protocols import kit

# One Delta each: learning the highest certificate, the proposal, the votes, and the next leader's message.
VIEW_DELTAS = 4


class Parameters(kit.Parameters):
    """HS-60: `config.protocol` of a HotStuff chain. Times in milliseconds."""

    timeout_names = ("delta_ms",)

    # A crashed leader delays a block by up to six Deltas: its view, and one each for HS-22 and HS-20.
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
    def _consistent(self) -> "Parameters":
        if self.delta_cap_ms < self.delta_ms:
            raise ValueError(f"delta_cap_ms {self.delta_cap_ms} is less than delta_ms {self.delta_ms}")
        return self
