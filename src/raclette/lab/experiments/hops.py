"""Experiment: message delays, messages and signatures per decision of HotStuff-2 and Mysticeti.

HotStuff-2 takes five delays with O(n) messages each; a crashed leader costs its view plus one Delta (Malkhi and Nayak
2023, section 4). Mysticeti takes three delays, one signature and n - 1 messages; a crashed leader costs its timeout
(Babel et al. 2024, section 1).
Engines run with a fixed delay and one decision at a time. Only for Mysticeti's message count do all replicas propose
and lead in every round.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from raclette.engine.contract import Engine
from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.lab.experiments.contract import Experiment, Number, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import having, points
from raclette.lab.experiments.statistics import compare
from raclette.lab.figures import Axis, Figure, Line
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND, SECOND

if TYPE_CHECKING:
    from raclette.sim.engines import Decision, EnginesReport

MALKHI = Paper("Malkhi and Nayak 2023, HotStuff-2", "section 4")
BABEL = Paper("Babel et al. 2024, Mysticeti", "sections 1 and 3")
# No timeouts and no retransmissions.
_LONG = {"repeat_ms": 600_000}
_PARAMETERS: Mapping[str, Mapping[str, Any]] = {
    "hotstuff": {"delta_ms": 200_000, "delta_cap_ms": 200_000, **_LONG},
    "mysticeti": {"patience_ms": 600_000, "pace_ms": 0, **_LONG},
}
DELAYS = {"hotstuff": 5, "mysticeti": 3}
_PAPERS = {"hotstuff": MALKHI, "mysticeti": BABEL}
# Delays between requests, so that decisions do not overlap.
_PACE = 100
# How long others wait for a dead leader, in delays: Delta, and Mysticeti's patience.
PATIENCE = 20
# Rounds in which all replicas propose. After the last of them three more decide nothing new; and since an account's
# transactions are one replica's to propose, some have nothing to say.
_ROUNDS, _BUSY_TOLERANCE = 20, 0.25
_EXACT = "exact, but for nanoseconds between equal messages"


def votes(n: int) -> int:
    """Return HotStuff-2's messages per block (HS-6): two views, each with a broadcast and votes to two leaders."""
    return 2 * (n - 1) + 2 * 2 * (n - 1)


def after(protocol: str, dead: int) -> int:
    """Return the delays to finality after `dead` consecutive crashed leaders.

    In HotStuff-2 (HS-20, HS-30) each costs four Delta and a hop for the timeouts; the next leader waits one Delta.
    """
    if protocol == "hotstuff":
        return dead * (4 * PATIENCE + 1) + PATIENCE + DELAYS[protocol]
    return dead * (PATIENCE + 1) + DELAYS[protocol]


class Signing:
    """Engine wrapper that collects the signatures it sends in `signed`, which wrappers may share."""

    def __init__(self, engine: Engine, signed: set[tuple[str, Claim]]) -> None:
        self._engine, self._signed = engine, signed

    def __getattr__(self, name: str) -> Any:
        return getattr(self._engine, name)

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Forward the event, and record the signatures in the effects."""
        effects = self._engine.handle(event)
        for effect in effects:
            message = getattr(effect, "message", None)
            claim = getattr(message, "claim", None)
            if message is not None and claim is not None:
                self._signed.add((message.kind, claim))
        return effects


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for both protocols and every n."""
    rows: list[Row] = []
    sizes = settings.wholes("n")
    for number, protocol in enumerate(DELAYS):
        progress(number / len(DELAYS), protocol)
        for n in sizes:
            rows += _calm(settings, protocol, n)
            rows += _busy(settings, n) if protocol == "mysticeti" else []
        rows += [_dead(settings, protocol, n, dead) for dead in (1, 2) for n in sizes if 3 * dead < n]
    return Result(tuple(rows), (_figure(rows, sizes),))


def _run(
    protocol: str, n: int, delay_ms: int, seed: int, parameters: Mapping[str, Any], **more: Any
) -> "EnginesReport":
    from raclette.sim.engines import run_engines
    from raclette.sim.models import Lan

    report = run_engines(
        protocol=protocol,
        nodes=n,
        network=Lan(latency=delay_ms * MILLISECOND, bits_per_s=0),
        parameters={**_PARAMETERS[protocol], **parameters},
        seed=seed,
        deadline=600 * SECOND,
        **more,
    )
    if not report.complete:
        raise InvariantBroken(f"{n} replicas of {protocol} decided {len(report.decisions)} blocks, and not all")
    return report


