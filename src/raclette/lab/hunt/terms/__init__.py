"""The tactic `terms`: validator changes among engines, with the faults of `engines` and faults at borders.

A *tactic* is one kind of randomised test of the hunt (`lab.hunt`); `engines` is the one that runs consensus engines
without the rest of the node. A *term* is the period of one validator set, and its last block is the *border*.
"""
