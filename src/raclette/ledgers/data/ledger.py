"""The `data` ledger: an append-only list of signed entries, validated by a user's rule. `raclette.library` uses it.

Each transaction carries one `Entry` (author and data) as its `detail`. The user's function `rule(entry, past)` decides
whether it may be appended; `Past(state)` is the sequence of earlier entries. Without a rule, every new entry is valid.

A peer whose rule differs on one entry forks off. So the rule must be pure: no clock, randomness, files or decisions by
floats. Genesis holds the rule's name, and peers with different names reject each other at the handshake; rename a rule
when you change it.

A rule that raises, or needs too much stack, memory or too many *steps* (executed lines), rejects the entry. The limit
on steps is the function's optional attribute `steps_max`, and applies as follows:

- Mempool admission and this node's own proposals are *local* decisions. An entry gets `steps_max`, or fewer once the
  node's `StepBudget` is used up; an entry that is cut short in this way waits in the mempool.
- If all replicas build the block from entries that consensus has ordered, each entry gets exactly `steps_max`.
- In validation, the limit is a multiple of `steps_max` if genesis sets `stepLimit`; otherwise there is none.

The genesis parameter `maxDepth` bounds the JSON nesting of an entry before the rule runs. Without it, a recursive rule
may exhaust the stack under one Python version but not under another.

There are no fees or transfers, so the ledger suits groups whose members are known. Gas only limits a block's size.
Balances come from genesis and block rewards, and serve as stake.
"""

import errno
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any

from raclette.chain.genesis import GAS_LIMIT_DEFAULT, address, quantity
from raclette.chain.ledger import BlockContext, Execution, Standing, StateReader, StateWriter, Transaction
from raclette.chain.receipt import Receipt
from raclette.chain.transaction import intrinsic_gas
from raclette.chain.validator_registry import genesis_roll
from raclette.ledgers.accounts import read_flag
from raclette.ledgers.data.entry import Entry, change_data, decode_entry
from raclette.ledgers.data.records import Past, append, mark_used
from raclette.ledgers.permissions import (
    PERMISSIONS,
    PERMISSIONS_ADDRESS,
    enforces_permissions,
    first_permissions,
    read_permissions,
)
from raclette.ledgers.step_budget import StepBudget, Undecided
from raclette.ledgers.steps import STEP_LIMIT, STEPS_MAX, Steps, cautions_of_steps, check_steps_max, steps_for
from raclette.ledgers.user_code import GuardedState, OutOfMemory, TooLarge, call_user_code, describe_error
from raclette.primitives.errors import (
    ConfigError,
    DecodeError,
    InvalidBlock,
    MachineRefuses,
    Misuse,
    Refused,
    StoreDamaged,
    StoreRefused,
    Unjudged,
    UnknownQuery,
)
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import ADDRESS_BYTES, checksum_address, parse_address
from raclette.primitives.rlp import int_to_bytes
from raclette.primitives.text import TextError, check_depth

type Rule = Callable[[Entry, Past], bool]
"""Pure function that returns whether an entry may follow the earlier ones."""

# Maximum total of genesis balances. Even after 2**64 blocks with a reward of 2**128 each, a balance fits 256 bits.
SUPPLY_MAX = 2**192
ENTRIES_SHOWN_MAX = 1_000  # in one answer to a query
# Rejections, as (reason code, message).
DUPLICATE = ("duplicate", "this author has added exactly this already")
# The node's `StepBudget` cut the rule short. The entry is admitted to the mempool, and waits for a later proposal.
_UNDECIDED = ("rule", "the rule needs more steps than are left for now")
_OUT_OF_MEMORY = "out-of-memory", "the chain's rule needs more memory than this machine has"
_PARAMETERS = ("rule", "maxDepth", STEP_LIMIT, PERMISSIONS)
# Upper bound of `maxDepth`: the deepest nesting that the JSON parsers of all peers can read.
DEPTH_MAX = 254
# Keys of an account in `alloc`. "name" and "publicKey" are ignored, but the sample accounts of demos have them.
_ACCOUNT_KEYS = ("balance", "node", "name", "publicKey")


