"""The *steps* of a run of consensus engines, which are its faults and transactions, and their execution.

A randomised test describes a run as a list of steps, which are plain data so that a failure can be saved and replayed.
`StepRunner` applies them to a simulated network of engines (the *world*). Finally the test *heals* the world, which
ends its faults, and checks that the engines make progress.

- Most steps begin at `at` and last for `lasting`, in virtual milliseconds. `lasting` 0 means until healing.
- `MessageFault`, `RoundCut`, `PhaseCut` and `Isolation` select messages, not times. Their `at` has no effect here.

A *member* is an identity, by its index in `world.ids`. A *place* is a replica, by its index in `world.instances`. They
differ where several replicas (twins) share an identity. A *liar* is a Byzantine replica.

Four steps are defined elsewhere. In a `Lie`, a liar replaces its messages, or answers received ones with *retorts*. In
a `Plan` it follows a stateful strategy, and in `Unsolicited` it sends replayed or altered messages. An `Isolation`
delivers certain messages to only one place, and cuts that place off once it has reacted.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from raclette.chain.header import ADDRESS_BYTES
from raclette.engine.message import Message
from raclette.lab.hunt.engines.lies import Liars, Lie, Plan
from raclette.lab.hunt.engines.targeted_isolation import Isolation, Isolations
from raclette.lab.hunt.engines.unasked_messages import Unsolicited
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.world import EngineWorld, Replica


@dataclass(frozen=True, slots=True)
class Submit:
    """Submission of transaction `number` to the places in `to`, paid by the member `payer` (-1: a non-member)."""

    at: int
    number: int
    to: tuple[int, ...]
    payer: int = -1


@dataclass(frozen=True, slots=True)
class Cut:
    """Partition of the network; `groups[place]` is a place's group."""

    at: int
    lasting: int
    groups: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class KindLoss:
    """Loss of all messages of these kinds to the places in `deaf`."""

    at: int
    lasting: int
    kinds: tuple[str, ...]
    deaf: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class LinkFaults:
    """Unreliable links, with `loss` and `duplicates` in percent and delays from `low` to `high` ms."""

    at: int
    lasting: int
    loss: int
    duplicates: int
    low: int
    high: int


@dataclass(frozen=True, slots=True)
class Crash:
    """Crash of a place at `at`, unless `when` or else `within` defers it. It restarts `lasting` ms after the crash."""

    at: int
    lasting: int
    place: int
    within: int = 0  # crash after this many more effects (sends, writes and so on) of its engine
    kept: int = 0  # how many of its unsynced writes survive, oldest first
    wipe: bool = False  # restart with an empty disk
    # Crash after the next send ("word") or finalisation ("final") whose event has more to write or finalise.
    when: str = ""


@dataclass(frozen=True, slots=True)
class Skew:
    """The clock of a place is `ms` ahead (or behind, if negative)."""

    at: int
    lasting: int
    place: int
    ms: int


@dataclass(frozen=True, slots=True)
class MessageFault:
    """Fault of one message: the `nth` of its kind on a link is lost, duplicated, or `ms` late."""

    sender: int
    receiver: int
    message: str  # the message's kind
    nth: int  # from 0
    fate: str  # "lost", "twice" or "late"
    ms: int = 0  # the delay of the late message, or of the duplicate
    at: int = 0


@dataclass(frozen=True, slots=True)
class RoundCut:
    """Partition that applies to the messages of one round (Bano et al., "Twins", OPODIS 2021)."""

    round: int
    groups: tuple[int, ...]
    at: int = 0


@dataclass(frozen=True, slots=True)
class PhaseCut:
    """Loss of one round's messages of these kinds to the places in `deaf`, at heights over `above`.

    Source: Winter et al., "Randomized Testing of Byzantine Fault Tolerant Algorithms", OOPSLA 2023.
    """

    round: int
    kinds: tuple[str, ...]
    deaf: tuple[int, ...]
    above: int = 0
    at: int = 0

    def hits(self, receiver: int, message: Message) -> bool:
        """Return whether this message of the round is lost to `receiver`; `above` spares none that lacks a height."""
        if receiver not in self.deaf or message.kind not in self.kinds:
            return False
        height = height_of(message)
        return height is None or height > self.above


