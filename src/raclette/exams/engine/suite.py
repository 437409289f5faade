"""Conformance tests of a consensus engine. Every engine must pass `check_engine`; a failure names the property.

An engine is a state machine that takes events and returns effects, such as "send" or "persist". The tests record a few
engines in a simulated network, then inspect, replay and damage the recording. The checks (and their modules) are:

- the engine is deterministic: the same events give the same effects;
- `copy.deepcopy` gives an independent engine, which `raclette lab explore` needs to branch from a state;
- messages round-trip through the codec, and their signatures verify and cover all fields (`signatures`);
- equivocation is detected in either message order (`accusations`);
- the other engines take over from a failed one;
- decisions do not depend on message order (`orders`);
- untrusted input raises only the contract's errors, in the codec and in the engine;
- records are persisted before messages are sent, and the engine can start from the records of any moment;
- vote counting by the host, if supported, is consistent (`votes`);
- duplicates in a list count once (`duplicates`);
- all engines apply the same rules, and extreme parameters work (`rules`);
- a syncing node accepts all valid blocks and no others (`catching_up`);
- unknown parameters are rejected with their path;
- after a crash between any two effects no engine equivocates, and the chain grows (`crashes`; slowest, so last).

These checks do not test the protocol's own correctness; `invariants`, `direct`, `raclette hunt` and simulations do.

A *world* is one such network. The checks share three: `exam` has no faults, in `degraded` the first engine stops
sending, and `stalled` loses the messages that would finalise a block. In a world:

- `world[i]`, or `instances[i]`, is a replica: an engine with a `LightChain`, which stores blocks but executes nothing.
- A replica's `history` has each event with its effects. An event of type `bytes` is a transaction given to the chain.
- `sent` lists all messages as (sender's node id, message).

*Records* are the keys and values that an engine persists. A *claim* is a signature with its author and digest, which
`signatures.holds` verifies. `fail_requirement` raises InvariantBroken; its text says what should have held.
"""

import json
from collections.abc import Iterator, Sequence
from copy import deepcopy
from functools import partial

from pydantic import BaseModel

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine, EngineFactory, EngineSetup
from raclette.engine.effects import Accuse, Adopt, Broadcast, Finalize, Persist, Publish, Send
from raclette.engine.events import BlockReceived, Event, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, carries_block, is_closed
from raclette.engine.vote_counting import CountsVotes
from raclette.exams.engine.accusations import check_accusations
from raclette.exams.engine.catching_up import check_catching_up
from raclette.exams.engine.crashes import check_crashes
from raclette.exams.engine.duplicates import check_duplicates
from raclette.exams.engine.orders import check_orders
from raclette.exams.engine.rules import check_boundary_values, check_certificates, check_headers
from raclette.exams.engine.signatures import check_signatures
from raclette.exams.engine.votes import check_ballots, check_batches, check_gathering
from raclette.exams.engine.world import (
    EXAM_ENGINES,
    EXAM_EVENTS,
    EXAM_START,
    FAULTS_START,
    ExamParameters,
    ExamRoll,
    ExamWorld,
    Sealer,
    Step,
    fail_requirement,
    search_nonce,
)
from raclette.primitives.errors import ConfigError, DecodeError, InvalidCertificate, InvalidHeader
from raclette.primitives.question import Question, Skipped
from raclette.sim.harness.replica import Disk, apply_to_chain, feed

# Events replayed before an engine is copied, and by both engines afterwards.
COPY_EVENTS = 150
# Events of a world in which finality stalls; enough for several failed rounds.
STALLED_EVENTS = 800


def check_engine(
    factory: EngineFactory,
    parameters: ExamParameters,
    *,
    seed: int = 1,
    sealer: Sealer | None = None,
    roll: ExamRoll | None = None,
    model: type[BaseModel] | None = None,
) -> None:
    """Run the exam on engines from `factory`. Raises InvariantBroken for the first violated property.

    `sealer` answers `Seal(header, target)` with a sealed header or None; by default it tries nonces with
    sha256d(prehash || nonce), so the difficulty must be low. `roll` lists the enrolled nodes. With the parameters'
    `model`, other values that it accepts are tried too.
    """
    for _ in questions(factory, parameters, seed=seed, sealer=sealer, roll=roll, model=model):
        pass


