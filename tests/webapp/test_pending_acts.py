"""What the pages show and offer between a confirmation and its outcome."""

import json
from contextlib import contextmanager
from itertools import count

import pytest
from electors import Elector, read_table
from members import network_up
from page_proxy import proxy_to
from treasury_walk import OPTIONS, check, follow, join
from waiting import eventually

from raclette.cli.elections.secret.secret_input import secret_in

pytestmark = [pytest.mark.live, pytest.mark.slow]
SEND = "eth_sendRawTransaction"
ON_ITS_WAY = "Your ballot is on its way"
RECORDED = "Your vote is recorded"
EARLIER = "Your earlier ballot counts"
MARCH_2027, MAY_2027 = 1_805_000_000, 1_810_000_000
UNSENT = "has not been sent"
NUMBERS = count()


@pytest.fixture(scope="module")
def club(tmp_path_factory):
    with network_up(tmp_path_factory.mktemp("club") / "network", "-n1", "--ledger=poll") as network:
        yield network


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    with network_up(tmp_path_factory.mktemp("shop") / "network", "-n1", *OPTIONS) as network:
        yield network


@pytest.fixture
def proxy():
    with proxy_to(None) as proxy:
        yield proxy


@pytest.fixture
def browser(proxy, tmp_path):
    with Elector(tmp_path / "browser") as browser:
        yield browser


@pytest.fixture
def name():
    return f"name-{next(NUMBERS)}"


@pytest.fixture
def link(club, proxy, name, tmp_path):
    """A voter's link of the open election `name`."""
    proxy.reset(club.page)
    options = ("-vAnn", "-vBo", "--minimum=1", f"--links={tmp_path}/links", f"--page={proxy.url}")
    club.run("election", "open", name, "Raise the fee?", "--lasting=1days", "--trustee=Dora", *options)
    trustee = read_table(tmp_path / "links/trustees-1.csv")[0]["link"]
    club.run("election", "ceremony", trustee, f"--secret={tmp_path}/secret")
    return read_table(tmp_path / "links/voters-1.csv")[0]["link"]


@pytest.fixture
def invitation(shop, proxy):
    proxy.reset(shop.page)
    made = shop.run("treasury", "invite", "1", "--amount=20", f"--page={proxy.url}", "--yes", "--again")
    return made["invitations"][0]["link"]


def controls(browser):
    """Return the texts of the visible buttons and fields, in the page and in its sheet."""
    every = "[...document.querySelectorAll('button:not(header *), input')]"
    return browser.ask(f"{every}.filter(one => one.checkVisibility()).map(one => one.innerText)")


def cast(browser, *then):
    browser.sees("Check my choice")
    browser.tick("Yes")
    browser.cast(*then)


def test_ballot_offers_no_control_from_the_press_until_a_poll_has_read_it(browser, proxy, link):
    browser.visit(link)
    cast(browser, RECORDED)
    first = browser.code()
    browser.use("Vote again")
    proxy.blocked = {SEND, "raclette_query"}
    signing = proxy.hold("eth_getTransactionCount")
    cast(browser, "Working")
    assert controls(browser) == []
    signing.set()
    browser.sees(ON_ITS_WAY)
    assert controls(browser) == []
    check(browser, "ballot-on-its-way")
    proxy.blocked = {"raclette_query"}
    eventually(lambda: "/outbox/" not in browser.ask("Object.keys(localStorage).join()"), "the block")
    browser.sees("No connection", ON_ITS_WAY)
    assert controls(browser) == []
    proxy.blocked = set()
    browser.sees(RECORDED)
    assert browser.code() != first


def test_ballot_that_was_not_signed_keeps_its_answers(browser, proxy, link):
    browser.visit(link)
    proxy.blocked = {"eth_getTransactionCount"}
    cast(browser, "Your ballot was not recorded")
    proxy.blocked = set()
    browser.use("Cast my vote", RECORDED)
    assert "not recorded" not in browser.text()


