"""The terminal UI of `raclette sim --watch`, which shows a simulated network of nodes while it runs.

The simulation has a virtual clock (`world.kernel.now`, in ns), and advances in *steps* of at most `SLICE_NS`. It shares
the UI's thread: on each timer tick, `_frame` runs the steps that the chosen speed calls for, and then redraws.
`drawing` makes the panels' contents from the simulated nodes (`world`) and the run's growing history (`record`).
"""

from time import perf_counter
from typing import ClassVar

from rich.text import Text
from textual.app import App, ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal, Vertical
from textual.widgets import DataTable, Footer, Header, RichLog, Static

from raclette.cli.laboratory.watch import drawing
from raclette.primitives.errors import Misuse
from raclette.primitives.units import SECOND
from raclette.sim.record import RunRecord
from raclette.sim.simulate import SimReport, Simulation

# Virtual seconds per real second; 0 means as fast as possible. `WatchApp.speed` is an index into this tuple.
SPEEDS = (0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 50.0, 0.0)
START_SPEED_INDEX = 3
# Seconds per frame, and how many of them may be spent on simulating. The rest is left for drawing and keys.
FRAME_S, BUSY_S = 0.1, 0.06
# The weight of the previous value in the moving averages of the displayed rates.
_SMOOTHING = 0.8


