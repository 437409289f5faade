"""Tests that the manual's loop pays a table of wages once, whatever happens between its runs."""

import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from cli.pages import ROOT, write_files
from cli.shell import PASSPHRASE
from cli.test_treasury_commands import ALICE, BOB, SECTION, SPARE, founded
from raclette.chain.presets import sample_key
from raclette.cli.output import REFUSED

pytestmark = pytest.mark.slow
WAGE = ("send", "vera", "9", "--id", "october")


@pytest.fixture
def town(shell, people, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with founded(shell, section=SECTION | {"recoverySeconds": 1}) as community:
        yield community


def balance(town, who: str) -> int:
    return int(town.ask(f"members {who}")[0]["balance"]) // 10**18


def recover(town, people, name: str, number: int) -> None:
    """Move the account `name` to a new key of the wallet."""
    people.keep(f"key-{number}", sample_key(number), PASSPHRASE)
    # The blocks' times are years behind, and one second apart.
    with patch("raclette.cli.treasury.recovery.time", SimpleNamespace(time=lambda: town.backend.head.timestamp)):
        town.run(f"recover {name} key-{number} -y --from alice")
    for _ in range(3):
        town.world.mine(final=True)
    town.run(f"claim --from key-{number} -y")


def test_paid_id_is_sent_before_after_recoveries_of_payee_and_payer(town, shell, people):
    shell("wallet", "new", "payee")
    town.run(f"join {town.links()[0]} vera --from payee -y")
    shell("register", "boss", "--from", "bob")
    paid = shell(*WAGE, "--from", "bob", "--json").json
    for number, name, payer in ((5, "vera", "bob"), (6, "vera", "bob"), (7, "boss", "key-7")):
        recover(town, people, name, number)
        assert shell(*WAGE, "--from", payer, "--json").json == paid | {"sent_before": True}
    assert balance(town, "vera") == 29
    for other in (("send", "vera", "8", "--id", "october", "--from", "key-7"), (*WAGE, "--from", "alice")):
        assert "has paid 9.00 T to 0x" in shell.refusal(REFUSED, *other)
    assert town.ask("invitations")[0]["name"] == "vera"
    assert "is retired" in shell("wallet", "history", BOB).err
    town.run("invitations --csv all.csv --decimal-comma")
    assert ';"20,00";' in Path("all.csv").read_text(encoding="utf-8-sig")


def test_loop_of_the_manual_pays_each_row_once(town, shell, people):
    write_files(ROOT / "docs/use/treasury-commands.md", Path())
    people.keep("carol", sample_key(2), PASSPHRASE)
    assert shell("permissions", "grant", SPARE, "send", "--from", "alice").code == 0
    assert shell("send", SPARE, "40", "--from", "alice").code == 0
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    env = {key: value for key, value in (os.environ | shell.env | {"PATH": path}).items() if value is not None}

    def pay(table: str) -> int:
        Path("wages.csv").write_bytes(table.encode())
        return subprocess.run(["sh", "pay.sh", "wages.csv"], env=env).returncode

    assert pay(f"{BOB},9,may-1\r\n{ALICE},4\r\n") != 0
    assert pay(f"{BOB},9,may-1\n{ALICE},4,may-2") == 0
    assert (balance(town, BOB), balance(town, ALICE)) == (59, 14)
    # In each of these, the shell would read more than the id: further rows, an empty column, quotes.
    for saved in (f"{BOB},9,may-1\r{ALICE},4,may-2\r", f"{BOB},9,may-1,\r\n", f'{BOB},9,"may-1"\n'):
        assert (pay(saved), balance(town, BOB)) == (2, 59)
