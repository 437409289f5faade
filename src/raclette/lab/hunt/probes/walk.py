"""A cheap asynchronous run in waves of messages, which supplies the moments to probe."""

from collections.abc import Hashable
from itertools import product
from typing import NamedTuple

from raclette.lab.hunt.probes.dice import Dice
from raclette.lab.hunt.probes.forger import Forger
from raclette.lab.hunt.probes.knowledge import Knowledge
from raclette.lab.hunt.probes.network import Letter, Network
from raclette.lab.hunt.probes.prober import Prober, Search, phase_of, teller_of
from raclette.lab.hunt.probes.shapes import Kind, breadth, shape_of
from raclette.protocols.kit import Note, Word
from raclette.protocols.kit.replica import REPEAT, Standing
from raclette.protocols.kit.words import carried_by

_WAVES_PER_ROUND, _STALLS_MAX = 12, 6


class Weather(NamedTuple):
    """The faults of a walk, which begin after `calm` of its `rounds`. All others are percentages."""

    rounds: int
    calm: int
    # Phases that miss some replicas: of leaders, first votes, later votes, and the rest.
    late_proposals: int = 0
    late_first_votes: int = 0
    late_votes: int = 0
    late_reports: int = 0
    # For each replica and wave.
    timers: int = 0
    restarts: int = 0
    stragglers: int = 0
    # Probed moments from which a lie enters the walk.
    lies: int = 0


