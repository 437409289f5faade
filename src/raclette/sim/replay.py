"""Audit of a chain: executes its blocks again from genesis with only the ledger, and compares the results.

The simulator's checkers use it as a reference that is independent of a node's stored state. The *ledger* is the
application that executes transactions. Three properties are checked: blocks execute and give the head's state root
("validity"), no transaction is included twice ("exactly-once"), and only rewards change the total of money ("supply").
NAK-n are rules of spec/nakamoto.md.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, Literal

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Ledger, Transaction
from raclette.chain.rewards import Reward, own_part, pay_others, total_of
from raclette.chain.trie.bulk import root_of_state
from raclette.chain.validator_registry import Member, read_roll
from raclette.node.view import NodeView
from raclette.primitives.errors import InvalidBlock, Refused
from raclette.primitives.hashing import ZERO_HASH

type Property = Literal["validity", "exactly-once", "supply"]


class ReplayFailed(Exception):
    """Mismatch between a chain and its re-execution; `broken` names the violated property."""

    def __init__(self, broken: Property, detail: str) -> None:
        super().__init__(detail)
        self.broken: Property = broken


class Replayer:
    """Auditor for chains of one genesis. `reward` returns what a block pays; `decode` verifies the sender."""

    def __init__(
        self,
        genesis: Genesis,
        ledger: Ledger,
        reward: Callable[[Header], Reward],
        decode: Callable[[bytes], Transaction],
    ) -> None:
        self._ledger = ledger
        self._reward = reward
        self._decode = decode
        self._genesis_entries = ledger.genesis(genesis.alloc)
        # The total of money at genesis.
        self._supply = ledger.supply(self._genesis_entries.items())
        self._states: dict[bytes, DictState] = {}  # cache of `state`, by block hash

    def check(self, view: NodeView, head: Header, submitted: Callable[[bytes], bool]) -> None:
        """Execute everything up to `head`. Raises ReplayFailed that says what is wrong at which height.

        `submitted(raw)` must return whether a client sent the transaction with these bytes.
        """
        state = DictState(self._genesis_entries)
        included: set[bytes] = set()
        rewards = 0
        for header in self._path(view, head):
            rewards += self._execute(view, header, state, included, submitted)
        if root_of_state(state.entries) != head.state_root:
            raise ReplayFailed("validity", f"height {head.number}: the state root is not that of the state")
        supply = self._ledger.supply(state.entries.items())
        if supply != self._supply + rewards:
            surplus = supply - self._supply - rewards
            raise ReplayFailed("supply", f"height {head.number}: supply is off by {surplus} units")

    def members(self, view: NodeView, height: int) -> tuple[Member, ...]:
        """Return the registered validators and their stakes after the view's block at `height`. Raises ReplayFailed."""
        head = view.canonical(height)
        if head is None:
            raise ReplayFailed("validity", f"height {height}: no such block")
        state = self.state(view, head)
        return tuple(Member(node, account, self._ledger.stake(account, state)) for node, account in read_roll(state))

    def state(self, view: NodeView, head: Header) -> DictState:
        """Return the state after a block; callers must not change it. Raises ReplayFailed."""
        if head.hash not in self._states:
            state, included = DictState(self._genesis_entries), set[bytes]()
            for header in self._path(view, head):
                self._execute(view, header, state, included, lambda raw: True)
            self._states[head.hash] = state
        return self._states[head.hash]

    def _path(self, view: NodeView, head: Header) -> Iterable[Header]:
        """Return the headers from block 1 to `head`."""
        path = []
        header: Header | None = head
        while header is not None and header.number:
            path.append(header)
            header = view.header(header.parent_hash)
        if header is None or header.hash != view.genesis.hash:
            raise ReplayFailed("validity", f"height {head.number}: no path to genesis")
        return reversed(path)

    def _execute(
        self, view: NodeView, header: Header, state: DictState, included: set[bytes], submitted: Callable[[bytes], bool]
    ) -> int:
        """Apply a block to `state`, add its transactions to `included`, and return the sum of its rewards."""
        block = view.block(header.hash)
        if block is None:
            raise ReplayFailed("validity", f"height {header.number}: the body is missing")
        for raw in block.transactions:
            if raw in included:
                raise ReplayFailed("exactly-once", f"height {header.number}: a transaction is included twice")
            if not submitted(raw):
                raise ReplayFailed("validity", f"height {header.number}: a transaction that no client sent")
            included.add(raw)
        reward = self._reward(header)
        context = BlockContext(
            number=header.number,
            timestamp=header.timestamp,
            beneficiary=header.beneficiary,
            base_fee=header.base_fee,
            gas_limit=header.gas_limit,
            reward=own_part(reward),  # the beneficiary's part; `pay_others` pays the rest
            parent_hash=header.parent_hash,
            block_hash=partial(_hash_before, view, header),
        )
        try:
            self._ledger.execute(context, [self._decode(raw) for raw in block.transactions], state, strict=True)
            pay_others(self._ledger, context, reward, state)
        except (InvalidBlock, Refused) as fault:
            raise ReplayFailed("validity", f"height {header.number}: {fault}") from fault
        return total_of(reward)


def scheduled_reward(fields: Mapping[str, Any], parameters: Mapping[str, Any], number: int) -> int:
    """Return the reward of block `number` under a built-in protocol with these parameter `fields` (NAK-28)."""
    values = {name: field.default for name, field in fields.items()} | dict(parameters)
    halvings = number // int(values["halving_interval"]) if "halving_interval" in values else 0
    return int(values.get("reward", 0)) >> halvings


def _hash_before(view: NodeView, header: Header, number: int) -> bytes:
    """Return the hash of the ancestor of `header` at height `number`; zeros if it is missing."""
    cursor: Header | None = header
    while cursor is not None and cursor.number > number:
        cursor = view.header(cursor.parent_hash)
    return ZERO_HASH if cursor is None else cursor.hash
