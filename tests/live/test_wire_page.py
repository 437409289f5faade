"""Tests that spec/network.md matches the `.proto` files and the code."""

from pathlib import Path

from google.protobuf.descriptor import Descriptor
from references.network import FOLDER, LIMITS, described, examples

from raclette.live import wire_pb2
from raclette.live.transport.frames import FrameReader
from raclette.live.transport.limits import TransportLimits
from raclette.node import wire_pb2 as node_pb2

PAGE = Path(__file__).parents[2] / "spec" / "network.md"
FILES = ((FOLDER / "wire.proto", wire_pb2), (FOLDER.parent / "node" / "wire.proto", node_pb2))


def test_network_page_has_every_message_and_field() -> None:
    text = PAGE.read_text()
    for file, compiled in FILES:
        read = described(file)
        types: dict[str, Descriptor] = dict(compiled.DESCRIPTOR.message_types_by_name)
        assert set(read) == set(types)
        for name, message in types.items():
            is_top = name in ("Frame", "Control", "TrackerFrame")
            assert [(field.number, field.name) for field in read[name].fields] == [
                (field.number, field.name) for field in message.fields
            ]
            assert f"`{name}` holds one of" in text if is_top else f"### {name}\n" in text


def test_network_page_limits_name_fields_that_exist() -> None:
    fields = {
        f"{name}.{field.name}" for file, _ in FILES for name, one in described(file).items() for field in one.fields
    }
    assert set(LIMITS) <= fields


def test_network_page_examples_are_frames_that_a_node_reads() -> None:
    stream = bytes.fromhex("".join(PAGE.read_text().split("## Examples")[1].split("**Ping**")[1].split()[1]))
    assert list(FrameReader(TransportLimits().frame_bytes_max).feed(stream)) == [(0, bytes.fromhex("12020807"))]
    shown = {name for name, *_ in examples()}
    assert {"Hello", "Status", "Join", "Announcement", "GetHeaders"} <= shown
