"""Hybrid consensus engine: a proof-of-work snail chain elects committees, which order the log by BFT.

Source: R. Pass and E. Shi, "Hybrid Consensus: Efficient Consensus in the Permissionless Model", DISC 2017 (ePrint
2016/917), and TrueChain's reading of it (2018). spec/hybrid.md has the rules HYB-n and the safety argument.

Mining is open to all but slow; BFT is fast but needs known voters. So there are two chains:

- The *snail chain* is mined (`Snail`, which runs the `nakamoto` engine). Some of its blocks are *elections*: they give
  a committee's *seats* (votes) to recent miners of blocks or of *fruits*, which are easier proofs of work. Its
  *schedule* lists the committees. A snail block is *stable* once it is `stable_depth` deep.
- The *log* has the transactions (`Log`), and is the node's own chain, `core.chain`. A committee extends it for one
  *day*, by running an *inner* BFT engine (`DayRun`). A day that does not hand over in time is *closed by force*.

A log block is first *ordered* by the inner engine, and becomes the log's *tip*. The members then sign it, and it is
*final* once it has a *proof*: signatures of a third of the seats, of which at least one is then honest.

A log header holds its day's number (`day_of`), and *names* by `mix_hash` the election of the next block's day. That day
is *in charge*, unless it was closed by force. For example, the blocks of day 4 name day 4, but its last names day 5.

`handle` gives an event to one of the three parts, and then starts or stops the inner engine if the day has changed.
"""

from bisect import bisect_left
from collections.abc import Mapping
from functools import partial
from importlib import import_module
from typing import Any

from raclette.chain.header import Header
from raclette.chain.reads import ChainReads
from raclette.engine.contract import EngineSetup, HealthReport, Lookup, SealCheck, VerifiesEvidence, optional_members
from raclette.engine.effects import ARCHIVE, Effect, Persist, SetTimer
from raclette.engine.events import BlockReceived, Event, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.message import Message
from raclette.engine.promises import PromiseReader
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidHeader
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND
from raclette.protocols.certified import DecidingEngine, check_clock, check_follows
from raclette.protocols.handlers import Handler, IgnorePeer
from raclette.protocols.hybrid import day, log, snail
from raclette.protocols.hybrid.codec import Codec, Running
from raclette.protocols.hybrid.committee_schedule import Day, Rules
from raclette.protocols.hybrid.core import Core
from raclette.protocols.hybrid.day import DayRun, day_named_by, day_of, nonce_of, record_prefix
from raclette.protocols.hybrid.evidence import check_evidence, decode_inner
from raclette.protocols.hybrid.log import Log
from raclette.protocols.hybrid.messages import (
    Complaint,
    Daily,
    DailyBlock,
    FreshFruit,
    Logged,
    Signed,
    SnailBlock,
    SnailBlocks,
    SnailQuestion,
    Unproven,
    complaint_digest,
)
from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.hybrid.promise_reader import member_reader
from raclette.protocols.hybrid.records import decode_proof
from raclette.protocols.hybrid.report import days_in_status
from raclette.protocols.hybrid.snail import Snail, restore_block
from raclette.protocols.nakamoto.seal import HashSeal
from raclette.protocols.parameters import parse_parameters, repeat_interval

TICK = "hybrid/tick"


