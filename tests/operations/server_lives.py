"""A model of servers that share a repository. Each action runs the real code, and checks the invariants.

The invariants are those of docs/reference/backups.md. The model knows every uploaded chain, also of deleted snapshots.
It reads no tag and none of the servers' records.

It leaves out the community's ledger, chains without finality, payments during a backup, lasting damage to the storage,
systemd, servers of 0.18 and 0.20, and a backup of 0.19 during another's. A twin acts only while restic holds a lock.
"""

import inspect
import io
import json
import re
import shutil
import subprocess
import time
from contextlib import closing, redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass, replace
from itertools import count
from types import SimpleNamespace

import pytest
from restic_programs import FakeRestic
from server_machines import PRUNING, Machine, found, make_blocks, verify_with_short_windows, with_one_opening_thread

from raclette.chain import reads
from raclette.cli import prompts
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
# restic exits with 0 after both.
NO_LISTING, SHORT_LISTING = "the listing fails", "the listing omits the newest snapshot"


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
    """Run a command and confirm its question. Return its JSON, with the text `shown` before that question.

    Its errors stay exceptions.
    """
    output, text, shown = io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True), io.StringIO(), []
    with redirect_stdout(output), redirect_stderr(text), pytest.MonkeyPatch.context() as patch:
        for module in (prompts, voting_record):
            patch.setattr(module, "confirm", lambda _question: shown.append(text.getvalue()))
        inspect.unwrap(function)(*arguments, json=True, **options)
    return json.loads(output.buffer.getvalue()) | {"shown": "".join(shown)}


