"""The wallet page words a refusal for a member, shows one state at a time, and stops before an act that must fail."""

import pytest
from members import Member, network_up
from page_proxy import proxy_to
from test_member_guidance import invitation
from test_treasury_page import alice_of
from treasury_walk import OPTIONS, check, follow, join, sign_in, visit
from waiting import eventually

pytestmark = [pytest.mark.live, pytest.mark.slow]
PASSPHRASE = "a long passphrase"


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    with network_up(tmp_path_factory.mktemp("refusals") / "network", "-n1", *OPTIONS, "--recovery=1s") as running:
        yield running


@pytest.fixture
def proxy(network):
    with proxy_to(network.page) as running:
        yield running


@pytest.fixture
def member(tmp_path):
    with Member(tmp_path / "member") as browser:
        yield browser


def recover(network, name):
    """Move a member's account to a new key."""
    network.run("wallet", "new", f"new-{name}")
    network.run("treasury", "recover", name, f"new-{name}", "--yes")
    claim = ("treasury", "claim", f"--from=new-{name}", "--yes")
    eventually(lambda: not network.attempt(*claim).returncode, "the claim")


def test_join_at_a_small_reserve_shows_only_the_refusal(network, member):
    link = invitation(network, amount=400)
    visit(member, link, "You start with")
    network.run("treasury", "issue", "250", "--yes")
    member.enter({"Name": "early"}, "reserve holds")
    assert "not known yet" not in member.text()
    assert "has not been sent" not in member.text()
    member.sees("The reserve holds too little money. Ask an administrator.")
    check(member, "refused-join")


def test_second_user_of_a_link_learns_that_it_is_used(network, proxy, member, tmp_path):
    link = invitation(network)
    visit(member, link.replace(network.page, proxy.url), "You start with")
    proxy.blocked.add("eth_sendRawTransaction")
    member.enter({"Name": "second"}, "Your joining is on its way")
    with Member(tmp_path / "first") as first:
        join(first, link, "first")
    eventually(lambda: "on its way" not in member.text() and "Working" not in member.text(), "the outcome")
    assert "This invitation was already used" in member.text()
    assert "not known yet" not in member.text()
    check(member, "overtaken-join")


def test_member_who_is_suspended_after_the_preview_reads_no_command(network, member):
    join(member, invitation(network), "paula")
    member.preview("sample-2", "1")
    member.sees("Balance after")
    network.run("permissions", "revoke", "paula", "send")
    member.use("Pay 1.00", "Not completed")
    assert "raclette" not in member.text()
    member.sees("is suspended, or lacks the permission")
    check(member, "suspended-payer")
    member.press("Escape")
    member.use("Receive", "cannot pay or be paid")
    assert not member.ask("document.querySelector('dialog[open] .copyable')?.innerText")


@pytest.mark.parametrize("data", [None, {"reason": "of-a-later-release"}])
def test_error_without_a_sentence_shows_details_but_no_command(network, proxy, member, data):
    visit(member, proxy.url, "Create account")
    proxy.failing.add("page_backup")
    ask = "import('/lib/rpc.js').then(rpc => rpc.call('page_backup')).catch(error => error.message)"
    shown = []
    for message in ("the disk is full", "the index is off; run `raclette db index`"):
        proxy.error = {"code": -32000, "message": message, "data": data}
        shown.append(member.ask(ask))
    assert shown == ["The node reports an error. (Details: the disk is full)", "The node reports an error."]


def test_repeated_payment_to_a_replaced_key_is_not_called_open(network, proxy, member, tmp_path):
    join(member, invitation(network).replace(network.page, proxy.url), "petra")
    with Member(tmp_path / "payee") as payee:
        join(payee, invitation(network), "otto")
        member.preview("otto", "1")
        proxy.blocked.add("eth_sendRawTransaction")
        member.use("Pay 1.00", "is on its way")
        eventually(lambda: proxy.sent, "the first attempt")
        recover(network, "otto")
        proxy.blocked.clear()
        member.sees("Not completed")
        assert "can still go through" not in member.text()
        member.sees("has moved to a new key")


