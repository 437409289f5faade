"""A schedule of `undo`: a ledger, limits, and the steps of its stories (`exams.ledger.branches`)."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import MempoolLimits
from raclette.exams.ledger import branches as steps
from raclette.exams.ledger.branches import Step
from raclette.lab.hunt import codec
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
class UndoSchedule:
    """See the module. `narrow`, `moving`: as `world.ground_of`."""

    protocol: str
    seed: int
    ledger: str = "bank"
    narrow: bool = False
    moving: bool = False
    limits: ChainLimits = field(default_factory=ChainLimits)
    pool: MempoolLimits = field(default_factory=MempoolLimits)
    steps: tuple[Step, ...] = ()

    @property
    def places(self) -> int:
        """One node."""
        return 1

    @property
    def lies(self) -> Mapping[int, str]:
        """Nobody lies."""
        return {}

    @property
    def parts(self) -> Sequence[Any]:
        """The steps."""
        return self.steps

    def with_parts(self, kept: Sequence[Any]) -> "UndoSchedule":
        """The same with only these steps."""
        return replace(self, steps=tuple(kept))

    def simpler(self) -> Iterator["UndoSchedule"]:
        """A plainer ledger, ordinary limits, fewer transactions."""
        if self.ledger != DEFAULT_LEDGER:
            yield replace(self, ledger=DEFAULT_LEDGER)
        if self.narrow or self.moving:
            yield replace(self, narrow=False, moving=False)
        for name, ordinary in (("limits", ChainLimits()), ("pool", MempoolLimits())):
            given = getattr(self, name)
            for key in codec.write(given):
                yield replace(self, **{name: replace(given, **{key: getattr(ordinary, key)})})
        for place, step in enumerate(self.steps):
            for lighter in _lighter(step):
                yield replace(self, steps=(*self.steps[:place], lighter, *self.steps[place + 1 :]))

    def describe(self) -> list[str]:
        """The limits, then a line for each step."""
        tight = {**codec.write(self.limits), **codec.write(self.pool)}
        return [
            f"one node on the ledger {self.ledger}" + ", little gas in a block" * self.narrow,
            "limits " + (", ".join(f"{key}={value}" for key, value in tight.items()) or "by default"),
            *(f"{number:>3}  {_words(step)}" for number, step in enumerate(self.steps)),
        ]

    def to_json(self) -> dict[str, Any]:
        """Inverse of `read_schedule`."""
        return {
            "seed": self.seed,
            "ledger": self.ledger,
            "narrow": self.narrow,
            "moving": self.moving,
            "limits": codec.write(self.limits),
            "pool": codec.write(self.pool),
            "steps": [codec.write(step, type(step).__name__.lower()) for step in self.steps],
        }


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


def read_schedule(protocol: str, values: Mapping[str, Any], path: str) -> UndoSchedule:
    """Raises ConfigError naming the key."""
    given = dict(values)
    parts: dict[str, Any] = {
        "limits": codec.read(ChainLimits, given.pop("limits", {}), f"{path}.limits"),
        "pool": codec.read(MempoolLimits, given.pop("pool", {}), f"{path}.pool"),
    }
    listed = given.pop("steps", ())
    if not isinstance(listed, list | tuple):
        raise ConfigError(f"{path}.steps: accepted is a list")
    parts["steps"] = tuple(codec.read_one_of(KINDS, step, f"{path}.steps[{n}]") for n, step in enumerate(listed))
    schedule = replace(codec.read(UndoSchedule, {**given, "protocol": protocol}, path), **parts)
    if schedule.ledger not in SAMPLES:
        raise ConfigError(f"{path}.ledger: {schedule.ledger!r} is unknown; accepted are {', '.join(SAMPLES)}")
    return schedule
