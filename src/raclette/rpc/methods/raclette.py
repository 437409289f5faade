"""`raclette_*` RPC methods for node status, consensus state, certificates, ledger queries and memos.

`register`, at the end, maps each method's name and parameters to the function that handles it. The handlers'
docstrings are published as the RPC reference. `plain` converts values to JSON data. The main sources are:

- `context.view`: the chain, and in `consensus()` the engine's state, whose keys depend on the protocol.
- `context.backend.host_info()`: connections (`links`) and health of the *host*, the process that runs the node.

The reference uses these words:

- Protocols: `nakamoto` is proof of work; under `ballot`, stakeholders vote among mined blocks; under `senate` and
  `hybrid`, a committee signs blocks, chosen by stake or by mining (of blocks, or of easier *fruits*) respectively.
- A *term* is the period of one validator set, called a *day* under `hybrid`. *Seats* are voting weight.
- A *certificate* holds the votes for a block. A *memo* is an encrypted ("sealed") message in a payment's data.
"""

import asyncio
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from raclette.chain.address_index import MET, SENT, Place
from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.ledgers import capabilities_of
from raclette.ledgers.permissions import PERMISSIONS, permissions_of
from raclette.live.addresses import is_local
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import DecodeError, Refused
from raclette.rpc.block_votes import describe_node, election_of, known_nodes, node_names, proposer_of
from raclette.rpc.errors import invalid_parameters
from raclette.rpc.index_queries import find, knows_receivers
from raclette.rpc.lookup import find_header, on_branch, require_header, up_to_certified
from raclette.rpc.methods.state import ask_ledger, list_permissions
from raclette.rpc.methods.terms import summarise_term
from raclette.rpc.parameter_types import ADDRESS, HASH, KNOWN_BLOCK, LATEST, TEXT, BlockRef, Kind, read_list
from raclette.rpc.render import hex_data, plain
from raclette.rpc.table import Context, Finds, MethodTable, Parameter, Reads
from raclette.version import software

# Memos after which an answer ends with the current block; the caller continues from `nextBlock`.
MEMOS_MAX = 1_000
# Maximum arguments of a ledger query. The query `invitations` needs one for each invitation of a batch.
QUERY_ARGUMENTS_MAX = 200
# Block rewards summed between two yields: less than a millisecond's work.
REWARDS_PER_TURN = 2_000
# If summing all balances took longer than SUPPLY_QUICK_S, the result is reused for SUPPLY_REUSE_FACTOR times that
# duration, even after new blocks. This limits the share of CPU time that clients can spend on it.
SUPPLY_QUICK_S = 0.05
SUPPLY_REUSE_FACTOR = 9


def _number_and_hash(header: Header) -> dict[str, Any]:
    return {"number": header.number, "hash": hex_data(header.hash)}


def _host_info(context: Context) -> dict[str, Any]:
    """Return the host's information. Only local clients get peer addresses, which could serve to attack validators."""
    host: dict[str, Any] = plain(context.backend.host_info())
    if not is_local(context.client):
        for link in host.get("links", ()):
            link.pop("address", None)
    return host


