"""Base model and validation of protocol parameters (`config.protocol` in genesis).

Each consensus protocol subclasses `ProtocolParameters`. A *caution* is a warning about a valid but risky value. A
*seat* is a unit of voting weight in a committee. REP-9 is a rule of spec/repetition.md.
"""

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from types import MappingProxyType
from typing import Any, ClassVar, TypeVar, get_args

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from pydantic_core import ErrorDetails

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.units import MILLISECOND

PATH = "config.protocol"
# Empty blocks more often than this fill disks: each is a kilobyte at every node.
IDLE_INTERVAL_LEAST_MS = 200
# A timeout below this, and below a tenth of its default, gets a caution. The user probably meant seconds, which is the
# unit in other blockchain clients.
TIMEOUT_LEAST_MS = 100
# The shortest retransmission interval, in ns (REP-9). Faster repetition would leave a slow machine no time for the
# messages that make progress.
REPEAT_LEAST = 20 * MILLISECOND


def repeat_interval(ms: int, times: int = 1) -> int:
    """Return the interval (ns) that fits `times` retransmissions into `ms` milliseconds, within the limit of REP-9."""
    return max(REPEAT_LEAST, ms * MILLISECOND // times)


class ProtocolParameters(BaseModel):
    """Base of every protocol's parameters: immutable, no unknown keys, no coercion ("5" is not 5).

    Field defaults never change, because existing genesis files rely on them. Better values go into `fresh`, which
    `written_out` writes into new genesis files.
    """

    model_config = ConfigDict(extra="forbid", frozen=True, strict=True)
    # Recommended values by parameter name, which a new genesis file states explicitly.
    fresh: ClassVar[Mapping[str, Any]] = MappingProxyType({})
    # Recommended timeouts for real networks. A new genesis file gets them as well as `fresh`, except one that the
    # Python library for small programs creates (`library.genesis`).
    deployed: ClassVar[Mapping[str, Any]] = MappingProxyType({})
    # Whether the protocol tolerates Byzantine nodes. If it tolerates only crashes, simulations use no Byzantine nodes.
    bears_liars: ClassVar[bool] = True
    # The names of the parameters that are timeouts (ms) for a leader or a round.
    timeout_names: ClassVar[tuple[str, ...]] = ()

    # Every protocol has this parameter, since the node implements it (`node.consensus.idle`).
    idle_interval_ms: int = Field(
        0,
        ge=0,
        le=3_600_000,
        description="A block is made after so many milliseconds even if no transaction waits; 0: never.",
    )

    @classmethod
    def faults_and_quorum(cls, seats: int) -> tuple[int, int] | None:
        """Return (tolerated faulty seats, quorum) for `seats` seats; None selects the standard thresholds.

        `protocols.committee` defines the standard ones. A protocol with a committee may state fewer faults and a larger
        quorum, up to `seats - faults`.
        """
        return None

    @classmethod
    def names(cls) -> list[str]:
        """Return all parameter names, the protocol's own first."""
        return sorted(cls.model_fields, key=lambda name: name in ProtocolParameters.model_fields)

    @property
    def called_after_ms(self) -> int:
        """Idle time after which the node asks the engine for an empty block; 0: never."""
        return self.idle_interval_ms

    def all_cautions(self) -> Iterator[str]:
        """Yield the protocol's warnings, then those common to all protocols."""
        yield from self.cautions()
        for name in self.timeout_names:
            if (ms := getattr(self, name)) < min(TIMEOUT_LEAST_MS, type(self).model_fields[name].default // 10):
                yield (
                    f"{name} {ms}: the unit is milliseconds, and slow or distant nodes miss such a timeout; for {ms} "
                    f"seconds, write {ms * 1_000}"
                )
        # At 1 kB per block, 86,400,000 ms a day give 86,400 / interval megabytes.
        if 0 < self.idle_interval_ms < IDLE_INTERVAL_LEAST_MS:
            yield (
                f"idle_interval_ms {self.idle_interval_ms}: even without transactions, the chain grows by "
                f"{86_400 // self.idle_interval_ms:,} MB a day; use {IDLE_INTERVAL_LEAST_MS} or more"
            )

    @classmethod
    def written_out(cls, chosen: Mapping[str, Any]) -> dict[str, Any]:
        """Return the parameters for a new genesis: `deployed` and `fresh`, overridden by `chosen`."""
        return {**cls.deployed, **cls.fresh, **chosen}

    @classmethod
    def for_deployment(cls, chosen: Mapping[str, Any]) -> dict[str, Any]:
        """Return `written_out(chosen)`: real and simulated networks get the same parameters."""
        return cls.written_out(chosen)

    def outage(self, stakes: Sequence[int], offline: int) -> Fraction | None:
        """Return the halt probability per block while the `offline` largest stakers are offline; None if unknown."""
        return None

    @property
    def block_ms(self) -> int:
        """Block interval in milliseconds under steady load, to convert per-block probabilities to time."""
        return 1_000

    def cautions(self) -> Iterator[str]:
        """Yield a warning for each risky value, as "NAME VALUE: consequence; safe values"."""
        yield from ()


Model = TypeVar("Model", bound=ProtocolParameters)


def parse_parameters(model: type[Model], values: Mapping[str, Any]) -> Model:
    """Validate `values` as a `model`. Raises ConfigError with each bad key's path and the accepted values."""
    try:
        return model.model_validate(dict(values))
    except ValidationError as error:
        raise ConfigError("; ".join(_describe(model, detail) for detail in error.errors())) from None


def accepts(detail: ErrorDetails) -> str:
    """Describe the accepted values for a pydantic validation error."""
    context = detail.get("ctx", {})
    if detail["type"] == "value_error":
        return str(context["error"])
    return _MESSAGES.get(detail["type"], detail["msg"]).format(**context)


# Messages by pydantic error type.
_MESSAGES: Mapping[str, str] = {
    "int_type": "accepted is an integer",
    "int_from_float": "accepted is an integer",
    "int_parsing": "accepted is an integer",
    "finite_number": "accepted is an integer",
    "float_type": "accepted is a number",
    "float_parsing": "accepted is a number",
    "bool_type": "accepted is true or false",
    "bool_parsing": "accepted is true or false",
    "path_type": "accepted is a path",
    "string_type": "accepted is text",
    "dict_type": "accepted is a table",
    "model_type": "accepted is a table",
    "tuple_type": "accepted is a list",
    "literal_error": "accepted are {expected}",
    "greater_than_equal": "accepted is {ge} and more",
    "greater_than": "accepted is more than {gt}",
    "less_than_equal": "accepted is at most {le}",
    "less_than": "accepted is less than {lt}",
    "string_too_long": "accepted are at most {max_length} characters",
}


def _describe(model: type[ProtocolParameters], detail: ErrorDetails) -> str:
    """Return the message for one validation error: the key's path, what is wrong, and what is accepted."""
    location = ".".join(str(part) for part in detail["loc"])
    path = f"{PATH}.{location}" if location else PATH
    if detail["type"] == "extra_forbidden":
        suggestion = did_you_mean(str(detail["loc"][-1]), model.model_fields)
        return f"{path}: unknown key; {suggestion}accepted: {', '.join(model.names())}"
    field = model.model_fields.get(str(detail["loc"][0])) if detail["loc"] else None
    choices = get_args(field.annotation) if field is not None and detail["type"] == "literal_error" else ()
    accepted = "accepted: " + ", ".join(map(str, choices)) if choices else accepts(detail)
    return f"{path}: {detail['input']!r} cannot be used; {accepted}" if location else f"{path}: {accepted}"
