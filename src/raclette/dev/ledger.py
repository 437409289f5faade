"""The development chain's EVM ledger, with direct state edits and impersonated senders.

A ledger decodes and executes transactions. `DevChain`, a local chain for contract tests like Anvil or Hardhat, needs
one that lets a test break the rules:

- A *direct edit* changes the state without a transaction. Existing blocks cannot change, so it is filed under the
  head's hash and applied at the start of the next block. Until then, `with_edits` shows it to readers.
- An *impersonated* ("stamped") transaction has its sender's address in place of a signature.
- A test can choose the base fee, gas limit, chain id and PREVRANDAO (the block's random value).
- Contracts print by calling the address `CONSOLE` (Hardhat's `console.log`). The ledger only notes that this account
  was read, so that its callers know when to collect the output.

A *machine* is an EVM interpreter: "plain" Python, or the faster native one. In a `Transaction`, `detail` has the
decoded Ethereum fields, and `prepared` the `Message` for the machine. A `SimulatedContext` marks an execution that only
answers a request, such as `eth_call`.
"""

from collections import OrderedDict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from copy import copy
from functools import cache
from typing import Any, ClassVar, NamedTuple

from raclette.chain.genesis import Genesis, quantity
from raclette.chain.header import Header
from raclette.chain.impersonation import read_stamped
from raclette.chain.ledger import BlockContext, Execution, GasTerms, StateReader, StateWriter, Transaction
from raclette.chain.state import Changes as Entries
from raclette.chain.state import StateJournal
from raclette.chain.transaction import EthereumTransaction
from raclette.dev.blobs import BLOBS_MAX, without_blobs
from raclette.dev.console import CONSOLE
from raclette.ledgers.evm.admission import blob_gas, flaw
from raclette.ledgers.evm.block_hashes import HISTORY_ADDRESS
from raclette.ledgers.evm.contract import (
    EMPTY_CODE_HASH,
    Changes,
    Environment,
    Machine,
    Message,
    Reader,
    Refusal,
    Result,
)
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.ledger import GAS_LIMIT_MAX, Evm, best_machine
from raclette.ledgers.evm.machines import MachineFactory, machine_called
from raclette.ledgers.evm.overrides import SimulatedContext
from raclette.ledgers.evm.records import read_account
from raclette.ledgers.evm.schedule import prices_of
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256

# Decoded transactions that are kept: more than most tests send between a snapshot and its revert.
DECODED_MAX = 64


@cache
def load_cached_machine() -> bool:
    """Load the native EVM if it is compiled already, and return whether it is. Only the first call checks."""
    from raclette.ledgers.evm.native.machine import is_compiled

    if compiled := is_compiled():
        best_machine()  # loads the EVM and caches it
    return compiled


class LazyMachineFactory:
    """Makes Python EVMs until `best_machine` has loaded the native EVM, which may take seconds.

    `code_max` is a custom limit on contract size in bytes, or 0. With such a limit the Python EVM is always used,
    because the native one has Ethereum's limits compiled in.
    """

    # Whether the first use loads the native EVM, if that is compiled already. `raclette dev` sets it while it runs.
    loads_on_use: ClassVar[bool] = False

    def __init__(self, code_max: int = 0) -> None:
        self._code_max = code_max

    def __call__(self, fork: Fork, environment: Environment, reader: Reader) -> Machine:
        return self._current_factory(fork, environment, reader)

    @property
    def is_quick(self) -> bool:
        """Whether the native EVM is in use."""
        return self._current_factory.is_quick

    @property
    def _current_factory(self) -> MachineFactory:
        if self.loads_on_use:
            load_cached_machine()
        # `best_machine` is cached, so a filled cache means that it has finished loading.
        is_loaded = best_machine.cache_info().currsize > 0
        return best_machine() if is_loaded and not self._code_max else machine_called("plain")

    def flaw(self, message: Message, fork: Fork) -> Refusal | None:
        """Return why the message is invalid in any state, or None. The machine also prepares it for execution."""
        return flaw(message, fork, self._code_max) if self._code_max else self._current_factory.flaw(message, fork)


class Edits(NamedTuple):
    """All direct edits that were made while one block was the head."""

    entries: Entries  # state key -> new value
    fee: int | None = None  # the next block's base fee, if it was chosen
    parts: int = 0  # how many database rows were appended to the first to store these edits; see `dev.records`


_NO_EDITS = Edits({})


