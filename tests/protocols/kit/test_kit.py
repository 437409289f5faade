"""Tests of the protocol kit, using its example protocol. The example's exam is in tests/cli/test_new_module.py."""

from dataclasses import replace

import pytest
from worlds import StoryWorld

from raclette.engine.contract import EngineSetup
from raclette.engine.effects import Accuse, Broadcast, Persist
from raclette.engine.events import Received, Started
from raclette.engine.lightchain import LightChain
from raclette.exams.engine.kit import check_nesting
from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.node.peers.peer_penalties import convicts
from raclette.primitives.errors import DecodeError, InvariantBroken, Misuse
from raclette.primitives.signing import IdealSignatures
from raclette.primitives.units import SECOND
from raclette.protocols.kit import Hash, Note, Quorum, Word, message
from raclette.protocols.kit.codec import Codec
from raclette.protocols.kit.example import Confirm, Endings, Example, GiveUp, Proposal, Vote
from raclette.sim.harness.world import EngineWorld

IDS = [bytes((0xE0 + number,)) * 32 for number in range(4)]
WORLD = IdealSignatures(b"kit")
NOW = 1_700_000_000 * SECOND
BLOCK, OTHER = bytes(31) + b"\x01", bytes(31) + b"\x02"


def parameters(ids):
    return {"validators": ["0x" + node_id.hex() for node_id in ids], "patience_ms": 200}


def replica(number=0, records=None) -> Example:
    setup = EngineSetup(parameters(IDS), LightChain(), WORLD.signer(IDS[number]), IDS[number][:20], records or {})
    return Example(setup)


def signed(word: Word, author: int) -> Word:
    return replica(author).codec.sign(word, WORLD.signer(IDS[author]))


def test_every_field_of_a_word_is_signed() -> None:
    codec = replica().codec
    digests = {codec.digest(word) for word in (Vote(1, BLOCK), Vote(2, BLOCK), Vote(1, OTHER), Confirm(1, BLOCK))}
    assert len(digests) == 4


def test_kit_persists_word_before_sending_and_never_contradicts_it_after_crash() -> None:
    before = replica()
    assert before.say(Vote(5, BLOCK))
    effects = before.take_effects()
    assert [type(effect) for effect in effects] == [Persist, Broadcast]
    after = replica(records={effect.key: effect.value for effect in effects if isinstance(effect, Persist)})
    assert after.said(Vote).block_hash == BLOCK
    assert after.say(Vote(5, BLOCK)), "the same again is no contradiction"
    assert not after.say(Vote(5, OTHER))
    assert not after.say(Vote(4, OTHER)), "nor may it speak about what lies behind"
    assert after.say(GiveUp(5)), "a word of another kind is another matter"


def test_kit_repeats_a_word_without_encoding_it(monkeypatch) -> None:
    engine = replica()
    assert engine.say(Vote(1, BLOCK))
    engine.take_effects()
    monkeypatch.setattr(type(engine.codec), "digest", lambda *_: pytest.fail("the word was encoded again"))
    assert engine.say(Vote(1, BLOCK))
    assert engine.take_effects() == ()


def test_kit_accuses_equivocator_with_both_words() -> None:
    engine = replica()
    engine.handle(Started(NOW))
    first, second = signed(Vote(1, BLOCK), 2), signed(Vote(1, OTHER), 2)
    assert not [effect for effect in engine.handle(Received(NOW, IDS[2], first)) if isinstance(effect, Accuse)]
    (accused,) = [effect for effect in engine.handle(Received(NOW, IDS[2], second)) if isinstance(effect, Accuse)]
    assert accused.peer == IDS[2]
    assert engine.codec.encode(first) in accused.evidence
    assert engine.codec.encode(second) in accused.evidence
    assert convicts(engine, IDS[2], accused.evidence), "nodes ban for it, whatever the reason is called"
    assert not convicts(engine, IDS[1], accused.evidence)
    assert not convicts(engine, IDS[2], b"rumour")


def test_kit_retransmission_backs_off() -> None:
    """If links or processors are slow relative to `repeat_ms`, retransmissions would prevent progress."""
    world = StoryWorld("hotstuff", repeat_ms=10)
    world.submit(b"pay bob", to=[0])
    world.isolate(0)
    world.run_for(2_000)
    repeated = sum(message.kind == "standing" for message in world[0].sent)
    assert 10 <= repeated <= 20, "not 200"


