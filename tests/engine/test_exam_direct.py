"""Tests that each direct check of the exam fails for planted bugs of its class, in several protocols."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from types import ModuleType
from typing import Any

import pytest

from raclette.engine.effects import Persist, SetTimer
from raclette.engine.events import Received, TimerFired
from raclette.exams import protocols as exams
from raclette.exams.engine import direct
from raclette.exams.engine.crashes import check_crashes
from raclette.exams.engine.outages import run_outages
from raclette.exams.engine.promises import check_promises
from raclette.lab.mutants.planting import Swap, swapped
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.question import Question, Skipped
from raclette.primitives.units import HOUR
from raclette.protocols import PROTOCOLS, Protocol, kit, nakamoto
from raclette.protocols.ballot import codec as ballot_codec
from raclette.protocols.ballot import core as ballot_core
from raclette.protocols.ballot import rules as ballot_rules
from raclette.protocols.ballot.engine import Ballot
from raclette.protocols.ballot.voter import Voter
from raclette.protocols.hybrid import codec as hybrid_codec
from raclette.protocols.hybrid import day
from raclette.protocols.hybrid import engine as hybrid_engine
from raclette.protocols.hybrid import records as hybrid_records
from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.kit import example
from raclette.protocols.kit.codec import Codec
from raclette.protocols.mysticeti.order import Order
from raclette.protocols.nakamoto import mining as nakamoto_mining
from raclette.protocols.nakamoto.difficulty import Ema
from raclette.protocols.nakamoto.engine import Nakamoto
from raclette.protocols.nakamoto.finality import Settling
from raclette.protocols.nakamoto.mining import Mining
from raclette.protocols.nakamoto.rules import HeaderRules
from raclette.protocols.pbft import engine as pbft
from raclette.protocols.pbft import timers as pbft_timers
from raclette.protocols.pbft.quorum import Committee
from raclette.protocols.pbft.statement import Statement
from raclette.protocols.senate import timers as senate_timers
from raclette.protocols.senate.engine import SenateEngine
from raclette.protocols.senate.statements import Statements
from raclette.protocols.simplex import engine as simplex
from raclette.protocols.simplex import timers as simplex_timers

pytestmark = pytest.mark.slow


def around(owner: Any, name: str) -> Callable[[Callable[..., Any]], Swap]:
    """Turn a function into a swap of `owner.name`; its first argument is the original."""
    original = getattr(owner, name)
    return lambda bug: Swap(owner, name, lambda *given, **named: bug(original, *given, **named))


def records_last(engine: type, key: bytes) -> Swap:
    """Move the writes of the records whose keys contain `key` to the end of each event."""

    def is_moved(effect: object) -> bool:
        return isinstance(effect, Persist) and key in effect.key

    return around(engine, "handle")(lambda handle, self, event: tuple(sorted(handle(self, event), key=is_moved)))


def without_timer(engine: type, name: str, when: Callable[[Any, Any], bool]) -> Swap:
    """Drop the effects that set this timer in the events that `when(engine, event)` selects."""

    def handle(original: Any, self: Any, event: Any) -> tuple[Any, ...]:
        effects = original(self, event)
        return tuple(one for one in effects if not (type(one) is SetTimer and one.name == name and when(self, event)))

    return around(engine, "handle")(handle)


def is_expiry(engine: object, event: object) -> bool:
    return isinstance(event, TimerFired)


@around(SenateEngine, "handle")
def timeout_restarts_round(handle: Any, self: SenateEngine, event: Any) -> tuple[Any, ...]:
    effects = handle(self, event)
    is_timeout = isinstance(event, Received) and event.message.kind == "timeout"
    return (*effects, SetTimer(senate_timers.ROUND, self.timers.round_timeout_ns)) if is_timeout else effects


@around(simplex.SimplexEngine, "handle")
def far_vote_doubles_timeout(handle: Any, self: simplex.SimplexEngine, event: Any) -> tuple[Any, ...]:
    if isinstance(event, Received) and event.message.kind == "dummy":
        self.timers.patience.doublings += event.message.iteration > self.core.iteration + 1
    return handle(self, event)


@around(simplex_timers.Timers, "update")
def timer_outlives_iteration(update: Any, self: simplex_timers.Timers, **needs: bool) -> None:
    self._timed_iteration = self._timed_iteration and self.core.iteration
    update(self, **needs)


@around(HeaderRules, "check_time")
def limit_counts_from_parent(check: Any, self: HeaderRules, header: Any, parent: Any, lookup: Any, now: int) -> None:
    check(self, header, parent, lookup, max(now, parent.timestamp * 10**9))


@around(ballot_core.Core, "register")
def register_by_height(register: Any, self: ballot_core.Core, header: Any) -> Any:
    return vars(self).setdefault("by_height", {}).setdefault(header.number, register(self, header))


@around(Ema, "after")
def difficulty_by_height(after: Any, self: Ema, parent: Any, lookup: Any) -> int:
    chain = lookup.__self__
    return int(vars(chain).setdefault("by_height", {}).setdefault(parent.number, after(self, parent, lookup)))


@around(HybridEngine, "_day_in_charge")
def committee_by_day_number(find: Any, self: HybridEngine) -> Any:
    found = find(self)
    return found and vars(self).setdefault("by_number", {}).setdefault(found.number, found)


@around(Voter, "on_head")
def window_only_for_higher_head(on_head: Any, self: Voter, head: Any) -> None:
    if head.number > self._head.number or not head.number:
        on_head(self, head)


@around(Mining, "start")
def candidate_time_by_height(start: Any, self: Mining, now: int, head: Any, rival: Any = None) -> Any:
    known = vars(self).setdefault("by_height", {})
    median = known.setdefault(head.number, nakamoto_mining.median_time_past(head, self._chain.header))
    with swapped(Swap(nakamoto_mining, "median_time_past", lambda *_: median)):
        return start(self, now, head, rival)


@around(kit.Replica, "over")
def each_message_restarts_timer(over: Any, self: kit.Replica, name: str, since: Any, ms: int) -> bool:
    heard = sum(len(self.heard(kind, self.round)) for kind in self.messages if kind.__name__ == "Timeout")
    return bool(over(self, name, (since, heard), ms))


def dated_by(choose: Callable[[list[int]], int]) -> Swap:
    """Date a Mysticeti block by one of its leader's parents, and not by their median."""

    def time(self: Order, leader: Any) -> int:
        vertices = self._graph.vertices
        refs = [ref for ref in vertices[leader.digest].parents if ref.digest in vertices] or [leader]
        return max(self._core.final.timestamp, choose([vertices[ref.digest].header.timestamp for ref in refs]))

    return Swap(Order, "_time", time)


