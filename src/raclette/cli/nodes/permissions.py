"""Commands `raclette permissions`, `permissions grant` and `permissions revoke`."""

import secrets
from collections.abc import Collection
from typing import Annotated, Any

import typer

from raclette.chain.transaction import intrinsic_gas, sign_transaction
from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.keystores import signing_key
from raclette.cli.names import names_at
from raclette.cli.output import Json, console, one_line_errors, print_json, readable
from raclette.cli.sending import Sender, gas_price_source, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Again, Fee, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.ledgers.data.entry import SALT_BYTES, sign_entry
from raclette.ledgers.permissions import (
    ADMIN,
    CONNECT,
    ISSUE,
    NAMES,
    ORGANISE,
    PERMISSIONS,
    PERMISSIONS_ADDRESS,
    SEND,
    SUBJECTS_MAX,
    Change,
    format_subject,
    parse_names,
)
from raclette.ledgers.traits import has_own_entries
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.signing import NODE_ID_BYTES, parse_node_id
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.sending import StepRecorder

Subjects = Annotated[
    list[str], typer.Argument(metavar="WHO...", help="Accounts, by name or address; for connect, node ids.")
]
Names = Annotated[
    str,
    typer.Argument(
        metavar="PERMISSIONS", help="admin, send, deploy, organise or issue, with commas between them; or connect."
    ),
]


