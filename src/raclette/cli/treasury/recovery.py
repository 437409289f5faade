"""Commands `raclette treasury recover`, `refuse`, `cancel` and `claim`.

A *recovery* moves the balance and name of a community's member from a lost key to a new one. An administrator proposes
it (`recover`). While it is *open*, the old key can `refuse` it and an administrator can `cancel` it. Once the waiting
time is over (`due`), the new key can `claim` the account, which *retires* the old address.

Any other transaction of the old key also ends the recovery. The ledger enforces these rules; the checks here only give
clear errors before anything is sent. `@signs` makes a command wait until its node has caught up.

A `member` is the ledger's JSON record of any address:

- "status" is "new" if the address is unused. "successor" is None, or the address that has replaced a retired one.
- "recovery" is the open recovery away from a used address, or the last one towards an unused address, or None. It has
  "open" and the address "old"; only an open one also has the address "new" and "due" (Unix seconds).

`sender` is the option --from. `sending` records each transaction in the wallet, so that repeating an interrupted
command does not send twice. Its `again` and `payment_id` stand for --again and --id, which these commands lack.
"""

import math
import time
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.formatting import format_duration, format_utc
from raclette.cli.keystores import acting_account, signing_key
from raclette.cli.names import names_at
from raclette.cli.output import Json, one_line_errors
from raclette.cli.sending import Sender, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Folder, From, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.cli.treasury.acting import Yes, format_member, preview_and_confirm, send_actions, with_failure_reason
from raclette.ledgers.community.treasury.actions import Action, Cancel, Claim, Recover, Refuse, verb_of
from raclette.primitives.errors import ConfigError, DecodeError, Refused
from raclette.primitives.keys import checksum_address, is_like_address, parse_address
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.sending import StepRecorder
from raclette.wallet.treasury import Treasury, read_member, read_treasury, submit_action

Old = Annotated[str, typer.Argument(help="The account whose key is lost, by name or address.")]


