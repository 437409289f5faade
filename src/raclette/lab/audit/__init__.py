"""Balance audit: simulates nodes that pay each other, some with double spends, and verifies the final balances.

`wallets` signs the payments, `run` simulates the network, `balances` recomputes every balance from the final chain, and
`page` writes the report.
"""
