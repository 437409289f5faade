"""The election of a block among rival candidates, for RPC and the explorer."""

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member, read_roll
from raclette.node.view import NodeView

if TYPE_CHECKING:  # a development chain loads no protocol
    from raclette.protocols import Declaration


class Tally(NamedTuple):
    """What a node knows of the election at one height; both candidates and votes may be missing.

    `votes` has the voters' node ids for each candidate's hash: the chain's block first, and those without a known vote
    last. `replaced` are the candidates that were elected too, and are not on the chain.
    """

    votes: dict[bytes, list[bytes]]
    replaced: list[Header]


class Candidate(NamedTuple):
    """A candidate block with the node ids of its miner (empty if unknown) and of its known voters."""

    hash: bytes
    miner: bytes
    voters: list[bytes]
    is_replaced: bool = False


class Election(NamedTuple):
    """The known candidates of one height, the chain's block first, and all voters' `weights` after its parent.

    There are no weights if that state is gone.
    """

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


def tally_of(view: NodeView, declared: "Declaration", header: Header, beside: Iterable[Header]) -> Tally:
    """Return the candidates and votes at a canonical block's height, from its certificate and those of its rivals.

    `beside` are the node's side blocks. A rival has a certificate only if it was elected.
    """
    rivals = [other for other in beside if other.number == header.number]
    votes: dict[bytes, dict[bytes, None]] = {header.hash: {}}
    replaced = []
    for block in (header, *rivals):
        certificate = view.certificate(block.hash)
        if declared.election is None or not certificate:
            continue
        if block is not header:
            replaced.append(block)
        for candidate, voters in declared.election(view.chain_id, block, certificate).items():
            if candidate != block.parent_hash:  # a vote for the parent is blank
                votes.setdefault(candidate, {}).update(dict.fromkeys(voters))
    order = [header.hash, *(block.hash for block in replaced), *votes, *(block.hash for block in rivals)]
    return Tally({candidate: list(votes.get(candidate, ())) for candidate in order}, replaced)


def election_of(view: NodeView, declared: "Declaration", header: Header) -> Election | None:
    """Return the tally at a canonical block's height, with miners and weights; None without an election."""
    if declared.election is None or not header.number:
        return None
    tally, state = tally_of(view, declared, header, view.beside()), view.state(header.parent_hash)
    members = [] if state is None else [Member(*one, view.ledger.stake(one[1], state)) for one in read_roll(state)]
    known = [view.node_id, *(member.node_id for member in members)]
    known += (voter for voters in tally.votes.values() for voter in voters)
    candidates = []
    for block_hash, voters in tally.votes.items():
        block = view.header(block_hash)
        miner = b"" if block is None else declared.proposer(block, known)
        candidates.append(Candidate(block_hash, miner, voters, block in tally.replaced))
    return Election(candidates, declared.election_weights(view.consensus(), members))
