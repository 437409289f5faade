"""The tactic `gossip`: a randomised test of the gossip state machines, without the rest of the node.

Links break, and peers announce items that they never send. `schedule` draws a run's input, and `run_schedule` plays it.
"""
