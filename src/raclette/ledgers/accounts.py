"""Base class for ledgers without fees or transfers: accounts with nonces, names and the validator registry.

A ledger is the application that a chain runs. One that moves no money, such as a poll, still needs signed requests,
replay protection and stake for its validators. Transactions use Ethereum's format, so any wallet can sign them. Gas
costs nothing, and only limits what fits into a block. The recipient decides what a transaction's data means:

- `ROLL_ADDRESS`: a change of the validator registry (the *roll*), which maps each validator's node id to the account
  whose balance is its stake.
- `PERMISSIONS_ADDRESS`, if the chain restricts accounts: a grant or revocation of permissions.
- Any other: an *action*, a request in the subclass's own format.

The state holds each account's (nonce, balance) under its address, and a `directory` of names and public keys.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import address, quantity
from raclette.chain.ledger import BlockContext, StateReader, StateWriter, Transaction
from raclette.chain.transaction import AccessList, EthereumTransaction, decode_authored, intrinsic_gas
from raclette.chain.validator_registry import GAS_PER_ENTRY, ROLL_ADDRESS, ValidatorRegistry, parse_entry, read_roll
from raclette.ledgers.bank import directory
from raclette.ledgers.bank.account import decode_account, encode_account
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, Permissions
from raclette.primitives.errors import ConfigError, DecodeError, Misuse, Refused
from raclette.primitives.keys import ADDRESS_BYTES, checksum_address, parse_address
from raclette.primitives.spelling import quoted

# Maximum total of genesis balances. Even after 2**64 blocks with a reward of 2**128 each, a balance fits 256 bits.
SUPPLY_MAX = 2**192
# The keys allowed for an account in `alloc`, the genesis file's table of initial accounts.
ACCOUNT_KEYS = ("balance", "name", "publicKey", "node")


def check_keys(data: Mapping[str, Any], accepted: Sequence[str], path: str) -> None:
    """Raise ConfigError for a key that is not accepted. `path` locates `data` in the genesis, for the message."""
    for key in data:
        if key not in accepted:
            raise ConfigError(f"{path}.{key} is unknown; accepted: {', '.join(accepted) or 'nothing'}")


def read_flag(parameters: Mapping[str, Any], name: str) -> bool:
    """Return a boolean parameter, false if absent. Raises ConfigError."""
    value = parameters.get(name, False)
    if not isinstance(value, bool):
        raise ConfigError(f"config.ledger.{name} is {value!r:.60}; accepted: true, false")
    return value


class Accounts(ABC):
    """Base of a fee-free account ledger. It implements only a part of `chain.ledger.Ledger`.

    A subclass parses actions in `read`, and admits and executes all transactions, which includes advancing nonces. For
    a transaction to `ROLL_ADDRESS` it calls `obstacle_to_enter` and, if there is no obstacle, `enter`.
    """

    # The ledger's name in messages. A subclass must define it before `__init__` runs.
    name: str
    # Which accounts may do what. A subclass sets this if genesis restricts them; None means no restrictions.
    permission_rules: Permissions | None = None

    def __init__(self, chain_id: int, base_fee: int, gas_limit: int) -> None:
        """Raise ConfigError for a non-zero base fee, which no account could pay."""
        if base_fee:
            raise ConfigError(f"baseFeePerGas is {base_fee}; set it to 0, since the {self.name} ledger has no fees")
        self.chain_id = chain_id
        self.base_fee = base_fee
        self.gas_limit = gas_limit  # of a whole block

    # --- genesis --------------------------------------------------------------------------------------------------

    def open_accounts(self, alloc: Mapping[str, Any], state: DictState) -> list[bytes]:
        """Write the genesis accounts, `alloc`, to `state` and return their addresses. Raises ConfigError."""
        balances: dict[bytes, int] = {}
        for address_text, entry in sorted(alloc.items()):
            path = f"alloc.{address_text}"
            owner = address(address_text, path)
            if owner in balances:
                raise ConfigError(f"{path}: duplicate address in alloc")
            balances[owner] = _read_balance(entry, path)
            if balances[owner]:
                state.set(owner, encode_account(nonce=0, balance=balances[owner]))
            # Record the entry's name and public key, if it has them, in the on-chain directory of names.
            directory.publish_genesis(owner, entry, path, state.entries)
        if sum(balances.values()) > SUPPLY_MAX:
            raise ConfigError(f"the balances in alloc add up to more than {SUPPLY_MAX}; lower them")
        return list(balances)

    # --- transactions ---------------------------------------------------------------------------------------------

    def decode(self, raw: bytes) -> Transaction:
        """Decode, recover the sender and run the stateless checks. `fee` is 0. Raises only Refused."""
        try:
            # `detail`, here and in `Transaction`, holds the fields of the Ethereum transaction.
            hash_, sender, detail = decode_authored(raw, self.chain_id)
        except DecodeError as error:
            raise Refused(error.reason, str(error)) from None
        if detail.value:
            message = f"the {self.name} ledger moves no money, and this transaction holds {detail.value} wei"
            raise Refused("no-money", message)
        # Parse the data only to refuse it if it is malformed. Execution parses it again.
        if detail.to == ROLL_ADDRESS:
            parse_entry(detail.data, self.chain_id, sender)
        elif not self.changes_permissions(detail):
            self.read(detail, sender)
        gas = self.gas_for(detail.to, detail.data, detail.access_list)
        if detail.gas < gas:
            raise Refused("intrinsic-gas", f"intrinsic gas too low: gas {detail.gas}, minimum needed {gas}")
        if detail.gas > self.gas_limit:
            raise Refused("gas-limit", f"exceeds block gas limit: gas {detail.gas}, limit {self.gas_limit}")
        # `conflicts` is for ledgers without nonces. `gas` is what is used, whereas `detail.gas` is the sender's cap.
        return Transaction(raw, hash_, sender, detail.nonce, fee=0, gas=gas, conflicts=(), detail=detail)

    def changes_permissions(self, detail: EthereumTransaction) -> bool:
        """Return whether the transaction grants or revokes permissions. `permission_rules` then handles its data."""
        return self.permission_rules is not None and detail.to == PERMISSIONS_ADDRESS

    @abstractmethod
    def read(self, detail: EthereumTransaction, sender: bytes) -> Any:
        """Return the action in `detail.data`, in any form that suits the subclass. Raises Refused if malformed."""

    @staticmethod
    def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        """Return the gas that such a transaction uses, for `eth_estimateGas`. Raises Refused."""
        return intrinsic_gas(data, access_list) + (GAS_PER_ENTRY if to == ROLL_ADDRESS else 0)

    def next_nonce(self, transaction: Transaction, state: StateReader) -> int:
        """Return the sender's next nonce. Raises Refused if the transaction's is lower; a higher one passes."""
        nonce, _ = decode_account(state.get(transaction.sender))
        if transaction.detail.nonce < nonce:
            raise Refused("nonce-too-low", f"nonce too low: next nonce {nonce}, tx nonce {transaction.detail.nonce}")
        return nonce

    def enter(self, transaction: Transaction, state: StateWriter) -> bool:
        """Execute a transaction to `ROLL_ADDRESS`: register, replace or remove the sender's node. Checks no stake.

        Return False if nothing changes: the node is registered already, the registry is full, or none is to be removed.
        """
        node_id = parse_entry(transaction.detail.data, self.chain_id, transaction.sender)  # None asks for removal
        registry = ValidatorRegistry(read_roll(state))
        is_changed = registry.change(transaction.sender, node_id)
        registry.write(state)
        return is_changed

    def obstacle_to_enter(self, sender: bytes, state: StateReader) -> tuple[str, str] | None:
        """Return (reason code, message) if the sender has no stake and so may not `enter`, else None."""
        if self.stake(sender, state):
            return None
        return "no-stake", f"{checksum_address(sender)} has no stake, so it cannot register a validator's node"

    def reward(self, context: BlockContext, state: StateWriter) -> None:
        """Mint the block reward, if any, into the account that the block names as its beneficiary."""
        if context.reward:
            nonce, balance = decode_account(state.get(context.beneficiary))
            state.set(context.beneficiary, encode_account(nonce, balance + context.reward))

    # --- money ----------------------------------------------------------------------------------------------------

    def supply(self, entries: Iterable[tuple[bytes, bytes]]) -> int:
        """Return the sum of all balances, given all (key, value) pairs of the state."""
        accounts = (decode_account(value) for key, value in entries if directory.is_account_key(key))
        return sum(amount for _, amount in accounts)

    def stake(self, account: bytes, state: StateReader) -> int:
        """Return the balance, which comes only from genesis and rewards."""
        _, balance = decode_account(state.get(account))
        return balance


def _read_balance(entry: Any, path: str) -> int:
    """Check the keys of one account of `alloc`, and return its balance; 0 if it gives none. Raises ConfigError."""
    if not isinstance(entry, Mapping):
        raise ConfigError(f'{path} is {entry!r}; accepted: an object like {{"balance": "1000"}}')
    check_keys(entry, ACCOUNT_KEYS, path)
    return quantity(entry.get("balance", 0), f"{path}.balance", high=SUPPLY_MAX)


# --- queries ----------------------------------------------------------------------------------------------------------
# A ledger offers `balance`, `nonce`, `public_key` and `whois` to clients by listing them in its table of queries, as
# `ledgers.kit` does. Each expects one unparsed item in `arguments`: an address, or for `whois` a name.


def address_argument(argument: Any) -> bytes:
    """Parse a query argument (bytes or hex text) as an address. Raises Misuse."""
    if isinstance(argument, str):
        try:
            return parse_address(argument)
        except DecodeError as error:
            raise Misuse(str(error)) from None
    if not isinstance(argument, bytes) or len(argument) != ADDRESS_BYTES:
        raise Misuse(f"an address must be {ADDRESS_BYTES} bytes or hex text, not {quoted(argument)}")
    return argument


def name_argument(argument: Any) -> bytes:
    """Parse a query argument (bytes or text) as a name. Raises Misuse."""
    if not isinstance(argument, (str, bytes)):
        raise Misuse(f"a name must be text, not {argument!r:.60}")
    return argument if isinstance(argument, bytes) else argument.encode("utf-8", "replace")


def balance(arguments: Sequence[Any], state: StateReader) -> int:
    """Return the balance of an address."""
    _, amount = decode_account(state.get(address_argument(arguments[0])))
    return amount


def nonce(arguments: Sequence[Any], state: StateReader) -> int:
    """Return the next nonce of an address."""
    next_nonce, _ = decode_account(state.get(address_argument(arguments[0])))
    return next_nonce


def public_key(arguments: Sequence[Any], state: StateReader) -> str | None:
    """Return the public key that an address has published, or None."""
    entry = directory.read_entry(address_argument(arguments[0]), state)
    return None if entry is None else "0x" + entry.public_key.hex()


def whois(arguments: Sequence[Any], state: StateReader) -> dict[str, Any] | None:
    """Return the account that owns a name, or None."""
    name = name_argument(arguments[0]).decode("utf-8", "replace")
    owner = directory.read_owner(name, state)
    if owner is None:
        return None
    return {"address": checksum_address(owner), "name": name, "public_key": public_key([owner], state)}
