"""Seats that a final block of `senate` needs, for the checkers of simulated nodes."""

from raclette.chain.genesis import Genesis
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.senate.parameters import Parameters
from raclette.protocols.senate.seats import Senate
from raclette.protocols.senate.statements import Statements
from raclette.sim.checkers.electorates import Count, Electorate, Proved, members_of
from raclette.sim.harness.seats import faults_of, weigh


def electorate(genesis: Genesis) -> Electorate:
    """Return the rule that N - f seats commit, drawn by the stakes of `stake_age` ago (SENATE-1, SENATE-8)."""
    parameters = parse_parameters(Parameters, genesis.protocol_parameters)
    members = members_of(genesis)

    def count(proved: Proved) -> Count | None:
        view, number = proved.view, proved.header.number
        parent = view.header(proved.header.parent_hash)
        weighed = view.canonical(max(0, number - 1 - parameters.stake_age))
        listed = members(view, weighed.hash) if weighed is not None else None
        if parent is None or listed is None:
            return None
        seed = Statements(genesis.chain_id, view.genesis.hash).seed_after(parent)
        drawn = Senate(listed, seed, parameters.seats, parameters.seat_draw)
        needed = parameters.seats - faults_of(parameters.seats)
        return Count(weigh(drawn.weights, proved.signers), parameters.seats, needed, "seats")

    return count
