"""Tests of parsing typed or pasted addresses, node ids, amounts, numbers and names, and of the error messages."""

import pytest

from raclette.primitives.amounts import parse_amount
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.keys import parse_address
from raclette.primitives.signing import parse_node_id
from raclette.primitives.spelling import as_name, did_you_mean, one_typo_away, parse_number, quoted, same_text
from raclette.primitives.units import ETHER, GWEI

# EIP-55's first vector, and the example of the ICAP proposal.
CHECKED = "5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed"
BY_ICAP = "00c5496aEe77C1bA1f0854206A26DdA82a81D6D8"


@pytest.mark.parametrize(
    ("typed", "meant"),
    [(before + digits + after, CHECKED) for digits in (CHECKED, CHECKED.lower(), CHECKED.upper())
     for before, after in (("", ""), ("0x", ""), ("0X", ""), (" 0x", "\r\n"), ("\u200b\ufeff0x", "\u00a0"))]
    + [(f"ethereum:0x{CHECKED}@1", CHECKED), (f"ethereum:pay-0x{CHECKED}", CHECKED),
       ("XE7338O073KYGTWWZN0F2WZ0R8PX5ZPPZS", BY_ICAP)],
)  # fmt: skip
def test_an_address_is_read_however_a_wallet_writes_it(typed: str, meant: str) -> None:
    assert parse_address(typed).hex() == meant.lower()


@pytest.mark.parametrize(
    ("typed", "said"),
    [
        ("", "0 digits; expected 40"),
        ("0x", "0 digits; expected 40"),
        ("0x" + CHECKED[:-1], "39 digits; expected 40"),
        (CHECKED + "00", "42 digits; expected 40"),
        ("0x" + CHECKED.replace("B", "b"), f"fails its EIP-55 checksum; 0x{CHECKED} would pass"),
        (CHECKED[:-1] + "g", "it has 'g'"),
        ("0xO" + CHECKED[1:], "it has 'O'"),
        ("0x " + CHECKED, "it has ' '"),
        ("0x" + "é" * 40, "it has 'é'"),
        ("XE7438O073KYGTWWZN0F2WZ0R8PX5ZPPZS", "check digits"),
        ("ab" * 32, "'abababababab…' has 64 digits"),  # perhaps a private key, which is not repeated
    ],
)
def test_a_mistyped_address_is_refused_with_the_cause(typed: str, said: str) -> None:
    with pytest.raises(DecodeError) as caught:
        parse_address(typed)
    assert said in str(caught.value)


def test_a_node_id_needs_no_prefix_and_no_small_letters() -> None:
    digits = "ab" * 32
    for typed in (digits, f"0x{digits}", f"0X{digits.upper()}", f" {digits}\n"):
        assert parse_node_id(typed) == b"\xab" * 32
    for typed in ("", digits[2:], f"0x{digits[1:]}", "zz" * 32, f"{digits[:30]}  {digits[:32]}"):
        with pytest.raises(ValueError, match="64 hex digits"):
            parse_node_id(typed)


@pytest.mark.parametrize(
    ("typed", "wei"),
    [("1 ETH", ETHER), ("1eth", ETHER), ("1 Ether", ETHER), ("2 coins", 2 * ETHER), (".5", ETHER // 2),
     ("2.", 2 * ETHER), (" 2 ", 2 * ETHER), ("+5", 5 * ETHER), ("007", 7 * ETHER), ("3 Gwei", 3 * GWEI),
     ("1.5\u00a0gwei", 3 * GWEI // 2), ("100wei", 100)],
)  # fmt: skip
def test_an_amount_is_read_as_people_write_it(typed: str, wei: int) -> None:
    assert parse_amount(typed) == wei


@pytest.mark.parametrize(
    ("typed", "said"),
    [
        ("-1", "below zero"),
        ("1,5", "as in 1.5"),
        ("1,000.50", "as in 1500"),
        ("1.000,50", "as in 1500"),
        ("1.000.000", "as in 1500"),
        ("\u22125", "below zero"),
        ("1_000", "as in 1500"),
        ("1 000", "as in 1500"),
        ("1e3", "without an exponent"),
        ("0x10", "in decimal digits"),
        ("1." + "0" * 18 + "1", "more decimals"),
        ("٣", "digits are 0 to 9"),
        ("５", "digits are 0 to 9"),
        ("1.5 wei", "not a whole number of wei"),
        ("5 florin", "unknown unit 'florin'"),
    ],
)
def test_ambiguous_amount_is_refused_with_a_hint(typed: str, said: str) -> None:
    with pytest.raises(ConfigError, match="is not an amount") as caught:
        parse_amount(typed)
    assert said in str(caught.value)


@pytest.mark.parametrize(
    ("typed", "number"),
    [("5", 5), ("+5", 5), ("-3", -3), (".5", 0.5), ("5.", 5.0), ("1e3", 1000), ("1e-3", 0.001), ("1_000", 1000),
     ("0x1f", 31), (" 7 ", 7), ("1.0", 1.0), ("1e9999999", None), ("1.0e999", None), ("٣", None), ("５", None),
     ("9" * 10**6, None), ("inf", None), ("nan", None), ("1-2", None), (".", None), ("", None)],
)  # fmt: skip
def test_a_number_is_read_by_one_rule(typed: str, number: float | None) -> None:
    found = parse_number(typed)
    assert (found, type(found)) == (number, type(number))


def test_invalid_name_gets_a_valid_suggestion() -> None:
    for typed, name in (("Bob", "bob"), (" My Savings ", "my-savings"), ("J\u00fcrgen_2", "jurgen-2"), ("\u738b", "")):
        assert as_name(typed) == name
    assert {"bbo", "bo", "bib", "bobb"} <= set(one_typo_away("bob"))


def test_a_refused_value_is_shown_as_text_where_it_is_text() -> None:
    """Names travel as bytes, and Python would write them as b'J\\xc3\\xbcrgen'."""
    assert quoted("J\u00fcrgen".encode()) == "'J\u00fcrgen'"
    assert quoted(b"\xff\x00") == "0xff00"
    assert quoted(("\u00fc" * 50).encode()) == repr("\u00fc" * 30)


def test_texts_that_look_the_same_are_the_same() -> None:
    assert same_text(" Cre\u0300me bru\u0302le\u0301e ") == "Crème brûlée"
    assert did_you_mean("Bob", ["alice", "bob"]) == 'did you mean "bob"? '
    assert did_you_mean("zoe", ["alice", "bob"]) == ""
