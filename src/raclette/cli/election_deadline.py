"""End of an election's current phase, in blocks (authoritative) and in estimated time."""

import re
from typing import Any, NamedTuple

from raclette.primitives.errors import ConfigError, Refused
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError

# Blocks over which the pace of a mined chain is taken.
PACE_BLOCKS = 20
_SECONDS = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}
_LASTING = re.compile(r"(\d{1,9})\s*(|s|sec|seconds?|m|min|minutes?|h|hours?|d|days?)")
VOTING_CLOSES = "voting closes"
# Phase: the field with its end height, and its description.
_ENDS = {
    "pending": ("opens", "voting opens"),
    "voting": ("closes", VOTING_CLOSES),
    "revealing": ("reveals", "revealing ends"),
}


class Deadline(NamedTuple):
    """End of a phase after `blocks` more blocks, or about `seconds` (None if blocks come only for transactions).

    `at_most`: `seconds` is an upper bound, since the chain is faster when busy.
    """

    what: str
    blocks: int
    seconds: int | None
    at_most: bool

    def __str__(self) -> str:
        blocks = f"{self.blocks} block{'' if self.blocks == 1 else 's'}"
        if self.seconds is None:
            return f"{self.what} in {blocks}, and this chain makes one only for transactions"
        return f"{self.what} in {blocks}, {'within' if self.at_most else 'in about'} {_spoken(self.seconds)}"

    def to_json(self) -> dict[str, Any]:
        return {"ends_in_blocks": self.blocks, "ends_in_seconds": self.seconds}


# Of a phase that does not end.
ENDLESS = {"ends_in_blocks": None, "ends_in_seconds": None}


async def ending_of(client: RpcClient, election: dict[str, Any]) -> Deadline | None:
    """Return the end of the election's current phase, or None if it never ends."""
    ends, what = _ENDS.get(election["phase"], ("", ""))
    height = election.get(ends)
    if height is None:
        return None
    blocks = height - 1 - election["height"]
    mined = await _mined_every(client)
    pace = mined or election.get("idle_seconds")
    return Deadline(what, blocks, round(blocks * pace) if pace else None, at_most=mined is None)


async def blocks_in(client: RpcClient, text: str, option: str) -> int:
    """Convert "60" (blocks) or a duration such as "90min" to a block count. Raises ConfigError, Refused.

    Durations use the block rate of an idle chain; a busy chain reaches the count sooner.
    """
    found = _LASTING.fullmatch(text.strip().lower())
    if found is None:
        raise ConfigError(f"{option} {text!r}: accepted: a number of blocks, or a time such as 90s, 30min, 1h, 2days")
    number, unit = int(found[1]), found[2]
    if not unit:
        return number
    seconds = number * next(size for begins, size in _SECONDS.items() if unit.startswith(begins))
    pace = await _mined_every(client) or await _idle_every(client)
    if pace is None:
        said = "this chain makes blocks only for transactions, so no time can be said: name a number of blocks"
        raise Refused("no-pace", said)
    return max(1, round(seconds / pace))


async def _idle_every(client: RpcClient) -> float | None:
    """Return the seconds between idle blocks while an election is open. Older nodes report it per election only."""
    try:
        found: float | None = await client.call("raclette_query", "idle_seconds", [])
    except RpcError:
        names = await client.call("raclette_query", "elections", [])
        found = (await client.call("raclette_query", "election", names[-1:])).get("idle_seconds") if names else None
    return found


async def _mined_every(client: RpcClient) -> float | None:
    """Return the mean seconds between recent blocks, or None if blocks are not mined."""
    last = await client.call("eth_getBlockByNumber", "latest", False)
    number = int(last["number"], 16)
    if int(last["difficulty"], 16) <= 1 or not number:
        return None
    first = await client.call("eth_getBlockByNumber", hex(max(0, number - PACE_BLOCKS)), False)
    took = int(last["timestamp"], 16) - int(first["timestamp"], 16)
    return max(1, took) / (number - int(first["number"], 16))


def _spoken(seconds: int) -> str:
    """Format a duration in its largest sensible unit."""
    for size, unit in ((86_400, "days"), (3_600, "hours"), (60, "minutes")):
        if seconds >= 2 * size:
            return f"{round(seconds / size)} {unit}"
    return f"{seconds} s"
