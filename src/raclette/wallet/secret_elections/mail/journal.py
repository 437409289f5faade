"""The record of which links were mailed. It has their accounts, and no name, address or link.

Format 1 is `HEADING`, then a line `ROUND ACCOUNT STATE` for each change. Round 0 is the invitation, 1 the first
reminder. The last line of a round and account counts.

The journal lets an interrupted mailing continue without sending a message twice. A message is UNCERTAIN from just
before its transmission until the mail server's reply makes it SENT or REFUSED.
"""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from raclette.primitives.errors import ConfigError
from raclette.store.files import create_file
from raclette.store.locks import folder_locked
from raclette.system.files import sync_file

HEADING = "raclette mail journal, format 1"
UNCERTAIN, SENT, REFUSED = "uncertain", "sent", "refused"
_ENTRY = re.compile(rf"([0-9]+) (0x[0-9a-fA-F]{{40}}) ({UNCERTAIN}|{SENT}|{REFUSED})")


class Journal:
    """The `states` of one round by account, in the order of their last changes."""

    def __init__(self, path: Path, round_: int) -> None:
        """Read the file, and drop a last line that a crash left unfinished. Raises ConfigError, OSError."""
        self.path, self.round = path, round_
        self.states: dict[str, str] = {}
        data = path.read_bytes()
        size = data.rfind(b"\n") + 1
        heading, *lines = data[:size].decode(errors="replace").splitlines() or [""]
        if heading != HEADING:
            raise ConfigError(f"{path} is damaged or from a later version; its first line must be {HEADING!r}")
        for number, line in enumerate(lines, 2):
            if not (entry := _ENTRY.fullmatch(line)):
                raise ConfigError(f"{path}: line {number} is damaged; remove it (one mail may then be sent twice)")
            entry_round, account, state = entry.groups()
            if int(entry_round) == round_:
                self.states.pop(account, None)  # so that the account moves to the end
                self.states[account] = state
        os.truncate(path, size)

    def note(self, account: str, state: str) -> None:
        """Record a state durably. Raises OSError."""
        self.states.pop(account, None)
        self.states[account] = state
        with self.path.open("a", encoding="ascii", newline="\n") as file:
            file.write(f"{self.round} {account} {state}\n")
            file.flush()
            sync_file(file.fileno())


@contextmanager
def open_journal(path: Path, round_: int) -> Iterator[Journal]:
    """Open or create a journal, for this process alone. Raises ConfigError, StoreRefused, OSError."""
    with folder_locked(path.parent, "another command is using this folder; wait until it ends"):
        if not path.exists():
            create_file(path, HEADING + "\n")
        yield Journal(path, round_)
