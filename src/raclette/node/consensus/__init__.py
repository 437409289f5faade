"""The node's side of the consensus engine: its effects, records and restarts, and the relay of its messages."""
