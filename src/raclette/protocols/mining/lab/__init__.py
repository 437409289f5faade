"""Test tools for all *mining rules*, the variants of `nakamoto` (spec/mining.md). A node never imports them.

They adapt the adversary and checkers of `nakamoto` to a rule's own decisions, and to blocks that reference stale ones.
"""
