"""Genesis parameters of Simplex, with units, defaults and ranges.

An *iteration* is one leader's turn, and times out after three *Delta*, the assumed bound on a message's delay. Delta
doubles with each timeout, up to a cap. SIM-n are rules of spec/simplex.md.
"""

from pydantic import Field, model_validator

from raclette.protocols.committee import CommitteeParameters


class Parameters(CommitteeParameters):
    """SIM-60: `config.protocol` of a Simplex chain. Times in milliseconds, windows in iterations."""

    # The parameters that are leader timeouts, which the base class checks for its warnings.
    timeout_names = ("delta_ms",)

    # Well above the latency of a full block, yet tolerable for users: a crashed leader costs three Deltas.
    delta_ms: int = Field(
        500,
        ge=5,
        le=600_000,
        description="Delta, the longest expected message delay, in milliseconds. A leader has three Deltas.",
    )
    # Bounds the recovery time after a long outage.
    delta_cap_ms: int = Field(
        8_000, ge=5, le=1_000_000, description="Upper limit of the doubled Delta, in milliseconds."
    )
    window: int = Field(
        64,
        ge=4,
        le=1_024,
        description="A node keeps the votes of this many iterations before and after its current one.",
    )
    clock_drift_s: int = Field(
        15, ge=0, le=7_200, description="How many seconds ahead of the local clock a block's time may be."
    )

    @model_validator(mode="after")
    def _consistent(self) -> Parameters:
        # SIM-61
        if self.delta_cap_ms < self.delta_ms:
            raise ValueError(f"delta_cap_ms {self.delta_cap_ms} is less than delta_ms {self.delta_ms}")
        return self
