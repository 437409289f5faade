"""EVM testing: a runner for Ethereum's test fixtures (`python -m raclette.lab.ethereum FOLDER`), fuzzing, benchmarks.

The package has no fixtures: github.com/ethereum/tests, legacytests and execution-spec-tests publish them as JSON
files, which may be gzipped. `state_cases` runs state tests, `block_cases` blockchain tests, and `transaction_cases`
transaction tests. The first two compute each root twice: in dictionaries (`state`), and with a node's records and trie
(`stored_state`), so that a failure tells a fault of the interpreter from one of writing.

`programs` generates random blocks from seeds, and `differential_fuzzing` compares both machines on them. `guard_pages`
detects out-of-bounds memory accesses of the native machine. `library_comparison` checks BN254, Keccak and the transfer
decoder against independent code. `.ci/ethereum` runs all of these (docs/project/testing.md).

A *machine* is one of Raclette's two EVM interpreters: "plain" runs as Python, and "native" is compiled to machine code.
"""
