"""Conformance test (exam) of a consensus engine: its decisions do not depend on message order.

The messages of a finished run are replayed to a new node, once as they were sent and then in awkward orders, such as
children before parents or votes before blocks. What must stay the same depends on the protocol:

- If it finalises by quorum (`needs_certificate`), the same blocks must become final: `_check_final`.
- If it follows the heaviest branch, the head must be the same or of equal weight: `_check_heads`.

A *world* is a simulated network: `world[i]` is replica i, an engine with its chain, and `world.sent` has the messages
sent. A message's `claims()` are its signatures. `fail_requirement` raises, with a text that says what should have held.
"""

from collections.abc import Sequence

from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.effects import Fetch
from raclette.engine.events import Started
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, author_of, carries_block
from raclette.exams.engine.crashes import snapshot_before
from raclette.exams.engine.world import ExamWorld, fail_requirement
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.harness.replica import Replica

# (sender, message)
type SentMessage = tuple[bytes, Message]

MESSAGES = 250  # the most messages replayed per world
# The limit if they are all unsigned blocks, which must fit into an engine's pool of blocks with unknown parents.
UNSIGNED_BLOCKS = 40
AFTERWARDS_NS = 2 * SECOND  # how long the new node runs on after a replay
REPLAY_EVENTS = 2_000  # the most events in one call of `run_past`
# The replica whose chain stands for a recorded run. Replica 0 cannot, since it is the faulty one in `degraded`.
_REFERENCE_REPLICA = 1
# `_replay_with_delays` moves each message back by fewer than this many positions.
DELAY_POSITIONS = 40
# The lag of the slow clock. To that node, blocks seem further ahead than any protocol allows.
BEHIND_NS = 100_000 * SECOND
# Time between two replayed messages.
STEP_NS = MILLISECOND // 10
# A node id that belongs to no validator.
NON_MEMBER = bytes((0xF0,)) * 32


class _Replay(ExamWorld):
    """A world whose last replica is the new `node`; the others only serve the chains of the `recorded` worlds.

    It inherits the replicas (`instances`), the clock `now` (ns), the random source `rng`, the engines' `accusations`
    and the event queue: `at(delay, action)` schedules an action. The base class calls `fetch` for each block request.
    """

    # While this is False, block requests wait in `unanswered`.
    serves_blocks = True

    def __init__(self, recorded: Sequence[ExamWorld], *, clock_lag_ns: int = 0) -> None:
        """Start the new node with a clock that is `clock_lag_ns` ns slow."""
        first = recorded[0]
        super().__init__(
            first.factory,
            first.parameters,
            seed=1,
            sealer=lambda header, target: None,  # mining never succeeds
            roll=lambda ids: first.roll,  # the validator registry
            engines=len(first.ids),
        )
        self.unanswered: list[Fetch] = []
        self.now = self.start_time = max(world.now for world in recorded) - clock_lag_ns
        self.node = self[-1]
        needs_certificate = first[0].engine.needs_certificate
        for index, replica in enumerate(self.instances[:-1]):
            # The serving replicas take the recorded worlds in turn, so that each world's branch can be fetched.
            chain = recorded[index % len(recorded)][_REFERENCE_REPLICA].chain
            # Serve blocks without certificates, so that the messages must decide.
            replica.chain = chain.as_of(chain.head, chain.finalized, certificates={}) if needs_certificate else chain
        if not needs_certificate:
            # Use a non-member, whose own votes cannot affect the result.
            self.node.node_id = NON_MEMBER
        # The new node only listens: a silent node's messages are dropped.
        self.silent, self.silent_from = self.node.node_id, self.now
        self.node.boot(self.new_chain(), records={})  # an empty disk
        self.node.handle(Started(self.now))

    def fetch(self, replica: Replica, effect: Fetch) -> None:
        if self.serves_blocks:
            super().fetch(replica, effect)
        else:
            self.unanswered.append(effect)

    def start_serving_blocks(self) -> None:
        """Answer the pending and all future `Fetch` requests."""
        self.serves_blocks = True
        for effect in self.unanswered:
            self.fetch(self.node, effect)

    def replay(self, messages: Sequence[SentMessage]) -> None:
        """Deliver the messages to the new node in order, except those that were sent under its own id."""
        for index, (sender, message) in enumerate(messages):
            if sender != self.node.node_id:
                # Replica 0 carries each message, but the node sees it as coming from the recorded sender.
                self.at(index * STEP_NS, self.arrival(self[0], self.node, message, sender))
        self.run_past(len(messages) * STEP_NS)

    def shuffled(self, messages: Sequence[SentMessage]) -> list[SentMessage]:
        """Return the messages in random order."""
        return sorted(messages, key=lambda _: self.rng.next64())

    def run_past(self, duration: int = AFTERWARDS_NS) -> _Replay:
        """Run up to the first event after `duration` ns, or for `REPLAY_EVENTS` events; return this world."""
        end = self.now + duration
        self.run_actions(REPLAY_EVENTS, lambda: self.now > end)
        return self

    def restart_node(self) -> None:
        """Restart the new node from its disk and check that its head is not lighter."""
        node = self.node
        snapshot_before(node, self.now + 1).restore(node)  # `+ 1` includes the events of this instant
        old_head = node.chain.head
        node.handle(Started(self.now))
        old_weight = _branch_weight(node.engine, node.chain, old_head)
        new_weight = _branch_weight(node.engine, node.chain, node.chain.head)
        if new_weight < old_weight:
            fail_requirement(
                f"after a restart the head is not lighter than before: {new_weight} instead of {old_weight}"
            )


