"""The search for the most profitable block-withholding attack on a mining rule (`raclette lab attack`).

A selfish miner keeps blocks secret, and after each new block decides whether to wait, publish or give up. That is a
Markov decision process. `Search.attack` enumerates its states (`process.py`) and finds the best *policy*, a move for
each state (`solver.py`). `Search.confirm` runs the policy *among engines*: in a simulation of the real consensus code.

- A *rule* is a variant of Bitcoin's fork choice and rewards.
- A *race* is a fork between the attacker's branch (`ours`) and the honest one (`theirs`). Races that behave alike count
  as one state; a rule's optional `summary` method says which do.
- The *depth* limits the length of a branch. At that limit a race is *cut* off: the attacker must end it.
- `share` is the attacker's fraction of the hash power. An attack *pays* if it earns a greater fraction of the rewards,
  and the *threshold* is the least share with which one does.
- `gamma` is the fraction of honest miners that receive the attacker's competing block first.

To keep states few, the *model* (`Races`) starts with blocks that lack properties such as timestamps. If the rule reads
one, the model raises `NeedsDetail`, and the search starts again with that property in the model's `detail`. Reading
hashes switches to the model `HashRaces`, whose states also have a `luck`: the attacker's prospects in a tie.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from math import fsum, log
from typing import Any

import numpy as np

from raclette.lab.attack.hash_races import HashRaces
from raclette.lab.attack.model_blocks import NeedsDetail
from raclette.lab.attack.process import Array, Enumeration, Process, TooLarge
from raclette.lab.attack.races import ANCESTORS, Races
from raclette.lab.attack.solver import Earnings, Solver, least_share
from raclette.lab.attack.summary_check import counterexample
from raclette.lab.experiments.races import engines_revenue
from raclette.lab.experiments.statistics import binomial_tolerance, sampling_tolerance
from raclette.primitives.errors import ConfigError
from raclette.protocols.mining import Bitcoin, Race, RuleError, decisions
from raclette.protocols.mining.engine import find_rule
from raclette.sim.attacks import Honest, SavedPolicy, Strategy
from raclette.sim.attacks.saved_policy import FORMAT, FORMAT_WITH_LUCK, State
from raclette.sim.measured_code import measured_code

# Depths that are enumerated in turn, to predict the next one's size. Sapirshtein et al. use the last.
DEPTHS = (2, 3, 4, 5, 6, 8, 12, 20, 40, 95)
DEPTH_MAX = 200  # the greatest depth that a user may request
STATES_USUAL = 30_000  # limit on states if the search chooses the depth
STATES_ADDED = 16_000  # further states for the longer races that it then adds
STATES_MAX = 250_000  # limit on states if the user gives a depth
# Longer races are added in at most `_ROUNDS_MAX` rounds, and only after states more frequent than `_FREQUENCY_MIN`.
_ROUNDS_MAX, _FREQUENCY_MIN = 24, 1e-7
# At a share of 1/3, a race of 40 blocks changes the threshold by less than the precision of `least_share`.
THRESHOLD_DEPTH = 40
# The most blocks below a fork that a state may record.
_HISTORY_MAX = 3
# The length of the simulation that confirms a policy.
ENGINE_BLOCKS = 8_000


@dataclass(frozen=True)
class Attack:
    """The best attack that was found.

    Attributes:
        revenue: the attacker's part of all rewards under `policy`: a lower bound of what the best attack earns.
        bound: an upper bound of what any policy earns: in races of any length if `bound_covers_all_races`, else only
            within the `states` that were searched.
        threshold: a share with which an attack pays: an upper bound of the least such share. None if the search found
            none below 1/2, or was not asked for it.
        depth: the length of a branch up to which all races were searched.
        cut_off: the share of the policy's decisions in which it must end a race because the search ends there.
        simulated: what the policy has earned among the rule's engines, and `tolerance` how far chance can move that.
    """

    rule: str
    share: float
    gamma: float
    revenue: float
    bound: float
    bound_covers_all_races: bool
    threshold: float | None
    depth: int
    states: int
    cut_off: float
    notes: tuple[str, ...]  # caveats of the model, as sentences for the user
    policy: tuple[State, ...]
    simulated: float | None = None  # None before `Search.confirm`, like `tolerance`
    tolerance: float | None = None

    def strategy(self) -> SavedPolicy:
        """Create a strategy for `run_attack`."""
        return SavedPolicy(self.rule, self.policy)

    def to_json(self) -> dict[str, Any]:
        """Return the document that `SavedPolicy.read` accepts."""
        policy = [state.model_dump(mode="json", exclude_none=True) for state in self.policy]
        return {"format": FORMAT_WITH_LUCK if self.policy[0].luck else FORMAT, **vars(self), "policy": policy}


class Search:
    """The decision processes of one rule and gamma, for any share. All methods raise ConfigError."""

    def __init__(
        self,
        rule: str,
        gamma: float,
        parameters: Mapping[str, Any] | None = None,
        progress: Callable[[str], None] = lambda what: None,
        model: type[Races] = Races,
    ) -> None:
        """Load the rule by its name, and test that the model's states suit it.

        `progress` receives status lines. Experiments pass a `model` with the assumptions of a particular paper.
        """
        if not 0 <= gamma <= 1:
            raise ConfigError(f"gamma: {gamma}; accepted are 0 to 1")
        measured_code([rule])  # raises if a custom rule's loaded code differs from its files
        self.name = rule
        self._parameters = parameters or {}
        self._races = model(find_rule(rule, parameters), gamma)  # replaced whenever the rule needs more detail
        self._progress = progress
        # Caches by depth. An enumeration can grow; a solver works on a fixed snapshot of it, its `process`.
        # An entry of `_enumerations` is valid only while `_solvers` has that depth, and is overwritten otherwise.
        self._solvers: dict[int, Solver] = {}
        self._enumerations: dict[int, Enumeration] = {}
        self._checked_races: Races | None = None  # the model that has passed `_check_keys`
        self._retry_with_more_detail(lambda: None)  # runs only `_check_keys`

    def attack(self, share: float, depth: int | None = None, *, threshold: bool = True) -> Attack:
        """Solve for this share, in races of up to `depth` blocks; without it, in as many as the search can afford."""
        check_share(share)
        # Under a custom rule, a fork longer than `RACE_MAX` is decided by work alone.
        depth_max = DEPTH_MAX if isinstance(self._races.rule, Bitcoin) else decisions.RACE_MAX
        if depth is not None and not DEPTHS[0] <= depth <= depth_max:
            raise ConfigError(f"depth: {depth}; accepted are {DEPTHS[0]} to {depth_max}")
        return self._retry_with_more_detail(lambda: self._attack(share, depth, threshold))

    def confirm(self, attack: Attack) -> Attack:
        """Simulate the policy on real engines, and add the measured revenue to `attack`.

        A revenue outside the tolerance raises RuleError, or adds a note if a known limit of the model can explain it.
        """
        self._progress(f"running the policy for {ENGINE_BLOCKS:,} blocks")
        races = self._races
        earned, standard_error = engines_revenue(
            attack.strategy(), self.name, self._parameters, attack.share, attack.gamma, ENGINE_BLOCKS, seed=1
        )
        tolerance = max(sampling_tolerance(standard_error), binomial_tolerance(attack.revenue, ENGINE_BLOCKS))
        attack = replace(attack, simulated=earned, tolerance=tolerance)
        if abs(earned - attack.revenue) <= tolerance:
            return attack
        difference = f"the policy earns {earned:.3f} among engines, and {attack.revenue:.3f} in the model"
        # The model only approximates these three properties; `_notes` says how.
        if races.has_own_difficulty or races.detail.times or (races.detail.arrivals and races.gamma > 0):
            return replace(attack, notes=(f"The model does not fit this rule: {difference}.", *attack.notes))
        raise self._cannot_model_error(difference)

    def threshold(self, depth: int = THRESHOLD_DEPTH) -> float | None:
        """Return the least share with which a policy of this depth pays, rounded up; None if none below 1/2 does."""
        return self._retry_with_more_detail(lambda: least_share(self._solver_for_depth(depth).is_profitable))

    def chain_of(self, strategy: Strategy, depth: int, model: type[Races] = Races) -> Solver:
        """Return a solver for the Markov chain of a stateless strategy, in races of up to `depth` blocks."""

        def build() -> Solver:
            races_type = HashRaces if isinstance(self._races, HashRaces) else model
            races = races_type(self._races.rule, self._races.gamma, detail=self._races.detail)
            return Solver(Enumeration(races, depth, STATES_MAX, strategy=strategy).process())

        return self._retry_with_more_detail(build)

    def _attack(self, share: float, requested_depth: int | None, needs_threshold: bool) -> Attack:
        """Solve at `requested_depth`. Without one, go as deep as fits, and then add the likeliest longer races."""
        self._check_honest_mining(share)
        races = self._races
        solver = self._solver_for_depth(requested_depth)
        depth = solver.process.depth
        threshold = None
        # If the limit on states has cut the depth short, the enumeration is taken out of the cache and extended below.
        is_partial = requested_depth is None and depth < DEPTHS[-1]
        enumeration = self._enumerations.pop(depth) if is_partial else None
        if needs_threshold:  # before races are added for `share`, so that the threshold is the same for any share
            self._progress("searching the threshold")
            threshold = least_share(self._solver_for_depth(min(depth, THRESHOLD_DEPTH)).is_profitable)
            if enumeration is not None and threshold is not None:
                # Refine the threshold with the longer races that are likely at that share.
                solver = self._extend_likely_races(enumeration, solver, threshold, len(enumeration) + STATES_ADDED // 2)
                threshold = least_share(solver.is_profitable)
        if enumeration is not None:
            solver = self._extend_likely_races(enumeration, solver, share, len(enumeration) + STATES_ADDED)
            del self._solvers[depth]  # its enumeration has left the cache, so the next call must rebuild both
        process = solver.process
        self._progress(f"solving {len(process.states):,} states")
        policy, earned, bound = solver.best(share)
        # Races beyond the search can be bounded only if the rule differs from Bitcoin's in nothing but ties.
        if covers_all := races.is_longest_chain():
            self._progress("bounding longer races")
            bound = max(bound, solver.bound(share, earned.revenue))
        return Attack(
            rule=self.name,
            share=share,
            gamma=races.gamma,
            revenue=earned.revenue,
            bound=bound,
            bound_covers_all_races=covers_all,
            threshold=threshold,
            depth=depth,
            states=len(process.states),
            cut_off=fsum(earned.frequencies[process.is_cut]),
            notes=self._notes(depth, is_partial),
            policy=_policy_states(solver, policy, earned),
        )

    def _check_honest_mining(self, share: float) -> None:
        """Refuse a model in which honest mining does not earn its share, since attacks are measured against that."""
        solver = Solver(Enumeration(self._races, DEPTHS[0], STATES_MAX, strategy=Honest()).process())
        # Each state has only the strategy's move, so `first_move` is the policy.
        earned = solver.earnings(share, solver.process.first_move).revenue
        if abs(earned - share) > 1e-6:
            raise self._cannot_model_error(f"honest mining with a share of {share:g} earns {earned:.4f} in the model")

    def _cannot_model_error(self, difference: str) -> RuleError:
        advice = "Simulate one of the fixed strategies instead, which work with any rule (raclette docs attacks)"
        return RuleError(" ".join((f"the search cannot model {self.name}: {difference}.", *self._notes(), advice)))

    def _solver_for_depth(self, requested_depth: int | None) -> Solver:
        """Return the solver for all races of this depth; for None, of the greatest of `DEPTHS` that fits.

        Raises TooLarge if the requested depth, or even the smallest, has too many states.
        """
        processes: list[Process] = []  # of the depths that have fitted so far
        # Go through the smaller depths first: their sizes predict whether a greater one fits.
        depths = (*(each for each in DEPTHS if each < requested_depth), requested_depth) if requested_depth else DEPTHS
        for depth in depths:
            if requested_depth:
                states_max = STATES_MAX
            elif depth >= THRESHOLD_DEPTH:
                states_max = STATES_USUAL
            else:
                # A tuning choice: a rule with many short races stops early, and `_attack` adds likely races instead.
                states_max = STATES_USUAL * 2 // 5
            try:
                if (predicted := _predict_state_count(processes, requested_depth or depth)) > states_max:
                    raise TooLarge(f"about {float(f'{predicted:.1g}'):,.0f} states or more")  # one significant digit
                if depth not in self._solvers:
                    self._enumerations[depth] = self._enumerate(depth, states_max)
                    self._solvers[depth] = Solver(self._enumerations[depth].process())
            except TooLarge as error:
                if processes and not requested_depth:
                    break
                last_size = f" (depth {processes[-1].depth} has {len(processes[-1].states):,})" if processes else ""
                raise TooLarge(
                    f"the state space of {self.name} is too large: "
                    f"depth {requested_depth or depth} has {error}{last_size}; "
                    f"the limit is {states_max:,}. Lower or omit --depth, or give the rule a `summary` method "
                    "(raclette docs attacks)"
                ) from None
            processes.append(self._solvers[depth].process)
        return self._solvers[processes[-1].depth]

    def _extend_likely_races(self, enumeration: Enumeration, solver: Solver, share: float, states_max: int) -> Solver:
        """Repeatedly extend the races that the best policy most often has to cut off, up to `states_max` states."""
        revenue = share  # a first guess: what honest mining earns
        for _ in range(_ROUNDS_MAX):
            earned, process = solver.rough_earnings(share, revenue), solver.process
            revenue = max(revenue, earned.revenue)
            branch_lengths = process.states[:, :2]  # for each state: the attacker's branch, and the honest one
            is_extendable = process.is_cut & (branch_lengths.max(axis=1) < DEPTHS[-1])
            # The lookahead adds states that the attacker would reach by waiting a little longer while ahead. Choose the
            # extendable states that occur more than a hundredth as often as the most frequent of them.
            frequencies = solver.lookahead_frequencies(share, earned.frequencies) * is_extendable
            chosen = np.flatnonzero(frequencies > max(frequencies.max() / 100, _FREQUENCY_MIN)).tolist()
            if not chosen or len(enumeration) >= states_max:
                break
            enumeration.lengthen(sorted(chosen, key=lambda state: -frequencies[state]), states_max)
            solver = Solver(enumeration.process(), smaller=solver)  # starts from the previous solution
        return solver

    def _enumerate(self, depth: int, states_max: int) -> Enumeration:
        return Enumeration(
            self._races,
            depth,
            states_max,
            lambda count: self._progress(f"depth {depth}: {count:,} states of at most {states_max:,}"),
        )

    def _retry_with_more_detail[T](self, work: Callable[[], T]) -> T:
        """Check the model and return `work()`. If the rule reads an omitted property, add it to the model and retry."""
        while True:
            try:
                if self._checked_races is not self._races:
                    self._check_keys()
                    self._checked_races = self._races
                return work()
            except NeedsDetail as need:
                races = self._races
                missing_property = need.args[0]
                if missing_property == "hash" and not isinstance(races, HashRaces):
                    self._races = HashRaces(races.rule, races.gamma, detail=races.detail)
                else:
                    self._races = races.with_detail(need)
                self._solvers.clear()

    def _check_keys(self) -> None:
        """Test that races which share a state (an equal `Races.key`) behave alike. Raises RuleError.

        If they do not, and the rule has no summary of its own, states record one more block below the fork.
        """
        self._progress("testing short races")
        while example := counterexample(self._races):
            races, name = self._races, type(self._races.rule).__name__
            start = races.start()
            # A rule without a summary gives None for any race, so the initial race is enough to tell.
            if decisions.summary(races.rule, Race(start.base, start.ours, start.theirs)) is not None:
                raise RuleError(f"{name}.summary is equal for two races with different futures: {example}")
            if races.detail.history == _HISTORY_MAX:
                raise RuleError(
                    f"{name} depends on more than a race and the {_HISTORY_MAX} blocks below it; give it a `summary` "
                    f"method that includes everything it depends on. Two races with different futures: {example}"
                )
            races.detail = replace(races.detail, history=races.detail.history + 1)

    def _notes(self, depth: int = 0, is_partial: bool = False) -> tuple[str, ...]:
        """Return the caveats of the model that apply to this rule. `depth` matters only with `is_partial`."""
        races = self._races
        # A rule whose blocks refer to stale ones (uncles) looks `reference_depth` blocks further back.
        modelled_ancestors = _HISTORY_MAX + (races.rule.reference_depth if races.rule.references_max else 0)
        # Each note is mapped to the condition under which it applies.
        notes = {
            f"The state space is too large to search completely. The search covered all races of up to {depth} "
            "blocks and the likeliest longer ones. A better attack may exist.": is_partial,
            f"The rule reads heights; all races begin just above height {ANCESTORS}. If it changes at another height, "
            "search each version alone.": races.reads_heights,
            f"The rule reads {races.reach} blocks below a fork. The search includes payments that every block makes "
            "to its ancestors alike, and no other effect of those blocks.": races.reach > modelled_ancestors,
            "The rule reads miners; the search gives one account to the attacker and one to all honest miners. An "
            "attacker with more accounts may earn more.": races.reads_miners,
            "Hashes decide ties. The attacker knows who wins a tie, and roughly how good the next contested hash is; "
            "one that knows more may exceed the bound.": isinstance(races, HashRaces),
            "The rule sets its own difficulty; the search gives all blocks equal work.": races.has_own_difficulty,
            "The rule reads times; the search puts all blocks one interval apart.": races.detail.times,
            "The rule reads arrivals; the search uses the same arrival times for all honest miners, as if each "
            "received honest blocks first. With gamma above 0 a simulation can therefore differ.": races.detail.arrivals
            and races.gamma > 0,
            "Moves after which honest miners stay divided beyond their next block were left out.": races.omits_moves,
        }
        return tuple(note for note, applies in notes.items() if applies)


def best_attack(
    rule: str, share: float, gamma: float, *, depth: int | None = None, parameters: Mapping[str, Any] | None = None
) -> Attack:
    """Find the best attack on `nakamoto` or a mining rule, as `raclette lab attack` does. Raises ConfigError."""
    check_share(share)
    search = Search(rule, gamma, parameters)
    return search.confirm(search.attack(share, depth))


def check_share(share: float) -> None:
    """Raise ConfigError unless the share is that of a minority."""
    if not 0 < share < 0.5:
        why = " (from 0.5 on, an attacker can replace every honest block)" if share >= 0.5 else ""
        raise ConfigError(f"share: {share}; accepted are numbers above 0 and below 0.5{why}")


def _predict_state_count(shallower: list[Process], depth: int) -> float:
    """Extrapolate the number of states by a power law, which underestimates exponential growth.

    Return 0, which passes any limit, until three smaller depths are known.
    """
    if len(shallower) < 3:
        return 0.0
    small, large = shallower[-2:]
    power = log(len(large.states) / len(small.states)) / log(large.depth / small.depth)
    return len(large.states) * float((depth / large.depth) ** power)


def _policy_states(solver: Solver, policy: Array, earned: Earnings) -> tuple[State, ...]:
    """Return the states that the policy reaches, in the order in which races reach them."""
    process, reached = solver.process, solver.reachable_states(policy)
    index_of = {state: number for number, state in enumerate(reached)}
    states = []
    for state in reached:
        ours, theirs, is_last_honest, is_split, _ = process.states[state].tolist()  # ours: the attacker's blocks
        _, show, adopt, stand = process.moves[policy[state]].tolist()  # show: how many blocks to make public
        # A stand is the position after the move. Each outcome of the next block has a chance (`weights`) and a next
        # state (`following`). Outcome 2 is an honest block on the attacker's branch.
        weights, following = process.weights[:, stand].tolist(), process.following[:, stand].tolist()
        settled_blocks = process.move_paid[policy[state], 2]  # what the move adds to the common chain
        if adopt:
            action = "adopt"  # give up, and mine on the honest branch
        elif not show:
            action = "wait"
        elif settled_blocks > 0:
            action = "override"  # the published blocks win
        elif weights[2]:
            action = "match"  # they split the honest miners between both branches
        else:
            action = "publish"  # they attract no honest miner
        states.append(
            State(
                attacker=ours,
                honest=theirs,
                last="honest" if is_last_honest else "attacker",
                split=bool(is_split),
                action=action,  # type: ignore[arg-type]
                publish=show,
                next=tuple(index_of[other] for other, weight in zip(following, weights, strict=True) if weight),
                frequency=round(float(earned.frequencies[state]), 12),
                luck=process.luck[state],
            )
        )
    return tuple(states)
