"""The registry of consensus protocols.

A genesis file names its protocol. `find_protocol` turns that name into a `Protocol`, from which a node creates its
*engine* (the consensus state machine) and tools learn the protocol's traits. A protocol is a module or package that
exports:

- `make_engine(setup)`, which returns an engine (`engine.contract`);
- `Parameters`, a pydantic model of its part of the genesis file (`protocols.parameters`);
- optionally `DECLARATION`, with traits, fault tolerance, parameters for tools and texts (`protocols.declaration`).
  `Protocol.declared` has the fallbacks for a module without one;
- optionally a package `lab`, with code that only the simulator and the hunt load (`Protocol.lab`).

A name is looked up in this order, and its module is imported on first use:

1. `PROTOCOLS`: the packages in this folder. None imports another protocol, except `hybrid`, which is made of others.
2. `MINING_RULES`: published variants of the proof-of-work protocol `nakamoto`, in the package `mining`.
3. A user's own (*custom*) protocols, which `store.extensions` finds.

Three packages here are not protocols. `kit` has base classes for voting protocols, `mining` those for mining rules,
and `terms` wraps a committee protocol so that its validators can change.

The *exam* is a protocol's conformance test. The *hunt* is randomised testing with faults and *liars* (Byzantine nodes).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING, Any

from raclette.engine.contract import Engine, EngineSetup, SealCheck
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND
from raclette.protocols.declaration import Declaration
from raclette.protocols.parameters import ProtocolParameters, parse_parameters
from raclette.store import extensions

if TYPE_CHECKING:
    from raclette.protocols.mining import Rule

# The order in which protocols are shown to users. A package that is not named here follows in alphabetical order.
_LISTED_FIRST = ("nakamoto", "pbft", "ballot", "hotstuff", "mysticeti", "simplex", "senate", "hybrid")

# Committee sizes that the exam and the hunt can start from.
TOOL_SIZES = range(4, 17)


@dataclass(frozen=True)
class Protocol:
    """One entry of the registry. `own` is the module of a user's own protocol, None for a built-in one."""

    name: str
    own: ModuleType | None = None

    @property
    def module(self) -> ModuleType:
        """The protocol's module, imported on first use."""
        submodule = f"mining.{self.name.replace('-', '_')}" if self.name in MINING_RULES else self.name
        return self.own or import_module(f"{__name__}.{submodule}")

    @cached_property
    def declared(self) -> Declaration:
        """The protocol's declaration. Its description defaults to the first line of the module's docstring."""
        module = self.module
        declared = getattr(module, "DECLARATION", module.make_engine.declaration if self.has_mining_rule else None)
        if not isinstance(declared, Declaration):
            # Build one from separate attributes. `make_engine` may be the engine's class, and have them as class
            # attributes; those of the module override them.
            keys = ("description", "seals", "enrolls", "liars")
            traits = {key: getattr(at, key) for at in (module.make_engine, module) for key in keys if hasattr(at, key)}
            # `exam` holds the protocol parameters for one run of the exam, or a list of them for several runs.
            exam = getattr(module, "exam", {})
            declared = Declaration(**traits, exam=[exam] if isinstance(exam, Mapping) else exam)
        summary = (module.__doc__ or "").strip().partition("\n")[0].rstrip(".")
        return replace(declared, description=declared.description or summary)

    @property
    def description(self) -> str:
        """One line for lists."""
        return self.declared.description

    @property
    def seals(self) -> bool:
        """Whether blocks carry proof of work (a *seal*)."""
        return self.declared.seals

    @property
    def enrolls(self) -> bool:
        """Whether nodes register (*enrol*) on the chain, to vote with the weight of an account's stake."""
        return self.declared.enrolls

    @property
    def leader_timeout(self) -> tuple[str, int]:
        """The parameter that times a leader out, and the multiple of it that this takes; "" if there is none."""
        guesses = (name for name in self.parameters.model_fields if name.endswith(("timeout_ms", "patience_ms")))
        return self.declared.leader_timeout or (next(guesses, ""), 1)

    def leader_timeout_ns(self, parameters: Mapping[str, Any]) -> int:
        """Return the time after which nodes replace a silent leader, before any back-off; 0 if there is none."""
        name, factor = self.leader_timeout
        return int(factor * dict(parse_parameters(self.parameters, parameters))[name] * MILLISECOND) if name else 0

    @property
    def has_fixed_committee(self) -> bool:
        """Whether genesis lists the first validators: the protocol declares so, or is a custom `kit` protocol."""
        return self.declared.fixed_committee or (self.own is not None and self.is_of_kit)

    @property
    def liars(self) -> Callable[[int], int]:
        """A function from the number of nodes to how many may be Byzantine. It ignores stake and hash power."""
        return self.declared.liars or self._liars_by_parameters

    def _liars_by_parameters(self, nodes: int) -> int:
        """Return 0 if the protocol tolerates only crashes; else its own fault bound, or by default f of 3f + 1."""
        if not self.parameters.bears_liars:
            return 0
        faults_and_quorum = self.parameters.faults_and_quorum(nodes)
        return (nodes - 1) // 3 if faults_and_quorum is None else faults_and_quorum[0]

    @property
    def fewest_nodes(self) -> int:
        """The committee size that tools start from: four, or more if the protocol needs that to tolerate a fault."""
        for nodes in TOOL_SIZES:
            faults_and_quorum = self.parameters.faults_and_quorum(nodes)
            # The pair is (tolerated faults, quorum). None means the standard thresholds, for which four nodes suffice.
            if faults_and_quorum is None or faults_and_quorum[0] > 0:
                return nodes
        return TOOL_SIZES[0]  # no size tolerates a fault

    def lab(self, part: str) -> ModuleType | None:
        """Import a module of the protocol's `lab` package, such as "invariants"; return None if it has none.

        That package holds what only the simulator and the hunt need, so a node never loads it. A protocol of a user's
        own can have one, too, if it is a package. A mining rule without such a module uses the one in `mining.lab`.
        """
        module = extensions.lab_module(self.module, part)
        if module is None and self.has_mining_rule:
            return extensions.lab_module(import_module(f"{__name__}.mining"), part)
        return module

    @property
    def parameters(self) -> type[ProtocolParameters]:
        """The model of genesis' `config.protocol` (without `name`)."""
        module = self.module
        model: type[ProtocolParameters] = module.make_engine.model if self.has_mining_rule else module.Parameters
        return model

    @property
    def has_mining_rule(self) -> bool:
        """Whether the protocol is a mining rule, built-in or custom.

        Its `make_engine` is then a callable object from `mining.engine`, which also has the parameters' `model`, a
        default `declaration` and the method `rule`. Comparing module names detects it without importing `mining`.
        """
        return type(self.module.make_engine).__module__ == f"{__name__}.mining.engine"

    def mining_rule(self, parameters: Mapping[str, Any]) -> Rule | None:
        """Return the mining rule with these parameters; None for another kind of protocol. Raises ConfigError."""
        return self.module.make_engine.rule(parameters) if self.has_mining_rule else None

    @property
    def is_of_kit(self) -> bool:
        """Whether it is built on the package `kit`, so that simulator and hunt can read and forge its messages."""
        from raclette.protocols.kit import Parameters

        return issubclass(self.parameters, Parameters)

    def cautions(self, parameters: Mapping[str, Any]) -> list[str]:
        """Return warnings for parameters that weaken the protocol's fault tolerance. Raises ConfigError."""
        return list(parse_parameters(self.parameters, parameters).all_cautions())

    def make(self, setup: EngineSetup, seal_check: SealCheck | None = None) -> Engine:
        """Create an engine. Raises ConfigError.

        The simulator draws mining times instead of hashing, and passes `seal_check` to replace the verification of
        proof of work. Protocols without proof of work do not get it.
        """
        if self.seals and seal_check is not None:
            engine: Engine = self.module.make_engine(setup, seal_check=seal_check)
        else:
            engine = self.module.make_engine(setup)
        return engine


