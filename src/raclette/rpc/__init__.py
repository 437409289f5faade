"""Ethereum-compatible JSON-RPC 2.0 server over HTTP and WebSocket."""

from typing import TYPE_CHECKING, Any

from raclette.rpc.backend import Backend
from raclette.rpc.config import RpcConfig, RpcLimits

if TYPE_CHECKING:
    from raclette.rpc.http.server import RpcServer

__all__ = ["Backend", "RpcConfig", "RpcLimits", "RpcServer"]


def __getattr__(name: str) -> Any:
    """Import the server lazily: in-process chains do not need it, and it takes a third of the load time."""
    if name != "RpcServer":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from raclette.rpc.http.server import RpcServer

    return RpcServer
