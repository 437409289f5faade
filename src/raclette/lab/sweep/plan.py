"""The cells of a sweep.

A cell's name hashes the scenario, Raclette's version and model, the values and the seed, so finished cells can be
reused. The user's own code is compared apart from the names, so that a refusal can name the edited file.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from hashlib import sha256
from importlib.resources import files
from itertools import product
from typing import Any

from raclette.lab.sweep.axes import Axis, Value
from raclette.primitives.errors import ConfigError
from raclette.sim.measured_code import MeasuredCode

# Cells of one sweep. Each leaves a row of about a kilobyte, and the plan is kept in memory.
CELLS_MAX = 1_000_000
# The models that are hashed into cells' names, the current one last. Add one when a default or a metric's definition
# changes, so that no folder mixes rows from before and after the change. A release alone leaves the names as they are.
MODELS = ("raclette 0.1.0", "raclette 0.1.0, model 2")
# Protocols, fidelities and liars whose results have changed since the last model, with the number of the change. Only
# the names of their sweeps change. Whole nodes ("full") once ran without the settings of deployed ones, and unequal
# "stake" that votes was once divided among all accounts.
REVISIONS = {"full": 1, "hotstuff": 1, "hybrid": 1, "private-chain": 1, "senate": 2, "stake": 1, "withhold-votes": 1}
# The suffixes that releases have given to the last model before today's revisions.
FORMER_REVISIONS = (
    ", senate 1",
    ", hybrid 1, senate 1",
    *map("".join, product(("", ", full 1"), ("", ", hotstuff 1"), ("", ", hybrid 1"), ("", ", senate 2"))),
)
_INTERNET = {"network": {"model": "internet-2019"}}
_SMALL_BLOCKS = {"workload": {"block_bytes": 250_000}}
# Tables that library scenarios had under earlier models, where they differ from today's; None if absent.
FORMER_TABLES: Mapping[str, Sequence[Mapping[str, Any]]] = {
    "ballot-two-thirds": [{"liars": [{"kind": "equivocate", "nodes": [node]}]} for node in (5, 0)],
    "ballot-partition-heals": [{"stake": {"kind": "zipf", "exponent": 1.0}}],
    "ballot-third-divided": [{"stake": {"kind": "zipf", "exponent": 1.0}}],
    "ballot-double-spenders": [
        {
            "nodes": 12,
            "metrics": ["height", "deepest-reorg", "stale-rate", "evidence", "finality-p50"],
            "stake": {"kind": "zipf", "exponent": 1.0},
            "workload": {"count": 40, "rate": 2, "mischief": 20},
            "liars": [{"kind": "equivocate", "nodes": [7]}],
            "faults": [{"kind": "partition", "at": "6s", "for": "15s", "groups": [[*range(6)], [*range(6, 12)]]}],
            "stop": {"seconds": 50},
        }
    ],
    "clock-skew": [
        {
            "faults": [
                {"kind": "skew-clock", "at": "5s", "for": "30s", "node": 1, "skew": "6s"},
                {"kind": "skew-clock", "at": "10s", "for": "20s", "node": 2, "skew": "-4s"},
                {"kind": "drift-clock", "at": "0s", "for": "40s", "node": 3, "drift": "0.5%"},
            ],
            "stop": {"seconds": 45, "settle": "600s"},
        }
    ],
    "ghost-fast-blocks": [
        _SMALL_BLOCKS,
        {**_SMALL_BLOCKS, **_INTERNET},
        {**_SMALL_BLOCKS, **_INTERNET, "protocol": {"name": "nakamoto", "fork_choice": "ghost", "block_interval_s": 2}},
    ],
    "nakamoto-private-double-spend": [{"metrics": ["height", "liars-blocks", "stale-rate", "deepest-reorg"]}],
    "pbft-twins": [{"network": None}],
    "pbft-withheld-votes": [{"liars": [{"kind": "withhold-votes", "nodes": 1}]}],
    "senate-silent": [{"faults": [{"kind": "partition", "at": "3s", "for": "3s", "groups": ["50%", "rest"]}]}],
    **{
        name: [_INTERNET, {**_INTERNET, "protocol": {"name": "nakamoto", **parameters}}]
        for name, parameters in (
            ("nakamoto-internet", {"block_interval_s": 600}),
            ("rich-and-poor-miners", {"block_interval_s": 15}),
        )
    },
}


@dataclass(frozen=True)
class Cell:
    """One run: the scenario with `values` at these paths, under `seed`."""

    name: str
    values: tuple[tuple[str, Value], ...]
    seed: int


@dataclass(frozen=True)
class Plan:
    """`scenario` is the file as read, before any value was changed. Every cell must run with `code`."""

    scenario: Mapping[str, Any]
    axes: tuple[Axis, ...]
    seeds: tuple[int, ...]
    cells: tuple[Cell, ...]
    code: MeasuredCode = field(default_factory=MeasuredCode)

    @property
    def name(self) -> str:
        """The hash of everything that is planned."""
        return sha256("".join(cell.name for cell in self.cells).encode()).hexdigest()[:16]


def check_size(axes: Sequence[Axis], seeds: Sequence[int]) -> None:
    """Raise ConfigError for a key on two axes, and for no runs or too many."""
    keys = [key for axis in axes for key in axis.keys]
    twice = sorted({key for key in keys if keys.count(key) > 1})
    if twice:
        raise ConfigError(f"--over {twice[0]}: occurs twice")
    if not seeds:
        raise ConfigError("--seeds: accepted is at least one")
    count = len(seeds)
    for axis in axes:
        count *= len(axis.values)
    if count > CELLS_MAX:
        raise ConfigError(f"the sweep has {count:,} runs; accepted are at most {CELLS_MAX:,}")


def combinations(axes: Sequence[Axis]) -> Iterator[tuple[tuple[str, Value], ...]]:
    """Yield every combination of values as pairs of key and value, the last axis fastest."""
    for combination in product(*(axis.settings() for axis in axes)):
        yield tuple(pair for pairs in combination for pair in pairs)


def make_plan(scenario: Mapping[str, Any], axes: Sequence[Axis], seeds: Sequence[int], model: str) -> Plan:
    """Plan every combination of values under every seed. Raises ConfigError."""
    check_size(axes, seeds)
    base = json.dumps([model, _with_former_title(scenario)], sort_keys=True, default=str)
    cells = []
    for values in combinations(axes):
        for seed in seeds:
            content = json.dumps([base, values, seed])
            cells.append(Cell(sha256(content.encode()).hexdigest()[:24], values, seed))
    return Plan(scenario, tuple(axes), tuple(seeds), tuple(cells))


def revisions_of(protocols: Iterable[str]) -> str:
    """Return the suffix of the model's name for a sweep with these keys of `REVISIONS`; others are ignored."""
    return "".join(f", {name} {REVISIONS[name]}" for name in sorted(REVISIONS.keys() & set(protocols)))


