"""*Probes*: short experiments that give a copy of one replica, the *victim*, forged or late events.

A *walk* (a random run, see `walk`) creates a `Prober` at states worth testing. The probes judge nothing themselves: the
`Network` raises SuspectedViolation if the victim breaks a *lemma*, a checked step of the protocol's safety proof.

A *liar* is a Byzantine replica, a *lie* its forged message, and a *draft* a lie before signing. A *word* is a signed
message, a *note* an unsigned one, and a *kind* a message class. A *phase* is the messages of one kind and round.
Replicas are identified by index. `ODDS` has the probabilities.

A *flaw* is one changed value in a message. `Knowledge` has what was sent during the walk. `ProtocolModel` learns who
signs what: its `follower_kinds` are the words, other than proposals, that non-leaders sign. A *branch* is a copy of the
network, whose `outbox` has what was sent since the copy was made.
"""

from collections import Counter
from collections.abc import Hashable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import isqrt
from typing import Any, assert_never

from raclette.lab.hunt.probes.flaws import with_flaw
from raclette.lab.hunt.probes.forger import CannotForge, Forger
from raclette.lab.hunt.probes.knowledge import Knowledge, ProtocolModel
from raclette.lab.hunt.probes.network import Envelope, Network
from raclette.lab.hunt.probes.odds import ODDS, Action
from raclette.lab.hunt.probes.sampler import Sampler
from raclette.lab.hunt.probes.shapes import Kind, count_possible_flaws, shape_of
from raclette.lab.hunt.probes.targets import proposal_of, targets_of
from raclette.protocols.kit import Note, Word

# The most actions of a probe after its first, the opening.
_FURTHER_ACTIONS_MAX = 2
# One delivery has at most this many messages, the newest ones.
_DELIVERED_MAX = 12
# Estimated work, in events: of forging a lie, and of starting a probe (signing the lie and copying the victim).
_LIE_EVENTS, _PROBE_EVENTS = 1, 4


@dataclass
class Search:
    """What the walks of one seed share. `work` is counted in events."""

    random: Sampler
    model: ProtocolModel = field(default_factory=ProtocolModel)
    probes: int = 0
    work: int = 0
    visits: Counter[Hashable] = field(default_factory=Counter)

    def budget(self, case: Hashable, first_visit_probes: int) -> int:
        """Count a visit of `case`, a class of similar states, and return how many probes to run there.

        That is `first_visit_probes` / sqrt(visits), rounded up or down at random.
        """
        self.visits[case] += 1
        root_in_tenths = isqrt(100 * self.visits[case])
        hundredths = 1_000 * first_visit_probes // root_in_tenths
        return (hundredths + self.random.below(100)) // 100


