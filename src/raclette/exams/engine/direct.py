"""Engine exam (conformance test): targeted checks for bugs that random testing finds only under rare schedules.

Each check provokes one such situation directly, in a *world*: a simulated network of consensus engines that records
their events and messages. The checks are in other modules; this one decides which apply to a `Protocol`, and runs them.

`questions` is a generator. It yields a `Question` (a title, `asks`, and a hint for mending a failure), and runs that
check when it is resumed. So an exception belongs to the last question yielded. A `Skipped` reports a check that does
not apply; it follows the `Question` if part of the check has run anyway.

A *liar* is a Byzantine replica. A *seal* is a proof of work, and `protocol.seals` is true if blocks need one.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Any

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

# A simulated proof of work that costs the same at any difficulty. The checks can thus keep the protocol's default
# difficulty; at a low one, rounding would hide small errors in its adjustment.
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
# A network size at which any protocol that tolerates Byzantine nodes at all tolerates at least one.
_LARGE_NETWORK_NODES = 100
_ALL_QUESTIONS = (OUTAGES, PROMISES, PERIODS, TIMERS, TIMES, REORGANISATIONS)


def questions(
    protocol: Protocol,
    add_validators: Callable[[Mapping[str, Any], Sequence[bytes]], Mapping[str, Any]],
    parameters: Mapping[str, Any],
    *,
    seed: int,
    roll: ExamRoll,
    chosen: Collection[str] = (),
    tolerates_one_failure: bool = False,
    without: Collection[str] = (),
) -> Iterator[Question]:
    """Yield and run the checks, and yield a `Skipped` for each that is left out. Raises InvariantBroken.

    - `parameters`: the exam's values of protocol parameters. `chosen` names those that the user has set.
    - `add_validators(parameters, ids)` returns the parameters with these node ids as validators.
    - `roll`: the validator registry of the worlds' chains.
    - `tolerates_one_failure`: the chain must grow even while one replica's clock is false.
    - `without`: invariants to skip. "liveness" selects OUTAGES, "patience" TIMERS, and "timestamps" TIMES.
    """

    def world_factory[WorldT: ExamWorld](
        world_class: type[WorldT], overrides: Mapping[str, Any] = parameters, seed: int = seed
    ) -> Callable[[], WorldT]:
        """Return a factory of worlds of this class. `written_out` adds the defaults of a new genesis to `overrides`."""
        genesis_parameters = add_validators(
            protocol.parameters.written_out(overrides), EXAM_IDS[: protocol.fewest_nodes]
        )
        sealer = _seal_header if protocol.seals else search_nonce
        return partial(
            world_class,
            partial(_make_engine, protocol),
            genesis_parameters,
            seed,
            sealer,
            roll,
            engines=protocol.fewest_nodes,
        )

    if "validators" in chosen:
        yield from (Skipped(question.asks, "it needs the exam's own `validators`") for question in _ALL_QUESTIONS)
        return
    # `protocol.own` is the module of a user's protocol, and None for a built-in one.
    is_built_in = protocol.own is None
    make_world = world_factory(ExamWorld)
    # This world runs once, through the outages. Later checks read its recording, and make fresh worlds to run.
    world = make_world()
    parsed_parameters = parse_parameters(protocol.parameters, world.parameters)
    values = parsed_parameters.model_dump()
    yield OUTAGES
    fatal_outage = run_outages(world)  # the outage that halted the chain; "" if none did
    if "liveness" in without:
        yield Skipped(OUTAGES.asks, _LEFT_OUT)
    elif fatal_outage:
        fail(f"no transaction is executed after {fatal_outage}")
    yield PROMISES
    check_promises(world, _find_remembers(protocol))
    yield PERIODS
    # This second world tests altered copies of the signed messages that it sends, with pieces from the first world.
    watched_world = world_factory(periods.WatchedWorld, seed=seed + 1)()
    periods.check_periods(world, watched_world)
    no_liar_reason = _why_no_liar(protocol, parsed_parameters, chosen)
    # The next two checks need a liar.
    if no_liar_reason or "patience" in without:
        yield Skipped(TIMERS.asks, no_liar_reason or _LEFT_OUT)
    else:
        yield TIMERS
        # `strict` also attacks retransmission timers, and lets no single message restart a timer. It assumes that
        # an engine reports one leader's period as its "view" or "round".
        timers.check_timers(make_world, world, strict=is_built_in)
        if protocol.seals and "time_refresh_ms" in values:
            # A miner must renew the timestamp of the block that it works on at this interval.
            block_times.check_candidates(make_world(), values["time_refresh_ms"])
    limit_s = block_times.future_limit_s(values)  # how far a block may be ahead of the clock; None: not stated
    if no_liar_reason or "timestamps" in without:
        yield Skipped(TIMES.asks, no_liar_reason or _LEFT_OUT)
    else:
        yield TIMES
        block_times.check_old_headers(world, limit_s)
        block_times.check_false_clocks(make_world, world, limit_s, tolerates_one_failure=tolerates_one_failure)
    # Branches can compete only if blocks are mined, or are adopted without a quorum's certificate.
    # `world[0]` is the first replica; all run the same engine.
    if protocol.seals or not world[0].engine.needs_certificate:
        yield REORGANISATIONS
        # The exam's parameters may make every block final at once, which leaves nothing to reorganise. The defaults
        # (`{}`) are then tried too.
        parameter_sets = (parameters, {}) if is_built_in and not chosen else (parameters,)
        # Try two seeds, since not every pair of branches brings the engine back to a height at which it has mined.
        seeds = (seed,) if world[0].engine.needs_certificate else (seed, seed + 1)
        for variant in parameter_sets:
            # Each check returns whether there was a reorganisation to judge.
            reorganised = [
                check_reorganisations(world_factory(ForkedWorld, variant, run_seed), limit_s) for run_seed in seeds
            ]
            if any(reorganised):
                break
        else:
            yield Skipped(REORGANISATIONS.asks, "two halves of the network built no competing branches")


class _UnsharedSealVerifier:
    """A verifier like `_SEAL` whose instances are all unequal.

    Engines with equal verifiers may share their verdicts on headers, which would hide a wrong verdict of one engine.
    """

    def holds(self, header: Header, target: int) -> bool:
        return _SEAL.holds(header, target)


def _make_engine(protocol: Protocol, setup: EngineSetup) -> Engine:
    return protocol.make(setup, _UnsharedSealVerifier())


def _seal_header(header: Header, target: int) -> Header:
    """Seal without searching for a nonce: a simulated seal meets any `target`."""
    return _SEAL.seal(header)


def _find_remembers(protocol: Protocol) -> Remembers | None:
    """Return the test of whether a restarted engine remembers a signed message; None if there is no such test.

    It comes from the protocol's module `lab.promises`, or else from the *kit*, the base classes of custom protocols.
    """
    from raclette.protocols.kit.lab import promises as kit_promises

    module = protocol.lab("promises") or (kit_promises if protocol.is_of_kit else None)
    return None if module is None else module.remembers


def _why_no_liar(protocol: Protocol, model: ProtocolParameters, chosen: Collection[str]) -> str:
    """Return why the exam may not make an arbitrary replica Byzantine; empty if it may."""
    if not protocol.liars(_LARGE_NETWORK_NODES):  # the number of liars that so many nodes tolerate
        return "the protocol tolerates no Byzantine replica"
    if len(set(getattr(model, "weights", None) or ())) > 1:
        return "with unequal weights one replica may own more than f seats"
    # The reason may also be the protocol's warning about a risky value that the user has chosen.
    return caution_about(model, chosen)
