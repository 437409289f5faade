"""Tests of the EVM's precompiled contracts: known results, gas, and invalid inputs."""

import hashlib
import struct
import subprocess
import sys
from random import Random

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.hashes import SHA256
from evm_world import World
from py_arkworks_bls12381 import G1Point, G2Point, Scalar

from raclette.ledgers.evm.forks import NEWEST, Fork
from raclette.ledgers.evm.precompiles import precompiles_of
from raclette.ledgers.evm.precompiles.bn254.field import ORDER, PRIME
from raclette.ledgers.evm.precompiles.bn254.pairing import is_on_twist
from raclette.ledgers.evm.simulated_calls import delegate_slow_precompiles
from raclette.primitives.keys import AccountKey

TRUE, FALSE = (1).to_bytes(32), bytes(32)


def words(*numbers):
    return b"".join(number.to_bytes(32) for number in numbers)


def ask(number, data, fork=NEWEST):
    """(gas, output) of a call."""
    precompile = precompiles_of(fork)[number.to_bytes(20)]
    return precompile.gas(data), precompile.run(data)


def test_number_of_precompiles_per_fork():
    counts = {fork: len(precompiles_of(fork)) for fork in Fork}
    assert [counts[fork] for fork in (Fork.FRONTIER, Fork.BYZANTIUM, Fork.ISTANBUL, Fork.CANCUN, Fork.PRAGUE)] == [
        4,
        8,
        9,
        10,
        17,
    ]
    assert counts[Fork.OSAKA] == 18


def test_contract_pays_for_a_precompile_call(world):
    """A failing precompile consumes all the gas that was passed to it."""
    here = world()
    ask_sha = "32 0 0 0 2 100 STATICCALL POP 0 MLOAD"
    assert here.top(ask_sha) == int.from_bytes(hashlib.sha256(b"").digest())
    assert here.top("0 0 0 0 2 59 STATICCALL") == 0
    assert here.gas("0 0 0 0 9 5000 STATICCALL") == 5_000 + 100 + 18


def test_hashes():
    assert ask(2, b"abc") == (72, hashlib.sha256(b"abc").digest())
    assert ask(3, b"")[1].hex() == "00" * 12 + "9c1185a5c5e9fc54612808977ee8f548b2258d31"
    assert ask(4, b"abc") == (18, b"abc")


def test_ripemd_without_openssls_help(monkeypatch):
    """Some releases of OpenSSL come without it."""
    expected = ask(3, b"abc")

    def lacks(name, data=b""):
        raise ValueError(f"unsupported hash type {name}")

    monkeypatch.setattr(hashlib, "new", lacks)
    assert ask(3, b"abc") == expected


def test_ecrecover_returns_the_signer():
    key = AccountKey(b"\1" * 32)
    r, s, parity = key.sign_recoverable(b"\5" * 32)
    data = b"\5" * 32 + words(27 + parity, r, s)
    assert ask(1, data) == (3_000, key.address.rjust(32, b"\0"))
    assert ask(1, b"\5" * 32 + words(29, r, s))[1] == b""
    assert ask(1, b"\5" * 32 + words(27, 0, s))[1] == b""
    assert ask(1, b"")[1] == b""


def test_modexp_matches_known_results():
    """The examples of EIP-198 and EIP-7883."""
    field = 2**256 - 2**32 - 977
    assert ask(5, words(1, 32, 32) + b"\3" + words(field - 1, field), Fork.BERLIN) == (1_360, TRUE)
    assert ask(5, words(0, 32, 32) + words(field - 1, field))[1] == FALSE
    assert ask(5, words(1, 2, 32) + b"\3\xff\xff\x80")[1] == pow(3, 0xFFFF, 2**255).to_bytes(32)
    assert ask(5, words(1, 1, 1) + b"\3\2\0")[1] == b"\0"
    assert ask(5, b"") == (500, b"")
    assert ask(5, words(1025, 1, 1))[1] is None


