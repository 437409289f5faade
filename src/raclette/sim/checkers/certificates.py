"""Checker `certificates`: an honest node stores a valid certificate for each block that it finalises.

A *certificate* holds the votes that prove a block final. `observe` checks it when a node announces the block; of blocks
announced together only the newest, which commits to the others. If the certificate is not there yet, `finish` looks
again at the end of the run. The votes themselves are judged by the protocol's invariant (`certificate_rule`).

Most of the code deals with changing validators (rules TERM-n of spec/terms.md); `view.terms()` is None without them.

- A *term* is the period of one validator set, which must have signed the certificates of its blocks. The checker
  derives the terms itself (`TermArchive`), and does not trust those of the node.
- A term's *record* defines its parameters and *seats*, the validators' voting weights.
- A term's last block is its *border*. Its header has BORDER as `nonce`, and the next record's hash as `mix_hash`. Its
  certificate wraps an ordinary one (`inner`), and adds *approvals*: validators' signatures of that record.

Votes for a descendant also prove a block final. The certificate then includes the headers that link the two.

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
from raclette.sim.checkers.allowances import slowdown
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
    if issubclass(parameter_class, CommitteeParameters):
        return invariants.Certificates(lies=parameter_class.bears_liars)
    return None


class Certificates(OnReplicas):
    """Checker for protocols that certify every final block. It adapts `rule`, written for bare engines, to whole nodes.

    From its base it has `replicas` (the honest nodes by index) and `_world_of` (a term's validators and parameters),
    both in the form that `rule` reads; `view_of`, which reads a host's chain; and `report`, which records a violation.
    """

    name = "certificates"

    def __init__(self, subject: Subject, rule: invariants.Certificates) -> None:
        super().__init__(subject)
        self._rule = rule
        self._delay_ns = slowdown(subject.config) * CERTIFICATE_DELAY_NS
        self._excused_nodes = subject.excused
        self._core = subject.config.core  # indexes of the only nodes whose faults must end; empty for all nodes
        self._archive = TermArchive(subject)
        configured_limits = (
            setting.value for setting in subject.config.settings if setting.name == "sync.descendants_max"
        )
        # The most linking headers in a certificate. If the nodes' settings differ, the lowest is applied to all.
        self._descendants_max = min(configured_limits, default=DESCENDANTS_MAX)
        self._uncertified: dict[tuple[int, bytes], _UncertifiedBlock] = {}  # by (node index, block hash)

    @property
    def counted(self) -> int:
        """The number of distinct valid certificates."""
        return len(self._rule.right)  # the (block hash, certificate) pairs that have passed

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Check the certificate of an honest node's new final block, or note the block for `finish`."""
        if not isinstance(notice, NewFinal) or not host.honest or host.index not in self.replicas:
            return
        certificate = self.view_of(host).certificate(notice.header.hash)
        if certificate:
            self._check(world, host, notice.header, certificate)
        # A node outside the core may never hear a quorum again, so no late certificate is required of it.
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
            is_overdue = since + self._delay_ns < world.kernel.now and host.index not in self._excused_nodes()
            if host.alive and is_overdue and header.number >= self.view_of(host).first:  # lower blocks are pruned
                self._check_uncertified(world, uncertified)

    def _check_uncertified(self, world: World, uncertified: _UncertifiedBlock) -> None:
        """Check the block's certificate; if it may lack one, that of the next certified block of its term."""
        view, header = self.view_of(uncertified.host), uncertified.header
        if view.terms() is not None and header.nonce != BORDER and not view.certificate(header.hash):
            self._archive.follow(view, [each.node_id for each in world.hosts])  # learns the node's terms
            term = self._archive.at(header.number)
            descendants = filter(None, map(view.canonical, range(header.number + 1, view.finalized.number + 1)))
            next_certified = next((descendant for descendant in descendants if view.certificate(descendant.hash)), None)
            # These are the three exceptions that the module's docstring lists. If none applies, `_check` gets the
            # empty certificate and reports it.
            if next_certified is None or self._archive.at(next_certified.number) is not term:
                if self._archive.is_ended_by_reset(term):
                    return
            else:
                voted_block = _highest_header_in_certificate(view, next_certified)
                if self._is_too_deep(uncertified, term, voted_block) or _is_proven_by_filler(view, voted_block):
                    header = next_certified
        self._check(world, uncertified.host, header, view.certificate(header.hash))

    def _is_too_deep(self, uncertified: _UncertifiedBlock, term: Term, voted_block: Header) -> bool:
        """Return whether linking the block to `voted_block` would take more headers than a certificate may have."""
        parameters = parse_parameters(term.protocol.parameters, term.record.parameters)
        # `pbft` has a limit of its own, the parameter `window`.
        depth_limit = min(self._descendants_max, getattr(parameters, "window", DESCENDANTS_MAX))
        # Sync imports ancestors before their proof. After a crash, the blocks above may get other certificates. So the
        # votes that made this block final may have been for a block just above all that the host had stored then.
        return max(voted_block.number, uncertified.stored + 1) - uncertified.header.number > depth_limit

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
                replica.world = self._world_of(world, term)
                replica.engine = term.judge  # an engine that only serves to decode this term's certificates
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
    # Each protocol has its own format, so search the certificate's bytes for the encoded header.
    while (child := view.canonical(header.number + 1)) is not None and child.encoded in certificate:
        header = child
    return header


def _is_proven_by_filler(view: NodeView, header: Header) -> bool:
    """Return whether the block is a border whose certificate holds the votes for a filler."""
    certificate = view.certificate(header.hash)
    return header.nonce == BORDER and bool(certificate) and read_border(header, certificate).witness != header


def _check_approvals(world: World, term: Term, border: Header, approvals: Approvals) -> None:
    """Raise Violation unless quorums of the old and the new seats, and all newcomers, signed the border's record."""
    old, new = term.record.seats, approvals.record.seats
    parameter_class = term.protocol.parameters  # determines the size of a quorum
    signers = {claim.author for claim in approvals.claims() if world.verifier.holds(claim)}  # with valid signatures
    has_quorums = all(
        weigh(seats, signers) >= quorum_under(parameter_class, sum(seats.values())) for seats in (old, new)
    )
    newcomers = new.keys() - old.keys()
    if not (has_quorums and newcomers <= signers and border.mix_hash == approvals.record.hash):
        raise Violation("certificates", f"border {border.number} lacks approvals of the record that it names")
