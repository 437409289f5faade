"""Checker `accountability`: a fork convicts more than the tolerated voting weight f, and no honest node.

A BFT protocol can fork only if validators with more than f of the weight break its rules, and their signatures should
prove that. A fork without such proof indicates a bug, and so does proof against an honest node, even without a fork.

This checker only gathers the evidence: all that honest nodes receive, which is more than real nodes keep. The
protocol's *judge* (`Forensics`) interprets it, and names the culprits when the run ends.

- Each *term* (the period of one validator set, whose last block is its *border*) has its own judge.
- An `Attending` judge also inspects honest engines, for committees and assumptions that no message shows. Only the
  first term's judge is used in this way.
- A *forgetful* node loses its stored votes in the run, so it may rightly be convicted of voting twice. All other honest
  nodes are *blameless*.
"""

from raclette.node.host import NewFinal, Notice, Parcel
from raclette.node.node import Node
from raclette.node.view import NodeView
from raclette.node.wire import ConsensusMessage
from raclette.protocols.terms.history import read_border, unlabelled
from raclette.protocols.terms.messages import Enveloped
from raclette.protocols.terms.record import BORDER
from raclette.sim.checkers.agreement import Agreement
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.checkers.forensics import Attending, Forensics, Judges
from raclette.sim.checkers.fork import Fork
from raclette.sim.host import Host
from raclette.sim.world import World


