"""Boundary values of Simplex's rules: Chan & Pass 2023, section 2; spec/simplex.md for seats and clocks."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.lab.hunt.boundary_values import committees
from raclette.lab.hunt.boundary_values.case import Case
from raclette.lab.hunt.boundary_values.committees import TIMEOUT_MS, UNSIGNED, Dialect
from raclette.protocols.simplex.lab.invariants import Patience
from raclette.protocols.simplex.messages import Proposal
from raclette.protocols.simplex.statements import Phase, extra_data


class SimplexDialect(Dialect):
    """The messages and certificates of Simplex."""

    first_round = 1
    timing = {"delta_ms": TIMEOUT_MS // 2, "delta_cap_ms": TIMEOUT_MS}  # noqa: RUF012  # read only
    lost = ("proposal",)
    patience = Patience

    def header(self, header: Header, leader: bytes, turn: int) -> Header:
        return replace(header, extra_data=extra_data(leader, turn))

    def proposal(self, header: Header, turn: int) -> Message:
        return Proposal(header, 0, UNSIGNED, (), ())

    def certificate(self, engine: Any, votes: Sequence[tuple[int, bytes]], above: Sequence[Header]) -> bytes:
        made: bytes = engine.core.codec.encode_finality(tuple(votes), tuple(above))
        return made

    def longest(self, parameters: Any) -> int:
        return 256

    def gives_up(self, engine: Any, sender: int) -> Message:
        said: Message = engine.core.own_vote(Phase.DUMMY, 1, bytes(32), sender)
        return said

    def follows(self, status: Mapping[str, Any]) -> bool:
        """Return whether the timer runs (SIM-54), or a quorum has ended the iteration."""
        return bool(status["timer"]) or status["iteration"] > 1

    def invalid_headers(
        self, good: Header, turn: int, begun: int, case: Case, turns: Sequence[int]
    ) -> dict[str, Header]:
        leader, before = (case.ids[turns[one % len(turns)]] for one in (turn, begun))
        other = next((node for node in case.ids if node != leader), b"\x0b" * 32)
        return {
            "of its parent's iteration": self.header(good, before, begun),
            "by another than the leader": self.header(good, other, turn),
        }


draw_parameters = committees.draw_parameters
ask = partial(committees.ask_in_dialect, SimplexDialect())
