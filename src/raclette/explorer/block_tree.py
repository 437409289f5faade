"""Layout of the Consensus page's tree: the chain, side branches below it, and stacks of candidates that lost.

The newest block is on the left, as in the explorer's other drawings.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.explorer.reader import Reader
from raclette.rpc.block_votes import Election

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


class Stack(NamedTuple):
    """The `size` known candidates of one height that were not elected; `is_open` until the chain has that height."""

    number: int
    x: int
    y: int
    size: int
    is_open: bool


class Tree(NamedTuple):
    """A tree diagram, and the number of side blocks at its heights that are `left_out`."""

    leaves: list[Leaf]
    stacks: list[Stack]
    left_out: int


def with_branches(reader: Reader, blocks: int, beside: Sequence[Header], beside_max: int) -> Tree:
    """Lay out the newest `blocks` of the chain, and the newest `beside_max` side blocks."""
    lowest = _lowest(reader, blocks)
    side = [header for header in beside if header.number > lowest]
    shown = side[-beside_max:]
    return Tree(_leaves(reader, lowest, _highest(reader, shown), shown, {}), [], len(side) - len(shown))


def with_elections(reader: Reader, blocks: int, beside: Sequence[Header], elections: Mapping[int, Election]) -> Tree:
    """Lay out the newest `blocks` of the chain that have an election, their replaced winners, and a row of stacks."""
    head = reader.view.head.number
    lowest, highest = _lowest(reader, blocks), _highest(reader, beside)
    if elections and min(elections) > 1:  # genesis has no election
        lowest = max(lowest, min(elections))
    replaced, captions, sizes = [], {}, {}
    for number in sorted(number for number in elections if number >= lowest):
        election = elections[number]
        rivals = election.candidates[1:]
        replaced += [one.header for one in rivals if one.is_replaced and one.header is not None]
        sizes[number] = sum(not one.is_replaced for one in rivals)
        for one in election.candidates:
            if one.voters and (percent := election.percent_of(*one.voters)):
                captions[one.hash] = f"{percent:.3g} %"
    leaves = _leaves(reader, lowest, highest, replaced, captions)
    sizes |= Counter(header.number for header in beside if header.number > head)
    y = max(leaf.y for leaf in leaves) + STEP
    stacks = [Stack(number, _pixels(highest - number), y, size, number > head) for number, size in sizes.items()]
    return Tree(leaves, stacks, 0)


def _highest(reader: Reader, side: Sequence[Header]) -> int:
    return max(header.number for header in (reader.view.head, *side))


def _lowest(reader: Reader, blocks: int) -> int:
    return max(reader.view.first, reader.view.head.number - blocks + 1)


def _leaves(
    reader: Reader, lowest: int, highest: int, side: Sequence[Header], captions: Mapping[bytes, str]
) -> list[Leaf]:
    """Place the chain from `lowest` on in the first row, and the `side` blocks below; height `highest` is leftmost.

    A block's caption is the day if one begins with it, else its entry in `captions`, if any.
    """
    view = reader.view
    chain = [header for number in range(lowest, view.head.number + 1) if (header := view.canonical(number)) is not None]
    places: dict[bytes, tuple[int, int]] = {}
    leaves, day = [], 0
    for header in chain:
        kind = "final" if header.number <= view.finalized.number else "open"
        before, day = day, reader.declared.day(header)
        note = f"day {day}" if day != before else captions.get(header.hash, "")
        leaves.append(_place(header, 0, kind, highest, places, note))
    for header, row in _rows(side, [view.head.number]):
        kind = "lost" if header.number <= view.head.number else "open"
        leaves.append(_place(header, row, kind, highest, places, captions.get(header.hash, "")))
    return leaves


def _pixels(place: int) -> int:
    return STEP // 2 + place * STEP


def _place(header: Header, row: int, kind: str, highest: int, places: dict[bytes, tuple[int, int]], note: str) -> Leaf:
    at = places[header.hash] = (_pixels(highest - header.number), _pixels(row))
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
