"""Commands for contracts, and the development chain."""