def test_waiting_ballot_shows_after_a_reload_and_in_another_open_tab(browser, proxy, link):
    other = browser.tab
    browser.visit(link, "Check my choice")
    browser.new_tab()
    browser.visit(link)
    proxy.blocked = {SEND}
    cast(browser, ON_ITS_WAY)
    browser.visit(link, ON_ITS_WAY)
    browser.tab = other
    browser.sees(ON_ITS_WAY)
    assert controls(browser) == []
    proxy.blocked = set()
    browser.sees(RECORDED)


def test_two_tabs_that_cast_at_once_say_whose_ballot_counts(browser, proxy, link, club):
    proxy.blocked, proxy.sent = {SEND}, []
    winner = browser.tab
    browser.visit(link)
    cast(browser, ON_ITS_WAY)
    eventually(lambda: proxy.sent, "the first ballot")
    # A tab sees another's writes with a delay.
    stored = browser.ask("Object.entries(localStorage).find(([key]) => key.includes('/outbox/'))")
    browser.ask(f"localStorage.removeItem('{stored[0]}')")
    browser.new_tab()
    browser.visit(link)
    cast(browser, ON_ITS_WAY)
    browser.ask(f"localStorage.setItem(...{json.dumps(stored)})")
    club.call(SEND, proxy.sent[0])
    browser.sees("The ballot of another tab or device counts")
    check(browser, "ballot-of-another-tab")
    browser.tab = winner
    browser.sees(RECORDED)
    assert "not recorded" not in browser.text()


@pytest.mark.parametrize("is_reloaded", [False, True])
def test_discarded_ballot_that_arrives_is_not_shown_as_the_earlier_one(browser, proxy, link, club, is_reloaded):
    browser.visit(link)
    cast(browser, RECORDED)
    browser.use("Vote again")
    proxy.blocked, proxy.sent = {SEND}, []
    cast(browser, ON_ITS_WAY)
    eventually(lambda: proxy.sent, "the second ballot")
    proxy.changes["page_chain"] = lambda chain: chain | {"time": chain["time"] + 3_600}
    if is_reloaded:
        browser.visit(link)
    browser.sees("did not reach the chain")
    browser.use("Discard", "Your last ballot was not recorded")
    late = club.call(SEND, proxy.sent[0])
    eventually(lambda: club.call("eth_getTransactionReceipt", late), "the block")
    browser.ask("dispatchEvent(new Event('online'))")
    browser.sees("arrived after all", RECORDED)
    assert "not recorded" not in browser.text()


def test_receipt_names_its_ballot_also_if_voting_ends_during_a_change(browser, proxy, link, club, name, tmp_path):
    club.run("election", "vote", read_table(tmp_path / "links/voters-1.csv")[1]["link"], "no")
    answers = []
    proxy.changes["page_ballotTimes"] = lambda times: answers.append(times) or [MARCH_2027, MAY_2027][: len(times)]
    browser.visit(link)
    cast(browser, RECORDED, "your first ballot", "March 2027")
    check(browser, "receipt-first")
    browser.use("Vote again")
    cast(browser, RECORDED, "no. 2. It replaced no. 1", "May 2027")
    check(browser, "receipt-second")
    casts = club.call("raclette_query", "secret_casts", [name, 0])["entries"]
    assert answers[-1] == [one["time"] for one in casts[1:]]
    browser.use("Save receipt")
    assert "May 2027" in browser.downloaded("*-receipt.txt").read_text("utf-8")
    proxy.changes.clear()
    proxy.failing = {"page_ballotTimes"}
    browser.visit(link, RECORDED, "no. 2")
    assert "Cast on" not in browser.text()
    proxy.failing = set()
    browser.use("Vote again")
    check_choice(browser)
    club.run("election", "close", name)
    browser.ask("dispatchEvent(new Event('online'))")
    browser.sees(EARLIER, "Voting has ended, and your new choice", "no. 2", "Cast on")
    check(browser, "receipt-closed-during-change")


