"""Command group `raclette wallet`: management of encrypted account keys."""

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.keystores import accounts_of, ask_passphrase, new_passphrase
from raclette.cli.output import Json, console, errors, one_line_errors, print_json
from raclette.cli.shared_options import Folder
from raclette.cli.streams import result_stream
from raclette.cli.tables import print_table
from raclette.primitives.backup_words import FORMAT_1, words_of
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.key_import import key_if_backup_words, read_key
from raclette.primitives.keys import AccountKey, checksum_address, is_like_address
from raclette.primitives.keystore import WrongPassphrase
from raclette.primitives.text import TextError
from raclette.store.text_files import read_text
from raclette.wallet.folder import KEYSTORE_BYTES_MAX, Account, Wallet, keystores_in, passphrase_from, shown
from raclette.wallet.rpc_errors import RpcError, Unreachable

Name = Annotated[str, typer.Argument(help="A name for the account: a-z, 0-9 and -.")]


def _print_accounts(accounts: list[Account], json: bool) -> None:
    if json:
        print_json(shown(accounts[0]) if len(accounts) == 1 else [shown(account) for account in accounts])
        return
    for account in accounts:
        console.print(
            f"{account.name}: {shown(account)['address']}\nkept in {account.path}", soft_wrap=True, markup=False
        )


@examples("raclette wallet new erin")
@one_line_errors
def new(name: Name, wallet: Folder = None, json: bool = Json) -> None:
    """Create an account. The passphrase is read from $RACLETTE_PASSPHRASE, or prompted for."""
    user_wallet = Wallet(wallet)
    user_wallet.check_free(name)
    _print_accounts([user_wallet.create(name, new_passphrase())], json)


@examples("raclette wallet import frank UTC--2026--keystore.json", "raclette wallet import grace key.txt")
@one_line_errors
def import_(
    name: Name,
    files: Annotated[
        list[Path],
        typer.Argument(
            metavar="FILE",
            help="A keystore of any wallet, a private key (64 hex digits, or PEM), a recovery phrase or the wallet "
            "page's backup words; or a folder of keystores. Accounts of several files are called NAME-1, NAME-2 and "
            "so on.",
        ),
    ],
    wallet: Folder = None,
    json: bool = Json,
    rpc: Annotated[
        str | None,
        typer.Option("--rpc", envvar="RACLETTE_RPC", help="Ask this node whether the account was ever used."),
    ] = None,
) -> None:
    """Import an account from a keystore or a private key file."""
    user_wallet = Wallet(wallet)
    key_files = [one for file in files for one in (keystores_in(file) if file.is_dir() else [file])]
    if not key_files:
        raise ConfigError(f"{files[0]}: there is no keystore in this folder")
    names = [name] if len(key_files) == 1 else [f"{name}-{number}" for number in range(1, len(key_files) + 1)]
    for one in names:
        user_wallet.check_free(one)
    cached_passphrase: list[str] = []

    def ask() -> str:
        """Get the passphrase of the imported keystores, only once for all files."""
        cached_passphrase[:] = cached_passphrase or [passphrase_from(ask_passphrase)]
        return cached_passphrase[0]

    keys = [_read_key_file(file, ask) for file in key_files]
    # Imported keystores normally keep their passphrase; plain keys need a new one.
    passphrase = new_passphrase(cached_passphrase[0] if cached_passphrase else None)
    _print_accounts([user_wallet.keep(one, key, passphrase) for one, key in zip(names, keys, strict=True)], json)
    if rpc:
        _report_unused([checksum_address(key.address) for key in keys], rpc)


def _note(text: str) -> None:
    errors.print(f"note: {text}", markup=False, soft_wrap=True)


def _report_unused(addresses: list[str], rpc: str) -> None:
    """Name the accounts without money and transactions. The import stands if the node does not answer."""
    from raclette.cli.connection import at_node
    from raclette.wallet.client import RpcClient

    async def report(client: RpcClient) -> None:
        for address in addresses:
            answers = [
                await client.call(method, address, "latest") for method in ("eth_getBalance", "eth_getTransactionCount")
            ]
            if answers == ["0x0", "0x0"]:
                _note(f"{address} is unused at {client.url}: it has no money, and has sent nothing")

    try:
        at_node(rpc, report)
    except (RpcError, Unreachable) as error:
        _note(f"it is unknown whether the account was ever used: {error}")


def _read_key_file(file: Path, ask: Callable[[], str]) -> AccountKey:
    if not file.exists() and is_like_address(file.name):
        raise ConfigError(
            "expected a file, got a private key. It is now in your shell history: delete it there, "
            "save the key to a file and import that"
        )
    try:
        text = read_text(file, size_max=KEYSTORE_BYTES_MAX)
        key = read_key(text, ask)
    except TextError as error:
        raise error.within(str(file)) from None
    except WrongPassphrase:
        raise WrongPassphrase(f"wrong passphrase for {file}") from None
    except Misuse as error:
        raise ConfigError(f"{file}: {error}") from None
    # The web wallet's backup has 25 words. Without its first word, it can pass for the recovery phrase of another key.
    if (other := key_if_backup_words(text)) is not None:
        _note(
            f"{file}: its 24 words were read as a recovery phrase. If they are from the wallet page, the first word is "
            f'missing: write "{FORMAT_1}" before them to import {checksum_address(other.address)}'
        )
    return key


@examples("raclette wallet export alice", "raclette wallet export alice --yes", "raclette wallet export alice --words")
@one_line_errors
def export(
    name: Annotated[str, typer.Argument(help="The account's name or address.")],
    yes: Annotated[
        bool, typer.Option("--yes", "-y", help="Skip the confirmation and allow output to a file or pipe.")
    ] = False,
    wallet: Folder = None,
    json: bool = Json,
    words: Annotated[bool, typer.Option("--words", help="Show it as 25 backup words, for the wallet page.")] = False,
) -> None:
    """Show an account's private key, for MetaMask and other tools. The key gives full control of its funds."""
    user_wallet = Wallet(wallet)
    account = user_wallet.find(name)
    if not yes:
        if not is_interactive():
            raise ConfigError("this would write a private key to a file or pipe; confirm with --yes")
        errors.print(f"This key gives access to all current and future funds of {account.name}.", markup=False)
        if not typer.confirm("Show it?", err=True):
            return
    key = user_wallet.unlock_asking(account, ask_passphrase)
    text = " ".join(words_of(key)) if words else "0x" + key.secret.hex()
    if json:
        print_json({**shown(account), "words" if words else "key": text})
    else:
        console.print(text, soft_wrap=True, markup=False)


def is_interactive() -> bool:
    """Return whether both standard input and output are terminals."""
    return sys.stdin.isatty() and result_stream().isatty()


@examples("raclette wallet list --json")
@one_line_errors
def list_(wallet: Folder = None, json: bool = Json) -> None:
    """List the accounts."""
    user_wallet = Wallet(wallet)
    accounts = [shown(account) for account in accounts_of(user_wallet)]
    if json:
        print_json(accounts)
    elif accounts:
        print_table("", ("name", "address"), ((entry["name"], entry["address"]) for entry in accounts))
        console.print(f"in {user_wallet.folder}", soft_wrap=True, markup=False)
    else:
        console.print(user_wallet.advice_if_empty, soft_wrap=True, markup=False)


@examples("raclette wallet use alice")
@one_line_errors
def use(name: Name, wallet: Folder = None, json: bool = Json) -> None:
    """Set the default account, which commands use without --from."""
    _print_accounts([Wallet(wallet).choose(name)], json)
