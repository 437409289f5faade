"""Tests of the temporary folder of `raclette up` without `--folder`: it is deleted unless it holds a user's key."""

import shutil
from pathlib import Path
from typing import Any

import pytest
from cli.shell import PASSPHRASE, Shell

from raclette.chain.presets import sample_key
from raclette.cli.nodes import up
from raclette.deploy.local_network import NetworkPlan
from raclette.primitives.keystore import SCRYPT_WORK_FAST
from raclette.wallet.folder import Wallet


@pytest.fixture
def used(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[Any]:
    """A list of callbacks that use the wallet while the network runs; the network's folder is appended afterwards."""
    monkeypatch.setenv("HOME", str(tmp_path))
    uses: list[Any] = []

    async def run(plan: NetworkPlan, *_: Any) -> None:
        wallet = up.make_wallet(plan.folder / "wallet", 4)
        (plan.folder / "genesis.json").write_text("{}")
        for use in uses:
            use(wallet)
        uses.append(plan.folder)

    monkeypatch.setattr(up, "_run", run)
    return uses


def test_up_deletes_a_network_without_keys_of_the_user_and_says_so(shell: Shell, used: list[Any]) -> None:
    ended = shell("up")
    assert not used[-1].exists()
    assert ended.out == "stopped; its chain and its wallet are deleted; --folder NAME keeps them\n"


def _make(wallet: Wallet) -> None:
    wallet.keep("erin", sample_key(50), PASSPHRASE, work=SCRYPT_WORK_FAST)


def _copy(wallet: Wallet) -> None:
    (wallet.folder / "UTC--2026-01-01T00-00-00Z--damaged").write_text("{}")


@pytest.mark.parametrize(("use", "file"), [(_make, "erin.json"), (_copy, "UTC--2026-01-01T00-00-00Z--damaged")])
@pytest.mark.parametrize("options", [(), ("--json",)])
def test_up_never_deletes_a_key_of_the_user(
    shell: Shell, used: list[Any], tmp_path: Path, use: Any, file: str, options: tuple[str, ...]
) -> None:
    used.append(use)
    ended = shell("up", *options)
    (kept,) = (tmp_path / ".raclette" / "networks").iterdir()
    assert (kept / "wallet" / file).exists()
    assert (kept / "genesis.json").exists()
    assert f"raclette up --folder {kept}" in (ended.err if options else ended.out)


def test_up_leaves_keys_where_they_are_if_home_cannot_be_written(
    shell: Shell, used: list[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", "/dev/null")
    used.append(_make)
    said = shell("up").out
    folder = used[-1]
    assert f"--folder {folder}" in said
    assert (folder / "wallet" / "erin.json").exists()
    shutil.rmtree(folder)
