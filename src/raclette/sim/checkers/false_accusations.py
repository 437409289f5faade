"""Checkers `no-false-accusation` and `no-honest-ban`: honest nodes neither keep evidence against nor ban each other.

Otherwise attackers could make honest nodes disconnect each other. A validator that restarts with an empty disk is
exempt, because it may contradict the votes that it lost (`Subject.forgetful`).

The protocol's *judge* (`forensics`) decodes evidence into *readings*: alternative sets of signatures (*claims*), each
of which convicts its author if all are valid. Each *term*, the period of one validator set, has its own judge.
"""

from raclette.node.host import Parcel
from raclette.node.node import Node
from raclette.primitives.errors import DecodeError
from raclette.primitives.units import SECOND
from raclette.protocols.terms.history import label_of, unlabelled
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.checkers.forensics import Attending, Judges, judge_of
from raclette.sim.host import Host
from raclette.sim.world import World


class NoFalseAccusation(Base):
    """Check that all evidence at honest nodes is valid and accuses no honest node."""

    name = "no-false-accusation"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._judge = judge_of(subject.genesis)
        self._judges = None if self._judge is None else Judges(subject.genesis, self._judge)
        self._forgetful = subject.forgetful

    def finish(self, world: World) -> None:
        index_of = {host.node_id: host.index for host in world.hosts}
        for host in world.hosts:
            if not (host.honest and host.alive):
                continue
            for record in self.view_of(host).evidence():
                accused = bytes.fromhex(record["accused"][2:])
                accused_index = index_of.get(accused, -1)
                if accused_index >= 0 and world.hosts[accused_index].honest and accused_index not in self._forgetful:
                    detail = f"n{host.index:02d} holds evidence of {record['reason']} against an honest node"
                    self.report(world, accused_index, detail)
                if self._judge is not None:
                    self._check_proof(world, host.index, accused, record["reason"], bytes.fromhex(record["proof"][2:]))

    def _check_proof(self, world: World, holder: int, accused: bytes, reason: str, proof: bytes) -> None:
        """Report evidence unless one of its readings convicts the accused."""
        terms, term = self.view_of(world.hosts[holder]).terms(), None
        # The proof's label, a prefix, has the number of its term.
        if terms is not None and label_of(proof)[0] < len(terms.all):
            term, proof = terms.all[label_of(proof)[0]], unlabelled(proof)
        try:
            readings = self._judges.of(term).convict(proof) if self._judges is not None else ()
        except DecodeError as fault:
            self.report(world, holder, f"evidence of {reason} is invalid: {fault}")
            return
        valid = [claims for claims in readings if all(world.verifier.holds(claim) for claim in claims)]
        if not valid:
            self.report(world, holder, f"evidence of {reason} has an invalid signature")
        elif not any(all(claim.author == accused for claim in claims) for claims in valid):
            self.report(world, holder, f"evidence of {reason} convicts a node other than the accused")


class NoFalseAccusationAttended(NoFalseAccusation):
    """Variant for an `Attending` judge, which learns the committees by watching the honest nodes' engines."""

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject)
        # Cached, because `isinstance` with a Protocol is slow.
        self._attending = self._judge if isinstance(self._judge, Attending) else None

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Show the node's engine to the judge, before this message can change its committee."""
        if host.honest and self._attending is not None and isinstance(host.node, Node):
            self._attending.attend(host.index, host.node.engine)


class NoHonestBan(Base):
    """Check, once a second, that no honest node bans another, or rations it for data that was certainly wrong."""

    name = "no-honest-ban"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._forgetful = subject.forgetful
        self._checked_at = -SECOND
        self._reported: set[tuple[int, int]] = set()  # (banning node, banned node)

    def look(self, world: World) -> None:
        if world.kernel.now < self._checked_at + SECOND:
            return
        self._checked_at = world.kernel.now
        honest = [host for host in world.hosts if host.honest and host.index not in self._forgetful]
        for host in honest:
            if not host.alive or not isinstance(host.node, Node):
                continue
            penalties = host.node.penalties
            wrongdoers = penalties.rations.wrongdoers()
            for other in honest:
                ban_ns = penalties.banned_for(other.node_id)
                is_shut_out = ban_ns or other.node_id in wrongdoers
                if is_shut_out and (host.index, other.index) not in self._reported:
                    self._reported.add((host.index, other.index))
                    reasons = ", ".join(f"{reason} {count}" for reason, count in penalties.counts().items())
                    by = f"by n{host.index:02d}"
                    penalty = f"banned {by} for {ban_ns // SECOND} s" if ban_ns else f"rationed {by}"
                    self.report(world, other.index, f"{penalty} ({reasons})")
