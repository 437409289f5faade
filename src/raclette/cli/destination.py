"""The chain for which a command signs: it must be the one that the wallet knows at the node's address."""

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
    """Return the fingerprint of the node's chain. Raises OtherChain. A `given` one replaces the wallet's."""
    pins, shown = Pins(wallet), await fingerprint_of(client)
    if given is not None:
        return pins.expect(shown, given, client.url).fingerprint
    if (known := pins.chain_at(client.url)) is None or known == shown:
        return shown
    node, option = node_of(client.url), f"--wallet {quote(str(wallet))}"
    if await is_sample_chain(client):
        kind, command = "the sample chain", f"raclette wallet pin --forget {node} {option}"
    else:
        kind, command = "chain", f"raclette wallet pin 0x{shown.hex()} --node {node} {option}"
    raise OtherChain(
        f"the node at {node} is on {kind} {short_chain(shown)}, but this wallet knows chain {short_chain(known)} "
        f"there. For the known chain, start its node or add --rpc URL; to accept the new one: `{command}`"
    )


async def accept_chain(client: RpcClient, wallet: Path, given: bytes | None = None) -> bytes:
    """Do `check_chain`, and expect the chain at this address from now on, unless it is a sample or `given`.

    An accidental contact must not outrank a pin: beside pins, an unpinned chain only gets a note here. It gets the
    address once it has accepted a transaction.
    """
    pins, shown = Pins(wallet), await check_chain(client, wallet, given)
    if given is not None:
        return shown
    await pin_first_use(client, wallet)
    if pins.is_empty or pins.find(shown) is not None:
        if await is_new_destination(client, pins):
            remember_chain(pins, client.url, shown)
    elif pins.chain_at(client.url) is None:
        is_sample = await is_sample_chain(client)
        chain = "a sample chain of `raclette up` or `dev`" if is_sample else f"chain {short_chain(shown)}"
        said = f"{node_of(client.url)} has {chain}, not one that the wallet pins"
        errors.print(f"note: {said}", markup=False, soft_wrap=True)
    return shown


async def is_new_destination(client: RpcClient, pins: Pins) -> bool:
    """Return whether the wallet knows no chain at the node's address, and the node's is no sample."""
    return pins.chain_at(client.url) is None and not await is_sample_chain(client)


def remember_chain(pins: Pins, url: str, fingerprint: bytes) -> None:
    """Expect a chain at an address that has none yet, if the wallet can store that."""
    with suppress(ConfigError, OSError):
        pins.remember_address(url, fingerprint)


async def warn_of_other_chain(client: RpcClient, wallet: Path) -> None:
    """Tell a command that only reads what `check_chain` would refuse. Raises Unreachable."""
    with suppress(ConfigError, OSError, RpcError):
        try:
            if Pins(wallet).chain_at(client.url) is not None:
                await check_chain(client, wallet)
        except OtherChain as error:
            errors.print(f"warning: {error}", markup=False, soft_wrap=True)


def short_chain(fingerprint: bytes) -> str:
    """Format the beginning of a fingerprint."""
    return f"0x{fingerprint.hex()[:16]}…"
