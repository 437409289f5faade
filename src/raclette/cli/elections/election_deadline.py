"""Computes the deadlines of a new election, and the time left in a running one, for the commands in `polls`.

An election has a voting phase and, if its votes are sealed (hidden until each voter reveals them), a revealing phase.
In a *timed* election the phases end at clock times; otherwise they end at block heights. Timed elections need version 3
of the poll ledger's `rules`. The *pace* is the number of seconds between blocks, by which times and block counts are
converted. A chain without mining has a pace only if it makes *idle* blocks, which have no transactions.
"""

import math
import re
import statistics
import time
from itertools import pairwise
from typing import Any, NamedTuple

from raclette.cli.values import seconds_in
from raclette.ledgers.poll.limits import NEVER, TIME_MAX
from raclette.primitives.errors import ConfigError, Refused
from raclette.store.times import format_time
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError

# The pace of a mined chain is the median over PACE_SPANS runs of PACE_BLOCKS blocks, so a pause does not count.
PACE_SPANS, PACE_BLOCKS = 5, 4
# A timed phase shorter than this many block intervals gets a warning: one mined block in 150 takes longer.
INTERVALS_MIN = 5
VOTING_CLOSES = "voting closes"
# For each phase: the field of the election's JSON that holds its end, and the text that announces that end.
_ENDS = {
    "pending": ("opens", "voting opens"),
    "voting": ("closes", VOTING_CLOSES),
    "revealing": ("reveals", "revealing ends"),
}


class Deadline(NamedTuple):
    """End of a phase after `blocks` more blocks, or about `seconds` (None if blocks come only for transactions).

    `what` announces the end, as in "voting closes". With `at_most`, `seconds` is an upper bound, since the chain is
    faster when busy. A timed election has `at`, in seconds since 1970, and `blocks` is an estimate.
    """

    what: str
    blocks: int
    seconds: int | None
    at_most: bool
    at: int | None = None

    def __str__(self) -> str:
        if self.at is not None:
            left = f"in {_format_duration(self.seconds)}" if self.seconds else "with the next block"
            return f"{self.what} at {format_time(self.at)}, {left}"
        blocks = f"{self.blocks} block{'' if self.blocks == 1 else 's'}"
        if self.seconds is None:
            return f"{self.what} in {blocks}, and this chain makes one only for transactions"
        return f"{self.what} in {blocks}, {'within' if self.at_most else 'in about'} {_format_duration(self.seconds)}"

    def to_json(self) -> dict[str, Any]:
        return {"ends_in_blocks": self.blocks, "ends_in_seconds": self.seconds, "ends_at": self.at}


# Replaces `Deadline.to_json` for a phase that never ends.
ENDLESS = {"ends_in_blocks": None, "ends_in_seconds": None, "ends_at": None}


class Duration(NamedTuple):
    """Length of a phase: `number` seconds if it `is_time`, else blocks. 0 means that there is no such end."""

    number: int
    is_time: bool

    def seconds(self, pace: float) -> int:
        """Return the length in seconds, with a block every `pace` seconds."""
        return self.number if self.is_time else math.ceil(self.number * pace)


class Schedule(NamedTuple):
    """The fields of a new `Election` that delimit its phases, and warnings for the organiser.

    The numbers are Unix times if `is_timed`, and otherwise block heights. `opens` 0 starts voting at once, `closes` is
    the end of voting, and `reveals` is the end of revealing.
    """

    opens: int
    closes: int
    reveals: int
    is_timed: bool = False
    notes: tuple[str, ...] = ()


def parse_duration(text: str, option: str) -> Duration:
    """Parse "60" (blocks) or a time such as "90min". Raises ConfigError."""
    if seconds := seconds_in(text):
        return Duration(seconds, is_time=True)
    if not re.fullmatch(r"\d{1,9}", text.strip()):
        raise ConfigError(f"{option} {text!r}: accepted: a number of blocks, or a time such as 90s, 30min, 1h, 2days")
    return Duration(int(text), is_time=False)


async def schedule_of(client: RpcClient, voting: Duration, revealing: Duration, voters: int) -> Schedule:
    """Return the schedule of an election that opens now. Raises ConfigError, Refused.

    It is timed if a duration is a time and the chain has `rules` 3. On older chains times become block counts.
    """
    head = await client.call("eth_getBlockByNumber", "latest", False)
    next_height = int(head["number"], 16) + 1
    if not voting.is_time and not revealing.is_time:
        return Schedule(0, *_phase_ends(next_height, voting.number, revealing.number))
    mining_pace = await _mining_pace(client)
    pace = mining_pace or await _idle_pace(client)
    if pace is None:
        message = (
            "this chain makes blocks only for transactions, so it cannot keep a time limit; give a number of blocks"
        )
        raise Refused("no-pace", message)
    if await _has_timed_elections(client):
        return _timed_schedule(voting.seconds(pace), revealing.seconds(pace), pace)
    # Without mining, each ballot can cause a block of its own, so a phase gets one more block for each voter.
    ballot_blocks = 0 if mining_pace else voters
    blocks = (
        math.ceil(phase.number / pace) + ballot_blocks if phase.is_time else phase.number
        for phase in (voting, revealing)
    )
    note = f"this chain closes elections at a height (rules below 3), so times are estimates: a block per {pace:.3g} s"
    if ballot_blocks:
        note += ", and one more for each voter. Other transactions shorten a phase, and absent voters lengthen it"
    return Schedule(0, *_phase_ends(next_height, *blocks), notes=(note,))


