"""Limits of the `coins` ledger, with units and reasons. All but `OUTPUTS_SHOWN_MAX` are consensus rules.

`coins` is a UTXO ledger: an output has a locking script, and the input that spends it an unlocking one (`script`).
"""

from raclette.primitives.units import KIBIBYTE

# Maximum of the genesis supply, of one output, and of a transaction's sums, in the smallest unit (10**18 per coin). As
# in the ledger `bank`, it is far above any real supply and far below the 256 bits that an encoded amount can hold.
AMOUNT_MAX = 2**192

# Bytes of one stack item. The longest useful one is an account's signature (65) or a node's (64).
ITEM_BYTES_MAX = 80
# Signatures that one output may require; more signers need a dedicated protocol.
LOCK_SIGNATURES_MAX = 16
# Items on the script's stack: all signatures of one output, and the address against which the top one is checked.
STACK_DEPTH_MAX = LOCK_SIGNATURES_MAX + 1
# Bytes of one script: `LOCK_SIGNATURES_MAX` signatures of 67 bytes each (with opcode and length).
SCRIPT_BYTES_MAX = 1_072
# Operations of the unlocking and locking scripts together. A signature takes three: push it, push an address, check.
OPERATIONS_MAX = 3 * LOCK_SIGNATURES_MAX

# Inputs and signatures of a transaction. Signatures are verified before the inputs are looked up, at about 50 us each,
# so a transaction with invented inputs wastes at most 3 ms. A wallet that needs more inputs must first merge them.
INPUTS_MAX = 64
SIGNATURES_MAX = 64
# Outputs of a transaction: enough for a payroll.
OUTPUTS_MAX = 256
# Bytes of a transaction. With one signer each, 64 inputs and 256 outputs take 25 KB; scripts of several signers need
# more.
TRANSACTION_BYTES_MAX = 64 * KIBIBYTE

# Gas. A byte and a signature cost as in Ethereum (EIP-2028; ecrecover). An output costs the writing of its three
# records (the output, its owner's sum, and its entry in the owner's index) and the deletion of one.
GAS_PER_BYTE = 16
GAS_PER_SIGNATURE = 3_000
GAS_PER_OUTPUT = 5_000

# Unspent outputs in one answer to `query("outputs")`; the next page is asked for with the last one's outpoint.
OUTPUTS_SHOWN_MAX = 1_000
