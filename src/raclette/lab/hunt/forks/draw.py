"""Random drawing of *schedules*, the faults of a simulated run, that try to make a BFT protocol fork.

A BFT protocol stays safe through *locks*: a replica that has seen a quorum for a block refuses to vote for rivals.
To test them, a run has four parts: quiet rounds; *troubled* rounds, whose delays leave replicas with different locks;
the *decision*, at which one replica finalises a block and is cut off; and rounds for the others to finalise a rival.

- A *place* is a replica's index, and its *seats* are its voting weight.
- A *phase* is a kind of message, such as "prevote". A *report* states what its sender knows, as in a view change.
- The *liar* is the one Byzantine replica. By default it sends *copies*: it signs with its own key whatever honest
  replicas sign, except proposals. A `Propose` step also makes it forge messages of its own (*lies*).

`random.chance(a, b)` is true in a of b cases, and a value that is repeated in a tuple is drawn more often. These odds
only tune the search. Changing them, or the order of the draws, changes the schedule that a seed stands for.
"""

from collections.abc import Iterator
from dataclasses import replace

from raclette.lab.hunt.forks.draw_lies import is_report
from raclette.lab.hunt.forks.schedule import (
    DECISION,
    FOREVER,
    NO_LIAR,
    NODES,
    NODES_MAX,
    Delay,
    ForkSchedule,
    Propose,
    Restart,
    Step,
    committee_of,
)
from raclette.lab.hunt.forks.stored import stored_attacks
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.protocols.committee import Committee
from raclette.protocols.kit import BlockWord
from raclette.protocols.kit.replica import REPEAT
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.fallback_adapter import profile_of

_STREAM, _VARIANT_STREAM = 141, 142  # independent random sequences: for the basic schedule, and for varying it
# How many replicas a run has beyond the minimum that tolerates a liar. The minimum is cheapest to simulate, but all
# usual formulas for a quorum agree at that size, which hides a wrong one. They differ most at 3f + 3 replicas.
_EXTRA_NODES = (0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 2, 3)
# The first round with delays. A later start lets a chained protocol make the up to three blocks that a lock needs.
_FIRST_ROUNDS = (1, 1, 2, 3, 4)
# The number of rounds with delays. One such round can leave a replica locked on a block, and two can leave locks on
# rival blocks. Chained protocols need more rounds to reach these states.
_TROUBLED_ROUNDS = (0, 1, 1, 2, 2, 2, 3, 4, 5)
# Two delays in one round are rare, since one of them mostly stops the round before the other has an effect.
_DELAYS_PER_ROUND = (0, 1, 1, 1, 1, 1, 1, 2)
# How long a delay lasts: for ever, until the decision, or a number of rounds. What arrives one to three rounds late
# tests the rules for old quorums.
_DURATIONS = (FOREVER, FOREVER, DECISION, 1, 1, 2, 3)
# A message that arrives this late in a round comes after its votes.
_LATE_MS = 60
# Honest replicas that still hear a delayed phase: none, so that only the liar has its quorum; one, which is then locked
# alone; or just enough for the next quorum.
_BARE_QUORUM = -1  # stands for "just enough", which `_draw_missing` turns into a number
_RECEIVER_COUNTS = (0, 0, 0, 1, 1, _BARE_QUORUM)
# How often each replica leads after the delays: once for the decision, and twice for finalising a rival block.
_LATER_TURNS = 3


def has_forks(protocol: str) -> bool:
    """Return whether these runs apply: only to custom protocols that are built on `protocols.kit`.

    Built-in protocols have invariants that fire before a fork.
    """
    entry = find_protocol(protocol)
    return entry.own is not None and entry.is_of_kit  # `own` is a custom protocol's module


def draw_forks(protocol: str, seed: int) -> ForkSchedule:
    """Return the schedule of this seed. The first seeds are the protocol's stored attacks, if it has any."""
    stored = stored_attacks(protocol)
    return stored[seed] if seed < len(stored) else _Draw(protocol, seed).schedule()


