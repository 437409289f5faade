"""Commands `raclette send`, `inbox`, `balance` and `register`.

Each command defines its RPC calls as an async function `work`, which `at_node` or a wrapper of it runs with a client.
`@signs` first waits until the node has caught up. An account's name may come from the wallet, from the *directory*
(the chain's table of names), or from a peer that announces it. Encrypted messages are called memos or letters.

A repeated command must not pay twice. So `Sender.send` takes a tuple that identifies the request, and a callback that
it skips if an earlier run has sent the transaction. The callback's `keep` saves the transaction before it is submitted.
The result is an *outcome*: a dictionary with the transaction's "hash", and with "waits" if the wait for its block ended
in vain. `report_outcome` prints it, and exits if it has "waits" or has failed.
"""

import re
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli import prompts
from raclette.cli.accounts.funding import get_funds
from raclette.cli.accounts.removals import Heights, heights_of, notices_of, show_depth
from raclette.cli.commands import examples, takes_numbers
from raclette.cli.connection import at_node
from raclette.cli.keystores import accounts_of, acting_account, signing_key, unlocked
from raclette.cli.names import names_at
from raclette.cli.output import Json, console, errors, fail, one_line_errors, print_json, readable
from raclette.cli.sending import Sender, gas_price_source, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Again, Fee, Folder, From, Id, MaxFee, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.cli.summaries import print_notes
from raclette.cli.tables import print_table
from raclette.cli.verified import Fingerprint, Reader, Verify, warn
from raclette.ledgers.bank.directory import check_name
from raclette.primitives.account_names import Meaning, Source, ranked
from raclette.primitives.amounts import format_amount, parse_amount
from raclette.primitives.currency import Currency, show_money
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import checksum_address, parse_address
from raclette.primitives.spelling import bare, same_text
from raclette.system.shell import command_line
from raclette.wallet import operations, recipients
from raclette.wallet.client import RpcClient
from raclette.wallet.currency import currency_of
from raclette.wallet.folder import Wallet
from raclette.wallet.names import Recipient, describe
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.pruned_nodes import pruning_note
from raclette.wallet.rpc_errors import Unreachable
from raclette.wallet.sending import StepRecorder
from raclette.wallet.signed_payments import fee_paid

# Matches the start of a decimal number, but not of an address (0x…).
_NUMBER_START = re.compile(r"(?!0[xX])[-+.]?\d")


