"""The timeout after which a protocol replaces a silent leader, which decides most of the pause after a fault."""

from collections.abc import Mapping
from typing import Any

from raclette.lab.figures.amounts import say
from raclette.protocols import find_protocol

# Unless a protocol declares its timeout, the parameter is recognised by the end of its name.
_ENDINGS = ("timeout_ms", "patience_ms")


def timeout_of(protocol: str, parameters: Mapping[str, Any]) -> tuple[float | None, str]:
    """Return the initial leader timeout in ms and the parameter that sets it, such as "3 x delta_ms".

    `parameters` override those of a new network. A protocol without such a parameter gives (None, "").
    """
    known = find_protocol(protocol)
    fields = known.parameters.model_fields
    key, times = known.declared.leader_timeout or (next((key for key in fields if key.endswith(_ENDINGS)), ""), 1)
    if not key:
        return None, ""
    value = known.parameters.written_out(parameters).get(key, fields[key].default)
    if not isinstance(value, int | float):
        return None, ""
    return times * value, key if times == 1 else f"{times} x {key}"


def beside(timeout_ms: float | None) -> str:
    """Return " (timeout 2 s)", to follow a pause; an empty string without a timeout."""
    return "" if timeout_ms is None else f" (timeout {say(timeout_ms, 'ms')})"


def cell(timeout_ms: float | None, parameter: str) -> str:
    """Return the timeout and its parameter for a table; a dash without a timeout."""
    return "-" if timeout_ms is None else f"{say(timeout_ms, 'ms')} ({parameter})"