def test_discarded_or_refused_ballot_is_named_after_a_reload(browser, proxy, link, club, name):
    browser.visit(link)
    cast(browser, RECORDED)
    browser.use("Vote again")
    proxy.blocked = {SEND}
    cast(browser, ON_ITS_WAY)
    proxy.changes["page_chain"] = lambda chain: chain | {"time": chain["time"] + 3_600}
    browser.sees("did not reach the chain")
    browser.use("Discard", "Your last ballot was not recorded")
    proxy.changes.clear()
    browser.visit(link, EARLIER, "has not been recorded", "your first ballot")
    check(browser, "receipt-after-discard")
    browser.use("Vote again")
    browser.use("Keep the earlier one", RECORDED)
    browser.use("Vote again")
    cast(browser, ON_ITS_WAY)
    club.run("election", "close", name)
    proxy.blocked = set()
    browser.sees(EARLIER, "Your last ballot was not recorded")
    browser.visit(link, EARLIER, "Voting has ended, and your new choice")
    check(browser, "receipt-after-refusal")


@pytest.fixture
def closing(browser, proxy, link, club, name):
    """The title of a closing that the organiser has confirmed, and that does not reach the node."""
    title = f"The closing of “{name}”"
    club.run("election", "vote", link, "yes")
    browser.visit(f"{proxy.url}/elections/{name}/organiser")
    browser.sign_in()
    browser.use("Close voting now", "cannot be undone")
    proxy.blocked = {SEND}
    browser.use("Close voting", f"{title} is on its way")
    return title


def test_waiting_closing_is_named_and_sent_after_a_reload(browser, proxy, closing):
    assert controls(browser) == []
    check(browser, "closing-on-its-way")
    browser.reload()
    browser.sees(f"{closing} is on its way")
    proxy.blocked = set()
    browser.sign_in("Next: decryption")


def test_closing_that_is_discarded_after_its_sheet_was_closed_is_reported(browser, proxy, closing):
    browser.press("Escape")
    proxy.changes["page_chain"] = lambda chain: chain | {"time": chain["time"] + 3_600}
    browser.sees(f"{closing} did not reach the chain")
    assert controls(browser) == ["Send now", "Discard"]
    check(browser, "closing-held")
    browser.use("Discard", f"{closing}: It was discarded", "Close voting now")


def test_waiting_decryption_is_named_after_a_reload_without_the_trustees_link(
    browser, proxy, link, club, name, tmp_path
):
    club.run("election", "vote", link, "yes")
    club.run("election", "close", name)
    browser.visit(f"{proxy.url}/elections/{name}/trustee", "Enter your secret")
    browser.enter({"Your secret": secret_in(tmp_path / "secret", "secret")}, "Voting has ended")
    proxy.blocked = {SEND}
    browser.use("Check ballots and decrypt", "Your decryption is on its way")
    browser.reload()
    browser.sees("Your decryption is on its way")
    assert controls(browser) == []
    proxy.blocked = set()
    browser.sees("Enter your secret")


def test_waiting_joining_continues_with_its_name_after_a_reload(browser, proxy, invitation, name):
    browser.visit(invitation, "Welcome to")
    proxy.blocked = {SEND}
    browser.enter({"Name": name}, "Your joining is on its way")
    assert controls(browser) == []
    browser.visit(invitation, "Your joining is on its way")
    check(browser, "joining-on-its-way")
    proxy.blocked = set()
    browser.sees("Later")
    browser.press("Escape")
    browser.sees(f"@{name}")


def test_act_that_the_node_has_is_not_called_refused(browser, proxy, invitation, name):
    proxy.failing = {SEND}
    proxy.error |= {"data": {"reason": "invitation-used"}}
    join(browser, invitation, name)
    assert "refused" not in browser.text()


