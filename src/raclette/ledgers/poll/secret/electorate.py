"""Report on how the voters of a secret election have changed since voting opened. No consensus rule uses this.

The *opening* is the last "contribute" action, with which the trustees complete the election's key. A *correction* is
here an invitation or removal of voters after it. A *link* is a voter's account; each has a voting weight.

`status` is the response to the query `secret_election` (spec/belenios.md). Its "election" is None until the opening.
`events` are entries of the election's log of actions. Each has a "kind", a "place" (its sequence number) and a "size"
(the number of links that it concerns). The log has no weights, so `weigh` reads them from the transactions.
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
    """Return the weight that each invitation has added and each removal has removed, by the event's place.

    `events` come from `events_to_weigh`, and `transactions` are their signed transactions in the same order.
    """
    # A removal names only links, so replay all invitations and replacements to know each link's weight.
    link_weights: dict[bytes, int] = {}
    weights = {}
    for event, raw in zip(events, transactions, strict=True):
        # Decode the Ethereum transaction, ignoring its hash and sender. Its data is the action.
        _, _, detail = decode_authored(raw, chain_id)
        action: SecretAction = decode_stored(detail.data)
        match action:
            case Invite(_, voters):
                link_weights.update(voters)
                weights[event["place"]] = sum(weight for _, weight in voters)
            case Replace(_, pairs):
                for old, new in pairs:
                    link_weights[new] = link_weights.pop(old)
            case Remove(_, accounts):
                weights[event["place"]] = sum(link_weights.pop(account) for account in accounts)
            case Announce() | Restart() | Close() | Extend() | Cancel() | Contribute() | Cast() | Decrypt() | Publish():
                pass
            case _:
                assert_never(action)
    return weights


def electorate_of(status: Mapping[str, Any], events: Events, weights: Mapping[int, int]) -> dict[str, Any] | None:
    """Return "voters" and "weight" for the opening, for all added and removed since, and for each correction.

    Returns None before the opening. `events` must include all actions other than ballots. `weights` comes from `weigh`;
    a weight that depends on a missing entry is None.
    """
    if not status["election"]:
        return None
    corrections = [
        {"place": event["place"], "kind": event["kind"], "voters": event["size"], "weight": weights.get(event["place"])}
        for event in _corrections(status, events)
    ]
    added, removed = _total(corrections, "invite"), _total(corrections, "remove")
    # The status has the current totals, so undo the corrections.
    opening = {
        unit: None if None in (added[unit], removed[unit]) else status[unit] - added[unit] + removed[unit]
        for unit in ("voters", "weight")
    }
    return {"opening": opening, "added": added, "removed": removed, "corrections": corrections}


def _total(corrections: Events, kind: str) -> dict[str, Any]:
    matching = [correction for correction in corrections if correction["kind"] == kind]
    weights = [correction["weight"] for correction in matching]
    return {
        "voters": sum(correction["voters"] for correction in matching),
        "weight": None if None in weights else sum(weights),
    }


def electorate_lines(status: Mapping[str, Any]) -> dict[str, str]:
    """Return label -> text for display, as `webapp/static/booth/electorate.js` does.

    The caller must have added the result of `electorate_of` to `status`, as "electorate".
    """
    if (electorate := status["electorate"]) is None:
        return {}
    parts = _LABELS if electorate["corrections"] else ["opening"]
    groups = {_LABELS[part]: electorate[part] for part in parts}
    # The status has the current totals under the same keys, "voters" and "weight", as the other groups.
    groups["now" if status["phase"] == "voting" else "at the end"] = status
    # If every voter has the weight 1, the weights would only repeat the numbers of voters.
    has_weights = any(group["weight"] != group["voters"] for group in groups.values())
    lines = {}
    for label, group in groups.items():
        weight = "unknown" if group["weight"] is None else f"{group['weight']:,}"
        lines[f"voters {label}"] = f"{group['voters']:,}" + (f" (weight {weight})" if has_weights else "")
    return lines
