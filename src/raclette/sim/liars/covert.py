"""The Byzantine node ("liar") `covert`: combines several lies, avoids conviction, and later falls silent.

A convicted node is banned, and is then no more than a crashed one. This liar stays connected, so its lies can change
the state of its peers over many rounds, and take effect when its vote is missing. It knows no protocol.

A *vote* is a message that this node signs and that proposes no block. A message's *round* is the values of its fields
with a usual name for one, such as `view` and `height`. A *copy* is the first vote of a kind in a term (the
period of one validator set), signed again for a later round.

Source of the name: Aumann and Lindell, "Security Against Covert Adversaries", TCC 2007.
"""

from collections.abc import Iterator, Sequence
from dataclasses import fields, is_dataclass
from operator import attrgetter

from raclette.engine.message import Message, carries_block
from raclette.engine.message_mutation import signed_as
from raclette.node import wire
from raclette.node.host import HostEffect, Transmit
from raclette.protocols.kit import Word
from raclette.protocols.kit.messaging import Speaker
from raclette.sim.harness.fallback_adapter import ROUNDS
from raclette.sim.liars.by_rounds import LiarByRounds
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter


def _round_of(message: Message) -> dict[str, int]:
    """Return the fields of the message's round by name."""
    if isinstance(message, Word):  # on the kit, a `height` beside the round is a part of what the word says
        return {"round": message.round}
    names: list[str] = (
        [field.name for field in fields(message) if field.name in ROUNDS] if is_dataclass(message) else []
    )
    return {name: value for name in names if isinstance(value := getattr(message, name), int)}


class Covert(LiarByRounds[bool]):
    """Liar whose decision for a round is whether to withhold its message. `KIND` describes the parameters."""

    def __init__(self, context: LiarContext) -> None:
        super().__init__(context)
        self._parameters, self._peers = context.parameters, tuple(context.peers)
        denied_count = min(len(context.honest), context.parameters["denied_links"])
        self._denied = frozenset(context.random.sample(context.honest, denied_count))
        # The copies that it has sent, by term and kind. They survive a restart, lest the liar contradict them.
        self._copies: dict[tuple[int, str], list[Message]] = context.shared.setdefault(f"copies-{context.index}", {})

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        if self.frames.node.chain.head.number >= self._parameters["silent_height"]:
            return tuple(effect for effect in effects if not isinstance(effect, Transmit))
        return tuple(map(self._deny_links, super().alter_effects(now, effects)))

    def _deny_links(self, effect: HostEffect) -> HostEffect:
        """Give a node's status a report of missing links, so that peers relay between this node and the denied ones."""
        if not (self._denied and isinstance(effect, Transmit) and effect.kind == "status"):
            return effect
        if wire.parse(effect.frame).WhichOneof("content") != "status":  # a protocol's message of the same name
            return effect
        status = self.frames.node.sync.own_status()._replace(neighbours=wire.Neighbours(self._denied, all_but=True))
        return effect._replace(frame=wire.encode_status(status))

    def lie(self, effect: Transmit, message: Message) -> Sequence[HostEffect]:
        adversary, parameters = self.frames.adversary, self._parameters
        has_only_own_signature = {claim.author for claim in message.claims()} == {self.node_id}
        is_withheld = (
            self.decision(message, lambda: self._random.chance(parameters["withhold_percent"], 100))
            # A certificate or a status could help a peer that the lies have stopped.
            or (parameters["own_only"] and not has_only_own_signature)
            or (adversary.is_own(message) and self._contradicts_a_copy(message))
        )
        out = [] if is_withheld else [effect]
        # Another message with signatures of others is likely a leader's proof, which is false in any other round.
        is_vote = has_only_own_signature or (adversary.is_own(message) and message.kind in adversary.votes)
        kind = self.frames.bare.number, message.kind
        if is_vote and not carries_block(message) and kind not in self._copies:
            is_drawn = self._random.chance(parameters["ahead_percent"], 100)
            copies = self._copies_of(message) if is_drawn else ()
            self._copies[kind] = [copy for copy in copies if not self._contradicts_a_copy(copy)]
            out += (self.frames.wrap(self._peers, copy) for copy in self._copies[kind])
        return out

    def _copies_of(self, vote: Message) -> Iterator[Message]:
        """Yield the vote, signed for successive later rounds. One field of its round is raised, at random."""
        if not (numbers := _round_of(vote)):
            return
        replica, name = self.frames.adversary.replica, self._random.choice(list(numbers))
        first = numbers[name] + self._parameters["distance"]
        for number in range(first, first + self._parameters["copies"]):
            changed = self.frames.adversary.changed(vote, **{name: number})
            # A generic adversary cannot sign. This does, and refuses a copy that peers could not decode.
            payload = replica.engine.encode(changed)
            if (copy := signed_as(replica.engine, replica.world.signatures, self.node_id, payload)) is not None:
                yield copy

    def _contradicts_a_copy(self, message: Message) -> bool:
        """Return whether an own message and a copy of this term could together convict the liar."""
        bare, position_of = self.frames.bare, self.frames.adversary.position_of
        copies = [copy for (term, _), sent in self._copies.items() if term == bare.number for copy in sent]
        if carries_block(message):  # a proposal may count as its leader's vote, and has its round in its header
            return position_of(message)[1:] in (position_of(copy)[1:] for copy in copies)
        own_round = _round_of(message)
        kinds_in_round = {copy.kind for copy in copies if _round_of(copy) == own_round}
        if not (isinstance(bare.engine, Speaker) and isinstance(message, Word)):
            return bool(kinds_in_round)  # votes of two kinds may exclude each other
        if message.kind in kinds_in_round:
            return True
        # A protocol on the kit states its rules across kinds and rounds. `contradicts` takes the earlier word first.
        words = (copy for copy in copies if isinstance(copy, Word))
        return any(bare.engine.contradicts(*sorted((word, message), key=attrgetter("round"))) for word in words)


KIND = LiarKind(
    "covert",
    "votes far ahead, withholds messages, denies links and later falls silent, while it avoids conviction",
    Covert,
    parameters={
        "ahead_percent": Parameter(70, 0, 100, "percentage of the kinds of votes that it also signs for later rounds"),
        "distance": Parameter(1, 1, 10**9, "rounds from a true vote to its first copy"),
        "copies": Parameter(100, 1, 2_000, "successive rounds that get a copy"),
        "withhold_percent": Parameter(20, 0, 100, "percentage of its true messages that it withholds"),
        "own_only": Parameter(0, 0, 1, "1 withholds direct messages that are unsigned or have others' signatures"),
        "denied_links": Parameter(0, 0, 1_000, "honest nodes to which it claims to have no link"),
        "silent_height": Parameter(50, 1, 10**9, "height of its head from which it sends nothing"),
    },
    drawn=False,  # only the tactic `node-liars` picks it
)
