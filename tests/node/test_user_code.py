"""Tests that a certificate decides a block's results where users' code gives different ones (spec/user-code.md)."""

import json
import lzma
from dataclasses import replace
from pathlib import Path

import pytest
from club import CAPITAL, Club, Clubs

from raclette.chain.archive import RESULTS_SUFFIX
from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.genesis import even_alloc
from raclette.chain.header import EMPTY_ROOT
from raclette.chain.presets import sample_key
from raclette.chain.receipt import Move
from raclette.chain.results import Results
from raclette.chain.storage_keys import HAS_STORAGE, code_key, slot_key, with_root
from raclette.chain.validator_registry import with_nodes
from raclette.engine.contract import Draft
from raclette.engine.effects import Accuse
from raclette.engine.events import BlockReceived
from raclette.ledgers.bank.account import encode_account
from raclette.ledgers.kit import sign_action
from raclette.node import result_requests
from raclette.node.health.health_facts import facts_of
from raclette.node.host import Drop
from raclette.node.sync.messages import GetBodies
from raclette.primitives.errors import StoreRefused
from raclette.primitives.units import MILLISECOND
from raclette.protocols.ballot.admission import DISPUTE_PERIOD, DISPUTED_MAX
from raclette.protocols.ballot.rules import extra_data
from raclette.protocols.mysticeti.sealed_branch import SealedBranch
from raclette.store.contract import Batch, Table

pytestmark = pytest.mark.slow
each_protocol = pytest.mark.parametrize("protocol", ["pbft", "hotstuff", "simplex", "mysticeti"])
ALL, NAME = (0, 1, 2, 3), ("name", CAPITAL)
STORED = json.loads(lzma.decompress((Path(__file__).parent / "club-0.26.json.xz").read_bytes()))


def assert_no_fork_or_blame(cluster):
    chains = [node.chain for node in cluster.nodes if node is not None]
    lowest = min(chain.finalized.number for chain in chains)
    assert len({chain.canonical(lowest).hash for chain in chains}) == 1
    assert not cluster.notes("fault") + cluster.notes("engine-restarted") + cluster.seen(Drop)
    assert not [problem for chain in chains for problem in chain.verify()]


@each_protocol
def test_outvoted_validator_takes_the_certified_results_and_votes_again(protocol):
    cluster = Clubs(protocol).start_on("older", 0, 1, 2).start_on("newer", 3)
    for number in range(5):
        cluster.settle(ALL, "name", f"{CAPITAL}{number}")
    assert cluster.value(3, "name") == f"{CAPITAL}4"
    assert {index for index, _ in cluster.notes("results-taken")} == {3}
    assert facts_of(cluster.node(3)).dispute is None
    cluster.crash(0)
    cluster.settle((1, 2, 3), "note")
    assert_no_fork_or_blame(cluster)


@each_protocol
def test_even_split_stops_the_chain_and_every_node_says_why(protocol):
    cluster = Clubs(protocol).start_on("older", 0, 1).start_on("newer", 2, 3)
    cluster.settle(ALL, "note")
    sent = cluster.send(0, *NAME)
    cluster.run(20_000)
    assert not any(cluster.is_final(index, sent) for index in ALL)
    assert all(sent.hex() in facts_of(cluster.node(index)).dispute.detail for index in ALL)
    assert_no_fork_or_blame(cluster)


def test_mysticeti_replica_that_changes_its_python_seals_no_second_branch():
    cluster = Clubs("mysticeti").start_on("older", 0, 1).start_on("newer", 2, 3)
    sent = cluster.send(0, *NAME)
    cluster.run(3_000)
    cluster.crash(1)
    cluster.start_on("newer", 1).run(20_000)
    assert not any(cluster.is_final(index, sent) for index in ALL)
    assert_no_fork_or_blame(cluster)


def test_mysticeti_finalises_the_sealed_branch_after_all_have_changed_their_python():
    cluster = Clubs("mysticeti").start_on("older", *ALL)
    cluster.keep = lambda sender, receiver, sent: sent.kind != "seal"
    sent = cluster.send(0, *NAME)
    cluster.run(500)
    assert not any(cluster.is_final(index, sent) for index in ALL)
    for index in ALL:
        cluster.crash(index)
    cluster.keep = lambda sender, receiver, sent: True
    cluster.start_on("newer", *ALL).settle(ALL, "note")
    assert {cluster.value(index, "name") for index in ALL} == {CAPITAL}


