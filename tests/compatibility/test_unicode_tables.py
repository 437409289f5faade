"""Tests that no built-in rule of validity depends on Python's Unicode tables, which change with each minor version."""

import json
import os
import subprocess
import sys
import unicodedata
from contextlib import suppress
from pathlib import Path

import pytest
import unicode_facts
from required_programs import needs
from stored_chains import NAMES, Replica, read
from table_uses import Module, find_table_uses, functions_run_by

import raclette
from raclette.chain.block import Block
from raclette.chain.rewards import decode_reward
from raclette.ledgers import BUILT_IN
from raclette.primitives.errors import Refused
from raclette.primitives.frozen_unicode import is_printable

PACKAGE = Path(raclette.__file__).parent
# These find modules and cache machine code. They see no transaction.
NO_RULES = ("compiler/", "store/extensions.py", "store/paths.py")
# Reason -> the uses that it makes harmless, in the form of `find_table_uses`.
HARMLESS = {
    "the argument is no text": {
        "chain/execution.py:Executor._room_of": "Fraction",
        "ledgers/evm/native/machine.py:NativeMachine._account_answer": "int",
        "ledgers/evm/plain/frame.py:Frame.resume": "int",
        "ledgers/evm/precompiles/bls12_381.py:_check_pairing": "int",
        "ledgers/evm/precompiles/bn254/__init__.py:check_pairing": "int",
        "ledgers/evm/precompiles/modexp.py:power": "int",
        "ledgers/evm/schedule.py:opcodes_of": "int",
        "primitives/currency.py:Currency.step": "int",
    },
    "the text is a constant in ASCII": {
        "ledgers/evm/precompiles/blake2f.py:SIGMA": "int",
        "primitives/frozen_unicode.py:_RUN_ENDS": "int",
    },
    "the result counts only for text that is checked to be ASCII": {
        "chain/genesis.py:quantity": "int isalnum isdecimal",
        "ledgers/bank/bank.py:_parse_balance_only": "int isalnum",
        "ledgers/bank/directory.py:_key_bytes": "isalnum",
        "ledgers/community/treasury/actions.py:parse_action": "int",
        "ledgers/evm/abi/types.py:parse_type": "int",
        "primitives/frozen_unicode.py:is_printable": "isprintable",
        "primitives/keys.py:_from_icap": "int",
        "primitives/keys.py:parse_address": "isdecimal islower isupper",
        "primitives/keys.py:parse_addresses": "islower",
    },
    "`check_contribution` accepts only the spelling that it prints itself": {
        "ledgers/poll/belenios/proofs.py:proof_of": "int",
    },
    "it words a message or answers a query, and neither reaches the state or a receipt": {
        "chain/canonical_json.py:_errors_in": "!r",
        "chain/genesis.py:_check_keys": "lower",
        "ledgers/evm/admission.py:explain": "lower",
        "ledgers/poll/election.py:winners": "result_of",
        "ledgers/poll/queries.py:_tally": "winners",
        "ledgers/poll/results.py:_normalise": "isalnum lower unicodedata",
        "ledgers/poll/secret/actions.py:_check_announcement": "!r",
        "ledgers/poll/secret/queries.py:_event_json": "lower",
        "primitives/spelling.py:as_name": r"\s lower unicodedata",
        "primitives/spelling.py:did_you_mean": "casefold same_text",
        "primitives/spelling.py:name_meant": "as_name",
        "primitives/spelling.py:quoted": "isprintable repr",
        "primitives/spelling.py:same_text": "unicodedata",
    },
    "it relies only on what `unicode_facts` compares": {
        "chain/foreign_genesis.py:_is_ignorable": "lower",
        "chain/foreign_genesis.py:respelled": "lower",
        "ledgers/evm/fork_schedule.py:_IGNORED_KEYS": r"\d IGNORECASE",
        "ledgers/evm/fork_schedule.py:fork_called": "lower strip",
        "ledgers/evm/ledger.py:_parse_word": "int isalnum",
        "primitives/frozen_unicode.py:_is_in_unicode_3_2": "ucd_3_2_0",
        "primitives/frozen_unicode.py:_normalise": "ucd_3_2_0",
        "primitives/spelling.py:parse_hex": "lower",
    },
    "a newer Python accepts more spellings of what it then ignores in a genesis file": {
        "chain/foreign_genesis.py:_FOREIGN_SETTINGS": r"\w",
        "chain/foreign_genesis.py:_FORK_SETTINGS": r"\w",
        "primitives/keys.py:_PAYMENT_LINK": r"\w",
    },
}

