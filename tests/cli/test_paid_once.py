"""Tests that the chain decides whether an id or a table's row was paid, whichever wallet with the key asks."""

import random
import re
import shutil
import time
from contextlib import contextmanager
from itertools import count
from pathlib import Path

import pytest
from rpc_world import CHAIN_ID

from cli.shell import MiningBackend, serve
from cli.test_treasury_commands import BOB, founded
from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.next_block_fees import expected_context
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.cli.accounts import table_payments
from raclette.cli.output import REFUSED, USAGE
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER, SECOND
from raclette.store.unique_signer import UniqueSigner
from raclette.wallet import account_transactions, signing_log, submission
from raclette.wallet.client import RpcClient
from raclette.wallet.payment_ids import Rounds, command_id, mark_of
from raclette.wallet.send_records import Record
from raclette.wallet.signing_log import SigningLog
from raclette.wallet.table_payments import TablePayer

pytestmark = pytest.mark.slow
PAYEES = [checksum_address(bytes([number]) * 20) for number in range(0x21, 0x27)]


@pytest.fixture(params=["bank", "coins"])
def chain(request, shell, people, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copytree(tmp_path / "wallet", tmp_path / "laptop")
    genesis = Genesis("pbft", request.param, CHAIN_ID, alloc=even_alloc(2, 1_000 * ETHER), timestamp=int(time.time()))
    with contextmanager(serve)(backend=MiningBackend(genesis)) as world:
        shell.env["RACLETTE_RPC"] = world.url
        yield world


on_bank = pytest.mark.parametrize("chain", ["bank"], indirect=True)


def balances(shell):
    return [int(wei) / ETHER for wei in shell("balance", *PAYEES, "--json").json.values()]


def write_table(header="name,amount", ids=""):
    rows = (f"{payee},{number}" + f",{ids}-{number}" * bool(ids) for number, payee in enumerate(PAYEES, start=1))
    Path("wages.csv").write_text("\n".join((header + ",id" * bool(ids), *rows)))


def pay(shell, *options, wallet="wallet"):
    return shell("send", "--table", "wages.csv", "--yes", "--wallet", wallet, *options)


def let_a_month_pass(monkeypatch):
    then = int(time.time()) + 31 * 86_400
    monkeypatch.setattr(time, "time", lambda: then)
    monkeypatch.setattr(
        MiningBackend, "next_context", lambda node: expected_context(node.ledger, node.head, then, bytes(20))
    )


def test_id_pays_once_from_two_wallets_and_next_months_needs_no_option(chain, shell):
    wage = ("send", PAYEES[0], "9", "--json", "--id")
    paid = shell(*wage, "may").json
    assert shell(*wage, " may\r", "--wallet", "laptop").json == paid | {"sent_before": True, "id": " may\r"}
    shutil.rmtree("laptop/waiting")
    other = ("send", PAYEES[0], "8", "--id", "may", "--wallet", "laptop")
    assert "has sent other contents" in shell.refusal(REFUSED, *other)
    assert "sent_before" not in shell(*wage, "june").json
    assert shell(*wage, "june", "--again", "--wallet", "laptop").json["sent_before"]
    assert balances(shell)[0] == 18


@on_bank
def test_equal_payment_of_unknown_origin_stops_a_new_id_once(chain, shell):
    payee, key = bytes.fromhex(PAYEES[0][2:]), sample_key(0)
    raw = sign_transfer(key, chain_id=CHAIN_ID, nonce=0, to=payee, value=9 * ETHER)  # as an earlier release signs
    earlier = "0x" + chain.submit(raw).hex()
    chain.mine(final=True)
    wage = ("send", PAYEES[0], "9", "--id")
    assert f"{earlier}, which is in block" in shell.refusal(REFUSED, *wage, "may")
    assert shell(*wage, "june", "--again").code == 0
    assert shell(*wage, "july").code == 0
    assert shell("send", PAYEES[0], "9").code == 0  # a payment without an id is this wallet's too
    assert shell(*wage, "august").code == 0
    assert balances(shell)[0] == 45


@on_bank
def test_node_without_the_past_stops_only_a_wallet_that_has_not_made_it(chain, shell, monkeypatch):
    monkeypatch.setattr(account_transactions, "_METHOD", "raclette_absent")
    wage = ("send", PAYEES[0], "9", "--id")
    assert [shell(*wage, month).code for month in ("may", "june")] == [0, 0]
    assert "the node cannot tell" in shell.refusal(REFUSED, *wage, "may", "--wallet", "laptop")
    assert [shell(*wage, "july", "--again", "--wallet", "laptop").code for _ in range(2)] == [REFUSED, 0]
    assert shell(*wage, "august", "--wallet", "laptop").code == 0
    assert balances(shell)[0] == 36


def test_fee_is_printed_and_limited(chain, shell):
    assert "above the limit of 1" in shell.refusal(REFUSED, "send", PAYEES[0], "1", "--fee", "0.001coins")
    paid = shell("send", PAYEES[0], "1", "--fee", "0.001coins", "--max-fee", "500", "--json").json
    assert int(shell("balance", "alice", "--json").json["alice"]) == 999 * ETHER - int(paid["fee"]) < 998 * ETHER
    assert re.search(r"in block 2, fee 0\.0000\d+\n", shell("send", PAYEES[0], "1", "--fee", "1gwei").out)


def test_finished_table_is_paid_again_only_on_request(chain, shell):
    write_table()
    asked = shell("send", "--table", "wages.csv", typed="n\n")
    assert (asked.code, balances(shell)) == (1, [0] * 6)
    assert "6 rows to pay: 21" in asked.err
    assert all(payee in asked.out for payee in PAYEES)
    assert {row["state"] for row in pay(shell, "--json").json} == {"paid"}
    assert {row["state"] for row in pay(shell, "--json", wallet="laptop").json} == {"paid before"}
    assert balances(shell) == [1, 2, 3, 4, 5, 6]
    assert [pay(shell, *options).code for options in (["--again"], [])] == [0, 0]
    assert balances(shell) == [2, 4, 6, 8, 10, 12]
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace(",6", ",7"))
    assert "6 of the rows may be paid already" in pay(shell).err
    assert [pay(shell, "--id", month).code for month in ("may", "may", "june")] == [0] * 3
    assert balances(shell) == [4, 8, 12, 16, 20, 26]


