"""Probes of one victim at one moment: each gives a copy of it a few lies, late messages, timers or restarts."""

from collections import Counter
from collections.abc import Hashable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import isqrt
from typing import Any

from raclette.lab.hunt.probes.dice import Dice
from raclette.lab.hunt.probes.flaws import with_flaw
from raclette.lab.hunt.probes.forger import CannotForge, Forger
from raclette.lab.hunt.probes.knowledge import Habits, Knowledge
from raclette.lab.hunt.probes.network import Letter, Network
from raclette.lab.hunt.probes.shapes import Kind, breadth, shape_of
from raclette.lab.hunt.probes.targets import proposal_of, targets_of
from raclette.protocols.kit import Note, Word

_FURTHER_STEPS_MAX, _LATE_LETTERS_MAX = 2, 12
# Forging a lie, and signing it and copying its victim, take about as long as so many events.
_LIE_EVENTS, _PROBE_EVENTS = 1, 4


@dataclass
class Search:
    """What the walks of one seed share. `work` is counted in events."""

    dice: Dice
    habits: Habits = field(default_factory=Habits)
    probes: int = 0
    work: int = 0
    visits: Counter[Hashable] = field(default_factory=Counter)

    def effort(self, case: Hashable, first: int) -> int:
        """Return the probes for a case: `first`, divided by the root of its visits and rounded at random."""
        self.visits[case] += 1
        return (1_000 * first // isqrt(100 * self.visits[case]) + self.dice.below(100)) // 100


class Prober:
    """Probes in a round whose leader lies if it may. `accepted` collects the lies that changed the victim."""

    def __init__(
        self, search: Search, network: Network, knowledge: Knowledge, waiting: Sequence[Letter], victim: int, round: int
    ) -> None:
        self._search, self._dice, self._waiting = search, search.dice, waiting
        self._victim, self._round = victim, round
        self.network = network = network.branch()
        leader = network.engine(victim).leader(round)
        network.corrupt(place for place in (leader, *self._dice.shuffled(range(len(network.ids)))) if place != victim)
        self._leads = leader in network.liars
        if network.engine(victim).round < round and self._dice.percent(60):
            self._dice.choice((self._deliver, self._deliver, Network.expire))(network, victim)
        if self._dice.percent(30):
            self._dice.weighted((Network.restart, Network.expire, self._deliver), (3, 1, 2))(network, victim)
        self._forger = Forger(network, victim, knowledge, self._dice)
        self._proposed: set[Word] = set()
        self.accepted: list[Word | Note] = []

    def probe_freely(self, count: int, kind: Kind | None = None) -> None:
        """Run probes that mostly begin with a lie, of this kind or any."""
        for _ in range(count):
            with suppress(CannotForge):
                lies = self.network.liars and (kind or self._dice.percent(65))
                self._probe(self._forge(kind or self._any_kind(), self._round) if lies else None)

    def probe_targets(self) -> None:
        """Run probes that begin with the proposal of a forbidden block, each with another one."""
        for target in targets_of(self._forger, self._round) if self._leads else ():
            self._forger.subject = target.subject
            # A message with few fields has few ways to be false.
            ways = min(8, max(breadth(shape_of(kind)) for kind in target.kinds))
            for _ in range(self._search.effort((target.case, self.network.committee.seats), target.weight * ways // 9)):
                with suppress(CannotForge):
                    self._search.work += _LIE_EVENTS
                    draft = proposal_of(target, self._forger, self._round)
                    if draft not in self._proposed:
                        self._proposed.add(draft)
                        self._probe(draft)
        self._forger.subject = b""

    def _probe(self, draft: Word | Note | None) -> None:
        dice, network, place = self._dice, self.network.branch(), self._victim
        self._search.probes += 1
        further = 100
        if draft is not None:
            lie = self._forger.signed(draft)
            self._tell(network, place, lie)
            if network.outbox or network[place].disk.journal != self.network[place].disk.journal:
                self.accepted.append(lie)
                further = 45
            else:  # a vote counts only beside others, but a refused proposal mostly stays so
                further = 50 if type(lie) in self._search.habits.of_followers else 12
        elif dice.percent(45):  # what a replica has promised must outlast a restart and a timeout
            for step in (self._deliver, Network.restart, Network.expire):
                step(network, place)
            further = 40
        steps = (self._deliver, Network.expire, Network.restart, self._lie, self._flood)
        for _ in range(_FURTHER_STEPS_MAX):
            if not dice.percent(further):
                break
            with suppress(CannotForge):
                dice.weighted(steps, (4, 2, 1, 4, 3) if network.liars else (4, 2, 1))(network, place)
            further = 65 if network.outbox else 40
        self._search.work += _PROBE_EVENTS + network.events - self.network.events

    # Lies

    def _any_kind(self) -> Kind:
        victim, habits = self._forger.victim, self._search.habits
        # A note without a handler is only a record.
        kinds: Sequence[Any] = victim.messages
        heard = [one for one in kinds if issubclass(one, Word) or hasattr(victim, "on_" + one.kind.replace("-", "_"))]
        weights = (1 + 6 * self._leads if habits.is_of_leader(one) else min(6, breadth(shape_of(one))) for one in heard)
        kind: Kind = self._dice.weighted(heard, weights)
        return kind

    def _forge(self, kind: Kind, round: int) -> Any:
        dice, forger = self._dice, self._forger
        self._search.work += _LIE_EVENTS
        if not self._search.habits.is_of_leader(kind):
            round = max(0, round + dice.weighted((0, 1, -1, 2), (10, 3, 2, 1)))
        examples = [*forger.examples(kind, round), *(lie for lie in self.accepted if type(lie) is kind)]
        if examples and dice.percent(40):
            lie, flaws = dice.late(examples), dice.weighted((0, 1, 2), (1, 7, 3))
        else:
            lie, flaws = forger.message(kind, round), dice.weighted((0, 1, 2), (4, 7, 1))
        for _ in range(flaws):
            lie = with_flaw(forger, lie, round)
        return lie

    def _tell(self, network: Network, place: int, lie: Word | Note) -> None:
        network.give(place, self._forger.signed(lie), teller_of(network, lie))

    # Steps

    def _lie(self, network: Network, place: int) -> None:
        round = max(self._round, network.engine(place).round)
        self._tell(network, place, self._forge(self._any_kind(), round))

    def _flood(self, network: Network, place: int) -> None:
        """Deliver the words of a certificate one by one; the first, a liar's, may be false."""
        kinds = [kind for kind in self._forger.victim.messages if kind in self._search.habits.of_followers]
        if not kinds:
            return
        words = self._forger.certificate(self._dice.choice(kinds), self._round + 1)
        if self._dice.percent(40):
            words[0] = with_flaw(self._forger, words[0], self._round)
        for word in words:
            self._tell(network, place, word)

    def _deliver(self, network: Network, place: int) -> None:
        """Deliver honest messages that are on their way, mostly of one phase, until the replica's round ends."""
        letters = [one for one in self._waiting if one.receiver == place and one.sender not in network.liars]
        if letters and self._dice.percent(65):
            phase = self._dice.late(list(dict.fromkeys(map(phase_of, letters))))
            letters = [letter for letter in letters if phase_of(letter) == phase]
        round = network.engine(place).round
        for letter in self._dice.shuffled(letters[-_LATE_LETTERS_MAX:]):
            if network.engine(place).round == round:
                network.give(*letter)


def phase_of(letter: Letter) -> tuple[Kind, int]:
    """Return the kind of a letter's message, and its round if it is a word."""
    return type(letter.message), letter.message.round if isinstance(letter.message, Word) else 0


def teller_of(network: Network, lie: Word | Note) -> int:
    """Return the liar that sends a message: its author if possible."""
    author = network.committee.numbers[lie.sender] if isinstance(lie, Word) else -1
    return author if author in network.liars else min(network.liars)
