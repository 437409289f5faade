"""Health monitor of a live node: collects facts once a second and logs each problem that starts or ends.

The node is a state machine without I/O; its *host* owns the sockets, disk and clocks, and calls `check`. A check:

1. Gathers `Facts`, a snapshot. The node's read-only `NodeView` supplies most, and `_gather` adds the host's.
2. Lets `Conditions` turn the facts into *conditions*, named problems such as "no-quorum". `conditions.standing` lists
   the active ones, and `conditions.word` is the health state: the name of the most severe.
3. Updates the data folder's *metadata*, a file with the node's id, its final height, and the database's *stamp* (a name
   and a count of syncs). By it, the next start detects a changed key, lost blocks, or an old copy of the database.

Terms:

- A *sync* is always a flush of the database to disk. Outputs such as votes wait for it in the queue `host.effects`.
- A *link* is a connection to a peer. An *obstacle* is the transport's reason why there is none, such as "dial-timeout".
- The *tracker* is the directory server that lists peers.
- `facts.voters` are the validators' node ids. `facts.unlinked` of them have no link, and `facts.silent` do not sign.
"""

import asyncio
import shutil
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from raclette.live.database_stamp import Stamper
from raclette.live.folder_metadata import FolderMetadata, read_metadata, write_metadata
from raclette.live.logs import Logger
from raclette.live.peer_load import PeerLoads
from raclette.live.transport.controls import DETAIL_CHARS_MAX, printable
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.health.condition_rules import RULES, explain_isolation, is_late_only_by_own_clock
from raclette.node.health.conditions import JOINING, Conditions, Facts, LeaderChanges, Unreached
from raclette.node.health.lag_watch import LagWatch
from raclette.node.horizon import Horizon
from raclette.node.view import NodeView
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.text import node_label
from raclette.primitives.units import SECOND
from raclette.store.rocks import RocksStore

if TYPE_CHECKING:
    from raclette.live.host import LiveHost

_log = Logger("watch")

# Interval between health checks: short enough for an alarm, long enough to cost nothing.
CHECK_INTERVAL_NS = 1 * SECOND
# Interval at which the database saves its statistics of reads and writes.
STATISTICS_INTERVAL_NS = 10 * SECOND
# Seconds after which an idle node syncs its database, to learn whether the disk still answers.
PROBE_SECONDS = 10.0
# Lag from which the event loop counts as stalled. Less is normal when all cores are busy, as with mining.
STALL_SECONDS = 0.1
# Maximum of reasons for missing links, and of the tracker's peers, that one message names.
REASONS_MAX = 3
# Hexadecimal digits of a node id that messages show.
ID_DIGITS = 16
# Display texts for the transport's reasons.
_TEXTS = {
    "dial-ConnectionRefusedError": "connection refused",
    "dial-timeout": "no answer from the address",
    "refused-banned": "it has banned this node for a while",
    "banned": "banned by this node for a while",
    "wrong-peer": "another node answers at the address",
    "lost": "the link broke",
    "silent": "the link went silent",
    "not-reading": "the link was cut because it did not read",
}
# Reason of a link that ended by a clean shutdown of the peer.
_CLEAN_SHUTDOWN = "shutdown"


