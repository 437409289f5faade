"""A model of servers that share a repository. Each action runs the real code, and checks the four invariants.

The invariants are those of docs/reference/backups.md. The model knows every uploaded chain, also of deleted snapshots.
It reads no tag and none of the servers' records.
"""

import inspect
import io
import json
import shutil
import subprocess
import time
from contextlib import closing, redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass, replace
from itertools import count
from types import SimpleNamespace

from restic_programs import FakeRestic
from server_machines import PRUNING, Machine, found, make_blocks, verify_with_short_windows, with_one_opening_thread

from raclette.chain import reads
from raclette.cli.nodes import server_restore, voting_record
from raclette.deploy.server import restic, retention
from raclette.deploy.server.backup import back_up, backup_lock
from raclette.deploy.server.backup_service import COPY_SETTINGS
from raclette.live.backup import write_backup
from raclette.live.server_copies import series_of
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.store.database import open_existing

MINUTE, HOUR, DAY = 60, 3600, 86_400
# An upload is in doubt while the repository cannot know that it was given up, or if it repeats given-up blocks.
OWED, IN_DOUBT, GIVEN_UP = "owed", "in doubt", "given up"


class Killed(BaseException):
    """The end of a process by SIGKILL or a power cut, which no handler of Raclette sees."""


@dataclass
class Upload:
    key: bytes
    blocks: tuple
    is_0_19: bool
    state: str

    def is_comparable_at(self, machine):
        return not self.is_0_19 and len(self.blocks) >= machine.first


def command(function, *arguments, **options):
    """Run a command that confirms its question, and return its JSON. Its errors stay exceptions."""
    output = io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True)
    with redirect_stdout(output), redirect_stderr(io.StringIO()):
        inspect.unwrap(function)(*arguments, yes=True, json=True, **options)
    return json.loads(output.buffer.getvalue())


