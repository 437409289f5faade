"""Stand-ins for `subprocess.run` of restic: a fake in memory, and the real program on the test's clock."""

import json
import subprocess
import time
from datetime import UTC, datetime
from itertools import count
from pathlib import Path


def values(words, option):
    return [word.removeprefix(f"{option}=") for word in words if word.startswith(f"{option}=")]


class FakeRestic:
    """The commands that Raclette gives restic. Of the policies of `forget`, it knows only --keep-last.

    All machines have one host name, so `unlock` takes every lock for stale. A command calls `while_locked` with its
    verb, and leaves its lock behind if that raises.
    """

    def __init__(self, _folder):
        self.stored, self.files = {}, {}
        self.held, self.lock_names = {}, (f"{number:08x}" for number in count())

    def ids(self):
        return set(self.stored)

    def locks(self):
        return set(self.held)

    def run(self, command, while_locked, cwd=None, **_):
        _program, _quiet, verb, *words = command
        if verb in ("backup", "forget"):
            if self.held and "forget" in (verb, *self.held.values()):
                return subprocess.CompletedProcess(command, 1, "", "repository is already locked")
            lock = next(self.lock_names)
            self.held[lock] = verb
            while_locked(verb)
            assert self.held.pop(lock, None), "a server has removed a live lock"
        self.cwd = cwd
        output = "" if verb == "cat" else getattr(self, verb)(*words)
        return subprocess.CompletedProcess(command, 0, output, "")

    def unlock(self):
        self.held.clear()

    def backup(self, *words):
        name, date = f"{len(self.files):08x}", datetime.fromtimestamp(time.time(), UTC).isoformat()
        self.files[name] = {one.relative_to(self.cwd): one.read_bytes() for one in self.cwd.rglob("*") if one.is_file()}
        self.stored[name] = {"id": name, "time": date, "tags": values(words, "--tag")}
        return json.dumps({"message_type": "summary", "snapshot_id": name})

    def snapshots(self, *_):
        return json.dumps([*self.stored.values()])

    def list(self, kind, *_):
        return "\n".join({"snapshots": self.stored, "locks": self.held}[kind])

    def dump(self, *words):
        *_, name, path = words
        assert name in self.stored
        assert path == "/" or Path(path[1:]) in self.files[name]

    def restore(self, name, *words):
        assert name in self.stored
        for path, content in self.files[name].items():
            file = Path(*values(words, "--target"), path)
            file.parent.mkdir(exist_ok=True)
            file.write_bytes(content)

    def forget(self, *words):
        names = [word for word in words if not word.startswith("-")]
        if not names:
            [tags], [last] = values(words, "--tag"), values(words, "--keep-last")
            tagged = [one for one in self.stored.values() if set(tags.split(",")) <= set(one["tags"])]
            names = [one["id"] for one in sorted(tagged, key=lambda one: one["time"])[: -int(last)]]
        for name in names:
            del self.stored[name]


class RealRestic:
    def __init__(self, folder):
        self.folder = folder

    def ids(self):
        return {file.name[:8] for file in self.folder.glob("snapshots/*")}

    def locks(self):
        return {file.name for file in self.folder.glob("locks/*")}

    def run(self, command, _while_locked, env, **options):
        date = [f"--time={datetime.fromtimestamp(time.time(), UTC):%F %T}"] if "backup" in command else []
        return subprocess.run([*command, "--no-cache", *date], env=env | {"TZ": "UTC"}, **options)