def _calm(settings: Settings, protocol: str, n: int) -> list[Row]:
    """Measure sequential decisions."""
    delay, count = settings.whole("delay_ms"), settings.whole("decisions")
    pace, signed = _PACE * delay * MILLISECOND, set[tuple[str, Claim]]()
    leaders = {"leaders": n} if protocol == "mysticeti" else {}
    wrap = lambda _, engine: Signing(engine, signed)  # noqa: E731
    report = _run(protocol, n, delay, settings.seed, leaders, blocks=count, pace=pace, wrap=wrap)
    waits = [_delays(decision, delay) - number * _PACE for number, decision in enumerate(report.decisions)]
    rows = [_row(settings, protocol, {"n": n}, "delays to finality", sum(waits) / count, DELAYS[protocol])]
    if protocol == "hotstuff":
        sent = sum(report.sent.get(kind, 0) for kind in ("proposal", "again", "vote"))
        rows.append(_row(settings, protocol, {"n": n}, "messages a decision", sent / count, votes(n)))
        rows.append(_row(settings, protocol, {"n": n}, "signatures a decision", len(signed) / count, 2 * (n + 1)))
    return rows


def _busy(settings: Settings, n: int) -> list[Row]:
    """Measure Mysticeti while all replicas propose."""
    signed = set[tuple[str, Claim]]()
    wrap = lambda _, engine: Signing(engine, signed)  # noqa: E731
    load = {"blocks": _ROUNDS * n, "items": 8}
    report = _run("mysticeti", n, settings.whole("delay_ms"), settings.seed, {"leaders": n}, wrap=wrap, **load)
    count = len(report.decisions)
    words = sum(kind == "vertex" for kind, _ in signed)
    return [
        _row(settings, "mysticeti", {"n": n}, quantity, value / count, theory, _BUSY_TOLERANCE * theory)
        for quantity, value, theory in (
            ("messages a decision", report.sent["vertex"], n - 1),
            ("signatures a decision", words, 1),
        )
    ]


def _dead(settings: Settings, protocol: str, n: int, dead: int) -> Row:
    """Measure one decision after the first `dead` leaders have crashed."""
    from raclette.sim.engines.run import WORK_START
    from raclette.sim.faults import Crash

    delay = settings.whole("delay_ms")
    patience = PATIENCE * delay
    parameters = {
        "hotstuff": {"delta_ms": patience, "delta_cap_ms": patience},
        "mysticeti": {"patience_ms": patience, "leaders": 1},
    }[protocol]
    faults = [Crash(WORK_START // 2, leader) for leader in range(1, dead + 1)]
    report = _run(protocol, n, delay, settings.seed, parameters, blocks=1, faults=faults)
    found = _delays(report.decisions[0], delay)
    return _row(settings, protocol, {"n": n, "dead": dead}, "delays past dead leaders", found, after(protocol, dead))


def _delays(decision: "Decision", delay_ms: int) -> float:
    """Return the message delays from submission until the last replica decided."""
    from raclette.sim.engines.run import WORK_START

    return (decision.settled[-1] - WORK_START) / (delay_ms * MILLISECOND)


def _row(
    settings: Settings,
    protocol: str,
    at: Mapping[str, Number],
    quantity: str,
    value: float,
    theory: int,
    tolerance: float = 0.001,
) -> Row:
    return compare(
        f"{quantity}, {protocol}",
        at,
        value,
        (value, value),
        published=float(theory),
        closed_form=float(theory),
        tolerance=tolerance,
        grounds=_EXACT if tolerance == 0.001 else "the last rounds decide nothing new, and some replicas have no work",
        trials=settings.whole("decisions"),
        seed=settings.seed,
        source=str(_PAPERS[protocol]),
    )


def _figure(rows: list[Row], sizes: Sequence[int]) -> Figure:
    return Figure(
        "hops",
        "What a decision of HotStuff-2 costs, beside PBFT's",
        Axis("replicas", scale="log"),
        Axis("messages a decision", scale="log"),
        [
            Line("PBFT, 2 n (n - 1)", sizes, [2 * n * (n - 1) for n in sizes], series=1),
            Line("HotStuff-2, 6 (n - 1)", sizes, [votes(n) for n in sizes], series=0),
            points("counted", having(rows, "messages a decision, hotstuff"), "n", series=0),
        ],
        caption="Points: messages that the real engines sent for a decision.",
    )


EXPERIMENT = Experiment(
    id="hops",
    title="What a decision of HotStuff-2 and Mysticeti costs",
    claim="HotStuff-2 decides after five delays, with 6 (n - 1) messages; Mysticeti after three, with n - 1.",
    papers=(MALKHI, BABEL),
    parameters=(
        Parameter("n", "replicas", (4, 7, 16, 31), 4, 100, quick=(4, 7), whole=True),
        Parameter("decisions", "decisions in a run", 4, 1, 100, whole=True),
        Parameter("delay_ms", "delay of every message (ms)", 10, 1, 1_000, whole=True),
    ),
    run=run,
)
