"""Client side of a chain: keystore folder, RPC client, payments, pending transactions and shared files.

It prints and prompts nothing; `cli` does that.
"""
