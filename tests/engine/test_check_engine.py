"""Tests of `check_engine`: it passes engines that keep the engine contract and rejects those that break it."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import count
from typing import Any, ClassVar

import pytest

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup, Lookup
from raclette.engine.effects import Effect, Persist, SetTimer
from raclette.engine.events import Event, Gathered
from raclette.engine.lightchain import light_genesis
from raclette.engine.message import Message, carries_block
from raclette.engine.vote_counting import VoteInfo
from raclette.exams.engine.suite import check_engine
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.rlp import Item
from raclette.primitives.signing import Claim
from raclette.primitives.units import HOUR
from raclette.protocols.committee import Votes, decode_votes
from raclette.protocols.pbft import Parameters, make_engine
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.messages import ViewChange
from raclette.protocols.pbft.quorum import Committee


def parameters(ids: Sequence[bytes]) -> dict[str, Any]:
    return {"validators": ["0x" + node_id.hex() for node_id in ids], "checkpoint_interval": 4, "window": 16}


@pytest.mark.slow
def test_an_engine_with_a_hidden_counter_is_not_pure() -> None:
    counter = count()

    class Impure(PbftEngine):
        def handle(self, event: Event) -> tuple[Effect, ...]:
            return (*super().handle(event), SetTimer("odd", 10**18 + next(counter)))

    with pytest.raises(InvariantBroken, match="same events give the same effects"):
        check_engine(Impure, parameters)


@pytest.mark.slow
def test_exam_rejects_engine_whose_decoder_raises_other_errors() -> None:
    class Fragile(PbftEngine):
        def decode(self, payload: bytes) -> Message:
            if len(payload) == 40:
                raise IndexError("out of bytes")
            return super().decode(payload)

    with pytest.raises(InvariantBroken, match="decode raises DecodeError only"):
        check_engine(Fragile, parameters)


@pytest.mark.slow
def test_an_engine_that_raises_on_a_strange_event_fails() -> None:
    class Touchy(PbftEngine):
        def handle(self, event: Event) -> tuple[Effect, ...]:
            if getattr(event, "name", "").startswith("no such"):
                raise KeyError("timer")
            return super().handle(event)

    with pytest.raises(InvariantBroken, match="no event makes the engine raise"):
        check_engine(Touchy, parameters)


@pytest.mark.slow
def test_an_engine_that_swallows_unknown_parameters_fails() -> None:
    def lenient(setup: EngineSetup) -> PbftEngine:
        known = {key: value for key, value in setup.parameters.items() if key != "no_such_parameter"}
        return PbftEngine(setup._replace(parameters=known))

    with pytest.raises(InvariantBroken, match="unknown parameter is refused"):
        check_engine(lenient, parameters)


@pytest.mark.slow
def test_exam_rejects_engine_that_miscounts_batched_votes() -> None:
    class Careless(PbftEngine):
        def handle(self, event: Event) -> tuple[Effect, ...]:
            return super().handle(event._replace(votes=event.votes[:1]) if isinstance(event, Gathered) else event)

    with pytest.raises(InvariantBroken, match="votes handed over together"):
        check_engine(Careless, parameters)


@pytest.mark.slow
def test_exam_rejects_engine_whose_ballot_depends_on_the_receiver() -> None:
    class Biased(PbftEngine):
        def ballot(self, message: Message) -> VoteInfo | None:
            ballot = super().ballot(message)
            return ballot and ballot._replace(statement=bytes([self.core.me or 0]))

    with pytest.raises(InvariantBroken, match="every engine returns the same ballot"):
        check_engine(Biased, parameters)


@pytest.mark.slow
def test_exam_rejects_engine_that_attributes_a_vote_to_another_author() -> None:
    class Generous(PbftEngine):
        def ballot(self, message: Message) -> VoteInfo | None:
            ballot = super().ballot(message)
            return ballot and ballot._replace(author=bytes(32))

    with pytest.raises(InvariantBroken, match="author has signed it"):
        check_engine(Generous, parameters)


@pytest.mark.slow
def test_an_engine_that_takes_a_certificate_of_one_replica_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    def lenient(committee: Committee, signers: Item, signatures: Item) -> Votes:
        easy = Committee(committee.ids, committee.chain_id)
        easy.quorum = 1
        return decode_votes(easy, signers, signatures)

    monkeypatch.setattr("raclette.protocols.pbft.codec.decode_votes", lenient)
    with pytest.raises(InvariantBroken, match="a single signature is not a certificate"):
        check_engine(make_engine, parameters)


@pytest.mark.slow
def test_an_engine_whose_verdict_on_a_header_depends_on_its_past_fails() -> None:
    class Forgetful(PbftEngine):
        def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
            super().check_header(header, parent, lookup, now + HOUR if self.core.final.number else now)

    with pytest.raises(InvariantBroken, match="all engines judge a header alike"):
        check_engine(Forgetful, parameters)


@pytest.mark.long
def test_exam_rejects_engine_that_fails_at_a_parameter_bound() -> None:
    """No configuration uses this value yet, but a genesis may."""

    def narrow(setup: EngineSetup) -> PbftEngine:
        engine = PbftEngine(setup)
        engine.checkpoints.interval = engine.core.parameters.checkpoint_interval - 1
        return engine

    check_engine(make_engine, parameters, model=Parameters)
    with pytest.raises(InvariantBroken, match="work with all parameters that the model accepts: ZeroDivisionError"):
        check_engine(narrow, parameters, model=Parameters)


@pytest.mark.slow
def test_an_engine_that_signs_and_keeps_no_record_fails() -> None:
    class Forgetful(PbftEngine):
        def handle(self, event: Event) -> tuple[Effect, ...]:
            return tuple(effect for effect in super().handle(event) if not isinstance(effect, Persist))

    with pytest.raises(InvariantBroken, match="keep records, or they may equivocate after a crash"):
        check_engine(Forgetful, parameters)


@pytest.mark.slow
def test_exam_rejects_engine_that_misdecodes_view_changes() -> None:
    """View changes occur only if the first leader is silent."""

    class Confused(PbftEngine):
        def decode(self, payload: bytes) -> Message:
            message = super().decode(payload)
            if isinstance(message, ViewChange):
                return replace(message, checkpoint=message.prepared, prepared=message.checkpoint)
            return message

    with pytest.raises(InvariantBroken, match="view-change"):
        check_engine(Confused, parameters)


def test_a_message_carries_its_block_however_its_class_keeps_the_fields() -> None:
    @dataclass(frozen=True)
    class Plain:
        kind: ClassVar[str] = "proposal"
        header: Header
        block: Block | None = None

        def claims(self) -> tuple[Claim, ...]:
            return ()

        def with_block(self, block: Block) -> Plain:
            return replace(self, block=block)

    assert carries_block(Plain(light_genesis()))