def check_orders(normal: ExamWorld, degraded: ExamWorld) -> None:
    """Check two finished worlds: one without faults, and one whose replica 0 fell silent. Raises InvariantBroken."""
    if normal[0].engine.needs_certificate:
        # With faults, progress depends on retransmissions, so a replay of `degraded` need not reach any height.
        _check_final(normal, requires_progress=True)
        _check_final(degraded, requires_progress=False)
    elif any(message.claims() for _, message in normal.sent):
        # Heaviest branch, with signatures. Mixing the two worlds would make the signers equivocate.
        for recorded in (normal, degraded):
            _check_heads([recorded], recorded.sent[:MESSAGES])
    else:
        # Heaviest branch, unsigned. The two worlds' blocks form competing branches, the first one longer.
        _check_heads([normal, degraded], normal.sent[:UNSIGNED_BLOCKS] + degraded.sent[: UNSIGNED_BLOCKS // 2])


def _check_final(recorded: ExamWorld, *, requires_progress: bool) -> None:
    """Check that no order finalises other blocks than the recorded run did.

    With `requires_progress`, each order must also finalise at least half as many blocks as the original order.
    """
    messages = _without_quorum_proofs(recorded.sent[:MESSAGES])
    reference = recorded[_REFERENCE_REPLICA].chain
    expected = _replay_in_order([recorded], messages).node.chain.finalized.number
    for order, replay in (
        ("backwards", _replay_backwards),
        ("with a restart", _replay_with_restart),
        ("to a node with a slow clock", _replay_with_slow_clock),
    ):
        chain = replay([recorded], messages).node.chain
        reached = chain.finalized.number
        for number in range(1, min(reached, reference.finalized.number) + 1):
            if chain.canonical(number) != reference.canonical(number):
                fail_requirement(
                    f"the same blocks are final in any message order: block {number} differs (delivery: {order})"
                )
        if requires_progress and 2 * reached < expected:
            fail_requirement(
                f"the same votes decide in any message order: "
                f"{reached} blocks are final instead of {expected} (delivery: {order})"
            )


def _check_heads(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> None:
    """Check that every order leads to the head of the original order, or to a head of equal weight."""
    reference = _replay_in_order(recorded, messages).node
    for order, replay in (
        ("backwards", _replay_backwards),
        ("shuffled, and twice", _replay_shuffled_twice),
        ("with a restart", _replay_with_restart),
        ("the last third first, with a restart", _replay_lighter_branch_first),
        ("a little late", _replay_with_delays),
        ("blocks first", _replay_blocks_first),
        ("to a node with a slow clock", _replay_with_slow_clock),
    ):
        other = replay(recorded, messages).node
        weight = _branch_weight(other.engine, other.chain, other.chain.head)
        expected = _branch_weight(reference.engine, reference.chain, reference.chain.head)
        if other.chain.head != reference.chain.head and weight != expected:
            fail_requirement(
                f"the same blocks and votes lead to the same head in any message order: the head has "
                f"weight {weight} instead of {expected} (delivery: {order})"
            )


# --- orders -----------------------------------------------------------------------------------------------------------


def _replay_in_order(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> _Replay:
    world = _Replay(recorded)
    world.replay(messages)
    return world.run_past()


def _replay_backwards(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> _Replay:
    """Deliver the messages in reverse, and answer block requests only afterwards."""
    world = _Replay(recorded)
    world.serves_blocks = False
    world.replay(messages[::-1])
    world.start_serving_blocks()
    if any(message.claims() for _, message in messages):
        # An engine may buffer only a few votes for blocks that it lacks, so deliver the messages again.
        world.replay(messages)
    return world.run_past()


def _replay_shuffled_twice(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> _Replay:
    world = _Replay(recorded)
    for _ in range(2):
        world.replay(world.shuffled(messages))
    return world.run_past()


def _without_quorum_proofs(messages: Sequence[SentMessage]) -> list[SentMessage]:
    """Drop quorum proofs (several signers, no single author), so that the receiver must count votes itself."""
    return [
        (sender, message)
        for sender, message in messages
        if author_of(message) is not None or len({claim.author for claim in message.claims()}) < 2
    ]


def _replay_with_delays(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> _Replay:
    """Deliver each message once, slightly reordered and without quorum proofs."""
    world = _Replay(recorded)
    without_proofs = _without_quorum_proofs(messages)
    order = sorted(range(len(without_proofs)), key=lambda index: index + world.rng.below(DELAY_POSITIONS))
    world.replay([without_proofs[index] for index in order])
    return world.run_past()


def _replay_blocks_first(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> _Replay:
    """Deliver the blocks without certificates, then all other messages in reverse."""
    world = _Replay(recorded)
    blocks = {message.header.hash: message.block for _, message in messages if carries_block(message)}
    # A message's `block` is None if no body is attached.
    for block in sorted(filter(None, blocks.values()), key=lambda block: block.number):
        world.give_block(world.node, world[0].node_id, block, certificate=b"")
    world.replay([(sender, message) for sender, message in messages[::-1] if not carries_block(message)])
    return world.run_past()


def _replay_with_slow_clock(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> _Replay:
    """Deliver everything to a node with a slow clock, then again after correcting the clock."""
    world = _Replay(recorded, clock_lag_ns=BEHIND_NS)
    world.replay(messages)
    if world.accusations:
        fail_requirement("a node with a slow clock accuses no peer")
    world.start_time = max(finished.now for finished in recorded)  # the correct time
    world.skip_to(world.start_time)
    world.replay(messages)
    return world.run_past()


def _replay_with_restart(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> _Replay:
    """Deliver a random half of the messages, restart the node, and deliver all in random order."""
    world = _Replay(recorded)
    world.replay(world.shuffled(messages)[len(messages) // 2 :])
    world.restart_node()
    world.replay(world.shuffled(messages))
    return world.run_past()


def _replay_lighter_branch_first(recorded: Sequence[ExamWorld], messages: Sequence[SentMessage]) -> _Replay:
    """Deliver the lighter branch, restart the node, and deliver all, so that it must switch branches."""
    world = _Replay(recorded)
    # With one recorded world, this only delivers the last messages first.
    # Where `check_orders` joins two branches, the last third of the messages is the shorter one.
    world.replay(messages[2 * len(messages) // 3 :])
    world.restart_node()
    world.replay(messages)
    return world.run_past()


def _branch_weight(engine: Engine, chain: LightChain, head: Header) -> int:
    """Return the summed fork-choice weight of the branch that ends at `head`."""
    total = 0
    header: Header | None = head
    while header is not None and header.number > chain.genesis.number:
        total += engine.weight(header)
        header = chain.header(header.parent_hash)
    return total


__all__ = ["check_orders"]
