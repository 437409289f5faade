"""The wallet page pays each row of a table once, also across reloads, browsers and the command `send --table`."""

import itertools
import json

import pytest
from members import Member, Reader, network_up
from page_proxy import proxy_to
from test_page_refusals import recover
from test_treasury_page import alice_of
from treasury_walk import OPTIONS, check, follow, sign_in, visit
from waiting import eventually

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer

pytestmark = [pytest.mark.live, pytest.mark.slow]
PAYEES = [f"0x{sample_key(number).address.hex()}" for number in (1, 2, 3)]
ROWS = "sample-1;1\nsample-2;2\nsample-3;3\nsample-1;4"
CENT = 10**16
SKIP_THEM, PAY_THEM = "They are paid: skip them", "That was for something else: pay them"
SPELLING = "I have checked the spelling"  # the first payment to sample-3 after one to sample-2 needs this tick


@pytest.fixture
def network(tmp_path):
    with network_up(tmp_path / "network", "-n1", *OPTIONS) as running:
        yield running


@pytest.fixture
def proxy(network):
    with proxy_to(network.page) as running:
        yield running


@pytest.fixture
def payer(network, proxy, tmp_path):
    with Member(tmp_path / "payer", pseudo=True) as member:
        sign_in(member, proxy.url, *alice_of(network))
        yield member


