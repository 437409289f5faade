"""Parser of a scenario's `[[faults]]`, derived from the dataclasses of `sim.faults`.

Each dataclass is a *kind* of fault. Its fields become TOML keys, with parsers chosen by name and type, so that a new
kind usually needs no code here. `lasting` is written `for`; shares (`_ppm`) and durations (`_ns`) lose their suffix.

`plan_faults` turns each entry (`FaultSection`, whose common keys are parsed already) into `FaultPlan`s. For example, a
crash with `nodes = [1, 2]` and `repeat = 3` gives six plans, each with one `node`. Plans serve both the simulator and
the *testbed*, which runs a scenario on real processes.

Each parser (*reader*) takes the TOML `value`, the key's `path` for errors, and `nodes`. A parameter `nodes` is always
the scenario's number of nodes, whereas the key `nodes` (`fault.nodes`) selects the affected ones.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import MISSING, dataclass, fields
from functools import lru_cache
from types import MappingProxyType
from typing import Any, Literal, get_args, get_origin, get_type_hints

from raclette.lab.scenario.model import SLOWNESS_MAX
from raclette.lab.scenario.model import Fault as FaultSection
from raclette.lab.scenario.nodes import STREAM_FAULTS, choose
from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.values import DURATION_ACCEPTED, MILLION, SHARE_ACCEPTED, parse_duration, parse_share
from raclette.primitives.randomness import Random
from raclette.primitives.spelling import accepted_are, quoted
from raclette.sim.faults import FAULTS, Fault

# Fields that are in nanoseconds, although their names lack the suffix `_ns`.
_DURATION_FIELDS = frozenset({"extra", "fsync", "skew"})
# Fields that may be negative.
_SIGNED_FIELDS = frozenset({"skew", "drift_ppm"})
_NODE_FIELDS = frozenset({"node", "a", "b"})  # node numbers; `a` and `b` are the ends of a link
# Fields of every kind, which `FaultSection` has parsed already.
_COMMON_FIELDS = frozenset({"at", "lasting"})
REST = "rest"


@dataclass(frozen=True)
class FaultField:
    """A TOML `key` of a kind of fault, and the `name` of its field in the dataclass.

    `accepted` describes the valid values for errors. `read(value, path, nodes)` parses one, or raises ScenarioError.
    """

    key: str
    name: str
    required: bool
    default: Any  # `dataclasses.MISSING` if the field is required or has a default factory
    accepted: str
    read: Callable[[Any, str, int], Any]


@dataclass(frozen=True)
class FaultKind:
    """A kind of fault. `on_processes` says whether the testbed can inject it; None if that depends on its values."""

    name: str
    summary: str
    cls: type[Any]  # the simulator's dataclass
    keys: Mapping[str, FaultField]
    on_processes: bool | None

    @property
    def unfolds(self) -> bool:
        """Whether a fault of this kind affects a single node, so that the key `nodes` expands to one for each."""
        return "node" in self.keys

    @property
    def takes_nodes(self) -> bool:
        """Whether it accepts the key `nodes`: as one fault per node, or as one fault with a field `nodes`."""
        return self.unfolds or "nodes" in self.keys

    @property
    def must_end(self) -> bool:
        """Whether the kind requires `for`."""
        return next(each for each in fields(self.cls) if each.name == "lasting").default is MISSING


@dataclass(frozen=True)
class FaultPlan:
    """One fault with all random choices made. Times are in ns; `path` is the key that it came from."""

    kind: str
    at: int
    lasting: int  # 0: permanent
    fields: Mapping[str, Any]  # the dataclass's other arguments, by field name
    path: str

    @property
    def fault(self) -> Fault:
        """The simulator's fault object."""
        cls: Any = FAULTS[self.kind]
        made: Fault = cls(at=self.at, lasting=self.lasting, **self.fields)
        return made


@lru_cache(maxsize=1)
def fault_kinds() -> Mapping[str, FaultKind]:
    """Return all kinds by name, in the simulator's order."""
    kinds = {}
    for name, cls in FAULTS.items():
        # The class's docstring becomes the help text, reworded to use the TOML keys.
        summary = " ".join((cls.__doc__ or "").split()).replace("`lasting`", "`for`").replace("` ns", "`")
        keys = _fields_by_key(cls)
        for key, field in keys.items():
            summary = summary.replace(f"`{field.name}`", f"`{key}`")
        on_processes = vars(cls).get("on_processes")  # a property if it depends on the fault's values
        kinds[name] = FaultKind(name, summary, cls, keys, on_processes if isinstance(on_processes, bool) else None)
    return MappingProxyType(kinds)


