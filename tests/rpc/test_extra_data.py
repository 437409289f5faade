"""Tests of the form in which each client gets a header's long `extraData`."""

import json
from typing import Any

import httpx
import pytest
from rpc_world import EXTRA_DATA, World, serve
from websockets.sync.client import connect

from raclette.rpc.config import RpcConfig
from raclette.rpc.extra_data import ExtraData, is_whole_for

WHOLE, CUT = "0x" + EXTRA_DATA.hex(), "0x" + EXTRA_DATA[:32].hex()
GO, WEB3_PY = "Go-http-client/1.1", "web3.py/7.16.0/web3.providers.rpc.rpc.HTTPProvider"


@pytest.mark.parametrize(
    "agent",
    [
        WEB3_PY,
        "Ape/0.8.51 (Python/3.11.2)",
        "python-requests/2.32",
        "Python/3.11 aiohttp/3.9",
        "Python/3 websockets/15",
    ],
)
def test_extra_data_is_cut_for_web3_py_and_its_transports(agent: str) -> None:
    assert not is_whole_for("auto", agent.encode())


@pytest.mark.parametrize("agent", [GO, "", "node", "curl/8.5.0", "Python-urllib/3.11", "Netscape/7.1"])
def test_extra_data_is_whole_for_other_clients(agent: str) -> None:
    assert is_whole_for("auto", agent.encode())


def shown(url: str, agent: str, block_hash: str) -> set[str]:
    """Return the values of `extraData` in all answers that contain the header of block 1."""
    calls: list[tuple[str, list[Any]]] = [
        *(("eth_getBlockByNumber", ["0x1", full]) for full in (False, True)),
        *(("eth_getBlockByHash", [block_hash, full]) for full in (False, True)),
        *((f"{space}_getHeaderByNumber", ["0x1"]) for space in ("eth", "erigon")),
        *((f"{space}_getHeaderByHash", [block_hash]) for space in ("eth", "erigon")),
        ("ots_getBlockDetails", [1]),
    ]
    body = [{"jsonrpc": "2.0", "id": 1, "method": method, "params": params} for method, params in calls]
    results = [
        each["result"] for each in httpx.post(url, json=body, headers={"user-agent": agent}, verify=False).json()
    ]
    return {result.get("block", result)["extraData"] for result in results}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setting", "for_go", "for_web3_py"), [("auto", WHOLE, CUT), ("whole", WHOLE, WHOLE), ("cut", CUT, CUT)]
)
def test_every_header_in_an_answer_follows_client_and_setting(
    setting: ExtraData, for_go: str, for_web3_py: str
) -> None:
    for world in serve(RpcConfig(port=0, extra_data=setting)):
        block_hash = "0x" + world.mine().hash.hex()
        for agent, expected in ((GO, for_go), (WEB3_PY, for_web3_py), (GO, for_go)):
            assert shown(world.url, agent, block_hash) == {expected}


def test_new_heads_follow_each_subscriber(world: World) -> None:
    subscribe = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "eth_subscribe", "params": ["newHeads"]})
    with connect(world.ws_url, user_agent_header=GO) as go, connect(world.ws_url) as python:
        for client in (go, python):
            client.send(subscribe)
            client.recv(20)
        world.mine()
        assert [json.loads(each.recv(20))["params"]["result"]["extraData"] for each in (go, python)] == [WHOLE, CUT]
