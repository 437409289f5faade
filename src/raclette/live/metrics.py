"""HTTP server for Prometheus metrics (`/metrics`) and health probes (`/live`, `/ready`).

It serves a node or a *tracker* (a directory server of peers). It runs on the event loop of their *host*, the object
that does their I/O, so it never sees a half-handled event. `/live` answers while the loop runs; `/ready` returns 200 or
503 for load balancers.

At each scrape, a collector turns counters that the host and its transport keep anyway into metrics, and `MetricsServer`
serves their text. docs/reference/node-metrics.md lists them. The library appends `_total` to each counter's name.

- A *link* is an authenticated connection to a peer, and a *frame* one message on it.
- A *lane* is a link's send queue of one priority. The *gate* verifies received frames before the node handles them.
- A *term* is the period of one validator set.
- A *condition* is a named health problem. `LEVEL` is not a severity, but the name of the healthy state.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from prometheus_client import CollectorRegistry, Histogram
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from raclette.live.addresses import network_of
from raclette.live.host import LiveHost
from raclette.live.peer_load import Load
from raclette.live.server_copies import last_copy_time
from raclette.live.sockets import bind
from raclette.live.tracker.service import TrackerHost
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.health.conditions import LEVEL, ROLES
from raclette.node.host import Lane
from raclette.node.view import NodeView
from raclette.primitives.units import SECOND

# Histogram buckets for an fsync, which range from a cached write to a disk that is in trouble.
SYNC_SECONDS_BUCKETS = (0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1.0, 5.0)
# Histogram buckets for verifying frames, which range from one vote to a block full of transactions.
GATE_SECONDS_BUCKETS = (0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.05, 0.1, 0.5)

# Limits on a request's header, and on the time for the request and its response together.
REQUEST_BYTES_MAX = 8_192
REQUEST_SECONDS_MAX = 5.0
# Open HTTP connections. They must fit into the file descriptors that `process_limits.RESERVED_FILES` reserves.
CONNECTIONS_MAX = 16
# Largest share of the loop's time for rendering metrics; more frequent scrapes get the cached page.
RENDER_SHARE = 0.1
_TEXT = "text/plain; charset=utf-8"


class HostCollector(Collector):
    """A node's metrics. Those of chain and mempool come from its read-only `view`, and are omitted without one."""

    def __init__(self, host: LiveHost, transport: TlsTransport, view: NodeView | None) -> None:
        self._host = host
        self._transport = transport
        self._view = view

    def collect(self) -> Iterator[Metric]:
        """Yield all metrics of the host."""
        yield from self._traffic_metrics()
        yield from _link_metrics(self._transport)
        yield from self._peer_metrics()
        yield from self._process_metrics()
        yield from self._health_metrics()
        yield from _table_metrics(self._host.storage()["tables"])
        if self._view is not None:
            yield from self._chain_metrics(self._view)

    def _traffic_metrics(self) -> Iterator[Metric]:
        counters = self._transport.counters
        frames = CounterMetricFamily("raclette_frames", "Frames by kind and direction", labels=["kind", "direction"])
        size = CounterMetricFamily("raclette_frame_bytes", "Payload bytes of frames", labels=["kind", "direction"])
        for kind, count in sorted(counters.frames_sent.items()):
            frames.add_metric([kind, "out"], count)
            size.add_metric([kind, "out"], counters.bytes_sent[kind])
        for kind, count in sorted(self._host.received.items()):
            frames.add_metric([kind, "in"], count)
            size.add_metric([kind, "in"], self._host.received_bytes[kind])
        dropped = CounterMetricFamily(
            "raclette_frames_dropped", "Frames dropped by a full send queue", labels=["lane", "kind"]
        )
        for (lane, kind), count in sorted(counters.frames_dropped.items()):
            dropped.add_metric([lane, kind], count)
        yield from (frames, size, dropped, _fault_metric(self._host.faults))

    def _peer_metrics(self) -> Iterator[Metric]:
        labels, seconds = ["peer", "direction"], self._host.scheduler.cpu_seconds()
        size = CounterMetricFamily("raclette_peer_bytes", "Bytes on the link to each peer", labels=labels)
        cpu = CounterMetricFamily("raclette_peer_cpu_seconds", "CPU time of each peer's frames", labels=["peer"])
        for link in self._transport.links():
            peer = link.hello.node_id
            size.add_metric([f"0x{peer.hex()}", "in"], link.bytes_received)
            size.add_metric([f"0x{peer.hex()}", "out"], link.bytes_sent)
            cpu.add_metric([f"0x{peer.hex()}"], seconds.get(peer, Load()).total)
        yield from (size, cpu)

    def _process_metrics(self) -> Iterator[Metric]:
        host = self._host
        yield GaugeMetricFamily("raclette_loop_lag_seconds", "How late the event loop last was", host.loop_lag_seconds)
        # `effects` holds back the node's actions, such as sending a vote, until the writes before them are durable.
        yield GaugeMetricFamily("raclette_effects_waiting", "Actions that wait for an fsync", len(host.effects))
        yield GaugeMetricFamily(
            "raclette_gate_backlog_frames", "Frames awaiting verification", host.scheduler.backlog_frames
        )
        yield CounterMetricFamily("raclette_flushes", "Durability barriers asked for", host.effects.flushes)
        yield CounterMetricFamily("raclette_transactions_accepted", "Transactions added to the mempool", host.accepted)
        noted = CounterMetricFamily("raclette_noted", "Notable log events, such as engine-restarted", labels=["what"])
        for what, count in sorted(host.noted.items()):
            noted.add_metric([what], count)
        yield noted

    def _health_metrics(self) -> Iterator[Metric]:
        monitor = self._host.watch
        # `facts` is the health monitor's latest snapshot of the node, and `standing` lists the active conditions.
        facts, active = monitor.facts, {condition.name for condition in monitor.conditions.standing}
        if monitor.conditions.word == LEVEL:  # `word` is the overall health state
            active.add(LEVEL)
        condition = GaugeMetricFamily("raclette_condition", "1 for each active health state", labels=["name"])
        for name in (LEVEL, *monitor.conditions.names):  # inactive conditions are exported too, as 0
            condition.add_metric([name], int(name in active))
        yield condition
        yield GaugeMetricFamily(
            "raclette_doubt", "1 while the node warns that it may be behind", int(bool(facts.doubt))
        )
        behind = max(0, facts.highest - facts.height)  # the height that peers credibly claim, less ours
        yield GaugeMetricFamily("raclette_blocks_behind", "Blocks behind the peers' height", behind)
        yield CounterMetricFamily("raclette_view_changes", "Leaders abandoned for a failure", monitor.view_changes)
        yield CounterMetricFamily("raclette_votes", "Votes sent", facts.votes_cast)
        if facts.term is not None:  # None under a protocol without terms
            yield GaugeMetricFamily("raclette_term", "Number of the current term", facts.term)
            yield GaugeMetricFamily("raclette_validators", "Validators of the current term", len(facts.voters))
            role = GaugeMetricFamily("raclette_role", "1 for this node's role in the current term", labels=["name"])
            for name in ROLES:
                role.add_metric([name], int(name == facts.role))
            yield role
        if facts.disk_free is not None:
            yield GaugeMetricFamily("raclette_disk_free_bytes", "Free space for the data folder", facts.disk_free)
        if (folder := self._host.settings.data_dir) is not None:
            yield GaugeMetricFamily(
                "raclette_backup_timestamp_seconds",
                "When this database was last backed up, and uploaded if it has a repository; 0 if never",
                last_copy_time(folder),
            )
        if facts.clock_offset is not None:
            offset = facts.clock_offset / SECOND  # from nanoseconds
            yield GaugeMetricFamily(
                "raclette_clock_offset_seconds", "Lead of this clock over the peers' clocks", offset
            )

    def _chain_metrics(self, view: NodeView) -> Iterator[Metric]:
        yield GaugeMetricFamily("raclette_head_number", "Height of the head", view.head.number)
        yield GaugeMetricFamily("raclette_final_number", "Height of the last final block", view.finalized.number)
        yield GaugeMetricFamily("raclette_first_number", "Height of the first block that is not pruned", view.first)
        timestamp = view.finalized.timestamp
        yield GaugeMetricFamily("raclette_final_timestamp_seconds", "When the last final block was made", timestamp)
        yield GaugeMetricFamily("raclette_peers", "Peers of the node", len(view.peers()))
        yield from _mempool_metrics(view.mempool())