@examples("raclette treasury recover bob 0xd8dA6BF26964aF9D7eEd9e03E53415D37aA96045")
@one_line_errors
@signs
def recover(
    old: Old,
    new: Annotated[str, typer.Argument(help="The owner's new, unused account: an address, or a name in the wallet.")],
    sender: From = None,
    yes: Yes = False,
    wait: Wait = True,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Propose to move an account's balance and name to a new key, as an administrator.

    After the community's waiting time, the new key can claim the account, unless the old key has acted.
    """
    user_wallet = Wallet(wallet)
    successor = _address_of(user_wallet, new)
    treasury, member = _look_up(rpc, user_wallet, old)
    if (seconds := treasury.recovery_seconds) is None:
        raise Refused(
            "recovery-off",
            f"{treasury.name} was founded without recovery, so its administrators cannot move an account to a new "
            "key; restore the key from a backup",
        )
    lines = [
        f"This proposes to move {_holdings(member, treasury)} to the key {checksum_address(successor)}.",
        f"That key can claim the account after {format_duration(seconds)}. Check in person that it is the owner's.",
        *_cautions(member),
    ]
    preview_and_confirm(lines, "Propose it?", yes=yes)
    key, lost = signing_key(user_wallet, sender, rpc), parse_address(member["address"])
    sending = Sender("treasury recover", wallet, wait, again=False, payment_id=None)

    async def work(client: RpcClient) -> dict[str, Any]:
        async def submit(keep: StepRecorder) -> Sent:
            # The ledger counts the wait from the block's time. This bound keeps a backdated block from shortening it.
            not_before = math.ceil(time.time()) + seconds
            return await submit_action(client, key, Recover(lost, successor, not_before), keep)

        # `(lost, successor)` lets a repeated run find the transaction that `keep` has recorded in the wallet.
        result = await sending.send(client, key, (lost, successor), submit)
        if not result.get("succeeded"):  # False if it has failed; absent if it is in no block yet
            return await with_failure_reason(client, result)
        recovery = (await read_member(client, lost))["recovery"]  # only the ledger knows the exact `due`
        if recovery is None or recovery.get("new") != checksum_address(successor):
            message = f"the recovery was proposed in block {result['block']}, and has ended or was replaced since"
            raise Refused("no-recovery", f"{message}; see `raclette treasury members {member['address']}`")
        return result | {"due": recovery["due"]}

    result = sending.run(rpc, work)
    notes = (
        [f"From {format_utc(result['due'])}, the new key can run `raclette treasury claim`."] if "due" in result else []
    )
    report_outcome(result, f"propose the recovery of {format_member(member)}", json, notes)


def _address_of(wallet: Wallet, text: str) -> bytes:
    """Resolve the new account from an address or a name in the wallet. Raises ConfigError.

    The node is not asked: an unused account has no name on the chain, and a peer could claim any name.
    """
    if wallet.has(text) or not is_like_address(text):
        return wallet.find(text).address
    try:
        return parse_address(text)
    except DecodeError as error:
        raise ConfigError(str(error)) from None


def _cautions(member: dict[str, Any]) -> list[str]:
    """Return the preview's warnings about side effects and obstacles of recovering this member."""
    lines = []
    if member["recovery"] and member["recovery"]["open"]:
        lines.append(f"It replaces the recovery to {member['recovery']['new']}, and restarts the waiting time.")
    if member["status"] == "suspended":
        lines.append("The account is suspended; the claim ends the suspension.")
    if roles := ",".join(member["roles"]):
        lines.append(f"Before the claim, revoke its roles: raclette permissions revoke {member['address']} {roles}")
    return lines


@examples("raclette treasury refuse", "raclette treasury refuse --from bob")
@one_line_errors
@signs
def refuse(
    sender: From = None,
    wait: Wait = True,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Stop the recovery of your own account. This also works while the account is suspended."""
    user_wallet = Wallet(wallet)
    _, member = _look_up(rpc, user_wallet, acting_account(user_wallet, sender).name)
    sending = Sender("treasury refuse", wallet, wait, again=False, payment_id=None)
    _stop_recovery(sending, rpc, sender, member, Refuse(), json)


@examples("raclette treasury cancel bob")
@one_line_errors
@signs
def cancel(
    old: Old,
    sender: From = None,
    wait: Wait = True,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Stop the recovery of any account, as an administrator."""
    _, member = _look_up(rpc, Wallet(wallet), old)
    action = Cancel(parse_address(member["address"]))  # unlike `Refuse`, which applies to its signer
    sending = Sender("treasury cancel", wallet, wait, again=False, payment_id=None)
    _stop_recovery(sending, rpc, sender, member, action, json)


def _stop_recovery(
    sending: Sender, rpc: str, sender: str | None, member: dict[str, Any], action: Action, json: bool
) -> None:
    """Send an action that ends the member's open recovery."""
    recovery, key = _require_open_recovery(member), signing_key(Wallet(sending.wallet), sender, rpc)
    result = send_actions(sending, rpc, key, action)
    if result.get("succeeded") and "sent_before" in result:
        # Nothing was sent: the result is that of an interrupted earlier run, which may have ended a previous recovery.
        # The wallet has now closed that run's record, so a second call sends a new transaction.
        _, member = _look_up(rpc, Wallet(sending.wallet), member["address"])
        if member["recovery"]:
            result = send_actions(sending, rpc, key, action)
    report_outcome(result, f"{verb_of(action)} the recovery of {format_member(member)} to {recovery['new']}", json)


@examples("raclette treasury claim", "raclette treasury claim --from bob-new")
@one_line_errors
@signs
def claim(
    sender: From = None,
    yes: Yes = False,
    wait: Wait = True,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Take over a lost account's balance and name with the new key, after the waiting time."""
    user_wallet = Wallet(wallet)
    account = acting_account(user_wallet, sender)
    _, new_member = _look_up(rpc, user_wallet, account.name)
    if new_member["status"] != "new":  # only an unused account can claim
        raise Refused(
            "not-new", f"{format_member(new_member)} is already in use on this chain; name the new key with --from"
        )
    recovery = _require_open_recovery(new_member)
    if (left := math.ceil(recovery["due"] - time.time())) > 0:
        raise Refused(
            "too-early",
            f"the waiting time ends in {format_duration(left)}; repeat this command after "
            f"{format_utc(recovery['due'])}",
        )
    treasury, member = _look_up(rpc, user_wallet, recovery["old"])
    lines = [
        f"This moves {_holdings(member, treasury)} to your account {account.name}, and retires the old key for ever.",
        "Earlier messages stay unreadable. Enrolments in elections and stamps stay with the old key.",
    ]
    preview_and_confirm(lines, "Claim the account?", yes=yes)
    key = signing_key(user_wallet, sender, rpc)
    sending = Sender("treasury claim", wallet, wait, again=False, payment_id=None)
    result = send_actions(sending, rpc, key, Claim(parse_address(recovery["old"]), key.public_key))
    report_outcome(result, f"claim {format_member(member)}", json)


def _look_up(rpc: str, wallet: Wallet, who: str) -> tuple[Treasury, dict[str, Any]]:
    """Return the treasury's state and the member record of `who`. Raises Refused if the account is retired."""

    async def work(client: RpcClient) -> tuple[Treasury, dict[str, Any]]:
        treasury = await read_treasury(client)
        member = await read_member(client, (await names_at(client, wallet).resolve(who)).address)
        if member["successor"]:
            raise Refused(
                "account-moved",
                f"{member['address']} is retired: it has moved to {member['successor']}, the account's new address; "
                "use that address",
            )
        return treasury, member

    return at_node(rpc, work)


def _require_open_recovery(member: dict[str, Any]) -> dict[str, Any]:
    """Return the member's recovery. Raises Refused unless it is open."""
    if not (member["recovery"] and member["recovery"]["open"]):
        why = "it was refused, cancelled or replaced, or the old key has acted"
        why = why if member["recovery"] else "none was proposed, or it has ended"
        raise Refused("no-recovery", f"{format_member(member)} has no open recovery: {why}")
    return dict(member["recovery"])


def _holdings(member: dict[str, Any], treasury: Treasury) -> str:
    return f"{format_member(member)} with {treasury.currency.show(int(member['balance']))}"
