"""The `evm` ledger: a chain's application with Ethereum's accounts and smart contracts.

It extends `bank`, the ledger with payments only. The node takes a transaction through three steps:

1. `decode` makes the checks that need no state.
2. `check_next` and `admit` decide whether it may wait in the mempool.
3. `execute` runs it on a *machine*, an EVM interpreter for one block, which buffers its changes to the state.

The machines `native` (compiled) and `plain` (Python) give equal results. They apply the block's *fork*, one of
Ethereum's rule sets; a newer fork compares greater. The ledger adds to Ethereum:

- two services at reserved addresses, which run outside the EVM: the *directory* of account names and public keys, and
  the *roll* of validators ("validator registry" in messages). The class `Registry` writes to both;
- state entries for the newest fork begun (`FORK_KEY`) and for destroyed money (`BURNT_KEY`), which audits need;
- the optional *sample market*: two tokens and an exchange, deployed in genesis.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Any

from raclette.chain.address_index import CREATED, MET, Mention
from raclette.chain.dict_state import DictState
from raclette.chain.genesis import GAS_LIMIT_DEFAULT, GAS_LIMIT_MIN, owners_of, quantity
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Execution, GasTerms, Standing, StateReader, StateWriter, Transaction
from raclette.chain.receipt import CREATE, CREATE2, Receipt
from raclette.chain.storage_keys import code_key, slot_key
from raclette.chain.transaction import BLOB, AccessList, EthereumTransaction, decode_authored
from raclette.chain.validator_registry import GAS_PER_ENTRY, ROLL_ADDRESS, genesis_roll, parse_entry
from raclette.ledgers.bank import directory
from raclette.ledgers.bank.account import decode_account as decode_balance
from raclette.ledgers.bank.bank import FREE_GAS, SUPPLY_WEI_MAX, Bank
from raclette.ledgers.bank.registry import Registry
from raclette.ledgers.evm import market
from raclette.ledgers.evm.addresses import created_address, delegate_of
from raclette.ledgers.evm.admission import explain, flaw, floor_gas, intrinsic_gas
from raclette.ledgers.evm.block_hashes import record_parent
from raclette.ledgers.evm.contract import (
    EMPTY_CODE_HASH,
    AccountRecord,
    Changes,
    Environment,
    Machine,
    Message,
    Result,
)
from raclette.ledgers.evm.deploy_permission import restrict_creations
from raclette.ledgers.evm.envelope import message_of, types_of
from raclette.ledgers.evm.fees import next_base_fee, next_gas_limit
from raclette.ledgers.evm.fork_schedule import Activation, timetable_of
from raclette.ledgers.evm.forks import ASSUMED_FORK, NEWEST, Fork
from raclette.ledgers.evm.machines import MachineFactory, machine_called
from raclette.ledgers.evm.overrides import SimulatedContext
from raclette.ledgers.evm.records import (
    BURNT_KEY,
    FORK_KEY,
    encode_account,
    read_account,
    read_code,
    write_changes,
)
from raclette.ledgers.evm.schedule import prices_of
from raclette.ledgers.evm.simulated_calls import BlockReader, SimulatedCalls
from raclette.ledgers.evm.tokens import token_mentions
from raclette.ledgers.permissions import PERMISSIONS, enforces_permissions, first_permissions
from raclette.primitives import rlp
from raclette.primitives.errors import CodeUnavailable, ConfigError, DecodeError, InvalidBlock, Refused
from raclette.primitives.frozen_unicode import is_printable
from raclette.primitives.hashing import HASH_BYTES, keccak256
from raclette.primitives.keys import checksum_address
from raclette.primitives.rlp import int_to_bytes
from raclette.primitives.spelling import did_you_mean, parse_hex

# Highest gas limit of a block. More gas could pay for more EVM memory than the compiled interpreter reserves
# (`native.memory_pool`).
GAS_LIMIT_MAX = 1_000_000_000
# Highest gas limit of a chain that starts before Shanghai. It is lower because, before EIP-2929, a block of cheap
# opcodes could take minutes, and before EIP-3860 init code had no size limit.
OLD_GAS_LIMIT_MAX = 100_000_000
# A proposer stops filling a block once it has skipped this many transactions that exceed the remaining gas.
PASSED_OVER_MAX = 32
_PARAMETERS = (
    "allowUnprotected",
    "burnBaseFee",
    "fork",
    "forkFields",
    FREE_GAS,
    "market",
    "movingBaseFee",
    PERMISSIONS,
    "rollByStake",
    "targetGasLimit",
)
# The keys of an account in the genesis file's `alloc`.
_ACCOUNT_KEYS = ("balance", "nonce", "code", "storage", "name", "publicKey", "node")
# The number of header fields that each fork after London added.
_ADDED_HEADER_FIELDS = {Fork.SHANGHAI: 1, Fork.CANCUN: 3, Fork.PRAGUE: 1}
# Further keys that an account in `alloc` may have, without effect.
_IGNORED_ACCOUNT_KEYS = ("comment", "privateKey")


@cache
def best_machine() -> MachineFactory:
    """Return the native machine, or the plain one where this computer cannot compile it or lacks address space."""
    native = machine_called("native")
    try:
        from raclette.ledgers.evm.native.machine import kernels
        from raclette.ledgers.evm.native.memory_pool import MachineMemory

        # Try both steps that can fail: compiling the interpreter, and mapping its memory.
        kernels()
        MachineMemory.take().give_back()
    except CodeUnavailable, OSError:
        return machine_called("plain")
    return native


class Evm(SimulatedCalls, Bank):
    """Ledger of accounts and contracts. Implements `Ledger` and `Adaptive` of `raclette.chain.ledger`.

    `Adaptive` is the interface of a ledger whose base fee and gas limit can change from block to block.

    From `Bank` come `chain_id`, `free_gas`, `permission_rules`, `stakes_before` and `_allow_unprotected` (whether a
    signature may omit the chain id). Its `base_fee` is the lowest and its `gas_limit` the highest of any block; a given
    block's values are in its `BlockContext`. From `SimulatedCalls` come the read-only calls, `code_max`, and
    `open_block`, which creates a block's machine. That mixin calls `machine`, `fork_of`, `environment` and `is_quick`.
    """

    name = "evm"
    has_contracts = True
    # Blobs (EIP-4844) are refused while this is 0: their data would have to reach every node.
    blobs_per_block = 0

    def __init__(
        self,
        chain_id: int,
        *,
        base_fee: int = 0,
        gas_limit: int = GAS_LIMIT_DEFAULT,
        parameters: Mapping[str, Any] | None = None,
        machine: MachineFactory | None = None,
    ) -> None:
        """Create the ledger; `machine` chooses the interpreter. Raises ConfigError.

        `parameters` are those of `bank`, and:

        - `fork`: a name, or a schedule of forks (`fork_schedule`); default: Osaka;
        - `forkFields`: headers have the fields of their fork; default: those of London;
        - `movingBaseFee`: the base fee follows EIP-1559; default: it stays `base_fee`;
        - `burnBaseFee`: the base fee is burnt; default: the beneficiary gets it;
        - `targetGasLimit`: the value towards which the gas limit moves; default: `gas_limit`;
        - `market`: number of sample accounts that trade on the sample market; default: no market.
        """
        unread_parameters = dict(parameters or {})  # this class pops its own, and passes the rest to `Bank`
        for key in unread_parameters:
            if key not in _PARAMETERS:
                suggestion = did_you_mean(key, _PARAMETERS)
                raise ConfigError(f"config.ledger.{key} is unknown; {suggestion}accepted: {', '.join(_PARAMETERS)}")
        # `_forks.forks` lists the chain's forks, newest first. `_forks.at` returns the one scheduled for a block.
        self._forks = timetable_of(unread_parameters.pop("fork", ASSUMED_FORK.name))
        self._has_fork_fields = _pop_flag(unread_parameters, "forkFields")
        self._base_fee_moves = _pop_flag(unread_parameters, "movingBaseFee")
        self._burns_base_fee = _pop_flag(unread_parameters, "burnBaseFee")
        # A moving base fee must also fall on an idle chain, which takes empty blocks. The node checks every
        # `idle_seconds` whether one is due (`node.consensus.idle`): each second with a moving fee, else never (0).
        self.idle_seconds = 1 if self._base_fee_moves else 0
        # `quantity` parses an integer of the genesis file and checks its range.
        self._trader_count = quantity(
            unread_parameters.pop("market", 0), "config.ledger.market", high=market.TRADERS_MAX
        )
        newest, oldest = self._forks.forks[0], self._forks.forks[-1]
        gas_limit_max = GAS_LIMIT_MAX if oldest >= Fork.SHANGHAI else OLD_GAS_LIMIT_MAX
        if gas_limit > gas_limit_max:
            raise ConfigError(
                f"gasLimit is {gas_limit}, but a chain that starts with the fork {oldest.name.lower()} "
                f"allows only up to {gas_limit_max}; lower gasLimit"
            )
        target = unread_parameters.pop("targetGasLimit", gas_limit)
        self._target_gas_limit = quantity(target, "config.ledger.targetGasLimit", low=GAS_LIMIT_MIN, high=gas_limit_max)
        # `Bank` gets the lowest base fee and the highest gas limit of any block; `price_at` handles a moving fee.
        lowest_base_fee = 0 if self._base_fee_moves else base_fee
        highest_gas_limit = max(gas_limit, self._target_gas_limit)
        super().__init__(chain_id, base_fee=lowest_base_fee, gas_limit=highest_gas_limit, parameters=unread_parameters)
        if self.free_gas and self._base_fee_moves:  # `Bank` sets `free_gas` from the parameter FREE_GAS
            raise ConfigError(
                f"config.ledger.movingBaseFee raises the fee after full blocks, so it cannot be used with {FREE_GAS}; "
                "remove one of the two"
            )
        lowest_gas_limit = min(gas_limit, self._target_gas_limit)
        # The most gas that a transaction can ask for and still fit into any block of this chain.
        # `gas_per_transaction` is the fork's own cap, or None if it has none.
        self.transaction_gas_max = min(lowest_gas_limit, prices_of(newest).gas_per_transaction or lowest_gas_limit)
        # The transaction types (EIP-2718) that `decode` accepts.
        self._types = [kind for kind in types_of(newest) if kind != BLOB or self.blobs_per_block]
        # The factory of machines. If None, `best_machine` chooses it on first use.
        self._make = machine

    @property
    def begins(self) -> tuple[Activation, ...]:
        """Forks of the chain with their activation points, oldest first."""
        return self._forks.begins

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Build the state from `alloc`, with code and storage. Omits empty accounts (EIP-161). Raises ConfigError."""
        state: dict[bytes, bytes] = {}
        total = 0
        for owner, (address_text, entry) in zip(owners_of(alloc), alloc.items(), strict=True):
            total += _write_genesis_account(owner, entry, f"alloc.{address_text}", state)
            # Enter the account's name and public key into the directory, if the entry has them.
            directory.publish_genesis(owner, entry, f"alloc.{address_text}", state)
        if total > SUPPLY_WEI_MAX:
            raise ConfigError(f"alloc holds more than {SUPPLY_WEI_MAX} wei in total; lower the balances")
        # Add the state entries for the initial validator registry and the initial holders of permissions.
        return self._with_market(state | genesis_roll(alloc) | first_permissions(self.permission_rules, alloc))

    def _with_market(self, state: dict[bytes, bytes]) -> dict[bytes, bytes]:
        """Return the genesis state with the sample market deployed, if the chain has one."""
        if not self._trader_count:
            return state
        writable = DictState(state)
        machine = self._market_machine(writable)
        market.open_market(machine, self._trader_count)
        write_changes(machine.changes(), writable)
        return writable.entries

    def _market_machine(self, state: StateReader) -> Machine:
        """Create a machine to deploy or audit the sample market: the chain's newest fork, in a dummy block."""
        return self._machine(
            self._forks.forks[0],
            BlockContext(number=0, timestamp=0, beneficiary=bytes(20), base_fee=0, gas_limit=GAS_LIMIT_MAX),
            state,
        )

    def decode(self, raw: bytes) -> Transaction:
        """Decode, recover the sender and run the stateless checks. Raises only Refused.

        Accepts what any fork of the chain allows, since old blocks are decoded, too. `gas` is the sender's limit; `fee`
        is the effective price, or the tip if the base fee moves. `detail` holds the decoded Ethereum fields, and
        `prepared` the interpreter's `Message`.
        """
        if raw[:1] == bytes((BLOB,)) and not self.blobs_per_block:
            raise Refused("type-not-supported", "transaction type not supported: this chain has no blobs")
        try:
            hash_, sender, detail = decode_authored(
                raw, self.chain_id, allow_unprotected=self._allow_unprotected, types=self._types
            )
        except DecodeError as error:
            raise Refused(error.reason, str(error)) from None
        message = self._signed_message(sender, detail)
        # Both `flaw` functions give the same verdict, but the interpreter's may also prepare the message for execution.
        # No interpreter is loaded just for that, since this process may never execute a block.
        find_flaw = flaw if self._make is None else self._make.flaw
        flaws = [find_flaw(message, fork) for fork in self._forks.forks]
        # A flaw is a reason code, or None if the fork accepts the message. Refuse only if every fork finds one.
        newest_flaw = flaws[0]
        if newest_flaw is not None and all(flaws):
            raise Refused(newest_flaw, explain(newest_flaw, message, self._forks.forks[0], self.code_max))
        if detail.gas > self.gas_limit:
            raise Refused("gas-limit", f"exceeds block gas limit: gas {detail.gas}, limit {self.gas_limit}")
        # If the base fee moves, `self.base_fee` is 0, and the mempool reprices the transaction with `price_at`.
        fee = min(detail.max_fee, self.base_fee + detail.max_priority_fee)
        return Transaction(
            raw, hash_, sender, detail.nonce, fee, detail.gas, conflicts=(), detail=detail, prepared=message
        )

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """Yield an address index entry for each account that the transaction calls, creates or otherwise involves.

        MET marks an account as involved in the transaction, and CREATED as deployed by it. The receipt's `moves` are
        the internal transfers and creations.
        """
        to = transaction.detail.to
        if to is not None:
            yield Mention(MET, to)
        elif receipt.succeeded:
            yield from _creation_mentions(created_address(transaction.sender, transaction.nonce or 0))
        for kind, sender, receiver, _ in receipt.moves:
            yield Mention(MET, sender)
            if kind in (CREATE, CREATE2):
                yield from _creation_mentions(receiver)
            else:
                yield Mention(MET, receiver)
        for log_index, log in enumerate(receipt.logs):
            yield Mention(MET, log.address)
            yield from token_mentions(log, log_index)

    def message(self, sender: bytes, detail: EthereumTransaction) -> Message:
        """Build a machine's input for a transaction. Raises Refused for an invalid request to directory or roll."""
        # A request to either service costs extra gas, the surcharge. The parsing only validates the request.
        surcharge = 0
        if detail.to == directory.DIRECTORY_ADDRESS:
            directory.parse_registration(detail.data, sender)
            surcharge = directory.GAS_PER_REGISTRATION
        elif detail.to == ROLL_ADDRESS:
            parse_entry(detail.data, self.chain_id, sender)
            surcharge = GAS_PER_ENTRY
        if surcharge and detail.value:
            raise Refused(
                "takes-no-money",
                f"the name directory and the validator registry take no money; send 0 wei, not {detail.value}",
            )
        return message_of(sender, detail, surcharge)

    def _signed_message(self, sender: bytes, detail: EthereumTransaction) -> Message:
        """Build the message of a signed transaction, not of a read-only call. `dev.ledger` overrides this."""
        return self.message(sender, detail)

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Check a transaction for the mempool like `bank`, and reject senders with code (EIP-3607). Raises Refused.

        The `Standing` holds the sender's next nonce and funds, and the transaction's maximum cost.
        """
        standing = super().admit(transaction, state)
        message: Message = transaction.prepared
        # `unlocked` marks a sender that a development chain impersonates, which may even be a contract.
        if message.unlocked:
            return standing
        code_hash = read_account(state, transaction.sender).code_hash
        # An EIP-7702 delegation does not count as code.
        if code_hash != EMPTY_CODE_HASH and delegate_of(read_code(state, code_hash)) is None:
            raise Refused("sender-has-code", f"sender not an eoa: address {checksum_address(transaction.sender)}")
        return standing

    def counts_up(self, transaction: Transaction) -> Iterable[bytes]:
        """Return the signers of the transaction's EIP-7702 authorizations, whose nonces it may raise."""
        message: Message = transaction.prepared
        return [entry.authority for entry in message.authorizations or () if entry.authority is not None]

    @enforces_permissions  # treats a transaction as invalid if its sender lacks a permission that it needs
    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Execute the transactions in order and pay the block reward.

        `strict` is for validating a block: an invalid transaction raises InvalidBlock before anything is written.
        Without it, for building a block, such a transaction is left out and listed in `refused`. One that only exceeds
        the block's remaining gas is skipped without being refused.
        """
        # Shortcut for an empty block. An iterator never equals [], so it is not consumed, and takes the general path.
        if transactions == [] and self._execute_idle(context, state):
            return Execution()
        fork, machine = self.open_block(context, state)  # also records the parent's hash (EIP-2935)
        supported_types = types_of(fork)
        # `registry` buffers this block's changes to directory and roll. With the parameter `rollByStake`, the stakes
        # before the block decide who may enter a full roll.
        registry = Registry(state, self.chain_id, self.stakes_before(state))
        result = Execution()
        skipped_count = 0
        for transaction in transactions:
            is_supported_type = transaction.detail.type in supported_types
            # The outcome is a `Result` if the transaction is valid, even if it reverts; otherwise a reason code.
            outcome = machine.transact(transaction.prepared) if is_supported_type else "type-not-supported"
            if isinstance(outcome, Result):
                result.gas_used += outcome.gas_used
                result.receipts.append(_register_and_build_receipt(transaction, outcome, registry, result.gas_used))
                result.included.append(transaction)
            elif strict:
                raise InvalidBlock(outcome, f"transaction {len(result.included)}, 0x{transaction.hash.hex()}")
            elif outcome != "gas-limit":
                result.refused.append((transaction, outcome))
            else:
                # It exceeds the remaining gas, but a smaller transaction may still fit.
                skipped_count += 1
                if skipped_count == PASSED_OVER_MAX:
                    break
        if context.reward:
            machine.credit(context.beneficiary, context.reward)
        changes = machine.changes()
        # The sum of balances fell by the destroyed money and rose by the minted reward, so add the reward back.
        burnt = _balance_decrease(changes, state) + context.reward  # must precede `write_changes`
        write_changes(changes, state)
        registry.write()
        if fork > self._recorded_fork(state):
            state.set(FORK_KEY, bytes((fork,)))
        if burnt:
            burnt_before = int.from_bytes(state.get(BURNT_KEY) or b"")
            state.set(BURNT_KEY, int_to_bytes(burnt + burnt_before))
        return result

    def _execute_idle(self, context: BlockContext, state: StateWriter) -> bool:
        """Try to execute an empty block without a machine. Return True if done, False if `execute` must do it."""
        fork = self.fork_of(context, state)
        if context.reward or fork > self._recorded_fork(state):
            return False
        # From Prague on, even an empty block stores its parent's hash (EIP-2935). `record_parent` does that directly,
        # or returns False if an interpreter is needed.
        return fork < Fork.PRAGUE or record_parent(context, state)

    def machine(self, context: BlockContext, state: StateReader) -> Machine:
        """Create the interpreter for this block and state."""
        machine = self._machine(self.fork_of(context, state), context, state)
        return restrict_creations(machine, self.permission_rules, state)  # enforces who may deploy contracts

    def on_node_start(self) -> None:
        """Load the interpreter now: compiling it takes seconds, in which a running node would not vote."""
        if self._make is None:
            self._make = best_machine()

    @property
    def is_quick(self) -> bool:
        """Whether the interpreter is compiled; false until it is loaded."""
        return self._make is not None and self._make.is_quick

    def fork_of(self, context: BlockContext, state: StateReader) -> Fork:
        """Return the block's fork. The state records the newest one, so the chain never returns to an older fork.

        Miners' clocks can go back by minutes, and undoing a fork would break the contracts created under it.
        """
        return max(self._forks.at(context.number, context.timestamp), self._recorded_fork(state))

    def _recorded_fork(self, state: StateReader) -> Fork:
        """Return the newest fork that has begun according to the state; the chain's first fork if none is recorded."""
        *later_forks, oldest = self._forks.forks
        record = state.get(FORK_KEY) if later_forks else None  # a chain with one fork never writes this entry
        return oldest if record is None else Fork(record[0])

    def _machine(self, fork: Fork, context: BlockContext, state: StateReader) -> Machine:
        """Create a machine for a given fork. Unlike `machine`, it does not restrict who may deploy contracts."""
        if self._make is None:
            self._make = best_machine()
        return self._make(fork, self.environment(context), BlockReader(state, context.block_hash))

    def environment(self, context: BlockContext) -> Environment:
        """Return the block's values that contracts can read."""
        return Environment(
            context.number,
            context.timestamp,
            context.beneficiary,
            context.gas_limit,
            context.base_fee,
            context.random,
            chain_id=self.chain_id,
            # Without blobs the fee stays at its minimum of 1 wei; only a simulated call can override it.
            blob_base_fee=context.blob_base_fee if isinstance(context, SimulatedContext) else 1,
            burns=self._burns_base_fee,
            code_max=self.code_max,  # a custom limit on a contract's size; 0 for the fork's
        )

    def terms_after(self, parent: Header) -> GasTerms:
        """Return the next block's base fee and gas limit. The base fee moves only from London on."""
        fee_moves = self._base_fee_moves and self._forks.at(parent.number, parent.timestamp) >= Fork.LONDON
        fee = next_base_fee(parent) if fee_moves else parent.base_fee
        return GasTerms(fee, next_gas_limit(parent.gas_limit, self._target_gas_limit))

    def later_fields(self, number: int, timestamp: int) -> int:
        """Return how many header fields the block has beyond London's (`chain.ledger.OptionalMembers`)."""
        fork = self._forks.at(number, timestamp)
        if not self._has_fork_fields:
            return 0
        return sum(count for since, count in _ADDED_HEADER_FIELDS.items() if fork >= since)

    def price_at(self, transaction: Transaction, base_fee: int) -> int:
        """Return the effective gas price at this base fee."""
        price: int = transaction.detail.price(base_fee)
        return price

    def check_next(self, transaction: Transaction, context: BlockContext) -> None:
        """Raise Refused if the next block's gas limit or fork rules out the transaction."""
        detail: EthereumTransaction = transaction.detail
        if detail.gas > context.gas_limit:
            raise Refused("gas-limit", f"exceeds block gas limit: gas {detail.gas}, limit {context.gas_limit}")
        if len(self._forks.forks) > 1:  # on a chain with one fork, `decode` has already made these checks
            fork = self._forks.at(context.number, context.timestamp)
            reason = flaw(transaction.prepared, fork) if detail.type in types_of(fork) else "type-not-supported"
            if reason is not None:
                raise Refused(reason, explain(reason, transaction.prepared, fork))

    def supply(self, entries: Iterable[tuple[bytes, bytes]]) -> int:
        """Return the sum of all balances and of the destroyed money, in wei."""
        total = 0
        for key, value in entries:
            if directory.is_account_key(key):
                total += decode_balance(value)[1]  # the decoded record is (nonce, balance)
            elif key == BURNT_KEY:
                total += int.from_bytes(value)
        return total

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer the queries of `bank`, and "market": supply, holdings and a balance digest per sample token."""
        if path == "market" and not arguments:
            holdings = market.audit(self._market_machine(state), self._trader_count) if self._trader_count else []
            return [token.to_json() for token in holdings]
        return super().query(path, arguments, state)

    @staticmethod
    def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        """Return the gas that a transaction with these fields uses under the newest fork if it runs no code."""
        message = Message(sender=bytes(20), nonce=0, to=to, value=0, data=data, gas=0, access_list=access_list)
        return max(intrinsic_gas(message, NEWEST), floor_gas(message, NEWEST))


def _creation_mentions(contract: bytes) -> tuple[Mention, Mention]:
    return Mention(MET, contract), Mention(CREATED, contract)


def _pop_flag(parameters: dict[str, Any], key: str) -> bool:
    """Remove a boolean parameter and return it. Raises ConfigError."""
    value = parameters.pop(key, False)
    if not isinstance(value, bool):
        raise ConfigError(f"config.ledger.{key} is {value!r}; accepted: true, false")
    return value


def _register_and_build_receipt(
    transaction: Transaction, outcome: Result, registry: Registry, cumulative_gas: int
) -> Receipt:
    """Apply any request to directory or roll, and build the receipt. A failed request still costs its gas."""
    detail: EthereumTransaction = transaction.detail
    succeeded = outcome.succeeded
    if detail.to == directory.DIRECTORY_ADDRESS:
        succeeded = succeeded and registry.register(transaction.sender, detail.data)
    elif detail.to == ROLL_ADDRESS:
        succeeded = succeeded and registry.enroll(transaction.sender, detail.data)
    return Receipt(succeeded, cumulative_gas, detail.type, outcome.logs, outcome.moves)


def _balance_decrease(changes: Changes, state: StateReader) -> int:
    """Return by how much the changes reduce the sum of balances. A deleted account's `account` is None."""
    before = sum(read_account(state, address).balance for address in changes.accounts)
    return before - sum(change.account.balance for change in changes.accounts.values() if change.account is not None)


