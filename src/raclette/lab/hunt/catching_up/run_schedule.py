"""Execution of a `catching-up` schedule, with the checks after each return.

Whatever one peer sends, the late node must catch up in bounded time, store no invalid certificate, penalise provable
lies and nothing else, and release its sync state.

The *late node* (index `LATE`) is the node whose sync this randomised test examines. A *return* is one absence of it and
the sync that follows. The *liar* is the one peer whose frames the `Interceptor` corrupts in a return. Each check of
`Returns` gives (checker's name, description) for a violation, or None.
"""

from collections import Counter
from hashlib import sha256

from raclette.lab.hunt.catching_up.faulty_responses import GONE, SILENT, WRONG
from raclette.lab.hunt.catching_up.faulty_responses import LATE as LATE_ANSWER
from raclette.lab.hunt.catching_up.interceptor import Interceptor
from raclette.lab.hunt.catching_up.leftovers import left_over
from raclette.lab.hunt.catching_up.meetings.run import MeetingRun
from raclette.lab.hunt.catching_up.meetings.serving import probe_limits
from raclette.lab.hunt.catching_up.network import OTHERS, SETTLED_NS, LateNetwork
from raclette.lab.hunt.catching_up.schedule import ALONE, LATE, LateSchedule, Return
from raclette.lab.hunt.outcome import EXCUSED, Breach, Outcome
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.errors import PeerFault
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.harness.checker import Violation, is_omitted

_STREAM = 113  # selects this module's random sequence of a seed
# Time to catch up: several request deadlines, plus the back-off of peers that miss them.
LEVEL_NS = 40 * SECOND
# Time to release the sync state afterwards: an unavailable block is requested for 24 seconds.
TIDY_NS = 30 * SECOND
# Limit of responses in one return: several times the number needed to request the chain block by block.
ANSWERS_MAX = 300
# Faults that an honest peer with a slow or broken link can show.
SLOW = frozenset((SILENT, LATE_ANSWER, GONE))
# Responses that an honest peer never sends, as (kind of frame, corruption in `faulty_responses.OF_ROWS`).
PROVABLE = frozenset(
    (answer, way)
    for answer, ways in {
        "headers": ("reversed", "repeated", "renamed", "crossed", "changed"),
        "bodies": ("repeated", "renamed", "crossed", "changed"),
    }.items()
    for way in ways
)


