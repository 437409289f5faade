"""`community` with its own currency: a reserve, treasurers, invitations and recovery (`spec/treasury.md`)."""
