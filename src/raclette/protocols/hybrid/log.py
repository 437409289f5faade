"""The hybrid log: signing the blocks that the committee orders, and finalising them by threshold proofs.

There are two chains. A slow proof-of-work *snail chain* elects committees. Each committee serves for one *day*, in
which its *inner* BFT engine orders the blocks of the *log*, the chain with the transactions. So that other nodes need
not understand that engine, members sign each ordered block once more:

1. `on_ordered` makes the block the tip, persists it, and broadcasts `Signed`: our signature of the block's *entry*
   (its day, election, number and hash, and whether it ends the day).
2. `_try_prove` forms a *proof* once the signers have the *threshold*: a third of the *seats* (votes) rounded up, which
   includes an honest member. A *certificate* is an encoded proof.
3. `on_proved_block` finalises the block. Other nodes start here, from `Logged`, a block with its certificate, which
   they can request with `Unproven`. A block that cannot be judged yet (`NotYet`) is *held* until `recheck`.
4. Miners *record* proofs in snail blocks. What is too deep in the snail chain to be reverted is *stable*.

A day's *election* is the snail block that gave out its seats, with the hash `day.snail_hash`. A day ends in two ways:

- By handover. A log block's `mix_hash` names its day's election, but the day's last block names the next day's.
  `day_of(header)` is always the number of the day that ordered the block.
- By force. A day that does not hand over in time is *cut*: its members stop signing, and only blocks up to a recorded
  one count. The snail chain later *closes* the day there, and members abandon what they ordered beyond that.

A `peer` of None means that no peer sent the proof. `import_block` executes a block, and returns whether the chain has
accepted it. HYB-n are rules of spec/hybrid.md.
"""

from collections.abc import Callable

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Adopt, Broadcast, Fetch, Finalize, Persist, Publish, Send
from raclette.primitives.errors import DecodeError, InvalidHeader, NotYet
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.primitives.units import SECOND
from raclette.protocols.blocks import import_block, import_decided
from raclette.protocols.hybrid.committee_schedule import Day, Entry, Rules, Schedule, in_charge
from raclette.protocols.hybrid.core import Core
from raclette.protocols.hybrid.day import HEAD_LAG_BLOCKS, check_handover, day_named_by, day_of, ordering_day
from raclette.protocols.hybrid.evidence import encode_evidence
from raclette.protocols.hybrid.messages import Logged, Signed, Unproven, entry_digest
from raclette.protocols.hybrid.pending_blocks import HELD_MAX as HELD_MAX
from raclette.protocols.hybrid.pending_blocks import HeldBlocks
from raclette.protocols.hybrid.proofs import PROOFS_KEPT, Proofs
from raclette.protocols.hybrid.records import Proof, claims_of, decode_proof, encode_proof
from raclette.protocols.hybrid.snail_chain import SnailChain

# Database key prefix of the blocks that are ordered but not final. It is unrelated to the snail chain's records.
RECORD = b"log/"
# Key prefix for the blocks that this node has signed: after a restart it repeats those signatures, even after the cut.
RECORD_SIGNED = b"signed/"
# Signatures are kept for this many heights above the final block: more than any pipeline of an inner engine.
AHEAD_MAX = 64
# If the last `patience` snail blocks took more than this many times their target time, most miners are presumably on a
# branch that this node does not see. (`patience` is a day's grace period for handing over, in snail blocks.)
SLOWDOWN_LIMIT = 3
# Rejections for which no peer is accused: an honest one causes them if it has not learned that the day is over.
BLAMELESS_REASONS = frozenset(("entry-day", "entry-late"))