def ballot_digest(digest: Any, chain_id: int, height: int, round_number: int, block_hash: bytes) -> bytes:
    return bytes(digest(chain_id, height, round_number % 256, block_hash))


def proposal_digest(digest: Any, self: Statements, height: int, round_number: int, block_hash: bytes, *_: Any) -> bytes:
    return bytes(digest(self, height, 0, block_hash))


def kit_digest(digest: Any, self: Codec, word: Any) -> bytes:
    """Sign for chain 1, whatever the chain is."""
    committee, chain_id = self.committee, self.committee.chain_id
    committee.chain_id = 1
    try:
        return bytes(digest(self, word))
    finally:
        committee.chain_id = chain_id


BUGS: dict[Question, list[tuple[str, Swap, str]]] = {
    direct.OUTAGES: [("ballot", without_timer(Ballot, "ballot/window", lambda *_: True), "no transaction is executed")],
    direct.PROMISES: [
        ("pbft", records_last(pbft.PbftEngine, b"view-change"), "view-change: a node that crashes"),
        ("simplex", records_last(simplex.SimplexEngine, b"state"), "a node that crashes"),
        ("hotstuff", records_last(kit.Replica, b"kept/"), "vote: a node that crashes"),
        ("mysticeti", records_last(kit.Replica, b"said/"), "vertex: a node that"),
        ("senate", records_last(SenateEngine, b"word"), "a node that crashes"),
        ("ballot", records_last(Ballot, b"vote/"), "vote: a node that crashes"),
        ("hybrid", records_last(HybridEngine, b"prepared"), "commit: a node that crashes"),
    ],
    direct.PERIODS: [
        ("hotstuff", around(Codec, "digest")(kit_digest), "valid on a chain with another id"),
        ("ballot", around(ballot_codec, "vote_digest")(ballot_digest), "vote: .* valid in another period"),
        ("senate", around(Statements, "proposal_digest")(proposal_digest), "proposal: its author's signature is also"),
        (
            "hybrid",
            around(day, "_signing_domain")(lambda domain, chain_id, one: chain_id << 32 | one.number),
            "valid in another period",
        ),
        (
            "pbft",
            Swap(Committee, "checkpoint_digest", lambda self, *block: self.commit_digest(Statement(0, *block))),
            "checkpoint: its signature is also valid for a commit",
        ),
    ],
    direct.TIMERS: [
        (
            "pbft",
            around(pbft_timers.Timers, "update")(lambda f, self, **needs: f(self, **needs | {"restart_view": False})),
            "'view' is not restarted",
        ),
        ("simplex", timer_outlives_iteration, "'iteration' is not restarted for a new leader"),
        ("senate", without_timer(SenateEngine, "round", lambda self, _: self.core.work.round > 0), "second leader"),
        ("senate", timeout_restarts_round, "'round' never expires while one replica keeps sending timeout"),
        ("hotstuff", each_message_restarts_timer, "'view' is restarted by one replica's timeout, without progress"),
        ("simplex", far_vote_doubles_timeout, "'iteration' is lengthened by the messages of one replica"),
        ("nakamoto", without_timer(Nakamoto, "nakamoto/refresh", is_expiry), "a miner's candidate is . s old"),
    ],
    direct.TIMES: [
        ("mysticeti", dated_by(max), "s ahead, at most 15"),
        ("mysticeti", dated_by(min), "of an honest proposer is dated back"),
        ("nakamoto", limit_counts_from_parent, "s ahead, at most 15"),
        (
            "pbft",
            around(pbft, "check_clock")(lambda check, header, parent, now, s: check(header, parent, now + HOUR, s)),
            "s ahead, at most 15",
        ),
        (
            "simplex",
            around(simplex, "check_follows")(
                lambda check, header, parent: check(replace(header, timestamp=parent.timestamp), parent)
            ),
            "dated before its ancestors",
        ),
        (
            "ballot",
            around(ballot_rules.CandidateRules, "check")(lambda check, self, header, parent, now: None),
            "before its parent is accepted",
        ),
    ],
    direct.REORGANISATIONS: [
        ("ballot", register_by_height, "after a reorganisation|only if it has another branch"),
        ("ballot", window_only_for_higher_head, "'ballot/window' is restarted at each new head, but not after"),
        ("nakamoto", difficulty_by_height, "after a reorganisation|only if it has another branch"),
        ("nakamoto", candidate_time_by_height, "another time in its candidate after a reorganisation"),
        ("hybrid", committee_by_day_number, "another set of validators after a reorganisation"),
    ],
}


