"""Races between an attacker and honest miners under a mining rule: positions, moves, and what the next block does.

To find the best attack on a *rule* (fork choice and rewards), the search solves a Markov decision process, that of
Sapirshtein, Sompolinsky and Zohar 2016, section 3. This module supplies its transitions. From `start`, two steps
alternate:

1. The attacker moves (`options`): it waits, publishes a prefix of its private branch, or *adopts* the honest branch.
2. Somebody finds a block (`outcomes`). Blocks have equal work and come one interval apart.

A race is *settled* when one branch joins the common chain; only then are its rewards counted. For example, under
Bitcoin's rule, publishing two of three private blocks beats one honest block, and the third begins the next race.
The rule is called through `decisions`, which checks its answers. A block's *references* are its uncles.

To keep the states few, the model omits the following until the rule proves to depend on it. `NeedsDetail` makes the
search start again with one more flag of `Races.detail` set.

- `arrivals`: how blocks reached the honest miners.
- `times`: timestamps and absolute arrival times.
- `weights`: branches may be ranked by something other than length.
- `irregular`: blocks may differ in what they pay their ancestors.
- `history`, a count and not a flag: how many blocks below the fork belong to a state.
"""

from collections.abc import Hashable, Iterator
from dataclasses import dataclass, replace
from typing import NamedTuple, cast

from raclette.lab.attack.model_blocks import (
    BLOCK_WORK,
    INTERVAL_S,
    NOTHING_PAID,
    ArrivalWithoutTime,
    ModelBlock,
    NeedsDetail,
    Paid,
    Reads,
)
from raclette.protocols.mining import Arrival, Race, Rule, decisions
from raclette.protocols.mining.rule import Number
from raclette.sim.attacks.hash_ties import Luck

ATTACKER, HONEST = b"attacker", b"honest"
# Honest blocks below the first race, for rules that look at ancestors.
ANCESTORS = 256


class Position(NamedTuple):
    """The state of a race: a fork between the attacker's branch and the honest miners' branch."""

    base: ModelBlock  # the last common block
    ours: tuple[ModelBlock, ...]  # the attacker's branch above it
    theirs: tuple[ModelBlock, ...]  # the honest branch above it
    stale: tuple[ModelBlock, ...]  # public blocks of lost branches that may still become uncles
    shown: int  # how many blocks of `ours` are published
    follow: float  # the fraction of the honest miners that mines on those published blocks
    is_fresh: bool  # the newest block is honest and still propagating, so the attacker can race it
    tick: int  # the number of blocks found so far; a block's own `tick` identifies it
    arrivals: dict[int, Arrival]  # how the honest miners received each block, by the block's tick
    luck: Luck | None = None  # the attacker's prospects if hashes decide ties (`hash_races`); else None


class Option(NamedTuple):
    """A move and its result. It publishes the first `show` blocks (0: nothing new), and then adopts if `adopt`."""

    show: int
    adopt: bool
    paid: Paid  # the rewards of the blocks that the move settles
    after: Position


class Outcome(NamedTuple):
    """A next block. `weight` is its probability if its side, attacker or honest miners, finds the block."""

    weight: float
    paid: Paid
    position: Position


