"""The wallet page finds in the chain what another browser with the same key has paid of a request."""

import time

import pytest
from members import Member, network_up
from page_proxy import proxy_to
from test_treasury_page import alice_of
from treasury_walk import OPTIONS, follow, sign_in

pytestmark = [pytest.mark.live, pytest.mark.slow]


def test_preview_names_payment_of_request_from_another_browser(tmp_path):
    with network_up(tmp_path / "network", "-n1", *OPTIONS) as network, proxy_to(network.page) as proxy:
        (bob,) = network.run("treasury", "members", "bob")
        request = f"#/pay/{bob['address']}?amount=7.5&message=Bread&ref=0a1b"
        with Member(tmp_path / "phone") as phone:
            sign_in(phone, network.page, *alice_of(network))
            follow(phone, request)
            phone.use("Preview", "Pay 7.50")
            phone.use("Pay 7.50", "Paid")
            reference = phone.text().partition("reference ")[2].split()[0]
            follow(phone, request.replace("0a1b", "0a1c"))
            phone.use("Preview", "You have just paid")
            assert "this request" not in phone.text()  # this browser knows which request it has paid

        # Ten minutes later, the warning about a recent equal payment has ended.
        proxy.changes["page_chain"] = lambda chain: chain | {"time": chain["time"] + 700}
        with Member(tmp_path / "laptop") as laptop:
            sign_in(laptop, proxy.url, *alice_of(network))
            follow(laptop, request)
            laptop.use("Preview", "Pay 7.50")
            assert "You may have paid this request already: 7.50" in laptop.text()
            assert reference in laptop.text()
            laptop.use("Pay 7.50", "Tick “Pay a second time”")
            # The payer can edit the amount and the message, so only a later request is certainly another one.
            edited = request.replace("Bread", "Milk").replace("7.5", "7.4")
            follow(laptop, edited)
            laptop.use("Preview", "Milk", "You may have paid this request already: 7.50")
            follow(laptop, f"{request.replace('Bread', 'Milk')}&at={int(time.time()) + 700}")
            laptop.use("Preview", "Milk", "Pay 7.50")
            assert "Pay a second time" not in laptop.text()

            proxy.failing = {"page_activity"}
            laptop.reload()
            laptop.sees("Passphrase")
            laptop.enter({"Passphrase": alice_of(network)[1]}, "Balance")
            follow(laptop, request)
            laptop.use("Preview", "cannot tell whether", "Pay a second time")
        assert proxy.sent == []
