"""Boundary-value tests of Simplex's quorums, leaders, timeouts and headers.

The randomised tests call `ask` with a `Case`, which is one committee with its parameters. The tests themselves are in
`committees`; a *dialect* builds this protocol's messages for them. A *turn* is an iteration. Sources: Chan & Pass 2023,
section 2, and spec/simplex.md (rules SIM-n).
"""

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
    lost = ("proposal",)  # dropping these makes every leader fail
    patience = Patience  # the checker of the timeout's back-off

    def header(self, header: Header, leader: bytes, turn: int) -> Header:
        return replace(header, extra_data=extra_data(leader, turn))

    def proposal(self, header: Header, turn: int) -> Message:
        return Proposal(header, sender=0, claim=UNSIGNED, certificates=(), proof=())

    def certificate(self, engine: Any, votes: Sequence[tuple[int, bytes]], above: Sequence[Header]) -> bytes:
        """Encode a finality certificate from (replica, signature) pairs and the headers `above` its block."""
        encoded: bytes = engine.core.codec.encode_finality(tuple(votes), tuple(above))
        return encoded

    def longest(self, parameters: Any) -> int:
        """Return how many headers a certificate may hold (SIM-25)."""
        return 256

    def gives_up(self, engine: Any, sender: int) -> Message:
        """Make the sender's vote for the dummy block of iteration 1, by which it reports a timeout."""
        vote: Message = engine.core.own_vote(Phase.DUMMY, 1, bytes(32), sender)
        return vote

    def follows(self, status: Mapping[str, Any]) -> bool:
        """Return whether an idle replica has reacted to those votes: its timer runs (SIM-54), or it has moved on."""
        return bool(status["timer"]) or status["iteration"] > 1

    def invalid_headers(
        self, good: Header, turn: int, begun: int, case: Case, turns: Sequence[int]
    ) -> dict[str, Header]:
        """Return invalid variants of the header `good`, by description.

        `good` is of iteration `turn`, and its parent of `begun`. `turns` lists the leaders of one rotation.
        """
        leader, parent_leader = (case.ids[turns[iteration % len(turns)]] for iteration in (turn, begun))
        other = next((node for node in case.ids if node != leader), b"\x0b" * 32)
        return {
            "of its parent's iteration": self.header(good, parent_leader, begun),
            "by another than the leader": self.header(good, other, turn),
        }


draw_parameters = committees.draw_parameters
ask = partial(committees.ask_in_dialect, SimplexDialect())