@examples(
    "raclette send bob 2.5",
    'raclette send bob 1 --message "for the cheese" --from alice',
    "raclette send bob 9 --id rent-2026-03",
    "raclette send --table wages.csv --id wages-2026-03",
    "raclette send 0xd8dA6BF26964aF9D7eEd9e03E53415D37aA96045 0.1 --no-wait",
)
@takes_numbers
@one_line_errors
@signs
def send(
    name: Annotated[
        str | None,
        typer.Argument(help="Recipient: a name from the wallet, the chain's directory or a peer, or an address."),
    ] = None,
    amount: Annotated[
        list[str] | None,
        typer.Argument(metavar="AMOUNT", help="Amount in coins, such as 2.5, or with a unit, such as 30gwei."),
    ] = None,
    message: Annotated[
        str, typer.Option("--message", "-m", help="An encrypted message that only you and the recipient can read.")
    ] = "",
    table: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Pay each row of a table with name and amount, and perhaps message and id."),
    ] = None,
    ignore_column: Annotated[
        list[str] | None,
        typer.Option(
            metavar="COLUMN", help="With --table: leave out the column with this title or number. Repeatable."
        ),
    ] = None,
    skip_doubtful: Annotated[
        str,
        typer.Option(
            metavar="LINES", help="With --table: these doubtful rows are paid already: `all`, or lines such as 4,9-12."
        ),
    ] = "",
    drop_unfinished: Annotated[
        bool,
        typer.Option(
            "--drop-unfinished",
            help="With --table and --again: the unfinished tables behind the doubts will never be continued.",
        ),
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="With --table: do not ask after the preview.")] = False,
    sender: From = None,
    fee: Fee = None,
    max_fee: MaxFee = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Send coins, optionally with an encrypted message.

    Without arguments, lists recipients and prompts for the rest. With --table, it shows all rows first, and a repeated
    command pays only the missing ones.
    """
    user_wallet = Wallet(wallet)
    sending = Sender("send", wallet, wait, again, payment_id, max_fee=max_fee)
    if table is not None:
        from raclette.cli.accounts.table_payments import TableOptions, pay_table

        if name is not None or message or not wait:
            raise ConfigError("--table takes receivers, amounts and messages from its rows, and waits for their blocks")
        key = signing_key(user_wallet, sender, rpc)
        pay_table(
            table, sending, key, rpc, TableOptions(fee, ignore_column or (), skip_doubtful, drop_unfinished, yes, json)
        )
        return
    if ignore_column or skip_doubtful or drop_unfinished:
        raise ConfigError("--ignore-column, --skip-doubtful and --drop-unfinished are for tables; add --table FILE")
    who: Recipient | str  # already resolved by the prompt, or still as typed
    if name is None:
        prompts.require_terminal()
        acting_account(user_wallet, sender)  # fail on an ambiguous sender before prompting
        who = _ask_recipient(rpc, user_wallet)
        message = message or prompts.ask_message()
        wei = _ask_amount(rpc)
    elif not amount:
        raise ConfigError(f"send {name}: the amount is missing; use `raclette send NAME AMOUNT`")
    else:
        who = name
        try:
            wei = _read_amount(" ".join(amount), rpc)
        except ConfigError as error:
            # `amount` takes all remaining words, as in "30 gwei", so other typing mistakes surface here.
            _refuse_swapped_arguments([name, *amount])
            if message and len(amount) > 1:
                raise ConfigError(f'{error}. A message of several words needs quotes: --message "…"') from None
            raise
    gas_price_at = gas_price_source(fee)
    key = signing_key(user_wallet, sender, rpc)
    to = at_node(rpc, partial(_recipient, user_wallet, who)) if isinstance(who, str) else who

    async def work(client: RpcClient) -> tuple[str, dict[str, Any], str]:
        """Pay, and return the payment's description, its outcome, and a remark on its fee, if it has one."""
        if (currency := await currency_of(client)) and amount:
            currency.parse(" ".join(amount))  # `_read_amount` may not have reached the node
        # The name may come from a peer: `bare` trims it, and `readable` makes it safe to print.
        what = f"{show_money(wei, currency)} to {readable(bare(to.name))}"

        async def pay(keep: StepRecorder) -> Sent:
            return await operations.send(
                client, key, to, wei, message, await gas_price_at(client), again=keep.again, keep=keep
            )

        # `asks`: if an earlier run's payment is pending, `sending.run` offers to repeat `work` with `keep.again` set.
        result = await sending.send(client, key, (to.address, wei, message), pay, asks=True)
        if "waits" in result or (paid := await fee_paid(client, result["hash"])) is None:
            return what, result, ""
        bound = "" if paid.is_exact else "at most "
        return what, result | {"fee": str(paid.wei)}, f", fee {bound}{show_money(paid.wei, currency)}" * bool(paid.wei)

    what, result, remark = sending.run(rpc, work)
    report_outcome(result, what, json, remark=remark)


def _ask_recipient(rpc: str, user_wallet: Wallet) -> Recipient:
    """List the known recipients, and ask until the answer names an account."""
    people = at_node(rpc, lambda client: recipients.payable(client, user_wallet))
    while True:
        try:
            return at_node(rpc, partial(_recipient, user_wallet, prompts.choose(people)))
        except ConfigError as error:
            errors.print(readable(str(error)), markup=False, soft_wrap=True)


async def _recipient(user_wallet: Wallet, who: recipients.Payee | str, client: RpcClient) -> Recipient:
    """Resolve a typed name or address. A `Payee` chosen from the list keeps its address, even if its name is shared."""
    names = names_at(client, user_wallet)
    if isinstance(who, str):
        return await names.resolve(who)
    address = parse_address(who.address)
    public_key = who.public_key or await names.public_key(address)  # needed to encrypt a message
    return Recipient(address, public_key, await names.label(who.name, address))


def _ask_amount(rpc: str) -> int:
    """Ask until the answer is an amount."""
    currency = at_node(rpc, currency_of)
    while True:
        try:
            return _read_amount(prompts.ask_amount(currency.symbol if currency else "coins"), rpc)
        except ConfigError as error:
            errors.print(str(error), markup=False, soft_wrap=True)


def _refuse_swapped_arguments(words: list[str]) -> None:
    """Raise ConfigError if the words look like an amount and then a recipient, as in "5 gwei to bob"."""
    first, *middle, last = words
    if _NUMBER_START.match(first) and not _NUMBER_START.match(last):
        meant = command_line([last, first, *(word for word in middle if word != "to")])
        raise ConfigError(f"{last!r} is not an amount; the recipient comes first: `raclette send {meant}`")


def _read_amount(text: str, rpc: str) -> int:
    """Parse an amount into wei, in the chain's own currency if it has one. Raises ConfigError."""
    currency = None
    with suppress(Unreachable):  # a mistake in the amount or the passphrase is then reported first
        currency = at_node(rpc, currency_of)
    return parse_amount(text) if currency is None else currency.parse(text)


