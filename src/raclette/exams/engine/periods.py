"""Conformance test of a consensus engine: a signed message cannot be replayed in another period.

A *period* is the context of a vote: its chain, committee, height, round and phase. If the signed data omits the round,
say, anyone can turn a vote of round 3 into one of round 4. So this test alters real messages and decodes them again.
Decoding yields *claims*, (author, digest, signature), with the digest computed from the decoded fields. If an altered
message has the same claim, the signature does not cover the change.

The messages come from a *world*, a simulated network of engines. Their encoding, the *payload*, is a byte for the kind
and an RLP list (nested byte strings). Since the test does not know which items name the period, it raises numbers,
changes hashes, and splices in items of *donors*: messages of the same kind from an earlier run. It does so at the
moment of sending, since an engine with a nested engine per committee may decode only the current committee's messages.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations, islice

from raclette.engine.contract import Engine
from raclette.engine.effects import Broadcast, Publish, Send
from raclette.engine.events import Started
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, author_of, carries_block, is_closed
from raclette.engine.message_mutation import flipped, items_of
from raclette.exams.engine.fields import numbers_of
from raclette.exams.engine.outages import run_outages
from raclette.exams.engine.world import ExamWorld, fail
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidCertificate
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.sim.harness.fallback_adapter import ROUNDS
from raclette.sim.harness.replica import Replica, feed

# Added to a number: 1 gives the next round; 2, 4 and 12 keep its remainder by a small count of phases or leaders; the
# powers of 256 keep its low bytes.
INCREMENTS = (1, 2, 4, 12, 1 << 8, 1 << 16, 1 << 32)
# Only this many leading numbers of a message are changed: its own fields come first, and proofs usually follow.
NUMBERS_MAX = 10
# Messages of at most this many periods are mutated for each kind, and kept as donors for each kind and sender.
PERIODS_MAX = 6


def check_periods(world: ExamWorld, watched: WatchedWorld) -> None:
    """Check the signatures of the finished `world`, then run and check the fresh `watched`. Raises InvariantBroken."""
    _check_chains(world)
    _check_kinds(world)
    watched.watch(world)
    run_outages(watched)  # loses messages so that rounds change; `WatchedWorld.say` checks during the run


def _check_chains(world: ExamWorld) -> None:
    """Check that no signature is valid on a chain with another id."""
    replica = world[1]  # a world is indexed by replica
    chain = world.chain_of(LightChain, replica.chain.chain_id + 1)
    engine = world.new_engine(replica.node_id, chain, records={})  # a new node, with nothing on disk
    feed(engine, chain, Started(world.start_time))
    # One sample for each (kind, number of signatures).
    samples: dict[tuple[str, int], Message] = {}
    for _, message in world.sent:
        samples.setdefault((message.kind, len(message.claims())), message)
    for message in samples.values():
        if _plain_signatures(message.claims()) & _plain_signatures(
            _decode_claims(engine, replica.engine.encode(message))
        ):
            fail(
                f"{message.kind}: its signature is also valid on a chain with another id; include the chain id in the "
                "signed data"
            )
    # Likewise for block 1's certificate (its proof of finality): the other chain must reject it or all its signatures.
    header = replica.chain.canonical(1)
    certificate = replica.chain.certificate(header.hash) if header is not None else b""
    if header is None or not certificate:
        return
    try:
        claims = engine.check_certificate(header, certificate)
    except InvalidCertificate:
        return
    if any(map(world.signatures.holds, _plain_signatures(claims))):
        fail("a block's certificate is also valid on a chain with another id")


def _plain_signatures(claims: Sequence[Claim]) -> set[Claim]:
    """Return the ordinary signatures. Claims of another length are lottery (VRF) proofs, which vote for nothing."""
    return {claim for claim in claims if len(claim.signature) == SIGNATURE_BYTES}


def _decode_claims(engine: Engine, payload: bytes) -> tuple[Claim, ...]:
    """Return the payload's claims as this engine sees them; none if it rejects the payload."""
    try:
        return engine.decode(payload).claims()
    except DecodeError:
        return ()


def _check_kinds(world: ExamWorld) -> None:
    """Check that votes of two kinds never have the same single claim, unless one message wraps the other."""
    encode, first_by_claim = world[0].engine.encode, dict[Claim, Message]()
    for _, message in world.sent:
        # Keep only single votes: no certificate or unsigned message (no author), attached proof, or proposal.
        if author_of(message) is None or len(message.claims()) > 1 or carries_block(message):
            continue
        other = first_by_claim.setdefault(message.claims()[0], message)
        if other.kind != message.kind:
            # A wrapper contains the wrapped payload, so it rightly shares its claim. `[1:]` drops the kind byte.
            shorter, longer = sorted((encode(other)[1:], encode(message)[1:]), key=len)
            if shorter not in longer:
                fail(
                    f"{message.kind}: its signature is also valid for a {other.kind}; include the kind of message in "
                    "the signed data"
                )


