"""Servers of the wallet page: the RPC server, with its limits and header checks, on the page's own addresses."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace

from raclette.ledgers import traits_of
from raclette.live.addresses import host_and_port, parse_host_port
from raclette.live.process import NodeProcess
from raclette.primitives.errors import ConfigError
from raclette.rpc.config import RpcConfig
from raclette.rpc.http.server import RpcServer
from raclette.webapp.methods import page_methods
from raclette.webapp.site import StaticSite


@asynccontextmanager
async def serve_wallet_page(process: NodeProcess, rpc: RpcConfig) -> AsyncIterator[list[str]]:
    """Serve the page at each address of `wallet_page.listen`, and yield the URLs. Raises ConfigError.

    Host names, proxies and limits are those of `rpc`.
    """
    genesis, addresses = process.node.config.genesis, process.config.wallet_page.listen
    if not (traits := traits_of(genesis.ledger)).has_pages:
        raise ConfigError(f"wallet_page.listen: {genesis.ledger} has neither payments and names nor elections")
    site, methods = StaticSite("index" if traits.has_wallet_page else "elections"), page_methods(process.genesis_hash)
    async with AsyncExitStack() as servers:
        urls = []
        for host, port in map(parse_host_port, addresses):
            config = replace(rpc, host=host, port=port, origins=(), files=None, key="wallet_page.listen")
            server = RpcServer(process.host, config, methods, site)
            servers.push_async_callback(server.stop)
            urls.append(f"http://{host_and_port(*await server.start())}")
        yield urls
