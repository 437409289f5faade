"""Tests of how a process adapts to low limits on open files and threads."""

import resource
from collections.abc import Iterator
from threading import Thread

import pytest

from raclette.live import process_limits
from raclette.live.config import NodeConfigFile, TrackerConfigFile
from raclette.live.process_limits import RESERVED_FILES, check_threads, fit_to_file_limit
from raclette.primitives.errors import MachineRefuses
from raclette.store.tables import open_files_max
from raclette.system.limits import raise_limit


@pytest.fixture(autouse=True)
def _limit() -> Iterator[None]:
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_process_opens_as_many_files_as_it_may() -> None:
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, hard))
    files = raise_limit()
    assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] in (files, resource.RLIM_INFINITY)
    assert files == hard or (hard == resource.RLIM_INFINITY and files >= 10_240)


@pytest.mark.parametrize(("soft", "expected"), [(256, 10_240), (10_241, 10_241), (65_536, 65_536)])
def test_limit_is_never_lowered_where_the_hard_limit_is_refused(soft: int, expected: int) -> None:
    limits = [(soft, resource.RLIM_INFINITY)]

    def set_as_macos(_: int, wanted: tuple[int, int]) -> None:
        if wanted[0] == resource.RLIM_INFINITY:
            raise ValueError("current limit exceeds maximum limit")
        limits.append(wanted)

    with pytest.MonkeyPatch.context() as macos:
        macos.setattr(resource, "getrlimit", lambda _: limits[-1])
        macos.setattr(resource, "setrlimit", set_as_macos)
        assert raise_limit() == expected


def test_infinite_limit_counts_as_the_default_of_macos() -> None:
    with pytest.MonkeyPatch.context() as macos:
        macos.setattr(resource, "getrlimit", lambda _: (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
        macos.setattr(resource, "setrlimit", lambda *_: None)
        assert raise_limit() == 10_240


@pytest.mark.parametrize("files", [160, 256, 1_024])
@pytest.mark.parametrize("config", [NodeConfigFile(), TrackerConfigFile()])
def test_connections_leave_files_for_the_database(config: NodeConfigFile | TrackerConfigFile, files: int) -> None:
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, hard))
    less = fit_to_file_limit(config, files)
    connections = less.limits.inbound_max + less.limits.handshakes_max
    if isinstance(less, NodeConfigFile):
        connections += less.rpc.max_connections + less.network.max_peers + 2 * less.rpc.max_downloads * less.rpc.files
    assert files // 4 < connections <= files - RESERVED_FILES - open_files_max()


def test_usual_limits_change_no_configuration() -> None:
    config = NodeConfigFile()
    assert fit_to_file_limit(config, 4_096) is config


def test_node_names_the_limit_of_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    check_threads()
    started = []

    class Few(Thread):
        def start(self) -> None:
            if len(started) == 3:
                raise RuntimeError("can't start new thread")
            started.append(self)
            super().start()

    monkeypatch.setattr(process_limits, "Thread", Few)
    with pytest.raises(MachineRefuses, match=r"only 3 of 8 threads can be started: raise the limit"):
        check_threads()
    assert not any(thread.is_alive() for thread in started)