class Data:
    """Ledger of signed entries under a user's rule. Implements `chain.ledger.Ledger`."""

    name = "data"

    def __init__(
        self,
        chain_id: int,
        *,
        base_fee: int = 0,
        gas_limit: int = GAS_LIMIT_DEFAULT,
        parameters: Mapping[str, Any] | None = None,
        rule: Rule | None = None,
    ) -> None:
        """Take the function `rule`, and the `parameters` of `config.ledger` in genesis, where "rule" is its name.

        Raises ConfigError if only one of the function and its name is given.
        """
        parameters = parameters or {}
        for key in parameters:
            if key not in _PARAMETERS:
                raise ConfigError(f"config.ledger.{key} is unknown; accepted: {', '.join(_PARAMETERS)}")
        rule_name = parameters.get("rule")
        if rule_name is not None and not (isinstance(rule_name, str) and rule_name):
            raise ConfigError(f"config.ledger.rule is {rule_name!r}; accepted: the name of a rule")
        if rule_name is not None and rule is None:
            raise ConfigError(
                f"config.ledger.rule is {rule_name!r}: only the program that has this rule can run such a node; "
                "start the node from the Python program that defines the rule"
            )
        if rule_name is None and rule is not None:
            raise ConfigError("config.ledger.rule is missing: genesis must name the rule that all peers run")
        if base_fee:
            raise ConfigError(f"baseFeePerGas is {base_fee}; set it to 0, since the ledger `data` has no fees")
        self.chain_id = chain_id
        self.gas_limit = gas_limit
        self._rule = rule
        # Who may send entries; None without the parameter `permissions`. An entry whose data begins with
        # `PERMISSIONS_ADDRESS` changes the permissions, and `change_data` extracts that change.
        self.permission_rules = read_permissions(parameters, data_of=change_data)
        self._steps_max = check_steps_max(getattr(rule, "steps_max", STEPS_MAX))
        self._limits_steps_in_validation = read_flag(parameters, STEP_LIMIT)
        # Bounds the steps that this node spends on all admissions and proposals in a *turn*: one event or submission.
        self._step_budget = StepBudget()
        self._depth_max = (
            quantity(parameters["maxDepth"], "config.ledger.maxDepth", high=DEPTH_MAX)
            if "maxDepth" in parameters
            else None
        )

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Build the state from {address: {"balance", "node"}}. Raises ConfigError.

        The optional "node" is the id of the node that votes with the account's stake.
        """
        state: dict[bytes, bytes] = {}
        for address_text, account in sorted(alloc.items()):
            path = f"alloc.{address_text}"
            owner = address(address_text, path)  # parses the text; `path` is for the error message
            if not isinstance(account, Mapping):
                raise ConfigError(f'{path} is {account!r}; accepted: an object like {{"balance": "1"}}')
            for key in account:
                if key not in _ACCOUNT_KEYS:
                    raise ConfigError(f"{path}.{key} is unknown; accepted: {', '.join(_ACCOUNT_KEYS)}")
            if owner in state:
                raise ConfigError(f"{path}: duplicate address in alloc")
            balance = quantity(account.get("balance", 0), f"{path}.balance", high=SUPPLY_MAX)
            if balance:
                state[owner] = int_to_bytes(balance)
        if self.supply(state.items()) > SUPPLY_MAX:
            raise ConfigError(f"the balances in alloc add up to more than {SUPPLY_MAX}; lower them")
        # Add the initial validator registry, from the accounts' "node" keys, and the initial holders of permissions.
        return state | genesis_roll(alloc) | first_permissions(self.permission_rules, alloc)

    def decode(self, raw: bytes) -> Transaction:
        """Decode an entry and recover its author. Raises Refused."""
        try:
            entry = decode_entry(raw, self.chain_id)
        except DecodeError as error:
            raise Refused(error.reason, str(error)) from None
        gas = intrinsic_gas(entry.data)
        if gas > self.gas_limit:
            raise Refused("gas-limit", f"exceeds block gas limit: gas {gas}, limit {self.gas_limit}")
        # Entries have no nonce. Those with the same `id`, the hash of author and data, conflict in the mempool.
        return Transaction(
            raw, keccak256(raw), entry.author, nonce=None, fee=0, gas=gas, conflicts=(entry.id,), detail=entry
        )

    def on_node_turn(self, now: int) -> None:
        """Renew the budget of steps for admissions and proposals."""
        self._step_budget.begin_turn(now)

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Check an entry against the state and the rule. Raises Refused ("duplicate", "too-deep", "rule")."""
        # `_find_rejection` checks this too, but here a duplicate is reported before a missing permission.
        if transaction.detail in Past(state):
            raise Refused(*DUPLICATE)
        if self.permission_rules is not None:
            self.permission_rules.check(transaction, state)  # raises Refused if the author lacks a permission
        rejection = self._find_rejection(transaction, state, Steps(self._steps_max, is_local=True))
        if rejection is not None and rejection is not _UNDECIDED:
            raise Refused(*rejection)
        return Standing(next_nonce=None, funds=0, cost=0)  # the mempool has no nonces or fees to track

    @enforces_permissions
    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Append the entries in order, then pay the block reward.

        `strict` validates a block: a bad entry raises InvalidBlock. Otherwise a block is being built, and a bad or
        undecided entry goes into the result's `refused`. The decorator checks and updates the permissions.
        Raises Unjudged if the rule runs out of memory in a block on which all nodes must agree.
        """
        result = Execution()
        steps_used = 0  # by the included entries; our own proposal ends once they have together used `steps_max`
        is_local = not strict and not context.is_ordered
        for transaction in transactions:
            if steps_used >= self._steps_max and is_local:
                break
            if result.gas_used + transaction.gas > context.gas_limit:
                if strict:
                    raise InvalidBlock("gas-limit", f"entry {len(result.included)} exceeds {context.gas_limit} gas")
                break
            steps = steps_for(
                self._steps_max, strict=strict, has_step_limit=self._limits_steps_in_validation, is_local=is_local
            )
            # The rule only admits entries, so a block that is known to be valid does not need it.
            rejection = self._find_rejection(transaction, state, steps) if context.succeeded is None else None
            if rejection is None:
                steps_used += steps.used
                if self._changes_permissions(transaction.detail):
                    mark_used(state, transaction.detail)  # prevents a replay; the change does not join the list
                else:
                    append(state, transaction.detail)
                result.gas_used += transaction.gas
                result.included.append(transaction)
                result.receipts.append(Receipt(succeeded=True, cumulative_gas=result.gas_used))
            elif strict:
                reason, message = rejection
                raise InvalidBlock(reason, f"entry {len(result.included)}: {message}")
            else:
                reason, _ = rejection
                result.refused.append((transaction, reason))
        if context.reward:
            balance = self.stake(context.beneficiary, state) + context.reward
            state.set(context.beneficiary, int_to_bytes(balance))
        return result

    def supply(self, entries: Iterable[tuple[bytes, bytes]]) -> int:
        """Return the sum of all balances. Here `entries` are the state's (key, value) pairs, not signed entries."""
        # A balance's key is its owner's address, and is recognised by its length.
        return sum(int.from_bytes(value) for key, value in entries if len(key) == ADDRESS_BYTES)

    def stake(self, account: bytes, state: StateReader) -> int:
        """Return the balance."""
        return int.from_bytes(state.get(account) or b"")

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer a query. Raises Misuse.

        - "count": the number of entries.
        - "entries" (first index, count): [{"author", "data"}], with the data as 0x text.
        - "by" (address): the author's entries, newest first.
        - "balance" (address), and "nonce" (address), which is always 0.
        - "permissions": passed on to `permission_rules`, if the chain has them.
        """
        if path == PERMISSIONS and self.permission_rules is not None:
            return self.permission_rules.query(arguments, state)
        past = Past(state)
        match path, list(arguments):
            case "count", []:
                return len(past)
            case "entries", [int(first), int(count)] if first >= 0:
                return [_entry_json(entry) for entry in past[first : first + max(0, min(count, ENTRIES_SHOWN_MAX))]]
            case "by", [account]:
                newest = islice(past.by(_address_argument(account)), ENTRIES_SHOWN_MAX)
                return [_entry_json(entry) for entry in newest]
            case "balance", [account]:
                return self.stake(_address_argument(account), state)
            case "nonce", [_]:
                return 0
        raise UnknownQuery(f"no query {path!r} with {len(arguments)} arguments; accepted: {', '.join(_QUERIES)}")

    def _changes_permissions(self, entry: Entry) -> bool:
        return self.permission_rules is not None and entry.data.startswith(PERMISSIONS_ADDRESS)

    def _find_rejection(self, transaction: Transaction, state: StateReader, steps: Steps) -> tuple[str, str] | None:
        """Return (reason code, message) if invalid, `_UNDECIDED`, or None if valid. `steps` counts the rule's steps."""
        entry: Entry = transaction.detail
        if entry in Past(state):
            return DUPLICATE
        if self._changes_permissions(entry):
            return None
        if self._depth_max is not None and is_nested_deeper(entry.data, self._depth_max):
            return "too-deep", "lists and objects are nested more deeply than this chain allows"
        if self._rule is None:
            return None
        # `GuardedState` charges steps for the rule's reads, and remembers failures of the store.
        guarded = GuardedState(state)
        cause = ""  # ends the message if the rule did not return
        try:
            with self._step_budget.run(transaction.hash, steps):
                is_valid = call_user_code(self._rule, entry, Past(guarded), steps=steps)
        except (OutOfMemory, MemoryError) as shortage:
            # A node may decline an entry for itself, but its memory must not decide what all nodes have to agree on.
            if not steps.is_local:
                raise Unjudged(*_OUT_OF_MEMORY) from None
            if isinstance(shortage, MemoryError):
                raise
            is_valid, cause = False, f": it needs {shortage}"
        except MachineRefuses, RecursionError, StoreDamaged, StoreRefused:
            raise  # a failure of this computer or its store must not decide validity
        except Undecided:
            return _UNDECIDED
        except TooLarge as excess:
            is_valid, cause = False, f": it needs {excess}"
        except Exception as error:
            if isinstance(error, OSError) and error.errno == errno.ENOMEM and not steps.is_local:
                raise Unjudged(*_OUT_OF_MEMORY) from None
            is_valid, cause = False, f": it raised {describe_error(error)}"
        # Raise a failure of the store even if the rule has caught it.
        guarded.check()
        return None if is_valid else ("rule", f"the rule of this chain does not allow it{cause}")


