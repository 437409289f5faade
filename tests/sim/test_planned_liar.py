"""Tests of the liar `plan`: each move has its effect on the wire, and plans are read, described and shrunk."""

from collections import Counter
from dataclasses import replace

import pytest

from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.scenario import ScenarioError, run_seed
from raclette.lab.scenario.load import scenario_from
from raclette.node import wire
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.liars import LiarSpec
from raclette.sim.liars.moves import MOVES, read_moves
from raclette.sim.liars.planned import plan_of
from raclette.sim.simulate import Simulation

CONFIG = SimConfig(workload=Workload(count=6, interval=200 * MILLISECOND), duration=3 * SECOND)


def plan(*moves):
    return LiarSpec.of("plan", moves=list(moves))


def play(spec, liar=3, **config):
    """Return the finished simulation, and the frames that the liar has sent."""
    simulation, sent = Simulation(replace(CONFIG, liars={liar: spec}, **config), record=True), []
    simulation.world.network.on_sent = lambda frame: sent.append(frame) if frame.sender == liar else None
    assert simulation.run().violations == []
    return simulation, sent


def messages(simulation, frames, kind):
    node = simulation.world.hosts[0].node
    return [node.gate.open(one.payload, simulation.world.verifier).content for one in frames if one.kind == kind]


@pytest.mark.slow
def test_simple_kinds_withhold_and_delay():
    assert play(LiarSpec("silent"))[1] == []
    for seed in range(3):
        assert 1 <= len({frame.receiver for frame in play(LiarSpec("selective"), seed=seed)[1]}) <= 2
    first_sent = [play(spec)[1][0].sent for spec in (plan(), LiarSpec.of("delay", delay_ms=700))]
    assert first_sent[1] - first_sent[0] == 700 * MILLISECOND
    kinds = list(dict.fromkeys(frame.kind for frame in play(plan())[1]))
    omitting = play(LiarSpec.of("omit", first=kinds.index("commit") + 1))[1]
    assert {"prepare", "commit"} & {frame.kind for frame in omitting} == {"prepare"}


@pytest.mark.slow
def test_moves_apply_only_to_their_peers_frames_and_time():
    _, sent = play(plan("withhold to=1 frames=votes after_ms=1500"))
    votes = [frame for frame in sent if frame.kind == "prepare"]
    assert {frame.receiver for frame in votes if frame.sent < 1_500 * MILLISECOND} == {0, 1, 2}
    assert {frame.receiver for frame in votes if frame.sent > 1_600 * MILLISECOND} == {0, 2}
    assert any(frame.receiver == 1 and frame.sent > 1_600 * MILLISECOND for frame in sent)
    simulation, sent = play(plan("ignore frames=all"))
    assert simulation.world.hosts[3].node.node.chain.head.number == 0


@pytest.mark.slow
def test_planted_payments_conflict_and_a_choosing_primary_orders_only_its_own():
    simulation, sent = play(plan("plant to=1,2 every_ms=2500"))
    planted = [part.transactions[0] for part in messages(simulation, sent, "transactions") if part.transactions]
    first, second = [one for one in planted if not simulation.clients.sent(one.raw)][:2]
    assert (first.sender, first.nonce) == (second.sender, second.nonce)
    assert first.raw != second.raw
    simulation, _ = play(plan("choose body=own", "pay every_ms=500"), liar=0)
    assert min(executed for _, executed in simulation.clients.spans()) > 20 * SECOND  # the tenure
    assert sum(block.miner == 0 for block in simulation.record.blocks) > 30


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
def test_changed_messages_are_signed_by_the_liar_without_knowing_the_protocol(protocol):
    honest = {frame.payload for frame in play(plan(), protocol=protocol)[1]}
    for move in ("alter also=true", "forward"):
        simulation, sent = play(
            plan(*(f"{move} frames=votes field=number site={site} by=1000" for site in (0, 1))), protocol=protocol
        )
        changed = [
            frame for frame in sent if frame.payload not in honest and wire.parse(frame.payload).HasField("engine")
        ]
        authors = {one.message.claims()[0].author for one in messages(simulation, changed, changed[0].kind)}
        assert simulation.world.hosts[3].node_id in authors
        assert not any(host.misbehaved for host in simulation.world.hosts)  # every gate has accepted them


