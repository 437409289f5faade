"""Base class of the TOML tables of a scenario file, and errors that carry the path of the invalid key."""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Self

from pydantic import BaseModel, BeforeValidator, ConfigDict, model_validator
from pydantic_core import PydanticCustomError

from raclette.primitives.errors import ConfigError

# Pydantic's error type for the errors of `key_error`. Their context has the key's path, relative to its table.
KEYED = "keyed"


class ScenarioError(ConfigError):
    """An invalid scenario.

    `path` is the key ("faults[2].node"), `said` the message, `line` 0 if unknown; `more` are further errors.
    """

    def __init__(self, path: str, said: str, file: str = "", line: int = 0, more: Sequence[ScenarioError] = ()) -> None:
        location = f"{file}:{line}: " if file and line else f"{file}: " if file else ""
        super().__init__("\n".join([f"{location}{path}: {said}" if path else f"{location}{said}", *map(str, more)]))
        self.path, self.line = path, line
        self.said = said
        self.more = tuple(more)

    def within(self, file: str, line: int) -> ScenarioError:
        """Return this error with its position in a file, and without `more`."""
        return ScenarioError(self.path, self.said, file, line)


def key_error(key: str, message: str) -> PydanticCustomError:
    """Create the error that a validator raises about `key` of its table."""
    return PydanticCustomError(KEYED, "{said}", {"key": key, "said": message})


def join_path(path: str, parts: Sequence[str | int]) -> str:
    """Append keys and indices to a path such as "faults[2].node"."""
    for part in parts:
        path += f"[{part}]" if isinstance(part, int) else f".{part}" if path else str(part)
    return path


def as_tuple(value: Any) -> Any:
    """Convert nested lists to tuples."""
    return tuple(as_tuple(item) for item in value) if isinstance(value, list) else value


# Annotation for tuple fields: TOML gives lists, which strict validation would reject.
Tuple = BeforeValidator(as_tuple)


class Section(BaseModel):
    """A table of the file. It is immutable, rejects unknown keys, and converts no types ("5" is not 5).

    A table with variants sets `choice` to the key that selects the variant, such as "model" in `[network]`. `belong`
    maps each variant to the other keys that it accepts. A string in place of the table sets only the selecting key:
    `network = "wan"` means `network = { model = "wan" }`.
    """

    model_config = ConfigDict(extra="forbid", frozen=True, strict=True, populate_by_name=True)
    choice: ClassVar[str] = ""
    belong: ClassVar[Mapping[str, frozenset[str]]] = {}

    @model_validator(mode="before")
    @classmethod
    def _from_text(cls, value: Any) -> Any:
        return {cls.choice: value} if cls.choice and isinstance(value, str) else value

    @model_validator(mode="after")
    def _keys_belong(self) -> Self:
        chosen = getattr(self, self.choice) if self.choice else ""
        if chosen in self.belong:
            for key in type(self).model_fields:
                if key in self.model_fields_set and key != self.choice and key not in self.belong[chosen]:
                    accepted = ", ".join(sorted(self.belong[chosen])) or "no other key"
                    raise key_error(key, f"does not apply with {self.choice} = {chosen!r}, which takes {accepted}")
        return self
