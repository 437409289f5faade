"""Interface of *liars*, the simulator's Byzantine nodes: their kinds, parameters and environment.

A `LiarKind` defines a behaviour, and a `LiarSpec` selects one for a node, as in `LiarSpec.of("delay", delay_ms=500)`.
Whenever that node starts, `make_liar` finds the kind by name, validates the parameters with `LiarKind.read`, and calls
`LiarKind.make` with a `LiarContext`. The result is a `HostedNode`: any object that the simulator can run as a node.
Usually it wraps an honest node from `LiarContext.make`, and drops, delays or alters what that node sends.

A liar has only its own key, so conflicting signatures always identify the culprit. It learns about other nodes' state
only through the network, except that *accomplices*, the nodes with an equal `LiarSpec`, share memory.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raclette.node.host import HostedNode
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Signer, Verifier
from raclette.protocols import Protocol, find_protocol

MakeHonest = Callable[[str], HostedNode]
"""`make(disk)` creates an honest node with the liar's key. "" selects the machine's normal disk.

Any other name selects an extra disk, so that a liar can run two nodes that do not know of each other's votes.
"""


class LiarSpec(NamedTuple):
    """A `LiarKind`'s name and chosen parameters. These are sorted (key, value) pairs, so a spec can be a dict key."""

    name: str
    parameters: tuple[tuple[str, Any], ...] = ()

    @classmethod
    def of(cls, name: str, **parameters: Any) -> LiarSpec:
        """Create a spec from keyword parameters. A list becomes a tuple."""
        hashable = {key: tuple(value) if isinstance(value, list) else value for key, value in parameters.items()}
        return cls(name, tuple(sorted(hashable.items())))

    def __str__(self) -> str:
        texts = (
            (key, f"[{'; '.join(value)}]" if isinstance(value, tuple) else value) for key, value in self.parameters
        )
        return self.name + "".join(f" {key}={text}" for key, text in texts)


@dataclass(frozen=True)
class LiarContext:
    """What the simulator gives to one liar. Nodes have a *number*, from 0, and an *id*, which is their public key."""

    make: MakeHonest
    index: int  # this liar's number
    ids: Sequence[bytes]  # the ids of all nodes, by number
    signer: Signer  # signs with this liar's key
    protocol: str  # the name of the consensus protocol
    random: Random  # this liar's own generator, derived from the run's seed
    accomplices: tuple[int, ...] = ()  # their numbers, including `index`
    # One mutable dict for all accomplices, which survives their restarts. Each kind chooses its own keys.
    shared: dict[str, Any] = field(default_factory=dict)
    parameters: Mapping[str, Any] = field(default_factory=dict)  # the result of `LiarKind.read`
    verifier: Verifier | None = None  # checks signatures; a simulated run always supplies it
    # If the validators change during the run: their numbers for each *term*, the period of one set, from term 0 on.
    terms: Sequence[Collection[int]] = ()

    @property
    def peers(self) -> list[bytes]:
        """Ids of all other nodes, including accomplices, whether connected or not."""
        return [node_id for index, node_id in enumerate(self.ids) if index != self.index]

    @property
    def honest(self) -> list[bytes]:
        """Ids of the nodes that this liar takes for honest: all but its accomplices, so also liars of other specs."""
        return [node_id for index, node_id in enumerate(self.ids) if index not in self.accomplices]

    def draw_deceived(self, term: int = 0) -> list[bytes]:
        """Draw the nodes that get false messages: half of `honest`, rounded up.

        If `terms` lists this `term`, the half is taken of its validators in `honest`. Each call draws anew, so
        accomplices that must deceive the same nodes keep one result in `shared`.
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


class Listed(NamedTuple):
    """A required parameter that is a list of texts. `parse(value, path)` raises ConfigError."""

    parse: Callable[[Any, str], Any]
    meaning: str


@dataclass(frozen=True)
class LiarKind:
    """One Byzantine behaviour. The built-in ones are listed in `sim.liars.LIARS`."""

    name: str
    summary: str  # one line for users on what the liar does
    make: Callable[[LiarContext], HostedNode]  # creates the Byzantine node
    suits: Callable[[Protocol], bool] | None = None  # whether it can attack a consensus protocol; None: any
    parameters: Mapping[str, Parameter] = field(default_factory=dict)  # the optional integer parameters, by name
    # The names of the ledgers (applications) that it can attack; empty: any. `sim.config` checks this, not `fits`.
    ledgers: tuple[str, ...] = ()
    # Whether randomised tests may pick this kind, provided that `ledgers` is empty. Adding such a kind changes what
    # recorded seeds pick, and so their runs. With False, the kind can still be selected by name.
    drawn: bool = True
    # The required parameters whose values are file names: parameter name -> description of the file, for errors.
    files: Mapping[str, str] = field(default_factory=dict)
    lists: Mapping[str, Listed] = field(default_factory=dict)

    def fits(self, protocol: str) -> bool:
        """Return whether `suits` accepts the consensus protocol with this name."""
        return self.suits is None or self.suits(find_protocol(protocol))

    def read(self, given: Mapping[str, Any], path: str) -> dict[str, Any]:
        """Return a spec's parameters, `given`, validated and completed with defaults. No file is opened.

        Raises ConfigError, whose message begins with `path`: the spec's place in the settings, such as "liars.3".
        """
        for key, meaning in self.files.items():
            if not isinstance(given.get(key), str) or not given[key]:
                raise ConfigError(f"{path}.{key}: {given.get(key, 'missing')!r}; give the name of {meaning}")
        for key, value in given.items():
            if key in self.files or key in self.lists:
                continue
            if key not in self.parameters:
                accepted = ", ".join((*self.files, *self.lists, *self.parameters)) or "none"
                raise ConfigError(f"{path}.{key}: unknown for {self.name!r}; accepted are {accepted}")
            low, high = self.parameters[key].lowest, self.parameters[key].highest
            if isinstance(value, bool) or not isinstance(value, int) or not low <= value <= high:
                raise ConfigError(f"{path}.{key}: {value!r}; accepted are integers from {low} to {high}")
        parsed = {key: listed.parse(given.get(key, "missing"), f"{path}.{key}") for key, listed in self.lists.items()}
        return {key: parameter.default for key, parameter in self.parameters.items()} | dict(given) | parsed
