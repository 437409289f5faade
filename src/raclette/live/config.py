"""Configuration of a node and of a tracker: TOML files, overridden by the environment.

Every wrong key or value is reported by its full path with what is accepted there. `settings.md` is generated from
these models. An environment variable `RACLETTE_<SECTION>__<KEY>` overrides a key. Paths in a file are relative to the
file.

A *tracker* is a server that gives nodes the addresses of peers. A *node id* is a node's public key. Each `Section`
class is one table of a file; its docstring and its fields' descriptions are the operator's documentation. `load_config`
is the entry point. The base class `Section` refuses unknown keys, and converts text such as "5" to a field's type. Each
`_valid_*` function then returns the text to store, possibly normalised, or raises ValueError.
"""

import re
import types
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal, get_args, get_origin

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError, model_validator
from pydantic_core import ErrorDetails

from raclette.chain.limits import HISTORY_ALL, HISTORY_DEFAULT, RETENTION, ChainLimits
from raclette.live.addresses import parse_host_port, parse_peer, parse_proxy, without_scheme
from raclette.live.config_coercion import Section
from raclette.live.config_environment import read_variable, variables_for
from raclette.live.config_storage import StorageSection, TableSection
from raclette.live.faucet.limits import FaucetLimits
from raclette.live.peer_budget import BudgetLimits
from raclette.live.tracker.policy import NeighbourPolicy
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.controls import check_name
from raclette.live.transport.limits import TransportLimits
from raclette.node.config import FLOOD_MAX
from raclette.node.pruning_handler import check_keep_blocks
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.amounts import format_amount, parse_amount
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.keys import parse_address
from raclette.primitives.signing import parse_node_id
from raclette.primitives.spelling import did_you_mean, parse_number, same_text
from raclette.primitives.units import MEBIBYTE, SECOND
from raclette.protocols.parameters import accepts
from raclette.store.text_files import read_toml

_DEFAULTS = TransportLimits()
_FAUCET = FaucetLimits()
ALL = "all"  # the value of `node.history` that keeps every past state
_ACCOUNT_KEY = re.compile("0[23][0-9a-f]{64}")  # a compressed secp256k1 public key
# Characters of a wrong value that an error message quotes.
_SHOWN_MAX = 80
# A tebibyte a second: more than any machine reads, so it is no limit.
_MIB_PER_S_MAX = 1_048_576


def _valid_host_port(text: str) -> str:
    text = without_scheme(text)
    host, _ = parse_host_port(text)
    if ".." in host:
        raise ValueError(f"the host {host!r} has two dots in a row; remove one")
    return text


def _valid_optional_host_port(text: str) -> str:
    return _valid_host_port(text) if text else text


def _valid_peer(text: str) -> str:
    parse_peer(text)
    return text


def _valid_optional_peer(text: str) -> str:
    return _valid_peer(text) if text else text


def _valid_node_id(text: str) -> str:
    parse_node_id(text)
    return text


def _valid_name(text: str) -> str:
    try:
        return check_name(same_text(text))  # `same_text` strips the text and normalises its Unicode
    except DecodeError as error:
        raise ValueError("a name must have only printable characters, and at most 64 bytes") from error


def _valid_address(text: str) -> str:
    try:
        parse_address(text)
    except DecodeError as error:
        raise ValueError(f"{error.detail}; accepted: 0x and 40 hexadecimal digits") from error
    return text


def _valid_named_address(text: str) -> str:
    """Validate and normalise `name=0x…`, which gives an account a name."""
    name, _, address = text.rpartition("=")
    return f"{_valid_name(name.strip())}={_valid_address(address.strip())}"


def _valid_account_key(text: str) -> str:
    digits = text.lower().removeprefix("0x")
    if digits and not _ACCOUNT_KEY.fullmatch(digits):
        raise ValueError(
            f"{text[:_SHOWN_MAX]!r} has {len(digits)} characters; accepted: a compressed public key, 66 hexadecimal "
            "digits that begin with 02 or 03"
        )
    return digits


