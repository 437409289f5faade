"""Base class and lookup of adapters, which describe a protocol to the hunt (randomised testing with faults).

An adapter names the protocol's messages, invariants and Byzantine behaviour, and draws its parameters. A protocol
exports its adapter class as `ADAPTER` in its module `lab.adapter`. Without that module it gets the adapter of the *kit*
(the base classes for users' own protocols) if it is built on that, and otherwise `fallback_adapter.Plain`.

Most methods serve a *world*: a simulated network of *replicas*, which are consensus engines without the rest of a node,
such as block sync. Only `draw_node_parameters` and `fit_nodes` are specific to runs of whole nodes. For one world:

1. `draw_parameters` gives the values called `drawn`, and `parameters` completes them for the replicas' node ids.
2. `factory` makes the engines, `checkers` their invariants, and `make_adversary` controls each *liar* (Byzantine
   replica). A *lie* is a named way to falsify a liar's messages.
3. A *tactic* supplies the faults (docs/reference/hunt-tactics.md). When they have ended, the world is *healed*.
4. Within `patience_ms` it must *settle*, that is, execute all transactions. `finish` and `tally` then inspect it.

A *kind* is the name of a type of message, such as "prepare". An *observer* is a replica without a vote.
"""

from __future__ import annotations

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


class MinedChain(NamedTuple):
    """Settings of the tactic `long-chain` for a protocol in which a single node can grow its own branch.

    Each branch grows to `height` with these `parameters`. `announce` makes the message that publishes a mined block.
    """

    height: int
    parameters: Mapping[str, Any]
    announce: Callable[[Block], Message]


class Adapter(ABC):
    """The hunt's view of one protocol. The defaults suit a BFT protocol without mining.

    A subclass can add the methods of these optional interfaces in `lab.hunt.engines`: `schedule.Fitter`,
    `schedule.Planner`, `steady.Paced`, `latency.Bounded` and `lasting_faults.Tolerant`.
    """

    protocol: str
    # The class that controls Byzantine replicas; `ADVERSARY` in the protocol's `lab.adversary` takes precedence.
    adversary: type[Adversary[Any]] = Adversary
    # Kinds of messages for which equivocation must lead to an accusation with evidence.
    convicts: Sequence[str] = ()
    # Kinds of messages without a block that a leader must send. A liar that is to keep leading leaves them intact.
    duties: Sequence[str] = ()
    # Kinds of messages that tell a replica that a block is decided. When this protocol runs inside `hybrid`, tests drop
    # them to hide a decision from some replicas.
    deciding: tuple[str, ...] = ()
    # True if the ledger's blocks are mined: replicas then keep all blocks on disk, and repeat their `greeting`.
    seals = False
    # True if committees are elected from a proof-of-work chain, and change during a run.
    rotates = False
    # True if rounds may follow the clock instead of votes; the hunt then measures whether they do. Its test of quorum
    # sizes then demands progress only with all but the tolerated faulty weight, not with a bare quorum.
    may_be_clocked = False
    # Extra time to recover in the tactic `steady`, as a multiple of the time for which a kind of message was lost.
    recovery_outages = 0
    # Coverage goals: names of counters, of `tally` or of the tactics, that must not stay 0 in a hunt of full length.
    expected: Sequence[str] = ()
    # Unusual values of parameters with which a small world still makes progress quickly (`hunt.parameters`).
    odd_values: Mapping[str, Sequence[Any]] = MappingProxyType({})
    mined_chain: MinedChain | None = None  # None if a single node cannot grow a branch

    def __init__(self, protocol: str = "") -> None:
        """Look up `protocol`, by default the one that the class names. Raise ConfigError if it is unknown."""
        self.protocol = protocol or self.protocol
        self._entry = find_protocol(self.protocol)  # the protocol's entry in the registry of protocols
        self.adversary = find_adversary(self._entry, self.adversary)
        # The validators with their stakes, which `factory` puts into each replica's chain. Empty unless a subclass
        # that weighs votes by stake sets it in its `parameters`.
        self._roll: tuple[Member, ...] = ()

    @property
    @abstractmethod
    def kinds(self) -> Sequence[str]:
        """Return the kinds of messages that the network may lose selectively."""

    @property
    @abstractmethod
    def phases(self) -> Sequence[str]:
        """Return those `kinds` that are the steps of a consensus round, such as its proposal and votes."""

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
        """Return the names of the adversary's attacks that answer a received message, instead of replacing its own."""
        return self.adversary.RETORTS

    def make_adversary(self, replica: Replica | BareReplica, random: Random) -> Adversary[Any]:
        """Create the adversary that controls a Byzantine replica."""
        return self.adversary(replica, random)

    def factory(self) -> EngineFactory:
        """Return a factory of honest engines whose proof of work is simulated. Call it after `parameters`."""
        entry = self._entry
        registry = self._roll  # as the last call of `parameters` left it
        seal = IdealSeal(b"world")  # the simulated proof of work, shared by all these engines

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

    def fit_nodes(self, config: SimConfig) -> SimConfig:
        """Adjust a drawn run of whole nodes so that its liars stay within what the protocol tolerates."""
        return config

    def suits_calm(self, drawn: Mapping[str, Any]) -> bool:
        """Return whether these parameters suit the tactic `calm`, which tests steady load under an honest leader."""
        return True

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        """Return `drawn`, with these node ids as the committee if the protocol has a parameter `validators`."""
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
        """Return the head's announcement, sent periodically in place of block sync; None if the engine retransmits."""
        return None

    def followers(self, world: EngineWorld) -> list[Replica]:
        """Return the replicas that must settle: the honest ones that are up, without observers if there are liars.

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
    if module is None:
        return Kit(protocol) if entry.is_of_kit else Plain(protocol)
    make: Callable[[str], Adapter] = module.ADAPTER
    return make(protocol)
