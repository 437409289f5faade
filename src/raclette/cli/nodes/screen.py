"""The status screen of `raclette up`: a table of the nodes, and a sparkline of the transaction rate.

`raclette up` runs a test network. Once a second it calls `sample` to query all nodes over RPC, `Rates.measure` to count
the new transactions, and `draw` to render both. Lines below the table explain exited and unhealthy nodes.

A *term* is the period of one validator set. Terms count from 0, and validators vote on *proposals* to change the set.
"""

import asyncio
import shutil
import time
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from raclette.cli.formatting import term_in_figures, whose_turn
from raclette.cli.output import EXIT_CODES, readable, short
from raclette.deploy.local_network import LocalNetwork, LocalNode
from raclette.node.health.conditions import LEVEL, ROLES
from raclette.primitives.units import KIBIBYTE
from raclette.wallet.client import RpcError, Unreachable

# A node that answers later than this counts as not answering in this sample.
ANSWER_TIMEOUT_S = 2.0
# Most blocks whose transactions one sample counts. The fastest chain makes fewer than this in a second.
BLOCKS_PER_SAMPLE_MAX = 200
SPARKLINE_LENGTH = 30
# With less free space than this, a node's exit is attributed to a full disk.
DISK_FULL_BYTES = 1024 * KIBIBYTE
_COLUMNS = ("node", "height", "newest block", "final", "peers", "pending", "whose turn", "process")
_NUMERIC_COLUMNS = ("height", "final", "peers", "pending", "process")
# Columns that a narrow terminal omits, in this order, so that no cell is cut.
_OPTIONAL_COLUMNS = ("newest block", "pending", "final", "whose turn", "peers")
_DEFAULT_WIDTH = 80
# The fields of `raclette_consensusState` behind the column "whose turn"; each protocol reports only some. Under the
# protocol `hybrid`, a "day" is the period of one committee, and "own_seats" are this node's votes in it.
_TURN_FIELDS = ("view", "leader", "day", "own_seats", "difficulty", "mining")
_BARS = " ▁▂▃▄▅▆▇█"


@dataclass(frozen=True)
class NodeSample:
    """One node's status at one moment. If the node does not answer, its status fields keep their defaults."""

    name: str
    rpc: str  # URL
    # None if the process that `up` started is not running. The node may still answer, if restarted by hand.
    pid: int | None
    answers: bool  # whether both status calls succeeded in time
    height: int = 0
    head: str = ""  # the newest block's hash
    finalized: int = 0  # the newest final block's height
    peers: int = 0
    mempool: int = 0  # waiting transactions, executable or not; the column "pending"
    turn: Mapping[str, Any] = field(default_factory=dict)  # the `_TURN_FIELDS` that the node reports
    last_line: str = ""  # why the node exited, or the answers of which one was an RPC error; else empty
    condition: str = ""  # the node's health: LEVEL if all is well, "" if unknown
    detail: str = ""  # the explanation of the first health problem that the node lists
    # The current term, if reported: its "number", the count of open "proposals", this node's "role", and more.
    term: Mapping[str, Any] | None = None

    def to_json(self) -> dict[str, Any]:
        return asdict(self) | {"turn": dict(self.turn)}


@dataclass
class Rates:
    """Committed transactions a second, counted from new blocks of whichever node is ahead."""

    # The latest rates, oldest first.
    kept: deque[float] = field(default_factory=lambda: deque(maxlen=SPARKLINE_LENGTH))
    transactions: int = 0  # the total since the first `measure`
    _counted: int | None = None  # height up to which blocks have been counted; None before the first `measure`
    _at: float = 0.0  # monotonic time of the last count

    async def measure(self, network: LocalNetwork, samples: Sequence[NodeSample]) -> float:
        """Count the transactions in the blocks since the last call; record and return their rate per second.

        `samples` must be in the order of `network.members`. The first call only sets the starting point. No height is
        counted again, neither after a reorganisation nor after a failed query, so the figures are approximate.
        """
        now = time.monotonic()
        height = max((sample.height for sample in samples), default=0)
        if self._counted is None:
            self._counted, self._at = height, now
        new_transactions = 0
        if height > self._counted:
            highest_index = next(i for i, sample in enumerate(samples) if sample.answers and sample.height == height)
            new_transactions = await _count_transactions(
                network.members[highest_index], max(self._counted, height - BLOCKS_PER_SAMPLE_MAX), height
            )
            self._counted = height
        rate = new_transactions / (now - self._at) if now > self._at else 0.0
        self._at = now
        self.transactions += new_transactions
        self.kept.append(rate)
        return rate


async def _count_transactions(node: LocalNode, after: int, last: int) -> int:
    """Count the transactions in the blocks above `after` up to `last`."""
    calls = [("eth_getBlockTransactionCountByNumber", (hex(number),)) for number in range(after + 1, last + 1)]
    try:
        answers = await node.client.batch(calls)
    except Unreachable, RpcError:
        return 0
    return sum(int(answer, 16) for answer in answers if isinstance(answer, str))  # a failed call counts as 0


async def sample(network: LocalNetwork) -> list[NodeSample]:
    """Sample all nodes concurrently; the result is in the order of `network.members`."""
    return list(await asyncio.gather(*(_sample_node(node) for node in network.members)))


