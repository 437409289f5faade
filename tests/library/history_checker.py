"""A checker of the six guarantees in docs/use/python-library.md. It reads only calls, their answers, and warnings.

A history is a list of events: episodes of `history_network`, each of which ends at rest. It leaves out:

- threads, `connect` and the exit of a real process (`test_delivery`), killed processes, full mempools and expiry;
- other protocols, ledgers and releases, dishonest peers, and rules that are not pure;
- forks that begin before the last rest, except a visitor's short one, and peers that are silent for seconds;
- verdicts while several linked programs write, since the order of their mempools is unknown;
- whether a missing value of an ended program had reached a peer, if a rival can have displaced it there;
- attempts to mine a lost value that do not succeed before the history ends, and needless warnings.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from history_rules import Kind

LOST, UNDELIVERED = "was accepted, but has become invalid", "leaves with values that"
STALE = ("by its own chain", "may be incomplete")


class Event(NamedTuple):
    """A call of the library, a "warning", a "fork" that isolates a program, or a program's `View` at "rest"."""

    program: str
    what: str
    value: Any = None
    answer: Any = None
    began: float = 0
    ended: float = 0


class View(NamedTuple):
    """What a program sees at one head: the values, and `outcome` and `wait` for each of its earlier answers."""

    values: list[dict]
    answers: list[tuple[dict, int, bool]]


def faults(history: list[Event], kind: Kind) -> list[tuple[int, str]]:
    """Return each violation once, with the number of its guarantee."""
    checks = (_agreement, _delivery, _loss, _answers, _joining, _verdicts, _order)
    return list(dict.fromkeys(fault for check in checks for fault in check(history, kind)))


def _only(history, what, program=None) -> list[Event]:
    return [event for event in history if event.what == what and program in (None, event.program)]


def _each(history, what) -> Iterator[tuple[list[Event], Event, list[Event]]]:
    """Yield each event of a sort, between the earlier and the later events."""
    return ((history[:at], event, history[at + 1 :]) for at, event in enumerate(history) if event.what == what)


def _since(history, what, program=None) -> list[Event]:
    found = _only(history, what, program)
    return history[history.index(found[-1]) + 1 :] if found else history


def _settled(history) -> list[dict]:
    rests = _only(history, "rest")
    return rests[-1].answer.values if rests else []


def _accepted(history, program=None) -> list[dict]:
    added = _only(history, "add_data", program)
    return list({event.value["id"]: event.value for event in added if event.answer == 1}.values())


def _is_warned(history, *words) -> bool:
    return any(all(word in event.value for word in words) for event in _only(history, "warning"))


def _is_known_stale(history, program) -> bool:
    return any(_is_warned(_since(history, "connect", program), program, words) for words in STALE)


def _agreement(history, kind):
    for before, rest, _ in _each(history, "rest"):
        values, accepted = rest.answer.values, _accepted(before)
        if before[-1].what == "rest" and before[-1].answer.values != values:
            yield 1, f"{before[-1].program} and {rest.program} keep different records"
        for at, value in enumerate(values):
            if not kind.allows(value, values[:at]):
                yield 1, f"{value} is stored twice, or against the rule"
            if value not in accepted:
                yield 3, f"{value} is stored, but never got 1"


def _delivery(history, kind):
    final, accepted = _settled(history), _accepted(history)
    for added in _only(history, "add_data"):
        program, value = added.program, added.value
        later = [event for event in history if event.ended >= added.began]  # a value can lose before the call returns
        if added.answer != 1 or value in final or _is_warned(later, program, repr(value), LOST):
            continue
        has_ended = all(rest.program != program for rest in _only(later, "rest"))
        has_rival = any(other != value and kind.are_rivals(value, other) for other in accepted)
        if not (has_ended and (has_rival or _is_warned(later, program, UNDELIVERED))):
            yield 2, f"{value} got 1 and is missing, but {program} had no warning"


def _losses(history):
    """Yield each value of which `outcome` said -1, with the later events."""
    for _, rest, later in _each(history, "rest"):
        yield from ((value, later) for value, outcome, _ in rest.answer.answers if outcome == -1)
    yield from ((told.value, later) for _, told, later in _each(history, "outcome") if told.answer == -1)


def _loss(history, kind):
    for value, later in _losses(history):
        if value in _settled(history[: len(history) - len(later)]):
            continue  # a false answer, which `_answers` reports
        for event in later:
            if (event.what, event.value, event.answer) == ("add_data", value, 1):
                break
            if event.what == "rest" and value in event.answer.values:
                yield 3, f"{value} was mined after its outcome had been -1"


def _answers(history, kind):
    for before, rest, _ in _each(history, "rest"):
        own = _accepted(before, rest.program)
        for value, outcome, waited in rest.answer.answers:
            is_stored = value in rest.answer.values
            # A peer without a folder does not know the losses of its earlier runs.
            due = (1,) if is_stored else (-1,) if value in own else (-1, 0)
            if outcome not in due or waited != is_stored:
                yield 4, f"{rest.program} has outcome {outcome} and wait {waited} for {value}; stored: {is_stored}"


def _joining(history, kind):
    for before, read, _ in _each(history, "get_data"):
        connects, settled = _only(before, "connect", read.program), _settled(before)
        if not connects or _is_known_stale(before, read.program):
            continue
        values, height = read.answer
        if values[: len(settled)] != settled or height < connects[-1].value:
            yield 5, f"{read.program} has read a chain of {height} blocks that is behind its peers', without a warning"


def _verdicts(history, kind):
    """Compare the answers of a program that writes alone with the rule."""
    for before, added, later in _each(history, "add_data"):
        program, value, episode = added.program, added.value, _since(before, "rest")
        overlapping = [event for event in later if event.began < added.ended]
        has_company = any(event.program != program for event in _only(episode + overlapping, "add_data"))
        is_apart = _only(_since(episode, "connect"), "fork", program)
        if (has_company and not is_apart) or added.answer == 0:
            continue
        if not is_apart and (not _only(before, "connect", program) or _is_known_stale(before, program)):
            continue
        own = _accepted(episode, program)
        if value in own or (not is_apart and any(_is_warned(history, repr(one), LOST) for one in own)):
            continue
        if (added.answer == 1) != kind.allows(value, _settled(before) + own):
            yield 6 if own else 5, f"{program} got {added.answer} for {value} after its own {own}"


def _order(history, kind):
    """Compare what an isolated program had mined with the next chain at rest."""
    for before, read, later in _each(history, "get_data"):
        if _only(_since(before, "connect"), "fork", read.program):
            branch, final = read.answer[0], _only(later, "rest")[0].answer.values
            places = [final.index(value) for value in branch if value in final]
            for at, place in enumerate(places):
                # The old place of an overtaken value lies between its former neighbours.
                last = min(places[at:])
                first = max((one + 1 for one in places[:at] if one < last), default=0)
                if last < place and all(kind.allows(final[place], final[:old]) for old in range(first, last + 1)):
                    yield 6, f"{final[place]} of {read.program}'s branch was overtaken, but fits in its old place"
