"""Boundary-value tests of PBFT's quorums, leaders, timeouts and watermarks.

The randomised tests call `ask` with a `Case`, which is one committee with its parameters. The tests that all committees
share are in `committees`; a *dialect* builds this protocol's messages for them. A *turn* is a view, and a *seat* a unit
of voting weight. Sources: Castro & Liskov 1999, sections 3 and 4, and spec/pbft.md (rules PBFT-n).
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.lab.hunt.boundary_values import committees
from raclette.lab.hunt.boundary_values.case import Case, expect
from raclette.lab.hunt.boundary_values.committees import SHORT_CHAIN, TIMEOUT_MS, UNSIGNED, Dialect
from raclette.primitives.randomness import Random
from raclette.primitives.signing import SIGNATURE_BYTES
from raclette.protocols.pbft.lab.invariants import Patience
from raclette.protocols.pbft.lab.view_trials import check_new_views, check_recovery
from raclette.protocols.pbft.messages import Prepare, PrePrepare
from raclette.protocols.pbft.statement import Statement
from raclette.sim.harness.world import EngineWorld

# Blocks to make after leaders were lost, if the log's window is too long to fill.
BLOCKS_AFTER_LOSS = 3
# Number of this module's own stream of random numbers, derived from the run's seed.
_STREAM = 769


class PbftDialect(Dialect):
    """The messages and certificates of PBFT."""

    first_round = 0
    timing = {"view_timeout_ms": TIMEOUT_MS, "view_timeout_cap_ms": 2 * TIMEOUT_MS}  # noqa: RUF012  # read only
    lost = ("pre-prepare",)  # dropping these makes every primary fail
    patience = Patience  # the checker of the timeout's back-off

    def header(self, header: Header, leader: bytes, turn: int) -> Header:
        return replace(header, extra_data=leader)

    def proposal(self, header: Header, turn: int) -> Message:
        """Make an unsigned PRE-PREPARE for view `turn`, in the name of replica 0."""
        # A statement is (view, height, block hash).
        return PrePrepare.of(Prepare(*Statement(turn, header.number, header.hash), 0, UNSIGNED), header)

    def certificate(self, engine: Any, votes: Sequence[tuple[int, bytes]], above: Sequence[Header]) -> bytes:
        """Encode a commit certificate of view 0 from (replica, signature) pairs and the headers `above` its block."""
        encoded: bytes = engine.core.codec.encode_finality(Statement(0, 0, bytes(32)), tuple(votes), tuple(above))
        return encoded

    def longest(self, parameters: Any) -> int:
        """Return how many headers a certificate may hold (PBFT-25)."""
        return int(parameters.window)

    def gives_up(self, engine: Any, sender: int) -> Message:
        """Make the sender's VIEW-CHANGE for view 3, which `follows` expects, with no certificates or signature."""
        change: Message = engine.core.codec.make_view_change(3, None, None, sender, bytes(SIGNATURE_BYTES))
        return change

    def follows(self, status: Mapping[str, Any]) -> bool:
        """Return whether the replica has joined the others' view (PBFT-35)."""
        return bool(status["view"] == 3)

    def blocks_after_loss(self, parameters: Any) -> int:
        """Return how many blocks to make before `check_log`: more than the window holds, if that is short."""
        return int(parameters.window) + 2 if parameters.window <= SHORT_CHAIN else BLOCKS_AFTER_LOSS

    def check_log(self, world: EngineWorld, parameters: Any) -> None:
        """Check that the watermarks have moved with the final blocks (PBFT-27 to PBFT-29)."""
        for replica in world.replicas:
            status = replica.engine.status()
            low = status["final"] - status["final"] % parameters.checkpoint_interval
            watermarks = status["low"], status["high"]
            expect(f"the watermarks after {status['final']} blocks", watermarks, (low, low + parameters.window))


def draw_parameters(random: Random, nodes: int) -> dict[str, Any]:
    """Draw the seats, and in half of the cases a short log between close checkpoints."""
    seat_parameters, interval = committees.draw_parameters(random, nodes), random.between(1, 3)
    if random.chance(1, 2):
        return seat_parameters
    return {**seat_parameters, "checkpoint_interval": interval, "window": 2 * interval + random.below(3)}


def ask(case: Case) -> None:
    """Check the rules of committees, then views and recovery. Raises Violation."""
    committees.ask_in_dialect(PbftDialect(), case)
    random = Random(case.seed, _STREAM)
    if case.nodes > 1:
        check_new_views(case, random)
    if random.chance(1, 3):
        check_recovery(case, random)
