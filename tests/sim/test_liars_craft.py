"""Tests of the parts that all adversaries share: reading own frames, building valid rival blocks, bounded memory."""

from dataclasses import replace
from functools import cache

import pytest

from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.node.node import Node
from raclette.node.wire import encode_transactions
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.messages import Prepare, PrePrepare
from raclette.sim.config import SimConfig, Workload
from raclette.sim.harness.adversary import NODE_REMEMBERED_MAX, keep, rival_block, rival_hash
from raclette.sim.liars import LiarContext
from raclette.sim.liars.frames import Frames
from raclette.sim.simulate import Simulation


@cache
def node() -> Node:
    """Return a node that has followed a short chain."""
    workload = Workload(count=20, interval=50 * MILLISECOND, start=200 * MILLISECOND)
    simulation = Simulation(SimConfig(nodes=4, accounts=20, workload=workload, duration=2 * SECOND))
    simulation.run()
    found = simulation.world.hosts[0].node
    assert isinstance(found, Node)
    return found


def core() -> Core:
    """Return the core of that node's engine."""
    found: Core = node().engine.core  # type: ignore[attr-defined]
    return found


def frames(*gossiped: type) -> Frames:
    """Return the node's frames for an adversary that alters gossip of these types."""
    signer = core().signer
    made = Frames(LiarContext(lambda disk: node(), 0, (signer.public_key,), signer, "pbft", Random(1)))
    vars(made.adversary).update(GOSSIPED=gossiped)
    return made


def proposal(header: Header) -> PrePrepare:
    """Of that header's block, as its frame says it: without the body."""
    return PrePrepare(0, header, 0, core().own_prepare(0, header.number, header.hash, 0).claim)


@pytest.mark.parametrize("frame", [b"", b"\xff\xff\xff", encode_transactions([b"one"])])
def test_frames_ignore_frame_without_engine_message(frame: bytes) -> None:
    assert frames(Prepare).open(frame) is None


def test_a_proposal_is_read_with_its_block_or_not_at_all() -> None:
    head = node().chain.head
    frame = node().intake.frame(proposal(head), public=False)
    whole = frames().open(frame)
    assert isinstance(whole, PrePrepare)
    assert whole.block == node().chain.block(head.hash) is not None
    unknown = node().intake.frame(proposal(replace(head, timestamp=head.timestamp + 1)), public=False)
    assert frames().open(unknown) is None


def test_frames_open_gossip_only_of_requested_types() -> None:
    vote = core().own_prepare(0, 1, bytes(32), 0)
    frame = node().intake.frame(vote, public=True)
    assert frames().open(frame) is None
    assert frames(Prepare).open(frame) == vote


def block_above(header: Header) -> Header:
    """A valid block, known to the chain and not final."""
    chain = node().chain
    block = chain.build(header, Draft(header.timestamp, extra_data=header.extra_data))
    chain.check(block)
    return block.header


def test_a_rival_is_another_valid_block_in_the_same_place_and_stays_the_same() -> None:
    chain, book = node().chain, dict[bytes, Header]()
    header = block_above(chain.head)
    rival = rival_block(chain, header, book)
    assert rival is not None
    assert rival.hash != header.hash
    assert (rival.number, rival.header.parent_hash) == (header.number, header.parent_hash)
    assert rival.header.extra_data == header.extra_data
    assert rival_hash(book, header.hash) == rival.hash
    again = rival_block(chain, header, book)
    assert again is not None
    assert again.hash == rival.hash


def test_a_rival_stands_on_the_rival_of_its_parent_unless_it_may_not_branch() -> None:
    chain, book = node().chain, dict[bytes, Header]()
    parent = block_above(chain.head)
    other = rival_block(chain, parent, book)
    branched = rival_block(chain, block_above(parent), dict(book))
    beside = rival_block(chain, block_above(parent), dict(book), branch=False)
    assert other is not None
    assert branched is not None
    assert beside is not None
    assert branched.header.parent_hash == other.hash
    assert beside.header.parent_hash == parent.hash


def test_rival_block_is_none_for_unknown_parent_or_forbidden_empty_block() -> None:
    chain = node().chain
    assert rival_block(chain, replace(chain.head, parent_hash=bytes(32)), {}) is None
    # Everything that waited is executed: there is nothing left to put into a block.
    above = block_above(chain.head)
    assert rival_block(chain, above, {}) is not None
    assert rival_block(chain, above, {}, empty=False) is None


def test_rival_hash_without_rival_block_is_deterministic() -> None:
    known, unknown = bytes(32), b"\x01" * 32
    assert rival_hash({}, known) == rival_hash({}, known) not in (known, rival_hash({}, unknown))


def test_adversary_memory_evicts_the_oldest_entry() -> None:
    memory: dict[int, str] = {}
    for number in range(NODE_REMEMBERED_MAX + 3):
        keep(memory, number, "")
    assert list(memory) == list(range(3, NODE_REMEMBERED_MAX + 3))
    keep(memory, 99, "", most=2)
    assert list(memory) == [NODE_REMEMBERED_MAX + 2, 99]
