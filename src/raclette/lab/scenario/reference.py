"""`docs/scenarios.md`, written from the models and the kinds, so that it cannot lie."""

from collections.abc import Iterable, Sequence
from types import UnionType
from typing import Any, Literal, Union, get_args, get_origin

from pydantic import BaseModel, BeforeValidator
from pydantic.fields import FieldInfo

from raclette.lab.scenario.attacker import Attacker
from raclette.lab.scenario.contracts import Call, Contract
from raclette.lab.scenario.faults import fault_kinds
from raclette.lab.scenario.model import (
    Distribution,
    Fault,
    Liars,
    Machine,
    Network,
    Protocol,
    Scenario,
    Stop,
    Topology,
    Workload,
)
from raclette.lab.scenario.values import show_duration, show_rate, show_share
from raclette.protocols import PROTOCOLS
from raclette.sim.liars import LIARS

EXAMPLE = """# mine.toml
title = "Seven replicas, one of them slow, one of them lying"
nodes = 7
seeds = { first = 1, count = 3 }

[variables]
lateness = "200ms"

[protocol]
name = "pbft"
view_timeout_ms = 500

[network]
model = "constant"
latency = "10ms"

[workload]
count = 50
rate = 20
arrivals = "poisson"

[[liars]]
kind = "equivocate"
nodes = 1

[[faults]]
kind = "slow-disk"
at = "2s"
for = "1500ms"
node = 3
fsync = "$lateness"

[stop]
seconds = 5
"""

RACE = """# race.toml
fidelity = "instant"
protocol = "nakamoto"
checkers = ["fair-share"]
expect = "violates: fair-share"

[variables]
gamma = 0.5

[attacker]
strategy = "selfish"
share = 0.42
gamma = "$gamma"
blocks = 2500
"""

CALLS = """```toml
ledger = "evm"

[workload]
rate = 2

[workload.contracts]
vault = "Vault"

[[workload.calls]]
contract = "vault"
function = "deposit"
value = "5 ether"

[[workload.calls]]
contract = "vault"
function = "withdraw"
accounts = [1]
outcome = "reverts"
```
"""

