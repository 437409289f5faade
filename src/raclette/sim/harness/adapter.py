"""Base class and lookup of adapters, which describe a protocol to the hunt (randomised testing with faults).

An adapter names the protocol's messages, invariants and Byzantine behaviour, and draws its parameters. A protocol
exports its adapter class as `ADAPTER` in its module `lab.adapter`. Without that module it gets the adapter of the *kit*
(the base classes for users' own protocols) if it is built on that, and otherwise `fallback_adapter.Plain`.

A *world* is a simulated network of *replicas*: consensus engines without the rest of a node, such as sync. It is
*healed* when its faults have ended, and has *settled* when its replicas have executed all transactions. A *tactic* is
one way in which the hunt draws a run's faults (docs/reference/hunt-tactics.md); `calm` has steady load and an honest
leader. A *liar* is a Byzantine replica, and a *lie* a named way to falsify its messages. An *observer* is a replica
without a vote. A *seal* is a block's proof of work.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Engine, EngineFactory, EngineSetup
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim.harness.adversary import Adversary, BareReplica, find_adversary
from raclette.sim.harness.quorum_rules import committee_parameters
from raclette.sim.harness.world import Checker, EngineWorld, Replica

if TYPE_CHECKING:
    from raclette.sim.config import SimConfig

# Former name, for the annotations of custom adapters.
Trickster = Adversary


class MinedChain(NamedTuple):
    """Settings of the tactic `long-chain` for a protocol in which a single node can grow its own branch.

    Each branch grows to `height` with these `parameters`. `announce` makes the message that publishes a mined block.
    """

    height: int
    parameters: Mapping[str, Any]
    announce: Callable[[Block], Message]


class Adapter(ABC):
    """The hunt's view of one protocol. The defaults suit a BFT protocol without mining.

    Further abilities are optional: see `schedule.Fitter`, `schedule.Planner`, `steady.Paced`, `latency.Bounded` and
    `lasting_faults.Tolerant` in `lab.hunt.engines`.
    """

    protocol: str
    # The class that controls Byzantine replicas; `ADVERSARY` in the protocol's `lab.adversary` takes precedence.
    adversary: type[Adversary[Any]] = Adversary
    # Kinds of messages for which equivocation must lead to an accusation with evidence.
    convicts: Sequence[str] = ()
    # Kinds of messages without a block that a leader must send.
    duties: Sequence[str] = ()
    # Kinds of messages that tell a replica that a block is decided. Hand-made schedules use them when this protocol
    # runs inside another one.
    deciding: tuple[str, ...] = ()
    # True if the ledger's blocks are mined: replicas then keep all blocks on disk, and repeat their `greeting`.
    seals = False
    # True if committees are elected from a proof-of-work chain, and change during a run.
    rotates = False
    # True if rounds might be fixed time slots. The hunt then measures whether they are, and in its test of quorum sizes
    # expects progress only from n - f of the votes.
    may_be_clocked = False
    # After losing one kind of message for a time T, the tactic `steady` allows this many T more for recovery.
    recovery_outages = 0
    # Counters, of `tally` or of the tactics, that a hunt of full length must raise at least once.
    expected: Sequence[str] = ()
    # Unusual values of parameters with which a small world still makes progress quickly (`hunt.parameters`).
    odd_values: Mapping[str, Sequence[Any]] = MappingProxyType({})
    mined_chain: MinedChain | None = None

    def __init__(self, protocol: str = "") -> None:
        """Look up `protocol`, by default the one that the class names. Raise ConfigError if it is unknown."""
        self.protocol = protocol or self.protocol
        self._entry = find_protocol(self.protocol)  # the protocol's entry in the registry of protocols
        self.adversary = find_adversary(self._entry, self.adversary)
        # The validator registry of the world's chains; `parameters` sets it where votes are weighed by stake.
        self._roll: tuple[Member, ...] = ()

    @property
    @abstractmethod
    def kinds(self) -> Sequence[str]:
        """Return the kinds of messages that the network may lose selectively."""

    @property
    @abstractmethod
    def phases(self) -> Sequence[str]:
        """Return those `kinds` that belong to a round."""

    @cached_property
    def lies(self) -> Mapping[str, Sequence[str]]:
        """Return the names of the adversary's lies, each with the kinds of messages that it can replace."""
        # A lie that lists no kinds applies to all phases.
        return {name: kinds or self.phases for name, kinds in self.adversary.LIES.items()}

    def lies_for(self, message: Message) -> list[str]:
        """Return the names of the lies that can replace this message."""
        return [name for name, kinds in self.lies.items() if message.kind in kinds]

    @property
    def retorts(self) -> Sequence[str]:
        """Return the names of the adversary's lies that answer a received message."""
        return self.adversary.RETORTS

    def make_adversary(self, replica: Replica | BareReplica, random: Random) -> Adversary[Any]:
        """Create the adversary that controls a Byzantine replica; by the method `trickster` if a subclass has one."""
        adversary: Adversary[Any] = getattr(self, "trickster", self.adversary)(replica, random)
        return adversary

    def factory(self) -> EngineFactory:
        """Return a factory of honest engines whose proof of work is simulated. Call it after `parameters`."""
        entry, registry, seal = self._entry, self._roll, IdealSeal(b"world")

        def make(setup: EngineSetup) -> Engine:
            if registry and isinstance(setup.chain, LightChain):
                setup.chain.roll = registry
            return entry.make(setup, seal)

        return make

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        """Draw parameters for a small, fast world of engines, without those that follow from the committee."""
        return {}

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        """Draw parameters that keep a run of whole nodes short; unless `plain`, draw the other parameters too."""
        return {}

    def fit_nodes(self, config: "SimConfig") -> "SimConfig":
        """Adjust a drawn run of whole nodes so that its liars stay within what the protocol tolerates."""
        return config

    def suits_calm(self, drawn: Mapping[str, Any]) -> bool:
        """Return whether honest replicas meet the expectations of the tactic `calm` with these parameters."""
        return True

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        """Complete the drawn parameters for replicas with these node ids."""
        return committee_parameters(drawn, ids) if "validators" in self._entry.parameters.model_fields else dict(drawn)

    @abstractmethod
    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        """Return the protocol's natural unit of time, such as a view timeout or a block interval."""

    def power(self, parameters: Mapping[str, Any], nodes: int) -> Sequence[int]:
        """Return the hashes per second of each replica; empty without mining."""
        return ()

    def liars_max(self, nodes: int) -> int:
        """Return how many of `nodes` replicas may be Byzantine."""
        return self._entry.liars(nodes)

    def with_one_liar(self, parameters: Mapping[str, Any], nodes: int) -> Mapping[str, Any] | None:
        """Return `parameters`, adjusted so that the replica of least weight may be Byzantine; None if it may not.

        The `nodes` replicas have about equal stakes and hash power.
        """
        return parameters if self.liars_max(nodes) else None

    @abstractmethod
    def checkers(self) -> list[Checker]:
        """Create the invariants for one world."""

    @abstractmethod
    def round_of(self, message: Message) -> int | None:
        """Return the message's round (view, height...) for partitions by round; None lets it pass all of them."""

    def greeting(self, replica: Replica) -> Message | None:
        """Return what a node's sync would offer its peers periodically; None if the engine repeats its messages."""
        return None

    def followers(self, world: EngineWorld) -> list[Replica]:
        """Return the replicas that must execute all transactions: all honest ones, but only voters if there are liars.

        A Byzantine leader may withhold its announcement from observers, and this world has no sync to repair that.
        """
        return world.voters if world.liars else world.alive

    def state_of(self, replica: Replica) -> str:
        """Describe a replica's progress for the message of a liveness violation."""
        return f"{replica.name} final {replica.height}"

    def unsettled(self, world: EngineWorld) -> str:
        """Return why a healed world has not settled yet; empty if it has."""
        followers = self.followers(world)
        return "" if world.have_all(followers) else self._missing(world, followers)

    def _missing(self, world: EngineWorld, replicas: Sequence[Replica]) -> str:
        """Describe how many transactions some of these replicas lack, and each replica's progress."""
        missing = sum(any(tx not in replica.chain.included for replica in replicas) for tx in world.submitted)
        return f"{missing} transactions are not executed everywhere: {', '.join(map(self.state_of, replicas))}"

    @abstractmethod
    def patience_ms(self, world: EngineWorld) -> int:
        """Return the virtual time within which a healed world must settle."""

    def finish(self, world: EngineWorld) -> None:  # noqa: B027  # optional
        """Run the last checks on a settled world. Raise Violation if one fails."""

    def tally(self, world: EngineWorld) -> dict[str, int]:
        """Count what happened in the world, for the hunt's coverage."""
        blocks = max((replica.height for replica in world.replicas), default=0)
        return {"blocks": blocks, "accusations": len(world.accusations)}


def find_adapter(protocol: str) -> Adapter:
    """Create the protocol's own adapter, or a generic one. Raise ConfigError for an unknown protocol."""
    # Imported here because both are subclasses of `Adapter`.
    from raclette.protocols.kit.lab.adapter import Kit
    from raclette.sim.harness.fallback_adapter import Plain

    entry = find_protocol(protocol)
    module = entry.lab("adapter")
    make: Callable[[str], Adapter] = module.ADAPTER if module is not None else Kit if entry.is_of_kit else Plain
    return make(protocol)
