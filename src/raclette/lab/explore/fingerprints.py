"""State hashing: equal for equivalent states, and the same in every process and on every machine.

The model checker (`lab.explore`) skips a state whose hash it has seen before, so the more states share a hash, the
smaller its search. States are equivalent if they differ only in

- the insertion order of dictionaries;
- absolute time: times are taken relative to the replica's clock;
- which replicas signed a certificate, as long as their number is the same.

An engine that depends on these could behave differently; only the first of several equivalent states is explored.

`Fingerprints` walks an engine's objects without knowing the protocol, so it recognises values by their form. A time is
any huge integer. A *certificate* is a sequence of two or more signatures over one digest, as objects or inside encoded
bytes; `Signatures` tells which bytes are signatures. So [A's, B's] and [B's, C's] signatures of a digest hash alike.

Python's `hash` combines the parts. It is applied only to numbers and their containers, for which it is not randomised.
"""

import gc
import pickle
from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from enum import Enum
from functools import partial
from hashlib import blake2b
from types import BuiltinFunctionType, CellType, FunctionType, MappingProxyType, MethodType
from typing import Any

from raclette.lab.explore.copying import (
    is_constant,
    is_frozen,
    is_immutable_type,
    is_opaque,
    slots_of,
    unsupported_state_error,
)
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.signing import SIGNATURE_BYTES, Claim, IdealSignatures

# Arbitrary hashes for None, False, True, values without state (such as code) and an object that was already visited;
# then the tags of a relative time and of a certificate.
_NONE, _FALSE, _TRUE, _STATELESS, _VISITED, _RELATIVE_TIME, _CERTIFICATE = (0x5EED0000 + number for number in range(7))
# Times in nanoseconds since 1970 are above this, and nothing else is.
TIME_MIN_NS = 1 << 60
# Shorter byte strings hold no certificate.
CERTIFICATE_MIN_BYTES = 2 * SIGNATURE_BYTES
type _Hasher = Callable[[Any], int]


class Signatures(IdealSignatures):
    """Simulated signatures whose table `signed` maps each signature to the digest that it signs."""

    __slots__ = ("signed",)

    def __init__(self, world_secret: bytes) -> None:
        super().__init__(world_secret)
        self.signed: dict[bytes, bytes] = {}

    def tag(self, author: bytes, digest: bytes) -> bytes:
        """Return the author's signature of the digest, and record it in `signed`."""
        signature = super().tag(author, digest)
        self.signed[signature] = digest
        return signature


