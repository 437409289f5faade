"""Base model and validation of protocol parameters (`config.protocol` in genesis).

Each consensus protocol subclasses `ProtocolParameters`, with one Pydantic field for each parameter.

1. When a chain is created, `written_out` adds recommended values to the user's, and the genesis file stores them.
2. `parse_parameters` validates the file's values. An omitted parameter gets its field's default.
3. `all_cautions` yields *cautions*: warnings about values that are valid but risky.

A *seat* is a unit of voting weight in a committee. REP-9 is a rule of spec/repetition.md.
"""

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from types import MappingProxyType
from typing import Any, ClassVar, get_args

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from pydantic_core import ErrorDetails

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.units import MILLISECOND

PATH = "config.protocol"  # the parameters' place in the genesis file, for error messages
# A shorter `idle_interval_ms` gets a caution, since each empty block takes a kilobyte at every node.
IDLE_INTERVAL_LEAST_MS = 200
# A timeout below this, and below a tenth of its default, gets a caution. The user probably meant seconds, which is the
# unit in other blockchain clients.
TIMEOUT_LEAST_MS = 100
# The shortest retransmission interval, in ns (REP-9). Faster repetition would leave a slow machine no time for the
# messages that make progress.
REPEAT_LEAST = 20 * MILLISECOND


def repeat_interval(ms: int, times: int = 1) -> int:
    """Return the interval (ns) that fits `times` retransmissions into `ms` milliseconds, but at least REPEAT_LEAST."""
    return max(REPEAT_LEAST, ms * MILLISECOND // times)


class ProtocolParameters(BaseModel):
    """Base of every protocol's parameters: immutable, no unknown keys, no coercion ("5" is not 5).

    Field defaults never change, because existing genesis files rely on them. Better values go into `fresh`, which
    `written_out` writes into new genesis files.
    """

    model_config = ConfigDict(extra="forbid", frozen=True, strict=True)
    # Recommended values by parameter name, which a new genesis file states explicitly.
    fresh: ClassVar[Mapping[str, Any]] = MappingProxyType({})
    # Like `fresh`, for the timeouts of real networks. They are separate because `library.genesis`, which makes the
    # genesis of a node embedded in a Python program, must leave them out to match its earlier releases.
    deployed: ClassVar[Mapping[str, Any]] = MappingProxyType({})
    # Whether the protocol tolerates Byzantine nodes ("liars"). A subclass that tolerates only crashes sets False: its
    # quorum is then a majority, and simulations use no Byzantine nodes.
    bears_liars: ClassVar[bool] = True
    # The names of the parameters that are timeouts (ms) for a leader or a round. `all_cautions` checks them.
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

        The standard for 3f + 1 seats is (f, 2f + 1), if faults are Byzantine. An override may only lower the faults and
        raise the quorum, up to `seats - faults`; `protocols.committee` refuses other values.
        """
        return None

    @classmethod
    def names(cls) -> list[str]:
        """Return all parameter names, the subclass's before those of this base class."""
        return sorted(cls.model_fields, key=lambda name: name in ProtocolParameters.model_fields)

    @property
    def called_after_ms(self) -> int:
        """Idle time after which the node asks the engine for an empty block; 0: never.

        A protocol whose engine has its own timer for `idle_interval_ms` overrides this to return 0.
        """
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

    def outage(self, stakes: Sequence[int], offline: int) -> Fraction | None:
        """Return the chance that a block finds no quorum while the `offline` validators with most stake are down.

        `stakes` has each validator's stake or seats. `protocols.outage` reports the result to operators. The default,
        None, means that the protocol gives no estimate.
        """
        return None

    @property
    def block_ms(self) -> int:
        """Estimated milliseconds per block under load, with which `outage` is converted to a time between halts."""
        return 1_000

    def cautions(self) -> Iterator[str]:
        """Yield a warning for each risky value, as "NAME VALUE: consequence; safe values". Subclasses override it."""
        yield from ()


def parse_parameters[Model: ProtocolParameters](model: type[Model], values: Mapping[str, Any]) -> Model:
    """Validate `values` as a `model`. Raises ConfigError with each bad key's path and the accepted values."""
    try:
        return model.model_validate(dict(values))
    except ValidationError as error:
        raise ConfigError("; ".join(_describe(model, detail) for detail in error.errors())) from None


def accepts(detail: ErrorDetails) -> str:
    """Describe the accepted values for a pydantic validation error."""
    context = detail.get("ctx", {})
    if detail["type"] == "value_error":  # one of our validators raised ValueError, whose text is complete
        return str(context["error"])
    return _MESSAGES.get(detail["type"], detail["msg"]).format(**context)


# Messages by pydantic error type. Placeholders are filled from the error's "ctx". `live.config` uses them too.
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
    # "loc" is the path of the faulty key, such as ("validators", 2). It is empty if a check of the whole model failed.
    location = ".".join(str(part) for part in detail["loc"])
    path = f"{PATH}.{location}" if location else PATH
    if detail["type"] == "extra_forbidden":
        suggestion = did_you_mean(str(detail["loc"][-1]), model.model_fields)
        return f"{path}: unknown key; {suggestion}accepted: {', '.join(model.names())}"
    # For a `Literal` field, list the choices from its annotation, without the quotes that pydantic adds.
    field = model.model_fields.get(str(detail["loc"][0])) if detail["loc"] else None
    choices = get_args(field.annotation) if field is not None and detail["type"] == "literal_error" else ()
    accepted = "accepted: " + ", ".join(map(str, choices)) if choices else accepts(detail)
    return f"{path}: {detail['input']!r} cannot be used; {accepted}" if location else f"{path}: {accepted}"
