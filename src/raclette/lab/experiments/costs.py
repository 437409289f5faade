"""The published costs of a decision, which a protocol states as `COSTS` in its module `lab.costs`.

The experiment `uplinks` measures every protocol that has such a module, `hops` those that also state `Hops`.

A *decision* is the agreement on one block. `Values` maps a protocol's parameter names to their values.
"""

from collections.abc import Callable
from dataclasses import dataclass

from raclette.lab.experiments.contract import Paper
from raclette.protocols import PROTOCOLS
from raclette.protocols.declaration import Values


@dataclass(frozen=True, kw_only=True)
class Hops:
    """Message delays and signatures of a decision, with their source.

    Attributes:
        paper: The source of these figures.
        delays: Message delays from submission to finality, without faults.
        signatures: Signatures per decision among n replicas.
        fault_free: Parameters of the runs without faults, for n replicas.
        timeouts: Parameters of the runs with crashed leaders, for a base timeout in ms.
        lost: `lost(dead, timeout)` returns the delays that `dead` consecutive crashed leaders add, for a base timeout
            in delays.
        empty_rounds: Rounds at a chain's start that carry no work, and are left out of the figures. Each takes one
            delay, and one signed message from every replica to all others.
    """

    paper: Paper
    delays: int
    signatures: Callable[[int], int]
    fault_free: Callable[[int], Values] = lambda n: {}
    timeouts: Callable[[int], Values]
    lost: Callable[[int, int], int]
    empty_rounds: int = 0


@dataclass(frozen=True, kw_only=True)
class Costs:
    """Messages of a decision.

    Attributes:
        title: The protocol's name in figures.
        kinds: The kinds of message that belong to a decision.
        messages: Their number per decision among n replicas.
        formula: The same as text.
        all_propose: Every replica proposes in every round, instead of one leader.
        rotates: Each block has another leader, who proposes as soon as a quorum has voted for the block before.
    """

    title: str
    kinds: tuple[str, ...]
    messages: Callable[[int], int]
    formula: str
    all_propose: bool = False
    rotates: bool = False
    hops: Hops | None = None


def declared_costs() -> dict[str, Costs]:
    """Return the costs of the built-in protocols that state them, by name in the registry's order."""
    return {name: module.COSTS for name, protocol in PROTOCOLS.items() if (module := protocol.lab("costs"))}
