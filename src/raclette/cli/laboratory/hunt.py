"""Commands `raclette hunt` and `lab mutants`: randomised search for invariant violations.

A hunt fuzzes a consensus protocol. This module parses options and prints results; `lab.hunt` does the work:

1. For each seed, a *tactic* (a generator) draws a *schedule* of faults, such as crashes and Byzantine nodes ("liars").
2. Simulating the schedule gives an `Outcome`, whose `breaches` are the violations of invariants.
3. A failing run is a *finding*. It is *shrunk* by removing faults while it still fails, and saved for --replay.

A *mutant* is a known bug, planted to test the hunt itself. `caught` means that a run failed, with or without one.

A pass says little if the runs were tame, so most of the output is about `Coverage`:

- Events, such as "crashes": `runs` counts the runs with each, and `totals` its occurrences.
- `situations` are the branches of the protocol's code, and risky patterns of votes. `reached` counts the runs that met
  each of these, or each *lemma*, a runtime check of one step of the safety proof.
- `excused` counts the runs that skipped or relaxed a check (a "question" in the output), by reason.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.laboratory.checked_lemmas import lemmas_to_json, show_lemmas
from raclette.cli.laboratory.playback import Explore, Page, PlaybackFile, filming, playback_file_for
from raclette.cli.options import given, refuse, typed
from raclette.cli.output import (
    VERDICT_FAILED,
    Json,
    console,
    fail,
    interrupted,
    one_line_errors,
    print_json,
    print_pairs,
    remark,
)
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import file_for, folder_for
from raclette.cli.tables import print_table
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.gc_tuning import importing
from raclette.protocols import PROTOCOLS
from raclette.store.paths import parse_path
from raclette.system.shell import quote

if TYPE_CHECKING:
    from raclette.lab.hunt import HuntConfig, HuntReport, Outcome
    from raclette.lab.hunt.coverage import Coverage
    from raclette.sim.log import Entry

SHOWN_FINDINGS_MAX = 10  # later findings are printed only if they were shrunk
SHOWN_LINES_MAX = 20  # of each shrunk schedule
# The coverage table shows only this many of the most frequent events.
COVERAGE_ROWS_MAX = 24

Protocol = Annotated[str, typer.Argument(help="Consensus protocol: see `raclette protocols`.")]
Mutant = Annotated[str, typer.Option("--mutant", help="Plant this known bug first: see `raclette lab mutants`.")]
Jobs = Annotated[int, typer.Option(min=0, help="Processes (0: one for each core).")]
Without = Annotated[
    list[str] | None,
    typer.Option(
        "--without", metavar="INVARIANT", help="Leave out this invariant, such as livelock (may be repeated)."
    ),
]

# The failing seeds that are printed as they are found. The summary counts all.
_FAILURES_LISTED = 10


@examples(
    f"raclette hunt {DEFAULT_PROTOCOL} --seeds 1000",
    "raclette hunt nakamoto --minutes 10 --json",
    f"raclette hunt {DEFAULT_PROTOCOL} --replay 4711",
    f"raclette hunt {DEFAULT_PROTOCOL} --replay 4711 --explore",
    f"raclette hunt {DEFAULT_PROTOCOL} --replay hunt-{DEFAULT_PROTOCOL}-4711/replay.json",
    "raclette hunt simplex --mutant X3",
    "raclette hunt simplex --ledger community --seeds 40",
    f"raclette hunt {DEFAULT_PROTOCOL} --tactic twins --tactic phases --seeds 200",
    f"raclette hunt {DEFAULT_PROTOCOL} --without liveness --without pace",
)
@one_line_errors
def hunt(
    context: typer.Context,
    protocol: Protocol,
    minutes: Annotated[
        float, typer.Option(min=0, help="Time limit (default: one minute, unless --seeds is given).")
    ] = 0.0,
    seeds: Annotated[int, typer.Option(min=0, help="Number of seeds to try.")] = 0,
    first: Annotated[int, typer.Option(min=0, help="The first seed (default: 0).")] = 0,
    ledger: Annotated[str, typer.Option(help="Use only this built-in ledger; each has its own range of seeds.")] = "",
    mutant: Mutant = "",
    tactic: Annotated[
        list[str] | None,
        typer.Option(
            "--tactic", metavar="NAME", help="Use only this tactic, such as engines or nodes (may be repeated)."
        ),
    ] = None,
    without: Without = None,
    jobs: Jobs = 0,
    replay: Annotated[
        str, typer.Option(help="Run only this seed or replay file and report the result.", metavar="SEED|FILE")
    ] = "",
    out: Annotated[
        Path | None, typer.Option(help="Folder for replay, transcript and diagram of what is found or replayed.")
    ] = None,
    explore: Explore = False,
    page: Page = None,
    shrink: Annotated[float, typer.Option(min=0, help="Seconds to spend on shrinking a failing schedule.")] = 30.0,
    json: bool = Json,
) -> None:
    """Search seeds, schedules, topologies, Byzantine nodes and faults for a violation; shrink and draw it.

    Exit code 0 if nothing was found, else 1. With a mutant planted: 0 if it was caught, 1 if not. Findings made before
    an interruption are reported.
    """
    with importing():  # imports of `lab` are local throughout, so that --help does not load the simulator
        from raclette.lab.hunt import HuntConfig

    # `refuse` raises ConfigError if its set of options is not empty.
    given_options = given(context)
    if replay:
        refuse(
            given_options & {"minutes", "seeds", "first", "ledger", "jobs", "shrink"},
            "has no effect with --replay, which is one run",
        )
    else:
        refuse(
            given_options & {"explore", "page"},
            "shows a single run; add --replay with a seed or a replay file",
        )
    if not replay and mutant and out is None:
        refuse(
            given_options & {"shrink"},
            "has no effect with --mutant alone; add --out to shrink and save the failing run",
        )
    out = folder_for(out)

    config = HuntConfig(
        protocol=protocol,
        seeds=seeds,
        seconds=60 * minutes if minutes or seeds else 60.0,  # --seeds alone gives 0: no time limit
        first=first,
        mutant=mutant,
        jobs=jobs,
        out=out,
        dissect=out is not None or not mutant,  # whether to shrink findings and write their files
        shrink_seconds=shrink,
        tactics=distinct(tactic),
        without=distinct(without),
        ledger=ledger,
    )
    config.validate()
    if replay:
        run_name = replay if replay.isdecimal() else (parse_path(replay).parent.name or "replay")
        playback = playback_file_for(f"hunt-{protocol}-{run_name}", page, explore=explore)
        replay_run(config, replay, playback, command=typed(context), json=json)
    else:
        _hunt(config, json)


def distinct(names: Sequence[str] | None) -> tuple[str, ...]:
    """Return the values of a repeated option, sorted and each once."""
    return tuple(sorted(set(names or ())))


def show_choices(tactics: Sequence[str], without: Sequence[str]) -> None:
    """Print the chosen tactics and the invariants left out, if there are any."""
    if tactics:
        remark("tactics chosen:", ", ".join(tactics), "yellow")
    if without:
        remark("invariants left out:", ", ".join(without), "yellow")


def _hunt(config: HuntConfig, json: bool) -> None:
    from raclette.lab.hunt.hunter import hunt as run_hunt

    with progress_bar(elapsed=True) as progress:
        bar = progress.add_task(config.protocol, total=config.seeds or None)
        failures = count()

        def on_outcome(outcome: Outcome, coverage: Coverage) -> None:
            seconds = max(progress.tasks[0].elapsed or 0.0, 1e-3)
            progress.update(bar, advance=1, description=_caption(config, coverage, coverage.seeds / seconds))
            if outcome.failed and not json and next(failures) < _FAILURES_LISTED:
                remark(f"seed {outcome.seed}", f"({outcome.tactic}) {outcome.breaches[0]}", "red")

        report = run_hunt(config, on_outcome)
    if json:
        print_json(report.to_json() | lemmas_to_json(config.protocol, config.without, report.coverage.reached))
    elif report.coverage.seeds:
        _show(report)
    if report.interrupted:
        interrupted(f"{report.coverage.seeds:,} seeds had ended")
    if not report.coverage.seeds:
        fail("no simulated run finished within the time limit, so nothing was tested; raise --minutes or give --seeds")
    # With a planted bug, success means finding a violation; without one, it means finding none.
    if report.caught != bool(config.mutant):
        raise typer.Exit(VERDICT_FAILED)


def _caption(config: HuntConfig, coverage: Coverage, rate: float) -> str:
    run_counts = coverage.runs
    words = [f"{config.protocol}{' ' + config.mutant if config.mutant else ''}: {rate:.1f} seeds/s"]
    for name, label in (
        ("view-changes", "view changes"),
        ("forks", "forks"),
        ("evidence", "evidence"),
        ("crashes", "crashes"),
    ):
        if run_counts[name]:
            words.append(f"{label} {run_counts[name]:,}")
    return ", ".join((*words, f"liars {run_counts['liars']:,}"))


def _show(report: HuntReport) -> None:
    """Print a hunt's verdict, and then its findings, or else its coverage and gaps."""
    from raclette.lab.hunt.catching_up.faulty_responses import WRONG
    from raclette.lab.hunt.outcome import FORKS_AMONG
    from raclette.lab.report.names import counted

    coverage, mutant = report.coverage, report.config.mutant
    tried = f"{counted(coverage.seeds, 'seed')} ({report.seconds:,.0f} s)"
    if not report.caught:
        mutant_survived = bool(mutant) and not report.interrupted
        remark(
            "nothing found",
            f"in {tried}" + (f": {mutant} was not caught" if mutant_survived else ""),
            "red" if mutant_survived else "green",
        )
    else:
        remark("found", f"{counted(report.failures, 'failing run')} in {tried}", "green" if mutant else "red")
    show_choices(report.config.tactics, report.config.without)
    if report.caught:
        _show_findings(report)
        return
    runs = ", ".join(f"{name} {count:,}" for name, count in coverage.tactics.most_common())
    remark("runs of each tactic:", runs, "dim")
    # Two kinds of counters get summary lines instead of table rows: the network sizes that the tactic `forks` has tried
    # (prefix FORKS_AMONG), and the wrong answers given to nodes that catch up (prefix WRONG).
    sizes = sorted((event, count) for event, count in coverage.runs.items() if event.startswith(FORKS_AMONG))
    if sizes:
        counts = (f"{size.removeprefix(FORKS_AMONG)} ({counted(count, 'run')})" for size, count in sizes)
        remark(FORKS_AMONG.strip(), ", ".join(counts), "dim")
    common = [(what, count) for what, count in coverage.runs.most_common() if not what.startswith((WRONG, FORKS_AMONG))]
    rows = [(what, f"{count:,}", f"{coverage.totals[what]:,}") for what, count in common[:COVERAGE_ROWS_MAX]]
    title = f"what happened in {counted(coverage.seeds, 'run')}"
    print_table(title, ("what", "runs", "in all"), rows, numbers=("runs", "in all"))
    if coverage.excused:
        excused = [(reason, f"{count:,}") for reason, count in coverage.excused.most_common()]
        print_table("questions left out or made easier", ("question and reason", "runs"), excused, numbers=("runs",))
    if coverage.wrong_answers:
        remark("catching up", f"with {counted(coverage.wrong_answers, 'kind')} of wrong answers", "dim")
    if coverage.missing:  # events that every long hunt of this protocol should produce
        remark("a weak hunt:", f"this never happened: {', '.join(coverage.missing)}", "yellow")
    unreached = coverage.never
    reached = len(coverage.situations) - len(unreached)
    remark("situations:", f"{reached:,} of {len(coverage.situations):,} reached; --json names the others", "dim")
    _show_untested(coverage)
    _show_votes(coverage)
    show_lemmas(coverage.protocol, report.config.without, coverage.reached)


