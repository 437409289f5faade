"""The consensus page: leader, signers of each block, forks and evidence of equivocation.

One page serves all protocols, so many values are empty on a given chain. Some protocols have *terms* (periods of
one validator set), some draw or elect *committees*, and some hold an *election* among rival blocks at each height.
An election's first candidate is the block on the chain.
"""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any

from raclette.chain.header import Header
from raclette.explorer import block_tree
from raclette.explorer.finality_reasons import name_voters, weights_of
from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent
from raclette.explorer.validator_changes import open_proposals, term_starts
from raclette.rpc import committee_texts
from raclette.rpc.block_votes import Election, election_of
from raclette.rpc.render import plain

# Columns and rows of the signature table, and most signatures read for it (about 3 microseconds each).
SIGNATURE_COLUMNS = 24
VOTERS_MAX = 60
SIGNATURES_MAX = 5_000
# Most blocks listed with their leaders and committees.
LEADER_TABLE_BLOCKS = 8
# Most terms listed.
TERMS_MAX = 25
# Bytes shown of each proof of misbehaviour.
PROOF_BYTES_SHOWN = 2_048
# Most canonical blocks in the tree for wide and for narrow screens, and most blocks of side branches.
TREE_BLOCKS = {"on-wide": 24, "on-narrow": 7}
BESIDE_MAX = 60


async def show(reader: Reader) -> PageContent:
    """Show the engine's status, the signature table and the block tree."""
    view, consensus, protocol = reader.view, reader.consensus, reader.declared
    # The newest blocks first, without genesis and the pruned blocks below `view.first`.
    headers = [
        header
        for number in range(view.head.number, max(0, view.first - 1, view.head.number - SIGNATURE_COLUMNS), -1)
        if (header := view.canonical(number)) is not None
    ]
    committees = reader.committees.current()
    block_committees = await _committees(reader, headers[:LEADER_TABLE_BLOCKS]) if committees else []
    side_blocks = view.beside()
    signers_by_block, elections = await _votes(reader, headers, side_blocks)
    terms = view.terms()
    # Former validators keep their rows while blocks with their signatures are shown.
    signers = set().union(*signers_by_block.values()) if terms is not None or committees or elections else set()
    voters = name_voters(reader, reader.voters, signers)
    values = {
        "consensus": consensus,
        "about": protocol.description,
        "how": protocol.explanation,
        "rules": protocol.election_rules(consensus),
        "election": _example_election(list(elections.values())),
        "voters_max": VOTERS_MAX,
        "signing": protocol.signing,
        "leader": _leader_name(reader, consensus),
        # The number of leaders that have been replaced.
        "given_up": view.facts().turn.given_up if {"view", "leader"} <= consensus.keys() else None,
        "voters": voters[:VOTERS_MAX],
        "voter_count": len(voters),
        "weights": weights_of(consensus),
        "committees": committees,
        "led": block_committees,  # the recent blocks' leaders and committees
        "texts": committee_texts,
        "terms": terms,
        "starts": term_starts(reader, TERMS_MAX),
        "proposals": open_proposals(reader),
        "signed": signers_by_block,
        "trees": {name: _tree(reader, side_blocks, elections, size) for name, size in TREE_BLOCKS.items()},
        "margin": block_tree.STEP // 2,
        "evidence": [
            (
                bytes.fromhex(evidence["accused"][2:]),
                _describe_offence(evidence["reason"]),
                bytes.fromhex(evidence["proof"][2:]),
            )
            for evidence in view.evidence()
        ],
        "proof_shown": PROOF_BYTES_SHOWN,
        # The engine's raw status, shown as JSON.
        "words": plain(consensus),
    }
    return PageContent("consensus.html", "Consensus", values)


async def _votes(
    reader: Reader, headers: Sequence[Header], side_blocks: Sequence[Header]
) -> tuple[dict[Header, list[bytes]], dict[int, Election]]:
    """Return each block's signers, and the elections by height. Stop once `SIGNATURES_MAX` entries have been read."""
    signers_by_block, elections, entries_read = {}, {}, 0
    for header in headers:
        if entries_read >= SIGNATURES_MAX:
            break
        if election := election_of(reader.view, reader.declared, header, side_blocks):
            signers_by_block[header], elections[header.number] = election.candidates[0].voters, election
            entries_read += len(election.members) + sum(len(one.voters) for one in election.candidates)
        else:
            signers_by_block[header] = list(reader.view.signers(header.hash))
            entries_read += len(signers_by_block[header])
        await asyncio.sleep(0)  # yield to other requests
    return signers_by_block, elections


def _example_election(elections: Sequence[Election]) -> Election | None:
    """Return the first election in which a rival got a vote, since it shows how a winner is chosen.

    If no election was contested, return the first one.
    """
    contested = (election for election in elections if any(one.voters for one in election.candidates[1:]))
    return next(contested, elections[0] if elections else None)


def _tree(
    reader: Reader, side_blocks: Sequence[Header], elections: Mapping[int, Election], blocks: int
) -> block_tree.Tree:
    if reader.declared.election is None:
        return block_tree.with_branches(reader, blocks, side_blocks, BESIDE_MAX)
    return block_tree.with_elections(reader, blocks, side_blocks, elections)


async def _committees(reader: Reader, headers: Sequence[Header]) -> list[dict[str, Any]]:
    """Return the committees of these blocks, without stakes."""
    committees = []
    for header in headers:
        if committee := reader.committees.of_block(header, with_stakes=False):
            committees.append(committee)
        await asyncio.sleep(0)
    return committees


def _describe_offence(reason: str) -> str:
    """Describe the offence behind an evidence reason code."""
    if reason == "amnesia":
        return "committed to one block, then ignored that commitment"
    if reason.startswith("dummy-and-finalize"):
        return "voted both to skip a block and to finalise it"
    if reason.endswith(("proposal", "proposals", "pre-prepare", "candidates")):
        return "proposed two different blocks for one position"
    if reason.startswith("contradiction-"):
        return "signed two conflicting messages"
    return "voted for two different blocks where it has one vote"


def _leader_name(reader: Reader, consensus: Mapping[str, str]) -> str:
    leader = consensus.get("leader")
    return reader.node_name(bytes.fromhex(leader[2:])) if leader else ""
