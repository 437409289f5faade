"""Evidence of a block's finality: its signers, its election, or the work on top of it.

The explorer's block page shows why a block will stay in the chain. The answer depends on the protocol:

- `Signed`: a quorum has signed the block, or a descendant, whose finality covers its ancestors.
- `Election`: voters have chosen among the rival blocks of its height.
- `Confirmations`: an attacker would have to redo the proof of work from this block on.

*Seats*, *votes* and *weight* all mean voting power. A block's *committee* is the validators entitled to sign it. Some
protocols draw or elect committees; others keep one for a *term*, the period between two changes of the validator set.

The `Reader` gives a page its data: `view` is the node's chain, `consensus` the consensus engine's status, `voters` the
ids of the current validators, and `declared` the protocol's hooks for interpreting blocks.
"""

from collections.abc import Mapping, Sequence, Set
from math import exp
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.explorer.reader import Reader
from raclette.explorer.validator_changes import term_of
from raclette.rpc.block_votes import Election, election_of

# Most descendants searched for signers on a protocol without terms. Such a protocol cannot name the signers in the
# certificates of earlier committees, so the search from an old block could otherwise be long.
ABOVE_MAX = 64
# Most blocks whose work is added up for a page: about 20 milliseconds.
WORK_BLOCKS_MAX = 2_000
# Attacker shares of the hash power, in per cent, for which a page shows the chance of success.
ATTACKER_PERCENTAGES = (10, 25, 40)


class Voter(NamedTuple):
    """A validator with `weight` votes."""

    id: bytes
    name: str
    weight: int
    has_signed: bool


class Signed(NamedTuple):
    """A quorum's signatures on the block itself, or on its descendant `above`.

    The signers have `weight` of the `total` votes, and `needed` is the quorum. `needed` is 0 if the committee is no
    longer known; `voters` then lists only the signers.
    """

    voters: list[Voter]
    weight: int
    total: int
    needed: int
    above: Header | None


class Confirmations(NamedTuple):
    """The proof of work that protects a block, which has `blocks` further blocks on top of it.

    `work` sums the difficulty of all these blocks, itself included; `is_partial` means that only `WORK_BLOCKS_MAX`
    were counted. `odds` lists (attacker's share of hash power in per cent, probability of reverting the block).
    """

    blocks: int
    work: int
    odds: list[tuple[int, float]]
    is_partial: bool = False


def find_finality_evidence(reader: Reader, header: Header) -> Signed | Confirmations | Election | None:
    """Return a block's finality evidence; None if there are no votes and no work.

    For a block that is not canonical, return the election at its height, if there is one.
    """
    if reader.declared.election is not None:  # the protocol decides by elections
        winner = reader.view.canonical(header.number)
        # `beside` returns the headers of side branches, among which the rivals are.
        return None if winner is None else election_of(reader.view, reader.declared, winner, reader.view.beside())
    if not header.number or not reader.is_canonical(header):
        return None
    if reader.voters:  # empty if the protocol has no validators
        return _find_signatures(reader, header)
    return _count_confirmations(reader, header) if "difficulty" in reader.consensus else None


def weights_of(consensus: Mapping[str, Any]) -> dict[bytes, int]:
    """Return the current voting weights by node id; empty if the engine's status has none."""
    # "seats" maps node ids to weights under the protocol `senate`; other engines report a total there, if anything,
    # and may have that map under "weights". The ids are hexadecimal, with 0x.
    weights = consensus["seats"] if isinstance(consensus.get("seats"), dict) else consensus.get("weights")
    return {bytes.fromhex(node[2:]): weight for node, weight in weights.items()} if weights else {}


def _find_signatures(reader: Reader, header: Header) -> Signed | None:
    """Return the signatures on the block, or on its nearest descendant that has any; None if none are found."""
    head = reader.view.head.number
    last = min(header.number + ABOVE_MAX, head) if reader.view.terms() is None else head
    for number in range(header.number, last + 1):
        block = reader.view.canonical(number)
        if block is None:
            continue
        if signers := set(reader.view.signers(block.hash)):
            if (term := term_of(reader, header)) is not None:
                # The validator set has changed at some time, so take that of the block's term.
                needed = term.committee.quorum
                voters = name_voters(reader, term.record.validators, signers, term.record.seats)
            elif (committee := reader.committees.of_block(block, with_stakes=False)) and committee["members"]:
                # The protocol drew or elected a committee for the signed block. It comes as JSON, as RPC serves it.
                needed = committee["needed"]
                seats = {bytes.fromhex(member["id"][2:]): member["seats"] for member in committee["members"]}
                voters = name_voters(reader, list(seats), signers, seats)
            else:
                # Take the current validators, unless the protocol answers 0: the block's committee is unknown.
                needed = reader.declared.votes_needed(reader.consensus, header)
                voters = name_voters(reader, reader.voters if needed else [], signers)
            weight = sum(voter.weight for voter in voters if voter.has_signed)
            total = sum(voter.weight for voter in voters)
            return Signed(voters, weight, total, needed, above=None if block == header else block)
    return None


def name_voters(
    reader: Reader, known: Sequence[bytes], signers: Set[bytes], seats: Mapping[bytes, int] | None = None
) -> list[Voter]:
    """Return the `known` validators, followed by any other signers.

    Without `seats`, the current weights apply, but only if a committee is `known`. A node without a weight counts as 1.
    """
    weights = seats or (weights_of(reader.consensus) if known else {})
    nodes = [*known, *sorted(signers - set(known))]
    return [Voter(node, reader.node_name(node), weights.get(node, 1), node in signers) for node in nodes]


def _count_confirmations(reader: Reader, header: Header) -> Confirmations:
    descendants = reader.view.head.number - header.number
    confirmations = descendants + 1
    counted = map(reader.view.canonical, range(header.number, header.number + min(confirmations, WORK_BLOCKS_MAX)))
    work = sum(block.difficulty for block in counted if block is not None)
    odds = [(percent, catch_up_probability(percent / 100, confirmations)) for percent in ATTACKER_PERCENTAGES]
    return Confirmations(descendants, work, odds, is_partial=confirmations > WORK_BLOCKS_MAX)


def catch_up_probability(share: float, confirmations: int) -> float:
    """Return the probability that an attacker with `share` (below 0.5) of the hash power ever replaces a block.

    `confirmations` includes the block itself. Source: Nakamoto, "Bitcoin: A Peer-to-Peer Electronic Cash System"
    (2008), section 11. Beyond 700 confirmations the result is that of 700, which is an upper bound.
    """
    confirmations = min(confirmations, 700)  # with more, `exp` below can underflow, and the result would be 1
    # The attacker has meanwhile mined a Poisson-distributed number of blocks, and makes up a deficit of d blocks with
    # probability ratio**d. Subtract from 1 each case in which the attacker never catches up.
    ratio = share / (1 - share)
    expected_blocks = confirmations * ratio
    chance = 1.0
    poisson = exp(-expected_blocks)  # the probability of exactly `attacker_blocks`
    for attacker_blocks in range(confirmations + 1):
        chance -= poisson * (1 - ratio ** (confirmations - attacker_blocks))
        poisson *= expected_blocks / (attacker_blocks + 1)
    return max(0.0, chance)  # rounding can leave it just below 0
