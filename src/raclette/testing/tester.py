"""eth-tester backend that replaces PyEVMBackend, with its accounts and fees: `EthereumTester(RacletteBackend())`.

eth-tester is web3.py's test chain. It keeps filters and pending transactions and validates all values; this backend
provides the chain. Most methods make a JSON-RPC request, and `shapes` converts the answer to eth-tester's format, with
snake_case names, integers and bytes. One chain is reached through three layers, each wrapping the next:

- `chain`: Raclette's API for tests, used to mine and to edit accounts.
- `_silent`: RPC without a server. `request` takes JSON parameters, `ask` parsed ones, and `run` awaits a coroutine.
- `_dev`: the development chain itself, with its blocks and snapshots.
"""

from collections.abc import Mapping
from typing import Any

from eth_tester.backends.base import BaseChainBackend
from eth_tester.exceptions import BlockNotFound, TransactionFailed, TransactionNotFound, ValidationError

from raclette.chain.transaction import LEGACY, EthereumTransaction, encode_transaction, sign_transaction
from raclette.dev.accounts import derive_keys
from raclette.dev.chain import DevChain
from raclette.ledgers.evm.abi import reason_of
from raclette.primitives.errors import Misuse, Refused
from raclette.primitives.keys import AccountKey
from raclette.primitives.units import ETHER
from raclette.rpc.errors import EXECUTION_REVERTED, RpcError
from raclette.rpc.parameter_types import read_block
from raclette.testing import shapes
from raclette.testing.chain import Chain
from raclette.testing.values import address_bytes, checked_int, optional_checked_int

# The value that web3.py reports for every eth-tester backend.
CHAIN_ID = 131_277_322_940_537
# PyEVMBackend's accounts have the keys 1, 2, 3 …
ACCOUNTS, BALANCE = 10, 1_000_000 * ETHER
# PyEVMBackend's derivation path for the accounts of a mnemonic. It is one level shorter than that of wallets.
_PATH = "m/44'/60'/0'"
# Default priority fee (tip) in wei per gas; also the maximum fee of a transaction that names no fee at all.
FEE = 10**9
ZERO_ADDRESS = bytes(20)
# The selector of Solidity's `Error(string)`.
_ERROR_SELECTOR = b"\x08\xc3\x79\xa0"

Fields = Mapping[str, Any]  # a transaction, an account or settings, in eth-tester's format


