"""The tactic `borders`: numeric protocol rules are tested at their boundary values against a second implementation.

A *case* is one chain: parameters drawn from the protocol's model (mostly range ends and small odd numbers), a committee
of one to ten, stakes that include 0 and 1. Its engines get inputs such as a certificate with exactly a quorum or one
seat less, or a header one second early. Expected values come from the paper and `spec/`, never from the code under
test.

A *tactic* is one of the hunt's kinds of randomised run, and a *seat* is a unit of voting weight. `case` defines the
cases, `run_schedule` draws and runs them, and `committees` has the checks that protocols with a fixed committee share.
"""
