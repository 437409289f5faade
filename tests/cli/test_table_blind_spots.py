"""A table is paid once, although an option is left over from an earlier command, or the node lacks part of the past."""

import time
from contextlib import contextmanager
from pathlib import Path

import pytest
from rpc_world import CHAIN_ID

from cli.shell import PASSPHRASE, MiningBackend, serve
from cli.test_paid_once import PAYEES, balances, chain, killed_at, on_bank, pay, transactions_lost, write_table
from cli.test_treasurer import PAYER, Treasurer, Wage
from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.presets import sample_key
from raclette.cli.accounts import table_payments
from raclette.cli.output import REFUSED
from raclette.node.horizon import Horizon
from raclette.primitives.units import ETHER
from raclette.wallet import sending
from raclette.wallet.account_transactions import AccountTransactions
from raclette.wallet.folder import Wallet
from raclette.wallet.signing_log import SigningLog

__all__ = ["chain"]
pytestmark = pytest.mark.slow
SKIP = ("--skip-doubtful", "all")


def hide_from_index(monkeypatch, below):
    async def page(*arguments, original=AccountTransactions._page):
        found = await original(*arguments)
        kept = [at for at, one in enumerate(found["transactions"]) if int(one["blockNumber"], 16) >= below]
        found["nonce"] = 0  # as from a node that is behind
        return found | {key: [found[key][at] for at in kept] for key in ("transactions", "receipts")}

    monkeypatch.setattr(AccountTransactions, "_page", page)


def prune(world, monkeypatch):
    """Let the node forget all transactions so far, and all states before its head."""
    backend, locate = world.backend, world.backend.locate
    world.mine(final=True)
    backend.first = first = backend.head.number
    backend.locate = lambda key: found if (found := locate(key)) and found.header.number >= first else None
    hide_from_index(monkeypatch, first)
    monkeypatch.setattr(sending, "RECENT_BLOCKS", 0)


def test_finished_table_that_was_pruned_before_it_was_seen_final_stops_no_later_one(chain, shell, monkeypatch):
    write_table()
    for month in "april", "may":
        with monkeypatch.context() as patch:
            patch.setattr(chain.backend, "mine", lambda mine=chain.backend.mine, **_: mine())
            assert pay(shell, "--id", month).code == 0
        prune(chain, monkeypatch)


def test_table_that_was_pruned_before_it_was_seen_final_raises_doubts_when_extended(chain, shell, monkeypatch):
    Path("wages.csv").write_text(f"{PAYEES[0]},1")
    with monkeypatch.context() as patch:
        patch.setattr(chain.backend, "mine", lambda mine=chain.backend.mine, **_: mine())
        assert pay(shell).code == 0
    prune(chain, monkeypatch)
    write_table()
    assert "perhaps in a block that this node has pruned" in " ".join(pay(shell).err.split())
    assert ([pay(shell, *answer).code for answer in (SKIP, ())], balances(shell)) == ([0, 0], [1, 2, 3, 4, 5, 6])


def test_left_over_skip_counts_no_payment_that_was_not_listed_for_this_table(chain, shell):
    write_table()
    assert pay(shell, "--id", "june", wallet="laptop").code == 0
    assert pay(shell, "--id", "other").code == REFUSED
    assert [pay(shell, "--id", "july", *options).code for options in (SKIP, ["--again"])] == [REFUSED, 0]
    assert balances(shell) == [2, 4, 6, 8, 10, 12]


@on_bank
def test_left_over_skip_reaches_no_row_that_was_added_since(chain, shell):
    for rows, codes in [([1], [0]), ([2], [REFUSED, 0]), ([2, 3], [REFUSED])]:
        write_rows_to_one_payee(*rows)
        assert [pay(shell, "--id", "may", *SKIP).code for _ in codes] == codes


@on_bank
def test_left_over_again_reaches_no_payment_that_was_listed_for_another_table(chain, shell, monkeypatch):
    write_table()
    with killed_at(monkeypatch, SigningLog, "note_signed", 2):
        assert pay(shell, "--id", "may", "--again").code == 137
    assert pay(shell, "--id", "expenses").code == REFUSED
    assert (pay(shell, "--id", "May", "--again").code, balances(shell)) == (REFUSED, [1, 0, 0, 0, 0, 0])


