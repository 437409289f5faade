"""Tests that a storage which does not answer is named soon, although restic would retry for a quarter of an hour."""

import subprocess

import pytest

from raclette.deploy.server import restic
from raclette.deploy.server.restic import Repository, Snapshot
from raclette.primitives.errors import StoreRefused

ADDRESS = "rest:http://ann:secret@storage.example.org/shop"


@pytest.fixture
def waits(monkeypatch):
    """Stand in for a restic that retries until its time limit, and without one succeeds. Return the limits."""
    limits = []

    def run(command, timeout, **options):
        limits.append(timeout)
        if timeout is None:
            return subprocess.CompletedProcess(command, 0, '{"snapshot_id": "0123abcd"}', "")
        raise subprocess.TimeoutExpired(command, timeout, stderr=f"{ADDRESS}: connection refused\n".encode())

    monkeypatch.setattr(restic.shutil, "which", lambda name: name)
    monkeypatch.setattr(restic.subprocess, "run", run)
    return limits


@pytest.mark.parametrize("first_contact", [Repository.open_or_create, Repository.listing, Repository.locks])
def test_first_contact_names_the_cause_within_a_minute(waits, first_contact):
    with pytest.raises(StoreRefused, match=r"no answer within 60 s.*connection refused") as refusal:
        first_contact(Repository(ADDRESS, "password"))
    assert waits == [60]
    assert "secret" not in str(refusal.value)


def test_slow_upload_has_no_time_limit(waits, tmp_path):
    assert Repository(ADDRESS, "password").upload(tmp_path, Snapshot(0, "", "01")).id == "0123abcd"
