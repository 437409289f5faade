"""Commands `raclette ledger send` and `query`: actions and queries of custom ledgers (`ledgers.kit`)."""

from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.keystores import signing_key
from raclette.cli.names import names_at
from raclette.cli.output import Json, console, one_line_errors, readable
from raclette.cli.sending import Sender, tell
from raclette.cli.shared_options import DEFAULT_RPC, Again, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.cli.values import argument_of, text_of
from raclette.cli.verified import Fingerprint, Reader, Verify
from raclette.ledgers import LEDGERS
from raclette.ledgers.kit import ACTIONS, encode_action, sign_action
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.store.unique_signer import UniqueSigner
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.pending_transactions import Sent, equal_request
from raclette.wallet.sending import Keeper

# Queries of Raclette's own ledgers that take an address, and which of their arguments it is.
_ADDRESS_AT = {
    **dict.fromkeys(("account", "balance", "largest", "nonce", "outputs", "public_key"), 0),
    "ballot": 1,
}
Arguments = Annotated[list[str] | None, typer.Argument(metavar="ARGUMENTS", help="Arguments, each as text or JSON.")]


@examples('raclette ledger send write "lovely cheese"', "raclette ledger send add 5 --from bob")
@one_line_errors
@signs
def do_action(
    action: Annotated[str, typer.Argument(help="Name of the action; the ledger's class has a method do_ACTION.")],
    arguments: Arguments = None,
    sender: From = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Sign an action of a custom ledger (`raclette new ledger NAME`) and submit it."""
    sending = Sender("do", wallet, wait, again, payment_id)
    key = signing_key(Wallet(wallet), sender, rpc)
    said = [action, *map(argument_of, arguments or ())]

    async def work(client: RpcClient) -> dict[str, Any]:
        ledger = await operations.ledger_of(client)
        if ledger in LEDGERS:
            raise Refused("no-actions", f"the ledger of this chain is {ledger}; actions are for ledgers of your own")
        chain = await operations.chain_id(client)

        async def act(keep: Keeper) -> Sent:
            return await operations.send_next(
                client,
                key.address,
                lambda nonce: sign_action(UniqueSigner(key), chain_id=chain, nonce=nonce, action=said),
                None if keep.again else equal_request(ACTIONS, 0, encode_action(said)),
                keep,
            )

        return await sending.send(client, key, (said,), act, asks=True)

    tell(sending.run(rpc, work), action, json)


@examples("raclette ledger query lines", "raclette ledger query lines 100 --json")
@one_line_errors
def ask(
    question: Annotated[
        str, typer.Argument(metavar="QUERY", help="Name of the query: see `raclette docs ledger-formats#queries`.")
    ],
    arguments: Arguments = None,
    verify: Verify = False,
    fingerprint: Fingerprint = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Run a named query of the chain's ledger. Account names can be used in place of addresses."""
    place = _ADDRESS_AT.get(question)

    async def work(client: RpcClient) -> Any:
        said = [argument_of(text) for text in arguments or ()]
        if place is not None and place < len(said) and await operations.ledger_of(client) in LEDGERS:
            said[place] = checksum_address((await names_at(client, Wallet(wallet)).resolve(str(said[place]))).address)
        return await client.call("raclette_query", question, said)

    reader = Reader(rpc, wallet, verify, fingerprint)
    found = reader.run(work)
    if json:
        reader.print_json(found, has_own_keys=True)
    else:
        for line in found if isinstance(found, list) else [found]:
            console.print(readable(text_of(line)), markup=False, soft_wrap=True)
        reader.print_block()
