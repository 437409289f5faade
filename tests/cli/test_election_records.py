"""Tests of pinned links, corrections and records, by command against a real node."""

import csv
import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
from members import network_up

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.cli.output import REFUSED, USAGE, VERDICT_FAILED
from raclette.primitives.errors import ConfigError, Misuse, Refused
from raclette.wallet.client import RpcClient
from raclette.wallet.pins import Pins
from raclette.wallet.secret_elections import verification
from raclette.wallet.secret_elections.links import Link, parse_link
from raclette.wallet.secret_elections.record import _encode_with_checksum, check_record
from raclette.wallet.secret_elections.session import Session

pytestmark = pytest.mark.slow
# As the test of the commands below exports it.
RECORD = Path(__file__).with_name("format-1.record.json")


def links(name, batch):
    return [
        row["link"] for row in csv.DictReader(Path(f"{name}-links/{batch}.csv").read_text("utf-8-sig").splitlines())
    ]


@pytest.mark.parametrize("pin", ["", "2" * 22, "2" * 22 + "-" + "a" * 32])
def test_link_survives_a_mail_program(pin):
    link = Link.new("board")._replace(pin=pin)
    url = link.url("https://x.org")
    changed = [url + end for end in (".", ").", "?utm_source=a", "&utm_source=a", "。")]
    changed += [url.replace("#", middle) for middle in ("%23", "?utm=a#")] + [url.replace("?", "?utm=a&")]
    assert {parse_link(text) for text in changed} == {("https://x.org", link)}
    with pytest.raises(Misuse, match="damaged"):
        parse_link(link._replace(pin=pin + "2").url("https://x.org"))


@pytest.mark.live
def test_commands_correct_an_election_and_believe_only_proofs(shell, tmp_path, monkeypatch):
    def done(*words):
        outcome = shell("election", *words, "--json")
        assert outcome.code == 0, outcome.err
        assert "not proven" not in outcome.err
        return outcome.json

    monkeypatch.chdir(tmp_path)
    with network_up(tmp_path / "network", "--ledger=community", "-n1") as network:
        shell.env |= network.ready["environment"]
        done(
            "open",
            "roof",
            "Roof?",
            "-vAda,Ben,Cy,Di",
            "--lasting=1h",
            "--trustee=Tea",
            "--minimum=2",
            "--page",
            network.page,
        )
        ada, ben, cy, _ = links("roof", "voters-1")
        joined = shell("election", "ceremony", *links("roof", "trustees-1"), "--secret=tea", "--rpc", network.page)
        assert "[ ] Abstain" in joined.err
        assert 'Counted as an abstention: "Abstain".' in joined.err
        assert "is on chain" in shell("election", "vote", re.sub("-[0-9a-f]{32}", "-" + "0" * 32, ada), "no").err
        assert "but yours is" in shell.refusal(
            REFUSED, "election", "vote", re.sub("pin=\\w+", "pin=" + "2" * 22, ada), "no"
        )
        with monkeypatch.context() as patch:  # the node drops the ballot, and reports success

            async def dropped(session, key, make):
                make(0)

            async def confirmed(session, transaction):
                return 1

            patch.setattr(Session, "submit", dropped)
            patch.setattr(Session, "confirm", confirmed)
            assert "not among the election's ballots" in shell("election", "vote", ada, "no").err
        with monkeypatch.context() as patch:
            asked, call = set(), RpcClient.call
            patch.setattr(RpcClient, "call", lambda client, *words: asked.add(words[0]) or call(client, *words))
            done("vote", ada, "yes", "--rpc", network.page)
            assert "raclette_query" not in asked
        assert "not proven" in shell("election", "vote", re.sub("\\?[^#]*", "", ben), "no").err

        assert "has voted" in shell.refusal(REFUSED, "election", "remove", "roof", "Cy", "Ada")
        assert done("remove", "roof", "Cy", "Di")["voters"] == 2
        assert "has removed" in shell.refusal(REFUSED, "election", "vote", cy, "no")
        assert "still has" in shell.refusal(USAGE, "election", "add-voters", "roof", "-vAda,Ben,Cy,Eve")
        assert "still has" in shell.refusal(USAGE, "election", "add-voters", "roof", "-vAda", "-vCy <cy@x.ch>")
        assert done("add-voters", "roof", "-vDi")["voters"] == 3
        assert "counts from now" in shell.refusal(REFUSED, "election", "extend", "roof", "--lasting=5min")
        done("extend", "roof", "--lasting=2days")
        done("close", "roof")
        assert "phase closed" in shell.refusal(REFUSED, "election", "extend", "roof", "--lasting=3days")
        assert done("verify", "roof", "--rpc", network.page)["complete"]
        assert done("verify", "roof", "--verify", "--rpc", network.page)
        decrypted = shell("election", "decrypt", "roof", "--secret=tea", "--rpc", network.page, "--json")
        assert decrypted.json["result"] == [[1, 1, 0]]
        assert "opening: 4 voters added since: 1 voters removed since: 2" in " ".join(decrypted.err.split())
        assert done("tally", "roof", "--rpc", network.page)["result"] == [[1, 1, 0]]
        assert "no election" in shell.refusal(REFUSED, "election", "tally", "rof", "--rpc", network.page)
        tallied = done("tally", "roof", "--verify", "--rpc", network.page)["result"]
        assert tallied["electorate"] == decrypted.json["electorate"]
        with monkeypatch.context() as patch:  # a busy node drops the state while the ballots are checked
            order, check = [], verification.check_board
            patch.setattr(RpcClient, "call", lambda client, *words: order.append(words[0]) or call(client, *words))
            patch.setattr(verification, "check_board", lambda *given: order.append("check") or check(*given))
            done("export", "roof", "--out=roof.bel")
            assert set(order[order.index("check") + 1 :]) == {"eth_chainId", "debug_getRawBlock"}

        again = done("open", "again", "Roof?", "--like=roof", "--lasting=1h")
        assert (again["voters"], again["trustees"][0]["name"]) == (3, "Tea")
        assert done("cancel", "again")["phase"] == "cancelled"
        assert "was cancelled" in shell.refusal(REFUSED, "election", "vote", links("again", "voters-1")[0], "no")
        chain = network.call("eth_getBlockByNumber", "0x0", False)["hash"]
    assert done("verify", "roof.bel", "--fingerprint", chain)["result"] == [[1, 1, 0]]
    assert "is not proven" in shell.refusal(VERDICT_FAILED, "election", "verify", "roof.bel", "--fingerprint", "0" * 64)
    Path("roof.bel").write_bytes(Path("roof.bel").read_bytes()[:-1] + b"x")
    assert "differs" in shell.refusal(VERDICT_FAILED, "election", "verify", "roof.bel")


