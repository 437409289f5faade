"""The tactic `term-rules`: one outer engine meets each rule of spec/terms.md at its boundary.

In a network most rules are redundant: another message or another node makes up for a wrong decision. Here no other node
runs, and each decision is compared with the specification.

A *tactic* is one kind of randomised test of the hunt (`lab.hunt`). A *term* is the period of one validator set, and its
last block is the *border*. The *outer engine* (`TermsEngine`) runs one *instance* of a consensus protocol per term.
`schedule` runs two *trials*, `approvals` and `borders`, on the host in `bench`.
"""
