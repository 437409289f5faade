"""Test tools for the `poll` ledger, such as its reference model. A node never imports them."""
