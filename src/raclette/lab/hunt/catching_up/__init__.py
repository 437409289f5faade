"""The tactic `catching-up`: one whole node repeatedly falls behind, and gets a faulty sync response each time.

A *tactic* is one kind of randomised test of the hunt (`lab.hunt`). The node under test is the *late node*. A *return*
is one absence of that node and the sync that follows. A *go* is a burst of transactions. `draw` makes a `schedule` from
a seed, and `run_schedule` runs it in a `network` whose `interceptor` applies `faulty_responses`. The subpackage
`meetings` is a second tactic, which tests sync without the rest of the node.
"""

from raclette.lab.hunt.catching_up.draw import draw_late
from raclette.lab.hunt.catching_up.run_schedule import play
from raclette.lab.hunt.catching_up.schedule import LateSchedule

__all__ = ["LateSchedule", "draw_late", "play"]
