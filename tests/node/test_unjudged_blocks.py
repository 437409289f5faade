"""Tests that a node whose rule runs out of memory leaves the block unjudged, says why, and keeps running."""

import errno
from dataclasses import replace

import pytest

from raclette import PROTOCOLS, Blockchain
from raclette.ledgers.data.ledger import Data
from raclette.node.node import Node
from raclette.primitives.errors import MachineRefuses
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation

pytestmark = pytest.mark.slow
SMALL = 3


class WithSmallNode(Simulation):
    is_short = True

    def _make_honest(self, index, store):
        def rule(entry, past):
            return bytearray(1 << 60) if index == SMALL and self.is_short else True

        ledger = Data(self.genesis.chain_id, parameters={**self.genesis.ledger_parameters, "rule": "any"}, rule=rule)
        return Node(replace(super()._make_honest(index, store).config, ledger=ledger), store)


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_node_without_memory_blames_nobody_and_catches_up_once_it_has_enough(protocol):
    log = []
    simulation = WithSmallNode(SimConfig(protocol=protocol, ledger="data", workload=Workload(count=6)), log.append)
    simulation.world.run_until(30 * SECOND)
    small = simulation.world.hosts[SMALL]
    notes = [entry for entry in log if entry.what == "block-unjudged"]
    assert {entry.node for entry in notes} == {SMALL}
    assert "memory" in notes[0].detail["reason"]
    assert (small.alive, small.node.chain.invalid_blocks, simulation.report().misbehaved) == (True, (), {})
    simulation.is_short = False
    assert simulation.run().violations == []


def test_library_does_not_call_a_chain_invalid_that_it_cannot_judge():
    sizes = [1]

    def fits(record, past):
        return bool(bytearray(sizes[0]))

    chain = Blockchain(valid=fits)
    assert chain.add_data("a")
    assert chain.mine_block()
    sizes[0] = 1 << 60
    with pytest.raises(MachineRefuses, match="memory"):
        Blockchain.load_json(chain.to_json(), valid=fits)
    assert chain.verify_chain() == 0


def test_memory_that_the_operating_system_denies_makes_no_block_invalid():
    errors = []

    def fits(record, past):
        if errors:
            raise errors[0]
        return True

    chain = Blockchain(valid=fits)
    other = Blockchain.load_json(chain.to_json(), valid=fits)
    assert chain.add_data("a")
    block = chain.mine_block()
    errors.append(OSError(errno.ENOMEM, "Cannot allocate memory"))  # as from `mmap`, or from an import
    assert "out-of-memory" in other.add_block(block).reason
    errors.clear()
    assert other.add_block(block)
