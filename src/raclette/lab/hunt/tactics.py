"""Registry of tactics, and the assignment of tactics to seeds.

The *hunt* (randomised testing) makes one run per seed. `tactic_of` picks the seed's *tactic*, which generates (*draws*)
the run's input, its *schedule*, and runs (*plays*) it. Some tactics run whole nodes, others only consensus *engines*.

A new tactic needs an entry in `_ALL`, and one in `shares.SHARES`, which lets users choose it and sets its share of the
work. From the shares follow three cycles of names that seeds index: `TURNS` for built-in protocols, `CUSTOM_TURNS` for
users' own, and `LEDGER_TURNS` for the hunt of one ledger. A *turn* is one position in a cycle.

A protocol's *adapter* describes it to the hunt, and a *term* is the period of one validator set.
docs/reference/hunt-tactics.md describes each tactic.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from raclette.lab.hunt import bursts, catching_up, ledgers, nodes
from raclette.lab.hunt.boundary_values.case import BorderSchedule
from raclette.lab.hunt.boundary_values.run_schedule import draw_borders, has_borders, play_borders
from raclette.lab.hunt.catching_up.draw import draw_meetings
from raclette.lab.hunt.checked_lemmas import lemmas_in
from raclette.lab.hunt.engines.conflicting_locks import draw_rivals
from raclette.lab.hunt.engines.draw import draw_swarm, draw_twins
from raclette.lab.hunt.engines.lasting_faults import with_lasting_faults
from raclette.lab.hunt.engines.phases import draw_phases
from raclette.lab.hunt.engines.run_schedule import play as play_engines
from raclette.lab.hunt.engines.schedule import EngineSchedule, Fitter, fitted
from raclette.lab.hunt.engines.steady import draw_steady, play_steady
from raclette.lab.hunt.engines.steady_load import draw_calm, play_calm
from raclette.lab.hunt.forks.draw import draw_forks, has_forks
from raclette.lab.hunt.forks.run_schedule import play_forks, spell_out
from raclette.lab.hunt.forks.schedule import ForkSchedule
from raclette.lab.hunt.forks.stored import stored_attacks
from raclette.lab.hunt.gossip.run_schedule import play as play_gossip
from raclette.lab.hunt.gossip.schedule import GossipSchedule, draw_gossip
from raclette.lab.hunt.healthy.schedule import can_pay_on
from raclette.lab.hunt.ledger_seeds import SEEDS_PER_LEDGER, ledger_of_seed
from raclette.lab.hunt.long_chain import LongSchedule, draw_long_chain, has_long_chain, play_long_chain
from raclette.lab.hunt.nodes.changes import draw_changes
from raclette.lab.hunt.nodes.strong_liars import draw_strong_liars
from raclette.lab.hunt.operations.draw import draw_operations
from raclette.lab.hunt.operations.one_node import draw_one_node
from raclette.lab.hunt.operations.payments import draw_payments
from raclette.lab.hunt.operations.routines import draw_routines
from raclette.lab.hunt.outcome import PROBES, Outcome
from raclette.lab.hunt.probes.draw import draw_probes, has_probes
from raclette.lab.hunt.probes.run_schedule import play_probes
from raclette.lab.hunt.probes.schedule import ProbeSchedule
from raclette.lab.hunt.reorganisations.run_schedule import draw_undo
from raclette.lab.hunt.reorganisations.run_schedule import play as play_undo
from raclette.lab.hunt.reorganisations.schedule import UndoSchedule
from raclette.lab.hunt.shares import (
    CUSTOM_TURNS,
    LEDGER_TURNS,
    SHARES,
    yields_to_bursts,
    yields_to_node_liars,
    yields_to_probes,
)
from raclette.lab.hunt.shares import TURNS as TURNS
from raclette.lab.hunt.tactic import Schedule, Sink, Tactic
from raclette.lab.hunt.term_rules.schedule import RuleSchedule, draw_rules, play_rules
from raclette.lab.hunt.terms.draw import draw_terms
from raclette.lab.hunt.terms.run_schedule import play_terms
from raclette.lab.hunt.terms.schedule import TermSchedule
from raclette.ledgers import DEFAULT_LEDGER, traits_of
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.harness.adapter import Adapter, find_adapter

type _Draw = Callable[[Adapter, int], EngineSchedule]  # the int is the seed


def _engine_fault_tactic(name: str, draw: _Draw) -> Tactic:
    """Make a tactic of engines with faults.

    `fitted` lets the adapter limit a drawn schedule to what its protocol tolerates, or replace it by a scripted one.
    Only a schedule that is not replaced goes on to `with_lasting_faults`.
    """

    def draw_fitted(protocol: str, seed: int) -> Schedule:
        adapter = find_adapter(protocol)
        return fitted(adapter, draw(adapter, seed), partial(with_lasting_faults, adapter))

    return Tactic(name, draw_fitted, play_engines, EngineSchedule.from_json)


def _engine_load_tactic(name: str, draw: _Draw, play: Callable[[EngineSchedule, str, Sink | None], Outcome]) -> Tactic:
    """Make a tactic of engines under load; it takes the adapter's fitted parameters, but none of its added faults."""

    def draw_fitted(protocol: str, seed: int) -> Schedule:
        adapter = find_adapter(protocol)
        schedule = draw(adapter, seed)
        if not isinstance(adapter, Fitter):  # it has no method `fit`
            return schedule
        return replace(schedule, parameters=adapter.fit(schedule).parameters)

    return Tactic(name, draw_fitted, play, EngineSchedule.from_json)


