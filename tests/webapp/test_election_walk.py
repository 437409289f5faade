"""Secret elections in Chromium, at 390 pixels and by keyboard, from the organiser's form to the printed result."""

import asyncio
import base64
import io
import json
import os
import random
import shutil
import signal
from pathlib import Path

import httpx
import pytest
from electors import (
    CANDIDATES,
    MARKUP,
    MOTION,
    NAME,
    TITLE,
    TRUSTEES,
    Elector,
    close_and_decrypt,
    hold_ceremony,
    read_table,
)
from members import network_up
from required_programs import needs

from raclette.wallet.client import RpcClient
from raclette.wallet.secret_elections import voter
from raclette.wallet.secret_elections.export import write_archive
from raclette.wallet.secret_elections.links import parse_link
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.secret_elections.verification import verify

pytestmark = pytest.mark.live
MEMBERS = 'Name;E-Mail;Weight\r\n"Müller; Jörg";j@example.org;3\r\n=Eve;e@example.org;1\r\nIda;i@example.org;2\r\n'


def run(node, work):
    """Return the result of `work(session)` at this node."""

    async def connected():
        async with RpcClient(node) as client:
            return await work(Session(client, NAME))

    return asyncio.run(connected())


def checker(findings, screens=None):
    """Return a `look` that runs axe once on each of these screens, or on all."""

    def look(member, screen):
        if screen not in findings and (screens is None or screen in screens):
            findings[screen] = member.findings()

    return look


def add_late_voters(browser, folder):
    """Add six voters to MEMBERS, of whom two have voted, and check the organiser's lists."""
    late = ["Kai", "Lou", "Max", "Noa", "Oda", "Pia"]
    (folder / "late.csv").write_text("name,email,weight\n" + "".join(f"{name},{name}@example.org,4\n" for name in late))
    browser.add_voters(folder / "late.csv", 6)
    browser.sees("Voters added since 6 (weight 24)", "Oda", "Show more (1 left)")
    assert "Pia" not in browser.text()
    browser.use("Show more", "Pia")
    assert "Show more" not in browser.text()
    assert [row["name"] for row in browser.invitations("Only the 6 voters added last")] == late
    browser.use("Save who has voted")
    assert [tuple(row.values()) for row in read_table(browser.downloaded("*-turnout.csv"))] == [
        ("Müller; Jörg", "j@example.org", "3", "yes"),
        ("'=Eve", "e@example.org", "1", "no"),
        ("Ida", "i@example.org", "2", "yes"),
        *((name, f"{name}@example.org", "4", "no") for name in late),
    ]


def short_election(network, browser, folder):
    (folder / "members.csv").write_bytes(MEMBERS.encode("utf-8-sig"))
    browser.announce(network.page)
    browser.add_voters(folder / "members.csv", 3)
    browser.look("organiser-ceremony")
    office, rows = browser.tab, browser.invitations()
    assert [(row["name"], row["weight"]) for row in rows] == [("Müller; Jörg", "3"), ("'=Eve", "1"), ("Ida", "2")]
    trustees = hold_ceremony(browser)
    browser.link_of("Ida")
    browser.use("Replace this link", "This is the new link")
    browser.look("voter-link")
    replacement = browser.code()
    browser.press("Escape")

    browser.tab = trustees[0].tab
    browser.visit(rows[2]["link"], "This link was replaced")
    browser.look("replaced")
    browser.visit(rows[2]["link"].partition("#")[0] + "#TEST", "The test link works")
    browser.visit(rows[0]["link"], MARKUP, "a sample account")
    browser.mark([4], 0)
    browser.use("Check my choice", MARKUP, "weight 3")
    browser.use("More about the risks", "Any 2 of the 3 trustees", *TRUSTEES)
    browser.reload()
    receipt = browser.vote([0, 4], 2)
    browser.look("counted")
    browser.use("Find it on the election's page", "The ballot with this receipt is recorded")
    browser.use("List the current receipts", receipt)
    browser.look("public")
    browser.visit(replacement)
    browser.vote([], 0)
    browser.tab = office
    add_late_voters(browser, folder)

    counts = close_and_decrypt(browser, office, trustees)
    expected = [*zip((*CANDIDATES, "(blank)", "Yes", "No", "Abstain"), "300032203", strict=True)]
    assert [(row["choice"], row["votes"]) for row in counts] == expected
    assert counts[-1]["question"] == MOTION.replace("=", "'=")
    assert [counts[0][f"{part}_weight"] for part in ("opening", "added", "removed")] == ["6", "24", "0"]
    network.run("election", "tally", NAME, "--csv", folder / "tally.csv", "--rpc", network.page)
    assert read_table(folder / "tally.csv") == counts
    explored = httpx.get(f"{network.ready['nodes'][0]['rpc']}/explorer/election/{NAME}", trust_env=False)
    assert "<dt>Voters added since</dt><dd>6 (weight 24)</dd>" in explored.text
    browser.visit(rows[1]["link"], "Voting has ended", "No ballot of this link was recorded")
    browser.look("late")
    assert run(network.ready["nodes"][0]["rpc"], verify).board.status["result"] == [[2, 3, 0, 0, 0, 3], [2, 0, 3]]


