"""*Probes*: short experiments that try to trick one honest replica, the *victim*, into an unsafe step.

A missing check rarely leads to a fork in a random run. So such a run (a *walk*, see `walk.py`) pauses at some states,
and creates a `Prober`. Each probe copies the network (`branch`), gives the victim an *opening* event and perhaps more
actions, and discards the copy. For example: a proposal with too short a certificate, a restart, then another proposal.

Probes judge nothing themselves: the `Network` raises SuspectedViolation if the victim breaks a *lemma*, a checked step
of the protocol's safety proof. `ODDS` has the tuning of all random choices. Replicas are identified by index.

- A `Word` is a signed message, and a `Note` an unsigned one. A *kind* is a message class.
- A *lie* is a message of a Byzantine replica (*liar*). The `Forger` makes a plausible *draft*, which may get *flaws*
  (one wrong value each) before it is signed.
- Liars cannot sign for others. If a lie needs a quorum that does not exist, CannotForge skips that probe or action.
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
# Estimated costs for `Search.work`.
_LIE_EVENTS = 1  # forging a lie
_PROBE_EVENTS = 4  # starting a probe: signing the lie and copying the victim


@dataclass
class Search:
    """What the walks of one seed share."""

    random: Sampler
    # Learns from honest messages which kinds are a leader's, and which the others sign (`follower_kinds`, as votes).
    model: ProtocolModel = field(default_factory=ProtocolModel)
    probes: int = 0  # how many have run
    work: int = 0  # the computing effort so far; the unit is one event that a replica handles
    visits: Counter[Hashable] = field(default_factory=Counter)  # calls of `budget`, by case

    def budget(self, case: Hashable, first_visit_probes: int) -> int:
        """Count a visit of `case`, a class of similar states, and return how many probes to run there.

        That is `first_visit_probes` / sqrt(visits), rounded up or down at random, so rare states get the most probes.
        """
        self.visits[case] += 1
        root_in_tenths = isqrt(100 * self.visits[case])
        probes_in_hundredths = 1_000 * first_visit_probes // root_in_tenths
        return (probes_in_hundredths + self.random.below(100)) // 100


class Prober:
    """Probes of one victim in one round, which leave the walk's replicas unchanged.

    `knowledge` has the messages sent during the walk, as material for lies, and `undelivered` those still in flight.

    `self.network` is the copy from which all probes start. In it, as many other replicas as the protocol tolerates are
    liars, the round's leader first. A probe passes its own copy of that to the private methods, as `network`; its
    `outbox` has only what was sent during the probe.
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
        self._search = search
        self._random = search.random
        self._undelivered = undelivered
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
        # The opening lies that made the victim send or store something. Later probes vary them; the walk may send one.
        self.accepted_lies: list[Word | Note] = []

    def probe_freely(self, count: int, kind: Kind | None = None) -> None:
        """Run `count` probes. If there are liars, all open with a lie of `kind`; without `kind`, most with any lie."""
        for _ in range(count):
            with suppress(CannotForge):
                opens_with_lie = self.network.liars and (kind or self._random.percent(ODDS.opening_lie_percent))
                draft = self._forge(kind or self._draw_kind(), self._round) if opens_with_lie else None
                self._probe(draft)

    def probe_targets(self) -> None:
        """If the leader is a liar, let it propose *targets*: blocks for which the victim's vote would break a lemma."""
        targets = targets_of(self._forger, self._round) if self._leader_lies else ()
        for target in targets:
            self._forger.subject = target.subject  # the block hash that forged proofs should name
            # A proposal that can be wrong in more ways gets more probes.
            flaws = min(ODDS.target_flaws_max, max(count_possible_flaws(shape_of(kind)) for kind in target.kinds))
            case = target.case, self.network.committee.seats  # visits are counted apart for each total voting weight
            first_visit_probes = target.weight * flaws // ODDS.target_divisor
            for _ in range(self._search.budget(case, first_visit_probes)):
                with suppress(CannotForge):
                    self._search.work += _LIE_EVENTS
                    draft = proposal_of(target, self._forger, self._round)
                    if draft not in self._tried_proposals:
                        self._tried_proposals.add(draft)
                        self._probe(draft)
        self._forger.subject = b""  # later lies favour no block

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
        lie = self._forger.sign_drafts(draft)
        victim = self._victim
        self._send(network, victim, lie)
        # `journal` has the unsynced writes, and `self.network` the victim as it was before the lie.
        if network.outbox or network[victim].disk.journal != self.network[victim].disk.journal:
            self.accepted_lies.append(lie)
            return ODDS.after_accepted_lie_percent
        is_vote = type(lie) in self._search.model.follower_kinds
        return ODDS.after_ignored_vote_percent if is_vote else ODDS.after_ignored_other_percent

    def _open_without_lie(self, network: Network) -> int:
        """Perhaps restart the victim to test what it has stored; return the percent chance that the probe continues."""
        if not self._random.percent(ODDS.durability_percent):
            return 100  # nothing has happened yet, so an action must follow
        self._deliver(network, self._victim)
        network.restart(self._victim)
        network.fire_next_timer(self._victim)
        return ODDS.after_durability_percent

    # Lies

    def _draw_kind(self) -> Kind:
        """Draw the kind of a lie: any word of the protocol, or a note for which the victim has an `on_...` handler."""
        victim = self._forger.victim
        kinds: Sequence[Any] = victim.messages
        handled = [cls for cls in kinds if issubclass(cls, Word) or hasattr(victim, "on_" + cls.kind.replace("-", "_"))]
        kind: Kind = self._random.weighted(handled, map(self._weight_of, handled))
        return kind

    def _weight_of(self, kind: Kind) -> int:
        if self._search.model.is_leader_kind(kind):
            return ODDS.lying_leader_kind_weight if self._leader_lies else ODDS.honest_leader_kind_weight
        return min(ODDS.other_kind_weight_max, count_possible_flaws(shape_of(kind)))

    def _forge(self, kind: Kind, round: int) -> Any:
        """Return a draft `Word` or `Note`, new or copied from a known one, mostly with flaws. Raises CannotForge."""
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
        """Give the lie to replica `index`, after signing those of its parts that are still drafts."""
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
        # The words are of a drawn round, at most the one after the probe's.
        words = self._forger.draw_certificate(self._random.choice(kinds), self._round + 1)
        if self._random.percent(ODDS.flawed_certificate_percent):
            words[0] = with_flaw(self._forger, words[0], self._round)
        for word in words:
            self._send(network, index, word)

    def _deliver(self, network: Network, index: int) -> None:
        """Deliver honest messages in flight, mostly of one `phase_of`, until the replica changes its round."""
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
    """Return the message's *phase*: (kind, round). A note counts as of round 0."""
    return type(envelope.message), envelope.message.round if isinstance(envelope.message, Word) else 0


def sender_of(network: Network, lie: Word | Note) -> int:
    """Return the liar that sends a message: its author, or the first liar for a note or an honest replica's word."""
    author = network.committee.numbers[lie.sender] if isinstance(lie, Word) else -1
    return author if author in network.liars else min(network.liars)
