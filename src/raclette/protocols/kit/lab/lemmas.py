"""Lookup of a protocol's lemmas, and the invariant that checks them.

A bug breaks a step of the safety proof far more often than it causes a fork. So a protocol's author can write such
steps as predicates, *lemmas*: for example, "a replica votes once per round". `lemmas_of` finds them in the protocol's
modules, and the checker `Lemmas` evaluates them during a run of a *world*, a simulated network.

- A lemma's *subject* is a *word* (signed message) that an honest replica has just signed. For a lemma *of finality*,
  it is a block that the replica has just finalised.
- Lemmas query the *history*, the words and blocks so far. `history.faulty` has the Byzantine replicas (*liars*).
- A protocol's `make_engine` is a function or a class. Its *makers* are itself and, for a class, all its bases.
"""

import ast
import inspect
import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import cache
from pathlib import Path
from traceback import extract_tb
from types import ModuleType

from raclette.chain.header import Header
from raclette.engine.effects import Effect, Finalize, Persist
from raclette.engine.events import BlockReceived, Event, Gathered, Received
from raclette.primitives.errors import DecodeError, InvalidCertificate, Misuse
from raclette.protocols import find_protocol
from raclette.protocols.certified import Decided
from raclette.protocols.kit.finality import descendants_in
from raclette.protocols.kit.history import FinalBlock
from raclette.protocols.kit.lab.final_blocks import ReceivedWords, RecordedFinalBlock
from raclette.protocols.kit.lab.history import RecordedHistory
from raclette.protocols.kit.lemmas import Lemma
from raclette.protocols.kit.messaging import KEPT, SAID
from raclette.protocols.kit.words import BlockWord, Word
from raclette.sim.harness.checker import Checker, Violation, is_omitted
from raclette.sim.harness.replica import Replica

# The name with which the option `--without` leaves out all lemmas; `is_omitted` tests for such names.
LEMMAS = "lemmas"
# A violation lists the lemma's queries with their answers. A long list is cut to this many at each end.
_ANSWERS_SHOWN = 4
# The set that `recording_lemmas` is filling; None outside of it.
_lemmas_that_ran: ContextVar[set[str] | None] = ContextVar("lemmas that ran", default=None)


@contextmanager
def recording_lemmas() -> Iterator[set[str]]:
    """Collect the names of the lemmas that run, inside the context, on an honest replica's word or final block."""
    names: set[str] = set()
    token = _lemmas_that_ran.set(names)
    try:
        yield names
    finally:
        _lemmas_that_ran.reset(token)


def lemmas_of(protocol: str) -> list[Lemma]:
    """Return the lemmas in the protocol's module, in those of its replica's classes, and in modules that these import.

    A lemma replaces an inherited one of the same name. A class that drops a word of its base class needs another safety
    argument, so it inherits no lemma from that base. A class with another `proof`, the type of its finality
    certificate, inherits no lemma of finality. Raises ConfigError for an unknown protocol.
    """
    module = find_protocol(protocol).module
    makers = inspect.getmro(module.make_engine) if inspect.isclass(module.make_engine) else (module.make_engine,)
    # Base classes come first, so that the lemmas of subclasses replace theirs.
    bases = [maker for maker in reversed(makers) if _word_classes_of(maker) <= _word_classes_of(module.make_engine)]
    maker_modules = set(map(inspect.getmodule, makers))
    proof = getattr(module.make_engine, "proof", None)
    bases_with_same_proof = [maker for maker in bases if getattr(maker, "proof", proof) == proof]
    lemmas_with_same_proof = _lemmas_in(module, bases_with_same_proof, maker_modules)
    return [
        lemma
        for lemma in _lemmas_in(module, bases, maker_modules)
        if not lemma.is_of_finality or lemma in lemmas_with_same_proof
    ]


