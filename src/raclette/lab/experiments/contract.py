"""Data types of experiments: parameters, settings, rows and results.

A row has a simulated and a published value, a tolerance with its reason, and a verdict. Reference figures come from
`data/published.json` or from formulas; no simulation reads them.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Any, Literal, TypeAlias

from raclette.lab.figures import Figure
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.spelling import accepted_are

Number: TypeAlias = int | float
Value: TypeAlias = Number | tuple[Number, ...]
# Called with the share of the work that is done (0 to 1) and what is being done.
Progress: TypeAlias = Callable[[float, str], None]

PASS, FAIL, UNJUDGED = "pass", "fail", "unjudged"
# The most values that one `--set` option may list; larger grids need `raclette lab sweep`.
LIST_MAX = 200


def no_progress(done: float, what: str) -> None:
    """Ignore a progress report."""


@dataclass(frozen=True, slots=True)
class Paper:
    """The source of a claim."""

    source: str
    section: str

    def __str__(self) -> str:
        return f"{self.source}, {self.section}"


@dataclass(frozen=True, slots=True)
class Parameter:
    """A number, or a list of numbers, that the user may set, from `low` to `high` inclusive.

    `quick` replaces the default in quick runs. A list is a grid: there is a row for each of its points.
    """

    name: str
    meaning: str
    default: Value
    low: Number
    high: Number
    quick: Value | None = None
    whole: bool = False  # only integers are accepted

    @property
    def many(self) -> bool:
        """Whether it takes a list."""
        return isinstance(self.default, tuple)

    def parse(self, text: str) -> Value:
        """Parse comma-separated numbers such as 5, 0.2, 1/3 or 1e6. Raises ConfigError."""
        return self.check([_number(part.strip(), self) for part in text.split(",")])

    def check(self, values: Sequence[Number]) -> Value:
        """Return the values after checking their count and bounds. Raises ConfigError."""
        if len(values) > (LIST_MAX if self.many else 1):
            limit = f"at most {LIST_MAX}" if self.many else "only one"
            raise ConfigError(f"{self.name}: {len(values)} values are too many; give {limit}")
        for value in values:
            if not self.low <= value <= self.high or (self.whole and value != int(value)):
                raise ConfigError(f"{self.name}: {value} is not allowed; accepted are {self.accepted}")
        checked = tuple(int(value) if self.whole else value for value in values)
        return checked if self.many else checked[0]

    @property
    def accepted(self) -> str:
        """A description of the accepted values."""
        kind = "whole numbers" if self.whole else "numbers"
        lists = f", up to {LIST_MAX} of them separated by commas" if self.many else ""
        return f"{kind} from {self.low:g} to {self.high:g}{lists}"


def _number(text: str, parameter: Parameter) -> Number:
    try:
        exact = Fraction(text)
    except (ValueError, ZeroDivisionError):
        raise ConfigError(f"{parameter.name}: {text!r} is not a number; accepted are {parameter.accepted}") from None
    return int(exact) if exact.denominator == 1 and parameter.whole else float(exact)


@dataclass(frozen=True)
class Settings:
    """All inputs of a run; equal settings give equal rows on any machine."""

    values: Mapping[str, Value]
    seed: int
    quick: bool = False

    def number(self, name: str) -> float:
        """Return a single number."""
        value = self.values[name]
        if isinstance(value, tuple):
            raise Misuse(f"the parameter {name} is a list; read it with numbers() or wholes()")
        return float(value)

    def whole(self, name: str) -> int:
        """Return a single integer."""
        return int(self.number(name))

    def numbers(self, name: str) -> tuple[float, ...]:
        """Return a list of numbers."""
        value = self.values[name]
        return tuple(float(entry) for entry in (value if isinstance(value, tuple) else (value,)))

    def wholes(self, name: str) -> tuple[int, ...]:
        """Return a list of integers."""
        return tuple(int(entry) for entry in self.numbers(name))


Origin: TypeAlias = Literal["", "formula", "printed", "measured", "bound", "own", "unchecked"]


@dataclass(frozen=True, slots=True)
class Row:
    """One comparison.

    `quantity` names the value; `simulated` with its interval `low` to `high` is ours, `published` is the source's, and
    `origin` tells how the source gives it: by a formula, printed in a table or text, measured, or as a bound;
    "own" marks a reference that we computed with another program or search, and "unchecked" one whose source we
    could not open.
    `closed_form` is our own evaluation of theory where there is one. `tolerance` is the largest accepted distance
    between `simulated` and each of those two, and `grounds` is its reason. `trials` counts the blocks, races or runs.
    `relation` is "at least" or "at most" if `published` bounds the value from one side.
    """

    quantity: str
    parameters: Mapping[str, Number]
    simulated: float
    low: float
    high: float
    published: float | None
    origin: Origin
    closed_form: float | None
    tolerance: float
    grounds: str
    verdict: str  # PASS, FAIL, or UNJUDGED if there is no reference
    trials: int
    seed: int
    source: str = ""
    relation: str = ""

    def to_json(self) -> dict[str, Any]:
        """Return the fields for JSON, in a fixed order."""
        return {
            "quantity": self.quantity,
            "parameters": dict(self.parameters),
            "simulated": self.simulated,
            "low": self.low,
            "high": self.high,
            "published": self.published,
            "origin": self.origin,
            "closed_form": self.closed_form,
            "tolerance": self.tolerance,
            "grounds": self.grounds,
            "verdict": self.verdict,
            "trials": self.trials,
            "seed": self.seed,
            "source": self.source,
            "relation": self.relation,
        }


@dataclass(frozen=True)
class Result:
    """The output of an experiment."""

    rows: tuple[Row, ...]
    figures: tuple[Figure, ...] = ()
    notes: tuple[str, ...] = ()

    @property
    def verdict(self) -> str:
        """Fail if a row failed, pass if one passed, else unjudged: there was nothing to compare with."""
        verdicts = [row.verdict for row in self.rows]
        return FAIL if FAIL in verdicts else PASS if PASS in verdicts else UNJUDGED


@dataclass(frozen=True)
class Experiment:
    """A claim that can be run. `run` gets checked settings and may call `progress` as often as it likes.

    An experiment in a protocol's folder is listed after the one with the id `follows`, or else last. `departures`
    names the parameters in which its runs of a protocol differ from the defaults of a new network.
    """

    id: str
    title: str
    claim: str
    papers: tuple[Paper, ...]
    parameters: tuple[Parameter, ...]
    run: Callable[[Settings, Progress], Result]
    follows: str = ""
    departures: str = ""

    def result(self, settings: Settings, progress: Progress) -> Result:
        """Call `run`, and add a sentence about `departures` to the result's notes and to each figure."""
        result = self.run(settings, progress)
        if not self.departures:
            return result
        note = f"Unlike a new network, these runs have {self.departures}."
        figures = tuple(replace(figure, footnotes=(*figure.footnotes, note)) for figure in result.figures)
        return Result(result.rows, figures, (*result.notes, note))

    def settings(self, chosen: Mapping[str, str | Value], *, seed: int = 1, quick: bool = False) -> Settings:
        """Return the defaults overridden by `chosen`. Raises ConfigError."""
        known = {parameter.name: parameter for parameter in self.parameters}
        values: dict[str, Value] = {}
        for parameter in self.parameters:
            values[parameter.name] = parameter.quick if quick and parameter.quick is not None else parameter.default
        for name, value in chosen.items():
            if name not in known:
                raise ConfigError(f"{self.id}.{name}: unknown; {accepted_are(name, known)}")
            parameter = known[name]
            if isinstance(value, str):
                values[name] = parameter.parse(value)
            else:
                values[name] = parameter.check(value if isinstance(value, tuple) else (value,))
        return Settings(values, seed, quick)
