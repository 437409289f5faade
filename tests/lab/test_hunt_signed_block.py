"""Tests of checker `SignedBlock`, which judges certificates by what honest replicas sent, not by the engine."""

import pytest

from raclette.engine.message import Message
from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.protocols import find_protocol
from raclette.sim.harness.checker import Violation
from raclette.sim.harness.invariants import SignedBlock
from raclette.sim.harness.replica import Replica
from raclette.sim.harness.world import EngineWorld


class Confused(SignedBlock):
    """Takes each vote for one on the genesis block, as an engine would that signs the wrong hash."""

    def said(self, replica: Replica, message: Message) -> None:
        if message.kind == "commit":
            self._signed.update((claim.digest, replica.chain.genesis.hash) for claim in message.claims())


@pytest.mark.parametrize(("checker", "is_right"), [(SignedBlock, True), (Confused, False)])
def test_signed_block_compares_certificates_with_the_votes_that_were_sent(
    checker: type[SignedBlock], is_right: bool
) -> None:
    ids = [replica_id(number) for number in range(4)]
    parameters = {"validators": ["0x" + one.hex() for one in ids]}
    world = EngineWorld(find_protocol("pbft").make, parameters, ids, checkers=[checker("commit")])
    world.start()
    world.submit(b"tx")
    if is_right:
        assert world.run_until(lambda: world.included_everywhere([b"tx"]), 1_000)
        assert all(replica.height == 1 for replica in world.replicas)
    else:
        with pytest.raises(Violation, match="votes for another block"):
            world.run_for(1_000)