_QUERIES = ("count", "entries", "by", "balance", "nonce")


def cautions(parameters: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning for each risk of these genesis parameters."""
    if "rule" in parameters and "maxDepth" not in parameters:
        yield (
            "maxDepth is missing: peers with different versions of Python may disagree on deeply nested entries; "
            "to be safe, create a new chain with maxDepth set to 32"
        )
    if "rule" in parameters:
        yield from cautions_of_steps(parameters)


def is_nested_deeper(data: bytes, levels: int) -> bool:
    """Return whether the JSON text `data` nests lists and objects more than `levels` deep."""
    if data.count(b"[") + data.count(b"{") <= levels:  # too few brackets to need a scan
        return False
    try:
        # Latin-1 decodes any bytes, and keeps the ASCII brackets and quotes that determine the depth.
        check_depth(data.decode("latin-1"), levels)
    except TextError:
        return True
    return False


def _entry_json(entry: Entry) -> dict[str, str]:
    return {"author": checksum_address(entry.author), "data": "0x" + entry.data.hex()}


def _address_argument(argument: Any) -> bytes:
    if isinstance(argument, bytes) and len(argument) == ADDRESS_BYTES:
        return argument
    try:
        return parse_address(argument)
    except (DecodeError, AttributeError, TypeError) as error:
        raise Misuse(f"an address is 20 bytes or hex text: {error}") from None
