"""The node's pending transactions: admission, relay, and the record of those that it has promised to clients."""
