"""State hashing: equal for equivalent states, and the same in every process and on every machine.

States are equivalent if they differ only in

- the insertion order of dictionaries;
- absolute time: times are taken relative to the replica's clock;
- which replicas signed a certificate, as long as their number is the same.

An engine that depends on these could behave differently; only the first of several equivalent states is explored.

The model checker (`lab.explore`) uses these hashes to recognise states that it has visited. Here a *look* is the hash
function of one type, a *word* is text or bytes, and a *proof* is a certificate: many signatures over one digest.
"""

import gc
import pickle
from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from enum import Enum
from functools import partial
from hashlib import blake2b
from types import BuiltinFunctionType, CellType, FunctionType, MappingProxyType, MethodType
from typing import Any, TypeAlias

from raclette.lab.explore.copying import cannot_change, is_constant, is_frozen, is_opaque, refusal, slots_of
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.signing import SIGNATURE_BYTES, Claim, IdealSignatures

# Arbitrary hashes for None, False, True, values without state (such as code) and an object that was already visited;
# then the tags of a relative time and of a certificate.
_NONE, _NO, _YES, _CODE, _AGAIN, _AGE, _PROOF = (0x5EED0000 + number for number in range(7))
# Times in nanoseconds since 1970 are above this, and nothing else is.
TIMES_FROM = 1 << 60
# Shorter byte strings hold no certificate.
PROOF_BYTES = 2 * SIGNATURE_BYTES
_Look: TypeAlias = Callable[[Any], int]


class Signatures(IdealSignatures):
    """Simulated signatures whose table `signed` maps each signature to the digest that it signs."""

    __slots__ = ("signed",)

    def __init__(self, world_secret: bytes) -> None:
        super().__init__(world_secret)
        self.signed: dict[bytes, bytes] = {}

    def tag(self, author: bytes, digest: bytes) -> bytes:
        signature = super().tag(author, digest)
        self.signed[signature] = digest
        return signature


