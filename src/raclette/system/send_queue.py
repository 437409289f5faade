"""The size of the kernel's send queue of a TCP connection.

The queue may hold megabytes, so a successful write does not show that the peer is receiving data.
"""

import socket
import struct
import sys
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING or sys.platform != "win32":
    import fcntl
    import termios

# The socket option of macOS that returns the bytes in the send buffer. Python has no constant for it.
_SO_NWRITE = 0x1024


def unacknowledged_bytes(connection: socket.socket) -> int:
    """Return the written bytes that the peer has not acknowledged; 0 if the system does not tell, as Windows."""
    with suppress(OSError, ValueError):  # closed meanwhile
        if sys.platform == "linux":
            return int(struct.unpack("i", fcntl.ioctl(connection.fileno(), termios.TIOCOUTQ, bytes(4)))[0])
        if sys.platform == "darwin":
            return connection.getsockopt(socket.SOL_SOCKET, _SO_NWRITE)
    return 0