def _show_findings(report: HuntReport) -> None:
    """Print the saved findings, the simplest first, and then the replay commands of some others."""
    from raclette.lab.hunt.hunter import simplicity

    for number, finding in enumerate(sorted(report.findings, key=lambda each: (not each.shrunk, simplicity(each)))):
        if number >= SHOWN_FINDINGS_MAX:
            break
        if finding.explanation:
            _show_explanation(finding.explanation)
        else:
            remark(f"seed {finding.seed}", f"({finding.tactic}) {finding.shrunk_breach or finding.breach}", "red")
        # Key events make the schedule unnecessary; the transcript has it.
        schedule = [] if finding.explanation[2:] else finding.shrunk[:SHOWN_LINES_MAX]
        for line in (*schedule, *finding.story):
            console.print(f"    {line}", markup=False, highlight=False, soft_wrap=True)
        console.print(f"replay: {finding.replay}", markup=False, soft_wrap=True)
        if finding.unwritten:  # the error that prevented saving it
            console.print(f"not written: {finding.unwritten}", markup=False, soft_wrap=True)
        if finding.folder:
            files = f"{finding.folder}: replay.json, transcript.txt, diagram.svg"
            console.print(f"shrunk in {finding.tries} runs, in {files}", markup=False, soft_wrap=True)
            if finding.shrink_timed_out:
                limit = f"{report.config.shrink_seconds:g} s"
                remark("shrinking ran out of time", f"after {limit}; raise --shrink for a shorter replay", "yellow")
            shrunk_file = quote(str(Path(finding.folder, "replay.json")))
            command = f"raclette hunt {report.config.protocol} --replay {shrunk_file} --explore"
            console.print(f"see why: {command}", markup=False, soft_wrap=True)
    if not any(finding.folder for finding in report.findings):
        console.print("see why: the replay with --explore", markup=False)


