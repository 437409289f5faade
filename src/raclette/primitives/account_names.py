"""Resolution of a name such as "alice" to an account, shared by the commands and the block explorer.

A name can be defined in the user's wallet, in the *directory* (the registry of names on the chain), or by peers, which
announce a name and an account to the *tracker* (the server through which nodes find each other). One name can therefore
refer to several accounts; each candidate is a *meaning*. Callers collect the meanings, sort them with `ranked`, and
choose with `preferred`.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Any, NamedTuple

from raclette.primitives.keys import address_of
from raclette.primitives.spelling import NAME_ID_DIGITS, name_key, parse_hex


class Source(StrEnum):
    """Where a name is defined, in order of precedence. OPERATOR: by whoever runs the block explorer."""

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
    """An index, by name and by address, of the accounts that a node and its peers announce to the tracker.

    `host` is the field "host" in the node's answer to the RPC method `raclette_status`. A peer whose name was taken is
    listed as "<name>-<start of its node id>", and is indexed under both names. Raises ValueError if a peer's public key
    is not that of its account.
    """

    def __init__(self, host: Mapping[str, Any]) -> None:
        tracker = host.get("tracker") or {}
        self.has_tracker = bool(tracker)
        self._by_name: dict[str, list[Meaning]] = {}
        self._by_address: dict[bytes, list[Meaning]] = {}
        self._add(tracker, host.get("name"))  # the node's own account
        # Node id -> the name that a directly connected peer declares on its link.
        link_names = {link["node_id"]: link["name"] for link in host.get("links", ())} if tracker else {}
        for peer in tracker.get("peers", ()):
            node_id = peer.get("node_id", "")
            link_name = link_names.get(node_id)
            requested_name = peer["name"].removesuffix(f"-{node_id[:NAME_ID_DIGITS]}")
            self._add(peer, link_name, requested_name)

    def called(self, name: str) -> Sequence[Meaning]:
        """Return the accounts of the peers that claim a name, ignoring case."""
        return self._by_name.get(name_key(name), ())

    def announcing(self, address: bytes) -> Sequence[Meaning]:
        """Return a meaning for each peer that announces an account. A peer can announce any account."""
        return self._by_address.get(address, ())

    def _add(self, record: Mapping[str, Any], *aliases: str | None) -> None:
        """Index the account of a peer's record, if it has one, under its listed name and the `aliases`."""
        for meaning in meanings_in(record):
            self._by_address.setdefault(meaning.address, []).append(meaning)
            for name in filter(None, (meaning.name, *aliases)):
                self._by_name.setdefault(name_key(name), []).append(meaning)


def claimants_in(found: Mapping[str, Any] | None) -> list[Mapping[str, Any]]:
    """Return the records of the peers that claim a name and have an account.

    `found` is the tracker's answer for the name: the record of the first such peer, with the others under "namesakes".
    """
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
    by_address: dict[bytes, Meaning] = {}
    for meaning in sorted(meanings, key=lambda candidate: list(Source).index(candidate.source)):
        first = by_address.get(meaning.address, meaning)
        by_address[meaning.address] = first._replace(public_key=first.public_key or meaning.public_key)
    return list(by_address.values())


def preferred(meanings: Sequence[Meaning]) -> Meaning | None:
    """Return the first meaning of a result of `ranked`; None if it is empty, or has several that are all from peers."""
    if not meanings or (len(meanings) > 1 and meanings[0].source is Source.PEER):
        return None
    return meanings[0]


def means_only(meanings: Iterable[Meaning], address: bytes) -> bool:
    """Return whether a name with these meanings refers to `address` and to no other account."""
    return {meaning.address for meaning in meanings} == {address}
