"""Tests of the options of sockets."""

import socket
import sys

import pytest

from raclette.system.network import limit_unsent


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux limits a socket's unsent bytes")
def test_unsent_bytes_are_limited_although_python_lacks_the_name_of_the_option(monkeypatch):
    option = getattr(socket, "TCP_NOTSENT_LOWAT", 25)
    monkeypatch.delattr(socket, "TCP_NOTSENT_LOWAT", raising=False)
    with socket.socket() as connection:
        limit_unsent(connection, 12_345)
        assert connection.getsockopt(socket.IPPROTO_TCP, option) == 12_345
