"""Why a property broke, in a headline, a few *key events* and a conclusion. All of it is computed from the record.

The *witnesses* of a violation are the two finalisations of a fork, or the signatures that a checker names. Key events
are their steps, and the restarts and changes of leader between them. Where the record proves less, less is said.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import permutations, product
from typing import NamedTuple

from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND
from raclette.sim.inspection.facts import Decision, Topic, Utterance
from raclette.sim.inspection.reading import Reading

# The most witnesses, and the most restarts and changes of leader, that are told: the last ones.
WITNESSES_MAX, BETWEEN_MAX, LOST_ROWS_MAX = 4, 3, 3
VALUE_CHARACTERS_MAX = 40
# A kind of message repeats if a replica sends it more than once in so many last steps.
STEPS_AT_END = 30
# A lemma's text is its quoted sentence and its subject, and then after a semicolon its witnesses.
_WITNESSES = re.compile(r'\A((?:".*" Broken by )?.*?); .*', re.DOTALL)


class Mark(NamedTuple):
    """The signatures of these replicas on one topic. The `unsigned` ones were counted too, but had not signed it."""

    topic: Topic
    places: frozenset[int]
    unsigned: frozenset[int] = frozenset()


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
    first = events[0].step if signed and events[0].step < last else 0
    between = _restarts(run, first, last, places)
    if len(signed) > 1 and len(between) < BETWEEN_MAX:
        between += _changes_of_leader(run, first, last)[len(between) - BETWEEN_MAX :]
    headline = _WITNESSES.sub(r"\1", detail) if signed else detail
    name = run.names([run.steps[last].node])
    authors = {mark.places for mark in marks}
    topics = [mark.topic for mark in marks] or [said.topic for said in run.news[last][:1]]
    is_one_author = len(marks) > 1 and len(authors) == 1
    return Explanation(
        checker,
        headline if name in headline else f"at {name}, {headline}",
        last,
        sorted([*between, *events], key=lambda event: event.step),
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
        marks, counting = _counted(run, number, decision.carries)
        finals.append(KeyEvent(number, f"{run.names([run.steps[number].node])} finalises {block}{counting}.", marks))
        proposals += [_proposal_event(run, said) for said in run.proposals if said.topic.block == block][:1]
    places = {run.steps[first].node, run.steps[last].node}.union(*(m.places for each in finals for m in each.marks))
    start = min(each.step for each in (*finals, *proposals))
    restarts, changes = _restarts(run, start, last, places), _changes_of_leader(run, start, last)
    conclusion, conflict = _compare(run, finals, [*proposals, *changes])
    # A quorum that a proposal carries is told there.
    told = {mark.topic for each in proposals for mark in each.marks}
    changes = [each for each in changes if each.marks[0].topic not in told]
    in_conflict = [each for each in changes if each.marks[0] in conflict]
    events = [*proposals, *restarts, *(in_conflict or changes[-max(1, BETWEEN_MAX - len(restarts)) :]), *finals]
    opening = next((each.step for each in finals if any(mark.unsigned for mark in each.marks)), None)
    if opening is None and (turn := _change_of_sides(run, conflict, finals[0].marks, other, last)):
        events.append(turn)
        opening = turn.step
    names = [run.names([run.steps[number].node]) for number in (first, last)]
    return Explanation(
        "Fork",
        f"{names[0]} finalised {one} and {names[1]} finalised {other}, both at height {run.facts.headers[one].number}.",
        last if opening is None else opening,
        sorted(events, key=lambda event: event.step),
        conclusion,
        conflict,
        (one, other),
    )


def _compare(run: Reading, finals: Sequence[KeyEvent], others: Sequence[KeyEvent]) -> tuple[str, Sequence[Mark]]:
    """Return a fork's conclusion, and the quorums that prove it; none if the record shows no such pair."""
    if false := [(each, mark) for each in finals for mark in each.marks if mark.unsigned]:
        event, mark = false[0]
        counter = run.names([run.steps[event.step].node])
        return f"{counter} counted {run.names(mark.unsigned)}, who had not signed {run.describe(mark.topic)}.", ()
    marks = dict.fromkeys(mark for event in (*finals, *others) for mark in event.marks if not mark.unsigned)
    decisive = [mark for event in finals for mark in event.marks]

    def honest(pair: tuple[Mark, Mark]) -> frozenset[int]:
        return (pair[0].places & pair[1].places).difference(run.liars)

    def proves(one: Mark, other: Mark) -> bool:
        # Quorums of different rounds share honest replicas in every run, so that proves nothing.
        contradicts = _are_rivals(run, one.topic, other.topic) or _abandons(run, other)
        return not honest((one, other)) or (one.topic.round == other.topic.round and contradicts)

    proving = [(one, other) for one, other in product(decisive, marks) if one != other and proves(one, other)]
    pair = min(proving, key=lambda each: (len(honest(each)), len(each[0].places & each[1].places)), default=None)
    compared = pair or next(product(finals[0].marks[-1:], finals[1].marks[-1:]), None)
    if compared is None:
        return "", ()
    one, other = (f"{{{run.names(mark.places)}}} of {run.describe(mark.topic)}" for mark in compared)
    if shared := honest(compared):
        return f"The quorums {one} and {other} share the honest {run.names(shared)}.", pair or ()
    shared = compared[0].places & compared[1].places
    overlap = f"only the Byzantine {run.names(shared)}" if shared else "no replica"
    return f"The quorums {one} and {other} share {overlap}.", compared


