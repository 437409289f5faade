"""Invariants of `hybrid` engines, which apply while the assumptions in `claim` hold.

Seats, records and cuts are recomputed from the snail blocks, and signers from the proofs. The engine supplies only its
blocks and which days were elected and ended.
"""

from collections.abc import Mapping, Set
from fractions import Fraction
from itertools import pairwise
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Accuse, Effect
from raclette.engine.events import Event
from raclette.engine.message import Message
from raclette.primitives import signing
from raclette.primitives.hashing import sha256
from raclette.protocols.hybrid.committee_schedule import Day, Entry, Schedule
from raclette.protocols.hybrid.evidence import decode_inner
from raclette.protocols.hybrid.fruit_pool import WAITING_MAX
from raclette.protocols.hybrid.lab.claim import Claim, snail_of
from raclette.protocols.hybrid.log import AHEAD_MAX, HELD_MAX
from raclette.protocols.hybrid.messages import Complaint, Signed, entry_digest
from raclette.protocols.hybrid.records import Proof, decode_proof, decode_records
from raclette.protocols.hybrid.snail import CANDIDATES_MAX
from raclette.protocols.hybrid.snail_chain import SEGMENT_WINDOWS, SnailChain
from raclette.sim.harness import invariants
from raclette.sim.harness.invariants import Agreement, FinalityKept, Innocence, Validity
from raclette.sim.harness.quorum_rules import faults_of, require_weight, signers_of
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation


def true_seats(snail: SnailChain, parameters: dict[str, Any], elected: bytes) -> tuple[bytes, ...]:
    """Recompute the seats elected at this snail block from its ancestors (HYB-10, HYB-11)."""
    header = snail.header(elected)
    if header is None:
        return ()
    if header.number == 0:
        return tuple(bytes.fromhex(text[2:]) for text in parameters["validators"])
    wanted, number, fruits = parameters["committee_size"], header.number, parameters["fruits"]
    miners: list[bytes] = []
    found: list[tuple[Fraction, bytes]] = []
    seed = b"raclette/fruit/seat" + number.to_bytes(8, "big")
    by_work = parameters.get("fruit_lots") == "work"
    length = SEGMENT_WINDOWS * parameters["freshness"] if fruits else wanted
    while header is not None and header.number and len(miners) < length:
        block = snail.block(header.hash)
        if block is None:
            break
        body = decode_records(snail.chain_id, block.transactions)
        miners.append(body.claim.node_id)
        for fruit in body.fruits:  # HYB-44
            pointer = snail.header(fruit.pointer)
            work = pointer.difficulty if by_work and pointer is not None else 1
            found.append((Fraction(int.from_bytes(sha256(seed + fruit.hash), "big"), work), fruit.claim.node_id))
        header = snail.header(header.parent_hash)
    if not fruits:
        return tuple(reversed(miners))
    return tuple(miner for _, miner in sorted(found, key=lambda one: one[0])[:wanted])


def true_depth(snail: SnailChain, block_hash: bytes) -> int:
    """Return a block's depth below the head; -1 if it is not canonical."""
    header = snail.header(block_hash)
    found = snail.canonical(header.number) if header is not None else None
    return snail.head.number - found.number if found is not None and found.hash == block_hash else -1


def is_cut(snail: SnailChain, parameters: Mapping[str, Any], day: int) -> bool:
    """Return whether the day is cut and its end not yet stable (HYB-15), counting from the next election."""
    following = snail.schedule().find(day + 1)
    if following is None:
        return False
    cut: int = following.elected + parameters["stable_depth"] + parameters["patience"]
    return snail.head.number >= cut and snail.schedule(parameters["stable_depth"] - 1).end_of(day) is None


