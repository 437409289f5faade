"""The state of the remote chain that `--fork` continues, as of the fork block. It is fetched on demand and cached.

The EVM reads state synchronously, and must not wait for the network. So `Origin.run_fetching` repeats its work:

1. The work reads from the cache. An unknown key raises `MissingState`; `collecting_misses` gathers many into one.
2. `fetch` gets these keys from the remote node by JSON-RPC, in a batch that concurrent callers share.
3. The work runs again, and may now get further and miss other keys.

To save rounds, step 2 also asks for the access lists of the work's contract calls, and prefetches the keys in them.
A contract call is a `Message` (in fields, a *question*), while a `Call` is a JSON-RPC method with its parameters.

Keys and values have the format of the local state. An account's key is its address. A slot's key is a prefix byte, the
address (`key[1:21]`) and the slot (`key[21:]`). In the cache, an empty value means that the remote chain has none.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from inspect import isawaitable
from threading import local
from typing import TYPE_CHECKING, Any, Final, cast

from raclette.chain.storage_keys import code_key, is_slot, slot_key
from raclette.dev.fork.fork_block import ForkBlock
from raclette.dev.fork.node import Call, ErrorResponse, ForkClient, ForkError
from raclette.ledgers.bank.account import encode_integer
from raclette.ledgers.bank.directory import is_account_key
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH, AccountRecord, Message
from raclette.ledgers.evm.records import decode_account, encode_account
from raclette.primitives.errors import RacletteError
from raclette.primitives.hashing import HASH_BYTES, keccak256
from raclette.primitives.keys import ADDRESS_BYTES

if TYPE_CHECKING:  # only a fork needs SQLite
    from raclette.dev.fork.disk_cache import DiskCache


# Key prefix of block hashes, followed by the number (8 bytes). It collides with no state key.
_BLOCK_PREFIX = b"block "
# Maximum concurrent requests for state. Keys that are missed meanwhile are batched into the next request.
REQUESTS_MAX = 2
# Most contract calls of one batch whose access lists are requested.
QUESTIONS_MAX = 100
# Most keys that one batch prefetches from those lists.
NAMED_MAX = 1_000
# Calls remembered so that each access list is requested once.
_ASKED_MAX = 10_000
# Errors of nodes without `eth_createAccessList`; other errors, such as reverts, concern one call only.
_NO_SUCH_METHOD = re.compile("method|support|not allowed|permi", re.IGNORECASE)


class MissingState(RacletteError):
    """Keys of the forked state are not cached yet. `questions` are the contract calls that needed them."""

    def __init__(self, keys: Iterable[bytes], questions: Sequence[Message] = ()) -> None:
        super().__init__("this part of the other chain's state is not here yet")
        self.keys, self.questions = tuple(keys), questions


class _Unknown:
    """Marker for a key that was not fetched yet, as opposed to an empty value."""


_UNKNOWN: Final = _Unknown()


@dataclass(slots=True)
class _FetchBatch:
    """Keys to fetch in one request, the contract calls that need them (`questions`), and the fetching task."""

    keys: list[bytes]
    questions: list[Message]
    task: asyncio.Task[None] = field(init=False)


class Origin:
    """The forked chain's state. Any thread may read; all other methods belong to the event loop."""

    def __init__(
        self,
        fork_block: ForkBlock,
        cache: DiskCache,
        node: ForkClient | None,
        warn: Callable[[str], None] = lambda line: None,
        *,
        is_checked: bool = False,
    ) -> None:
        """Read from `cache`, and fetch from `node` unless it is None.

        `warn` gets error messages. `is_checked` means that the node is already known to have the right chain.
        """
        self.fork_block, self.node, self._warn = fork_block, node, warn
        self._cache = cache  # `cache.known` maps every key fetched so far to its value
        # While a thread is inside `collecting_misses`, the attribute `missed` has the keys that it missed.
        self._per_thread = local()
        self._tasks_by_key: dict[bytes, asyncio.Task[None]] = {}  # the keys that are queued or in flight
        self._request_slots = asyncio.Semaphore(REQUESTS_MAX)
        # The batch that still accepts keys, because it has not been sent yet.
        self._open_batch: _FetchBatch | None = None
        self._prefetched_calls: dict[int, None] = {}  # hashes of the messages whose access lists were requested
        self._supports_access_lists = True  # until the node answers that it lacks the method
        self._checked_node = node if is_checked else None  # the last node that has passed `check`
        # True once the fork block is final on the remote chain.
        self._is_final = False
        # Counts the state requests that also checked the fork block, because it was not final yet.
        self._checks = 0

    async def switch_node(self, node: ForkClient) -> None:
        """Switch to another node of the same chain. Raises ForkError."""
        former, self.node = self.node, node
        try:
            await self.check()
        except ForkError:
            self.node = former
            await node.close()
            raise
        if former is not None:
            await former.close()

    async def disconnect(self) -> None:
        """Close the connections until the next fetch, which may run in another event loop."""
        if self.node is not None:
            await self.node.close()

    async def close(self) -> None:
        """Cancel fetches and close connections and cache."""
        for task in self._tasks_by_key.values():
            task.cancel()
        await self.disconnect()
        self._cache.close()

    # Reading

    def get(self, key: bytes) -> bytes | None:
        """Return a state value, or None. Raises MissingState."""
        # Other keys are never fetched on their own: code is cached together with its account.
        if not (is_account_key(key) or is_slot(key)):
            return self._cache.known.get(key)
        if is_slot(key) and not self.may_have_storage(key[1:21]):
            return None
        return self._read_cache(key) or None

    def may_have_storage(self, address: bytes) -> bool:
        """Return whether the account may have storage on the forked chain. Raises MissingState."""
        record = self._read_cache(address)
        if not record:
            return False
        account = decode_account(record)
        # Only contracts have storage. One whose constructor left no code still has a nonce.
        return account.nonce != 0 or account.code_hash != EMPTY_CODE_HASH

    def block_hash(self, number: int) -> bytes:
        """Return the hash of a block up to the fork block. Raises MissingState."""
        return self.fork_block.hash if number == self.fork_block.number else self._read_cache(_block_key(number))

    def _read_cache(self, key: bytes) -> bytes:
        """Return a cached value. A miss raises `MissingState`, or reads as empty inside `collecting_misses`."""
        value = self._cache.known.get(key, _UNKNOWN)
        if not isinstance(value, _Unknown):
            return value
        missed: dict[bytes, None] | None = getattr(self._per_thread, "missed", None)
        if missed is None:
            raise MissingState((key,))
        missed[key] = None
        return b""

    @contextmanager
    def collecting_misses(self) -> Iterator[list[Message]]:
        """Let unknown keys read as empty in the body, and afterwards raise `MissingState` with all of them.

        The caller appends the contract calls that it runs to the yielded list. After a miss, any other exception is
        discarded, since the empty values may have caused it. If uses are nested, only the outermost raises, and
        only its list is used.
        """
        messages: list[Message] = []
        if getattr(self._per_thread, "missed", None) is not None:
            yield messages
            return
        missed: dict[bytes, None] = {}  # an ordered set
        self._per_thread.missed = missed
        try:
            yield messages
        except Exception:
            if not missed:
                raise
        finally:
            self._per_thread.missed = None
        if missed:
            raise MissingState(missed, messages)

    # Fetching

    async def run_fetching[T](self, work: Callable[[], T | Awaitable[T]]) -> T:
        """Run `work`, fetching missing state and retrying until it succeeds. Raises ForkError."""
        while True:
            try:
                result = work()
                return await cast(Awaitable[T], result) if isawaitable(result) else result
            except MissingState as missing:
                await self.fetch(missing.keys, missing.questions)

    async def fetch(self, keys: Iterable[bytes], messages: Sequence[Message] = ()) -> None:
        """Fetch these keys, sharing requests in flight. Raises ForkError."""
        uncached = [key for key in keys if key not in self._cache.known]
        unrequested = [key for key in uncached if key not in self._tasks_by_key]
        if unrequested:
            task = self._enqueue(unrequested, messages)
            self._tasks_by_key |= dict.fromkeys(unrequested, task)
        tasks = {self._tasks_by_key[key] for key in uncached}
        if tasks:
            await asyncio.wait(tasks)  # cancelling one waiter does not cancel the shared tasks
        for task in tasks:
            task.result()  # raises the batch's error

    def _enqueue(self, keys: Iterable[bytes], messages: Sequence[Message]) -> asyncio.Task[None]:
        """Add keys to the next request, which collects them while REQUESTS_MAX others are in flight."""
        batch = self._open_batch
        if batch is None:
            batch = self._open_batch = _FetchBatch([], [])
            batch.task = asyncio.create_task(self._send_batch(batch))
            batch.task.add_done_callback(self._on_batch_done)
        batch.keys += keys
        batch.questions += messages
        return batch.task

    async def _send_batch(self, batch: _FetchBatch) -> None:
        async with self._request_slots:
            self._open_batch = None
            await self._fetch_into_cache(batch.keys, batch.questions)

    def _on_batch_done(self, done: asyncio.Task[None]) -> None:
        self._tasks_by_key = {key: task for key, task in self._tasks_by_key.items() if task is not done}
        error = None if done.cancelled() else done.exception()
        if isinstance(error, ForkError):
            self._warn(str(error))

    async def ask(self, method: str, parameters: Sequence[Any]) -> Any:
        """Call any method of the remote node; the result may be `ErrorResponse`. Raises ForkError."""
        try:
            node = await self._require_node()
            answer = await node.ask(method, *parameters)
            if isinstance(answer, ErrorResponse) and answer.is_state_pruned:
                node.unwrap(answer)  # raises ForkError, with advice to use an archive node
        except ForkError as error:
            self._warn(str(error))
            raise
        return answer

    async def _require_node(self) -> ForkClient:
        if self.node is None:
            raise ForkError(
                "fork-alone",
                f"some data of {self.fork_block.description} is not cached; restart with --fork URL to fetch it",
            )
        await self.check()
        return self.node

    async def check(self) -> None:
        """Check once per node that it has the same chain id and fork block. Raises ForkError."""
        node, fork_block = self.node, self.fork_block
        if node is None or node is self._checked_node:
            return
        block_call = ("eth_getBlockByNumber", (hex(fork_block.number), False))  # False: without full transactions
        chain_id_answer, block_answer = await node.ask_all([("eth_chainId", ()), block_call])
        chain_id = node.quantity(chain_id_answer)
        if chain_id != fork_block.chain_id:
            raise ForkError(
                "fork-other-chain",
                f"{node.name} serves chain {chain_id}, but this fork continues {fork_block.description}",
            )
        if node.data(node.field(block_answer, "hash"), HASH_BYTES) != fork_block.hash:
            raise ForkError(
                "fork-other-chain",
                f"{node.name} has a different block {fork_block.number} than this fork; use another node",
            )
        self._checked_node = node

    async def _fetch_into_cache(self, keys: Sequence[bytes], messages: Sequence[Message]) -> None:
        """Fetch the keys and the calls' access lists, then the further keys in those lists, and cache all values."""
        node = await self._require_node()
        access_list_calls = [call for message in messages[:QUESTIONS_MAX] for call in self._access_list_calls(message)]
        calls = [call for key in keys for call in self._calls_for(key)]
        answers = await self._ask_state(node, [*calls, *access_list_calls])
        entries = self._parse_entries(node, keys, iter(answers))
        listed_keys = [key for answer in answers[len(calls) :] for key in self._access_list_keys(node, answer)]
        prefetch_keys = [
            key for key in dict.fromkeys(listed_keys) if key not in self._cache.known and key not in entries
        ][:NAMED_MAX]
        if prefetch_keys:
            answers = await self._ask_state(node, [call for key in prefetch_keys for call in self._calls_for(key)])
            entries |= self._parse_entries(node, prefetch_keys, iter(answers))
        await asyncio.to_thread(self._cache.add, entries.items())

    async def _ask_state(self, node: ForkClient, calls: Sequence[Call]) -> list[Any]:
        """Send calls that name the fork block by its number, and return their answers.

        Until that block is final, a reorganisation may give the number to another. So the request ends with a check of
        the block's hash, and raises ForkError if it has changed.
        """
        if self._is_final:
            return await node.ask_all(calls)
        self._checks += 1
        # Ask for the finalized block only in the 1st, 2nd, 4th, 8th... request: some nodes never report finality, or
        # take one call at a time.
        asks_final = self._checks.bit_count() == 1
        fork_number = hex(self.fork_block.number)
        block_refs = ["finalized", fork_number] if asks_final else [fork_number]
        results = await node.ask_all([*calls, *(("eth_getBlockByNumber", (ref, False)) for ref in block_refs)])
        answers, block = results[: len(calls)], results[-1]
        final = results[len(calls)] if asks_final else None
        if node.data(node.field(block, "hash"), HASH_BYTES) != self.fork_block.hash:
            advice = "restart with --fork-block and an older block"
            raise ForkError(
                "fork-replaced",
                f"{node.name} has replaced block {self.fork_block.number} since the fork began: {advice}",
            )
        if isinstance(final, dict):  # some nodes do not support the tag
            self._is_final = node.quantity(final.get("number")) >= self.fork_block.number
        return answers

    def _calls_for(self, key: bytes) -> list[Call]:
        """Return the calls that fetch a block hash, slot or account. `_parse_entries` relies on their order."""
        if key.startswith(_BLOCK_PREFIX):
            return [("eth_getBlockByNumber", (hex(int.from_bytes(key[len(_BLOCK_PREFIX) :])), False))]
        block = hex(self.fork_block.number)
        if is_slot(key):
            return [("eth_getStorageAt", ("0x" + key[1:21].hex(), "0x" + key[21:].hex(), block))]
        address = "0x" + key.hex()
        return [(method, (address, block)) for method in ("eth_getBalance", "eth_getTransactionCount", "eth_getCode")]

    def _parse_entries(self, node: ForkClient, keys: Iterable[bytes], answers: Iterator[Any]) -> dict[bytes, bytes]:
        """Convert responses to local state entries; absent values are empty. Raises ForkError."""
        entries: dict[bytes, bytes] = {}
        # Each key consumes the answers to its `_calls_for`, in the same order.
        for key in keys:
            if key.startswith(_BLOCK_PREFIX):
                entries[key] = node.data(node.field(next(answers), "hash"), HASH_BYTES)
            elif is_slot(key):
                word = node.quantity(next(answers))
                entries[key] = encode_integer(word) if word else b""
            else:
                balance = node.quantity(next(answers))
                nonce = node.quantity(next(answers))
                code = node.data(next(answers))
                account = AccountRecord(nonce, balance, keccak256(code) if code else EMPTY_CODE_HASH)
                exists = account != AccountRecord(nonce=0, balance=0, code_hash=EMPTY_CODE_HASH)
                # The storage root is not fetched. `has_storage` puts a placeholder for it into a contract's record.
                entries[key] = encode_account(account, has_storage=bool(code)) if exists else b""
                if code:
                    entries[code_key(account.code_hash)] = code
        return entries

    # Prefetching

    def _access_list_calls(self, message: Message) -> list[Call]:
        """Return the `eth_createAccessList` request for a call, unless it is useless or was made before."""
        if message.to is None or not message.data or not self._supports_access_lists:
            return []
        call_hash = hash((message.sender, message.to, message.value, message.data))
        if call_hash in self._prefetched_calls:
            return []
        if len(self._prefetched_calls) >= _ASKED_MAX:
            self._prefetched_calls.clear()
        self._prefetched_calls[call_hash] = None
        fields = {
            "from": "0x" + message.sender.hex(),
            "to": "0x" + message.to.hex(),
            "value": hex(message.value),
            "data": "0x" + message.data.hex(),
        }
        return [("eth_createAccessList", (fields, hex(self.fork_block.number)))]

    def _access_list_keys(self, node: ForkClient, answer: Any) -> list[bytes]:
        """Return the state keys of an access list response; none after an error, which may turn prefetching off."""
        if isinstance(answer, ErrorResponse):
            self._supports_access_lists = answer.is_revert or not _NO_SUCH_METHOD.search(answer.message)
            return []
        keys: list[bytes] = []
        try:
            for entry in answer["accessList"]:
                address = node.data(entry["address"], ADDRESS_BYTES)
                keys += [address, *(slot_key(address, int(slot, 16)) for slot in entry["storageKeys"])]
        except ForkError, KeyError, TypeError, ValueError, OverflowError:  # prefetching is optional
            return []
        return keys


def _block_key(number: int) -> bytes:
    return _BLOCK_PREFIX + number.to_bytes(8)
