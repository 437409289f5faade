"""Engine exam (conformance test): short runs under the protocol's own invariants, with a crash and with an adversary.

The protocol's *adapter* supplies the invariants and the adversary of `raclette hunt`, the randomised tester. One run
finds only bugs that show under most schedules. A *world* is a simulated network of engines, and the *liar* its
Byzantine replica. A *lie* replaces a message that the liar sends; a *retort* is its forged reaction to one that it
receives. Each check follows the `Question` (title, hint) that announces it.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from raclette.engine.message import Message
from raclette.exams.engine.world import ExamWorld, fail
from raclette.primitives.question import Question, Skipped
from raclette.protocols import Protocol
from raclette.protocols.parameters import ProtocolParameters, parse_parameters
from raclette.sim.harness.adapter import Adapter, find_adapter
from raclette.sim.harness.checker import Violation, is_omitted, omitting
from raclette.sim.harness.quorum_rules import weights_of
from raclette.sim.harness.replica import Replica

# Events before the crash, while the replica is down, and after its restart.
CRASH_EVENTS = 200
ADVERSARY_EVENTS = 800
# The adversary replaces one in so many messages for which it has a lie, and sends at most so many retorts.
LIE_ONE_IN, RETORTS_MAX = 2, 20
_CRASH_TITLE = "the protocol's invariants hold when a replica crashes and restarts"
_ADVERSARY_TITLE = "the protocol's invariants hold when one replica is Byzantine"


class _WithDefaults(dict[str, Any]):
    """Genesis parameters in which invariants also find the defaults; engines see only the stated keys."""

    def __init__(self, protocol: Protocol, stated: Mapping[str, Any]) -> None:
        super().__init__(stated)
        self._all = parse_parameters(protocol.parameters, stated).model_dump()

    def __missing__(self, key: str) -> Any:
        return self._all[key]


def questions(
    protocol: Protocol, make: Callable[[], ExamWorld], *, chosen: Collection[str] = (), without: Collection[str] = ()
) -> Iterator[Question]:
    """Yield and run the checks, and yield a `Skipped` for each that is left out. Raises InvariantBroken.

    `make` creates a fresh world, `chosen` names the parameters that the user has set, and `without` invariants to skip.
    """
    hint = f"`raclette hunt {protocol.name}` finds a short run; `--without INVARIANT` skips one that is not claimed"
    if "validators" in chosen:
        yield from (
            Skipped(title, "invariants need the exam's own `validators`") for title in (_CRASH_TITLE, _ADVERSARY_TITLE)
        )
        return
    yield from (Skipped(f"invariant {name}", "left out by --without") for name in without)
    yield Question(_CRASH_TITLE, hint)
    world = make()
    parameters = _WithDefaults(protocol, world.parameters)
    yield from _run_question(protocol, world, parameters, _CRASH_TITLE, without)
    # A warning about unequal weights is no reason to skip the run, since the liar is the replica of least weight.
    caution = caution_about(parse_parameters(protocol.parameters, parameters), set(chosen) - {"weights"})
    liar_parameters = find_adapter(protocol.name).with_one_liar(parameters, len(world.ids))
    if caution or liar_parameters is None:
        yield Skipped(_ADVERSARY_TITLE, caution or "the protocol does not claim to tolerate that")
    else:
        yield Question(_ADVERSARY_TITLE, hint)
        yield from _run_question(protocol, make(), liar_parameters, _ADVERSARY_TITLE, without)


def caution_about(parameters: ProtocolParameters, names: Collection[str]) -> str:
    """Return the protocol's first warning about a risky value of one of these parameters; empty if there is none."""
    # Each warning begins with its parameter's name.
    risky = tuple(f"{name} " for name in names)
    return next((line for line in parameters.cautions() if line.startswith(risky)), "")


def _run_question(
    protocol: Protocol, world: ExamWorld, parameters: Mapping[str, Any], title: str, without: Collection[str]
) -> Iterator[Skipped]:
    """Run the world for the question `title`, and yield what the run could not check."""
    adapter = find_adapter(protocol.name)
    if protocol.seals:
        # Invariants and adversaries know only the simulated proof of work (`world.seal`), so it replaces real hashing.
        world.factory = lambda setup: protocol.make(setup, world.seal)
        world.sealer = lambda header, target: world.seal.seal(header)
    world.parameters = _WithDefaults(protocol, parameters)
    # Under proof of work (`seals`), disks must also keep the blocks that are not final.
    world.checkers, world.keeps_all_blocks = adapter.checkers(), adapter.seals
    reason = ""
    with omitting(without):
        try:
            if title == _CRASH_TITLE:
                _run_with_crash(world)
            elif not _run_with_adversary(adapter, world):
                reason = "the adversary has no lie for the messages of this run"
        except Violation as violation:
            if not is_omitted(violation.checker):
                fail(f"invariant {violation}")
            reason = f"the run cannot continue after a violation of {violation.checker}"
    if reason:
        yield Skipped(title, reason)
    # An excuse, "invariant: reason", records that a checker skipped or relaxed its check in this run.
    for excuse in sorted(world.excuses):
        name, _, why = excuse.partition(": ")
        yield Skipped(f"invariant {name}", why)


def _run_with_crash(world: ExamWorld) -> None:
    world.run(CRASH_EVENTS)  # starts the world, which `run_actions` continues
    world.crash(0)
    world.submit(b"during the outage")
    world.run_actions(CRASH_EVENTS)
    world.restart(0)
    world.submit(b"after the restart")
    world.run_actions(CRASH_EVENTS)


def _run_with_adversary(adapter: Adapter, world: ExamWorld) -> bool:
    """Let the replica of least weight send random lies and retorts; return whether it had any to send."""
    random, weights = world.rng, weights_of(world)
    liar = world[weights.index(min(weights))]
    others = [replica for replica in world.instances if replica is not liar]
    world.liars.add(liar.number)
    world.boot()  # creates the engines without starting them
    adversary, retort_count, can_lie = adapter.make_adversary(liar, random), 0, False

    def replace_with_lies(sender: Replica, message: Message) -> Mapping[int, Sequence[Message]] | None:
        """Return the lies that replace a message of the liar, by receiver's index; None sends it unchanged."""
        nonlocal can_lie
        names = adapter.lies_for(message)
        can_lie |= bool(names)
        if not names or not random.chance(1, LIE_ONE_IN):
            return None
        lies = adversary.lies(random.choice(names), message)
        return {other.place: lies for other in random.sample(others, random.between(1, len(others)))}

    def overhear(receiver: Replica, message: Message) -> None:
        """Show the adversary a message that the liar receives, and send its retorts."""
        nonlocal retort_count
        adversary.overhear(message)
        if adapter.retorts and retort_count < RETORTS_MAX:
            for retort in adversary.retorts(random.choice(adapter.retorts), message):
                retort_count += 1
                world.tell(liar, random.choice(others), retort)

    world.twist, world.overhear = replace_with_lies, overhear  # hooks for what liars send and receive
    world.run(ADVERSARY_EVENTS)
    return can_lie or retort_count > 0
