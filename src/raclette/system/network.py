"""Options of sockets."""

import socket
import sys
from contextlib import suppress

# How long a probe waits for a connection within this machine. Windows takes two seconds to report a refusal.
LOCAL_CONNECT_SECONDS = 0.1 if sys.platform == "win32" else 1.0
# Some builds of Python, such as conda-forge's, lack this option's name. The numbers are those of `netinet/tcp.h`.
_TCP_NOTSENT_LOWAT = 0x201 if sys.platform == "darwin" else 25
# The offset of `tcpi_notsent_bytes` in `struct tcp_info` of `linux/tcp.h`, since Linux 4.6.
_NOTSENT_OFFSET = 144


def prepare_listener(listener: socket.socket) -> None:
    """Let a socket bind to a port at which closed connections linger, but not to one that another listens on."""
    if sys.platform != "win32":  # Windows does so by default, and its SO_REUSEADDR would allow a port in use
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)


def limit_unsent(connection: socket.socket, size: int) -> None:
    """Make the kernel accept no further writes on a connection while `size` bytes wait to be sent.

    Only Linux enforces the limit. macOS merely reports the socket as writable later, and Windows has no such option.
    """
    if sys.platform != "win32":
        with suppress(OSError):  # an old kernel, or a connection that has just ended
            connection.setsockopt(socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, size)


def unsent_in_kernel(connection: socket.socket) -> int:
    """Return the bytes of a connection that the kernel has accepted and not begun to send; 0 except on Linux."""
    if sys.platform == "linux":
        with suppress(OSError):  # a connection that has just ended
            info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _NOTSENT_OFFSET + 4)
            return int.from_bytes(info[_NOTSENT_OFFSET:], sys.byteorder)
    return 0
