"""Schedule of the tactic `catching-up`: each absence of the late node, and the faulty responses on its return.

A *schedule* is the data that determines one randomised test, here of block sync. The *late node* is the node under
test. If a run fails, the hunt shrinks its schedule by dropping returns (`parts_field`) and trying `simpler` variants.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.lab.hunt.catching_up.faulty_responses import COLUMNS, CONSENSUS_KINDS, STATUS, FaultyResponse, ways_of
from raclette.lab.hunt.catching_up.meetings.schedule import Meeting
from raclette.lab.hunt.tactic import Schedule, format_pairs, with_one_replaced
from raclette.ledgers import DEFAULT_LEDGER
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import HOUR
from raclette.sim.config import SimConfig, Workload

# Number of nodes, including the late one: the fewest of which one may be away and one may be Byzantine.
NODES = 4
LATE_NODE = NODES - 1  # the late node's index
# Transactions of one burst ("go"), sent to one node: the first makes a block, the others together the next one.
BURST_SIZE = 3
ACCOUNTS = 5
KINDS = (STATUS, *CONSENSUS_KINDS, *COLUMNS)  # the kinds of frame that can be corrupted

# How a node was away: it begins with nothing, has an old copy of its disk, was down, or was cut off and went on alone.
FRESH, OLD, DOWN, ALONE = "fresh", "old", "down", "alone"
ABSENCES = (FRESH, OLD, DOWN, ALONE)


@dataclass(frozen=True)
class Return:
    """One absence and return of the late node.

    The absence has `apart` seconds without load and `missed` bursts of transactions; `live` bursts follow during sync.
    With `deaf` the node gets no gossiped transactions. `slow` is the delay (ms) that each live burst adds to its links.
    """

    absence: str
    missed: int = 0
    live: int = 0
    deaf: bool = False
    slow: int = 0
    apart: int = 0
    wrongs: tuple[FaultyResponse, ...] = ()  # the faults to inject during sync

    def __str__(self) -> str:
        faults = ", ".join(map(str, self.wrongs)) or "nothing wrong"
        load = f", {self.live} while it returns" if self.live else ""
        links = f"{', deaf' if self.deaf else ''}{f', {self.slow} ms late' if self.slow else ''}"
        apart = f" for {self.apart} s" if self.apart else ""
        return f"{self.absence}{apart}, {self.missed} goes missed{load}{links}: {faults}"


@dataclass(frozen=True)
class LateSchedule(Schedule):
    """Returns of the last node, after `grown` initial bursts. Unless it `votes`, that node is no validator.

    `meetings` are tests of the sync state machine alone, against scripted peers. They run before the returns; a
    schedule that has only meetings simulates no network.
    """

    protocol: str
    seed: int
    ledger: str = DEFAULT_LEDGER
    votes: bool = False
    grown: int = 4
    parameters: Mapping[str, Any] = field(default_factory=dict)
    returns: tuple[Return, ...] = ()
    meetings: tuple[Meeting, ...] = ()
    parts_field = "returns"
    places = NODES  # the number of nodes in the run's diagram

    def simpler(self) -> Iterator[LateSchedule]:
        if len(self.meetings) > 1:
            yield from (replace(self, meetings=(meeting,)) for meeting in self.meetings)
        yield from (replace(self, meetings=meetings) for meetings in with_one_replaced(self.meetings, Meeting.simpler))
        yield from self.with_one_simpler(_simpler_return)
        if self.ledger != DEFAULT_LEDGER:
            yield replace(self, ledger=DEFAULT_LEDGER)
        if self.votes:
            yield replace(self, votes=False)
        if self.grown > 1:
            yield replace(self, grown=self.grown // 2)

    def config(self) -> SimConfig:
        """Return the simulation's config. Its workload is due only after a day, since the run submits it itself."""
        bursts = self.grown + sum(absence.missed + absence.live for absence in self.returns)
        return SimConfig(
            protocol=self.protocol,
            ledger=self.ledger,
            nodes=NODES,
            observers=0 if self.votes else 1,
            seed=self.seed,
            parameters=self.parameters,
            accounts=ACCOUNTS,
            # Give the isolated node half of the hash power, so that its branch grows as fast as that of all others.
            hash_shares=(1,) * LATE_NODE + (LATE_NODE,) if any(absence.apart for absence in self.returns) else (),
            workload=Workload(count=BURST_SIZE * bursts, start=24 * HOUR),
        )

    def describe(self) -> list[str]:
        meetings = [line for meeting in self.meetings for line in meeting.describe()]
        if meetings and not self.returns:
            return meetings
        late = "votes" if self.votes else "only follows"
        return [
            *meetings,
            f"{NODES} {self.protocol} nodes on {self.ledger}; n{NODES - 1:02d} {late}, and is late again and again",
            "parameters " + (format_pairs(self.parameters, ", ") or "by default"),
            f"{self.grown} goes of {BURST_SIZE} transactions before its first return",
            *(f"return {number}: {one}" for number, one in enumerate(self.returns, 1)),
        ]

    def check(self, path: str) -> None:
        for index, one in enumerate(self.returns):
            _check_return(one, f"{path}.returns.{index}")
        for index, meeting in enumerate(self.meetings):
            meeting.check(f"{path}.meetings.{index}")
        self.config().validate()


def _simpler_return(original: Return) -> Iterator[Return]:
    for index, fault in enumerate(original.wrongs):
        rest = (*original.wrongs[:index], *original.wrongs[index + 1 :])
        yield replace(original, wrongs=rest)
        if fault.lasting:  # the peer repeats it; try a single occurrence
            yield replace(
                original,
                wrongs=(*original.wrongs[:index], replace(fault, lasting=False), *original.wrongs[index + 1 :]),
            )
    if original.deaf:
        yield replace(original, deaf=False)
    for name in ("slow", "apart", "live", "missed"):
        if getattr(original, name):
            yield replace(original, **{name: getattr(original, name) // 2})


def _check_return(entry: Return, path: str) -> None:
    if entry.absence not in ABSENCES:
        raise ConfigError(f"{path}.absence: {entry.absence!r}; accepted are {', '.join(ABSENCES)}")
    # A fault's `answer` is the kind of frame that it corrupts, and its `way` the kind of corruption.
    for index, fault in enumerate(entry.wrongs):
        if fault.answer not in KINDS:
            raise ConfigError(f"{path}.wrongs.{index}.answer: {fault.answer!r}; accepted are {', '.join(KINDS)}")
        if fault.way not in ways_of(fault.answer):
            accepted = ", ".join(ways_of(fault.answer))
            raise ConfigError(f"{path}.wrongs.{index}.way: {fault.way!r}; accepted are {accepted}")
