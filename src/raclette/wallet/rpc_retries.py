"""Safe retries of RPC requests after a broken connection.

The node may or may not have received the request; usually it had just closed the idle connection. Reads can be
repeated, and so can transactions, which nonce and hash protect: the node refuses the second copy. That refusal says
nothing about the first copy, whatever its reason: the node may be an older release, restarted, or one of several.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from raclette.primitives.hashing import keccak256
from raclette.wallet.rpc_errors import RpcError

# Methods that are not idempotent.
ONCE = frozenset({"raclette_faucet", "raclette_mine"})
SEND, SEND_MANY = "eth_sendRawTransaction", "raclette_sendRawTransactions"
# JSON-RPC's code for a refused transaction, and the reasons with which a node may have taken it all the same.
REFUSAL = -32000
_UNDECIDED_REASONS = ("node-failed", "node-stopping")
# Codes of requests that a node has not looked at: invalid, unknown, or beyond a limit.
_NOT_PROCESSED_CODES = (-32600, -32601, -32602, -32005)

# Where an error is in a parsed response: a dict or list, and the key or index under which it can be replaced.
_Location = tuple[Any, str | int]


def may_repeat(requests: Sequence[dict[str, Any]]) -> bool:
    """Return whether these requests can safely be sent again."""
    return not any(request["method"] in ONCE for request in requests)


def is_refusal(error: RpcError) -> bool:
    """Return whether this error proves that the node did not accept the transaction. A timeout does not prove that."""
    if error.is_of_repetition:  # the node refused a second copy, and may have accepted the first
        return False
    reason = error.data.get("reason") if isinstance(error.data, dict) else None
    return error.code in _NOT_PROCESSED_CODES or (
        error.code == REFUSAL and reason is not None and reason not in _UNDECIDED_REASONS
    )


def refused_copies(requests: Sequence[dict[str, Any]], answers: Sequence[dict[str, Any]]) -> dict[str, _Location]:
    """Return the location of each refusal, by transaction hash.

    Pass the transactions that the node has to `accept`, and the others to `mark_undecided`.
    """
    by_id = {answer.get("id"): answer for answer in answers}
    refused: dict[str, _Location] = {}
    for request in requests:
        # The refusal of a request that the node has not read has no id.
        answer = answers[0] if len(requests) == len(answers) == 1 else by_id.get(request["id"], {})
        for raw, location in _refusals(request, answer):
            refused["0x" + keccak256(bytes.fromhex(raw[2:])).hex()] = location
    return refused


def accept(transaction_hash: str, location: _Location) -> None:
    """Replace the refusal of a second copy with the success that the first copy had."""
    container, key = location
    if key == "error":
        del container["error"]
        key = "result"
    container[key] = transaction_hash


def mark_undecided(transaction_hash: str, location: _Location) -> None:
    """Mark the refusal of a second copy: the first copy's outcome is unknown. See `RpcError.is_of_repetition`."""
    container, key = location
    error = container[key]
    data = error.get("data")
    error["data"] = (data if isinstance(data, dict) else {}) | {"repeated": True}
    error["message"] = (
        f"{error.get('message')}; this refuses a second copy, sent after a broken connection. "
        f"The first may still be executed: look up {transaction_hash} before you send a new transaction"
    )


def _refusals(request: dict[str, Any], answer: dict[str, Any]) -> Iterator[tuple[str, _Location]]:
    """Yield each refused transaction of a request as hex text, with the location of its error."""
    if request["method"] == SEND and "error" in answer:
        yield request["params"][0], (answer, "error")
    elif request["method"] == SEND_MANY and isinstance(answer.get("result"), list):
        outcomes = answer["result"]  # for each transaction, its hash or an error object
        for index, raw in enumerate(request["params"][0]):
            if not isinstance(outcomes[index], str):
                yield raw, (outcomes, index)
