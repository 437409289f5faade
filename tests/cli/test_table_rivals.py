"""A row is paid once, although one node keeps its transaction while the wallet goes on at another."""

import random
import time
from collections import Counter
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from further_seeds import further
from rpc_world import CHAIN_ID, FakeBackend

from cli.shell import serve
from cli.test_paid_once import PAYEES, balances, chain, killed_at, on_bank, pay, transactions_lost
from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.cli.accounts import table_payments
from raclette.cli.output import REFUSED
from raclette.ledgers.evm.addresses import created_address
from raclette.node.horizon import Horizon
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER

__all__ = ["chain"]
pytestmark = pytest.mark.slow
ANN, BEN, CEM = PAYEES[:3]


class Node(FakeBackend):
    """Remembers what it takes, and makes a block of each transaction only if `mines` is set."""

    mines = is_final = False

    def __init__(self, genesis):
        super().__init__(genesis)
        self.taken = []

    async def submit(self, raw):
        transaction = await super().submit(raw)
        self.taken.append(raw)
        if self.mines:
            self.mine(final=self.is_final)
        return transaction


class Partition:
    """Two nodes of one chain that hear nothing of each other until `heal`."""

    def __init__(self, shell, monkeypatch, winner, loser):
        self.shell, self.monkeypatch, self.winner, self.loser = shell, monkeypatch, winner, loser
        shell.env["RACLETTE_RPC"] = winner.url
        assert shell("send", "alice", "500", "--from", "bob", "--no-wait").code == 0  # a second coin
        loser.submit(winner.backend.taken.pop())
        loser.backend.taken.clear()
        for node in winner, loser:
            node.mine(final=True)

    def pay(self, node, rows, *options):
        """Run a table's command, until it begins to wait for a block that does not come."""

        async def wait(client, sent, original=table_payments.wait_for_outcome):
            if not node.backend.locate(bytes.fromhex(sent["hash"][2:])):
                raise SystemExit(137)
            return await original(client, sent)

        write(rows)
        if node.backend.mines:
            node.mine(final=node.backend.is_final)
        with self.monkeypatch.context() as patch:
            patch.setattr(table_payments, "wait_for_outcome", wait)
            patch.setattr("raclette.wallet.table_payments.INCLUSION_TIMEOUT_S", 0)  # for the change of a pending spend
            return pay(self.shell, "--rpc", node.url, *options)

    def send(self, node, *words):
        return self.shell("send", *words, "--no-wait", "--rpc", node.url)

    def heal(self):
        self.winner.mine(final=True)
        self.winner.backend.mines = self.winner.backend.is_final = True
        for raw in self.loser.backend.taken:
            with suppress(Refused):
                self.winner.submit(raw)
                self.winner.mine(final=True)


def write(rows):
    header = "name,amount" + ",id" * (len(rows[0]) == 3)
    Path("wages.csv").write_text("\n".join([header, *(",".join(map(str, row)) for row in rows)]))


def says_it_is_behind(node):
    node.backend.host_info = lambda: {"horizon": Horizon(0, 0, 0, "it has no peers").to_json()}


def end_finality(chain):
    mine = chain.backend.mine
    chain.backend.mine = lambda **_: mine()


