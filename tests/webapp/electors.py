"""For tests and pictures of the election pages: what organiser, trustees and voters do there, by keyboard."""

import csv
from typing import NamedTuple

from members import SCREENSHOTS, SHOWN, Member
from waiting import eventually

from raclette.chain.presets import sample_key

NAME, TITLE = "board-election-2027", "Board election 2027"
MARKUP = "Sam Okafor" if SCREENSHOTS else "<img src=x onerror=alert(1)>"
CANDIDATES = ("Zoë Keller", "Ruedi Amstutz", "Fatima Diallo", "Li Wei", MARKUP)
MOTION = "Shall we raise the fee?" if SCREENSHOTS else '=1+1, or "raise the fee"?'
TRUSTEES = ("Anna Meier", "Bo Lindqvist", "Céline Roy")


class Trustee(NamedTuple):
    tab: str
    link: str
    secret: str


def read_table(path):
    with path.open(encoding="utf-8-sig", newline="") as file:
        return list(csv.DictReader(file))


class Elector(Member):
    """A browser for any role. `look(member, screen)` is called on each screen that is worth a check or a picture."""

    def __init__(self, folder, look=lambda member, screen: None, **options):
        super().__init__(folder, **options)
        self.look = lambda screen: look(self, screen)

    def visit(self, address, *texts):
        """Load a page anew, even if only its fragment differs, and wait for `texts`."""
        self.open("about:blank")
        self.open(address)
        self.sees(*texts)

    def code(self, place=0):
        """Return a text that the open sheet, or else the page, offers to copy."""
        code = self.ask(f"{SHOWN}.querySelectorAll('.copyable code')[{place}].textContent")
        assert not any(code in text for text in self.exposed())
        return code

    def sign_in(self, *then):
        self.sees("Sign in as organiser")
        self.enter({"Private key": sample_key(0).secret.hex()}, *then)

    def announce(self, page):
        """Open the election: up to two of CANDIDATES or blank, and MOTION; two of three TRUSTEES."""
        self.visit(page + "/elections", "No elections yet")
        self.use("New election", "Sign in as organiser")
        self.look("sign-in")
        self.sign_in("Everything here becomes public")
        self.type({"Title": TITLE, "Description (optional)": "General meeting of the allotment society."})
        self.type({"Question": "Who joins the board?", "Answers": "\n".join(CANDIDATES)})
        self.choose("Kind", 1)
        self.use("Add a question")
        self.type({"Question": MOTION})
        self.choose("Kind", 2)
        self.type({"Minimum of ballots": "2", "Names of the trustees": "\n".join(TRUSTEES)})
        self.look("new")
        self.use("Preview the ballot", "as voters will see it", *CANDIDATES, *TRUSTEES)
        self.sees("Counted as an abstention: a blank vote.", 'Counted as an abstention: "Abstain".')
        self.look("ballot-preview")
        self.use("Open election", "Next: the key ceremony")

    def choose(self, label, place):
        self.focus(label)
        for _ in range(place):
            self.press("ArrowDown")

    def add_voters(self, path, count):
        self.use("Add voters", "CSV file")
        self.choose_file("CSV file", path)
        self.look("add-voters")
        self.use("Preview", f"New voters {count}")
        self.look("preview")
        self.use("Make links", f"{count} voter", "added")

    def invitations(self, only=None):
        """Save the mail-merge file, and return its rows. `only` is the label of a limit to tick."""
        self.use("Get invitations", "Address in the links")
        if only:
            self.tick(only)
        self.look("invitations")
        self.use("Save mail-merge file")
        rows = read_table(path := self.downloaded("*-invitations.csv"))
        path.rename(path.with_name("saved.csv"))
        self.press("Escape")
        return rows

    def link_of(self, name):
        """Open a trustee's or voter's sheet on the organiser's page, and return the link."""
        self.focus(f"Link for {name}")
        self.press("Enter")
        self.sees("Give it to this person only")
        return self.code()

    def trustee_links(self):
        links = []
        for name in TRUSTEES:
            links.append(self.link_of(name))
            self.press("Escape")
        return links

    def join_ceremony(self, link):
        """Save a trustee's secret in a new tab, and leave it open."""
        tab = self.new_tab()
        self.visit(link, "save your secret")
        secret = self.code()
        self.look("trustee-secret")
        self.use("I have saved it", "enter your secret")
        self.enter({"Your secret": secret}, "Leave this page open")
        return Trustee(tab, link, secret)

    def mark(self, candidates, motion):
        """Tick the candidates by number, or the blank vote, and the motion's answer."""
        self.sees("Check my choice")
        for label in [CANDIDATES[number] for number in candidates] or ["Blank vote"]:
            self.tick(label)
        self.tick("Yes")
        for _ in range(motion):
            self.press("ArrowDown")

    def cast(self, *then):
        """Check and cast the ticked answers, and wait for the texts `then`."""
        ticked = self.ask("[...document.querySelectorAll('input:checked')].map(one => one.labels[0].textContent)")
        self.use("Check my choice", "Cast my vote")
        assert not set(ticked) & set(self.exposed())
        self.look("ballot-check")
        self.use("Cast my vote", *then)

    def vote(self, candidates, motion):
        """Vote on the open ballot, and return the receipt."""
        self.mark(candidates, motion)
        self.look("ballot")
        self.cast("Your vote is recorded")
        return self.code()

    def save_record(self):
        """Save the record on the result's page, and return its file."""
        self.use("Save the record", "Keep the file")
        return self.downloaded("*.record.json")


def hold_ceremony(browser):
    """Run the ceremony from the organiser's tab, with a reload in it, and return the trustees."""
    office, trustees = browser.tab, []
    for link in browser.trustee_links():
        trustees.append(browser.join_ceremony(link))
        if len(trustees) == 1:
            browser.reload()
            browser.sees("Leave this page open", "Step 1 of 3")
            browser.look("trustee-waiting")
    for one in trustees:
        browser.tab = one.tab
        browser.sees("The key is made")
        browser.look("trustee-ready")
        browser.open("about:blank")
    browser.tab = office
    browser.sees("The key is made")
    return trustees


def close_and_decrypt(browser, office, trustees, patience=120):
    """Close, and decrypt without the second trustee; the third has only its secret. End on the result."""
    browser.tab = office
    browser.use("Close voting now", "cannot be undone")
    browser.use("Close voting", "Next: decryption")
    browser.open("about:blank")
    browser.tab = trustees[0].tab
    browser.visit(trustees[0].link, "Voting has ended", "Closed early Yes")
    browser.look("trustee-decrypt")
    browser.use("Check ballots and decrypt")
    # The tabs share their storage, so this decryption would hide the next trustee's form until it is final.
    eventually(lambda: "You have decrypted your part" in browser.text(), "the first part", seconds=patience, every=0.25)
    browser.tab = trustees[2].tab
    browser.visit(trustees[2].link.partition("#")[0], "Enter your secret")
    browser.look("trustee-enter")
    browser.enter({"Your secret": trustees[2].secret}, "Voting has ended")
    browser.use("Check ballots and decrypt")
    eventually(lambda: "The result is published" in browser.text(), "the result", seconds=patience, every=0.25)
    browser.look("trustee-done")
    browser.use("See the result", "Print result", "Result published")
    browser.look("result")
    browser.use("Save as CSV")
    return read_table(browser.downloaded("*-result.csv"))
