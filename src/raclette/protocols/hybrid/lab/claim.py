"""Run-time check of the assumptions under which `hybrid` claims its guarantees.

`hybrid` is safe only with high probability, so a random run can violate an invariant without any bug. This monitor
recognises such runs, so that they are not reported as failures.

There are two chains. The proof-of-work *snail chain* gives its miners the *seats* (votes) of a committee, which orders
the *log*, the chain of transactions, for one term or *day*. A day that fails to end is *cut* (its members stop
signing), and `patience` snail blocks later *closed by force* at the highest log block that miners have recorded.
The assumptions of spec/hybrid.md (rules HYB-n) follow, each under the `reason` that names its failure:

- "unstable": honest nodes agree on every *stable* snail block, one that is `stable_depth` - 1 deep. A long partition
  breaks that.
- "seats": less than a third of every committee's seats belong to Byzantine nodes (*liars*).
- "late": what an honest node publishes reaches every honest miner within `patience` snail blocks. This matters only if
  a day is closed by force. Whether the receivers accept and record it is left to the invariants.
- "run": liars do not mine all blocks from a cut to its closing, which would let them record nothing. This is assumed
  only if the run's `patience` is below that of `new_depths`.

After an assumption fails, the checkers that depend on it report nothing more. The hunt (randomised testing) counts such
runs by reason, and draws parameters that keep them rare.

Of the simulated network, `world.instances` are all replicas, `world.replicas` the honest ones, and `world.alive` the
honest ones that are up. A replica's `place` is its index in `instances`, and its `height` that of its final log block.
A block's `number` is its height: in the snail chain for a `Branch`, otherwise in the log.
"""

from collections.abc import Set
from itertools import islice

from raclette.chain.block import Block
from raclette.engine.effects import Effect, Publish
from raclette.engine.events import BlockReceived, Event, Received, Started
from raclette.engine.message import Message
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.lab.reference import Branch, Reference
from raclette.protocols.hybrid.messages import Logged
from raclette.protocols.hybrid.parameters import Parameters
from raclette.sim.harness.world import Checker, Replica


def new_depths() -> dict[str, int]:
    """Return the `stable_depth` and `patience` that a newly created network gets unless its operator chooses others."""
    written = Parameters.written_out({})
    return {name: written.get(name, Parameters.model_fields[name].default) for name in ("stable_depth", "patience")}


