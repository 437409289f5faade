"""Test-only RPC methods that edit accounts and dump or load the state.

`rpc_table` registers them. The handlers' docstrings appear in the RPC reference.
"""

from typing import Any

from raclette.dev.backend import DevBackend
from raclette.dev.chain import DevChain
from raclette.dev.method_prefixes import register_prefixed
from raclette.dev.parameter_types import ANYTHING, NONCE, NUMBER
from raclette.dev.state_files import dump, load
from raclette.dev.tokens import set_allowance, set_token_balance
from raclette.ledgers.evm.records import read_account
from raclette.primitives.errors import Misuse
from raclette.rpc.errors import invalid_parameters
from raclette.rpc.parameter_types import ADDRESS, DATA
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter


class Editing:
    """Handlers of account edits, which apply at once and become part of the next block."""

    def __init__(self, backend: DevBackend) -> None:
        self._backend = backend

    @property
    def _dev(self) -> DevChain:
        return self._backend.dev

    def set_balance(self, _: Context, address: bytes, balance: int) -> None:
        """Set the balance in wei."""
        self._dev.edit(address, balance=balance)

    def add_balance(self, _: Context, address: bytes, amount: int) -> None:
        """Add wei to the balance."""
        self._dev.edit(address, balance=read_account(self._dev.state, address).balance + amount)

    def set_nonce(self, _: Context, address: bytes, nonce: int) -> None:
        """Set the account's next nonce."""
        self._dev.edit(address, nonce=nonce)

    def set_code(self, _: Context, address: bytes, code: bytes) -> None:
        """Set the account's code."""
        self._dev.edit(address, code=code)

    def set_storage(self, _: Context, address: bytes, slot: int, word: int) -> bool:
        """Set one storage word."""
        self._dev.edit(address, storage={slot: word})
        return True

    def set_token_balance(self, _: Context, owner: bytes, token: bytes, amount: int) -> None:
        """Set an ERC-20 balance."""
        set_token_balance(self._dev, self._backend.view.next_context(), token, owner, amount)

    def set_allowance(self, _: Context, owner: bytes, spender: bytes, token: bytes, amount: int) -> None:
        """Set an ERC-20 allowance."""
        set_allowance(self._dev, self._backend.view.next_context(), token, owner, spender, amount)

    def dump_state(self, _: Context, _options: Any) -> str:
        """Return all accounts with code and storage, compressed, for `anvil_loadState`."""
        return hex_data(dump(self._dev))

    def load_state(self, _: Context, packed: bytes) -> bool:
        """Replace the accounts that the dump contains; others stay."""
        try:
            load(packed, self._dev)
        except Misuse as error:
            raise invalid_parameters(f"invalid argument 0: {error}") from None
        return True

    def register(self, table: MethodTable) -> None:
        """Add these methods to the table, each as `TOOL_name` for every tool that is listed."""

        def add(tools: str, name: str, handler: Any, *parameters: Parameter, returns: str = "null") -> None:
            register_prefixed(table, tools, name, handler, *parameters, returns=returns)

        address, amount = Parameter("address", ADDRESS), Parameter("amount", NUMBER)
        nonce, code = Parameter("nonce", NONCE), Parameter("code", DATA)
        slot, word = Parameter("slot", NUMBER), Parameter("word", NUMBER)
        owner, spender, token = (Parameter(name, ADDRESS) for name in ("owner", "spender", "token"))
        both = "anvil hardhat"
        add(both, "setBalance", self.set_balance, address, amount)
        add("anvil", "addBalance", self.add_balance, address, amount)
        add(both, "setNonce", self.set_nonce, address, nonce)
        add(both, "setCode", self.set_code, address, code)
        add(both, "setStorageAt", self.set_storage, address, slot, word, returns="true")
        # Ganache's names for the same edits.
        add("evm", "setAccountBalance", self.set_balance, address, amount)
        add("evm", "setAccountNonce", self.set_nonce, address, nonce)
        add("evm", "setAccountCode", self.set_code, address, code)
        add("evm", "setAccountStorageAt", self.set_storage, address, slot, word, returns="true")
        add(both, "dealERC20", self.set_token_balance, owner, token, amount)
        add("anvil", "setERC20Allowance", self.set_allowance, owner, spender, token, amount)
        add(both, "dumpState", self.dump_state, Parameter("options", ANYTHING, None), returns="data")
        add(both, "loadState", self.load_state, Parameter("state", DATA), returns="true")
