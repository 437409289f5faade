"""Guards against signing for the wrong chain: the node must be on the chain that the wallet expects at its URL.

The same URL may serve another chain tomorrow. So, like SSH's known_hosts, the wallet remembers the *fingerprint* (the
hash of block 0) that it found at each URL. A command calls `accept_chain` before it signs.

`Pins` stores two separate things in the folder `wallet`:

- The *pinned* chains, which the wallet trusts when it verifies proofs (`find`, `is_empty`).
- The chain *remembered* for each URL, whether it is pinned or not (`chain_at`). `check_chain` compares with this one.

A *sample chain* is a throwaway chain of `raclette up` or `dev`, and is never remembered for a URL here. `given` is the
value of --fingerprint, which replaces the remembered chain for one command.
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
    pins = Pins(wallet)
    node_chain = await fingerprint_of(client)
    if given is not None:
        return pins.expect(node_chain, given, client.url).fingerprint  # raises unless `node_chain` equals `given`
    if (expected := pins.chain_at(client.url)) is None or expected == node_chain:
        return node_chain
    node = node_of(client.url)  # the normalised URL
    wallet_option = f"--wallet {quote(str(wallet))}"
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
    """Return the fingerprint as `check_chain` does, and remember it for the URL, except a sample or `given` chain.

    If the wallet pins only other chains, the user may have reached this node by accident, so only a note is printed.
    `Sender.send` remembers such a chain later, once the node has accepted a transaction.
    """
    pins = Pins(wallet)
    node_chain = await check_chain(client, wallet, given)
    if given is not None:
        return node_chain
    # Trust on first use: a wallet without pins gets one for this chain, if it offers proofs and is no sample chain.
    await pin_first_use(client, wallet)  # `pins` reads the folder on each use, so it sees the new pin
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
    """Print the error of `check_chain` as a warning, for commands that only read.

    A damaged wallet or an error response skips the check. A node that does not answer raises Unreachable.
    """
    with suppress(ConfigError, OSError, RpcError):
        try:
            if Pins(wallet).chain_at(client.url) is not None:
                await check_chain(client, wallet)
        except OtherChain as error:
            errors.print(f"warning: {error}", markup=False, soft_wrap=True)


def short_chain(fingerprint: bytes) -> str:
    """Format the beginning of a fingerprint."""
    return f"0x{fingerprint.hex()[:16]}…"