def _valid_policy(text: str) -> str:
    text = text.lower().replace(" ", "")
    try:
        NeighbourPolicy.parse(text)
    except ConfigError as error:
        raise ValueError(str(error).removeprefix("tracker.neighbours: ")) from error
    return text


def _valid_amount(text: str) -> str:
    parse_amount(text)
    return text


def _valid_history(text: str) -> str:
    # HISTORY_DEFAULT is also the minimum, since consensus protocols may read states that far below the head.
    if text.lower() == ALL:
        return ALL
    number = parse_number(text)
    # `number % 1` is non-zero for a fraction.
    if number is None or number % 1 or not HISTORY_DEFAULT <= number < HISTORY_ALL:
        raise ValueError(f'accepted: "{ALL}", or a number of blocks from {HISTORY_DEFAULT} on')
    return str(int(number))


def _valid_trust(text: str) -> str:
    """Validate and normalise `NUMBER:HASH`, a block that the chain must have. Empty text stays empty."""
    return text and str(TrustedBlock.parse(text))


HostPort = Annotated[str, AfterValidator(_valid_host_port)]
OptionalHostPort = Annotated[str, AfterValidator(_valid_optional_host_port)]
Peer = Annotated[str, AfterValidator(_valid_peer)]
OptionalPeer = Annotated[str, AfterValidator(_valid_optional_peer)]
NodeId = Annotated[str, AfterValidator(_valid_node_id)]
Name = Annotated[str, AfterValidator(_valid_name)]
Address = Annotated[str, AfterValidator(_valid_address)]
NamedAddress = Annotated[str, AfterValidator(_valid_named_address)]  # `name=0x…`
AccountKey = Annotated[str, AfterValidator(_valid_account_key)]
Policy = Annotated[str, AfterValidator(_valid_policy)]
Amount = Annotated[str, AfterValidator(_valid_amount)]
History = Annotated[str, AfterValidator(_valid_history)]

# The default limit of connections, and of queued requests, at the port of the wallet page (a web wallet that the node
# serves) behind a reverse proxy. It allows several waiting calls for each of 3,000 users' phones.
PROXIED_PAGE_LIMIT = 16_384