@examples("raclette register erin --fund 25", "raclette register erin-at-work --from work")
@one_line_errors
@signs
def register(
    name: Annotated[str, typer.Argument(help="1 to 32 characters of a-z, 0-9 and -. A name is unique and permanent.")],
    sender: From = None,
    fund: Annotated[
        str | None, typer.Option("--fund", help="Initial funds from the node's faucet, e.g. 25 (coins) or 5gwei.")
    ] = None,
    fee: Fee = None,
    max_fee: MaxFee = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    yes: Annotated[
        bool, typer.Option("--yes", "-y", help="Do not ask if a peer with another account has the name.")
    ] = False,
) -> None:
    """Publish an account's name in the chain's directory, so that others can send it coins and messages.

    Without --from, it registers the wallet's account called NAME, or else the default account. An account has one name,
    and the sample accounts of `raclette up` have theirs: create a new one first with `raclette wallet new NAME`.

    With --fund, the node's faucet pays the account first. It pays only once, so the command is safe to repeat.
    """
    wei = None if fund is None else parse_amount(fund)
    gas_price_at = gas_price_source(fee)
    name = same_text(name)  # trims it and normalises its Unicode
    check_name(name.encode())
    sending = Sender("register", wallet, wait, again, payment_id, max_fee=max_fee)
    user_wallet = Wallet(wallet)
    if sender is None and user_wallet.has(name):
        _refuse_two_candidates(user_wallet, name, rpc)
        sender = name
    key = signing_key(user_wallet, sender, rpc)
    if not yes and (peers := at_node(rpc, lambda client: _displaced_peers(client, user_wallet, name, key.address))):
        claims = ", ".join(map(describe, peers))
        warn(readable(f"{name!r} already names {claims}; a registered name takes precedence in payments"))
        if not prompts.is_terminal():  # a question would consume the script's next lines
            fail(prompts.NOT_CONFIRMED)
        prompts.confirm(f"Register {name} for {checksum_address(key.address)} permanently?")

    async def work(client: RpcClient) -> dict[str, Any]:
        """Ask the node's faucet for money if --fund is given, and register the name.

        Returns the registration's outcome, or the faucet's if no registration is sent: because the money is pending,
        or the account has the name ("registered": "before"). With --fund, "funded" always has the faucet's outcome.
        """
        if wei is None:
            return await publish(client)
        # This raises if the account cannot get the name, so it comes before the faucet pays.
        registered = await operations.is_registered(client, key.address, name)
        funded = await get_funds(client, key.address, wei, name)  # first, since the registration costs a fee
        if "waits" in funded:
            return funded | {"funded": funded}
        if not json:
            before = " before" if funded["again"] else ""  # the faucet had paid before this command
            console.print(f"the faucet has paid {format_amount(wei)}{before}", markup=False)
        if registered:
            return funded | {"funded": funded, "registered": "before"}
        return await publish(client) | {"funded": funded}

    async def publish(client: RpcClient) -> dict[str, Any]:
        async def submit(keep: StepRecorder) -> dict[str, Any]:
            return await operations.register(client, key, name, await gas_price_at(client), keep)

        return await sending.send(client, key, (name,), submit)

    try:
        result = at_node(rpc, work)
    except Refused as error:
        # Add advice only if the default account was used, and has a different name on the chain.
        if error.reason != "has-a-name" or sender is not None:
            raise
        current_name = at_node(rpc, lambda client: operations.name_of(client, checksum_address(key.address)))
        if current_name == name:
            raise
        advice = f"create the account with `raclette wallet new {name}`, then repeat this command"
        raise Refused(
            error.reason,
            f"the default account already has the name {current_name} on the chain, and cannot have a second one; "
            f"{advice}",
        ) from None
    if result.get("registered") == "before" and not json:
        console.print(f"{name} is {checksum_address(key.address)} already", markup=False, soft_wrap=True)
        return
    is_funding_pending = "waits" in result and result.get("funded", {}).get("hash") == result["hash"]
    if is_funding_pending:  # nothing was registered, and this report exits
        report_outcome(
            result, "first money from the faucet", json, ["Then type this command again: the faucet pays once."]
        )
    report_outcome(result, f"{name} is {checksum_address(key.address)}", json)


async def _displaced_peers(client: RpcClient, user_wallet: Wallet, name: str, address: bytes) -> list[Meaning]:
    """Return the other accounts that peers announce under a name, unless the directory has the name already."""
    meanings = await names_at(client, user_wallet).claims(name)
    if any(one.source is Source.DIRECTORY for one in meanings):
        return []
    return ranked(one for one in meanings if one.source is Source.PEER and one.address != address)


def _refuse_two_candidates(user_wallet: Wallet, name: str, rpc: str) -> None:
    """Raise ConfigError if `register NAME` could mean either the wallet's account NAME or its default account."""
    if not user_wallet.has_choice:  # the user has set no default account
        return
    default = user_wallet.default()
    if default.address == user_wallet.find(name).address:
        return
    registered_name = at_node(rpc, lambda client: operations.name_of(client, checksum_address(default.address)))
    if registered_name in (None, "", name):  # with any other name, the default account could not take this one
        raise ConfigError(
            f"both the account {name} and the default account {default.name} could get this permanent name; "
            f"choose one with --from {name} or --from {default.name}"
        )