def test_kit_refuses_certificate_below_quorum() -> None:
    engine = replica()
    votes = [signed(Vote(1, BLOCK), author) for author in range(3)]
    quorums = [engine.hear(vote) for vote in votes]
    assert quorums[:2] == [None, None]
    assert quorums[2].word == Vote(1, BLOCK)
    form = engine.codec.forms.of(Example.proof)
    whole = replace(quorums[2], word=Confirm(1, BLOCK))
    assert form.read(form.write(whole)).word == whole.word
    with pytest.raises(DecodeError, match="certificate-quorum"):
        form.read(form.write(replace(whole, votes=whole.votes[:2])))


def test_kit_names_unencodable_field_at_construction() -> None:
    @message
    class Odd(Note):
        share: float
        block_hash: Hash

    class Bare(Word):
        block_hash: Hash

    for kind, said in ((Odd, "Odd.share: float cannot be encoded"), (Bare, "Bare is not a message class")):
        broken = type("Broken", (Example,), {"messages": (Proposal, kind)})
        with pytest.raises(Misuse, match=said):
            broken(EngineSetup(parameters(IDS), LightChain(), WORLD.signer(IDS[0]), bytes(20), {}))


def with_nested_note(tuples: int) -> tuple[Example, Note]:
    """Return a replica and its note, which has an optional vote inside so many tuples."""
    field, value = Vote | None, signed(Vote(1, BLOCK), 1)
    for _ in range(tuples):
        field, value = tuple[field, ...], (value,)
    deep = message(type("Deep", (Note,), {"__annotations__": {"votes": field}}))
    own = type("Own", (Example,), {"messages": (*Example.messages, deep)})
    return own(EngineSetup(parameters(IDS), LightChain(), WORLD.signer(IDS[0]), bytes(20), {})), deep(value)


def test_exam_accepts_the_deepest_message_that_decodes() -> None:
    engine, note = with_nested_note(3)
    check_nesting(engine)
    assert engine.codec.decode(engine.codec.encode(note)) == note


def test_exam_rejects_a_message_that_is_too_deep_to_decode() -> None:
    engine, note = with_nested_note(4)
    with pytest.raises(DecodeError, match="nested deeper"):
        engine.codec.decode(engine.codec.encode(note))
    with pytest.raises(InvariantBroken, match="Deep has 9 levels"):
        check_nesting(engine)