def test_modexp_works_without_free_file_descriptors_and_loads_gmp_later():
    program = """
import resource, sys
from raclette.ledgers.evm.precompiles.modexp import power
soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
for limit in (0, soft):
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
    print(power((1).to_bytes(32) * 3 + bytes([3, 5, 7])).hex(), "gmpy2" in sys.modules)
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "05 False\n05 True\n"


def test_modexp_is_priced_before_its_operands_are_read():
    """Huge lengths give an unpayable price at once, without any computation."""
    for fork in (Fork.BYZANTIUM, Fork.BERLIN, Fork.OSAKA):
        precompile = precompiles_of(fork)[(5).to_bytes(20)]
        assert precompile.gas(words(2**255, 2**255, 2**255)) > 2**255
    assert ask(5, words(0, 2**255, 0), Fork.BYZANTIUM)[1] == b""


G1, MINUS_G1 = (1, 2), (1, PRIME - 2)
# The second group's generator, imaginary parts first: EIP-197.
G2 = (
    11559732032986387107991004021392285783925812861821192530917403151452391805634,
    10857046999023057135944570762232829481370756359578518086990519993285655852781,
    4082367875863433681332203403145435568316851327593401208105741076214120093531,
    8495653923123431417604973247489272438418190587263600148770280649306958101930,
)


def test_sums_and_products_on_bn254():
    twice = ask(6, words(*G1, *G1))
    assert twice == (150, ask(7, words(*G1, 2))[1])
    assert ask(7, words(*G1, ORDER + 2)) == (6_000, twice[1])
    assert ask(6, words(*G1, *MINUS_G1))[1] == ask(7, words(*G1, ORDER))[1] == bytes(64)
    assert ask(6, twice[1] + words(*MINUS_G1))[1] == ask(6, words(*G1))[1] == words(*G1)
    assert ask(6, words(1, 3))[1] is ask(6, words(PRIME + 1, 2))[1] is ask(7, words(1, 3, 1))[1] is None


def test_pairings_on_bn254():
    """Checks e(2P, Q) = e(P, Q) * e(P, Q)."""
    two = ask(7, words(*G1, 2))[1]
    pairs = two + words(*G2) + words(*MINUS_G1, *G2) * 2
    assert ask(8, pairs) == (45_000 + 3 * 34_000, TRUE)
    assert ask(8, words(*G1, *G2))[1] == FALSE
    assert ask(8, b"")[1] == ask(8, words(0, 0, *G2))[1] == ask(8, words(*G1, 0, 0, 0, 0))[1] == TRUE
    assert ask(8, words(*G1))[1] is None


def test_points_of_another_order_are_refused():
    """x = i: a point of the curve, and none of the group's."""
    x, y = (
        (0, 1),
        (
            5857410223677516958241855868975604786906559121396168184066542210254491971240,
            3499505209057624827709920819629410982529044040404494099368353913743455207650,
        ),
    )
    assert is_on_twist((x, y))
    assert ask(8, words(*G1, x[1], x[0], y[1], y[0]))[1] is None


def test_blake2_compresses():
    """A whole hash of a short text is one block."""
    start = [0x6A09E667F3BCC908 ^ 0x01010040, 0xBB67AE8584CAA73B, 0x3C6EF372FE94F82B, 0xA54FF53A5F1D36F1]
    start += [0x510E527FADE682D1, 0x9B05688C2B3E6C1F, 0x1F83D9ABFB41BD6B, 0x5BE0CD19137E2179]
    data = (12).to_bytes(4) + struct.pack("<8Q", *start) + b"abc".ljust(128, b"\0") + struct.pack("<QQB", 3, 0, 1)
    assert ask(9, data) == (12, hashlib.blake2b(b"abc").digest())
    assert ask(9, data[:-1])[1] is ask(9, data[:-1] + b"\2")[1] is None


def _inputs():
    """Yield (number, data) for the precompiles that the native machine implements: valid and almost valid."""
    draw = Random(1)
    points = [(0, 0), G1, MINUS_G1, (1, 3), (PRIME + 1, 2), (PRIME, 0)]
    for _ in range(3):
        point = ask(7, words(*G1, draw.randrange(ORDER)))[1]
        points.append((int.from_bytes(point[:32]), int.from_bytes(point[32:])))
    yield from ((4, draw.randbytes(length)) for length in (0, 1, 32, 33, 300))
    yield from ((6, words(*one, *other)) for one in points for other in points)
    factors = (0, 1, 2, ORDER - 1, ORDER, ORDER + 1, 2**256 - 1, draw.randrange(2**256))
    yield from ((7, words(*point, factor)) for point in points for factor in factors)
    yield from ((7, words(*G1, 5)[:length]) for length in (0, 40, 64, 95))
    swapped = (G2[1], G2[0], G2[3], G2[2])
    yield from ((8, words(*point, *G2)) for point in points)
    yield from ((8, words(*G1, *other)) for other in (swapped, (0, 0, 0, 0), (PRIME, *G2[1:]), (0, 0, 0, 1)))
    yield 8, words(*points[-1], *G2, *points[-1], *G2[:2], PRIME - G2[2], PRIME - G2[3])
    yield 8, words(*G1, *G2) + b"\0"
    for rounds in (0, 1, 9, 10, 11, 25):
        yield 9, rounds.to_bytes(4) + draw.randbytes(208) + bytes([rounds % 3])
    yield 9, bytes(212)


