"""Sending and receiving for kit protocols: signing, write-ahead persistence, vote counting, equivocation checks.

This is the lowest layer of `Replica`, the base class that the *kit* offers for writing a consensus protocol. It keeps a
replica from voting twice, even across a crash: `say` stores what it signs before sending it. `Replica` passes received
votes, already verified, and its own to `hear`, which returns a `Quorum` once enough of them agree.

- A *word* is a signed message for a round, such as a vote. Its `claim` is (author, digest, signature); equal words of
  different authors have the same digest. If its class sets `once`, an honest replica signs only one per round.
- A *note* is an unsigned message. With `keep`, notes also hold a protocol's durable state, such as a lock.
- A `Quorum` is one word with the signatures of replicas that have a quorum of *seats* (units of voting weight).
- A *kind* is a message class. Only the attribute `message.kind` is a string: that class's name, such as "vote".
"""

from abc import abstractmethod
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, ClassVar, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.engine.effects import Send
from raclette.engine.message import Message
from raclette.primitives.errors import ConfigError, DecodeError, Misuse
from raclette.primitives.signing import Claim
from raclette.protocols.certified import Decided
from raclette.protocols.committee import CommitteeParameters
from raclette.protocols.core import CommitteeCore
from raclette.protocols.kit.codec import Codec
from raclette.protocols.kit.evidence import check_evidence, evidence_of
from raclette.protocols.kit.finality import Proves
from raclette.protocols.kit.words import UNSIGNED, BlockWord, Note, Quorum, Word, have_equal_fields, quorums_in
from raclette.protocols.records import BODY, read_records

# Key prefixes of the stored records: this replica's last word of each kind, and its notes. The kind follows the prefix.
SAID, KEPT = b"said/", b"kept/"
# Received words are kept only if their round is at most this far from the current round.
WINDOW = 64
# Maximum distinct words per replica, kind and round, for kinds with `once` False.
WORDS_PER_ROUND_LIMIT = 128


