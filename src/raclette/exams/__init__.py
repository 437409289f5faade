"""Conformance tests that any engine, ledger, store or transport must pass; `raclette exam` runs them."""
