"""Authenticated links between live nodes. `contract.py` is the interface, `tls_transport.py` implements it."""
