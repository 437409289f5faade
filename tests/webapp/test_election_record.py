"""Tests of the record that the result's page saves, against a real node."""

import asyncio
import json
import time

import pytest
from electors import NAME, Elector
from members import network_up

from raclette.chain.presets import sample_key
from raclette.ledgers.poll.secret.queries import PAGE_ENTRIES
from raclette.wallet.client import RpcClient
from raclette.wallet.secret_elections import organiser, trustee, voter
from raclette.wallet.secret_elections.links import TRUSTEE, Link, new_secret
from raclette.wallet.secret_elections.session import Session

pytestmark = [pytest.mark.slow, pytest.mark.live]


async def hold_election(node, ballots):
    """Hold an election in which every voter says yes."""
    async with RpcClient(node) as client:
        session, key = Session(client, NAME, interval=0.02), sample_key(0)
        link, secret = Link.new(NAME, TRUSTEE), new_secret()
        terms = {"closes": int(time.time()) + 3600, "trustees": [("Tea", link)], "threshold": 1, "minimum": 1}
        await organiser.announce(session, key, title="Roof", questions=[organiser.yes_no_abstain("Roof?")], **terms)
        links = [Link.new(NAME) for _ in range(ballots)]
        await organiser.invite(session, key, [(one, 1) for one in links])
        await trustee.hold_ceremony(session, link, secret)
        for start in range(0, ballots, 20):
            group = links[start : start + 20]
            await asyncio.gather(*(voter.vote(session, one, voter.new_credential(), [[0]]) for one in group))
        await organiser.close(session, key)
        await trustee.decrypt(session, secret)


@pytest.mark.parametrize(("ballots", "has_proof"), [(PAGE_ENTRIES + 1, True), (1, False)])
def test_page_saves_the_record_that_export_writes(ballots, has_proof, tmp_path, monkeypatch):
    monkeypatch.setenv("RACLETTE_NETWORK__SHARE_GENESIS", json.dumps(has_proof))
    with network_up(tmp_path / "network", "--ledger=poll", "-n1") as network, Elector(tmp_path) as browser:
        asyncio.run(hold_election(network.ready["nodes"][0]["rpc"], ballots))
        config = tmp_path / "network/node-0/node.toml"
        network.run("validators", "change", "--set=idle_interval_ms=60000", "--config", config, "--yes", "--wait")
        genesis = tmp_path / "network/genesis.json"
        genesis.write_text(genesis.read_text("utf-8"), "utf-16")  # as PowerShell saves it
        browser.visit(f"{network.page}/elections/{NAME}", f"raclette election verify {NAME} --rpc {network.page}")
        saved = browser.save_record()
        assert ("only in part" not in browser.text()) == has_proof
        text = json.dumps({"genesis": 'Zoë 李 🧀 "/\\\x7f\x01\n', "more": [[], {}, None, 1]})
        assert browser.ask(f"import('/booth/record.js').then(module => module.canonical({text}))") == text
        assert browser.errors == []
        exported = network.run("election", "export", NAME, "--out", tmp_path / "own.bel", "--rpc", network.page)
    checked = network.run("election", "verify", saved)
    assert (checked["result"], checked["complete"], exported["complete"]) == ([[ballots, 0, 0]], has_proof, has_proof)
    by_page, by_command = (json.loads(file.read_bytes()) for file in (saved, tmp_path / "own.record.json"))
    assert (list(by_page), by_page["transactions"]) == (list(by_command), by_command["transactions"])
    if has_proof:
        assert len(by_page["proof"]["borders"]) == 1