@pytest.mark.slow
def test_what_the_native_machine_computes_itself_is_the_same():
    """Output and gas, also where it fails."""
    native, plain = World("native"), World("plain")
    succeeded = set()
    for number, data in _inputs():
        ours, theirs = (here.send(number.to_bytes(20), data=data) for here in (native, plain))
        assert ours == theirs, (number, data.hex())
        succeeded.add((number, ours.succeeded))
    assert len(succeeded) == 9, "only copying never fails"


def test_traced_machine_delegates_slow_precompiles_to_the_native_one():
    here = World("native")
    quick = delegate_slow_precompiles(here.fork, lambda: here.make(here.fork, here.environment, here.state))
    for number, data in ((6, words(1, 2, 1, 2)), (7, words(1, 2, 3)), (7, words(1, 1)), (8, b""), (9, b"")):
        assert quick[number.to_bytes(20)].run(data) == ask(number, data)[1]


def test_the_native_machine_asks_for_each_forks_price():
    calls = [(4, bytes(33)), (6, b""), (7, b""), (8, b""), (8, bytes(384)), (9, (7).to_bytes(4) + bytes(209))]
    for fork in (Fork.HOMESTEAD, Fork.BYZANTIUM, Fork.ISTANBUL, NEWEST):
        native, plain = World("native", fork), World("plain", fork)
        for number, data in calls:
            used = [here.send(number.to_bytes(20), data=data).gas_used for here in (native, plain)]
            assert used[0] == used[1]
            short = [here.send(number.to_bytes(20), data=data, gas=used[0] - 1) for here in (native, plain)]
            assert short[0] == short[1]


def test_p256_precompile_verifies_signatures():
    """P-256 (EIP-7951)."""
    key = ec.derive_private_key(5, ec.SECP256R1())
    r, s = utils.decode_dss_signature(key.sign(b"\5" * 32, ec.ECDSA(utils.Prehashed(SHA256()))))
    point = key.public_key().public_numbers()
    data = b"\5" * 32 + words(r, s, point.x, point.y)
    assert ask(0x100, data) == (6_900, TRUE)
    assert ask(0x100, b"\6" + data[1:])[1] == ask(0x100, data + b"\0")[1] == b""
    assert ask(0x100, b"\5" * 32 + words(r, s, 0, 0))[1] == b""


@pytest.mark.slow
def test_p256_without_free_file_descriptors_raises_but_works_in_a_node_process():
    """A failed import must not count as a false signature. A node imports all that is needed at its start."""
    point = ec.derive_private_key(1, ec.SECP256R1()).public_key().public_numbers()
    data = words(5, point.x, point.x + 5, point.x, point.y)  # key and nonce are 1
    program = f"""
import resource
from raclette.ledgers.evm.precompiles.signatures import verify_p256
soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
for _ in range(2):
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
    try:
        print(int.from_bytes(verify_p256({data!r})))
    except OSError:
        print("raised")
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    from raclette.live.process import _tune_interpreter
    _tune_interpreter()
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "raised\n1\n"


def test_sums_products_and_pairings_on_bls12_381():
    """EIP-2537: each number of the field has 16 zeros before it."""

    def wide(point):
        data = point.to_xy_bytes_be()
        return b"".join(bytes(16) + data[at : at + 48] for at in range(0, len(data), 48))

    one, two = wide(G1Point()), wide(G2Point())
    assert ask(0x0B, one + one)[1] == ask(0x0C, one + words(2))[1] == wide(G1Point() + G1Point())
    assert ask(0x0D, two + two)[1] == ask(0x0E, two + words(1) + two + words(1))[1] == wide(G2Point() + G2Point())
    assert ask(0x0E, (two + words(1)) * 3)[0] == 3 * 22_500 * 923 // 1000
    assert ask(0x0F, one + two + wide(-G1Point()) + two) == (37_700 + 2 * 32_600, TRUE)
    assert ask(0x0F, one + two)[1] == FALSE
    assert ask(0x0F, b"")[1] is ask(0x0B, one)[1] is ask(0x0B, b"\1" + one[1:] + one)[1] is None
    assert len(ask(0x10, bytes(64))[1]) == 128
    assert len(ask(0x11, bytes(128))[1]) == 256


def test_kzg_point_evaluation_verifies_a_constant_polynomial():
    """The polynomial is 5 everywhere: its commitment is five times the generator, and the quotient is zero."""
    commitment, nothing = (G1Point() * Scalar(5)).to_compressed_bytes(), G1Point.identity().to_compressed_bytes()
    name = b"\1" + hashlib.sha256(commitment).digest()[1:]
    gas, output = ask(10, name + words(77, 5) + commitment + nothing)
    assert (gas, output[:32]) == (50_000, (4096).to_bytes(32))
    assert ask(10, name + words(77, 6) + commitment + nothing)[1] is None
    assert ask(10, name + words(77, 5) + commitment + b"\xc0" + b"\1" * 47)[1] is None
