"""Validity checks and intrinsic gas of a transaction, shared by both interpreters.

`flaw` checks the transaction alone, `obstacle` checks it against block and state. Both return a reason code or None.
`authorization_flaw` and `authority_obstacle` divide the checks of an EIP-7702 authorization in the same way.

A `Message` is a transaction as the EVM receives it. Its `surcharge` is extra gas for a request to the ledger's name
directory or validator registry. Its `authorizations` and `blobs` are None unless the transaction's type has them.

Source: Ethereum Yellow Paper, 6.2, and the EIPs named.
"""

from raclette.chain.transaction import NONCE_MAX
from raclette.ledgers.evm.addresses import delegate_of
from raclette.ledgers.evm.contract import AccountRecord, Authorization, Environment, Message, Refusal
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.schedule import (
    GAS_ACCESS_ADDRESS,
    GAS_ACCESS_SLOT,
    GAS_AUTHORIZATION,
    GAS_BLOB,
    GAS_TOKEN_FLOOR,
    GAS_TRANSACTION,
    GAS_ZERO_BYTE,
    TOKENS_NONZERO_BYTE,
    prices_of,
)
from raclette.ledgers.permissions import DEPLOY, NOT_PERMITTED, explain_refusal

# Maximum balance.
WEI_MAX = 2**256 - 1
# EIP-4844: the first byte of a blob's versioned hash.
_BLOB_VERSION = 1


def intrinsic_gas(message: Message, fork: Fork) -> int:
    """Return the gas charged before the first opcode (Yellow Paper, 6.2: g0)."""
    prices = prices_of(fork)
    zeros = message.data.count(0)
    gas = GAS_TRANSACTION + message.surcharge
    gas += zeros * GAS_ZERO_BYTE + (len(message.data) - zeros) * prices.data_byte
    if message.to is None:  # a contract creation, whose data is init code, priced per 32-byte word
        gas += prices.creation + prices.initcode_word * ((len(message.data) + 31) >> 5)
    for _, slots in message.access_list:
        gas += GAS_ACCESS_ADDRESS + GAS_ACCESS_SLOT * len(slots)
    return gas + GAS_AUTHORIZATION * len(message.authorizations or ())


def floor_gas(message: Message, fork: Fork) -> int:
    """Return the minimum gas charged for the data (EIP-7623); 0 for requests that pay a surcharge."""
    if fork < Fork.PRAGUE or message.surcharge:
        return 0
    zeros = message.data.count(0)
    tokens = zeros + (len(message.data) - zeros) * TOKENS_NONZERO_BYTE
    return GAS_TRANSACTION + GAS_TOKEN_FLOOR * tokens


def blob_gas(message: Message) -> int:
    """Return the blob gas (EIP-4844)."""
    return GAS_BLOB * len(message.blobs or ())


def max_cost_wei(message: Message) -> int:
    """Return the maximum cost to the sender, in wei."""
    return message.gas * message.max_fee + blob_gas(message) * message.max_blob_fee + message.value


def flaw(message: Message, fork: Fork, code_max: int = 0) -> Refusal | None:
    """Return the reason code if the transaction is invalid in any state, else None.

    `code_max`, unless 0, replaces the fork's limit on a contract's size in bytes.
    """
    prices = prices_of(fork, code_max)
    if message.nonce > NONCE_MAX:
        return "nonce-max"
    if message.max_priority_fee > message.max_fee:
        return "tip-above-cap"
    # Read-only calls (`free`) and those of impersonated senders (`unlocked`) may exceed the gas cap of EIP-7825.
    is_exempt = message.free or message.unlocked
    if prices.gas_per_transaction is not None and message.gas > prices.gas_per_transaction and not is_exempt:
        return "gas-per-transaction"
    if message.to is None and prices.initcode_max is not None and len(message.data) > prices.initcode_max:
        return "initcode-size"
    if max_cost_wei(message) > WEI_MAX:
        return "insufficient-funds"
    if message.gas < max(intrinsic_gas(message, fork), floor_gas(message, fork)):
        return "intrinsic-gas"
    # A set-code transaction (EIP-7702) may not create a contract, and needs at least one authorization.
    if message.authorizations is not None and (message.to is None or not message.authorizations):
        return "no-creation" if message.to is None else "no-authorizations"
    return None if message.blobs is None else _check_blobs(message, prices.blobs_per_transaction)


