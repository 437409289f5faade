"""Configuration of the RPC server: listen address, allowed origins and hosts, resource limits.

Operators set these values under `[rpc]` in node.toml; `limit_keys` maps its keys to the limits. A *body* is one HTTP
request body or WebSocket message, with one call or a batch. It holds a request *slot* while it is being answered.
"""

from dataclasses import dataclass, field

from raclette.primitives.errors import ConfigError
from raclette.primitives.units import KIBIBYTE, MEBIBYTE
from raclette.rpc.extra_data import ExtraData
from raclette.store.shared_folder import SharedFolder

FILTERS_MAX = 1_000


@dataclass(frozen=True, slots=True)
class RpcLimits:
    """Resource limits for untrusted clients. The defaults suit wallets and the load generator."""

    # Share of connections, slots and memory that one client (an IPv4 /24 or IPv6 /64) keeps on a full server. Use 1
    # behind a proxy that is not in `RpcConfig.proxies`, where all clients count as one.
    client_share: float = 0.25
    # Total bytes buffered for incoming requests, and for responses and notifications that clients have not read yet.
    arriving_bytes_max: int = 128 * MEBIBYTE
    leaving_bytes_max: int = 512 * MEBIBYTE
    # Bytes of a body. A batch of 1,000 transfers is 0.4 MiB, and the largest transaction 0.3 MiB.
    body_bytes_max: int = 2 * MEBIBYTE
    # JSON objects and arrays in a body. They are counted before parsing, since each "[" can take 60 bytes of memory.
    nodes_max: int = 25_000
    # Values in a body, by its commas: parsing cannot be interrupted, and 50,000 keys of an object take some 15 ms.
    values_max: int = 50_000
    # Calls in a batch (geth: 1,000).
    batch_max: int = 1_000
    # Answer to one body, in bytes (geth: 25 MB).
    response_bytes_max: int = 25 * MEBIBYTE
    # Bodies being answered at the same time; reads are quick and share one thread anyway.
    in_flight_max: int = 32
    # Queued bodies, one per connection; further ones are rejected.
    waiting_max: int = 512
    # Seconds for one body's answer.
    request_s: float = 30.0
    # Seconds in which a client must send its headers. Sending a body or reading a response may also lag this far behind
    # the slowest supported transfer rate (`primitives.slow_links`).
    delivery_s: float = 15.0
    # Bytes of request line and headers.
    header_bytes_max: int = 16 * KIBIBYTE
    # Open connections, WebSockets included, and WebSockets alone: each holds a file descriptor and some buffers.
    connections_max: int = 512
    websockets_max: int = 128
    # Open live-update streams of pages.
    viewers_max: int = 128
    # Shared files sent at the same time: each keeps a thread busy with the disk, and the network with its bytes.
    downloads_max: int = 32
    # Seconds that a download waits for a slot while no other download advances.
    download_wait_s: float = 20.0
    # Subscriptions on a WebSocket: ethers opens one for each event of each contract.
    subscriptions_max: int = 512
    # Installed filters of all clients.
    filters_max: int = FILTERS_MAX
    # Notifications that wait for a slow subscriber before its connection is cut.
    notifications_max: int = 1_024
    # Blocks searched by one raclette_memos call, at up to a millisecond each.
    memo_blocks_max: int = 2_000
    # Range of one eth_getLogs, at some 50 us a block without such logs. Blocks that the index rules out do not count.
    log_blocks_max: int = 100_000
    # Gas of one read-only call (geth: 50 million): half a second natively, some seconds in precompiles, less than 160
    # MiB of memory. Calls run one at a time, so this bounds them all; queued calls hold no request slot.
    call_gas_max: int = 50_000_000
    # Seconds (geth: 5) and opcodes of one trace, which is made in plain Python.
    trace_s: float = 5.0
    trace_steps_max: int = 2_000_000
    # Blocks in one eth_feeHistory (geth: 1,024), and in one that asks for rewards, which reads whole bodies.
    fee_history_max: int = 1_024
    reward_history_max: int = 32


@dataclass(frozen=True, slots=True)
class RpcConfig:
    """Listen address (port 0: any free one) and access rules of the RPC server.

    `origins`: web pages allowed besides local ones, "*" for any. `vhosts`: host names accepted besides "localhost" and
    IP addresses, against DNS rebinding. `files`: the folder served at /files. `proxies`: addresses and networks of
    trusted reverse proxies. `awaits_address`: bind even if the machine does not have the address yet. `extra_data`:
    which clients get more than 32 bytes of a header's `extraData`.
    """

    host: str = "127.0.0.1"
    port: int = 8545
    origins: tuple[str, ...] = ()
    vhosts: tuple[str, ...] = ()
    limits: RpcLimits = field(default_factory=RpcLimits)
    files: SharedFolder | None = None
    proxies: tuple[str, ...] = ()
    awaits_address: bool = False
    extra_data: ExtraData = "auto"
    # The key in node.toml that sets the listen address; error messages name it.
    key: str = "rpc.listen"

    def __post_init__(self) -> None:
        if not 0 <= self.port <= 65535:
            raise ConfigError(f"rpc.port is {self.port}; accepted: 0 (any free port) to 65535")