def test_kit_names_a_missing_round(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(Example, "round")
    with pytest.raises(Misuse, match="Example lacks the property `round`"):
        replica().is_current(1)


def test_kit_names_invalid_field_value_before_signing() -> None:
    for word, said in (
        (Vote(-1, BLOCK), "Vote.round is -1; expected an int from 0"),
        (Vote(1, BLOCK[:20]), "Vote.block_hash is .*; expected a Hash: 32 bytes"),
    ):
        with pytest.raises(Misuse, match=said):
            replica().say(word)


def test_kit_accepts_any_unreserved_field_name() -> None:
    @message
    class Vouch(Word):
        block: Hash

    codec = type("Own", (Example,), {"messages": (Proposal, Vouch)})(
        EngineSetup(parameters(IDS), LightChain(), WORLD.signer(IDS[0]), bytes(20), {})
    ).codec
    word = codec.sign(Vouch(1, BLOCK), WORLD.signer(IDS[0]))
    assert codec.decode(codec.encode(word)) == word, "only the block of a BlockWord travels beside it"
    with pytest.raises(Misuse, match=r"Named\.sender: the name 'sender' is used by the base class"):
        message(type("Named", (Word,), {"__annotations__": {"sender": bytes}}))


def lose_rounds(engine: Example, count: int) -> list:
    """Let a quorum give up so many rounds; return the effects."""
    effects = []
    for round in range(1, count + 1):
        for author in (1, 2, 3):
            effects += engine.handle(Received(NOW, IDS[author], signed(GiveUp(round), author)))
    return effects


@pytest.mark.slow
def test_example_restarts_after_more_lost_rounds_than_a_tuple_has_items() -> None:
    engine = replica()
    effects = [*engine.handle(Started(NOW)), *lose_rounds(engine, 140)]
    assert engine.round == 141
    records = {effect.key: effect.value for effect in effects if isinstance(effect, Persist) and effect.value}
    restarted = replica(records=records)
    assert restarted.round == 141
    assert all(engine.decode(engine.encode(message)) == message for message in (*engine.shows(), *engine.helps(1)))


@pytest.mark.slow
def test_kit_reads_records_with_more_items_than_a_message_may_have() -> None:
    """Earlier versions of the example kept all endings in one note, which could not be read again."""
    engine = replica()
    engine.handle(Started(NOW))
    lose_rounds(engine, 140)
    short, long = (Endings((), tuple(engine.given_up.values())[:count]) for count in (3, 140))
    assert engine.codec.encode_record(short) == engine.encode(short)
    with pytest.raises(Misuse, match="140 items in a tuple; accepted are at most 128"):
        engine.encode(long)
    assert replica(records={b"kept/endings": engine.codec.encode_record(long)}).round == 141


@pytest.mark.parametrize(("hop_ms", "patience_ms"), [(800, 1_500), (1_600, 200)])
def test_timeout_of_the_example_grows_with_the_delay(hop_ms, patience_ms) -> None:
    ids = [replica_id(number) for number in range(4)]
    world = EngineWorld(Example, {**parameters(ids), "patience_ms": patience_ms, "repeat_ms": 2_000}, ids, seed=1)
    world.start()
    world.delay = (hop_ms, hop_ms)
    for payment in (b"pay bob", b"pay eve"):
        world.submit(payment)
        assert world.run_until(lambda: world.included_everywhere(world.submitted), ms=50 * hop_ms)


def test_kit_lets_no_host_hold_a_vote_back() -> None:
    """A protocol may act at any count, such as f+1 or all."""
    assert replica().ballot(signed(GiveUp(1), 1)).acts_at == (1, 2, 3, 4)


@pytest.mark.slow
def test_kit_lengthens_timeout_of_replica_that_gives_up_alone() -> None:
    """Replica 0 restarts with the base timeout on a slow network, and no block is final without its CONFIRM."""
    world = EngineWorld(Example, parameters(IDS), IDS)
    world.delay = (400, 400)
    world.start()
    world.submit(b"before")
    assert world.run_until(lambda: world.included_everywhere(world.submitted), 30_000)
    for place in (0, 1):
        world.crash(place)
    world.restart(0)
    world.submit(b"after")
    assert world.run_until(lambda: world.included_everywhere(world.submitted), 30_000)
    assert world[0].engine.patience.ms > 200


@message
class Report(Word):
    votes: tuple[Vote, ...]


@message
class Bundle(Note):
    report: Report | None
    agreed: Quorum[Report] | None


@message
class Endless(Word):
    before: Endless | None


@message
class WithBody(Word):
    proposal: Proposal


def codec_of(*messages):
    return Codec(Example.name, replica().committee, messages, Example.proof, lambda proof: BLOCK)


@pytest.mark.parametrize("is_quorum", [False, True])
@pytest.mark.parametrize("is_forged", [False, True])
def test_a_forged_word_is_refused_at_any_depth(is_quorum, is_forged):
    codec, vote = codec_of(Bundle), signed(Vote(1, BLOCK), 1)
    report = Report(2, (signed(Vote(1, BLOCK), 0), replace(vote, block_hash=OTHER) if is_forged else vote))
    reports = [codec.sign(report, WORLD.signer(node_id)) for node_id in IDS[:3]]
    sent = Bundle(None, Quorum(report, tuple(one.claim for one in reports))) if is_quorum else Bundle(reports[0], None)
    received = codec.decode(codec.encode(sent))
    assert [claim.author for claim in received.claims() if not WORLD.holds(claim)] == [IDS[1]] * is_forged
    assert (received == sent) != is_forged


def test_a_tuple_holds_at_most_one_word_for_each_replica():
    form, vote = codec_of(Report).forms.of(tuple[Vote, ...]), signed(Vote(1, BLOCK), 1)
    assert replica().seats_of(form.read(form.write((vote,) * 4))) == 1
    with pytest.raises(DecodeError, match="5, at most 4"):
        form.read(form.write((vote,)) * 5)
    with pytest.raises(Misuse, match="no replica has signed this Vote"):
        form.write((Vote(1, BLOCK),))


@pytest.mark.parametrize(("kind", "cause"), [(Endless, "contains itself"), (WithBody, "a signed word without a block")])
def test_a_message_without_a_size_limit_is_refused(kind, cause):
    with pytest.raises(Misuse, match=cause):
        codec_of(kind)
