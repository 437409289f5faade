"""Engine exam: decisions do not depend on message order.

The recorded messages are replayed to a new node in several orders: parents after children, votes before or long after
their blocks, duplicated, with a restart, and with a slow clock. Heaviest-branch protocols must reach the same head or
one of equal weight; protocols with finality must finalise the same blocks.

A *world* is a simulated network of engines. `normal` has run without faults, and `degraded` with one engine that stops
sending. An engine with `needs_certificate` finalises by quorum. `claims()` are a message's signatures.
"""

from collections.abc import Sequence
from typing import TypeAlias

from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.effects import Fetch
from raclette.engine.events import Started
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, author_of, carries_block
from raclette.exams.engine.crashes import snapshot_before
from raclette.exams.engine.world import ExamWorld, fail
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.harness.replica import Replica

# (sender, message)
Said: TypeAlias = tuple[bytes, Message]

# Messages replayed per world. Where they are all unsigned blocks, BLOCKS applies, so that they fit into an engine's
# pool of blocks with unknown parents.
MESSAGES, BLOCKS = 250, 40
# Time and events for which the new node runs afterwards.
AFTERWARDS_NS, EVENTS = 2 * SECOND, 2_000
# Most positions by which a message is delayed.
LATE = 40
# The lag of the slow clock. To that node, blocks seem further ahead than any protocol allows.
BEHIND_NS = 100_000 * SECOND
# Time between two replayed messages.
STEP_NS = MILLISECOND // 10
NON_MEMBER = bytes((0xF0,)) * 32


class _Replay(ExamWorld):
    """A world whose last engine is the new node; the others only serve the chains of the `recorded` worlds."""

    # While this is False, block requests wait in `unanswered`.
    answers = True

    def __init__(self, recorded: Sequence[ExamWorld], *, behind: int = 0) -> None:
        """Start the new node with a clock that is `behind` ns slow."""
        first = recorded[0]
        super().__init__(
            first.factory,
            first.parameters,
            seed=1,
            sealer=lambda header, target: None,  # mining never succeeds
            roll=lambda ids: first.roll,
            engines=len(first.ids),
        )
        self.unanswered: list[Fetch] = []
        self.now = self.start_time = max(world.now for world in recorded) - behind
        self.node, needs_certificate = self[-1], first[0].engine.needs_certificate
        for index, replica in enumerate(self.instances[:-1]):
            chain = recorded[index % len(recorded)][1].chain
            # Serve blocks without certificates, so that the messages must decide.
            replica.chain = chain.as_of(chain.head, chain.finalized, certificates={}) if needs_certificate else chain
        if not needs_certificate:
            # Use a non-member, whose own votes cannot affect the result.
            self.node.node_id = NON_MEMBER
        # The new node only listens: a silent node's messages are dropped.
        self.silent, self.silent_from = self.node.node_id, self.now
        self.node.boot(self.new_chain(), records={})
        self.node.handle(Started(self.now))

    def fetch(self, replica: Replica, effect: Fetch) -> None:
        if self.answers:
            super().fetch(replica, effect)
        else:
            self.unanswered.append(effect)

    def answer(self) -> None:
        """Answer the pending and all future `Fetch` requests."""
        self.answers = True
        for effect in self.unanswered:
            self.fetch(self.node, effect)

    def replay(self, said: Sequence[Said]) -> None:
        """Deliver the messages in order."""
        for index, (author, message) in enumerate(said):
            if author != self.node.node_id:
                self.at(index * STEP_NS, self.arrival(self[0], self.node, message, author))
        self.run_past(len(said) * STEP_NS)

    def mixed(self, said: Sequence[Said]) -> list[Said]:
        """Return the messages in random order."""
        return sorted(said, key=lambda _: self.rng.next64())

    def run_past(self, duration: int = AFTERWARDS_NS) -> "_Replay":
        """Run up to the first event after `duration` ns."""
        end = self.now + duration
        self.run_actions(EVENTS, lambda: self.now > end)
        return self

    def restart_node(self) -> None:
        """Restart the new node from its disk and check that its head is not lighter."""
        node = self.node
        snapshot_before(node, self.now + 1).restore(node)
        before = node.chain.head
        node.handle(Started(self.now))
        weights = [_weight(node.engine, node.chain, head) for head in (before, node.chain.head)]
        if weights[1] < weights[0]:
            fail(f"after a restart the head is not lighter than before: {weights[1]} instead of {weights[0]}")


