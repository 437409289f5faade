"""Registry of RPC methods with their parameters and handlers; docs/reference/rpc.md is generated from it.

The modules in `rpc.methods` register handlers with `MethodTable.add`, and `dispatch` calls them with a `Context`.

Each method declares a `Reads` or a `Finds`. That matters on a *fork*: a development chain that continues a remote
node's chain from some block on, and must ask that node about older data (`dev.fork.forwarding`).
"""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Protocol

from raclette.node.horizon import Horizon
from raclette.node.view import NodeView
from raclette.rpc.backend import Backend
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import invalid_parameters, method_not_found
from raclette.rpc.groups import group_of
from raclette.rpc.lookup import Lookup
from raclette.rpc.parameter_types import BLOCK, PENDING, BlockRef, Kind

if TYPE_CHECKING:
    from raclette.rpc.filters import Filters

REQUIRED: Any = object()  # the `default` of a parameter that the caller must give; None is an ordinary default
Handler = Callable[..., Any]


class Reads(Enum):
    """The single thing that a method reads. A fork forwards the request if that thing is on the remote node."""

    NODE = auto()  # the node's head, mempool or settings, or data that only Raclette serves; never forwarded
    BLOCK = auto()  # the block that a parameter names
    TRANSACTION = auto()  # the transaction that a parameter names
    STATE = auto()  # the state after the block that a parameter names
    PROOF = auto()  # that state with its trie


class Finds(Enum):
    """The kind of result of a method that searches history. It tells a fork how to merge local and remote results."""

    LOGS = auto()  # eth_getLogs
    FILTER_LOGS = auto()  # eth_getFilterLogs
    NEWEST_LOGS = auto()  # erigon_getLatestLogs
    FEES = auto()  # eth_feeHistory
    CALLS = auto()  # trace_filter
    OLDER_TRANSACTIONS = auto()  # ots_searchTransactionsBefore
    NEWER_TRANSACTIONS = auto()  # ots_searchTransactionsAfter
    ONE_TRANSACTION = auto()  # ots_getTransactionBySenderAndNonce, ots_getContractCreator
    OWN = auto()  # a search that only Raclette offers; on a fork it covers only the local blocks


@dataclass(frozen=True, slots=True)
class Parameter:
    """A method's positional parameter. `about` and `example` are for the docs.

    `kind` parses the caller's JSON value. If that is omitted or null, the handler gets `default`, which is not parsed.
    """

    name: str
    kind: Kind
    default: Any = REQUIRED
    about: str = ""
    example: Any = None


@dataclass(frozen=True, slots=True)
class Method:
    """An RPC method. `handler(context, *arguments)` returns the result or an awaitable.

    `returns` and `example` describe the result in the docs.
    """

    name: str
    parameters: tuple[Parameter, ...]
    returns: str
    handler: Handler
    example: Any
    # Indices of the parameters of kind BLOCK, in which `begin` looks for the tag "pending".
    blocks: tuple[int, ...] = ()
    reads: Reads | Finds = Reads.NODE

    @property
    def about(self) -> str:
        """The handler's docstring."""
        return inspect.getdoc(self.handler) or ""

    def read(self, values: Any) -> list[Any]:
        """Parse a request's `params` into the handler's arguments. Raises RpcError."""
        if values is None:
            values = []
        if not isinstance(values, list):
            raise invalid_parameters("non-array args")
        if len(values) > len(self.parameters):
            raise invalid_parameters(f"too many arguments, want at most {len(self.parameters)}")
        return [
            _read_one(i, parameter, values[i] if i < len(values) else None)
            for i, parameter in enumerate(self.parameters)
        ]

    async def begin(self, context: Context, arguments: list[Any]) -> Any:
        """Call the handler and return its result, which the caller must await if it is awaitable. Raises RpcError.

        The tag "pending" means the next block, which does not exist yet. So a block is first built from the mempool,
        and replaces the tag in `arguments`, in place.
        """
        for index in self.blocks:
            if arguments[index] == PENDING:
                pending = await context.lookup.pending(context.view, context.client)
                arguments[index] = BlockRef(made=pending.block)
        return self.handler(context, *arguments)


