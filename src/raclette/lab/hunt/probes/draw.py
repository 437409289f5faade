"""One seed's search for a run that violates a *lemma*: a step of a protocol's safety proof, written as a check.

The search repeats *walks*, random runs with delayed messages. *Probes* branch off a walk, and give a copy of one
replica forged or late events. A suspected violation counts only if its *schedule*, the list of events, also fails when
replayed from genesis. The search ends then, or when its budget of work, counted in events, is spent.

A *liar* is a Byzantine replica, and a replica's *seats* are its voting weight.
"""

from dataclasses import replace

from raclette.lab.hunt.forks.draw import has_forks
from raclette.lab.hunt.forks.schedule import NODES, NODES_MAX, committee_of
from raclette.lab.hunt.omitted import drop_omitted
from raclette.lab.hunt.outcome import PROBES, Outcome
from raclette.lab.hunt.probes.network import CannotCopy, Network, SuspectedViolation
from raclette.lab.hunt.probes.odds import ODDS
from raclette.lab.hunt.probes.prober import Search
from raclette.lab.hunt.probes.run_schedule import play_probes
from raclette.lab.hunt.probes.sampler import Sampler
from raclette.lab.hunt.probes.schedule import ProbeSchedule
from raclette.lab.hunt.probes.walk import FaultProfile, Walk, draw_faults
from raclette.lab.hunt.raised import breach_of
from raclette.lab.hunt.shares import SHARES
from raclette.primitives.errors import ConfigError
from raclette.protocols.kit.lab.lemmas import lemmas_of
from raclette.sim.harness.adapter import find_adapter

_STREAM = 143
# The first walk has no faults. The search learns from it which messages are the protocol's votes.
_FIRST_WALK = FaultProfile(rounds=3, fault_free_rounds=3)
# The work, in events, that is charged for setting up a walk.
_WALK_SETUP_EVENTS = 100


def has_probes(protocol: str) -> bool:
    """Return whether this is a custom protocol that is built on `protocols.kit` and has lemmas."""
    return has_forks(protocol) and bool(lemmas_of(protocol))


def draw_probes(protocol: str, seed: int) -> ProbeSchedule:
    """Return the first failing run that the seed's search meets, or else its last walk."""
    # `skipped` will tell the user why a part of the search did not run.
    search, lemmas, skipped = Search(Sampler(seed, _STREAM)), lemmas_of(protocol), ""
    sizes = range(NODES, NODES_MAX - max(ODDS.extra_replicas) + 1)
    # The smallest committee that tolerates a liar.
    smallest = ProbeSchedule(protocol, seed, next(filter(find_adapter(protocol).liars_max, sizes), NODES))
    schedule, can_copy, unconfirmed = smallest, True, 0
    while search.work < SHARES[PROBES].events:  # the budget of one seed
        is_first = search.work == 0
        search.work += _WALK_SETUP_EVENTS
        try:
            network = Network(smallest if is_first else _draw_committee(smallest, search.random), lemmas)
            walk = Walk(search, network, _FIRST_WALK if is_first else draw_faults(search.random))
            walk.run(probes=can_copy and not is_first)
            search.model.vote_kinds = search.model.vote_kinds or walk.knowledge.vote_kinds()
            search.work += network.events
            if search.work >= SHARES[PROBES].events:
                schedule = network.recorded()
        except SuspectedViolation as suspected:
            schedule = suspected.schedule
            outcome = _replay(schedule)
            # Violations of invariants that the user has switched off do not end the search.
            if drop_omitted(outcome).failed:
                break
            unconfirmed += not outcome.failed  # counts the suspicions that the replay did not reproduce
        except CannotCopy:
            can_copy, skipped = False, "probes: a replica holds an object that cannot be copied, so only walks ran"
        except Exception as error:  # raised by the search and not by a replica, so it is no bug of the protocol
            skipped = f"probes: a walk ended early, since the search raised {type(error).__name__}: {error}"
    return replace(schedule, probes=search.probes, skipped=skipped, unconfirmed=unconfirmed)


def _replay(schedule: ProbeSchedule) -> Outcome:
    try:
        return play_probes(schedule, PROBES)
    except Exception as error:  # the hunt reports it when it plays the schedule
        return Outcome(schedule.seed, PROBES, (breach_of(error),))


def _draw_committee(smallest: ProbeSchedule, random: Sampler) -> ProbeSchedule:
    """Return an empty schedule whose committee may have more replicas than `smallest`, or unequal seats."""
    nodes = smallest.nodes + random.pick(ODDS.extra_replicas)
    # With one heavy replica, many light ones may still lack a quorum of seats, and each is light enough to lie.
    seats = [random.between(2, nodes)] + [1] * (nodes - 1)
    weights = tuple(random.shuffled(seats)) if random.percent(ODDS.unequal_seats_percent) else ()
    try:
        committee_of(smallest.protocol, nodes, weights)
    except ConfigError:  # the protocol refuses this size, or weights
        return smallest
    return replace(smallest, nodes=nodes, weights=weights)
