"""The reference of log events. Names, levels and fields are read from every logging call in the source.

Generation fails for an event without a meaning here, for a meaning without an event, and for a call whose event is no
literal, unless it is listed in _COMPUTED.
"""

import ast
import re
from collections.abc import Iterator
from typing import NamedTuple

from references.common import PACKAGE, check_described, codes, document, table

_LEVELS = {name: name for name in ("debug", "info", "warning", "error", "critical")} | {"exception": "error"}
# Files that may log through structlog: those that name a logger, and those whose events a host logs for them.
_LOGS = re.compile(r"(?<!get)Logger\(|get_logger\(|out\.note\(|LogEvent\(")
# Calls whose event is no literal, with the events that they add: none if the call only passes on another's.
_COMPUTED = {
    ("live/host.py", "effect.what"): (),
    ("live/sockets.py", "event"): (),
    ("live/tracker/service.py", "what"): (),
    ("live/tracker/machine.py", "f'peer-{what}'"): ("peer-joined", "peer-left", "peer-silent"),
}
_INTRODUCTION = """A node or tracker logs to standard error, as text or JSON lines: see [`[log]`](settings.md#log) and
[monitoring](../operate/monitoring.md). Each line has `timestamp`, `level`, `event`, and usually the `component` that
wrote it. `advice` is a remedy, and `exception` a traceback.

Errors of the RPC server, the explorer and libraries are free text. In a JSON log, that text is the `event`, and
`source` names its origin."""
_MEANINGS = {
    "address-awaited": "The machine does not have the address of the setting `key` yet. The node listens once it has.",
    "announcements-not-stored": "The tracker's outbox had no room for `count` announcements.",
    "bad-record": "The tracker sent an invalid peer record, which is ignored.",
    "compacted": "The node has rewritten a table without its pruned rows.",
    "compaction-freed-nothing": "A table is no smaller after a rewrite: a reader holds its files, or RocksDB failed.",
    "compaction-stopped": "Freeing the space of pruned blocks failed. The node tries again at its next start.",
    "compaction-waits": "The disk lacks the room to free the space of pruned blocks in `table`. Make room.",
    "condition-began": "The health state `name` began. Its level is info while the node joins.",
    "condition-ended": "The health state `name` ended after `after_s` seconds.",
    "database-end-dropped": "The database's unsynced last writes were dropped, as after a power cut.",
    "database-exchanged": "The database is an old copy, or not the one that last ran here. Its voting record is lost.",
    "database-missing": "A node has run here, but `path` has no database. A start without it loses the voting record.",
    "drain-timeout": "At shutdown, `waiting` effects still waited for the disk when the time ran out.",
    "engine-restarted": "The engine raised an exception and restarted from its records. Report it as a bug.",
    "evidence": "The node stored proof that `accused` broke the protocol.",
    "fault": "A peer broke a rule. Its penalty `score` leads to a ban, or to `validator-rationed`.",
    "few-open-files": "The limit of open files is too low. Further fields give the reduced connection limits.",
    "fork-ended": "The peer of an earlier `fork-found` no longer contradicts this node's chain.",
    "fork-found": "The peer has a certified block in place of this node's final block `number`, which has `hash`.",
    "gate-bug": "Checking a peer's frame raised an unexpected exception. Report it as a bug.",
    "genesis-ahead": "The genesis timestamp lies in the future, and no block can be earlier.",
    "genesis-spelled-otherwise": "The genesis file spells `alloc` differently than when the database was created.",
    "genesis-unused": "The genesis file has keys of other clients, which are ignored.",
    "index-stopped": "Indexing failed. The node continues without it.",
    "key-changed": "The data folder was last used with another node key.",
    "leader-given-up": "The node abandoned a leader `times` more times, and `all` times since its start.",
    "ledger-failed": "The ledger raised an unexpected exception for a submitted transaction.",
    "link-down": "A link to a peer ended.",
    "link-refused": "A connection did not become a link.",
    "listens-on-loopback": "A library peer cannot have its port on all interfaces, so other machines cannot dial it.",
    "link-up": "A link to a peer was established; `dialled` if this side opened it.",
    "new-head": "The chain has a new head. `removed` counts the blocks that a reorganisation dropped. "
    "While many certified blocks await their import, only every thousandth is logged.",
    "no-compiled-code": "The node runs without machine code: slower, with equal results.",
    "node-failed": "The node stops because of `error`.",
    "node-ready": "The node has started and listens for peers.",
    "peer-cloned": "Two processes use the peer's key in turn. `address` is that of the last one.",
    "peer-dropped": "The node closed a link and bans the peer for `ban_s` seconds.",
    "validator-rationed": "A validator has broken too many rules. Its requests and gossip are rationed for `seconds`.",
    "peer-joined": "The tracker added a peer to its list, or changed its record.",
    "peer-left": "A peer signed off at the tracker.",
    "peer-silent": "The tracker removed a peer that answers no pings.",
    "python-warning": "A Python warning, in a JSON log.",
    "chain-not-shared": "A program used a library peer that has connected, but knows of no peer on its branch.",
    "contests-ended": "A library peer has stopped waiting for linked peers to mine `count` values that it had dropped.",
    "rule-differs": "The linked library peer `name` has other code for the chain's rule.",
    "rule-unstable": "A library's rule gave one value two verdicts on the same records.",
    "value-lost": "A value that a library's program had added has become invalid, and is not tried again.",
    "values-undelivered": "A library peer closed or disconnected with `count` values that no other peer has confirmed.",
    "peer-lacks-values": "A library peer left with `count` values that the named `peer` has not confirmed.",
    "pending-not-copied": "A library peer started from a chain without the chain's `count` pending values.",
    "rule-assigned": "A program assigned `data_crit` of a peer or chain, which has no effect.",
    "read-while-behind": "A program read the chain of a library peer at `height`, while peers had reported `highest`.",
    "rules-unknown": "The node has stopped before `term`, whose rules or parameters it does not know.",
    "self-check-not-recorded": "The `file` that keeps the node stopped after a failed self-check could not be written.",
    "signature-process-failed": "The child process of a long sync failed. The node verifies certificates itself.",
    "slow-loop": "The event loop ran `lag_ms` milliseconds late: the machine is overloaded or was suspended.",
    "snapshot-failed": "A joining peer asked for a snapshot, and the node could not write one.",
    "seat-replaced": "A term has given this node's seat to another database. The node stops signing, and disconnects.",
    "seat-renewed": "A term has renewed the seat of this node, which had lost its voting record. It signs again.",
    "block-unjudged": "The chain's rule ran out of memory in this block. The node tries it again, without a vote.",
    "results-differ": "The chain's own code gives other results for this block here. The node does not vote for it.",
    "results-taken": "The node has taken this certified block's results from `peer`. Its header proves them.",
    "own-signature-found": "This node's key has signed with another database, so the node stops signing.",
    "snapshot-written": "The node has written a snapshot for joining peers.",
    "term-started": "The `validators` of `term` have taken over, `above` that block number.",
    "trust-reached": "The trusted block is final here, so the node takes part in consensus.",
    "tracker-failed": "The tracker stops because of `error`.",
    "tracker-fault": "The tracker sent an invalid message.",
    "tracker-joined": "The node joined the tracker and got `neighbours` peers.",
    "tracker-name-taken": "Another key has this node's name at the tracker, so the node joins as `instead`.",
    "tracker-ready": "The tracker has started and listens for peers.",
    "tracker-refused": "The tracker refused the node, which tries again later.",
    "transaction-dropped": "A transaction that this node had accepted expired or became invalid.",
    "transactions-removed": "A reorganisation removed `count` transactions that the mempool refuses now; "
    "`first` is the hash of the first.",
    "uncaught-exception": "A thread or finaliser raised an exception, in a JSON log.",
    "undelivered": "The tracker gave up delivering an announcement.",
    "genesis-doubtful": "The genesis file has a misread address or storage word, or an account whose key is public.",
    "fees-lost": "An active node lacks `node.beneficiary`, so any fees of its blocks go to the zero address.",
    "unsafe-genesis": "A genesis parameter has a risky value; `what` names the risk and a safe value.",
    "validator-found": "The node learned a validator's address.",
    "watch-failed": "The health check raised an exception. The node continues.",
}


