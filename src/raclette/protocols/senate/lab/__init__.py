"""Test tools for `senate`, such as its adversary, invariants and planted bugs. A node never imports them."""