@pytest.mark.parametrize(
    ("ledger", "screens"),
    [
        pytest.param(
            "poll",
            ("new", "ballot-preview", "preview", "ballot", "ballot-check", "counted", "trustee-secret", "result"),
            marks=pytest.mark.slow,
        ),
        pytest.param("community", None, marks=pytest.mark.long),
    ],
    ids=["poll", "community"],
)
def test_election_runs_from_form_to_result(tmp_path, ledger, screens):
    findings = {}
    with (
        network_up(tmp_path / "network", f"--ledger={ledger}", "-n1") as network,
        Elector(tmp_path, checker(findings, screens), pseudo=True) as browser,
    ):
        short_election(network, browser, tmp_path)
        assert browser.errors == []
    assert findings == {screen: [] for screen in screens or findings}


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_board_election_is_corrected_and_its_tie_goes_to_a_run_off(tmp_path, monkeypatch):
    findings, archives = {}, []
    (tmp_path / "members.csv").write_text(
        "name,email,weight\nAda,a@x.org,2\nBen,b@x.org,2\nCy,c@x.org,7\nDi,d@x.org,1\n"
    )
    screens = ("remove", "extend", "run-off", "cancelled", "trustee-secret", "trustee-ready")
    with (
        network_up(tmp_path / "network", "--ledger=poll", "-n1") as network,
        Elector(tmp_path, checker(findings, screens)) as browser,
    ):

        def count(name, office, trustees):
            counts = [int(row["votes"]) for row in close_and_decrypt(browser, office, trustees)]
            browser.downloaded("*-result.csv").unlink()
            archives.append(network.run("election", "export", name, "--out", tmp_path / f"{name}.bel"))
            return counts

        def follow(name, title):
            browser.visit(f"{network.page}/elections/{name}/organiser")
            browser.sign_in()
            browser.use("Run-off or next election")
            browser.sign_in("You can reuse its voters")
            browser.look("run-off")
            browser.enter({"Title": title}, "as voters will see it", *TRUSTEES, "Choose one", *CANDIDATES[1:3])
            assert CANDIDATES[0] not in browser.text()
            browser.use("Open election", "Reuse the voters")
            browser.use("Reuse the voters", "New voters 3", "Their weight 5")
            browser.use("Make links", "3 voters added")
            return browser.tab, [row["link"] for row in browser.invitations()]

        browser.announce(network.page)
        browser.add_voters(tmp_path / "members.csv", 4)
        browser.sees("reveal the votes of")
        office, links = browser.tab, [row["link"] for row in browser.invitations()]
        trustees = hold_ceremony(browser)
        browser.link_of("Cy")
        browser.use("Remove this voter", "Remove Cy?")
        browser.look("remove")
        browser.use("Remove voter", "Removed voters 1")
        browser.use("Extend the voting", "New end")
        browser.look("extend")
        browser.use("Extend", "Extended from")
        browser.tab = trustees[0].tab
        browser.visit(links[2] + ".", "This link was removed")
        browser.visit(links[3].replace("#", "%23"))
        browser.mark([0], 0)
        browser.use("Check my choice", "yours among them", "2 trustees together or the operator of this page")
        browser.visit(links[3].replace("?pin=", "?pin=x"), "This link is for another election")
        browser.visit(links[0] + "?utm_source=mail")
        browser.vote([0, 1], 0)
        network.run("election", "vote", links[1], f"{CANDIDATES[0]},{CANDIDATES[2]}", "yes")
        assert count(NAME, office, trustees)[:3] == [4, 2, 2]
        browser.sees("1 voter removed (weight 7)", "Voting extended", "Tie for place 2")
        browser.call("Emulation.setEmulatedMedia", media="print")
        browser.sees("at the opening 4 (weight 12)", "removed since 1 (weight 7)", "at the end 3 (weight 5)")
        browser.call("Emulation.setEmulatedMedia", media="screen")

        office, links = follow(NAME, "Run-off")
        trustees = hold_ceremony(browser)
        for link, choice in zip(links, (1, 2, 2), strict=True):
            network.run("election", "vote", link, CANDIDATES[choice])
        assert count("run-off", office, trustees) == [2, 3, 0]

        _, links = follow("run-off", "Mistake")
        browser.use("Cancel the election", "cannot be undone")
        browser.tick("No ballot")
        browser.use("Cancel for good", "This election is cancelled")
        browser.visit(links[0], "This election is cancelled")
        browser.look("cancelled")
        assert browser.errors == []
    assert findings == {screen: [] for screen in screens}
    monkeypatch.syspath_prepend(Path(__file__).parents[1] / "ledgers")
    from test_belenios_tool import failed_checks, tool

    for exported in archives:
        checked = network.run("election", "verify", exported["file"])
        assert (checked["result"], checked["electorate"]) == (exported["result"], exported["electorate"])
        if shutil.which("belenios-tool"):  # as under `make belenios`
            (folder := tmp_path / exported["id"]).mkdir()
            assert failed_checks(Path(exported["file"]).read_bytes(), folder) == set()
            assert (
                json.loads(tool(folder / "whole", "election", "compute-result").stdout)["result"] == exported["result"]
            )