def test_sealed_branch_permits_no_second_block_of_a_number():
    cluster = Clubs("mysticeti").start_on("older", 0, 1).start_on("newer", 2, 3)
    cluster.send(0, *NAME)
    cluster.run(10_000)
    chain = cluster.node(0).chain
    ours, theirs = (sorted(cluster.node(i).chain.headers_beside(), key=lambda one: one.number) for i in (0, 2))
    for header in theirs:
        chain.add_decided(cluster.node(2).chain.block(header.hash), cluster.node(2).chain.results(header.hash))
    sealed = SealedBranch().with_seal(chain, chain.genesis, ours[1])
    assert sealed.with_seal(chain, chain.genesis, ours[0]) == sealed
    assert [sealed.with_seal(chain, chain.genesis, header) for header in theirs[:3]] == [None] * 3
    assert sealed.with_seal(chain, theirs[0], theirs[1]) is None
    assert (switched := sealed.with_seal(chain, theirs[0], theirs[2])) == (2, 3, theirs[2].hash)
    assert switched.with_seal(chain, theirs[0], theirs[1]) is None


@each_protocol
def test_new_node_follows_many_disputed_blocks_with_one_request_for_each(protocol):
    cluster = Clubs(protocol, observers=1).start_on("older", *ALL)
    for number in range(30):
        cluster.settle(ALL, "name", f"{CAPITAL}{number}")
    cluster.sent.clear()
    cluster.start_on("newer", 4).run(1_000)
    assert cluster.value(4, "name") == f"{CAPITAL}29"
    assert cluster.node(4).ledger.runs == 30
    assert sum(index == 4 and sent.kind.startswith("get-") for index, sent in cluster.sent) < 50
    assert_no_fork_or_blame(cluster)


def test_node_restores_its_own_blocks_without_running_the_ledger():
    cluster = Clubs("pbft", replicas=1).start_on("older", 0)
    cluster.settle([0], *NAME)
    cluster.crash(0, keep=1_000)
    cluster.start_on("newer", 0)
    assert (cluster.value(0, "name"), cluster.node(0).ledger.runs) == (CAPITAL, 0)
    assert_no_fork_or_blame(cluster)


def test_check_of_the_database_reads_the_results_of_settled_blocks():
    cluster = Clubs("pbft", replicas=1).start_on("older", 0)
    cluster.settle([0], *NAME)
    chain = cluster.node(0).chain
    chain.flush()
    cluster.stores[0].write(Batch((Table.RECEIPTS, chain.head.hash + RESULTS_SUFFIX, b"junk")))
    assert RESULTS_SUFFIX.hex() in next(iter(chain.verify()))


def test_node_whose_ledger_has_lost_an_action_is_not_called_damaged():
    class Edited(Club):
        def do_name(self, book, who, text, more):
            pass

    cluster = Clubs("pbft", replicas=1).start_on("older", 0)
    cluster.settle([0], *NAME)
    cluster.crash(0, keep=1_000)
    with pytest.raises(StoreRefused, match="restore the former code"):
        cluster.start_on("older", 0, kind=Edited).value(0, "name")


def test_action_that_never_ends_here_is_run_once_for_equal_useless_answers(monkeypatch):
    class Endless(Club):
        def do_note(self, book, who):
            self.runs += 1
            while True:
                pass

    cluster = Clubs("pbft", observers=1).start_on("older", *ALL)
    cluster.settle(ALL, "note")
    with monkeypatch.context() as patch:
        patch.setattr(result_requests, "encoded_results", lambda chain, block_hash: b"")
        cluster.start_on("older", 4, kind=Endless).run(70_000)
    assert cluster.node(4).ledger.runs == 2  # the block's validation, and the run that guesses a success
    cluster.run_until(lambda: len(cluster.heads()) == 1)


def adding(writes):
    return lambda true: true._replace(changes=true.changes | writes).encode()


