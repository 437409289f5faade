"""Exam parameters for each protocol, used by `raclette exam PROTOCOL` and the tests.

The exam's engines are the `validators` or the enrolled nodes, and the mining difficulty is low. The protocol's
declaration (`exam`) adds parameters for fast blocks, one set per run.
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
_EASY = {"initial_difficulty": 16, "minimum_difficulty": 8}


class ExamRun(NamedTuple):
    """One exam run: its genesis parameters (without validator ids) and its questions."""

    parameters: Mapping[str, Any]
    questions: Iterator[Question]


def exam_runs(
    name: str, chosen: Mapping[str, Any] | None = None, *, seed: int = 1, without: Collection[str] = ()
) -> Iterator[ExamRun]:
    """Yield the exam runs of a protocol, or a single run with the `chosen` parameters.

    `without` names invariants of the protocol that are not checked. Raises ConfigError. Each iterator of questions
    raises InvariantBroken for the first violated property.
    """
    measured_code([name])
    protocol = find_protocol(name)
    of_rule = mining.questions(protocol, chosen or {}, seed) if protocol.has_mining_rule else iter(())
    for quick in [chosen] if chosen else protocol.declared.exam:
        parameters = _easy(protocol) | dict(quick)
        complete, roll = partial(_with_validators, protocol, parameters), partial(_registry, protocol)
        bears_one = not chosen and _bears_one(protocol)
        generic = questions(
            protocol.make,
            complete,
            seed=seed,
            roll=roll,
            model=protocol.parameters,
            bears_one=bears_one,
            engines=protocol.fewest_nodes,
        )
        make = partial(ExamWorld, protocol.make, complete, seed, roll=roll, engines=protocol.fewest_nodes)
        own = invariants.questions(protocol, make, chosen=chosen or (), without=without)
        classes = direct.questions(
            protocol,
            partial(_with_validators, protocol),
            quick,
            seed=seed,
            roll=roll,
            chosen=chosen or (),
            bears_one=bears_one,
            without=without,
        )
        yield ExamRun(parameters, chain(of_rule, _of_kit(protocol), generic, own, classes))


def _of_kit(protocol: Protocol) -> Iterator[Question]:
    """Yield the extra questions for kit protocols."""
    if protocol.is_of_kit:
        from raclette.exams.engine.kit import outage_questions, questions

        yield from questions(partial(world_of, protocol.name, silent=0))
        yield from outage_questions(partial(world_of, protocol.name))


def world_of(name: str, *, silent: int | None = None) -> ExamWorld:
    """Return a fresh world with the parameters of a protocol's first exam run. Raises ConfigError."""
    protocol = find_protocol(name)
    parameters = _easy(protocol) | dict(protocol.declared.exam[0])
    validators = partial(_with_validators, protocol, parameters)
    return ExamWorld(
        protocol.make, validators, roll=partial(_registry, protocol), silent=silent, engines=protocol.fewest_nodes
    )


def examine(name: str, *, without: Collection[str] = ()) -> None:
    """Run all exams of a protocol, skipping the invariants named in `without`.

    Raises ConfigError, or InvariantBroken for the first violated property.
    """
    for exam_run in exam_runs(name, without=without):
        for _ in exam_run.questions:
            pass


def _easy(protocol: Protocol) -> dict[str, Any]:
    return {name: value for name, value in _EASY.items() if protocol.seals and name in protocol.parameters.model_fields}


def _with_validators(protocol: Protocol, parameters: Mapping[str, Any], ids: Sequence[bytes]) -> Mapping[str, Any]:
    if "validators" not in protocol.parameters.model_fields:
        return parameters
    return {"validators": ["0x" + node_id.hex() for node_id in ids], **parameters}


def _bears_one(protocol: Protocol) -> bool:
    """Return whether the protocol claims to tolerate the loss of any one of the exam's engines."""
    claims = protocol.declared.claim is None and not protocol.enrolls and protocol.liars(protocol.fewest_nodes) > 0
    return protocol.is_of_kit or claims


def _registry(protocol: Protocol, ids: Sequence[bytes]) -> tuple[Member, ...]:
    """Enrol all nodes with slightly different stakes, if the protocol has a validator registry."""
    return tuple(Member(node, node[:20], 100 + place) for place, node in enumerate(ids) if protocol.enrolls)


__all__ = ["ExamRun", "exam_runs", "examine"]