class WatchedWorld(ExamWorld):
    """A world that changes signed messages as they are sent, and has the sender's engine decode them."""

    def watch(self, earlier: ExamWorld) -> None:
        """Collect donors from `earlier`, another run of the same nodes. Must be called before this world runs."""
        # The messages already mutated, by kind, and the donors, by (kind, sender's id). The inner key is the payload's
        # first number (b"" if none), which serves as an approximation of its period.
        self._checked: dict[str, dict[bytes, Message]] = {}
        self._donors: dict[tuple[str, bytes], dict[bytes, Message]] = {}
        for sender, message in earlier.sent:
            _sample_if_new_period(self._donors.setdefault((message.kind, sender), {}), earlier[0].engine, message)

    def say(self, sender: Replica, effect: Broadcast | Publish | Send) -> None:
        """Mutate the message if it is sampled, then send the original. The base class calls this for every message."""
        message, engine = effect.message, sender.engine
        if _sample_if_new_period(self._checked.setdefault(message.kind, {}), engine, message):
            donors = [donor for author in self.ids for donor in self._donors.get((message.kind, author), {}).values()]
            _check_mutations(engine, message, donors)
        super().say(sender, effect)


def _sample_if_new_period(periods: dict[bytes, Message], engine: Engine, message: Message) -> bool:
    """Keep a signed message if its first number is new and there is room; return whether it was kept."""
    if len(periods) >= PERIODS_MAX or not _is_statement(message):
        return False
    period = next((field.value for field in numbers_of(engine.encode(message))), b"")
    is_new = period not in periods
    periods.setdefault(period, message)
    return is_new


def _is_statement(message: Message) -> bool:
    """Return whether a message is one node's statement, rather than a delivery of blocks that contain a signature."""
    has_blocks = any(hasattr(message, name) for name in ("header", "block", "blocks"))
    return author_of(message) is not None or (len(message.claims()) == 1 and not has_blocks)


def _check_mutations(engine: Engine, message: Message, donors: Sequence[Message]) -> None:
    """Try all mutations of one message. `field.plus(increment)` is its payload with that number raised."""
    payload, claims = engine.encode(message), message.claims()
    for field in islice(numbers_of(payload), NUMBERS_MAX):
        for increment in INCREMENTS:
            _require_signature_invalid(engine, message, field.plus(increment), {claims: payload})
    for changed in (*_with_raised_pairs(payload), *_with_other_hashes(payload)):
        _require_signature_invalid(engine, message, changed, {claims: payload})
    for donor in donors:
        donor_payload = engine.encode(donor)
        for changed in _spliced(payload, donor_payload):
            _require_signature_invalid(engine, message, changed, {claims: payload, donor.claims(): donor_payload})


def _with_raised_pairs(payload: bytes) -> Iterator[bytes]:
    """Yield the message with two equal numbers raised by one: a codec may compare a round with that of its proof."""
    fields = list(islice(numbers_of(payload), NUMBERS_MAX))
    for (_, first), (index, second) in combinations(enumerate(fields), 2):
        if first.value and first.value == second.value:  # the values are bytes, and empty for zero
            # Raise the first number, then find the second again in the changed payload and raise it too.
            yield from (field.plus(1) for field in islice(numbers_of(first.plus(1)), index, index + 1))


def _with_other_hashes(payload: bytes) -> Iterator[bytes]:
    """Yield the message with one of its hashes changed: a hash may name the period."""
    items = items_of(payload)
    for index, item in enumerate(items):
        if isinstance(item, bytes) and len(item) == HASH_BYTES:
            yield payload[:1] + rlp.encode([*items[:index], flipped(item), *items[index + 1 :]])


def _spliced(payload: bytes, donor: bytes) -> Iterator[bytes]:
    """Yield, for each split point, the message's leading items followed by the donor's remaining ones."""
    items, donor_items = items_of(payload), items_of(donor)
    for index in range(1, min(len(items), len(donor_items))):
        yield payload[:1] + rlp.encode([*items[:index], *donor_items[index:]])


def _require_signature_invalid(
    engine: Engine, message: Message, changed: bytes, genuine: Mapping[tuple[Claim, ...], bytes]
) -> None:
    """Fail if a genuine signature is still valid for `changed`, although that decodes to a different message.

    `genuine` maps the claims of each genuine message to its payload.
    """
    try:
        decoded = engine.decode(changed)
    except DecodeError:
        return
    # First test: a field named in ROUNDS ("view", "height"...) has changed, but not the first claim, the author's.
    is_other_period = any(getattr(decoded, name, None) != getattr(message, name, None) for name in ROUNDS)
    if is_other_period and decoded.claims()[:1] == message.claims()[:1]:
        fail(
            f"{message.kind}: its author's signature is also valid in another period (height, view or round); include "
            f"these numbers in the signed data. The changed message: {changed.hex()}"
        )
    # Second test, for fields of any name: all claims are those of a genuine message, but the encoding differs.
    # A closed message is an undecoded envelope for a nested engine that is not running; it has no claims.
    original = None if is_closed(decoded) else genuine.get(decoded.claims())
    if original is not None and engine.encode(decoded) != original:
        fail(
            f"{message.kind}: its signature is also valid in another period (committee, height, round or phase); "
            f"include these in the signed data. Two messages with the same signature: {original.hex()} and "
            f"{changed.hex()}"
        )