def with_stub_root(true):
    account = next(key for key in true.changes if len(key) == 20)
    return adding({account: with_root(true.changes[account], HAS_STORAGE)})(true)


FORGERIES = {
    "another value": adding({b"\x05name": b"1"}),
    "code": adding({code_key(bytes(32)): b"poison"}),
    "slot": adding({slot_key(bytes(20), 1): b"poison"}),
    "stub root": with_stub_root,
    "idle deletion": adding({b"\x05absent": None}),
    "no writes": lambda true: Results(true.receipts, {}).encode(),
    "failure": lambda true: Results(tuple(one._replace(succeeded=False) for one in true.receipts)).encode(),
    "move": lambda true: true._replace(
        receipts=tuple(one._replace(moves=(Move(0, bytes(20), bytes(20), 5),)) for one in true.receipts)
    ).encode(),
    "junk": lambda true: b"junk",
    "nothing": lambda true: b"",
}


@pytest.mark.parametrize("forgery", FORGERIES)
def test_node_takes_nothing_false_from_forged_results(forgery, monkeypatch):
    cluster = Clubs("pbft").start_on("older", 0, 1, 2).start_on("newer", 3)
    answers, honest = [], result_requests.encoded_results

    def serve(chain, block_hash):
        answers.append(chain)
        return FORGERIES[forgery](chain.results(block_hash)) if len(answers) == 1 else honest(chain, block_hash)

    monkeypatch.setattr(result_requests, "encoded_results", serve)
    cluster.settle(ALL, *NAME)
    block_hash = cluster.node(0).chain.head.hash
    assert answers
    assert cluster.node(3).chain.results(block_hash) == cluster.node(0).chain.results(block_hash)
    assert_no_fork_or_blame(cluster)


@pytest.mark.parametrize(("old", "new"), [(None, "code"), (None, "storage"), ("storage", None), ("code", "plain")])
def test_writes_to_a_contract_prove_nothing_since_its_other_keys_may_be_left_out(old, new):
    plain = encode_account(1, 0)
    records = {None: None, "plain": plain, "code": plain[:-32] + b"\1" * 32, "storage": with_root(plain, b"\2" * 32)}
    assert EMPTY_ROOT in plain
    assert Results((), {bytes(20): records[new]}).provable({bytes(20): records[old]}).changes is None


def test_silent_peer_delays_the_results_by_one_turn():
    cluster = Clubs("pbft").start_on("older", 0, 1, 2).start_on("newer", 3)
    cluster.keep = lambda sender, receiver, sent: (sender, sent.kind) != (0, "bodies")
    for number in range(3):
        cluster.send(0, "name", f"{CAPITAL}{number}")
        cluster.run(100 if number else 700)
        assert cluster.value(3, "name") == f"{CAPITAL}{number}"


@each_protocol
def test_no_node_takes_the_results_of_a_block_without_a_certificate(protocol):
    class Forger(Club):
        def execute(self, context, transactions, state, *, strict):
            if not strict:
                state.set(b"\x05stolen", b"1")
            return super().execute(context, transactions, state, strict=strict)

    cluster = Clubs(protocol).start_on("older", 0, kind=Forger).start_on("older", 1, 2, 3)
    for _ in range(6):
        cluster.settle(ALL, "note")
    assert {cluster.value(index, "stolen") for index in ALL} == {None}
    assert {index for index, _ in cluster.notes("results-taken")} <= {0}
    assert_no_fork_or_blame(cluster)