class NodeSection(Section):
    """Identity and role of the node."""

    name: Name = Field(
        default="",
        description="Name shown to peers. If it is taken at the tracker, a prefix of the node id is appended. "
        "If a squatter holds that name too, the node gets a random suffix, and peers no longer find it by its name.",
    )
    data_dir: Path = Field(default=Path("data"), description="Directory of the database; made if missing.")
    key_file: Path | None = Field(
        default=None,
        description="The node's private key (PEM); made if missing. Default: `node.key` in `data_dir`. Only its owner "
        "may read it (mode 0600), and its group if the owner is root (0440), as for a container's mounted secret.",
    )
    genesis: Path = Field(default=Path("genesis.json"), description="The chain's genesis file: the same at every node.")
    active: bool = Field(default=True, description="Propose, vote or mine; false: only follow.")
    joined: bool = Field(
        default=False,
        description="Set by `raclette join` for a node that joins an existing chain. The health checks then do not "
        "expect the node to vote until it has been made a validator.",
    )
    trust: Annotated[str, AfterValidator(_valid_trust)] = Field(
        default="",
        description="A final block that the chain must have, as `NUMBER:HASH`; empty: none. It "
        "[protects](../operate/change-validators.md#protect-new-nodes-from-a-false-past) from a past that removed "
        "validators have signed.",
    )
    beneficiary: Address = Field(
        default="0x" + "00" * 20,
        description="Address that is paid for this node's blocks. An active node needs it if blocks have a reward.",
    )
    account_key: AccountKey = Field(
        default="",
        description="Compressed public key (66 hex digits) of the account that "
        "the tracker announces under the node's name; empty: none.",
    )
    gate_threads: int = Field(
        default=0,
        ge=0,
        le=64,
        description="Threads that verify signatures. With 0 the event loop does so, which costs the least CPU time.",
    )
    miner_threads: int = Field(
        default=1,
        ge=0,
        le=1024,
        description="Threads that search nonces, under proof of work. With 0 (`nakamoto`), one thread mines only on "
        "request: from `raclette chain mine` until the next block.",
    )
    history: History = Field(
        default=str(HISTORY_DEFAULT),
        description=f"Past states kept for calls, balances, traces and proofs: a number of blocks "
        f'below the newest, or `"{ALL}"`. Can be changed at any time; deleted states are not restored. '
        f"Merkle proofs for states older than {HISTORY_DEFAULT} blocks are served only until the history holds "
        f"{ChainLimits().proof_rows_max:,} changed values; an idle `evm` network writes so many in about three days.",
    )
    keep_blocks: int = Field(
        default=0,
        ge=0,
        description=f"Final blocks to keep; older ones are [pruned](../operate/storage.md#pruning) for good. "
        f"0 keeps all; another value must be at least {RETENTION.keep_min:,}, and at least `history`.",
    )
    flood_max: int = Field(
        default=FLOOD_MAX,
        ge=0,
        description="The most linked validators, counting this node, among which it sends its status and the votes of "
        "`ballot` to all. Among more, it [sends them to a few](../../spec/repetition.md#thin-relay).",
    )
    index: bool = Field(
        default=True,
        description="Index transactions by account, for explorers. The index is built in the "
        "background, and can be turned on at any time, also for existing blocks.",
    )
    compiled_code: bool = Field(
        default=True,
        description="Use machine code for Keccak, the trie, transfer decoding, the EVM and the nonce search. false: "
        "Python and libraries give the same results more slowly, and the cache of machine code is not touched "
        "([security](../../SECURITY.md#compiled-code)).",
    )

    @model_validator(mode="after")
    def _check_keep_blocks(self) -> NodeSection:
        check_keep_blocks(self.keep_blocks, self.history_depth)
        return self

    @property
    def history_depth(self) -> int:
        """`history` as a number of blocks."""
        return HISTORY_ALL if self.history == ALL else int(self.history)


class NetworkSection(Section):
    """Listening address and peers."""

    listen: HostPort = Field(
        default="127.0.0.1:7045",
        description="Address for peers; port 0: any free one. `[::]` takes IPv6 and IPv4. If the machine does not have "
        "the address yet, the node listens there as soon as it has. This holds for every `listen` key.",
    )
    advertise: OptionalHostPort = Field(
        default="",
        description="Where others dial this node. Default: `listen`; if that is a wildcard, the address is found anew "
        "at each connection to the tracker.",
    )
    peers: tuple[Peer, ...] = Field(
        default=(),
        description='Peers to keep links with: `"<node id in hex>@host:port"`. Over them a validator finds the others. '
        "A peer with several addresses has an entry for each.",
    )
    tracker: OptionalPeer = Field(default="", description="The tracker, written like a peer; empty: none.")
    allow: tuple[NodeId, ...] = Field(
        default=(),
        description="Node ids to admit besides validators, `peers` and nodes with the chain's permission `connect`. "
        "If it names any, all other nodes are refused ([permissions](../operate/permissions.md#nodes)).",
    )
    share_genesis: bool = Field(
        default=True,
        description="Serve machines that run `raclette join`: send them the genesis file, snapshots of the state, "
        "and the addresses of validators, configured peers and the tracker. Also send the genesis file "
        "to RPC clients, which need it for `--verify` and receipts.",
    )
    max_peers: int = Field(
        default=64,
        ge=1,
        le=1024,
        description="Maximum number of peers to dial, including those from the tracker. A quarter is reserved for "
        "validators and for peers that have delivered new blocks or transactions.",
    )


