"""What a power cut is sure to leave of the files that a program has created, after each of its system calls.

Data survives if a sync of its file began after the write and has returned. A name needs such a sync of its folder.
"""

from dataclasses import dataclass, field
from pathlib import Path

from system_calls import Call


@dataclass
class File:
    """The appended bytes of a file, of which the first `synced` are durable. A folder has none."""

    data: bytearray = field(default_factory=bytearray)
    synced: int = 0


@dataclass
class Name:
    """An entry of a folder."""

    file: File = field(default_factory=File)
    is_synced: bool = False


class Disk:
    """The `names` that a program has made. Those from before its start count as durable."""

    def __init__(self) -> None:
        self.names: dict[Path, Name] = {}
        # A deleted name can come back until its folder is synced.
        self.removed: dict[Path, Name] = {}
        # What each thread's running sync covers: a file up to a size, and a folder's entries.
        self._syncing: dict[int, tuple[File, int, list[Name]]] = {}

    def apply(self, call: Call) -> None:
        """Advance by one call."""
        path, target = Path(call.path), Path(call.target)
        file = self.names.get(path, Name()).file
        match call.kind:
            case "create":
                self.names[path] = Name()
            case "append":
                file.data += call.data
            case "remove":
                self.names.pop(path, None)
                self.removed[path] = Name()
            case "link":
                self.names[target] = Name(file)
            case "rename":
                for old in self.within(path):
                    self.names[target / old.relative_to(path)] = self.names.pop(old)
                self.names[target] = Name(file)
            case "sync":
                changed = (*self.names.items(), *self.removed.items())
                entries = [name for child, name in changed if child.parent == path]
                self._syncing[call.thread] = file, len(file.data), entries
            case "synced":
                file, size, entries = self._syncing.pop(call.thread)
                file.synced = max(file.synced, size)
                for name in entries:
                    name.is_synced = True

    def within(self, top: Path) -> list[Path]:
        """Return the names at and below `top`."""
        return [path for path in self.names if path.is_relative_to(top)]

    def surviving(self, path: Path) -> bytes:
        """Return the durable bytes of a new file: none, if its name or a folder above it can be lost."""
        file = self.names[path].file
        return b"" if self._unsynced_names(path) else bytes(file.data[: file.synced])

    def risks(self, path: Path, below: Path = Path("/")) -> list[str]:
        """Return why a power cut can lose a new file or a part of it. Only names `below` that path count."""
        file = self.names[path].file
        found = [f"the name {name} is not synced" for name in self._unsynced_names(path) if below in name.parents]
        if file.synced < len(file.data):
            found.append(f"the content of {path} is not synced")
        return found

    def _unsynced_names(self, path: Path) -> list[Path]:
        return [part for part in (path, *path.parents) if part in self.names and not self.names[part].is_synced]
