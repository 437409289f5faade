"""Mining simulation without a network, for attack statistics: 20,000 blocks take seconds.

Three real engines each stand for a group of miners: a pool with the share `alpha` of the hash power, and two honest
groups. Blocks arrive at once; only their order is modelled. When the pool answers an honest block with its own, the
first honest group (the share `gamma` of the honest power) receives the pool's block first and the second group the
honest one. This is the gamma of Eyal and Sirer (FC 2014), set rather than measured. This order holds even in the group
that found the honest block, since a group stands for many miners.

Fork choice, header rules and difficulty are the protocol's, and the pool is that of `sim.liars`. Latency, gossip,
transactions and stale blocks among honest miners are not modelled.

Each `InstantWorld.step` draws who finds the next block and when, lets that group's *engine* (the protocol's state
machine) build the header, *seals* it with a simulated proof of work, and delivers it. The *pool* is the attacker.

Three things are called a rule. A *mining rule* (`protocols.mining`) is a variant of the built-in protocol with its own
ties, fork choice, rewards or difficulty. A *difficulty rule* gives the next block's difficulty. The `rule` of
`run_attack` and of its report is the fork choice.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine, EngineSetup
from raclette.engine.effects import Adopt, Effect, Publish, Seal
from raclette.engine.events import BlockReceived, Event, Sealed, Started, TimerFired
from raclette.primitives.errors import ConfigError, InvariantBroken
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.primitives.signing import IdealSignatures
from raclette.primitives.units import SECOND
from raclette.protocols import make_engine
from raclette.protocols.mining import find_rule
from raclette.protocols.mining.validity import RuleDifficulty, shares
from raclette.protocols.nakamoto import IdealSeal, Parameters
from raclette.protocols.nakamoto.difficulty import DifficultyRule, make_rule
from raclette.protocols.nakamoto.mining import MINE
from raclette.protocols.parameters import parse_parameters
from raclette.sim import fixed_point
from raclette.sim.attacks.block_finders import BlockFinders
from raclette.sim.attacks.miner import POLL, Clock, PoolMiner, true_clock
from raclette.sim.attacks.pool import Pool
from raclette.sim.attacks.strategies import PrivateChain, Strategy, cashes_in, horizon_of
from raclette.sim.attacks.view import View
from raclette.sim.fast import choose_kernel
from raclette.sim.measured_code import measured_code

# Shares of hash power are integers in units of 1 / PARTS, so that random draws are equal on every platform.
PARTS = 1_000_000_000
# The default block interval is Bitcoin's. The initial difficulty, in expected hashes per block, leaves room to fall.
INTERVAL_S = 600
DIFFICULTY = 1 << 40
EPOCH = 1_700_000_000 * SECOND  # the Unix time of genesis, in ns
CHAIN_ID = 1
# Most blocks by which a run is extended so that the last double-spend attempt can end.
OVERTIME_MAX = 100_000
# Block rates (power / difficulty) are fixed-point numbers with 64 binary places. Each bit of a difficulty beyond this
# many adds a place, so that a small group's rate does not round to zero.
_DIFFICULTY_BITS = 54
STREAM_ATTACK = 11  # the number of this simulation's random stream
_POOL = 0  # the pool's group
# Stands for accounts of no group, which a mining rule may pay too.
_NO_GROUP = -1
BUILT_IN = "nakamoto"


@dataclass(frozen=True)
class AttackReport:
    """Result of an attack in which `blocks` were found, `height` of them on the main chain.

    `pool_stale` of the `stale` blocks are the pool's. `reorganisations` counts those of honest groups by depth.
    `attempts`, `successes` and `failures` count double spends; `censored` is 1 if the last attempt has not ended.
    `seconds` is virtual time; `difficulty` is the last block's. Under a mining rule, the main chain pays `paid` block
    rewards, `pool_paid` of them to the pool; otherwise both are None, and each block pays one.
    """

    strategy: str
    alpha: float
    gamma: float
    rule: str  # the fork choice
    seed: int
    blocks: int
    height: int
    pool_blocks: int  # all blocks that the pool found
    pool_main: int  # those of them on the main chain
    stale: int
    pool_stale: int
    seconds: int
    difficulty: int
    work: int  # the summed difficulty of the main chain
    reorganisations: Mapping[int, int] = field(default_factory=dict)
    attempts: int = 0
    successes: int = 0
    failures: int = 0
    censored: int = 0
    paid: float | None = None
    pool_paid: float | None = None

    @property
    def revenue(self) -> float:
        """The pool's part of the main chain's rewards, 0 to 1."""
        if self.pool_paid is not None:
            return self.pool_paid / (self.paid or 1)
        return self.pool_main / max(1, self.height)

    @property
    def success_rate(self) -> float:
        """The share of finished double spends that succeeded."""
        return self.successes / max(1, self.successes + self.failures)


class Watcher(Protocol):
    """Observer of an `InstantWorld`; `now` is virtual ns since the start.

    Group 0 is the pool, 1 the honest miners that receive its blocks first, 2 the others.
    """

    def found(self, now: int, group: int, header: Header) -> None:
        """Record that `group` found a block."""

    def adopted(self, now: int, group: int, block_hash: bytes, depth: int) -> None:
        """Record that `group` adopted a block and left `depth` blocks of its branch."""


class _Group:
    """Miners that act as one: an engine, its chain of headers (`view`), and their hash `power` out of `PARTS`."""

    def __init__(
        self, protocol: str, number: int, power: int, parameters: Mapping[str, Any], genesis: Header, pool: Pool
    ) -> None:
        self.number = number
        self.power = power
        # The view drops old headers, but none from the lowest height at which the pool may still fork.
        self.view = View(genesis, CHAIN_ID, fork=lambda: pool.lowest)
        self.beneficiary = sha256(b"raclette miners %d" % number)[:20]
        self.setup = EngineSetup(
            parameters=parameters,
            chain=self.view,
            signer=IdealSignatures(bytes(32)).signer(sha256(b"raclette group %d" % number)),
            beneficiary=self.beneficiary,
            records={},
        )
        self.engine: Engine = make_engine(protocol, self.setup, seal_check=_SEAL)


_SEAL = IdealSeal(sha256(b"raclette instant world"))


def powers_of(alpha: float, gamma: float) -> tuple[int, int, int]:
    """Return the hash power of the three groups in `PARTS`. Raises ConfigError."""
    if not 0 <= alpha < 1:
        raise ConfigError(f"alpha: {alpha}; the attacker's share of the hash power must be at least 0 and less than 1")
    if not 0 <= gamma <= 1:
        raise ConfigError(f"gamma: {gamma}; accepted are 0 to 1")
    pool_power = round(alpha * PARTS)
    gamma_power = round(gamma * (PARTS - pool_power))
    return pool_power, gamma_power, PARTS - pool_power - gamma_power


class InstantWorld:
    """A pool and two honest groups that mine without latency.

    `groups` is numbered as in `Watcher`. `pool` holds the attacker's strategy and private branch, `now` is virtual Unix
    time in ns, and `reorganisations` counts those of honest groups by depth.
    """

    def __init__(
        self,
        strategy: Strategy,
        alpha: float,
        gamma: float,
        seed: int = 1,
        *,
        parameters: Mapping[str, Any] | None = None,
        clock: Clock = true_clock,
        watcher: Watcher | None = None,
        protocol: str = BUILT_IN,
    ) -> None:
        """Set up the groups. `parameters` override the defaults here: a fixed difficulty and 10-minute blocks.

        `clock` chooses the pool's timestamps, and `protocol` is `BUILT_IN` or a mining rule. Raises ConfigError.
        """
        measured_code([protocol])  # only as a guard: raises if a user's mining rule was edited since it was loaded
        powers = powers_of(alpha, gamma)
        settings = {
            "difficulty_rule": "fixed",
            "initial_difficulty": DIFFICULTY,
            "block_interval_s": INTERVAL_S,
            "half_life_s": 72 * INTERVAL_S,
        } | dict(parameters or {})
        mining_rule = None if protocol == BUILT_IN else find_rule(protocol, settings)
        self.mining_rule = mining_rule
        self.parameters = parse_parameters(Parameters, settings) if mining_rule is None else mining_rule.parameters
        genesis = Header(bytes(32), 0, EPOCH // SECOND, difficulty=self.parameters.initial_difficulty)
        self.pool = Pool(strategy)
        self.groups = [
            _Group(protocol, number, power, settings, genesis, self.pool) for number, power in enumerate(powers)
        ]
        attacker = self.groups[_POOL]
        # The wrapper mines on the pool's private branch, and publishes blocks as the strategy says.
        attacker.engine = PoolMiner(attacker.engine, attacker.setup, self.pool, clock=clock)
        self.now = EPOCH
        self.ledger = BlockFinders(genesis)  # records each block's finder and rewards; it has no accounts
        self.reorganisations: Counter[int] = Counter()
        self._watcher = watcher
        self._rule: DifficultyRule = (
            make_rule(self.parameters, genesis) if mining_rule is None else RuleDifficulty(mining_rule, genesis)
        )
        self._random = Random(seed, STREAM_ATTACK)
        # The difficulty at which the whole hash power finds one block per interval.
        self._scale = self.parameters.initial_difficulty
        for group in self.groups:
            self._handle(group, Started(self.now))

    # One block

    def step(self) -> None:
        """Mine the next block and deliver all blocks that become public."""
        group = self._draw()
        sealed = _SEAL.seal(self._candidate(group))  # the form that the engine asked to have sealed
        header = sealed  # the form that goes into the chain; it can differ only under a mining rule
        paid = None  # under a mining rule: (group, amount in block rewards) for each payment of the block
        if self.mining_rule is not None:
            header = group.view.built.sealed_with(sealed.nonce)  # the full header, with its references to stale blocks
            owners = {each.beneficiary: each.number for each in self.groups}
            paid = [
                (owners.get(account, _NO_GROUP), amount)
                for account, amount in shares(self.mining_rule, header, group.view.header)
            ]
        self.ledger.found(header, group.number, paid)
        if self._watcher is not None:
            self._watcher.found(self.now - EPOCH, group.number, header)
        if group.number == _POOL:
            published = self._handle(group, Sealed(self.now, sealed))
            for honest in self.groups[1:]:
                self._deliver(honest, published)
            return
        # An honest block goes to the pool first, which may answer with withheld blocks. Even the finder's group gets
        # it as a received block, so that the pool's answer can overtake it there.
        block = Block(header)
        pool_reply = self._handle(self.groups[_POOL], BlockReceived(self.now, peer=None, block=block, certificate=b""))
        # Group 1, the share gamma of the honest power, receives the pool's blocks first.
        self._deliver(self.groups[1], [*pool_reply, block])
        self._deliver(self.groups[2], [block, *pool_reply])

    def _draw(self) -> _Group:
        """Advance the clock to the next block and return its finder. Each group has its own branch's difficulty."""
        tips = [self.pool.tip, *(group.view.head.hash for group in self.groups[1:])]
        difficulties = []
        for group, tip in zip(self.groups, tips, strict=True):
            parent = group.view.header(tip)
            if parent is None:
                raise InvariantBroken(f"group {group.number} mines on a block that it does not have")
            difficulties.append(self._rule.after(parent, group.view.header))  # the next block's difficulty
        # A group finds blocks at a rate of power / difficulty, in fixed point with `precision` binary places.
        precision = 64 + max(0, max(self._scale, *difficulties).bit_length() - _DIFFICULTY_BITS)
        rates = [(group.power << precision) // each for group, each in zip(self.groups, difficulties, strict=True)]
        total = sum(rates)
        nominal_rate = (PARTS << precision) // self._scale  # gives one block per interval
        mean_ns = self.parameters.block_interval_s * SECOND * nominal_rate // total
        self.now += 1 + fixed_point.exponential(mean_ns, self._random.next64())  # at least 1 ns passes
        # Choose the finder with a probability in proportion to its rate.
        pick = self._random.below(total)
        for group, rate in zip(self.groups, rates, strict=True):
            if pick < rate:
                return group
            pick -= rate
        raise InvariantBroken("a draw beyond the total")

    def _candidate(self, group: _Group) -> Header:
        """Build the header that the group mines. Mining is memoryless, so it is built only once the group has won."""
        # The timer MINE makes the engine build a header, and ask for it to be sealed.
        for effect in group.engine.handle(TimerFired(self.now, MINE)):
            if isinstance(effect, Seal):
                return effect.header
        raise InvariantBroken(f"group {group.number} does not mine")

    def _deliver(self, group: _Group, blocks: list[Block]) -> None:
        if group.power:  # an honest group is empty if gamma is 0 or 1
            for block in blocks:
                self._handle(group, BlockReceived(self.now, peer=None, block=block, certificate=b""))

    def _handle(self, group: _Group, event: Event) -> list[Block]:
        """Pass an event to the group's engine; return the blocks that it published."""
        effects: tuple[Effect, ...] = group.engine.handle(event)
        published: list[Block] = []
        for effect in effects:
            if isinstance(effect, Adopt):
                depth = group.view.adopt(effect.block_hash)
                if depth and group.number != _POOL:
                    self.reorganisations[depth] += 1
                if self._watcher is not None:
                    self._watcher.adopted(self.now - EPOCH, group.number, effect.block_hash, depth)
            elif isinstance(effect, Publish) and (block := getattr(effect.message, "block", None)) is not None:
                published.append(block)
        return published

    # The whole run

    @property
    def head(self) -> Header:
        """The head of the main chain: that of the larger honest group, in case the two disagree."""
        return max(self.groups[1:], key=lambda group: group.power).view.head

    def run(self, blocks: int) -> None:
        """Mine `blocks` more blocks."""
        for _ in range(blocks):
            self.step()

    def finish(self) -> None:
        """Play the attack to its end: decide a double spend that is under way, or publish a winning lead."""
        self.finish_attempt()
        if cashes_in(self.pool.strategy):
            self.pool.end_attack()
            published = self._handle(self.groups[_POOL], TimerFired(self.now, POLL))
            for honest in self.groups[1:]:
                self._deliver(honest, published)

    def finish_attempt(self, limit: int = OVERTIME_MAX) -> None:
        """Mine until the double-spend attempt that is under way has ended, for at most `limit` blocks.

        Long attempts mostly fail and are the likeliest to be under way, so dropping them overstates the success rate.
        """
        strategy = self.pool.strategy
        for _ in range(limit):
            # `PrivateChain` is the double-spend strategy, and `paying` means that an attempt is under way.
            if not (isinstance(strategy, PrivateChain) and strategy.paying):
                return
            self.step()

    def report(self, seed: int, alpha: float, gamma: float) -> AttackReport:
        """Return the report for the branch of `head`. The arguments are only copied into it."""
        head = self.head
        owners = self.ledger.owners_of_branch(head.hash)  # the group that found each block
        pool_blocks = self.ledger.found_by(_POOL)
        pool_main = sum(1 for owner in owners if owner == _POOL)
        strategy = self.pool.strategy
        double_spend = strategy if isinstance(strategy, PrivateChain) else None
        rewards = None if self.mining_rule is None else self.ledger.rewards_of_branch(head.hash)
        return AttackReport(
            strategy=strategy.name,
            alpha=alpha,
            gamma=gamma,
            rule=self.parameters.fork_choice,
            seed=seed,
            blocks=self.ledger.blocks,
            height=head.number,
            pool_blocks=pool_blocks,
            pool_main=pool_main,
            stale=self.ledger.blocks - head.number,
            pool_stale=pool_blocks - pool_main,
            seconds=(self.now - EPOCH) // SECOND,
            difficulty=head.difficulty,
            work=self.ledger.work_of_branch(head.hash),
            reorganisations=dict(sorted(self.reorganisations.items())),
            attempts=double_spend.attempts if double_spend else 0,
            successes=double_spend.successes if double_spend else 0,
            failures=double_spend.failures if double_spend else 0,
            censored=int(double_spend.paying) if double_spend else 0,
            paid=None if rewards is None else float(sum(rewards.values())),
            pool_paid=None if rewards is None else float(rewards.get(_POOL, 0)),
        )


def run_attack(
    strategy: Strategy,
    alpha: float,
    gamma: float,
    blocks: int,
    seed: int = 1,
    rule: str = "heaviest",
    *,
    parameters: Mapping[str, Any] | None = None,
    clock: Clock = true_clock,
    kernel: str = "auto",
    protocol: str = BUILT_IN,
) -> AttackReport:
    """Mine `blocks` blocks with a pool of the share `alpha` that follows `strategy`. Raises ConfigError.

    The share `gamma` of the honest power receives the pool's blocks first. `rule` is `heaviest` or `ghost`;
    `protocol` is `nakamoto` or a mining rule, and `parameters` are its own; `clock` chooses the pool's timestamps. A
    double-spend attempt that is under way after `blocks` runs to its end, and any other pool publishes a winning lead.

    With the default rule, parameters and clock, the strategies of this package run in machine code, with the same
    results. `kernel="reference"` runs the engines instead; `"fast"` fails if there is no compiler. The default,
    `"auto"`, uses machine code if it can. Attacks with other settings run the engines, even with `"fast"`.
    """
    if isinstance(strategy, type) or not all(callable(getattr(strategy, name, None)) for name in ("found", "heard")):
        raise ConfigError(
            f"the strategy {strategy!r:.60} is no object with the methods `found` and `heard`; pass one such as "
            "Selfish(), or wrap a function of (ours, theirs, race) in Policy(…)"
        )
    # The compiled loop reads moves from a table. `horizon_of` is None for a strategy that cannot be tabulated.
    is_compilable = rule == "heaviest" and not parameters and clock is true_clock and horizon_of(strategy) is not None
    if choose_kernel(kernel) == "fast" and is_compilable and protocol == BUILT_IN:
        from raclette.sim.attacks.compiled_race import race

        report, _ = race(strategy, alpha, gamma, blocks, seed)
        return report
    settings = {"fork_choice": rule} | dict(parameters or {})
    world = InstantWorld(strategy, alpha, gamma, seed, parameters=settings, clock=clock, protocol=protocol)
    world.run(blocks)
    world.finish()
    return world.report(seed, alpha, gamma)