@contextmanager
def killed_at(monkeypatch, owner, method, call):
    """Let the command die before this call of the method, counted from 1."""
    calls, original = count(1), getattr(owner, method)

    def dying(*arguments, **options):
        if next(calls) == call:
            raise SystemExit(137)
        return original(*arguments, **options)

    with monkeypatch.context() as patch:
        patch.setattr(owner, method, dying)
        yield


@pytest.mark.parametrize("wallet", ["wallet", "laptop"])
def test_repeated_again_starts_no_round_after_one_that_ended_unseen(chain, shell, monkeypatch, wallet):
    write_table()
    assert pay(shell).code == 0
    with killed_at(monkeypatch, table_payments, "_report", 1):
        assert pay(shell, "--again").code == 137
    for _ in range(2):
        repeated = pay(shell, "--again", wallet=wallet)
        assert (repeated.code, balances(shell)) == (REFUSED, [2, 4, 6, 8, 10, 12])
    assert [pay(shell, *options, wallet=wallet).code for options in ([], ["--again"])] == [0, 0]
    assert balances(shell) == [3, 6, 9, 12, 15, 18]


@on_bank
def test_begun_table_stops_at_a_row_that_was_paid_otherwise_since(chain, shell, monkeypatch):
    write_table()
    assert shell("send", PAYEES[3], "4").code == 0  # before the table, so the user decides that once
    assert pay(shell, "--again").code == REFUSED
    with killed_at(monkeypatch, SigningLog, "note_signed", 3):
        assert pay(shell, "--again").code == 137
    assert shell("send", PAYEES[4], "5").code == 0
    assert [row["line"] for row in pay(shell, "--json").json if row["state"] == "doubtful"] == [6]
    assert balances(shell) == [1, 2, 0, 4, 5, 0]


@on_bank
def test_begun_table_takes_its_own_equal_rows_for_no_other_payment(chain, shell, monkeypatch):
    Path("wages.csv").write_text(f"{PAYEES[0]},1\n" * 3)
    with killed_at(monkeypatch, SigningLog, "note_signed", 3):
        assert pay(shell).code == 137
    assert (pay(shell).code, balances(shell)[0]) == (0, 3)


@on_bank
def test_lost_transaction_is_not_resent_after_another_wallet_has_paid_its_id(chain, shell, monkeypatch):
    async def later_nonce(*_):
        return 1  # as behind a pending payment, which the node then loses too

    wage = ("send", PAYEES[0], "9", "--id", "may")
    original = Record.keep

    def keep_and_die(*arguments):
        original(*arguments)
        raise SystemExit(137)

    with monkeypatch.context() as patch:
        patch.setattr(submission, "next_nonce", later_nonce)
        patch.setattr(Record, "keep", keep_and_die)
        assert shell(*wage).code == 137
    assert shell(*wage, "--wallet", "laptop").code == 0
    repeated = shell(*wage, "--json")
    assert (repeated.code, balances(shell)[0]) == (0, 9)
    assert repeated.json["sent_before"]


@contextmanager
def requests_seen(monkeypatch):
    """Yield the list of the methods that commands call singly."""
    methods, original = [], RpcClient.call

    async def call(client, method, *parameters):
        methods.append(method)
        return await original(client, method, *parameters)

    with monkeypatch.context() as patch:
        patch.setattr(RpcClient, "call", call)
        yield methods


