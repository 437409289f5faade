"""Commands that simulate, hunt, examine and compare protocols and ledgers."""