def test_waiting_payment_is_named_in_another_view_after_a_reload(browser, proxy, invitation, name):
    join(browser, invitation, name)
    browser.preview("sample-0", "6")
    proxy.blocked = {SEND}
    browser.use("Pay 6", "to sample-0 is on its way")
    check(browser, "payment-on-its-way")
    follow(browser, "#/chats")
    browser.reload()
    browser.sees("to sample-0 is on its way")
    assert "Cancel" in controls(browser)


FILL_STORAGE = """for (let size = 2 ** 23, filler = ""; size >= 1; size /= 2) {
    try {
        localStorage.filler = filler + "0".repeat(size);
        filler = localStorage.filler;
    } catch {}
} 0"""


@pytest.mark.parametrize(("has_left", "is_reloaded"), [(False, False), (False, True), (True, True)])
def test_waiting_payment_is_cancelled_with_full_storage(browser, proxy, invitation, name, has_left, is_reloaded):
    """After a reload the page cannot know that nothing was sent: a crash may have lost the browser's last writes."""
    join(browser, invitation, name)
    browser.preview("sample-0", "6")
    browser.sees("Balance after")
    proxy.blocked, proxy.sent = {SEND if has_left else "page_chain"}, []
    browser.use("Pay 6", "is on its way")
    eventually(lambda: bool(proxy.sent) == has_left, "the first attempt")
    if is_reloaded:
        browser.reload()
    browser.sees("is on its way")
    browser.ask(FILL_STORAGE)
    browser.use("Cancel", "is being cancelled" if is_reloaded else "Nothing was sent")
    browser.open("about:blank")
    proxy.blocked = set()
    browser.visit(proxy.url, "Transaction cancelled" if is_reloaded else "Activity", "Balance 20.00")
    eventually(lambda: "/outbox/" not in browser.ask("Object.keys(localStorage).join()"), "the outcome")


def test_cancel_fills_the_missing_nonces_only_after_the_page_has_said_what_that_releases(
    browser, proxy, invitation, name, shop
):
    """The node's answers make the page skip two nonces, as if a fork had removed two payments."""
    join(browser, invitation, name)
    proxy.changes["eth_getTransactionCount"] = lambda nonce: hex(int(nonce, 16) + 2)
    browser.preview("sample-0", "7")
    browser.sees("Balance after")
    browser.use("Pay 7", "is on its way")
    eventually(lambda: shop.call("txpool_status")["queued"] == "0x1", "the queued payment")
    browser.use("Cancel", "is being cancelled")
    proxy.blocked = {SEND}
    browser.open("about:blank")
    proxy.changes, proxy.blocked, proxy.sent = {}, set(), []
    browser.visit(proxy.url, "waits behind an earlier transaction", "they may then go through")
    check(browser, "behind-a-gap")
    polls = proxy.asked.count("eth_getTransactionReceipt")
    eventually(lambda: proxy.asked.count("eth_getTransactionReceipt") > polls + 1, "two further polls")
    assert proxy.sent == []
    browser.use("Cancel", "It went through before it could be cancelled", "Balance 13.00")
    assert len(set(proxy.sent)) == 2
    browser.preview("sample-1", "1")
    browser.sees("Balance after")


def test_two_reminders_leave_two_rows_of_activity_on_a_phones_first_screen(browser, invitation, name):
    join(browser, invitation, name)
    browser.call("Emulation.setDeviceMetricsOverride", width=390, height=750, deviceScaleFactor=1, mobile=True)
    browser.sees("Back up your account", "Set a passphrase", "Name registered", "Joined the community")
    check(browser, "two-reminders")
    second_row = "document.querySelectorAll('.home > :last-child .row')[1].getBoundingClientRect().bottom + scrollY"
    assert browser.ask(second_row) <= browser.ask("document.querySelector('nav').getBoundingClientRect().top")


def test_waiting_payment_is_named_before_its_account_is_open(browser, proxy, invitation, name):
    join(browser, invitation, name)
    browser.preview("sample-0", "6")
    proxy.blocked = {SEND}
    browser.use("Pay 6", "is on its way")
    browser.visit(f"{proxy.url}/#/accounts", "Payment of 6", "its outcome is not known yet")
    check(browser, "payment-before-unlocking")


