"""Guards against signing for the wrong chain: the node must be on the chain that the wallet expects at its URL.

A chain's *fingerprint* is the hash of its block 0. A wallet *pins* the chains that it trusts, and also remembers which
chain it has used at each URL; `Pins` stores both. A *sample chain* is a test chain of `raclette up` or `dev`, and is
not remembered. Below, `given` is the value of --fingerprint, which overrides the wallet for one command.
"""

from contextlib import suppress
from pathlib import Path

from raclette.cli.output import errors
from raclette.primitives.errors import ConfigError
from raclette.system.shell import quote
from raclette.wallet.chain_facts import fingerprint_of, is_sample_chain
from raclette.wallet.client import RpcClient
from raclette.wallet.pins import OtherChain, Pins, node_of, pin_first_use
from raclette.wallet.rpc_errors import RpcError


async def check_chain(client: RpcClient, wallet: Path, given: bytes | None = None) -> bytes:
    """Return the fingerprint of the node's chain.

    Raises OtherChain if it differs from `given` or, without `given`, from the chain that the wallet expects at the URL.
    """
    pins, node_chain = Pins(wallet), await fingerprint_of(client)
    if given is not None:
        return pins.expect(node_chain, given, client.url).fingerprint  # raises unless `node_chain` equals `given`
    if (expected := pins.chain_at(client.url)) is None or expected == node_chain:
        return node_chain
    node, wallet_option = node_of(client.url), f"--wallet {quote(str(wallet))}"  # `node_of` normalises the URL
    if await is_sample_chain(client):
        kind, command = "the sample chain", f"raclette wallet pin --forget {node} {wallet_option}"
    else:
        kind, command = "chain", f"raclette wallet pin 0x{node_chain.hex()} --node {node} {wallet_option}"
    raise OtherChain(
        f"the node at {node} is on {kind} {short_chain(node_chain)}, but this wallet knows chain "
        f"{short_chain(expected)} there. For the known chain, start its node or add --rpc URL; "
        f"to accept the new one: `{command}`"
    )


async def accept_chain(client: RpcClient, wallet: Path, given: bytes | None = None) -> bytes:
    """Run `check_chain`, and remember the chain for this URL, unless it is a sample chain or `given` is set.

    If the wallet pins only other chains, the user may have reached this node by accident, so only a note is printed.
    `Sender.send` remembers such a chain later, once the node has accepted a transaction.
    """
    pins, node_chain = Pins(wallet), await check_chain(client, wallet, given)
    if given is not None:
        return node_chain
    await pin_first_use(client, wallet)  # a wallet without pins trusts the first verifiable chain
    if pins.is_empty or pins.find(node_chain) is not None:  # the wallet pins no chain, or this one
        if await is_new_destination(client, pins):
            remember_chain(pins, client.url, node_chain)
    elif pins.chain_at(client.url) is None:
        is_sample = await is_sample_chain(client)
        chain = "a sample chain of `raclette up` or `dev`" if is_sample else f"chain {short_chain(node_chain)}"
        note = f"{node_of(client.url)} has {chain}, not one that the wallet pins"
        errors.print(f"note: {note}", markup=False, soft_wrap=True)
    return node_chain


async def is_new_destination(client: RpcClient, pins: Pins) -> bool:
    """Return whether the wallet knows no chain at the node's URL, and the node's chain is not a sample chain."""
    return pins.chain_at(client.url) is None and not await is_sample_chain(client)


def remember_chain(pins: Pins, url: str, fingerprint: bytes) -> None:
    """Record the chain to expect at `url`, unless one is recorded already. A failure to store it is ignored."""
    with suppress(ConfigError, OSError):
        pins.remember_address(url, fingerprint)


async def warn_of_other_chain(client: RpcClient, wallet: Path) -> None:
    """Print the error of `check_chain` as a warning, for commands that only read. Raises Unreachable."""
    with suppress(ConfigError, OSError, RpcError):
        try:
            if Pins(wallet).chain_at(client.url) is not None:
                await check_chain(client, wallet)
        except OtherChain as error:
            errors.print(f"warning: {error}", markup=False, soft_wrap=True)


def short_chain(fingerprint: bytes) -> str:
    """Format the beginning of a fingerprint."""
    return f"0x{fingerprint.hex()[:16]}…"
