"""Tests of a repository that several servers use in turn, or whose storage decays."""

import json
import shutil
from hashlib import sha256
from pathlib import Path

import pytest
from community_server import FINN, NODE, VERA, fire_timer, node_running, run, server
from programs import output_of, program

from raclette.cli.nodes.inspection import backup_warning
from raclette.deploy.server import restic
from raclette.deploy.server.restic import Repository, Snapshot
from raclette.deploy.server.restore import choose_snapshot
from raclette.live.database_swap import replacing
from raclette.live.server_copies import (
    OVERDUE_SECONDS,
    Copies,
    begin_series,
    describe_backup,
    read_copies,
    series_of,
    write_copies,
)
from raclette.primitives.errors import ConfigError
from raclette.store.rocks import RocksStore
from raclette.store.tables import BUILT_IN

__all__ = ["server"]
RESTORE = "raclette node restore shop/shop-1 --yes --repository"
# Series that began 20 and 40 seconds after 1970.
SECOND, THIRD = "19700101T000020Z-aaaa", "19700101T000040Z-bbbb"


@pytest.fixture
def plain_restic(monkeypatch):
    """Return a function that runs restic itself on the repository `storage`."""
    path = program("restic")
    monkeypatch.setenv("RESTIC_PASSWORD", "on paper")
    return lambda *words: output_of(path, "--quiet", "--no-cache", "--repo=storage", *words)


@pytest.mark.parametrize(
    ("uploads", "doubt"),
    [
        ([(10, "first", None), (11, "first", 5)], None),
        ([(10, "first", 9), (21, SECOND, 5)], None),
        ([(10, "first", 5), (21, SECOND, 9), (30, "first", None)], "overlap"),
        ([(21, SECOND, 9), (30, "first", 10)], "overlap"),
        ([(30, "first", 5), (35, SECOND, 9)], "overlap"),  # thinning has removed the beginning of both
        ([(45, THIRD, 9), (50, SECOND, 10)], "overlap"),
        ([(21, SECOND, 9), (30, "first", 6), (41, THIRD, 9)], None),
        ([(21, THIRD, 9), (25, "first", 6), (30, THIRD, 9)], "overlap"),  # restored with a clock that was ahead
        ([(21, SECOND, 9), (22, SECOND, 8)], "more blocks"),
    ],
)
def test_restore_takes_the_newest_backup_only_of_an_undisputed_series(uploads, doubt):
    snapshots = [Snapshot(time, str(time), "01", series, height) for time, series, height in uploads]
    if doubt is None:
        assert choose_snapshot(snapshots, None) == snapshots[-1]
    else:
        with pytest.raises(ConfigError, match=doubt):
            choose_snapshot(snapshots, None)


def test_record_of_format_1_opens(tmp_path):
    old = '{"format": 1, "local": 7, "has_repository": true, "uploaded": 6, "thinned": 5, "problem": ""}'
    (tmp_path / "copies.json").write_text(old)
    assert read_copies(tmp_path) == Copies(7, True, 6, 5)


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_thinning_stays_in_its_series_also_by_release_0_18(tmp_path, monkeypatch, plain_restic):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(restic, "KEPT", ("--keep-last=1",))
    (copy := tmp_path / "copy").mkdir()
    (copy / "file").write_text("blocks")
    repository = Repository(str(tmp_path / "storage"), "on paper")
    repository.open_or_create()
    for series, height in ((SECOND, 1), (SECOND, 2), ("first", 3)):
        repository.upload(copy, "01", series, height)
    plain_restic("backup", "--tag=raclette-01", copy)
    plain_restic("forget", "--tag=raclette-01", "--group-by=tags", *restic.KEPT)
    assert [one.height for one in repository.snapshots()] == [1, 2, 3, None]
    repository.thin_out("01", SECOND)
    assert [one.height for one in repository.snapshots()] == [2, 3, None]


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.timeout(600)
def test_returning_server_is_reported_and_does_not_displace_its_successor(server, plain_restic):
    with node_running() as founder:
        founder(f"permissions grant {VERA} send")
        run("raclette node backup shop/shop-1 --repository storage")
    NODE.rename("old")
    run(f"{RESTORE} storage")
    with node_running() as founder:
        founder(f"permissions grant {FINN} send")
        assert "another server" not in fire_timer()
    assert "another server" in run("raclette node backup old")
    assert "another server" in fire_timer()
    assert "another server" in backup_warning(describe_backup(NODE / "data"))

    shutil.rmtree(NODE)
    assert "overlap" in run(f"{RESTORE} storage", 2)
    highest = max(json.loads(run(f"{RESTORE} storage --list --json")), key=lambda one: one["height"])
    run(f"{RESTORE} storage --snapshot {highest['id']}")
    with node_running() as founder:
        assert FINN in founder("permissions --json")
        assert "another server" not in fire_timer()


def flip_a_bit_of(file, plain_restic):
    wanted = sha256(file.read_bytes()).hexdigest()
    indexes = [json.loads(plain_restic("cat", "index", one.name)) for one in Path("storage/index").iterdir()]
    packs = [pack for index in indexes for pack in index["packs"]]
    name, offset = next((one["id"], blob["offset"]) for one in packs for blob in one["blobs"] if blob["id"] == wanted)
    pack = Path("storage/data", name[:2], name)
    data = bytearray(pack.read_bytes())
    data[offset + 20] ^= 1
    pack.chmod(0o600)
    pack.write_bytes(data)


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.timeout(600)
def test_damaged_repository_fails_every_backup_until_a_new_one_is_named(server, plain_restic):
    with node_running() as founder:
        founder(f"permissions grant {VERA} send")
        run("raclette node backup shop/shop-1 --repository storage")
    flip_a_bit_of(NODE / "genesis.json", plain_restic)
    good = read_copies(NODE / "data")
    write_copies(NODE / "data", good._replace(read_back=good.read_back - OVERDUE_SECONDS))
    for _ in range(2):
        assert "cannot be read back" in fire_timer(3)
    assert (describe_backup(NODE / "data")["failed"], read_copies(NODE / "data").uploaded) == (True, good.uploaded)
    run("raclette node backup shop/shop-1 --repository new")
    assert not backup_warning(describe_backup(NODE / "data"))
    shutil.rmtree(NODE)
    assert "Verified" in run(f"{RESTORE} new")


@pytest.mark.slow
def test_series_continues_in_the_database_of_a_state_sync(tmp_path):
    RocksStore(database := tmp_path / "db").close()
    begin_series(database)
    series = series_of(database)
    with replacing(tmp_path, BUILT_IN):
        pass
    assert series_of(database) == series


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.timeout(600)
def test_restore_does_not_revive_a_reset_that_was_given_up(server):
    data = NODE / "data"
    with node_running() as founder:
        founder(f"permissions grant {VERA} send")
        run(f"raclette db backup {data} early")
        founder(f"permissions grant {FINN} send")
    run(f"raclette validators reset --same --yes --config {NODE}/node.toml")
    shutil.rmtree(data / "db")
    run(f"raclette db restore early {data}")
    run(f"raclette db sign-again {data} --yes")
    with node_running():  # it stores the reset in its database
        fire_timer()
    (data / "resets/term-1.json").unlink()
    fire_timer()
    NODE.rename("old")
    run(f"raclette node restore {NODE} --yes --copy old/backup")
    assert not (data / "resets/term-1.json").exists()
    with node_running() as founder:
        founder(f"permissions grant {FINN} send")
