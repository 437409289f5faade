"""Clients beside the workload: bursts of payments, changes of permissions and a secret election.

The *workload* is a simulation's regular stream of transactions. `plan.Usage` describes what these further clients do,
and `clients` runs them. `accounts` has their keys; `attempts` and `election` build their transactions.
"""
