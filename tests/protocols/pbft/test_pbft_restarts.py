"""Tests of the state that a PBFT replica must keep across a restart, also after a liar has misled it. Messages are
delivered by hand, signed by replicas that could have sent them."""

from copy import deepcopy
from typing import Any

import pytest
from pbft_world import World

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.events import BlockReceived, Received
from raclette.protocols.pbft.messages import Committed, PrePrepare
from raclette.protocols.pbft.quorum import Certificate

OTHERS = (0, 1, 2)


class Script:
    """A world in which replica 3 of four receives only the messages that the test delivers."""

    def __init__(self) -> None:
        self.world = World(liars=[1])
        self.world.drops = lambda sender, receiver, message: True

    @property
    def core(self) -> Any:
        return self.world[3].engine.core

    def block(self, parent: Header, author: int, text: bytes) -> Block:
        """Build a block on the chain of replica 0."""
        chain, world = self.world[0].chain, self.world
        world.submitted[text] = None
        chain.submit(text)
        return chain.build(parent, Draft(timestamp=parent.timestamp, extra_data=world.ids[author]))

    def tell(self, *messages: Any) -> None:
        for message in messages:
            self.world[3].handle(Received(self.world.now, self.world.ids[1], message))

    def bring(self, block: Block) -> None:
        self.world[3].handle(BlockReceived(self.world.now, self.world.ids[1], block, b""))

    def propose(self, view: int, block: Block) -> None:
        core = self.world[view].engine.core
        self.tell(PrePrepare.of(core.own_prepare(view, block.number, block.hash, view), block.header, block))

    def votes(self, phase: str, view: int, block: Block) -> list[Any]:
        """Return the votes of the three other replicas."""
        cores = [self.world[place].engine.core for place in OTHERS]
        return [getattr(core, f"own_{phase}")(view, block.number, block.hash, core.me) for core in cores]

    def certificate(self, phase: str, view: int, block: Block) -> Certificate:
        signed = tuple(vote.signed for vote in self.votes(phase, view, block))
        return Certificate(self.core.statement(view, block.number, block.hash), signed)

    def committed(self, view: int, block: Block) -> Committed:
        codec = self.core.codec
        proof = codec.encode_finality(*self.certificate("commit", view, block), ())
        return Committed(block.header, proof, codec.finality_claims(block.header, proof), block)

    def new_view(self, view: int, *prepared: Certificate | None) -> None:
        """Deliver a NEW-VIEW whose VIEW-CHANGEs carry these prepared certificates."""
        cores = [self.world[place].engine.core for place in OTHERS]
        changes = [core.own_view_change(view, None, best, core.me) for core, best in zip(cores, prepared, strict=True)]
        self.tell(self.world[view].engine.core.own_new_view(view, tuple(changes)))

    def restart(self) -> None:
        self.world.crash(3)
        self.world.restart(3)


def test_pbft_restarted_replica_does_not_vote_for_late_conflicting_base() -> None:
    """PBFT-15: the liar gave others another base, on which they committed."""
    script = Script()
    first = script.block(script.world.genesis, 0, b"first")
    hidden = script.block(first.header, 0, b"hidden")
    script.propose(0, first)
    script.tell(*script.votes("commit", 0, first))
    script.new_view(1, None, script.certificate("prepare", 0, hidden), None)
    script.tell(script.committed(1, first))
    other = script.block(first.header, 1, b"other")
    script.propose(1, other)
    assert script.core.tip == other.header
    script.restart()
    script.world[3].engine.core.want(hidden.hash, script.world.ids[0])
    script.bring(hidden)
    assert script.world[3].chain.header(hidden.hash)
    assert script.core.tip == other.header


def test_pbft_replicas_without_records_resume_in_view_of_last_block() -> None:
    """An observer's database was copied to all replicas. In view 0 their base is genesis, and it would be in every
    later view, since nothing is prepared."""
    world = World(checkers=())  # replicas without their records may contradict earlier votes
    world.submit(b"first")
    world.run_for(100)
    world.crash(0)
    world.submit(b"second")
    assert world.run_until(lambda: all(replica.height == 2 for replica in world.alive), 3_000)
    for place in (1, 2, 3):
        world[place].crash(len(world[place].disk.journal))
        world[place].disk.records.clear()
    world.run_for(100)
    for place in (1, 2, 3):
        world.restart(place)
    world.submit(b"third")
    assert world.run_until(lambda: all(replica.height == 3 for replica in world.alive), 5_000)


def test_a_liar_cannot_hold_up_the_chain_with_a_certificate_whose_block_only_it_still_has() -> None:
    """Only the liar saw block 1 prepared, and it withheld that in the next view. Then the others restart."""
    world = World(liars=[3], seed=2)
    world.drops = lambda sender, receiver, message: (
        (message.kind == "prepare" and receiver.place != 3) or message.kind in ("commit", "status")
    )
    world.submit(b"pay bob")
    assert world.run_until(lambda: world[3].engine.core.prepared is not None, 100)
    world.drops = lambda sender, receiver, message: message.kind == "prepare" or 3 in (sender.place, receiver.place)
    assert world.run_until(lambda: all(world[place].engine.core.new_view for place in (0, 1, 2)), 5_000)
    for place in (0, 1, 2):
        world.crash(place)
        world.restart(place)
    world.withhold("prepare", "new-view")
    world.submit(b"pay bob")
    assert world.run_until(lambda: all(world[place].view == 2 for place in (0, 1, 2)), 5_000)

    def hides(sender: Any, receiver: Any, message: Any) -> bool:
        """It is the first to speak, and gives no block away."""
        world.delay = (1, 1) if sender.place == 3 else (10, 10)
        return sender.place == 3 and message.kind in ("sync", "pre-prepare", "committed")

    world.drops = hides
    assert world.run_until(lambda: world.included_everywhere([b"pay bob"]), 5_000)
    assert {replica.view for replica in world.replicas} == {2}
    assert not any(replica.engine.core.wanted for replica in world.replicas)


def test_pbft_replica_with_copied_database_sends_its_own_view_change() -> None:
    """In the middle of a view change, when each has its own VIEW-CHANGE on disk."""
    world = World()
    world.withhold("new-view", "status")
    world.crash(0)
    world.submit(b"pay bob")
    assert world.run_until(lambda: not any(replica.engine.core.active for replica in world.alive), 5_000)
    world.crash(1)
    world.crash(2)
    world[2].disk = deepcopy(world[1].disk)
    world.run_for(20)
    world.restart(1)
    world.restart(2)
    world.heal()
    world.submit(b"pay bob")
    assert world.run_until(lambda: world.included_everywhere([b"pay bob"]), 200)
    assert not world.accusations


@pytest.mark.parametrize("shown", [None, "ancestor", "abandoned"])
def test_view_continues_from_the_final_block_if_its_view_changes_show_only_lower_ones(shown: str | None) -> None:
    """PBFT-77: the others have lost their records, and the liar shows an old certificate or none."""
    script = Script()
    old = {name: script.block(script.core.final, 0, name.encode()) for name in ("ancestor", "abandoned")}
    final = script.block(old["ancestor"].header, 0, b"final")
    script.tell(script.committed(0, old["ancestor"]), script.committed(0, final))
    script.new_view(2, None, shown and script.certificate("prepare", 0, old[shown]), None)
    script.restart()
    following = script.block(final.header, 2, b"following")
    script.propose(2, following)
    assert script.core.voted == {2: final.hash, 3: following.hash}
