"""The timeout after which a protocol replaces a silent leader, which decides most of the pause after a fault.

Reports that compare protocols show it next to each measured pause in finality.
"""

from collections.abc import Mapping
from typing import Any

from raclette.lab.figures.amounts import say
from raclette.protocols import find_protocol


def timeout_of(protocol: str, parameters: Mapping[str, Any]) -> tuple[float | None, str]:
    """Return the initial leader timeout in ms and the parameter that sets it, such as "3 x delta_ms".

    `parameters` override those of a new network. A protocol without such a parameter gives (None, "").
    """
    definition = find_protocol(protocol)
    fields = definition.parameters.model_fields
    key, factor = definition.leader_timeout
    if not key:
        return None, ""
    # `written_out` adds the values that a new genesis gets, which may differ from the fields' defaults.
    value = definition.parameters.written_out(parameters).get(key, fields[key].default)
    if not isinstance(value, int | float):
        return None, ""
    return factor * value, key if factor == 1 else f"{factor} x {key}"


def timeout_suffix(timeout_ms: float | None) -> str:
    """Return a suffix such as " (timeout 2 s)" for the text of a measured pause; "" without a timeout."""
    return "" if timeout_ms is None else f" (timeout {say(timeout_ms, 'ms')})"


def cell(timeout_ms: float | None, parameter: str) -> str:
    """Return the timeout and its parameter for a table; a dash without a timeout."""
    return "-" if timeout_ms is None else f"{say(timeout_ms, 'ms')} ({parameter})"