class RacletteBackend(BaseChainBackend):  # type: ignore[misc]
    """eth-tester's backend interface over a `raclette.testing.Chain`."""

    # The base class dictates the methods' signatures, including parameters that are unused here.

    def __init__(
        self,
        genesis_parameters: Fields | None = None,
        genesis_state: Mapping[bytes, Fields] | None = None,
        mnemonic: str | None = None,
        hd_path: str | None = None,
        *,
        hardfork: str | None = None,
    ) -> None:
        """Create the chain. `genesis_parameters` may have `gas_limit` and `timestamp`."""
        chosen = genesis_parameters or {}
        if chosen.keys() - {"gas_limit", "timestamp"}:
            raise Misuse(f"genesis_parameters: {', '.join(chosen)}; accepted: gas_limit, timestamp")
        state = dict(genesis_state or self.generate_genesis_state(mnemonic=mnemonic, hd_path=hd_path))
        self.chain = Chain(
            chain_id=CHAIN_ID,
            hardfork=hardfork,
            timestamp=chosen.get("timestamp"),
            gas_limit=chosen.get("gas_limit"),
        )
        self.chain.unmanage()  # no automatic restore after each test: eth-tester has snapshots of its own
        self._silent = self.chain.silent  # the `InProcessChain`, which handles RPC requests without a server
        self._silent.request("evm_setAutomine", [False])  # eth-tester decides when to mine
        self._keys: dict[bytes, AccountKey] = {}  # the accounts that `send_transaction` can sign for, by address
        # Only the size of `state` matters here: a custom address in it gets no key until `add_account`.
        for key in _make_keys(len(state), mnemonic, hd_path):
            self.add_account(key.secret)
        for address, account in state.items():
            self.chain.edit(address, **account)
        self._beginning = self.take_snapshot(), dict(self._keys)  # what `reset_to_genesis` restores

    @property
    def _dev(self) -> DevChain:
        return self._silent.dev

    @classmethod
    def from_mnemonic(
        cls,
        mnemonic: str,
        genesis_state_overrides: Fields | None = None,
        num_accounts: int | None = None,
        genesis_parameters: Fields | None = None,
        hd_path: str | None = None,
    ) -> RacletteBackend:
        """Create a backend with the accounts of a mnemonic."""
        state = cls.generate_genesis_state(genesis_state_overrides, num_accounts, mnemonic, hd_path)
        return cls(genesis_parameters, state, mnemonic, hd_path)

    @staticmethod
    def generate_genesis_params(overrides: Fields | None = None) -> dict[str, Any]:
        """Return `genesis_parameters` for the constructor."""
        return dict(overrides or {})

    @staticmethod
    def generate_genesis_state(
        overrides: Fields | None = None,
        num_accounts: int | None = None,
        mnemonic: str | None = None,
        hd_path: str | None = None,
    ) -> dict[bytes, dict[str, Any]]:
        """Return `genesis_state` for the constructor, with identical accounts."""
        account = {"balance": BALANCE, "storage": {}, "code": b"", "nonce": 0, **(overrides or {})}
        count = optional_checked_int("accounts", num_accounts) or ACCOUNTS
        return {key.address: dict(account) for key in _make_keys(count, mnemonic, hd_path)}

    # Snapshots, time, blocks

    def take_snapshot(self) -> int:
        return self._dev.snapshot()

    def revert_to_snapshot(self, snapshot: int) -> None:
        """Revert to a snapshot, which stays valid."""
        # `revert` drops later snapshots. It returns the removed blocks, or None for an unknown snapshot.
        self._silent.backend.publish_reverted(self._dev.revert(snapshot) or ())

    def reset_to_genesis(self) -> None:
        snapshot, keys = self._beginning
        self.revert_to_snapshot(snapshot)
        self._keys = dict(keys)

    def time_travel(self, to_timestamp: int) -> None:
        """Mine a block one second before `to_timestamp`."""
        # This leaves `to_timestamp` itself free for the next block.
        self.chain.time = checked_int("time", to_timestamp) - 1  # the setter mines

    def mine_blocks(self, num_blocks: int = 1, coinbase: bytes = ZERO_ADDRESS) -> tuple[bytes, ...]:
        """Mine blocks and return their hashes."""
        num_blocks = checked_int("blocks", num_blocks)
        self._dev.coinbase = address_bytes(coinbase)  # receives the fees, in later blocks too
        first = self.chain.height + 1
        self.chain.mine(num_blocks)
        headers = map(self._dev.chain.canonical, range(first, first + num_blocks))
        return tuple(header.hash for header in headers if header is not None)

    # Accounts

    def get_accounts(self) -> tuple[bytes, ...]:
        return tuple(self._keys)

    def add_account(self, private_key: bytes) -> None:
        key = AccountKey(private_key)
        self._keys[key.address] = key

    def get_nonce(self, account: bytes, block_number: int | str = "latest") -> int:
        return self._number("eth_getTransactionCount", account, block_number)

    def get_balance(self, account: bytes, block_number: int | str = "latest") -> int:
        return self._number("eth_getBalance", account, block_number)

    def get_code(self, account: bytes, block_number: int | str = "latest") -> bytes:
        return bytes.fromhex(self._request("eth_getCode", _to_hex(account), _block_parameter(block_number))[2:])

    def get_storage(self, account: bytes, slot: int, block_number: int | str = "latest") -> int:
        position = hex(checked_int("slot", slot))
        return int(self._request("eth_getStorageAt", _to_hex(account), position, _block_parameter(block_number)), 16)

    def get_base_fee(self, block_number: int | str = "latest") -> int:
        fee: int = self.get_block_by_number(block_number)["base_fee_per_gas"]
        return fee

    def _number(self, method: str, account: bytes, block: int | str) -> int:
        return int(self._request(method, _to_hex(account), _block_parameter(block)), 16)

    def _request(self, method: str, *values: Any) -> Any:
        try:
            return self._silent.request(method, values)
        except RpcError as error:
            raise ValidationError(error.message) from None

    # Blocks and transactions

    def get_block_by_number(self, block_number: int | str, full_transaction: bool = True) -> dict[str, Any]:
        """Return a block. Raises BlockNotFound."""
        return self._block("eth_getBlockByNumber", _block_parameter(block_number), full_transaction)

    def get_block_by_hash(self, block_hash: bytes, full_transaction: bool = True) -> dict[str, Any]:
        """Return a canonical block. Raises BlockNotFound."""
        block = self._block("eth_getBlockByHash", _to_hex(block_hash), full_transaction)
        header = self._dev.chain.canonical(block["number"])
        if header is None or header.hash != block_hash:
            raise BlockNotFound(f"Block {_to_hex(block_hash)} was reverted")
        return block

    def _block(self, method: str, which: str, full: bool) -> dict[str, Any]:
        result = self._request(method, which, bool(full))
        if result is None:
            raise BlockNotFound(f"No block found for {which}")
        return shapes.block_of(result)

    def get_transaction_by_hash(self, transaction_hash: bytes) -> dict[str, Any]:
        """Return a transaction. Raises TransactionNotFound."""
        result = self._request("eth_getTransactionByHash", _to_hex(transaction_hash))
        if result is None:
            raise TransactionNotFound(f"No transaction found for hash {_to_hex(transaction_hash)}")
        return shapes.transaction_of(result)

    def get_transaction_receipt(self, transaction_hash: bytes) -> dict[str, Any]:
        """Return a receipt, from the pending block if needed. Raises TransactionNotFound."""
        hash_ = _to_hex(transaction_hash)
        result = self._request("eth_getTransactionReceipt", hash_)
        if result is not None:
            return shapes.receipt_of(result)
        waiting = self._request("eth_getBlockReceipts", "pending") or ()
        for result in waiting:
            if result["transactionHash"] == hash_:
                return shapes.receipt_of(result, is_pending=True)
        raise TransactionNotFound(f"No transaction found for hash {hash_}")

    def get_fee_history(
        self, block_count: int = 1, newest_block: int | str = "latest", reward_percentiles: list[int] | None = None
    ) -> dict[str, Any]:
        if block_count not in range(1, 1025):
            raise ValidationError("block_count must be between 1 and 1024")
        result = self._request(
            "eth_feeHistory", hex(int(block_count)), _block_parameter(newest_block), reward_percentiles or []
        )
        return {
            "oldest_block": int(result["oldestBlock"], 16),
            "base_fee_per_gas": [int(fee, 16) for fee in result["baseFeePerGas"]],
            "gas_used_ratio": result["gasUsedRatio"],
            "reward": [[int(tip, 16) for tip in tips] for tips in result.get("reward", ())],
        }

    # Transactions and calls

    def send_transaction(self, transaction: Fields) -> bytes:
        """Sign and submit a transaction of a known account. Raises ValidationError."""
        key = self._keys.get(transaction["from"])
        if key is None:
            raise ValidationError(f"the key of {_to_hex(transaction['from'])} is unknown; add it with add_account")
        kind, (max_fee, tip) = shapes.kind_of(transaction), self._fees_of(transaction)
        raw = sign_transaction(
            key,
            # eth-tester accepts legacy transactions only without a chain id.
            chain_id=None if kind == LEGACY else CHAIN_ID,
            nonce=transaction.get("nonce", self._silent.backend.view.next_nonce(key.address)),
            to=transaction.get("to") or None,
            value=transaction.get("value", 0),
            data=transaction.get("data", b""),
            gas=transaction["gas"],
            max_fee=max_fee,
            max_priority_fee=tip,
            access_list=shapes.accesses_of(transaction),
            authorizations=shapes.authorizations_of(transaction),
            kind=kind,
        )
        return self.send_raw_transaction(raw)

    def _fees_of(self, transaction: Fields) -> tuple[int, int]:
        """Return (max fee, priority fee)."""
        if "gas_price" in transaction:
            return transaction["gas_price"], transaction["gas_price"]
        tip = transaction.get("max_priority_fee_per_gas", FEE)
        # If only a tip is given, the default maximum leaves room for the base fee to double.
        base_fee_margin = 2 * self._dev.head.base_fee if "max_priority_fee_per_gas" in transaction else 0
        return transaction.get("max_fee_per_gas", tip + base_fee_margin), tip

    def send_signed_transaction(self, signed_transaction: Fields, block_number: int | str = "latest") -> bytes:
        """Submit a transaction given as fields with a signature. Raises ValidationError."""
        fields, kind = signed_transaction, shapes.kind_of(signed_transaction)
        # In a typed transaction, v is the signature's parity. A legacy one adds 27 to the parity, or 35 + 2 * chain id
        # if it is protected against replay (EIP-155).
        v = fields["v"]
        is_protected = kind != LEGACY or v >= 35
        price = fields.get("gas_price", 0)
        detail = EthereumTransaction(
            type=kind,
            chain_id=CHAIN_ID if is_protected else None,
            nonce=fields["nonce"],
            max_priority_fee=fields.get("max_priority_fee_per_gas", price),
            max_fee=fields.get("max_fee_per_gas", price),
            gas=fields["gas"],
            to=fields.get("to") or None,
            value=fields.get("value", 0),
            data=fields.get("data", b""),
            access_list=shapes.accesses_of(fields),
            y_parity=v if kind else (v - 35) % 2 if is_protected else v - 27,  # LEGACY is 0
            r=fields["r"],
            s=fields["s"],
            authorizations=shapes.authorizations_of(fields),
        )
        return self.send_raw_transaction(encode_transaction(detail))

    def send_raw_transaction(self, raw_transaction: bytes) -> bytes:
        """Submit an encoded transaction. Raises ValidationError."""
        try:
            return self._silent.run(self._silent.backend.submit(bytes(raw_transaction)))
        except Refused as refused:
            raise ValidationError(str(refused)) from None

    def estimate_gas(self, transaction: Fields, block_number: int | str = "latest") -> int:
        """Estimate a transaction's gas. Raises TransactionFailed."""
        return int(self._question("eth_estimateGas", transaction, block_number), 16)

    def call(self, transaction: Fields, block_number: int | str = "latest") -> bytes:
        """Return a read-only call's output. Raises TransactionFailed."""
        return bytes.fromhex(self._question("eth_call", transaction, block_number)[2:])

    def _question(self, method: str, transaction: Fields, block: int | str) -> str:
        """Run `eth_call` or `eth_estimateGas`, without overrides of state or block. Raises TransactionFailed."""
        fields = shapes.fields_of(transaction)
        try:
            answer: str = self._silent.ask(method, fields, read_block(_block_parameter(block)), {}, {})
        except RpcError as error:
            if error.code != EXECUTION_REVERTED:
                raise TransactionFailed(error.message) from None
            # web3.py recognises custom errors by the `repr` of their bytes.
            output = bytes.fromhex(error.data[2:])
            raise TransactionFailed(_revert_message(output) or repr(output)) from None
        return answer


def _revert_message(output: bytes) -> str | None:
    """Return the message of `require` or `revert`, or None; web3.py decodes panics itself."""
    return reason_of(output) if output.startswith(_ERROR_SELECTOR) else None


def _make_keys(count: int, phrase: str | None, path: str | None) -> list[AccountKey]:
    if phrase is not None:
        return derive_keys(phrase, count, path or _PATH)
    return [AccountKey(number.to_bytes(32)) for number in range(1, count + 1)]


def _to_hex(data: bytes) -> str:
    return "0x" + data.hex()


def _block_parameter(block: int | str) -> str:
    return hex(block) if isinstance(block, int) else block
