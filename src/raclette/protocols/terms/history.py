"""The terms of a chain, and the verification of certificates across them. Everything here is pure and thread-safe.

A *certificate* proves a block final by validators' signatures. Validators change, so a verifier must first learn who
they were at that height. Each set therefore certifies its successor, and `Terms` follows these proofs from genesis.
For example, if block 100 is the first border, term 0 has the blocks up to 100. Term 1 has 100 as its *base*, and
certifies the blocks from 101 on.

- A *term* is the period of one validator set. Its *record* lists the validators, their *seats* (voting weights), the
  parameters, and the version of the *rules* that nodes must implement (here at most RULES_KNOWN).
- A term ends with a *border*: a block whose `nonce` is BORDER and whose `mix_hash` is the next record's hash. Its
  certificate includes the validators' signed *approvals* of that record.
- A *filler* is an empty block above a border, whose `nonce` is FILLER and whose `mix_hash` is the border's hash.
  It serves protocols that decide a block through later ones, but never becomes final itself.
- A *reset* is a border that operators impose without a certificate.
- A *label* is a prefix that names the term of a certificate or message. `inner` is the consensus protocol's own data,
  without a label or approvals.

A `Claim` is a signature that must still be verified. TERM-n are rules of spec/terms.md.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from struct import Struct
from typing import Any, NamedTuple, cast

from raclette.chain.genesis import Genesis
from raclette.chain.header import ZERO_ADDRESS, Header
from raclette.chain.reads import ChainReads
from raclette.engine.contract import ChainView, Engine, EngineSetup
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError, DecodeError, InvalidCertificate, NotYet, StoreDamaged
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.rlp import as_bytes
from raclette.primitives.signing import Claim, IdealSignatures, Verifier, digest_of
from raclette.primitives.text import STEERING
from raclette.protocols import Protocol, find_protocol
from raclette.protocols.committee import Committee, CommitteeParameters, with_even_turns
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.terms.frame import TermFrame
from raclette.protocols.terms.record import (
    BORDER,
    FILLER,
    RULES_KNOWN,
    Approvals,
    Border,
    TermRecord,
    encode_parameters,
)
from raclette.version import VERSION

# TERM-6: a label has the byte `LABELLED`, the term's number, the height of its base, and its domain. An unlabelled RLP
# list begins with a higher byte. (`Term` defines base and domain.)
LABELLED = b"\x01"
LABEL = Struct(">cIQQ")


class LaterTerm(NotYet):
    """A certificate of a term that has not begun here, or that this release cannot follow."""


class BorderProof(NamedTuple):
    """TERM-30: the content of a border's certificate. `inner` certifies `witness`: the border or a filler above it."""

    approvals: Approvals
    witness: Header
    inner: bytes


