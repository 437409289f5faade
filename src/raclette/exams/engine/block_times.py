"""Conformance tests of block timestamps: a proposer must not be able to date blocks as it likes.

`check_false_clocks` runs *worlds* (simulated networks of consensus engines) in which one replica, the *liar*, has a
false clock or misdates its blocks. The blocks that an honest replica adopts must keep these bounds:

- A block is ahead of the clock by at most the protocol's *limit*: its parameter `clock_drift_s`, `future_limit_s` or
  `future_limit_ms`. If the protocol has no such parameter, the bound is LIMIT_S_MAX.
- If the engine decides by quorum (`needs_certificate`), a block is not dated before its parent. Otherwise the lower
  bound is the median time of eleven ancestors, or the time of genesis if the protocol has no limit.
- If the protocol has a limit, the false clock does not hold back the timestamps of honest proposers.

The check does not cover a vote for a block that a replica has fetched by its hash.

Two smaller checks need no liar. `check_old_headers` offers an engine backdated headers, and `check_candidates` tests
that a miner keeps its timestamp fresh. Clocks are in ns, and block timestamps in seconds. `world.now` is the true time,
and `world[place]` the replica with that index.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from statistics import median_low
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.effects import Adopt, Effect, Seal
from raclette.engine.lightchain import LightChain
from raclette.exams.engine.outages import RECOVERY_EVENTS
from raclette.exams.engine.rules import header_verdict
from raclette.exams.engine.world import ExamWorld, RecordedReplica, fail
from raclette.primitives.units import SECOND

# No protocol lets a block's timestamp be this far ahead of the clock.
LIMIT_S_MAX = 100_000
# Slack in comparisons of times: it covers rounding to seconds, and the minimum step from one block to the next.
TOLERANCE_S = 2
# Ancestors whose median timestamp is the lower bound for a block, as in Bitcoin.
MEDIAN_SPAN = 11
# A world runs until its chain has RUN_BLOCKS blocks, but for at most RUN_EVENTS events at a time.
RUN_BLOCKS = 8
RUN_EVENTS = 700
# The idle time in `_check_pause`, after which timestamps that stand still are visibly behind the clock.
PAUSE_MS = 2_000
# So many blocks after that pause may still have a time from before it.
LATE_BLOCKS = 4


def future_limit_s(parameters: Mapping[str, Any]) -> int | None:
    """Return the seconds by which a block may be ahead of the clock; None if no parameter says so."""
    if "future_limit_ms" in parameters:
        return int(-(-parameters["future_limit_ms"] // 1_000))  # rounded up
    limit_s: int | None = parameters.get("clock_drift_s", parameters.get("future_limit_s"))
    return limit_s


class _FalseClockReplica(RecordedReplica):
    """The liar: an unchanged engine on a false clock.

    The base class stamps the engine's events with `clock`, and executes its effects in `carry_out`. It also provides
    `_shown`, the last reading of the clock, which never runs backwards.
    """

    read_clock: Callable[[RecordedReplica], int]  # gives the false time (ns); the creator sets it before `boot`

    @property
    def clock(self) -> int:
        self._shown = max(self._shown, self.read_clock(self))
        return self._shown

    def carry_out(self, effect: Effect) -> None:
        # `Seal` starts mining. Where mining elects the voters, this replica must not mine: it could win more votes than
        # the protocol tolerates for Byzantine nodes.
        if isinstance(effect, Seal) and self.engine.needs_certificate:
            return
        # Its messages arrive first, so that they are part of every quorum.
        normal_delay = self.world.delay
        self.world.delay = (0, 0)  # (shortest, longest)
        super().carry_out(effect)
        self.world.delay = normal_delay


class _MisdatingChain(LightChain):
    """A chain that dates the blocks that it builds `offset_s` seconds after their parents, unless that is 0."""

    def __init__(self, offset_s: int, chain_id: int, genesis: Header) -> None:
        super().__init__(chain_id, genesis)
        self.offset_s = offset_s

    def build(self, parent: Header, draft: Draft) -> Block:
        # If the draft fixes the transactions, consensus has already ordered them and all replicas build the same block.
        # That is not this replica's proposal, so it keeps its timestamp.
        if self.offset_s and draft.transactions is None:
            draft = draft._replace(timestamp=parent.timestamp + self.offset_s)
        return super().build(parent, draft)


def check_false_clocks(
    make_world: Callable[[], ExamWorld], finished: ExamWorld, limit_s: int | None, *, tolerates_one_failure: bool
) -> None:
    """Run a new world for each kind of false clock, and check its timestamps. Raises InvariantBroken.

    `finished` is a world that has already run. The proposer of its block 1 becomes the liar, so that the liar gets to
    propose; if no proposer is recognised, replica 0 does. `limit_s` comes from `future_limit_s`. If the protocol
    `tolerates_one_failure`, each world must also make at least one block.
    """
    first_block = finished[0].chain.canonical(1)
    liar_place = next(
        (
            replica.place
            for replica in finished.instances
            if first_block is not None and _is_proposed_by(first_block, replica)
        ),
        0,
    )
    ahead_max_s = LIMIT_S_MAX if limit_s is None else limit_s
    # By description: (the liar's clock, `offset_s`). A non-zero offset dates its blocks that many seconds after their
    # parents, whatever its clock shows.
    false_clocks: dict[str, tuple[Callable[[RecordedReplica], int], int]] = {
        "is far ahead": (lambda liar: liar.world.now + 2 * LIMIT_S_MAX * SECOND, 0),
        # Each block is within the limit of its parent's time, but the lead over the true time adds up.
        "is ahead of each parent": (
            lambda liar: max(liar.world.now, liar.chain.head.timestamp * SECOND) + ahead_max_s * SECOND,
            0,
        ),
        "is behind": (lambda liar: liar.world.now - LIMIT_S_MAX * SECOND, -1),
        # The clock is right, and the offset well beyond the limit.
        "dates its blocks ahead": (lambda liar: liar.world.now, 2 * ahead_max_s + 20),
    }
    for name, (read_clock, offset_s) in false_clocks.items():
        world = make_world()
        liar = world.instances[liar_place] = _FalseClockReplica(
            world, place=liar_place, number=liar_place, node_id=world.ids[liar_place]
        )
        liar.read_clock = read_clock
        liar.boot(world.chain_of(partial(_MisdatingChain, offset_s)), records={})
        world.liars.add(liar_place)
        world.start_now()
        honest = world[liar_place - 1]  # any other replica; -1 is the last
        is_behind = offset_s < 0
        target_height = RUN_BLOCKS // 2 if is_behind else RUN_BLOCKS  # `_check_pause` adds further blocks
        # `run_actions` calls its condition before each event, and returns whether it came true in time.
        world.run_actions(RUN_EVENTS, partial(_keep_busy_until, honest, target_height))
        if tolerates_one_failure and not world.run_actions(RECOVERY_EVENTS, partial(_keep_busy_until, honest, 1)):
            fail(
                f"the chain has no block in a test where one replica {name}; the other replicas must still make blocks"
            )
        if is_behind:
            _check_pause(honest, liar, limit_s)
        for header, adopted_s in _adopted_headers(honest):
            if header.timestamp > adopted_s + ahead_max_s + TOLERANCE_S:
                excess = f"{header.timestamp - adopted_s} s ahead, at most {ahead_max_s}"
                fail(
                    f"block {header.number} is dated {excess} s are allowed; the engine must refuse such a timestamp "
                    f"(in this test, one replica {name})"
                )
            if header.timestamp < _earliest_time_s(honest, header, limit_s):
                fail(
                    f"block {header.number} is dated before its ancestors; the engine must refuse such a timestamp "
                    f"(in this test, one replica {name})"
                )


def _check_pause(honest: RecordedReplica, liar: RecordedReplica, limit_s: int | None) -> None:
    """Let time pass without new transactions, then check that honest proposers date later blocks after that pause.

    Without a `limit_s`, timestamps are not tied to the clock, and nothing is required.
    """
    world, chain = honest.world, honest.chain
    world.run_for(PAUSE_MS)
    first_checked = chain.head.number + LATE_BLOCKS + 1
    resumed_s = world.now // SECOND
    world.run_actions(RUN_EVENTS, partial(_keep_busy_until, honest, first_checked + RUN_BLOCKS // 2))
    for header in filter(None, map(chain.canonical, range(first_checked, chain.head.number + 1))):
        if limit_s is not None and header.timestamp < resumed_s and not _is_proposed_by(header, liar):
            fail(
                f"block {header.number} of an honest proposer is dated back (its timestamp is too old) in a test "
                "where one replica's clock is behind; one wrong clock must not hold back the others' timestamps"
            )


def _keep_busy_until(replica: RecordedReplica, count: int) -> bool:
    """Submit a transaction if the replica's mempool is empty; return whether its chain has `count` blocks."""
    if not replica.chain.pool:
        replica.world.submit(b"transaction %d" % len(replica.world.submitted))
    return replica.chain.head.number >= count


