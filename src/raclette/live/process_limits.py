"""Checks of the operating system's limits on open files and threads.

The database fails without file descriptors, so the process reduces its connections if its limit is low.
The database aborts silently if it cannot start a thread, so that is tested first.
The process is a node, or a *tracker* (the directory server of peers).
"""

from threading import Event, Thread
from typing import TypeVar

from raclette.live.config import NodeConfigFile, TrackerConfigFile
from raclette.live.logs import Logger
from raclette.primitives.errors import MachineRefuses
from raclette.store.tables import open_files_max

_log = Logger("process")

F = TypeVar("F", NodeConfigFile, TrackerConfigFile)

# File descriptors reserved for libraries, logs and listening sockets, with some to spare.
RESERVED_FILES = 64
# Threads of a node under load: for the database, disk syncs, clients and DNS lookups.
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


def fit_to_file_limit(config: F, files: int) -> F:
    """Return `config` with fewer connections and downloads if all together could need more than `files` open files.

    All such limits shrink by the same factor. `files` is the process's limit of open files.
    """
    # Section -> key -> value, for each limit that costs one file descriptor per unit.
    sections = {"limits": {name: getattr(config.limits, name) for name in ("inbound_max", "handshakes_max")}}
    if isinstance(config, NodeConfigFile):
        sections["rpc"] = {"max_connections": config.rpc.max_connections}
        sections["network"] = {"max_peers": config.network.max_peers}
        if config.rpc.files:  # the node offers files for download
            sections["rpc"]["max_downloads"] = config.rpc.max_downloads
    free = max(1, files - RESERVED_FILES - open_files_max())  # `open_files_max` is the database's share
    needed = sum(sum(values.values()) for values in sections.values())
    # Count downloads of shared files twice: while one client's downloads give way to another's, up to twice
    # `max_downloads` files are open.
    needed += sections.get("rpc", {}).get("max_downloads", 0)
    # The wallet page is a web wallet that the node serves. Each of its addresses has connections of its own, up to
    # `page_limit`: that is `max_connections`, or a much higher default behind a reverse proxy.
    if isinstance(config, NodeConfigFile):
        pages, page_limit = len(config.wallet_page.listen), config.page_limit("max_connections")
        if page_limit > config.rpc.max_connections and pages and needed + pages * page_limit > free:
            # The page's higher default behind a proxy does not fit, and must not cost peers their connections.
            # Assigning `max_connections` its own value marks it as explicitly set, which turns that default off.
            rpc = config.rpc.model_copy(update={"max_connections": config.rpc.max_connections})
            config = config.model_copy(update={"rpc": rpc})
        # If the higher default is still on, the test above has shown that it fits, so the lower limit can stand in.
        needed += pages * config.rpc.max_connections
    if needed <= free:
        return config
    reduced = {
        section: {name: max(1, value * free // needed) for name, value in values.items()}
        for section, values in sections.items()
    }
    log_fields = {name: value for values in reduced.values() for name, value in values.items()}
    _log.warning("few-open-files", files=files, advice="raise the limit (ulimit -n)", **log_fields)
    return config.model_copy(
        update={section: getattr(config, section).model_copy(update=values) for section, values in reduced.items()}
    )
