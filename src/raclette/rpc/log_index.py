"""Index of log subscriptions by address and topic, so that matching cost does not grow with their number."""

from collections.abc import Iterator

from raclette.chain.receipt import TOPICS_MAX, Log
from raclette.rpc.logs import LogCriteria, check_room

# Up to this many addresses and topics, testing a block's bloom filter is cheaper than reading its logs.
FEW_CHOICES = 100


class LogIndex:
    """Subscriptions indexed by their addresses, or else by their first constrained topic."""

    def __init__(self) -> None:
        self._wanted: dict[str, tuple[str, LogCriteria]] = {}
        # By place (0 for the address), then by address or topic: subscriptions in their order.
        self._places: tuple[dict[bytes, tuple[str, ...]], ...] = tuple({} for _ in range(1 + TOPICS_MAX))
        self._any: dict[str, None] = {}
        self._choices = 0

    def __bool__(self) -> bool:
        return bool(self._wanted)

    def add(self, subscription: str, client: str, wanted: LogCriteria) -> None:
        """Add a subscription. Raises RpcError if the client's or the total limit is reached."""
        check_room(self._wanted.values(), client, wanted)
        self._wanted[subscription] = client, wanted
        self._choices += wanted.choices
        place, entries = _key(wanted)
        if not entries:
            self._any[subscription] = None
        for entry in entries:
            self._places[place][entry] = (*self._places[place].get(entry, ()), subscription)

    def remove(self, subscription: str) -> None:
        """Remove a subscription. Idempotent."""
        if subscription not in self._wanted:
            return
        _, wanted = self._wanted.pop(subscription)
        self._choices -= wanted.choices
        self._any.pop(subscription, None)
        place, entries = _key(wanted)
        for entry in entries:
            left = tuple(name for name in self._places[place].pop(entry) if name != subscription)
            if left:
                self._places[place][entry] = left

    def may_be_in(self, bloom: bytes) -> bool:
        """Return whether a block with this bloom filter may contain a subscribed log."""
        return self._choices > FEW_CHOICES or any(wanted.may_be_in(bloom) for _, wanted in self._wanted.values())

    def find(self, log: Log) -> Iterator[str]:
        """Yield the subscriptions that match the log."""
        for entries, entry in zip(self._places, (log.address, *log.topics), strict=False):
            for subscription in entries.get(entry, ()):
                if self._wanted[subscription][1].has(log):
                    yield subscription
        for subscription in self._any:
            if self._wanted[subscription][1].has(log):
                yield subscription


def _key(wanted: LogCriteria) -> tuple[int, frozenset[bytes]]:
    """Return the first constrained position (0: the address) and its values."""
    choices = enumerate((wanted.addresses, *wanted.topics))
    return next(((place, entries) for place, entries in choices if entries), (0, frozenset()))
