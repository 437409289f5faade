"""A command's access to the wallet's accounts: choice of the account, and prompts for its passphrase."""

import typer

from raclette.cli.output import errors, readable
from raclette.primitives.keys import AccountKey
from raclette.wallet.folder import Account, Wallet, passphrase_from


def ask_new_passphrase() -> str:
    """Prompt twice for a passphrase, without echo."""
    return str(typer.prompt("Passphrase", "", hide_input=True, confirmation_prompt=True, show_default=False))


def new_passphrase() -> str:
    """Get the passphrase for a new keystore; an empty one is allowed with a warning."""
    passphrase = passphrase_from(ask_new_passphrase)
    if not passphrase:
        errors.print("without a passphrase, read access to the file is enough to use the key")
    return passphrase


def ask_passphrase() -> str:
    """Prompt once for a passphrase, without echo. It may be empty."""
    return str(typer.prompt("Passphrase", "", hide_input=True, show_default=False))


def accounts_of(user_wallet: Wallet) -> list[Account]:
    """Return the usable accounts, and report unusable keystore files on standard error."""
    accounts, others = user_wallet.look()
    for why in others:
        errors.print(f"skipped: {readable(why)}", markup=False, soft_wrap=True)
    return accounts


def acting_account(user_wallet: Wallet, name: str | None) -> Account:
    """Return the account called `name`, or else the wallet's default account."""
    if name:
        return user_wallet.find(name)
    if not user_wallet.has_choice:
        accounts_of(user_wallet)  # names what is skipped, which may be the account that was meant
    return user_wallet.default()


def unlocked(user_wallet: Wallet, name: str | None) -> AccountKey:
    """Return the key of the sending account. Raises as `Wallet.opened`."""
    return user_wallet.opened(acting_account(user_wallet, name), ask_passphrase)
