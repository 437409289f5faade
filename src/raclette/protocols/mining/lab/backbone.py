"""Statistical checkers of a simulated run under a *mining rule*: a variant of `nakamoto`, the proof-of-work protocol.

The simulator looks for `CHECKERS` in this module. A rule must keep the properties of `nakamoto`, such as chain quality
and common prefix, against the same Byzantine miners.
"""

from raclette.protocols.nakamoto.lab.backbone import CHECKERS

__all__ = ["CHECKERS"]
