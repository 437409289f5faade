"""The file of `raclette sim --trace`, which has one line of JSON for each event of a run.

`sim` calls `follow` before the run, `finish` after it, and `close` in any case. A scenario's *fidelity* says how much
of each node is simulated: "full" is the whole node, and "engine" only its consensus state machine.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TextIO

from raclette.cli.output import errors
from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.lab.scenario import Scenario
    from raclette.sim.record import RunRecord
    from raclette.sim.simulate import Simulation
    from raclette.sim.trace import Line


class TraceFile:
    """Writer of one run's trace; without a path it does nothing. A failed write raises ConfigError."""

    def __init__(self, path: Path | None) -> None:
        self._path = path
        self._file: TextIO | None = None
        self._flush: Callable[[], None] = lambda: None

    def check(self, scenario: Scenario) -> None:
        """Raise ConfigError if the scenario's runs have no events of single nodes."""
        from raclette.protocols import find_protocol

        # `seals` is true for protocols that mine their blocks.
        if self._path and scenario.fidelity == "engine" and not find_protocol(scenario.protocol.name).seals:
            raise ConfigError(
                'fidelity: "engine" keeps only totals of a voting protocol\'s messages, not the events of each node; '
                "to use --trace, add --set fidelity=full"
            )

    def follow(self, simulation: Simulation) -> Simulation:
        """Write the events of a simulation that has not begun, as they happen; return it."""
        if self._path is not None:
            from raclette.sim.trace import Tracer

            self._flush = Tracer(simulation, self._write).flush
        return simulation

    def finish(self, report: Mapping[str, Any], record: RunRecord | None = None) -> None:
        """Complete and close the file. Below full fidelity, the events are written only now, from `record`."""
        if self._path is None:
            return
        from raclette.sim.trace import last_line, trace_record

        self._flush()
        for line in trace_record(record) if record is not None and record.fidelity != "full" else ():
            self._write(line)
        # A run that raised an exception has no digest (the hash of its events), and its trace gets no closing line.
        if report["digest"]:
            self._write(last_line(report))
        with self._opened() as file:
            file.close()
        errors.print(f"trace: {self._path}", markup=False, soft_wrap=True)

    def _write(self, line: Line) -> None:
        with self._opened() as file:
            file.write(line.text())

    @contextmanager
    def _opened(self) -> Iterator[TextIO]:
        """Open the file at its first line, so that a refused run leaves an earlier trace intact."""
        assert self._path is not None
        try:
            self._file = self._file or self._path.open("w", encoding="utf-8", newline="\n")
            yield self._file
        except OSError as error:
            self.close()
            raise ConfigError(f"--trace {self._path}: {error.strerror}; the trace is incomplete") from None

    def close(self) -> None:
        """Close the file and ignore write errors, so that an unfinished trace keeps as many lines as possible."""
        if self._file is not None:
            with suppress(OSError):
                self._file.close()
