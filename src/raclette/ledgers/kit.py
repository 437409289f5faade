"""Toolkit for writing a custom ledger as one class, with a method per action and per query.

    class Counter(OwnLedger):
        name = "counter"

        def do_add(self, book, who, number):
            book["sum"] = book.get("sum", 0) + number

        def ask_sum(self, book):
            return book.get("sum", 0)

`who` is the signer's address as text. A method rejects an action by raising `Refused("code", "message")`: its changes
are reverted and the block records a failure. Any other exception counts as a rejection, too. A method may depend only
on its arguments and the book: no clock, randomness, files, floats or set order.

Any account can sign an action, so arguments are arbitrary JSON. Before calling a method, the ledger refuses floats,
more than 64 brackets, and integers beyond `integer_max`. It interrupts a method after `steps_max` steps (`steps`).
These are guards against mistakes: the ledger's code is trusted, and runs with the node's rights.
Lower `integer_max` if an argument reaches a compiled function as a size: `size_probe` finds only the common cases.

On the wire an action is an Ethereum transaction to `ACTIONS` with a JSON list as data, such as ["add", 5]. Any wallet
can sign it, as can `raclette ledger send add 5`.
"""

# A *ledger* is the state machine that the chain replicates. Its state is the *book*, a dictionary of JSON values, which
# actions change and queries read. Replicas must agree on whether a method ran too long, so they count *steps* (executed
# lines) instead of time. `call_user_code` runs a method under a `Steps` counter, and raises TooLarge at its limit:
#
#   where the action runs            limit                                    an action beyond the limit is
#   admission to the mempool         `steps_max`                              refused
#   building a block                 `steps_max`                              left out
#   validating a block (`strict`)    4 * `steps_max`, only with `stepLimit`   recorded as failed
#
# `stepLimit` is a flag in genesis. Validation is more generous because versions of Python count lines differently.
#
# Many actions together could still hold up a node. So once its admissions and own proposals have used `steps_max` in
# one *turn* (the handling of one event or submission), `StepBudget` lowers the limit for further ones. An action that
# exceeds only this lowered limit raises Undecided, a subclass of TooLarge, and waits in the mempool.
#
# `2 ** n` is one line however long it takes. So if an argument is a large integer, `probe_sizes` first tries the method
# with instrumented (*watched*) integers, which charge steps for the size of a result before computing it.

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from itertools import takewhile
from typing import Any

from raclette.chain.canonical_json import check_plain
from raclette.chain.dict_state import DictState
from raclette.chain.genesis import GAS_LIMIT_DEFAULT, Genesis, sample_key
from raclette.chain.ledger import BlockContext, Execution, Standing, StateReader, StateWriter, Transaction
from raclette.chain.ledger_loop import run_in_order
from raclette.chain.state import StateJournal
from raclette.chain.transaction import EthereumTransaction, sign_transaction
from raclette.chain.validator_registry import ROLL_ADDRESS, genesis_roll
from raclette.ledgers import accounts
from raclette.ledgers.accounts import Accounts, check_keys, read_flag
from raclette.ledgers.bank.account import decode_account, encode_account
from raclette.ledgers.permissions import PERMISSIONS, enforces_permissions, first_permissions, read_permissions
from raclette.ledgers.samples import Demand
from raclette.ledgers.size_probe import charge_size, largest_integer, probe_sizes
from raclette.ledgers.step_budget import StepBudget, Undecided
from raclette.ledgers.steps import (
    CALLS_CHECKED,
    ITEMS_PER_STEP,
    PROVEN_FACTOR,
    STEP_LIMIT,
    STEPS_MAX,
    Steps,
    check_steps_max,
    spend,
    steps_for,
)
from raclette.ledgers.traits import MEMORY_UNJUDGED
from raclette.ledgers.user_code import GuardedState, OutOfMemory, TooLarge, call_user_code, describe_error, text_of
from raclette.primitives.errors import (
    MachineRefuses,
    Misuse,
    Refused,
    StoreDamaged,
    StoreRefused,
    Unjudged,
    UnknownQuery,
)
from raclette.primitives.function_signatures import signature_of
from raclette.primitives.keys import ADDRESS_BYTES, AccountKey, checksum_address
from raclette.primitives.spelling import accepted_are