def questions(
    factory: EngineFactory,
    parameters: ExamParameters,
    *,
    seed: int = 1,
    sealer: Sealer | None = None,
    roll: ExamRoll | None = None,
    model: type[BaseModel] | None = None,
    tolerates_one_failure: bool = False,
    engines: int = EXAM_ENGINES,
) -> Iterator[Question]:
    """Run the exam step by step, yielding each `Question` (title, hint for a failure) before its check.

    A check runs when the caller asks for the next item, so an exception belongs to the last question yielded. A
    `Skipped` with the same title says that the check did not apply. `engines` is the size of each world, and `roll`
    maps their node ids to validators with stakes. `check_absence` and `check_engine` explain the other arguments.
    """
    make_world = partial(
        ExamWorld, factory, parameters, seed, sealer or search_nonce, roll or (lambda ids: ()), engines=engines
    )
    yield Question(
        f"{engines} engines agree on blocks and produce valid certificates",
        "the leader proposes on `Pending`; on a quorum of votes, return Adopt, then Finalize with a certificate that "
        "`check_certificate` accepts",
    )
    exam = make_world()
    exam.run()
    _check_basics(exam)
    yield Question(
        "the same events give the same effects",
        "take the time from the event and use no randomness; set order differs between processes, and class and "
        "module variables are shared by all engines",
    )
    _check_determinism(exam)
    yield Question(
        "an engine can be copied, and the copy is independent",
        "store message handlers as methods, not as closures: a closure still refers to the original engine",
    )
    _check_copies(exam)
    yield Question(
        "messages round-trip through the codec, also when the first leader fails",
        "`decode` reads the fields in the order in which `encode` writes them, and raises DecodeError otherwise",
    )
    degraded = make_world(silent=0)  # the index of the engine that stops sending
    degraded.run()
    _check_codec(exam, degraded)
    yield Question(
        "a signature covers the whole message",
        "sign the kind of the message, the chain id and every field",
    )
    stalled = _run_stalled(exam)
    check_signatures(
        exam[1].engine,
        [message for world in (exam, degraded, stalled) for _, message in world.sent],
        exam.signatures.holds,
    )
    yield Question(
        "equivocation is detected in either message order",
        "compare a new message with all stored ones of its author, and put both into the evidence in a fixed order",
    )
    check_accusations(degraded, stalled)
    yield Question(
        "signed messages are persisted before they are sent",
        "return Persist(key, value) before the message: after a crash `setup.records` holds it, so the node does not "
        "vote twice",
    )
    _check_records(exam)
    title = "transactions are executed when one replica has failed"
    yield Question(title, "after a timeout, another replica must take over each task of the failed one")
    if not check_absence(degraded, tolerates_one_failure=tolerates_one_failure):
        yield Skipped(title, "the chain halts, which this protocol or these parameters may allow")
    yield Question(
        "decisions do not depend on message order",
        "buffer messages that arrive before their block and process them later; compare weights, not arrival order",
    )
    check_orders(exam, degraded)
    yield Question(
        "invalid messages from non-members cause no exception and no effect",
        "validate each event: blocks may be unknown, rounds over, and timers not yours",
    )
    _check_invalid_events(exam)
    title = "vote counting by the host is consistent"
    yield Question(title, "see engine/vote_counting.py")
    _check_votes(exam)
    if not isinstance(exam[0].engine, CountsVotes):
        yield Skipped(title, "the engine has no method `ballot`")
    yield Question(
        "all engines apply the same rules, and no signer counts twice",
        "`check_header` must depend only on its arguments; a certificate needs a quorum of distinct signers",
    )
    check_headers(exam)
    check_certificates(exam)
    check_duplicates(degraded, stalled)
    yield Question(
        "a syncing node rejects invalid blocks and still accepts the valid ones",
        "a bad body must not invalidate its header; a certificate must name its block, and every byte must be checked",
    )
    check_catching_up(exam)
    if model is not None:
        yield Question(
            "engines work with all parameters that their model accepts",
            "the model must reject values that cannot work, and give the reason",
        )
        check_boundary_values(exam, model)
    yield Question(
        "unknown parameters are refused",
        "make_engine reads them with parse_parameters(Parameters, setup.parameters)",
    )
    _check_parameters(exam)
    yield Question(
        "after a crash between any two effects no node equivocates, final blocks stay final, and the chain grows",
        "restore signed votes from `setup.records`; on `Started`, resend messages that may not have been sent",
    )
    check_crashes(make_world, exam, degraded)