class Log:
    """One node's log. `tip` is the last ordered or accepted block, `final` the last proved one."""

    def __init__(self, core: Core, rules: Rules) -> None:
        self._core = core  # shared with the engine: `chain` is the log's store, `me` our node id, `emit` queues effects
        self._rules = rules  # how the snail chain's blocks determine the schedule of days
        self.tip = self.final = core.chain.finalized
        # Headers above `final` up to `tip`, by number (the chain adopts them only after the event).
        self._ordered: dict[int, Header] = {}
        # Day number -> its highest proof, for the snail chain to record. Only the last two days are kept.
        self._proofs = Proofs()
        # number -> proof of a block that we have ordered, above one whose proof we lack.
        self._queued_proofs: dict[int, Proof] = {}
        # Block number -> signer -> its signed entry; only above the final block.
        self._signed: dict[int, dict[bytes, Signed]] = {}
        self._held = HeldBlocks()  # by block hash, each with its peer and proof
        # (number, hash, peer) of the highest block that could not be validated yet, to fetch it again later.
        self._sync_target: tuple[int, bytes, bytes] | None = None
        # Hash -> number of the blocks that are persisted under `RECORD`.
        self._persisted: dict[bytes, int] = {}
        # Hashes of blocks above the last final one that this node has signed.
        self._own_signed_hashes: set[bytes] = set()
        # Both are -1 until the first tick (call of `ask_again`).
        self._final_at_tick = -1  # the final block's number at the last tick
        self._stalled_ticks = -1  # consecutive ticks without a new final block
        # The number of the last block that we ordered and then requested a proof for; 0 if none.
        self._requested_height = 0
        # Counts of blocks that the inner engine ordered in conflict with ours, and of blocks that we abandoned.
        self.conflicts = self.abandoned = 0
        # Set by the engine once there is a snail chain.
        self.snail: SnailChain
        self.on_new_proof: Callable[[], None]  # tells the miner that there may be a new proof to record
        # HYB-18: tells whether a newly mined snail block has arrived since the restart. Until then nothing is signed.
        self.has_grown: Callable[[], bool]

    # --- days and committees --------------------------------------------------------------------------------------

    @property
    def _stable_schedule(self) -> Schedule:
        """The stable committee schedule: the elected days, their recorded entries and their ends.

        It is read `HEAD_LAG_BLOCKS` (one) block short of the stable depth, since other nodes may be that far ahead of
        us. `self.snail.schedule()`, in contrast, is the schedule at the head, which may still be reverted.
        """
        return self.snail.schedule(self._core.parameters.stable_depth - HEAD_LAG_BLOCKS)

    def next_day(self, parent: Header) -> Day | None:
        """Return the day that orders the block after `parent`; None if that is not known yet (HYB-17)."""
        day = day_named_by(self.snail, parent)  # the day whose election the parent's `mix_hash` names
        if day is None:
            return None
        depth = self.snail.depth_of(day.snail_hash)  # None if the election is on a side branch
        # The first day needs no depth: its committee is fixed in genesis.
        if depth is None or (day.number > 1 and depth < self._core.parameters.stable_depth - HEAD_LAG_BLOCKS):
            return None
        # `in_charge` moves on to a later day if this one was closed at `parent`.
        return in_charge(self._stable_schedule, (parent.number, parent.hash), day)

    @property
    def is_current(self) -> bool:
        """HYB-18: whether the snail chain grows fast enough to tell which days are over.

        If not, this node was down or is partitioned. The head's age would not show that, since the node mines itself.
        """
        parameters = self._core.parameters
        window_start = self.snail.canonical(max(0, self.snail.head.number - parameters.patience))
        age_ns = self._core.clock - (window_start or self.snail.genesis).timestamp * SECOND
        return age_ns <= SLOWDOWN_LIMIT * parameters.patience * parameters.block_interval_s * SECOND

    def may_sign(self, day: Day) -> bool:
        """Return whether a member of this day may still order blocks (HYB-15, HYB-18)."""
        return self.is_current and not self.is_cut(day)

    def is_cut(self, day: Day) -> bool:
        """Return whether a day is past its cut and its end is not stable yet, so it may not sign (HYB-15)."""
        schedule = self.snail.schedule()
        following = schedule.find(day.number + 1)
        # The cut comes a fixed number of snail blocks after the next day's election. `schedule.number` is the height of
        # the snail chain.
        is_late = following is not None and schedule.number >= self._rules.cut_height(following)
        return is_late and self._stable_schedule.end_of(day.number) is None

    def _check_proved(self, header: Header, parent: Header, proof: Proof) -> None:
        """Check that the proved block is the log's next (HYB-24). Raises NotYet, InvalidHeader."""
        entry = proof.entry
        day = self.next_day(parent)
        if not self._matches_entry(header, entry):
            raise InvalidHeader("entry-block", f"it is not about block {header.number}")
        # The entry may be valid: the days in between may have ended without this node learning of it.
        if day is None or entry.day > day.number:
            raise NotYet("entry-day", f"the committee for block {header.number} is not known yet")
        if entry.day < day.number:
            raise InvalidHeader("entry-day", f"block {header.number} belongs to day {day.number}")
        if entry.election != day.snail_hash:
            raise NotYet("entry-election", f"day {day.number} was elected by another block on our snail chain")
        if entry.ends != (header.mix_hash != day.snail_hash):
            raise InvalidHeader("entry-end", f"block {header.number}")
        if entry.ends:
            # The named snail block must elect the next day, and be stable.
            check_handover(self.snail, day, header.mix_hash, self._core.parameters.stable_depth - HEAD_LAG_BLOCKS)
        self._check_signers(day, proof)
        self._check_in_time(day, entry)

    def _check_signers(self, day: Day, proof: Proof) -> None:
        """Check that the signers are members and reach the threshold (HYB-20). Raises InvalidHeader."""
        # `proof.nodes` are the signers. `day.weights` has each member's number of seats, and `weigh` sums them.
        non_members = [node_id for node_id in proof.nodes if node_id not in day.weights]
        if non_members:
            raise InvalidHeader("entry-stranger", f"{non_members[0].hex()[:16]} has no seat on day {day.number}")
        if day.weigh(proof.nodes) < day.threshold:
            raise InvalidHeader("entry-threshold", f"{day.weigh(proof.nodes)} seats where {day.threshold} are needed")

    def is_by_committee(self, proof: Proof) -> bool:
        """Return whether the signers reach the threshold of a day that our snail branch has elected (HYB-20)."""
        day = self._elected_day(proof.entry)
        return day is not None and sum(day.weights.get(node_id, 0) for node_id in proof.nodes) >= day.threshold

    def _check_in_time(self, day: Day, entry: Entry) -> None:
        """Check that the entry is not beyond its day's end or cut (HYB-15, HYB-25). Raises NotYet, InvalidHeader."""
        end = self._stable_schedule.end_of(day.number)  # the day's last log block; None if it has not ended
        if end is not None:
            if entry.number > end.number or (entry.number == end.number and entry.block_hash != end.block_hash):
                raise InvalidHeader("entry-late", f"day {day.number} ended with block {end.number}")
        elif not self.is_current:
            raise NotYet("entry-age", f"whether day {day.number} is over is not known here")
        elif self.is_cut(day):
            # A record in a shallower snail block may still be replaced, and the day closed without it.
            record = self._stable_schedule.record_of(day.number)  # the day's highest recorded entry
            if record is None or record.number < entry.number:
                raise NotYet("entry-late", f"block {entry.number} of day {day.number} is not recorded")

    # --- ordering -------------------------------------------------------------------------------------------------

    def on_ordered(self, day: Day, header: Header) -> None:
        """Adopt and sign the log blocks up to `header`, which the inner engine finalised (HYB-21)."""
        end = self._stable_schedule.end_of(day.number)
        for ordered in self._new_log_headers(day, header):
            if not self.may_sign(day) or (end is not None and ordered.number > end.number):
                return
            block = self._core.chain.block(ordered.hash)
            if block is None:
                return
            self._extend(block)
            self._persist(block)
            if self.has_grown():
                self._sign(day.entry(ordered.number, ordered.hash, ends=ordered.mix_hash != day.snail_hash))

    def _new_log_headers(self, day: Day, header: Header) -> list[Header]:
        """Return the headers after the tip up to `header`, but not beyond the day's end (HYB-33)."""
        # If the tip has ended this day, later blocks of its inner engine are not part of the log.
        if day_of(self.tip) == day.number and self.tip.mix_hash != day.snail_hash:
            return []
        path: list[Header] = []
        ancestor: Header | None = header
        while ancestor is not None and ancestor.number > self.tip.number:
            path.append(ancestor)
            ancestor = self._core.chain.header(ancestor.parent_hash)
        # The blocks must continue our tip, and all belong to this day.
        if ancestor is None or ancestor.hash != self.tip.hash or any(day_of(link) != day.number for link in path):
            if header.number > self.tip.number:
                self.conflicts += 1
            return []
        path.reverse()
        for index, link in enumerate(path):
            if link.mix_hash != day.snail_hash:  # the day's last block
                return path[: index + 1]
        return path

    def _extend(self, block: Block) -> None:
        """Make a block the tip, and tell the node to adopt it as the chain's head."""
        self.tip = self._ordered[block.number] = block.header
        self._core.emit(Adopt(block.hash))

    def _persist(self, block: Block) -> None:
        """Persist a block until it is final, since no other node may have it."""
        self._persisted[block.hash] = block.number
        self._core.emit(Persist(RECORD + block.hash, block.encoded))

    def _sign(self, entry: Entry) -> None:
        """Persist that we sign the entry's block, then broadcast our signature and count it."""
        if entry.block_hash not in self._own_signed_hashes:
            self._own_signed_hashes.add(entry.block_hash)
            self._core.emit(Persist(RECORD_SIGNED + entry.block_hash, b"\x01"))
        claim = self._core.sign(entry_digest(self._core.chain.chain_id, entry))
        signed = Signed(entry, claim)
        self._core.emit(Broadcast(signed))
        self._add_signature(signed)

    def restore(self, blocks: list[Block], own: set[bytes]) -> None:
        """Restore the ordered, unfinalised blocks and the latest proofs. `own` are the hashes that this node signed."""
        self._restore_proofs()
        self._own_signed_hashes = own
        # Of two blocks with one number, prefer the later day's: the other was abandoned when its day closed (HYB-28).
        for block in sorted(blocks, key=lambda block: (block.number, -day_of(block.header), block.hash)):
            self._persisted[block.hash] = block.number
            if block.parent_hash == self.tip.hash and import_block(self._core.chain, block):
                self._extend(block)

    def _restore_proofs(self) -> None:
        """Load the highest proof of each of the last two days (HYB-6)."""
        header: Header | None = self.final
        while header is not None and header.number and len(self._proofs) < PROOFS_KEPT:
            # The walk goes downwards, so the first certificate found for a day is its highest.
            if day_of(header) not in self._proofs and (certificate := self._core.chain.certificate(header.hash)):
                self._proofs[day_of(header)] = decode_proof(certificate)
            header = self._core.chain.header(header.parent_hash)

    def resend_signatures(self) -> bool:
        """Resend our signatures for unfinal blocks and ask for a proof; return whether such blocks remain (HYB-26)."""
        for number in range(self.final.number + 1, self.tip.number + 1):
            # The header may be gone: a signature earlier in this loop can have finalised several blocks.
            header = self._ordered.get(number)
            day = ordering_day(self.snail, header) if header is not None else None  # None if the election is unknown
            if header is None or day is None:
                continue
            entry = day.entry(number, header.hash, ends=header.mix_hash != day.snail_hash)
            own_signed = self._signed.get(number, {}).get(self._core.me)
            has_ended = self.snail.schedule().end_of(day.number) is not None
            # After the cut, sign again only what this node had signed before it. `_own_signed_hashes` knows that even
            # after a restart, whereas the signature itself (`own_signed`) is only in memory.
            may_repeat = header.hash in self._own_signed_hashes and not has_ended
            if self.has_grown() and (self.may_sign(day) or may_repeat):
                self._sign(entry)
            elif own_signed is not None and own_signed.entry == entry and not has_ended:
                # An entry signed before the cut can still be recorded if it reaches the miners.
                self._core.emit(Broadcast(own_signed))
        if self.tip.number == self.final.number:
            return False
        self._requested_height = self.final.number + 1
        self._core.emit(Broadcast(Unproven(self._requested_height)))
        return True

    def on_unproven(self, peer: bytes, number: int) -> None:
        """Answer a peer's request for a block's proof: its own, or that of the descendant that proved it (HYB-26)."""
        chain = self._core.chain
        # `may_answer` applies the peer's rate limit.
        if not 0 < number <= self.final.number or not self._core.may_answer(peer):
            return
        while (header := chain.canonical(number)) is not None and number <= self.final.number:
            if certificate := chain.certificate(header.hash):
                if (block := chain.block(header.hash)) is not None:
                    claims = claims_of(chain.chain_id, decode_proof(certificate))
                    self._core.emit(Send(peer, Logged(header, certificate, claims, block)))
                return
            number += 1

    # --- members' signatures --------------------------------------------------------------------------------------

    def on_signed(self, peer: bytes, signed: Signed) -> None:
        """Record a member's signature (HYB-21)."""
        entry = signed.entry
        if not 0 < entry.number - self.final.number <= AHEAD_MAX or entry.day < day_of(self.final):
            return
        day = self._elected_day(entry)
        # A signer without a seat here may have one on an unknown branch, so it is not accused.
        if day is not None and signed.signer in day.weights:
            self._add_signature(signed)

    def _elected_day(self, entry: Entry) -> Day | None:
        """Return the entry's day if its election is on our snail branch."""
        # Look the day up by its election's hash. A search by number would take dozens of reads for an old day, and this
        # runs at each recheck of a held block.
        day = self.snail.elected_at(entry.election)
        is_named = day is not None and day.number == entry.day
        return day if is_named and self.snail.depth_of(entry.election) is not None else None

    def _add_signature(self, signed: Signed) -> None:
        """Store and count a signature.

        A signer has one signature per height. It is replaced only if its day is older, or its election was reverted.
        """
        number = signed.entry.number
        if number - self.final.number > AHEAD_MAX:
            return  # only our own can be this far ahead, and `resend_signatures` signs it again
        by_signer = self._signed.setdefault(number, {})
        earlier = by_signer.get(signed.signer)
        if earlier is None or earlier.entry.day < signed.entry.day or self._elected_day(earlier.entry) is None:
            by_signer[signed.signer] = signed
            self._try_prove(number, signed.entry)
        elif earlier.entry.election == signed.entry.election and earlier.entry != signed.entry:
            # HYB-27: two entries for one position of one day.
            self._core.accuse(signed.signer, "equivocation-entry", encode_evidence(earlier, signed))

    def _try_prove(self, number: int, entry: Entry) -> None:
        """Form a proof once the signatures reach the threshold, and process it like a peer's (HYB-22)."""
        day = self._elected_day(entry)
        by_signer = self._signed.get(number, {})
        signers = sorted(node_id for node_id, signed in by_signer.items() if signed.entry == entry)
        if day is None or day.weigh(signers) < day.threshold:
            return
        block = self._core.chain.block(entry.block_hash)
        if block is None:
            return
        proof = Proof(entry, tuple((node_id, by_signer[node_id].claim.signature) for node_id in signers))
        if self._may_finalize_own_proof(day, signers):
            self.on_proved_block(None, block, proof)
        elif self._proofs.keep(day, proof):  # True if it is the day's new highest proof, which miners should record
            self.on_new_proof()

    def _may_finalize_own_proof(self, day: Day, signers: list[bytes]) -> bool:
        """Return whether the others could form this proof without us, or could never form any (HYB-22).

        Otherwise we must not finalise yet: if we crashed, the proof would be lost and the day might close without it.
        """
        own_seats = day.weights.get(self._core.me, 0)
        other_seats = day.weigh(signers) - (own_seats if self._core.me in signers else 0)
        return other_seats >= day.threshold or len(day.seats) - own_seats < day.threshold

    # --- proofs from peers ----------------------------------------------------------------------------------------

    def on_logged(self, peer: bytes, message: Logged) -> None:
        """Process a gossiped final block, fetching its body if necessary."""
        if message.block is not None:
            self.on_certified_block(peer, message.block, message.certificate)
        elif message.header.number > self.tip.number:
            self._core.emit(Fetch(peer, message.header.hash))

    def on_certified_block(self, peer: bytes | None, block: Block, certificate: bytes) -> None:
        """Process a block with an encoded proof, from gossip or sync."""
        try:
            proof = decode_proof(certificate)
        except DecodeError as fault:
            self._core.accuse(peer, fault.reason)
            return
        self.on_proved_block(peer, block, proof)

    def on_unproved_block(self, block: Block) -> None:
        """Import a fetched block without a proof if a descendant's proof may finalise it (HYB-25)."""
        # Such a descendant waits among the held blocks for its ancestors.
        if self._held and self._proves_ancestors(block.header):
            import_block(self._core.chain, block)

    def on_proved_block(self, peer: bytes | None, block: Block, proof: Proof) -> None:
        """Finalise a proved block if it continues the log or is one that we ordered (HYB-24, HYB-25)."""
        if block.number <= self.final.number:
            return
        old_final = self.final
        day = self._elected_day(proof.entry)
        # Keep the proof for the miner even if the block cannot become final here.
        is_new = day is not None and self._matches_entry(block.header, proof.entry) and self._proofs.keep(day, proof)
        self._finalize_or_hold(peer, block, proof)
        if is_new and self.final is old_final:  # otherwise `_finalize` has told the miner, or there is no news
            self.on_new_proof()  # HYB-6: record the proof anyway, since the block may be final at other nodes
        request_is_met = old_final.number < self._requested_height <= self.final.number
        if peer is not None and request_is_met and self.final.number < self.tip.number:
            # HYB-26: more of our blocks lack proofs. Ask for the next now: one per tick would never catch up.
            self._requested_height = self.final.number + 1
            self._core.emit(Send(peer, Unproven(self._requested_height)))

    @staticmethod
    def _matches_entry(header: Header, entry: Entry) -> bool:
        return (entry.day, entry.number, entry.block_hash) == (day_of(header), header.number, header.hash)

    def _finalize_or_hold(self, peer: bytes | None, block: Block, proof: Proof) -> None:
        header = block.header
        # Three cases: we ordered this block; it connects to our log; or it is an *orphan*, which awaits its ancestors.
        ours = self._ordered.get(header.number)
        if ours is not None and ours.hash == header.hash:
            self._finalize_ordered(peer, header, proof)
        elif (base := self._ancestor_in_log(header)) is not None:
            self._finalize_received(peer, block, proof, base)
        elif peer is not None and header.number > self.tip.number and header.hash not in self._held:
            is_held = self._hold(peer, block, proof)
            # One request, for the lowest orphan, fetches all its ancestors.
            if is_held and header.parent_hash not in self._held:
                self._core.emit(Fetch(peer, header.hash))

    def _finalize_ordered(self, peer: bytes | None, header: Header, proof: Proof) -> None:
        """Queue the proof of a block that we ordered, and finalise lowest first, so each block keeps its own proof.

        Proofs that have waited are validated again, since the day may have been cut meanwhile (HYB-15).
        """
        parent = self._core.chain.header(header.parent_hash)
        # A block without its body suffices: only blocks above the tip are held for later.
        if parent is None or not self._validate(peer, Block(header), parent, proof):
            return
        self._queued_proofs[header.number] = proof
        while self._queued_proofs:
            ordered = self._ordered[min(self._queued_proofs)]
            if ordered.parent_hash != self.final.hash and not self._proves_ancestors(ordered):
                return
            next_proof = self._queued_proofs.pop(ordered.number)
            # `final` can stand in for the parent, which serves only to find the day in charge.
            if next_proof is not proof and not self._validate(None, Block(ordered), self.final, next_proof):
                return
            self._finalize(ordered, next_proof)

    def _recorded_end(self, day: Day) -> int:
        """Return the number of the highest block of a cut or ended day whose record is stable; else 0."""
        schedule = self._stable_schedule
        end = schedule.end_of(day.number) or (schedule.record_of(day.number) if self.is_cut(day) else None)
        return end.number if end is not None else 0

    def _proves_ancestors(self, header: Header) -> bool:
        """Return whether a proof of this block also finalises the blocks between `final` and it (HYB-25).

        That needs the parameter `ancestor_proofs`, and a day that is cut or ended. Before, its members can still sign
        each block separately.
        """
        day = self.next_day(self.final) if self._core.parameters.ancestor_proofs else None
        if day is None or day.number != day_of(header):
            return False
        return self.final.number < header.number <= self._recorded_end(day)

    def _ancestor_in_log(self, header: Header) -> Header | None:
        """Return a block's highest ancestor in the log; None unless its proof would finalise all blocks in between."""
        if header.parent_hash == self.final.hash:
            return self.final
        cursor = self._core.chain.header(header.parent_hash) if self._proves_ancestors(header) else None
        # Walk down until we meet a block that we ordered, or the height of the final block.
        while cursor is not None and cursor.number > self.final.number and cursor != self._ordered.get(cursor.number):
            cursor = self._core.chain.header(cursor.parent_hash)
        if cursor is None:
            return None
        is_ordered_by_us = cursor.number > self.final.number
        return cursor if is_ordered_by_us or cursor == self.final else None

    def _finalize_received(self, peer: bytes | None, block: Block, proof: Proof, base: Header) -> None:
        """Finalise a descendant of `base`, abandoning conflicting blocks that we ordered (HYB-28)."""
        core = self._core
        if not self._validate(peer, block, self.final, proof) or not import_decided(core.chain, block, core.emit):
            return
        if self.tip.number > base.number:
            self._abandon_above(base)
        self._extend(block)
        self._finalize(block.header, proof)

    def _abandon_above(self, back_to: Header) -> None:
        """Forget what we have ordered above this block."""
        self.abandoned += self.tip.number - back_to.number
        self.tip = back_to
        for number in [height for height in self._ordered if height > back_to.number]:
            del self._ordered[number]
            self._queued_proofs.pop(number, None)
        self._core.emit(Adopt(back_to.hash))

    def _validate(self, peer: bytes | None, block: Block, parent: Header, proof: Proof) -> bool:
        """Return whether the proved block is valid. If not, it may be held for later, or its sender accused."""
        try:
            self._check_proved(block.header, parent, proof)
        except NotYet:
            if peer is not None:
                self._hold(peer, block, proof)
            return False
        except InvalidHeader as fault:
            if fault.reason not in BLAMELESS_REASONS:
                self._core.accuse(peer, fault.reason)
            return False
        return True

    def _hold(self, peer: bytes, block: Block, proof: Proof) -> bool:
        """Hold a block for `recheck` if it is above the tip and there is room; return whether it is held."""
        number = block.number
        if self._sync_target is None or number > self._sync_target[0]:
            self._sync_target = (number, block.hash, peer)
        if number > self.tip.number:
            self._held.add(peer, block, proof)
        return block.hash in self._held

    def _finalize(self, header: Header, proof: Proof) -> None:
        """Finalise a block and its ancestors, drop their persisted copies, and announce it if we should (HYB-22)."""
        core = self._core
        for number in range(self.final.number + 1, header.number + 1):
            self._ordered.pop(number, None)
            self._queued_proofs.pop(number, None)
        self.final = header
        core.emit(Finalize(header.hash, encode_proof(proof)))
        for block_hash in [key for key, number in self._persisted.items() if number <= header.number]:
            del self._persisted[block_hash]
            core.emit(Persist(RECORD + block_hash, None))  # None deletes the key
            if block_hash in self._own_signed_hashes:
                self._own_signed_hashes.remove(block_hash)
                core.emit(Persist(RECORD_SIGNED + block_hash, None))
        for number in [height for height in self._signed if height <= header.number]:
            del self._signed[number]
        if self._announces(header, proof):
            block = core.chain.block(header.hash)
            if block is not None:
                self._publish(block, proof)
        self.on_new_proof()

    def _announces(self, header: Header, proof: Proof) -> bool:
        """Return whether this node announces the block: its proposer and its first signer do (HYB-22).

        A signer that has a third of the seats is skipped, since it may still wait for others
        (`_may_finalize_own_proof`).
        """
        day = self._elected_day(proof.entry)
        eligible = (node for node in proof.nodes if day is not None and day.weights.get(node, 0) < day.threshold)
        proposer = header.extra_data[:NODE_ID_BYTES]
        first_signer = next(eligible, proof.nodes[0])
        return self._core.me in (proposer, first_signer)

    # --- reacting to the snail chain ------------------------------------------------------------------------------

    def recheck(self) -> None:
        """Recheck held blocks and signatures after the snail chain or the tip has moved."""
        self._abandon_expired()
        for held in self._held.in_order():  # a copy, lowest block first
            if held.block.hash in self._held:
                del self._held[held.block.hash]  # it is held again if it still cannot be judged
                self.on_proved_block(held.peer, held.block, held.proof)
        for number in sorted(self._signed):
            # Try each distinct entry. An earlier proof in this loop may have finalised this height and removed it.
            for entry in dict.fromkeys(signed.entry for signed in self._signed.get(number, {}).values()):
                self._try_prove(number, entry)
        self._finalize_recorded()
        # Once nothing is held, fetch the highest block that had to wait, since there may have been no room for it.
        target = self._sync_target
        if target is not None and not self._held:
            self._sync_target = None
            target_number, target_hash, source = target
            if target_number > self.tip.number:
                self._core.emit(Fetch(source, target_hash))

    def _finalize_recorded(self) -> None:
        """Finalise blocks of a cut or ended day with the proofs recorded in the snail chain (HYB-25)."""
        while (day := self.next_day(self.final)) is not None:
            number = self.final.number + 1
            if self._recorded_end(day) < number:
                return
            proof = self.snail.recorded_proof(day, number)
            block = self._core.chain.block(proof.entry.block_hash) if proof is not None else None
            if proof is None or block is None:
                return
            self.on_proved_block(None, block, proof)
            if self.final.number < number:  # the proof has not finalised the block
                return

    def _abandon_expired(self) -> None:
        """Abandon unproved blocks from the first one that lies beyond its day's end (HYB-28)."""
        schedule = self._stable_schedule
        below = self.final
        for number in sorted(self._ordered):
            header = self._ordered[number]
            end = schedule.end_of(day_of(header))
            if end is not None and end.number < number:
                self._abandon_above(below)
                return
            below = header

    @property
    def ends_unproved(self) -> bool:
        """Whether the tip ends its day and is not proved yet (HYB-34)."""
        day = day_named_by(self.snail, self.tip)
        return self.tip.hash != self.final.hash and day is not None and day.number != day_of(self.tip)

    @property
    def is_forked(self) -> bool:
        """Whether the final block's day ended below it or with another block, so that this log cannot go on."""
        end, final = self._stable_schedule.end_of(day_of(self.final)), self.final
        return (
            end is not None
            and final.number >= end.number
            and (final.number, final.hash) != (end.number, end.block_hash)
        )

    def ask_again(self) -> None:
        """Request the lowest orphan's ancestors again and, on a stall, the next block's proof (HYB-26).

        The engine calls this at each *tick* of its retransmission timer. A stall is a tick without a new final block.
        """
        lowest = self._held.lowest()
        stalled = self._final_at_tick == self.final.number
        self._final_at_tick = self.final.number
        # The first tick counts as 1, so that a restarted node republishes at once.
        is_first_tick = self._stalled_ticks < 0
        if stalled:
            self._stalled_ticks += 1
        else:
            self._stalled_ticks = 1 if is_first_tick else 0
        if self._stalled_ticks:
            self._republish()
        if stalled:
            for peer in sorted({held.peer for held in self._held.values()}):
                self._core.emit(Send(peer, Unproven(self.final.number + 1)))
        if lowest is not None and lowest.block.parent_hash != self.final.hash:
            self._core.emit(Fetch(lowest.peer, lowest.block.hash))
        elif lowest is None and self._sync_target is not None and self._sync_target[0] > self.tip.number:
            _, target_hash, source = self._sync_target
            self._core.emit(Fetch(source, target_hash))

    def _republish(self) -> None:
        """Publish our highest proofs again, in case no peer has them (HYB-26).

        A proof is sent at each tick until the snail chain records it. After that, only the proof of the final block's
        day is repeated, at doubling intervals.
        """
        schedule = self.snail.schedule()
        proofs = list(self._proofs.unrecorded(schedule, self._rules))
        last = self._proofs.get(day_of(self.final))
        is_power_of_two = self._stalled_ticks & (self._stalled_ticks - 1) == 0
        if last is not None and last not in proofs and is_power_of_two:
            proofs.append(last)
        for proof in proofs:
            held = self._held.get(proof.entry.block_hash)
            block = held.block if held is not None else self._core.chain.block(proof.entry.block_hash)
            if block is not None:
                self._publish(block, proof)
        # The snail chain records a block beyond our log, so we have missed some: ask for the next one's proof.
        if self._highest_recorded(schedule) > self.final.number == self.tip.number:
            self._core.emit(Broadcast(Unproven(self.final.number + 1)))

    def _publish(self, block: Block, proof: Proof) -> None:
        claims = claims_of(self._core.chain.chain_id, proof)
        self._core.emit(Publish(Logged(block.header, encode_proof(proof), claims, block)))

    @staticmethod
    def _highest_recorded(schedule: Schedule) -> int:
        """Return the number of the highest log block that the snail chain has recorded."""
        # `past` is the latest ended day. `entry` and `entry_before` are the highest records of the two open days.
        ends = [schedule.past.end.number] if schedule.past is not None else []
        recorded = [entry.number for entry in (schedule.entry, schedule.entry_before) if entry is not None]
        return max(ends + recorded, default=0)

    def proof_for(self, schedule: Schedule) -> Proof | None:
        """Return the proof that the next snail block should record (HYB-13)."""
        return self._proofs.to_record(schedule, self._rules)

    @property
    def held_count(self) -> int:
        """Number of held blocks."""
        return len(self._held)