def status(context: Context) -> dict[str, Any]:
    """Return the node's health, head and mempool, with plain JSON numbers.

    `condition` is the health state, `level` if healthy. `conditions` lists all problems, worst first, each with `name`,
    `since` (Unix seconds), `detail`, `helps` (the remedy) and `ready` (whether clients can rely on the node meanwhile).
    The node is `ready` if all of them are. `mempool` has counts and bytes; `syncing` is null or the heights `starting`,
    `current`, `highest`; `version` is as in `raclette --version`; `host` describes the process. `term` is null
    if the protocol has no terms; else it has `number`, `validators`, `seats`, `quorum`, `may_be_offline`, the count of
    open `proposals`, and this node's `role`: `validator`, `newcomer` (in a proposal), `removed` or `follower`.
    Its `silent` lists the validators that are known not to sign; `may_be_offline` counts further ones.
    Its `active` is this node's setting of that name. At a validator, `unlinked` counts the others without a link to it.
    The blocks below `first` are pruned; it is 0 if the node has all.
    `horizon` says what the node's answers cover: the blocks from `first` to `head`. If it is known to be `behind`,
    `highest` is the chain's height, and else equals `head`. `doubt` says why it cannot tell, or cannot catch up.
    `note` words both for users, and is null if the node lacks nothing of the present.
    `halted` is true if the node finds no quorum and has no such note; with a note, it may be cut off instead.
    Under `nakamoto` and `ballot` a node cannot tell these apart, so only the state `no-stake` counts as a halt.
    `capabilities` lists what the ledger offers: `payments`, `names`, `messages`, `elections`, `entries`, `stamps`,
    `contracts`, `treasury`, and the format `accounts` (Ethereum's transactions) or `outputs`.
    """
    from raclette.node.health.conditions import LEVEL

    view = context.view
    head, progress = view.head, view.syncing()
    host = _host_info(context)
    horizon, is_halted = context.horizon(host), context.is_halted(host)
    host.pop("horizon", None)  # health fields move from `host` to the answer's top level
    return {
        "condition": host.pop("condition", LEVEL),  # a host without health checks counts as healthy
        "conditions": host.pop("conditions", []),
        "ready": host.pop("ready", True),
        "version": software(),
        "nodeId": hex_data(view.node_id),
        "chainId": view.chain_id,
        "protocol": view.consensus().get("protocol"),
        "ledger": view.ledger.name,
        "first": view.first,
        "horizon": horizon.to_json(),
        "halted": is_halted,
        "capabilities": list(capabilities_of(view.ledger)),
        "height": head.number,
        "head": hex_data(head.hash),
        "timestamp": head.timestamp,
        "stateRoot": hex_data(head.state_root),
        "safe": _number_and_hash(view.safe),
        "finalized": _number_and_hash(view.finalized),
        "peers": len(view.peers()),
        "mempool": view.mempool(),
        "syncing": None if progress is None else progress._asdict(),
        "term": summarise_term(view),
        "host": host,
    }


def _timed(work: Callable[[], int]) -> tuple[int, float]:
    """Return the result of `work` and its CPU seconds."""
    began = time.thread_time()
    return work(), time.thread_time() - began