class AssumptionMonitor(Checker):
    """Monitor of the assumptions. It reports no violation itself, and must run before the checkers that read `holds`.

    The simulator calls `after` for each event of any replica, `said` when an honest one sends a message, and
    `finalized` when it finalises a log block. Other checkers judge in all three hooks, so each updates the verdict.

    `broken` describes the first failed assumption and `reason` names it in one word; both are empty while all hold.
    """

    shared = True  # one object watches all nodes of a run

    def __init__(self) -> None:
        self.broken = self.reason = ""
        self.forced = 0  # the number of the latest day that was closed by force; 0 if none
        self.rotations = 0  # the number of days whose end is stable at some honest replica
        self.reference = Reference()  # computes days and seats from snail blocks, independently of the engine
        # Hashes of the log blocks that the checker `Days` has seen. It keeps them here to share them between nodes.
        self.final_blocks: set[bytes] = set()
        # place -> hash of its snail head at the last check.
        self._heads: dict[int, bytes] = {}
        # place -> its highest stable snail block at the last check.
        self._stable: dict[int, Branch] = {}
        # Log blocks that an honest replica has published and that are not final everywhere yet: hash -> (block's
        # number, publisher's snail height at that time).
        self._published: dict[bytes, tuple[int, int]] = {}
        # place -> the network's snail height at the replica's last start. It need not have received earlier messages.
        self._height_at_start: dict[int, int] = {}
        # place -> number of the highest log block that reached the replica with its proof, accepted or not. That one
        # suffices, since a day is never closed below a recorded block.
        self._highest_received: dict[int, int] = {}
        self._final_heights: dict[int, int] = {}  # place -> its greatest final log height
        self._late_delivery = ""  # describes a delivery that took too long; empty if none did

    @property
    def holds(self) -> bool:
        """Whether all assumptions still hold."""
        return not self.broken

    def head_of(self, replica: Replica) -> Branch:
        """Return the replica's snail head, as the reference model evaluates it.

        A `Branch` is a snail block with the state that follows from it. `at(height)` returns an ancestor, and `stable`
        is the highest stable one. `days` has the committees from day 1 on, and `ends` an entry for each ended day.
        """
        return self.reference.head_of(replica.engine, replica.world.parameters)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Record the log blocks that the replica received or published in this event, then check the assumptions."""
        if isinstance(event, Received) and isinstance(event.message, Logged):  # a log block with its proof
            self._note_received(replica, event.message.header.number)
        elif isinstance(event, BlockReceived) and event.certificate:
            self._note_received(replica, event.block.number)
        elif isinstance(event, Started):
            self._height_at_start[replica.place] = max(
                (self.head_of(one).number for one in replica.world.alive), default=0
            )
        for effect in effects:
            if replica.honest and isinstance(effect, Publish) and isinstance(effect.message, Logged):
                header = effect.message.header
                self._note_received(replica, header.number)
                self._published.setdefault(header.hash, (header.number, self.head_of(replica).number))
        self._check_assumptions(replica)

    def _note_received(self, replica: Replica, number: int) -> None:
        self._highest_received[replica.place] = max(number, self._highest_received.get(replica.place, 0))

    def _note_broken(self, reason: str, detail: str) -> None:
        if not self.broken:
            self.reason, self.broken = reason, detail

    def said(self, replica: Replica, message: Message) -> None:
        """Update the verdict before other checkers judge the message."""
        self._check_assumptions(replica)

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        self._check_assumptions(replica)

    def _check_assumptions(self, replica: Replica) -> None:
        """Update the assumptions before other checkers judge the replica's last event."""
        if not replica.honest or self.broken or not replica.up:
            return
        head = self.head_of(replica)
        self._final_heights[replica.place] = max(replica.height, self._final_heights.get(replica.place, 0))
        if self._heads.get(replica.place) == head.hash:
            return  # the checks below run once for each new snail head
        self._heads[replica.place] = head.hash
        self._check_stable(replica, head)
        self._check_deliveries(replica, head)
        self._check_days(replica, head.stable)

    def _check_stable(self, replica: Replica, head: Branch) -> None:
        """Check that the stable prefix is unchanged, and equal at all replicas that have it that deep."""
        before = self._stable.get(replica.place)
        # The model has one object for each snail block, so `is` compares blocks.
        if before is not None and before.number <= head.number and head.at(before.number) is not before:
            self._note_broken("unstable", f"{replica.name} left a stable snail block {before.number}")
        stable = head.stable
        if not stable.number:  # only genesis is stable so far
            return
        self._stable[replica.place] = stable
        for other in replica.world.alive:  # the honest replicas that are up
            theirs = self.head_of(other).stable
            if theirs.number >= stable.number and theirs.at(stable.number) is not stable:
                detail = f"{replica.name} and {other.name} disagree about the stable snail block {stable.number}"
                self._note_broken("unstable", detail)

    def _check_deliveries(self, replica: Replica, head: Branch) -> None:
        """Check that published blocks reached this replica in time, and that no replica lags far behind.

        A failure is only noted in `_late_delivery`. It breaks an assumption once a day is closed by force.
        """
        if self._late_delivery:
            return
        patience: int = replica.world.parameters["patience"]
        honest_replicas = replica.world.replicas
        final_height = replica.height
        highest_received = self._highest_received.get(replica.place, 0)
        for block_hash, (number, published_at) in list(self._published.items()):
            if all(self._final_heights.get(other.place, 0) >= number for other in honest_replicas):
                del self._published[block_hash]
            elif number <= highest_received or published_at <= self._height_at_start.get(replica.place, 0):
                # The replica has received this block or a higher one, or has started since it was published.
                continue
            elif number > final_height and head.number >= published_at + patience:
                self._late_delivery = f"{replica.name} has not heard of block {number}"
        for other in replica.world.alive:
            # A replica whose clock is far behind lags because it refuses new blocks as future-dated. The protocol must
            # stay safe then (HYB-18), so that lag breaks no assumption.
            is_clock_behind = other.skew < -replica.world.parameters["future_limit_s"] * SECOND
            # A restarted replica gets `patience` blocks from its start to catch up.
            other_height = max(self.head_of(other).number, self._height_at_start.get(other.place, 0))
            if head.number - other_height > patience and not is_clock_behind:
                self._late_delivery = f"{other.name} has not heard of the last {patience} snail blocks"

    def _check_days(self, replica: Replica, stable: Branch) -> None:
        """Check the seats of the days that have not ended, and the circumstances of a closing by force."""
        world = replica.world
        # Count every seat that is not an honest node's as Byzantine, since a liar may mine under any node id.
        liar_ids = {world.ids[index] for index in world.liars}
        honest_ids = {one.node_id for one in world.instances} - liar_ids
        open_days = stable.days[len(stable.ends) :]
        for day in open_days:
            if day.has_third(set(day.seats) - honest_ids):  # `seats` has the node id of each seat's owner
                self._note_broken("seats", f"too many seats of day {day.number} lie")
        self.rotations = max(self.rotations, len(stable.ends))
        if stable.ends and stable.ends[-1].forced:
            self.forced = max(self.forced, len(stable.ends))
            self._check_miners(replica, stable, honest_ids)
        if self.forced and self._late_delivery:
            self._note_broken("late", f"a day was closed by force while {self._late_delivery}")

    def _check_miners(self, replica: Replica, stable: Branch, honest: Set[bytes]) -> None:
        """Check that an honest node mined one of the snail blocks between the last cut and its closing.

        With the `patience` of a new genesis or more, the protocol must survive such luck, so it excuses nothing.
        """
        patience = replica.world.parameters["patience"]
        closed_day = len(stable.ends)
        if patience >= new_depths()["patience"]:
            return
        closing = stable.at(stable.cut_height(closed_day) + patience)
        cut_to_closing = islice(closing.downwards(), patience)  # that block and its ancestors above the cut
        # A snail block's `claim` is the record that names its miner. Only genesis has no `body`.
        if honest.isdisjoint(branch.body.claim.node_id for branch in cut_to_closing if branch.body is not None):
            self._note_broken(
                "run", f"a day was closed by force after liars had mined {patience} snail blocks in a row"
            )