class Prober:
    """Probes of one victim in one round, on a branch of the network. `undelivered` are the messages in flight.

    As many other replicas as the protocol tolerates become liars, the round's leader first. `accepted_lies` collects
    the opening lies that made the victim send or store something.
    """

    def __init__(
        self,
        search: Search,
        network: Network,
        knowledge: Knowledge,
        undelivered: Sequence[Envelope],
        victim: int,
        round: int,
    ) -> None:
        self._search, self._random, self._undelivered = search, search.random, undelivered
        self._victim, self._round = victim, round
        self.network = network = network.branch()
        leader = network.engine(victim).leader(round)
        candidates = leader, *self._random.shuffled(range(len(network.ids)))
        network.corrupt(index for index in candidates if index != victim)
        self._leader_lies = leader in network.liars
        # Vary the state from which all probes start. A victim that is behind may first get a chance to catch up.
        if network.engine(victim).round < round and self._random.percent(ODDS.catch_up_percent):
            self._act(network, self._random.pick(ODDS.catch_up_actions))
        if self._random.percent(ODDS.setup_percent):
            self._act(network, self._random.pick(ODDS.setup_actions))
        self._forger = Forger(network, victim, knowledge, self._random)
        self._tried_proposals: set[Word] = set()
        self.accepted_lies: list[Word | Note] = []

    def probe_freely(self, count: int, kind: Kind | None = None) -> None:
        """Run probes that mostly open with a lie. Its class is `kind`, or a random one if that is None."""
        for _ in range(count):
            with suppress(CannotForge):
                opens_with_lie = self.network.liars and (kind or self._random.percent(ODDS.opening_lie_percent))
                self._probe(self._forge(kind or self._draw_kind(), self._round) if opens_with_lie else None)

    def probe_targets(self) -> None:
        """Run probes that each open with a different proposal of a block for which a vote would break a lemma."""
        for target in targets_of(self._forger, self._round) if self._leader_lies else ():
            self._forger.subject = target.subject  # the block hash that forged proofs should name
            # A proposal that can be wrong in more ways gets more probes.
            flaws = min(ODDS.target_flaws_max, max(count_possible_flaws(shape_of(kind)) for kind in target.kinds))
            case = target.case, self.network.committee.seats
            for _ in range(self._search.budget(case, target.weight * flaws // ODDS.target_divisor)):
                with suppress(CannotForge):
                    self._search.work += _LIE_EVENTS
                    draft = proposal_of(target, self._forger, self._round)
                    if draft not in self._tried_proposals:
                        self._tried_proposals.add(draft)
                        self._probe(draft)
        self._forger.subject = b""

    def _probe(self, draft: Word | Note | None) -> None:
        """Give a copy of the victim an opening, which is this lie if there is one, and perhaps further actions."""
        network = self.network.branch()
        self._search.probes += 1
        continue_percent = self._open_without_lie(network) if draft is None else self._open_with_lie(network, draft)
        actions = ODDS.actions_with_liars if network.liars else ODDS.actions_without_liars
        for _ in range(_FURTHER_ACTIONS_MAX):
            if not self._random.percent(continue_percent):
                break
            with suppress(CannotForge):
                self._act(network, self._random.pick(actions))
            continue_percent = ODDS.after_answer_percent if network.outbox else ODDS.after_silence_percent
        self._search.work += _PROBE_EVENTS + network.events - self.network.events

    def _open_with_lie(self, network: Network, draft: Word | Note) -> int:
        """Send the lie, and return the probability in percent that the probe continues."""
        lie, index = self._forger.sign_drafts(draft), self._victim
        self._send(network, index, lie)
        # The victim has accepted the lie if it has sent or stored anything.
        if network.outbox or network[index].disk.journal != self.network[index].disk.journal:
            self.accepted_lies.append(lie)
            return ODDS.after_accepted_lie_percent
        is_vote = type(lie) in self._search.model.follower_kinds
        return ODDS.after_ignored_vote_percent if is_vote else ODDS.after_ignored_other_percent

    def _open_without_lie(self, network: Network) -> int:
        """Perhaps restart the victim to test what it has stored; return the percent chance that the probe continues."""
        if not self._random.percent(ODDS.durability_percent):
            return 100
        self._deliver(network, self._victim)
        network.restart(self._victim)
        network.fire_next_timer(self._victim)
        return ODDS.after_durability_percent

    # Lies

    def _draw_kind(self) -> Kind:
        victim = self._forger.victim
        # Skip the kinds of notes for which the victim has no handler.
        kinds: Sequence[Any] = victim.messages
        handled = [cls for cls in kinds if issubclass(cls, Word) or hasattr(victim, "on_" + cls.kind.replace("-", "_"))]
        kind: Kind = self._random.weighted(handled, map(self._weight_of, handled))
        return kind

    def _weight_of(self, kind: Kind) -> int:
        if self._search.model.is_leader_kind(kind):
            return ODDS.lying_leader_kind_weight if self._leader_lies else ODDS.honest_leader_kind_weight
        return min(ODDS.other_kind_weight_max, count_possible_flaws(shape_of(kind)))

    def _forge(self, kind: Kind, round: int) -> Any:
        """Return a lie of this kind, new or copied from a known message, and mostly with flaws. Raises CannotForge."""
        random, forger = self._random, self._forger
        self._search.work += _LIE_EVENTS
        if not self._search.model.is_leader_kind(kind):
            round = max(0, round + random.pick(ODDS.round_offsets))
        examples = [*forger.sent_messages(kind, round), *(lie for lie in self.accepted_lies if type(lie) is kind)]
        if examples and random.percent(ODDS.copied_lie_percent):
            # `recent` mostly picks one of the last few items.
            lie, flaw_count = random.recent(examples), random.pick(ODDS.copied_lie_flaws)
        else:
            lie, flaw_count = forger.draw_message(kind, round), random.pick(ODDS.new_lie_flaws)
        for _ in range(flaw_count):
            lie = with_flaw(forger, lie, round)
        return lie

    def _send(self, network: Network, index: int, lie: Word | Note) -> None:
        network.give(index, self._forger.sign_drafts(lie), sender_of(network, lie))

    # Actions

    def _act(self, network: Network, action: Action) -> None:
        match action:
            case "deliver":
                self._deliver(network, self._victim)
            case "timer":
                network.fire_next_timer(self._victim)
            case "restart":
                network.restart(self._victim)
            case "lie":
                self._send_new_lie(network, self._victim)
            case "certificate":
                self._send_certificate(network, self._victim)
            case _:
                assert_never(action)

    def _send_new_lie(self, network: Network, index: int) -> None:
        round = max(self._round, network.engine(index).round)
        self._send(network, index, self._forge(self._draw_kind(), round))

    def _send_certificate(self, network: Network, index: int) -> None:
        """Deliver the words of a certificate one by one; the first, which is a liar's, may get a flaw."""
        kinds = [kind for kind in self._forger.victim.messages if kind in self._search.model.follower_kinds]
        if not kinds:
            return
        words = self._forger.draw_certificate(self._random.choice(kinds), self._round + 1)
        if self._random.percent(ODDS.flawed_certificate_percent):
            words[0] = with_flaw(self._forger, words[0], self._round)
        for word in words:
            self._send(network, index, word)

    def _deliver(self, network: Network, index: int) -> None:
        """Deliver honest messages that are on their way, mostly of one phase, until the replica's round ends."""
        envelopes = [
            queued for queued in self._undelivered if queued.receiver == index and queued.sender not in network.liars
        ]
        if envelopes and self._random.percent(ODDS.one_phase_percent):
            phase = self._random.recent(list(dict.fromkeys(map(phase_of, envelopes))))
            envelopes = [envelope for envelope in envelopes if phase_of(envelope) == phase]
        round = network.engine(index).round
        for envelope in self._random.shuffled(envelopes[-_DELIVERED_MAX:]):
            if network.engine(index).round == round:
                network.give(*envelope)


def phase_of(envelope: Envelope) -> tuple[Kind, int]:
    """Return the kind of an envelope's message, and its round if it is a word."""
    return type(envelope.message), envelope.message.round if isinstance(envelope.message, Word) else 0


def sender_of(network: Network, lie: Word | Note) -> int:
    """Return the liar that sends a message: its author if possible."""
    author = network.committee.numbers[lie.sender] if isinstance(lie, Word) else -1
    return author if author in network.liars else min(network.liars)
