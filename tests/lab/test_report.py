"""Tests of a run's report page, and that its figures show the numbers of the run record."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from raclette.lab.figures import Bars, Graph, Line, Spans
from raclette.lab.figures.style import vertex_style
from raclette.lab.report import Document, Run, write_run_report
from raclette.lab.report.chain_figures import (
    TREE_BLOCKS_MAX,
    block_tree,
    growth_figure,
    latency_scatter_figure,
    wait_distributions_figure,
)
from raclette.lab.report.names import named
from raclette.lab.report.spread_figures import delay_by_region_figure, propagation_figure
from raclette.lab.report.statistics import mean, quantile, share
from raclette.lab.report.traffic_figures import attack_revenue_figure, messages_by_node_figure, messages_figure
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash
from raclette.sim.liars import LiarSpec
from raclette.sim.record import BlockRecord, Finality, HeadChange, RunRecord, TransactionTimes
from raclette.sim.simulate import Simulation


def block(parent: int, height: int, born_s: float, *, miner: int = 0, canonical: bool = True) -> BlockRecord:
    return BlockRecord(f"0x{parent}{height}{born_s}", parent, height, miner, int(born_s * SECOND), 500, 1, 1, canonical)


def forked() -> RunRecord:
    """Genesis, 1, a fork at height 2 (block 3 lost), and 4 on block 2. Node 1 lies and made the block that lost."""
    blocks = [
        block(-1, 0, 0),
        block(0, 1, 1),
        block(1, 2, 2),
        block(1, 2, 2.1, miner=1, canonical=False),
        block(2, 3, 3),
    ]
    times: list[list[float]] = [[0, 0, 0], [1.0, 1.1, 1.2], [2.0, 2.2, 2.4], [-1e-9, 2.1, -1e-9], [3.0, 3.1, 3.5]]
    return RunRecord(
        protocol="nakamoto",
        seed=7,
        nodes=3,
        end=4 * SECOND,
        regions=["europe", "japan", "europe"],
        honest=[True, False, True],
        power=[1, 1, 2],
        liars={"1": "selfish"},
        blocks=blocks,
        reached=[[round(t * SECOND) for t in row] for row in times],
        heads=[HeadChange(b.born, b.miner, i, 0) for i, b in enumerate(blocks)],
        finals=[Finality(3 * SECOND, 0, 1)],
        orders=[TransactionTimes(0, SECOND), TransactionTimes(0, -1)],
        sent={"vote": [3, 1, 0], "block": [1, 0, 9]},
        sent_bytes={"vote": [300, 100, 0], "block": [100, 0, 900]},
    )


def test_the_propagation_curve_is_the_mean_over_blocks_that_reached_every_honest_node() -> None:
    figure = propagation_figure([forked()])
    assert figure is not None
    whole = figure.layers[0]
    assert isinstance(whole, Line)
    assert whole.x[0] == 0
    assert whole.x[-1] == pytest.approx((200 + 400 + 500) / 3, abs=1)
    assert "3 blocks" in figure.caption


def test_region_map_orders_regions_by_delay() -> None:
    assert delay_by_region_figure([forked()]) is None  # the only node in Japan lies
    honest = forked()
    honest.honest = [True] * 3
    figure = delay_by_region_figure([honest])
    assert figure is not None
    assert figure.layers[0].labels == ["Japan (1)", "Europe (2)"]  # type: ignore[union-attr]


def test_the_tree_puts_the_losing_branch_into_a_lane_of_its_own() -> None:
    figure = block_tree(forked())
    assert figure is not None
    graph = figure.layers[0]
    assert isinstance(graph, Graph)
    assert list(graph.y) == [0, 0, 0, -1, 0]
    assert sorted(graph.edges) == [(0, 1), (1, 2), (1, 3), (2, 4)]
    assert graph.group[3] == "lost, by a liar"


def test_a_long_tree_is_shown_where_it_forks_most() -> None:
    record = forked()
    record.blocks = [block(i - 1, i, i) for i in range(500)]
    assert block_tree(record) is None, "a chain without branches is a row of squares"
    record.blocks += [block(400, 401, 401.5, canonical=False), block(410, 411, 411.5, canonical=False)]
    figure = block_tree(record)
    assert figure is not None
    graph = figure.layers[0]
    assert isinstance(graph, Graph)
    assert len(graph.x) == TREE_BLOCKS_MAX
    assert list(graph.group).count("lost") == 2


def test_waiting_times_show_unfinished_transactions_and_are_no_figure_if_all_are_alike() -> None:
    record = forked()
    assert (
        wait_distributions_figure([replace(record, orders=record.orders[:1], finals=[])])
        is latency_scatter_figure(record)
        is None
    )
    record.orders += [TransactionTimes(SECOND, 4 * SECOND)]
    figure, dots = wait_distributions_figure([record]), latency_scatter_figure(record)
    assert figure is not None
    assert dots is not None
    assert "2 transactions executed (1 unfinished)" in figure.caption
    assert max(figure.layers[-1].y) < 100
    assert list(dots.layers[-1].y) == [1, 3]  # type: ignore[union-attr]


def test_revenue_compares_power_with_blocks_of_the_main_chain() -> None:
    figure = attack_revenue_figure([forked()])
    assert figure is not None
    power, gain = figure.layers
    assert isinstance(power, Bars)
    assert isinstance(gain, Bars)
    assert list(power.labels) == ["the selfish pool", "honest miners"]
    assert list(power.values) == [25, 75]
    assert list(gain.values) == [0, 100]
    assert all(low <= value <= high for low, value, high in zip(gain.low, gain.values, gain.high, strict=True))


def test_messages_are_ordered_by_how_many_there_were() -> None:
    figure, cells = messages_figure([forked()]), messages_by_node_figure(forked())
    assert figure is not None
    assert cells is not None
    bars = figure.layers[0]
    assert isinstance(bars, Bars)
    assert list(zip(bars.labels, bars.values, strict=True)) == [("block", 10), ("vote", 4)]
    other = forked()
    other.sent = {"vote": [90, 0]}
    (several,) = messages_figure([forked(), other]).layers  # type: ignore[union-attr]
    assert min(several.low) == 0, "nobody sends less than nothing"  # type: ignore[union-attr]
    assert "1 (liar)" in cells.layers[0].x  # type: ignore[union-attr]


@pytest.mark.slow
def test_the_report_of_a_run_is_one_page_with_pictures_and_tables(tmp_path: Path) -> None:
    config = SimConfig(
        workload=Workload(count=20),
        duration=4 * SECOND,
        faults=(Crash(SECOND, 1, "lose", SECOND),),
        liars={3: LiarSpec("silent")},
    )
    runs = []
    for seed in (1, 2):
        simulation = Simulation(SimConfig(**{**vars(config), "seed": seed}), record=True)
        report = simulation.run()
        assert simulation.record is not None
        runs.append(Run(report.to_json(), simulation.record))
    commands = {"replay": "raclette sim x --seeds 2", "replay_of": "raclette sim x --seed {}".format}
    page = write_run_report(runs, tmp_path, title="Crash <and> silence", scenario="nodes = 4", **commands)
    text = page.read_text()
    assert "Node 3 had the role" in text
    assert ", node 1 lost power for 1 s" in text
    assert "All 40 payments were executed in 2 runs" in text
    assert "Crash &lt;and&gt; silence" in text
    assert "<pre>raclette sim x --seeds 2</pre>" in text
    assert "<code>raclette sim x --seed 1 --explore</code>" in text
    for name in re.findall(r'href="(figures/[^"]+)"', text):
        assert (tmp_path / name).stat().st_size > 0
    assert [run["seed"] for run in json.loads((tmp_path / "runs.json").read_text())] == [1, 2]
    assert any(isinstance(layer, Spans) for layer in growth_figure(runs[0].record).layers)


@pytest.mark.slow
def test_a_broken_run_is_named_first(tmp_path: Path) -> None:
    report = {"protocol": "pbft", "network": "lan", "nodes": 3, "agreed": False, "digest": "d"}
    report["violations"] = [
        {"checker": "agreement", "time_ms": 5, "node": 1, "detail": "height 2 <twice>"},
        {"checker": "liveness", "time_ms": -1, "node": -1, "detail": "nothing moves"},
    ]
    text = write_run_report([Run(report, forked())], tmp_path, title="t").read_text()
    said = "Two honest nodes have decided on different blocks at one height: height 2 &lt;twice&gt;.</p>"
    assert text.index(said) < text.index("<h3>")
    assert '<td class="number">5 ms</td>' in text
    assert "node 1" in text


def test_growth_figure_omits_series_without_data() -> None:
    stuck = forked()
    stuck.finals, stuck.heads = [], [HeadChange(0, 0, 0, 0)]
    figure = growth_figure(stuck)
    assert figure is not None
    assert figure.y.limits == (0, 1)
    assert [layer.name for layer in figure.layers] == ["the node that was ahead"]


def test_liars_blocks_have_a_colour_of_their_own_and_what_was_lost_is_faint() -> None:
    assert vertex_style("on the chain").colour == vertex_style("lost").colour != vertex_style("lost, by a liar").colour
    assert [vertex_style(group).faint for group in ("on the chain, by a liar", "lost")] == [False, True]


def test_quantities_have_names_for_people_with_their_units() -> None:
    names = ("p50_ms", "finality-p50", "transactions", "pause_s", "messages.vote")
    assert [named(name) for name in names] == [
        "median latency (ms)", "median time to finality (ms)", "transactions executed", "pause (s)",
        "messages.vote",
    ]  # fmt: skip


def test_report_refuses_no_runs_and_page_omits_absent_figures(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="at least one run"):
        write_run_report([], tmp_path, title="t")
    assert "<figure" not in Document("plain").html()


def test_estimators_match_known_values() -> None:
    assert mean([1.0]) == (1, 1, 1)
    low, high = mean([1.0, 2.0, 3.0])[1:]
    assert [low, high] == pytest.approx([2 - 4.303 / 3**0.5, 2 + 4.303 / 3**0.5], abs=1e-3)
    # Wilson's interval for 0 of 10 reaches to z^2 / (n + z^2).
    assert list(share(0, 10)) == pytest.approx([0, 0, 1.96**2 / (10 + 1.96**2)], abs=1e-9)
    assert quantile([1, 2, 3, 4], 500) == 3
    for empty in (lambda: mean([]), lambda: share(0, 0), lambda: quantile([], 500)):
        with pytest.raises(ValueError):
            empty()