_HEAD = f"""# Scenario files

A scenario says what is run, attacked, broken and asked: topology, protocol, [liars](words.md#the-lab), faults on a
timeline, checkers, when to stop, under which seeds. `raclette scenarios` lists those that come with Raclette, and
`raclette scenarios show NAME` prints one to start from.

```toml
{EXAMPLE}```

```console
$ raclette scenarios check mine.toml    # without running it
$ raclette sim mine.toml                            # about 3 seconds, for three seeds
$ raclette sim mine.toml --seeds 20 --out report    # about 10 seconds
$ raclette sim mine.toml --seed 7 --set variables.lateness=1s --set faults[0].node=0 --json
```

The terminal begins with the answer to the title, made of what happened in these runs. So does `report.html` in the
folder of `--out`: one file that opens anywhere, with figures below, and pictures and numbers of each beside it.

[Metrics](metrics.md) defines every number, and shows how to run a scenario from Python.

The same seed gives the same run, to the last event, on any machine. A mistake is told with file, line, path and what is
accepted: `mine.toml:30: faults[0].node: 9; accepted are 0 to 6`.

- **Durations, shares and rates** have their unit: `"250ms"`, `"1.5s"`, `"10min"`; `"30%"` or `0.3`; `"20Mbit/s"`.
- **Which nodes**: a list of numbers (from 0 on); how many, drawn from the seed; a share of the hash power or of the
  votes, drawn; or the name of a group of `[groups]`.
- **Variables**: `[variables] share = 0.3` makes `"$share"` mean 0.3 wherever a value may stand. One that nothing uses
  is an error, and so is one with the name of a key.
- **`--set`, and `--over` of [sweeps](sweeps.md)**, take a variable by its name and a key by its path: `stop.blocks`,
  `faults[2].node`.
- **A table that one key decides** may be written as that key's text: `network = "wan"` is `[network] model = "wan"`.
- **`expect = "violates: liveness"`** says that a run is meant to break something. `raclette sim` tells whether it came
  out so (`as_expected`), and still ends with exit code 1 if anything broke.

## See what happened

```console
$ raclette sim pbft-crash --explore         # the leader loses power, and the others go on
$ raclette sim nakamoto-selfish --explore   # about 5 seconds: a pool hides the blocks that it finds
```

This opens the run in the browser as a film: the nodes with their messages under way, the same as lines in time, and the
chain as each node has it, or two of them beside each other. Space plays and stops, the arrow keys go a step back and
on, `N` leads to the next turning point: a fork, a new leader, a lie, what broke. A click on a block shows what is in it
and who voted for it.

![A pool shows two blocks that it has hidden, and the work of an honest node is lost](img/film.png)

The page is one file, `pbft-crash-1.html` here; `--page run.html` gives it another name, and alone does not open it. It
needs neither Raclette nor a network: send it to somebody. `#1.5` behind its address opens it at that second. It works
at every fidelity; more than 400 nodes are shown by region. `raclette hunt pbft --replay 4711 --explore` shows what the
[hunt](hunting.md) has found.

## Fidelity

How much of a node is run.

**`full`**: whole nodes, up to some hundred.

**`engine`**: the protocol's engine at every node over a light chain, for hundreds of voters or thousands of miners. No
clients, ledger or liars; of the faults those on the wires, under votes also `crash`. Miners make `stop.blocks` blocks
of `workload.block_bytes` each, by default every ten minutes and with a `fixed` difficulty (`ema` if `half_life_s` or
`minimum_difficulty` is given);
parameters about transactions, money or finality are refused. Voters decide `stop.blocks` blocks of `workload.count`
transactions in all. `senate` cannot: its votes are weighed by the ledger.

**`instant`**: an attacker on proof of work against the honest, as the papers pose it: three engines (the attacker's
pool, the part [gamma](words.md#mining) of the honest who hear it first, the others), no network, thousands of blocks in
less than a second. Such a file has `[attacker]`, `[protocol]` and the keys before the first table, but those about
nodes, ledger and kernel. The checkers `common-prefix`, `chain-quality` and `attack-happened` (a run in which no block
was lost shows nothing) always watch; `fair-share` (the attacker has no more of the chain than of the hash power, by six
standard deviations) and `double-spend` (no payment is taken back) watch where `checkers` names them.

```toml
{RACE}```

```console
$ raclette sim race.toml    # exit code 1: the attack pays
```

This page is generated from the code (`make docs`).
"""

_SECTIONS: tuple[tuple[str, type[BaseModel], str], ...] = (
    ("[protocol]", Protocol, ""),
    ("[network]", Network, ""),
    ("[topology]", Topology, ""),
    ("[machine]", Machine, ""),
    ("[hash-power], [stake]", Distribution, ""),
    ("[workload]", Workload, ""),
    ("[workload.contracts]", Contract, ""),
    ("[[workload.calls]]", Call, "calls"),
    ("[[liars]]", Liars, "liars"),
    ("[[faults]]", Fault, "faults"),
    ("[stop]", Stop, ""),
    ("[attacker]", Attacker, ""),
)
_TYPES = {
    "parse_duration": "duration",
    "parse_seconds": "seconds or duration",
    "parse_share": "share",
    "_read_power": "share",
    "_read_gamma": "share",
    "parse_rate": "rate",
    "_read_outputs": "integer or list",
    "_read_amount": "integer or text",
    "_read_slowness": "integer or list",
    "_read_nodes": "nodes",
    "_read_seeds": "seeds",
    "_read_warm_up": "integer or duration",
}
_SHOWN = {"duration": show_duration, "seconds or duration": show_duration, "share": show_share, "rate": show_rate}
_PLAIN = {int: "integer", str: "text", bool: "true or false", float: "number"}


def reference() -> str:
    """The whole page, in Markdown."""
    simple = [(n, f) for n, f in Scenario.model_fields.items() if not _is_section(f)]
    parts = [_HEAD, "## The file\n\nThese keys stand before the first table.\n", _rows(simple)]
    for title, model, more in _SECTIONS:
        parts.append(f"## `{title}`\n\n{_doc(model)}\n")
        parts.append(_rows((name, field) for name, field in model.model_fields.items() if not _is_section(field)))
        if more == "calls":
            parts.append(CALLS)
        if more == "liars":
            parts += [_claims(), _liars()]
        if more == "faults":
            parts.append(_faults())
    return "\n".join(parts)


