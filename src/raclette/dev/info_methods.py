"""RPC methods with which test tools inspect and reset the development chain `raclette dev`.

They imitate the methods of Anvil and Hardhat, two other development chains, whose names and JSON keys the tools expect.
`rpc_table` calls `InfoMethods.register`. The handlers' docstrings appear in the RPC reference.

A *fork* is a local chain that continues a remote one from some block, and fetches its state on demand through
`DevChain.origin`. On other chains, `origin` is None. `origin.node` is the client of the remote node, or None if the
fork reads only from its cache. A *hard fork* is unrelated: a version of Ethereum's rules.
"""

import platform
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import wraps
from typing import Any, NamedTuple

from raclette.chain.genesis import UINT64_MAX, quantity
from raclette.chain.next_block_fees import terms_after
from raclette.dev.backend import DevBackend
from raclette.dev.chain import DevChain
from raclette.dev.console import call_output
from raclette.dev.fork.genesis import create_fork
from raclette.dev.fork.node import ForkClient, ForkError
from raclette.dev.method_prefixes import register_prefixed
from raclette.dev.plan import Plan, make_genesis
from raclette.ledgers.evm.overrides import overlay_with_overrides
from raclette.primitives.errors import ConfigError
from raclette.rpc.errors import invalid_parameters, refusal
from raclette.rpc.methods.fees import gas_price
from raclette.rpc.parameter_types import BOOLEAN, TEXT, Kind, read_object
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads
from raclette.store.memory import MemoryStore
from raclette.version import VERSION

# Most blocks that a reset undoes in memory, at half a millisecond each. A longer chain is replaced by a new one. A
# chain on disk is always rolled back, since its replacement would be in memory.
WAY_BACK_MAX = 1_000


class ForkOptions(NamedTuple):
    """The fork that `anvil_reset` should start. In place of this tuple, None asks for a chain that is no fork."""

    url: str | None = None  # None: the current fork's URL
    block: int | None = None  # the remote block to continue from; None: the latest


