"""Bugs that need load or permissions: in batching, gossip, a full mempool, block limits, roles and secret ballots.

These bugs measure the randomised tests, which must find each of them. A *mutant* plants one by monkey-patching:
`Swap(owner, name, value)` replaces an attribute of a class or module. The faulty replacements come first, and their
docstrings describe the wrong behaviour. `MUTANTS` gives each bug an id, and names the checkers that should report it.

- *Batching* delays a proposal after a large parent block, to collect more transactions. A *look* is its periodic poll.
- The *gate* is the stage of a node that decodes and verifies peers' messages (*frames*).
- A mempool *lane* holds one sender's transactions by nonce. Its *tail* is the last one, and its *share* its size limit.
- A *queued* transaction waits for a missing nonce: if 3 is next and the lane has 4 and 5, both are queued.
- A *promise* is an acknowledged transaction. If it is evicted, a periodic *sweep* returns it to the mempool.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain import mempool
from raclette.chain.block import Block
from raclette.chain.execution import Executor
from raclette.chain.header import Header
from raclette.chain.ledger import StateReader, StateWriter, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.mempool_lanes import lane_key
from raclette.chain.mempool_order import Entry
from raclette.gossip.events import Topic
from raclette.lab.mutants.contract import ON_COMMITTEE, Mutant
from raclette.lab.mutants.planting import Swap, do_nothing, mutant
from raclette.ledgers import permissions
from raclette.ledgers.community.community import Community
from raclette.ledgers.poll import organisers
from raclette.ledgers.poll.belenios.group import add
from raclette.ledgers.poll.secret import execution, rules
from raclette.ledgers.poll.secret.records import Voter
from raclette.node.consensus import block_batching
from raclette.node.consensus.block_batching import BlockBatching
from raclette.node.peers.gossip_handler import GossipHandler
from raclette.node.pool.early_transactions import EarlyTransactions
from raclette.node.pool.promised_transactions import PromisedTransactions
from raclette.node.pool.transactions import TransactionHandler
from raclette.primitives.errors import Refused

# The two values of a mutant's `source`: a real bug of a past release, or an invented one.
_PAST_BUG, _INVENTED = "a fault of Raclette 0.12", "an edit of one line"

# The real functions, saved before any patch so that their replacements can call them. `_gives_way` says whether a full
# mempool may evict `tail` for a new `transaction`; its `fee` and `is_queued` describe the new one.
_batching_fired = BlockBatching.fired
_check_lane = Mempool._check_lane
_gives_way = mempool._gives_way
_transactions_fired = TransactionHandler.fired
_apply = permissions._apply
_check_at = Community.check_at
_check_form = Executor.check_form
_publish = GossipHandler.publish
_copy_organisers = organisers._copy
_enrol = execution._enrol


def _look_delays_every_parent(batching: BlockBatching, name: str) -> None:
    """Before each poll, give all parent blocks the deadlines of the delay that ends last, reviving ended delays."""
    # `until` is the deadline in force: `usual` while transactions arrive, `latest` with frames at the gate, 0 if over.
    delays = batching._delays.values()
    usual, latest = max(((delay.usual, delay.latest) for delay in delays), default=(0, 0))
    for delay in delays:
        delay.usual, delay.latest, delay.until = usual, latest, latest
    _batching_fired(batching, name)


def _share_refuses_missing_nonce(pool: Mempool, *arguments: Any) -> tuple[Entry | None, list[Entry]]:
    """Refuse a transaction for which the sender's own queued ones would have to be evicted."""
    replaced, displaced = _check_lane(pool, *arguments)  # the entry with the same nonce, and those to evict
    if displaced:
        raise Refused("account-limit", "account limit exceeded")
    return replaced, displaced


def _own_tail_stays(tail: Entry, transaction: Transaction, fee: int, is_queued: bool) -> bool:
    """Never evict the sender's own tail, not even for the missing nonce that the tail waits for."""
    return tail.lane.key != lane_key(transaction) and _gives_way(tail, transaction, fee, is_queued)


def _only_cheaper_gives_way(tail: Entry, transaction: Transaction, fee: int, is_queued: bool) -> bool:
    """Evict another sender's tail only if it or a predecessor pays less (`floor`), even if it is queued."""
    return _gives_way(tail, transaction, fee, is_queued) and (
        tail.lane.key == lane_key(transaction) or tail.floor < fee
    )


def _limit_needs_permissions(ledger: Community, transaction: Transaction, state: StateReader, timestamp: int) -> None:
    """Check a sender's daily limit only on a chain with permissions, although it applies without them too."""
    if ledger.permission_rules is not None:
        _check_at(ledger, transaction, state, timestamp)


class _HiddenPromises(PromisedTransactions):
    """Promises that cannot be listed. The sweep of a node without peers needs that list to find the evicted ones."""

    def hashes(self) -> tuple[bytes, ...]:
        return ()


def _sweep_ignoring_promises(handler: TransactionHandler, name: str) -> None:
    """Run the handler's timer with the acknowledged transactions hidden from it."""
    handler.promises.__class__ = _HiddenPromises  # overrides one method, and keeps the object's data
    try:
        _transactions_fired(handler, name)
    finally:
        handler.promises.__class__ = PromisedTransactions


def _apply_first_subject(sender: bytes, change: permissions.Change, state: StateWriter) -> bool:
    """Grant or revoke permissions only for the first of the accounts or nodes that the change lists."""
    return _apply(sender, change._replace(subjects=change.subjects[:1]), state)


