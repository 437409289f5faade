"""Recipients of payments: the wallet's accounts, and peers that gave the tracker an account."""

import sys
from collections.abc import Mapping
from typing import Any, NamedTuple

import typer

from raclette.cli.client import RpcClient, RpcError
from raclette.cli.output import print_table, readable
from raclette.cli.wallet_folder import Wallet
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address


class Payee(NamedTuple):
    """A recipient. `address` is checksummed; `node_id` is the peer's (hex), empty for a wallet account."""

    name: str
    address: str
    node_id: str = ""


def peers_in(host: Mapping[str, Any]) -> list[Payee]:
    """Return the tracker's peers that have an account. `host` is that field of `raclette_nodeInfo`."""
    peers: list[dict[str, Any]] = (host.get("tracker") or {}).get("peers", [])
    return [
        Payee(peer["name"], checksum_address(bytes.fromhex(peer["account"][2:])), peer["node_id"])
        for peer in peers
        if peer["account"]
    ]


async def peers_known(client: RpcClient) -> list[Payee]:
    """Fetch `peers_in` from the node; empty if the node refuses the call."""
    try:
        return peers_in((await client.call("raclette_nodeInfo"))["host"])
    except RpcError:
        return []


async def payable(client: RpcClient, wallet: Wallet) -> list[Payee]:
    """Return the wallet's accounts, then peers whose account is not in the wallet."""
    own = [Payee(account.name, checksum_address(account.address)) for account in wallet.accounts()]
    known = {person.address for person in own}
    return own + [person for person in await peers_known(client) if person.address not in known]


def is_terminal() -> bool:
    """Return whether standard input is a terminal."""
    return sys.stdin.isatty()


def require_terminal() -> None:
    """Raise ConfigError if standard input is not a terminal."""
    if not is_terminal():
        raise ConfigError("send: recipient and amount are missing; accepted: NAME AMOUNT")


def choose(people: list[Payee]) -> str:
    """Show a numbered list and ask for one of it; return the name or the address that was typed."""
    if people:
        rows = [
            (str(number), readable(person.name), person.address, "peer" if person.node_id else "wallet")
            for number, person in enumerate(people, 1)
        ]
        print_table("", ("", "name", "address", ""), rows, numbers=("",))
    typed = ""
    while not typed:
        typed = str(typer.prompt("To (a number, a name or an address)", prompt_suffix=": ")).strip()
    if typed.isdecimal() and 0 < int(typed) <= len(people):
        return people[int(typed) - 1].name
    return typed


def ask_amount() -> str:
    """Ask for coins."""
    return str(typer.prompt("Amount (coins)", prompt_suffix=": "))


def ask_message() -> str:
    """Ask for a message; empty if there is to be none."""
    return str(typer.prompt("Message (Enter: none)", prompt_suffix=": ", default="", show_default=False))


__all__ = [
    "Payee",
    "ask_amount",
    "ask_message",
    "choose",
    "payable",
    "peers_in",
    "peers_known",
    "require_terminal",
]
