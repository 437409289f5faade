"""Data types of experiments: parameters, settings, rows and results.

An `Experiment` tests a paper's claim by simulation. `Experiment.settings` checks the user's choices against its
`Parameter`s and returns `Settings`. `Experiment.result` runs with these and returns a `Result`, in which each `Row`
compares one simulated number with its *references*: the values that the paper or theory predicts.

References come from `data/published.json` or from formulas; no simulation reads them.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from sys import float_info
from typing import Any, Literal

from raclette.lab.figures import Figure
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.spelling import accepted_are

type Number = int | float
type Value = Number | tuple[Number, ...]
# Called with the share of the work that is done (0 to 1) and what is being done.
type Progress = Callable[[float, str], None]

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

    The parameter takes a list if `default` is a tuple; the experiment then measures at each listed value. `meaning` is
    the help text. `quick`, unless None, replaces `default` in a quick run, which trades precision for time.
    """

    name: str
    meaning: str
    default: Value
    low: Number
    high: Number
    quick: Value | None = None
    whole: bool = False  # only integers are accepted
    least_nonzero: int = 0  # where 0 turns a part of the experiment off: the least value with which that part can run

    @property
    def many(self) -> bool:
        """Whether the parameter takes a list."""
        return isinstance(self.default, tuple)

    def parse(self, text: str) -> Value:
        """Parse comma-separated numbers such as 5, 0.2, 1/3 or 1e6. Raises ConfigError."""
        return self.check([_number(part.strip(), self) for part in text.split(",")])

    def check(self, values: Sequence[Number]) -> Value:
        """Check the count and bounds of one or more values; return a tuple if `many`, else one. Raises ConfigError."""
        if len(values) > (LIST_MAX if self.many else 1):
            limit = f"at most {LIST_MAX}" if self.many else "only one"
            raise ConfigError(f"{self.name}: {len(values)} values are too many; give {limit}")
        for value in values:
            is_in_range = self.low <= value <= self.high and not 0 < value < self.least_nonzero
            if not is_in_range or (self.whole and value != int(value)):
                raise ConfigError(f"{self.name}: {value} is not allowed; accepted are {self.accepted}")
        checked = tuple(int(value) if self.whole else value for value in values)
        return checked if self.many else checked[0]

    @property
    def accepted(self) -> str:
        """A description of the accepted values."""
        kind = "whole numbers" if self.whole else "numbers"
        lists = f", up to {LIST_MAX} of them separated by commas" if self.many else ""
        if self.least_nonzero:
            return f"0, and {kind} from {self.least_nonzero} to {self.high:g}{lists}"
        return f"{kind} from {self.low:g} to {self.high:g}{lists}"


def _number(text: str, parameter: Parameter) -> Number:
    try:
        exact = Fraction(text)
    except ValueError, ZeroDivisionError:
        raise ConfigError(f"{parameter.name}: {text!r} is not a number; accepted are {parameter.accepted}") from None
    if abs(exact) > float_info.max:
        raise ConfigError(f"{parameter.name}: {text} is not allowed; accepted are {parameter.accepted}")
    return int(exact) if exact.denominator == 1 and parameter.whole else float(exact)


@dataclass(frozen=True)
class Settings:
    """All inputs of a run; equal settings give equal rows on any machine.

    `values` has every parameter by name. In a `quick` run, the quick defaults are already filled in.
    """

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


# Where `Row.published` comes from:
# - "formula", "printed", "measured", "bound": the source's formula, number in a table or text, measurement, or bound;
# - "own": we computed it with another program or search;
# - "unchecked": a source that we could not open;
# - "": the row has no published value.
Origin = Literal["", "formula", "printed", "measured", "bound", "own", "unchecked"]


@dataclass(frozen=True, slots=True)
class Row:
    """A simulated value, its references, and the verdict, which `compare` or `compare_to_bounds` has computed.

    There are up to two references, each None if absent: `published` is the source's value, and `closed_form` our own
    evaluation of the theory. To pass, `simulated` must be within `tolerance` of each. If `published` is a bound (see
    `relation`), `simulated` may instead violate it by at most `tolerance`.
    """

    quantity: str  # the name of what was measured
    parameters: Mapping[str, Number]  # the point at which it was measured, such as {"n": 4}
    simulated: float
    low: float  # `low` to `high` is the uncertainty of `simulated`; the verdict does not use it
    high: float
    published: float | None
    origin: Origin
    closed_form: float | None
    tolerance: float  # absolute, in the unit of `simulated`
    grounds: str  # why the tolerance has this size
    verdict: str  # PASS, FAIL, or UNJUDGED if there is no reference or there is a `why_unjudged`
    trials: int  # the sample size, such as the number of blocks or runs
    seed: int
    source: str = ""  # the citation for `published`
    relation: str = ""  # `simulated` should be "at least" or "at most" `published`; "" means equal to it
    why_unjudged: str = ""  # why the reference says nothing at these settings, and what to change

    def unjudged_if(self, condition: bool, reason: str) -> Row:
        """Return the row, without its verdict if `condition` holds. `reason` appears in the result's notes."""
        if not condition or self.verdict == UNJUDGED:
            return self
        return replace(self, verdict=UNJUDGED, why_unjudged=reason)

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
            "why_unjudged": self.why_unjudged,
        }


@dataclass(frozen=True)
class Result:
    """The output of an experiment: comparisons, plots, and remarks for the reader."""

    rows: tuple[Row, ...]
    figures: tuple[Figure, ...] = ()
    notes: tuple[str, ...] = ()

    @property
    def verdict(self) -> str:
        """Fail if a row failed, pass if one passed, else unjudged: there was nothing to compare with."""
        verdicts = [row.verdict for row in self.rows]
        if FAIL in verdicts:
            return FAIL
        return PASS if PASS in verdicts else UNJUDGED


def _notes_on_unjudged(rows: Sequence[Row]) -> Iterator[str]:
    """Yield a sentence for each reason that withheld a verdict, with the quantities that it concerns."""
    for reason in dict.fromkeys(row.why_unjudged for row in rows if row.why_unjudged):
        quantities = dict.fromkeys(row.quantity for row in rows if row.why_unjudged == reason)
        yield f"Not judged ({'; '.join(quantities)}): {reason}."


@dataclass(frozen=True)
class Experiment:
    """A claim from `papers`, and the simulation that tests it."""

    id: str
    title: str
    claim: str
    papers: tuple[Paper, ...]
    parameters: tuple[Parameter, ...]
    # Simulates with checked settings, and may report progress at any time. Call it through `result`.
    run: Callable[[Settings, Progress], Result]
    # Only for experiments defined in a protocol's package: the `id` after which lists show this one; "" for last.
    follows: str = ""
    # How the simulated protocol's parameters differ from those of a newly created network; "" if they do not. The text
    # completes the sentence in `result`, for example "a fixed difficulty".
    departures: str = ""

    def result(self, settings: Settings, progress: Progress) -> Result:
        """Call `run`, explain withheld verdicts in the notes, and name the `departures` there and in each figure."""
        result = self.run(settings, progress)
        result = replace(result, notes=(*result.notes, *_notes_on_unjudged(result.rows)))
        if not self.departures:
            return result
        note = f"Unlike a new network, these runs have {self.departures}."
        figures = tuple(replace(figure, footnotes=(*figure.footnotes, note)) for figure in result.figures)
        return Result(result.rows, figures, (*result.notes, note))

    def settings(self, chosen: Mapping[str, str | Value], *, seed: int = 1, quick: bool = False) -> Settings:
        """Return the defaults overridden by `chosen`, whose strings are parsed as user input. Raises ConfigError."""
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