class Supply:
    """Handler of `raclette_supply`. Summing all balances is costly, so it runs in a thread and is cached."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()  # concurrent requests wait for one sum
        # The hash of the head that was summed last, and the answer for it.
        self._cached: tuple[bytes, dict[str, Any]] = (b"", {})
        # Monotonic time until which the cached sum is returned despite newer blocks.
        self._reuse_until = 0.0
        # Height up to which the view has added up the rewards.
        self._rewards_height = 0

    async def answer(self, context: Context) -> dict[str, Any]:
        """Return the sum of all balances (`supply`) and of all rewards (`issued`), in wei as decimal strings.

        Their difference is constant. Summing takes about a microsecond per account, so on a large state the result may
        be some blocks old: see `number`.
        """
        async with self._lock:
            view = context.view
            # `view.issued` caches its totals. Advance it in steps, so that no call blocks the event loop for long.
            while self._rewards_height < view.head.number:
                self._rewards_height = min(self._rewards_height + REWARDS_PER_TURN, view.head.number)
                view.issued(self._rewards_height)
                await asyncio.sleep(0)
            head = view.head
            cached_hash, _ = self._cached
            if cached_hash != head.hash and time.monotonic() >= self._reuse_until:
                # `entries` is a snapshot of the state, which another thread may read.
                entries, issued = view.entries(), str(view.issued(head.number))
                supply, seconds = await asyncio.to_thread(_timed, partial(view.ledger.supply, entries))
                self._cached = head.hash, {**_number_and_hash(head), "supply": str(supply), "issued": issued}
                self._reuse_until = time.monotonic() + (
                    SUPPLY_REUSE_FACTOR * seconds if seconds > SUPPLY_QUICK_S else 0
                )
            return self._cached[1]


def node_info(context: Context) -> dict[str, Any]:
    """Return the node id, chain id, genesis hash, protocol, ledger, software version and host information."""
    view = context.view
    return {
        "nodeId": hex_data(view.node_id),
        "chainId": view.chain_id,
        "genesisHash": hex_data(view.genesis.hash),
        "protocol": view.consensus().get("protocol"),
        "ledger": view.ledger.name,
        "version": software(),
        "host": _host_info(context),
    }


def peers(context: Context) -> list[dict[str, Any]]:
    """List connected peers: id, name (may be empty), height, score (0, less per fault), voting right.

    The name is the one that the tracker lists, else self-declared. A peer has pruned the blocks below its `first`.
    """
    names = node_names(context.view.node_id, context.backend.host_info())
    return [
        {
            "nodeId": hex_data(peer.node_id),
            "name": names.get(peer.node_id.hex(), ""),
            "height": peer.height,
            "first": peer.first,
            "score": peer.score,
            "isValidator": peer.is_validator,
        }
        for peer in context.view.peers()
    ]


def storage(context: Context) -> dict[str, Any]:
    """Return database statistics per table; unknown values are null.

    Sizes: `keys` (estimated), `disk_bytes`, `memory_bytes` (write buffers), `compression`. Counters since the database
    was opened (`counted_since`): `reads` (keys), `misses`, `scanned` (rows), `read_bytes`, `writes`, `deletes`,
    `written_bytes`, `stalls` (throttled writes). `engine` is `rocksdb`, or `memory` without `tables`.
    """
    statistics: dict[str, Any] = plain(context.backend.storage())
    return statistics


def consensus_state(context: Context) -> dict[str, Any]:
    """Return the engine's state: protocol, validators, head, and protocol fields such as view or difficulty.

    `skippable` has the longest phase, in `seconds` and in `blocks`, that Byzantine leaders can skip; null: any.
    """
    state: dict[str, Any] = plain(context.view.consensus())
    return state


def votes(context: Context) -> Any:
    """Return the counted votes of undecided heights; null if the protocol has no votes."""
    return plain(context.view.consensus().get("votes"))


def block_votes(context: Context, ref: BlockRef) -> dict[str, Any] | None:
    """Return the election of a block among rivals, as under `ballot`; null if it had none or is not on the chain.

    The `candidates` and their `voters` are those that the node knows; others may be missing. Each candidate also has
    `hash`, `miner`, `weight`, `elected` (it is on the chain) and `replaced` (it was elected, but is not on the chain).
    Nodes have an `id` and the `name` that they claim. Weights and `totalWeight` are null if the parent's state is gone.
    A candidate's `beneficiary` is its miner's account, and a voter's `account` holds its stake; null if unknown.

    Under `senate` and `hybrid` the block is the only candidate, and weights are seats. `committee` is then as in
    `raclette_committees`, with the block's `proposer`, `signers` and `signedSeats`, and whether each member `signed`.
    """
    from raclette.protocols import declaration_of
    from raclette.rpc.committees import Committees, as_election

    view = context.view
    header = find_header(view, ref)
    if header is None or view.canonical(header.number) != header:
        return None
    protocol = declaration_of(view.consensus()["protocol"])  # knows how to read this protocol's headers
    names = node_names(view.node_id, context.backend.host_info())
    if committee := Committees(view, protocol, names).of_block(header):
        return as_election(header, committee)
    election = election_of(view, protocol, header, view.beside())  # `beside` lists the side branches' headers
    if election is None:
        return None
    known = known_nodes(view.consensus(), names)  # full ids: a header may hold only a prefix of its miner's

    def miner(block: Header | None) -> dict[str, Any] | None:
        node_id = b"" if block is None else proposer_of(view, protocol, block, known)
        return describe_node(node_id, names) if node_id else None

    def voter(node_id: bytes) -> dict[str, Any]:
        account = hex_data(election.members[node_id].account) if node_id in election.members else None
        return describe_node(node_id, names) | {"weight": election.weight_of(node_id), "account": account}

    candidates = [
        {
            "hash": hex_data(candidate.hash),
            "miner": miner(candidate.header),
            "beneficiary": None if candidate.header is None else hex_data(candidate.header.beneficiary),
            "elected": candidate.hash == header.hash,
            "replaced": candidate.is_replaced,
            "weight": election.weight_of(*candidate.voters),
            "voters": list(map(voter, candidate.voters)),
        }
        for candidate in election.candidates
    ]
    # `weight_of` sums over node ids; the keys of `weights` are all who may vote.
    return {"number": header.number, "totalWeight": election.weight_of(*election.weights), "candidates": candidates}


def committees(context: Context) -> dict[str, Any] | None:
    """Return the committee of the `next` block and the latest elected `days`; null unless stake or mining chooses them.

    A committee has `seats`, of which `needed` must sign, and `members` with `id`, `name` and `seats`; that of a `block`
    also has a `leader` (null if unknown). It is `chosenBy` `stake`, `genesis`, mined `blocks` or `fruits`.

    Under `senate`, each member's `stake` and `totalStake` are decimal text in wei, after block `stakedAt`; they are
    null if that state is gone.

    Under `hybrid`, a committee has a `day`, a `state`, and the first and last of the `mined` blocks that elected it and
    of the blocks that it `ordered`; each member lists the blocks that it `mined`. At most 16 days are reported; an
    older one has no members, and `chosenBy` is null. The next election or handover is due when `minedHeight` reaches
    `changeDue`.
    """
    from raclette.protocols import declaration_of
    from raclette.rpc.committees import Committees

    view = context.view
    names = node_names(view.node_id, context.backend.host_info())
    return Committees(view, declaration_of(view.consensus()["protocol"]), names).current()


def leader(context: Context) -> Any:
    """Return the id of the current proposer; null if any node may propose."""
    return plain(context.view.consensus().get("leader"))


def certificate(context: Context, ref: BlockRef) -> dict[str, Any] | None:
    """Return the block's finality certificate; null if it has none (yet).

    For a final block that only a descendant's certificate proves, the answer is that descendant's, with the encoded
    `headers` from the block up to it.
    """
    view, header, headers_field = context.view, find_header(context.view, ref), {}
    if header is None:
        return None
    # Under a protocol with terms, a final block may lack its own certificate. The headers up to its first certified
    # descendant then prove it, by their parent hashes. Genesis needs no proof.
    needs_descendant = header.number > 0 and not view.certificate(header.hash) and view.terms() is not None
    if needs_descendant and (headers := up_to_certified(view, header)):
        header, headers_field = headers[-1], {"headers": [hex_data(one.encoded) for one in headers]}
    if not (data := view.certificate(header.hash)):
        return None
    block = {"blockNumber": hex(header.number), "blockHash": hex_data(header.hash)}
    return {**block, "certificate": hex_data(data), **headers_field}


def mempool(context: Context) -> Any:
    """Return the mempool's counts, bytes and limit."""
    return plain(context.view.mempool())


