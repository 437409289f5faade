"""Forged PBFT messages: invalid or stale certificates, and votes in other replicas' names.

Those in `REFUSED` fail the format or signature checks (too few or foreign signers, another replica's name), which
exposes their sender. Those in `BELIEVED` have only valid signatures and reach the engine. A repeated signer cannot be
forged, since signers are a bit field on the wire.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, TypeAlias

from raclette.chain.block import Block
from raclette.engine.contract import Draft
from raclette.engine.message import Message
from raclette.primitives.errors import Misuse
from raclette.primitives.randomness import Random
from raclette.protocols.pbft.lab.signing import final_by_one
from raclette.protocols.pbft.messages import Committed, Status, ViewChange
from raclette.protocols.pbft.quorum import Certificate
from raclette.sim.liars.forging.contract import Forged
from raclette.sim.liars.forging.craft import FAR, forged

if TYPE_CHECKING:
    from raclette.protocols.pbft.lab.forger import PbftForger

Maker: TypeAlias = Callable[["PbftForger", int, Random], Forged | None]


def _said(forger: "PbftForger", what: str, message: Message, *, refused: bool) -> Forged:
    return forged(forger.node, what, message, refused=refused)


def _certified(forger: "PbftForger", what: str, prepared: Certificate) -> Forged:
    """Wrap the certificate in a validly signed VIEW-CHANGE for the next view."""
    core = forger.core
    view = max(core.view, prepared.view) + 1
    claim = core.sign(core.committee.view_change_digest(core.codec.view_change_content(view, None, prepared)))
    change = ViewChange(view, None, prepared, forger.committee.numbers[claim.author], claim, ())
    return _said(forger, what, change, refused=True)


def _own_signatures(forger: "PbftForger", view: int, height: int, block_hash: bytes, count: int) -> Certificate:
    """Forge a certificate with this node's signature in place of every signer's."""
    vote = forger.core.own_prepare(view, height, block_hash, 0)
    return Certificate(vote.statement, tuple((number, vote.claim.signature) for number in range(count)))


def _too_few(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    whole = _own_signatures(forger, core.view, core.final.number + 1, random.bytes(32), core.committee.quorum)
    return _certified(forger, "too-few-signers", whole._replace(votes=whole.votes[:-1]))


def _alone_prepared(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    """Forge a certificate of the highest rank with only this node's valid signature."""
    core = forger.core
    whole = _own_signatures(forger, core.view, core.final.number + 1, random.bytes(32), me + 1)
    return _certified(forger, "own-signature-alone", whole._replace(votes=whole.votes[me:]))


def _own_block(forger: "PbftForger", me: int, random: Random) -> Block | None:
    """Build a block on the last final one; None if its state is unavailable."""
    core = forger.core
    draft = Draft(core.final.timestamp, random.bytes(20), extra_data=core.committee.ids[me])
    try:
        return core.chain.build(core.final, draft)
    except Misuse:
        return None


