"""Test tools for the `coins` ledger, such as its reference model. A node never imports them."""