async def _sample_node(node: LocalNode) -> NodeSample:
    pid = node.pid if node.running else None
    try:
        calls = [("raclette_status", ()), ("raclette_consensusState", ())]
        status, consensus = await asyncio.wait_for(node.client.batch(calls), ANSWER_TIMEOUT_S)
    except Unreachable, RpcError, TimeoutError:
        last_line = (
            "" if node.running else why_ended(node.log_tail(), node.exit_code, shutil.disk_usage(node.folder).free)
        )
        return NodeSample(node.name, node.rpc_url, pid, answers=False, last_line=last_line)
    # `batch` raises only if the whole request fails. A single call's error is returned in place of its result.
    if isinstance(status, RpcError) or isinstance(consensus, RpcError):
        return NodeSample(node.name, node.rpc_url, pid, answers=False, last_line=f"{status} {consensus}")
    pool, conditions = status["mempool"], status.get("conditions") or [{}]
    return NodeSample(
        name=node.name,
        rpc=node.rpc_url,
        pid=pid,
        answers=True,
        height=status["height"],
        head=status["head"],
        finalized=status["finalized"]["number"],
        peers=status["peers"],
        mempool=pool["pending"] + pool["queued"],
        turn={key: consensus[key] for key in _TURN_FIELDS if key in consensus},
        condition=status.get("condition", ""),
        detail=conditions[0].get("detail", ""),
        term=status.get("term"),
    )


def why_ended(log: str, exit_code: int | None, disk_free: int) -> str:
    """Return why a process exited: its last logged error, else a reason from its exit code.

    `disk_free` is in bytes; on a full disk the error may be missing from the log.
    """
    lines = log.splitlines()
    for marker in ("error: ", "node-failed"):  # the command's own error line, else the node's log event
        matches = [line for line in lines if marker in line]
        if matches:
            return matches[-1][matches[-1].index(marker) :].removeprefix("error: ")
    if disk_free < DISK_FULL_BYTES:
        return "its disk is full"
    if exit_code is not None and exit_code < 0:
        return f"killed from outside by signal {-exit_code}"
    if lines and "[info" not in lines[-1]:  # not a routine log line: perhaps the end of a traceback
        return lines[-1]
    if exit_code:
        return f"ended with {exit_code}: {EXIT_CODES.get(exit_code, 'unknown exit code')}"
    return "stopped on request"


def draw(
    samples: Sequence[NodeSample], rates: Rates, names: Mapping[str, str], footer: str, width: int = _DEFAULT_WIDTH
) -> RenderableType:
    """Render the status screen for `width` columns. `names` maps node ids to names."""
    rows = [dict(zip(_COLUMNS, _row(node, names), strict=True)) for node in samples]
    widths = {column: max([len(column), *(len(row[column]) for row in rows)]) for column in _COLUMNS}

    def fits(gap: int) -> bool:  # `gap`: spaces between the columns still in `widths`
        return sum(widths.values()) + gap * (len(widths) - 1) <= width

    for column in _OPTIONAL_COLUMNS:
        if not fits(1):
            del widths[column]
    # Top, right, bottom, left. Columns are two spaces apart if that fits, else one.
    padding = (0, 1 if fits(2) else 0, 0, 0)
    table = Table(box=SIMPLE_HEAD, show_edge=False, pad_edge=False, padding=padding, header_style="bold")
    for column in widths:
        table.add_column(column, justify="right" if column in _NUMERIC_COLUMNS else "left", no_wrap=True)
    for node, row in zip(samples, rows, strict=True):
        table.add_row(*(Text(row[column]) for column in widths), style="" if node.answers else "red")
    parts: list[RenderableType] = [table, Text(_rate_line(rates)), *map(Text, _term_lines(samples))]
    # `readable` escapes control characters in text that comes from a node.
    parts += [Text(f"{node.name}: {readable(node.last_line)}", style="red") for node in samples if node.last_line]
    parts += [
        Text(f"{node.name} reports {node.condition}{node.detail and ': '}{readable(node.detail)}", style="yellow")
        for node in samples
        if node.condition not in ("", LEVEL)  # LEVEL is the healthy state
    ]
    return Group(*parts, Text(footer, style="dim"))


def _row(node: NodeSample, names: Mapping[str, str]) -> tuple[str, ...]:
    """Return the cells for `_COLUMNS`. The process is "another" if one answers that `up` did not start."""
    if not node.answers:
        return (node.name, "no answer" if node.pid else "ended", "", "", "", "", "", str(node.pid or ""))
    numbers = f"{node.finalized:,}", str(node.peers), str(node.mempool)
    turn = whose_turn(node.turn, names)
    return (node.name, f"{node.height:,}", short(node.head), *numbers, turn, str(node.pid or "another"))


def _term_lines(samples: Sequence[NodeSample]) -> list[str]:
    """Describe the newest term that any node reports, and each non-validator; nothing in term 0 without proposals."""
    terms = {node.name: node.term for node in samples if node.term}
    latest = max(terms.values(), key=lambda term: (term["number"], term["proposals"]), default=None)
    if latest is None or not (latest["number"] or latest["proposals"]):
        return []
    others = [f"{name}: {ROLES.get(term['role'])}" for name, term in terms.items() if term["role"] != "validator"]
    return [f"term {term_in_figures(latest)}", *others]


def _rate_line(rates: Rates) -> str:
    latest_rate = rates.kept[-1] if rates.kept else 0.0
    return f"{sparkline(rates.kept)} {latest_rate:,.0f} transactions a second, {rates.transactions:,} in all"


def sparkline(values: Sequence[float]) -> str:
    """Return one bar character per value, scaled to the largest."""
    top = max(values, default=0.0)
    if top <= 0:
        return _BARS[1] * len(values)
    return "".join(_BARS[max(1, round(value / top * (len(_BARS) - 1)))] for value in values)
