"""Command `raclette exam`: conformance tests of a built-in or custom protocol or ledger.

The package `exams` has the checks. This module selects them (`_parts`), runs them (`_run_part`) and prints the results.
Checks come as a generator, which announces each one before it runs it:

    yield Question(asks="what is checked", helps="the hint for a failure")
    ...  # the check, which raises InvariantBroken if it fails
    yield Skipped(asks="another check", helps="why it is left out")

So an exception belongs to the last announced check, and reaching the next one means that it has passed.

A *custom* protocol is a user's module; `protocol.own` is None for built-in ones. It gets further checks:

- Determinism across processes (`portability_checks.questions`).
- If it uses Raclette's base classes (the *kit*): attempts to cause a fork.
- Unless it is a *mining rule*, which only varies Bitcoin's rules on a built-in engine: progress with slow messages,
  and a report on its *lemmas*, the steps of its safety proof that are written as run-time checks.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path
from traceback import extract_tb
from types import ModuleType
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple

import typer

from raclette.cli.commands import examples
from raclette.cli.laboratory.checked_lemmas import lemmas_to_json, show_lemmas
from raclette.cli.laboratory.portability_checks import questions
from raclette.cli.output import VERDICT_FAILED, Json, console, errors, one_line_errors, print_json, remark
from raclette.cli.tables import print_table
from raclette.cli.values import read_values
from raclette.ledgers import LEDGERS, ledger_names, unknown_ledger
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError, InvariantBroken, RacletteError
from raclette.primitives.question import FailedWithHint, Question, Skipped
from raclette.protocols import find_protocol, protocol_names, unknown_protocol
from raclette.store import extensions
from raclette.store.files import write_file

if TYPE_CHECKING:
    from raclette.lab.compare.progress import Latency
    from raclette.sim.harness.recording import Recorded


# The latency of a custom protocol is measured at each of these message delays, with this many payments.
PROGRESS_DELAYS_MS = (5, 300, 1_000)
PROGRESS_PAYMENTS = 6
FORK_SEEDS = 30  # runs that try to cause a fork


class Part(NamedTuple):
    """The checks for one set of parameters. An exam has a part for each set that it tries."""

    kind: str  # "protocol" or "ledger"
    parameters: Mapping[str, Any]
    questions: Iterator[Question]
    home: ModuleType | None  # the examined module, in which errors are located; None for a built-in ledger
    # Whether a failure skips the remaining parts. Set for mining rules: one that hangs would hang in every part.
    is_decisive: bool = False

    @property
    def location_suffix(self) -> str:
        """The text " in FILE" for a custom module, since several may have the same name; otherwise empty."""
        if self.home is None or self.home.__name__.startswith("raclette."):
            return ""
        return f" in {self.home.__file__}"


@examples(f"raclette exam {DEFAULT_PROTOCOL}", "raclette exam bank --json", "raclette exam simplex --set delta_ms=50")
@one_line_errors
def exam(
    name: Annotated[str, typer.Argument(help="A protocol or a ledger: built in, installed, or NAME.py here.")],
    put: Annotated[
        list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="A parameter of the protocol; repeatable.")
    ] = None,
    seed: Annotated[int, typer.Option(min=0, help="Random seed.")] = 1,
    without: Annotated[
        list[str] | None, typer.Option(metavar="INVARIANT", help="Leave out this invariant (may be repeated).")
    ] = None,
    json: bool = Json,
) -> None:
    """Test that a protocol or ledger keeps the contract that nodes and the simulator rely on.

    A custom protocol must also finalise payments with slow messages and offline members. A mining rule must be
    deterministic, converge, and pay at most what it declares. Exit code 0 if it passes; otherwise 1, with the failure,
    its location and a hint.
    """
    from raclette.exams.ledgers import warning_of_cache
    from raclette.lab.hunt.checked_lemmas import recording_lemmas
    from raclette.sim.harness.recording import recording

    part_results: list[dict[str, Any]] = []
    lemmas_run: set[str] = set()
    overrides = read_values(put or [])
    for part in _parts(name, overrides, seed, without or ()):
        if not json:
            parameter_text = "".join(f" {key}={value}" for key, value in part.parameters.items())
            console.print(
                f"{name}, a {part.kind}{part.location_suffix}{',' if parameter_text else ''}{parameter_text}",
                markup=False,
                soft_wrap=True,
            )
        if part.kind == "ledger" and not part_results and (cache := warning_of_cache(name)):
            raise ConfigError(cache)
        # Collect the simulated events for a failure's transcript, and the names of the lemmas that were checked.
        with recording() as events, recording_lemmas() as ran_in_part:
            outcome = _run_part(name, part, events, quiet=json)
            part_results.append({"kind": part.kind, "parameters": part.parameters, **outcome})
        lemmas_run |= ran_in_part
        if outcome["wrong"] and part.is_decisive:  # "wrong" holds the failure, if any
            break
    passed = all(result["wrong"] is None for result in part_results)
    # A latency's `median_ms` is None if a payment did not become final.
    latencies = _measure_progress(name, overrides) if passed and _is_own_protocol(name) else []
    passed = passed and all(latency.median_ms is not None for latency in latencies)
    if json:
        document = {"name": name, "seed": seed, "passed": passed, "exams": part_results}
        if _is_own_protocol(name):
            document.update(lemmas_to_json(name, without or (), lemmas_run))
        if latencies:
            document["progress"] = [latency.to_json() for latency in latencies]
        print_json(document)
    elif latencies:
        _print_progress(name, latencies)
    if not passed:
        raise typer.Exit(VERDICT_FAILED)
    if not json and _is_own_protocol(name):
        show_lemmas(name, without or (), lemmas_run)
        replicas = find_protocol(name).fewest_nodes
        tried = f"the checks above, in short runs of {replicas} replicas with seed {seed}. That does not show safety"
        remark("passed:", f"{tried}; `raclette hunt {name}` tries more schedules.", "green")


def _is_own_protocol(name: str) -> bool:
    """Return whether `name` is a custom protocol with a consensus engine of its own, unlike a mining rule."""
    protocol = None if unknown_protocol(name) else find_protocol(name)
    return protocol is not None and protocol.own is not None and not protocol.has_mining_rule


def _measure_progress(name: str, overrides: Mapping[str, Any]) -> list[Latency]:
    """Measure payment latency in a small committee with increasing delays, until a payment fails to finalise."""
    from raclette.lab.compare.progress import cases_of, measure
    from raclette.sim.harness.slots import slots_of

    delays_ms: Sequence[int] = PROGRESS_DELAYS_MS
    # A protocol has `slots` if its rounds follow the clock. It then tolerates message delays only up to `hop_ms_max`.
    if (slots := slots_of(name)) is not None:
        delays_ms = sorted({min(delay_ms, slots.hop_ms_max) for delay_ms in delays_ms})
        errors.print(f"skipped: progress with messages slower than {delays_ms[-1]} ms (rounds follow the clock)")
    latencies: list[Latency] = []
    # The delays are tried with all members online, and then with as many offline as the protocol tolerates.
    for case in cases_of([name], [find_protocol(name).fewest_nodes], delays_ms, {name: overrides}):
        latencies.append(measure(replace(case, payments=PROGRESS_PAYMENTS)))
        if latencies[-1].median_ms is None:
            break
    return latencies


def _print_progress(name: str, latencies: Sequence[Latency]) -> None:
    from raclette.lab.compare.progress_page import head_of, rows_of

    head = head_of(latencies)
    print_table("latency of a payment, median / longest, by the time that a message takes", head, rows_of(latencies))
    if any(latency.median_ms is None for latency in latencies):
        remark("failed:", "payments become final however long messages take", "red")
        console.print(
            f"      look: timeouts must grow until blocks are final; raclette lab progress {name}", markup=False
        )


def _parts(name: str, overrides: Mapping[str, Any], seed: int, without: Sequence[str]) -> Iterator[Part]:
    """Yield the parts of the exam of this protocol or ledger. Raises ConfigError if it is unknown."""
    # `unknown_*` return an error text, or "" for a known name. One name can be both a protocol and a ledger.
    is_protocol, is_ledger = not unknown_protocol(name), not unknown_ledger(name)
    if (overrides or without) and not is_protocol:
        option = "--set" if overrides else "--without"
        raise ConfigError(f"{option} works only with protocols, and {name} is not a protocol; remove {option}")
    if without:
        from raclette.lab.hunt.invariant_names import check_invariants, invariant_names

        check_invariants(without, invariant_names(name))  # rejects unknown names
    if is_protocol:
        from raclette.exams.protocols import exam_runs

        protocol = find_protocol(name)
        # All parts share these two iterators, so each of their checks runs once, in the first part that reaches it.
        determinism = iter(() if protocol.own is None else questions("protocol", name))
        forks = _fork_questions(name, overrides, seed, without) if protocol.own and protocol.is_of_kit else ()
        for exam_run in exam_runs(name, overrides, seed=seed, without=without):
            # A mining rule gets the determinism check after its other checks; any other protocol gets it first.
            order = (exam_run.questions, determinism) if protocol.has_mining_rule else (determinism, exam_run.questions)
            checks = chain(*order, forks)
            yield Part("protocol", exam_run.parameters, checks, protocol.module, is_decisive=protocol.has_mining_rule)
    if is_ledger:
        from raclette.exams.ledgers import exam_of, variants_of

        custom_module = None if name in LEDGERS else extensions.find(extensions.LEDGER, name)
        determinism = iter(() if custom_module is None else questions("ledger", name))
        yield Part("ledger", {}, chain(determinism, exam_of(name).questions()), custom_module)
        for parameters, variant in variants_of(name):
            yield Part("ledger", parameters, variant.questions(), custom_module)
    if not (is_protocol or is_ledger):
        known = [*protocol_names(), *ledger_names()]
        raise ConfigError(
            f"this name is neither a protocol nor a ledger: {extensions.unknown(extensions.PROTOCOL, name, known)}"
        )


def _fork_questions(name: str, overrides: Mapping[str, Any], seed: int, without: Sequence[str]) -> Iterator[Question]:
    """Run a few randomised schedules that try to cause a fork. They expose a protocol that lacks a locking rule."""
    from raclette.lab.hunt.trial import run_seed

    asks = f"replicas agree in {FORK_SEEDS} runs that try to let one of them finalise a block alone"
    if overrides or "agreement" in without:
        yield Skipped(asks, "it needs the default parameters and the invariant `agreement`")
        return
    yield Question(asks, helps="")  # the hint names the failing seed, so it comes with the exception
    for number in range(seed * FORK_SEEDS, (seed + 1) * FORK_SEEDS):  # no two values of --seed share a run
        outcome = run_seed(name, number, tactics=["forks"], without=[*without, "liveness"])
        if outcome.failed:
            command = f"raclette hunt {name} --tactic forks --first {number} --seeds 1"
            raise FailedWithHint(str(outcome.breaches[0]), f"`{command}` shrinks the run and writes its transcript")


def _write_transcript(name: str, failure: Mapping[str, str], events: Recorded) -> str:
    """Write a failed check's last events into the current folder; return the file's name, or why there is none."""
    from raclette.exams.engine.transcript import lines_of

    file = Path(f"exam-{name}.txt")
    try:
        write_file(file, "\n".join([failure["question"], failure["what"], "", *lines_of(events), ""]))
    except OSError as error:
        return f"{file} was not written: {error.strerror}"
    return str(file)


def _run_part(name: str, part: Part, events: Recorded, *, quiet: bool) -> dict[str, Any]:
    """Run the part's checks until one fails; return the part's JSON entry.

    Its "wrong" is None after a pass. Otherwise it holds the failed question, the error ("what"), the source line
    ("where") and a hint ("look"). `events` collects the current check's events for the transcript.
    """
    asked: list[Question] = []
    skipped: list[str] = []
    failure = None
    running = None  # the question whose check runs when the generator resumes
    try:
        for question in part.questions:
            events.clear()
            _print_passed_and_skipped(running, question, quiet)
            running = None if isinstance(question, Skipped) else question
            if running:
                asked.append(running)
            else:
                skipped.append(question.asks)
        _print_passed_and_skipped(running, following=None, quiet=quiet)
    except ConfigError:  # unusable options are the command's error, and no verdict on the module
        raise
    except Exception as error:
        asks, helps = asked[-1]
        if isinstance(error, FailedWithHint):
            helps = error.helps
        where = _error_location(error, part.home)
        # The question's hint explains a failed check, so omit it if the examined module has crashed instead.
        hint = helps if isinstance(error, InvariantBroken) or not where else ""
        failure = {"question": asks, "what": _describe_error(error), "where": where, "look": hint}
        if events and part.location_suffix:  # only custom modules get a transcript
            failure["transcript"] = _write_transcript(name, failure, events)
        if not quiet:
            remark("failed:", asks, "red")
            for key in ("what", "where", "look", "transcript"):
                if failure.get(key):
                    console.print(f"      {key}: {failure[key]}", markup=False, soft_wrap=True)
    return {"asked": [question.asks for question in asked], "skipped": skipped, "wrong": failure}


def _print_passed_and_skipped(finished: Question | None, following: Question | None, quiet: bool) -> None:
    """Print `finished` as passed, and `following` if it is a `Skipped`. `quiet` prints only the latter, to stderr."""
    skipped = following if isinstance(following, Skipped) else None
    # A `Skipped` with the text of the preceding question means that this check was left out, and has not passed.
    if finished and not quiet and not (skipped and skipped.asks == finished.asks):
        remark("ok:", finished.asks, "green")
    if skipped and quiet:
        errors.print(f"skipped: {skipped.asks} ({skipped.helps})", markup=False, soft_wrap=True)
    elif skipped:
        remark("skipped:", f"{skipped.asks} ({skipped.helps})", "yellow")


def _describe_error(error: Exception) -> str:
    if isinstance(error, InvariantBroken):
        return str(error).partition(" exam: ")[2] or str(error)  # drop a prefix such as "ledger exam: "
    return str(error) if isinstance(error, RacletteError) else f"{type(error).__name__}: {error}"


def _error_location(error: Exception, home: ModuleType | None) -> str:
    """Return the last traceback line inside the examined module or package, or an empty string."""
    if home is None or home.__file__ is None:
        return ""
    file = Path(home.__file__)
    inside = file.parent if file.name == "__init__.py" else file
    original = error.__cause__ or error  # a check may have wrapped the module's exception
    frames = [frame for frame in extract_tb(original.__traceback__) if _is_in(frame.filename, inside)]
    return f"{frames[-1].filename}:{frames[-1].lineno} in {frames[-1].name}" if frames else ""


def _is_in(file: str, root: Path) -> bool:
    return Path(file) == root or root in Path(file).parents