def _alone_final(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    """Announce an own block as final with only this node's COMMIT."""
    core, block = forger.core, _own_block(forger, me, random)
    if block is None:
        return None
    return _said(forger, "final-by-itself", final_by_one(core, me, block.header, block), refused=True)


def _borrowed(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    """Announce an own block as final with the certificate of a final block that poses as its descendant."""
    core, block = forger.core, _own_block(forger, me, random)
    shown = core.chain.certificate(core.final.hash)
    if block is None or not shown:
        return None
    proof = core.codec.decode_finality(core.final, shown)
    certificate = core.codec.encode_finality(proof.statement, proof.votes, (core.final, *proof.descendants))
    return _said(forger, "borrowed-certificate", Committed(block.header, certificate, (), block), refused=True)


def _foreign(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    whole = _own_signatures(forger, core.view, core.final.number + 1, random.bytes(32), core.committee.quorum)
    beyond = (*whole.votes[:-1], (core.committee.size + random.below(3), whole.votes[0][1]))
    return _certified(forger, "foreign-signer", whole._replace(votes=beyond))


def _self_signed(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    height = core.final.number + 1 + random.below(core.parameters.window)
    whole = _own_signatures(forger, core.view, height, random.bytes(32), core.committee.quorum)
    return _certified(forger, "self-signed-certificate", whole)


def _relabelled(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    prepared = forger.core.prepared
    if prepared is None:
        return None
    signed = prepared.statement
    changed = random.choice((signed._replace(view=signed.view + 1), signed._replace(height=signed.height + 1)))
    return _certified(forger, "relabelled-certificate", Certificate(changed, prepared.votes))


def _stolen_vote(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    other = (me + 1 + random.below(max(1, core.committee.size - 1))) % core.committee.size
    block_hash = random.choice(tuple(forger.hashes) or (random.bytes(32),))
    vote = core.own_prepare(core.view, core.final.number + 1, block_hash, other)
    return _said(forger, "vote-in-anothers-name", vote, refused=other != me)


def _crossed(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    """Announce a final block with its parent's certificate."""
    chain, final = forger.core.chain, forger.core.final
    certificate = chain.certificate(final.parent_hash)
    if not certificate:
        return None
    return _said(forger, "certificate-of-another-height", Committed(final, certificate, ()), refused=True)


def _invented_change(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    view = _own_view(forger, me)
    changes = tuple(core.own_view_change(view, None, None, number) for number in range(core.committee.quorum))
    return _said(forger, "new-view-in-others-names", core.own_new_view(view, changes), refused=True)


def _own_view(forger: "PbftForger", me: int) -> int:
    """Return the next view whose primary is this node."""
    after = forger.core.view + 1
    return after + (me - after) % forger.committee.size


def _hidden(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    change = core.own_view_change(core.view + 1, core.checkpoint, None, me)
    return _said(forger, "hides-what-it-prepared", change, refused=False)


def _stale(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    old = [known for known in forger.certificates if known != forger.core.prepared]
    checkpoints = tuple(forger.checkpoints)
    if not old:
        return None
    prepared, checkpoint = random.choice(old), random.choice(checkpoints) if checkpoints else None
    view = max(forger.core.view, prepared.view) + 1
    return _said(
        forger, "stale-certificate", forger.core.own_view_change(view, checkpoint, prepared, me), refused=False
    )


def _far_view(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    change = core.own_view_change(core.view + FAR, core.checkpoint, core.prepared, me)
    return _said(forger, "far-view-change", change, refused=False)


def _alone(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    view = _own_view(forger, me)
    own = forger.core.own_view_change(view, forger.core.checkpoint, None, me)
    count = random.choice((1, forger.committee.quorum))
    return _said(forger, "new-view-from-itself", forger.core.own_new_view(view, (own,) * count), refused=False)


def _mixed(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    """Forge a NEW-VIEW from valid VIEW-CHANGEs of different views."""
    latest = {sender: change for (_, sender), change in forger.changes.items()}
    changes = tuple(latest[sender] for sender in sorted(latest))[: forger.committee.quorum]
    view = _own_view(forger, me)
    return (
        _said(forger, "new-view-of-other-views", forger.core.own_new_view(view, changes), refused=False)
        if changes
        else None
    )


def _checkpoint(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    interval = core.parameters.checkpoint_interval
    height = core.low - core.low % interval + interval * (1 + random.below(4))
    vote = core.own_checkpoint(height, random.bytes(32), me)
    return _said(forger, "invented-checkpoint", vote, refused=False)


def _boast(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    far = random.choice((1, 10, FAR))
    status = Status(core.view + far, random.chance(1, 2), core.final.number + far, core.final.number + far, core.low)
    return _said(forger, "boast", status, refused=False)


def _absurd_vote(forger: "PbftForger", me: int, random: Random) -> Forged | None:
    core = forger.core
    height = core.final.number + 1 + random.below(core.parameters.window)
    cast = core.own_commit if random.chance(1, 2) else core.own_prepare
    return _said(forger, "vote-of-a-far-view", cast(core.view + FAR, height, random.bytes(32), me), refused=False)


REFUSED: tuple[Maker, ...] = (
    _too_few,
    _alone_prepared,
    _alone_final,
    _borrowed,
    _foreign,
    _self_signed,
    _relabelled,
    _stolen_vote,
    _crossed,
    _invented_change,
)
BELIEVED: tuple[Maker, ...] = (
    _hidden,
    _stale,
    _far_view,
    _alone,
    _mixed,
    _checkpoint,
    _boast,
    _absurd_vote,
)
