"""What one can say of a block only if one knows its protocol: who made it, and who voted for what."""

from raclette.chain.header import Header
from raclette.node.view import NodeView
from raclette.primitives.errors import DecodeError, InvalidCertificate
from raclette.primitives.signing import NODE_ID_BYTES

# How a protocol comes to its blocks, for people who have never heard of it. `dev` is the chain of one process.
HOW = {
    "dev": "One process makes every block, so nobody has to agree: it is for trying out programs.",
    "pbft": "One node leads, and proposes the next block. The others tell each other that they have got it, and then "
    "that enough others have. Once a quorum has said so, the block is final. A leader who is silent is replaced.",
    "simplex": "Nodes lead in turn. The leader proposes a block, and the others vote for it; if it is late, they "
    "vote to do without it. A block is final when a quorum has voted for it, and was not too late.",
    "hotstuff": "Nodes lead in turn. The leader proposes a block and collects the votes for it; the next leader shows "
    "what a quorum has said, and collects votes for that. Only leaders hear votes, so many nodes can take part.",
    "mysticeti": "All nodes propose at once, round after round, and say what they have seen of the round before. From "
    "who has seen what, everybody reads the same order. Nobody votes: to have seen something is a vote for it.",
    "nakamoto": "Anybody may make the next block. It takes many tries to find one that counts, so that lies are "
    "expensive. Where two find one at once the chain splits, and goes on with the branch on which more work lies.",
    "ballot": "Anybody may offer the next block, which takes many tries. Then the nodes with a stake vote, and the "
    "block with the most votes goes on the chain; the others are left behind.",
    "senate": "For each block seats are drawn by lot: who has more money at stake gets more of them. Whoever the lot "
    "names writes the block, and the senate signs it. It is final once more than two thirds of the seats have.",
    "hybrid": "Miners look for blocks of a slow chain of its own. Whoever found the latest sits in the committee of "
    "the day, which agrees on payments by votes, many times faster. Then the next committee takes over.",
}
# What a signature under a block means, or that there is none.
SIGNING = {
    "pbft": "A block is final when enough have signed it; more signatures than needed are not waited for.",
    "mysticeti": "Each node reads off by itself when a block is final, and signs it for those who were not there. More "
    "signatures than needed are not waited for.",
    "ballot": "Who has no mark voted for another candidate, or too late.",
}


def maker_of(protocol: str, header: Header, known: list[bytes]) -> bytes:
    """Id of the node that made the block, as far as its header says so, and else nothing. `known`: nodes that it may
    be, where a header has only the beginning of an id."""
    if not header.number:
        return b""
    match protocol:
        case "pbft" | "simplex" | "hotstuff" | "mysticeti" | "hybrid":
            return header.extra_data[:NODE_ID_BYTES]
        case "senate":
            from raclette.protocols.senate.statements import read_extra

            try:
                return read_extra(header).director
            except DecodeError:
                return b""
        case "ballot":
            from raclette.protocols.ballot.rules import TAG_BYTES

            return next((node for node in known if header.extra_data.startswith(node[:TAG_BYTES])), b"")
        case _:
            return b""


def votes_for(protocol: str, view: NodeView, header: Header) -> dict[bytes, list[bytes]]:
    """The nodes whose signatures are kept with a block, by the hash of what they signed: other blocks, too, where
    several stand for election."""
    if protocol != "ballot":
        signers = view.signers(header.hash)
        return {header.hash: list(signers)} if signers else {}
    from raclette.protocols.ballot.certificate import decode_certificate

    votes: dict[bytes, list[bytes]] = {}
    try:
        certificate = decode_certificate(view.chain_id, header.number, view.certificate(header.hash))
    except InvalidCertificate:  # there is none yet
        return votes
    for vote in certificate.votes:
        votes.setdefault(vote.block_hash, []).append(vote.voter)
    return votes


def day_of(protocol: str, header: Header) -> int:
    """Under `hybrid`, the day whose committee ordered the block; else 0."""
    return int.from_bytes(header.nonce) if protocol == "hybrid" and header.number else 0