def _fields_by_key(cls: Any) -> dict[str, FaultField]:
    hints = get_type_hints(cls)
    keys = {}
    for each in fields(cls):
        if each.name in _COMMON_FIELDS:
            continue
        accepted, read = _reader_for_field(each.name, hints[each.name])
        required = each.default is MISSING and each.default_factory is MISSING
        key = each.name.removesuffix("_ppm").removesuffix("_ns")
        keys[key] = FaultField(key, each.name, required, each.default, accepted, read)
    return keys


def _reader_for_field(name: str, hint: Any) -> tuple[str, Callable[[Any, str, int], Any]]:
    """Return a description of the accepted values, and their parser. The first matching rule applies."""
    if name in _NODE_FIELDS:
        return "a node number", _read_node
    if name == "times":  # a slowdown factor
        return f"an integer from 1 to {SLOWNESS_MAX:,}", _read_slowdown
    if name == "groups":
        return 'groups of nodes: lists of node numbers, counts, shares, or "rest"', _read_groups
    if get_origin(hint) is tuple:
        return "a list of node numbers", lambda value, path, nodes: _read_node_list(value, path, nodes)
    if get_origin(hint) is Literal:
        return " or ".join(f'"{item}"' for item in get_args(hint)), _choice_reader(get_args(hint))
    signed = name in _SIGNED_FIELDS
    if name.endswith("_ppm"):
        return SHARE_ACCEPTED, _reader_from(lambda value: parse_share(value, negative=signed))
    if name in _DURATION_FIELDS or name.endswith("_ns"):
        return DURATION_ACCEPTED, _reader_from(lambda value: parse_duration(value, negative=signed))
    names = {int: "an integer", bool: "true or false", str: "text"}
    return names.get(hint, "a value"), _type_reader(hint, names.get(hint, "a value"))


def _reader_from(parse: Callable[[Any], Any]) -> Callable[[Any, str, int], Any]:
    def read(value: Any, path: str, nodes: int) -> Any:
        try:
            return parse(value)
        except ValueError as error:
            raise ScenarioError(path, str(error)) from None

    return read


def _choice_reader(choices: Sequence[Any]) -> Callable[[Any, str, int], Any]:
    def read(value: Any, path: str, nodes: int) -> Any:
        if value not in choices:
            raise ScenarioError(path, f"{quoted(value)}; accepted are {', '.join(map(str, choices))}")
        return value

    return read


def _type_reader(hint: Any, name: str) -> Callable[[Any, str, int], Any]:
    def read(value: Any, path: str, nodes: int) -> Any:
        if type(value) is not hint:
            raise ScenarioError(path, f"{quoted(value)}; accepted is {name}")
        return value

    return read


def _read_node(value: Any, path: str, nodes: int) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value < nodes:
        raise ScenarioError(path, f"{quoted(value)}; accepted are 0 to {nodes - 1}")
    return value


def _read_slowdown(value: Any, path: str, nodes: int) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or not 1 <= value <= SLOWNESS_MAX:
        raise ScenarioError(path, f"{quoted(value)}; accepted is an integer from 1 to {SLOWNESS_MAX:,}")
    return value


def _read_node_list(value: Any, path: str, nodes: int) -> tuple[int, ...]:
    if not isinstance(value, list) or not value:
        raise ScenarioError(path, f"{quoted(value)}; accepted is a list of node numbers, 0 to {nodes - 1}")
    return tuple(_read_node(node, f"{path}[{index}]", nodes) for index, node in enumerate(value))


def _read_groups(value: Any, path: str, nodes: int) -> tuple[tuple[int, ...], ...]:
    """Parse a partition's sides. Lists reserve their nodes first; then the others take the lowest free ones in turn.

    With 5 nodes, `[2, [0], "rest"]` gives (1, 2), (0,), (3, 4). A share is of the number of all nodes, rounded down.
    """
    if not isinstance(value, list) or len(value) < 2:
        raise ScenarioError(
            path, 'give a list of at least two groups; each is a list of node numbers, a count, "30%" or "rest"'
        )
    explicit_groups = [
        _read_node_list(group, f"{path}[{i}]", nodes) if isinstance(group, list) else ()
        for i, group in enumerate(value)
    ]
    taken = [node for group in explicit_groups for node in group]
    if len(set(taken)) != len(taken):
        raise ScenarioError(path, "one node is in two groups")
    free = [node for node in range(nodes) if node not in set(taken)]
    groups: list[tuple[int, ...]] = []
    for index, group in enumerate(value):
        size = _group_size(group, f"{path}[{index}]", nodes, len(free))
        groups.append(explicit_groups[index] or tuple(free[:size]))
        free = free[size:]
    return tuple(groups)


