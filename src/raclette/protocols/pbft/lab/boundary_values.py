"""Boundary values of PBFT's rules: Castro & Liskov 1999, sections 3 and 4; spec/pbft.md for seats and clocks."""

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
from raclette.protocols.pbft.lab.view_trials import ask_new_views, ask_recovery
from raclette.protocols.pbft.messages import Prepare, PrePrepare
from raclette.protocols.pbft.statement import Statement
from raclette.sim.harness.world import EngineWorld

# Blocks to make after leaders were lost, if the log's window is too long to fill.
BLOCKS = 3
_STREAM = 769


class PbftDialect(Dialect):
    """The messages and certificates of PBFT."""

    first_round = 0
    timing = {"view_timeout_ms": TIMEOUT_MS, "view_timeout_cap_ms": 2 * TIMEOUT_MS}  # noqa: RUF012  # read only
    lost = ("pre-prepare",)
    patience = Patience

    def header(self, header: Header, leader: bytes, turn: int) -> Header:
        return replace(header, extra_data=leader)

    def proposal(self, header: Header, turn: int) -> Message:
        return PrePrepare.of(Prepare(*Statement(turn, header.number, header.hash), 0, UNSIGNED), header)

    def certificate(self, engine: Any, votes: Sequence[tuple[int, bytes]], above: Sequence[Header]) -> bytes:
        made: bytes = engine.core.codec.encode_finality(Statement(0, 0, bytes(32)), tuple(votes), tuple(above))
        return made

    def longest(self, parameters: Any) -> int:
        return int(parameters.window)

    def gives_up(self, engine: Any, sender: int) -> Message:
        said: Message = engine.core.codec.make_view_change(3, None, None, sender, bytes(SIGNATURE_BYTES))
        return said

    def follows(self, status: Mapping[str, Any]) -> bool:
        """Return whether the replica has joined the others' view (PBFT-35)."""
        return bool(status["view"] == 3)

    def blocks_after_loss(self, parameters: Any) -> int:
        return int(parameters.window) + 2 if parameters.window <= SHORT_CHAIN else BLOCKS

    def check_log(self, world: EngineWorld, parameters: Any) -> None:
        """Check that the watermarks have moved with the final blocks (PBFT-27 to PBFT-29)."""
        for replica in world.replicas:
            status = replica.engine.status()
            low = status["final"] - status["final"] % parameters.checkpoint_interval
            found = status["low"], status["high"]
            expect(f"the watermarks after {status['final']} blocks", found, (low, low + parameters.window))


def draw_parameters(random: Random, nodes: int) -> dict[str, Any]:
    """Draw the seats, and in half of the cases a short log between close checkpoints."""
    weights, interval = committees.draw_parameters(random, nodes), random.between(1, 3)
    if random.chance(1, 2):
        return weights
    return {**weights, "checkpoint_interval": interval, "window": 2 * interval + random.below(3)}


def ask(case: Case) -> None:
    """Check the rules of committees, then views and recovery. Raises Violation."""
    committees.ask_in_dialect(PbftDialect(), case)
    random = Random(case.seed, _STREAM)
    if case.nodes > 1:
        ask_new_views(case, random)
    if random.chance(1, 3):
        ask_recovery(case, random)
