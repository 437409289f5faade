"""Fault plan at engine fidelity, fixed before the run so that a frame's outcome is known when it is sent.

It supports `Crash`, `Partition`, `CutLink` and `Impair`. A frame is lost if its direction is blocked when its last bit
leaves or arrives, if its sender crashes before the last bit has left, or if its receiver is down on arrival.

Unlike at full fidelity, a crash never loses a persisted record, and a partition loses frames that TCP would resend.

*Engine fidelity* simulates only consensus engines, and *full fidelity* whole nodes. A *frame* is one message on one
direction of a link. Times are virtual ns.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND
from raclette.sim.faults import Crash, CutLink, Fault, Impair, Partition

# The end time of a permanent fault.
NEVER = 1 << 62
# The longest extra delay of a reordered or duplicated frame.
LATE_NS = 50 * MILLISECOND
MILLION = 1_000_000


class BlockedLinks(NamedTuple):
    """These directions (sender, receiver) let nothing through from `begin` (incl.) to `end` (excl.)."""

    begin: int
    end: int
    pairs: tuple[tuple[int, int], ...]


class LinkNoise(NamedTuple):
    """From `begin` to `end` each frame is lost, repeated or late with these chances, in parts per million."""

    begin: int
    end: int
    loss_ppm: int
    duplicate_ppm: int
    reorder_ppm: int


class Downtime(NamedTuple):
    """`node` does not run from `begin` to `end`; with `wipe` it comes back with an empty disk."""

    node: int
    begin: int
    end: int
    wipe: bool


class FaultPlan(NamedTuple):
    """All faults of a run. If periods of `noise` overlap, the last one in the tuple applies."""

    shut: tuple[BlockedLinks, ...] = ()
    noise: tuple[LinkNoise, ...] = ()
    down: tuple[Downtime, ...] = ()

    @property
    def is_quiet(self) -> bool:
        """Whether the plan has no faults."""
        return not (self.shut or self.noise or self.down)


def make_plan(faults: Sequence[Fault], nodes: int, loss_ppm: int = 0, duplicate_ppm: int = 0) -> FaultPlan:
    """Build a plan; `loss_ppm` and `duplicate_ppm` last the whole run. Raises ConfigError for unsupported faults."""
    for name, ppm in (("loss_ppm", loss_ppm), ("duplicate_ppm", duplicate_ppm)):
        if not 0 <= ppm <= MILLION:
            raise ConfigError(f"{name}: {ppm}; accepted are 0 to {MILLION}")
    blocked: list[BlockedLinks] = []
    noise = [LinkNoise(0, NEVER, loss_ppm, duplicate_ppm, 0)] if loss_ppm or duplicate_ppm else []
    down: list[Downtime] = []
    for number, fault in enumerate(faults):
        end = fault.at + fault.lasting if fault.lasting else NEVER
        if isinstance(fault, Crash):
            down.append(Downtime(_checked_node(fault.node, nodes, number), fault.at, end, fault.wipe))
        elif isinstance(fault, Partition | CutLink):
            pairs = fault.pairs() if isinstance(fault, Partition) else [(fault.a, fault.b), (fault.b, fault.a)]
            for pair in pairs:
                for node in pair:
                    _checked_node(node, nodes, number)
            blocked.append(BlockedLinks(fault.at, end, tuple(pairs)))
        elif isinstance(fault, Impair):
            if fault.involved:  # the nodes to which the fault is limited
                raise ConfigError(
                    f'faults.{number}: a run with fidelity = "engine" can apply an Impair fault (lost, duplicated or '
                    "reordered messages) only to all connections at once; do not limit this fault to certain nodes, "
                    'or set fidelity = "full"'
                )
            noise.append(LinkNoise(fault.at, end, fault.loss_ppm, fault.duplicate_ppm, fault.reorder_ppm))
        else:
            raise ConfigError(
                f'faults.{number}: a run with fidelity = "engine" cannot simulate the fault {type(fault).__name__}; '
                'use Crash, Partition, CutLink or Impair, or set fidelity = "full"'
            )
    _check_overlap(down)
    return FaultPlan(tuple(blocked), tuple(noise), tuple(down))


def _checked_node(node: int, nodes: int, fault_index: int) -> int:
    if not 0 <= node < nodes:
        raise ConfigError(f"faults.{fault_index}: there is no node {node}; accepted are 0 to {nodes - 1}")
    return node


def _check_overlap(down: list[Downtime]) -> None:
    restart_at: dict[int, int] = {}
    for downtime in sorted(down, key=lambda downtime: (downtime.node, downtime.begin)):
        if downtime.begin <= restart_at.get(downtime.node, -1):
            raise ConfigError(f"faults: node {downtime.node} crashes at {downtime.begin} ns while it is still down")
        restart_at[downtime.node] = downtime.end