@pytest.mark.slow
def test_liar_supplies_the_oversized_body_that_it_invents():
    simulation, sent = play(plan("alter frames=proposals body=filler limit=1"), liar=0)
    assert max(len(frame.payload) for frame in sent if frame.kind == "block-transactions") > 100_000
    assert simulation.world.hosts[1].node.penalties.counts()


@pytest.mark.slow
def test_moves_on_links_reach_the_peers():
    calm = Counter(frame.kind for frame in play(plan())[1])
    simulation, sent = play(plan("report unlinked=1", "ask to=0 what=body every_ms=100", "ask what=offer every_ms=100"))
    more = Counter(frame.kind for frame in sent) - calm
    assert more["get-block-transactions"] > 20
    assert more["announcement"] > 60
    assert simulation.world.hosts[0].node.routes.is_used
    simulation, _ = play(plan("reconnect to=1 every_ms=1500"))
    assert [simulation.world.network.link(3, peer).session > 1 for peer in range(3)] == [False, True, False]


def test_every_move_reads_back_from_its_text_and_has_a_sentence():
    texts = [*MOVES, "replay to=1,2 after_ms=1500 frames=2-3 body=absent field=number by=-1 careless=true every_ms=50"]
    moves = read_moves(texts, "moves")
    assert read_moves([str(move) for move in moves], "moves") == moves
    assert len({move.sentence() for move in moves}) == len(texts)
    assert (
        moves[-1].sentence().startswith("From 1.5 s on, it sends n01 and n02 1 of the last 200 frames of the kinds 2-3")
    )


def test_finding_describes_a_plan_and_shrinks_it_by_moves_and_keys():
    schedule = NodeSchedule(replace(CONFIG, liars={0: plan("choose body=none", "delay to=2")}))
    assert "  It sends its frames to n02 300 ms late." in schedule.describe()
    assert NodeSchedule.from_json("pbft", schedule.to_json(), "schedule").config.liars == schedule.config.liars
    simpler = [[str(move) for move in plan_of(one.config.liars[0])] for one in schedule.simpler()]
    assert simpler[:4] == [
        ["delay to=2"],
        ["choose body=none"],
        ["choose", "delay to=2"],
        ["choose body=none", "delay"],
    ]


def scenario(ledger="bank", **keys):
    liars = [{"kind": "plan", "nodes": [1], **keys}]
    return scenario_from(
        {"nodes": 4, "ledger": ledger, "workload": {"count": 2}, "stop": {"seconds": 1}, "liars": liars}
    )


def test_scenario_names_a_plan():
    report = run_seed(scenario(moves=["withhold frames=votes", "pay"]), 1).report
    assert report["liars"] == {"n01": "plan moves=[withhold frames=votes; pay]"}
    assert report["agreed"]


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({}, "is not a list of moves"),
        ({"moves": "pay"}, "'pay' is not a list of moves"),
        ({"moves": [{"move": "pay"}]}, "is not a list of moves"),
        ({"moves": ["withold"]}, "did you mean .withhold."),
        ({"moves": ["delay ms=3"]}, "`delay` has no key 'ms'"),
        ({"moves": ["delay by_ms=1 by_ms=2"]}, "has a key twice"),
        ({"moves": ["delay by_ms=-1"]}, "by_ms=-1 is invalid"),
        ({"moves": ["delay frames=prepare"]}, "frames=prepare is invalid; give all, consensus"),
        ({"moves": ["delay to=1,4"]}, "there is no node 4"),
        ({"moves": ["pay"], "ledger": "coins"}, "cannot pay on the ledger coins"),
    ],
)
def test_wrong_plan_is_refused_with_its_cause(keys, message):
    with pytest.raises(ScenarioError, match=message):
        scenario(**keys)
