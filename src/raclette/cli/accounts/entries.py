"""Commands `raclette ledger add` and `entries`, for the signed records of the ledgers `data` and `community`.

A *ledger* is the application that a chain runs. An *entry* is a JSON value that an account has signed and appended to
the chain. `Sender` keeps a repeated command from sending twice, and `Reader` implements --verify.
"""

from typing import Annotated, Any

import orjson
import typer

from raclette.cli.commands import examples
from raclette.cli.keystores import signing_key
from raclette.cli.output import Json, console, one_line_errors, readable, short
from raclette.cli.sending import Sender, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Again, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.cli.tables import print_table
from raclette.cli.values import data_of, text_of
from raclette.cli.verified import Fingerprint, Reader, Verify
from raclette.ledgers.traits import ENTRIES
from raclette.primitives.errors import DecodeError
from raclette.primitives.keys import checksum_address
from raclette.primitives.shared_file import SharedFile
from raclette.primitives.text import JSON_DEPTH_MAX, TextError, check_depth
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet


async def _require_entries(client: RpcClient) -> None:
    """Raise an error unless the chain's ledger stores entries. The text becomes part of its message."""
    await operations.require_capability(client, ENTRIES, "entries are kept")


@examples('raclette ledger add "the cheese has arrived"', "raclette ledger add '{\"degrees\": 21}' --from bob")
@one_line_errors
@signs
def add(
    data: Annotated[str, typer.Argument(help="Text; or JSON: an object, a list, or a text in double quotes.")],
    sender: From = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Sign data and add it to a chain with entries (`raclette up --ledger data` or `community`).

    It is public and permanent.
    """
    sending = Sender("add", wallet, wait, again, payment_id)
    key = signing_key(Wallet(wallet), sender, rpc)

    async def work(client: RpcClient) -> dict[str, Any]:
        await _require_entries(client)
        # Canonical, so that programs (`Peer.get_data`) read the value.
        text = orjson.dumps(data_of(data), option=orjson.OPT_SORT_KEYS)
        return await sending.send(client, key, (text,), lambda keep: operations.add_entry(client, key, text, keep))

    report_outcome(sending.run(rpc, work), "added", json)


@examples("raclette ledger entries", "raclette ledger entries --last 100 --json")
@one_line_errors
def entries(
    last: Annotated[int, typer.Option(min=1, max=1_000, help="Number of newest entries.")] = 20,
    verify: Verify = False,
    fingerprint: Fingerprint = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Show what has been added to a chain with entries, oldest first."""

    async def work(client: RpcClient) -> list[dict[str, Any]]:
        await _require_entries(client)
        count = await client.call("raclette_query", "count", [])
        first = max(0, count - last)
        records = await client.call("raclette_query", "entries", [first, last])
        return [{"number": first + offset, **_decode_entry(entry)} for offset, entry in enumerate(records)]

    reader = Reader(rpc, wallet, verify, fingerprint)
    records = reader.run(work)
    if json:
        reader.print_json(records)
        return
    if records:
        names = {checksum_address(account.address).lower(): account.name for account in Wallet(wallet).accounts()}
        rows = (
            (
                one["number"],
                names.get(one["author"].lower(), short(one["author"])),
                readable(_format_value(one["data"])),
            )
            for one in records
        )
        print_table("", ("number", "author", "data"), rows, numbers=("number",))
    else:
        console.print("no entries")
    reader.print_block()


def _decode_entry(entry: dict[str, str]) -> dict[str, Any]:
    """Decode an entry's JSON. Data that is not JSON, or nested too deeply to serialise, stays 0x text."""
    data = bytes.fromhex(entry["data"][2:])
    try:
        value = orjson.loads(data)
        check_depth(data.decode(), JSON_DEPTH_MAX)
    except orjson.JSONDecodeError, TextError:
        return entry
    return {"author": entry["author"], "data": value}


def _format_value(value: Any) -> str:
    """Format a value for a table; a shared file is shown as its summary."""
    try:
        return SharedFile.decode(orjson.dumps(value)).summary
    except DecodeError:
        return text_of(value)
