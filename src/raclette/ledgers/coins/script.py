"""Stack script that defines the spending conditions of an output of the UTXO ledger `coins`.

An output carries a *locking* script, the input that spends it an *unlocking* script. The unlocking script runs first,
then the locking one, on the same stack. There are two operations:

    DATA n <n bytes>    0x01: push the bytes (one byte of length)
    CHECK_SIG           0x02: pop an address, pop a signature; the script fails unless that address's key signed

The spend is valid if every step succeeds and the stack ends empty. A payment to an address uses

    locking    DATA <address> CHECK_SIG
    unlocking  DATA <signature>

An output of several owners repeats the locking part; their signatures are pushed in reverse order.

There are no jumps: a script is read once, takes at most `OPERATIONS_MAX` steps, and parses in one way only. An
unlocking script may only push, and nothing may remain on the stack, so only the signers can produce another valid one
(Bitcoin's BIP-62, rules 2, 3, 4, 6).

Differences from Bitcoin: CHECK_SIG takes an address, since the key is recovered from the signature, and fails instead
of pushing false. Unspendable outputs are refused (`signatures_of_lock`), since they would stay in the state forever.
"""

from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from raclette.ledgers.coins.limits import (
    ITEM_BYTES_MAX,
    LOCK_SIGNATURES_MAX,
    OPERATIONS_MAX,
    SCRIPT_BYTES_MAX,
    STACK_DEPTH_MAX,
)
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import ADDRESS_BYTES, CURVE_ORDER, LOW_S_MAX, recover_compact

DATA = 0x01
CHECK_SIG = 0x02
NAMES = {DATA: "DATA", CHECK_SIG: "CHECK_SIG"}

# r (32), s (32), y_parity (1): fixed widths, so that a signature has one encoding.
SIGNATURE_BYTES = 65
# The bytes before and after the address in a locking script with one owner, and that script's length.
_LOCK_HEAD = bytes((DATA, ADDRESS_BYTES))
_LOCK_TAIL = bytes((CHECK_SIG,))
_LOCK_BYTES = len(_LOCK_HEAD) + ADDRESS_BYTES + len(_LOCK_TAIL)
# Size of the cache of analysed locking scripts: enough for the active accounts.
_LOCK_CACHE_SIZE = 4_096


class Operation(NamedTuple):
    """One step. `item` is what DATA pushes, empty for CHECK_SIG."""

    opcode: int
    item: bytes


def push(item: bytes) -> bytes:
    """Return the script that pushes `item`. Raises Refused if it is too long."""
    if len(item) > ITEM_BYTES_MAX:
        raise Refused("script-item", f"script: an item of {len(item)} bytes is too long; the limit is {ITEM_BYTES_MAX}")
    return bytes((DATA, len(item))) + item


def lock_to(*addresses: bytes) -> bytes:
    """Return the locking script that requires a signature from each of `addresses`."""
    return b"".join(push(address) + _LOCK_TAIL for address in addresses)


def unlock_with(*signatures: bytes) -> bytes:
    """Return the unlocking script for signatures given in the order of the addresses."""
    return b"".join(map(push, reversed(signatures)))


def owner_of(lock: bytes) -> bytes:
    """Return the account under which an output is listed: its only address, else 20 bytes of the script's hash."""
    if len(lock) == _LOCK_BYTES and lock.startswith(_LOCK_HEAD) and lock.endswith(_LOCK_TAIL):
        return lock[len(_LOCK_HEAD) : -len(_LOCK_TAIL)]
    return keccak256(lock)[-ADDRESS_BYTES:]


def operations(script: bytes) -> Iterator[Operation]:
    """Yield the steps of a script. Raises Refused on reaching a malformed step."""
    if len(script) > SCRIPT_BYTES_MAX:
        raise Refused("script-too-long", f"script: {len(script)} bytes is too long; the limit is {SCRIPT_BYTES_MAX}")
    offset = 0
    while offset < len(script):
        opcode = script[offset]
        if opcode == CHECK_SIG:
            yield Operation(opcode, b"")
            offset += 1
            continue
        if opcode != DATA:
            known = ", ".join(f"{code:#04x} {name}" for code, name in NAMES.items())
            raise Refused(
                "script-opcode", f"script: {opcode:#04x} at byte {offset} is not an opcode; accepted: {known}"
            )
        # A missing length byte gives -1, which fails the length check below.
        size = script[offset + 1] if offset + 1 < len(script) else -1
        item = script[offset + 2 : offset + 2 + size] if size >= 0 else b""
        if len(item) != size:
            raise Refused("script-truncated", f"script: DATA at byte {offset} goes beyond the end of the script")
        if size > ITEM_BYTES_MAX:
            raise Refused(
                "script-item",
                f"script: an item of {size} bytes at byte {offset} is too long; the limit is {ITEM_BYTES_MAX}",
            )
        yield Operation(opcode, item)
        offset += 2 + size