@dataclass(frozen=True, eq=False)
class Term:
    """The period of one validator set. It begins above `base`: the genesis block, or the block of `border`."""

    protocol: Protocol
    record: TermRecord
    base: Header
    # TERM-5: the chain id in everything that the term's validators sign. Each term has its own, so that no signature
    # is valid in two terms.
    domain: int
    border: Border | None = None  # the border that began this term; None for term 0

    @cached_property
    def number(self) -> int:
        """The term's number; 0 for the validators of genesis."""
        return self.record.number

    @cached_property
    def id(self) -> bytes:
        """The hash that the next record names as `previous`."""
        return digest_of("raclette/terms/id", self.domain, self.base.hash, self.record.hash if self.number else b"")

    @cached_property
    def label(self) -> bytes:
        """The prefix of the term's messages, certificates and evidence (TERM-6)."""
        return LABEL.pack(LABELLED, self.number, self.base.number, self.domain)

    @cached_property
    def committee(self) -> Committee:
        """The validators with their seats and quorum."""
        return self.committee_of(self.record)

    def committee_of(self, record: TermRecord) -> Committee:
        """Return the seats and quorum of any record under this protocol."""
        # The protocol's parameter class says whether faults may be Byzantine (`bears_liars`), and may set the quorum.
        model = self.protocol.parameters
        make_committee = partial(Committee, record.validators, self.domain, record.weights, lies=model.bears_liars)
        try:
            return make_committee(faults_and_quorum=model.faults_and_quorum)
        except ConfigError:
            # Use the default quorum. Any peer can send a record of a size for which the protocol's formula fails;
            # `check_parameters` refuses that record.
            return make_committee()

    @cached_property
    def problem(self) -> str:
        """Why this release cannot follow the term, and what to install; empty if it can (TERM-40)."""
        if not self.number:
            return ""
        install = f"install a newer release than {VERSION} and restart the node"
        if self.record.rules > RULES_KNOWN:
            known = f"this release knows only versions up to {RULES_KNOWN}"
            return f"term {self.number} uses version {self.record.rules} of the rules, but {known}: {install}"
        try:
            # Creating the engine validates the parameters.
            self.judge  # noqa: B018
        except ConfigError as error:
            return f"term {self.number} has parameters that this release cannot use ({error}): {install}"
        return ""

    @cached_property
    def judge(self) -> Engine:
        """An engine for this term that gets no events, and only decodes and checks.

        Raises ConfigError for unusable parameters.
        """
        # The cast is needed because `_BaseOnlyChain` has only part of `ChainView`.
        chain = cast(ChainView, _BaseOnlyChain(self.domain, genesis=self.base, head=self.base, finalized=self.base))
        # The engine is inactive (`False`) and has no stored records (`{}`), so a dummy key and beneficiary suffice.
        signer = IdealSignatures(b"").signer(b"")
        # `TermFrame` gives the engine the header rules for borders and fillers.
        setup = EngineSetup(self.record.parameters, chain, signer, ZERO_ADDRESS, {}, False, TermFrame(self.base))
        return self.protocol.make(setup)

    # --- the next term ----------------------------------------------------------------------------------------------

    def successor(
        self,
        seats: Mapping[bytes, int] | None = None,
        parameters: Mapping[str, Any] | None = None,
        rules: int | None = None,
    ) -> TermRecord:
        """Return the next record, with these `seats` by node id, changed `parameters` and `rules`. None keeps ours.

        Raises ConfigError if it is malformed, or has known rules and parameters that the protocol refuses.
        """
        seats = self.record.seats if seats is None else seats
        settings = self.settings_for(seats, parameters)
        rules = self.record.rules if rules is None else rules
        record = TermRecord(self.number + 1, self.id, tuple(seats), tuple(seats.values()), settings, rules)
        self.check_parameters(record)
        return record

    def settings_for(self, seats: Mapping[bytes, int], parameters: Mapping[str, Any] | None = None) -> bytes:
        """Return the encoded parameters of a next term with these `seats` and changed `parameters` (TERM-9)."""
        merged = {**self.record.parameters, **(parameters or {}), "weights": list(seats.values())}
        # With a weight above 1, `with_even_turns` by default spreads a validator's turns as leader over the rotation.
        return encode_parameters(with_even_turns(merged))

    def reset_at(self, header: Header, seats: Mapping[bytes, int]) -> Border:
        """Return the reset to these `seats` above `header`. Raises ConfigError.

        Its record lists the validators in the order of their ids. Its rules are capped at `RULES_KNOWN`, so a reset
        also recovers a chain that has approved an unknown version of the rules by mistake.
        """
        return Border(header, self.successor(dict(sorted(seats.items())), rules=min(self.record.rules, RULES_KNOWN)))

    def check_parameters(self, record: TermRecord) -> None:
        """Raise ConfigError if the protocol refuses the record's parameters (TERM-13).

        Under a newer version of the rules, this release can only demand that new values are fit to be shown.
        """
        current = self.record.parameters
        for name, value in record.parameters.items():
            if current.get(name) != value and not _is_plain([name, value], is_judged=record.rules <= RULES_KNOWN):
                raise ConfigError(
                    f"the parameter {name[:40]!a} has a control character, or a number beyond 64 bits; remove that"
                )
        if record.rules <= RULES_KNOWN:
            # Creating an engine for the record validates its parameters.
            Term(self.protocol, record, self.base, self.domain).judge  # noqa: B018

    def precedes(self, record: TermRecord) -> bool:
        """Return whether the record is for the term after this one (TERM-10)."""
        return record.number == self.number + 1 and record.previous == self.id

    def newcomers(self, record: TermRecord) -> tuple[bytes, ...]:
        """Return the record's validators that are not validators in this term."""
        # `committee.numbers` maps each validator's node id to its index.
        return tuple(node_id for node_id in record.validators if node_id not in self.committee.numbers)

    def renewed(self, record: TermRecord) -> tuple[bytes, ...]:
        """Return the validators for which the record adds a renewal code (TERM-55).

        A node that has lost its stored votes stops signing, and shows a *renewal code* that identifies its database. It
        signs again once a record has that code (see renewals.py).
        """
        new_codes = set(record.codes).difference(self.record.codes)
        return tuple(node_id for node_id in record.validators if any(code.names(node_id) for code in new_codes))

    def shortfall(self, record: TermRecord, signers: Collection[bytes]) -> str:
        """Return why the approvals of the node ids `signers` do not suffice for the record, or "" if they do.

        TERM-11 requires a quorum of the current validators, every newcomer, and a quorum of the proposed validators.
        """
        return (
            self._lacks_old_quorum(signers)
            or self._lacks_newcomer(record, signers)
            or self._lacks_new_quorum(record, signers)
        )

    def _lacks_old_quorum(self, signers: Collection[bytes]) -> str:
        return _lacks_quorum(self.committee, signers, "current")

    def _lacks_new_quorum(self, record: TermRecord, signers: Collection[bytes]) -> str:
        return _lacks_quorum(self.committee_of(record), signers, "proposed")

    def _lacks_newcomer(self, record: TermRecord, signers: Collection[bytes]) -> str:
        absent = ", ".join("0x" + node_id.hex() for node_id in self.newcomers(record) if node_id not in signers)
        when = "once it runs with active = true, has caught up, and has not lost its voting record"
        return f"no approval of {absent}: a new validator's node approves {when}" if absent else ""

    def following(self, border: Border) -> Term:
        """Return the term after `border`, which the caller has verified."""
        digest = digest_of("raclette/terms/domain", border.record.hash, border.header.hash)
        # The new domain is the digest's first 64 bits, with the highest bit set. No genesis chain id is that large.
        return Term(self.protocol, border.record, border.header, int.from_bytes(digest[:8], "big") | 1 << 63, border)

    # --- certificates -----------------------------------------------------------------------------------------------

    def labelled(self, inner: bytes) -> bytes:
        """Prefix a certificate or evidence of misbehaviour with the label, unless it is empty or this is term 0."""
        return self.label + inner if self.number and inner else inner

    def border_of(self, header: Header, proof: BorderProof) -> Border:
        """Return the border with `proof` encoded as its certificate, which `read_border` decodes."""
        witness = b"" if proof.witness.hash == header.hash else proof.witness.encoded
        content = rlp.encode([proof.approvals.encode(), witness, proof.inner])
        return Border(header, proof.approvals.record, self.label + content)  # labelled even in term 0

    def claims(self, header: Header, certificate: bytes, engine: Engine | None = None) -> tuple[Claim, ...]:
        """Return the signatures to verify for a block of this term to be final. Raises InvalidCertificate.

        `engine` decodes the protocol's own certificate; the default is `judge`.
        """
        reject_filler(header)
        judge = self.judge if engine is None else engine
        if header.nonce != BORDER:
            return judge.check_certificate(header, unlabelled(certificate) if self.number else certificate)
        proof = read_border(header, certificate)
        self._check_approved(header, proof.approvals)
        return (*judge.check_certificate(proof.witness, proof.inner), *proof.approvals.claims())

    def _check_approved(self, header: Header, approvals: Approvals) -> None:
        """Check that the border names a record for the next term, with enough approvals (TERM-30)."""
        record = approvals.record
        if header.mix_hash != record.hash or not self.precedes(record):
            raise InvalidCertificate("certificate-record", f"block {header.number} names another record")
        if shortfall := self.shortfall(record, approvals.signers):
            raise InvalidCertificate("certificate-approvals", shortfall)


