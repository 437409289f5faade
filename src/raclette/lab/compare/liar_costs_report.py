"""Table, sentences and report page of `raclette lab compare --liars`; `liar_costs` defines the terms.

A cell's *share* is the fraction of its counted payments that were final when the load ended, divided by that fraction
in the protocol's calm run.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import orjson

from raclette.lab.compare.liar_costs import CALM, CRASH, FAULTY_NODE, SETTLE_S, Cell, Measurement, Setup
from raclette.lab.figures import Axis, Figure, Heatmap
from raclette.lab.figures.amounts import say
from raclette.lab.report.document import Document
from raclette.lab.report.names import listed

FILE = "liars.json"
NO_LIE = "no lie"
LEGEND = "share of calm throughput, median / worst wait, bytes of the busiest honest node"
# Below this use of the busiest uplink in calm, the load is called light.
_LIGHT_LOAD = 0.15


@dataclass(frozen=True)
class Results:
    """The finished cells of an experiment, in the order of its plan."""

    setup: Setup
    cells: Sequence[Cell]

    @property
    def protocols(self) -> list[str]:
        """The protocols that have a cell."""
        return list(dict.fromkeys(cell.protocol for cell in self.cells))

    @property
    def cases(self) -> list[str]:
        """The cases that have a cell."""
        return list(dict.fromkeys(cell.case for cell in self.cells))

    @property
    def holds(self) -> bool:
        """Whether no run had a violation, and each protocol was measured under at least one liar."""
        return not any(cell.violations for cell in self.cells) and all(map(self._lying, self.protocols))

    def cell(self, protocol: str, case: str) -> Cell | None:
        """Return the cell; None if the case does not apply to the protocol, or its run has not finished."""
        return next((cell for cell in self.cells if (cell.protocol, cell.case) == (protocol, case)), None)

    def _calm(self, protocol: str) -> Measurement | None:
        cell = self.cell(protocol, CALM)
        return cell.measurement if cell else None

    def told_no_lie(self, cell: Cell) -> bool:
        """Return whether the cell has a liar, but its run cannot be told from the calm one."""
        calm, own = self._calm(cell.protocol), cell.measurement
        return (
            cell.case not in (CALM, CRASH) and calm is not None and own is not None and own.behaviour == calm.behaviour
        )

    def share(self, cell: Cell) -> float | None:
        """Return the cell's share, 1 for as much as calm; None without a lie, a measurement or calm throughput."""
        calm, own = self._calm(cell.protocol), cell.measurement
        if own is None or calm is None or not calm.final_in_time or self.told_no_lie(cell):
            return None
        return own.final_in_time * calm.counted / (own.counted * calm.final_in_time)

    def _lying(self, protocol: str) -> list[tuple[float, Measurement, str]]:
        """Return (share, measurement, kind) for each liar that was measured under the protocol."""
        liar_cells = (cell for cell in self.cells if cell.protocol == protocol and cell.case not in (CALM, CRASH))
        return [
            (share, cell.measurement, cell.case)
            for cell in liar_cells
            if cell.measurement and (share := self.share(cell)) is not None
        ]

    def answer(self) -> Iterator[str]:
        """Yield a sentence on each protocol's worst cell, and one on each violation."""
        for protocol in self.protocols:
            if not (lying := self._lying(protocol)):
                yield f"{protocol}: no liar was measured, since none lied or the runs gave no throughput to compare."
                continue
            share, _, worst_kind = min(lying, key=lambda entry: entry[0])
            _, slowest, slowest_kind = max(lying, key=lambda entry: entry[1].worst_wait_s)
            yield (
                f"{protocol}: the worst liar, {worst_kind}, leaves {_percent(share)} of calm throughput; the longest "
                f"wait is {_worst_wait(slowest)}, under {slowest_kind}."
            )
        for cell in self.cells:
            for checker, detail in cell.violations.items():
                yield f"Violation under {cell.protocol}, {cell.case}: {checker}: {detail}"

    def head(self) -> tuple[str, ...]:
        """Return the table's column headings."""
        return (f"node {FAULTY_NODE}", *self.protocols)

    def rows(self) -> list[tuple[str, ...]]:
        """Return a row for each case, whose cells `LEGEND` explains."""
        return [(case, *(self._text(self.cell(name, case)) for name in self.protocols)) for case in self.cases]

    def _text(self, cell: Cell | None) -> str:
        if cell is None:
            return "-"
        violated = f" (violates {', '.join(cell.violations)})" if cell.violations else ""
        if cell.measurement is None:
            return "failed"
        if self.told_no_lie(cell):
            return NO_LIE + violated
        own, share = cell.measurement, self.share(cell)
        median = "?" if own.median_wait_s is None else say(own.median_wait_s, "s")
        return (
            f"{'?' if share is None else _percent(share)}, {median} / {_worst_wait(own)}, "
            f"{own.busiest_bytes / 1e6:.1f} MB{violated}"
        )

    def method(self) -> Iterator[str]:
        """Yield how the cells were measured, and what the measurement leaves out."""
        setup = self.setup
        calm_runs = [(cell, cell.measurement) for cell in self.cells if cell.case == CALM and cell.measurement]
        changed = ", except for those given by --set" if setup.parameters else ""
        yield (
            f"Each cell is one run (seed {setup.seed}) of {setup.nodes} validators, {setup.distance_ms} ms apart, with "
            f"links of {setup.uplink_mbit_s:,} Mbit/s and a deployed node's defaults{changed}. Node {FAULTY_NODE} is "
            f"faulty from the start. Clients send {setup.rate:,} payments a second, and only those first sent to an "
            "honest node count. Throughput is the part of them that is final when the load ends. A wait ends with "
            f"finality at the first honest node, for which a run goes on for up to {SETTLE_S} s. Bytes are those sent "
            "in the whole run."
        )
        usage = {
            cell.protocol: 8 * calm.busiest_bytes / (cell.load_s * setup.uplink_mbit_s * 1e6)
            for cell, calm in calm_runs
        }
        if calm_runs:
            loads = [
                f"{cell.load_s} s and {_percent(usage[cell.protocol])} for {cell.protocol}" for cell, _ in calm_runs
            ]
            yield f"The length of the load, and its calm use of the busiest uplink, are {listed(loads)}."
        if light := [protocol for protocol, used in usage.items() if used < _LIGHT_LOAD]:
            yield f"The load is light for {listed(light)}, which favours the shares; lower --uplink or raise --rate."
        if partial := [cell.protocol for cell, calm in calm_runs if calm.proposers < setup.nodes]:
            yield f"Not every validator made a block in the calm run of {listed(partial)}: it covers no whole rotation."
        if any(map(self.told_no_lie, self.cells)):
            yield f'"{NO_LIE}": the run had the traffic and the blocks of the calm one, so it measures nothing.'
        yield "Processor time is not modelled, so a flood costs only bandwidth."

    def figure(self) -> Figure:
        """Draw the shares of all cells."""
        cases = self.cases[::-1]  # a heat map's first row is at the bottom
        cells = [[self.cell(protocol, case) for protocol in self.protocols] for case in cases]
        shares = [[self.share(cell) if cell else None for cell in row] for row in cells]
        percents = [[None if share is None else round(100 * share) for share in row] for row in shares]
        return Figure(
            name="liars",
            title="Throughput with one faulty validator",
            x=Axis("protocol"),
            y=Axis(f"node {FAULTY_NODE}"),
            layers=[Heatmap("share of calm throughput (%)", self.protocols, cases, percents)],
            caption="Percent of the calm run's throughput. A cell is empty if its liar does not apply or told no lie.",
        )

    def to_json(self) -> dict[str, Any]:
        """Return the settings, the sentences and the cells."""
        return {
            "setup": asdict(self.setup),
            "holds": self.holds,
            "answer": list(self.answer()),
            "method": list(self.method()),
            "cells": [
                asdict(cell) | {"share": self.share(cell), "told_no_lie": self.told_no_lie(cell)} for cell in self.cells
            ],
        }

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Results:
        """Parse the output of `to_json`."""
        cells = []
        for cell in data["cells"]:
            measurement = Measurement(**cell["measurement"]) if cell["measurement"] else None
            cells.append(Cell(cell["protocol"], cell["case"], cell["load_s"], measurement, cell["violations"]))
        return cls(Setup(**data["setup"]), cells)

    def write_page(self, directory: Path, *, command: str) -> Path:
        """Write `report.html`, its figure and `FILE`; return the page's path. Raises OSError."""
        document = Document("What does one faulty validator cost?", "Throughput and waits under each liar")
        document.answer(list(self.answer()))
        document.figure(self.figure())
        document.text(f"Each cell has the {LEGEND}.")
        document.table(self.head(), self.rows())
        document.section("Method")
        for paragraph in self.method():
            document.text(paragraph)
        document.code(command)
        directory.mkdir(parents=True, exist_ok=True)
        text = orjson.dumps(self.to_json(), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
        (directory / FILE).write_bytes(text)
        return document.write(directory)


def _percent(fraction: float) -> str:
    return f"{100 * fraction:.0f} %"


def _worst_wait(measurement: Measurement) -> str:
    return f"{'over ' if measurement.never_final else ''}{say(measurement.worst_wait_s, 's')}"
