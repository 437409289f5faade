"""Elections with secret ballots: the chain as the bulletin board of `belenios`, by the rules of `spec/belenios.md`."""
