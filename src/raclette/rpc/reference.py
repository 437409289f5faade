"""Generator of docs/rpc.md from the method table: `python -m raclette.rpc.reference > docs/rpc.md`."""

import json
import sys
from collections.abc import Iterable
from typing import Any

from raclette.chain.limits import HISTORY_DEFAULT, ChainLimits
from raclette.rpc.config import RpcConfig, RpcLimits
from raclette.rpc.errors import (
    EXECUTION_REVERTED,
    INTERNAL_ERROR,
    INVALID_PARAMETERS,
    INVALID_REQUEST,
    LIMIT_EXCEEDED,
    METHOD_NOT_FOUND,
    PARSE_ERROR,
    RESPONSE_TOO_LARGE,
    SERVER_ERROR,
    TIMED_OUT,
)
from raclette.rpc.kinds import ADDRESS, NEXT, BlockRef, Kind
from raclette.rpc.methods import method_table
from raclette.rpc.table import REQUIRED, Method, Parameter

_NAMESPACES = {
    "web3": "The client itself.",
    "net": "The network.",
    "eth": "What Ethereum's wallets and libraries ask.",
    "txpool": "The pool of waiting transactions.",
    "debug": "The bytes behind it all, and what transactions did.",
    "trace": "What transactions did, as Parity and Erigon tell it.",
    "ots": "What Otterscan asks. Some of it needs the [index](config.md#node).",
    "erigon": "What Erigon has beside.",
    "parity": "What Parity had beside.",
    "raclette": "What Ethereum's methods have no words for.",
    "rpc": "This interface.",
}
_SOMEBODY = ADDRESS.example
_CODES = (
    (EXECUTION_REVERTED, "execution reverted: more than there is", "A contract refused; `data` has its own words."),
    (PARSE_ERROR, "parse error", "The body is not JSON."),
    (INVALID_REQUEST, "invalid request", "JSON, but no request; also: empty or too large batch."),
    (METHOD_NOT_FOUND, "the method … does not exist/is not available", "No such method here."),
    (INVALID_PARAMETERS, "missing value for required argument 0; invalid argument 0: …", "Parameters do not fit."),
    (INTERNAL_ERROR, "method handler crashed", "A bug of ours. The log has it."),
    (SERVER_ERROR, "nonce too low: next nonce 5, tx nonce 3; header not found; …", "Well-formed, but refused."),
    (TIMED_OUT, "request timed out", "It took too long."),
    (RESPONSE_TOO_LARGE, "response too large", "Ask for less at once."),
    (LIMIT_EXCEEDED, "limit exceeded: …", "Too many requests at once, or too many subscriptions or filters."),
)


def reference() -> str:
    """Return the page as Markdown."""
    methods = method_table().methods.values()
    parts = [_introduction(), _errors(), _kinds(methods)]
    for namespace, about in _NAMESPACES.items():
        parts.append(f"## `{namespace}_*`\n\n{about}\n")
        parts += [_method(method) for method in methods if method.name.partition("_")[0] == namespace]
    return "\n".join(parts)


def _introduction() -> str:
    config, limits = RpcConfig(), RpcLimits()
    return f"""# JSON-RPC reference

<!-- Made by `python -m raclette.rpc.reference`; a test holds it to the code. -->

JSON-RPC 2.0 by HTTP POST (`Content-Type: application/json`) and by WebSocket, on the same port, {config.host}:\
{config.port} by default. Batches are answered in order. Subscriptions need a WebSocket.

```console
$ curl http://{config.host}:{config.port} -H 'Content-Type: application/json' \\
  -d '{{"jsonrpc": "2.0", "id": 1, "method": "eth_getTransactionCount", "params": ["{_SOMEBODY}", "latest"]}}'
{{"jsonrpc":"2.0","id":1,"result":"0x7"}}
```

Below, each method has its `params` in order, those with a default being optional, then → its `result`. What a nonce or
a memo is: [words](words.md).

Web pages may ask if they come from this machine or if their origin is listed; the server answers to IP addresses,
`localhost` and listed names only. A body has at most {limits.body_bytes_max} bytes and {limits.nodes_max} objects and
arrays, a batch at most {limits.batch_max} calls, an answer at most {limits.response_bytes_max} bytes;
{limits.in_flight_max} bodies are answered at once and {limits.waiting_max} may wait; one client (an IPv4 /24 or
IPv6 /64) has a part of {limits.client_share:g} of all places and memory at most ([security](../SECURITY.md));
a WebSocket holds at most {limits.subscriptions_max} subscriptions and is closed (code 1013) when
{limits.notifications_max} notifications wait.
A question to a contract has at most {limits.call_gas_max} gas, a search for logs {limits.log_blocks_max} blocks,
a trace {limits.trace_steps_max} steps and {limits.trace_s:g} seconds.

Of blocks, transactions and receipts, a node has all since genesis. States, which balances, calls, traces and proofs are
about, it has for the newest {HISTORY_DEFAULT} blocks, or for as many as `history` in [node.toml](config.md#node) says;
`"all"` keeps every one from then on. The refusal of an older one says where they begin. Proofs of a state more than
{HISTORY_DEFAULT} blocks old are to be had as long as no more than {ChainLimits().proof_rows_max} values have changed
since the history began.
"""


def _errors() -> str:
    rows = "\n".join(f"| {code} | {message} | {about} |" for code, message, about in _CODES)
    return (
        "## Errors\n\nCodes and wording are geth's. A refused transaction's error has `data.reason`, a word like "
        f"`nonce-too-low`.\n\n| code | message | meaning |\n|---|---|---|\n{rows}\n"
    )


def _kinds(methods: Iterable[Method]) -> str:
    used: dict[str, Kind] = {}
    for method in methods:
        for parameter in method.parameters:
            used.setdefault(parameter.kind.name, parameter.kind)
    rows = "\n".join(f"- **{name}**: {used[name].about}" for name in sorted(used))
    return f"## Kinds of parameters\n\n{rows}\n"


def _method(method: Method) -> str:
    parameters = ", ".join(map(_parameter, method.parameters))
    text = [f"### `{method.name}`", f"({parameters}) → {method.returns}", method.about]
    if told := [f"- `{each.name}`: {each.about}" for each in method.parameters if each.about]:
        text.append("\n".join(told))
    shown = [example(method)["params"]] if method.parameters else []
    shown += [] if method.example is None else [method.example]
    if shown:
        text.append("Example: " + " → ".join(f"`{_dump(each)}`" for each in shown))
    return "\n\n".join(text) + "\n"


def _parameter(parameter: Parameter) -> str:
    kind = "" if parameter.kind.name == parameter.name else f": {parameter.kind.name}"
    default = "" if parameter.default is REQUIRED else f" = {_default(parameter.default)}"
    return f"`{parameter.name}`{kind}{default}"


def _default(value: Any) -> str:
    if isinstance(value, BlockRef):
        return "the next block" if value == NEXT else f"`{value.tag}`"
    return "none" if value is None else f"`{json.dumps(value)}`"


def example(method: Method) -> dict[str, Any]:
    """Return an example request for the method."""
    params = [p.kind.example if p.example is None else p.example for p in method.parameters]
    return {"jsonrpc": "2.0", "id": 1, "method": method.name, "params": params}


def _dump(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)


if __name__ == "__main__":
    sys.stdout.write(reference())