class RpcSection(Section):
    """JSON-RPC for wallets and the command line."""

    enabled: bool = Field(default=True, description="Serve JSON-RPC at all.")
    listen: HostPort = Field(default="127.0.0.1:8545", description="Address for clients.")
    methods: tuple[Literal["read", "send", "trace", "admin"], ...] = Field(
        default=("read", "send", "trace", "admin"),
        description="The [groups of methods](../operate/public-rpc.md#limit-the-methods) to serve. The explorer and "
        "shared files need `read`.",
    )
    explorer: bool = Field(default=True, description="Serve the block explorer at `/explorer`.")
    files: bool = Field(
        default=True,
        description="Serve the files that `raclette file share` has stored on this machine, at `/files/` "
        "and their SHA-256.",
    )
    names: tuple[NamedAddress, ...] = Field(
        default=(),
        description='Account names for the explorer, each as `"alice=0x…"`; other accounts show on-chain names.',
    )
    origins: tuple[str, ...] = Field(default=(), description='Web origins that may call, besides loopback; `"*"`: any.')
    vhosts: tuple[str, ...] = Field(
        default=(), description="Host names by which this server may be called, besides localhost."
    )
    max_connections: int = Field(default=512, ge=1, le=65_536, description="Maximum open connections of all clients.")
    max_websockets: int = Field(default=128, ge=1, le=65_536, description="Maximum WebSockets among the connections.")
    max_waiting_mib: int = Field(
        default=512, ge=1, le=65_536, description="Maximum MiB of unread answers; then requests wait or fail."
    )
    max_subscriptions: int = Field(
        default=512,
        ge=1,
        le=65_536,
        description="Maximum subscriptions of one WebSocket. The limit for all WebSockets together is this number or "
        "16 times `max_websockets`, whichever is larger.",
    )
    max_notifications: int = Field(
        default=1_024, ge=1, description="Unsent notifications at which a WebSocket is closed."
    )
    max_filters: int = Field(default=1_000, ge=1, le=65_536, description="Maximum event filters of all clients.")
    max_live_pages: int = Field(default=128, ge=1, le=65_536, description="Open explorer pages with live updates.")
    max_downloads: int = Field(
        default=32, ge=1, le=1_024, description="Shared files sent at once; further requests wait."
    )
    download_wait_s: float = Field(
        default=20.0, gt=0, le=86_400, description="Seconds that a queued download waits if no running one advances."
    )
    max_queued_requests: int = Field(
        default=512, ge=1, le=65_536, description="Maximum requests that await their turn or a transaction's receipt."
    )
    max_request_mib: int = Field(default=2, ge=1, le=1_024, description="MiB of a request or WebSocket message.")
    max_batch: int = Field(default=1_000, ge=1, le=1_000_000, description="Maximum calls in a JSON-RPC batch.")
    max_response_mib: int = Field(default=25, ge=1, le=4_096, description="MiB of the response to one request.")
    request_timeout_s: float = Field(default=30.0, gt=0, le=86_400, description="Seconds to answer one request.")
    delivery_timeout_s: float = Field(
        default=15.0,
        gt=0,
        le=86_400,
        description="Seconds that a client's transfer may lag behind 100 kbit/s (requests) or 67 kbit/s (answers).",
    )
    max_call_gas: int = Field(default=50_000_000, ge=21_000, le=2**40, description="Gas of one `eth_call` or estimate.")
    trace_timeout_s: float = Field(default=5.0, gt=0, le=86_400, description="Seconds after which a trace fails.")
    max_trace_steps: int = Field(default=2_000_000, ge=1, description="Executed opcodes after which a trace fails.")
    client_share: float = Field(
        default=0.25,
        gt=0,
        le=1,
        description="Fraction of the connections, request slots and memory that one client (an IPv4 /24 or IPv6 /64) "
        "keeps when they run out. Set 1 behind a proxy that is not in `trusted_proxies`: all clients look like one.",
    )
    max_log_blocks: int = Field(
        default=100_000,
        ge=1,
        description="Block range of one log query or `trace_filter`. For a log query with an address, only blocks "
        "that are not yet in the index (`index` under `[node]`) count.",
    )
    extra_data: Literal["auto", "whole", "cut"] = Field(
        default="auto",
        description="How to return a header's `extraData` of over 32 bytes: `whole`, so that clients can check the "
        "block's hash, or `cut`, as web3.py needs. `auto` cuts for the `User-Agent` of web3.py and its transports.",
    )
    trusted_proxies: tuple[Annotated[str, AfterValidator(parse_proxy)], ...] = Field(
        default=(),
        description="IP addresses or networks of reverse proxies that add the client's address to `X-Forwarded-For`. "
        "Limits then hold for that address. List only proxies: a listed host can claim to be any client.",
    )