class Life:
    """A chain with one block and one backup on its `founder`. A `peer` is a second validator, which never fails.

    A chain that `idles` makes an empty block when its node runs an hour after the last block.
    """

    def __init__(self, root, patch, *, program=FakeRestic, prunes=False, has_peer=False, is_0_19=False, idles=False):
        self.folders = (root / f"machine-{number}" for number in count())
        self.now, self.clock, self.fault = 1_800_000_000, 0, None
        self.settings = PRUNING if prunes else {}
        self.uploads, self.decisions, self.chains = {}, [], {}
        # The hashes of all blocks with a payment, and the snapshot that the last refusal of a restore has named.
        self.paid, self.advised = set(), None
        # The machine whose backup runs, and the one whose timer fires meanwhile.
        self.acting, self.twin = None, None
        # Whether a clock has jumped, or a chain has continued from two places: then dates prove nothing.
        self.is_disordered = False
        self.restic, self.repository = program(root / "storage"), restic.Repository(str(root / "storage"), "on paper")
        self._replace_surroundings(patch)
        self.repository.open_or_create()
        machines = found([next(self.folders) for _ in range(1 + has_peer)], HOUR if idles else 0)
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
        if (verb, self.fault) == ("snapshots", NO_LISTING):
            return subprocess.CompletedProcess(words, 0, "[]", "could not load snapshots: 503 Service Unavailable")
        before = self.restic.ids()
        done = self.restic.run(words, self._while_locked, **options)
        if (verb, self.fault) == ("snapshots", SHORT_LISTING):
            *others, omitted = json.loads(done.stdout)
            done.stdout, done.stderr = json.dumps(others), f"could not load snapshot {omitted['id']}: 503"
        if self.acting:
            for name in self.restic.ids() - before - set(self.uploads):
                self._note_upload(self.acting, name)
            for name in before - self.restic.ids():
                self._check_deletion(self.acting, name)
        if self.fault == f"killed after {verb}":
            raise Killed
        return done

    def _while_locked(self, verb):
        if self.fault == f"killed during {verb}":
            raise Killed
        if self.twin:
            interrupted = self.acting, self.twin, self.fault, self.clock
            self.timer(self.twin)
            self.acting, self.twin, self.fault, self.clock = interrupted

    def _begin(self, clock=0):
        self.wait(10 * MINUTE)
        self.clock = clock

    def wait(self, seconds):
        self.now += seconds

    def set_clock(self, machine, ahead):
        machine.clock, self.is_disordered = ahead, True

    def pay(self, machine, blocks=1):
        self._begin()
        self.paid |= make_blocks([machine, self.peer] if self.peer else [machine], blocks, self.now, self.settings)
        self.chains[f"0x{machine.blocks[-1].hex()}"] = machine.blocks

    def make_empty_block(self, machine):
        self.wait(HOUR)
        self.pay(machine, blocks=0)

    def drop_repository(self, machine):
        (machine.folder / restic.FILE).unlink(missing_ok=True)
        machine.has_repository, machine.is_0_19 = False, False
        self.timer(machine)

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

    def timer(self, machine, fault=None, twin=None):
        """Run a backup, and that of a `twin` whenever it holds a lock. Only a fault or a recent lock may fail it."""
        self._begin(machine.clock)
        stored, uploads, is_complete = self.restic.ids(), machine.uploads, False
        excused = (Killed, KeyboardInterrupt, StoreRefused) if fault else ()
        if machine.has_repository and not machine.is_0_19 and self._meets_recent_lock(machine):
            excused += (StoreRefused,)
        self.acting, self.twin, self.fault = machine, twin, fault
        with suppress(*excused), backup_lock(machine.folder):
            (self._back_up_as_0_19 if machine.is_0_19 else back_up)(machine.folder)
            is_complete = True
        self.acting = self.twin = self.fault = None
        assert machine.has(machine.local) or machine.is_local_given_up, "a server has replaced its later copy unasked"
        machine.local, machine.is_local_given_up = machine.blocks, False
        machine.thinnable = frozenset(name for name in machine.thinnable if self._continues(machine, name))
        if not is_complete or machine.is_0_19:
            return
        assert len(machine.uploads - uploads) == machine.has_repository, "a backup has left no snapshot"
        if not machine.has_repository:
            assert not machine.warning(), "the check raises a false alarm"
        elif not twin and fault != SHORT_LISTING:  # a server learns of an unlisted snapshot at its next backup
            self._check_status(machine)
            if stored - self.restic.ids():
                kept = machine.thinnable & self.restic.ids()
                assert len(kept) <= sum(retention.KEPT), "a server has forgotten to thin out its snapshots"

    def _meets_recent_lock(self, machine):
        locks = self.restic.locks()
        if locks - machine.locks or time.time() < machine.locks_since:
            machine.locks_since = time.time()
        machine.locks = locks
        return locks and time.time() - machine.locks_since < 30 * MINUTE

    def _continues(self, machine, name):
        return self.uploads[name].is_comparable_at(machine) and machine.has(self.uploads[name].blocks)

    def _back_up_as_0_19(self, folder):
        manifest = write_backup(folder / "data/db", folder / "backup/chain.backup", lambda *_: None)
        subprocess.run(["sh", "-c", COPY_SETTINGS], cwd=folder, check=True)
        tags = f"raclette-{manifest['genesis'][2:]}", f"series-{series_of(folder / 'data/db')}"
        options = [f"--tag={tag}" for tag in (*tags, f"height-{manifest['head']}")]
        self.repository._run("unlock")
        self.repository._execute("backup", *options, ".", cwd=folder / "backup")
        self.repository._run("forget", f"--tag={','.join(tags)}", "--group-by=", "--keep-last=2")

    def _note_upload(self, machine, name):
        is_repeated = any(machine.blocks[-1] in blocks for blocks in self.decisions[machine.decided_at :])
        self.uploads[name] = Upload(machine.key, machine.blocks, machine.is_0_19, IN_DOUBT if is_repeated else OWED)
        machine.uploads |= {name}
        machine.uploaded_at = time.time()
        if not (machine.has_news or self.fault):
            machine.thinnable |= {name}
        if self.fault == SHORT_LISTING:  # the omitted snapshot is given up by the next upload
            return
        machine.has_news = False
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
        if machine.has_repository and not machine.is_0_19 and time.time() - machine.uploaded_at > 3 * HOUR:
            assert machine.warning(), "the check misses three hours without an upload"

    def restore(self, snapshot=None, fault=None):
        """Restore on a new machine, whose first backup may fail. Return it; None after a justified refusal."""
        self._begin()
        machine = Machine(next(self.folders), self.founder.key, uploaded_at=time.time())
        try:
            told = command(server_restore.restore, machine.folder, self.repository.address, snapshot=snapshot)
        except ConfigError as refusal:
            assert snapshot is None, "a restore refuses the snapshot that it was given"
            assert self._may_refuse(), "a restore refuses without a cause"
            self._check_advice(str(refusal))
            return None
        self._take_over(machine, told)
        if snapshot is None:
            assert not self._has_several_keys(), "a restore has chosen between keys"
            assert not self._lacks(machine, OWED), "a restore has lost final blocks"
            owed = self._uploads_of(machine.key, OWED)
            assert self.is_disordered or all(machine.has(one.blocks) for one in owed), "a restore has lost old blocks"
        self._give_up(machine)
        self.timer(machine, fault)
        self.is_disordered = True
        return machine

    def restore_copy(self, old):
        """Restore a machine's folder `backup` on a new one, and return that."""
        self._begin()
        machine = Machine(next(self.folders), old.key, uploaded_at=time.time(), has_repository=old.has_repository)
        self._take_over(machine, command(server_restore.restore, machine.folder, copy=old.folder / "backup"))
        assert machine.blocks == old.local
        self.is_disordered = True
        self._give_up(machine)
        self.timer(machine)
        return machine

    def fail_to_restore(self, fault):
        """Try a restore while the listing is disturbed. Its refusal must name the storage's failure."""
        self._begin()
        self.fault = fault
        with pytest.raises((ConfigError, StoreRefused), match=r"could not load|damaged backups"):
            command(server_restore.restore, next(self.folders), self.repository.address)
        self.fault = None

    def _take_over(self, machine, told):
        machine.blocks = machine.restored = self.chains[told["final_hash"]]
        with closing(open_existing(machine.data / "db")[0]) as store:
            machine.read_chain(store)
        assert all(name in told["shown"] for name in told["given_up"]), "a restore gives up what it has not shown"

    def _has_all_payments(self, upload, *states):
        return all(self.paid & set(one.blocks) <= set(upload.blocks) for one in self._uploads_of(upload.key, *states))

    def _check_advice(self, refusal):
        named = re.search(r"--snapshot ([0-9a-f]{8})", refusal)
        self.advised = named and named[1]
        owed = self._uploads_of(self.founder.key, OWED)
        if self.advised:
            assert self._has_all_payments(self.uploads[self.advised], OWED), "a refusal's advice loses payments"
        elif not (self._cannot_tell() or self._has_several_keys()):
            is_possible = any(self._has_all_payments(one, OWED, IN_DOUBT) for one in owed)
            assert not is_possible, "a refusal does not name the snapshot with all payments"

    def _cannot_tell(self):
        uploads = self._uploads_of(self.founder.key, OWED, IN_DOUBT)
        return self.is_disordered and (self.settings or any(one.is_0_19 for one in uploads))

    def _has_several_keys(self):
        return len({one.key for one in self.uploads.values()}) > 1

    def _may_refuse(self):
        uploads = self._uploads_of(self.founder.key, OWED, IN_DOUBT)
        longest = replace(self.founder, blocks=max((one.blocks for one in uploads), key=len))
        is_forked = not all(longest.has(one.blocks) for one in uploads)
        return is_forked or self._cannot_tell() or self._has_several_keys()

    def sign_again(self, machine):
        """Declare this machine's chain the valid one."""
        self._begin(machine.clock)
        command(voting_record.mark_lost, machine.data)
        shown = command(voting_record.sign_again, machine.data)["shown"]
        machine.is_local_given_up = "backup/chain.backup" in shown
        assert not (machine.is_local_given_up and machine.has(machine.local)), "sign-again warns of a continued copy"
        machine.signs = True
        self._give_up(machine)

    def restore_database(self, machine, snapshot=None):
        """Follow "Restore all nodes" in the server's folder, with a snapshot's file or the one that a restore left."""
        self._begin(machine.clock)
        copy, machine.blocks, self.is_disordered = machine.folder, machine.restored, True
        if snapshot:
            copy, machine.blocks = next(self.folders), self.uploads[snapshot].blocks
            copy.mkdir()
            self.repository.download(restic.Snapshot(0, snapshot, ""), copy)
        shutil.rmtree(machine.data / "db")
        server_restore.restore_database(copy / "chain.backup", machine.data, machine.folder / "genesis.json")
        with closing(open_existing(machine.data / "db")[0]) as store:
            machine.read_chain(store)
        self.sign_again(machine)

    def _give_up(self, machine):
        if not machine.has_repository:
            return
        machine.has_news = True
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
