"""Blocks, transactions, block tree, state, tries and mempool. Contains no consensus logic."""
