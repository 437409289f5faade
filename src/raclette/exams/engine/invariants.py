"""Engine exam: short runs under the protocol's own invariants, with a crash and with its own adversary.

These are the invariants and the adversary of `raclette hunt`, so the protocol must be known by name. One run finds only
bugs that show under most schedules.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from raclette.engine.message import Message
from raclette.exams.engine.world import EXAM_ENGINES, ExamWorld, fail
from raclette.primitives.question import Question
from raclette.protocols import Protocol
from raclette.protocols.parameters import parse_parameters
from raclette.sim.harness.adapter import Adapter, find_adapter
from raclette.sim.harness.checker import Violation, is_omitted, omitting
from raclette.sim.harness.replica import Replica

# Events before the crash, while the replica is down, and after its restart.
CRASH_EVENTS = 200
ADVERSARY_EVENTS = 800
# The adversary replaces one in so many messages for which it has a lie, and sends at most so many retorts.
LIE_ONE_IN, RETORTS_MAX = 2, 20


class _WithDefaults(dict[str, Any]):
    """Genesis parameters in which invariants also find the defaults; engines see only the stated keys."""

    def __init__(self, protocol: Protocol, stated: Mapping[str, Any]) -> None:
        super().__init__(stated)
        self._all = parse_parameters(protocol.parameters, stated).model_dump()

    def __missing__(self, key: str) -> Any:
        return self._all[key]


def questions(
    protocol: Protocol, make: Callable[[], ExamWorld], *, with_adversary: bool = True, without: Collection[str] = ()
) -> Iterator[Question]:
    """Yield and run the checks, skipping the invariants named in `without`. Raises InvariantBroken.

    `make` creates a fresh world. The run with an adversary is left out if the protocol tolerates none among four.
    """
    hint = f"`raclette hunt {protocol.name}` finds a short run; `--without INVARIANT` skips one that is not claimed"
    yield Question("the protocol's invariants hold when a replica crashes and restarts", hint)
    _check(protocol, make(), _run_with_crash, without)
    if with_adversary and find_adapter(protocol.name).liars_max(EXAM_ENGINES):
        yield Question("the protocol's invariants hold when one of four replicas is Byzantine", hint)
        _check(protocol, make(), _run_with_adversary, without)


def _check(
    protocol: Protocol, world: ExamWorld, run: Callable[[Adapter, ExamWorld], None], without: Collection[str]
) -> None:
    adapter = find_adapter(protocol.name)
    # Invariants and adversaries know only the ideal seal.
    world.factory = lambda setup: protocol.make(setup, world.seal)
    world.sealer = lambda header, target: world.seal.seal(header)
    world.parameters = _WithDefaults(protocol, world.parameters)
    world.checkers, world.keeps_all_blocks = adapter.checkers(), adapter.seals
    with omitting(without):
        try:
            run(adapter, world)
        except Violation as violation:
            if not is_omitted(violation.checker):
                fail(f"invariant {violation}")


def _run_with_crash(adapter: Adapter, world: ExamWorld) -> None:
    world.run(CRASH_EVENTS)
    world.crash(0)
    world.submit(b"during the outage")
    world.run_actions(CRASH_EVENTS)
    world.restart(0)
    world.submit(b"after the restart")
    world.run_actions(CRASH_EVENTS)


def _run_with_adversary(adapter: Adapter, world: ExamWorld) -> None:
    """Let the first replica send lies of random kinds to random receivers, and answer messages with retorts."""
    random, liar, others = world.rng, world[0], world.instances[1:]
    world.liars.add(liar.number)
    world.boot()
    adversary, retorts = adapter.adversary(liar, random), 0

    def twist(sender: Replica, message: Message) -> Mapping[int, Sequence[Message]] | None:
        names = [name for name, kinds in adapter.lies.items() if message.kind in kinds]
        if not names or not random.chance(1, LIE_ONE_IN):
            return None
        lies = adversary.lies(random.choice(names), message)
        return {other.place: lies for other in random.sample(others, random.between(1, len(others)))}

    def overhear(receiver: Replica, message: Message) -> None:
        nonlocal retorts
        adversary.overhear(message)
        if adapter.retorts and retorts < RETORTS_MAX:
            for retort in adversary.retorts(random.choice(adapter.retorts), message):
                retorts += 1
                world.tell(liar, random.choice(others), retort)

    world.twist, world.overhear = twist, overhear
    world.run(ADVERSARY_EVENTS)
