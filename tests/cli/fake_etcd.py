"""A program with etcd's options that answers gRPC puts, for tests. FAKE_ETCD names a fault: exit or refuse."""

import os
import socket
import sys
from contextlib import suppress
from pathlib import Path

options = dict(zip(sys.argv[1::2], sys.argv[2::2], strict=True))
FAULT, IS_LEADER = os.environ.get("FAKE_ETCD"), options["--name"] == "member-1"
# Bytes that the client may send at first, and each time it has used them up.
WINDOW = 65_535


def frame(kind: int, flags: int, stream: bytes, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + bytes((kind, flags)) + stream + payload


def answer_puts(file) -> None:
    file.read(8)  # the rest of the preface
    used = 0
    while head := file.read(9):
        payload, stream = file.read(int.from_bytes(head[:3])), head[5:]
        if head[3] == 0:
            used += len(payload)
            assert used <= WINDOW
            result = b"" if FAULT == "refuse" else frame(1, 4, stream, b"\x88") + frame(0, 0, stream, bytes(5))
            file.write(result + frame(1, 5, stream))
            if used + len(payload) > WINDOW:
                file.write(frame(8, 0, bytes(4), used.to_bytes(4)))
                used = 0
            file.flush()


assert "ETCD_DISCOVERY" not in os.environ
Path(options["--data-dir"]).mkdir()
if FAULT == "exit" and IS_LEADER:
    sys.exit("no space left on device")
server = socket.create_server(("127.0.0.1", int(options["--listen-client-urls"].rpartition(":")[2])))
while True:
    with suppress(OSError), server.accept()[0] as connection, connection.makefile("rwb") as file:
        if file.readline().startswith(b"PRI"):
            assert IS_LEADER
            answer_puts(file)
        else:
            while file.readline().strip():
                pass
            file.write(b"HTTP/1.0 200 OK\r\n\r\n# TYPE gauge\netcd_server_is_leader %d\n" % IS_LEADER)
