"""The wallet on disk: a folder of named, encrypted keystores in Ethereum's standard format.

A *keystore* is a JSON file with a private key encrypted under a passphrase. Its address is in the clear, so accounts
can be listed without one. The folder holds:

- `NAME.json`: the account NAME. Keystores copied in from other programs, such as geth, count too.
- `default`: the name of the account to use if a command names none.
- `sample`: a marker that the wallet has *sample accounts*, the publicly known keys of the test network `raclette up`.

Three layers of `Wallet` return a key: `unlock` decrypts with a given passphrase, `unlock_asking` first obtains the
passphrase, and `opened` adds a cache. Throughout, `ask` is a function that prompts for a passphrase.
"""

import json
import os
import re
import secrets
import sys
import uuid
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from getpass import GetPassWarning
from pathlib import Path
from typing import Any, NamedTuple

import typer

from raclette.primitives.errors import ConfigError, DecodeError, Misuse
from raclette.primitives.keys import AccountKey, checksum_address, parse_address
from raclette.primitives.keystore import AES_BYTES, SCRYPT_WORK, WrongPassphrase, decrypt_key, encrypt_key
from raclette.primitives.spelling import did_you_mean, name_meant, same_text
from raclette.primitives.text import TextError, check_typed, parse_json
from raclette.store.files import create_file, make_folder, write_file
from raclette.store.paths import parse_path
from raclette.store.text_files import read_text
from raclette.system.files import is_special_name
from raclette.system.streams import can_prompt_for_secret

FOLDER_VARIABLE = "RACLETTE_WALLET"
PASSPHRASE_VARIABLE = "RACLETTE_PASSPHRASE"
# The passphrase of the sample accounts. It can be public, since their keys are public too.
SAMPLE_PASSPHRASE = "raclette"
# Start of the name of a temporary network's folder; `mkdtemp` adds eight characters.
TEMPORARY_PREFIX = "raclette-up-"
NAME_RULE = "1 to 32 of a-z, 0-9 and -, beginning with a letter or digit"
_NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,31}")
# Prefix of geth's keystore file names, followed by time and address.
_GETH_PREFIX = "UTC--"
# The account in such a file is named by this many leading hex digits of its address.
SHORT_NAME_DIGITS = 8
# Larger files are refused. This is ample: a keystore has under a kilobyte.
KEYSTORE_BYTES_MAX = 64 * 1024
# The cache of decrypted keys, by keystore file. It is None outside the context manager `remembered`.
_unlocked_keys: dict[Path, AccountKey] | None = None


class UnknownAccount(ConfigError):
    """A name that no account has, or a wallet without accounts."""


class Account(NamedTuple):
    """One keystore file. Its public key is stored unencrypted, so that payment memos can be encrypted to it."""

    name: str
    address: bytes
    public_key: bytes  # from our own field "x-raclette"; b"" in keystores of other programs
    path: Path


def default_folder() -> Path:
    """Return `$RACLETTE_WALLET`, or ~/.raclette/wallet."""
    return parse_path(os.environ.get(FOLDER_VARIABLE) or "~/.raclette/wallet")


def new_keystore(key: AccountKey, passphrase: str, *, work: int = SCRYPT_WORK) -> dict[str, Any]:
    """Encrypt a key with a random salt and IV. Raises Misuse unless `work`, scrypt's cost, is a power of two."""
    salt, vector = secrets.token_bytes(AES_BYTES), secrets.token_bytes(AES_BYTES)
    return encrypt_key(key, passphrase, salt=salt, vector=vector, name=str(uuid.uuid4()), work=work)