def draw_weather(dice: Dice) -> Weather:
    """Draw even trouble, or a contest: rounds that leave quorums behind, but no decision."""
    calm, trouble = dice.choice((0, 0, 0, 1, 1, 2, 3)), dice.choice((25, 45, 70))
    contest = dice.choice((0, 10, 40)), dice.choice((60, 85)), 90, 15
    late = contest if dice.percent(60) else (trouble // 2, trouble, trouble, trouble // 2)
    return Weather(
        calm + dice.between(3, 6),
        calm,
        *late,
        timers=dice.choice((0, 0, 3, 12)),
        restarts=dice.choice((0, 0, 0, 6)),
        stragglers=dice.choice((0, 0, 15)),
        lies=dice.choice((0, 0, 20, 50)),
    )


class Walk:
    """One run. A liar's engine keeps running, so that the liar also does what the protocol asks."""

    def __init__(self, search: Search, network: Network, weather: Weather) -> None:
        self._search, self._dice, self._network, self._weather = search, search.dice, network, weather
        self.knowledge = Knowledge(network.blocks, search.habits)
        self._places = range(len(network.ids))
        self._first = network.engine(0).round
        # The next wave, and the letters that are held back.
        self._wave: list[Letter] = []
        self._held: list[Letter] = []
        self._posted: set[Hashable] = set()
        # The (receiver, sender) between which each phase is late.
        self._cuts: dict[tuple[Kind, int], set[tuple[int, int]]] = {}
        # The first letter of each phase that has begun since the last wave.
        self._openers: list[Letter] = []

    def run(self, *, probes: bool) -> None:
        """Run until the last round, or a lasting stall. Raises Suspicion or CannotCopy."""
        network, reached, stalls = self._network, -1, 0
        for _ in range(_WAVES_PER_ROUND * self._weather.rounds):
            round = max(replica.engine.round for replica in network.replicas) - self._first
            if round >= self._weather.rounds or stalls > _STALLS_MAX:
                return
            if round > reached:
                reached, stalls = round, 0
                for place in self._places:
                    network.give(place, b"tx %d" % round)
            self._post()
            if probes and self._wave:
                self._probe()
            if not self._wave:
                if probes and not stalls and self._dice.percent(40):
                    self._probe_early(self._first + round + 1)
                else:
                    self._end_stall(stalls)
                stalls += 1
                continue
            self._disturb()
            wave, self._wave = self._wave, []
            for letter in self._dice.shuffled(wave):
                network.give(*letter)
                self._post()

    # The network

    def _post(self) -> None:
        """Put each new letter into the next wave, or hold it back."""
        network, last = self._network, None
        letters, network.outbox = network.outbox, []
        for letter in letters:
            receiver, message, sender = letter
            if isinstance(message, Standing):
                continue
            if message is not last:
                last, content = message, message.claims() or repr(message)
                self.knowledge.hear(message, network.engine(sender))
                if isinstance(message, Word) and phase_of(letter) not in self._cuts:
                    self._openers.append(letter)
                words = [message] if isinstance(message, Word) else list(carried_by(message))
            # A note shares the fate of its words. The news of a final block waits for a stall.
            is_late = not isinstance(message, Word | Note) or any((receiver, sender) in self._cut(one) for one in words)
            copy = receiver, network[receiver].boots, message.kind, content, is_late
            if copy not in self._posted:
                self._posted.add(copy)
                (self._held if is_late else self._wave).append(letter)

    def _cut(self, word: Word) -> set[tuple[int, int]]:
        phase = type(word), word.round
        if phase not in self._cuts:
            is_calm = word.round < self._first + self._weather.calm
            self._cuts[phase] = set() if is_calm else self._draw_cut(type(word))
        return self._cuts[phase]

    def _draw_cut(self, kind: Kind) -> set[tuple[int, int]]:
        dice, weather, habits = self._dice, self._weather, self._search.habits
        places = dice.shuffled(self._places)
        to_all, to_most = product(places, places), product(places[1:], places)
        to_some, from_one = product(places[dice.between(1, len(places) - 1) :], places), product(places, places[:1])
        on_links = (link for link in product(places, places) if dice.percent(30))
        if kind in habits.votes[:1]:
            percent, weights = weather.late_first_votes, (6, 4, 4, 1, 1)
        elif kind in habits.votes:
            percent, weights = weather.late_votes, (12, 2, 1, 0, 1)
        elif habits.is_of_leader(kind):
            percent, weights = weather.late_proposals, (1, 1, 3, 0, 0)
        else:
            percent, weights = weather.late_reports, (0, 1, 1, 3, 1)
        cut = dice.weighted((to_all, to_most, to_some, from_one, on_links), weights)
        return set(cut) if dice.percent(percent) else set()

    def _disturb(self) -> None:
        dice, weather = self._dice, self._weather
        for place in self._places:
            if dice.percent(weather.timers):
                self._network.expire(place)
            if dice.percent(weather.restarts):
                self._network.restart(place)
            if self._held and dice.percent(weather.stragglers):
                phase = phase_of(dice.choice(self._held))
                self._wave += [one for one in self._held if one.receiver == place and phase_of(one) == phase]

    def _end_stall(self, stalls: int) -> None:
        """Fire some timers, then all; if that has not helped, release late letters, and let replicas retransmit."""
        network, share = self._network, 100 if stalls else self._dice.choice((45, 60, 80, 100))
        for place in self._places:
            if stalls in (2, 4):
                self._release(place)
            elif stalls == 5 and REPEAT in network[place].timers:
                network.give(place, REPEAT)
                network.give(place, REPEAT)
            elif self._dice.percent(share):
                network.expire(place)

    def _release(self, place: int) -> None:
        """Deliver a replica's late letters, the newest first, until its round ends."""
        network, round = self._network, self._network.engine(place).round
        for number, letter in reversed(list(enumerate(self._held))):
            if letter.receiver == place and network.engine(place).round == round:
                network.give(*self._held.pop(number))

    # Probes

    def _probe(self) -> None:
        """Probe a receiver of each word of a leader before it arrives, and any replica."""
        network, search, dice = self._network, self._search, self._dice
        openers, self._openers = self._openers, []
        for letter in openers:
            kind, round = phase_of(letter)
            victims = [one.place for one in network.replicas if one.place != letter.sender]
            if search.habits.is_of_leader(kind):
                prober = self._prober(
                    dice.choice([one for one in victims if self._is_in(one, round)] or victims), round
                )
                prober.probe_freely(search.effort(self._case(kind), min(10, 2 * breadth(shape_of(kind)))), kind)
                prober.probe_targets()
                self._keep_lie(prober)
        if count := search.effort(self._case(type(self._wave[0].message)), 5 if openers else 1):
            victim = dice.choice(network.replicas)
            prober = self._prober(victim.place, victim.engine.round + dice.percent(35))
            prober.probe_freely(count)
            if dice.percent(10):  # also before an honest leader could propose
                prober.probe_targets()
            self._keep_lie(prober)

    def _probe_early(self, round: int) -> None:
        """Fire the timers of as many replicas as possible below a quorum, and let the next leader propose already."""
        network, committee = self._network, self._network.committee
        leader = network.engine(0).leader(round)
        others = self._dice.shuffled(place for place in self._places if place != leader)
        expired = sorted((leader, *others), key=lambda place: committee.weigh([place]))
        while committee.weigh(expired) >= committee.quorum:
            expired.pop()
        for place in expired:
            network.expire(place)
        self._post()
        victim = self._dice.choice([place for place in others if place not in network.liars])
        self._prober(victim, round).probe_targets()

    def _is_in(self, place: int, round: int) -> bool:
        return self._network.engine(place).round == round

    def _case(self, kind: Kind) -> Hashable:
        """Classify this moment by its phase and by the rounds since the last final block."""
        engine = self._network.replicas[0].engine
        return kind, min(4, engine.round - engine.round_of(engine.final)), bool(self._network.liars)

    def _prober(self, victim: int, round: int) -> Prober:
        return Prober(self._search, self._network, self.knowledge, [*self._held, *self._wave], victim, round)

    def _keep_lie(self, prober: Prober) -> None:
        """Perhaps send some replicas a lie that has changed a copy. The liars then back what each of these answers."""
        network, dice = self._network, self._dice
        if not prober.accepted or not dice.percent(self._weather.lies):
            return
        lie = dice.choice(prober.accepted)
        network.corrupt(sorted(prober.network.liars))
        self.knowledge.hear(lie)
        for replica in dice.sample(network.replicas, dice.between(1, len(self._places))):
            network.give(replica.place, lie, teller_of(network, lie))
            forger = Forger(network, replica.place, self.knowledge, dice)
            for _, word, _ in network.outbox[-1:]:
                if type(word) in self._search.habits.votes:
                    for liar in sorted(network.liars):
                        echo = forger.echo(word, replica.node_id, network.ids[liar])
                        network.give(replica.place, forger.signed(echo), liar)
            self._post()
