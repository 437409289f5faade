"""The senate of a block, for display to users; the protocol offers this as `Declaration.draw`.

A *senate* is the committee of one height: a fixed number of seats, drawn by stake. A final block's certificate lists
the owners of the seats and the deciding round. SENATE-n are rules of spec/senate.md.
"""

from raclette.chain.header import Header
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.committee_reports import Draw, History, members_after
from raclette.protocols.senate.codec import Codec
from raclette.protocols.senate.seats import BY_STAKE, Senate, order_turns
from raclette.protocols.senate.statements import Statements, read_extra


def read_draw(history: History, header: Header | None) -> Draw | None:
    """Return a block's seats, quorum and deciding leader; None if its certificate is missing or does not fit it.

    `history` gives read access to the node's chain. If `header` is None, describe the height in progress and its
    current leader.
    """
    # The engine's status output, in which node ids are hex strings that begin with "0x".
    status = history.consensus()
    height = status["height"] if header is None else header.number
    # The height of the block whose state supplied the stakes.
    staked_at = max(0, height - 1 - status["stake_age"])  # SENATE-8
    if header is None:
        seats = {bytes.fromhex(node[2:]): count for node, count in status["seats"].items()}
        # A `Draw` has the seats by node id, the quorum, the leader's id (empty if there is no senate) and `staked_at`.
        return Draw(seats, status["quorum"], bytes.fromhex((status["leader"] or "0x")[2:]), staked_at)
    codec = Codec(Statements(history.chain_id, history.genesis.hash), status["total_seats"])
    try:
        proof = codec.decode_finality(header, history.certificate(header.hash))
    except InvalidCertificate:
        return None
    seed = read_extra(header).seed
    if status["leader_order"] == BY_STAKE:
        # The leaders' rotation follows from the (node id, seats) pairs and the seed alone.
        turns = order_turns(proof.owners, seed)
        leader = turns[proof.round % len(turns)]
    else:  # Leaders follow the order of the seats, which the certificate omits, so repeat the draw.
        senate = Senate(members_after(history, staked_at), seed, codec.seats, status["seat_draw"])
        leader = senate.leader(proof.round)
    return Draw(dict(proof.owners), codec.quorum, leader, staked_at)