def former_forms(name: str, raw: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the earlier forms of the library scenario `name`, which is `raw` today."""
    forms = ({**raw, **tables} for tables in FORMER_TABLES.get(name, ()))
    return [{key: value for key, value in form.items() if value is not None} for form in forms]


def earlier_plan(plan: Plan, former: Sequence[Mapping[str, Any]], name: str) -> Plan | None:
    """Return the same sweep under an earlier model if its name is `name`, else None.

    `former` are earlier forms of the scenario, which are tried too.
    """
    given = (plan.scenario, *({**plan.scenario, "scenario": raw} for raw in former))
    models = (*MODELS, *(MODELS[-1] + suffix for suffix in FORMER_REVISIONS))
    plans = (make_plan(each, plan.axes, plan.seeds, model) for each, model in product(given, models))
    return next((replace(each, code=plan.code) for each in plans if each.name == name), None)


def has_current_model(rows: Iterable[Mapping[str, Any]]) -> bool:
    """Return whether rows without a model in their names all show by their columns that today's model measured them.

    Model 2 was in use before its suffix. It added the two counts below, and left an unmeasured latency empty.
    """
    measured = [row for row in rows if "p50_ms" in row]
    is_second = all(row["p50_ms"] is None or "blocks-made" in row or "unfinished" in row for row in measured)
    return is_second and MODELS[-1].endswith(", model 2")


def _with_former_title(given: Mapping[str, Any]) -> Mapping[str, Any]:
    """Restore the title that a library scenario first had, so that its sweep folders keep their cell names."""
    raw = given.get("scenario")
    former = json.loads((files("raclette.lab.sweep") / "former_titles.json").read_bytes())
    if not isinstance(raw, Mapping) or raw.get("title") not in former:
        return given
    return {**given, "scenario": {**raw, "title": former[raw["title"]]}}