def _is_proposed_by(header: Header, replica: RecordedReplica) -> bool:
    """Return whether the header names the replica: by its reward address (20 bytes of its id), or in the extra data."""
    return header.beneficiary == replica.node_id[:20] or header.extra_data.startswith(replica.node_id)


def _adopted_headers(replica: RecordedReplica) -> Iterator[tuple[Header, int]]:
    """Yield each block that the replica adopted, ancestors included, with the time (s) at which it first did."""
    seen = {replica.chain.genesis.hash}
    for event, effects in replica.history:  # an `event` of type bytes is a submitted transaction
        for effect in effects:
            header = replica.chain.header(effect.block_hash) if isinstance(effect, Adopt) else None
            while header is not None and header.hash not in seen and not isinstance(event, bytes):
                seen.add(header.hash)
                yield header, event.now // SECOND
                header = replica.chain.header(header.parent_hash)


def _earliest_time_s(replica: RecordedReplica, header: Header, limit_s: int | None) -> int:
    """Return the earliest time (s) that a header's ancestors allow."""
    times: list[int] = []
    while len(times) < MEDIAN_SPAN and (parent := replica.chain.header(header.parent_hash)) is not None:
        times.append(parent.timestamp)
        header = parent
    if replica.engine.needs_certificate:
        return times[0]  # the parent's
    return replica.chain.genesis.timestamp if limit_s is None else median_low(times)


