"""Deterministic network simulator: runs nodes in virtual time, and the same seed gives the same trace."""
