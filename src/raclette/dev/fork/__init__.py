"""Forking (`--fork`): a development chain whose state and history up to one block come from a remote node.

Contracts never wait for the network. Execution treats missing state as empty to discover further misses; all of them
are then fetched together, the result is discarded, and execution restarts.
"""
