"""Simulated attacks on a change of validators, for any protocol. Honest nodes must withstand them all.

How a change works (spec/terms.md):
- A *term* is the period of one validator set. For each, a replica starts a new *instance* of the protocol's engine.
- Validators sign *approvals* of a *record* of the next set. The term's last block, the *border*, names it.
- A protocol may need further blocks to finalise the border. These *fillers* must be empty, and never become final.
- A header's *mark* is its `nonce` (BORDER, FILLER or zero) and its `mix_hash`, which names a record or a border.
- A *handover* message announces a final border. Its *proof* has the approvals and the protocol's own certificate.
- After term 0, certificates begin with the term's *label*, and messages travel in an *envelope* with that label.

The three attackers are independent. `TermAdversary` applies the protocol's own attacks inside each term.
`with_false_marks` makes a validator propose wrongly marked blocks. `Forger` forges and replays what a final border has
made public. `APPROVALS`, `ENVELOPE` and `HANDOVER` are the type bytes of encoded messages.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView, EngineSetup
from raclette.engine.effects import Finalize
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, carries_block, is_closed
from raclette.engine.nesting import UNMARKED, Frame, Mark
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols.terms.history import BorderProof, Term, read_border
from raclette.protocols.terms.messages import APPROVALS, ENVELOPE, HANDOVER, Enveloped, Handover, envelop
from raclette.protocols.terms.record import BORDER, FILLER, Approvals, Border, TermRecord, approve
from raclette.sim.harness.adversary import Adversary, BareReplica
from raclette.sim.harness.term_world import Running, TermReplica
from raclette.sim.harness.world import EngineWorld, Replica

# False marks: a border without approvals, transactions above a border, and a filler that names the wrong block.
UNAPPROVED, ABOVE_BORDER, FALSE_FILLER = MARKINGS = ("unapproved-border", "above-border", "false-filler")
# How many of each replica's sent messages `Forger.replay` draws.
REPLAYS_PER_REPLICA = 4
# The virtual time for which `Forger.retired_keys` waits for the old validators to certify a block.
RETIRED_TIMEOUT_MS = 10_000


class TermAdversary(Adversary[None]):
    """Adversary that gives each of its replica's instances a new adversary of the protocol, made by `make`.

    `overhear` records a received message, `lies` replaces an outgoing one, and `retorts` answers a received one. The
    base class stores `replica` and `random`. Its type argument, that of an engine's state, is unused.
    """

    def __init__(self, make: Callable[[BareReplica, Random], Adversary[Any]], replica: Replica, random: Random) -> None:
        super().__init__(replica, random)
        self._make_adversary = make
        # (instance, its adversary); replaced when the replica starts another instance.
        self._inner: tuple[Running, Adversary[Any]] | None = None

    def _delegate(self, message: Message, call: Callable[[Adversary[Any], Message], Sequence[Message] | None]) -> Any:
        """Unwrap the message, pass it to the protocol's adversary with `call`, and wrap the resulting messages.

        Returns a list of messages, where [] means "send nothing". Returns None, without calling, if the message is not
        for the running instance or the replica has no vote in this term.
        """
        replica = cast(TermReplica, self.replica)
        running = replica.running  # the harness's wrapper of the current instance
        term = replica.engine.instance.term
        if self._inner is None or self._inner[0] is not running:
            bare = BareReplica(running.engine, running.setup.chain, replica.node_id, replica.world)
            self._inner = running, self._make_adversary(bare, self.random)
        term_number, inner = (message.term.number, message.inner) if isinstance(message, Enveloped) else (0, message)
        # A closed message is one that was left undecoded. Approvals and handovers are not the instance's messages.
        if term_number != term.number or is_closed(inner) or isinstance(inner, Approvals | Handover):
            return None
        _, adversary = self._inner
        if not adversary.has_vote:
            return None
        return [envelop(term, lie) for lie in call(adversary, inner) or ()]

    def overhear(self, message: Message) -> None:
        self._delegate(message, lambda adversary, inner: adversary.overhear(inner))

    def lies(self, name: str, message: Any) -> Sequence[Message]:
        lies = self._delegate(message, lambda adversary, inner: adversary.lies(name, inner))
        return [message] if lies is None else lies

    def retorts(self, name: str, message: Message) -> Sequence[Message]:
        return self._delegate(message, lambda adversary, inner: adversary.retorts(name, inner)) or ()


class FalseMarks:
    """Byzantine version of a `Frame`, through which an instance marks and validates blocks.

    While `marking()` returns one of `MARKINGS`, it marks new blocks in that false way and accepts every block, so
    that the instance does not refuse its own. While it returns "", the honest `frame` decides.
    """

    def __init__(self, frame: Frame, marking: Callable[[], str]) -> None:
        self._frame, self._marking = frame, marking

    def mark(self, parent: Header, now: int) -> Mark:
        honest_mark, marking = self._frame.mark(parent, now), self._marking()
        if marking == ABOVE_BORDER and honest_mark.nonce == FILLER:
            # `_ChainIgnoringBorder` adds transactions. The clock's parity is a coin toss: pose as a filler, or not.
            return honest_mark if now % 2 else UNMARKED
        if marking == UNAPPROVED:
            return Mark(sha256(b"unapproved"), BORDER)
        return Mark(parent.parent_hash, FILLER) if marking == FALSE_FILLER else honest_mark

    def check(self, header: Header, parent: Header, now: int) -> None:
        if not self._marking():
            self._frame.check(header, parent, now)

    def worth(self, block: Block) -> bool:
        """Return whether the block's content, or its lack of any, is allowed."""
        return bool(self._marking()) or self._frame.worth(block)

    def wanted(self, parent: Header) -> bool:
        """Return whether a block is due even without transactions."""
        return self._frame.wanted(parent)