@on_bank
@pytest.mark.parametrize("options", [(), ("--again",)])
def test_index_that_omits_transactions_stops_the_table(chain, shell, monkeypatch, options):
    write_table()
    assert pay(shell, "--id", "may", wallet="laptop").code == 0
    hide_from_index(monkeypatch, below=100)
    refused = pay(shell, "--id", "may", *options)
    assert (refused.code, "nonce 5" in refused.err, balances(shell)) == (REFUSED, True, [1, 2, 3, 4, 5, 6])


def test_node_that_may_be_behind_gets_only_what_competes_for_a_nonce_unasked(chain, shell):
    chain.backend.host_info = lambda: {"horizon": Horizon(0, 0, 0, "it has no peers").to_json()}
    write_table()
    assert [pay(shell, "--id", "may", "--again").code for _ in range(2)] == [REFUSED, 0]
    single = shell("send", PAYEES[0], "9", "--id", "bill")
    assert single.code == (REFUSED if chain.backend.ledger.name == "coins" else 0)


@on_bank
@pytest.mark.parametrize("options", [("--again",), ("--id", "may", "--again")])
def test_left_over_again_repeats_no_row_that_was_paid_by_hand(chain, shell, monkeypatch, options):
    write_table()
    with killed_at(monkeypatch, SigningLog, "note_signed", 2):
        assert pay(shell, *options).code == 137
    assert shell("send", PAYEES[2], "3").code == 0
    assert (pay(shell, *options).code, balances(shell)) == (REFUSED, [1, 0, 3, 0, 0, 0])


@on_bank
@pytest.mark.parametrize("left_over", [(), SKIP])
def test_remembered_skip_covers_no_equal_row_that_was_added_since(chain, shell, left_over):
    steps = [([1], (), 0), ([2], (), REFUSED), ([2], SKIP, 0), ([2], (), 0)]
    for rows, options, code in [*steps, ([2, 2], left_over, REFUSED), ([2, 2], SKIP, 0)]:
        write_rows_to_one_payee(*rows)
        assert pay(shell, "--id", "may", *options).code == code


def write_rows_to_one_payee(*amounts):
    Path("wages.csv").write_text("\n".join(f"{PAYEES[0]},{coins}" for coins in amounts))


@on_bank
def test_again_reaches_an_added_equal_row_once_it_is_listed(chain, shell):
    steps = [([1], (), 0), ([2], (), REFUSED), ([2, 2], ["--again"], REFUSED), ([2, 2], ["--again"], 0)]
    for rows, options, code in steps:
        write_rows_to_one_payee(*rows)
        assert pay(shell, "--id", "may", *options).code == code


@pytest.mark.parametrize("line", ["1", "2"])
@pytest.mark.parametrize("is_killed", [False, True])
def test_mixed_answer_skips_one_of_two_equal_rows(chain, shell, monkeypatch, line, is_killed):
    for rows, code in [([1], 0), ([2, 2], REFUSED)]:
        write_rows_to_one_payee(*rows)
        assert pay(shell, "--id", "may").code == code
    options = ("--id", "may", "--skip-doubtful", line, "--again")
    if is_killed:
        with killed_at(monkeypatch, SigningLog, "note_signed", 1):
            assert pay(shell, *options).code == 137
    assert (pay(shell, *options).code, balances(shell)[0]) == (0, 3)


def test_lost_row_is_replaced_at_a_pruned_node_that_has_its_rival(chain, shell, monkeypatch):
    prune(chain, monkeypatch)
    Path("wages.csv").write_text(f"{PAYEES[0]},1")
    assert shell("send", PAYEES[1], "1").code == 0
    with transactions_lost(monkeypatch):
        assert pay(shell, "--id", "may").code == 137
    assert shell("send", PAYEES[1], "2").code == 0
    assert (pay(shell, "--id", "may").code, balances(shell)[0]) == (0, 1)


