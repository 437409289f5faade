"""Tests on the system calls of real commands: keys, wallets and backups are on disk before anything depends on them."""

import asyncio
import json
import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
import system_calls
from disk_model import Disk
from system_calls import Call, read_trace
from system_features import needs_ptrace
from waiting import PATIENCE_S

from raclette.chain.genesis import sample_key
from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.primitives.keystore import SCRYPT_WORK_FAST
from raclette.store import counts, synced
from raclette.store.contract import Batch, Table
from raclette.store.rocks import RocksStore
from raclette.wallet.folder import Wallet
from raclette.wallet.secret_elections.link_files import read_invitations

pytestmark = [pytest.mark.slow, pytest.mark.live, needs_ptrace]

PASSPHRASE = "melted cheese"
# What a power cut may lose: locks, the hint of `join` at used ports, and what a database can do without.
DISPENSABLE = (".*.lock", "wallet/joined", "LOCK", "LOG", counts.FILE_NAME, synced.FILE_NAME, "rocksdict-config.json")
# The tracer models no appending; `test_paid_once.py` tests that a row is synced there before it is sent.
DISPENSABLE += ("waiting/signed/*",)


def is_needed(path: Path) -> bool:
    return not any(map(path.match, DISPENSABLE))


def is_submission(call: Call) -> bool:
    return call.kind == "send" and b"sendRawTransaction" in call.data