@pytest.fixture
def received(network):
    """Return a function that lists the cents which each payee has gained."""

    def balances():
        return [int(network.call("eth_getBalance", payee, "latest"), 16) // CENT for payee in PAYEES]

    before = balances()
    return lambda: [now - then for now, then in zip(balances(), before, strict=True)]


def open_table(member):
    member.press("Escape")
    follow(member, "#/")
    member.sees("Activity")
    member.use("Pay", "Amount")
    member.use("Pay a table", "Id of the table")


def preview(member, rows, *then, table_id=""):
    open_table(member)
    member.type({"Rows": rows})
    member.enter({"Id of the table": table_id}, *then)


def test_page_pays_table_once_and_again_only_on_request(payer, received):
    rows = "sample-1\t10.10\nsample-2\t2,50\nsample-1\t10.10"
    follow(payer, "#/")
    payer.use("Pay", "Amount")
    payer.ask(f"""(clipboardData => {{
        clipboardData.setData("text/plain", {json.dumps(rows)});
        document.activeElement.dispatchEvent(new ClipboardEvent("paste", {{clipboardData, cancelable: true}}));
    }})(new DataTransfer())""")
    payer.sees("Id of the table")
    check(payer, "table")
    payer.use("Preview", "Total 22.70", "Balance 100.00", "sample-2")
    check(payer, "table-preview")
    payer.use("Pay 22.70", "Row 3: Row 1 pays the same account the same amount", "Tick “Pay a second time”")
    payer.tick("Pay a second time")
    payer.use("Pay 22.70", "Rows paid: 3 of 3", "Done")
    check(payer, "table-paid")
    assert received() == [2020, 250, 0]

    preview(payer, "\n".join(sorted(rows.split("\n"))), "This table is already paid")
    payer.use("Pay the whole table again", "Pay 22.70")
    payer.tick("Pay a second time")
    payer.use("Pay 22.70", "Rows paid: 3 of 3", "Done")
    assert received() == [4040, 500, 0]

    # An edited table is another one, but its unchanged row may be paid.
    preview(payer, "sample-2\t2.50\nsample-3\t1", "Row 1, 2.50 to sample-2: you have already paid 2.50", "reference")
    check(payer, "table-doubt")
    payer.use(PAY_THEM, "Pay 3.50")
    assert received() == [4040, 500, 0]


def test_page_sends_nothing_for_wrong_row_or_too_little_money(payer, proxy):
    for rows, problem in [
        ("sample-1,1\nsampel-2,2", "No account is called “sampel-2”"),
        ("sample-1,1\nsample-2,1.500", "decimals or thousands"),
        ("sample-1,1\nsample-2,0.125", "at most 2 decimals"),
        ("sample-1,1\nsample-2,12,50", "too many cells"),
        ("name,amount,message\nsample-2,12,50,", "too many cells"),
        ("name,amount,id\nsample-1,1,a\nsample-2,2,a", "Row 2 has this id too"),
        (f"sample-1,1\n0x{'11' * 20},2", "not a member"),
    ]:
        preview(payer, rows, "1 row is wrong, so nothing is sent", problem)
        assert not payer.ask("Boolean(document.querySelector('dialog[open] form'))")
    check(payer, "table-wrong")
    preview(payer, "sample-1,60\nsample-2,40.01", "This needs 100.01", "Total 100.01", "Balance 100.00")
    assert not payer.ask("Boolean(document.querySelector('dialog[open] form'))")
    assert proxy.sent == []


def interrupt(network, proxy, payer, received, table_id="", rows=ROWS):
    """Reload the page after it has paid both rows of sample-1, and has lost the answer for the second."""
    submissions = itertools.count(1)

    def lose_later_answers(result):
        if next(submissions) == 2:
            proxy.lost = {"eth_sendRawTransaction", "eth_getTransactionReceipt"}
        return result

    proxy.changes["eth_sendRawTransaction"] = lose_later_answers
    preview(payer, rows, "Total 10.00", table_id=table_id)
    payer.use("Pay 10.00", "Rows paid: 1 of 4")
    eventually(lambda: received() == [500, 0, 0], "the row whose answer is lost")
    payer.reload()
    proxy.lost = set()
    payer.sees("Passphrase")
    payer.enter({"Passphrase": alice_of(network)[1]}, "Balance")


def test_retyped_id_of_an_interrupted_table_pays_no_row_twice(network, proxy, payer, received):
    interrupt(network, proxy, payer, received, table_id="wages-january")
    preview(payer, ROWS, "2 rows may be paid already", "“wages-january” has already paid 4", table_id="Wages-January")
    payer.use(SKIP_THEM, "Still to pay 5.00")
    payer.use("Pay 5.00", "Rows paid: 4 of 4", "Done")
    preview(payer, ROWS, "This table is already paid", table_id="Wages-January")
    preview(payer, ROWS, "2 rows may be paid already", table_id="wages-january")
    assert received() == [500, 200, 300]
    assert "is not finished" not in payer.text()


def test_interrupted_table_without_one_of_its_rows_pays_only_the_rest(network, proxy, payer, received):
    interrupt(network, proxy, payer, received)
    preview(payer, ROWS.replace("sample-3;3\n", ""), "2 rows may be paid already")
    payer.use(SKIP_THEM, "Still to pay 2.00")
    payer.use("Pay 2.00", "Rows paid: 3 of 3", "Done")
    assert received() == [500, 200, 0]


def test_unfinished_table_is_shown_after_a_reload_and_continued_with_one_button(network, proxy, payer, received):
    interrupt(network, proxy, payer, received, table_id="may")
    payer.sees("The table “may” is not finished: at least 1 of 4 rows are paid")
    check(payer, "table-unfinished")
    eventually(lambda: "Sending…" not in payer.text(), "the outcome of the second row")
    payer.use("Continue the table", "Still to pay 5.00")
    payer.use("Pay 5.00", "Rows paid: 4 of 4", "Done")
    assert received() == [500, 200, 300]
    assert "is not finished" not in payer.text()


def test_table_that_is_finished_under_other_ids_is_no_longer_offered(network, proxy, payer, received):
    rows = "name;amount;id\nsample-1;1;001\nsample-1;4;002\nsample-2;2;003\nsample-3;3;004"
    interrupt(network, proxy, payer, received, rows=rows)
    preview(payer, rows.replace(";00", ";").replace(";2;", ";2.50;"), "2 rows may be paid already")
    payer.use(SKIP_THEM, "Still to pay 5.50")
    payer.use("Pay 5.50", "Rows paid: 4 of 4", "Done")
    payer.use("Done", "Activity")
    assert (received(), "is not finished" in payer.text()) == ([500, 250, 300], False)


def test_table_and_request_count_the_keys_before_a_recovery(network, tmp_path):
    keystore, passphrase = alice_of(network)
    table = tmp_path / "wages.csv"
    table.write_text("sample-2,3\n")
    network.run("send", "--table", table, "--id=may", "--from=bob", "--yes")
    recover(network, "carol")
    with Member(tmp_path / "old-phone") as bob:
        sign_in(bob, network.page, keystore.replace("alice.json", "bob.json"), passphrase)
        preview(bob, table.read_text(), "This table is already paid", table_id="may")
    recover(network, "bob")
    with Member(tmp_path / "new-phone") as bob:
        sign_in(bob, network.page, keystore.replace("alice.json", "new-bob.json"), passphrase)
        preview(bob, table.read_text(), "1 row may be paid already", table_id="may")
        bob.press("Escape")
        follow(bob, "#/pay/sample-2?amount=2.9&ref=0a1b")
        bob.use("Preview", "You may have paid this request already: 3.00")


def test_answer_about_another_table_leaves_the_doubts_of_an_unfinished_one(network, proxy, payer, received):
    interrupt(network, proxy, payer, received)
    preview(payer, "sample-1;0.25", "1 row may be paid already")
    payer.use(PAY_THEM, "Pay 0.25")
    payer.use("Pay 0.25", "Rows paid: 1 of 1", "Done")
    preview(payer, ROWS.replace(";3", ";3.50"), "2 rows may be paid already")


def test_column_of_member_numbers_leaves_a_way_to_next_months_wages(payer, received):
    rows = "ID,name,amount\n1001,sample-1,1"
    preview(payer, rows, "Total 1.00")
    payer.use("Pay 1.00", "Rows paid: 1 of 1", "Done")
    preview(payer, rows, "This table is already paid")
    payer.use("Check it without the column of ids", "1 row may be paid already")
    payer.use(PAY_THEM, "Pay 1.00")
    payer.use("Pay 1.00", "Rows paid: 1 of 1", "Done")
    assert received() == [200, 0, 0]


def test_reload_and_second_browser_pay_only_missing_rows(network, proxy, payer, received, tmp_path):
    interrupt(network, proxy, payer, received)
    preview(payer, ROWS, "Still to pay 5.00")

    with Member(tmp_path / "other") as other:
        sign_in(other, network.page, *alice_of(network))
        preview(other, ROWS, "Still to pay 5.00")
        other.use("Pay 5.00", "Rows paid: 4 of 4", "Done")

    # The first browser's preview is outdated by now.
    payer.use("Pay 5.00", "has sent something else meanwhile")
    check(payer, "table-stopped")
    payer.use("Check the table again", "This table is already paid")
    assert received() == [500, 200, 300]


def test_page_and_command_recognise_each_others_rows(network, payer, received, tmp_path):
    table = tmp_path / "wages.csv"
    rows = 'name,amount,message\nsample-2,1,Zoë\'s 🧀 a\u200d\\b\nsample-1,2,\nsample-1,1.25,"l\'an ""27"""\n'
    table.write_text(rows, "utf-8")
    network.run("send", "--table", table, "--yes")
    open_table(payer)
    payer.choose_file("Or a file", table)
    payer.use("Preview", "This table is already paid")

    table.write_text("name,amount\nsample-3,5\n")
    for month in ("may", "june"):  # next month's equal wages need no tick
        preview(payer, table.read_text(), "Total 5.00", table_id=f"wages-{month}")
        if month == "may":
            payer.tick(SPELLING)
        payer.use("Pay 5.00", "Rows paid: 1 of 1", "Done")
    network.run("send", "--table", table, "--id=wages-may", "--yes")
    preview(payer, "sample-3,6", "the id “wages-may” has already paid 5.00", table_id="wages-may")

    network.run("send", "sample-3", "7", "--id=bill 12")
    preview(payer, "name,amount,id\nsample-3,7,bill 12\nsample-2,8,bill 13", "Still to pay 8.00")
    assert received() == [325, 100, 1700]


def test_row_that_the_command_has_skipped_is_not_paid_unasked(network, payer, received, tmp_path):
    preview(payer, "sample-2;2", "Total 2.00", table_id="advance")
    payer.use("Pay 2.00", "Done")
    table = tmp_path / "wages.csv"
    table.write_text("sample-1;1\nsample-2;2")
    command = ("send", "--table", table, "--id=may", "--yes")
    assert [network.attempt(*command, *answer).returncode for answer in ((), ["--skip-doubtful=all"])] == [5, 0]
    preview(payer, table.read_text(), "1 row may be paid already", table_id="may")
    assert received() == [100, 200, 0]


def test_row_that_was_skipped_for_another_amount_is_not_paid_unasked(network, proxy, payer, received):
    interrupt(network, proxy, payer, received, table_id="may")
    network.run("send", "sample-2", "1.50")
    preview(payer, ROWS, "3 rows may be paid already", table_id="May")
    payer.use(SKIP_THEM, "Still to pay 3.00")
    payer.use("Pay 3.00", "Done")
    payer.sees("Skipped")
    preview(payer, ROWS, "1 row may be paid already", "already paid 1.50", table_id="May")


def test_edited_rows_payment_is_listed_beside_an_equal_one(network, payer, tmp_path):
    network.run("send", "sample-1", "5")
    (table := tmp_path / "wages.csv").write_text("sample-1;4")
    network.run("send", "--table", table, "--id=may", "--yes")
    preview(payer, "sample-1;5", "you have already paid 5.00", "“may” has already paid 4.00", table_id="may")


def test_look_at_the_paid_rows_with_ids_does_not_finish_their_table(network, proxy, payer, received):
    rows = ["name;amount;id", "sample-1;1;001", "sample-1;4;002", "sample-2;2;003", "sample-3;3;004"]
    interrupt(network, proxy, payer, received, rows="\n".join(rows))
    payer.sees("Continue the table")
    preview(payer, "\n".join(rows[:3]), "already paid")
    preview(payer, "\n".join(rows).replace(";00", ";"), "2 rows may be paid already")


def test_look_at_the_paid_rows_under_another_id_does_not_finish_their_table(network, proxy, payer, received):
    interrupt(network, proxy, payer, received, table_id="may")
    preview(payer, "sample-1;1\nsample-1;4", "2 rows may be paid already")
    payer.use(SKIP_THEM, "already paid")
    preview(payer, ROWS, "2 rows may be paid already", table_id="May")


def test_finished_table_with_respelled_or_renumbered_ids_pays_no_row_twice(payer):
    rows = "name;amount;id\nsample-1;1;001\nsample-2;2;002"
    preview(payer, rows, "Total 3.00")
    payer.use("Pay 3.00", "Done")
    preview(payer, rows.replace(";0", ";"), "2 rows may be paid already")
    preview(payer, "name;amount;id\nsample-3;3;002\nsample-2;2;003", "2 rows may be paid already")
    preview(payer, "name;amount;id\nsample-3;3;new\nsample-2;2;003", "1 row may be paid already")


def test_equal_rows_are_all_listed_and_a_payment_skips_only_one(network, payer, received):
    network.run("send", "sample-1", "1")
    preview(payer, "sample-1;1\nsample-1;1", "2 rows may be paid already")
    payer.use(SKIP_THEM, "Skip only one of them")
    payer.ask("document.querySelector('.choice input').click()")
    payer.use(SKIP_THEM, "1 row may be paid already")
    payer.use(SKIP_THEM, "Skip only one of them")
    payer.use(PAY_THEM, "Still to pay 1.00")
    payer.use("Pay 1.00", "Done")
    assert received() == [200, 0, 0]


def test_any_equal_rows_can_be_skipped_for_as_many_payments(network, payer, received):
    for _ in range(2):
        network.run("send", "sample-1", "1")
    preview(payer, "sample-1;1\n" * 3, "3 rows may be paid already")
    payer.ask("document.querySelectorAll('.choice input')[1].click()")
    payer.use(SKIP_THEM, "1 row may be paid already")
    payer.use(PAY_THEM, "Still to pay 1.00")
    payer.use("Pay 1.00", "Done")
    assert received() == [300, 0, 0]


def test_next_month_is_not_mixed_into_an_old_table_without_ids(network, proxy, payer, received):
    interrupt(network, proxy, payer, received)
    network.run("send", "sample-2", "2")
    payer.ask("{ const now = Date.now; Date.now = () => now() + 13 * 3_600_000; } 0")
    preview(payer, ROWS, "1 row may be paid already")
    payer.use(PAY_THEM, "give it an id")
    payer.use(SKIP_THEM, "Still to pay 3.00")


def test_page_stops_at_a_history_that_lacks_transactions(network, proxy, payer):
    proxy.changes["page_activity"] = lambda page: page | {"rows": []}
    network.run("send", "sample-1", "1")
    preview(payer, "sample-1,1", "cannot tell whether this is paid already")
    payer.use("Pay 1.00", "Tick “I have checked that these rows are not paid”")
    assert proxy.sent == []


def test_page_offers_nothing_again_that_it_has_paid_in_pruned_blocks(network, proxy, payer):
    request = f"#/pay/{PAYEES[1]}?amount=7.5&ref=0a1b"
    follow(payer, request)
    payer.use("Preview", "Pay 7.50")
    payer.use("Pay 7.50", "Paid")
    preview(payer, "sample-2,1", "Total 1.00", table_id="may")
    payer.use("Pay 1.00", "Rows paid: 1 of 1", "Done")
    proxy.changes["page_activity"] = lambda page: page and page | {"rows": [], "first": -1, "note": "It has pruned."}
    proxy.changes["eth_getTransactionReceipt"] = lambda _: None
    payer.reload()
    payer.sees("Passphrase")
    payer.enter({"Passphrase": alice_of(network)[1]}, "Balance")
    preview(payer, "sample-2,1", "has sent rows under this id that are missing", table_id="may")
    payer.press("Escape")
    follow(payer, request)
    payer.use("Preview", "cannot tell whether this is paid already", "Pay a second time")


def test_screen_fetches_its_texts_and_reads_translated_titles(network, tmp_path):
    keystore, passphrase = alice_of(network)
    with Reader(tmp_path / "reader", "de") as reader:
        visit(reader, network.page)
        reader.use("Import an account", "Keystore file")
        reader.choose_file("Keystore file", keystore)
        reader.enter({"Passphrase": passphrase}, "Balance")
        preview(reader, "Name;Betrag;Nachricht\nsample-1;1,50;Lohn", "Total", "1,50", "Lohn")


def test_table_waits_for_a_payment_behind_an_unused_nonce(network, payer, received):
    key, chain_id = sample_key(0), int(network.call("eth_chainId"), 16)
    nonce = int(network.call("eth_getTransactionCount", "0x" + key.address.hex(), "latest"), 16)
    queued = sign_transfer(key, chain_id=chain_id, nonce=nonce + 1, to=sample_key(1).address, value=100 * CENT)
    network.call("eth_sendRawTransaction", "0x" + queued.hex())
    preview(payer, "sample-1;1", "Your next single payment releases it", table_id="may")
    assert received() == [0, 0, 0]


def test_table_waits_while_a_fork_can_revive_its_row(network, proxy, payer, received):
    safe, post = network.call("eth_blockNumber"), proxy.client.post

    def without_finality(url, json):
        for call in json if isinstance(json, list) else [json]:
            call["params"] = [safe if one == "safe" else one for one in call.get("params", [])]
        return post(url, json=json)

    proxy.client.post = without_finality
    preview(payer, "sample-1;1", "Total 1.00", table_id="may")
    proxy.blocked = {"eth_sendRawTransaction"}
    payer.use("Pay 1.00")
    eventually(lambda: proxy.sent, "the row")
    network.run("send", "sample-2", "2")  # takes the row's nonce
    proxy.blocked = set()
    payer.reload()
    payer.sees("Passphrase")
    payer.enter({"Passphrase": alice_of(network)[1]}, "Balance")
    preview(payer, "sample-1;1", "An earlier transaction of this account is still on its way", table_id="may")
    assert received() == [0, 200, 0]
