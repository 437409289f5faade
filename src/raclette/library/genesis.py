"""Genesis and ledger of the library's `Blockchain` and `Peer`, derived from the program's rule and parameters.

A *program* is the user's code that calls the library. Its *rule* is its function `valid`, which accepts or rejects the
values that the ledger `data` stores; None if it has none.

Peers exchange no genesis file: each computes the genesis, and they connect only if the hashes match. So any change to
the result of `make_genesis`, even an added default, cuts a peer off from earlier releases and from its own database.

Releases have differed in their defaults, so `make_genesis` has two forms: `new` for a new chain (`written_out=True`),
and `former`, that of early releases. `find_genesis` searches the forms between them for an existing chain's hash.
"""

import ast
from collections.abc import Mapping, Sequence
from dataclasses import replace
from inspect import getsource
from itertools import combinations
from numbers import Number
from pathlib import Path
from textwrap import dedent
from tokenize import TokenError
from typing import Any

from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.trie.bulk import root_of_state
from raclette.ledgers import ledger_of
from raclette.ledgers.data import Data
from raclette.ledgers.steps import STEP_LIMIT
from raclette.library.values import Valid, raw_rule
from raclette.live.transport.contract import ChainIdentity
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import sha256
from raclette.primitives.keys import checksum_address
from raclette.protocols import find_protocol
from raclette.store.database import open_existing

# 2**16 expected hashes, a hundredth of a second: enough to order blocks, no defence against an attacker.
DIFFICULTY = 1 << 16
# In `nakamoto` a block is mined only when there is data, so blocks are usually slower than the target, and the
# difficulty stays at its minimum. Under load it doubles for every 600 blocks ahead of schedule, until there is one
# block a second.
PACE = {"difficulty_rule": "ema", "block_interval_s": 1, "half_life_s": 600}
# How far a block's timestamp may be ahead of the clock; this is the protocol's maximum. Each timestamp must exceed the
# median of the previous eleven, in whole seconds, so a burst of 1,000 blocks runs three minutes ahead.
FUTURE_LIMIT_S = 7_200
# Maximum nesting of lists and dictionaries in a value, on a chain with a rule. A recursive rule can then use two dozen
# calls per level without exhausting its stack (`ledgers.user_code`).
DEPTH_MAX = 32


def make_genesis(
    valid: Valid | None,
    protocol: str,
    parameters: Mapping[str, Any] | None,
    members: Sequence[bytes],
    *,
    written_out: bool = True,
) -> Genesis:
    """Return a program's genesis, the same on every machine. Raises ConfigError.

    Proof of work defaults to a low adaptive difficulty, no reward and no empty blocks. `members` are the validators'
    node ids. With `written_out`, the genesis lists the protocol's recommended parameter values. Without it, the result
    is the genesis of early releases, which left them out.
    """
    declaration = find_protocol(protocol)
    settings: dict[str, Any] = dict(parameters or {})
    alloc: dict[str, Any] = {}
    if declaration.seals:  # proof of work
        defaults = {
            "difficulty_rule": "fixed",
            "initial_difficulty": DIFFICULTY,
            "mine_empty": False,
            "refresh_ms": 10,  # how soon a miner takes new data into the block that it works on
            "reward": 0,
            "future_limit_s": FUTURE_LIMIT_S,
        }
        supported = declaration.parameters.model_fields
        if written_out:
            # A new chain takes the program's "difficulty_rule"; else PACE, if the protocol can pause mining while
            # there is no data ("mine_empty"); else the protocol's own default.
            del defaults["difficulty_rule"]
            if "mine_empty" in supported and "difficulty_rule" not in settings:
                defaults |= PACE | {"minimum_difficulty": settings.get("initial_difficulty", DIFFICULTY)}
        settings = {key: value for key, value in defaults.items() if key in supported} | settings
    if "validators" in declaration.parameters.model_fields and members:
        settings["validators"] = ["0x" + node_id.hex() for node_id in members]
    if declaration.enrolls:  # validators are registered through accounts with stake
        # Each member gets an equal stake, at an address for which nobody has a key. The prefix is only a fixed label.
        alloc = {
            checksum_address(sha256(b"raclette door member" + node_id)[:20]): {
                "balance": 1,
                "node": "0x" + node_id.hex(),
            }
            for node_id in members
        }
    if written_out:
        # Add the protocol's recommended values, except those that earlier releases lack: the timeouts for real networks
        # (`deployed`) and "alternate" (the order of leaders). What the program has set always stays.
        omitted = {*declaration.parameters.deployed, "alternate"} - settings.keys()
        with_recommended = declaration.parameters.written_out(settings)
        settings = {key: value for key, value in with_recommended.items() if key not in omitted}
    ledger_parameters: dict[str, Any] = {} if valid is None else {"rule": rule_name(valid)}
    # With a fixed difficulty, omit `maxDepth`, so that releases without it can still connect (python-library.md).
    if valid is not None and written_out and settings.get("difficulty_rule") != "fixed":
        ledger_parameters["maxDepth"] = DEPTH_MAX
    # Genesis records only that other peers' blocks have a step limit. Chains from before 0.27 lack it by default, and a
    # peer without their folder says so by `valid.steps_max = None`.
    if written_out and valid is not None and getattr(valid, "steps_max", True) is not None:
        ledger_parameters[STEP_LIMIT] = True
    return Genesis(
        protocol=protocol,
        ledger=Data.name,
        protocol_parameters=settings,
        ledger_parameters=ledger_parameters,
        alloc=alloc,
    )