class FaucetSection(Section):
    """An account that funds new users (`raclette register NAME --fund 25`); disabled without `key_file`.

    Limits hold across restarts. Amounts are in coins, or name their unit: `"5 gwei"`.
    """

    key_file: Path | None = Field(
        default=None,
        description="Private key of the paying account (64 hex digits or a V3 keystore). Use the account only for the "
        "faucet. The file needs the same permissions as the node's `key_file`.",
    )
    passphrase_file: Path | None = Field(
        default=None, description="Passphrase of the keystore (of the same mode), if `key_file` is one."
    )
    request_max: Amount = Field(default=format_amount(_FAUCET.request_max), description="Maximum amount per request.")
    address_max: Amount = Field(default=format_amount(_FAUCET.address_max), description="Limit per address in 30 days.")
    day_max: Amount = Field(default=format_amount(_FAUCET.day_max), description="Maximum total amount in 24 hours.")
    network_day_max: int = Field(
        default=_FAUCET.network_day_max, ge=1, description="Requests of one network (IPv4 /24, IPv6 /64) in 24 hours."
    )
    # This limits the amount, whereas `network_day_max` counts requests. "All grants" include the requested one.
    network_max: Amount = Field(
        default="0",
        description="Maximum amount per IP network in 24 hours. With 0 it is a tenth of the faucet's balance, and at "
        "most five times `request_max` once the grants of 24 hours exceed half of `day_max`.",
    )

    def limits(self) -> FaucetLimits:
        """Return the faucet's limits, in wei."""
        return FaucetLimits(
            request_max=parse_amount(self.request_max),
            address_max=parse_amount(self.address_max),
            day_max=parse_amount(self.day_max),
            network_day_max=self.network_day_max,
            network_max=parse_amount(self.network_max),
        )


class WalletPageSection(Section):
    """The [wallet page](../use/wallet-page.md). Host names, proxies and limits are those of `[rpc]`.

    With `trusted_proxies`, `max_connections` and `max_queued_requests` default to 16,384 for the page, provided that
    the operating system allows the process so many open files.
    """

    listen: tuple[HostPort, ...] = Field(
        default=(),
        description='Addresses of the page, such as `"127.0.0.1:8645"`; empty: none. They serve only the page\'s files '
        "and methods, whatever `enabled` and `methods` under `[rpc]` say.",
    )


class LogSection(Section):
    """The event log, on standard error."""

    level: Literal["debug", "info", "warning", "error", "critical"] = Field(
        default="info", description="Lowest level that is logged."
    )
    format: Literal["console", "json"] = Field(default="console", description="Plain text, or one JSON object a line.")


class MetricsSection(Section):
    """Prometheus metrics and health probes."""

    listen: OptionalHostPort = Field(
        default="", description="Address of the pages `/metrics`, `/ready` and `/live`; empty: none."
    )