def _read_one(i: int, parameter: Parameter, value: Any) -> Any:
    if value is None:
        if parameter.default is REQUIRED:
            raise invalid_parameters(f"missing value for required argument {i}")
        return parameter.default
    try:
        return parameter.kind.read(value)
    except ValueError as error:
        raise invalid_parameters(f"invalid argument {i}: {error}") from None


class Subscriber(Protocol):
    """A connection that supports `eth_subscribe`; HTTP connections do not."""

    def subscribe(self, kind: str, options: Any) -> str:
        """Start notifications of `kind`, such as "newHeads"; return their id. Raises RpcError.

        `options` is the caller's JSON value, not yet validated.
        """

    def unsubscribe(self, subscription: str) -> bool:
        """Stop sending. Raises RpcError if there is no such subscription."""


@dataclass(frozen=True, slots=True)
class Context:
    """Resources available to a handler. `subscriber` is None over HTTP."""

    backend: Backend  # the node or development chain that is served
    limits: RpcLimits
    lookup: Lookup  # caches of blocks and states, and worker threads
    filters: Filters  # those installed by `eth_newFilter` and similar methods
    subscriber: Subscriber | None = None
    # The caller's IP network, by which quotas are counted (`http.clients`); empty if unknown.
    client: str = ""
    # Whether a header's `extraData` is returned at its full length; see the module `extra_data`.
    whole_extra_data: bool = False
    # The methods that the operator has disabled by leaving their group out of `rpc.methods`.
    withheld: frozenset[str] = frozenset()

    def require(self, method: str) -> None:
        """Raise RpcError if the method is withheld. For web pages, which call handlers without `dispatch`."""
        if method in self.withheld:
            raise method_not_found(method, f": the group {group_of(method)} is not in this node's rpc.methods")

    @property
    def view(self) -> NodeView:
        """Read-only access to the node's chain, mempool and status."""
        return self.backend.view

    def horizon(self, host: Mapping[str, Any] | None = None) -> Horizon:
        """Return the range of blocks that the node's answers cover, and whether later blocks may exist.

        `host` is `backend.host_info()`, the status of the node's process, if the caller has read it already. A backend
        without peers reports no horizon. Its range is from its oldest block to its head, which ends the chain.
        """
        if (reported := (self.backend.host_info() if host is None else host).get("horizon")) is not None:
            return Horizon.from_json(reported)
        return Horizon(self.view.first, self.view.head.number, self.view.head.number)

    def is_halted(self, host: Mapping[str, Any] | None = None) -> bool:
        """Return whether the node knows that its chain has halted. `host` is as for `horizon`.

        A node that is merely cut off from its peers also reports the health condition `no-quorum`. The horizon tells
        the two apart: that of an isolated node has a warning in `note`. On a mined chain the horizon cannot detect
        isolation (`evidence_age_ms` is None), so `no-quorum` proves no halt there.
        """
        host = self.backend.host_info() if host is None else host
        # A block that is late only by an unchecked clock proves no halt.
        conditions = {each["name"] for each in host.get("conditions", ()) if not each.get("by_own_clock")}
        horizon = self.horizon(host)
        # `no-stake` takes the place of `no-quorum` where no validator is left.
        lacks_quorum = "no-stake" in conditions or ("no-quorum" in conditions and horizon.evidence_age_ms is not None)
        return lacks_quorum and not horizon.note


class MethodTable:
    """Methods by name, in the order they were added."""

    def __init__(self) -> None:
        self.methods: dict[str, Method] = {}
        self.withheld: frozenset[str] = frozenset()  # set by the package `rpc.methods`; becomes `Context.withheld`

    def add(
        self, name: str, reads: Reads | Finds, *parameters: Parameter, returns: str, example: Any = None
    ) -> Callable[[Handler], Handler]:
        """Return a decorator that registers a handler as `name`, replacing any earlier one. See `Method`."""

        def register(handler: Handler) -> Handler:
            blocks = tuple(index for index, parameter in enumerate(parameters) if parameter.kind is BLOCK)
            self.methods[name] = Method(name, parameters, returns, handler, example, blocks, reads)
            return handler

        return register
