"""Checker `certificates`: an honest node stores a valid certificate for each block that it finalises.

The protocol's invariant decides what is valid. Of blocks announced together only the newest is checked, since it
commits to the others. A certificate may follow its block by `CERTIFICATE_DELAY_NS`.

A *term* is the period of one validator set, and its last block is its *border*. The validators of a block's term must
have signed its certificate. That of a border also needs *approvals*: validators' signatures of the *record* that
defines the next term. The checker derives the terms itself (`term_archive`), and decodes their certificates with an
engine of its own, `term.judge`. A border's `nonce` is BORDER, and its `mix_hash` is the record's hash. *Seats* are the
validators' voting weights. `view.terms()` is None if the protocol has no terms. TERM-n are rules of spec/terms.md.

A final block may lack a certificate only if it lies:

- more than `descendants_max` blocks below the block whose votes prove it (TERM-36);
- below a border that is proved by the votes for a *filler*, an empty block above that border; or
- above the last certified block of a term that a *reset* ends, in which operators replace the validators (TERM-42).
"""

from copy import copy
from typing import NamedTuple, cast

from raclette.chain.header import Header
from raclette.engine.contract import DESCENDANTS_MAX
from raclette.node.host import NewFinal, Notice
from raclette.node.node import Node
from raclette.node.view import NodeView
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.protocols.committee import CommitteeParameters
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.terms import Approvals, Term
from raclette.protocols.terms.history import label_of, read_border, unlabelled
from raclette.protocols.terms.record import BORDER
from raclette.sim.checkers.contract import Subject, on_nodes
from raclette.sim.checkers.engine_invariants import OnReplicas
from raclette.sim.checkers.term_archive import TermArchive
from raclette.sim.harness import invariants
from raclette.sim.harness.checker import Violation
from raclette.sim.harness.seats import quorum_under, weigh
from raclette.sim.host import Host
from raclette.sim.world import World

# How long a certificate may take to follow its block. It allows for relays and repetitions in a global network.
CERTIFICATE_DELAY_NS = 5 * SECOND


class _UncertifiedBlock(NamedTuple):
    """A block that became final without a certificate at time `since`; `stored` was the host's greatest height then."""

    host: Host
    header: Header
    since: int
    stored: int


def certificate_rule(protocol: str) -> invariants.Certificates | None:
    """Create the protocol's invariant of certificates; None if its blocks are not signed."""
    # A protocol may declare its own invariant for whole nodes; other committee protocols get the generic one.
    make_rule, parameter_class = on_nodes(protocol).certificates, find_protocol(protocol).parameters
    if make_rule is not None:
        return make_rule()
    # `bears_liars` says whether the protocol tolerates Byzantine nodes, and not only crashes.
    return (
        invariants.Certificates(lies=parameter_class.bears_liars)
        if issubclass(parameter_class, CommitteeParameters)
        else None
    )


