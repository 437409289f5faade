"""The `community` ledger: payments, elections, stored values and notarised files on one chain, without fees.

A chain runs a single ledger (its state machine), so this one combines several and routes transactions by recipient:

- The *host* is `super()`: `Bank`, or `Evm` in the subclass `ContractCommunity`. It decodes and executes every
  transaction, and owns nonces, balances, names, stake and permissions.
- A *part* is an embedded ledger: `Poll` for elections, `Entries` for appended values, or `Notary` for files' hashes.
  The adapter `Part` gives it an address and its own section of the state, `part.view(state)`.
- An *action* is a transaction to a part's address. `decode` returns it as a `PartTransaction`.

A vote, for example, is executed twice. The host treats it as a transfer of nothing, which uses its nonce and gas. When
the host has finished the block, `Poll` counts the vote or lets it fail. It stays in the block either way.

Since gas is free, a daily gas limit per sender bounds spam. Genesis' `config.ledger` sets it as `gasPerDay`, beside the
parameters of the host and of `Poll`. The keys `contracts` and `treasury` are accepted, but not read in this file.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from raclette.chain.address_index import Mention
from raclette.chain.dict_state import DictState
from raclette.chain.genesis import GAS_LIMIT_DEFAULT, owners_of
from raclette.chain.ledger import BlockContext, Execution, Standing, StateReader, StateWriter, Transaction
from raclette.chain.receipt import Receipt
from raclette.chain.transaction import AccessList, EthereumTransaction
from raclette.ledgers.accounts import check_keys
from raclette.ledgers.bank.bank import FREE_GAS, QUERIES, Bank
from raclette.ledgers.community.entries import ENTRIES_ADDRESS, Entries
from raclette.ledgers.community.notary import NOTARY_ADDRESS, Notary
from raclette.ledgers.community.part import Part, PartTransaction
from raclette.ledgers.community.sender_limit import GAS_PER_DAY, SenderLimit
from raclette.ledgers.permissions import ADMIN, PERMISSIONS, Permissions, has_grant, read_permissions
from raclette.ledgers.poll import POLL_ADDRESS, Poll
from raclette.ledgers.poll.config import PARAMETERS as POLL_PARAMETERS
from raclette.ledgers.poll.organisers import check_organisers_named_once, set_first_organisers, update_organisers
from raclette.ledgers.traits import CONTRACTS, TREASURY
from raclette.primitives.errors import ConfigError, InvalidBlock, Misuse, Refused, UnknownQuery

# The values of parameters that genesis omits. Changing one would change the rules of existing chains, so they are fixed
# here instead of following `Poll`'s recommendations for new chains. `everyScript` allows texts in any writing system,
# and `rules` is the version of the election rules. See `__init__` for the others.
ASSUMED: Mapping[str, Any] = {FREE_GAS: True, "keepFailed": True, "idleSeconds": 1, "everyScript": True, "rules": 3}


class Community(Bank):
    """`bank` with parts and a limit per sender. Implements `chain.ledger.Ledger`.

    The host supplies `gas_limit` (per block), `has_contracts` and `permission_rules` (None without permissions).
    A transaction's `detail` holds its Ethereum fields, such as `to` and `value`.
    """

    name = "community"
    # The genesis parameters and the queries that go to the host. Subclasses extend them.
    host_parameters: tuple[str, ...] = (FREE_GAS, "rollByStake", PERMISSIONS)
    host_queries: tuple[str, ...] = (*QUERIES, PERMISSIONS)

    def __init__(
        self,
        chain_id: int,
        *,
        base_fee: int = 0,
        gas_limit: int = GAS_LIMIT_DEFAULT,
        parameters: Mapping[str, Any] | None = None,
    ) -> None:
        """Create the host and the parts. Raises ConfigError for invalid parameters or a non-zero base fee."""
        effective = {**ASSUMED, **(parameters or {})}
        poll_keys = [name for name in POLL_PARAMETERS if name not in self.host_parameters]
        check_keys(effective, (CONTRACTS, TREASURY, GAS_PER_DAY, *self.host_parameters, *poll_keys), "config.ledger")
        # Neither can be turned off. With `keepFailed`, `poll` includes a failed action in the block, as the host does.
        for name in (FREE_GAS, "keepFailed"):
            if effective[name] is not True:
                raise ConfigError(f"config.ledger.{name} is {effective[name]!r:.60}; it must be true on {self.name}")
        if base_fee:
            raise ConfigError(f"baseFeePerGas is {base_fee}; set it to 0, since the ledger {self.name} has no fees")
        super().__init__(chain_id, gas_limit=gas_limit, parameters=_select_parameters(effective, self.host_parameters))
        # Genesis may name the organisers of elections by a permission or by a fixed list, but not by both.
        check_organisers_named_once(self.permission_rules, effective)
        self._limit = SenderLimit(effective)
        self._poll = poll = Poll(
            chain_id, gas_limit=self.gas_limit, parameters=_select_parameters(effective, poll_keys)
        )
        self.idle_seconds = poll.idle_seconds  # the interval of empty blocks while `awaits_block` is true
        self._elections = Part(POLL_ADDRESS, poll)
        entries = Part(ENTRIES_ADDRESS, Entries(chain_id, base_fee=0, gas_limit=self.gas_limit))
        notary = Part(NOTARY_ADDRESS, Notary(chain_id, base_fee=0, gas_limit=self.gas_limit))
        # By address. None is never a key, but is looked up: it is the recipient of a contract creation.
        self._parts: dict[bytes | None, Part] = {part.address: part for part in (self._elections, entries, notary)}
        # The part that answers each query. Queries that are neither here nor the host's go to the elections.
        self._part_by_query = dict.fromkeys(Entries.queries, entries) | dict.fromkeys(Notary.queries, notary)
        if clashes := self._part_by_query.keys() & {*poll.queries, *self.host_queries}:
            raise Misuse(f"two parts of the ledger {self.name} define the query {min(clashes)!r}; rename one query")

    def _read_permissions(self, parameters: Mapping[str, Any]) -> Permissions | None:
        """Return the value for `permission_rules`. The host's constructor calls this, before the parts exist."""
        return read_permissions(parameters, contracts=self.has_contracts, elections=True, is_invited=self._is_invited)

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Build the initial state of host and parts from `alloc`, the accounts of genesis. Raises ConfigError.

        The parts get only the addresses of the accounts that are not contracts, without balances or names.
        """
        state = DictState(super().genesis(alloc))
        members: dict[str, Any] = {}
        for address, (text, entry) in zip(owners_of(alloc), alloc.items(), strict=True):  # `text` spells `address`
            if (entry.get("code") or "0x") == "0x":
                members[text] = {}
            elif address in self._parts:
                raise ConfigError(f"alloc.{text}.code: the address is reserved for {self._parts[address].ledger.name}")
        for part in self._parts.values():
            state.entries.update(part.genesis(members))
        # A part cannot read the host's state, so the elections get a copy of who may open one (the organisers).
        set_first_organisers(self.permission_rules, alloc, state, self._elections.view(state))
        return state.entries

    def decode(self, raw: bytes) -> Transaction:
        """Decode as the host does, and again as the recipient's part does, if there is one. Raises only Refused."""
        host_transaction = super().decode(raw)
        part = self._part_for(host_transaction.detail)
        if part is None:
            return host_transaction
        inner = part.ledger.decode(raw)
        # The room that it needs in a block. `Bank` counts only a transfer's gas, which may be below the part's price;
        # `Evm` counts the transaction's own gas limit, which may be above.
        gas = max(host_transaction.gas, inner.gas)
        # Copy the host's transaction with the new gas and `inner`. `()` is `conflicts`: none, as nonces give the order.
        return PartTransaction(
            raw,
            host_transaction.hash,
            host_transaction.sender,
            host_transaction.nonce,
            host_transaction.fee,
            gas,
            (),
            host_transaction.detail,
            host_transaction.prepared,
            inner=inner,
        )

    def _part_for(self, detail: EthereumTransaction) -> Part | None:
        """Return the part that a transaction goes to, or None. Raises Refused if it sends money to a part."""
        part = self._parts.get(detail.to)
        if part is not None and detail.value:
            raise Refused("takes-no-money", f"{part.ledger.name} takes no money, but {detail.value} wei were sent")
        return part

    def gas_for(self, to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:  # type: ignore[override]
        """Return the gas that such a transaction uses, for `eth_estimateGas`. Raises Refused."""
        part = self._parts.get(to)
        return super().gas_for(to, data, access_list) if part is None else part.ledger.gas_for(to, data, access_list)

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """Yield the accounts that host and part name, for the address index."""
        yield from super().mentions(transaction, receipt)
        if isinstance(transaction, PartTransaction):
            yield from self._parts[transaction.detail.to].ledger.mentions(transaction.inner, receipt)

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Check a transaction for the mempool, and return its sender's next nonce and funds. Raises Refused.

        The daily gas limit depends on the time, so it is left to `check_at`.
        """
        standing = super().admit(transaction, state)
        if not isinstance(transaction, PartTransaction):
            return standing
        # `futile` is (reason code, message) if the action can be included but would fail.
        futile = self._parts[transaction.detail.to].admit(transaction, standing.next_nonce or 0, state)
        return standing._replace(futile=futile)

    def _is_invited(self, transaction: Transaction, state: StateReader) -> bool:
        """Return whether an election accepts this transaction from a sender that lacks the permission `send`."""
        action = self._elections.inner_transaction(transaction)  # None if it has another recipient
        return action is not None and self._poll.is_invited(action, self._elections.view(state))

    def slow_check(self, transaction: Transaction, state: StateReader) -> Callable[[], object] | None:
        """Return a function that verifies an election action's proofs ahead, in any thread; None if none is needed."""
        action = self._elections.inner_transaction(transaction)
        return None if action is None else self._poll.slow_check(action, self._elections.view(state))

    def awaits_block(self, state: StateReader) -> bool:
        """Return whether an idle chain must keep making blocks, so that an election reaches its next phase."""
        return self._poll.awaits_block(self._elections.view(state))

    def next_deadline(self, state: StateReader) -> int | None:
        """Return the time at which the next phase of an election ends, or None."""
        return self._poll.next_deadline(self._elections.view(state))

    def check_at(self, transaction: Transaction, state: StateReader, timestamp: int) -> None:
        """Raise Refused if the sender is over its daily gas limit at `timestamp` (s). Administrators have no limit."""
        if self.permission_rules is None or not has_grant(ADMIN, transaction.sender, state):
            self._limit.check(transaction.sender, state, timestamp)

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Check each sender's daily gas limit, and execute the block first on the host and then on each part."""
        refused: list[tuple[Transaction, str]] = []

        def within_limit() -> Iterator[Transaction]:
            for index, transaction in enumerate(transactions):
                try:
                    self.check_at(transaction, state, context.timestamp)
                except Refused as refusal:
                    # `strict` means validating a block. A block that is being built omits the transaction.
                    if strict:
                        raise InvalidBlock(refusal.reason, f"transaction {index}, 0x{transaction.hash.hex()}") from None
                    refused.append((transaction, refusal.reason))
                else:
                    yield transaction

        result = super().execute(context, within_limit(), state, strict=strict)
        result.refused += refused
        # Gas counts towards the daily limits only now, so a sender can overshoot its limit within one block.
        self._limit.charge(result, state, context.timestamp)
        actions = {index: tx for index, tx in enumerate(result.included) if isinstance(tx, PartTransaction)}
        succeeded: set[bytes] = set()  # hashes of actions; each part must see every block, even one without actions
        for address, part in self._parts.items():
            succeeded |= part.execute(context, [tx for tx in actions.values() if tx.detail.to == address], state)
        # To the host, an action is a transfer of nothing. The part decides whether its receipt shows success.
        for index, action in actions.items():
            result.receipts[index] = result.receipts[index]._replace(succeeded=action.hash in succeeded)
        # Carry this block's changes of permissions into the elections' own list of organisers.
        update_organisers(self.permission_rules, result.included, state, self._elections.view(state))
        return result

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer a query of the host, of entries, of the notary or of `poll`. Raises Misuse."""
        if path in self.host_queries:
            return super().query(path, arguments, state)
        part = self._part_by_query.get(path, self._elections)
        try:
            return part.ledger.query(path, arguments, part.view(state))
        except Misuse:
            # A known query had bad arguments. For an unknown one, go on to list the queries of host and all parts.
            if path in self._part_by_query or path in self._poll.queries:
                raise
        accepted = ", ".join(dict.fromkeys((*self.host_queries, *self._poll.queries, *self._part_by_query)))
        raise UnknownQuery(f"the {self.name} ledger has no query {path!r}; accepted: {accepted}")


def _select_parameters(parameters: Mapping[str, Any], names: Sequence[str]) -> dict[str, Any]:
    return {name: value for name, value in parameters.items() if name in names}
