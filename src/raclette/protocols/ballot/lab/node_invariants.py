"""Votes that a final block of `ballot` needs, for the checkers of simulated nodes."""

from fractions import Fraction

from raclette.chain.genesis import Genesis
from raclette.protocols.ballot.certificate import decode_certificate
from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.ballot.weights import register_of
from raclette.protocols.parameters import parse_parameters
from raclette.sim.checkers.electorates import Count, Electorate, Proved, members_of
from raclette.sim.harness.seats import weigh


def electorate(genesis: Genesis) -> Electorate:
    """Return the rule that a final block's voters outweigh both the quorum and two thirds (BAL-24, BAL-30)."""
    parameters = parse_parameters(Parameters, genesis.protocol_parameters)
    quorum = max(Fraction(*parameters.needed), Fraction(2, 3))
    by_stake = parameters.voting_version == 2
    members = members_of(genesis)

    def count(proved: Proved) -> Count | None:
        listed = members(proved.view, proved.header.parent_hash)
        if listed is None:
            return None
        register = register_of(listed, by_stake=by_stake)
        certificate = decode_certificate(genesis.chain_id, proved.header.number, proved.certificate)
        held = frozenset(proved.signers)
        chosen = [vote.voter for vote in certificate.votes if vote.block_hash == proved.header.hash]
        needed = int(quorum * register.total) + 1
        weight = weigh(register.weights, [voter for voter in chosen if voter in held])
        return Count(weight, register.total, needed, "shares of the stake" if by_stake else "tenths of weight")

    return count