def test_replaced_key_offers_no_address_to_pay(network, member):
    join(member, invitation(network), "rita")
    recover(network, "rita")
    member.sees("This key no longer works")
    member.use("Receive")
    eventually(lambda: member.ask("Boolean(document.querySelector('dialog[open] p'))"), "the sheet")
    assert "Request an amount" not in member.text()
    member.sees("This key no longer works")
    check(member, "replaced-key")


def test_recovery_of_no_member_stops_before_the_preview(network, member):
    (carol,) = network.run("treasury", "members", "carol")
    recover(network, "carol")
    sign_in(member, network.page, *alice_of(network))
    follow(member, f"#/treasury/0x{'11' * 20}")
    member.use("Recover an account", "Lost account")
    for address, refusal in ((f"0x{'22' * 20}", "nothing to recover"), (carol["address"], "was already replaced")):
        member.enter({"Lost account": address})
        eventually(lambda text=refusal: text in member.text() or "Propose" in member.text(), "the answer")
        assert refusal in member.text()


@pytest.mark.parametrize("rows", ["Zoë\nmaria\t10.10", "Zoë\nmaria;1.250,50;March", "Zoë\nmaria,10.10"])
def test_invitations_refuse_a_table_of_amounts(network, member, rows):
    sign_in(member, network.page, *alice_of(network))
    member.use("Invite members", "Who is invited?")
    member.enter({"Who is invited?": rows, "Starting money for each": "0"})
    eventually(lambda: "Line 2" in member.text() or "Create 2" in member.text(), "the answer")
    assert "Line 2 seems to have an amount" in member.text()
    assert "Pay a table" in member.text()


def test_invitations_warn_that_a_number_after_a_name_gives_no_money(network, member):
    sign_in(member, network.page, *alice_of(network))
    member.use("Invite members", "Who is invited?")
    member.enter({"Who is invited?": "Anna 20\nBen 30", "Starting money for each": "0"}, "Create 2")
    assert "The invitations carry no starting money" in member.text()


def test_passphrase_of_a_backup_also_locks_the_wallet(network, member):
    visit(member, invitation(network), "You start with")
    member.enter({"Name": "berta"}, "Save backup file")
    member.enter({"Passphrase": PASSPHRASE, "Passphrase again": PASSPHRASE}, "Check your backup")
    member.reload()
    eventually(lambda: "Unlock" in member.text() or "@berta" in member.text(), "the first screen")
    assert "Unlock" in member.text()
    member.enter({"Passphrase": PASSPHRASE}, "@berta")


def test_import_of_24_words_names_the_missing_word(network, member):
    visit(member, network.page, "Create account")
    script = """import("/wallet/backup-words.js").then(({wordsOf, keyFromWords}) => Promise.all([0, 9].map(lost => {
        const words = wordsOf({secret: Uint8Array.from({length: 32}, (_, place) => place + 1)});
        return keyFromWords(words.toSpliced(lost + 1, 1).join(" ")).catch(error => error.message);
    })))"""
    assert all("a backup has 25" in problem for problem in member.ask(script))


@pytest.mark.parametrize("earlier", ["null", "{voted: false}", "{voted: false, void: true}"])
def test_election_offers_an_enrolment_only_until_voting_ends(network, member, earlier):
    visit(member, network.page, "Create account")
    script = f"""import("/wallet/election-card.js").then(cards => ["voting", "revealing", "closed"].map(phase =>
        cards.electionCard({{id: "a", question: "B?", choices: ["C"], phase, secret: {earlier} !== null, ballot: null,
            earlier: {earlier}, tally: {{counts: {{C: 0}}, enrolled: 1, cast: 0, unrevealed: 0}}}}).textContent))"""
    assert ["the organiser" in text for text in member.ask(script)] == [True, False, False]
