"""Engine exam: direct checks for classes of bugs that a hunt finds only under rare schedules.

They use the parameters of a new genesis, and what the protocol declares, so it must be known by name.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, TypeVar

from raclette.chain.header import Header
from raclette.engine.contract import Engine, EngineSetup
from raclette.exams.engine import block_times, periods, timers
from raclette.exams.engine.invariants import caution_about
from raclette.exams.engine.outages import run_outages
from raclette.exams.engine.promises import Remembers, check_promises
from raclette.exams.engine.reorganisations import ForkedWorld, check_reorganisations
from raclette.exams.engine.world import EXAM_IDS, ExamRoll, ExamWorld, fail, search_nonce
from raclette.primitives.question import Question, Skipped
from raclette.protocols import Protocol
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.protocols.parameters import ProtocolParameters, parse_parameters

WorldT = TypeVar("WorldT", bound=ExamWorld)
# It costs the same at any difficulty, so the protocol's default applies, at which small errors are not rounded away.
_SEAL = IdealSeal(b"exam")

OUTAGES = Question(
    "the chain grows again after messages were lost",
    "start a timer again when it expires, and resend what others may have missed; `--without liveness` skips this",
)
PROMISES = Question(
    "an engine that crashes right after a signed message remembers that message",
    "return Persist for the vote and for the lock that it implies before the message, and read both from the records",
)
PERIODS = Question(
    "a signature is valid for one chain, period and kind of message only",
    "sign the chain id, the kind, and every number whole: view, round, height",
)
TIMERS = Question(
    "timeouts restart with progress, and one replica can neither postpone nor lengthen them",
    "restart a timeout on a quorum or a final block; a timer that single messages restart needs such a timeout beside "
    "it; `--without patience` skips this",
)
TIMES = Question(
    "no block that a replica proposed with a false clock was adopted out of bounds",
    "refuse a block before its parent or ahead of the local clock; `--without timestamps` skips this",
)
REORGANISATIONS = Question(
    "an engine behaves the same with and without a reorganisation",
    "key caches by block hash, not by height, and renew the candidate and the timers whenever the head changes",
)
_LEFT_OUT = "left out by --without"
# Nodes of which a protocol that tolerates any Byzantine ones tolerates one.
_MANY = 100
_ALL = (OUTAGES, PROMISES, PERIODS, TIMERS, TIMES, REORGANISATIONS)


def questions(
    protocol: Protocol,
    complete: Callable[[Mapping[str, Any], Sequence[bytes]], Mapping[str, Any]],
    parameters: Mapping[str, Any],
    *,
    seed: int,
    roll: ExamRoll,
    chosen: Collection[str] = (),
    bears_one: bool = False,
    without: Collection[str] = (),
) -> Iterator[Question]:
    """Yield and run the checks, and yield a `Skipped` for each that is left out. Raises InvariantBroken.

    `complete` adds the validators to `parameters`, of which the user has set those in `chosen`. With `bears_one`, the
    protocol must tolerate the loss of one engine. `without` names invariants to skip.
    """

    def maker(kind: type[WorldT], given: Mapping[str, Any] = parameters, seed: int = seed) -> Callable[[], WorldT]:
        fresh = complete(protocol.parameters.written_out(given), EXAM_IDS[: protocol.fewest_nodes])
        sealer = _sealed if protocol.seals else search_nonce
        return partial(kind, partial(_engine, protocol), fresh, seed, sealer, roll, engines=protocol.fewest_nodes)

    if "validators" in chosen:
        yield from (Skipped(question.asks, "it needs the exam's own `validators`") for question in _ALL)
        return
    make, is_built_in = maker(ExamWorld), protocol.own is None
    world = make()
    model = parse_parameters(protocol.parameters, world.parameters)
    values = model.model_dump()
    yield OUTAGES
    stopped = run_outages(world)
    if "liveness" in without:
        yield Skipped(OUTAGES.asks, _LEFT_OUT)
    elif stopped:
        fail(f"no transaction is executed after {stopped}")
    yield PROMISES
    check_promises(world, _remembers(protocol))
    yield PERIODS
    periods.check_periods(world, maker(periods.WatchedWorld, seed=seed + 1)())
    no_liar = _without_liar(protocol, model, chosen)
    if no_liar or "patience" in without:
        yield Skipped(TIMERS.asks, no_liar or _LEFT_OUT)
    else:
        yield TIMERS
        timers.check_timers(make, world, strict=is_built_in)
        if protocol.seals and "time_refresh_ms" in values:
            block_times.check_candidates(make(), values["time_refresh_ms"])
    limit = block_times.limit_of(values)
    if no_liar or "timestamps" in without:
        yield Skipped(TIMES.asks, no_liar or _LEFT_OUT)
    else:
        yield TIMES
        block_times.check_old_headers(world, limit)
        block_times.check_false_clocks(make, world, limit, bears_one=bears_one)
    if protocol.seals or not world[0].engine.needs_certificate:
        yield REORGANISATIONS
        # The exam's parameters may make every block final at once, where the defaults do not.
        tried = (parameters, {}) if is_built_in and not chosen else (parameters,)
        # Not every pair of branches leads back to a height at which the engine has mined.
        seeds = (seed,) if world[0].engine.needs_certificate else (seed, seed + 1)
        if not any(sum(check_reorganisations(maker(ForkedWorld, of, one), limit) for one in seeds) for of in tried):
            yield Skipped(REORGANISATIONS.asks, "two halves of the network built no competing branches")


class _OwnSeal:
    """The ideal seal, but unequal to others: engines with equal seals may share verdicts, which hides a wrong one."""

    def holds(self, header: Header, target: int) -> bool:
        return _SEAL.holds(header, target)


def _engine(protocol: Protocol, setup: EngineSetup) -> Engine:
    return protocol.make(setup, _OwnSeal())


def _sealed(header: Header, target: int) -> Header:
    return _SEAL.seal(header)


def _remembers(protocol: Protocol) -> Remembers | None:
    """Return the protocol's own test of a restarted engine, or the kit's."""
    from raclette.protocols.kit.lab import promises as of_kit

    own = protocol.lab("promises") or (of_kit if protocol.is_of_kit else None)
    return None if own is None else own.remembers


def _without_liar(protocol: Protocol, model: ProtocolParameters, chosen: Collection[str]) -> str:
    """Return why not just any replica of the exam may be Byzantine; empty if any may."""
    if not protocol.liars(_MANY):
        return "the protocol tolerates no Byzantine replica"
    if len(set(getattr(model, "weights", None) or ())) > 1:
        return "with unequal weights one replica may own more than f seats"
    return caution_about(model, chosen)
