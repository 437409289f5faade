"""Test-only RPC methods that sign and send for the development accounts and for impersonated ones.

The chain has the private keys of its development accounts. It has no key for an *impersonated* account, so `stamp`
encodes such a transaction with the sender's address in place of a signature.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Any

from raclette.chain.impersonation import stamp
from raclette.chain.ledger import Transaction
from raclette.chain.transaction import ACCESS_LIST, DYNAMIC_FEE, LEGACY, SET_CODE, sign_transaction
from raclette.dev.backend import DevBackend
from raclette.dev.method_prefixes import register_prefixed
from raclette.dev.parameter_types import ANYTHING
from raclette.dev.typed_data import encode_typed
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.rpc.errors import refusal, server_error
from raclette.rpc.methods.fees import fees_with_defaults
from raclette.rpc.parameter_types import ADDRESS, BOOLEAN, CALL, DATA
from raclette.rpc.render import hex_data, transaction_json
from raclette.rpc.table import Context, MethodTable, Parameter, Reads


class Signing:
    """Handlers of the signing methods, with the development accounts' keys."""

    def __init__(self, backend: DevBackend, keys: Iterable[AccountKey]) -> None:
        self._backend = backend
        self._keys = {key.address: key for key in keys}

    def accounts(self, _: Context) -> list[str]:
        """List the accounts with keys and the impersonated ones."""
        return [*map(hex_data, self._keys), *map(hex_data, sorted(self._backend.impersonated - self._keys.keys()))]

    async def send(self, context: Context, fields: dict[str, Any]) -> str:
        """Send a transaction for an account of `eth_accounts`. Omitted nonce, gas and fees are filled in."""
        self._check_sender(fields)
        return await self.send_unsigned(context, fields)

    async def send_unsigned(self, context: Context, fields: dict[str, Any]) -> str:
        """Send a transaction for any account, with or without its key."""
        try:
            # On a forked chain, building may need remote state, which `run_fetching` fetches before it tries again.
            transaction = await self._backend.run_fetching(lambda: self._build_transaction(context, fields))
            return hex_data(await self._backend.submit_decoded(transaction))
        except Refused as refused:
            raise refusal(refused) from None

    def sign_only(self, context: Context, fields: dict[str, Any]) -> dict[str, Any]:
        """Sign a transaction without sending it; return its bytes (`raw`) and fields (`tx`)."""
        self._check_sender(fields)
        try:
            transaction = self._build_transaction(context, fields)
        except Refused as refused:
            raise refusal(refused) from None
        return {"raw": hex_data(transaction.raw), "tx": transaction_json(transaction)}

    def _build_transaction(self, context: Context, fields: dict[str, Any]) -> Transaction:
        """Build a signed or impersonated transaction. Raises RpcError, Refused."""
        view, ledger = context.view, self._backend.dev.ledger
        sender, chain_id = fields.get("from") or next(iter(self._keys)), view.chain_id
        if fields.get("chainId", chain_id) != chain_id:
            raise server_error(f"chainId does not match node's (have={fields['chainId']}, want={chain_id})")
        tip, max_fee = fees_with_defaults(view, fields)
        value, gas = fields.get("value", 0), fields.get("gas")
        to, data, access_list = fields.get("to"), fields.get("input", b""), fields.get("accessList", ())
        if gas is None:
            # Default to the most gas that is allowed and affordable; unused gas is refunded.
            spendable = ledger.query("balance", [sender], self._backend.dev.state) - value
            affordable_gas = (
                min(ledger.transaction_gas_max, spendable // max_fee) if max_fee else ledger.transaction_gas_max
            )
            gas = max(affordable_gas, ledger.gas_for(to, data, access_list))  # at least the intrinsic gas
        nonce = fields.get("nonce", view.next_nonce(sender))
        common = {"chain_id": chain_id, "nonce": nonce, "to": to, "value": value, "data": data, "gas": gas}
        common |= {"max_fee": max_fee, "access_list": access_list}
        key = self._keys.get(sender)
        if key is None:
            return ledger.decode(stamp(sender, **common, max_priority_fee=tip))
        if "gasPrice" in fields:
            return ledger.decode(sign_transaction(key, **common, kind=ACCESS_LIST if access_list else LEGACY))
        authorizations = fields.get("authorizationList", ())
        kind = SET_CODE if authorizations else DYNAMIC_FEE
        return ledger.decode(
            sign_transaction(key, **common, max_priority_fee=tip, authorizations=authorizations, kind=kind)
        )

    def _check_sender(self, fields: dict[str, Any]) -> None:
        """Raise RpcError if the sender neither has a key here nor is impersonated."""
        sender, backend = fields.get("from"), self._backend
        if sender and not backend.impersonates_all and sender not in backend.impersonated | self._keys.keys():
            who = checksum_address(sender)
            raise server_error(f"unknown account {who}: this chain lacks its key; use anvil_impersonateAccount")

    def sign(self, _: Context, address: bytes, message: bytes) -> str:
        """Sign a message for an account of `eth_accounts`, as wallets do (EIP-191): 65 bytes."""
        return self._sign(address, b"\x19Ethereum Signed Message:\n" + str(len(message)).encode() + message)

    def sign_personal(self, context: Context, message: bytes, address: bytes, _: Any) -> str:
        """Sign as `eth_sign` does; the password is ignored."""
        return self.sign(context, address, message)

    async def sign_typed(self, _: Context, address: bytes, typed: Any) -> str:
        """Sign a structure, such as a permit (EIP-712): 65 bytes."""
        # The first import of eth_account takes seconds.
        return self._sign(address, await asyncio.to_thread(encode_typed, typed))

    def _sign(self, address: bytes, text: bytes) -> str:
        key = self._keys.get(address)
        if key is None:
            raise server_error(f"unknown account {checksum_address(address)}: this chain lacks its key")
        signature = key.sign_compact(keccak256(text))
        # r and s, then v, which is 27 plus the recovery id.
        return hex_data(signature[:64] + bytes((27 + signature[64],)))

    def impersonate(self, _: Context, address: bytes) -> None:
        """Let `eth_sendTransaction` send for this account or contract without its key."""
        self._backend.impersonated.add(address)

    def stop_impersonating(self, _: Context, address: bytes) -> None:
        """Stop impersonating the account."""
        self._backend.impersonated.discard(address)

    def impersonate_all(self, _: Context, wanted: bool) -> None:
        """Turn impersonation of all accounts on or off."""
        self._backend.impersonates_all = wanted

    def register(self, table: MethodTable) -> None:
        """Add these methods."""
        address, message = Parameter("address", ADDRESS), Parameter("message", DATA)
        add: Callable[..., Any] = table.add
        add("eth_accounts", Reads.NODE, returns="array of addresses")(self.accounts)
        add("eth_sendTransaction", Reads.NODE, Parameter("transaction", CALL), returns="hash")(self.send)
        add("eth_sendUnsignedTransaction", Reads.NODE, Parameter("transaction", CALL), returns="hash")(
            self.send_unsigned
        )
        add("eth_signTransaction", Reads.NODE, Parameter("transaction", CALL), returns="object")(self.sign_only)
        add("eth_sign", Reads.NODE, address, message, returns="data")(self.sign)
        password = Parameter("password", ANYTHING, None)
        add("personal_sign", Reads.NODE, message, address, password, returns="data")(self.sign_personal)
        for name in ("eth_signTypedData", "eth_signTypedData_v3", "eth_signTypedData_v4"):
            add(name, Reads.NODE, address, Parameter("typed", ANYTHING), returns="data")(self.sign_typed)
        prefixes, wanted = "anvil hardhat", Parameter("wanted", BOOLEAN)
        register_prefixed(table, prefixes, "impersonateAccount", self.impersonate, address)
        register_prefixed(table, prefixes, "stopImpersonatingAccount", self.stop_impersonating, address)
        # Ganache's names. Brownie uses the first for any chain that it has not started itself.
        add("evm_unlockUnknownAccount", Reads.NODE, address, returns="null")(self.impersonate)
        add("evm_lockUnknownAccount", Reads.NODE, address, returns="null")(self.stop_impersonating)
        register_prefixed(table, prefixes, "autoImpersonateAccount", self.impersonate_all, wanted)
