"""Templates and tests that `raclette new protocol` and `new ledger` write."""