def _are_rivals(run: Reading, one: Topic, other: Topic) -> bool:
    """Return whether two topics are for blocks of different branches."""
    known = run.facts.headers
    is_one_branch = one.block in run.branch(other.block) or other.block in run.branch(one.block)
    return one.block in known and other.block in known and not is_one_branch


def _abandons(run: Reading, quorum: Mark) -> bool:
    """Return whether a quorum without a block ends its round, since honest replicas had already voted in it.

    Others, such as PBFT's view changes, begin their round.
    """
    topic, signers = quorum.topic, run.signers[quorum.topic]
    complete_at = max((signers[place] for place in quorum.places), default=0)
    votes = (run.signers[each] for each in list(run.signers) if each.block and each.round == topic.round)
    is_begun = any(at < complete_at and place not in run.liars for seats in votes for place, at in seats.items())
    return not topic.block and topic.round is not None and is_begun


def _change_of_sides(
    run: Reading, conflict: Sequence[Mark], first: Sequence[Mark], rival: str, last: int
) -> KeyEvent | None:
    """Return the step at which an honest replica signed against its earlier signature; None if none did.

    That is its second one in the `conflict`, or else its first for the `rival` branch after one in the `first` quorums.
    """
    rivals = [topic for topic in run.signers if rival in run.branch(topic.block)]
    pairs = [(one.topic, other.topic) for one, other in permutations(conflict, 2)]
    turns = [
        (run.signers[later][place], place, earlier, later)
        for earlier, later in pairs or product((mark.topic for mark in first), rivals)
        for place, at in run.signers[earlier].items()
        if place not in run.liars and at <= run.signers[later].get(place, -1) <= last
    ]
    if not turns:
        return None
    number, place, earlier, later = min(turns, key=lambda turn: turn[0])
    text = f"{run.names([place])} signs {run.describe(later)}, after its {run.describe(earlier)}."
    return KeyEvent(number, text, tuple(Mark(topic, frozenset([place])) for topic in (earlier, later)))


