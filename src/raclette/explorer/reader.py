"""`Reader`, through which the explorer's page handlers and templates read the chain, and its caches.

`routes` creates one `Reader` for each request. Templates receive it as `reader`, so search them before you rename a
member. Its cached properties last for that request; `ReaderCaches` holds what lasts longer.

Pages show accounts by name, and must not let one account pass for another. The sources of names, most trusted first:

- `label`: a *local* name, given by the node's operator, or the fixed name of a built-in address.
- `registered_name`: the name in the *directory*, a registry in the chain's state. `name` gives the label, else this.
- `announced_names`: those of peers that announce the account to the *tracker*, the peer discovery server.
- `own_name`: what a contract calls itself.

One name can therefore stand for several accounts; a `Meaning` is one of them, with the source.
"""

import statistics
from collections import Counter, OrderedDict
from collections.abc import Mapping
from functools import cached_property
from itertools import pairwise
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import ZERO_ADDRESS, Header
from raclette.chain.ledger import StateReader, optional_members
from raclette.chain.validator_registry import ROLL_ADDRESS
from raclette.explorer.known_contracts import ArtifactIndex, KnownContract
from raclette.explorer.protocol_texts import DEV, declared_by
from raclette.explorer.stopwatch import Stopwatch
from raclette.explorer.tokens import Token, TokenCache
from raclette.explorer.transaction_outcomes import Outcome, weight_of
from raclette.explorer.visitors import VisitorUploads
from raclette.ledgers import capabilities_of
from raclette.ledgers.bank.directory import DIRECTORY_ADDRESS
from raclette.ledgers.community.entries import ENTRIES_ADDRESS
from raclette.ledgers.community.notary import NOTARY_ADDRESS
from raclette.ledgers.community.treasury.actions import RESERVE
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS
from raclette.ledgers.poll.actions import POLL_ADDRESS
from raclette.ledgers.traits import PAYMENTS
from raclette.live.transport.limits import NAME_BYTES_MAX
from raclette.node.horizon import Horizon
from raclette.primitives.account_names import Meaning, PeerNames, Source, claimants_in, meanings_in, ranked
from raclette.primitives.currency import Currency
from raclette.primitives.errors import Misuse, RacletteError
from raclette.primitives.keys import is_like_address
from raclette.primitives.spelling import name_key, parse_hex
from raclette.primitives.text import node_label
from raclette.protocols import Declaration
from raclette.rpc.block_votes import known_nodes, node_names, proposer_of
from raclette.rpc.committees import Committees
from raclette.rpc.elections import Electorates
from raclette.rpc.encoding import ResultCache
from raclette.rpc.http.site import PageRequest
from raclette.rpc.lookup import has_contracts
from raclette.rpc.render import block_size
from raclette.rpc.transaction_rate import RATE_BLOCKS
from raclette.rpc.worst_condition import worst_condition

# Most block sizes cached, about 200 bytes each.
SIZES_MAX = 10_000
# Size of the cache of transaction outcomes, in units of about 100 bytes: one outcome without events (`weight_of`).
OUTCOMES_MAX = 30_000
# Once a page has named this many accounts, `name` skips the directory: each lookup takes some ten microseconds.
NAMES_MAX = 200
# Labels of addresses that have no private key.
_LABELS = {
    ZERO_ADDRESS: "zero address",
    DIRECTORY_ADDRESS: "directory",
    ROLL_ADDRESS: "validator registry",
    POLL_ADDRESS: "ballot box",
    ENTRIES_ADDRESS: "entries",
    NOTARY_ADDRESS: "notary",
    PERMISSIONS_ADDRESS: "permissions",
}


class NotFound(RacletteError):
    """A requested item does not exist. The message is shown to the visitor."""


class Size(NamedTuple):
    """A block's transaction count and size in bytes."""

    transactions: int
    bytes: int


class BlockSizeCache:
    """Cache of block sizes, which never change and are slow to read."""

    def __init__(self) -> None:
        self._sizes: OrderedDict[bytes, Size] = OrderedDict()

    def of(self, header: Header, load_block: Any) -> Size | None:
        """Return a block's size; None if it is not cached and `load_block(hash)` gives None instead of a `Block`."""
        size = self._sizes.get(header.hash)
        if size is None:
            block = load_block(header.hash)
            if block is None:
                return None
            size = self._sizes[header.hash] = Size(len(block.transactions), block_size(block))
            if len(self._sizes) > SIZES_MAX:
                self._sizes.popitem(last=False)
        return size