Step = (
    Submit
    | Cut
    | KindLoss
    | LinkFaults
    | Crash
    | Skew
    | Lie
    | MessageFault
    | RoundCut
    | PhaseCut
    | Isolation
    | Unsolicited
    | Plan
)
# The steps by their names in replay files.
STEPS: Mapping[str, type[Step]] = {
    "submit": Submit,
    "cut": Cut,
    "hush": KindLoss,
    "rough": LinkFaults,
    "crash": Crash,
    "skew": Skew,
    "lie": Lie,
    "single": MessageFault,
    "round-cut": RoundCut,
    "phase-cut": PhaseCut,
    "ambush": Isolation,
    "babble": Unsolicited,
    "plan": Plan,
}
KIND_OF: Mapping[type[Step], str] = {cls: name for name, cls in STEPS.items()}


def transaction_of(number: int) -> bytes:
    """Return the bytes of a client's transaction."""
    return b"tx %d" % number


def payment_of(step: Submit, ids: Sequence[bytes]) -> bytes:
    """Return the bytes of the transaction that the step submits in a world of these members."""
    # A member's transaction begins with that member's address.
    account = ids[step.payer][:ADDRESS_BYTES] if 0 <= step.payer < len(ids) else b""
    return account + transaction_of(step.number)


def height_of(message: Message) -> int | None:
    """Return the height of the block that a message refers to; None if it has none."""
    header = getattr(message, "header", None)
    height: int | None = header.number if header is not None else getattr(message, "height", None)
    return height


