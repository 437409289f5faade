"""The facts that a node knows of its own condition (`conditions.Facts`), gathered from its parts. Reads only."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from raclette.node.conditions import Facts, Turn
from raclette.protocols import find_protocol

if TYPE_CHECKING:
    from raclette.node.node import Node

# Of three validators and this node one may lie: so many for each liar.
LIARS_PART = 3


def facts_of(node: "Node") -> Facts:
    """Time, disk, links that do not come up and names are the host's to add."""
    engine, links, me = node.engine, node.links, node.node_id
    words = engine.status() if engine.needs_certificate else {}
    mines_slowly, is_forked = words.get("current") is False, words.get("forked") is True
    words = words.get("inner") or words  # of an engine inside another, the inner one votes
    voters = engine.validators() if engine.needs_certificate else ()
    has_vote = me in voters and node.config.active
    weights, alone = _weights(words)
    return Facts(
        height=node.chain.head.number,
        final=node.chain.finalized.number,
        highest=highest_told(node),
        heard=bool(links.told()),
        peers=len(links),
        waits=engine.needs_certificate and len(node.mempool) > 0 and node.chain.has_pending(node.chain.head),
        voters=voters,
        draws="replica" not in words,
        has_vote=has_vote,
        # Where committees are drawn, to have no seat today is nothing to mend.
        wants_vote=node.config.active and bool(voters) and not find_protocol(node.config.genesis.protocol).seals,
        votes_cast=node.votes_cast,
        stands_aside=words.get("active") is False,
        mines_slowly=mines_slowly,
        is_forked=is_forked,
        unlinked=node.bridge.missing() if has_vote else (),
        reach=sum(weights.get(voter, alone) for voter in (me, *node.bridge.reach())) if has_vote else 0,
        quorum=words.get("quorum", 0) if has_vote else 0,
        turn=_turn(words),
    )


def highest_told(node: "Node") -> int:
    """Return the height of the best chain that this node has reason to believe in; at least its own.

    Reasons are checked headers, and claims of linked validators if fewer than a third of all lie, and one at least may.
    Where fewer than two are linked, as with proof of work, a claim counts only if no peer claims less: keys without a
    vote cost nothing.
    """
    links, own = node.links, node.sync.weight
    voters = node.engine.validators() if node.engine.needs_certificate else ()
    told = [said for peer in links.among(voters) if (said := links.status(peer)) is not None]
    liars = max(1, (len(voters) - 1) // LIARS_PART)
    if len(told) < 2:
        told = list(links.told())
        liars = len(told)
    liars = max(0, min(liars, len(told) - 1))
    heights = sorted((said.height for said in told if said.weight > own), reverse=True)
    return max([node.chain.head.number, node.sync.highest(), *heights[liars : liars + 1]])


def _weights(words: Mapping[str, Any]) -> tuple[dict[bytes, int], int]:
    """Seats by node id where they are not equal, and the seats of whoever is not listed."""
    seats = words.get("weights") or words.get("seats")
    if not isinstance(seats, dict):
        return {}, 1
    return {bytes.fromhex(node_id[2:]): count for node_id, count in seats.items()}, 0


def _turn(words: Mapping[str, Any]) -> Turn:
    """How often a leader was given up: in this view's protocol by views, iterations without a block, or rounds."""
    if "dummies" in words:
        return Turn(0, words["final_iteration"] - words["final"] + len(words["dummies"]))
    if "turns_lost" in words:
        return Turn(0, words["turns_lost"])
    if "round" in words:
        return Turn(words["height"], words["round"])
    return Turn(0, words.get("view", 0))
