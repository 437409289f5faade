"""Tests of a kept network whose ports another program takes between their choice and the start."""

import asyncio
import socket
from contextlib import ExitStack
from pathlib import Path

import pytest

from raclette.deploy import kept_network
from raclette.deploy.kept_network import PersistentNetwork, with_wallet_page
from raclette.deploy.links import LOOPBACK
from raclette.deploy.local_network import NetworkPlan, ProcessFailed
from raclette.deploy.ports import free_port
from raclette.live.addresses import parse_host_port

pytestmark = [pytest.mark.slow, pytest.mark.live]


def ports_of(network: PersistentNetwork) -> dict[str, int]:
    node = network.nodes[0]
    return {
        "tracker": network.tracker_port,
        "peer": node.port,
        "RPC": node.rpc_port,
        "metrics": node.metrics_port,
        "wallet page": parse_host_port(network.plan.wallet_page[0])[1],
    }


async def start_and_stop(network: PersistentNetwork) -> None:
    async with network:
        assert await network.linked()
        for node in network.nodes:
            assert (await node.client.call("raclette_nodeInfo"))["nodeId"] == f"0x{node.node_id.hex()}"
        network.check()


@pytest.mark.parametrize("taken", [["tracker"], ["wallet page"], ["peer", "RPC", "metrics"]], ids="+".join)
def test_network_replaces_only_the_taken_ports(taken: list[str], tmp_path: Path) -> None:
    network = PersistentNetwork(with_wallet_page(NetworkPlan(tmp_path, nodes=2, accounts=1), 0)[0])
    before = ports_of(network)
    with ExitStack() as stack:
        for name in taken:
            stack.enter_context(socket.create_server((LOOPBACK, before[name])))
        asyncio.run(start_and_stop(network))
    after = ports_of(network)
    assert [name for name in before if before[name] != after[name]] == taken
    assert network.moved == [f"{name} port {before[name]} is taken; using {after[name]}" for name in taken]


def test_network_does_not_take_another_networks_node_for_its_own(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("RACLETTE_LOG__LEVEL", "error")  # the start must not depend on logged events
    port = free_port()
    first, second = (PersistentNetwork(NetworkPlan(tmp_path / name, nodes=1, accounts=1), port) for name in "ab")

    async def run() -> None:
        async with first:
            await start_and_stop(second)

    asyncio.run(run())
    assert "taken by another Raclette network" in second.moved[0]


def test_network_names_the_port_after_its_last_restart(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    network = PersistentNetwork(NetworkPlan(tmp_path, nodes=1, accounts=1))
    port = network.nodes[0].port
    monkeypatch.setattr(kept_network, "RESTARTS_MAX", 1)
    monkeypatch.setattr(kept_network, "free_port", lambda: port)
    with socket.create_server((LOOPBACK, port)), pytest.raises(ProcessFailed, match=f"cannot listen on .*:{port}"):
        asyncio.run(start_and_stop(network))
    assert not network.tracker.running
