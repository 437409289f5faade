"""The life of a community with its own money, in browsers alone: for any server of its wallet page.

The chain has the symbol SYMBOL, two decimals, and a recovery after a few seconds.
"""

import csv
from contextlib import ExitStack
from decimal import Decimal

from members import SCREENSHOTS, Member, Reader

COMMUNITY, SYMBOL = ("Village shop", "T") if SCREENSHOTS else ("Dorfladen <b>&</b> Co", "<T>")
OPTIONS = ("--currency=Taler", f"--symbol={SYMBOL}", f"--community={COMMUNITY}", "--ceiling=1000", "--recovery=3s")


def check(member, screen):
    """Require a screen without findings."""
    member.save_screen(screen)
    assert member.findings() == [], screen


def visit(member, link, *texts):
    member.open("about:blank")
    member.open(link)
    member.sees(*texts)


def follow(member, link):
    """Open a link in the tab that is unlocked."""
    member.ask(f"location.hash = {link.partition('#')[2]!r}")


def link_in(member):
    return member.ask("document.querySelector('dialog[open] .shareable code').textContent")


def confirm(member, label):
    member.sees("Preview")
    member.use(label, "Recorded on the chain")
    member.use("Done")


def statement(member, separator=","):
    """Return the amounts in the account's statement, whose balances must be their running sums."""
    member.use("Statement (CSV)")
    rows = [*csv.DictReader(member.downloaded("*.csv").read_text("utf-8-sig").splitlines(), delimiter=separator)]
    amounts = [Decimal(row["amount"].replace(",", ".")) for row in rows]
    assert sum(amounts) == Decimal(rows[-1]["balance"].replace(",", "."))
    assert {row["currency"] for row in rows} == {SYMBOL}
    return amounts


def sign_in(admin, page, keystore, passphrase):
    visit(admin, page, COMMUNITY)
    admin.use("Import an account", "Keystore file")
    admin.choose_file("Keystore file", keystore)
    admin.enter({"Passphrase": passphrase}, "Balance")
    assert "unused" not in admin.text()
    admin.use("Treasury", "In circulation", COMMUNITY)


def issue(admin):
    admin.use("Issue money", "The reserve holds")
    admin.enter({"Amount": "0.125"}, "at most 2 decimals")
    admin.enter({"Amount": "1001"}, "the reserve holds only")
    admin.enter({"Amount": "80"}, "Circulation after")
    check(admin, "issue")
    confirm(admin, f"Issue 80.00 {SYMBOL}")
    admin.use("Withdraw money", "You have")
    admin.enter({"Amount": "30"})
    confirm(admin, f"Withdraw 30.00 {SYMBOL}")
    admin.sees("+80.00", "−30.00")


def invite(admin):
    """Return the links of Maria and Jonas, and a withdrawn one."""
    admin.use("Invite members", "Who is invited?")
    check(admin, "invite")
    admin.enter(
        {"Who is invited?": f"Maria\n\nJonas {SYMBOL}\nZoë", "Starting money for each": "20"}, f"60.00 {SYMBOL}"
    )
    admin.use("Create 3 invitations")
    admin.use("Show the invitations", "Valid until")
    check(admin, "invitations")
    admin.ask("window.print = () => {}")
    admin.use("Print QR slips")
    links = admin.ask("[...document.querySelectorAll('.slip code')].map(one => one.textContent)")
    admin.use("Zoë", "Anyone who has this link")
    check(admin, "invitation")
    assert link_in(admin) == links[2]
    assert links[2][-64:] not in admin.ask("JSON.stringify(localStorage)")
    admin.use("Withdraw 1 invitation")
    confirm(admin, "Withdraw 1 invitation")
    return links


def join(member, link, name):
    visit(member, link, COMMUNITY, "Names, balances and payments are public. Messages are encrypted.")
    check(member, f"join-{name}")
    member.enter({"Name": name}, "Save backup file")
    member.use("Later", f"@{name}")