class LimitsSection(Section):
    """Resource limits for peers. See `live/transport/limits.py` for reasons."""

    inbound_max: int = Field(default=_DEFAULTS.inbound_max, ge=1, description="Maximum connections opened by peers.")
    inbound_per_ip_max: int = Field(
        default=_DEFAULTS.inbound_per_ip_max, ge=1, description="Inbound links from one network (IPv4 /24, IPv6 /64)."
    )
    handshakes_max: int = Field(default=_DEFAULTS.handshakes_max, ge=1, description="Connections in their handshake.")
    handshake_timeout_s: float = Field(
        default=_DEFAULTS.handshake_timeout / SECOND,
        gt=0,
        le=300,
        description="Seconds allowed for the TLS handshake and the hello together. A DNS lookup has the same timeout.",
    )
    ping_interval_s: float = Field(
        default=_DEFAULTS.ping_interval / SECOND, gt=0, le=3600, description="Seconds between pings."
    )
    silence_timeout_s: float = Field(
        default=_DEFAULTS.silence_timeout / SECOND,
        gt=0,
        le=86400,
        description="Seconds without received data after which a link is closed. Keep it above `ping_interval_s`.",
    )
    inbound_mib_per_s: float = Field(
        default=_DEFAULTS.inbound_bytes_per_second / MEBIBYTE,
        gt=0,
        le=_MIB_PER_S_MAX,
        description="MiB a second read from one peer.",
    )
    network_mib_per_s: float = Field(
        default=_DEFAULTS.network_bytes_per_second / MEBIBYTE,
        gt=0,
        le=_MIB_PER_S_MAX,
        description="MiB a second read from all peers of one network together, except validators.",
    )
    inbound_frames_per_s: int = Field(
        default=_DEFAULTS.inbound_frames_per_second, ge=1, description="Messages a second read from one peer."
    )
    queued_mib_max: int = Field(
        default=_DEFAULTS.queued_bytes_max // MEBIBYTE,
        ge=1,
        description="MiB in the send queues of all peers together; beyond it the most backlogged peer is cut off.",
    )
    peer_cpu_percent: float = Field(
        default=100 * BudgetLimits().background_share,
        gt=0,
        le=100,
        description="Percent of one core shared by all non-validator peers that have exceeded a fixed CPU budget.",
    )
    redial_last_s: float = Field(
        default=_DEFAULTS.redial_last / SECOND, gt=0, le=86400, description="Longest wait between dials, in seconds."
    )

    def peer_budget(self) -> BudgetLimits:
        """Return the host's CPU budget for peers."""
        return BudgetLimits(background_share=self.peer_cpu_percent / 100)

    def transport(self, wanted_max: int = _DEFAULTS.wanted_max) -> TransportLimits:
        """Return the transport's limits. `wanted_max` is the maximum of peers to dial."""
        redial_last = int(self.redial_last_s * SECOND)
        return TransportLimits(
            inbound_max=self.inbound_max,
            inbound_per_ip_max=self.inbound_per_ip_max,
            handshakes_max=self.handshakes_max,
            handshake_timeout=int(self.handshake_timeout_s * SECOND),
            ping_interval=int(self.ping_interval_s * SECOND),
            silence_timeout=int(self.silence_timeout_s * SECOND),
            queued_bytes_max=self.queued_mib_max * MEBIBYTE,
            inbound_bytes_per_second=max(1, int(self.inbound_mib_per_s * MEBIBYTE)),
            network_bytes_per_second=max(1, int(self.network_mib_per_s * MEBIBYTE)),
            inbound_frames_per_second=self.inbound_frames_per_s,
            redial_first=min(_DEFAULTS.redial_first, redial_last),
            redial_last=redial_last,
            wanted_max=wanted_max,
        )


class TrackerSection(Section):
    """Identity of the tracker and its policy for peers."""

    name: Name = Field(default="tracker", description="Name shown to peers.")
    data_dir: Path = Field(default=Path("tracker-data"), description="Directory of its database; made if missing.")
    key_file: Path | None = Field(
        default=None,
        description="Its private key (PEM, like a node's); made if missing. Default: `tracker.key` in `data_dir`.",
    )
    genesis: Path = Field(default=Path("genesis.json"), description="Genesis of the chain whose peers meet here.")
    neighbours: Policy = Field(
        default="all", description='Neighbours assigned to a joining peer: "all", "third" or "fanout:N".'
    )
    ping_interval_s: float = Field(
        default=30.0, gt=0, le=3600, description="Seconds between liveness checks of a peer."
    )
    records_max: int = Field(default=10_000, ge=1, description="Maximum peers recorded, online or offline.")


