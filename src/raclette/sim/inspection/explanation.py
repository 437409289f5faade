"""Why a property broke, in a headline, a few *key events* and a conclusion. All of it is computed from the record.

The *witnesses* of a violation are the two finalisations of a fork, or the signatures that a checker names. Key events
are their steps, and the restarts and changes of leader between them. Where the record proves less, less is said.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import NamedTuple

from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND
from raclette.sim.inspection.facts import Decision, Topic, Utterance
from raclette.sim.inspection.reading import Reading

# The most witnesses, and the most restarts and changes of leader, that are told: the last ones.
WITNESSES_MAX, BETWEEN_MAX, LOST_ROWS_MAX = 4, 3, 3
VALUE_CHARACTERS_MAX = 40


class Mark(NamedTuple):
    """The signatures of these replicas on one topic."""

    topic: Topic
    places: frozenset[int]


class KeyEvent(NamedTuple):
    """A sentence about a step, and the signatures that it names."""

    step: int
    text: str
    marks: tuple[Mark, ...] = ()


@dataclass(frozen=True)
class Explanation:
    """A finding. `conflict` are the signatures that `conclusion` is about, and `blocks` the tips of its branches."""

    title: str
    headline: str
    opening: int
    events: Sequence[KeyEvent] = ()
    conclusion: str = ""
    conflict: Sequence[Mark] = ()
    blocks: Sequence[str] = ()

    def lines(self) -> list[str]:
        """Return the explanation for a terminal."""
        events = (f"  {number}. {event.text}" for number, event in enumerate(self.events, 1))
        return [f"{self.title}: {self.headline}", *events, *filter(None, [self.conclusion])]


def explain(run: Reading, checker: str, detail: str, time: int, node: int, witnesses: Sequence[Claim]) -> Explanation:
    """Explain a violation in a run with at least one step. `time` and `node` are negative if unknown."""
    if checker == "agreement" and (fork := _explain_fork(run)):
        return fork
    if checker == "liveness":
        return _explain_stall(run, detail)
    last = _breaking_step(run, checker, time, node)
    if last is None:
        return Explanation(checker, detail, _last_change(run))
    if checker == "equivocation" and not witnesses:
        witnesses = _double_signature(run, last)
    signed = [each for each in dict.fromkeys(witnesses) if each in run.signed_at and each.digest in run.facts.topics]
    signed = sorted(signed, key=run.signed_at.__getitem__)[-WITNESSES_MAX:]
    marks = [Mark(run.facts.topics[each.digest], frozenset([run.place_of(each.author)])) for each in signed]
    events = [
        KeyEvent(run.signed_at[claim], f"{run.names(mark.places)} signs {run.describe(mark.topic)}.", (mark,))
        for claim, mark in zip(signed, marks, strict=True)
    ]
    if all(event.step != last for event in events):
        events.append(_event_with_quorums(run, last))
    places = {run.steps[last].node}.union(*(mark.places for mark in marks))
    # Without an earlier witness, only a restart can be tied to the violation.
    between = _between(run, events[0].step if signed else 0, last, places, with_leaders=len(signed) > 1)
    authors = {mark.places for mark in marks}
    topics = [mark.topic for mark in marks] or [said.topic for said in run.news[last][:1]]
    is_one_author = len(marks) > 1 and len(authors) == 1
    return Explanation(
        checker,
        detail.partition("; ")[0] if signed else detail,  # the rest of a lemma's text lists its witnesses
        last,
        sorted([*events, *between], key=lambda event: event.step),
        f"{run.names(marks[0].places)} signed {'both' if len(marks) == 2 else 'all of them'}." if is_one_author else "",
        marks,
        [topic.block for topic in topics if topic.block][-2:],
    )


def _decisions(run: Reading) -> Iterator[tuple[int, Decision]]:
    """Yield the finalisations of honest replicas, with their steps."""
    for number, step in enumerate(run.steps):
        if step.node not in run.liars:
            yield from ((number, each) for each in step.decided.values() if each.block in run.facts.headers)


def _explain_fork(run: Reading) -> Explanation | None:
    """Explain the first two finalisations that put different blocks at one height; None if the record has none."""
    first_at: dict[int, tuple[str, int, Decision]] = {}  # by height
    for number, decision in _decisions(run):
        for block in run.branch(decision.block):
            height = run.facts.headers[block].number
            if height not in first_at:
                first_at[height] = block, number, decision
            elif first_at[height][0] == block:
                break
            else:
                return _tell_fork(run, first_at[height], (block, number, decision))
    return None


def _tell_fork(run: Reading, *sides: tuple[str, int, Decision]) -> Explanation:
    """Each side has a block at the height of the fork, and the step and decision that made it final."""
    (one, first, _), (other, last, _) = sides
    finals, proposals = [], []
    for block, number, decision in sides:
        step = run.steps[number]
        marks = tuple(Mark(*each) for each in run.quorums(step, decision.carries).items())
        finals.append(KeyEvent(number, f"{run.names([step.node])} finalises {block}{_on(run, marks)}.", marks))
        proposals += [_proposal_event(run, said) for said in run.proposals if said.topic.block == block][:1]
    places = {run.steps[first].node, run.steps[last].node}.union(*(m.places for each in finals for m in each.marks))
    between = _between(run, min(each.step for each in (*finals, *proposals)), last, places, with_leaders=True)
    later = [mark for event in (*between, finals[1]) for mark in event.marks]
    # The pair that shares the fewest honest replicas shows best where the quorums' intersection has failed.
    pair = min(
        product(finals[0].marks, later),
        key=lambda marks: (len((shared := marks[0].places & marks[1].places).difference(run.liars)), len(shared)),
        default=(),
    )
    names = [run.names([run.steps[number].node]) for number in (first, last)]
    return Explanation(
        "Fork",
        f"{names[0]} finalised {one} and {names[1]} finalised {other}, both at height {run.facts.headers[one].number}.",
        last,
        sorted([*proposals, *between, *finals], key=lambda event: event.step),
        _compare(run, *pair) if pair else "",
        pair,
        (one, other),
    )


def _compare(run: Reading, one: Mark, other: Mark) -> str:
    quorums, shared = (
        f"The quorums {{{run.names(one.places)}}} and {{{run.names(other.places)}}}",
        one.places & other.places,
    )
    if honest := shared.difference(run.liars):
        return f"{quorums} share the honest {run.names(honest)}."
    return f"{quorums} share only the Byzantine {run.names(shared)}." if shared else f"{quorums} share no replica."


def _on(run: Reading, marks: Sequence[Mark]) -> str:
    quorums = " and ".join(f"{run.describe(mark.topic)} by {run.names(mark.places)}" for mark in marks)
    return quorums and f", counting {quorums}"


def _proposal_event(run: Reading, said: Utterance) -> KeyEvent:
    number = run.proposals[said]
    author = run.place_of(said.own.author) if said.own else run.steps[number].node
    receivers = {step.node for step in run.steps if step.received == said}
    # A long run's record has gaps, so it proves no absence.
    is_missed = not run.inspector.notice and {step.node for step in run.steps} - {author, *receivers, *run.liars}
    suffix = f"; received by {f'only {run.names(receivers)}' if receivers else 'nobody'}" if is_missed else ""
    return KeyEvent(number, f"{run.names([author])} {run.deed(said)}{suffix}.")


def _event_with_quorums(run: Reading, number: int) -> KeyEvent:
    step, reason = run.steps[number], run.reason(number)
    claims = [claim for decision in step.decided.values() for claim in decision.carries]
    claims += (claim for said in run.news[number] for claim in said.carries)
    marks = tuple(Mark(*each) for each in run.quorums(step, claims).items())
    return KeyEvent(
        number,
        f"{run.names([step.node])} {', '.join(run.deeds(number))}{_on(run, marks) or (reason and f', on {reason}')}.",
        marks,
    )


def _between(run: Reading, first: int, last: int, places: set[int], *, with_leaders: bool) -> list[KeyEvent]:
    """Return the last restarts of these replicas, and the first use of each quorum that names no block."""
    events, told = [], set()
    for number in range(first + 1, last):
        step = run.steps[number]
        if step.is_outage and step.is_start and step.node in places:
            events.append(KeyEvent(number, f"{run.names([step.node])} restarts{_forgotten(run, number)}."))
        for said in filter(None, (step.received, *step.sent.values())) if with_leaders else ():
            for topic, signers in run.quorums(step, said.carries).items():
                if not topic.block and topic not in told:
                    told.add(topic)
                    place = run.place_of(said.own.author) if said.own else step.node
                    verb = "receives" if not said.own and said is step.received else "sends"
                    text = f"{run.names([place])} {verb} {run.describe(said.topic)}"
                    events.append(KeyEvent(number, f"{text}{_on(run, [mark := Mark(topic, signers)])}.", (mark,)))
    return events[-BETWEEN_MAX:]


def _forgotten(run: Reading, number: int) -> str:
    """Describe how a restart has changed the protocol's own state."""
    step = run.steps[number]
    own = [each for each in step.changes or () if run.inspector.replicas[step.node].is_own(each.path)]

    def brief(value: str | None) -> str:
        return "none" if value is None else value if len(value) <= VALUE_CHARACTERS_MAX else value.partition("(")[0]

    changes = [f"{each.path} {brief(each.before)} → {brief(each.after)}" for each in own]
    return f": {', '.join(changes[:LOST_ROWS_MAX])}" if changes else ""


