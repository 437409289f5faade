"""The consensus page: leader, signers of each block, forks and evidence of equivocation."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.explorer.finality_reasons import name_voters, weights_of
from raclette.explorer.protocol_texts import votes_for
from raclette.explorer.reader import Reader
from raclette.explorer.rendering import PageContent
from raclette.explorer.validator_changes import open_proposals, term_starts
from raclette.rpc import committee_texts
from raclette.rpc.render import plain

# Columns and rows of the signature table, and most signatures read for it (about 3 microseconds each).
BLOCKS = 24
VOTERS_MAX = 60
SIGNATURES_MAX = 5_000
# Most blocks listed with their leaders and committees.
LED_BLOCKS = 8
# Most terms listed.
TERMS_MAX = 25
# Bytes of a proof that are shown.
PROOF_SHOWN = 2_048
# Most canonical blocks in the tree for wide and for narrow screens, and most blocks of side branches.
TREE_BLOCKS = {"on-wide": 24, "on-narrow": 7}
BESIDE_MAX = 60
# Pixels between two blocks of the tree.
STEP = 48


class Leaf(NamedTuple):
    """A block in the tree diagram, with its parent's position if that is shown. `note` is its caption."""

    header: Header
    x: int
    y: int
    kind: str
    parent: tuple[int, int] | None
    note: str


async def show(reader: Reader) -> PageContent:
    """Show the engine's status, the signature table and the block tree."""
    view, consensus, declared = reader.view, reader.consensus, reader.declared
    headers = [
        header
        for number in range(view.head.number, max(0, view.first - 1, view.head.number - BLOCKS), -1)
        if (header := view.canonical(number)) is not None
    ]
    committees = reader.committees.current()
    led = await _committees(reader, headers[:LED_BLOCKS]) if committees else []
    votes = await _votes(reader, headers)
    terms = view.terms()
    # Former validators keep their rows while blocks with their signatures are shown.
    signers = set().union(*votes.values()) if terms is not None or committees else set()
    values = {
        "consensus": consensus,
        "about": declared.description,
        "how": declared.explanation,
        "signing": declared.signing,
        "leader": _leader(reader, consensus),
        "given_up": view.facts().turn.given_up if {"view", "leader"} <= consensus.keys() else None,
        "voters": name_voters(reader, reader.voters, signers)[:VOTERS_MAX],
        "weights": weights_of(consensus),
        "committees": committees,
        "led": led,
        "texts": committee_texts,
        "terms": terms,
        "starts": term_starts(reader, TERMS_MAX),
        "proposals": open_proposals(reader),
        "headers": headers,
        "signed": {header.hash: votes.get(header.hash, ()) for header in headers},
        "trees": {name: grow(reader, votes if declared.election else {}, size) for name, size in TREE_BLOCKS.items()},
        "margin": STEP // 2,
        "evidence": [
            (bytes.fromhex(found["accused"][2:]), _guilt(found["reason"]), bytes.fromhex(found["proof"][2:]))
            for found in view.evidence()
        ],
        "proof_shown": PROOF_SHOWN,
        "words": plain(consensus),
    }
    return PageContent("consensus.html", "Consensus", values)


async def _votes(reader: Reader, headers: Sequence[Header]) -> dict[bytes, list[bytes]]:
    """Return the voters by block hash."""
    found: dict[bytes, list[bytes]] = {}
    seen = 0
    for header in headers:
        if seen < SIGNATURES_MAX:
            found |= votes_for(reader.declared, reader.view, header)
            seen = sum(map(len, found.values()))
            await asyncio.sleep(0)
    return found


async def _committees(reader: Reader, headers: Sequence[Header]) -> list[dict[str, Any]]:
    """Return the committees of these blocks, without stakes."""
    found = []
    for header in headers:
        if committee := reader.committees.of_block(header, with_stakes=False):
            found.append(committee)
        await asyncio.sleep(0)
    return found


def _guilt(reason: str) -> str:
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


def _leader(reader: Reader, consensus: Mapping[str, str]) -> str:
    leader = consensus.get("leader")
    return reader.node_name(bytes.fromhex(leader[2:])) if leader else ""


def grow(reader: Reader, votes: Mapping[bytes, Sequence[bytes]], blocks: int) -> list[Leaf]:
    """Lay out the newest `blocks` as a tree: the canonical chain in the first row, side branches below.

    A block's caption is the day if one begins with it, else its number of `votes`, if any.
    """
    view = reader.view
    lowest = max(view.first, view.head.number - blocks + 1)
    beside = [header for header in view.beside() if header.number > lowest][-BESIDE_MAX:]
    chain = [header for number in range(lowest, view.head.number + 1) if (header := view.canonical(number)) is not None]
    places: dict[bytes, tuple[int, int]] = {}
    leaves, day = [], 0
    for header in chain:
        kind = "final" if header.number <= view.finalized.number else "open"
        before, day = day, reader.declared.day(header)
        note = f"day {day}" if day != before else _voices(votes, header)
        leaves.append(_place(header, 0, kind, lowest, places, note))
    rows: list[int] = [view.head.number]
    for header, row in _rows(beside, rows):
        kind = "lost" if header.number <= view.head.number else "open"
        leaves.append(_place(header, row, kind, lowest, places, _voices(votes, header)))
    return leaves


def _voices(votes: Mapping[bytes, Sequence[bytes]], header: Header) -> str:
    count = len(votes.get(header.hash, ()))
    return f"{count} vote{'' if count == 1 else 's'}" if votes and header.number else ""


def _place(header: Header, row: int, kind: str, lowest: int, places: dict[bytes, tuple[int, int]], note: str) -> Leaf:
    at = places[header.hash] = (STEP // 2 + (header.number - lowest) * STEP, STEP // 2 + row * STEP)
    return Leaf(header, *at, kind, places.get(header.parent_hash), note)


def _rows(headers: Sequence[Header], ends: list[int]) -> list[tuple[Header, int]]:
    """Assign a row to each side block, its parent's if that is free. `ends` holds each row's last height."""
    found: dict[bytes, int] = {}
    for header in headers:
        row = found.get(header.parent_hash, 0)
        if not row or ends[row] >= header.number:
            row = next((n for n in range(1, len(ends)) if ends[n] < header.number - 1), len(ends))
            ends += [0] * (row == len(ends))
        found[header.hash] = row
        ends[row] = header.number
    return [(header, found[header.hash]) for header in headers]
