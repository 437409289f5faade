"""Byzantine behaviours of a `hybrid` engine as committee member, log follower and miner.

Tests run an unmodified engine, and let this class falsify its messages. In `hybrid` (spec/hybrid.md):

1. Miners extend the proof-of-work *snail chain* (`SnailBlock`), and may mine easier *fruits* for it to include.
2. Those miners form a committee for one *day*. Its *election* is the hash of the snail block that chose it.
3. The committee orders a second chain, the *log*, with an *inner* BFT engine. That engine's messages travel as
   `message.inner` in the envelopes `Daily` and `DailyBlock`. The inner protocol's own adversary falsifies them.
4. For each log block, members sign an *entry* (`Signed`): day, height (`number`), hash, election, and whether the block
   `ends` the day. Signatures of a third of the votes are its `Proof`, with which it is announced (`Logged`).
5. Snail blocks *record* proofs, fruits, and *complaints* that a committee orders nothing although transactions wait.

Callers select a behaviour by name. To add one, list its name and handle it in the matching method:

- `LIES`, `lies`: replace an outgoing message. `[message]` leaves it as it is, and `[]` withholds it.
- `RETORTS`, `retorts`: answer a received message.
- `REFUSED` or `ACCEPTED`, `forge`: make a message on request, or None if that is not possible now.

A *stranger* is a non-member. A *claim* is a signature with its author and digest; a message's field `proof` lists
claims to verify, and is no `Proof`. To *seal* is to add a proof of work, which the simulated `world` does at no cost.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.message import Message, is_closed
from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import ZERO_HASH
from raclette.protocols import find_protocol
from raclette.protocols.hybrid.committee_schedule import Entry
from raclette.protocols.hybrid.core import Core
from raclette.protocols.hybrid.day import DayRun, nonce_of
from raclette.protocols.hybrid.fruits import Fruit, MinerRecord, body_root
from raclette.protocols.hybrid.messages import (
    Complaint,
    Daily,
    DailyBlock,
    FreshFruit,
    Logged,
    Signed,
    SnailBlock,
    SnailBlocks,
    complaint_digest,
    entry_digest,
    wrap,
)
from raclette.protocols.hybrid.parameters import inner_protocols
from raclette.protocols.hybrid.records import (
    Proof,
    claims_of,
    decode_proof,
    decode_records,
    encode_proof,
    encode_records,
)
from raclette.sim.harness.adversary import FAR, Adversary, BareReplica, Position, find_adversary, rival_hash
from raclette.sim.harness.mutation import step

# The adversary classes of the protocols that a committee can run.
_INNER = [find_adversary(find_protocol(name)) for name in inner_protocols()]
# Kinds of messages: the inner protocols' proposals, then `Signed`, `Logged` and `SnailBlock`.
_PROPOSALS = ("pre-prepare", "proposal")
_ENTRY, _LOGGED, _SNAIL = ("entry",), ("logged",), ("snail-block",)


# Each lie's name, with the kinds of messages that it can replace.
LIES: Mapping[str, Sequence[str]] = {
    # The lies of all inner protocols. Those of a protocol that is not running never meet a message of their kinds.
    **{
        name: tuple(kind for inner in _INNER for kind in inner.LIES.get(name, ()))
        for name in sorted({name for inner in _INNER for name in inner.LIES})
    },
    "false-mark": _PROPOSALS,
    "false-day": _PROPOSALS,
    "keeps-its-day": _PROPOSALS,
    "other-day": (*_PROPOSALS, "prepare", "commit", "vote", "finalize"),
    "other-entry": _ENTRY,
    "both-entries": _ENTRY,
    "false-end": _ENTRY,
    "entry-of-another-day": _ENTRY,
    "entry-far-ahead": _ENTRY,
    "entry-of-another-election": _ENTRY,
    "silent-entry": _ENTRY,
    "thin-proof": _LOGGED,
    "repeated-signer": _LOGGED,
    "proof-with-false-end": _LOGGED,
    "withheld": _SNAIL,
    "records-a-stranger": _SNAIL,
    "records-below-threshold": _SNAIL,
    "records-a-repeated-signer": _SNAIL,
    "records-an-old-entry": _SNAIL,
    "records-a-false-end": _SNAIL,
    "records-a-complaint": _SNAIL,
    "records-itself-twice": _SNAIL,
    "records-a-stale-fruit": _SNAIL,
    "records-a-fruit-again": _SNAIL,
    "false-body": _SNAIL,
}
RETORTS: Sequence[str] = (
    *dict.fromkeys(name for inner in _INNER for name in inner.RETORTS),
    "complain",
    "complain-about-nobody",
    "stop-by-a-stranger",
    "echo-entry",
    "unasked-blocks",
    "false-successor",
    "stale-fruit",
    "fruit-again",
)
# The lies from which `_invalid_child` draws: their records are meant to be invalid on every branch.
_NEVER_VALID = ("records-a-stranger", "records-below-threshold", "records-a-repeated-signer", "records-itself-twice")


class HybridAdversary(Adversary[Core]):
    """Adversary of a `hybrid` node.

    It inherits `replica` (the node), `core` (its engine's state, which signs), `random`, and `remember`, which stores
    into a dict and evicts the oldest beyond `capacity`. The base class's constructor calls `prepare`.
    """

    LIES = LIES
    RETORTS = RETORTS
    # The lies and retorts that need a free proof of work.
    SEALING = (*(name for name in LIES if name.startswith("records-")), "false-successor", "stale-fruit")
    # Forgeries that a node's signature check refuses, and those that pass it and reach the engine.
    REFUSED = ("entry-in-anothers-name",)
    ACCEPTED = ("entry-out-of-thin-air", "complaint-without-cause")
    # The type that proposes a block, the kinds of votes in the order of casting, and the kinds that carry mined blocks.
    PROPOSALS = (DailyBlock,)
    votes = ("prepare", "vote", "commit", "finalize", "entry")
    mined = ("snail-block", "snail-blocks")

    def prepare(self) -> None:
        # The latest entries (as an ordered set) and proofs that were received, as material for lies.
        self.entries: dict[Entry, None] = {}
        self.proofs: dict[Entry, Proof] = {}
        # (day's number, election) -> the adversary of that day's inner engine. It holds at most one.
        self._inner_of_day: dict[tuple[int, bytes], Adversary[Any]] = {}

    @property
    def _chain_id(self) -> int:
        return self.core.chain.chain_id

    @property
    def _run(self) -> DayRun:
        """The current day with its inner engine; only valid while `_inner_adversary` returns an adversary."""
        run: DayRun = self.replica.engine.run
        return run

    def _inner_adversary(self, message: Message | None = None) -> Adversary[Any] | None:
        """Return the inner engine's adversary; None for a non-member, or if `message` is not for that engine."""
        replica, run = self.replica, self.replica.engine.run
        if run is None:
            return None
        day = run.day.number
        # Only envelopes have `inner`, and it is None if their day did not run here when they were decoded.
        if message is not None and (getattr(message, "inner", None) is None or getattr(message, "day", 0) != day):
            return None
        inner_replica = BareReplica(run.engine, run.engine.core.chain, replica.node_id, replica.world)
        key = (day, run.day.snail_hash)  # a reorganisation can elect another committee for the same day
        if key not in self._inner_of_day:
            self._inner_of_day = {key: find_adversary(self.core.inner)(inner_replica, self.random, self.capacity)}
        inner = self._inner_of_day[key]
        inner.replica = inner_replica  # a restart replaces the engine
        return inner if inner.has_vote else None

    def _wrapped(self, inner: Message) -> Message:
        """Put an inner engine's message into the envelope of the current day."""
        return wrap(self._run.day, self._run.engine.encode(inner), inner)

    def _falsify_inner(self, message: Any, lie: Callable[[Adversary[Any], Message], Message | None]) -> Message | None:
        """Apply `lie` to the inner adversary and the inner message, and wrap the result."""
        inner = self._inner_adversary(message)
        falsified = None if inner is None else lie(inner, message.inner)
        return None if falsified is None else self._wrapped(falsified)

    # --- memory -------------------------------------------------------------------------------------------------------

    def overhear(self, message: Any) -> None:
        if isinstance(message, Signed):
            self.remember(self.entries, message.entry, None)
        elif isinstance(message, Logged):
            proof = decode_proof(message.certificate)
            self.remember(self.entries, proof.entry, None)
            self.remember(self.proofs, proof.entry, proof)
        elif (inner := self._inner_adversary(message)) is not None:
            inner.overhear(message.inner)

    def intercept(self, message: Message) -> bool:
        """Return whether an outgoing message may be replaced: only signed entries, and decoded inner messages."""
        return isinstance(message, Daily | DailyBlock | Signed) and not is_closed(message)

    def position_of(self, message: Any) -> Position:
        """Return the inner position combined with the day, or an entry's day and number."""
        if isinstance(message, Signed):
            return Position(message.kind, message.entry.day, message.entry.number)
        inner = self._inner_adversary(message)
        if inner is None:
            return Position(message.kind, view=0, height=0)
        kind, view, height = inner.position_of(message.inner)
        return Position(kind, view + (message.day << 32), height)  # views restart each day, so the day goes above them

    # --- as a member --------------------------------------------------------------------------------------------------

    def with_block(self, proposal: Any, block: Block) -> Message:
        return self._falsify_inner(proposal, lambda inner, unwrapped: inner.with_block(unwrapped, block)) or proposal

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        match name, message:
            case _, Signed():
                return self._false_entries(name, message)
            case _, Logged():
                return self._false_proofs(name, message)
            case _, SnailBlock():
                return self._false_snail_blocks(name, message)
            case "other-day", Daily() | DailyBlock() if message.inner is not None:
                return [replace(message, day=max(1, message.day + self.random.choice((-1, 1, 1_000))))]
        # The remaining lies concern messages of the inner engine.
        inner = self._inner_adversary(message)
        if inner is None:
            return [message]
        if name == "keeps-its-day":
            # `stable_successor` tells a proposer that the next committee is ready. Without it, its blocks never end the
            # day.
            self._run.frame.stable_successor = lambda: None  # type: ignore[method-assign]
            return [message]
        if name in ("false-mark", "false-day"):
            return super().lies(name, message)  # the base class calls `false_header`
        return [self._wrapped(lie) for lie in inner.lies(name, message.inner)]

    def false_header(self, name: str, header: Header) -> Header:
        """Falsify the day (in `nonce`) or the *mark* (in `mix_hash`): the election in charge of the next block."""
        snail, random = self.replica.engine.snail.chain, self.random
        if name == "false-day":
            return replace(header, nonce=nonce_of(max(1, self._run.day.number + random.choice((-1, 1)))))
        random_block = snail.canonical(random.between(0, snail.head.number))
        # `schedule()` has the days that the snail chain has elected, and its `day` is the newest.
        marks = (snail.schedule().day.snail_hash, snail.head.hash, random_block.hash if random_block else ZERO_HASH)
        return replace(header, mix_hash=random.choice(marks))

    def mutate(self, message: Any) -> Message | None:
        """Return the message with one field slightly changed, and signed anew; None if that fails."""
        random = self.random
        if isinstance(message, Signed):
            name = random.choice(("day", "number", "block_hash", "ends"))
            known = [entry.block_hash for entry in self.entries] if name == "block_hash" else ()
            value = step(getattr(message.entry, name), random, known)  # a nearby value, or a known hash
            mutant = message.entry._replace(**{name: value})
            # Days and entry numbers begin at 1.
            return self._sign_entry(mutant) if mutant != message.entry and mutant.day and mutant.number else None
        if self.is_proposal(message) and self.is_own(message) and random.chance(1, 3):
            return self.lies(random.choice(("false-mark", "false-day")), message)[0]
        return self._falsify_inner(message, lambda inner, unwrapped: inner.mutate(unwrapped))

    def rival(self, message: Any, rivals: dict[bytes, Any]) -> Message | None:
        """Equivocate on an own message. Accomplices share `rivals`: a block's hash -> a conflicting block's header."""
        if isinstance(message, Signed):
            return self._sign_entry(message.entry._replace(block_hash=rival_hash(rivals, message.entry.block_hash)))
        if self.is_proposal(message) and self._inner_adversary(message) is not None:
            # Build the rival on the log's chain, not by the inner adversary: the block that ends a day may be empty.
            return super().rival(message, rivals)
        return self._falsify_inner(message, lambda inner, unwrapped: inner.rival(unwrapped, rivals))

    def with_other_proof(self, message: Message) -> Message | None:
        """Return a variant of an inner message with older or fewer of the inner protocol's certificates."""
        return self._falsify_inner(message, lambda inner, unwrapped: inner.with_other_proof(unwrapped))

    def _false_entries(self, name: str, message: Signed) -> Sequence[Message]:
        """Return the replacements for a signed entry. `ends` marks the last entry of a day."""
        entry = message.entry
        others = [known for known in self.entries if known.number == entry.number and known != entry]
        other = self.random.choice(others) if others else entry._replace(block_hash=self.random.bytes(32))
        match name:
            case "other-entry":
                return [self._sign_entry(other)]
            case "both-entries":
                return [message, self._sign_entry(other)]
            case "false-end":
                return [self._sign_entry(entry._replace(ends=not entry.ends))]
            case "entry-of-another-day":
                day = max(1, entry.day + self.random.choice((-1, 1)))
                other_day = self.replica.engine.snail.chain.schedule().find(day)
                election = other_day.snail_hash if other_day is not None else entry.election
                return [self._sign_entry(entry._replace(day=day, election=election))]
            case "entry-of-another-election":
                return [self._sign_entry(entry._replace(election=self.random.bytes(32))), message]
            case "entry-far-ahead":
                return [message, self._sign_entry(entry._replace(number=entry.number + self.random.between(1, 1_000)))]
        return []  # "silent-entry"

    def _sign_entry(self, entry: Entry) -> Signed:
        return Signed(entry, self.core.sign(entry_digest(self._chain_id, entry)))

    def _false_proofs(self, name: str, message: Logged) -> Sequence[Message]:
        """Return the log block with a false proof; for "thin-proof", one with this node's signature alone."""
        proof = decode_proof(message.certificate)
        if name == "repeated-signer":
            proof = Proof(proof.entry, proof.signers[:1] * max(2, len(proof.signers)))  # the first signer, repeated
        elif name == "proof-with-false-end":
            proof = self._own_proof(proof.entry._replace(ends=not proof.entry.ends))
        else:
            proof = self._own_proof(proof.entry)
        return [Logged(message.header, encode_proof(proof), claims_of(self._chain_id, proof), message.block)]

    def _own_proof(self, entry: Entry) -> Proof:
        """Make a proof signed by this node alone."""
        return Proof(entry, ((self.replica.node_id, self._sign_entry(entry).claim.signature),))

    # --- as a miner -----------------------------------------------------------------------------------------------

    def _false_snail_blocks(self, name: str, message: SnailBlock) -> Sequence[Message]:
        """Return the replacements for a snail block that this node mined. Its `transactions` hold its records."""
        block = message.block
        # The `claim` of a body is the record that names its miner; elsewhere a claim is a signature.
        if decode_records(self._chain_id, block.transactions).claim.node_id != self.replica.node_id:
            return [message]
        if name == "withheld":
            return []
        if name == "false-body":
            # An extra record, to which the header does not commit.
            return [SnailBlock(Block(block.header, (*block.transactions, b"\x09")), message.proof)]
        return [self._with_false_records(name, block)]

    def _with_false_records(self, name: str, block: Block) -> SnailBlock:
        """Return the block with false records, sealed again."""
        body = decode_records(self._chain_id, block.transactions)
        proof, complaints, fruits = body.proof, list(body.complaints), list(body.fruits)
        newest_proof = max(self.proofs.values(), key=lambda known: (known.entry.day, known.entry.number), default=None)
        day = self.replica.engine.snail.chain.schedule().day
        match name:
            case "records-a-stranger":
                # An invented log block at an arbitrary height, signed by this node whether or not it is a member.
                proof = self._own_proof(day.entry(1_000, self.random.bytes(32), ends=False))
            case "records-below-threshold" if newest_proof is not None:
                proof = Proof(newest_proof.entry, newest_proof.signers[:1])
            case "records-a-repeated-signer" if newest_proof is not None:
                proof = Proof(newest_proof.entry, newest_proof.signers[:1] * max(2, len(newest_proof.signers)))
            case "records-an-old-entry" if newest_proof is not None:
                proof = self.random.choice(list(self.proofs.values()))
            case "records-a-false-end" if newest_proof is not None:
                proof = self._own_proof(newest_proof.entry._replace(ends=True))
            case "records-a-complaint" | "records-itself-twice":
                complaints += [self._sign_complaint(day.snail_hash)] * (2 if name == "records-itself-twice" else 1)
            case "records-a-stale-fruit" | "records-a-fruit-again":
                fruits += self._stale_fruits() if name == "records-a-stale-fruit" else self._included_fruits()
        records = encode_records(body.claim, proof, complaints, fruits)
        header = self.replica.world.seal.seal(replace(block.header, transactions_root=body_root(records)))
        # The message lists the signatures (claims) in its records, which the receiver verifies.
        claims = claims_of(self._chain_id, proof) if proof is not None else ()
        claims += tuple(complaint.claim for complaint in complaints)
        return SnailBlock(Block(header, records), claims)

    def _invalid_child(self) -> Sequence[Message]:
        """Forge a sealed child of the head with invalid records."""
        snail = self.replica.engine.snail
        parent = snail.chain.head
        difficulty = snail._engine._rule.after(parent, snail.chain.header)
        draft = Draft(parent.timestamp + 1, self.replica.node_id[:20], difficulty, extra_data=b"liar")
        block = snail.chain.build(parent, draft)
        forged = self._with_false_records(self.random.choice(_NEVER_VALID), block)
        # Without a known proof, some of the lies change nothing, and the block would be valid.
        return [forged] if forged.block.transactions != block.transactions else []

    def _stale_fruits(self) -> list[Fruit]:
        """Forge a sealed fruit that points to a block too old for its inclusion (HYB-42), if there is one."""
        engine = self.replica.engine
        snail = engine.snail.chain
        window = engine.core.parameters.freshness  # how many blocks back a fruit may point
        old = snail.canonical(snail.head.number - window - self.random.below(3))
        if not engine.core.parameters.fruits or old is None:
            return []
        records = (MinerRecord(self.replica.node_id, old.hash, self.random.below(1 << 32)).encode(),)
        header = replace(snail.head, transactions_root=body_root(records))
        return [Fruit.of(self.replica.world.seal.seal(header), records)]

    def _included_fruits(self) -> list[Fruit]:
        """Draw one of the last eight snail blocks, and return one of its fruits, if it has any."""
        snail = self.replica.engine.snail.chain
        header = snail.canonical(max(1, snail.head.number - self.random.below(8)))
        block = snail.block(header.hash) if header is not None else None
        fruits = decode_records(self._chain_id, block.transactions).fruits if block is not None else ()
        return [self.random.choice(fruits)] if fruits else []

    def _sign_complaint(self, election: bytes) -> Complaint:
        return Complaint(election, self.core.sign(complaint_digest(self._chain_id, election)))

    # --- additional messages ------------------------------------------------------------------------------------------

    def retorts(self, name: str, message: Any) -> Sequence[Message]:
        snail = self.replica.engine.snail.chain
        match name:
            case "complain":
                return [self._sign_complaint(snail.schedule().day.snail_hash)]
            case "complain-about-nobody":
                return [self._sign_complaint(snail.head.hash)]  # an arbitrary block in place of an election
            case "stale-fruit":
                return [FreshFruit(fruit) for fruit in self._stale_fruits()]
            case "fruit-again":
                return [FreshFruit(fruit) for fruit in self._included_fruits()]
            case "false-successor":
                return self._invalid_child()
            case "unasked-blocks":
                block = snail.block(snail.head.hash)
                return [SnailBlocks((block,), more=False, proof=())] if block is not None and block.number else []
            case "stop-by-a-stranger" | "echo-entry" if isinstance(message, Signed):
                # Sign the received entry, member or not; the first retort also marks it as the end of its day.
                ends = name == "stop-by-a-stranger" or message.entry.ends
                return [self._sign_entry(message.entry._replace(ends=ends))]
        inner = self._inner_adversary(message)
        try:
            return [] if inner is None else [self._wrapped(lie) for lie in inner.retorts(name, message.inner)]
        except Misuse:  # the inner engine cannot build or encode that message
            return []

    def forgeries(self, *, refused: bool) -> Sequence[str]:
        """Return at random the names of this class's forgeries, or those of the inner adversary.

        `refused` asks for forgeries that every receiver refuses. No inner one qualifies, since a node that does not run
        that day leaves it undecoded. So both sorts of inner forgeries are offered only without `refused`.
        """
        inner = None if refused else self._inner_adversary()
        if inner is not None and self.random.chance(1, 2):
            return inner.forgeries(refused=self.random.chance(1, 4))
        return super().forgeries(refused=refused)

    def forge(self, name: str) -> Message | None:
        engine, random = self.replica.engine, self.random
        if name not in (*self.REFUSED, *self.ACCEPTED):
            forged = None if (inner := self._inner_adversary()) is None else inner.forge(name)
            return None if forged is None else self._wrapped(forged)
        schedule = engine.snail.chain.schedule()
        if name == "complaint-without-cause":
            return self._sign_complaint(schedule.day.snail_hash)
        # Sign an invented entry of one of the two newest days, at or just above the final log block.
        day = schedule.find(schedule.day.number - random.below(2)) or schedule.day
        known = (engine.log.tip.hash, *(entry.block_hash for entry in self.entries), random.bytes(32))
        number = engine.log.final.number + random.between(0, 3)
        own = self._sign_entry(day.entry(number, random.choice(known), ends=random.chance(1, 2)))
        if name == "entry-out-of-thin-air":
            return own
        # "entry-in-anothers-name": keep the signature, but name another member as its author.
        others = [node_id for node_id in engine.validators() if node_id != self.core.me]
        return Signed(own.entry, own.claim._replace(author=random.choice(others))) if others else None

    def junk(self) -> Message:
        """Return a validly signed but useless message. `FAR` exceeds every honest day and height."""
        inner, random = self._inner_adversary(), self.random
        if inner is not None and random.chance(1, 2) and (made := inner.junk()) is not None:
            return self._wrapped(made)
        day, number = 1 + random.below(random.choice((3, FAR))), 1 + random.below(FAR)
        return self._sign_entry(Entry(day, number, block_hash=random.bytes(32), ends=False, election=random.bytes(32)))


ADVERSARY = HybridAdversary