pytestmark = pytest.mark.slow


def judge_stored_chains(ledger_name):
    """Parse each genesis of the ledger; decode, admit, propose and verify the transactions of its chain."""
    for stored in (read(name) for name in NAMES if name.startswith(ledger_name + "-")):
        replica = Replica(stored["genesis"], decode_reward(bytes.fromhex(stored["reward"])))
        for step in stored["steps"]:
            block, offered = Block.decode(bytes.fromhex(step["block"])), [*map(bytes.fromhex, step["offered"])]
            for raw in offered:
                with suppress(Refused):
                    replica.ledger.admit(replica.decode(raw), replica.state)
            replica.chain.check(block)
            replica.propose(offered, block.header.timestamp)
            replica.chain.adopt(block.hash)
        replica.members()


@pytest.mark.parametrize("ledger_name", BUILT_IN)
def test_ledger_asks_pythons_tables_only_where_it_is_harmless(ledger_name):
    """`test_stored_chains` ensures that the chains have every parameter, and every action as success and as failure."""
    functions = functions_run_by(lambda: judge_stored_chains(ledger_name))
    assert any(Path(file).is_relative_to(PACKAGE / "ledgers" / ledger_name) for file, _ in functions)
    # Of two implementations of the EVM, only the native one has run.
    for file in (PACKAGE / "ledgers" / ledger_name / "plain").rglob("*.py"):
        functions |= {(file, name) for name in Module(file).definitions}
    harmless = {(place, use) for group in HARMLESS.values() for place, uses in group.items() for use in uses.split()}
    found = find_table_uses(functions, PACKAGE)
    new = {(place, use) for place, uses in found.items() for use in uses if not place.startswith(NO_RULES)} - harmless
    assert sorted(new) == [], "use ASCII or `primitives.frozen_unicode`, or add the use to HARMLESS with its reason"


@needs("python3.15")
def test_frozen_rules_give_the_same_results_under_the_next_python():
    environment = os.environ | {"PYTHONPATH": str(PACKAGE.parent)}
    command = ["python3.15", "-B", "-S", unicode_facts.__file__]
    newer = json.loads(subprocess.check_output(command, env=environment, timeout=300))
    assert newer["unicode"] != unicodedata.unidata_version
    assert newer["facts"] == unicode_facts.facts(newer["sequences"])


def test_printable_characters_are_those_of_python_3_14():
    assert unicodedata.unidata_version == "16.0.0", "keep the table, and compare it with a digest instead"
    assert [code for code in range(sys.maxunicode + 1) if is_printable(chr(code)) != chr(code).isprintable()] == []
    assert is_printable("Zo\u00eb und Ann")
    assert not is_printable("Zo\u00eb\u00a0Ann")


@pytest.mark.parametrize(
    ("body", "use"),
    [
        ("return text.casefold()", "casefold"),
        ("return text.strip()", "strip"),
        ("return text.split(None, 1)", "split"),
        ("return filter(str.isalpha, text)", "isalpha"),
        ("return map(int, text)", "int"),
        ("return f'{text!r}'", "!r"),
        ("return normalize('NFC', text)", "normalize"),
        ("return re.match('a', text, re.I)", "I"),
        ("return WORD.match(text)", r"\w"),
        ("return helper(text)", "upper"),
        ("return other.helper(text)", "upper"),
        ("return text.strip(' '), text.isascii(), int(text == '')", None),
        ("raise ValueError(text.lower())", None),
    ],
)
def test_search_finds_uses_in_a_rule_and_in_what_it_names(tmp_path, body, use):
    package = tmp_path / "sample"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "other.py").write_text("def helper(text):\n    return text.upper()\n")
    (package / "rules.py").write_text(
        "import re\nfrom unicodedata import normalize\nfrom sample import other\nfrom sample.other import helper\n"
        f"WORD = re.compile(r'\\w+')\ndef rule(text):\n    {body}\n"
    )
    found = find_table_uses({(package / "rules.py", "rule")}, package)
    assert list(found.values()) == ([{use}] if use else [])
