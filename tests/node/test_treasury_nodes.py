"""Tests of a treasury on whole nodes: pooled transactions that became invalid, lies, crashes, reorganisations."""

from dataclasses import replace

import pytest
from cluster import Cluster
from test_joined_node import join, stop

from raclette.chain.genesis import make_genesis_block
from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import MempoolLimits
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.chain.trie.bulk import root_of_state
from raclette.exams.ledger.equivalence import Plan
from raclette.lab.hunt.reorganisations.world import Fixture, NodeSubject, builder_of
from raclette.ledgers.community.treasury.actions import RESERVE, encode_action
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, Change
from raclette.node.host import Flush, Noted
from raclette.node.pool.relayed_transactions import WORTHLESS_MAX
from raclette.node.pool.transactions import OLDER_STATES
from raclette.node.wire import encode_transactions
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import SECOND
from raclette.store.memory import MemoryStore

pytestmark = pytest.mark.slow

ADMIN, TREASURER, OLD, NEW, TICKET = map(sample_key, range(5))
OBSERVER, WAIT_S = 4, 5
PROTOCOLS = pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])


class Town(Cluster):
    """Four validators and an observer, with 100 wei in the reserve."""

    def __init__(self, protocol="pbft"):
        super().__init__(observers=1, accounts=3, protocol=protocol)
        labels = {"name": "Town", "currency": "Taler", "symbol": "T", "decimals": 18, "recoverySeconds": WAIT_S}
        admin, treasurer, reserve = map(checksum_address, (ADMIN.address, TREASURER.address, RESERVE))
        parameters = {"treasury": labels, "permissions": {"admin": [admin], "send": "alloc", "issue": [treasurer]}}
        alloc = {**self.genesis.alloc, reserve: {"balance": "100"}}
        self.genesis = replace(self.genesis, ledger="community", ledger_parameters=parameters, alloc=alloc)
        self.start().run(100)

    def ask(self, path, key, index=0):
        node = self.node(index)
        return node.ledger.query(path, [key.address], node.chain.state(node.chain.head.hash))

    def sign(self, key, to, ahead=0, **fields):
        nonce = self.ask("nonce", key) + ahead
        return sign_transaction(key, chain_id=self.genesis.chain_id, nonce=nonce, to=to, **fields)

    def act(self, key, *action):
        return self.sign(key, RESERVE, data=encode_action(*action))

    def revocation(self, name, key):
        return self.sign(ADMIN, PERMISSIONS_ADDRESS, data=Change(False, (name,), (key.address,)).encode())

    def commit(self, raw, index=0):
        self.submit(index, raw)
        name = self.node(index).decode(raw).hash
        self.run_until(lambda: all(node.view.locate(name) for node in self.nodes if node))

    def due_claim(self):
        self.commit(self.act(ADMIN, "recover", OLD.address, NEW.address))
        self.run(1_000 * (WAIT_S + 1))
        return self.act(NEW, "claim", OLD.address, NEW.public_key)

    def relay(self, is_on):
        self.keep = lambda sender, receiver, sent: is_on or sent.kind != "transactions"

    def notes(self, what):
        return {note.detail["reason"] for note in self.seen(Noted) if note.what == what}

    def pooled(self):
        return [len(node.mempool) for node in self.nodes]


RACES = {
    "account-moved": lambda town: (town.sign(TREASURER, OLD.address, value=1), town.due_claim()),
    "not-a-member": lambda town: (town.sign(TREASURER, OLD.address, value=1), town.revocation("send", OLD)),
    "not-permitted": lambda town: (town.act(TREASURER, "issue", 1), town.revocation("issue", TREASURER)),
    "reserve-empty": lambda town: (town.act(TREASURER, "issue", 1), town.act(ADMIN, "issue", 100)),
}


def assert_quiet(town):
    """Check that nodes agree, have nothing pooled, blame no peer, and write no further vote."""
    writes = len(town.run(3_000).seen(Flush))
    assert len(town.run(15_000).seen(Flush)) == writes
    assert (town.pooled(), len(town.heads()), town.notes("fault")) == ([0] * 5, 1, set())


@pytest.mark.parametrize("reason", RACES)
def test_loser_of_a_race_frees_its_nonce_at_once(reason):
    town = Town()
    loser, winner = RACES[reason](town)
    town.relay(False)
    for index in (1, 2, OBSERVER):
        town.submit(index, loser)
    town.commit(winner)
    town.relay(True)
    assert town.notes("transaction-dropped") == {reason}
    town.commit(town.sign(TREASURER, ADMIN.address, value=1), OBSERVER)
    assert_quiet(town)