@on_bank
def test_index_is_asked_only_for_transactions_of_other_wallets(chain, shell, monkeypatch):
    monkeypatch.setattr(account_transactions, "_PAGE", 2)
    write_table()
    with requests_seen(monkeypatch) as methods:
        assert [pay(shell, "--id", month).code for month in ("april", "may")] == [0, 0]
    assert "raclette_transactionsOf" not in methods
    assert shell("send", PAYEES[0], "7", "--id", "bonus", "--wallet", "laptop").code == 0
    assert pay(shell, "--id", "june").code == 0
    with requests_seen(monkeypatch) as methods:
        assert shell("send", PAYEES[0], "7", "--id", "bonus", "--json").json["sent_before"]
    assert methods.count("raclette_transactionsOf") == 1  # the whole history has ten pages


@on_bank
def test_index_that_is_far_behind_refuses_no_payment(chain, shell):
    assert shell("send", PAYEES[0], "7", "--wallet", "laptop").code == 0
    for _ in range(300):
        chain.mine(final=True)
    assert shell("send", PAYEES[0], "9", "--id", "may").code == 0


@on_bank
def test_each_row_is_synced_before_it_is_sent(chain, shell, monkeypatch):
    write_table()
    with requests_seen(monkeypatch) as events:
        monkeypatch.setattr(signing_log, "sync_file", lambda _: events.append("sync"))
        assert pay(shell).code == 0
    assert [events[at - 1] for at, event in enumerate(events) if event == "eth_sendRawTransaction"] == ["sync"] * 6


@pytest.mark.parametrize("wallet", ["wallet", "laptop"])
def test_finished_table_without_ids_stops_after_twelve_hours(chain, shell, monkeypatch, wallet):
    write_table()
    assert pay(shell).code == 0
    let_a_month_pass(monkeypatch)
    for late in (pay(shell, wallet=wallet), pay(shell, wallet=wallet)):
        assert (late.code, "add --again once" in " ".join(late.err.split())) == (REFUSED, True)
    assert [pay(shell, *options, wallet=wallet).code for options in (["--again"], [])] == [0, 0]
    assert balances(shell) == [2, 4, 6, 8, 10, 12]


@pytest.mark.parametrize("is_edited", [False, True])
def test_skip_reaches_no_row_that_again_has_answered_unlisted(chain, shell, monkeypatch, is_edited):
    write_table()
    assert pay(shell).code == 0
    let_a_month_pass(monkeypatch)
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace(",6", f",{6 + is_edited}"))
    assert shell("send", PAYEES[0], "1").code == 0  # an advance
    assert [pay(shell, "--again", *answer).code for answer in ((), ("--skip-doubtful", "all"))] == [REFUSED, 0]
    assert balances(shell) == [2, 4, 6, 8, 10, 12 + is_edited]


@pytest.mark.parametrize("ids", ["table", "rows"])
@pytest.mark.parametrize("is_begun", [False, True])
def test_row_that_another_wallet_has_skipped_is_not_paid_unasked(chain, shell, monkeypatch, ids, is_begun):
    write_table(ids="may" * (ids == "rows"))
    options = ("--id", "may") * (ids == "table")
    assert shell("send", PAYEES[0], "1").code == 0
    if is_begun:
        with killed_at(monkeypatch, SigningLog, "note_signed", 1):
            assert pay(shell, *options).code == 137
    for wallet in "laptop", "wallet":
        codes = [pay(shell, *options, *answer, wallet=wallet).code for answer in ((), ("--skip-doubtful", "all"))]
        assert (codes, balances(shell)) == ([REFUSED, 0], [1, 2, 3, 4, 5, 6])


@on_bank
@pytest.mark.parametrize("answer", [("--again",), ("--skip-doubtful", "all")])
def test_answer_that_leaves_a_doubt_is_asked_for_again(chain, shell, answer):
    """The next command's options reach all the rows, so the user must see all of them."""
    write_table()
    assert [pay(shell, "--id", "may", wallet="laptop").code, pay(shell, "--id", "june").code] == [0, REFUSED]
    newcomer = "0x" + "31" * 20
    assert shell("send", newcomer, "7", "--wallet", "laptop").code == 0
    Path("wages.csv").write_text(Path("wages.csv").read_text() + f"\n{newcomer},7")
    refusal = " ".join(pay(shell, "--id", "june", *answer).err.split())
    assert "7 of the rows may be paid" in refusal
    assert ("replace --skip-doubtful by --again" in refusal) == ("all" in answer)
    assert pay(shell, "--id", "june", "--skip-doubtful", "8", "--again").code == 0
    assert balances(shell) == [2, 4, 6, 8, 10, 12]


