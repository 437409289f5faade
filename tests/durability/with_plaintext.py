"""The command `raclette`, which also writes all that it gives to TLS to `SINK`, where a trace shows it.

Each such write begins with a number for the connection.
"""

import itertools
import ssl
from functools import cached_property

from raclette.cli import main

# It discards writes as /dev/null does, which child processes use.
SINK = "/dev/zero"
NUMBER_BYTES = 4
_numbers = itertools.count()


class CopyingConnection(ssl.SSLObject):
    @cached_property
    def number(self) -> bytes:
        return next(_numbers).to_bytes(NUMBER_BYTES)

    def write(self, data: bytes) -> int:
        count = super().write(data)
        with open(SINK, "wb", buffering=0) as sink:
            sink.write(self.number + data[:count])
        return count


if __name__ == "__main__":
    ssl.SSLContext.sslobject_class = CopyingConnection
    main()