class Life:
    """A chain with one block and one backup on its `founder`. A `peer` is a second validator, which never fails."""

    def __init__(self, root, patch, *, program=FakeRestic, prunes=False, has_peer=False, is_0_19=False):
        self.folders = (root / f"machine-{number}" for number in count())
        self.now, self.clock, self.fault = 1_800_000_000, 0, None
        self.settings = PRUNING if prunes else {}
        self.uploads, self.decisions, self.chains = {}, [], {}
        # Whether a clock has jumped, or a chain has continued from two places: then dates prove nothing.
        self.is_disordered = False
        self.restic, self.repository = program(root / "storage"), restic.Repository(str(root / "storage"), "on paper")
        self._replace_surroundings(patch)
        self.repository.open_or_create()
        machines = found([next(self.folders) for _ in range(1 + has_peer)])
        self.founder, self.peer = machines[0], machines[1] if has_peer else None
        self.founder.is_0_19 = is_0_19
        for machine in machines:
            self.repository.save(machine.folder)
        self.pay(self.founder)
        self.timer(self.founder)

    def _replace_surroundings(self, patch):
        patch.setenv("RESTIC_PASSWORD", self.repository.password)
        patch.setattr(time, "time", lambda: self.now + self.clock)
        patch.setattr(restic, "subprocess", SimpleNamespace(**vars(subprocess) | {"run": self._run_restic}))
        patch.setattr(restic, "shutil", SimpleNamespace(which=str))
        patch.setattr(retention, "KEPT", retention.Policy(last=1, hourly=2, daily=0, monthly=0))
        patch.setattr(reads, "verify_chain", verify_with_short_windows)
        patch.setattr("raclette.store.recovery.database_options", with_one_opening_thread)
        for needs_systemd in ("publish", "refuse_former_node"):
            patch.setattr(server_restore, needs_systemd, lambda folder: None)

    def _run_restic(self, words, **options):
        verb = words[2]
        if self.fault == f"{verb} hangs":
            self.wait(2 * HOUR)
            raise KeyboardInterrupt
        if self.fault == f"{verb} is locked out":
            return subprocess.CompletedProcess(words, 1, "", "repository is already locked")
        done = self.restic.run(words, **options)
        if self.fault == f"killed after {verb}":
            raise Killed
        return done

    def _begin(self, clock=0):
        self.wait(10 * MINUTE)
        self.clock = clock

    def wait(self, seconds):
        self.now += seconds

    def set_clock(self, machine, ahead):
        machine.clock, self.is_disordered = ahead, True

    def pay(self, machine, blocks=1):
        self._begin()
        make_blocks([machine, self.peer] if self.peer else [machine], blocks, self.now, self.settings)
        self.chains[f"0x{machine.blocks[-1].hex()}"] = machine.blocks

    def clone(self, machine):
        """Return a copy of the machine's disk: a second machine, or the image for a later rollback."""
        self.is_disordered = True
        return machine.copied(next(self.folders))

    def move(self, machine):
        """Follow "Move a node", but leave the old machine's timer on."""
        new = self.clone(machine)
        command(voting_record.mark_lost, machine.data)
        machine.signs = False
        return new

    def delete(self, machine):
        shutil.rmtree(machine.folder)

    def timer(self, machine, fault=None):
        """Run a backup. Without a fault it must upload, whatever other machines have done."""
        self._begin(machine.clock)
        before, self.fault, is_complete = self.restic.ids(), fault, False
        with suppress(*(Killed, KeyboardInterrupt, StoreRefused) if fault else ()), backup_lock(machine.folder):
            (self._back_up_as_0_19 if machine.is_0_19 else back_up)(machine.folder)
            is_complete = True
        after, self.fault = self.restic.ids(), None
        for name in after - before:
            self._note_upload(machine, name)
        for name in before - after:
            self._check_deletion(machine, name)
        if is_complete and not machine.is_0_19:
            assert len(after - before) == 1, "a backup has left no snapshot"
            self._check_status(machine)

    def _back_up_as_0_19(self, folder):
        manifest = write_backup(folder / "data/db", folder / "backup/chain.backup", lambda *_: None)
        subprocess.run(["sh", "-c", COPY_SETTINGS], cwd=folder, check=True)
        tags = f"raclette-{manifest['genesis'][2:]}", f"series-{series_of(folder / 'data/db')}"
        options = [f"--tag={tag}" for tag in (*tags, f"height-{manifest['head']}")]
        self.repository._execute("backup", *options, ".", cwd=folder / "backup")
        self.repository._run("forget", f"--tag={','.join(tags)}", "--group-by=", "--keep-last=2")

    def _note_upload(self, machine, name):
        is_repeated = any(machine.blocks[-1] in blocks for blocks in self.decisions[machine.decided_at :])
        self.uploads[name] = Upload(machine.key, machine.blocks, machine.is_0_19, IN_DOUBT if is_repeated else OWED)
        machine.uploads |= {name}
        machine.uploaded_at = time.time()
        for upload in machine.untold:
            upload.state = GIVEN_UP

    def _check_deletion(self, machine, name):
        if machine.is_0_19:
            assert self.uploads[name].is_0_19, "release 0.19 has deleted a snapshot of this release"
        else:
            assert name in machine.uploads, "a server has deleted another's snapshot"
            assert machine.has(self.uploads[name].blocks), "a server has deleted abandoned blocks"

    def _uploads_of(self, key, *states):
        return [one for one in self.uploads.values() if one.key == key and one.state in states]

    def _lacks(self, machine, *states):
        uploads = self._uploads_of(machine.key, *states)
        return any(one.is_comparable_at(machine) and not machine.has(one.blocks) for one in uploads)

    def _check_status(self, machine):
        is_given_up = any(machine.blocks[-1] in blocks for blocks in self.decisions[machine.decided_at :])
        may_overlap = self.decisions and self.is_disordered and any(one.is_0_19 for one in self.uploads.values())
        if self._lacks(machine, OWED):
            assert machine.warning(), "the check misses final blocks that the server lacks"
        elif not (self._lacks(machine, IN_DOUBT) or is_given_up or may_overlap):
            assert not machine.warning(), "the check raises a false alarm"

    def check_age(self, machine):
        self.clock = machine.clock
        if not machine.is_0_19 and time.time() - machine.uploaded_at > 3 * HOUR:
            assert machine.warning(), "the check misses three hours without an upload"

    def restore(self, snapshot=None, fault=None):
        """Restore on a new machine, whose first backup may fail. Return it; None after a justified refusal."""
        self._begin()
        machine = Machine(next(self.folders), self.founder.key, uploaded_at=time.time())
        try:
            told = command(server_restore.restore, machine.folder, self.repository.address, snapshot=snapshot)
        except ConfigError:
            assert snapshot is None, "a restore refuses the snapshot that it was given"
            assert self._may_refuse(), "a restore refuses without a cause"
            return None
        machine.blocks = self.chains[told["final_hash"]]
        with closing(open_existing(machine.data / "db")[0]) as store:
            machine.read_chain(store)
        if snapshot is None:
            assert not self._has_several_keys(), "a restore has chosen between keys"
            assert not self._lacks(machine, OWED), "a restore has lost final blocks"
            owed = self._uploads_of(machine.key, OWED)
            assert self.is_disordered or all(machine.has(one.blocks) for one in owed), "a restore has lost old blocks"
        self._give_up(machine)
        self.timer(machine, fault)
        self.is_disordered = True
        return machine

    def _has_several_keys(self):
        return len({one.key for one in self.uploads.values()}) > 1

    def _may_refuse(self):
        uploads = self._uploads_of(self.founder.key, OWED, IN_DOUBT)
        longest = replace(self.founder, blocks=max((one.blocks for one in uploads), key=len))
        is_forked = not all(longest.has(one.blocks) for one in uploads)
        cannot_tell = self.is_disordered and (self.settings or any(one.is_0_19 for one in uploads))
        return is_forked or cannot_tell or self._has_several_keys()

    def sign_again(self, machine):
        """Declare this machine's chain the valid one."""
        self._begin(machine.clock)
        command(voting_record.mark_lost, machine.data)
        command(voting_record.sign_again, machine.data)
        machine.signs = True
        self._give_up(machine)

    def restore_database(self, machine, snapshot):
        """Follow "Restore all nodes" in the server's own folder, with the chain's file of a snapshot."""
        self._begin(machine.clock)
        copy = next(self.folders)
        copy.mkdir()
        self.repository.download(restic.Snapshot(0, snapshot, ""), copy)
        shutil.rmtree(machine.data / "db")
        server_restore.restore_database(copy / "chain.backup", machine.data, machine.folder / "genesis.json")
        machine.blocks, self.is_disordered = self.uploads[snapshot].blocks, True
        with closing(open_existing(machine.data / "db")[0]) as store:
            machine.read_chain(store)
        self.sign_again(machine)

    def _give_up(self, machine):
        later = [one for one in self._uploads_of(machine.key, OWED, IN_DOUBT) if not machine.has(one.blocks)]
        for upload in later:
            upload.state = IN_DOUBT
        self.decisions.append({block for one in later for block in one.blocks} - set(machine.blocks))
        machine.decided_at = len(self.decisions)
        machine.untold += tuple(one for one in later if one.is_comparable_at(machine))

    def snapshots(self):
        """Return the ids of the founder's key that the repository has, in the order of their upload."""
        stored = self.restic.ids()
        return [name for name, one in self.uploads.items() if name in stored and one.key == self.founder.key]
