"""The consensus protocols, by name. Each is a folder that knows the engine contract and no other protocol,
but for `hybrid`, which is made of others.

A protocol's folder exports `make_engine(setup)` and `Parameters` (a pydantic model of its part of the genesis file).
Folders are imported on first use, so that a protocol costs nothing where it is not chosen.

`PROTOCOLS` are those that are built in. Users' own are modules that export the same, and are found where
`store.extensions` looks; `find_protocol` and `protocol_names` know both. What the registry says of the others
(`description`, `seals`, `enrolls`) they may say themselves, in the module or in the class of the engine.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from importlib import import_module
from types import ModuleType
from typing import Any

from raclette.engine.contract import Engine, EngineSetup, SealCheck
from raclette.primitives.errors import ConfigError
from raclette.protocols.parameters import ProtocolParameters, parse_parameters
from raclette.store import extensions


@dataclass(frozen=True, slots=True)
class Protocol:
    """One entry of the registry. `seals` is True where blocks carry proof of work, `enrolls` where votes are weighed
    by the stake of those on the roll (`chain.validator_registry`). Of a user's own, `liars(nodes)` is how many of so
    many nodes may
    lie, a third unless its module says otherwise, and `own` that module."""

    name: str
    description: str
    seals: bool = False
    enrolls: bool = False
    liars: Callable[[int], int] | None = None
    own: ModuleType | None = None

    @property
    def module(self) -> ModuleType:
        """The protocol's folder."""
        return self.own or import_module(f"{__name__}.{self.name}")

    def lab(self, part: str) -> ModuleType | None:
        """Import a module of the protocol's `lab` package, such as "invariants"; return None if it has none.

        That package holds what only the simulator and the hunt need, so a node never loads it. A protocol of a user's
        own can have one, too, if it is a package.
        """
        return extensions.lab_module(self.module, part)

    @property
    def parameters(self) -> type[ProtocolParameters]:
        """The model of genesis' `config.protocol` (without `name`)."""
        model: type[ProtocolParameters] = self.module.Parameters
        return model

    @property
    def is_of_kit(self) -> bool:
        """Is it made with the kit? Then simulator and hunt can read its messages, and lie in them, without more."""
        from raclette.protocols.kit import Parameters

        return issubclass(self.parameters, Parameters)

    def cautions(self, parameters: Mapping[str, Any]) -> list[str]:
        """What these parameters of a genesis do not bear though the protocol could, for whoever chose them. Raises
        ConfigError."""
        return list(parse_parameters(self.parameters, parameters).all_cautions())

    def make(self, setup: EngineSetup, seal_check: SealCheck | None = None) -> Engine:
        """An engine. `seal_check` replaces hashing where proof of work is drawn instead of searched (simulator); it
        is ignored by protocols without proof of work. Raises ConfigError."""
        if self.seals and seal_check is not None:
            engine: Engine = self.module.make_engine(setup, seal_check=seal_check)
        else:
            engine = self.module.make_engine(setup)
        return engine


PROTOCOLS: dict[str, Protocol] = {
    protocol.name: protocol
    for protocol in (
        Protocol("nakamoto", "proof of work; the branch with the most work (or the heaviest subtree) wins", seals=True),
        Protocol(
            "pbft",
            "Castro and Liskov's PBFT: final after three phases; fewer than a third of the nodes may fail or lie",
        ),
        Protocol(
            "ballot",
            "proof-of-work candidates, elected by the votes of those with stake; final from a quorum of two thirds on",
            seals=True,
            enrolls=True,
        ),
        Protocol(
            "hotstuff",
            "HotStuff-2: votes go to leaders only, so n nodes send n messages, not n*n; fewer than a third may fail",
        ),
        Protocol(
            "mysticeti",
            "a graph of everybody's proposals decides after three hops; fewer than a third may fail or lie",
        ),
        Protocol(
            "simplex",
            "Chan and Pass's Simplex: final after three hops, a block every two; fewer than a third may fail or lie",
        ),
        Protocol(
            "senate",
            "proof of stake; a senate drawn by stake for each block signs what a director drawn by lot writes",
            enrolls=True,
        ),
        Protocol(
            "hybrid",
            "proof of work elects a committee each day, which orders blocks by PBFT or Simplex, at the network's speed",
            seals=True,
        ),
    )
}


def protocol_names() -> list[str]:
    """Of those that are built in, then of users' own."""
    return [*PROTOCOLS, *(name for name in extensions.names(extensions.PROTOCOL) if name not in PROTOCOLS)]


def known_protocol(name: str) -> Protocol | None:
    """What the registry says of it, or its own module; None if there is none. Raises ConfigError for a user's own that
    cannot be used."""
    return PROTOCOLS.get(name) or _find_own(name)


def unknown_protocol(name: str) -> str:
    """What to say of a name that no protocol has; nothing if one has it. Raises ConfigError for a user's own that
    cannot be used."""
    if known_protocol(name) is not None:
        return ""
    return extensions.unknown(extensions.PROTOCOL, name, protocol_names())


def find_protocol(name: str) -> Protocol:
    """The same, but raises ConfigError that lists the names if there is none."""
    found = known_protocol(name)
    if found is None:
        raise ConfigError(f"config.protocol.name: {unknown_protocol(name)}")
    return found


def _find_own(name: str) -> Protocol | None:
    module = extensions.find(extensions.PROTOCOL, name)
    if module is None:
        return None
    if not hasattr(module, "Parameters"):
        raise ConfigError(f"{module.__file__} has no Parameters: a model of what genesis may say, made from {_MODEL}")

    def said(what: str, otherwise: Any) -> Any:
        return getattr(module, what, getattr(module.make_engine, what, otherwise))

    return Protocol(
        name,
        said("description", (module.__doc__ or "").strip().partition("\n")[0].rstrip(".")),
        seals=said("seals", False),
        enrolls=said("enrolls", False),
        liars=said("liars", _a_third if module.Parameters.bears_liars else _nobody),
        own=module,
    )


def _a_third(nodes: int) -> int:
    return (nodes - 1) // 3


def _nobody(nodes: int) -> int:
    return 0


_MODEL = f"{ProtocolParameters.__module__}.{ProtocolParameters.__name__}"


def make_engine(name: str, setup: EngineSetup, *, seal_check: SealCheck | None = None) -> Engine:
    """The engine of the protocol `name`. Raises ConfigError: unknown name, or bad parameters (with their path)."""
    return find_protocol(name).make(setup, seal_check)


__all__ = [
    "PROTOCOLS",
    "Protocol",
    "find_protocol",
    "known_protocol",
    "make_engine",
    "protocol_names",
    "unknown_protocol",
]
