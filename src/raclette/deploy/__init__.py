"""Setup of networks: local processes, folders for other machines, joining nodes, and their ports.

It prints and prompts nothing; `cli` does that.
"""
