"""Errors of RPC calls, separate from the client so that commands can import them cheaply."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import PurePath
from traceback import extract_tb
from typing import Any

from raclette.primitives.errors import ConfigError, RacletteError, UnknownQuery

# What Python raises when code reads JSON of another form than it expects.
MALFORMED = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError)
# The address of the last node that has answered the running command.
last_node: ContextVar[str | None] = ContextVar("last_node", default=None)


class RpcError(RacletteError):
    """The node answered with an error. `code` as in JSON-RPC and EIP-1474; `data` is what a contract had to say."""

    def __init__(self, code: int, message: str, data: Any = None) -> None:
        super().__init__(message)
        self.code = code
        self.data = data

    @property
    def is_unknown_method(self) -> bool:
        """Whether the node lacks the method (code -32601). False if its setting `rpc.methods` only disables it."""
        return self.code == -32601 and "rpc.methods" not in str(self)

    @property
    def is_of_repetition(self) -> bool:
        """Whether this error may refer to a resent copy of a transaction, so the first copy may still be executed."""
        return isinstance(self.data, dict) and "repeated" in self.data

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

    # The node's address, once a caller has added it.
    node: str | None = None

    def __init__(self, method: str, cause: str) -> None:
        super().__init__(f"the node's answer to {method} is false: {cause}; use another node (--rpc)")

    def __str__(self) -> str:
        return f"{self.node}: {super().__str__()}" if self.node else super().__str__()


@contextmanager
def refusing_malformed(method: str, *further: type[Exception]) -> Iterator[None]:
    """Turn the MALFORMED errors, and the `further` exception types, into FalseAnswer.

    Every command already runs inside `naming_the_node`, which reports malformed answers. Use this function only if the
    caller catches FalseAnswer, or needs `further` types.
    """
    malformed: tuple[type[Exception], ...] = (*MALFORMED, *further)
    try:
        yield
    except malformed as error:
        if isinstance(error, ConfigError) and not isinstance(error, further):
            raise  # ConfigError is a ValueError, but does not mean a malformed answer
        raise FalseAnswer(method, f"it is malformed ({type(error).__name__})") from error


@contextmanager
def naming_the_node() -> Iterator[None]:
    """Wrap a command, and add the node's address to errors that its answers may have caused.

    Until a node has answered, errors pass through unchanged.
    """
    token = last_node.set(None)
    try:
        yield
    except FalseAnswer as error:
        error.node = error.node or last_node.get()
        raise
    except MALFORMED as error:
        if isinstance(error, RacletteError) or (node := last_node.get()) is None:
            raise
        # A bug raises the same errors, so the message keeps what a report needs.
        frame = extract_tb(error.__traceback__)[-1]
        raise RacletteError(
            f"{node}: cannot use the node's answer: it is malformed, or Raclette has a bug "
            f"({error!r:.80} in {PurePath(frame.filename).name}:{frame.lineno}); "
            "use another node (--rpc), and report this line if that fails too"
        ) from error
    finally:
        last_node.reset(token)
