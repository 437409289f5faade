"""Tests of the contract ABI codec for calls, results, events and errors, compared with eth-abi."""

from random import Random

import pytest
from eth_abi import decode as their_decode
from eth_abi import encode as their_encode
from eth_abi.exceptions import DecodingError, InvalidPointer
from eth_utils import function_abi_to_4byte_selector

from raclette.ledgers.evm.abi import Interface, decode, encode, reason_of
from raclette.ledgers.evm.contract import Log
from raclette.primitives.errors import DecodeError, Misuse


def some_type(draw: Random, depth: int = 0):
    """Return a random type's name and a generator of its values, often boundary values."""
    kind = draw.randrange(6 if depth < 3 else 3)
    if kind in (3, 4):
        name, make = some_type(draw, depth + 1)
        if kind == 3:
            return f"{name}[]", lambda: [make() for _ in range(draw.randrange(4))]
        return f"{name}[2]", lambda: [make(), make()]
    if kind == 5:
        parts = [some_type(draw, depth + 1) for _ in range(draw.randint(1, 3))]
        return f"({','.join(name for name, _ in parts)})", lambda: tuple(make() for _, make in parts)
    bits = draw.choice([8, 64, 256])
    return draw.choice(
        [
            ("bool", lambda: draw.random() < 0.5),
            ("address", lambda: draw.randbytes(20)),
            ("bytes", lambda: draw.randbytes(draw.randrange(70))),
            ("string", lambda: "".join(draw.choice("aß€🧀") for _ in range(draw.randrange(20)))),
            (f"bytes{bits // 8}", lambda: draw.randbytes(bits // 8)),
            (f"uint{bits}", lambda: draw.choice([0, 2**bits - 1, draw.randrange(2**bits)])),
            (f"int{bits}", lambda: draw.choice([-(2 ** (bits - 1)), -1, 2 ** (bits - 1) - 1])),
        ]
    )


@pytest.mark.slow
def test_values_have_the_bytes_that_ethereum_gives_them():
    draw = Random(1)
    for _ in range(300):
        types = [some_type(draw) for _ in range(draw.randint(1, 4))]
        names, values = [name for name, _ in types], tuple(make() for _, make in types)
        data = their_encode(names, values)
        assert encode(names, values) == data, names
        assert decode(names, data) == values, names


def test_arbitrary_data_decode_or_raise_decode_error():
    """Words that look like lengths and offsets reach deeper into the decoder than random bytes."""
    draw, read = Random(2), 0
    for _ in range(2_000):
        names = [some_type(draw)[0] for _ in range(draw.randint(1, 2))]
        words = [
            draw.choice([(32 * draw.randrange(6)).to_bytes(32), draw.randbytes(32)]) for _ in range(draw.randrange(12))
        ]
        data = b"".join(words)
        try:
            ours = decode(names, data)
        except DecodeError:
            continue
        try:
            theirs = their_decode(names, data)
        except DecodingError, InvalidPointer, UnicodeDecodeError:
            continue  # eth-abi also refuses trailing bytes, and strings that are not UTF-8
        assert encode(names, ours) == their_encode(names, theirs)
        read += 1
    assert read > 50


def test_values_that_share_their_bytes_cannot_fill_the_memory():
    """Arrays whose items are all the same next array: 4 ** 12 numbers from 62 words."""
    words = [32, *[4, 128, 128, 128, 128] * 12, 0]
    with pytest.raises(DecodeError, match="too many values"):
        decode(["uint256" + "[]" * 13], b"".join(word.to_bytes(32) for word in words))
    with pytest.raises(DecodeError, match="at offset 64"):
        decode(["uint256[]"], (32).to_bytes(32) + (2**255).to_bytes(32))


@pytest.mark.parametrize(
    ("name", "value", "said"),
    [
        ("uint8", 256, "256 is not a valid uint8"),
        ("uint256", 1e18, "1e[+]18 is not a valid uint256"),
        ("uint256", True, "True is not a valid uint256"),
        ("address", b"short", "is not a valid address"),
        ("bytes4", "0x12345678", "is not a valid bytes4"),
        ("string", "\ud800", "is not a valid string"),
        ("uint8[2]", [1], r"\[1\] is not a valid uint8\[2\]"),
        ("(bool,bool)", (True,), "is not a valid .bool,bool."),
        ("uint7", 1, "'uint7' is not a known ABI type"),
        ("uint8[0]", [], "is not a known ABI type"),
        ("fixed128x18", 1, "is not a known ABI type"),
        ("uint8" + "[]" * 5_000, [], "within more than"),
    ],
)
def test_a_wrong_value_or_type_is_named(name, value, said):
    with pytest.raises(Misuse, match=said):
        encode([name], [value])


ABI = [
    {"type": "constructor", "inputs": [{"name": "supply", "type": "uint256"}]},
    {"type": "function", "name": "get", "inputs": [], "outputs": [{"type": "uint256"}], "stateMutability": "view"},
    {"type": "function", "name": "get", "inputs": [{"type": "bool"}], "outputs": [{"type": "bool"}, {"type": "bytes"}]},
    {
        "type": "function",
        "name": "pay",
        "inputs": [
            {
                "name": "orders",
                "type": "tuple[]",
                "components": [{"name": "to", "type": "address"}, {"name": "amount", "type": "uint256"}],
            }
        ],
    },
    {
        "type": "event",
        "name": "Paid",
        "inputs": [
            {"name": "to", "type": "address", "indexed": True},
            {"name": "amount", "type": "uint256"},
            {"name": "note", "type": "string", "indexed": True},
        ],
    },
    {"type": "error", "name": "TooLittle", "inputs": [{"name": "have", "type": "uint256"}, {"type": "bytes"}]},
]
SOMEBODY = bytes(range(20))


@pytest.fixture
def interface():
    return Interface(ABI)


def test_call_data_are_encoded_and_decoded(interface):
    orders = [(SOMEBODY, 5), (SOMEBODY, 6)]
    data = interface.call("pay", orders)
    assert data[:4] == function_abi_to_4byte_selector(ABI[3])
    assert data[4:] == their_encode(["(address,uint256)[]"], [orders])
    asked = interface.asked(data)
    assert (asked.entry.name, asked.values) == ("pay", (orders,))
    assert str(asked) == f"pay([[0x{SOMEBODY.hex()}, 5], [0x{SOMEBODY.hex()}, 6]])"
    assert interface.asked(data[:50]) is interface.asked(b"") is interface.asked(b"1234") is None
    assert interface.creation(b"code", 7) == b"code" + (7).to_bytes(32)


def test_functions_of_one_name_are_told_apart_by_their_signatures(interface):
    with pytest.raises(Misuse, match=r"2 functions 'get'; accepted: get\(\), get\(bool\)"):
        interface.call("get")
    with pytest.raises(Misuse, match=r"no function 'set'; accepted: get\(\), get\(bool\), pay"):
        interface.call("set")
    with pytest.raises(Misuse, match=r"get\(bool\) takes 1 values, not 0"):
        interface.call("get(bool)")
    assert interface.answer("get()", (9).to_bytes(32)) == 9
    assert interface.answer("get(bool)", their_encode(["bool", "bytes"], [True, b"x"])) == (True, b"x")
    assert interface.answer("pay", b"") is None


def test_an_event_has_some_values_in_its_topics(interface):
    paid = next(entry for entry in interface.entries if entry.name == "Paid")
    topics = (paid.hash, SOMEBODY.rjust(32, b"\0"), b"#" * 32)
    log = Log(SOMEBODY, topics, (5).to_bytes(32))
    assert interface.event(log).values == (SOMEBODY, 5, b"#" * 32)
    others = [
        log._replace(topics=()),
        log._replace(topics=topics[:2]),
        log._replace(data=b""),
        Log(SOMEBODY, (b"?",), b""),
    ]
    assert [interface.event(other) for other in others] == [None] * 4


def test_a_revert_says_why(interface):
    text = bytes.fromhex("08c379a0") + their_encode(["string"], ["too late"])
    assert reason_of(text) == interface.reason(text) == "too late"
    assert reason_of(bytes.fromhex("4e487b71") + (0x12).to_bytes(32)) == "division or modulo by zero"
    assert reason_of(bytes.fromhex("4e487b71") + (0x99).to_bytes(32)) == "unknown panic code: 0x99"
    own = next(entry for entry in interface.entries if entry.kind == "error").hash[:4]
    assert interface.reason(own + their_encode(["uint256", "bytes"], [3, b"\1"])) == "TooLittle(3, 0x01)"
    assert [interface.reason(output) for output in (b"", own, text[:20], b"text")] == [None] * 4


@pytest.mark.parametrize("abi", [[{"type": "function", "inputs": [{}]}], ["get()"], 5, [{"inputs": [{"type": "var"}]}]])
def test_what_is_no_abi_is_called_so(abi):
    with pytest.raises(Misuse, match=r"invalid ABI|not a known ABI type"):
        Interface(abi)


@pytest.mark.parametrize(
    ("fields", "mutability"),
    [
        ({}, "nonpayable"),
        ({"payable": True}, "payable"),
        ({"constant": True, "payable": False}, "view"),
        ({"constant": False, "payable": False}, "nonpayable"),
        ({"constant": False}, "payable"),
        ({"constant": True, "payable": False, "stateMutability": "pure"}, "pure"),
        ({"type": "constructor", "payable": True}, "payable"),
        ({"type": "fallback", "payable": True}, "payable"),
    ],
)
def test_interface_derives_mutability_from_older_fields(fields, mutability):
    assert Interface([{"name": "deposit"} | fields]).entries[0].mutability == mutability