class Wallet:
    """The keystores of one folder."""

    def __init__(self, folder: Path | None = None) -> None:
        self.folder = parse_path(str(folder)) if folder else default_folder()
        self._default_file = self.folder / "default"
        self._sample_file = self.folder / "sample"

    def accounts(self) -> list[Account]:
        """Return all accounts, sorted by name. Unusable files are skipped; `look` reports them."""
        return self.look()[0]

    def look(self) -> tuple[list[Account], list[str]]:
        """Return the sorted accounts, and an error message for each unusable file that looks like a keystore."""
        if self.folder.is_file():
            raise ConfigError(
                f"{self.folder} is a file, but a wallet is a folder; give the file's folder, or a new one"
            )
        accounts: list[Account] = []
        problems: list[str] = []
        for path in keystores_in(self.folder) if self.folder.is_dir() else ():
            try:
                accounts.append(self._read(path)[0])
            except ConfigError as error:
                problems.append(str(error))
        return sorted(accounts), problems

    def find(self, name: str) -> Account:
        """Return the account with this name or address. Raises ConfigError, listing the existing names."""
        found = self._lookup(name)
        if found is None:
            names = [account.name for account in self.accounts()]
            known = f"there are: {', '.join(names)}" if names else "create one with `raclette wallet new NAME`"
            raise UnknownAccount(f"no account {name!r} in {self.folder}; {did_you_mean(name, names)}{known}")
        return found

    def has(self, name: str) -> bool:
        """Return whether an account has this name or address. Raises ConfigError if `NAME.json` is damaged."""
        return self._lookup(name) is not None

    def check_readable(self, name: str) -> None:
        """Raise ConfigError if `NAME.json` exists but is damaged, lest the caller resolve the name elsewhere."""
        path = self.folder / f"{name}.json"
        if _NAME.fullmatch(name) and path.exists():
            self._read(path)

    def _lookup(self, name: str) -> Account | None:
        """Try the file `NAME.json`, then search all keystores for this account name or address."""
        name = same_text(name)  # strips it and normalises its Unicode form
        path = self.folder / f"{name}.json"
        if _NAME.fullmatch(name) and path.exists():
            return self._read(path)[0]
        try:
            address = parse_address(name)
        except DecodeError:
            address = b""  # not an address, so only names can match
        return next(
            (account for account in self.accounts() if name == account.name or address == account.address), None
        )

    @property
    def has_choice(self) -> bool:
        """Whether `choose` has set a default account."""
        return self._default_file.exists()

    @property
    def advice_if_empty(self) -> str:
        """The message for a wallet without accounts, with both remedies."""
        return self._advice_if_ended() or (
            f"no account in {self.folder}: `raclette up` starts a network with sample accounts, and needs nothing "
            "else. Only for another network, make an account with `raclette wallet new NAME`"
        )

    def _advice_if_ended(self) -> str:
        """Return an error message if the wallet was removed with its temporary network, else an empty text."""
        network = self.folder.parent  # `raclette up` keeps its wallet inside the network's folder
        if not re.fullmatch(rf"{TEMPORARY_PREFIX}\w{{8}}", network.name) or network.exists():
            return ""
        return (
            f"{self.folder} was the wallet of a `raclette up` that has ended; run "
            f"`unset {FOLDER_VARIABLE} RACLETTE_RPC`, or name another --wallet"
        )

    def default(self) -> Account:
        """Return the account set by `choose`, else the only one. Raises ConfigError."""
        if self.has_choice:
            return self.find(read_text(self._default_file))
        accounts = self.accounts()
        if len(accounts) != 1:
            if not accounts:
                raise UnknownAccount(self.advice_if_empty)
            names = ", ".join(account.name for account in accounts)
            raise ConfigError(
                f"name the account with --from, or choose one with `raclette wallet use`; there are: {names}"
            )
        return accounts[0]

    def choose(self, name: str) -> Account:
        """Make `name` the default account. Raises ConfigError if it does not exist."""
        account = self.find(name)
        write_file(self._default_file, account.name + "\n")
        return account

    def opened(self, account: Account, ask: Callable[[], str]) -> AccountKey:
        """Return the account's key by `unlock_asking`. Inside `remembered()`, each key is unlocked only once."""
        cached = None if _unlocked_keys is None else _unlocked_keys.get(account.path)
        key = cached or self.unlock_asking(account, ask)
        if _unlocked_keys is not None:
            _unlocked_keys[account.path] = key
        return key

    def mark_as_sample(self) -> None:
        """Let the accounts that have SAMPLE_PASSPHRASE open without a prompt or variable."""
        write_file(self._sample_file, f'The sample accounts have the public passphrase "{SAMPLE_PASSPHRASE}".\n')

    def unlock_asking(self, account: Account, ask: Callable[[], str]) -> AccountKey:
        """Return the account's key, with the passphrase from the environment variable or a prompt.

        A wallet with sample accounts also tries SAMPLE_PASSPHRASE. Raises WrongPassphrase, ConfigError.
        """
        if not self._sample_file.exists():
            return self.unlock(account, passphrase_from(ask))
        # The wallet may mix sample keys with the user's own, so there are two attempts. With the variable set, try it
        # first, since scrypt makes a wrong attempt on a user's key slow. Without it, try SAMPLE_PASSPHRASE first, so
        # that a sample account never prompts.
        has_variable = PASSPHRASE_VARIABLE in os.environ
        with suppress(WrongPassphrase):
            return self.unlock(account, passphrase_from(ask) if has_variable else SAMPLE_PASSPHRASE)
        return self.unlock(account, SAMPLE_PASSPHRASE if has_variable else passphrase_from(ask))

    def unlock(self, account: Account, passphrase: str) -> AccountKey:
        """Decrypt the key. Raises WrongPassphrase, or ConfigError if the file is damaged."""
        try:
            _, keystore = self._read(account.path)
            return decrypt_key(keystore, passphrase)
        except WrongPassphrase:
            hint = "" if passphrase else f": none was given, or ${PASSPHRASE_VARIABLE} is set and empty"
            raise WrongPassphrase(f"wrong passphrase for account {account.name}{hint}") from None
        except Misuse as error:
            raise ConfigError(f"{account.path}: {error}") from None

    def create(self, name: str, passphrase: str) -> Account:
        """Create an account with a new key. Raises ConfigError if the name is taken or invalid."""
        return self.keep(name, AccountKey.from_entropy(secrets.token_bytes(64)), passphrase)

    def check_free(self, name: str) -> Path:
        """Return the path for a new account. Raises ConfigError for a taken or invalid name, or a removed wallet."""
        if advice := self._advice_if_ended():
            raise ConfigError(advice)
        path = self._path(name)
        if is_special_name(path.name):
            raise ConfigError(f"{name!r} is the name of a device on Windows; choose another account name")
        if path.exists():
            raise _name_taken_error(path)
        return path

    def keep(self, name: str, key: AccountKey, passphrase: str, *, work: int | None = None) -> Account:
        """Encrypt a key and store it durably, in a file that only its owner can read.

        `work` is the cost parameter of scrypt, by default SCRYPT_WORK. Raises OSError, and the errors of `check_free`.
        """
        path = self.check_free(name)
        keystore = new_keystore(key, passphrase, work=work or SCRYPT_WORK)
        keystore["x-raclette"] = {"name": name, "publicKey": "0x" + key.public_key.hex()}
        make_folder(self.folder)
        try:
            create_file(path, json.dumps(keystore, indent=2))
        except FileExistsError:  # created by someone else since `check_free`
            raise _name_taken_error(path) from None
        return Account(name, key.address, key.public_key, path)

    def _path(self, name: str) -> Path:
        if not _NAME.fullmatch(name):
            suggestion = name_meant(name)
            raise ConfigError(f"{name!r} is not an account name; accepted: {NAME_RULE}{suggestion}")
        return self.folder / f"{name}.json"

    def _read(self, path: Path) -> tuple[Account, dict[str, object]]:
        """Return a file's account and its parsed keystore. Raises ConfigError."""
        try:
            keystore = parse_json(read_text(path, size_max=KEYSTORE_BYTES_MAX))
            own_fields = keystore.get("x-raclette") or {}
            public_key = bytes.fromhex(str(own_fields.get("publicKey", "0x"))[2:])
            address = parse_address(str(keystore.get("address") or _address_in_name(path)))
        except AttributeError, LookupError:  # JSON that is not an object, or no address in the file or its name
            raise ConfigError(
                f"{path} is not a keystore: it has no address. If it holds a key, `raclette wallet import` finds it"
            ) from None
        except TextError as error:
            raise ConfigError(f"{path} is not a keystore: {error.said}") from None
        except (OSError, ValueError, DecodeError) as error:
            raise ConfigError(f"{path} is not a keystore: {error}") from None
        name = address.hex()[:SHORT_NAME_DIGITS] if path.name.startswith(_GETH_PREFIX) else path.stem
        return Account(name, address, public_key, path), keystore