def evidence(context: Context) -> Any:
    """Return the collected proofs of misbehaviour."""
    return plain(list(context.view.evidence()))


def cautions(context: Context) -> list[str]:
    """List risky protocol and ledger parameters of the genesis file, each with value, risk and safe values."""
    return list(context.view.cautions())


async def query(context: Context, path: str, arguments: list[Any], ref: BlockRef) -> Any:
    """Run a named query of the ledger.

    The bank has `balance`, `nonce`, `account`, `public_key` (of an address) and `whois` (of a name); `coins` has
    `balance`, `outputs` and `output`; `poll` has `elections`, `election`, `tally` and `ballot`.
    See `raclette docs ledger-formats#queries`.
    """
    # Without arguments this query reads all holders of permissions, so `list_permissions` runs it in a thread.
    if path == PERMISSIONS and not arguments and permissions_of(context.view.ledger):
        return await list_permissions(context, require_header(context.view, ref))
    _, state = await context.lookup.require_state(context.view, ref)
    return plain(ask_ledger(context, path, arguments, state))


async def memos(context: Context, address: bytes, start: BlockRef, stop: BlockRef) -> dict[str, Any]:
    """List encrypted memos to or from an address in the blocks `start` to `stop`, oldest first.

    Each has the transaction's hash, block, sender, receiver, nonce, value, and the `sealed` bytes, which only sender
    and receiver can read. One call searches a limited range: continue at `nextBlock` until it is null.
    """
    view = context.view
    first, last = require_header(view, start).number, require_header(view, stop).number
    if last < first:
        raise invalid_parameters("invalid argument 2: the range ends before it begins")
    # Use the address index if the range is not pruned and the index covers recipients. Otherwise scan the blocks.
    if first >= view.first and knows_receivers(context):
        return await _indexed_memos(context, address, first, last)
    found: list[dict[str, Any]] = []
    next_block = first
    end = min(last, first + context.limits.memo_blocks_max - 1)
    for header in on_branch(view, first, end):
        if len(found) >= MEMOS_MAX:  # checked only between blocks, since `nextBlock` cannot point into one
            break
        block = view.block(header.hash)
        if block is not None:
            found.extend(await _memos_in_block(context, block, address))
        next_block = header.number + 1
    return {"memos": found, "nextBlock": hex(next_block) if next_block <= last else None}


