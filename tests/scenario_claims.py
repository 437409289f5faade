"""What each shipped scenario claims, as a condition on a `scenario_runs.Run`.

A claim reads what happened, never the settings or an attacker's counters. It names nodes and periods by their numbers,
so that it asks the same of a control, which lacks the liars or faults. That the expected checkers fail, and that all
payments are executed otherwise, is tested for every scenario and needs no claim.
"""

from collections import Counter
from itertools import pairwise
from statistics import correlation, mean, pstdev

from raclette.ledgers.coins.transaction import decode_spend
from raclette.primitives.units import SECOND

ETHER = 10**18


def has_rivals(blocks):
    return len({block.parent for block in blocks}) < len(blocks)


def finalises_rivals(run):
    return has_rivals([block for block in run.blocks if block.final])


def stalls(run, start, end):
    return not run.advancing(start, end) and not run.reverting()


def forks(run, start, end):
    """All nodes go on in this period, and half of them revert a branch."""
    nodes = run.record.nodes
    return len(run.advancing(start, end)) == nodes and len(run.reverting(2)) == nodes // 2


def continues_then_stalls(run):
    return run.advancing(2.1, 6) == {0, 1, 2} and stalls(run, 8.1, 11)


def resists_double_spends(run):
    tried, replaced, stayed = (run.metrics.get(f"double-spends{kind}", 0) for kind in ("", "-replaced", "-both-stayed"))
    return tried > 0 and replaced == stayed == 0


def reverts_payment(run, confirmations):
    return run.metrics.get("double-spends-replaced", 0) > 0 and run.reverting(confirmations)


def refuses_invalid_transactions(run):
    return all(run.events("refused", reason=reason) for reason in ("insufficient-funds", "nonce-too-high"))


def drains_one_vault(run):
    """The robber gets 25 ether for 5 from one vault, whose depositor gets nothing; the other vault pays its own."""
    paid = [max((move.value for move in receipt.moves), default=0) for receipt in run.receipts]
    return paid == [0, 0, 25 * ETHER, 0, 0, 20 * ETHER]


def has_hostile_peers(run):
    """Nodes 4 to 8 each send a multiple of what validator 1 sends."""
    floods = {4: "get-bodies", 5: "committed", 6: "get-headers", 7: "status", 8: "status"}
    return all(run.sent(kind, node) > 2 * run.sent(kind, 1) for node, kind in floods.items())


def pauses_repeatedly(run):
    """The three others go on while node 1 is down, but pause for a timeout again and again."""
    times = [one.time / SECOND for one in run.record.finals if one.node == 0 and 1.4 < one.time / SECOND < 3]
    pauses = sum(later - earlier > 0.15 for earlier, later in pairwise(times))
    return run.advancing(1.6, 3) == {0, 2, 3} and pauses >= 2 and run.sent("timeout") > 0


def replaces_committee(run):
    """The first committee is closed by force, and one without its members orders blocks."""
    first, *later = run.record.days
    return first.state == "closed by force" and not any(later[0].seats[:4]) and later[0].ordered


def rotates(run):
    committees = {tuple(day.seats) for day in run.record.days if day.state == "handed over" and day.ordered}
    return len(committees) >= 3 and run.metrics["latency-p50"] < 20


def balances(run):
    """Node 6 mines only for the half that is behind, and one half then loses a long branch."""
    found = [(one.detail["height"], one.time / SECOND) for one in run.events("found") if one.node == 6]
    helps = [height - 1 == min(run.height(0, time), run.height(3, time)) for height, time in found if time < 300]
    return helps and all(helps) and run.reverting(6) in ({0, 1, 2}, {3, 4, 5})


def eclipses(run):
    """Only node 0 reverts a long branch, on which the attackers have mined."""
    return run.reverting(4) == {0} and run.stale_share({6, 7}) > 0.5


def mines_while_behind(run):
    """Node 0 finds a block at a height that the honest chain has had for a second."""
    found = [entry for entry in run.events("found") if entry.node == 0]
    return any(entry.detail["height"] <= run.height(1, entry.time / SECOND - 1) for entry in found)


def postdating_miners(run):
    """Return the miners of the chain's blocks that are dated more than five seconds after their creation."""
    dates = [header.timestamp - run.genesis.timestamp for header in run.headers]
    return {block.miner for block, date in zip(run.chain, dates, strict=True) if date > block.born / SECOND + 5}


def favours_largest_miner(run):
    """One miner of twenty makes a fifth of the blocks, and loses a smaller share of them than the others do."""
    (largest, made), *others = Counter(block.miner for block in run.blocks).most_common()
    return made > len(run.blocks) / 5 and run.stale_share({largest}) < run.stale_share(dict(others))


def seats_follow_stake(run):
    holders = run.record.holders
    return correlation([holder.stake for holder in holders], [holder.seats for holder in holders]) > 0.9


def irregularity(run):
    """Return the deviation of the gaps between payments over their mean: 0 at a steady rate, 1 for Poisson arrivals."""
    gaps = [later - earlier for earlier, later in pairwise(sorted(order.submitted for order in run.record.orders))]
    return pstdev(gaps) / mean(gaps)


