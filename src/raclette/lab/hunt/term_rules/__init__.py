"""The tactic `term-rules`: one outer engine meets each rule of spec/terms.md at its boundary.

In a network most rules are redundant: another message or another node makes up for a wrong decision. Here no other node
runs, and each decision is compared with the specification.
"""
