"""Recorder of the block tree and head changes of a *race*: a mining attack without a network (instant fidelity).

`InstantWorld` simulates three groups of miners: the attacker, and the honest miners split by whose block they hear
first in a tie. In the record, node 0 is the attacker, and each honest group with hash power is another node.
`record.reached[block][node]` is when the node first had the block on its branch, in ns. Blocks travel instantly, so a
block that arrives after its creation was withheld.
"""

from hashlib import sha256

from raclette.chain.header import Header
from raclette.sim.attacks import InstantWorld
from raclette.sim.record import NEVER, UNKNOWN, BlockRecord, HeadChange, RunRecord

ATTACKER = 0
# Groups as `InstantWorld` numbers them.
GROUPS = ("attacker", "hears the attacker first", "hears the honest first")


class RaceRecorder:
    """A `sim.attacks.Watcher` that fills a `RunRecord`. The world calls `found` and `adopted` as it runs."""

    def __init__(self, seed: int, powers: tuple[int, int, int], protocol: str) -> None:
        """Start a record; `powers` are the relative hash powers of the attacker and the two honest groups."""
        present = [group for group, power in enumerate(powers) if power or group == ATTACKER]
        self._nodes = {group: node for node, group in enumerate(present)}
        self._indices: dict[bytes, int] = {}  # block hash -> index in `record.blocks`
        self._digest = sha256()
        self.record = RunRecord(
            protocol=protocol,
            seed=seed,
            nodes=len(present),
            fidelity="instant",
            regions=[GROUPS[group] for group in present],  # a race has no regions, so the groups' names stand in
            honest=[group != ATTACKER for group in present],
            power=[powers[group] for group in present],
        )

    @property
    def digest(self) -> str:
        """A hash of all blocks and their miners in the order of mining, which identifies the run."""
        return self._digest.hexdigest()

    def found(self, now: int, group: int, header: Header) -> None:
        """Record a newly mined block."""
        if not self._indices:
            # The first block's parent is genesis, which every node has from time 0.
            self._add(now=0, node=UNKNOWN, block_hash=header.parent_hash, work=0)
            self.record.reached[0] = [0] * self.record.nodes
        self._digest.update(b"%d" % group + header.hash)
        self._add(now, self._nodes[group], header.hash, header.difficulty, header)
        if group == ATTACKER:  # it has its own block even while withholding it
            self.record.reached[-1][ATTACKER] = now

    def adopted(self, now: int, group: int, block_hash: bytes, depth: int) -> None:
        """Record a group's new head and the arrival of its ancestors. `depth` counts the blocks that it reverted."""
        node, index = self._nodes.get(group), self._indices.get(block_hash)
        if node is None or index is None:
            return
        record = self.record
        record.heads.append(HeadChange(now, node, index, depth))
        while index != UNKNOWN and record.reached[index][node] == NEVER:
            record.reached[index][node] = now
            index = record.blocks[index].parent

    def finish(self, world: InstantWorld, end: int) -> RunRecord:
        """Mark the main chain and return the record."""
        record = self.record
        record.end = end
        index = self._indices.get(world.head.hash, UNKNOWN)
        while index != UNKNOWN:
            record.blocks[index].canonical = True
            index = record.blocks[index].parent
        if record.blocks:
            record.blocks[0].final = True
        return record

    def _add(self, now: int, node: int, block_hash: bytes, work: int, header: Header | None = None) -> None:
        """Append a block that `node` mined, and that has reached no node yet. Only genesis has no `header`."""
        self._indices[block_hash] = len(self.record.blocks)
        parent = self._indices.get(header.parent_hash, UNKNOWN) if header is not None else UNKNOWN
        height = header.number if header is not None else 0
        self.record.blocks.append(
            BlockRecord("0x" + block_hash.hex(), parent, height, node, now, bytes=0, transactions=0, work=work)
        )
        self.record.reached.append([NEVER] * self.record.nodes)
