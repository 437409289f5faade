"""Log events as sentences, for a person's terminal: all warnings and errors, and the few other events that matter.

`logs` uses `as_sentence` as a structlog renderer. Most sentences are for users of `raclette.library`, whose peers
append *values* to a chain and validate them by the user's *rule*. The *tracker* is the directory server of peers.
"""

from typing import Any

import structlog

# Event name -> template, filled from the event's fields.
_SENTENCES = {
    "condition-began": "{name}: {detail}. {advice}",
    "condition-ended": 'The state "{name}" has ended.',
    "tracker-joined": "This peer has joined the tracker as {name}.",
    "tracker-name-taken": "The name {name} is taken by another key at the tracker, so this peer is called {instead} "
    "there. To keep a name, start from the same folder each time.",
    "tracker-refused": "The tracker refuses this peer ({reason}): {detail}",
    "link-up": "Linked with {name} at {address}.",
    "link-down": "The link with {name} has ended ({reason}).",
    "peer-joined": "{name} has joined, and listens at {at}.",
    "peer-left": "{name} has left.",
    "peer-silent": "{name} no longer answers.",
    "read-while-behind": "The data that {name} has read may be incomplete: it is behind, at block {height:,} of "
    "{highest:,} that its peers have reported.",
    "chain-not-shared": "{name} reads and checks values by its own chain, which may lack the other peers' data. {why}",
    "rule-differs": "The peer {name} has other code for the rule. If the two accept different values, the peers will "
    "hold different records: run the same code everywhere.",
    "rule-unstable": "The rule has given one value two verdicts on the same records. It runs several times, so it must "
    "change no variable and read no clock: look earlier values up in its argument `past`.",
    "value-lost": "The value {value} of {name} was accepted, but has become invalid and is not tried again ({why}).",
    "values-undelivered": "{name} leaves with values that no other peer has confirmed: {count:,}, such as {value}. "
    "Connect again to deliver them; after `close`, they are kept only if the peer has a `folder`.",
    "rule-assigned": "Assigning data_crit has no effect, since the rule is part of the chain. Pass it at the start: "
    "{kind}(…, valid=rule), where rule(record, past) returns True or False.",
    "pending-not-copied": "{name} starts from the chain's blocks only, without its pending values: {count:,}. "
    "Mine them first.",
    "peer-lacks-values": "{name} leaves with values that the peer at {peer}, which `connect` has named, has not "
    "confirmed: {count:,}, such as {value}. {whereabouts} To leave without waiting for the named peer, first call "
    "`disconnect({peer_name!r})`.",
    "transactions-removed": "A fork removed transactions that cannot be executed now: {count}, the first is 0x{first}.",
    "for-study-only": "{why}",
    "fees-lost": "{why}",
    "unsafe-genesis": "{what}",
    "genesis-doubtful": "{what}",
}
# This warning of event loop lag is never shown: the health state `slow` reports a stall that matters.
_OMITTED_EVENT = "slow-loop"
# Fields that are left out when an event has no template, and is shown as a list of its fields.
_OMITTED_FIELDS = ("event", "level", "timestamp", "component", "exception")


def as_sentence(logger: Any, method: str, event: structlog.typing.EventDict) -> str:
    """Render an event for structlog. Raises DropEvent for one that does not concern a person."""
    name, level = str(event["event"]), event["level"]
    is_trouble = level not in ("debug", "info")
    if name == _OMITTED_EVENT or not (is_trouble or name in _SENTENCES):
        raise structlog.DropEvent
    try:
        text = _SENTENCES[name].format_map(event)
    except KeyError:
        fields = "; ".join(f"{key}: {value}" for key, value in event.items() if key not in _OMITTED_FIELDS)
        text = f"{name} ({fields})" if fields else name
    # Escape control characters, since some fields come from untrusted peers.
    text = "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)
    return "\n".join(filter(None, (f"{level}: {text}" if is_trouble else text, event.get("exception"))))