class Fingerprints:
    """Hasher of values signed with `signatures`. Values of the types in `still` count as constant."""

    def __init__(self, signatures: Signatures, still: Iterable[type] = ()) -> None:
        self._signed = signatures.signed
        self._words: dict[bytes | str, int] = {}
        # Hashes of immutable objects by id; each object is kept so that its id is not reused.
        self._known: dict[int, tuple[object, int]] = {}
        self._clock = 0
        # True inside an immutable object, whose bound methods do not contribute their owner's state.
        self._inside = False
        # Ids of the mutable objects already visited in the current value.
        self._met: set[int] = set()
        self._looks: dict[type, _Look] = {
            int: self._int,
            bool: lambda value: _YES if value else _NO,
            type(None): lambda _: _NONE,
            bytes: self.word,
            str: self.word,
            float: hash,
            dict: self._dict,
            list: self._list,
            deque: self._list,
            tuple: self._list,
            set: self._set,
            frozenset: self._set,
            Claim: lambda claim: self.word(claim.signature),  # a `Claim` is a signature with its author and digest
            MappingProxyType: self._dict,
            FunctionType: lambda value: (
                self._list(value.__closure__) if value.__closure__ and not self._inside else _CODE
            ),
            CellType: self._cell,
            partial: lambda value: self._list((value.func, value.args, value.keywords)),
            BuiltinFunctionType: lambda _: _CODE,
            defaultdict: lambda value: hash((self.look(value.default_factory), self._dict(value))),
            MethodType: lambda method: _CODE if self._inside else self.look(method.__self__),
            **dict.fromkeys(still, lambda _: _CODE),
        }

    def teach(self, kind: type, look: _Look) -> None:
        """Register the hash function of a type."""
        self._looks[kind] = look

    def of(self, value: Any, clock: int) -> int:
        """Hash a value, with times relative to `clock` (ns)."""
        self._clock = clock
        self._met.clear()
        return self.look(value)

    def look(self, value: Any) -> int:
        """Hash a part of the current value."""
        look = self._looks.get(type(value))
        return (look or self._learn(type(value)))(value)

    def word(self, value: bytes | str) -> int:
        """Hash text or bytes."""
        known = self._words.get(value)
        if known is None:
            proof = self._read_proof(value) if isinstance(value, bytes) and len(value) >= PROOF_BYTES else None
            data = value.encode() if isinstance(value, str) else value
            known = int.from_bytes(blake2b(data, digest_size=7).digest(), "big") if proof is None else proof
            self._words[value] = known
        return known

    # --- hash functions -------------------------------------------------------------------------------------------

    def _learn(self, kind: type) -> _Look:
        """Choose and register the hash function of a type that is met for the first time."""
        if issubclass(kind, Enum):
            look: _Look = lambda value: self.word(value.name)  # noqa: E731
        elif issubclass(kind, tuple):
            look = self._record()
        elif issubclass(kind, dict):
            look = self._dict
        elif issubclass(kind, int):
            look = self._int
        elif cannot_change(kind):
            look = self._object(kind, fixed=True)
        elif is_frozen(kind):
            look = self._frozen(kind)
        elif is_opaque(kind):
            look = self._opaque(kind)
        else:
            look = self._object(kind, fixed=False)
        self._looks[kind] = look
        return look

    def _frozen(self, kind: type) -> _Look:
        """Return the hash function of a frozen type whose objects may hold mutable ones."""
        constant, mutable = self._object(kind, fixed=True), self._object(kind, fixed=False)
        return lambda value: constant(value) if id(value) in self._known or is_constant(value) else mutable(value)

    def _opaque(self, kind: type) -> _Look:
        """Return the hash function of a type with state outside its attributes. It raises ConfigError."""
        attributes = self._object(kind, fixed=False)

        def look(value: Any) -> int:
            if self._inside:
                return attributes(value)
            if isinstance(value, list | deque):
                return hash((attributes(value), self._list(value)))
            if isinstance(value, set | frozenset):
                return hash((attributes(value), self._set(value)))
            try:
                return int.from_bytes(blake2b(pickle.dumps(value), digest_size=7).digest(), "big")
            except (TypeError, AttributeError, pickle.PicklingError) as error:
                raise refusal(kind) from error

        return look

    def _cell(self, cell: CellType) -> int:
        if id(cell) in self._met:
            return _AGAIN
        self._met.add(id(cell))
        return self._list(gc.get_referents(cell))

    def _int(self, value: int) -> int:
        return hash((_AGE, self._clock - value)) if value >= TIMES_FROM else value

    def _all(self, values: Iterable[Any]) -> list[int]:
        """Hash many values, with fast paths for integers and bytes; this is the hot loop."""
        words, looks, numbers = self._words, self._looks, list[int]()
        for value in values:
            kind = type(value)
            if kind is int and value < TIMES_FROM:
                numbers.append(value)
            elif kind is bytes and (known := words.get(value)) is not None:
                numbers.append(known)
            else:
                look = looks.get(kind)
                numbers.append((look or self._learn(kind))(value))
        return numbers

    def _list(self, value: Any) -> int:
        if len(value) > 1:
            proof = self._proof(value)
            if proof is not None:
                return proof
        return hash(tuple(self._all(value))) if value else 0

    def _record(self) -> _Look:
        """Return a hash function for one named tuple type, cached while its values are plain.

        The cache is given up at the first value that fails `_is_plain`.
        """
        known: dict[Any, int] | None = {}

        def look(value: Any) -> int:
            nonlocal known
            if known is not None and _is_plain(value):
                if value not in known:
                    known[value] = self._list(value)
                return known[value]
            known = None
            return self._list(value)

        return look

    def _set(self, value: Any) -> int:
        return hash(frozenset(map(self.look, value)))

    def _dict(self, value: Any) -> int:
        if not value:
            return 0
        return hash(frozenset(map(hash, zip(self._all(value), self._all(value.values()), strict=True))))

    def _object(self, kind: type, *, fixed: bool) -> _Look:
        """Return a function that hashes an object's attributes; once for each object if it is `fixed` (immutable)."""
        slots, name = slots_of(kind), self.word(kind.__qualname__)
        known, visited = self._known, self._met

        def parts(value: Any) -> int:
            attributes = getattr(value, "__dict__", None)
            hashes = [name]
            if attributes:
                # Ignore the cached properties of frozen objects.
                names = kind.__dataclass_fields__ if fixed and hasattr(kind, "__dataclass_fields__") else attributes
                hashes += self._all(
                    attributes.values() if names is attributes else [attributes[field] for field in names]
                )
            if slots:
                hashes += self._all([getattr(value, slot, None) for slot in slots])
            return hash(tuple(hashes))

        def look_once(value: Any) -> int:
            entry = known.get(id(value))
            if entry is None:
                known[id(value)] = (value, _AGAIN)  # breaks reference cycles
                before, self._inside = self._inside, True
                entry = known[id(value)] = (value, parts(value))
                self._inside = before
            return entry[1]

        def look(value: Any) -> int:
            if id(value) in visited:
                return _AGAIN
            visited.add(id(value))
            return parts(value)

        return look_once if fixed else look

    # --- certificates ---------------------------------------------------------------------------------------------

    def _proof(self, items: Any) -> int | None:
        """Hash a list of signatures over one digest by digest and count; return None for other lists."""
        digest = self._digest_in(items[0])
        if digest is None or any(self._digest_in(item) != digest for item in items):
            return None
        return hash((_PROOF, self.word(digest), len(items)))

    def _digest_in(self, item: Any) -> bytes | None:
        """Return the digest behind a signature, a `Claim` or a (signer, signature) pair; None for anything else."""
        if type(item) is bytes:
            return self._signed.get(item) if len(item) == SIGNATURE_BYTES else None
        if type(item) is Claim:
            return self._signed.get(item.signature)
        if type(item) in (tuple, list) and len(item) == 2 and type(item[1]) is bytes:
            return self._signed.get(item[1])
        return None

    def _read_proof(self, data: bytes) -> int | None:
        """Hash encoded data that may hold a quorum's signatures; return None if it cannot be parsed."""
        if len(data) % SIGNATURE_BYTES == 0 and data[:SIGNATURE_BYTES] in self._signed:
            digests = {self._signed.get(data[at : at + SIGNATURE_BYTES]) for at in range(0, len(data), SIGNATURE_BYTES)}
            if len(digests) == 1:
                return hash((_PROOF, self.word(digests.pop() or b""), len(data) // SIGNATURE_BYTES))
        try:
            items = rlp.decode(data)
        except DecodeError:
            return None
        return self._encoded(items) if isinstance(items, list) else None

    def _encoded(self, items: rlp.Item) -> int:
        """Hash decoded RLP. The item before concatenated signatures names their signers, and is left out."""
        if isinstance(items, bytes):
            return self.word(items)
        hashes: list[int] = []
        for item in items:
            is_signatures = (
                isinstance(item, bytes) and len(item) >= PROOF_BYTES and item[:SIGNATURE_BYTES] in self._signed
            )
            if is_signatures and hashes:
                hashes.pop()  # the signer bit field
            hashes.append(self._encoded(item))
        return hash(tuple(hashes))


def _is_plain(value: Iterable[Any]) -> bool:
    """Return whether all items are text, bytes or integers other than times, so that the hash never changes."""
    return all(type(item) in (bytes, str) or (type(item) is int and item < TIMES_FROM) for item in value)


__all__ = ["Fingerprints", "Signatures"]
