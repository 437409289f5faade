"""Commands `raclette treasury invite`, `treasury invitations` and `treasury uninvite`.

An invitation lets one person join a community, with starting money from its reserve. Its *ticket* is a one-time key:
the link contains the secret, and the chain stores the address. The tickets of one command form a *batch*, a file in the
wallet, which also has each ticket's private *label*, such as the invitee's name.

`read_invitations` gives the chain's view of each ticket as a dict, to which `_describe_tickets` adds "for" (the label)
and "link". Its keys include:
- "ticket": the address; "amount": the starting money in wei; "until": the Unix time of expiry, or 0 after `uninvite`.
- "status": open, used, expired or withdrawn. It is also withdrawn while the inviter is no longer an administrator.
- "member", "name": the address and the registered name of whoever has used it, else None.
"""

import os
import re
import time
from collections.abc import Sequence
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.formatting import format_duration, format_utc
from raclette.cli.keystores import acting_account, signing_key
from raclette.cli.links import page_of
from raclette.cli.listing import print_rows, write_rows
from raclette.cli.output import Json, console, one_line_errors, print_json
from raclette.cli.results import file_for
from raclette.cli.sending import Sender, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Csv, DecimalComma, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.cli.summaries import print_notes
from raclette.cli.treasury.acting import Yes, format_member, preview_and_confirm, send_actions, with_failure_reason
from raclette.cli.treasury.labels import member_labels
from raclette.ledgers.community.treasury.actions import TICKETS_MAX, Invite
from raclette.primitives.currency import Currency
from raclette.primitives.errors import ConfigError, DecodeError, Refused
from raclette.primitives.keys import AccountKey, checksum_address, is_like_address, parse_address
from raclette.primitives.spelling import bare, did_you_mean
from raclette.store.spreadsheets import Amount
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.invitations import (
    Ticket,
    batch_path,
    create_batch,
    folder_of,
    parse_link,
    read_batch,
    read_invitations,
    read_tickets,
)
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.sending import StepRecorder
from raclette.wallet.treasury import read_treasury, submit_action

DAYS_MAX = 3_660
_COLUMNS = ("for", "status", "amount", "until", "member", "ticket", "link")


@examples(
    'raclette treasury invite "Erin Roth" "Finn Aebi" --amount 20 --page https://taler.example.org',
    "raclette treasury invite 50 --days 3 --page https://taler.example.org --csv links.csv",
)
@one_line_errors
@signs
def invite(
    who: Annotated[list[str], typer.Argument(help="Names for your own list, or the number of invitations.")],
    amount: Annotated[str, typer.Option(help="Each new member's money from the reserve (default: 0).")] = "0",
    days: Annotated[int, typer.Option(min=1, max=DAYS_MAX, help="Days until the invitations expire.")] = 14,
    page: Annotated[str | None, typer.Option(metavar="URL", help="The wallet page's address (required).")] = None,
    again: Annotated[bool, typer.Option("--again", help="Make new links, even after an equal command.")] = False,
    csv: Csv = None,
    sender: From = None,
    yes: Yes = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    decimal_comma: DecimalComma = False,
) -> None:
    """Make links that each admit one new member, as an administrator.

    The wallet's folder keeps the links. A repeated command shows the same ones; --again makes others.
    """
    # `Sender` records the signed transaction in the wallet, so that a repeated command does not sign a second one.
    sending = Sender("treasury invite", wallet, wait=True, again=again, payment_id=payment_id)
    user_wallet = Wallet(wallet)
    labels, page_url, csv = _labels(who), page_of(page), file_for(csv, "--csv")
    # `sender` names the signing account. `at_node` runs an async function with a client, and returns its result.
    account, treasury = acting_account(user_wallet, sender), at_node(rpc, read_treasury)
    wei, show = treasury.currency.parse(amount), treasury.currency.show
    folder = at_node(rpc, lambda client: folder_of(client, user_wallet.folder))  # this chain's batches
    # Equal arguments give the same file, so a repeated command finds its earlier tickets.
    path = batch_path(folder, (account.address.hex(), labels, wei, days, payment_id), is_new=again)

    async def fetch_existing(client: RpcClient) -> list[dict[str, Any]]:
        """Describe the batch, with links to the current --page; [] unless the chain already has its tickets."""
        tickets = read_batch(path) if path.exists() else []
        return await _describe_tickets(client, [ticket._replace(page=page_url) for ticket in tickets], has_links=True)

    async def send(client: RpcClient, key: AccountKey) -> dict[str, Any]:
        async def submit(keep: StepRecorder) -> Sent:
            # Store the secrets before sending. An existing batch, as from an interrupted run, is kept.
            create_batch(path, labels, page_url)
            tickets = tuple(ticket.key.address for ticket in read_batch(path))
            return await submit_action(client, key, Invite(wei, int(time.time()) + days * 86_400, tickets), keep)

        # The batch's name identifies a repeated command. `keep` is how `sending` records the signed transaction.
        return await with_failure_reason(client, await sending.send(client, key, (path.name,), submit))

    result: dict[str, Any] = {"sent_before": True}  # replaced by the transaction's outcome if one is sent
    if created := at_node(rpc, fetch_existing):
        option = "--again" if payment_id is None else "another --id"
        print_notes([f"These invitations were made before; nothing was sent now. For new ones, use {option}."])
    else:
        lines = [
            f"This makes {_format_count(len(labels))} to {treasury.name}, valid for {format_duration(days * 86_400)}.",
            f"Each link admits its first user, with {show(wei)} from the reserve: {show(wei * len(labels))} in all.",
        ]
        preview_and_confirm(lines, "Make the links?", yes=yes)
        key = signing_key(user_wallet, sender, rpc)
        result = sending.run(rpc, lambda client: send(client, key))
        if not result.get("succeeded"):  # failed, or still pending
            report_outcome(
                result, _format_count(len(labels)), json, ["The same command shows the links, and makes no others."]
            )
            return
        created = at_node(rpc, fetch_existing)
    if csv is not None:
        rows = [_cells(one, treasury.currency) for one in created]
        write_rows(csv, _COLUMNS, rows, is_secret=True, decimal_comma=decimal_comma)
    if json:
        print_json(result | {"invitations": created})
    elif csv is None:
        print_rows(("for", "link"), [(one["for"], one["link"] or one["status"]) for one in created])