class _Draw:
    """The draws of one seed. The constructor draws the `committee` and the places of `liar` and `honest` replicas.

    The protocol's kinds of messages are known by name, in four collections:

    - `profile.messages`: all that it declares, each with its class;
    - `profile.words`: the signed ones among them, which the liar can forge;
    - `profile.fault_free_phases`: the signed ones that a run without faults sends, in order of appearance;
    - `adapter.phases`: those that delays and restarts name; by default the fault-free ones, then the other `words`.
    """

    def __init__(self, protocol: str, seed: int) -> None:
        self.protocol, self.seed = protocol, seed
        self.random = Random(seed, _STREAM)
        self.adapter = find_adapter(protocol)
        self.profile = profile_of(find_protocol(protocol))
        # The second phase, the votes on a proposal, yields the first quorum. A protocol with one phase uses that one.
        self.first_vote = self.adapter.phases[:2][-1]
        self.committee = committee = self._draw_committee()
        # `committee.faults` is the number of seats that may be Byzantine (f), and `liars_max` that of replicas.
        possible_liars = [place for place, seats in enumerate(committee.weights) if seats <= committee.faults]
        # A fork without a liar is the plainer finding, so a fifth of the runs have none.
        has_liar = possible_liars and self.adapter.liars_max(committee.size) and self.random.chance(4, 5)
        self.liar = self.random.choice(possible_liars) if has_liar else NO_LIAR
        self.honest = tuple(place for place in range(committee.size) if place != self.liar)

    def schedule(self) -> ForkSchedule:
        """Draw the basic schedule, and perhaps vary it with delays that end at a timer, or with a false value."""
        random = Random(self.seed, _VARIANT_STREAM)
        # A `brief` run that turns out long skips the final check of progress.
        schedule = replace(self._draw_basic_schedule(), brief=True)
        # Delays in several rounds seek rival locks. Few runs reach those, and a further fault would mostly spoil them.
        if len({step.round for step in schedule.steps if isinstance(step, Delay)}) > 1:
            return schedule
        steps = schedule.steps
        timers = [name for name in self.profile.timers if name != REPEAT]  # that timer only retransmits
        # A message that arrives just after a timer tests what a replica may still sign then. With FOREVER, no round
        # ends the delay, but the timer still does.
        if timers and random.chance(1, 8):
            timer = random.choice(timers)
            steps = tuple(
                replace(step, until=FOREVER, timer=timer) if isinstance(step, Delay) else step for step in steps
            )
        if self.liar != NO_LIAR and random.chance(1, 3):
            steps = tuple(self._with_one_lie(random, steps))
        return replace(schedule, steps=steps)

    def _with_one_lie(self, random: Random, steps: tuple[Step, ...]) -> Iterator[Step]:
        """Yield the steps so that the liar falsifies one kind of message in every round.

        A quarter of these runs drop all delays and restarts.
        """
        false_kind = random.choice(list(self.profile.messages))
        seed = random.below(1 << 16)
        # A leading liar sends proposals (`BlockWord`) anyway. Any other kind must be added to its steps.
        extra_phases = () if issubclass(self.profile.messages[false_kind], BlockWord) else (false_kind,)
        drops_faults = random.chance(1, 4)
        for step in steps:
            if isinstance(step, Propose):
                # The liar sends the phases in `also` besides proposals. `falsehood` is the seed of the false value.
                yield replace(
                    step, also=tuple(dict.fromkeys(step.also + extra_phases)), false=false_kind, falsehood=seed
                )
            elif not drops_faults:
                yield step

    def _draw_basic_schedule(self) -> ForkSchedule:
        """Draw the basic schedule: delays, restarts and the liar's messages."""
        random, committee = self.random, self.committee
        first = random.choice(_FIRST_ROUNDS)
        troubled = range(first, first + random.choice(_TROUBLED_ROUNDS))
        # Most runs seek a fork. A run whose faults end (it *heals*) before the decision tests instead whether
        # conflicting locks are released. Each delayed phase then reaches exactly one honest replica.
        heals_early = len(troubled) > 1 and random.chance(1, 4)
        # All faults end after this many rounds. `troubled.stop` is the first round after the troubled ones.
        rounds = troubled[-1] if heals_early else troubled.stop + _LATER_TURNS * committee.size
        steps: list[Step] = [*self._draw_delays(troubled, receiver_counts=(1,) if heals_early else _RECEIVER_COUNTS)]
        # Sometimes let only a bare quorum receive the first votes of the next round. Do so more often if the seats are
        # unequal or the quorum is not 2f + 1, where a wrong formula would give another quorum.
        has_usual_size = committee.equal and committee.quorum == 2 * committee.faults + 1
        if not heals_early and random.chance(1 if has_usual_size else 3, 4):
            steps.append(Delay(troubled.stop, self.first_vote, places=self._draw_missing(_BARE_QUORUM)))
        steps += [*self._draw_restarts(troubled), *self._draw_liar_steps(rounds, troubled)]
        earliest_decision_round = random.choice((first, troubled.stop))
        # After the decision, votes for its block are dropped. Hiding the messages that quote them too is the best test
        # of locks. But that drops reports, so it is rarer for a protocol that has some.
        has_reports = any(map(is_report, self.profile.words.values()))
        hides_quorums = random.chance(1, 6 if has_reports else 2)
        weights = () if committee.equal else committee.weights  # empty: one seat each
        return ForkSchedule(
            self.protocol,
            self.seed,
            rounds,
            decides=earliest_decision_round,
            liar=self.liar,
            hides=hides_quorums,
            steps=tuple(steps),
            nodes=committee.size,
            weights=weights,
        )

    def _draw_committee(self) -> Committee:
        """Draw the replicas. One run in eight has unequal seats, to expose a protocol that ignores voting weights."""
        sizes = range(NODES, NODES_MAX - max(_EXTRA_NODES) + 1)
        minimum_nodes = next((nodes for nodes in sizes if self.adapter.liars_max(nodes)), NODES)
        nodes = minimum_nodes + self.random.choice(_EXTRA_NODES)
        weights = [self.random.choice((1, 1, 2)) for _ in range(nodes)] if self.random.chance(1, 8) else []
        try:
            return committee_of(self.protocol, nodes, weights)
        except ConfigError:  # the protocol refuses this size, or weights
            return committee_of(self.protocol, minimum_nodes, weights=())

    def _draw_delays(self, rounds: range, receiver_counts: tuple[int, ...]) -> Iterator[Delay]:
        """Yield delays. Two in three are alike, since a conflict needs the same situation on two branches."""
        random = self.random

        def draw() -> tuple[str, int, int, int]:
            """Return (phase, number of receivers, duration, milliseconds into the round in which the delay ends)."""
            # Locks and reports come from the first quorum, so most delays hit it.
            phase = self.first_vote if random.chance(2, 3) else random.choice(self.adapter.phases)
            return phase, random.choice(receiver_counts), random.choice(_DURATIONS), random.choice((0, _LATE_MS))

        common = draw()
        for round in rounds:
            for _ in range(random.choice(_DELAYS_PER_ROUND)):
                phase, receiver_count, duration, ms = common if random.chance(2, 3) else draw()
                # A view change would never end if it lost all its messages, so delay those of only one sender. An empty
                # tuple stands for all senders.
                senders = () if phase in self.profile.fault_free_phases else (random.choice(self.honest),)
                until = round + duration if duration > 0 else duration  # FOREVER and DECISION are not positive
                yield Delay(
                    round, phase, places=self._draw_missing(receiver_count), until=until, ms=ms, senders=senders
                )

    def _draw_restarts(self, troubled: range) -> Iterator[Restart]:
        """Yield restarts. They cost time and find only forgotten state, so most runs have none."""
        random = self.random
        if random.chance(1, 3):
            # All honest replicas restart at the decision and in each later round, so no phase is needed.
            yield Restart(DECISION, phase="", places=self.honest)
        if random.chance(1, 6):
            # Some replicas restart just after they have sent one phase of one round.
            round = random.between(troubled.start, troubled.stop)
            yield Restart(round, random.choice(self.adapter.phases), self._draw_honest_subset())

    def _draw_liar_steps(self, rounds: int, troubled: range) -> Iterator[Propose]:
        """Yield the liar's steps in each round."""
        if self.liar == NO_LIAR:
            return
        random, fault_free = self.random, self.profile.fault_free_phases
        for round in range(1, rounds + 1):
            # Draw the phases to forge. A lie replaces the liar's copies of that phase, and a fork needs its copies of
            # votes. So phases of fault-free rounds are seldom forged, and the others, such as reports, often.
            also = tuple(kind for kind in self.profile.words if random.chance(1 if kind in fault_free else 12, 16))
            # Two proposals in a round seldom give a quorum for either, so the liar equivocates only amid delays.
            receivers = self._draw_honest_subset() if round in troubled and random.chance(1, 4) else self.honest
            groups = receivers, tuple(place for place in self.honest if place not in receivers)
            # Each group gets its own messages, whose fields are drawn from the seed `choice` during the run.
            yield from (
                Propose(round, choice=random.below(1 << 16), places=group, also=also) for group in groups if group
            )

    def _draw_missing(self, receiver_count: int) -> tuple[int, ...]:
        """Draw the honest replicas that miss a phase: all but `receiver_count`, which is a number or `_BARE_QUORUM`."""
        shuffled, committee = self.random.sample(self.honest, len(self.honest)), self.committee
        if receiver_count == _BARE_QUORUM:
            # Find the fewest receivers that form a quorum together with the liar, if there is one.
            spare_seats = committee.seats - committee.quorum  # the most seats that a quorum can do without
            receiver_count = next(
                count for count in range(len(shuffled) + 1) if committee.weigh(shuffled[count:]) <= spare_seats
            )
        return tuple(sorted(shuffled[receiver_count:]))

    def _draw_honest_subset(self) -> tuple[int, ...]:
        return tuple(sorted(self.random.sample(self.honest, self.random.between(1, len(self.honest)))))
