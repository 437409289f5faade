"""Genesis parameters of PBFT, with units, defaults and ranges.

They are read from `config.protocol` in the genesis file. The base class adds those of all voting protocols, such as the
validators and their weights. PBFT-n are rules of spec/pbft.md.
"""

from pydantic import Field, model_validator

from raclette.protocols.committee import CommitteeParameters


class Parameters(CommitteeParameters):
    """PBFT-60: `config.protocol` of a PBFT chain. Times in milliseconds, intervals and windows in blocks."""

    # The parameters that are leader timeouts, which the base class checks for its warnings.
    timeout_names = ("view_timeout_ms",)

    # Well above a commit's latency (up to half a second worldwide), yet tolerable for users.
    view_timeout_ms: int = Field(2_000, ge=10, le=600_000, description="Timeout before a view change, in milliseconds.")
    # Bounds the recovery time after a long outage.
    view_timeout_cap_ms: int = Field(
        30_000, ge=10, le=3_600_000, description="Upper limit of the doubled timeout, in milliseconds."
    )
    # Not in `fresh`: it decides no block's validity, so stored chains get it too, and older releases reject the key.
    tenure_ms: int = Field(
        20_000,
        ge=0,
        le=86_400_000,
        description="How long a primary leads, in milliseconds, among at most 16 validators; 0: until it fails.",
    )
    # A checkpoint costs one small broadcast per replica, and truncates the log, which spans at most `window` heights.
    checkpoint_interval: int = Field(16, ge=1, le=4_096, description="Blocks between checkpoints.")
    window: int = Field(64, ge=2, le=65_535, description="Heights above the stable checkpoint that may be voted on.")
    # A deeper pipeline hides the latency of distant replicas; a shallower one makes larger blocks.
    pipeline: int = Field(4, ge=1, le=1_024, description="Blocks in flight.")
    # With no block in flight, the primary proposes without this delay.
    batch_delay_ms: int = Field(
        100,
        ge=0,
        le=60_000,
        description="How long the primary gathers transactions while another block is in flight, in milliseconds.",
    )
    clock_drift_s: int = Field(
        15, ge=0, le=7_200, description="How many seconds ahead of the local clock a block's time may be."
    )

    @model_validator(mode="after")
    def _consistent(self) -> Parameters:
        # PBFT-61: with a smaller window, the primary would reach its end and stall until a quorum had announced the
        # next checkpoint.
        if self.window < 2 * self.checkpoint_interval:
            raise ValueError(f"window {self.window} is less than twice checkpoint_interval {self.checkpoint_interval}")
        if self.view_timeout_cap_ms < self.view_timeout_ms:
            raise ValueError(f"view_timeout_cap_ms {self.view_timeout_cap_ms} is less than view_timeout_ms")
        return self