def _lemmas_in(module: ModuleType, makers: Sequence[object], maker_modules: set[ModuleType | None]) -> list[Lemma]:
    """Return the lemmas of the module, of the makers' modules, and of the modules that these import.

    If two lemmas have the same name, the later one wins. `maker_modules` also has the modules of the base classes that
    `lemmas_of` left out of `makers`. Imports of these modules are ignored, so that their lemmas stay excluded.
    """
    searched: list[ModuleType] = []
    for source in filter(None, (*map(inspect.getmodule, makers), module)):
        # A module with `make_engine` is another protocol, whose lemmas count only by inheritance.
        imported = [
            other for other in _imported_by(source) if other not in maker_modules and "make_engine" not in vars(other)
        ]
        searched += [other for other in imported if other not in searched]
        searched.append(source)
    by_name = {value.name: value for source in searched for value in vars(source).values() if isinstance(value, Lemma)}
    return list(by_name.values())


@cache
def _imported_by(module: ModuleType) -> tuple[ModuleType, ...]:
    """Return the modules that a user's module imports as a whole, at its top level.

    They are read from the text, since a package's attributes also depend on what other code has imported.
    """
    if module.__name__.partition(".")[0] in ("raclette", *sys.stdlib_module_names):
        return ()
    try:
        statements = ast.parse(inspect.getsource(module)).body
    except OSError, SyntaxError, TypeError:  # no readable source
        return ()
    values: list[object] = []
    for statement in statements:
        if isinstance(statement, ast.Import):
            values += [sys.modules.get(alias.name) for alias in statement.names]
        elif isinstance(statement, ast.ImportFrom):
            # `from package import name` counts only if that name is a module.
            values += [vars(module).get(alias.asname or alias.name) for alias in statement.names]
    return tuple(value for value in values if isinstance(value, ModuleType))


def _word_classes_of(maker: object) -> set[type]:
    """Return the classes of the signed words that a replica's class declares; none for any other engine."""
    messages = getattr(maker, "messages", ())
    if not isinstance(messages, Sequence):
        return set()
    return {kind for kind in messages if inspect.isclass(kind) and issubclass(kind, Word)}


def lemma_checkers(protocol: str) -> list[Checker]:
    """Create the invariant of the protocol's lemmas for one world; none if it has no lemma."""
    lemmas = lemmas_of(protocol)
    return [Lemmas(lemmas)] if lemmas else []