def vote_again(browser, other, link, candidates, motion):
    """Replace the ballot whose receipt is shown, on the `other` device, and return the last receipt."""
    first, code = browser.code(), browser.code(1)
    other.visit(link, "This link is already used")
    other.look("used")
    other.enter({"Voting code": "2" * 22}, "does not belong to this link")
    other.enter({"Voting code": code}, "Your vote is recorded", first)
    other.use("Vote again", "replaces your earlier one")
    last = other.vote(candidates, motion)
    browser.visit(link.partition("/vote")[0] + "#" + first, "was replaced by a later one")
    return last


@pytest.mark.long
@pytest.mark.timeout(1_200)
@needs("belenios-tool")
def test_board_election_of_200_survives_a_missing_trustee_and_a_killed_validator(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(Path(__file__).parents[1] / "ledgers")
    from test_belenios_tool import failed_checks, tool

    draw = random.Random(1)
    people = [(f"Mëmber {number}", f"m{number}@example.org", draw.randint(1, 3)) for number in range(200)]
    choices = [(sorted(draw.sample(range(5), draw.choice((0, 1, 2, 2, 2)))), draw.randrange(3)) for _ in people]
    lines = ["Name\tEmail\tShares", *("\t".join(map(str, one)) for one in people)]
    (tmp_path / "members.txt").write_text("\n".join(lines), encoding="utf-16")
    with network_up(tmp_path / "network", "--ledger=poll", "-n4") as network, Elector(tmp_path) as browser:
        node = network.ready["nodes"][0]["rpc"]
        browser.announce(network.page)
        browser.add_voters(tmp_path / "members.txt", 200)
        office, links = browser.tab, [row["link"] for row in browser.invitations()]
        browser.use("Get invitations")
        browser.use("Make QR slips", "200 slips", links[199])
        browser.look("slips")
        browser.use("Back", "Get invitations")
        trustees = hold_ceremony(browser)

        browser.tab = trustees[0].tab
        browser.visit(links[0])
        browser.vote([3], 1)
        with Elector(tmp_path / "other") as other:
            receipts = [vote_again(browser, other, links[0], *choices[0])]
        status = json.loads((tmp_path / "network.jsonl").read_text().split("\n")[-2])
        os.kill(status["nodes"][3]["pid"], signal.SIGKILL)
        for link, choice in zip(links[1:10], choices[1:], strict=False):
            browser.visit(link)
            receipts.append(browser.vote(*choice))

        async def others(session):
            turns = asyncio.Semaphore(32)

            async def one(link, candidates, motion):
                async with turns:
                    return await voter.vote(
                        session, parse_link(link)[1], voter.new_credential(), [candidates, [motion]]
                    )

            return await asyncio.gather(*(one(links[i], *choices[i]) for i in range(10, 200)))

        receipts += [one.receipt for one in run(node, others)]
        browser.tab = office
        browser.sees("200 of 200 voted")
        browser.look("organiser-voting")
        counts = close_and_decrypt(browser, office, trustees, patience=600)
        browser.sees(*receipts)
        assert base64.b64decode(browser.call("Page.printToPDF")["data"]).startswith(b"%PDF")
        browser.call("Emulation.setEmulatedMedia", media="print")
        printed, audit = browser.text(), run(node, verify)
        assert browser.errors == []
        assert not json.loads((tmp_path / "network.jsonl").read_text().split("\n")[-2])["nodes"][3]["answers"]

    votes = [(weight, *choice) for (_, _, weight), choice in zip(people, choices, strict=True)]
    blank = sum(weight for weight, marked, _ in votes if not marked)
    board = [sum(weight for weight, marked, _ in votes if number in marked) for number in range(5)]
    motion = [sum(weight for weight, _, answer in votes if answer == number) for number in range(3)]
    assert [int(row["votes"]) for row in counts] == [*board, blank, *motion]
    assert all(text in printed for text in (TITLE, *map("{} {} ".format, CANDIDATES, board, strict=False)))
    assert "Save as CSV" not in printed
    write_archive(audit, archive := io.BytesIO())
    assert failed_checks(archive.getvalue(), tmp_path) == set()
    counted = tool(tmp_path / "whole", "election", "compute-result").stdout
    assert json.loads(counted)["result"] == [[blank, *board], motion]
