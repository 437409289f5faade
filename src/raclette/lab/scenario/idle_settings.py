"""Notes on settings that had no effect on a run, or not the one that their names suggest.

The notes are sentences for the reports of scenarios and sweeps. A *row* has the report and metrics of one run by name.
*Liars* are Byzantine nodes.
"""

from collections.abc import Iterable, Iterator, Sequence

from raclette.lab.report.liar_texts import say_empty_shares
from raclette.lab.scenario.model import Scenario
from raclette.lab.scenario.resolve import is_code_found, resolve_finished
from raclette.lab.scenario.summary import Row
from raclette.protocols import declaration_of
from raclette.sim.bad_clients.run_schedule import attacks_of

# Minimum duration of the load, in median latencies. Throughput is measured until the last transaction is executed,
# about one latency after the load ends, so at this duration it comes out a sixth too low.
LOAD_LATENCIES_MIN = 5


def seed_notes(scenario: Scenario, rows: Sequence[Row]) -> list[str]:
    """Return the notes on runs of one scenario. A row has the keys of a run's report and its metrics."""
    return gather([(row, _run_notes(scenario, row)) for row in rows])


def sweep_notes(runs: Iterable[tuple[Scenario, Row]], keys: Sequence[str]) -> list[str]:
    """Return the notes on a sweep over `keys`.

    Unlike `seed_notes`, they include warnings about liars and faults, which a single run shows in its summary.
    """
    from raclette.lab.sweep.results import results_of

    # Where a result and a swept setting have the same name, `results_of` selects the result.
    return gather([(row, _swept_run_notes(scenario, results_of(row))) for scenario, row in runs], keys)


def gather(runs: Sequence[tuple[Row, Iterable[str]]], keys: Sequence[str] = ()) -> list[str]:
    """Merge the notes of (row, notes) pairs, so that each appears once.

    A note that applies to only some runs also gives their number, and the `keys` and seed of the first.
    """
    rows_by_note: dict[str, list[Row]] = {}
    for row, notes in runs:
        for note in dict.fromkeys(notes):
            rows_by_note.setdefault(note, []).append(row)
    merged = []
    for note, rows in rows_by_note.items():
        first = ", ".join(f"{key}={rows[0][key]}" for key in (*keys, "seed"))
        extent = f" This concerns {len(rows):,} of {len(runs):,} runs, first {first}."
        merged.append(note + extent if len(rows) < len(runs) else note)
    return merged


def _swept_run_notes(scenario: Scenario, row: Row) -> Iterator[str]:
    if row.get("beyond"):
        yield f"The liars exceeded what {scenario.protocol.name} tolerates, so a violation is no fault of the protocol."
    # Repeat the run's choice of liars and faults, to report any share such as "10%" that selected no node.
    yield from say_empty_shares(resolve_finished(scenario, [row["seed"]]))
    yield from _run_notes(scenario, row)


def _run_notes(scenario: Scenario, row: Row) -> Iterator[str]:
    # `mischief` counts attacks by malicious clients. A custom ledger's code may no longer be importable by now.
    if scenario.workload.mischief and is_code_found(scenario) and not attacks_of(scenario.ledger):
        yield f"workload.mischief had no effect: the ledger {scenario.ledger} has no ATTACKS in lab/adversary.py."
    # A protocol declares notes for those of its parameters whose names mislead.
    notes = declaration_of(scenario.protocol.name).parameter_notes
    yield from (note for name, note in notes.items() if name in scenario.protocol.parameters)
    # Only protocols whose miners elect committees have this column.
    if row.get("elections") == 0:
        yield (
            "No committee was elected, so protocol.committee_size had no effect; only the validators of genesis "
            "served. Lengthen the run and its load."
        )
    if _is_load_short(scenario, row):
        yield (
            f"The load was too short for a steady throughput: under {LOAD_LATENCIES_MIN} median latencies. Throughput "
            "shows a limit only if a larger workload.count does not raise it."
        )


def _is_load_short(scenario: Scenario, row: Row) -> bool:
    if not (row.get("throughput") and row.get("p50_ms")):
        return False
    load_ms = 1_000 * row["submitted"] / scenario.workload.rate
    return bool(load_ms < LOAD_LATENCIES_MIN * row["p50_ms"])
