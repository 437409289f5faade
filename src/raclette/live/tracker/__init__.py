"""The tracker: an optional peer discovery service. It can withhold records but not forge them.

`machine.py` is its pure state machine, `service.py` hosts that over the transport, and `client.py` is the peers' side.
"""
