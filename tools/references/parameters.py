"""The reference of the genesis file. Protocols describe their parameters themselves; the other keys are described here.

The keys are compared with those that the parsers list when they refuse an unknown one.
"""

import json
from collections.abc import Callable
from typing import Any

from raclette.chain.genesis import CHAIN_ID_DEFAULT, EXTRA_DATA_DEFAULT, GAS_LIMIT_DEFAULT, GAS_LIMIT_MIN, Genesis
from raclette.chain.header import EXTRA_DATA_BYTES_MAX
from raclette.chain.validator_registry import MEMBERS_MAX
from raclette.cli.laboratory.registry import parameters_of
from raclette.ledgers import BUILT_IN, make_ledger, traits_of, written_out
from raclette.ledgers.community.community import ASSUMED
from raclette.ledgers.community.sender_limit import GAS_PER_DAY_DEFAULT
from raclette.ledgers.data.ledger import DEPTH_MAX
from raclette.ledgers.evm.forks import ASSUMED_FORK
from raclette.ledgers.poll.config import IDLE_SECONDS_MAX
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS
from references.common import check_described, codes, document, table

EXAMPLE = """{
  "config": {
    "chainId": 21057,
    "protocol": {"name": "nakamoto", "difficulty_rule": "ema", "finality_depth": 20},
    "ledger": {"name": "bank"}
  },
  "alloc": {"0x00000000000000000000000000000000000a11ce": {"balance": "100000000000000000000"}}
}"""
_INTRODUCTION = f"""All nodes of a chain share one genesis file. `raclette new network`
[writes it](../operate/create-a-network.md);
`--set KEY=VALUE` chooses a protocol parameter, and `--set ledger.KEY=VALUE` a ledger parameter. Any later edit makes
another chain. Settings of a single node are in [`node.toml`](settings.md).

```json
{EXAMPLE}
```

A default never changes, because existing chains rely on it. Where a better value is known, new networks get it
written into their file: the tables show it as "new networks".

## Genesis file

Numbers may be JSON integers, decimal strings or `0x` strings. The exception is `storage`: as in geth, a quoted slot or
value is always hexadecimal, so `"1000"` means 4096. A node warns of such a word, and of sample accounts, whose keys are
public.

A node with an empty database refuses a malformed address or a repeated slot. If a chain has already begun with such a
file, keep the file: its nodes only warn, and `raclette join` adds new ones."""

# Key: default, meaning.
_GENESIS = {
    "config": ("required", "`chainId`, `protocol` and `ledger`. The last two are a name, or `name` and parameters."),
    "alloc": ("no accounts", "The first accounts by address, each with its `balance` in wei and its ledger's keys."),
    "timestamp": ("`0`", "Time of block 0 in Unix seconds. No block can be earlier."),
    "gasLimit": (f"`{GAS_LIMIT_DEFAULT}`", f"Gas of a block; at least {GAS_LIMIT_MIN:,}."),
    "baseFeePerGas": ("`0`", "Base fee in wei per gas."),
    "difficulty": ("`1`", "Header field of block 0. Mining starts from the protocol's `initial_difficulty`."),
    "extraData": (
        f'`"{EXTRA_DATA_DEFAULT.decode()}"`',
        f"Header field of block 0: text or `0x` bytes, at most {EXTRA_DATA_BYTES_MAX:,} bytes.",
    ),
    "coinbase": ("the zero address", "Beneficiary of block 0."),
    "nonce": ("`0`", "Header field of block 0: 8 bytes."),
    "spelling": ('`"fixed"`', '`"fixed"` hashes `alloc` as written. With `"free"`, `100` and `"0x64"` give one chain.'),
}
_OFF = "`false`"
_LEDGER = {
    "allowUnprotected": (_OFF, "Accept legacy transactions without a chain id, which other chains can replay."),
    "freeGas": (
        _OFF,
        "Keep base fee and suggested tip at 0, and let senders take turns in blocks. `--free-gas` sets it.",
    ),
    "rollByStake": (
        _OFF,
        f"In a full validator registry ({MEMBERS_MAX:,} entries), a higher stake replaces the lowest. New `ballot` and "
        "`senate` networks set it.",
    ),
    "permissions": ("none", "Who may administer, send, deploy and connect: [permissions](../operate/permissions.md)."),
    "names": (_OFF, "Let accounts register names."),
    "indexBySize": (_OFF, "Make a payment's cost independent of how many outputs its parties own."),
    "elections": ("none", "Elections that exist from block 0 on."),
    "organisers": ("all of `alloc`", "Addresses that may open elections."),
    "keepFailed": (_OFF, "Include a failed action and use its nonce, so that it does not block the sender."),
    "idleSeconds": (
        "`0`",
        f"Seconds between blocks while an election waits for a height or time, at most {IDLE_SECONDS_MAX:,}; 0: none.",
    ),
    "everyScript": (_OFF, "Accept every character but terminal controls, whatever Python's Unicode version."),
    "corrections": (_OFF, "The organiser of a secret election can remove unused links, extend it and cancel it."),
    "deadlineBlocks": (_OFF, "A timed election needs one block at the end of each phase, not one every `idleSeconds`."),
    "secretBallots": (_OFF, "Allow elections whose ballots stay secret after the count. Needs `rules` 3."),
    "rules": (
        "`1`",
        "Version of the rules. From 2, limits count per organiser and look-alike choices are refused; from 3, a "
        "transaction can open a timed election.",
    ),
    "rule": ("none", "Name of the validation rule that every peer runs. Without one, every new signed entry is valid."),
    "maxDepth": ("not checked", f"Deepest JSON nesting of an entry, at most {DEPTH_MAX}."),
    "stepLimit": (_OFF, "Apply the rule's limit of steps also to the blocks of other nodes."),
    "contracts": (_OFF, "Run contracts. Then `fork`, `forkFields`, `targetGasLimit` and `market` apply as for `evm`."),
    "treasury": ("none", "The community's [own currency](../../spec/treasury.md), with invitations and recovery."),
    "gasPerDay": (f"`{GAS_PER_DAY_DEFAULT}`", "Gas that each sender but an administrator may use a day; 0: no limit."),
    "fork": (f'`"{ASSUMED_FORK.name.lower()}"`', 'The Ethereum fork whose rules apply, such as `"cancun"`.'),
    "forkFields": (_OFF, "Give headers their fork's fields, such as `withdrawalsRoot`, instead of London's."),
    "movingBaseFee": (_OFF, "Adjust the base fee as in EIP-1559."),
    "burnBaseFee": (_OFF, "Burn the base fee instead of paying it to the beneficiary."),
    "targetGasLimit": ("`gasLimit`", "Move the gas limit to this value, by less than 0.1 % per block."),
    "market": ("`0`", "Number of sample accounts that get the tokens of the sample exchange."),
}
# Ledgers whose defaults differ from those in `_LEDGER`.
_OWN_DEFAULTS = {"community": ASSUMED}


