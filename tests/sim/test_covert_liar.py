"""Tests that the liar `covert` tells each of its lies, and is not convicted."""

import pytest

from raclette.node.host import Delivered
from raclette.node.node import Node
from raclette.node.wire import ConsensusMessage, Status
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.liars import LiarSpec
from raclette.sim.liars.covert import Covert
from raclette.sim.simulate import simulate

pytestmark = pytest.mark.slow
LIAR, PAYMENTS = 3, 12


@pytest.fixture
def run(monkeypatch):
    """Return a function that gives a run's report, and (receiver's height, content) for each frame of the liar."""
    liar_ids, received = set(), []
    create, handle = Covert.__init__, Node.handle

    def created(liar, context):
        liar_ids.add(context.ids[context.index])
        create(liar, context)

    def watched(node, event):
        if isinstance(event, Delivered) and event.peer in liar_ids:
            received.append((node.chain.head.number, event.parcel.content))
        return handle(node, event)

    monkeypatch.setattr(Covert, "__init__", created)
    monkeypatch.setattr(Node, "handle", watched)

    def simulated(protocol, **lies):
        spec = LiarSpec.of("covert", **{"ahead_percent": 0, "withhold_percent": 0, **lies})
        load = Workload(count=PAYMENTS, interval=SECOND // 2)
        report = simulate(SimConfig(protocol, liars={LIAR: spec}, workload=load, duration=7 * SECOND))
        assert not report.violations
        return report, received

    return simulated


def messages_in(received):
    """Return the consensus messages that came directly, and not by gossip."""
    return [content.message for _, content in received if isinstance(content, ConsensusMessage) and not content.public]


def test_covert_liar_signs_its_votes_for_distant_rounds(run):
    _, received = run("hotstuff", ahead_percent=100, distance=1_000, copies=7)
    rounds = sorted({vote.round for vote in messages_in(received) if vote.kind == "vote" and vote.round > 1_000})
    assert rounds == list(range(rounds[0], rounds[0] + 7))


@pytest.mark.parametrize("protocol", ["pbft", "hotstuff", "simplex"])
def test_covert_liar_is_not_convicted_in_the_rounds_of_its_early_votes(run, protocol):
    report, _ = run(protocol, ahead_percent=100, distance=2, own_only=1)
    assert report.height > 2
    assert (report.evidence, sum(report.misbehaved.values())) == (0, 0)


def test_covert_liar_passes_on_no_signatures_of_others(run):
    _, received = run("hotstuff", own_only=1)
    assert {len({claim.author for claim in message.claims()}) for message in messages_in(received)} == {1}


def test_covert_liar_denies_a_link(run):
    _, received = run("pbft", denied_links=1)
    reports = {content.neighbours for _, content in received if isinstance(content, Status)}
    assert [(len(report.ids), report.all_but) for report in reports] == [(1, True)]


def test_covert_liar_falls_silent_at_its_height(run):
    report, received = run("pbft", silent_height=4)
    assert 3 <= max(head for head, _ in received) <= 4 < report.height
