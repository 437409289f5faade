"""Byzantine behaviours of a `senate` stakeholder, which signs and draws lots with its own key only.

To test honest nodes, one replica runs an unmodified engine while this class falsifies its messages. A *lie* replaces a
message that the engine sends, a *retort* answers a received message, and a *forgery* is made on request.

The protocol (spec/senate.md) decides a height as follows:

1. Stakeholders draw *lots*: outputs of a verifiable random function (VRF) for an input `alpha`, with their proofs. A
   `Lot` keeps proof and output in its field `signature`. An `Entry` announces a *ticket*, the lot with which its holder
   competes to be the *director*, who writes and signs a `Candidate` block.
2. The *senate* is the height's committee; its `owners` are (node id, seats) pairs. In each round its leader sends a
   `Proposal` of a candidate, and the members vote PREPARE, then COMMIT. A quorum's PREPAREs are a *lock*.
3. A round that fails ends with TIMEOUTs, which report their senders' locks and are the next proposal's *justification*.
4. `Committed` announces the final block with its certificate, a quorum's COMMITs.

A header's `Extra` data has the director, its ticket, its lot for the next height's seed (`next_lot`), and the hash of
the owners (`senate_root`). A *claim* is a signature with its author and digest.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.message import Message
from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.signing import LOT_BYTES, Lot
from raclette.protocols.senate.codec import hash_justification
from raclette.protocols.senate.core import Core
from raclette.protocols.senate.messages import (
    Candidate,
    Commit,
    Committed,
    Entry,
    Lock,
    Prepare,
    Proposal,
    Timeout,
    Vote,
)
from raclette.protocols.senate.statements import Extra, read_extra
from raclette.sim.harness.adversary import FAR, Adversary, rival_block

_VOTES = ("prepare", "commit")
# Name of each lie -> the kinds of messages that it can replace. `lies` implements them, or passes them on: a proposal's
# to `_false_proposals`, a candidate's to `false_header`, and "repeat" and a vote's other blocks to the base class.
LIES: Mapping[str, Sequence[str]] = {
    "other-block": ("candidate", "proposal", *_VOTES),
    "both-blocks": ("candidate", "proposal", *_VOTES),
    "false-ticket": ("entry", "candidate"),
    "false-lot": ("candidate",),
    "false-senate": ("candidate",),
    "false-root": ("candidate",),
    "own-block": ("proposal",),
    "thin-certificate": ("committed",),
    "other-round": (*_VOTES, "timeout"),
    "other-height": _VOTES,
    "repeat": (*_VOTES, "timeout", "entry"),
    "forgotten-lock": ("timeout",),
    "old-lock": ("timeout",),
    "own-lock": ("timeout",),
}


class SenateAdversary(Adversary[Core]):
    """Adversary of a stakeholder. Its public methods are hooks of `Adversary`, from which it also uses:

    - `core`, the engine's protocol state: `me` is the node id, `work` the state of the current height, `own_*` make
      signed messages, and `statements` computes the digests to sign and the VRF's inputs;
    - `changed`, which copies a message with other fields and passes it through `signed`;
    - `remember`, which stores an entry in a dictionary and evicts the oldest beyond a bound;
    - `hashes`, the recorded block hashes, and `other_hashes`, those that compete with a message's block at its height.
    """

    LIES = LIES
    RETORTS = ("echo-vote", "eager-commit", "out-of-turn", "hasty-timeout")
    # Forgeries that fail the receiver's checks of format and signatures; those in `ACCEPTED` reach its engine.
    REFUSED = ("ticket-never-drawn", "vote-in-anothers-name")
    ACCEPTED = ("lock-of-one", "final-by-itself")
    PROPOSALS = (Candidate, Proposal)
    votes = (*_VOTES, "timeout")  # the base class's list, in the order cast; `_VOTES` has only the kinds of `Vote`

    def prepare(self) -> None:
        """Set up the adversary's state. This hook of the base class is unrelated to PREPARE votes."""
        # Block hash -> (block, its director's signature).
        self.blocks: dict[bytes, tuple[Block, bytes]] = {}
        # (height, round) -> a lock that a received message carried.
        self.locks: dict[tuple[int, int], Lock] = {}

    def overhear(self, message: Message) -> None:
        """Record the blocks and locks of a received message, for later lies."""
        if isinstance(message, Candidate | Proposal):
            self.note_block(message)
        if isinstance(message, Proposal) and message.block is not None and message.justification is not None:
            self._note_lock(message.header.number, message.justification.lock)
        elif isinstance(message, Timeout):
            self._note_lock(message.height, message.lock)

    def note_block(self, message: Any) -> None:
        """Record a candidate's or proposal's hash, and its block if it has one."""
        super().note_block(message)
        if message.block is not None:
            signature = message.claim.signature if isinstance(message, Candidate) else message.director_signature
            self.remember(self.blocks, message.block.hash, (message.block, signature))

    def _note_lock(self, height: int, lock: Lock | None) -> None:
        if lock is not None:
            self.remember(self.locks, (height, lock.round), lock)

    def _older_locks(self, timeout: Timeout) -> list[Lock]:
        """Return the known locks of the TIMEOUT's height, up to and including its round."""
        return [
            lock
            for (height, round_number), lock in self.locks.items()
            if height == timeout.height and round_number <= timeout.round
        ]

    # --- signing ------------------------------------------------------------------------------------------------------

    def signed(self, message: Message) -> Message:
        """Sign a vote, TIMEOUT, candidate or proposal as this node; return others unchanged."""
        core, statements = self.core, self.core.statements
        match message:
            case Vote():
                return core.own_vote(type(message), message.height, message.round, message.block_hash)
            case Timeout():
                return core.own_timeout(message.height, message.round, message.lock)
            case Candidate(header=header):
                claim = core.sign(statements.candidate_digest(header.number, header.hash))
                return Candidate(header, core.me, claim, statements.lots(header), message.block)
            case Proposal(round=round_number, header=header, justification=justification, director_signature=signature):
                # We can renew the director's signature only if we built the block ourselves.
                if signature and self._is_own_block(header):
                    signature = core.sign(statements.candidate_digest(header.number, header.hash)).signature
                claim = core.sign(
                    statements.proposal_digest(
                        header.number, round_number, header.hash, hash_justification(justification)
                    )
                )
                proposal = core.codec.make_proposal(
                    round_number, header, justification, signature, core.me, claim.signature
                )
                return proposal if message.block is None else proposal.with_block(message.block)
        return message

    def _is_own_block(self, header: Header) -> bool:
        return read_extra(header).director == self.core.me

    def _proposal_with_block(self, original: Proposal, block: Block, director_signature: bytes) -> Message:
        """Copy the proposal `original` with another block. A proposal with a lock carries no director's signature."""
        is_locked = original.justification is not None and original.justification.lock is not None
        signature = b"" if is_locked else director_signature
        return self.changed(original, header=block.header, block=block, director_signature=signature)

    def _timeout_with_own_lock(self, height: int, round_number: int, block_hash: bytes) -> Message:
        """Make a TIMEOUT whose lock has only this node's valid PREPARE."""
        vote = self.core.own_vote(Prepare, height, round_number, block_hash)
        lock = Lock(round_number, block_hash, ((vote.sender, vote.claim.signature),))
        return self.core.own_timeout(height, round_number, lock)

    def _self_certified(self, header: Header, block: Block | None) -> Message:
        """Give this node all seats in the header, and announce the block as final by its own COMMIT."""
        core = self.core
        owners = ((core.me, core.parameters.seats),)
        header = _with_extra(header, senate_root=core.statements.senate_root(owners))
        vote = core.own_vote(Commit, header.number, 0, header.hash)  # in round 0
        certificate = core.codec.encode_finality(0, owners, ((vote.sender, vote.claim.signature),))
        claims = core.codec.decode_finality(header, certificate).claims
        return Committed(header, certificate, claims, None if block is None else Block(header, block.transactions))

    # --- replacements of own messages ---------------------------------------------------------------------------------

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        """Return what to send in place of `message`, whose kind is one of `LIES[name]`."""
        random = self.random
        # Drawn for every vote, even if the lie does not use it: recorded runs depend on the sequence of draws.
        step = random.choice((-1, 1)) if isinstance(message, Vote) else 0
        match name, message:
            case _, Candidate():
                self.note_block(message)  # the base class then alters it through `false_header`
            case _, Proposal():
                return self._false_proposals(name, message)
            case "other-round", Vote():
                return [self.changed(message, round=max(0, message.round + step))]
            case "other-height", Vote():
                return [self.changed(message, height=max(1, message.height + step))]
            case "other-round", Timeout():
                return [self.changed(message, round=message.round + random.choice((1, 2, 1_000_000)))]
            case "forgotten-lock" | "old-lock", Timeout():
                known = self._older_locks(message) if name == "old-lock" else []
                return [self.changed(message, lock=random.choice(known) if known else None)]
            case "own-lock", Timeout():
                block_hash = random.choice(self.hashes() or [ZERO_HASH])
                return [self._timeout_with_own_lock(message.height, message.round, block_hash)]
            case "false-ticket", Entry(ticket=ticket):
                return [replace(message, ticket=ticket._replace(signature=_forge_winning_lot(ticket.signature)))]
            case "thin-certificate", Committed():
                return [self._self_certified(message.header, message.block)]
        return super().lies(name, message)

    def false_header(self, name: str, header: Header) -> Header:
        """Return a candidate's header under a lie: invalid for "false-...", valid for "other-block", "both-blocks"."""
        match name:
            case "false-ticket":
                return _with_extra(header, ticket=_forge_winning_lot(read_extra(header).ticket))
            case "false-lot":
                return _with_extra(header, next_lot=self.random.bytes(LOT_BYTES))
            case "false-senate":
                return _with_extra(header, senate_root=self.random.bytes(32))
            case "false-root":
                return replace(header, state_root=self.random.bytes(32))
        return replace(header, beneficiary=self.random.bytes(20))  # another valid block with the same ticket

    def _false_proposals(self, name: str, proposal: Proposal) -> Sequence[Message]:
        """Propose another known candidate of the height; "own-block" prefers one that this node directed."""
        others = [self.blocks[known] for known in self.other_hashes(proposal) if known in self.blocks]
        if name == "own-block":
            others = [(block, signature) for block, signature in others if self._is_own_block(block.header)] or others
        if not others or not self.is_own(proposal):
            return [proposal]
        other = self._proposal_with_block(proposal, *self.random.choice(others))
        return [proposal, other] if name == "both-blocks" else [other]

    def mutate(self, message: Any) -> Message | None:
        """Mutate a vote, a candidate, or a TIMEOUT whose lock stays at or below its round."""
        mutant = super().mutate(message) if isinstance(message, Vote | Timeout | Candidate) else None
        is_malformed = isinstance(mutant, Timeout) and mutant.lock is not None and mutant.lock.round > mutant.round
        return None if is_malformed else mutant

    def steps(self, message: Message) -> Mapping[str, Sequence[Any]]:
        """Map each field that `mutate` may change to its alternatives. A number has none, since it moves by one."""
        if isinstance(message, Timeout):
            return {"round": (), "lock": (None, *self.locks.values())}
        return super().steps(message)

    def header_steps(self) -> Mapping[str, Sequence[Any]]:
        """Return the header fields to mutate. Height and parent stay, so that the header's lots remain valid."""
        return {"timestamp": (), "gas_used": (), "state_root": self.hashes()}

    def rival_block(self, header: Header, rivals: dict[bytes, Any]) -> Block | None:
        """Return another valid block with the same parent and lots; None if there is none.

        Only the block's director can create one, but its accomplices can reuse it: they share `rivals`, which maps an
        original's hash to its rival's header.
        """
        can_create = header.hash in rivals or self._is_own_block(header)
        # This is the imported function. `branch=False` keeps the parent, even if that has a rival too.
        return rival_block(self.core.chain, header, rivals, branch=False) if can_create else None

    def with_other_proof(self, message: Message) -> Message | None:
        """Replace a TIMEOUT's lock by any known one up to its round, or by none. Other messages give None."""
        if not isinstance(message, Timeout) or not self.is_own(message):
            return None
        return self.changed(message, lock=self.random.choice([None, *self._older_locks(message)]))

    # --- additional messages ------------------------------------------------------------------------------------------

    def retorts(self, name: str, message: Message) -> Sequence[Message]:
        match name, message:
            case "echo-vote", Vote():  # cast the same vote in this node's name
                return [self.signed(message)]
            case "eager-commit", Proposal(round=round_number, header=header):  # without waiting for a lock
                return [self.core.own_vote(Commit, header.number, round_number, header.hash)]
            case "out-of-turn", Proposal(block=Block() as block) as proposal:  # sign it as if this node were the leader
                return [self._proposal_with_block(proposal, block, proposal.director_signature)]
            case "hasty-timeout", Prepare(height=height, round=round_number):
                return [self.core.own_timeout(height, round_number, lock=None)]
        return []

    def forge(self, name: str) -> Message | None:
        """Make the forgery `name`; return None if this node cannot make it now."""
        core, work, random = self.core, self.core.work, self.random
        match name:
            case "ticket-never-drawn":
                return self.lies("false-ticket", self._entry(work.height))[0]
            case "vote-in-anothers-name" if others := [node for node, _ in work.senate.owners if node != core.me]:
                vote = core.own_vote(Prepare, work.height, work.round, random.choice(self.hashes() or [ZERO_HASH]))
                return replace(vote, sender=random.choice(others))
            case "lock-of-one":
                return self._timeout_with_own_lock(work.height, work.round, random.bytes(32))
            case "final-by-itself" if core.stake:  # this node has stake, so it may direct a block
                next_seed_lot = core.signer.draw(core.statements.seed_alpha(work.height, work.seed))
                # Build the block with the false senate already in its header, so that `_self_certified` keeps its hash:
                # peers ask this node's chain for the block's transactions that they lack.
                root = core.statements.senate_root(((core.me, core.parameters.seats),))
                ticket = self._entry(work.height).ticket.signature
                extra = Extra(core.me, work.seed, ticket, next_seed_lot, root).encode()
                draft = Draft(work.parent.timestamp, beneficiary=random.bytes(20), extra_data=extra)
                try:
                    block = core.chain.build(work.parent, draft)
                except Misuse:
                    return None  # the state of the parent is not available
                return self._self_certified(block.header, block)
        return None

    def _entry(self, height: int) -> Entry:
        """Draw this node's ticket for `height` with the current seed."""
        core, seed = self.core, self.core.work.seed
        alpha = core.statements.ticket_alpha(height, seed)
        return Entry(height, seed, core.me, Lot(core.me, alpha, core.signer.draw(alpha)))

    def junk(self) -> Message:
        """Return a well-formed but useless message, for spam. `FAR` is a number beyond any honest one."""
        core, work, random = self.core, self.core.work, self.random
        height = random.choice((work.height, work.height + 1, random.below(FAR)))
        round_number = random.choice((work.round, work.round + 1, random.below(FAR)))
        match random.below(4):
            case 0:
                return core.own_timeout(height, round_number, lock=None)
            case 1:
                return self._entry(height)
            case 2:
                return core.own_vote(Prepare, height, round_number, random.bytes(32))
            case _:
                return core.own_vote(Commit, height, round_number, random.bytes(32))


def _with_extra(header: Header, **fields: bytes) -> Header:
    return replace(header, extra_data=read_extra(header)._replace(**fields).encode())


def _forge_winning_lot(lot: bytes) -> bytes:
    """Replace the lot's output, its last 64 bytes, by one that beats every other. Its proof no longer fits."""
    return lot[:-64] + b"\xff" * 64


ADVERSARY = SenateAdversary  # the name that `find_adversary` looks up
