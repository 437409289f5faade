"""Command `raclette treasury join`: become a member of a community through an invitation's link.

The link contains a *ticket*, a one-time key. Joining takes two transactions: the ticket signs a `Join` that admits the
user's account, and then that account registers its name. A repeated command skips what is already done.
"""

from typing import Annotated, Any

import typer

from raclette.cli import prompts
from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.destination import accept_chain, check_chain
from raclette.cli.formatting import format_duration
from raclette.cli.keystores import new_passphrase, signing_key
from raclette.cli.links import node_of
from raclette.cli.output import Json, console, one_line_errors, print_json
from raclette.cli.sending import Sender, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Folder, Rpc
from raclette.cli.signing_commands import signs
from raclette.cli.summaries import print_notes
from raclette.cli.treasury.acting import Yes, format_member, preview_and_confirm, send_actions
from raclette.ledgers.bank.directory import check_name
from raclette.ledgers.community.treasury.actions import Join
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.spelling import same_text
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Account, Wallet
from raclette.wallet.invitations import Ticket, parse_link, read_invitations
from raclette.wallet.sending import StepRecorder
from raclette.wallet.treasury import Treasury, read_member, read_treasury

_WHY_UNUSABLE = {
    "used": "was already used",
    "expired": "has expired by this machine's clock",
    "withdrawn": "was withdrawn",
}


@examples("raclette treasury join - erin", "raclette treasury join - erin --from savings --yes")
@one_line_errors
@signs
def join(
    context: typer.Context,
    link: Annotated[str, typer.Argument(help="The invitation's link, or - to read it from standard input.")],
    name: Annotated[str, typer.Argument(help="Your public, permanent name: 1 to 32 characters of a-z, 0-9 and -.")],
    sender: Annotated[
        str | None,
        typer.Option("--from", help="Account that joins (default: the one called NAME, which is created if needed)."),
    ] = None,
    yes: Yes = False,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Join a community with an invitation, and register your name.

    Without --rpc, it uses the node at the link's address. After an interruption, the same command continues.
    """
    ticket = parse_link(prompts.ask("Link", is_hidden=True) if link == "-" else link)
    name, rpc, user_wallet = same_text(name), node_of(context, ticket.page, rpc), Wallet(wallet)
    check_name(name.encode())
    account = user_wallet.find(sender or name) if sender or user_wallet.has(name) else None
    if account is None:
        user_wallet.check_free(name)
    # Stop if the wallet expects another chain at this URL.
    at_node(rpc, lambda client: check_chain(client, user_wallet.folder))
    treasury = at_node(rpc, read_treasury)
    invitation = at_node(rpc, lambda client: _usable_invitation(client, ticket, account, name))
    preview_and_confirm(_membership_terms(treasury, invitation, name), "Join?", yes=yes)
    key = _new_key(user_wallet, name, rpc) if account is None else signing_key(user_wallet, account.name, rpc)
    sending = Sender("treasury join", wallet, wait=True, again=False, payment_id=None)
    address = checksum_address(key.address)
    member = {"name": name, "address": address, "amount": invitation["amount"]}
    if invitation["status"] == "open":
        result = send_actions(sending, rpc, ticket.key, Join(key.address))
        if not result.get("succeeded"):
            report_outcome(result, f"join {treasury.name}", json, ["Then repeat this command: it registers your name."])
            return

    async def register(client: RpcClient) -> dict[str, Any]:
        async def submit(keep: StepRecorder) -> dict[str, Any] | None:
            if await operations.is_registered(client, key.address, name):
                return None
            return await operations.register(client, key, name, keep=keep)

        return await sending.send(client, key, (name,), submit)

    advice = f"you have joined, but without a name: `raclette register NAME --from {sender or name}` gives you one"
    try:
        result = sending.run(rpc, register)
    except Refused as error:
        raise Refused(error.reason, f"{error}; {advice}") from None
    if result.get("succeeded") is False:
        result["reason"] = f"the name {name!r} was taken meanwhile; {advice}"
    if result:  # empty if the name was already registered
        report_outcome(result | member, f"{format_member(member)} joins {treasury.name}", json)
    elif json:
        print_json(member | {"sent_before": True})
    else:
        console.out(f"{format_member(member)} has already joined {treasury.name}")


async def _usable_invitation(client: RpcClient, ticket: Ticket, account: Account | None, name: str) -> dict[str, Any]:
    """Return the invitation if it is open or was used by `account`, and `name` is available. Raises Refused."""
    invitation = (await read_invitations(client, [ticket.key.address])).get(ticket.key.address)
    if invitation is None:
        raise Refused("no-invitation", f"the chain at {client.url} has no such invitation; check the link and --rpc")
    status = invitation["status"]
    if status != "open" and not (account and invitation["member"] == checksum_address(account.address)):
        raise Refused(
            f"invitation-{status}", f"the invitation {_WHY_UNUSABLE[status]}; ask an administrator for a new one"
        )
    if status == "open" and account and (await read_member(client, account.address))["status"] != "new":
        raise Refused("not-new", f"the account {account.name} is already in use on this chain; choose another")
    # Called because it raises Refused if the name is taken. If the account does not exist yet, the ticket's address
    # stands in for it, since that has no name either.
    await operations.is_registered(client, (account or ticket.key).address, name)
    return invitation


def _membership_terms(treasury: Treasury, invitation: dict[str, Any], name: str) -> list[str]:
    """Format what a newcomer must know before joining."""
    recovery = "This community has no recovery: without your key or its backup, your money is lost."
    if treasury.recovery_seconds is not None:
        recovery = (
            "One administrator alone can move your balance and name to another key, "
            f"unless you refuse within {format_duration(treasury.recovery_seconds)}."
        )
    return [
        f"You join {treasury.name} as {name}, and start with {treasury.currency.show(int(invitation['amount']))}.",
        "Your name, your balance and all your payments are public. An administrator can suspend your account.",
        recovery,
    ]


def _new_key(wallet: Wallet, name: str, rpc: str) -> AccountKey:
    """Create an account. Its keystore is durable, and known to open, before the invitation is spent."""
    passphrase = new_passphrase()
    account = wallet.create(name, passphrase)
    print_notes([f"Your key is in {account.path}; keep a copy."])
    at_node(rpc, lambda client: accept_chain(client, wallet.folder))  # may record this URL's chain in the wallet
    return wallet.unlock(account, passphrase)
