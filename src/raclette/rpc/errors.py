"""JSON-RPC errors with geth's codes and messages, which wallets match on. Source: JSON-RPC 2.0, 5.1; EIP-1474."""

from typing import Any

from raclette.primitives.errors import Pruned, RacletteError, Refused
from raclette.primitives.text import sendable

PARSE_ERROR = -32700
INVALID_REQUEST = -32600
METHOD_NOT_FOUND = -32601
INVALID_PARAMETERS = -32602
INTERNAL_ERROR = -32603
SERVER_ERROR = -32000
TIMED_OUT = -32002
RESPONSE_TOO_LARGE = -32003
LIMIT_EXCEEDED = -32005
EXECUTION_REVERTED = 3
TOO_MANY = -38026  # a request asks for too much, such as too many blocks in `eth_simulateV1`
PRUNED = 4444


class RpcError(RacletteError):
    """An error response with `code`, `message` and optional `data`."""

    def __init__(self, code: int, message: str, data: Any = None) -> None:
        super().__init__(message)
        self.code = code
        self.message = sendable(message)  # replaces lone surrogates, which UTF-8 cannot encode
        self.data = data

    def as_json(self) -> dict[str, Any]:
        """Return the JSON-RPC error object."""
        error: dict[str, Any] = {"code": self.code, "message": self.message}
        if self.data is not None:
            error["data"] = self.data
        return error


def refusal(refused: Refused) -> RpcError:
    """Return the error for a refused transaction: geth's code, and the reason code in `data`."""
    return RpcError(SERVER_ERROR, str(refused), {"reason": refused.reason})


def pruned(error: Pruned) -> RpcError:
    """Return the error for pruned blocks: geth's code and first words, and the first kept block in `data`."""
    return RpcError(PRUNED, str(error), {"first": error.first})


def method_not_found(name: str, cause: str = "") -> RpcError:
    """Return the error for an unknown method; long names are truncated."""
    return RpcError(METHOD_NOT_FOUND, f"the method {name[:80]} does not exist/is not available{cause}")


def server_error(message: str) -> RpcError:
    """Return the error for a well-formed request that cannot be answered."""
    return RpcError(SERVER_ERROR, message)


def invalid_parameters(message: str) -> RpcError:
    """Return the error for invalid parameters."""
    return RpcError(INVALID_PARAMETERS, message)
