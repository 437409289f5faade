"""Test tools for the `bank` ledger, such as its reference model. A node never imports them."""
