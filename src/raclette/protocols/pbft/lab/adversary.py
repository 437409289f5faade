"""Byzantine behaviours of a PBFT replica, which signs with its own key only.

They are the parts of published attacks: votes for another block, view or height (Castro & Liskov 1999, section 4),
omitted, outdated or false certificates in a VIEW-CHANGE, a NEW-VIEW from chosen or too few VIEW-CHANGEs (4.4), and
small changes of single fields (Winter et al., "Randomized Testing of Byzantine Fault Tolerant Algorithms", OOPSLA 2023:
bounded mutations find what arbitrary ones miss).

The replica's engine runs unmodified, and tests select a behaviour by name. To add one, list its name and handle it:

- A *lie* replaces a message that the engine sends: `LIES` and `lies`, which leaves generic ones to the base class.
- A *retort* answers a received message: `RETORTS` and `retorts`.
- A *forgery* is made on request: `REFUSED` or `ACCEPTED`, and `forge`.

This PBFT orders a chain of blocks, so sequence numbers are heights. A VIEW-CHANGE shows only its sender's prepared
certificate of highest *rank*, (view, height). The highest in a NEW-VIEW names the view's *base*, its starting block.

A *claim* is a signature with its author and digest, and a message's `proof` lists the claims to verify. *Seats* are
voting weight. `FAR` is a number beyond any honest view or height.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.lightchain import moved
from raclette.engine.message import Message
from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import ZERO_HASH
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.messages import (
    CheckpointVote,
    Committed,
    NewView,
    Prepare,
    PrePrepare,
    Status,
    ViewChange,
    Vote,
)
from raclette.protocols.pbft.quorum import Certificate
from raclette.protocols.pbft.views import choose_base
from raclette.sim.harness.adversary import FAR, CommitteeAdversary, below, keep, rival_block

# Limit of the recorded prepared certificates; a short run of engines alone stays below it.
CERTIFICATES_MAX = 1_024
_VOTES = ("prepare", "commit")
# Name of each lie -> the kinds of messages that it can replace.
LIES: Mapping[str, Sequence[str]] = {
    "other-block": ("pre-prepare", *_VOTES),
    "other-parent": ("pre-prepare",),
    "false-root": ("pre-prepare",),
    "wrong-time": ("pre-prepare",),
    "foreign-author": ("pre-prepare",),
    "thin-certificate": ("committed",),
    "other-view": _VOTES,
    "other-height": _VOTES,
    "both-blocks": ("pre-prepare", *_VOTES),
    "repeat": ("prepare", "commit", "checkpoint", "view-change"),
    "other-digest": ("checkpoint",),
    "far-checkpoint": ("checkpoint",),
    "forgotten-prepared": ("view-change",),
    "old-prepared": ("view-change",),
    "wrong-prepared": ("view-change",),
    "own-prepared": ("view-change",),
    "later-view": ("view-change",),
    "chosen-quorum": ("new-view",),
    "small-quorum": ("new-view",),
    "repeated-quorum": ("new-view",),
    "ahead": ("status",),
}


class PbftAdversary(CommitteeAdversary[Core]):
    """Adversary of a PBFT replica. Besides `random`, it inherits:

    - `me`: this replica's number in the committee.
    - `core`: the engine's state. `final` is its last final header, `low` the low watermark, and `parameters.window` the
      distance to the high one. Its `own_*` methods sign with our key, whichever sender their argument `me` names.
    - `changed`: copy a message with other fields, and pass it through `signed`.
    - `remember`: store into a dict, and evict the oldest beyond `capacity`. `hashes`: the block hashes seen recently.
    - `smallest_quorum`: the numbers of the fewest replicas that are a quorum.
    """

    LIES = LIES
    RETORTS = ("eager-commit", "echo-vote", "lonely-commit", "second-new-view")
    # Forgeries that fail the receiver's checks of format and signatures; those in `ACCEPTED` reach its engine.
    REFUSED = (
        "too-few-signers",
        "own-signature-alone",
        "final-by-itself",
        "borrowed-certificate",
        "foreign-signer",
        "self-signed-certificate",
        "relabelled-certificate",
        "vote-in-anothers-name",
        "certificate-of-another-height",
        "new-view-in-others-names",
    )
    ACCEPTED = (
        "hides-what-it-prepared",
        "stale-certificate",
        "far-view-change",
        "new-view-from-itself",
        "new-view-of-other-views",
        "invented-checkpoint",
        "boast",
        "vote-of-a-far-view",
    )
    # For the base class: the messages that propose a block, and the kinds of votes in the order of casting.
    PROPOSALS = (PrePrepare,)
    votes = (*_VOTES, "checkpoint", "view-change")

    def prepare(self) -> None:
        """Create the memory of earlier messages. The constructor calls this; it is unrelated to PBFT's PREPARE."""
        super().prepare()
        # View -> sender -> VIEW-CHANGE, including those that the engine has dropped.
        self.changes: dict[int, dict[int, ViewChange]] = {}
        # Ordered sets of the prepared and the checkpoint certificates seen, oldest first.
        self.certificates: dict[Certificate, None] = {}
        self.checkpoints: dict[Certificate, None] = {}

    # --- memory -------------------------------------------------------------------------------------------------------

    def overhear(self, message: Message) -> None:
        """Keep a message's block hash, VIEW-CHANGEs and certificates as material for later lies."""
        if isinstance(message, Vote | PrePrepare):
            self.note_block(message)  # for `hashes`
        elif isinstance(message, ViewChange):
            self.remember(self.changes, message.view, {**self.changes.get(message.view, {}), message.sender: message})
            self._note_certificates(message)
        elif isinstance(message, NewView):
            for change in message.view_changes:
                self.overhear(change)

    def intercept(self, message: Message) -> bool:
        """Record the engine's own certificates before it sends a message, and let any message be replaced."""
        self._note_certificates(self.core)
        return True

    def _note_certificates(self, holder: ViewChange | Core) -> None:
        if holder.prepared is not None:
            keep(self.certificates, holder.prepared, None, most=CERTIFICATES_MAX)  # evicts the oldest
        if holder.checkpoint is not None:
            self.remember(self.checkpoints, holder.checkpoint, None)

    def _recent_prepared(self) -> list[Certificate]:
        """Return the last `capacity` prepared certificates; `capacity` is the size of the base class's memories."""
        return list(self.certificates)[-self.capacity :]

    def _prepared_by_rank(self) -> list[Certificate]:
        """Return the first prepared certificate of each rank, the engine's own included, in ascending order."""
        self._note_certificates(self.core)
        oldest_by_rank = {known.rank: known for known in reversed(self.certificates)}  # older ones overwrite newer ones
        return sorted(oldest_by_rank.values(), key=_rank_of)

    def _changes_for(self, message: NewView) -> dict[int, ViewChange]:
        """Return all known VIEW-CHANGEs for the view of a NEW-VIEW, by sender."""
        return {change.sender: change for change in message.view_changes} | self.changes.get(message.view, {})

    # --- signing ------------------------------------------------------------------------------------------------------

    def signed(self, message: Message) -> Message:
        """Return the message, signed anew with this replica's key."""
        core = self.core
        match message:
            case Vote(view, height, block_hash):
                sign = core.own_prepare if isinstance(message, Prepare) else core.own_commit
                return sign(view, height, block_hash, self.me)
            case CheckpointVote(height, block_hash):
                return core.own_checkpoint(height, block_hash, self.me)
            case PrePrepare():
                return self._proposal(message.view, message.header, message.block)
            case ViewChange(view, checkpoint, prepared):
                return core.own_view_change(view, checkpoint, prepared, self.me)
            case NewView(view, changes):
                return core.own_new_view(view, changes)
        return message

    def _proposal(self, view: int, header: Header, block: Block | None) -> PrePrepare:
        """Sign a PRE-PREPARE, which consists of the primary's PREPARE and the block."""
        return PrePrepare.of(self.core.own_prepare(view, header.number, header.hash, self.me), header, block)

    def _new_view(self, view: int, changes: Iterable[ViewChange]) -> NewView:
        return self.core.own_new_view(view, tuple(sorted(changes, key=lambda change: change.sender)))

    def _self_certified(self, header: Header, block: Block | None) -> Committed:
        """Announce a block as final with only this replica's COMMIT."""
        commit = self.core.own_commit(self.core.view, header.number, header.hash, self.me)
        certificate = self.core.codec.encode_finality(commit.statement, (commit.signed,), descendants=())
        return Committed(header, certificate, proof=(commit.claim,), block=block)

    def _forge_prepared(self, name: str, view: int, height: int) -> Certificate:
        """Forge a certificate for an invented block, with our own signature in place of every signer's.

        It names a quorum, unless `name` is "own-signature-alone", "too-few-signers" or "foreign-signer" (a non-member).
        """
        vote = self.core.own_prepare(view, height, self.random.bytes(32), self.me)
        return Certificate(vote.statement, self.false_votes(name, vote.claim.signature))

    # --- replacements of own messages ---------------------------------------------------------------------------------

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        """Return the messages that the lie `name` sends in place of `message`."""
        core, random = self.core, self.random
        match name, message:
            case _, Committed():  # "thin-certificate"
                return [self._self_certified(message.header, message.block)]
            case _, ViewChange():
                self.overhear(message)
                return [self._forge_view_change(name, message)] * (3 if name == "repeat" else 1)
            case _, NewView():
                return [self._forge_new_view(name, message)]
            case "other-parent", PrePrepare(block=Block() as block):
                return [self._on_other_parent(message, block)]
            case "other-view", Vote():
                return [self.changed(message, view=max(0, message.view + random.choice((-1, 1))))]
            case "other-digest", CheckpointVote():
                return super().lies("other-block", message)
            case "far-checkpoint", CheckpointVote():
                ahead = message.height + core.parameters.checkpoint_interval * random.between(1, 3)
                return [message, self.changed(message, height=ahead, block_hash=ZERO_HASH)]
            case "ahead", Status():
                return [replace(message, active=True, final=message.final + 1_000, tip=message.tip + 1_000)]
        return super().lies(name, message)

    def false_header(self, name: str, header: Header) -> Header:
        if name == "foreign-author":  # `extra_data` holds the proposer's node id
            return replace(header, extra_data=self.random.choice(self.core.committee.ids))
        return super().false_header(name, header)

    def _on_other_parent(self, proposal: PrePrepare, block: Block) -> Message:
        """Move the proposal onto a known rival of its parent, or an ancestor up to three below."""
        chain = self.core.chain
        parent = chain.header(proposal.header.parent_hash)
        if parent is None:
            return proposal
        known = [chain.header(rival) for rival in self.hashes(parent.number) if rival != parent.hash]
        rivals = [header for header in known if header is not None]
        parent = self.random.choice(rivals) if rivals else below(chain, parent, self.random.between(1, 3))
        return self.with_header(proposal, moved(proposal.header, parent, block.transactions))

    def _forge_view_change(self, name: str, change: ViewChange) -> Message:
        """Return the VIEW-CHANGE as the lie `name` alters it; with the same content if no case applies."""
        view, prepared, random = change.view, change.prepared, self.random
        match name:
            case "forgotten-prepared":
                return self.changed(change, checkpoint=None, prepared=None)
            case "old-prepared":
                prepared = random.choice(known) if (known := self._prepared_by_rank()) else None
            case "wrong-prepared" if prepared is not None:
                # Claim a higher rank than the signatures cover. Receivers must ignore only this VIEW-CHANGE (4.4).
                statement = prepared.statement._replace(view=max(0, view - 1), height=prepared.height + 1)
                prepared = Certificate(statement, prepared.votes)
            case "own-prepared":
                height = self.core.final.number + random.between(1, 8)
                prepared = self._forge_prepared("own-signature-alone", view - 1, height)
            case "later-view":
                view += random.choice((1, 2, 1_000_000))
        return self.changed(change, view=view, prepared=prepared)

    def _forge_new_view(self, name: str, message: NewView) -> NewView:
        """Return a NEW-VIEW whose own VIEW-CHANGE hides all certificates: alone, repeated, or in a random quorum."""
        own = self.core.own_view_change(message.view, checkpoint=None, prepared=None, me=self.me)
        if name == "small-quorum":
            return self._new_view(message.view, [own])
        if name != "chosen-quorum":  # "repeated-quorum"
            return self._new_view(message.view, [own] * len(self.smallest_quorum()))
        others = [change for change in self._changes_for(message).values() if change.sender != self.me]
        return self._new_view(message.view, self._until_quorum([own, *self.random.sample(others, len(others))]))

    def _until_quorum(self, changes: Sequence[ViewChange]) -> Sequence[ViewChange]:
        """Return the first VIEW-CHANGEs whose senders have a quorum of seats; all if they have none."""
        committee, seats = self.core.committee, 0
        for count, change in enumerate(changes, 1):
            seats += committee.weights[change.sender]
            if seats >= committee.quorum:
                return changes[:count]
        return changes

    def steps(self, message: Message) -> Mapping[str, Sequence[Any]]:
        """Return the fields of which the base class's `mutate` changes one; it ignores those that the message lacks.

        With `()`, a number moves by 1, a bool flips, and a tuple loses or repeats an entry. Otherwise a number moves by
        the listed step, and a hash or certificate becomes a listed value. A primary's message moves by a whole rotation
        of views, so that this replica still leads (if each has one seat).
        """
        core = self.core
        return {
            **dict.fromkeys(("view_changes", "active", "final", "tip", "low"), ()),
            "view": (core.committee.size,) if isinstance(message, PrePrepare | NewView) else (),
            "height": (core.parameters.checkpoint_interval,) if isinstance(message, CheckpointVote) else (),
            "block_hash": self.hashes(),
            "checkpoint": (None, *self.checkpoints),
            "prepared": (None, *self._recent_prepared()),
        }

    def rival_block(self, header: Header, rivals: dict[bytes, Any]) -> Block | None:
        """Build a valid block that conflicts with `header`; None if that fails or it would have no transactions.

        `rivals` caches the rival's header by the original's hash.
        """
        return rival_block(self.core.chain, header, rivals, empty=False)

    def with_other_proof(self, message: Message) -> Message | None:
        """Give a VIEW-CHANGE an older certificate or none, or build a NEW-VIEW from another quorum."""
        random = self.random
        if isinstance(message, ViewChange) and self.is_own(message):
            prepared = random.choice([None, *(known for known in self._recent_prepared() if known.view < message.view)])
            return self.changed(message, prepared=prepared, checkpoint=random.choice([None, *self.checkpoints]))
        if isinstance(message, NewView) and self.is_own(message):
            known = [change for _, change in sorted(self._changes_for(message).items())]
            return self._new_view(message.view, self._until_quorum(random.sample(known, len(known))))
        return None

    # --- additional messages ------------------------------------------------------------------------------------------

    def retorts(self, name: str, message: Message) -> Sequence[Message]:
        core = self.core
        match name, message:
            case "eager-commit", PrePrepare(view, header):
                return [sign(view, header.number, header.hash, self.me) for sign in (core.own_prepare, core.own_commit)]
            case "second-new-view", Vote() if core.is_primary and core.new_view is not None:
                return [self._second_new_view(core.new_view)]
            case "echo-vote", Vote():
                return [self.signed(message)]
            case "lonely-commit", PrePrepare(header=header, block=block):
                return [self._self_certified(header, block)]
        return []

    def _second_new_view(self, first: NewView) -> NewView:
        """Build a second NEW-VIEW (4.4: a view has one) whose quorum yields another base than the first, if possible.

        It tries the lowest- and highest-ranked VIEW-CHANGEs, with and without this replica's own certificate.
        """
        core, view = self.core, first.view
        others = [change for change in self._changes_for(first).values() if change.sender != self.me]
        others.sort(key=lambda change: _rank_of(change.prepared))
        best = max((known for known in self._prepared_by_rank() if known.view < view), key=_rank_of, default=None)
        genesis = core.chain.genesis  # given to `choose_base` as the final block, so that only the certificates decide
        first_base = choose_base(first.view_changes, genesis)[:2]  # its height and hash
        quorums = [
            self._until_quorum([core.own_view_change(view, checkpoint=None, prepared=prepared, me=self.me), *chosen])
            for prepared in (None, best)
            for chosen in (others, others[::-1])
        ]
        different = [changes for changes in quorums if choose_base(changes, genesis)[:2] != first_base]
        return self._new_view(view, self.random.choice(different or quorums))

    def forge(self, name: str) -> Message | None:
        """Make the forgery `name`; return None if the material for it has not been seen yet."""
        core, me, random = self.core, self.me, self.random
        view, final, quorum, window = core.view, core.final, self.smallest_quorum(), core.parameters.window
        # Our next view as primary. If each replica has one seat, the primary of view v is v % size.
        own_view = view + 1 + (me - view - 1) % core.committee.size
        match name:
            case "too-few-signers" | "own-signature-alone" | "foreign-signer":
                return self._view_change_with(self._forge_prepared(name, view, final.number + 1))
            case "self-signed-certificate":
                return self._view_change_with(self._forge_prepared(name, view, final.number + 1 + random.below(window)))
            case "relabelled-certificate" if core.prepared is not None:
                genuine = core.prepared.statement
                relabelled = random.choice(
                    (genuine._replace(view=genuine.view + 1), genuine._replace(height=genuine.height + 1))
                )
                return self._view_change_with(Certificate(relabelled, core.prepared.votes))
            case "final-by-itself" | "borrowed-certificate":
                return self._forge_committed(name)
            case "vote-in-anothers-name":
                other = self.draw_other_member()
                return core.own_prepare(
                    view, final.number + 1, random.choice(self.hashes() or [random.bytes(32)]), other
                )
            case "certificate-of-another-height" if certificate := core.chain.certificate(final.parent_hash):
                return Committed(final, certificate, proof=())
            case "new-view-in-others-names":
                # Each VIEW-CHANGE names a member of the quorum as its sender, but has our signature.
                forged = (core.own_view_change(own_view, checkpoint=None, prepared=None, me=other) for other in quorum)
                return self._new_view(own_view, forged)
            case "hides-what-it-prepared":
                return core.own_view_change(view + 1, core.checkpoint, prepared=None, me=me)
            case "stale-certificate" if old := [known for known in self._recent_prepared() if known != core.prepared]:
                prepared = random.choice(old)
                checkpoint = random.choice(tuple(self.checkpoints)) if self.checkpoints else None
                return core.own_view_change(max(view, prepared.view) + 1, checkpoint, prepared, me)
            case "far-view-change":
                return core.own_view_change(view + FAR, core.checkpoint, core.prepared, me)
            case "new-view-from-itself":
                own = core.own_view_change(own_view, core.checkpoint, prepared=None, me=me)
                return self._new_view(own_view, [own] * random.choice((1, len(quorum))))
            case "new-view-of-other-views" if self.changes:
                latest = {sender: change for known in self.changes.values() for sender, change in known.items()}
                return self._new_view(own_view, self._until_quorum([latest[sender] for sender in sorted(latest)]))
            case "invented-checkpoint":
                interval = core.parameters.checkpoint_interval
                # One of the next four checkpoint heights.
                height = core.low - core.low % interval + interval * (1 + random.below(4))
                return core.own_checkpoint(height, random.bytes(32), me)
            case "boast":  # a STATUS that overstates this replica's progress
                lead = random.choice((1, 10, FAR))
                active = random.chance(1, 2)  # whether it claims to have entered that view
                height = final.number + lead
                return Status(view + lead, active, final=height, tip=height, low=core.low)
            case "vote-of-a-far-view":
                height = final.number + 1 + random.below(window)
                sign = core.own_commit if random.chance(1, 2) else core.own_prepare
                return sign(view + FAR, height, random.bytes(32), me)
        return None

    def _view_change_with(self, prepared: Certificate) -> ViewChange:
        """Put a certificate, whose signers need not exist, into a validly signed VIEW-CHANGE for the next view."""
        core = self.core
        view = max(core.view, prepared.view) + 1
        claim = core.sign(core.committee.view_change_digest(core.codec.view_change_content(view, None, prepared)))
        return ViewChange(view, checkpoint=None, prepared=prepared, sender=self.me, claim=claim, proof=())

    def _forge_committed(self, name: str) -> Committed | None:
        """Announce an own block as final: by one COMMIT, or by the certificate of a block that poses as its child."""
        core, final = self.core, self.core.final
        try:
            block = core.chain.build(final, Draft(final.timestamp, self.random.bytes(20), extra_data=core.node_id))
        except Misuse:
            return None  # the state of the final block is not available
        if name == "final-by-itself":
            return self._self_certified(block.header, block)
        if not (real_certificate := core.chain.certificate(final.hash)):
            return None
        # A certificate may prove a block final through its descendants. List `final` as one, though it is the parent.
        proof = core.codec.decode_finality(final, real_certificate)
        certificate = core.codec.encode_finality(proof.statement, proof.votes, (final, *proof.descendants))
        return Committed(block.header, certificate, proof=(), block=block)

    def junk(self) -> Message:
        """Return a well-formed but useless message, for spam."""
        core, random = self.core, self.random
        view = random.choice((core.view, core.view + 1 + random.below(100), random.below(FAR)))
        height = random.choice((core.final.number + 1 + random.below(core.parameters.window), random.below(FAR)))
        block_hash = random.bytes(32)
        if view == core.view and height <= core.final.number + core.parameters.window:
            height += FAR  # a real vote would follow here, and the two would get the spammer convicted
        match random.below(6) if self.has_vote else 3:  # a non-member can send only case 3, the unsigned STATUS
            case 0:
                return core.own_commit(view, height, block_hash, self.me)
            case 1:
                return core.own_checkpoint(height - height % core.parameters.checkpoint_interval, block_hash, self.me)
            case 2:
                header = Header(
                    parent_hash=block_hash, number=height, timestamp=core.final.timestamp, extra_data=core.node_id
                )
                # Use a nearby view that we lead, if each replica has one seat.
                return self._proposal(view - view % core.committee.size + self.me, header, Block(header, ()))
            case 3:
                return Status(view, active=True, final=height, tip=height, low=height)
            case 4:
                return core.own_view_change(view + 1, core.checkpoint, core.prepared, self.me)
        return core.own_prepare(view, height, block_hash, self.me)


def _rank_of(certificate: Certificate | None) -> tuple[int, int]:
    return (-1, -1) if certificate is None else certificate.rank  # a missing certificate ranks lowest


ADVERSARY = PbftAdversary