@PROTOCOLS
def test_join_that_expires_on_its_way_fails_in_a_block(protocol):
    town = Town(protocol)
    town.commit(town.act(ADMIN, "invite", 1, town.now // SECOND + 5, TICKET.address))
    town.run(3_000)
    town.submit(OBSERVER, town.act(TICKET, "join", NEW.address))
    town.sleep(3 * SECOND)
    town.run_until(lambda: town.ask("nonce", TICKET) == 1, 5_000)
    assert town.ask("member", NEW)["status"] == "new"
    with pytest.raises(Refused, match="expired"):
        town.submit(0, town.act(TICKET, "join", NEW.address))
    assert_quiet(town)


@PROTOCOLS
def test_claim_from_a_node_with_a_fast_clock_fails_and_can_be_repeated(protocol):
    town = Town(protocol)
    town.commit(town.act(ADMIN, "recover", OLD.address, NEW.address))
    claim = (NEW, "claim", OLD.address, NEW.public_key)
    with pytest.raises(Refused, match="waiting time ends"):
        town.submit(0, town.act(*claim))
    town.inject(1, OBSERVER, encode_transactions([town.act(*claim)]))
    assert_quiet(town)
    assert (town.ask("nonce", NEW), town.ask("member", NEW)["status"]) == (1, "new")
    town.commit(town.act(*claim), OBSERVER)
    assert town.ask("member", NEW)["status"] == "member"


def test_peer_is_not_penalised_for_payments_to_an_account_that_just_moved():
    town = Town()
    town.commit(town.due_claim())
    for _ in range(OLDER_STATES + 2):
        town.commit(town.sign(ADMIN, ADMIN.address))
    town.run(15_000)  # until the peer's status names the new head
    raws = [town.sign(TREASURER, OLD.address, ahead, value=1) for ahead in range(WORTHLESS_MAX + 100)]
    for start in range(0, len(raws), 100):
        town.inject(0, 1, encode_transactions(raws[start : start + 100]))
    assert_quiet(town)


def test_many_payments_to_a_moved_account_cause_no_view_change():
    town = Town()
    claim = town.due_claim()
    town.relay(False)
    for ahead in range(100):
        for index in (1, 2):
            town.submit(index, town.sign(TREASURER, OLD.address, ahead, value=1))
    town.commit(claim)
    town.relay(True)
    assert_quiet(town)


def test_validators_replace_a_leader_that_lets_a_member_issue():
    town = Town()
    town.node(0).ledger.permission_rules.allows = lambda name, subject, state: True
    town.submit(0, town.act(OLD, "issue", 100))
    town.run(100)
    assert (0, "pre-prepare") in {(index, sent.kind) for index, sent in town.sent}
    town.submit(1, town.act(TREASURER, "issue", 100))
    town.run_until(lambda: town.ask("nonce", TREASURER, OBSERVER) == 1)
    assert town.ask("balance", TREASURER, OBSERVER) == town.ask("balance", OLD, OBSERVER) + 100


@pytest.mark.parametrize("after_ms", range(5))
def test_claim_survives_a_power_cut_of_all_nodes(after_ms):
    town = Town()
    balance = town.ask("balance", OLD)
    town.submit(1, town.due_claim())
    town.run(after_ms)
    for index in range(5):
        town.crash(index)
    town.start().run_until(lambda: all(town.ask("balance", NEW, index) == balance for index in range(5)))
    assert town.ask("member", OLD)["status"] == "retired"
    assert_quiet(town)


def test_node_that_joins_by_snapshot_completes_a_recovery():
    town = Town()
    stop(town, OBSERVER)
    town.commit(town.act(TREASURER, "issue", 5))
    claim = town.due_claim()
    join(town, OBSERVER, 0)
    town.commit(claim, OBSERVER)
    assert town.ask("member", OLD, OBSERVER)["successor"] == checksum_address(NEW.address)
    assert_quiet(town)


def test_reorganisation_replaces_a_claim_by_a_refusal_and_back():
    town = Town()
    ledger, decode = town.node(0).ledger, town.node(0).decode
    genesis = replace(town.genesis, protocol="nakamoto", protocol_parameters={"reward": 0})
    clients = (decode(town.sign(ADMIN, ADMIN.address)),)
    fixture = Fixture(genesis, *make_genesis_block(genesis, ledger, root_of_state), clients, decode)
    builder = builder_of(fixture, ChainLimits())
    node = NodeSubject(fixture, ChainLimits(), MempoolLimits(), MemoryStore())

    def child(parent, *action):
        block = builder.build(parent, Plan(parent.header.timestamp + WAIT_S), [decode(town.act(*action))])
        node.offer(block)
        return block

    proposed = child(fixture.first, ADMIN, "recover", OLD.address, NEW.address)
    claimed, refused = child(proposed, NEW, "claim", OLD.address, NEW.public_key), child(proposed, OLD, "refuse")
    for head, owner in ((claimed, NEW), (refused, OLD), (claimed, NEW)):
        node.adopt(head.hash)
        node.sweep()
        balance = ledger.query("balance", [owner.address], node.chain.state(node.chain.head.hash))
        assert (balance, len(node.pool)) == (town.ask("balance", OLD), 0)
