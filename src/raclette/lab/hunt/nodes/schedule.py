"""The input (*schedule*) of one randomised fault test of whole simulated nodes, with its shrinking and its JSON form.

When a run fails, the shrinker looks for a smaller schedule that still fails. It removes `parts` through `with_parts`,
and tries the variants from `simpler`. A variant must not fail for a new reason, which explains the exceptions here.

- *Liars* are Byzantine nodes, *observers* are nodes that do not vote, and an *engine* is a node's consensus code.
- `config.changes` are the planned changes of the validator set.
- A *restore* is a fault in which a node loses its database, and with it the record of its votes. It signs again only
  after a *renewal*, a change that names it. A later fault may bring its old machine back (a *return*).
- If `config.core` lists nodes, only those must have caught up at the end.

Times are in ns. A `path` is a position in the JSON, such as "schedule.faults.0", for error messages.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import MISSING, dataclass, fields, replace
from typing import Any, Self

from raclette.lab.hunt import codec
from raclette.lab.hunt.nodes.engine_errors import TRANSIENT, EngineError
from raclette.lab.hunt.nodes.lost_seats import survives_losses, without_needless_renewals
from raclette.lab.hunt.tactic import Schedule, format_pairs, with_one_key_removed, with_one_removed, with_one_replaced
from raclette.ledgers import DEFAULT_LEDGER
from raclette.ledgers.samples import ONE_OUTPUT
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.config import SimConfig, cautions
from raclette.sim.faults import Move, SignAgain, fault_from_json, fault_to_json
from raclette.sim.liars import LiarSpec
from raclette.sim.liars.moves import Move as PlanMove
from raclette.sim.liars.planned import plan_of, spec_of
from raclette.sim.usage.plan import NO_USAGE

# Fields of `SimConfig` that `to_json` encodes separately.
_SPECIAL_FIELDS = ("faults", "liars", "workload", "network", "changes", "usage", "settings")


@dataclass(frozen=True)
class NodeSchedule(Schedule):
    """A simulation's `config`, and the exceptions (`errors`) to inject into its engines.

    All public methods implement the interface `Schedule`. `places` and `lies` describe the nodes for reports.
    """

    config: SimConfig
    errors: tuple[EngineError, ...] = ()

    @property
    def protocol(self) -> str:
        return self.config.protocol

    @property
    def seed(self) -> int:
        return self.config.seed

    @property
    def places(self) -> int:
        """The number of nodes."""
        return self.config.nodes

    @property
    def lies(self) -> Mapping[int, str]:
        """The kind of each liar, by node number."""
        return {node: spec.name for node, spec in self.config.liars.items()}

    @property
    def _has_operator_procedure(self) -> bool:
        """Whether an operator lets a node sign again by hand (`db sign-again`), or moves a node to another machine.

        Such a run is not shrunk, since a part of the procedure may fail even without a bug.
        """
        return any(isinstance(fault, SignAgain | Move) for fault in self.config.faults)

    @property
    def parts(self) -> Sequence[Any]:
        """Faults, engine errors, then liars (as their numbers)."""
        return () if self._has_operator_procedure else (*self.config.faults, *self.errors, *sorted(self.config.liars))

    def with_parts(self, kept: Sequence[Any]) -> NodeSchedule:
        """Return a copy with only these `parts`, which are told apart by type, and without what needs the others."""
        if self._has_operator_procedure:
            return self
        faults = tuple(part for part in kept if not isinstance(part, int | EngineError))
        liars = {part: self.config.liars[part] for part in kept if isinstance(part, int)}
        errors = (part for part in kept if isinstance(part, EngineError))
        # A TRANSIENT error strikes at `error.node`. Any other is caused by that node's messages, and makes the honest
        # nodes ignore it, so it is kept only while that node is a liar.
        kept_errors = tuple(error for error in errors if error.how in TRANSIENT or error.node in liars)
        config = replace(self.config, faults=faults, liars=liars)
        # A renewal, or the return of a node's old machine, is valid only after its restore, and is removed with it.
        if config.restores != self.config.restores:
            # `returns_without_loss` lists the returns whose restore is gone.
            faults = tuple(fault for fault in faults if fault not in config.returns_without_loss)
            config = replace(config, faults=faults, changes=tuple(without_needless_renewals(config)))
        return NodeSchedule(config, kept_errors)

    def simpler(self) -> Iterator[NodeSchedule]:
        if self._has_operator_procedure:
            return iter(())
        valid = (schedule for schedule in self._simpler_candidates() if is_valid(schedule.config))
        # Removing a renewal may let a later restore cost the quorum. That halt would not be the failure being shrunk.
        # `survives_losses` predicts whether enough validators can still sign at all times.
        if self.config.restores and self.config.changes and survives_losses(self.config):
            return (schedule for schedule in valid if survives_losses(schedule.config))
        return valid

    def _simpler_candidates(self) -> Iterator[NodeSchedule]:
        """Yield schedules that are simpler in one way each; some may be invalid."""
        config, load = self.config, self.config.workload
        yield from self._simpler_plans()
        # Drop the last change, unless it may be half of a pair: a change whose `rules` names a version that the nodes
        # do not know halts them, and the change after it lets them continue.
        if config.changes and not any(change.rules for change in config.changes[-2:]):
            yield self._with_config(changes=config.changes[:-1])
        # The retention windows of pruning and snapshots depend on each other, so none of them is removed.
        windows = {setting for setting in config.settings if setting.name.startswith("limits.retention.")}
        yield from (
            self._with_config(settings=rest) for rest in with_one_removed(config.settings) if windows <= {*rest}
        )
        yield from (self._with_config(usage=usage) for usage in config.usage.simpler())  # extra clients
        if load.mischief:  # attacks by clients
            yield self._with_config(workload=replace(load, mischief=0))
        if load.hasty:  # clients that send several transactions at once, out of order
            yield self._with_config(workload=replace(load, hasty=False))
        if load.count > 1:
            yield self._with_config(workload=replace(load, count=load.count // 2))
        if load.poisson or load.values != "uniform":
            yield self._with_config(workload=replace(load, poisson=False, values="uniform"))
        if load.outputs != ONE_OUTPUT:  # payments with several receivers
            yield self._with_config(workload=replace(load, outputs=ONE_OUTPUT))
        if config.ledger != DEFAULT_LEDGER and config.usage == NO_USAGE:
            yield self._with_config(ledger=DEFAULT_LEDGER, workload=replace(load, outputs=ONE_OUTPUT))
        # Reset one field at a time to its default in `SimConfig`.
        for name, simplest in (
            ("network", "lan"),
            ("topology", "full"),
            ("fsync_us", 200),
            ("cpu_us", 0),
            ("hash_shares", ()),
            ("slowness", ()),
            ("odd_nodes", ()),
        ):
            if getattr(config, name) != simplest:
                yield self._with_config(**{name: simplest})
        yield from self._fewer_nodes()
        if config.duration > SECOND:
            yield self._with_config(duration=config.duration // 2)
        yield from (self._with_config(parameters=rest) for rest in with_one_key_removed(config.parameters))
        yield from (
            self._with_config(faults=faults) for faults in with_one_replaced(config.faults, _with_half_duration)
        )

    def _simpler_plans(self) -> Iterator[NodeSchedule]:
        """Yield copies in which the liars with one plan lack a move, and then a key of a move."""
        liars = self.config.liars
        for spec in dict.fromkeys(liars.values()):
            plan = plan_of(spec)
            for simpler in (*with_one_removed(plan), *with_one_replaced(plan, _with_one_default)):
                yield self._with_config(liars={n: spec_of(simpler) if own == spec else own for n, own in liars.items()})

    def _with_config(self, **overrides: Any) -> NodeSchedule:
        return NodeSchedule(replace(self.config, **overrides), self.errors)

    def _fewer_nodes(self) -> Iterator[NodeSchedule]:
        """Yield a copy with one observer made a voter, and one without the last node if nothing refers to it."""
        config = self.config
        if config.changes or config.core or config.odd_nodes:  # these name nodes by number
            return
        last = config.nodes - 1
        referenced_nodes = {node for fault in config.faults for node in fault.involved}
        referenced_nodes |= {error.node for error in self.errors}
        referenced_nodes |= {setting.node for setting in config.settings}
        referenced_nodes |= {restore.source for restore in config.restores}  # the node whose data is copied
        if config.observers:
            yield self._with_config(observers=config.observers - 1)
        # `last` is also the number of nodes that remain. They must be at least 4, and at least 3f + 1 for f liars.
        if (
            last >= 4
            and last not in referenced_nodes
            and last not in config.liars
            and len(config.liars) <= (last - 1) // 3
        ):
            yield self._with_config(
                nodes=last,
                hash_shares=config.hash_shares[:last],
                slowness=config.slowness[:last],
                observers=min(config.observers, last - 1),
            )

    def describe(self) -> list[str]:
        config, load = self.config, self.config.workload
        lines = [
            f"{config.nodes} {config.protocol} nodes ({config.observers} observers), network {config.network}, "
            f"{config.topology} topology, "
            f"{config.duration / SECOND:g} s and {config.settle / SECOND:g} s to settle",
            f"{load.count} transactions of {config.ledger} from {load.start / SECOND:g} s on, {load.mischief} tricks"
            f"{', clients in a hurry' * load.hasty}",
            "parameters " + (format_pairs(config.parameters, ", ") or "by default"),
        ]
        lines += ["settings " + ", ".join(map(str, config.settings))] if config.settings else []
        lines += [f"only the core {list(config.core)} must finish, and clients stop"] if config.core else []
        lines += [f"n{node:02d} gets other results for some blocks" for node in config.odd_nodes]
        lines += config.usage.describe()
        for node, spec in sorted(config.liars.items()):
            lines += [f"n{node:02d} lies: {spec}", *(f"  {move.sentence()}" for move in plan_of(spec))]
        for fault in sorted(config.faults, key=lambda fault: fault.at):
            values = fault_to_json(fault)
            kind, at = values.pop("kind"), values.pop("at")
            details = " ".join(f"{key}={_format_value(key, value)}" for key, value in values.items())
            lines.append(f"{at / SECOND:>9.3f} s  {kind:<11} {details}")
        for change in config.changes:
            values = {key: value for key, value in codec.write(change).items() if value and key != "at"}
            lines.append(f"{change.at / SECOND:>9.3f} s  change      {format_pairs(values)}")
        return lines + [error.describe() for error in self.errors]

    def to_json(self) -> dict[str, Any]:
        """Return the JSON that `from_json` accepts, omitting default values."""
        config = self.config
        out: dict[str, Any] = {}
        for field in fields(config):
            value = getattr(config, field.name)
            default = field.default if field.default is not MISSING else None
            if field.name not in _SPECIAL_FIELDS and value != default:
                out[field.name] = list(value) if isinstance(value, tuple) else value
        out["parameters"] = dict(config.parameters)
        out["network"] = str(config.network)
        out["workload"] = codec.write(config.workload)
        out["faults"] = [fault_to_json(fault) for fault in config.faults]
        out["liars"] = {
            str(node): {"kind": spec.name, **dict(spec.parameters)} for node, spec in sorted(config.liars.items())
        }
        if config.changes:
            out["changes"] = [codec.write(change) for change in config.changes]
        if config.settings:
            out["settings"] = [codec.write(setting) for setting in config.settings]
        if config.usage != NO_USAGE:
            out["usage"] = codec.write(config.usage)
        if self.errors:
            out["engine_errors"] = [codec.write(error) for error in self.errors]
        return out

    @classmethod
    def from_json(cls, protocol: str, values: Mapping[str, Any], path: str) -> Self:
        if not isinstance(values, Mapping):
            raise ConfigError(f"{path}: must be a JSON object")
        # `codec` reads a dataclass by its fields' types. Faults and liars have a "kind", and readers of their own.
        plain = {key: value for key, value in values.items() if key not in ("faults", "liars", "engine_errors")}
        config = codec.read(SimConfig, plain, path)
        if config.protocol != protocol:
            raise ConfigError(f"{path}.protocol: {config.protocol!r}; accepted is {protocol!r}")
        raw_faults, raw_liars = values.get("faults", []), values.get("liars", {})
        if not isinstance(raw_faults, list) or not isinstance(raw_liars, Mapping):
            raise ConfigError(f"{path}: `faults` must be a list, and `liars` must be a JSON object")
        faults = tuple(
            fault_from_json(fault, f"{path}.faults.{index}", config.nodes) for index, fault in enumerate(raw_faults)
        )
        liars = {
            _read_node_number(key, path): _read_liar(spec, f"{path}.liars.{key}") for key, spec in raw_liars.items()
        }
        config = replace(config, faults=faults, liars=liars)
        config.validate()
        return cls(config, _read_errors(values.get("engine_errors", []), config.nodes, f"{path}.engine_errors"))


def is_valid(config: SimConfig) -> bool:
    """Return whether the run can start; its protocol may refuse the parameters together with the validators."""
    try:
        cautions(config)  # called only because it validates the configuration
    except ConfigError:
        return False
    return True


def _read_errors(values: Any, nodes: int, path: str) -> tuple[EngineError, ...]:
    if not isinstance(values, list):
        raise ConfigError(f"{path}: must be a list")
    errors = tuple(codec.read(EngineError, item, f"{path}.{index}") for index, item in enumerate(values))
    for index, error in enumerate(errors):
        error.check(nodes, f"{path}.{index}")
    return errors


def _with_one_default(move: PlanMove) -> list[PlanMove]:
    return [move.without(key) for key in move.model_dump(exclude_defaults=True)]


def _with_half_duration(fault: Any) -> list[Any]:
    """Return a fault's simpler forms: itself at half its duration (`lasting`), or none if that is 2 ms or less."""
    return [replace(fault, lasting=fault.lasting // 2)] if fault.lasting > 2 * MILLISECOND else []


def _format_value(key: str, value: Any) -> Any:
    """Format a fault's field in seconds if it holds a time (ns); return other values unchanged."""
    return (
        f"{value / SECOND:g}s" if key in ("lasting", "skew", "extra", "fsync", "away_ns", "late_ns", "by_ns") else value
    )


def _read_node_number(key: str, path: str) -> int:
    if not key.isdecimal():
        raise ConfigError(f"{path}.liars.{key}: the key must be a node number, such as 0")
    return int(key)


def _read_liar(spec: Any, path: str) -> LiarSpec:
    if not isinstance(spec, Mapping) or not isinstance(spec.get("kind"), str):
        raise ConfigError(f"{path}.kind: must be the name of a kind of liar (Byzantine node), such as 'silent'")
    return LiarSpec.of(spec["kind"], **{key: value for key, value in spec.items() if key != "kind"})
