"""The `bank` ledger: money transfers between accounts in Ethereum transactions, without contracts.

It follows Ethereum's rules for transfers (Yellow Paper, section 6; EIP-1559, EIP-161), with these differences:

- Gas is known before execution (21,000, data, access list, registration). A block therefore counts used gas instead of
  gas limits, and one sender's high limit cannot fill it. EIP-7623's floor price does not apply.
- The base fee is a genesis constant against spam, since a small chain's blocks are rarely full. It goes to the
  beneficiary instead of being burnt, so `supply` changes by block rewards only and can be checked at every block.
- Contract creation, blobs and delegations are refused. Data is a memo or a directory registration, or is ignored.

A node calls `decode` for a transaction's stateless checks, `admit` before it enters the mempool, and `execute` for each
block. The *beneficiary* is the account that a block names for its fees and reward. A *memo* is an encrypted message.

The state is one key-value map. `genesis` fills it from `alloc`, the genesis file's table of accounts. It holds:

- accounts, by address. `decode_account` returns (nonce, balance), which is (0, 0) for a missing record;
- the *directory* of accounts' names and public keys. A *registration* is a transaction to `DIRECTORY_ADDRESS`;
- the validator registry, or *roll*, which maps validators' nodes to the accounts whose stake they vote with.
  Transactions to `ROLL_ADDRESS` change it;
- on a permissioned chain, the lists of who may do what (`ledgers.permissions`).
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from raclette.chain.address_index import MET, Mention
from raclette.chain.genesis import GAS_LIMIT_DEFAULT, owners_of, quantity
from raclette.chain.ledger import BlockContext, Execution, Standing, StateReader, StateWriter, Transaction
from raclette.chain.next_block_fees import free_gas_advice
from raclette.chain.receipt import Receipt
from raclette.chain.transaction import NONCE_MAX, AccessList, EthereumTransaction, decode_authored, intrinsic_gas
from raclette.chain.validator_registry import GAS_PER_ENTRY, ROLL_ADDRESS, genesis_roll, parse_entry
from raclette.ledgers.bank import directory
from raclette.ledgers.bank.account import decode_account, encode_account
from raclette.ledgers.bank.execution import BlockExecutor
from raclette.ledgers.permissions import (
    PERMISSIONS,
    Permissions,
    enforces_permissions,
    first_permissions,
    read_permissions,
)
from raclette.primitives.errors import ConfigError, DecodeError, InvalidBlock, Misuse, Refused, UnknownQuery
from raclette.primitives.keys import ADDRESS_BYTES, checksum_address, parse_address
from raclette.primitives.spelling import did_you_mean, quoted

# Maximum total of genesis balances. Even after 2**64 blocks with a reward of 2**128 wei each, a balance fits 256 bits.
SUPPLY_WEI_MAX = 2**192
# Any number of at most this many digits, decimal or hexadecimal, is below `SUPPLY_WEI_MAX`.
_SAFE_DIGITS = 48
_ACCOUNT_KEYS = ("balance", "nonce", "name", "publicKey", "node")
# Keys that geth and Besu write beside a balance: comments, and contract fields (accepted if empty).
_IGNORED_KEYS = ("comment", "privateKey")
_CONTRACT_KEYS = ("code", "storage")
FREE_GAS = "freeGas"
_PARAMETERS = ("allowUnprotected", FREE_GAS, "rollByStake", PERMISSIONS)


class Bank:
    """Account ledger with fees, encrypted memos and a directory of names. Implements `chain.ledger.Ledger`."""

    name = "bank"
    has_contracts = False

    def __init__(
        self,
        chain_id: int,
        *,
        base_fee: int = 0,
        gas_limit: int = GAS_LIMIT_DEFAULT,
        parameters: Mapping[str, Any] | None = None,
    ) -> None:
        """Take `base_fee` (wei per gas), `gas_limit` (per block) and `parameters` from genesis. Raises ConfigError.

        All switches default to false. `allowUnprotected` accepts legacy transactions without a chain id, which can
        be replayed on any chain. With `rollByStake`, a new entry in a full validator registry displaces the one with
        the least stake (`chain.validator_registry`). `freeGas` requires the base fee 0, and changes only what
        nodes do locally: they suggest no fee, and let senders take turns in blocks. See also `ledgers.permissions`.
        """
        parameters = parameters or {}
        for key in parameters:
            if key not in _PARAMETERS:
                raise ConfigError(f"config.ledger.{key} is unknown; accepted: {', '.join(_PARAMETERS)}")
        for key, value in parameters.items():
            if key != PERMISSIONS and not isinstance(value, bool):
                raise ConfigError(f"config.ledger.{key} is {value!r}; accepted: true, false")
        self.free_gas: bool = parameters.get(FREE_GAS, False)
        if self.free_gas and base_fee:
            raise ConfigError(f"baseFeePerGas is {base_fee}; set it to 0, or remove config.ledger.{FREE_GAS}")
        self.chain_id = chain_id
        self.base_fee = base_fee
        self.gas_limit = gas_limit
        self._allow_unprotected: bool = parameters.get("allowUnprotected", False)
        self._roll_by_stake: bool = parameters.get("rollByStake", False)
        self.permission_rules = self._read_permissions(parameters)

    def _read_permissions(self, parameters: Mapping[str, Any]) -> Permissions | None:
        """Return the access rules, or None if genesis sets none. A hook for subclasses. Raises ConfigError."""
        return read_permissions(parameters, contracts=self.has_contracts)

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Build the state from `alloc`. Empty accounts are omitted (EIP-161), unlike in geth. Raises ConfigError."""
        state: dict[bytes, bytes] = {}
        total = 0
        for owner, (text, entry) in zip(owners_of(alloc), alloc.items(), strict=True):
            nonce, balance = 0, _parse_balance_only(entry)
            if balance is None:
                nonce, balance = _parse_account(entry, f"alloc.{text}")
                # Writes the entry's "name" and "publicKey", if it has them, to `state`.
                directory.publish_genesis(owner, entry, f"alloc.{text}", state)
            total += balance
            if nonce or balance:
                state[owner] = encode_account(nonce, balance)
        if total > SUPPLY_WEI_MAX:
            raise ConfigError(f"the balances in alloc add up to more than {SUPPLY_WEI_MAX} wei; lower them")
        # Add the initial validator registry, from the entries' "node" keys, and the initial holders of permissions.
        state.update(genesis_roll(alloc) | first_permissions(self.permission_rules, alloc))
        return state

    def decode(self, raw: bytes) -> Transaction:
        """Decode, recover the sender and run the stateless checks. Raises only Refused."""
        try:
            hash_, sender, detail = decode_authored(raw, self.chain_id, allow_unprotected=self._allow_unprotected)
        except DecodeError as error:
            raise Refused(error.reason, str(error)) from None
        tip, cap = detail.max_priority_fee, detail.max_fee  # wei per gas: on top of the base fee, and in total
        if detail.to is None:
            raise Refused("no-contracts", "contract creation refused: the bank has no contracts")
        if tip > cap:
            raise Refused(
                "tip-above-cap",
                f"max priority fee per gas higher than max fee per gas: address {checksum_address(sender)}, "
                f"maxPriorityFeePerGas: {tip}, maxFeePerGas: {cap}",
            )
        # `gas` is what the transaction will use and pay for; `detail.gas` is the limit that its sender signed.
        gas = gas_for(detail.to, detail.data, detail.access_list)
        if detail.gas < gas:
            raise Refused("intrinsic-gas", f"intrinsic gas too low: gas {detail.gas}, minimum needed {gas}")
        if detail.gas > self.gas_limit:
            raise Refused("gas-limit", f"exceeds block gas limit: gas {detail.gas}, limit {self.gas_limit}")
        # The two parsers below are called only to raise Refused for invalid data; execution parses it again.
        if detail.to == directory.DIRECTORY_ADDRESS:
            directory.parse_registration(detail.data, sender)
            if detail.value:
                raise Refused("bad-registration", "the directory of names takes no money; set the value to 0")
        if detail.to == ROLL_ADDRESS:
            parse_entry(detail.data, self.chain_id, sender)
            if detail.value:
                raise Refused("bad-roll-entry", "the validator registry takes no money; set the value to 0")
        # After the nonce come the price per gas, by which the mempool ranks, the gas used, the conflicts (none, since
        # nonces order the transactions), and `detail`, the Ethereum transaction's fields.
        return Transaction(raw, hash_, sender, detail.nonce, min(cap, self.base_fee + tip), gas, (), detail)

    @staticmethod
    def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        """Expose the module's `gas_for` to callers that have only the ledger object, such as `eth_estimateGas`."""
        return gas_for(to, data, access_list)

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """Yield the recipient as an address that the transaction involves (`MET`), for the explorer's index."""
        yield Mention(MET, transaction.detail.to)

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Check nonce, permission, fee cap and funds for admission to the mempool. Raises Refused.

        With the returned `Standing`, the mempool checks that the balance covers all the sender's pending transactions.
        """
        detail: EthereumTransaction = transaction.detail
        sender = transaction.sender
        next_nonce, balance = decode_account(state.get(sender))
        if detail.nonce < next_nonce:  # a higher nonce is fine: it waits in the mempool for its predecessors
            raise Refused("nonce-too-low", f"nonce too low: next nonce {next_nonce}, tx nonce {detail.nonce}")
        if self.permission_rules is not None:
            self.permission_rules.check(transaction, state)
        if detail.max_fee < self.base_fee:
            raise Refused(
                "fee-below-base",
                f"max fee per gas less than block base fee: address {checksum_address(sender)}, "
                f"maxFeePerGas: {detail.max_fee}, baseFee: {self.base_fee}",
            )
        cost = detail.gas * detail.max_fee + detail.value  # EIP-1559 demands funds for the maximum, not the actual fee
        if cost > balance:
            raise Refused(
                "insufficient-funds",
                f"insufficient funds for gas * price + value: balance {balance}, tx cost {cost}, "
                f"overshot {cost - balance}{free_gas_advice(self, detail.max_fee)}",
            )
        # The None is `futile`, which would give the reason if the transaction were known to fail in the next block.
        return tuple.__new__(Standing, (next_nonce, balance, cost, None))  # faster than the constructor

    @enforces_permissions
    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Execute in order and pay the reward. With `strict`, raise InvalidBlock before anything is written.

        `strict` means validating a block. Otherwise the block is being built, and invalid transactions are left out.
        The decorator treats transactions without permission as invalid, and then applies changes of permissions.
        """
        # `BlockExecutor` buffers all changes. Its `finish` pays the reward and writes them to the state.
        block = BlockExecutor(context, state, self.chain_id, self.stakes_before(state))
        result = Execution()
        included, receipts, gas_limit = result.included, result.receipts, context.gas_limit
        for transaction in transactions:
            if block.gas_used + transaction.gas > gas_limit:
                if strict:
                    raise InvalidBlock("gas-limit", f"transaction {len(included)} exceeds the block's {gas_limit} gas")
                break  # the block is full; the remaining transactions are neither included nor refused
            reason = block.obstacle(transaction)  # why it cannot be executed now, or None
            if reason is None:
                receipts.append(block.run(transaction))
                included.append(transaction)
            elif strict:
                raise InvalidBlock(reason, f"transaction {len(included)}, 0x{transaction.hash.hex()}")
            else:
                result.refused.append((transaction, reason))
        block.finish()
        result.gas_used = block.gas_used
        return result

    def supply(self, entries: Iterable[tuple[bytes, bytes]]) -> int:
        """Return the sum of all balances, in wei, given all (key, value) pairs of the state."""
        return sum(decode_account(value)[1] for key, value in entries if directory.is_account_key(key))

    def stake(self, account: bytes, state: StateReader) -> int:
        """Return the balance, in wei."""
        return decode_account(state.get(account))[1]

    def stakes_before(self, state: StateReader) -> Callable[[bytes], int] | None:
        """Return account -> stake before the block, by which a full roll evicts; None without `rollByStake`.

        The function reads `state` at each call, so it is valid only until the block's changes are written.
        """
        return partial(self._stake_in, state) if self._roll_by_stake else None

    def _stake_in(self, state: StateReader, account: bytes) -> int:
        return self.stake(account, state)

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer a query about an address (20 bytes or text) or a name. Raises Misuse.

        "balance" -> wei; "nonce" -> the next one; "account" -> {"balance", "nonce", "name", "public_key"}; "public_key"
        -> 33 bytes as 0x text, or None; "whois" (a name) -> {"address", "name", "public_key"} or None.
        `path` is the query's name. On a permissioned chain, the access rules answer the query `PERMISSIONS`.
        """
        if path == PERMISSIONS and self.permission_rules is not None:
            return self.permission_rules.query(arguments, state)
        if path not in QUERIES:
            raise UnknownQuery(f"the bank has no query {path!r}; accepted: {', '.join(QUERIES)}")
        if len(arguments) != 1:
            raise Misuse(f"query {path!r} takes one argument, not {len(arguments)}")
        return QUERIES[path](arguments[0], state)


def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
    """Return the gas that such a transaction uses, for wallets and `eth_estimateGas`."""
    gas = intrinsic_gas(data, access_list, is_creation=to is None)
    if to == directory.DIRECTORY_ADDRESS:
        return gas + directory.GAS_PER_REGISTRATION
    return gas + GAS_PER_ENTRY if to == ROLL_ADDRESS else gas


def _parse_balance_only(entry: Any) -> int | None:
    """Parse an entry that has only a balance (fast path for a large genesis); return None for any other."""
    if type(entry) is dict and len(entry) == 1:
        text = entry.get("balance")
        if type(text) is str and len(text) <= _SAFE_DIGITS and text.isalnum() and text.isascii():
            try:
                return int(text, 16 if text.startswith("0x") else 10)
            except ValueError:
                return None
    return None


def _parse_account(entry: Any, path: str) -> tuple[int, int]:
    """Return (nonce, balance) of an `alloc` entry. Raises ConfigError."""
    if not isinstance(entry, Mapping):
        raise ConfigError(f'{path} is {entry!r}; accepted: an object like {{"balance": "1000"}}')
    for key in entry:
        if key not in _ACCOUNT_KEYS:
            _check_extra_key(key, entry[key], path)
    nonce = quantity(entry["nonce"], f"{path}.nonce", high=NONCE_MAX) if "nonce" in entry else 0
    return nonce, quantity(entry.get("balance", 0), f"{path}.balance", high=SUPPLY_WEI_MAX)


def _check_extra_key(key: str, value: Any, path: str) -> None:
    """Raise ConfigError unless this key of an `alloc` entry can be ignored: a comment, or an empty contract field."""
    if key in _CONTRACT_KEYS:
        if value not in (None, "", "0x", {}):
            raise ConfigError(f"{path}.{key}: the bank has no contracts; remove this key, or use the ledger evm")
    elif key not in _IGNORED_KEYS:
        suggestion = did_you_mean(key, _ACCOUNT_KEYS)
        raise ConfigError(f"{path}.{key} is unknown; {suggestion}accepted: {', '.join(_ACCOUNT_KEYS)}")


def _address_argument(argument: Any) -> bytes:
    if isinstance(argument, bytes) and len(argument) == ADDRESS_BYTES:
        return argument
    if isinstance(argument, str):
        try:
            return parse_address(argument)
        except DecodeError as error:
            raise Misuse(str(error)) from None
    raise Misuse(f"an address must be {ADDRESS_BYTES} bytes or hex text, not {quoted(argument)}")


def _query_balance(argument: Any, state: StateReader) -> int:
    return decode_account(state.get(_address_argument(argument)))[1]


def _query_nonce(argument: Any, state: StateReader) -> int:
    return decode_account(state.get(_address_argument(argument)))[0]


def _query_public_key(argument: Any, state: StateReader) -> str | None:
    entry = directory.read_entry(_address_argument(argument), state)
    return None if entry is None else "0x" + entry.public_key.hex()


def _query_account(argument: Any, state: StateReader) -> dict[str, Any]:
    owner = _address_argument(argument)
    nonce, balance = decode_account(state.get(owner))
    entry = directory.read_entry(owner, state)
    return {
        "balance": balance,
        "nonce": nonce,
        "name": None if entry is None else entry.name,
        "public_key": None if entry is None else "0x" + entry.public_key.hex(),
    }


def _query_whois(argument: Any, state: StateReader) -> dict[str, Any] | None:
    if not isinstance(argument, str):
        raise Misuse(f"a name must be text, not {argument!r:.60}")
    owner = directory.read_owner(argument, state)
    if owner is None:
        return None
    return {"address": checksum_address(owner), "name": argument, "public_key": _query_public_key(owner, state)}


QUERIES: Mapping[str, Callable[[Any, StateReader], Any]] = {
    "balance": _query_balance,
    "nonce": _query_nonce,
    "account": _query_account,
    "public_key": _query_public_key,
    "whois": _query_whois,
}
