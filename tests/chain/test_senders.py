"""Tests of batch sender recovery: results equal libsecp256k1's, also for edge-case signatures."""

import pytest

from raclette.chain.sender_recovery import prefetch_senders, set_sender_recovery
from raclette.chain.senders import Recoverer
from raclette.chain.transaction import (
    ACCESS_LIST,
    DYNAMIC_FEE,
    LEGACY,
    SET_CODE,
    EthereumTransaction,
    decode_authored,
    encode_transaction,
    sign_transaction,
)
from raclette.ledgers import make_ledger
from raclette.ledgers.data.samples import sample_entries
from raclette.primitives import keys
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import CURVE_ORDER, AccountKey, recover_compact
from raclette.primitives.randomness import Random
from raclette.primitives.secp256k1.generator import coordinates

KINDS = (LEGACY, ACCESS_LIST, DYNAMIC_FEE, SET_CODE)
UNKNOWN = bytes(20)


@pytest.fixture(scope="module")
def finder() -> Recoverer:
    return Recoverer()


def signed(random: Random, kind: int = DYNAMIC_FEE, chain: int | None = 1) -> bytes:
    return sign_transaction(
        AccountKey(random.bytes(32)),
        chain_id=chain,
        nonce=random.below(300),
        to=random.bytes(20),
        value=random.below(2**80),
        data=random.bytes(random.below(400)),
        access_list=((random.bytes(20), (random.bytes(32),)),) if kind != LEGACY else (),
        kind=kind,
    )


def test_batch_recovery_matches_the_library(finder: Recoverer) -> None:
    random = Random(1)
    for count in (1, 4, 5, 64):
        for chain in (1, 127, 128, 2**40):
            raws = [signed(random, KINDS[place % 4], chain) for place in range(count)]
            authors = [decode_authored(raw, chain, types=KINDS).sender for raw in raws]
            assert list(finder(raws).values()) == authors
    unprotected = signed(random, LEGACY, None)
    assert [*finder([unprotected]).values()] == [decode_authored(unprotected, 1, allow_unprotected=True).sender]


def test_transactions_of_other_ledgers_are_left_alone(finder: Recoverer) -> None:
    assert finder(sample_entries(5, 1, 1, accounts=2)) == {}


def made_for_the_purpose(digest: bytes) -> dict[str, tuple[int, int, int]]:
    """Return invalid and edge-case signatures (r, s, parity) of a digest, keyed by description."""

    def point(factor: int) -> tuple[int, int]:
        x, y = coordinates(factor)
        return x, y & 1

    # The sum starts at the generator divided by 2**129; an equal point R collides with it at the first digit.
    start = pow(2, -129, CURVE_ORDER)
    x, parity = point(start)
    r, r_parity = point(7)
    no_key = int.from_bytes(digest) * pow(7, -1, CURVE_ORDER) % CURVE_ORDER
    return {
        "r is 0": (0, 1, 0),
        "s is 0": (r, 0, 0),
        "r is the order": (CURVE_ORDER, 1, 0),
        "s is the order": (r, CURVE_ORDER, 0),
        "no point has this x": (5, 1, 0),
        "the key would be nothing": (r, no_key, r_parity),
        "high s": (r, CURVE_ORDER - 5, r_parity),
        "the other point": (r, 5, 1 - r_parity),
        "the least": (1, 1, 0),
        "the greatest s": (r, CURVE_ORDER - 1, r_parity),
    } | {
        f"R is where the sum begins, s is 3**{power}": (x, pow(3, power, CURVE_ORDER), parity)
        for power in range(150, 180)
    }


def test_batch_recovery_is_correct_or_abstains_on_edge_case_signatures(finder: Recoverer) -> None:
    honest = signed(Random(2))
    detail: EthereumTransaction = decode_authored(honest, 1).detail
    digest = next(iter(finder([honest])))[:32]
    odd = made_for_the_purpose(digest)
    raws = [encode_transaction(detail._replace(r=r, s=s, y_parity=parity)) for r, s, parity in odd.values()]
    found = dict(zip(odd, finder(raws).items(), strict=True))
    unanswered = set()
    for name, (claim, address) in found.items():
        r, s, parity = odd[name]
        assert claim == digest + r.to_bytes(32) + s.to_bytes(32) + bytes((parity,)), name
        try:
            expected = recover_compact(digest, claim[32:])
        except DecodeError:
            expected = UNKNOWN
        if address == UNKNOWN != expected:
            unanswered.add(name)
        else:
            assert address == expected, name
    assert unanswered
    assert all(name.startswith("R is where the sum begins") for name in unanswered)


def test_prefetching_senders_does_not_change_decoding(finder: Recoverer, monkeypatch: pytest.MonkeyPatch) -> None:
    random = Random(3)
    ledger = make_ledger("bank", {}, 1)
    good = [signed(random) for _ in range(70)]
    strange = [b"", b"\2", b"\xc0", b"\xff" * 90, random.bytes(200), good[0][:-1], good[1] + b"\0", bytes(5000)]
    strange += [good[2][:place] + b"\xbf" + good[2][place + 1 :] for place in range(0, 60, 7)]
    mixed = [*good[:30], *strange, *good[30:]]

    def answers() -> list[object]:
        said: list[object] = []
        for raw in prefetch_senders(mixed):
            try:
                said.append(ledger.decode(raw))
            except Refused as refusal:
                said.append((refusal.reason, str(refusal)))
        return said

    expected = answers()
    set_sender_recovery(finder)
    try:
        assert answers() == expected
        monkeypatch.setattr(keys, "recovery", None)  # any call to the library now fails
        assert [ledger.decode(raw) for raw in prefetch_senders(good)] == expected[:30] + expected[30 + len(strange) :]
    finally:
        set_sender_recovery(None)
