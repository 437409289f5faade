"""The senate of a block, read from its certificate for `Declaration.draw`."""

from raclette.chain.header import Header
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.committee_reports import Draw, History, members_after
from raclette.protocols.senate.codec import Codec
from raclette.protocols.senate.seats import BY_STAKE, Senate, order_turns
from raclette.protocols.senate.statements import Statements, read_extra


def read_draw(history: History, header: Header | None) -> Draw | None:
    """Return the senate of a block, or of the next one for None. Return None for a block without a certificate."""
    status = history.consensus()
    height = status["height"] if header is None else header.number
    staked_at = max(0, height - 1 - status["stake_age"])  # SENATE-8
    if header is None:
        seats = {bytes.fromhex(node[2:]): count for node, count in status["seats"].items()}
        return Draw(seats, status["quorum"], bytes.fromhex((status["leader"] or "0x")[2:]), staked_at)
    codec = Codec(Statements(history.chain_id, history.genesis.hash), status["total_seats"])
    try:
        proof = codec.decode_finality(header, history.certificate(header.hash))
    except InvalidCertificate:
        return None
    seed = read_extra(header).seed
    if status["leader_order"] == BY_STAKE:
        turns = order_turns(proof.owners, seed)
        leader = turns[proof.round % len(turns)]
    else:  # the order of the seats follows only from the stakes
        senate = Senate(members_after(history, staked_at), seed, codec.seats, status["seat_draw"])
        leader = senate.leader(proof.round)
    return Draw(dict(proof.owners), codec.quorum, leader, staked_at)
