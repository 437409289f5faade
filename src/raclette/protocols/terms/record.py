"""Term records, approvals and borders, with their encodings (TERM-1 to TERM-4).

A running network changes its validators by agreeing on the block at which the new set takes over. A *term* is the
period of one set, and a validator's voting weight is its number of *seats*. A change has three steps:

1. Someone proposes a `TermRecord`, which describes the next term.
2. A quorum of the old seats, a quorum of the new ones and every newcomer each sign an `Approval` of it.
3. The old set finalises a last block, the `Border`, whose header has the record's hash in `mix_hash`.

Operators can also impose a border without that agreement: a *reset*. This module checks only the form of the data; its
callers verify signatures and quorums. In the decoders, `decode_list(data, n)` and `expect(items, n)` demand n items,
and `as_bytes(item, n)` n bytes. TERM-n are rules of spec/terms.md.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import Any, ClassVar, NamedTuple, NoReturn

from raclette.chain.header import Header
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.rlp import Item, as_bytes, as_list, int_to_bytes
from raclette.primitives.signing import NODE_ID_BYTES, SIGNATURE_BYTES, Claim, Signer, digest_of
from raclette.protocols.committee import SEATS_MAX, VALIDATORS_MAX
from raclette.protocols.terms.renewals import Code, codes_in
from raclette.protocols.wire import expect, u64

# A record's `rules` is the version number of the consensus rules; genesis has 1. This is the highest known here.
RULES_KNOWN = 1
# TERM-3: the values of a header's `nonce` that mark a border and a *filler*. That is an empty block above a border,
# which some protocols need to finalise the border. A filler itself never becomes final.
BORDER, FILLER = b"\0\0border", b"\0\0filler"
# Seconds for which an approval counts, unless its signer chooses otherwise.
LIFETIME_S = 7 * 86_400
# TERM-20: a leader proposes a border only if its approvals stay valid for this many more seconds, since the voters'
# clocks may be ahead.
MARGIN_S = 20
# Limits on the parameters' JSON. Brackets are counted because a parser's maximum depth depends on the machine.
PARAMETERS_BYTES_MAX, BRACKETS_MAX = 4_096, 64
# The highest term number, and the highest value of `rules`.
TERMS_MAX = 2**32 - 1
# The size limit of encoded approvals. It fits the largest record, signed by two full sets with no common validator.
APPROVALS_BYTES_MAX = 48 * 1_024


def encode_parameters(parameters: Mapping[str, Any]) -> bytes:
    """Return the protocol parameters, without validators and weights, as JSON with sorted keys. Raises ConfigError."""

    def refuse(value: object) -> NoReturn:
        raise ConfigError(f"the parameter value {value} cannot be written as JSON; use a number, string or Boolean")

    others = {name: value for name, value in parameters.items() if name not in ("validators", "weights")}
    return json.dumps(others, sort_keys=True, separators=(",", ":"), default=refuse).encode()


def _check_settings(settings: bytes) -> None:
    """Raise ConfigError unless `settings` is within the size limits and in the exact form of `encode_parameters`."""
    if len(settings) > PARAMETERS_BYTES_MAX:
        raise ConfigError(f"{len(settings)} bytes of protocol parameters; accepted: at most {PARAMETERS_BYTES_MAX}")
    if settings.count(b"[") + settings.count(b"{") > BRACKETS_MAX:
        raise ConfigError(f"the protocol's parameters have more than {BRACKETS_MAX} lists and tables")
    try:
        # NaN and Infinity are not JSON: `int` rejects them.
        parameters = json.loads(settings, parse_constant=int)
    except ValueError:
        parameters = None
    if not isinstance(parameters, dict) or encode_parameters(parameters) != settings:
        raise ConfigError("the protocol's parameters are not a JSON object with sorted keys and without spaces")


@dataclass(frozen=True)
class TermRecord:
    """TERM-1: the validators, weights, parameters and rules of term `number`. Raises ConfigError if malformed.

    - `previous`: the id of the term before (`history.Term.id`), or zeros in term 0. Unlike a record's `hash`, that id
      also covers the chain and the block at which the term began, so approvals cannot be replayed elsewhere.
    - `validators` and `weights`: the node ids (public keys), and their seats in the same order.
    - `settings`: the consensus protocol's other parameters, from `encode_parameters`. Only that one spelling is valid.
    - `rules`: the version of the consensus rules. One above `RULES_KNOWN` is still well-formed.
    """

    number: int
    previous: bytes
    validators: tuple[bytes, ...]
    weights: tuple[int, ...]
    settings: bytes
    rules: int = 1

    def __post_init__(self) -> None:
        count = len(self.validators)
        if not 1 <= count <= VALIDATORS_MAX:
            raise ConfigError(f"{count} validators; accepted: 1 to {VALIDATORS_MAX}")
        if len(set(self.validators)) < count or any(len(node_id) != NODE_ID_BYTES for node_id in self.validators):
            raise ConfigError(f"a validator is listed twice, or its id does not have {NODE_ID_BYTES} bytes")
        # `VALIDATORS_MAX` also serves as the limit on one validator's weight.
        if len(self.weights) != count or not all(1 <= weight <= VALIDATORS_MAX for weight in self.weights):
            raise ConfigError(f"weights {list(self.weights)}; give each validator a weight from 1 to {VALIDATORS_MAX}")
        if sum(self.weights) > SEATS_MAX:
            raise ConfigError(f"the weights add up to {sum(self.weights)} seats (votes); accepted: at most {SEATS_MAX}")
        if not (0 <= self.number <= TERMS_MAX and 1 <= self.rules <= TERMS_MAX):
            raise ConfigError(
                f"this validator set has the number {self.number} and the rules version {self.rules}; "
                "the number must be 0 to 2^32 - 1, and the version must be 1 to 2^32 - 1"
            )
        if self.number:  # Term 0 takes its parameters from genesis, and its record is never sent.
            _check_settings(self.settings)

    @property
    def seats(self) -> dict[bytes, int]:
        """The weight of each validator, in their order."""
        return dict(zip(self.validators, self.weights, strict=True))

    @property
    def parameters(self) -> dict[str, Any]:
        """All protocol parameters, in the form of genesis' `config.protocol` without the name."""
        ids = ["0x" + node_id.hex() for node_id in self.validators]
        return {**json.loads(self.settings), "validators": ids, "weights": list(self.weights)}

    @cached_property
    def codes(self) -> tuple[Code, ...]:
        """The renewal codes in the parameter `renewal`, which later records repeat until the next renewal.

        A validator that has lost its stored votes stops signing, since it could contradict them. It resumes once an
        adopted record has the code that identifies its new database (see renewals.py).
        """
        return codes_in(str(json.loads(self.settings).get("renewal", "")))

    @cached_property
    def encoded(self) -> bytes:
        """The record as RLP."""
        seats = [[node_id, int_to_bytes(weight)] for node_id, weight in self.seats.items()]
        return rlp.encode([int_to_bytes(self.number), self.previous, seats, self.settings, int_to_bytes(self.rules)])

    @cached_property
    def hash(self) -> bytes:
        """The hash that approvals and the border name."""
        return digest_of("raclette/terms/record", self.encoded)

    @classmethod
    def decode(cls, data: bytes) -> TermRecord:
        """Invert `encoded`. Raises DecodeError."""
        number, previous, seat_items, settings, rules = rlp.decode_list(data, 5)
        if not u64(number):
            raise DecodeError("term-record", "term 0 has no record but genesis")
        seats = [expect(as_list(item), 2) for item in as_list(seat_items)]
        ids, weights = tuple(as_bytes(node_id) for node_id, _ in seats), tuple(u64(weight) for _, weight in seats)
        try:
            return cls(u64(number), as_bytes(previous, HASH_BYTES), ids, weights, as_bytes(settings), u64(rules))
        except ConfigError as error:
            raise DecodeError("term-record", str(error)) from None