def _name_taken_error(path: Path) -> ConfigError:
    return ConfigError(f"{path} exists: choose another name")


def keystores_in(folder: Path) -> list[Path]:
    """Return the files that look like keystores, by name or else by first bytes, since wallets name them freely."""
    return [path for path in sorted(folder.iterdir()) if path.is_file() and _looks_like_keystore(path)]


def _looks_like_keystore(path: Path) -> bool:
    if path.name.startswith("."):
        return False
    if path.suffix.lower() == ".json" or path.name.startswith(_GETH_PREFIX):
        return True
    with suppress(OSError), path.open("rb") as file:
        # Skip a UTF-8 byte order mark and white space.
        return file.read(16).lstrip(b"\xef\xbb\xbf \r\n").startswith(b"{")
    return False


def _address_in_name(path: Path) -> str:
    """Return the address at the end of a geth keystore's file name. Raises LookupError for other names."""
    if not path.name.startswith(_GETH_PREFIX):
        raise LookupError
    return path.name.removesuffix(".json").rpartition("--")[2]


def passphrase_from(ask: Callable[[], str]) -> str:
    """Return `$RACLETTE_PASSPHRASE` if set, even empty, else prompt. Raises ConfigError on no or undecodable input."""
    given = os.environ.get(PASSPHRASE_VARIABLE)
    return typed_passphrase(ask) if given is None else _checked_passphrase(given)


