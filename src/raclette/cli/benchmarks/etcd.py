"""Benchmark of three etcd members on loopback, with which `raclette lab bench live` compares Raclette.

Members have etcd's defaults: each write is synced, and there is no TLS. The client sends gRPC puts to the leader over
one HTTP/2 connection (RFC 9113). It sends prepared frames, because etcd's JSON gateway or an HTTP/2 library in Python
would cost more CPU time than the put itself, on the cores that the members use.

`cluster` starts the members, and `_measure` drives a `PutClient` against them. Each put is one HTTP/2 stream: we send
HEADERS and DATA, and etcd answers with HEADERS, DATA and trailers (a last HEADERS frame, with END_STREAM).
"""

import os
import re
import shutil
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from raclette.cli.laboratory.load import WARM_UP_S, percentiles
from raclette.cli.output import errors
from raclette.deploy.cpu_readings import total, used_per
from raclette.deploy.ports import free_port
from raclette.primitives.errors import RacletteError
from raclette.system.other_processes import cpu_seconds_of

MEMBERS, HOST = 3, "127.0.0.1"
START_TIMEOUT_S, ANSWER_TIMEOUT_S, POLL_INTERVAL_S = 60.0, 30.0, 0.05
# How many *singles* (puts sent one at a time) are measured, and how many precede them as a warm-up. Many are needed,
# since systems count CPU time in hundredths of a second.
SINGLES, SINGLES_WARM_UP = 1_000, 100
# The figures for which the ratio of Raclette to etcd is reported.
COMPARED = ("committed_per_s", "cpu_us_per_transaction", "single_p50_ms", "single_cpu_ms")
MISSING = "note: etcd is not on the PATH, so nothing is compared with it (Debian: etcd-server; conda-forge: etcd)"

# HTTP/2: frame types and flags, and the first size of a flow-control window.
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS, WINDOW = 1, 1, 4, 65_535
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
# A frame's header: 24 bits of length and 8 of type, the flags, the stream.
FRAME = struct.Struct(">IBI")
# HPACK (RFC 7541). The first request adds four fields to the server's table; later ones name them by index.
# Both encode POST, http, and those four: the path, the authority, the content type and "te: trailers".
FIRST_FIELDS = b"\x83\x86\x44\x14/etcdserverpb.KV/Put\x41\x09localhost\x5f\x10application/grpc\x40\x02te\x08trailers"
LATER_FIELDS = b"\x83\x86\xc1\xc0\xbf\xbe"
# A PutRequest in protobuf: field 1 is the key "key"; field 2 is a value of 112 (0x70) bytes, a signed transfer's size.
_REQUEST = b"\x0a\x03key\x12\x70" + bytes(range(112))
PUT = struct.pack(">BI", 0, len(_REQUEST)) + _REQUEST  # gRPC's prefix: 0 for "not compressed", and the length


class EtcdFailed(RacletteError):
    """etcd did not start, or refused a put."""


def compare_with_etcd(own: Mapping[str, Any]) -> dict[str, Any]:
    """Return etcd's figures and Raclette's ratios to them, or {} if etcd is not installed. Raises EtcdFailed.

    `own` is Raclette's result. It has the COMPARED figures, and the load to repeat: "outstanding" requests in flight
    for "seconds". A ratio is None if either figure is zero or was not measured.
    """
    program = shutil.which("etcd")
    errors.print(f"measuring {program}" if program else MISSING, markup=False, highlight=False, soft_wrap=True)
    if program is None:
        return {}
    try:
        with cluster(program) as (port, pids), socket.create_connection((HOST, port), ANSWER_TIMEOUT_S) as connection:
            figures = _measure(PutClient(connection), pids, own["seconds"], own["outstanding"])
    except OSError as error:
        raise EtcdFailed(f"{program}: {error}") from error
    ratios = {key: own[key] / figures[key] if own[key] and figures[key] else None for key in COMPARED}
    return {"etcd": figures, "ratio_to_etcd": ratios}


def _measure(client: PutClient, pids: list[int], seconds: float, outstanding: int) -> dict[str, Any]:
    """Measure puts one at a time, and then with `outstanding` in flight for `seconds`."""

    def cpu() -> float | None:
        return total(*map(cpu_seconds_of, pids))  # the members' CPU seconds so far; None if any is unknown

    def load(duration_s: float) -> list[float]:
        latencies, end = [], time.perf_counter() + duration_s
        while time.perf_counter() < end:
            latencies += client.exchange(outstanding)
        return latencies

    # The second pass overwrites the figures of the warm-up.
    for count in (SINGLES_WARM_UP, SINGLES):
        before, singles = cpu(), list[float]()
        while len(singles) < count:
            singles += client.exchange(1)
    # `used_per` divides CPU seconds by its first argument. Seconds per thousand puts are ms per put.
    single_cpu = used_per(SINGLES / 1e3, before, cpu())
    load(WARM_UP_S)
    start, before, client_cpu_before = time.perf_counter(), cpu(), time.process_time()
    latencies = load(seconds)
    millions = max(1, len(latencies)) / 1e6  # seconds per million puts are microseconds per put
    return {
        "members": MEMBERS,
        "api": "gRPC",
        "committed_per_s": len(latencies) / (time.perf_counter() - start),
        "cpu_us_per_transaction": used_per(millions, before, cpu()),
        "client_cpu_us_per_transaction": used_per(millions, client_cpu_before, time.process_time()),
        "p50_ms": percentiles(latencies)[0],  # of (median, 99th percentile)
        "single_p50_ms": percentiles(singles)[0],
        "single_cpu_ms": single_cpu,
    }