def _draw_rivals(adapter: Adapter, seed: int) -> EngineSchedule:
    # `phases` are the kinds of message in a round. With only one there are no votes, and so no certificate that one
    # replica could hold alone; the run then gets a random mix of faults.
    draw = draw_rivals if len(adapter.phases) > 1 else draw_swarm
    return draw(adapter, seed)


def _draw_explored(protocol: str, seed: int) -> Schedule:
    """Return an exploration's default run of four replicas, whatever the seed."""
    return _read_explored(protocol, {"nodes": 4}, path="schedule")


def _play_explored(schedule: Any, tactic: str, sink: Sink | None) -> Outcome:
    """Replay `schedule`, a `Plan` from the systematic search of `raclette lab explore`."""
    from raclette.lab.explore.plan import play

    return play(schedule, sink)


def _read_explored(protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
    """Parse a `Plan` from JSON; `path` locates `values` in error messages."""
    from raclette.lab.explore.plan import Plan

    return Plan.from_json(protocol, values, path)


def _has_terms(protocol: str) -> bool:
    return has_terms(find_protocol(protocol))


def _is_built_in_with_terms(protocol: str) -> bool:
    # The model of `term-rules` assumes that an idle node makes no block, which a custom protocol may do.
    is_built_in = find_protocol(protocol).own is None  # `own` is the module of a user's protocol
    return is_built_in and _has_terms(protocol)


# The arguments of `Tactic` are its name, the functions that draw, play and parse a schedule, and optionally a test of
# whether it applies to a protocol. `PROTOCOLS.__contains__` restricts a tactic to the built-in protocols.
_ALL = (
    # Whole nodes in the simulator: everything is real but time, wires and keys.
    Tactic("nodes", nodes.draw_config, nodes.play, nodes.NodeSchedule.from_json),
    # Whole nodes with the strongest Byzantine nodes, mostly for more rounds than an engine keeps messages for.
    Tactic("node-liars", draw_strong_liars, nodes.play, nodes.NodeSchedule.from_json),
    # Whole nodes, one of which rejoins repeatedly and gets a faulty sync response each time.
    Tactic("catching-up", catching_up.draw_late, catching_up.play, catching_up.LateSchedule.from_json),
    # Sync alone, with scripted peers.
    Tactic("meetings", draw_meetings, catching_up.play, catching_up.LateSchedule.from_json),
    # One node through reorganisations, compared with a node that followed only the final branch.
    Tactic("undo", draw_undo, play_undo, UndoSchedule.from_json),
    # Gossip alone, over links that break, whatever the protocol is.
    Tactic("gossip", draw_gossip, play_gossip, GossipSchedule.from_json),
    # Ledgers alone, at the boundary values of their rules, whatever the protocol is.
    Tactic("ledger", ledgers.draw_schedule, ledgers.play, ledgers.LedgerSchedule.from_json),
    # The protocol's rules at their boundary values, with any parameters of genesis.
    Tactic("borders", draw_borders, play_borders, BorderSchedule.from_json, has_borders),
    # Two whole nodes meet on a long chain, and the work of each event is counted. The first run grows the chain.
    Tactic("long-chain", draw_long_chain, play_long_chain, LongSchedule.from_json, has_long_chain),
    # Whole nodes get transactions and meet no fault; their time is compared with what distances and links need.
    Tactic("bursts", bursts.draw_schedule, bursts.play, bursts.read_schedule, PROTOCOLS.__contains__),
    # Engines alone, message by message, with a random mix of faults.
    _engine_fault_tactic("engines", draw_swarm),
    # Engines of a custom protocol built on `protocols.kit`; one decides alone, and the others are led to another block.
    # `spell_out` rewrites a failing schedule's random choices as explicit steps.
    Tactic("forks", draw_forks, play_forks, ForkSchedule.from_json, has_forks, spell_out),
    # Copies of such engines get forged and late events, and the protocol's lemmas (proof steps) judge what they sign.
    Tactic(PROBES, draw_probes, play_probes, ProbeSchedule.from_json, has_probes),
    # Engines with twins (two instances with one key), and a partition for each round.
    _engine_fault_tactic("twins", draw_twins),
    # Engines from which single phases of single rounds are withheld.
    _engine_fault_tactic("phases", draw_phases),
    # Engines in a network that isolates a replica as soon as it alone holds a certificate.
    _engine_fault_tactic("rivals", _draw_rivals),
    # Steady load and an honest leader: the messages of Byzantine replicas must change nothing. Runs twice.
    _engine_load_tactic("calm", draw_calm, play_calm),
    # Constant delay and members that are offline throughout; the latency of payments is checked.
    _engine_load_tactic("steady", draw_steady, play_steady),
    # Engines whose validators change, with the faults of `engines` and faults at the ends of terms.
    Tactic("terms", draw_terms, play_terms, TermSchedule.from_json, _has_terms),
    # One such engine without peers, at the boundary values of the rules for approving a change and ending a term.
    Tactic("term-rules", draw_rules, play_rules, RuleSchedule.from_json, _is_built_in_with_terms),
    # The run of `nodes` with validator changes, which tests frame verification and sync across terms.
    Tactic("node-terms", draw_changes, nodes.play, nodes.NodeSchedule.from_json, _has_terms),
    # Whole nodes with small limits, whose operators prune, reset and change validators and permissions.
    Tactic("operations", draw_operations, nodes.play, nodes.NodeSchedule.from_json),
    # Those actions of `operations` that need no peer, on one node. A custom protocol may need more nodes.
    Tactic("one-node", draw_one_node, nodes.play, nodes.NodeSchedule.from_json, PROTOCOLS.__contains__),
    # A few whole validators go through a sequence of restores and changes, power cuts or an election's deadline.
    Tactic("routines", draw_routines, nodes.play, nodes.NodeSchedule.from_json, _is_built_in_with_terms),
    # One proposer and three followers, at which clients pay once. A custom protocol may need more voters.
    Tactic("payments", draw_payments, nodes.play, nodes.NodeSchedule.from_json, PROTOCOLS.__contains__),
    # A schedule that `raclette lab explore` has found; no seed draws one.
    Tactic("explored", _draw_explored, _play_explored, _read_explored),
)
TACTICS: Mapping[str, Tactic] = {tactic.name: tactic for tactic in _ALL}


def tactic_of(protocol: str, seed: int, chosen: Sequence[str] = (), without: Sequence[str] = ()) -> Tactic:
    """Return the tactic of this seed. The `chosen` tactics, if any, take equal turns in alphabetical order.

    `without` names the checks to skip. If it covers all lemmas, `probes` has nothing to judge and takes no turns.
    Raises ConfigError for an unknown protocol, or a chosen tactic that the protocol does not have.
    """
    is_custom = find_protocol(protocol).own is not None
    if chosen:
        check_tactics(protocol, chosen)
        names = sorted(set(chosen))
        return TACTICS[names[seed % len(names)]]
    # The first seeds replay known attacks.
    if has_forks(protocol) and seed < len(stored_attacks(protocol)):
        return TACTICS["forks"]
    # Each built-in ledger has its own range of `SEEDS_PER_LEDGER` seeds, above the ordinary ones.
    if ledger := ledger_of_seed(seed):
        offset = seed % SEEDS_PER_LEDGER
        # `bursts` is in no cycle, so it takes over one fixed turn; 63 is also the number that `yields_to_bursts` uses.
        is_turn_of_bursts = offset % len(LEDGER_TURNS) == 63
        if is_turn_of_bursts and protocol in PROTOCOLS and can_pay_on(ledger):
            return TACTICS["bursts"]
        if offset % len(LEDGER_TURNS) == 62:  # likewise
            return TACTICS["node-liars"]
        applicable = [name for name in SHARES if TACTICS[name].applies(protocol) and _supports_ledger(name, ledger)]
        ledger_turns = [name for name in LEDGER_TURNS if name in applicable]
        return TACTICS[ledger_turns[offset % len(ledger_turns)]]
    # An ordinary seed indexes a cycle of tactics' names. Some tactics are in no cycle, so others give up (*yield*)
    # some turns to them. `engines` applies to every protocol, and takes the turns of those that do not.
    turns = CUSTOM_TURNS if is_custom else TURNS
    tactic = TACTICS[turns[seed % len(turns)]]
    if yields_to_probes(tactic.name, seed) and has_probes(protocol) and lemmas_in(protocol, without):
        return TACTICS[PROBES]
    if yields_to_bursts(tactic.name, seed) and protocol in PROTOCOLS:
        return TACTICS["bursts"]
    if yields_to_node_liars(tactic.name, seed, is_custom=is_custom):
        return TACTICS["node-liars"]
    return tactic if tactic.applies(protocol) else TACTICS["engines"]


def _supports_ledger(tactic: str, ledger: str) -> bool:
    """Return whether the tactic can run on this ledger. Some tactics need the default ledger's payments."""
    if tactic == "routines" and ELECTIONS in traits_of(ledger).capabilities:
        return True  # it has a routine for an election's deadline
    return ledger == DEFAULT_LEDGER or tactic not in ("payments", "meetings", "long-chain", "routines")


def check_tactics(protocol: str, chosen: Sequence[str]) -> None:
    """Raise ConfigError for the first name that is not a tactic of this protocol."""
    known = sorted(SHARES)  # all but `explored`, which only replays
    accepted = [name for name in known if TACTICS[name].applies(protocol)]
    for name in chosen:
        if name not in accepted:
            problem = f"tactic {name!r} does not apply to {protocol}" if name in known else f"unknown tactic {name!r}"
            raise ConfigError(f"--tactic: {problem}; {accepted_are(name, accepted)}")


def find_tactic(name: Any, path: str) -> Tactic:
    """Return the tactic of this name, an unchecked value from input. Raises ConfigError that cites the key `path`."""
    if not isinstance(name, str) or name not in TACTICS:
        raise ConfigError(f"{path}: {name!r} is unknown; accepted are {', '.join(TACTICS)}")
    return TACTICS[name]
