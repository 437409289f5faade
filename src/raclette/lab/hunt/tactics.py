"""The tactics there are, and which of them a seed uses."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.lab.hunt import catching_up, ledgers, nodes
from raclette.lab.hunt.boundary_values.case import BorderSchedule, read_borders
from raclette.lab.hunt.boundary_values.run_schedule import draw_borders, has_borders, play_borders
from raclette.lab.hunt.engines.adapter import find_adapter
from raclette.lab.hunt.engines.conflicting_locks import draw_rivals
from raclette.lab.hunt.engines.draw import draw_swarm, draw_twins
from raclette.lab.hunt.engines.phases import draw_phases
from raclette.lab.hunt.engines.run_schedule import play as play_engines
from raclette.lab.hunt.engines.schedule import EngineSchedule, Fitter, fitted
from raclette.lab.hunt.engines.schedule import read_schedule as read_engines
from raclette.lab.hunt.engines.steady import draw_steady, play_steady
from raclette.lab.hunt.engines.steady_load import draw_calm, play_calm
from raclette.lab.hunt.gossip.run_schedule import play as play_gossip
from raclette.lab.hunt.gossip.schedule import GossipSchedule, draw_gossip
from raclette.lab.hunt.gossip.schedule import read_schedule as read_gossip
from raclette.lab.hunt.long_chain import draw_long_chain, has_long_chain, play_long_chain, read_long_chain
from raclette.lab.hunt.outcome import Outcome
from raclette.lab.hunt.reorganisations.run_schedule import draw_undo
from raclette.lab.hunt.reorganisations.run_schedule import play as play_undo
from raclette.lab.hunt.reorganisations.schedule import read_schedule as read_undo
from raclette.lab.hunt.tactic import Schedule, Sink, Tactic
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import find_protocol


class Nodes:
    """Whole nodes in the simulator: everything is real but time, wires and keys. About a tenth of a second each."""

    name = "nodes"

    def draw(self, protocol: str, seed: int) -> Schedule:
        return nodes.draw_config(protocol, seed)

    def run(self, schedule: Any, sink: Sink | None = None) -> Outcome:
        return nodes.play(schedule, self.name, sink)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        return nodes.read_schedule(protocol, values, path)


class Engines:
    """Engines alone, message by message, in a swarm of troubles. About a fiftieth of a second each."""

    name = "engines"

    def draw(self, protocol: str, seed: int) -> Schedule:
        adapter = find_adapter(protocol)
        return fitted(adapter, draw_swarm(adapter, seed))

    def run(self, schedule: EngineSchedule, sink: Sink | None = None) -> Outcome:
        return play_engines(schedule, self.name, sink)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        return read_engines(protocol, values, path)


class Twins(Engines):
    """Engines alone, with twins and a partition for each round."""

    name = "twins"

    def draw(self, protocol: str, seed: int) -> Schedule:
        adapter = find_adapter(protocol)
        return fitted(adapter, draw_twins(adapter, seed))


class Phases(Engines):
    """Engines alone, with single phases of single rounds withheld."""

    name = "phases"

    def draw(self, protocol: str, seed: int) -> Schedule:
        adapter = find_adapter(protocol)
        return fitted(adapter, draw_phases(adapter, seed))


class CatchingUp:
    """Whole nodes, one of which returns again and again and gets a wrong answer each time. As costly as `nodes`."""

    name = "catching-up"

    def draw(self, protocol: str, seed: int) -> Schedule:
        return catching_up.draw_late(protocol, seed)

    def run(self, schedule: Any, sink: Sink | None = None) -> Outcome:
        return catching_up.play(schedule, self.name, sink)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        return catching_up.read_schedule(protocol, values, path)


class Calm(Engines):
    """Engines alone, steady load, an honest leader: what the others say may change nothing. Runs twice."""

    name = "calm"

    def draw(self, protocol: str, seed: int) -> Schedule:
        adapter = find_adapter(protocol)
        schedule = draw_calm(adapter, seed)
        if not isinstance(adapter, Fitter):
            return schedule
        # What a protocol needs of its parameters, but none of the trouble that it adds.
        return replace(schedule, parameters=adapter.fit(schedule).parameters)

    def run(self, schedule: EngineSchedule, sink: Sink | None = None) -> Outcome:
        return play_calm(schedule, self.name, sink)


class Steady(Engines):
    """Honest engines with constant delay and members that are offline throughout; the latency of payments is judged."""

    name = "steady"

    def draw(self, protocol: str, seed: int) -> Schedule:
        adapter = find_adapter(protocol)
        schedule = draw_steady(adapter, seed)
        if not isinstance(adapter, Fitter):
            return schedule
        # What a protocol needs of its parameters, but none of the trouble that it adds.
        return replace(schedule, parameters=adapter.fit(schedule).parameters)

    def run(self, schedule: EngineSchedule, sink: Sink | None = None) -> Outcome:
        return play_steady(schedule, self.name, sink)


class LongChain:
    """Two whole nodes that meet on a long chain; the work of each event is counted. The first run grows the chain."""

    name = "long-chain"

    def draw(self, protocol: str, seed: int) -> Schedule:
        return draw_long_chain(protocol, seed)

    def run(self, schedule: Any, sink: Sink | None = None) -> Outcome:
        return play_long_chain(schedule, self.name, sink)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        return read_long_chain(protocol, values, path)


class Undo:
    """One node on branches that come and go, compared with one that went straight. About a twentieth of a second."""

    name = "undo"

    def draw(self, protocol: str, seed: int) -> Schedule:
        return draw_undo(protocol, seed)

    def run(self, schedule: Any, sink: Sink | None = None) -> Outcome:
        return play_undo(schedule, self.name, sink)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        return read_undo(protocol, values, path)


class Repair:
    """Gossip machines alone, over links that break, whatever the protocol is. A hundredth of a second each."""

    name = "gossip"

    def draw(self, protocol: str, seed: int) -> Schedule:
        return draw_gossip(protocol, seed)

    def run(self, schedule: GossipSchedule, sink: Sink | None = None) -> Outcome:
        return play_gossip(schedule, self.name, sink)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        return read_gossip(protocol, values, path)


class Ledgers:
    """Ledgers alone, each at the borders of its rules: whatever the protocol is. Some hundredths of a second each."""

    name = "ledger"

    def draw(self, protocol: str, seed: int) -> Schedule:
        return ledgers.draw_schedule(protocol, seed)

    def run(self, schedule: ledgers.LedgerSchedule, sink: Sink | None = None) -> Outcome:
        return ledgers.play(schedule, self.name, sink)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        return ledgers.read_schedule(protocol, values, path)


class Borders:
    """Rules asked at their borders, with any parameters of genesis. A tenth of a second for eight chains."""

    name = "borders"

    def draw(self, protocol: str, seed: int) -> Schedule:
        return draw_borders(protocol, seed)

    def run(self, schedule: BorderSchedule, sink: Sink | None = None) -> Outcome:
        return play_borders(schedule, self.name)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        return read_borders(protocol, values, path)


class Rivals(Engines):
    """Engines alone, and a network that lies in ambush for whoever alone knows something."""

    name = "rivals"

    def draw(self, protocol: str, seed: int) -> Schedule:
        adapter = find_adapter(protocol)
        # Where nobody votes, nobody knows alone what counts.
        draw = draw_rivals if len(adapter.phases) > 1 else draw_swarm
        return fitted(adapter, draw(adapter, seed))


class Explored:
    """A schedule that `raclette explore` has found. No seed draws one."""

    name = "explored"

    def draw(self, protocol: str, seed: int) -> Schedule:
        """The calm one."""
        return self.read(protocol, {"protocol": protocol, "nodes": 4}, "schedule")

    def run(self, schedule: Any, sink: Sink | None = None) -> Outcome:
        from raclette.lab.explore.plan import play

        return play(schedule, sink)

    def read(self, protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
        from raclette.lab.explore.plan import read_plan

        return read_plan(protocol, values, path)


_ENGINES: tuple[Tactic, ...] = (Engines(), Twins(), Phases(), Rivals(), Calm(), Steady(), Explored())
_OTHERS: tuple[Tactic, ...] = (Nodes(), CatchingUp(), Undo(), Repair(), Ledgers(), Borders(), LongChain())
TACTICS: Mapping[str, Tactic] = {tactic.name: tactic for tactic in (*_OTHERS, *_ENGINES)}
# Seeds take turns. A seed of whole nodes costs as much as five others, and they take a third of the time.
TURNS = (
    *("nodes", "engines", "undo", "engines", "twins", "rivals", "steady", "ledger", "phases", "calm"),
    *("nodes", "engines", "long-chain", "undo", "rivals", "engines", "phases", "borders", "ledger", "rivals"),
    *("nodes", "engines", "twins", "undo", "gossip", "catching-up", "phases", "ledger", "rivals", "steady"),
    *("nodes", "engines", "nodes", "undo", "twins", "rivals", "phases", "borders", "ledger", "calm"),
)


def tactic_of(protocol: str, seed: int, chosen: Sequence[str] = ()) -> Tactic:
    """Return the tactic of this seed. The `chosen` tactics, if any, take equal turns in alphabetical order.

    Raises ConfigError for an unknown protocol, or a chosen tactic that the protocol does not have."""
    find_protocol(protocol)
    if chosen:
        check_tactics(protocol, chosen)
        names = sorted(set(chosen))
        return TACTICS[names[seed % len(names)]]
    tactic = TACTICS[TURNS[seed % len(TURNS)]]
    return tactic if _applies(tactic, protocol) else TACTICS["nodes"]


def check_tactics(protocol: str, chosen: Sequence[str]) -> None:
    """Raise ConfigError for the first name that is not a tactic of this protocol."""
    accepted = [name for name in sorted(set(TURNS)) if _applies(TACTICS[name], protocol)]
    for name in chosen:
        if name not in accepted:
            wrong = f"tactic {name!r} does not apply to {protocol}" if name in TURNS else f"unknown tactic {name!r}"
            raise ConfigError(f"--tactic: {wrong}; {accepted_are(name, accepted)}")


def _applies(tactic: Tactic, protocol: str) -> bool:
    return not (
        (isinstance(tactic, Borders) and not has_borders(protocol))
        or (isinstance(tactic, LongChain) and not has_long_chain(protocol))
    )


def find_tactic(name: Any, path: str) -> Tactic:
    """By name. Raises ConfigError."""
    if name not in TACTICS:
        raise ConfigError(f"{path}: {name!r} is unknown; accepted are {', '.join(TACTICS)}")
    return TACTICS[name]