class HybridEngine(DecidingEngine):
    """One node: a miner, a follower of the log, and a committee member whenever it has a seat.

    The base class encodes and decodes messages and certificates with our codec. The parts share `core`, which has the
    parameters, our node id (`me`) and the event's time (`now`), and collects the effects that they `emit`.
    """

    name = "hybrid"

    def __init__(self, setup: EngineSetup, parameters: Parameters, seal: SealCheck) -> None:
        """Create the node's parts. Raises StoreDamaged for unreadable records."""
        self.core = Core(setup, parameters)
        rules = Rules(parameters, setup.chain.genesis.hash)
        self.log = Log(self.core, rules)
        self.snail = Snail(self.core, rules, seal, self.log.proof_for)
        # `Log` and `Snail` need each other, so the log gets its references after both exist.
        self.log.snail = self.snail.chain
        self.log.on_new_proof = self.snail.renew_candidate  # miners include the log's proofs in snail blocks
        self.log.has_grown = self.snail.has_grown  # a member signs only if the snail chain is seen to grow
        largest_committee = max(parameters.committee_size, len(parameters.node_ids))
        self.codec = Codec(setup.chain.chain_id, largest_committee, self._running)
        super().__init__(self.codec)
        # The running inner engine with its day; None while this node does not serve on a committee.
        self.run: DayRun | None = None
        # The last day known to be in charge. Unlike `_next_day`, it keeps its value while that is unknown.
        self.day: Day = self.snail.chain.schedule().day
        # Cached result of `_day_in_charge`, and the state of both chains for which it is valid.
        self._next_day: Day | None = None
        self._next_day_key: tuple[object, ...] = ()
        # The engine's persisted key-value pairs (*records*), without the archive of old snail blocks, which is read on
        # demand. After `_start`, only those of stopped inner engines remain; a `DayRun` takes its own while it runs.
        self._records = {key: value for key, value in setup.records.items() if not key.startswith(ARCHIVE)}
        # Inner engines get their own day's records, so the setup need not keep all records in memory.
        self.core.setup = setup._replace(records={}, archive=None)
        self._handlers: dict[type, Handler] = {
            Signed: self.log.on_signed,  # one member's signature of a log block
            Logged: self.log.on_logged,  # a log block with its proof
            Unproven: self._on_unproven,  # a request for a proof
            SnailBlock: self._on_snail_block,
            SnailBlocks: self.snail.on_blocks,
            SnailQuestion: self.snail.on_question,  # a request for snail blocks, which `SnailBlocks` answers
            Complaint: IgnorePeer(self.snail.on_complaint),  # a member's call for an early election
            FreshFruit: self._on_fruit,
        }
        # Height of the log's tip at the last tick.
        self._tip_at_tick = 0
        # When (ns) the current stall was noticed or last complained about; None without a stall.
        self._waiting_since: int | None = None

    # --- event handling -------------------------------------------------------------------------------------------

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Process one event and return the resulting effects."""
        self.core.now = event.now
        # `ahead` is the ns by which event time leads the wall clock, if the chain tracks that. Both chains must agree.
        self.snail.chain.ahead = getattr(self.core.chain, "ahead", 0)
        # The previous event's archive writes have been carried out, so they need no longer be buffered.
        self.snail.archive.begin_event()
        tip = self.log.tip.hash
        match event:
            case Received(_, peer, message):
                self._on_message(event, peer, message)
            case TimerFired(_, name):
                self._on_timer(name)
            case BlockReceived(_, peer, block, certificate):
                if certificate:
                    # The certificate is the block's proof. The log checks it, and finalises the block if it can.
                    self.log.on_certified_block(peer, block, certificate)
                else:
                    # A descendant's proof may finalise the block, or the inner engine may have requested it.
                    self.log.on_unproved_block(block)
                    self._feed_inner(event)
            case Sealed(_, header):  # This node's miner has found a nonce.
                self.snail.on_sealed(header)
            case Pending():  # Transactions are waiting.
                self._feed_inner(event)
            case Started():
                self._start()
            case _:
                pass  # Only `Gathered` (batched votes) remains, which this engine does not ask the node for.
        self._recheck_until_stable(tip)
        self.snail.archive_old()
        return self.core.take_effects()

    def _start(self) -> None:
        """Restore the snail chain, then the log; `_recheck_until_stable` then starts the inner engine (HYB-51)."""
        # The modules `day`, `snail` and `log` each define the key prefix of their records.
        records = self._records
        self._records = {key: value for key, value in records.items() if key.startswith(day.RECORD)}
        self.snail.start([restore_block(key, records[key]) for key in records if key.startswith(snail.RECORD)])
        # Hashes of the unfinalised log blocks that this node had signed.
        signed = {key[len(log.RECORD_SIGNED) :] for key in records if key.startswith(log.RECORD_SIGNED)}
        self.log.restore([restore_block(key, records[key]) for key in records if key.startswith(log.RECORD)], signed)
        self.core.emit(SetTimer(TICK, repeat_interval(self.core.parameters.timeout_ms)))

    def _on_message(self, event: Received, peer: bytes, message: Message) -> None:
        # These two wrap a message of an inner engine. `inner` is None if its day was not running when it was decoded.
        if isinstance(message, Daily | DailyBlock):
            run = self.run
            # A day's `snail_hash` is the hash of its election, which tells apart the days of rival snail branches.
            if message.inner is not None and run is not None and run.day.snail_hash == message.election:
                run.feed(Received(event.now, peer, message.inner))
            elif self._is_sender_ahead(message):
                self.snail.request_blocks(peer, target=b"")  # for all blocks up to its head
            return
        handler = self._handlers.get(type(message))
        if handler is not None:
            handler(peer, message)

    def _on_unproven(self, peer: bytes, message: Unproven) -> None:
        self.log.on_unproven(peer, message.number)

    def _on_snail_block(self, peer: bytes, message: SnailBlock) -> None:
        self.snail.on_block(peer, message.block)

    def _on_fruit(self, peer: bytes, message: FreshFruit) -> None:
        self.snail.on_fruit(message.fruit)

    def _tip(self) -> Header:
        return self.log.tip

    def _is_sender_ahead(self, message: Daily | DailyBlock) -> bool:
        """Return whether the message's day or election shows that its sender knows more snail blocks (HYB-8)."""
        ours = self.day.number
        return message.day > ours or (message.day == ours and self.snail.chain.header(message.election) is None)

    def _on_timer(self, name: str) -> None:
        """Route a timer to the tick, the snail chain or the inner engine. Timers of other days are dropped."""
        if name == TICK:
            self._tick()
            self.core.emit(SetTimer(TICK, repeat_interval(self.core.parameters.timeout_ms)))
        elif not name.startswith(day.TIMER):
            self.snail.feed(TimerFired(self.core.now, name))
        elif self.run is not None and (inner_name := self.run.timer(name)) is not None:
            self.run.feed(TimerFired(self.core.now, inner_name))

    def _feed_inner(self, event: Event) -> None:
        if self.run is not None:
            self.run.feed(event)

    # --- changes of day, and periodic work ------------------------------------------------------------------------

    def _recheck_until_stable(self, tip: bytes) -> None:
        """Recheck the log and switch days until neither chain moves. `tip` is the tip's hash before the event."""
        while True:
            snail_moved = self.snail.head_moved  # `Snail` sets this flag, and we clear it
            self.snail.head_moved = False
            log_moved = self.log.tip.hash != tip
            tip = self.log.tip.hash
            if snail_moved or log_moved:
                self.log.recheck()  # buffered blocks and signatures may now be acceptable
            started = self._change_day()
            if (snail_moved or log_moved) and not started:
                # Wake the inner engine. It may now be able to propose or accept the day's end (HYB-32), or the log may
                # have overtaken it (HYB-36).
                self._feed_inner(Pending(self.core.now))
            if not (self.snail.head_moved or self.log.tip.hash != tip):
                return

    def _change_day(self) -> bool:
        """Run the inner engine of the day in charge if this node has a seat; return whether one started (HYB-34)."""
        current = self._day_in_charge()
        if current is None:
            return False
        self.day = current
        # `active` is False for an observer. `may_sign` is False after the day's deadline or on a stale snail chain.
        seated = self.core.setup.active and self.core.me in current.weights and self.log.may_sign(current)
        running = self.run
        if running is not None and (running.day.snail_hash != current.snail_hash or not seated):
            self.run = None
            # HYB-37: keep the stopped engine's votes. If its day resumes, this node must not contradict them.
            self._records |= running.records()
            self._forget_days()
        if not seated or self.run is not None:
            return False
        self.run = DayRun(
            self.core,
            current,
            self._base_of_day(current),
            self.snail.chain,
            tip=self._tip,
            decided=partial(self.log.on_ordered, current),
            records=self._take_records(current),
        )
        self.run.start()
        return True

    def _day_in_charge(self) -> Day | None:
        """Return the day that orders the next block; None until its election is deep enough on our snail branch."""
        snail_chain = self.snail.chain
        # `added` counts new snail blocks, so the key also changes when a side branch grows.
        cache_key = (snail_chain.added, snail_chain.head.hash, self.log.tip.hash, self.log.final.hash)
        if cache_key != self._next_day_key:
            self._next_day_key = cache_key
            # HYB-34: the next day begins only when this day's last block is proved.
            self._next_day = self._day_of_tip() if self.log.ends_unproved else self.log.next_day(self.log.tip)
        return self._next_day

    def _base_of_day(self, current: Day) -> Header:
        """Return the last log block before this day's first."""
        header = self.log.tip
        while day_of(header) == current.number:
            parent = self.core.chain.header(header.parent_hash)
            if parent is None:
                break
            header = parent
        return header

    def _forget_days(self) -> None:
        """Delete the records of days that the final log has left (HYB-35).

        They must stay until then: a day closed by force may return on another snail branch, and without its records a
        member would equivocate.
        """
        first_needed = day_named_by(self.snail.chain, self.log.final)  # the day that it names for the next block
        if first_needed is not None:
            # Keys sort by day, since the day's number follows the prefix in big-endian form (`nonce_of`).
            for key in [key for key in self._records if key < day.RECORD + nonce_of(first_needed.number)]:
                del self._records[key]
                self.core.emit(Persist(key, None))  # None deletes the record

    def _take_records(self, current: Day) -> dict[bytes, bytes]:
        """Remove and return this day's records from before a restart or pause (HYB-51)."""
        self._forget_days()
        prefix = record_prefix(current)
        keys = [key for key in self._records if key.startswith(prefix)]
        return {key[len(prefix) :]: self._records.pop(key) for key in keys}

    def _tick(self) -> None:
        """Retransmit what may have been lost (HYB-26), and complain about a stall (HYB-12)."""
        run, tip = self.run, self.log.tip.number
        if tip > self.log.final.number and self.core.setup.active:
            self.log.resend_signatures()
        self.log.ask_again()  # repeats our requests for missing blocks and proofs
        self._prune_snail_chain()
        stalled = self._tip_at_tick == tip
        self._tip_at_tick = tip
        # Complaints bring the next election forward, which is impossible if elections have a fixed interval.
        may_complain = not self.core.parameters.election_interval  # HYB-19
        if may_complain and run is not None and stalled and self.core.chain.has_pending(self.log.tip):
            self._complain(run.day)
        else:
            self._waiting_since = None

    def _prune_snail_chain(self) -> None:
        """Delete old snail blocks, but keep the elections of all days that still have headers in the log (HYB-5)."""
        chain, snail_chain, parameters = self.core.chain, self.snail.chain, self.core.parameters
        # `kept.header` is the number of the oldest log header that is not pruned. Only a `ChainReads` has it.
        oldest = chain.canonical(chain.kept.header) if isinstance(chain, ChainReads) else None
        # A header's `mix_hash` names the election of its own day or of the next, so keep the day before that too.
        named_day = snail_chain.elected_at(oldest.mix_hash) if oldest is not None and oldest.number else None
        previous_day = snail_chain.elected_before(named_day) if named_day is not None else None
        if previous_day is not None:
            # `elected` is the election's height. Also keep the newest blocks: those not yet stable, and as many more as
            # a committee gets for ending its day (`patience`).
            recent_from = snail_chain.head.number - parameters.stable_depth - parameters.patience
            snail_chain.prune(min(previous_day.elected, recent_from))

    def _day_of_tip(self) -> Day:
        """Return the day that ordered the tip, or the last day in charge if the schedule lacks it."""
        return self.snail.chain.schedule().find(day_of(self.log.tip)) or self.day

    def _complain(self, current: Day) -> None:
        """Complain once transactions have waited for `complain_ms` without a block (HYB-12)."""
        core = self.core
        if self._waiting_since is None:
            self._waiting_since = core.now
        timeout_ns = core.parameters.complain_ms * MILLISECOND
        if core.now - self._waiting_since >= timeout_ns:
            # Repeat after the same time, in case no miner received it.
            self._waiting_since = core.now
            digest = complaint_digest(core.chain.chain_id, current.snail_hash)
            self.snail.complain(Complaint(current.snail_hash, core.sign(digest)))

    def _running(self) -> Running | None:
        """Return the running day and its inner engine, which the codec needs for that engine's messages."""
        run = self.run
        return Running(run.day, run.engine) if run is not None else None

    # --- queries --------------------------------------------------------------------------------------------------

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check what can be checked without the snail chain (HYB-29). Raises InvalidHeader or NotYet."""
        check_follows(header, parent)
        # Days count from 1, and never go back.
        if day_of(header) < max(1, day_of(parent)):
            raise InvalidHeader("header-day", f"day {day_of(header)} after day {day_of(parent)}")
        check_clock(header, parent, now, self.core.parameters.future_limit_s)

    def reward(self, number: int) -> int:
        """Return the reward of a block's proposer; 0 for genesis."""
        return self.core.parameters.reward if number else 0

    def check_evidence(self, evidence: bytes) -> tuple[Claim, ...]:
        """Return the signatures that prove an equivocation if they verify (HYB-27, HYB-39). Raises DecodeError.

        An inner engine's evidence can be checked only while its day runs here.
        """
        # An inner engine's evidence is wrapped in two items; that of conflicting log signatures has five.
        if len(rlp.decode_list(evidence)) != 2:
            return check_evidence(self.core.chain.chain_id, evidence)
        election, inner = decode_inner(evidence)
        run = self.run
        if run is None or run.day.snail_hash != election or not isinstance(run.engine, VerifiesEvidence):
            raise DecodeError("evidence", "of a day that does not run here")
        return run.engine.check_evidence(inner)

    @property
    def promise_reader(self) -> PromiseReader:
        """The reader of the votes in records and messages, for the node's self-checks. Needs no running day."""
        inner = import_module(f"{self.core.inner.module.__name__}.promise_reader")
        return member_reader(inner.READER, self.core.chain)

    def oldest_needed(self) -> int:
        """Return the number of the oldest log block that pruning must keep (HYB-51).

        A restart reads all headers of the final block's day, so this is the last block before that day.
        """
        chain, final = self.core.chain, self.log.final

        def day_at(number: int) -> int:
            header = chain.canonical(number)
            return 0 if header is None else day_of(header)  # pruned headers sort before every day

        # Day numbers never fall along the log, so a binary search above genesis finds the day's first block.
        return bisect_left(range(final.number), day_of(final), lo=min(1, final.number), key=day_at) - 1

    def check_archive(self) -> None:
        """Check the archived snail blocks of the head's branch, and their days (HYB-5). Raises StoreDamaged."""
        self.snail.chain.check_archive()

    def certifies_rival(self, header: Header, certificate: bytes, own: Header) -> bool:
        """Return whether a committee signed `certificate`, the proof of a block that conflicts with our final `own`.

        The signers must be the committee of the day of `own`'s parent, or a later one.
        """
        proof, parent = decode_proof(certificate), self.core.chain.header(own.parent_hash)
        return parent is not None and proof.entry.day >= day_of(parent) and self.log.is_by_committee(proof)

    def voting_power(self) -> Mapping[bytes, int]:
        """Return the members' seats."""
        return self.day.weights

    def validators(self) -> tuple[bytes, ...]:
        """Return the members of the day in charge, as far as this node knows."""
        return self.day.members

    def health_report(self) -> HealthReport:
        """Return the inner engine's inputs to the health checks, with the state of the snail chain."""
        inner = None if self.run is None else optional_members(self.run.engine).health_report
        # `draws` tells the checks that seats are drawn, so a working node may cast no vote for many blocks.
        report = HealthReport(seats=self.day.weights, draws=True) if inner is None else inner()
        # While an ordered block lacks its proof, progress is due at once, which the time 0 expresses.
        due_since = 0 if self.log.tip.number > self.log.final.number else None
        # `is_current`: the snail chain grows fast enough to tell which days are over. `is_forked`: our final block
        # contradicts the end that the snail chain gives its day, so this log cannot go on.
        return report._replace(mines_slowly=not self.log.is_current, is_forked=self.log.is_forked, due_since=due_since)

    def status(self) -> dict[str, Any]:
        """Return day, committee, snail chain, log and inner engine for status output."""
        schedule = self.snail.chain.schedule()
        inner = self.run.engine.status() if self.run is not None else {}
        return {
            "day": self.day.number,
            "newest_day": schedule.day.number,
            "seats": len(self.day.seats),
            "members": len(self.day.members),
            "own_seats": self.day.weights.get(self.core.me, 0),
            "weights": {"0x" + node.hex(): seats for node, seats in self.day.weights.items()},
            "threshold": self.day.threshold,
            "final": self.log.final.number,
            "tip": self.log.tip.number,
            "snail": {"number": self.snail.chain.head.number, "hash": "0x" + self.snail.chain.head.hash.hex()},
            "snail_reorganised": self.snail.deepest_reorg,
            "current": self.log.is_current,
            "forked": self.log.is_forked,
            "complaints": len(schedule.complaints),
            "held": self.log.held_count,
            "abandoned": self.log.abandoned,
            "conflicts": self.log.conflicts,
            "leader": inner.get("leader", ""),
            "view": inner.get("view", 0),
            "votes": inner.get("votes", {}),
            "inner": inner,
            **days_in_status(schedule, self.core.parameters, self.day.number),
        }


def make_engine(setup: EngineSetup, *, seal_check: SealCheck | None = None) -> HybridEngine:
    """Create the engine. `seal_check` defaults to real hashing. Raises ConfigError, StoreDamaged."""
    return HybridEngine(setup, parse_parameters(Parameters, setup.parameters), seal_check or HashSeal())
