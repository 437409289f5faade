"""The requests from a confirmation until the page shows its outcome."""

from itertools import groupby

import pytest
from electors import Elector, read_table
from members import Member, network_up
from page_proxy import proxy_to
from waiting import eventually

pytestmark = [pytest.mark.live, pytest.mark.slow]
LOOK_UP = ["page_chain", "eth_getTransactionCount", "eth_getTransactionReceipt", "eth_getTransactionByHash"]
POLL = [["raclette_query", "page_chain"], ["raclette_query"], ["raclette_query", "page_ballotTimes"]]
SENDING = [LOOK_UP, ["eth_sendRawTransaction"], LOOK_UP]


def requests_of(proxy, without):
    """Return the methods of each request. A look-up is repeated while its block is late, and then counts once."""
    return [methods for methods, _ in groupby(one for one in proxy.requests if one not in without)]


def test_payment_takes_six_requests_and_needs_no_batches(tmp_path):
    with (
        network_up(tmp_path / "network", "-n1", "--ledger=community") as network,
        proxy_to(network.page) as proxy,
        Member(tmp_path / "browser") as member,
    ):
        member.join(proxy.url, "maria")
        proxy.changes["page_digest"] = lambda _: "same"  # so that the regular polls read nothing else
        for amount, limit in (("1", 1), ("2", 1000)):
            proxy.max_batch = limit
            member.preview("0x" + "11" * 20, amount)
            member.sees("Balance after")
            proxy.requests.clear()
            proxy.sent.clear()
            member.use(f"Pay {amount}", "Paid")
            member.use("Done")
            assert len(proxy.sent) == 1
        requests = requests_of(proxy, without=[["page_digest"]])
        assert (requests[:3], len(requests)) == (SENDING, 6), requests


def test_ballot_takes_six_requests_and_is_sent_once_beside_a_late_poll(tmp_path):
    (tmp_path / "voters.csv").write_text("name,email\nAnn,a@example.org\nBo,b@example.org\nCy,c@example.org\n")
    with (
        network_up(tmp_path / "network", "-n1", "--ledger=poll") as network,
        proxy_to(network.page) as proxy,
        Elector(tmp_path / "browser") as voter,
    ):
        options = (f"--voters={tmp_path}/voters.csv", f"--links={tmp_path}/links", f"--page={proxy.url}")
        network.run("election", "open", "fee", "Raise the fee?", "--lasting=1days", "--trustee=Dora", *options)
        trustee = read_table(tmp_path / "links/trustees-1.csv")[0]["link"]
        network.run("election", "ceremony", trustee, f"--secret={tmp_path}/secret")
        voter.visit(read_table(tmp_path / "links/voters-1.csv")[0]["link"], "Check my choice")
        voter.tick("Yes")
        proxy.reset(network.page)
        voter.cast("Your vote is recorded")
        assert requests_of(proxy, without=POLL) == [LOOK_UP[:2], *SENDING]
        assert set(proxy.queries) == {"secret_election", "secret_voter"}  # those of one poll
        assert len(proxy.sent) == 1

        voter.use("Vote again", "Check my choice")
        voter.tick("Yes")
        proxy.reset(network.page)
        poll, look_up = proxy.hold("raclette_query"), proxy.hold(LOOK_UP[-1])
        voter.ask("dispatchEvent(new Event('online'))")
        eventually(lambda: proxy.queries, "a poll")
        voter.cast()
        eventually(lambda: LOOK_UP in proxy.requests, "the look-up")
        voter.ask("performance.clearResourceTimings()")
        poll.set()
        eventually(lambda: voter.ask("performance.getEntriesByType('resource').length"), "the poll's answer")
        assert "Your ballot is on its way" in voter.text()
        look_up.set()
        voter.sees("Your vote is recorded")
        assert len(proxy.sent) == 1