class Accountability(Base):
    """Collector of evidence in the run that `subject` describes; `judge` is that of the first term.

    The simulator calls `heard`, `observe` and `look` during the run, and `finish` at its end. A `Host` is one simulated
    node. From `Base` come `view_of(host)`, which reads that node's chain, and `report`, which records a violation.
    """

    name = "accountability"

    def __init__(self, subject: Subject, judge: Forensics) -> None:
        super().__init__(subject.view_of)
        self.judge = judge
        self._judges = Judges(subject.genesis, judge)  # creates the judges of later terms on demand
        self.verdict = ""  # after a fork, `finish` names the culprits here, for the run's report; this is no violation
        self._attending_judge = self.judge if isinstance(self.judge, Attending) else None
        self._forgetful = subject.forgetful  # nodes' indexes
        self._replayer = subject.replayer  # gives the registered validators at a past height
        self._agreement = Agreement(subject.view_of)  # a private detector of forks; its violations are only counted
        # Heights of the final blocks whose announcement revealed a fork.
        self._fork_heights: set[int] = set()

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Record a message that an honest node receives."""
        if host.honest:
            self._show_engine(host)  # in its state before this message
            content = parcel.content  # decoded, and with verified signatures
            # An envelope names the message's term. A message without one belongs to the first term.
            if isinstance(content, ConsensusMessage) and isinstance(message := content.message, Enveloped):
                self._judges.of(message.term).hear(content._replace(message=message.inner))
            else:
                self.judge.hear(content)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Note whether a node's notice of a new final block reveals a fork."""
        violations_before = len(self._agreement.violations)
        self._agreement.observe(world, host, notice)
        if isinstance(notice, NewFinal) and len(self._agreement.violations) > violations_before:
            self._fork_heights.add(notice.header.number)
            self._show_all_engines(world, forked=True)

    def look(self, world: World) -> None:
        """Inspect the engines; the simulator calls this periodically."""
        self._show_all_engines(world, forked=False)

    def _show_all_engines(self, world: World, *, forked: bool) -> None:
        """Show all running honest engines to an attending judge; `forked` if a fork has just appeared."""
        if self._attending_judge is None:
            return
        for host in world.hosts:
            if host.honest and host.alive:
                self._show_engine(host)
        self._attending_judge.looked(forked=forked)  # tells the judge that this round of inspection is complete

    def finish(self, world: World) -> None:
        """At the end of the run, report each blameless node that is convicted, and judge the fork if there is one."""
        self.look(world)
        honest = [host for host in world.hosts if host.honest and host.alive]
        if self._fork_heights:
            for host in honest:
                self._submit_certificates(host)
        guilty = self._judges.culprits()  # the offence of each convicted node, by its id
        hosts = {host.node_id: host for host in world.hosts}
        for node_id, offence in guilty.items():
            host = hosts[node_id]
            if self._is_blameless(host):
                self.report(world, host.index, f"an honest node is convicted: {offence}")
        if self._fork_heights:
            offences_by_name = {f"n{hosts[node_id].index:02d}": offence for node_id, offence in guilty.items()}
            self._judge_fork(world, honest, offences_by_name)

    def _judge_fork(self, world: World, honest: list[Host], guilty: dict[str, str]) -> None:
        """Set the verdict and report insufficient evidence; `guilty` maps node names to offences."""
        blameless = frozenset(host.node_id for host in world.hosts if self._is_blameless(host))
        fork = self._lowest_fork(honest, blameless)
        offences = ", ".join(f"{name} ({offence})" for name, offence in guilty.items()) or "no node"
        # A remark adds unproved findings, such as suspects or a failed assumption.
        remark = self._attending_judge.remark(fork) if self._attending_judge is not None else ""
        self.verdict = f"the fork at height {fork.height} is proved against {offences}"
        if remark:
            self.verdict += f"; {remark}"
        furthest_view = max((self.view_of(host) for host in honest), key=lambda view: view.finalized.number)
        terms = furthest_view.terms()  # None if the protocol cannot change validators
        fork_judge = self._judges.of(terms.at(fork.height)) if terms else self.judge
        # Empty if the convicted nodes have enough weight; otherwise the end of the message below, such as "against 2".
        lacking = fork_judge.lacking(fork)
        if lacking:
            named = ", ".join(guilty) or "no node"
            # Node -1 stands for the whole network.
            self.report(
                world, -1, f"a fork at height {fork.height} is proved against {named}; expected proof {lacking}"
            )

    def _is_blameless(self, host: Host) -> bool:
        """Return whether the node is honest and never signs without its stored votes."""
        return host.honest and host.index not in self._forgetful

    def _show_engine(self, host: Host) -> None:
        # The state of a forgetful node says nothing about the protocol's assumptions.
        if self._attending_judge is not None and self._is_blameless(host) and isinstance(host.node, Node):
            self._attending_judge.attend(host.index, host.node.engine)

    def _lowest_fork(self, hosts: list[Host], blameless: frozenset[bytes]) -> Fork:
        """Return the lowest fork. It may lie below `_fork_heights`, since a notice can finalise several blocks."""
        views = [self.view_of(host) for host in hosts]
        for height in range(1, min(self._fork_heights)):
            headers = [view.canonical(height) for view in views if view.finalized.number >= height]
            if len({header.hash for header in headers if header is not None}) > 1:
                return self._fork_at(height, views[0], blameless)
        return self._fork_at(min(self._fork_heights), views[0], blameless)

    def _fork_at(self, height: int, view: NodeView, blameless: frozenset[bytes]) -> Fork:
        """Describe the fork for a judge. `view` is read only below the fork, where honest chains agree."""
        return Fork(height, lambda: self._replayer.members(view, height - 1), blameless)

    def _submit_certificates(self, host: Host) -> None:
        """Pass the certificates of the node's final blocks to their terms' judges, in the protocol's own format."""
        view = self.view_of(host)
        terms = view.terms()
        for number in range(max(1, view.first), view.finalized.number + 1):  # blocks below `first` are pruned
            header = view.canonical(number)
            if header is None:
                continue
            certificate = view.certificate(header.hash)
            if terms is not None and header.nonce == BORDER:
                # The nonce marks a border. Its certificate wraps the protocol's own, which may be for a block above
                # it, so `header` becomes that of the block which the validators have signed.
                _approvals, header, certificate = read_border(header, certificate)
            if terms:
                # `unlabelled` removes the prefix that names the certificate's term.
                self._judges.of(terms.at(number)).certified(header, unlabelled(certificate))
            else:
                self.judge.certified(header, certificate)
