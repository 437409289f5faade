"""The ledger `evm`, as the development chain runs it: with changes by hand, and with those who speak for others."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import copy
from typing import Any, NamedTuple

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Execution, StateReader, StateWriter, Terms, Transaction
from raclette.chain.state import Changes as Entries
from raclette.chain.state import StateJournal
from raclette.dev.blobs import BLOBS_MAX, without_blobs
from raclette.dev.console import CONSOLE
from raclette.dev.impersonation import read_stamped
from raclette.ledgers.evm.admission import blob_gas
from raclette.ledgers.evm.asked import HISTORY_ADDRESS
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
from raclette.ledgers.evm.records import read_account
from raclette.ledgers.evm.schedule import prices_of
from raclette.ledgers.evm.supposed import SupposedContext
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256


class MachineAtHand:
    """Makes the best one as soon as somebody has called `best_machine`, which may take seconds for the first time;
    until then the plain one, whose answers are the same."""

    def __call__(self, fork: Fork, environment: Environment, reader: Reader) -> Machine:
        return self._best(fork, environment, reader)

    @property
    def is_quick(self) -> bool:
        """Is it the compiled one already?"""
        return self._best.is_quick

    @property
    def _best(self) -> MachineFactory:
        return best_machine() if best_machine.cache_info().currsize else machine_called("plain")

    def flaw(self, message: Message, fork: Fork) -> Refusal | None:
        """As the machine finds it, which prepares the transaction then."""
        return self._best.flaw(message, fork)


class ByHand(NamedTuple):
    """What was changed by hand after a block and before the next: the state, and that one's base fee. `parts` counts
    the rows in the database beside the first (`records`)."""

    entries: Entries
    fee: int | None = None
    parts: int = 0


_NOTHING = ByHand({})


class DevLedger(Evm):
    """Raises ConfigError where genesis asks for what there is not."""

    blobs_per_block = BLOBS_MAX

    def __init__(self, genesis: Genesis) -> None:
        # Contracts that have one address on every chain come with transactions that name none.
        rules: Mapping[str, Any] = {**genesis.ledger_parameters, "allowUnprotected": True}
        super().__init__(
            genesis.chain_id,
            base_fee=genesis.base_fee,
            gas_limit=genesis.gas_limit,
            parameters=rules,
            machine=MachineAtHand(),
        )
        # Of blocks, also of those that were made when somebody had chosen another limit: see `DevChain.take`.
        self.gas_limit = GAS_LIMIT_MAX
        # By the hash of the block after which it was done.
        self.by_hand: dict[bytes, ByHand] = {}
        # What contracts get for a random number in the block after the one with this hash, if somebody has chosen it.
        self.randoms: dict[bytes, bytes] = {}
        self._gas_limit: int | None = None
        self._usual_gas_max = self.transaction_gas_max
        # This ledger as it was when the chain had another id: transactions of old blocks are signed for that one.
        self._former: list[DevLedger] = []
        # What transactions did, by sender and nonce, until somebody clears it: receipts do not say why one failed.
        self.outcomes: dict[tuple[bytes, int], Result] = {}
        # Has a contract of the newest block called the console?
        self.has_said = False
        # The last question whose contracts have, with its block and state.
        self.asked: tuple[Message, BlockContext, StateReader] | None = None

    def decode(self, raw: bytes) -> Transaction:
        """Those of blocks: signed or stamped."""
        stamped = read_stamped(raw)
        if stamped is None:
            try:
                return super().decode(raw)
            except Refused:
                for former in self._former:
                    with suppress(Refused):
                        return Evm.decode(former, raw)
                raise
        sender, detail = stamped
        message = self.message(sender, detail)._replace(unlocked=True)
        fee = detail.price(self.base_fee)
        return Transaction(raw, keccak256(raw), sender, detail.nonce, fee, detail.gas, (), detail, message)

    def decode_signed(self, raw: bytes) -> Transaction:
        """Those that come from outside. Raises Refused."""
        return super().decode(without_blobs(raw))

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """As on every chain, after what was changed by hand."""
        for key, value in self.by_hand.get(context.parent_hash, _NOTHING).entries.items():
            state.set(key, value)
        execution = super().execute(context, _with_room(transactions), state, strict=strict)
        if not isinstance(context, SupposedContext):
            self.has_said = isinstance(state, StateJournal) and state.has_read(CONSOLE)
        return execution

    def call(self, message: Message, context: BlockContext, state: StateReader) -> Result:
        """As on every chain."""
        result = super().call(message, context, state)
        if isinstance(state, StateJournal) and state.has_read(CONSOLE):
            self.asked = message, context, state
        return result

    def blob_gas_of(self, transactions: Sequence[Transaction]) -> int:
        """See `chain.next_block_fees`."""
        return sum(blob_gas(transaction.prepared) for transaction in transactions)

    def terms_after(self, parent: Header) -> Terms:
        """As EIP-1559 has them, but for a fee by hand."""
        terms = super().terms_after(parent)
        fee = self.by_hand.get(parent.hash, _NOTHING).fee
        terms = terms if fee is None else terms._replace(base_fee=fee)
        return terms if self._gas_limit is None else terms._replace(gas_limit=self._gas_limit)

    def stays_idle(self, head: Header, number: int, timestamp: int) -> bool:
        """Return whether empty blocks after `head`, up to that number and time, keep its fee, gas limit and fork."""
        is_edited = head.hash in self.by_hand or head.hash in self.randoms
        same_fork = self._forks.at(number, timestamp) == self._forks.at(head.number, head.timestamp)
        return not is_edited and same_fork and self.terms_after(head) == (head.base_fee, head.gas_limit)

    def runs_system_code(self, head: Header, state: StateReader) -> bool:
        """Return whether blocks under the fork of `head` begin by executing a contract (EIP-2935) of `state`."""
        is_called = self._forks.at(head.number, head.timestamp) >= Fork.PRAGUE
        return is_called and read_account(state, HISTORY_ADDRESS).code_hash != EMPTY_CODE_HASH

    @property
    def chosen_gas_limit(self) -> int | None:
        """Gas limit of all blocks from now on; None: as genesis has it."""
        return self._gas_limit

    def choose_chain_id(self, chain_id: int) -> None:
        """From now on, for transactions and contracts."""
        self._former.append(copy(self))
        self.chain_id = chain_id

    def choose_gas_limit(self, gas_limit: int | None) -> None:
        """Set the gas limit of all blocks from now on. None: as genesis has it."""
        self._gas_limit = gas_limit
        if gas_limit is None:
            self.transaction_gas_max = self._usual_gas_max
            return
        self.transaction_gas_max = min(gas_limit, prices_of(self.begins[-1].fork).gas_per_transaction or gas_limit)

    def environment(self, context: BlockContext) -> Environment:
        """As on every chain, but for a random number by hand."""
        environment, chosen = super().environment(context), self.randoms.get(context.parent_hash)
        is_asked = isinstance(context, SupposedContext) and context.chosen is not None
        return environment if chosen is None or is_asked else environment._replace(random=chosen)

    def changed(self, state: StateReader, block_hash: bytes) -> StateJournal:
        """The state after a block, with what was changed by hand."""
        changed = self.journal(state)
        for key, value in self.by_hand.get(block_hash, _NOTHING).entries.items():
            changed.set(key, value)
        return changed

    def journal(self, state: StateReader) -> StateJournal:
        """Changes over a state."""
        return StateJournal(state)

    def machine(self, context: BlockContext, state: StateReader) -> Machine:
        """One that leaves a note of what each transaction did, unless somebody only asks."""
        machine = super().machine(context, state)
        return machine if isinstance(context, SupposedContext) else _Noting(machine, self.outcomes)


def _with_room(transactions: Iterable[Transaction]) -> Iterator[Transaction]:
    """Those before the first whose blobs no longer fit into the block."""
    room = BLOBS_MAX
    for transaction in transactions:
        room -= len(transaction.prepared.blobs or ())
        if room < 0:
            return
        yield transaction


class _Noting:
    """A machine with a notebook. Implements `raclette.ledgers.evm.contract.Machine`."""

    def __init__(self, machine: Machine, outcomes: dict[tuple[bytes, int], Result]) -> None:
        self._machine, self._outcomes = machine, outcomes
        self.system_call, self.credit = machine.system_call, machine.credit

    def transact(self, message: Message) -> Result | Refusal:
        outcome = self._machine.transact(message)
        if isinstance(outcome, Result) and not message.free:
            self._outcomes[message.sender, message.nonce] = outcome
        return outcome

    def changes(self) -> Changes:
        return self._machine.changes()
