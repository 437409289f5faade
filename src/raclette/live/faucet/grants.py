"""Persistent record of a faucet's grants, so that limits survive a restart and no request is paid twice.

The faucet funds new users from the operator's account; a *grant* is one such payment. A *network* is the IP subnet of
the client that asked. Times are nanoseconds since 1970, and amounts are wei.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import takewhile

from raclette.node.backup_rows import GRANTS
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, StoreDamaged
from raclette.primitives.hashing import sha256
from raclette.primitives.keys import ADDRESS_BYTES
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.primitives.units import HOUR, MINUTE
from raclette.store.contract import Batch, Store, Table

DAY = 24 * HOUR
# How long a grant is remembered. After that it no longer counts towards limits, and its request can be paid again.
RETENTION = 30 * DAY
# The most grants remembered, at 300 bytes each. A full book evicts its smallest grants, so a flood of tiny ones cannot
# block the faucet.
GRANTS_MAX = 20_000
# A full book evicts about 1 / EVICTION_DIVISOR of its grants at once, since finding the smallest takes milliseconds.
EVICTION_DIVISOR = 200


@dataclass(frozen=True, slots=True)
class Grant:
    """A payment: time (ns), recipient, amount (wei), the client's network, and the signed transaction."""

    at: int
    address: bytes
    amount: int
    network: str
    raw: bytes

    def encode(self) -> bytes:
        """Encode for storage."""
        return rlp.encode(
            [int_to_bytes(self.at), self.address, int_to_bytes(self.amount), self.network.encode(), self.raw]
        )

    @classmethod
    def decode(cls, data: bytes) -> Grant:
        """Decode a stored grant. Raises DecodeError."""
        at, address, amount, network, raw = rlp.decode_list(data, 5)  # a list of exactly five fields
        return cls(
            bytes_to_int(at, size_max=8),
            as_bytes(address, ADDRESS_BYTES),
            bytes_to_int(amount),
            as_bytes(network).decode(errors="replace"),
            as_bytes(raw),
        )


def request_id(address: bytes, request: str) -> bytes:
    """Return the 32-byte id of a request, from the recipient's address and the client's idempotency key."""
    return sha256(address + request.encode())


class _Recent:
    """Grants since a time, counted by network, so that a request need not look at all of them."""

    def __init__(self, since: int, grants: Iterable[Grant]) -> None:
        self.since = since
        # The number and the sum of grants by network, and the sum over all networks.
        self.requests: Counter[str] = Counter()
        self.amounts: Counter[str] = Counter()
        self.amount = 0
        for grant in grants:
            self.count(grant, sign=1)

    def count(self, grant: Grant, sign: int) -> None:
        """Add a grant, or remove it if `sign` is -1."""
        if grant.at >= self.since:
            self.requests[grant.network] += sign
            self.amounts[grant.network] += sign * grant.amount
            self.amount += sign * grant.amount


class GrantBook:
    """The grants of the last 30 days (`RETENTION`) by `request_id`, in memory and in the node's database."""

    def __init__(self, store: Store) -> None:
        """Load the stored grants. Raises StoreDamaged."""
        self._store = store
        entries = []
        # A key is the prefix `GRANTS` and a 32-byte request id, so the upper bound lies above all of them.
        for key, value in store.scan(Table.META, GRANTS, GRANTS + b"\xff" * 33):
            try:
                entries.append((key.removeprefix(GRANTS), Grant.decode(value)))
            except DecodeError as error:
                raise StoreDamaged(f"table meta, key {key.hex()}: {error}") from error
        # Request id -> grant, oldest first unless the clock is set back; `forget_before` relies on this order.
        self._grants = dict(sorted(entries, key=lambda entry: entry[1].at))
        self._total_by_address: Counter[bytes] = Counter()
        for grant in self._grants.values():
            self._total_by_address[grant.address] += grant.amount
        self._recent = _Recent(since=0, grants=self._grants.values())

    def __len__(self) -> int:
        return len(self._grants)

    def payments(self) -> list[bytes]:
        """Return the signed transactions of all grants, oldest first."""
        return [grant.raw for grant in sorted(self._grants.values(), key=lambda grant: (grant.at, grant.raw))]

    def get(self, request: bytes) -> Grant | None:
        """Return the grant of a request."""
        return self._grants.get(request)

    def keep(self, request: bytes, grant: Grant) -> None:
        """Store a grant, evicting the smallest if the book is full. It is durable only after `sync`."""
        batch = Batch()
        self._remove(request)
        if len(self._grants) >= GRANTS_MAX:
            by_amount = sorted(self._grants, key=lambda key: (self._grants[key].amount, self._grants[key].at, key))
            for evicted in by_amount[: 1 + GRANTS_MAX // EVICTION_DIVISOR]:
                self._remove(evicted)
                batch.delete(Table.META, GRANTS + evicted)
        self._grants[request] = grant
        self._count(grant, sign=1)
        batch.put(Table.META, GRANTS + request, grant.encode())
        self._store.write(batch)

    def forget(self, request: bytes) -> None:
        """Remove a grant that was not paid."""
        self._remove(request)
        batch = Batch()
        batch.delete(Table.META, GRANTS + request)
        self._store.write(batch)

    def clamp_future_times(self, now: int) -> None:
        """Reset grant times in the future, from a clock that was ahead, to `now`."""
        for request, grant in [(key, grant) for key, grant in self._grants.items() if grant.at > now]:
            self.keep(request, replace(grant, at=now))

    def forget_before(self, time: int) -> None:
        """Remove grants older than `time`."""
        batch = Batch()
        for old in list(takewhile(lambda key: self._grants[key].at < time, self._grants)):
            self._remove(old)
            batch.delete(Table.META, GRANTS + old)
        if batch.operations:
            self._store.write(batch)

    def sync(self) -> None:
        """Block until the grants are durable."""
        self._store.sync()

    def given_to(self, address: bytes) -> int:
        """Return the wei granted to an address."""
        return self._total_by_address[address]

    def given_since(self, time: int, network: str | None = None) -> int:
        """Return the wei granted since `time` (rounded up to a minute), in total or to one network."""
        recent = self._totals_since(time)
        return recent.amount if network is None else recent.amounts[network]

    def count_since(self, time: int, network: str) -> int:
        """Count the grants to a network since `time` (rounded up to a minute)."""
        return self._totals_since(time).requests[network]

    def _totals_since(self, time: int) -> _Recent:
        """Return the totals since `time`, rounded up to a minute so that calls within a minute share one recount."""
        since = -(-time // MINUTE) * MINUTE
        if self._recent.since != since:
            self._recent = _Recent(since, self._grants.values())
        return self._recent

    def _remove(self, request: bytes) -> None:
        grant = self._grants.pop(request, None)
        if grant is not None:
            self._count(grant, sign=-1)

    def _count(self, grant: Grant, sign: int) -> None:
        """Add a grant to the running totals, or subtract it if `sign` is -1."""
        self._recent.count(grant, sign)
        self._total_by_address[grant.address] += sign * grant.amount
        if not self._total_by_address[grant.address]:
            del self._total_by_address[grant.address]
