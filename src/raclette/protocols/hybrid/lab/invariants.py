"""Invariants of simulated `hybrid` engines. Most apply only while the protocol's assumptions hold (`claim.holds`).

`hybrid` has two chains: a mined one elects committees, and they order transactions in the other. A random run may
break an assumption by chance, say by electing too many Byzantine members, and a fork is then no bug. `self.claim`, the
run's `AssumptionMonitor`, detects that. (The type `Claim`, a signature, is unrelated.) From spec/hybrid.md (HYB-n):

- The proof-of-work *snail chain* gives the *seats* (votes) of a committee to miners of blocks or of *fruits* (easier
  proofs of work). An *election* is the electing block's hash; it is *stable* when it is too deep to be replaced.
- The committee orders the *log* for one *day*, with an *inner* BFT engine. A log header's `nonce` is its day, and its
  `mix_hash` is the election in charge of the next block, which differs from the day's own only at the day's end.
- Members sign an *entry* for each log block. Signatures of a third of the seats (more than f) are its *proof*.
- Snail blocks *record* proofs. A day whose end is not recorded in time is *cut*: its members must stop signing.

Expectations come from the independent model in `reference`:

- A `Committee` is a day, elected by the snail block `snail_hash` at the height `elected`.
- A `Branch` is a snail block with the state that follows from it; `head_of` returns that of a replica's snail head.
  `stable` is its newest stable ancestor, `days` are all elected days, and `records` has each open day's highest
  recorded entry. `end_of(day)` is the last log block of a *settled* day, and None while the day is *open*.

The simulator calls a checker's `after` for each event, and `said` and `finalized` for each message and final block of
an honest replica. `replica.chain` is the log. A replica's `place` is its index in the simulation, and its `number` that
of its key. A block's or entry's `number` is a height. `Violation` takes (invariant's name, detail, replica's number).
"""

from collections.abc import Sequence, Set
from itertools import islice, pairwise

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Accuse, Broadcast, Effect, Persist
from raclette.engine.events import Event, Received, Sealed
from raclette.engine.message import Message
from raclette.primitives.signing import Claim
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.committee_schedule import Entry
from raclette.protocols.hybrid.evidence import decode_inner
from raclette.protocols.hybrid.fruit_pool import WAITING_MAX
from raclette.protocols.hybrid.fruits import Fruit
from raclette.protocols.hybrid.lab.claim import AssumptionMonitor
from raclette.protocols.hybrid.lab.reference import Branch, Committee, Reference, day_number
from raclette.protocols.hybrid.log import AHEAD_MAX, HELD_MAX, RECORD
from raclette.protocols.hybrid.messages import Complaint, Signed, SnailBlock, entry_digest
from raclette.protocols.hybrid.records import Proof, decode_proof
from raclette.protocols.hybrid.snail import CANDIDATES_MAX
from raclette.sim.harness import invariants
from raclette.sim.harness.invariants import Agreement, FinalityKept, Innocence, Validity
from raclette.sim.harness.quorum_rules import faults_of, require_weight, signers_of
from raclette.sim.harness.world import Checker, Replica, Violation


class _Claimed(Checker):
    """Mixin that checks a general invariant only while the assumptions hold.

    List it before that invariant among the bases, so that `super()` reaches the invariant. One proof also finalises
    the block's ancestors, so the mixin passes those on first, with an empty certificate.
    """

    def __init__(self, claim: AssumptionMonitor) -> None:
        super().__init__()
        self.claim = claim
        self._passed_on: set[bytes] = set()  # hashes of the blocks already passed to the invariant

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if self.claim.holds:
            super().after(replica, event, effects)

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if self.claim.holds:
            for ancestor in _new_ancestors(replica, block, self._passed_on):
                super().finalized(replica, ancestor, b"")
            super().finalized(replica, block, certificate)


def _new_ancestors(replica: Replica, block: Block, visited: set[bytes]) -> list[Block]:
    """Return the block's ancestors that are not in `visited`, oldest first; add them and the block to it."""
    ancestors: list[Block] = []
    ancestor = replica.chain.block(block.parent_hash)
    while ancestor is not None and ancestor.number and ancestor.hash not in visited:
        ancestors.append(ancestor)
        ancestor = replica.chain.block(ancestor.parent_hash)
    visited.update(added.hash for added in (block, *ancestors))
    return ancestors[::-1]


class ClaimedAgreement(_Claimed, Agreement):
    """Agreement, checked while the assumptions hold."""


class ClaimedFinality(_Claimed, FinalityKept):
    """Permanence of finality, checked while the assumptions hold."""


class ClaimedValidity(_Claimed, Validity):
    """Validity, checked while the assumptions hold: after a fork a transaction may be final twice."""