def _run_stalled(normal: ExamWorld) -> ExamWorld:
    """Run a new world like `normal` in which finality stalls, so that its engines send their view-change messages.

    From FAULTS_START on, it drops the kinds of messages that finalised blocks in `normal`.
    """
    finalising_kinds = {
        step.event.message.kind
        for replica in normal.instances
        for step in replica.history
        if isinstance(step.event, Received) and any(isinstance(effect, Finalize) for effect in step.effects)
    }
    world = ExamWorld(
        normal.factory,
        normal.parameters,
        seed=1,
        sealer=normal.sealer,
        roll=lambda ids: normal.roll,
        engines=len(normal.ids),
    )
    world.drops = lambda sender, receiver, message: message.kind in finalising_kinds and world.now >= FAULTS_START
    world.run(STALLED_EVENTS)
    return world


def _check_basics(exam: ExamWorld) -> None:
    """Check the basics on a finished world: the types that an engine returns, chain growth, headers, certificates."""
    replica = exam[0]
    engine, chain = replica.engine, replica.chain
    if not isinstance(engine.name, str) or not engine.name:
        fail_requirement("name is a non-empty string")
    if not isinstance(engine.needs_certificate, bool):
        fail_requirement("needs_certificate is a bool")
    if chain.head.number < 2:
        fail_requirement(
            f"with {len(exam.ids)} engines and transactions to order, the chain grows (height {chain.head.number})"
        )
    try:
        json.dumps(engine.status())
    except TypeError as error:
        fail_requirement(f"the result of status() can be written as JSON: {error}")
    if any(len(node_id) != 32 for node_id in engine.validators()):
        fail_requirement("validators() are node ids of 32 bytes")
    for number in range(1, chain.head.number + 1):
        header, parent = chain.canonical(number), chain.canonical(number - 1)
        if header is None or parent is None:
            fail_requirement("the adopted branch has a block at every height")
        engine.check_header(header, parent, chain.header, exam.now)
        weight, reward = engine.weight(header), engine.reward(number)
        if type(weight) is not int or weight < 0 or type(reward) is not int or reward < 0:
            fail_requirement("weight and reward are integers, not negative")
        certificate = chain.certificate(header.hash)
        # With `needs_certificate`, finality is proved by signatures. The engine returns them for its host to verify.
        if engine.needs_certificate and number <= chain.finalized.number:
            claims = engine.check_certificate(header, certificate)
            if not claims or not all(exam.signatures.holds(claim) for claim in claims):
                fail_requirement(f"the certificate of block {number} proves it final")
    first_blocks = {other.chain.canonical(1) for other in exam.instances}
    if engine.needs_certificate and len(first_blocks) != 1:
        fail_requirement("all engines agree on block 1")


def _check_determinism(exam: ExamWorld) -> None:
    """Replay an engine's history in a second engine and compare the effects."""
    for replica in exam.instances[:2]:
        chain = exam.new_chain()
        engine = exam.new_engine(replica.node_id, chain, records={})
        for index, step in enumerate(replica.history):
            # `feed` passes the event to the engine, applies its effects on the chain, and returns all its effects.
            if feed(engine, chain, step.event) != step.effects:
                fail_requirement(f"the same events give the same effects (event {index}, {type(step.event).__name__})")


