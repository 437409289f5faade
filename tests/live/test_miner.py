"""Tests of the miner: compiled kernels match hashlib, searches stop on request, and a damaged cache never runs."""

import functools
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path
from queue import Empty, Queue
from types import SimpleNamespace

import llvmlite.binding as llvm
import pytest
from required_programs import report_missing
from waiting import eventually

from raclette.chain.header import Header
from raclette.cli.benchmarks.miner import measure
from raclette.compiler import machine_code
from raclette.live.miner import kernel
from raclette.live.miner.driver import Miner
from raclette.live.miner.kernel import HashlibKernel, Kernel, VectorKernel, make_kernel
from raclette.live.miner.sha256_ir import INITIAL_STATE, ROUND_CONSTANTS
from raclette.primitives.hashing import ZERO_HASH

EASY = (1 << 256) // 3_000
HARD = (1 << 256) // (1 << 60)
REFERENCE = HashlibKernel()


# Compiling takes seconds, and the same source gives the same code.
compiled_once = functools.cache(machine_code.compile_ir)


@pytest.fixture(autouse=True)
def _quickly(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine_code, "compile_ir", compiled_once)


@pytest.fixture(scope="module")
def cache(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("cache")


def supported(lanes: int, cache: Path) -> Kernel:
    found = make_kernel(lanes, cache)
    if found.lanes != lanes:
        report_missing("an llvmlite that can compile here")
    return found


def by_instructions(cache: Path) -> Kernel:
    if not llvm.get_host_cpu_features().get("sha"):
        pytest.skip("this processor has no instructions for SHA-256")
    return kernel.make_sha_kernel(cache)


@pytest.fixture(params=["vectors", "instructions"])
def fast(request: pytest.FixtureRequest, cache: Path) -> Kernel:
    """Each way to search that there is on this machine."""
    return by_instructions(cache) if request.param == "instructions" else supported(kernel.native_lanes(), cache)


def header(number: int = 1) -> Header:
    return Header(ZERO_HASH, number, 1_700_000_000)


def test_the_constants_are_those_of_fips_180_4() -> None:
    assert [hex(word) for word in (ROUND_CONSTANTS[0], ROUND_CONSTANTS[63])] == ["0x428a2f98", "0xc67178f2"]
    assert [hex(word) for word in (INITIAL_STATE[0], INITIAL_STATE[7])] == ["0x6a09e667", "0x5be0cd19"]


@pytest.mark.slow
@pytest.mark.parametrize("way", [4, 8, 16, "instructions"])
def test_every_way_finds_the_same_nonces_as_hashlib(way: int | str, cache: Path) -> None:
    fast = supported(way, cache) if isinstance(way, int) else by_instructions(cache)
    for case in range(12):
        prehash = sha256(bytes([case])).digest()
        start = (case << 40) + case * 977
        expected = REFERENCE.search(prehash, EASY, start, 9_001)
        assert fast.search(prehash, EASY, start, 9_001) == expected
    assert expected is not None


def test_the_processor_and_a_short_trial_decide_how_to_search() -> None:
    assert (
        kernel.candidate_kinds({"avx2": True})
        == kernel.candidate_kinds({})
        == kernel.candidate_kinds({"avx512f": True})
        == ("vectors",)
    )
    assert kernel.candidate_kinds({"sha": True, "avx2": True}) == ("instructions",)
    assert kernel.candidate_kinds({"sha": True, "avx512f": True}) == ("instructions", "vectors")

    now = 0

    class Paced:
        name, lanes = "paced", 1

        def __init__(self, *pace: int) -> None:
            self.pace = list(pace)

        def search(self, prehash: bytes, target: int, start_nonce: int, count: int) -> int | None:
            nonlocal now
            now += self.pace.pop()
            return None

    slow, disturbed = Paced(7, 7, 7), Paced(90, 5, 90)
    assert kernel.fastest([slow, disturbed], lambda: now) is disturbed


@pytest.mark.slow
def test_the_target_is_compared_in_all_256_bits(fast: Kernel) -> None:
    """The kernel compares only 32 bits; a digest equal to the target must pass, and one just above it must fail."""
    prehash = sha256(b"edge").digest()
    nonce = 4_321
    digest = int.from_bytes(sha256(sha256(prehash + nonce.to_bytes(8, "big")).digest()).digest(), "big")
    for search in (REFERENCE, fast):
        assert search.search(prehash, digest, nonce, 1) == nonce
        assert search.search(prehash, digest - 1, nonce, 1) is None


def test_the_search_crosses_the_low_half_of_the_nonce_and_ends_with_it(fast: Kernel) -> None:
    prehash = sha256(b"carry").digest()
    for start in ((1 << 32) - 37, (7 << 32) - 5, (1 << 64) - 50):
        for target in (EASY * 20, EASY, HARD):
            assert fast.search(prehash, target, start, 501) == REFERENCE.search(prehash, target, start, 501)
    assert fast.search(prehash, (1 << 256) - 1, 1 << 64, 10) is None
    assert fast.search(prehash, (1 << 256) - 1, 3, 0) is None


@pytest.mark.slow
def test_nothing_outside_the_asked_range_is_reported(fast: Kernel) -> None:
    prehash = sha256(b"range").digest()
    nonce = REFERENCE.search(prehash, EASY, 0, 50_000)
    assert nonce is not None
    assert fast.search(prehash, EASY, 0, nonce) is None
    assert fast.search(prehash, EASY, 0, nonce + 1) == nonce


@pytest.mark.slow
def test_the_kernel_is_compiled_once_and_loaded_afterwards(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lanes = kernel.native_lanes()
    supported(lanes, tmp_path)
    assert len(list(tmp_path.glob("*.o"))) == 1

    def never(source: str) -> bytes:
        raise AssertionError("compiled again")

    monkeypatch.setattr(machine_code, "compile_ir", never)
    assert supported(lanes, tmp_path).search(ZERO_HASH, EASY, 0, 50_000) == REFERENCE.search(ZERO_HASH, EASY, 0, 50_000)


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["truncated", "flipped", "empty"])
def test_a_damaged_cache_is_replaced_and_never_run(damage: str, tmp_path: Path) -> None:
    lanes = kernel.native_lanes()
    supported(lanes, tmp_path)
    (path,) = tmp_path.glob("*.o")
    whole = path.read_bytes()
    middle = len(whole) // 2
    flipped = whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1 :]
    path.write_bytes({"truncated": whole[:middle], "flipped": flipped, "empty": b""}[damage])
    fast = supported(lanes, tmp_path)
    assert fast.search(ZERO_HASH, EASY, 0, 50_000) == REFERENCE.search(ZERO_HASH, EASY, 0, 50_000)
    assert path.read_bytes() != b""
    assert sha256(path.read_bytes()[32:]).digest() == path.read_bytes()[:32]


