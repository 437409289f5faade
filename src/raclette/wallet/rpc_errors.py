"""Errors of RPC calls, separate from the client so that commands can import them cheaply."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from raclette.primitives.errors import RacletteError, UnknownQuery


class RpcError(RacletteError):
    """The node answered with an error. `code` as in JSON-RPC and EIP-1474; `data` is what a contract had to say."""

    def __init__(self, code: int, message: str, data: Any = None) -> None:
        super().__init__(message)
        self.code = code
        self.data = data

    @property
    def is_unknown_method(self) -> bool:
        """Whether the node lacks the method, as an old one does. A node that withholds it names its setting."""
        return self.code == -32601 and "rpc.methods" not in str(self)

    @property
    def is_unknown_query(self) -> bool:
        """Whether the ledger lacks the query. Older nodes send no reason, so their text decides."""
        return self.data == {"reason": UnknownQuery.reason} or "no query" in str(self)


class Unreachable(RacletteError):
    """No node answers at this address. `may_have_arrived`: the request was sent, and only its answer is missing."""

    def __init__(self, message: str, *, may_have_arrived: bool = False) -> None:
        super().__init__(message)
        self.may_have_arrived = may_have_arrived


class FalseAnswer(RacletteError):
    """An answer that contradicts a hash, a signature or an address: the node, or a proxy before it, is faulty."""

    def __init__(self, method: str, cause: str) -> None:
        super().__init__(f"the node's answer to {method} is false: {cause}; use another node (--rpc)")


@contextmanager
def refusing_malformed(method: str, *further: type[Exception]) -> Iterator[None]:
    """Turn the errors of reading a malformed answer, and `further` ones, into FalseAnswer. Raclette's own pass."""
    malformed: tuple[type[Exception], ...] = (ArithmeticError, LookupError, TypeError, ValueError, *further)
    try:
        yield
    except RacletteError:
        raise
    except malformed as error:
        raise FalseAnswer(method, f"it is malformed ({type(error).__name__})") from error