class WatchApp(App[SimReport]):
    """Live view of a `simulation` that was created with record=True.

    Textual calls `compose` and `on_mount` at the start, and `action_NAME` for a key in BINDINGS (key, NAME, label).
    The inherited `run` returns what is passed to `exit`: the report, or None if the user left before the end.
    """

    CSS = """
    #tree { height: auto; max-height: 12; border: round $primary; padding: 0 1; }
    #nodes { width: 3fr; height: 1fr; border: round $primary; }
    #right { width: 2fr; }
    #traffic { height: 1fr; border: round $primary; padding: 0 1; }
    #news { height: 1fr; border: round $primary; }
    #status { height: 2; padding: 0 1; }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        ("space", "pause", "stop / go"),
        ("n", "step", "one step"),
        ("plus,equals_sign", "speed(1)", "faster"),
        ("minus", "speed(-1)", "slower"),
        ("q", "quit", "quit"),
        Binding("ctrl+c", "interrupt", show=False, priority=True),
    ]

    def __init__(self, simulation: Simulation, title: str) -> None:
        """Raise Misuse if the simulation does not record."""
        super().__init__()
        if simulation.record is None:
            raise Misuse("only a simulation that records can be watched; create it with record=True")
        self.title = title
        self.simulation = simulation
        self.record: RunRecord = simulation.record
        self.report: SimReport | None = None  # None until the simulation ends; the screen then stays open
        self.has_quit = False  # set by q but not by Ctrl-C, so that `watch` can tell them apart
        self.paused = False
        self.speed = START_SPEED_INDEX
        self._steps = simulation.steps()  # a generator: each `next` runs one step
        self._backlog_s = 0.0  # virtual seconds by which the run lags behind the chosen speed
        self._shown_until_ns = -1  # the news panel is complete up to this virtual time; -1 lets it show time 0
        self._last_sample = (perf_counter(), 0, 0)  # (real seconds, virtual ns, simulator events) at the last draw
        self._rates = (0.0, 0.0)  # (virtual seconds, events) per real second

    def compose(self) -> ComposeResult:
        """Lay out the block tree above the nodes, the message counts and the news (faults and reorganisations)."""
        yield Header(show_clock=False)
        yield Static(id="status")
        yield Static(id="tree")
        with Horizontal():
            yield DataTable(id="nodes", cursor_type="none", zebra_stripes=True)
            with Vertical(id="right"):
                yield Static(id="traffic")
                yield RichLog(id="news", wrap=True, min_width=20, max_lines=500)
        yield Footer()

    def on_mount(self) -> None:
        """Fill the node table and start the frame timer."""
        table = self.query_one("#nodes", DataTable)
        for name in ("node", "state", "head", "final", "engine"):
            table.add_column(name, key=name)
        for row in drawing.nodes(self.simulation.world, self.record):
            table.add_row(*row, key=row[0])  # `_draw` finds the row by this key, the node's number
        self.set_interval(FRAME_S, self._frame)
        self._draw()

    # Keys

    def action_pause(self) -> None:
        """Pause or resume."""
        self.paused = not self.paused

    def action_step(self) -> None:
        """Run one step, and pause."""
        self.paused = True
        self._step()
        self._draw()

    def action_speed(self, by: int) -> None:
        """Move `by` entries along SPEEDS, stopping at either end."""
        self.speed = max(0, min(len(SPEEDS) - 1, self.speed + by))

    async def action_quit(self) -> None:
        """Leave, with the report if there is one."""
        self.has_quit = True
        self.exit(self.report)

    def action_interrupt(self) -> None:
        """Exit on Ctrl-C, which Textual delivers as a key."""
        self.exit(self.report)

    # Running

    def _frame(self) -> None:
        """Advance the run as far as this frame's time budget allows."""
        if self.paused or self.report is not None:
            return
        pace = SPEEDS[self.speed]
        self._backlog_s = min(self._backlog_s + pace * FRAME_S, pace)  # catch up at most one real second
        deadline = perf_counter() + BUSY_S
        # A step may overshoot and make the backlog negative. Frames then run no step until it is positive again.
        while self.report is None and perf_counter() < deadline and (pace == 0 or self._backlog_s > 0):
            before = self.simulation.world.kernel.now
            self._step()
            self._backlog_s -= (self.simulation.world.kernel.now - before) / SECOND
        self._draw()

    def _step(self) -> None:
        """Run one step. If none is left, run the final checks and set `report`."""
        # The generator yields None, so `self` serves as the sentinel for its end.
        if self.report is None and next(self._steps, self) is self:
            self.report = self.simulation.finish()

    # Drawing

    def _draw(self) -> None:
        world, record = self.simulation.world, self.record
        now = world.kernel.now
        self._measure(now, world.kernel.events)
        status = drawing.status_line(record, now, world.kernel.events)
        status.append(Text("\n" + self._state(), style=self._colour()))
        self.query_one("#status", Static).update(status)
        # The panel's border and padding take 4 columns.
        self.query_one("#tree", Static).update(drawing.tree(record, max(40, self.size.width - 4)))
        table = self.query_one("#nodes", DataTable)
        for row in drawing.nodes(world, record):
            for name, value in zip(("state", "head", "final", "engine"), row[1:], strict=True):
                table.update_cell(row[0], name, value, update_width=True)
        traffic = self.query_one("#traffic", Static)
        width, height = traffic.content_size
        traffic.update(drawing.traffic(record, width, max(1, height)))
        log = self.query_one("#news", RichLog)
        for line in drawing.news(record, now, self._shown_until_ns):
            log.write(line)
        self._shown_until_ns = now

    def _state(self) -> str:
        if self.report is not None:
            # `agreed` means that no checker has found a violation of any property.
            first = self.report.violations[0] if self.report.violations else {}
            verdict = (
                "every property held"
                if self.report.agreed
                else f"broken: {first.get('checker')}: {first.get('detail')}"
            )
            return f"The run is over: {verdict}. Press q."
        pace, (virtual, events) = SPEEDS[self.speed], self._rates
        wanted = f"{pace:g} virtual s/s" if pace else "as fast as it goes"
        return f"{'stopped' if self.paused else 'running'}, {wanted} (now {virtual:.1f}, {events:,.0f} events/s)"

    def _colour(self) -> str:
        if self.report is None:
            return "yellow" if self.paused else "green"
        return "bold green" if self.report.agreed else "bold red"

    def _measure(self, now: int, events: int) -> None:
        """Update the smoothed rates since the last frame."""
        clock = perf_counter()
        last_clock, last_now, last_events = self._last_sample
        elapsed_s = max(clock - last_clock, 1e-6)
        latest = ((now - last_now) / SECOND / elapsed_s, (events - last_events) / elapsed_s)
        self._rates = (
            self._rates[0] * _SMOOTHING + latest[0] * (1 - _SMOOTHING),
            self._rates[1] * _SMOOTHING + latest[1] * (1 - _SMOOTHING),
        )
        self._last_sample = (clock, now, events)


def watch(simulation: Simulation, title: str) -> SimReport | None:
    """Show the simulation until the user quits.

    Returns None if q was pressed before the end. Any other early exit raises KeyboardInterrupt. Raises Misuse if the
    simulation does not record.
    """
    app = WatchApp(simulation, title)
    report = app.run()
    if report is None and not app.has_quit:
        raise KeyboardInterrupt
    return report