class TrackerCollector(Collector):
    """Reads a tracker and its transport at the moment of a scrape."""

    def __init__(self, host: TrackerHost, transport: TlsTransport) -> None:
        self._host = host
        self._transport = transport

    def collect(self) -> Iterator[Metric]:
        """Yield all metrics of the tracker."""
        status = self._host.status()
        yield GaugeMetricFamily("raclette_tracker_peers", "Peers on the tracker's list", status["listed"])
        yield GaugeMetricFamily("raclette_tracker_records", "Peer records, also of unlisted peers", status["records"])
        yield GaugeMetricFamily("raclette_tracker_undelivered", "Announcements in the outbox", status["undelivered"])
        yield _fault_metric(self._host.faults)
        yield from _link_metrics(self._transport)


def _fault_metric(counts: Mapping[str, int]) -> Metric:
    faults = CounterMetricFamily("raclette_faults", "Rules broken by peers", labels=["reason"])
    for reason, count in sorted(counts.items()):
        faults.add_metric([reason], count)
    return faults


def _link_metrics(transport: TlsTransport) -> Iterator[Metric]:
    links = transport.links()
    yield GaugeMetricFamily("raclette_links", "Links that are up", len(links))
    waiting = GaugeMetricFamily("raclette_lane_bytes", "Bytes in the send queues of all links", labels=["lane"])
    for lane in Lane:
        waiting.add_metric([lane.name.lower()], sum(link.queued_bytes[lane] for link in links))
    refused = CounterMetricFamily("raclette_links_refused", "Connections that became no link", labels=["reason"])
    for reason, count in sorted(transport.counters.refusals.items()):
        refused.add_metric([reason], count)
    lost = CounterMetricFamily("raclette_links_lost", "Links that ended", labels=["reason"])
    for reason, count in sorted(transport.counters.links_lost.items()):
        lost.add_metric([reason], count)
    yield from (waiting, refused, lost)