def _labels(words: Sequence[str]) -> list[str]:
    """Return a label for each invitation; a count gives empty ones. Raises ConfigError."""
    labels = [bare(word) for word in words]
    is_count = len(labels) == 1 and re.fullmatch("[0-9]{1,18}", labels[0])
    count = int(labels[0]) if is_count else len(labels)
    if not 1 <= count <= TICKETS_MAX:
        raise ConfigError(f"{_format_count(count)}; accepted: 1 to {TICKETS_MAX} in one command")
    if is_count:
        return [""] * count
    for label in labels:
        if not any(map(str.isalpha, label)):
            raise ConfigError(f"{label!r} is not a name; give names or one count, and set the money with --amount")
        if "." in label and os.path.isfile(label):
            raise ConfigError(f"{label!r} is a file, which this command does not read; give names or one count")
        if labels.count(label) > 1:
            raise ConfigError(f"{label!r} is given twice; use distinct names, in quotes if they have spaces")
    return labels


def _format_count(count: int) -> str:
    return f"{count:,} invitation{'s' * (count != 1)}"


async def _describe_tickets(client: RpcClient, tickets: Sequence[Ticket], *, has_links: bool) -> list[dict[str, Any]]:
    """Describe the tickets that the chain has. Only open ones get their link."""
    found = await read_invitations(client, [ticket.key.address for ticket in tickets])
    return [
        {"for": ticket.label, **one, "link": ticket.link if has_links and one["status"] == "open" else None}
        for ticket in tickets
        if (one := found.get(ticket.key.address))
    ]


def _cells(one: dict[str, Any], currency: Currency) -> tuple[object, ...]:
    """Return an invitation's row for `_COLUMNS`. Amount and expiry are blank after `uninvite`."""
    terms = (Amount(currency.number(int(one["amount"]))), format_utc(one["until"])) if one["until"] else (None, None)
    return one["for"], one["status"], *terms, one["name"] or one["member"], one["ticket"], one["link"]


@examples("raclette treasury invitations", "raclette treasury invitations --links --csv links.csv")
@one_line_errors
def invitations(
    links: Annotated[bool, typer.Option("--links", help="Also show the secret links of open invitations.")] = False,
    csv: Csv = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    decimal_comma: DecimalComma = False,
) -> None:
    """List the invitations that were made with this wallet: open, used, expired or withdrawn."""

    async def work(client: RpcClient) -> tuple[Currency, list[dict[str, Any]]]:
        treasury = await read_treasury(client)
        tickets = read_tickets(await folder_of(client, Wallet(wallet).folder))
        return treasury.currency, await _describe_tickets(client, tickets, has_links=links)

    currency, found = at_node(rpc, work)
    rows = [_cells(one, currency) for one in found]
    if csv is not None:
        write_rows(csv, _COLUMNS, rows, is_secret=links, decimal_comma=decimal_comma)
    if json:
        print_json(found)
    elif not found:
        console.print("this wallet has no invitations on this chain")
    elif csv is None:
        # In the terminal, a member's name that could mean another account is shown with its address.
        display_names = at_node(rpc, lambda client: member_labels(client, Wallet(wallet), found, "member"))
        rows = [_cells(one | {"name": display_names.get(one["member"])}, currency) for one in found]
        print_rows(_COLUMNS, rows, numbers=("amount",))


