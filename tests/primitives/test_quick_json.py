"""Tests of the fast JSON parser for large files: it is used only where it agrees with the strict one."""

import json

import pytest

from raclette.primitives.quick_json import parse_quickly


def test_plain_json_is_read_quickly() -> None:
    value = {"alloc": {"0x12": {"balance": "100", "nonce": 2**64 - 1}}, "ü": [True, None, -1, "é\x7f", {}, []]}
    assert parse_quickly(json.dumps(value, ensure_ascii=False), 4) == value
    assert parse_quickly(json.dumps(value, ensure_ascii=False), 3) is None


@pytest.mark.parametrize(
    "text",
    [
        '{"a": 1, "a": 1}',
        '{"b": {"a": "x", "a": "x"}}',
        '[{"a": 1, "\\u0061": 2}]',
        "18446744073709551616",
        "-9223372036854775809",
        "[1.0]",
        "[1e2]",
        "[NaN]",
        "[-Infinity]",
        '\ufeff{"a": 1}',
        '{"a":\u00a01}',
        '["\ud800"]',
        '["\\ud800"]',
        '["\n"]',
        '{"a": 1,}',
        "[" * 3_000 + "]" * 3_000,
        "",
    ],
)
def test_fast_parser_leaves_ambiguous_input_to_the_strict_one(text: str) -> None:
    assert parse_quickly(text, 16) is None
