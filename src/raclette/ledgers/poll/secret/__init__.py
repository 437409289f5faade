"""Elections with secret ballots, by the rules of `spec/belenios.md`.

The chain is the public bulletin board of the Belenios voting protocol, whose cryptography is in `poll.belenios`.
`actions` decodes transactions, `rules` and `claims` validate them, `execution` applies them to the state (`records`),
and `queries` reads that state for clients.
"""
