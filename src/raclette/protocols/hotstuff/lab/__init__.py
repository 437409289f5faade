"""Test tools for `hotstuff`, such as its invariants and planted bugs. A node never imports them."""