CLAIMS = {
    "ballot-double-spenders": lambda run: resists_double_spends(run) and stalls(run, 2, 41),
    "ballot-partition-heals": lambda run: stalls(run, 9, 28),
    "ballot-third-divided": lambda run: forks(run, 11, 40),
    "ballot-two-thirds": lambda run: len(run.accused) == 1 and run.chain[0].final and not run.reverting(),
    "bootstrap-only": lambda run: sum(block.final for block in run.chain) > 5 and not run.transactions,
    "churn": lambda run: run.nodes_with("restart") == set(range(6)),
    "clock-skew": lambda run: run.stale_share({1}) > 0.5 and run.stale_share({0, 2, 3, 4, 5}) < 0.1,
    "double-spend-race": lambda run: run.metrics["deepest-reorg"] >= 2,
    "double-spending-clients": lambda run: resists_double_spends(run) and refuses_invalid_transactions(run),
    "evm-front-running": lambda run: run.metrics["slippage"] > 0 and len(run.transactions) > len(run.record.orders),
    "evm-robbed-vault": drains_one_vault,
    "flaky-network": lambda run: run.nodes_with("lost", why="loss") == run.advancing(2, 9) == set(range(5)),
    "full-disk": lambda run: len(run.advancing(3, 6)) == 3 and run.nodes_with("failed") - run.advancing(3, 6),
    "ghost-fast-blocks": lambda run: run.metrics["propagation-p50"] > 2_000 and run.metrics["stale-rate"] > 50,
    "hostile-peers": has_hostile_peers,
    "hotstuff-crash": pauses_repeatedly,
    "hybrid-complaints": lambda run: replaces_committee(run) and sum(run.record.days[1].seats) < 30,
    "hybrid-rotation": lambda run: rotates(run) and run.nodes_with("restart") == {2},
    "hybrid-vanish": lambda run: replaces_committee(run) and run.nodes_with("crash") == {0, 1, 2, 3},
    "mysticeti-equivocate": lambda run: run.accused == {0},
    "nakamoto-balance": balances,
    "nakamoto-eclipse": eclipses,
    "nakamoto-finality-by-depth": finalises_rivals,
    "nakamoto-internet": lambda run: 2_000 < run.metrics["propagation-p50"] < run.metrics["propagation-p90"] < 10_000,
    "nakamoto-long-range": lambda run: (
        run.nodes_with("fault", reason="proof-of-work") == {3} and all(block.miner != 5 for block in run.chain)
    ),
    "nakamoto-majority": lambda run: reverts_payment(run, 30),
    "nakamoto-partition-heals": lambda run: forks(run, 21, 110),
    "nakamoto-private-double-spend": lambda run: reverts_payment(run, 2),
    "nakamoto-selfish": lambda run: run.stale_share(range(1, 10)) > 0.2,
    "nakamoto-stubborn": mines_while_behind,
    "nakamoto-time-warp": lambda run: len(postdating_miners(run)) == 3,
    "partition-halves": lambda run: forks(run, 7, 46),
    "pbft-crash": lambda run: run.sent("new-view") > 0 and (run.chain[0].miner, run.chain[-1].miner) == (0, 1),
    "pbft-crash-storm": lambda run: sum(one.detail["unsynced"] > 0 for one in run.events("crash", mode="tear")) > 1,
    "pbft-equivocate": lambda run: run.accused == {0, 4},
    "pbft-forgers": lambda run: run.offences(1) & {"bad-signature", "certificate-quorum"},
    "pbft-fork": finalises_rivals,
    "pbft-hundred": lambda run: 1.8 < run.metrics["messages-per-block"] / 100**2 < 2.2,
    "pbft-partition": continues_then_stalls,
    "pbft-slow-disk": lambda run: min(run.waits(2.1, 4.5)) > 0.25 and not run.sent("new-view"),
    "pbft-too-many": lambda run: not run.chain,
    "pbft-twins": lambda run: has_rivals([block for block in run.blocks if block.miner == 0]),
    "pbft-two-rounds": lambda run: [block.miner for block in run.stale] == [0] and run.chain[0].miner != 0,
    "pbft-wan-seven": lambda run: (
        len(set(run.record.regions)) == 5 and [node for node in range(7) if not run.sent("commit", node)] == [2, 5]
    ),
    "pbft-withheld-votes": lambda run: (
        {block.miner for block in run.chain} == {0} and run.sent("prepare", 0) == run.sent("commit", 0) == 0
    ),
    "quiet-pbft": lambda run: run.sent("commit") == 4 * 3 * len(run.chain) and not run.sent("view-change"),
    "replace-founders": lambda run: (
        run.record.terms[-1].validators == [4, 5, 6, 7] and run.accused == {0, 4} and run.nodes_with("restart") == {5}
    ),
    "rich-and-poor-miners": favours_largest_miner,
    "selfish-race": lambda run: run.metrics["revenue"] > 0.5,
    "senate-silent": lambda run: run.sent("timeout") > 0 and run.sent("round-change") > 0,
    "simplex-equivocate": lambda run: run.accused == {0, 4},
    "simplex-partition": continues_then_stalls,
    "spammers": lambda run: run.sent("view-change", 4) > 100 and not run.sent("new-view") and not run.offences(4),
    "tx-n-outputs": lambda run: {len(decode_spend(raw, run.chain_id).outputs) for raw in run.transactions} == {6},
    "tx-rate": lambda run: seats_follow_stake(run) and irregularity(run) < 0.1,
    "tx-rate-random": lambda run: seats_follow_stake(run) and irregularity(run) > 0.7,
}

# Settings under which a claim must fail too, where its cause is no liar, fault or mischief.
OTHER_CONTROLS = {
    "ballot-double-spenders": {"protocol.quorum": "1/3"},
    "ballot-third-divided": {"protocol.quorum": "2/3"},
    "evm-robbed-vault": {"workload.contracts.careless": "Vault"},
    "ghost-fast-blocks": {"workload.block_bytes": 250_000},
    "nakamoto-internet": {"workload.block_bytes": 1_000},
    "nakamoto-stubborn": {"trail": 0},
    "rich-and-poor-miners": {"hash-power": {"kind": "equal"}},
    "tx-n-outputs": {"workload.outputs": 1, "nodes": 4},
}
