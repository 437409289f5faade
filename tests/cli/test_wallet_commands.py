"""Tests of `raclette wallet`: creating, importing, exporting, listing and choosing accounts, and its errors."""

import json
from pathlib import Path

import pytest
import typer
from eth_account import Account

from cli.shell import PASSPHRASE, Shell
from raclette.chain.presets import sample_key
from raclette.primitives.keys import checksum_address
from raclette.wallet.folder import Wallet, typed_passphrase


def test_a_new_account_is_a_keystore_that_other_wallets_open(shell: Shell, tmp_path: Path) -> None:
    made = shell("wallet", "new", "alice", "--json").json
    file = Path(made["file"])
    assert file == tmp_path / "wallet" / "alice.json"
    assert file.stat().st_mode & 0o777 == 0o600
    secret = Account.decrypt(json.loads(file.read_text()), PASSPHRASE)
    assert Account.from_key(secret).address == made["address"]
    assert shell("wallet", "list", "--json").json == [made]


def test_wallet_export_shows_the_key_only_after_confirmation(
    shell: Shell, people: Wallet, monkeypatch: pytest.MonkeyPatch
) -> None:
    key = "0x" + sample_key(0).secret.hex()
    assert "confirm with --yes" in shell.refusal(2, "wallet", "export", "alice")
    assert shell("wallet", "export", "alice", "--yes").out == key + "\n"
    told = shell("wallet", "export", checksum_address(sample_key(0).address), "--yes", "--json").json
    assert (told["name"], told["key"]) == ("alice", key)
    monkeypatch.setattr("raclette.cli.accounts.wallet.is_interactive", lambda: True)
    asked = shell("wallet", "export", "alice", typed="y\n")
    assert asked.out.endswith(key + "\n")
    assert "all current and future funds of alice" in asked.err
    assert key not in shell("wallet", "export", "alice", typed="n\n").out
    assert "wrong passphrase" in shell("wallet", "export", "alice", "--yes", RACLETTE_PASSPHRASE="brie").err


def test_the_list_shows_whole_addresses_on_80_columns(shell: Shell, people: Wallet) -> None:
    shown = shell("wallet", "list").out
    for index in (0, 1):
        assert checksum_address(sample_key(index).address) in shown
    assert max(map(len, shown.splitlines()[:4])) <= 80


def test_an_empty_wallet_says_how_to_fill_it(shell: Shell) -> None:
    assert "raclette wallet new NAME" in shell("wallet", "list").out
    assert shell("wallet", "list", "--json").json == []


def test_a_name_that_is_taken_is_refused_before_a_passphrase_is_asked_for(shell: Shell, people: Wallet) -> None:
    said = shell.refusal(2, "wallet", "new", "alice", RACLETTE_PASSPHRASE=None)
    assert said.endswith("alice.json exists: choose another name")


@pytest.mark.parametrize("name", ["Alice", "../alice", "a b", "a" * 33, "-a"])
def test_wallet_refuses_an_invalid_account_name(shell: Shell, tmp_path: Path, name: str) -> None:
    assert "is not an account name; accepted: 1 to 32 of a-z" in shell.refusal(2, "wallet", "new", "--", name)
    assert not list(tmp_path.rglob("*.json"))


def test_wallet_new_fails_without_a_passphrase(shell: Shell) -> None:
    outcome = shell("wallet", "new", "alice", RACLETTE_PASSPHRASE=None)
    assert outcome.code == 2
    assert "no passphrase: type it, or set $RACLETTE_PASSPHRASE" in outcome.err


def test_a_passphrase_is_typed_twice_and_never_shown(shell: Shell) -> None:
    outcome = shell("wallet", "new", "alice", typed="secret-cheese\nsecret-cheese\n", RACLETTE_PASSPHRASE=None)
    assert outcome.code == 0
    assert "secret-cheese" not in outcome.out + outcome.err
    assert shell("wallet", "list", "--json").json[0]["name"] == "alice"


def test_a_private_key_file_is_imported(shell: Shell, tmp_path: Path) -> None:
    file = tmp_path / "key.txt"
    file.write_text("0x" + sample_key(7).secret.hex() + "\n")
    made = shell("wallet", "import", "carol", "~/key.txt", "--json", HOME=str(tmp_path)).json  # a quoted ~
    assert made["address"] == checksum_address(sample_key(7).address)


def test_a_bad_private_key_is_refused_without_repeating_it(shell: Shell, tmp_path: Path) -> None:
    file = tmp_path / "key.txt"
    file.write_text("deadbeef" * 7)
    said = shell.refusal(2, "wallet", "import", "carol", str(file))
    assert "accepted: 64 hex digits" in said
    assert "deadbeef" not in said
    said = shell.refusal(2, "wallet", "import", "carol", "0x" + "deadbeef" * 8)
    assert said == (
        "expected a file, got a private key. It is now in your shell history: delete it there, "
        "save the key to a file and import that"
    )


def test_a_keystore_of_another_wallet_is_imported(shell: Shell, tmp_path: Path) -> None:
    file = tmp_path / "UTC--foreign"
    file.write_text(json.dumps(Account.encrypt(sample_key(3).secret, PASSPHRASE, kdf="scrypt", iterations=16)))
    made = shell("wallet", "import", "dave", str(file), "--json").json
    assert made["address"] == checksum_address(sample_key(3).address)


