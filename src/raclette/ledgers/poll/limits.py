"""Limits of the `poll` ledger, with units and reasons. They are consensus rules, equal on all nodes."""

# Maximum number of elections in genesis, and also of one organiser's unclosed elections; those with secret ballots do
# not count. The state lists the end of each unclosed one, in at most 9 KB per organiser. Under version 1 of the
# ledger's rules (genesis parameter `rules`), this instead limits all elections in the chain's history.
ELECTIONS_MAX = 1_000
# UTF-8 bytes of a question and of a choice.
QUESTION_BYTES_MAX = 256
CHOICE_BYTES_MAX = 64
# Choices of an election; each is a number in the tally's record.
CHOICES_MAX = 32
# Voters that one transaction enrols. Each gets a state record, so this bounds the transaction's writes. A larger
# election needs several transactions. The limit does not apply to genesis.
VOTERS_PER_ACTION_MAX = 500
# Closing height of an election that never closes.
NEVER = 2**63 - 1
# Latest end of a timed election, in seconds since 1970: the end of the year 9999.
TIME_MAX = 253_402_300_799
# Bytes of the salt that keeps a committed choice from being guessed.
SALT_BYTES = 32
# Gas for permanent records (a voter costs as much as a new storage slot in Ethereum), on top of the intrinsic gas.
GAS_PER_ELECTION = 60_000
GAS_PER_VOTER = 20_000
GAS_PER_BALLOT = 5_000

# The rest concerns elections with secret ballots (spec/belenios.md). Their ballots are encrypted and added up. Trustees
# generate the key together in a *ceremony*, and decrypt only the sum.
QUESTIONS_MAX = 16
DESCRIPTION_BYTES_MAX = 1_024
# Ciphertexts of a ballot: one for each answer of each question, and one more for each question that allows a blank
# vote. A ballot of this size takes about 0.15 s to verify.
CIPHERTEXTS_MAX = 100
# Trustees of an election. The ceremony's state grows quadratically: by 1.1 KB for each pair of them.
TRUSTEES_MAX = 16
# A *contribution* is one message of a trustee in the ceremony.
CONTRIBUTION_BYTES_MAX = 32 * 1_024
# Sum of the voters' weights. Decrypting a count is a search for a discrete logarithm. It takes the square root of this
# sum in point additions (1 s) to build a table, and as many again for each count of this size.
WEIGHT_MAX = 10**9
# Ballots that one voter may cast, each replacing the previous one. They cost no fee, so their number needs a limit.
BALLOTS_MAX = 10
# Gas for verification: a block of 30 million gas holds about 120 ballots with five choices, which take 0.7 s.
GAS_PER_CIPHERTEXT = 40_000
GAS_PER_CONTRIBUTION = 400_000
