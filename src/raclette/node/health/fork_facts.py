"""The health checks' decision whether this node, or a peer with other final blocks, has left the validators' history.

`fork_watch.py` supplies a `Finding` for each peer. Without `signers`, the peer agrees up to block `number`. With them,
it is a *rival*: it has shown another certified block at that height. IN_CHARGE means that the signers were the
validators there. Any peer can replay an abandoned history, so the voting power of the peers on each side decides.
"""

from collections.abc import Mapping

from raclette.engine.contract import Engine
from raclette.node.consensus.voting_power import voting_power
from raclette.node.fork_watch import Finding
from raclette.node.health.conditions import Fork
from raclette.node.rival_certificates import Signers


def fork_of(findings: Mapping[bytes, Finding], engine: Engine, me: bytes) -> Fork | None:
    """Return the fork between the node with id `me` and its rivals; None without rivals (FORK-8 in spec/forks.md).

    The rivals *prevail*, and this node counts as forked, if they have more voting power than may be Byzantine, or more
    than this node and the peers that agree with it. They also prevail if it has neither a vote nor an agreeing peer.
    """
    rivals = {peer: finding for peer, finding in sorted(findings.items()) if finding.signers is not None}
    if not rivals:
        return None
    power = voting_power(engine)
    counted = [peer for peer, finding in rivals.items() if finding.signers is Signers.IN_CHARGE]
    # The witnesses against this node are the counted rivals that have voting power or, if none has, all of them.
    witnesses = tuple(peer for peer in counted if power.get(peer)) or tuple(counted)
    if witnesses:
        number = min(rivals[peer].number for peer in witnesses)
        agreeing = [peer for peer, finding in findings.items() if finding.signers is None and finding.number >= number]
        against, support = (sum(power.get(peer, 0) for peer in side) for side in (witnesses, (me, *agreeing)))
        tolerated = max(0, sum(power.values()) - 1) // 3
        if against > min(tolerated, support) or not (support or agreeing):
            return Fork(number, witnesses, prevails=True)
    return Fork(min(finding.number for finding in rivals.values()), tuple(rivals), prevails=False)