@on_bank
def test_skip_of_one_equal_row_is_not_taken_for_that_of_another(chain, shell):
    def run(rows, *answer):
        Path("wages.csv").write_text(f"{PAYEES[0]},9" if rows == 0 else f"{PAYEES[0]},1\n" * rows)
        return pay(shell, "--id", "may", *answer).code

    assert [run(0), run(1), run(1, "--skip-doubtful", "1")] == [0, REFUSED, 0]
    assert [run(2), run(2, "--skip-doubtful", "2")] == [REFUSED, 0]
    assert [run(4), run(4, "--skip-doubtful", "3", "--again")] == [REFUSED, 0]
    assert balances(shell)[0] == 10


@on_bank
@pytest.mark.parametrize("ids", ["table", "retyped", "rows", "none"])
def test_row_that_was_skipped_for_another_amount_stays_skipped(chain, shell, monkeypatch, ids):
    write_table(ids="may" * (ids == "rows"))
    with killed_at(monkeypatch, SigningLog, "note_signed", 3):
        assert pay(shell, *("--id", "may") * (ids in ("table", "retyped"))).code == 137
    assert shell("send", PAYEES[4], "4.5").code == 0
    options = {"table": ("--id", "may"), "retyped": ("--id", "May")}.get(ids, ())
    assert [pay(shell, *options, *answer).code for answer in ((), ("--skip-doubtful", "all"), ())] == [REFUSED, 0, 0]
    Path("trip.csv").write_text(f"{PAYEES[4]},4.5")
    trip = ("send", "--table", "trip.csv", "--yes")
    assert [shell(*trip, *answer).code for answer in ((), ("--again",))] == [REFUSED, 0]
    assert (pay(shell, *options).code, balances(shell)) == (0, [1, 2, 3, 4, 9, 6])


@on_bank
@pytest.mark.parametrize("wallet", ["wallet", "laptop"])
def test_again_does_not_mix_next_month_into_an_old_table_without_ids(chain, shell, monkeypatch, wallet):
    write_table()
    with killed_at(monkeypatch, SigningLog, "note_signed", 3):
        assert pay(shell).code == 137
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace(",6", ",7"))
    assert [pay(shell, *answer).code for answer in ((), ("--skip-doubtful", "all"))] == [REFUSED, 0]
    let_a_month_pass(monkeypatch)
    if wallet == "wallet":  # the other wallet lacks the skips of the edited table, and this one those of the original
        write_table()
    for _ in range(2):
        assert "give it an --id" in " ".join(pay(shell, "--again", wallet=wallet).err.split())
    assert balances(shell) == [1, 2, 3, 4, 5, 7]
    assert any(pay(shell, "--id", "june", *answer, wallet=wallet).code == 0 for answer in ((), ("--again",)))
    assert balances(shell)[:5] == [2, 4, 6, 8, 10]


@pytest.mark.parametrize("first", [1, 98])
def test_finished_table_is_not_paid_twice_once_a_spreadsheet_has_dropped_its_ids_zeros(chain, shell, first):
    def run(*ids, answer=()):
        rows = (f"{payee},1,{one}" for payee, one in zip(PAYEES, ids, strict=False))
        Path("wages.csv").write_text("\n".join(("name,amount,id", *rows)))
        return pay(shell, *answer).code

    ids = range(first, first + 4)
    assert [run(*(f"{one:03}" for one in ids[:3])), run(*ids)] == [0, REFUSED]
    assert (run(*ids, answer=("--skip-doubtful", "all")), balances(shell)) == (0, [1, 1, 1, 1, 0, 0])


@on_bank
@pytest.mark.parametrize("corrected", [1, 2])
def test_doubt_outlasts_new_ids_for_the_renumbered_rows_above_it(chain, shell, corrected):
    def run(*rows):
        lines = (f"{PAYEES[at]},{corrected if one == 'm2' else 1},{one}" for at, one in rows)
        Path("wages.csv").write_text("\n".join(("name,amount,id", *lines)))
        return pay(shell).code

    assert [run((1, "m1")), run((0, "m1"), (1, "m2")), run((0, "new"), (1, "m2"))] == [0, REFUSED, REFUSED]


@on_bank
def test_added_row_belongs_to_its_table_but_dropped_months_do_not(chain, shell):
    def run(*ids):
        Path("wages.csv").write_text("\n".join(("name,amount,id", *(f"{PAYEES[0]},1,{one}" for one in ids))))
        return pay(shell).code

    assert [run(100), run(100, "099"), run(100, 99), run("099", 101)] == [0, 0, REFUSED, 0]


