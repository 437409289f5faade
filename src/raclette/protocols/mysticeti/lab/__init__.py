"""Test tools for `mysticeti`, such as its adversary, invariants and planted bugs. A node never imports them."""