# The recipient that marks a transaction as an action. Nobody knows a private key for this address.
ACTIONS = bytes(13) + b"actions"
# Maximum opening brackets in an action; deep nesting would exhaust the stack of some replicas.
BRACKETS_MAX = 64
# Maximum digits of an integer in an action; a 256-bit integer has 78.
DIGITS_MAX = 80
# Maximum digits of a stored integer: Python's default limit for converting an integer to text.
WRITTEN_DIGITS_MAX = 4_300
_WRITTEN_INTEGER_BOUND = 10**WRITTEN_DIGITS_MAX
# Reason code for a method that raised anything but `Refused`, or exceeded a limit.
RAISED = "raised"
# First byte of the state key of every record, that is, of every entry of the `Book`.
_RECORD_PREFIX = b"\x05"
_DO, _ASK = "do_", "ask_"


class Book:
    """Read-only key-value store of a custom ledger: text keys, JSON values without floats (not portable)."""

    def __init__(self, state: StateReader) -> None:
        self._state = state

    def __contains__(self, key: str) -> bool:
        return self._state.get(_state_key(key)) is not None

    def __getitem__(self, key: str) -> Any:
        record = self._state.get(_state_key(key))
        if record is None:
            raise KeyError(key)
        return _decode(record)

    def get(self, key: str, default: Any = None) -> Any:
        """Return the value, or `default`."""
        record = self._state.get(_state_key(key))
        return default if record is None else _decode(record)

    def keys(self, prefix: str = "") -> list[str]:
        """Return the keys with this prefix, sorted. Slow; use it rarely."""
        state_keys = self._state.keys(_RECORD_PREFIX + prefix.encode())
        # Accounts are stored under their addresses, which may also begin with the prefix.
        return _book_keys(key for key in state_keys if len(key) != ADDRESS_BYTES)


class OpenBook(Book):
    """Writable `Book`, passed to actions."""

    def __init__(self, state: StateWriter) -> None:
        super().__init__(state)
        self._writer = state

    def __setitem__(self, key: str, value: Any) -> None:
        charge_size(value)  # spends steps in proportion to the value's size
        check_plain(value, key)  # raises for floats and for types that JSON lacks
        if largest_integer(value) >= _WRITTEN_INTEGER_BOUND:
            raise ValueError(f"an integer in {key!r} has more than {WRITTEN_DIGITS_MAX} digits")
        self._writer.set(_state_key(key), json.dumps(value, sort_keys=True, separators=(",", ":")).encode())

    def __delitem__(self, key: str) -> None:
        self._writer.set(_state_key(key), None)

    def keys(self, prefix: str = "") -> list[str]:
        """Return keys like `Book.keys`, but use a `prefix` of several letters.

        With an empty prefix, the action fails as soon as some account's address starts with the byte 0x05. That cannot
        be fixed, since existing blocks record such failures and replicas must reproduce them.
        """
        # Unlike `Book.keys`, this does not skip addresses that begin with `_RECORD_PREFIX` and `prefix`. Decoding such
        # an address as text raises. Each letter of `prefix` makes a match less likely.
        return _book_keys(self._state.keys(_RECORD_PREFIX + prefix.encode()))