def _group_size(group: Any, path: str, nodes: int, free: int) -> int:
    """Return how many free nodes the group takes."""
    if isinstance(group, list):
        return 0
    if group == REST:
        size = free
    elif isinstance(group, int) and not isinstance(group, bool):
        size = group
    else:
        share: int = _reader_from(parse_share)(group, path, nodes)
        size = share * nodes // MILLION
    if not 1 <= size <= free:
        raise ScenarioError(
            path,
            f"the group {group!r} would have {size} nodes; a group needs at least 1, "
            f"and can take at most the {free} that are in no other group",
        )
    return size


def plan_faults(
    faults: Sequence[FaultSection], nodes: int, weights: Sequence[int], groups: Mapping[str, Sequence[int]], seed: int
) -> list[FaultPlan]:
    """Return the faults in the entries' order, with `nodes` and `repeat` expanded. Raises ScenarioError.

    `weights` is each node's voting power, to which a selection such as "30%" refers. `groups` are the scenario's named
    lists of nodes. Repetitions begin `every` ns apart, and the faults of one repetition's nodes `stagger` ns apart.
    """
    plans: list[FaultPlan] = []
    for index, fault in enumerate(faults):
        path = f"faults[{index}]"
        kind = fault_kinds().get(fault.kind)
        if kind is None:
            raise ScenarioError(f"{path}.kind", f"{fault.kind!r} is unknown; {accepted_are(fault.kind, fault_kinds())}")
        values = _read_details(kind, fault, path, nodes)
        for repetition in range(fault.repeat):
            at = fault.at + repetition * fault.every
            chosen: tuple[int, ...] = ()
            if fault.nodes is not None:
                # Each repetition of each entry has its own random stream, so that the draws do not affect each other.
                random = Random(seed, STREAM_FAULTS << 32 | index << 16 | repetition)
                chosen = choose(
                    fault.nodes,
                    eligible=range(nodes),
                    weights=weights,
                    groups=groups,
                    random=random,
                    path=f"{path}.nodes",
                )
            if fault.nodes is not None and kind.unfolds:
                for step, node in enumerate(chosen):
                    arguments = {**values, "node": node}
                    plans.append(FaultPlan(fault.kind, at + step * fault.stagger, fault.lasting, arguments, path))
            elif chosen or fault.nodes is None:  # an empty selection, as from a small share, gives no fault
                arguments = {**values, "nodes": chosen} if chosen else values
                plans.append(FaultPlan(fault.kind, at, fault.lasting, arguments, path))
    return plans


def _read_details(kind: FaultKind, fault: FaultSection, path: str, nodes: int) -> dict[str, Any]:
    """Parse the keys that are specific to the kind (`fault.details`), and return their values by field name."""
    has_nodes = fault.nodes is not None
    if has_nodes and not kind.takes_nodes:
        accepted = ", ".join(kind.keys) or "no other key"
        raise ScenarioError(f"{path}.nodes", f"does not apply to {kind.name!r}, which takes {accepted}")
    if fault.stagger and not (has_nodes and kind.unfolds):
        raise ScenarioError(
            f"{path}.stagger",
            "is the delay between the faults of several nodes, "
            "so it applies only if the key `nodes` creates one fault per node; remove it",
        )
    values = {}
    for key, value in fault.details.items():
        if key not in kind.keys:
            kind_keys = [*kind.keys, *(["nodes"] if kind.unfolds else [])]
            accepted = accepted_are(key, ["at", "for", *kind_keys, "repeat", "every"])
            raise ScenarioError(f"{path}.{key}", f"unknown for {kind.name!r}; {accepted}")
        if key == "node" and has_nodes:
            raise ScenarioError(f"{path}.node", "cannot be combined with nodes; remove one of the two keys")
        values[kind.keys[key].name] = kind.keys[key].read(value, f"{path}.{key}", nodes)
    for key, field in kind.keys.items():
        # The key `nodes` stands in for a required `node`, which `plan_faults` fills in.
        if field.required and field.name not in values and not (key == "node" and has_nodes):
            raise ScenarioError(f"{path}.{key}", f"is missing; accepted is {field.accepted}")
    if not fault.lasting and kind.must_end:
        raise ScenarioError(f"{path}.for", f"is missing; accepted is {DURATION_ACCEPTED}")
    return values
