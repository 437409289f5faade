"""Conformance tests of a consensus engine; `suite` is the entry point."""
