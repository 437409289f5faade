"""Commands of an account's owner: wallet, payments, files, ledger actions and receipts."""
