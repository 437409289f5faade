"""The election of a block among rival candidates, for RPC and the explorer.

In some protocols, such as `ballot`, several blocks are proposed at one height and the nodes elect one by weighted
votes. This module reconstructs such an election from the certificates (the signed votes) stored with the blocks.

A `Declaration` describes the consensus protocol and decodes its headers and certificates. *Side blocks* are known
blocks outside the canonical chain. `read_roll` lists the validator registry as (node id, staking account) pairs.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member, read_roll
from raclette.node.view import NodeView

if TYPE_CHECKING:  # a development chain loads no protocol
    from raclette.protocols import Declaration


class _Tally(NamedTuple):
    """What a node knows of the election at one height; both candidates and votes may be missing.

    `votes` has the voters' node ids for each candidate's hash: the chain's block first, and those without a known vote
    last. `replaced` are the candidates that were elected too, and are not on the chain.
    """

    votes: dict[bytes, list[bytes]]
    replaced: list[Header]


class Candidate(NamedTuple):
    """A candidate block with the node ids of its known voters; without a `header` if the node knows only votes."""

    hash: bytes
    header: Header | None
    voters: list[bytes]
    is_replaced: bool = False


class Election(NamedTuple):
    """The known candidates of one height, the canonical block first, and the nodes that were entitled to vote.

    `members` and their `weights` are keyed by node id and come from the parent block's state. Both are empty if the
    node no longer has that state.
    """

    candidates: list[Candidate]
    members: Mapping[bytes, Member]
    weights: Mapping[bytes, int]

    def percent_of(self, *voters: bytes) -> float | None:
        """Return these voters' percentage of all weight; None if it is unknown."""
        weight = self.weight_of(*voters)
        return None if weight is None else 100 * weight / sum(self.weights.values())

    def weight_of(self, *voters: bytes) -> int | None:
        """Return the weight of these voters together; None if it is unknown."""
        return sum(self.weights.get(voter, 0) for voter in voters) if self.weights else None


def node_names(own_id: bytes, host: Mapping[str, Any]) -> dict[str, str]:
    """Return the known names of nodes by hexadecimal node id. `host` is the result of `Backend.host_info`.

    A name registered at the tracker (the server that lists peers) overrides the name on a direct connection.
    """
    tracker = host.get("tracker") or {}
    peers = [*host.get("links", ()), *tracker.get("peers", ())]
    names = {peer["node_id"]: peer["name"] for peer in peers if peer.get("node_id") and peer["name"]}
    return names | {own_id.hex(): tracker.get("name") or host.get("name", "")}


def describe_node(node_id: bytes, names: Mapping[str, str]) -> dict[str, Any]:
    """Return a node's `id` and `name` (empty if unknown) for JSON."""
    return {"id": "0x" + node_id.hex(), "name": names.get(node_id.hex(), "")}


def proposer_of(view: NodeView, protocol: Declaration, header: Header, known_ids: Sequence[bytes]) -> bytes:
    """Return the id of the node that a header names as its maker; empty if it is unknown.

    A header may hold only a prefix of the id. That is completed from the `known_nodes`, or from the height's voters.
    """
    proposer = protocol.proposer(header, known_ids)
    if proposer or protocol.election is None:
        return proposer
    state = view.state(header.parent_hash)
    voters = view.signers(header.hash) if state is None else [node_id for node_id, _ in read_roll(state)]
    return protocol.proposer(header, list(voters))


def known_nodes(consensus: Mapping[str, Any], names: Mapping[str, str]) -> list[bytes]:
    """Return the ids of the current validators, and of the nodes in `node_names`."""
    return [bytes.fromhex(node.removeprefix("0x")) for node in (*consensus.get("validators", ()), *names)]


def _tally_of(view: NodeView, protocol: Declaration, header: Header, side_blocks: Iterable[Header]) -> _Tally:
    """Return the candidates and votes at a canonical block's height, from its certificate and those of its rivals.

    A rival is a side block at the same height. It has a certificate only if it was elected.
    """
    rivals = [other for other in side_blocks if other.number == header.number]
    # The voters of each candidate, as an ordered set.
    votes: dict[bytes, dict[bytes, None]] = {header.hash: {}}
    replaced = []
    for block in (header, *rivals):
        certificate = view.certificate(block.hash)
        if protocol.election is None or not certificate:
            continue
        if block is not header:
            replaced.append(block)
        for candidate, voters in protocol.election(view.chain_id, block, certificate).items():
            if candidate != block.parent_hash:  # a vote for the parent supports no candidate
                votes.setdefault(candidate, {}).update(dict.fromkeys(voters))
    # A hash may occur several times here; the dictionary below keeps its first position.
    order = [header.hash, *(block.hash for block in replaced), *votes, *(block.hash for block in rivals)]
    return _Tally({candidate: list(votes.get(candidate, ())) for candidate in order}, replaced)


def election_of(
    view: NodeView, protocol: Declaration, header: Header, side_blocks: Iterable[Header]
) -> Election | None:
    """Return the election at a canonical block's height, given the node's side blocks; None if there was none."""
    if protocol.election is None or not header.number:
        return None
    tally, state = _tally_of(view, protocol, header, side_blocks), view.state(header.parent_hash)
    members = (
        []
        if state is None
        else [Member(node_id, account, view.ledger.stake(account, state)) for node_id, account in read_roll(state)]
    )
    candidates = []
    for block_hash, voters in tally.votes.items():
        block = view.header(block_hash)
        candidates.append(Candidate(block_hash, block, voters, block in tally.replaced))
    weights = protocol.election_weights(view.consensus(), members)
    return Election(candidates, {member.node_id: member for member in members}, weights)