class _BaseOnlyChain(NamedTuple):
    """The chain of a term's judge: only the block that it starts from."""

    chain_id: int
    genesis: Header
    head: Header
    finalized: Header

    def header(self, block_hash: bytes) -> Header | None:
        return self.genesis if block_hash == self.genesis.hash else None

    def block(self, block_hash: bytes) -> None:
        return None

    def canonical(self, number: int) -> Header | None:
        return self.genesis if number == self.genesis.number else None

    def certificate(self, block_hash: bytes) -> bytes:
        return b""


def _is_plain(value: Any, *, is_judged: bool) -> bool:
    """Return whether JSON data has only text that can be shown and, unless the protocol judges them, small integers."""
    if isinstance(value, dict | list):
        parts = [*value, *value.values()] if isinstance(value, dict) else value
        return all(_is_plain(part, is_judged=is_judged) for part in parts)
    if isinstance(value, str):
        return not STEERING.search(value)
    return is_judged or not isinstance(value, int) or abs(value) < 2**63


def seats_of(committee: Committee, signers: Collection[bytes]) -> int:
    """Return the seats that these nodes hold in the committee."""
    return committee.weigh([number for node_id, number in committee.numbers.items() if node_id in signers])


def _lacks_quorum(committee: Committee, signers: Collection[bytes], which: str) -> str:
    seats = seats_of(committee, signers)
    if seats >= committee.quorum:
        return ""
    return f"{seats} of the {committee.seats} seats of the {which} validators have approved; {committee.quorum} must"


