"""Consistency check of a whole database, for `raclette db check`.

Each header has the Merkle root of the state after its block, so a damaged state shows when that root is recomputed.
Only one state is stored whole: that of the *base* block, which may be below the head. The check has three steps:

1. `verify_blocks.py` checks the blocks.
2. `_verify_base` checks both stored forms of the base's state: the *flat* key-value table, and the Merkle trie.
3. `_verify_past` undoes one block after another in memory, and compares each result with the parent's state root.

Undoing a block needs the values that it overwrote, as `Changes`: key -> old value, or None if the key was absent. They
come from the block's *undo record*, or from the optional *history*, which has one row per key and block and can reach
further back. Both are in `Table.UNDO`. Each function yields *problems*: lines of text for the operator.
"""

from collections.abc import Callable, Iterator, Mapping

from raclette.chain.archive import BORROWED_KEY, FIRST_BLOCK_KEY, HASH_BYTES, Archive, read_kept
from raclette.chain.base import Base
from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT, Header
from raclette.chain.history import changes_by_block, history_row
from raclette.chain.limits import RETENTION, Retention
from raclette.chain.rewards import Reward
from raclette.chain.state import Changes
from raclette.chain.storage_keys import HAS_STORAGE, code_key, has_stub_root, is_account, is_code, is_slot, root_in
from raclette.chain.trie.bulk import nodes_of_state, root_of_nodes
from raclette.chain.verify_blocks import DEFAULT_PLAN, BlockCheck, CheckPlan, problem
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import encode_bytes
from raclette.store.contract import Table

_EMPTY_CODE_HASH = keccak256(b"")
# An account's RLP record ends with its storage root and code hash. This is that end without storage and code.
_PLAIN_ACCOUNT_END = EMPTY_ROOT + encode_bytes(_EMPTY_CODE_HASH)
# The (block number, changes) that stands for an exhausted history.
_HISTORY_END = (-1, Changes())


def verify_chain(
    archive: Archive,
    genesis: Header,
    head: Header,
    base: Base,
    reward_of: Callable[[Header], Reward] | None = None,
    windows: Retention = RETENTION,
    plan: CheckPlan = DEFAULT_PLAN,
) -> Iterator[str]:
    """Yield the problems of the canonical blocks, the index, the base state and all retained older states.

    `reward_of` gives the reward that the protocol pays for a block; None skips that comparison. `windows` says how much
    pruning must keep. `plan` has the caller's hooks, such as `progress(stage, done, total or None)`.
    """
    # `kept.block` and `kept.header` are the lowest numbers whose bodies and headers have not been pruned.
    # Pruning must leave `headers_below` headers below the first body, for the EVM's BLOCKHASH.
    kept, headers_below = read_kept(archive.store), windows.headers_below
    if kept.block > base.number or kept.header > max(0, kept.block - headers_below):
        yield problem(Table.META, FIRST_BLOCK_KEY, "blocks or headers that are still needed are marked as pruned")
    has_all_headers = yield from BlockCheck(archive, genesis, head, base, plan).verify()
    if has_all_headers:  # on the branch of the head
        plan.progress("the state", 0, None)
        yield from _verify_base(archive, genesis, base, reward_of, plan)


def _verify_base(
    archive: Archive, genesis: Header, base: Base, reward_of: Callable[[Header], Reward] | None, plan: CheckPlan
) -> Iterator[str]:
    """Check the flat state against the base's state root and stored trie; then, if possible, the older states."""
    state = dict(archive.store.scan(Table.STATE))
    if archive.store.get(Table.META, BORROWED_KEY) is not None:
        # This chain *borrows* a remote chain's state, and stores only its own changes. A slot's account or an account's
        # code may thus be rightly absent, so check only that stored code matches its hash.
        yield from verify_beyond_root({key: value for key, value in state.items() if is_code(key)})
    else:
        yield from verify_beyond_root(state)
    nodes = nodes_of_state(state)  # the trie that the flat state implies: path -> encoded node
    if root_of_nodes(nodes) != base.header.state_root:
        actual_root = root_of_nodes(nodes).hex()
        yield f"table {Table.STATE.value}: its root is {actual_root}, but block {base.number} has another state root"
        return
    unseen_nodes = dict(nodes)
    for path, encoded in archive.store.scan(Table.TRIE):
        if unseen_nodes.pop(path, None) != encoded:
            yield problem(Table.TRIE, path, "this trie node does not match the stored state")
    has_all_nodes = not unseen_nodes
    for path in unseen_nodes:
        yield problem(Table.TRIE, path, "missing")
    if has_all_nodes:  # undoing blocks starts from the stored trie
        yield from _verify_past(archive, genesis, base, reward_of, plan)