@examples('raclette treasury uninvite "Finn Aebi"', "raclette treasury uninvite --all")
@one_line_errors
@signs
def uninvite(
    who: Annotated[
        list[str] | None, typer.Argument(help="Names as given to invite, addresses of tickets, or links.")
    ] = None,
    everything: Annotated[bool, typer.Option("--all", help="Withdraw all unused invitations of this wallet.")] = False,
    sender: From = None,
    yes: Yes = False,
    wait: Wait = True,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Withdraw unused invitations for ever, as an administrator."""
    if bool(who) == everything:
        raise ConfigError("name the invitations to withdraw: either list names, tickets or links, or use --all")
    user_wallet = Wallet(wallet)

    async def work(client: RpcClient) -> dict[bytes, str]:
        await read_treasury(client)  # raises Refused on a chain without a treasury
        labels = {one.key.address: one.label for one in read_tickets(await folder_of(client, user_wallet.folder))}
        # A label can name several tickets. Each argument must name at least one that can be withdrawn.
        groups = [_tickets_of(text, labels) for text in who] if who else [list(labels)]
        return {ticket: labels.get(ticket, "") for group in groups for ticket in await _withdrawable(client, group)}

    chosen = at_node(rpc, work)
    lines = [f"  {checksum_address(ticket)}  {label}".rstrip() for ticket, label in chosen.items()]
    preview_and_confirm([f"This withdraws {_format_count(len(chosen))} for ever:", *lines], "Withdraw?", yes=yes)
    tickets = tuple(chosen)
    actions = [  # a withdrawal is an `Invite` with `until` 0
        Invite(amount=0, until=0, tickets=tickets[start : start + TICKETS_MAX])
        for start in range(0, len(tickets), TICKETS_MAX)
    ]
    sending = Sender("treasury uninvite", wallet, wait, again=False, payment_id=None)
    result = send_actions(sending, rpc, signing_key(user_wallet, sender, rpc), *actions)
    if result.get("succeeded"):  # TRE-12: a withdrawal succeeds even if some of its tickets were used meanwhile
        found = at_node(rpc, lambda client: read_invitations(client, tickets))
        if used := [_describe_status(one) for one in found.values() if one["member"]]:
            raise Refused("invitation-used", f"{'; '.join(used)}; the other invitations are withdrawn")
    report_outcome(
        result | {"tickets": list(map(checksum_address, tickets))}, f"withdraw {_format_count(len(tickets))}", json
    )


def _tickets_of(text: str, labels: dict[bytes, str]) -> list[bytes]:
    """Resolve a label, a link or a ticket's address. Raises ConfigError."""
    if found := [ticket for ticket, label in labels.items() if label and label == bare(text)]:
        return found
    if "/" in text:
        return [parse_link(text).key.address]
    try:
        return [parse_address(text)]
    except DecodeError as error:
        if is_like_address(text):
            raise ConfigError(str(error)) from None
    hint = did_you_mean(text, list(labels.values()))
    raise ConfigError(f"this wallet has no invitation for {text!r}; {hint}see `raclette treasury invitations`")


async def _withdrawable(client: RpcClient, tickets: Sequence[bytes]) -> list[bytes]:
    """Return the tickets that can be withdrawn, also expired ones and those of a revoked inviter. Raises Refused."""
    found = await read_invitations(client, tickets)
    if unused := [ticket for ticket, one in found.items() if one["until"] and not one["member"]]:
        return unused
    why = _describe_status(*found.values()) if len(found) == 1 else "each invitation is unknown, used or withdrawn"
    raise Refused("no-invitation", f"nothing was withdrawn: {why}")


def _describe_status(invitation: dict[str, Any]) -> str:
    user = invitation["member"] and format_member({"name": invitation["name"], "address": invitation["member"]})
    return f"the ticket {invitation['ticket']} is already {invitation['status']}" + (f", by {user}" if user else "")
