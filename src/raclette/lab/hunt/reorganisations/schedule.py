"""Schedule of the tactic `undo`, the randomised test of reorganisations: the input of one seed's run.

It has a ledger (the application that executes transactions), limits, and the steps that one node goes through, which
`exams.ledger.branches` defines. A failing schedule is shrunk by removing steps and through `simpler`, and stored as
JSON. `codec.write` returns the fields of a dataclass that differ from their defaults.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import MempoolLimits
from raclette.exams.ledger import branches as steps
from raclette.exams.ledger.branches import Step
from raclette.lab.hunt import codec
from raclette.lab.hunt.tactic import Schedule, format_pairs, with_one_removed
from raclette.ledgers import DEFAULT_LEDGER
from raclette.ledgers.samples import SAMPLES
from raclette.primitives.errors import ConfigError

# The classes of steps, by their names in JSON.
KINDS: Mapping[str, type[Any]] = {
    kind.__name__.lower(): kind
    for kind in (
        steps.Send,
        steps.Relay,
        steps.Make,
        steps.Spoil,
        steps.Adopt,
        steps.Settle,
        steps.Prove,
        steps.Restart,
        steps.Look,
        steps.Examine,
        steps.Compare,
    )
}


@dataclass(frozen=True)
class UndoSchedule(Schedule):
    """Inputs of an `undo` run. `narrow` gives blocks very little gas; `moving` lets the base fee follow demand."""

    protocol: str
    seed: int
    ledger: str = DEFAULT_LEDGER
    narrow: bool = False
    moving: bool = False
    limits: ChainLimits = field(default_factory=ChainLimits)
    pool: MempoolLimits = field(default_factory=MempoolLimits)
    steps: tuple[Step, ...] = field(default=(), metadata={codec.FAMILY: KINDS})
    parts_field = "steps"  # the field from which shrinking removes items
    uses_protocol = False  # the run is the same for every protocol

    def simpler(self) -> Iterator[UndoSchedule]:
        """Yield copies with the default ledger, default limits, or fewer transactions."""
        if self.ledger != DEFAULT_LEDGER:
            yield replace(self, ledger=DEFAULT_LEDGER)
        if self.narrow or self.moving:
            yield replace(self, narrow=False, moving=False)
        for name, defaults in (("limits", ChainLimits()), ("pool", MempoolLimits())):
            current = getattr(self, name)
            for key in codec.write(current):
                yield replace(self, **{name: replace(current, **{key: getattr(defaults, key)})})
        yield from self.with_one_simpler(_simpler_steps)

    def describe(self) -> list[str]:
        changed_limits = {**codec.write(self.limits), **codec.write(self.pool)}
        return [
            f"one node on the ledger {self.ledger}" + ", little gas in a block" * self.narrow,
            "limits " + (format_pairs(changed_limits, ", ") or "by default"),
            *(f"{number:>3}  {_describe_step(step)}" for number, step in enumerate(self.steps)),
        ]

    def to_json(self) -> dict[str, Any]:
        # These three are written even if they have their default values.
        return super().to_json() | {"ledger": self.ledger, "narrow": self.narrow, "moving": self.moving}

    def check(self, path: str) -> None:
        if self.ledger not in SAMPLES:
            raise ConfigError(f"{path}.ledger: {self.ledger!r} is unknown; accepted are {', '.join(SAMPLES)}")


def _simpler_steps(step: Any) -> Iterator[Step]:
    """Yield copies of a step with one transaction fewer in `numbers`, or one option of `Make` reset to its default."""
    yield from (replace(step, numbers=rest) for rest in with_one_removed(getattr(step, "numbers", ())))
    # By default a block arrives at once, is not built by the tested node, and has no limit on its transactions.
    defaults: Mapping[str, Any] = {"late": False, "own": False, "most": 0}
    for name, value in defaults.items():
        if getattr(step, name, value) != value:
            yield replace(step, **{name: value})


def _describe_step(step: Step) -> str:
    values = codec.write(step)
    return f"{type(step).__name__.lower():<8} {format_pairs(values)}".rstrip()
