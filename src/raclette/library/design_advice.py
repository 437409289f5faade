"""Advice for an attribute of design C that the library has in another form."""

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