def _counted(
    run: Reading, number: int, claims: Sequence[Claim], verb: str = "counting"
) -> tuple[tuple[Mark, ...], str]:
    """Return the quorums that a step takes these claims for, and a clause that tells them apart from the signatures."""
    marks, parts = [], []
    for topic, places in run.quorums(run.steps[number], claims).items():
        signers = frozenset(place for place in places if run.has_signed(place, topic, number))
        instead = {
            run.place_of(claim.author): signed
            for claim in claims
            if run.facts.topics.get(claim.digest) == topic and (signed := run.signed_instead(claim))
        }
        # A long run's record has gaps, so it proves no absence.
        unsigned = (places - signers) if run.inspector.is_whole_until(number) else instead.keys() - signers
        marks.append(Mark(topic, signers, frozenset(unsigned)))
        false = [
            f"{run.names([place])}'s {run.describe(instead[place])} as one for {topic.block or topic.kind}"
            if place in instead
            else f"one that {run.names([place])} never signed"
            for place in sorted(unsigned)
        ]
        true = f"{run.describe(topic)} by {run.names(places.difference(unsigned)) or 'no replica'}"
        parts.append(", and ".join([true, *false]))
    return tuple(marks), f", {verb} {' and '.join(parts)}" if parts else ""


def _proposal_event(run: Reading, said: Utterance) -> KeyEvent:
    number = run.proposals[said]
    author = _author_of(run, said, number)
    receivers = {step.node for step in run.steps if step.received == said}
    is_missed = not run.inspector.notice and {step.node for step in run.steps} - {author, *receivers, *run.liars}
    suffix = f"; received by {f'only {run.names(receivers)}' if receivers else 'no replica'}" if is_missed else ""
    marks, carrying = _counted(run, number, said.carries, "carrying")
    return KeyEvent(number, f"{run.names([author])} {run.deed(said)}{carrying}{suffix}.", marks)


def _author_of(run: Reading, said: Utterance, number: int) -> int:
    """Return the place of a message's author. Of twins, that is the one in whose step it appears."""
    node = run.steps[number].node
    return node if said.own is None or said.own.author == run.inspector.ids[node] else run.place_of(said.own.author)


def _event_with_quorums(run: Reading, number: int) -> KeyEvent:
    step, reason = run.steps[number], run.reason(number)
    claims = [claim for decision in step.decided.values() for claim in decision.carries]
    claims += (claim for said in run.news[number] for claim in said.carries)
    marks, counting = _counted(run, number, claims)
    text = f"{run.names([step.node])} {', '.join(run.deeds(number))}{counting or (reason and f', on {reason}')}."
    return KeyEvent(number, text, marks)


def _restarts(run: Reading, first: int, last: int, places: set[int]) -> list[KeyEvent]:
    """Return these replicas' restarts after step `first`: those that changed their state, or else the last one."""
    numbers = [
        number
        for number, step in enumerate(run.steps[: last + 1])
        if number > first and step.is_outage and step.is_start and step.node in places
    ]
    forgotten = {number: _forgotten(run, number) for number in numbers}
    changing = [number for number in numbers if forgotten[number]]
    listed = dict.fromkeys([*changing[: BETWEEN_MAX - 1], *(changing or numbers)[-1:]])
    return [KeyEvent(at, f"{run.names([run.steps[at].node])} restarts{forgotten[at]}.") for at in listed]


def _changes_of_leader(run: Reading, first: int, last: int) -> list[KeyEvent]:
    """Return the first use of each quorum that names no block."""
    events, told = [], set()
    for number in range(first + 1, last):
        step = run.steps[number]
        for said in filter(None, (step.received, *step.sent.values())):
            for topic in run.quorums(step, said.carries):
                if not topic.block and topic not in told:
                    told.add(topic)
                    claims = [claim for claim in said.carries if run.facts.topics.get(claim.digest) == topic]
                    marks, counting = _counted(run, number, claims)
                    verb = "receives" if not said.own and said is step.received else "sends"
                    text = f"{run.names([_author_of(run, said, number)])} {verb} {run.describe(said.topic)}{counting}."
                    events.append(KeyEvent(number, text, marks))
    return events


