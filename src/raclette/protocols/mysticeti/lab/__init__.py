"""Test tools for `mysticeti`, such as its invariants and planted bugs. A node never imports them."""
