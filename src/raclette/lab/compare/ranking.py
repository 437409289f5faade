"""Rankings of protocols that claim only what the runs support."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from raclette.lab.compare.run import QUANTITIES, Summary
from raclette.lab.compare.timeouts import beside
from raclette.lab.figures.amounts import say
from raclette.lab.report.names import listed
from raclette.lab.report.statistics import Estimate, difference


class Question(NamedTuple):
    """What is ranked, and the words for it: `wins` follows one protocol, `tie` several. Lower is better."""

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
            ("crash", "node 0 down"),
            ("liar", "one node that lies"),
            ("partition", "the network in two halves"),
        )
    ),
)
# The cases whose pause lasts until a timeout replaces the leader.
_TIMED_OUT = ("crash", "liar")
# Protocols that are named where one seed ranks none.
_NAMED = 3
# Means that the runs do not separate are called about equal only within this factor.
_NEAR = 1.1
# An interval is wide if it reaches above this multiple of its value.
_WIDE = 1.1


class Leaders(NamedTuple):
    """The protocols that no other clearly beats, by ascending value, and those of them that may be called the best."""

    unbeaten: list[str]
    best: list[str]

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
    return Leaders(unbeaten, [name for name in equal if costs[name].high <= _WIDE * costs[name].value])


def number(summary: Summary, name: str, *, interval: bool = False) -> str:
    """Format the mean, with its `interval` if wanted and visible after rounding; a dash if it was not measured."""
    estimate = summary.estimates.get(name)
    if estimate is None:
        return "-"
    value, low, high = (say(max(0.0, each), QUANTITIES[name].replace("1/s", "")) for each in estimate)
    if summary.is_lower_bound(name):
        return f"at least {value}"
    return f"{value} [{low}, {high}]" if interval and estimate.has_interval and low != high else value


def rank(found: Sequence[Summary], question: Question) -> Iterator[str]:
    """Yield the sentences that answer the question.

    A protocol wins only if each other one is beaten: the 95 % interval of its difference to a better one excludes zero.
    Protocols whose runs did not measure the quantity are named, not ranked.
    """
    quantity, here = question.quantity, [each for each in found if each.case == question.case]
    ranked = [each for each in here if quantity in each.samples and not each.is_lower_bound(quantity)]
    ranked.sort(key=lambda each: each.estimates[quantity].value)
    if ranked:
        yield f"{question.subject}: {_verdict(ranked, question)}."
    if others := [each.protocol for each in here if each not in ranked]:
        yield f"{question.subject}: unknown for {listed(others)}, where transactions were not final in the end."


def _verdict(ranked: Sequence[Summary], question: Question) -> str:
    def value(each: Summary) -> str:
        timeout = beside(each.timeout_ms) if question.case in _TIMED_OUT else ""
        return number(each, question.quantity, interval=True) + timeout

    def values(group: Sequence[Summary]) -> str:
        return listed([f"{value(each)} for {each.protocol}" for each in group])

    best, *others = ranked
    if not others:
        return values(ranked)
    samples = {each.protocol: each.samples[question.quantity] for each in ranked}
    if any(len(sample) == 1 for sample in samples.values()):
        return f"undecided with one seed; {values(ranked[:_NAMED])}"
    found = leaders(
        {each.protocol: each.estimates[question.quantity] for each in ranked},
        is_below=lambda one, other: difference(samples[one], samples[other]).high < 0,
    )
    tied = [each for each in ranked if each.protocol in found.unbeaten]
    if len(tied) > 1:
        names = listed([each.protocol for each in tied])
        if tied[-1].estimates[question.quantity].value <= _NEAR * best.estimates[question.quantity].value:
            return f"undecided, {names} {question.tie} in these runs; {values(tied)}"
        return f"undecided between {names}, which needs more seeds; {values(tied)}"
    return f"{best.protocol} {question.wins}, {value(best)}; next is {others[0].protocol}, {value(others[0])}"
