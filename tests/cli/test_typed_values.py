"""Tests of parsing command-line data for signing: it is signed exactly as typed, or refused with the cause."""

from typing import Any

import pytest

from raclette.cli.values import argument_of, data_of, text_of
from raclette.primitives.errors import ConfigError


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("4519e07", "4519e07"),
        ("12345678901234567890123", "12345678901234567890123"),
        ("007", "007"),
        ("true", "true"),
        ("cheese\r", "cheese"),
        ('{"a": 18446744073709551615, "b": 2.50}\r\n', {"a": 2**64 - 1, "b": 2.5}),
        ('\u00a0["é", null]', ["é", None]),
        ('"4519"', "4519"),
    ],
)
def test_data_is_signed_as_typed(text: str, value: Any) -> None:
    found = data_of(text)
    assert (found, type(found)) == (value, type(value))
    assert data_of(text_of(value)) == value


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('{"amount": 1234567890.123456789}', "1234567890.123456789 would lose digits"),
        ("[12345678901234567890123]", "would lose digits"),
        ("[1e999]", "would lose digits"),
        ("[1e-99999999999999999999]", "would lose digits"),
        ('{"a": 1, "a": 2}', "'a' is given twice"),
        ('{"a": 1,}', "trailing comma before }"),
        ("{'a': 1}", "strings need double quotes"),
        ("{\u201ca\u201d: 1}", "left double quotation mark"),
        ("[NaN]", "NaN is not a JSON number"),
        ('["\\ud83d"]', "unpaired surrogate"),
        ("[urgent] cheese", 'in double quotes: "\\[urgent\\] cheese"'),
    ],
)
def test_json_that_would_be_signed_otherwise_is_refused(text: str, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        data_of(text)


def test_arguments_of_actions_are_numbers_only_with_all_their_digits() -> None:
    typed = ("5", "-2.5", "true", "4519e07", "007", "12345678901234567890123", "cheese", "[1]")
    assert [*map(argument_of, typed)] == [5, -2.5, True, "4519e07", "007", "12345678901234567890123", "cheese", [1]]
