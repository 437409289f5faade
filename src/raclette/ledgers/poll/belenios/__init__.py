"""The Belenios voting protocol, written from its specification, version 3.3.0 (Stéphane Glondu), on libsodium.

It covers election version 1 in the group Ed25519, with homomorphic questions, blank votes and weights. All functions
are pure: those that need random numbers take an `Entropy`, a function like `os.urandom`.
`spec/belenios.md` has the formats.
"""