@on_bank
def test_lines_of_a_listing_of_another_table_hold_up_no_answer(chain, shell, monkeypatch):
    write_table()
    assert pay(shell).code == 0
    let_a_month_pass(monkeypatch)
    assert shell("send", PAYEES[0], "1").code == 0
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace(",6", ",7"))
    assert pay(shell).code == REFUSED
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace("amount", f"amount\n0x{'31' * 20},7"))
    assert [pay(shell, "--again", *answer).code for answer in ((), ("--skip-doubtful", "3"))] == [REFUSED, 0]
    assert balances(shell) == [2, 4, 6, 8, 10, 13]


@on_bank
def test_lines_of_an_answer_hold_only_while_the_rows_keep_them(chain, shell):
    for payee, amount in zip(PAYEES[1:3], "23", strict=True):
        assert shell("send", payee, amount, "--wallet", "laptop").code == 0
    write_table()
    assert pay(shell, "--id", "may").code == REFUSED
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace(f"{PAYEES[0]},1\n", ""))
    refused = pay(shell, "--id", "may", "--skip-doubtful", "3", "--again")
    assert (refused.code, "have other lines" in " ".join(refused.err.split())) == (REFUSED, True)
    assert pay(shell, "--id", "may", "--skip-doubtful", "2", "--again").code == 0
    assert balances(shell) == [0, 2, 6, 4, 5, 6]


@on_bank
def test_next_round_reaches_no_other_table_that_was_just_finished(chain, shell, monkeypatch):
    write_table()
    assert pay(shell).code == 0
    Path("wages.csv").write_text(Path("wages.csv").read_text() + f"\n0x{'31' * 20},7")
    assert [pay(shell, "--again").code for _ in range(2)] == [REFUSED, 0]
    write_table()
    assert (pay(shell, "--again").code, balances(shell)) == (REFUSED, [2, 4, 6, 8, 10, 12])


@on_bank
def test_again_that_exits_with_5_can_be_repeated(chain, shell, monkeypatch):
    write_table()
    with killed_at(monkeypatch, SigningLog, "note_signed", 3):
        assert pay(shell, "--again").code == 137
    let_a_month_pass(monkeypatch)
    assert [pay(shell, "--again").code for _ in range(3)] == [REFUSED] * 3
    assert balances(shell) == [1, 2, 3, 4, 5, 6]
    pay(shell)
    assert (pay(shell, "--again").code, balances(shell)) == (0, [2, 4, 6, 8, 10, 12])


@on_bank
def test_payment_that_is_listed_for_several_rows_is_pointed_out(chain, shell):
    Path("wages.csv").write_text(f"{PAYEES[0]},1")
    assert pay(shell, "--id", "may").code == 0
    Path("wages.csv").write_text(f"{PAYEES[0]},1.5\n{PAYEES[0]},4")
    advice = " ".join(pay(shell, "--id", "may").err.split())
    assert ("Lines 1, 2 are listed with the same payment" in advice, "--skip-doubtful all" in advice) == (True, False)
    Path("wages.csv").write_text(f"{PAYEES[0]},4\n{PAYEES[0]},1.5")
    assert [pay(shell, "--id", "may", "--again", "--skip-doubtful", line).code for line in "12"] == [REFUSED, 0]
    assert balances(shell)[0] == 5


@pytest.mark.parametrize("line", "12")
def test_equal_rows_are_all_listed_and_a_payment_skips_only_one(chain, shell, line):
    Path("wages.csv").write_text(f"{PAYEES[0]},1")
    assert pay(shell).code == 0
    Path("wages.csv").write_text(f"{PAYEES[0]},1\n" * 2)
    assert [row["state"] for row in pay(shell, "--json").json] == ["doubtful"] * 2
    answers = ("all",), ("1-2", "--again"), (line, "--again")
    assert [pay(shell, "--skip-doubtful", *answer).code for answer in answers] == [REFUSED, REFUSED, 0]
    assert balances(shell)[0] == 2
    assert (pay(shell).code, balances(shell)[0]) == (0, 2)


@on_bank
@pytest.mark.parametrize("added", ["", f"\n0x{'31' * 20},7"])
def test_again_beside_a_left_over_skip_pays_no_unlisted_row(chain, shell, monkeypatch, added):
    write_table()
    assert pay(shell).code == 0
    let_a_month_pass(monkeypatch)
    Path("wages.csv").write_text(Path("wages.csv").read_text() + added)
    assert (pay(shell, "--skip-doubtful", "all", "--again").code, balances(shell)) == (REFUSED, [1, 2, 3, 4, 5, 6])