def reject_filler(header: Header) -> None:
    """Raise InvalidCertificate for a filler, which no certificate makes final (TERM-31)."""
    if header.nonce == FILLER:
        raise InvalidCertificate("certificate-filler", f"block {header.number} lies above its term's last block")


def unlabelled(data: bytes) -> bytes:
    """Return a certificate or evidence without its label, if it has one."""
    return data[LABEL.size :] if data.startswith(LABELLED) else data


def label_of(data: bytes) -> tuple[int, int]:
    """Return (term number, base height) from the label at the start of `data`, or (0, 0) if it has no label."""
    if not data.startswith(LABELLED) or len(data) < LABEL.size:
        return 0, 0
    _, number, base, _ = LABEL.unpack_from(data)
    return number, base


def read_border(header: Header, certificate: bytes) -> BorderProof:
    """Decode a border's certificate. Raises InvalidCertificate."""
    try:
        approvals, filler, inner = map(as_bytes, rlp.decode_list(certificate[LABEL.size :], 3))
        proof = BorderProof(Approvals.decode(approvals), Header.decode(filler) if filler else header, inner)
    except DecodeError as error:
        raise InvalidCertificate("certificate-border", f"{error.reason}: {error.detail}") from error
    # The item `filler` is empty if the protocol certified the border itself.
    if filler and (proof.witness.nonce, proof.witness.mix_hash) != (FILLER, header.hash):
        raise InvalidCertificate("certificate-border", f"it is for another block than {header.number}")
    return proof