class DevLedger(Evm):
    """The `evm` ledger with development features. Raises ConfigError for an unsupported genesis.

    From `Evm` it uses `message`, which builds a `Message`, and the schedule of hard forks: `begins` lists them oldest
    first, and `_forks.at` gives a block's. `DevChain` and `dev.records` write `edits` and `randoms`. Its gas limits:

    - `gas_limit` (inherited): decoding refuses a signed transaction above it.
    - `transaction_gas_max` (inherited): the most for one transaction, which bounds gas estimates.
    - `_gas_limit`: the limit of future blocks if a test has chosen one, else None.
    - `_gas_cap`: the oldest fork's limit per transaction, or None. A signed transaction runs with at most this.
    """

    blobs_per_block = BLOBS_MAX

    def __init__(self, genesis: Genesis) -> None:
        # Allow signatures without a chain id, which deploy a contract at the same address on every chain.
        rules: dict[str, Any] = {**genesis.ledger_parameters, "allowUnprotected": True}
        self.code_max = quantity(rules.pop("codeSizeLimit", 0), "codeSizeLimit")
        super().__init__(
            genesis.chain_id,
            base_fee=genesis.base_fee,
            gas_limit=genesis.gas_limit,
            parameters=rules,
            machine=LazyMachineFactory(self.code_max),
        )
        # Old blocks may have had any limit, so the ledger accepts the maximum. `DevChain.add_transaction` enforces the
        # current limit.
        self.gas_limit = GAS_LIMIT_MAX
        # Direct edits, by the hash of the block after which they were made.
        self.edits: dict[bytes, Edits] = {}
        # PREVRANDAO values that were set, by parent hash.
        self.randoms: dict[bytes, bytes] = {}
        self._gas_limit: int | None = None
        self._default_gas_max = self.transaction_gas_max  # restored when the chosen gas limit is cleared
        self._gas_cap = prices_of(self.begins[0].fork).gas_per_transaction
        # A copy of this ledger for each earlier chain id, to decode the transactions that were signed for that id.
        self._former_ledgers: list[DevLedger] = []
        # Results by (sender, nonce), since receipts lack a failure's reason. `DevChain` clears it before each block.
        self.outcomes: dict[tuple[bytes, int], Result] = {}
        # True if a contract of the newest block called the console.
        self.used_console = False
        # The last read-only call that called the console, with its context and state. `info_methods` resets it.
        self.console_call: tuple[Message, BlockContext, StateReader] | None = None
        # A cache by raw bytes, oldest first: a transaction is decoded again for its receipt, its block and its revert.
        self._decoded: OrderedDict[bytes, Transaction] = OrderedDict()

    def decode(self, raw: bytes) -> Transaction:
        """Decode a transaction of a block, signed or impersonated."""
        transaction = self._decoded.get(raw)
        if transaction is None:
            transaction = self._decoded[raw] = self._decode(raw)
            if len(self._decoded) > DECODED_MAX:
                self._decoded.popitem(last=False)
        return transaction

    def _decode(self, raw: bytes) -> Transaction:
        stamped = read_stamped(raw)  # None for a signed transaction
        if stamped is None:
            try:
                return super().decode(raw)
            except Refused:
                for former in self._former_ledgers:
                    with suppress(Refused):
                        return Evm.decode(former, raw)  # not `former.decode`, which would repeat this search
                raise
        sender, detail = stamped
        message = self.message(sender, detail)._replace(unlocked=True)  # the sender may then be a contract
        fee = detail.price(self.base_fee)
        return Transaction(raw, keccak256(raw), sender, detail.nonce, fee, detail.gas, detail=detail, prepared=message)

    def _signed_message(self, sender: bytes, detail: EthereumTransaction) -> Message:
        """Build the message of a signed transaction, with at most the gas that the fork allows (EIP-7825).

        `DevChain.add_transaction` decides which transactions may ask for more gas than that.
        """
        message, cap = self.message(sender, detail), self._gas_cap
        return message if cap is None or message.gas <= cap else message._replace(gas=cap)

    def decode_signed(self, raw: bytes) -> Transaction:
        """Decode a client's signed transaction, dropping any blob sidecar. Raises Refused."""
        return super().decode(without_blobs(raw))

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Apply the edits, then execute the block. An invalid transaction raises if `strict`, else is left out."""
        for key, value in self.edits.get(context.parent_hash, _NO_EDITS).entries.items():
            state.set(key, value)
        execution = super().execute(context, _within_blob_limit(transactions), state, strict=strict)
        if not isinstance(context, SimulatedContext):
            self.used_console = isinstance(state, StateJournal) and state.has_read(CONSOLE)
        return execution

    def call(self, message: Message, context: BlockContext, state: StateReader) -> Result:
        """Execute a read-only call and remember it if it used the console."""
        result = super().call(message, context, state)
        if isinstance(state, StateJournal) and state.has_read(CONSOLE):
            self.console_call = message, context, state
        return result

    def call_if_brief(self, message: Message, context: BlockContext, state: StateReader) -> Result | None:
        """Execute a call in the event loop if the native EVM is in use. None tells the caller to use a thread.

        Blocking the loop with a long call is acceptable here, because no consensus protocol runs in that loop.
        """
        return self.call(message, context, state) if self.is_quick else None

    def blob_gas_of(self, transactions: Sequence[Transaction]) -> int:
        """Return the total blob gas of the transactions."""
        return sum(blob_gas(transaction.prepared) for transaction in transactions)

    def terms_after(self, parent: Header) -> GasTerms:
        """Return the next base fee and gas limit: EIP-1559's unless they were set."""
        terms = super().terms_after(parent)
        fee = self.edits.get(parent.hash, _NO_EDITS).fee
        terms = terms if fee is None else terms._replace(base_fee=fee)
        return terms if self._gas_limit is None else terms._replace(gas_limit=self._gas_limit)

    def stays_idle(self, head: Header, number: int, timestamp: int) -> bool:
        """Return whether empty blocks after `head`, up to that number and time, keep its fee, gas limit and fork."""
        is_edited = head.hash in self.edits or head.hash in self.randoms
        same_fork = self._forks.at(number, timestamp) == self._forks.at(head.number, head.timestamp)
        return not is_edited and same_fork and self.terms_after(head) == (head.base_fee, head.gas_limit)

    def runs_system_code(self, head: Header, state: StateReader) -> bool:
        """Return whether blocks under the fork of `head` call the block-hash contract (EIP-2935), and it has code."""
        is_called = self._forks.at(head.number, head.timestamp) >= Fork.PRAGUE
        return is_called and read_account(state, HISTORY_ADDRESS).code_hash != EMPTY_CODE_HASH

    @property
    def chosen_gas_limit(self) -> int | None:
        """Gas limit of all blocks from now on; None means the limit of genesis."""
        return self._gas_limit

    def choose_chain_id(self, chain_id: int) -> None:
        """Set the chain id for future transactions and contracts."""
        self._former_ledgers.append(copy(self))
        self.chain_id = chain_id

    def choose_gas_limit(self, gas_limit: int | None) -> None:
        """Set the gas limit of all blocks from now on. None means the limit of genesis."""
        self._gas_limit = gas_limit
        if gas_limit is None:
            self.transaction_gas_max = self._default_gas_max
            return
        # A transaction may fill a block, unless the last scheduled fork has a lower limit.
        self.transaction_gas_max = min(gas_limit, prices_of(self.begins[-1].fork).gas_per_transaction or gas_limit)

    def environment(self, context: BlockContext) -> Environment:
        """Return the block environment, with PREVRANDAO if it was set."""
        environment = super().environment(context)
        prevrandao = self.randoms.get(context.parent_hash)
        # `chosen` is the PREVRANDAO of a request's block overrides, which takes precedence.
        request_sets_random = isinstance(context, SimulatedContext) and context.chosen is not None
        return environment if prevrandao is None or request_sets_random else environment._replace(random=prevrandao)

    def with_edits(self, state: StateReader, block_hash: bytes) -> StateJournal:
        """Return the state after a block with its direct edits applied."""
        edited = self.journal(state)
        for key, value in self.edits.get(block_hash, _NO_EDITS).entries.items():
            edited.set(key, value)
        return edited

    def journal(self, state: StateReader) -> StateJournal:
        """Return a writable overlay on the state."""
        return StateJournal(state)

    def machine(self, context: BlockContext, state: StateReader) -> Machine:
        """Return a machine that records results in `outcomes`, except for read-only calls."""
        machine = super().machine(context, state)
        return machine if isinstance(context, SimulatedContext) else _RecordingMachine(machine, self.outcomes)


def _within_blob_limit(transactions: Iterable[Transaction]) -> Iterator[Transaction]:
    """Yield transactions until one exceeds the block's blob limit."""
    blobs_left = BLOBS_MAX
    for transaction in transactions:
        blobs_left -= len(transaction.prepared.blobs or ())
        if blobs_left < 0:
            return
        yield transaction


class _RecordingMachine:
    """A `raclette.ledgers.evm.contract.Machine` that records each transaction's result."""

    def __init__(self, machine: Machine, outcomes: dict[tuple[bytes, int], Result]) -> None:
        self._machine, self._outcomes = machine, outcomes  # `outcomes` is the ledger's own dictionary
        self.system_call, self.credit = machine.system_call, machine.credit

    def transact(self, message: Message) -> Result | Refusal:
        outcome = self._machine.transact(message)
        if isinstance(outcome, Result) and not message.free:  # a free message is a read-only call
            self._outcomes[message.sender, message.nonce] = outcome
        return outcome

    def changes(self) -> Changes:
        return self._machine.changes()