@dataclass
class Races(Reads):
    """The transitions between positions under one rule. Its methods raise NeedsDetail, or ConfigError for a bad rule.

    Every `ModelBlock` refers back to this object, and uses the fields inherited from `Reads`:

    - `detail` says what the rule may read.
    - `arrivals` and `floor` (the height of `base`) describe the position at hand. Set them before calling the rule.
    - `reads_heights`, `reads_miners` and `reach` (blocks below the fork) log what the rule has read so far.

    This class reads a block's height, parent and miner as `number`, `below` and `finder`, which are not logged.
    """

    rule: Rule
    gamma: float  # the share of honest miners that get the attacker's answer to an honest block before that block
    # These three flags are set when their case first occurs, and never cleared.
    omits_moves: bool = False  # a move was left out because honest miners would stay divided after their next block
    has_own_rewards: bool = False  # a block has paid anything other than one reward to its miner
    has_own_difficulty: bool = False  # the rule's difficulty differs from the default, or reads omitted properties
    # The maximum length of the list that `draws` returns.
    draws_max: int = 1
    # What every block of a race pays to its ancestors, as (distance, amount); None until the first is mined.
    _to_ancestors: list[tuple[int, Number]] | None = None

    def __post_init__(self) -> None:
        # Without uncles and arrival times, publishing a block matters only if it makes honest miners switch branches.
        self.ignores_losing_blocks = not self.rule.references_max and not self.detail.arrivals

    def is_longest_chain(self) -> bool:
        """Return whether the rule differs from Bitcoin's only in ties, in the races so far and in some long ones."""
        if not self.ignores_losing_blocks or self.detail.times or self.detail.weights:
            return False
        position, length_max = self.start(), decisions.RACE_MAX
        for _ in range(length_max):  # grow both branches by one block
            attacker_mined, _, _ = self.outcomes(position)
            position = self._after_honest_block(attacker_mined.position)
        # Compare each length with the shortest, the next shorter and an equal branch, on either side.
        for long in range(1, length_max + 1):
            for short in {1, max(long - 1, 1), long}:
                for ours, theirs in ((long, short), (short, long)):
                    result = decisions.compare(self.rule, position.theirs[:theirs], position.ours[:ours])
                    if (result < 0, result > 0) != (theirs < ours, theirs > ours):  # not ranked by length
                        return False
        reads_more = self.reads_heights or self.reads_miners or self.reach
        return not (reads_more or self.has_own_rewards or self.has_own_difficulty)

    def with_detail(self, need: NeedsDetail) -> Races:
        """Return these races with the detail that the rule has read. Raises ConfigError."""
        return type(self)(self.rule, self.gamma, detail=replace(self.detail, **{need.args[0]: True}))

    def start(self) -> Position:
        """Return the position after the first honest block."""
        base = ModelBlock(self, tick=0, number=0, below=None, finder=HONEST)
        position = Position(
            base, ours=(), theirs=(), stale=(), shown=0, follow=0.0, is_fresh=False, tick=0, arrivals={}
        )
        for _ in range(ANCESTORS):
            position = self._adopt(self._after_honest_block(position)).after
        return self._after_honest_block(position)

    # States

    def key(self, position: Position, *, summarise: bool = True) -> Hashable:
        """Return a value that is equal for positions with the same future, which then count as one state.

        The blocks are described by the rule's own `summary` if it has one and `summarise` is set, or else in full.
        """
        base, ours, theirs, stale, shown, follow, is_fresh, _, arrivals, luck = position
        self.arrivals, self.floor = arrivals, base.number
        if self.ignores_losing_blocks and shown < len(theirs) and not follow:
            shown = 0  # a shorter public prefix has no effect
        summary = decisions.summary(self.rule, Race(base, ours, theirs, stale)) if summarise else None
        return (
            len(ours),
            len(theirs),
            shown,
            follow,
            is_fresh,
            luck,
            self._describe_blocks(position) if summary is None else summary,
        )

    def _describe_blocks(self, position: Position) -> Hashable:
        """Describe the race's blocks in the recorded detail, with heights and times made relative."""
        detail, base_height = self.detail, position.base.number

        def describe(block: ModelBlock) -> Hashable:
            arrival = position.arrivals.get(block.tick)
            relative_arrival = arrival and (arrival.head_height - block.number, arrival.delay_ms)
            # If recorded: (tick relative to now, seconds from timestamp to arrival). `arrival[0]` is `time_ms`.
            times = detail.times and (block.tick - position.tick, arrival and arrival[0] // 1000 - block.timestamp)
            # `below is None` marks a stale block whose parent is hidden from the rule (see `_referable`).
            return block.number - base_height, block.finder, block.below is None, relative_arrival, times

        ancestors, block = list[ModelBlock](), position.base
        while len(ancestors) < detail.history and block.below is not None:
            ancestors.append(block)
            block = block.below
        # If only the branches' lengths matter, `key` has those already.
        branches = () if self.ignores_losing_blocks and not detail.times else (*position.ours, *position.theirs)
        blocks = tuple((describe(each), *map(describe, each.references)) for each in (*ancestors, *branches))
        return blocks, tuple(map(describe, position.stale))

    # The attacker's moves

    def options(self, position: Position, *, is_cut: bool) -> list[Option]:
        """Return the moves that can matter, with those that end the race first.

        `is_cut` means that the race has reached the search's depth limit, where it must end. If no move is left, the
        attacker adopts.
        """
        waiting = position._replace(is_fresh=False)
        wins, adoptions = [], []
        undecided = [Option(show=0, adopt=False, paid=NOTHING_PAID, after=waiting)]  # moves that settle nothing
        if position.theirs and not position.follow:
            adoptions.append(self._adopt(waiting))
        previous_follow = position.follow
        for after, has_won in self._publications(position):
            if has_won:
                wins.append(self._win(after))
                if not self.detail.arrivals:  # further blocks can as well be published in the next race
                    break
                continue
            # A publication that does not win matters if it moves miners, offers an uncle or fixes an arrival time.
            is_referable = bool(
                self.rule.references_max and self._uncle_candidates(after, None, after.ours[after.shown - 1])
            )
            if after.follow != previous_follow or is_referable or self.detail.arrivals:
                undecided.append(Option(after.shown, adopt=False, paid=NOTHING_PAID, after=after))
            if is_referable and not after.follow:
                adoptions.append(self._adopt(after)._replace(show=after.shown))
            previous_follow = after.follow
        ending = [*wins[:1], *adoptions, *wins[1:]]
        continuing = [] if is_cut else [option for option in undecided if self._honest_miners_reunite(option.after)]
        return [*ending, *continuing] or [self._adopt(waiting)]

    def play(self, position: Position, show: int, adopt: bool) -> Option:
        """Return the result of a given move (see `Option`). A `show` that `_publications` skips publishes nothing."""
        option = Option(show=0, adopt=False, paid=NOTHING_PAID, after=position._replace(is_fresh=False))
        for after, has_won in self._publications(position):
            if after.shown == show:
                option = self._win(after) if has_won else Option(show, adopt=False, paid=NOTHING_PAID, after=after)
        return self._adopt(option.after)._replace(show=option.show) if adopt else option

    def _publications(self, position: Position) -> Iterator[tuple[Position, bool]]:
        """Yield the position after each further block is published, and whether that wins the race.

        Honest miners form two groups, and `follow` is their weighted mean. Late miners receive the honest tip first,
        and follow the attacker with probability `late_follow`. Early miners (the fraction gamma) receive the attacker's
        blocks first. They switch to them with probability `early_switch`, and are still on them after the honest tip
        has arrived with probability `early_follow`.
        """
        rule = self.rule
        base, ours, theirs, stale, shown, late_follow, is_fresh, tick, arrivals, _ = position
        self.floor = base.number
        early_switch, has_early_miners = 0.0, is_fresh and self.gamma > 0
        # Skip the prefixes that are shorter than the honest branch, if they can have no effect.
        count_min = len(theirs) if self.ignores_losing_blocks and not self.detail.weights else 0
        for count in range(max(shown + 1, count_min), len(ours) + 1):
            branch = ours[:count]
            # The length of the branch that the late miners are on when this block arrives.
            followed_length = count - 1 if late_follow == 1 else len(theirs)
            # Whether this is the first public block of its height.
            is_first = count > len(theirs) or (is_fresh and count == len(theirs))
            self.arrivals = arrivals = self._with_arrival(
                arrivals, branch[-1], tick, base.number + followed_length, is_first
            )
            comparison = decisions.compare(rule, theirs, branch)  # negative if the attacker's branch is better
            is_ranked_by_length = (comparison < 0, comparison > 0) == (len(theirs) < count, len(theirs) > count)
            if not self.detail.weights and not is_ranked_by_length:
                raise NeedsDetail("weights")
            # Each published block is another chance for the miners that have not switched yet.
            late_switch = float(comparison < 0 if comparison else decisions.tie(rule, theirs, branch))
            late_follow += (1 - late_follow) * late_switch
            follow = late_follow
            if has_early_miners and not (late_follow == 1 and comparison < 0):  # the attacker has not won outright
                early_switch += (1 - early_switch) * float(decisions.switch_probability(rule, theirs[:-1], branch))
                early_follow = early_switch and early_switch * float(
                    1 - decisions.switch_probability(rule, branch, theirs)
                )
                follow += self.gamma * (early_follow - late_follow)
            after = Position(
                base,
                ours,
                theirs,
                stale,
                shown=count,
                follow=round(follow, 12),  # so that rounding errors make no new states
                is_fresh=False,
                tick=tick,
                arrivals=arrivals,
            )
            has_won = after.follow == 1 and comparison < 0  # a tie settles nothing, even if all miners follow
            yield after, has_won

    def _honest_miners_reunite(self, position: Position) -> bool:
        """Return whether all honest miners will follow their next block, whichever branch it extends.

        `outcomes` assumes that they do. If not, the caller leaves the move out, which this notes in `omits_moves`.
        """
        if not position.follow:
            return True
        shown, theirs = position.ours[: position.shown], position.theirs
        for weight, branch, other in ((1 - position.follow, theirs, shown), (position.follow, shown, theirs)):
            if weight:
                block, self.arrivals = self._honest_block(position, branch)
                if decisions.switch_probability(self.rule, other, (*branch, block)) != 1:
                    self.omits_moves = True
                    return False
        return True

    def _win(self, position: Position) -> Option:
        """Return the move by which the published blocks win; the withheld ones begin the next race."""
        shown = position.shown
        paid, after = self._settle(
            position, won=position.ours[:shown], lost=position.theirs, withheld=position.ours[shown:]
        )
        return Option(shown, adopt=False, paid=paid, after=after)

    def _adopt(self, position: Position) -> Option:
        paid, after = self._settle(position, won=position.theirs, lost=position.ours[: position.shown], withheld=())
        return Option(show=0, adopt=True, paid=paid, after=after)

    def _settle(
        self,
        position: Position,
        won: tuple[ModelBlock, ...],
        lost: tuple[ModelBlock, ...],
        withheld: tuple[ModelBlock, ...],
    ) -> tuple[Paid, Position]:
        """Add the branch `won` to the common chain. Return its rewards, and a new race with only `withheld`."""
        base = won[-1] if won else position.base
        stale: tuple[ModelBlock, ...] = ()
        if self.rule.references_max:
            public = (*position.stale, *lost)
            # Keep the blocks that the next block may reference, and those that are still too high for that.
            stale = (*self._referable(base, public), *(block for block in public if block.number > base.number))
        # Keep only recent arrivals, so that positions do not grow with the chain. The 4 and the 64 set how far
        # back the rule can look: older blocks appear to have no arrival.
        oldest_tick = base.tick - 4 * (self.rule.reference_depth + len(won) + len(withheld)) - 64
        arrivals = {tick: arrival for tick, arrival in position.arrivals.items() if tick >= oldest_tick}
        after = Position(
            base,
            withheld,
            theirs=(),
            stale=stale,
            shown=0,
            follow=0.0,
            is_fresh=False,
            tick=position.tick,
            arrivals=arrivals,
        )
        return base.paid.since(position.base.paid), after

    # The next block

    def outcomes(self, position: Position) -> tuple[Outcome, Outcome | None, Outcome | None]:
        """Return the three outcomes of the next block, with None for an impossible one.

        The attacker mines it; honest miners mine it on their own branch; or they mine it on the attacker's branch.
        """
        base, ours, theirs, stale, shown, follow, _, tick, _, _ = position
        self.arrivals = position.arrivals
        block = self._mine(position, ours, ATTACKER)
        attacker_mined = Position(
            base,
            (*ours, block),
            theirs,
            stale,
            shown,
            follow,
            is_fresh=False,
            tick=tick + 1,
            arrivals=position.arrivals,
        )
        on_honest_branch = Outcome(1 - follow, NOTHING_PAID, self._after_honest_block(position)) if follow < 1 else None
        if not follow:
            return Outcome(1.0, NOTHING_PAID, attacker_mined), on_honest_branch, None
        # An honest block on the published prefix settles that prefix, and begins the next race.
        block, arrivals = self._honest_block(position, ours[:shown])
        _, _, paid, after = self._win(position._replace(arrivals=arrivals))
        after = after._replace(theirs=(block,), is_fresh=True, tick=tick + 1)
        return Outcome(1.0, NOTHING_PAID, attacker_mined), on_honest_branch, Outcome(follow, paid, after)

    def draws(self, before: Position, after: Position) -> list[tuple[float, Position]]:
        """Return the positions among which the new block's hash chooses, with their probabilities.

        Here hashes have no effect; the subclass in `hash_races` overrides this.
        """
        return [(1.0, after)]

    def _after_honest_block(self, position: Position) -> Position:
        base, ours, theirs, stale, shown, _, _, tick, _, _ = position
        block, arrivals = self._honest_block(position, theirs)
        return Position(
            base, ours, (*theirs, block), stale, shown, follow=0.0, is_fresh=True, tick=tick + 1, arrivals=arrivals
        )

    def _honest_block(
        self, position: Position, branch: tuple[ModelBlock, ...]
    ) -> tuple[ModelBlock, dict[int, Arrival]]:
        """Mine an honest block on `branch`; return it, and the arrivals with its own added."""
        block = self._mine(position, branch, HONEST)
        is_first = len(branch) >= max(position.shown, len(position.theirs))
        return block, self._with_arrival(position.arrivals, block, block.tick, block.number - 1, is_first)

    def _mine(self, position: Position, branch: tuple[ModelBlock, ...], miner: bytes) -> ModelBlock:
        """Create the next block on `branch`, with the uncles and rewards that the rule chooses."""
        self.arrivals, self.floor = position.arrivals, position.base.number
        parent = branch[-1] if branch else position.base
        block = ModelBlock(self, tick=position.tick + 1, number=parent.number + 1, below=parent, finder=miner)
        if self.rule.references_max:
            public = (*position.stale, *position.theirs, *position.ours[: position.shown])
            block.references = decisions.references(
                self.rule, parent, self._uncle_candidates(position, parent, *public)
            )
        attacker_rewards, total_rewards, blocks, references = parent.paid  # running totals of the branch
        payments = self._payments(block)
        try:
            self.has_own_difficulty = (
                self.has_own_difficulty or decisions.difficulty(self.rule, parent, BLOCK_WORK) != BLOCK_WORK
            )
        except NeedsDetail:  # work stays equal in this model, so note the dependence without restarting
            self.has_own_difficulty = True
        for payee, amount in payments:
            total_rewards += float(amount)
            attacker_rewards += float(amount) if payee.finder == ATTACKER else 0.0
        block.paid = Paid(attacker_rewards, total_rewards, blocks + 1, references + len(block.references))
        return block

    def _payments(self, block: ModelBlock) -> list[tuple[ModelBlock, Number]]:
        """Return the rewards that a block pays, as (block whose miner is paid, amount).

        If all blocks pay their ancestors alike, each block later receives from its descendants what it pays to its
        ancestors. That amount is credited to it at once, so that states need not record who mined the ancestors.
        """
        payments = cast("list[tuple[ModelBlock, Number]]", decisions.payments(self.rule, block))
        self.has_own_rewards |= payments != [(block, 1)]
        if self.detail.irregular or block.number <= ANCESTORS:
            return payments
        credited, to_ancestors = [], []
        for payee, amount in payments:
            is_ancestor = payee is not block and _ancestor(block, payee.number) == payee
            credited.append((block if is_ancestor else payee, amount))
            if is_ancestor:
                to_ancestors.append((block.number - payee.number, amount))
        if self._to_ancestors not in (None, to_ancestors):
            raise NeedsDetail("irregular")
        self._to_ancestors = to_ancestors
        return credited

    def _uncle_candidates(self, position: Position, parent: ModelBlock | None, *blocks: ModelBlock) -> list[ModelBlock]:
        """Return the `blocks` that a block on `parent` (default: the honest tip) may reference, lowest first."""
        tip = parent or (position.theirs[-1] if position.theirs else position.base)
        return sorted(self._referable(tip, blocks), key=lambda block: block.number)

    def _referable(self, parent: ModelBlock, blocks: tuple[ModelBlock, ...]) -> Iterator[ModelBlock]:
        """Yield the `blocks` that a child of `parent` may reference."""
        reads_heights = self.reads_heights
        unreferenced = decisions.unreferenced(self.rule, parent, blocks)
        self.reads_heights = reads_heights  # `unreferenced` has read heights, not the rule
        for block in unreferenced:
            # The rule sees a stale block's parent only if that is on the referencing chain.
            candidate = block if block.below == _ancestor(parent, block.number - 1) else replace(block, below=None)
            if decisions.may_reference(self.rule, parent, candidate):
                yield candidate

    def _with_arrival(
        self, arrivals: dict[int, Arrival], block: ModelBlock, tick: int, head_height: int, is_first: bool
    ) -> dict[int, Arrival]:
        """Return `arrivals` with the block added, received at `tick` by miners whose head is at `head_height`.

        Its delay is 0 if it `is_first` among the public blocks of its height, else one interval.
        """
        if not self.detail.arrivals:
            return arrivals
        arrival_type = Arrival if self.detail.times else ArrivalWithoutTime
        interval_ms = 1000 * INTERVAL_S
        return {**arrivals, block.tick: arrival_type(tick * interval_ms, head_height, 0 if is_first else interval_ms)}


def _ancestor(block: ModelBlock, number: int) -> ModelBlock:
    while block.number > number and block.below is not None:
        block = block.below
    return block