@dataclass(frozen=True, slots=True)
class Terms:
    """The terms of a chain from genesis on. `all[n]` is term n; term 0 is always there."""

    all: tuple[Term, ...]

    @classmethod
    def first(cls, protocol: Protocol, parameters: Mapping[str, Any], chain_id: int, header: Header) -> Terms:
        """Return term 0 of the chain that begins with `header`. Raises ConfigError."""
        parsed = parse_parameters(protocol.parameters, parameters)
        if not isinstance(parsed, CommitteeParameters):
            raise ConfigError(f"protocol {protocol.name} has no terms (validator sets): its genesis lists none")
        weights = tuple(parsed.weights) or (1,) * parsed.voters  # by default, one seat for each validator
        record = TermRecord(0, ZERO_HASH, parsed.node_ids, weights, encode_parameters(parameters))
        return cls((Term(protocol, record, header, chain_id),))

    @classmethod
    def of_genesis(cls, genesis: Genesis, header: Header) -> Terms:
        """Return term 0; `header` is the genesis block's. Raises ConfigError."""
        return cls.first(find_protocol(genesis.protocol), genesis.protocol_parameters, genesis.chain_id, header)

    @property
    def current(self) -> Term:
        """The last term."""
        return self.all[-1]

    @property
    def borders(self) -> tuple[Border, ...]:
        """All borders, oldest first."""
        return tuple(term.border for term in self.all if term.border is not None)

    def at(self, height: int) -> Term:
        """Return the term of the block at `height`; a border belongs to the term that it ends (TERM-32)."""
        if height > self.all[-1].base.number:
            return self.all[-1]
        # Find the last term whose base is below `height`. The genesis block belongs to term 0.
        return self.all[max(0, bisect_left(self.all, height, key=lambda term: term.base.number) - 1)]

    def extended(self, border: Border) -> Terms:
        """Return the terms with one more, without verifying its border."""
        return Terms((*self.all, self.current.following(border)))

    def term_of(self, header: Header, certificate: bytes) -> Term:
        """Return the term of the block's height, which the certificate must name (TERM-32).

        Raises InvalidCertificate, LaterTerm.
        """
        term, (claimed, _) = self.at(header.number), label_of(certificate)  # `claimed` is a term's number
        # Our last term may have ended at a border that we have not seen, so a higher number is no fault.
        if term is self.current and (claimed > term.number or term.problem):
            raise LaterTerm("not-yet", term.problem or f"term {claimed} has not begun here; the last is {term.number}")
        # Term 0's certificates must have no label, except that of its border. All others must have their term's.
        forbids_label = not term.number and header.nonce != BORDER
        if certificate.startswith(LABELLED) if forbids_label else not certificate.startswith(term.label):
            # Honest nodes have different histories if only one of them has followed a reset. That may be the cause if
            # the label names this term or a later one, or if our term began with a reset. Report a conflict then, which
            # does not count against the peer.
            may_be_reset = claimed >= max(term.number, 1) or (term.border is not None and term.border.is_reset)
            detail = f"block {header.number} belongs to term {term.number}, its certificate to another ({claimed})"
            raise InvalidCertificate("conflicts-with-final" if may_be_reset else "certificate-term", detail)
        return term

    def claims(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the signatures that make the block final. Raises InvalidCertificate, LaterTerm."""
        return self.term_of(header, certificate).claims(header, certificate)

    def verify(self, header: Header, certificate: bytes, verifier: Verifier) -> None:
        """Check that the certificate makes the block final. Raises InvalidCertificate."""
        try:
            claims = self.claims(header, certificate)
        except LaterTerm as error:
            raise InvalidCertificate("certificate-term", error.detail) from None
        for claim in claims:
            if not verifier.holds(claim):
                raise InvalidCertificate("bad-signature", f"of {claim.author.hex()[:16]} for block {header.number}")

    def verified(self, borders: Iterable[Border], verifier: Verifier, resets: Collection[Border] = ()) -> Terms:
        """Return the terms after these further borders (TERM-33). Raises InvalidCertificate.

        A reset is accepted only if it is among the trusted `resets`.
        """
        terms = self
        for border in borders:
            header, record, term = border.header, border.record, terms.current
            # A border must lie above its term's base. A reset may also be at the base itself, ending a term without
            # blocks: `is_reset` counts as 1 in the sum.
            if not term.precedes(record) or header.number + border.is_reset <= term.base.number:
                raise InvalidCertificate("border-order", f"term {record.number} does not follow term {term.number}")
            if border.is_reset:
                if border not in resets:
                    began = f"term {record.number} began with a reset at block {header.number}"
                    raise InvalidCertificate("border-reset", f"{began}, which only the operators' reset file proves")
            elif (header.nonce, header.mix_hash) != (BORDER, record.hash):
                raise InvalidCertificate("border-record", f"block {header.number} does not name term {record.number}")
            else:
                terms.verify(header, border.certificate, verifier)
            terms = terms.extended(border)
        return terms

    def restored(self, chain: ChainView, resets: Collection[Border]) -> Terms:
        """Rebuild the terms up to the chain's last final block after a restart (TERM-25). Raises StoreDamaged.

        `self` has only term 0. Certified borders come from the chain's own certificates, which are not verified again.
        Resets have no certificate, so the caller supplies them; those whose block is not final here are ignored.
        """
        last_certified = list(_last_certified(chain))
        borders = [reset for reset in resets if _is_final(chain, reset.header)]
        terms = self
        try:
            for header, certificate in last_certified:
                if header.nonce == BORDER:
                    borders.append(Border(header, read_border(header, certificate).approvals.record, certificate))
        except InvalidCertificate as error:
            raise StoreDamaged(f"table certificates: a border's certificate is unreadable: {error}") from error
        # If a certified border and a reset begin the same term, the certified one sorts first and wins.
        for border in sorted(borders, key=lambda border: (border.record.number, border.is_reset)):
            if terms.current.precedes(border.record):
                terms = terms.extended(border)
        # A label that differs from that of the rebuilt term shows that a border or reset is missing.
        for header, certificate in reversed(last_certified):
            if certificate.startswith(LABELLED) and not certificate.startswith(terms.at(header.number).label):
                term, height = label_of(certificate)
                raise StoreDamaged(f"the border or reset at block {height}, after which term {term} began, is missing")
        return terms


def _is_final(chain: ChainView, header: Header) -> bool:
    canonical = chain.canonical(header.number) if header.number <= chain.finalized.number else None
    return canonical is not None and canonical.hash == header.hash


def _unpruned_header_below(chain: ChainView, number: int) -> Header | None:
    """Return the highest header below `number` that pruning has kept; None if the chain cannot tell.

    A reset's block may have neither a certificate nor a stored parent. This finds the previous term's base then.
    """
    return chain.kept_below(number) if isinstance(chain, ChainReads) else None


def _last_certified(chain: ChainView) -> Iterator[tuple[Header, bytes]]:
    """Yield each term's last certified final block, newest first, with its certificate.

    The certificate's label names the term's base, so the search jumps from there to the previous term.
    """
    header: Header | None = chain.finalized
    while header is not None and header.number > chain.genesis.number:
        certificate = chain.certificate(header.hash)
        # Not every final block has a certificate. A border must, so one without is yielded, and `restored` raises.
        if not certificate and header.nonce != BORDER:
            header = chain.header(header.parent_hash) or _unpruned_header_below(chain, header.number)
            continue
        yield header, certificate
        term_number, base_height = label_of(certificate)
        # Stop at term 0, or at a damaged label that would not lead downwards.
        header = chain.canonical(base_height) if term_number and base_height < header.number else None


def verify_header(
    genesis: Genesis,
    genesis_header: Header,
    borders: Sequence[Border],
    header: Header,
    certificate: bytes,
    verifier: Verifier,
    resets: Collection[Border] = (),
) -> Term:
    """Verify the borders from genesis on, then that `header` is final; return its term (TERM-33).

    Raises InvalidCertificate; ConfigError if the protocol has no terms.
    """
    terms = Terms.of_genesis(genesis, genesis_header).verified(borders, verifier, resets)
    terms.verify(header, certificate, verifier)
    return terms.at(header.number)