def check_orders(normal: ExamWorld, degraded: ExamWorld) -> None:
    """Run the order checks on two finished worlds. Raises InvariantBroken."""
    if normal[0].engine.needs_certificate:
        # With faults, progress depends on retransmissions, so a replay of `degraded` need not reach any height.
        _check_final(normal, are_all_decided=True)
        _check_final(degraded, are_all_decided=False)
    elif any(message.claims() for _, message in normal.sent):
        # Mixing the two worlds would make the signers equivocate.
        for recorded in (normal, degraded):
            _check_heads([recorded], recorded.sent[:MESSAGES])
    else:
        # Two branches, one longer than the other.
        _check_heads([normal, degraded], normal.sent[:BLOCKS] + degraded.sent[: BLOCKS // 2])


def _check_final(recorded: ExamWorld, *, are_all_decided: bool) -> None:
    """Check that no order finalises other blocks than the recorded run did.

    With `are_all_decided`, each order must also finalise at least half as many blocks as the original order.
    """
    messages, reference = _without_proofs(recorded.sent[:MESSAGES]), recorded[1].chain
    expected = _in_order([recorded], messages).node.chain.finalized.number
    for order, replay in (
        ("backwards", _backwards),
        ("with a restart", _restarted),
        ("by a clock that was behind", _by_a_slow_clock),
    ):
        chain = replay([recorded], messages).node.chain
        reached = chain.finalized.number
        for number in range(1, min(reached, reference.finalized.number) + 1):
            if chain.canonical(number) != reference.canonical(number):
                fail(f"the same blocks are final in any message order: not block {number}, {order}")
        if are_all_decided and 2 * reached < expected:
            fail(f"the same votes decide in any message order: {order} {reached} blocks, not {expected}")


def _check_heads(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> None:
    reference = _in_order(recorded, messages).node
    for order, replay in (
        ("backwards", _backwards),
        ("mixed, and twice", _twice),
        ("with a restart", _restarted),
        ("the last third first, with a restart", _from_another_branch),
        ("a little late", _late),
        ("blocks first", _blocks_first),
        ("by a clock that was behind", _by_a_slow_clock),
    ):
        other = replay(recorded, messages).node
        weights = [_weight(node.engine, node.chain, node.chain.head) for node in (other, reference)]
        if other.chain.head != reference.chain.head and weights[0] != weights[1]:
            fail(
                f"the same blocks and votes lead to the same head in any message order: {order} to one of "
                f"weight {weights[0]}, not {weights[1]}"
            )


# --- orders -----------------------------------------------------------------------------------------------------------


def _in_order(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> _Replay:
    world = _Replay(recorded)
    world.replay(messages)
    return world.run_past()


def _backwards(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> _Replay:
    """Deliver the messages in reverse, and answer block requests only afterwards."""
    world = _Replay(recorded)
    world.answers = False
    world.replay(messages[::-1])
    world.answer()
    if any(message.claims() for _, message in messages):
        # An engine may buffer only a few votes for blocks that it lacks, so deliver the messages again.
        world.replay(messages)
    return world.run_past()


def _twice(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> _Replay:
    world = _Replay(recorded)
    for _ in range(2):
        world.replay(world.mixed(messages))
    return world.run_past()


def _without_proofs(messages: Sequence[Said]) -> list[Said]:
    """Drop quorum proofs (several signers, no single author), so that the receiver must count votes itself."""
    return [
        entry for entry in messages if author_of(entry[1]) is not None or len({c.author for c in entry[1].claims()}) < 2
    ]


def _late(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> _Replay:
    """Deliver each message once, slightly reordered and without quorum proofs."""
    world = _Replay(recorded)
    without_proofs = _without_proofs(messages)
    order = sorted(range(len(without_proofs)), key=lambda index: index + world.rng.below(LATE))
    world.replay([without_proofs[index] for index in order])
    return world.run_past()


def _blocks_first(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> _Replay:
    """Deliver the blocks without certificates, then all other messages in reverse."""
    world = _Replay(recorded)
    blocks = {message.header.hash: message.block for _, message in messages if carries_block(message)}
    for block in sorted(filter(None, blocks.values()), key=lambda block: block.number):
        world.give_block(world.node, world[0].node_id, block, certificate=b"")
    world.replay([entry for entry in messages[::-1] if not carries_block(entry[1])])
    return world.run_past()


def _by_a_slow_clock(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> _Replay:
    """Deliver everything to a node with a slow clock, then again after correcting the clock."""
    world = _Replay(recorded, behind=BEHIND_NS)
    world.replay(messages)
    if world.accusations:
        fail("a node with a slow clock accuses no peer")
    world.start_time = max(world.now for world in recorded)
    world.skip_to(world.start_time)
    world.replay(messages)
    return world.run_past()


def _restarted(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> _Replay:
    """Deliver half of the messages, restart the node, and deliver all."""
    world = _Replay(recorded)
    world.replay(world.mixed(messages)[len(messages) // 2 :])
    world.restart_node()
    world.replay(world.mixed(messages))
    return world.run_past()


def _from_another_branch(recorded: Sequence[ExamWorld], messages: Sequence[Said]) -> _Replay:
    """Deliver the lighter branch, restart the node, and deliver all, so that it must switch branches."""
    world = _Replay(recorded)
    # Where `check_orders` joins two branches, the last third of the messages is the shorter one.
    world.replay(messages[2 * len(messages) // 3 :])
    world.restart_node()
    world.replay(messages)
    return world.run_past()


def _weight(engine: Engine, chain: LightChain, head: Header) -> int:
    """Return the summed fork-choice weight of the branch that ends at `head`."""
    total = 0
    header: Header | None = head
    while header is not None and header.number > chain.genesis.number:
        total += engine.weight(header)
        header = chain.header(header.parent_hash)
    return total


__all__ = ["check_orders"]
