"""Assembly of a consensus protocol's *exam* (conformance tests), for `raclette exam PROTOCOL` and the tests.

The checks, in `exams.engine` and `exams.mining`, run a few consensus engines in a simulated network (*world*). This
module configures them for one protocol. A world picks its own node ids, so it takes two functions of them that make
the nodes voters: one fills the parameter `validators`, and the other (`roll`) the validator registry, which has stakes.

Checks are lazy. Each group of them is a generator that yields a `Question` (a title, and a hint in case of failure),
and runs that check when it is resumed. A caller can thus show each title first, and must exhaust the generator.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Any, NamedTuple

from raclette.chain.validator_registry import Member
from raclette.exams import mining
from raclette.exams.engine import direct, invariants
from raclette.exams.engine.suite import questions
from raclette.exams.engine.world import ExamWorld
from raclette.primitives.question import Question
from raclette.protocols import Protocol, find_protocol
from raclette.sim.measured_code import measured_code

# Difficulties that sha256d meets within a few tries.
_LOW_DIFFICULTIES = {"initial_difficulty": 16, "minimum_difficulty": 8}


class ExamRun(NamedTuple):
    """One exam run: its genesis parameters (without validator ids) and its questions."""

    parameters: Mapping[str, Any]
    questions: Iterator[Question]


def exam_runs(
    name: str, chosen: Mapping[str, Any] | None = None, *, seed: int = 1, without: Collection[str] = ()
) -> Iterator[ExamRun]:
    """Yield the exam runs of a protocol, or a single run with the `chosen` parameters.

    `chosen` has the user's values. If it is None or empty, there is one run for each set of parameters in
    `protocol.declared.exam`, which the protocol's author has tuned for fast blocks. `without` names invariants to skip.
    Raises ConfigError. Each iterator of questions raises InvariantBroken for the first violated property.
    """
    # This loads a custom protocol, and raises if the loaded code differs from its files.
    measured_code([name])
    protocol = find_protocol(name)
    # A mining rule is a variant of Bitcoin's fork choice, rewards or difficulty. Only the first run checks it, since
    # that run exhausts the iterator.
    rule_checks = mining.questions(protocol, chosen or {}, seed) if protocol.has_mining_rule else iter(())
    overrides_by_run = [chosen] if chosen else protocol.declared.exam
    chosen_names: Collection[str] = chosen or ()
    for overrides in overrides_by_run:
        parameters = _low_difficulties(protocol) | dict(overrides)
        parameters_for_ids = partial(_with_validators, protocol, parameters)
        roll = partial(_registry, protocol)
        # If this is False, as always with the user's values, a protocol that halts without one engine still passes.
        tolerates_one_failure = not chosen and _tolerates_one_failure(protocol)
        # The contract of every engine, such as agreement, valid certificates and determinism.
        generic_checks = questions(
            protocol.make,
            parameters_for_ids,
            seed=seed,
            roll=roll,
            model=protocol.parameters,
            tolerates_one_failure=tolerates_one_failure,
            engines=protocol.fewest_nodes,
        )
        make_world = partial(
            ExamWorld, protocol.make, parameters_for_ids, seed, roll=roll, engines=protocol.fewest_nodes
        )
        # The protocol's own invariants, with crashes and with a Byzantine engine.
        invariant_checks = invariants.questions(protocol, make_world, chosen=chosen_names, without=without)
        # Targeted checks for bugs that random schedules rarely reveal. They build their own worlds, with their own
        # stand-in for mining, from `overrides` without the low difficulties.
        direct_checks = direct.questions(
            protocol,
            partial(_with_validators, protocol),
            overrides,
            seed=seed,
            roll=roll,
            chosen=chosen_names,
            tolerates_one_failure=tolerates_one_failure,
            without=without,
        )
        yield ExamRun(
            parameters, chain(rule_checks, _of_kit(protocol), generic_checks, invariant_checks, direct_checks)
        )


def _of_kit(protocol: Protocol) -> Iterator[Question]:
    """Yield the extra questions for a protocol that is built on the base classes in `protocols.kit`."""
    if protocol.is_of_kit:
        from raclette.exams.engine.kit import outage_questions, questions

        # This is the kit's `questions`, not the module's. Both calls take a factory of worlds.
        yield from questions(partial(world_of, protocol.name, silent=0))
        yield from outage_questions(partial(world_of, protocol.name))


def world_of(name: str, *, silent: int | None = None) -> ExamWorld:
    """Return a fresh world with the parameters of a protocol's first exam run. Raises ConfigError.

    `silent` is the index of an engine that stops sending shortly after the start.
    """
    protocol = find_protocol(name)
    parameters = _low_difficulties(protocol) | dict(protocol.declared.exam[0])
    parameters_for_ids = partial(_with_validators, protocol, parameters)
    return ExamWorld(
        protocol.make,
        parameters_for_ids,
        roll=partial(_registry, protocol),
        silent=silent,
        engines=protocol.fewest_nodes,
    )


def examine(name: str, *, without: Collection[str] = ()) -> None:
    """Run all exams of a protocol, skipping the invariants named in `without`.

    Raises ConfigError, or InvariantBroken for the first violated property.
    """
    for exam_run in exam_runs(name, without=without):
        for _ in exam_run.questions:
            pass


def _low_difficulties(protocol: Protocol) -> dict[str, Any]:
    """Return those of the low difficulties that the protocol has as parameters, if it uses proof of work (`seals`)."""
    return {
        name: value
        for name, value in _LOW_DIFFICULTIES.items()
        if protocol.seals and name in protocol.parameters.model_fields
    }


def _with_validators(protocol: Protocol, parameters: Mapping[str, Any], ids: Sequence[bytes]) -> Mapping[str, Any]:
    """Add the nodes as `validators`, if the protocol has that parameter. A value in `parameters` takes precedence."""
    if "validators" not in protocol.parameters.model_fields:
        return parameters
    return {"validators": ["0x" + node_id.hex() for node_id in ids], **parameters}


def _tolerates_one_failure(protocol: Protocol) -> bool:
    """Return whether the protocol claims to tolerate the loss of any one engine; always True on `protocols.kit`."""
    # The exam runs `fewest_nodes` engines, and `liars(n)` is how many of n may be Byzantine. That number does not apply
    # if the protocol declares another bound (`claim`), or weighs votes by the stakes in its registry (`enrolls`).
    tolerates_one = (
        protocol.declared.claim is None and not protocol.enrolls and protocol.liars(protocol.fewest_nodes) > 0
    )
    return protocol.is_of_kit or tolerates_one


def _registry(protocol: Protocol, ids: Sequence[bytes]) -> tuple[Member, ...]:
    """Enrol all nodes with slightly different stakes, if the protocol has a validator registry."""
    # A node's account is the first 20 bytes of its id.
    return tuple(Member(node, node[:20], stake=100 + index) for index, node in enumerate(ids) if protocol.enrolls)


__all__ = ["ExamRun", "exam_runs", "examine"]
