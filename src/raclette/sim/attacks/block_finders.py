"""A record of who mined each block in a simulated mining attack, from which `instant` computes the revenues.

A block's *finder*, or *owner*, is the number of the group of miners that mined it. A *mining rule* is a variant of
Bitcoin's rules, whose blocks may also pay other miners. The record takes about 170 bytes a block.
"""

from array import array
from collections.abc import Sequence

from raclette.chain.header import Header
from raclette.protocols.mining import Number


class BlockFinders:
    """Every block found, its parent, finder and difficulty."""

    def __init__(self, genesis: Header) -> None:
        # Indexed by slot, a block's position in the order of finding. Genesis has slot 0, and no parent or owner.
        self._parents = array("q", [-1])
        self._owners = array("q", [-1])
        self._difficulties: list[int] = [0]
        # By slot: (owner, amount in block rewards), for blocks that pay anything but one reward to their finder.
        self._payouts: dict[int, Sequence[tuple[int, Number]]] = {}
        self._slots: dict[bytes, int] = {genesis.hash: 0}

    @property
    def blocks(self) -> int:
        """The number of blocks found, without genesis."""
        return len(self._parents) - 1

    def found(self, header: Header, owner: int, paid: Sequence[tuple[int, Number]] | None = None) -> None:
        """Record a block, its finder, and what it pays if that is not one reward to its finder."""
        if paid is not None and paid != [(owner, 1)]:
            self._payouts[len(self._parents)] = paid
        self._slots[header.hash] = len(self._parents)
        self._parents.append(self._slots[header.parent_hash])
        self._owners.append(owner)
        self._difficulties.append(header.difficulty)

    def found_by(self, owner: int) -> int:
        """Count the blocks of `owner`, including stale ones."""
        return self._owners.count(owner)

    def owners_of_branch(self, tip: bytes) -> list[int]:
        """Return the finders of the blocks from `tip` down to height 1."""
        return [self._owners[slot] for slot in self._slots_of_branch(tip)]

    def rewards_of_branch(self, tip: bytes) -> dict[int, Number]:
        """Return the block rewards that a branch pays to each finder."""
        rewards: dict[int, Number] = {}
        for slot in self._slots_of_branch(tip):
            for owner, amount in self._payouts.get(slot, ((self._owners[slot], 1),)):
                rewards[owner] = rewards.get(owner, 0) + amount
        return rewards

    def work_of_branch(self, tip: bytes) -> int:
        """Return the expected hashes of a branch, without genesis."""
        return sum(self._difficulties[slot] for slot in self._slots_of_branch(tip))

    def _slots_of_branch(self, tip: bytes) -> list[int]:
        """Return the slots from `tip` down to height 1."""
        slot, branch = self._slots[tip], []
        while slot > 0:
            branch.append(slot)
            slot = self._parents[slot]
        return branch