def test_several_keystores_are_imported_at_once_with_any_passphrase(shell: Shell, tmp_path: Path) -> None:
    """An empty line is a valid passphrase, and so is an empty environment variable."""
    files = [tmp_path / f"key {index}" for index in range(2)]
    for index, file in enumerate(files):
        file.write_text(json.dumps(Account.encrypt(sample_key(index).secret, "", kdf="scrypt", iterations=2)))
    done = shell("wallet", "import", "old", *map(str, files), "--json", typed="\n", RACLETTE_PASSPHRASE=None)
    assert [one["name"] for one in json.loads(done.out[done.out.index("[") :])] == ["old-1", "old-2"]
    folder = shell("wallet", "import", "all", str(tmp_path), "--json", RACLETTE_PASSPHRASE="")
    assert [one["name"] for one in folder.json] == ["all-1", "all-2"]
    done = shell("wallet", "import", "again", str(files[1]), "--json", RACLETTE_PASSPHRASE="")
    assert done.json["address"] == checksum_address(sample_key(1).address)


def test_a_wrong_passphrase_opens_nothing(shell: Shell, people: Wallet, tmp_path: Path) -> None:
    file = str(tmp_path / "wallet" / "bob.json")
    assert "wrong passphrase" in shell.refusal(2, "wallet", "import", "eve", file, RACLETTE_PASSPHRASE="brie")
    assert shell.refusal(2, "send", "bob", "1", RACLETTE_PASSPHRASE="brie") == "wrong passphrase for account alice"
    assert not people.has("eve")


@pytest.mark.parametrize("text", ["{", '{"version": 3}', '{"version": 1, "crypto": {}}', "\x00\x01"])
def test_a_file_that_is_no_keystore_is_refused(shell: Shell, tmp_path: Path, text: str) -> None:
    file = tmp_path / "broken.json"
    file.write_text(text)
    assert len(shell.refusal(2, "wallet", "import", "eve", str(file))) < 300


def test_a_file_that_is_not_there_is_named(shell: Shell) -> None:
    assert shell.refusal(2, "wallet", "import", "eve", "no-such-file") == "no-such-file: No such file or directory"


def test_files_that_are_no_keystores_are_named_and_the_others_work(
    shell: Shell, people: Wallet, tmp_path: Path
) -> None:
    texts = ["", "{", "[]", "{}", '{"address": "0x12"}', '{"address": 5, "x-raclette": null}', '{"crypto": {}}']
    for number, text in enumerate(texts):
        (tmp_path / "wallet" / f"foreign {number}.json").write_text(text)
    (tmp_path / "wallet" / "notes.txt").write_text("no keystore, and nobody takes it for one")
    listed = shell("wallet", "list", "--json")
    assert [account["name"] for account in listed.json] == ["alice", "bob"]
    assert listed.err.count("is not a keystore") == len(listed.err.splitlines()) == len(texts)
    people.find("bob").path.write_text("{")
    assert "bob.json is not a keystore" in shell.refusal(2, "wallet", "use", "bob")


def test_a_keystore_that_was_copied_into_the_wallet_can_be_used(shell: Shell, people: Wallet, tmp_path: Path) -> None:
    """The file may have geth's name or any other, and an empty passphrase."""
    key, other = sample_key(3), sample_key(4)
    for name, copied, change in (
        (f"UTC--2016-03-22T12-57-55.920751759Z--{key.address.hex()}", key, {"address": ""}),
        ("My Savings", other, {}),
    ):
        keystore = Account.encrypt(copied.secret, "", kdf="scrypt", iterations=2) | change
        (tmp_path / "wallet" / name).write_text(json.dumps(keystore))
    assert {"My Savings", key.address.hex()[:8]} < {one["name"] for one in shell("wallet", "list", "--json").json}
    for name in (key.address.hex()[:8], checksum_address(key.address), "0X" + key.address.hex().upper()):
        assert people.unlock(people.find(name), "").secret == key.secret
    assert shell("wallet", "use", "My Savings").code == 0
    assert people.default().address == other.address
    assert "is set and empty" in shell.refusal(2, "inbox", "--from", "alice", RACLETTE_PASSPHRASE="")


def test_a_damaged_secret_is_named_when_it_is_needed(shell: Shell, people: Wallet) -> None:
    path = people.find("alice").path
    keystore = json.loads(path.read_text())
    del keystore["crypto"]["kdfparams"]
    path.write_text(json.dumps(keystore))
    assert "alice.json: not a V3 keystore" in shell.refusal(2, "send", "bob", "1")


def test_among_several_accounts_one_is_chosen(shell: Shell, people: Wallet, tmp_path: Path) -> None:
    (tmp_path / "wallet" / "default").unlink()
    said = shell.refusal(2, "inbox")
    assert "name the account with --from" in said
    assert said.endswith("there are: alice, bob")
    assert shell("wallet", "use", "bob").code == 0
    assert people.default().name == "bob"
    assert "no account 'eve'" in shell.refusal(2, "wallet", "use", "eve")
    assert people.default().name == "bob"


def test_a_folder_that_cannot_be_written_is_one_line(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    said = shell.refusal(2, "wallet", "new", "alice", "--wallet", str(tmp_path / "file" / "wallet"))
    assert "Not a directory" in said
    assert "is a file, but a wallet is a folder" in shell.refusal(
        2, "wallet", "list", "--wallet", str(tmp_path / "file")
    )


def test_empty_wallet_points_to_the_exports_of_up(shell: Shell, node) -> None:
    for said in (shell.refusal(2, "send", "bob", "1"), shell("wallet", "list").out, shell("balance").out):
        assert "`raclette up`" in said
        assert "raclette wallet new NAME" in said


def test_ctrl_c_at_the_passphrase_interrupts_the_command(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*arguments: object, **options: object) -> str:
        raise KeyboardInterrupt

    monkeypatch.setattr("getpass.getpass", interrupt)
    with pytest.raises(KeyboardInterrupt):
        typed_passphrase(lambda: typer.prompt("Passphrase", hide_input=True))
