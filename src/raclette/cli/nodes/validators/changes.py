"""Parses the arguments of `raclette validators` into a `Change`, and computes the record to approve.

A *term* is the period of one validator set. Its *record* has the ordered validators, their weights (`seats`), the
protocol's parameters (encoded as `settings`), and the version number of the consensus `rules`.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.cli.values import argument_of
from raclette.primitives.errors import ConfigError
from raclette.primitives.signing import parse_node_id
from raclette.protocols.terms import TermRecord, Terms
from raclette.protocols.terms.record import encode_parameters


def parse_id(text: str) -> bytes:
    """Parse a node id, with or without 0x. Raises ConfigError."""
    try:
        return parse_node_id(text)
    except ValueError:
        accepted = "64 hexadecimal digits, as `raclette node --id` prints them"
        raise ConfigError(f"{text!r:.80} is not a node id; accepted: {accepted}") from None


def parse_leaving(text: str) -> bytes:
    """Parse a validator's id, or its first 16 digits, as `raclette status` prints them. Raises ConfigError."""
    digits = text.removeprefix("0x")
    return bytes.fromhex(digits) if re.fullmatch("[0-9a-fA-F]{16}", digits) else parse_id(text)


def _completed(start: bytes, terms: Terms) -> bytes:
    """Return the id of the present or former validator that begins with `start`; else `start`. Raises ConfigError."""
    matches = {node_id for term in terms.all for node_id in term.record.validators if node_id.startswith(start)}
    if len(matches) > 1:
        raise ConfigError(f"the ids of {len(matches)} validators begin with {start.hex()}; give all 64 digits")
    return matches.pop() if matches else start


def parse_seats(texts: Iterable[str]) -> dict[bytes, int | None]:
    """Parse ID or ID=WEIGHT; the weight is None if it is not given. Raises ConfigError."""
    seats: dict[bytes, int | None] = {}
    for text in texts:
        name, has_weight, weight = text.partition("=")
        if has_weight and not re.fullmatch("[1-9][0-9]{0,8}", weight):
            raise ConfigError(f"weight {weight!r:.20} of {name:.80} is not valid; accepted: a whole number from 1")
        if (node_id := parse_id(name)) in seats:
            raise ConfigError(f"0x{node_id.hex()} is named twice; name each node only once")
        seats[node_id] = int(weight) if has_weight else None
    return seats


def parse_settings(texts: Iterable[str]) -> dict[str, Any]:
    """Parse KEY=VALUE; a value such as 3 or true is read as JSON. Raises ConfigError."""
    settings = {}
    for text in texts:
        key, has_value, value = text.partition("=")
        if not has_value or key in ("validators", "weights"):
            raise ConfigError(
                f"--set {text:.80}; accepted: KEY=VALUE, for a parameter other than validators or weights"
            )
        if key.startswith("ledger."):
            raise ConfigError(f"--set {key:.80}: genesis fixes the ledger's parameters; only the protocol's can change")
        if key in settings:
            raise ConfigError(f"--set {key:.80} is given twice; set each parameter only once")
        settings[key] = argument_of(value)
    return settings


@dataclass(frozen=True)
class Change:
    """Validators to add (or to give a weight), to remove and to replace; changed parameters; new rules.

    Raises ConfigError if it names a node twice.
    """

    add: Mapping[bytes, int | None] = field(default_factory=dict)
    remove: Sequence[bytes] = ()  # ids, or their beginnings
    replace: Sequence[tuple[bytes, bytes]] = ()  # (old id, new id)
    parameters: Mapping[str, Any] = field(default_factory=dict)
    rules: int | None = None

    def __post_init__(self) -> None:
        named = [*self.add, *self.remove, *(node_id for pair in self.replace for node_id in pair)]
        if twice := [node_id for node_id in named if named.count(node_id) > 1]:
            raise ConfigError(f"0x{twice[0].hex()} is named twice; name each node only once")

    def record(self, terms: Terms) -> TermRecord | None:
        """Return the next term's record, or None if the change is in effect. Raises ConfigError.

        Operators who want the same set get the same record, however they write it: new validators take the places
        of those that leave, in the order of their ids.
        """
        if (leaving := [_completed(start, terms) for start in self.remove]) != list(self.remove):
            return replace(self, remove=leaving).record(terms)
        term = terms.current
        seats = term.record.seats
        # Former validators are accepted too, so that a command can be repeated after it has taken effect.
        for node_id in (*self.remove, *(old for old, _ in self.replace)):
            if all(node_id not in earlier.record.validators for earlier in terms.all):
                raise ConfigError(f"0x{node_id.hex()} is not a validator; `raclette validators` lists them")
        for old, new in self.replace:
            if old in seats and new in seats:
                raise ConfigError(f"0x{new.hex()} is already a validator; choose a replacement that is not yet one")
            if old not in seats and new not in seats:
                raise ConfigError(f"0x{old.hex()} is not a validator any more; `raclette validators add` adds a node")
        replacements = dict(self.replace)
        seats = {
            replacements.get(node_id, node_id): weight
            for node_id, weight in seats.items()
            if node_id not in self.remove
        }
        seats |= {node_id: weight or seats.get(node_id, 1) for node_id, weight in self.add.items()}
        # Order the set: newcomers fill the vacated positions, any others go to the end, and unfilled positions vanish.
        joining = iter(sorted(seats.keys() - term.record.validators))
        positions = [node_id if node_id in seats else next(joining, None) for node_id in term.record.validators]
        seats = {node_id: seats[node_id] for node_id in (*positions, *joining) if node_id is not None}
        if self.rules is not None and self.rules < term.record.rules:
            raise ConfigError(
                f"--rules {self.rules}: the chain already uses version {term.record.rules} of the rules, and cannot "
                "go back; give a higher number"
            )
        record = term.successor(seats, self.parameters, self.rules)
        # `successor` may add the parameter `alternate`, which sets the order of leaders (TERM-9). That alone is not a
        # change, so compare only the parameters that the operator asked for.
        requested = replace(record, settings=encode_parameters({**term.record.parameters, **self.parameters}))
        return None if is_in_effect(requested, term.record) else record


def is_in_effect(record: TermRecord, current: TermRecord) -> bool:
    """Return whether the current record has the same validators, weights, parameters and rules."""
    return (record.seats, record.settings, record.rules) == (current.seats, current.settings, current.rules)