class TrackerNetworkSection(Section):
    """Listening address of the tracker."""

    listen: HostPort = Field(default="127.0.0.1:7044", description="Address for peers; port 0: any free one.")
    allow: tuple[NodeId, ...] = Field(default=(), description="The only node ids to admit; empty: all.")
    share_genesis: bool = Field(
        default=True, description="Send the genesis file to any peer that has none and asks (`raclette join`)."
    )


class _File(BaseModel):
    """A configuration file; unknown sections are errors."""

    model_config = ConfigDict(extra="forbid", frozen=True)


class NodeConfigFile(_File):
    """`node.toml`."""

    node: NodeSection = NodeSection()
    network: NetworkSection = NetworkSection()
    rpc: RpcSection = RpcSection()
    faucet: FaucetSection = FaucetSection()
    wallet_page: WalletPageSection = WalletPageSection()
    log: LogSection = LogSection()
    metrics: MetricsSection = MetricsSection()
    storage: StorageSection = StorageSection()
    limits: LimitsSection = LimitsSection()

    def page_limit(self, key: str) -> int:
        """Return the value that the `[rpc]` limit `key` has at the wallet page's port.

        `key` is "max_connections" or "max_queued_requests". A reverse proxy opens a connection for each waiting call,
        so with trusted proxies both default to PROXIED_PAGE_LIMIT. Setting `max_connections` turns off both defaults;
        `process_limits` does that too if the process may open too few files.
        """
        is_default = not {key, "max_connections"} & self.rpc.model_fields_set
        return PROXIED_PAGE_LIMIT if is_default and self.rpc.trusted_proxies else int(getattr(self.rpc, key))

    @property
    def key_path(self) -> Path:
        """Where the private key is."""
        return self.node.key_file or self.node.data_dir / "node.key"

    @property
    def peers(self) -> tuple[PeerAddress, ...]:
        """The configured peers."""
        return tuple(parse_peer(text) for text in self.network.peers)


class TrackerConfigFile(_File):
    """`tracker.toml`."""

    tracker: TrackerSection = TrackerSection()
    network: TrackerNetworkSection = TrackerNetworkSection()
    log: LogSection = LogSection()
    metrics: MetricsSection = MetricsSection()
    limits: LimitsSection = LimitsSection(inbound_max=4096, inbound_per_ip_max=256)

    @property
    def key_path(self) -> Path:
        """Where the private key is."""
        return self.tracker.key_file or self.tracker.data_dir / "tracker.key"


def load_config[F: (NodeConfigFile, TrackerConfigFile)](model: type[F], path: Path | None) -> F:
    """Load a TOML file (None: defaults) and the environment. Raises ConfigError with one line per mistake."""
    values: dict[str, Any] = {}
    if path is not None:
        try:
            values = read_toml(path)
        except OSError as error:
            raise ConfigError(f"{path}: cannot be read: {error.strerror}") from error
    base = path.parent if path is not None else Path()
    # Key path, such as ("rpc", "listen") -> the name of the environment variable that overrides it. The sections of
    # both files are passed, so that a variable for the other program is not taken for a typo.
    variables = dict(variables_for(model, {*NodeConfigFile.model_fields, *TrackerConfigFile.model_fields}))
    # Write each environment variable over the file's value. If the file has a plain value in place of the
    # table, skip the variable: validation reports that mistake.
    for (*tables, key), name in variables.items():
        table: Any = values
        for table_name in tables:
            table = table.setdefault(table_name, {}) if isinstance(table, dict) else table
        if isinstance(table, dict):
            # `read_variable` gets the file's value so that it can refuse an empty variable that would erase it.
            table[key] = read_variable(name, table.get(key, ""), f"{'.'.join((*tables, key))} of {path}")
    # Pydantic would complete a partial table from its class's defaults, and lose values such as the tracker's
    # `inbound_max=4096`. So start each table from the values that the file's model sets explicitly.
    for section, field in model.model_fields.items():
        if isinstance(overrides := values.get(section), dict):
            values[section] = field.default.model_dump(exclude_unset=True) | overrides
    try:
        # The validators of `Section` get the file's folder as their context.
        config = model.model_validate(values, context=base)
    except ValidationError as error:
        where = str(path) if path is not None else "configuration"
        raise ConfigError("\n".join(_explain(model, where, variables, detail) for detail in error.errors())) from None
    return _resolve_paths(config, base)


