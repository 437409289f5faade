"""An election's voters at its opening, when the key was made, and the corrections since. No rule uses this.

The state counts the links of each action, but only the transactions have their weights.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, assert_never

from raclette.chain.transaction import decode_authored
from raclette.ledgers.poll.secret.actions import (
    Announce,
    Cancel,
    Cast,
    Close,
    Contribute,
    Decrypt,
    Extend,
    Invite,
    Publish,
    Remove,
    Replace,
    Restart,
    SecretAction,
    decode_stored,
)

Events = Sequence[dict[str, Any]]
_LABELS = {"opening": "at the opening", "added": "added since", "removed": "removed since"}


def _corrections(status: Mapping[str, Any], events: Events) -> Events:
    if not status["election"]:
        return []
    opening = max((event["place"] for event in events if event["kind"] == "contribute"), default=0)
    return [event for event in events if event["place"] > opening and event["kind"] in ("invite", "remove")]


def events_to_weigh(status: Mapping[str, Any], events: Events) -> list[dict[str, Any]]:
    """Return the events whose transactions `weigh` needs; none if the electorate is that of the opening."""
    if not _corrections(status, events):
        return []
    return [event for event in events if event["kind"] in ("invite", "replace", "remove")]


def weigh(events: Events, transactions: Iterable[bytes], chain_id: int) -> dict[int, int]:
    """Return the weight that each of `events_to_weigh` has added or removed, by its place."""
    links: dict[bytes, int] = {}
    weights = {}
    for event, raw in zip(events, transactions, strict=True):
        _, _, detail = decode_authored(raw, chain_id)
        action: SecretAction = decode_stored(detail.data)
        match action:
            case Invite(_, voters):
                links.update(voters)
                weights[event["place"]] = sum(weight for _, weight in voters)
            case Replace(_, pairs):
                for old, new in pairs:
                    links[new] = links.pop(old)
            case Remove(_, accounts):
                weights[event["place"]] = sum(links.pop(account) for account in accounts)
            case Announce() | Restart() | Close() | Extend() | Cancel() | Contribute() | Cast() | Decrypt() | Publish():
                pass
            case _:
                assert_never(action)
    return weights


def electorate_of(status: Mapping[str, Any], events: Events, weights: Mapping[int, int]) -> dict[str, Any] | None:
    """Return voters and weight of `opening`, `added`, `removed` and each of the `corrections`; None without a key.

    `events` include the whole trace. A figure is None if it depends on a place that `weights` lacks.
    """
    if not status["election"]:
        return None
    corrections = [
        {"place": one["place"], "kind": one["kind"], "voters": one["size"], "weight": weights.get(one["place"])}
        for one in _corrections(status, events)
    ]
    added, removed = _total(corrections, "invite"), _total(corrections, "remove")
    opening = {
        unit: None if None in (added[unit], removed[unit]) else status[unit] - added[unit] + removed[unit]
        for unit in ("voters", "weight")
    }
    return {"opening": opening, "added": added, "removed": removed, "corrections": corrections}


def _total(corrections: Events, kind: str) -> dict[str, Any]:
    chosen = [one for one in corrections if one["kind"] == kind]
    weights = [one["weight"] for one in chosen]
    return {"voters": sum(one["voters"] for one in chosen), "weight": None if None in weights else sum(weights)}


def electorate_lines(status: Mapping[str, Any]) -> dict[str, str]:
    """Describe a status's `electorate` by labels, as `webapp/static/booth/electorate.js` does."""
    if (electorate := status["electorate"]) is None:
        return {}
    parts = _LABELS if electorate["corrections"] else ["opening"]
    groups = {_LABELS[part]: electorate[part] for part in parts}
    groups["now" if status["phase"] == "voting" else "at the end"] = status
    has_weights = any(group["weight"] != group["voters"] for group in groups.values())
    lines = {}
    for label, group in groups.items():
        weight = "unknown" if group["weight"] is None else f"{group['weight']:,}"
        lines[f"voters {label}"] = f"{group['voters']:,}" + (f" (weight {weight})" if has_weights else "")
    return lines