def _doc(model: type[BaseModel]) -> str:
    return " ".join((model.__doc__ or "").split())


def _is_section(field: FieldInfo) -> bool:
    kinds = [field.annotation, *get_args(field.annotation)]
    return any(isinstance(kind, type) and issubclass(kind, BaseModel) for kind in kinds)


def _rows(fields: Iterable[tuple[str, FieldInfo]]) -> str:
    lines = ["| key | type | default | meaning |", "|---|---|---|---|"]
    for name, field in fields:
        kind = _type(field.annotation, field.metadata)
        lines.append(f"| `{field.alias or name}` | {kind} | {_default(field, kind)} | {_cell(field.description)} |")
    return "\n".join(lines) + "\n"


def _cell(text: str | None) -> str:
    return (text or "").replace("|", "\\|")


def _default(field: FieldInfo, kind: str) -> str:
    if field.is_required():
        return "required"
    value: Any = field.get_default(call_default_factory=True)
    if value is None or value in ((), "", {}):
        return ""
    if kind in _SHOWN:
        return f"`{_SHOWN[kind](value)}`"
    if isinstance(value, tuple):
        value = value[0]
    return f"`{str(value).lower() if isinstance(value, bool) else value}`"


def _type(annotation: Any, metadata: Sequence[Any]) -> str:
    """What one writes there."""
    for each in metadata:
        if isinstance(each, BeforeValidator) and getattr(each.func, "__name__", "") in _TYPES:
            return _TYPES[each.func.__name__]
    if hasattr(annotation, "__metadata__"):
        return _type(annotation.__origin__, annotation.__metadata__)
    origin, inner = get_origin(annotation), get_args(annotation)
    if origin is Literal:
        return ", ".join(f"`{choice}`" for choice in inner)
    if origin in (UnionType, Union):
        return " or ".join(_type(part, ()) for part in inner if part is not type(None))
    if origin is tuple:
        return f"list of {_type(inner[0], ())}"
    if origin is dict:
        return f"table of {_type(inner[1], ())}"
    return _PLAIN.get(annotation, "value")


def _claims() -> str:
    claims = {name: protocol.declared.claim for name, protocol in PROTOCOLS.items()}
    rows = "".join(f"| `{name}` | {claim.text} |\n" for name, claim in claims.items() if claim)
    return (
        "How many liars a protocol claims to bear. More are refused, unless `--beyond` (or `beyond = true`) says that "
        "they are meant; the report says so too.\n\n| protocol | claims to bear |\n|---|---|\n" + rows
    )


def _liars() -> str:
    lines = ["| kind | what it does | for | parameters |", "|---|---|---|---|"]
    for kind in LIARS.values():
        parameters = "; ".join(f"`{name}` ({p.default}): {p.meaning}" for name, p in kind.parameters.items())
        protocols = [name for name in PROTOCOLS if kind.fits(name)] if kind.suits else []
        fitting = ", ".join((*protocols, *kind.ledgers)) or "all"
        lines.append(f"| `{kind.name}` | {_cell(kind.summary)} | {fitting} | {_cell(parameters)} |")
    return (
        "A parameter that ends in `_ms` or `_ppm` may be written without that ending, and then with its unit: "
        '`delay = "300ms"`.\n\n' + "\n".join(lines) + "\n"
    )


def _faults() -> str:
    words = {True: "yes", False: "no", None: "depends"}
    lines = ["| kind | what goes wrong | keys | on real processes |", "|---|---|---|---|"]
    for kind in fault_kinds().values():
        keys = ", ".join(f"`{key}`" + ("" if field.required else "?") for key, field in kind.keys.items())
        nodes = " or `nodes`" if kind.unfolds else ""
        lines.append(f"| `{kind.name}` | {_cell(kind.summary)} | {keys}{nodes} | {words[kind.on_processes]} |")
    return (
        "\n".join(lines)
        + '\n\nA key with "?" may be left out. `groups` is a list of at least two: lists of node numbers, '
        'how many, shares as `"50%"`, or `"rest"`; '
        "numbers and shares take the lowest nodes that no list names.\n"
    )
