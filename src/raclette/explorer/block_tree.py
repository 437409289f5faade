"""Layout of the Consensus page's tree: the chain, side branches below it, and stacks of candidates that lost.

The newest block is on the left, as in the explorer's other drawings.

`pages/consensus` calls `with_elections` if the protocol elects each block among several candidates, and otherwise
`with_branches`. *Side blocks* are blocks that the node knows and that are not on its chain.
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
    """A block in the tree diagram, with its parent's position if that is shown. `note` is its caption.

    Positions are in pixels. `kind` is the CSS class: "final", "open" (not final yet) or "lost" (to a rival).
    """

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


def with_branches(reader: Reader, block_count: int, side_blocks: Sequence[Header], side_max: int) -> Tree:
    """Lay out the newest `block_count` of the chain, and the newest `side_max` side blocks."""
    lowest = _lowest_height(reader, block_count)
    side = [header for header in side_blocks if header.number > lowest]
    shown = side[-side_max:]
    return Tree(
        _leaves(reader, lowest, _highest_height(reader, shown), shown, captions={}),
        stacks=[],
        left_out=len(side) - len(shown),
    )


def with_elections(
    reader: Reader, block_count: int, side_blocks: Sequence[Header], elections: Mapping[int, Election]
) -> Tree:
    """Lay out the newest `block_count` blocks of the chain with their `elections`, which are keyed by height.

    A block that was elected and later replaced is drawn as a side block. The other losers of each height form one
    stack in the last row. A block's caption is its share of the votes.
    """
    head = reader.view.head.number
    lowest, highest = _lowest_height(reader, block_count), _highest_height(reader, side_blocks)
    if elections and min(elections) > 1:  # genesis has no election
        lowest = max(lowest, min(elections))
    replaced, captions, stack_sizes = [], {}, {}
    for number in sorted(number for number in elections if number >= lowest):
        election = elections[number]
        rivals = election.candidates[1:]  # the first candidate is the block on the chain
        replaced += [candidate.header for candidate in rivals if candidate.is_replaced and candidate.header is not None]
        stack_sizes[number] = sum(not candidate.is_replaced for candidate in rivals)
        for candidate in election.candidates:
            if candidate.voters and (percent := election.percent_of(*candidate.voters)):
                captions[candidate.hash] = f"{percent:.3g} %"
    leaves = _leaves(reader, lowest, highest, replaced, captions)
    # Heights above the head have no winner yet, so all their known blocks form the stack.
    stack_sizes |= Counter(header.number for header in side_blocks if header.number > head)
    y = max(leaf.y for leaf in leaves) + STEP
    stacks = [
        Stack(number, _centre_px(highest - number), y, size, number > head) for number, size in stack_sizes.items()
    ]
    return Tree(leaves, stacks, left_out=0)


def _highest_height(reader: Reader, side: Sequence[Header]) -> int:
    return max(header.number for header in (reader.view.head, *side))


def _lowest_height(reader: Reader, blocks: int) -> int:
    return max(reader.view.first, reader.view.head.number - blocks + 1)


def _leaves(
    reader: Reader, lowest: int, highest: int, side: Sequence[Header], captions: Mapping[bytes, str]
) -> list[Leaf]:
    """Place the chain from `lowest` on in the first row, and the `side` blocks below; height `highest` is leftmost.

    A *day* is one committee's period in the protocol `hybrid`. The first block shown of each day has the day as its
    caption. Other blocks have their entry in `captions`, if any.
    """
    view = reader.view
    chain = [header for number in range(lowest, view.head.number + 1) if (header := view.canonical(number)) is not None]
    positions: dict[bytes, tuple[int, int]] = {}
    leaves, day = [], 0
    for header in chain:
        kind = "final" if header.number <= view.finalized.number else "open"
        previous_day, day = day, reader.declared.day(header)
        note = f"day {day}" if day != previous_day else captions.get(header.hash, "")
        leaves.append(_place(header, 0, kind, highest, positions, note))
    for header, row in _assign_rows(side, last_heights=[view.head.number]):
        kind = "lost" if header.number <= view.head.number else "open"
        leaves.append(_place(header, row, kind, highest, positions, captions.get(header.hash, "")))
    return leaves


def _centre_px(cell: int) -> int:
    return STEP // 2 + cell * STEP


def _place(
    header: Header, row: int, kind: str, highest: int, positions: dict[bytes, tuple[int, int]], note: str
) -> Leaf:
    """Return the block's `Leaf`, and record its position in `positions` for its children."""
    at = positions[header.hash] = (_centre_px(highest - header.number), _centre_px(row))
    return Leaf(header, *at, kind, positions.get(header.parent_hash), note)


def _assign_rows(headers: Sequence[Header], last_heights: list[int]) -> list[tuple[Header, int]]:
    """Assign a row to each side block, preferring its parent's row.

    `last_heights` holds the last occupied height of each row, and is updated. Row 0 is reserved for the chain.
    """
    row_by_hash: dict[bytes, int] = {}
    for header in headers:
        row = row_by_hash.get(header.parent_hash, 0)
        if not row or last_heights[row] >= header.number:
            # Take the first row that leaves an empty column before this block, or else add a row.
            row = next(
                (n for n in range(1, len(last_heights)) if last_heights[n] < header.number - 1), len(last_heights)
            )
            if row == len(last_heights):
                last_heights.append(0)
        row_by_hash[header.hash] = row
        last_heights[row] = header.number
    return [(header, row_by_hash[header.hash]) for header in headers]
