"""Warns programs that set `data_crit` on a `Peer` or `Blockchain`.

Design C (docs/project/five-designs.md) uses that attribute for the function that validates data. This library takes the
function as the constructor's argument `valid`, so an assignment would otherwise be ignored silently.
"""

from typing import Any

from raclette.live.logs import Logger

_log = Logger("peer")


class WithoutDataCrit:
    """A base whose `data_crit` can be set like any attribute, but warns that the rule is chosen at the start."""

    @property
    def data_crit(self) -> Any:
        """Whatever was assigned; it has no effect. The rule is `valid`."""
        try:
            return vars(self)["data_crit"]
        except KeyError:
            raise AttributeError("data_crit is called valid here, and is an argument of the constructor") from None

    @data_crit.setter
    def data_crit(self, value: Any) -> None:
        vars(self)["data_crit"] = value
        _log.warning("rule-assigned", kind=type(self).__name__)
