"""Servers of the wallet page: the RPC server, with its limits and header checks, on the page's own addresses."""

from dataclasses import replace

from raclette.ledgers import traits_of
from raclette.live.addresses import parse_host_port
from raclette.live.process import NodeProcess
from raclette.primitives.errors import ConfigError
from raclette.rpc.config import RpcConfig
from raclette.rpc.http.server import RpcServer
from raclette.webapp.methods import page_methods
from raclette.webapp.site import DIGEST_HEADER, StaticSite


def wallet_page_servers(process: NodeProcess, rpc: RpcConfig) -> list[RpcServer]:
    """Return an unstarted server of the page for each address of `wallet_page.listen`. Raises ConfigError.

    Host names, proxies and limits are copied from `rpc`, except that `NodeConfigFile.page_limit` gives the limits on
    connections and queued requests.
    """
    genesis, addresses = process.node.config.genesis, process.config.wallet_page.listen
    if not (traits := traits_of(genesis.ledger)).has_pages:
        raise ConfigError(
            f"wallet_page.listen: the ledger {genesis.ledger} cannot have a wallet page, which needs either payments "
            "and names, or elections; remove this setting"
        )
    site, methods = StaticSite("index" if traits.has_wallet_page else "elections"), page_methods(process.genesis_hash)
    connections, waiting = map(process.config.page_limit, ("max_connections", "max_queued_requests"))
    limits = replace(rpc.limits, connections_max=connections, waiting_max=waiting)
    # Allow no other web origins and serve no shared files. `key` is the setting that error messages name.
    config = replace(rpc, origins=(), files=None, limits=limits, key="wallet_page.listen")
    return [
        RpcServer(process.host, replace(config, host=host, port=port), methods, site, [(DIGEST_HEADER, site.digest)])
        for host, port in map(parse_host_port, addresses)
    ]
