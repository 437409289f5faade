"""Checks of the operating system's limits on open files and threads.

The database fails without file descriptors, so the process reduces its connections if its limit is low.
The database aborts silently if it cannot start a thread, so that is tested first.
"""

from threading import Event, Thread
from typing import TypeVar

from raclette.live.config import NodeConfigFile, TrackerConfigFile
from raclette.live.logs import Logger
from raclette.primitives.errors import MachineRefuses
from raclette.store.tables import open_files_max

_log = Logger("process")

F = TypeVar("F", NodeConfigFile, TrackerConfigFile)

# What a process has open without database and connections: libraries, logs, listening sockets; with some to spare.
OWN_FILES = 64
# Threads of a node under load: of the database, the disk, clients, and the search for host names.
THREADS = 8


def check_threads(count: int = THREADS) -> None:
    """Raise MachineRefuses if the process cannot start `count` threads."""
    release, started = Event(), list[Thread]()
    try:
        for _ in range(count):
            thread = Thread(target=release.wait, daemon=True)
            thread.start()
            started.append(thread)
    except RuntimeError as error:
        raise MachineRefuses(
            f"only {len(started)} of {count} threads can be started: raise the limit of processes (ulimit -u, or the "
            "container's pids)"
        ) from error
    finally:
        release.set()
        for thread in started:
            thread.join()


def fitted(config: F, files: int) -> F:
    """Return `config` with fewer connections and downloads if all together could need more than `files` open files."""
    sections = {"limits": {name: getattr(config.limits, name) for name in ("inbound_max", "handshakes_max")}}
    if isinstance(config, NodeConfigFile):
        sections["rpc"] = {"max_connections": config.rpc.max_connections}
        sections["network"] = {"max_peers": config.network.max_peers}
        if config.rpc.files:
            sections["rpc"]["max_downloads"] = config.rpc.max_downloads
    free = max(1, files - OWN_FILES - open_files_max())
    wanted = sum(sum(values.values()) for values in sections.values())
    # Each download has its file open, and up to twice `max_downloads` run while a client gives way.
    wanted += sections.get("rpc", {}).get("max_downloads", 0)
    if isinstance(config, NodeConfigFile):  # each address of the page has `max_connections` of its own
        pages, crowd = len(config.wallet_page.listen), config.page_limit("max_connections")
        if crowd > config.rpc.max_connections and pages and wanted + pages * crowd > free:
            # Peers give up no file for a crowd: once this limit is set, it holds for the pages too.
            rpc = config.rpc.model_copy(update={"max_connections": config.rpc.max_connections})
            config = config.model_copy(update={"rpc": rpc})
        wanted += pages * config.rpc.max_connections
    if wanted <= free:
        return config
    less = {
        section: {name: max(1, value * free // wanted) for name, value in values.items()}
        for section, values in sections.items()
    }
    told = {name: value for values in less.values() for name, value in values.items()}
    _log.warning("few-open-files", files=files, advice="raise the limit (ulimit -n)", **told)
    return config.model_copy(
        update={section: getattr(config, section).model_copy(update=values) for section, values in less.items()}
    )