def _check_copies(exam: ExamWorld) -> None:
    """Check that a copy of a running engine, and then the original, both repeat the recorded history."""
    history, chain = exam[1].history, exam.new_chain()
    engine = exam.new_engine(exam[1].node_id, chain, records={})
    copied_at = min(COPY_EVENTS, len(history) // 2)
    _replay_matches(engine, chain, history[:copied_at])  # only advances the engine; determinism is checked already
    try:
        copied = deepcopy((engine, chain))
    except Exception as error:
        fail_requirement(f"an engine can be copied: {error!r}")
    for pair in (copied, (engine, chain)):
        if not _replay_matches(*pair, history[copied_at : copied_at + COPY_EVENTS]):
            fail_requirement("an engine can be copied, and the copy is independent")


def _replay_matches(engine: Engine, chain: LightChain, history: Sequence[Step]) -> bool:
    """Replay `history` and return whether the engine produces the recorded effects."""
    try:
        return all(feed(engine, chain, step.event) == step.effects for step in history)
    except Exception:
        return False


def check_absence(degraded: ExamWorld, *, tolerates_one_failure: bool) -> bool:
    """Check that all transactions are executed after the first engine falls silent. Raises InvariantBroken.

    Return True if they are. Without `tolerates_one_failure` the chain may halt instead, and the result is False. A
    chain that has included most of the transactions does not count as halted, and so must include all.
    """
    # `connected` leaves out the silent replica. A chain's `pool` has the pending transactions, and `included` those in
    # its blocks.
    chains = [replica.chain for replica in degraded.connected]
    if degraded.run_actions(EXAM_EVENTS, until=lambda: not any(chain.pool for chain in chains)):
        return True
    slowest = max(chains, key=lambda chain: len(chain.pool))
    if tolerates_one_failure or len(slowest.included) > len(slowest.pool):
        fail_requirement(f"transactions are executed when one replica has failed: {len(slowest.pool)} stay pending")
    return False


def _check_codec(exam: ExamWorld, degraded: ExamWorld) -> None:
    """Check the codec on all messages, including those sent only while an engine is silent."""
    engine = exam[1].engine
    for author, message in exam.sent + degraded.sent:
        payload = engine.encode(message)
        decoded = engine.decode(payload)
        if engine.encode(decoded) != payload:
            fail_requirement(f"{message.kind}: decoding and encoding gives the same bytes")
        # An engine that wraps others leaves a message undecoded ("closed") if the addressed one is not running.
        if is_closed(decoded):
            if decoded.claims():
                fail_requirement(f"{message.kind}: a closed message has no claims")
            continue
        if carries_block(message) and carries_block(decoded):
            # Only the block's header is encoded. Attach the body again, so that the two messages can be compared.
            if decoded.block is not None:
                fail_requirement(f"{message.kind}: the body does not travel with the message")
            if decoded.header != message.header:
                fail_requirement(f"{message.kind}: the header round-trips through the codec")
            decoded = decoded.with_block(message.block) if message.block is not None else decoded
        if decoded != message:
            fail_requirement(f"{message.kind} round-trips through the codec")
        if not all(exam.signatures.holds(claim) for claim in decoded.claims()):
            fail_requirement(f"{message.kind} of {author.hex()[:8]}: every signature in it verifies")
    _fuzz_codec(exam, engine)


def _fuzz_codec(exam: ExamWorld, engine: Engine) -> None:
    """Check that random and damaged bytes raise only the documented errors, as a message and as a certificate."""
    rng = exam.rng
    # Damage some 200 of the real messages in three ways: flip a bit, truncate, and append a byte.
    payloads = [engine.encode(message) for _, message in exam.sent[:: max(1, len(exam.sent) // 200)]]
    samples = [b"", b"\x00", b"\xff" * 40, *(rng.bytes(rng.between(1, 300)) for _ in range(300))]
    for payload in payloads:
        changed = bytearray(payload)
        changed[rng.below(len(changed))] ^= 1 << rng.below(8)
        samples += [bytes(changed), payload[: rng.below(len(payload))], payload + rng.bytes(1)]
    header = exam[0].chain.head
    for sample in samples:
        try:
            engine.decode(sample).claims()
        except DecodeError:
            pass
        except Exception as error:
            fail_requirement(f"decode raises DecodeError only: {error!r} for {sample.hex()}")
        try:
            engine.check_certificate(header, sample)
        except InvalidCertificate:
            continue
        except Exception as error:
            fail_requirement(f"check_certificate raises InvalidCertificate only: {error!r} for {sample.hex()}")
        fail_requirement(f"random bytes are rejected as a certificate: {sample.hex()}")


def _check_records(exam: ExamWorld) -> None:
    """Check that the first Persist precedes its step's signed messages, and that engines start from their records."""
    signed_kinds = sorted({message.kind for author, message in exam.sent if _has_signed(author, message)})
    if signed_kinds and not any(
        isinstance(effect, Persist) for replica in exam.instances for effect in replica.effects()
    ):
        fail_requirement(
            f"engines that sign ({', '.join(signed_kinds)}) keep records, or they may equivocate after a crash"
        )
    replica = exam[0]
    disk = Disk()  # collects the replica's Persist effects in `records`
    for index, step in enumerate(replica.history):
        has_sent_signed = False
        for effect in step.effects:
            if isinstance(effect, Broadcast | Send | Publish):
                has_sent_signed = has_sent_signed or _has_signed(replica.node_id, effect.message)
            elif isinstance(effect, Persist):
                if has_sent_signed and not disk.records:
                    fail_requirement(f"the first record is written before the first signed message (event {index})")
                disk.store(effect)
        # At about 25 points of the history, start an engine from the records so far and give it the last 20 steps
        # again. The only requirement is that it does not raise.
        if index % max(1, len(replica.history) // 25) == 0 and not isinstance(step.event, bytes):
            engine = exam.new_engine(replica.node_id, exam.new_chain(), disk.records)
            engine.handle(Started(step.event.now))
            for repeated in replica.history[max(0, index - 20) : index]:
                if not isinstance(repeated.event, bytes):
                    engine.handle(repeated.event)


def _has_signed(node_id: bytes, message: Message) -> bool:
    return any(claim.author == node_id for claim in message.claims())


def _check_invalid_events(exam: ExamWorld) -> None:
    """Check that reordered messages and unknown peers, timers, seals and blocks raise no exception."""
    rng = exam.rng
    chain = exam.new_chain()
    engine = exam.new_engine(exam[2].node_id, chain, records={})
    engine.handle(Started(EXAM_START))
    own_id = exam[2].node_id
    messages = [message for author, message in exam.sent if author != own_id]
    blocks = [message.block for message in messages if carries_block(message) and message.block is not None]
    uncertified_block, unknown_timer, unrequested_seal = range(3)
    for number in range(600):
        now = EXAM_START + rng.below(1 << 40)  # within about 18 minutes
        kind = rng.below(8)  # the five unnamed kinds deliver a recorded message out of order
        if kind == uncertified_block and blocks:
            block = rng.choice(blocks)
            tampered = Block(block.header, (*block.transactions, b"slipped in"))
            event: Event = BlockReceived(now, rng.bytes(32), rng.choice((block, tampered)), rng.bytes(rng.below(200)))
        elif kind == unknown_timer:
            event = TimerFired(now, f"no such timer {number}")
        elif kind == unrequested_seal:
            event = Sealed(now, Header(parent_hash=rng.bytes(32), number=rng.below(9), timestamp=rng.next64() >> 1))
        elif messages:
            peer = rng.choice((rng.bytes(32), exam[0].node_id))
            event = Received(now, peer, rng.choice(messages))
        else:
            event = Pending(now)  # "transactions are waiting"
        try:
            effects = engine.handle(event)
        except Exception as error:
            fail_requirement(f"no event makes the engine raise: {error!r} for {type(event).__name__}")
        for effect in effects:
            apply_to_chain(chain, effect)
        # Recorded messages and blocks may be valid, so the engine is free to act on them.
        must_be_ignored = kind in (unknown_timer, unrequested_seal)
        if must_be_ignored and any(isinstance(effect, Adopt | Finalize | Accuse) for effect in effects):
            fail_requirement(
                f"an event that breaks the protocol changes nothing: {type(event).__name__} gave {effects!r}"
            )
    _check_invalid_headers(exam, engine)


def _check_invalid_headers(exam: ExamWorld, engine: Engine) -> None:
    """Check that headers dated before their parent or far ahead are rejected, whatever their other fields are."""
    rng = exam.rng
    parent = exam[0].chain.genesis
    for _ in range(50):
        header = Header(
            parent_hash=rng.choice((rng.bytes(32), parent.hash)),
            number=rng.choice((1, 2, rng.below(1 << 60))),
            timestamp=rng.choice((parent.timestamp - 1, 1 << 60)),
            difficulty=rng.choice((0, 1, 1 << 200)),
            extra_data=rng.bytes(rng.below(40)),
            nonce=rng.bytes(8),
        )
        try:
            engine.check_header(header, parent, exam[0].chain.header, EXAM_START)
        except InvalidHeader:
            continue
        except Exception as error:
            fail_requirement(f"check_header raises InvalidHeader only: {error!r}")
        fail_requirement("a header dated before its parent or a million years ahead is refused")


def _check_votes(exam: ExamWorld) -> None:
    """Run the vote checks on engines that let their host count votes."""
    check_ballots([replica.engine for replica in exam.instances], exam.sent)
    for replica in exam.instances[:2]:
        check_gathering(exam, replica)
    engine = exam.new_engine(exam[3].node_id, exam.new_chain(), records={})
    check_batches(engine, [message for _, message in exam.sent], exam.rng, exam.now)


def _check_parameters(exam: ExamWorld) -> None:
    key = "no_such_parameter"
    setup = EngineSetup(
        {**exam.parameters, key: 1},
        exam.new_chain(),
        exam.signatures.signer(exam[0].node_id),
        beneficiary=bytes(20),
        records={},
    )
    try:
        exam.factory(setup)
    except ConfigError as error:
        if f"config.protocol.{key}" not in str(error):
            fail_requirement(f"the error for an unknown parameter names its path: {error}")
    else:
        fail_requirement("an unknown parameter is refused")


__all__ = ["check_absence", "check_engine", "questions"]