def _mempool_metrics(stats: Mapping[str, int]) -> Iterator[Metric]:
    waiting = GaugeMetricFamily("raclette_mempool_transactions", "Transactions in the mempool", labels=["state"])
    for state in ("pending", "queued"):  # as in geth: executable now, or waiting for an earlier nonce
        waiting.add_metric([state], stats[state])
    yield waiting
    yield GaugeMetricFamily("raclette_mempool_transactions_max", "Capacity of the mempool", stats["limit"])
    yield GaugeMetricFamily("raclette_mempool_bytes", "Size of pooled transactions", stats["bytes"])
    # Also export all figures under one name, which the dashboards of earlier versions read.
    everything = GaugeMetricFamily("raclette_mempool", "All mempool figures, in mixed units", labels=["what"])
    for what, count in stats.items():
        everything.add_metric([what], count)
    yield everything


# Metrics of a database table: (key in `describe_storage`, suffix of the metric's name, help text).
_TABLE_COUNTERS = (
    ("reads", "reads", "Keys looked up"),
    ("misses", "misses", "Keys looked up that the table did not have"),
    ("scanned", "scanned_rows", "Rows returned by scans"),
    ("read_bytes", "read_bytes", "Bytes returned by lookups and scans"),
    ("writes", "writes", "Keys set"),
    ("deletes", "deletes", "Keys deleted"),
    ("written_bytes", "written_bytes", "Bytes written to the write-ahead log"),
    ("stalls", "stalls", "Times that RocksDB slowed or stopped writers"),
)
_TABLE_SIZES = (
    ("keys", "keys", "Keys, as RocksDB estimates them"),
    ("disk_bytes", "disk_bytes", "Size of the table's files"),
    ("memory_bytes", "memory_bytes", "Size of the table's write buffers"),
)


def _table_metrics(tables: Sequence[Mapping[str, Any]]) -> Iterator[Metric]:
    """Yield the metrics of each database table; an in-memory store has none."""
    groups = ((CounterMetricFamily, _TABLE_COUNTERS), (GaugeMetricFamily, _TABLE_SIZES))
    for family_class, definitions in groups if tables else ():
        for key, name, help_text in definitions:
            family = family_class(f"raclette_table_{name}", help_text, labels=["table"])
            for table in tables:
                if table[key] is not None:
                    family.add_metric([table["table"]], table[key])
            yield family


def make_registry(host: LiveHost, transport: TlsTransport, view: NodeView | None) -> CollectorRegistry:
    """Create a separate registry, so that nodes can share a process, and attach the host's two histograms."""
    registry = CollectorRegistry()
    sync = Histogram("raclette_sync_seconds", "Duration of an fsync", buckets=SYNC_SECONDS_BUCKETS, registry=registry)
    gate = Histogram(
        "raclette_gate_seconds", "Duration of a batch of frame checks", buckets=GATE_SECONDS_BUCKETS, registry=registry
    )
    # A histogram needs every sample, so it cannot be read at a scrape. The host reports each through these callbacks.
    host.effects.observe_sync_seconds = sync.observe
    host.scheduler.observe_job_seconds = gate.observe
    registry.register(HostCollector(host, transport, view))
    return registry


