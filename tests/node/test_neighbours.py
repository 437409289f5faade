"""Tests of message relaying between validators that have no direct link, based on the link lists they exchange."""

import pytest
from cluster import Cluster

from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.consensus.bridge_routes import OVERDUE_AFTER
from raclette.node.consensus.neighbours import Neighbourhood
from raclette.node.host import Connected, Disconnected, Transmit
from raclette.node.peers.links import Links
from raclette.node.wire import Frame, Neighbours, encode_status
from raclette.primitives.units import MILLISECOND

IDS = tuple(bytes([number]) * 32 for number in range(1, 11))
EVERYBODY = Neighbours(frozenset(), all_but=True)


def seen_by(me: int, lacks: dict[int, set[int]], *, silent: frozenset[int] = frozenset()) -> Neighbourhood:
    """What validator `me` knows of ten, linked with each other but for those that `lacks` names (both ways)."""
    links = Links(IDS[me])
    found = Neighbourhood(links)
    for peer in range(len(IDS)):
        if peer != me and peer not in lacks.get(me, set()):
            links.up(IDS[peer])
    for peer in range(len(IDS)):
        if IDS[peer] in links and peer not in silent:
            found.set_report(
                IDS[peer], Neighbours(frozenset(IDS[other] for other in lacks.get(peer, set())), all_but=True)
            )
    return found


def test_full_mesh_needs_no_relays() -> None:
    for me in range(len(IDS)):
        found = seen_by(me, {})
        assert not any(found.receivers(author, IDS) for author in IDS)


def test_missing_link_gets_f_plus_one_relays() -> None:
    lacks = {0: {1}, 1: {0}}
    bridges = [me for me in range(2, 10) if seen_by(me, lacks).receivers(IDS[0], IDS) == (IDS[1],)]
    assert len(bridges) == 4  # ten validators may have three liars
    assert all(seen_by(me, lacks).receivers(IDS[1], IDS) == (IDS[0],) for me in bridges)


def test_missing_link_is_bridged_if_only_one_end_reports_it() -> None:
    """The other end's report has not arrived."""
    lacks = {0: {1}, 1: {0}}
    bridges = [me for me in range(2, 10) if seen_by(me, lacks, silent=frozenset({1})).receivers(IDS[0], IDS)]
    assert len(bridges) == 4


def test_messages_of_non_validators_are_not_relayed() -> None:
    found = seen_by(5, {0: {1}, 1: {0}})
    assert found.receivers(bytes(32), IDS) == ()


def test_reach_includes_validators_behind_a_relay() -> None:
    """Nine of ten validators have a single neighbour; reach shrinks when that neighbour loses its links."""
    boot_node = {me: set(range(1, 10)) - {me} for me in range(1, 10)}
    assert len(seen_by(4, boot_node).reach(IDS)) == 9
    alone = {0: set(range(1, 10)) - {4}, 4: set(range(1, 10)) - {4}}
    assert seen_by(4, alone).reach(IDS) == (IDS[0],)


def test_link_list_supports_inclusion_and_exclusion() -> None:
    assert EVERYBODY.include(IDS[3])
    assert not Neighbours(frozenset({IDS[3]}), all_but=True).include(IDS[3])
    assert Neighbours(frozenset({IDS[3]})).include(IDS[3])
    assert not Neighbours(frozenset({IDS[3]})).include(IDS[4])


def test_relay_that_strips_the_body_does_not_suppress_the_proposal() -> None:
    """The primary and replica 3 have no link. Replica 1 is Byzantine: it relays first and does not vote."""
    cluster = Cluster(accounts=20).start()
    for index, other in ((0, 3), (3, 0)):
        cluster._do(index, cluster.node(index).handle(Disconnected(cluster.now, cluster.signers[other].public_key)))
    cluster.run(2 * OVERDUE_AFTER // MILLISECOND)
    lied = []

    def race(sender: int, receiver: int, sent: Transmit) -> bool:
        if sender == 0 and sent.kind == "pre-prepare":
            frame = Frame.FromString(sent.frame)
            frame.engine.ClearField("body")
            lied.append(receiver)
            for honest in (2, 3):
                cluster.inject(honest, 1, frame.SerializeToString())
        return sender != 1

    cluster.keep = race
    (raw,) = sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20)
    cluster.submit(0, raw)
    cluster.run(500)
    assert lied
    assert [cluster.node(index).chain.finalized.number for index in (0, 2, 3)] == [1, 1, 1]


def test_early_copy_from_a_non_validator_does_not_keep_a_vote_from_being_relayed() -> None:
    cluster = Cluster(observers=1).start()
    for index, other in ((2, 3), (3, 2)):
        cluster._do(index, cluster.node(index).handle(Disconnected(cluster.now, cluster.signers[other].public_key)))
    cluster.run(2 * OVERDUE_AFTER // MILLISECOND)
    votes = []

    def race(sender: int, receiver: int, sent: Transmit) -> bool:
        if sender == 2 and sent.kind == "prepare":
            votes.append(sent.frame)
            cluster.inject(receiver, 4, sent.frame)
        return True

    cluster.keep = race
    cluster.submit(0, *sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20))
    cluster.run(100)
    assert {index for index, sent in cluster.sent if sent.frame == votes[0]} == {0, 1, 2}


class Watched(tuple):
    """Validators that count how often they are scanned."""

    scans = 0

    def __iter__(self):
        self.scans += 1
        return super().__iter__()

    def __contains__(self, item: object) -> bool:
        self.scans += 1
        return super().__contains__(item)


@pytest.mark.parametrize("absent", [0, 1])
def test_statuses_and_links_cause_no_scan_of_the_validators(absent: int, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(7).start(*range(7 - absent)).run(2 * OVERDUE_AFTER // MILLISECOND)
    node = cluster.node(0)
    validators = Watched(node.engine.validators())
    monkeypatch.setattr(node.engine, "validators", lambda: validators)
    own = node.sync.own_status()
    for first in range(5):
        cluster.inject(0, 1, encode_status(own._replace(first=first)))
    node.handle(Disconnected(cluster.now, cluster.node(1).node_id))
    node.handle(Connected(cluster.now, cluster.node(1).node_id))
    assert validators.scans == 0
    assert len(node.routes.missing()) == absent