@pytest.mark.slow
def test_a_cache_that_cannot_be_written_is_done_without(tmp_path: Path) -> None:
    blocked = tmp_path / "file"
    blocked.write_text("not a directory")
    assert supported(kernel.native_lanes(), blocked / "cache").search(ZERO_HASH, EASY, 0, 50_000) is not None


@pytest.mark.slow
def test_without_a_compiler_hashlib_mines_the_same(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def broken(source: str) -> bytes:
        raise RuntimeError("no target")

    monkeypatch.setattr(machine_code, "compile_ir", broken)
    fallback = make_kernel(None, tmp_path)
    assert fallback.name == "hashlib"
    assert fallback.search(ZERO_HASH, EASY, 5, 50_000) == REFERENCE.search(ZERO_HASH, EASY, 5, 50_000)
    with pytest.raises(kernel.KernelUnavailable):
        VectorKernel(4, tmp_path)


@contextmanager
def mining(found: Queue[Header], threads: int = 1) -> Iterator[Miner]:
    miner = Miner(found.put, threads=threads)
    try:
        yield miner
    finally:
        miner.close()


def test_the_miner_reports_a_sealed_header_once() -> None:
    found: Queue[Header] = Queue()
    with mining(found, threads=2) as miner:
        miner.start(header(), EASY)
        sealed = found.get(timeout=20)
        assert sealed.prehash == header().prehash
        assert kernel.is_hit(sealed.prehash, int.from_bytes(sealed.nonce, "big"), EASY)
        assert not miner.searching
    with pytest.raises(Empty):
        found.get_nowait()


def test_a_new_header_replaces_the_search_and_the_old_one_is_never_found() -> None:
    found: Queue[Header] = Queue()
    with mining(found) as miner:
        miner.start(header(1), HARD)
        miner.start(header(2), EASY)
        assert found.get(timeout=20).number == 2


def test_stopping_takes_milliseconds(monkeypatch: pytest.MonkeyPatch) -> None:
    """A chunk takes about 4 ms of the miner's clock, and none begins after `close`, which joins the threads."""
    found: Queue[Header] = Queue()
    chunks: list[float] = []
    clock = SimpleNamespace(monotonic=lambda: sum(chunks), perf_counter=lambda: sum(chunks))
    monkeypatch.setattr("raclette.live.miner.driver.time", clock)

    class Paced:
        name, lanes = "ten million hashes a second", 1

        def search(self, prehash: bytes, target: int, start_nonce: int, count: int) -> int | None:
            chunks.append(count / 10_000_000)
            if len(chunks) == 30:
                eventually(lambda: not miner.searching, "close is called during this chunk")
            return None

    miner = Miner(found.put, kernel=Paced())
    miner.start(header(), HARD)
    eventually(lambda: len(chunks) == 30, "30 chunks")
    assert miner.hashes_per_s == pytest.approx(10_000_000, rel=0.1)
    miner.close()
    assert len(chunks) == 30
    assert max(chunks) == pytest.approx(0.004, rel=0.01)
    assert not miner.searching
    assert found.empty()


@pytest.mark.slow
def test_the_bench_compares_with_hashlib() -> None:
    speed = measure(0.05)
    assert speed["hashes_per_s"] > 0
    assert speed["ratio"] == pytest.approx(speed["hashes_per_s"] / speed["reference_hashes_per_s"], rel=0.01)
    assert speed["kernel"] == make_kernel().name