class Certificates(invariants.Certificates):
    """Invariant: more than f seats of its day sign a final block's entry, as the snail chain elected them (HYB-20)."""

    def __init__(self, reference: Reference | None = None) -> None:
        super().__init__()
        self._reference = reference or Reference()

    def weigh(self, replica: Replica, header: Header, certificate: bytes, signers: Set[bytes]) -> bool:
        """Check a final block's proof, whose verified signers are `signers`. Raises Violation.

        The result tells the base class whether the proof could be checked, which is always so here.
        """
        what, proof = f"final block {header.number}", decode_proof(certificate)
        day = self._reference.head_of(replica.engine, replica.world.parameters).day(day_number(header))
        if day is None:
            raise Violation("certificates", f"{what} is of a day that was never elected", replica.number)
        ends_day = header.mix_hash != day.snail_hash
        entry = Entry(day.number, header.number, header.hash, ends=ends_day, election=day.snail_hash)
        if proof.entry != entry:
            raise Violation("certificates", f"{what} has a proof for {proof.entry}", replica.number)
        if any(first >= second for first, second in pairwise(proof.nodes)):  # signers must be sorted
            raise Violation("certificates", f"{what} has repeated signers", replica.number)
        # Verify the signatures again, against a digest computed here. A node verifies only those that its engine lists,
        # and a faulty engine could omit some or name another digest.
        digest = entry_digest(replica.chain.chain_id, entry)
        signed = [Claim(node_id, digest, signature) for node_id, signature in proof.signers]  # signatures to verify
        _require_seats(replica, what, day, signers_of(replica, signed, what) & signers)
        return True


def _require_seats(replica: Replica, what: str, day: Committee, signers: Set[bytes]) -> None:
    """Raise Violation unless the signers own more than f of the day's seats."""
    needed_seats = faults_of(len(day.seats)) + 1
    require_weight(replica, what, day.seats_of(signers), len(day.seats), needed_seats)


class Days(Checker):
    """Invariant: a final block belongs to the day in charge.

    That day's election is stable, a third of its seats signed the block, and a block of a cut day is recorded deep
    enough in the snail chain. The committee that a node takes to be in charge is one that the snail chain elected.
    """

    def __init__(self, claim: AssumptionMonitor) -> None:
        self.claim = claim
        self._certificates = Certificates(claim.reference)
        # place -> the election that `_check_committee` saw last, so that it checks only when the committee changes.
        self._compared: dict[int, bytes] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if effects and replica.honest and self.claim.holds:
            self._check_committee(replica)
            self._check_end(replica)

    def _check_end(self, replica: Replica) -> None:
        """Check that the last final block is not above its day's stable end, which would stop this node's log."""
        head, final = self.claim.head_of(replica), replica.chain.finalized
        day = day_number(final)
        end = head.end_of(day)
        if end is not None and end.number < final.number and head.stable.end_of(day) is not None:
            detail = f"day {day} ends with block {end.number}, but block {final.number} is final at {replica.name}"
            raise Violation("agreement", detail, replica.number)

    def _check_committee(self, replica: Replica) -> None:
        """Compare the engine's committee with the model's. The invariant "almanac" concerns the schedule of days."""
        engine_day = replica.engine.day
        if self._compared.get(replica.place) == engine_day.snail_hash:
            return
        self._compared[replica.place] = engine_day.snail_hash
        day = self.claim.reference.elected_by(engine_day.snail_hash)
        if day is None or day.number != engine_day.number:
            detail = (
                f"{replica.name} follows day {engine_day.number}, which snail block {engine_day.elected} does not elect"
            )
            raise Violation("almanac", detail, replica.number)
        if day.seats != engine_day.seats:
            raise Violation("seats", f"{replica.name} seats the wrong miners on day {day.number}", replica.number)

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if not self.claim.holds:
            return
        # `final_blocks` has the hashes that this method has checked. The monitor holds it so that all nodes share it.
        for ancestor in _new_ancestors(replica, block, self.claim.final_blocks):
            if day_number(ancestor.header) != day_number(block.header):
                detail = f"{replica.name} takes block {ancestor.number} by the proof of another day"
                raise Violation("days", detail, replica.number)
            self._check_day(replica, ancestor)
        self._check_day(replica, block)
        self._certificates.check(replica, block.header, certificate)

    def _check_day(self, replica: Replica, block: Block) -> None:
        """Check that a final block's day has a stable election, is in charge, and was not ended or cut below it."""
        head, number = self.claim.head_of(replica), day_number(block.header)
        day, parent = head.day(number), replica.chain.header(block.parent_hash)
        what = f"{replica.name} takes block {block.number} of day {number}"
        if day is None or parent is None:
            raise Violation("days", f"{what}, which has no election", replica.number)
        if day.elected > head.stable.number:
            raise Violation("stable-seats", f"{what}, elected {head.number - day.elected} deep", replica.number)
        in_charge = head.in_charge(parent)
        if in_charge != day:
            expected = f"day {in_charge.number}" if in_charge is not None else "no day"
            raise Violation("days", f"{what}, but {expected} is in charge after its parent", replica.number)
        # A block `counts` up to its day's stable end or, if the day is cut, up to its highest stably recorded entry.
        if not head.counts(block.header):
            raise Violation("cut", f"{what}, which is cut, without a stable record", replica.number)


