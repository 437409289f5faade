"""Checker `no-engine-error`: no consensus engine raises an exception, other than those that a test injects.

A node survives such an error by restarting its engine, which would hide the bug from all other checkers.
"""

from raclette.node.host import Noted, Notice
from raclette.sim.checkers.contract import Base
from raclette.sim.host import Host
from raclette.sim.world import World


class InjectedError(ArithmeticError):
    """The error that the randomised tests deliberately raise in an engine."""


class NoEngineError(Base):
    """Reporter of each node's first engine error. Byzantine nodes count too, since they run the same engine."""

    name = "no-engine-error"

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if not isinstance(notice, Noted) or notice.what != "engine-restarted":
            return
        error, kind, traceback = (notice.detail[key] for key in ("error", "kind", "traceback"))
        is_reported = any(violation.node == host.index for violation in self.violations)
        if not is_reported and not error.startswith(f"{InjectedError.__name__}:"):
            self.report(world, host.index, f"{error} (handling {kind}; traceback: {traceback})")