def test_equal_previews_of_two_tabs_are_not_both_paid_by_one_payment(browser, proxy, invitation, name):
    join(browser, invitation, name)
    first = browser.tab
    browser.preview("sample-0", "6")
    browser.sees("Balance after")
    browser.new_tab()
    browser.visit(proxy.url)
    browser.preview("sample-0", "6")
    browser.use("Pay 6", "Paid")
    browser.tab = first
    browser.use("Pay 6", "Not completed", "another one took its turn")


@contextmanager
def stalled(proxy):
    """Answer no read with which an act can begin, and expect that the page sends nothing meanwhile."""
    proxy.sent = []
    held = [proxy.hold(method) for method in ("page_chain", "raclette_query", "eth_getTransactionCount")]
    yield
    proxy.changes.clear()
    for one in held:
        one.set()
    assert proxy.sent == []


def interrupt(browser, proxy, control):
    """Confirm an act on a stalled connection, and load the page again."""
    with stalled(proxy):
        browser.use(control)
        address = browser.ask("location.href")
        browser.open("about:blank")
    browser.visit(address)


def notes(browser):
    entries = browser.ask("Object.entries(localStorage)")
    return [json.loads(value) for key, value in entries if "/confirmed/" in key]


def check_choice(browser):
    browser.sees("Check my choice")
    browser.tick("Yes")
    browser.use("Check my choice", "Cast my vote")


def test_unsent_ballot_is_named_until_it_is_repeated_or_dismissed(browser, proxy, link, name):
    browser.visit(link)
    check_choice(browser)
    interrupt(browser, proxy, "Cast my vote")
    browser.sees(f"Your ballot in “{name}” {UNSENT}", "Check my choice")
    check(browser, "first-ballot-unsent")
    cast(browser, RECORDED)
    assert UNSENT not in browser.text()
    receipt = browser.code()
    browser.use("Vote again")
    check_choice(browser)
    interrupt(browser, proxy, "Cast my vote")
    browser.sees("Your earlier ballot counts", UNSENT)
    assert RECORDED not in browser.text()
    check(browser, "second-ballot-unsent")
    [note] = notes(browser)
    assert note.keys() == {"id", "time", "from", "kind", "election", "details"}
    assert note["details"] == {"replaces": receipt}
    for page in ("/elections", f"/elections/{name}"):  # their reader may be another voter
        browser.visit(proxy.url + page, "Raise the fee?")
        assert UNSENT not in browser.text()
    browser.visit(link, "Your earlier ballot counts")
    browser.use("Dismiss", RECORDED)
    assert notes(browser) == []


def test_ballot_that_failed_before_its_signing_is_named_after_a_reload(browser, proxy, link):
    browser.visit(link)
    proxy.blocked = {"eth_getTransactionCount"}
    cast(browser, "Your ballot was not recorded")
    assert UNSENT not in browser.text()
    browser.visit(link, UNSENT)


def test_ballot_that_another_tab_dismisses_is_not_sent(browser, proxy, link):
    first = browser.tab
    browser.visit(link)
    signing = proxy.hold("eth_getTransactionCount")
    cast(browser, "Working")
    browser.new_tab()
    browser.visit(link, UNSENT, "Check my choice")
    browser.use("Dismiss")
    browser.tab = first
    eventually(lambda: not notes(browser), "the dismissal")
    signing.set()
    browser.sees("Another tab has stopped sending it")
    assert proxy.sent == []


def test_unsent_ballot_is_not_named_after_a_later_one_from_another_device(browser, proxy, link, club, name):
    browser.visit(link)
    check_choice(browser)
    interrupt(browser, proxy, "Cast my vote")
    browser.sees(UNSENT)
    club.run("election", "vote", link, "no")
    browser.visit(link, "already used", "ballot no. 1 of this link", "Cast on")
    check(browser, "link-used")
    assert UNSENT not in browser.text()
    club.run("election", "close", name)
    browser.visit(link, "already used")
    assert "not been recorded" not in browser.text()