def _decode(record: bytes) -> Any:
    """Parse a stored value, and charge the running method steps for its length."""
    spend(len(record) // ITEMS_PER_STEP)
    return json.loads(record)


def _book_keys(state_keys: Iterable[bytes]) -> list[str]:
    """Convert state keys back to the book's keys: the inverse of `_state_key`."""
    return [state_key[1:].rstrip(b"\x00").decode() for state_key in state_keys]


def _state_key(key: str) -> bytes:
    """Return the key under which the chain's state holds a record.

    Accounts share that state, and are recognised by the length of their keys. So a record's key that would have the
    length of an address is padded with a NUL, which `_book_keys` strips.
    """
    if "\x00" in key:
        raise ValueError("a key must not contain the character NUL")
    state_key = _RECORD_PREFIX + key.encode()
    return state_key + b"\x00" if len(state_key) == ADDRESS_BYTES else state_key


class OwnLedger(Accounts):
    """Base of a custom ledger with `do_` methods (actions) and `ask_` methods (queries); `kit` has an example.

    A subclass lists in `parameters` the keys that it accepts in the genesis file's section `config.ledger`. Its methods
    find the values in the dictionary `self.chosen`, which lacks the keys that genesis omits.
    """

    # The node calls `admit` for its mempool, `execute` for a block, and `query` for a client. The first two run an
    # action through `_attempt`. The base class `Accounts` supplies nonces, balances, block rewards, the validator
    # registry, and `permission_rules`, which is None unless genesis restricts what accounts may do.

    parameters: Sequence[str] = ()
    # Largest absolute value of an integer in an action. All nodes of a chain must use the same value.
    integer_max: int = 10**DIGITS_MAX
    # Maximum *steps*, that is, executed lines (`ledgers.steps`), of an action or query; also the same at all nodes.
    steps_max: int = STEPS_MAX

    def __init__(
        self,
        chain_id: int,
        *,
        base_fee: int = 0,
        gas_limit: int = GAS_LIMIT_DEFAULT,
        parameters: Mapping[str, Any] | None = None,
    ) -> None:
        """Store the parameters. Raises ConfigError for unknown ones or a non-zero base fee."""
        self.chosen = dict(parameters or {})
        check_keys(self.chosen, (*self.parameters, STEP_LIMIT, MEMORY_UNJUDGED, PERMISSIONS), "config.ledger")
        self._validates_steps = read_flag(self.chosen, STEP_LIMIT)
        self._is_memory_unjudged = read_flag(self.chosen, MEMORY_UNJUDGED)
        self._step_budget = StepBudget()
        self.chosen.pop(MEMORY_UNJUDGED, None)
        self.chosen.pop(STEP_LIMIT, None)  # `chosen` keeps only the subclass's own parameters
        if PERMISSIONS not in self.parameters:  # else the class has its own parameter of this name
            self.permission_rules = read_permissions(self.chosen)
            self.chosen.pop(PERMISSIONS, None)
        check_steps_max(self.steps_max)
        super().__init__(chain_id, base_fee, gas_limit)

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Build the state from the accounts and `begin`. Raises ConfigError with the path."""
        # `alloc` has the genesis file's accounts, and an error's path is the faulty entry's place in that file.
        state = DictState({})
        self.open_accounts(alloc, state)  # writes the balances and names of `alloc`
        self.begin(OpenBook(state))
        # Add the initial validator registry and the initial holders of permissions.
        return state.entries | genesis_roll(alloc) | first_permissions(self.permission_rules, alloc)

    def begin(self, book: OpenBook) -> None:
        """Write the initial records. Does nothing unless overridden."""

    def usage(self) -> list[str]:
        """Return one command line for each action and query."""
        lines = []
        for command, prefix, implicit_arguments in (
            ("send", _DO, ("self", "book", "who")),
            ("query", _ASK, ("self", "book")),
        ):
            for name in [name for name in dir(self) if name.startswith(prefix)]:
                arguments = list(_signature(getattr(type(self), name)).parameters)[len(implicit_arguments) :]
                words = ["raclette ledger", command, name.removeprefix(prefix), *map(str.upper, arguments)]
                lines.append(" ".join(words))
        return lines

    def read(self, detail: EthereumTransaction, sender: bytes) -> list[Any]:
        """Parse the action and its arguments. Raises Refused."""
        # The result is [name, *arguments]. `Accounts.decode` calls this too, so a malformed action reaches neither the
        # mempool nor a block.
        if detail.to != ACTIONS:
            raise Refused(
                "no-money", f"the {self.name} ledger has no payments; send actions to {checksum_address(ACTIONS)}"
            )
        try:
            text = detail.data.decode()
            if text.count("[") + text.count("{") > BRACKETS_MAX:
                raise ValueError(f"more than {BRACKETS_MAX} brackets")
            action = json.loads(text, parse_int=_parse_integer, parse_float=_reject_float, parse_constant=_reject_float)
        except ValueError as error:
            raise Refused("bad-action", f"invalid JSON action: {error}") from None
        if not (isinstance(action, list) and action and isinstance(action[0], str)):
            raise Refused("bad-action", 'an action must be a list that begins with its name, such as ["add", 5]')
        # This bounds calls into C such as `math.factorial(n)`, which count as one step however long they take.
        if (largest := largest_integer(action)) > self.integer_max:
            raise Refused(
                "bad-action", f"an integer in the action is too large: {largest}; accepted: at most {self.integer_max}"
            )
        try:
            # Check the name and the number of arguments. The two None stand for `book` and `who`.
            self._method(_DO, action[0], (None, None, *action[1:]))
        except Misuse as error:
            raise Refused("bad-action", str(error)) from None
        return action

    def on_node_turn(self, now: int) -> None:
        """Renew the budget of steps. The node calls this for each event or submission, with its time in ns."""
        self._step_budget.begin_turn(now)

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Check the nonce and, if it is the next one, try the action without keeping changes. Raises Refused."""
        # The `Standing` tells the mempool the sender's next nonce, and whether the action would fail.
        nonce = self.next_nonce(transaction, state)  # raises Refused if the transaction's nonce is used
        if self.permission_rules is not None:
            self.permission_rules.check(transaction, state)  # raises Refused if the sender lacks a permission
        if transaction.nonce != nonce:
            # An action with a later nonce cannot be tried yet. Funds and cost are 0, since this ledger has no fees.
            return Standing(nonce, funds=0, cost=0)
        steps = Steps(self.steps_max, is_local=True)  # `is_local` makes the node's step budget apply
        try:
            with self._step_budget.run(transaction.hash, steps):
                # The journal takes the trial's writes, and is then dropped.
                rejection = self._attempt(transaction, StateJournal(state), steps)
        except Undecided:
            # The node has no step budget left for a full trial, so it admits the action without a verdict.
            rejection = None
        except TooLarge as excess:
            raise Refused(RAISED, f"the action needs {excess}") from None
        # `futile` tells the mempool that a block could include the action, but that it would fail.
        return Standing(nonce, funds=0, cost=0, futile=rejection)

    @enforces_permissions
    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Execute in order and pay the reward. A rejected action is included as failed and uses its nonce.

        A proposer stops adding actions once the included ones have used `steps_max` together. The steps of an omitted
        action do not count: it stays in the mempool for a while, and would otherwise crowd out all others each time.
        """
        # There are three cases:
        # - `strict`: validating an existing block. A reason code from `run` makes the block invalid.
        # - `context.is_ordered`: all replicas build the block from the same ordered actions, and must get one result.
        # - `is_local`: this node builds its own proposal. Only then may its step budget leave actions out.
        is_local = not strict and not context.is_ordered
        steps_max = self.steps_max * (1 if context.succeeded is None else PROVEN_FACTOR)
        steps_used = 0

        def run(transaction: Transaction) -> bool | str:
            """Return True (succeeded), False (included as failed), or a reason code (cannot be included)."""
            nonlocal steps_used
            nonce, balance = decode_account(state.get(transaction.sender))
            if transaction.nonce != nonce:
                # `detail` is the decoded Ethereum transaction, which has the same nonce.
                return "nonce-too-low" if transaction.detail.nonce < nonce else "nonce-too-high"
            # An omitted action reverts to `before_nonce`. A failed one reverts to `before_action`, and uses its nonce.
            before_nonce = state.checkpoint()
            state.set(transaction.sender, encode_account(nonce + 1, balance))
            before_action = state.checkpoint()
            if context.succeeded is not None and transaction.hash not in context.succeeded:
                return False
            steps = steps_for(steps_max, strict=strict, has_step_limit=self._validates_steps, is_local=is_local)
            try:
                with self._step_budget.run(transaction.hash, steps):
                    rejection = self._attempt(transaction, state, steps)
            except TooLarge as excess:  # includes `Undecided`, when the node's step budget has run out
                if isinstance(excess, OutOfMemory) and self._is_memory_unjudged and not is_local:
                    raise Unjudged("out-of-memory", f"an action needs {excess}") from None
                # A block that is being built omits the action. A block that already contains it records a failure.
                if not strict:
                    state.revert(before_nonce)
                    return RAISED
                rejection = RAISED, str(excess)
            steps_used += steps.used
            if rejection is not None:
                state.revert(before_action)
            return rejection is None

        if is_local:
            # `takewhile` is lazy, so it sees the steps that `run` has added so far.
            transactions = takewhile(lambda _: steps_used < self.steps_max, transactions)
        result = run_in_order(context, transactions, run, strict=strict)  # also counts gas and makes the receipts
        self.reward(context, state)
        return result

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Call an `ask_` method, or answer `balance`, `nonce`, `public_key` or `whois`. Raises Misuse."""
        if path == PERMISSIONS and self.permission_rules is not None:
            return self.permission_rules.query(arguments, state)
        if path in _STANDARD_QUERIES and len(arguments) == 1:
            return _STANDARD_QUERIES[path](arguments, state)
        method = self._method(_ASK, path, (None, *arguments))  # None stands for `book`
        # `GuardedState` charges steps for each access to the state.
        book = Book(GuardedState(state))

        def run_query() -> Any:
            # The lambda turns the trial's watched arguments into the bound method's full arguments.
            probe_sizes(getattr(self, _ASK + path), list(arguments), lambda watched: (book, *watched))
            answer = method(self, book, *arguments)
            charge_size(answer)
            return answer

        try:
            # A query may nest as many calls as an action in a block that is being validated (`CALLS_CHECKED`).
            return call_user_code(run_query, steps=Steps(self.steps_max, CALLS_CHECKED, is_local=True))
        except TooLarge as excess:
            raise Misuse(f"query {path!r} needs {excess}") from None
        except Refused as refused:
            raise Misuse(text_of(refused)) from None
        except KeyboardInterrupt, MachineRefuses, StoreDamaged, StoreRefused:
            raise  # these concern the node, not the query
        except BaseException as error:
            raise Misuse(f"query {path!r}: {describe_error(error)}") from error

    def _attempt(self, transaction: Transaction, state: StateWriter, steps: Steps) -> tuple[str, str] | None:
        """Run the action; return None, or (reason code, message) if it is rejected. The caller reverts its writes then.

        Raises TooLarge if the method exceeds the limits of `steps`, or needs too much memory.
        """
        if self.changes_permissions(transaction.detail):
            # The decorator `enforces_permissions` applies the change after the block's actions.
            return None
        # A transaction to this address changes the validator registry (the "roll") and has no action.
        if transaction.detail.to == ROLL_ADDRESS:
            if obstacle := self.obstacle_to_enter(transaction.sender, state):  # the sender has no stake
                return obstacle
            # `enter` adds or removes the sender's node, and returns whether it could.
            return None if self.enter(transaction, state) else ("roll", "the validator registry rejects this change")
        name, *arguments = self.read(transaction.detail, transaction.sender)
        method = getattr(self, _DO + name)
        guarded_state = GuardedState(state)
        book = OpenBook(guarded_state)
        who = checksum_address(transaction.sender)
        before_action = state.checkpoint()

        def reset_for_call(action_arguments: Sequence[Any]) -> Sequence[Any]:
            """Undo the writes of a trial run by `probe_sizes`, and return the method's full arguments."""
            state.revert(before_action)
            return book, who, *action_arguments

        def run_action() -> None:
            # With a large integer argument, the method runs more than once: on trial, as in `query`, and then for real.
            probe_sizes(method, arguments, reset_for_call)
            method(*reset_for_call(arguments))

        rejection: tuple[str, str] | None = None
        try:
            call_user_code(run_action, steps=steps)
        except Refused as refused:
            rejection = refused.reason, text_of(refused)
        except TooLarge, MachineRefuses, MemoryError, RecursionError, StoreDamaged, StoreRefused:
            raise  # the caller handles `TooLarge`; the others depend on this machine, so replicas would disagree
        except Exception as error:
            rejection = RAISED, f"{name}: {describe_error(error)}"
        guarded_state.check()  # raises a failure of the store even if the method has caught it
        return rejection

    def _method(self, prefix: str, name: str, arguments: Sequence[Any]) -> Callable[..., Any]:
        """Return the unbound method `prefix + name` if it takes so many `arguments` after `self`. Raises Misuse."""
        method: Callable[..., Any] | None = getattr(type(self), prefix + name, None)
        if method is None:
            known = [member.removeprefix(prefix) for member in dir(self) if member.startswith(prefix)]
            known += _STANDARD_QUERIES if prefix == _ASK else ()
            error = UnknownQuery if prefix == _ASK else Misuse
            raise error(f"{name!r:.60} is unknown; {accepted_are(name[:60], known)}")
        try:
            _signature(method).bind(self, *arguments)
        except TypeError as mismatch:
            raise Misuse(f"{name}: {mismatch}") from None
        return method


_STANDARD_QUERIES: Mapping[str, Callable[[Sequence[Any], StateReader], Any]] = {
    "balance": accounts.balance,
    "nonce": accounts.nonce,
    "public_key": accounts.public_key,
    "whois": accounts.whois,
}


_signature = cache(signature_of)


def _parse_integer(digits: str) -> int:
    if len(digits) > DIGITS_MAX:
        raise ValueError(f"an integer of {len(digits)} digits is too long; the maximum is {DIGITS_MAX}")
    return int(digits)


def _reject_float(text: str) -> Any:
    raise ValueError(f"{text:.20} is not an integer")


def encode_action(action: Sequence[Any]) -> bytes:
    """Return the data of a transaction with this action."""
    return json.dumps(list(action), separators=(",", ":")).encode()


def sign_action(key: AccountKey, *, chain_id: int, nonce: int, action: Sequence[Any]) -> bytes:
    """Sign a transaction with an action such as ["add", 5]."""
    return sign_transaction(key, chain_id=chain_id, nonce=nonce, to=ACTIONS, data=encode_action(action))


def sign_samples(genesis: Genesis, demand: Demand, action: Callable[[int], Sequence[Any]]) -> list[bytes]:
    """Sign `action(number)` with the sample accounts in turn: the workload for simulations, demo and exam."""
    # The exam is the conformance tests. The first `demand.accounts` sample keys sign, each from nonce 0 on.
    return [
        sign_action(
            sample_key(number % demand.accounts),
            chain_id=genesis.chain_id,
            nonce=number // demand.accounts,
            action=action(number),
        )
        for number in range(demand.count)
    ]


__all__ = ["ACTIONS", "Book", "Demand", "Genesis", "OpenBook", "OwnLedger", "Refused", "sign_action", "sign_samples"]
