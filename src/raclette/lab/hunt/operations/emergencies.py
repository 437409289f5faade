"""Emergencies of the hunt's tactic `routines`: configs of simulations in which operators take a risky step.

A validator that is restored from a backup has lost its record of votes, and signs nothing. With `db sign-again` (the
fault `SignAgain`), its operator *waives* that protection. A `Move` to another machine leaves a copy of the node's
folder behind, which `OldMachine` boots in place of its successor.

Both steps can fork any chain, so these runs keep to the cases that the manual calls safe. A fault's arguments are its
time, its node and its duration, in virtual nanoseconds. A "clean" crash loses no write.
"""

from dataclasses import replace

from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Fault, Move, OldMachine, Restore, SignAgain, quiet_from
from raclette.sim.usage.plan import Payment, Usage
from raclette.sim.validator_changes import ValidatorChange

# Time in which a payment becomes final at all running nodes, even after a change of leader.
_PHASE_NS = 15 * SECOND


def with_emergency(config: SimConfig, random: Random) -> SimConfig:
    """Draw one of the emergencies, on a chain that makes no empty blocks between its payments."""
    config = replace(config, workload=Workload(count=0), parameters={**config.parameters, "idle_interval_ms": 0})
    return random.choice((_all_restored, _one_signs_again, _folder_left_behind))(config, random)


def _with_faults_and_payments(config: SimConfig, faults: list[Fault], *payments: tuple[int, int]) -> SimConfig:
    """Return the run with these faults, lasting until they end, and with payments given as (time, node)."""
    usage = Usage(payments=tuple(Payment(at, node, payer=0, nonce=nonce) for nonce, (at, node) in enumerate(payments)))
    return replace(config, faults=tuple(faults), usage=usage, duration=quiet_from(faults))


def _all_restored(config: SimConfig, random: Random) -> SimConfig:
    """Restore all validators from one backup, and start them one by one while a payment waits."""
    shuffled_nodes, downtime = random.sample(range(config.nodes), config.nodes), SECOND
    faults: list[Fault] = []
    for node in shuffled_nodes:
        faults += Restore(_PHASE_NS, node, SECOND // 2, source=shuffled_nodes[0]), SignAgain(_PHASE_NS, node, downtime)
        downtime += random.below(_PHASE_NS)
    if config.protocol == "mysticeti":  # for this protocol, the manual also prescribes a reset of the validator set
        config = replace(config, changes=(ValidatorChange(_PHASE_NS + SECOND, reset=True),))
    return _with_faults_and_payments(config, faults, (SECOND, 0), (_PHASE_NS + 2 * SECOND, shuffled_nodes[0]))


def _one_signs_again(config: SimConfig, random: Random) -> SimConfig:
    """Let a restored validator sign again once it has a newer block; the quorum then needs it."""
    node, other, dead, _ = shuffled_nodes = random.sample(range(4), 4)
    faults: list[Fault] = [
        Restore(SECOND + random.below(SECOND), node, SECOND, source=other, wipe=random.chance(1, 2)),
        SignAgain(2 * _PHASE_NS, node, random.between(SECOND // 10, _PHASE_NS // 2)),
        Crash(2 * _PHASE_NS + random.below(_PHASE_NS), dead),  # it never restarts
    ]
    # Only the `core` must make progress.
    config = replace(config, nodes=4, core=tuple(sorted(set(shuffled_nodes) - {dead})))
    return _with_faults_and_payments(config, faults, (SECOND, other), (_PHASE_NS, other), (3 * _PHASE_NS, other))


def _folder_left_behind(config: SimConfig, random: Random) -> SimConfig:
    """Boot the old folder beside a validator that has the first of its successor's two blocks, but not the second.

    After the move, `moved` makes one block with `lagging` and the next with `witness`. While `witness` is down, the old
    folder and `lagging` then get a rival payment, with which they must not replace the second block.
    """
    moved, lagging, witness = random.sample(range(3), 3)
    faults: list[Fault] = [
        Move(_PHASE_NS, moved, random.between(SECOND // 10, SECOND)),
        Crash(_PHASE_NS, witness, "clean", _PHASE_NS),
        Crash(2 * _PHASE_NS, lagging, "clean", _PHASE_NS + SECOND),
        Crash(3 * _PHASE_NS, witness, "clean", 2 * _PHASE_NS),
        OldMachine(3 * _PHASE_NS, moved, 2 * _PHASE_NS),
    ]
    payments = (SECOND, witness), (_PHASE_NS + SECOND, lagging), (2 * _PHASE_NS + SECOND, witness)
    config = _with_faults_and_payments(replace(config, nodes=3), faults, *payments)
    rival = Payment(4 * _PHASE_NS, lagging, payer=1, nonce=0)
    return replace(config, usage=Usage(payments=(*config.usage.payments, rival)))