def _checked_passphrase(passphrase: str) -> str:
    """Return the passphrase unchanged. Raises ConfigError if it did not arrive as valid UTF-8."""
    try:
        check_typed(passphrase)
    except TextError as error:
        raise ConfigError(f"this passphrase is {error}") from None
    return passphrase


def typed_passphrase(ask: Callable[[], str]) -> str:
    """Prompt, whatever the variable says. Raises ConfigError on no or undecodable input."""
    try:
        if not can_prompt_for_secret():
            raise typer.Abort  # handled below, like the end of input
        with warnings.catch_warnings():
            if not sys.stdin.isatty():  # getpass would warn of an echo, but only a terminal echoes
                warnings.simplefilter("ignore", GetPassWarning)
            return _checked_passphrase(ask())
    except typer.Abort as abort:
        if isinstance(abort.__context__, KeyboardInterrupt):  # a prompt aborts alike on Ctrl-C and at the input's end
            raise KeyboardInterrupt from None
        raise ConfigError(f"no passphrase: type it, or set ${PASSPHRASE_VARIABLE}") from None


@contextmanager
def remembered() -> Iterator[None]:
    """Cache the keys that `Wallet.opened` unlocks, so that an interactive session asks once for each. Do not nest."""
    global _unlocked_keys
    _unlocked_keys = {}
    try:
        yield
    finally:
        _unlocked_keys = None


def shown(account: Account) -> dict[str, str]:
    """Describe an account for output. Keystores of other programs have no public key."""
    found = {"name": account.name, "address": checksum_address(account.address), "file": str(account.path)}
    return found | ({"publicKey": "0x" + account.public_key.hex()} if account.public_key else {})