def _show_explanation(lines: Sequence[str]) -> None:
    """Print a finding's headline, key events and conclusion."""
    for number, line in enumerate(lines):
        console.print(line, style=None if number else "red", markup=False, highlight=False, emoji=False, soft_wrap=True)


def _show_untested(coverage: Coverage) -> None:
    """Print the branches in a custom protocol's code that no run has taken."""
    if coverage.files:
        remark("conditions measured in:", ", ".join(coverage.files), "dim")
    untested = coverage.untested
    if not untested:
        return
    remark("not tested:", "no run took these branches of your code, so a bug in them would pass", "yellow")
    for branch in untested:
        console.print(f"  {branch}", markup=False, highlight=False, soft_wrap=True)
    console.print(
        "Other guards may be just as untested: harmless traffic takes a condition both ways, and a forgotten guard "
        "has no line. "
        'To test a guard, remove it and write the attack that it stops; the manual\'s page "Write an attack" shows how.'
        f" `raclette hunt {coverage.protocol} --replay attack.json` plays it.",
        markup=False,
    )


def _show_votes(coverage: Coverage) -> None:
    """Print how often honest votes came close to a fork; a pass says little where they never did."""
    from raclette.lab.hunt.engines.reached_situations import PATTERNS

    # These counters are named "KIND OF MESSAGE: PATTERN", with patterns such as "once more, after a restart".
    # The table has a row for each pattern and a column for each kind.
    pairs = (name.rpartition(": ") for name in coverage.reached)
    kinds = sorted({kind for kind, _, pattern in pairs if pattern in PATTERNS})
    rows = [(pattern, *(f"{coverage.reached[f'{kind}: {pattern}']:,}" for kind in kinds)) for pattern in PATTERNS]
    if kinds:
        print_table("runs with rare situations", ("an honest message", *kinds), rows, numbers=kinds)
    console.print("No run failed. A hunt samples schedules, so it cannot prove that a protocol is safe.")