class Speaker(CommitteeCore):
    """Replica layer that sends and counts messages.

    From `CommitteeCore` come `committee`, whose `ids` and `numbers` convert between replica numbers and node ids; `me`,
    our number, or None on an *observer*, which has no vote; and `final`, the last final header. Its `emit`, `persist`
    and `accuse` only queue effects, which the node carries out in order.
    """

    # Each protocol declares its name, its message classes, and the type of its finality proof, such as `Quorum[Vote]`.
    name: str
    messages: ClassVar[Sequence[type]]
    proof: ClassVar[Any]

    def __init__(
        self, setup: EngineSetup, parameters: CommitteeParameters, own: Sequence[type], proves: Proves
    ) -> None:
        """Restore the records. `own` are the kit's message classes; `proves` maps a proof to its block's hash."""
        for attribute in ("name", "messages", "proof"):
            if not hasattr(self, attribute):
                raise Misuse(f"{type(self).__name__} lacks `{attribute}`; see protocols/kit/example.py")
        committee = parameters.committee(setup.chain.chain_id)
        super().__init__(setup, committee)
        self.codec = Codec(self.name, committee, (*own, *self.messages), self.proof, proves)
        # round -> kind -> replica -> its first word.
        self._heard: dict[int, dict[type, dict[int, Word]]] = {}
        # (kind, replica) -> its word of the highest round. Outlives `_heard`, to find contradictions across rounds.
        self._latest: dict[tuple[type, int], Word] = {}
        # The votes counted towards quorums: (kind, round) -> digest of the word -> replica -> signature.
        self._tallies: dict[tuple[type, int], dict[bytes, dict[int, bytes]]] = {}
        # `word.kind` -> the last such word that this replica signed. Mirrors the `SAID` records.
        self._last: dict[str, Word] = {}
        # (kind, round or None) -> the note that `keep` stored. Mirrors the `KEPT` records.
        self._kept: dict[tuple[type, int | None], Message] = {}
        # Peer that delivered the current message; not always its author. `Replica` sets it; empty before the first.
        self.teller = b""
        # Our words that are not counted yet. `Replica` takes them out and handles them like received ones.
        self._own: list[Word] = []
        # Unfinalised blocks that were read from the records. `Replica` puts them back into the chain when it starts.
        self.restored: list[Block] = []
        read_records(setup.records, self._restore)

    @property
    def round(self) -> int:
        """The current round; each protocol defines it."""
        raise Misuse(f"{type(self).__name__} lacks the property `round`; see protocols/kit/example.py")

    # --- sending --------------------------------------------------------------------------------------------------

    def say(self, word: Word, *to: int) -> bool:
        """Sign, persist and send `word` to the replicas `to` (default: all). An observer only returns False.

        A `once` word is sent only if its round exceeds that of the last one of its kind. Otherwise nothing happens, and
        the result says whether it equals that last word. Other words are sent at every call.
        While consensus stalls, `Replica` sends the last word of each kind again to all, whatever `to` was.
        """
        if self.me is None:
            return False
        previous = self._last.get(word.kind)
        if word.once and previous is not None and previous.round >= word.round:
            # Succeed only if this is the word that was already signed. A protocol's `advance` method repeats its words
            # at every event, so compare the fields first, which is much faster than computing a digest.
            return have_equal_fields(previous, word) or previous.claim.digest == self.codec.digest(word)
        signed = self.codec.sign(word, self.signer)
        # A `BlockWord` is a proposal. Its encoding omits the block's body, which therefore needs its own record.
        if isinstance(signed, BlockWord) and signed.block is not None:
            self.persist_body(signed.block, word.round)
        self._last[word.kind] = signed
        self.persist(SAID + word.kind.encode(), self.codec.encode(signed))
        self._own.append(signed)
        self.tell(signed, *to)
        return True

    def tell(self, message: Message, *to: int) -> None:
        """Send a message unchanged to the replicas `to` (default: all)."""
        if not to:
            self.broadcast(message)
            return
        self._check_quorums(message)
        for number in dict.fromkeys(to):
            if number != self.me:
                self.emit(Send(self.committee.ids[number], message))

    def broadcast(self, message: Message) -> None:
        """Send a message to all replicas. Raises ConfigError if it holds too small a quorum."""
        self._check_quorums(message)
        super().broadcast(message)

    def _check_quorums(self, message: Message) -> None:
        """Raise ConfigError for a smaller quorum than the committee's, which peers would refuse and blame us for."""
        committee = self.committee
        for quorum in quorums_in(message):
            seats = committee.weigh({committee.numbers[claim.author] for claim in quorum.votes})
            if seats < committee.quorum:
                raise ConfigError(
                    f"{self.name}: {type(message).__name__} holds a quorum of {quorum.word.kind} with {seats} of "
                    f"{committee.seats} seats (votes), which is too few; the kit has one quorum size, here "
                    f"{committee.quorum}. To send fewer votes, use a tuple of signed messages instead of a Quorum "
                    "(raclette docs write-a-protocol)"
                )

    def said[WordT: Word](self, kind: type[WordT]) -> WordT | None:
        """Return the last word of this kind that this replica signed, also before a restart."""
        return cast("WordT | None", self._last.get(cast(Any, kind).kind))

    def keep(self, note: Note, round: int | None = None) -> None:
        """Persist a note before the next message is sent. Its kind must be listed in `messages`.

        One note is kept per kind; with `round`, one per round, until a block of that round or a later one is final.
        """
        key = (type(note), round)
        if self._kept.get(key) != note:
            self._check_quorums(note)
            self._kept[key] = note
            self.persist(_key_of(note, round), self.codec.encode_record(note))

    def kept[NoteT: Note](self, kind: type[NoteT]) -> NoteT | None:
        """Return the last note of this kind passed to `keep`, also before a restart."""
        return cast("NoteT | None", self._kept.get((kind, None)))

    def kept_notes[NoteT: Note](self, kind: type[NoteT]) -> list[NoteT]:
        """Return all kept notes of this kind: the one without a round first, then by round."""
        # Each key is (note class, round or None).
        keys = sorted((key for key in self._kept if key[0] is kind), key=lambda key: key[1] or 0)
        return [cast(NoteT, self._kept[key]) for key in keys]

    def restore(self, key: bytes, value: bytes) -> bool:
        """Override to load records that the protocol itself persists. Runs in `__init__`; False for an unknown key."""
        return False

    def _restore(self, key: bytes, value: bytes) -> None:
        """Load one stored record, according to its key's prefix. Raises DecodeError."""
        if key.startswith(SAID):
            word = cast(Word, self.codec.decode(value))
            self._last[word.kind] = word
        elif key.startswith(KEPT):
            note = self.codec.decode_record(value)
            _, _, round_bytes = key[len(KEPT) :].partition(b"/")  # see `_key_of`
            round = int.from_bytes(round_bytes, "big") if round_bytes else None
            self._kept[type(note), round] = note
        elif key.startswith(BODY):
            self.restored.append(Block.decode(value))
        elif not self.restore(key, value):
            raise DecodeError("record-key", f"not a record of {self.name}")

    # --- receiving ------------------------------------------------------------------------------------------------

    def is_current(self, round: int) -> bool:
        """Return whether `round` is after the final block's and within WINDOW of the current round."""
        return self.round_of(self.final) < round and abs(round - self.round) <= WINDOW

    def heard[WordT: Word](self, kind: type[WordT], round: int) -> dict[int, WordT]:
        """Return each replica's first word of this kind and round, by replica number."""
        return cast("dict[int, WordT]", self._heard.get(round, {}).get(kind, {}))

    def has_spoken(self, replica: int, round: int) -> bool:
        """Return whether any word of `replica` for `round` was received."""
        return any(replica in by_replica for by_replica in self._heard.get(round, {}).values())

    def hear(self, word: Word) -> Quorum[Any] | None:
        """Record a word and accuse its author if it equivocates. Returns the quorum that it completes, if any."""
        number = self.committee.numbers.get(word.claim.author)
        if number is None or not self.is_current(word.round):
            return None
        by_replica = self._heard.setdefault(word.round, {}).setdefault(type(word), {})
        first = by_replica.setdefault(number, word)
        self._judge(number, word)
        # Proposals form no quorum, and of a `once` kind only the author's first word in the round counts.
        if isinstance(word, BlockWord) or (word.once and first is not word):
            return None
        return self._count(number, word)

    def contradicts(self, first: Word, second: Word) -> bool:
        """Return whether no honest replica signs both words. `first` is not of a later round than `second`.

        The default rule is one word per kind and round. Overrides must depend only on the two words.
        """
        same = type(first) is type(second) and first.round == second.round
        return same and first.once and first.claim.digest != second.claim.digest

    def check_evidence(self, evidence: bytes) -> tuple[Claim, ...]:
        """Return the two signatures that prove an equivocation if they verify. Raises DecodeError."""
        return check_evidence(self, evidence)

    def shows_unknown_vote(self, message: Message, node_id: bytes) -> bool:
        """Return whether a word or certificate has a signature by `node_id` that is newer than this replica's records.

        For our own id, that reveals outdated records, or a second node with our key (TERM-58 in spec/terms.md).
        """
        if isinstance(message, Word):
            return message.sender == node_id and self._is_unsaid(message)
        # `Decided` announces a final block with its certificate.
        if not isinstance(message, Decided) or message.header.number <= self.final.number:
            return False
        proof = self.codec.finality.decode(message.header, message.certificate).proof
        unrecorded = (quorum for quorum in quorums_in(proof) if self._is_unsaid(quorum.word))
        return any(vote.author == node_id for quorum in unrecorded for vote in quorum.votes)

    def _is_unsaid(self, word: Word) -> bool:
        """Return whether the word is of a `once` kind, and of a later round than our last word of that kind."""
        last = self._last.get(word.kind)
        return word.once and (last is None or last.round < word.round)

    def _judge(self, number: int, word: Word) -> None:
        """Accuse the word's author, replica `number`, if the word contradicts another one that it has signed.

        The word is compared with the author's first word of each kind in the same round, and with the author's word of
        the same kind that has the highest round, which this method also updates. Only an override of `contradicts` can
        object to words of different kinds or rounds. A word may be paired with itself.
        """
        pairs = [(by_replica[number], word) for by_replica in self._heard[word.round].values() if number in by_replica]
        last = self._latest.get((type(word), number), word)
        self._latest[type(word), number] = word if last.round < word.round else last
        pairs.append((last, word) if last.round <= word.round else (word, last))
        for first, second in pairs:
            if self.contradicts(first, second):
                self.accuse(number, f"contradiction-{word.kind}", evidence_of(self.codec, first, second))
                return

    def _count(self, number: int, word: Word) -> Quorum[Any] | None:
        """Count the word of replica `number`. Return a quorum only if this word is the one that completes it."""
        tallies = self._tallies.setdefault((type(word), word.round), {})
        # Bound the memory that one replica can fill with different words.
        if not word.once and sum(number in votes for votes in tallies.values()) >= WORDS_PER_ROUND_LIMIT:
            return None
        votes = tallies.setdefault(word.claim.digest, {})
        seats_before = self.committee.weigh(votes)
        votes[number] = word.claim.signature
        completes_quorum = seats_before < self.committee.quorum <= self.committee.weigh(votes)
        if not completes_quorum:
            return None
        ids, digest = self.committee.ids, word.claim.digest
        # `fewest` picks a minimal set of the voters that still has a quorum of seats.
        claims = [Claim(ids[voter], digest, votes[voter]) for voter in self.committee.fewest(votes)]
        return Quorum(replace(word, claim=UNSIGNED), tuple(claims))

    def forget_words(self) -> None:
        """Drop the notes of final rounds, and the heard words of rounds that are not current."""
        final_round = self.round_of(self.final)
        finished = [(kind, round) for kind, round in self._kept if round is not None and round <= final_round]
        for kind, round in finished:
            note = cast(Note, self._kept.pop((kind, round)))
            self.forget(_key_of(note, round))  # deletes the stored record
        self._heard = {round: words for round, words in self._heard.items() if self.is_current(round)}
        self._tallies = {(kind, round): tally for (kind, round), tally in self._tallies.items() if round in self._heard}

    @abstractmethod
    def round_of(self, header: Header) -> int:
        """Return the round in which a block was proposed; 0 for the starting block."""


def _key_of(note: Note, round: int | None) -> bytes:
    """Return a note's record key: its kind, then a slash and the 8-byte round, if any."""
    return KEPT + note.kind.encode() + (b"" if round is None else b"/" + round.to_bytes(8, "big"))