def _phase_ends(start: int, voting: int, revealing: int) -> tuple[int, int]:
    """Return `Schedule.closes` and `Schedule.reveals` for phases of these lengths; 0 stands for no revealing."""
    return start + voting if voting else NEVER, start + voting + revealing if revealing else 0


def _timed_schedule(voting: int, revealing: int, pace: float) -> Schedule:
    """Return a timed schedule that starts now. All arguments are in seconds."""
    now = int(time.time())
    if now + voting + revealing > TIME_MAX:
        raise ConfigError(
            f"an election of {_format_duration(voting + revealing)} ends after the year 9999; --lasting 0 sets no end"
        )
    notes = tuple(
        f"{phase} lasts {_format_duration(seconds)}, and a block comes about every {pace:.3g} s: ballots may miss it"
        for phase, seconds in (("voting", voting), ("revealing", revealing))
        if 0 < seconds < INTERVALS_MIN * pace
    )
    closes, reveals = _phase_ends(now, voting, revealing)
    return Schedule(now, closes, reveals, is_timed=True, notes=notes)


async def ending_of(client: RpcClient, election: dict[str, Any], phase: str | None = None) -> Deadline | None:
    """Return the end of a phase of the election, by default the current one; None if it never ends."""
    end_field, what = _ENDS.get(phase or election["phase"], ("", ""))
    end_height = election.get(end_field)
    if end_height is None:
        return None
    # The phase's last block is the one before `end_height`. The field "height" is the chain's current height.
    blocks = end_height - 1 - election["height"]
    if (at := election.get(f"{end_field}_at")) is not None:
        # The election is timed. Count from the chain's time or the local clock, whichever is later.
        return Deadline(what, blocks, max(0, at - max(election["time"], int(time.time()))), at_most=False, at=at)
    mining_pace = await _mining_pace(client)
    pace = mining_pace or election.get("idle_seconds")
    return Deadline(what, blocks, round(blocks * pace) if pace else None, at_most=mining_pace is None)


async def _has_timed_elections(client: RpcClient) -> bool:
    """Return whether the chain has `rules` 3. Nodes that lack the query cannot run such a chain."""
    try:
        return bool(await client.call("raclette_query", "rules", []) >= 3)
    except RpcError as error:
        if not error.is_unknown_query:
            raise
        return False


async def _idle_pace(client: RpcClient) -> float | None:
    """Return the seconds between idle blocks while an election is open. Older nodes report it per election only."""
    try:
        seconds: float | None = await client.call("raclette_query", "idle_seconds", [])
    except RpcError as error:
        if not error.is_unknown_query:
            raise
        names = await client.call("raclette_query", "elections", [])
        seconds = (await client.call("raclette_query", "election", names[-1:])).get("idle_seconds") if names else None
    return seconds


async def _mining_pace(client: RpcClient) -> float | None:
    """Return the seconds between mined blocks, or None if blocks are not mined.

    It is the target interval, or the recent pace if that is faster, so that an election does not close early. Genesis
    is left out, since it can be much older than block 1.
    """
    last = await client.call("eth_getBlockByNumber", "latest", False)
    if int(last["difficulty"], 16) <= 1:  # no proof of work
        return None
    number = int(last["number"], 16)
    # Sample every `step`-th block, back from the head. A chain too short for full spans is sampled block by block.
    step = PACE_BLOCKS if number > PACE_SPANS * PACE_BLOCKS else 1
    heights = range(number - step, 0, -step)[:PACE_SPANS]
    blocks = [last, *[await client.call("eth_getBlockByNumber", hex(height), False) for height in heights]]
    spans = [later - earlier for later, earlier in pairwise(int(block["timestamp"], 16) for block in blocks)]
    recent = max(1, statistics.median_low(spans)) / step if spans else None
    target = await _target_interval(client)
    if target is None or recent is None:
        return target or recent
    return min(target, recent) if step == PACE_BLOCKS else target  # a short chain has too few samples


async def _target_interval(client: RpcClient) -> float | None:
    """Return the seconds between blocks that the difficulty aims at; None if the node does not report them."""
    try:
        seconds: float | None = (await client.call("raclette_consensusState")).get("block_interval_s")
    except RpcError:
        return None
    return seconds


def _format_duration(seconds: int) -> str:
    """Format a duration in its largest sensible unit."""
    for size, unit in ((86_400, "days"), (3_600, "hours"), (60, "minutes")):
        if seconds >= 2 * size:
            return f"{round(seconds / size)} {unit}"
    return f"{seconds} s"
