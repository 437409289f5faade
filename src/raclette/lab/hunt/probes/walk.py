"""A cheap asynchronous run in batches of messages, which supplies the moments to probe."""

from collections.abc import Hashable, Iterable
from itertools import product
from typing import NamedTuple

from raclette.lab.hunt.probes.forger import Forger
from raclette.lab.hunt.probes.knowledge import Knowledge
from raclette.lab.hunt.probes.network import Envelope, Network
from raclette.lab.hunt.probes.odds import ODDS, Cut
from raclette.lab.hunt.probes.prober import Prober, Search, phase_of, sender_of
from raclette.lab.hunt.probes.sampler import Sampler
from raclette.lab.hunt.probes.shapes import Kind, possible_flaws, shape_of
from raclette.protocols.kit import Note, Word
from raclette.protocols.kit.replica import REPEAT, Standing
from raclette.protocols.kit.words import carried_by

_BATCHES_PER_ROUND, _STALLS_MAX = 12, 6
# The stalls of a round, counted from 0, at which delayed messages arrive, and at which replicas retransmit.
_RELEASE_STALLS, _RETRANSMIT_STALL = (2, 4), 5


class FaultProfile(NamedTuple):
    """The faults of a walk, which begin after the `fault_free_rounds`. All later fields are percentages."""

    rounds: int
    fault_free_rounds: int
    # Phases that miss some replicas: of leaders, first votes, later votes, and the rest.
    late_proposals: int = 0
    late_first_votes: int = 0
    late_votes: int = 0
    late_reports: int = 0
    # For each replica and batch: its timer fires, it restarts, or it gets the delayed messages of one phase.
    timers: int = 0
    restarts: int = 0
    releases: int = 0
    # Probed moments from which a lie enters the walk.
    lies: int = 0


def draw_faults(random: Sampler) -> FaultProfile:
    """Draw the faults of a walk, which is contended or delays all phases more evenly."""
    fault_free_rounds, votes = random.pick(ODDS.fault_free_rounds), random.choice(ODDS.vote_delay_percents)
    others = votes // ODDS.other_delay_divisor
    contended = (
        random.choice(ODDS.contended_proposal_percents),
        random.choice(ODDS.contended_first_vote_percents),
        ODDS.contended_later_vote_percent,
        ODDS.contended_report_percent,
    )
    late = contended if random.percent(ODDS.contended_percent) else (others, votes, votes, others)
    return FaultProfile(
        fault_free_rounds + random.choice(ODDS.faulty_rounds),
        fault_free_rounds,
        *late,
        timers=random.pick(ODDS.timer_percents),
        restarts=random.pick(ODDS.restart_percents),
        releases=random.pick(ODDS.release_percents),
        lies=random.pick(ODDS.kept_lie_percents),
    )