class Honesty(Checker):
    """Invariant on what an honest member signs.

    It signs one entry per position, nothing new after its day is cut or has ended, and an end only for an election that
    is stable at some node. It complains of a stalled committee only if that was really elected.
    """

    def __init__(self, claim: AssumptionMonitor) -> None:
        self.claim = claim
        # (day, log height, replica's number) -> the first entry that it signed there.
        self.entries: dict[tuple[int, int, int], Entry] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if not self.claim.holds:
            return
        if isinstance(message, Complaint) and message.author == replica.node_id:
            if self.claim.reference.elected_by(message.election) is None:
                raise Violation("complaints", f"{replica.name} complains about an unknown election", replica.number)
            return
        if not isinstance(message, Signed):  # a member's signature of an entry
            return
        entry, head = message.entry, self.claim.head_of(replica)
        position = entry.day, entry.number, replica.number
        is_repeated = position in self.entries  # a retransmission is allowed even after the cut
        first = self.entries.setdefault(position, entry)
        if first != entry:
            detail = f"{replica.name} signed two entries for block {entry.number} of day {entry.day}"
            raise Violation("equivocation", detail, replica.number)
        if not is_repeated and head.is_cut(entry.day):
            raise Violation("cut", f"{replica.name} signs for day {entry.day} after its cut", replica.number)
        header = replica.chain.header(entry.block_hash)
        if header is None:
            return
        # Any node's view suffices: a lagging member signs an end that a quorum has ordered, even before the election
        # is stable in its own view.
        stable_branches = (self.claim.head_of(other).stable for other in replica.world.alive)
        if entry.ends and not any(branch.elected_by(header.mix_hash) for branch in stable_branches):
            detail = f"{replica.name} ends day {entry.day} for an election that is stable at no node"
            raise Violation("stable-seats", detail, replica.number)
        # Last, the day must not have ended with the parent. Genesis and a parent of another day cannot end it.
        parent, day = replica.chain.header(header.parent_hash), head.day(entry.day)
        if parent is None or day is None or not parent.number or parent.nonce != header.nonce:
            return
        if parent.mix_hash != day.snail_hash:  # the parent is of the same day, and has ended it
            detail = f"{replica.name} signs block {entry.number} of day {entry.day} above that day's end"
            raise Violation("days", detail, replica.number)


class Signing(Checker):
    """Invariant: a member signs each block when it orders it (HYB-21), whatever peers send and clocks show.

    A restarted member is exempt until a recent, newly found snail block has become its head (HYB-18).
    """

    shared = True  # one object watches all nodes of a run

    def __init__(self, claim: AssumptionMonitor) -> None:
        self.claim = claim
        # place -> the engine's state object (`core`) when it last became obliged to sign; None if it never has. A
        # replica is obliged while this is its current core. A restart makes a new core, and so begins the exemption.
        self._obliged_cores: dict[int, object] = {}
        self._heads: dict[int, Branch] = {}  # place -> its snail head at the previous check

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not effects or not replica.honest or not self.claim.holds:
            return
        place, core = replica.place, replica.engine.core
        if place not in self._obliged_cores:
            self._obliged_cores[place] = core if replica.boots == 1 else None  # `boots` counts its starts
        if self._obliged_cores[place] is core:
            self._check(replica, effects)
        # End the exemption if this event's snail block has become the head and is at most `future_limit_s` old.
        previous_head, head = self._heads.get(place), self.claim.head_of(replica)
        self._heads[place] = head
        oldest_timestamp_s = event.now // SECOND - replica.world.parameters["future_limit_s"]
        if (
            head is not previous_head
            and head.header == _new_snail_header(event)
            and head.header.timestamp >= oldest_timestamp_s
        ):
            self._obliged_cores[place] = core

    def _check(self, replica: Replica, effects: tuple[Effect, ...]) -> None:
        """Require a broadcast signature for each block just ordered, which shows as a disk write to `RECORD` + hash."""
        for effect in effects:
            if type(effect) is Persist and effect.value is not None and effect.key.startswith(RECORD):
                sent = (other.message for other in effects if isinstance(other, Broadcast))
                block_hash = effect.key.removeprefix(RECORD)
                if not any(isinstance(message, Signed) and message.entry.block_hash == block_hash for message in sent):
                    detail = f"{replica.name} orders block {block_hash.hex()[:12]} and does not sign it"
                    raise Violation("liveness", detail, replica.number)


