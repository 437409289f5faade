"""Tests of a link's progress clock, and of frames that leave in pieces."""

import asyncio

import pytest
from live_stubs import until
from test_transport_strangers import MALLORY, hello_of, linked_stranger, run

from raclette.live.transport.controls import Goodbye, decode_control
from raclette.live.transport.frames import CONTROL_TAG, FrameReader, frame_head
from raclette.node.host import FRAME_BYTES_MAX, Lane
from raclette.primitives.units import MEBIBYTE

PEER = hello_of(MALLORY).node_id


def test_link_is_busy_while_a_frame_arrives_and_not_for_small_ones():
    async def story():
        bob, listener, stranger = await linked_stranger()
        stranger.say(b"vote", 0x10)
        await listener.until(lambda: bool(listener.frames), "the vote")
        assert bob.moving() == frozenset()
        stranger.writer.write(frame_head(0x11, FRAME_BYTES_MAX))
        while not bob.moving():
            stranger.writer.write(bytes(2_000))
            await asyncio.sleep(0.01)
        assert (bob.moving(), len(listener.frames)) == ({PEER}, 1)
        await until(lambda: not bob.moving(), "the clock's end, though the frame is unfinished")
        stranger.writer.close()
        await bob.stop()

    run(story)


@pytest.mark.slow
def test_vote_passes_queued_blocks_and_a_goodbye_splits_no_frame():
    async def story():
        bob, _, stranger = await linked_stranger()
        stranger.writer.transport.pause_reading()
        for _ in range(12):
            bob.send((PEER,), Lane.BLOCKS, bytes(2 * MEBIBYTE), "test")
        await until(bob.moving, "a full buffer")
        waiting = bob.links()[0].queued_bytes[Lane.BLOCKS] // (2 * MEBIBYTE)
        assert waiting >= 8
        bob.send((PEER,), Lane.CONSENSUS, b"vote", "test")
        stranger.writer.transport.resume_reading()
        reader, frames = FrameReader(FRAME_BYTES_MAX), []
        while data := await stranger.reader.read(MEBIBYTE):
            frames += reader.feed(data)
            if (0x10, b"vote") in frames:
                bob.drop(PEER, "test", 0)
        tags = [tag for tag, _ in frames if tag != CONTROL_TAG]
        assert tags.index(0x10) <= 12 - waiting
        assert isinstance(decode_control(frames[-1][1]), Goodbye)
        assert not reader.is_inside_frame
        stranger.writer.close()
        await bob.stop()

    run(story)
