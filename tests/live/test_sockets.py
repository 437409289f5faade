"""Tests of listening sockets for each form of address, and of TLS contexts on systems without /proc."""

import errno
import os
import socket
import ssl
from pathlib import Path

import pytest
from structlog.testing import capture_logs
from system_features import needs_free_bind, needs_ipv6

from raclette.live import sockets
from raclette.live.sockets import bind
from raclette.live.transport import tls
from raclette.primitives.errors import ConfigError

# No machine has it (RFC 5737).
FOREIGN = "192.0.2.7"


def reaches(listener: socket.socket, host: str) -> bool:
    try:
        socket.create_connection((host, listener.getsockname()[1]), 5).close()
    except OSError:
        return False
    return True


@pytest.mark.parametrize(
    ("host", "reached"),
    [("127.0.0.1", {"127.0.0.1"}), ("localhost", {"127.0.0.1"}), ("::1", {"::1"}), ("::", {"127.0.0.1", "::1"})],
)
@needs_ipv6
def test_socket_listens_on_every_family_of_its_address(host: str, reached: set[str]) -> None:
    with bind(host, 0) as listener:
        assert {one for one in ("127.0.0.1", "::1") if reaches(listener, one)} == reached


@pytest.mark.parametrize("refusal", [errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL])
def test_socket_for_every_address_needs_no_ipv6(monkeypatch: pytest.MonkeyPatch, refusal: int) -> None:
    plain = sockets._listen

    def without_ipv6(family: socket.AddressFamily, *rest: object, **options: object) -> socket.socket:
        if family == socket.AF_INET6:
            raise OSError(refusal, os.strerror(refusal))
        return plain(family, *rest, **options)  # type: ignore[arg-type]

    monkeypatch.setattr(sockets, "_listen", without_ipv6)
    with bind("::", 0) as listener:
        assert reaches(listener, "127.0.0.1")


@needs_free_bind
def test_socket_waits_for_an_address_that_comes_later() -> None:
    with capture_logs() as said, bind(FOREIGN, 0, "rpc.listen", awaits_address=True) as listener:
        assert listener.getsockname()[0] == FOREIGN
    assert [(one["event"], one["key"], one["address"]) for one in said] == [("address-awaited", "rpc.listen", FOREIGN)]
    with pytest.raises(ConfigError, match=r"rpc.listen: cannot listen on 192.0.2.7:0: Cannot assign") as refused:
        bind(FOREIGN, 0, "rpc.listen")
    assert isinstance(refused.value.__cause__, OSError)


@pytest.fixture
def _no_proc(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(tls, "_FILES_IN_MEMORY", (str(tmp_path / "missing"),))


@pytest.mark.usefixtures("_no_proc")
def test_tls_context_needs_no_proc() -> None:
    assert isinstance(tls.context_for(bytes(32), server=True), ssl.SSLContext)


@pytest.mark.usefixtures("_no_proc")
def test_tls_context_names_what_is_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(**_: object) -> None:
        raise FileNotFoundError(errno.ENOENT, "No usable temporary directory")

    monkeypatch.setattr(tls.tempfile, "TemporaryDirectory", refuse)
    with pytest.raises(ConfigError, match="needs /proc or a folder for temporary files"):
        tls.context_for(bytes(32), server=False)
