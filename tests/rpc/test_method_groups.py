"""Tests of `methods` under `[rpc]`: a node serves only the named groups, on every transport."""

import asyncio
import json
import re
from contextlib import contextmanager, suppress
from fnmatch import fnmatchcase
from pathlib import Path
from typing import get_args

import httpx
import pytest
from rpc_world import CHAIN_ID, serve
from websockets.sync.client import connect

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.live.config import NodeConfigFile, RpcSection, load_config
from raclette.primitives.errors import ConfigError
from raclette.rpc.errors import INVALID_PARAMETERS, METHOD_NOT_FOUND
from raclette.rpc.groups import GROUPS, group_of
from raclette.rpc.methods import method_table
from raclette.wallet.client import wait_until_ready
from raclette.wallet.rpc_errors import RpcError

METHODS = list(method_table().methods)
PAGE = Path(__file__).parents[2] / "docs" / "operate" / "public-rpc.md"


def call(method, *params):
    return {"jsonrpc": "2.0", "id": method, "method": method, "params": params}


@pytest.mark.slow
@pytest.mark.parametrize("groups", [GROUPS, *((group,) for group in GROUPS), ("read", "send")], ids=str)
def test_node_serves_only_its_groups_over_http_batch_and_websocket(groups):
    # With too many arguments, a method that is served says so and has no effect.
    calls = [call(method, *[0] * 20) for method in METHODS]
    expected = {one: INVALID_PARAMETERS if group_of(one) in groups else METHOD_NOT_FOUND for one in METHODS}
    assert INVALID_PARAMETERS in expected.values()
    with (
        contextmanager(serve)(methods=method_table(groups)) as world,
        httpx.Client(trust_env=False, timeout=30) as http,
        connect(world.ws_url, proxy=None) as socket,
    ):

        def over_http(body):
            return http.post(world.url, json=body).json()

        def over_websocket(body):
            socket.send(json.dumps(body))
            return json.loads(socket.recv(30))

        for ask in (over_http, over_websocket):
            for answers in (map(ask, calls), ask(calls)):
                assert {answer["id"]: answer["error"]["code"] for answer in answers} == expected


@pytest.mark.slow
@pytest.mark.parametrize(("group", "codes"), [("read", [METHOD_NOT_FOUND] * 2), ("send", [None] * 2)])
def test_batch_of_transactions_needs_the_group_send(group, codes):
    """The dispatcher submits consecutive transactions together, without their method's handler."""
    sender, receiver = sample_key(0), sample_key(1).address
    raws = [sign_transfer(sender, chain_id=CHAIN_ID, nonce=nonce, to=receiver, value=1, fee=7) for nonce in (0, 1)]
    batch = [call("eth_sendRawTransaction", f"0x{raw.hex()}") for raw in raws]
    with contextmanager(serve)(methods=method_table([group])) as world:
        answers = httpx.post(world.url, json=batch, trust_env=False, timeout=30).json()
    assert [answer.get("error", {}).get("code") for answer in answers] == codes


@pytest.mark.slow
def test_empty_list_serves_nothing_and_the_error_names_the_group(monkeypatch):
    assert list(method_table(RpcSection().methods).methods) == METHODS
    monkeypatch.setenv("RACLETTE_RPC__METHODS", "[]")
    with contextmanager(serve)(methods=method_table(load_config(NodeConfigFile, None).rpc.methods)) as world:
        answers = httpx.post(world.url, json=list(map(call, [*METHODS, "eth_x"])), trust_env=False, timeout=30).json()
    assert answers.pop()["error"]["message"] == "the method eth_x does not exist/is not available"
    assert [f"group {group_of(one['id'])} " in one["error"]["message"] for one in answers] == [True] * len(METHODS)


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize("groups", ["read,send", "send"])
def test_pages_show_nothing_that_the_groups_withhold(groups, tmp_path, monkeypatch):
    async def scenario():
        async with LocalNetwork(NetworkPlan(tmp_path / "network", nodes=1, ledger="evm", accounts=2)) as network:
            (node,) = network.nodes
            raw = sign_transfer(sample_key(0), chain_id=network.genesis.chain_id, nonce=0, to=bytes(20), value=1, fee=7)
            sent = await node.client.call("eth_sendRawTransactionSync", f"0x{raw.hex()}")
            paths = f"explorer/tx/{sent['transactionHash']}", "explorer/network", f"files/{'0' * 64}"
            return [httpx.get(f"http://127.0.0.1:{node.rpc_port}/{one}", trust_env=False, timeout=30) for one in paths]

    async def answers(client, **options):
        with suppress(RpcError):  # its method is in `read`
            await wait_until_ready(client, **options)

    monkeypatch.setattr("raclette.deploy.local_network.wait_until_ready", answers)
    monkeypatch.setenv("RACLETTE_RPC__METHODS", groups)
    transaction, peers, file = asyncio.run(scenario())
    if "read" in groups:
        assert "the group trace is not" in transaction.text
        assert "does not list its peers" in peers.text
    assert ["the probes are" in page.text for page in (transaction, peers, file)] == ["read" not in groups] * 3


def test_page_names_the_group_of_every_method():
    rows = dict(re.findall(r"^\| `(\w+)` \| (.*?) \|", PAGE.read_text("utf-8"), re.M))
    assert set(rows) == set(GROUPS) == set(get_args(get_args(RpcSection.model_fields["methods"].annotation)[0]))
    patterns = {one: group for group in GROUPS for one in re.findall("`(.+?)`", rows[group])}
    shown = {name: patterns[max((one for one in patterns if fnmatchcase(name, one)), key=len)] for name in METHODS}
    assert shown == {name: group_of(name) for name in METHODS}, "list a new method in rpc/groups.py or on the page"


def test_new_debug_method_is_in_the_group_trace():
    assert [group_of(name) for name in ("debug_new", "debug_getRawNew", "raclette_new")] == ["trace", "read", "admin"]


def test_clients_need_more_than_a_public_node_only_where_the_page_says_so():
    source = Path(__file__).parents[2] / "src" / "raclette"
    files = [file for package in ("wallet", "cli", "deploy") for file in (source / package).rglob("*.py")]
    private = {name for name in METHODS if group_of(name) not in ("read", "send")}
    users = {file.stem for file in files if private & set(re.findall(r'"(\w+)"', file.read_text("utf-8")))}
    of_the_page = {"trace", "proven_client", "inspection", "mining", "rpc_retries", "db", "signing", "recipients"}
    # The first starts its own nodes, and the second does without the answer.
    others = {"up", "transaction"}
    assert users == of_the_page | others, "name the command in public-rpc.md, or move the method to `read`"


def test_unknown_group_is_refused_with_the_known_ones(monkeypatch):
    monkeypatch.setenv("RACLETTE_RPC__METHODS", "read,eth")
    with pytest.raises(ConfigError, match=r"RACLETTE_RPC__METHODS.*'eth'.*read.*send.*trace.*admin"):
        load_config(NodeConfigFile, None)