@examples("raclette inbox", "raclette inbox bob --json")
@one_line_errors
def inbox(
    sender: From = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    name: Annotated[str | None, typer.Argument(help="The account whose messages to read, as with --from.")] = None,
) -> None:
    """Read the encrypted messages to and from an account of the wallet.

    A block that is not final is shown with its depth. Payments that a fork has removed are reported on standard error.
    """
    if name and sender and name != sender:
        raise ConfigError(f"{name!r} and --from {sender!r} both name the account that reads; give only one of them")
    user_wallet = Wallet(wallet)
    key = unlocked(user_wallet, name or sender)
    labels: dict[str, str] = {}  # address -> name to display
    # `operations.letters` appends the number of the oldest readable block if the node has pruned; else it stays empty.
    first_blocks: list[int] = []
    removal_notes: list[str] = []

    async def work(client: RpcClient) -> tuple[list[operations.DecryptedMemo], Heights]:
        """Return the messages and the chain's (final, head) heights; fill the three collections above."""
        await operations.capabilities_for(client, "inbox")  # raises if the ledger lacks this command
        heights = await heights_of(client)
        memos = await operations.letters(client, key, first_blocks.append)
        for removal, text in await notices_of(client, user_wallet, key.address):  # payments that a fork has removed
            removal_notes.append(text)
            if memo := await operations.removed_letter(client, key, removal):
                removal_notes.append(f"  {memo.text}")
        names = names_at(client, user_wallet, is_bulk=True)  # many names: save rate-limited queries
        correspondents = {who for letter in memos for who in (letter.sender, letter.receiver)}
        for who in () if json else sorted(correspondents):  # JSON shows addresses, so it needs no labels
            address = parse_address(who)
            known_name = await names.name_of(address)
            labels[who] = readable(await names.label(known_name, address)) if known_name else who
        return memos, heights

    memos, heights = at_node(rpc, work, user_wallet.folder)  # warns if the wallet expects another chain there
    if first_blocks:
        errors.print(
            f"Only messages from block {first_blocks[-1]:,} on{pruning_note(first_blocks[-1])}.", soft_wrap=True
        )
    if json:
        print_json([one._asdict() | {"value": str(one.value), "depth": heights.depth(one.block)} for one in memos])
    elif not memos:
        console.print("no messages")
    else:
        currency = at_node(rpc, currency_of)
        for letter in memos:
            sender_name, receiver_name = (labels[who] for who in (letter.sender, letter.receiver))
            line = f"block {letter.block}: {sender_name} to {receiver_name}, {show_money(letter.value, currency)}"
            console.print(line + show_depth(heights.depth(letter.block)), style="dim", soft_wrap=True, markup=False)
            console.print("  " + readable(letter.text), soft_wrap=True, markup=False)
    print_notes(removal_notes)


@examples("raclette balance", "raclette balance bob sample-7 --json")
@takes_numbers
@one_line_errors
def balance(
    names: Annotated[list[str] | None, typer.Argument(help="Names or addresses (default: the wallet's).")] = None,
    verify: Verify = False,
    fingerprint: Fingerprint = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Show balances."""
    user_wallet = Wallet(wallet)
    own_accounts = [] if names else accounts_of(user_wallet)
    labels: dict[str, str] = {}  # name or address as given -> name to display; filled by `work`

    async def work(client: RpcClient) -> tuple[dict[str, int], Currency | None]:
        lookup = names_at(client, user_wallet)
        accounts = {own.name: Recipient(own.address, public_key=None, name=own.name) for own in own_accounts}
        accounts |= {name: await lookup.resolve(name) for name in names or ()}
        balances = {}
        for name, to in accounts.items():
            labels[name] = to.name
            balances[name] = int(await client.call("eth_getBalance", "0x" + to.address.hex(), "latest"), 16)
        prints_table = balances and not json
        return balances, (await currency_of(client) if prints_table else None)

    reader = Reader(rpc, wallet, verify, fingerprint)  # with --verify, it checks the node's answers by proofs
    balances, currency = reader.run(work)
    if json:
        # `has_own_keys`: the keys are account names, so a warning key is added only if the node is certainly behind.
        reader.print_json({name: str(wei) for name, wei in balances.items()}, has_own_keys=True)
    elif balances:
        rows = ((labels[name], show_money(wei, currency)) for name, wei in balances.items())
        title = "balance" if currency else "coins"
        print_table("", ("account", title), rows, numbers=(title,))
        reader.print_block()  # names the verified block, if there is one
    else:
        console.print(user_wallet.advice_if_empty, soft_wrap=True, markup=False)