class _ChainIgnoringBorder:
    """Chain of a Byzantine instance, which offers transactions above a border during `ABOVE_BORDER`."""

    def __init__(self, view: ChainView, chain: LightChain, marking: Callable[[], str]) -> None:
        self._view, self._chain, self._marking = view, chain, marking

    def __getattr__(self, name: str) -> Any:
        # The instance's own view offers no transactions above a border; the underlying chain does.
        bypasses_view = name in ("has_pending", "build") and self._marking() == ABOVE_BORDER
        return getattr(self._chain if bypasses_view else self._view, name)


def with_false_marks(setup: EngineSetup, chain: LightChain, marking: Callable[[], str]) -> EngineSetup:
    """Return the setup of an instance on `chain` that builds blocks by the current `marking()`, if there is one."""
    view = cast(ChainView, _ChainIgnoringBorder(setup.chain, chain, marking))
    return setup._replace(frame=FalseMarks(setup.frame, marking), chain=view)


# --- forgeries --------------------------------------------------------------------------------------------------------


class Forged(NamedTuple):
    """An encoded message (`payload`) with any `block` that it proposes; without a payload, a block as if from sync."""

    payload: bytes = b""
    block: Block | None = None
    certificate: bytes = b""  # only for a block from sync, which may also lack one


class Forger:
    """A Byzantine peer that knows the border which `holder` has last finalised, and all messages so far.

    Create it in the event in which `holder` finalises the border, since it reads that event's effects. Each public
    method yields one kind of forgery for the caller to deliver. All take the `victim`, to fit the table `FORGERIES`.
    """

    def __init__(self, holder: Replica, random: Random) -> None:
        self._holder, self._world, self._random = holder, holder.world, random
        self._old_term: Term = holder.engine.terms.all[-2]  # the term that the border has ended
        self._new_term: Term = holder.engine.terms.current
        self._border = cast(Border, self._new_term.border)
        self._block = cast(Block, holder.chain.block(self._border.header.hash))
        self._proof = read_border(self._border.header, self._border.certificate)
        # Collect (filler, certificate) from what the instance tried to finalise in the holder's last event. A real peer
        # could assemble these certificates from the public votes.
        effects = (effect for _, event_effects in cast(TermReplica, holder).running.handled for effect in event_effects)
        final = [
            (holder.chain.block(effect.block_hash), effect.certificate)
            for effect in effects
            if isinstance(effect, Finalize)
        ]
        self._fillers = [(block, cert) for block, cert in final if block and cert and block.header.nonce == FILLER]

    def _border_with(self, proof: BorderProof, header: Header | None = None) -> Iterator[Forged]:
        """Yield the border with this proof in both ways that it travels: by sync, and as a handover message."""
        block = Block(header or self._block.header, self._block.transactions)
        border = self._old_term.border_of(block.header, proof)
        yield Forged(block=block, certificate=border.certificate)
        yield Forged(HANDOVER + border.encode())

    def few_approvals(self, victim: Replica) -> Iterator[Forged]:
        """Yield the border with one approval, or with approvals that one signer has signed in all names."""
        record, signed = self._proof.approvals.record, self._proof.approvals.signed
        forged = tuple(approval._replace(signature=signed[0].signature) for approval in signed)
        approvals = Approvals(record, self._random.choice((signed[:1], forged)))
        yield from self._border_with(self._proof._replace(approvals=approvals))
        yield Forged(APPROVALS + approvals.encode())

    def free_keys(self, victim: Replica) -> Iterator[Forged]:
        """Yield approvals by keys of non-validators: two that an invented record names, then one that it does not."""
        term = victim.engine.terms.current
        keys = tuple(sha256(b"free %d" % number) for number in range(3))  # the simulator can sign for any node id
        record = TermRecord(term.number + 1, term.id, keys[:2], (1, 1), term.record.settings)  # one seat each
        signed = [approve(record, self._world.signatures.signer(key), victim.clock // SECOND).signed[0] for key in keys]
        for subset in (signed[:2], signed[2:]):
            yield Forged(APPROVALS + Approvals(record, tuple(subset)).encode())

    def other_record(self, victim: Replica) -> Iterator[Forged]:
        """Yield the border with the approvals of another record."""
        sent = (message for replica in self._world.instances for message in replica.sent)
        others = [
            message for message in sent if isinstance(message, Approvals) and message.record != self._border.record
        ]
        # Prefer the latest term, then the most signatures.
        best = max(others, key=lambda message: (message.record.number, len(message.signed)), default=None)
        return iter(()) if best is None else self._border_with(self._proof._replace(approvals=best))

    def other_border(self, victim: Replica) -> Iterator[Forged]:
        """Yield a rival of the border, with the certificate of the real one."""
        header = self._border.header
        return self._border_with(self._proof, replace(header, timestamp=header.timestamp + 1))

    def final_filler(self, victim: Replica) -> Iterator[Forged]:
        """Try to make each filler final by its genuine certificate. The border goes first, as its ancestor."""
        for block, certificate in self._fillers:
            yield Forged(block=self._block)
            yield Forged(block=block, certificate=self._old_term.labelled(certificate))

    def replay(self, victim: Replica) -> Iterator[Forged]:
        """Yield earlier messages, as they were and under the label of the victim's term."""
        for replica in self._world.instances:
            for message in self._random.sample(replica.sent, min(REPLAYS_PER_REPLICA, len(replica.sent))):
                payload = self._holder.engine.encode(message)
                block = message.block if carries_block(message) else None
                yield Forged(payload, block)
                if not isinstance(message, Approvals | Handover):
                    label = victim.engine.terms.current.label
                    # Strip the envelope, which is one type byte and a label.
                    bare = payload[1 + len(label) :] if payload.startswith(ENVELOPE) else payload
                    yield Forged(ENVELOPE + label + bare, block)

    def retired_keys(self, victim: Replica) -> Iterator[Forged]:
        """If the border is the victim's last final block, yield a child of it that the old validators certify."""
        if victim.height != self._block.number:
            return
        old, base = self._old_term, self._block.header
        # Run the old validators in a network of their own, which starts at the border and signs as in the old term.
        world = EngineWorld(self._world.factory, old.record.parameters, old.record.validators)
        world.wire = False  # messages pass without encoding
        world.now = self._world.now
        # `domain` is the chain id in a term's signatures.
        world.new_chain = lambda: LightChain(old.domain, base)  # type: ignore[method-assign]
        world.start()
        world.submit(b"retired")  # a transaction, so that they make a block
        chain = world[0].chain  # of the first old validator

        def certificate() -> bytes:
            header = chain.canonical(base.number + 1)
            return b"" if header is None else chain.certificate(header.hash)

        if world.run_until(lambda: bool(certificate()), RETIRED_TIMEOUT_MS):
            block = chain.block(cast(Header, chain.canonical(base.number + 1)).hash)
            # Neither label may pass: the old term has ended, and the signatures were not made for the new one.
            yield from (Forged(block=block, certificate=term.labelled(certificate())) for term in (old, self._new_term))


FORGERIES: Mapping[str, Callable[[Forger, Replica], Iterator[Forged]]] = {
    "few-approvals": Forger.few_approvals,
    "free-keys": Forger.free_keys,
    "other-record": Forger.other_record,
    "other-border": Forger.other_border,
    "final-filler": Forger.final_filler,
    "replay": Forger.replay,
    "retired-keys": Forger.retired_keys,
}
