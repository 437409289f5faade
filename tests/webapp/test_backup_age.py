"""The age of the server's last backup on the pages of administrators and organisers, in Chromium."""

import time

import httpx
import pytest
from electors import Elector
from members import network_up
from treasury_walk import OPTIONS, check

from raclette.chain.presets import sample_key
from raclette.live.server_copies import Copies, write_copies

pytestmark = [pytest.mark.live, pytest.mark.slow]
HOUR, WARNING = 3600, "Tell the server's operator"


def test_administrator_and_organiser_see_the_age_of_the_last_complete_backup(tmp_path):
    with network_up(tmp_path / "network", "-n1", *OPTIONS) as network, Elector(tmp_path / "admin") as admin:
        admin.visit(network.page, "Import an account")
        admin.ask(f"""import('/wallet/accounts.js').then(async accounts =>
            accounts.keep(await accounts.keyFromText('{sample_key(0).secret.hex()}')))""")
        tab, now = f"{network.page}/#/treasury", int(time.time())
        admin.visit(tab, "Invite members")
        assert "of the server" not in admin.text()

        remote = Copies(local=now, has_repository=True)
        for copies, text, warns in (
            (remote._replace(uploaded=now - 2 * HOUR), "Last backup of the server: 2 hours ago.", False),
            (remote._replace(uploaded=now - 25 * HOUR), "25 hours ago. A new backup is overdue.", True),
            (remote._replace(uploaded=now, lacks=10**6), "blocks that this server lacks. Tell", True),
            (remote._replace(uploaded=now, rival=now - HOUR), "Another server also backs up this chain.", True),
            (remote, "no complete backup yet", True),
            (Copies(local=now - 72 * HOUR), "3 days ago. A new backup is overdue. No backup leaves the server", True),
            (remote._replace(uploaded=now, problem="storage.example.org"), "ago. The last attempt has failed.", True),
        ):
            write_copies(tmp_path / "network/node-0", copies)
            admin.visit(tab, text)
            assert (WARNING in admin.text()) == warns
        check(admin, "backup-treasury")
        asked = {"jsonrpc": "2.0", "id": 1, "method": "page_backup", "params": []}
        assert "example.org" not in httpx.post(network.page, json=asked, trust_env=False, timeout=60).text

        admin.ask("localStorage.clear()")
        admin.announce(network.page)
        admin.sees("The last attempt has failed.", WARNING)
        check(admin, "backup-organiser")