@pytest.fixture
def ask(monkeypatch: pytest.MonkeyPatch) -> Callable[..., Iterator[Question]]:
    """Return a function that gives the direct questions of a protocol's first exam."""
    for module in (exams, exams.invariants):
        monkeypatch.setattr(module, "questions", lambda *setup, **more: iter(()))
    monkeypatch.setattr(exams, "_of_kit", lambda protocol: iter(()))
    return lambda name, chosen=None, **options: next(exams.exam_runs(name, chosen, **options)).questions


@pytest.mark.parametrize(
    ("question", "name", "swap", "failure"),
    [
        pytest.param(question, *bug, id=f"{bug[0]}-{bug[1].name}-{number}")
        for question, bugs in BUGS.items()
        for number, bug in enumerate(bugs)
    ],
)
def test_direct_check_finds_planted_bug(ask: Any, question: Question, name: str, swap: Swap, failure: str) -> None:
    asked: list[Question] = []
    # The two costly checks run only for their own bugs.
    without = [word for word, one in (("patience", direct.TIMERS), ("timestamps", direct.TIMES)) if one != question]
    with swapped(swap), pytest.raises(InvariantBroken, match=failure):
        asked.extend(ask(name, without=without))
    assert asked[-1] == question


def test_reorganisation_check_finds_wait_for_finality_that_began_on_another_branch(ask: Any) -> None:
    bug = around(Settling, "adopted")(lambda adopted, self, now, number, kept: adopted(self, now, number, number - 1))
    with swapped(bug), pytest.raises(InvariantBroken, match="is final after a reorganisation"):
        list(ask("nakamoto", next(one for one in nakamoto.DECLARATION.exam if "finality_depth" in one)))


