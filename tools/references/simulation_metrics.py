"""Generator of `docs/reference/simulation-metrics.md`."""

from raclette.lab.scenario.metrics import METRICS

EXAMPLE = """\
from raclette.lab.scenario import open_scenario, read_scenario, run_seed

# A name or a file, and what --set takes.
scenario = read_scenario(open_scenario("hotstuff-crash"), {"workload.count": 20})
rows = [{"seed": seed, **run_seed(scenario, seed).metrics} for seed in (1, 2, 3)]
"""

_PAGE = """\
# Simulation metrics

Each metric has one definition for every protocol and [fidelity](../reference/scenario-keys.md#fidelity). Times are \
virtual. `races` are
runs at instant fidelity, `nodes` all others. See the [glossary](../concepts/glossary.md). This page is generated \
(`make docs`).

| metric | unit | of | counts | excludes |
|---|---|---|---|---|
{rows}
- **Unmeasured metrics** are missing from `--json` and blank in tables, never 0. Engine fidelity has no
  transactions. It has no stale rate for voting protocols, and no messages or reorganisations for miners.
- **Percentiles** are observed values, never interpolated: the smallest that covers more than that share. The median of
  two waits is the longer one, and the 99th percentile of up to 100 is the longest. Reports, `raclette sim` and the
  testbed use the same rule.
- **Censored** waits had not ended when the run did. Percentiles include them by the estimator of Kaplan and Meier. A
  percentile that lies beyond what was observed is empty: a chain that stops halfway has no `latency-p99`.
- **Warm-up** is `stop.warm_up`, in blocks or as a duration. It is part of the run, not added to it. An adaptive
  difficulty needs several `half_life_s` to settle. Races start in a steady state and have no warm-up.
- **A block's proposal** is the first message that carries it, or the moment it is mined. Where nodes derive blocks from
  a graph (`mysticeti`), it is the leader's vertex. A protocol of your own that derives blocks sets `mix_hash` to the
  digest of that message's claim; otherwise its finality and propagation are empty. The testbed sees no proposals, so
  it measures finality and stale blocks only for `nakamoto`.

## Related quantities

These have names of their own, since they measure something else than the metrics above.

- **Submission to finality** (`lab compare`, `responsiveness`) is a latency that ends when the block is final, or
  `--depth` deep, at the first honest node.
- **The longest pause** is the longest time in which a transaction waited and none was executed; in `lab compare`, none
  became final.
- **Reverted blocks** (`lab compare`) were `--depth` deep at an honest node, and were then replaced. Each counts once.
- **Throughput and traffic** in `lab compare` are the metrics above, but end with the load.
- **The latency of engines** (`lab compare --which`, `lab progress`) runs from a payment's arrival at all engines until
  the first engine has it final; in `lab progress`, half of the engines. One hop is added for the payment's own way.
- **The throughput limit** (`lab compare --which`) is the highest offered load at which that latency stays steady.
- **Delays to finality, and transactions a second** (`hops`, `uplinks`) end when the last engine has decided.
- **Blocks given up** (`ballot-quorum`) had been adopted by an honest node. Stale blocks also include mere candidates.
- **`attack.stale`** counts the mined blocks beside the chain over the whole run, without a warm-up.

## Intervals

Over several seeds, `--json` has for each metric `mean`, the 95 % confidence interval `low` to `high`, its larger half
`ci95`, `min`, `max`, and the number of `runs` that measured it. `published` is the value of a closed formula, if there
is one. Means use Student's t. Shares add up their counts over the seeds, so a rare event that did not occur is not 0 ±
0. `notes` names metrics that only some runs or none measured, and defaults that affect the result.

## From Python

```python
{example}```

`pandas.DataFrame(rows)` makes a table of them. `run_seed(scenario, seed, record=True).record` is the record below.

## The record of a run

`raclette sim NAME --out FOLDER` writes `records/seed-N.json`. Times are nanoseconds; -1 means never or unknown. Blocks
and nodes are named by their position in the lists.

| key | content |
|---|---|
| `blocks` | `hash`, `parent`, `height`, `miner`, `bytes`, `transactions`, `work`, `canonical`, `final` of each |
| `born` of a block | its proposal; its first adoption if `timed` is false |
| `reached` | for each block, when each node first had it; sorted times instead if `by_node` is false |
| `heads`, `finals` | rows of time, node, block; in `heads` also the number of blocks reverted |
| `orders` | for each transaction, the times of submission and execution |
| `sent`, `sent_bytes` | for each kind of message, what each node sent |
| `power` | each node's relative hash power where nodes mine, otherwise its stake or seats at genesis |
| `honest`, `regions`, `liars`, `down` | the nodes; `down` lists those that do not run at the end |
| `faults`, `warm_up`, `end` | the timeline |
| `orders` of a block | the positions of its transactions in `orders`; only for simulated whole nodes |
| `conditions.caveats` | what limits the figures, such as liars beyond the tolerance |
| other `conditions` | for whole nodes: resolved `parameters`, `network`, `transactions`, their `interval`, `limit` |
"""


def page() -> str:
    """Return the page in Markdown."""
    rows = (f"| `{m.name}` | {m.unit} | {m.runs} | {m.meaning} | {m.excludes} |\n" for m in METRICS.values())
    return _PAGE.format(rows="".join(rows), example=EXAMPLE)
