"""The treasury's pages in Chromium at 390 pixels, against `raclette up --currency`."""

import pytest
from members import Member, network_up
from treasury_walk import COMMUNITY, OPTIONS, sign_in, walk

pytestmark = [pytest.mark.live, pytest.mark.slow]


def alice_of(network):
    """Return her keystore and its passphrase."""
    variables = network.ready["environment"]
    return f"{variables['RACLETTE_WALLET']}/alice.json", variables["RACLETTE_PASSPHRASE"]


@pytest.mark.timeout(900)
def test_members_join_pay_and_recover(tmp_path):
    with network_up(tmp_path / "network", "-n2", "--accounts=1", *OPTIONS) as network:
        walk(tmp_path, network.page, *alice_of(network))


@pytest.mark.timeout(600)
def test_list_of_10_000_members_is_paged_and_searched(tmp_path):
    options = ("-n1", "--accounts=10000", "--currency=Taler", f"--community={COMMUNITY}")
    with network_up(tmp_path / "network", *options) as network, Member(tmp_path / "admin") as admin:
        sign_in(admin, network.page, *alice_of(network))
        admin.use("Members", "1 to 100 of 10,000")
        admin.use("Next page", "101 to 200 of 10,000")
        admin.enter({"Name or address": "sample-9999"}, "Suspend", "100.00 Taler")
        admin.use("Back", "101 to 200 of 10,000")
        assert admin.findings() == []
