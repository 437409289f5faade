"""Checks of the operating system's limits on open files and threads.

A starting node or *tracker* (the directory server of peers) protects its database from two shortages:

- The database aborts silently if it cannot start a thread. `check_threads` turns that into a clear error beforehand.
- The database fails if sockets have used up the file descriptors. `fit_to_file_limit` lowers the configured numbers of
  connections, so that descriptors remain for the database.
"""

from threading import Event, Thread

from raclette.live.config import NodeConfigFile, TrackerConfigFile
from raclette.live.logs import Logger
from raclette.primitives.errors import MachineRefuses
from raclette.store.tables import open_files_max

_log = Logger("process")


# File descriptors reserved for libraries, logs and listening sockets, with some to spare.
RESERVED_FILES = 64
# An estimate of the threads that a node needs under load: for the database, disk syncs, clients and DNS lookups.
THREADS = 8


def check_threads(count: int = THREADS) -> None:
    """Raise MachineRefuses unless `count` more threads can run at once. This is only a trial, and reserves none."""
    release, started = Event(), list[Thread]()  # `release` keeps each thread alive until all have been tried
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


def fit_to_file_limit[F: (NodeConfigFile, TrackerConfigFile)](config: F, files: int) -> F:
    """Return `config` with fewer connections and downloads if all together could need more than `files` open files.

    `files` is the process's limit of open files. If 800 descriptors could be needed and 400 are free, each setting is
    halved, and a warning logged. No setting falls below 1, so a tiny limit can still be exceeded. `config` is not
    modified: changes go into a copy.
    """
    # Section -> key -> value, for each setting that costs one descriptor per unit. Trackers have only the first two:
    # the links that others have opened, and the connections that are still in their handshake.
    sections = {"limits": {name: getattr(config.limits, name) for name in ("inbound_max", "handshakes_max")}}
    if isinstance(config, NodeConfigFile):
        sections["rpc"] = {"max_connections": config.rpc.max_connections}
        sections["network"] = {"max_peers": config.network.max_peers}
        if config.rpc.files:  # the node offers files for download
            sections["rpc"]["max_downloads"] = config.rpc.max_downloads
    free = max(1, files - RESERVED_FILES - open_files_max())  # `open_files_max` is the database's share
    needed = sum(sum(values.values()) for values in sections.values())
    # Add `max_downloads` a second time, if it is in the sum: while the server replaces one client's downloads with
    # those of another, the files of both are open.
    needed += sections.get("rpc", {}).get("max_downloads", 0)
    # A node can serve a web wallet, the *page*, and each address on which it listens has its own connection limit.
    # That equals `rpc.max_connections`, with one exception: behind a reverse proxy, a much higher default applies
    # unless the operator has set `rpc.max_connections` explicitly.
    if isinstance(config, NodeConfigFile):
        listeners, page_limit = len(config.wallet_page.listen), config.page_limit("max_connections")
        # The first comparison holds only while that proxy default applies.
        if page_limit > config.rpc.max_connections and listeners and needed + listeners * page_limit > free:
            # Give up the proxy default before peers lose any connections. The update keeps the value, but adds the key
            # to Pydantic's `model_fields_set`, so that `config.page_limit` regards it as explicitly set.
            rpc = config.rpc.model_copy(update={"max_connections": config.rpc.max_connections})
            config = config.model_copy(update={"rpc": rpc})
        # Either the page's limit now equals `rpc.max_connections` and shrinks with it, or everything fits even with the
        # proxy default. In that case this sum is too low, which is harmless, since nothing has to shrink.
        needed += listeners * config.rpc.max_connections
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
