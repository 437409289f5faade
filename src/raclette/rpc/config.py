"""Configuration of the RPC server: listen address, allowed origins and hosts, resource limits.

Operators set these values under `[rpc]` in node.toml. The module `limit_keys` lists the limits that have a key there,
and raises `nodes_max`, `values_max` and `arriving_bytes_max` to suit larger requests.

A *body* is one HTTP request body or WebSocket message, with one JSON-RPC call or a batch. It passes these limits:

1. It is buffered while it arrives (`body_bytes_max`, `arriving_bytes_max`, `delivery_s`).
2. It queues (`waiting_max`) for one of the `in_flight_max` request *slots*.
3. Holding the slot, it is parsed (`nodes_max`, `values_max`, `batch_max`) and answered (`response_bytes_max`).
4. The response is buffered until the client has read it (`leaving_bytes_max`, `delivery_s`).

"geth: N" gives, for comparison, the corresponding limit of the Ethereum client go-ethereum.
"""

from dataclasses import dataclass, field

from raclette.primitives.errors import ConfigError
from raclette.primitives.units import KIBIBYTE, MEBIBYTE
from raclette.rpc.extra_data import ExtraData
from raclette.store.shared_folder import SharedFolder

# The default of `RpcLimits.filters_max`, which `rpc.filters` also uses.
FILTERS_MAX = 1_000


@dataclass(frozen=True, slots=True)
class RpcLimits:
    """Resource limits for untrusted clients. The defaults suit wallets and the load generator."""

    # The fraction of connections, slots and memory to which one client (an IPv4 /24 or IPv6 /64) is entitled. A client
    # may take more connections and memory while there is room, but loses the excess when others need it. Use 1 behind a
    # proxy that is not in `RpcConfig.proxies`, since all clients then count as one.
    client_share: float = 0.25
    # Total bytes buffered for incoming requests, and for responses and notifications that clients have not read yet.
    arriving_bytes_max: int = 128 * MEBIBYTE
    leaving_bytes_max: int = 512 * MEBIBYTE
    # Bytes of a body. A batch of 1,000 transfers is 0.4 MiB, and the largest transaction 0.3 MiB.
    body_bytes_max: int = 2 * MEBIBYTE
    # Nodes of a body's JSON tree: objects and arrays. They are counted before parsing, as each can take 60 bytes.
    nodes_max: int = 25_000
    # JSON values in a body, estimated by counting commas. Parsing blocks the event loop, some 15 ms at this limit.
    values_max: int = 50_000
    # Calls in a batch (geth: 1,000).
    batch_max: int = 1_000
    # Answer to one body, in bytes (geth: 25 MB).
    response_bytes_max: int = 25 * MEBIBYTE
    # Request slots. Few suffice, since reads are quick and share one thread anyway.
    in_flight_max: int = 32
    # Bodies that queue for a slot; further ones are rejected. Separately, also the calls that wait for a receipt.
    waiting_max: int = 512
    # Seconds in which a body must be answered, including its wait for a slot. The client then gets a timeout error.
    request_s: float = 30.0
    # Seconds that a slow client gets, in two roles: the time to send its HTTP headers, and how far the transfer of a
    # body or response may fall behind the slowest supported rate, 100 kbit/s (`primitives.slow_links`).
    delivery_s: float = 15.0
    # Bytes of request line and headers.
    header_bytes_max: int = 16 * KIBIBYTE
    # Open connections, WebSockets included, and WebSockets alone: each holds a file descriptor and some buffers.
    connections_max: int = 512
    websockets_max: int = 128
    # Streams through which the node updates its web pages that are open in browsers.
    viewers_max: int = 128
    # Concurrent downloads from `RpcConfig.files`. Each occupies a thread and bandwidth.
    downloads_max: int = 32
    # A download beyond that limit waits, and is refused once no running download has advanced for this many seconds.
    download_wait_s: float = 20.0
    # Subscriptions on one WebSocket. The client library ethers opens one for each event of each contract.
    subscriptions_max: int = 512
    # Filters (eth_newFilter and the like) of all clients together.
    filters_max: int = FILTERS_MAX
    # Notifications that wait for a slow subscriber before its connection is cut.
    notifications_max: int = 1_024
    # Blocks that one raclette_memos call scans for messages attached to transfers, at up to a millisecond each.
    memo_blocks_max: int = 2_000
    # The longest range of blocks that one eth_getLogs scans, at some 50 microseconds per block without a match. If the
    # query names addresses, the blocks that the node's index by address covers do not count.
    log_blocks_max: int = 100_000
    # Gas of one read-only contract call, such as eth_call (geth: 50 million). That allows half a second in the compiled
    # EVM, some seconds in precompiled contracts, and under 160 MiB. Contract calls run one at a time, so their memory
    # does not add up. One that awaits its turn holds no request slot.
    call_gas_max: int = 50_000_000
    # Seconds (geth: 5) and executed opcodes after which a trace fails. Tracing uses the slower, pure Python EVM.
    trace_s: float = 5.0
    trace_steps_max: int = 2_000_000
    # An eth_feeHistory is cut to this many blocks (geth: 1,024). The second limit applies if the call asks for
    # percentiles of tips ("rewards"), since those need each block's transactions.
    fee_history_max: int = 1_024
    reward_history_max: int = 32


@dataclass(frozen=True, slots=True)
class RpcConfig:
    """Listen address (port 0: any free one) and access rules of the RPC server."""

    host: str = "127.0.0.1"
    port: int = 8545
    # Origins of the web pages that may call the server, besides local ones; "*" allows any.
    origins: tuple[str, ...] = ()
    # Names accepted in the Host header besides "localhost" and IP addresses. The check prevents DNS rebinding.
    vhosts: tuple[str, ...] = ()
    limits: RpcLimits = field(default_factory=RpcLimits)
    # The folder served at /files; None serves no files.
    files: SharedFolder | None = None
    # Addresses and networks of the reverse proxies whose X-Forwarded-For header is trusted to name the client.
    proxies: tuple[str, ...] = ()
    # Whether to bind to `host` even if the machine does not have that address yet.
    awaits_address: bool = False
    # Whether clients get a block header's `extraData` "whole", or "cut" to 32 bytes. "auto" cuts it only for web3.py,
    # which refuses more; other clients may need every byte to compute the block's hash.
    extra_data: ExtraData = "auto"
    # The key in node.toml that sets the listen address; error messages name it.
    key: str = "rpc.listen"

    def __post_init__(self) -> None:
        if not 0 <= self.port <= 65535:
            raise ConfigError(f"rpc.port is {self.port}; accepted: 0 (any free port) to 65535")