async def _indexed_memos(context: Context, address: bytes, first: int, last: int) -> dict[str, Any]:
    """Answer `memos` from the address index: the transactions that the account sent (SENT) or that involve it (MET).

    A page ends at the first block boundary after MEMOS_MAX transactions, whether or not they have memos.
    """
    from raclette.primitives.sealed_memos import is_sealed

    found: list[dict[str, Any]] = []
    scanned, previous_block = 0, first
    # A `Place` is a block number and a position in that block.
    async for hit in find(context, (SENT, MET), address, Place(first, 0), Place(last + 1, 0), newest=False):
        if scanned >= MEMOS_MAX and hit.block.number > previous_block:
            return {"memos": found, "nextBlock": hex(hit.block.number)}
        scanned, previous_block, detail = scanned + 1, hit.block.number, hit.transaction.detail
        is_memo = isinstance(detail, EthereumTransaction) and is_sealed(detail.data)
        if is_memo and address in (hit.transaction.sender, detail.to):
            found.append(_memo_json(hit.block, hit.place.position, hit.transaction, detail))
    return {"memos": found, "nextBlock": None}


async def _memos_in_block(context: Context, block: Block, address: bytes) -> list[dict[str, Any]]:
    from raclette.primitives.sealed_memos import MEMO_MAGIC, is_sealed

    found = []
    await asyncio.sleep(0)  # yield to other requests
    for index, raw in enumerate(block.transactions):
        if MEMO_MAGIC not in raw:  # every memo starts with these bytes; this spares decoding most transactions
            continue
        await asyncio.sleep(0)
        transaction = _decode(context, raw)
        detail = None if transaction is None else transaction.detail
        if transaction is None or not isinstance(detail, EthereumTransaction) or not is_sealed(detail.data):
            continue
        if address in (transaction.sender, detail.to):
            found.append(_memo_json(block, index, transaction, detail))
    return found


def _decode(context: Context, raw: bytes) -> Transaction | None:
    try:
        return context.view.ledger.decode(raw)
    except Refused, DecodeError:
        return None


