"""Conformance checks of header validation, certificates and parameters, for the engine of any consensus protocol.

An *engine* is a node's consensus state machine. The checks do not know its rules, so they vary valid input and test
what must hold under any rules:

- `check_headers`: engines with different histories judge a header alike, and an accepted header stays accepted.
- `check_certificates`: in a block's proof of finality, no signature counts twice, and a single one is not enough.
- `check_boundary_values`: engines work with whatever the protocol's parameter class (`model`) accepts.

An `ExamWorld` is a simulated network. The argument `exam` is one that has already run without faults, and `exam[i]` is
its replica i, an engine with its chain. Its clock `now` is in ns; header timestamps are in seconds. To *seal* a header
is to find its proof of work. `fail_requirement` raises InvariantBroken with the property that should have held.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import fields, replace
from typing import Any

from pydantic import BaseModel

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.effects import Finalize
from raclette.engine.events import BlockReceived, Started
from raclette.engine.message_mutation import flipped
from raclette.engine.parameter_bounds import draw_parameters, extreme_parameters
from raclette.exams.engine.world import EXAM_START, ExamWorld, Sealer, fail_requirement
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError, DecodeError, InvalidCertificate, InvalidHeader
from raclette.primitives.rlp import Item
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.primitives.units import HOUR, SECOND

MUTATED_BLOCKS = 3  # `check_headers` mutates the headers of heights 1 to this
# Offsets (s) of the timestamps that are tried, from the parent's timestamp and from the clock.
TIME_OFFSETS_S = (-1, 0, 1, 2, 5, 15, 16, 60, 3_601)
# Besides the range limits, `check_boundary_values` tries random sets of parameters, each in a short run.
RANDOM_SETS = 4
CHANGES_PER_SET = 2
EVENTS_PER_SET = 300
# More events of one engine at one instant indicate a loop of zero-delay timers.
AT_ONCE_MAX = 60
# The highest difficulty (expected number of hashes) for which these checks compute a proof of work.
TRIES_MAX = 1 << 10


def check_headers(exam: ExamWorld) -> None:
    """Mutate each field of valid headers and compare the engines' verdicts. Raises InvariantBroken."""
    chain = exam[0].chain
    # Compare two engines that took part in the run with a fresh one, which has another replica's id but no history.
    fresh_engine = exam.new_engine(exam[3].node_id, exam.new_chain(), records={})
    engines = [exam[0].engine, exam[1].engine, fresh_engine]
    for number in range(1, min(chain.head.number, MUTATED_BLOCKS) + 1):
        header, parent = chain.canonical(number), chain.canonical(number - 1)
        if header is None or parent is None:
            return
        for field_name, changed in _mutated_headers(header, parent, exam.now // SECOND):
            # A change spoils the proof of work. Redo it where that is cheap, so that the changed field decides.
            mutated = exam.sealed_again(changed) if changed.difficulty <= TRIES_MAX else changed
            # For every second block, set the clock to the header's own time, so that it is not refused for being ahead.
            now = exam.now if number % 2 else mutated.timestamp * SECOND
            verdicts = [header_verdict(engine, mutated, parent, chain.header, now) for engine in engines]
            if len(set(verdicts)) > 1:
                fail_requirement(
                    f"all engines judge a header alike: "
                    f"with a changed {field_name}, their verdicts are {', '.join(verdicts)}"
                )
            is_accepted = verdicts[0] == "taken"
            if is_accepted and header_verdict(fresh_engine, mutated, parent, chain.header, now + HOUR) != "taken":
                fail_requirement(f"an accepted header is still accepted an hour later (changed field: {field_name})")
            _check_refusal(fresh_engine, header, mutated, field_name, is_accepted=is_accepted)


def _mutated_headers(header: Header, parent: Header, now: int) -> Iterator[tuple[str, Header]]:
    """Yield (field name, header with that field changed). `now` is in seconds."""
    for seconds in TIME_OFFSETS_S:
        for base in (parent.timestamp, now):
            yield "timestamp", replace(header, timestamp=max(0, base + seconds))
    for field in fields(header):
        value = getattr(header, field.name)
        if isinstance(value, int) and field.name in ("number", "difficulty"):
            yield field.name, _with_field(header, field.name, value + 1)
            yield field.name, _with_field(header, field.name, value - 1)
        elif isinstance(value, bytes) and value:
            yield field.name, _with_field(header, field.name, flipped(value))


def _with_field(header: Header, name: str, value: Any) -> Header:
    """Return a copy with one field replaced. `Any` lets the type checker accept a field that is chosen at run time."""
    return replace(header, **{name: value})


def header_verdict(
    engine: Engine, header: Header, parent: Header, lookup: Callable[[bytes], Header | None], now: int
) -> str:
    """Return "taken" if the engine accepts the header, or else its reason. `lookup` finds ancestors by their hash."""
    try:
        engine.check_header(header, parent, lookup, now)
    except InvalidHeader as fault:
        return fault.reason
    except Exception as error:
        fail_requirement(f"check_header raises InvalidHeader only: {error!r}")
    return "taken"


def _check_refusal(engine: Engine, header: Header, mutated: Header, field_name: str, *, is_accepted: bool) -> None:
    """Fail if the engine accepted another number or parent hash, or a difficulty that changes the block's weight."""
    if is_accepted and field_name in ("number", "parent_hash"):
        fail_requirement(f"a header with a wrong {field_name} is refused")
    if is_accepted and field_name == "difficulty" and engine.weight(mutated) != engine.weight(header):
        fail_requirement("a proposer cannot choose its block's weight: another difficulty is refused or ignored")


# --- certificates -----------------------------------------------------------------------------------------------------


def check_certificates(exam: ExamWorld) -> None:
    """Remove and duplicate signatures in block 1's certificate while it stays valid. Raises InvariantBroken."""
    chain = exam[0].chain
    # Only an engine that decides by quorum has certificates, and only for final blocks.
    header = chain.canonical(1) if exam[0].engine.needs_certificate and chain.finalized.number else None
    block = chain.block(header.hash) if header is not None else None
    next_certificate: bytes | None = chain.certificate(block.hash) if block is not None else None
    if block is None or not next_certificate:
        return
    if not _accepted_signers(exam, block, next_certificate):
        fail_requirement("a syncing node accepts a final block with its certificate")
    # Spare signatures would hide a miscount, so work down to a minimal certificate: each pass tries all variants, and
    # the next continues with the last one that was still valid with fewer signers.
    while next_certificate:
        certificate, next_certificate = next_certificate, None
        signer_count = len(_accepted_signers(exam, block, certificate))
        for changed in (certificate, *_certificate_variants(certificate)):
            signers = _accepted_signers(exam, block, changed)
            if _has_duplicates(signers) and _is_proved_by_repeating(exam, block, certificate):
                fail_requirement("a certificate counts no signature twice")
            # With unequal weights, one validator may rightly be a quorum.
            if len(signers) == 1 and _has_equal_weights(exam):
                fail_requirement("a single signature is not a certificate if one node may be Byzantine")
            if 0 < len(signers) < signer_count:
                next_certificate = changed


def _has_duplicates(signers: list[bytes]) -> bool:
    return len(set(signers)) < len(signers)


def _is_proved_by_repeating(exam: ExamWorld, block: Block, certificate: bytes) -> bool:
    """Return whether a rejected variant of the certificate becomes valid when one of its signatures is repeated.

    A repeat in a valid certificate proves no bug by itself, since the engine may just ignore it.
    """
    refused = (short for short in _certificate_variants(certificate) if not _accepted_signers(exam, block, short))
    return any(
        _has_duplicates(_accepted_signers(exam, block, padded))
        for short in refused
        for padded in _certificate_variants(short)
    )


def _accepted_signers(exam: ExamWorld, block: Block, certificate: bytes) -> list[bytes]:
    """Return the certificate's signers, including repeats, if a fresh engine finalises the block with it; else [].

    An engine verifies no signature. It returns *claims*, each (author, digest, signature), for its caller to verify.
    """
    chain = exam.new_chain()
    # Deliver the block from replica 0 to an engine without a past, as during sync.
    engine = exam.new_engine(exam[3].node_id, chain, records={})
    try:
        claims = engine.check_certificate(block.header, certificate)
    except InvalidCertificate:
        return []
    now = max(EXAM_START, block.header.timestamp * SECOND)
    engine.handle(Started(now))
    effects = engine.handle(BlockReceived(now, exam[0].node_id, block, certificate))
    is_final = any(isinstance(effect, Finalize) and effect.block_hash == block.hash for effect in effects)
    return _signers(claims) if is_final and all(map(exam.signatures.holds, claims)) else []


def _signers(claims: Sequence[Claim]) -> list[bytes]:
    """Return the authors of the signatures over the most common digest, which are taken to be the block's votes."""
    # Claims of another length are lottery (VRF) proofs.
    signed = [claim for claim in claims if len(claim.signature) == SIGNATURE_BYTES]
    commonest = Counter(claim.digest for claim in signed).most_common(1)
    if not commonest:
        return []
    digest, _ = commonest[0]
    return [claim.author for claim in signed if claim.digest == digest]


def _has_equal_weights(exam: ExamWorld) -> bool:
    """Return whether all votes weigh about the same: no explicit weights, and stakes within 25 % of each other."""
    stakes = [member.stake for member in exam.roll]  # `roll` is the validator registry; it may be empty
    return not exam.parameters.get("weights") and (not stakes or 4 * max(stakes) <= 5 * min(stakes))


def _certificate_variants(certificate: bytes) -> Iterator[bytes]:
    """Yield the certificate with one change each; nothing unless it is an RLP list.

    Its layout is unknown, so two are tried: votes as a nested list, and a bit field of signers followed by their
    concatenated signatures. For example, [round, [a, b]] gives [round, [b]] and [round, [a, a, b]], among others.
    """
    try:
        whole = rlp.decode(certificate)
    except DecodeError:
        return
    if isinstance(whole, list):
        for changed in _list_variants(whole):
            yield rlp.encode(changed)


def _list_variants(items: list[Item]) -> Iterator[list[Any]]:
    """Yield copies of a decoded RLP list with one change each. Only its nested lists change their length."""
    for index, item in enumerate(items):
        before, after = items[:index], items[index + 1 :]
        if isinstance(item, list):
            # Change something inside the nested list, then drop each of its items, then repeat each.
            yield from ([*before, changed, *after] for changed in _list_variants(item))
            yield from ([*before, item[:at] + item[at + 1 :], *after] for at in range(len(item)))
            yield from ([*before, item[: at + 1] + item[at:], *after] for at in range(len(item)))
        elif after and isinstance(after[0], bytes) and after[0] and len(after[0]) % SIGNATURE_BYTES == 0:
            # The next item looks like concatenated signatures, so read this one as the bit field of their signers.
            for bits, joined in _without_one_signer(int.from_bytes(item, "big"), after[0]):
                yield [*before, bits, joined, *after[1:]]


def _without_one_signer(bits: int, joined: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the signer bit field and the joined signatures without each signer in turn."""
    # The signatures are taken to be in the order of the set bits, lowest first.
    signers = [bit for bit in range(bits.bit_length()) if bits >> bit & 1]
    for index, bit in enumerate(signers):
        rest = bits ^ (1 << bit)
        remaining = joined[: index * SIGNATURE_BYTES] + joined[(index + 1) * SIGNATURE_BYTES :]
        yield rest.to_bytes((rest.bit_length() + 7) // 8, "big"), remaining


# --- parameters -------------------------------------------------------------------------------------------------------


def check_boundary_values(exam: ExamWorld, model: type[BaseModel]) -> None:
    """Run short worlds with other parameters that the model accepts. Raises InvariantBroken."""
    # One set has every parameter at its lowest accepted value, and one at its highest.
    extremes = [extreme_parameters(model, exam.parameters, highest=highest) for highest in (False, True)]
    for parameters in (
        *extremes,
        *(draw_parameters(model, exam.parameters, exam.rng, CHANGES_PER_SET) for _ in range(RANDOM_SETS)),
    ):
        changes = {name: value for name, value in parameters.items() if value != exam.parameters.get(name)}
        try:
            world = ExamWorld(
                exam.factory,
                parameters,
                seed=1,
                sealer=_bounded_sealer(exam.sealer),
                roll=lambda ids: exam.roll,
                engines=len(exam.ids),
            )
            world.run(EVENTS_PER_SET)
        except ConfigError as error:
            fail_requirement(f"an engine accepts all parameters that their model accepts: {error}")
        except Exception as error:
            fail_requirement(f"engines work with all parameters that the model accepts: {error!r} with {changes}")
        _check_world(world, changes)


def _bounded_sealer(sealer: Sealer) -> Sealer:
    """Return a sealer that gives up at once if the target needs more than TRIES_MAX hashes on average."""
    # A 256-bit hash is at most `target` once in 2**256 / (target + 1) tries. None means that no proof was found.
    return lambda header, target: sealer(header, target) if (target + 1) * TRIES_MAX >= 1 << 256 else None


def _check_world(world: ExamWorld, changes: Mapping[str, Any]) -> None:
    """Check that time advanced and that the engines accept each other's blocks. `changes` is for error messages."""
    for replica in world.instances:
        # The history also has submitted transactions, as bytes.
        events_at = Counter(step.event.now for step in replica.history if not isinstance(step.event, bytes))
        if max(events_at.values(), default=0) > AT_ONCE_MAX:
            fail_requirement(
                f"time advances, but an engine got {max(events_at.values())} events at one instant with {changes}; "
                "look for a timer with a delay of 0"
            )
        for number in range(1, replica.chain.head.number + 1):
            header, parent = replica.chain.canonical(number), replica.chain.canonical(number - 1)
            if header is None or parent is None:
                fail_requirement(f"the adopted branch has a block at every height, also with {changes}")
            for other in world.instances:
                answer = header_verdict(other.engine, header, parent, replica.chain.header, world.now)
                if answer != "taken":
                    fail_requirement(f"engines accept each other's blocks: one is refused ({answer}) with {changes}")
    # Without certificates, as in mining, replicas may rightly be on different forks.
    first_blocks = [world[0].chain.canonical(1), world[1].chain.canonical(1)]
    if world[0].engine.needs_certificate and None not in first_blocks and first_blocks[0] != first_blocks[1]:
        fail_requirement(f"all engines agree on block 1, also with {changes}")


__all__ = ["check_boundary_values", "check_certificates", "check_headers"]
