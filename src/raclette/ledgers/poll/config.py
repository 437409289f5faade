"""Parser of the `poll` ledger's parameters, which are the object `config.ledger` of the genesis file.

The docstring of the module `poll` explains the parameters. `alloc` is the table of initial accounts in genesis. An
invalid value raises ConfigError with its JSON path. SEC-n are rules of spec/belenios.md.
"""

from collections.abc import Mapping
from typing import Any

from raclette.chain.genesis import address, quantity
from raclette.ledgers.accounts import check_keys, read_flag
from raclette.ledgers.poll.election import Election, check_election, check_printable
from raclette.ledgers.poll.limits import ELECTIONS_MAX, NEVER
from raclette.primitives.errors import ConfigError, Refused

PARAMETERS = (
    "elections",
    "organisers",
    "keepFailed",
    "idleSeconds",
    "everyScript",
    "rules",
    "secretBallots",
    "deadlineBlocks",
    "corrections",
    "permissions",
)
# Maximum of `idleSeconds`, the interval of the empty blocks with which an idle chain advances a running election.
IDLE_SECONDS_MAX = 3_600
# Newest value of `rules`, the version of the ledger's rules: 2 refuses choices that look alike, and 3 adds elections
# that close at a time instead of a block height.
RULES_NEWEST = 3
ELECTION_KEYS = ("id", "question", "choices", "voters", "opens", "closes", "reveals", "organiser")


def read_organisers(parameters: Mapping[str, Any]) -> list[bytes] | None:
    """Return the accounts that may open elections; None means all of `alloc`."""
    if "organisers" not in parameters:
        return None
    return _addresses(parameters["organisers"], "config.ledger.organisers")


def read_idle_seconds(parameters: Mapping[str, Any]) -> int:
    """Return the seconds between the blocks of an idle chain while an election runs; 0 if the parameter is absent."""
    if "idleSeconds" not in parameters:
        return 0
    return quantity(parameters["idleSeconds"], "config.ledger.idleSeconds", high=IDLE_SECONDS_MAX)


def read_rules(parameters: Mapping[str, Any]) -> int:
    """Return the version of the rules; 1 if absent."""
    return quantity(parameters.get("rules", 1), "config.ledger.rules", low=1, high=RULES_NEWEST)


def read_secret_ballots(parameters: Mapping[str, Any]) -> bool:
    """Return whether the chain has secret ballots (SEC-5). They close at a time, which needs `rules` 3."""
    return read_flag(parameters, "secretBallots") and read_rules(parameters) >= 3


def read_elections(parameters: Mapping[str, Any]) -> list[tuple[Election, tuple[bytes, ...] | None]]:
    """Return the genesis elections with their voters; None means all of `alloc`."""
    path = "config.ledger.elections"
    entries = _list(parameters.get("elections", []), path)
    if len(entries) > ELECTIONS_MAX:
        raise ConfigError(f"{path} has {len(entries)} entries; accepted are at most {ELECTIONS_MAX}")
    every_script, rules = read_flag(parameters, "everyScript"), read_rules(parameters)
    return [_election(entry, f"{path}[{number}]", every_script, rules) for number, entry in enumerate(entries)]


def _election(entry: Any, path: str, every_script: bool, rules: int) -> tuple[Election, tuple[bytes, ...] | None]:
    """Parse an election and its voters. `every_script` also allows characters that `str.isprintable` rejects."""
    if not isinstance(entry, Mapping):
        raise ConfigError(f"{path} is {entry!r:.60}; accepted: an object with {', '.join(ELECTION_KEYS)}")
    check_keys(entry, ELECTION_KEYS, path)
    voters = entry.get("voters")
    organiser = entry.get("organiser")
    election = Election(
        name=_text(entry.get("id"), f"{path}.id"),
        question=_text(entry.get("question"), f"{path}.question"),
        choices=tuple(_text(item, f"{path}.choices") for item in _list(entry.get("choices"), f"{path}.choices")),
        # These are block heights. Voting lasts from `opens` to `closes`; `NEVER` is a height that no chain reaches. A
        # `reveals` other than 0 selects commit and reveal, and ends the revealing.
        opens=quantity(entry.get("opens", 0), f"{path}.opens", high=NEVER),
        closes=quantity(entry.get("closes", NEVER), f"{path}.closes", high=NEVER),
        reveals=quantity(entry.get("reveals", 0), f"{path}.reveals", high=NEVER),
        organiser=b"" if organiser is None else address(organiser, f"{path}.organiser"),
    )
    try:
        check_election(election, allows_lookalikes=rules < 2)
        if not every_script:
            check_printable(election)
    except Refused as refused:
        raise ConfigError(f"{path}: {refused}") from None
    return election, None if voters == "alloc" else tuple(_addresses(voters, f"{path}.voters", '"alloc" or '))


def _addresses(value: Any, path: str, alternative: str = "") -> list[bytes]:
    """Parse a list of distinct addresses. `alternative` is as in `_list`."""
    addresses = [address(item, f"{path}[{number}]") for number, item in enumerate(_list(value, path, alternative))]
    if len(set(addresses)) < len(addresses):
        raise ConfigError(f"{path}: an address appears twice")
    return addresses


def _list(value: Any, path: str, alternative: str = "") -> list[Any]:
    """Return `value` if it is a list. The error names `alternative` as another accepted form."""
    if not isinstance(value, list):
        raise ConfigError(f"{path} is {value!r:.60}; accepted: {alternative}a list")
    return value


def _text(value: Any, path: str) -> bytes:
    if not isinstance(value, str):
        raise ConfigError(f"{path} is {value!r:.60}; accepted: text")
    # Lone surrogates pass here, so that `check_election` refuses them with its own message.
    return value.encode("utf-8", "surrogatepass")