def _accept_extra_transaction(executor: Executor, block: Block, parent: Header) -> None:
    limits = executor._limits
    executor._limits = replace(limits, transactions_max=limits.transactions_max + 1)
    try:
        _check_form(executor, block, parent)
    finally:
        executor._limits = limits


def _publish_only_own(
    gossip: GossipHandler,
    topic: Topic,
    ids: tuple[bytes, ...],
    origin: bytes | None = None,
    audience: Collection[bytes] | None = None,
) -> None:
    """Do not forward transactions that came from a peer. `origin` is that peer, or None for the node's own."""
    if topic is not Topic.TRANSACTIONS or origin is None:
        _publish(gossip, topic, ids, origin, audience)


def _copy_only_grants(
    lists: permissions.Permissions, accounts: Sequence[bytes], state: StateReader, elections: StateWriter
) -> None:
    """Copy grants of the right to organise into the elections' state, but no revocations."""
    granted = [account for account in accounts if lists.allows(permissions.ORGANISE, account, state)]
    _copy_organisers(lists, granted, state, elections)


def _enrol_with_short_weight(name: bytes, account: bytes, voter: Voter, state: StateWriter) -> None:
    _enrol(name, account, voter._replace(weight=voter.weight % 256), state)


def _bug(id: str, title: str, source: str, checker: str, swap: Swap, *other_checkers: str) -> Mutant:
    """Build a mutant that the invariant checker `checker`, or one of `other_checkers`, must report."""
    # The mempool is also tested alone, without nodes; there the checker "ledger-pool" reports its bugs.
    invariants = (checker, "ledger-pool") if checker == "mempool" else (checker, *other_checkers)
    # `ON_COMMITTEE` stands for a protocol with a fixed committee and immediate finality.
    return mutant(id, ON_COMMITTEE, title, source=source, invariants=invariants, swaps=(swap,))


MUTANTS = (
    _bug(
        "Q1",
        "a look of batching delays every block again, also after a small parent",
        _PAST_BUG,
        "batching",
        Swap(BlockBatching, "fired", _look_delays_every_parent),
    ),
    _bug(
        "Q2",
        "a sender's share that later nonces have filled refuses the missing one",
        _PAST_BUG,
        "mempool",
        Swap(Mempool, "_check_lane", _share_refuses_missing_nonce),
    ),
    _bug(
        "Q3",
        "a full mempool keeps a sender's later nonces and refuses the missing one",
        _PAST_BUG,
        "mempool",
        Swap(mempool, "_gives_way", _own_tail_stays),
    ),
    _bug(
        "Q4",
        "an idle node without peers never takes back an evicted transaction that it has acknowledged",
        _PAST_BUG,
        "liveness",
        Swap(TransactionHandler, "fired", _sweep_ignoring_promises),
    ),
    _bug(
        "Q5",
        "the mempool keeps transactions after their sender's permission is revoked",
        _INVENTED,
        "permissions",
        Swap(TransactionHandler, "_drop_forbidden", lambda handler, returned, included: None),
    ),
    _bug(
        "Q6",
        "a change of permissions reaches only its first subject",
        _INVENTED,
        "permissions",
        Swap(permissions, "_apply", _apply_first_subject),
    ),
    _bug(
        "Q7",
        "a block with one transaction too many is valid",
        _INVENTED,
        "block-limits",
        Swap(Executor, "check_form", _accept_extra_transaction),
    ),
    _bug(
        "Q8",
        "a voter's second secret ballot does not take the first one out of the sum",
        _INVENTED,
        "liveness",
        Swap(execution, "subtract", add),  # the old encrypted ballot is added to the tally again
        "secret-election",
    ),
    _bug(
        "Q9",
        "a block waits ten times as long while frames are queued at the gate",
        _INVENTED,
        "batching",
        Swap(block_batching, "BACKLOG_DELAY_FACTOR", 20),  # the real factor is 2
    ),
    _bug(
        "Q10",
        "a node does not pass on the transactions of its peers",
        _INVENTED,
        "liveness",
        Swap(GossipHandler, "publish", _publish_only_own),
    ),
    mutant(
        "Q11",
        ON_COMMITTEE,
        "a node neither keeps nor requests again a transaction for which its mempool had no room",
        source=_INVENTED,
        invariants=("liveness",),
        # Both ways to recover: `lacks` lets gossip fetch a dropped transaction again, and `keep` buffers a refused one.
        swaps=(Swap(GossipHandler, "lacks", do_nothing), Swap(EarlyTransactions, "keep", do_nothing)),
    ),
    _bug(
        "Q12",
        "an account still opens elections after its permission is revoked",
        _INVENTED,
        "permissions",
        Swap(organisers, "_copy", _copy_only_grants),
    ),
    _bug(
        "Q13",
        "any account can act as a trustee",
        _INVENTED,
        "permissions",
        Swap(rules, "_require_trustee", do_nothing),  # trustees hold the keys that decrypt the tally
    ),
    _bug(
        "Q14",
        "a secret ballot counts with the lowest byte of its weight",
        _INVENTED,
        "secret-election",
        Swap(execution, "_enrol", _enrol_with_short_weight),
    ),
    _bug(
        "R170",
        "a mempool that is full of queued transactions refuses an executable one of the same fee",
        _INVENTED,
        "mempool",
        Swap(mempool, "_gives_way", _only_cheaper_gives_way),
    ),
    _bug(
        "R171",
        "on a `community` chain without permissions, no sender has a limit",
        _INVENTED,
        "ledger-execution",
        Swap(Community, "check_at", _limit_needs_permissions),
    ),
)