class User:
    """A working folder with a wallet, in which commands run under the tracer."""

    def __init__(self, folder: Path) -> None:
        self.folder, self._trace = folder / "work", folder / "trace"
        Wallet(self.folder / "wallet").keep("alice", sample_key(0), PASSPHRASE, work=SCRYPT_WORK_FAST)
        self.environment = os.environ | {
            "RACLETTE_WALLET": str(self.folder / "wallet"),
            "RACLETTE_FILES": str(self.folder / "files"),
            "RACLETTE_PASSPHRASE": PASSPHRASE,
        }

    def run(self, command: str, *more: object, saves: str, submits: bool = False) -> dict:
        """Run a command, check it as `run_python` does, and return its result."""
        words = ["-m", "raclette", *command.split(), *map(str, more), "--json"]
        return json.loads(self.run_python(*words, saves=saves, submits=submits))

    def run_python(self, *words: str, saves: str, submits: bool = False) -> str:
        """Run a program, check its calls, and return its output.

        It must write a file that matches `saves`; if it `submits`, before its first transaction. What it has written
        must be durable at each transaction and at its end, and a file or folder also before it gets another name.
        """
        before = self._contents()
        done = subprocess.run(
            [sys.executable, system_calls.__file__, self._trace, sys.executable, *words],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=4 * PATIENCE_S,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        disk, calls = Disk(), read_trace(self._trace)
        assert any(map(is_submission, calls)) == submits
        for call in calls:
            if is_submission(call):
                self._check_saved(disk, saves, "at a transaction")
            elif call.kind in ("rename", "link") and Path(call.target).is_relative_to(self.folder):
                check_durable(disk, Path(call.path), f"at the naming of {call.target}")
            disk.apply(call)
        check_durable(disk, self.folder, "at the end")
        if not submits:
            self._check_saved(disk, saves, "at the end")
        for path, content in self._contents().items() - before.items():
            is_explained = path in disk.names and disk.surviving(path) == content
            assert is_explained, f"{path} was changed in place, or by a call that the tracer ignores"
        # Such a record would make the next equal payment look like a retry.
        revived = [path for path, name in disk.removed.items() if path.suffix == ".open" and not name.is_synced]
        assert not revived, "at the end: a deletion is not synced"
        return done.stdout

    def _check_saved(self, disk: Disk, pattern: str, when: str) -> None:
        check_durable(disk, self.folder, when)
        is_saved = any(path.match(pattern) and disk.surviving(path) for path in disk.within(self.folder))
        assert is_saved, f"{when}: there is no {pattern}"

    def _contents(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.folder.rglob("*") if path.is_file() and is_needed(path)}


def check_durable(disk: Disk, top: Path, when: str) -> None:
    risks = {risk for path in disk.within(top) if is_needed(path) for risk in disk.risks(path, below=top)}
    assert not risks, f"{when}: {'; '.join(sorted(risks))}"


@pytest.fixture
def user(tmp_path):
    return User(tmp_path)


@pytest.fixture
def node(tmp_path, user):
    """Run the one validator of the user's chain."""
    network = LocalNetwork(NetworkPlan(tmp_path / "network", nodes=1, ledger="community", accounts=1))
    (node,) = network.nodes
    user.environment["RACLETTE_RPC"] = node.rpc_url
    with asyncio.Runner() as runner:
        try:
            runner.run(node.start())
            yield node
        finally:
            runner.run(network.stop())


@pytest.mark.parametrize("is_read_only", [False, True])
@pytest.mark.parametrize("left", [None, b"", bytes(50)], ids=["missing", "empty", "zeroed"])
def test_database_opens_without_its_dispensable_files(tmp_path, left, is_read_only):
    with closing(RocksStore(tmp_path)) as store:
        store.write(Batch((Table.CONSENSUS, b"vote", b"yes")))
    for path in [path for path in tmp_path.iterdir() if not is_needed(path)]:
        path.unlink()
        if left is not None:
            path.write_bytes(left)
    with closing(RocksStore(tmp_path, read_only=is_read_only)) as store:
        assert store.get(Table.CONSENSUS, b"vote") == b"yes"


def test_commands_sync_new_node_keys_and_keystores(user):
    user.run("new network networks/cheese --hosts 127.0.0.1", saves="cheese-1/data/node.key")
    assert (user.folder / "networks/cheese/wallet/owner.json").exists()


def test_mail_journal_copied_package_and_folder_of_up_are_synced(user):
    """Their commands would need a mail server, a custom protocol and a whole network."""
    program = """
from pathlib import Path
from raclette.deploy.extension_files import copy_into
from raclette.deploy.kept_network import claimed
from raclette.wallet.secret_elections.mail.journal import open_journal

with claimed(Path("networks/kept")):
    copy_into(Path("networks/kept"), Path("package"))
with open_journal(Path("wallet/journal"), 0) as journal:
    journal.note("0x01", "sent")
"""
    (user.folder / "package/inner").mkdir(parents=True)
    (user.folder / "package/inner/rules.py").write_text("QUORUM = 3")
    user.run_python("-c", program, saves="kept/package/inner/rules.py")


def test_database_swap_and_payment_before_finality_are_synced(user):
    """In the commands below, later syncs hide that of the swap, and each block is final at once."""
    program = """
from pathlib import Path
from raclette.deploy.database_replacement import replacing
from raclette.store.tables import BUILT_IN
from raclette.wallet.send_records import Record, Request, Sent

with replacing(Path("data"), BUILT_IN):
    pass
with Record(Path("wallet"), Request("0x01", 1, b"alice", "send", ()), None, print) as record:
    record.keep(0, Sent(b"payment", 0))
    record.succeed(is_final=False)
"""
    RocksStore(user.folder / "data/db").close()
    user.run_python("-c", program, saves="waiting/*.done")


def test_commands_sync_payments_and_shared_files(user, node):
    user.run("send alice 1", saves="waiting/*.open", submits=True)
    (user.folder / "recipe").write_text("Melt it.")
    shared = user.run("file share recipe --id recipe", saves="files/*", submits=True)
    user.run("file get --out copy", shared["hash"], saves="copy")


def test_commands_sync_the_secrets_of_elections(user, node):
    sealed = "election open lunch What? -c soup -c salad -v alice --lasting 1h --revealing 1h"
    user.run(sealed, saves="waiting/*.open", submits=True)
    user.run("election vote lunch soup", saves="ballots/*", submits=True)

    secret = "election open board Agreed? -v Ann -v Bo -v Cy --trustee Dora --lasting 1h --yes"
    user.run(secret, "--page", node.rpc_url, saves="board-links/trustees-1.csv", submits=True)
    trustee, voter = (read_invitations(user.folder / f"board-links/{role}-1.csv")[0] for role in ("trustees", "voters"))
    user.run("election ceremony --secret dora.secret", trustee.url, saves="dora.secret", submits=True)
    user.run("election vote", voter.url, "Yes", saves="ballots/credential-*", submits=True)


def test_commands_sync_backups_and_new_databases(user, node):
    user.run("send alice 1", saves="waiting/*.open", submits=True)
    user.run("db backup", node.folder, "chain.backup", saves="chain.backup")
    user.run("db restore chain.backup restored/data --genesis", node.files["genesis"], saves="data/db/CURRENT")
    user.run("join --folder nodes/brie --from-snapshot", f"{node.host}:{node.port}", saves="brie/data/db/CURRENT")
