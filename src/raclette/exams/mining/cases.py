"""Scenarios (*cases*) that test a mining rule: stale blocks, partitions, late rivals, and Byzantine miners.

A *mining rule* varies Bitcoin's fork choice, rewards or difficulty, and `RuleEngine` runs it. A block's *references*
are stale headers that it includes, like Ethereum's uncles. Each case drives two engines, A and B, by hand: it builds
their headers and decides who receives which, and when.

`watch.rule` creates a rule whose calls are limited in time and repeated, to expose hangs and nondeterminism.
`_stale_blocks` and `_extreme_headers` assert nothing: they only feed unusual input to these checks and the engine's.
The other cases also raise `Failure(CONVERGES, ...)`. `watch.case` describes the current step, for error messages.
"""

from collections.abc import Sequence
from dataclasses import replace

from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.engine.contract import EngineSetup
from raclette.engine.effects import Adopt
from raclette.engine.events import BlockReceived
from raclette.exams.mining.watch import Failure, Watch
from raclette.primitives.question import Question
from raclette.primitives.randomness import Random
from raclette.primitives.signing import IdealSignatures
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.declaration import Values
from raclette.protocols.mining import decisions
from raclette.protocols.mining.engine import RuleEngine
from raclette.protocols.mining.stale_headers import extra_data, sealed_form
from raclette.protocols.nakamoto.medians import median_time_past
from raclette.sim.attacks.view import View

# The property that a `Failure` names: its title, and a hint for the rule's author.
CONVERGES = Question(
    "nodes converge on one chain under the rule",
    "a branch that is far longer must win, whenever it arrived, and difficulty must follow the hash power",
)
# A branch that is this many blocks longer must win. It is below `decisions.RACE_MAX`, the length above which the engine
# decides a fork by work instead of asking the rule.
LEAD_BLOCKS = 100
# The number of old blocks that get a rival in `_late_rivals`.
LATE_RIVALS = 16
# Lengths of two branches when a partition ends.
PARTITIONS = ((1, 1), (2, 1), (1, 2), (3, 3), (6, 5), (2, 9), (25, 24))
# Lengths of the chains of `_stale_blocks` and `_long_chain`. The latter exceeds Bitcoin's retargeting period.
FORKED_BLOCKS, LONG_CHAIN_BLOCKS = 200, 2_100
# Blocks with extreme timestamps, and the longest pause before one, in block intervals.
EXTREME_BLOCKS, PAUSE_MAX = 60, 10_000
# The largest factor by which the difficulty may grow while the hash power is constant.
GROWTH_MAX = 1_024
# The timestamp of genesis, and the number of this module's independent stream of random numbers.
_EPOCH_S = 1_700_000_000
_STREAM = 173


class _AnySeal:
    """A verifier that accepts every proof of work, so that the cases need no hashing."""

    def holds(self, header: Header, target: int) -> bool:
        return True


class _Node:
    """An engine that does not mine. `view` is its chain of headers; its id and address repeat the byte `name`."""

    def __init__(self, name: bytes, watch: Watch, parameters: Values) -> None:
        rule = watch.rule(parameters)
        self.name = name
        self.view = View(
            Header(bytes(32), number=0, timestamp=_EPOCH_S, difficulty=rule.parameters.initial_difficulty), chain_id=1
        )
        signer = IdealSignatures(bytes(32)).signer(name * 32)
        setup = EngineSetup(parameters, self.view, signer, name * ADDRESS_BYTES, records={}, active=False)
        self.engine = RuleEngine(setup, rule, _AnySeal(), "exam")