def verify_beyond_root(state: Mapping[bytes, bytes]) -> Iterator[str]:
    """Yield the problems of a flat state that its root does not reveal: those of code, slots and empty values.

    The root does not cover code, nor slots whose account claims to have no storage. These entries are checked:

    - tag byte + code hash -> code.
    - tag byte + address + slot number -> the value of a contract's storage slot.
    - address -> RLP of (nonce, balance, storage root, code hash). Only the trie has the real storage root. Here it is
      `EMPTY_ROOT`, or for an account with storage the placeholder `HAS_STORAGE`, which `has_stub_root` tests for.
    """
    for key, value in state.items():
        if not value:
            yield problem(Table.STATE, key, "an empty value, which no state has")
        elif is_code(key) and code_key(keccak256(value)) != key:
            yield problem(Table.STATE, key, "not the code of that hash")
        elif is_slot(key) and not has_stub_root(state.get(key[1 : 1 + ADDRESS_BYTES], b"")):
            yield problem(Table.STATE, key, "a storage slot that its account's record does not cover")
        elif len(key) == ADDRESS_BYTES and not value.endswith(_PLAIN_ACCOUNT_END) and is_account(value):
            # An account with storage or code; the last HASH_BYTES of `value` are its code hash.
            if root_in(value) not in (EMPTY_ROOT, HAS_STORAGE):
                yield problem(Table.STATE, key, "the record has a storage root in place of the placeholder")
            if value[-HASH_BYTES:] != _EMPTY_CODE_HASH and code_key(value[-HASH_BYTES:]) not in state:
                yield problem(Table.STATE, key, f"the account's code {value[-HASH_BYTES:].hex()} is missing")


def _verify_past(
    archive: Archive, genesis: Header, base: Base, reward_of: Callable[[Header], Reward] | None, plan: CheckPlan
) -> Iterator[str]:
    """Check that undo records and history rows lead to each parent's state; stop at a wrong root or damage."""
    # Undo records exist from block `base.undo_from` on, and history rows from `history_from` on (None: no history).
    # `history` yields (block number, its rows), newest first, and skips blocks that changed nothing. So it is read one
    # item ahead: `history_changes` wait until the walk reaches `history_block`.
    header, trie, history_from = base.header, base.trie, base.history.first
    history = iter(()) if history_from is None else changes_by_block(archive.store, history_from)
    history_block, history_changes = next(history, _HISTORY_END)
    while history_block > base.number:
        for key in history_changes:
            yield problem(Table.UNDO, history_row(key, history_block), f"newer than the state (block {base.number})")
        history_block, history_changes = next(history, _HISTORY_END)
    # Undo one block at a time, down to the oldest that has either source. Genesis cannot be undone.
    # At the start of each pass, `trie` is the state after `header`.
    oldest = max(base.undo_from if history_from is None else min(base.undo_from, history_from), genesis.number + 1)
    while header.number >= oldest:
        plan.progress("older states", base.number - header.number, base.number + 1 - oldest)
        rows = Changes()
        if history_block == header.number:
            rows = history_changes
            history_block, history_changes = next(history, _HISTORY_END)
        try:
            if header.number >= base.undo_from:
                reward, overwritten = base.need_undo(header)  # `need_…` raises StoreDamaged for a missing row
                if reward_of is not None and reward != reward_of(header):
                    expected = reward_of(header)
                    yield problem(Table.UNDO, header.hash, f"reward {reward}, the protocol pays {expected}")
                if history_from is not None and header.number >= history_from:
                    yield from _compare_history(header, overwritten, rows)
            else:
                overwritten = rows
            parent = archive.need_header(header.parent_hash)
            trie = base.parent_trie(trie, overwritten)
        except StoreDamaged as damage:
            yield damage.what
            return
        if trie.root_hash != parent.state_root:
            what = f"does not lead back to the state root of block {parent.number}"
            if header.number >= base.undo_from:
                yield problem(Table.UNDO, header.hash, what)
            else:
                yield f"table {Table.UNDO.value}: the state history of block {header.number} {what}"
            return
        # The matching root says nothing about restored code, which is in no trie.
        for key, value in overwritten.items():
            if is_code(key) and value is not None and code_key(keccak256(value)) != key:
                yield problem(Table.UNDO, header.hash, f"not the code of hash {key[1:].hex()}")
        header = parent


def _compare_history(header: Header, undo: Changes, rows: Changes) -> Iterator[str]:
    """Compare a block's history rows with its undo record, in which an empty value counts as None (absent)."""
    for key in {**undo, **rows}:
        if key not in undo or key not in rows or (undo[key] or None) != rows[key]:
            row = history_row(key, header.number)
            yield problem(Table.UNDO, row, f"this history row differs from the undo record of block {header.number}")
