"""The rule for names of accounts, shared by the commands and the explorer.

A name can mean an account of the wallet, one in the chain's directory, and those of several peers.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Any, NamedTuple

from raclette.primitives.keys import address_of
from raclette.primitives.spelling import NAME_ID_DIGITS, name_key, parse_hex


class Source(StrEnum):
    """Where a name is defined, in order of precedence. The explorer has its operator's names instead of a wallet."""

    WALLET = "wallet"
    OPERATOR = "operator"
    DIRECTORY = "directory"
    PEER = "peer"


class Meaning(NamedTuple):
    """An account that a name can mean. `name` is as its source lists it; `public_key` has 33 bytes, if known."""

    name: str
    source: Source
    address: bytes
    public_key: bytes | None = None


class PeerNames:
    """The accounts that a node and its listed peers give the tracker. `host` is that field of `raclette_status`.

    A peer whose name was taken claims both the name that it wanted and the one that it got.
    Raises ValueError if a peer's public key is not that of its account.
    """

    def __init__(self, host: Mapping[str, Any]) -> None:
        tracker = host.get("tracker") or {}
        self.has_tracker = bool(tracker)
        self._by_name: dict[str, list[Meaning]] = {}
        self._by_address: dict[bytes, list[Meaning]] = {}
        self._add(tracker, host.get("name"))
        declared = {link["node_id"]: link["name"] for link in host.get("links", ())} if tracker else {}
        for peer in tracker.get("peers", ()):
            node_id = peer.get("node_id", "")
            self._add(peer, declared.get(node_id), peer["name"].removesuffix(f"-{node_id[:NAME_ID_DIGITS]}"))

    def called(self, name: str) -> Sequence[Meaning]:
        """Return the accounts of the peers that claim a name, ignoring case."""
        return self._by_name.get(name_key(name), ())

    def announcing(self, address: bytes) -> Sequence[Meaning]:
        """Return a meaning for each peer that announces an account. A peer can announce any account."""
        return self._by_address.get(address, ())

    def _add(self, record: Mapping[str, Any], *wanted: str | None) -> None:
        for meaning in meanings_in(record):
            self._by_address.setdefault(meaning.address, []).append(meaning)
            for name in filter(None, (meaning.name, *wanted)):
                self._by_name.setdefault(name_key(name), []).append(meaning)


def claimants_in(found: Mapping[str, Any] | None) -> list[Mapping[str, Any]]:
    """Return the records with an account in a tracker's answer for a name: its holder's, then its namesakes'."""
    return [record for record in (found, *found.get("namesakes", ())) if record["account"]] if found else []


def meanings_in(record: Mapping[str, Any] | None) -> list[Meaning]:
    """Return the account in a peer's record, if any. Raises ValueError if the public key is another account's."""
    if not record or not record.get("account"):
        return []
    address, key = parse_hex(record["account"]), parse_hex(record.get("account_key") or "")
    if key and address_of(key) != address:
        raise ValueError(f"the public key of {record['account']} is that of another account")
    return [Meaning(record["name"], Source.PEER, address, key or None)]


def ranked(meanings: Iterable[Meaning]) -> list[Meaning]:
    """Return one meaning for each account, in order of precedence, with the public key that any of them has."""
    found: dict[bytes, Meaning] = {}
    for meaning in sorted(meanings, key=lambda one: list(Source).index(one.source)):
        first = found.get(meaning.address, meaning)
        found[meaning.address] = first._replace(public_key=first.public_key or meaning.public_key)
    return list(found.values())


def preferred(meanings: Sequence[Meaning]) -> Meaning | None:
    """Return the one of the ranked meanings that applies without a question. Among peers, none has precedence."""
    if not meanings or (len(meanings) > 1 and meanings[0].source is Source.PEER):
        return None
    return meanings[0]


def means_only(meanings: Iterable[Meaning], address: bytes) -> bool:
    """Return whether a name with these meanings may stand for an account without its address."""
    return {meaning.address for meaning in meanings} == {address}