def _forgotten(run: Reading, number: int) -> str:
    """Describe how a restart has changed the protocol's own state."""
    step = run.steps[number]
    own = [each for each in step.changes or () if run.inspector.replicas[step.node].is_own(each.path)]

    def brief(value: str | None) -> str:
        if value is None:
            return "none"
        value = value if len(value) <= VALUE_CHARACTERS_MAX else value.partition("(")[0]
        return re.sub(rf"genesis \({run.genesis}\)|\b{run.genesis}\b", "genesis", value) if run.genesis else value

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
    """Open at an honest replica's refusal of the last proposal that missed its quorum.

    Earlier rounds may have failed only because the network did.
    """
    height = max((run.facts.headers[each.block].number for _, each in _decisions(run)), default=0)
    answers: dict[Utterance, dict[int, int]] = defaultdict(dict)  # each honest replica's first step on a message
    calls = dict(run.proposals)  # and the messages on which an honest replica voted, such as a new view's first
    for number, step in enumerate(run.steps):
        if (got := step.received) and step.node not in run.liars and step.changes is not None:
            answers[got].setdefault(step.node, number)
            votes = [said for said in run.news[number] if said.topic.block and said.topic.round == got.topic.round]
            if votes and not got.topic.block and got.own:
                calls.setdefault(got, number)
    for said in sorted(calls, key=calls.__getitem__, reverse=True):
        voted = [topic for topic in run.signers if topic.round == said.topic.round and topic.block]
        voted = [topic for topic in voted if said.topic.block in ("", topic.block)]
        block = said.topic.block or next((topic.block for topic in voted), "")
        if block not in run.facts.headers or run.facts.headers[block].number <= height:
            continue
        signers = {place for topic in voted for place in run.signers[topic]}
        refusals = sorted(at for place, at in answers[said].items() if place not in signers)[:BETWEEN_MAX]
        if refusals and not any(run.is_quorum(run.steps[refusals[0]], run.signers[topic]) for topic in voted):
            call = _proposal_event(run, said) if said.proposes else _event_with_quorums(run, calls[said])
            events = sorted([call, *(_event_with_quorums(run, at) for at in refusals)], key=lambda event: event.step)
            signed = "; ".join(f"{run.describe(topic)} by {run.names(run.signers[topic])}" for topic in voted)
            missed = f"No quorum was reached, only: {signed}." if signed else "No replica voted for it."
            return Explanation("Stall", detail, refusals[0], events, f"{missed} {_standstill(run)}", blocks=[block])
    unknown = "No proposal was found that an honest replica refused and that missed its quorum."
    return Explanation("Stall", detail, _last_change(run), conclusion=f"{unknown} {_standstill(run)}")


def _standstill(run: Reading) -> str:
    """Say in which round each honest replica has last signed, and what they still send at the end."""
    places: dict[str, list[int]] = defaultdict(list)
    repeated: set[str] = set()
    for place, replica in run.inspector.replicas.items():
        if place in run.liars:
            continue
        topics = (run.facts.topics.get(claim.digest) for step in reversed(replica.steps) for claim in step.signed)
        last = next((topic.round for topic in topics if topic and topic.round is not None), None)
        state = "none recorded" if last is None else f"in {run.facts.round_name} {last}"
        places["(down)" if replica.is_down else state].append(place)
        kinds = Counter(
            kind for step in replica.steps[-STEPS_AT_END:] for kind in {said.topic.kind for said in step.sent.values()}
        )
        repeated.update(kind for kind, count in kinds.items() if count > 1 and not replica.is_down)
    rounds = "; ".join(f"{run.names(each)} {state}" for state, each in places.items())
    ending = f"Their last steps repeat {', '.join(sorted(repeated))}" if repeated else "Their last steps repeat nothing"
    return f"Last signatures at the end: {rounds}. {ending}."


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