def recall_genesis(database: Path, new: Genesis, former: Genesis, ledger: Any) -> Genesis:
    """Return the genesis of the chain in `database`, or `new` if there is none. Raises StoreRefused, StoreDamaged."""
    if new == former or not (database / "CURRENT").exists():  # every RocksDB database has this file
        return new
    store, stored = open_existing(database)
    store.close()
    return find_genesis(stored.genesis_hash, new, former, ledger)


def find_genesis(genesis_hash: bytes | None, new: Genesis, former: Genesis, ledger: Any) -> Genesis:
    """Return the genesis with this block hash, so that chains of earlier versions continue; `new` if none fits.

    The release that began the chain may have had only some of today's defaults. So the candidates are `former` with
    each subset of the protocol parameters that differ in `new`. `ledger`, from `make_ledger`, builds their block 0.
    `genesis_hash` is None if no chain is known.
    """
    if genesis_hash is None or new == former:
        return new
    former_settings, new_settings = former.protocol_parameters, new.protocol_parameters
    differing = [name for name in new_settings if former_settings.get(name) != new_settings[name]]
    # The rule may have gained or lost its attribute `steps_max` since the chain began.
    without_limit = {name: value for name, value in new.ledger_parameters.items() if name != STEP_LIMIT}
    ledger_variants = (without_limit, {**without_limit, STEP_LIMIT: True}, former.ledger_parameters)
    for count in range(len(differing) + 1):
        for names in combinations(differing, count):
            settings = {**former_settings, **{name: new_settings[name] for name in names}}
            for ledger_parameters in ledger_variants:
                genesis = replace(former, protocol_parameters=settings, ledger_parameters=ledger_parameters)
                if genesis_hash == identity_of(genesis, ledger).genesis_hash:
                    return genesis
    return new


def rule_name(valid: Valid) -> str:
    """Return the rule's name. Genesis has no code, so users must rename a rule that they change. Raises ConfigError."""
    name = getattr(valid, "__name__", "")
    if not name or name == "<lambda>":
        raise ConfigError("valid: the genesis stores the rule's name, so pass a function with a name, defined by `def`")
    return str(name)


def digest_of(valid: Valid | None) -> bytes:
    """Return a hash of the rule's own code, without comments, docstrings and layout; empty if it has no source."""
    try:
        tree = ast.parse(dedent(getsource(valid))) if valid else None
    except OSError, TypeError, SyntaxError, TokenError:  # the last two if its file has changed
        return b""
    if tree is None or not isinstance(function := tree.body[0], ast.FunctionDef):
        return b""
    statements = function.body[ast.get_docstring(function) is not None :]
    # Versions of Python add fields to the tree, and print it differently, but agree on its names and constants.
    words = [
        (type(node).__name__, [value for _, value in ast.iter_fields(node) if isinstance(value, str | bytes | Number)])
        for statement in statements
        for node in ast.walk(statement)
    ]
    return sha256(ascii(words).encode())


def make_ledger(genesis: Genesis, valid: Valid | None) -> Any:
    """Return the genesis' ledger, with the program's rule if it is `data`. Raises ConfigError."""
    if genesis.ledger != Data.name:
        if valid is not None:
            raise ConfigError(
                f"valid: the ledger {genesis.ledger!r} has rules of its own; omit valid, or use the ledger data"
            )
        return ledger_of(genesis)
    genesis_rule = genesis.ledger_parameters.get("rule")
    if valid is not None and genesis_rule != rule_name(valid):
        raise ConfigError(
            f"the rule of this genesis is {genesis_rule!r}, the program's is {rule_name(valid)!r}; the function "
            "passed as `valid` must have the name that the genesis stores, so pass that function or create a new "
            "chain"
        )
    return Data(
        genesis.chain_id,
        base_fee=genesis.base_fee,
        gas_limit=genesis.gas_limit,
        parameters=genesis.ledger_parameters,
        rule=None if valid is None else raw_rule(valid),  # adapts it to the ledger's encoded values
    )


def identity_of(genesis: Genesis, ledger: Any) -> ChainIdentity:
    """Return the chain id and the genesis hash."""
    block, _ = make_genesis_block(genesis, ledger, root_of_state)
    return ChainIdentity(genesis.chain_id, block.header.hash)
