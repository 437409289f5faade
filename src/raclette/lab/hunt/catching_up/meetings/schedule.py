"""Schedule of one meeting: the node's chain and limits, its peers, and what happens meanwhile.

A *meeting* is a test of the sync state machine alone, against scripted peers and with prepared blocks. A *term* is the
period of one validator set; an operator can end it by a *reset*. The *gate* is the part of a node that decodes and
verifies frames before sync gets them.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, fields, replace

from raclette.lab.hunt.catching_up.faulty_responses import GONE, LATE, OLDER, SILENT, TWICE, FaultyResponse
from raclette.lab.hunt.tactic import format_pairs, with_one_key_removed, with_one_removed
from raclette.node.sync import SyncLimits
from raclette.primitives.errors import ConfigError
from raclette.sim.settings import RETIRED_SETTINGS

# How blocks are decided. Under WORK the heaviest branch wins, and under CERTIFICATES each block needs its own
# certificate. Under TERMS, the certificate of a later block of the same term also suffices.
WORK, CERTIFICATES, TERMS = RULES = ("work", "certificates", "terms")

# Kinds of valid blocks. TRUE blocks form the honest chain, and only they have valid certificates. LIGHT and HEAVY
# blocks weigh less and more than those. EARLY blocks have a timestamp in the future.
TRUE, LIGHT, HEAVY, EARLY = VALID = ("true", "light", "heavy", "early")
# Kinds of invalid blocks. In this order, they fail in execution, have no body, or have a false proof of work, number or
# certificate.
INVALID, BODILESS, UNSEALED, MISNUMBERED, FORGED = FALSE = ("invalid", "bodiless", "unsealed", "misnumbered", "forged")
HEIGHT_MAX = 100

# A peer connects, disconnects, changes to the step's branch, repeats its status, or has its frames queued at the gate.
LINK, UNLINK, SWITCH, REPEAT, QUEUE = PEER_ACTIONS = ("link", "unlink", "switch", "repeat", "queue")
# The engine wants the branch's last block from the peer, gets the next true block by gossip, or refuses blocks for a
# while; the operator orders a reset at the branch's height.
FETCH, GOSSIP, REFUSE, RESET = NODE_ACTIONS = ("fetch", "gossip", "refuse", "reset")

_COMMON_WAYS = (SILENT, GONE, LATE, TWICE, OLDER, "empty", "cut", "holed", "reversed", "repeated", "blank")
# For each kind of answer, the corruptions (see `faulty_responses`) that would pass a real gate.
WAYS = {"headers": _COMMON_WAYS, "bodies": (*_COMMON_WAYS, "crossed", "renamed", "changed")}


@dataclass(frozen=True)
class Branch:
    """A chain of true blocks up to the height `fork`, followed by blocks of the kind `blocks` up to `height`."""

    height: int
    blocks: str = TRUE
    fork: int = 0

    def __str__(self) -> str:
        return f"height {self.height}" + ("" if self.blocks == TRUE else f", {self.blocks} above {self.fork}")


@dataclass(frozen=True)
class Peer:
    """The plan of a scripted peer, whose canonical chain is `branch`."""

    branch: Branch
    first: int = 0  # it has pruned the blocks below this height
    every: int = 1  # it sends certificates at multiples of this height, at its head and at the ends of terms
    boast: int = 0  # blocks that its status claims beyond its head
    delay_ms: int = 1  # the time that each answer takes
    is_validator: bool = False
    wrongs: tuple[FaultyResponse, ...] = ()  # the corruptions of its answers

    def __str__(self) -> str:
        non_default = {
            option.name: getattr(self, option.name)
            for option in fields(self)[1:-1]  # all but `branch` and `wrongs`
            if getattr(self, option.name) != option.default
        }
        return "; ".join(filter(None, (str(self.branch), format_pairs(non_default), *map(str, self.wrongs))))


@dataclass(frozen=True)
class Step:
    """An action `what` of `PEER_ACTIONS` or `NODE_ACTIONS`; `peer` is an index into `Meeting.peers`.

    It happens once the run has had `after` events (answers and timers), or earlier if no event is pending.
    """

    after: int
    what: str
    peer: int = 0
    branch: Branch = Branch(0)

    def __str__(self) -> str:
        return f"after {self.after}: {self.what} p{self.peer}" + (f", {self.branch}" if self.branch.height else "")


@dataclass(frozen=True)
class Meeting:
    """A node with the branch `own`, final up to `final`. It must catch up with peer 0, which connects in the end.

    All peers also store the branch `side`. `limits` are fields of `SyncLimits`.
    """

    rule: str
    own: Branch
    side: Branch
    final: int = 0
    limits: Mapping[str, int] = field(default_factory=dict)
    peers: tuple[Peer, ...] = ()
    steps: tuple[Step, ...] = ()

    def describe(self) -> list[str]:
        """Describe the meeting in lines of text."""
        return [
            f"sync alone, by {self.rule}: {self.own}, final {self.final}; peers also store {self.side}",
            "  limits " + (format_pairs(self.limits, ", ") or "by default"),
            *(f"  p{index}: {peer}" for index, peer in enumerate(self.peers)),
            *(f"  {step}" for step in self.steps),
        ]

    def simpler(self) -> Iterator[Meeting]:
        """Yield the meeting without one step or limit, or with one peer's options reset, to shrink a failing test."""
        yield from (replace(self, steps=steps) for steps in with_one_removed(self.steps))
        yield from (replace(self, limits=limits) for limits in with_one_key_removed(self.limits))
        for index, peer in enumerate(self.peers):
            if peer != (plain := Peer(peer.branch)):
                yield replace(self, peers=(*self.peers[:index], plain, *self.peers[index + 1 :]))

    @property
    def limits_in_force(self) -> dict[str, int]:
        """The `limits` without those that only old replay files name."""
        return {name: value for name, value in self.limits.items() if f"sync.{name}" not in RETIRED_SETTINGS}

    def check(self, path: str) -> None:
        """Raise ConfigError for a value that no meeting can have; `path` is the meeting's position in the JSON."""
        _check_among(self.rule, RULES, f"{path}.rule")
        _check_among(self.final, range(self.own.height + 1), f"{path}.final")
        _check_among(len(self.peers), range(1, 100), f"{path}.peers: their number")
        for name, value in self.limits_in_force.items():
            _check_among(name, [one.name for one in fields(SyncLimits)], f"{path}.limits")
            _check_among(value, range(1, 1 << 62), f"{path}.limits.{name}")
        for index, step in enumerate(self.steps):
            _check_among(step.what, (*PEER_ACTIONS, *NODE_ACTIONS), f"{path}.steps.{index}.what")
            _check_among(step.peer, range(len(self.peers)), f"{path}.steps.{index}.peer")
        for index, peer in enumerate(self.peers):
            _check_among(peer.every, range(1, HEIGHT_MAX + 1), f"{path}.peers.{index}.every")
            for fault in peer.wrongs:
                _check_among(fault.answer, WAYS, f"{path}.peers.{index}.wrongs: answer")
                _check_among(fault.way, WAYS[fault.answer], f"{path}.peers.{index}.wrongs: way")
        for branch in (self.own, self.side, *(peer.branch for peer in self.peers), *(one.branch for one in self.steps)):
            _check_among(branch.blocks, (*VALID, *FALSE), f"{path}: a branch's blocks")
            _check_among(branch.height, range(HEIGHT_MAX + 1), f"{path}: a branch's height")
            _check_among(branch.fork, range(HEIGHT_MAX + 1), f"{path}: a branch's fork")


def _check_among(value: object, accepted: Collection[object], path: str) -> None:
    if value not in accepted:
        choices = f"{accepted[0]} to {accepted[-1]}" if isinstance(accepted, range) else ", ".join(map(str, accepted))
        raise ConfigError(f"{path}: {value!r}; accepted are {choices}")
