"""Engine exam (conformance test): a run through several outages, in each of which one class of messages is lost.

Engines then time out, change leaders and send their locks. The chain must grow again after each outage, which exposes a
timer that is not restarted. Later checks use the messages and histories of this run, and the helpers at the end of this
file. A *world* is a simulated network of engines. A *claim* is a signature in a message, with its author.
"""

from collections.abc import Callable, Collection, Iterator
from functools import partial

from raclette.engine.effects import Broadcast, Effect, Publish, Send
from raclette.engine.message import Message, carries_block
from raclette.exams.engine.world import ExamWorld, RecordedReplica
from raclette.sim.harness.replica import Replica

# Blocks before the first outage, so that there are checkpoints and locks.
WARM_UP_BLOCKS = 5
# An outage lasts OUTAGE_EVENTS events, enough for a timeout or two. At most PHASES_MAX kinds of votes get an outage of
# their own.
OUTAGE_EVENTS, PHASES_MAX = 300, 3
# After an outage, a transaction must be executed within RECOVERY_EVENTS events; most engines need about 100. Block
# sync runs after every SYNC_EVENTS events.
RECOVERY_EVENTS, SYNC_EVENTS = 20_000, 400
# Range of message delays in ms, so that replicas see different orders.
DELAY_MS = (1, 10)


def run_outages(world: ExamWorld) -> str:
    """Run a fresh world through the outages; return the name of the one that halted its chain, or "" if none did."""
    world.delay = DELAY_MS
    world.start_now()
    if not all(_submit_and_wait(world, b"before %d" % number) for number in range(WARM_UP_BLOCKS)):
        return "the start"
    # The kinds of single votes, such as prepare and commit, in the order of their first use.
    phases = dict.fromkeys(
        message.kind for _, message in world.sent if _is_vote(message) and len(message.claims()) == 1
    )
    # By description: whether a message is dropped. `place` is a replica's index.
    outages: dict[str, Callable[[Replica, Replica, Message], bool]] = {
        **{f"the loss of {kind} messages": partial(_is_of_kind, kind) for kind in list(phases)[:PHASES_MAX]},
        "the loss of proposals": lambda sender, receiver, message: carries_block(message),
        "the loss of all votes": lambda sender, receiver, message: _is_vote(message),
        "the silence of one replica": lambda sender, receiver, message: sender.place == 0,
    }
    for name, drops in outages.items():
        world.drops = drops
        world.submit(b"during " + name.encode())
        world.run_actions(OUTAGE_EVENTS)  # an action is one event of the simulation
        world.heal()
        if not _submit_and_wait(world, b"after " + name.encode()):
            return name
    return ""


def _is_vote(message: Message) -> bool:
    return bool(message.claims()) and not carries_block(message)


def _is_of_kind(kind: str, sender: Replica, receiver: Replica, message: Message) -> bool:
    return message.kind == kind


def _submit_and_wait(world: ExamWorld, transaction: bytes) -> bool:
    """Submit a transaction and run, with periodic block sync; return whether all replicas include it in time."""
    world.submit(transaction)
    for _ in range(0, RECOVERY_EVENTS, SYNC_EVENTS):
        if world.run_actions(SYNC_EVENTS, lambda: world.included_everywhere([transaction])):
            return True
        world.sync()
    return False


class NewSignatures:
    """Filter of one node's effects for the messages with a signature of its own that it has not sent before.

    `already_sent` holds its signatures that were already sent, and `newly_signed` adds to it.
    """

    def __init__(self, node_id: bytes, already_sent: Collection[bytes] = ()) -> None:
        self._node_id = node_id
        self.already_sent = set(already_sent)

    def newly_signed(self, effect: Effect) -> Message | None:
        """Return the message that this effect sends, if it holds a new signature."""
        if not isinstance(effect, Broadcast | Publish | Send):
            return None
        own = {claim.signature for claim in effect.message.claims() if claim.author == self._node_id}
        if own <= self.already_sent:
            return None
        self.already_sent |= own
        return effect.message


def signed_steps(replica: RecordedReplica) -> Iterator[list[Message]]:
    """Yield, for each step of a replica's history, the messages with new signatures of its own."""
    signatures = NewSignatures(replica.node_id)
    for step in replica.history:
        yield [message for effect in step.effects if (message := signatures.newly_signed(effect)) is not None]