def replay_run(config: HuntConfig, replay: str, playback: PlaybackFile | None, command: str, json: bool) -> None:
    """Replay one run from its seed or file. Raises ConfigError, and Exit if the verdict is a failure.

    With `playback`, also record a *film*, an HTML animation of the run. `command` is the user's command line.
    """
    from raclette.lab.hunt import Replay, keep_finding, read_replay, run_schedule, tactic_of
    from raclette.lab.hunt.checked_lemmas import recording_lemmas
    from raclette.lab.hunt.finding import with_explanation, with_last_states
    from raclette.lab.hunt.trial import draw_schedule
    from raclette.sim.inspection.inspector import Inspector
    from raclette.sim.measured_code import measured_code

    # Load a custom protocol now. This raises ConfigError if the loaded code differs from its files.
    measured_code([config.protocol])
    if replay.isdecimal():
        tactic = tactic_of(config.protocol, int(replay), config.tactics, config.without)
        schedule = draw_schedule(tactic, config.protocol, int(replay), config.mutant, config.without)
        replayed = Replay(tactic, schedule, config.mutant, without=config.without, tactics=config.tactics)
    elif parse_path(replay).is_file():
        replayed = read_replay(parse_path(replay), config.protocol)
        if config.mutant and config.mutant != replayed.mutant:
            raise ConfigError(
                f"mutant: the replay file was recorded with {replayed.mutant or 'no mutant'}; remove --mutant"
            )
        if config.tactics and replayed.tactic.name not in config.tactics:
            raise ConfigError(f"--tactic: the replay file is a run of {replayed.tactic.name!r}; leave the option out")
        replayed = replace(replayed, without=distinct((*replayed.without, *config.without)))
    else:
        raise ConfigError(f"--replay {replay}: no such file; give a seed or the path of a replay file")
    entries: list[Entry] = []
    log_sink = entries.append if config.out is not None else None
    with recording_lemmas() as lemmas_run:
        if playback is None:
            inspector = Inspector(log_sink)
            outcome = run_schedule(
                replayed.tactic, replayed.schedule, replayed.mutant, inspector, without=replayed.without
            )
        else:
            from raclette.lab.hunt.film import film_finding

            with filming(log_sink) as recorder:
                outcome = run_schedule(
                    replayed.tactic, replayed.schedule, replayed.mutant, recorder, without=replayed.without
                )
            inspector = recorder.inspector
            playback.show(film_finding(replayed, outcome, recorder, command))
    outcome = with_explanation(outcome, replayed.schedule, inspector)
    outcome = replace(with_last_states(outcome, inspector), reached=outcome.reached | lemmas_run)
    _show_replay(config, replayed, outcome, playback, json)
    if config.out is not None:
        heading = [f"{config.protocol}, seed {replayed.schedule.seed}"]
        keep_finding(config.out, replayed, outcome, entries, heading, inspector=inspector)
    if outcome.failed != bool(replayed.mutant):  # a run should fail exactly if a bug is planted
        raise typer.Exit(VERDICT_FAILED)


