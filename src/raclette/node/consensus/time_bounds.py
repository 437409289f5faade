"""How much of a phase Byzantine leaders can skip by the times that they give their blocks.

A leader may date a block like its parent, or as far ahead as the others tolerate. So f of them in a row can hold the
chain's time before a deadline, and then jump past the next one. A lower bound on timestamps would prevent that, but
would let one wrong clock halt the chain.
"""

import math
from collections.abc import Mapping
from typing import Any, NamedTuple

from raclette.chain.ledger import Ledger, optional_members
from raclette.engine.contract import Engine
from raclette.node.consensus.idle import CLOCK_GRACE_S, REQUESTS_BEFORE_SUSPICION
from raclette.protocols import find_protocol
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.terms import TermsEngine

# A timeout doubles with each failed leader. The default caps of all protocols are below this multiple.
_GROWTH_MAX = 32


class Skippable(NamedTuple):
    """The longest phase that Byzantine leaders can skip, in seconds and in blocks; None: any phase."""

    seconds: int | None
    blocks: int | None


def skippable_phase(protocol_name: str, values: Mapping[str, Any], engine: Engine, ledger: Ledger) -> Skippable:
    """Return what as many leaders in a row as may be Byzantine can skip, on a timely network.

    `values` are the protocol's parameters. Where stake or mining gives the seats, a third of their holders count as
    Byzantine.
    """
    protocol = find_protocol(protocol_name)
    parameters = dict(parse_parameters(protocol.parameters, values))
    validators = len(engine.validators())
    faults = engine.terms.current.committee.faults if isinstance(engine, TermsEngine) else max(0, validators - 1) // 3
    poll_seconds = optional_members(ledger).idle_seconds or 0
    name, factor = protocol.leader_timeout
    if not faults or not name:  # without a leader to time out, miners set the time
        return Skippable(0, 0)
    if (tenure_ms := protocol.declared.tenure_ms(parameters, validators)) is None:
        return Skippable(None, None)
    timeout_s, tenure_s = factor * parameters[name] / 1_000, tenure_ms / 1_000
    # Each leader can use up its tenure, the patience with an idle leader, and the timeouts of its view and the next.
    held_s = max(CLOCK_GRACE_S, faults * tenure_s) + faults * REQUESTS_BEFORE_SUSPICION * poll_seconds
    held_s += sum(timeout_s * min(2 ** (turn + 1), _GROWTH_MAX) for turn in range(faults))
    ahead_s = parameters.get("clock_drift_s", parameters.get("future_limit_s", 0))
    # Within a tenure, a primary makes as many blocks as it likes.
    return Skippable(math.ceil(held_s + ahead_s), None if tenure_ms else faults)
