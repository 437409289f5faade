"""Commands `raclette treasury issue` and `treasury withdraw`.

They change how much of a community's own currency is in circulation. The rest is held by the account `RESERVE`. Issuing
is a special transaction, whereas withdrawing is an ordinary payment to that account. `Sender` keeps a repeated command
from paying twice; with `asks`, it asks the user if an equal transaction is pending.

The decorator `signs` makes a command wait until its node has caught up.
"""

from typing import Annotated, Any

import typer

from raclette.cli.commands import examples, takes_numbers
from raclette.cli.connection import at_node
from raclette.cli.keystores import acting_account, signing_key
from raclette.cli.output import Json, one_line_errors
from raclette.cli.sending import Sender, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Again, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.cli.treasury.acting import Yes, preview_and_confirm, send_actions
from raclette.ledgers.community.treasury.actions import RESERVE, Issue
from raclette.primitives.currency import Currency
from raclette.primitives.errors import ConfigError
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.sending import StepRecorder
from raclette.wallet.treasury import Treasury, read_treasury

Amount = Annotated[str, typer.Argument(help="Amount in the community's currency, such as 2.50.")]


@examples("raclette treasury issue 500", "raclette treasury issue 500 --id spring-market --yes")
@takes_numbers
@one_line_errors
@signs
def issue(
    amount: Amount,
    sender: From = None,
    yes: Yes = False,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Move money from the reserve to your account, which puts it into circulation. Needs the permission issue."""
    sending = Sender("treasury issue", wallet, wait, again, payment_id)
    account, treasury = acting_account(Wallet(wallet), sender), at_node(rpc, read_treasury)
    wei = _parse_positive_amount(amount, treasury.currency)
    amount_text = treasury.currency.show(wei)
    preview_and_confirm(
        [_totals(treasury), f"This moves {amount_text} from the reserve to {account.name}."], "Issue it?", yes=yes
    )
    result = send_actions(sending, rpc, signing_key(Wallet(wallet), sender, rpc), Issue(wei), asks=True)
    report_outcome(result, f"issue {amount_text}", json)


@examples("raclette treasury withdraw 120.50")
@takes_numbers
@one_line_errors
@signs
def withdraw(
    amount: Amount,
    sender: From = None,
    yes: Yes = False,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Move money from your account to the reserve, which takes it out of circulation. Needs the permission issue."""
    sending = Sender("treasury withdraw", wallet, wait, again, payment_id)
    account, treasury = acting_account(Wallet(wallet), sender), at_node(rpc, read_treasury)
    wei = _parse_positive_amount(amount, treasury.currency)
    amount_text = treasury.currency.show(wei)
    preview_and_confirm(
        [_totals(treasury), f"This moves {amount_text} from {account.name} to the reserve."], "Withdraw it?", yes=yes
    )
    key, reserve = (
        signing_key(Wallet(wallet), sender, rpc),
        operations.Recipient(RESERVE, public_key=None, name="the reserve"),
    )

    async def work(client: RpcClient) -> dict[str, Any]:
        async def pay(keep: StepRecorder) -> Sent:
            return await operations.send(client, key, reserve, wei, again=keep.again, keep=keep)

        # `(wei,)` identifies a repetition of this command, and `keep` records the signed transaction for it.
        return await sending.send(client, key, (wei,), pay, asks=True)

    report_outcome(sending.run(rpc, work), f"withdraw {amount_text}", json)


def _parse_positive_amount(text: str, currency: Currency) -> int:
    if not (wei := currency.parse(text)):
        raise ConfigError(f"the amount is 0; accepted: at least {currency.show(currency.step)}")
    return wei


def _totals(treasury: Treasury) -> str:
    show = treasury.currency.show
    return f"{treasury.name} has {show(treasury.circulation)} in circulation and {show(treasury.reserve)} in reserve."