class Fingerprints:
    """Recursive hasher, with one hash function per type. `of` is the entry point.

    `signatures` must have made all signatures in the values. The contents of `stateless_types` are ignored.

    A mutable object contributes its contents at its first visit in a call of `of`, and `_VISITED` after that, which
    ends cycles. Built-in containers are hashed at every visit. An immutable object is hashed only once for all calls,
    so a time inside it stays relative to the clock of the first call.
    """

    def __init__(self, signatures: Signatures, stateless_types: Iterable[type] = ()) -> None:
        self._signed = signatures.signed
        self._string_hashes: dict[bytes | str, int] = {}  # cache of `hash_string`
        # Hashes of immutable objects by id; each object is kept so that its id is not reused.
        self._immutable_hashes: dict[int, tuple[object, int]] = {}
        self._clock = 0  # the argument of the running call of `of`
        # True while an immutable object is hashed. Its hash is cached, so the state that it reaches through closures
        # and bound methods, which may change, is left out.
        self._inside_immutable = False
        # Ids of the mutable objects already visited in the current value.
        self._visited_ids: set[int] = set()
        self._hashers: dict[type, _Hasher] = {
            int: self._hash_int,
            bool: lambda value: _TRUE if value else _FALSE,
            type(None): lambda _: _NONE,
            bytes: self.hash_string,
            str: self.hash_string,
            float: hash,
            dict: self._hash_dict,
            list: self._hash_sequence,
            deque: self._hash_sequence,
            tuple: self._hash_sequence,
            set: self._hash_set,
            frozenset: self._hash_set,
            # A `Claim` is a signature with its author and digest.
            Claim: lambda claim: self.hash_string(claim.signature),
            MappingProxyType: self._hash_dict,
            # A function's only state is its closure.
            FunctionType: lambda value: (
                self._hash_sequence(value.__closure__)
                if value.__closure__ and not self._inside_immutable
                else _STATELESS
            ),
            CellType: self._hash_cell,
            partial: lambda value: self._hash_sequence((value.func, value.args, value.keywords)),
            BuiltinFunctionType: lambda _: _STATELESS,
            defaultdict: lambda value: hash((self.hash_part(value.default_factory), self._hash_dict(value))),
            MethodType: lambda method: _STATELESS if self._inside_immutable else self.hash_part(method.__self__),
            **dict.fromkeys(stateless_types, lambda _: _STATELESS),
        }

    def register_hasher(self, kind: type, hasher: _Hasher) -> None:
        """Register the hash function of a type."""
        self._hashers[kind] = hasher

    def of(self, value: Any, clock: int) -> int:
        """Hash a value, with times relative to `clock` (ns)."""
        self._clock = clock
        self._visited_ids.clear()
        return self.hash_part(value)

    def hash_part(self, value: Any) -> int:
        """Hash a part of the value that `of` is hashing. Registered hash functions call this to recurse."""
        hasher = self._hashers.get(type(value))
        return (hasher or self._choose_hasher(type(value)))(value)

    def hash_string(self, value: bytes | str) -> int:
        """Hash text or bytes, without Python's `hash`, which differs between processes for these types."""
        cached = self._string_hashes.get(value)
        if cached is None:
            if isinstance(value, bytes) and len(value) >= CERTIFICATE_MIN_BYTES:
                cached = self._hash_by_structure(value)
            if cached is None:
                data = value.encode() if isinstance(value, str) else value
                cached = int.from_bytes(blake2b(data, digest_size=7).digest(), "big")
            self._string_hashes[value] = cached
        return cached

    # --- hash functions -------------------------------------------------------------------------------------------

    def _choose_hasher(self, kind: type) -> _Hasher:
        """Choose and register the hash function of a type that is met for the first time."""
        if issubclass(kind, Enum):
            hasher: _Hasher = lambda value: self.hash_string(value.name)  # noqa: E731
        elif issubclass(kind, tuple):
            hasher = self._named_tuple_hasher()
        elif issubclass(kind, dict):
            hasher = self._hash_dict
        elif issubclass(kind, int):
            hasher = self._hash_int
        elif is_immutable_type(kind):  # trusted to hold nothing that changes
            hasher = self._object_hasher(kind, immutable=True)
        elif is_frozen(kind):  # a frozen dataclass or pydantic model
            hasher = self._frozen_hasher(kind)
        elif is_opaque(kind):  # written in C, or a subclass of such a type
            hasher = self._opaque_hasher(kind)
        else:
            hasher = self._object_hasher(kind, immutable=False)
        self._hashers[kind] = hasher
        return hasher

    def _frozen_hasher(self, kind: type) -> _Hasher:
        """Return the hash function of a frozen type whose objects may hold mutable ones."""
        hash_immutable = self._object_hasher(kind, immutable=True)
        hash_mutable = self._object_hasher(kind, immutable=False)
        # `is_constant` tests whether everything that the value holds is immutable too.
        return lambda value: (
            hash_immutable(value) if id(value) in self._immutable_hashes or is_constant(value) else hash_mutable(value)
        )

    def _opaque_hasher(self, kind: type) -> _Hasher:
        """Return the hash function of a type with state outside its attributes.

        That function raises ConfigError for a value that is not a collection and cannot be pickled.
        """
        hash_attributes = self._object_hasher(kind, immutable=False)

        def hasher(value: Any) -> int:
            if self._inside_immutable:
                return hash_attributes(value)
            if isinstance(value, list | deque):
                return hash((hash_attributes(value), self._hash_sequence(value)))
            if isinstance(value, set | frozenset):
                return hash((hash_attributes(value), self._hash_set(value)))
            try:
                return int.from_bytes(blake2b(pickle.dumps(value), digest_size=7).digest(), "big")
            except (TypeError, AttributeError, pickle.PicklingError) as error:
                raise unsupported_state_error(kind) from error

        return hasher

    def _hash_cell(self, cell: CellType) -> int:
        """Hash a variable of a closure."""
        if id(cell) in self._visited_ids:
            return _VISITED
        self._visited_ids.add(id(cell))
        return self._hash_sequence(gc.get_referents(cell))  # unlike `cell_contents`, this allows an empty cell

    def _hash_int(self, value: int) -> int:
        return hash((_RELATIVE_TIME, self._clock - value)) if value >= TIME_MIN_NS else value

    def _hash_each(self, values: Iterable[Any]) -> list[int]:
        """Hash many values, with fast paths for integers and bytes; this is the hot loop."""
        string_hashes, hashers = self._string_hashes, self._hashers
        hashes = list[int]()
        for value in values:
            kind = type(value)
            if kind is int and value < TIME_MIN_NS:
                hashes.append(value)
            elif kind is bytes and (cached := string_hashes.get(value)) is not None:
                hashes.append(cached)
            else:
                hasher = hashers.get(kind)
                hashes.append((hasher or self._choose_hasher(kind))(value))
        return hashes

    def _hash_sequence(self, value: Any) -> int:
        if len(value) > 1:
            certificate_hash = self._hash_certificate(value)
            if certificate_hash is not None:
                return certificate_hash
        return hash(tuple(self._hash_each(value))) if value else 0

    def _named_tuple_hasher(self) -> _Hasher:
        """Return a hash function for one named tuple type, cached while its values are plain.

        The cache is keyed by value. At the first value that fails `_is_plain`, it becomes None for good, which saves
        that test on the type's later values.
        """
        cached: dict[Any, int] | None = {}

        def hasher(value: Any) -> int:
            nonlocal cached
            if cached is not None and _is_plain(value):
                if value not in cached:
                    cached[value] = self._hash_sequence(value)
                return cached[value]
            cached = None
            return self._hash_sequence(value)

        return hasher

    def _hash_set(self, value: Any) -> int:
        return hash(frozenset(map(self.hash_part, value)))

    def _hash_dict(self, value: Any) -> int:
        if not value:
            return 0
        key_and_value_hashes = zip(self._hash_each(value), self._hash_each(value.values()), strict=True)
        return hash(frozenset(map(hash, key_and_value_hashes)))

    def _object_hasher(self, kind: type, *, immutable: bool) -> _Hasher:
        """Return a function that hashes an object's attributes; only once for each object if it is `immutable`."""
        slots, type_hash = slots_of(kind), self.hash_string(kind.__qualname__)
        cached, visited = self._immutable_hashes, self._visited_ids

        def hash_attributes(value: Any) -> int:
            attributes = getattr(value, "__dict__", None)
            hashes = [type_hash]
            if attributes:
                # Of an immutable dataclass take only the fields, since its `__dict__` also holds cached properties.
                if immutable and hasattr(kind, "__dataclass_fields__"):
                    hashes += self._hash_each([attributes[field] for field in kind.__dataclass_fields__])
                else:
                    hashes += self._hash_each(attributes.values())  # in order of first assignment, without names
            if slots:
                hashes += self._hash_each([getattr(value, slot, None) for slot in slots])
            return hash(tuple(hashes))

        def cached_hasher(value: Any) -> int:
            entry = cached.get(id(value))
            if entry is None:
                cached[id(value)] = (value, _VISITED)  # breaks reference cycles
                was_inside = self._inside_immutable
                self._inside_immutable = True
                entry = cached[id(value)] = (value, hash_attributes(value))
                self._inside_immutable = was_inside
            return entry[1]  # the hash

        def hasher(value: Any) -> int:
            if id(value) in visited:
                return _VISITED
            visited.add(id(value))
            return hash_attributes(value)

        return cached_hasher if immutable else hasher

    # --- certificates ---------------------------------------------------------------------------------------------

    def _hash_certificate(self, items: Any) -> int | None:
        """Hash a list of signatures over one digest by digest and count; return None for other lists."""
        digest = self._digest_in(items[0])
        if digest is None or any(self._digest_in(item) != digest for item in items):
            return None
        return hash((_CERTIFICATE, self.hash_string(digest), len(items)))

    def _digest_in(self, item: Any) -> bytes | None:
        """Return the digest behind a signature, a `Claim` or a (signer, signature) pair; None for anything else."""
        if type(item) is bytes:
            return self._signed.get(item) if len(item) == SIGNATURE_BYTES else None
        if type(item) is Claim:
            return self._signed.get(item.signature)
        if type(item) in (tuple, list) and len(item) == 2 and type(item[1]) is bytes:
            return self._signed.get(item[1])
        return None

    def _hash_by_structure(self, data: bytes) -> int | None:
        """Hash concatenated signatures of one digest, or any RLP list, which may contain some; else return None."""
        if len(data) % SIGNATURE_BYTES == 0 and data[:SIGNATURE_BYTES] in self._signed:
            digests = {self._signed.get(data[at : at + SIGNATURE_BYTES]) for at in range(0, len(data), SIGNATURE_BYTES)}
            if len(digests) == 1:
                return hash((_CERTIFICATE, self.hash_string(digests.pop() or b""), len(data) // SIGNATURE_BYTES))
        try:
            items = rlp.decode(data)
        except DecodeError:
            return None
        return self._hash_rlp(items) if isinstance(items, list) else None

    def _hash_rlp(self, items: rlp.Item) -> int:
        """Hash decoded RLP (nested lists of bytes) without the signers of its certificates.

        It assumes the layout [..., bit field of signers, concatenated signatures, ...], and drops any item that
        precedes the signatures.
        """
        if isinstance(items, bytes):
            return self.hash_string(items)
        hashes: list[int] = []
        for item in items:
            is_signatures = (
                isinstance(item, bytes)
                and len(item) >= CERTIFICATE_MIN_BYTES
                and item[:SIGNATURE_BYTES] in self._signed
            )
            if is_signatures and hashes:
                hashes.pop()  # the signer bit field
            hashes.append(self._hash_rlp(item))
        return hash(tuple(hashes))


def _is_plain(value: Iterable[Any]) -> bool:
    """Return whether all items are text, bytes or integers other than times, so that the hash never changes."""
    return all(type(item) in (bytes, str) or (type(item) is int and item < TIME_MIN_NS) for item in value)


__all__ = ["Fingerprints", "Signatures"]