def test_period_check_finds_complaint_that_is_signed_without_its_election(ask: Any) -> None:
    digest = hybrid_codec.complaint_digest
    users = (hybrid_codec, hybrid_engine, hybrid_records)
    swaps = [Swap(user, "complaint_digest", lambda chain_id, _: digest(chain_id, b"")) for user in users]
    with swapped(*swaps), pytest.raises(InvariantBroken, match="complaint: its signature is also valid in another"):
        list(ask("hybrid", {"timeout_ms": 200, "complain_ms": 10}))


@kit.message
class Heartbeat(kit.Word):
    once = False
    count: int


class WithHeartbeats(example.Example):
    """Also gives up a leader that sends no heartbeat."""

    messages = (*example.Example.messages, Heartbeat)
    sent = received = 0

    def on_heartbeat(self, heartbeat: Heartbeat) -> None:
        self.received += heartbeat.round == self.round

    def advance(self) -> None:
        super().advance()
        round, parent = self.round, self.parent()
        if parent is None or not self.has_work(parent):
            return
        if self.leads(round) and self.over("send", (round, self.sent), self.patience.ms // 6):
            self.sent += 1
            self.say(Heartbeat(round, self.sent))
        if not self.leads(round) and self.over("heartbeat", (round, self.received), self.patience.ms // 2):
            self.say(example.GiveUp(round))


class WithReports(example.Example):
    """Signs a message at fixed intervals, with one pause, so that its timer is started twice."""

    messages = (*example.Example.messages, Heartbeat)
    sent = 0

    def advance(self) -> None:
        super().advance()
        if self.final.number != 2 and self.over("report", self.sent, 1_000):
            self.sent += 1
            self.say(Heartbeat(self.round, self.sent))


@pytest.mark.parametrize("engine", [WithHeartbeats, WithReports])
def test_timer_check_accepts_timer_that_is_no_timeout(ask: Any, monkeypatch: pytest.MonkeyPatch, engine: type) -> None:
    module = ModuleType("custom")
    vars(module).update(Parameters=example.Parameters, make_engine=engine, __file__=__file__)
    monkeypatch.setitem(PROTOCOLS, "custom", Protocol("custom", own=module))
    assert direct.TIMERS in list(ask("custom"))


def test_promises_check_finds_late_record_without_the_protocols_help() -> None:
    correct, hasty = exams.world_of("pbft"), exams.world_of("pbft")
    run_outages(correct)
    check_promises(correct, None)
    with swapped(records_last(pbft.PbftEngine, b"view-change")):
        run_outages(hasty)
        with pytest.raises(InvariantBroken, match="view-change: a node that crashes"):
            check_promises(hasty, None)


def test_crash_check_finds_lock_that_is_written_after_the_vote() -> None:
    with swapped(records_last(pbft.PbftEngine, b"prepared")):
        worlds = [exams.world_of("pbft", silent=silent) for silent in (None, 0)]
        for world in worlds:
            world.run()
        with pytest.raises(InvariantBroken, match="stays final after a crash"):
            check_crashes(partial(exams.world_of, "pbft"), *worlds)


def test_direct_checks_say_why_they_are_skipped(ask: Any) -> None:
    def skipped(*given: Any, **options: Any) -> dict[str, str]:
        return {one.asks: one.helps for one in ask("pbft", *given, **options) if isinstance(one, Skipped)}

    assert set(skipped(without=["patience", "timestamps"])) == {direct.TIMERS.asks, direct.TIMES.asks}
    assert "unequal weights" in skipped({"weights": [5, 2, 1, 2]})[direct.TIMES.asks]