def test_table_whose_first_rows_are_pruned_is_finished_by_skipping_them(chain, shell, monkeypatch):
    Path("wages.csv").write_text(f"{PAYEES[0]},1")
    with killed_at(monkeypatch, table_payments, "wait_for_outcome", 1):
        assert pay(shell, "--id", "may").code == 137
    prune(chain, monkeypatch)
    write_table()
    for _ in range(2):
        refused = pay(shell, "--id", "may", "--again", "--json")
        assert (refused.code, refused.json[0]["state"]) == (REFUSED, "unconfirmed")
    assert [pay(shell, "--id", "may", *options).code for options in (SKIP, ())] == [0, 0]
    assert balances(shell) == [1, 2, 3, 4, 5, 6]


@pytest.fixture
def recovered(shell, tmp_path, monkeypatch):
    """Yield a treasurer whose old key has paid May in the wallet `office`, and whose new key is not yet in use."""
    monkeypatch.chdir(tmp_path)
    treasurer = Treasurer(0, shell, monkeypatch)
    treasurer.ledger, treasurer.ids, treasurer.wages = "community", "table", [Wage("ann", 2, 1)]
    with contextmanager(serve)(backend=MiningBackend(treasurer.genesis())) as treasurer.world:
        shell.env["RACLETTE_RPC"] = treasurer.world.url
        treasurer.begin_month("may")
        assert treasurer.run().code == 0
        treasurer.claim = treasurer.replace_key(PAYER)
        yield treasurer


def test_old_keys_log_tells_that_an_edited_row_is_paid(recovered):
    Wallet(Path("office")).keep("new", recovered.keys[PAYER], PASSPHRASE)
    recovered.wages[0].coins = 3
    assert recovered.run("--from", "new").json[0]["state"] == "doubtful"


def test_old_keys_log_connects_the_rows_of_a_table_without_ids(recovered):
    Wallet(Path("office")).keep("new", recovered.keys[PAYER], PASSPHRASE)
    recovered.ids, recovered.wages = "none", [Wage("bo", 1, 2), Wage("cem", 1, 3)]
    assert recovered.run("--from", "new").code == 0
    recovered.replace_key(PAYER)
    Wallet(Path("office")).keep("newer", recovered.keys[PAYER], PASSPHRASE)
    recovered.wages[0].coins = 3
    assert [row["state"] for row in recovered.run("--from", "newer").json] == ["doubtful"] * 2


def test_old_keys_unfinished_table_raises_a_doubt_under_any_id(recovered):
    old_key = Wallet(Path("office")).find(PAYER).address
    log = SigningLog(Path("office"), "0x" + recovered.world.backend.genesis.hash.hex(), old_key)
    log.read()
    log.append(begun=list(log.finished), height=0)
    Wallet(Path("office")).keep("new", recovered.keys[PAYER], PASSPHRASE)
    recovered.ids, recovered.wages[0].coins = "none", 3
    assert recovered.run("--from", "new").json[0]["state"] == "doubtful"


def test_pruned_claim_of_this_wallet_still_hides_the_old_keys_payments(recovered, monkeypatch):
    recovered.give_wallets()
    genesis = "0x" + recovered.world.backend.genesis.hash.hex()
    SigningLog(Path("office"), genesis, recovered.keys[PAYER].address).note_signed(recovered.claim, None)
    prune(recovered.world, monkeypatch)
    assert "the node cannot tell" in recovered.run().err


def test_account_that_begins_with_a_large_nonce_pays_once_unasked(shell, people, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    alloc = {address: entry | {"nonce": 2**60} for address, entry in even_alloc(2, 1_000 * ETHER).items()}
    genesis = Genesis("pbft", "bank", CHAIN_ID, alloc=alloc, timestamp=int(time.time()))
    with contextmanager(serve)(backend=MiningBackend(genesis)) as world:
        shell.env["RACLETTE_RPC"] = world.url
        write_table()
        Wallet(Path("laptop")).keep("alice", sample_key(0), PASSPHRASE)
        assert [pay(shell, "--id", "may", wallet=wallet).code for wallet in ("wallet", "laptop")] == [0, 0]
        assert balances(shell) == [1, 2, 3, 4, 5, 6]