def _resolve_paths[F: (NodeConfigFile, TrackerConfigFile)](config: F, base: Path) -> F:
    """Resolve relative paths against the file's directory."""
    sections = {}
    for name in type(config).model_fields:
        section = getattr(config, name)
        paths = {key: base / value for key, value in section if isinstance(value, Path)}
        sections[name] = section.model_copy(update=paths)
    return config.model_copy(update=sections)


def _explain(model: type[BaseModel], where: str, variables: Mapping[tuple[str, ...], str], error: ErrorDetails) -> str:
    """Describe one mistake: its location, the value, and what is accepted."""
    location = [str(part) for part in error["loc"]]
    # A key path has two parts, or three in a nested table. `location` may continue with the index in a list.
    variable = variables.get(tuple(location[:2])) or variables.get(tuple(location[:3]))
    path = f"environment: {variable}" if variable else f"{where}: {'.'.join(location)}"
    if error["type"] == "extra_forbidden":
        return f"{path}: unknown key; {_hint_for_unknown_key(model, location)}"
    accepted = accepts(error)  # a text that describes the accepted values
    shown = repr(error["input"])
    return f"{path}: {accepted}" if shown in accepted else f"{path}: {shown[:_SHOWN_MAX]}; {accepted}"


def _hint_for_unknown_key(model: type[BaseModel], location: list[str]) -> str:
    """Suggest replacements for an unknown key: a similar name, or the same key in another section."""
    sections = {name: type(field.default) for name, field in model.model_fields.items()}
    parent = model
    for part in location[:-1]:
        parent = type(parent.model_fields[part].default)
    known = sorted(parent.model_fields)
    # An unknown section may belong to the other program's file.
    for program, other in (("node", NodeConfigFile), ("node tracker", TrackerConfigFile)):
        if len(location) == 1 and location[0] in other.model_fields:
            return f"it is for `raclette {program}`; accepted: {', '.join(known)}"
    # Find the sections that have this key, ignoring the names of database tables (`TableSection`) under [storage].
    elsewhere = [
        f"[{name}]"
        for name, section in sections.items()
        if location[-1] in section.model_fields and section.model_fields[location[-1]].annotation is not TableSection
    ]
    if not elsewhere and location[-1] in TableSection.model_fields:
        elsewhere = ["a table of the database, such as [storage.bodies]"]
    hint = f"it belongs in {' or '.join(elsewhere)}; " if elsewhere else did_you_mean(location[-1], known)
    return f"{hint}accepted: {', '.join(known)}"


def type_name(annotation: Any) -> str:
    """Return a field's type in words, for the reference page."""
    origin = get_origin(annotation)
    if origin is Literal:
        return " or ".join(f'"{value}"' for value in get_args(annotation))
    if origin is tuple:
        return "list of text"
    if origin is types.UnionType:
        return " or ".join(type_name(part) for part in get_args(annotation) if part is not type(None))
    if origin is Annotated:
        return type_name(get_args(annotation)[0])
    return {str: "text", Path: "path", int: "integer", float: "number", bool: "true or false"}[annotation]