def test_record_of_format_1_verifies_and_no_changed_byte_does(tmp_path):
    data = RECORD.read_bytes()
    audit, chain = check_record(data, Pins(tmp_path))
    assert (audit.board.status["result"], audit.board.status["removed"], len(chain)) == ([[1, 1, 0]], 2, 32)
    for place in (*range(200), *range(200, len(data), 97), *range(len(data) - 90, len(data))):
        with pytest.raises(Refused, match="fails verification"):
            check_record(data[:place] + bytes([data[place] ^ 1]) + data[place + 1 :], Pins(tmp_path))


def test_forged_record_with_a_true_checksum_is_refused(tmp_path):
    fields = json.loads(RECORD.read_bytes())
    del fields["sha256"]
    steps, proof = fields["transactions"], fields["proof"]
    forgeries = [{"transactions": steps[:place] + steps[place + 1 :]} for place in range(len(steps))]
    forgeries += [{"transactions": [[height, time - 1, raw] for height, time, raw in steps]}, {"chainId": 1}]
    forgeries += [{"proof": proof | false} for false in ({"certificate": "0x"}, {"state": []}, {"genesis": "{}"})]
    for forgery in forgeries:
        with pytest.raises(Refused):
            check_record(_encode_with_checksum(fields | forgery), Pins(tmp_path))
    assert check_record(_encode_with_checksum(fields | {"proof": None}), Pins(tmp_path)).chain is None


@pytest.mark.parametrize("proof", [None, {}, False])
def test_record_without_its_proof_is_not_called_verified(proof, shell, tmp_path):
    fields = json.loads(RECORD.read_bytes()) | {"proof": proof}
    del fields["sha256"]
    (file := tmp_path / "roof.record.json").write_bytes(_encode_with_checksum(fields))
    said = shell("election", "verify", str(file)).out
    assert "roof is checked only in part" in said
    assert "verified" not in said
    found = shell("election", "verify", str(file), "--json").json
    assert (found["complete"], found["chain"]) == (False, None)
    assert "no proof" in found["lacks"]
    assert "roof is verified at" in shell("election", "verify", str(RECORD)).out


@pytest.mark.parametrize("part", ["protocol", "ledger"])
def test_record_of_an_unknown_chain_runs_no_module_that_came_with_it(part, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("attached.py").write_text("open('ran', 'w').close()")
    fields = json.loads(RECORD.read_bytes())
    del fields["sha256"]
    proof = fields["proof"]
    genesis = json.loads(proof["genesis"])
    genesis["config"][part]["name"] = "attached"
    proof["genesis"] = json.dumps(genesis)
    first = Header.decode(bytes.fromhex(proof["genesisHeader"][2:]))
    proof["genesisHeader"] = "0x" + replace(first, mix_hash=Genesis.from_json(proof["genesis"]).digest).encoded.hex()
    with pytest.raises(ConfigError, match="custom module 'attached'"):
        check_record(_encode_with_checksum(fields), Pins(tmp_path))
    assert not Path("ran").exists()


def test_record_with_another_tally_is_refused(tmp_path):
    fields = json.loads(RECORD.read_bytes()) | {"tally": {"decryptions": []}}
    del fields["sha256"]
    with pytest.raises(Refused, match="the tally"):
        check_record(_encode_with_checksum(fields), Pins(tmp_path))
