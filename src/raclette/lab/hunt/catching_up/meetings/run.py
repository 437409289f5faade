"""Execution of a meeting: a stand-in for node and engine carries out the effects of a real `Sync`.

`Sync` is the state machine with which a node downloads missing blocks. It does no I/O: each call returns *effects*,
such as requests (`Ask`), timers, and blocks to `Import`. A *meeting* tests it against scripted peers. Whatever the
others do, the node must in the end catch up with the peer `p0`, which has the honest (*true*) chain.

- A *step* is an action that the meeting prescribes, such as a peer's connecting (`schedule.py`).
- An *event* is a queued consequence of an effect, such as an answer's arrival or a timer's expiry.
- A *turn* is one call of sync, after which the checkers compare its private state before and after. `Turn(...)` copies
  the former, so it must be evaluated first in `_finish_turn(Turn(...), self._sync...)`.

Blocks are prepared: `blocks_of(Branch(5))` is the true chain from genesis to height 5, and `kind_of` tells true blocks
from rival or defective ones. `Violation.report()` raises, unless the user has turned that checker off.

The *gate* is the part of a real node that decodes and verifies frames. A *term* is the period of one validator set. It
ends at a *border* block, or at a *reset* that the operator orders (spec/terms.md). Times are nanoseconds.
"""

from collections import Counter, deque
from collections.abc import Callable
from functools import partial
from heapq import heappop, heappush
from itertools import count, takewhile
from typing import cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView, Engine
from raclette.engine.effects import SetTimer
from raclette.lab.hunt.catching_up.faulty_responses import GONE, LATE, SILENT, TWICE
from raclette.lab.hunt.catching_up.meetings import schedule
from raclette.lab.hunt.catching_up.meetings.answers import check_answers
from raclette.lab.hunt.catching_up.meetings.back_off import BackOff
from raclette.lab.hunt.catching_up.meetings.blocks import (
    BORDERS,
    HeaderRules,
    StoredBlocks,
    blocks_of,
    kind_of,
    root_of,
)
from raclette.lab.hunt.catching_up.meetings.peers import Answer, ScriptedPeer
from raclette.lab.hunt.catching_up.meetings.requests import check_requests
from raclette.lab.hunt.catching_up.meetings.schedule import INVALID, TERMS, TRUE, WORK, Branch, Meeting, Peer, Step
from raclette.lab.hunt.catching_up.meetings.state import check_state
from raclette.lab.hunt.catching_up.meetings.turn import SyncingNode, Turn
from raclette.node.sync import Ask, Headers, Import, Sync, SyncEffect, SyncLimits
from raclette.node.sync.machine import IMPORT_TIMER
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, MINUTE, SECOND
from raclette.sim.harness.checker import Violation

# The stateless checkers, by name. Each takes (node, turn) and yields descriptions of problems.
CHECKS = {
    "sync-answers": check_answers,
    "sync-state": check_state,
    "sync-requests": check_requests,
}
_STREAM = 117  # selects the random stream that sync and the peers share
LATE_NS = 6 * SECOND  # the delay of a late answer, which misses one deadline
QUEUED_NS = 3 * SECOND  # how long the step QUEUE holds a peer's frames at the gate
REFUSED_NS = 1_200 * MILLISECOND  # how long the step REFUSE makes the engine refuse blocks
STATUS_INTERVAL_NS = 5 * SECOND  # interval at which p0 repeats its status
# Time to catch up after the last step: a few of the longest back-offs.
CATCH_UP_TIMEOUT_NS = 10 * MINUTE
# Bound for livelocks: several times the events needed to request every block singly from each peer.
EVENTS_MAX = 3_000


