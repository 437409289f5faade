"""The currency of a node's chain, for commands that show amounts."""

from typing import Any

from raclette.ledgers.traits import TREASURY
from raclette.primitives.currency import Currency
from raclette.primitives.errors import ConfigError
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError, refusing_malformed


async def currency_of(client: RpcClient) -> Currency | None:
    """Return the currency that a community has defined in its chain's treasury. Raises FalseAnswer.

    Returns None if the chain has no treasury and so uses the default unit, or if the node serves no status.
    """
    try:
        if TREASURY not in await operations.capabilities_of(client):
            return None
    except RpcError:
        return None
    return currency_in(await client.call("raclette_query", TREASURY, []))


def currency_in(treasury: Any) -> Currency:
    """Return the currency in a result of the query `treasury`. Raises FalseAnswer."""
    from raclette.ledgers.community.treasury.settings import read_settings

    with refusing_malformed("the query treasury", ConfigError):
        return read_settings({key: treasury[key] for key in ("name", "currency", "symbol", "decimals")}).currency