@contextmanager
def cluster(program: str) -> Iterator[tuple[int, list[int]]]:
    """Run the members in a temporary folder; yield the leader's client port and all process ids. Raises EtcdFailed."""
    ports = [free_port() for _ in range(MEMBERS)]
    peers = {f"member-{number}": f"http://{HOST}:{free_port()}" for number in range(MEMBERS)}
    # etcd reads every option from the environment too, where it may name a cluster of the user's.
    # Drop those variables, except the one that lets etcd start on an unsupported architecture.
    environment = {key: value for key, value in os.environ.items() if not re.match("ETCD_(?!UNSUPPORTED_ARCH)", key)}
    with tempfile.TemporaryDirectory(prefix="raclette-etcd-") as folder, ExitStack() as stack:
        members = {}  # the processes, by the path of their log
        for port, (name, peer) in zip(ports, peers.items(), strict=True):
            url, log = f"http://{HOST}:{port}", Path(folder, f"{name}.log")
            command = [program, "--name", name, "--data-dir", f"{folder}/{name}"]
            command += ["--listen-client-urls", url, "--advertise-client-urls", url]
            command += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
            command += ["--initial-cluster", ",".join(map("=".join, peers.items()))]
            with log.open("wb") as file:
                process = members[log] = subprocess.Popen(command, stdout=file, stderr=file, env=environment)
            stack.callback(process.wait)
            stack.callback(process.kill)  # callbacks run in reverse order: kill, then wait
        end = time.monotonic() + START_TIMEOUT_S
        while (leader := next(filter(_is_leader, ports), None)) is None:
            for log, process in members.items():
                if process.poll() is not None:
                    last_log_line = log.read_text("utf-8", "replace").strip().rpartition("\n")[2][-300:]
                    raise EtcdFailed(f"{program} ended with exit code {process.returncode}: {last_log_line}")
            if time.monotonic() > end:
                raise EtcdFailed(f"{program} elected no leader in {START_TIMEOUT_S:.0f} s")
            time.sleep(POLL_INTERVAL_S)
        yield leader, [process.pid for process in members.values()]


def _is_leader(port: int) -> bool:
    with suppress(OSError, HTTPException), closing(HTTPConnection(HOST, port, timeout=1)) as connection:
        connection.request("GET", "/metrics")
        return b"\netcd_server_is_leader 1" in connection.getresponse().read()
    return False


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    """Encode an HTTP/2 frame."""
    return FRAME.pack(len(payload) << 8 | kind, flags, stream) + payload


class PutClient:
    """Client of etcd's gRPC method `KV.Put` on one connection."""

    def __init__(self, connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._connection = connection
        self._output, self._input = [PREFACE, frame(SETTINGS, 0, 0)], b""  # unsent frames; a partly received frame
        # The next stream id, the bytes that we may still send, and the bytes received since our last WINDOW_UPDATE.
        self._stream, self._window, self._unacknowledged = 1, WINDOW, 0
        self._sent_at: dict[int, float] = {}  # the `perf_counter` at which each put in flight was sent, by stream id
        self._answered: set[int] = set()  # streams whose response has arrived, but not yet its trailers

    def exchange(self, outstanding: int) -> list[float]:
        """Send until `outstanding` puts are in flight and read once; return the seconds that each finished put took."""
        now = time.perf_counter()
        while len(self._sent_at) < outstanding and self._window >= len(PUT):
            stream, fields = self._stream, LATER_FIELDS if self._stream > 1 else FIRST_FIELDS
            self._output += frame(HEADERS, END_HEADERS, stream, fields), frame(DATA, END_STREAM, stream, PUT)
            self._sent_at[stream] = now
            self._stream += 2  # a client's streams have odd ids
            self._window -= len(PUT)
        # Give etcd's send window back in batches, well before it runs out. Stream 0 means the whole connection.
        if self._unacknowledged > WINDOW // 4:
            self._output.append(frame(WINDOW_UPDATE, 0, 0, self._unacknowledged.to_bytes(4)))
            self._unacknowledged = 0
        if self._output:
            self._connection.sendall(b"".join(self._output))
            self._output.clear()
        if not (received := self._connection.recv(1 << 18)):
            raise EtcdFailed("etcd closed the connection")
        return self._read(self._input + received, time.perf_counter())

    def _read(self, data: bytes, now: float) -> list[float]:
        """Handle the complete frames in `data` and buffer the rest; return the latencies of the finished puts."""
        latencies, offset = [], 0
        while offset + FRAME.size <= len(data):
            length_and_type, flags, stream = FRAME.unpack_from(data, offset)
            kind, end = length_and_type & 0xFF, offset + FRAME.size + (length_and_type >> 8)
            if end > len(data):
                break
            payload, offset = data[offset + FRAME.size : end], end
            finished = kind == HEADERS and flags & END_STREAM
            if kind == DATA:
                self._answered.add(stream)
                self._unacknowledged += len(payload)
            elif finished and stream in self._answered:
                self._answered.remove(stream)
                latencies.append(now - self._sent_at.pop(stream))
            elif finished or kind == GOAWAY or (kind == RST_STREAM and stream in self._sent_at):
                # A failed gRPC call has trailers without DATA, so the status in them need not be decoded.
                raise EtcdFailed(f"etcd refused a put, with {len(self._sent_at):,} in flight")
            elif kind == WINDOW_UPDATE and not stream:
                # Only the connection's window is tracked: a stream carries just one small put.
                self._window += int.from_bytes(payload)
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self._output.append(frame(kind, ACK, 0, payload if kind == PING else b""))
        self._input = data[offset:]
        return latencies
