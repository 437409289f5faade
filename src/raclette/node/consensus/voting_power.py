"""The validators' voting weights under any protocol."""

from collections.abc import Mapping

from raclette.engine.contract import Engine, optional_members
from raclette.protocols.terms import TermsEngine


def voting_power(engine: Engine) -> Mapping[bytes, int]:
    """Return each validator's weight: its seats in the current set, what the engine declares, or else 1."""
    if isinstance(engine, TermsEngine):
        return engine.terms.current.record.seats
    declared = optional_members(engine).voting_power
    return dict.fromkeys(engine.validators(), 1) if declared is None else declared()
