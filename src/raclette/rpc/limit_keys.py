"""The keys of `[rpc]` in node.toml that set `RpcLimits`."""

from dataclasses import replace
from math import ceil

from raclette.primitives.units import MEBIBYTE
from raclette.rpc.config import RpcLimits

# Key -> field. A key that ends in `_mib` sets a field in bytes.
LIMIT_KEYS = {
    "client_share": "client_share",
    "delivery_timeout_s": "delivery_s",
    "download_wait_s": "download_wait_s",
    "max_batch": "batch_max",
    "max_call_gas": "call_gas_max",
    "max_connections": "connections_max",
    "max_downloads": "downloads_max",
    "max_filters": "filters_max",
    "max_live_pages": "viewers_max",
    "max_log_blocks": "log_blocks_max",
    "max_notifications": "notifications_max",
    "max_queued_requests": "waiting_max",
    "max_request_mib": "body_bytes_max",
    "max_response_mib": "response_bytes_max",
    "max_subscriptions": "subscriptions_max",
    "max_trace_steps": "trace_steps_max",
    "max_waiting_mib": "leaving_bytes_max",
    "max_websockets": "websockets_max",
    "request_timeout_s": "request_s",
    "trace_timeout_s": "trace_s",
}


def limits_of(section: object) -> RpcLimits:
    """Return the limits of an `[rpc]` section. Limits without a key grow with the request and batch sizes."""
    configured = {
        name: getattr(section, key) * (MEBIBYTE if key.endswith("_mib") else 1) for key, name in LIMIT_KEYS.items()
    }
    limits, default = RpcLimits(**configured), RpcLimits()
    growth = max(1, limits.body_bytes_max / default.body_bytes_max, limits.batch_max / default.batch_max)
    return replace(
        limits,
        nodes_max=ceil(growth * default.nodes_max),
        values_max=ceil(growth * default.values_max),
        arriving_bytes_max=max(default.arriving_bytes_max, 8 * limits.body_bytes_max),
    )
