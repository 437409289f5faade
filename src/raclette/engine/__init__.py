"""The interface of consensus engines: events in, effects out. The protocols themselves are in `protocols`."""
