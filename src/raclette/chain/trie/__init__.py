"""Merkle-Patricia tries: nodes, persistent versions, the state trie, its table on disk, and proofs."""
