"""Tactics that run consensus engines alone on light chains, with control over every message."""