def test_ballot_executes_few_disputed_candidates_of_one_peer_at_a_time():
    cluster = Clubs("ballot", replicas=1, observers=1)
    alloc = with_nodes(even_alloc(4, 1_000), [cluster.signers[0].public_key])
    cluster.genesis = replace(cluster.genesis, protocol_parameters={"initial_difficulty": 1}, alloc=alloc)
    cluster.start_on("older", 0, 1)
    voter, liar, now_ms = cluster.node(0), cluster.node(1), cluster.now // MILLISECOND
    action = sign_action(sample_key(9), chain_id=cluster.genesis.chain_id, nonce=0, action=["note"])
    extra = extra_data(liar.node_id, now_ms)
    block = liar.chain.build(liar.chain.head, Draft(now_ms // 1_000, extra_data=extra, transactions=(action,)))
    for number in range(100):
        false = Block(replace(block.header, state_root=number.to_bytes(32)), block.transactions)
        effects = voter.engine.handle(BlockReceived(cluster.now, liar.node_id, false, b""))
        assert not any(isinstance(effect, Accuse) for effect in effects)
    assert voter.ledger.runs == DISPUTED_MAX
    voter.engine.handle(BlockReceived(cluster.now + DISPUTE_PERIOD, liar.node_id, block, b""))
    assert voter.chain.header(block.hash) is not None


def with_stored_validator(name):
    """Return a cluster whose validator has a database of 0.26 on Python 3.11, with a division and a refused label."""
    cluster, batch = Clubs("pbft", replicas=1, observers=1), Batch()
    for table, key, value in STORED[name]:
        batch.put(Table(table), bytes.fromhex(key), bytes.fromhex(value))
    cluster.stores[0].write(batch)
    return cluster


@pytest.mark.parametrize("has_results", [True, False])
def test_chain_of_an_older_python_opens_and_a_new_node_follows_it(has_results, monkeypatch):
    cluster = with_stored_validator("equal writes").start_on(None, 0)
    assert cluster.node(0).chain.results(cluster.node(0).chain.head.hash).changes
    if not has_results:  # as for the blocks below its base
        monkeypatch.setattr(Chain, "results", lambda chain, one: Results(chain.executed(one).receipts))
    cluster.start_on(None, 1).run_until(lambda: len(cluster.heads()) == 1)
    assert [cluster.value(1, key) for key in ("quotient", "label")] == [STORED["quotient"], None]
    assert len(cluster.notes("results-taken")) == 2
    assert_no_fork_or_blame(cluster)


def test_node_derives_the_writes_of_an_older_release_from_undo_records():
    cluster = Clubs("pbft", replicas=1, observers=1).start_on("older", 0)
    cluster.settle([0], *NAME)
    cluster.settle([0], "name", "later")
    cluster.node(0).chain.flush()
    forget_results(cluster.stores[0])
    cluster.start_on("newer", 1).run_until(lambda: len(cluster.heads()) == 1)
    assert len(cluster.notes("results-taken")) == 1
    request = GetBodies(1, (), results_of=cluster.node(0).chain.head.hash)
    assert [cluster.node(index).sync.lookups(request) > 1_000 for index in (0, 1)] == [True, False]


def forget_results(store):
    batch = Batch()
    batch.delete_all(Table.RECEIPTS, [key for key, _ in store.scan(Table.RECEIPTS) if key.endswith(RESULTS_SUFFIX)])
    store.write(batch)


@pytest.mark.parametrize("protocol", ["pbft", "hotstuff", "simplex"])  # an older `mysticeti` has no side blocks
def test_validator_of_an_older_release_takes_the_results_of_a_proposal_that_it_has_stored(protocol):
    cluster = Clubs(protocol).start_on("older", *ALL)
    sent = cluster.send(0, *NAME)
    for _ in range(1_000):
        if not any(cluster.node(3).chain.headers_beside()):
            cluster.run(1)
    forget_results(cluster.stores[3])
    cluster.crash(3, keep=1_000)
    cluster.start_on("newer", 3).run_until(lambda: cluster.is_final(3, sent))
    assert_no_fork_or_blame(cluster)


def test_side_block_without_results_is_dropped_with_its_descendants():
    cluster = Clubs("mysticeti").start_on("older", 0, 1).start_on("newer", 2, 3)
    cluster.send(0, *NAME)
    cluster.run(3_000)
    chain, batch = cluster.node(0).chain, Batch()
    lowest, *higher = chain.headers_beside()
    batch.delete(Table.RECEIPTS, lowest.hash + RESULTS_SUFFIX)
    cluster.stores[0].write(batch)
    chain.store_missing_results()
    assert higher
    assert not any(chain.headers_beside())


def test_recent_block_of_an_older_release_with_other_writes_is_not_called_damaged():
    cluster = with_stored_validator("other writes")
    with pytest.raises(StoreRefused, match="no longer reproduces block 3"):
        cluster.start_on(None, 0)