def record_depth(snail: SnailChain, day: int, number: int) -> int:
    """Return the depth of the record of log block `number` or a later one of its day; -1 if there is none."""
    found, header = -1, snail.canonical(snail.head.number)
    while header is not None and header.number:
        block = snail.block(header.hash)
        proof = decode_records(snail.chain_id, block.transactions).proof if block is not None else None
        if proof is not None and proof.entry.day < day:
            break
        if proof is not None and proof.entry.day == day and proof.entry.number >= number:
            found = snail.head.number - header.number
        header = snail.header(header.parent_hash)
    return found


class _Claimed(Checker):
    """Mixin that checks a general invariant only while the assumptions hold."""

    def __init__(self, claim: Claim) -> None:
        super().__init__()
        self.claim = claim

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if self.claim.holds:
            super().after(replica, event, effects)

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if self.claim.holds:
            super().finalized(replica, block, certificate)


class ClaimedAgreement(_Claimed, Agreement):
    """Agreement, checked while the assumptions hold."""


class ClaimedFinality(_Claimed, FinalityKept):
    """Permanence of finality, checked while the assumptions hold."""


class ClaimedValidity(_Claimed, Validity):
    """Validity, checked while the assumptions hold: after a fork a transaction may be final twice."""


class Certificates(invariants.Certificates):
    """Invariant: more than f seats of its day sign a final block's entry, as the snail chain elected them (HYB-20)."""

    def weigh(self, replica: Replica, header: Header, certificate: bytes, signers: Set[bytes]) -> bool:
        what, proof = f"final block {header.number}", decode_proof(certificate)
        day = snail_of(replica).schedule().find(int.from_bytes(header.nonce, "big"))
        if day is None:
            raise Violation("certificates", f"{what} is of a day that was never elected", replica.number)
        entry = day.entry(header.number, header.hash, ends=header.mix_hash != day.snail_hash)
        if proof.entry != entry:
            raise Violation("certificates", f"{what} has a proof for {proof.entry}", replica.number)
        if any(first >= second for first, second in pairwise(proof.nodes)):
            raise Violation("certificates", f"{what} has repeated signers", replica.number)
        # The engine's claims could be about another digest, and a node verifies no signature that they omit.
        digest = entry_digest(replica.chain.chain_id, entry)
        signed = [signing.Claim(node_id, digest, signature) for node_id, signature in proof.signers]
        _require_seats(replica, what, day, signers_of(replica, signed, what) & signers)
        return True


def _require_seats(replica: Replica, what: str, day: Day, signers: Set[bytes]) -> None:
    held = sum(seat in signers for seat in day.seats)
    require_weight(replica, what, held, len(day.seats), faults_of(len(day.seats)) + 1)


class Days(Checker):
    """Invariant: a final block belongs to the day in charge.

    Days never decrease, no block follows its day's end, the election is stable and seated the right miners, a third of
    those seats signed the block, and a block of a cut day is recorded deep enough in the snail chain.
    """

    def __init__(self, claim: Claim) -> None:
        self.claim = claim
        self._certificates = Certificates()
        self._seats: dict[bytes, tuple[bytes, ...]] = {}

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if not self.claim.holds:
            return
        snail, header = snail_of(replica), block.header
        number = int.from_bytes(header.nonce, "big")
        day = snail.schedule().find(number)
        parent = replica.chain.header(block.parent_hash)
        if day is None or parent is None:
            raise Violation("days", f"block {block.number} is of day {number}, which has no election", replica.number)
        depth = true_depth(snail, day.snail_hash)
        stable = replica.world.parameters["stable_depth"] - 1
        if number > 1 and depth < stable:
            raise Violation("stable-seats", f"day {number} was elected {depth} deep at {replica.name}", replica.number)
        if is_cut(snail, replica.world.parameters, number):
            depth = record_depth(snail, number, block.number)
            if depth < stable:
                detail = (
                    f"{replica.name} takes block {block.number} of day {number}, which is cut, recorded {depth} deep"
                )
                raise Violation("cut", detail, replica.number)
        if (block.hash, certificate) in self._certificates.right:
            return
        if parent.number:
            before = int.from_bytes(parent.nonce, "big")
            if number < before:
                raise Violation("days", f"block {block.number} is of day {number} after {before}", replica.number)
            earlier = snail.schedule().find(before)
            if earlier is not None and number == before and parent.mix_hash != earlier.snail_hash:
                raise Violation("days", f"block {block.number} follows the end of its day {number}", replica.number)
        if day.snail_hash not in self._seats:
            self._seats[day.snail_hash] = true_seats(snail, replica.world.parameters, day.snail_hash)
        if self._seats[day.snail_hash] != day.seats:
            raise Violation("seats", f"{replica.name} seats the wrong miners on day {day.number}", replica.number)
        self._certificates.check(replica, header, certificate)