class HealthMonitor:
    """The health state and the latest facts of one host. `view` is None if the host has no chain."""

    def __init__(self, host: LiveHost, view: NodeView | None) -> None:
        self._host = host
        self._view = view
        self.conditions = Conditions(RULES)
        self.facts = Facts()  # its `now` is the time (ns) of the snapshot, and 0 before the first one
        self._chain_lag = LagWatch()  # how far the node is behind the chain; unrelated to the event loop's lag
        self.peer_loads = PeerLoads()
        self._stalled_ns = 0  # total stall time of the event loop
        # Set by the host whenever a link ends: the transport's reason, such as "lost". Empty until then.
        self.disconnect_reason = ""
        # Leaders that consensus has abandoned for lack of progress since the start.
        self.view_changes = 0
        self._stamper: Stamper | None = None  # None unless `stamp_with` is called
        self._initial_metadata: FolderMetadata | None = None  # as of this run's start; None until it is loaded
        self._names: dict[bytes, str] = {}  # the last reported names of validators and of peers on a fork
        self._has_joined_tracker = False  # whether the tracker has ever accepted this node
        self._saved_metadata: FolderMetadata | None = None  # what the file has, if known; avoids needless writes
        self._counts_saved_at = 0  # when (ns) the database's statistics were last saved
        self._votes_sent = 0  # the engine's votes that are known to have left `host.effects`
        self._has_logged_bug = False

    def check(self) -> None:
        """Run the health checks, at most once a second. A bug here is logged once and does not affect the node."""
        now = self._host.now()
        if self.facts.now and now - self.facts.now < CHECK_INTERVAL_NS:
            return
        try:
            self._run_checks(now)
        except Exception:
            if not self._has_logged_bug:
                _log.exception("watch-failed")
            self._has_logged_bug = True

    def stamp_with(self, stamper: Stamper) -> None:
        """Stamp the database in each sync, and note its synced stamp in the folder's metadata."""
        self._stamper, self._host.effects.before_sync = stamper, stamper.write

    def record_lag(self, seconds: float) -> None:
        """Record that the event loop ran so many seconds late."""
        if seconds >= STALL_SECONDS:
            self._stalled_ns += int(seconds * SECOND)

    def fail(self, error: BaseException) -> None:
        """Record the node's failure, so that clients see it while they are still served."""
        # The facts name either damage to the database or another failure; the other text stays empty.
        damage = error.what if isinstance(error, StoreDamaged) else ""
        failure = "" if damage else str(error) or type(error).__name__
        self.facts = replace(self.facts, now=self._host.now(), damage=damage, failure=failure)
        self._update_conditions()

    def info(self) -> dict[str, Any]:
        """Return the health state and all active conditions, most severe first, JSON-able."""
        conditions = {condition.name: condition.to_json() for condition in self.conditions.standing}
        if "no-quorum" in conditions and is_late_only_by_own_clock(self.facts):
            conditions["no-quorum"]["by_own_clock"] = True
        return {
            "condition": self.conditions.word,
            "conditions": list(conditions.values()),
            "ready": self.conditions.is_ready,
        }

    def horizon(self) -> Horizon | None:
        """Return which blocks the node has and whether it may lack later ones; None for a host without a chain."""
        if self._view is None:
            return None
        self._load_metadata_once()
        standing = self.conditions.standing
        # Before the first check, and while the node is still JOINING its network, it cannot know the chain's height.
        awaits_peers = not self.facts.now or any(condition.name == JOINING for condition in standing)
        # `height_evidence` is what the node knows of blocks beyond its own head.
        return self._chain_lag.look(self._view.height_evidence(), standing, awaits_peers=awaits_peers)

    def readiness(self) -> tuple[bool, str]:
        """Return whether the node can serve clients, with its health state or the blocking condition."""
        # A condition `is_ready` if the node can serve clients in spite of it.
        blocking = [condition for condition in self.conditions.standing if not condition.is_ready]
        state = f"{blocking[0].name}: {blocking[0].detail}" if blocking else self.conditions.word
        return self.conditions.is_ready, state

    def isolation(self) -> str:
        """Return cause and remedy if the node has no link now, although its tracker lists peers; else ""."""
        return explain_isolation(self._gather(self._host.now()))

    def _run_checks(self, now: int) -> None:
        """Gather facts, update conditions, and do the periodic writes."""
        self.peer_loads.sample((now - self.facts.now) / SECOND, self._host.scheduler.cpu_seconds())
        before, self.facts = self.facts, self._gather(now)
        if before.now:  # the first snapshot has none to compare with
            self._count_view_changes(before.turn, self.facts.turn)
        self._update_conditions()
        # This updates `_chain_lag` while no client asks. The doubt depends on the conditions, so they see it next time.
        horizon = self.horizon()
        self.facts = replace(self.facts, doubt="" if horizon is None else horizon.doubt)
        self.save_metadata()
        # `probe` syncs the database of an idle node. Without a stamper, that sync would have nothing to write.
        if self._stamper is not None:
            self._host.effects.probe(PROBE_SECONDS)
        if now - self._counts_saved_at >= STATISTICS_INTERVAL_NS:
            if isinstance(self._host.store, RocksStore):
                self._host.store.save_counts()
                # By default every sync saves the statistics too, which would slow down each vote.
                self._host.store.sync_saves_counts = False
            self._counts_saved_at = now

    def _update_conditions(self) -> None:
        """Log each condition that starts or ends with the current facts."""
        for condition, ended in self.conditions.look(self.facts):
            if ended:
                _log.info("condition-ended", name=condition.name, after_s=(self.facts.now - condition.since) // SECOND)
            elif condition.name == JOINING:
                _log.info("condition-began", name=condition.name, detail=condition.detail, advice=condition.helps)
            else:
                _log.warning("condition-began", name=condition.name, detail=condition.detail, advice=condition.helps)

    def save_metadata(self) -> None:
        """Update the data folder's metadata for the next start.

        The host also calls this when it stops. The facts may then be old, or may never have been gathered.
        """
        folder, facts, view = self._host.settings.data_dir, self.facts, self._view
        if folder is None or view is None:
            return
        metadata = self._initial_metadata or read_metadata(folder, view.genesis.hash)
        if metadata is None:
            return
        # `former_id` is this node's id before its key changed. Keep it while it is among the validators (`voters`), or
        # while those are unknown because no facts have been gathered.
        former = metadata.former_id if metadata.former_id in facts.voters or not facts.now else b""
        stamp = metadata.stamp if self._stamper is None else self._stamper.stamp_after(self._host.effects.syncs)
        # If the database has lost final blocks, the file keeps the height that the folder once had: `lost_height`.
        # That is 0 once the node has caught up or the chain has gone on, and is not set before the metadata is loaded.
        earlier_final = metadata.final if self._initial_metadata is None else self._chain_lag.lost_height
        updated = metadata._replace(final=max(earlier_final, view.finalized.number), former_id=former, stamp=stamp)
        if updated != self._saved_metadata:
            write_metadata(folder, updated)
            self._saved_metadata = updated

    def _load_metadata_once(self) -> None:
        if self._initial_metadata is None and self._view is not None:
            self._initial_metadata = self._load_metadata(self._view)
            # The previous run's final height becomes `lost_height`, until `horizon` finds that nothing is missing.
            self._chain_lag.recall(self._initial_metadata.final, self._view.height_evidence())

    def _load_metadata(self, view: NodeView) -> FolderMetadata:
        """Read the data folder's metadata, and warn if the node's key has changed."""
        node_id, folder = self._host.node.node_id, self._host.settings.data_dir
        metadata = read_metadata(folder, view.genesis.hash) if folder is not None else None
        if metadata is None:
            return FolderMetadata(node_id, view.genesis.hash)
        if metadata.node_id == node_id:
            self._saved_metadata = metadata
            return metadata
        _log.warning("key-changed", was=metadata.node_id.hex()[:ID_DIGITS], now=node_id.hex()[:ID_DIGITS])
        return metadata._replace(node_id=node_id, former_id=metadata.node_id)

    def _count_view_changes(self, before: LeaderChanges, now: LeaderChanges) -> None:
        """Count and log the leaders that consensus has abandoned between two snapshots, given their `Facts.turn`.

        `given_up` is a running count. It restarts at 0 when `term` changes, usually with a new validator set.
        """
        new = now.given_up - (before.given_up if before.term == now.term else 0)
        if new > 0:
            self.view_changes += new
            _log.info("leader-given-up", times=new, all=self.view_changes)

    # -- facts

    def _gather(self, now: int) -> Facts:
        """Return the node's own facts, extended by the host's facts about links, tracker, disk and clocks."""
        host = self._host
        facts = Facts(peers=len(host.transport.links())) if self._view is None else self._view.facts()
        self._load_metadata_once()
        # Node id -> obstacle, for unlinked validators and for each peer or tracker that is dialled without success.
        obstacles = {}
        if isinstance(host.transport, TlsTransport):
            obstacles, clones = host.transport.obstacles(facts.unlinked), host.transport.clones
            facts = replace(
                facts,
                # A twin is another process with this node's key. A cloned peer runs more than once with its key.
                twins=clones.met,
                twin_witnesses=clones.witnesses(),  # the peers that report a twin
                cloned=clones.cloned(),
                clock_offset=host.transport.clock_offset,
                busy_links=tuple(sorted(host.transport.moving())),  # links with a slow transfer under way
                queued_bytes=sum(sum(link.queued_bytes) for link in host.transport.links()),
                cut_links=host.transport.counters.links_lost["not-reading"],
            )
        shares = self.peer_loads.shares
        floods = {
            peer: percent
            for peer in facts.voters
            if peer in shares and (percent := int(100 * shares[peer].unexplained))
        }
        facts = replace(facts, flood_percent=floods)
        unreached = None if facts.peers else self._unreached()
        # A node without any link misses at least the peers that its tracker lists.
        missing = max(self._count_missing(facts, obstacles), 0 if unreached is None else unreached.listed)
        free, size = _disk_space(host.settings.data_dir)
        return replace(
            facts,
            now=now,
            doubt=self.facts.doubt,
            peers_expected=facts.peers + missing,
            # Without a current obstacle, missing peers are explained by the end of the last link.
            refusals=_most_frequent(obstacles.values()) or _most_frequent([self.disconnect_reason] if missing else []),
            tracker=self._tracker_problem(obstacles),
            names=self._names_of(facts, obstacles),
            former_id=b"" if self._initial_metadata is None else self._initial_metadata.former_id,
            height_before=self._chain_lag.lost_height,
            disk_free=free,
            disk_size=size,
            stood_still=self._stalled_ns,
            unreached=unreached,
            votes_cast=self._count_sent_votes(facts.votes_cast),
            sync_age=int(host.effects.sync_age * SECOND),
            data_folder=str(host.settings.data_dir or ""),
        )

    def _count_sent_votes(self, cast: int) -> int:
        """Return how many of the engine's `cast` votes have been sent. The rest still wait for a sync to disk.

        While outputs are queued, this returns an earlier count, and arranges to update it for a later call.
        """

        def on_sent(future: asyncio.Future[None]) -> None:
            if not future.cancelled():
                self._votes_sent = max(self._votes_sent, cast)

        if len(self._host.effects):
            # The future of `drained` completes once all that is queued now, including these votes, has been sent.
            self._host.effects.drained().add_done_callback(on_sent)
        else:
            self._votes_sent = cast
        return self._votes_sent

    def _unreached(self) -> Unreached | None:
        """Describe the peers that the tracker lists, for a node without a link; None if there are none."""
        handler, transport = self._host.tracker_handler, self._host.transport
        if handler is None or not isinstance(transport, TlsTransport):
            return None
        link = transport.live_link(handler.tracker_id)
        # `online` is a pair: the number of listed peers, and the names and addresses of a few of them.
        if link is None or not (online := handler.online(REASONS_MAX))[0]:
            return None
        # Name the configured address only if it differs from the one from which this node reaches the tracker.
        # `hello.host` is the address that we announce; with `finds_address`, none is configured.
        announced = "" if transport.finds_address or transport.hello.host == link.local_host else transport.hello.host
        return Unreached(*online, transport.port, announced, link.local_host)

    def _count_missing(self, facts: Facts, obstacles: Mapping[bytes, str]) -> int:
        """Count the peers that should be linked and are not."""
        missing, handler = obstacles.keys() | set(facts.unlinked), self._host.tracker_handler
        if handler is not None:
            # The tracker counts as a missing peer until it has once accepted us: before that, other peers are unknown.
            self._has_joined_tracker = self._has_joined_tracker or handler.joined
            missing -= {handler.tracker_id} if self._has_joined_tracker else set()
        # A node that only accepts connections has no list of expected peers. It counts one as missing if its last link
        # has ended other than by a clean shutdown.
        lost_last_link = not facts.peers and self.disconnect_reason not in ("", _CLEAN_SHUTDOWN)
        return len(missing) or (1 if lost_last_link else 0)

    def _tracker_problem(self, obstacles: Mapping[bytes, str]) -> str | None:
        """Return why the node has not joined its tracker ("" if unknown); None if it has, or there is none."""
        handler = self._host.tracker_handler
        if handler is None or handler.joined:
            return None
        return printable(handler.trouble, DETAIL_CHARS_MAX) or _as_text(obstacles.get(handler.tracker_id, ""))

    def _names_of(self, facts: Facts, obstacles: Mapping[bytes, str]) -> Mapping[bytes, str]:
        """Return display labels by node id for the peers that conditions mention.

        Also updates `_names`.
        """
        forked = () if facts.fork is None else facts.fork.peers
        # A hello is a peer's handshake message. `_names` keeps its name for the time after its link has ended.
        hellos = (link.hello for link in self._host.transport.links())
        known = self._names | {hello.node_id: hello.name for hello in hellos if hello.name}
        self._names = {peer: known[peer] for peer in (*facts.voters, *facts.unlinked, *forked) if peer in known}
        suspects = (*forked, *facts.flood_percent, *facts.wrongdoers, *facts.cloned, *facts.abstainers)
        mentioned = (*suspects, *facts.delays, *facts.busy_links, *facts.unlinked, *facts.silent)
        names = {peer: node_label(peer.hex(), known.get(peer, "")) for peer in mentioned}
        for peer in {*facts.unlinked, *facts.silent}:
            why = "does not sign" if peer in facts.silent else _as_text(obstacles.get(peer, ""))
            names[peer] += f" ({why})" if why else ""
        return names


def _as_text(reason: str) -> str:
    # A reason is "code" or "code: detail". Show a known code's text, and of a failed dial only the system's message.
    return _TEXTS.get(reason.partition(":")[0], reason.removeprefix("dial-OSError: ").removeprefix("dial-gaierror: "))


def _most_frequent(reasons: Iterable[str]) -> tuple[str, ...]:
    """Return the most frequent reasons as text, each once."""
    counted = Counter(_as_text(reason) for reason in reasons if reason)
    return tuple(reason for reason, _ in counted.most_common(REASONS_MAX))


def _disk_space(folder: Path | None) -> tuple[int | None, int]:
    """Return the disk's free and total bytes; None and 0 without a folder."""
    if folder is None:
        return None, 0
    try:
        usage = shutil.disk_usage(folder)
    except OSError:
        return None, 0
    return usage.free, usage.total
