"""Tests of the recipes in own-currency.md, and of the options that found a community."""

import json
from functools import partial
from pathlib import Path

import pytest
from cli.shell import Shell
from programs import output_of, program
from server_recipes import on_free_ports, publish, served, typed_in
from treasury_walk import OPTIONS, walk

from raclette.ledgers.community.treasury.actions import RESERVE

pytestmark = pytest.mark.slow
PASSPHRASE = "the founder's own"
NODE = Path("shop/shop-1")
typed = partial(typed_in, "shop")


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.long
def test_systemd_accepts_the_backups_units():
    publish(typed, PASSPHRASE)
    assert "shop-1-backup" not in output_of(program("systemd-analyze"), "verify", *NODE.resolve().glob("*-backup.*"))


@pytest.mark.long
@pytest.mark.live
@pytest.mark.timeout(900)
def test_members_join_pay_and_recover_behind_caddy(tmp_path):
    with served(publish(typed, PASSPHRASE, *OPTIONS)) as page:
        walk(
            tmp_path,
            page,
            Path(typed("scp")[1].partition(":")[2]).resolve(),
            PASSPHRASE,
            flags="--ignore-certificate-errors",
        )


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--symbol T", "with --currency"),
        ("--currency Chiemgauer", "--symbol is 'Chiemgauer'; accepted: 1 to 8"),
        ("--currency T --recovery 7", "such as 7days"),
        ("--currency T --recovery 400days", "--recovery"),
        ("--currency T --ledger evm", "has no treasury"),
        ("--currency T --protocol nakamoto", "a list of validators"),
        ("--currency T --coins 5", "--ceiling"),
        ("--currency T --contracts", "contracts"),
        ("--currency T --alloc old.json", "--currency needs an administrator"),
        (
            f"--currency T --alloc old.json --admin 0x{'22' * 20}",
            "remove this entry from the output of `raclette db alloc`",
        ),
    ],
)
def test_new_network_refuses_a_wrong_founding(tmp_path, options, message):
    Path("old.json").write_text(json.dumps({f"0x{RESERVE.hex()}": {"balance": "100"}}))
    done = Shell(tmp_path)("new", "network", "shop", "--hosts=127.0.0.1", *options.split(), RACLETTE_PASSPHRASE="x")
    assert (done.code, Path("shop").exists()) == (2, False)
    assert message in done.err


def test_imported_members_get_no_role(tmp_path):
    member = f"0x{'33' * 20}"
    Path("old.json").write_text(json.dumps({member: {"balance": str(10**18)}}))
    options = f"--hosts=127.0.0.1 --currency T --alloc old.json --admin 0x{'22' * 20}".split()
    done = Shell(tmp_path)("new", "network", "shop", *options, RACLETTE_PASSPHRASE=PASSPHRASE)
    assert done.code == 0, done.err
    roles = json.loads((NODE / "genesis.json").read_text())["config"]["ledger"]["permissions"]
    assert {role for role, holders in roles.items() if member in str(holders)} == set()


def test_founders_are_warned_and_a_node_refuses_block_rewards(tmp_path):
    shell = Shell(tmp_path)
    notes = shell(*typed("new network"), RACLETTE_PASSPHRASE=PASSPHRASE).err
    assert all(text in notes for text in ("are public", "one administrator alone", "within 7 days"))
    genesis = json.loads((NODE / "genesis.json").read_text())
    assert genesis["config"]["protocol"]["idle_interval_ms"] == 3_600_000
    genesis["config"]["protocol"] = "nakamoto"
    (NODE / "genesis.json").write_text(json.dumps(genesis))
    on_free_ports()
    refused = shell("node", "--config", str(NODE / "node.toml"), "--check")
    assert "must be 0 if config.ledger.treasury is set" in refused.out + refused.err
