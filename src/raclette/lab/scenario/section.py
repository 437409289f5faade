"""Base class of a scenario's tables, and errors that carry a key path."""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Self

from pydantic import BaseModel, BeforeValidator, ConfigDict, model_validator
from pydantic_core import PydanticCustomError

from raclette.primitives.errors import ConfigError

# Type of the errors made by `wrong`; their context carries the path below the table.
KEYED = "keyed"


class ScenarioError(ConfigError):
    """An invalid scenario.

    `path` is the key ("faults[2].node"), `said` the message, `line` 0 if unknown; `more` are further errors.
    """

    def __init__(
        self, path: str, said: str, file: str = "", line: int = 0, more: "Sequence[ScenarioError]" = ()
    ) -> None:
        place = f"{file}:{line}: " if file and line else f"{file}: " if file else ""
        super().__init__("\n".join([f"{place}{path}: {said}" if path else f"{place}{said}", *map(str, more)]))
        self.path, self.line = path, line
        self.said = said
        self.more = tuple(more)

    def within(self, file: str, line: int) -> "ScenarioError":
        """Return this error with its position in a file, and without `more`."""
        return ScenarioError(self.path, self.said, file, line)


def wrong(key: str, said: str) -> PydanticCustomError:
    """Create an error about `key` of the table that is being validated."""
    return PydanticCustomError(KEYED, "{said}", {"key": key, "said": said})


def join(path: str, parts: Sequence[str | int]) -> str:
    """Append keys and indices to a path such as "faults[2].node"."""
    for part in parts:
        path += f"[{part}]" if isinstance(part, int) else f".{part}" if path else str(part)
    return path


def as_tuple(value: Any) -> Any:
    """Convert nested lists to tuples."""
    return tuple(as_tuple(item) for item in value) if isinstance(value, list) else value


Tuple = BeforeValidator(as_tuple)


class Section(BaseModel):
    """A table of the file. Immutable, nothing unknown, no silent conversion ("5" is not 5).

    `choice` names the key that decides which others mean something, `belong` says which; text in the table's place is
    short for that key alone (`network = "wan"`).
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
                    raise wrong(key, f"does not apply with {self.choice} = {chosen!r}; accepted with it: {accepted}")
        return self