class Certificates(OnReplicas):
    """Checker for protocols that certify every final block."""

    name = "certificates"

    def __init__(self, subject: Subject, rule: invariants.Certificates) -> None:
        super().__init__(subject)
        self._rule, self._core = rule, subject.config.core
        self._archive = TermArchive(subject)
        configured_limits = (
            setting.value for setting in subject.config.settings if setting.name == "sync.descendants_max"
        )
        self._descendants_max = min(configured_limits, default=DESCENDANTS_MAX)
        self._uncertified: dict[tuple[int, bytes], _UncertifiedBlock] = {}  # by (node index, block hash)

    @property
    def counted(self) -> int:
        """The number of distinct valid certificates."""
        return len(self._rule.right)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        # `replicas` has the watched nodes, in the form that a protocol's invariants read.
        if not isinstance(notice, NewFinal) or not host.honest or host.index not in self.replicas:
            return
        certificate = self.view_of(host).certificate(notice.header.hash)
        if certificate:
            self._check(world, host, notice.header, certificate)
        # If the run names `core` nodes, only their faults must end. The other nodes may never hear a quorum again.
        elif not self._core or host.index in self._core:
            chain = cast(Node, host.node).chain
            stored = max(header.number for header in (chain.head, *chain.headers_beside()))  # includes side branches
            self._uncertified[host.index, notice.header.hash] = _UncertifiedBlock(
                host, notice.header, world.kernel.now, stored
            )

    def finish(self, world: World) -> None:
        """Check the blocks that have been final for longer than `CERTIFICATE_DELAY_NS`, unless they are pruned."""
        for uncertified in self._uncertified.values():
            host, header, since, _ = uncertified
            if (
                host.alive
                and since + CERTIFICATE_DELAY_NS < world.kernel.now
                and header.number >= self.view_of(host).first  # lower blocks are pruned
            ):
                self._check_uncertified(world, uncertified)

    def _check_uncertified(self, world: World, uncertified: _UncertifiedBlock) -> None:
        """Check the block's certificate; if it may lack one, that of the next certified block of its term."""
        view, header = self.view_of(uncertified.host), uncertified.header
        if view.terms() is not None and header.nonce != BORDER and not view.certificate(header.hash):
            self._archive.follow(view, [each.node_id for each in world.hosts])  # learns the node's terms
            term = self._archive.at(header.number)
            descendants = filter(None, map(view.canonical, range(header.number + 1, view.finalized.number + 1)))
            next_certified = next((descendant for descendant in descendants if view.certificate(descendant.hash)), None)
            # These are the three exceptions that the module's docstring lists.
            if next_certified is None or self._archive.at(next_certified.number) is not term:
                if self._archive.is_ended_by_reset(term):
                    return
            else:
                top = _highest_header_in_certificate(view, next_certified)
                if self._is_too_deep(uncertified, term, top) or _is_proven_by_filler(view, top):
                    header = next_certified
        self._check(world, uncertified.host, header, view.certificate(header.hash))

    def _is_too_deep(self, uncertified: _UncertifiedBlock, term: Term, top: Header) -> bool:
        """Return whether a certificate would be too long if it linked the block to `top` by the headers in between."""
        parameters = parse_parameters(term.protocol.parameters, term.record.parameters)
        # `pbft` has a limit of its own, the parameter `window`.
        depth_limit = min(self._descendants_max, getattr(parameters, "window", DESCENDANTS_MAX))
        # Sync imports ancestors before their proof. After a crash, the blocks above may get other certificates.
        return max(top.number, uncertified.stored + 1) - uncertified.header.number > depth_limit

    def _check(self, world: World, host: Host, header: Header, certificate: bytes) -> None:
        """Report the certificate unless it proves the block final under the validators of the block's term."""
        replica, view = self.replicas[host.index], self.view_of(host)
        try:
            if view.terms() is not None:
                self._archive.follow(view, [each.node_id for each in world.hosts])
                term = self._archive.at(header.number)
                # A certificate's label is a prefix with its term's number and the height above which that term starts.
                if certificate and label_of(certificate) != (term.number, term.base.number):
                    raise Violation(self.name, f"the certificate of block {header.number} names another term")
                # The invariant reads the validators and the decoder from the replica, which may be in a later term.
                replica = copy(replica)
                replica.world, replica.engine = self._world_of(world, term), term.judge
                if header.nonce == BORDER:
                    proof = read_border(header, certificate)
                    _check_approvals(world, term, header, proof.approvals)
                    # The witness is the block that the votes name: the border itself, or a filler.
                    header, certificate = proof.witness, proof.inner
                certificate = unlabelled(certificate)
            self._rule.check(replica, header, certificate)
        except (Violation, InvalidCertificate) as error:
            self.report(world, host.index, error.detail)


def _highest_header_in_certificate(view: NodeView, header: Header) -> Header:
    """Return the last canonical block whose header the block's certificate contains; else the block itself."""
    certificate = view.certificate(header.hash)
    while (child := view.canonical(header.number + 1)) is not None and child.encoded in certificate:
        header = child
    return header


def _is_proven_by_filler(view: NodeView, header: Header) -> bool:
    """Return whether the block is a border whose certificate holds the votes for a filler."""
    certificate = view.certificate(header.hash)
    return header.nonce == BORDER and bool(certificate) and read_border(header, certificate).witness != header


def _check_approvals(world: World, term: Term, border: Header, approvals: Approvals) -> None:
    """Raise Violation unless quorums of the old and the new seats, and all newcomers, signed the border's record."""
    old, new, parameter_class = term.record.seats, approvals.record.seats, term.protocol.parameters
    signers = {claim.author for claim in approvals.claims() if world.verifier.holds(claim)}  # with valid signatures
    has_quorums = all(
        weigh(seats, signers) >= quorum_under(parameter_class, sum(seats.values())) for seats in (old, new)
    )
    newcomers = new.keys() - old.keys()
    if not (has_quorums and newcomers <= signers and border.mix_hash == approvals.record.hash):
        raise Violation("certificates", f"border {border.number} lacks approvals of the record that it names")