class ReaderCaches:
    """Caches and uploads that the explorer keeps between requests."""

    def __init__(self, artifacts: ArtifactIndex, names: Mapping[bytes, str]) -> None:
        """Start empty. `names` are local account names, which override the chain's directory."""
        self.sizes = BlockSizeCache()
        self.outcomes: ResultCache[tuple[Outcome, ...]] = ResultCache(OUTCOMES_MAX, weight_of)
        self.stopwatch = Stopwatch()  # measures how long transactions take to become final
        self.artifacts, self.names = artifacts, names  # `artifacts` finds a contract's ABI and sources by its code
        self.visitors = VisitorUploads()  # ABIs that visitors have uploaded for their own use
        self.tokens = TokenCache()
        self.electorates = Electorates()  # the voters' weights in secret elections


class BlockSummary(NamedTuple):
    """A block summary for lists and diagrams. `fill` is the percentage of its gas limit that is used."""

    header: Header
    size: Size
    fill: float
    is_final: bool


class Reader:
    """Chain access for one request."""

    def __init__(self, visit: PageRequest, caches: ReaderCaches) -> None:
        self.visit = visit
        self.context = visit.context  # the same resources that an RPC handler gets
        # Read-only access to the node's blocks, state and mempool.
        self.view = visit.context.view
        self.caches = caches
        # This request's results of `name` and `needs_address`, by address, and of `state`.
        self._names: dict[bytes, str] = {}
        self._needs_address: dict[bytes, bool] = {}
        self._state: StateReader | None = None

    # Blocks

    def summarise_block(self, header: Header) -> BlockSummary:
        """Summarise a block. If the node lacks its body, the size is the header's, with no transactions."""
        size = self.caches.sizes.of(header, self.view.block) or Size(0, len(header.encoded))
        fill = 100 * header.gas_used / header.gas_limit if header.gas_limit else 0
        return BlockSummary(header, size, fill, header.number <= self.view.finalized.number)

    def latest_blocks(self, count: int, newest: int | None = None) -> list[BlockSummary]:
        """Summarise the last `count` blocks up to `newest`, newest first."""
        top = self.view.head.number if newest is None else min(newest, self.view.head.number)
        # Blocks below `view.first` have been pruned. `top` is tried even then, since its header may remain.
        lowest = max(min(top, self.view.first), top - count + 1)
        headers = (self.view.canonical(number) for number in range(top, lowest - 1, -1))
        return [self.summarise_block(header) for header in headers if header is not None]

    def find_header(self, name: str) -> Header:
        """Find a header by number, hash or a tag such as "latest". Raises NotFound."""
        header = None
        if name.isdecimal() and len(name) < 20:  # such a number fits into 64 bits
            header = self.view.canonical(int(name))
        elif (digest := as_bytes(name, size=32)) is not None:
            header = self.view.header(digest)
        elif name in ("latest", "finalized", "safe"):
            header = {"latest": self.view.head, "finalized": self.view.finalized, "safe": self.view.safe}[name]
        if header is None:
            first = self.view.genesis.number  # 0, unless this is a development chain forked from a remote one
            note = f" This chain continues another one after block {first}." if first else ""
            raise NotFound(f"There is no block {name[:80]} here.{note}")
        return header

    def block(self, header: Header) -> Block:
        """Return the full block. Raises NotFound."""
        block = self.view.block(header.hash)
        if block is None:
            raise NotFound(f"This node has the header of block {header.number}, but not its transactions.")
        return block

    def is_canonical(self, header: Header) -> bool:
        """Return whether the block is on the head's branch."""
        return self.view.canonical(header.number) == header

    # Accounts

    @property
    def state(self) -> StateReader:
        """The state at the head. Raises NotFound."""
        if self._state is None:
            self._state = self.view.state(self.view.head.hash)
        if self._state is None:
            raise NotFound("This node has no state yet: it is still joining the network. Try again later.")
        return self._state

    def tally(self, election: str) -> Any:
        """Return an election's tally, in which a member with several keys is one voter; None if there is none."""
        return self.query_ledger("member_tally", election) or self.query_ledger("tally", election)

    def query_ledger(self, path: str, *arguments: Any) -> Any:
        """Run the query `path` of the ledger (the chain's state machine) at the head; None if it has no such query."""
        try:
            return self.view.ledger.query(path, arguments, self.state)
        except Misuse:
            return None

    async def secret_election(self, name: str) -> dict[str, Any] | None:
        """Return a secret election's status, with figures on its voters in `electorate`; None if it is unknown."""
        if (status := self.query_ledger("secret_election", name)) is None:
            return None
        return {**status, "electorate": await self.caches.electorates.read(self.view, status, self.state)}

    def choice(self, election: str, number: int) -> str:
        """Return the text of an election's choice `number`, counted from 0; if unknown, "choice 1" for 0 and so on."""
        choices = (self.query_ledger("election", election) or {}).get("choices", ())
        return choices[number] if number < len(choices) else f"choice {number + 1}"

    def label(self, address: bytes) -> str:
        """Return an account's local or built-in name, or "". Unlike other names, its owner cannot choose it."""
        # The reserve holds the part of the chain's own currency that is not in circulation.
        if address == RESERVE and self.currency:
            return "reserve"
        return self.caches.names.get(address) or _LABELS.get(address) or ""

    def name(self, address: bytes) -> str:
        """Return an account's label, else its registered name (within NAMES_MAX), else ""."""
        name = self._names.get(address)
        if name is None:
            name = self.label(address)
            if not name and len(self._names) < NAMES_MAX:
                name = self.registered_name(address)
            self._names[address] = name
        return name

    @cached_property
    def _peers(self) -> PeerNames:
        """The accounts that this node and the peers in its list from the tracker announce."""
        return PeerNames(self._host_info)

    def announced_names(self, address: bytes) -> list[str]:
        """Return the names of the peers that announce this account to the tracker.

        Names that are also local or registered names are left out. A peer can announce any account, so pages must
        show the address beside these names.
        """
        return [peer.name for peer in self._peers.announcing(address) if self.resolve_name(peer.name) is None]

    async def meanings(self, name: str) -> list[Meaning]:
        """Return all accounts that a name can mean, ignoring case, in order of precedence."""
        # `_peers` does not list peers that are offline, so ask the tracker too.
        should_ask_tracker = self._peers.has_tracker and len(name) <= NAME_BYTES_MAX and not is_like_address(name)
        reply = await self.context.backend.find_peer(name) if should_ask_tracker else None
        # The reply has a record for each peer that claims the name. `ranked` keeps one meaning for each account.
        at_tracker = [meaning for record in claimants_in(reply) for meaning in meanings_in(record)]
        return ranked([*self._local_and_registered(name), *at_tracker, *self._peers.called(name)])

    def needs_address(self, address: bytes) -> bool:
        """Return whether a page must show the address, because the account's name is missing or ambiguous."""
        if address not in self._needs_address:
            name = self.name(address)
            self._needs_address[address] = not name or self.has_namesake(name, address)
        return self._needs_address[address]

    def has_namesake(self, name: str, address: bytes) -> bool:
        """Return whether the operator, the directory or a listed peer gives the name to another account."""
        return any(one.address != address for one in (*self._local_and_registered(name), *self._peers.called(name)))

    def own_name(self, address: bytes) -> str:
        """Return a contract's token symbol, else its name, else "". It can be spoofed, so show the address beside it.

        This reads only the caches that `token` and `contract` fill.
        """
        token = self.caches.tokens.cached(address)
        code = self.code(address) if token is None else b""
        known = self.caches.artifacts.cached(code) if code else None
        return token.symbol if token else known.name if known else ""

    def registered_name(self, address: bytes) -> str:
        """Return an account's name in the chain's directory, or ""."""
        return (self.query_ledger("account", address) or {}).get("name") or ""

    def resolve_name(self, name: str) -> bytes | None:
        """Resolve a name of the operator or the directory, ignoring case; return None if it is unknown."""
        return next((one.address for one in self._local_and_registered(name)), None)

    def _local_and_registered(self, name: str) -> list[Meaning]:
        """Return the accounts to which the operator and the directory give a name."""
        key = name_key(name)
        meanings = [
            Meaning(local, Source.OPERATOR, account)
            for account, local in self.caches.names.items()
            if name_key(local) == key
        ]
        entry = self.query_ledger("whois", key)  # the directory's entry for the name
        if entry is not None and (address := as_bytes(entry["address"], size=20)):
            meanings.append(Meaning(key, Source.DIRECTORY, address))
        return meanings

    # Nodes

    @cached_property
    def consensus(self) -> dict[str, Any]:
        """The consensus engine's status: "protocol" is its name, and "validators", if present, has ids in 0x hex."""
        return self.view.consensus()

    @cached_property
    def voters(self) -> list[bytes]:
        """The ids of the current validators."""
        return [bytes.fromhex(node[2:]) for node in self.consensus.get("validators", ())]

    @cached_property
    def _host_info(self) -> dict[str, Any]:
        """The status of the node's process, with its name, connections and tracker."""
        return self.context.backend.host_info()

    @cached_property
    def _node_names(self) -> dict[str, str]:
        return node_names(self.view.node_id, self._host_info)

    @cached_property
    def _known_nodes(self) -> list[bytes]:
        """The ids from which `maker` completes a proposer's id, of which a header may hold only a prefix."""
        return known_nodes(self.consensus, self._node_names)

    @cached_property
    def committees(self) -> Committees:
        """The reader of committees that are drawn by stake or elected by mining."""
        return Committees(self.view, self.declared, self._node_names)

    def node_name(self, node_id: bytes) -> str:
        """Return a node's self-declared name, with its id if another node has that name too; or a prefix of its id."""
        name = self._node_names.get(node_id.hex(), "")
        return self.node_label(node_id) if name in self._shared_names else name or node_id.hex()[:8]

    def node_label(self, node_id: bytes) -> str:
        """Return a node's id and name, for a text on which operators may act."""
        return node_label(node_id.hex(), self._node_names.get(node_id.hex(), ""))

    @cached_property
    def _shared_names(self) -> set[str]:
        return {name for name, nodes in Counter(self._node_names.values()).items() if name and nodes > 1}

    @cached_property
    def declared(self) -> Declaration:
        """The declaration of the chain's protocol: its descriptions, and its hooks for reading blocks."""
        return declared_by(self.consensus["protocol"])

    def maker(self, header: Header) -> str:
        """Return the name of the block's proposer, or "" if the header does not identify it."""
        node = proposer_of(self.view, self.declared, header, self._known_nodes) if header.number else b""
        return self.node_name(node) if node else ""

    # Contracts

    def code(self, address: bytes) -> bytes:
        """Return the contract code at an address; empty if there is none."""
        ledger = self.view.ledger
        return ledger.code(address, self.state) if has_contracts(ledger) else b""

    async def contract(self, address: bytes) -> KnownContract | None:
        """Return the known name, ABI and sources of the contract at an address, or None.

        If there is no public ABI, the visitor's own unverified upload is used. Searches run in a helper thread.
        """
        code = self.code(address)
        if not code:
            return None
        artifacts = self.caches.artifacts
        known = artifacts.cached(code) or await self.context.lookup.run_in_helper(lambda: artifacts.find(code))
        if known is not None and known.interface.entries:  # it has an ABI
            return known
        return self.caches.visitors.find(self.visit.visitor, code) or known

    async def token(self, address: bytes) -> Token | None:
        """Return a contract's symbol and decimals, or None if it is not a token."""
        return await self.caches.tokens.of(self.context, address)

    # The chain

    @cached_property
    def currency(self) -> Currency | None:
        """The currency that the chain defines for itself; None if it uses the default coin."""
        return optional_members(self.view.ledger).own_currency

    @cached_property
    def is_dev(self) -> bool:
        """Whether this is a development chain, whose coin is called ETH."""
        return self.declared is DEV

    @cached_property
    def has_payments(self) -> bool:
        """Whether the ledger's transactions have a recipient and a value."""
        return PAYMENTS in capabilities_of(self.view.ledger)

    def block_interval(self) -> float | None:
        """Return the median seconds between the newest blocks; None if they span no time.

        Timestamps are whole seconds, so the median can be 0. The mean is returned in that case.
        """
        times = [summary.header.timestamp for summary in self.latest_blocks(RATE_BLOCKS) if summary.header.number]
        gaps = [after - before for after, before in pairwise(times)]
        return (statistics.median(gaps) or statistics.fmean(gaps)) if any(gaps) else None

    # The node

    @cached_property
    def horizon(self) -> Horizon:
        """The blocks that the node's answers cover. Its `note` warns if the node may lack part of the chain."""
        return self.context.horizon(self._host_info)

    @cached_property
    def chain_notice(self) -> str:
        """A warning that the chain has halted, or that this node may lack part of it; otherwise empty."""
        return "The chain has halted." if self.context.is_halted(self._host_info) else self.horizon.note

    @cached_property
    def notices(self) -> list[str]:
        """The warnings shown on every page.

        The node's worst health problem often explains `chain_notice`, so the two are joined into one warning.
        """
        worst = worst_condition(self._host_info)
        problem = f"This node reports the problem {worst['name']}: {worst['detail']}." if worst else ""
        notice = f"{self.chain_notice} {problem}".strip()
        return [notice] if notice else []


def as_bytes(text: str, size: int) -> bytes | None:
    """Parse hex with an optional 0x; return None unless it has exactly `size` bytes."""
    try:
        data = parse_hex(text)
    except ValueError:
        return None
    return data if len(data) == size else None