def _write_genesis_account(owner: bytes, entry: Any, path: str, state: dict[bytes, bytes]) -> int:
    """Write an `alloc` entry to the state and return its balance. `path` names the entry in error messages."""
    if not isinstance(entry, Mapping):
        raise ConfigError(f'{path} is {entry!r}; accepted: an object like {{"balance": "1000"}}')
    for key in entry:
        if key not in _ACCOUNT_KEYS and key not in _IGNORED_ACCOUNT_KEYS:
            suggestion = did_you_mean(key, _ACCOUNT_KEYS)
            raise ConfigError(f"{path}.{key} is unknown; {suggestion}accepted: {', '.join(_ACCOUNT_KEYS)}")
    balance = quantity(entry.get("balance", 0), f"{path}.balance", high=SUPPLY_WEI_MAX)
    code = _parse_bytes(entry.get("code") or "", f"{path}.code")
    storage = {
        _parse_word(slot, f"{path}.storage"): _parse_word(value, f"{path}.storage.{slot}")
        for slot, value in (entry.get("storage") or {}).items()
    }
    # A contract's nonce begins at 1 (EIP-161). The upper bound leaves room for one increment (EIP-2681).
    nonce = quantity(entry.get("nonce", 1 if code else 0), f"{path}.nonce", high=2**64 - 2)
    if any(storage.values()) and not (nonce or code):
        raise ConfigError(f"{path}: an account with storage must also have code or a nonce above 0")
    for slot, value in storage.items():
        if value:
            state[slot_key(owner, slot)] = rlp.encode(int_to_bytes(value))
    code_hash = keccak256(code) if code else EMPTY_CODE_HASH
    if code:
        state[code_key(code_hash)] = code
    if nonce or balance or code:
        state[owner] = encode_account(AccountRecord(nonce, balance, code_hash), has_storage=any(storage.values()))
    return balance


def _parse_bytes(value: Any, path: str) -> bytes:
    if not isinstance(value, str):
        raise ConfigError(f"{path} is {value!r:.60}; accepted: bytes in hex")
    try:
        return parse_hex(value) if value else b""
    except ValueError as error:
        raise ConfigError(f"{path}: {error}; accepted: bytes in hex") from None


def _parse_word(value: Any, path: str) -> int:
    """Parse a word as geth and Besu write it: a number, or up to 32 bytes of hex with or without 0x."""
    if isinstance(value, str):
        digits = value[2:] if value[:2] in ("0x", "0X") else value
        try:
            number = int(digits or "0", 16)
        except ValueError:
            number = -1  # not hex: leave the verdict and the error message to `quantity`
        # `isalnum` rules out the signs, spaces and underscores that `int` accepts, and `is_printable` new digits.
        if len(digits) <= 2 * HASH_BYTES and number >= 0 and digits.isalnum() and is_printable(digits):
            return number
    return quantity(value, path)