class _World:
    """The nodes A and B, each with its own instance of the rule, and their clock `now` (ns). `rule` is A's."""

    def __init__(self, watch: Watch, parameters: Values, random: Random) -> None:
        self.nodes = self.node_a, self.node_b = [_Node(name, watch, parameters) for name in (b"A", b"B")]
        self.rule = self.node_a.engine.rule
        self.random = random
        self.now = _EPOCH_S * SECOND

    def mine(
        self,
        node: _Node,
        receivers: Sequence[_Node],
        parent: Header | None = None,
        references: Sequence[Header] | None = None,
        timestamp: int | None = None,
    ) -> Header:
        """Create a block of `node` and deliver it to `receivers`. By default, the rule chooses the references.

        Without a `parent`, the block extends the node's head, and the clock advances by the time that mining it takes
        at constant hash power. Even `node` learns of the block only if it is among the `receivers`. The default
        `timestamp` (s) is the clock's, or the earliest valid one if that is later.
        """
        view, engine, parameters = node.view, node.engine, self.rule.parameters
        takes_time, parent = parent is None, parent or view.head
        difficulty = engine.difficulty_after(parent)
        if takes_time:
            mean = parameters.block_interval_s * SECOND * difficulty // parameters.initial_difficulty
            self.now += mean * self.random.between(50, 150) // 100
        references = engine.references(parent) if references is None else references
        timestamp = timestamp or max(self.now // SECOND, median_time_past(parent, view.header) + 1)
        # The random tag makes sibling blocks differ.
        data = extra_data(self.random.bytes(8), references)
        miner = node.name * ADDRESS_BYTES
        header = Header(parent.hash, parent.number + 1, timestamp, miner, difficulty=difficulty, extra_data=data)
        # No ledger runs here, so ask for the rewards explicitly. This raises if the rule pays too much.
        engine.payments(header)
        self.deliver([header], receivers)
        return header

    def deliver(self, headers: Sequence[Header], receivers: Sequence[_Node]) -> None:
        """Give each receiver the blocks in order, and move its head as its engine decides. Nothing is relayed."""
        for node in receivers:
            for header in headers:
                for effect in node.engine.handle(
                    BlockReceived(self.now, peer=None, block=Block(header), certificate=b"")
                ):
                    if isinstance(effect, Adopt):
                        node.view.adopt(effect.block_hash)

    def below_head(self, depth: int) -> Header:
        return self.node_a.view.canonical(self.node_a.view.head.number - depth) or self.node_a.view.genesis


def run_cases(watch: Watch, chosen: Values, seed: int) -> None:
    """Run all cases with the rule's `chosen` parameters. Raises Failure, RuleError, ConfigError."""
    # Unless `chosen` says otherwise, difficulty follows an exponential moving average ("ema") of block intervals.
    # A `finality_depth` of 0 turns finality off, so that a reorganisation of any depth is possible.
    random, parameters = Random(seed, _STREAM), {"difficulty_rule": "ema", **chosen, "finality_depth": 0}
    for lengths in PARTITIONS:
        _partition(watch, _World(watch, parameters, random), *lengths)
    _late_rivals(watch, _World(watch, parameters, random))
    for winner in range(2):
        _long_partition(watch, _World(watch, parameters, random), winner)
    _stale_blocks(watch, _World(watch, parameters, random))
    _extreme_headers(watch, _World(watch, parameters, random))
    _long_chain(watch, _World(watch, parameters, random))


def _partition(watch: Watch, world: _World, blocks_of_a: int, blocks_of_b: int) -> None:
    """Check that B joins A's chain after a partition in which they mined `blocks_of_a` and `blocks_of_b` blocks."""
    watch.case = "a chain of 3 blocks without forks"
    for _ in range(3):
        world.mine(world.node_a, world.nodes)
    watch.case = (
        f"a partition in which A mines {blocks_of_a} and B {blocks_of_b} blocks on block 3; "
        "then it ends, and only A mines"
    )
    ours = [world.mine(world.node_a, [world.node_a]) for _ in range(blocks_of_a)]
    theirs = [world.mine(world.node_b, [world.node_b]) for _ in range(blocks_of_b)]
    world.deliver(ours, [world.node_b])
    world.deliver(theirs, [world.node_a])
    for _ in range(LEAD_BLOCKS):
        if world.mine(world.node_a, world.nodes) == world.node_b.view.head:
            return
    height_a, height_b = [node.view.head.number for node in world.nodes]
    raise Failure(CONVERGES, f"B stays on its own branch of height {height_b} although A's has reached {height_a}")


def _long_partition(watch: Watch, world: _World, winner_index: int) -> None:
    """Check that the rule always switches to a branch that is LEAD_BLOCKS blocks longer.

    The rule is asked directly. The nodes would converge anyway, since the engine decides so long a fork by work.
    """
    winner, loser = world.nodes[winner_index], world.nodes[1 - winner_index]
    watch.case = (
        f"a partition in which {winner.name.decode()} mines {2 * LEAD_BLOCKS} "
        f"and {loser.name.decode()} {LEAD_BLOCKS} blocks"
    )
    longer = [world.mine(winner, [winner]) for _ in range(2 * LEAD_BLOCKS)]
    shorter = [world.mine(loser, [loser]) for _ in range(LEAD_BLOCKS)]
    world.deliver(longer, [loser])
    # `engine.block` wraps a header in the form that a rule sees.
    ours, theirs = [[loser.engine.block(header) for header in side] for side in (shorter, longer)]
    if (chance := decisions.switch_probability(world.rule, ours, theirs)) < 1:
        raise Failure(
            CONVERGES, f"a node keeps its branch against one {LEAD_BLOCKS} blocks longer, with probability {1 - chance}"
        )


def _late_rivals(watch: Watch, world: _World) -> None:
    """Check that an old block is safe from a single rival; otherwise no block ever settles."""
    watch.case = f"a chain of {LEAD_BLOCKS + LATE_RIVALS} blocks without forks"
    chain = [world.mine(world.node_a, world.nodes) for _ in range(LEAD_BLOCKS + LATE_RIVALS)]
    for index in range(LATE_RIVALS):
        node = world.nodes[index % 2]
        watch.case = f"a chain of {len(chain)} blocks; then {node.name.decode()} publishes a rival of block {index + 2}"
        world.now += SECOND
        # `chain[index]` has height index + 1. The rival competes with all blocks above it, at least LEAD_BLOCKS.
        rival = world.mine(node, [world.node_a], parent=chain[index], references=())
        ours, theirs = [
            [world.node_a.engine.block(header) for header in side] for side in (chain[index + 1 :], [rival])
        ]
        if chance := decisions.switch_probability(world.rule, ours, theirs):
            problem = f"a node leaves {len(ours)} blocks for a single late one, with probability {chance}"
            raise Failure(CONVERGES, f"{problem}, so no block ever settles")


def _stale_blocks(watch: Watch, world: _World) -> None:
    """Mine blocks beside the chain, at once or late, and blocks with any valid references instead of the rule's."""
    random, rule, engine = world.random, world.rule, world.node_a.engine
    stale: list[Header] = []
    for _ in range(FORKED_BLOCKS):
        # A block may reference stale blocks down to `reference_depth` heights below itself; `depth` can exceed that.
        depth, count = random.between(1, rule.reference_depth + 1), random.choice((0, 0, 1, 1, 2, 6))
        parent, delay = world.below_head(random.choice((1, depth))), random.choice((0, 100, 2_000))
        watch.case = f"{count} stale blocks on block {parent.number}, {delay} ms after the last block; then a new block"
        world.now += delay * MILLISECOND
        for _ in range(count):
            stale_parent = stale[-1] if stale and random.chance(1, 8) else parent
            stale.append(world.mine(random.choice(world.nodes), world.nodes, stale_parent))
        head = world.node_a.view.head
        # A block is referenced by its sealed form: the header with a hash in place of its own references.
        valid = engine.valid_references(head, [sealed_form(header) for header in stale[-24:]])
        orders: list[list[Header]] = [valid[::-1], valid, random.sample(valid, len(valid))]
        picked = random.choice(orders)[: rule.references_max]
        if random.chance(1, 2):
            watch.case += f" with references to the heights {[header.number for header in picked]}"
            world.mine(world.node_a, world.nodes, references=picked)
        else:
            world.mine(random.choice(world.nodes), world.nodes)


def _long_chain(watch: Watch, world: _World) -> None:
    """Check that the difficulty stays bounded on a long chain at constant hash power."""
    initial = world.rule.parameters.initial_difficulty
    for number in range(1, LONG_CHAIN_BLOCKS + 1):
        watch.case = f"block {number} of a chain without forks, at constant hash power"
        if (work := world.mine(world.node_a, [world.node_a]).difficulty) > GROWTH_MAX * initial:
            raise Failure(CONVERGES, f"the difficulty has grown from {initial:,} to {work:,}, so the chain stalls")


def _extreme_headers(watch: Watch, world: _World) -> None:
    """Mine valid blocks as a Byzantine miner can: any timestamp, and invented references to new accounts."""
    random, rule, node = world.random, world.rule, world.node_a
    for _ in range(EXTREME_BLOCKS):
        head = node.view.head
        earliest = median_time_past(head, node.view.header) + 1
        pause = rule.parameters.block_interval_s * random.choice((1, 30, PAUSE_MAX))
        timestamp = max(earliest, random.choice((0, head.timestamp, head.timestamp + pause)))
        world.now = max(world.now, timestamp * SECOND)
        watch.case = f"block {head.number + 1}, whose timestamp is {timestamp - head.timestamp} s after its parent's"
        forged = []
        for _ in range(rule.references_max if head.number else 0):
            # Forge a stale block from a recent one of the chain; one in four gets an unknown parent and half the work.
            rival = world.below_head(random.between(0, min(rule.reference_depth, head.number) - 1))
            rival = replace(rival, beneficiary=random.bytes(ADDRESS_BYTES), extra_data=b"")
            if random.chance(1, 4):
                rival = replace(rival, parent_hash=bytes(32), difficulty=(rival.difficulty + 1) // 2)
            forged.append(replace(rival, timestamp=random.choice((0, timestamp, 2**64 - 1))))
        watch.case += (
            f", and stale blocks with the timestamps {[header.timestamp for header in forged]}" if forged else ""
        )
        world.mine(node, [node], head, node.engine.valid_references(head, forged), timestamp)