@pytest.fixture(params=["bank", "coins"])
def net(request, shell, people, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    genesis = Genesis("pbft", request.param, CHAIN_ID, alloc=even_alloc(2, 1_000 * ETHER), timestamp=int(time.time()))
    with contextmanager(serve)(backend=Node(genesis)) as one, contextmanager(serve)(backend=Node(genesis)) as other:
        yield Partition(shell, monkeypatch, one, other)


@pytest.mark.parametrize("loser_mines", [False, True])
@pytest.mark.parametrize("rival", ["added row", "other table", "single payment"])
def test_row_is_not_paid_behind_a_rival_that_is_not_final(net, shell, rival, loser_mines):
    rows, net.loser.backend.mines = [(BEN, 9)] + [(ANN, 1)] * (rival == "added row"), loser_mines
    net.pay(net.winner, rows[:1], "--id", "may")
    if rival == "other table":
        net.pay(net.loser, [(CEM, 1)], "--id", "trip")
    elif rival == "single payment":
        net.send(net.loser, CEM, "1")
    for _ in range(2):
        net.pay(net.loser, rows, "--id", "may")
    net.heal()
    assert (net.pay(net.winner, rows, "--id", "may").code, balances(shell)[:2]) == (0, [len(rows) - 1, 9])


@pytest.mark.parametrize("seed", [*range(10), *further(*range(10, 500))])
def test_growing_tables_are_paid_once_at_two_nodes_that_disagree(net, shell, seed):
    draw = random.Random(seed)
    tables, has_row_ids = {"may": [], "trip": []}, draw.random() < 0.4

    def run(node, name, *options):
        done = net.pay(node, tables[name], *("--id", name) * (not has_row_ids), *options)
        print(node is net.winner, node.backend.mines, tables[name], done.code, done.err)  # shown on a failure
        return done.code

    for step in range(8):
        node, name = draw.choice([net.winner, net.loser]), draw.choice(list(tables))
        node.backend.mines = draw.random() < 0.5
        if draw.random() < 0.15 and node.backend.mines:
            node.mine()
            net.send(node, PAYEES[5], str(step + 1))
        if not tables[name] or draw.random() < 0.5:
            payee = draw.choice(PAYEES[:2] if name == "may" else PAYEES[2:4])
            tables[name].append((payee, draw.randint(1, 2), *[f"{name}-{step}"] * has_row_ids))
        run(node, name, "--fee", f"{draw.randint(1, 3)}gwei")
    net.heal()
    owed = Counter()
    for name in filter(tables.get, tables):
        assert any(run(net.winner, name) == 0 for _ in range(3))
        owed += sum((Counter({row[0]: row[1]}) for row in tables[name]), Counter())
    assert balances(shell)[:4] == [owed[payee] for payee in PAYEES[:4]]


@pytest.mark.parametrize("seed", [*range(10), *further(*range(10, 500))])
def test_edited_table_pays_each_person_once_at_two_nodes_that_disagree(net, shell, seed):
    """Each person has one row, so every listed payment was meant for it."""
    draw, coins_of, name, was_finished = random.Random(seed), {}, "may", False
    ids = draw.choice(["rows", "table", "none"])

    def run(node):
        rows = [(payee, coins, *[payee[-4:]] * (ids == "rows")) for payee, coins in coins_of.items()]
        options = ("--id", name) * (ids == "table")
        if "--skip-doubtful" in (done := net.pay(node, rows, *options)).err:
            done = net.pay(node, rows, *options, "--skip-doubtful", "all")
        print(node is net.winner, node.backend.mines, rows, options, done.code, done.err)  # shown on a failure
        return done.code == 0

    for step in range(7):
        node, payee = draw.choice([net.winner, net.loser]), draw.choice(PAYEES[:4])
        node.backend.mines = draw.random() < 0.5
        if draw.random() < 0.15 and node.backend.mines:
            node.mine()
            net.send(node, PAYEES[5], str(step + 1))
        if not was_finished and draw.random() < 0.15:
            name += "."
        if not was_finished or ids != "none":  # another table without ids is a new one
            coins_of[payee] = draw.randint(10, 12)
            if len(coins_of) > 1 and draw.random() < 0.25:
                del coins_of[draw.choice(list(coins_of))]
        was_finished |= run(node)
    net.heal()
    assert any(run(net.winner) for _ in range(3))
    received = dict(zip(PAYEES, balances(shell)[:4], strict=False))
    assert max(received.values()) <= 12
    assert all(received[payee] for payee in coins_of)


def test_single_payment_is_not_sent_behind_the_rival_of_its_row(net, shell):
    net.pay(net.winner, [(ANN, 9, "bill")])
    net.pay(net.loser, [(BEN, 1, "trip")])
    assert net.send(net.loser, ANN, "9", "--id", "bill").code == REFUSED
    net.heal()
    assert balances(shell)[0] == 9


@pytest.mark.parametrize("net", ["bank"], indirect=True)
def test_row_that_the_node_refuses_for_its_fee_keeps_its_nonce(net, shell, monkeypatch):
    rows, take = [(BEN, 9), (CEM, 8)], net.loser.backend.submit
    net.pay(net.winner, rows, "--id", "may")

    async def refuse_old(raw):
        if raw in net.winner.backend.taken:
            raise Refused("underpriced", "transaction underpriced")
        return await take(raw)

    net.loser.backend.submit, net.loser.backend.mines = refuse_old, True
    assert net.pay(net.loser, [(ANN, 1), *rows], "--id", "may", "--fee", "3gwei").code == 0
    net.heal()
    assert balances(shell)[:3] == [1, 9, 8]


@pytest.mark.parametrize("net", ["bank"], indirect=True)
@pytest.mark.parametrize("mines", [False, True])
def test_id_is_not_sent_behind_a_payment_that_is_not_final_at_a_node_that_may_be_behind(net, mines):
    says_it_is_behind(net.loser)
    net.loser.backend.mines = mines
    assert [net.send(net.loser, ANN, "9", "--id", name).code for name in ("milk", "rent")] == [0, REFUSED]


@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize(
    ("options", "days", "knows"), [((), 31, False), ((), 31, True), (("--again",), 31, False), (("--again",), 0, True)]
)
def test_next_round_is_not_reported_as_paid_by_a_node_that_is_behind(net, monkeypatch, size, options, days, knows):
    for node in net.winner, net.loser:
        node.backend.mines = node.backend.is_final = True
    rows, now = [(ANN, 1), (BEN, 2), (CEM, 3)][:size], time.time
    assert net.pay(net.winner, rows).code == 0
    if knows:
        says_it_is_behind(net.loser)
    monkeypatch.setattr(time, "time", lambda: now() + days * 86_400)
    assert [net.pay(net.loser, rows, *words).code for words in (options, ())] == [REFUSED, REFUSED]


def test_finished_table_that_is_not_final_raises_its_doubts_on_another_branch(net, shell):
    net.winner.backend.mines = net.loser.backend.mines = True
    rows = [(BEN, 2), (CEM, 3)]
    assert net.pay(net.winner, rows).code == 0
    # On `coins`, one transaction has all rows, and the new one takes its coin without a question.
    assert any(net.pay(net.loser, [(ANN, 1), *rows], *answer).code == 0 for answer in ((), ("--skip-doubtful", "all")))
    net.heal()
    assert balances(shell)[1:3] == [2, 3]


@pytest.mark.parametrize("chain", ["evm"], indirect=True)
@pytest.mark.parametrize("options", [(), ("--id", "may")])
def test_failed_payment_is_no_reason_to_skip_its_corrected_row(chain, shell, options):
    reverting = bytes.fromhex("6460006000fd6000526005601bf3")  # deploys PUSH1 0, PUSH1 0, REVERT
    fields = {"chain_id": CHAIN_ID, "nonce": 0, "to": b"", "value": 0, "gas": 200_000, "max_fee": 10**10}
    chain.submit(sign_transaction(sample_key(1), **fields, data=reverting))
    chain.mine(final=True)
    end_finality(chain)
    for amount, answer in [(2, ()), (3, ()), (3, ("--skip-doubtful", "all"))]:
        write([(checksum_address(created_address(sample_key(1).address, 0)), amount)])
        done = pay(shell, *options, *answer, "--json")
        assert (done.code, [row["state"] for row in done.json]) == (REFUSED, ["failed"])


def test_single_payment_sends_the_lost_row_of_its_id(chain, shell, monkeypatch):
    write([(ANN, 1, "bill")])
    with transactions_lost(monkeypatch):
        assert pay(shell).code == 137
    assert (shell("send", ANN, "1", "--id", "bill", "--no-wait").code, balances(shell)[0]) == (0, 1)


@pytest.mark.parametrize("options", [(), ("--id", "may")])
def test_displaced_row_is_paid_on_request_without_finality(chain, shell, monkeypatch, options):
    end_finality(chain)
    write([(ANN, 1), (BEN, 2)])
    with transactions_lost(monkeypatch):
        assert pay(shell, *options).code == 137
    assert shell("send", CEM, "1").code == 0
    for _ in range(2):  # the option may be left over
        refused = pay(shell, *options, "--again")
        assert (refused.code, "without --again" in refused.err, balances(shell)[0]) == (REFUSED, True, 0)
    assert "with --again" in pay(shell, *options).err
    assert (pay(shell, *options, "--again").code, balances(shell)[:2]) == (0, [1, 2])


def test_equal_rows_that_were_lost_need_no_finality(chain, shell, monkeypatch):
    end_finality(chain)
    write([(ANN, 1)])
    with transactions_lost(monkeypatch):
        assert pay(shell, "--id", "may").code == 137
    write([(ANN, 1), (ANN, 1), (ANN, 2)])
    assert (pay(shell, "--id", "may").code, balances(shell)[0]) == (0, 4)


@pytest.mark.parametrize("chain", ["coins"], indirect=True)
def test_deleted_row_is_not_paid_although_another_table_has_a_lost_spend(chain, shell, monkeypatch):
    write([(PAYEES[4], 1)])
    with transactions_lost(monkeypatch):
        assert pay(shell, "--id", "trip").code == 137
    end_finality(chain)
    assert shell("send", PAYEES[5], "1").code == 0
    write([(ANN, 1), (BEN, 2)])
    with transactions_lost(monkeypatch):
        assert pay(shell, "--id", "may").code == 137
    write([(ANN, 1)])
    assert (pay(shell, "--id", "may").code, balances(shell)[:2]) == (0, [1, 0])


@on_bank
def test_payment_in_the_clocks_future_is_not_called_old(chain, shell, monkeypatch):
    write([(ANN, 1)])
    with killed_at(monkeypatch, table_payments, "wait_for_outcome", 1):
        assert pay(shell).code == 137
    monkeypatch.setattr(time, "time", lambda now=time.time: now() - 2 * 86_400)
    assert "in the future by this computer's clock" in " ".join(pay(shell).err.split())
