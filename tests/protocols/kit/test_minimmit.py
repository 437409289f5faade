"""Tests of stated thresholds, and of the kit's example that has them."""

from pathlib import Path

import pytest
from typer.testing import CliRunner

from raclette.cli.app import app
from raclette.engine.events import Received
from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.lab.hunt.tactics import TACTICS
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS, Protocol
from raclette.protocols.kit import example
from raclette.protocols.kit.examples import minimmit
from raclette.protocols.kit.examples.minimmit import Minimmit, Notarisation, Nullify, Parameters, Vote
from raclette.protocols.outage import tolerance
from raclette.protocols.terms.history import Term
from raclette.protocols.terms.record import TermRecord
from raclette.sim.harness.checker import omitting
from raclette.sim.harness.world import EngineWorld

BLOCK, OTHER = bytes(31) + b"\x01", bytes(31) + b"\x02"


@pytest.fixture(autouse=True)
def _protocols(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(PROTOCOLS, "minimmit", Protocol("minimmit", own=minimmit))
    monkeypatch.setitem(PROTOCOLS, "example", Protocol("example", own=example))


def validators(count):
    return ["0x" + replica_id(number).hex() for number in range(count)]


def world_of(factory=Minimmit):
    world = EngineWorld(factory, {"validators": validators(6)}, [replica_id(number) for number in range(6)])
    world.delay = (100, 100)
    world.start()
    return world


def signed(world, author, word):
    return world[author].engine.codec.sign(word, world[author].engine.signer)


def receive(world, *messages):
    for message in messages:
        world[0].handle(Received(world.now, world.ids[1], message))


def command(line, code=0):
    done = CliRunner().invoke(app, line.split())
    assert done.exit_code == code, done.output
    return " ".join(done.output.split())


@pytest.mark.parametrize(("seats", "faults", "quorum"), [(4, 0, 4), (6, 1, 5), (10, 1, 9), (11, 2, 9)])
def test_committee_and_warnings_follow_the_stated_thresholds(seats, faults, quorum):
    parameters = Parameters(validators=validators(seats))
    committee = parameters.committee(1)
    assert (committee.faults, committee.quorum, PROTOCOLS["minimmit"].liars(seats)) == (faults, quorum, faults)
    assert bool(list(parameters.cautions())) == bool(tolerance(parameters, [1] * seats).warning) == (faults == 0)


@pytest.mark.parametrize("stated", [(2, 4), (1, 3), (1, 6), (-1, 5)])
def test_committee_refuses_thresholds_out_of_range(stated, monkeypatch):
    monkeypatch.setattr(Parameters, "faults_and_quorum", staticmethod(lambda seats: stated))
    with pytest.raises(ConfigError, match="accepted are 0 to 1 faults, and a quorum from 4"):
        Parameters(validators=validators(6)).committee(1)


def test_a_peers_record_of_a_size_without_thresholds_is_refused_in_order(monkeypatch):
    monkeypatch.setattr(Parameters, "faults_and_quorum", staticmethod(lambda seats: (1, seats - 1)))
    ids = tuple(map(replica_id, range(6)))
    term = Term(PROTOCOLS["minimmit"], TermRecord(0, bytes(32), ids, (1,) * 6, b"{}"), world_of().genesis, 1)
    small = TermRecord(1, term.id, ids[:2], (1, 1), b"{}")
    assert "proposed" in term.shortfall(small, ids[1:])
    with pytest.raises(ConfigError, match="for 2 seats"):
        term.check_parameters(small)


def test_host_does_not_batch_votes_under_stated_thresholds():
    world = world_of(type("WithoutHandler", (Minimmit,), {"on_vote": None}))
    assert world[0].engine.ballot(signed(world, 1, Vote(1, BLOCK))) is None


@pytest.mark.parametrize(("protocol", "delays"), [("minimmit", 2), ("pbft", 3)])
def test_minimmit_decides_one_message_delay_before_pbft(protocol, delays):
    world = world_of(PROTOCOLS[protocol].make)
    world.submit(b"pay bob")
    world.run_for(100 * delays - 50)
    assert {replica.height for replica in world.alive} == {0}
    world.run_for(100)
    assert {replica.height for replica in world.alive} == {1}


def test_notarisation_needs_three_authors_of_one_vote():
    world = world_of()
    first, second, third = (signed(world, author, Vote(1, BLOCK)) for author in (1, 2, 3))
    unfit = (second, signed(world, 3, Vote(1, OTHER)), signed(world, 3, Vote(2, BLOCK)))
    receive(world, Notarisation(()), *(Notarisation((first, second, vote)) for vote in unfit))
    assert world[0].engine.round == 1
    receive(world, Notarisation((first, second, third)))
    assert (world[0].engine.round, world[0].engine.said(Vote).block_hash) == (2, BLOCK)


def test_voter_nullifies_only_when_three_seats_dissent():
    world = world_of()
    world[0].engine.vote(1, BLOCK)
    receive(world, signed(world, 1, Vote(1, OTHER)), signed(world, 1, Nullify(1)), signed(world, 2, Nullify(1)))
    assert world[0].engine.said(Nullify) is None
    receive(world, signed(world, 3, Vote(1, OTHER)))
    assert world[0].engine.said(Nullify).round == 1


@pytest.mark.slow
@pytest.mark.parametrize("tactic", ["rivals", "phases", "twins"])
def test_hunt_draws_the_sizes_that_a_protocol_needs(tactic):
    for protocol, sizes in {"pbft": {4, 5, 7}, "example": {4, 5, 6, 7}, "minimmit": {6, 7, 8, 9}}.items():
        assert {TACTICS[tactic].draw(protocol, seed).nodes for seed in range(100)} == sizes


@pytest.mark.slow
def test_copy_is_short_and_passes_the_exam_with_six_replicas():
    command("new protocol swift --like minimmit")
    assert len(Path("swift.py").read_text().partition("# The steps of the safety proof")[0].splitlines()) < 250
    told = command("exam swift")
    assert "ok: 6 engines agree" in told
    assert "ok: the protocol's invariants hold when one replica is Byzantine" in told
    assert "--nodes 6" in command("demo --protocol swift", 2)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "right", "wrong"),
    [
        ("nullifies_voted", "(is_late and self.is_undecided(round))", "is_late"),
        ("any_parent", "proposal.header.parent_hash in parents", "True"),
    ],
)
def test_hunt_finds_the_fork_of_a_planted_mistake(name, right, wrong):
    command(f"new protocol {name} --like minimmit")
    file, forks = Path(f"{name}.py"), TACTICS["forks"]
    file.write_text(file.read_text().replace(right, wrong))
    breaches = (breach for seed in range(200) for breach in forks.run(forks.draw(name, seed)).breaches)
    with omitting(["lemmas"]):  # a broken lemma would end the run before the fork
        assert any(breach.checker == "agreement" for breach in breaches)


def test_request_for_an_abandoned_block_ends_when_its_round_is_final():
    world = world_of()
    engine = world[0].engine
    engine.header_of(BLOCK, signed(world, 1, Vote(1, BLOCK)))
    engine.header_of(OTHER, signed(world, 1, Vote(2, OTHER)))
    world.submit(b"pay bob")
    world.run_for(300)
    assert (engine.round_of(engine.final), list(engine.wanted)) == (1, [OTHER])