# Cached: each approval, and each certificate of a border, repeats the record.
_read_record = lru_cache(maxsize=8)(TermRecord.decode)


class Approval(NamedTuple):
    """TERM-2: a node key's signature for a record. `issued` and `expires` are seconds since 1970."""

    signer: bytes
    issued: int
    expires: int
    signature: bytes

    @property
    def is_withdrawal(self) -> bool:
        """Whether it approves nothing, and cancels its signer's earlier approvals (TERM-19)."""
        return not self.expires

    def claim(self, record: TermRecord) -> Claim:
        """Return the signer, the signed digest and the signature, for the caller to verify."""
        digest = digest_of("raclette/terms/approval", record.hash, self.issued, self.expires)
        return Claim(self.signer, digest, self.signature)


@dataclass(frozen=True, slots=True)
class Approvals:
    """A record with approvals of distinct signers: a consensus message, and what a client submits."""

    kind: ClassVar[str] = "approvals"  # with `claims`, the interface of a consensus message

    record: TermRecord
    signed: tuple[Approval, ...]

    @property
    def signers(self) -> frozenset[bytes]:
        """The node ids that have signed, even if their approval has expired or is a withdrawal."""
        return frozenset(approval.signer for approval in self.signed)

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures to verify."""
        return tuple(approval.claim(self.record) for approval in self.signed)

    def unexpired(self, now_s: int) -> Approvals:
        """Return the approvals unexpired at `now_s` (TERM-12), perhaps none. Withdrawals are dropped too."""
        return Approvals(self.record, tuple(approval for approval in self.signed if now_s < approval.expires))

    def encode(self) -> bytes:
        """Encode record and approvals as RLP."""
        rows = [[one.signer, int_to_bytes(one.issued), int_to_bytes(one.expires), one.signature] for one in self.signed]
        return rlp.encode([self.record.encoded, rows])

    @classmethod
    def decode(cls, data: bytes) -> Approvals:
        """Invert `encode`. Raises DecodeError."""
        if len(data) > APPROVALS_BYTES_MAX:
            raise DecodeError("approvals-size", f"{len(data)} bytes, at most {APPROVALS_BYTES_MAX}")
        record, rows = rlp.decode_list(data, 2)
        approvals = cls(_read_record(as_bytes(record)), tuple(map(_read_approval, as_list(rows))))
        # `signers` is a set, so equal lengths mean that nobody has signed twice. Old and new validators may both sign.
        if not 0 < len(approvals.signers) == len(approvals.signed) <= 2 * VALIDATORS_MAX:
            raise DecodeError("approvals-count", f"expected 1 to {2 * VALIDATORS_MAX} approvals of distinct signers")
        return approvals


def _read_approval(item: Item) -> Approval:
    signer, issued, expires, signature = expect(as_list(item), 4)
    return Approval(as_bytes(signer, NODE_ID_BYTES), u64(issued), u64(expires), as_bytes(signature, SIGNATURE_BYTES))


def approve(record: TermRecord, signer: Signer, now_s: int, lifetime_s: int = LIFETIME_S) -> Approvals:
    """Sign an approval of `record` at `now_s` (seconds since 1970)."""
    unsigned = Approval(signer.public_key, issued=now_s, expires=now_s + lifetime_s, signature=b"")
    return Approvals(record, (unsigned._replace(signature=signer.sign(unsigned.claim(record).digest)),))


def withdraw(record: TermRecord, signer: Signer, now_s: int) -> Approvals:
    """Sign the withdrawal of all approvals before `now_s`. `record` must be one that the signer has approved."""
    # A withdrawal is an approval that expires at time 0, which this negative lifetime yields (TERM-19).
    return approve(record, signer, now_s, lifetime_s=-now_s)


class Border(NamedTuple):
    """TERM-4: all that a verifier needs to follow a change: a term's last header, and the next term's record.

    `certificate`, opaque here, holds the approvals and the old set's proof that the block is final.
    """

    header: Header
    record: TermRecord
    certificate: bytes = b""

    @property
    def is_reset(self) -> bool:
        """Whether operators have imposed this border, so that no signature proves it."""
        return not self.certificate

    def encode(self) -> bytes:
        """Encode the border as RLP."""
        return rlp.encode([self.header.encoded, self.record.encoded, self.certificate])

    @classmethod
    def decode(cls, data: bytes) -> Border:
        """Invert `encode`. Raises DecodeError."""
        header, record, certificate = map(as_bytes, rlp.decode_list(data, 3))
        return cls(Header.decode(header), TermRecord.decode(record), certificate)