def _show_replay(
    config: HuntConfig, replayed: Any, outcome: Outcome, playback: PlaybackFile | None, json: bool
) -> None:
    """Print one run. `replayed` is its `lab.hunt.Replay`: the schedule and the options with which it ran."""
    if json:
        first = outcome.breaches[0] if outcome.breaches else None
        print_json(
            {
                "protocol": config.protocol,
                "mutant": replayed.mutant or None,
                "seed": outcome.seed,
                "tactic": outcome.tactic,
                "tactics": list(replayed.tactics),
                "without": list(replayed.without),
                **lemmas_to_json(config.protocol, replayed.without, outcome.reached),
                "caught": outcome.failed,
                "invariant": first.checker if first else None,
                "breaches": [breach.to_json() for breach in outcome.breaches],
                "happened": dict(outcome.happened),
                "digest": outcome.digest,
                "excused": list(outcome.excused),
                "story": list(outcome.story),
                "explanation": list(outcome.explanation),
                "last_states": list(outcome.last_states),
                "unplayed": list(outcome.unplayed),
                "last_step_played": outcome.played[-1] if outcome.played else None,
                "undecodable": outcome.undecodable,
                "schedule": replayed.schedule.to_json(),
                **({"page": str(playback.path)} if playback is not None else {}),
            }
        )
        return
    if outcome.explanation[1:]:  # a headline alone would only repeat the breach below
        _show_explanation(outcome.explanation)
    for line in replayed.schedule.describe():
        console.print(line, markup=False)
    show_choices(replayed.tactics, replayed.without)
    print_pairs("what happened", dict(outcome.happened) | {"digest": outcome.digest})
    for line in outcome.story:
        console.print(line, markup=False, highlight=False, soft_wrap=True)
    for step in outcome.unplayed:
        remark("could not happen:", step, "yellow")
    for breach in outcome.breaches:
        remark("broken", breach, "red")
        if breach.traceback:
            console.print(breach.traceback, markup=False)
    for line in outcome.last_states:
        console.print(line, markup=False, highlight=False, emoji=False, soft_wrap=True)
    if not outcome.breaches:
        show_lemmas(config.protocol, replayed.without, outcome.reached)
        _show_pass(outcome, replayed.without)
    if playback is not None:
        playback.print_path()