def test_consent_ages_from_the_confirmation(browser, proxy, link):
    browser.visit(link)
    signing = proxy.hold("eth_getTransactionCount")
    cast(browser, "Working")
    browser.ask("{ const now = Date.now; Date.now = () => now() + 301_000; } 0")
    signing.set()
    browser.sees("Do you still want to send it?")
    assert proxy.sent == []
    browser.use("Send now", RECORDED)


@pytest.mark.parametrize(("answer", "shown"), [("Discard", "no. 2. It"), ("Send now", "no. 3. It")])
def test_ballot_replaces_one_that_its_voter_has_not_seen_only_on_request(browser, proxy, link, club, answer, shown):
    phone = browser.tab
    browser.visit(link)
    cast(browser, RECORDED)
    code = browser.code(1)
    browser.use("Vote again")
    check_choice(browser)
    # The phone's next request leaves only when the laptop has voted.
    browser.ask("""{ const send = fetch, awake = new Promise(done => { window.wake = done; });
        window.fetch = (address, options) => awake.then(() => send(address, { ...options, signal: null })); } 0""")
    browser.use("Cast my vote", "Working")
    browser.new_tab()
    browser.visit(link.replace(proxy.url, club.page), "Voting code")
    browser.enter({"Voting code": code})
    browser.use("Vote again")
    cast(browser, RECORDED, "no. 2")
    browser.tab, proxy.sent = phone, []
    browser.ask("wake()")
    browser.sees("Your ballot would replace one that was cast meanwhile")
    check(browser, "ballot-would-replace")
    assert proxy.sent == []
    browser.use(answer, shown)


def test_organisers_unsent_acts_are_named_and_a_signed_removal_is_finished(browser, proxy, link, name):
    browser.visit(f"{proxy.url}/elections/{name}/organiser")
    browser.sign_in("Add voters")
    browser.use("Add voters", "Or paste cells")
    browser.type({"Or paste cells": "name,email\nCarla Roth,wrong@club.test"})
    browser.use("Preview", "Check the list")
    browser.use("Keep")
    interrupt(browser, proxy, "Make links")
    browser.sign_in(f"The enrolment of voters in “{name}” {UNSENT}", "Add voters")
    browser.use("Finish", "was interrupted")
    browser.use("Enrol", "Not voted")
    assert notes(browser) == []
    browser.link_of("Carla Roth")
    browser.type({"Mail address": "carla@club.test"})
    interrupt(browser, proxy, "Save name and address")
    browser.sign_in(UNSENT, "The old link of Carla Roth is still valid")
    check(browser, "replacement-unsent")
    browser.link_of("Carla Roth")
    browser.use("Remove this voter", "Remove Carla Roth?")
    proxy.blocked = {SEND}
    browser.use("Remove voter", "is on its way")
    browser.reload()
    proxy.blocked = set()
    browser.sign_in("Add voters")
    assert [text for text in ("Carla", "not valid yet", UNSENT) if text in browser.text()] == []


def test_opening_returns_to_its_form_if_unsent_and_to_its_election_if_signed(browser, proxy, club, name):
    proxy.reset(club.page)
    browser.visit(f"{proxy.url}/elections?new")
    browser.sign_in("Everything here becomes public")
    browser.type({"Title": name, "Question": "Where?", "Answers": "Lake\nHill", "Names of the trustees": "Dora\nEd"})
    browser.use("Preview the ballot", "as voters will see it")
    preview = browser.ask("document.querySelector('dialog[open]').innerText")
    interrupt(browser, proxy, "Open election")
    browser.sign_in(f"The opening of “{name}” {UNSENT}", "Everything here becomes public")
    check(browser, "opening-unsent")
    browser.use("Preview the ballot", "as voters will see it")
    assert browser.ask("document.querySelector('dialog[open]').innerText") == preview
    proxy.blocked = {SEND}
    browser.use("Open election", "is on its way")
    browser.reload()
    proxy.blocked = set()
    browser.sign_in("Next: the key ceremony")
    assert notes(browser) == []