@pytest.mark.parametrize("lines", ["1,2", "1,3", "2,3"])
def test_any_equal_rows_can_be_skipped_for_as_many_payments(chain, shell, lines):
    Path("wages.csv").write_text(f"{PAYEES[0]},1\n" * 2)
    assert pay(shell).code == 0
    Path("wages.csv").write_text(f"{PAYEES[0]},1\n" * 3)
    assert pay(shell).code == REFUSED
    assert "more equal rows than" in " ".join(pay(shell, "--skip-doubtful", "all").err.split())
    assert (pay(shell, "--skip-doubtful", lines, "--again").code, balances(shell)[0]) == (0, 3)
    assert (pay(shell).code, balances(shell)[0]) == (0, 3)


@on_bank
def test_look_at_a_shared_table_forgets_no_skip_of_the_other_wallet(chain, shell):
    assert shell("send", PAYEES[5], "6").code == 0
    write_table()
    answers = (), ("--skip-doubtful", "all")
    assert [pay(shell, "--id", "may", *answer, wallet="laptop").code for answer in answers] == [REFUSED, 0]
    Path("wages.csv").write_text(f"{PAYEES[0]},1")
    assert pay(shell, "--id", "may").code == 0
    Path("wages.csv").write_text("\n".join(f"{payee},{at}" for at, payee in enumerate(PAYEES[:5], start=1)))
    assert pay(shell, "--id", "may").code == 0
    write_table()
    assert (pay(shell, "--id", "may").code, balances(shell)) == (REFUSED, [1, 2, 3, 4, 5, 6])


@on_bank
def test_again_that_is_left_over_from_an_interrupted_command_pays_no_unlisted_row(chain, shell, monkeypatch):
    write_table()
    with killed_at(monkeypatch, SigningLog, "note_signed", 3):
        assert pay(shell, "--id", "may", "--again").code == 137
    assert (pay(shell, "--id", "May", "--again").code, balances(shell)) == (REFUSED, [1, 2, 0, 0, 0, 0])
    assert "omit both" in " ".join(pay(shell, "--id", "May", "--skip-doubtful", "2-4").err.split())
    assert pay(shell, "--id", "May", "--skip-doubtful", "2", "--again").code == 0
    assert balances(shell) == [1, 4, 3, 4, 5, 6]


def test_id_of_a_table_pays_from_only_one_account_of_the_wallet(chain, shell):
    write_table()
    assert pay(shell, "--id", "may").code == 0
    assert (pay(shell, "--id", "may", "--from", "bob").code, balances(shell)) == (REFUSED, [1, 2, 3, 4, 5, 6])
    Path("wages.csv").write_text(f"0x{'31' * 20},1")
    assert pay(shell, "--id", "may", "--from", "bob").code == 0  # other payees


@on_bank
@pytest.mark.parametrize("name", ["may", None])
def test_table_that_release_0_27_has_begun_is_continued(chain, shell, name):
    write_table()
    rows = [(bytes.fromhex(payee[2:]), number * ETHER, "") for number, payee in enumerate(PAYEES, start=1)]
    for nonce, (payee, wei, _) in enumerate(rows[:2]):
        mark = mark_of(command_id(f"{name or Rounds(rows).old_name(1)} {payee.hex()} 1"))
        chain.submit(
            sign_transfer(UniqueSigner(sample_key(0), mark), chain_id=CHAIN_ID, nonce=nonce, to=payee, value=wei)
        )
    assert (pay(shell, *("--id", name) * bool(name)).code, balances(shell)) == (0, [1, 2, 3, 4, 5, 6])


@on_bank
@pytest.mark.parametrize("errors_in_days", [(0, 0), (-1, 0), (0, 1)])
def test_left_over_again_repeats_no_row_of_another_wallet_or_of_a_table_just_finished(
    chain, shell, monkeypatch, errors_in_days
):
    write_table()
    monkeypatch.setattr(time, "time", lambda: time.time_ns() / SECOND + errors_in_days[0] * 86_400)
    assert pay(shell, "--again").code == 0
    monkeypatch.setattr(time, "time", lambda: time.time_ns() / SECOND + errors_in_days[1] * 86_400)
    Path("wages.csv").write_text(Path("wages.csv").read_text() + f"\n{PAYEES[0]},7")
    assert [pay(shell, "--again", wallet=wallet).code for wallet in ("wallet", "laptop")] == [REFUSED, REFUSED]
    assert balances(shell) == [1, 2, 3, 4, 5, 6]


@on_bank
@pytest.mark.parametrize("drops", [False, True])
def test_answer_about_one_table_leaves_an_unfinished_one_doubtful_until_it_is_dropped(chain, shell, monkeypatch, drops):
    write_table()
    with killed_at(monkeypatch, SigningLog, "note_signed", 2):
        assert pay(shell, "--id", "may").code == 137
    Path("expenses.csv").write_text(f"{PAYEES[0]},7")
    expenses = ("send", "--table", "expenses.csv", "--yes", "--id", "trip", "--again", *["--drop-unfinished"] * drops)
    assert [shell(*expenses).code for _ in range(2)] == [REFUSED, 0]
    assert pay(shell, "--id", "May").code == (0 if drops else REFUSED)