def page() -> str:
    """Return the page as Markdown. Raises ValueError if the described keys are not the accepted ones."""
    check_described("genesis keys", _accepted(Genesis.from_json, json.loads(EXAMPLE)), _GENESIS)
    keys = {
        name: _accepted(lambda given, name=name: make_ledger(name, given, CHAIN_ID_DEFAULT), {}) for name in BUILT_IN
    }
    check_described("ledger parameters", (key for own in keys.values() for key in own), _LEDGER)
    blocks = [
        _INTRODUCTION,
        table(("key", "default", "meaning"), ((f"`{key}`", *row) for key, row in _GENESIS.items())),
        "## Protocols",
        "Keys of `config.protocol`. See also the [protocols](../concepts/protocols.md) and their "
        "[specifications](../../spec/README.md).",
    ]
    for name, protocol in PROTOCOLS.items():
        schemas = protocol.parameters.model_json_schema()["properties"]
        rows = (
            (f"`{one['name']}`", _values(schemas[one["name"]]), _default(one), _sentence(one["meaning"], one["name"]))
            for one in parameters_of(protocol.parameters)
        )
        blocks += [f"### `{name}`", _sentence(protocol.description, name)]
        blocks.append(table(("key", "accepted", "default", "meaning"), rows))
    blocks += ["## Ledgers", "Keys of `config.ledger`. See also the [ledgers](../concepts/ledgers.md)."]
    for name, own in keys.items():
        new = {key: f"; new networks: {_json(value)}" for key, value in written_out(name, {}).items()}
        absent = {key: _json(value) for key, value in _OWN_DEFAULTS.get(name, {}).items()}
        rows = ((f"`{key}`", absent.get(key, _LEDGER[key][0]) + new.get(key, ""), _LEDGER[key][1]) for key in own)
        blocks += [f"### `{name}`", _sentence(traits_of(name).description, name)]
        blocks.append(table(("key", "default", "meaning"), rows))
    return document("Genesis parameters", *blocks)


def _accepted(parse: Callable[[dict[str, Any]], object], valid: dict[str, Any]) -> list[str]:
    try:
        parse(valid | {"?": 0})
    except ConfigError as error:
        return str(error).rpartition("accepted: ")[2].split(", ")
    raise ValueError(f"{parse} accepts an unknown key")


def _values(schema: dict[str, Any]) -> str:
    if "enum" in schema:
        return codes(map(json.dumps, schema["enum"]))
    if schema["type"] == "integer":
        low, high = schema.get("minimum", 0), schema.get("maximum")
        if high is None:
            return f"{low:,} or more" if "minimum" in schema else "integer"
        return f"{low:,} to " + (f"{high:,}" if high < 2**40 else _power(high))
    if schema["type"] == "array":
        return f"list; each {_values(schema['items'])}" if "maximum" in schema["items"] else "list of texts"
    return {"boolean": "`true`, `false`", "string": "text"}[schema["type"]]


def _power(number: int) -> str:
    for less, shown in ((0, ""), (1, " - 1")):
        if (number + less).bit_count() == 1:
            return f"2^{(number + less).bit_length() - 1}{shown}"
    return f"{number:,}"


def _default(row: dict[str, Any]) -> str:
    if row["default"] is None:
        return "required" if row["name"] == "validators" else "none"
    return _json(row["default"]) + (f"; new networks: {_json(row['new'])}" if row["new"] != row["default"] else "")


def _json(value: Any) -> str:
    return f"`{json.dumps(value)}`"


def _sentence(text: str, name: str) -> str:
    if not text:
        raise ValueError(f"{name} has no description")
    return text[0].upper() + text[1:].removesuffix(".") + "."
