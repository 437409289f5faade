"""The tactic `operations`: whole nodes that are used and operated as deployed ones are.

A *tactic* is one kind of randomised test of the hunt (`lab.hunt`). A *use* (`use.py`) adds one activity of operators or
clients, such as pruning, to the `SimConfig` of a run; `draw.py` lists them. `one_node`, `payments` and `routines` are
three further tactics of this kind. Times are virtual nanoseconds, and nodes are indexes.
"""
