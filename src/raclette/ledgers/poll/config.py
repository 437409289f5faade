"""Parser of the `poll` ledger's parameters, which are the object `config.ledger` of the genesis file.

The ledger (`poll.py`) runs elections, and passes that object to the `read_` functions. All its keys are optional:

    {"rules": 3, "elections": [{"id": "board", "question": "Who?", "choices": ["Ann", "Bo"], "voters": "alloc"}]}

`alloc` is the table of initial accounts in genesis. This parser does not see that table, so it returns None for "all
accounts of `alloc`". An invalid value raises ConfigError with its JSON `path`. `quantity` parses an integer within
inclusive bounds, and `read_flag` a Boolean that is False if absent. SEC-n are rules of spec/belenios.md.
"""

from collections.abc import Mapping
from typing import Any

from raclette.chain.genesis import address, quantity
from raclette.ledgers.accounts import check_keys, read_flag
from raclette.ledgers.poll.election import Election, check_election, check_printable
from raclette.ledgers.poll.limits import ELECTIONS_MAX, NEVER
from raclette.primitives.errors import ConfigError, Refused

# All accepted keys. Those that no function here parses are read in `poll.py`.
PARAMETERS = (
    "elections",  # elections that exist from block 0 on
    "organisers",
    "keepFailed",  # flag: a failed action is included and uses its nonce, so that it does not block the sender
    "idleSeconds",
    "everyScript",  # flag: texts need not be printable in Unicode 16; some languages need other characters
    "rules",
    "secretBallots",
    "deadlineBlocks",  # flag: an election that closes at a time needs one block per phase, not one every `idleSeconds`
    "corrections",  # flag: the organiser of a secret election may extend or cancel it, and remove unused voting links
    "permissions",  # who may administer the chain, send and connect (`ledgers.permissions`)
)
# Maximum of `idleSeconds`, the interval of the empty blocks with which an idle chain advances a running election.
IDLE_SECONDS_MAX = 3_600
# Newest value of `rules`, the version of the ledger's rules (`poll.py` lists all differences). From 2, choices that
# look alike are refused. From 3, a transaction can open an election that closes at a time instead of a block height.
RULES_NEWEST = 3
# The keys of an entry in "elections". The first four are required.
ELECTION_KEYS = ("id", "question", "choices", "voters", "opens", "closes", "reveals", "organiser")


def read_organisers(parameters: Mapping[str, Any]) -> list[bytes] | None:
    """Return the accounts that may open elections; None means all of `alloc`."""
    if "organisers" not in parameters:
        return None
    return _addresses(parameters["organisers"], "config.ledger.organisers")


def read_idle_seconds(parameters: Mapping[str, Any]) -> int:
    """Return the seconds between empty blocks while an election runs. With 0, the default, the ledger asks for none."""
    if "idleSeconds" not in parameters:
        return 0
    return quantity(parameters["idleSeconds"], "config.ledger.idleSeconds", high=IDLE_SECONDS_MAX)


def read_rules(parameters: Mapping[str, Any]) -> int:
    """Return the version of the rules; 1 if absent, so that existing chains keep their behaviour."""
    return quantity(parameters.get("rules", 1), "config.ledger.rules", low=1, high=RULES_NEWEST)


def read_secret_ballots(parameters: Mapping[str, Any]) -> bool:
    """Return whether the chain allows elections with encrypted ballots (SEC-5).

    Those close at a time, which needs `rules` 3. With older rules the flag is no error, but has no effect.
    """
    return read_flag(parameters, "secretBallots") and read_rules(parameters) >= 3


def read_elections(parameters: Mapping[str, Any]) -> list[tuple[Election, tuple[bytes, ...] | None]]:
    """Return (election, voters' addresses) for each election in genesis. Voters of None mean all of `alloc`."""
    path = "config.ledger.elections"
    entries = _list(parameters.get("elections", []), path)
    if len(entries) > ELECTIONS_MAX:
        raise ConfigError(f"{path} has {len(entries)} entries; accepted are at most {ELECTIONS_MAX}")
    every_script = read_flag(parameters, "everyScript")
    rules = read_rules(parameters)
    return [_election(entry, f"{path}[{number}]", every_script, rules) for number, entry in enumerate(entries)]


def _election(entry: Any, path: str, every_script: bool, rules: int) -> tuple[Election, tuple[bytes, ...] | None]:
    """Parse one entry for `read_elections`, under the chain's values of "everyScript" and "rules"."""
    if not isinstance(entry, Mapping):
        raise ConfigError(f"{path} is {entry!r:.60}; accepted: an object with {', '.join(ELECTION_KEYS)}")
    check_keys(entry, ELECTION_KEYS, path)  # refuses unknown keys; a missing required one fails below, as None
    voters = entry.get("voters")
    organiser = entry.get("organiser")
    election = Election(
        name=_text(entry.get("id"), f"{path}.id"),
        question=_text(entry.get("question"), f"{path}.question"),
        choices=tuple(_text(item, f"{path}.choices") for item in _list(entry.get("choices"), f"{path}.choices")),
        # Elections in genesis always go by height. Votes count while opens <= height < closes; no chain reaches
        # `NEVER`. With `reveals` 0, votes are public at once. Otherwise voters send a hash of their choice, and reveal
        # the choice while closes <= height < reveals.
        opens=quantity(entry.get("opens", 0), f"{path}.opens", high=NEVER),
        closes=quantity(entry.get("closes", NEVER), f"{path}.closes", high=NEVER),
        reveals=quantity(entry.get("reveals", 0), f"{path}.reveals", high=NEVER),
        # The account that may add voters to this election; with b"", none may.
        organiser=b"" if organiser is None else address(organiser, f"{path}.organiser"),
    )
    # These checks also serve transactions, and so raise Refused instead of ConfigError.
    try:
        check_election(election, allows_lookalikes=rules < 2)
        if not every_script:
            check_printable(election)
    except Refused as refused:
        raise ConfigError(f"{path}: {refused}") from None
    if voters == "alloc":
        return election, None
    return election, tuple(_addresses(voters, f"{path}.voters", alternative='"alloc" or '))


def _addresses(value: Any, path: str, alternative: str = "") -> list[bytes]:
    """Parse a list of distinct addresses. `alternative` is as in `_list`."""
    addresses = [address(item, f"{path}[{number}]") for number, item in enumerate(_list(value, path, alternative))]
    if len(set(addresses)) < len(addresses):
        raise ConfigError(f"{path}: an address appears twice")
    return addresses


def _list(value: Any, path: str, alternative: str = "") -> list[Any]:
    """Return `value` if it is a list. `alternative` only affects the error, where it comes before "a list"."""
    if not isinstance(value, list):
        raise ConfigError(f"{path} is {value!r:.60}; accepted: {alternative}a list")
    return value


def _text(value: Any, path: str) -> bytes:
    if not isinstance(value, str):
        raise ConfigError(f"{path} is {value!r:.60}; accepted: text")
    # JSON can hold lone surrogates, on which plain encoding would raise. `check_election` refuses them with a message.
    return value.encode("utf-8", "surrogatepass")
