"""Rankings of protocols for a comparison's report, which name a winner only if the statistics support one.

A `Summary` has the results of one protocol in one *case*: "calm" (no fault), "crash", "liar" (a Byzantine node) or
"partition". For each quantity it has `samples`, one per seed, and their `Estimate`: the mean and its 95 % confidence
interval. A *pause* is a time in which transactions waited and none became final. It is only a lower bound if a run
ended with transactions still waiting.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from raclette.lab.compare.run import QUANTITIES, Summary
from raclette.lab.compare.timeouts import timeout_suffix
from raclette.lab.figures.amounts import say
from raclette.lab.report.names import listed
from raclette.lab.report.statistics import Estimate, difference


class Question(NamedTuple):
    """A quantity to rank in one case, where lower is better, and the phrases of the answer.

    `subject` opens the sentence. `wins` follows the name of a single winner, and `tie` the names of tied protocols.
    """

    subject: str
    case: str
    quantity: str
    wins: str
    tie: str


QUESTIONS = (
    Question(
        "Median time from submission to finality", "calm", "latency_p50_ms", "is the fastest", "are about as fast"
    ),
    Question("Messages a transaction", "calm", "messages_per_transaction", "needs the fewest", "need about as few"),
    *(
        Question(f"Longest pause with {trouble}", case, "pause_s", "pauses least", "pause about as long")
        for case, trouble in (
            ("crash", "leader down"),
            ("liar", "one node that lies"),
            ("partition", "the network in two halves"),
        )
    ),
)
# The cases whose pause lasts until a timeout replaces the leader.
_CASES_WITH_TIMEOUT = ("crash", "liar")
# Number of protocols to list when there is only one seed, which allows no ranking.
_LISTED_WITH_ONE_SEED = 3
# Means without a significant difference are called about equal within this factor; otherwise more seeds are advised.
_ABOUT_EQUAL_FACTOR = 1.1
# An interval is wide if it reaches above this multiple of its value.
_WIDE_INTERVAL_FACTOR = 1.1


class Leaders(NamedTuple):
    """The top of a ranking, as names of protocols by ascending cost."""

    unbeaten: list[str]  # no other protocol clearly beats these
    best: list[str]  # the unbeaten protocols whose cost is low and certain enough to call them the best

    @property
    def undecided(self) -> list[str]:
        """The protocols that are neither beaten nor among the best."""
        return [name for name in self.unbeaten if name not in self.best]


def leaders(
    costs: Mapping[str, Estimate], *, tie: float = 1.0, is_below: Callable[[str, str], bool] | None = None
) -> Leaders:
    """Rank protocols by a cost, of which less is better. Costs within the factor `tie` count as equal.

    A protocol clearly beats another if their costs are not equal and its interval lies below the other's. `is_below`
    replaces that comparison of intervals, for a caller that has the samples. A protocol with a wide interval is the
    best only if all others are beaten, so noise never wins a place.
    """

    def beats(one: str, other: str) -> bool:
        is_separated = is_below(one, other) if is_below else costs[one].high < costs[other].low
        return is_separated and tie * costs[one].value < costs[other].value

    ordered = sorted(costs, key=lambda name: costs[name].value)
    unbeaten = [name for name in ordered if not any(beats(other, name) for other in ordered)]
    if len(unbeaten) <= 1:
        return Leaders(unbeaten, unbeaten)
    equal = [name for name in unbeaten if costs[name].value <= tie * costs[ordered[0]].value]
    return Leaders(unbeaten, [name for name in equal if costs[name].high <= _WIDE_INTERVAL_FACTOR * costs[name].value])


def format_mean(summary: Summary, quantity: str, *, interval: bool = False) -> str:
    """Format the mean, with its `interval` if wanted and visible after rounding; a dash if it was not measured."""
    estimate = summary.estimates.get(quantity)
    if estimate is None:
        return "-"
    # `say` formats a number with the unit from `QUANTITIES`. Throughput is shown without its unit.
    value, low, high = (say(max(0.0, amount), QUANTITIES[quantity].replace("1/s", "")) for amount in estimate)
    if summary.is_lower_bound(quantity):
        return f"at least {value}"
    return f"{value} [{low}, {high}]" if interval and estimate.has_interval and low != high else value


def rank(summaries: Sequence[Summary], question: Question) -> Iterator[str]:
    """Yield the sentences that answer the question.

    A protocol wins only if each other one is beaten: the 95 % interval of its difference to a better one excludes zero.
    Protocols whose runs did not measure the quantity are named, not ranked.
    """
    quantity, in_case = question.quantity, [summary for summary in summaries if summary.case == question.case]
    ranked = [summary for summary in in_case if quantity in summary.samples and not summary.is_lower_bound(quantity)]
    ranked.sort(key=lambda summary: summary.estimates[quantity].value)
    if ranked:
        yield f"{question.subject}: {_verdict(ranked, question)}."
    if others := [summary.protocol for summary in in_case if summary not in ranked]:
        yield f"{question.subject}: unknown for {listed(others)}, where transactions were not final in the end."


def _verdict(ranked: Sequence[Summary], question: Question) -> str:
    """Name the winner and the runner-up, or say why there is no winner. `ranked` is sorted best first."""

    def describe(summary: Summary) -> str:
        timeout = timeout_suffix(summary.timeout_ms) if question.case in _CASES_WITH_TIMEOUT else ""
        return format_mean(summary, question.quantity, interval=True) + timeout

    def describe_all(group: Sequence[Summary]) -> str:
        return listed([f"{describe(summary)} for {summary.protocol}" for summary in group])

    best, *others = ranked
    if not others:
        return describe_all(ranked)
    samples = {summary.protocol: summary.samples[question.quantity] for summary in ranked}
    if any(len(sample) == 1 for sample in samples.values()):
        return f"undecided with one seed; {describe_all(ranked[:_LISTED_WITH_ONE_SEED])}"
    ranking = leaders(
        {summary.protocol: summary.estimates[question.quantity] for summary in ranked},
        is_below=lambda one, other: difference(samples[one], samples[other]).high < 0,
    )
    tied = [summary for summary in ranked if summary.protocol in ranking.unbeaten]
    if len(tied) > 1:
        names = listed([summary.protocol for summary in tied])
        if tied[-1].estimates[question.quantity].value <= _ABOUT_EQUAL_FACTOR * best.estimates[question.quantity].value:
            return f"undecided, {names} {question.tie} in these runs; {describe_all(tied)}"
        return f"undecided between {names}, which needs more seeds; {describe_all(tied)}"
    return f"{best.protocol} {question.wins}, {describe(best)}; next is {others[0].protocol}, {describe(others[0])}"