class Honesty(Checker):
    """Invariant on what an honest member signs.

    It signs one entry per position, nothing new after its day is cut or has ended, an end only for an election that is
    stable at some node, and no complaint about a future day.
    """

    def __init__(self, claim: Claim) -> None:
        self.claim = claim
        self.entries: dict[tuple[int, int, int], Entry] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if not self.claim.holds:
            return
        if isinstance(message, Complaint) and message.author == replica.node_id:
            if snail_of(replica).elected_at(message.election) is None:
                raise Violation("complaints", f"{replica.name} complains about an unknown election", replica.number)
            return
        if not isinstance(message, Signed):
            return
        entry, snail = message.entry, snail_of(replica)
        is_repeated = (entry.day, entry.number, replica.number) in self.entries
        first = self.entries.setdefault((entry.day, entry.number, replica.number), entry)
        if first != entry:
            detail = f"{replica.name} signed two entries for block {entry.number} of day {entry.day}"
            raise Violation("equivocation", detail, replica.number)
        schedule, parameters = snail.schedule(), replica.world.parameters
        if not is_repeated and is_cut(snail, parameters, entry.day):
            raise Violation("cut", f"{replica.name} signs for day {entry.day} after its cut", replica.number)
        header = replica.chain.header(entry.block_hash)
        if header is None:
            return
        # A lagging member signs what a quorum has seen to be stable.
        depth = max(true_depth(snail_of(other), header.mix_hash) for other in replica.world.alive)
        if entry.ends and depth < parameters["stable_depth"] - 1:
            detail = f"{replica.name} ends day {entry.day} for an election {depth} deep"
            raise Violation("stable-seats", detail, replica.number)
        parent, day = replica.chain.header(header.parent_hash), schedule.find(entry.day)
        if parent is None or day is None or not parent.number or parent.nonce != header.nonce:
            return
        if parent.mix_hash != day.snail_hash:
            detail = f"{replica.name} signs block {entry.number} of day {entry.day} above that day's end"
            raise Violation("days", detail, replica.number)


class Evidence(_Claimed, invariants.Evidence):
    """Invariant: evidence about entries is sound, and that of an inner engine names a known day."""

    proven_reasons = ("equivocation-entry",)

    def check(self, replica: Replica, effect: Accuse) -> None:
        if effect.reason in self.proven_reasons:
            super().check(replica, effect)
        elif snail_of(replica).elected_at(decode_inner(effect.evidence)[0]) is None:
            raise Violation("evidence", f"{effect.reason}: of no day", replica.number)


class ClaimedInnocence(_Claimed, Innocence):
    """Absence of false accusations, checked while the assumptions hold."""


