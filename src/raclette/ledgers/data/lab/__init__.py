"""Test tools for the `data` ledger, such as its reference model. A node never imports them."""
