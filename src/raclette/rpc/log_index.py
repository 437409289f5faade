"""Index of log subscriptions by address and topic, so that matching cost does not grow with their number.

`feed.Feed` asks it which subscriptions match each new log. A log has up to five *places*: its address (place 0) and its
topics. Each subscription is indexed under the first place that its criteria constrain. A lookup therefore gives only
candidates, which are then tested against their full criteria.
"""

from collections.abc import Iterator

from raclette.chain.receipt import TOPICS_MAX, Log
from raclette.rpc.logs import LogCriteria, check_room

# Up to this many addresses and topics, testing a block's bloom filter is cheaper than reading its logs.
BLOOM_TEST_VALUES = 100


class LogIndex:
    """Subscriptions indexed by their addresses, or else by their first constrained topic."""

    def __init__(self) -> None:
        # Subscription id -> (client, criteria).
        self._subscriptions: dict[str, tuple[str, LogCriteria]] = {}
        # For each place: address or topic -> the ids of the subscriptions that accept it, oldest first.
        self._places: tuple[dict[bytes, tuple[str, ...]], ...] = tuple({} for _ in range(1 + TOPICS_MAX))
        # The subscriptions that accept any address and topic, as an ordered set.
        self._unconstrained: dict[str, None] = {}
        # The number of addresses and topics in all criteria.
        self._value_count = 0

    def __bool__(self) -> bool:
        return bool(self._subscriptions)

    def add(self, subscription: str, client: str, criteria: LogCriteria) -> None:
        """Add a subscription. Raises RpcError if the client's or the total limit is reached."""
        check_room(self._subscriptions.values(), client, criteria)
        self._subscriptions[subscription] = client, criteria
        self._value_count += criteria.choices
        place, values = _first_constraint(criteria)
        if not values:
            self._unconstrained[subscription] = None
        for value in values:
            self._places[place][value] = (*self._places[place].get(value, ()), subscription)

    def remove(self, subscription: str) -> None:
        """Remove a subscription. Idempotent."""
        if subscription not in self._subscriptions:
            return
        _, criteria = self._subscriptions.pop(subscription)
        self._value_count -= criteria.choices
        self._unconstrained.pop(subscription, None)
        place, values = _first_constraint(criteria)
        for value in values:
            remaining = tuple(other for other in self._places[place].pop(value) if other != subscription)
            if remaining:
                self._places[place][value] = remaining

    def may_be_in(self, bloom: bytes) -> bool:
        """Return whether a block with this bloom filter may contain a subscribed log."""
        return self._value_count > BLOOM_TEST_VALUES or any(
            criteria.may_be_in(bloom) for _, criteria in self._subscriptions.values()
        )

    def find(self, log: Log) -> Iterator[str]:
        """Yield the subscriptions that match the log."""
        for by_value, value in zip(self._places, (log.address, *log.topics), strict=False):
            for subscription in by_value.get(value, ()):
                _, criteria = self._subscriptions[subscription]
                if criteria.has(log):
                    yield subscription
        for subscription in self._unconstrained:
            _, criteria = self._subscriptions[subscription]
            if criteria.has(log):
                yield subscription


def _first_constraint(criteria: LogCriteria) -> tuple[int, frozenset[bytes]]:
    """Return the first place that the criteria constrain and its accepted values; no values if there is none."""
    choices = enumerate((criteria.addresses, *criteria.topics))
    return next(((place, values) for place, values in choices if values), (0, frozenset()))
