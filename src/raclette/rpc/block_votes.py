"""The election of a block among rival candidates, for RPC and the explorer."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member, read_roll
from raclette.node.view import NodeView

if TYPE_CHECKING:  # a development chain loads no protocol
    from raclette.protocols import Declaration

# Most candidates without votes listed beside an elected block.
CANDIDATES_MAX = 20


class Candidate(NamedTuple):
    """A candidate block with the node ids of its miner (empty if unknown) and of its voters."""

    hash: bytes
    miner: bytes
    voters: list[bytes]


class Election(NamedTuple):
    """The candidates of one height, the elected one first, and all voters' `weights`; none if that state is gone."""

    candidates: list[Candidate]
    weights: Mapping[bytes, int]

    def weight_of(self, *voters: bytes) -> int | None:
        """Return the weight of these voters together; None if it is unknown."""
        return sum(self.weights.get(voter, 0) for voter in voters) if self.weights else None


def node_names(own_id: bytes, host: Mapping[str, Any]) -> dict[str, str]:
    """Return nodes' names at the tracker, else those on their links, by hexadecimal id, from `host_info`."""
    tracker = host.get("tracker") or {}
    peers = [*host.get("links", ()), *tracker.get("peers", ())]
    names = {peer["node_id"]: peer["name"] for peer in peers if peer.get("node_id") and peer["name"]}
    return names | {own_id.hex(): tracker.get("name") or host.get("name", "")}


def describe_node(node_id: bytes, names: Mapping[str, str]) -> dict[str, Any]:
    """Return a node's `id` and `name` (empty if unknown) for JSON."""
    return {"id": "0x" + node_id.hex(), "name": names.get(node_id.hex(), "")}


def election_of(view: NodeView, declared: "Declaration", header: Header) -> Election | None:
    """Return the votes in the block's certificate, and the rivals that the node has; None without an election."""
    if declared.election is None or not header.number:
        return None
    votes, state = (
        declared.election(view.chain_id, header, view.certificate(header.hash)),
        view.state(header.parent_hash),
    )
    votes.pop(header.parent_hash, None)  # blank votes
    members = [] if state is None else [Member(*one, view.ledger.stake(one[1], state)) for one in read_roll(state)]
    known = [view.node_id, *(member.node_id for member in members), *(one for some in votes.values() for one in some)]
    rivals = [other.hash for other in view.beside() if other.parent_hash == header.parent_hash]
    candidates = []
    for block_hash in dict.fromkeys([header.hash, *votes, *rivals[:CANDIDATES_MAX]]):
        block = view.header(block_hash)
        miner = b"" if block is None else declared.proposer(block, known)
        candidates.append(Candidate(block_hash, miner, votes.get(block_hash, [])))
    return Election(candidates, declared.election_weights(view.consensus(), members))