@on_bank
def test_skip_that_is_left_over_from_the_last_round_counts_none_of_its_payments(chain, shell, monkeypatch):
    write_table()
    with killed_at(monkeypatch, SigningLog, "note_signed", 3):
        assert pay(shell).code == 137
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace(",6", ",7"))
    assert [pay(shell).code, pay(shell, "--skip-doubtful", "all").code] == [REFUSED, 0]
    assert pay(shell, "--skip-doubtful", "all", "--again").code == REFUSED
    assert (pay(shell, "--again").code, balances(shell)) == (0, [2, 4, 6, 8, 10, 14])


@contextmanager
def transactions_lost(monkeypatch):
    """Let the node acknowledge transactions without keeping them, and the command die when it begins to wait."""

    async def ignore(*_):
        return None

    with monkeypatch.context() as patch, killed_at(monkeypatch, table_payments, "wait_for_outcome", 1):
        patch.setattr("raclette.wallet.table_payments.submit", ignore)
        yield


def test_lost_transaction_pays_no_row_that_was_deleted_or_corrected_since(chain, shell, monkeypatch):
    Path("wages.csv").write_text(f"{PAYEES[0]},9" + f"\n{PAYEES[1]},5" * (chain.backend.ledger.name == "coins"))
    with transactions_lost(monkeypatch):
        assert pay(shell, "--id", "may").code == 137
    Path("wages.csv").write_text(f"{PAYEES[0]},0.5")
    assert (pay(shell, "--id", "may").code, balances(shell)[:2]) == (0, [0.5, 0])


@on_bank
def test_nonce_of_a_lost_and_deleted_row_is_filled(chain, shell, monkeypatch):
    write_table()
    with transactions_lost(monkeypatch):
        assert pay(shell, "--id", "may").code == 137
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace(f"{PAYEES[1]},2\n", ""))
    assert (pay(shell, "--id", "may").code, balances(shell)) == (0, [1, 0, 3, 4, 5, 6])


@on_bank
def test_skipped_row_is_paid_once_its_earlier_payment_has_lost_its_nonce(chain, shell, monkeypatch):
    Path("wages.csv").write_text(f"{PAYEES[0]},1\n{PAYEES[1]},2")
    with transactions_lost(monkeypatch):
        assert pay(shell, "--id", "may").code == 137
    Path("wages.csv").write_text(f"{PAYEES[0]},5\n{PAYEES[1]},2")
    resend_lost = TablePayer._resend_lost

    async def after_a_rival(payer):
        if not chain.backend.head.number:
            chain.submit(sign_transfer(sample_key(0), chain_id=CHAIN_ID, nonce=0, to=bytes([0x31]) * 20, value=1))
            chain.mine(final=True)
            return True
        return await resend_lost(payer)

    monkeypatch.setattr(TablePayer, "_resend_lost", after_a_rival)
    assert [pay(shell, "--id", "may", "--skip-doubtful", "1").code for _ in range(2)] == [REFUSED, 0]
    assert balances(shell)[:2] == [5, 2]


@on_bank
def test_lost_attempt_does_not_vouch_for_its_nonce_at_a_node_without_an_index(chain, shell, monkeypatch):
    monkeypatch.setattr(account_transactions, "_METHOD", "raclette_absent")
    write_table()
    with transactions_lost(monkeypatch):
        assert pay(shell, "--id", "may").code == 137
    assert pay(shell, "--id", "may", "--fee", "2gwei", wallet="laptop").code == 0
    assert (pay(shell, "--id", "may").code, balances(shell)) == (REFUSED, [1, 2, 3, 4, 5, 6])


@on_bank
def test_order_of_rows_does_not_decide_their_nonces(chain, shell):
    """Else two wallets that pay at once through different nodes could each win a nonce for the same row."""
    Path("wages.csv").write_text("".join(f"{payee},1\n" for payee in reversed(PAYEES)))
    rows = pay(shell, "--json").json
    assert [row["to"] for row in sorted(rows, key=lambda row: row["block"])] == PAYEES


def test_rows_with_ids_are_the_single_payments_of_those_ids(chain, shell):
    assert shell("send", PAYEES[1], "2", "--id", "may-2").code == 0
    write_table(ids="may")
    states = [row["state"] for row in pay(shell, "--json", wallet="laptop").json]
    assert states == ["paid", "paid before", "paid", "paid", "paid", "paid"]
    Path("wages.csv").write_text(Path("wages.csv").read_text().replace(",6,", ",7,") + f"\n{PAYEES[0]},5,bonus")
    assert "line 7: its id has sent other contents" in pay(shell, "--again").err
    assert balances(shell) == [1, 2, 3, 4, 5, 6]


