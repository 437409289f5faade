"""The round trips until ballot and balance appear: the document, all files at once, and two or three requests."""

import pytest
from electors import read_table
from members import Member, Reader, network_up

from raclette.webapp.imports import PACKAGES, modules_of

# `firstScreen` gets the calls of each request that has begun before ballot or balance is drawn.
RECORDER = """{
    const requests = [], send = fetch;
    const nameOf = ({ method, params }) => (method === "raclette_query" ? params[0] : method);
    window.fetch = (url, options) => {
        if (options?.body) requests.push([JSON.parse(options.body)].flat().map(nameOf));
        return send(url, options);
    };
    new MutationObserver(() => {
        if (!document.querySelector("fieldset, .balance")) return;
        window.firstScreen ??= { requests: [...requests], time: performance.now() };
    }).observe(document, { childList: true, subtree: true });
}"""
RESOURCES = "performance.getEntriesByType('resource').map(entry => entry.toJSON())"
PARSED_AT = "performance.getEntriesByType('navigation')[0].domContentLoadedEventEnd"
PRELOADS = "[...document.querySelectorAll('link[rel=modulepreload]')].map(link => link.href)"
BALLOT_MODULES_MAX = 55


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    with network_up(tmp_path_factory.mktemp("first") / "network", "--ledger=community", "-n1") as started:
        yield started


@pytest.fixture(scope="module")
def links(network, tmp_path_factory):
    """Return the pages of an open election with weights, each by a text that it shows."""
    folder = tmp_path_factory.mktemp("election")
    (folder / "voters.csv").write_text("name,weight\nAnn,3\nBo,4\nCy,5\n")
    options = (f"--voters={folder}/voters.csv", f"--links={folder}/links", f"--page={network.page}")
    network.run("election", "open", "fee", "Raise the fee?", "--lasting=1days", "--trustee=Dora", *options)
    trustee, voter = (read_table(folder / f"links/{role}-1.csv")[0]["link"] for role in ("trustees", "voters"))
    network.run("election", "ceremony", trustee, f"--secret={folder}/secret")
    public = f"{network.page}/elections/fee"
    return {"Voter": voter, "Trustee": trustee, "Organiser": f"{public}/organiser", "No ballots yet": public}


def first_visit(browser, address, text):
    """Return the requests before the first screen, and the start of each file that the document did not start."""
    browser.open("about:blank")
    browser.call("Network.clearBrowserCache")
    browser.call("Page.addScriptToEvaluateOnNewDocument", source=RECORDER)
    browser.open(address)
    browser.sees(text)
    assert browser.errors == []
    screen, parsed_at = browser.ask("firstScreen"), browser.ask(PARSED_AT)
    files = {one["name"]: one["startTime"] for one in browser.ask(RESOURCES) if not one["name"].endswith(("/", ".svg"))}
    return screen["requests"], {name: start for name, start in files.items() if parsed_at < start < screen["time"]}


@pytest.mark.slow
@pytest.mark.live
def test_german_ballot_with_weights_takes_four_round_trips(links, tmp_path):
    with Reader(tmp_path, "de") as voter:
        requests, late_files = first_visit(voter, links["Voter"], "Check my choice")
        assert late_files == {}
        assert requests == [
            ["secret_election", "page_chain"],
            ["secret_ceremony", "secret_voter", "page_weights", "page_isSample"],
        ]
        assert len(voter.ask(PRELOADS)) <= BALLOT_MODULES_MAX
        assert any(one["name"].endswith("texts/voter/de.json") for one in voter.ask(RESOURCES))


@pytest.mark.slow
@pytest.mark.live
def test_balance_in_a_chosen_language_takes_five_round_trips(network, tmp_path):
    with Member(tmp_path) as member:
        member.join(network.page, "maria")
        member.ask("import('/lib/storage.js').then(storage => storage.save('language', 'de'))")
        requests, late_files = first_visit(member, network.page, "@maria")
        assert member.ask("document.documentElement.lang") == "de"
        assert len([one for one in requests if one != ["page_digest"]]) == 3, requests
        # The cipher's two levels of modules travel beside the second and the third request.
        assert all(PACKAGES["@noble/ciphers"] in name for name in late_files), late_files
        second = [one for one in member.ask(RESOURCES) if one["name"].endswith("/")][1]
        assert min(late_files.values()) <= second["responseEnd"]


@pytest.mark.slow
@pytest.mark.live
def test_each_page_preloads_exactly_the_modules_that_it_runs(network, links, tmp_path):
    with Member(tmp_path) as browser:
        for text, address in (links | {"Create account": network.page}).items():
            browser.new_tab()
            browser.call("Profiler.enable")
            browser.call("Profiler.startPreciseCoverage")
            browser.open(address)
            browser.sees(text)
            scripts = browser.call("Profiler.takePreciseCoverage")["result"]
            run = {one["url"] for one in scripts if one["url"].endswith(".js")}
            assert sorted(browser.ask(PRELOADS)) == sorted(run), text


def test_modules_are_found_through_cycles_and_packages_but_not_in_comments_or_on_demand():
    library = f"vendor/{PACKAGES['qr']}/index.js"
    files = {
        "a/main.js": b'import {\n  b,\n} from "../b.js";\n// import "./no.js";\nimport("./later.js");',
        "b.js": b"export * from 'qr';\nimport './a/main.js';\nexport const from = 'text';",
        library: b"",
    }
    assert modules_of(["a/main.js"], files) == ["a/main.js", "b.js", library]