def _show_pass(outcome: Outcome, without: Sequence[str]) -> None:
    """Print the verdict of a run without a violation, with all that it does not cover."""
    from raclette.lab.hunt.engines.run_schedule import HEALED
    from raclette.lab.hunt.outcome import FINAL_BLOCKS

    if outcome.tactic == "forks":
        remark("final blocks:", outcome.happened.get(FINAL_BLOCKS, 0), "dim")
    elif "blocks" in outcome.happened:
        remark("blocks:", outcome.happened["blocks"], "dim")
    # HEALED says that liveness was checked only after the faults had ended. That is normal, so it is not listed.
    skipped = [*without, *(reason for reason in outcome.excused if reason != HEALED)]
    gaps = [_describe_played(outcome.played)] if outcome.unplayed else []
    if skipped:
        gaps.append(f"these checks were skipped or relaxed: {'; '.join(skipped)}")
    if gaps:
        remark("everything held, but", ", and ".join(gaps), "yellow")
    else:
        console.print("[green]everything held[/green]")
    if outcome.undecodable:
        cause = f"it cannot decode {outcome.undecodable:,} of the stored messages, so this run shows no fix; hunt again"
        remark("the replay no longer fits the protocol:", cause, "yellow")


def _describe_played(played: Sequence[bool]) -> str:
    """Describe a partial replay. `played` says for each step of the schedule whether it took effect."""
    last = "its last step was played" if played[-1] else "its last step was not played, so the bug may still be there"
    return f"the schedule was not played in full ({sum(played):,} of {len(played):,} steps; {last})"


@examples(
    "raclette lab mutants simplex",
    "raclette lab mutants --seeds 400 --json",
    "raclette lab mutants --page results.md",
)
@one_line_errors
def mutants(
    protocol: Annotated[str, typer.Argument(help="Plant only the bugs of this protocol.")] = "",
    seeds: Annotated[int, typer.Option(min=1, help="Maximum number of seeds for each bug.")] = 2_000,
    minutes: Annotated[float, typer.Option(min=0.01, help="Time limit for each bug; most need seconds.")] = 20.0,
    first: Annotated[int, typer.Option(min=0, help="The first seed (default: 0).")] = 0,
    jobs: Jobs = 0,
    only: Annotated[list[str] | None, typer.Option("--only", help="Only this mutant (may be repeated).")] = None,
    page: Annotated[
        Path | None,
        typer.Option(help="Update the results in this Markdown page, keeping those of other bugs."),
    ] = None,
    json: bool = Json,
) -> None:
    """Plant each known published bug and hunt for it; report the invariant that fires and the seeds needed.

    Exit code 0 if all were caught, else 1.
    """
    from raclette.lab.hunt.mutants import hunt_all
    from raclette.lab.mutants.page import update as update_page

    names = [protocol] if protocol else list(PROTOCOLS)
    wanted = [name.lower() for name in only or ()]
    page = file_for(page, "--page")
    rows: list[dict[str, Any]] = []  # one result for each mutant
    all_finished = True
    try:
        for row in hunt_all(names, wanted, seeds=seeds, seconds=60 * minutes, first=first, jobs=jobs):
            rows.append(row)
            if not json:
                _show_mutant(row)
    except KeyboardInterrupt:
        all_finished = False
    if json:
        print_json(rows)
    elif rows:
        columns = ("protocol", "id", "title", "source", "invariant", "seeds", "seconds")
        print_table("", columns, ([row[key] for key in columns] for row in rows), numbers=("seeds", "seconds"))
    if page is not None and rows:
        update_page(page, rows)
    if not all_finished:
        interrupted(f"{len(rows)} mutants had been hunted")
    if not all(row["caught"] for row in rows):
        raise typer.Exit(VERDICT_FAILED)


def _show_mutant(row: Mapping[str, Any]) -> None:
    """Print the result for one mutant."""
    from raclette.lab.report.names import counted

    verdict = "no seed ended in this time"
    if row["seeds"]:
        verdict = f"caught by {row['invariant']}" if row["caught"] else "not caught"
        verdict += f" in {counted(row['seeds'], 'seed')}"
    remark(f"{row['protocol']} {row['id']}", verdict, "green" if row["caught"] else "red")