class Records(Checker):
    """Invariant: recorded entries have distinct signers with a third of the seats; fruits are fresh and unique."""

    def __init__(self) -> None:
        # place -> the head that was looked at last.
        self._heads: dict[int, bytes] = {}
        # Block -> the fruits of it and of the blocks below that are in the window of its child.
        self._recent: dict[bytes, tuple[tuple[bytes, ...], ...]] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest or not replica.up:
            return
        snail = snail_of(replica)
        if self._heads.get(replica.place) == snail.head.hash:
            return
        self._heads[replica.place] = snail.head.hash
        fresh: list[Block] = []
        block = snail.block(snail.head.hash)
        while block is not None and block.number and block.hash not in self._recent:
            fresh.append(block)
            block = snail.block(block.parent_hash)
        for block in reversed(fresh):
            self._check(replica, snail, block)

    def _check(self, replica: Replica, snail: SnailChain, block: Block) -> None:
        window: int = replica.world.parameters["freshness"]
        behind = self._recent.get(block.parent_hash, ())
        names: list[bytes] = []
        body = decode_records(snail.chain_id, block.transactions)
        if body.proof is not None:
            self._check_entry(replica, block, body.proof)
        for fruit in body.fruits:
            pointer = snail.header(fruit.pointer)
            distance = block.number - pointer.number if pointer is not None else 0
            if not 1 <= distance <= window:
                detail = f"snail block {block.number} holds a fruit that hangs {distance} blocks behind it"
                raise Violation("freshness", detail, replica.number)
            if fruit.hash in names or any(fruit.hash in earlier for earlier in behind):
                raise Violation("freshness", f"snail block {block.number} holds an old fruit again", replica.number)
            names.append(fruit.hash)
        self._recent[block.hash] = (*behind, tuple(names))[-window:]

    def _check_entry(self, replica: Replica, block: Block, proof: Proof) -> None:
        day = snail_of(replica).schedule().find(proof.entry.day)
        what = f"the entry in snail block {block.number}"
        if day is None or day.snail_hash != proof.entry.election:
            raise Violation("certificates", f"{what} is of a day that was never elected", replica.number)
        _require_seats(replica, what, day, set(proof.nodes))


class Memory(Checker):
    """Invariant: the state kept for peers' messages is bounded."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        log, snail, size = replica.engine.log, replica.engine.snail, len(replica.world.ids)
        bounds = {
            "held": (len(log._held), HELD_MAX),
            "ready": (len(log._ready), AHEAD_MAX),
            "signed": (len(log._signed), AHEAD_MAX),
            "signers": (max(map(len, log._signed.values()), default=0), size),
            "complaints": (len(snail.complaints), size),
            "fruits": (len(snail._fruits), WAITING_MAX),
            "candidates": (len(snail._candidates), CANDIDATES_MAX),
            "asked": (len(snail._questions), len(replica.world.instances)),
        }
        for name, (found, bound) in bounds.items():
            if found > bound:
                raise Violation("memory", f"{replica.name} keeps {found} {name}, at most {bound}", replica.number)


def history(schedule: Schedule) -> list[tuple[object, ...]]:
    """Flatten a schedule into comparable tuples."""
    words: list[tuple[object, ...]] = [(day.number, day.elected, day.snail_hash, day.seats) for day in schedule.days()]
    past = schedule.past
    while past is not None:
        words.append(tuple(past.end))
        past = past.before
    return words


def check_schedules(world: EngineWorld) -> None:
    """Raise Violation unless honest replicas agree on the stable schedule and elections keep the timetable."""
    stable, interval = world.parameters["stable_depth"], world.parameters.get("election_interval", 0)
    chains = [(replica, snail_of(replica)) for replica in world.alive]
    number = min(chain.head.number for _, chain in chains) - stable
    if number < 1:
        return
    first: list[tuple[object, ...]] = []
    for replica, chain in chains:
        told = history(chain.schedule(chain.head.number - number))
        first = first or told
        if told != first:
            raise Violation("almanac", f"{replica.name} has a different schedule of days up to snail block {number}")
    for _, chain in chains:
        for day in chain.schedule(chain.head.number - number).days():
            if day.seats != true_seats(chain, world.parameters, day.snail_hash):
                raise Violation("seats", f"the seats of day {day.number} went to the wrong miners")
            if interval and day.elected % interval:
                raise Violation("almanac", f"snail block {day.elected} elected out of turn")


ON_NODES = invariants.OnNodes(certificates=Certificates)