def _memo_json(block: Block, index: int, transaction: Transaction, detail: EthereumTransaction) -> dict[str, Any]:
    return {
        "transactionHash": hex_data(transaction.hash),
        "transactionIndex": hex(index),
        "blockNumber": hex(block.number),
        "blockHash": hex_data(block.hash),
        "timestamp": hex(block.header.timestamp),
        "from": hex_data(transaction.sender),
        "to": None if detail.to is None else hex_data(detail.to),
        "nonce": hex(detail.nonce),
        "value": hex(detail.value),
        "sealed": hex_data(detail.data),
    }


def _read_scalar(value: Any) -> Any:
    if not isinstance(value, (str, int, bool, type(None))):
        raise ValueError("each argument of a query must be a string, an integer, a boolean or null")
    return value


# The type of an RPC parameter: its name, description, parser and example.
ARGUMENTS = Kind(
    "array", "Strings, integers, booleans or null.", read_list(_read_scalar, QUERY_ARGUMENTS_MAX), [ADDRESS.example]
)


def register(table: MethodTable) -> None:
    """Add this file's methods. `add(...)` returns a decorator, which is applied to the handler.

    A development chain that forks a remote one answers them all locally: `Reads.NODE` marks a read of the node's own
    data, `Finds.OWN` a search of its own blocks. `returns` and `example` are for the reference.
    """
    add = table.add
    block = Parameter("block", KNOWN_BLOCK, LATEST)  # name, type and default
    add("raclette_status", Reads.NODE, returns="object", example={"height": 16, "peers": 3, "…": "…"})(status)
    totals = Supply()

    async def supply(context: Context) -> dict[str, Any]:
        return await totals.answer(context)

    supply.__doc__ = Supply.answer.__doc__  # for the reference
    add(
        "raclette_supply",
        Finds.OWN,
        returns="object",
        example={"number": 16, "hash": HASH.example, "supply": "5000", "issued": "0"},
    )(supply)
    add("raclette_nodeInfo", Reads.NODE, returns="object")(node_info)
    add("raclette_peers", Reads.NODE, returns="array of objects")(peers)
    add(
        "raclette_storage",
        Reads.NODE,
        returns="object",
        example={"engine": "rocksdb", "tables": [{"table": "bodies", "writes": 16, "…": "…"}], "…": "…"},
    )(storage)
    add(
        "raclette_consensusState",
        Reads.NODE,
        returns="object",
        example={"protocol": DEFAULT_PROTOCOL, "view": 0, "…": "…"},
    )(consensus_state)
    add("raclette_votes", Reads.NODE, returns="object or null", example={"17": {"prepares": 3, "commits": 1}})(votes)
    add("raclette_blockVotes", Reads.NODE, block, returns="object or null")(block_votes)
    add("raclette_committees", Reads.NODE, returns="object or null")(committees)
    add("raclette_leader", Reads.NODE, returns="node id or null", example="0x" + "a1" * 32)(leader)
    add("raclette_certificate", Reads.NODE, block, returns="object or null")(certificate)
    add(
        "raclette_memos",
        Finds.OWN,
        Parameter("address", ADDRESS),
        Parameter("start", KNOWN_BLOCK, BlockRef(tag="earliest"), example="earliest"),
        Parameter("stop", KNOWN_BLOCK, LATEST),
        returns="object",
        example={"memos": [{"from": ADDRESS.example, "sealed": "0x6d656d6f01…", "…": "…"}], "nextBlock": None},
    )(memos)
    add(
        "raclette_mempool",
        Reads.NODE,
        returns="object",
        example={"pending": 2, "queued": 0, "bytes": 236, "limit": 10000},
    )(mempool)
    add("raclette_evidence", Reads.NODE, returns="array of objects", example=[])(evidence)
    add("raclette_cautions", Reads.NODE, returns="array of strings", example=["seats 100: …; 1024 and more are safe"])(
        cautions
    )
    add(
        "raclette_query",
        Reads.NODE,
        Parameter("path", TEXT, about="Name of the query.", example="balance"),
        Parameter("arguments", ARGUMENTS, []),
        block,
        returns="the query's result",
        example="0x56bc75e2d63100000",
    )(query)