def run(unlock: bytes, lock: bytes, digest: bytes) -> int:
    """Run both scripts on one stack and return the number of signatures checked against `digest`. Raises Refused."""
    stack: list[bytes] = []
    signatures_checked = steps = 0
    for script, may_check in ((unlock, False), (lock, True)):
        for operation in operations(script):
            steps += 1
            if steps > OPERATIONS_MAX:
                raise Refused("script-operations", f"script: more than {OPERATIONS_MAX} operations")
            if operation.opcode == DATA:
                if len(stack) == STACK_DEPTH_MAX:
                    raise Refused("stack-overflow", f"script: more than {STACK_DEPTH_MAX} items on the stack")
                stack.append(operation.item)
                continue
            if not may_check:
                raise Refused(
                    "script-unlock", "script: an unlocking script may only push data, but this one has CHECK_SIG"
                )
            if len(stack) < 2:
                raise Refused("stack-underflow", f"script: CHECK_SIG takes two items, the stack has {len(stack)}")
            _check_signature(address=stack.pop(), signature=stack.pop(), digest=digest)
            signatures_checked += 1
    if stack:
        raise Refused("stack-left", f"script: {len(stack)} items are left on the stack; expected none")
    return signatures_checked


def _check_signature(address: bytes, signature: bytes, digest: bytes) -> None:
    if len(address) != ADDRESS_BYTES:
        raise Refused("bad-signature", f"script: CHECK_SIG takes an address of 20 bytes, not {len(address)}")
    if len(signature) != SIGNATURE_BYTES:
        raise Refused("bad-signature", f"script: a signature must have {SIGNATURE_BYTES} bytes, not {len(signature)}")
    r, s = int.from_bytes(signature[:32]), int.from_bytes(signature[32:64])
    # Only the low s is valid. Otherwise anyone could negate s and give the transaction a second hash.
    if not (0 < r < CURVE_ORDER and 0 < s <= LOW_S_MAX and signature[64] <= 1):
        raise Refused(
            "bad-signature",
            "script: the signature's r, s or parity is out of range (s must be at most half the order of the curve)",
        )
    try:
        signer = recover_compact(digest, signature)
    except DecodeError as error:
        raise Refused("bad-signature", f"script: {error}") from None
    if signer != address:
        raise Refused(
            "bad-signature",
            f"script: signed by 0x{signer.hex()}, not by 0x{address.hex()}, whose signature the coin requires",
        )


@lru_cache(maxsize=_LOCK_CACHE_SIZE)
def signatures_of_lock(lock: bytes) -> int:
    """Return how many signatures a lock requires, at least 1. Raises Refused if it is malformed or unspendable."""
    # Items that the lock itself has pushed and not yet consumed. Signatures must come from the unlocking script.
    pushed: list[bytes] = []
    signatures = 0
    for operation in operations(lock):
        if operation.opcode == DATA:
            pushed.append(operation.item)
            continue
        if not pushed or len(pushed[-1]) != ADDRESS_BYTES:
            raise Refused(
                "lock-unspendable",
                "script: each CHECK_SIG of a locking script must come after a DATA operation that pushes an address",
            )
        pushed.pop()
        if pushed:
            # A spend's signature covers this locking script, so the script cannot already contain that signature.
            raise Refused("lock-unspendable", "script: a locking script cannot contain the signature itself")
        signatures += 1
    if pushed or not 0 < signatures <= LOCK_SIGNATURES_MAX:
        summary = f"the locking script has {signatures} CHECK_SIG and {len(pushed)} items left unused"
        raise Refused(
            "lock-unspendable", f"script: {summary}; expected 1 to {LOCK_SIGNATURES_MAX} CHECK_SIG and no unused items"
        )
    return signatures