class MetricsServer:
    """A minimal HTTP/1.1 server, one request per connection.

    A new connection is always accepted. A full server closes the oldest connection of the IP network that has the most.
    Idle connections from one network (IPv4 /24, IPv6 /64) thus cannot lock out a scraper in another.
    """

    def __init__(self, render: Callable[[], bytes], readiness: Callable[[], tuple[bool, str]] | None = None) -> None:
        """Serve `render()` at `/metrics`, and `readiness()` (ready, health state) at `/ready` if given."""
        self._render = render
        self._readiness = readiness
        self._server: asyncio.Server | None = None
        # The client's network of each open connection, oldest first.
        self._open: dict[asyncio.StreamWriter, str] = {}
        # The last body of `/metrics`, and the `time.monotonic()` until which it is reused.
        self._cached_page = b""
        self._fresh_until = 0.0
        self.port = 0  # the bound port, once `start` has run

    @classmethod
    def of(cls, registry: CollectorRegistry, host: LiveHost | None = None) -> MetricsServer:
        """Return a server for this registry and the readiness of `host`."""
        return cls(lambda: generate_latest(registry), None if host is None else host.watch.readiness)

    @classmethod
    def of_tracker(cls, host: TrackerHost, transport: TlsTransport) -> MetricsServer:
        """Return a server for a tracker, which is ready until it fails."""
        collector = TrackerCollector(host, transport)
        return cls(lambda: generate_latest(collector), lambda: (False, "failed") if host.failure else (True, LEVEL))

    async def start(self, host: str, port: int, *, awaits_address: bool = False) -> None:
        """Listen at the network address `host`. Raises ConfigError if the port cannot be bound.

        `awaits_address` allows an IP address that the machine does not have yet.
        """
        # "metrics.listen" is the setting that an error message names.
        listener = bind(host, port, "metrics.listen", awaits_address=awaits_address)
        self.port = int(listener.getsockname()[1])
        self._server = await asyncio.start_server(self._serve, sock=listener, limit=REQUEST_BYTES_MAX)

    async def stop(self) -> None:
        """Stop listening, without waiting for open requests. Idempotent."""
        if self._server is not None:
            self._server.close()
            self._server = None

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._admit(writer)
        try:
            async with asyncio.timeout(REQUEST_SECONDS_MAX):
                head = await reader.readuntil(b"\r\n\r\n")
                writer.write(self._answer(head))
                writer.close()
                await writer.wait_closed()
        except OSError, TimeoutError, asyncio.IncompleteReadError, asyncio.LimitOverrunError:
            return
        finally:
            self._open.pop(writer, None)
            writer.transport.abort()  # `close` would keep the socket until the client has read everything

    def _admit(self, writer: asyncio.StreamWriter) -> None:
        """Register a new connection. If there are too many, close the oldest of the network that has the most."""
        address = writer.get_extra_info("peername")
        self._open[writer] = network_of(address[0]) if address else ""
        if len(self._open) > CONNECTIONS_MAX:
            counts = Counter(self._open.values())
            # Among equals, `max` returns the first, which is the oldest.
            oldest = max(self._open, key=lambda connection: counts[self._open[connection]])
            del self._open[oldest]
            oldest.transport.abort()

    def _answer(self, head: bytes) -> bytes:
        """Return the HTTP response to a request, whose `head` begins with `METHOD PATH[?QUERY] VERSION`."""
        method, _, rest = head.partition(b" ")
        status, content_type, body = self._page(rest.partition(b" ")[0].partition(b"?")[0], method)
        lines = (f"HTTP/1.1 {status}", f"Content-Type: {content_type}", f"Content-Length: {len(body)}")
        answer = "\r\n".join((*lines, "Connection: close", "", "")).encode()
        return answer if method == b"HEAD" else answer + body

    def _page(self, path: bytes, method: bytes) -> tuple[str, str, bytes]:
        """Return status, content type and body."""
        if method in (b"GET", b"HEAD"):
            if path == b"/metrics":
                return "200 OK", CONTENT_TYPE_LATEST, self._render_cached()
            if path == b"/live":
                return "200 OK", _TEXT, b"alive\n"
            if path == b"/ready" and self._readiness is not None:
                is_ready, state = self._readiness()
                return "200 OK" if is_ready else "503 Service Unavailable", _TEXT, f"{state}\n".encode()
        return "404 Not Found", _TEXT, b"GET /metrics, /live or /ready\n"

    def _render_cached(self) -> bytes:
        """Return the metrics page. At a `RENDER_SHARE` of 0.1, one that took 20 ms to render is valid for 200 ms."""
        began = time.monotonic()
        if began >= self._fresh_until:
            self._cached_page = self._render()
            self._fresh_until = began + (time.monotonic() - began) / RENDER_SHARE
        return self._cached_page
