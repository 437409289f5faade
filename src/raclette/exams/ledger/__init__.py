"""Conformance tests of a ledger; `suite` is the entry point."""
