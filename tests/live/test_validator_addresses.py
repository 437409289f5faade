"""Tests of validator discovery without a tracker: through a boot node, at new addresses, and once it is gone."""

import json
import time
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import uvloop
from live_stubs import until

from raclette.chain.genesis import Genesis, even_alloc
from raclette.live import validator_addresses as whereabouts
from raclette.live import wire_pb2 as wire
from raclette.live.config import NodeConfigFile
from raclette.live.keyfile import load_or_create_key
from raclette.live.process import NodeProcess, open_process
from raclette.live.tracker.messages import encode
from raclette.live.tracker.records import PeerRecord
from raclette.live.transport.contract import PeerAddress
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import ETHER
from raclette.protocols.terms import approve
from raclette.store.memory import MemoryStore

NAMES = ("boot", "one", "two")


def make_network(folder: Path, founders: int = len(NAMES)) -> list[bytes]:
    """Create the keys of three nodes, and a genesis with the first `founders` as validators; return the node ids."""
    ids = [Ed25519Signer(load_or_create_key(folder / name / "node.key")).public_key for name in NAMES]
    parameters = {"validators": ["0x" + node_id.hex() for node_id in ids[:founders]]}
    genesis = Genesis("pbft", "bank", protocol_parameters=parameters, alloc=even_alloc(2, ETHER))
    (folder / "genesis.json").write_text(json.dumps(genesis.to_json()))
    return ids


def config(folder: Path, name: str, *peers: PeerAddress) -> NodeConfigFile:
    node = {"data_dir": folder / name, "genesis": folder / "genesis.json"}
    network = {"listen": "127.0.0.1:0", "peers": [str(peer) for peer in peers]}
    return NodeConfigFile.model_validate({"node": node, "network": network})


def lacks(process: NodeProcess) -> int:
    return len(process.node.routes.missing())


@pytest.mark.slow
def test_moved_validators_meet_through_a_boot_node_and_remember_the_addresses(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(whereabouts, "CHECK_INTERVAL_S", 0.05)
    monkeypatch.setattr(whereabouts, "GRACE_SECONDS", 0.1)

    async def story() -> None:
        ids = make_network(tmp_path)
        nowhere = [PeerAddress(node_id, "127.0.0.1", 1) for node_id in ids]
        async with AsyncExitStack() as stack, AsyncExitStack() as first:
            boot = await first.enter_async_context(open_process(config(tmp_path, "boot")))
            # Their configurations name each other at outdated addresses.
            one = await stack.enter_async_context(open_process(config(tmp_path, "one", boot.address, nowhere[2])))
            async with open_process(config(tmp_path, "two", boot.address, nowhere[1])) as two:
                await until(lambda: not (lacks(one) or lacks(two)), "everybody is linked with everybody")
            await first.aclose()
            # It restarts on a new port, and its only configured peer is gone.
            async with open_process(config(tmp_path, "two", nowhere[0])) as two:
                await until(lambda: lacks(two) == 1, "it remembers where the other one is")

    uvloop.run(story())


@pytest.mark.slow
def test_newcomers_that_know_only_the_founder_link_before_their_term(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(whereabouts, "CHECK_INTERVAL_S", 0.05)
    # Only a link lets a newcomer approve.
    monkeypatch.setattr("raclette.node.consensus.term_handler.LINK_PATIENCE", 10**18)

    async def story() -> None:
        ids = make_network(tmp_path, founders=1)
        async with AsyncExitStack() as stack:
            boot = await stack.enter_async_context(open_process(config(tmp_path, "boot")))
            record = boot.node.view.terms().current.successor(dict.fromkeys(ids[1:], 1))
            approval = approve(record, boot.node.config.signer, int(time.time()))
            boot.host.apply_effects(boot.node.submit_approvals(boot.host.now(), approval))
            one, two = [
                await stack.enter_async_context(open_process(config(tmp_path, name, boot.address)))
                for name in NAMES[1:]
            ]
            nodes = boot.node, one.node, two.node
            await until(lambda: all(node.view.terms().current.record == record for node in nodes), "term 1 has begun")
            assert two.node.node_id in one.node.links

    uvloop.run(story())


@pytest.mark.slow
@pytest.mark.parametrize("is_late", [False, True])
def test_observer_that_knows_only_the_founder_links_to_its_successor(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_late: bool
) -> None:
    monkeypatch.setattr(whereabouts, "CHECK_INTERVAL_S", 0.01)

    async def story() -> None:
        ids = make_network(tmp_path, founders=1)
        async with AsyncExitStack() as stack:
            boot = await stack.enter_async_context(open_process(config(tmp_path, "boot")))
            heir = await stack.enter_async_context(open_process(config(tmp_path, "one", boot.address)))
            starting = open_process(config(tmp_path, "two", boot.address))
            observer = None if is_late else await stack.enter_async_context(starting)
            record = boot.node.view.terms().current.successor({ids[1]: 1})
            approval = approve(record, boot.node.config.signer, int(time.time()))
            boot.host.apply_effects(boot.node.submit_approvals(boot.host.now(), approval))
            await until(lambda: heir.node.view.terms().current.record == record, "term 1 has begun")
            observer = observer or await stack.enter_async_context(starting)
            await until(lambda: ids[1] in observer.node.links, "the observer has a link to the new validator")
        async with open_process(config(tmp_path, "two", boot.address)) as observer:
            await until(
                lambda: ids[1] in [one.node_id for one in observer.transport.wanted],
                "it dials that one after a restart",
            )

    uvloop.run(story())


def test_repeated_old_addresses_do_not_replace_the_latest() -> None:
    signer = Ed25519Signer(b"v" * 32)
    records = [
        PeerRecord(1, signer.public_key, "home", b"", f"10.0.0.{night}", 7000, night).signed(signer)
        for night in range(1, 7)
    ]
    node: Any = SimpleNamespace(
        links=(b"p" * 32,),
        is_needed=lambda node_id: node_id == signer.public_key,
        chain=SimpleNamespace(chain_id=1),
    )
    transport: Any = None
    finder = whereabouts.ValidatorAddresses(node, transport, signer, MemoryStore())
    for record in (*records, *records[:4]):
        finder.on_frame(b"p" * 32, encode(announce=wire.Announce(id=bytes(32), record=record.to_wire())))
    assert [record.sequence for record in finder._known[signer.public_key]] == [6, 5, 4, 3]

    # A validator cannot make its peers store, relay and dial without limit.
    for sequence in range(7, 200):
        record = replace(records[0], host=f"10.0.1.{sequence}", sequence=sequence).signed(signer)
        finder.on_frame(b"p" * 32, encode(announce=wire.Announce(id=bytes(32), record=record.to_wire())))
    assert finder._known[signer.public_key][0].sequence == whereabouts.CHANGES_MAX