def _built_in_names() -> list[str]:
    """Return the names of the protocol packages in this folder, those of `_LISTED_FIRST` first."""
    packages = extensions.packages_beside(__file__, _LISTED_FIRST)
    return [name for name in packages if name not in ("kit", "mining", "terms")]


PROTOCOLS: dict[str, Protocol] = {name: Protocol(name) for name in _built_in_names()}
MINING_RULES: dict[str, Protocol] = {
    name: Protocol(name) for name in ("uniform-tie-breaking", "publish-or-perish", "uncle-rewards")
}


def protocol_names() -> list[str]:
    """Return the names of the built-in protocols and mining rules, then of the custom ones."""
    return [
        *PROTOCOLS,
        *MINING_RULES,
        *(name for name in extensions.names(extensions.PROTOCOL) if name not in PROTOCOLS),
    ]


def known_protocol(name: str) -> Protocol | None:
    """Return a built-in or custom protocol, or None. Raises ConfigError for an unusable custom one."""
    return PROTOCOLS.get(name) or MINING_RULES.get(name) or _load_custom(name)


def unknown_protocol(name: str) -> str:
    """Return the error text for an unknown name; "" for a known one. Raises ConfigError as `known_protocol`."""
    if known_protocol(name) is not None:
        return ""
    return extensions.unknown(extensions.PROTOCOL, name, protocol_names())


def find_protocol(name: str) -> Protocol:
    """Return a protocol. Raises ConfigError, listing the known names, if there is none."""
    protocol = known_protocol(name)
    if protocol is None:
        raise ConfigError(f"config.protocol.name: {unknown_protocol(name)}")
    return protocol


def _load_custom(name: str) -> Protocol | None:
    """Load a user's own protocol; return None if there is none of this name. Raises ConfigError if it is unusable."""
    module = extensions.find(extensions.PROTOCOL, name)
    if module is None:
        return None
    protocol = Protocol(name, module)
    if not hasattr(module, "Parameters") and not protocol.has_mining_rule:
        raise ConfigError(
            f"{module.__file__} has no Parameters: expected a model of the genesis parameters, derived from "
            f"{ProtocolParameters.__module__}.{ProtocolParameters.__name__}"
        )
    return protocol


def declaration_of(name: str) -> Declaration:
    """Return a protocol's declaration; the defaults if the name is unknown, as one from a saved result may be.

    Raises ConfigError for a user's own protocol that cannot be used.
    """
    protocol = known_protocol(name)
    return Declaration() if protocol is None else protocol.declared


def has_mining_rule(name: str) -> bool:
    """Return whether a protocol is a mining rule; False for an unknown name. Raises ConfigError as `declaration_of`."""
    protocol = known_protocol(name)
    return protocol is not None and protocol.has_mining_rule


def make_engine(name: str, setup: EngineSetup, *, seal_check: SealCheck | None = None) -> Engine:
    """Create an engine of the protocol `name`. Raises ConfigError for an unknown name or bad parameters."""
    return find_protocol(name).make(setup, seal_check)


__all__ = [
    "DEFAULT_PROTOCOL",
    "MINING_RULES",
    "PROTOCOLS",
    "Declaration",
    "Protocol",
    "declaration_of",
    "find_protocol",
    "has_mining_rule",
    "known_protocol",
    "make_engine",
    "protocol_names",
    "unknown_protocol",
]
