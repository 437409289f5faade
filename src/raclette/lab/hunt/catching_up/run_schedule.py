"""Execution of a `catching-up` schedule, with the checks after each return.

Whatever one peer sends, the late node must catch up in bounded time, store no invalid certificate, penalise provable
lies and nothing else, and release its sync state.

The entry point is the function `play`. A schedule has two parts, of which either may be empty:

- *Meetings* run the sync state machine alone, against scripted peers.
- *Returns* run in one simulated network. In each, the *late node* (`LATE_NODE`) is away while the `ONLINE_NODES`
  execute *bursts* of a few transactions, and then comes back and syncs.

During that sync, the `Interceptor` corrupts the frames (network messages) of at most one peer, the return's *liar*. A
fault names a kind of frame (`answer`) and a corruption (`way`): ("headers", "reversed") reverses a list of headers.
"""

from collections import Counter
from hashlib import sha256

from raclette.lab.hunt.catching_up.faulty_responses import GONE, LATE, SILENT, WRONG
from raclette.lab.hunt.catching_up.interceptor import Interceptor
from raclette.lab.hunt.catching_up.leftovers import leftover_sync_state
from raclette.lab.hunt.catching_up.meetings.run import MeetingRun
from raclette.lab.hunt.catching_up.meetings.serving import probe_limits
from raclette.lab.hunt.catching_up.network import ONLINE_NODES, SETTLE_NS, LateNetwork
from raclette.lab.hunt.catching_up.schedule import ALONE, LATE_NODE, LateSchedule, Return
from raclette.lab.hunt.outcome import EXCUSED, Breach, Outcome
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.errors import PeerFault
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.harness.checker import Violation, is_omitted

_STREAM = 113  # selects this module's random sequence of a seed
# Time to catch up: several request deadlines, plus the back-off of peers that miss them.
CATCH_UP_TIMEOUT_NS = 40 * SECOND
# Time to release the sync state afterwards: an unavailable block is requested for 24 seconds.
CLEANUP_TIMEOUT_NS = 30 * SECOND
# Limit of responses in one return: several times the number needed to request the chain block by block.
ANSWERS_MAX = 300
# The ways that a slow or broken link explains: a frame is dropped, delayed, or lost with its connection.
LINK_FAULTS = frozenset((SILENT, LATE, GONE))
# Responses that an honest peer never sends, as (kind of frame, key of `faulty_responses.ROW_CORRUPTIONS`).
# "crossed" rotates the values among the rows; "renamed" corrupts the last row's key, and "changed" its value.
PROVABLE_LIES = frozenset(
    (answer, way)
    for answer, ways in {
        "headers": ("reversed", "repeated", "renamed", "crossed", "changed"),
        "bodies": ("repeated", "renamed", "crossed", "changed"),
    }.items()
    for way in ways
)


