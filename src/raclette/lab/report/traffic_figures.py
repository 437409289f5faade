"""Figures of traffic by kind and node, and of attackers' revenue.

Each `RunRecord` is one run. Its `sent` and `sent_bytes` map a kind of message to a count for each node. Its `liars` map
the number (as text) of each Byzantine node to its *lie*: a role such as "selfish", followed by parameters.
A node's `power` is its hash power, stake or seats; `hash_power` is the same with mining, and otherwise zero.
"""

from collections.abc import Callable, Mapping, Sequence

from raclette.lab.figures import Axis, Bars, Figure, Heatmap
from raclette.lab.report.statistics import batched_share, mean, mean_count
from raclette.sim.record import RunRecord

# Kinds of messages and nodes that one picture shows; the table holds all.
KINDS_MAX, NODES_MAX = 16, 40
# Labels by kind of lie.
_LABEL_BY_ROLE = {"selfish": "the selfish pool", "stubborn": "the stubborn pool", "private-chain": "the attacker"}


def _totals_by_kind(
    records: Sequence[RunRecord], counts_of: Callable[[RunRecord], Mapping[str, list[int]]]
) -> dict[str, list[int]]:
    """Return each run's total by kind of message, largest kinds first."""
    kinds = sorted({kind for record in records for kind in counts_of(record)})
    totals = {kind: [sum(counts_of(record).get(kind, [])) for record in records] for kind in kinds}
    order = sorted(kinds, key=lambda kind: -sum(totals[kind]))[:KINDS_MAX]
    return {kind: totals[kind] for kind in order}


def messages_figure(records: Sequence[RunRecord]) -> Figure | None:
    """Draw the mean number of messages by kind; return None without any."""
    axis = Axis("messages in a run")
    return _bars(records, "messages", "Messages by kind", axis, lambda record: record.sent)


def bytes_figure(records: Sequence[RunRecord]) -> Figure | None:
    """Draw the mean bytes by kind, including framing; return None without any."""
    axis = Axis("sent in a run", unit="bytes")
    return _bars(records, "bytes", "Bytes by kind of message", axis, lambda record: record.sent_bytes)


def _bars(
    records: Sequence[RunRecord],
    name: str,
    title: str,
    axis: Axis,
    counts_of: Callable[[RunRecord], Mapping[str, list[int]]],
) -> Figure | None:
    totals = _totals_by_kind(records, counts_of)
    if not totals:
        return None
    # A kind that some run never sent is rare, and needs the interval of `mean_count`, which allows for that.
    estimates = [mean(runs) if all(runs) else mean_count(runs) for runs in totals.values()]
    low, high = ([max(0.0, e.low) for e in estimates], [e.high for e in estimates]) if len(records) > 1 else ((), ())
    bars = Bars(axis.label, list(totals), [e.value for e in estimates], low, high)
    runs = f"Mean of {len(records)} runs; the marks are 95 % confidence intervals." if len(records) > 1 else ""
    return Figure(name, title, Axis("kind"), axis, [bars], f"Total sent by all nodes. {runs}".rstrip(), wide=True)


def messages_by_node_figure(record: RunRecord) -> Figure | None:
    """Draw messages by node and kind; return None without any, or with too many nodes."""
    if not record.sent or record.nodes > NODES_MAX:
        return None
    kinds = list(_totals_by_kind([record], lambda r: r.sent))
    nodes = [f"{node}{' (liar)' if str(node) in record.liars else ''}" for node in range(record.nodes)]
    cells = Heatmap("messages", nodes, kinds, [record.sent[kind] for kind in kinds])
    caption = f"How many messages of each kind each node sent, seed {record.seed}."
    return Figure("node-map", "Messages by node", Axis("node"), Axis("kind"), [cells], caption, wide=True)


def attack_revenue_figure(records: Sequence[RunRecord]) -> Figure | None:
    """Draw each group's share of the power and of the main chain; return None without liars or power."""
    records = [record for record in records if record.liars and sum(record.hash_power)]
    if not records:
        return None
    lies = list(dict.fromkeys(lie for record in records for lie in record.liars.values()))
    labels = {lie: lie if len(lies) > 1 else _LABEL_BY_ROLE.get(lie.split()[0], "the attackers") for lie in lies}
    # By label: (the group's power, the total power, which blocks it won). The empty lie stands for the honest nodes.
    groups = {labels.get(lie, "honest miners"): _power_and_blocks(records, lie) for lie in [*lies, ""]}
    blocks = sum(sum(map(sum, won)) for _, _, won in groups.values())
    if not blocks:
        return None
    chain_shares = [batched_share(won) for _, _, won in groups.values()]
    names = list(groups)
    bars = [
        Bars("share of the hash power", names, [100 * power / total for power, total, _ in groups.values()]),
        Bars(
            "part of the main chain",
            names,
            [100 * g.value for g in chain_shares],
            [100 * g.low for g in chain_shares],
            [100 * g.high for g in chain_shares],
        ),
    ]
    caption = (
        "In the long run, an honest miner's share of the chain equals its share of the hash power. "
        f"Measured on {blocks:,} blocks. The marks are 95 % confidence intervals, from batches of "
        "consecutive blocks, because a pool wins its blocks in bursts."
    )
    return Figure("revenue", "Revenue of the attack", Axis("miners"), Axis("share", unit="%"), bars, caption)


def _power_and_blocks(records: Sequence[RunRecord], lie: str) -> tuple[int, int, list[list[bool]]]:
    """Return the hash power of the nodes with `lie` ("": honest) and of all nodes, each summed over the runs.

    The third value has a list for each run, which says for each block of the main chain whether these nodes made it.
    """
    group_power = total_power = 0
    won = []
    for record in records:
        members = {node for node in range(record.nodes) if record.liars.get(str(node), "") == lie}
        group_power += sum(record.power[node] for node in members)
        total_power += sum(record.power)
        chain = sorted((block.height, block.miner) for block in record.blocks[1:] if block.canonical)
        won.append([miner in members for _, miner in chain])
    return group_power, total_power, won
