"""Extra conformance tests for protocols that are built on the *kit*, the base class `Replica` for custom engines.

They find unused handlers, unhandled notes, unsound certificates, and messages that grow too large in a long outage. A
*word* is a signed message such as a vote, a `BlockWord` a proposal, and a *note* a message without a signature of its
own. A *world* is a simulated network of engines. Each check follows the `Question` (title, hint) that announces it.
"""

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, get_args

from raclette.exams.engine.world import ExamWorld
from raclette.primitives.errors import InvalidCertificate, InvariantBroken, Misuse
from raclette.primitives.question import Question, Skipped
from raclette.primitives.rlp import RLP_DEPTH_MAX
from raclette.primitives.spelling import accepted_are
from raclette.primitives.units import HOUR
from raclette.protocols.kit.field_encodings import ITEMS_MAX
from raclette.protocols.kit.replica import Replica
from raclette.protocols.kit.words import BlockWord, Note, Quorum, Word

# An outage runs in at most OUTAGE_STEPS steps of OUTAGE_EVENTS events, enough for 130 failed rounds. It ends early
# after a step in which the round did not advance.
OUTAGE_STEPS, OUTAGE_EVENTS = 20, 500


def questions(make: Callable[[], ExamWorld]) -> Iterator[Question]:
    """Yield and run the checks. Raises InvariantBroken.

    `make` creates a fresh world in which one engine soon stops sending (`silent`).
    """
    yield Question(
        "each message has a handler, and each handler a message",
        "`on_new_view(self, new_view)` is called with each NewView; other methods must not begin with `on_`",
    )
    world = make()
    world.boot()  # creates the engines without starting them
    engines = [replica.engine for replica in world.instances if isinstance(replica.engine, Replica)]
    for engine in engines[:1]:  # all have the same class
        _check_handlers(engine)
    yield Question(
        "no message is nested too deeply to decode",
        "move inner fields outwards: a word or quorum takes two levels; an inner note, a tuple or `| None` takes one",
    )
    for engine in engines[:1]:
        check_nesting(engine)
    title = "a quorum that `proves` accepts also finalises the block"
    yield Question(
        title,
        "`proves` must check all that replicas check: observers and syncing nodes see only the certificate",
    )
    # Wrap each engine's quorum callback, so that every quorum of the run passes through `_check_quorum`.
    checked: list[Quorum[Any]] = []
    for engine in engines:
        engine.on_quorum = partial(_check_quorum, checked, engine, engine.on_quorum)  # type: ignore[method-assign]
    world.run()
    if not checked:
        yield Skipped(title, "no quorum of the run has the type of `proof`, so `proves` needs your own tests")


def outage_questions(make: Callable[[], ExamWorld]) -> Iterator[Question]:
    """Yield and run the long-outage check; `make` creates a fresh world. Raises InvariantBroken."""
    yield Question(
        "messages stay within their size limits after many rounds without a block",
        "a message's tuple has at most 128 items: show others only what they lack, and `keep(note, round)` the rest",
    )
    _check_long_outage(make())


def _check_long_outage(world: ExamWorld) -> None:
    """Drop proposals and notes for more than ITEMS_MAX rounds, and check that messages can still be encoded.

    A tuple in a message holds at most ITEMS_MAX items, so this exposes a message that gains one item per round.
    """
    world.drops = lambda sender, receiver, message: not isinstance(message, Word) or isinstance(message, BlockWord)
    world.silent = None
    world.boot()
    engine = world[0].engine
    if not isinstance(engine, Replica):
        return
    for replica in world.instances:
        if isinstance(replica.engine, Replica):
            # No vote is lost, so turn off retransmission, which would use up most of the events.
            replica.engine._helper.period = HOUR
    world.begin([b"lost"])  # start with one transaction
    for _ in range(OUTAGE_STEPS):
        previous_round = engine.round
        world.run_actions(OUTAGE_EVENTS)
        if engine.round == previous_round or engine.round > ITEMS_MAX + 1:
            break
    # `shows` returns the notes that an engine sends on a stall, and `helps(1)` its messages for a peer in round 1.
    for message in (*engine.shows(), *engine.helps(1)):
        try:
            engine.encode(message)
        except Misuse as fault:
            name = type(engine).__name__
            raise InvariantBroken(
                f"protocol exam: after {engine.round - 1} rounds without a block {name} shows a "
                f"{type(message).__name__} that others refuse: {fault}"
            ) from None


def _check_handlers(engine: Replica) -> None:
    """Check that each `on_*` method matches a message kind, and that each note sent on a stall has such a method."""
    name = type(engine).__name__
    handler_names = ["on_" + kind.kind.replace("-", "_") for kind in engine.messages]  # type: ignore[attr-defined]
    for method in dir(engine):
        if method.startswith("on_") and method not in handler_names and not hasattr(Replica, method):
            raise InvariantBroken(
                f"protocol exam: {name}.{method} has no message; {accepted_are(method, handler_names)}"
            )
    for note in engine.shows():
        method = "on_" + note.kind.replace("-", "_")
        if not hasattr(engine, method):
            raise InvariantBroken(
                f"protocol exam: `shows` gives a {type(note).__name__}, and {name} has no {method}; add that method"
            )


def check_nesting(engine: Replica) -> None:
    """Check the nesting of the declared types: a run may never fill the deepest field. Raises InvariantBroken."""
    # A form is the wire encoding of a type. `engine.proof` is the type of the protocol's certificates.
    forms = engine.codec.forms
    forms_by_name = {kind.__name__: forms.fields(kind) for kind in engine.messages if issubclass(kind, Word | Note)}
    for name, form in (*forms_by_name.items(), ("`proof`", forms.of(engine.proof))):
        # The frame of a message or certificate is one more level.
        if (depth := form.depth + 1) > RLP_DEPTH_MAX:
            raise InvariantBroken(f"protocol exam: {name} has {depth} levels; peers decode at most {RLP_DEPTH_MAX}")


def _check_quorum(
    checked: list[Quorum[Any]], engine: Replica, on_quorum: Callable[[Quorum[Any]], None], quorum: Quorum[Any]
) -> None:
    """Pass a quorum to the engine, and check that it finalises whatever `proves` accepts.

    `proves` returns the hash of the block that a certificate makes final. Only quorums of the protocol's certificate
    type, `Quorum[SomeWord]`, can be checked; they are appended to `checked`.
    """
    on_quorum(quorum)
    if get_args(engine.proof) != (type(quorum.word),):
        return
    checked.append(quorum)
    try:
        header = engine.chain.header(engine.proves(quorum))
    except InvalidCertificate:
        return
    if header is not None and header.number > engine.final.number:
        word = f"{quorum.word.kind} of round {quorum.word.round}"
        raise InvariantBroken(
            f"protocol exam: `proves` takes a quorum of {word} as a proof that block {header.number} is final, and "
            "`on_quorum` did not finalise that block"
        )


__all__ = ["outage_questions", "questions"]