class Lemmas(Checker):
    """Invariant: the lemmas hold for each new word and final block. One instance must watch all honest replicas.

    The world calls the hooks of `Checker`: `booted` when an engine is created, and `after` or `interrupted` per event.

    Words are read from the records that an engine persists when it signs (key prefix `SAID`), since a word for the
    replica itself is never sent. A replica that restarts without such a record may contradict itself, and counts as a
    liar from then on. A safety proof assumes a bound on the liars, so the checks end if they exceed it.
    """

    def __init__(self, lemmas: Sequence[Lemma]) -> None:
        self._lemmas = lemmas
        self._history: RecordedHistory | None = None  # created by `history_of`, which needs an engine
        # What each node's disk must hold: node id -> key (one per kind of word) -> the last such word, encoded.
        self._records: dict[bytes, dict[bytes, bytes]] = {}
        # By node id: the words that the node has received or signed. Only lemmas of finality need them.
        self._received: defaultdict[bytes, ReceivedWords] = defaultdict(ReceivedWords)
        self._has_finality_lemmas = any(lemma.is_of_finality for lemma in lemmas)

    def copy(self) -> Lemmas:
        """Return a checker that continues independently."""
        other = Lemmas(self._lemmas)
        other._history = None if self._history is None else self._history.copy()
        other._records = {node_id: records.copy() for node_id, records in self._records.items()}
        other._received.update((node_id, words.copy()) for node_id, words in self._received.items())
        return other

    def broken_by(self, word: Word, history: RecordedHistory) -> list[str]:
        """Return the names of the lemmas that would fail if an honest replica signed this word next."""
        return [
            lemma.name
            for lemma in self._lemmas
            if not is_omitted(lemma.name) and _describe_failure(lemma, word, history)
        ]

    def booted(self, replica: Replica, records: Mapping[bytes, bytes]) -> None:
        """Note a start from these stored records, and count the replica as faulty if one of its words is missing."""
        history, node_id = self.history_of(replica), replica.engine.node_id
        history.names.setdefault(node_id, replica.name)
        has_kept_its_words = self._records.get(node_id, {}).items() <= records.items()
        if not has_kept_its_words:
            history.faulty.add(node_id)
        if self._has_finality_lemmas and node_id not in self._received:
            # At its first start, a node may have another node's database. Count the messages that are stored there
            # (key prefix `KEPT`) as received, since no event will deliver them.
            for key, value in records.items():
                if key.startswith(KEPT):
                    self._received[node_id].add(replica.engine.codec.decode_record(value))

    def interrupted(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check an event that a crash cuts short like any other."""
        self.after(replica, event, effects)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        for violation in self.violations(replica, event, effects):
            violation.report()  # raises, unless the run omits this lemma

    def violations(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> list[Violation]:
        """Record the blocks and words of an event, and return a violation for each lemma that they break."""
        if not replica.honest or is_omitted(LEMMAS):
            return []
        history = self.history_of(replica)
        if isinstance(event, BlockReceived):
            history.add_header(event.block.header)
        # These messages carry a block: a word about it, or the announcement that it is final.
        elif isinstance(event, Received) and isinstance(event.message, BlockWord | Decided):
            history.add_header(event.message.header)
        node_id = replica.engine.node_id
        received = self._received[node_id] if self._has_finality_lemmas else None
        if received is not None:
            received.add(_content_of(replica, event))
        violations: list[Violation] = []
        decided: Header | None = None  # the last block checked in this event
        for effect in effects:
            if isinstance(effect, Persist) and effect.key.startswith(SAID) and effect.value is not None:
                word = replica.engine.codec.decode(effect.value)
                self._records.setdefault(word.sender, {})[effect.key] = effect.value
                if isinstance(word, BlockWord):
                    history.add_header(word.header)
                if word not in history:
                    # Lemmas see the history as it was before this word.
                    violations += self._check(replica, word, history)
                    history.add(word)
                if received is not None:
                    received.add(word)
            elif isinstance(effect, Finalize) and received is not None:
                headers = _headers_of(replica, effect)
                # A proof for block 7 may also finalise 5 and 6. Each has an effect whose headers end at 7, the
                # *decided* block. Check only that one, once.
                if headers and headers[-1] != decided:
                    decided = headers[-1]
                    for header in headers:
                        history.add_header(header)
                    violations += self._check(replica, RecordedFinalBlock(decided, node_id, received, history), history)
        return violations

    def history_of(self, replica: Replica) -> RecordedHistory:
        """Return the one history that all replicas share, creating it at the first call."""
        if self._history is None:
            self._history = RecordedHistory(replica.engine)
            world = replica.world
            self._history.faulty.update(node_id for number, node_id in enumerate(world.ids) if number in world.liars)
        return self._history

    def _check(self, replica: Replica, subject: Word | FinalBlock, history: RecordedHistory) -> Iterator[Violation]:
        """Yield a violation for each lemma that the subject breaks. `excuse` reports a skipped check to the user."""
        # A protocol without `bears_liars` tolerates only crashes.
        tolerated = history.committee.faults if replica.engine.parameters.bears_liars else 0
        if history.weigh(history.faulty) > tolerated:  # both are voting weights
            replica.world.excuse(f"{LEMMAS}: not checked once liars and replicas that lost a word exceed the tolerance")
        elif replica.engine.node_id not in history.faulty:
            for lemma in self._lemmas:
                if is_omitted(lemma.name):
                    continue
                if detail := _describe_failure(lemma, subject, history, ran=_lemmas_that_ran.get()):
                    witnesses, history.witnesses = tuple(history.witnesses), []
                    yield Violation(lemma.name, detail, replica.number, witnesses)


def _content_of(replica: Replica, event: Event) -> object:
    """Return the messages, or the proof of finality, that an event delivers; None if it has neither."""
    match event:
        case Gathered():  # a batch of votes
            return event.votes
        case Received(message=Decided() as decided):  # the announcement of a final block
            return _proof_in(replica, decided.header, decided.certificate)
        case Received():
            return event.message
        case BlockReceived():
            return _proof_in(replica, event.block.header, event.certificate)
    return None


def _proof_in(replica: Replica, header: Header, certificate: bytes) -> object:
    """Return the certificate's decoded proof, of the protocol's type `proof`; None if the certificate is invalid."""
    with suppress(InvalidCertificate):
        return replica.engine.codec.finality.decode(header, certificate).proof
    return None


def _headers_of(replica: Replica, effect: Finalize) -> tuple[Header, ...]:
    """Return the headers from a final block up to the one that its proof decides.

    The result is empty for an ancestor that is too deep to have a certificate. No check is lost by that, since the
    decided block gets its own effect with a certificate.
    """
    with suppress(DecodeError):
        return tuple(filter(None, (replica.chain.header(effect.block_hash), *descendants_in(effect.certificate))))
    return ()


def _applies(lemma: Lemma, subject: Word | FinalBlock, history: RecordedHistory) -> bool:
    if isinstance(subject, Word):
        # `declared` turns an empty `kinds` into all word classes, and raises Misuse for one that the protocol lacks.
        return not lemma.is_of_finality and type(subject) in history.declared(lemma.kinds)
    return lemma.is_of_finality


def _describe_failure(
    lemma: Lemma, subject: Word | FinalBlock, history: RecordedHistory, ran: set[str] | None = None
) -> str:
    """Describe how the word or block breaks the lemma, or the mistake in the lemma's code; empty if it holds.

    Adds the lemma's name to `ran` if it applies to the subject.
    """
    try:
        if not _applies(lemma, subject, history):
            return ""
        if ran is not None:
            ran.add(lemma.name)
        holds: object = lemma.holds(subject, history)
        if not isinstance(holds, bool):
            returned = "None" if holds is None else f"a {type(holds).__name__}"
            raise Misuse(f"it returned {returned}; expected True if the lemma holds, and False if not")
        return "" if holds else _explain(lemma, subject, history)
    except Exception as error:
        what = str(error) if isinstance(error, Misuse) else f"{type(error).__name__}: {error}"
        return f"mistake in the lemma at {_line_of(lemma, error)}: {what} (checking {history.describe(subject)})"


def _explain(lemma: Lemma, subject: Word | FinalBlock, history: RecordedHistory) -> str:
    """Run a broken lemma again, and return its claim in prose, its subject, and what the history has answered."""
    answers: list[str] = []
    history.witnesses = [subject.claim] if isinstance(subject, Word) else []
    history.answers = answers  # while this is set, the history logs each query's answer in it
    try:
        lemma.holds(subject, history)
    finally:
        history.answers = None
    if len(answers) > 2 * _ANSWERS_SHOWN + 1:
        answers[_ANSWERS_SHOWN:-_ANSWERS_SHOWN] = [f"({len(answers) - 2 * _ANSWERS_SHOWN} more answers)"]
    return "; ".join([f'"{lemma.sentence}" Broken by {history.describe(subject)}', *answers])


def _line_of(lemma: Lemma, error: Exception) -> str:
    """Return the error's innermost line in the lemma's file, or else the lemma's first line."""
    code = lemma.holds.__code__
    lines = [frame.lineno for frame in extract_tb(error.__traceback__) if frame.filename == code.co_filename]
    return f"{Path(code.co_filename).name}:{lines[-1] if lines else code.co_firstlineno}"
