"""Why a block stands: who has signed for it, or how much work lies on it."""

from collections.abc import Mapping, Sequence, Set
from math import exp
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.explorer.protocol_texts import votes_for
from raclette.explorer.reader import Reader

# Blocks above one that has no certificate of its own, among which one is looked for.
ABOVE_MAX = 64
# Blocks beside an elected one that its page names, though nobody voted for them.
CANDIDATES_MAX = 20
# Shares of all hash power for which a page says what an attacker can hope for, in per cent.
SHARES = (10, 25, 40)


class Voter(NamedTuple):
    """A node with a vote. `weight` is how many it has."""

    id: bytes
    name: str
    weight: int
    has_signed: bool


class Signed(NamedTuple):
    """A quorum's signatures, under the block itself or, if `above` is there, under a later one that builds on it.
    `needed` is 0 where another committee signed than that of now: then `voters` are those who did."""

    voters: list[Voter]
    weight: int
    total: int
    needed: int
    above: Header | None


class Candidate(NamedTuple):
    """A block that stood for election: the node that made it, and those who voted for it."""

    hash: bytes
    maker: str
    voters: list[str]


class Buried(NamedTuple):
    """The work that lies on a block, and how likely a share of the hash power (in per cent) undoes it all the same."""

    blocks: int
    work: int
    odds: list[tuple[int, float]]


def find_grounds(reader: Reader, header: Header) -> Signed | Buried | list[Candidate] | None:
    """None where the protocol has no voters and no work, or the block is not on the chain."""
    if not header.number or not reader.is_canonical(header):
        return None
    if reader.declared.election is not None:
        return _candidates(reader, header)
    if reader.voters:
        return _signed(reader, header)
    return _buried(reader, header) if "difficulty" in reader.consensus else None


def weights_of(consensus: Mapping[str, Any]) -> dict[bytes, int]:
    """How many votes each node has now, by id, as far as the engine says so."""
    found = consensus["seats"] if isinstance(consensus.get("seats"), dict) else consensus.get("weights")
    return {bytes.fromhex(node[2:]): weight for node, weight in found.items()} if found else {}


def _candidates(reader: Reader, header: Header) -> list[Candidate]:
    """The elected one first."""
    votes = votes_for(reader.declared, reader.view, header)
    rivals = [other.hash for other in reader.view.beside() if other.parent_hash == header.parent_hash]
    found = []
    for block_hash in dict.fromkeys([header.hash, *votes, *rivals[:CANDIDATES_MAX]]):
        block = reader.view.header(block_hash)
        voters = [reader.node_name(voter) for voter in votes.get(block_hash, ())]
        found.append(Candidate(block_hash, reader.maker(block) if block else "", voters))
    return found


def _signed(reader: Reader, header: Header) -> Signed | None:
    for number in range(header.number, min(header.number + ABOVE_MAX, reader.view.head.number) + 1):
        block = reader.view.canonical(number)
        signers = set(reader.view.signers(block.hash)) if block is not None else set()
        if signers:
            needed = reader.declared.votes_needed(reader.consensus, header)
            voters = name_voters(reader, reader.voters if needed else [], signers)
            weight = sum(voter.weight for voter in voters if voter.has_signed)
            total = sum(voter.weight for voter in voters)
            return Signed(voters, weight, total, needed, None if block == header else block)
    return None


def name_voters(reader: Reader, known: Sequence[bytes], signers: Set[bytes]) -> list[Voter]:
    """Those who are `known` to have a vote, and those who have signed."""
    weights = weights_of(reader.consensus) if known else {}
    everybody = [*known, *sorted(signers - set(known))]
    return [Voter(node, reader.node_name(node), weights.get(node, 1), node in signers) for node in everybody]


def _buried(reader: Reader, header: Header) -> Buried:
    blocks = reader.view.head.number - header.number
    return Buried(
        blocks, (blocks + 1) * reader.view.head.difficulty, [(q, catches_up(q / 100, blocks + 1)) for q in SHARES]
    )


def catches_up(share: float, confirmations: int) -> float:
    """The chance that somebody with this share of the hash power ever replaces a block that so many confirm, itself
    included. Source: Nakamoto, "Bitcoin: A Peer-to-Peer Electronic Cash System" (2008), section 11."""
    ratio = share / (1 - share)
    expected = confirmations * ratio
    chance, found = 1.0, exp(-expected)
    for blocks in range(confirmations + 1):
        chance -= found * (1 - ratio ** (confirmations - blocks))
        found *= expected / (blocks + 1)
    return max(0.0, chance)