def check_old_headers(world: ExamWorld, limit_s: int | None) -> None:
    """Check that an engine without certificates refuses backdated copies of its head. Raises InvariantBroken."""
    replica, head = world[0], world[0].chain.head
    parent = replica.chain.header(head.parent_hash)
    if parent is None or replica.engine.needs_certificate:
        return
    earliest = _earliest_time_s(replica, head, limit_s)
    first = replica.chain.canonical(1) or head
    # The extra data may hold a time too, so the second variant takes both it and the timestamp from block 1.
    for old in (
        replace(head, timestamp=earliest - 1),
        replace(head, timestamp=first.timestamp, extra_data=first.extra_data),
    ):
        # Redo the proof of work, so that the header is not refused for that. The answer "taken" means accepted.
        answer = header_verdict(replica.engine, world.sealed_again(old), parent, replica.chain.header, world.now)
        if answer == "taken" and old.timestamp < earliest:
            fail(
                f"a header that is dated {parent.timestamp - old.timestamp} s before its parent is accepted; the "
                "engine must refuse such an old timestamp"
            )


def check_candidates(world: ExamWorld, refresh_ms: int) -> None:
    """Check that a miner of a fresh world renews its candidate while it finds nothing. Raises InvariantBroken.

    The *candidate* is the header that it mines. Its timestamp must be refreshed every `refresh_ms`.
    """
    world.finds_nonces = False
    world.begin([b"pending"])
    # Run so long that a candidate that is never renewed, or only once, is too old.
    world.run_for(2 * refresh_ms + 2 * TOLERANCE_S * 1_000)
    seals = [effect for effect in world[0].effects() if isinstance(effect, Seal)]  # one for each candidate
    age = world.now // SECOND - seals[-1].header.timestamp if seals else 0
    if age > refresh_ms // 1_000 + TOLERANCE_S:
        fail(
            f"a miner's candidate is {age} s old, and `time_refresh_ms` is {refresh_ms}: a timer is not restarted; "
            "rebuild the block being mined with the current time at this interval"
        )