def test_unsent_decryption_is_named_until_it_is_repeated(browser, proxy, link, club, name, tmp_path):
    club.run("election", "vote", link, "yes")
    club.run("election", "close", name)
    secret = {"Your secret": secret_in(tmp_path / "secret", "secret")}
    browser.visit(f"{proxy.url}/elections/{name}/trustee", "Enter your secret")
    browser.enter(secret, "Voting has ended")
    interrupt(browser, proxy, "Check ballots and decrypt")
    browser.sees(f"Your decryption in “{name}” {UNSENT}", "Enter your secret")
    check(browser, "decryption-unsent")
    browser.enter(secret, "Voting has ended")
    browser.use("Check ballots and decrypt", "The result is published")
    assert notes(browser) == []


def test_unsent_act_is_not_named_once_the_phase_rules_it_out(browser, proxy, link, club, name, tmp_path):
    club.run("election", "vote", link, "yes")
    organiser, trustee = (f"{proxy.url}/elections/{name}/{role}" for role in ("organiser", "trustee"))
    browser.visit(organiser)
    browser.sign_in("Close voting now")
    browser.use("Close voting now", "cannot be undone")
    interrupt(browser, proxy, "Close voting")
    browser.sees(UNSENT)
    club.run("election", "close", name)
    browser.visit(organiser, "Sign in as organiser")
    assert UNSENT not in browser.text()
    browser.sign_in("Next: decryption")
    assert UNSENT not in browser.text()

    browser.visit(trustee, "Enter your secret")
    browser.enter({"Your secret": secret_in(tmp_path / "secret", "secret")}, "Voting has ended")
    interrupt(browser, proxy, "Check ballots and decrypt")
    browser.sees(UNSENT)
    club.run("election", "cancel", name, "--yes")
    browser.visit(trustee, "cancelled")
    assert UNSENT not in browser.text()


def test_unsent_joining_and_message_are_named_until_they_are_repeated(browser, proxy, invitation, name):
    browser.visit(invitation, "Welcome to")
    browser.type({"Name": name})
    interrupt(browser, proxy, "Join")
    browser.sees(f"Your joining {UNSENT}")
    check(browser, "joining-unsent")
    join(browser, invitation, name)
    assert notes(browser) == []
    follow(browser, "#/chat/" + browser.ask("import('/wallet/accounts.js').then(m => m.chosenAccount().address)"))
    browser.sees("Texts are encrypted")
    browser.type({"Message": "Buy pickles"})
    interrupt(browser, proxy, "Send")
    browser.sees(f"Your message to {name} {UNSENT}")
    check(browser, "message-unsent")
    assert "pickles" not in browser.ask("JSON.stringify(localStorage)")
    browser.enter({"Message": "Buy pickles"}, "Buy pickles")
    assert notes(browser) == []


def test_newcomers_unsent_name_is_named_in_the_wallet(browser, proxy, invitation, name):
    browser.visit(invitation, "Welcome to")
    proxy.blocked = {SEND}
    browser.enter({"Name": name}, "Your joining is on its way")
    signing = proxy.hold("eth_estimateGas")
    proxy.blocked = set()
    eventually(lambda: notes(browser), "the name's note")
    browser.visit(invitation, "Later")
    signing.set()
    browser.press("Escape")
    browser.sees(f"Your name {UNSENT}")
    check(browser, "name-unsent")


def test_previewed_act_is_stored_before_the_node_answers(browser, proxy, invitation, name):
    join(browser, invitation, name)
    browser.preview("sample-0", "6")
    browser.sees("Balance after")
    proxy.blocked = {SEND}
    interrupt(browser, proxy, "Pay 6")
    browser.sees("to sample-0 is on its way")