def pay(seller, payer):
    seller.use("Receive")
    seller.use("Request an amount", "Create request")
    seller.enter({"Amount": "7.5", "Message": "Bread"}, "Your request", f"7.50 {SYMBOL}")
    visit(payer, link_in(seller), "Preview")
    payer.enter({"Amount": "2,5"})
    payer.use(payer.translated("Pay {amount}", amount=f"2,50 {SYMBOL}"), "Paid")
    payer.use("Done")
    seller.sees(f"jonas has paid only 2.50 {SYMBOL}, not 7.50")
    check(seller, "paid")
    seller.press("Escape")


def propose(admin, phone, page, name):
    """Make an account on the phone, and propose it as the new key of `name`."""
    visit(phone, f"{page}/#/accounts", "If you have lost your phone")
    phone.use("Create account")
    phone.use("Skip", "not a member yet")
    phone.use("Show code", "against your will")
    check(phone, "code")
    follow(admin, link_in(phone))
    phone.press("Escape")
    admin.use("Recover an account", "Lost account")
    admin.enter({"Lost account": name}, "Waiting time ends")
    admin.use("Propose the recovery", "Tick")
    admin.tick("I have met")
    check(admin, "propose")
    confirm(admin, "Propose the recovery")


def suspend(admin, name):
    admin.use("Members", "Find member", name)
    check(admin, "members")
    admin.enter({"Name or address": name}, "Grant the role: Treasurer")
    check(admin, "member")
    admin.use("Suspend", "keeps its money")
    confirm(admin, "Suspend")


def walk(folder, page, keystore, passphrase, **browser):
    """Use the community, whose only account with money may be the administrator with this keystore."""
    with ExitStack() as stack:
        admin = stack.enter_context(Member(folder / "admin", pseudo=True, **browser))
        maria = stack.enter_context(Member(folder / "maria", "dark", **browser))
        jonas = stack.enter_context(Reader(folder / "jonas", "de", **browser))
        phone = stack.enter_context(Member(folder / "phone", **browser))
        sign_in(admin, page, keystore, passphrase)
        issue(admin)
        first, second, withdrawn = invite(admin)
        visit(phone, withdrawn, "was withdrawn")
        visit(phone, f"{first}.", f"You start with 20.00 {SYMBOL}", "3 seconds to refuse")
        join(maria, first, "maria")
        phone.enter({"Name": "thief"}, "was already used")
        visit(maria, first, "@maria")
        join(jonas, second, "jonas")
        pay(maria, jonas)

        propose(admin, phone, page, "maria")
        maria.sees("has proposed to move your money")
        phone.use("Take over", "earlier messages stay unreadable")
        check(phone, "claim")
        confirm(phone, "Take over the account")
        phone.use("Later", "@maria", f"22.50 {SYMBOL}", "Account recovered")
        maria.sees("This key no longer works")
        amounts = [statement(maria), statement(phone)]
        assert amounts == [[20, Decimal("2.5"), Decimal("-22.5")], [20, Decimal("2.5")]]

        suspend(admin, "jonas")
        phone.preview("jonas", "1")
        phone.sees("not a member, or is suspended")
        propose(admin, phone, page, "jonas")
        jonas.sees("Refuse")
        check(jonas, "warning")
        jonas.use("Refuse")
        confirm(jonas, "Refuse the recovery")
        phone.sees("The recovery of jonas was refused")

        check(admin, "treasury")
        admin.use("Acts of", "Recovery refused jonas", "Account recovered maria", "Money withdrawn 30.00")
        admin.press("Escape")
        admin.use("Wallet")
        amounts += [statement(jonas, ";"), statement(admin)]
        assert (amounts[2], amounts[3][-2:]) == ([20, Decimal("-2.5")], [80, -30])
        circulation = f"{sum(map(sum, amounts)):.2f} {SYMBOL}".replace(".", ",")
        jonas.use("Treasury", f"Im Umlauf {circulation}", "+20,00")
        assert jonas.translated("Issue money") not in jonas.text()
        check(jonas, "treasury-member")
