"""Interface of *liars*, the simulator's Byzantine nodes: their kinds, parameters and environment.

A liar is a `HostedNode`, usually an honest node whose effects are altered. It has only its own key, so each signature
has one author to convict. It knows other nodes only through the network, except that accomplices (nodes with the same
`LiarSpec`) have common state in `LiarContext.shared`.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeAlias

from raclette.node.host import HostedNode
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Signer, Verifier
from raclette.protocols import Protocol, find_protocol

MakeHonest: TypeAlias = Callable[[str], HostedNode]
"""`make(name)` gives an honest node of the liar's identity on its disk called `name` ("" is the host's own)."""


class LiarSpec(NamedTuple):
    """Which lie: the name of a kind, and its parameters as sorted (key, value) pairs."""

    name: str
    parameters: tuple[tuple[str, Any], ...] = ()

    @classmethod
    def of(cls, name: str, **parameters: Any) -> "LiarSpec":
        """Create a spec from keyword parameters."""
        return cls(name, tuple(sorted(parameters.items())))

    def __str__(self) -> str:
        return self.name + "".join(f" {key}={value}" for key, value in self.parameters)


@dataclass(frozen=True)
class LiarContext:
    """Environment of the liar at node number `index`. `ids` are the ids of all nodes, by number.

    `accomplices` are the numbers of the nodes with the same spec, including this one; `shared` is their common state
    for the whole run. If the validators change, `terms` has their node numbers for each *term*, the period of one set.
    """

    make: MakeHonest
    index: int
    ids: Sequence[bytes]
    signer: Signer
    protocol: str
    random: Random
    accomplices: tuple[int, ...] = ()
    shared: dict[str, Any] = field(default_factory=dict)
    parameters: Mapping[str, Any] = field(default_factory=dict)
    verifier: Verifier | None = None  # checks signatures
    terms: Sequence[Collection[int]] = ()

    @property
    def peers(self) -> list[bytes]:
        """Ids of all the others."""
        return [node_id for index, node_id in enumerate(self.ids) if index != self.index]

    @property
    def honest(self) -> list[bytes]:
        """Ids of the nodes that are not accomplices, in order."""
        return [node_id for index, node_id in enumerate(self.ids) if index not in self.accomplices]

    def draw_deceived(self, term: int = 0) -> list[bytes]:
        """Draw the nodes that get false messages: half of `honest`, rounded up.

        If the validators change, only those of this term are considered.
        """
        honest = self.honest
        if term < len(self.terms):
            honest = [node_id for node_id in honest if self.ids.index(node_id) in self.terms[term]]
        return self.random.sample(honest, (len(honest) + 1) // 2)


class Parameter(NamedTuple):
    """An integer parameter of a kind of liar, with its inclusive range and its help text."""

    default: int
    lowest: int
    highest: int
    meaning: str


@dataclass(frozen=True)
class LiarKind:
    """One Byzantine behaviour, with the factory (`make`) of its nodes.

    `suits` tests whether it applies to a protocol (None: to all), and `ledgers` lists its ledgers (empty: all). The
    hunt (randomised testing) picks at random only among the kinds that are `drawn`; adding such a kind changes the runs
    of all recorded seeds. `files` are required parameters that name a file, with their meanings.
    """

    name: str
    summary: str
    make: Callable[[LiarContext], HostedNode]
    suits: Callable[[Protocol], bool] | None = None
    parameters: Mapping[str, Parameter] = field(default_factory=dict)
    ledgers: tuple[str, ...] = ()
    drawn: bool = True
    files: Mapping[str, str] = field(default_factory=dict)

    def fits(self, protocol: str) -> bool:
        """Return whether this kind applies to the protocol."""
        return self.suits is None or self.suits(find_protocol(protocol))

    def read(self, given: Mapping[str, Any], path: str) -> dict[str, Any]:
        """Validate `given` and fill in defaults. Raises ConfigError that names `path` and the key."""
        for key, meaning in self.files.items():
            if not isinstance(given.get(key), str) or not given[key]:
                raise ConfigError(f"{path}.{key}: {given.get(key, 'missing')!r}; give the name of {meaning}")
        for key, value in given.items():
            if key in self.files:
                continue
            if key not in self.parameters:
                accepted = ", ".join((*self.files, *self.parameters)) or "none"
                raise ConfigError(f"{path}.{key}: unknown for {self.name!r}; accepted are {accepted}")
            low, high = self.parameters[key].lowest, self.parameters[key].highest
            if isinstance(value, bool) or not isinstance(value, int) or not low <= value <= high:
                raise ConfigError(f"{path}.{key}: {value!r}; accepted are integers from {low} to {high}")
        return {key: parameter.default for key, parameter in self.parameters.items()} | dict(given)
