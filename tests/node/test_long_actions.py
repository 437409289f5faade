"""Tests that long actions of a custom ledger hold up no turn of a node, and that a refused one is not run again."""

from collections import Counter
from dataclasses import replace

import pytest
from cluster import Cluster

from raclette.chain.presets import sample_key
from raclette.ledgers.kit import OwnLedger, sign_action
from raclette.ledgers.step_budget import FORGET_INTERVAL
from raclette.node.wire import encode_transactions
from raclette.primitives.errors import Refused

pytestmark = pytest.mark.slow

STEPS_MAX = 100_000
# Rounds of the loop in `Lottery` that use up the limit, and fewer.
ROUNDS_MAX = STEPS_MAX // 2
LONG = ROUNDS_MAX * 3 // 4
MANY = range(1, 9)
OBSERVER = 4


class Lottery(OwnLedger):
    """Counts the runs of each action, and the rounds of each of its node's turns."""

    name = "lottery"
    steps_max = STEPS_MAX

    def __init__(self, chain_id):
        super().__init__(chain_id)
        self.runs, self.turns = Counter(), [0]

    def on_node_turn(self, now):
        super().on_node_turn(now)
        self.turns.append(0)

    def do_draw(self, book, who, rounds):
        self.runs[who, rounds] += 1
        turns = self.turns
        for _ in range(book.get("rounds", 0) if rounds == "stored" else int(rounds)):
            turns[-1] += 1

    def do_store(self, book, who, rounds):
        book["rounds"] = int(rounds)


def started(protocol="pbft"):
    cluster = Cluster(observers=1, protocol=protocol)
    cluster.genesis = replace(cluster.genesis, ledger="lottery")
    for index in range(len(cluster.nodes)):
        cluster.more = {"ledger": Lottery(cluster.genesis.chain_id)}
        cluster.start(index)
    return cluster.run(100)


def signed(cluster, account, nonce, argument, name="draw"):
    return sign_action(
        sample_key(account), chain_id=cluster.genesis.chain_id, nonce=nonce, action=[name, str(argument)]
    )


def await_inclusion(cluster, raw, ms=1_000):
    wanted = cluster.node(0).decode(raw).hash
    cluster.run_until(lambda: all(node.chain.locate(wanted) for node in cluster.nodes), ms)


def longest_turn(cluster):
    return max(max(node.ledger.turns) for node in cluster.nodes)


def pooled(cluster):
    return [len(node.mempool) for node in cluster.nodes]


def test_node_runs_refused_action_once():
    cluster = started()
    endless = signed(cluster, 0, 1, 10**15)
    cluster.submit(OBSERVER, endless)
    cluster.submit(OBSERVER, signed(cluster, 0, 0, 1))
    cluster.run(30_000)
    with pytest.raises(Refused, match="needs more than 100,000 steps"):
        cluster.submit(0, endless)
    cluster.inject(1, 2, encode_transactions([endless]))
    cluster.run(60_000)
    for node in cluster.nodes:
        assert [count for (_, rounds), count in node.ledger.runs.items() if rounds != "1"] == [1]
    assert pooled(cluster) == [0] * 5


def test_node_admits_refused_action_later_if_the_state_lets_it_end():
    cluster = started()
    draw = signed(cluster, 1, 0, "stored")
    for nonce, rounds in enumerate((10**15, 3)):
        cluster.submit(0, store := signed(cluster, 0, nonce, rounds, "store"))
        await_inclusion(cluster, store)
        with pytest.raises(Refused, match="needs more than"):
            cluster.submit(0, draw)
    cluster.sleep(FORGET_INTERVAL)
    cluster.submit(0, draw)
    await_inclusion(cluster, draw)


def test_accepted_action_survives_a_state_in_which_it_is_endless():
    cluster = started()
    draw = signed(cluster, 0, 1, "stored")
    for raw in (draw, signed(cluster, 0, 0, 10**15, "store")):
        cluster.submit(0, raw)
    cluster.run(25_000)
    cluster.submit(0, store := signed(cluster, 1, 0, 3, "store"))
    await_inclusion(cluster, store)
    cluster.sleep(FORGET_INTERVAL)
    await_inclusion(cluster, draw, 120_000)


def behind_missing_nonces(cluster):
    for nonce, rounds in ((1, 10**15), (0, 1)):
        cluster.inject(0, OBSERVER, encode_transactions([signed(cluster, one, nonce, rounds) for one in MANY]))


def in_one_frame(cluster):
    for index in range(OBSERVER):
        cluster.inject(index, OBSERVER, encode_transactions([signed(cluster, one, 0, 10**15) for one in MANY]))


def behind_a_long_action(cluster):
    raws = [signed(cluster, 10, 0, LONG), *(signed(cluster, one, 0, 10**15) for one in MANY)]
    cluster.inject(0, OBSERVER, encode_transactions(raws))


def endless_after_an_earlier_action(cluster):
    raws = [signed(cluster, 10, 0, 10**15, "store"), *(signed(cluster, one, 0, "stored") for one in MANY)]
    cluster.inject(0, OBSERVER, encode_transactions(raws))


def returned_by_a_reorganisation(cluster):
    for node in cluster.nodes:
        node.out.begin(cluster.now)
        node.transactions.head_moved([node.decode(signed(cluster, one, 0, 10**15)) for one in MANY], [])


@pytest.mark.parametrize(
    "arrive",
    [
        behind_missing_nonces,
        in_one_frame,
        behind_a_long_action,
        endless_after_an_earlier_action,
        returned_by_a_reorganisation,
    ],
)
def test_many_endless_actions_hold_up_neither_a_turn_nor_a_short_action(arrive):
    cluster = started()
    arrive(cluster)
    cluster.run(200)
    cluster.submit(OBSERVER, short := signed(cluster, 0, 0, 1))
    await_inclusion(cluster, short)
    cluster.run(25_000)
    assert ROUNDS_MAX // 2 < longest_turn(cluster) < 4 * ROUNDS_MAX
    assert pooled(cluster)[0] == 0


def test_many_long_actions_are_spread_over_turns_and_all_included():
    cluster = started()
    raws = [signed(cluster, one, 0, LONG) for one in MANY]
    cluster.inject(1, OBSERVER, encode_transactions(raws))
    for raw in raws:
        await_inclusion(cluster, raw)
    assert longest_turn(cluster) < 4 * ROUNDS_MAX


def test_long_action_beside_an_endless_one_is_postponed_not_lost():
    cluster = started()
    endless, long = (signed(cluster, account, 0, rounds) for account, rounds in enumerate((10**15, LONG)))
    node = cluster.node(0)
    _, refusals = node.submit_many(cluster.now, [node.decode(endless), node.decode(long)])
    assert [refusal and refusal.reason for refusal in refusals] == ["raised", None]
    await_inclusion(cluster, long, 60_000)
    waiting = [signed(cluster, account, 1, rounds) for account, rounds in enumerate((10**15, LONG), 2)]
    for raw in (*waiting, signed(cluster, 2, 0, 1), signed(cluster, 3, 0, 1)):
        cluster.submit(OBSERVER, raw)
    await_inclusion(cluster, waiting[1], 60_000)