class Returns:
    """Runner of returns; `breaches` collects the violations."""

    def __init__(self, schedule: LateSchedule, sink: Sink | None) -> None:
        self.network = LateNetwork(schedule, sink)
        self.breaches: list[Breach] = []
        self.happened: Counter[str] = Counter()  # statistics for the outcome
        self._interceptor = Interceptor(self.network.world, LATE, Random(schedule.seed, _STREAM))
        # Peers that have lied to the late node since it started.
        self._liars: set[bytes] = set()
        # The (block hash, certificate) pairs that are already verified.
        self._verified: set[tuple[bytes, bytes]] = set()

    def play(self, one: Return) -> None:
        """Take the late node away, bring it back, and run the checks."""
        network, interceptor = self.network, self._interceptor
        network.leave(one.absence, one.apart * SECOND)
        for _ in range(one.missed):
            network.go()  # one burst of transactions, which the others execute
        interceptor.begin(one.wrongs, deaf=one.deaf)
        network.come_back(one.absence)
        if one.absence != ALONE:  # every absence but a partition restarts the node
            self._liars.clear()
        began = network.now
        self._follow(one.live, one.slow * MILLISECOND)
        violation = self._await_level()
        if not violation:
            self.happened["slowest-return-ms"] = max(
                self.happened["slowest-return-ms"], (network.now - began) // MILLISECOND
            )
            interceptor.rest()  # stop injecting faults
            if interceptor.liar >= 0:
                self._liars.add(network.node(interceptor.liar).node_id)
            checks = (self._await_tidy, self._find_false, self._find_wronged, lambda: self._find_unblamed(one))
            # Take the first violation whose checker is not switched off for this hunt.
            violation = next((result for check in checks if (result := check()) and not is_omitted(result[0])), None)
        if violation:
            checker, detail = violation
            self.breaches.append(Breach(checker, f"{detail}; return: {one}", network.now, LATE))
        self.happened["returns"] += 1
        for fault, count in interceptor.told.items():  # how often each fault was injected
            self.happened[f"{WRONG}{fault.answer}/{fault.way}"] += count
        interceptor.begin((), deaf=False)

    def _follow(self, live: int, extra: int) -> None:
        """Submit `live` bursts, each adding `extra` ns of link delay so that adaptive timeouts must adapt again."""
        network = self.network
        for _ in range(live):
            network.slow_down(extra)
            network.pass_on(SETTLED_NS + extra)
            network.go(wait=False)
        network.slow_down(-live * extra)

    def _await_level(self) -> tuple[str, str] | None:
        """Advance the simulation until the late node has caught up; return a violation if that takes too long."""
        end = self.network.now + LEVEL_NS
        while lacking := self._lacking():
            if self._interceptor.answers > ANSWERS_MAX:
                return "livelock", f"{lacking}, and keeps requesting: {dict(self._interceptor.heard)}"
            if self.network.now > end:
                return "catching-up", f"{lacking}, {LEVEL_NS // SECOND} s after its return"
            self.network.pass_on()
        return None

    def _lacking(self) -> str:
        """Describe what the late node lacks; empty if it has caught up."""
        if self.network.is_busy:
            return "transactions are not executed"
        chain, others = self.network.node().chain, [self.network.node(other).chain for other in OTHERS]
        if chain.head.hash not in {other.head.hash for other in others}:
            return f"at height {chain.head.number} of {max(other.head.number for other in others)}"
        final = min(other.finalized.number for other in others)
        return f"final to height {chain.finalized.number} of {final}" if chain.finalized.number < final else ""

    def _await_tidy(self) -> tuple[str, str] | None:
        """Wait until the sync state is empty and no delayed frame or reconnection is `coming`, at most `TIDY_NS`."""
        end = self.network.now + TIDY_NS
        while (left := left_over(self.network.node(), self._liars)) or self._interceptor.coming:
            if self.network.now > end:
                sizes = ", ".join(f"{name} {size}" for name, size in left.items())
                return "left-over", f"{TIDY_NS // SECOND} s after catching up the node still keeps {sizes}"
            self.network.pass_on()
        return None

    def _has_points(self, other: int, judge: int = LATE) -> bool:
        """Return whether the node `judge` has penalised or banned the node `other`."""
        penalties, peer = self.network.node(judge).penalties, self.network.node(other).node_id
        return penalties.score(peer) < 0 or penalties.banned_for(peer) > 0

    def _find_wronged(self) -> tuple[str, str] | None:
        """Find a penalty against a node that was honest or merely slow, including the late node."""
        is_slow = all(fault.way in SLOW for fault in self._interceptor.told)
        honest = [other for other in OTHERS if is_slow or other != self._interceptor.liar]
        for judge, blamed in [pair for other in honest for pair in ((LATE, other), (other, LATE))]:
            if self._has_points(blamed, judge):
                counts = self.network.node(judge).penalties.counts()
                reasons = ", ".join(f"{reason} {count}" for reason, count in counts.items())
                return "honest-blamed", f"n{blamed:02d} is honest but was penalised by n{judge:02d} ({reasons})"
        return None

    def _find_unblamed(self, absence: Return) -> tuple[str, str] | None:
        """Find a liar that was not penalised for a provably false response.

        The late node may have got the blocks in other ways. So bodies that it `skipped` unread do not count, nor do
        returns with `live` load during sync.
        """
        injected, skipped = self._interceptor.told, self._interceptor.skipped
        proven = [
            fault for fault in injected if (fault.answer, fault.way) in PROVABLE and injected[fault] > skipped[fault]
        ]
        if not proven or absence.live or self._has_points(self._interceptor.liar):
            return None
        return "liar-unblamed", f"n{self._interceptor.liar:02d} was not penalised for a provably false response"

    def _find_false(self) -> tuple[str, str] | None:
        """Find a stored certificate that another node's engine rejects."""
        engine, chain = self.network.node(0).engine, self.network.node().chain
        verify_signature = self.network.world.verifier.holds
        for number in range(1, chain.finalized.number + 1):
            header = chain.canonical(number)
            certificate = chain.certificate(header.hash) if header is not None else b""
            if header is None or not certificate or (header.hash, certificate) in self._verified:
                continue
            try:
                is_valid = all(map(verify_signature, engine.check_certificate(header, certificate)))
            except PeerFault:
                is_valid = False
            if not is_valid:
                return "false-certificate", f"the node stores an invalid certificate for block {number}"
            self._verified.add((header.hash, certificate))
        return None


def _play_meetings(schedule: LateSchedule, tactic: str) -> Outcome:
    """Check the size limits of sync's answers, then run the *meetings*: sync alone against scripted peers."""
    happened: Counter[str] = Counter(meetings=len(schedule.meetings))
    breaches: tuple[Breach, ...] = ()
    try:
        probe_limits(Random(schedule.seed, _STREAM))
        for run in map(MeetingRun, schedule.meetings):
            run.run()
            happened += run.happened
    except Violation as violation:
        breaches = (Breach(violation.checker, violation.detail),)
    counts = dict(sorted(happened.items()))
    return Outcome(schedule.seed, tactic, breaches, counts, sha256(repr(counts).encode()).hexdigest()[:16])


def play(schedule: LateSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule until a meeting or a return fails."""
    if schedule.meetings:
        outcome = _play_meetings(schedule, tactic)
        if outcome.failed or not schedule.returns:
            return outcome
    run = Returns(schedule, sink)
    run.network.grow(schedule.grown)
    for absence in schedule.returns:
        if not run.breaches:
            run.play(absence)
    report = run.network.finish()
    sim_breaches = [Breach(v["checker"], v["detail"], v["time_ms"] * MILLISECOND, v["node"]) for v in report.violations]
    if run.breaches:
        # The run ended early, so transactions remain unsent.
        sim_breaches = [breach for breach in sim_breaches if breach.checker != "liveness"]
    run.happened["blocks"] = report.height
    # Checks that were skipped or relaxed.
    run.happened.update(EXCUSED + reason for reason in run.network.simulation.excuses)
    happened = {key: count for key, count in sorted(run.happened.items()) if count}
    return Outcome(schedule.seed, tactic, (*run.breaches, *sim_breaches), happened, report.digest)