def _check_blobs(message: Message, blobs_max: int) -> Refusal | None:
    """Check a blob transaction (EIP-4844): it needs a receiver, and 1 to `blobs_max` hashes of the known version."""
    blobs = message.blobs or ()
    if message.to is None:
        return "no-creation"
    if not blobs or len(blobs) > blobs_max:
        return "too-many-blobs" if blobs else "no-blobs"
    return None if all(blob[0] == _BLOB_VERSION for blob in blobs) else "blob-version"


def obstacle(
    message: Message, fork: Fork, environment: Environment, sender: AccountRecord, code: bytes, gas_left: int
) -> Refusal | None:
    """Return the reason code if block or state, in this order, reject the transaction, else None.

    `sender` and `code` belong to the sender's account; `gas_left` is the block's remaining gas.
    """
    if message.gas > gas_left:
        return "gas-limit"
    if message.max_fee < environment.base_fee:
        return "fee-below-base"
    if message.blobs is not None and message.max_blob_fee < environment.blob_base_fee:
        return "blob-fee-below-base"
    if message.nonce != sender.nonce:
        return "nonce-too-low" if message.nonce < sender.nonce else "nonce-too-high"
    # An account with code cannot send (EIP-3607), unless that code is only a delegation (EIP-7702).
    if code and not message.unlocked and (fork < Fork.PRAGUE or delegate_of(code) is None):
        return "sender-has-code"
    return "insufficient-funds" if max_cost_wei(message) > sender.balance else None


def explain(reason: str, message: Message, fork: Fork, code_max: int = 0) -> str:
    """Return geth's message for a reason code; wallets display it."""
    prices = prices_of(fork, code_max)
    gas_min = max(intrinsic_gas(message, fork), floor_gas(message, fork))
    texts = {
        "nonce-max": "nonce has max value",
        "tip-above-cap": "max priority fee per gas higher than max fee per gas: "
        f"maxPriorityFeePerGas: {message.max_priority_fee}, maxFeePerGas: {message.max_fee}",
        "gas-per-transaction": f"transaction gas limit too high (cap: {prices.gas_per_transaction}, tx: {message.gas})",
        "initcode-size": f"max initcode size exceeded: code size {len(message.data)} limit {prices.initcode_max}",
        "intrinsic-gas": f"intrinsic gas too low: gas {message.gas}, minimum needed {gas_min}",
        "type-not-supported": f"transaction type not supported: the next block has the rules of {fork.name.lower()}",
        "no-creation": "input string too short for common.Address, decoding into (types.SetCodeTx).To",
        "no-authorizations": "set code tx must have at least one authorization tuple",
        # This reason is Raclette's own: the chain restricts who may deploy contracts.
        NOT_PERMITTED: explain_refusal(message.sender, DEPLOY),
    }
    return texts.get(reason, reason)


def authorization_flaw(authorization: Authorization, chain_id: int) -> str | None:
    """Return in words why this chain skips an authorization (EIP-7702) in every state, or None."""
    if authorization.authority is None:  # no signer could be recovered
        return "its signature is invalid"
    if authorization.chain_id not in (0, chain_id):  # 0 stands for any chain
        return "it is signed for another chain"
    return "its nonce is too large" if authorization.nonce > NONCE_MAX else None


def authority_obstacle(authorization: Authorization, nonce: int, code: bytes) -> str | None:
    """Return in words why an authorization is skipped if its signer's account has this nonce and code, or None."""
    if code and delegate_of(code) is None:
        return "the account is a contract"
    if nonce != authorization.nonce:
        return f"it is signed for nonce {authorization.nonce}, and the account's nonce was {nonce}"
    return None
