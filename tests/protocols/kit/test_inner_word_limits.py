"""Tests of the sizes of messages that carry signed words."""

import pytest

from raclette.chain.block import BLOCK_BYTES_MAX
from raclette.chain.header import Header
from raclette.node.host import FRAME_BYTES_MAX
from raclette.primitives.errors import DecodeError
from raclette.primitives.signing import IdealSignatures
from raclette.protocols.committee import VALIDATORS_MAX, Committee
from raclette.protocols.kit import Note, Word, message
from raclette.protocols.kit.codec import Codec
from raclette.protocols.kit.examples.qbft import Qbft

IDS = [bytes((number,)) * 32 for number in range(VALIDATORS_MAX)]


@message
class Tip(Word):
    top: Header


@message
class Tips(Note):
    tips: tuple[Tip, ...]


def codec_of(*messages):
    return Codec("limits", Committee(IDS, 1), messages, Qbft.proof, lambda proof: b"")


def test_qbft_messages_of_the_largest_committee_fit_a_frame_beside_a_block():
    forms = codec_of(*Qbft.messages).forms
    assert max(forms.fields(kind).size_max for kind in Qbft.messages) < 1_200_000 < FRAME_BYTES_MAX - BLOCK_BYTES_MAX


def test_word_that_is_too_long_alone_is_refused_inside_another_message():
    codec, signer = codec_of(Tip, Tips), IdealSignatures(b"kit").signer(IDS[0])
    headers = (Header(parent_hash=bytes(32), number=1, timestamp=1, extra_data=bytes(size)) for size in (40, 4_000))
    short, long = (codec.sign(Tip(1, header), signer) for header in headers)
    assert codec.decode(codec.encode(Tips((short,)))) == Tips((short,))
    for sent in (long, Tips((long,))):
        with pytest.raises(DecodeError, match="-size"):
            codec.decode(codec.encode(sent))