class Walk:
    """One run. A liar's engine keeps running, so that the liar also does what the protocol asks."""

    def __init__(self, search: Search, network: Network, faults: FaultProfile) -> None:
        self._search, self._random, self._network, self._faults = search, search.random, network, faults
        self.knowledge = Knowledge(network.blocks, search.model)
        self._places = range(len(network.ids))
        self._first = network.engine(0).round
        # The next batch, and the envelopes that are held back.
        self._batch: list[Envelope] = []
        self._held: list[Envelope] = []
        self._routed: set[Hashable] = set()
        # The (receiver, sender) between which each phase is late.
        self._cuts: dict[tuple[Kind, int], set[tuple[int, int]]] = {}
        # The first envelope of each phase that has begun since the last batch.
        self._new_phases: list[Envelope] = []

    def run(self, *, probes: bool) -> None:
        """Run until the last round, or a lasting stall. Raises SuspectedViolation or CannotCopy."""
        network, reached, stalls = self._network, -1, 0
        for _ in range(_BATCHES_PER_ROUND * self._faults.rounds):
            round = max(replica.engine.round for replica in network.replicas) - self._first
            if round >= self._faults.rounds or stalls > _STALLS_MAX:
                return
            if round > reached:
                reached, stalls = round, 0
                for place in self._places:
                    network.give(place, b"tx %d" % round)
            self._route()
            if probes and self._batch:
                self._probe()
            if not self._batch:
                if probes and not stalls and self._random.percent(ODDS.early_proposal_percent):
                    self._probe_early(self._first + round + 1)
                else:
                    self._end_stall(stalls)
                stalls += 1
                continue
            self._inject_faults()
            batch, self._batch = self._batch, []
            for envelope in self._random.shuffled(batch):
                network.give(*envelope)
                self._route()

    # The network

    def _route(self) -> None:
        """Put each new envelope into the next batch, or hold it back."""
        network, last = self._network, None
        envelopes, network.outbox = network.outbox, []
        for envelope in envelopes:
            receiver, message, sender = envelope
            if isinstance(message, Standing):
                continue
            if message is not last:
                last, content = message, message.claims() or repr(message)
                self.knowledge.record(message, network.engine(sender))
                if isinstance(message, Word) and phase_of(envelope) not in self._cuts:
                    self._new_phases.append(envelope)
                words = [message] if isinstance(message, Word) else list(carried_by(message))
            # A note shares the fate of its words. The news of a final block waits for a stall.
            is_late = not isinstance(message, Word | Note) or any((receiver, sender) in self._cut(one) for one in words)
            copy = receiver, network[receiver].boots, message.kind, content, is_late
            if copy not in self._routed:
                self._routed.add(copy)
                (self._held if is_late else self._batch).append(envelope)

    def _cut(self, word: Word) -> set[tuple[int, int]]:
        phase = type(word), word.round
        if phase not in self._cuts:
            is_fault_free = word.round < self._first + self._faults.fault_free_rounds
            self._cuts[phase] = set() if is_fault_free else self._draw_cut(type(word))
        return self._cuts[phase]

    def _draw_cut(self, kind: Kind) -> set[tuple[int, int]]:
        random, faults, model = self._random, self._faults, self._search.model
        places = random.shuffled(self._places)
        cuts: dict[Cut, Iterable[tuple[int, int]]] = {
            "to_all": product(places, places),
            "to_most": product(places[1:], places),
            "to_some": product(places[random.between(1, len(places) - 1) :], places),
            "from_one": product(places, places[:1]),
            "links": (link for link in product(places, places) if random.percent(ODDS.cut_link_percent)),
        }
        if kind in model.votes[:1]:
            percent, weights = faults.late_first_votes, ODDS.first_vote_cuts
        elif kind in model.votes:
            percent, weights = faults.late_votes, ODDS.later_vote_cuts
        elif model.is_of_leader(kind):
            percent, weights = faults.late_proposals, ODDS.proposal_cuts
        else:
            percent, weights = faults.late_reports, ODDS.report_cuts
        cut = cuts[random.pick(weights)]
        return set(cut) if random.percent(percent) else set()

    def _inject_faults(self) -> None:
        random, faults = self._random, self._faults
        for place in self._places:
            if random.percent(faults.timers):
                self._network.expire(place)
            if random.percent(faults.restarts):
                self._network.restart(place)
            if self._held and random.percent(faults.releases):
                phase = phase_of(random.choice(self._held))
                self._batch += [one for one in self._held if one.receiver == place and phase_of(one) == phase]

    def _end_stall(self, stalls: int) -> None:
        """Fire some timers, then all; if that has not helped, release late messages, and let replicas retransmit."""
        network, share = self._network, 100 if stalls else self._random.choice(ODDS.stall_timer_percents)
        for place in self._places:
            if stalls in _RELEASE_STALLS:
                self._release(place)
            elif stalls == _RETRANSMIT_STALL and REPEAT in network[place].timers:
                network.give(place, REPEAT)
                network.give(place, REPEAT)
            elif self._random.percent(share):
                network.expire(place)

    def _release(self, place: int) -> None:
        """Deliver a replica's late messages, the newest first, until its round ends."""
        network, round = self._network, self._network.engine(place).round
        for number, envelope in reversed(list(enumerate(self._held))):
            if envelope.receiver == place and network.engine(place).round == round:
                network.give(*self._held.pop(number))

    # Probes

    def _probe(self) -> None:
        """Probe a receiver of each word of a leader before it arrives, and any replica."""
        network, search, random = self._network, self._search, self._random
        new_phases, self._new_phases = self._new_phases, []
        for envelope in new_phases:
            kind, round = phase_of(envelope)
            victims = [one.place for one in network.replicas if one.place != envelope.sender]
            if search.model.is_of_leader(kind):
                prober = self._prober(
                    random.choice([one for one in victims if self._is_in(one, round)] or victims), round
                )
                first = min(ODDS.leader_probes_max, ODDS.leader_probes_per_flaw * possible_flaws(shape_of(kind)))
                prober.probe_freely(search.budget(self._case(kind), first), kind)
                prober.probe_targets()
                self._keep_lie(prober)
        first = ODDS.new_phase_probes if new_phases else ODDS.same_phase_probes
        if count := search.budget(self._case(type(self._batch[0].message)), first):
            victim = random.choice(network.replicas)
            prober = self._prober(victim.place, victim.engine.round + random.percent(ODDS.next_round_percent))
            prober.probe_freely(count)
            if random.percent(ODDS.also_targets_percent):
                prober.probe_targets()
            self._keep_lie(prober)

    def _probe_early(self, round: int) -> None:
        """Fire the timers of as many replicas as possible below a quorum, and let the next leader propose already."""
        network, committee = self._network, self._network.committee
        leader = network.engine(0).leader(round)
        others = self._random.shuffled(place for place in self._places if place != leader)
        expired = sorted((leader, *others), key=lambda place: committee.weigh([place]))
        while committee.weigh(expired) >= committee.quorum:
            expired.pop()
        for place in expired:
            network.expire(place)
        self._route()
        victim = self._random.choice([place for place in others if place not in network.liars])
        self._prober(victim, round).probe_targets()

    def _is_in(self, place: int, round: int) -> bool:
        return self._network.engine(place).round == round

    def _case(self, kind: Kind) -> Hashable:
        """Classify this moment by its phase and by the rounds since the last final block."""
        engine = self._network.replicas[0].engine
        return kind, min(ODDS.case_rounds_max, engine.round - engine.round_of(engine.final)), bool(self._network.liars)

    def _prober(self, victim: int, round: int) -> Prober:
        return Prober(self._search, self._network, self.knowledge, [*self._held, *self._batch], victim, round)

    def _keep_lie(self, prober: Prober) -> None:
        """Perhaps send some replicas a lie that has changed a copy. The liars then back what each of these answers."""
        network, random = self._network, self._random
        if not prober.accepted or not random.percent(self._faults.lies):
            return
        lie = random.choice(prober.accepted)
        network.corrupt(sorted(prober.network.liars))
        self.knowledge.record(lie)
        for replica in random.sample(network.replicas, random.between(1, len(self._places))):
            network.give(replica.place, lie, sender_of(network, lie))
            forger = Forger(network, replica.place, self.knowledge, random)
            for _, word, _ in network.outbox[-1:]:
                if type(word) in self._search.model.votes:
                    for liar in sorted(network.liars):
                        echo = forger.echo(word, replica.node_id, network.ids[liar])
                        network.give(replica.place, forger.signed(echo), liar)
            self._route()