@pytest.mark.parametrize("ids", ["", "may"])
@pytest.mark.parametrize("seed", range(4))
def test_interrupted_table_pays_each_row_once_from_either_wallet(chain, shell, monkeypatch, seed, ids):
    """The command dies before or after any call to the node, and before or after any record is written."""
    draw, left = random.Random(seed), [0]

    def tick():
        left[0] -= 1
        if left[0] == 0:
            raise SystemExit(137)

    async def call(*arguments, original=RpcClient.call):
        tick()
        result = await original(*arguments)
        tick()
        return result

    def append(*arguments, original=SigningLog.append, **entry):
        tick()
        result = original(*arguments, **entry)
        tick()
        return result

    write_table(ids=ids)
    if not ids:  # last month's equal wages, of which only one wallet has records
        assert pay(shell, "--id", "april").code == 0
    before = balances(shell)
    options = () if ids else ("--id", "may", "--again")
    if not ids:
        assert pay(shell, *options, wallet="laptop").code == REFUSED  # lists April's payments
    monkeypatch.setattr(RpcClient, "call", call)
    monkeypatch.setattr(SigningLog, "append", append)
    for _ in range(12):
        left[0] = draw.randint(20, 90)
        assert pay(shell, *options, wallet=draw.choice(["wallet", "laptop"])).code in (0, 137)
    left[0] = 0
    assert pay(shell, *options, wallet=draw.choice(["wallet", "laptop"])).code == 0
    assert [now - then for now, then in zip(balances(shell), before, strict=True)] == [1, 2, 3, 4, 5, 6]


@pytest.mark.parametrize(
    ("rows", "code", "message"),
    [
        (f"bob,abc\n{BOB},2", USAGE, "wages.csv: line 1:"),
        ("bob,1\nnobody,2", USAGE, "wages.csv: line 2:"),
        ("bob;1.500\nbob;2,50", USAGE, "ambiguous"),
        ("bob,1.505\nbob,2.5", USAGE, "too many decimals"),
        ("bob,1,may", USAGE, "no header"),
        ("name,amount,id\nbob,1,may\nbob,2,may", USAGE, "line 2 has the id may too"),
        ("name,amount,id\nbob,1,may\nbob,2,", USAGE, "is empty"),
        ("bob,1\nbob,0", USAGE, "the amount is 0"),
        ("bob,30\nbob,30", REFUSED, "lacks 10.00 T"),
        (f"bob,1\n{PAYEES[0]},1", REFUSED, "wages.csv: line 2:"),  # no member
    ],
)
def test_table_with_a_wrong_row_sends_nothing(shell, people, tmp_path, monkeypatch, rows, code, message):
    monkeypatch.chdir(tmp_path)
    Path("wages.csv").write_text(rows)
    with founded(shell) as town:
        refused = pay(shell)
        assert (refused.code, town.backend.head.number) == (code, 0), refused.err
        assert message in " ".join(refused.err.split())


def list_june_with_a_wage_paid_by_hand(shell, monkeypatch):
    """Pay May's table without ids. In June, pay its first row by hand, and let `--again` list that row."""
    Path("wages.csv").write_text(f"{PAYEES[0]},1\n{PAYEES[1]},2")
    assert pay(shell).code == 0
    let_a_month_pass(monkeypatch)
    assert shell("send", PAYEES[0], "1").code == 0
    assert pay(shell, "--again").code == REFUSED


@on_bank
@pytest.mark.parametrize("lines", ["all", "1"])
def test_skip_alone_pays_the_rows_that_the_listing_has_shown_as_unpaid(chain, shell, monkeypatch, lines):
    list_june_with_a_wage_paid_by_hand(shell, monkeypatch)
    assert (pay(shell, "--skip-doubtful", lines).code, balances(shell)[:2]) == (0, [2, 4])


@on_bank
def test_again_answers_no_listing_that_a_report_of_the_last_round_has_followed(chain, shell, monkeypatch):
    list_june_with_a_wage_paid_by_hand(shell, monkeypatch)
    assert "add --again" in " ".join(pay(shell).err.split())
    assert (pay(shell, "--again").code, balances(shell)[:2]) == (REFUSED, [2, 2])
    assert (pay(shell, "--skip-doubtful", "all").code, balances(shell)[:2]) == (0, [2, 4])


@on_bank
def test_skip_answers_the_listing_of_the_next_round_after_a_look_at_the_last(chain, shell):
    Path("wages.csv").write_text(f"{PAYEES[0]},1\n{PAYEES[1]},2")
    assert pay(shell).code == shell("send", PAYEES[0], "1").code == 0
    assert [pay(shell, *options).code for options in (["--again"], [], ["--skip-doubtful", "all"])] == [REFUSED, 0, 0]
    assert balances(shell)[:2] == [2, 4]