class StepRunner:
    """Executor of steps. Creating it schedules them and installs its hooks; the caller then runs the world.

    The world asks its hook `drops` whether to suppress a message. The runner sets that only once a step may need it.
    """

    def __init__(self, world: EngineWorld, adapter: Adapter, steps: Sequence[Step]) -> None:
        self.world = world
        self.adapter = adapter  # knows the protocol, such as the round to which a message belongs
        self.tally: Counter[str] = Counter()  # how often each kind of fault has occurred
        # The steps now in force, in the order in which they began.
        self._cuts: list[Cut] = []
        self._losses: list[KindLoss] = []
        self._link_faults: list[LinkFaults] = []
        # By round: the `groups` of its last `RoundCut`, and all its `PhaseCut`s.
        self._round_groups: dict[int, tuple[int, ...]] = {}
        self._phase_cuts: dict[int, list[PhaseCut]] = {}
        # By (sender, receiver, kind, nth); `_sent_counts` numbers the messages of each (sender, receiver, kind).
        self._message_faults: dict[tuple[int, int, str, int], MessageFault] = {}
        self._sent_counts: Counter[tuple[int, int, str]] = Counter()
        self._liars = Liars(world, adapter, self.tally)
        self._isolations: Isolations | None = None  # None without such steps, and after healing
        self._steps = steps
        self._absent: Collection[int] = ()  # the places that stay down after healing
        self.healed = False
        for step in steps:
            self._register(step)
        if isolations := [step for step in steps if isinstance(step, Isolation)]:
            self._isolations = Isolations(isolations, self._later, self._on_isolation, height_of)
        if any(isinstance(step, Lie | Plan) for step in steps):
            # These hooks replace a liar's outgoing messages, and observe its incoming ones.
            world.twist, world.overhear = self._liars.twist, self._liars.overhear
        if self._round_groups or self._phase_cuts or self._message_faults or self._isolations:
            world.drops = self._drops

    def _register(self, step: Step) -> None:
        """Index a step that applies to particular messages, or schedule the start of a timed one."""
        match step:
            case RoundCut(round=number, groups=groups):
                self._round_groups[number] = groups
            case PhaseCut(round=number):
                self._phase_cuts.setdefault(number, []).append(step)
            case MessageFault(sender, receiver, kind, nth):
                self._message_faults[sender, receiver, kind, nth] = step
            case Isolation():
                pass  # `Isolations` runs these in sequence
            case _:
                # `world.at` takes a delay from now, in ns.
                self.world.at(step.at * MILLISECOND, lambda: self._begin(step))

    def _begin(self, step: Step) -> None:
        if self.healed:
            return
        match step:
            case Submit():
                to = [place for place in step.to if place < len(self.world.instances)]
                self.world.submit(payment_of(step, self.world.ids), to=to)
            case Cut():
                self.tally["partitions"] += 1
                for instance in self.world.instances:
                    same_side = [p for p, group in enumerate(step.groups) if group == step.groups[instance.place]]
                    self.world.note(instance, "partition", {"with": same_side})
                self._activate(self._cuts, step, self._log_healing)
            case KindLoss():
                self.tally["withheld-kinds"] += 1
                self._activate(self._losses, step)
            case LinkFaults():
                self.tally["rough-links"] += 1
                self._activate(self._link_faults, step, self._set_links)
                self._set_links()
            case Lie():
                self._activate(self._liars.lies, step)
            case Plan():
                self._activate(self._liars.plans, step)
            case Crash():
                self._crash(step)
            case Unsolicited():
                self._liars.send_unsolicited(step)
            case Skew(lasting=lasting, place=place, ms=ms):
                self.tally["clock-skews"] += 1
                self.world[place].skew += ms * MILLISECOND
                self._later(lasting, lambda: self._unskew(place, ms))

    def _activate[TimedStep: (Cut, KindLoss, LinkFaults, Lie, Plan)](
        self, active: list[TimedStep], step: TimedStep, on_end: Callable[[], None] | None = None
    ) -> None:
        """Keep `step` in the list `active` for as long as it lasts, then call `on_end`."""
        active.append(step)
        self.world.drops = self._drops

        def end() -> None:
            if step in active:
                active.remove(step)
                if on_end is not None:
                    on_end()

        self._later(step.lasting, end)

    def _later(self, lasting: int, action: Callable[[], None]) -> None:
        """Schedule the action in `lasting` ms; with 0 it never runs."""
        if lasting:
            self.world.at(lasting * MILLISECOND, action)

    def _log_healing(self) -> None:
        """Log the end of a partition, or of all faults, for each replica. This changes no link."""
        for instance in self.world.instances:
            self.world.note(instance, "heal", {})

    def _unskew(self, place: int, ms: int) -> None:
        if not self.healed:  # `heal` has zeroed all skews
            self.world[place].skew -= ms * MILLISECOND

    def _set_links(self) -> None:
        """Apply the latest active `LinkFaults`, or restore the world's defaults."""
        world = self.world
        if self._link_faults:
            latest = self._link_faults[-1]
            world.loss_percent, world.duplicate_percent = latest.loss, latest.duplicates
            world.delay = (latest.low, latest.high)
        else:
            world.loss_percent = world.duplicate_percent = 0
            world.delay = (1, 10)  # ms, as in `EngineWorld.settle`

    # Crashes

    def _crash(self, step: Crash) -> None:
        """Crash the place now, or arm its replica to call `die` at the step's crash point."""
        replica = self.world[step.place]
        if not replica.up:
            return

        def die(replica: Replica) -> None:
            self.tally["crashes"] += 1
            replica.crash(step.kept, wipe=step.wipe)

            def restart() -> None:
                # Meanwhile, `heal` may have restarted the place or ordered it to stay down.
                if not replica.up and step.place not in self._absent:
                    replica.start()

            self._later(step.lasting, restart)

        if step.when:
            replica.on_death, replica.dies_when = die, step.when
        elif step.within:
            replica.on_death, replica.dies_after = die, step.within
        else:
            die(replica)

    # Messages

    def _drops(self, sender: Replica, receiver: Replica, message: Message) -> bool:
        """Return whether a message's normal delivery is suppressed; a delayed delivery may be scheduled instead."""
        source, target = sender.place, receiver.place
        if self._isolations is not None and self._isolations.drops(source, target, message):
            if self._isolations.delay:
                # `world.arrival` returns the action that delivers the message.
                self._later(self._isolations.delay, self.world.arrival(sender, receiver, message))
            return True
        for cut in self._cuts:
            if cut.groups[source] != cut.groups[target]:
                return True
        for loss in self._losses:
            if target in loss.deaf and message.kind in loss.kinds:
                return True
        if (self._round_groups or self._phase_cuts) and self._is_cut_in_its_round(source, target, message):
            return True
        return bool(self._message_faults) and self._apply_message_fault(sender, receiver, message)

    def _is_cut_in_its_round(self, sender: int, receiver: int, message: Message) -> bool:
        number = self.adapter.round_of(message)
        if number is None:
            return False
        groups = self._round_groups.get(number)
        if groups is not None and groups[sender] != groups[receiver]:
            return True
        for cut in self._phase_cuts.get(number, ()):
            if cut.hits(receiver, message):
                self.tally["withheld-phases"] += 1
                return True
        return False

    def _apply_message_fault(self, sender: Replica, receiver: Replica, message: Message) -> bool:
        """Count the message and apply its `MessageFault`, if any; return whether the original is dropped.

        Messages that another step has dropped do not get here, so they do not count towards `nth`.
        """
        key = (sender.place, receiver.place, message.kind)
        number = self._sent_counts[key]
        self._sent_counts[key] = number + 1
        fault = self._message_faults.get((*key, number))
        if fault is None:
            return False
        self.tally[f"single-{fault.fate}"] += 1
        if fault.fate != "lost":  # deliver a copy: instead of the original if "late", besides it if "twice"
            self.world.at(fault.ms * MILLISECOND, self.world.arrival(sender, receiver, message))
        return fault.fate != "twice"

    def _on_isolation(self, step: Isolation) -> None:
        """Crash the places that a triggered isolation selects."""
        self.tally["ambushes"] += 1
        for instance in self.world.instances:
            if step.crashes_place(instance.place):
                # The isolated place (`alone`) stays down while it is isolated; the others restart after 1 ms.
                lasting = step.lasting if instance.place == step.alone else 1
                # Deferred, so that the current event completes.
                self.world.at(0, partial(self._crash, Crash(at=0, lasting=lasting, place=instance.place)))

    # Healing

    def heal(self, *, silence_liars: bool, absent: Collection[int] = ()) -> None:
        """End all faults but lying, stop the `absent` places and restart the others. `silence_liars` stops liars."""
        self.healed, self._absent = True, absent
        world = self.world
        for active in (self._cuts, self._losses, self._link_faults):
            active.clear()
        self._round_groups.clear()
        self._phase_cuts.clear()
        self._message_faults.clear()
        self._isolations = None
        for instance in world.instances:
            instance.skew = 0
        self._log_healing()
        world.settle(absent)  # also repairs the links and resubmits all transactions
        if silence_liars:
            self._liars.lies.clear()
            self._liars.plans.clear()
            for instance in world.instances:
                if not instance.honest:
                    instance.crash(kept=0)

    def keep_lying(self, period_ms: int) -> None:
        """After `heal`, keep all lies and plans in force; repeat unsolicited messages and retorts every `period_ms`."""
        liars = self._liars
        liars.lies[:] = [replace(step, lasting=0) for step in self._steps if isinstance(step, Lie)]
        liars.plans[:] = [replace(step, lasting=0) for step in self._steps if isinstance(step, Plan)]
        liars.renew_retorts()  # each lie has a budget of retorts
        for step in self._steps:
            if isinstance(step, Unsolicited):
                delay = step.at % period_ms  # its offset within each period
                again = replace(step, at=self.world.elapsed_ms + delay)
                self.world.at(delay * MILLISECOND, partial(liars.send_unsolicited, again))
        self._later(period_ms, partial(self.keep_lying, period_ms))