def _new_snail_header(event: Event) -> Header | None:
    """Return the header of the snail block that the node has mined, or received by gossip, in this event."""
    if isinstance(event, Received) and isinstance(event.message, SnailBlock):
        return event.message.block.header
    return event.header if isinstance(event, Sealed) else None


class Evidence(_Claimed, invariants.Evidence):
    """Invariant: evidence about entries is sound, and that of an inner engine names a known day."""

    # The accusations whose evidence the base class verifies. Other evidence is (election, inner engine's evidence).
    proven_reasons = ("equivocation-entry",)

    def check(self, replica: Replica, effect: Accuse) -> None:
        if effect.reason in self.proven_reasons:
            super().check(replica, effect)
            return
        election = decode_inner(effect.evidence)[0]
        if self.claim.reference.elected_by(election) is None:
            raise Violation("evidence", f"{effect.reason}: of no day", replica.number)


class ClaimedInnocence(_Claimed, Innocence):
    """Absence of false accusations, checked while the assumptions hold."""


class Records(Checker):
    """Invariant: a recorded entry is new, of an open day and signed by a third of it; fruits are fresh and unique."""

    def __init__(self, claim: AssumptionMonitor) -> None:
        self.claim = claim
        self._checked: set[bytes] = set()  # hashes of snail blocks; each is checked once, even if an assumption fails

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest or not replica.up:
            return
        branch = self.claim.head_of(replica)
        while branch.hash not in self._checked and branch.parent is not None and branch.body is not None:
            self._checked.add(branch.hash)
            if branch.body.proof is not None:
                _check_entry(replica, branch.parent, branch.body.proof)
            if branch.body.fruits:
                _check_fruits(replica, branch.parent, branch.body.fruits)
            branch = branch.parent


def _check_entry(replica: Replica, parent: Branch, proof: Proof) -> None:
    """Check the entry that the child of `parent` records (HYB-13)."""
    entry, what = proof.entry, f"the entry in snail block {parent.number + 1}"
    day, last_recorded = parent.day(entry.day), parent.records.get(entry.day)
    if day is None or day.snail_hash != entry.election:
        raise Violation("certificates", f"{what} is of a day that was never elected", replica.number)
    _require_seats(replica, what, day, set(proof.nodes))
    ends_without_successor = entry.ends and day == parent.days[-1]
    if parent.end_of(day.number) is not None or ends_without_successor:
        raise Violation("almanac", f"{what} is of a settled day, or ends the newest", replica.number)
    if last_recorded is not None and entry.number <= last_recorded.number:
        raise Violation("almanac", f"{what} has number {entry.number} after {last_recorded.number}", replica.number)


def _check_fruits(replica: Replica, parent: Branch, fruits: Sequence[Fruit]) -> None:
    """Check that each fruit in the child of `parent` is new and points to a recent snail block (HYB-42)."""
    # A fruit's `pointer` must be the hash of one of the last `freshness` snail blocks.
    window = list(islice(parent.downwards(), replica.world.parameters["freshness"]))
    height = parent.number + 1
    pointers = {branch.hash for branch in window}
    included = {fruit.hash for branch in window if branch.body is not None for fruit in branch.body.fruits}
    for fruit in fruits:
        if fruit.pointer not in pointers:
            detail = f"snail block {height} holds a fruit that hangs from none of its last {len(window)} ancestors"
            raise Violation("freshness", detail, replica.number)
        if fruit.hash in included:
            raise Violation("freshness", f"snail block {height} holds an old fruit again", replica.number)
        included.add(fruit.hash)


class Memory(Checker):
    """Invariant: the state kept for peers' messages is bounded."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        log, snail, nodes = replica.engine.log, replica.engine.snail, len(replica.world.ids)
        # Name in the report -> (size, limit).
        bounds = {
            "held": (len(log._held), HELD_MAX),  # log blocks that cannot be validated yet
            "ready": (len(log._queued_proofs), AHEAD_MAX),  # proofs that wait for a lower one
            "signed": (len(log._signed), AHEAD_MAX),  # heights with signatures
            "signers": (max(map(len, log._signed.values()), default=0), nodes),  # at any one height
            "complaints": (len(snail.complaints), nodes),  # waiting to be recorded
            "fruits": (len(snail._fruits), WAITING_MAX),  # waiting to be recorded
            "candidates": (len(snail._candidates), CANDIDATES_MAX),  # own snail blocks being mined
            "asked": (len(snail._questions), len(replica.world.instances)),  # sync requests
        }
        for name, (count, bound) in bounds.items():
            if count > bound:
                raise Violation("memory", f"{replica.name} keeps {count} {name}, at most {bound}", replica.number)


# The checks that also apply in simulations of full nodes, and not only of bare engines.
ON_NODES = invariants.OnNodes(certificates=Certificates)