class ReturnRunner:
    """Plays returns one after another on the same network, which logs to `sink`. `breaches` collects the violations.

    Each `_await_*` and `_find_*` method is a check: it returns (checker's name, description) of a violation, or None.
    `network.node()` without an index is the late node, and `network.now` is in ns.
    """

    def __init__(self, schedule: LateSchedule, sink: Sink | None) -> None:
        self.network = LateNetwork(schedule, sink)
        self.breaches: list[Breach] = []
        self.happened: Counter[str] = Counter()  # statistics for the outcome
        self._interceptor = Interceptor(self.network.world, LATE_NODE, Random(schedule.seed, _STREAM))
        # Ids of all liars since the late node last started. Answers that they still owe do not count as leftover state.
        self._liars: set[bytes] = set()
        # The (block hash, certificate) pairs that are already verified.
        self._verified: set[tuple[bytes, bytes]] = set()

    def play(self, plan: Return) -> None:
        """Take the late node away, bring it back, and run the checks.

        By the fields of `plan`, the node is away for `apart` idle seconds and `missed` bursts. During its sync, `live`
        more bursts follow, each slowing its links by `slow` ms. Meanwhile the faults in `wrongs` are injected, and a
        `deaf` node gets no gossiped transactions. At most one violation is recorded.
        """
        network, interceptor = self.network, self._interceptor
        network.leave(plan.absence, plan.apart * SECOND)  # also clears the penalties of the previous return
        for _ in range(plan.missed):
            network.submit_burst()
        interceptor.begin(plan.wrongs, deaf=plan.deaf)
        network.come_back(plan.absence)
        if plan.absence != ALONE:  # ALONE is a partition; every other absence restarts the node
            self._liars.clear()
        began = network.now
        self._submit_during_sync(plan.live, plan.slow * MILLISECOND)
        violation = self._await_catch_up()
        if not violation:
            catch_up_ms = (network.now - began) // MILLISECOND
            self.happened["slowest-return-ms"] = max(self.happened["slowest-return-ms"], catch_up_ms)
            interceptor.stop_injecting()
            if interceptor.liar >= 0:  # -1 if no fault was injected
                self._liars.add(network.node(interceptor.liar).node_id)
            checks = (
                self._await_cleanup,
                self._find_false_certificate,
                self._find_unjust_penalty,
                lambda: self._find_unpenalised_liar(plan),
            )
            # Take the first violation whose checker is not switched off for this hunt.
            violation = next((result for check in checks if (result := check()) and not is_omitted(result[0])), None)
        if violation:
            checker, detail = violation
            self.breaches.append(Breach(checker, f"{detail}; return: {plan}", network.now, LATE_NODE))
        self.happened["returns"] += 1
        for fault, count in interceptor.injected.items():
            self.happened[f"{WRONG}{fault.answer}/{fault.way}"] += count
        interceptor.begin((), deaf=False)  # clears the faults and the counters

    def _submit_during_sync(self, burst_count: int, extra_ns: int) -> None:
        """Submit bursts, each adding `extra_ns` of link delay so that adaptive timeouts must adapt again."""
        network = self.network
        for _ in range(burst_count):
            network.add_link_delay(extra_ns)
            network.advance(SETTLE_NS + extra_ns)
            network.submit_burst(wait=False)
        network.add_link_delay(-burst_count * extra_ns)  # restores the original delay

    def _await_catch_up(self) -> tuple[str, str] | None:
        """Advance the simulation until the late node has caught up; return a violation if that takes too long."""
        end = self.network.now + CATCH_UP_TIMEOUT_NS
        while lag := self._describe_lag():
            if self._interceptor.response_count > ANSWERS_MAX:
                return "livelock", f"{lag}, and keeps requesting: {dict(self._interceptor.frame_counts)}"
            if self.network.now > end:
                return "catching-up", f"{lag}, {CATCH_UP_TIMEOUT_NS // SECOND} s after its return"
            self.network.advance()
        return None

    def _describe_lag(self) -> str:
        """Describe what the late node lacks; empty if it has caught up."""
        if self.network.has_unexecuted_transactions:
            return "transactions are not executed"
        chain, others = self.network.node().chain, [self.network.node(other).chain for other in ONLINE_NODES]
        if chain.head.hash not in {other.head.hash for other in others}:
            return f"at height {chain.head.number} of {max(other.head.number for other in others)}"
        final = min(other.finalized.number for other in others)
        return f"final to height {chain.finalized.number} of {final}" if chain.finalized.number < final else ""

    def _await_cleanup(self) -> tuple[str, str] | None:
        """Wait until the sync state is empty and no delayed frame or reconnection is pending."""
        end = self.network.now + CLEANUP_TIMEOUT_NS
        while (left := leftover_sync_state(self.network.node(), self._liars)) or self._interceptor.pending_events:
            if self.network.now > end:
                sizes = ", ".join(f"{name} {size}" for name, size in left.items())
                return "left-over", f"{CLEANUP_TIMEOUT_NS // SECOND} s after catching up the node still keeps {sizes}"
            self.network.advance()
        return None

    def _is_penalised(self, other: int, judge: int = LATE_NODE) -> bool:
        """Return whether the node `judge` has penalised, rationed or banned the node `other`."""
        penalties, peer = self.network.node(judge).penalties, self.network.node(other).node_id
        return penalties.score(peer) < 0 or peer in penalties.rations or penalties.banned_for(peer) > 0

    def _find_unjust_penalty(self) -> tuple[str, str] | None:
        """Find a penalty against a node that was honest or merely slow, including the late node."""
        # A liar that has shown only link faults counts as honest.
        only_link_faults = all(fault.way in LINK_FAULTS for fault in self._interceptor.injected)
        honest = [other for other in ONLINE_NODES if only_link_faults or other != self._interceptor.liar]
        for judge, blamed in [pair for other in honest for pair in ((LATE_NODE, other), (other, LATE_NODE))]:
            if self._is_penalised(blamed, judge):
                counts = self.network.node(judge).penalties.counts()
                reasons = ", ".join(f"{reason} {count}" for reason, count in counts.items())
                return "honest-blamed", f"n{blamed:02d} is honest but was penalised by n{judge:02d} ({reasons})"
        return None

    def _find_unpenalised_liar(self, plan: Return) -> tuple[str, str] | None:
        """Find a liar that was not penalised for a provably false response.

        The late node may have got the blocks in other ways. So bodies that it `skipped` unread do not count, nor do
        returns with `live` load during sync.
        """
        injected, skipped = self._interceptor.injected, self._interceptor.skipped
        proven = [
            fault
            for fault in injected
            if (fault.answer, fault.way) in PROVABLE_LIES and injected[fault] > skipped[fault]
        ]
        if not proven or plan.live or self._is_penalised(self._interceptor.liar):
            return None
        return "liar-unblamed", f"n{self._interceptor.liar:02d} was not penalised for a provably false response"

    def _find_false_certificate(self) -> tuple[str, str] | None:
        """Find a stored certificate that another node's engine rejects."""
        engine = self.network.node(0).engine  # of a node that stayed online
        chain = self.network.node().chain
        verify_signature = self.network.world.verifier.holds
        for number in range(1, chain.finalized.number + 1):
            header = chain.canonical(number)
            certificate = chain.certificate(header.hash) if header is not None else b""
            if header is None or not certificate or (header.hash, certificate) in self._verified:
                continue
            try:
                # The engine checks the structure, and returns the signatures that remain to be verified.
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
    digest = sha256(repr(counts).encode()).hexdigest()[:16]  # stands in for a simulation's fingerprint of the run
    return Outcome(schedule.seed, tactic, breaches, counts, digest)


def play(schedule: LateSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule until a meeting or a return fails. `tactic` only labels the outcome.

    If returns are played, the outcome has their statistics alone, without those of the meetings.
    """
    if schedule.meetings:
        outcome = _play_meetings(schedule, tactic)
        if outcome.failed or not schedule.returns:
            return outcome
    run = ReturnRunner(schedule, sink)
    run.network.build_initial_chain(schedule.grown)  # a number of bursts
    for plan in schedule.returns:
        if not run.breaches:
            run.play(plan)
    # The simulator's general checkers have watched the run too.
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
