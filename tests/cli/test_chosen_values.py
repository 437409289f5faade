"""Seeded test that no value which a validator, a peer or a transaction chose can break an answer or steer a screen."""

import io
import json
import random
import re
import time
from dataclasses import replace
from unittest.mock import patch
from urllib.request import urlopen

import orjson
import pytest
import structlog
from eth_account import Account
from prometheus_client import generate_latest
from prometheus_client.parser import text_string_to_metric_families
from waiting import eventually

from cli.consortium import founded
from raclette.live.logs import FORMATS, Logger, set_up_logs
from raclette.live.metrics import HostCollector
from raclette.node.host import Lane
from raclette.node.wire import Status, encode_status
from raclette.primitives.errors import ConfigError
from raclette.primitives.text import STEERING
from raclette.protocols.terms import TermRecord, approve, history
from raclette.protocols.terms.record import encode_parameters
from raclette.rpc.dispatch import failure, success
from raclette.rpc.errors import RpcError

NUMBERS = [10**30, -(10**400), 2**64, 2**63]
TEXTS = ["\ud800", "a\udfffb", "\x1b[2J", "a\nwarning: b", "\u202eevil", "\0", "\x9b31m"]
MARKUP = '<b id=chosen>[/red]{0}%s"\\'
LARGEST = 2**64 - 1
SENDER = Account.from_key(bytes([1]) * 32)
FUNDS = {SENDER.address: {"balance": str(10**24)}}


def draw(chance, depth=0):
    """Return an awkward number or text, perhaps deep within lists and tables."""
    value = chance.choice(NUMBERS + TEXTS)
    for _ in range(depth):
        value = chance.choice([[value], {"a": value}])
    return value


def is_text(output):
    return not STEERING.search(re.sub("[\n\t]", "", output))


def proposal(term, parameters, rules):
    settings = encode_parameters(term.record.parameters | parameters)
    return TermRecord(term.number + 1, term.id, term.record.validators, term.record.weights, settings, rules)


@pytest.mark.parametrize("seed", range(20))
def test_responses_stay_json(seed):
    chance = random.Random(seed)
    value = draw(chance, chance.randrange(60))
    assert "result" in orjson.loads(b"".join(success(1, value)))
    assert orjson.loads(failure(1, RpcError(3, chance.choice(TEXTS), value)))["error"]["code"] == 3


@pytest.mark.parametrize("style", FORMATS)
def test_each_event_stays_one_line_of_text(style):
    stream, values = io.StringIO(), [draw(random.Random(seed), seed % 3) for seed in range(60)]
    with patch("logging.lastResort"), patch("warnings.showwarning"), patch("threading.excepthook"):
        with patch("sys.unraisablehook"):
            set_up_logs("info", style, stream)
        try:
            for value in values:
                Logger("test").warning("chosen", value=value)
        finally:
            structlog.reset_defaults()
    lines = stream.getvalue().encode().decode().split("\n")[:-1]
    assert len(lines) == len(values)
    assert all(map(json.loads if style == "json" else is_text, lines))


def failing_creation(chain_id):
    """Return a transaction whose code reverts with all the awkward texts as its reason."""
    text = ("".join(TEXTS) + MARKUP).encode(errors="surrogatepass")
    reason = bytes.fromhex("08c379a0") + (32).to_bytes(32) + len(text).to_bytes(32) + text.ljust(96, b"\0")
    code = bytes.fromhex("60a4600c60003960a46000fd")  # copy the 164 bytes after these 12, and revert with them
    fields = {"nonce": 0, "gas": 10**6, "gasPrice": 10**10, "chainId": chain_id, "data": code + reason}
    return bytes(SENDER.sign_transaction(fields).raw_transaction)


def ask_everything(net, shell, transaction):
    """Demand text from each surface of node 0."""
    commands = [("status",), ("validators",), ("chain", "peers"), ("chain", "votes"), ("chain", "block", "latest")]
    for words in (*commands, ("chain", "tx", transaction)):
        for options in ((), ("--json",)):
            outcome = shell(*words, *options, "--rpc", net.url(0))
            assert outcome.out, (words, outcome.err)
            assert is_text(outcome.out + outcome.err), words
            assert not outcome.err.startswith("error"), (words, outcome.err)
    for path in ("", "/consensus", "/network", "/block/1", f"/tx/{transaction}"):
        with urlopen(f"{net.url(0)}/explorer{path}") as answer:
            page = answer.read().decode()
        assert is_text(page), path
        assert "<b id=chosen>" not in page, path
    node = net.running[0]
    metrics = generate_latest(HostCollector(node.host, node.transport, node.node.view)).decode()
    assert is_text(metrics)
    assert list(text_string_to_metric_families(metrics))
    assert not node.host.watch._has_logged_bug


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "protocol"), list(enumerate(["pbft", "simplex", "hotstuff", "mysticeti"])))
def test_every_surface_answers_whatever_a_validator_chose(tmp_path, shell, seed, protocol):
    chance = random.Random(seed)
    with founded(tmp_path, shell, 4, protocol=protocol, ledger="evm", alloc=FUNDS) as net:
        honest, liar, term = net.running[0], net.running[3], net.term(0)
        names = [name for name in term.protocol.parameters.model_fields if name not in ("validators", "weights")]

        def send(lane, frame):
            net._loop.call_soon_threadsafe(liar.transport.send, (honest.node.node_id,), lane, frame, "chosen")

        # No such proposal is kept, under known rules or later ones.
        for name in [*names, "x"]:
            for value in (*NUMBERS, *TEXTS, draw(chance, 50)):
                for rules in (1, 2):
                    record = proposal(term, {name: value}, rules)
                    with pytest.raises(ConfigError):
                        term.check_parameters(record)

        # A node may have stored one under an earlier release.
        liar.transport.hello = replace(liar.transport.hello, name=MARKUP, software="\x1b[2J", rules=2**32 - 1)
        net._loop.call_soon_threadsafe(liar.transport.live_link(honest.node.node_id).close, "shutdown", "\x1b[2J")
        eventually(lambda: any(link.hello.name == MARKUP for link in honest.transport.links()), "the new hello")
        eventually(lambda: liar.transport.live_link(honest.node.node_id), "its answer")
        with patch.object(history, "_is_plain", return_value=True):
            parameters = {name: draw(chance) for name in (*names, *TEXTS)} | {MARKUP: draw(chance, 50)}
            record = proposal(term, parameters, 2)
            signed = approve(record, net.signer(3), int(time.time()), LARGEST // 2)
            send(Lane.CONSENSUS, liar.node.intake.frame(signed, public=False))
            eventually(honest.node.view.proposals, "the proposal")
        transaction = net._do(honest.host.submit(failing_creation(honest.node.chain.chain_id)))
        eventually(lambda: honest.node.chain.finalized.number, "the transaction's block")
        claim = Status(bytes(32), LARGEST, LARGEST, LARGEST, first=LARGEST, evidence_age_ms=2**32 - 1)
        with patch.object(liar.node.sync, "own_status", return_value=claim):
            send(Lane.CONSENSUS, encode_status(claim))
            eventually(lambda: any(peer.height == LARGEST for peer in honest.node.view.peers()), "the claim")
            ask_everything(net, shell, "0x" + transaction.hex())
            net.agree([0, 1, 2], "remove", net.id(3)[2:18])  # as the status prints it
            net.await_term(1, 0, 1, 2)
