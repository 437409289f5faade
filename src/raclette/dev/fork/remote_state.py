"""Lazily fetched state of the forked chain at the fork block, with the keys and values of the local state.

Reads never block: an unknown key raises `Missing`, and `Origin.complete` fetches all missed keys and retries the work.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from inspect import isawaitable
from threading import local
from typing import TYPE_CHECKING, Any, Final, TypeVar, cast

from raclette.chain.storage_keys import code_key, is_slot, slot_key
from raclette.dev.fork.fork_block import Place
from raclette.dev.fork.node import Call, Declined, Elsewhere, OtherNode
from raclette.ledgers.bank.account import encode_integer
from raclette.ledgers.bank.directory import is_account_key
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH, AccountRecord, Message
from raclette.ledgers.evm.records import decode_account, encode_account
from raclette.primitives.errors import RacletteError
from raclette.primitives.hashing import HASH_BYTES, keccak256
from raclette.primitives.keys import ADDRESS_BYTES

if TYPE_CHECKING:  # only a fork needs SQLite
    from raclette.dev.fork.disk_cache import Memory

T = TypeVar("T")

# Key prefix of block hashes, followed by the number (8 bytes). It collides with no state key.
_BLOCK = b"block "
# Requests for state that are under way at the same time. What is missed meanwhile goes together with the next.
REQUESTS_MAX = 2
# Calls per request whose access lists are requested, and keys prefetched from them.
QUESTIONS_MAX, NAMED_MAX = 100, 1_000
# Calls remembered so that each access list is requested once.
_ASKED_MAX = 10_000
# Errors of nodes without `eth_createAccessList`; other errors, such as reverts, concern one call only.
_NO_SUCH_METHOD = re.compile("method|support|not allowed|permi", re.IGNORECASE)


class Missing(RacletteError):
    """Keys of the forked state are not cached yet. `questions` are the contract calls that needed them."""

    def __init__(self, keys: Iterable[bytes], questions: Sequence[Message] = ()) -> None:
        super().__init__("this part of the other chain's state is not here yet")
        self.keys, self.questions = tuple(keys), questions


class _Unknown:
    """Marker for a key that was not fetched yet, as opposed to an empty value."""


_UNKNOWN: Final = _Unknown()


@dataclass(slots=True)
class _Order:
    """Keys to fetch in one request, with the calls that need them and the fetching task."""

    keys: list[bytes]
    questions: list[Message]
    task: asyncio.Task[None] = field(init=False)


class Origin:
    """The forked chain's state. Any thread may read; all other methods belong to the event loop."""

    def __init__(
        self,
        place: Place,
        memory: "Memory",
        node: OtherNode | None,
        tell: Callable[[str], None] = lambda line: None,
        *,
        is_sure: bool = False,
    ) -> None:
        """Use `memory`, and `node` if any. `tell` gets errors; `is_sure` skips the check of the node's chain."""
        self.place, self.node, self._tell = place, node, tell
        self._memory = memory
        self._guesses = local()
        self._coming: dict[bytes, asyncio.Task[None]] = {}
        self._ways = asyncio.Semaphore(REQUESTS_MAX)
        self._open: _Order | None = None
        self._asked: dict[int, None] = {}
        self._tells_accesses = True
        self._checked = node if is_sure else None
        # True once the fork block is final on the remote chain.
        self._is_final = False
        # State requests made while it was not.
        self._checks = 0

    async def turn_to(self, node: OtherNode) -> None:
        """Switch to another node of the same chain. Raises Elsewhere."""
        former, self.node = self.node, node
        try:
            await self.check()
        except Elsewhere:
            self.node, node = former, node
            await node.close()
            raise
        if former is not None:
            await former.close()

    async def rest(self) -> None:
        """Close the connections until the next fetch, which may run in another event loop."""
        if self.node is not None:
            await self.node.close()

    async def close(self) -> None:
        """Cancel fetches and close connections and cache."""
        for task in self._coming.values():
            task.cancel()
        await self.rest()
        self._memory.close()

    # Reading

    def get(self, key: bytes) -> bytes | None:
        """Return a state value, or None. Raises Missing."""
        if not (is_account_key(key) or is_slot(key)):
            return self._memory.known.get(key)
        if is_slot(key) and not self.may_have_storage(key[1:21]):
            return None
        return self._recall(key) or None

    def may_have_storage(self, address: bytes) -> bool:
        """Return whether the account may have storage on the forked chain. Raises Missing."""
        record = self._recall(address)
        return bool(record) and decode_account(record)[::2] != (0, EMPTY_CODE_HASH)

    def block_hash(self, number: int) -> bytes:
        """Return the hash of a block up to the fork block. Raises Missing."""
        return self.place.hash if number == self.place.number else self._recall(_block_key(number))

    def _recall(self, key: bytes) -> bytes:
        found = self._memory.known.get(key, _UNKNOWN)
        if not isinstance(found, _Unknown):
            return found
        missed: dict[bytes, None] | None = getattr(self._guesses, "missed", None)
        if missed is None:
            raise Missing((key,))
        missed[key] = None
        return b""

    @contextmanager
    def guessing(self) -> Iterator[list[Message]]:
        """Treat unknown keys as empty, then raise `Missing` with all of them. Yields a list for the calls run."""
        questions: list[Message] = []
        if getattr(self._guesses, "missed", None) is not None:
            yield questions
            return
        missed: dict[bytes, None] = {}
        self._guesses.missed = missed
        try:
            yield questions
        except Exception:
            if not missed:
                raise
        finally:
            self._guesses.missed = None
        if missed:
            raise Missing(missed, questions)

    # Fetching

    async def complete(self, work: Callable[[], T | Awaitable[T]]) -> T:
        """Run `work`, fetching missing state and retrying until it succeeds. Raises Elsewhere."""
        while True:
            try:
                result = work()
                return await cast(Awaitable[T], result) if isawaitable(result) else result
            except Missing as missing:
                await self.fetch(missing.keys, missing.questions)

    async def fetch(self, keys: Iterable[bytes], questions: Sequence[Message] = ()) -> None:
        """Fetch these keys, sharing requests in flight. Raises Elsewhere."""
        wanted = [key for key in keys if key not in self._memory.known]
        own = [key for key in wanted if key not in self._coming]
        if own:
            task = self._order(own, questions)
            self._coming |= dict.fromkeys(own, task)
        tasks = {self._coming[key] for key in wanted}
        if tasks:
            await asyncio.wait(tasks)  # cancelling one waiter does not cancel the shared tasks
        for task in tasks:
            task.result()

    def _order(self, keys: Iterable[bytes], questions: Sequence[Message]) -> asyncio.Task[None]:
        """Add keys to the next request, which collects them while REQUESTS_MAX others are in flight."""
        order = self._open
        if order is None:
            order = self._open = _Order([], [])
            order.task = asyncio.create_task(self._deliver(order))
            order.task.add_done_callback(self._came)
        order.keys += keys
        order.questions += questions
        return order.task

    async def _deliver(self, order: _Order) -> None:
        async with self._ways:
            self._open = None
            await self._bring(order.keys, order.questions)

    def _came(self, done: asyncio.Task[None]) -> None:
        self._coming = {key: task for key, task in self._coming.items() if task is not done}
        wrong = None if done.cancelled() else done.exception()
        if isinstance(wrong, Elsewhere):
            self._tell(str(wrong))

    async def ask(self, method: str, parameters: Sequence[Any]) -> Any:
        """Call any method of the remote node; the result may be `Declined`. Raises Elsewhere."""
        try:
            node = await self._need_node()
            answer = await node.ask(method, *parameters)
            if isinstance(answer, Declined) and answer.is_gone:
                node.need(answer)
        except Elsewhere as wrong:
            self._tell(str(wrong))
            raise
        return answer

    async def _need_node(self) -> OtherNode:
        if self.node is None:
            raise Elsewhere("fork-alone", f"not all of {self.place.said} is here: --fork URL names a node that has it")
        await self.check()
        return self.node

    async def check(self) -> None:
        """Check once per node that it has the same chain id and fork block. Raises Elsewhere."""
        node, place = self.node, self.place
        if node is None or node is self._checked:
            return
        block = ("eth_getBlockByNumber", (hex(place.number), False))
        answers = await node.ask_all([("eth_chainId", ()), block])
        found = node.quantity(answers[0])
        if found != place.chain_id:
            raise Elsewhere("fork-other-chain", f"{node.name} is of chain {found}; this one continues {place.said}")
        if node.data(node.field(answers[1], "hash"), HASH_BYTES) != place.hash:
            raise Elsewhere(
                "fork-other-chain", f"{node.name} has another block {place.number} than the one continued here"
            )
        self._checked = node

    async def _bring(self, keys: Sequence[bytes], questions: Sequence[Message]) -> None:
        node = await self._need_node()
        accesses = [call for question in questions[:QUESTIONS_MAX] for call in self._accesses_of(question)]
        calls = [call for key in keys for call in self._calls_for(key)]
        answers = await self._ask_state(node, [*calls, *accesses])
        entries = self._entries(node, keys, iter(answers))
        named = [key for answer in answers[len(calls) :] for key in self._named(node, answer)]
        more = [key for key in dict.fromkeys(named) if key not in self._memory.known and key not in entries][:NAMED_MAX]
        if more:
            answers = await self._ask_state(node, [call for key in more for call in self._calls_for(key)])
            entries |= self._entries(node, more, iter(answers))
        await asyncio.to_thread(self._memory.keep, entries.items())

    async def _ask_state(self, node: OtherNode, calls: Sequence[Call]) -> list[Any]:
        """Query state by the fork block's number. Raises Elsewhere if a reorganisation replaced that block."""
        if self._is_final:
            return await node.ask_all(calls)
        self._checks += 1
        # Ask at powers of two only: some nodes never report finality, or take one call at a time.
        asks_final = not self._checks & (self._checks - 1)
        names = ["finalized"] * asks_final + [hex(self.place.number)]
        found = await node.ask_all([*calls, *(("eth_getBlockByNumber", (name, False)) for name in names)])
        answers, block, final = found[: len(calls)], found[-1], found[len(calls)] if asks_final else None
        if node.data(node.field(block, "hash"), HASH_BYTES) != self.place.hash:
            helps = "restart with --fork-block and an older block"
            raise Elsewhere("fork-replaced", f"{node.name} has another block {self.place.number} by now: {helps}")
        if isinstance(final, dict):  # some nodes do not support the tag
            self._is_final = node.quantity(final.get("number")) >= self.place.number
        return answers

    def _calls_for(self, key: bytes) -> list[Call]:
        if key.startswith(_BLOCK):
            return [("eth_getBlockByNumber", (hex(int.from_bytes(key[len(_BLOCK) :])), False))]
        block = hex(self.place.number)
        if is_slot(key):
            return [("eth_getStorageAt", ("0x" + key[1:21].hex(), "0x" + key[21:].hex(), block))]
        address = "0x" + key.hex()
        return [(method, (address, block)) for method in ("eth_getBalance", "eth_getTransactionCount", "eth_getCode")]

    def _entries(self, node: OtherNode, keys: Iterable[bytes], answers: Iterator[Any]) -> dict[bytes, bytes]:
        """Convert responses to local state entries; absent values are empty. Raises Elsewhere."""
        entries: dict[bytes, bytes] = {}
        for key in keys:
            if key.startswith(_BLOCK):
                entries[key] = node.data(node.field(next(answers), "hash"), HASH_BYTES)
            elif is_slot(key):
                word = node.quantity(next(answers))
                entries[key] = encode_integer(word) if word else b""
            else:
                balance, nonce, code = (
                    node.quantity(next(answers)),
                    node.quantity(next(answers)),
                    node.data(next(answers)),
                )
                account = AccountRecord(nonce, balance, keccak256(code) if code else EMPTY_CODE_HASH)
                is_there = account != (0, 0, EMPTY_CODE_HASH)
                entries[key] = encode_account(account, has_storage=bool(code)) if is_there else b""
                entries |= {code_key(account.code_hash): code} if code else {}
        return entries

    # Prefetching

    def _accesses_of(self, question: Message) -> list[Call]:
        """Return the `eth_createAccessList` request for a call, unless it is useless or was made before."""
        if question.to is None or not question.data or not self._tells_accesses:
            return []
        sign = hash((question.sender, question.to, question.value, question.data))
        if sign in self._asked:
            return []
        if len(self._asked) >= _ASKED_MAX:
            self._asked.clear()
        self._asked[sign] = None
        fields = {
            "from": "0x" + question.sender.hex(),
            "to": "0x" + question.to.hex(),
            "value": hex(question.value),
            "data": "0x" + question.data.hex(),
        }
        return [("eth_createAccessList", (fields, hex(self.place.number)))]

    def _named(self, node: OtherNode, answer: Any) -> list[bytes]:
        """Return the state keys of an access list response; none after an error."""
        if isinstance(answer, Declined):
            self._tells_accesses = answer.is_revert or not _NO_SUCH_METHOD.search(answer.message)
            return []
        found: list[bytes] = []
        try:
            for entry in answer["accessList"]:
                address = node.data(entry["address"], ADDRESS_BYTES)
                found += [address, *(slot_key(address, int(slot, 16)) for slot in entry["storageKeys"])]
        except (Elsewhere, KeyError, TypeError, ValueError, OverflowError):  # prefetching is optional
            return []
        return found


def _block_key(number: int) -> bytes:
    return _BLOCK + number.to_bytes(8)