class Event(NamedTuple):
    name: str
    level: str
    fields: tuple[str, ...]


def page() -> str:
    """Return the page as Markdown. Raises ValueError unless the described events are those of the code."""
    found = []
    for file in sorted(PACKAGE.rglob("*.py")):
        if _LOGS.search(text := file.read_text("utf-8")):
            found += events_in(file.relative_to(PACKAGE).as_posix(), text)
    check_described("log events", (event.name for event in found), _MEANINGS)
    rows = []
    for name, meaning in sorted(_MEANINGS.items()):
        own = [event for event in found if event.name == name]
        levels = " or ".join(sorted({event.level for event in own}))
        rows.append((f"`{name}`", levels, codes(dict.fromkeys(key for event in own for key in event.fields)), meaning))
    return document("Log events", _INTRODUCTION, table(("event", "level", "fields", "meaning"), rows))


def events_in(file: str, source: str) -> Iterator[Event]:
    """Yield the event of each logging call. Raises ValueError for one whose name cannot be read."""
    for call in ast.walk(ast.parse(source)):
        if not isinstance(call, ast.Call) or not call.args or (level := _level(ast.unparse(call.func))) is None:
            continue
        first, *others = call.args
        names = (first.value,) if isinstance(first, ast.Constant) else _COMPUTED.get((file, ast.unparse(first)))
        if names is None:
            raise ValueError(f"{file}:{call.lineno}: the log event {ast.unparse(first)} is no literal")
        fields = [key.value for one in others for key in getattr(one, "keys", ())]
        fields += [{"exc_info": "exception"}.get(one.arg, one.arg) for one in call.keywords if one.arg]
        fields += ["exception"] if ast.unparse(call.func).endswith(".exception") else []
        yield from (Event(name, level, tuple(fields)) for name in names)


def _level(function: str) -> str | None:
    """Return the level at which a function logs; None for any other function."""
    if found := re.fullmatch(r"(?:(?:self\.)?_log|structlog\.get_logger\(.*\))\.(\w+)", function):
        return _LEVELS.get(found[1])
    return "info" if function.endswith(("out.note", "LogEvent")) else {"_warn": "warning"}.get(function)
