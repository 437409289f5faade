"""Test tools for the `evm` ledger, such as its reference model. A node never imports them."""