class InfoMethods:
    """The handlers. Each takes the request's `Context`, then the parameters that `register` declares.

    `backend` serves the current chain. `plan` holds the start-up options (chain id, test accounts and so on), from
    which a reset makes a new genesis. `warn` shows the user a problem with the remote node.
    """

    def __init__(self, backend: DevBackend, plan: Plan, warn: Callable[[str], None]) -> None:
        self._backend, self._plan, self._warn = backend, plan, warn

    @property
    def _dev(self) -> DevChain:
        return self._backend.dev  # read anew each time, since a reset may replace the chain

    def client_version(self, _: Context) -> str:
        """Return the client version. Tools detect support for test-only methods by its first word."""
        system = f"{platform.system().lower()}-{platform.machine()}"
        return f"anvil-compatible/Raclette/v{VERSION}/{system}"

    def node_info(self, context: Context) -> dict[str, Any]:
        """Return the head, the next block's rules and fees, and the fork configuration."""
        dev, head, origin = self._dev, self._dev.head, self._dev.origin
        next_block = terms_after(dev.ledger, head)  # its base fee and gas limit
        return {
            "currentBlockNumber": hex(head.number),
            "currentBlockTimestamp": head.timestamp,
            "currentBlockHash": hex_data(head.hash),
            "hardFork": dev.ledger.fork_of(context.view.next_context(), dev.state).name.lower(),
            "transactionOrder": "fees",
            "environment": {
                "baseFee": hex(next_block.base_fee),
                "chainId": dev.ledger.chain_id,
                "gasLimit": hex(next_block.gas_limit),
                "gasPrice": gas_price(context),
            },
            "forkConfig": {
                "forkUrl": None if origin is None or origin.node is None else origin.node.name,
                "forkBlockNumber": None if origin is None else origin.fork_block.number,
                "forkRetryBackoff": None,
            },
        }

    def metadata(self, context: Context) -> dict[str, Any]:
        """Return the head, the instance id, the snapshots, and `forkedNetwork` for a fork."""
        dev = self._dev
        result = {
            "clientVersion": self.client_version(context),
            "chainId": dev.ledger.chain_id,
            "instanceId": f"0x{dev.instance_id}",
            "latestBlockNumber": dev.head.number,
            "latestBlockHash": hex_data(dev.head.hash),
            "snapshots": dev.snapshots(),
        }
        if dev.origin is not None:
            chain_id, number, block_hash = dev.origin.fork_block[:3]
            forked_network = {"chainId": chain_id, "forkBlockNumber": number, "forkBlockHash": hex_data(block_hash)}
            result["forkedNetwork"] = forked_network
        return result

    def set_logging(self, _: Context, wanted: bool) -> None:
        """Turn the printed line for each block on or off."""
        self._backend.logging_enabled = wanted

    def _with_console_output(self, handler: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
        """Wrap the handler of `eth_call` so that it also reports what contracts print with Hardhat's `console.log`."""

        @wraps(handler)
        async def answer(context: Context, *arguments: Any) -> Any:
            ledger = self._dev.ledger
            ledger.console_call = None  # forget an earlier request's call
            try:
                return await handler(context, *arguments)
            finally:
                # The ledger records a call that used `console.log`. Trace that call again, on a throwaway overlay of
                # its state, to collect the output. `lookup.trace` runs the function in the server's tracing thread.
                if ledger.console_call is not None and self._backend.logging_enabled:
                    message, block_context, state = ledger.console_call
                    overlay = overlay_with_overrides(state, {})
                    lines = await context.lookup.trace(
                        context.client, lambda: call_output(ledger, message, block_context, overlay)
                    )
                    self._backend.on_console_log(lines)

        return answer

    async def set_url(self, _: Context, url: str) -> None:
        """Switch to another node of the forked chain."""
        origin = self._dev.origin
        if origin is None:
            raise invalid_parameters("invalid argument 0: this chain is not a fork")
        try:
            await origin.switch_node(ForkClient(url, self._warn))
        except (ConfigError, ForkError) as error:
            raise _rpc_error(error) from None

    async def reset(self, context: Context, wanted: ForkOptions | None) -> None:
        """Reset to an empty chain, or to a fork given as `{"forking": {"jsonRpcUrl": …, "blockNumber": …}}`."""
        # The client library viem sends empty fork options by default. Without a fork, they mean a plain reset.
        if wanted == ForkOptions() and self._dev.origin is None:
            wanted = None
        dev = self._dev
        # Neither the old nor the new chain is a fork, so the genesis stays.
        if wanted is None and dev.origin is None:
            if isinstance(dev.store, MemoryStore) and dev.head.number > WAY_BACK_MAX:
                await self._backend.replace_chain(dev.reset_copy())
                return
            reverted_blocks = dev.reset()
            self._backend.publish_reverted(reverted_blocks)  # notifies subscribers
            return
        # The reset starts, changes or ends a fork, which needs a new genesis.
        if not isinstance(dev.store, MemoryStore):
            raise invalid_parameters(
                "invalid argument 0: a chain started with --folder cannot change its fork; start a new chain instead"
            )
        # Unless the user chose a chain id, ending a fork keeps the current one. A new fork gets the unchanged
        # `self._plan` instead, and so defaults to the remote chain's id.
        plan = replace(self._plan, chain_id=self._plan.chain_id or dev.ledger.chain_id)
        if wanted is None:
            await self._backend.replace_chain(DevChain(make_genesis(plan)))
            return
        url = wanted.url or (dev.origin and dev.origin.node and dev.origin.node.url)
        if not url:
            raise invalid_parameters("invalid argument 0: forking.jsonRpcUrl is missing")
        block = "latest" if wanted.block is None else wanted.block
        try:
            genesis, origin = await create_fork(ForkClient(url, self._warn), block, self._plan, warn=self._warn)
        except (ConfigError, ForkError) as error:
            raise _rpc_error(error) from None
        await self._backend.replace_chain(DevChain(genesis, origin=origin))

    def register(self, table: MethodTable) -> None:
        """Add these methods to `table`, which must already have `eth_call`.

        With the prefixes "anvil hardhat", a method is both `anvil_NAME` and `hardhat_NAME`. `Reads.NODE` keeps a fork
        from forwarding a request. A `Parameter` takes a name, a type and optionally a default.
        """
        table.add("web3_clientVersion", Reads.NODE, returns="text")(self.client_version)
        eth_call = table.methods["eth_call"]
        table.methods["eth_call"] = replace(eth_call, handler=self._with_console_output(eth_call.handler))
        register_prefixed(table, "anvil", "nodeInfo", self.node_info, returns="object")
        register_prefixed(table, "anvil hardhat", "metadata", self.metadata, returns="object")
        register_prefixed(table, "anvil hardhat", "setLoggingEnabled", self.set_logging, Parameter("wanted", BOOLEAN))
        register_prefixed(table, "anvil", "setRpcUrl", self.set_url, Parameter("url", TEXT))
        register_prefixed(table, "anvil hardhat", "reset", self.reset, Parameter("options", FORKING, None))


def _rpc_error(error: ConfigError | ForkError) -> Exception:
    """Convert a failure of the remote node (ForkError) or a bad argument (ConfigError) to an RPC error."""
    return refusal(error) if isinstance(error, ForkError) else invalid_parameters(f"invalid argument 0: {error}")


def _read_forking(options: Any) -> ForkOptions | None:
    """Parse the reset options; None means no fork. Raises ValueError."""
    if not options:
        return None
    # The fields are either under "forking" or at the top level. `read_object` drops all but the named keys.
    forking = read_object(options, ("forking",)).get("forking", options) if isinstance(options, dict) else None
    if not isinstance(forking, dict):
        raise ValueError('expected an object such as {"forking": {"jsonRpcUrl": …, "blockNumber": …}}')
    fields = read_object(forking, ("jsonRpcUrl", "blockNumber"))
    url, block = fields.get("jsonRpcUrl"), fields.get("blockNumber")
    number = None if block is None else quantity(block, "forking.blockNumber", high=UINT64_MAX)
    return ForkOptions(None if url is None else str(url), number)


# The type of the reset's parameter: its name and description in the RPC reference, and its parser.
FORKING = Kind(
    "forking", "An object with `jsonRpcUrl` and `blockNumber`, alone or under `forking`.", _read_forking, example={}
)