def _double_signature(run: Reading, last: int) -> list[Claim]:
    """Return a signature of this step, after an earlier one of its author for the same kind, round and height."""

    def slot(claim: Claim) -> object:
        topic = run.facts.topics.get(claim.digest)
        header = topic and run.facts.headers.get(topic.block)
        return topic and (claim.author, topic.kind, topic.round, header and header.number)

    for claim in filter(None, (said.own for said in run.news[last])):
        if earlier := [each for each, at in run.signed_at.items() if at < last and slot(each) == slot(claim)]:
            return [earlier[0], claim]
    return []


def _explain_stall(run: Reading, detail: str) -> Explanation:
    """Open at the first proposal above the last final block that missed its quorum, or else at the first above it."""
    height = max((run.facts.headers[each.block].number for _, each in _decisions(run)), default=0)
    waiting = [said for said in run.proposals if run.facts.headers[said.topic.block].number > height]
    if not waiting:
        return Explanation("Stall", detail, _last_change(run))

    def votes(proposal: Utterance) -> list[Mark]:
        topics = (each for each in run.signers if each._replace(kind=proposal.topic.kind) == proposal.topic)
        return [Mark(topic, frozenset(run.signers[topic])) for topic in topics]

    def has_quorum(proposal: Utterance) -> bool:
        return any(run.is_quorum(run.steps[run.proposals[proposal]], mark.places) for mark in votes(proposal))

    said = next((each for each in waiting if not has_quorum(each)), waiting[0])
    # How each honest replica first answered the proposal.
    answers = {step.node: at for at, step in reversed(list(enumerate(run.steps))) if step.received == said}
    honest = sorted(at for place, at in answers.items() if place not in run.liars)[:BETWEEN_MAX]
    events = [_proposal_event(run, said), *(_event_with_quorums(run, at) for at in honest)]
    signed = "; ".join(f"{run.describe(mark.topic)} by {run.names(mark.places)}" for mark in votes(said))
    conclusion = f"That proposal got only these signatures: {signed}." if signed else ""
    return Explanation("Stall", detail, run.proposals[said], events, conclusion, blocks=[said.topic.block])


def _last_change(run: Reading) -> int:
    """Return the last step that changes an honest replica. Only retransmissions follow it."""
    changing = (number for number, step in enumerate(run.steps) if step.changes and step.node not in run.liars)
    return max(changing, default=len(run.steps) - 1)


def _breaking_step(run: Reading, checker: str, time: int, node: int) -> int | None:
    """Return the step at which the violation was found; None if there is none."""
    steps = run.steps
    if checker == "exception":
        return next((number for number in reversed(range(len(steps))) if steps[number].has_raised), None)
    # Runs of whole nodes round the time down to a millisecond.
    near = [at for at, step in enumerate(steps) if step.node == node and time <= step.time < time + MILLISECOND]
    if time < 0 or not near:
        return None
    if near[-1] == len(steps) - 1:  # the violation ended the run
        return near[-1]
    return max(near, key=lambda number: (bool(run.news[number] or steps[number].decided), len(steps[number].effects)))
