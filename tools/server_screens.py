"""Save screens of a community and of an election in $SCREENSHOTS, from servers that follow the manual's recipe.

The tests' networks would show sample accounts and a recovery within seconds. `make pictures` runs this script;
it needs Chromium and Caddy.
"""

from contextlib import chdir
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import treasury_walk
from electors import Elector, close_and_decrypt, hold_ceremony
from members import Member
from server_recipes import publish, served, typed_in
from test_election_recipe import PASSPHRASE, Secretary

# Each voter's candidates, and the answer to the motion.
BALLOTS = {
    "Ann Meier": ([0, 2], 0),
    "Bo Keller": ([0, 1], 0),
    "Cy Roth": ([2, 4], 1),
    "Di Frei": ([0, 3], 0),
    "Eli Moser": ([1, 2], 2),
    "Flo Weber": ([0], 1),
    "Gus Huber": ([0, 2], 0),
}


def community(folder: Path) -> None:
    """Issue money, and let two invited members join."""
    sites = publish(partial(typed_in, "shop"), PASSPHRASE, *treasury_walk.OPTIONS, "--recovery=7days")
    phone = partial(Member, flags="--ignore-certificate-errors")
    with served(sites) as page, phone(folder / "admin") as admin:
        keystore = folder / typed_in("shop", "scp")[1].partition(":")[2]
        treasury_walk.sign_in(admin, page, keystore, PASSPHRASE)
        treasury_walk.issue(admin)
        for name, link in zip(("maria", "jonas"), treasury_walk.invite(admin), strict=False):
            with phone(folder / name, "dark") as member:
                treasury_walk.join(member, link, name)
        admin.sees("90.00", "jonas")
        admin.save_screen("treasury")


def save_election_screen(browser: Elector, screen: str) -> None:
    """Save a screen of the election pages."""
    browser.save_screen(f"election-{screen}")


def election(folder: Path) -> None:
    """Hold an election with BALLOTS, from the organiser's form to the result."""
    voters = folder / "voters.csv"
    voters.write_text("\n".join(["name", *BALLOTS]), "utf-8")
    sites = publish(partial(typed_in, "club"), PASSPHRASE)
    with served(sites) as page, Secretary(folder, save_election_screen) as browser:
        browser.announce(page)
        browser.add_voters(voters, len(BALLOTS))
        office, invitations = browser.tab, browser.invitations()
        trustees = hold_ceremony(browser)
        browser.tab = trustees[0].tab
        for invitation in invitations:
            browser.visit(invitation["link"])
            browser.vote(*BALLOTS[invitation["name"]])
        browser.look("counted")
        close_and_decrypt(browser, office, trustees)


if __name__ == "__main__":
    for walk in (community, election):
        with TemporaryDirectory(ignore_cleanup_errors=True) as temporary, chdir(temporary):
            walk(Path(temporary))