@examples("raclette permissions", "raclette permissions --of bob --json")
@one_line_errors
def permissions(
    of: Annotated[
        str | None, typer.Option(metavar="WHO", help="Show only what this account or node id is permitted.")
    ] = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """List who may administer, send, deploy, connect, organise elections and issue money, if genesis restricts it.

    See `raclette docs permissions`.
    """
    user_wallet = Wallet(wallet)

    async def listing(client: RpcClient) -> tuple[Any, list[str]]:
        lists = await _lists(client)
        if of is not None:
            subject = await _subject(client, user_wallet, of, is_node=len(of) >= 64)
            held = await _held(client, subject) if lists else []
            found = {"subject": format_subject(subject), "permissions": held, "restricted": list(lists)}
            return found, [await _describe(client, of, subject, held, lists) if lists else _OPEN]
        return lists, [_OPEN] if not lists else [] if json else await _lines(client, user_wallet, lists)

    found, lines = at_node(rpc, listing)
    if json:
        print_json(found)
    for line in () if json else lines:
        console.print(line, markup=False, soft_wrap=True)


_OPEN = "this chain's genesis has no permissions: every account may send and deploy"


async def _lists(client: RpcClient) -> dict[str, Any]:
    """Return the answer of the ledger's query; {} on a chain without permissions."""
    try:
        found = await client.call("raclette_query", PERMISSIONS, [])
    except RpcError as error:
        if repr(PERMISSIONS) not in str(error):  # else the ledger has no such query
            raise
        return {}
    return found if isinstance(found, dict) and ADMIN in found else {}


async def _held(client: RpcClient, subject: bytes) -> list[str]:
    return list(await client.call("raclette_query", PERMISSIONS, [format_subject(subject)]))


async def _describe(client: RpcClient, who: str, subject: bytes, held: list[str], restricted: Collection[str]) -> str:
    """Say what the subject has: the `held` permissions, and `send` or `connect` where it needs no grant for that."""
    basic = CONNECT if len(subject) == NODE_ID_BYTES else SEND
    if basic not in restricted:
        held = [*held, f"{basic} (not restricted)"]
    elif basic == CONNECT and not held:
        validators = (await client.call("raclette_consensusState"))["validators"]
        if format_subject(subject) in validators:
            return readable(f"{who} is a validator, and stays connected while it is one; it has no grant of connect")
    return readable(f"{who} has {', '.join(held) or 'no permission'}")


async def _lines(client: RpcClient, wallet: Wallet, lists: dict[str, Any]) -> list[str]:
    """Format each permission and its holders, with their names in the wallet or else on the chain."""
    accounts = sorted({holder for name in lists if name != CONNECT for holder in lists[name]["holders"]})
    labels: dict[str, str] = {}
    for start in range(0, len(accounts), operations.ASKED_MAX):
        part = accounts[start : start + operations.ASKED_MAX]
        answers = await client.batch([("raclette_query", ("account", [account])) for account in part])
        labels |= {
            one: said.get("name") or "" for one, said in zip(part, answers, strict=True) if isinstance(said, dict)
        }
    labels |= {checksum_address(account.address): account.name for account in wallet.accounts()}
    lines = []
    for name in NAMES:
        if name not in lists:
            if name not in (ORGANISE, ISSUE):  # without them, genesis has fixed the organisers and the money
                lines.append(f"{name}: not restricted")
            continue
        count, holders = lists[name]["count"], lists[name]["holders"]
        implied = "" if name == ADMIN else f", and the {'validators' if name == CONNECT else 'administrators'}"
        lines.append(f"{name}: {count:,} {'node' if name == CONNECT else 'account'}{'s' * (count != 1)}{implied}")
        lines += [readable(f"  {holder}  {labels.get(holder, '')}").rstrip() for holder in holders]
        if count > len(holders):
            lines.append(f"  and {count - len(holders):,} more: see --of")
    return lines


async def _subject(client: RpcClient, wallet: Wallet, who: str, *, is_node: bool) -> bytes:
    """Resolve an account, or parse a node id: peers choose their own names. Raises ConfigError."""
    if not is_node:
        return (await names_at(client, wallet).resolve(who)).address
    try:
        return parse_node_id(who)
    except ValueError as wrong:
        raise ConfigError(f"{wrong}; `raclette node --id` prints it on the node's machine") from None


@examples(
    "raclette permissions grant bob send,deploy",
    "raclette permissions grant carol issue",
    f"raclette permissions grant 0x{'5a' * 32} connect",
)
@one_line_errors
@signs
def grant(
    who: Subjects,
    permissions: Names,
    sender: From = None,
    fee: Fee = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Grant permissions, as an administrator. They apply from the next block on."""
    _change(Sender("grant", wallet, wait, again, payment_id), who, permissions, sender, fee, rpc, json)


@examples("raclette permissions revoke bob carol send", "raclette permissions revoke alice admin --from bob")
@one_line_errors
@signs
def revoke(
    who: Subjects,
    permissions: Names,
    sender: From = None,
    fee: Fee = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Revoke permissions, as an administrator. Nodes drop the pending transactions and links that needed them.

    Only another administrator can revoke an account's admin.
    """
    _change(Sender("revoke", wallet, wait, again, payment_id), who, permissions, sender, fee, rpc, json)


def _change(
    sending: Sender, whom: list[str], listed: str, sender: str | None, fee: str | None, rpc: str, json: bool
) -> None:
    """Send the change that `sending.command` names, and print the resulting permissions."""
    try:
        names = parse_names(listed.lower())
    except Refused as wrong:
        raise ConfigError(str(wrong)) from None
    if len(whom) > SUBJECTS_MAX:
        raise ConfigError(f"{len(whom)} accounts or nodes; accepted: at most {SUBJECTS_MAX} in one command")
    wallet, bid, grants = Wallet(sending.wallet), gas_price_source(fee), sending.command == "grant"
    key = signing_key(wallet, sender, rpc)

    async def work(client: RpcClient) -> tuple[dict[str, Any], list[str]]:
        if not (lists := await _lists(client)):
            raise Refused("no-permissions", f"{_OPEN}; only a new chain can have them (raclette docs permissions)")
        subjects = tuple([await _subject(client, wallet, who, is_node=CONNECT in names) for who in whom])
        data = Change(grants, names, subjects).encode()

        async def submit(keep: StepRecorder) -> Sent:
            return await _submit(client, key, data, await bid(client), keep)

        async def is_in_effect() -> bool:
            held = [await _held(client, subject) for subject in subjects]
            return all((name in now) == grants for name in names for now in held)

        result = await sending.send(client, key, (data,), submit)
        if result.get("succeeded") and "sent_before" in result and "id" not in result and not await is_in_effect():
            # A later change has undone the earlier attempt, whose record is closed now.
            result = await sending.send(client, key, (data,), submit)
        if not result.get("succeeded"):
            return result, []
        held = {subject: await _held(client, subject) for subject in subjects}
        notes = [await _describe(client, format_subject(one), one, now, lists) for one, now in held.items()]
        return result | {"permissions": {format_subject(one): now for one, now in held.items()}}, notes

    result, notes = at_node(rpc, work)
    report_outcome(
        result,
        readable(f"{sending.command} {','.join(names)} {'to' if grants else 'from'} {', '.join(whom)}"),
        json,
        notes,
    )


async def _submit(client: RpcClient, key: AccountKey, data: bytes, fee: int, keep: StepRecorder) -> Sent:
    """Sign the change in the format of the chain's ledger, and submit it."""
    chain = await operations.chain_id(client)
    if has_own_entries(await operations.capabilities_of(client)):
        entry = PERMISSIONS_ADDRESS + secrets.token_bytes(SALT_BYTES) + data
        return await operations.hand_over(client, sign_entry(key, chain_id=chain, data=entry), None, keep)
    # Covers the floor price of data (EIP-7623), which is 2.5 times the ordinary one.
    gas = intrinsic_gas(data * 3)

    def sign(nonce: int) -> bytes:
        return sign_transaction(
            key, chain_id=chain, nonce=nonce, to=PERMISSIONS_ADDRESS, data=data, gas=gas, max_fee=fee
        )

    return await operations.send_next(client, key.address, sign, keep=keep)
