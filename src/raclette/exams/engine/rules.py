"""Engine exam: protocol-independent properties of header rules, certificates and parameters.

All engines judge a header alike, whatever their history; a later clock rejects nothing more; no signature counts twice,
and a single node proves nothing. Engines must also work with all parameters that the protocol's model accepts; the exam
tries range limits and small odd numbers.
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
from raclette.engine.parameter_bounds import at_the_end, draw_parameters
from raclette.exams.engine.world import EXAM_START, ExamWorld, Sealer, fail
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError, DecodeError, InvalidCertificate, InvalidHeader
from raclette.primitives.rlp import Item
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.primitives.units import HOUR, SECOND

# Blocks whose headers are changed.
BLOCKS = 3
# Seconds from a header's parent, and from now, at which a block is put.
SECONDS = (-1, 0, 1, 2, 5, 15, 16, 60, 3_601)
# Random parameter sets tried besides the range limits, changes per set, and events per world.
SETS, CHANGES, EVENTS = 4, 2, 300
# More events of one engine at one instant indicate a loop of zero-delay timers.
AT_ONCE_MAX = 60
# Blocks with a higher difficulty are not mined.
TRIES_MAX = 1 << 10


def check_headers(exam: ExamWorld) -> None:
    """Mutate each field of valid headers and compare the engines' verdicts. Raises InvariantBroken."""
    chain = exam[0].chain
    fresh = exam.new_engine(exam[3].node_id, exam.new_chain(), {})
    engines = [exam[0].engine, exam[1].engine, fresh]
    for number in range(1, min(chain.head.number, BLOCKS) + 1):
        header, parent = chain.canonical(number), chain.canonical(number - 1)
        if header is None or parent is None:
            return
        for what, changed in _odd_headers(header, parent, exam.now // SECOND):
            odd = exam.sealed_again(changed) if changed.difficulty <= TRIES_MAX else changed
            now = exam.now if number % 2 else odd.timestamp * SECOND
            answers = [answer_to(engine, odd, parent, chain.header, now) for engine in engines]
            if len(set(answers)) > 1:
                fail(f"all engines judge a header alike: with another {what} they say {', '.join(answers)}")
            if answers[0] == "taken" and answer_to(fresh, odd, parent, chain.header, now + HOUR) != "taken":
                fail(f"a header that is taken now is taken an hour later: not so with another {what}")
            _check_refusal(fresh, header, odd, what, is_taken=answers[0] == "taken")


def _odd_headers(header: Header, parent: Header, now: int) -> Iterator[tuple[str, Header]]:
    for seconds in SECONDS:
        for base in (parent.timestamp, now):
            yield "timestamp", replace(header, timestamp=max(0, base + seconds))
    for field in fields(header):
        value = getattr(header, field.name)
        if isinstance(value, int) and field.name in ("number", "difficulty"):
            yield field.name, _with(header, field.name, value + 1)
            yield field.name, _with(header, field.name, value - 1)
        elif isinstance(value, bytes) and value:
            yield field.name, _with(header, field.name, flipped(value))


def _with(header: Header, name: str, value: Any) -> Header:
    return replace(header, **{name: value})


def answer_to(
    engine: Engine, header: Header, parent: Header, lookup: Callable[[bytes], Header | None], now: int
) -> str:
    """Return "taken", or the reason for which the engine refuses the header."""
    try:
        engine.check_header(header, parent, lookup, now)
    except InvalidHeader as fault:
        return fault.reason
    except Exception as error:
        fail(f"check_header raises InvalidHeader only: {error!r}")
    return "taken"


def _check_refusal(engine: Engine, header: Header, odd: Header, what: str, *, is_taken: bool) -> None:
    if is_taken and what in ("number", "parent_hash"):
        fail(f"a header with another {what} does not follow its parent")
    if is_taken and what == "difficulty" and engine.weight(odd) != engine.weight(header):
        fail("a proposer cannot choose its block's weight: another difficulty is refused or ignored")


# --- certificates -----------------------------------------------------------------------------------------------------


def check_certificates(exam: ExamWorld) -> None:
    """Remove and duplicate signatures in block 1's certificate while it stays valid. Raises InvariantBroken."""
    chain = exam[0].chain
    header = chain.canonical(1) if exam[0].engine.needs_certificate and chain.finalized.number else None
    block = chain.block(header.hash) if header is not None else None
    left: bytes | None = chain.certificate(block.hash) if block is not None else None
    if block is None or not left:
        return
    if not _proved_by(exam, block, left):
        fail("a syncing node accepts a final block with its certificate")
    while left:
        whole, left = left, None
        signed = len(_proved_by(exam, block, whole))
        for changed in (whole, *_changed(whole)):
            signers = _proved_by(exam, block, changed)
            if _repeats(signers) and _is_proved_by_repeating(exam, block, whole):
                fail("a certificate counts no signature twice")
            if len(signers) == 1 and _counts_alike(exam):
                fail("a single signature is no certificate if one node may be Byzantine")
            if 0 < len(signers) < signed:
                left = changed


def _repeats(signers: list[bytes]) -> bool:
    return len(set(signers)) < len(signers)


def _is_proved_by_repeating(exam: ExamWorld, block: Block, certificate: bytes) -> bool:
    """Return whether a repeated signature makes up for a missing one. An engine may also ignore repeats."""
    refused = (short for short in _changed(certificate) if not _proved_by(exam, block, short))
    return any(_repeats(_proved_by(exam, block, padded)) for short in refused for padded in _changed(short))


def _proved_by(exam: ExamWorld, block: Block, certificate: bytes) -> list[bytes]:
    """Return the signers with which a new node finalises the block; empty if it does not."""
    chain = exam.new_chain()
    engine = exam.new_engine(exam[3].node_id, chain, {})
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
    """Return the authors of the signatures over the most common digest."""
    signed = [claim for claim in claims if len(claim.signature) == SIGNATURE_BYTES]
    most = Counter(claim.digest for claim in signed).most_common(1)
    return [claim.author for claim in signed if claim.digest == most[0][0]] if most else []


def _counts_alike(exam: ExamWorld) -> bool:
    stakes = [member.stake for member in exam.roll]
    return not exam.parameters.get("weights") and (not stakes or 4 * max(stakes) <= 5 * min(stakes))


def _changed(certificate: bytes) -> Iterator[bytes]:
    """Yield variants of an RLP certificate: a list item removed or duplicated, or a signer's bit cleared."""
    try:
        whole = rlp.decode(certificate)
    except DecodeError:
        return
    if isinstance(whole, list):
        for changed in _changed_lists(whole):
            yield rlp.encode(changed)


def _changed_lists(items: list[Item]) -> Iterator[list[Any]]:
    for place, item in enumerate(items):
        before, after = items[:place], items[place + 1 :]
        if isinstance(item, list):
            yield from ([*before, changed, *after] for changed in _changed_lists(item))
            yield from ([*before, item[:at] + item[at + 1 :], *after] for at in range(len(item)))
            yield from ([*before, item[: at + 1] + item[at:], *after] for at in range(len(item)))
        elif after and isinstance(after[0], bytes) and after[0] and len(after[0]) % SIGNATURE_BYTES == 0:
            for bits, joined in _without_a_bit(int.from_bytes(item, "big"), after[0]):
                yield [*before, bits, joined, *after[1:]]


def _without_a_bit(bits: int, joined: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the signer bit field and the joined signatures without each signer in turn."""
    signers = [bit for bit in range(bits.bit_length()) if bits >> bit & 1]
    for at, bit in enumerate(signers):
        rest = bits ^ (1 << bit)
        kept = joined[: at * SIGNATURE_BYTES] + joined[(at + 1) * SIGNATURE_BYTES :]
        yield rest.to_bytes((rest.bit_length() + 7) // 8, "big"), kept


# --- parameters -------------------------------------------------------------------------------------------------------


def check_boundary_values(exam: ExamWorld, model: type[BaseModel]) -> None:
    """Run short worlds with other parameters that the model accepts. Raises InvariantBroken."""
    ends = [at_the_end(model, exam.parameters, highest=highest) for highest in (False, True)]
    for parameters in (*ends, *(draw_parameters(model, exam.parameters, exam.rng, CHANGES) for _ in range(SETS))):
        said = {name: value for name, value in parameters.items() if value != exam.parameters.get(name)}
        try:
            world = ExamWorld(
                exam.factory, parameters, 1, _at_most(exam.sealer), lambda ids: exam.roll, engines=len(exam.ids)
            )
            world.run(EVENTS)
        except ConfigError as error:
            fail(f"what its model accepts, an engine accepts: {error}")
        except Exception as error:
            fail(f"engines work with all parameters that the model accepts: {error!r} with {said}")
        _check_world(world, said)


def _at_most(sealer: Sealer) -> Sealer:
    return lambda header, target: sealer(header, target) if (target + 1) * TRIES_MAX >= 1 << 256 else None


def _check_world(world: ExamWorld, said: Mapping[str, Any]) -> None:
    for replica in world.instances:
        moments = Counter(step.event.now for step in replica.history if not isinstance(step.event, bytes))
        if max(moments.values(), default=0) > AT_ONCE_MAX:
            fail(f"time goes on: {max(moments.values())} events at one moment with {said}")
        for number in range(1, replica.chain.head.number + 1):
            header, parent = replica.chain.canonical(number), replica.chain.canonical(number - 1)
            if header is None or parent is None:
                fail(f"the adopted branch is unbroken, also with {said}")
            for other in world.instances:
                answer = answer_to(other.engine, header, parent, replica.chain.header, world.now)
                if answer != "taken":
                    fail(f"what one engine adopts, another takes: {answer} with {said}")
    finals = [world[0].chain.canonical(1), world[1].chain.canonical(1)]
    if world[0].engine.needs_certificate and None not in finals and finals[0] != finals[1]:
        fail(f"all engines agree on block 1, also with {said}")


__all__ = ["check_boundary_values", "check_certificates", "check_headers"]
