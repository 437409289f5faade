"""The live host: runs the simulator's node with real clocks, sockets, threads and disks.

Start with `contract.py` (transport interface), `host.py` (events and effects) and `transport.py` (TLS links).
`process.py` assembles a node process.
"""
