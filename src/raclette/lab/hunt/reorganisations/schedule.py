"""A schedule of `undo`: a ledger, limits, and the steps of its stories (`exams.ledger.branches`)."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import MempoolLimits
from raclette.exams.ledger import branches as steps
from raclette.exams.ledger.branches import Step
from raclette.lab.hunt import codec
from raclette.lab.hunt.tactic import Schedule
from raclette.ledgers import DEFAULT_LEDGER
from raclette.ledgers.samples import SAMPLES
from raclette.primitives.errors import ConfigError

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
    """Inputs of an `undo` run; see `world.ground_of` for `narrow` and `moving`."""

    protocol: str
    seed: int
    ledger: str = "bank"
    narrow: bool = False
    moving: bool = False
    limits: ChainLimits = field(default_factory=ChainLimits)
    pool: MempoolLimits = field(default_factory=MempoolLimits)
    steps: tuple[Step, ...] = field(default=(), metadata={codec.FAMILY: KINDS})
    parts_field = "steps"

    def simpler(self) -> Iterator["UndoSchedule"]:
        """Yield copies with the default ledger, default limits, or fewer transactions."""
        if self.ledger != DEFAULT_LEDGER:
            yield replace(self, ledger=DEFAULT_LEDGER)
        if self.narrow or self.moving:
            yield replace(self, narrow=False, moving=False)
        for name, ordinary in (("limits", ChainLimits()), ("pool", MempoolLimits())):
            given = getattr(self, name)
            for key in codec.write(given):
                yield replace(self, **{name: replace(given, **{key: getattr(ordinary, key)})})
        yield from self.with_one_simpler(_lighter)

    def describe(self) -> list[str]:
        tight = {**codec.write(self.limits), **codec.write(self.pool)}
        return [
            f"one node on the ledger {self.ledger}" + ", little gas in a block" * self.narrow,
            "limits " + (", ".join(f"{key}={value}" for key, value in tight.items()) or "by default"),
            *(f"{number:>3}  {_words(step)}" for number, step in enumerate(self.steps)),
        ]

    def to_json(self) -> dict[str, Any]:
        """Write all fields but the protocol, on which the run does not depend."""
        values = codec.write(self) | {"ledger": self.ledger, "narrow": self.narrow, "moving": self.moving}
        del values["protocol"]
        return values

    def check(self, path: str) -> None:
        if self.ledger not in SAMPLES:
            raise ConfigError(f"{path}.ledger: {self.ledger!r} is unknown; accepted are {', '.join(SAMPLES)}")


def _lighter(step: Any) -> Iterator[Step]:
    numbers: tuple[int, ...] = getattr(step, "numbers", ())
    for place in range(len(numbers)):
        yield replace(step, numbers=(*numbers[:place], *numbers[place + 1 :]))
    plain: Mapping[str, Any] = {"late": False, "own": False, "most": 0}
    for name, value in plain.items():
        if getattr(step, name, value) != value:
            yield replace(step, **{name: value})


def _words(step: Step) -> str:
    kind, *said = codec.write(step, type(step).__name__.lower()).items()
    return " ".join((f"{kind[1]:<8}", *(f"{key}={value}" for key, value in said))).rstrip()


read_schedule = UndoSchedule.from_json
