"""The live host: runs the simulator's node with real clocks, sockets, threads and disks.

Start with `host.py` (events and effects) and `transport` (TLS links). `process.py` assembles a node process.
"""