class MeetingRun:
    """One meeting in virtual time. `happened` counts its events, and the penalties by reason.

    `node` is what the checkers see: sync, the chain, the clock `now`, and the counts that this class keeps for them.
    """

    def __init__(self, meeting: Meeting) -> None:
        self.happened: Counter[str] = Counter()
        self._meeting = meeting
        random = Random(len(meeting.steps), _STREAM)  # a meeting has no seed of its own
        self._peers = {b"p%d" % index: ScriptedPeer(meeting, plan, random) for index, plan in enumerate(meeting.peers)}
        # `meeting.own` is the node's branch at the start, final up to the height `meeting.final`. `meeting.rule` is the
        # kind of consensus: proof of work (WORK), or certificates. With TERMS, the validators also change.
        own, is_mined = blocks_of(meeting.own), meeting.rule == WORK
        canonical = own if is_mined else own[: meeting.final + 1]
        self._chain = chain = StoredBlocks(canonical, beside=own)  # the rest of `own` is stored, but not adopted
        chain.finalized = own[meeting.final].header
        validators = tuple(name for name, peer in self._peers.items() if peer.plan.is_validator)
        self._rules = rules = HeaderRules(meeting.rule, chain, validators)  # the engine, as sync sees it
        limits = SyncLimits(**meeting.limits_in_force)
        self._sync = Sync(
            cast(ChainView, chain),
            lambda: cast(Engine, rules),
            random,
            chain.weight,
            limits,
            root_of,
            seats=lambda: dict.fromkeys(validators, 1),
            votes=lambda: bool(validators),  # among validators, the node is one too
        )
        # `bare` is the height up to which the node starts with blocks that may lack their certificates.
        self.node = SyncingNode(self._sync, chain, rules, bare=0 if is_mined else meeting.own.height)
        self._events: list[tuple[int, int, Callable[[], None]]] = []  # a heap of (time, sequence number, action)
        self._sequence_numbers = count()
        self._checks = {**CHECKS, "sync-back-off": BackOff().check}
        self._imports: deque[Import] = deque()  # blocks that sync has offered, and the engine has yet to judge
        # The blocks that the engine has asked for; `_wanted` also has their ancestors.
        self._targets: set[bytes] = set()
        self._wanted: set[bytes] = set()
        self._queued_until: Counter[bytes] = Counter()  # by peer: until when its frames wait at the gate
        self._refuses_until = 0  # until this time the engine stores no imported block
        # How often each header (by its hash) and each item of a `Bodies` answer has come, to detect needless downloads.
        self._received: Counter[object] = Counter()

    def run(self) -> None:
        """Play the steps; the node must then catch up, and keep nothing once its peers are gone. Raises Violation."""
        node = self.node
        self._finish_turn(Turn(node, "start"), self._sync.start(node.now, node.bare))
        for step in self._meeting.steps:
            while self.happened["events"] < step.after and self._run_next_event():  # `after` is a count of events
                pass
            self._play_step(step)
        self._link(b"p0")
        end, next_status_at = node.now + CATCH_UP_TIMEOUT_NS, node.now + STATUS_INTERVAL_NS
        while not self._has_caught_up():
            if not self._run_next_event():
                node.now = next_status_at  # nothing is pending, so skip the idle time
            if node.now >= next_status_at:
                next_status_at = node.now + STATUS_INTERVAL_NS
                self._send_status(b"p0")
            if node.now > end:
                heights = f"height {self._chain.head.number} of {self._peers[b'p0'].chain.head.number}"
                raise Violation("catching-up", f"the node stays at {heights}, although p0 is honest")
        self._check_fault_free_efficiency()
        for peer in list(self._sync._peers):
            self._unlink(peer)
        while self._run_next_event():
            pass
        if left := {name: size for name, size in self._sync.stats().items() if size}:
            raise Violation("left-over", f"without peers the node still keeps {left}")

    def _has_caught_up(self) -> bool:
        """Return whether the node has caught up with p0."""
        true_chain = self._peers[b"p0"].chain
        if self._meeting.rule == WORK:
            return self._chain.weight() >= true_chain.weight()
        return self._chain.finalized.number >= true_chain.head.number

    def _check_fault_free_efficiency(self) -> None:
        """Check that, in a meeting without faults, sync never backs off and downloads nothing needlessly often."""
        meeting = self._meeting
        # A faultless peer has true blocks and default options, but may send certificates only `every` so many heights.
        are_peers_faultless = all(peer == Peer(Branch(peer.branch.height), every=peer.every) for peer in meeting.peers)
        if (
            not are_peers_faultless
            or meeting.own.blocks != TRUE
            or any(step.what != schedule.LINK for step in meeting.steps)
        ):
            return
        if self.node.bare > meeting.final:
            return  # sync repeats requests from the final block until the bare blocks are final
        # If peers omit certificates, two limits may rightly interrupt a download when the meeting overrides them: those
        # on answers in a row that prove no block, and on headers from one peer before another takes over.
        has_gaps = any(peer.every > 1 for peer in meeting.peers)
        if has_gaps and ("barren_max" in meeting.limits or "turn_headers" in meeting.limits):
            return
        # With such gaps a header may come three times: it is dropped once above a border that is not final, and a long
        # run without certificates is downloaded twice.
        copies_max = max(self._received.values(), default=0)
        has_waited = self.node.now >= SECOND  # the clock starts at 0, and these peers answer in 1 ms
        if has_waited or copies_max > (3 if has_gaps else 1):
            detail = f"takes {self.node.now // MILLISECOND} ms, and gets a header or body {copies_max} times"
            Violation("sync-requests", f"among quick and honest peers the node {detail}").report()

    def _schedule(self, delay: int, action: Callable[[], None]) -> None:
        heappush(self._events, (self.node.now + delay, next(self._sequence_numbers), action))

    def _run_next_event(self) -> bool:
        """Run the next event; return False if there is none."""
        if not self._events:
            return False
        self.happened["events"] += 1
        if self.happened["events"] > EVENTS_MAX:
            raise Violation("livelock", f"sync is still busy after {EVENTS_MAX} answers and timers")
        self.node.now, _, action = heappop(self._events)
        action()
        return True

    # Steps

    def _play_step(self, step: Step) -> None:
        node, name = self.node, b"p%d" % step.peer
        match step.what:
            case schedule.LINK:
                self._link(name)
            case schedule.UNLINK:
                self._unlink(name)
            case schedule.SWITCH:
                self._peers[name].switch(step.branch)
                self._send_status(name)
            case schedule.REPEAT:
                self._send_status(name)
            case schedule.QUEUE:
                self._queued_until[name] = node.now + QUEUED_NS
            case schedule.REFUSE:
                self._refuses_until = node.now + REFUSED_NS
            case schedule.FETCH:  # the engine asks sync for a block
                blocks = blocks_of(step.branch)
                self._targets.add(target := blocks[-1].hash)
                self._wanted.update(block.hash for block in blocks)
                self._finish_turn(
                    Turn(node, "fetch", name, block_hash=target), self._sync.fetch(node.now, name, target)
                )
            case schedule.GOSSIP:  # the next true block arrives without sync
                block = blocks_of(Branch(self._chain.head.number + 1))[-1]
                if block.parent_hash == self._chain.head.hash and self._store(block, is_decided=True):
                    self._finish_turn(Turn(node, "imported"), self._sync.imported(node.now, block.hash))
            # `BORDERS` has the heights of the border blocks.
            case schedule.RESET if self._meeting.rule == TERMS and step.branch.height not in BORDERS:
                self._rules.reset = blocks_of(Branch(step.branch.height))[-1].hash  # the term now ends with this block
                node.proven = 0  # the checkers forget up to which height answers have proven finality
                self._finish_turn(Turn(node, "reset"), self._sync.retry(node.now))

    def _link(self, name: bytes) -> None:
        if name not in self._sync._peers:
            self._peers[name].session += 1  # answers of earlier sessions are dropped
            self._finish_turn(Turn(self.node, "up", name), self._sync.up(self.node.now, name))
            self._send_status(name)

    def _unlink(self, name: bytes) -> None:
        self._peers[name].session += 1
        self._finish_turn(Turn(self.node, "down", name), self._sync.down(self.node.now, name))

    def _send_status(self, name: bytes) -> None:
        status = self._peers[name].status()
        self._finish_turn(Turn(self.node, "status", name), self._sync.status(self.node.now, name, *status))
        # Sync must store a linked peer's status: its last field, the lowest unpruned height, as `first`, and the
        # fields before that as `last_claim`.
        if (known := self._sync._peers.get(name)) is not None and (*(known.last_claim or ()), known.first) != status:
            Violation("sync-state", f"the status of {name!r} is not recorded").report()

    # Effects

    def _finish_turn(self, turn: Turn, effects: tuple[SyncEffect, ...]) -> None:
        """Check a turn of sync, carry out its effects, and let the engine judge the imported blocks."""
        self._check_and_apply(turn, effects)
        while self._imports:  # telling sync the results may make it offer further blocks
            node, imports = self.node, list(self._imports)
            self._imports.clear()
            for offer in imports:
                self._import_block(offer)
            hashes = dict.fromkeys(offer.block.hash for offer in imports)
            if stored_hashes := [block_hash for block_hash in hashes if block_hash in self._chain.blocks]:
                self._check_and_apply(Turn(node, "imported"), self._sync.imported(node.now, *stored_hashes))
            for block in (offer.block for offer in imports if offer.block.hash not in self._chain.blocks):
                reason = "invalid-block" if kind_of(block.header) == INVALID else None  # None: merely declined
                turn = Turn(node, "failed", block_hash=block.hash, is_invalid=reason is not None)
                self._check_and_apply(turn, self._sync.failed(node.now, block.hash, reason))

    def _check_and_apply(self, turn: Turn, effects: tuple[SyncEffect, ...]) -> None:
        """Run the checkers on one call, schedule its timers and answers, and collect its imports."""
        if turn.has_unknown_subject and not effects:  # the call concerned an unknown peer or block
            return
        node = self.node
        turn.record_effects(node, effects)
        # Keep count of the answers that each peer owes: one less for a requested answer, one more for each request.
        is_owed_answer = turn.answer is not None and not turn.is_unasked
        node.owed[turn.peer] -= 1 if is_owed_answer else 0
        node.owed.update(ask.peer for ask in turn.sent_requests)
        for timer in (effect for effect in effects if isinstance(effect, SetTimer)):
            node.timers[timer.name] = node.now + timer.delay
            self._schedule(timer.delay, partial(self._fire_timer, timer.name))
        for name, check in self._checks.items():
            for problem in check(node, turn):
                Violation(name, f"{problem} (turn `{turn.event}` at {node.now // MILLISECOND} ms)").report()
        self.happened.update(f"penalty:{penalty.reason}" for penalty in turn.penalties)
        self._imports.extend(turn.imports)
        for ask in turn.sent_requests:
            self._schedule_answer(ask)

    def _fire_timer(self, name: str) -> None:
        """Fire a timer, unless sync has since set it to another time."""
        node = self.node
        if node.timers.get(name) == node.now:
            del node.timers[name]
            # `imported` counts the work of the current batch of imports, and `IMPORT_TIMER` starts a new batch.
            if name == IMPORT_TIMER:
                node.imported = 0
            backlogged_peers = [peer for peer, until in self._queued_until.items() if until > node.now]
            self._finish_turn(
                Turn(node, name, backlogged_peers=backlogged_peers), self._sync.fired(node.now, name, backlogged_peers)
            )

    def _schedule_answer(self, ask: Ask) -> None:
        """Schedule a peer's answer. Its fault may delay, drop (SILENT) or duplicate it, or break the link (GONE)."""
        peer = self._peers[ask.peer]
        answer, fault = peer.answer(ask.request)
        delay = LATE_NS if fault == LATE else peer.plan.delay_ms * MILLISECOND
        delay = max(delay, self._queued_until[ask.peer] - self.node.now)
        if fault == GONE:
            self._schedule(delay, partial(self._unlink, ask.peer))
            # The peer returns a second later, unless the node has caught up.
            absence = 0 if self._has_caught_up() else SECOND
            self._schedule(delay + absence, partial(self._relink, ask.peer))
        copies = {SILENT: 0, GONE: 0, TWICE: 2}.get(fault, 1)
        for _ in range(copies):
            self._schedule(delay, partial(self._deliver, ask.peer, peer.session, answer))

    def _relink(self, name: bytes) -> None:
        if not self._has_caught_up():
            self._link(name)

    def _deliver(self, name: bytes, session: int, answer: Answer) -> None:
        node = self.node
        if session != self._peers[name].session:  # the link has broken since the request
            return
        if isinstance(answer, Headers):
            answer = Headers(answer.request, tuple(takewhile(self._passes_gate, answer.items)))
            self._received.update(header.hash for header, _ in answer.items)
            self._finish_turn(Turn(node, "headers", name, answer=answer), self._sync.headers(node.now, name, answer))
        else:
            self._received.update(answer.items)
            self._finish_turn(Turn(node, "bodies", name, answer=answer), self._sync.bodies(node.now, name, answer))

    def _passes_gate(self, item: tuple[Header, bytes]) -> bool:
        """Return False for a certificate above a border that is not final: its signers are unknown here (TERM-35)."""
        header, certificate = item
        final = self._chain.finalized.number
        return not (certificate and self._meeting.rule == TERMS and any(final < at < header.number for at in BORDERS))

    # The engine

    def _import_block(self, offer: Import) -> None:
        """Act as the engine: store an imported block if it is decided, mined or requested.

        A true block that the engine has requested becomes final, as if the engine already had the votes for it.
        """
        block, rules = offer.block, self._rules
        # A *decided* block becomes final at once. One that `is_proven`, as an ancestor of a certified block is, is only
        # stored, unless it is the block of a reset, which needs no certificate.
        is_decided = bool(offer.certificate) or (offer.is_proven and block.hash == rules.reset)
        is_acceptable = is_decided or offer.is_proven or not rules.needs_certificate or block.hash in self._wanted
        if is_acceptable and self.node.now >= self._refuses_until:
            has_votes = block.hash in self._targets and kind_of(block.header) == TRUE
            self._store(block, is_decided=is_decided or has_votes)

    def _store(self, block: Block, *, is_decided: bool) -> bool:
        """Store a valid block and apply the fork choice; return whether it is stored."""
        chain = self._chain
        if block.parent_hash not in chain.blocks or kind_of(block.header) == INVALID:
            return False
        path, final = chain.path_to(block.header), chain.finalized.number  # `path` is indexed by height
        # Refuse a block that conflicts with the final one, or lies above a term's end that is not final yet.
        if (
            len(path) <= final
            or path[final] is not chain.finalized
            or any(map(self._rules.is_unfinalised_term_end, path[:-1]))
        ):
            return False
        chain.blocks[block.hash] = block
        if self._rules.needs_certificate:
            if is_decided:
                chain.branch, chain.finalized = path, block.header
        elif sum(header.difficulty for header in path) > chain.weight():
            self.node.has_reorganised = self.node.has_reorganised or chain.head.hash != block.parent_hash
            chain.branch = path
        return True
