"""Tests of the committees of simulated `senate` and `hybrid` chains in `raclette chain`."""

import asyncio
import json
from collections import Counter
from types import SimpleNamespace

import pytest

from raclette.cli.nodes import committees, inspection
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid import report
from raclette.protocols.hybrid.day import day_of
from raclette.protocols.hybrid.records import decode_records
from raclette.rpc.errors import METHOD_NOT_FOUND
from raclette.rpc.methods import raclette as methods
from raclette.rpc.parameter_types import KNOWN_BLOCK
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation, view_of
from raclette.wallet.rpc_errors import RpcError

pytestmark = pytest.mark.slow
QUICK_DAYS = {"block_interval_s": 1, "committee_size": 4, "stable_depth": 2, "election_interval": 4}


def connect(monkeypatch, config):
    """Run a simulation, and answer commands from its first node. Return that node, all names by id, and the methods."""
    run = Simulation(config)
    assert run.run().agreed
    view = view_of(run.world.hosts[0])
    names = {host.node_id: f"[b]{host.index}" for host in run.world.hosts}
    peers = [{"node_id": node.hex(), "name": name} for node, name in names.items()]
    host = {"name": "[b]0", "links": peers[1:2], "tracker": {"peers": peers[2:]}}
    context = SimpleNamespace(view=view, backend=SimpleNamespace(host_info=lambda: host))
    table = {
        "raclette_status": lambda context: {"height": view.head.number},
        "raclette_blockVotes": methods.block_votes,
        "raclette_committees": methods.committees,
        "raclette_leader": methods.leader,
        "raclette_votes": methods.votes,
    }

    async def call(method, *given):
        if method not in table:
            raise RpcError(METHOD_NOT_FOUND, "method not found")
        return json.loads(json.dumps(table[method](context, *map(KNOWN_BLOCK.read, given))))

    for module in (inspection, committees):
        monkeypatch.setattr(module, "at_node", lambda rpc, work: asyncio.run(work(SimpleNamespace(call=call))))
    return run.world.hosts[0].node, names, table


def shown(shell, *arguments):
    return " ".join(shell("chain", *arguments, COLUMNS="80").out.split())


@pytest.mark.parametrize("order", ["stake", "draw"])
def test_commands_show_the_senate_that_the_engine_drew(shell, monkeypatch, order):
    parameters = {"seats": 101, "seat_draw": "residual", "leader_order": order, "stake_age": 1}
    stakes = tuple(share * 10**24 for share in (1, 2, 3, 4))
    load = Workload(count=6, interval=SECOND)
    config = SimConfig("senate", parameters=parameters, accounts=4, balances=stakes, blocks=5, workload=load)
    node, names, table = connect(monkeypatch, config)
    blocks = shell("chain", "votes", "--last", "5", "--json").json
    assert len(blocks) == 5
    for block in blocks:
        senate, found = node.engine.core.begin(node.view.canonical(block["number"] - 1)).senate, block["committee"]
        assert found["leader"]["name"] == names[senate.leader(0)]
        members = {one["name"]: (one["seats"], int(one["stake"])) for one in found["members"]}
        assert members == {names[owner]: (seats, senate.stakes[owner]) for owner, seats in senate.owners}
        assert block["candidates"][0]["weight"] == found["signedSeats"] >= found["needed"] == 68
    assert "[b]3 4,000,000.00 40.0%" in shown(shell, "votes", "1")
    assert f"Senate of block {node.view.head.number} " in shown(shell, "votes")
    assert "no block 99 yet" in shown(shell, "votes", "99")
    leader = shell("chain", "leader", "--json").json
    assert shown(shell, "leader").startswith(f"{leader} {names[bytes.fromhex(leader[2:])]} leads")

    monkeypatch.setattr(node.view, "state", lambda block_hash: None)
    pruned = shown(shell, "votes", "1")
    assert "no longer has the state" in pruned
    assert "[b]3:4" in pruned
    assert ("unknown" in pruned) is (order == "draw")

    del table["raclette_committees"]  # as in an earlier release
    assert shown(shell, "leader") == leader


def test_commands_show_committees_with_their_mined_blocks_and_handovers(shell, monkeypatch):
    config = SimConfig("hybrid", parameters=QUICK_DAYS, duration=30 * SECOND, workload=Workload(count=20))
    node, names, _ = connect(monkeypatch, config)
    view, snail = node.view, node.engine.snail.chain
    days = shell("chain", "committees", "--json").json["days"]
    assert [day["state"] for day in days[:3]] == ["handed over"] * 3
    for day in days:
        ordered = [number for number in range(view.head.number + 1) if day_of(view.canonical(number)) == day["day"]]
        assert day["ordered"] == ordered[:1] + ordered[-1:]
    for day in days[1:]:
        numbers = range(day["mined"][0], day["mined"][1] + 1)
        blocks = [snail.block(snail.canonical(number).hash) for number in numbers]
        miners = {one.number: names[decode_records(view.chain_id, one.transactions).claim.node_id] for one in blocks}
        assert {number: one["name"] for one in day["members"] for number in one["mined"]} == miners
        assert {one["name"]: one["seats"] for one in day["members"]} == Counter(miners.values())
    assert "1 genesis [b]0:1" in shown(shell, "committees")
    assert "Mined blocks 1-4 each gave their miner a seat" in shown(shell, "committees", "2")
    assert "Committee of day 2, at block" in shown(shell, "votes", str(days[1]["ordered"][0]))
    assert "Mining has reached block" in shown(shell, "leader")

    with monkeypatch.context() as patch:  # before the snail chain has recorded the handovers
        status = view.consensus()
        patch.setattr(view, "consensus", lambda: status | {"days": [day | {"end": None} for day in status["days"]]})
        assert shell("chain", "committees", "--json").json["days"] == days

    monkeypatch.setattr(report, "DAYS_MAX", 2)
    assert shell("chain", "committees", "--json").json["days"] == days[-2:]
    assert "day 1 is not among them. The block was signed by [b]" in shown(shell, "votes", "1")
    assert "the node reports the latest days" in shell("chain", "committees", "1").err


def test_committee_of_fruits_credits_no_seat_to_a_block(shell, monkeypatch):
    parameters = QUICK_DAYS | {"fruits": 4}
    connect(monkeypatch, SimConfig("hybrid", parameters=parameters, duration=15 * SECOND, workload=Workload(count=5)))
    assert "among the fruits in mined blocks 1-" in shown(shell, "committees", "2")
    assert not any(one["mined"] for one in shell("chain", "committees", "2", "--json").json["members"])
