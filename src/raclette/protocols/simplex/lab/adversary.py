"""Byzantine behaviours of a Simplex replica, which signs with its own key only.

Simplex runs in *iterations*, each with a leader that proposes a block. There are three kinds of `Vote`:

- "vote" (phase `NOTARIZED`) supports the block, and "dummy" (`DUMMY`) skips the iteration after a timeout. A quorum of
  either is a *notarization*, which ends the iteration. A proposal carries earlier notarizations as its *proofs*.
- "finalize" (`FINALIZED`) follows a block's notarization, unless the replica voted dummy. A quorum makes it final.

The behaviours are the cases that the proof in Chan & Pass 2023, section 3 must cover: two blocks in one iteration,
votes for all of them, a dummy vote beside a finalize, a proposal that skips a notarized block, messages for other
iterations; also false certificates, and small changes of single fields (Winter et al., OOPSLA 2023).

The replica's engine runs unmodified. A *lie* replaces a message that it sends, a *retort* answers a received message,
and a *forgery* is made on request. The base class supplies `changed` (copy a message with other fields and sign it),
`with_block` and `with_header` (the same for a proposal), `remember` (store in a bounded dictionary), `hashes` (the
block hashes that `note_block` recorded), `core` (the engine's state) and `me` (this replica's number).

A *claim* is a signature with its author and digest. A `Status` has three iterations: the current one, that of the last
`final` block, and the first later one without a certificate (`gap`).
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.lightchain import moved
from raclette.engine.message import Message
from raclette.protocols.simplex.core import Core
from raclette.protocols.simplex.messages import Finalized, Notarized, Proposal, Status, Vote
from raclette.protocols.simplex.statements import DUMMY_HASH, Certificate, Phase, extra_data, iteration_of
from raclette.sim.harness.adversary import FAR, CommitteeAdversary, Position, below

_VOTES = ("vote", "finalize")  # the kinds that name a real block
# Name of each lie -> the kinds of messages that it can replace. The base class implements those that `lies` omits.
LIES: Mapping[str, Sequence[str]] = {
    "other-block": ("proposal", *_VOTES),
    "both-blocks": ("proposal", *_VOTES),
    "other-parent": ("proposal",),
    "over-notarized": ("proposal",),
    "no-proofs": ("proposal",),
    "old-proofs": ("proposal",),
    "false-root": ("proposal",),
    "wrong-time": ("proposal",),
    "foreign-author": ("proposal",),
    "other-iteration": (*_VOTES, "dummy"),
    "dummy-too": ("vote", "finalize"),
    "finalize-too": ("vote", "dummy"),
    "repeat": (*_VOTES, "dummy", "notarization"),
    "old-notarization": ("notarization",),
    "thin-certificate": ("finalized",),
    "ahead": ("status",),
    "behind": ("status",),
}


class SimplexAdversary(CommitteeAdversary[Core]):
    """Adversary of a Simplex replica."""

    LIES = LIES
    RETORTS = ("echo-vote", "eager-finalize", "eager-dummy")
    # Forgeries that fail the receiver's checks of format and signatures; those in `ACCEPTED` reach its engine.
    REFUSED = (
        "own-signature-alone",
        "foreign-signer",
        "self-signed-certificate",
        "relabelled-certificate",
        "vote-in-anothers-name",
        "certificate-of-another-height",
    )
    ACCEPTED = ("stale-certificate", "finalizes-too-early", "gives-up", "boast", "vote-of-a-far-iteration")
    PROPOSALS = (Proposal,)
    UNKNOWN_HASH = b"\x01" * 32  # for false votes if no other block is known; zeros would name the dummy block
    votes = ("vote", "dummy", "finalize")  # for `sim.liars.withhold_votes`, in the order of casting

    def prepare(self) -> None:
        """Initialise the adversary's memory of earlier messages."""
        super().prepare()
        self.certificates: dict[Certificate, None] = {}  # ordered set of the notarizations seen, oldest first

    def overhear(self, message: Message) -> None:
        if isinstance(message, Proposal):
            self.note_block(message)
            for certificate in message.certificates:
                self.remember(self.certificates, certificate, None)
        elif isinstance(message, Vote) and message.phase is not Phase.DUMMY:
            self.note_block(message)
        elif isinstance(message, Notarized):
            self.remember(self.certificates, message.certificate, None)

    def position_of(self, message: Any) -> Position:
        """Use the iteration as the height, so that `hashes(iteration)` returns that iteration's blocks."""
        return Position(message.kind, view=0, height=getattr(message, "iteration", 0))

    # --- signing ------------------------------------------------------------------------------------------------------

    def signed(self, message: Message) -> Message:
        """Return the message, signed anew with this replica's key."""
        if isinstance(message, Vote):
            return self._sign_vote(message.phase, message.iteration, message.block_hash)
        if isinstance(message, Proposal):
            return self._sign_proposal(message.header, message.block, message.certificates)
        return message

    def _sign_vote(self, phase: Phase, iteration: int, block_hash: bytes = DUMMY_HASH) -> Vote:
        return self.core.own_vote(phase, iteration, DUMMY_HASH if phase is Phase.DUMMY else block_hash, self.me)

    def _sign_proposal(self, header: Header, block: Block | None, certificates: tuple[Certificate, ...]) -> Message:
        vote = self._sign_vote(Phase.NOTARIZED, iteration_of(header), header.hash)
        proposal = self.core.codec.make_proposal(header, vote.claim.signature, certificates)
        return proposal if block is None else proposal.with_block(block)

    # --- replacements of own messages ---------------------------------------------------------------------------------

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        """Return the messages that the lie `name` sends in place of `message`."""
        codec, random = self.core.codec, self.random
        match name, message:
            case "other-parent" | "over-notarized", Proposal(block=Block() as block):
                return [self._on_other_parent(message, block, sideways=name == "other-parent")]
            case "no-proofs" | "old-proofs", Proposal(block=Block() as block):
                shown = tuple(self.certificates)[:3] if name == "old-proofs" else ()
                return [self.with_block(replace(message, certificates=shown), block)]
            case "other-iteration", Vote():
                return [self.changed(message, iteration=max(1, message.iteration + random.choice((-1, 1, 2, 1_000))))]
            case "dummy-too", Vote():
                return [self._sign_vote(Phase.DUMMY, message.iteration), message]
            case "finalize-too", Vote(iteration=iteration):
                return [
                    message,
                    *(self._sign_vote(Phase.FINALIZED, iteration, known) for known in self.hashes(iteration)),
                ]
            case "old-notarization", Notarized():
                return [codec.make_notarized(random.choice([*self.certificates, message.certificate]))]
            case _, Finalized(header=header):  # "thin-certificate": only this replica's signature
                claim = self._sign_vote(Phase.FINALIZED, iteration_of(header), header.hash).claim
                certificate = codec.encode_finality(((self.me, claim.signature),), ())
                return [Finalized(header, certificate, (claim,), message.block)]
            case "ahead", Status():
                return [Status(message.iteration + 1_000, message.final + 1_000, message.gap + 1_000)]
            case "behind", Status():
                return [replace(message, final=0)]
        return super().lies(name, message)

    def false_header(self, name: str, header: Header) -> Header:
        """Alter a proposed header for the base class's `lies`; "foreign-author" names a random member as its author."""
        if name == "foreign-author":
            author = self.random.choice(self.core.committee.ids)
            return replace(header, extra_data=extra_data(author, iteration_of(header)))
        return super().false_header(name, header)

    def _on_other_parent(self, proposal: Proposal, block: Block, *, sideways: bool) -> Message:
        """Move the proposal onto another parent, and attach the last eight notarizations seen.

        With `sideways` that is any other known block of an earlier iteration, if there is one. Otherwise it is an
        ancestor of the parent, not below the final block; or, failing that, one up to three blocks below the parent.
        """
        chain = self.core.chain
        parent = chain.header(proposal.header.parent_hash)
        if parent is None:
            return proposal
        known = [chain.header(rival) for rival in self.hashes() if rival != parent.hash]
        rivals = [header for header in known if header is not None and iteration_of(header) < proposal.iteration]
        unfinal = self.core.path_from_final(parent) or []  # the blocks above the final one, ending with `parent`
        if sideways and rivals:
            parent = self.random.choice(rivals)
        elif unfinal:
            parent = self.random.choice([self.core.final, *unfinal[:-1]])
        else:
            parent = below(chain, parent, self.random.between(1, 3))
        shown = replace(proposal, certificates=tuple(self.certificates)[-8:])
        return self.with_header(shown, moved(proposal.header, parent, block.transactions))

    def steps(self, message: Message) -> Mapping[str, Sequence[Any]]:
        """Map mutable fields to other values. With `()`, a number moves by 1, a tuple drops or repeats an item."""
        hashes = () if message.kind == "dummy" else self.hashes()
        return {"iteration": (), "final": (), "gap": (), "certificates": (), "block_hash": hashes}

    def rival(self, message: Any, rivals: dict[bytes, Any]) -> Message | None:
        """Return a message that conflicts with an own one; for a dummy vote, FINALIZE of a block of its iteration."""
        if message.kind != "dummy" or not self.is_own(message):
            return super().rival(message, rivals)  # `rivals`: block hash -> competing header, shared by all liars
        slot = self.core.slots.get(message.iteration)  # the votes received in that iteration
        voted = list(slot.votes[Phase.NOTARIZED].values()) if slot is not None else []
        return self._sign_vote(Phase.FINALIZED, message.iteration, voted[0].block_hash) if voted else None

    def with_other_proof(self, message: Message) -> Message | None:
        """Replace a proposal's notarizations by old ones, or none."""
        if not isinstance(message, Proposal) or not self.is_own(message):
            return None
        old = tuple(self.certificates)
        return self.changed(message, certificates=self.random.choice(((), old[:4], old[-4:])))

    # --- additional messages ------------------------------------------------------------------------------------------

    def retorts(self, name: str, message: Message) -> Sequence[Message]:
        """Answer another replica's vote or proposal with an own vote in that iteration; `name` selects the phase."""
        vote = message.vote if isinstance(message, Proposal) else message
        if not isinstance(vote, Vote) or vote.sender == self.me:
            return []
        if name == "eager-dummy":
            return [self._sign_vote(Phase.DUMMY, vote.iteration)]
        phase = Phase.NOTARIZED if name == "echo-vote" else Phase.FINALIZED
        return [] if vote.phase is Phase.DUMMY else [self._sign_vote(phase, vote.iteration, vote.block_hash)]

    def forge(self, name: str) -> Message | None:
        """Make the forgery `name`; return None if the material for it has not been seen yet."""
        core, random = self.core, self.random
        iteration = core.iteration
        match name:
            case "own-signature-alone" | "foreign-signer" | "self-signed-certificate":
                vote = self._sign_vote(random.choice(tuple(Phase)), iteration, random.bytes(32))
                # `name` selects the alleged signers, which all get this replica's signature.
                votes = self.false_votes(name, vote.claim.signature)
                # `proof`, the certificate's claims, is not sent: the receiver derives it when it decodes.
                return Notarized(Certificate(vote.phase, iteration, vote.block_hash, votes), proof=())
            case "relabelled-certificate" if old := [one for one in self.certificates if one.phase is Phase.NOTARIZED]:
                genuine = random.choice(old)
                relabelled = (
                    genuine._replace(iteration=genuine.iteration + 1),
                    genuine._replace(phase=Phase.FINALIZED),
                )
                return Notarized(random.choice(relabelled), proof=())
            case "vote-in-anothers-name":
                return core.own_vote(Phase.FINALIZED, iteration, random.bytes(32), self.draw_other_member())
            # The final block, with the certificate of its parent.
            case "certificate-of-another-height" if certificate := core.chain.certificate(core.final.parent_hash):
                return Finalized(core.final, certificate, ())
            case "stale-certificate" if self.certificates:
                return core.codec.make_notarized(random.choice(tuple(self.certificates)))
            case "finalizes-too-early" if hashes := self.hashes():
                return self._sign_vote(Phase.FINALIZED, iteration, hashes[-1])
            case "gives-up":  # a dummy vote in an iteration near the current one that is not final yet
                recent = max(core.final_iteration + 1, iteration - random.below(3))
                return self._sign_vote(Phase.DUMMY, recent + random.choice((0, 0, 1)))
            case "boast":  # a STATUS that overstates this replica's progress
                lead = random.choice((1, 10, FAR))
                return Status(iteration + lead, core.final_iteration + lead, iteration + lead)
            case "vote-of-a-far-iteration":
                return self._sign_vote(Phase.NOTARIZED, iteration + FAR, random.bytes(32))
        return None

    def junk(self) -> Message:
        """Return a well-formed but useless message, for spam. `FAR` is a number beyond any honest one."""
        core, random = self.core, self.random
        iteration = random.choice((core.iteration, core.iteration + 1 + random.below(100), 1 + random.below(FAR)))
        if not self.has_vote or random.chance(1, 5):
            return Status(iteration, iteration, iteration)
        if random.chance(1, 4):
            # A nearby iteration above 0, which this replica leads if each replica has one seat.
            own_iteration = (iteration - iteration % core.committee.size + self.me) or core.committee.size
            extra = extra_data(core.node_id, own_iteration)
            header = Header(random.bytes(32), core.final.number + 1, core.final.timestamp, extra_data=extra)
            return self._sign_proposal(header, Block(header, ()), ())
        return self._sign_vote(random.choice(tuple(Phase)), iteration, random.bytes(32))


ADVERSARY = SimplexAdversary
