"""Report of a balance audit: verdict, table and HTML page with a plot.

The audit simulates nodes that pay each other, of which the last `plan.spenders` attempt double spends. Its result,
`Audited`, has the simulator's `report` and the `books`: the balances recomputed from the chain. `METHOD` defines when a
balance is *legal*.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import orjson

from raclette.lab.audit.balances import AMOUNTS
from raclette.lab.audit.run import Audited
from raclette.lab.figures import Axis, Figure, Line
from raclette.lab.report.document import Document
from raclette.lab.report.double_spend_texts import say_double_spends
from raclette.lab.report.names import counted
from raclette.primitives.units import ETHER

HEAD = ("node", *AMOUNTS, "double spends", "balance")
# Most curves in the plot. The last nodes are shown, since they are the double spenders.
LINES_MAX = 10
METHOD = (
    "The column 'paid' includes the node's fees, and 'earned' is the rewards and fees of its own blocks. A double "
    "spend is a second payment with the same money, sent to another node at the same moment. A balance is legal if "
    "the chain contains each payment only once, no two payments spend the same money, no payment exceeds the payer's "
    "funds, and the balance in the state equals the computed total. That total comes from the signed payments, not "
    "from the ledger."
)


def rows_of(audited: Audited) -> list[tuple[Any, ...]]:
    """Return a table row per node, and one with the totals."""
    result = audited.to_json()
    rows = [(f"n{row['node']:02d}", row) for row in result["nodes"]] + [("all", result["total"])]
    return [
        (name, *(row[amount] for amount in AMOUNTS), row["double_spends"], "legal" if row["legal"] else "not legal")
        for name, row in rows
    ]


def verdict_of(audited: Audited) -> str:
    """Return two lines: whether the balances are legal, and what became of the double spends."""
    rows = audited.books.rows
    illegal = sum(not row.legal for row in rows)
    text = f"{illegal} of {len(rows)} balances are not legal" if illegal else f"All {len(rows)} balances are legal"
    spends = next(say_double_spends([audited.report.to_json()]), "No double spend was attempted.")
    return f"{text} after {counted(audited.report.height, 'block')}.\n{spends}"


def reasons_of(audited: Audited) -> list[str]:
    """Return one line per reason why a balance is not legal."""
    reasons = [f"n{row.node:02d}: {reason}" for row in audited.books.rows for reason in row.reasons]
    return reasons + [f"block {number}: a transaction that no node has signed" for number in audited.books.strange]


def write_page(audited: Audited, directory: Path, command: str) -> Path:
    """Write `report.html`, its figure and `audit.json` into `directory`; return the page's path. Raises OSError."""
    plan = audited.plan
    document = Document("Is every balance legal?", f"{plan.protocol} with {plan.ledger}, seed {plan.seed}")
    document.verdict(audited.legal, verdict_of(audited))
    document.table(HEAD, rows_of(audited))
    for text in (
        *reasons_of(audited),
        *(f"{violation['checker']}: {violation['detail']}" for violation in audited.report.violations),
    ):
        document.text(text)
    document.figure(_figure(audited))
    document.text(METHOD)
    document.code(command)
    directory.mkdir(parents=True, exist_ok=True)
    json_bytes = orjson.dumps(audited.to_json(), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
    (directory / "audit.json").write_bytes(json_bytes)
    return document.write(directory)


def _figure(audited: Audited) -> Figure:
    honest_count = audited.plan.nodes - audited.plan.spenders

    def line(node: int, balances: Sequence[int]) -> Line:
        name = f"n{node:02d}" if node < honest_count else f"n{node:02d}, double spender"
        return Line(name, range(len(balances)), [balance / ETHER for balance in balances], steps=True)

    return Figure(
        "balances",
        "Balances by block",
        Axis("block"),
        Axis("balance", unit="coins"),
        [line(node, balances) for node, balances in enumerate(audited.books.history)][-LINES_MAX:],
        caption="Computed from the payments, fees and rewards on the final chain."
        + (f" The last {LINES_MAX} nodes." if audited.plan.nodes > LINES_MAX else ""),
    )
